/**
 * A queue as its owner serves it: many senders and receivers, leases, delays, order, dead letters, each by its own
 * block, composed here. It knows no protocol. What must survive the owner is in `QueueStore`. Long, and one idea: the
 * queue, with all that is asked of it.
 */
import type { NewRecord } from '@robust/storage-adapters'
import { DeadlineTimer } from '../core/deadline-timer.ts'
import { BrokerError } from '../core/errors.ts'
import { REPLY_BYTES, SWEPT_AT_ONCE } from '../core/limits.ts'
import type { Clock } from '../core/ports/clock.ts'
import {
  bodyBytesOf,
  HEADER,
  headerOf,
  numberHeader,
  recordBytes,
  textHeader,
  withHeader,
  withHeaders,
} from '../core/queues/headers.ts'
import type { QueueCounts } from '../core/queues/hosted-queues.ts'
import { isLimited, type QueuePolicy, tellsOfOverflow } from '../core/queues/queue-policy.ts'
import type {
  DefineRequest,
  Delayed,
  Peeked,
  QueueFigures,
  QueuePosition,
  QueueReply,
  QueueRequest,
  Received,
  RedriveRequest,
  RedriveTask,
  SendOutcome,
  Settlement,
  SettlementOutcome,
} from '../core/queues/queue-requests.ts'
import { BESIDE_LOG, isNewerLease, type ReceiptHandle, sameLease } from '../core/queues/receipt.ts'
import type { Stamp } from '../core/queues/stamps.ts'
import type { AppendOutcome, CommitOutcome } from '../core/shard-writer.ts'
import { utf8 } from '../core/text-bytes.ts'
import type { Consumer } from './consumer.ts'
import { deduplicationKey, isSeenAs, transactionKey } from './deduplication.ts'
import { type Departed, Departures, type Forward, type RouteLetter } from './departures.ts'
import { AHEAD_MS, AHEAD_MS_MAX, TOGETHER_MS } from './due-time.ts'
import { compareEntries, Entry, type LeavingReason } from './entry.ts'
import { expiresAtMs } from './expiry.ts'
import { admission, mustDropHead, type QueueSize } from './limits.ts'
import { levelOf } from './priority.ts'
import type { PriorityLog } from './priority-log.ts'
import { bounded } from './queue-keys.ts'
import { QueuePicker } from './queue-picker.ts'
import { QueueStore, type QueueStoreOptions } from './queue-store.ts'
import { Receivers } from './receivers.ts'
import { Redrives, taskName } from './redrive.ts'
import { Reservations } from './reservations.ts'
import { retryDelayMs } from './retry.ts'
import { Traffic } from './traffic.ts'
import { decide, type PreparedMessage, prepare, Transactions } from './transactions.ts'

export interface QueueOptions extends QueueStoreOptions {
  readonly name: string
  readonly clock: Clock
  readonly forward: Forward
  readonly routeLetter: RouteLetter
  /** From 0 to 1. */
  readonly random: () => number
  /** Asks the sender of a half message what has become of it. */
  readonly check: (queue: string, prepared: PreparedMessage) => void
  readonly onError: (error: Error) => void
  readonly counts: QueueCounts
}

type ResumeRequest = Extract<QueueRequest, { kind: 'resume' }>

const DUE_MAX = 1_000
const PEEK_MAX = 1_000
/** Between two looks for messages that have expired, ms: one look for many. */
const EXPIRY_PAUSE_MS = 50

export class Queue {
  readonly name: string
  readonly id: number
  readonly store: QueueStore
  readonly receivers: Receivers
  readonly redrives: Redrives
  readonly transactions: Transactions
  readonly counts: QueueCounts
  readonly traffic: Traffic
  /** So many calls of `settle` have staged nothing yet, since they read messages first. */
  readings = 0
  readonly #options: QueueOptions
  readonly #picker: QueuePicker
  readonly #departures: Departures
  readonly #alarm: DeadlineTimer
  #stopped = false
  #isWaking = false
  #caring = false
  /** The last message was too much, and is dead-lettered. */
  #isOverflow = false
  /** When the last message is due that the delay of an ordered queue holds back. Wall clock, ms. */
  #heldUntilMs = 0
  readonly #expiry: DeadlineTimer
  readonly #reservations: Reservations

