/**
 * How the records of one log are delivered to the members of a group that share them: each record to one member at a
 * time, under a lock that ends by itself, up to a number of times. Everything below `start` is done; above what was
 * looked at nothing is known. Pure: the caller has the clock, the log and the storage. It is one idea past 500 lines:
 * every method reads or changes the same list of runs.
 */

/** A member's verdict on a record that it was given. */
export type Verdict =
  | 'accept'
  /** It is given to another, unless it was given too often. */
  | 'release'
  | 'reject'
  /** The lock lasts anew. */
  | 'renew'
  /** The same for a member that has put the record off without trying it, so that time is not counted. */
  | 'suspend'
  /** A lock that has a keeper gets that of the holder. */
  | 'keep'
  /** It never reached the member, so that time is not counted. */
  | 'withdraw'

/**
 * Records next to each other that are alike. `done`: accepted, rejected, or given too often; `leaving`: one of the last
 * two, and not written yet where dead letters go.
 */
interface Run {
  first: number
  /** The last one included. */
  last: number
  state: 'available' | 'acquired' | 'leaving' | 'done'
  /** How often they were given. */
  count: number
  /** That has them; empty: none. */
  member: string
  /** The lock lasts while it is alive; empty: it ends by its time. */
  keeper: string
  untilMs: number
}

export interface AcquiredRun {
  readonly first: number
  readonly last: number
  readonly count: number
}

/**
 * The stored form has who has which record only where that outlives the owner: other records are given again by the next
 * one.
 */
export interface StoredDeliveries {
  readonly start: number
  readonly runs: readonly (readonly [
    first: number,
    last: number,
    isDone: 0 | 1,
    count: number,
    member?: string,
    untilMs?: number,
    keeper?: string,
    /** A dead letter that is not written yet. Owners of the version before give it to a member once more. */
    isLeaving?: 1,
  ])[]
}

/** A member, and how it has records where that is not as usual. */
export interface Holder {
  readonly member: string
  /** How long the lock lasts. */
  readonly lockMs?: number | undefined
  /** The lock lasts while this one is alive, until the member sets a time. */
  readonly keeper?: string | undefined
  /** A record counts as the member's also when its lock has ended, until it is given to another, and when it is done. */
  readonly isLate?: boolean
}

/** How often a keeper is looked at. */
const KEEPER_MS = 5_000
/** Follows the name of a member that has suspended the record, so that a repeated request counts once. */
const SUSPENDED = '\0'

type Judged = Span & { readonly verdict: Verdict }
type HowLong = Pick<Holder, 'lockMs' | 'keeper'>

export interface DeliveryLimits {
  readonly lockMs: number
  readonly deliveriesMax: number
  /** Records that are looked at and not done. */
  readonly inFlightMax: number
  /** Records that are done take no room, though an older one is not: its retries may last for hours. */
  readonly countsOpenOnly?: boolean
  /** Records that are given up are dead letters: they are done with `bury` only. */
  readonly hasDeadLetters: boolean
  /** The next owner knows who has which record: the clock must be that of the wall then. */
  readonly keepsLocks?: boolean
}

/** Records that no member is given again. */
export interface GivenUp extends Span {
  /** How often they were given. */
  readonly count: number
  readonly cause: 'rejected' | 'exhausted'
}

export interface Span {
  readonly first: number
  /** The last one included. */
  readonly last: number
}

export class Deliveries {
  #start: number
  #runs: Run[] = []
  readonly #limits: () => DeliveryLimits
  readonly #givenUp: GivenUp[] = []

