/** Headers that every protocol understands, as a queue reads them. Names are in ARCHITECTURE.md. */
import type { NewRecord, RecordHeader } from '@robust/storage-adapters'
import { isForeign } from '../record.ts'
import { numberOf, textOf, utf8 } from '../text-bytes.ts'

export const HEADER = {
  address: 'address',
  messageId: 'message-id',
  /** Messages of one group are ordered; of a fair queue it is the tenant. */
  group: 'group',
  /** Wall clock, ms. */
  deliverAt: 'deliver-at',
  expiresAt: 'expires-at',
  /** Wall clock, ms, when it was sent to the first queue; absent: it is in the first one. */
  sentAt: 'sent-at',
  /** Wall clock, ms, when a redrive last moved it. `sentAt` stays, since a repeated move is told by it. */
  redrivenAt: 'redriven-at',
  /** Grows within an ordered queue. */
  sequence: 'sequence',
  /** From 0, the lowest. */
  priority: 'priority',
  deduplicationId: 'deduplication-id',
  publisher: 'publisher',
  /** JSON, see dead-letter.ts. */
  deadLetters: 'dead-letters',
  /** Names one move between queues, so that it happens once. */
  movedFrom: 'moved-from',
  /** Consumers that gave the message back have left it for others: as a protocol encodes it. */
  leftAnnotations: 'left-annotations',
  /** The exchange and the routing key of a message that crosses between protocols that have them. Never stored. */
  publishedExchange: 'published-exchange',
  publishedKey: 'published-key',
  /** See header-types.ts. Never stored. */
  headerTypes: 'header-types',
} as const

/**
 * Selectors find the client id of whoever published the message by this name, which no application has.
 * [Jakarta Messaging 3.1 section 3.5.10]
 */
export const PUBLISHER_PROPERTY = 'JMS_Robust_ClientID'

/** A token that begins so is for a repetition to come: the message itself is none, whatever was sent before it. */
export const FIRST_TIME = '+'

/** A message is remembered by the token that its repetition would have, so one that is sent for the first time is never found. */
export function repeatedToken(token: string): string {
  return token.startsWith(FIRST_TIME) ? token.slice(FIRST_TIME.length) : token
}

type WithHeaders = Pick<NewRecord, 'headers'>

export function headerOf({ headers }: WithHeaders, name: string): Uint8Array | undefined {
  for (let i = 0; i < headers.length; i++) {
    const header = headers[i] as RecordHeader
    if (header[0] === name) return header[1]
  }
  return undefined
}

export function textHeader(record: WithHeaders, name: string): string | undefined {
  const value = headerOf(record, name)
  return value && textOf(value)
}

/** Undefined: the protocol that published it has no exchanges, or is the one that reads it. */
export function publishedPlaceOf(
  record: WithHeaders,
): { readonly exchange: string; readonly routingKey: string } | undefined {
  const exchange = textHeader(record, HEADER.publishedExchange)
  if (exchange === undefined) return undefined
  return { exchange, routingKey: textHeader(record, HEADER.publishedKey) ?? '' }
}

/** Undefined when it is absent or no number. */
export function numberHeader(record: WithHeaders, name: string): number | undefined {
  const bytes = headerOf(record, name)
  if (bytes === undefined) return undefined
  const value = numberOf(bytes)
  return Number.isFinite(value) ? value : undefined
}

/** The record with these headers instead of any of the same names; undefined takes one away. */
export function withHeaders<R extends NewRecord>(
  record: R,
  changes: Readonly<Record<string, string | undefined>>,
): R {
  const headers = record.headers.filter((header) => !Object.hasOwn(changes, header[0]))
  for (const name in changes) {
    const value = changes[name]
    if (value !== undefined) headers.push([name, utf8(value)])
  }
  return { ...record, headers }
}

/** A cheaper `withHeaders`, for one header. */
export function withHeader(record: NewRecord, header: RecordHeader): NewRecord {
  const { timestamp, key, value } = record
  const others =
    headerOf(record, header[0]) === undefined
      ? record
      : withHeaders(record, { [header[0]]: undefined })
  // `push` would leave room for sixteen more in every record that a queue keeps.
  return {
    timestamp,
    key,
    value,
    headers: others.headers.toSpliced(others.headers.length, 0, header),
  }
}

/**
 * Reads a record of a stream. Kafka's producers write streams too, and can put any bytes into the headers that brokers
 * keep for themselves: a record that cannot be read with those headers is read without them.
 */
export function readUntrusted<R extends NewRecord, T>(record: R, read: (record: R) => T): T {
  try {
    return read(record)
  } catch {
    return read({ ...record, headers: record.headers.filter(([name]) => isForeign(name)) })
  }
}

export function recordBytes({ key, value, headers }: NewRecord): number {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0)
  for (let i = 0; i < headers.length; i++) {
    const header = headers[i] as RecordHeader
    bytes += header[0].length + header[1].length
  }
  return bytes
}

/** The limit of a queue counts the body alone, as in RabbitMQ. */
export function bodyBytesOf({ value }: NewRecord): number {
  return value?.length ?? 0
}

/** A dead letter keeps the time when it was sent, and a redrive sends it anew. Wall clock, ms. */
export function lastSentAtMs(record: WithHeaders & Pick<NewRecord, 'timestamp'>): number {
  const firstMs = numberHeader(record, HEADER.sentAt)
  if (firstMs === undefined) return record.timestamp
  return numberHeader(record, HEADER.redrivenAt) ?? firstMs
}
