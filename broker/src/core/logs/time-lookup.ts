/** Records of a log by their times, exact within batches. Segments and batches that cannot hold what is looked for are passed over. */
import {
  baseOffset,
  maxTimestamp,
  nextOffset,
  openRecordBatch,
  RecordBatchError,
} from '@robust/storage-adapters'
import type { Segments } from './segments.ts'

export interface TimedOffset {
  readonly offset: number
  /** ms. */
  readonly timestamp: number
}

interface SearchedLog {
  readonly segments: Segments
  readonly startOffset: number
  readonly endOffset: number
  read(
    fromOffset: number,
    room: { readonly bytesMax: number },
  ): Promise<{ readonly batches: readonly Uint8Array[] }>
  /** Resolves when others have had their turn. */
  turn(): Promise<void>
}

const READ_BYTES = 1024 * 1024

/** The first record whose time is this or later; undefined: there is none. */
export async function offsetForTime(
  log: SearchedLog,
  timestamp: number,
): Promise<TimedOffset | undefined> {
  const segment = log.segments.atTime(timestamp)
  if (segment === undefined) return undefined
  for await (const batch of batchesOf(log, segment.base, log.endOffset)) {
    if (isBefore(batch, timestamp)) continue
    const found = firstAtTime(batch, timestamp, log.startOffset)
    if (found !== undefined) return found
    // Its producer has promised one. A client may have written many such batches.
    await log.turn()
  }
  return undefined
}

/** The first of the records with the highest time; undefined: there is none. */
export async function newestRecord(log: SearchedLog): Promise<TimedOffset | undefined> {
  const segments = [...log.segments.all].sort(
    (one, other) => other.maxTimestamp - one.maxTimestamp || one.base - other.base,
  )
  let newest: TimedOffset | undefined
  for (const { base, end, maxTimestamp: highest } of segments) {
    if (newest !== undefined && highest <= newest.timestamp) break
    for await (const batch of batchesOf(log, base, Math.min(end, log.endOffset))) {
      // Compaction may have removed the record that was the newest.
      const least = newest === undefined ? Number.NEGATIVE_INFINITY : newest.timestamp + 1
      if (isBefore(batch, least)) continue
      for (const record of recordsOf(batch)) {
        if (record.offset < log.startOffset) continue
        if (newest === undefined || record.timestamp > newest.timestamp) newest = record
      }
      await log.turn()
    }
  }
  return newest && { offset: newest.offset, timestamp: newest.timestamp }
}

/** Some producers leave the time out of the header: then only the records can tell. */
function isBefore(batch: Uint8Array, timestamp: number): boolean {
  const told = maxTimestamp(batch)
  return told >= 0 && told < timestamp
}

async function* batchesOf(log: SearchedLog, from: number, to: number): AsyncGenerator<Uint8Array> {
  let next = Math.max(from, log.startOffset)
  while (next < to) {
    const { batches } = await log.read(next, { bytesMax: READ_BYTES })
    if (batches.length === 0) return
    for (const batch of batches) {
      if (baseOffset(batch) >= to) return
      next = nextOffset(batch)
      yield batch
    }
  }
}

function firstAtTime(
  batch: Uint8Array,
  timestamp: number,
  startOffset: number,
): TimedOffset | undefined {
  for (const record of recordsOf(batch)) {
    if (record.timestamp >= timestamp && record.offset >= startOffset) {
      return { offset: record.offset, timestamp: record.timestamp }
    }
  }
  return undefined
}

/** A batch that cannot be looked into stands for its records: whoever asked finds them from its start. */
function recordsOf(batch: Uint8Array): readonly TimedOffset[] {
  try {
    return openRecordBatch(batch)
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error
    return [{ offset: baseOffset(batch), timestamp: maxTimestamp(batch) }]
  }
}
