/**
 * Finds the message that a receiver gets next: what came back first, then what nobody has looked at, of the
 * highest priority that has any. On the way it lets go what has expired or was tried too often.
 */
import type { NewRecord } from '@robust/storage-adapters'
import type { Clock } from '../core/ports/clock.ts'
import { BESIDE_LOG } from '../core/queues/receipt.ts'
import type { Entry } from './entry.ts'
import { endOf, expiresAtMs, isExpired } from './expiry.ts'
import type { PriorityLog } from './priority-log.ts'
import type { QueueStore } from './queue-store.ts'
import { Searches } from './searches.ts'
import type { Matches } from './selection.ts'

export interface Demand {
  /** Has several messages of one ordered group at once. */
  readonly receiver: object
  readonly matches: Matches | undefined
  /** The group of the message before, when more of it are wanted. */
  readonly group: string | undefined
}

export interface Picked {
  readonly entry: Entry
  readonly record: NewRecord
}

export interface PickerOptions {
  readonly store: QueueStore
  /** Gets each message that is not to be given out any more. Within a transaction. */
  readonly dismiss: (entry: Entry, reason: 'expired' | 'deliveries') => void
  readonly clock: Pick<Clock, 'defer' | 'nowMs'>
  /** Selectors have found something. */
  readonly onFound: () => void
  readonly onError: (error: Error) => void
}

/** Messages that are looked at and passed over, at most: for their group, or since nobody wanted them. */
const PARKED_MAX = 20_000
const PASSED_MAX = 10_000
/** Messages before one that a selector wants that are passed over, at most; else it is taken out of its place. */
const BEFORE_MAX = 1_000
/** Messages of an ordered queue that are looked at before their turn: what a lane keeps in memory has room for them. */
const AHEAD_MAX = 1_000
const AHEAD_BYTES = 1024 * 1024

export class QueuePicker {
  readonly #options: PickerOptions
  readonly #searches: Searches

