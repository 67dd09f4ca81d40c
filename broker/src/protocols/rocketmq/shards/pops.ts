/**
 * Messages that the members of a group share, at the owners of the queues: each is given to one of them, invisible to
 * the others for the time that was asked for. Whoever has the lease's name may acknowledge, at any broker and after any
 * owner's death.
 */
import { BrokerError } from '../../../core/errors.ts'
import type { Clock } from '../../../core/ports/clock.ts'
import { recordBytes } from '../../../core/queues/headers.ts'
import {
  type GivenUp,
  type Holder,
  POP_GROUPS,
  recordsWithin,
  SHARES_KEPT_MAX,
  type SharePartition,
  type SharePartitions,
  type SharePartitionsOptions,
  type SharePlace,
  type Verdict,
} from '../../../core/shares/share-partitions.ts'
import {
  type PartitionLog,
  RecordReader,
  type StoredRecord,
  type TopicLogs,
} from '../../../core/topics/topic-logs.ts'
import { storedBytes } from '../codec/stored-message.ts'
import type { Filter, Filters } from '../filters.ts'
import { BODY_BYTES_MAX, FRESH_BYTES_MAX, POPPED_MAX, PULL_BYTES, RETRIES_MAX } from '../limits.ts'
import { toStored } from '../mapping.ts'
import type { Asker, Pacer } from '../pacer.ts'
import type { Answering } from './calls.ts'
import { isLiteGroup, plainGroupOf } from './lite-groups.ts'
import { LongPolls, type Poll } from './long-polls.ts'
import type { CommittedOffset } from './offsets.ts'
import { countInAnswer, encodeMessages, isTooLarge, passOverLarge } from './partitions.ts'

export interface PopAsked {
  readonly asker?: Asker
  readonly group: string
  /** Id. */
  readonly topic: string
  /** In this order; those that are not owned here are left out. */
  readonly partitions: readonly number[]
  readonly messagesMax: number
  /** How long they are invisible. */
  readonly lockMs: number
  readonly waitMs: number
  readonly filter: Filter | undefined
  /** Hexadecimal: that of the broker that the client asks. */
  readonly host: string
  /** Messages with a larger body become dead letters at once; absent: none does. */
  readonly bodyBytesMax?: number
  readonly lease: string
  /** The lease lasts while it is alive, see `ClientTable`; undefined: it ends by its time. */
  readonly keeper: string | undefined
  /** It stands in for `keeper` until the call `keep`. Owners of the version before know neither. */
  readonly firstKeeper?: string | undefined
  readonly isOrdered: boolean
  readonly retriesMax: number
  /** A new group begins with the oldest message, however large the queue is. */
  readonly isFromFirst?: boolean
}

export interface Popped {
  readonly partition: number
  readonly offset: number
  /** How often the message was given, this time included. */
  readonly count: number
}

interface Leased {
  readonly group: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly lease: string
}

export interface PopCalls {
  /** The messages are among the plain bytes, in the same order. */
  readonly pop: {
    readonly asked: PopAsked
    readonly told: { readonly popped: readonly Popped[] }
  }
  /** Shows the messages from the next free one on, and leases none. */
  readonly peek: PopCalls['pop']
  /** The group begins anew at the offset, whatever is done or leased. */
  readonly rewind: { readonly asked: Omit<Leased, 'lease'>; readonly told: object }
  /** The group has never read the queue. */
  readonly unshare: { readonly asked: Omit<Leased, 'offset' | 'lease'>; readonly told: object }
  readonly settle: {
    readonly asked: Leased & { readonly verdict: 'accept' | 'reject' }
    /** False: the message was given to another since. */
    readonly told: { readonly isDone: boolean }
  }
  /** The message has not reached the member: it is free again, and no try is counted. */
  readonly withdraw: { readonly asked: Leased; readonly told: object }
  /** A lease that still has a keeper gets this one, see `Renewals`. */
  readonly keep: { readonly asked: Leased & { readonly keeper: string }; readonly told: object }
  /** Anew from now on. `isSuspended`: no try is counted. */
  readonly extend: {
    readonly asked: Leased & { readonly lockMs: number; readonly isSuspended?: boolean }
    readonly told: { readonly isDone: boolean }
  }
  /** The group's position in a queue that its members share; -1: they do not. */
  readonly progress: {
    readonly asked: Omit<Leased, 'offset' | 'lease'>
    readonly told: { readonly start: number; readonly done: number }
  }
}

