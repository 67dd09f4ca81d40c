/**
 * How RocketMQ names what is here. To its clients the cluster is up to three brokers that all have every queue, and a
 * queue's number is that of the partition: whoever loses the one tries the next. Only the first one is read from, so
 * that consumers see each queue once.
 */

import type { Wide } from './codec/stored-message.ts'
import { KEY_CHARACTERS_MAX } from './limits.ts'

export const CLUSTER = 'DefaultCluster'
/** Sorted by clients in this order. */
export const BROKER_NAMES = ['robust-0', 'robust-1', 'robust-2'] as const
/** That consumers read from. */
export const READ_NAME = BROKER_NAMES[0]
/** Clients ask for its route when theirs is unknown: topics make themselves as it is. */
export const TEMPLATE_TOPIC = 'TBW102'
/** Clients send their traces there, but only if it has a route already. */
export const TRACE_TOPIC = 'RMQ_SYS_TRACE_TOPIC'
/** Messages of transactions that no producer has decided in time go there. */
export const UNDECIDED_TOPIC = 'TRANS_CHECK_MAX_TIME_TOPIC'

const RETRY = '%RETRY%'
const DEAD_LETTERS = '%DLQ%'

export function retryTopicOf(group: string): string {
  return `${RETRY}${group}`
}

export function deadLetterTopicOf(group: string): string {
  return `${DEAD_LETTERS}${group}`
}

/** The group whose retries they are; undefined: it is a topic of another kind. */
export function groupOfRetries(topic: string): string | undefined {
  return topic.startsWith(RETRY) ? topic.slice(RETRY.length) : undefined
}

/** Producers of version 5 have no groups: those of a topic are one. */
export function producersOf(topic: string): string {
  return `producers of ${topic}`
}

const NAME = /^[%|\w-]+$/

export function isName(name: string, charactersMax: number): boolean {
  return name.length <= charactersMax && NAME.test(name)
}

/** NUL parts the names in a key, and storage refuses half of a surrogate pair. */
export function fitsKey(name: string): boolean {
  return name.length <= KEY_CHARACTERS_MAX && !/[\0\p{Surrogate}]/u.test(name)
}

/** The place of a message. `mark`: of its topic, 11 bits; who knows the name can check it. */
export interface Position {
  readonly mark: number
  readonly partition: number
  readonly offset: number
}

const OFFSET_HIGH_BITS = 6
const PARTITION_BITS = 14
const MARK_BITS = 11

export function markOf(topic: string): number {
  let hash = 0
  for (let at = 0; at < topic.length; at++) hash = (hash * 31 + topic.charCodeAt(at)) | 0
  return (hash ^ (hash >>> MARK_BITS)) & ((1 << MARK_BITS) - 1)
}

/** 63 bits: offsets up to 2^38. Clients take it for a place in a file, and bring it back. */
export function encodePosition({ mark, partition, offset }: Position): Wide {
  const high = Math.floor(offset / 2 ** 32) & ((1 << OFFSET_HIGH_BITS) - 1)
  const place = (mark << PARTITION_BITS) | partition
  return { high: (place << OFFSET_HIGH_BITS) | high, low: offset >>> 0 }
}

export function decodePosition({ high, low }: Wide): Position {
  const place = high >>> OFFSET_HIGH_BITS
  return {
    mark: place >>> PARTITION_BITS,
    partition: place & ((1 << PARTITION_BITS) - 1),
    offset: (high & ((1 << OFFSET_HIGH_BITS) - 1)) * 2 ** 32 + low,
  }
}

/** Undefined: it is no whole number of 63 bits. */
export function wideOf(text: string): Wide | undefined {
  if (!/^\d{1,19}$/.test(text)) return undefined
  const value = BigInt(text)
  if (value >> 63n !== 0n) return undefined
  return { high: Number(value >> 32n), low: Number(value & 0xffff_ffffn) }
}

/** An address of four bytes, or of sixteen, and the port in four. */
export function hostBytes(address: string, port: number): Buffer {
  const ip = addressBytes(address.replace(/^::ffff:/i, '').replace(/%.*$/, ''))
  const bytes = Buffer.alloc(ip.length + 4)
  bytes.set(ip)
  bytes.writeUInt32BE(port, ip.length)
  return bytes
}

const LOOPBACK = [127, 0, 0, 1]

/** A name instead of an address stands for this machine. */
function addressBytes(address: string): readonly number[] {
  const numbers = address.split('.').map(Number)
  if (numbers.length === 4 && numbers.every((each) => each >= 0 && each < 256)) return numbers
  if (!address.includes(':')) return LOOPBACK
  const [head = '', tail] = address.split('::')
  const front = groupsIn(head)
  const back = tail === undefined ? [] : groupsIn(tail)
  const missing = 8 - front.length - back.length
  if (missing < 0 || (tail === undefined && missing > 0)) return LOOPBACK
  const groups = [...front, ...Array.from({ length: missing }, () => 0), ...back]
  return groups.flatMap((group) => [(group >> 8) & 0xff, group & 0xff])
}

function groupsIn(text: string): number[] {
  return text === '' ? [] : text.split(':').map((group) => Number.parseInt(group, 16))
}

/** The place in an id that a broker gave; undefined: it is none. */
export function wideIn(messageId: string): Wide | undefined {
  if (!/^([\da-f]{32}|[\da-f]{56})$/i.test(messageId)) return undefined
  const place = Buffer.from(messageId.slice(-16), 'hex')
  return { high: place.readUInt32BE(0), low: place.readUInt32BE(4) }
}

/** The id that a broker gives a message: its address, and the place of the message. */
export function messageIdOf(host: Buffer, { high, low }: Wide): string {
  const id = Buffer.allocUnsafe(host.length + 8)
  id.set(host)
  id.writeUInt32BE(low, id.writeUInt32BE(high, host.length))
  return id.toString('hex').toUpperCase()
}
