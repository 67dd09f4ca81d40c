/**
 * Compaction by key of a piece of a log, batch by batch: of each key the newest record is kept, offsets stay
 * as they are, and what an aborted transaction wrote goes. No I/O.
 */
import {
  attributes,
  baseOffset,
  batchAttribute,
  batchHeaderBytes,
  encodeCompactedBatch,
  keyText,
  leaderEpoch,
  maxTimestamp,
  nextOffset,
  openRecordBatch,
  producerId,
  RecordBatchError,
  type StoredRecord,
} from '@robust/storage-adapters'
import { recordBytes } from '../queues/headers.ts'

/** The newest offset of each key. Bounded: when it is full, a compaction ends where it got to. */
export class NewestOffsets {
  readonly #offsets = new Map<string, number>()
  readonly #keysMax: number

  constructor(keysMax: number) {
    this.#keysMax = keysMax
  }

  /** False: full, the batch has not been taken in. */
  add(batch: Uint8Array, isAborted: IsAborted): boolean {
    if (this.#offsets.size >= this.#keysMax) return false
    if (attributes(batch) & batchAttribute.control || aborted(batch, isAborted)) return true
    for (const { key, offset } of decodable(batch) ?? []) {
      if (key !== null) this.#offsets.set(keyText(key), offset)
    }
    return true
  }

  isSuperseded(record: StoredRecord): boolean {
    if (record.key === null) return false
    const newest = this.#offsets.get(keyText(record.key))
    return newest !== undefined && newest > record.offset
  }
}

export type IsAborted = (producerId: number, offset: number) => boolean

export interface CleanOptions {
  readonly newest: NewestOffsets
  readonly isAborted: IsAborted
  /** Tombstones and markers below this offset have been kept long enough. */
  readonly tombstonesBefore: number
  /** Batches grow to this size when neighbours are merged. */
  readonly batchBytesMax: number
  /** Neighbours are merged even where nothing of them goes. */
  readonly mergesWhole: boolean
}

export interface Cleaned {
  readonly batch: Uint8Array
  /** It takes the place of others; else it is one that came in. */
  readonly isNew: boolean
}

/** Collects the rest of neighbouring batches, which are added in order, and merges the batches that it rewrites. */
export class Cleaner {
  readonly #options: CleanOptions
  readonly #merger: Merger
  #tombstones = false

  constructor(options: CleanOptions) {
    this.#options = options
    this.#merger = new Merger(options)
  }

  /** Some of what is left so far may go later: tombstones and markers. */
  get tombstones(): boolean {
    return this.#tombstones
  }