  constructor(limits: () => DeliveryLimits, stored: StoredDeliveries) {
    this.#limits = limits
    this.#start = stored.start
    this.#runs = stored.runs.map(
      ([first, last, isDone, count, member = '', untilMs = 0, keeper = '', isLeaving]) => ({
        first,
        last,
        count,
        member,
        keeper,
        untilMs,
        state: isDone ? 'done' : isLeaving ? 'leaving' : member === '' ? 'available' : 'acquired',
      }),
    )
    // The owner before had given them for the last time, or given them up, when it went.
    const { deliveriesMax } = limits()
    for (const run of this.#runs) {
      if (run.state === 'available' && run.count >= deliveriesMax) this.#giveUp(run, 'exhausted')
      else if (run.state === 'leaving') this.#giveUp(run, 'rejected')
    }
    this.#advance()
  }

  /** The offset of the first record that is not done. */
  get start(): number {
    return this.#start
  }

  /** The offset of the first record that was not looked at yet. */
  get end(): number {
    return (this.#runs.at(-1)?.last ?? this.#start - 1) + 1
  }

  /** Done ones above the start included. */
  get stored(): StoredDeliveries {
    const keepsLocks = this.#limits().keepsLocks === true
    const runs = this.#runs.map(({ first, last, state, count, member, untilMs, keeper }) => {
      const isDone: 0 | 1 = state === 'done' ? 1 : 0
      if (keepsLocks && state === 'leaving') return [first, last, 0, count, '', 0, '', 1] as const
      const isKept = keepsLocks && state === 'acquired'
      if (!isKept) return [first, last, isDone, count] as const
      return keeper === ''
        ? ([first, last, isDone, count, member, untilMs] as const)
        : ([first, last, isDone, count, member, untilMs, keeper] as const)
    })
    return { start: this.#start, runs }
  }

  get keepsLocks(): boolean {
    return this.#limits().keepsLocks === true
  }

  get isHeld(): boolean {
    return this.#runs.some(({ state }) => state === 'acquired' || state === 'leaving')
  }

  /** When the next lock ends; undefined: there is none. */
  get nextMs(): number | undefined {
    let next: number | undefined
    for (const { state, untilMs } of this.#runs) {
      if (state === 'acquired') next = Math.min(next ?? untilMs, untilMs)
    }
    return next
  }

  /** Records that were looked at and may be given. */
  get free(): number {
    return this.#runs.reduce(
      (sum, { state, first, last }) => sum + (state === 'available' ? last - first + 1 : 0),
      0,
    )
  }

  /** Records that were looked at and are not done, in their order. */
  get open(): readonly Span[] {
    return this.#runs.filter(({ state }) => state !== 'done')
  }

  get hasRoom(): boolean {
    return this.#roomFor() > 0
  }

  /**
   * The offset to read on from, which is that of the first record that may be given; undefined: too many are under
   * way.
   */
  get next(): number | undefined {
    const free = this.#runs.find(({ state }) => state === 'available')
    if (free !== undefined) return free.first
    return this.#roomFor() > 0 ? this.end : undefined
  }

  /** The first record that may be given has used up a try. */
  get wasNextGiven(): boolean {
    return (this.#runs.find(({ state }) => state === 'available')?.count ?? 0) > 0
  }

  /** The log begins later than what was known of: what is gone is done. True: something has changed. */
  trim(logStart: number): boolean {
    if (logStart <= this.#start) return false
    this.#split(logStart)
    this.#runs = this.#runs.filter(({ first }) => first >= logStart)
    this.#start = logStart
    this.#advance()
    return true
  }

  /** Begins anew at the offset, whatever is done or under way. */
  restart(start: number): void {
    this.#start = start
    this.#runs = []
  }

  /** Takes as many records as are wanted from the batches, which come in their order and without gaps that matter. */
  acquire(
    member: string,
    {
      batches,
      recordsMax,
      isStrict,
      ...how
    }: { batches: readonly Span[]; recordsMax: number; isStrict: boolean } & HowLong,
    nowMs: number,
  ): readonly AcquiredRun[] {
    const acquired: AcquiredRun[] = []
    let left = recordsMax
    for (const batch of batches) {
      if (left <= 0) break
      this.look(batch)
      const first = Math.max(batch.first, this.#start)
      this.#split(first)
      this.#split(batch.last + 1)
      for (const run of this.#within({ first, last: batch.last })) {
        if (run.state !== 'available' || left <= 0) continue
        // Without need a batch is not torn: its records are acknowledged together.
        if (isStrict) this.#split(run.first + left)
        left -= run.last - run.first + 1
        acquired.push(this.#give(run, { member, ...how }, nowMs))
      }
    }
    return acquired
  }

  /**
   * Takes records that were looked at one by one, the oldest first, and none of a message group of which something is under
   * way. A record that was given before comes alone of its group: what waits behind it was not tried, and should not be
   * given up with it. A member that has something gets the same again: it has not heard the answer.
   */
  acquireInOrder(
    member: string,
    {
      groupOf,
      recordsMax,
      ...how
    }: { groupOf: (offset: number) => string; recordsMax: number } & HowLong,
    nowMs: number,
  ): readonly AcquiredRun[] {
    const own = this.#runs.filter((run) => run.state === 'acquired' && run.member === member)
    for (const run of own) run.untilMs = this.#untilMs({ member, ...how }, nowMs)
    if (own.length > 0) return own.map(({ first, last, count }) => ({ first, last, count }))
    const free: number[] = []
    const busy = new Set<string>()
    for (const { state, first, last } of this.#runs) {
      if (state !== 'acquired' && state !== 'leaving') continue
      for (let offset = first; offset <= last; offset++) busy.add(groupOf(offset))
    }
    for (const { state, first, last, count } of this.#runs) {
      if (state !== 'available') continue
      for (let offset = first; offset <= last && free.length < recordsMax; offset++) {
        const group = groupOf(offset)
        if (busy.has(group)) continue
        if (count > 0) busy.add(group)
        free.push(offset)
      }
    }
    return spansOf(free).flatMap((span) => {
      this.#split(span.first)
      this.#split(span.last + 1)
      return this.#within(span).map((run) => this.#give(run, { member, ...how }, nowMs))
    })
  }

  #untilMs({ lockMs = this.#limits().lockMs, keeper = '' }: Holder, nowMs: number): number {
    return nowMs + (keeper === '' ? lockMs : KEEPER_MS)
  }

  #give(run: Run, holder: Holder, nowMs: number): AcquiredRun {
    const { member, keeper = '' } = holder
    const untilMs = this.#untilMs(holder, nowMs)
    Object.assign(run, { state: 'acquired', member, keeper, untilMs })
    run.count++
    return { first: run.first, last: run.last, count: run.count }
  }

  /**
   * Settles each record of the span; one verdict holds for all. False: the member has not all of them, and nothing is
   * done.
   */
  settle(
    by: string | Holder,
    verdicts: readonly (Span & { readonly verdicts: readonly Verdict[] })[],
    nowMs: number,
  ): boolean {
    const holder = typeof by === 'string' ? { member: by } : by
    const untilMs = nowMs + (holder.lockMs ?? this.#limits().lockMs)
    const lock = { untilMs, keeper: holder.keeper ?? '' }
    const open: Judged[] = []
    for (const span of verdicts) {
      for (const [at, verdict] of span.verdicts.entries()) {
        const first = span.first + at
        const last = span.verdicts.length === 1 ? span.last : first
        // Records below the start are done already.
        if (last >= this.#start) open.push({ first: Math.max(first, this.#start), last, verdict })
      }
    }
    if (!open.every((piece) => this.#isHeldBy(holder, piece))) return false
    for (const { first, last, verdict } of open) {
      this.#split(first)
      this.#split(last + 1)
      for (const run of this.#within({ first, last })) this.#apply(run, verdict, lock)
    }
    for (const { first, last } of open)
      this.#advance(this.#indexOf(first - 1), this.#indexOf(last + 1))
    return true
  }

  /** Everything that the member has. True: it had something. */
  release(member: string): boolean {
    const held = this.#runs.filter((run) => run.state === 'acquired' && run.member === member)
    for (const run of held) this.#free(run)
    this.#advance()
    return held.length > 0
  }

  /** Ends locks whose time is up, or whose keeper is gone. True: there were some. */
  expire(nowMs: number, isAlive: (keeper: string) => boolean = () => false): boolean {
    const late = this.#runs.filter((run) => run.state === 'acquired' && run.untilMs <= nowMs)
    const ended = late.filter(({ keeper }) => keeper === '' || !isAlive(keeper))
    for (const run of late) run.untilMs = nowMs + KEEPER_MS
    for (const run of ended) this.#free(run)
    this.#advance()
    return ended.length > 0
  }

  /** Dead letters since this was asked last. */
  takeGivenUp(): readonly GivenUp[] {
    return this.#givenUp.splice(0)
  }

  /** Dead letters are where they should be. */
  bury(spans: readonly Span[]): void {
    for (const span of spans) {
      for (const run of this.#within(span)) if (run.state === 'leaving') run.state = 'done'
    }
    this.#advance()
  }

  /** Marks records as done that no member may get, such as those of aborted transactions. */
  pass(batch: Span): void {
    this.look(batch)
    this.#split(batch.first)
    this.#split(batch.last + 1)
    for (const run of this.#within(batch)) if (run.state === 'available') run.state = 'done'
    this.#advance()
  }

  #apply(run: Run, verdict: Verdict, { untilMs, keeper }: Pick<Run, 'untilMs' | 'keeper'>): void {
    if (run.state === 'done' || run.state === 'leaving') return
    if (verdict === 'suspend' && !run.member.endsWith(SUSPENDED))
      Object.assign(run, { member: run.member + SUSPENDED, count: run.count - 1 })
    if (verdict === 'renew' || verdict === 'suspend') Object.assign(run, { untilMs, keeper: '' })
    else if (verdict === 'keep') run.keeper &&= keeper
    else if (verdict === 'withdraw')
      Object.assign(run, { state: 'available', member: '', count: run.count - 1 })
    else if (verdict === 'release') this.#free(run)
    else if (verdict === 'reject') this.#giveUp(run, 'rejected')
    else {
      run.state = 'done'
      run.member = ''
    }
  }

  #free(run: Run): void {
    if (run.count >= this.#limits().deliveriesMax) this.#giveUp(run, 'exhausted')
    else Object.assign(run, { state: 'available', member: '' })
  }

  #giveUp(run: Run, cause: GivenUp['cause']): void {
    const { hasDeadLetters } = this.#limits()
    Object.assign(run, { state: hasDeadLetters ? 'leaving' : 'done', member: '' })
    const { first, last, count } = run
    if (hasDeadLetters) this.#givenUp.push({ first, last, count, cause })
  }

  #roomFor(): number {
    const { inFlightMax, countsOpenOnly = false } = this.#limits()
    const room = inFlightMax - (this.end - this.#start)
    if (room > 0 || !countsOpenOnly) return room
    return this.open.reduce((left, { first, last }) => left - (last - first + 1), inFlightMax)
  }

  /** Adds all records of a batch that was not looked at before: batches come in their order. */
  look(batch: Span): void {
    const { end } = this
    if (batch.last < end || this.#roomFor() <= 0) return
    const first = Math.max(batch.first, end)
    // Offsets that a batch skips were compacted away.
    if (first > end) this.#runs.push(doneRun(end, first - 1))
    this.#runs.push({ ...doneRun(first, batch.last), state: 'available' })
  }

  #isHeldBy({ member, isLate = false }: Holder, { first, last, verdict }: Judged): boolean {
    let next = first
    for (let at = this.#indexOf(first); at < this.#runs.length; at++) {
      const run = this.#runs[at] as Run
      const wasGiven = run.state === 'available' && run.count > 0
      const isRepeat = run.state === 'done' || (run.state === 'leaving' && verdict === 'reject')
      const isFree = isLate && (wasGiven || isRepeat)
      const isIts = run.member === member || run.member === member + SUSPENDED
      const isHeld = run.state === 'acquired' && isIts
      if (run.first > next || !(isHeld || isFree)) return false
      next = run.last + 1
      if (next > last) return true
    }
    return false
  }

  #within({ first, last }: Span): readonly Run[] {
    const ending = this.#runs.slice(this.#indexOf(first), this.#indexOf(last + 1))
    return ending.filter((run) => run.first >= first)
  }

  /** The first run that does not end before the offset. Slow members leave thousands of runs. */
  #indexOf(offset: number): number {
    let low = 0
    let high = this.#runs.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#runs[middle] as Run).last < offset) low = middle + 1
      else high = middle
    }
    return low
  }

  /** No run begins before the offset and ends after it. */
  #split(offset: number): void {
    const at = this.#indexOf(offset)
    const run = this.#runs[at]
    if (run === undefined || run.first >= offset) return
    const { last, state, count, member, keeper, untilMs } = run
    this.#runs.splice(at + 1, 0, { first: offset, last, state, count, member, keeper, untilMs })
    run.last = offset - 1
  }

  /** The start moves over what is done, and neighbours that are done are one. Only the runs `from` to `to` have changed. */
  #advance(from = 0, to = this.#runs.length): void {
    const runs = this.#runs
    let kept = from
    let at = from
    for (; at < runs.length && (at <= to || kept === 0); at++) {
      const run = runs[at] as Run
      const before = kept === 0 ? undefined : runs[kept - 1]
      const isAlike =
        before !== undefined &&
        before.state === run.state &&
        (run.state === 'done' || (run.state === 'available' && before.count === run.count))
      if (isAlike) before.last = run.last
      else if (kept === 0 && run.state === 'done') this.#start = run.last + 1
      else runs[kept++] = run
    }
    if (at > kept) runs.splice(kept, at - kept)
  }
}

/** Records above the start that are done. */
export function doneIn({ runs }: StoredDeliveries): number {
  return runs.reduce((sum, [first, last, isDone]) => sum + isDone * (last - first + 1), 0)
}

function doneRun(first: number, last: number): Run {
  return { first, last, state: 'done', count: 0, member: '', keeper: '', untilMs: 0 }
}

/** Offsets in their order, as few spans. */
function spansOf(offsets: readonly number[]): readonly Span[] {
  const spans: { first: number; last: number }[] = []
  for (const offset of offsets) {
    const before = spans.at(-1)
    if (before?.last === offset - 1) before.last = offset
    else spans.push({ first: offset, last: offset })
  }
  return spans
}
