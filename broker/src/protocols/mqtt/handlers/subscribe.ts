/** SUBSCRIBE: answers when no publish acknowledged from then on can miss the subscriber, then sends what is retained. */

import { isShared, plainFilter } from '../../../core/groups/shared-filter.ts'
import type { Message, Subscription } from '../../../core/message.ts'
import { effectiveQos } from '../../../core/message.ts'
import { filterMatches } from '../../../core/messaging.ts'
import { qualifiedFilter } from '../../../core/tenants.ts'
import type { Connected } from '../connected.ts'
import { ruledFilter, toSubscription } from '../mapping.ts'
import { ReasonCode, type SubscribePacket, type SubscriptionRequest } from '../packets.ts'
import { isFilter } from '../rewrite.ts'
import type { MqttSession } from '../session.ts'

export function handleSubscribe(session: MqttSession, packet: SubscribePacket): void {
  session.connected?.changes.take(packet)
}

const EXCLUSIVE = '$exclusive/'

/** Reasons for the first filter that was refused. */
const REASONS: Readonly<Record<number, string>> = {
  [ReasonCode.notAuthorized]: 'the client may not subscribe to this filter',
  [ReasonCode.quotaExceeded]: 'another session has this filter for itself',
  [ReasonCode.topicFilterInvalid]: 'this filter cannot be had',
  [ReasonCode.unspecifiedError]: 'the session cannot be reached',
}

/** A filter of the request, as it is kept. */
interface Asked {
  readonly request: SubscriptionRequest
  readonly subscription: Subscription
  /** Nobody else may have it. */
  readonly isExclusive: boolean
  refusal: number | undefined
}

/** Resolves when all of them are answered; retained messages come afterwards. */
export function subscribe(
  session: MqttSession,
  connected: Connected,
  packets: readonly SubscribePacket[],
): Promise<void> {
  return connected.session.readingRetained(() => subscribeAndAnswer(session, connected, packets))
}

async function subscribeAndAnswer(
  session: MqttSession,
  connected: Connected,
  packets: readonly SubscribePacket[],
): Promise<void> {
  const asked = packets.map((packet) => askedBy(session, connected, packet))
  const all = asked.flat()
  if (connected.session.durable && session.services.messaging.isStorageExhausted) {
    for (const each of all) each.refusal ??= ReasonCode.quotaExceeded
  }
  if (all.some(({ isExclusive }) => isExclusive)) {
    await claim(session, connected, all)
    // A change of rules meanwhile has not seen these subscriptions.
    for (const each of all) {
      const { filter, qos } = each.subscription
      if (each.refusal !== undefined) continue
      const isDenied = connected.access?.maySubscribe(ruledFilter(filter), qos) === false
      if (isDenied) each.refusal = ReasonCode.notAuthorized
    }
  }
  const accepted = all.filter(({ refusal }) => refusal === undefined)
  const fresh = new Map<Asked, boolean>()
  try {
    const wanted = accepted.map(({ subscription }) => subscription)
    if (wanted.length > 0) {
      const existed = await connected.session.subscribe(wanted)
      for (const [index, each] of accepted.entries()) fresh.set(each, existed[index] !== true)
    }
    await confirmClaims(session, connected, accepted)
  } catch (error) {
    // The subscriptions may hold all the same, so a refusal would be untrue.
    session.failed(error)
    return
  }
  for (const [index, { packetId }] of packets.entries()) {
    answer(session, packetId, asked[index] ?? [])
  }
  void connected.session.readingRetained(() => sendAllRetained(session, connected, fresh))
}

function askedBy(session: MqttSession, connected: Connected, packet: SubscribePacket): Asked[] {
  const identifier = packet.properties.subscriptionIdentifiers?.[0] ?? 0
  return packet.subscriptions.map((request) => {
    const { filter, isExclusive } = filterOf(connected, request.filter)
    const inTenant = { ...request, filter: qualifiedFilter(connected.tenant, filter) }
    if (connected.connect.isBridge === true) {
      // A bridge would carry its own messages back, and could not keep what is retained.
      inTenant.noLocal = !isShared(filter)
      inTenant.retainAsPublished = true
    }
    const subscription = toSubscription(inTenant, identifier)
    const refusal = refusalOf(session, connected, { filter, isExclusive, qos: request.qos })
    return { request, subscription, isExclusive, refusal }
  })
}

function answer(session: MqttSession, packetId: number, asked: readonly Asked[]): void {
  const reasonCodes = asked.map(({ refusal, request }) => refusal ?? request.qos)
  const reasonString = REASONS[reasonCodes.find((code) => code >= ReasonCode.unspecifiedError) ?? 0]
  const properties = session.explains && reasonString !== undefined ? { reasonString } : {}
  session.send({ kind: 'suback', packetId, reasonCodes, properties })
}

