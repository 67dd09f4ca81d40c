/**
 * Messages as log records. Shared headers carry what every protocol understands; `<protocol>-properties`
 * holds the protocol's own bytes, verbatim.
 */
import type { NewRecord, RecordHeader, StoredRecord } from '@robust/storage-adapters'
import { type Message, MOVE_TOKEN, type QoS } from './message.ts'
import { unqualified } from './tenants.ts'
import { textOf, utf8 } from './text-bytes.ts'

const NO_BYTES = new Uint8Array(0)

/** Messages that no protocol wrote: their properties are headers for all, see message-mappings.ts. */
export const NEUTRAL = 'headers'
const PROPERTIES = '-properties'

const MESSAGE_ID = 'message-id'
const MOVED_FROM = 'moved-from'

/** The header that becomes the record's key. */
const KEY = 'key'

/**
 * In a topic's log, where other protocols read it too: `shared` are the headers that all understand. Its address is the
 * key, unless it brings one, so that compaction keeps the newest message of each address.
 */
export function toKeyedRecord(message: Message, shared: readonly RecordHeader[] = []): NewRecord {
  const record = toReadableRecord(message)
  if (shared.length === 0) return { ...record, key: utf8(unqualified(message.address)) }
  const key = shared.findLast(([name]) => name === KEY)?.[1] ?? utf8(unqualified(message.address))
  // The record has the token as its id already.
  const isToken = ([name, value]: RecordHeader): boolean =>
    name === MESSAGE_ID && message.token !== '' && textOf(value) === message.token
  const foreign = shared.filter((one) => one[0] !== KEY && isForeign(one[0]) && !isToken(one))
  if (message.token !== '' && foreign.some(([name]) => name === MESSAGE_ID)) {
    // Its own id counts; the token is the last header.
    return {
      ...record,
      key,
      headers: [...record.headers.with(-1, [MOVED_FROM, utf8(message.token)]), ...foreign],
    }
  }
  return { ...record, key, headers: [...record.headers, ...foreign] }
}

/** It was published to an address: a protocol that writes whole batches gives its records no such headers. */
export function cameByAddress({ headers }: Pick<StoredRecord, 'headers'>): boolean {
  const first = headers[0]
  // An exchange that leads to a stream gives its messages no address.
  return first?.[0] === 'address' && headers[1]?.[0] === 'delivery' && first[1].length !== 0
}

/** Set by brokers only: nobody may bring them along. */
const OWN: ReadonlySet<string> = new Set([
  'address',
  'delivery',
  'publisher',
  'expires-at',
  'subscription',
  'sequence',
  'sent-at',
  'redriven-at',
  'dead-letters',
  MOVED_FROM,
  'left-annotations',
  'published-exchange',
  'published-key',
  'header-types',
  'transaction-checks',
  'transaction-check-at',
])

/**
 * Makes a record that other protocols read too, as in a queue: `shared` are the headers that all of them understand,
 * and those of the user. A token tells an exactly-once message that is sent again.
 */
export function toSharedRecord(message: Message, shared: readonly RecordHeader[]): NewRecord {
  const record = toReadableRecord(message)
  if (shared.length === 0 && message.token === '') return record
  // Its own id counts, rather than the token.
  const hasId = message.token !== '' && shared.some(([name]) => name === MESSAGE_ID)
  const headers = hasId
    ? record.headers.filter(([name]) => name !== MESSAGE_ID)
    : [...record.headers]
  for (const header of shared) {
    const [name] = header
    if (isForeign(name)) headers.push(header)
  }
  if (message.token !== '' && !isMove(message)) headers.push([MOVED_FROM, utf8(message.token)])
  return { ...record, headers }
}

/** Whether others than brokers may give a message this header. */
export function isForeign(name: string): boolean {
  return !OWN.has(name) && !name.endsWith(PROPERTIES)
}

/**
 * Clients read these records as they are, so names are those within the tenant. The properties of a message that no protocol
 * wrote are left out: the headers say the same.
 */
function toReadableRecord(message: Message): NewRecord {
  const record = namedRecord(message, unqualified(message.address), unqualified(message.publisher))
  // The token is the last header.
  if (isMove(message)) record.headers.splice(-1, 1, [MOVED_FROM, utf8(message.token)])
  if (message.protocol !== NEUTRAL) return record
  const own = propertiesOf(NEUTRAL)
  return { ...record, headers: record.headers.filter(([name]) => name !== own) }
}