  constructor(options: PickerOptions) {
    const { store } = options
    this.#options = options
    this.#searches = new Searches({
      ...options,
      lanes: () => store.lanes,
      propertiesOf: (record) => store.propertiesOf(record),
    })
    store.onReady = (lane, entry) => this.#searches.returned(lane, entry)
  }

  /**
   * Resolves when a message is found for the selector, or there is none. False: there is none, or nothing had to be looked
   * for. Rejects with a StorageError.
   */
  find(matches: Matches | undefined): Promise<boolean> {
    if (matches === undefined || !this.#isSearched) return Promise.resolve(false)
    return this.#searches.find(matches)
  }

  /** True: there is nothing for the selector. False says nothing. */
  hasNothing(matches: Matches | undefined): boolean {
    return matches !== undefined && this.#isSearched && this.#searches.isDone(matches)
  }

  /** Called about every second. */
  forgetIdle(): void {
    this.#searches.forgetIdle()
  }

  stop(): void {
    this.#searches.stop()
  }

  /** Selectors go by the queue, as everybody does, where messages wait for others. */
  get #isSearched(): boolean {
    const { order, fair } = this.#options.store.policy
    return order === 'none' && !fair
  }

  /** Called by one at a time. Rejects with a StorageError. */
  async next(demand: Demand): Promise<Picked | undefined> {
    const { store } = this.#options
    if (demand.matches !== undefined && this.#isSearched) return this.#selected(demand.matches)
    const following = demand.group && (await this.#following(demand, demand.group))
    if (following) return following
    if (store.policy.order === 'group') for (const lane of store.lanes) await this.#lookAhead(lane)
    for (const lane of store.lanesInTurn) {
      const found = (await this.#back(lane, demand, false)) ?? (await this.#unseen(lane, demand))
      if (found !== undefined) return found
    }
    if (!store.policy.fair) return undefined
    // Nobody else has anything: those who took more than their share go on.
    for (const lane of store.lanes) {
      const found = await this.#back(lane, demand, true)
      if (found !== undefined) return found
    }
    return undefined
  }

  /** Finds what the selector wants, as far as is known; what is not known yet is looked for meanwhile. */
  async #selected(matches: Matches): Promise<Picked | undefined> {
    const { store } = this.#options
    const searches = this.#searches
    await searches.catchUp(matches)
    for (const lane of store.lanesInTurn) {
      for (;;) {
        const turn = searches.first(lane, matches)
        if (turn === undefined) break
        const picked = await this.#take(lane, turn.offset)
        if (picked === undefined) searches.remove(lane, matches, turn)
        else if (!this.dismissed(picked.entry)) return picked
      }
    }
    searches.goOn(matches)
    return undefined
  }

  /**
   * Takes a free message wherever it is. One that is taken out of its place costs keys, and so does what is passed over, but
   * that only once: the more were taken, the more are passed over.
   */
  async #take(lane: PriorityLog, offset: number): Promise<Picked | undefined> {
    const { store } = this.#options
    const entry = lane.entries.get(offset)
    if (entry !== undefined) {
      const record = await lane.record(offset)
      const isHere = lane.entries.get(offset) === entry && lane.isFree(offset)
      return record !== undefined && isHere ? { entry, record } : undefined
    }
    const before = offset - lane.next - lane.gone.size
    const passed = lane.ready.size - lane.held
    if (before > 0 && before + passed > Math.max(BEFORE_MAX, lane.gone.size)) {
      return store.enterAhead(lane, offset)
    }
    while (lane.next <= offset) {
      const picked = await this.#look(lane)
      if (picked === undefined || this.dismissed(picked.entry)) continue
      if (picked.entry.offset === offset) return picked
      store.makeReady(picked.entry)
    }
    return undefined
  }

  /**
   * The same as `next`, where nobody has to wait for it: the next message that nobody has looked at, while it is in memory
   * and nothing comes before it. Undefined says nothing.
   */
  nextNow(): Picked | undefined {
    const { store } = this.#options
    if (!this.#isSearched) return undefined
    for (const lane of store.lanesInTurn) {
      const back = lane.ready.first
      if (back !== undefined && (back.record === undefined || back.turn < lane.next)) {
        return this.#heldNow(back)
      }
      if (lane.next >= lane.end) continue
      const record = lane.unseenNow()
      if (record === undefined) return undefined
      const entry = store.enter(lane, record)
      return this.dismissed(entry) ? undefined : { entry, record }
    }
    return undefined
  }

  #heldNow(entry: Entry): Picked | undefined {
    const { record } = entry
    return record === undefined || this.dismissed(entry) ? undefined : { entry, record }
  }

  /**
   * Dismisses expired messages at the head of each level, and among those that came back. Resolves with the time when
   * the next one expires, ms.
   */
  async sweep(): Promise<number> {
    const { store } = this.#options
    let nextMs = Number.POSITIVE_INFINITY
    const note = (expiresAt: number): void => {
      if (expiresAt > 0) nextMs = Math.min(nextMs, expiresAt)
    }
    for (const lane of store.lanes) {
      for (const entry of [...lane.entries.values()]) {
        const isIdle = entry.state === 'ready' || entry.state === 'parked'
        if (isIdle && !this.dismissed(entry)) note(endOf(entry, store.policy))
      }
      while (lane.next < lane.end) {
        const offset = lane.next
        const record = await lane.record(offset)
        const expiresAt = record === undefined ? 0 : expiresAtMs(record, store.policy)
        if (record !== undefined && !isExpired(expiresAt, store.nowMs)) {
          note(expiresAt)
          break
        }
        const picked = await this.#look(lane)
        if (picked !== undefined) this.dismissed(picked.entry)
      }
    }
    return nextMs
  }

  /** Which group is next, and what follows in it, shows only where the queue was looked at. */
  async #lookAhead(lane: PriorityLog): Promise<void> {
    const { store } = this.#options
    const bytes = store.bytes / Math.max(1, store.length + store.leased)
    const max = Math.min(AHEAD_MAX, AHEAD_BYTES / Math.max(1, bytes))
    while (lane.next < lane.end && lane.ready.size + store.parked < max) {
      const picked = await this.#look(lane)
      if (picked === undefined || this.dismissed(picked.entry)) continue
      if (store.ordering.mayGo(picked.entry)) store.makeReady(picked.entry)
      else store.park(picked.entry)
    }
  }

  /** The next message of the group that the receiver has already begun. */
  async #following(demand: Demand, group: string): Promise<Picked | undefined> {
    const { store } = this.#options
    const entry = store.ordering.following(group, demand.receiver)
    if (entry === undefined || this.dismissed(entry)) return undefined
    const record = await store.lane(entry.level).record(entry.offset)
    if (record === undefined || entry.state !== 'parked' || !store.isHere(entry)) return undefined
    return demand.matches?.(record) === false ? undefined : { entry, record }
  }

  async #back(lane: PriorityLog, demand: Demand, noisy: boolean): Promise<Picked | undefined> {
    const { store } = this.#options
    const { fair } = store.policy
    for (let at = 0; ; ) {
      const entry = lane.ready.at(at)
      if (entry === undefined) return undefined
      if (this.dismissed(entry)) continue
      if (entry.turn > lane.next && (entry.offset >= BESIDE_LOG || this.#isSearched)) {
        // Messages that are before it in the log come first, and may still be on their way there.
        const earlier = await this.#unseen(lane, demand, entry.turn)
        if (earlier !== undefined || entry.turn > lane.next) return earlier
        continue
      }
      if (fair && !noisy && store.fairness.isNoisy(entry.group)) {
        at++
        continue
      }
      const record = await lane.record(entry.offset)
      if (entry.state !== 'ready' || !store.isHere(entry)) continue
      if (record === undefined) {
        store.batch(() => store.finish(entry))
      } else if (demand.matches?.(record) === false) {
        at++
      } else {
        return { entry, record }
      }
    }
  }

  async #unseen(lane: PriorityLog, demand: Demand, before = Infinity): Promise<Picked | undefined> {
    const { store } = this.#options
    const { fair } = store.policy
    while (lane.next < lane.end && lane.next < before) {
      const passed = this.#isSearched ? 0 : lane.ready.size - lane.held
      if (store.parked >= PARKED_MAX || passed >= PASSED_MAX) return undefined
      const picked = await this.#look(lane)
      if (picked === undefined) continue
      const { entry, record } = picked
      if (this.dismissed(entry)) continue
      if (!store.ordering.mayGo(entry, demand.receiver)) {
        store.park(entry)
        continue
      }
      const isWanted = demand.matches?.(record) !== false
      if (isWanted && !(fair && store.fairness.isNoisy(entry.group))) return picked
      store.makeReady(entry)
    }
    return undefined
  }

  /** Looks at the message at the lane's `next`. Undefined: there is none there to be given out. */
  async #look(lane: PriorityLog): Promise<Picked | undefined> {
    const offset = lane.next
    if (lane.gone.has(offset) || lane.entries.has(offset)) {
      lane.advance()
      return undefined
    }
    const record = await lane.record(offset)
    if (lane.next !== offset) return undefined
    if (lane.gone.has(offset) || lane.entries.has(offset) || record === undefined) {
      lane.advance()
      return undefined
    }
    return { entry: this.#options.store.enter(lane, record), record }
  }

  /** True: the message has expired or was tried too often, and is let go. */
  dismissed(entry: Entry): boolean {
    const { store, dismiss } = this.#options
    const { policy } = store
    const endMs = endOf(entry, policy)
    const expired = endMs > 0 && isExpired(endMs, store.nowMs)
    if (!expired && entry.deliveries < (policy.deliveriesMax ?? Infinity)) return false
    store.batch(() => dismiss(entry, expired ? 'expired' : 'deliveries'))
    return true
  }
}
