/**
 * Messages, names and values of AMQP, and the core's. A message keeps its exchange, routing key and properties as they
 * came; they are looked into when a message crosses to another protocol, or has died on its way.
 * Long, and one idea: the way of a message in and out.
 */

import { isUtf8 } from 'node:buffer'
import { swapped } from '../../core/exchanges/address-key.ts'
import type { Arguments, RoutingRequest, Value } from '../../core/exchanges/exchanges.ts'
import { tableFrom } from '../../core/exchanges/value-text.ts'
import type { Message } from '../../core/message.ts'
import {
  type HeaderType,
  type HeaderTypes,
  type TypedValue,
  typedReader,
} from '../../core/queues/header-types.ts'
import {
  HEADER,
  headerOf,
  numberHeader,
  publishedPlaceOf,
  readUntrusted,
  textHeader,
} from '../../core/queues/headers.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import { replyToInAmqp } from '../shared/reply-to.ts'
import { HEADER_BYTES } from './codec/content.ts'
import { EMPTY_TABLE, long } from './codec/field-table.ts'
import {
  changeHeaders,
  changeProperties,
  decodeProperties,
  encodeProperties,
  FLAG,
} from './codec/properties.ts'
import { arrivalOf, type Deaths, deathHeaders, deathsOf, lifetimeOf, originOf } from './deaths.ts'
import { FRAME_BYTES_MAX } from './limits.ts'
import { type Field, FRAME_OVERHEAD_BYTES, type Properties, type Table } from './packets.ts'

/** The protocol's name in messages that carry its properties verbatim. */
export const PROTOCOL = 'amqp'
const PROPERTIES = `${PROTOCOL}-properties`
const SHORT_BYTES_MAX = 255
const NO_BYTES = Buffer.alloc(0)

/** Earlier brokers wrote the due time into this header, so stored messages may still have it; wall clock, ms. */
const DELIVER_AT = 'x-robust-deliver-at'

/** The exchange that is the address space. */
const ADDRESSES = 'amq.topic'

/** A message that is to live for 0 ms still reaches a consumer that waits, if it is stored in this time. */
const BRIEF_MS = 100

/** The lifetime as queues count it. */
export function lifetimeMs<T extends number | undefined>(wantedMs: T): T | number {
  return wantedMs === 0 ? BRIEF_MS : wantedMs
}

export interface Publication {
  readonly to: { readonly from: Buffer; readonly address: string }
  /** Flags and values. */
  readonly properties: Buffer
  readonly payload: Buffer
  readonly publisher: string
  readonly nowMs: number
  /** After which it is of no use; undefined: it always is. */
  readonly expirationMs: number | undefined
}

/** A published message as it lies in the read buffer. Keep it past the turn only by `ownCopy`. */
export class PublishedMessage implements Message {
  readonly address: string
  readonly qos = 1
  readonly retain = false
  readonly payload: Buffer
  readonly protocol = PROTOCOL
  readonly timestampMs: number
  readonly expiresAtMs: number
  readonly publisher: string
  readonly token = ''
  readonly #from: Buffer
  readonly #properties: Buffer

  constructor(given: Publication) {
    this.address = given.to.address
    this.payload = given.payload
    this.timestampMs = given.nowMs
    const { expirationMs } = given
    this.expiresAtMs = expirationMs === undefined ? 0 : given.nowMs + lifetimeMs(expirationMs)
    this.publisher = given.publisher
    this.#from = given.to.from
    this.#properties = given.properties
  }

