/** CONNECT: checks what the codec cannot, attaches the session wherever its shard is, answers. */
import { isUtf8 } from 'node:buffer'
import type { AttachedSession, AttachOptions } from '../../../core/attached-session.ts'
import { BrokerError } from '../../../core/errors.ts'
import { plainFilter } from '../../../core/groups/shared-filter.ts'
import type { Subscription } from '../../../core/message.ts'
import { EXPIRES_AT_ONCE } from '../../../core/sessions/session.ts'
import { qualified, qualifiedFilter } from '../../../core/tenants.ts'
import { homeOf } from '../../../security/access.ts'
import { SESSION_PREFIX } from '../bridge/definition.ts'
import { Connected, type ConnectedOptions, expiryOf, forbiddenOf, windowOf } from '../connected.ts'
import { reasonOf, refusalReason } from '../errors.ts'
import { CLIENT_ID_BYTES_MAX, RECEIVE_MAXIMUM, TOPIC_ALIAS_MAXIMUM } from '../limits.ts'
import { filledIn, toSubscription, toWill } from '../mapping.ts'
import { type ConnectPacket, NO_PROPERTIES, type Properties, ReasonCode } from '../packets.ts'
import { isFilter } from '../rewrite.ts'
import type { MqttSession } from '../session.ts'
import { authenticate, type Identity, willAddress } from './authenticate.ts'
import { sendRetained } from './subscribe.ts'

export function handleConnect(session: MqttSession, packet: ConnectPacket): void {
  // A bridge of mosquitto brings this will unless it is told not to. Nobody may publish there, but it is let in.
  if (
    packet.will !== undefined &&
    packet.will.topic === `$SYS/broker/connection/${packet.clientId}/state`
  )
    delete packet.will
  session.heard(packet)
  const refusal = refusalOf(session, packet)
  if (refusal !== undefined) {
    session.refuse(refusal.reasonCode, { reason: refusal.reason })
    return
  }
  if (!admit(session, packet)) return
  const { address } = session.transport.peer
  if (session.services.bans.isBanned({ clientId: packet.clientId, user: undefined, address })) {
    refuseBanned(session)
    return
  }
  const clientId = packet.clientId === '' ? session.services.nextClientId() : packet.clientId
  session.beginConnecting(clientId)
  connect(session, packet)
  // Most are connected by now.
  if (session.state === 'connecting') session.transport.setReading(false)
}

function admit(session: MqttSession, packet: ConnectPacket): boolean {
  const { admission, log } = session.services
  const refusal = admission.admit(session.transport.peer.listenerName)
  if (refusal === undefined) return true
  const { reason } = refusal
  log.warn(
    { errId: 'MQTT_CONNECTION_REFUSED', client: packet.clientId, reason },
    'a client was not let in',
  )
  const reasonCode = refusalReason(refusal)
  if (refusal.cause === 'throttled') session.turnAway(reasonCode, reason)
  else session.refuse(reasonCode, { reason })
  return false
}

/** Ids that the server gives differ each time, so they do not count. */
function isFlapping(session: MqttSession, clientId: string, tenant: string): boolean {
  if (clientId === '') return false
  const { flapping, events, log } = session.services
  const seen = flapping.connects(qualified(tenant, clientId))
  if (seen === 'in') return false
  if (seen === 'begins') {
    events.flapping(session, qualified(tenant, clientId))
    const fields = {
      errId: 'MQTT_FLAPPING_CLIENT',
      client: clientId,
      reason: 'it connects too often',
    }
    log.warn(fields, 'a client is kept out for a time')
  }
  session.refuse(ReasonCode.banned, { reason: 'the client connects too often' })
  return true
}

interface Refused {
  readonly reasonCode: number
  readonly reason: string
}

function refusalOf(session: MqttSession, packet: ConnectPacket): Refused | undefined {
  const { clientId, version, cleanStart, will, properties } = packet
  const { clientIdentifierNotValid, badAuthenticationMethod, payloadFormatInvalid } = ReasonCode
  // Before MQTT 5 a client without a name has nothing to come back to. [MQTT-3.1.3-8]
  if (clientId === '' && version < 5 && (!cleanStart || version === 3)) {
    return { reasonCode: clientIdentifierNotValid, reason: 'the client identifier is empty' }
  }
  if (
    clientId.length * 3 > CLIENT_ID_BYTES_MAX &&
    Buffer.byteLength(clientId) > CLIENT_ID_BYTES_MAX
  ) {
    return { reasonCode: clientIdentifierNotValid, reason: 'the client identifier is too long' }
  }
  // A client that had the session of a bridge would keep the bridge from running, or take its messages.
  if (clientId.startsWith(SESSION_PREFIX)) {
    return { reasonCode: clientIdentifierNotValid, reason: 'the client identifier is for bridges' }
  }
  // [MQTT-4.12.0-1]
  const method = properties.authenticationMethod
  if (method !== undefined && session.services.security.method(method) === undefined) {
    const reason = 'the authentication method is not known'
    return { reasonCode: badAuthenticationMethod, reason }
  }
  const isText = will?.properties.payloadFormatIndicator === 1
  if (isText && session.services.policy().checksPayloadFormat && !isUtf8(will.payload)) {
    const reason = 'the payload of the will is not the UTF-8 that it is said to be'
    return { reasonCode: payloadFormatInvalid, reason }
  }
  return undefined
}