  add(batch: Uint8Array): void {
    const control = (attributes(batch) & batchAttribute.control) !== 0
    // An aborted batch goes even if it cannot be looked into: it must not outlive its marker.
    if (!control && aborted(batch, this.#options.isAborted)) {
      this.#merger.add(batch, [], false)
      return
    }
    const records = decodable(batch)
    if (records === undefined) {
      this.#merger.keep(batch)
      return
    }
    const of = { control, options: this.#options }
    const left = records.filter((record) => isKept(record, of))
    this.#tombstones ||= left.some((record) => control || isTombstone(record))
    // A marker's meaning is in its header, so it is kept as it is or not at all.
    const isWhole = left.length === records.length
    const isCompressed = (attributes(batch) & batchAttribute.compressionMask) !== 0
    if (control && left.length > 0) this.#merger.keep(batch)
    // Rewritten batches are not compressed, so a batch that needs no rewriting is kept as its producer made it.
    else if (isCompressed && isWhole) this.#merger.keep(batch)
    else this.#merger.add(batch, left, isWhole)
  }

  /** The next batch is not merged with the ones before. */
  cut(): void {
    this.#merger.cut()
  }

  /** Returns everything that was done since the last call; after a `cut` it covers all the offsets that came in. */
  take(): Cleaned[] {
    return this.#merger.take()
  }
}

function isKept(record: StoredRecord, of: { control: boolean; options: CleanOptions }): boolean {
  const { newest, tombstonesBefore } = of.options
  const expired = record.offset < tombstonesBefore
  if (of.control) return !expired
  if (newest.isSuperseded(record)) return false
  return !(expired && isTombstone(record))
}

function isTombstone({ key, value }: StoredRecord): boolean {
  return key !== null && value === null
}

function aborted(batch: Uint8Array, isAborted: IsAborted): boolean {
  if ((attributes(batch) & batchAttribute.transactional) === 0) return false
  return isAborted(producerId(batch), baseOffset(batch))
}

/** A batch that cannot be looked into is kept whole, so its keys are never superseded by it. */
function decodable(batch: Uint8Array): StoredRecord[] | undefined {
  try {
    return openRecordBatch(batch)
  } catch (error) {
    if (error instanceof RecordBatchError) return undefined
    throw error
  }
}

function rewrittenBytes(batch: Uint8Array, records: readonly StoredRecord[]): number {
  if (records.length === 0) return 0
  if ((attributes(batch) & batchAttribute.compressionMask) === 0)
    return batch.length - batchHeaderBytes
  // Lengths, offset and time take some bytes of each record and header.
  return records.reduce(
    (sum, record) => sum + recordBytes(record) + 10 + 2 * record.headers.length,
    0,
  )
}

interface Open {
  readonly base: number
  next: number
  epoch: number
  newest: number
  logAppendTime: number
  bytes: number
  /** The batches that this is so far, while nothing of them is missing. */
  whole: Uint8Array[] | undefined
  readonly records: StoredRecord[]
}

/** Rewrites neighbours into one batch while they fit and say the same about time. */
class Merger {
  readonly #options: CleanOptions
  #done: Cleaned[] = []
  #open: Open | undefined

  constructor(options: CleanOptions) {
    this.#options = options
  }

  keep(batch: Uint8Array): void {
    this.#flush()
    this.#done.push({ batch, isNew: false })
  }

  /** `whole`: no record of the batch is missing. */
  add(batch: Uint8Array, records: readonly StoredRecord[], whole: boolean): void {
    const logAppendTime = attributes(batch) & batchAttribute.logAppendTime
    const bytes = rewrittenBytes(batch, records)
    if (!this.#takes(bytes, records.length > 0 ? logAppendTime : undefined)) this.#flush()
    const base = baseOffset(batch)
    this.#open ??= {
      base,
      next: base,
      epoch: 0,
      newest: 0,
      logAppendTime,
      bytes: 0,
      whole: [],
      records: [],
    }
    const target = this.#open
    if (records.length > 0) target.logAppendTime = logAppendTime
    if (whole) target.whole?.push(batch)
    else target.whole = undefined
    target.next = nextOffset(batch)
    target.epoch = Math.max(target.epoch, leaderEpoch(batch))
    target.newest = Math.max(target.newest, maxTimestamp(batch))
    // Some producers leave the time out of the header.
    for (const { timestamp } of records) target.newest = Math.max(target.newest, timestamp)
    target.bytes += bytes
    for (const record of records) target.records.push(record)
  }

  cut(): void {
    this.#flush()
  }

  take(): Cleaned[] {
    const done = this.#done
    this.#done = []
    return done
  }

  /** A batch with the broker's time has one time for all of its records. */
  #takes(bytes: number, logAppendTime: number | undefined): boolean {
    const open = this.#open
    if (open === undefined || open.bytes + bytes > this.#options.batchBytesMax) return false
    if (open.records.length === 0 || logAppendTime === undefined) return true
    return open.logAppendTime === 0 && logAppendTime === 0
  }

  #flush(): void {
    const open = this.#open
    if (open === undefined) return
    this.#open = undefined
    const { whole } = open
    if (whole !== undefined && (whole.length === 1 || !this.#options.mergesWhole)) {
      for (const batch of whole) this.#done.push({ batch, isNew: false })
      return
    }
    const batch = encodeCompactedBatch(open.records, {
      baseOffset: open.base,
      nextOffset: open.next,
      leaderEpoch: open.epoch,
      maxTimestamp: open.newest,
      attributes: open.logAppendTime,
    })
    this.#done.push({ batch, isNew: true })
  }
}
