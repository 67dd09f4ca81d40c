/**
 * Whole batches are appended, and the test looks at who else gets them, over several brokers' cores whose owners go.
 */
import { createMemoryStorage, encodeRecordBatch } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test } from 'vitest'
import { CoreCluster, messageTo, TestClient, wanting } from '../../testing/core-cluster.ts'
import {
  batchOf,
  gzipped,
  LogBench,
  markerOf,
  misnumbered,
  recordOf,
  unopenable,
} from '../../testing/log-fixtures.ts'
import { COMMIT_OPERATIONS_MAX } from '../limits.ts'
import { DEFAULT_LOG_POLICY } from '../logs/log-policy.ts'
import { toKeyedRecord } from '../record.ts'
import { FanOutBudget } from './fan-out-budget.ts'
import { LogFanOut } from './log-fan-out.ts'
import { partitionOf, type Topic } from './topic.ts'
import { TopicLogs } from './topic-logs.ts'

const SHARDS = 4
const topic: Topic = {
  tenant: 'default',
  name: 'orders',
  id: '7',
  address: 'orders',
  partitions: 1,
  capture: [],
  policy: DEFAULT_LOG_POLICY,
}
const { shard: SHARD, log: LOG } = partitionOf(topic, 0, SHARDS)

let cluster: CoreCluster

/** Sessions are at a, the topic's log is b's. */
beforeEach(async () => {
  cluster = new CoreCluster(createMemoryStorage(), SHARDS)
  for (const name of ['a', 'b', 'c']) cluster.join(name)
  cluster.topics.set(topic)
  await cluster.ownAll((shard) => (shard === SHARD ? 'b' : 'a'))
})

async function during<T>(work: Promise<T>): Promise<T> {
  let isOver = false
  const settled = work.finally(() => {
    isOver = true
  })
  settled.catch(() => undefined)
  for (let step = 0; step < 200 && !isOver; step++) await cluster.clock.advance(100)
  return settled
}

function hostedLog() {
  const hosted = cluster.nodes.get(cluster.ownerOf(SHARD)?.node ?? '')?.hosted
  if (hosted === undefined) throw new Error('nobody owns the log')
  return hosted
}

async function append(...batches: Uint8Array[]): Promise<void> {
  const logs = new TopicLogs({
    topics: cluster.topics,
    hosted: hostedLog(),
    isMember: () => true,
    definitions: {} as never,
    directory: { shardCount: SHARDS, self: 'b', owner: () => undefined } as never,
  })
  const served = await logs.serve(topic, 0)
  const joined = { ask: () => Promise.resolve({ sequence: 1 }), beginsAtZero: false }
  for (const batch of batches) {
    expect(await during(served?.appendBatches(batch, joined) ?? Promise.reject())).toHaveProperty(
      'baseOffset',
    )
  }
  await cluster.clock.advance(100)
}

/** The record is `=value`; sequences are the producer's. */
function inTransaction(producerId: number, value: string): Uint8Array {
  const producer = { producerId, producerEpoch: 0, baseSequence: 0 }
  return batchOf([`=${value}`], { ...producer, transactional: true })
}

async function mark(outcome: 'abort' | 'commit', producerId: number): Promise<void> {
  const log = await hostedLog().get(SHARD)?.logs.open(LOG)
  log?.appendBatch(markerOf(outcome, producerId), () => undefined)
  await cluster.clock.advance(100)
}

async function subscriber(more: { readonly isDurable?: boolean } = {}) {
  const client = new TestClient()
  client.acknowledge = () => undefined
  const core = cluster.nodes.get('a')
  if (core === undefined) throw new Error('a')
  const attaching = core.messaging.attach(
    {
      session: 's',
      cleanStart: false,
      window: 100,
      will: undefined,
      expirySeconds: more.isDurable === true ? 600 : 0,
    },
    client,
  )
  const session = await during(attaching)
  session.start()
  await during(session.subscribe([wanting('orders')]))
  return { client, session }
}

async function relayKeys(): Promise<string[]> {
  const keys = await cluster.storage.scan({
    shard: SHARD,
    from: 'relay\0',
    to: 'relay\u0001',
    limit: 10,
  })
  return keys.map(({ key }) => key)
}

