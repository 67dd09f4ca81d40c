/**
 * Finds the messages that selectors want, however many others lie before them. Each message is read once for all selectors
 * that have come as far, and those that want one value of a property are found by that value. All of it is in memory: the
 * next owner looks again.
 */
import type { NewRecord } from '@robust/storage-adapters'
import type { Clock } from '../core/ports/clock.ts'
import { BESIDE_LOG } from '../core/queues/receipt.ts'
import { SortedList } from '../core/sorted-list.ts'
import { compareTurns, type Entry, type Turn } from './entry.ts'
import { equalityKeys, type Properties } from './filtering.ts'
import type { PriorityLog } from './priority-log.ts'
import type { Matches } from './selection.ts'

export interface SearchesOptions {
  /** Highest priority first. */
  readonly lanes: () => readonly PriorityLog[]
  readonly propertiesOf: (record: NewRecord) => Properties
  readonly clock: Pick<Clock, 'defer' | 'nowMs'>
  /** Somebody may get a message. */
  readonly onFound: () => void
  readonly onError: (error: Error) => void
}

/** How far one selector has come in the messages of one priority. */
interface Progress {
  next: number
  /** Some of them may have gone to others meanwhile. */
  readonly found: SortedList<Turn>
}

interface Waiter {
  /** Ends of the logs when it asked. */
  readonly ends: ReadonlyMap<PriorityLog, number>
  readonly resolve: (isFound: boolean) => void
  readonly reject: (error: Error) => void
}

interface Search {
  readonly matches: Matches
  readonly progress: Map<PriorityLog, Progress>
  /** Somebody can take a message. */
  isAwaited: boolean
  waiters: Waiter[]
  /** Looks at the clock since somebody wanted a message. */
  idle: number
  /** The progress that takes part in what is being compared now. */
  into: Progress | undefined
}

interface Returned {
  readonly lane: PriorityLog
  /** Undefined: all have to compare it. */
  readonly only: Search[] | undefined
}

/** Messages of one priority that are found ahead for a selector. */
const FOUND_MAX = 500
/** Messages are compared for so long before everything else has its turn, ms. */
const COMPARED_MS = 10
/** Messages that are compared before anybody else gets one. */
const NEAR_MAX = 256
/** Seconds after which a selector that nobody uses is forgotten. */
const IDLE_MAX = 60

export class Searches {
  readonly #options: SearchesOptions
  readonly #all = new Map<Matches, Search>()
  /** Searches for one value of a property, by its name and the value. */
  readonly #byValue = new Map<string, Map<string, Set<Search>>>()
  readonly #others = new Set<Search>()
  /** Messages that can be had again, or that are in no log. */
  readonly #returned = new Map<Entry, Returned>()
  #isRunning = false
  #isStopped = false

  constructor(options: SearchesOptions) {
    this.#options = options
  }

  /** The next message for the selector, of those that were found. */
  first(lane: PriorityLog, matches: Matches): Turn | undefined {
    const search = this.#searchOf(matches)
    search.idle = 0
    return this.#firstOf(lane, search)
  }

