/**
 * Opens, serves and gives up the shards that the Placement Center grants to this broker. Fences first, reads
 * after; what another broker has opened in the meantime is dropped at once.
 */

import { untilGridMs } from '@robust/proto'
import type { Operation, StorageAdapter } from '@robust/storage-adapters'
import { RollbackError, StorageError, whyUnfinished } from '@robust/storage-adapters'
import { ClaimShard } from '../core/claims.ts'
import type { HostedGroups } from '../core/groups/hosted-groups.ts'
import {
  announcedBy,
  checkMembers,
  type HostedShard,
  type HostedShards,
  type HostedTransactions,
  loadParts,
  startParts,
  stopParts,
} from '../core/hosted-shard.ts'
import { SWEPT_KEY_BYTES } from '../core/logs/log-limits.ts'
import { type LogResources, LogShard } from '../core/logs/log-shard.ts'
import type { Message } from '../core/message.ts'
import type { Clock } from '../core/ports/clock.ts'
import type { Connections, SessionAddress } from '../core/ports/connections.ts'
import type { HostedQueues } from '../core/queues/hosted-queues.ts'
import { type RetainedLimits, RetainedShard } from '../core/retained-shard.ts'
import type { ShardChange } from '../core/router.ts'
import type { HostedSchedule } from '../core/schedule.ts'
import type { SessionLosses } from '../core/sessions/session-losses.ts'
import { SessionShard } from '../core/sessions/session-shard.ts'
import { type LostReason, ShardWriter, type StorageState } from '../core/shard-writer.ts'
import type { StoragePressure } from '../core/storage-pressure.ts'
import type { LogFanOut } from '../core/topics/log-fan-out.ts'
import { Backups } from './backups.ts'
import type { MetadataCache } from './metadata-cache.ts'
import type { PlacementClient } from './placement-client.ts'
import { StorageHealth } from './storage-health.ts'

export type ShardState = 'opening' | 'open' | 'closing' | 'data-loss'

export interface HostLog {
  info(fields: object, message: string): void
  error(fields: object, message: string): void
}

export interface ShardHostOptions {
  readonly metadata: MetadataCache
  readonly placement: PlacementClient
  readonly storage: StorageAdapter
  readonly config?: { readonly storageUrl: string }
  readonly pressure: StoragePressure
  readonly hosted: HostedShards
  readonly clock: Clock
  readonly incarnation: string
  readonly connections: Connections
  readonly logs: LogResources
  readonly retainedLimits: () => RetainedLimits
  readonly separatesCopies: () => boolean
  readonly publish: (will: Message, givesUp: () => boolean) => Promise<void>
  readonly losses: SessionLosses & { retainedUnkept(): void }
  readonly leaveGroups: (to: SessionAddress, filters: readonly string[]) => Promise<void>
  readonly functions: ShardFunctions
  readonly announce: (shard: number, epoch: number, change: ShardChange) => Promise<void>
  /** The set of served shards has changed. */
  readonly onChange: () => void
  readonly tracer?: {
    committed(shard: number, operations: readonly Operation[], startedAtMs: number): void
  }
  readonly log: HostLog
}

/** The parts that are composed for each shard, which know no cluster. */
export interface ShardFunctions {
  groups(parts: FunctionParts): HostedGroups
  schedule(parts: FunctionParts): HostedSchedule
  queues(parts: FunctionParts): HostedQueues
  transactions(parts: FunctionParts & { readonly logs: LogShard }): HostedTransactions
  relays(parts: FunctionParts & { readonly logs: LogShard }): LogFanOut
}

export interface FunctionParts {
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly clock: Clock
  readonly connections: Connections
  readonly announce: (change: ShardChange) => Promise<void>
  readonly onError: (error: Error) => void
}

interface Slot {
  readonly shard: number
  readonly epoch: number
  state: ShardState
  hosted: HostedShard | undefined
  /** How storage went back in time under this owner. */
  rollback?: string
}

const RETRY_MS = 300
/** Opened shards are reported together. */
const REPORT_MS = 5

export class ShardHost {
  readonly backups: Backups
  readonly #options: ShardHostOptions
  readonly #slots = new Map<number, Slot>()
  #opened: HostedShard[] = []
  #reporting = false
  readonly #health: StorageHealth
  #stopped = false