  get properties(): Buffer {
    return nativeOf(this.#from, this.#properties)
  }

  ownBytes(): Pick<Message, 'payload' | 'properties'> {
    const from = this.#from
    const properties = this.#properties
    const { payload } = this
    const nativeBytes = from.length + properties.length
    const all = Buffer.allocUnsafe(nativeBytes + payload.length)
    all.set(from, 0)
    all.set(properties, from.length)
    all.set(payload, nativeBytes)
    return { payload: all.subarray(nativeBytes), properties: all.subarray(0, nativeBytes) }
  }
}

/** Exchange, routing key, flags and values, as a message keeps them. */
export function nativeOf(from: Buffer, properties: Buffer): Buffer {
  return Buffer.concat([from, properties])
}

/** The parts of a message that a client is sent. */
export interface Delivery {
  /** Exchange and routing key, each with its length before it. */
  readonly from: Buffer
  /** Flags and values. */
  readonly properties: Buffer
  readonly body: Buffer
}

export const STREAM_OFFSET = 'x-stream-offset'
const PROPERTIES_BYTES_MAX = FRAME_BYTES_MAX - FRAME_OVERHEAD_BYTES - HEADER_BYTES

export interface DeliveredFrom {
  readonly queue: string
  /** Messages are told how often they came back. */
  readonly countsDeliveries: boolean
  readonly nowMs: number
  /** Messages of streams are told where they are. */
  readonly tellsOffset?: boolean
}

export function deliveryOf(received: Received, by: DeliveredFrom): Delivery {
  if (by.tellsOffset !== true) return trustedDelivery(received, by)
  return readUntrusted(received.record, (record) => trustedDelivery({ ...received, record }, by))
}

function trustedDelivery(received: Received, by: DeliveredFrom): Delivery {
  const { record, deliveries, sequence } = received
  const native = headerOf(record, PROPERTIES)
  const body = record.value === null ? NO_BYTES : asBuffer(record.value)
  const deaths = deathsOf(record)
  const origin = deaths === undefined ? by : { ...by, queue: originOf(deaths) }
  const said = native === undefined ? foreign(record, origin) : split(asBuffer(native))
  const { from, properties: kept } = deaths === undefined ? said : deadLetter(record, said, deaths)
  const wasDelayed = headerOf(record, HEADER.deliverAt) !== undefined
  const properties = wasDelayed ? changeHeaders(kept, { [DELIVER_AT]: undefined }) : kept
  if (by.tellsOffset === true) {
    const placed = changeHeaders(properties, { [STREAM_OFFSET]: long(sequence) })
    // No frame has bounded those that a producer of Kafka has made up.
    if (placed.length > PROPERTIES_BYTES_MAX) throw new RangeError('the properties fit no frame')
    return { from, properties: placed, body }
  }
  const returned = deliveries - 1
  if (!by.countsDeliveries || returned === 0) return { from, properties: fitted(properties), body }
  const counted = changeHeaders(properties, { 'x-delivery-count': long(returned) })
  return { from, properties: fitted(counted), body }
}

const ADDED_HEADER = /^x-(death|delivery-count|(first|last)-death-.*)$/

/**
 * Properties cannot be spread over frames, and headers that brokers add may overfill one. Then the story of a dead letter
 * is left out, and if that is not enough the largest headers. `kept` goes last.
 */
export function fitted(properties: Buffer, kept = ''): Buffer {
  let excess = properties.length - PROPERTIES_BYTES_MAX
  if (excess <= 0) return properties
  const headers = new Map(decodeProperties(properties, FLAG.headers).headers)
  const bytesWith = (...fields: [string, Field][]) =>
    encodeProperties({ headers: new Map(fields) }).length
  const none = bytesWith()
  const candidates = Array.from(headers, ([name, field]) => {
    const rank = ADDED_HEADER.test(name) ? 0 : name === kept ? 2 : 1
    return { name, rank, bytes: bytesWith([name, field]) - none }
  })
  for (const { name, bytes } of candidates.sort((a, b) => a.rank - b.rank || b.bytes - a.bytes)) {
    if (excess > 0) headers.delete(name)
    excess -= bytes
  }
  return changeProperties(properties, { headers })
}

/** A header of messages: the wait before each retry, ms, or a list of waits of which the last one repeats. */
const RETRY_DELAY = 'x-retry-delay'
const RETRY_MS_MAX = 2 ** 32 - 1

/** How long a message that its consumer gives back wants to wait, ms; undefined: it does not say. */
export function retryDelayOf({ record, deliveries }: Received): number | undefined {
  const native = headerOf(record, PROPERTIES)
  if (native === undefined || !asBuffer(native).includes(RETRY_DELAY)) return undefined
  const waits = [routingOf(native).headers()[RETRY_DELAY]].flat()
  const waitMs = Number(waits[Math.min(deliveries, waits.length) - 1])
  return waitMs >= 0 ? Math.min(Math.ceil(waitMs), RETRY_MS_MAX) : undefined
}

/** Exchange, routing key and properties of a message, without the headers that nobody is to see. */
export function split(native: Buffer): Omit<Delivery, 'body'> {
  const { from, properties } = splitAll(native)
  if (((properties[1] as number) & BLIND) === 0) return { from, properties }
  return { from, properties: changeHeaders(seen(properties), { BCC: undefined }) }
}

function splitAll(native: Buffer): Omit<Delivery, 'body'> {
  const end = propertiesAt(native)
  return { from: native.subarray(0, end), properties: native.subarray(end) }
}

/** The place behind exchange and routing key. */
function propertiesAt(native: Buffer): number {
  const exchangeEnd = 1 + (native[0] as number)
  return exchangeEnd + 1 + (native[exchangeEnd] as number)
}

/**
 * A bit of the flags that no property has: the message keeps a header with routing keys that nobody is to see, since a dead
 * letter goes by them again.
 */
const BLIND = 2

/** Adds them to properties that are to be kept. */
export function withBlindCopies(properties: Buffer, keys: Field): Buffer {
  const all = changeHeaders(properties, { BCC: keys })
  all.writeUInt8((all[1] as number) | BLIND, 1)
  return all
}

function seen(properties: Buffer): Buffer {
  const copy = Buffer.from(properties)
  copy.writeUInt8((copy[1] as number) & ~BLIND, 1)
  return copy
}

/** By which exchanges route a message again. */
export function routingOf(native: Uint8Array): Omit<RoutingRequest, 'exchange'> {
  const { from, properties } = splitAll(asBuffer(native))
  const { headers = EMPTY_TABLE } = decodeProperties(seen(properties), FLAG.headers)
  return {
    routingKeys: [namesIn(from).routingKey, ...copiesIn(headers)],
    headers: () => argumentsOf(headers),
  }
}

/** Further routing keys, which RabbitMQ takes from two headers. */
export function copiesIn(headers: Table): readonly string[] {
  return [...keysIn(headers.get('CC')), ...keysIn(headers.get('BCC'))]
}

function keysIn(field: Field | undefined): readonly string[] {
  if (field?.type !== 'A') return []
  return field.value.flatMap((one) => (one.type === 'S' ? [one.value.toString()] : []))
}

/** Each with its length before it; what is too long is cut. */
export function fromOf(exchange: string, routingKey: string): Buffer {
  return Buffer.concat([shortOf(exchange), shortOf(routingKey)])
}

export function shortOf(value: string): Buffer {
  const bytes = Buffer.from(value).subarray(0, SHORT_BYTES_MAX)
  return Buffer.concat([Buffer.of(bytes.length), bytes])
}

type QueueRecord = Received['record']

/** Tells of where it was, newest first, as `x-death` does. */
function deadLetter(
  record: QueueRecord,
  said: Omit<Delivery, 'body'>,
  deaths: Deaths,
): Omit<Delivery, 'body'> {
  const { exchange, routingKey } = namesIn(said.from)
  const { expiration, headers } = decodeProperties(said.properties, FLAG.expiration | FLAG.headers)
  const published = { exchange, routingKeys: [routingKey, ...keysIn(headers?.get('CC'))] }
  const lifetime = expiration ?? lifetimeOf(deaths, record)
  const changed = changeHeaders(said.properties, deathHeaders(deaths, published, lifetime))
  const now = arrivalOf(deaths, published)
  return {
    from: fromOf(now.exchange, now.routingKeys[0] ?? ''),
    properties: changeProperties(changed, { expiration: undefined }),
  }
}

/** Streams keep properties as they come, and exchanges route by them: `x-death` has to be in them. */
export function withDeaths(native: Uint8Array, record: QueueRecord): Uint8Array {
  const deaths = deathsOf(record)
  if (deaths === undefined) return native
  const { from, properties } = deadLetter(record, split(asBuffer(native)), deaths)
  return nativeOf(from, properties)
}

/** Gives the headers that other protocols would read if AMQP had published the dead letter. */
export function storyOf(record: QueueRecord): [name: string, value: Uint8Array][] {
  const deaths = deathsOf(record)
  if (deaths === undefined) return []
  const { exchange, routingKey } = foreignPlaceOf(record, originOf(deaths))
  const published = { exchange, routingKeys: [routingKey] }
  const story = deathHeaders(deaths, published, lifetimeOf(deaths, record))
  return Object.entries(story).map(([name, field]) => [name, bytesOf(field)])
}

/** Exchange and routing key out of where they lie behind each other. */
export function namesIn(from: Buffer): { readonly exchange: string; readonly routingKey: string } {
  const exchangeEnd = 1 + (from[0] as number)
  return {
    exchange: from.toString('utf8', 1, exchangeEnd),
    routingKey: from.toString('utf8', exchangeEnd + 1),
  }
}

/** Fields of all protocols that AMQP 0-9-1 has no property for. */
const AS_HEADERS: readonly string[] = [HEADER.group, HEADER.deduplicationId]

/** Headers that have a meaning for brokers or a property of their own; all others are the application's. */
const SHARED: ReadonlySet<string> = new Set([
  ...Object.values(HEADER).filter((name) => !AS_HEADERS.includes(name)),
  ...['delivery', 'subscription', 'transaction-checks', 'transaction-check-at'],
  ...['content-type', 'content-encoding', 'correlation-id', 'reply-to'],
])

/**
 * Headers cannot be spread over frames, and a client that meets too large a frame ends its connection each time. The rest of
 * the frame is for properties and the story of a dead letter.
 */
const HEADERS_BYTES_MAX = FRAME_BYTES_MAX - 8 * 1024
/** Lengths and the type of a header, or a number that is longer than its text. */
const FIELD_BYTES = 10

/** A message that came by another protocol: what it says that AMQP has a property for, and headers for the rest. */
function foreign(record: QueueRecord, by: DeliveredFrom): Omit<Delivery, 'body'> {
  const expiresAtMs = numberHeader(record, HEADER.expiresAt)
  const short = (name: string): string | undefined => {
    const value = name === 'reply-to' ? replyToInAmqp(record) : headerOf(record, name)
    if (value === undefined || value.length > SHORT_BYTES_MAX) return undefined
    return asBuffer(value).toString(isUtf8(value) ? 'utf8' : 'base64')
  }
  const priority = numberHeader(record, HEADER.priority)
  const headers = new Map<string, Field>()
  const typedOf = typedReader(record)
  let bytesLeft = HEADERS_BYTES_MAX
  for (const header of record.headers) {
    const [name, value] = header
    if (SHARED.has(name) || name.endsWith('-properties')) continue
    const nameBytes = Buffer.byteLength(name)
    const bytes = nameBytes + value.length + FIELD_BYTES
    if (nameBytes > SHORT_BYTES_MAX || bytes > bytesLeft || headers.has(name)) continue
    bytesLeft -= bytes
    const typed = typedOf(header)
    headers.set(
      name,
      typed ? fieldOf(typed) : { type: isUtf8(value) ? 'S' : 'x', value: asBuffer(value) },
    )
  }
  const told: Properties = {
    contentType: short('content-type'),
    contentEncoding: short('content-encoding'),
    headers: headers.size === 0 ? undefined : headers,
    deliveryMode: 2,
    priority: priority === undefined ? undefined : Math.min(255, Math.max(0, Math.trunc(priority))),
    correlationId: short('correlation-id'),
    replyTo: short('reply-to'),
    expiration:
      expiresAtMs === undefined
        ? undefined
        : String(Math.max(0, Math.ceil(expiresAtMs - by.nowMs))),
    messageId: short(HEADER.messageId),
    // A record of Kafka's, in a stream, may have none: -1.
    timestamp: record.timestamp < 0 ? undefined : Math.floor(record.timestamp / 1_000),
  }
  const { exchange, routingKey } = foreignPlaceOf(record, by.queue)
  return { from: fromOf(exchange, routingKey), properties: encodeProperties(told) }
}

function foreignPlaceOf(record: QueueRecord, queue: string): ReturnType<typeof namesIn> {
  const address = textHeader(record, HEADER.address)
  const routingKey = address ? swapped(address) : queue
  return publishedPlaceOf(record) ?? { exchange: address ? ADDRESSES : '', routingKey }
}

/** A short is told as an int, since clients disagree on the letter `s`. */
const LETTERS = { byte: 'b', short: 'I', int: 'I', float: 'f', double: 'd' } as const

function fieldOf({ type, value }: TypedValue): Field {
  if (type === 'boolean') return { type: 't', value }
  return type === 'long' ? { type: 'l', value } : { type: LETTERS[type], value }
}

/** A number without a sign takes the next larger type. */
const TYPES: Partial<Record<Field['type'], HeaderType>> = {
  t: 'boolean',
  b: 'byte',
  B: 'short',
  s: 'short',
  u: 'int',
  I: 'int',
  i: 'long',
  l: 'long',
  T: 'long',
  f: 'float',
  d: 'double',
  D: 'double',
}

export function typesOf(native: Uint8Array): HeaderTypes {
  const { headers = EMPTY_TABLE } = decodeProperties(
    split(asBuffer(native)).properties,
    FLAG.headers,
  )
  return [...headers].flatMap(([name, field]) => {
    const type = TYPES[field.type]
    return type === undefined ? [] : [[name, type] as const]
  })
}

export function placeOf(native: Uint8Array): ReturnType<typeof namesIn> {
  return namesIn(splitAll(asBuffer(native)).from)
}

const PERSISTENT = 2

/** Only a message that says so is to outlive a broker. */
export function isTransient(native: Uint8Array): boolean {
  const list = asBuffer(native)
  let at = propertiesAt(list)
  const flags = list.readUInt16BE(at)
  if ((flags & FLAG.deliveryMode) === 0) return true
  at += 2
  if ((flags & FLAG.contentType) !== 0) at += 1 + (list[at] as number)
  if ((flags & FLAG.contentEncoding) !== 0) at += 1 + (list[at] as number)
  if ((flags & FLAG.headers) !== 0) at += 4 + list.readUInt32BE(at)
  return list[at] !== PERSISTENT
}

const AS_HEADERS_ENCODED = AS_HEADERS.map(shortOf)
const NO_HEADERS: [name: string, value: Uint8Array][] = []

/** The few of `sharedHeaders` that queues go by; most messages have none. */
export function queueHeaders(native: Uint8Array): [name: string, value: Uint8Array][] {
  const list = asBuffer(native)
  const at = propertiesAt(list)
  const flags = list.readUInt16BE(at)
  // Looking for their names costs far less than decoding the headers.
  const mayHaveSome =
    (flags & FLAG.headers) !== 0 && AS_HEADERS_ENCODED.some((name) => list.includes(name, at))
  const wanted = FLAG.priority | FLAG.messageId | (mayHaveSome ? FLAG.headers : 0)
  if ((flags & wanted) === 0) return NO_HEADERS
  const properties = list.subarray(at)
  const {
    priority,
    messageId,
    headers: table,
  } = decodeProperties((flags & BLIND) === 0 ? properties : seen(properties), wanted)
  const headers: [string, Uint8Array][] = []
  if (messageId !== undefined) headers.push([HEADER.messageId, Buffer.from(messageId)])
  if (priority !== undefined) headers.push([HEADER.priority, Buffer.from(String(priority))])
  for (const name of AS_HEADERS) {
    const field = table?.get(name)
    if (field !== undefined) headers.push([name, bytesOf(field)])
  }
  return headers
}

/** The headers that other protocols read of a message that was published by AMQP. */
export function sharedHeaders(native: Uint8Array): [name: string, value: Uint8Array][] {
  const { properties } = split(asBuffer(native))
  const said = decodeProperties(properties)
  const headers: [string, Uint8Array][] = []
  const add = (name: string, value: string | number | undefined): void => {
    if (value !== undefined) headers.push([name, Buffer.from(String(value))])
  }
  add('content-type', said.contentType)
  add('content-encoding', said.contentEncoding)
  add('correlation-id', said.correlationId)
  add('reply-to', said.replyTo)
  add(HEADER.messageId, said.messageId)
  add(HEADER.priority, said.priority)
  for (const [name, field] of said.headers ?? []) {
    if (name === DELIVER_AT) headers.push([HEADER.deliverAt, bytesOf(field)])
    else if (!SHARED.has(name)) headers.push([name, bytesOf(field)])
  }
  return headers
}

function bytesOf(field: Field): Buffer {
  if (field.type === 'S' || field.type === 'x') return field.value
  const value = plainOf(field)
  if (typeof value !== 'object') return Buffer.from(String(value))
  const json = JSON.stringify(value, (_name, one: unknown) =>
    typeof one === 'bigint' ? String(one) : one,
  )
  return Buffer.from(value === null ? '' : json)
}

/** Without its type. Bytes that are no text become one of a character each. */
export function plainOf(field: Field): Value {
  switch (field.type) {
    case 'l':
    case 'T': {
      const value = Number(field.value)
      return Number.isSafeInteger(value) ? value : field.value
    }
    case 'D':
      return field.value / 10 ** field.scale
    case 'S':
      return field.value.toString(isUtf8(field.value) ? 'utf8' : 'latin1')
    case 'x':
      return field.value.toString('latin1')
    case 'A':
      return field.value.map(plainOf)
    case 'F':
      return argumentsOf(field.value)
    default:
      return field.value
  }
}

export function argumentsOf(table: Table): Arguments {
  return tableFrom(Array.from(table, ([name, field]) => [name, plainOf(field)]))
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
