// Offsets of a group while storage is slow to make a commit, or to answer one that it has made.

import { beforeEach, expect, test, vi } from 'vitest'
import { KafkaBench, type KafkaClient } from '../../../testing/kafka-fixtures.ts'
import { settle } from '../../../testing/virtual-clock.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../codec/consumer-group-apis.ts'
import { OFFSET_COMMIT, OFFSET_FETCH } from '../codec/group-apis.ts'
import {
  ADD_OFFSETS_TO_TXN,
  END_TXN,
  INIT_PRODUCER_ID,
  TXN_OFFSET_COMMIT,
} from '../codec/transaction-apis.ts'
import { ERROR } from '../errors.ts'
import { GROUPS_MAX } from '../limits.ts'
import { Group } from './group.ts'

vi.mock('../limits.ts', async (original) => ({ ...(await original()), GROUPS_MAX: 8 }))

const NO_MEMBER = { groupId: 'g', generationId: -1, memberId: '', groupInstanceId: null }
const SLOW_MS = 100

let bench: KafkaBench
let writer: KafkaClient
let reader: KafkaClient

beforeEach(async () => {
  bench = await new KafkaBench().start()
  bench.topic('orders', 2)
  writer = await bench.connect()
  reader = await bench.connect()
})

function topicsWith(index: number, offset: number) {
  const partitions = [{ index, offset, leaderEpoch: -1, metadata: null }]
  return [{ name: 'orders', topicId: '', partitions }]
}

async function commit(index: number, offset: number): Promise<void> {
  const topics = topicsWith(index, offset)
  ;(await bench.connect()).send(OFFSET_COMMIT, 8, { ...NO_MEMBER, retentionTimeMs: -1, topics })
  await settle()
}

/** Resolves with the request that commits the transaction. */
async function inTransaction(offset: number) {
  const transactionalId = 'shop'
  const begin = { transactionalId, transactionTimeoutMs: 60_000, producerId: -1, producerEpoch: -1 }
  const { producerId, producerEpoch } = await writer.ask(INIT_PRODUCER_ID, 4, begin)
  const who = { transactionalId, producerId, producerEpoch, ...NO_MEMBER }
  await writer.ask(ADD_OFFSETS_TO_TXN, 3, who)
  await writer.ask(TXN_OFFSET_COMMIT, 3, { ...who, topics: topicsWith(0, offset) })
  return { ...who, committed: true }
}

const STABLE = {
  groupId: 'g',
  topics: [{ name: 'orders', partitions: [0, 1] }],
  requireStable: true,
  groups: [],
}

function stableAt(answer: number) {
  const partitions = reader.read(OFFSET_FETCH, 7, answer).topics[0]?.partitions ?? []
  return partitions.map(({ errorCode, offset }) =>
    errorCode === ERROR.UNSTABLE_OFFSET_COMMIT ? 'unstable' : offset,
  )
}

async function stable() {
  await reader.ask(OFFSET_FETCH, 7, STABLE)
  return stableAt(reader.answers.length - 1)
}

function slowly(): Promise<void> {
  return new Promise((resolve) => bench.logs.clock.after(SLOW_MS, resolve))
}

function slowCommits(what: 'write' | 'answer'): void {
  const { storage } = bench.logs
  const real = storage.commit.bind(storage)
  vi.spyOn(storage, 'commit').mockImplementation(async (...given) => {
    if (what === 'write') await slowly()
    const result = await real(...given)
    if (what === 'answer') await slowly()
    return result
  })
}

test('the offset before a transaction is never stable while storage owes the answer to its end', async () => {
  await commit(0, 1)
  const end = await inTransaction(4)
  slowCommits('answer')
  writer.send(END_TXN, 3, end)
  const seen = new Set()
  for (let step = 0; step < 8; step++) {
    seen.add((await stable())[0])
    await bench.logs.clock.advance(SLOW_MS)
  }
  expect([...seen]).toEqual(['unstable', 4])
})

/** Leaves an OffsetFetch waiting for storage, and gives the request that ends the transaction. */
async function askedDuringTransaction() {
  await commit(0, 1)
  const end = await inTransaction(4)
  const { storage } = bench.logs
  const scan = storage.scan.bind(storage)
  vi.spyOn(storage, 'scan').mockImplementationOnce((asked) => slowly().then(() => scan(asked)))
  reader.send(OFFSET_FETCH, 7, STABLE)
  await settle()
  return end
}

