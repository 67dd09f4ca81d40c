/**
 * Partitions of topics whose records are shared by the members of groups, at the owner of each partition. What is done
 * is stored on the partition's shard; who has what is known here only, and is given again by the next owner. It is one
 * idea past 500 lines: the table of partitions keeps each to the one copy that may write its key.
 */
import {
  attributes,
  baseOffset,
  batchAttribute,
  nextOffset,
  type StorageAdapter,
  type StoredRecord,
} from '@robust/storage-adapters'
import { BrokerError } from '../errors.ts'
import type { HostedShard, HostedShards } from '../hosted-shard.ts'
import { SHARES_KEPT_MAX } from '../limits.ts'
import { groupOfShareKey, shareKey } from '../logs/log-keys.ts'
import type { PartitionLog } from '../logs/partition-log.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { Directory } from '../ports/directory.ts'
import { hashOf } from '../shard-hash.ts'
import { decodeJson, encodeJson } from '../stored.ts'
import { partitionOf, type Topic } from '../topics/topic.ts'
import {
  type AcquiredRun,
  Deliveries,
  type DeliveryLimits,
  doneIn,
  type GivenUp,
  type Holder,
  type Span,
  type StoredDeliveries,
} from './deliveries.ts'
import { MessageGroups } from './message-groups.ts'
import { ReadAhead } from './read-ahead.ts'

export { SHARES_KEPT_MAX } from '../limits.ts'
export type { DeliveryLimits, GivenUp, Holder, Verdict } from './deliveries.ts'
export { type NewRecord, recordsWithin, type StoredRecord } from './records-within.ts'

/** A partition as the members of one group share it. */
export interface SharePlace {
  readonly topic: Topic
  readonly partition: number
  readonly group: string
}

/**
 * Names the dead letter of a record in the same way at every owner. The time is in it because a shard that has lost data
 * gives offsets again. A log stores all its tokens in one value, which long names of groups would swell.
 */
export function letterName(
  { topic, partition, group }: SharePlace,
  { offset, timestamp }: StoredRecord,
  round: number,
): string {
  return `${topic.id}/${partition}/${offset}@${timestamp}/${hashOf(group)}@${round}`
}

/** Which group it is, of those that had its name, and where it was told to begin. */
export interface ShareOrigin {
  readonly groupId: string
  /** Grows with each time that the group was told where to begin. */
  readonly resets: number
  /** Undefined: where the log ends, or begins. */
  readonly startOffset: number | undefined
}

interface StoredShare extends StoredDeliveries {
  readonly groupId: string
  readonly resets: number
  /** Owners of the version before leave it out. */
  readonly round?: number
}

export interface SharePartitionsOptions {
  readonly directory: Directory
  readonly hosted: HostedShards
  readonly storage: StorageAdapter
  readonly clock: Clock
  readonly limits: (group: string) => DeliveryLimits
  /**
   * Resolves when dead letters are kept elsewhere, or dropped; is asked again when it rejects. The next owner names the same
   * `round`, and a group that begins anew has another one.
   */
  readonly bury: (place: SharePlace, givenUp: readonly GivenUp[], round: number) => Promise<void>
  /** Whether the keeper of a lock is alive; absent: locks have none. */
  readonly isAlive?: (keeper: string) => boolean
  /** This broker is certainly a member: what it owns nobody else does. */
  readonly isMember: () => boolean
}

export interface Wanted {
  readonly bytesMax: number
  readonly recordsMax: number
  /** No more than so many records, though a batch is torn. */
  readonly isStrict: boolean
  /** Leaves out records of open and of aborted transactions. */
  readonly isCommitted: boolean
  /** The member takes far less than `bytesMax`, and committed records only: the rest is kept for the next one. */
  readonly readsAhead?: boolean
  /** How long the member has them, ms; absent: as all others. */
  readonly lockMs?: number
  /** The lock lasts while it is alive. */
  readonly keeper?: string | undefined
  /**
   * Nothing of a message group is given while a member has some of it; records without a group are one. What is given is
   * durable before: the next owner would give it to another, who would be ahead.
   */
  readonly isOrdered?: boolean
}

