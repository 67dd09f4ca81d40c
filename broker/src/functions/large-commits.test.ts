// Storage refuses too large a commit, which costs the shard.

import { expect, test } from 'vitest'
import { COMMIT_BYTES_MAX } from '../core/limits.ts'
import { HEADER } from '../core/queues/headers.ts'
import type { Received } from '../core/queues/queue-requests.ts'
import { QueueBench } from '../testing/queue-fixtures.ts'
import { settle } from '../testing/virtual-clock.ts'

const LARGE = 'x'.repeat(COMMIT_BYTES_MAX / 8)
/** So many large messages are more than storage takes in one commit. */
const COUNT = 66
const OTHER = 'default/other'

async function leased() {
  const bench = new QueueBench({ deadLetterQueue: OTHER })
  bench.define(OTHER)
  await bench.own()
  const messages: Received[] = []
  for (let i = 0; i < COUNT; i++) {
    await bench.send([LARGE])
    messages.push(...(await bench.receive()))
  }
  return { bench, messages }
}

test('large messages that are rejected together reach their dead-letter queue', async () => {
  const { bench, messages } = await leased()
  await bench.settle('reject', messages)
  await settle()
  expect(bench.errors).toEqual([])
  expect(await bench.figures(OTHER)).toMatchObject({ ready: COUNT })
})

test('large messages that get other headers together are stored', async () => {
  const { bench, messages } = await leased()
  await bench.settle({ kind: 'release', delayMs: 0, failed: true, headers: { a: 'b' } }, messages)
  await bench.own()
  expect(await bench.figures()).toMatchObject({ ready: COUNT })
})

test('transient messages of many queues are handed over', async () => {
  const bench = new QueueBench()
  const names = Array.from({ length: COUNT }, (_, at) => `default/q${at}`)
  for (const name of names) bench.define(name, { transient: 'memory' })
  await bench.own()
  const record = bench.record(LARGE)
  for (const name of names) expect((await bench.queue(name)).hold(record)).toBe(true)
  bench.shard.flush()
  await settle()
  expect(bench.errors).toEqual([])
  await bench.own()
  for (const name of names) expect(await bench.figures(name)).toMatchObject({ ready: 1 })
})

test.each(['their time', 'their consumer'])(
  'leases of messages with long groups end together by %s',
  async (by) => {
    const bench = new QueueBench()
    await bench.own()
    const messages: Received[] = []
    for (let i = 0; i < COUNT; i++) {
      await bench.send([['a', { [HEADER.group]: LARGE }]])
      messages.push(...(await bench.receive({ leaseMs: 100 })))
    }
    if (by === 'their time') await bench.clock.advance(100)
    else await bench.settle('release', messages)
    expect(bench.errors).toEqual([])
    expect(await bench.figures()).toMatchObject({ inFlight: 0 })
  },
)
