import { createMemoryStorage, openRecordBatch } from '@robust/storage-adapters'
import { expect, test, vi } from 'vitest'
import { DEFAULT_LOG_POLICY } from './core/logs/log-policy.ts'
import type { Message } from './core/message.ts'
import { MessageMappings } from './core/message-mappings.ts'
import type { Messaging } from './core/messaging.ts'
import { fromRecord, toRecord } from './core/record.ts'
import { partitionOf, type Topic } from './core/topics/topic.ts'
import { Topics } from './core/topics/topics.ts'
import { dueRecord, publishDue } from './due-records.ts'
import { recordInTopic } from './fan-out.ts'
import { CoreCluster } from './testing/core-cluster.ts'
import { settle } from './testing/virtual-clock.ts'

const metadata = { reached: () => Promise.resolve() }

test('a record that falls due is kept with its token and the time of then, however often that is tried', async () => {
  const topic = { id: 'id-1', address: 'orders' } as Topic
  const headers = [['tags', Buffer.from('a')]] as const
  const record = { timestamp: 1_000, key: Buffer.from('k'), value: Buffer.from('v'), headers }
  const waiting = dueRecord({ topic, partition: 3 }, record)
  const kept: [partition: number, message: Message][] = []
  const parts = {
    metadata,
    messaging: {
      keep: async (_: Topic, partition: number, due: Message) => void kept.push([partition, due]),
    } as Messaging,
    topics: { byId: (id: string) => (id === topic.id ? topic : undefined) } as Topics,
  }
  await publishDue(parts, { ...waiting, timestampMs: 5_000 })
  await publishDue(parts, { ...waiting, timestampMs: 6_000 })
  const mappings = new MessageMappings()
  const named = { ...record, headers: [...headers, ['moved-from', Buffer.from(waiting.token)]] }
  expect(kept.map(([partition, due]) => [partition, recordInTopic(due, mappings)])).toEqual([
    [3, { ...named, offset: 0, timestamp: 5_000 }],
    [3, { ...named, offset: 0, timestamp: 6_000 }],
  ])
})

test('a record that is sent again, also to a new owner, is in its partition once, and its twin is too', async () => {
  const cluster = new CoreCluster(createMemoryStorage(), 1)
  const { messaging } = cluster.join('a')
  const names = { tenant: 'default', name: 'orders', id: '7', address: 'orders' }
  const topic: Topic = { ...names, partitions: 1, capture: [], policy: DEFAULT_LOG_POLICY }
  cluster.join('b')
  cluster.recordOf = (message) => recordInTopic(message, new MessageMappings())
  cluster.topics.set(topic)
  await cluster.ownAll(() => 'b')
  const record = { timestamp: 1_000, key: null, value: Buffer.from('v'), headers: [] }
  const stored = () => ({ ...toRecord(dueRecord({ topic, partition: 0 }, record)), offset: 0 })
  const [one, twin] = [stored(), stored()]
  const send = (waiting: typeof one) =>
    publishDue({ messaging, metadata, topics: cluster.topics }, fromRecord(waiting).message)
  for (const waiting of [one, twin, one]) await send(waiting)
  await cluster.kill('b')
  await cluster.own(0, 'a')
  await send(twin)
  const read = { ...partitionOf(topic, 0, 1), fromOffset: 0, bytesMax: 10_000 }
  const { batches } = await cluster.storage.read(read)
  expect(batches.flatMap(openRecordBatch)).toHaveLength(2)
})

test.each([
  ['kept if this broker hears of the topic late', 1],
  ['dropped if the topic was deleted', 0],
])('a record of an unknown topic is %s', async (_, kept) => {
  const names = { tenant: 'default', name: 'orders', id: '7', address: 'orders' }
  const topic: Topic = { ...names, partitions: 1, capture: [], policy: DEFAULT_LOG_POLICY }
  const topics = new Topics(() => undefined)
  const reached = async (index: number) => {
    await settle()
    if (index >= 7 && kept > 0) topics.set(topic)
  }
  const messaging = { keep: vi.fn() } as unknown as Messaging
  const record = { timestamp: 1_000, key: null, value: Buffer.from('v'), headers: [] }
  const due = dueRecord({ topic, partition: 0 }, record)
  await publishDue({ messaging, topics, metadata: { reached } }, due)
  expect(messaging.keep).toHaveBeenCalledTimes(kept)
})

test('a dead letter that is too large for producers waits under the token that it has', () => {
  const headers = [['moved-from', Buffer.from('moved:8/1')]] as const
  const place = { topic: { id: '8', address: '%DLQ%g' } as Topic, partition: 0 }
  expect(dueRecord(place, { timestamp: 1, key: null, value: null, headers }).token).toBe(
    'moved:8/1',
  )
})
