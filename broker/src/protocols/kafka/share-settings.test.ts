// Settings of share groups, and their dead letters (KIP-1191).

import { openRecordBatch } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { KafkaBench, type KafkaClient } from '../../testing/kafka-fixtures.ts'
import { type BatchOptions, batchOf } from '../../testing/log-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { INCREMENTAL_ALTER_CONFIGS } from './codec/admin-apis.ts'
import {
  ALTER_SHARE_GROUP_OFFSETS,
  DESCRIBE_SHARE_GROUP_OFFSETS,
  SHARE_ACKNOWLEDGE,
  SHARE_FETCH,
  SHARE_GROUP_HEARTBEAT,
} from './codec/share-apis.ts'
import { ERROR } from './errors.ts'

const HOUR_MS = 3_600_000
const [ACCEPT, RELEASE, REJECT, RENEW] = [1, 2, 3, 4]

let bench: KafkaBench
let client: KafkaClient
let epochs: Map<string, number>
let group: string

beforeEach(async () => {
  bench = await new KafkaBench().start()
  bench.topic('orders', 2)
  client = await bench.connect()
  epochs = new Map()
  group = 'g'
})

async function set(settings: Readonly<Record<string, string>>): Promise<void> {
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value, operation: 0 }))
  const resources = [{ resourceType: 32, resourceName: group, configs }]
  const asked = { resources, validateOnly: false }
  const { results } = await client.ask(INCREMENTAL_ALTER_CONFIGS, 1, asked)
  expect(results[0]?.errorCode).toBe(ERROR.NONE)
}

async function served(name = 'orders') {
  const { topics } = bench.services
  const topic = topics.get(name)
  const found = topic && (await topics.serve(topic, 0))
  if (found === undefined) throw new Error(`${name} is not served`)
  return found
}

/** A transaction that goes on, of a producer of its own. */
async function open(producerId: number, ...records: string[]): Promise<void> {
  const producer: BatchOptions = { producerId, producerEpoch: 0, baseSequence: 0 }
  const batch = batchOf(records, { ...producer, transactional: true })
  const joined = { ask: () => Promise.resolve({ sequence: 1 }), beginsAtZero: false }
  const appended = await (await served()).appendBatches(batch, joined)
  expect(appended).toMatchObject({ records: records.length })
}

async function end(producerId: number, commit: boolean): Promise<void> {
  await (await served()).mark({ producerId, epoch: 0, commit, sequence: 1, coordinatorEpoch: 0 })
}

async function join(): Promise<void> {
  const joining = { groupId: group, memberId: 'm', memberEpoch: 0, rackId: null }
  const asked = { ...joining, subscribedTopicNames: ['orders'] }
  expect((await client.ask(SHARE_GROUP_HEARTBEAT, 1, asked)).errorCode).toBe(ERROR.NONE)
}

function next(memberId: string): number {
  const epoch = epochs.get(memberId) ?? 0
  epochs.set(memberId, epoch + 1)
  return epoch
}

/** Offsets of what the member is given. */
async function take(memberId = 'm'): Promise<number[]> {
  const { topics } = await client.ask(SHARE_FETCH, 2, {
    groupId: group,
    memberId,
    shareSessionEpoch: next(memberId),
    maxWaitMs: 0,
    minBytes: 1,
    maxBytes: 1_000_000,
    maxRecords: 5_000,
    batchSize: 500,
    shareAcquireMode: 0,
    isRenewAck: false,
    forgottenTopicsData: [],
    topics: [
      { topicId: bench.topicId('orders'), partitions: [{ index: 0, acknowledgementBatches: [] }] },
    ],
  })
  const acquired = topics[0]?.partitions[0]?.acquiredRecords ?? []
  return acquired.flatMap(({ firstOffset: first, lastOffset: last }) =>
    Array.from({ length: last - first + 1 }, (_, at) => first + at),
  )
}