  constructor(options: QueueOptions) {
    this.#options = options
    this.name = options.name
    this.id = options.id
    this.counts = options.counts
    this.traffic = new Traffic(options.counts, options.clock.nowMs())
    this.store = new QueueStore(options)
    const { store } = this
    this.transactions = new Transactions(store.keys.prepared)
    this.#reservations = new Reservations(store)
    this.redrives = new Redrives(store.keys.redrives)
    this.#picker = new QueuePicker({
      ...options,
      store,
      dismiss: (entry, reason) => this.dismiss(entry, reason),
      onFound: () => this.receivers.run(),
    })
    this.receivers = new Receivers({
      ...options,
      store,
      picker: this.#picker,
      onDue: (atMs) => this.#alarm.set(atMs),
      onWait: () => this.#arm(),
    })
    store.window = () => this.receivers.consumers.window
    this.#departures = new Departures({
      ...options,
      queue: options.name,
      store,
      redriveTo: () => this.redrives.to,
      onDone: (entry, outcome) => this.#departed(entry, outcome),
    })
    this.#alarm = new DeadlineTimer(options.clock, () => this.#due())
    this.#expiry = new DeadlineTimer(options.clock, () => {
      void this.#expire().catch((error: unknown) => this.#failed(error))
    })
  }

  /** Rejects with a StorageError, and may be tried again. */
  async load(): Promise<void> {
    if (!(await this.store.load())) return
    await this.store.each(this.store.keys.prepared, (key, value) =>
      this.transactions.restore(key, value),
    )
    if (this.store.policy.order === 'group') this.#heldUntilMs = this.store.delay.lastUntimedAtMs()
    const tasks: Uint8Array[] = []
    await this.store.each(this.store.keys.redrives, (_key, value) => tasks.push(value))
    this.redrives.restore(tasks.map((value) => JSON.parse(Buffer.from(value).toString())))
    this.#due()
  }

  /** Rejects with BrokerError: UNAVAILABLE when the shard is lost meanwhile, REFUSED. */
  async handle(
    request: Exclude<QueueRequest, DefineRequest | { kind: 'consume' | 'retire' | 'commit' }>,
    signal?: AbortSignal,
  ): Promise<QueueReply> {
    switch (request.kind) {
      case 'send':
        return {
          kind: 'sent',
          outcomes: await this.send(request.records, request.reserved, request.stamp),
        }
      case 'reserve':
        return {
          kind: 'done',
          existed: this.#hasStored(request.id) || this.#reservations.add(request, this.size),
        }
      case 'resume':
        return request.asOne === true ? this.#keepAsOne(request) : this.#resume(request)
      case 'receive':
        return this.receivers.receive(request, signal)
      case 'settle':
        return { kind: 'settled', outcomes: await this.settle(request.settlements) }
      case 'peek':
        return { kind: 'peeked', messages: await peek(this.store, request) }
      case 'figures':
        return {
          kind: 'figures',
          figures: await this.figures(),
          traffic: this.traffic.at(this.#options.clock.nowMs()),
        }
      case 'purge':
        await purge(this)
        return { kind: 'done', existed: true }
      case 'clear':
        return { kind: 'cleared', messages: await clear(this) }
      case 'cancel':
        return { kind: 'done', existed: await this.#cancel(request.handle) }
      case 'delayed':
        return this.#delayed(await this.store.delay.list(request.after, request.max))
      case 'prepare':
        await prepare(this, request.transaction, request.record)
        return { kind: 'done', existed: true }
      case 'decide':
        return { kind: 'done', existed: await decide(this, request.transaction, request.commit) }
      case 'redrive':
        return { kind: 'redrives', tasks: await redrive(this, request.redrive) }
      default:
        return request satisfies never
    }
  }

  #delayed(messages: readonly Delayed[]): QueueReply {
    const readable = messages.map((message) => ({
      ...message,
      record: this.store.readable(message.record),
    }))
    return { kind: 'delayed', messages: readable }
  }

  /** All of them are stored together. */
  async send(
    records: readonly NewRecord[],
    reserved?: string | undefined,
    first?: Stamp,
  ): Promise<readonly SendOutcome[]> {
    const outcomes: SendOutcome[] = []
    await this.change(() => {
      if (reserved !== undefined && !this.#claim(reserved, records.length)) return
      for (const record of records) {
        const stamp = first && { origin: first.origin, number: first.number + outcomes.length }
        outcomes.push(this.#admitOnce(record, stamp, reserved !== undefined))
      }
    })
    return outcomes
  }

  /** Within a transaction. */
  #admitOnce(record: NewRecord, stamp: Stamp | undefined, isPromised: boolean): SendOutcome {
    const { repeats, policy } = this.store
    // Deduplication knows more of the first one than the stamp does.
    if (
      stamp !== undefined &&
      repeats.has(stamp) &&
      deduplicationKey(policy, record) === undefined
    ) {
      return {
        kind: 'duplicate',
        messageId: textHeader(record, HEADER.messageId) ?? '',
        sequence: 0,
      }
    }
    const outcome = this.admit(record, isPromised)
    if (stamp !== undefined && outcome.kind !== 'full') repeats.add(stamp)
    return outcome
  }

  #hasStored(transaction: string): boolean {
    const { deduplication, nowMs } = this.store
    return deduplication.find(transactionKey(transaction).id, nowMs) !== undefined
  }

  /** Ends the reservation of a transaction. False: it has no messages, or they are here already. Within a transaction. */
  #claim(transaction: string, messages: number): boolean {
    const { store } = this
    this.#reservations.delete(transaction)
    if (messages === 0 || this.#hasStored(transaction)) return false
    const { id, ms } = transactionKey(transaction)
    store.write(store.deduplication.remember(id, { messageId: '', sequence: 0 }, store.nowMs + ms))
    return true
  }

  /** In the order of the calls; `done` runs when it is stored, or the shard is lost. */
  append(record: NewRecord, done: (outcome: AppendOutcome) => void, stamp?: Stamp): void {
    if (!this.store.wants(record)) {
      // It would leave a gap among the stamps.
      if (stamp !== undefined) this.store.repeats.add(stamp)
      done('committed')
      return
    }
    let refused: 'full' | 'unkept' | undefined
    this.store.batch(
      () => {
        this.#isOverflow = false
        if (this.admit(record).kind === 'full') refused = 'full'
        else if (this.#isOverflow && tellsOfOverflow(this.store.policy)) {
          refused = 'unkept'
        } else if (stamp !== undefined) this.store.repeats.add(stamp)
      },
      (outcome) => {
        done(outcome === 'committed' ? (refused ?? outcome) : outcome)
        this.#wakeSoon()
      },
    )
  }

  /** Wakes once for all messages of a commit. */
  #wakeSoon(): void {
    if (this.#isWaking) return
    this.#isWaking = true
    void Promise.resolve().then(() => {
      this.#isWaking = false
      this.wake()
    })
  }

  /** Some messages need not be stored. */
  get mayHold(): boolean {
    const { transient, order, fair, delayMs } = this.store.policy
    return transient === 'memory' && order === 'none' && !fair && delayMs === 0
  }

  /**
   * Does the same as `append` for a message that may be lost with this owner: it is there at once. False: it has to
   * be stored.
   */
  hold(record: NewRecord): boolean {
    const { store } = this
    const { policy } = store
    if (!store.wants(record)) return true
    if (deduplicationKey(policy, record) !== undefined) return false
    if (headerOf(record, HEADER.deliverAt) !== undefined) return false
    if (this.#admission(policy, record) !== 'admit') return false
    if (!store.hold(record, levelOf(policy, numberHeader(record, HEADER.priority)))) return false
    this.counts.sent++
    this.receivers.run()
    // No commit follows that would wake the queue.
    if (isLimited(policy) && mustDropHead(policy, this.size)) this.#wakeSoon()
    return true
  }

  #admission(policy: QueuePolicy, record: NewRecord): ReturnType<typeof admission> {
    if (!isLimited(policy)) return 'admit'
    return admission(policy, this.size, { length: 1, bytes: bodyBytesOf(record) })
  }

  /** Resolves when what `run` changes is stored. */
  async change(run: () => void): Promise<void> {
    const outcome = await new Promise<CommitOutcome>((resolve) => this.store.batch(run, resolve))
    this.wake()
    if (outcome === 'lost') throw new BrokerError('UNAVAILABLE', 'the queue has moved')
  }

  /** Does the same as `change`, in as many commits as the items need. */
  async #changeEach<T>(items: readonly T[], run: (item: T) => void): Promise<void> {
    this.store.batchEach(items, run)
    await this.change(() => undefined)
  }

  /** Something may be given out, or fall due, that could not before. */
  wake(): void {
    if (this.#stopped) return
    this.receivers.run()
    this.#departures.start()
    this.#arm()
    if (mustDropHead(this.store.policy, this.size)) {
      void this.#dropHeads().catch((error: unknown) => this.#failed(error))
    }
    const { retentionMs } = this.store.policy
    if (retentionMs !== undefined) this.#expiry.set(this.store.nowMs + retentionMs)
    this.#expiry.set(this.store.expiring.nextAtMs)
  }

  /** Not to be given out any more. Within a transaction. */
  dismiss(entry: Entry, reason: Exclude<LeavingReason, 'redrive'>): void {
    const { policy } = this.store
    const keeps = reason !== 'expired' || policy.deadLetterExpired
    const target = policy.deadLetterExchange ?? policy.deadLetterQueue
    if (target !== undefined && keeps) {
      this.store.leave(entry, reason)
      this.counts.deadLettered++
    } else this.store.finish(entry)
    this.#options.clock.defer(() => this.wake())
  }

  /** A lease has ended without an acknowledgement. Within a transaction. */
  giveBack(entry: Entry, options: { delayMs: number | undefined; failed: boolean }): void {
    const { store } = this
    const { deliveriesMax, retry } = store.policy
    if (options.failed && deliveriesMax !== undefined && entry.deliveries >= deliveriesMax) {
      this.dismiss(entry, 'deliveries')
      return
    }
    const delayMs = options.delayMs ?? (options.failed ? retryDelayMs(retry, entry.deliveries) : 0)
    store.giveBack(entry, {
      untilMs: delayMs > 0 ? store.nowMs + delayMs : 0,
      failed: options.failed,
    })
  }

  /**
   * Its messages are given to others when that is stored; those that are its own go with it. `keptMs`: for so long they wait
   * for its client.
   */
  async removeConsumer(
    consumer: Consumer,
    { failed = true, keptMs = 0 }: { failed?: boolean; keptMs?: number } = {},
  ): Promise<void> {
    const { consumers } = this.receivers
    consumers.remove(consumer)
    if (consumer.inFlight.size === 0) return
    await this.#changeEach([...consumer.inFlight].sort(compareEntries), (entry) => {
      consumers.take(consumer, entry)
      if (entry.state !== 'leased' || entry.consumer !== consumer.id) return
      if (keptMs > 0) this.store.leaveWithClient(entry, this.store.nowMs + keptMs)
      else this.giveBack(entry, { delayMs: 0, failed })
    })
  }

  /** The message of a receipt, unless somebody got it since. Rejects with a StorageError. */
  async find(receipt: ReceiptHandle): Promise<Entry | undefined> {
    const { store } = this
    const lane = store.findLane(receipt.level)
    if (receipt.queueId !== this.id || lane === undefined) return undefined
    if (!lane.entries.has(receipt.offset)) {
      const { entry: entered } = (await store.enterAhead(lane, receipt.offset)) ?? {}
      // The caller may not take it after all, and nobody looks at its place in the log again.
      if (entered?.state === 'ready' && store.isHere(entered)) {
        if (store.ordering.mayGo(entered)) store.makeReady(entered)
        else store.park(entered)
      }
    }
    // Another request may have entered it during the read.
    const entry = lane.entries.get(receipt.offset)
    return entry !== undefined && isStillIts(entry, receipt) ? entry : undefined
  }

  async #resume({ receipts, leaseMs }: ResumeRequest): Promise<QueueReply> {
    const { store } = this
    const found: { entry: Entry; record: NewRecord; receipt: ReceiptHandle }[] = []
    for (const receipt of receipts) {
      const entry = await this.find(receipt)
      const record = entry && (await store.lane(entry.level).record(entry.offset))
      if (entry !== undefined && record !== undefined) found.push({ entry, record, receipt })
    }
    const messages: Received[] = []
    await this.change(() => {
      for (const { entry, record, receipt } of found) {
        if (!store.isHere(entry) || !isStillIts(entry, receipt)) continue
        this.#keepFor(entry, receipt, leaseMs)
        const { deliveries, firstDeliveredAtMs, offset } = entry
        const sequence = numberHeader(record, HEADER.sequence) ?? offset
        messages.push({ receipt, record, sequence, deliveries, firstDeliveredAtMs })
      }
    })
    return { kind: 'received', messages, overLimit: false }
  }

  async #keepAsOne({ receipts, leaseMs }: ResumeRequest): Promise<QueueReply> {
    const entries: (Entry | undefined)[] = []
    for (const receipt of receipts) entries.push(await this.find(receipt))
    let existed = false
    await this.change(() => {
      existed = !receipts.some((receipt) => this.#isOvertaken(receipt))
      if (!existed) return
      for (const [at, receipt] of receipts.entries()) {
        const entry = entries[at]
        if (entry !== undefined && this.store.isHere(entry)) this.#keepFor(entry, receipt, leaseMs)
      }
    })
    return { kind: 'done', existed }
  }

  /** The message is the client's for so long, whatever becomes of its consumer. Within a transaction. */
  #keepFor(entry: Entry, { lease }: ReceiptHandle, leaseMs: number): void {
    const { store } = this
    this.receivers.release(entry)
    store.adopt(entry, { lease, consumer: undefined, deliveries: 1 })
    store.extend(entry, store.nowMs + leaseMs)
  }

  async figures(): Promise<QueueFigures> {
    const { store, receivers } = this
    const [oldest] = await peek(store, { max: 1, after: undefined })
    return {
      ready: store.ready,
      inFlight: store.leased,
      delayed: store.delayed,
      bytes: store.bytes,
      oldestAgeMs: oldest === undefined ? 0 : Math.max(0, store.nowMs - oldest.record.timestamp),
      consumers: receivers.consumers.count,
    }
  }

  /** Does the work of every second or so. */
  async maintain(): Promise<void> {
    if (this.#caring || this.#stopped) return
    this.#caring = true
    try {
      const { store } = this
      for (const forgotten of store.deduplication.forget(store.nowMs)) {
        await new Promise((resolve) => store.batch(() => store.write(forgotten), resolve))
      }
      // Thousands of consumers may wait at empty queues.
      if (this.#hasMessages) {
        await this.#expire()
        await this.#dropHeads()
        await this.#keepStragglers()
      }
      this.#checkTransactions()
      this.#redriveSome()
      this.#picker.forgetIdle()
      this.#reservations.forget()
      this.wake()
    } finally {
      this.#caring = false
    }
  }

  get #hasMessages(): boolean {
    const { store } = this
    return store.ready + store.leased + store.delayed + store.leaving.size > 0
  }

  /** There is something to do in `care` soon. */
  get isBusy(): boolean {
    const { store } = this
    return (
      this.#hasMessages ||
      this.redrives.active !== undefined ||
      this.transactions.size + store.deduplication.size + this.receivers.consumers.size > 0 ||
      this.#reservations.size > 0
    )
  }

  stop(): void {
    this.#stopped = true
    this.store.close()
    this.#alarm.stop()
    this.#expiry.stop()
    this.#departures.stop()
    this.#picker.stop()
    this.receivers.stop()
  }

  /** The messages that it has to give out, and those that it has promised to take. */
  get size(): QueueSize {
    const { length, readyBytes } = this.store
    const { size, bytes } = this.#reservations
    return {
      length: length + this.transactions.size + size,
      bytes: readyBytes + this.transactions.bytes + bytes,
    }
  }

  /** `isPromised`: there is room for it. Within a transaction. */
  admit(record: NewRecord, isPromised = false): SendOutcome {
    const { store } = this
    const { policy, nowMs } = store
    if (!store.wants(record)) return UNWANTED
    const key = deduplicationKey(policy, record)
    const before = key && store.deduplication.find(key.id, nowMs)
    if (key !== undefined && before !== undefined && isSeenAs(key, before)) {
      const { untilMs, ...seen } = before
      // A dead letter is repeated for as long as another of its queues is full.
      if (headerOf(record, HEADER.movedFrom) && untilMs < nowMs + key.ms / 2) {
        store.write(store.deduplication.remember(key.id, seen, nowMs + key.ms))
      }
      return { kind: 'duplicate', messageId: seen.messageId, sequence: seen.sequence }
    }
    const verdict = this.#admission(policy, record)
    if (verdict === 'reject' && !isPromised) return { kind: 'full' }
    const sequence = store.nextSequence()
    const own = textHeader(record, HEADER.messageId)
    const messageId = own ?? `${this.id}-${sequence}`
    // A transaction is remembered as a whole, not by the names that older brokers give its messages.
    if (key !== undefined && !(isPromised && headerOf(record, HEADER.movedFrom))) {
      const seen = { messageId: bounded(messageId), sequence, sentAt: key.sentAt }
      store.write(store.deduplication.remember(key.id, seen, nowMs + key.ms))
    }
    const named =
      own === undefined ? withHeader(record, [HEADER.messageId, utf8(messageId)]) : record
    const stored =
      policy.order === 'group' ? withHeaders(named, { [HEADER.sequence]: String(sequence) }) : named
    const handle = this.#store(
      stored,
      verdict === 'dead-letter' && !(isPromised && tellsOfOverflow(policy)),
      nowMs,
    )
    this.counts.sent++
    return { kind: 'stored', messageId, sequence, handle }
  }

  /** Returns what it can be cancelled by while it waits for its time. */
  #store(record: NewRecord, isOverflow: boolean, nowMs: number): string {
    const { store } = this
    const { policy } = store
    const ownAtMs = numberHeader(record, HEADER.deliverAt)
    const isInTurn = ownAtMs === undefined && policy.order === 'group'
    // A delay that was made shorter must not let a message pass those that wait.
    const isBehind = isInTurn && (store.delay.nextDueAtMs ?? Infinity) <= this.#heldUntilMs
    const dueAtMs = ownAtMs ?? Math.max(nowMs + policy.delayMs, isBehind ? this.#heldUntilMs : 0)
    if ((dueAtMs > nowMs || isBehind) && !isOverflow) {
      if (isInTurn) this.#heldUntilMs = Math.ceil(dueAtMs)
      return store.delay.add(record, dueAtMs)
    }
    const level = levelOf(policy, numberHeader(record, HEADER.priority))
    const offset = store.append(record, level)
    this.#isOverflow = isOverflow
    if (isOverflow) {
      const expires = expiresAtMs(record, policy)
      const size = { bytes: recordBytes(record), bodyBytes: bodyBytesOf(record) }
      const entry = new Entry({ level, offset, group: '', ...size, expiresAtMs: expires })
      store.lane(level).addAhead(entry)
      this.dismiss(entry, 'overflow')
    }
    return ''
  }

  /** Ends the leases, waits and delays whose time has come. */
  #due(): void {
    const { store } = this
    const due = store.takeDue()
    const now = store.nowMs
    const delayedAtMs = store.delay.nextDueAtMs
    const hasDelayed = delayedAtMs !== undefined && delayedAtMs <= now + this.#aheadMs
    if (due.length > 0 || hasDelayed) {
      store.batchEach(due, (entry) => {
        if (entry.state === 'waiting') {
          store.endWait(entry)
          return
        }
        this.receivers.release(entry)
        this.giveBack(entry, { delayMs: undefined, failed: true })
      })
      store.batch(
        () => {
          for (const record of this.#takeDelayed(now)) {
            const level = levelOf(store.policy, numberHeader(record, HEADER.priority))
            store.appendDue(record, level)
          }
        },
        () => this.wake(),
      )
    }
    void store.delay.refill().then(
      () => this.#arm(),
      (error: unknown) => {
        this.#failed(error)
        this.#options.clock.after(1_000, () => this.#arm())
      },
    )
    this.wake()
  }

  /** Takes the delayed messages that are due, or near it and waited for. Within a transaction. */
  #takeDelayed(nowMs: number): NewRecord[] {
    const { delay } = this.store
    const aheadMs = this.#aheadMs
    const taken = delay.takeDue(nowMs + Math.min(aheadMs, AHEAD_MS), DUE_MAX)
    for (const max of this.receivers.spareMaxima()) {
      const nextMs = delay.nextDueAtMs
      if (nextMs === undefined || nextMs > nowMs + aheadMs) break
      taken.push(...delay.takeDue(nextMs + TOGETHER_MS, max))
    }
    return taken
  }

  #arm(): void {
    this.#alarm.set(this.store.nextDueAtMs(this.#aheadMs))
  }

  /**
   * Receivers that wait lease a message shortly before it is due, and have it when it is. A queue that keeps an order
   * would be held up by it.
   */
  get #aheadMs(): number {
    const { receivers, store } = this
    if (!receivers.isAwaited || store.policy.order === 'group') return 0
    return receivers.spare > 0 ? AHEAD_MS_MAX - TOGETHER_MS : AHEAD_MS
  }

  async #cancel(handle: string): Promise<boolean> {
    const cancelled = await this.store.delay.cancel(handle)
    if (cancelled) await this.change(() => undefined)
    return cancelled
  }

  #checkTransactions(): void {
    if (this.transactions.size === 0) return
    const { ask, giveUp, operations } = this.transactions.due(this.store.nowMs)
    this.store.batch(() => {
      for (const operation of operations) this.store.write(operation)
    })
    for (const prepared of ask) this.#options.check(this.name, prepared)
    for (const transaction of giveUp) void decide(this, transaction, false).catch(() => undefined)
  }

  /** Now, and again when the next one does. */
  async #expire(): Promise<void> {
    if (this.#stopped) return
    const nextMs = await this.receivers.exclusively(() => this.#picker.sweep())
    await this.receivers.exclusively(() => this.#expireSome())
    const { nowMs, expiring } = this.store
    const nextAtMs = Math.min(nextMs, expiring.nextAtMs ?? Number.POSITIVE_INFINITY)
    if (nextAtMs < Number.POSITIVE_INFINITY) {
      this.#expiry.set(Math.max(nextAtMs, nowMs + EXPIRY_PAUSE_MS))
    }
  }

  /** Messages with an expiry of their own, wherever they are in the queue. */
  async #expireSome(): Promise<void> {
    const { store } = this
    await store.expiring.survey(store)
    for (const { level, offset } of store.expiring.due(store.nowMs)) {
      const lane = store.lane(level)
      const known = lane.entries.get(offset)
      if (known !== undefined) {
        const isIdle = known.state !== 'leased' && known.state !== 'leaving'
        if (isIdle) store.batch(() => this.dismiss(known, 'expired'))
        continue
      }
      if (offset < lane.next || offset >= lane.end || lane.gone.has(offset)) continue
      const record = await lane.record(offset)
      if (record === undefined || offset < lane.next || lane.entries.has(offset)) continue
      const place = {
        level,
        offset,
        group: '',
        bytes: recordBytes(record),
        bodyBytes: bodyBytesOf(record),
      }
      const entry = new Entry({ ...place, expiresAtMs: expiresAtMs(record, store.policy) })
      store.batch(() => {
        lane.addAhead(entry)
        this.dismiss(entry, 'expired')
      })
    }
  }

  async #dropHeads(): Promise<void> {
    const { store } = this
    const isOver = () => mustDropHead(store.policy, this.size)
    if (!isOver()) return
    await this.receivers.exclusively(async () => {
      while (isOver()) {
        const picked = await this.#picker.next({
          receiver: this,
          matches: undefined,
          group: undefined,
        })
        if (picked === undefined) return
        store.batch(() => {
          // The message that it makes way for may never be stored.
          store.lane(picked.entry.level).pin()
          this.dismiss(picked.entry, 'overflow')
        })
      }
    })
  }

  async #keepStragglers(): Promise<void> {
    for (const lane of this.store.lanes) {
      for (const entry of lane.stragglers()) {
        const record = await lane.record(entry.offset)
        if (record !== undefined) this.store.batch(() => lane.keep(entry, record))
      }
    }
  }

  #redriveSome(): void {
    const { store, redrives } = this
    if (redrives.active === undefined || this.#stopped) return
    void this.receivers
      .exclusively(async () => {
        const moving = () => [...store.leaving].filter(({ reason }) => reason === 'redrive').length
        const most = Math.min(redrives.allowed(store.nowMs), redrives.left - moving())
        for (let left = most; left > 0; left--) {
          const demand = { receiver: this, matches: undefined, group: undefined }
          const picked = await this.#picker.next(demand)
          if (picked === undefined) break
          redrives.began(1)
          store.batch(() => store.leave(picked.entry, 'redrive'))
        }
        if (moving() > 0 || (redrives.left > 0 && store.ready > 0)) return
        store.batch(() => this.#write(redrives.finish()))
      })
      .then(() => this.#departures.start())
      .catch((error: unknown) => this.#failed(error))
  }

  #departed(entry: Entry, outcome: Departed): void {
    if (outcome === 'recalled') this.#options.clock.defer(() => this.wake())
    if (entry.reason !== 'redrive' && outcome !== 'stayed') return
    if (outcome === 'moved') {
      this.#write(this.redrives.moved())
      // It may have been the last one.
      if (this.store.leaving.size === 0) this.#options.clock.defer(() => this.#redriveSome())
    }
    if (outcome === 'stayed') this.#write(this.redrives.finish('there is no queue to move to'))
  }

  #write(operations: readonly Parameters<QueueStore['write']>[0][]): void {
    for (const operation of operations) this.store.write(operation)
  }

  #failed(error: unknown): void {
    this.#options.onError(error instanceof Error ? error : new Error(String(error)))
  }

  /**
   * Settles for a client's transaction, in one commit with what `stage` writes. False: one of the messages is not the
   * client's any more, here or `isOvertaken` in another queue, and nothing has happened.
   */
  async settleAsOne(
    transaction: string,
    settlements: readonly Settlement[],
    { stage, isOvertaken }: { readonly stage: () => void; readonly isOvertaken: boolean },
  ): Promise<boolean> {
    // Its messages are gone when the transaction is repeated, as if another consumer had taken them.
    const name = `${transaction}/settled`
    let isDecided = false
    await this.settle(settlements, () => {
      isDecided =
        this.#hasStored(name) ||
        !(isOvertaken || settlements.some(({ receipt }) => this.#isOvertaken(receipt)))
      if (!isDecided) return false
      stage()
      for (const lane of this.store.lanes) lane.pin()
      return this.#claim(name, settlements.length)
    })
    return isDecided
  }

  /** A message that was only in the memory of an owner before is nobody else's. */
  #isOvertaken({ queueId, level, offset, lease }: ReceiptHandle): boolean {
    const lane = this.store.findLane(level)
    if (queueId !== this.id || lane === undefined) return false
    const entry = lane.entries.get(offset)
    if (entry === undefined) {
      return offset < BESIDE_LOG && (offset < lane.next || lane.gone.has(offset))
    }
    if (lease.epoch < entry.bornIn) return false
    return entry.state === 'leaving' || !isLastLease(entry, lease)
  }

  /**
   * Resolves when it is stored: an acknowledged message comes back only if this was never answered. `isWanted` is asked
   * within the commit, and makes it one commit for all.
   */
  async settle(
    settlements: readonly Settlement[],
    isWanted?: () => boolean,
  ): Promise<readonly SettlementOutcome[]> {
    const outcomes: SettlementOutcome[] = []
    const changed = settlements.some(({ action }) => 'headers' in action)
    let records: ReadonlyMap<Settlement, NewRecord> | undefined
    const settleOne = (settlement: Settlement): void => {
      outcomes.push(this.settleOne(settlement, records?.get(settlement)))
    }
    const stage = () => ({
      stored:
        isWanted === undefined
          ? this.#changeEach(settlements, settleOne)
          : this.change(() => {
              if (isWanted()) for (const settlement of settlements) settleOne(settlement)
            }),
    })
    const unsized = this.#unsizedOf(settlements)
    const readAndStage = async () => {
      if (changed) records = await this.#recordsOf(settlements)
      for (const receipt of unsized) await this.find(receipt)
      return stage()
    }
    const { stored } = changed || unsized.length > 0 ? await this.#read(readAndStage) : stage()
    await stored
    return outcomes
  }

  /** Nobody may get a message, or give it back, while it is read for its settlement. */
  #read<T>(work: () => Promise<T>): Promise<T> {
    this.readings++
    return this.receivers.exclusively(work).finally(() => this.readings--)
  }

  /** Messages that an owner before gave out, and that would count against the limit for good if they went unread. */
  #unsizedOf(settlements: readonly Settlement[]): readonly ReceiptHandle[] {
    if (this.store.policy.bytesMax === undefined) return []
    return settlements.flatMap(({ receipt, action }) => {
      const lane = this.store.findLane(receipt.level)
      const isEnd = action.kind === 'acknowledge' || action.kind === 'reject'
      return isEnd && lane?.entries.has(receipt.offset) === false ? [receipt] : []
    })
  }

  /** Messages that are to have other headers. */
  async #recordsOf(
    settlements: readonly Settlement[],
  ): Promise<ReadonlyMap<Settlement, NewRecord>> {
    const records = new Map<Settlement, NewRecord>()
    for (const settlement of settlements) {
      const { receipt, action } = settlement
      const lane = this.store.findLane(receipt.level)
      const record = 'headers' in action && (await lane?.record(receipt.offset))
      if (record) records.set(settlement, record)
    }
    return records
  }

  /** Within a transaction, unless the message is only in memory. `record`: the message that gets other headers. */
  settleOne({ receipt, action }: Settlement, record?: NewRecord): SettlementOutcome {
    const { store } = this
    if (receipt.queueId !== this.id) return 'gone'
    const lane = store.findLane(receipt.level)
    if (lane === undefined) return 'gone'
    const entry = lane.entries.get(receipt.offset)
    const isIn = receipt.offset < lane.end || receipt.offset >= BESIDE_LOG
    // The owner before may have lost another message that was there.
    const isAnothers = entry !== undefined && receipt.lease.epoch < entry.bornIn
    if (!isIn || isAnothers) return 'gone'
    if (entry === undefined) {
      // Given out by an owner before this one, to a consumer that was connected to it: not looked at since.
      const isUnseen =
        receipt.offset >= lane.next && receipt.offset < BESIDE_LOG && !lane.gone.has(receipt.offset)
      if (!isUnseen) return 'gone'
      if (action.kind === 'release') return 'done'
      if (action.kind === 'extend') return 'not-leased'
      const { level, offset } = receipt
      const unseen = new Entry({ level, offset, group: '', bytes: 0, expiresAtMs: 0 })
      lane.addAhead(unseen)
      if (action.kind === 'reject') this.dismiss(unseen, 'rejected')
      else {
        store.finish(unseen)
        this.counts.deleted++
      }
      return 'done'
    }
    // A connected consumer keeps its messages, whatever an old receipt says.
    const takesAny =
      'anyLease' in action && action.anyLease === true && entry.consumer === undefined
    const isLast = takesAny || isLastLease(entry, receipt.lease)
    if (entry.state === 'leaving') return 'gone'
    if (!isLast) return 'stale'
    const isLeased = entry.state === 'leased'
    const needsLease = action.kind === 'acknowledge' && action.heldOnly === true
    if (needsLease && !(isLeased && entry.untilMs > store.nowMs)) return 'stale'
    if (action.kind !== 'extend') this.receivers.release(entry)
    const whole = entry.record ?? record
    if (isLeased && whole !== undefined && 'headers' in action && action.headers !== undefined) {
      lane.rewrite(entry, withHeaders(whole, action.headers))
    }
    switch (action.kind) {
      case 'acknowledge':
        store.finish(entry)
        this.counts.deleted++
        return 'done'
      case 'reject':
        this.dismiss(entry, 'rejected')
        return 'done'
      case 'release':
        if (!isLeased) return 'not-leased'
        this.giveBack(entry, action)
        return 'done'
      case 'extend':
        if (!isLeased) {
          // The group may go on with it at any moment.
          if (store.policy.order === 'group') return 'not-leased'
          if (action.leaseMs > 0) store.resume(entry, store.nowMs + action.leaseMs)
        } else if (action.leaseMs <= 0) this.giveBack(entry, { delayMs: 0, failed: true })
        else store.extend(entry, store.nowMs + action.leaseMs)
        return 'done'
      default:
        return action satisfies never
    }
  }
}