/** State of a connection that is being made. */
interface Begun {
  /** Set once it counts among the connections of its user and tenant. */
  identity?: Identity
  attached?: AttachedSession
}

/** Most clients are connected when it returns: there is a promise only where somebody has to be waited for. */
function connect(session: MqttSession, packet: ConnectPacket): void {
  const begun: Begun = {}
  const failed = (error: unknown): void => fail(session, error, begun)
  try {
    const found = authenticate(session, packet)
    if (found instanceof Promise) {
      found.then((identity) => enterAs(session, { packet, identity, begun })).catch(failed)
    } else enterAs(session, { packet, identity: found, begun })
  } catch (error) {
    failed(error)
  }
}

function enterAs(
  session: MqttSession,
  what: { packet: ConnectPacket; identity: Identity | undefined; begun: Begun },
): void {
  const { packet, identity, begun } = what
  if (identity === undefined || session.state !== 'connecting') return
  if (!enter(session, packet, identity)) return
  begun.identity = identity
  const { messaging, rules } = session.services
  const options = attachOptionsOf(session, packet, identity)
  if ((options.expirySeconds > 0 || options.will !== undefined) && messaging.isStorageExhausted) {
    refuseForStorage(session)
    // It was let in, and gives its place back.
    fail(session, new BrokerError('UNAVAILABLE', STORAGE_FULL), begun)
    return
  }
  const attached = messaging.attachNow(options, session)
  if (attached !== undefined) begun.attached = attached
  if (attached !== undefined && rules().autoSubscriptions.length === 0) {
    finish(session, { attached, packet, identity })
    return
  }
  const connecting = connectLater(session, { packet, identity, options, begun })
  connecting.catch((error: unknown) => fail(session, error, begun))
}

const STORAGE_FULL = 'storage is full'

/** Older clients have no code for it, and would not try again after a refusal. */
function refuseForStorage(session: MqttSession): void {
  if (session.version === 5) session.refuse(ReasonCode.quotaExceeded, { reason: STORAGE_FULL })
}

async function connectLater(
  session: MqttSession,
  what: { packet: ConnectPacket; identity: Identity; options: AttachOptions; begun: Begun },
): Promise<void> {
  const { packet, identity, options, begun } = what
  begun.attached ??= await session.services.messaging.attach(options, session)
  const { attached } = begun
  const forbidden = forbiddenOf(attached, identity.access)
  if (forbidden.length > 0) await attached.unsubscribe(forbidden)
  const unasked = unaskedOf(session, identity)
  const given = unasked.length > 0 ? await subscribeUnasked(attached, unasked) : NOTHING
  const connected = finish(session, { attached, packet, identity })
  if (connected === undefined) return
  for (const fresh of given) {
    void attached.readingRetained(() => sendRetained(session, connected, fresh))
  }
}

/** Undefined: the client has gone in the meantime. */
function finish(session: MqttSession, options: ConnectedOptions): Connected | undefined {
  const connected = new Connected(session, options)
  if (session.finishConnecting(connected)) {
    acknowledge(session, connected, options.identity.proof)
    return connected
  }
  connected.leave()
  void options.attached.detach({ publishWill: true, expirySeconds: undefined })
  return undefined
}

function fail(session: MqttSession, error: unknown, { identity, attached }: Begun): void {
  const reason = error instanceof Error ? error.message : String(error)
  session.services.log.warn(
    { errId: 'MQTT_CONNECT_FAILED', client: session.clientId, reason },
    'a client could not be connected',
  )
  if (identity !== undefined && session.connected === undefined) {
    session.services.admission.leave(identity.user, homeOf(identity.access))
  }
  const isAnothers = error instanceof BrokerError && error.code === 'REFUSED'
  const reasonCode = isAnothers ? ReasonCode.notAuthorized : reasonOf(error)
  const told = isAnothers ? error.message : 'the session cannot be reached'
  if (isAnothers) session.refuse(reasonCode, { reason: told })
  else session.turnAway(reasonCode, told)
  void attached?.detach({ publishWill: false, expirySeconds: undefined })
}

/** Limits and bans, now that it is known who it is: nobody gets another one's client id banned. */
function enter(session: MqttSession, packet: ConnectPacket, { user, access }: Identity): boolean {
  const { clientId, services, transport } = session
  const { address } = transport.peer
  if (services.bans.isBanned({ clientId, user, address })) {
    refuseBanned(session)
    return false
  }
  if (isFlapping(session, packet.clientId, homeOf(access))) return false
  const refusal = services.admission.enter(user, homeOf(access))
  if (refusal === undefined) return true
  const { reason } = refusal
  const fields = { errId: 'MQTT_CONNECTION_REFUSED', client: clientId, reason }
  services.log.warn(fields, 'a client was not let in')
  session.refuse(refusalReason(refusal), { reason })
  return false
}

