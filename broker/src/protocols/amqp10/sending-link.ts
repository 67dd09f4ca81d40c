/**
 * A link on which the client receives: a consumer of a queue, or a browser. Messages come within the credit that the client
 * gives. [AMQP 1.0 section 2.6.7]
 */
import { BrokerError } from '../../core/errors.ts'
import {
  type QueueConsumer,
  withoutContent,
  withoutLargeBody,
} from '../../core/queues/consuming.ts'
import { recordBytes } from '../../core/queues/headers.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import { addressOf } from './addresses.ts'
import { QueueBrowser } from './browser.ts'
import { tagOf } from './delivery-tags.ts'
import { Amqp10Error } from './errors.ts'
import { creditBy, type End, Link, laterFlow, WAITING_BYTES } from './link.ts'
import { deliveryOf, type Pieces } from './mapping.ts'
import { annotatedOutcome, isAnnotating, outcomeOf } from './outcomes.ts'
import { type Composite, type CompositeOf, SndSettleMode } from './packets.ts'
import { keptMsOf, resumeDeliveries, unsettledOf } from './resume.ts'
import type { DeliveringLink } from './session.ts'
import { endSource, endsUnused, type ResolvedSource, resolveSource } from './sources.ts'
import { stealFromOthers } from './stealing.ts'

const ACCEPTED: Composite = { name: 'accepted' }
const RELEASED: Composite = { name: 'released' }
const FAILED: Composite = { name: 'modified', deliveryFailed: true }
const OPEN_TRIES_MAX = 10
const OPEN_AGAIN_MS = 10

export class SendingLink extends Link implements DeliveringLink {
  #resolved: ResolvedSource | undefined
  /** Deliveries that the client has from a link before, and is to be told of again. */
  #resumed: Received[] = []
  /** Settled messages that were under way when the client took its credit back: the queue has them no more. */
  readonly #surplus: Received[] = []
  /** A message that is larger than the client takes, and those behind it: they go back when the link ends. */
  readonly #withheld: Received[] = []
  /** The time in which it may come for its deliveries, ms. */
  #keptMs = 0
  #consumer: QueueConsumer | undefined
  #isSettled = false
  /** RabbitMQ's clients are known by its addresses. */
  #isAnnotated = false
  /** Messages that the client still takes. */
  #credit = 0
  /** Messages that the queue may still push. */
  #given = 0
  #deliveryCount = 0
  #unsettled = 0
  /** The client's last word while the queue is drained, or a subscription is taken up. */
  #later: CompositeOf<'flow'> | undefined
  #takingUp: Promise<void> | undefined
  #isDraining = false
  #isEchoing = false

  get defaultOutcome(): Composite {
    const { source } = this.attach
    return (source?.name === 'source' ? source.defaultOutcome : undefined) ?? FAILED
  }

