/**
 * A broker's part in `robust backup create`. It copies its shards page by page between their commits and passes on what
 * is committed meanwhile. It lends the bulk of long logs to a command that can read them from the storage node, which
 * keeps those bytes out of its clients' way. At the end all brokers hold their commits for an instant, which is the
 * moment that the backup shows. The command drives every step, and nothing here waits long for a command that has died.
 */
import { randomUUID } from 'node:crypto'
import { control } from '@robust/proto'
import {
  type CopiedShard,
  encodeChange,
  type LentPart,
  type Operation,
  ShardCopy,
  type StorageAdapter,
} from '@robust/storage-adapters'
import { BrokerError } from '../core/errors.ts'
import type { Clock, Timer } from '../core/ports/clock.ts'
import type { ShardWriter } from '../core/shard-writer.ts'

export interface BackupsOptions {
  readonly hosted: { all(): Iterable<{ readonly writer: ShardWriter }> }
  readonly storage: StorageAdapter
  readonly clock: Clock
  /** Undefined: nothing is lent. */
  readonly storageUrl?: string | undefined
}

/** A shard's writes wait while one of its pages is read. */
const PAGE_BYTES = 256 * 1024
const REPLY_BYTES = 1024 * 1024
const REPLY_MS = 100
const UNFETCHED_BYTES_MAX = 96 * 1024 * 1024
/** Writes go on after this long, whatever has become of the command. */
const HOLD_MS = 2_000
const IDLE_MS = 30_000

const NOTHING: control.BackupReply = {
  frames: new Uint8Array(0),
  readBytes: 0,
  shards: [],
  loan: undefined,
}

export class Backups {
  readonly #options: BackupsOptions
  readonly #running = new Map<string, { readonly backup: Backup; readonly idle: Timer }>()

  constructor(options: BackupsOptions) {
    this.#options = options
  }

  /** Rejects with a StorageError, or with REFUSED when the caller fetches more slowly than clients write. */
  async answer(request: control.BackupRequest): Promise<control.BackupReply> {
    const { id, step } = request
    const known = this.#running.get(id)
    known?.idle.cancel()
    const backup = known?.backup ?? new Backup(this.#options)
    this.#running.set(id, { backup, idle: this.#options.clock.after(IDLE_MS, () => this.#end(id)) })
    if (step === control.BackupStep.BACKUP_STEP_COPY) return backup.copy(request)
    if (step === control.BackupStep.BACKUP_STEP_HOLD) return backup.hold()
    if (step === control.BackupStep.BACKUP_STEP_RELEASE)
      return { ...NOTHING, shards: backup.release() }
    this.#end(id)
    return NOTHING
  }

  stop(): void {
    for (const id of this.#running.keys()) this.#end(id)
  }

  #end(id: string): void {
    const running = this.#running.get(id)
    this.#running.delete(id)
    running?.idle.cancel()
    running?.backup.end('it was ended')
  }
}

interface Copy {
  readonly id: string
  readonly pages: ShardCopy
  readonly stopFollowing: () => void
}

class Backup {
  readonly #options: BackupsOptions
  /** A shard that is loaded again has a new writer, and so gets a new copy. */
  readonly #copies = new Map<ShardWriter, Copy>()
  readonly #resumers = new Set<() => void>()
  #frames: Buffer[] = []
  #bytes = 0
  #hold: { readonly timer: Timer; shards: CopiedShard[] } | undefined
  #loan: { readonly writer: ShardWriter; readonly copy: Copy; readonly part: LentPart } | undefined
  #whyEnded: string | undefined

  constructor(options: BackupsOptions) {
    this.#options = options
  }

