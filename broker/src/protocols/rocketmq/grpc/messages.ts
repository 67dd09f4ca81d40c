/** Messages as clients of version 5 know them, to and from those that all others have. */
import { createHash } from 'node:crypto'
import { unzipSync } from 'node:zlib'
import {
  Code,
  DigestType,
  Encoding,
  type Message,
  MessageType,
  type Resource,
} from '@robust/proto/rocketmq'
import { parseProperties, type StoredMessage, SYS_FLAG } from '../codec/stored-message.ts'
import { BODY_BYTES_MAX } from '../limits.ts'
import { BORN_MS_MAX, type MessageContent } from '../mapping.ts'
import { hostBytes, messageIdOf, producersOf } from '../names.ts'
import { PROPERTY } from '../packets.ts'
import type { GrpcCall } from './call.ts'
import { GrpcError } from './errors.ts'
import { checkLite } from './lite.ts'

const PROPERTIES_MAX = 128
const PROPERTIES_BYTES_MAX = 16 * 1024
const GROUP_CHARACTERS_MAX = 64

/** Set by brokers and clients: nobody may bring them along as his own, and nobody is shown them. */
const INTERNAL: ReadonlySet<string> = new Set([
  ...Object.values(PROPERTY),
  ...['CLUSTER', 'MSG_REGION', 'TRACE_ON', '__transactionId__', 'MIN_OFFSET', 'MAX_OFFSET'],
])

/** Bytes that the compressed bodies of one request may still grow to. */
export interface InflationBudget {
  bytes: number
}

export function isCompressed({ systemProperties }: Message): boolean {
  return systemProperties?.bodyEncoding === Encoding.GZIP
}

/** Throws GrpcError: what is wrong with it. */
export function contentOf(
  { remote, services }: GrpcCall,
  message: Message,
  budget: InflationBudget,
): MessageContent {
  const { systemProperties: system, userProperties } = message
  if (system === undefined || system.messageId === '') {
    throw new GrpcError(Code.ILLEGAL_MESSAGE_ID, 'a message needs an id')
  }
  const { tag, keys, messageId, messageGroup, priority, traceContext, messageType, liteTopic } =
    system
  const properties: [string, string][] = [...userPropertiesOf(userProperties)]
  const add = (name: string, value: string | undefined): void => {
    if (value !== undefined && value !== '') properties.push([name, value])
  }
  if (messageGroup !== undefined && messageGroup.length > GROUP_CHARACTERS_MAX) {
    const why = `a message group has at most ${GROUP_CHARACTERS_MAX} characters`
    throw new GrpcError(Code.ILLEGAL_MESSAGE_GROUP, why)
  }
  add(PROPERTY.uniqueKey, messageId)
  add(PROPERTY.tags, tag)
  add(PROPERTY.keys, keys.join(' '))
  add(PROPERTY.shardingKey, messageGroup)
  add(PROPERTY.traceContext, traceContext)
  if (liteTopic !== undefined) checkLite(liteTopic)
  add(PROPERTY.liteTopic, liteTopic)
  add(PROPERTY.priority, priority === undefined ? undefined : String(priority))
  const { deliveryTimestamp, orphanedTransactionRecoveryDuration: immune } = system
  add(PROPERTY.deliverMs, deliveryTimestamp && String(deliveryTimestamp.getTime()))
  const isHalf = messageType === MessageType.TRANSACTION
  if (isHalf) {
    add(PROPERTY.isHalf, 'true')
    // Any producer of the topic may be asked.
    add(PROPERTY.producerGroup, producersOf(message.topic?.name ?? ''))
    add(PROPERTY.immuneSeconds, immune && String(immune.seconds))
  }
  return {
    flag: 0,
    sysFlag: isHalf ? SYS_FLAG.prepared : 0,
    bornMs: system.bornTimestamp?.getTime() ?? services.clock.wallMs(),
    bornHost: hostBytes(remote.address, remote.port),
    reconsumeTimes: 0,
    properties,
    body: bodyOf(message, budget),
  }
}

function userPropertiesOf(given: Readonly<Record<string, string>>): readonly [string, string][] {
  const entries = Object.entries(given)
  const bytes = entries.reduce((sum, [name, value]) => sum + name.length + value.length, 0)
  if (entries.length > PROPERTIES_MAX || bytes > PROPERTIES_BYTES_MAX) {
    const why = `a message has at most ${PROPERTIES_MAX} properties of ${PROPERTIES_BYTES_MAX} bytes`
    throw new GrpcError(Code.MESSAGE_PROPERTIES_TOO_LARGE, why)
  }
  const wrong = entries.find(([name]) => INTERNAL.has(name) || name === '')
  if (wrong !== undefined) {
    const why = `the property ${wrong[0]} is not for users`
    throw new GrpcError(Code.ILLEGAL_MESSAGE_PROPERTY_KEY, why)
  }
  return entries
}