/** An owner that has died may have given the message out again, and stored only the lease before. */
function isLastLease({ state, lease: known }: Entry, lease: ReceiptHandle['lease']): boolean {
  if (known === undefined || sameLease(known, lease)) return true
  return state !== 'leased' && isNewerLease(lease, known)
}

/** Nobody got the message since the receipt was given. */
function isStillIts({ state, lease, bornIn }: Entry, receipt: ReceiptHandle): boolean {
  if (state === 'leaving' || receipt.lease.epoch < bornIn) return false
  return lease === undefined || !isNewerLease(lease, receipt.lease)
}

/** Whoever sent it has nothing to do about it. */
const UNWANTED: SendOutcome = { kind: 'stored', messageId: '', sequence: 0, handle: '' }

/** When the oldest message that is to be given out was sent, wall clock, ms. Rejects with a StorageError. */
export async function oldestAtMs({ lanes }: QueueStore): Promise<number | undefined> {
  let oldest = Number.POSITIVE_INFINITY
  for (const lane of lanes) {
    oldest = Math.min(oldest, lane.ready.first?.record?.timestamp ?? oldest)
    // Messages that came back lie before `next`, in any order: groups take turns.
    let offset = lane.next
    for (let at = 0; at < lane.ready.size; at++) {
      offset = Math.min(offset, lane.ready.at(at)?.offset ?? offset)
    }
    if (offset >= lane.end) continue
    oldest = Math.min(oldest, (await lane.timestampOf(offset)) ?? oldest)
  }
  return oldest === Number.POSITIVE_INFINITY ? undefined : oldest
}