function isMove({ token }: Message): boolean {
  return token.startsWith(MOVE_TOKEN)
}

/** `identifiers`: of the matching subscriptions, for a record in a session's inbox. */
export function toRecord(message: Message, identifiers: readonly number[] = []): NewRecord {
  const record = namedRecord(message, message.address, message.publisher)
  for (const identifier of identifiers)
    record.headers.push(['subscription', utf8(String(identifier))])
  return record
}

function namedRecord(message: Message, address: string, publisher: string) {
  const to = known(addresses, 'address', address)
  const delivery = DELIVERIES[message.qos | (message.retain ? 4 : 0)] as RecordHeader
  const properties: RecordHeader = [propertiesOf(message.protocol), message.properties]
  // `push` would leave room for sixteen more.
  const headers =
    publisher === ''
      ? [to, delivery, properties]
      : [to, delivery, properties, known(publishers, 'publisher', publisher)]
  if (message.expiresAtMs !== 0) headers.push(['expires-at', utf8(String(message.expiresAtMs))])
  if (message.token !== '') headers.push(['message-id', utf8(message.token)])
  return { timestamp: message.timestampMs, key: null, value: message.payload, headers }
}

export interface InboxEntry {
  readonly offset: number
  readonly message: Message
  readonly identifiers: readonly number[]
}

/** Copies what it keeps, since a record is a view into a whole batch, unless `copy` is another function. */
export function fromRecord(record: StoredRecord, copy = copyOf): InboxEntry {
  const message = {
    address: '',
    qos: 0 as QoS,
    retain: false,
    payload: copy(record.value ?? NO_BYTES),
    protocol: '',
    properties: NO_BYTES as Uint8Array,
    timestampMs: record.timestamp,
    expiresAtMs: 0,
    publisher: '',
    token: '',
  }
  const identifiers: number[] = []
  for (const [name, value] of record.headers) {
    if (name === 'address') message.address = textOf(value)
    else if (name === 'delivery') {
      const bits = value[0] ?? 0
      message.qos = (bits & 3) as QoS
      message.retain = (bits & 4) !== 0
    } else if (name === 'publisher') message.publisher = textOf(value)
    else if (name === 'expires-at') message.expiresAtMs = Number(textOf(value))
    else if (name === 'message-id') message.token = textOf(value)
    else if (name === 'subscription') identifiers.push(Number(textOf(value)))
    else if (name.endsWith(PROPERTIES)) {
      message.protocol = name.slice(0, -PROPERTIES.length)
      message.properties = copy(value)
    }
  }
  return { offset: record.offset, message, identifiers }
}

/** By qos, with 4 more when the message is retained. */
const DELIVERIES: readonly RecordHeader[] = Array.from({ length: 8 }, (_, bits) => [
  'delivery',
  Uint8Array.of(bits),
])

const propertyNames = new Map<string, string>()

/** The header of a record that has the properties. Joined once: a new text for each message would be flattened for each. */
export function propertiesOf(protocol: string): string {
  let name = propertyNames.get(protocol)
  if (name === undefined) {
    name = `${protocol}${PROPERTIES}`
    propertyNames.set(protocol, name)
  }
  return name
}

/** The reverse of `propertiesOf`; undefined for any other header. */
export function protocolOfProperties(header: string): string | undefined {
  return header.endsWith(PROPERTIES) ? header.slice(0, -PROPERTIES.length) : undefined
}

const KNOWN_TEXTS_MAX = 1_024
const KNOWN_TEXT_LENGTH_MAX = 256
const addresses = new Map<string, RecordHeader>()
const publishers = new Map<string, RecordHeader>()

/** The headers of texts that come again and again: addresses, publishers. */
function known(headers: Map<string, RecordHeader>, name: string, value: string): RecordHeader {
  if (value.length > KNOWN_TEXT_LENGTH_MAX) return [name, utf8(value)]
  let header = headers.get(value)
  if (header === undefined) {
    header = [name, utf8(value)]
    if (headers.size >= KNOWN_TEXTS_MAX) headers.clear()
    headers.set(value, header)
  }
  return header
}

function copyOf(value: Uint8Array): Uint8Array {
  return Uint8Array.prototype.slice.call(value)
}
