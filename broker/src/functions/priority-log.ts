/**
 * The messages of a queue of one priority: a log, how far it has been looked through, and what is known of
 * the messages before that.
 *
 * Stored are: `next`, below which every message is done unless there is an entry for it, and the entries. So a
 * message that is taken and acknowledged in order costs no key at all, one that is leased for sure costs one,
 * and what was not looked at yet is only in the log, however much it is. Messages that may be lost with the owner are
 * beside the log, each with an entry that has the message itself, and are stored when the owner hands the queue over.
 * Long, and one idea: one priority of a queue.
 */
import {
  decodeRecordBatch,
  encodeRecordBatch,
  type NewRecord,
  type Operation,
  PagedMap,
  type StorageAdapter,
  type StoredRecord,
} from '@robust/storage-adapters'
import { DueHeap } from '../core/due-heap.ts'
import { bodyBytesOf } from '../core/queues/headers.ts'
import { BESIDE_LOG } from '../core/queues/receipt.ts'
import type { ShardWriter } from '../core/shard-writer.ts'
import { SortedList } from '../core/sorted-list.ts'
import { compareTurns, Entry, encodeEntry } from './entry.ts'
import type { QueueKeys } from './queue-keys.ts'
import { RecordCache } from './record-cache.ts'

export interface MemoryBudget {
  bytesLeft: number
}

export interface LaneOptions {
  readonly level: number
  readonly keys: QueueKeys
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly memory: MemoryBudget
}

const READ_BYTES = 256 * 1024
const CACHE_BYTES = 2 * 1024 * 1024
/** Offsets that a search covers in memory at once. */
const SPAN_MAX = 256
/** And of what one read gives. */
const READ_MAX = 1_024
/** Done messages before the log is trimmed: one delete for many. */
const TRIM_RECORDS = 256
/** A log that is held up by no more messages than these, over so many that are done, goes on without them. */
const KEPT_MAX = 256
const KEPT_SPAN_MIN = 16_384
/** A stored entry takes about so much with its key, beside its group. */
const ENTRY_BYTES = 160

/** Messages from one offset up to another, in order; some of them may be done. */
export interface Span {
  readonly records: readonly StoredRecord[]
  readonly end: number
}

export class PriorityLog {
  readonly level: number
  readonly log: string
  /** Offset of the first message that was not looked at. */
  next = 0
  /** The offset after the last message that may be given out. */
  end = 0
  readonly entries = new PagedMap<Entry>()
  readonly ready = new SortedList<Entry>(compareTurns)
  /** Offsets of messages whose lease or wait ends; of what is done meanwhile, too. */
  readonly due = new DueHeap<number>()
  /** Messages from `next` on that are done. */
  readonly gone = new Set<number>()
  readonly #options: LaneOptions
  readonly #cache = new RecordCache(CACHE_BYTES)
  /** Messages further on: those that selectors have found, and new ones. */
  readonly #found = new RecordCache(CACHE_BYTES)
  /** Messages that are on their way to keys of their own. */
  readonly #keeping = new Map<number, NewRecord>()
  /** Selectors look for messages wherever they are. */
  isSearched = false
  #changed = new Set<Entry>()
  readonly #deletions: string[] = []
  readonly #additions: Operation[] = []
  /** Entries from `next` on: what expired or leaves before its turn, or was leased by the owner before. */
  readonly #ahead = new Set<Entry>()
  /** Offsets of entries below `next`, in order, from `#orderHead` on: who holds up the log. */
  #order: number[] = []
  #orderHead = 0
  /** Position in it before which every entry has a key. */
  #checkedTo = 0
  #storedNext = 0
  #doneTo = 0
  #trimmedTo = 0
  #storedEnd = 0
  #rounds = 0
  /** An owner before may have given out messages below this offset. */
  #givenBefore = 0
  /** Messages below this offset may be given out: the next owner would know it, whichever commit is the last. */
  #expected = 0
  readonly #expecting: number[] = []
  /** Messages beside the log that are not stored, and their bytes. */
  held = 0
  heldBytes = 0
  heldBodyBytes = 0
  #besideEnd = BESIDE_LOG
  #asked: { readonly offset: number; readonly timestamp: number } | undefined

  constructor(options: LaneOptions) {
    this.#options = options
    this.level = options.level
    this.log = options.keys.log(options.level)
    this.end = options.writer.endOf(this.log)
    this.#storedEnd = this.end
  }

