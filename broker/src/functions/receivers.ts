/**
 * Gives messages to those who want some: receivers that ask once and may wait, and consumers that are pushed to. One
 * message is looked for at a time, so that nothing is given twice.
 */
import { PagedMap } from '@robust/storage-adapters'
import { BrokerError } from '../core/errors.ts'
import { REPLY_BYTES } from '../core/limits.ts'
import type { Clock, Timer } from '../core/ports/clock.ts'
import { HEADER, numberHeader, recordBytes } from '../core/queues/headers.ts'
import type { QueueCounts } from '../core/queues/hosted-queues.ts'
import type { QueueReply, Received, ReceiveOptions } from '../core/queues/queue-requests.ts'
import type { ShardWriter } from '../core/shard-writer.ts'
import { Attempts, type Given } from './attempts.ts'
import type { Consumer, ConsumerOptions } from './consumer.ts'
import { Consumers } from './consumers.ts'
import { dueTimeOf, isTogether, runAt } from './due-time.ts'
import type { Entry } from './entry.ts'
import { Pushes } from './pushes.ts'
import type { Demand, Picked, QueuePicker } from './queue-picker.ts'
import { isFree, putBack, type QueueStore } from './queue-store.ts'

export interface ReceiversOptions {
  readonly id: number
  readonly name: string
  readonly store: QueueStore
  readonly picker: QueuePicker
  readonly writer: ShardWriter
  readonly clock: Clock
  readonly random: () => number
  readonly onError: (error: Error) => void
  readonly counts: Pick<QueueCounts, 'received'>
  /** A lease that was given ends then, or a message may be given out; wall clock, ms. */
  readonly onDue: (atMs: number) => void
  /** Somebody waits. */
  readonly onWait: () => void
}

interface Receiver {
  /** In the order in which they came. */
  readonly number: number
  readonly options: ReceiveOptions
  readonly matches: Demand['matches']
  readonly answer: (reply: QueueReply | Error) => void
  /** It is answered after the next look, with what there is. */
  isLast: boolean
}

export class Receivers {
  readonly consumers: Consumers
  readonly pushes: Pushes
  readonly #options: ReceiversOptions
  /** The first to come is the first to get; those with a selector apart, since each may want something else. */
  readonly #waiting = new PagedMap<Receiver>()
  readonly #selective = new PagedMap<Receiver>()
  /** The waiting receivers whose time is over. */
  readonly #ending = new PagedMap<Receiver>()
  readonly #byAttempt = new Map<string, Receiver>()
  readonly #attempts: Attempts
  #turn: Promise<unknown> = Promise.resolve()
  #running = false
  #again = false
  #leases = 0
  #came = 0
  /** Answers that are not told yet. */
  #promised = 0
  #stopped = false

  constructor(options: ReceiversOptions) {
    this.#options = options
    this.consumers = new Consumers(options.random)
    this.pushes = new Pushes({
      ...options,
      consumers: this.consumers,
      isStopped: () => this.#stopped,
      exclusively: (work) => this.exclusively(work),
      onFreed: () => this.run(),
      newLease: () => this.#newLease(),
      received: (picked) => this.#received(picked),
    })
    this.#attempts = new Attempts(() => options.store.nowMs)
  }

  /**
   * Rejects with SelectorError, and with BrokerError UNAVAILABLE when the shard is lost. `signal`: who wants them has
   * gone; answered without messages.
   */
  receive(options: ReceiveOptions, signal?: AbortSignal): Promise<QueueReply> {
    const { attempt } = options
    const again = attempt === undefined ? undefined : this.#attempts.find(attempt)
    if (again !== undefined) return this.#giveAgain(again, options)
    if (options.selector === undefined) return this.#ask(options, undefined, signal)
    return this.#askFor(options, signal)
  }

