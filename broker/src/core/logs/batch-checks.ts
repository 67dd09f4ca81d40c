/** Whether a batch that a producer brings may be in a log. It is decompressed only where there is a reason to. */
import {
  attributes,
  batchAttribute,
  batchBytes,
  checkBatch,
  lastOffsetDelta,
  maxTimestamp,
  misnumberedRecords,
  openRecordBatch,
  producerId,
  RecordBatchError,
  recordCount,
  type StoredRecord,
} from '@robust/storage-adapters'
import type { LogPolicy } from './log-policy.ts'

/** Why nothing was appended. */
export type BatchFault =
  /** Bytes that are no batch, or another checksum. */
  | 'corrupt'
  | 'old-format'
  | 'too-large'
  /** Counts, lengths or offsets that do not fit together, or no records. */
  | 'invalid'
  /** No key where keys are needed. */
  | 'keyless'
  /** Only the log may say that it gave the time. */
  | 'timestamp'
  /** A time that is too far from the clock here. */
  | 'untimely'

export interface BatchRefusal {
  readonly fault: BatchFault
  /** Positions in the batch of the records that are at fault. */
  readonly records?: readonly number[]
}

/** Bytes that may still be looked into for a request: that is done in one go, while everybody else waits. */
export interface DecompressionBudget {
  bytesLeft: number
}

/** Several of the largest batches that are looked into at all. */
const LOOKED_BYTES_MAX = 64 * 1024 * 1024
/** Added for each record, beside its bytes. */
const LOOKED_RECORD_BYTES = 100
/** The time of a record that has none. */
const NO_TIME = -1

/** For one request. */
export function newDecompressionBudget(): DecompressionBudget {
  return { bytesLeft: LOOKED_BYTES_MAX }
}

export interface CheckOptions {
  readonly policy: LogPolicy
  readonly nowMs: number
  readonly looks: DecompressionBudget
}

/** The batches of a producer, or why they are not taken. */
export function splitBatches(
  bytes: Uint8Array,
  options: CheckOptions,
): Uint8Array[] | BatchRefusal {
  const { batchBytesMax } = options.policy
  const batches: Uint8Array[] = []
  try {
    for (let at = 0; at < bytes.length; ) {
      const length = batchBytes(bytes, at)
      if (length > batchBytesMax) return { fault: 'too-large' }
      if (length < 1 || at + length > bytes.length) return { fault: 'corrupt' }
      const batch = bytes.subarray(at, at + length)
      checkBatch(batch)
      const refusal = refusalOfBatch(batch, options)
      if (refusal !== undefined) return refusal
      batches.push(batch)
      at += length
    }
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error
    return { fault: error.fault === 'BAD_MAGIC' ? 'old-format' : 'corrupt' }
  }
  // An idempotent producer's batches are checked one by one, so some could be refused when others are in the log
  // already.
  const isOne = batches.length === 1 || batches.every((batch) => producerId(batch) < 0)
  return batches.length > 0 && isOne ? batches : { fault: 'invalid' }
}

/** Undefined: it may. */
function refusalOfBatch(batch: Uint8Array, options: CheckOptions): BatchRefusal | undefined {
  const bits = attributes(batch)
  if (bits & batchAttribute.control) return { fault: 'invalid' }
  if (bits & batchAttribute.logAppendTime) return { fault: 'timestamp' }
  if (bits & batchAttribute.transactional && producerId(batch) < 0) return { fault: 'invalid' }
  const count = recordCount(batch)
  if (count < 1 || lastOffsetDelta(batch) !== count - 1) return { fault: 'invalid' }
  return unfitIn(batch, options) ?? untimelyIn(batch, options) ?? keylessIn(batch, options)
}

/** Kafka's consumers pass over misnumbered records, and stop for good at records that do not fit their batch. */
function unfitIn(batch: Uint8Array, { looks }: CheckOptions): BatchRefusal | undefined {
  if (attributes(batch) & batchAttribute.compressionMask) {
    // Readers spend time on every offset, so a few bytes must not take any number of them.
    const isLikely = recordCount(batch) <= batch.length
    return isLikely ? undefined : wrongIn(batch, looks, ['invalid', () => false])
  }
  try {
    const records = misnumberedRecords(batch)
    return records.length === 0 ? undefined : { fault: 'invalid', records }
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error
    return { fault: 'invalid' }
  }
}

/** The header tells the newest time; how old the oldest record is only the records can tell. */
function untimelyIn(batch: Uint8Array, { policy, nowMs, looks }: CheckOptions) {
  const { appendTime, aheadMsMax, behindMsMax } = policy
  const to = nowMs + aheadMsMax
  const isAhead = maxTimestamp(batch) > to
  if (appendTime || (!isAhead && behindMsMax === undefined)) return undefined
  const from = nowMs - (behindMsMax ?? Number.POSITIVE_INFINITY)
  const isUntimely = ({ timestamp }: StoredRecord) =>
    timestamp !== NO_TIME && (timestamp < from || timestamp > to)
  const refusal = wrongIn(batch, looks, ['untimely', isUntimely])
  // Retention goes by the time in the header, whatever the records say.
  return refusal === undefined && isAhead ? { fault: 'untimely' as const } : refusal
}

/** A compacted topic keeps the newest record of each key, so every record needs one. */
function keylessIn(batch: Uint8Array, { policy, looks }: CheckOptions): BatchRefusal | undefined {
  return policy.compact
    ? wrongIn(batch, looks, ['keyless', ({ key }: StoredRecord) => key === null])
    : undefined
}

function wrongIn(
  batch: Uint8Array,
  looks: DecompressionBudget,
  [fault, isWrong]: readonly [BatchFault, (record: StoredRecord) => boolean],
): BatchRefusal | undefined {
  if (looks.bytesLeft <= 0) return { fault: 'too-large' }
  try {
    const all = openRecordBatch(batch)
    for (const { key, value } of all) {
      looks.bytesLeft -= (key?.length ?? 0) + (value?.length ?? 0) + LOOKED_RECORD_BYTES
    }
    const records = all.flatMap((record, at) => (isWrong(record) ? [at] : []))
    return records.length === 0 ? undefined : { fault, records }
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error
    looks.bytesLeft -= LOOKED_BYTES_MAX / 4
    return { fault: error.fault === 'TOO_LARGE' ? 'too-large' : 'corrupt' }
  }
}
