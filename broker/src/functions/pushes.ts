/**
 * Pushes the messages of a queue to its consumers, within their credit. A message is told of when the next owner, should
 * this one die, would know that it was given out.
 */
import type { NewRecord } from '@robust/storage-adapters'
import type { Clock } from '../core/ports/clock.ts'
import type { Received } from '../core/queues/queue-requests.ts'
import type { Lease } from '../core/queues/receipt.ts'
import type { ShardWriter } from '../core/shard-writer.ts'
import type { Consumer, PendingPush } from './consumer.ts'
import type { Consumers } from './consumers.ts'
import { dueTimeOf, runAt } from './due-time.ts'
import type { Entry } from './entry.ts'
import type { Demand, Picked, QueuePicker } from './queue-picker.ts'
import { isFree, putBack, type QueueStore } from './queue-store.ts'
import { StickyGroups } from './sticky-groups.ts'

export interface PushesOptions {
  readonly store: QueueStore
  readonly picker: QueuePicker
  readonly writer: ShardWriter
  readonly clock: Clock
  readonly consumers: Consumers
  readonly isStopped: () => boolean
  /** While it runs nobody else looks for messages. */
  readonly exclusively: <T>(work: () => Promise<T>) => Promise<T>
  /** Messages that waited for one consumer are for anybody now. */
  readonly onFreed: () => void
  readonly newLease: () => Lease
  /** Makes the form in which a message is given out. */
  readonly received: (picked: Picked) => Received
}

/** Messages that are pushed before somebody else may look for some. */
const PUSHED_AT_ONCE = 1_000

export class Pushes {
  readonly #options: PushesOptions
  readonly #groups = new StickyGroups()

  constructor(options: PushesOptions) {
    const { store, consumers } = options
    this.#options = options
    consumers.onGone = (consumer) => {
      const waiting = this.#groups.leave(consumer).filter((entry) => isParked(store, entry))
      for (const entry of waiting) store.makeReady(entry)
      if (waiting.length > 0) options.onFreed()
    }
  }

  /** The consumer has the message since an owner before, and so the messages of its group that follow. */
  adopted(consumer: Consumer, { group }: Entry): void {
    if (this.#options.store.policy.stickyGroups) this.#groups.take(group, consumer)
  }

  /** The consumer has the message no more. If it comes back, those of its group that wait must not pass it. */
  released(consumer: Consumer, entry: Entry): void {
    const groups = this.#groups
    const isAhead = groups.isWaitedFor(consumer) && groups.ownerOf(entry.group) === consumer
    if (isAhead) groups.wait(consumer, entry)
  }

  /** Until nobody gets any more. False: others are to have their turn first. */
  async run(): Promise<boolean> {
    for (const consumer of this.#groups.awaited) await this.#pushWaiting(consumer)
    this.#pushNow()
    if (this.#options.store.isExhausted) return true
    for (let pushed = 0; !this.#options.isStopped() && this.#options.consumers.size > 0; pushed++) {
      if (pushed === PUSHED_AT_ONCE) {
        return false
      }
      const isPushed = this.#options.store.policy.singleConsumer
        ? await this.#pushToFirst()
        : await this.#pushToSome()
      if (!isPushed) return true
    }
    return true
  }

  /**
   * The quick way when all consumers take the same messages, as most do, and those are in memory: without a promise
   * for each.
   */
  #pushNow(): void {
    const { store, picker } = this.#options
    const [peers, ...others] = this.#options.consumers.peers()
    const { singleConsumer, inFlightMax, dispatch } = store.policy
    if (peers === undefined || others.length > 0 || singleConsumer || peers.matches) return
    const choose = (record: NewRecord) => peers.choose(dispatch, record)
    const { nowMs } = store
    for (let pushed = 0; pushed < PUSHED_AT_ONCE && peers.isWilling; pushed++) {
      const picked = store.leased < inFlightMax ? picker.nextNow() : undefined
      if (picked === undefined) return
      this.#give(picked, choose, nowMs)
    }
  }

  /** False: there is nothing for it. */
  async #pushToFirst(): Promise<boolean> {
    const first = this.#active()
    if (first === undefined || first.credit <= 0) return false
    await this.#noteActive(first)
    const isFirst = () => this.#active() === first
    return this.#pushOne(first.matches, () => (isFirst() ? this.#ifWilling(first) : undefined))
  }

  /** False: there is nothing for anybody. */
  async #pushToSome(): Promise<boolean> {
    const { store, picker } = this.#options
    for (const peers of [...this.#options.consumers.peers()]) {
      if (!peers.isWilling || picker.hasNothing(peers.matches)) continue
      const isPushed = await this.#pushOne(peers.matches, (record) =>
        peers.isWilling ? peers.choose(store.policy.dispatch, record) : undefined,
      )
      if (isPushed) return true
    }
    return false
  }

