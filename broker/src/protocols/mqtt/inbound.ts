/**
 * Receives published messages. Acknowledges in the order of arrival, and only what holds. [MQTT-4.6.0-2, -3] Exactly
 * once: a packet id is noted (durably, if the session outlives its connection) before its message is routed, and
 * forgotten when the client releases it. [MQTT-4.3.3] Long, and one idea: the way of a PUBLISH to its answer.
 */
import { isUtf8 } from 'node:buffer'
import { crc32 } from 'node:zlib'
import type { AttachedSession } from '../../core/attached-session.ts'
import {
  type Message,
  ownCopy,
  type PublishConfirm,
  type PublishOutcome,
} from '../../core/message.ts'
import { qualified, unqualified } from '../../core/tenants.ts'
import type { Access } from '../../security/access.ts'
import { homeOf } from '../../security/access.ts'
import { OwedQueue } from '../shared/owed-queue.ts'
import { replyQueueOf } from '../shared/reply-to.ts'
import { encode, encodeAck } from './codec/encode.ts'
import { MqttError } from './codec/mqtt-error.ts'
import type { PublishView } from './codec/packet-reader.ts'
import { delayedTopic } from './delayed.ts'
import { OWED_BYTES_MAX, RECEIVE_MAXIMUM, TOPIC_ALIAS_MAXIMUM } from './limits.ts'
import { fitsText, isSystem, mayPublish, type PublishContext, PublishedMessage } from './mapping.ts'
import type { FlowServices, OtherSide } from './other-side.ts'
import { PacketType, ReasonCode } from './packets.ts'
import type { Rewriter } from './rewrite.ts'

/** Addresses that begin with it may be the system's, or name a queue. Others take a shorter way. */
const DOLLAR = 0x24

export interface InboundOptions {
  readonly services: FlowServices
  readonly from: OtherSide
  readonly session: AttachedSession
  /** Undefined: everything is allowed. */
  readonly access: Access | undefined
  /** The address that a topic stands for. */
  readonly rewriter: Pick<Rewriter, 'topic'>
  /** The other side knows nothing of what it has sent before: no packet id of it is under way. */
  readonly isFresh?: boolean
  /**
   * The other side is a broker. It may have more under way than the receive maximum, as some do when they are connected
   * again, and it waits for room: it has acknowledged the message already, and would drop one that is refused.
   */
  readonly isBroker?: boolean
  /** Gives the message that is published instead of the one that came. */
  readonly mark?: (message: Message) => Message
}

/** One acknowledgement that is owed. */
class Owed implements PublishConfirm {
  packetId = 0
  readonly type: 4 | 5
  reasonCode = -1
  readonly refusable: boolean
  bytes = 0
  /** Until the message is to be published. */
  delayMs = 0
  /** Monotonic: when the message came; negative: its acknowledgement says nothing about how long it took. */
  sinceMs = -1
  isNeverRepeated = false
  readonly #inbound: Inbound

  constructor(inbound: Inbound, type: 4 | 5) {
    this.#inbound = inbound
    this.type = type
    this.refusable = inbound.canRefuse
  }

  get source(): AttachedSession['source'] {
    return this.#inbound.source
  }

  slow(ms: number): void {
    this.#inbound.slow(ms)
  }

  get isSettled(): boolean {
    return this.reasonCode >= 0
  }

  settle(outcome: PublishOutcome): void {
    if (outcome === 'accepted') this.answer(ReasonCode.success)
    else this.#inbound.refuse(this)
  }

  answer(reasonCode: number): void {
    this.reasonCode = reasonCode
    this.#inbound.drain()
  }
}

interface Incoming {
  readonly token: string
  /** PUBREC has been sent on this connection. */
  received: boolean
  /** Its message is being routed on this connection. */
  routing: boolean
}