export interface PopsOptions {
  readonly topics: TopicLogs
  readonly clock: Clock
  readonly filters: Filters
  readonly pacer: Pacer
  readonly newShares: (
    how: Pick<SharePartitionsOptions, 'limits' | 'bury' | 'isAlive'>,
  ) => SharePartitions
  readonly isAlive: (keeper: string) => boolean
  readonly committed: (group: string) => Promise<readonly CommittedOffset[]>
  readonly retriesOf: (group: string) => Promise<number>
  readonly commit: (group: string, offset: CommittedOffset) => Promise<unknown>
  readonly bury: (
    from: SharePlace,
    records: readonly StoredRecord[],
    round: number,
  ) => Promise<void>
}

export interface Queue {
  readonly partition: number
  readonly served: PartitionLog
  readonly share: SharePartition
}

interface Collecting {
  readonly asked: Pick<PopAsked, 'asker' | 'messagesMax'>
  readonly signal: AbortSignal | undefined
}

const LOCK_MS = 60_000
const OPENED_IN_TURN_MAX = 32
/** They are all one group of that name: nothing begins anew but by a new topic. */
const ORIGIN = { groupId: '', resets: 0, startOffset: undefined }

export class Pops implements Pick<Answering, keyof PopCalls> {
  readonly #options: PopsOptions
  readonly #shares: SharePartitions
  readonly #polls: LongPolls
  /** Most retries, by group, as members have brought them along. */
  #retriesMax = new Map<string, number>()
  /** The same of as many groups before those, and of all that have a queue open: their leases end without a request. */
  #retriesBefore = new Map<string, number>()
  readonly #openedInTurn: { by: Leased; queue: Promise<Queue | undefined> }[] = []