  #firstOf(lane: PriorityLog, search: Search): Turn | undefined {
    const { found } = this.#progressIn(lane, search)
    let { first } = found
    while (first !== undefined && !lane.isFree(first.offset)) {
      found.delete(first)
      first = found.first
    }
    return first
  }

  /** The message cannot be had. */
  remove(lane: PriorityLog, matches: Matches, turn: Turn): void {
    this.#searchOf(matches).progress.get(lane)?.found.delete(turn)
  }

  /** Everything was compared with the selector, and nothing is left for it. */
  isDone(matches: Matches): boolean {
    const search = this.#searchOf(matches)
    search.idle = 0
    if (this.#returned.size > 0) return false
    return this.#options.lanes().every((lane) => {
      const { next, found } = this.#progressIn(lane, search)
      return next >= lane.end && found.size === 0
    })
  }

  /** Compares what has just come, so that those who are served first get it first. Rejects with a StorageError. */
  async catchUp(matches: Matches): Promise<void> {
    const search = this.#searchOf(matches)
    for (const lane of this.#options.lanes()) {
      const { next, found } = this.#progressIn(lane, search)
      const isNear = next < lane.end && lane.end - next <= NEAR_MAX && found.size < FOUND_MAX
      if (isNear) await this.#compareFrom(lane, next)
    }
    if (this.#returned.size > 0 && this.#returned.size <= NEAR_MAX) await this.#compareReturned()
  }

  /** Somebody can take what the selector wants: looks ahead for it. */
  goOn(matches: Matches): void {
    const search = this.#searchOf(matches)
    const isBehind = (lane: PriorityLog) => this.#progressIn(lane, search).next < lane.end
    if (!this.#options.lanes().some(isBehind) && this.#returned.size === 0) return
    search.isAwaited = true
    this.#run()
  }

  /**
   * Resolves with true when a message is found, and with false when there is none among those that are there now. Rejects
   * with a StorageError.
   */
  find(matches: Matches): Promise<boolean> {
    const search = this.#searchOf(matches)
    search.idle = 0
    const ends = new Map(this.#options.lanes().map((lane) => [lane, lane.end]))
    return new Promise((resolve, reject) => {
      search.waiters.push({ ends, resolve, reject })
      this.#run()
    })
  }

  /** The message can be had again, or is in no log. */
  returned(lane: PriorityLog, entry: Entry): void {
    if (this.#all.size > 0) this.#returned.set(entry, { lane, only: undefined })
  }

  /** Called about every second. */
  forgetIdle(): void {
    for (const [matches, search] of this.#all) {
      if (++search.idle <= IDLE_MAX || search.waiters.length > 0) continue
      this.#all.delete(matches)
      this.#others.delete(search)
      const { equality } = matches.selector ?? {}
      const [key = ''] = equalityKeys(equality?.value)
      const byValue = this.#byValue.get(equality?.name ?? '')
      const same = byValue?.get(key)
      same?.delete(search)
      if (same?.size === 0) byValue?.delete(key)
      if (byValue?.size === 0) this.#byValue.delete(equality?.name ?? '')
    }
    if (this.#all.size > 0) return
    this.#returned.clear()
    for (const lane of this.#options.lanes()) lane.isSearched = false
  }

  stop(): void {
    this.#isStopped = true
    for (const search of this.#all.values()) {
      for (const { resolve } of search.waiters.splice(0)) resolve(false)
    }
  }

  #searchOf(matches: Matches): Search {
    const known = this.#all.get(matches)
    if (known !== undefined) return known
    const search: Search = {
      matches,
      progress: new Map(),
      isAwaited: false,
      waiters: [],
      idle: 0,
      into: undefined,
    }
    this.#all.set(matches, search)
    const { equality } = matches.selector ?? {}
    if (equality === undefined) {
      this.#others.add(search)
      return search
    }
    const byValue = this.#byValue.get(equality.name) ?? new Map<string, Set<Search>>()
    this.#byValue.set(equality.name, byValue)
    const [key = ''] = equalityKeys(equality.value)
    byValue.set(key, (byValue.get(key) ?? new Set()).add(search))
    return search
  }

  #progressIn(lane: PriorityLog, search: Search): Progress {
    const known = search.progress.get(lane)
    if (known !== undefined) return known
    const progress: Progress = { next: 0, found: new SortedList(compareTurns) }
    search.progress.set(lane, progress)
    lane.isSearched = true
    for (const entry of lane.ready) {
      if (entry.offset < BESIDE_LOG) continue
      // Selectors that begin together read each message once.
      const waiting = this.#returned.get(entry)
      if (waiting === undefined) this.#returned.set(entry, { lane, only: [search] })
      else waiting.only?.push(search)
    }
    return progress
  }

  #run(): void {
    if (this.#isRunning || this.#isStopped) return
    this.#isRunning = true
    this.#look().catch((error: unknown) => this.#failed(error))
  }

  async #look(): Promise<void> {
    while (!this.#isStopped) {
      const isFound = await this.#compareReturned()
      if (isFound) this.#options.onFound()
      this.#answer()
      const behind = this.#furthestBehind()
      if (behind === undefined) {
        if (this.#returned.size > 0) continue
        for (const search of this.#all.values()) search.isAwaited = false
        this.#isRunning = false
        return
      }
      if (await this.#compareFrom(behind.lane, behind.offset)) this.#options.onFound()
      this.#answer()
      // A deep queue does not hold up everything else.
      await new Promise<void>((resolve) => this.#options.clock.defer(resolve))
    }
  }

  /** Finds the place of whoever waits and has seen least: others go on from there together with it. */
  #furthestBehind(): { readonly lane: PriorityLog; readonly offset: number } | undefined {
    for (const lane of this.#options.lanes()) {
      let offset = lane.end
      for (const search of this.#all.values()) {
        if (!search.isAwaited && search.waiters.length === 0) continue
        const { next, found } = this.#progressIn(lane, search)
        if (found.size < FOUND_MAX) offset = Math.min(offset, next)
      }
      if (offset < lane.end) return { lane, offset }
    }
    return undefined
  }

  /** Resolves with whether somebody wants one of the messages. */
  async #compareFrom(lane: PriorityLog, offset: number): Promise<boolean> {
    const { clock } = this.#options
    const { records, end: spanEnd } = await lane.span(offset)
    const untilMs = clock.nowMs() + COMPARED_MS
    let end = spanEnd
    for (const search of this.#all.values()) {
      const progress = this.#progressIn(lane, search)
      const isIn = progress.next >= offset && progress.next < end && progress.found.size < FOUND_MAX
      search.into = isIn ? progress : undefined
    }
    let isFound = false
    for (const record of records) {
      if (!lane.isFree(record.offset)) continue
      const turn = { turn: record.offset, round: 0, offset: record.offset }
      if (this.#compare(record, turn)) {
        isFound = true
        lane.cacheFound(record)
      } else lane.uncache(record.offset)
      if (clock.nowMs() <= untilMs) continue
      // Selectors can be made to be slow.
      end = Math.max(offset, record.offset) + 1
      break
    }
    for (const { into } of this.#all.values()) if (into !== undefined) into.next = end
    return isFound
  }

  async #compareReturned(): Promise<boolean> {
    let isFound = false
    for (const [entry, { lane }] of this.#returned) {
      const record = lane.isFree(entry.offset) ? await lane.record(entry.offset) : undefined
      const only = this.#returned.get(entry)?.only
      this.#returned.delete(entry)
      if (record === undefined || lane.entries.get(entry.offset) !== entry) continue
      if (!lane.isFree(entry.offset)) continue
      for (const search of this.#all.values()) search.into = undefined
      for (const search of only ?? this.#all.values()) search.into = this.#progressIn(lane, search)
      const { turn, round, offset } = entry
      isFound = this.#compare(record, { turn, round, offset }) || isFound
    }
    return isFound
  }

  /** Gives the message to the searches that take part and want it. */
  #compare(record: NewRecord, turn: Turn): boolean {
    const properties = this.#options.propertiesOf(record)
    let isFound = false
    const compareWith = (search: Search): void => {
      const { into, matches } = search
      if (into === undefined) return
      const isWanted = matches.selector?.(properties) ?? matches(record)
      if (!isWanted) return
      into.found.add(turn)
      isFound = true
    }
    for (const [name, byValue] of this.#byValue) {
      for (const key of equalityKeys(properties(name))) byValue.get(key)?.forEach(compareWith)
    }
    this.#others.forEach(compareWith)
    return isFound
  }

  #answer(): void {
    for (const search of this.#all.values()) {
      if (search.waiters.length === 0) continue
      search.waiters = search.waiters.filter((waiter) => {
        const isFound = this.#isFound(search, waiter.ends)
        if (isFound !== undefined) waiter.resolve(isFound)
        return isFound === undefined
      })
    }
  }

  /** Undefined: it is not known yet. */
  #isFound(search: Search, ends: Waiter['ends']): boolean | undefined {
    for (const [lane, end] of ends) {
      if (this.#firstOf(lane, search) !== undefined) return true
      if (this.#progressIn(lane, search).next < end) return undefined
    }
    return this.#returned.size > 0 ? undefined : false
  }

  #failed(thrown: unknown): void {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown))
    this.#isRunning = false
    this.#options.onError(error)
    for (const search of this.#all.values()) {
      for (const { reject } of search.waiters.splice(0)) reject(error)
    }
  }
}
