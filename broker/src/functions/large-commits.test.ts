// Storage refuses too large a commit, which costs the shard.

import { expect, test } from 'vitest'
import { COMMIT_BYTES_MAX } from '../core/limits.ts'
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