async function say(offset: number, type = ACCEPT): Promise<number | undefined> {
  const batch = { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [type] }
  const partitions = [{ index: 0, acknowledgementBatches: [batch] }]
  const { topics } = await client.ask(SHARE_ACKNOWLEDGE, 2, {
    groupId: group,
    memberId: 'm',
    shareSessionEpoch: next('m'),
    isRenewAck: type === RENEW,
    topics: [{ topicId: bench.topicId('orders'), partitions }],
  })
  return topics[0]?.partitions[0]?.errorCode
}

async function progress(groupId = 'g', partitions: number[] | null = [0]) {
  const topics = partitions && [{ topicName: 'orders', partitions }]
  const asked = { groups: [{ groupId, topics }] }
  const { groups } = await client.ask(DESCRIBE_SHARE_GROUP_OFFSETS, 1, asked)
  const { startOffset, lag } = groups[0]?.topics[0]?.partitions[0] ?? {}
  return { errorCode: groups[0]?.errorCode, startOffset, lag }
}

describe('share.auto.offset.reset', () => {
  test.each([
    ['earliest', [0, 1, 2]],
    ['latest', []],
    ['by_duration:PT1H', [1, 2]],
    ['by_duration:PT1M', []],
  ])('%s: a new group is given %j', async (value, offsets) => {
    await set({ 'share.auto.offset.reset': value })
    const partition = await served()
    for (const hours of [2, 0.9, 0.5]) {
      const timestamp = bench.logs.clock.wallMs() - hours * HOUR_MS
      await partition.appendBatches(batchOf(['k=v'], { timestamp }))
    }
    await join()
    expect(await take()).toEqual(offsets)
    await partition.appendBatches(batchOf(['k=v'], { timestamp: bench.logs.clock.wallMs() }))
    expect(await take()).toEqual([3])
  })
})

describe('share.isolation.level', () => {
  test('as usual gives out what was aborted, and what goes on', async () => {
    await open(1, 'a=1')
    await end(1, false)
    await open(2, 'b=1')
    await join()
    const offsets = await take()
    expect(offsets).toContain(0)
    expect(offsets).toContain(2)
  })

  test('read_committed passes over what was aborted, and waits for what goes on', async () => {
    await set({ 'share.isolation.level': 'read_committed' })
    await open(1, 'a=1', 'a=2')
    await end(1, false)
    await (await served()).appendBatches(batchOf(['c=1']))
    await open(2, 'b=1')
    await join()
    const [aborted, plain, goesOn] = [0, 3, 4]
    const first = await take()
    expect(first).toContain(plain)
    expect(first).not.toContain(aborted)
    expect(first).not.toContain(goesOn)
    await end(2, true)
    expect(await take()).toContain(goesOn)
  })

  test('read_committed finds what is behind very much that was aborted', async () => {
    await set({ 'share.isolation.level': 'read_committed' })
    for (let producerId = 1; producerId <= 20; producerId++) {
      await open(producerId, 'a=1')
      await end(producerId, false)
    }
    await (await served()).appendBatches(batchOf(['c=1']))
    await join()
    const given = [...(await take()), ...(await take())]
    expect(given).toContain(40)
    expect(given).not.toContain(0)
  })
})

test('share.delivery.count.limit: a record is given so often', async () => {
  await set({ 'share.delivery.count.limit': '2' })
  await (await served()).appendBatches(batchOf(['k=v']))
  await join()
  for (let time = 0; time < 2; time++) {
    expect(await take()).toEqual([0])
    await say(0, RELEASE)
  }
  expect(await take()).toEqual([])
})

test('share.partition.max.record.locks: behind so many there is nothing for anybody', async () => {
  await set({ 'share.partition.max.record.locks': '100' })
  const partition = await served()
  for (let at = 0; at < 120; at++) await partition.appendBatches(batchOf(['k=v']))
  await join()
  expect(await take()).toHaveLength(100)
  expect(await take('n')).toEqual([])
  await say(0)
  expect(await take('n')).toEqual([100])
})

