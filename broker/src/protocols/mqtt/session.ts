/**
 * The conversation with one client, as a state machine that knows no socket.
 *
 *   waiting --CONNECT--> connecting --attached--> connected --+--> closed
 *      |                     |                                |
 *      +---------------------+--------- any failure ----------+
 *
 * While connecting, and while the publisher is held back, the transport does not read.
 */

import { BrokerError } from '../../core/errors.ts'
import type { GroupDelivery } from '../../core/groups/group-delivery.ts'
import type { Message, Subscription } from '../../core/message.ts'
import type { Delivery } from '../../core/ports/connections.ts'
import { unqualified } from '../../core/tenants.ts'
import type { Authenticator } from '../../security/authenticator.ts'
import type { Bans } from '../../security/bans.ts'
import type { AdmissionPort } from '../shared/admission.ts'
import type { Outbox } from '../shared/outbox.ts'
import type { RateLimitedLog } from '../shared/rate-limited-log.ts'
import type { Rates, Sent } from '../shared/rates.ts'
import type { ClientEvents } from './client-events.ts'
import { encode } from './codec/encode.ts'
import type { MqttError } from './codec/mqtt-error.ts'
import { violation } from './codec/mqtt-error.ts'
import type { PacketSink, PublishView } from './codec/packet-reader.ts'
import { type Connected, forbiddenOf } from './connected.ts'
import { reasonOf } from './errors.ts'
import type { Flapping } from './flapping.ts'
import { handlers } from './handlers/index.ts'
import { MEMORY_WAIT_MS, PENDING_BYTES_USUAL } from './limits.ts'
import type { MqttPeer } from './listeners.ts'
import { mayPublish } from './mapping.ts'
import type { FlowServices, OtherSide, OutboundLimits } from './other-side.ts'
import {
  type AckType,
  type ConnectPacket,
  type Packet,
  PacketType,
  type Properties,
  type ProtocolVersion,
  ReasonCode,
} from './packets.ts'
import type { MqttRules } from './policy.ts'
import type { SystemTopics } from './system-topics.ts'

/** Requests of the session to the connection that carries it. */
export interface Transport {
  readonly outbox: Outbox
  readonly remote: string
  readonly peer: Omit<MqttPeer, 'stream'>
  /** The largest packet that it reads. */
  readonly packetBytesMax: number
  /** Whether packets are read. */
  setReading(reading: boolean): void
  /** While it is on nothing is read from the next PUBLISH or DISCONNECT on: something before them is not done. */
  setOrdering(on: boolean): void
  /** Nothing at all is read until ordering is off. */
  waitForOrder(): void
  /** The client is sent an answer. One that leaves too many of them unread is not read either. */
  countAnswer(bytes: number): void
  /** Nothing more is taken from the socket for so long; what has been taken goes on. */
  pauseReading(ms: number): void
  /** Seconds without a packet after which the client counts as gone; 0 never. */
  setKeepAlive(seconds: number): void
  /** Sends what is queued, then ends; `isGone`: the client does not wait for anything. Idempotent. */
  close(isGone: boolean): void
}

/** Services that all sessions of a server share. */
export interface SessionServices extends FlowServices {
  readonly log: RateLimitedLog
  readonly nextClientId: () => string
  /** For connections that begin now. */
  readonly packetBytesMax: () => number
  readonly rules: () => MqttRules
  readonly events: ClientEvents
  readonly flapping: Flapping
  readonly system: SystemTopics
  readonly admission: AdmissionPort
  readonly rates: Rates
  readonly bans: Bans
  readonly security: Authenticator
  readonly onConnected: (session: MqttSession) => void
  /** `detached` resolves when the owner of the session knows; undefined: there is nothing that it has to be told. */
  readonly onClosed: (session: MqttSession, detached: Promise<void> | undefined) => void
}

type State = 'waiting' | 'connecting' | 'connected' | 'closed'

export interface CloseOptions {
  /** Told to the client where its version can be told. */
  readonly reasonCode: number
  readonly reason: string
  readonly publishWill: boolean
  readonly expirySeconds?: number | undefined
  /** The client closed by itself, so nothing is sent. */
  readonly silent?: boolean
  /** `host:port` that the client shall use instead. */
  readonly server?: string
}

