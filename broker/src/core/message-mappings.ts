/**
 * Mappings tell protocols what a message of another one says beside its payload. Each protocol translates its own
 * properties to headers that all understand, and those headers to its own properties: none needs to know another.
 */
import {
  decodeRecordBatch,
  encodeRecordBatch,
  type NewRecord,
  type RecordHeader,
  setAppendTime,
} from '@robust/storage-adapters'
import type { RoutingRequest } from './exchanges/exchanges.ts'
import type { Message } from './message.ts'
import { type HeaderTypes, typesHeader } from './queues/header-types.ts'
import { HEADER, readUntrusted } from './queues/headers.ts'
import { isForeign, NEUTRAL, propertiesOf } from './record.ts'

/** By name: `content-type`, `reply-to`, `correlation-id`, those of queues/headers.ts, and the user's own. */
export type Headers = readonly RecordHeader[]

/** By name. Only a long that a double would round is a bigint. */
type TypedValues = (name: string) => string | number | bigint | boolean | undefined

export interface MessageMapping {
  /** Translates its own properties to headers that all understand. */
  headersOf(properties: Uint8Array): Headers
  /**
   * Its own properties with further headers, and without a time to live, which the message says itself; absent: it cannot
   * take any.
   */
  withHeaders?(properties: Uint8Array, headers: Headers): Uint8Array
  /**
   * The few of `headersOf` that a queue goes by: priority, message id. The others are made of the properties when
   * another protocol reads the message; absent: all are kept beside them.
   */
  queueHeadersOf?(properties: Uint8Array): Headers
  /** The publisher does not need it to be stored; absent: it always does. */
  isTransient?(properties: Uint8Array): boolean
  /** Headers as its own properties. */
  propertiesOf?(headers: Headers): Uint8Array
  /**
   * Values for selectors, by name and with their types; nothing is looked into before somebody asks. Absent: it has no
   * types, and selectors compare texts.
   */
  valuesOf?(properties: Uint8Array): TypedValues
  /** The headers that are numbers or truth values; absent: it has no types. */
  typesOf?(properties: Uint8Array): HeaderTypes
  /** By which exchanges route it; absent: by its address and what it says to all. */
  routingOf?(properties: Uint8Array): Omit<RoutingRequest, 'exchange'>
  /** The exchange and the routing key that it was published with; absent: the protocol has none. */
  placeOf?(properties: Uint8Array): { readonly exchange: string; readonly routingKey: string }
  /** Its own properties with the story that queues have noted in the record of a dead letter; absent: they cannot tell it. */
  withDeaths?(properties: Uint8Array, record: NewRecord): Uint8Array
  /** Tells that story in headers, for the messages of protocols that cannot. One protocol has it. */
  storyOf?(record: NewRecord): Headers
}

/** Messages that carry a whole record, which a topic keeps as it is. Stored and sent by this name. */
const RECORD = 'kafka'

/** The protocol in whose properties brokers wrote the headers of records before there were neutral messages. */
const FORM_BEFORE = 'mqtt'

const NO_HEADERS: Headers = []