export interface Taken {
  readonly batches: readonly Uint8Array[]
  readonly runs: readonly AcquiredRun[]
}

const NOTHING: Taken = { batches: [], runs: [] }
const BURY_RETRY_MS = 1_000
/** Others may take what is read while it is read. */
const ATTEMPTS = 3

interface SharePartitionOptions {
  readonly hosted: HostedShard
  readonly key: string
  readonly clock: Clock
  readonly round: number
  readonly bury: (givenUp: readonly GivenUp[], round: number) => Promise<void>
  readonly isAlive: SharePartitionsOptions['isAlive']
  readonly log: string
  /** The shard is owned here no more, or the topic is deleted. */
  readonly onLost: () => void
}

export class SharePartition {
  readonly deliveries: Deliveries
  readonly origin: Omit<ShareOrigin, 'startOffset'>
  readonly ahead = new ReadAhead()
  readonly #key: string
  readonly #hosted: HostedShard
  readonly #clock: Clock
  readonly #bury: SharePartitionOptions['bury']
  readonly #isAlive: SharePartitionOptions['isAlive']
  #groups = new MessageGroups()
  readonly #waiting = new Set<() => void>()
  /** Its members get message groups in order: whatever is done may let the next one go. */
  #isOrdered = false
  /** A member got nothing because too much is under way. */
  #wantsRoom = false
  #saved: Promise<boolean> | undefined
  #burying: Promise<void> | undefined
  #round: number
  #writes = 0
  #isDropped = false
  /** When it was opened last, by the clock. */
  openedAtMs: number
  #timer: Timer | undefined
  readonly #log: string
  readonly #onLost: () => void
  readonly #leaveShard: () => void

  constructor(
    { hosted, key, log, clock, round, bury, isAlive, onLost }: SharePartitionOptions,
    deliveries: Deliveries,
    origin: Omit<ShareOrigin, 'startOffset'>,
  ) {
    this.#hosted = hosted
    this.#key = key
    this.#clock = clock
    this.#round = round
    this.#bury = bury
    this.#isAlive = isAlive
    this.deliveries = deliveries
    this.origin = origin
    this.openedAtMs = clock.nowMs()
    this.#log = log
    this.#onLost = onLost
    this.#leaveShard = hosted.writer.onAbandoned(() => this.#end())
    this.#letGo()
    this.#watch()
  }

  get isLost(): boolean {
    return this.#isDropped || this.#hosted.writer.lost
  }

  /** Nothing of it is written any more, and whoever waits opens the partition anew. */
  drop(): void {
    this.#isDropped = true
    this.#leaveShard()
    this.#timer?.cancel()
    this.#tell()
  }

