// Records that a broker itself writes to a partition, wherever that is owned.
import { createMemoryStorage, openRecordBatch } from '@robust/storage-adapters'
import { expect, test } from 'vitest'
import { DEFAULT_LOG_POLICY } from './core/logs/log-policy.ts'
import { MessageMappings, verbatim } from './core/message-mappings.ts'
import { partitionOf, type Topic } from './core/topics/topic.ts'
import { messageWith, recordInTopic, requestOf, timesOf } from './fan-out.ts'
import { CoreCluster, TestClient, wanting } from './testing/core-cluster.ts'

const SHARDS = 4
const topic: Topic = {
  tenant: 'default',
  name: 'dlq',
  id: '7',
  address: 'dlq',
  partitions: 1,
  capture: [],
  policy: DEFAULT_LOG_POLICY,
}

test('a record is kept as it is in a partition of another broker, and who wants its address hears of it once', async () => {
  const cluster = new CoreCluster(createMemoryStorage(), SHARDS)
  const mappings = new MessageMappings()
  cluster.recordOf = (message) => recordInTopic(message, mappings)
  const [a] = [cluster.join('a'), cluster.join('b')]
  cluster.topics.set(topic)
  const { shard, log } = partitionOf(topic, 0, SHARDS)
  await cluster.ownAll((each) => (each === shard ? 'b' : 'a'))
  const client = new TestClient()
  const attaching = a.messaging.attach(
    {
      session: 's',
      cleanStart: true,
      window: 100,
      will: undefined,
      expirySeconds: 0,
    },
    client,
  )
  await cluster.clock.advance(100)
  const session = await attaching
  session.start()
  void session.subscribe([wanting('dlq')])
  await cluster.clock.advance(100)

  const headers = [['why', Buffer.from('rejected')]] as const
  const record = { timestamp: 5, key: null, value: null, headers }
  let isKept = false
  void a.messaging.keep(topic, 0, messageWith(topic, record)).then(() => {
    isKept = true
  })
  await cluster.clock.advance(1_000)
  expect(isKept).toBe(true)
  const read = { shard, log, fromOffset: 0, bytesMax: 1_000 }
  const { batches } = await cluster.storage.read(read)
  const [kept, ...more] = batches.flatMap(openRecordBatch)
  expect(more).toEqual([])
  expect(kept).toMatchObject({ timestamp: 5, key: null, value: null })
  expect(kept?.headers.map(([name, value]) => [name, String(Buffer.from(value))])).toEqual([
    ['why', 'rejected'],
  ])
  expect(client.live).toEqual([''])
})

test.each([
  ['1700000060000', 1_700_000_060_000],
  ['soon', 0],
  ['-5', 0],
  ['1e99', 0],
])('timesOf a record whose producer says expires-at %j ends at %i', (text, expiresAtMs) => {
  const headers = [['expires-at', Buffer.from(text)]] as const
  const record = { timestamp: 5, key: null, value: null, headers }
  expect(timesOf(record, { wallMs: () => 9 })).toEqual({ timestampMs: 5, expiresAtMs })
})

test('timesOf a record without a timestamp begins now', () => {
  const record = { timestamp: -1, key: null, value: null, headers: [] }
  expect(timesOf(record, { wallMs: () => 9 }).timestampMs).toBe(9)
})

test('requestOf trusts only properties that can be read, and that name the same reply-to', () => {
  const mappings = new MessageMappings()
  mappings.add('p', {
    headersOf: (properties) => [['reply-to', Buffer.from(JSON.parse(String(properties)))]],
    routingOf: () => ({ routingKeys: [], headers: () => ({}) }),
  })
  const protocolOf = (properties: string) => {
    const texts = { address: '', 'p-properties': properties, 'reply-to': 'q' }
    const headers = Object.entries(texts).map(([name, text]) => [name, Buffer.from(text)] as const)
    return requestOf({ offset: 0, timestamp: 5, key: null, value: null, headers }, mappings)
      ?.protocol
  }
  expect(['"q"', '"other"', '{'].map(protocolOf)).toEqual(['p', undefined, undefined])
})

test('requestOf takes no record out of a header, which other topics would keep and pass on as their own', () => {
  const replyTo = ['reply-to', Buffer.from('q')] as const
  const record = { offset: 0, timestamp: 5, key: null, value: null, headers: [replyTo] }
  const inner = ['kafka-properties', verbatim(record).properties] as const
  const headers = [['address', Buffer.alloc(0)] as const, inner, replyTo]
  expect(requestOf({ ...record, headers }, new MessageMappings())?.protocol).toBeUndefined()
})
