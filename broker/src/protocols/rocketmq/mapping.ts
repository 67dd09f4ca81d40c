/**
 * RocketMQ's messages as records of a topic, which all protocols read, and records of all protocols as its messages.
 * A property is a header of its name; keys, message id and sharding key are the fields that every protocol has. Only
 * what no other protocol has a word for is in a header of RocketMQ's own.
 */
import { isUtf8 } from 'node:buffer'
import { crc32, inflateSync } from 'node:zlib'
import { HEADER } from '../../core/queues/headers.ts'
import { decompress, type NewRecord, type StoredRecord } from '../../core/topics/topic-logs.ts'
import {
  isHost,
  joinProperties,
  NAME_END,
  PROPERTIES_BYTES_MAX,
  parseProperties,
  type StoredMessage,
  SYS_FLAG,
  storedBytes,
  VALUE_END,
  writeStored,
} from './codec/stored-message.ts'
import { RocketMqError } from './errors.ts'
import { BODY_BYTES_MAX } from './limits.ts'
import { CLUSTER, encodePosition, markOf } from './names.ts'
import { PROPERTY } from './packets.ts'
import type { Check } from './shards/halves.ts'

export type Properties = readonly (readonly [name: string, value: string])[]

/** A message as its producer describes it, besides what is in headers. */
export interface MessageContent {
  readonly flag: number
  readonly sysFlag: number
  readonly bornMs: number
  /** Address and port of the producer. */
  readonly bornHost: Uint8Array
  readonly reconsumeTimes: number
  readonly properties: Properties
  readonly body: Uint8Array
  /** A broker names a dead letter by it, so that the queue takes it once. */
  readonly token?: string
}

const OWN = 'rocketmq-properties'
/** Version, flag, flags of the system, time of birth, deliveries, length of the host. */
const OWN_BYTES = 1 + 4 + 4 + 8 + 4 + 1
const OWN_VERSION = 1
const KEY = 'key'

/** Properties that have a field in every protocol. */
const SHARED = new Map<string, string>([
  [PROPERTY.uniqueKey, HEADER.messageId],
  [PROPERTY.shardingKey, HEADER.group],
])
const PROPERTY_OF = new Map(Array.from(SHARED, ([property, header]) => [header, property]))

/** Headers with a meaning for brokers: a property of such a name is kept among RocketMQ's own. */
const RESERVED: ReadonlySet<string> = new Set([
  ...Object.values(HEADER).filter((name) => name !== HEADER.priority),
  ...[KEY, 'delivery', 'subscription', 'transaction-checks', 'transaction-check-at'],
])

function isReserved(name: string): boolean {
  return RESERVED.has(name) || name.endsWith('-properties')
}

export function toRecord(content: MessageContent, nowMs: number): NewRecord {
  const headers: [string, Uint8Array][] = [['', NO_BYTES]]
  let key: Uint8Array | null = null
  const apart: (readonly [string, string])[] = []
  for (const property of content.properties) {
    const [name, value] = property
    const shared = SHARED.get(name)
    if (name === PROPERTY.keys) key = Buffer.from(value)
    else if (shared !== undefined) headers.push([shared, Buffer.from(value)])
    else if (isReserved(name)) apart.push(property)
    else headers.push([name, Buffer.from(value)])
  }
  if (content.token !== undefined) headers.push([HEADER.movedFrom, Buffer.from(content.token)])
  // First, so that nobody takes the record for one that was published to an address.
  headers[0] = [OWN, ownBytes(content, joinProperties(apart))]
  return { timestamp: nowMs, key, value: content.body, headers }
}

const NO_BYTES = new Uint8Array(0)
/** The end of the year 9999: a later time could not be told to a consumer over gRPC. */
export const BORN_MS_MAX = 253_402_300_799_000
const NOWHERE = new Uint8Array(8)

function tellableMs(ms: number): number {
  return Math.min(Math.max(0, ms), BORN_MS_MAX)
}

function ownBytes(content: MessageContent, apart: string): Uint8Array {
  const { flag, sysFlag, bornHost, reconsumeTimes } = content
  const bornMs = tellableMs(content.bornMs)
  const hostEnd = OWN_BYTES + bornHost.length
  const bytes = Buffer.allocUnsafe(hostEnd + Buffer.byteLength(apart))
  bytes[0] = OWN_VERSION
  bytes.writeInt32BE(flag | 0, 1)
  bytes.writeInt32BE(sysFlag | 0, 5)
  bytes.writeUInt32BE(Math.floor(bornMs / 2 ** 32), 9)
  bytes.writeUInt32BE(bornMs >>> 0, 13)
  bytes.writeInt32BE(reconsumeTimes | 0, 17)
  bytes[21] = bornHost.length
  bytes.set(bornHost, OWN_BYTES)
  if (apart !== '') bytes.write(apart, hostEnd)
  return bytes
}