  #end(): void {
    this.drop()
    this.#onLost()
  }

  /** Timers go on without any member, and would write the key of a deleted log again. */
  #endIfDeleted(): void {
    if (this.#hosted.logs.isDeleted(this.#log)) this.#end()
  }

  /** Nothing is under way, nobody waits, and what is stored is up to date. */
  get isIdle(): boolean {
    return this.#writes === 0 && this.#waiting.size === 0 && !this.deliveries.isHeld
  }

  /** `tell` runs when records may be given again, until the returned function is called. */
  onAvailable(tell: () => void): () => void {
    this.#waiting.add(tell)
    return () => this.#waiting.delete(tell)
  }

  /** Resolves when it is durable. False: the shard is lost, the outcome unknown. */
  save(): Promise<boolean> {
    // The changes of a turn are written once.
    this.#saved ??= new Promise((resolve) => {
      this.#writes++
      this.#clock.defer(() => {
        this.#saved = undefined
        this.#watch()
        const { groupId, resets } = this.origin
        const stored: StoredShare = {
          groupId,
          resets,
          round: this.#round,
          ...this.deliveries.stored,
        }
        const { writer } = this.#hosted
        if (!this.#isDropped) writer.put(this.#key, encodeJson(stored))
        writer.onCommit((outcome) => {
          this.#writes--
          resolve(outcome === 'committed')
        })
      })
    })
    return this.#saved
  }

  /**
   * Records that are free, for the member, from the partition that is served here: whole batches, of which it may read
   * what is in the runs. At least one batch, however large it is.
   */
  async take(member: string, served: PartitionLog, wanted: Wanted): Promise<Taken> {
    if (this.isLost) return NOTHING
    this.#isOrdered = wanted.isOrdered === true
    if (this.#isOrdered) return this.#takeInOrder(member, served, wanted)
    const { deliveries } = this
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      this.#refresh(served)
      const { next } = deliveries
      if (next === undefined) this.#wantsRoom = true
      const endOffset = wanted.isCommitted ? served.stableOffset : served.endOffset
      if (next === undefined || next >= endOffset) break
      const { bytesMax, recordsMax, readsAhead = false } = wanted
      const read = readsAhead
        ? {
            batches: await this.ahead.read(
              served,
              { first: next, last: next + recordsMax - 1 },
              bytesMax,
            ),
          }
        : await served.read(next, { bytesMax, endOffset })
      // The group was set back meanwhile: what lies before these batches would count as compacted away.
      if (deliveries.end < next) continue
      this.#passGone(next, read.batches[0] && baseOffset(read.batches[0]))
      const batches = wanted.isCommitted ? this.#passHidden(read.batches, served) : read.batches
      // All of it was passed over: behind it there may be more.
      if (batches.length === 0 && read.batches.length > 0) attempt--
      // Others were faster. A member that gave up would sleep through its long poll beside a backlog.
      else if (readsAhead && deliveries.next !== next) attempt--
      const spans = batches.map(spanOf)
      const runs = deliveries.acquire(member, { ...wanted, batches: spans }, this.#clock.nowMs())
      const [first, last] = [runs[0]?.first ?? 0, runs.at(-1)?.last ?? -1]
      if (runs.length === 0) continue
      if (deliveries.keepsLocks) void this.save()
      else this.#watch()
      const given = batches.filter((_, at) => {
        const span = spans[at]
        return span !== undefined && span.last >= first && span.first <= last
      })
      return { batches: given, runs }
    }
    return NOTHING
  }

  /**
   * Takes records that lie anywhere in the log, as far as they are free; `offsetsFrom` names the next few that the group
   * wants, in order and leaving out none.
   */
  async takeThese(
    member: string,
    offsetsFrom: (first: number) => readonly number[],
    wanted: Pick<Wanted, 'recordsMax' | 'lockMs' | 'keeper' | 'isOrdered'>,
  ): Promise<readonly AcquiredRun[]> {
    if (this.isLost) return []
    const { deliveries } = this
    this.#isOrdered = wanted.isOrdered === true
    if (deliveries.expire(this.#clock.nowMs(), this.#isAlive)) this.#freed()
    if (this.#isOrdered && deliveries.isHeld) return []
    let offsets: readonly number[] = []
    for (let { next } = deliveries; next !== undefined; next = deliveries.next) {
      offsets = offsetsFrom(next)
      if (!this.#passGone(next, offsets[0])) break
    }
    if (!deliveries.hasRoom) this.#wantsRoom = true
    const batches = offsets.map((offset) => ({ first: offset, last: offset }))
    // A record that failed comes alone: those behind it were not tried, and should not be given up with it.
    const recordsMax = this.#isOrdered && deliveries.wasNextGiven ? 1 : wanted.recordsMax
    const how = { ...wanted, batches, recordsMax, isStrict: true }
    const runs = deliveries.acquire(member, how, this.#clock.nowMs())
    if (runs.length === 0) return []
    const saved = this.save()
    return !this.#isOrdered || (await saved) ? runs : []
  }

  /** Begins anew at the offset, whatever is done or under way. False: the shard is lost, the outcome unknown. */
  restart(start: number): Promise<boolean> {
    if (this.isLost) return Promise.resolve(false)
    this.deliveries.restart(start)
    this.#round = Math.max(this.#round + 1, this.#clock.wallMs())
    this.#groups = new MessageGroups()
    const saved = this.save()
    this.#tell()
    return saved
  }

  #refresh(served: PartitionLog): void {
    this.deliveries.trim(served.startOffset)
    if (this.deliveries.expire(this.#clock.nowMs(), this.#isAlive)) this.#freed()
  }

  /** Answers runs only: records of a message group are not next to each other. */
  async #takeInOrder(member: string, served: PartitionLog, wanted: Wanted): Promise<Taken> {
    const { deliveries } = this
    let isShort = deliveries.free < wanted.recordsMax
    for (;;) {
      const hasMore = isShort ? await this.#lookFurther(served, wanted) : true
      // Others look further meanwhile.
      while (this.#groups.end < deliveries.end) await this.#groups.learn(served, deliveries)
      this.#refresh(served)
      const how = { ...wanted, groupOf: this.#groups.of }
      const runs = deliveries.acquireInOrder(member, how, this.#clock.nowMs())
      if (runs.length > 0) return (await this.save()) ? { batches: [], runs } : NOTHING
      if (!hasMore) return NOTHING
      isShort = true
    }
  }

  /** False: everything was looked at, or too much is under way. */
  async #lookFurther(served: PartitionLog, { bytesMax }: Wanted): Promise<boolean> {
    const { deliveries } = this
    const { stableOffset: endOffset } = served
    if (!deliveries.hasRoom || deliveries.end >= endOffset) return false
    const { end } = deliveries
    const { batches } = await served.read(end, { bytesMax, endOffset })
    if (deliveries.end < end) return true
    for (const batch of this.#passHidden(batches, served)) deliveries.look(spanOf(batch))
    return batches.length > 0
  }

  /** Records that were looked at, and are gone since, are done: every read would begin with them. True: there were some. */
  #passGone(next: number, firstFound = next): boolean {
    const last = Math.min(firstFound, this.deliveries.end) - 1
    if (last < next) return false
    this.deliveries.pass({ first: next, last })
    return true
  }

  /** Markers, and records of aborted transactions, are done: no member is to see them. */
  #passHidden(batches: readonly Uint8Array[], served: PartitionLog): readonly Uint8Array[] {
    const isHidden = (batch: Uint8Array): boolean =>
      (attributes(batch) & batchAttribute.control) !== 0 || served.isAborted(batch)
    const shown = batches.filter((batch) => !isHidden(batch))
    if (shown.length === batches.length) return batches
    // In their order: what is passed over without a look counts as done.
    for (const batch of batches) {
      if (isHidden(batch)) this.deliveries.pass(spanOf(batch))
      else this.deliveries.look(spanOf(batch))
    }
    void this.save()
    return shown
  }

  /** `refused`: the member has not all of them, and nothing is done. `lost`: the outcome is unknown. */
  async settle(
    member: string | Holder,
    verdicts: Parameters<Deliveries['settle']>[1],
  ): Promise<'done' | 'refused' | 'lost'> {
    if (this.isLost) return 'lost'
    if (!this.deliveries.settle(member, verdicts, this.#clock.nowMs())) return 'refused'
    const saved = this.save()
    const isFreed = verdicts.some(
      ({ verdicts: each }) => each.includes('release') || each.includes('withdraw'),
    )
    if (isFreed || this.#letsNextGo) this.#tell()
    this.#letGo()
    return (await saved) ? 'done' : 'lost'
  }

  /** Resolves when the latest try to write dead letters has ended, well or not. False: the shard is lost by then. */
  async triedToBury(): Promise<boolean> {
    await this.#burying?.catch(() => undefined)
    return !this.isLost
  }

  /** Gives back the records of a member that is gone. */
  release(member: string): void {
    if (this.deliveries.release(member)) this.#freed()
  }

  #freed(): void {
    void this.save()
    this.#tell()
    this.#letGo()
  }

  /** Until a dead letter is kept elsewhere its record is not done: the next owner has to take it up. */
  #letGo(): void {
    const givenUp = this.deliveries.takeGivenUp()
    if (givenUp.length > 0) void this.#buryAll(givenUp)
  }

  async #buryAll(givenUp: readonly GivenUp[]): Promise<void> {
    const round = this.#round
    while (!this.isLost) {
      try {
        this.#burying = this.#bury(givenUp, round)
        await this.#burying
        this.deliveries.bury(givenUp)
        if (this.#letsNextGo) this.#tell()
        if (!this.isLost) await this.save()
        return
      } catch {
        await new Promise<void>((resolve) => this.#clock.after(BURY_RETRY_MS, resolve))
        this.#endIfDeleted()
      }
    }
  }

  /** Members may have waited for the record that is done now. */
  get #letsNextGo(): boolean {
    return this.#isOrdered || (this.#wantsRoom && this.deliveries.hasRoom)
  }

  #tell(): void {
    this.#wantsRoom = false
    for (const tell of [...this.#waiting]) tell()
  }

  #watch(): void {
    this.#timer?.cancel()
    const { nextMs } = this.deliveries
    if (nextMs === undefined || this.isLost) return
    const waitMs = Math.max(1, nextMs - this.#clock.nowMs())
    this.#timer = this.#clock.after(waitMs, () => {
      this.#endIfDeleted()
      if (this.isLost) return
      if (this.deliveries.expire(this.#clock.nowMs(), this.#isAlive)) this.#freed()
      else this.#watch()
    })
  }
}

/** A request opens all its partitions before it waits for them or takes from them; so long none is forgotten. */
const OPENED_MS = 5_000

export class SharePartitions {
  readonly #options: SharePartitionsOptions
  /** In the order in which they were opened last. */
  readonly #opened = new Map<string, Promise<SharePartition | undefined>>()

  constructor(options: SharePartitionsOptions) {
    this.#options = options
  }

  /** Undefined: it is not owned here. Rejects with BrokerError UNAVAILABLE. */
  async open(
    place: SharePlace,
    origin: ShareOrigin,
    beginAt: () => Promise<number>,
  ): Promise<SharePartition | undefined> {
    const { directory } = this.#options
    const { topic, partition, group } = place
    const { shard, log } = partitionOf(topic, partition, directory.shardCount)
    const hosted = this.#options.hosted.get(shard)
    if (hosted?.writer.lost !== false || !this.#options.isMember()) return undefined
    const key = shareKey(log, group)
    const before = this.#opened.get(key)
    if (before !== undefined && this.#opened.size >= SHARES_KEPT_MAX) {
      this.#opened.delete(key)
      this.#opened.set(key, before)
    }
    const known = await before?.catch(() => undefined)
    if (known?.isLost === false && isOf(known.origin, origin)) {
      known.openedAtMs = this.#options.clock.nowMs()
      return known
    }
    if (this.#opened.size >= SHARES_KEPT_MAX) await this.#forget()
    // Another member has begun to load it meanwhile. Two copies would give out the same records.
    if (this.#opened.get(key) !== before) return this.open(place, origin, beginAt)
    // The copy of an earlier origin would overwrite the key when its locks end.
    known?.drop()
    const opened = this.#load({ hosted, key, log, place }, origin, beginAt)
    this.#opened.set(key, opened)
    return opened
  }

  /** Names the group of each partition that is kept in memory. */
  groups(): readonly string[] {
    return Array.from(this.#opened.keys(), groupOfShareKey)
  }

  /** Forgets all that the group has done and has. False: the partition is not owned here, or the outcome is unknown. */
  async drop({ topic, partition, group }: SharePlace): Promise<boolean> {
    const { shard, log } = partitionOf(topic, partition, this.#options.directory.shardCount)
    const hosted = this.#options.hosted.get(shard)
    if (hosted?.writer.lost !== false || !this.#options.isMember()) return false
    const key = shareKey(log, group)
    const before = this.#opened.get(key)
    const dropping = async (): Promise<boolean> => {
      const known = await before?.catch(() => undefined)
      known?.drop()
      hosted.writer.delete(key)
      return (await new Promise((resolve) => hosted.writer.onCommit(resolve))) === 'committed'
    }
    const dropped = dropping()
    // Members load it only when storage has forgotten it.
    const gone = dropped.then(() => undefined)
    this.#opened.set(key, gone)
    return dropped
  }

  /**
   * The stored progress, whoever owns the partition: the first record that is not done, and how many records behind it
   * are. Undefined: the group has read nothing. Rejects with BrokerError UNAVAILABLE.
   */
  async progressOf(
    { topic, partition, group }: SharePlace,
    origin: ShareOrigin,
  ): Promise<{ readonly start: number; readonly done: number } | undefined> {
    const { shard, log } = partitionOf(topic, partition, this.#options.directory.shardCount)
    const stored = await this.#read(shard, shareKey(log, group))
    if (stored !== undefined && isOf(stored, origin)) {
      return { start: stored.start, done: doneIn(stored) }
    }
    const { startOffset: start } = origin
    return start === undefined ? undefined : { start, done: 0 }
  }

  /** The end of the partition's log, whoever owns it. Rejects with BrokerError UNAVAILABLE. */
  async endOf(topic: Topic, partition: number): Promise<number> {
    const { directory, hosted, storage } = this.#options
    const { shard, log } = partitionOf(topic, partition, directory.shardCount)
    const report = hosted.get(shard)?.logs.report(log)
    if (report !== undefined) return report.endOffset
    const end = { shard, log, fromOffset: Number.MAX_SAFE_INTEGER, bytesMax: 1 }
    return (await readable(storage.read(end))).endOffset
  }

  async #load(
    {
      hosted,
      key,
      log,
      place,
    }: { hosted: HostedShard; key: string; log: string; place: SharePlace },
    origin: ShareOrigin,
    beginAt: () => Promise<number>,
  ): Promise<SharePartition> {
    const { clock, limits, bury, isAlive } = this.#options
    const stored = await this.#read(hosted.shard, key)
    const { groupId, resets, startOffset } = origin
    const isKnown = stored !== undefined && isOf(stored, origin)
    const from = isKnown ? stored : { start: startOffset ?? (await beginAt()), runs: [] }
    const round = (isKnown ? stored.round : undefined) ?? clock.wallMs()
    const onLost = () => void this.#forgetLost(key)
    const made = new SharePartition(
      {
        hosted,
        key,
        log,
        clock,
        isAlive,
        onLost,
        round,
        bury: (...given) => bury(place, ...given),
      },
      new Deliveries(() => limits(place.group), from),
      { groupId, resets },
    )
    // The start must not move until something is acknowledged.
    if (!isKnown) void made.save()
    return made
  }

  async #read(shard: number, key: string): Promise<StoredShare | undefined> {
    const found = await readable(this.#options.storage.get(shard, key))
    return found === undefined ? undefined : decodeJson<StoredShare>(found)
  }

  /** The copy would keep all of its shard in memory. */
  async #forgetLost(key: string): Promise<void> {
    const opened = this.#opened.get(key)
    const one = await opened?.catch(() => undefined)
    if (one?.isLost === true && this.#opened.get(key) === opened) this.#opened.delete(key)
  }

  async #forget(): Promise<void> {
    for (const [key, opened] of this.#opened) {
      const one = await opened.catch(() => undefined)
      if (this.#opened.get(key) !== opened) continue
      if (one?.isLost === false) {
        if (this.#options.clock.nowMs() - one.openedAtMs < OPENED_MS) return
        if (!one.isIdle) continue
      }
      // A request may still hold this copy, and two copies would give out the same records.
      one?.drop()
      this.#opened.delete(key)
      return
    }
  }
}

async function readable<T>(reading: Promise<T>): Promise<T> {
  try {
    return await reading
  } catch (cause) {
    throw new BrokerError('UNAVAILABLE', 'what a group shares cannot be read now', { cause })
  }
}

function spanOf(batch: Uint8Array): Span {
  return { first: baseOffset(batch), last: nextOffset(batch) - 1 }
}

function isOf(
  one: Omit<ShareOrigin, 'startOffset'>,
  other: Omit<ShareOrigin, 'startOffset'>,
): boolean {
  return one.groupId === other.groupId && one.resets === other.resets
}

/** The names of groups that pop begin so, and no others may. Stored data is found by it. */
export const POP_GROUPS = 'rocketmq/'