/**
 * Messages that are to be given out, the next one first, as many as fit in one answer; `after` the last one that was
 * looked at.
 */
async function peek(
  store: QueueStore,
  { max, after }: { readonly max: number; readonly after: QueuePosition | undefined },
): Promise<Peeked[]> {
  const found: Peeked[] = []
  let bytes = 0
  const isEnough = (): boolean => found.length >= limit || bytes >= REPLY_BYTES
  const add = (peeked: Peeked): void => {
    found.push(peeked)
    bytes += recordBytes(peeked.record)
  }
  const limit = Math.min(max, PEEK_MAX)
  for (const lane of store.lanes) {
    if (after !== undefined && lane.level > after.level) continue
    for (const offset of offsetsOf(lane, after?.level === lane.level ? after.offset : -1)) {
      if (isEnough()) return found
      const record = await lane.record(offset)
      if (record === undefined) continue
      const entry = lane.entries.get(offset)
      const { deliveries = 0 } = entry ?? {}
      add({ level: lane.level, offset, record: store.readable(record, entry), deliveries })
    }
  }
  return found
}

/**
 * Gives the messages that are to be given out behind one of them, those beside the log in their turn. If that one was beside
 * the log and is gone, so is its turn: then some of the log that were before it may be named again.
 */
function* offsetsOf(lane: PriorityLog, after: number): Generator<number> {
  const seen = [...lane.entries.values()]
    .filter(({ state }) => state === 'ready' || state === 'parked')
    .sort((one, other) => one.offset - other.offset)
  const isBeside = after >= BESIDE_LOG
  const last = isBeside
    ? (lane.entries.get(after) ??
      seen.findLast(({ offset }) => offset >= BESIDE_LOG && offset < after))
    : undefined
  const turn = isBeside ? (last?.turn ?? -1) : after
  const beside = seen.filter(
    (entry) => entry.offset >= BESIDE_LOG && (isBeside ? entry.offset > after : entry.turn > turn),
  )
  let at = 0
  for (const offset of offsetsInLog(lane, seen, Math.floor(turn) + 1)) {
    for (; (beside[at]?.turn ?? Infinity) < offset; at++) yield (beside[at] as Entry).offset
    yield offset
  }
  for (const { offset } of beside.slice(at)) yield offset
}

