/**
 * The logs of one owned shard that have a policy, opened when they are first used, and their tasks: retention,
 * compaction, forgetting of silent producers. The tasks move with the shard: they begin when it is opened, end
 * when it is given up, and every step of theirs is one commit.
 */

import { type NewRecord, type StorageAdapter, StorageError } from '@robust/storage-adapters'
import type { Message } from '../message.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { Stamp } from '../queues/stamps.ts'
import { cameByAddress } from '../record.ts'
import type { CommitOutcome, ShardWriter } from '../shard-writer.ts'
import type { StoragePressure } from '../storage-pressure.ts'
import { compact, wantsCompaction } from './compactor.ts'
import { keysOfLog } from './log-keys.ts'
import { LOGS_IN_A_TURN, PRODUCER_SILENCE_MS, TASK_INTERVAL_MS } from './log-limits.ts'
import type { LogPolicy } from './log-policy.ts'
import { type LogReport, PartitionLog } from './partition-log.ts'
import type { PassedOver } from './passed-over.ts'
import type { Marker } from './producers.ts'
import type { ReadAhead } from './read-ahead.ts'
import { retainedFrom } from './segments.ts'
import type { TailCache } from './tail-cache.ts'
import type { TaskBudget } from './task-budget.ts'

/** Everything that the logs of all shards of a broker share. */
export interface LogResources {
  readonly tails: TailCache
  readonly readAhead: ReadAhead
  readonly budget: TaskBudget
  /** Undefined: the name is of no log that is kept by a policy. */
  readonly policyOf: (log: string) => LogPolicy | undefined
  /** Changes whenever `policyOf` may answer otherwise. Without one it is asked every time. */
  readonly revision?: () => number | undefined
  /** The policy that retention goes by, where that may be a stricter one. */
  readonly retentionOf?: (log: string) => LogPolicy | undefined
  /** Turns a message that was published to an address into the log's record. */
  readonly recordOf: (message: Message) => NewRecord
  /** For certain: what it is kept for was deleted. That it is not known is no reason. */
  readonly isDeleted: (log: string) => boolean
  readonly pressure: StoragePressure
  /** This broker is certainly a member: what it owns nobody else does. */
  readonly isMember: () => boolean
  readonly onPassedOver: (passed: PassedOver) => void
}

export interface LogShardOptions extends LogResources {
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly clock: Clock
  readonly onError: (error: Error) => void
}

export class LogShard {
  readonly #options: LogShardOptions
  readonly #logs = new Map<string, Promise<PartitionLog>>()
  readonly #opened = new Map<string, PartitionLog>()
  /** Hears of each record that did not come by an address, in the turn in which it is staged. */
  onAppended: ((log: PartitionLog, offset: number) => void) | undefined
  #timer: Timer | undefined
  #working = false
  #stopped = false

  constructor(options: LogShardOptions) {
    this.#options = options
  }

  /** The tasks begin to run. */
  start(): void {
    this.#schedule()
  }