describe('a relay', () => {
  test('tells who subscribes what is appended from then on, compressed or not', async () => {
    await append(batchOf(['=before']))
    const { client } = await subscriber()
    await append(batchOf(['=1', '=2']), gzipped(batchOf(['=3'])))
    expect(client.live).toEqual(['1', '2', '3'])
  })

  test('tells each record of a compressed batch once, whatever offsets they claim', async () => {
    const { client } = await subscriber()
    await append(misnumbered(), misnumbered())
    expect(client.live).toEqual(['1', '2', '3', '1', '2', '3'])
  })

  test('is not there while nobody wants the address, and goes when nobody does any more', async () => {
    await append(batchOf(['=before']))
    expect(await relayKeys()).toEqual([])
    const { session } = await subscriber()
    await append(batchOf(['=1']))
    expect(await relayKeys()).toEqual([`relay\0${LOG}`])
    await during(session.unsubscribe(['orders']))
    await append(batchOf(['=2']))
    expect(await relayKeys()).toEqual([])
    const { client } = await subscriber()
    await append(batchOf(['=3']))
    expect(client.live).toEqual(['3'])
  })

  test('tells of a transaction when it is committed, in the order of the log, and of no aborted one', async () => {
    const { client } = await subscriber()
    await append(inTransaction(1, 'committed'), inTransaction(2, 'aborted'), batchOf(['=plain']))
    expect(client.live).toEqual([])
    await mark('abort', 2)
    expect(client.live).toEqual([])
    await mark('commit', 1)
    expect(client.live).toEqual(['committed', 'plain'])
  })

  test('leaves what came by its address, which was told when it came', async () => {
    const { client } = await subscriber()
    await append(batchOf(['=1']))
    const { messaging } = cluster.nodes.get('a') ?? {}
    await during(messaging?.publishAndWait(messageTo('orders', 'by address')) ?? Promise.reject())
    await append(batchOf(['=2']))
    expect(client.live).toEqual(['1', 'by address', '2'])
  })

  test('tells of records that an idempotent producer has copied with their headers', async () => {
    const { client } = await subscriber()
    const copy = toKeyedRecord(messageTo('elsewhere', 'copied'))
    const producer = { producerId: 1, producerEpoch: 0, baseSequence: 0 }
    await append(encodeRecordBatch([copy], { baseOffset: 0, leaderEpoch: 0, ...producer }))
    expect(client.live).toEqual(['copied'])
  })

  /** Makes the fan-out of one log, whose messages wait to be let go. */
  async function slowRelay(relay?: () => Promise<void>) {
    const bench = new LogBench()
    const logs = await bench.own()
    const log = await bench.log()
    const waiting: (() => void)[] = []
    const room = new FanOutBudget()
    const relays = new LogFanOut({
      writer: bench.writer,
      storage: bench.storage,
      logs,
      room,
      topicById: () => topic,
      targets: {
        wants: () => true,
        placesOf: () => 'here',
        relay: relay ?? (() => new Promise((resolve) => waiting.push(resolve))),
        messageOf: () => messageTo('orders', ''),
      },
      onError: (error) => bench.errors.push(error),
    })
    return { bench, log, relays, room, waiting }
  }

  test('says which records it could not open, and which were deleted before it got to them', async () => {
    const { bench, log, relays, waiting } = await slowRelay()
    relays.appended(log, 0)
    await bench.append(log, unopenable(batchOf(['=1', '=2'])), batchOf(['=3']))
    await bench.append(log, batchOf(['=4']), batchOf(['=5']))
    log.deleteBefore(4)
    await bench.commit()
    waiting.shift()?.()
    await bench.commit()
    expect(bench.passedOver).toMatchObject([
      { first: 0, last: 1 },
      { first: 3, last: 3 },
    ])
  })

  test('opens no more at once than is on its way', async () => {
    const { bench, log, relays, waiting } = await slowRelay()
    const large = () => gzipped(batchOf([`=${'x'.repeat(1024 * 1024)}`]))
    await bench.append(log, large(), large(), large())
    relays.appended(log, 0)
    for (const count of [1, 2, 3]) {
      await bench.commit()
      expect(waiting).toHaveLength(count)
      waiting.at(-1)?.()
    }
    relays.stop()
    expect(bench.errors).toEqual([])
  })

  test('waits while those of other logs have much on its way', async () => {
    const { bench, log, relays, room, waiting } = await slowRelay()
    const others = await room.take('there', () => 64 * 1024 * 1024)
    await bench.append(log, batchOf(['=1']))
    relays.appended(log, 0)
    await bench.commit()
    expect(waiting).toHaveLength(0)
    room.give('there', others)
    await bench.commit()
    expect(waiting).toHaveLength(1)
    relays.stop()
  })

  test('tells of no aborted transaction that is deleted while it waits', async () => {
    const { bench, log, relays, room, waiting } = await slowRelay()
    const others = await room.take('there', () => 64 * 1024 * 1024)
    await bench.append(log, inTransaction(1, 'aborted'), markerOf('abort', 1))
    relays.appended(log, 0)
    await bench.commit()
    log.deleteBefore(2)
    room.give('there', others)
    await bench.commit()
    expect(waiting).toHaveLength(0)
    relays.stop()
  })

  test.each([
    ['address', 'record', 'record'],
    ['record', 'address', 'record'],
  ])('tells of single records only, when %s, %s and %s come in one turn', async (...kinds) => {
    const { bench, log, relays, waiting } = await slowRelay()
    for (const kind of kinds) {
      if (kind === 'record') log.appendRecord(recordOf('=x'), () => undefined)
      else log.append(toKeyedRecord(messageTo('orders', 'by address')), () => undefined)
    }
    await bench.commit()
    await bench.commit()
    expect(waiting).toHaveLength(2)
    relays.stop()
  })

  test('tells of records that compaction has put behind one that came by its address', async () => {
    const { bench, log, relays, waiting } = await slowRelay()
    bench.policy = { ...bench.policy, retentionMs: undefined, compact: true, segmentMs: 1_000 }
    log.append(toKeyedRecord(messageTo('orders', 'by address')), () => undefined)
    await bench.append(log, batchOf(['a=1']), batchOf(['a=2']), batchOf(['b=1']))
    await bench.clock.advance(60_000)
    relays.appended(log, 0)
    await bench.commit()
    expect(waiting).toHaveLength(2)
    relays.stop()
  })

  test('goes on while what goes elsewhere is stuck, however much of it there is', async () => {
    const { bench, log, relays, room, waiting } = await slowRelay()
    for (let batch = 0; batch < 64; batch++) void room.take('stuck', () => 1024 * 1024)
    await bench.append(log, batchOf(['=1']))
    relays.appended(log, 0)
    await bench.commit()
    expect(waiting).toHaveLength(1)
    relays.stop()
  })

  test('what fails while there is no room for the next is told of, and ends nothing', async () => {
    const others = 64 * 1024 * 1024
    const { bench, log, relays, room } = await slowRelay(async () => {
      if (isTaken) return
      isTaken = true
      await room.take('there', () => others)
      throw new Error('nobody is there')
    })
    let isTaken = false
    await bench.append(log, batchOf(['=1']), batchOf(['=2']))
    relays.appended(log, 0)
    await bench.commit()
    expect(bench.errors).toEqual([])
    room.give('there', others)
    await expect.poll(() => bench.errors).toEqual([new Error('nobody is there')])
    relays.stop()
  })

  test('goes on at the next owner: a durable subscriber misses nothing', async () => {
    const { client, session } = await subscriber({ isDurable: true })
    await append(batchOf(['=1']))
    expect(client.inbox).toEqual(['1'])
    // The first owner could not pass on the rest.
    await cluster.cut('a', 'b')
    await append(batchOf(['=2']), batchOf(['=3']))
    expect(client.inbox).toEqual(['1'])
    await cluster.kill('b')
    await during(cluster.own(SHARD, 'c'))
    await cluster.clock.advance(1_000)
    await append(batchOf(['=4']))
    // At least once.
    expect([...new Set(client.inbox)]).toEqual(['1', '2', '3', '4'])
    await during(session.detach({ publishWill: false, expirySeconds: 0 }))
  })
})

test('a batch that is the last write of a full commit is told by the next owner', async () => {
  const { client } = await subscriber({ isDurable: true })
  const { writer, logs } = hostedLog().get(SHARD)!
  const log = await logs.open(LOG)
  const batch = () => batchOf(['=1'], { producerId: 7, producerEpoch: 0, baseSequence: 0 })
  for (let i = 1; i < COMMIT_OPERATIONS_MAX; i++) writer.delete('other')
  writer.onCommit(() => writer.abandon())
  await during(log.appendBatches(batch()))
  await cluster.kill('b')
  await cluster.own(SHARD, 'c')
  await cluster.clock.advance(5_000)
  const { endOffset } = await hostedLog().get(SHARD)!.logs.open(LOG)
  expect(client.inbox).toHaveLength(endOffset)
  // Its producer has had no answer.
  await append(batch())
  expect(client.inbox).toEqual(['1'])
})
