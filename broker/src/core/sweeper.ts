/**
 * Removes what is too much for one commit in many small ones: others, who share a write or a server with the shard,
 * wait for no more than one of them. What is to go is noted in the commit that gives it up, so that the next owner of
 * the shard goes on.
 *
 * Storage shows what is left of it until it is gone. So only that may be given up which nobody looks for any more:
 * records below where readers begin, logs and keys under names that are never given again.
 */
import { nextOffset, type StorageAdapter, StorageError, scanPage } from '@robust/storage-adapters'
import { SWEPT_AT_ONCE, SWEPT_BYTES_AT_ONCE } from './limits.ts'
import type { Clock } from './ports/clock.ts'
import { decodeJson, encodeJson, type KeyRange, rangeOf, scanAll } from './stored.ts'

/** The writer of the shard, as far as it is needed here. */
export interface SweptShard {
  readonly shard: number
  readonly lost: boolean
  endOf(log: string): number
  batch(change: () => void): void
  put(key: string, value: Uint8Array): void
  delete(key: string): void
  deleteRange(from: string, to: string): void
  cut(log: string, beforeOffset: number): void
  dropLog(log: string): void
  onCommit(done: () => void): void
}

export interface SweeperOptions {
  readonly writer: SweptShard
  readonly storage: StorageAdapter
  readonly clock: Clock
  /** Resolves when so many keys or batches more may go. */
  readonly pace: ((count: number) => Promise<void>) | undefined
}

interface LogSweep {
  readonly kind: 'log'
  readonly log: string
  /** Undefined: all of it, and the log with it. */
  before?: number
}

interface KeySweep extends KeyRange {
  readonly kind: 'keys'
}

type Sweep = LogSweep | KeySweep

interface Active {
  readonly sweep: Sweep
  /** Everything before it is gone: to look there again would be to go through all that was deleted. */
  next: string
  limit: number
  /** The rest of it is staged to go. */
  isOver: boolean
}

interface Waiting {
  /** Undefined: everything. */
  readonly log: string | undefined
  readonly wake: () => void
}

interface Step {
  readonly before: number
  /** The end offset of the log. */
  readonly end: number
  readonly count: number
}

const NOTES = 'sweep/'
const RETRY_MS = 1_000
/** Keys that are looked at first, before it is known how large their values are. */
const FIRST_KEYS = 32
/** Batches like those that were seen may follow: so many times as far, at most. */
const FORESIGHT = 16

export class Sweeper {
  readonly #options: SweeperOptions
  readonly #active = new Map<string, Active>()
  #isStarted = false
  #isRunning = false
  #waiting: Waiting[] = []

  constructor(options: SweeperOptions) {
    this.#options = options
  }

  /** Loads the tasks that the owner before has left. Rejects with a StorageError. */
  async load(): Promise<void> {
    const { storage, writer } = this.#options
    for await (const { value } of scanAll(storage, writer.shard, rangeOf(NOTES))) {
      this.#begin(decodeJson<Sweep>(value))
    }
  }

  /** Until then nothing goes: who cannot load the shard must leave it alone. */
  start(): void {
    this.#isStarted = true
    void this.#run()
  }

  /** Leaves the rest to the next owner. */
  stop(): void {
    this.#isStarted = false
  }

  /** Stages that records before the offset are given up. */
  trim(log: string, before: number): void {
    const active = this.#active.get(logNote(log))
    const known = active?.isOver === false ? active.sweep : undefined
    if (known?.kind !== 'log') this.#add({ kind: 'log', log, before })
    // A note is enough: the next trim of the log goes on from there.
    else if (known.before !== undefined) known.before = Math.max(known.before, before)
  }

  /** Stages that the log is given up. */
  dropLog(log: string): void {
    this.#add({ kind: 'log', log })
  }

  /** Stages that the keys within [from, to) are given up, those included that were staged before. */
  deleteRange({ from, to }: KeyRange): void {
    this.#add({ kind: 'keys', from, to })
  }

  /** Records of the log go still. */
  isTrimmed(log: string): boolean {
    return this.#active.has(logNote(log))
  }

  /** The log is given up, and not gone yet. */
  isDropped(log: string): boolean {
    if (this.#active.size === 0) return false
    const sweep = this.#active.get(logNote(log))?.sweep
    return sweep?.kind === 'log' && sweep.before === undefined
  }

  /** The range of keys that begins here is given up, and not gone yet. */
  isDeleted(from: string): boolean {
    return this.#active.has(keysNote(from))
  }

  /** Lists the logs that are to be cut, for a caller that needs the room at once. */
  *trims(): Iterable<{ readonly log: string; readonly before: number }> {
    for (const { sweep, isOver } of this.#active.values()) {
      if (isOver || sweep.kind !== 'log' || this.#isStale(sweep)) continue
      yield { log: sweep.log, before: sweep.before ?? this.#options.writer.endOf(sweep.log) }
    }
  }

  /** An owner that knew of no notes has let another log begin under the name. */
  #isStale({ log, before = 0 }: LogSweep): boolean {
    return before > this.#options.writer.endOf(log)
  }

  /** Stages that nothing more of the log is to go: it is gone at once, and another may have its name. */
  forget(log: string): void {
    const active = this.#active.get(logNote(log))
    if (active?.isOver === false) this.#end(active)
  }

  /** Resolves when everything that was given up is gone, or that of the log; or the shard is given up. */
  done(log?: string): Promise<void> {
    return new Promise((wake) => {
      this.#waiting.push({ log, wake })
      this.#wakeWaiting()
    })
  }

  #wakeWaiting(): void {
    const isLeft = !this.#options.writer.lost && this.#isStarted
    this.#waiting = this.#waiting.filter(({ log, wake }) => {
      const waits = isLeft && (log === undefined ? this.#active.size > 0 : this.isTrimmed(log))
      if (!waits) wake()
      return waits
    })
  }

