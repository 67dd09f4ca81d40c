/** The cost of one frame does not grow with all that its client has. */
import { expect, test, vi } from 'vitest'
import { Amqp10Bench, messageOf } from '../../testing/amqp10-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { Role } from './packets.ts'

test('a disposition with large annotations for many messages ends its session, and they come again', async () => {
  const bench = new Amqp10Bench()
  const [client, other] = [await bench.client(), await bench.client('other')]
  const address = { type: 'string', value: 'q' } as const
  await client.sender(0, 'q')
  for (let deliveryId = 0; deliveryId < 50; deliveryId++) {
    client.send({ name: 'transfer', handle: 0, deliveryId }, messageOf('m'))
  }
  await client.receiver(1, { address }, 50)
  const messageAnnotations = new Map([['x-a', { ...address, value: 'a'.repeat(100_000) }]])
  const state = { name: 'modified', messageAnnotations } as const
  const end = await client.ask({ name: 'disposition', role: Role.receiver, last: 49, state }, 'end')
  expect(end).toMatchObject({ error: { condition: 'amqp:resource-limit-exceeded' } })
  await other.receiver(0, { address }, 50)
  expect(other.take('transfer')).toHaveLength(50)
})

test('a discharge makes no promise for links that have nothing to wait for', async () => {
  const client = await new Amqp10Bench().client()
  for (let handle = 1; handle <= 20; handle++) await client.sender(handle, 'q')
  await client.ask({ name: 'attach', handle: 0, target: { name: 'coordinator' } }, 'attach')
  const all = vi.spyOn(Promise, 'all')
  client.send({ name: 'transfer', handle: 0 }, Buffer.of(0, 0x53, 0x77, 0, 0x53, 0x32, 0x45))
  await settle()
  const awaited = all.mock.calls.flatMap(([some]) => [...some])
  all.mockRestore()
  expect(client.take('disposition')).toHaveLength(1)
  expect(awaited.length).toBeLessThan(20)
})