  /** Finds a message, and then who gets it: it may take a while, and whoever was there may have gone. */
  async #pushOne(
    matches: Demand['matches'],
    choose: (record: NewRecord) => Consumer | undefined,
  ): Promise<boolean> {
    const { store, picker } = this.#options
    if (store.leased >= store.policy.inFlightMax) return false
    const picked = await picker.next({ receiver: {}, matches, group: undefined })
    if (picked === undefined || this.#options.isStopped()) return false
    if (!isFree(store, picked)) return true
    this.#give(picked, choose, store.nowMs)
    return true
  }

  #give(picked: Picked, choose: (record: NewRecord) => Consumer | undefined, nowMs: number): void {
    const { store } = this.#options
    const { entry, record } = picked
    const { stickyGroups } = store.policy
    const owner = stickyGroups ? this.#groups.ownerOf(entry.group) : undefined
    // Others get what it does not want.
    const isIts = owner !== undefined && owner.matches?.(record) !== false
    if (isIts && (this.#ifWilling(owner) === undefined || this.#groups.isWaitedFor(owner))) {
      store.park(entry)
      this.#groups.wait(owner, entry)
      return
    }
    const consumer = isIts ? owner : choose(record)
    if (consumer === undefined) {
      putBack(store, entry)
      return
    }
    if (stickyGroups && entry.group !== '') this.#noteGroup(consumer, picked)
    this.#pushTo(consumer, picked, nowMs)
  }

  #noteGroup(consumer: Consumer, { entry, record }: Picked): void {
    const sequence = Number(this.#options.store.propertiesOf(record)('JMSXGroupSeq'))
    // -1 as clients have it, which is no number of the protocol.
    if (sequence === -1 || sequence === 0xffff_ffff) this.#groups.end(entry.group)
    else this.#groups.take(entry.group, consumer)
  }

  /** Messages of its groups that have come while it had no credit. */
  async #pushWaiting(consumer: Consumer): Promise<void> {
    const { store, picker, isStopped } = this.#options
    while (this.#ifWilling(consumer) && !isStopped() && store.leased < store.policy.inFlightMax) {
      const entry = this.#groups.next(consumer)
      if (entry === undefined) return
      if (!isFree(store, { entry }) || picker.dismissed(entry)) continue
      const record = await store.lane(entry.level).record(entry.offset)
      if (!isFree(store, { entry })) continue
      if (record === undefined) store.makeReady(entry)
      else if (this.#ifWilling(consumer)) this.#pushTo(consumer, { entry, record }, store.nowMs)
      else if (this.#groups.ownerOf(entry.group) === consumer) this.#groups.wait(consumer, entry)
      else store.makeReady(entry)
    }
  }

  #pushTo(consumer: Consumer, picked: Picked, nowMs: number): void {
    const { store } = this.#options
    const { entry } = picked
    const lease = this.#options.newLease()
    const fromMs = dueTimeOf(picked.record, nowMs)
    this.#options.consumers.give(consumer, entry)
    store.lease(entry, {
      lease,
      fromMs,
      untilMs: Number.POSITIVE_INFINITY,
      consumer: consumer.id,
      receiver: {},
      isDurable: false,
    })
    const received = this.#options.received(picked)
    const isKnown = store.isKnownGiven(entry)
    if (isKnown && fromMs <= nowMs && consumer.waiting.length === 0) {
      consumer.push(received)
      return
    }
    const waiting: PendingPush = { entry, received, fromMs, isKnown }
    consumer.waiting.push(waiting)
    consumer.pending++
    if (isKnown) this.#pushKnown(consumer)
    else this.#whenKnown(consumer, waiting)
  }

  /**
   * A message is told of when it is stored, so that the next owner does not give its place to another one, and when that
   * owner would know that it was given out.
   */
  #whenKnown(consumer: Consumer, waiting: PendingPush): void {
    const { store, writer } = this.#options
    const { entry } = waiting
    const known = (): void => {
      waiting.isKnown = true
      this.#pushKnown(consumer)
    }
    const note = (): void => {
      if (isOut(waiting) && !store.isKnownGiven(entry)) {
        store.noteGiven(entry)
        writer.onCommit(known)
      } else known()
    }
    if (store.lane(entry.level).isStored(entry.offset)) note()
    // By then what else was in the commit is known, too.
    else writer.onCommit(() => void Promise.resolve().then(note))
  }

  /** In the order in which it was given them. */
  #pushKnown(consumer: Consumer): void {
    const { waiting } = consumer
    let known = 0
    while (waiting[known]?.isKnown === true) known++
    for (const push of waiting.splice(0, known)) {
      runAt(this.#options.clock, push.fromMs, () => this.#told(consumer, push))
    }
  }

  #told(consumer: Consumer, push: PendingPush): void {
    const { writer, isStopped } = this.#options
    if (isOut(push) && !writer.lost && !isStopped()) consumer.push(push.received)
    // It gets another one in its place.
    else this.#options.consumers.allow(consumer, 1)
    consumer.pending--
    if (consumer.pending > 0) return
    for (const done of consumer.onPushed.splice(0)) done()
  }

  /** Resolves when the consumer has all that there is for it within its credit, and has been told of it. */
  async drain(consumer: Consumer): Promise<void> {
    const { exclusively, picker } = this.#options
    let isFound: boolean
    do {
      isFound = await picker.find(consumer.matches)
    } while ((await exclusively(() => this.#pushAll(consumer))) && isFound)
    await this.pushed(consumer)
  }

  /** False: it gets nothing more, whatever there is. */
  async #pushAll(consumer: Consumer): Promise<boolean> {
    const { store, consumers, isStopped } = this.#options
    await this.#pushWaiting(consumer)
    while (!isStopped() && consumer.credit > 0 && consumers.isHere(consumer)) {
      const { singleConsumer, inFlightMax } = store.policy
      const isOthers = singleConsumer && consumer.isHidden !== true && consumer !== this.#active()
      if (isOthers || store.leased >= inFlightMax) return false
      if (singleConsumer && consumer.isHidden !== true) await this.#noteActive(consumer)
      if (!(await this.#pushOne(consumer.matches, () => this.#ifWilling(consumer)))) return true
    }
    return false
  }

  #active(): Consumer | undefined {
    const { consumers, store } = this.#options
    return consumers.active(store.policy.dispatch === 'sticky')
  }

  /** It gets nothing before the next owner would know whose turn it is. */
  #noteActive({ id }: Consumer): Promise<void> | undefined {
    const { store } = this.#options
    store.noteSole({ id, isExclusive: false })
    return store.storingSole
  }

  #ifWilling(consumer: Consumer): Consumer | undefined {
    return consumer.credit > 0 && this.#options.consumers.isHere(consumer) ? consumer : undefined
  }

  /** Resolves when the consumer has been told of everything that it was given. */
  pushed(consumer: Consumer): Promise<void> {
    if (consumer.pending === 0) return Promise.resolve()
    return new Promise((resolve) => consumer.onPushed.push(resolve))
  }
}

function isParked(store: QueueStore, entry: Entry): boolean {
  return entry.state === 'parked' && store.isHere(entry)
}

/** Nobody has got the message since, and it is not done. */
function isOut({ entry, received }: PendingPush): boolean {
  return entry.state === 'leased' && entry.lease === received.receipt.lease
}
