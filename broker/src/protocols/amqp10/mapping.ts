/**
 * Messages of AMQP 1.0, and the core's. A message keeps all its bytes as they came; the part that is its text or its data
 * is the payload, which every protocol reads. Headers are made of the rest when a message crosses to another protocol.
 * Long, and one idea: the way of a message in and out.
 */

import { isUtf8 } from 'node:buffer'
import { swapped } from '../../core/exchanges/address-key.ts'
import type { Arguments, Value as Plain, RoutingRequest } from '../../core/exchanges/exchanges.ts'
import { tableFrom } from '../../core/exchanges/value-text.ts'
import type { Message } from '../../core/message.ts'
import { type HeaderType, type HeaderTypes, typedReader } from '../../core/queues/header-types.ts'
import {
  HEADER,
  headerOf,
  numberHeader,
  publishedPlaceOf,
  readUntrusted,
  textHeader,
} from '../../core/queues/headers.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import { ByteWriter } from '../shared/byte-writer.ts'
import { ADDRESS_SPACE } from '../shared/exchange-rights.ts'
import { replyToInAmqp, TO_ADDRESS } from '../shared/reply-to.ts'
import { annotationsOf, arrivalOf, deathsOf, originOf, type Place } from './annotations.ts'
import { writeComposite } from './codec/composites.ts'
import { DecodeError } from './codec/decode-error.ts'
import {
  headerIn,
  inOrder,
  isDisorder,
  mapIn,
  propertiesIn,
  type Sections,
  sectionsOf,
} from './codec/message.ts'
import { VALUES_MAX, type Value, writeValue } from './codec/values.ts'
import { type CompositeOf, type Fields, Section } from './packets.ts'

/** The protocol's name in messages that carry its sections verbatim. */
export const PROTOCOL = 'amqp10'
const NATIVE = `${PROTOCOL}-properties`
/** Looking for the name costs far less than decoding the application's properties. */
const DEDUPLICATION_ID = Buffer.from(HEADER.deduplicationId)
const NO_BYTES = Buffer.alloc(0)
const SHORT_BYTES_MAX = 255
/** A header has room for some 49 days, and other protocols give messages longer lives. */
const TTL_MS_MAX = 0xffff_ffff
/** The header for what a message is about, which only this protocol has a property for. */
const SUBJECT = 'subject'

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** A message as a client has sent it. */
export class SentMessage {
  readonly bytes: Buffer
  readonly sections: Sections
  readonly header: CompositeOf<'header'>
  readonly properties: CompositeOf<'properties'>
  #annotations: Fields | undefined
  /** They are read at once, since later nobody could be refused. */
  readonly applicationProperties: Fields

  /** Throws DecodeError. */
  constructor(given: Buffer) {
    let bytes = given
    let sections: Sections
    try {
      sections = sectionsOf(bytes)
    } catch (error) {
      if (!isDisorder(error)) throw error
      bytes = inOrder(given)
      sections = sectionsOf(bytes)
    }
    this.bytes = bytes
    this.sections = sections
    this.header = headerIn(bytes, sections.header)
    this.properties = propertiesIn(bytes, sections.properties)
    this.applicationProperties = mapIn(bytes, sections.applicationProperties)
  }

  /** Throws DecodeError. */
  get annotations(): Fields {
    // A dead letter gets more annotations, and must stay readable with them.
    this.#annotations ??= mapIn(this.bytes, this.sections.messageAnnotations, VALUES_MAX / 4)
    return this.#annotations
  }
}

/** A time of an annotation, ms; undefined: it has none. */
function millisecondsIn(value: Value | undefined): number | undefined {
  if (value === undefined) return undefined
  const plain = Number(plainOf(value))
  return Number.isFinite(plain) ? plain : undefined
}

/** When the message is due, wall clock, ms; undefined: at once. `sentAtMs`: from when a delay counts. */
export function dueAtOf(annotations: Fields, sentAtMs: number): number | undefined {
  const atMs = millisecondsIn(annotations.get('x-opt-delivery-time'))
  const delayMs = millisecondsIn(annotations.get('x-opt-delivery-delay'))
  return atMs ?? (delayMs === undefined ? undefined : sentAtMs + delayMs)
}