function* offsetsInLog(lane: PriorityLog, seen: readonly Entry[], from: number): Generator<number> {
  for (const { offset } of seen) if (offset >= from && offset < BESIDE_LOG) yield offset
  for (let offset = Math.max(lane.next, from); offset < lane.end; offset++) {
    if (!lane.gone.has(offset) && !lane.entries.has(offset)) yield offset
  }
}

/** Rejects with BrokerError: REFUSED, one runs already or would have no end; NOT_FOUND, there is none to cancel. */
async function redrive(queue: Queue, request: RedriveRequest): Promise<readonly RedriveTask[]> {
  const { redrives, store } = queue
  if (request.kind === 'list') return redrives.list()
  if (request.kind === 'cancel') {
    const operations = redrives.cancel(request.task)
    if (operations === undefined) throw new BrokerError('NOT_FOUND', 'there is no such task')
    await queue.change(() => {
      for (const operation of operations) store.write(operation)
    })
    return redrives.list().filter(({ task }) => task === request.task)
  }
  if (redrives.active !== undefined) throw new BrokerError('REFUSED', 'a redrive is active already')
  const { to, perSecondMax } = request
  if (to === queue.name) throw new BrokerError('REFUSED', 'a queue is not moved to itself')
  const startedAtMs = store.nowMs
  let task = ''
  await queue.change(() => {
    task = taskName(queue.id, store.nextSequence())
    const terms = { task, to, perSecondMax, toMove: store.ready, startedAtMs }
    for (const operation of redrives.start(terms)) store.write(operation)
  })
  return redrives.list().filter((each) => each.task === task)
}

