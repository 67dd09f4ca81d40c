/**
 * One connection of a bridge, from CONNECT to its end. It is a client to the other broker, and to this cluster a
 * durable session: what is taken from the other side is acknowledged to it when it is safe here, what waits for the
 * other side is acknowledged here when that side has it. The states of both directions are those of our own
 * clients' connections, seen from the other end.
 */

import type { AttachedSession } from '../../../core/attached-session.ts'
import { plainFilter } from '../../../core/groups/shared-filter.ts'
import { type Message, ownCopy, type Subscription } from '../../../core/message.ts'
import { filterMatches, type Messaging } from '../../../core/messaging.ts'
import type { Clock, Timer } from '../../../core/ports/clock.ts'
import type { Delivery } from '../../../core/ports/connections.ts'
import { Latencies } from '../../../core/ports/telemetry.ts'
import { encode } from '../codec/encode.ts'
import type { PacketSink, PublishView } from '../codec/packet-reader.ts'
import { foreignTopic, type SharedHeaders } from '../foreign-properties.ts'
import { Inbound } from '../inbound.ts'
import { RECEIVE_MAXIMUM, TOPIC_ALIAS_MAXIMUM, WINDOW_3X, WINDOW_MAX } from '../limits.ts'
import { fitsText, PROTOCOL } from '../mapping.ts'
import type { OtherSide, QueueReplies } from '../other-side.ts'
import { Outbound, packetIdOf } from '../outbound.ts'
import {
  type AckType,
  type ConnackPacket,
  type ConnectPacket,
  type Packet,
  PacketType,
  ReasonCode,
  type SubackPacket,
  WAITS_FOR_ROOM,
} from '../packets.ts'
import type { MqttPolicy } from '../policy.ts'
import { Totals } from '../totals.ts'
import { BridgeConnection } from './connection.ts'
import { type BridgeDefinition, type BridgeRule, sessionOf } from './definition.ts'
import { entering, hasLooped, leaving } from './path.ts'

export interface BridgeServices {
  readonly messaging: Messaging
  readonly clock: Clock
  readonly policy: () => MqttPolicy
  readonly packetBytesMax: () => number
  readonly clusterId: () => string
  /** Headers of other protocols' messages. */
  readonly shared?: SharedHeaders | undefined
  readonly replies?: QueueReplies | undefined
  readonly nextToken: () => string
}

export interface BridgeCounts {
  received: number
  sent: number
  /** Came back here, or would have been sent where it had been. */
  looped: number
  /** The other side does not take them, no rule is for them, or their topics were too long with the prefix. */
  refused: number
}

export const FOREVER_SECONDS = 0xffff_ffff
/** The owner of every bridge's session: no user of the metadata takes one over. */
export const BRIDGE_USER = '$bridge'

const ANSWER_MS = 10_000
/** A refusal may pass, as that of a side whose storage is full. */
const SUBSCRIBE_AGAIN_MS = 30_000
/** A week: so long may a bridge be away and the other side keeps what waits for it. */
const REMOTE_EXPIRY_SECONDS = 7 * 86_400
/** mosquitto takes so many by default. Before MQTT 5 it cannot say so: it acknowledges more, and drops them. */
const EXACTLY_ONCE_WINDOW_3X = 20
const SUBSCRIBE_ID = 1
const UNSUBSCRIBE_ID = 2
const HALF_OF_IDS = 0x8000
const LIMITS = { unsentBytesMax: 8 * 1024 * 1024, waitingBytesMax: 64 * 1024 * 1024 }

interface Flow {
  readonly session: AttachedSession
  readonly inbound: Inbound
  readonly outbound: Outbound
  /** Lower where the other side takes no more. */
  readonly qosMax: 0 | 1 | 2
  readonly takesRetained: boolean
}

export class Conversation implements PacketSink {
  readonly #definition: BridgeDefinition
  readonly #services: BridgeServices
  readonly #counts: BridgeCounts
  readonly #connection: BridgeConnection
  #connack: ((packet: ConnackPacket) => void) | undefined
  #suback: ((packet: SubackPacket) => void) | undefined
  #unsuback: (() => void) | undefined
  #flow: Flow | undefined
  #again: Timer | undefined
  #lastOffset = 0
  /** The other side has answered a ping since the last request, so no backlog holds up the answer to that. */
  #isCaughtUp = false
  isVersionRefused = false
  /** The other side has lost its session, which it says only once, and ours may still have packet ids of that one. */
  hasStaleIds = false
  onRefusal: (reason: string) => void = () => undefined
  /** The present rules first, then the former ones. */
  readonly #rules: Readonly<Record<'in' | 'out', readonly BridgeRule[]>>

