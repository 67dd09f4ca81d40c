/**
 * One consumer at the broker that has its connection: what it may get, what it holds, and what its protocol waits for.
 * When the queue has another owner it is attached there, with what it holds. It knows no owner; see consumed-queue.ts.
 */
import { PagedMap } from '@robust/storage-adapters'
import { BrokerError } from '../errors.ts'
import type {
  AttachOptions,
  ConsumerOutcome as AttachOutcome,
  ConsumerState,
  HeldMessage,
} from './consume-requests.ts'
import {
  ACTIONS,
  actionOf,
  type ConsumeOptions,
  type ConsumerOutcome,
  type Drained,
  type QueueConsumer,
} from './consuming.ts'
import { recordBytes } from './headers.ts'
import type { Received } from './queue-requests.ts'
import type { ReceiptHandle, SettlementAction } from './receipt.ts'

export interface ClientConsumerOptions {
  readonly number: number
  readonly wanted: ConsumeOptions
  /** Its state is to be told to the owner. */
  readonly changed: (consumer: ClientConsumer) => void
  readonly settle: (
    action: SettlementAction,
    messages: readonly Settled[],
    stored?: () => void,
  ) => void
  /** Its protocol has heard of it, or it has failed. */
  readonly defer: (run: () => void) => void
}

type Settled = Pick<Received, 'receipt'>

/** The most messages under way to a consumer, whatever its credit: they still come when it is paused. */
const WINDOW_MESSAGES = 1_000
const WINDOW_BYTES = 4 * 1024 * 1024
/** The size of a message, before any has come. */
const BYTES_EXPECTED = 16 * 1024

interface Waiter<T> {
  readonly promise: Promise<T>
  readonly resolve: (value: T) => void
  readonly reject: (error: Error) => void
}

function waiting<T>(): Waiter<T> {
  let resolve: (value: T) => void = () => undefined
  let reject: (error: Error) => void = () => undefined
  const promise = new Promise<T>((done, failed) => {
    resolve = done
    reject = failed
  })
  return { promise, resolve, reject }
}

export class ClientConsumer implements QueueConsumer {
  readonly number: number
  readonly #options: ClientConsumerOptions
  /** By level and offset: the last one that came, where one came twice. */
  readonly #held: (PagedMap<HeldMessage> | undefined)[] = []
  #heldCount = 0
  #state: ConsumerState['state'] = 'open'
  #attachment = 0
  #isAttached = false
  /** Since it was attached. */
  #received = 0
  #limit = 0
  #credit: number
  /** Given while it is drained: for what comes after. */
  #laterCredit = 0
  #isPaused = false
  /** A drain goes on in a pause until a window's bytes have come, or other consumers of a busy socket would starve it. */
  #bytesInPause = 0
  /** `cut`: the owner was told to stop before it has answered, so its answer does not say that the queue has no more. */
  #round: 'none' | 'asked' | 'cut' = 'none'
  #bytesEach = BYTES_EXPECTED
  /** Messages that come before its protocol knows that it consumes. */
  #early: Received[] | undefined = []
  #opening: Waiter<QueueConsumer> | undefined
  #draining: Waiter<Drained> | undefined
  #cancelling: (() => void)[] = []
  /** Calls that wait for messages that are under way. */
  #arriving: { readonly at: number; readonly run: () => void }[] = []

  constructor(options: ClientConsumerOptions) {
    const { settled, needsCredit = false, credit, held = [] } = options.wanted
    this.number = options.number
    this.#options = options
    for (const message of held) this.#hold(message)
    this.#credit = settled && !needsCredit ? Number.POSITIVE_INFINITY : credit
  }

  /** Resolves when an owner has it. */
  opened(): Promise<QueueConsumer> {
    this.#opening = waiting()
    return this.#opening.promise
  }

  get isOpening(): boolean {
    return this.#opening !== undefined
  }

  get isClosed(): boolean {
    return this.#state === 'closed'
  }

