import {
  createMemoryStorage,
  encodeRecordBatch,
  type NewRecord,
  setBaseOffset,
} from '@robust/storage-adapters'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { ConsumerProbe } from '../../testing/consumer-probe.ts'
import { CoreCluster, type CoreNode, messageTo } from '../../testing/core-cluster.ts'
import { batchOf, misnumbered, unopenable } from '../../testing/log-fixtures.ts'
import { eventually, settle } from '../../testing/virtual-clock.ts'
import { BrokerError } from '../errors.ts'
import { READS_AT_ONCE } from '../limits.ts'
import { toKeyedRecord } from '../record.ts'
import { shardOf } from '../shard-hash.ts'
import { qualified } from '../tenants.ts'
import { StreamReader } from '../topics/stream-reader.ts'
import { partitionOf } from '../topics/topic.ts'
import { type ConsumeOptions, ReadTurns } from './consuming.ts'
import { textHeader } from './headers.ts'
import { DEFAULT_TENANT } from './queue-key.ts'

const SHARDS = 8
const STREAM = { retentionMs: undefined, retentionBytes: undefined, segmentBytes: undefined }

let cluster: CoreCluster
let a: CoreNode
let b: CoreNode
let shard: number

beforeEach(async () => {
  cluster = new CoreCluster(createMemoryStorage(), SHARDS)
  a = cluster.join('a')
  b = cluster.join('b')
  await cluster.ownAll((each) => (each % 2 === 0 ? 'a' : 'b'))
  await a.queues.client.create('s', { stream: STREAM })
  const topic = cluster.topics.get(DEFAULT_TENANT, 's')
  if (topic === undefined) throw new Error('a stream has no topic')
  shard = partitionOf(topic, 0, SHARDS).shard
})

/** By the default exchange. */
async function publish(node: CoreNode, ...texts: readonly string[]): Promise<void> {
  for (const text of texts) {
    const message = messageTo('', text, { qos: 1 })
    const queue = { queue: 's', shard: shardOf('queue', 's', SHARDS), knownAt: 1, isStream: true }
    const outcome = await new Promise((resolve) => {
      node.messaging.publishTo(message, { queues: [queue], addresses: [] }, { settle: resolve })
    })
    expect(outcome).toBe('accepted')
  }
}

async function read(node: CoreNode, wanted: Partial<ConsumeOptions>): Promise<ConsumerProbe> {
  const probe = await ConsumerProbe.open(node, { queue: 's', credit: 100, ...wanted })
  await settle()
  return probe
}

const gotBy = ({ messages }: ConsumerProbe): string[] =>
  messages.map(({ sequence, record }) => `${sequence} ${textOf(record)}`)

const textOf = ({ value }: NewRecord): string => Buffer.from(value ?? '').toString()

test.each([0, 1])(
  'a transaction acknowledges in a stream and sends to %i queues',
  async (count) => {
    await publish(a, 'one')
    await a.queues.client.create('q', {})
    const { messages } = await read(a, { from: { kind: 'first' } })
    const routing = a.exchanges.route({ exchange: '', routingKeys: ['q'], headers: () => ({}) })
    let outcome: unknown
    const done = (result: unknown): void => {
      outcome = result
    }
    a.queues.committing
      .commit({
        messages: routing && count > 0 ? [{ message: messageTo('', 'passed on'), routing }] : [],
        settled: messages.map((message) => ({ message, action: { kind: 'acknowledge' } })),
      })
      .then(done, done)
    await cluster.clock.advance(1_000)
    expect([messages.length, outcome]).toEqual([1, 'accepted'])
    expect((await read(a, { queue: 'q' })).values).toHaveLength(count)
  },
)

test('the key of a record is a header, unless it only stands for the address', async () => {
  const message = messageTo('a/b', 'x')
  const records = [toKeyedRecord(message, [['key', Buffer.from('k')]]), toKeyedRecord(message)]
  const batches = [encodeRecordBatch(records, { baseOffset: 0, leaderEpoch: 0 })]
  const opened = { batches: [], startOffset: 0, endOffset: 2, firstOffset: 0, nextOffset: 0 }
  const reads = vi.spyOn(StreamReader.prototype, 'read')
  reads.mockResolvedValueOnce(opened).mockResolvedValueOnce({ ...opened, batches, nextOffset: 2 })
  const { messages } = await read(a, { from: { kind: 'first' }, credit: 2 })
  reads.mockRestore()
  expect(messages.map(({ record }) => textHeader(record, 'key'))).toEqual(['k', undefined])
})

test('a batch that cannot be opened is told of, and records come by their places', async () => {
  const batches = [misnumbered(), unopenable(batchOf(['a=1', 'b=2']))]
  setBaseOffset(batches[1] as Buffer, 3)
  const opened = { batches: [], startOffset: 0, endOffset: 5, firstOffset: 0, nextOffset: 0 }
  const reads = vi.spyOn(StreamReader.prototype, 'read')
  reads.mockResolvedValueOnce(opened).mockResolvedValueOnce({ ...opened, batches, nextOffset: 5 })
  const probe = await read(a, { from: { kind: 'first' }, credit: 3 })
  reads.mockRestore()
  expect(gotBy(probe)).toEqual(['0 1', '1 2', '2 3'])
  expect(a.queues.passedOver).toMatchObject([{ first: 3, last: 4 }])
})