  /** Takes the stored state: the entries come in order. */
  restore(next: number, entries: readonly Entry[], gone: readonly number[]): void {
    this.next = next
    this.#storedNext = next
    this.#doneTo = next
    for (const entry of entries) {
      this.entries.set(entry.offset, entry)
      if (entry.offset >= BESIDE_LOG) this.#besideEnd = entry.offset + 1
      else if (entry.offset < next) this.#order.push(entry.offset)
      else this.#ahead.add(entry)
    }
    for (const offset of gone) this.gone.add(offset)
  }

  /**
   * Whoever has the queue after this owner must know what was given out. Consumers have the next messages at once, so how
   * far that may go is stored ahead, in what each commit of the queue stores anyway: it costs no write. `count`: messages
   * that consumers have or may have; 0 when none has any, since what came back has an entry.
   */
  expect(count: number): number {
    const end = this.#options.writer.endOf(this.log)
    const own = count === 0 ? 0 : Math.min(end, this.next + count)
    const mark = Math.max(own, this.#givenBefore)
    this.#expecting.push(mark)
    this.#expected = Math.min(this.#expected, mark)
    return mark
  }

  /** The first of the marks that was not stored is. */
  expectationStored(): void {
    const mark = this.#expecting.shift() ?? 0
    this.#expected = Math.min(mark, ...this.#expecting)
  }

  /** Does the same as `isExpected` for the time when everything on its way to storage is there. */
  willBeExpected(offset: number): boolean {
    return this.#expecting.length > 0 && this.#expecting.every((mark) => offset < mark)
  }

  /** The next owner would know that the message was given out. */
  isExpected(offset: number): boolean {
    return offset < this.#expected
  }

  /** The last mark names messages that may have been given out. */
  get isMarked(): boolean {
    return (this.#expecting.at(-1) ?? this.#expected) > this.#storedNext
  }

  /** The mark that the owner before has stored. */
  resume(mark: number): void {
    this.#givenBefore = mark
  }

  wasGiven(offset: number): boolean {
    return offset < this.#givenBefore
  }

  get storedNext(): number {
    return this.#storedNext
  }

  /** Messages that nobody has looked at. */
  get unseen(): number {
    return Math.max(0, this.end - this.next - this.gone.size - this.#ahead.size)
  }

  /** Stages it; `end` moves when that is committed. */
  append(record: NewRecord): number {
    const offset = this.#options.writer.append(this.log, record)
    // Behind what nobody has looked at yet it would only be in the way.
    const isCached = offset - this.next < 4_096 && this.#cache.add(offset, record)
    if (!isCached && this.isSearched) this.#found.add(offset, record)
    return offset
  }

  /** Takes a message that is not stored, behind all that are in the log by now. */
  hold(
    record: NewRecord,
    about: Pick<Entry, 'group' | 'bytes' | 'expiresAtMs' | 'agesFromMs'>,
  ): Entry {
    const { level } = this
    const { group, bytes, expiresAtMs, agesFromMs } = about
    const bodyBytes = bodyBytesOf(record)
    const offset = this.#besideEnd++
    const entry = new Entry({ level, offset, group, bytes, bodyBytes, expiresAtMs, agesFromMs })
    entry.turn = this.#options.writer.endOf(this.log) - 0.5
    entry.record = record
    entry.bornIn = this.#options.writer.epoch
    this.held++
    this.heldBytes += bytes
    this.heldBodyBytes += bodyBytes
    this.#options.memory.bytesLeft -= bytes
    this.entries.set(entry.offset, entry)
    this.ready.add(entry)
    return entry
  }

  /** The next owner gets so many bytes, at least, of what only this one has. False: there is nothing of that kind left. */
  storeHeld(bytesMin: number): boolean {
    const enough = Math.max(0, this.heldBytes - bytesMin)
    for (const entry of this.held > 0 ? this.entries.values() : []) {
      const { record } = entry
      if (record === undefined) continue
      this.#letGo(entry)
      this.keep(entry, record)
      if (this.heldBytes <= enough) break
    }
    return this.held > 0
  }

  #letGo(entry: Entry): void {
    if (entry.record === undefined) return
    entry.record = undefined
    this.held--
    this.heldBytes -= entry.bytes
    this.heldBodyBytes -= entry.bodyBytes
    this.#options.memory.bytesLeft += entry.bytes
  }

  /** Nobody serves the queue here any more. */
  forgetHeld(): void {
    for (const entry of this.held > 0 ? this.entries.values() : []) this.#letGo(entry)
  }

  /** The last one that was staged may be given out before it is stored. False: then it could not be read. */
  offer(offset: number): boolean {
    if (offset !== this.end || this.#cache.get(offset) === undefined) return false
    this.end++
    return true
  }

  /** The message at the offset is stored, and all before it. */
  stored(offset: number): void {
    this.#storedEnd = Math.max(this.#storedEnd, offset + 1)
    this.end = Math.max(this.end, this.#storedEnd)
  }

  /** Or it need not be. */
  isStored(offset: number): boolean {
    return offset < this.#storedEnd || offset >= BESIDE_LOG
  }

  #inMemory(offset: number): NewRecord | undefined {
    const kept = this.#keeping.size === 0 ? undefined : this.#keeping.get(offset)
    if (kept !== undefined) return kept
    return this.#cache.get(offset) ?? this.#found.get(offset) ?? this.entries.get(offset)?.record
  }

  /** A consumer may get the message now. */
  isFree(offset: number): boolean {
    const entry = this.entries.get(offset)
    if (entry !== undefined) return entry.state === 'ready'
    return offset >= this.next && offset < this.end && !this.gone.has(offset)
  }

  /** The first offset from this one on at which a message may be free. */
  #nextFree(offset: number): number {
    if (offset >= this.next) return offset
    const before = { level: this.level, offset: offset - 1, group: '', bytes: 0, expiresAtMs: 0 }
    let at = this.ready.indexAfter(new Entry(before))
    while ((this.ready.at(at)?.offset ?? 0) >= BESIDE_LOG) at++
    return Math.min(this.ready.at(at)?.offset ?? this.next, this.next)
  }

  /** Messages from the offset on, as many as are in memory, or as one read gives. Rejects with a StorageError. */
  async span(offset: number): Promise<Span> {
    const from = this.#nextFree(offset)
    const records: StoredRecord[] = []
    let at = from
    for (; at < Math.min(this.end, from + SPAN_MAX); at++) {
      const record = this.#inMemory(at)
      if (record !== undefined) records.push({ ...record, offset: at })
      else if (this.isFree(at)) break
    }
    if (at > offset) return { records, end: at }
    const { storage, writer } = this.#options
    const { end } = this
    const request = { shard: writer.shard, log: this.log, fromOffset: from, bytesMax: READ_BYTES }
    const { batches } = await storage.read(request)
    for (const batch of batches) {
      for (const record of decodeRecordBatch(batch)) {
        const isIn = record.offset >= from && record.offset < end && records.length < READ_MAX
        if (isIn) records.push(record)
      }
    }
    const first = records[0]?.offset ?? end
    const last = records[records.length - 1]?.offset ?? end - 1
    // The log may have been trimmed past messages that are still here.
    const isKept = (entry: Entry) => entry.kept && entry.offset >= from && entry.offset < first
    const kept: StoredRecord[] = []
    for (const entry of from < this.next ? [...this.ready].filter(isKept) : []) {
      const record = await this.record(entry.offset)
      if (record !== undefined) kept.push({ ...record, offset: entry.offset })
    }
    return { records: [...kept, ...records], end: last + 1 }
  }

  /** Some selector wants the message, so that it is soon asked for. */
  cacheFound({ offset, ...record }: StoredRecord): void {
    if (this.#inMemory(offset) === undefined) this.#found.add(offset, copyOf(record))
  }

  /** No selector wants the message. */
  uncache(offset: number): void {
    this.#found.delete(offset)
  }

  /** Undefined: there is none at the offset. Rejects with a StorageError. */
  async record(offset: number): Promise<NewRecord | undefined> {
    const cached = this.#inMemory(offset)
    if (cached !== undefined) return cached
    const { storage, writer, keys } = this.#options
    if (this.entries.get(offset)?.kept) {
      const kept = await storage.get(writer.shard, keys.keptRecord(this.level, offset))
      return kept && decodeRecordBatch(kept)[0]
    }
    const request = { shard: writer.shard, log: this.log, fromOffset: offset, bytesMax: READ_BYTES }
    const { batches } = await storage.read(request)
    // Unsettled messages may fill the cache, and each further one would cost a read. Offered ones cannot be read yet.
    if (this.#cache.isFull) this.#cache.keepOnly(this.#storedEnd, this.end)
    let found: NewRecord | undefined
    for (const batch of batches) {
      for (const record of decodeRecordBatch(batch)) {
        if (record.offset === offset) found = record
        else if (record.offset > offset && this.#isWanted(record.offset)) {
          this.#cache.add(record.offset, record)
        }
      }
    }
    return found
  }

  /** It is not done, and has no key of its own, where its headers may be newer than in the log. */
  #isWanted(offset: number): boolean {
    const entry = this.entries.get(offset)
    return entry === undefined ? offset >= this.next : !entry.kept
  }

  /** The message at `next`, when it is in memory and nothing is known of it. */
  unseenNow(): NewRecord | undefined {
    const isKnown = this.gone.size > 0 || this.#ahead.size > 0
    return isKnown ? undefined : this.#cache.get(this.next)
  }

  /** When the message at `next` was stored, wall clock, ms; undefined: it is not in memory. */
  nextAtMs(): number | undefined {
    return this.#cache.get(this.next)?.timestamp
  }

  /**
   * When the message was stored, wall clock, ms; undefined: there is none at the offset. The one that was asked for last
   * is not read again: that is the oldest, at each look at the figures. Rejects with a StorageError.
   */
  async timestampOf(offset: number): Promise<number | undefined> {
    if (this.#asked?.offset === offset) return this.#asked.timestamp
    const timestamp = (await this.record(offset))?.timestamp
    if (timestamp !== undefined) this.#asked = { offset, timestamp }
    return timestamp
  }

  /** Goes past the message at `next`, which is done or has an entry now. */
  advance(entry?: Entry): void {
    const offset = this.next
    this.next++
    const known = this.entries.get(offset)
    if (entry !== undefined || known !== undefined) {
      if (known !== undefined) this.#ahead.delete(known)
      if (entry !== undefined) this.entries.set(offset, entry)
      this.#order.push(offset)
      return
    }
    if (this.gone.delete(offset)) {
      this.#deletions.push(this.#options.keys.goneOffset(this.level, offset))
    }
    this.#done(offset)
  }

  /** Others have waited for longer. It must not be ready yet. */
  requeue(entry: Entry): void {
    // A message at this offset comes later.
    entry.turn = this.end - 0.5
    entry.round = ++this.#rounds
  }

  /** An entry for a message that was not looked at yet. */
  addAhead(entry: Entry): void {
    this.entries.set(entry.offset, entry)
    this.#ahead.add(entry)
    this.change(entry)
  }

  /** A message that was not looked at is done. */
  skip(offset: number): void {
    this.gone.add(offset)
    this.#forget(offset)
    const key = this.#options.keys.goneOffset(this.level, offset)
    this.#additions.push({ kind: 'put', key, value: new Uint8Array(0) })
  }

  /** The entry must be stored as it is now. */
  change(entry: Entry): void {
    if (entry.record !== undefined) return
    this.#changed.add(entry)
    this.#options.writer.countLate(ENTRY_BYTES + entry.group.length)
  }

  /** The message is done. */
  remove(entry: Entry): void {
    this.entries.delete(entry.offset)
    if (entry.state === 'ready') this.ready.delete(entry)
    if (entry.record !== undefined) {
      this.#letGo(entry)
      return
    }
    this.#changed.delete(entry)
    this.#forget(entry.offset)
    const { keys } = this.#options
    if (entry.stored) this.#deletions.push(keys.entry(this.level, entry.offset))
    if (entry.kept) this.#deletions.push(keys.keptRecord(this.level, entry.offset))
    if (entry.offset >= BESIDE_LOG) return
    if (entry.offset < this.next) {
      this.#done(entry.offset)
    } else {
      this.#ahead.delete(entry)
      this.skip(entry.offset)
    }
  }

  /** Everything that is committed is done, but for what `keeps` names. */
  purge(keeps: (entry: Entry) => boolean = isLeaving): void {
    for (const entry of [...this.entries.values()]) {
      if (keeps(entry)) continue
      this.remove(entry)
      // A receive may still hold the entry, and must not take it for leased. Acknowledged ones end in this state, too.
      entry.state = 'leaving'
    }
    const { keys } = this.#options
    for (const offset of this.gone) this.#deletions.push(keys.goneOffset(this.level, offset))
    this.gone.clear()
    if (this.entries.size === 0) this.due.clear()
    this.#cache.clear()
    this.#found.clear()
    // Messages that are left ahead hold up the log from now on.
    const ahead = Array.from(this.#ahead, ({ offset }) => offset).sort((a, b) => a - b)
    for (const offset of ahead) this.#order.push(offset)
    this.#ahead.clear()
    this.next = Math.max(this.next, this.end)
    if (this.next > 0) this.#done(this.next - 1)
  }

  /** The operations that tell the next owner everything that this one knows. */
  flush(): Operation[] {
    const operations = this.#additions.splice(0)
    for (const key of this.#deletions.splice(0)) operations.push({ kind: 'delete', key })
    this.#storedNext = Math.max(this.#storedNext, this.#doneTo)
    this.#storeHeldUp()
    for (const entry of this.#changed) operations.push(this.#put(entry))
    // Not cleared: what is would stay reachable, see PagedMap.
    if (this.#changed.size > 0) this.#changed = new Set()
    const floor = this.#floor()
    if (
      floor - this.#trimmedTo >= TRIM_RECORDS ||
      (floor === this.end && floor > this.#trimmedTo)
    ) {
      this.#trimmedTo = floor
      operations.push({ kind: 'trim', log: this.log, beforeOffset: floor })
    }
    return operations
  }

  /** Entries below `storedNext` need a key, since without one they would count as done. */
  #storeHeldUp(): void {
    for (let at = this.#unstoredFrom(); at < this.#order.length; at++) {
      const offset = this.#order[at] as number
      if (offset >= this.#storedNext) break
      const entry = this.entries.get(offset)
      if (entry !== undefined && !entry.stored) this.#changed.add(entry)
    }
  }

  /** Position in `#order` from which entries may have no key. */
  #unstoredFrom(): number {
    let at = Math.max(this.#orderHead, this.#checkedTo)
    while (at < this.#order.length) {
      const offset = this.#order[at] as number
      const entry = this.entries.get(offset)
      if (entry !== undefined && !entry.stored) break
      at++
    }
    this.#checkedTo = at
    return at
  }

  #put(entry: Entry): Operation {
    entry.stored = true
    const key = this.#options.keys.entry(this.level, entry.offset)
    return { kind: 'put', key, value: encodeEntry(entry) }
  }

  #forget(offset: number): void {
    this.#cache.delete(offset)
    this.#found.delete(offset)
  }

  #done(offset: number): void {
    this.#forget(offset)
    if (offset >= this.#doneTo) this.#doneTo = offset + 1
  }

  /** Offset of the first message whose place in the log is still needed. */
  #floor(): number {
    while (this.#orderHead < this.#order.length) {
      const entry = this.entries.get(this.#order[this.#orderHead] as number)
      if (entry !== undefined && !entry.kept) break
      this.#orderHead++
    }
    if (this.#orderHead > 4_096 && this.#orderHead * 2 > this.#order.length) {
      this.#order = this.#order.slice(this.#orderHead)
      this.#checkedTo = Math.max(0, this.#checkedTo - this.#orderHead)
      this.#orderHead = 0
    }
    const first = this.#order[this.#orderHead]
    return Math.min(first ?? this.next, this.next, this.#storedNext, this.#storedEnd)
  }

  /** Messages that hold up the log while almost everything after them is done. */
  stragglers(): Entry[] {
    const floor = this.#floor()
    if (this.next - floor < KEPT_SPAN_MIN) return []
    const found: Entry[] = []
    const until = floor + (this.next - floor) / 2
    for (let at = this.#orderHead; at < this.#order.length; at++) {
      const offset = this.#order[at] as number
      if (offset >= until) break
      const entry = this.entries.get(offset)
      if (entry === undefined || entry.kept) continue
      found.push(entry)
      if (found.length > KEPT_MAX) return []
    }
    return found
  }

  /** Its record goes to a key, so that the log can be trimmed past it. */
  keep(entry: Entry, record: NewRecord): void {
    if (this.entries.get(entry.offset) !== entry) return
    entry.kept = true
    const key = this.#options.keys.keptRecord(this.level, entry.offset)
    const value = encodeRecordBatch([record], { baseOffset: 0, leaderEpoch: 0 })
    this.#additions.push({ kind: 'put', key, value })
    this.#options.writer.countLate(value.length)
    this.pin()
    this.change(entry)
    this.#keeping.set(entry.offset, record)
    this.#options.writer.onCommit(() => {
      if (this.#keeping.get(entry.offset) === record) this.#keeping.delete(entry.offset)
    })
  }

  /** The log keeps its records until this change is stored. Within a transaction. */
  pin(): void {
    this.#options.writer.pin(this.log)
  }

  /** The message has other headers from now on. Within a transaction, unless it is in memory only. */
  rewrite(entry: Entry, record: NewRecord): void {
    if (entry.record === undefined) {
      this.#forget(entry.offset)
      this.keep(entry, record)
    } else entry.record = record
  }
}

/** Its bytes do not keep those of its whole batch in memory. */
function copyOf({ key, value, headers, ...record }: NewRecord): NewRecord {
  return {
    ...record,
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    headers: headers.map(([name, bytes]) => [name, Buffer.from(bytes)]),
  }
}

function isLeaving({ state }: Entry): boolean {
  return state === 'leaving'
}