/** Takes away what is to be given out. Resolves with how many messages that were, when it is stored. */
async function clear(queue: Queue): Promise<number> {
  const { store, receivers } = queue
  let count = 0
  await receivers.exclusively(async () => {
    for (;;) {
      const before = count
      store.batch(() => {
        count += store.clear(SWEPT_AT_ONCE)
      })
      if (count - before !== SWEPT_AT_ONCE) break
      // Full storage is not waited for, since only the last step frees room.
      await store.lacksRoom()
    }
    await queue.change(() => undefined)
  })
  return count
}

/** Resolves when it is stored. Consumers have nothing left that they could give back. */
async function purge(queue: Queue): Promise<void> {
  const { store, receivers } = queue
  const release = (entry: Entry): void => receivers.release(entry)
  // Ahead of the rest, in small commits. What comes meanwhile is not waited for.
  for (let left = store.keyed; left > SWEPT_AT_ONCE; left -= SWEPT_AT_ONCE) {
    store.batch(() => store.purgeSome(SWEPT_AT_ONCE, release))
    // Full storage is not waited for, since only the last step frees room.
    if (!(await store.lacksRoom())) await store.delay.refill()
  }
  await queue.change(() => {
    for (const { entries } of store.lanes) {
      for (const entry of entries.values()) release(entry)
    }
    store.purge()
  })
}