  async copy({ borrows, borrowedUntil }: control.BackupRequest): Promise<control.BackupReply> {
    const { hosted, clock, storage, storageUrl = '' } = this.#options
    // Other URLs name a folder of this machine, or may hold a password.
    const lends = borrows && storageUrl.startsWith('robust:')
    await this.#takeBack(borrowedUntil)
    const endMs = clock.nowMs() + REPLY_MS
    let readBytes = 0
    const reply = () => ({ ...NOTHING, frames: this.#take(), readBytes, shards: this.#complete() })
    for (const { writer } of [...hosted.all()]) {
      this.#throwIfEnded()
      const copy = this.#copies.get(writer) ?? this.#begin(writer)
      const { id, pages } = copy
      while (!pages.isComplete && readBytes < REPLY_BYTES && clock.nowMs() < endMs) {
        const part = lends ? pages.lend() : undefined
        if (part !== undefined) {
          this.#loan = { writer, copy, part }
          const source = { storageUrl, storageProcess: storage.processId ?? '' }
          return { ...reply(), loan: { ...part, ...source, shard: writer.shard, copy: id } }
        }
        await this.#whilePaused(writer, async () => {
          // Commits do not count against the rate, or a log that grows faster would never be caught up with.
          const { grownBytes } = pages
          readBytes += Math.max(0, this.#add(id, await pages.readPage(lends)) - grownBytes)
          if (pages.isOutrun) this.end('a log is drained faster than it is read; raise --rate')
        })
        if (pages.isComplete) await this.#checkForRollback(writer)
      }
    }
    return reply()
  }

  async hold(): Promise<control.BackupReply> {
    this.release()
    const timer = this.#options.clock.after(HOLD_MS, () => this.release())
    const hold = { timer, shards: NOTHING.shards }
    this.#hold = hold
    await Promise.all(Array.from(this.#copies.keys(), (writer) => this.#pause(writer)))
    hold.shards = this.#complete()
    return { ...NOTHING, frames: this.#take() }
  }

  /** Returns the shards that have stood still since `hold`: none if it has timed out. */
  release(): CopiedShard[] {
    const hold = this.#hold
    this.#hold = undefined
    hold?.timer.cancel()
    this.#resume()
    return hold?.shards ?? []
  }

  end(why: string): void {
    this.#whyEnded ??= why
    for (const { stopFollowing } of this.#copies.values()) stopFollowing()
    this.#copies.clear()
    this.#frames = []
    this.release()
  }

  #begin(writer: ShardWriter): Copy {
    const id = randomUUID()
    const pages = new ShardCopy(this.#options.storage, writer.shard, PAGE_BYTES)
    const stopFollowing = writer.observe((operations) => this.#add(id, pages.follow(operations)))
    const copy = { id, pages, stopFollowing }
    this.#copies.set(writer, copy)
    return copy
  }

  /** Reads succeed on a storage that has lost the shard. It probes only in doubt, since a full storage may take no commit. */
  async #checkForRollback(writer: ShardWriter): Promise<void> {
    const { shard, incarnation, commitNumber } = writer
    const stored = await this.#options.storage.stats(shard)
    if (stored.incarnation === incarnation && stored.commitNumber >= commitNumber) return
    // The commit starts when the pause ends, so the hold has to wait for its outcome.
    await this.#whilePaused(writer, () => writer.probe())
  }

  async #takeBack(reached: number): Promise<void> {
    if (this.#loan === undefined) return
    const { writer, copy, part } = this.#loan
    this.#loan = undefined
    await this.#whilePaused(writer, () => this.#add(copy.id, copy.pages.takeBack(part, reached)))
  }

  async #whilePaused(writer: ShardWriter, work: () => unknown): Promise<void> {
    try {
      await this.#pause(writer)
      await work()
    } finally {
      this.#resume()
    }
    this.#throwIfEnded()
  }

  /** Resolves when the writer stands still, or has been told to go on before it did. */
  #pause(writer: ShardWriter): Promise<void> {
    return new Promise((resolve) => {
      this.#resumers.add(writer.pause(resolve)).add(resolve)
    })
  }

  #resume(): void {
    for (const resume of this.#resumers) resume()
    this.#resumers.clear()
  }

  #add(copy: string, operations: readonly Operation[]): number {
    if (operations.length === 0) return 0
    const frame = encodeChange(copy, operations)
    this.#frames.push(frame)
    this.#bytes += frame.byteLength
    if (this.#bytes > UNFETCHED_BYTES_MAX) this.end('clients write faster than it is fetched')
    return frame.byteLength
  }

  #take(): Buffer {
    this.#throwIfEnded()
    this.#bytes = 0
    return Buffer.concat(this.#frames.splice(0))
  }

  #complete(): CopiedShard[] {
    return [...this.#copies]
      .filter(([writer, { pages }]) => pages.isComplete && !writer.lost)
      .map(([{ shard, epoch, commitNumber, incarnation }, { id }]) => {
        return { shard, copy: id, epoch, commitNumber, incarnation }
      })
  }

  #throwIfEnded(): void {
    if (this.#whyEnded === undefined) return
    throw new BrokerError('REFUSED', `the backup has stopped: ${this.#whyEnded}`)
  }
}