  get #isLimited(): boolean {
    return this.messageBytesMax !== Number.POSITIVE_INFINITY
  }

  /** The queue must keep a message that may be too large for the client, until the link has measured it. */
  get #isSettledByQueue(): boolean {
    return this.#isSettled && !this.#isLimited
  }

  protected async open(): Promise<Omit<CompositeOf<'attach'>, 'name'>> {
    const { endpoint } = this.session
    const { clock } = endpoint.services
    for (let tries = 1; ; tries++) {
      try {
        return await this.#open()
      } catch (error) {
        // A link that is refused is never ended, and its queue would fill for as long as the connection lasts.
        if (this.#resolved?.ends === 'with-the-link') void endpoint.deleteOwn(this.#resolved.queue)
        // The last consumer of a subscription has taken it along meanwhile: this one begins it anew.
        const isMissed = error instanceof BrokerError && error.code === 'NOT_FOUND'
        if (!isMissed || !endsUnused(this.attach) || tries === OPEN_TRIES_MAX) throw error
      }
      // This broker may not have heard of its end yet.
      await new Promise<void>((resolve) => clock.after(tries * OPEN_AGAIN_MS, resolve))
    }
  }

  async #open(): Promise<Omit<CompositeOf<'attach'>, 'name'>> {
    const { endpoint } = this.session
    const resolved = await resolveSource(endpoint, this.attach)
    this.#resolved = resolved
    this.#isAnnotated = addressOf(resolved.terminus)?.startsWith('/queues/') === true
    this.#isSettled = resolved.isBrowser || this.attach.sndSettleMode === SndSettleMode.settled
    const { source, unsettled } = this.attach
    const mayResume = !this.#isSettled && !resolved.isLookup && resolved.stream === undefined
    if (mayResume && source?.name === 'source') {
      this.#keptMs = keptMsOf(source)
      const resumed = await resumeDeliveries(endpoint, resolved.queue, unsettled)
      // A link that has gone meanwhile would give back what the client's next link has.
      if (!this.isGone) this.#resumed = [...resumed]
      this.#unsettled = this.#resumed.length
    }
    if (!resolved.isLookup) await this.#consume(resolved)
    const { terminus } = resolved
    const isShared = terminus.capabilities?.includes('shared') === true
    const isSubscription = resolved.ends === 'when-closed' && !resolved.isLookup && !isShared
    stealFromOthers(this, this.attach, isSubscription)
    const timeout = this.#keptMs / 1_000
    const mode = this.#isSettled ? SndSettleMode.settled : SndSettleMode.unsettled
    return {
      source: this.#keptMs > 0 ? { ...terminus, timeout } : terminus,
      target: this.attach.target,
      sndSettleMode: this.attach.sndSettleMode === SndSettleMode.mixed ? SndSettleMode.mixed : mode,
      rcvSettleMode: this.attach.rcvSettleMode,
      unsettled: unsettledOf(this.#resumed),
      initialDeliveryCount: 0,
      offeredCapabilities: this.offeredCapabilities,
    }
  }

  /** A client that gives credit to a subscription which it has looked up wants its messages. */
  async #takeUp(found: ResolvedSource): Promise<void> {
    this.#resolved = { ...found, isLookup: false }
    await this.#consume(found).catch((error: unknown) => this.detach(error))
    this.#takingUp = undefined
    if (!this.isGone) this.#goOn()
  }

  async #consume({ queue, isBrowser, selector, stream }: ResolvedSource): Promise<void> {
    const { services, tenant } = this.session.endpoint
    const options = {
      queue,
      tenant,
      credit: 0,
      settled: this.#isSettledByQueue,
      needsCredit: true,
      exclusive: false,
      priority: priorityIn(this.attach),
      selector,
      held: this.#resumed,
      keptMs: this.#keptMs,
      turns: this.session.endpoint.reads,
      ...(stream?.from && { from: stream.from }),
      ...(stream?.matches && { matches: stream.matches }),
      onMessage: (message: Received) => this.#take(message),
      onEnd: (reason: 'deleted' | 'refused') => this.#lose(reason),
    }
    this.#consumer = isBrowser
      ? new QueueBrowser(options, services)
      : await services.consuming.consume(options)
  }

  #lose(reason: 'deleted' | 'refused'): void {
    // A consumer that was refused still has messages to give back.
    if (reason === 'deleted') this.#consumer = undefined
    const { endpoint } = this.session
    if (reason === 'deleted' && endpoint.hasMade(this.#resolved?.queue ?? '')) {
      // The cluster has given this broker up. Qpid JMS makes everything again after a close, and nothing after a detach.
      endpoint.close(new Amqp10Error('amqp:connection:forced', 'a temporary queue is gone'))
      return
    }
    const text = `queue '${this.#resolved?.queue}' ${reason === 'deleted' ? 'was deleted' : 'has another consumer'}`
    this.detach(
      new Amqp10Error(
        reason === 'deleted' ? 'amqp:resource-deleted' : 'amqp:resource-locked',
        text,
      ),
    )
  }

  protected begin(): void {}

  override checkAccess(): void {
    try {
      if (!this.isGone) this.#resolved?.checkAccess?.()
    } catch (error) {
      this.detach(error)
    }
  }

  protected flowed(flow: CompositeOf<'flow'>): void {
    if (flow.properties?.has('txn-id') === true) {
      this.detach(new Amqp10Error('amqp:not-implemented', 'transactional acquisition'))
      return
    }
    if (this.#resolved?.isLookup === true && (flow.linkCredit ?? 0) > 0)
      this.#takingUp = this.#takeUp(this.#resolved)
    if (this.#isDraining || this.#takingUp !== undefined) {
      this.#later = laterFlow(this.#later, flow)
      return
    }
    const { drain = false, echo = false } = flow
    this.#credit = creditBy(flow, this.#deliveryCount, this.#credit)
    for (const message of this.#resumed.splice(0, this.#credit)) this.#deliver(message, true)
    for (const message of this.#surplus.splice(0, this.#credit)) this.#deliver(message, false)
    this.#grant()
    if (this.isGone) return
    if (drain) this.#drain()
    else if (echo) void this.#echo()
  }

  /** Asks the queue how many messages it has. Echoes that come meanwhile share the answer. */
  async #echo(): Promise<void> {
    if (this.#isEchoing) return
    this.#isEchoing = true
    const { services, tenant } = this.session.endpoint
    const asked = services.queues.ask(this.#resolved?.queue ?? '', { kind: 'figures' }, { tenant })
    const reply = await asked.catch(() => undefined)
    this.#isEchoing = false
    if (!this.isGone) this.#tell(false, reply?.kind === 'figures' ? reply.figures.ready : undefined)
  }

  /** `ready`: messages in the queue, which says nothing to a link that does not take them all. */
  #tell(drain: boolean, ready?: number): void {
    const { selector, stream, isBrowser } = this.#resolved ?? {}
    const available =
      selector === undefined && stream === undefined && !isBrowser ? ready : undefined
    this.tell({ deliveryCount: this.#deliveryCount, linkCredit: this.#credit, available, drain })
  }

  /** The queue may push what the client takes, which can be less than before. */
  #grant(): void {
    const more = this.#credit - this.#given
    if (more === 0) return
    this.#given += more
    this.#consumer?.addCredit(more)
  }

  override pause(on: boolean): void {
    if (on) this.#consumer?.pause()
    else this.#consumer?.resume()
  }

  #drain(): void {
    const consumer = this.#consumer
    if (consumer === undefined || this.#credit === 0) {
      this.#tell(true)
      return
    }
    this.#isDraining = true
    consumer.drain().then(
      ({ ready }) => {
        if (this.isGone) return
        this.#given = 0
        this.#drained(ready)
      },
      // It has ended, which the client is told of.
      () => undefined,
    )
  }

  /** The rest of the credit is used up. */
  #drained(ready: number): void {
    this.#isDraining = false
    this.#deliveryCount = (this.#deliveryCount + this.#credit) >>> 0
    this.#credit = 0
    this.#tell(true, ready)
    this.#goOn()
  }

  #goOn(): void {
    const later = this.#later
    this.#later = undefined
    if (later !== undefined) this.flowed(later)
  }

  #take(message: Received): void {
    this.#given--
    if (this.#credit === 0) {
      // The client has taken its credit back.
      if (this.#isSettledByQueue) this.#surplus.push(message)
      else this.#consumer?.settle([message], outcomeOf(RELEASED))
      return
    }
    if (!this.#isSettled) this.#unsettled++
    this.#deliver(message, false)
  }

  /** `resume`: the client has it already, and is told of its new number. */
  #deliver(message: Received, resume: boolean): void {
    const { endpoint } = this.session
    const { services } = endpoint
    const isStream = this.#resolved?.stream !== undefined
    const pieces = deliveryOf(message, {
      nowMs: services.clock.wallMs(),
      isAnnotated: this.#isAnnotated,
      isStream,
    })
    if (this.#isLimited && !this.#admit(message, pieces)) return
    if (this.#credit > 0) this.#credit--
    this.#deliveryCount = (this.#deliveryCount + 1) >>> 0
    endpoint.messagesOut++
    services.counts.messagesOut++
    services.tracing?.active?.delivered(
      message.record,
      this.#resolved?.queue ?? '',
      endpoint.containerId,
    )
    if (message.deliveries > 1) services.counts.redelivered++
    const isCopy = isStream || this.#resolved?.isBrowser === true
    const kept = isStream ? withoutContent(message) : withoutLargeBody(message)
    this.session.deliver({
      resume,
      link: this,
      deliveryTag: tagOf(message),
      pieces,
      delivery: this.#isSettled ? undefined : { id: 0, link: this, message: kept },
      copiedBytes: isCopy ? recordBytes(message.record) + WAITING_BYTES : 0,
    })
  }

  /** False: the message is not sent, since it or one before it is too large. */
  #admit(message: Received, pieces: Pieces): boolean {
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0)
    if (bytes <= this.messageBytesMax && this.#withheld.length === 0 && !this.isGone) {
      if (this.#isSettled) this.#consumer?.settle([message], outcomeOf(ACCEPTED))
      return true
    }
    if (!this.#isSettled) this.#unsettled--
    if (this.isGone) this.#consumer?.settle([message], outcomeOf(RELEASED))
    else if (this.#withheld.push(message) === 1) this.exceeded(bytes)
    return false
  }

  settle(messages: readonly Received[], state: Composite, stored?: () => void): void {
    this.#unsettled -= messages.length
    const outcome = outcomeOf(state)
    if (outcome.kind === 'accepted') {
      this.session.endpoint.services.counts.acknowledged += messages.length
    }
    if (this.#consumer === undefined) stored?.()
    else if (isAnnotating(state)) {
      for (const message of messages) {
        const isLast = message === messages[messages.length - 1]
        const own = annotatedOutcome(state, message, this.session.endpoint.services.clock.wallMs())
        this.#consumer.settle([message], own, isLast ? stored : undefined)
      }
    } else this.#consumer.settle(messages, outcome, stored)
    if (this.isGone && this.#unsettled === 0) this.#consumer?.close()
  }

  protected async ended({ isOrderly, isClosed }: End): Promise<void> {
    if (this.#takingUp !== undefined) await this.#takingUp
    const consumer = this.#consumer
    if (this.#withheld.length > 0) consumer?.settle(this.#withheld.splice(0), outcomeOf(RELEASED))
    const isKept = !isClosed && this.#keptMs > 0
    const left =
      isOrderly || this.isCutOff ? [...this.#takeUnsettled(), ...this.#resumed.splice(0)] : []
    if (isOrderly && !isKept && consumer !== undefined) {
      // Nothing says that the client has looked at them.
      this.#unsettled -= left.length
      if (left.length > 0) consumer.settle(left, outcomeOf(RELEASED))
      await consumer.cancel()
    }
    const { committing } = this.session.endpoint.transactions
    if (committing !== undefined && this.#unsettled > 0) {
      // Others must not get the messages that a commit is about to take.
      consumer?.pause()
      await committing
    }
    // Messages that a transaction has settled wait for its end.
    if (!isOrderly || isKept || this.#unsettled === 0) consumer?.close()
    const resolved = this.#resolved
    if (resolved !== undefined) await endSource(this.session.endpoint, resolved, isClosed)
  }

  #takeUnsettled(): Received[] {
    const { unsettled } = this.session
    const left: Received[] = []
    for (const { id, link, message } of unsettled.values()) {
      if (link !== this) continue
      unsettled.delete(id)
      left.push(message)
    }
    // Settled messages are nowhere else: a client that detaches gets them before the answer.
    const isOwed = this.#isSettled && !this.isCutOff
    return isOwed ? left : [...left, ...this.session.withdraw(this)]
  }
}

/** Consumers with a higher one are served first, as RabbitMQ's clients ask for it. */
function priorityIn({ properties }: CompositeOf<'attach'>): number {
  const value = properties?.get('rabbitmq:priority')
  return value?.type === 'int' ? value.value : 0
}