export class MessageMappings {
  readonly #byProtocol = new Map<string, MessageMapping>([
    [NEUTRAL, { headersOf: decodeHeaders, withHeaders: addHeaders }],
    [RECORD, { headersOf: (properties) => headersOfRecord(decodeRecord(properties)) }],
  ])

  /** By the header of a record that has the properties: those that queues keep without reading all of them. */
  readonly #unread = new Map<string, MessageMapping>()

  add(protocol: string, mapping: MessageMapping): void {
    this.#byProtocol.set(protocol, mapping)
    if (mapping.queueHeadersOf !== undefined) this.#unread.set(propertiesOf(protocol), mapping)
  }

  headersOf({ protocol, properties }: Pick<Message, 'protocol' | 'properties'>): Headers {
    if (properties.length === 0) return NO_HEADERS
    try {
      return this.#byProtocol.get(protocol)?.headersOf(properties) ?? NO_HEADERS
    } catch {
      // Brokers before have stored properties without reading them.
      return NO_HEADERS
    }
  }

  /** The headers that a queue keeps beside the message's own properties. */
  queueHeadersOf(message: Pick<Message, 'protocol' | 'properties'>): Headers {
    const { queueHeadersOf } = this.#byProtocol.get(message.protocol) ?? {}
    return queueHeadersOf?.(message.properties) ?? this.headersOf(message)
  }

  /** A record out of a queue with all that its properties say. */
  readable(record: NewRecord): NewRecord {
    return readUntrusted(record, this.#readable)
  }

  readonly #readable = (record: NewRecord): NewRecord => {
    const { headers } = record
    for (const [name, properties] of headers) {
      const mapping = this.#unread.get(name)
      if (mapping === undefined) continue
      const known = new Set<string>()
      for (const header of headers) known.add(header[0])
      const isMissing = ([shared]: RecordHeader): boolean => isForeign(shared) && !known.has(shared)
      const missing = mapping.headersOf(properties).filter(isMissing)
      return missing.length === 0 ? record : { ...record, headers: [...headers, ...missing] }
    }
    return record
  }

  /** The record as a protocol's clients read it: their own as it is, others' with all that their properties say. */
  readableBy(protocol: string, record: NewRecord): NewRecord {
    const own = propertiesOf(protocol)
    if (record.headers.some(([name]) => name === own)) return record
    return readUntrusted(record, this.#placed)
  }

  readonly #placed = (record: NewRecord): NewRecord => {
    const whole = this.#readable(record)
    for (const [name, properties] of record.headers) {
      const mapping = this.#unread.get(name)
      const place = mapping?.placeOf?.(properties)
      if (place === undefined) continue
      const exchange = [HEADER.publishedExchange, Buffer.from(place.exchange)] as const
      const key = [HEADER.publishedKey, Buffer.from(place.routingKey)] as const
      const headers = [...whole.headers, exchange, key]
      const types = mapping?.typesOf?.(properties) ?? []
      if (types.length > 0) headers.push(typesHeader(types))
      return { ...whole, headers }
    }
    return whole
  }

  /** By name, with the types that the publisher gave them; undefined: its protocol has none. */
  valuesOf({ headers }: NewRecord): TypedValues | undefined {
    for (const [name, properties] of headers) {
      const mapping = this.#unread.get(name)
      if (mapping?.valuesOf !== undefined) return mapping.valuesOf(properties)
    }
    return undefined
  }

  isTransient({ protocol, properties }: Pick<Message, 'protocol' | 'properties'>): boolean {
    return this.#byProtocol.get(protocol)?.isTransient?.(properties) === true
  }

  /** Undefined: its protocol knows no exchanges. */
  routingOf({
    protocol,
    properties,
  }: Pick<Message, 'protocol' | 'properties'>): Omit<RoutingRequest, 'exchange'> | undefined {
    return this.#byProtocol.get(protocol)?.routingOf?.(properties)
  }

  /** The message of a dead letter for those who do not get its record: exchanges, streams, subscribers. */
  withDeaths(message: Message, record: NewRecord): Message {
    const properties = this.#byProtocol
      .get(message.protocol)
      ?.withDeaths?.(message.properties, record)
    if (properties !== undefined) return { ...message, properties }
    return { ...message, ...this.withHeaders(message, this.storyOf(record)) }
  }

  /** Says in headers where a dead letter was, and why it left. */
  storyOf(record: NewRecord): Headers {
    return [...this.#byProtocol.values()].flatMap((mapping) => mapping.storyOf?.(record) ?? [])
  }

  /** Puts headers into the form that older brokers read, which do not know `neutral` messages. */
  inFormBefore(headers: Headers): Pick<Message, 'protocol' | 'properties'> {
    const properties = this.#byProtocol.get(FORM_BEFORE)?.propertiesOf?.(headers)
    return properties === undefined ? neutral(headers) : { protocol: FORM_BEFORE, properties }
  }

  /** The message's properties with further headers, in its own protocol where that can take them. */
  withHeaders(
    message: Pick<Message, 'protocol' | 'properties'>,
    headers: Headers,
  ): Pick<Message, 'protocol' | 'properties'> {
    const { protocol, properties } = message
    const own = this.#byProtocol.get(protocol)?.withHeaders?.(properties, headers)
    if (own !== undefined) return { protocol, properties: own }
    return neutral([...this.headersOf(message), ...headers])
  }
}

/** Every broker reads `neutral` messages from this version of the links between them on. */
export const NEUTRAL_SINCE = 4

/** Properties of a message that no protocol wrote. */
export function neutral(headers: Headers): Pick<Message, 'protocol' | 'properties'> {
  return { protocol: NEUTRAL, properties: encodeHeaders(headers) }
}

/** A record with its key as a header, as protocols without keys read it. */
export function headersOfRecord({ key, headers }: Pick<NewRecord, 'key' | 'headers'>): Headers {
  return key === null ? headers : [['key', key], ...headers]
}

/** Properties of a message that a topic keeps as this very record. */
export function verbatim(record: NewRecord): Pick<Message, 'protocol' | 'properties'> {
  return { protocol: RECORD, properties: encodeRecord(record) }
}

/** Undefined: it was not made by `verbatim`. */
export function verbatimRecord({ protocol, properties }: Message): NewRecord | undefined {
  return protocol === RECORD ? decodeRecord(properties) : undefined
}

/** The same record with another time, without decoding it. Undefined: it was not made by `verbatim`. */
export function verbatimAt(
  { protocol, properties }: Message,
  timestampMs: number,
): Pick<Message, 'properties'> | undefined {
  if (protocol !== RECORD) return undefined
  const batch = Buffer.from(properties)
  setAppendTime(batch, timestampMs)
  return { properties: batch }
}

function encodeRecord(record: NewRecord): Uint8Array {
  return encodeRecordBatch([record], { baseOffset: 0, leaderEpoch: 0 })
}

function decodeRecord(bytes: Uint8Array): NewRecord {
  return decodeRecordBatch(bytes)[0] as NewRecord
}

function encodeHeaders(headers: Headers): Uint8Array {
  return headers.length === 0
    ? new Uint8Array(0)
    : encodeRecord({ timestamp: 0, key: null, value: null, headers })
}

function decodeHeaders(properties: Uint8Array): Headers {
  return properties.length === 0 ? NO_HEADERS : decodeRecord(properties).headers
}

function addHeaders(properties: Uint8Array, headers: Headers): Uint8Array {
  return encodeHeaders([...decodeHeaders(properties), ...headers])
}