  constructor(options: PopsOptions) {
    this.#options = options
    this.#polls = new LongPolls(options.clock)
    this.#shares = options.newShares({
      limits: (group) => ({
        lockMs: LOCK_MS,
        deliveriesMax: 1 + (this.#retriesOf(plainGroupOf(group)) ?? RETRIES_MAX),
        inFlightMax: POPPED_MAX,
        countsOpenOnly: true,
        hasDeadLetters: true,
        keepsLocks: true,
      }),
      bury: (...given) => this.#bury(...given),
      isAlive: options.isAlive,
    })
  }

  noteRetries({ group, retriesMax }: Pick<PopAsked, 'group' | 'retriesMax'>): void {
    if (this.#retriesMax.size >= SHARES_KEPT_MAX) {
      for (const open of this.#shares.groups().map(plainGroupOf)) {
        const retries = this.#retriesOf(open)
        if (retries !== undefined) this.#retriesMax.set(open, retries)
      }
      this.#retriesBefore = this.#retriesMax
      this.#retriesMax = new Map()
    }
    this.#retriesMax.set(`${POP_GROUPS}${group}`, retriesMax)
  }

  #retriesOf(group: string): number | undefined {
    return this.#retriesMax.get(group) ?? this.#retriesBefore.get(group)
  }

  readonly pop: Answering['pop'] = (asked, { signal }) =>
    this.#waitFor(asked, { signal, line: () => lineOf(asked) }, (queue, most) =>
      this.#take(queue, asked, most),
    )

  readonly peek: Answering['peek'] = (asked, { signal }) =>
    this.#waitFor(asked, { signal }, (queue, most) => peek(queue, asked, most))

  readonly rewind: Answering['rewind'] = async (asked) => {
    const queue = await this.open(asked)
    if (await queue?.share.restart(asked.offset)) return {}
    throw new BrokerError('UNAVAILABLE', 'the queue has another owner')
  }

  readonly unshare: Answering['unshare'] = async ({ group, topic: id, partition }) => {
    const topic = this.#options.topics.byId(id)
    const place = topic && { topic, partition, group: `${POP_GROUPS}${group}` }
    if (place === undefined || (await this.#shares.drop(place))) return {}
    throw new BrokerError('UNAVAILABLE', 'the queue has another owner')
  }

  async #waitFor(
    asked: PopAsked,
    { signal, line }: Pick<Poll<Found>, 'signal' | 'line'>,
    find: (queue: Queue, most: number) => Promise<readonly Found[]>,
  ) {
    const { group, topic, partitions, waitMs, isFromFirst } = asked
    this.noteRetries(asked)
    const found = await this.#polls.wait({
      waitMs,
      signal,
      line,
      open: () =>
        Promise.all(
          partitions.map((partition) => this.open({ group, topic, partition }, isFromFirst)),
        ),
      look: (queues) => this.collect(queues, { asked, signal }, find),
    })
    return this.told(found, asked)
  }

  /** Reads one queue after the other, until the answer may have no room for more, or nobody waits for it. */
  collect<Q, F extends Found>(
    queues: readonly Q[],
    { asked: { asker, messagesMax }, signal }: Collecting,
    find: (queue: Q, most: number) => Promise<readonly F[]>,
  ): Promise<readonly F[]> {
    const read = async () => {
      const found: F[] = []
      for (const queue of queues) {
        const isEnough = found.length >= messagesMax || bytesIn(found) >= BODY_BYTES_MAX
        if (isEnough || signal?.aborted === true) break
        try {
          found.push(...(await find(queue, messagesMax - found.length)))
        } catch (error) {
          if (found.length === 0) throw error
          // Messages of the queues before are leased, so they have to reach the member.
          break
        }
      }
      return found
    }
    return this.#options.pacer.run(asker, read, bytesIn)
  }

  /** Messages that do not fit the answer are given back. */
  told(
    found: readonly Found[],
    { topic, host, lease }: Pick<PopAsked, 'topic' | 'host' | 'lease'>,
  ) {
    const name = this.#options.topics.byId(topic)?.name ?? ''
    const storeHost = Buffer.from(host, 'hex')
    const messages = found.map(({ record, partition, count }) =>
      toStored(record, { topic: name, partition, storeHost }, count - 1),
    )
    const fitting = countInAnswer(messages, storedBytes)
    for (const { share, record } of found.slice(fitting)) {
      void share?.settle(lease, [verdictOn(record.offset, 'withdraw')])
    }
    const popped = found.slice(0, fitting).map(({ record, partition, count }) => {
      return { partition, offset: record.offset, count }
    })
    return { popped, bytes: encodeMessages(messages.slice(0, fitting)) }
  }

  /** Messages that the filter leaves out are done for the group. */
  async #take(
    { partition, served, share }: Queue,
    asked: PopAsked,
    recordsMax: number,
  ): Promise<readonly Found[]> {
    const { lease, lockMs, isOrdered, filter } = asked
    const matches = filter === undefined ? undefined : this.#options.filters.matcher(filter)
    const wanted = {
      bytesMax: PULL_BYTES,
      recordsMax,
      isStrict: true,
      isCommitted: true,
      readsAhead: true,
      lockMs,
      keeper: asked.firstKeeper ?? asked.keeper,
      isOrdered,
    }
    for (;;) {
      const { runs } = await share.take(lease, served, wanted)
      if (runs.length === 0) return []
      const found: Found[] = []
      const verdicts: ReturnType<typeof verdictOn>[] = []
      try {
        for (const span of runs) {
          let next = span.first
          // Offsets without a record were compacted away, or are in a batch that cannot be opened.
          const pass = (end: number): void => {
            for (; next < end; next++) verdicts.push(verdictOn(next, 'accept'))
            next = end + 1
          }
          for await (const records of recordsWithin(served, span, { ahead: share.ahead })) {
            for (const record of records) {
              pass(record.offset)
              if (matches?.(record) === false) verdicts.push(verdictOn(record.offset, 'accept'))
              else if (isTooLarge(record, asked)) verdicts.push(rejectLarge(served, record))
              else found.push({ record, partition, count: span.count, share })
            }
          }
          pass(span.last + 1)
        }
      } catch (error) {
        withdrawUnread(share, lease, runs)
        throw error
      }
      // The shard stays here if the broker's own lease has only lapsed for a moment.
      if (!served.isServed) {
        withdrawUnread(share, lease, runs)
        return []
      }
      if (verdicts.length > 0) await share.settle(lease, verdicts)
      if (found.length > 0) return found
    }
  }

  // A late consumer has done the work, and nobody else has the message yet. A request may also be a repeat.
  readonly settle: Answering['settle'] = (asked) =>
    this.#settle(asked, asked.verdict, { member: asked.lease, isLate: true })

  readonly withdraw: Answering['withdraw'] = (asked) =>
    this.#settle(asked, 'withdraw', { member: asked.lease })

  readonly keep: Answering['keep'] = (asked) =>
    this.#settle(asked, 'keep', { member: asked.lease, keeper: asked.keeper })

  readonly extend: Answering['extend'] = (asked) =>
    this.#settle(asked, asked.isSuspended ? 'suspend' : 'renew', {
      member: asked.lease,
      lockMs: asked.lockMs,
    })

  /** Rejects with BrokerError UNAVAILABLE. */
  async #settle(leased: Leased, verdict: Verdict, holder: Holder): Promise<{ isDone: boolean }> {
    const queue = await this.#openOnce(leased)
    if (queue === undefined) throw new BrokerError('UNAVAILABLE', 'the queue is not served here')
    const outcome = await queue.share.settle(holder, [verdictOn(leased.offset, verdict)])
    // The next owner takes up a dead letter only when it is asked for the group, which an unanswered request will do.
    const isLost =
      outcome === 'lost' || (verdict === 'reject' && !(await queue.share.triedToBury()))
    if (isLost) throw new BrokerError('UNAVAILABLE', 'the queue has another owner')
    return { isDone: outcome === 'done' }
  }

  /** Consumers settle each message by a request of its own, and those of a turn are for few queues. */
  #openOnce(leased: Leased): Promise<Queue | undefined> {
    const { group, topic, partition } = leased
    const recent = this.#openedInTurn
    for (const { by, queue } of recent) {
      if (by.partition === partition && by.topic === topic && by.group === group) return queue
    }
    if (recent.length === 0) this.#options.clock.defer(() => recent.splice(0))
    // A broker asks itself again only after UNAVAILABLE, and no client repeats a renewal or a withdrawal.
    const queue = this.open(leased).catch((cause: unknown) => {
      throw new BrokerError('UNAVAILABLE', 'the queue cannot be read now', { cause })
    })
    if (recent.length < OPENED_IN_TURN_MAX) recent.push({ by: leased, queue })
    return queue
  }

  readonly progress: Answering['progress'] = async ({ group, topic: id, partition }) => {
    const topic = this.#options.topics.byId(id)
    const place = topic && { topic, partition, group: `${POP_GROUPS}${group}` }
    const found = place && (await this.#shares.progressOf(place, ORIGIN))
    return found ?? { start: -1, done: 0 }
  }

  /** Undefined: it is not served here. Rejects with BrokerError UNAVAILABLE. */
  async open(
    { group, topic: id, partition }: Pick<Leased, 'group' | 'topic' | 'partition'>,
    isFromFirst = false,
  ): Promise<Queue | undefined> {
    const { topics, clock, committed, commit, retriesOf } = this.#options
    const topic = topics.byId(id)
    const served = topic && (await topics.serve(topic, partition))
    if (topic === undefined || served === undefined) return undefined
    const plain = plainGroupOf(group)
    // The first request at a new owner may be one that brings no settings along, and leases end by themselves from then on.
    if (!this.#retriesMax.has(`${POP_GROUPS}${plain}`)) {
      const retriesMax =
        this.#retriesBefore.get(`${POP_GROUPS}${plain}`) ?? (await retriesOf(plain))
      this.noteRetries({ group: plain, retriesMax })
    }
    const place = { topic, partition, group: `${POP_GROUPS}${group}` }
    const share = await this.#shares.open(place, ORIGIN, async () => {
      if (isLiteGroup(group)) return 0
      const { startOffset, stableOffset, bytes } = served
      const begun = { topic: id, partition: -1, offset: clock.wallMs() }
      const offsets = (await committed(group)).filter((each) => each.topic === id)
      const known = offsets.find((each) => each.partition === partition)
      if (known !== undefined) return known.offset
      // Tools find a group without members by its offsets. This one belongs to no queue, so it moves no consumer that pulls.
      // It holds the time of the first pop, from which on every queue is read. Brokers of the version before write -1.
      const begunMs = offsets.find((each) => each.partition === begun.partition)?.offset ?? -1
      if (begunMs < 0) commit(group, begun).catch(() => undefined)
      if (isFromFirst || (startOffset === 0 && bytes <= FRESH_BYTES_MAX)) return startOffset
      const since = begunMs < 0 ? undefined : await served.offsetForTime(begunMs)
      return Math.min(since?.offset ?? stableOffset, stableOffset)
    })
    return share && { partition, served, share }
  }

  async #bury(
    { group, topic, partition }: SharePlace,
    givenUp: readonly GivenUp[],
    round: number,
  ): Promise<void> {
    const served = await this.#options.topics.serve(topic, partition)
    if (served === undefined) throw new BrokerError('UNAVAILABLE', 'the queue is not served here')
    const from = { group: plainGroupOf(group.slice(POP_GROUPS.length)), topic, partition }
    for (const { first, last } of givenUp) {
      for await (const records of recordsWithin(served, { first, last })) {
        if (records.length === 0) continue
        await this.#options.bury(from, records, round)
      }
    }
  }
}

