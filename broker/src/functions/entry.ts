/** A message that a queue has looked at and that is not done yet. What was not looked at costs no memory. */
import type { NewRecord } from '@robust/storage-adapters'
import { HEADER, headerOf, withHeaders } from '../core/queues/headers.ts'
import { BESIDE_LOG, type Lease } from '../core/queues/receipt.ts'
import { bounded } from './queue-keys.ts'

export type EntryState =
  /** It may be given to a consumer. */
  | 'ready'
  /** It may not yet: its group is busy. */
  | 'parked'
  | 'leased'
  /** Put off until `untilMs`, as after a failure. */
  | 'waiting'
  /** On its way to another queue. */
  | 'leaving'

export type LeavingReason = 'deliveries' | 'expired' | 'rejected' | 'overflow' | 'redrive'

/**
 * A class, not a literal: once a number of a literal outgrows 31 bits, as times do, V8's optimized code may go on making objects
 * of the outdated shape, and each of them is converted when it is first read.
 */
export class Entry {
  readonly level: number
  readonly offset: number
  readonly group: string
  readonly bytes: number
  readonly bodyBytes: number
  /** These two are its `Life`. */
  readonly expiresAtMs: number
  readonly agesFromMs: number
  state: EntryState = 'ready'
  /** Place in the order of delivery: the offset, or the end of the log at the time when its group came back. */
  turn: number
  /** Decides between groups that came back at the same end of the log: the lowest is first. */
  round = 0
  deliveries = 0
  /** The owner before may have given it out, and left no word of it. */
  wasGiven = false
  firstDeliveredAtMs = 0
  /** The last one that was given. It has ended unless the state is `leased`. */
  lease: Lease | undefined
  /** End of the lease, or of the wait; wall clock, ms. Infinity: while the consumer is there. */
  untilMs = 0
  /** How far ahead a finite `untilMs` was when it was set, by the same clock. 0: not known. */
  lengthMs = 0
  /** The consumer that has the lease; undefined for receivers that come and go. */
  consumer: string | undefined
  /** In the list of what the consumer has. */
  position = 0
  reason: LeavingReason | undefined
  /** There is a key for it. */
  stored = false
  /** Its record is in that key, since the log was trimmed past it, or it never was in the log. */
  kept = false
  /** The message itself while only this owner has it: nothing of it is stored, and it is lost with the owner. */
  record: NewRecord | undefined
  /** Epoch of the owner that took it beside the log. Receipts from before are for others at the same offset. */
  bornIn = 0

  constructor(
    place: Pick<Entry, 'level' | 'offset' | 'group' | 'bytes' | 'expiresAtMs'> &
      Partial<Pick<Entry, 'bodyBytes' | 'agesFromMs'>>,
  ) {
    this.level = place.level
    this.offset = place.offset
    this.group = bounded(place.group)
    this.bytes = place.bytes
    this.bodyBytes = place.bodyBytes ?? place.bytes
    this.expiresAtMs = place.expiresAtMs
    this.agesFromMs = place.agesFromMs ?? -1
    this.turn = place.offset
  }
}

/** The record as others than its protocol read it: one that was not stored when it came was given no id then. */
export function identified(
  record: NewRecord,
  queueId: number,
  { bornIn, offset }: Pick<Entry, 'bornIn' | 'offset'>,
): NewRecord {
  if (bornIn === 0 || headerOf(record, HEADER.messageId) !== undefined) return record
  const messageId = `${queueId}-${bornIn}-${offset - BESIDE_LOG}`
  return withHeaders(record, { [HEADER.messageId]: messageId })
}

/** Higher priority first, then as they came. */
export function compareEntries(a: Entry, b: Entry): number {
  return b.level - a.level || a.offset - b.offset
}

/** A place in the order in which messages of one priority may be given out. */
export type Turn = Pick<Entry, 'turn' | 'round' | 'offset'>

export function compareTurns(a: Turn, b: Turn): number {
  return a.turn - b.turn || a.round - b.round || a.offset - b.offset
}

interface StoredEntry {
  readonly g?: string
  readonly b: number
  /** The bytes of the body; older brokers do not say. */
  readonly v?: number
  readonly x?: number
  /** Its age counts from then; older brokers have the retention in `x`. */
  readonly a?: number
  readonly d?: number
  readonly f?: number
  /** An owner before may have given it out; older brokers do not say. */
  readonly o?: 1
  readonly l?: readonly [epoch: number, number: number]
  readonly u?: number
  /** The length of the lease or the wait; older brokers do not say. */
  readonly n?: number
  readonly w?: 1
  readonly c?: string
  readonly r?: LeavingReason
  /** The turn of a message that came into no log, and the epoch of the owner that took it. */
  readonly t?: readonly [turn: number, bornIn: number]
}

export function encodeEntry(entry: Entry): Uint8Array {
  const { group, bytes, expiresAtMs, deliveries, firstDeliveredAtMs, lease, untilMs, reason } =
    entry
  const holds = (entry.state === 'leased' || entry.state === 'waiting') && untilMs < Infinity
  const stored: StoredEntry = {
    b: bytes,
    v: entry.bodyBytes,
    ...(group !== '' && { g: group }),
    ...(expiresAtMs > 0 && { x: expiresAtMs }),
    ...(entry.agesFromMs >= 0 && { a: entry.agesFromMs }),
    ...(deliveries > 0 && { d: deliveries, f: firstDeliveredAtMs }),
    ...(entry.wasGiven && { o: 1 as const }),
    ...(lease !== undefined && { l: [lease.epoch, lease.number] as const }),
    ...(holds && { u: untilMs, n: entry.lengthMs }),
    ...(entry.state === 'waiting' && { w: 1 as const }),
    ...(holds && entry.consumer !== undefined && { c: entry.consumer }),
    ...(reason !== undefined && { r: reason }),
    ...(entry.bornIn > 0 && { t: [entry.turn, entry.bornIn] as const }),
  }
  return Buffer.from(JSON.stringify(stored))
}

/**
 * A lease that was bound to a consumer is over, since the owner that knew the consumer is gone, unless it was handed over:
 * then it has an end.
 */
export function decodeEntry(
  { level, offset }: Pick<Entry, 'level' | 'offset'>,
  value: Uint8Array,
): Entry {
  const stored = JSON.parse(Buffer.from(value).toString()) as StoredEntry
  const entry = new Entry({
    level,
    offset,
    group: stored.g ?? '',
    bytes: stored.b,
    bodyBytes: stored.v ?? stored.b,
    expiresAtMs: stored.x ?? 0,
    agesFromMs: stored.a ?? -1,
  })
  entry.deliveries = stored.d ?? 0
  entry.firstDeliveredAtMs = stored.f ?? 0
  entry.wasGiven = stored.o === 1
  if (stored.l !== undefined) entry.lease = { epoch: stored.l[0], number: stored.l[1] }
  entry.untilMs = stored.u ?? 0
  entry.lengthMs = stored.n ?? 0
  entry.consumer = stored.c
  entry.reason = stored.r
  if (stored.t !== undefined) [entry.turn, entry.bornIn] = stored.t
  entry.stored = true
  if (stored.r !== undefined) entry.state = 'leaving'
  else if (stored.u !== undefined) entry.state = stored.w === 1 ? 'waiting' : 'leased'
  return entry
}