test('share.renew.acknowledge.enable false: nobody keeps a record for longer', async () => {
  await (await served()).appendBatches(batchOf(['k=v']))
  await join()
  await take()
  expect(await say(0, RENEW)).toBe(ERROR.NONE)
  await set({ 'share.renew.acknowledge.enable': 'false' })
  expect(await say(0, RENEW)).toBe(ERROR.INVALID_RECORD_STATE)
  expect(await say(0)).toBe(ERROR.NONE)
})

describe('dead letters', () => {
  const ENABLED = { 'errors.deadletterqueue.group.enable': 'true' }

  beforeEach(async () => {
    await set({
      'errors.deadletterqueue.topic.name': 'dlq.orders',
      'share.delivery.count.limit': '2',
    })
    await (await served()).appendBatches(batchOf(['k=one', 'k=two']))
  })

  async function letters(name = 'dlq.orders') {
    const partition = await served(name)
    const { endOffset } = partition
    const { batches } = await partition.read(0, { bytesMax: 1_000_000, endOffset })
    return batches.flatMap(openRecordBatch).map(({ key, value, headers }) => ({
      key: key && String(Buffer.from(key)),
      value: value && String(Buffer.from(value)),
      headers: Object.fromEntries(headers.map(([at, text]) => [at, String(Buffer.from(text))])),
    }))
  }

  function headersOf(offset: number, count: number, message: string) {
    return {
      '__dlq.errors.topic': 'orders',
      '__dlq.errors.partition': '0',
      '__dlq.errors.offset': String(offset),
      '__dlq.errors.group': 'g',
      '__dlq.errors.delivery.count': String(count),
      '__dlq.errors.message': message,
      'moved-from': expect.any(String),
    }
  }

  test('are records that were rejected, or released for the last time', async () => {
    bench.topic('dlq.orders')
    bench.settings.set('dlq.orders', ENABLED)
    await join()
    await take()
    expect(await say(0, REJECT)).toBe(ERROR.NONE)
    await say(1, RELEASE)
    expect(await take()).toEqual([1])
    expect(await letters()).toHaveLength(1)
    expect(await say(1, RELEASE)).toBe(ERROR.NONE)
    await settle()
    const [rejected, exhausted] = [
      headersOf(0, 1, 'Offset rejected by client.'),
      headersOf(1, 2, 'Offset delivery count exceeded the threshold.'),
    ]
    expect(await letters()).toEqual([
      { key: null, value: null, headers: rejected },
      { key: null, value: null, headers: exhausted },
    ])
    expect(await progress()).toMatchObject({ startOffset: 2, lag: 0 })
  })

  test('are those too whose lock has ended for the last time, with key and value if that is wished', async () => {
    bench.topic('dlq.orders')
    bench.settings.set('dlq.orders', ENABLED)
    await set({ 'errors.deadletterqueue.copy.record.enable': 'true' })
    await join()
    for (let time = 0; time < 2; time++) {
      await take()
      await bench.logs.clock.advance(bench.deliveryLimits.lockMs)
      await settle()
    }
    expect(await letters()).toMatchObject([
      { key: 'k', value: 'one', headers: { '__dlq.errors.offset': '0' } },
      { key: 'k', value: 'two', headers: { '__dlq.errors.offset': '1' } },
    ])
  })

  test.each<[string, string, object | undefined]>([
    ['is not there', 'dlq.none', undefined],
    ['does not say that it may have them', 'dlq.orders', {}],
    ['has another name', 'orders.dead', ENABLED],
  ])(
    'are dropped if the topic %s: the member hears of success, the log does not',
    async (_what, name, settings) => {
      if (settings !== undefined) bench.topic(name)
      bench.settings.set(name, { ...settings })
      await set({ 'errors.deadletterqueue.topic.name': name })
      await join()
      await take()
      expect(await say(0, REJECT)).toBe(ERROR.NONE)
      await settle()
      expect(await progress()).toMatchObject({ startOffset: 1, lag: 1 })
      expect(bench.refusedBy).toMatchObject([{ errId: 'DEAD_LETTER_DROPPED' }])
      if (settings !== undefined) expect(await letters(name)).toEqual([])
      expect(bench.services.topics.get('dlq.none')).toBeUndefined()
    },
  )

  describe('of the same record', () => {
    async function reject(): Promise<void> {
      epochs.clear()
      await join()
      expect(await take()).toContain(0)
      await say(0, REJECT)
      await bench.logs.commit()
    }

    beforeEach(() => {
      bench.topic('dlq.orders')
      bench.settings.set('dlq.orders', ENABLED)
    })

    test('are one if the owner goes before it has noted the first', async () => {
      const target = await served('dlq.orders')
      const append = target.append.bind(target)
      vi.spyOn(target, 'append').mockImplementation((record, _, marks) =>
        append(record, () => undefined, marks),
      )
      await reject()
      expect(await letters()).toHaveLength(1)
      await bench.logs.clock.advance(5)
      await bench.own()
      await reject()
      expect(await letters()).toHaveLength(1)
      expect(await progress()).toMatchObject({ startOffset: 1 })
    })

    test('are two for two groups', async () => {
      await reject()
      group = 'h'
      await set({ 'errors.deadletterqueue.topic.name': 'dlq.orders' })
      await reject()
      expect(await letters()).toHaveLength(2)
    })

    test('are two if the group was set back', async () => {
      await reject()
      const leaving = { groupId: group, memberId: 'm', memberEpoch: -1, rackId: null }
      await client.ask(SHARE_GROUP_HEARTBEAT, 1, { ...leaving, subscribedTopicNames: null })
      const topics = [{ topicName: 'orders', partitions: [{ index: 0, startOffset: 0 }] }]
      await client.ask(ALTER_SHARE_GROUP_OFFSETS, 0, { groupId: group, topics })
      await bench.logs.clock.advance(1)
      await reject()
      expect(await letters()).toHaveLength(2)
    })
  })

  test('that are not written yet are given once more by the next owner', async () => {
    bench.topic('dlq.orders')
    bench.settings.set('dlq.orders', ENABLED)
    await join()
    await take()
    bench.letters = () => new Promise(() => undefined)
    expect(await say(0, REJECT)).toBe(ERROR.NONE)
    await say(1)
    await bench.start()
    client = await bench.connect()
    epochs.clear()
    expect(await take()).toEqual([0])
  })
})