const ACK_BYTES = 4

const OPEN = { reason: '', reasonCode: 0 }

export class MqttSession implements PacketSink, OtherSide {
  readonly transport: Transport
  readonly services: SessionServices
  version: ProtocolVersion = 4
  clientId = ''
  /** The client wants to be told reasons in words. [MQTT-3.1.2-29] */
  explains = false
  /** The largest packet that the client takes. */
  packetBytesMax = Number.MAX_SAFE_INTEGER
  /** That CONNECT named. */
  authenticationMethod: string | undefined
  /** Why it ended, while it is being closed. */
  ending: { readonly reason: string; readonly reasonCode: number } = OPEN
  #answer: ((data: Buffer | undefined) => void) | undefined
  #state: State = 'waiting'
  /** Only while connected. */
  #connected: Connected | undefined

  constructor(transport: Transport, services: SessionServices) {
    this.transport = transport
    this.services = services
  }

  get outbox(): Outbox {
    return this.transport.outbox
  }

  /** While the broker is short of memory little may wait for a client. */
  get limits(): OutboundLimits {
    const { admission, policy } = this.services
    const { unsentBytesMax, waitingBytesMax } = policy()
    return admission.isOutOfMemory
      ? { unsentBytesMax: PENDING_BYTES_USUAL, waitingBytesMax }
      : { unsentBytesMax, waitingBytesMax }
  }

  setReading(reading: boolean): void {
    this.transport.setReading(reading)
  }

  pauseReading(ms: number): void {
    this.transport.pauseReading(ms)
  }

  overflowed(): void {
    const reason = 'too slow: too many messages wait for the client'
    this.close({ reasonCode: ReasonCode.quotaExceeded, reason, publishWill: true })
  }

  get state(): State {
    return this.#state
  }

  get connected(): Connected | undefined {
    return this.#connected
  }

  /** Messages of the client so far. */
  get published(): number {
    return this.#connected?.published ?? 0
  }

  /** Counts the client's packets since the last call; answers for how long not to read it, ms. */
  spend(sent: Sent): number {
    const { connected, services } = this
    if (connected === undefined) return 0
    const waitMs = connected.spend(sent)
    if (waitMs > 0 && services.policy().disconnectsExcess) {
      const reason = 'more messages or bytes than it may send'
      this.close({ reasonCode: ReasonCode.messageRateTooHigh, reason, publishWill: true })
      return 0
    }
    const isPublisher = sent.messages > 0 && services.admission.isOutOfMemory
    return isPublisher ? Math.max(waitMs, MEMORY_WAIT_MS) : waitMs
  }

  /** Called about every second. */
  checkPace(nowMs: number): void {
    const { events, log, clock } = this.services
    const until = this.connected?.until
    if (until !== undefined && until <= clock.wallMs())
      this.revoke('what it came in by has expired')
    const change = this.#connected?.checkPace(nowMs)
    if (change === undefined) return
    events.pace(this, change)
    if (change !== 'slow') return
    const fields = { errId: 'MQTT_SLOW_CLIENT', client: this.clientId, reason: 'it is behind' }
    log.warn(fields, 'a client is slow to take what it is sent')
  }

  publish(view: PublishView): void {
    this.services.totals.packetsIn++
    this.#requireConnected()
    if (view.qos > 0) this.transport.countAnswer(ACK_BYTES)
    this.#connected?.inbound.publish(view)
  }