  constructor(definition: BridgeDefinition, services: BridgeServices, counts: BridgeCounts) {
    this.#definition = definition
    this.#services = services
    this.#counts = counts
    this.#rules = {
      in: [...definition.in, ...definition.formerIn],
      out: [...definition.out, ...definition.formerOut],
    }
    const { clock, packetBytesMax } = services
    this.#connection = new BridgeConnection({
      definition,
      clock,
      packetBytesMax: packetBytesMax(),
      sink: this,
    })
  }

  /** Resolves when messages flow; answers the filters that the other side refused. Rejects with the reason. */
  async begin(hasBridgeBit: boolean): Promise<readonly string[]> {
    const connection = this.#connection
    try {
      await connection.open()
      const connect = connectOf(this.#definition, this.#services.packetBytesMax())
      connection.sendBytes(encode({ ...connect, isBridge: hasBridgeBit }, connect.version))
      const connack = await this.#answer<ConnackPacket>((take) => {
        this.#connack = take
      })
      if (connack.reasonCode !== ReasonCode.success) {
        this.isVersionRefused = connack.reasonCode === ReasonCode.unsupportedProtocolVersion
        const text = connack.properties.reasonString ?? ''
        throw new Error(
          `the other side refused: 0x${connack.reasonCode.toString(16)} ${text}`.trim(),
        )
      }
      // [MQTT-3.1.2-21]
      connection.keepAlive(connack.properties.serverKeepAlive ?? this.#definition.keepAliveSeconds)
      this.#flow = await this.#attach(connack)
      connection.resume()
      const refused = await this.#subscribe()
      // The new filters come first, so that no message falls between them and the old ones.
      if (connack.sessionPresent) await this.#unsubscribe()
      this.#flow.session.start()
      return refused
    } catch (error) {
      connection.close(error instanceof Error ? error.message : String(error))
      await this.end()
      throw error
    }
  }

  /** Resolves with the reason when it has ended by itself, or was told to. */
  get ended(): Promise<string> {
    return this.#connection.ended
  }

  /** Tells both sides; resolves when this one knows. */
  async end(): Promise<void> {
    const flow = this.#flow
    this.#flow = undefined
    this.#again?.cancel()
    if (flow !== undefined) {
      this.#connection.send({ kind: 'disconnect', reasonCode: 0, properties: {} })
    }
    this.#connection.close('the bridge was stopped')
    await flow?.session.detach({ publishWill: false, expirySeconds: undefined })
  }

  publish(view: PublishView): void {
    const { inbound } = this.#flow ?? {}
    if (inbound === undefined) return
    this.#counts.received++
    const properties = view.bytes.subarray(view.propertiesStart, view.propertiesEnd)
    const topic = inbound.topicOf(view)
    if (hasLooped(properties, this.#services.clusterId())) {
      this.#counts.looped++
      inbound.pass(view)
    } else if (prefixOf(this.#rules.in, topic) === undefined) {
      // The session there may be that of an earlier bridge of this name, with its filters.
      this.#counts.refused++
      inbound.pass(view)
    } else inbound.publish(view)
  }

  acknowledge(type: AckType, packetId: number, reasonCode: number): void {
    const { inbound, outbound } = this.#flow ?? {}
    if (type === PacketType.pubrel) {
      inbound?.release(packetId)
      return
    }
    // A refused message must not be sent again. [MQTT-4.4.0-2]
    if (reasonCode >= ReasonCode.unspecifiedError && type !== PacketType.pubcomp) {
      this.#counts.refused++
      this.onRefusal(
        `the other side refused a message, which is dropped: 0x${reasonCode.toString(16)}`,
      )
    }
    outbound?.acknowledged(type, packetId, reasonCode)
  }

  packet(packet: Packet): void {
    switch (packet.kind) {
      case 'connack':
        // Later packets need the session first.
        this.#connection.pause()
        this.#connack?.(packet)
        return
      case 'suback':
        this.#suback?.(packet)
        return
      case 'unsuback':
        this.#unsuback?.()
        return
      case 'pingresp':
        this.#isCaughtUp = true
        return
      case 'disconnect': {
        const text = packet.properties.reasonString ?? ''
        const code = packet.reasonCode.toString(16)
        this.#connection.close(`the other side disconnected: 0x${code} ${text}`.trim())
        return
      }
      default:
    }
  }

  async #answer<T>(listen: (take: (packet: T) => void) => void): Promise<T> {
    const connection = this.#connection
    const { clock } = this.#services
    this.#isCaughtUp = false
    // The answer comes behind the messages that have waited there, which may take long on a slow line.
    const check = (): void => {
      const leftMs = ANSWER_MS - connection.silentMs
      if (leftMs > 0 && !this.#isCaughtUp) timer = clock.after(leftMs, check)
      else connection.close('the other side does not answer')
    }
    let timer = clock.after(ANSWER_MS, check)
    try {
      return await new Promise<T>((resolve, reject) => {
        listen(resolve)
        void connection.ended.then((reason) => reject(new Error(reason)))
      })
    } finally {
      timer.cancel()
    }
  }

  async #attach(connack: ConnackPacket): Promise<Flow> {
    const { messaging, clock, policy, nextToken, replies } = this.#services
    const { properties, sessionPresent } = connack
    this.hasStaleIds ||= !sessionPresent
    const connection = this.#connection
    const window = windowOf(this.#definition, connack)
    const packetBytesMax = properties.maximumPacketSize ?? Number.MAX_SAFE_INTEGER
    const latencies = { publish: new Latencies(), delivery: new Latencies() }
    const services = {
      messaging,
      clock,
      policy,
      nextToken,
      replies,
      latencies,
      totals: new Totals(),
    }
    const other = this.#otherSide(packetBytesMax)
    const outbound = new Outbound({ services, to: other, window, aliasesMax: 0 })
    const session = await messaging.attach(attachOptions(this.#definition, window), {
      deliver: (message, subscriptions) => this.#deliver(message, subscriptions),
      push: (deliveries) => this.#push(deliveries),
      deliverShared: (_delivery, done) => done(),
      evicted: () => connection.close('another broker has the bridge'),
    })
    outbound.attach(session)
    const isFresh = this.hasStaleIds
    if (isFresh) {
      for (const packetId of session.incoming.keys()) {
        await session.noteIncoming(packetId, undefined)
      }
      this.hasStaleIds = false
    }
    const rewriter = { topic: (topic: string) => (prefixOf(this.#rules.in, topic) ?? '') + topic }
    const inbound = new Inbound({
      services,
      from: other,
      session,
      access: undefined,
      rewriter,
      isFresh,
      isBroker: true,
      mark: (message) => entering(message, this.#services.clusterId()),
    })
    const takesRetained = properties.retainAvailable !== false
    return { session, inbound, outbound, qosMax: properties.maximumQoS ?? 2, takesRetained }
  }

  #otherSide(packetBytesMax: number): OtherSide {
    const connection = this.#connection
    return {
      outbox: connection.outbox,
      version: this.#definition.protocol,
      packetBytesMax,
      explains: false,
      limits: LIMITS,
      setReading: (reading) => (reading ? connection.resume() : connection.pause()),
      pauseReading: (ms) => connection.pauseReading(ms),
      failed: (error) => connection.close(String(error)),
      overflowed: () => connection.close('too many messages wait for the other side'),
    }
  }

  /** The session at the other side outlives a definition, and its filters with it. */
  async #unsubscribe(): Promise<void> {
    const filters = this.#definition.formerIn.map(({ filter }) => filter)
    if (filters.length === 0) return
    const packetId = UNSUBSCRIBE_ID
    this.#connection.send({ kind: 'unsubscribe', packetId, filters, properties: {} })
    await this.#answer<void>((take) => {
      this.#unsuback = take
    })
  }

  async #subscribe(again?: readonly BridgeRule[]): Promise<readonly string[]> {
    const rules = again ?? this.#definition.in
    const { protocol } = this.#definition
    if (rules.length === 0) return []
    const subscriptions = rules.map(({ filter, qos }) => ({
      filter,
      qos,
      noLocal: true,
      retainAsPublished: true,
      retainHandling: 1 as const,
    }))
    const listen = (take: (packet: SubackPacket) => void): void => {
      this.#suback = take
    }
    // Messages take the ids in turn, so a later request takes the one farthest from theirs. [MQTT-2.2.1-3]
    const packetId = again === undefined ? SUBSCRIBE_ID : packetIdOf(this.#lastOffset + HALF_OF_IDS)
    this.#connection.send({ kind: 'subscribe', packetId, subscriptions, properties: {} })
    // A later answer may lie unread for as long as there is no room here.
    const answer = again === undefined ? this.#answer(listen) : new Promise<SubackPacket>(listen)
    const { reasonCodes } = await answer
    const isRefused = (code: number): boolean => code >= ReasonCode.unspecifiedError
    if (protocol === 5 && reasonCodes.length !== rules.length) throw new Error('a bad SUBACK')
    const refused = rules.filter((_, at) => isRefused(reasonCodes[at] ?? 0))
    if (refused.length > 0) {
      this.#again = this.#services.clock.after(SUBSCRIBE_AGAIN_MS, () => {
        this.#subscribe(refused).catch((error: Error) => this.#connection.close(error.message))
      })
    }
    return refused.map(({ filter }) => filter)
  }

  /** At most once, what is published while both sides are there. */
  #deliver(message: Message, subscriptions: readonly Subscription[]): void {
    const flow = this.#flow
    const sent = flow && this.#outgoing(message, flow)
    if (flow === undefined || sent === undefined) return
    const { dropped } = flow.outbound
    flow.outbound.deliver(sent, subscriptions)
    this.#counts[flow.outbound.dropped > dropped ? 'refused' : 'sent']++
  }

  #push(deliveries: readonly Delivery[]): void {
    const flow = this.#flow
    if (flow === undefined) return
    for (const delivery of deliveries) {
      this.#lastOffset = delivery.offset
      const message = delivery.released ? delivery.message : this.#outgoing(delivery.message, flow)
      if (message === undefined) {
        flow.session.acknowledge(delivery.offset)
        continue
      }
      const { dropped } = flow.outbound
      // No identifiers: those of this side's subscriptions mean nothing there.
      flow.outbound.push([{ ...delivery, message, identifiers: [] }])
      if (!delivery.released) this.#counts[flow.outbound.dropped > dropped ? 'refused' : 'sent']++
    }
  }

  #outgoing(message: Message, { qosMax, takesRetained }: Flow): Message | undefined {
    const { clusterId, shared } = this.#services
    const marked = leaving(message, { cluster: clusterId(), shared })
    if (marked === undefined) {
      this.#counts.looped++
      return undefined
    }
    const qos = Math.min(marked.qos, qosMax) as Message['qos']
    const prefix = prefixOf(this.#rules.out, message.address)
    // The other side would end the connection at a wildcard, and again each time that the message is repeated.
    const topic = message.protocol === PROTOCOL ? message.address : foreignTopic(message.address)
    const address = `${prefix}${topic}`
    if (prefix === undefined || topic === undefined || !fitsText(address)) {
      this.#counts.refused++
      return undefined
    }
    return ownCopy({ ...marked, address, qos, retain: marked.retain && takesRetained })
  }
}