test('nor when the transaction ends while the pending offsets are read', async () => {
  const end = await askedDuringTransaction()
  await writer.ask(END_TXN, 3, end)
  await bench.logs.clock.advance(SLOW_MS)
  expect(stableAt(0)).toEqual([4, -1])
})

test('nor when the next owner ends the transaction while the pending offsets are read', async () => {
  const end = await askedDuringTransaction()
  await bench.own()
  await writer.ask(END_TXN, 3, end)
  await bench.logs.clock.advance(SLOW_MS)
  expect(reader.read(OFFSET_FETCH, 7, 0).errorCode).toBe(ERROR.NOT_COORDINATOR)
  expect(await stable()).toEqual([4, -1])
})

test.each([0, 1, 2, 3])(
  'an offset is told that was committed %i commits after a transaction began to end',
  async (before) => {
    await commit(1, 1)
    const end = await inTransaction(4)
    slowCommits('write')
    writer.send(END_TXN, 3, end)
    for (let step = 0; step < 8; step++) {
      await stable()
      if (step === before) await commit(1, 2)
      await bench.logs.clock.advance(SLOW_MS)
    }
    expect(await stable()).toEqual([4, 2])
  },
)

test.each([false, true])('a transaction leaves a later offset alone (moved: %s)', async (moves) => {
  const end = await inTransaction(4)
  await writer.ask(TXN_OFFSET_COMMIT, 3, { ...end, topics: topicsWith(1, 4) })
  if (moves) await bench.own()
  await commit(0, 2)
  await commit(1, 2)
  await writer.ask(TXN_OFFSET_COMMIT, 3, { ...end, topics: topicsWith(1, 5) })
  if (moves) await bench.own()
  await writer.ask(END_TXN, 3, end)
  expect(await stable()).toEqual([2, 5])
})

test.each([0, 1, 2])('and one that comes %i commits after it began to end', async (before) => {
  const end = await inTransaction(4)
  slowCommits('write')
  writer.send(END_TXN, 3, end)
  for (let step = 0; step < 8; step++) {
    if (step === before) await commit(0, 2)
    await bench.logs.clock.advance(SLOW_MS)
  }
  expect(await stable()).toEqual([2, -1])
})

test('the offset before a committed transaction is not stable while a later one overtakes it', async () => {
  await commit(0, 1)
  const end = await inTransaction(4)
  slowCommits('answer')
  writer.send(END_TXN, 3, end)
  await settle()
  await commit(0, 5)
  await bench.logs.clock.advance(SLOW_MS)
  expect(await stable()).toEqual(['unstable', -1])
  await bench.logs.clock.advance(SLOW_MS)
  expect(await stable()).toEqual([5, -1])
})

test('an offset that is on its way to storage does not expire with the one before it', async () => {
  bench.offsetsRetentionMs = 1_000
  await commit(0, 1)
  await bench.logs.clock.advance(1_000)
  slowCommits('write')
  await commit(0, 2)
  void bench.services.coordinator.expire()
  for (let step = 0; step < 4; step++) await bench.logs.clock.advance(SLOW_MS)
  expect(await stable()).toEqual([2, -1])
})

/** Other groups fill the memory of the coordinator. */
async function crowd(): Promise<void> {
  for (let at = 0; at < GROUPS_MAX; at++) await bench.services.coordinator.find(`other-${at}`)
}

test('an offset that is on its way to storage is not forgotten with its group', async () => {
  await commit(0, 1)
  slowCommits('write')
  await commit(0, 2)
  await crowd()
  reader.send(OFFSET_FETCH, 7, STABLE)
  for (let step = 0; step < 4; step++) await bench.logs.clock.advance(SLOW_MS)
  expect(await stable()).toEqual([2, -1])
})

test('a group that was forgotten writes nothing behind the back of its next copy', async () => {
  await commit(0, 1)
  const first = (await bench.services.coordinator.find('g')) ?? expect.unreachable()
  await crowd()
  await commit(0, 2)
  const deleted = first.delete()
  await bench.logs.commit()
  expect(await deleted).toBe(false)
  await crowd()
  expect(await stable()).toEqual([2, -1])
})

