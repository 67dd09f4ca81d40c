/** A client cannot make much memory of few bytes. */
import { expect, test } from 'vitest'
import { AmqpBench } from '../../testing/amqp-fixtures.ts'
import { eventually, settle } from '../../testing/virtual-clock.ts'
import { UNSENT_BYTES_MAX } from './limits.ts'

test('a client that gets one message again and again waits until it has read', async () => {
  const client = await new AmqpBench().client()
  const body = Buffer.alloc(500_000)
  await client.ask(1, 'queue.declare', { queue: 'q' })
  client.publish(1, { routingKey: 'q', body })
  await settle()
  const read = client.stream.stall()
  for (let round = 0; round < 90; round++) {
    client.send(1, 'basic.get', { queue: 'q' })
    await client.ask(1, 'basic.recover', { requeue: true })
  }
  expect(client.stream.writableLength).toBeLessThan(UNSENT_BYTES_MAX + 2 * body.length)
  read()
  await eventually(() => client.answers.filter(({ name }) => name === 'basic.get-ok').length === 90)
})
