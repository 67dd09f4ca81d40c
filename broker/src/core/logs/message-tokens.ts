/**
 * Tokens of the newest exactly-once messages, delayed records and dead letters in a log, by which a repetition is known: whoever published one sends it
 * again when the owner of the log dies before its answer. Kept with the log like its producers: stored when a segment is
 * closed, read from the records of the open one.
 */
import {
  attributes,
  batchAttribute,
  decodeRecordBatch,
  producerId,
  RecordBatchError,
  type StoredRecord,
} from '@robust/storage-adapters'
import { forgetOldest } from '../forget-oldest.ts'
import { TOKENS_REMEMBERED_MAX } from '../limits.ts'
import { repeatedToken, textHeader } from '../queues/headers.ts'
import { cameByAddress, fromRecord, MOVED_FROM } from '../record.ts'

export class MessageTokens {
  /** The oldest first. */
  readonly #tokens = new Set<string>()
  /** So many of the newest have records that are not staged yet. */
  #pending = 0

  get isEmpty(): boolean {
    return this.#tokens.size === 0
  }

  has(token: string): boolean {
    return this.#tokens.has(token)
  }

  note(token: string): void {
    forgetOldest(this.#tokens.add(repeatedToken(token)), TOKENS_REMEMBERED_MAX)
  }

  /** The record of the token waits for the end of the turn. */
  notePending(token: string): void {
    if (this.has(repeatedToken(token))) return
    this.note(token)
    this.#pending++
  }

  /** The records of all tokens are staged. */
  staged(): void {
    this.#pending = 0
  }

  noteBatch(batch: Uint8Array): void {
    for (const record of recordsWithTokens(batch)) {
      // The ids that producers give their own records are no tokens.
      const isMessage = record.headers[0]?.[0] === 'address'
      const token =
        textHeader(record, MOVED_FROM) ?? (isMessage ? fromRecord(record).message.token : '')
      if (token !== '') this.note(token)
    }
  }

  /** A token that is stored ahead of its record would make the next owner drop the repetition of a lost message. */
  checkpoint(): readonly string[] {
    return [...this.#tokens].slice(0, Math.max(0, this.#tokens.size - this.#pending))
  }

  restore(tokens: readonly string[]): void {
    for (const token of tokens) this.note(token)
  }
}

/** Only brokers write tokens. Their batches have no producer id and no compression, and can always be read. */
function recordsWithTokens(batch: Uint8Array): readonly StoredRecord[] {
  if (attributes(batch) & (batchAttribute.compressionMask | batchAttribute.control)) return []
  if (producerId(batch) >= 0) return []
  try {
    const [first] = decodeRecordBatch(batch, 1)
    return first && (cameByAddress(first) || mayHaveMoves(batch)) ? decodeRecordBatch(batch) : []
  } catch (error) {
    if (error instanceof RecordBatchError) return []
    throw error
  }
}

/** Dead letters and delayed records come without an address. A search of the bytes spares opening all other batches. */
function mayHaveMoves(batch: Uint8Array): boolean {
  return Buffer.from(batch.buffer, batch.byteOffset, batch.byteLength).includes(MOVED_FROM)
}