function refuseBanned(session: MqttSession): void {
  const { clientId: client, services, transport } = session
  const fields = { errId: 'MQTT_CLIENT_BANNED', client, reason: 'it is banned' }
  services.log.warn({ ...fields, remote: transport.remote }, 'a client was not let in')
  session.refuse(ReasonCode.banned, { reason: 'the client is banned' })
}

function attachOptionsOf(
  session: MqttSession,
  packet: ConnectPacket,
  { user, owner, access }: Identity,
): AttachOptions {
  const { clock, policy, nextToken } = session.services
  const { cleanStart, will } = packet
  const tenant = homeOf(access)
  const name = qualified(tenant, session.clientId)
  return {
    session: name,
    cleanStart,
    user: owner,
    ownerOnly: policy().keepsOwner,
    expirySeconds: session.expiryOf(expiryOf(packet)),
    window: windowOf(packet),
    will:
      will &&
      toWill(
        { ...will, topic: qualified(tenant, willAddress(session, user, will)) },
        { publisher: name, nowMs: clock.wallMs(), nextToken },
      ),
  }
}

function acknowledge(session: MqttSession, connected: Connected, proof: Properties): void {
  const { connect, session: attached } = connected
  const keepAliveSeconds = keepAliveOf(session, connect)
  session.transport.setKeepAlive(keepAliveSeconds)
  const properties =
    connect.version === 5
      ? { ...offered(session, connected, keepAliveSeconds), ...proof }
      : NO_PROPERTIES
  const sessionPresent = attached.present
  session.send({ kind: 'connack', sessionPresent, reasonCode: ReasonCode.success, properties })
  attached.start()
  session.transport.setReading(true)
}

interface Unasked {
  readonly subscription: Subscription
  readonly retainHandling: 0 | 1 | 2
}

const NOTHING: readonly (Unasked & { readonly isNew: boolean })[] = []

/** Subscriptions that operators want every client to have, as far as it may. */
function unaskedOf(
  { services, clientId }: MqttSession,
  { user, access }: Identity,
): readonly Unasked[] {
  const { autoSubscriptions } = services.rules()
  if (autoSubscriptions.length === 0) return NOTHING
  const names = { '%c': clientId, '%u': user }
  return autoSubscriptions.flatMap((rule) => {
    const filter = filledIn(rule.topic, names)
    const subscription = toSubscription(
      { ...rule, filter: qualifiedFilter(homeOf(access), filter) },
      0,
    )
    const may = isFilter(filter) && access?.maySubscribe(plainFilter(filter), rule.qos) !== false
    return may ? [{ subscription, retainHandling: rule.retainHandling }] : []
  })
}

async function subscribeUnasked(
  attached: AttachedSession,
  wanted: readonly Unasked[],
): Promise<typeof NOTHING> {
  const had = new Map(attached.subscriptions().map((own) => [own.filter, own]))
  const given = wanted.map((each) => {
    const own = had.get(each.subscription.filter)
    // A client that finds its session does not subscribe again, so it keeps the better subscription that it asked for.
    const isBetter = own !== undefined && (own.qos > each.subscription.qos || own.identifier !== 0)
    return isBetter ? { ...each, subscription: own.plain } : each
  })
  const existed = await attached.subscribe(given.map(({ subscription }) => subscription))
  return given.map((each, index) => ({ ...each, isNew: existed[index] !== true }))
}

/** [MQTT-3.2.2-21] */
function keepAliveOf({ services }: MqttSession, packet: ConnectPacket): number {
  const { keepAliveMaxSeconds: most } = services.policy()
  const asked = packet.keepAliveSeconds
  if (packet.version < 5 || most === null) return asked
  return asked === 0 || asked > most ? most : asked
}

function offered(
  session: MqttSession,
  { connect, expirySeconds, user }: Connected,
  keepAliveSeconds: number,
): Properties {
  const { properties, clientId } = connect
  const asked = properties.sessionExpiryInterval ?? EXPIRES_AT_ONCE
  const { responseInformation: template } = session.services.policy()
  const asksResponses = properties.requestResponseInformation === true
  const responses = asksResponses && template !== null
  const names = { '%c': session.clientId, '%u': user }
  return {
    receiveMaximum: RECEIVE_MAXIMUM,
    topicAliasMaximum: TOPIC_ALIAS_MAXIMUM,
    maximumPacketSize: session.transport.packetBytesMax,
    sharedSubscriptionAvailable: true,
    ...(expirySeconds !== asked && { sessionExpiryInterval: expirySeconds }),
    ...(keepAliveSeconds !== connect.keepAliveSeconds && { serverKeepAlive: keepAliveSeconds }),
    ...(clientId === '' && { assignedClientIdentifier: session.clientId }),
    ...(responses && { responseInformation: filledIn(template, names) }),
  }
}