describe('offsets', () => {
  test('are told with how many records behind them are not done, whoever owns the partition', async () => {
    const partition = await served()
    for (let at = 0; at < 8; at++) await partition.appendBatches(batchOf(['k=v']))
    await join()
    await take()
    await say(3)
    await say(5)
    await say(6)
    expect(await progress()).toEqual({ errorCode: ERROR.NONE, startOffset: 0, lag: 5 })
    await bench.start()
    client = await bench.connect()
    expect(await progress()).toEqual({ errorCode: ERROR.NONE, startOffset: 0, lag: 5 })
  })

  test('of a group that is not there are no error', async () => {
    const nothing = { errorCode: ERROR.NONE, startOffset: undefined, lag: undefined }
    expect(await progress('none', null)).toEqual(nothing)
    expect(await progress('none')).toEqual({ ...nothing, startOffset: -1, lag: -1 })
  })

  test('are set for a group that does not exist yet', async () => {
    const partition = await served()
    for (let at = 0; at < 4; at++) await partition.appendBatches(batchOf(['k=v']))
    const alter = async (topicName: string, startOffset: number) => {
      const topics = [{ topicName, partitions: [{ index: 0, startOffset }] }]
      return await client.ask(ALTER_SHARE_GROUP_OFFSETS, 0, { groupId: 'g', topics })
    }
    const unknown = { partitions: [{ errorCode: ERROR.UNKNOWN_TOPIC_OR_PARTITION }] }
    expect(await alter('none', 1)).toMatchObject({ errorCode: ERROR.NONE, topics: [unknown] })
    expect(await alter('orders', 2)).toMatchObject({ topics: [{ partitions: [{ errorCode: 0 }] }] })
    expect(await progress('g', null)).toEqual({ errorCode: ERROR.NONE, startOffset: 2, lag: 2 })
    await join()
    expect(await take()).toEqual([2, 3])
  })
})