/** A message that is to live for 0 ms still reaches a consumer that waits, if it is stored in this time. */
const BRIEF_MS = 100

/** A message as the core takes it. Keep it past the turn only by `ownCopy`, unless its bytes are its own. */
export class PublishedMessage implements Message {
  readonly address = ''
  readonly qos = 1
  readonly retain = false
  readonly payload: Buffer
  readonly protocol = PROTOCOL
  readonly timestampMs: number
  readonly expiresAtMs: number
  readonly publisher: string
  readonly token: string
  readonly properties: Buffer

  /** Throws DecodeError. */
  constructor(
    sent: SentMessage,
    given: {
      readonly to: Place
      readonly publisher: string
      readonly nowMs: number
      readonly token: string
    },
  ) {
    const { bytes, sections, header, properties } = sent
    const { payload } = sections
    this.payload = bytes.subarray(payload.start, payload.end)
    const dueAtMs = dueAtOf(sent.annotations, given.nowMs) ?? 0
    this.properties = nativeOf(sent, given.to, dueAtMs)
    const mayHaveId =
      sections.applicationProperties !== undefined && this.properties.includes(DEDUPLICATION_ID)
    // Queues ask for them next.
    const headers = mayHaveId ? queueHeaders(this.properties) : ruling(dueAtMs, header, properties)
    latest = { native: this.properties, headers }
    this.timestampMs = given.nowMs
    this.publisher = given.publisher
    this.token = given.token
    const { ttl } = header
    const { absoluteExpiryTime = 0 } = properties
    this.expiresAtMs =
      ttl === undefined ? absoluteExpiryTime : given.nowMs + (ttl === 0 ? BRIEF_MS : ttl)
  }

  ownBytes(): Pick<Message, 'payload' | 'properties'> {
    return { payload: Buffer.from(this.payload), properties: this.properties }
  }
}

/** Headers that queues go by, of the message that was published last. */
let latest: { readonly native: Buffer; readonly headers: Headers } | undefined

/** Lengths and the due time, ahead of what a message keeps beside its payload. */
const HEAD_BYTES = 16
const LOOPED_BYTES_MAX = 64
const HEADER_BYTES_MAX = 65_535

/**
 * Everything but the payload: whether it is durable, when it is due, exchange and routing key, the header, the sections
 * before the body, what is in the body before the payload, and what is behind it.
 */
function nativeOf({ bytes, sections, header }: SentMessage, to: Place, dueAtMs: number): Buffer {
  const { kept, payload } = sections
  const { start = 0, end = 0 } = sections.header ?? {}
  const names = namesOf(to)
  const headerBytes = end - start
  if (headerBytes > HEADER_BYTES_MAX) throw new DecodeError('a header is too long')
  const beforeBytes = payload.start - kept.start
  const behindBytes = bytes.length - payload.end
  const native = Buffer.allocUnsafe(
    HEAD_BYTES + names.length + headerBytes + beforeBytes + behindBytes,
  )
  native[0] = header.durable === true ? 1 : 0
  native.writeUInt16BE(headerBytes, 1)
  native.writeUInt32BE(kept.end - kept.start, 3)
  native[7] = payload.start - kept.end
  native.writeDoubleBE(dueAtMs, 8)
  native.set(names, HEAD_BYTES)
  let at = HEAD_BYTES + names.length
  // These are a few bytes each, for which a loop costs less than a call of `copy`.
  for (let from = start; from < end; from++) native[at++] = bytes[from] as number
  if (beforeBytes > LOOPED_BYTES_MAX) at += bytes.copy(native, at, kept.start, payload.start)
  else
    for (let from = kept.start; from < payload.start; from++) native[at++] = bytes[from] as number
  if (behindBytes > 0) bytes.copy(native, at, payload.end)
  return native
}

/** Most messages go where the one before went. */
let known: { readonly to: Place; readonly names: Buffer } | undefined

