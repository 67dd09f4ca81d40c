import { expect, test } from 'vitest'
import type { Message } from './core/message.ts'
import { MessageMappings } from './core/message-mappings.ts'
import type { Messaging } from './core/messaging.ts'
import type { Topic } from './core/topics/topic.ts'
import type { Topics } from './core/topics/topics.ts'
import { dueRecord, publishDue } from './due-records.ts'
import { recordInTopic } from './fan-out.ts'

test('a record that falls due is kept as it was, with the time of then, however often that is tried', async () => {
  const topic = { id: 'id-1', address: 'orders' } as Topic
  const headers = [['tags', Buffer.from('a')]] as const
  const record = { timestamp: 1_000, key: Buffer.from('k'), value: Buffer.from('v'), headers }
  const waiting = dueRecord({ topic, partition: 3 }, record)
  const kept: [partition: number, message: Message][] = []
  const parts = {
    messaging: {
      keep: async (_: Topic, partition: number, due: Message) => void kept.push([partition, due]),
    } as Messaging,
    topics: { byId: (id: string) => (id === topic.id ? topic : undefined) } as Topics,
  }
  await publishDue(parts, { ...waiting, timestampMs: 5_000 })
  await publishDue(parts, { ...waiting, timestampMs: 6_000 })
  const mappings = new MessageMappings()
  expect(kept.map(([partition, due]) => [partition, recordInTopic(due, mappings)])).toEqual([
    [3, { ...record, offset: 0, timestamp: 5_000 }],
    [3, { ...record, offset: 0, timestamp: 6_000 }],
  ])
})
