/**
 * Records that are written to a partition at a time. Until then they wait as messages of an address that no client can
 * publish to, which names the partition.
 */
import { randomUUID } from 'node:crypto'
import type { NewRecord } from '@robust/storage-adapters'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import { type Message, MOVE_TOKEN, type SetAside } from './core/message.ts'
import { verbatimAt } from './core/message-mappings.ts'
import type { Messaging } from './core/messaging.ts'
import { HEADER, textHeader, withHeader } from './core/queues/headers.ts'
import type { Topic } from './core/topics/topic.ts'
import type { Topics } from './core/topics/topics.ts'
import { messageWith } from './fan-out.ts'

interface Place {
  readonly topic: Topic
  readonly partition: number
}

interface DueParts {
  readonly messaging: Messaging
  readonly topics: Topics
  readonly metadata: Pick<MetadataCache, 'reached'>
}

const PREFIX = '$SYS/due/'
const NO_BYTES = Buffer.alloc(0)

export function dueAddress({ topic, partition }: Place): string {
  return `${PREFIX}${topic.id}/${partition}`
}

/** The record has its value already. */
export function dueRecord(place: Place, record: NewRecord): Message {
  const { topic } = place
  // It is sent again when an owner dies. The partition tells that by the token.
  const token = textHeader(record, HEADER.movedFrom) ?? `${MOVE_TOKEN}${randomUUID()}`
  const named = withHeader(record, [HEADER.movedFrom, Buffer.from(token)])
  return { ...messageWith(topic, named), address: dueAddress(place), payload: NO_BYTES }
}

/** Resolves when a message whose time has come is with everyone who may have it. */
export async function publishDue(
  { messaging, topics, metadata }: DueParts,
  message: Message,
  setAside?: SetAside,
): Promise<void> {
  if (!message.address.startsWith(PREFIX)) {
    await messaging.publishAndWait(message, { setAside })
    return
  }
  const [id = '', partition = '0'] = message.address.slice(PREFIX.length).split('/')
  // This broker may not have heard of a new topic yet. An id is the index of the change that made the topic.
  if (topics.byId(id) === undefined) await metadata.reached(Number(id))
  const topic = topics.byId(id)
  const content = verbatimAt(message, message.timestampMs)
  // The topic was deleted.
  if (topic === undefined || content === undefined) return
  const due = { ...message, ...content, address: topic.address }
  await messaging.keep(topic, Number(partition), due)
}