/** The receipt of messages that nothing is owed for. */
export class Inbound implements PublishConfirm {
  readonly isSilent = true
  readonly #services: FlowServices
  readonly #from: OtherSide
  readonly #session: AttachedSession
  readonly #access: Access | undefined
  readonly #tenant: string
  readonly #rewriter: Pick<Rewriter, 'topic'>
  readonly #isBroker: boolean
  readonly #mark: InboundOptions['mark']
  readonly #owed = new OwedQueue<Owed>()
  #incoming: Map<number, Incoming> | undefined
  #aliases: Map<number, string> | undefined
  /** Exactly-once messages whose packet ids are being noted, in order. */
  readonly #noting: { message: Message; owed: Owed; noted: boolean }[] = []
  /** Taken on this connection and not completed: what counts against the receive maximum. */
  #underWay = 0
  #owedBytes = 0
  #paused = false
  #spare: Owed | undefined
  messages = 0

  constructor(options: InboundOptions) {
    this.#services = options.services
    this.#from = options.from
    this.#session = options.session
    this.#access = options.access
    this.#tenant = homeOf(options.access)
    this.#rewriter = options.rewriter
    this.#isBroker = options.isBroker === true
    this.#mark = options.mark
    if (options.isFresh === true) return
    for (const [packetId, token] of options.session.incoming) {
      this.#noteIncoming(packetId, { token, received: false, routing: false })
    }
  }