export interface Found {
  readonly record: StoredRecord
  readonly partition: number
  readonly count: number
  /** It is leased there; absent: it is only shown. */
  readonly share?: SharePartition
}

function bytesIn(found: readonly Found[]): number {
  return found.reduce((sum, { record }) => sum + recordBytes(record), 0)
}

async function peek(
  { partition, served, share }: Queue,
  asked: PopAsked,
  recordsMax: number,
): Promise<Found[]> {
  const reader = new RecordReader(served)
  let from = Math.max(served.startOffset, share.deliveries.next ?? served.stableOffset)
  while (from < served.stableOffset) {
    const { records, next } = await reader.read(from, { bytesMax: PULL_BYTES, recordsMax })
    const shown = records.filter((record) => !isTooLarge(record, asked))
    if (shown.length > 0 || next <= from) {
      return shown.map((record) => ({ record, partition, count: 1 }))
    }
    from = next
  }
  return []
}

/** No try is counted, or an outage of storage would make dead letters of messages that nobody has seen. */
export function withdrawUnread(
  share: SharePartition,
  lease: string,
  runs: readonly { readonly first: number; readonly last: number }[],
): void {
  for (const { first, last } of runs)
    void share.settle(lease, [{ first, last, verdicts: ['withdraw'] }])
}

/** The message becomes a dead letter without having been given to anybody. */
export function rejectLarge(served: PartitionLog, record: StoredRecord) {
  passOverLarge(served, record)
  return verdictOn(record.offset, 'reject')
}

export function verdictOn(offset: number, verdict: Verdict) {
  return { first: offset, last: offset, verdicts: [verdict] }
}

/** Filters make no difference, since a message that one member leaves out is done for all. */
function lineOf({ group, topic, partitions, isOrdered }: PopAsked): string {
  return `${topic} ${partitions.toSorted()} ${isOrdered} ${group}`
}