/** Exchange and routing key, each with its length before it. */
function namesOf(to: Place): Buffer {
  const isSame = known?.to.routingKey === to.routingKey && known.to.exchange === to.exchange
  if (known !== undefined && isSame) return known.names
  known = { to, names: Buffer.concat([shortOf(to.exchange), shortOf(to.routingKey)]) }
  return known.names
}

/** With its length before it; what is too long is cut. */
function shortOf(value: string): Buffer {
  const bytes = Buffer.from(value).subarray(0, SHORT_BYTES_MAX)
  return Buffer.concat([Buffer.of(bytes.length), bytes])
}

interface Native {
  /** Wall clock, ms; 0: at once. */
  readonly dueAtMs: number
  readonly to: () => Place
  readonly header: Buffer
  /** Annotations and properties. */
  readonly kept: Buffer
  readonly bodyHead: Buffer
  readonly behind: Buffer
}

function split(properties: Uint8Array): Native {
  const native = asBuffer(properties)
  const exchangeEnd = HEAD_BYTES + 1 + (native[HEAD_BYTES] as number)
  const keyEnd = exchangeEnd + 1 + (native[exchangeEnd] as number)
  const headerEnd = keyEnd + native.readUInt16BE(1)
  const keptEnd = headerEnd + native.readUInt32BE(3)
  const bodyAt = keptEnd + (native[7] as number)
  // A producer of Kafka can make them up.
  if (bodyAt > native.length) throw new RangeError('the properties are cut off')
  return {
    dueAtMs: native.readDoubleBE(8),
    to: () => ({
      exchange: native.toString('utf8', HEAD_BYTES + 1, exchangeEnd),
      routingKey: native.toString('utf8', exchangeEnd + 1, keyEnd),
    }),
    header: native.subarray(keyEnd, headerEnd),
    kept: native.subarray(headerEnd, keptEnd),
    bodyHead: native.subarray(keptEnd, bodyAt),
    behind: native.subarray(bodyAt),
  }
}

/** The meaning of the sections before the body. */
function readingOf({ header, kept }: Pick<Native, 'header' | 'kept'>) {
  const sections = sectionsOf(kept)
  return {
    header: headerIn(header, header.length === 0 ? undefined : { start: 0, end: header.length }),
    annotations: mapIn(kept, sections.messageAnnotations),
    properties: propertiesIn(kept, sections.properties),
    applicationProperties: () => mapIn(kept, sections.applicationProperties),
  }
}

export function isTransient(native: Uint8Array): boolean {
  return native[0] === 0
}

export function placeOf(native: Uint8Array): Place {
  return split(native).to()
}

/** By which exchanges route a message again. */
export function routingOf(native: Uint8Array): Omit<RoutingRequest, 'exchange'> {
  const parts = split(native)
  // Looking for the name costs far less than decoding the annotations.
  const copies = parts.kept.includes(COPIES) ? copiesIn(readingOf(parts).annotations) : undefined
  return {
    routingKeys: [parts.to().routingKey, ...(copies ?? [])],
    headers: () => {
      const { annotations, applicationProperties } = readingOf(parts)
      return routedBy(annotations, applicationProperties())
    },
  }
}

const COPIES = 'x-cc'
const NO_KEYS: readonly string[] = []

/** Further routing keys, as RabbitMQ takes them. Undefined: the annotation is no list of texts. */
export function copiesIn(annotations: Fields): readonly string[] | undefined {
  const given = annotations.get(COPIES)
  if (given === undefined) return NO_KEYS
  const keys = plainOf(given)
  return Array.isArray(keys) && keys.every((key) => typeof key === 'string') ? keys : undefined
}

/** RabbitMQ's clients give headers that begin with `x-`, such as `x-delay`, as annotations. */
export function routedBy(annotations: Fields, applicationProperties: Fields): Arguments {
  const headers = [...annotations].filter(([name]) => isHeader(name))
  return argumentsOf(new Map([...headers, ...applicationProperties]))
}

function isHeader(annotation: string): boolean {
  return annotation.startsWith('x-') && !annotation.startsWith('x-opt-')
}