function bodyOf(message: Message, budget: InflationBudget): Buffer {
  const { body } = message
  const given = Buffer.from(body.buffer, body.byteOffset, body.byteLength)
  if (given.length === 0) throw new GrpcError(Code.MESSAGE_BODY_EMPTY, 'the message has no body')
  const tooLarge = `a body has at most ${BODY_BYTES_MAX} bytes`
  if (given.length > BODY_BYTES_MAX) throw new GrpcError(Code.MESSAGE_BODY_TOO_LARGE, tooLarge)
  if (!isCompressed(message)) return given
  try {
    // Clients call zlib's own form GZIP, too.
    const whole = unzipSync(given, { maxOutputLength: budget.bytes })
    budget.bytes -= whole.length
    return whole
  } catch {
    // The fault may have been in its last bytes.
    budget.bytes = 0
    const why = `a body is not compressed as it says, or those of the request grow beyond ${BODY_BYTES_MAX} bytes`
    throw new GrpcError(Code.MESSAGE_CORRUPTED, why)
  }
}

export interface Given {
  readonly handle: string
  /** How often the message was given, this time included; 0: it is only shown. */
  readonly count: number
  readonly invisibleMs: number
}

export function toMessage(
  stored: StoredMessage,
  { topic, given }: { readonly topic: Resource; readonly given: Given | undefined },
): Message {
  const all = new Map(parseProperties(Buffer.from(stored.properties).toString()))
  const users = [...all].filter(([name]) => !INTERNAL.has(name))
  const dueMs = Number(all.get(PROPERTY.deliverMs))
  const priority = Number(all.get(PROPERTY.priority))
  const { storeHost, position, body } = stored
  return {
    topic,
    userProperties: Object.fromEntries(users),
    systemProperties: {
      tag: all.get(PROPERTY.tags),
      keys: (all.get(PROPERTY.keys) ?? '').split(' ').filter((key) => key !== ''),
      messageId: all.get(PROPERTY.uniqueKey) ?? messageIdOf(Buffer.from(storeHost), position),
      // Some clients read it without looking whether it is there.
      bodyDigest: { type: DigestType.MD5, checksum: md5(body) },
      bodyEncoding: Encoding.IDENTITY,
      messageType: typeOf(all),
      bornTimestamp: new Date(stored.bornMs),
      bornHost: addressOf(stored.bornHost),
      storeTimestamp: new Date(stored.storedMs),
      storeHost: addressOf(storeHost),
      // Other protocols may write any text there, and one that is no number of its kind would fail the whole answer.
      deliveryTimestamp: dueMs > 0 && dueMs <= BORN_MS_MAX ? new Date(dueMs) : undefined,
      receiptHandle: given?.handle,
      queueId: stored.queueId,
      queueOffset: stored.queueOffset,
      invisibleDuration: given && durationOf(given.invisibleMs),
      deliveryAttempt: given?.count,
      messageGroup: all.get(PROPERTY.shardingKey),
      traceContext: all.get(PROPERTY.traceContext),
      priority: priority === (priority | 0) ? priority : undefined,
      liteTopic: all.get(PROPERTY.liteTopic),
    },
    body: Buffer.from(body.buffer, body.byteOffset, body.byteLength),
  }
}

function typeOf(properties: ReadonlyMap<string, string>): MessageType {
  if (properties.has(PROPERTY.isHalf)) return MessageType.TRANSACTION
  if (properties.has(PROPERTY.liteTopic)) return MessageType.LITE
  if (properties.has(PROPERTY.deliverMs)) return MessageType.DELAY
  if (properties.has(PROPERTY.shardingKey)) return MessageType.FIFO
  return properties.has(PROPERTY.priority) ? MessageType.PRIORITY : MessageType.NORMAL
}

function md5(body: Uint8Array): string {
  return createHash('md5').update(body).digest('hex').toUpperCase()
}

function addressOf(host: Uint8Array): string {
  const bytes = Buffer.from(host)
  const port = bytes.readUInt32BE(bytes.length - 4)
  if (bytes.length === 8) return `${bytes.subarray(0, 4).join('.')}:${port}`
  const groups = Array.from({ length: 8 }, (_, at) => bytes.readUInt16BE(2 * at).toString(16))
  return `[${groups.join(':')}]:${port}`
}

export function durationOf(ms: number): { seconds: number; nanos: number } {
  return { seconds: Math.floor(ms / 1_000), nanos: Math.round((ms % 1_000) * 1_000_000) }
}

/** Undefined: as usual. */
export function msOf(
  duration: { readonly seconds: number; readonly nanos: number } | undefined,
): number | undefined {
  return duration && duration.seconds * 1_000 + duration.nanos / 1_000_000
}