/** Says how a message of any protocol came; those of others know little of it. */
function contentOf(record: StoredRecord): Omit<MessageContent, 'properties' | 'body'> & {
  readonly apart: string
} {
  const found = record.headers.find(([name]) => name === OWN)?.[1]
  // Kafka's producers can write this header too, with any bytes.
  if (found === undefined || found[0] !== OWN_VERSION || found.length < OWN_BYTES) {
    const { timestamp } = record
    const bornMs = tellableMs(timestamp)
    return { flag: 0, sysFlag: 0, bornMs, bornHost: NOWHERE, reconsumeTimes: 0, apart: '' }
  }
  const bytes = bufferOf(found)
  const hostEnd = OWN_BYTES + (bytes[21] as number)
  const host = bytes.subarray(OWN_BYTES, hostEnd)
  return {
    flag: bytes.readInt32BE(1),
    sysFlag: bytes.readInt32BE(5),
    bornMs: tellableMs(bytes.readUInt32BE(9) * 2 ** 32 + bytes.readUInt32BE(13)),
    reconsumeTimes: bytes.readInt32BE(17),
    bornHost: isHost(host) ? host : NOWHERE,
    apart: hostEnd < bytes.length ? bytes.toString('utf8', hostEnd) : '',
  }
}

/** All properties that a consumer is shown. */
export function propertiesOf(record: StoredRecord, apart = contentOf(record).apart): Properties {
  const found: [string, string][] = []
  const add = (name: string, value: Uint8Array): void => {
    const bytes = bufferOf(value)
    found.push([name, bytes.toString(isText(bytes) ? 'utf8' : 'base64')])
  }
  for (const [name, value] of record.headers) {
    const own = PROPERTY_OF.get(name)
    if (own !== undefined) add(own, value)
    else if (!isReserved(name) && isPropertyName(name)) add(name, value)
  }
  if (record.key !== null) add(PROPERTY.keys, record.key)
  if (apart !== '') for (const property of parseProperties(apart)) found.push(property)
  // Whoever replies finds by it where replies go.
  if (found.some(([name]) => name === PROPERTY.replyTo)) found.push([PROPERTY.cluster, CLUSTER])
  return found
}

/** Java's client keeps its receipt in this property, and drops a whole answer in which it cannot read one. */
const RECEIPT = 'POP_CK'

/** Bytes that end a name or a value can be in none. */
function isPropertyName(name: string): boolean {
  return name !== '' && name !== RECEIPT && !name.includes('\u0001') && !name.includes('\u0002')
}

/** Text of one property; undefined: the message has none. Clients keep the last of a repeated one. */
export function propertyOf(record: StoredRecord, name: string): string | undefined {
  if (name === PROPERTY.keys && record.key !== null) return textOf(record.key)
  const apart =
    isReserved(name) && parseProperties(contentOf(record).apart).findLast(([own]) => own === name)
  if (apart) return apart[1]
  const shared = SHARED.get(name)
  const value = record.headers.findLast(([header]) => header === name || header === shared)?.[1]
  return value && textOf(value)
}

/** Most filters have few terms, for which searching a record is cheaper than indexing it. */
const SEARCHES_MAX = 8

/** Answers like `propertyOf`, but a filter of many terms does not pay for the whole record with each. */
export function propertyReader(record: StoredRecord): (name: string) => string | undefined {
  let searches = 0
  let index: ReadonlyMap<string, string> | undefined
  return (name) => {
    if (searches++ < SEARCHES_MAX) return propertyOf(record, name)
    index ??= propertyIndex(record)
    return index.get(name)
  }
}

function propertyIndex(record: StoredRecord): ReadonlyMap<string, string> {
  const index = new Map<string, string>()
  for (const [name, value] of record.headers) {
    const text = textOf(value)
    index.set(name, text).set(PROPERTY_OF.get(name) ?? name, text)
  }
  for (const [name, text] of parseProperties(contentOf(record).apart)) {
    if (isReserved(name)) index.set(name, text)
  }
  if (record.key !== null) index.set(PROPERTY.keys, textOf(record.key))
  return index
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Whether the bytes can be the value of a property as they are. */
function isText(bytes: Buffer): boolean {
  let bits = 0
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] as number
    if (byte === NAME_END || byte === VALUE_END) return false
    bits |= byte
  }
  return bits < 0x80 || isUtf8(bytes)
}

function textOf(value: Uint8Array): string {
  return bufferOf(value).toString()
}

/** The message of a record with everything that a producer has said of it, to be sent on. */
export function toContent(record: StoredRecord): MessageContent {
  const { apart: _, ...content } = contentOf(record)
  return { ...content, properties: propertiesOf(record), body: record.value ?? NO_BYTES }
}

export function propertyIn(properties: Properties, wanted: string): string | undefined {
  return properties.find(([name]) => name === wanted)?.[1]
}

