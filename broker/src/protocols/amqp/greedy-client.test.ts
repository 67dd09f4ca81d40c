/** A client cannot make much memory of few bytes. */
import { expect, test, vi } from 'vitest'
import { AmqpBench } from '../../testing/amqp-fixtures.ts'
import { eventually, settle } from '../../testing/virtual-clock.ts'
import { UNCOMMITTED_BYTES_MAX, UNREAD_BYTES_MAX, UNSENT_BYTES_MAX } from './limits.ts'
import { AmqpSession } from './session.ts'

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

test('tiny requests behind a slow one count with their memory', async () => {
  const bench = new AmqpBench()
  const client = await bench.client()
  await client.ask(1, 'queue.declare', { queue: 'q' })
  vi.spyOn(bench.broker.consuming, 'consume').mockReturnValue(new Promise(() => undefined))
  client.send(1, 'basic.consume', { queue: 'q' })
  for (let sent = 0; sent < 10_000; sent++) client.send(1, 'tx.select')
  await settle()
  expect(client.stream.isPaused()).toBe(true)
})

test('empty messages count for the transactions of all channels, until those end', async () => {
  const frame = vi.spyOn(AmqpSession.prototype, 'frame')
  const client = await new AmqpBench().client()
  const session = frame.mock.contexts[0] as AmqpSession
  frame.mockRestore()
  const before = UNCOMMITTED_BYTES_MAX - 8_000
  session.uncommittedBytes = before
  await client.ask(2, 'channel.open')
  for (const channel of [1, 2]) {
    await client.ask(channel, 'tx.select')
    for (let sent = 0; sent < 10; sent++) client.publish(channel, {})
  }
  await client.ask(1, 'tx.commit')
  expect(client.take('channel.close')).toMatchObject([{ channel: 2, replyCode: 506 }])
  expect(session.uncommittedBytes).toBe(before)
})

test('a publisher that does not read its returned messages is not read, until it does', async () => {
  const client = await new AmqpBench().client()
  const body = Buffer.alloc(1_000_000)
  const read = client.stream.stall()
  for (let sent = 0; sent < 80; sent++) {
    client.publish(1, { routingKey: 'nowhere', mandatory: true, body })
    await settle()
  }
  expect(client.stream.writableLength).toBeLessThan(UNREAD_BYTES_MAX + 3 * body.length)
  read()
  await eventually(() => client.answers.filter(({ name }) => name === 'basic.return').length === 80)
})
