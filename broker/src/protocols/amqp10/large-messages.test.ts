/** A large message costs its memory once, however many links have it and however slowly the client takes it. */
import { expect, test, vi } from 'vitest'
import { Amqp10Bench } from '../../testing/amqp10-fixtures.ts'
import { eventually, settle } from '../../testing/virtual-clock.ts'
import { UNSENT_BYTES_MAX } from './limits.ts'

const PART_BYTES = 100_000
const LARGE = Buffer.alloc(20 * PART_BYTES, 'abcdefg')
LARGE.writeUInt32BE(0x0053_75b0)
LARGE.writeUInt32BE(LARGE.length - 8, 4)
const address = { type: 'string', value: 'q' } as const

async function publish(bench: Amqp10Bench, kind: string): Promise<void> {
  const client = await bench.client('publisher')
  await client.sender(0, 'q', [kind])
  for (let end = PART_BYTES; end <= LARGE.length; end += PART_BYTES) {
    const more = end < LARGE.length
    client.send(
      { name: 'transfer', handle: 0, deliveryId: 0, more },
      LARGE.subarray(end - PART_BYTES, end),
    )
  }
  await settle()
}

test('many subscriptions of a client that does not read get their copies when it reads', async () => {
  const bench = new Amqp10Bench()
  const client = await bench.client()
  for (let handle = 0; handle < 30; handle++) {
    await client.receiver(handle, { address, capabilities: ['topic'] })
  }
  const read = client.stream.stall()
  await publish(bench, 'topic')
  expect(client.stream.writableLength).toBeLessThan(UNSENT_BYTES_MAX + 2 * LARGE.length)
  read()
  await eventually(
    () => client.answers.filter(({ said }) => said.name === 'transfer' && !said.more).length === 30,
  )
})

test('a window of one frame at a time does not have the rest of the message copied each time', async () => {
  const bench = new Amqp10Bench()
  await publish(bench, 'queue')
  const client = await bench.client()
  await client.receiver(0, { address }, 0)
  const concat = vi.spyOn(Buffer, 'concat')
  for (let nextIncomingId = 0; nextIncomingId < 20; nextIncomingId++) {
    client.flow(0, { nextIncomingId, incomingWindow: 1, linkCredit: 1 })
    await settle()
  }
  const copied = concat.mock.results.reduce((sum, { value }) => sum + value.length, 0)
  concat.mockRestore()
  expect(copied).toBeLessThan(LARGE.length)
  expect(Buffer.concat(client.take('transfer').map(({ payload }) => payload)).equals(LARGE)).toBe(
    true,
  )
})

test('browsers stop reading while their messages wait for the window, and go on when it opens', async () => {
  const bench = new Amqp10Bench()
  const client = await bench.client()
  const handles = Array.from({ length: 40 }, (_, at) => at)
  for (const handle of handles)
    await client.receiver(handle, { address, distributionMode: 'copy' }, 0)
  const record = { timestamp: 0, key: null, value: LARGE, headers: [] }
  const messages = [{ record, level: 0, offset: 0, deliveries: 0 }]
  const ask = vi.spyOn(bench.broker.queues, 'ask').mockResolvedValue({ kind: 'peeked', messages })
  for (const handle of handles) client.flow(handle, { incomingWindow: 0, linkCredit: 1 })
  await settle()
  expect(ask.mock.calls.length).toBeLessThan(30)
  client.flow(0, { linkCredit: 1 })
  await eventually(() => ask.mock.calls.length === handles.length)
})