type Scalar = string | number | bigint | boolean

/** Values that selectors compare. [Jakarta Messaging 3.1 section 3.8.1.1] */
export function valuesOf(native: Uint8Array): (name: string) => Scalar | undefined {
  const parts = split(native)
  let known: ReturnType<typeof readingOf> | undefined
  let own: Fields | undefined
  return (name) => {
    known ??= readingOf(parts)
    const { header, properties } = known
    switch (name) {
      case 'JMSPriority':
        return header.priority ?? USUAL_PRIORITY
      case 'JMSDeliveryMode':
        return header.durable === true ? 'PERSISTENT' : 'NON_PERSISTENT'
      case 'JMSTimestamp':
        return properties.creationTime
      case 'JMSType':
        return properties.subject
      case 'JMSMessageID':
        return scalarIn(properties.messageId)
      case 'JMSCorrelationID':
        return scalarIn(properties.correlationId)
      case 'JMSXGroupID':
        return properties.groupId
      case 'JMSXGroupSeq':
        return properties.groupSequence
      case 'JMSXUserID':
        return properties.userId?.toString()
      default:
        if (/^(properties|header)\./.test(name)) return sectionValue(name, header, properties)
        own ??= known.applicationProperties()
        return scalarIn(own.get(name))
    }
  }
}

/** By a name such as `properties.reply-to`, as RabbitMQ's filters have them. */
function sectionValue(
  name: string,
  header: CompositeOf<'header'>,
  properties: CompositeOf<'properties'>,
): Scalar | undefined {
  const [section = '', field = ''] = name.split('.', 2)
  const own = field.replaceAll(/[-_]([a-z])/g, (_found, letter: string) => letter.toUpperCase())
  const fields = (section === 'header' ? header : properties) as Readonly<Record<string, unknown>>
  const value = own === 'name' ? undefined : fields[own]
  if (Buffer.isBuffer(value)) return value.toString()
  if (typeof value === 'object' && value !== null) return scalarIn(value as Value)
  return value as Scalar | undefined
}

/** [Jakarta Messaging 3.1 section 3.4.10] */
const USUAL_PRIORITY = 4

/** Undefined: it is nothing that can be compared. */
function scalarIn(value: Value | undefined): Scalar | undefined {
  const plain = value && plainOf(value)
  return typeof plain === 'object' ? undefined : plain
}

type Headers = [name: string, value: Uint8Array][]

/** The few of `sharedHeaders` that queues go by. */
export function queueHeaders(native: Uint8Array): Headers {
  if (latest?.native === native) return latest.headers
  const bytes = asBuffer(native)
  const start = headerAt(bytes)
  const end = start + bytes.readUInt16BE(1)
  const header = headerIn(bytes, start === end ? undefined : { start, end })
  const keptBytes = bytes.readUInt32BE(3)
  const kept = keptBytes === 0 ? NO_BYTES : bytes.subarray(end, end + keptBytes)
  const { properties, applicationProperties } = sectionsOf(kept)
  const headers = ruling(bytes.readDoubleBE(8), header, propertiesIn(kept, properties))
  const mayHaveId = applicationProperties !== undefined && kept.includes(DEDUPLICATION_ID)
  const id = mayHaveId ? mapIn(kept, applicationProperties).get(HEADER.deduplicationId) : undefined
  addTo(headers, HEADER.deduplicationId, id && bytesOf(id))
  return headers
}

/** The header comes behind exchange and routing key. */
function headerAt(native: Buffer): number {
  const exchangeEnd = HEAD_BYTES + 1 + (native[HEAD_BYTES] as number)
  return exchangeEnd + 1 + (native[exchangeEnd] as number)
}

function ruling(
  dueAtMs: number,
  header: CompositeOf<'header'>,
  { messageId, groupId }: CompositeOf<'properties'>,
): Headers {
  const headers: Headers = []
  addTo(headers, HEADER.messageId, messageId && bytesOf(messageId))
  addTo(headers, HEADER.priority, header.priority)
  addTo(headers, HEADER.group, groupId)
  if (dueAtMs > 0) addTo(headers, HEADER.deliverAt, dueAtMs)
  return headers
}

