/**
 * A link on which the client sends: its messages are put together, routed, and settled when every queue has them.
 * [AMQP 1.0 section 2.6.12]
 */
import type { PublishConfirm, PublishOutcome } from '../../core/message.ts'
import type { ByteReader } from '../shared/byte-reader.ts'
import { DIRECT_REPLIES } from '../shared/reply-to.ts'
import { Amqp10Error, asAmqp10Error } from './errors.ts'
import { BEGUN_BYTES_MAX, CREDIT, DETACH_MS, MESSAGE_BYTES_MAX } from './limits.ts'
import { type End, Link } from './link.ts'
import { PublishedMessage, SentMessage } from './mapping.ts'
import { type Composite, type CompositeOf, RcvSettleMode } from './packets.ts'
import { RepeatedMessages } from './resume.ts'
import { stealFromOthers } from './stealing.ts'
import {
  makeFor,
  nodeOf,
  type ResolvedTarget,
  type Routed,
  resolveTarget,
  route,
} from './targets.ts'

const ACCEPTED: Composite = { name: 'accepted' }
const RELEASED: Composite = { name: 'released' }
const NO_BYTES = Buffer.alloc(0)
/** A part of a message takes about so much memory beside its bytes. */
const PART_BYTES = 128

/** One message on its way to where it is kept. */
interface UnderWay {
  readonly deliveryId: number
  readonly isSettled: boolean
  /** The client settles it when it has heard what became of it. */
  readonly isSecond: boolean
  readonly messageFormat: number
  readonly txnId: Buffer | undefined
  readonly bytes: number
  readonly deliveryTag: Buffer
}

/** How the client has sent a message. */
export interface Sent {
  readonly deliveryId: number
  readonly settled: boolean
  readonly txnId: Buffer | undefined
  readonly deliveryTag: Buffer
  readonly messageFormat: number
  readonly rcvSettleMode: number | undefined
}

function txnIdOf(state: Composite | undefined): Buffer | undefined {
  return state?.name === 'transactionalState' ? (state.txnId ?? NO_BYTES) : undefined
}

/** Any frame of a message may be the first to settle it, or to name its state. [AMQP 1.0 section 2.7.5] */
function continued(
  first: CompositeOf<'transfer'>,
  next: CompositeOf<'transfer'>,
): CompositeOf<'transfer'> {
  return { ...first, settled: first.settled || next.settled, state: next.state ?? first.state }
}

/** A link that takes messages, whatever it does with them. */
export abstract class TakingLink extends Link {
  /** Messages that the client may still send. */
  #credit = 0
  /** Messages that are not settled yet. */
  protected underWay = 0
  #deliveryCount = 0
  #hasBegun = false
  #parts: Buffer[] = []
  #partBytes = 0
  #first: CompositeOf<'transfer'> | undefined
  #onSettled: (() => void) | undefined

  protected abstract took(message: Buffer, sent: Sent): void

  protected begin(): void {
    this.#hasBegun = true
    this.#deliveryCount = this.attach.initialDeliveryCount ?? 0
    this.refill()
  }