test('groups expire, however many more there are than stay in memory', async () => {
  bench.offsetsRetentionMs = 1_000
  for (let at = 0; at < 2 * GROUPS_MAX; at++) {
    const group = { ...NO_MEMBER, groupId: `g${at}` }
    await writer.ask(OFFSET_COMMIT, 8, { ...group, retentionTimeMs: -1, topics: topicsWith(0, 1) })
  }
  const { coordinator } = bench.services
  expect(await coordinator.all()).toHaveLength(2 * GROUPS_MAX)
  await bench.logs.clock.advance(1_001)
  await coordinator.expire()
  expect(await coordinator.all()).toEqual([])
})

test.each([
  ['STALE_MEMBER_EPOCH', 5, 'ILLEGAL_GENERATION'],
  ['STALE_MEMBER_EPOCH', 6, 'STALE_MEMBER_EPOCH'],
  ['REBALANCE_IN_PROGRESS', 3, 'NONE'],
] as const)("a group's %s is told to TxnOffsetCommit %i as %s", async (said, version, told) => {
  const who = await inTransaction(1)
  const group = vi.spyOn(Group.prototype, 'commitError').mockReturnValue(ERROR[said])
  const topics = topicsWith(0, 2).map((topic) => ({ ...topic, topicId: '0'.repeat(32) }))
  const answer = await writer.ask(TXN_OFFSET_COMMIT, version, { ...who, memberId: 'm', topics })
  group.mockRestore()
  expect(answer.topics[0]?.partitions[0]?.errorCode).toBe(ERROR[told])
})

test('an abort leaves no offsets pending in a group that was not stored yet', async () => {
  const transactionalId = 'shop'
  const begin = { transactionalId, transactionTimeoutMs: 60_000, producerId: -1, producerEpoch: -1 }
  const { producerId, producerEpoch } = await writer.ask(INIT_PRODUCER_ID, 4, begin)
  const who = { transactionalId, producerId, producerEpoch, ...NO_MEMBER }
  await writer.ask(ADD_OFFSETS_TO_TXN, 3, who)
  const commits = vi.spyOn(bench.logs.storage, 'commit')
  await writer.ask(TXN_OFFSET_COMMIT, 3, { ...who, topics: topicsWith(0, 5) })
  // A marker from another shard could come between two commits.
  expect(commits).toHaveBeenCalledTimes(1)
  await writer.ask(END_TXN, 3, { ...who, committed: false })
  await bench.logs.clock.advance(SLOW_MS)
  expect(await stable()).toEqual([-1, -1])
})

test.each([
  ['is replaced', ERROR.UNKNOWN_MEMBER_ID],
  ['loses its coordinator', ERROR.NOT_COORDINATOR],
])(
  'a member that %s while its transaction is verified commits no offsets [KIP-447]',
  async (fate, errorCode) => {
    const beat = (memberId: string, memberEpoch: number) =>
      reader.ask(CONSUMER_GROUP_HEARTBEAT, 1, {
        groupId: 'g',
        memberId,
        memberEpoch,
        instanceId: null,
        rackId: null,
        rebalanceTimeoutMs: 1_000,
        subscribedTopicNames: ['orders'],
        subscribedTopicRegex: null,
        serverAssignor: null,
        topicPartitions: [],
      })
    const who = await inTransaction(4)
    await writer.ask(END_TXN, 3, who)
    const member = { memberId: 'a', generationId: (await beat('a', 0)).memberEpoch }
    const { transactions, clock } = bench.services
    const join = transactions.join.bind(transactions)
    vi.spyOn(transactions, 'join').mockImplementation(async (...asked) => {
      await new Promise<void>((resolve) => clock.after(SLOW_MS, resolve))
      return join(...asked)
    })
    const late = await bench.connectAgain()
    late.send(TXN_OFFSET_COMMIT, 5, { ...who, ...member, topics: topicsWith(0, 9) })
    await settle()
    if (fate === 'is replaced') await beat('a', -1)
    else await bench.own()
    await beat('b', 0)
    expect(await stable()).toEqual([4, -1])
    await bench.logs.clock.advance(SLOW_MS)
    const { topics } = late.read(TXN_OFFSET_COMMIT, 5, 0)
    expect(topics[0]?.partitions).toMatchObject([{ errorCode }])
    expect(await stable()).toEqual([4, -1])
  },
)
