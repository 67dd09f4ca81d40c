/**
 * Messages that wait for their time: keys of the shard that sort by it. Only those that are due soon are in memory, so
 * that millions may wait; when its time comes a message moves to its lane, and to who waits for it, in one commit.
 * Nothing is early, lost or twice when the owner changes.
 */
import {
  decodeRecordBatch,
  encodeRecordBatch,
  type NewRecord,
  type StorageAdapter,
  scanPage,
} from '@robust/storage-adapters'
import { REPLY_BYTES } from '../core/limits.ts'
import { HEADER, headerOf, withHeaders } from '../core/queues/headers.ts'
import type { Delayed } from '../core/queues/queue-requests.ts'
import type { Stamp } from '../core/queues/stamps.ts'
import type { ShardWriter } from '../core/shard-writer.ts'
import { SortedList } from '../core/sorted-list.ts'
import { rangeOf } from '../core/stored.ts'
import { padded } from './queue-keys.ts'

export interface DelayOptions {
  readonly prefix: string
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
}

interface Waiting {
  readonly key: string
  readonly dueAtMs: number
  /** The record as it is stored: one object, where a record is many to the garbage collector. */
  readonly batch: Uint8Array
}

const WINDOW_MAX = 4_096
const WINDOW_BYTES_MAX = 8 * 1024 * 1024
const LISTED_MAX = 512
/** Read at once: while they are taken over nobody is served. */
const PAGE = 128

export class Delay {
  readonly #options: DelayOptions
  /** Everything that waits and sorts before `#horizon`. */
  readonly #window = new SortedList<Waiting>((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0))
  #windowBytes = 0
  /** Keys from this on are in storage only; undefined: none is. */
  #horizon: string | undefined
  #sequence = 0
  #loading: Promise<void> | undefined
  /** Messages that were added behind the window while it is being filled: the search may not have seen them. */
  #added: Map<string, Waiting> | undefined
  #cancelling: Promise<unknown> = Promise.resolve()
  count = 0

  constructor(options: DelayOptions) {
    this.#options = options
  }

  /** `count`: as it was stored. */
  async load(count: number): Promise<void> {
    this.count = count
    this.#horizon = this.#options.prefix
    await this.#fill()
  }

  /** When the next message is due; undefined: none waits. Wall clock, ms. */
  get nextDueAtMs(): number | undefined {
    const first = this.#window.first
    if (first !== undefined) return first.dueAtMs
    return this.#horizon === undefined ? undefined : dueOf(this.#horizon, this.#options.prefix)
  }

  /** When the last message in memory is due that has no time of its own; 0: there is none. Wall clock, ms. */
  lastUntimedAtMs(): number {
    for (let at = this.#window.size - 1; at >= 0; at--) {
      const { batch, dueAtMs } = this.#window.at(at) as Waiting
      if (headerOf(recordOf(batch), HEADER.deliverAt) === undefined) return dueAtMs
    }
    return 0
  }

  get inMemory(): number {
    return this.#window.size
  }