export function attachOptions(definition: BridgeDefinition, window: number) {
  return {
    session: sessionOf(definition),
    cleanStart: false,
    user: BRIDGE_USER,
    ownerOnly: true,
    expirySeconds: FOREVER_SECONDS,
    window,
    will: undefined,
  }
}

function windowOf({ protocol, out, formerOut }: BridgeDefinition, connack: ConnackPacket): number {
  if (protocol === 5) return Math.min(connack.properties.receiveMaximum ?? 0xffff, WINDOW_MAX)
  return [...out, ...formerOut].some(({ qos }) => qos === 2) ? EXACTLY_ONCE_WINDOW_3X : WINDOW_3X
}

/** Prefix of the first rule that fits; undefined: none does. */
function prefixOf(rules: readonly BridgeRule[], topic: string): string | undefined {
  return rules.find(({ filter }) => filterMatches(matchedBy(filter), topic))?.prefix
}

/** Messages of shared and exclusive subscriptions come under their own topics. */
function matchedBy(filter: string): string {
  return filter.startsWith('$') ? plainFilter(filter.replace(/^\$exclusive\//, '')) : filter
}

function connectOf(definition: BridgeDefinition, packetBytesMax: number): ConnectPacket {
  const { protocol, clientId, username, password, keepAliveSeconds } = definition
  return {
    kind: 'connect',
    version: protocol,
    clientId,
    cleanStart: false,
    keepAliveSeconds,
    ...(username !== undefined && { userName: username }),
    ...(password !== undefined && { password: Buffer.from(password) }),
    properties: {
      sessionExpiryInterval: REMOTE_EXPIRY_SECONDS,
      receiveMaximum: RECEIVE_MAXIMUM,
      topicAliasMaximum: TOPIC_ALIAS_MAXIMUM,
      maximumPacketSize: packetBytesMax,
      userProperties: [[WAITS_FOR_ROOM, '']],
    },
  }
}
