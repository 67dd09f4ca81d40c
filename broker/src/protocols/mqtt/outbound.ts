/**
 * Sends messages to a client: live ones, and the inbox of a durable session. Keeps the client's receive window,
 * packet ids and the states of at-least-once and exactly-once deliveries. The packet id of an inbox message follows
 * from its offset, so that it is the same on every connection and at every broker. [MQTT-4.4.0-1] Live messages,
 * which end with their connection, count up.
 */
import type { AttachedSession } from '../../core/attached-session.ts'
import { Fifo } from '../../core/fifo.ts'
import type { GroupDelivery } from '../../core/groups/group-delivery.ts'
import {
  effectiveQos,
  type Message,
  messageBytes,
  ownCopy,
  type QoS,
  type Subscription,
} from '../../core/message.ts'
import { OffsetRing } from '../../core/offset-ring.ts'
import type { Delivery } from '../../core/ports/connections.ts'
import { unqualified } from '../../core/tenants.ts'
import type { Access } from '../../security/access.ts'
import { encodeAck } from './codec/encode.ts'
import { type MqttError, violation } from './codec/mqtt-error.ts'
import { writeMessage } from './deliver.ts'
import { PENDING_BYTES_USUAL } from './limits.ts'
import { FlightState, LiveFlights } from './live-flights.ts'
import { PublishedMessage } from './mapping.ts'
import type { FlowServices, OtherSide } from './other-side.ts'
import { OutgoingAliases } from './outgoing-aliases.ts'
import { type AckType, PacketType, ReasonCode } from './packets.ts'

export interface OutboundOptions {
  readonly services: FlowServices
  readonly to: OtherSide
  /** Messages under way that the other side allows. */
  readonly window: number
  /** Topic aliases that it takes; 0 none. */
  readonly aliasesMax: number
  /** Undefined: everything is allowed. */
  readonly access?: Access | undefined
}

interface Waiting {
  readonly message: Message
  /** Runs when the client has it, or will not get it. */
  readonly done?: () => void
  readonly qos: QoS
  readonly retain: boolean
  readonly identifiers: readonly number[]
}

/** States of a message of the session's inbox that is under way. */
const InboxState = { published: 0, publishedExactlyOnce: 1, releasing: 2, released: 3 } as const
type InboxState = (typeof InboxState)[keyof typeof InboxState]

/** Offset and state in one number. */
function flightOf(offset: number, state: InboxState): number {
  return offset * 4 + state
}

function stateOf(flight: number | undefined): InboxState | undefined {
  return flight === undefined ? undefined : ((flight % 4) as InboxState)
}

function offsetOf(flight: number): number {
  return Math.floor(flight / 4)
}

const NONE: readonly number[] = []
const PACKET_IDS = 0xffff
/** An empty message takes memory too. */
const WAITING_BYTES_MIN = 64

export class Outbound {
  readonly #services: FlowServices
  readonly #to: OtherSide
  readonly #window: number
  readonly #access: Access | undefined
  /** By packet id. */
  #flights: OffsetRing | undefined
  #live = new LiveFlights()
  /** Messages of the inbox wait here while live messages have their packet ids, or their places in the window. */
  #blocked: Fifo<Delivery> | undefined
  /** By the packet ids of live messages: whom to tell that the client has it. */
  #done: Map<number, () => void> | undefined
  readonly #waiting = new Fifo<Waiting>()
  #waitingBytes = 0
  readonly #aliases: OutgoingAliases | undefined
  #session: AttachedSession | undefined
  messages = 0
  #behindSinceMs = -1
  /** Messages of the inbox that the client is done with. */
  #finished = 0
  #finishedBefore = 0
  /** It has been behind for longer than the policy has patience. */
  isSlow = false
  /** At-most-once messages that the client was too slow for, messages larger than it takes, expired and forbidden ones. */
  dropped = 0

  constructor(options: OutboundOptions) {
    this.#services = options.services
    this.#to = options.to
    this.#window = options.window
    this.#access = options.access
    const { aliasesMax } = options
    if (aliasesMax > 0) this.#aliases = new OutgoingAliases(aliasesMax)
  }