  #noteIncoming(packetId: number, incoming: Incoming): void {
    this.#incoming ??= new Map()
    this.#incoming.set(packetId, incoming)
  }

  /** Throws MqttError for what the client may not do. */
  publish(view: PublishView): void {
    const { messaging, clock, policy, totals } = this.#services
    this.messages++
    totals.messagesIn++
    view.receivedAtMs ||= clock.wallMs()
    const topic = this.topicOf(view)
    const named = this.#rewriter.topic(topic)
    const delayed = delayedTopic(named)
    // The prefix of a bridge can make a topic longer than any subscriber could be sent.
    if (delayed === 'malformed' || !fitsText(named)) {
      this.#deny(view, ReasonCode.topicNameInvalid)
      return
    }
    const address = delayed === undefined ? named : delayed.topic
    const delayMs = delayed === undefined ? 0 : delayed.seconds * 1_000
    totals.payloadIn += view.end - view.payloadStart
    const isOrdinary = address.charCodeAt(0) !== DOLLAR
    const isOpen = isOrdinary && this.#access === undefined
    const refusal = isOpen ? undefined : this.#refusalOf(address, view, delayMs)
    if (refusal !== undefined) {
      this.#deny(view, refusal)
      return
    }
    if (view.retain && isTooLarge(view, policy().retainedBytesMax)) {
      this.#deny(view, ReasonCode.quotaExceeded)
      return
    }
    if (view.isTextPayload && policy().checksPayloadFormat && !isText(view)) {
      this.#refusePayload(view)
      return
    }
    const isRenamed = address !== topic
    if (view.qos === 2) {
      this.#exactlyOnce(view, qualified(this.#tenant, address), { isRenamed, delayMs })
      return
    }
    const context = {
      address: qualified(this.#tenant, address),
      nowMs: view.receivedAtMs,
      publisher: this.#session.name,
      token: '',
      layout5: this.#from.version === 5,
      isRenamed,
    }
    const message = this.#messageOf(view, context)
    this.#services.tracing?.active?.received(message, address, context.publisher)
    if (view.qos === 0) {
      if (delayMs > 0) this.#schedule(message, delayMs, this).catch(() => undefined)
      else if (isOrdinary) messaging.publish(message, this)
      else this.#send(message, this)
      return
    }
    if (this.#owed.length === 0 && !message.retain && delayMs === 0 && isOrdinary) {
      // The common case owes nothing: a receipt that was not needed serves the next message.
      const owed = this.#spare ?? new Owed(this, PacketType.puback)
      owed.packetId = view.packetId
      owed.bytes = view.end - view.start
      if (messaging.publish(message, owed)) {
        this.#spare = owed
        // In the turn in which it came: not worth a look at the clock.
        this.#services.latencies.publish.record(0)
        this.#from.outbox.word(PacketType.puback << 4, 2, view.packetId)
        return
      }
      this.#spare = undefined
      owed.sinceMs = clock.nowMs()
      this.#owe(owed)
      // It may have been settled already, while it was not owed yet.
      this.drain()
      return
    }
    const owed = new Owed(this, PacketType.puback)
    owed.packetId = view.packetId
    owed.bytes = view.end - view.start
    owed.delayMs = delayMs
    owed.sinceMs = this.#services.clock.nowMs()
    this.#owe(owed)
    this.#route(message, owed)
  }

  /** Gives the reason code of a message that goes nowhere. */
  #refusalOf(address: string, view: PublishView, delayMs: number): number | undefined {
    // Only the server may publish to the system's own addresses.
    if (isSystem(address) || !mayPublish(this.#access, address, view)) {
      return ReasonCode.notAuthorized
    }
    const { replies } = this.#services
    const queue = replies && replyQueueOf(address)
    if (queue === undefined) return undefined
    if (view.retain || delayMs > 0) return ReasonCode.topicNameInvalid
    return replies?.has(queue, this.#tenant) ? undefined : ReasonCode.noMatchingSubscribers
  }

  #send(message: Message, receipt: PublishConfirm): boolean {
    const { messaging, replies } = this.#services
    const queue = replyQueueOf(unqualified(message.address))
    if (queue === undefined || replies === undefined) return messaging.publish(message, receipt)
    return replies.send(message, { queue, tenant: this.#tenant }, receipt)
  }

  #messageOf(view: PublishView, context: PublishContext): Message {
    const message = new PublishedMessage(view, context)
    return this.#mark === undefined ? message : this.#mark(message)
  }

  /** An alias that the message brings is noted. Throws MqttError. */
  topicOf(view: PublishView): string {
    return view.topicAlias === 0 ? view.topic : this.#aliased(view)
  }

  /** The message is acknowledged in its turn, and goes nowhere. */
  pass(view: PublishView): void {
    this.#deny(view, ReasonCode.success)
  }

  /** Before MQTT 5 there is no way to say that there is no room: the client waits. */
  get canRefuse(): boolean {
    return this.#from.version === 5 && !this.#isBroker
  }

  get owesAnswers(): boolean {
    return this.#owed.length > 0
  }

  get source(): AttachedSession['source'] {
    return this.#session.source
  }

  slow(ms: number): void {
    this.#from.pauseReading(ms)
  }

  settle(): void {
    // Nobody is told.
  }

  /** No PUBREL follows a refusal, and a note that stayed would make the next message under its id a repetition. */
  refuse(owed: Owed): void {
    const answer = (): void => owed.answer(ReasonCode.quotaExceeded)
    // A client that has gone hears no refusal, and repeats a message that inboxes may have.
    if (owed.type === PacketType.pubrec && this.#session.durable && !this.#session.isClosed) {
      const forgotten = this.#session.noteIncoming(owed.packetId, undefined)
      forgotten.then(answer, (error) => this.#from.failed(error))
    } else answer()
  }

  #refusePayload(view: PublishView): void {
    if (view.qos === 0) {
      const message = 'the payload is not the UTF-8 that it is said to be'
      const { payloadFormatInvalid } = ReasonCode
      throw new MqttError(payloadFormatInvalid, '[MQTT 5.0 section 3.3.2.3.2]', message)
    }
    this.#deny(view, ReasonCode.payloadFormatInvalid)
  }

  /** Before MQTT 5 there is no way to say no: it is acknowledged, and goes nowhere. [MQTT-3.3.5-2] */
  #deny({ qos, packetId }: PublishView, reasonCode: number): void {
    this.#services.totals.denied++
    if (qos === 0) return
    if (qos === 2 && this.#incoming?.has(packetId) === true) {
      // It was taken when it came first.
      this.#acknowledge(PacketType.pubrec, packetId, ReasonCode.success)
      return
    }
    const owed = new Owed(this, qos === 1 ? PacketType.puback : PacketType.pubrec)
    owed.packetId = packetId
    owed.reasonCode = reasonCode
    if (qos === 2 && reasonCode === ReasonCode.noMatchingSubscribers) {
      this.#noteIncoming(packetId, { token: '', received: false, routing: true })
    }
    this.#owe(owed)
    this.drain()
  }

  /** The client releases an exactly-once message. [MQTT-4.3.3-11] */
  release(packetId: number): void {
    const session = this.#session
    const { version } = this.#from
    const known = this.#incoming?.delete(packetId) === true
    if (known) this.#completed()
    const reasonCode =
      known || version < 5 ? ReasonCode.success : ReasonCode.packetIdentifierNotFound
    if (!known || !session.durable) {
      this.#acknowledge(PacketType.pubcomp, packetId, reasonCode)
      return
    }
    session.noteIncoming(packetId, undefined).then(
      () => this.#acknowledge(PacketType.pubcomp, packetId, reasonCode),
      (error) => this.#from.failed(error),
    )
  }

  /** Sends what is settled, in order. */
  drain(): void {
    for (let next = this.#owed.take(); next !== undefined; next = this.#owed.take()) {
      this.#owedBytes -= next.bytes
      if (next.sinceMs >= 0) {
        const { clock, latencies } = this.#services
        latencies.publish.record(clock.nowMs() - next.sinceMs)
      }
      if (next.type === PacketType.pubrec && isReleased(next.reasonCode)) {
        const incoming = this.#incoming?.get(next.packetId)
        if (incoming !== undefined) incoming.received = true
      } else {
        if (next.type === PacketType.pubrec) this.#incoming?.delete(next.packetId)
        this.#completed()
      }
      this.#acknowledge(next.type, next.packetId, next.reasonCode)
    }
    const isRelieved =
      this.#owed.length < RECEIVE_MAXIMUM / 2 && this.#owedBytes < OWED_BYTES_MAX / 2
    if (this.#paused && isRelieved) {
      this.#paused = false
      this.#from.setReading(true)
    }
  }

  #owe(owed: Owed): void {
    this.#owed.push(owed)
    this.#underWay++
    if (this.#from.version === 5 && !this.#isBroker && this.#underWay > RECEIVE_MAXIMUM) {
      const message = 'more messages are under way than the receive maximum allows'
      throw new MqttError(ReasonCode.receiveMaximumExceeded, '[MQTT-3.3.4-9]', message)
    }
    this.#owedBytes += owed.bytes
    const isMuch = this.#owed.length > RECEIVE_MAXIMUM || this.#owedBytes > OWED_BYTES_MAX
    if (this.#paused || !isMuch) return
    this.#paused = true
    this.#from.setReading(false)
  }

  /** Flows of an earlier connection are completed here too, without having been counted. */
  #completed(): void {
    if (this.#underWay > 0) this.#underWay--
  }

  #exactlyOnce(
    view: PublishView,
    address: string,
    { isRenamed, delayMs }: { readonly isRenamed: boolean; readonly delayMs: number },
  ): void {
    const session = this.#session
    const { packetId } = view
    const known = this.#incoming?.get(packetId)
    if (known?.received === true) {
      this.#acknowledge(PacketType.pubrec, packetId, ReasonCode.success)
      return
    }
    if (known?.routing === true) return
    // Its packet id would have to be stored before the message itself can be refused.
    if (
      !known &&
      session.durable &&
      this.canRefuse &&
      this.#services.messaging.isStorageExhausted
    ) {
      this.#deny(view, ReasonCode.quotaExceeded)
      return
    }
    const token = this.#tokenOf(view, known?.token)
    this.#noteIncoming(packetId, { token, received: false, routing: true })
    const owed = new Owed(this, PacketType.pubrec)
    owed.packetId = packetId
    owed.bytes = view.end - view.start
    owed.delayMs = delayMs
    owed.sinceMs = this.#services.clock.nowMs()
    this.#owe(owed)
    const context = {
      address,
      nowMs: view.receivedAtMs,
      publisher: session.name,
      token,
      layout5: this.#from.version === 5,
      isRenamed,
    }
    const message = this.#messageOf(view, context)
    this.#services.tracing?.active?.received(message, address, context.publisher)
    if (!session.durable) {
      owed.isNeverRepeated = known === undefined
      this.#route(message, owed)
      return
    }
    const entry = { message, owed, noted: false }
    this.#noting.push(entry)
    // It is under way from now on, so neither the will nor the next connection passes it.
    const { source } = session
    source.began()
    session.noteIncoming(packetId, token).then(
      () => {
        entry.noted = true
        if (!source.isDropped) this.#routeNoted()
        source.ended()
      },
      (error) => {
        source.ended()
        this.#from.failed(error)
      },
    )
  }

  /**
   * A broker that has lost its session uses the packet ids again, and the one CONNACK that says so may be lost. So the tokens of its
   * messages end with a checksum, unless the version before has noted them. DUP would not do: a broker that has crashed may leave it out.
   */
  #tokenOf(view: PublishView, noted: string | undefined): string {
    const { nextToken } = this.#services
    if (!this.#isBroker) return noted ?? nextToken()
    const payload = view.bytes.subarray(view.payloadStart, view.end)
    const sum = `.${crc32(this.topicOf(view), crc32(payload)).toString(36)}`
    const isSame = noted !== undefined && (noted.endsWith(sum) || !noted.includes('.'))
    return isSame ? noted : nextToken() + sum
  }

  /** Keeps the order of arrival, whatever order the notes were written in. */
  #routeNoted(): void {
    for (let next = this.#noting[0]; next?.noted === true; next = this.#noting[0]) {
      this.#noting.shift()
      this.#route(next.message, next.owed)
    }
  }

  #route(message: Message, owed: Owed): void {
    if (owed.delayMs > 0) {
      this.#schedule(message, owed.delayMs, owed).catch((error) => this.#from.failed(error))
    } else if (this.#send(message, owed)) owed.settle('accepted')
  }

  #schedule(message: Message, delayMs: number, receipt: PublishConfirm): Promise<void> {
    const { messaging, clock } = this.#services
    return messaging.publishAt(ownCopy(message), clock.wallMs() + delayMs, receipt)
  }

  #aliased(view: PublishView): string {
    if (view.topicAlias > TOPIC_ALIAS_MAXIMUM) {
      const message = `topic alias ${view.topicAlias} is above the maximum`
      throw new MqttError(ReasonCode.topicAliasInvalid, '[MQTT-3.3.2-9]', message)
    }
    if (view.topicEnd > view.topicStart) {
      const address = view.topic
      this.#aliases ??= new Map()
      this.#aliases.set(view.topicAlias, address)
      return address
    }
    const known = this.#aliases?.get(view.topicAlias)
    if (known === undefined) {
      const message = `topic alias ${view.topicAlias} has not been set`
      throw new MqttError(ReasonCode.protocolError, '[MQTT 5.0 section 3.3.2.3.4]', message)
    }
    return known
  }

  #acknowledge(type: 4 | 5 | 7, packetId: number, reasonCode: number): void {
    if (reasonCode === ReasonCode.success) {
      this.#from.outbox.word(type << 4, 2, packetId)
      return
    }
    const { version, explains, packetBytesMax, outbox } = this.#from
    const reasonString = explains ? REASONS[reasonCode] : undefined
    const short = encodeAck({ type, packetId, reasonCode }, version)
    if (version !== 5 || reasonString === undefined) {
      outbox.slice(short, 0, short.length)
      return
    }
    const properties = { reasonString }
    const long = encode({ kind: KINDS[type], packetId, reasonCode, properties }, version)
    // [MQTT-3.4.2-2] [MQTT-3.5.2-2] [MQTT-3.7.2-2]
    const bytes = long.length <= packetBytesMax ? long : short
    outbox.slice(bytes, 0, bytes.length)
  }
}

/** A PUBREL follows a PUBREC with such a code. [MQTT-4.3.3-4] */
function isReleased(reasonCode: number): boolean {
  return reasonCode === ReasonCode.success || reasonCode === ReasonCode.noMatchingSubscribers
}

function isTooLarge({ payloadStart, end }: PublishView, bytesMax: number | null): boolean {
  return bytesMax !== null && end - payloadStart > bytesMax
}

const KINDS = { 4: 'puback', 5: 'pubrec', 7: 'pubcomp' } as const

const REASONS: Readonly<Record<number, string>> = {
  [ReasonCode.notAuthorized]: 'the client may not publish to this topic',
  [ReasonCode.quotaExceeded]: 'more than may be kept',
  [ReasonCode.payloadFormatInvalid]: 'the payload is not the UTF-8 that it is said to be',
  [ReasonCode.packetIdentifierNotFound]: 'no exactly-once message has this packet identifier',
}

function isText({ bytes, payloadStart, end }: PublishView): boolean {
  return isUtf8(bytes.subarray(payloadStart, end))
}