  /** Nothing comes any more, and nothing is left to be settled. */
  get isOver(): boolean {
    const isEnded = this.#state !== 'open' && this.#cancelling.length === 0
    return this.isClosed || (isEnded && this.#heldCount === 0)
  }

  addCredit(credit: number): void {
    if (this.#draining !== undefined) {
      this.#laterCredit += credit
      return
    }
    this.#credit += credit
    this.#tell()
  }

  pause(): void {
    if (this.#isPaused) return
    this.#isPaused = true
    if (this.#draining === undefined) this.#tell()
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.#bytesInPause = 0
    if (this.#round === 'none') this.#tell()
  }

  drain(): Promise<Drained> {
    if (this.#state !== 'open') return Promise.reject(ended())
    const before = this.#draining?.promise
    // One that is under way may have passed the place of a message that has come since.
    if (before !== undefined) return before.then(() => this.drain())
    const drain = waiting<Drained>()
    this.#draining = drain
    this.#tell()
    return drain.promise
  }

  settle(messages: readonly Settled[], outcome: ConsumerOutcome, stored?: () => void): void {
    for (const { receipt } of messages) this.#release(receipt)
    this.#options.settle(actionOf(outcome), messages, stored)
  }

  /** Its client has come again with these messages, so that they are not given back when this one ends. */
  handOver(messages: readonly Settled[]): void {
    for (const { receipt } of messages) this.#release(receipt)
  }

  cancel(): Promise<void> {
    if (this.#state !== 'open') return Promise.resolve()
    this.#state = 'cancelled'
    this.#failDrain()
    return new Promise((resolve) => {
      this.#cancelling.push(resolve)
      this.#tell()
    })
  }

  close(): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    this.#failDrain()
    if (this.#opening !== undefined) this.#opening.reject(ended())
    this.#opening = undefined
    const held = [...this.#allHeld()]
    this.#held.length = 0
    this.#heldCount = 0
    if (held.length > 0 && !this.#isKept) this.#options.settle(ACTIONS.failed, held)
    this.#tell()
    this.#resolveCancels()
  }

  /** Called by the owner, or for it. */
  receive(attachment: number, message: Received): void {
    if (attachment !== this.#attachment) {
      // Nobody gives it again: it was done when the owner before pushed it.
      if (!this.#options.wanted.settled || this.isClosed) return
      this.#credit--
      if (this.#draining === undefined) this.#tell()
      this.#hand(message)
      return
    }
    this.#received++
    if (this.#state === 'open' || (this.#state === 'cancelled' && this.#options.wanted.settled)) {
      this.#deliver(message)
    } else if (!this.#options.wanted.settled) this.#options.settle(ACTIONS.released, [message])
    if (this.#arriving.length > 0) this.#arrived()
  }

  #deliver(message: Received): void {
    const { settled } = this.#options.wanted
    this.#credit--
    if (!settled) this.#hold(message)
    const bytes = recordBytes(message.record)
    this.#bytesEach += (bytes - this.#bytesEach) / 8
    if (this.#isPaused) this.#bytesInPause += bytes
    if (this.#round === 'asked' && this.#isHeldUp) {
      this.#round = 'cut'
      this.#tell()
    }
    const isLow = this.#limit - this.#received < this.#window / 2
    // A drain is told once: told again, the owner would push again after it has answered.
    if (isLow && this.#draining === undefined && this.#limit < this.#wantedLimit) this.#tell()
    this.#hand(message)
  }

  #hand(message: Received): void {
    if (this.#early === undefined) this.#options.wanted.onMessage(message)
    else this.#early.push(message)
  }

  /** The owner is another one, or has forgotten it. */
  detach(): void {
    this.#isAttached = false
  }

  /** The state that the owner is to be told now. */
  state(): ConsumerState {
    const attach = this.#attach()
    this.#limit = this.#wantedLimit
    const isDraining = this.#draining !== undefined && !this.#isHeldUp
    if (isDraining) this.#round = 'asked'
    return {
      consumer: this.number,
      attachment: this.#attachment,
      limit: this.#limit,
      isDraining,
      state: this.#state,
      attach,
    }
  }

  #attach(): AttachOptions | undefined {
    // A new owner may hear of nothing but its end, and has to know how long its messages wait.
    if (this.isClosed) return this.#isKept ? this.#terms() : undefined
    if (this.#isAttached) return undefined
    this.#isAttached = true
    this.#attachment++
    this.#received = 0
    this.#round = 'none'
    this.#arriving = []
    return this.#terms()
  }

  #terms(): AttachOptions {
    const { wanted } = this.#options
    const { priority, exclusive, settled, isHidden = false, selector, keptMs = 0 } = wanted
    const held = [...this.#allHeld()]
    return { priority, exclusive, settled, isHidden, selector, held, keptMs }
  }

  /** Takes the owner's answer to the state that it was told. */
  answered(told: ConsumerState, { status, detail, pushed, ready }: AttachOutcome): void {
    if (told.attachment !== this.#attachment || this.isClosed) return
    if (status === 'refused') {
      this.#refused(detail)
      return
    }
    if (status === 'unknown') {
      if (this.#state === 'cancelled' && this.#heldCount === 0) this.#resolveCancels()
      else this.detach()
      if (!this.isOver) this.#tell()
      return
    }
    this.#open()
    if (told.state === 'cancelled') this.#when(pushed, () => this.#resolveCancels())
    else if (told.isDraining) this.#when(pushed, () => this.#drained(told.limit, ready))
  }

  /** No owner takes it; or the queue is gone. */
  fail(error: Error): void {
    const opening = this.#opening
    this.#opening = undefined
    this.close()
    opening?.reject(error)
  }

  queueDeleted(): void {
    if (this.isOpening) {
      this.fail(new BrokerError('NOT_FOUND', 'the queue was deleted'))
      return
    }
    const isOpen = this.#state === 'open'
    this.close()
    if (isOpen) this.#options.wanted.onEnd('deleted')
  }

  #open(): void {
    const opening = this.#opening
    if (opening === undefined) return
    this.#opening = undefined
    opening.resolve(this)
    this.#options.defer(() => {
      const early = this.#early ?? []
      this.#early = undefined
      if (!this.isClosed) for (const message of early) this.#options.wanted.onMessage(message)
    })
  }

  /** Messages that it holds stay its own, to be settled. */
  #refused(detail: string): void {
    if (this.isOpening) {
      this.fail(new BrokerError('REFUSED', detail))
      return
    }
    this.#state = 'cancelled'
    this.#failDrain()
    this.detach()
    this.#tell()
    this.#options.wanted.onEnd('refused')
  }

  #drained(limit: number, ready: number): void {
    // There may be more credit than can be under way at once.
    const isUnfinished = this.#round === 'cut' || this.#received >= limit
    this.#round = 'none'
    if (this.#credit > 0 && isUnfinished) {
      this.#tell()
      return
    }
    const draining = this.#draining
    this.#draining = undefined
    this.#credit = this.#laterCredit
    this.#laterCredit = 0
    if (this.#credit > 0) this.#tell()
    draining?.resolve({ ready })
  }

  #failDrain(): void {
    const draining = this.#draining
    this.#draining = undefined
    draining?.reject(ended())
  }

  #resolveCancels(): void {
    const cancelling = this.#cancelling
    this.#cancelling = []
    for (const resolve of cancelling) resolve()
  }

  #when(received: number, run: () => void): void {
    if (this.#received >= received) run()
    else this.#arriving.push({ at: received, run })
  }

  #arrived(): void {
    const arriving = this.#arriving
    this.#arriving = []
    for (const { at, run } of arriving) this.#when(at, run)
  }

  get #isKept(): boolean {
    return (this.#options.wanted.keptMs ?? 0) > 0
  }

  get #window(): number {
    const fits = Math.floor(WINDOW_BYTES / Math.max(1, this.#bytesEach))
    return Math.max(1, Math.min(WINDOW_MESSAGES, fits))
  }

  get #isHeldUp(): boolean {
    if (this.#draining === undefined) return this.#isPaused
    return this.#round === 'cut' || this.#bytesInPause > WINDOW_BYTES
  }

  get #wantedLimit(): number {
    return this.#received + (this.#isHeldUp ? 0 : Math.max(0, Math.min(this.#credit, this.#window)))
  }

  #tell(): void {
    this.#options.changed(this)
  }

  #hold({ receipt, deliveries }: HeldMessage): void {
    let level = this.#held[receipt.level]
    if (level === undefined) {
      level = new PagedMap()
      this.#held[receipt.level] = level
    }
    if (!level.has(receipt.offset)) this.#heldCount++
    level.set(receipt.offset, { receipt, deliveries })
  }

  #release({ level, offset, lease }: ReceiptHandle): void {
    const held = this.#held[level]
    const known = held?.get(offset)?.receipt.lease
    if (known?.number !== lease.number || known.epoch !== lease.epoch) return
    held?.delete(offset)
    this.#heldCount--
  }

  *#allHeld(): Generator<HeldMessage> {
    for (const level of this.#held) if (level !== undefined) yield* level.values()
  }
}

function ended(): BrokerError {
  return new BrokerError('UNAVAILABLE', 'the consumer has ended')
}