export function withProperties(
  properties: Properties,
  changes: Readonly<Record<string, string>>,
): Properties {
  return [
    ...properties.filter(([name]) => !Object.hasOwn(changes, name)),
    ...Object.entries(changes),
  ]
}

export interface Place {
  readonly topic: string
  readonly partition: number
  /** The broker that the consumer asked. */
  readonly storeHost: Uint8Array
}

/** Consumers send no trace of a message without a region. */
const REGION = ['MSG_REGION', 'DefaultRegion'] as const

/** `retries`: deliveries that have failed since the record was stored. */
export function toStored(record: StoredRecord, place: Place, retries = 0): StoredMessage {
  const { flag, sysFlag, bornMs, bornHost, reconsumeTimes, apart } = contentOf(record)
  const { topic, partition, storeHost } = place
  const body = record.value ?? NO_BYTES
  return {
    flag,
    sysFlag,
    bornMs,
    bornHost,
    reconsumeTimes: (reconsumeTimes + retries) | 0,
    topic,
    queueId: partition,
    queueOffset: record.offset,
    position: encodePosition({ mark: markOf(topic), partition, offset: record.offset }),
    storedMs: tellableMs(record.timestamp),
    storeHost,
    preparedPosition: { high: 0, low: 0 },
    body,
    bodyCrc: crc32(body) & 0x7fff_ffff,
    properties: encodeProperties([...propertiesOf(record, apart), REGION]),
  }
}

/** Clients filter, acknowledge and order by these, so no other property may take their room. */
const NEEDED: ReadonlySet<string> = new Set([
  ...[PROPERTY.liteQueue, PROPERTY.liteOffset, PROPERTY.tags, PROPERTY.uniqueKey],
  ...[PROPERTY.shardingKey, PROPERTY.keys],
])

/** Properties, as many as fit; the user's come before those that a broker adds. */
export function encodeProperties(properties: Properties): Uint8Array {
  const whole = Buffer.from(joinProperties(properties))
  if (whole.length <= PROPERTIES_BYTES_MAX) return whole
  const fitting: (readonly [string, string])[] = []
  let bytes = 0
  const needed = properties.filter(([name]) => NEEDED.has(name))
  for (const property of [...needed, ...properties.filter(([name]) => !NEEDED.has(name))]) {
    const more = Buffer.byteLength(joinProperties([property]))
    if (bytes + more > PROPERTIES_BYTES_MAX) continue
    bytes += more
    fitting.push(property)
  }
  return Buffer.from(joinProperties(fitting))
}

/** The properties of an undecided message say for where it is, and how often its producers were asked. */
export function checkedProperties(
  { topic, partition, checks }: Pick<Check, 'topic' | 'partition' | 'checks'>,
  { properties }: MessageContent,
): Properties {
  return withProperties(properties, {
    [PROPERTY.realTopic]: topic,
    [PROPERTY.realQueue]: String(partition),
    [PROPERTY.checks]: String(checks),
  })
}

/** The message of a transaction as its producers are shown it. */
export function encodeCheck(
  check: Omit<Check, 'content'>,
  content: MessageContent,
): { readonly message: string; readonly uniqueKey: string } {
  const { topic, partition, shard, id } = check
  const properties = checkedProperties(check, content)
  const record = { ...toRecord({ ...content, properties }, content.bornMs), offset: 0 }
  const message = {
    ...toStored(record, { topic, partition, storeHost: NOWHERE }),
    position: encodePosition({ mark: 0, partition: shard, offset: id }),
  }
  const bytes = Buffer.alloc(storedBytes(message))
  writeStored(bytes, 0, { length: bytes.length, message })
  const uniqueKey = propertyIn(properties, PROPERTY.uniqueKey) ?? ''
  return { message: bytes.toString('base64'), uniqueKey }
}

/** By the bits of `compressionMask`. Old clients know only zlib, and set none. */
const CODECS = ['zlib', 'lz4', 'zstd', 'zlib'] as const

/** The body as its producer had it, for consumers of every protocol. Throws RocketMqError messageIllegal. */
export function uncompressed(
  body: Buffer,
  sysFlag: number,
): { readonly body: Buffer; readonly sysFlag: number } {
  const codec = CODECS[(sysFlag & SYS_FLAG.compressionMask) >> 8]
  if ((sysFlag & SYS_FLAG.compressed) === 0) return { body, sysFlag }
  if (codec === undefined) throw new RocketMqError('messageIllegal', 'an unknown compression')
  try {
    const whole =
      codec === 'zlib'
        ? inflateSync(body, { maxOutputLength: BODY_BYTES_MAX })
        : decompress(codec, body, BODY_BYTES_MAX)
    return { body: whole, sysFlag: sysFlag & ~(SYS_FLAG.compressed | SYS_FLAG.compressionMask) }
  } catch {
    throw new RocketMqError('messageIllegal', 'the body is not what its flags say, or too large')
  }
}
