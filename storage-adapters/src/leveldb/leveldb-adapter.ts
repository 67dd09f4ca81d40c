/**
 * The storage port on one LevelDB directory, which one process owns. Mutations go through the group writer to the
 * journal, and from there to the database; reads take a snapshot of what is committed and check every stored byte.
 * After a failed write, of which nobody knows what is stored, the adapter ends: `onFatal`, then UNAVAILABLE for
 * everything.
 */

import { statfs } from 'node:fs/promises'
import { resolve } from 'node:path'
import type { Capabilities } from '../capabilities.ts'
import { StorageError } from '../errors.ts'
import { commitBytesMax } from '../limits.ts'
import type { Logger } from '../logger.ts'
import { crc32c } from '../record-batch/crc32c.ts'
import type {
  AdoptRequest,
  CommitCaller,
  CommitRequest,
  KeyValue,
  Located,
  LogInfo,
  OpenRequest,
  OpenResult,
  ReadRequest,
  ReadResult,
  ScanRequest,
  ShardCheck,
  ShardStats,
  StorageAdapter,
} from '../storage-adapter.ts'
import {
  checkCommit,
  checkName,
  checkOpen,
  checkRead,
  checkScan,
  checkShard,
  checkShardEpoch,
} from '../validation.ts'
import type { BatchStore } from './batch-store.ts'
import { checkStoredShard } from './check.ts'
import { Checkpoints } from './checkpoints.ts'
import { Compaction } from './compaction.ts'
import { asStorageError, type Engine } from './engine.ts'
import { FreeSpace } from './free-space.ts'
import { GroupStore } from './group-store.ts'
import { GroupWriter, type Prepare } from './group-writer.ts'
import type { Identity } from './identity.ts'
import { markOf } from './nearby-reads.ts'
import { openDatabase } from './open-database.ts'
import type { BatchOperation } from './operations.ts'
import { Packing } from './packing.ts'
import { type PreparedOperation, prepareCommit } from './prepare.ts'
import {
  locateBatches,
  readLog,
  readLogs,
  readShards,
  readStats,
  readValue,
  scanValues,
} from './reads.ts'
import type { Place } from './segment-file.ts'
import type { Segments } from './segments.ts'
import { ShardWriter } from './shard-writer.ts'
import type { Watermark } from './watermark.ts'
import { WriteBehind } from './write-behind.ts'
import { WriteGroup } from './write-group.ts'
import { WriteLedger } from './write-ledger.ts'

export interface LevelDbStorageOptions {
  /** Is told of damage that was found at the start. */
  readonly logger?: Logger
  /** Called once, when a write has failed: the process should end and start again. */
  readonly onFatal?: (error: StorageError) => void
  /** Bytes of the disk that commits leave free; default 256 MiB. */
  readonly reserveBytes?: number
  /** Free bytes of the disk; default: asks the file system. */
  readonly measureFreeBytes?: () => Promise<number>
  /**
   * Goes on with what is left after writes were lost, as different data: with a new incarnation.
   * Default: every `open` of a shard that lost some rejects with DATA_LOSS.
   */
  readonly acceptDataLoss?: boolean
  /** Smaller batches go to the database, others stay in segment files; default 8 KiB. */
  readonly segmentBatchBytesMin?: number
  /** Bytes of smaller batches that are kept as one value; default 64 KiB. */
  readonly packBytes?: number
}

/** Creates the directory if there is none. Rejects with UNAVAILABLE when another process has it. */
export async function openLevelDbStorage(
  path: string,
  options: LevelDbStorageOptions = {},
): Promise<StorageAdapter> {
  const { logger, acceptDataLoss = false } = options
  const database = await openDatabase(path, { logger, acceptDataLoss })
  try {
    const { last, ...parts } = database
    const space = new FreeSpace({
      reserveBytes: options.reserveBytes ?? 256 * 1024 * 1024,
      measure: options.measureFreeBytes ?? (() => measureFreeBytes(path)),
      now: () => performance.now(),
    })
    await space.refresh()
    const ledger = new WriteLedger(last)
    return new LevelDbAdapter({ ...parts, path: resolve(path), ledger, space, options })
  } catch (error) {
    await database.engine.close()
    throw asStorageError(error, `Cannot open ${path}`)
  }
}