  /** Stages it. Returns what it can be cancelled by. It replaces one of the same time and stamp, though `count` grows. */
  add(record: NewRecord, wantedAtMs: number, stamp?: Stamp): string {
    // Clients choose the time. One of more digits than a key has would sort before earlier ones, and hold them up.
    const dueAtMs = Math.min(wantedAtMs, Number.MAX_SAFE_INTEGER)
    const { writer, prefix } = this.#options
    const { origin, number } = stamp ?? { origin: writer.epoch, number: this.#sequence++ }
    const suffix = `${padded(Math.max(0, Math.round(dueAtMs)))}/${padded(origin)}${padded(number)}`
    const key = `${prefix}${suffix}`
    const batch = encodeRecordBatch([record], { baseOffset: 0, leaderEpoch: 0 })
    writer.put(key, batch)
    this.count++
    if (this.#isInWindow(key)) {
      this.#remember({ key, dueAtMs, batch })
      this.#shrink()
    } else {
      this.#added?.set(key, { key, dueAtMs, batch })
    }
    return suffix
  }

  /** Stages the removal of everything that is due until then; the records, the earliest first, each with its time. */
  takeDue(untilMs: number, max: number): NewRecord[] {
    return this.startDue(untilMs, max).map(({ handle, record }) => {
      this.finishDue(handle)
      if (headerOf(record, HEADER.deliverAt) !== undefined) return record
      return withHeaders(record, { [HEADER.deliverAt]: String(dueOf(handle, '')) })
    })
  }

  /** Hands out due messages to a caller that says when each is done: until then it stays stored. */
  startDue(nowMs: number, max: number): { readonly handle: string; readonly record: NewRecord }[] {
    const due: { handle: string; record: NewRecord }[] = []
    for (let first = this.#window.first; first !== undefined; first = this.#window.first) {
      if (first.dueAtMs > nowMs || due.length >= max) break
      const record = recordOf(first.batch)
      this.#forget(first)
      due.push({ handle: first.key.slice(this.#options.prefix.length), record })
    }
    return due
  }

  /** Stages the removal of what was taken so. */
  finishDue(handle: string): void {
    this.#options.writer.delete(`${this.#options.prefix}${handle}`)
    this.count--
  }

  /** Resolves when everything that is due soon is in memory. Rejects with a StorageError. */
  refill(): Promise<void> {
    const isHalfFull =
      this.#window.size > WINDOW_MAX / 2 || this.#windowBytes > WINDOW_BYTES_MAX / 2
    if (this.#horizon === undefined || isHalfFull) return Promise.resolve()
    this.#loading ??= this.#fill().finally(() => {
      this.#loading = undefined
    })
    return this.#loading
  }

  /** Stages it. False: there is none, it is not the one that is meant, or its time has come. */
  cancel(handle: string, isMeant?: (record: NewRecord) => boolean): Promise<boolean> {
    const cancelled = this.#cancelling.then(() => this.#cancel(handle, isMeant))
    this.#cancelling = cancelled.catch(() => undefined)
    return cancelled
  }

  async #cancel(handle: string, isMeant?: (record: NewRecord) => boolean): Promise<boolean> {
    if (!/^\d{16}\/\d{32}$/.test(handle)) return false
    const { prefix, writer, storage } = this.#options
    const key = `${prefix}${handle}`
    await this.#loading
    if (!this.#isInWindow(key)) {
      await this.#committed()
      const stored = await storage.get(writer.shard, key)
      if (stored === undefined || isMeant?.(recordOf(stored)) === false) return false
      await this.#loading
    }
    if (this.#isInWindow(key)) {
      const waiting = this.#find(key)
      if (waiting === undefined || isMeant?.(recordOf(waiting.batch)) === false) return false
      this.#forget(waiting)
    }
    writer.delete(key)
    this.count--
    return true
  }

  /** Lists as many as fit in one answer. */
  async list(after: string, max: number): Promise<Delayed[]> {
    const { prefix, writer, storage } = this.#options
    const { to } = rangeOf(prefix)
    const from = after === '' ? prefix : `${prefix}${after}\0`
    const limit = Math.min(max, LISTED_MAX)
    const request = { shard: writer.shard, from, to, limit, bytesMax: REPLY_BYTES }
    const { entries } = await scanPage(storage, request)
    return entries.map(({ key, value }) => ({
      handle: key.slice(prefix.length),
      dueAtMs: dueOf(key, prefix),
      record: recordOf(value),
    }))
  }

  /** Stages the removal of all. */
  purge(): void {
    const { prefix, writer } = this.#options
    const { from, to } = rangeOf(prefix)
    // Storage would go through all that was here before, deleted or not.
    if (this.#horizon === undefined) for (const { key } of this.#window) writer.delete(key)
    else writer.deleteRange(from, to)
    this.#window.clear()
    this.#windowBytes = 0
    this.#horizon = undefined
    this.#added?.clear()
    this.count = 0
  }

  /** Reads what comes after the window, until it is full or nothing is left. */
  async #fill(): Promise<void> {
    this.#added = new Map()
    try {
      await this.#readOn()
    } finally {
      // The pages before a failed one have moved the horizon past some of these.
      for (const waiting of this.#added.values()) {
        if (this.#isInWindow(waiting.key)) this.#remember(waiting)
      }
      this.#added = undefined
      this.#shrink()
    }
  }

  async #readOn(): Promise<void> {
    const { prefix, writer, storage } = this.#options
    const { to } = rangeOf(prefix)
    // A message that left the window before it was stored would not be found.
    await this.#committed()
    while (this.#horizon !== undefined) {
      if (this.#window.size >= WINDOW_MAX || this.#windowBytes >= WINDOW_BYTES_MAX) break
      const from = this.#horizon
      const page = await scanPage(storage, { shard: writer.shard, from, to, limit: PAGE })
      // Moved meanwhile by what came before it, or all was purged: look again.
      if (this.#horizon !== from) continue
      for (const { key, value } of page.entries) {
        this.#remember({ key, dueAtMs: dueOf(key, prefix), batch: value })
      }
      this.#horizon = page.next
    }
  }

  #committed(): Promise<void> {
    return new Promise((resolve) => this.#options.writer.onCommit(() => resolve()))
  }

  #isInWindow(key: string): boolean {
    return this.#horizon === undefined || key < this.#horizon
  }

  #remember(waiting: Waiting): void {
    if (this.#find(waiting.key) !== undefined) return
    this.#window.add(waiting)
    this.#windowBytes += waiting.batch.length
  }

  #forget(waiting: Waiting): void {
    this.#window.delete(waiting)
    this.#added?.delete(waiting.key)
    this.#windowBytes -= waiting.batch.length
  }

  /** The messages that are due last leave memory when there are too many. */
  #shrink(): void {
    while (this.#window.size > WINDOW_MAX || this.#windowBytes > WINDOW_BYTES_MAX) {
      const last = this.#window.at(this.#window.size - 1)
      if (last === undefined || this.#window.size === 1) return
      this.#forget(last)
      this.#horizon = last.key
      this.#added?.set(last.key, last)
    }
  }

  #find(key: string): Waiting | undefined {
    const probe = { key, dueAtMs: 0, batch: EMPTY }
    return this.#window.get(probe)
  }
}

const EMPTY = new Uint8Array(0)

/** Throws what the codec throws of damage. */
function recordOf(batch: Uint8Array): NewRecord {
  const [record] = decodeRecordBatch(batch)
  if (record === undefined) throw new Error('a delayed message has no record')
  return record
}

function dueOf(key: string, prefix: string): number {
  return Number(key.slice(prefix.length, prefix.length + 16))
}