  /** The receiver has not had them so far, so its time begins now. */
  #giveAgain(given: readonly Given[], { leaseMs }: ReceiveOptions): Promise<QueueReply> {
    const { store } = this.#options
    const untilMs = store.nowMs + (leaseMs ?? store.policy.leaseMs)
    store.batch(() => {
      for (const { entry } of given) if (entry.untilMs < untilMs) store.extend(entry, untilMs)
    })
    return this.#whenStored(given.map(({ received }) => received))
  }

  /** A selector may have to look through a deep queue before it is known that there is nothing. */
  async #askFor(options: ReceiveOptions, signal: AbortSignal | undefined): Promise<QueueReply> {
    const { store, picker } = this.#options
    const matches = store.matcherOf(options.selector)
    await picker.find(matches)
    return this.#ask(options, matches, signal)
  }

  #ask(
    options: ReceiveOptions,
    matches: Demand['matches'],
    signal: AbortSignal | undefined,
  ): Promise<QueueReply> {
    const { store } = this.#options
    if (store.leased >= store.policy.inFlightMax) {
      return Promise.resolve({ kind: 'received', messages: [], overLimit: true })
    }
    if (signal?.aborted === true) return Promise.resolve(NOTHING)
    if (this.#stopped) return Promise.reject(moved())
    return new Promise((resolve, reject) => {
      this.#wait({ options, matches, signal, resolve, reject })
    })
  }

  #wait({ options, matches, signal, resolve, reject }: Waiting): void {
    const { attempt, waitMs } = options
    const giveUp = (): void => this.#giveUp(receiver)
    const receiver: Receiver = {
      number: ++this.#came,
      options,
      matches,
      answer: (reply) => {
        timer?.cancel()
        signal?.removeEventListener('abort', giveUp)
        if (reply instanceof Error) reject(reply)
        else resolve(reply)
      },
      isLast: waitMs <= 0,
    }
    let timer: Timer | undefined
    if (!receiver.isLast) {
      timer = this.#options.clock.after(waitMs, () => {
        receiver.isLast = true
        this.#ending.set(receiver.number, receiver)
        this.run()
      })
    } else this.#ending.set(receiver.number, receiver)
    signal?.addEventListener('abort', giveUp, { once: true })
    if (attempt !== undefined) {
      // Asked again over another stream: the answer to the first time would reach nobody.
      const before = this.#byAttempt.get(attempt)
      if (before !== undefined) this.#giveUp(before)
      this.#byAttempt.set(attempt, receiver)
    }
    this.#placeOf(receiver).set(receiver.number, receiver)
    this.run()
    if (!receiver.isLast) this.#options.onWait()
  }

  /** Somebody waits who takes whatever comes. */
  get isAwaited(): boolean {
    return this.#waiting.size > 0
  }

  /** So many can be given what is due later: as many others stay free for what may go at once. */
  get spare(): number {
    return Math.max(0, Math.floor((this.#waiting.size - this.#promised) / 2))
  }

  /** How many messages each of those takes. */
  *spareMaxima(): Generator<number> {
    let left = this.spare
    for (const { options } of this.#waiting.values()) {
      if (left-- <= 0) return
      yield options.max
    }
  }

  #placeOf({ matches }: Receiver): PagedMap<Receiver> {
    return matches === undefined ? this.#waiting : this.#selective
  }

  #giveUp(receiver: Receiver): void {
    if (this.#leave(receiver)) receiver.answer(NOTHING)
  }

  /** False: it does not wait any more. */
  #leave(receiver: Receiver): boolean {
    const { attempt } = receiver.options
    if (attempt !== undefined && this.#byAttempt.get(attempt) === receiver) {
      this.#byAttempt.delete(attempt)
    }
    this.#ending.delete(receiver.number)
    return this.#placeOf(receiver).delete(receiver.number)
  }

  /** Pushes to it from now on, within the credit. */
  addConsumer(options: ConsumerOptions, credit: number): Consumer {
    const consumer = this.consumers.add(options, credit)
    this.run()
    return consumer
  }

  /** The consumer that has the message has it no more. */
  release(entry: Entry): void {
    const consumer = entry.consumer === undefined ? undefined : this.consumers.get(entry.consumer)
    if (consumer === undefined) return
    this.pushes.released(consumer, entry)
    this.consumers.take(consumer, entry)
  }

  /** Looks for messages for everybody who wants some, until nobody gets any more. */
  run(): void {
    if (this.#stopped) return
    if (this.#running) {
      this.#again = true
      return
    }
    // A receiver that finds nothing may have to be told so; a consumer need not.
    const mayPush = this.consumers.size > 0 && !this.#options.store.isExhausted
    if (!mayPush && this.#waiting.size + this.#selective.size === 0) return
    this.#running = true
    void this.exclusively(() => this.#round())
      .catch((error: unknown) => this.#failed(error))
      .finally(() => {
        this.#running = false
        if (!this.#again) return
        this.#again = false
        this.run()
      })
  }

  /** While `work` runs nobody else looks for messages. */
  exclusively<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(work)
    this.#turn = result.catch(() => undefined)
    return result
  }

  stop(): void {
    this.#stopped = true
    for (const receiver of [...this.#waiting.values(), ...this.#selective.values()]) {
      if (this.#leave(receiver)) receiver.answer(moved())
    }
  }

  async #round(): Promise<void> {
    if (this.#waiting.size + this.#selective.size + this.#ending.size > 0) await this.#serveAll()
    if (!this.#stopped && !(await this.pushes.run())) this.#again = true
  }

  async #serveAll(): Promise<void> {
    // A receiver that comes while others are served has not been looked for yet.
    const ending = [...this.#ending.values()]
    for (const receiver of this.#waiting.values()) {
      // If the first gets nothing, nobody does.
      if (!(await this.#serve(receiver)) || this.#stopped) break
    }
    for (const receiver of this.#selective.values()) {
      await this.#serve(receiver)
      if (this.#stopped) return
    }
    for (const receiver of ending) this.#giveUp(receiver)
  }

  /** False: there is nothing for it now. */
  async #serve(receiver: Receiver): Promise<boolean> {
    const picked = await this.#gather(receiver)
    if (picked.length === 0) return false
    const messages = picked.map(({ received }) => received)
    if (!this.#leave(receiver)) {
      this.#takeBack(picked)
      return true
    }
    const { attempt } = receiver.options
    if (attempt !== undefined) this.#attempts.remember(attempt, picked)
    this.#promised++
    this.#whenStored(messages)
      .finally(() => this.#promised--)
      .then(receiver.answer, receiver.answer)
    return true
  }

  /** Resolves when the leases are, and all are due. Rejects with BrokerError UNAVAILABLE when the shard is lost. */
  #whenStored(messages: readonly Received[]): Promise<QueueReply> {
    const { writer, clock, store } = this.#options
    const dueAtMs = Math.max(...messages.map(({ record }) => dueTimeOf(record, store.nowMs)))
    return new Promise((resolve, reject) => {
      writer.onCommit((outcome) => {
        if (outcome === 'lost') reject(moved())
        else {
          runAt(clock, dueAtMs, () => resolve({ kind: 'received', messages, overLimit: false }))
        }
      })
    })
  }

  async #gather(receiver: Receiver): Promise<Given[]> {
    const { store, picker } = this.#options
    const { max, leaseMs, wholeGroups } = receiver.options
    const { inFlightMax } = store.policy
    const found: Given[] = []
    let bytes = 0
    let group: string | undefined
    let firstMs: number | undefined
    while (found.length < max && bytes < REPLY_BYTES && store.leased < inFlightMax) {
      const holder = wholeGroups ? receiver : {}
      const demand = { receiver: holder, matches: receiver.matches, group }
      const picked = await picker.next(demand)
      if (picked === undefined || this.#stopped) break
      if (!isFree(store, picked, holder)) continue
      const { entry } = picked
      const nowMs = store.nowMs
      const fromMs = dueTimeOf(picked.record, nowMs)
      // A receiver that does not wait gets nothing later, and nobody gets one message later for the sake of another.
      const isFor = fromMs <= nowMs || !receiver.isLast
      if (!isFor || !isTogether(fromMs, Math.max(firstMs ?? fromMs, nowMs))) {
        putBack(store, entry)
        if (fromMs > nowMs) this.#options.onDue(fromMs)
        break
      }
      firstMs ??= fromMs
      const untilMs = fromMs + (leaseMs ?? store.policy.leaseMs)
      const lease = this.#newLease()
      const terms = {
        lease,
        fromMs,
        untilMs,
        consumer: undefined,
        receiver: holder,
        isDurable: true,
      }
      store.batch(() => store.lease(entry, terms))
      this.#options.onDue(untilMs)
      const record = store.readable(picked.record, entry)
      found.push({ entry, received: this.#received({ entry, record }) })
      bytes += recordBytes(picked.record)
      if (wholeGroups) group = entry.group
    }
    return found
  }

  /** Takes back messages whose receivers have given up while they were looked for. */
  #takeBack(given: readonly Given[]): void {
    const { store } = this.#options
    store.batch(() => {
      for (const { entry, received } of given) {
        const isIts = entry.state === 'leased' && entry.lease === received.receipt.lease
        if (isIts) store.giveBack(entry, { untilMs: 0, failed: false })
      }
    })
    this.#again = true
  }

  #newLease() {
    return { epoch: this.#options.writer.epoch, number: ++this.#leases }
  }

  #received({ entry, record }: Picked): Received {
    const { id, name } = this.#options
    const { level, offset, deliveries, firstDeliveredAtMs, lease } = entry
    if (lease === undefined) throw new Error('a message is given out without a lease')
    this.#options.counts.received++
    return {
      receipt: { queueId: id, queue: name, level, offset, lease },
      record,
      sequence: numberHeader(record, HEADER.sequence) ?? offset,
      deliveries,
      firstDeliveredAtMs,
    }
  }

  #failed(error: unknown): void {
    this.#options.onError(error instanceof Error ? error : new Error(String(error)))
  }
}

interface Waiting {
  readonly options: ReceiveOptions
  readonly matches: Demand['matches']
  readonly signal: AbortSignal | undefined
  readonly resolve: (reply: QueueReply) => void
  readonly reject: (error: Error) => void
}

const NOTHING: QueueReply = { kind: 'received', messages: [], overLimit: false }

function moved(): BrokerError {
  return new BrokerError('UNAVAILABLE', 'the queue has moved')
}