  acknowledge(type: AckType, packetId: number, reasonCode: number): void {
    this.services.totals.packetsIn++
    this.#requireConnected()
    if (this.#connected === undefined) return
    if (type === PacketType.pubrec || type === PacketType.pubrel) {
      this.transport.countAnswer(ACK_BYTES)
    }
    if (type === PacketType.pubrel) this.#connected.inbound.release(packetId)
    else this.#connected.outbound.acknowledged(type, packetId, reasonCode)
  }

  packet(packet: Packet): void {
    this.services.totals.packetsIn++
    if (this.#state === 'closed') return
    if (packet.kind !== 'auth' && packet.kind !== 'disconnect') this.#requireConnected()
    const handle = handlers[packet.kind] as
      | ((session: MqttSession, packet: Packet) => void)
      | undefined
    if (handle === undefined)
      throw violation('[MQTT-4.13.1-1]', `a client may not send ${packet.kind}`)
    handle(this, packet)
  }

  /** Until CONNACK a client may go on with its authentication, or leave. [MQTT-3.1.2-30] */
  #requireConnected(): void {
    if (this.#state !== 'connecting') return
    throw violation('[MQTT-3.1.2-30]', 'a packet that must not come before CONNACK')
  }

  /** The client owes an answer to its method of authentication. */
  get isChallenged(): boolean {
    return this.#answer !== undefined
  }

  /** Sends what the method of authentication asks; resolves with what the client answers, if it does. */
  challenge(properties: Properties): Promise<Buffer | undefined> {
    return new Promise((resolve) => {
      if (this.#state === 'closed') return
      this.#answer = resolve
      this.send({ kind: 'auth', reasonCode: ReasonCode.continueAuthentication, properties })
      if (this.#state === 'connecting') this.transport.setReading(true)
    })
  }

  answered(data: Buffer | undefined): void {
    const answer = this.#answer
    this.#answer = undefined
    if (this.#state === 'connecting') this.transport.setReading(false)
    answer?.(data)
  }

  beginConnecting(clientId: string): void {
    this.#state = 'connecting'
    this.clientId = clientId
  }

  /** False: the client has gone in the meantime. */
  finishConnecting(connected: Connected): boolean {
    if (this.#state !== 'connecting') return false
    this.#state = 'connected'
    this.#connected = connected
    this.services.onConnected(this)
    return true
  }

  /** Notes how CONNECT wants to be answered, also when it is refused. */
  heard({ version, properties }: ConnectPacket): void {
    this.version = version
    this.explains = version === 5 && properties.requestProblemInformation !== false
    this.authenticationMethod = properties.authenticationMethod
    this.packetBytesMax = properties.maximumPacketSize ?? Number.MAX_SAFE_INTEGER
  }

  #cannotSay(packet: Packet): void {
    const reason = 'the client takes no packet as large as the answer'
    // Before CONNACK there is no DISCONNECT. [MQTT-3.14.0-1]
    const silent = packet.kind === 'connack'
    this.close({ reasonCode: ReasonCode.packetTooLarge, reason, publishWill: true, silent })
  }

  /** Seconds that the session outlives its connection, of those asked for. */
  expiryOf(asked: number): number {
    return Math.min(asked, this.services.policy().sessionExpiryMaxSeconds ?? asked)
  }

  send(packet: Packet): void {
    if (this.#state === 'closed') return
    let bytes = encode(packet, this.version)
    if (bytes.length > this.packetBytesMax && 'properties' in packet) {
      // Words are left out before anything else. [MQTT-3.2.2-19] [MQTT-3.14.2-3]
      const { reasonString: _, ...properties } = packet.properties
      bytes = encode({ ...packet, properties } as Packet, this.version)
    }
    if (bytes.length > this.packetBytesMax) {
      // [MQTT-3.1.2-24] The client could not tell what has become of it.
      if (packet.kind !== 'disconnect') this.#cannotSay(packet)
      return
    }
    // The client waits for it, and for nothing else.
    if (packet.kind === 'connack') this.transport.outbox.writeNow(bytes)
    else this.transport.outbox.slice(bytes, 0, bytes.length)
    this.transport.countAnswer(bytes.length)
  }

  /** Live messages, from the core. */
  deliver(message: Message, subscriptions: readonly Subscription[]): void {
    this.#connected?.outbound.deliver(message, subscriptions)
  }

  /** Delivers a message of a shared subscription, from the core. */
  deliverShared(delivery: GroupDelivery, done: () => void): void {
    this.#connected?.outbound.deliverShared(delivery, done)
  }

  /** Messages of the inbox, from the core. */
  push(deliveries: readonly Delivery[]): void {
    this.#connected?.outbound.push(deliveries)
  }

  /** Checks the client's will and subscriptions after its rights have changed. */
  checkAccess(): void {
    const { connected } = this
    if (connected?.access === undefined) return
    const { access, session } = connected
    // Most changes are about other users.
    if (connected.checkedRules === access.rules) return
    connected.checkedRules = access.rules
    const will = session.will?.message
    if (will !== undefined && !mayPublish(access, unqualified(will.address), will)) {
      // The session's owner knows no rights, and only the end of the connection takes a will from it.
      const reason = 'it may not publish its will any more'
      this.close({ reasonCode: ReasonCode.notAuthorized, reason, publishWill: false })
    } else if (forbiddenOf(session, access).length > 0) {
      this.revoke('it may not subscribe any more to what it is subscribed to')
    }
  }

  /** Somebody who manages the broker wants the client gone. */
  checkBan(): void {
    const { connected, clientId, transport } = this
    if (connected === undefined) return
    const visitor = { clientId, user: connected.user, address: transport.peer.address }
    if (!this.services.bans.isBanned(visitor)) return
    const reasonCode = ReasonCode.administrativeAction
    this.close({ reasonCode, reason: 'the client is banned', publishWill: true })
  }

  revoke(reason: string, { publishWill = true } = {}): void {
    this.close({ reasonCode: ReasonCode.notAuthorized, reason, publishWill })
  }

  /** Another connection has the session. [MQTT-3.1.4-3] */
  evicted(): void {
    const reasonCode = ReasonCode.sessionTakenOver
    this.close({ reasonCode, reason: 'another connection has the session', publishWill: true })
  }

  /** The client broke a rule of the protocol. */
  violated(error: MqttError): void {
    const { reasonCode, message: reason } = error
    this.services.log.warn(
      {
        errId: 'MQTT_PROTOCOL_ERROR',
        client: this.clientId,
        remote: this.transport.remote,
        reason,
      },
      'closing a connection that broke the protocol',
    )
    if (this.#state === 'waiting' || this.#state === 'connecting') {
      // Before MQTT 5 there is no return code for a CONNECT that breaks the rules. [MQTT 3.1.1 MQTT-3.1.4-1]
      const canSay = this.version === 5 || reasonCode === ReasonCode.unsupportedProtocolVersion
      if (canSay) this.refuse(reasonCode, { reason })
      else this.#end(undefined)
    } else this.close({ reasonCode, reason, publishWill: true })
  }

  /** The broker cannot do what the client needs. */
  failed(error: unknown): void {
    if (this.#state === 'closed') return
    const reason = error instanceof Error ? error.message : String(error)
    this.services.log.warn(
      { errId: 'MQTT_SESSION_FAILED', client: this.clientId, reason },
      'closing',
    )
    const told = error instanceof BrokerError ? reason : 'the broker failed'
    this.close({ reasonCode: reasonOf(error), reason: told, publishWill: true })
  }

  /**
   * Closes without an answer to CONNECT, as the specification lets a server do, for what another broker, or this one a
   * moment later, would do: clients in wide use try again when a connection ends, and never after a CONNACK that refuses.
   */
  turnAway(reasonCode: number, reason: string): void {
    this.close({ reasonCode, reason, publishWill: false })
  }

  /** Answers CONNECT with a reason, and closes. */
  refuse(reasonCode: number, more: { reason?: string } = {}): void {
    if (this.#state === 'closed') return
    const properties = this.#told(more)
    this.send({ kind: 'connack', sessionPresent: false, reasonCode, properties })
    this.#end(undefined)
  }

  close(options: CloseOptions): void {
    if (this.#state === 'closed') return
    this.ending = options
    const isGone = options.silent === true
    const connected = this.#connected
    if (connected === undefined) {
      this.#end(undefined, isGone)
      return
    }
    if (this.version === 5 && !isGone) {
      const properties = this.#told(options)
      this.send({ kind: 'disconnect', reasonCode: options.reasonCode, properties })
    }
    connected.leave()
    const { publishWill, expirySeconds } = options
    const { session } = connected
    const how = { publishWill, expirySeconds }
    this.#end(session.detachNow(how) ? undefined : session.detach(how), isGone)
  }

  /** Reasons in words for those who ask for them, and where to go instead. */
  #told({ server, reason }: { server?: string | undefined; reason?: string }): Properties {
    return {
      ...(server !== undefined && { serverReference: server }),
      ...(reason !== undefined && this.explains && { reasonString: reason }),
    }
  }

  #end(detached: Promise<void> | undefined, isGone = false): void {
    this.services.onClosed(this, detached)
    this.#state = 'closed'
    this.#connected = undefined
    this.transport.close(isGone)
  }
}