describe.each(['a', 'b'])('consume from a stream at broker %s', (name) => {
  const node = (): CoreNode => (name === 'a' ? a : b)

  test('begins where it is told, and goes on with what comes', async () => {
    await publish(a, 'one', 'two')
    await publish(b, 'three')
    const all = await read(node(), { from: { kind: 'first' } })
    const last = await read(node(), { from: { kind: 'offset', at: 2 } })
    const next = await read(node(), {})
    expect(gotBy(all)).toEqual(['0 one', '1 two', '2 three'])
    expect(gotBy(last)).toEqual(['2 three'])
    expect(gotBy(next)).toEqual([])
    await publish(a, 'four')
    await settle()
    expect([all, last, next].map((each) => gotBy(each).at(-1))).toEqual(Array(3).fill('3 four'))
  })

  test('gives no more than the credit, and only what matches', async () => {
    await publish(a, 'one', 'two', 'three', 'four')
    const some = await read(node(), {
      from: { kind: 'first' },
      credit: 2,
      matches: (record) => textOf(record) !== 'two',
    })
    expect(gotBy(some)).toEqual(['0 one', '2 three'])
    some.consumer.addCredit(1)
    await settle()
    expect(gotBy(some).at(-1)).toBe('3 four')
  })

  test('goes on at the next owner', async () => {
    await publish(a, 'one')
    const all = await read(node(), { from: { kind: 'first' } })
    await cluster.handOver(shard, shard % 2 === 0 ? 'b' : 'a')
    await publish(a, 'two')
    await settle()
    await cluster.clock.advance(1_000)
    expect(gotBy(all)).toEqual(['0 one', '1 two'])
  })

  test('ends when the stream is deleted', async () => {
    const all = await read(node(), {})
    await a.queues.client.delete('s')
    expect(all.end).toBe('deleted')
  })
})

test('a stream says how much is in it, and gives nothing away', async () => {
  await publish(a, 'one', 'two')
  const reply = await b.queues.client.ask('s', { kind: 'figures' })
  expect(reply).toMatchObject({ figures: { ready: 2 } })
  await expect(b.queues.client.ask('s', { kind: 'purge' })).rejects.toThrow('is a stream')
})

test("topics of another tenant keep nothing of the usual one's addresses", async () => {
  const topic = cluster.topics.get(DEFAULT_TENANT, 's')
  if (topic === undefined) throw new Error('a stream has no topic')
  cluster.topics.set({ ...topic, tenant: 'other', id: 'other', address: qualified('other', 's') })
  expect(cluster.topics.match('s')).toEqual([topic])
})

test('few consumers of a connection read at once, and the others when the client has room', async () => {
  const probes: ConsumerProbe[] = []
  const got = () => probes.flatMap(gotBy)
  let room = 1
  const turns = new ReadTurns(cluster.clock, () => got().length >= room)
  for (let at = 0; at < 40; at++) probes.push(await read(a, { turns }))
  await publish(a, 'one')
  await settle()
  expect(got().length).toBeLessThanOrEqual(2 * READS_AT_ONCE)
  room = 1_000
  turns.goOn()
  await publish(a, 'two')
  await eventually(() => got().length >= 80)
  for (const probe of probes) expect(gotBy(probe)).toEqual(['0 one', '1 two'])
})

test('a drain in a pause passes over no message', async () => {
  const probe = await read(a, { credit: 0 })
  probe.consumer.pause()
  await publish(a, 'x'.repeat(300_000), 'y'.repeat(300_000), 'z')
  probe.consumer.addCredit(10)
  await probe.consumer.drain()
  expect(probe.messages.map(({ sequence }) => sequence)).toEqual([0, 1, 2])
})

test('a drain waits for a stream that has no owner for long', async () => {
  const probe = await read(a, { credit: 0 })
  probe.consumer.pause()
  await publish(a, 'one')
  const away = vi.spyOn(StreamReader.prototype, 'read')
  away.mockRejectedValue(new BrokerError('UNAVAILABLE', 'no owner'))
  probe.consumer.addCredit(10)
  const drained = probe.consumer.drain().catch((error: unknown) => error)
  await cluster.clock.advance(5_000)
  away.mockRestore()
  await cluster.clock.advance(5_000)
  expect(await drained).toEqual({ ready: 0 })
  expect(gotBy(probe)).toEqual(['0 one'])
})

test('a read that a drain has given up fails late, and no message is passed over', async () => {
  let fail: (error: Error) => void = () => undefined
  const probe = await read(a, { credit: 0 })
  const reads = vi.spyOn(StreamReader.prototype, 'read')
  reads.mockReturnValueOnce(
    new Promise((_, reject) => {
      fail = reject
    }),
  )
  probe.consumer.addCredit(1)
  reads.mockRestore()
  await probe.consumer.drain()
  probe.consumer.addCredit(1)
  fail(new BrokerError('UNAVAILABLE', 'the owner of before is gone'))
  await settle()
  await cluster.clock.advance(2_000)
  await Promise.all(['one', 'two', 'three'].map((text) => publish(a, text)))
  await settle()
  probe.consumer.addCredit(10)
  await settle()
  expect(gotBy(probe)).toEqual(['0 one', '1 two', '2 three'])
})