interface Parts {
  readonly path: string
  readonly engine: Engine
  readonly identity: Identity
  readonly ledger: WriteLedger
  readonly segments: Segments
  readonly space: FreeSpace
  readonly watermark: Watermark
  readonly options: LevelDbStorageOptions
}

/** Smaller batches are packed, see packing.ts; larger ones are written once, and read well where they are. */
const largeBytesMin = 8 * 1024
/** From here on they are read as fast as a large batch. */
const packBytes = 64 * 1024

/** A promise only where the disk has to be asked. Throws StorageError. */
type Change = (group: WriteGroup, shard: ShardWriter) => Promise<void> | undefined

interface Ahead {
  readonly change: Change
  readonly ahead: readonly BatchOperation[]
}

class LevelDbAdapter implements StorageAdapter {
  readonly capabilities: Capabilities = {
    adapter: 'leveldb',
    survivesProcessCrash: true,
    survivesOsCrash: true,
    survivesMachineLoss: false,
    commitBytesMax,
    promise:
      'leveldb: every commit is synced to this disk; survives a crash of the process or the machine, not the loss of the disk',
  }
  readonly #engine: Engine
  readonly #parts: Parts
  readonly #writer: GroupWriter
  readonly #shards = new Map<number, ShardWriter>()
  readonly #behind: WriteBehind
  readonly #packing: Packing
  readonly #checkpoints: Checkpoints
  readonly #store: GroupStore
  readonly #largeBytesMin: number
  readonly #compaction: Compaction
  /** By shard, while something of it is written ahead: what comes after waits. */
  readonly #turns = new Map<number, Promise<void>>()
  #stopping: Promise<void> | undefined