  protected flowed(flow: CompositeOf<'flow'>): void {
    // The client may use up credit without sending. [AMQP 1.0 section 2.6.7]
    const { deliveryCount } = flow
    if (deliveryCount !== undefined) {
      const used = (deliveryCount - this.#deliveryCount) | 0
      if (used > 0) {
        this.#credit = Math.max(0, this.#credit - used)
        this.#deliveryCount = deliveryCount
      }
    }
    if (flow.echo === true) this.#tell()
    else this.refill()
  }

  #tell(): void {
    const { handle } = this
    const told = { deliveryCount: this.#deliveryCount, linkCredit: this.#credit }
    this.session.flow({ handle, ...told })
  }

  /** Gives new credit when half of it is used, and what was sent is stored. */
  override refill(): void {
    if (!this.#hasBegun || this.isGone || this.session.endpoint.isOwing) return
    const allowed = CREDIT - this.underWay
    if (this.#credit > CREDIT / 2 || allowed <= this.#credit) return
    if (allowed - this.#credit < CREDIT / 4 && this.#credit > 0) return
    this.#credit = allowed
    this.#tell()
  }

  /** The client has been told the outcome of one message. */
  protected finished(): void {
    this.underWay--
    if (this.underWay === 0) this.#onSettled?.()
    this.refill()
  }

  protected override whenSettled(): Promise<void> | undefined {
    if (this.underWay === 0) return undefined
    return new Promise((resolve) => {
      const timer = this.session.endpoint.services.clock.after(DETACH_MS, () => {
        this.isCutOff = true
        resolve()
      })
      this.#onSettled = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  override get begunIn(): Buffer | undefined {
    return txnIdOf(this.#first?.state)
  }

  override transfer(transfer: CompositeOf<'transfer'>, reader: ByteReader): void {
    if (this.isGone) {
      this.#lose(txnIdOf(transfer.state))
      return
    }
    const first = this.#first === undefined ? transfer : continued(this.#first, transfer)
    if (this.#first === undefined) {
      if (this.#credit === 0) {
        throw new Amqp10Error('amqp:link:transfer-limit-exceeded', 'more messages than credit')
      }
      this.#credit--
      this.#deliveryCount = (this.#deliveryCount + 1) >>> 0
    }
    const part = reader.view(reader.remaining)
    this.#partBytes += part.length
    if (transfer.aborted === true) {
      this.#clear()
      this.refill()
      return
    }
    if (this.#partBytes > MESSAGE_BYTES_MAX) {
      const text = `a message is larger than ${MESSAGE_BYTES_MAX} bytes`
      this.detach(new Amqp10Error('amqp:link:message-size-exceeded', text))
      return
    }
    if (transfer.more === true) {
      this.#first = first
      this.#keep(part)
      return
    }
    const message = this.#parts.length === 0 ? part : Buffer.concat([...this.#parts, part])
    this.#clear()
    this.took(message, {
      deliveryId: first.deliveryId ?? 0,
      settled: first.settled === true,
      txnId: txnIdOf(first.state),
      messageFormat: first.messageFormat ?? 0,
      rcvSettleMode: first.rcvSettleMode,
      deliveryTag: first.deliveryTag ?? NO_BYTES,
    })
  }

  /** Each link may be in the middle of a message, and a frame without bytes takes memory, too. */
  #keep(part: Buffer): void {
    const { endpoint } = this.session
    this.#parts.push(part)
    endpoint.begunBytes += part.length + PART_BYTES
    if (endpoint.begunBytes <= BEGUN_BYTES_MAX) return
    const text = `messages that are not whole take more than ${BEGUN_BYTES_MAX} bytes`
    this.detach(new Amqp10Error('amqp:resource-limit-exceeded', text))
  }

  protected override abandon(): void {
    this.#lose(this.begunIn)
    this.#clear()
  }

  #lose(txnId: Buffer | undefined): void {
    this.session.endpoint.transactions.get(txnId)?.spoil('a message was lost with its link')
  }

  #clear(): void {
    if (this.#parts.length > 0) {
      for (const { length } of this.#parts) this.session.endpoint.begunBytes -= length + PART_BYTES
      this.#parts = []
    }
    this.#partBytes = 0
    this.#first = undefined
  }
}

export class ReceivingLink extends TakingLink {
  #target: ResolvedTarget | undefined
  #repeated: RepeatedMessages | undefined
  /** Messages that wait for a queue to be made, and those behind them. */
  #turn: Promise<void> | undefined
  readonly #slow = (ms: number): void => this.session.endpoint.transport.pauseReading(ms)

  protected async open(): Promise<Omit<CompositeOf<'attach'>, 'name'>> {
    const { endpoint } = this.session
    const { target } = this.attach
    if (target?.name !== 'target')
      throw new Amqp10Error('amqp:invalid-field', 'a target is missing')
    this.#target = await resolveTarget(endpoint, target)
    stealFromOthers(this, this.attach, false)
    const isResumable = this.#isSecond || (target.timeout ?? 0) > 0
    this.#repeated = new RepeatedMessages(endpoint.containerId, this.attach, isResumable)
    return {
      source: this.attach.source,
      target: this.#target.terminus,
      sndSettleMode: this.attach.sndSettleMode,
      rcvSettleMode: this.attach.rcvSettleMode ?? RcvSettleMode.first,
      maxMessageSize: MESSAGE_BYTES_MAX,
      offeredCapabilities: this.offeredCapabilities,
    }
  }

  get #isSecond(): boolean {
    return this.attach.rcvSettleMode === RcvSettleMode.second
  }

  protected took(message: Buffer, sent: Sent): void {
    const { deliveryId, settled, txnId, deliveryTag, messageFormat } = sent
    const { endpoint } = this.session
    endpoint.messagesIn++
    endpoint.services.counts.messagesIn++
    const underWay: UnderWay = {
      deliveryId,
      isSettled: settled,
      isSecond: this.#isSecond && sent.rcvSettleMode !== RcvSettleMode.first,
      messageFormat,
      txnId,
      bytes: message.length,
      deliveryTag,
    }
    this.underWay++
    endpoint.owe(message.length)
    const turn =
      this.#turn?.then(() => this.#publish(underWay, message)) ?? this.#publish(underWay, message)
    if (turn !== undefined) this.#waitFor(turn, txnId)
  }

  #waitFor(turn: Promise<void>, txnId: Buffer | undefined): void {
    this.#turn = turn
    const turns = this.session.endpoint.transactions.get(txnId)?.turns.add(turn)
    void turn.then(() => {
      turns?.delete(turn)
      if (this.#turn === turn) this.#turn = undefined
    })
  }

  /** Undefined: it is on its way; else its queue has to be made before. Never rejects. */
  #publish(underWay: UnderWay, message: Buffer): Promise<void> | undefined {
    try {
      const { endpoint } = this.session
      if (underWay.messageFormat !== 0)
        throw new Amqp10Error('amqp:not-implemented', `message-format ${underWay.messageFormat}`)
      // Proton cannot read a delivery without bytes, and would meet it again each time.
      if (message.length === 0)
        throw new Amqp10Error('amqp:decode-error', 'a message has no section')
      const sent = new SentMessage(message)
      const node = this.#target?.node ?? nodeOf(endpoint, sent)
      const made = makeFor(endpoint, node)
      if (made === undefined) {
        this.#send(underWay, sent, route(endpoint, node, sent))
        return undefined
      }
      return made
        .then(() => this.#send(underWay, sent, route(endpoint, node, sent)))
        .catch((error: unknown) => this.#refuse(underWay, error))
    } catch (error) {
      this.#refuse(underWay, error)
      return undefined
    }
  }

  #send(underWay: UnderWay, sent: SentMessage, { to, routing, isTopic }: Routed): void {
    const { endpoint } = this.session
    const { services } = endpoint
    const nowMs = services.clock.wallMs()
    const { txnId, deliveryTag } = underWay
    const { messageId } = sent.properties
    const token = this.#repeated?.tokenOf(sent.bytes, deliveryTag, messageId) ?? ''
    const publisher = endpoint.containerId
    const published = new PublishedMessage(sent, { to, publisher, nowMs, token })
    services.tracing?.active?.received(
      published,
      `${to.exchange} ${to.routingKey}`.trim(),
      publisher,
    )
    const isReply = to.exchange === '' && to.routingKey.startsWith(DIRECT_REPLIES)
    if (txnId !== undefined) {
      const transaction = endpoint.transactions.find(txnId)
      const { queues, addresses, delayedAddresses = [] } = routing
      const isRouted = queues.length + addresses.length + delayedAddresses.length > 0
      if (isRouted) transaction.publish(published, routing)
      else if (isReply) transaction.reply(to.routingKey, published)
      else services.counts.unroutable++
      const isTaken = isRouted || isReply || isTopic
      this.#settled(
        underWay,
        isTaken ? transaction.accepted : { name: 'transactionalState', txnId, outcome: RELEASED },
      )
      return
    }
    // A topic accepts what nobody wants, but the core decides when: a broker that was cut off may not know the subscribers.
    if (!(isTopic && routing.addresses.length > 0) && !services.messaging.leadsSomewhere(routing)) {
      if (isReply && services.reply(to.routingKey, published)) {
        this.#settled(underWay, ACCEPTED)
        return
      }
      services.counts.unroutable++
      this.#settled(underWay, isTopic ? ACCEPTED : RELEASED)
      return
    }
    const sinceMs = services.clock.nowMs()
    const confirm: PublishConfirm = {
      refusable: true,
      slow: this.#slow,
      settle: (outcome) => {
        services.publishLatency.record(services.clock.nowMs() - sinceMs)
        this.#settled(underWay, STATES[outcome])
      },
    }
    if (services.messaging.publishTo(published, routing, confirm)) {
      services.publishLatency.record(0)
      this.#settled(underWay, ACCEPTED)
    }
  }

  /** A client that does not hear of single messages is told by the end of the link. */
  #refuse(underWay: UnderWay, thrown: unknown): void {
    const error = asAmqp10Error(thrown)
    const reason = `a message was refused: ${error?.message ?? 'the request failed'}`
    this.session.endpoint.transactions.get(underWay.txnId)?.spoil(reason)
    if (error === undefined || underWay.isSettled) {
      this.#settled(underWay, RELEASED)
      this.detach(thrown)
    } else this.#settled(underWay, { name: 'rejected', error: error.asComposite })
  }

  #settled({ deliveryId, isSettled, isSecond, bytes }: UnderWay, state: Composite): void {
    const { session } = this
    session.endpoint.owe(-bytes)
    if (!isSettled && !this.isCutOff) {
      const isAccepted = state === ACCEPTED || state.name === 'transactionalState'
      if (isAccepted && !isSecond) session.accept(deliveryId, state)
      else {
        session.flush()
        session.settled({ first: deliveryId, last: deliveryId }, state, !isSecond)
      }
    }
    this.finished()
  }

  protected ended(_how: End): Promise<void> | undefined {
    const { ownQueue } = this.#target ?? {}
    return ownQueue === undefined ? undefined : this.session.endpoint.deleteOwn(ownQueue)
  }
}

const FULL = new Amqp10Error('amqp:resource-limit-exceeded', 'a queue takes no more messages')
const STATES: Readonly<Record<PublishOutcome, Composite>> = {
  accepted: ACCEPTED,
  refused: { name: 'rejected', error: FULL.asComposite },
}