function addTo(headers: Headers, name: string, value: string | number | Buffer | undefined): void {
  if (value === undefined) return
  headers.push([name, Buffer.isBuffer(value) ? value : Buffer.from(String(value))])
}

/** Headers that have a meaning for brokers or a property of their own; all others are the application's. */
const SHARED: ReadonlySet<string> = new Set([
  ...Object.values(HEADER).filter((name) => name !== HEADER.deduplicationId),
  ...['delivery', 'subscription', 'transaction-checks', 'transaction-check-at', SUBJECT],
  ...['content-type', 'content-encoding', 'correlation-id', 'reply-to'],
])

/** The headers that other protocols read of a message that was published by AMQP 1.0. */
export function sharedHeaders(native: Uint8Array): Headers {
  const parts = split(native)
  const { header, properties, annotations, applicationProperties } = readingOf(parts)
  const headers = ruling(parts.dueAtMs, header, properties)
  const { correlationId, replyTo } = properties
  addTo(headers, 'content-type', properties.contentType)
  addTo(headers, 'content-encoding', properties.contentEncoding)
  addTo(headers, 'correlation-id', correlationId && bytesOf(correlationId))
  addTo(headers, 'reply-to', replyTo && sharedReplyTo(String(plainOf(replyTo)), annotations))
  addTo(headers, SUBJECT, properties.subject)
  for (const [name, value] of applicationProperties()) {
    if (!SHARED.has(name)) headers.push([name, bytesOf(value)])
  }
  for (const [name, value] of annotations) {
    if (isHeader(name)) headers.push([name, bytesOf(value)])
    else if (name === 'x-opt-deaths') headers.push(['x-death', bytesOf(value)])
  }
  return headers
}

/** A number without a sign takes the next larger type. */
const TYPES: Partial<Record<Value['type'], HeaderType>> = {
  boolean: 'boolean',
  byte: 'byte',
  ubyte: 'short',
  short: 'short',
  ushort: 'int',
  int: 'int',
  uint: 'long',
  long: 'long',
  ulong: 'long',
  timestamp: 'long',
  float: 'float',
  double: 'double',
}

export function typesOf(native: Uint8Array): HeaderTypes {
  const { annotations, applicationProperties } = readingOf(split(native))
  const headers = [...annotations].filter(([name]) => isHeader(name))
  return [...headers, ...applicationProperties()].flatMap(([name, value]) => {
    const type = TYPES[value.type]
    return type === undefined ? [] : [[name, type] as const]
  })
}

/** JMS clients number the kinds of destinations. */
const JMS_TOPIC = 1

/** The queue or the topic that an address names, as other protocols know it; other texts are as they are. */
function sharedReplyTo(address: string, annotations: ReadonlyMap<string, Value>): string {
  const [, node, name] = /^\/(queues|exchanges\/amq\.topic)\/([^/]+)$/.exec(address) ?? []
  if (name === undefined) {
    const kind = annotations.get('x-opt-jms-reply-to')
    return kind !== undefined && plainOf(kind) === JMS_TOPIC ? `${TO_ADDRESS}${address}` : address
  }
  try {
    return `${node === 'queues' ? '' : TO_ADDRESS}${decodeURIComponent(name)}`
  } catch {
    return address
  }
}

function bytesOf(value: Value): Buffer {
  if (value.type === 'binary') return value.value
  const plain = plainOf(value)
  if (typeof plain !== 'object') return Buffer.from(String(plain))
  const json = JSON.stringify(plain, (_name, one: unknown) =>
    typeof one === 'bigint' ? String(one) : one,
  )
  return Buffer.from(plain === null ? '' : json)
}