  constructor(options: ShardHostOptions) {
    this.#options = options
    options.hosted.isLoading = () => this.states().some(({ state }) => state === 'opening')
    this.backups = new Backups({ ...options, storageUrl: options.config?.storageUrl })
    this.#health = new StorageHealth({
      ...options,
      untilAskMs: untilGridMs,
      isIdle: () => this.#slots.size === 0,
      onReconnect: () => {
        for (const { writer } of options.hosted.all()) writer.probe()
      },
    })
  }

  get storageAvailable(): boolean {
    return this.#health.isAvailable
  }

  /** Why storage cannot be used; empty when it can. */
  get storageTrouble(): string {
    return this.#health.trouble
  }

  /** Names a shard whose storage went back in time under this broker; undefined: none. */
  get rollback(): string | undefined {
    return [...this.#slots.values()].find(({ rollback }) => rollback !== undefined)?.rollback
  }

  states(): { shard: number; epoch: number; state: ShardState; commitNumber: number }[] {
    return [...this.#slots.values()].map(({ shard, epoch, state, hosted }) => ({
      shard,
      epoch,
      state,
      commitNumber: hosted?.writer.commitNumber ?? 0,
    }))
  }

  /** The announcements of each shard that is served here. */
  announced(): { shard: number; epoch: number; change: ShardChange }[] {
    return Array.from(this.#options.hosted.all(), (hosted) => ({
      shard: hosted.shard,
      epoch: hosted.epoch,
      change: announcedBy(hosted),
    }))
  }

  /** The metadata has changed: begins what is granted, drops what is not. */
  reconcile(): void {
    if (this.#stopped) return
    const { metadata, placement, hosted } = this.#options
    const granted = new Map(
      metadata.granted(placement.nodeEpoch).map((shard) => [shard.shard, shard.epoch]),
    )
    for (const slot of [...this.#slots.values()]) {
      if (granted.get(slot.shard) !== slot.epoch) this.#drop(slot)
    }
    for (const [shard, epoch] of granted) {
      if (!this.#slots.has(shard)) this.#begin(shard, epoch)
    }
    for (const each of hosted.all()) checkMembers(each)
  }

  /** The Placement Center says so before the metadata stream does. */
  acquire(shards: readonly { shard: number; epoch: number }[]): void {
    for (const { shard, epoch } of shards) {
      const slot = this.#slots.get(shard)
      if (slot !== undefined && slot.epoch >= epoch) continue
      if (slot !== undefined) this.#drop(slot)
      this.#begin(shard, epoch)
    }
  }

  /** Flushes and closes shards, then reports them released. */
  async release(shards: readonly { shard: number; epoch: number }[]): Promise<void> {
    const slots = shards.flatMap(({ shard, epoch }) => {
      const slot = this.#slots.get(shard)
      return slot?.epoch === epoch && slot.state === 'open' ? [slot] : []
    })
    const released = await Promise.all(slots.map((slot) => this.#close(slot)))
    if (released.length > 0) await this.#options.placement.shardsReleased(released)
  }

  /** Gives every shard back, in order. */
  async drain(): Promise<void> {
    await this.release([...this.#slots.values()])
  }

  /** The registration is gone, and every lease with it. */
  dropAll(): void {
    for (const slot of [...this.#slots.values()]) this.#drop(slot)
  }

  stop(): void {
    this.#stopped = true
    this.#health.stop()
    this.backups.stop()
    this.dropAll()
  }

  #begin(shard: number, epoch: number): void {
    this.#health.start()
    const slot: Slot = { shard, epoch, state: 'opening', hosted: undefined }
    this.#slots.set(shard, slot)
    void this.#open(slot)
  }

  async #open(slot: Slot): Promise<void> {
    while (this.#current(slot)) {
      try {
        const hosted = await this.#load(slot)
        if (!this.#current(slot)) {
          stopParts(hosted)
          return
        }
        this.#health.answered()
        slot.hosted = hosted
        slot.state = 'open'
        this.#options.hosted.add(hosted)
        this.#announce(hosted)
        this.#report(hosted)
        startParts(hosted)
        this.#options.onChange()
        return
      } catch (error) {
        if (!this.#current(slot) || !this.#mayRetry(slot, error)) return
        await new Promise<void>((resolve) => this.#options.clock.after(RETRY_MS, resolve))
      }
    }
  }

  #mayRetry(slot: Slot, error: unknown): boolean {
    const { log } = this.#options
    const code = error instanceof StorageError ? error.code : 'UNAVAILABLE'
    const fields = { err: error, shard: slot.shard, epoch: slot.epoch }
    if (code === 'FENCED') {
      log.info({ ...fields, errId: 'SHARD_FENCED' }, 'another broker has the shard')
      this.#slots.delete(slot.shard)
      return false
    }
    if (code === 'UNAVAILABLE' || code === 'FOREIGN' || code === 'FULL') {
      this.#storageFailed(fields, code)
      return true
    }
    slot.state = 'data-loss'
    log.error({ ...fields, errId: 'DATA_LOSS' }, 'the shard cannot be read')
    return false
  }

  async #load(slot: Slot): Promise<HostedShard> {
    const { storage, clock, connections, publish, announce, log } = this.#options
    const { leaveGroups, losses, functions } = this.#options
    const { shard, epoch } = slot
    const writer = this.#newWriter(slot)
    await writer.open()
    const unfinished = await whyUnfinished(storage, shard)
    if (unfinished !== undefined) throw new StorageError('DATA_LOSS', unfinished)
    const sessions = new SessionShard({
      writer,
      storage,
      clock,
      connections,
      publish,
      losses,
      hasLease: () => this.#options.placement.leaseValid,
      separatesCopies: this.#options.separatesCopies,
      leaveGroups,
      announce: (change) => announce(shard, epoch, change),
      onError: (err) =>
        log.error({ err, shard, errId: 'SESSION_TASK_FAILED' }, 'a session task failed'),
    })
    const failed = (fields: { readonly errId: string }, what: string) => (err: Error) =>
      log.error({ err, shard, ...fields }, what)
    const announceHere = (change: ShardChange) => announce(shard, epoch, change)
    const parts = { writer, storage, clock, connections, announce: announceHere }
    const groups = functions.groups({
      ...parts,
      onError: failed({ errId: 'GROUP_TASK_FAILED' }, 'a group task failed'),
    })
    const schedule = functions.schedule({
      ...parts,
      onError: failed(
        { errId: 'SCHEDULE_FAILED' },
        'a message could not be published at its time yet',
      ),
    })
    const queues = functions.queues({
      ...parts,
      onError: failed({ errId: 'QUEUE_TASK_FAILED' }, 'a queue task failed'),
    })
    const retained = new RetainedShard(writer, storage, {
      clock,
      limits: this.#options.retainedLimits,
      onUnkept: () => losses.retainedUnkept(),
    })
    const claims = new ClaimShard(writer, storage)
    const logs = new LogShard({
      ...this.#options.logs,
      writer,
      storage,
      clock,
      onError: (err) => log.error({ err, shard, errId: 'LOG_TASK_FAILED' }, 'a log task failed'),
    })
    const withLogs = { ...parts, logs }
    const transactions = functions.transactions({
      ...withLogs,
      onError: failed({ errId: 'TRANSACTION_TASK_FAILED' }, 'a transaction task failed'),
    })
    const relays = functions.relays({
      ...withLogs,
      onError: failed(
        { errId: 'RELAY_FAILED' },
        'records could not be told to other protocols yet',
      ),
    })
    const hosted: HostedShard = {
      shard,
      epoch,
      writer,
      sessions,
      groups,
      schedule,
      queues,
      retained,
      claims,
      logs,
      transactions,
      relays,
    }
    await loadParts(hosted, storage)
    return hosted
  }

  #newWriter(slot: Slot): ShardWriter {
    const { storage, clock, metadata, incarnation, logs, tracer } = this.#options
    const { shard, epoch } = slot
    const writer = new ShardWriter({
      shard,
      epoch,
      owner: `${metadata.self}/${incarnation}`,
      cluster: metadata.origin,
      storage,
      clock,
      onLost: (reason, error) => this.#lost(slot, reason, error),
      onLatency: (ms) => logs.budget.noteCommit(ms),
      onStorage: (state, error) => this.#storageChanged(shard, state, error),
      pace: (count) => logs.budget.take(count * SWEPT_KEY_BYTES),
    })
    writer.observe((operations, startedAtMs) => tracer?.committed(shard, operations, startedAtMs))
    return writer
  }

  /**
   * In the turn in which the shard begins to be served, so that no peer can miss a change. Until it arrives,
   * peers go by the filters of the owner before, which nobody could change in between.
   */
  #announce(hosted: HostedShard): void {
    void this.#options.announce(hosted.shard, hosted.epoch, announcedBy(hosted))
  }

  #report(hosted: HostedShard): void {
    this.#opened.push(hosted)
    if (this.#reporting) return
    this.#reporting = true
    this.#options.clock.after(REPORT_MS, () => void this.#sendReport())
  }

  async #sendReport(): Promise<void> {
    while (this.#opened.length > 0) {
      const opened = this.#opened
      this.#opened = []
      const shards = opened.map(({ shard, epoch, writer }) => ({
        shard,
        epoch,
        storageIncarnation: writer.incarnation,
        commitNumber: writer.commitNumber,
      }))
      const refused = await this.#options.placement.shardsOpened(shards)
      for (const shard of refused) {
        const slot = this.#slots.get(shard)
        if (opened.some((hosted) => hosted === slot?.hosted) && slot) this.#drop(slot)
      }
    }
    this.#reporting = false
  }

  #lost(slot: Slot, reason: LostReason, error: Error): void {
    const { log } = this.#options
    const fields = { err: error, shard: slot.shard, epoch: slot.epoch }
    this.#forget(slot)
    if (reason === 'fenced') {
      log.info({ ...fields, errId: 'SHARD_FENCED' }, 'the shard has moved to another broker')
      this.#slots.delete(slot.shard)
    } else if (reason === 'refused') {
      // Memory is ahead of storage by the changes that could not be stored.
      log.error(
        { ...fields, errId: 'COMMIT_REFUSED' },
        'storage refused a write; the shard is loaded again',
      )
      slot.state = 'opening'
      // Not at once: what was refused may be tried by the shard itself, each time that it is loaded.
      this.#options.clock.after(RETRY_MS, () => void this.#open(slot))
    } else {
      slot.state = 'data-loss'
      if (error instanceof RollbackError) slot.rollback = error.message
      log.error({ ...fields, errId: 'DATA_LOSS' }, 'the shard has lost data and is not served')
      // Storage that promised nothing has kept its promise: begin afresh.
      if (!this.#options.storage.capabilities.survivesProcessCrash) {
        this.#begin(slot.shard, slot.epoch)
      }
    }
    this.#options.onChange()
  }

  #drop(slot: Slot): void {
    this.#slots.delete(slot.shard)
    this.#forget(slot)
    this.#options.onChange()
  }

  #forget(slot: Slot): void {
    const { hosted } = slot
    slot.hosted = undefined
    this.#options.pressure.accepted(slot.shard)
    if (hosted === undefined) return
    this.#options.hosted.remove(slot.shard)
    stopParts(hosted)
    hosted.writer.abandon()
  }

  async #close(slot: Slot): Promise<{ shard: number; epoch: number; commitNumber: number }> {
    slot.state = 'closing'
    const { shard, epoch, hosted } = slot
    const commitNumber = hosted?.writer.commitNumber ?? 0
    if (hosted !== undefined) {
      this.#options.hosted.remove(shard)
      stopParts(hosted, true)
      await hosted.writer.drained()
      hosted.writer.abandon()
      this.#options.pressure.accepted(shard)
      await this.#options.storage.close(shard, epoch).catch((err: unknown) => {
        this.#options.log.error(
          { err, shard, errId: 'SHARD_CLOSE_FAILED' },
          'closing a shard failed',
        )
      })
    }
    // The slot stays until the metadata says so too, lest the old grant be taken for a new one.
    this.#options.onChange()
    return { shard, epoch, commitNumber: hosted?.writer.commitNumber ?? commitNumber }
  }

  #current(slot: Slot): boolean {
    return !this.#stopped && this.#slots.get(slot.shard) === slot
  }

  #storageChanged(shard: number, state: StorageState, error?: Error): void {
    const { pressure } = this.#options
    if (state === 'full') pressure.refused(shard)
    else if (state === 'accepting') pressure.accepted(shard)
    if (state !== 'unavailable') this.#health.answered()
    else this.#storageFailed({ err: error }, error instanceof StorageError ? error.code : '')
  }

  /** It is asked again and again. */
  #storageFailed(about: { readonly err: unknown }, code: string): void {
    const isForeign = code === 'FOREIGN'
    const fields = isForeign
      ? { ...about, errId: 'STORAGE_FOREIGN' }
      : { ...about, errId: 'STORAGE_UNAVAILABLE' }
    const what = isForeign ? 'storage belongs to another cluster' : 'storage does not answer'
    this.#health.failed(fields, `${what}; writes wait`)
  }
}
