/**
 * The consumers of a queue that are connected to any broker: who they are, what they may get, what they have. Their
 * brokers tell of them again when the queue has another owner, with what they hold: that stays theirs. Which of them
 * gets a message is in consumers.ts.
 */
import { BrokerError } from '../core/errors.ts'
import type { Clock, Timer } from '../core/ports/clock.ts'
import type {
  AttachOptions,
  ConsumeReply,
  ConsumeRequest,
  ConsumerAddress,
  ConsumerOutcome,
  ConsumerState,
  HeldMessage,
} from '../core/queues/consume-requests.ts'
import type { Received, Settlement } from '../core/queues/queue-requests.ts'
import { type ReceiptHandle, sameLease } from '../core/queues/receipt.ts'
import type { Consumer, ConsumerOptions } from './consumer.ts'
import type { Entry } from './entry.ts'
import type { Queue } from './queue.ts'

export interface PushConsumersOptions {
  readonly queue: Queue
  readonly epoch: number
  /** Called for each message: it must only queue. */
  readonly push: (to: ConsumerAddress, message: Received) => void
  readonly isMember: (node: string, nodeEpoch: number) => boolean
  readonly clock: Clock
  /** So many consumers are there now, those that are hidden not counted. `isLost`: one has ended without being cancelled. */
  readonly onCount: (count: number, isLost: boolean) => void
}

interface Known {
  readonly id: string
  readonly node: string
  readonly nodeEpoch: number
  readonly attachment: number
  readonly isExclusive: boolean
  readonly isHidden: boolean
  keptMs: number
  /** Messages that may be pushed since it was attached. */
  limit: number
  state: ConsumerState['state']
  isCounted: boolean
  /** Undefined: what it holds is being looked for. */
  consumer: Consumer | undefined
}

type Attaching = ConsumerState & { readonly attach: AttachOptions }

const OK: ConsumerOutcome = { status: 'ok', detail: '', pushed: 0, ready: 0 }
const UNKNOWN: ConsumerOutcome = { ...OK, status: 'unknown' }

/** How long a new owner keeps the place of the single active or exclusive consumer, while its broker is a member. */
const PLACE_KEPT_MS = 10_000

export class PushConsumers {
  readonly #options: PushConsumersOptions
  readonly #known = new Map<string, Known>()
  /** Cancelled consumers keep their messages, and get nothing more. */
  readonly #cancelled = new Set<Known>()
  #count = 0
  /** Pushed to consumers that settle nothing. */
  readonly #done: Received[] = []
  /** Messages that consumers bring along while they are attached, each with what its client has said of it since. */
  readonly #brought = new Map<string, Settlement | undefined>()
  #takeOvers = 0
  /** Runs while the sole consumer of the owner before has not come. */
  #placeKept: Timer | undefined

  constructor(options: PushConsumersOptions) {
    this.#options = options
  }

  /** A consumer counts here also while it is being attached, which may wait for storage. */
  get isUsed(): boolean {
    return this.#count > 0
  }

  /** Keeps the messages of the owner before for their consumers, until those come. */
  restore(): void {
    const { store, receivers } = this.#options.queue
    for (const { entries } of store.lanes) {
      for (const entry of entries.values()) {
        if (entry.state !== 'leased' || entry.consumer === undefined) continue
        const known = this.#known.get(entry.consumer) ?? this.#awaited(entry.consumer)
        if (known.consumer === undefined) continue
        receivers.consumers.adopt(known.consumer, entry)
        receivers.pushes.adopted(known.consumer, entry)
      }
    }
    const { sole } = store
    if (sole === undefined) return
    receivers.consumers.waitFor(sole.id)
    this.#placeKept = this.#options.clock.after(PLACE_KEPT_MS, () => this.#vacate(sole.id))
  }

  /** The sole consumer has come, or will not. */
  #endWait(id: string): void {
    const { queue } = this.#options
    if (this.#placeKept === undefined || queue.store.sole?.id !== id) return
    this.#placeKept.cancel()
    this.#placeKept = undefined
    queue.receivers.consumers.endWait()
    queue.receivers.run()
  }