/** Without its type. Bytes that are no text become one of a character each. */
export function plainOf(given: Value): Plain {
  const { type, value } = given
  switch (type) {
    case 'ulong':
    case 'long':
    case 'timestamp': {
      const number = Number(value)
      return Number.isSafeInteger(number) ? number : value
    }
    case 'binary':
    case 'decimal32':
    case 'decimal64':
    case 'decimal128':
      return value.toString(isUtf8(value) ? 'utf8' : 'latin1')
    case 'uuid':
      return `urn:uuid:${uuidOf(value)}`
    case 'list':
    case 'array':
      return value.map(plainOf)
    case 'map':
      return tableFrom(value.map(([key, one]) => [String(plainOf(key)), plainOf(one)]))
    case 'described':
      return plainOf(value.value)
    default:
      return value
  }
}

function uuidOf(bytes: Buffer): string {
  const hex = bytes.toString('hex')
  const [a, b, c, d, e] = [0, 8, 12, 16, 20].map((at, index, all) => hex.slice(at, all[index + 1]))
  return `${a}-${b}-${c}-${d}-${e}`
}

export function argumentsOf(fields: Fields): Arguments {
  return Object.fromEntries(Array.from(fields, ([name, value]) => [name, plainOf(value)]))
}

/** A message for a client, in pieces that follow each other. */
export type Pieces = readonly Buffer[]

export interface DeliveredFrom {
  readonly nowMs: number
  /** With RabbitMQ's annotations, for its own clients. */
  readonly isAnnotated: boolean
  /** The client is told where in the stream it is. */
  readonly isStream: boolean
}

export function deliveryOf(message: Received, by: DeliveredFrom): Pieces {
  try {
    if (!by.isStream) return trustedDelivery(message, by)
  } catch (error) {
    // Brokers before have stored sections with any number of values.
    if (!(error instanceof DecodeError)) throw error
  }
  return readUntrusted(message.record, (record) => {
    const pieces = trustedDelivery({ ...message, record }, by)
    if (headerOf(record, NATIVE) !== undefined) checkNative(record, pieces)
    return pieces
  })
}

/**
 * Throws DecodeError for sections that a producer of Kafka has made up. A client that cannot read a message loses its
 * connection, and in a stream it would meet the message again each time.
 */
function checkNative({ headers }: Received['record'], pieces: Pieces): void {
  const isAsBrokersWrite = headers[0]?.[0] === HEADER.address && headers[2]?.[0] === NATIVE
  if (!isAsBrokersWrite) throw new DecodeError('no broker has written these sections')
  const whole = Buffer.concat(pieces)
  const sections = sectionsOf(whole)
  headerIn(whole, sections.header)
  propertiesIn(whole, sections.properties)
  mapIn(whole, sections.messageAnnotations)
  mapIn(whole, sections.applicationProperties)
}

function trustedDelivery(message: Received, by: DeliveredFrom): Pieces {
  const { record, deliveries } = message
  const stored = headerOf(record, NATIVE)
  const payload = record.value === null ? NO_BYTES : asBuffer(record.value)
  if (stored === undefined) return foreign(message, payload, by)
  const isDead = headerOf(record, HEADER.deadLetters) !== undefined
  const native = isDead ? withoutExpiry(stored) : stored
  const left = leftAnnotations(record)
  const isSame = deliveries <= 1 && !by.isAnnotated && !by.isStream && left === NOTHING_LEFT
  if (isSame) return unchanged(native, payload)
  const { header, kept, bodyHead, behind, to } = split(native)
  const sent = deliveries > 1 ? counted(header, deliveries - 1) : header
  return [sent, annotated(kept, added(message, by, to())), bodyHead, payload, behind]
}

/** A dead letter does not expire any more, and must not say so: Qpid JMS would reject it unseen, which is its end. */
function withoutExpiry(native: Uint8Array): Uint8Array {
  const { header, kept } = split(native)
  const { header: said, properties } = readingOf({ header, kept })
  if (said.ttl === undefined && properties.absoluteExpiryTime === undefined) return native
  const span = sectionsOf(kept).properties
  const timeless = encoded({ ...properties, absoluteExpiryTime: undefined })
  return withSections(native, {
    header: encoded({ ...said, ttl: undefined }),
    kept: span
      ? Buffer.concat([kept.subarray(0, span.start), timeless, kept.subarray(span.end)])
      : kept,
  })
}

