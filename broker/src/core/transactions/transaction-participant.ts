/**
 * The parts of a shard that take part in transactions: logs, and the offsets that groups commit with them. Those are
 * kept apart until the transaction is committed, by its number, so that a decision that comes late finds nothing.
 */
import type { StorageAdapter } from '@robust/storage-adapters'
import type { LogShard } from '../logs/log-shard.ts'
import { type CommitOutcome, requireCommitted, type ShardWriter } from '../shard-writer.ts'
import { decodeJson, encodeJson, type KeyRange, rangeOf, scanAll } from '../stored.ts'
import { type CommittedOffset, committedKey } from '../topics/committed-key.ts'
import type { TransactionEnd } from './transaction-requests.ts'
import { Verifications } from './verifications.ts'

export interface TransactionParticipantOptions {
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly logs: LogShard
}

/** A transaction, as those who take part know it. */
export interface TransactionNumber {
  readonly producerId: number
  readonly sequence: number
}

interface Pending {
  readonly key: string
  readonly offset: CommittedOffset
}

/** In one commit, which has a bound: some 25 MB at most. What is left when its owner dies is found by the next. */
const OFFSETS_TOGETHER_MAX = 1_000

export class TransactionParticipant {
  readonly verifications = new Verifications()
  readonly #options: TransactionParticipantOptions
  /** The number of changes by transactions that have committed offsets of a group. */
  readonly #revisions = new Map<string, number>()
  /** Offsets whose end is staged. Storage shows it before it answers the commit, and so before the revision changes. */
  readonly #ending = new Set<{ readonly group: string; readonly found: readonly Pending[] }>()
  /** The keys of the pending offsets that still count, staged ones included, by group and `pendingPrefix`. */
  readonly #open = new Map<string, Map<string, Set<string>>>()

  constructor(options: TransactionParticipantOptions) {
    this.#options = options
  }

  /** Rejects with a StorageError. */
  async load(): Promise<void> {
    const { storage, writer } = this.#options
    for await (const { key } of scanAll(storage, writer.shard, rangeOf(PENDING))) {
      const parts = key.slice(PENDING.length).split('\0')
      const transaction = { producerId: Number(parts.at(-4)), sequence: Number(parts.at(-3)) }
      this.#keysOf(parts.slice(0, -4).join('\0'), transaction).add(key)
    }
  }

  #keysOf(group: string, transaction: TransactionNumber): Set<string> {
    const prefix = pendingPrefix(group, transaction)
    const open = this.#open.get(group) ?? new Map<string, Set<string>>()
    const keys = open.get(prefix) ?? new Set()
    this.#open.set(group, open.set(prefix, keys))
    return keys
  }

  /** Resolves when it is durable. Rejects with a StorageError, and BrokerError UNAVAILABLE when the shard is lost. */
  async end(end: TransactionEnd): Promise<void> {
    const { logs } = this.#options
    const { producerId, epoch, commit, sequence, coordinatorEpoch, groups } = end
    const marker = { producerId, epoch, commit, sequence, coordinatorEpoch }
    if (groups.length > 0) this.verifications.end(producerId)
    await Promise.all(end.logs.map((log) => logs.mark(log, marker)))
    for (const group of groups) await this.#endOffsets(group, end)
    await this.#durable()
  }

  /** Changes when transactions have changed what is committed. */
  revisionOf(group: string): number {
    return this.#revisions.get(group) ?? 0
  }

  /** Resolves when they are durable. */
  keepOffsets(
    group: string,
    transaction: TransactionNumber,
    offsets: readonly CommittedOffset[],
  ): Promise<CommitOutcome> {
    const { writer } = this.#options
    const keys = this.#keysOf(group, transaction)
    for (const offset of offsets) {
      const key = pendingKey(pendingPrefix(group, transaction), offset)
      keys.add(key)
      writer.put(key, encodeJson(offset))
    }
    return new Promise((resolve) => writer.onCommit(resolve))
  }

  /** Stages it: these are committed without a transaction, and none that ends later may bring older ones back. */
  overtakeOffsets(group: string, offsets: readonly CommittedOffset[]): void {
    const found: Pending[] = []
    for (const [prefix, keys] of this.#open.get(group) ?? []) {
      for (const offset of offsets) {
        const key = pendingKey(prefix, offset)
        if (keys.delete(key)) found.push({ key, offset })
      }
    }
    for (const { key } of found) this.#options.writer.delete(key)
    if (found.length > 0) this.#noteEnding(group, found)
  }

  /** Stages it: the group is gone, and no transaction commits anything of it any more. */
  forgetOffsets(group: string): void {
    const { from, to } = rangeOf(groupPrefix(group))
    this.#options.writer.deleteRange(from, to)
    this.#open.delete(group)
  }

  /** The offsets that open transactions will commit. Rejects with a StorageError. */
  async pendingOffsets(group: string): Promise<CommittedOffset[]> {
    const stored = await this.#scan(rangeOf(groupPrefix(group)))
    const ending = [...this.#ending].flatMap((each) => (each.group === group ? each.found : []))
    return [...stored, ...ending].map(({ offset }) => offset)
  }

  async #endOffsets(
    group: string,
    { producerId, sequence, commit }: TransactionEnd,
  ): Promise<void> {
    const { writer } = this.#options
    const prefix = pendingPrefix(group, { producerId, sequence })
    await this.#durable()
    const stored = await this.#scan(rangeOf(prefix))
    // Offsets may have been overtaken meanwhile, or deleted with their group.
    const open = this.#open.get(group)
    const found = stored.filter(({ key }) => open?.get(prefix)?.has(key))
    open?.delete(prefix)
    if (open?.size === 0) this.#open.delete(group)
    for (let from = 0; from < found.length; from += OFFSETS_TOGETHER_MAX) {
      writer.batch(() => {
        for (const { key, offset } of found.slice(from, from + OFFSETS_TOGETHER_MAX)) {
          if (commit) writer.put(committedKey(group, offset), encodeJson(offset))
          writer.delete(key)
        }
      })
    }
    this.#noteEnding(group, found)
  }

  #noteEnding(group: string, found: readonly Pending[]): void {
    const ending = { group, found }
    this.#ending.add(ending)
    this.#options.writer.onCommit(() => {
      this.#ending.delete(ending)
      this.#revisions.set(group, this.revisionOf(group) + 1)
    })
  }

  async #durable(): Promise<void> {
    requireCommitted(await new Promise((resolve) => this.#options.writer.onCommit(resolve)))
  }

  async #scan(range: KeyRange): Promise<Pending[]> {
    const { storage, writer } = this.#options
    const found: Pending[] = []
    for await (const { key, value } of scanAll(storage, writer.shard, range)) {
      found.push({ key, offset: decodeJson<CommittedOffset>(value) })
    }
    return found
  }
}

export const PENDING = 'pending-offsets\0'

/** NUL is in no group's name. Never change these: stored data is found by them. */
function groupPrefix(group: string): string {
  return `${PENDING}${group}\0`
}

function pendingPrefix(group: string, { producerId, sequence }: TransactionNumber): string {
  return `${groupPrefix(group)}${producerId}\0${sequence}\0`
}

function pendingKey(prefix: string, { topicId, partition }: CommittedOffset): string {
  return `${prefix}${topicId}\0${partition}`
}