  constructor(parts: Parts) {
    const { engine, segments, identity, ledger, watermark, options } = parts
    this.#engine = engine
    this.#parts = parts
    const onFailure = (error: unknown) => void this.#writer.break(error)
    this.#behind = new WriteBehind(engine, onFailure)
    const behind = this.#behind
    this.#writer = new GroupWriter({
      newGroup: () => new WriteGroup({ engine, segments }, () => this.#store.settled()),
      write: (group) => this.#store.store(group),
      takesTwo: () => this.#store.takesTwo,
      onBroken: (error) => options.onFatal?.(error),
    })
    this.#packing = new Packing({
      segments,
      writer: this.#writer,
      behind,
      packBytes: options.packBytes ?? packBytes,
    })
    const onDone = () => void this.#writer.submit(0, () => undefined).catch(() => undefined)
    this.#checkpoints = new Checkpoints({
      engine,
      identity,
      segments,
      packing: this.#packing,
      behind,
      onDone,
      onFailure,
    })
    this.#largeBytesMin = options.segmentBatchBytesMin ?? largeBytesMin
    this.#store = new GroupStore({
      segments,
      behind,
      ledger,
      checkpoints: this.#checkpoints,
      secret: crc32c(identity.secret),
      onStored: (entry) => {
        watermark.note(entry)
        this.#compaction.start()
      },
    })
    this.#compaction = new Compaction({
      logger: options.logger,
      engine,
      segments,
      writer: this.#writer,
      shardWriter: (shard) => this.#shardWriter(shard),
    })
  }

  get #batches(): BatchStore {
    return { engine: this.#engine, segments: this.#parts.segments }
  }

  get pressure(): number {
    return this.#parts.space.pressure
  }

  get syncMs(): number | undefined {
    return this.#store.syncMs
  }

  async open(request: OpenRequest): Promise<OpenResult> {
    this.#checkUsable()
    checkOpen(request)
    const damage = this.#damageOf(request.shard)
    if (damage !== undefined) throw new StorageError('DATA_LOSS', damage)
    await this.#parts.identity.claim(request.cluster)
    let commitNumber = 0
    await this.#submit(request.shard, 0, (group, shard) => {
      shard.open(group, request)
      commitNumber = shard.head.commitNumber
      return undefined
    })
    return { incarnation: this.#parts.identity.incarnationOf(request.shard), commitNumber }
  }

  commit(request: CommitRequest): Promise<void> {
    return new Promise((committed, failed) => this.commitFor({ committed, failed }, request))
  }

  commitFor(caller: CommitCaller, request: CommitRequest): void {
    try {
      this.#commit(caller, request)
    } catch (error) {
      caller.failed(error)
    }
  }

  #commit(caller: CommitCaller, request: CommitRequest): void {
    this.#checkUsable()
    const bytes = checkCommit(request, commitBytesMax)
    const share = reserveShareOf(request)
    if (!this.#parts.space.take(share === 0 ? 0 : bytes, share)) {
      throw new StorageError('FULL', 'The disk of the storage is full')
    }
    const prepared = prepareCommit(request, this.#largeBytesMin)
    const change: Change = (group, shard) => shard.commit(group, request, prepared)
    const ahead = largeReplacements(prepared)
    const { shard } = request
    if (ahead === undefined && !this.#turns.has(shard)) {
      this.#writer.submitFor(caller, bytes, this.#prepare(shard, change))
      return
    }
    const submitted = ahead
      ? this.#submitAhead(shard, { change, ahead })
      : this.#submit(shard, bytes, change)
    submitted.then(
      () => caller.committed(),
      (error: unknown) => caller.failed(error),
    )
  }

  async read(request: ReadRequest): Promise<ReadResult> {
    checkRead(request)
    return this.#read(request.shard, 'read', () => readLog(this.#batches, request))
  }

  async locate(request: ReadRequest): Promise<Located> {
    checkRead(request)
    const { path } = this.#parts
    return this.#read(request.shard, 'read', async () => {
      return { ...(await locateBatches(this.#engine, request)), path, mark: await markOf(path) }
    })
  }

  async get(shard: number, key: string): Promise<Uint8Array | undefined> {
    checkShard(shard)
    checkName(key, 'key')
    return this.#read(shard, 'get', () => readValue(this.#engine, shard, key))
  }

  async scan(request: ScanRequest): Promise<KeyValue[]> {
    checkScan(request)
    return this.#read(request.shard, 'scan', () => scanValues(this.#engine, request))
  }

  async logs(shard: number): Promise<LogInfo[]> {
    checkShard(shard)
    return this.#read(shard, 'logs', () => readLogs(this.#engine, shard))
  }

  async shards(): Promise<number[]> {
    const stored = await this.#read(undefined, 'shards', () => readShards(this.#engine))
    const all = new Set([...stored, ...this.#parts.identity.damagedShards])
    return Array.from(all).sort((a, b) => a - b)
  }

  async stats(shard: number): Promise<ShardStats> {
    checkShard(shard)
    const stats = await this.#read(shard, 'stats', () => readStats(this.#engine, shard))
    const { identity } = this.#parts
    return { ...stats, incarnation: stats.epoch === 0 ? '' : identity.incarnationOf(shard) }
  }

  async check(shard: number): Promise<ShardCheck> {
    checkShard(shard)
    const found = await this.#read(shard, 'check', () => checkStoredShard(this.#batches, shard))
    const damage = this.#damageOf(shard)
    return damage === undefined ? found : { ...found, problems: [damage, ...found.problems] }
  }

  async adopt(request: AdoptRequest): Promise<void> {
    this.#checkUsable()
    checkShardEpoch(request.shard, request.epoch)
    await this.#submit(request.shard, 0, (group, shard) => {
      shard.adopt(group, request)
      return undefined
    })
    await this.#parts.identity.adopt(request.shard, request.incarnation)
  }

  async takeOver(next?: string): Promise<string | undefined> {
    const shards = await this.shards()
    const former = await this.#parts.identity.takeOver(next)
    const anew: Change = (group, shard) => {
      shard.beginAnew(group)
      return undefined
    }
    await Promise.all(shards.map((shard) => this.#submit(shard, 0, anew)))
    return former
  }

  async close(shard: number, epoch: number): Promise<void> {
    this.#checkUsable()
    checkShardEpoch(shard, epoch)
    await this.#submit(shard, 0, (_group, writer) => {
      writer.close(epoch)
      return undefined
    })
  }

  async drop(shard: number, epoch: number): Promise<void> {
    this.#checkUsable()
    checkShardEpoch(shard, epoch)
    await this.#submit(shard, 0, (group, writer) => writer.drop(group, epoch))
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  async #stop(): Promise<void> {
    const { watermark, ledger, segments } = this.#parts
    await this.#compaction.stop()
    await this.#packing.stop()
    await Promise.all(this.#turns.values())
    await this.#writer.idle()
    // The effect of a failed write is unknown.
    if (!this.#writer.broken) {
      await this.#checkpoints.stop({ number: ledger.last, segment: segments.next })
      await watermark.stop(ledger.encode())
    }
    await segments.stop()
    await this.#engine.close()
  }

  #damageOf(shard: number): string | undefined {
    const damage = this.#parts.identity.damageOf(shard)
    return damage && `Shard ${shard}: ${damage}`
  }

  #checkUsable(): void {
    if (this.#stopping !== undefined)
      throw new StorageError('UNAVAILABLE', 'The storage is stopped')
    if (this.#writer.broken) throw this.#writer.broken
  }

  #submit(shard: number, bytes: number, change: Change): Promise<void> {
    const before = this.#turns.get(shard)
    if (before === undefined) return this.#submitNow(shard, bytes, change)
    return before.then(() => this.#submitNow(shard, bytes, change))
  }

  /**
   * Replacing batches is background work: its bytes are on the disk before it joins a write, since the commits of
   * clients that share the write wait for all of it. Later submissions for the shard come after it.
   */
  async #submitAhead(shard: number, { change, ahead }: Ahead): Promise<void> {
    const { segments } = this.#parts
    const before = this.#turns.get(shard)
    const submitted = Promise.all([segments.appendAhead(ahead), before]).then(([places]) => {
      for (const [at, write] of ahead.entries()) write.place = places[at] as Place
      return { done: this.#submitNow(shard, 0, change) }
    })
    const turn = submitted.then(
      () => undefined,
      (error: unknown) => void this.#writer.break(error),
    )
    this.#turns.set(shard, turn)
    try {
      await turn
      if (this.#turns.get(shard) === turn) this.#turns.delete(shard)
      if (this.#writer.broken) throw this.#writer.broken
      await (await submitted).done
    } finally {
      for (const { place } of ahead) if (place !== undefined) segments.forget(place)
    }
  }

  #submitNow(shard: number, bytes: number, change: Change): Promise<void> {
    return this.#writer.submit(bytes, this.#prepare(shard, change))
  }

  #prepare(shard: number, change: Change): Prepare {
    return (group) => {
      const known = this.#shards.get(shard)
      if (known === undefined) return this.#changeUnknown(group, shard, change)
      const later = change(group, known)
      return later?.catch((error: unknown) => {
        throw asStorageError(error, `Shard ${shard}`)
      })
    }
  }

  async #changeUnknown(group: WriteGroup, shard: number, change: Change): Promise<void> {
    try {
      await group.settled()
      await change(group, await this.#shardWriter(shard))
    } catch (error) {
      throw asStorageError(error, `Shard ${shard}`)
    }
  }

  async #shardWriter(number: number): Promise<ShardWriter> {
    const known = this.#shards.get(number)
    if (known !== undefined) return known
    const shard = await ShardWriter.load(number, { engine: this.#engine, packing: this.#packing })
    this.#shards.set(number, shard)
    this.#parts.identity.seen(number)
    return shard
  }

  /** `shard`: whose data is read; undefined: that of all. */
  async #read<T>(shard: number | undefined, what: string, from: () => Promise<T>): Promise<T> {
    this.#checkUsable()
    try {
      // Acknowledged writes may not be in the database yet.
      const behind = this.#behind
      const settled = shard === undefined ? behind.settled() : behind.settledFor(shard)
      if (settled !== undefined) await settled
      return await from()
    } catch (error) {
      throw asStorageError(error, what)
    }
  }
}

async function measureFreeBytes(path: string): Promise<number> {
  const { bavail, bsize } = await statfs(path)
  return bavail * bsize
}

/** Undefined when there are none, as nearly always. */
function largeReplacements(prepared: readonly PreparedOperation[]): BatchOperation[] | undefined {
  let found: BatchOperation[] | undefined
  for (const operation of prepared) {
    if (operation.kind !== 'replace' || operation.write.type !== 'batch') continue
    found ??= []
    found.push(operation.write)
  }
  return found
}

/**
 * Share of the disk's reserve that a commit must leave. Brokers refuse messages at the whole reserve; those that are under way
 * by then must pass, since consumers would wait behind them. Consumers and compaction make room, but need a little first.
 * A commit that only deletes is always taken: 0.
 */
function reserveShareOf({ operations }: CommitRequest): number {
  let share = 0
  for (const { kind } of operations) {
    if (kind === 'append') return 5 / 8
    if (kind === 'replace' || kind === 'put') share = 1 / 2
  }
  return share
}