  /** Messages that the client has not acknowledged. */
  get inFlight(): number {
    return (this.#flights?.size ?? 0) + this.#live.size
  }

  /** `checkPace` has nothing to find until something is written. */
  get isAtRest(): boolean {
    return this.inFlight === 0 && this.#waiting.length === 0 && this.#behindSinceMs < 0
  }

  /** The inbox of a lasting session has packet ids of its own, which begin at 1. */
  attach(session: AttachedSession): void {
    this.#session = session
    if (session.durable) this.#live = new LiveFlights(PACKET_IDS >> 1)
  }

  /** Something waits for the client's window, or for its socket. */
  get isBehind(): boolean {
    return this.#waiting.length > 0 || this.#to.outbox.pendingBytes > PENDING_BYTES_USUAL
  }

  /** Called about every second: whether the client has become slow, or has caught up. */
  checkPace(nowMs: number, patienceMs: number): 'slow' | 'caught-up' | undefined {
    // The socket may have taken what was before it without any acknowledgement.
    this.#launchWaiting()
    const { outbox } = this.#to
    // A full window that moves is a client that keeps up.
    const hasMoved = this.#finished !== this.#finishedBefore
    this.#finishedBefore = this.#finished
    const isInboxHeld =
      (this.#flights?.size ?? 0) >= this.#window || this.#blocked?.first !== undefined
    const isBehind =
      outbox.pendingBytes > PENDING_BYTES_USUAL ||
      this.#waiting.length > 0 ||
      (isInboxHeld && !hasMoved)
    if (!isBehind) {
      this.#behindSinceMs = -1
      if (!this.isSlow) return undefined
      this.isSlow = false
      return 'caught-up'
    }
    if (this.#behindSinceMs < 0) this.#behindSinceMs = nowMs
    if (this.isSlow || patienceMs === 0 || nowMs - this.#behindSinceMs <= patienceMs)
      return undefined
    this.isSlow = true
    return 'slow'
  }

  deliver(message: Message, subscriptions: readonly Subscription[]): void {
    const qos = effectiveQos(message, subscriptions)
    let retain = false
    let found: number[] | undefined
    for (let i = 0; i < subscriptions.length; i++) {
      const subscription = subscriptions[i] as Subscription
      if (subscription.retainAsPublished) retain = message.retain
      if (subscription.identifier === 0) continue
      if (found === undefined) found = [subscription.identifier]
      else found.push(subscription.identifier)
    }
    const identifiers = found ?? NONE
    if (qos === 0) {
      if (this.#isFull) this.#drop()
      else this.#write(message, { qos, retain, identifiers, packetId: 0, duplicate: false })
      return
    }
    this.sendLive(message, { qos, retain, identifiers })
  }

  /** Delivers a message of a shared subscription. */
  deliverShared(delivery: GroupDelivery, done: () => void): void {
    const { message, qos, retain, identifier } = delivery
    const identifiers = identifier === 0 ? NONE : [identifier]
    if (qos > 0) {
      this.sendLive(message, { qos, retain, identifiers, done })
      return
    }
    if (this.#isFull) this.#drop()
    else this.sendLive(message, { qos, retain, identifiers })
    done()
  }

  /** At-least-once or better, outside any inbox: waits when the client's window is full. */
  sendLive(message: Message, how: Omit<Waiting, 'message'>): void {
    if (how.qos === 0) {
      this.#write(message, { ...how, packetId: 0, duplicate: false })
      return
    }
    if (this.#mayLaunch && this.#waiting.length === 0) {
      this.#launch(message, how)
      return
    }
    this.#waitingBytes += waitingBytesOf(message)
    this.#waiting.push({ message: ownCopy(message), ...how })
    if (this.#waitingBytes > this.#to.limits.waitingBytesMax) this.#to.overflowed()
  }

  /** From the session's inbox, within the window that its owner was told. */
  push(deliveries: readonly Delivery[]): void {
    this.#flights ??= new OffsetRing()
    const flights = this.#flights
    for (const delivery of deliveries) {
      const packetId = packetIdOf(delivery.offset)
      if (delivery.released) {
        flights.set(packetId, flightOf(delivery.offset, InboxState.released))
        this.#acknowledge(PacketType.pubrel, packetId, ReasonCode.success)
      } else if (this.#blocked?.first !== undefined || this.#isBlocked(delivery)) {
        this.#blocked ??= new Fifo()
        this.#blocked.push(delivery)
      } else this.#launchStored(delivery)
    }
  }

  /** The owner of the session keeps the window, but knows nothing of live messages. [MQTT-3.3.4-9] */
  #isBlocked({ offset }: Delivery): boolean {
    if (this.#live.size === 0) return false
    return this.inFlight >= this.#window || this.#live.get(packetIdOf(offset)) !== FlightState.free
  }

  #launchBlocked(): void {
    while (this.#blocked?.first !== undefined && !this.#isBlocked(this.#blocked.first)) {
      this.#launchStored(this.#blocked.shift() as Delivery)
    }
  }

  #launchStored(delivery: Delivery): void {
    const { message, identifiers, offset } = delivery
    const { qos, retain } = message
    const packetId = packetIdOf(offset)
    const how = { qos, retain, identifiers, packetId, duplicate: delivery.redelivered }
    const state = qos === 2 ? InboxState.publishedExactlyOnce : InboxState.published
    this.#flights?.set(packetId, flightOf(offset, state))
    if (this.#isForbidden(delivery)) {
      this.#drop()
      this.#finish(packetId)
    } else if (!this.#write(message, how) || qos === 0) this.#finish(packetId)
  }

  /** An inbox fills while its client is away, whatever becomes of the client's rights. */
  #isForbidden({ message, redelivered }: Delivery): boolean {
    // The client may hold the packet id of an exactly-once message that was begun, until it is released.
    if (this.#access === undefined || (redelivered && message.qos === 2)) return false
    return !this.#access.mayReceive(unqualified(message.address))
  }

  /** PUBACK, PUBREC or PUBCOMP. Throws MqttError for one that the message under the id cannot have. */
  acknowledged(type: AckType, packetId: number, reasonCode: number): void {
    const live = this.#live.get(packetId)
    if (live !== FlightState.free) {
      this.#liveAcknowledged(type, packetId, {
        live,
        failed: reasonCode >= ReasonCode.unspecifiedError,
      })
      return
    }
    const flight = this.#flights?.get(packetId)
    if (type === PacketType.pubrec) {
      this.#received(packetId, flight, reasonCode)
      return
    }
    const state = stateOf(flight)
    // An answer that came late, or twice, is none to what is under way now.
    if (state === undefined || state === InboxState.releasing) return
    const expected = type === PacketType.puback ? InboxState.published : InboxState.released
    if (state !== expected) throw wrongAnswer(type, packetId)
    this.#services.totals.acknowledged++
    this.#makeRoom(packetId)
  }

  /** A place of the inbox goes to a live message first, and the other way round, so neither starves. */
  #makeRoom(packetId: number): void {
    this.#finish(packetId)
    this.#launchWaiting()
    this.#launchBlocked()
  }

  #liveAcknowledged(
    type: AckType,
    packetId: number,
    { live, failed }: { live: FlightState; failed: boolean },
  ): void {
    if (type === PacketType.pubrec && live !== FlightState.published && !failed) {
      this.#live.set(packetId, FlightState.released)
      this.#completed(packetId)
      this.#acknowledge(PacketType.pubrel, packetId, ReasonCode.success)
      return
    }
    const isOver =
      (type === PacketType.puback && live === FlightState.published) ||
      (type === PacketType.pubcomp && live === FlightState.released) ||
      (type === PacketType.pubrec && live !== FlightState.published && failed)
    if (!isOver) throw wrongAnswer(type, packetId)
    this.#services.totals.acknowledged++
    this.#live.remove(packetId)
    this.#completed(packetId)
    this.#launchBlocked()
    if (this.#waiting.length > 0) this.#launchWaiting()
  }

  #completed(packetId: number): void {
    if (this.#done === undefined) return
    this.#done.get(packetId)?.()
    this.#done.delete(packetId)
  }

  #received(packetId: number, flight: number | undefined, reasonCode: number): void {
    const state = stateOf(flight)
    if (state === InboxState.published) throw wrongAnswer(PacketType.pubrec, packetId)
    if (flight === undefined) {
      // The client has given the message up: it waits for nothing. [MQTT 5.0 section 4.3.3]
      if (reasonCode >= ReasonCode.unspecifiedError) return
      const reason =
        this.#to.version === 5 ? ReasonCode.packetIdentifierNotFound : ReasonCode.success
      this.#acknowledge(PacketType.pubrel, packetId, reason)
      return
    }
    if (reasonCode >= ReasonCode.unspecifiedError) {
      this.#makeRoom(packetId)
      return
    }
    if (state === InboxState.releasing) return
    if (state === InboxState.released || this.#session === undefined) {
      this.#acknowledge(PacketType.pubrel, packetId, ReasonCode.success)
      return
    }
    // From PUBREL on the client may forget the id: the message must never be sent again after it.
    const offset = offsetOf(flight)
    const releasing = flightOf(offset, InboxState.releasing)
    this.#flights?.set(packetId, releasing)
    this.#session.release(offset).then(
      () => {
        if (this.#flights?.get(packetId) === releasing) {
          this.#flights.set(packetId, flightOf(offset, InboxState.released))
        }
        this.#acknowledge(PacketType.pubrel, packetId, ReasonCode.success)
      },
      (error) => this.#to.failed(error),
    )
  }

  #finish(packetId: number): void {
    const flight = this.#flights?.delete(packetId)
    if (flight === undefined) return
    this.#finished++
    this.#session?.acknowledge(offsetOf(flight))
  }