  /** The log, made ready to serve. Rejects with a StorageError, and may be asked again then. */
  open(name: string): Promise<PartitionLog> {
    let log = this.#logs.get(name)
    if (log === undefined) {
      log = this.#load(name)
      this.#logs.set(name, log)
      log.catch(() => this.#logs.delete(name))
    }
    return log
  }

  /**
   * Keeps a message that was published to an address, or is for this log alone, in the order of the calls for one
   * log. `done` runs when the record is durable, or the shard is lost.
   */
  keep(
    { log: name, stamp }: { readonly log: string; readonly stamp?: Stamp | undefined },
    message: Message,
    done: (outcome: CommitOutcome) => void,
  ): void {
    const record = this.#options.recordOf(message)
    const append = (log: PartitionLog): void => {
      const offset = log.append(record, done, { token: message.token, stamp })
      // Below 0: the log has had it before.
      const isOwn = offset >= 0 && !cameByAddress(record)
      if (isOwn) this.onAppended?.(log, offset)
    }
    const opened = this.#opened.get(name)
    if (opened !== undefined) {
      append(opened)
      return
    }
    this.open(name).then(append, (error: unknown) => {
      this.#options.onError(error instanceof Error ? error : new Error(String(error)))
      done('lost')
    })
  }

  /**
   * Ends what a producer has open in the log. Resolves when that is durable, the producer is fenced, or the shard is
   * lost. Rejects with a StorageError.
   */
  async mark(name: string, marker: Marker): Promise<void> {
    if (!this.#options.isDeleted(name)) await (await this.open(name)).mark(marker)
  }

  /** Stages the removal of the log and of everything that is kept about it. */
  async drop(name: string): Promise<void> {
    const log = await this.open(name)
    log.drop()
    // Whoever opens it before that would find what is about to go.
    await new Promise<void>((resolve) => this.#options.writer.onCommit(() => resolve()))
    this.#logs.delete(name)
    this.#opened.delete(name)
  }

  isDeleted(name: string): boolean {
    return this.#options.isDeleted(name)
  }

  /** The report of a log that is open here. */
  report(name: string): LogReport | undefined {
    return this.#opened.get(name)?.report
  }

  /** Stages what is only in memory, for an orderly hand-over: the next owner has nothing to walk through. */
  flush(): void {
    for (const log of this.#opened.values()) log.closeSegment()
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    for (const log of this.#opened.values()) log.stop()
  }

  async #load(name: string): Promise<PartitionLog> {
    const { writer, storage, clock, tails, pressure, policyOf, revision, isMember } = this.#options
    const { sweeper } = writer
    if (sweeper.isDropped(name) || sweeper.isDeleted(keysOfLog(name).from)) {
      throw new StorageError('UNAVAILABLE', `log ${name} is being removed`)
    }
    // Each append asks several times, and the way from a name to its policy is long.
    let known = { revision: revision?.(), policy: policyOf(name) }
    let last = known.policy ?? KEEP_ALL
    const policyNow = (): LogPolicy | undefined => {
      const now = revision?.()
      if (now === undefined || now !== known.revision)
        known = { revision: now, policy: policyOf(name) }
      return known.policy
    }
    const log = new PartitionLog({
      name,
      writer,
      storage,
      clock,
      tail: tails.newTail(),
      readAhead: this.#options.readAhead,
      policy: () => {
        last = policyNow() ?? last
        return last
      },
      pressure,
      isServed: () => isMember() && policyNow() !== undefined,
      appended: (log, offset) => this.onAppended?.(log, offset),
      onPassedOver: this.#options.onPassedOver,
    })
    await log.load()
    this.#opened.set(name, log)
    return log
  }

  #schedule(): void {
    if (this.#stopped) return
    this.#timer = this.#options.clock.nextRound(TASK_INTERVAL_MS, () => {
      void this.#work().then(() => this.#schedule())
    })
  }

  /** One look at every log. One at a time, so that a look that takes long is not joined by the next. */
  async #work(): Promise<void> {
    if (this.#working) return
    this.#working = true
    const { writer, clock } = this.#options
    for (const [at, name] of writer.logNames().entries()) {
      if (at > 0 && at % LOGS_IN_A_TURN === 0) await new Promise<void>((go) => clock.defer(go))
      if (this.#stopped) break
      const deleted = this.#options.isDeleted(name)
      if (!deleted && this.#options.policyOf(name) === undefined) continue
      try {
        if (deleted) await this.drop(name)
        else await this.#care(await this.open(name))
      } catch (error) {
        this.#options.onError(error instanceof Error ? error : new Error(String(error)))
      }
    }
    this.#working = false
  }

  async #care(log: PartitionLog): Promise<void> {
    const { clock, budget, writer } = this.#options
    const nowMs = clock.wallMs()
    log.measure()
    log.producers.expire(nowMs - PRODUCER_SILENCE_MS)
    log.closeWhenOld()
    const from = retainedFrom(
      log.segments.all,
      this.#options.retentionOf?.(log.name) ?? log.policy,
      nowMs,
    )
    if (from > 0) log.deleteBefore(from)
    // A log that is still being trimmed may lose a part of the range that compaction would replace.
    if (!writer.sweeper.isTrimmed(log.name) && wantsCompaction(log, nowMs)) {
      await compact(log, { clock, budget, isStopped: () => this.#stopped })
    }
  }
}

/** For a log whose policy is not known (yet): nothing goes. */
const KEEP_ALL: LogPolicy = {
  retentionMs: undefined,
  retentionBytes: undefined,
  compact: false,
  tombstoneDelayMs: 0,
  compactionLagMs: 0,
  compactWithinMs: undefined,
  dirtyRatio: 1,
  batchBytesMax: Number.POSITIVE_INFINITY,
  segmentBytes: 4 * 1024 * 1024,
  segmentMs: Number.POSITIVE_INFINITY,
  appendTime: false,
  aheadMsMax: Number.POSITIVE_INFINITY,
  behindMsMax: undefined,
}