/** `fresh`: whether the client did not have the filter before. */
async function sendAllRetained(
  session: MqttSession,
  connected: Connected,
  fresh: ReadonlyMap<Asked, boolean>,
): Promise<void> {
  for (const [{ request, subscription, refusal }, isNew] of fresh) {
    // [MQTT 5.0 section 4.8.2]: none for a shared subscription.
    if (refusal !== undefined || isShared(subscription.filter)) continue
    const { retainHandling } = request
    await sendRetained(session, connected, { subscription, retainHandling, isNew })
  }
}

/** That the client asks for a subscription that nobody else may have. */
export function isExclusive(asked: string): boolean {
  return asked.startsWith(EXCLUSIVE)
}

/** Filter of a client, as this broker names it. */
export function filterOf(
  { rewriter }: Connected,
  asked: string,
): { readonly filter: string; readonly isExclusive: boolean } {
  const filter = rewriter.filter(asked)
  if (!isExclusive(filter)) return { filter, isExclusive: false }
  return { filter: filter.slice(EXCLUSIVE.length), isExclusive: true }
}

/** A reason not to accept the filter. The codec has checked the form of what the client sent. */
function refusalOf(
  session: MqttSession,
  { access }: Connected,
  { filter, isExclusive, qos }: { filter: string; isExclusive: boolean; qos: number },
): number | undefined {
  const isOff = isExclusive && !session.services.policy().hasExclusive
  if (isOff || !isFilter(filter)) return ReasonCode.topicFilterInvalid
  const isAllowed = access?.maySubscribe(plainFilter(filter), qos) !== false
  return isAllowed ? undefined : ReasonCode.notAuthorized
}

/** An exclusive subscription is claimed first, so that two who ask at once do not both get it. */
async function claim(
  session: MqttSession,
  connected: Connected,
  asked: readonly Asked[],
): Promise<void> {
  const { messaging } = session.services
  for (const each of asked) {
    if (!each.isExclusive || each.refusal !== undefined) continue
    const { filter } = each.subscription
    try {
      const isMine = await messaging.claim(filter, connected.session.name, filter)
      if (!isMine) each.refusal = ReasonCode.quotaExceeded
    } catch {
      each.refusal = ReasonCode.unspecifiedError
    }
  }
}

/** Somebody who asked before this session was subscribed may have found the claim unused. */
async function confirmClaims(
  session: MqttSession,
  connected: Connected,
  accepted: readonly Asked[],
): Promise<void> {
  const exclusive = accepted.filter(({ isExclusive }) => isExclusive)
  await claim(session, connected, exclusive)
  const lost = exclusive.flatMap(({ refusal, subscription }) =>
    refusal === undefined ? [] : [subscription.filter],
  )
  if (lost.length > 0) await connected.session.unsubscribe(lost)
}

/** [MQTT-3.3.1-8] Retained messages keep their flag for a new subscription. */
export async function sendRetained(
  session: MqttSession,
  connected: Connected,
  { subscription, retainHandling, isNew }: Fresh,
): Promise<void> {
  if (retainHandling === 2 || (retainHandling === 1 && !isNew)) return
  try {
    const { messaging, system, nextToken } = session.services
    const send = (kept: readonly Message[]) =>
      sendKept(connected, kept, { subscription, nextToken })
    const { filter } = subscription
    if (filter.startsWith('$SYS/')) {
      const said = system.current().filter(({ address }) => filterMatches(filter, address))
      await send(said)
    }
    await messaging.retainedPages(filter, (kept) => {
      // Each SUBSCRIBE would add a page, whether the client reads or not.
      if (connected.outbound.isOverfull) return { room: hasCaughtUp(session, connected) }
      return send(kept).then(() => hasCaughtUp(session, connected))
    })
  } catch (error) {
    session.failed(error)
  }
}

async function sendKept(
  connected: Connected,
  kept: readonly Message[],
  { subscription, nextToken }: { subscription: Subscription; nextToken: () => string },
): Promise<void> {
  const identifiers = subscription.identifier === 0 ? [] : [subscription.identifier]
  const durable: { message: Message; identifiers: readonly number[] }[] = []
  for (const stored of connected.session.newestRetained(kept)) {
    const qos = effectiveQos(stored, [subscription])
    const message: Message = { ...stored, qos, retain: true, token: qos === 2 ? nextToken() : '' }
    if (qos > 0 && connected.session.durable) durable.push({ message, identifiers })
    else connected.outbound.sendLive(message, { qos, retain: true, identifiers })
  }
  if (durable.length > 0) await connected.session.enqueue(durable)
}

/** More is only found when the client has taken most of what was sent. False: it is gone. */
async function hasCaughtUp(session: MqttSession, { outbound }: Connected): Promise<boolean> {
  const { clock } = session.services
  while (session.state === 'connected' && outbound.isBehind) {
    await new Promise<void>((resolve) => clock.after(BEHIND_LOOK_MS, resolve))
  }
  return session.state === 'connected'
}

const BEHIND_LOOK_MS = 5

interface Fresh {
  readonly subscription: Subscription
  readonly retainHandling: 0 | 1 | 2
  readonly isNew: boolean
}