/** Streams keep a dead letter as it comes, and exchanges route by it: its story has to be in its annotations. */
export function withDeaths(native: Uint8Array, record: Received['record']): Uint8Array {
  const timeless = withoutExpiry(native)
  const { header, kept, to } = split(timeless)
  const told = withSections(timeless, {
    header,
    kept: annotated(kept, new Map(deathsOf(record, to()))),
  })
  const rest = told.subarray(header.byteOffset - timeless.byteOffset)
  return Buffer.concat([told.subarray(0, HEAD_BYTES), namesOf(arrivalOf(record, to())), rest])
}

function withSections(
  native: Uint8Array,
  { header, kept }: Pick<Native, 'header' | 'kept'>,
): Buffer {
  const before = split(native)
  const start = before.header.byteOffset - native.byteOffset
  const end = start + before.header.length + before.kept.length
  const changed = Buffer.concat([native.subarray(0, start), header, kept, native.subarray(end)])
  changed.writeUInt16BE(header.length, 1)
  changed.writeUInt32BE(kept.length, 3)
  return changed
}

function encoded(section: CompositeOf<'header'> | CompositeOf<'properties'>): Buffer {
  const writer = new ByteWriter({ headBytes: 0, capacityBytes: 64 })
  writeComposite(writer, section)
  return writer.finish(0)
}

/** Annotations beside those that the message came with. */
function added({ record, receipt }: Received, by: DeliveredFrom, to: Place): Fields {
  return new Map<string, Value>([
    ...(by.isAnnotated ? annotationsOf(record, to) : NOTHING_LEFT),
    ...(by.isStream
      ? [[STREAM_OFFSET, { type: 'long', value: BigInt(receipt.offset) }] as const]
      : []),
    ...leftAnnotations(record),
  ])
}

const STREAM_OFFSET = 'x-stream-offset'
const NOTHING_LEFT: Fields = new Map()

/** Consumers before have left these. */
function leftAnnotations(record: Received['record']): Fields {
  const encoded = textHeader(record, HEADER.leftAnnotations)
  if (encoded === undefined) return NOTHING_LEFT
  const section = Buffer.from(encoded, 'base64')
  try {
    return mapIn(section, { start: 0, end: section.length })
  } catch {
    // Several consumers together may have left too many values, which must not hold the message up.
    return NOTHING_LEFT
  }
}

/** A header with the annotations that consumers have left, and one leaves now. Names without `x-` are for clients. */
export function withLeftAnnotations(
  record: Received['record'],
  more: Fields,
): Readonly<Record<string, string>> {
  const own = [...more].filter(([name]) => name.startsWith('x-'))
  const writer = new ByteWriter({ headBytes: 0, capacityBytes: 256 })
  const all = new Map([...leftAnnotations(record), ...own])
  writeSection(writer, { code: Section.messageAnnotations, keys: 'symbol' }, all)
  return { [HEADER.leftAnnotations]: writer.finish(0).toString('base64') }
}

/** Everything before the payload lies together, as it came. */
function unchanged(properties: Uint8Array, payload: Buffer): Pieces {
  const native = asBuffer(properties)
  const start = headerAt(native)
  const end = start + native.readUInt16BE(1) + native.readUInt32BE(3) + (native[7] as number)
  const before = native.subarray(start, end)
  return end === native.length ? [before, payload] : [before, payload, native.subarray(end)]
}

/** The sections before the body, with more annotations. */
function annotated(kept: Buffer, more: Fields): Buffer {
  if (more.size === 0) return kept
  const { messageAnnotations } = sectionsOf(kept)
  const writer = new ByteWriter({ headBytes: 0, capacityBytes: 256 })
  const all = new Map([...mapIn(kept, messageAnnotations), ...more])
  writeSection(writer, { code: Section.messageAnnotations, keys: 'symbol' }, all)
  return Buffer.concat([writer.finish(0), kept.subarray(messageAnnotations?.end ?? 0)])
}