  /** A large window of large messages would be more than a socket should have before it. */
  get #mayLaunch(): boolean {
    return this.inFlight < this.#window && !this.#isFull
  }

  /** Asked for every message: no limit is below what is usual, so the limits are seldom looked up. */
  get #isFull(): boolean {
    const { pendingBytes } = this.#to.outbox
    return pendingBytes > PENDING_BYTES_USUAL && pendingBytes > this.#to.limits.unsentBytesMax
  }

  /** More waits for the socket than both of the client's limits allow. */
  get isOverfull(): boolean {
    if (!this.#isFull) return false
    const { outbox, limits } = this.#to
    return outbox.pendingBytes > limits.unsentBytesMax + limits.waitingBytesMax
  }

  #drop(): void {
    this.dropped++
    this.#services.totals.dropped++
  }

  #launchWaiting(): void {
    while (this.#waiting.length > 0 && this.#mayLaunch) {
      const next = this.#waiting.shift() as Waiting
      this.#waitingBytes -= waitingBytesOf(next.message)
      const { expiresAtMs } = next.message
      // It waited for longer than it was to live. [MQTT-3.3.2-5]
      if (expiresAtMs !== 0 && expiresAtMs <= this.#services.clock.wallMs()) {
        this.#drop()
        next.done?.()
        continue
      }
      this.#launch(next.message, next)
    }
  }

  #launch(message: Message, how: Omit<Waiting, 'message'>): void {
    const state = how.qos === 2 ? FlightState.publishedExactlyOnce : FlightState.published
    let packetId = this.#live.add(state)
    while (this.#flights?.get(packetId) !== undefined) {
      this.#live.remove(packetId)
      packetId = this.#live.add(state)
    }
    const { qos, retain, identifiers, done } = how
    const fields = { qos, retain, identifiers, packetId, duplicate: false }
    if (!this.#write(message, fields)) {
      this.#live.remove(packetId)
      done?.()
    } else if (done !== undefined) {
      this.#done ??= new Map()
      this.#done.set(packetId, done)
    }
  }

  #write(
    message: Message,
    how: Omit<Waiting, 'message'> & { packetId: number; duplicate: boolean },
  ): boolean {
    const { outbox, version, packetBytesMax } = this.#to
    const { clock, latencies, shared, totals } = this.#services
    const written = writeMessage(outbox, message, {
      version,
      packetBytesMax,
      nowMs: message.expiresAtMs === 0 ? 0 : clock.wallMs(),
      qos: how.qos,
      retain: how.retain,
      identifiers: how.identifiers,
      packetId: how.packetId,
      duplicate: how.duplicate,
      aliases: this.#aliases,
      shared,
    })
    if (!written) {
      this.#drop()
      return false
    }
    this.messages++
    totals.messagesOut++
    this.#services.tracing?.active?.delivered(message, message.address, this.#session?.name)
    // A packet's payload is a view that is made on demand.
    const { packet } = message
    totals.payloadOut += packet ? packet.end - packet.payloadStart : message.payload.length
    if (how.duplicate) totals.redelivered++
    else if (how.qos > 0) {
      const hasJustCome = message instanceof PublishedMessage && message.qos === 1
      latencies.delivery.record(hasJustCome ? 0 : Math.max(0, clock.wallMs() - message.timestampMs))
    }
    return true
  }

  #acknowledge(type: AckType, packetId: number, reasonCode: number): void {
    const bytes = encodeAck({ type, packetId, reasonCode }, this.#to.version)
    this.#to.outbox.slice(bytes, 0, bytes.length)
  }
}

function waitingBytesOf(message: Message): number {
  return Math.max(WAITING_BYTES_MIN, messageBytes(message))
}

function wrongAnswer(type: AckType, packetId: number): MqttError {
  const name = { 4: 'PUBACK', 5: 'PUBREC', 6: 'PUBREL', 7: 'PUBCOMP' }[type]
  return violation('[MQTT 5.0 section 4.3]', `${name} is no answer to the message ${packetId}`)
}

/** Offsets in flight span less than 65,535, so no two of them share an id. */
export function packetIdOf(offset: number): number {
  return (offset % PACKET_IDS) + 1
}
