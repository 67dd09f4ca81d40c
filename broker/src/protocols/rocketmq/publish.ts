/** Messages of a producer on their way into a queue: now, at a time, or when their transaction is committed. */
import { randomUUID } from 'node:crypto'
import type { AppendFault, NewRecord } from '../../core/topics/topic-logs.ts'
import type { Place, Services } from './call.ts'
import { SYS_FLAG } from './codec/stored-message.ts'
import { dueAt } from './delays.ts'
import { appendError, RocketMqError } from './errors.ts'
import { type MessageContent, propertyIn, toRecord, withProperties } from './mapping.ts'
import type { Position } from './names.ts'
import { PROPERTY } from './packets.ts'
import { encodeRecall } from './recalls.ts'
import { appendAll, sentOf } from './shards/partitions.ts'

export interface Publishing extends Place {
  /** A batch is for now. */
  readonly contents: readonly MessageContent[]
}

export interface Published {
  /** The offset of the first one; 0 for those that are not there yet. */
  readonly offset: number
  /** Names a message that waits for the end of its transaction. */
  readonly half?: Position
  /** By it a message is recalled before its time. */
  readonly recallHandle?: string
}

type Tell = (told: Published | Error) => void

/** `tell` is called once, when everything is durable or has failed. */
export function publish(services: Services, publishing: Publishing, tell: Tell): void {
  const { contents } = publishing
  const [first] = contents
  if (first === undefined) {
    tell(new RocketMqError('messageIllegal', 'a batch without messages'))
    return
  }
  const fault = faultIn(publishing)
  if (fault !== undefined) {
    tell(appendError(fault))
    return
  }
  const { clock, counts, sendLatency, limits, topics } = services
  const nowMs = clock.wallMs()
  const isLater = ({ properties }: MessageContent) => (dueAt(properties, nowMs) ?? nowMs) > nowMs
  if (contents.length > 1 && contents.some(isLater)) {
    tell(new RocketMqError('messageIllegal', 'delayed messages are not supported for batching'))
    return
  }
  const bytes = contents.reduce((sum, { body }) => sum + body.length, 0)
  const owedMs = limits?.spend(topics.tenant, { messages: contents.length, bytes }) ?? 0
  const startedMs = clock.nowMs()
  const done: Tell = (told) => {
    if (!(told instanceof Error)) {
      counts.messagesIn += contents.length
      services.traffic.sent(publishing.topic, contents.length)
      sendLatency.record(clock.nowMs() - startedMs)
    }
    // A tenant that sends too fast gets its answers later.
    if (owedMs > 0) clock.after(owedMs, () => tell(told))
    else tell(told)
  }
  for (const content of contents) {
    services.tracing?.active?.received(toRecord(content, nowMs), publishing.topic.name)
  }
  const dueMs = dueAt(first.properties, nowMs)
  if (isHalf(first)) prepare(services, publishing, first).then(done, done)
  else if (dueMs === undefined || dueMs <= nowMs) append(services, publishing, done)
  else if (services.pressure.refuses()) done(appendError('full'))
  else {
    const record = laterRecord(publishing, first, dueMs)
    services.keepLater(publishing, record, dueMs).then((handle) => {
      const messageId = propertyIn(first.properties, PROPERTY.uniqueKey) ?? ''
      const recallHandle = encodeRecall({ dueMs, messageId, handle, ...publishing })
      done({ offset: 0, recallHandle })
    }, done)
  }
}

/** The log would say so too late: after a message that waits was acknowledged, or after a part of a batch was stored. */
export function faultIn({ topic: { policy }, contents }: Publishing): AppendFault | undefined {
  for (const { body, properties } of contents) {
    if (policy.compact && propertyIn(properties, PROPERTY.keys) === undefined) return 'keyless'
    if (body.length > policy.batchBytesMax) return 'too-large'
  }
  return undefined
}

function isHalf({ sysFlag }: MessageContent): boolean {
  return (sysFlag & SYS_FLAG.transactionMask) === SYS_FLAG.prepared
}

function append(services: Services, publishing: Publishing, done: Tell): void {
  const { topic, partition, contents } = publishing
  const shard = services.topics.shardOf(topic, partition)
  const at = services.shards.owned(shard)
  const reader = at && services.partitions.now(at, topic, partition)
  const tell = (told: Parameters<Parameters<typeof appendAll>[2]>[0]): void =>
    done('fault' in told ? appendError(told.fault) : told)
  if (reader !== undefined) {
    const nowMs = services.clock.wallMs()
    const records = contents.map((content) => toRecord(content, nowMs))
    appendAll(reader.served, records, tell)
    return
  }
  const messages = contents.map(sentOf)
  const asked = { topic: topic.id, partition, messages: messages.map(({ content }) => content) }
  const [only] = messages
  const bytes =
    messages.length === 1 && only ? only.body : Buffer.concat(messages.map(({ body }) => body))
  services.calls.ask(shard, ['append', asked], { bytes, isOnce: true }).then(tell, done)
}

const SECOND = 1_000
/** A producer that says nothing is asked after this. */
const FIRST_CHECK_MS = 6 * SECOND

async function prepare(
  services: Services,
  { topic, partition }: Place,
  half: MessageContent,
): Promise<Published> {
  const group = propertyIn(half.properties, PROPERTY.producerGroup)
  if (group === undefined) {
    throw new RocketMqError('messageIllegal', 'a message of a transaction names its producers')
  }
  const immuneMs = SECOND * Number(propertyIn(half.properties, PROPERTY.immuneSeconds) ?? 0)
  const { content, body } = sentOf(half)
  const place = { topic: topic.id, partition }
  const asked = {
    ...place,
    group,
    content,
    request: randomUUID(),
    checkMs: immuneMs > 0 && Number.isFinite(immuneMs) ? immuneMs : FIRST_CHECK_MS,
  }
  const shard = services.topics.shardOf(topic, partition)
  const { id } = await services.calls.ask(shard, ['prepare', asked], { bytes: body })
  return { offset: 0, half: { mark: 0, partition: shard, offset: id } }
}

/** Tells consumers for where it was meant, as other brokers do. */
export function laterRecord(
  { topic, partition }: Place,
  content: MessageContent,
  dueMs: number,
): NewRecord {
  const properties = withProperties(content.properties, {
    [PROPERTY.realTopic]: topic.name,
    [PROPERTY.realQueue]: String(partition),
  })
  return toRecord({ ...content, properties }, dueMs)
}