  #add(sweep: Sweep): void {
    this.#options.writer.put(noteOf(sweep), encodeJson(sweep))
    this.#begin(sweep)
  }

  #begin(sweep: Sweep): void {
    const next = sweep.kind === 'keys' ? sweep.from : ''
    this.#active.set(noteOf(sweep), { sweep, next, limit: FIRST_KEYS, isOver: false })
    void this.#run()
  }

  /** Stages that nothing is left of it. Until that is stored it counts as there. */
  #end(active: Active): void {
    const { writer } = this.#options
    const note = noteOf(active.sweep)
    active.isOver = true
    writer.delete(note)
    writer.onCommit(() => {
      if (this.#active.get(note) === active) this.#active.delete(note)
      this.#wakeWaiting()
    })
  }

  async #run(): Promise<void> {
    if (this.#isRunning || !this.#isStarted) return
    this.#isRunning = true
    const { writer, clock } = this.#options
    while (this.#active.size > 0 && !writer.lost && this.#isStarted) {
      for (const active of [...this.#active.values()]) {
        // Records that were staged before the log was given up must be there to be found.
        await new Promise<void>((resolve) => writer.onCommit(resolve))
        if (!this.#isCurrent(active)) continue
        try {
          await this.#step(active)
        } catch (error) {
          if (!(error instanceof StorageError)) throw error
          await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve))
        }
      }
    }
    this.#isRunning = false
    this.#wakeWaiting()
  }

  #step(active: Active): Promise<void> {
    const { sweep } = active
    return sweep.kind === 'log' ? this.#cutSome(active, sweep) : this.#deleteSome(active, sweep)
  }

  async #cutSome(active: Active, sweep: LogSweep): Promise<void> {
    const { writer, pace } = this.#options
    const { log } = sweep
    const step = await this.#reach(log)
    await pace?.(step?.count ?? 1)
    if (!this.#isCurrent(active)) return
    if (this.#isStale(sweep)) {
      this.forget(log)
      return
    }
    if (step !== undefined && step.before < Math.min(sweep.before ?? step.end, step.end)) {
      writer.cut(log, step.before)
      return
    }
    writer.batch(() => {
      this.forget(log)
      if (sweep.before === undefined) writer.dropLog(log)
      else writer.cut(log, sweep.before)
    })
  }

  /** How far the log can be cut in one step, and how many batches that may be. Undefined: it cannot be read. */
  async #reach(log: string): Promise<Step | undefined> {
    const { storage, writer } = this.#options
    const request = { shard: writer.shard, log, fromOffset: 0, bytesMax: SWEPT_BYTES_AT_ONCE }
    const found = await storage.read(request).catch(nothingOfDamaged)
    if (found === undefined) return undefined
    const { startOffset, endOffset: end } = found
    const batches = found.batches.slice(0, SWEPT_AT_ONCE)
    const last = batches[batches.length - 1]
    if (last === undefined) return { before: end, end, count: 0 }
    const times = Math.min(FORESIGHT, Math.floor(SWEPT_AT_ONCE / batches.length))
    const before = startOffset + (nextOffset(last) - startOffset) * times
    return { before, end, count: batches.length * times }
  }

  async #deleteSome(active: Active, { to }: KeySweep): Promise<void> {
    const { storage, writer, pace } = this.#options
    const { next: from, limit } = active
    const request = { shard: writer.shard, from, to, limit }
    const { entries: found, next } =
      (await scanPage(storage, request).catch(nothingOfDamaged)) ?? {}
    await pace?.(found?.length ?? 0)
    if (!this.#isCurrent(active)) return
    writer.batch(() => {
      for (const { key } of found ?? []) writer.delete(key)
      if (next !== undefined) return
      // A record that cannot be read takes the whole range with it.
      if (found === undefined) writer.deleteRange(from, to)
      this.#end(active)
    })
    if (next === undefined || found === undefined) return
    active.next = next
    const bytes = found.reduce((sum, { value }) => sum + value.length, 1)
    const fitting = Math.floor((SWEPT_BYTES_AT_ONCE * limit) / bytes)
    active.limit = Math.max(FIRST_KEYS, Math.min(fitting, SWEPT_AT_ONCE))
  }

  /** It has not been given up once more, or forgotten, and neither has the shard. */
  #isCurrent(active: Active): boolean {
    if (this.#options.writer.lost || !this.#isStarted || active.isOver) return false
    return this.#active.get(noteOf(active.sweep)) === active
  }
}

function noteOf(sweep: Sweep): string {
  return sweep.kind === 'log' ? logNote(sweep.log) : keysNote(sweep.from)
}

function logNote(log: string): string {
  return `${NOTES}log/${log}`
}

function keysNote(from: string): string {
  return `${NOTES}keys/${from}`
}

function nothingOfDamaged(error: unknown): undefined {
  if (error instanceof StorageError && error.code === 'DATA_LOSS') return undefined
  throw error
}