/** The header, with how often the message has failed. [AMQP 1.0 section 3.2.1] */
function counted(header: Buffer, failures: number): Buffer {
  const { header: said } = readingOf({ header, kept: NO_BYTES })
  const deliveryCount = Math.min((said.deliveryCount ?? 0) + failures, 0xffff_ffff)
  return encoded({ ...said, deliveryCount, firstAcquirer: false })
}

/** A message that came by another protocol: properties for what it says, and data for its payload. */
function foreign(message: Received, payload: Buffer, by: DeliveredFrom): Pieces {
  const { record, deliveries } = message
  const { nowMs } = by
  const text = (name: string): string | undefined => textHeader(record, name)
  const asValue = (name: string): Value | undefined => {
    const bytes = name === 'reply-to' ? replyToInAmqp(record) : headerOf(record, name)
    return bytes && textOrBytes(bytes)
  }
  const priority = numberHeader(record, HEADER.priority)
  const expiresAtMs = numberHeader(record, HEADER.expiresAt)
  const restMs = expiresAtMs === undefined ? undefined : Math.max(0, Math.ceil(expiresAtMs - nowMs))
  const writer = new ByteWriter({ headBytes: 0, capacityBytes: 512 })
  writeComposite(writer, {
    name: 'header',
    durable: true,
    priority: priority === undefined ? undefined : Math.min(255, Math.max(0, Math.trunc(priority))),
    ttl: restMs && Math.min(restMs, TTL_MS_MAX),
    deliveryCount: deliveries > 1 ? deliveries - 1 : undefined,
  })
  const address = text(HEADER.address)
  const to = publishedPlaceOf(record) ?? {
    exchange: address ? ADDRESS_SPACE : '',
    routingKey: address ? swapped(address) : originOf(message),
  }
  const annotations = { code: Section.messageAnnotations, keys: 'symbol' } as const
  writeSection(writer, annotations, added(message, by, to))
  writeComposite(writer, {
    name: 'properties',
    messageId: asValue(HEADER.messageId),
    subject: text(SUBJECT) ?? (address ? swapped(address) : undefined),
    replyTo: asValue('reply-to'),
    correlationId: asValue('correlation-id'),
    contentType: asSymbol(text('content-type')),
    contentEncoding: asSymbol(text('content-encoding')),
    // A record of Kafka's, in a stream, may have none: -1.
    creationTime: record.timestamp < 0 ? undefined : record.timestamp,
    groupId: text(HEADER.group),
  })
  const section = { code: Section.applicationProperties, keys: 'string' } as const
  writeSection(writer, section, ownProperties(record))
  writer.uint8(0)
  writer.uint8(0x53)
  writer.uint8(Section.data)
  writer.uint8(0xb0)
  writer.uint32(payload.length)
  return [writer.finish(0), payload]
}

/** A symbol is ASCII, and clients fail at other bytes. [AMQP 1.0 section 1.6.21] */
function asSymbol(text: string | undefined): string | undefined {
  return text !== undefined && /^\p{ASCII}*$/u.test(text) ? text : undefined
}

function textOrBytes(bytes: Uint8Array): Value {
  const value = asBuffer(bytes)
  return isUtf8(value)
    ? { type: 'string', value: value.toString() }
    : { type: 'binary', value: Buffer.from(value) }
}

/** The application's own headers: those with types as numbers and truth values, others as texts. */
function ownProperties(record: Received['record']): Fields {
  const fields = new Map<string, Value>()
  const typedOf = typedReader(record)
  for (const header of record.headers) {
    const [name, value] = header
    if (SHARED.has(name) || name.endsWith('-properties') || fields.has(name)) continue
    fields.set(name, typedOf(header) ?? textOrBytes(value))
  }
  return fields
}

function writeSection(
  writer: ByteWriter,
  { code, keys }: { readonly code: number; readonly keys: 'string' | 'symbol' },
  fields: Fields,
): void {
  if (fields.size === 0) return
  writer.uint8(0)
  writer.uint8(0x53)
  writer.uint8(code)
  const value = Array.from(fields, ([name, one]) => [{ type: keys, value: name }, one] as const)
  writeValue(writer, { type: 'map', value })
}
