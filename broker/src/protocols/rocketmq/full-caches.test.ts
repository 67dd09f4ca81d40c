// More groups than an owner keeps in memory: none is loaded a second time while its first copy is still written.

import { beforeEach, expect, test, vi } from 'vitest'
import { SHARES_KEPT_MAX } from '../../core/limits.ts'
import { batchOf } from '../../testing/log-fixtures.ts'
import { RocketMqBench } from '../../testing/rocketmq-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { GROUPS_MAX } from './shards/offsets.ts'

vi.mock('../../core/limits.ts', async (original) => ({ ...(await original()), SHARES_KEPT_MAX: 8 }))

const ORIGIN = { groupId: '', resets: 0, startOffset: undefined }
const LIMITS = { lockMs: 600_000, deliveriesMax: 5, inFlightMax: 100, hasDeadLetters: false }
const WANTED = { bytesMax: 1_000, recordsMax: 10, isStrict: true, isCommitted: true }

let bench: RocketMqBench

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('orders')
})

test('an offset that is on its way to storage is not forgotten with its group', async () => {
  const { calls } = bench.services
  const offsetsOf = (group: string) => calls.ask(0, ['offsets', { group }])
  const commit = (offset: number) =>
    calls.ask(0, ['commit', { group: 'g', offsets: [{ topic: '1', partition: 0, offset }] }])
  await Promise.all([commit(1), bench.logs.commit()])
  const resume = bench.logs.writer.pause(() => undefined)
  const committed = commit(2)
  await settle()
  for (let at = 0; at < GROUPS_MAX; at++) await offsetsOf(`other-${at}`)
  await offsetsOf('g')
  resume()
  await committed
  expect((await offsetsOf('g')).offsets).toMatchObject([{ offset: 2 }])
})

/** The group `g` has opened a queue with one message; `crowd` lets as many others open it as are kept. */
async function shared() {
  const topic = bench.topics.get('default', 'orders') ?? expect.unreachable()
  const served = (await bench.services.topics.serve(topic, 0)) ?? expect.unreachable()
  await bench.logs.append(served, batchOf(['=one']))
  const how = { limits: () => LIMITS, bury: () => Promise.resolve(), isAlive: () => true }
  const shares = bench.servicesOptions().newShares(how)
  const open = async (group: string) =>
    (await shares.open({ topic, partition: 0, group }, ORIGIN, async () => 0)) ??
    expect.unreachable()
  const first = await open('g')
  await bench.logs.commit()
  const crowd = async () => {
    for (let at = 0; at < SHARES_KEPT_MAX; at++) await open(`other-${at}`)
    await bench.logs.commit()
  }
  return { served, first, open, crowd }
}

test('a queue that was forgotten gives out nothing beside its next copy', async () => {
  const { served, first, open, crowd } = await shared()
  await bench.logs.clock.advance(60_000)
  await crowd()
  const second = await open('g')
  expect(second).not.toBe(first)
  expect((await first.take('a', served, WANTED)).runs).toEqual([])
  expect(await first.takeThese('a', () => [0], WANTED)).toEqual([])
  expect(await first.restart(0)).toBe(false)
  expect((await second.take('b', served, WANTED)).runs).toHaveLength(1)
})

test.each(['waits for it', 'has just opened it'])(
  'a queue is kept while a consumer %s',
  async (how) => {
    const { first, open, crowd } = await shared()
    await bench.logs.clock.advance(60_000)
    if (how === 'waits for it') first.onAvailable(() => undefined)
    else await open('g')
    await crowd()
    expect((await open('g')) === first).toBe(true)
  },
)

test('a group keeps its number of retries while it has a lease, however many others pop', async () => {
  const topic = bench.topics.get('default', 'orders') ?? expect.unreachable()
  const served = (await bench.services.topics.serve(topic, 0)) ?? expect.unreachable()
  await bench.logs.append(served, batchOf(['=one']))
  const how = { topic: topic.id, partitions: [0], messagesMax: 1, lockMs: 10_000, waitMs: 0 }
  const rest = { filter: undefined, host: '7f00000100002a9f', keeper: undefined, isOrdered: false }
  const pop = async (group: string, retriesMax: number) => {
    const asked = { ...how, ...rest, group, lease: group, retriesMax }
    await Promise.all([bench.services.calls.ask(0, ['pop', asked]), bench.logs.commit()])
  }
  await pop('g', 0)
  for (let at = 0; at < 3 * SHARES_KEPT_MAX; at++) await pop(`other-${at}`, 16)
  await bench.logs.clock.advance(10_001)
  await bench.logs.commit()
  expect(bench.topics.get('default', '%DLQ%g')).toBeDefined()
})
