/**
 * Half messages: prepared, stored and invisible until their sender commits or rolls back. A sender that says nothing
 * is asked after a time, again and again, and in the end its message is rolled back. The queue keeps room for each, so
 * that what is committed is never refused.
 */
import {
  decodeRecordBatch,
  encodeRecordBatch,
  type NewRecord,
  type Operation,
} from '@robust/storage-adapters'
import { BrokerError } from '../core/errors.ts'
import { bodyBytesOf, numberHeader, recordBytes, withHeaders } from '../core/queues/headers.ts'
import { tellsOfOverflow } from '../core/queues/queue-policy.ts'
import { admission, type QueueSize } from './limits.ts'
import type { QueueStore } from './queue-store.ts'

export interface PreparedMessage {
  readonly transaction: string
  readonly record: NewRecord
  /** Times its sender was asked. */
  checks: number
  /** Wall clock, ms. */
  checkAtMs: number
}

export interface CheckPolicy {
  readonly afterMs: number
  readonly checksMax: number
}

export const DEFAULT_CHECK_POLICY: CheckPolicy = { afterMs: 60_000, checksMax: 15 }

/** They are in memory, and looked through each second. */
export const PREPARED_MAX = 10_000
const PREPARED_BYTES_MAX = 32 * 1_024 * 1_024

const CHECKS = 'transaction-checks'
const CHECK_AT = 'transaction-check-at'

/** The queue as its transactions need it. */
interface TransactedQueue {
  readonly store: QueueStore
  readonly size: QueueSize
  readonly transactions: Transactions
  change(work: () => void): Promise<void>
  admit(record: NewRecord, isPromised: boolean): unknown
}

/** Resolves when it is stored; the same again changes nothing. Rejects with BrokerError REFUSED: there is no room. */
export async function prepare(
  queue: TransactedQueue,
  transaction: string,
  record: NewRecord,
): Promise<void> {
  const { transactions, store } = queue
  let isFull = false
  await queue.change(() => {
    if (transactions.has(transaction)) return
    const bytes = bodyBytesOf(record)
    isFull =
      !transactions.hasRoomFor(recordBytes(record)) ||
      (tellsOfOverflow(store.policy) &&
        admission(store.policy, queue.size, { length: 1, bytes }) !== 'admit')
    if (!isFull) store.write(transactions.prepare(transaction, record, store.nowMs))
  })
  if (isFull) throw new BrokerError('REFUSED', 'the queue is full')
}

/** False: it is not prepared (any more): decided before, or given up. */
export async function decide(
  queue: TransactedQueue,
  transaction: string,
  commit: boolean,
): Promise<boolean> {
  const decided = queue.transactions.decide(transaction)
  await queue.change(() => {
    if (decided === undefined) return
    queue.store.write(decided.operation)
    if (commit) queue.admit(decided.record, true)
  })
  return decided !== undefined
}

export class Transactions {
  readonly #prefix: string
  readonly #policy: CheckPolicy
  readonly #prepared = new Map<string, PreparedMessage>()
  #bytes = 0
  #bodyBytes = 0

  constructor(prefix: string, policy: CheckPolicy = DEFAULT_CHECK_POLICY) {
    this.#prefix = prefix
    this.#policy = policy
  }

  get size(): number {
    return this.#prepared.size
  }

  /** The bytes that count against the queue's limits. */
  get bytes(): number {
    return this.#bodyBytes
  }

  has(transaction: string): boolean {
    return this.#prepared.has(transaction)
  }

  hasRoomFor(bytes: number): boolean {
    return this.size < PREPARED_MAX && this.#bytes + bytes <= PREPARED_BYTES_MAX
  }

  restore(key: string, value: Uint8Array): void {
    const [record] = decodeRecordBatch(value)
    if (record === undefined) return
    const transaction = key.slice(this.#prefix.length)
    this.#add({
      transaction,
      record: withHeaders(record, WITHOUT),
      checks: numberHeader(record, CHECKS) ?? 0,
      checkAtMs: numberHeader(record, CHECK_AT) ?? 0,
    })
  }

  /** One that is not there yet. */
  prepare(transaction: string, record: NewRecord, nowMs: number): Operation {
    const checkAtMs = nowMs + this.#policy.afterMs
    const prepared = { transaction, record, checks: 0, checkAtMs }
    this.#add(prepared)
    return this.#put(prepared)
  }

  /** The message, when it is prepared still. */
  decide(
    transaction: string,
  ): { readonly record: NewRecord; readonly operation: Operation } | undefined {
    const prepared = this.#prepared.get(transaction)
    if (prepared === undefined) return undefined
    this.#prepared.delete(transaction)
    this.#bytes -= recordBytes(prepared.record)
    this.#bodyBytes -= bodyBytesOf(prepared.record)
    const operation: Operation = { kind: 'delete', key: `${this.#prefix}${transaction}` }
    return { record: prepared.record, operation }
  }

  /** The transactions whose senders are to be asked now, and those that were asked often enough. */
  due(nowMs: number): {
    readonly ask: readonly PreparedMessage[]
    readonly giveUp: readonly string[]
    readonly operations: readonly Operation[]
  } {
    const ask: PreparedMessage[] = []
    const giveUp: string[] = []
    const operations: Operation[] = []
    for (const prepared of this.#prepared.values()) {
      if (prepared.checkAtMs > nowMs) continue
      if (prepared.checks >= this.#policy.checksMax) {
        giveUp.push(prepared.transaction)
        continue
      }
      prepared.checks++
      prepared.checkAtMs = nowMs + this.#policy.afterMs
      ask.push(prepared)
      operations.push(this.#put(prepared))
    }
    return { ask, giveUp, operations }
  }

  #add(prepared: PreparedMessage): void {
    this.#prepared.set(prepared.transaction, prepared)
    this.#bytes += recordBytes(prepared.record)
    this.#bodyBytes += bodyBytesOf(prepared.record)
  }

  #put({ transaction, record, checks, checkAtMs }: PreparedMessage): Operation {
    const noted = withHeaders(record, { [CHECKS]: String(checks), [CHECK_AT]: String(checkAtMs) })
    const value = encodeRecordBatch([noted], { baseOffset: 0, leaderEpoch: 0 })
    return { kind: 'put', key: `${this.#prefix}${transaction}`, value }
  }
}

const WITHOUT = { [CHECKS]: undefined, [CHECK_AT]: undefined }