  /** Its place is for others, if it was the sole consumer. */
  #vacate(id: string): void {
    const { store } = this.#options.queue
    this.#endWait(id)
    if (store.sole?.id === id) store.noteSole(undefined)
  }

  /** Rejects with BrokerError: UNAVAILABLE when the shard is lost, NOT_FOUND. */
  async handle(request: ConsumeRequest): Promise<ConsumeReply> {
    const { queue, epoch, isMember } = this.#options
    if (!isMember(request.node, request.nodeEpoch)) {
      throw new BrokerError('UNAVAILABLE', 'the broker is no member of the cluster')
    }
    // Its broker forgets the consumers of a deleted queue, and would never end them here.
    if (request.queueId !== 0 && request.queueId !== queue.id) {
      throw new BrokerError('NOT_FOUND', 'the queue was deleted')
    }
    const settled = request.settled.length > 0 ? this.#settle(request) : undefined
    const told = request.consumers.map((state) => this.#told(request, state))
    const [outcomes] = await Promise.all([Promise.all(told), settled])
    // The next owner must neither let others in beside an exclusive consumer, nor keep them out for one that has gone.
    if (queue.store.storingSole !== undefined) await queue.store.storingSole
    const { ready } = queue.store
    return { epoch, consumers: outcomes.map((outcome) => ({ ...outcome, ready })) }
  }

  /** Some brokers are no members any more: what their consumers had is given to others. */
  checkMembers(): void {
    const { sole } = this.#options.queue.store
    if (sole !== undefined) {
      const { node, nodeEpoch } = brokerOf(sole.id)
      if (!this.#options.isMember(node, nodeEpoch)) this.#vacate(sole.id)
    }
    for (const known of [...this.#known.values()]) {
      if (this.#options.isMember(known.node, known.nodeEpoch)) continue
      this.#remove(known, true).catch(() => undefined)
    }
  }

  /** Stages that what was pushed to consumers that settle nothing is done. */
  flush(): void {
    if (this.#done.length === 0) return
    const done = this.#done.splice(0)
    const { queue } = this.#options
    queue.store.batch(
      () => {
        for (const { receipt } of done)
          queue.settleOne({ receipt, action: { kind: 'acknowledge' } })
      },
      () => queue.wake(),
    )
  }

  /** Undefined: nothing had to be stored. */
  #settle(request: ConsumeRequest): Promise<void> | undefined {
    const { queue } = this.#options
    const toStore: Settlement[] = []
    for (const { action, messages } of request.settled) {
      for (const { receipt } of messages) {
        const settlement = { receipt, action }
        if (this.#takeOvers > 0 && this.#brought.has(keyOf(request, receipt)))
          this.#brought.set(keyOf(request, receipt), settlement)
        if (action.kind === 'release' && this.#isTakenAlong(request, receipt)) continue
        if (queue.store.isHeld(receipt)) queue.settleOne(settlement)
        else toStore.push(settlement)
      }
    }
    let stored: Promise<void> | undefined
    if (toStore.length === 0) queue.wake()
    else {
      stored = queue.settle(toStore).then(() => undefined)
    }
    if (this.#cancelled.size > 0) this.#forget()
    return stored
  }

  /** The client has come to another broker with the message, and this one only hears now that it is gone. */
  #isTakenAlong(
    { node, nodeEpoch }: Pick<ConsumeRequest, 'node' | 'nodeEpoch'>,
    { level, offset }: ReceiptHandle,
  ): boolean {
    const entry = this.#options.queue.store.findLane(level)?.entries.get(offset)
    const isIts = entry?.consumer?.startsWith(`${node}/${nodeEpoch}/`) === true
    return entry?.state === 'leased' && !isIts
  }

  /** Forgets cancelled consumers without messages. */
  #forget(): void {
    for (const known of this.#cancelled) {
      if (known.consumer === undefined || known.consumer.inFlight.size > 0) continue
      this.#drop(known)
    }
  }

  /** It is no consumer to others any more. */
  #discount(known: Known): void {
    if (!known.isCounted) return
    known.isCounted = false
    this.#count--
    this.#options.onCount(this.#count, known.state === 'closed')
    // Another one may have waited for its place.
    const { queue } = this.#options
    if (queue.store.policy.singleConsumer) queue.wake()
  }

  #drop(known: Known): void {
    this.#cancelled.delete(known)
    if (this.#known.get(known.id) === known) this.#known.delete(known.id)
    if (known.consumer !== undefined) {
      this.#options.queue.receivers.consumers.remove(known.consumer)
    }
  }

  async #told(from: ConsumeRequest, state: ConsumerState): Promise<ConsumerOutcome> {
    const known = this.#known.get(idOf(from, state))
    if (state.state === 'closed') {
      if (known === undefined) this.#vacate(idOf(from, state))
      else {
        known.keptMs = state.attach?.keptMs ?? known.keptMs
        await this.#remove(known, false)
      }
      return OK
    }
    if (state.attach !== undefined) return this.#attach(from, { ...state, attach: state.attach })
    if (known?.attachment !== state.attachment) return UNKNOWN
    if (state.state === 'cancelled') {
      // It gets nothing more, whatever its limit is now: what was pushed is told by the one before.
      this.#cancel(known)
      return this.#pushedTo(known, state)
    }
    const more = state.limit - known.limit
    known.limit = state.limit
    if (known.consumer !== undefined && more !== 0) {
      const { receivers } = this.#options.queue
      receivers.consumers.allow(known.consumer, more)
      if (more > 0 && !state.isDraining) receivers.run()
    }
    return this.#pushedTo(known, state)
  }

  /** When what it was given has been pushed, and more when it is drained. */
  async #pushedTo(known: Known, { isDraining }: ConsumerState): Promise<ConsumerOutcome> {
    const { receivers } = this.#options.queue
    if (known.consumer === undefined) await receivers.exclusively(() => Promise.resolve())
    const { consumer } = known
    if (consumer === undefined) return OK
    if (isDraining) {
      await receivers.pushes.drain(consumer)
      known.limit -= consumer.credit
      receivers.consumers.allow(consumer, -consumer.credit)
    } else if (known.state === 'cancelled') await receivers.pushes.pushed(consumer)
    return { ...OK, pushed: known.limit - consumer.credit }
  }

  #cancel(known: Known): void {
    known.state = 'cancelled'
    this.#cancelled.add(known)
    this.#vacate(known.id)
    if (known.consumer !== undefined) {
      this.#options.queue.receivers.consumers.mute(known.consumer)
      this.#forget()
    }
    this.#discount(known)
  }

  async #attach(from: ConsumeRequest, state: Attaching): Promise<ConsumerOutcome> {
    const { node, nodeEpoch } = from
    const { attach, attachment, limit } = state
    const id = idOf(from, state)
    const before = this.#known.get(id)
    if (before !== undefined && before.attachment >= attachment) return UNKNOWN
    const refusal = state.state === 'open' ? this.#refusal(id, attach) : undefined
    if (refusal !== undefined) return { ...OK, status: 'refused', detail: refusal }
    const known: Known = {
      id,
      node,
      nodeEpoch,
      attachment,
      isExclusive: attach.exclusive,
      isHidden: attach.isHidden,
      keptMs: attach.keptMs,
      limit,
      state: 'open',
      // One that comes as cancelled counts until `#cancel`, by which a queue learns that its last consumer has gone.
      isCounted: state.state === 'open' ? !attach.isHidden : before?.isCounted === true,
      consumer: undefined,
    }
    const options = this.#consumerOf(known, state)
    if (options instanceof Error) return { ...OK, status: 'refused', detail: options.message }
    this.#known.set(id, known)
    this.#replace(before, known)
    const { receivers, store } = this.#options.queue
    if (known.isExclusive && known.isCounted) store.noteSole({ id, isExclusive: true })
    const enter = (): Consumer => {
      known.consumer = receivers.consumers.add(options, known.limit)
      this.#endWait(id)
      return known.consumer
    }
    if (before === undefined && attach.held.length === 0) enter()
    else {
      const { held } = attach
      for (const { receipt } of held) this.#brought.set(keyOf(from, receipt), undefined)
      this.#takeOvers++
      try {
        await receivers.exclusively(() => this.#takeOver({ known, before, held, enter }))
      } finally {
        if (--this.#takeOvers === 0) this.#brought.clear()
      }
    }
    const now = this.#known.get(id)
    // Attached once more meanwhile: what it has is taken over.
    if (now !== known && now !== undefined) return UNKNOWN
    const hasDied = !this.#options.isMember(node, nodeEpoch)
    if (now === undefined || hasDied) await this.#remove(known, hasDied)
    else if (state.state === 'cancelled' || known.state === 'cancelled') this.#cancel(known)
    this.#options.queue.wake()
    return this.#pushedTo(known, state)
  }

  #replace(before: Known | undefined, known: Known): void {
    if (before !== undefined) {
      this.#cancelled.delete(before)
      if (before.isCounted) this.#count--
      before.isCounted = false
    }
    if (!known.isCounted) return
    this.#count++
    this.#options.onCount(this.#count, false)
  }

  /** Why it may not consume. */
  #refusal(id: string, { exclusive, isHidden }: AttachOptions): string | undefined {
    if (isHidden) return undefined
    const { sole } = this.#options.queue.store
    if (this.#placeKept !== undefined && sole !== undefined && sole.id !== id) {
      if (sole.isExclusive) return 'the queue is in exclusive use'
      if (exclusive) return 'the queue has other consumers'
    }
    for (const other of this.#known.values()) {
      if (other.id === id || !isVisible(other)) continue
      if (other.isExclusive) return 'the queue is in exclusive use'
      if (exclusive) return 'the queue has other consumers'
    }
    return undefined
  }

  /** An error: its selector is none. */
  #consumerOf(known: Known, { consumer, attach }: Attaching): ConsumerOptions | Error {
    const { id, node, nodeEpoch, attachment } = known
    const { priority, selector, settled } = attach
    const { push, clock } = this.#options
    const to = { node, consumer, attachment }
    const pushSettled = (message: Received): void => {
      push(to, message)
      if (this.#done.length === 0) clock.defer(() => this.flush())
      this.#done.push(message)
    }
    try {
      const matches = this.#options.queue.store.matcherOf(selector)
      const pushTo = settled ? pushSettled : (message: Received) => push(to, message)
      return { id, node, nodeEpoch, priority, matches, isHidden: attach.isHidden, push: pushTo }
    } catch (error) {
      return error instanceof Error ? error : new Error(String(error))
    }
  }

  /**
   * Messages that it holds stay its own; those that are still on the way to it will not reach it, and are given out
   * again.
   */
  async #takeOver(taken: {
    readonly known: Known
    readonly before: Known | undefined
    readonly held: readonly HeldMessage[]
    readonly enter: () => Consumer
  }): Promise<void> {
    const { queue } = this.#options
    const { consumers } = queue.receivers
    const { known, before, held, enter } = taken
    const { id } = known
    // One that was attached here has all that it came for: a message without a consumer waits for its client's next one.
    const isNew = before?.consumer === undefined || before.attachment === 0
    const mayHave = ({ state, consumer, lease }: Entry, receipt: ReceiptHandle): boolean => {
      if (state !== 'leased' || consumer === id) return state !== 'leaving'
      return isNew && consumer === undefined && sameLease(lease, receipt.lease)
    }
    const found = new Map<Entry, HeldMessage>()
    for (const message of held) {
      const entry = await queue.find(message.receipt)
      if (entry !== undefined && mayHave(entry, message.receipt)) found.set(entry, message)
    }
    if (before?.consumer !== undefined) {
      for (const entry of found.keys()) consumers.take(before.consumer, entry)
      await queue.removeConsumer(before.consumer, { failed: false })
    }
    const consumer = enter()
    queue.store.batch(() => {
      for (const [entry, { receipt, deliveries }] of found) {
        if (!queue.store.isHere(entry) || !mayHave(entry, receipt)) continue
        queue.store.adopt(entry, { lease: receipt.lease, consumer: id, deliveries })
        consumers.adopt(consumer, entry)
        queue.receivers.pushes.adopted(consumer, entry)
        // A client that has given it back meanwhile does not say so again.
        const settlement = this.#brought.get(keyOf(known, receipt))
        if (settlement === undefined) continue
        // A settlement that has to read the message has its turn after this one.
        const isWaiting = 'headers' in settlement.action && !queue.store.isHeld(receipt)
        if (!isWaiting) queue.settleOne(settlement)
      }
    })
  }

  async #remove(known: Known, failed: boolean): Promise<void> {
    const { readings, receivers } = this.#options.queue
    known.state = 'closed'
    if (readings > 0 && known.consumer !== undefined) {
      // Its last outcomes would come too late for messages that have gone back.
      receivers.consumers.mute(known.consumer)
      await receivers.exclusively(() => Promise.resolve())
    }
    this.flush()
    this.#drop(known)
    this.#vacate(known.id)
    const { consumer, keptMs } = known
    const removed = consumer && this.#options.queue.removeConsumer(consumer, { failed, keptMs })
    this.#discount(known)
    await removed
  }

  /** One that an owner before has told of. */
  #awaited(id: string): Known {
    const { consumers } = this.#options.queue.receivers
    const { consumer, ...from } = brokerOf(id)
    const options = { id, ...from, priority: 0, matches: undefined, push: () => undefined }
    const known: Known = {
      ...options,
      attachment: 0,
      isExclusive: false,
      isHidden: true,
      keptMs: 0,
      limit: 0,
      state: 'cancelled',
      isCounted: false,
      consumer: consumer === '' ? undefined : consumers.add(options, 0),
    }
    if (known.consumer !== undefined) consumers.mute(known.consumer)
    this.#known.set(id, known)
    this.#cancelled.add(known)
    return known
  }
}

function isVisible({ state, isHidden }: Known): boolean {
  return state === 'open' && !isHidden
}

/** Names one delivery at one broker. */
function keyOf({ node }: Pick<Known, 'node'>, { lease }: ReceiptHandle): string {
  return `${node}/${lease.epoch}/${lease.number}`
}

/** Takes apart what `idOf` has put together. */
function brokerOf(id: string) {
  const [consumer = '', nodeEpoch = '', ...node] = id.split('/').reverse()
  return { node: node.reverse().join('/'), nodeEpoch: Number(nodeEpoch), consumer }
}

/** Unique in the cluster. */
function idOf(
  { node, nodeEpoch }: Pick<ConsumeRequest, 'node' | 'nodeEpoch'>,
  { consumer }: Pick<ConsumerState, 'consumer'>,
): string {
  return `${node}/${nodeEpoch}/${consumer}`
}
