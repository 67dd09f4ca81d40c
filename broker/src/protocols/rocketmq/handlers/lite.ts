/** Lite topics over Remoting: subscriptions, and messages under a lease. They are acknowledged like those of any pop. */
import {
  type Answer,
  authorize,
  type Call,
  clientIdOf,
  jsonBody,
  numberField,
  textField,
} from '../call.ts'
import { parseProperties, readOne } from '../codec/stored-message.ts'
import { RocketMqError } from '../errors.ts'
import { GROUP_CHARACTERS_MAX } from '../limits.ts'
import { type Beginning, liteName, subscribeLite } from '../lite.ts'
import type { LiteChange } from '../lite-subscriptions.ts'
import { encodeProperties } from '../mapping.ts'
import { isName, retryTopicOf } from '../names.ts'
import { PROPERTY } from '../packets.ts'
import { type Received, receiveLite, stillWanted } from '../receive.ts'
import { encodeMessages } from '../shards/partitions.ts'
import { popAnswer, wantedIn } from './pops.ts'
import { knownTopic } from './topics.ts'

interface Subscription {
  readonly action?: unknown
  readonly clientId?: unknown
  readonly group?: unknown
  readonly topic?: unknown
  readonly liteTopicSet?: unknown
  readonly offsetOption?: { readonly type?: unknown; readonly value?: unknown } | null
}

const ACTIONS = new Map<unknown, LiteChange['action']>([
  ['PARTIAL_ADD', 'add'],
  ['PARTIAL_REMOVE', 'remove'],
  ['COMPLETE_ADD', 'replace'],
  ['COMPLETE_REMOVE', 'end'],
])
const POLICY = { min: 1, max: 2 } as const
/** Apache's client sends one in a request. */
const SUBSCRIPTIONS_MAX = 64

export async function liteSubscription(call: Call): Promise<Answer> {
  const { subscriptionSet: all } = jsonBody<{ subscriptionSet?: unknown }>(call)
  if (!Array.isArray(all) || all.length === 0 || all.length > SUBSCRIPTIONS_MAX) {
    const why = `a request has 1 to ${SUBSCRIPTIONS_MAX} subscriptions`
    throw new RocketMqError('invalidParameter', why)
  }
  const wishes = all.map((each: Subscription | null) => wishIn(call, each ?? {}))
  for (const wish of wishes) await subscribeLite(call.services, wish)
  return {}
}

/** Throws RocketMqError: invalidParameter, noPermission, topicNotExist. */
function wishIn(call: Call, { topic, group, liteTopicSet = [], ...given }: Subscription) {
  const action = ACTIONS.get(given.action)
  const isNamed =
    typeof topic === 'string' && typeof group === 'string' && isName(group, GROUP_CHARACTERS_MAX)
  if (!isNamed || action === undefined || !Array.isArray(liteTopicSet)) {
    const why = 'a subscription has an action, a group, a topic and a list of lite topics'
    throw new RocketMqError('invalidParameter', why)
  }
  authorize(call, 'read', topic)
  authorize(call, 'read', retryTopicOf(group))
  return {
    clientId: clientIdOf(given.clientId),
    action,
    group,
    topic: knownTopic(call, topic),
    lites: liteTopicSet.map(liteName),
    at: beginningOf(given),
  }
}

function beginningOf({ offsetOption }: Subscription): Beginning | undefined {
  const { type, value: given } = offsetOption ?? {}
  const value = Number.isInteger(given) ? Math.max(0, given as number) : 0
  if (type === 'OFFSET') return { offset: value }
  if (type === 'TAIL_N') return { tail: value }
  if (type === 'TIMESTAMP') return { timestamp: value }
  if (type === 'POLICY' && value === POLICY.min) return { offset: 0 }
  return type === 'POLICY' && value === POLICY.max ? { tail: 0 } : undefined
}

/** Each lite topic comes in order, as Apache's broker gives it. */
export async function popLite(call: Call): Promise<Answer> {
  const { services } = call
  const clientId = clientIdOf(textField(call, 'clientId'))
  const asked = wantedIn(call, numberField(call, 'invisibleTime'), 'maxMsgNum')
  const wanted = { ...asked, isOrdered: true }
  const leased = await receiveLite(services, clientId, wanted)
  const received = stillWanted(services, { ...wanted, clientId }, leased)
  const answer = popAnswer(call, wanted, received.map(withLiteQueue))
  const orderCountInfo = received.map(({ count }) => count - 1).join(';')
  return { ...answer, fields: { ...answer.fields, orderCountInfo } }
}

/** The client makes the handle of a message from these two properties, so they come first and are never cut off. */
function withLiteQueue({ bytes, lite, offset }: Received): Pick<Received, 'bytes'> {
  const message = readOne(bytes)
  const own = {
    [PROPERTY.liteQueue]: `%LMQ%$${message.topic}$${lite}`,
    [PROPERTY.liteOffset]: String(offset),
  }
  const others = parseProperties(Buffer.from(message.properties).toString()).filter(
    ([name]) => !Object.hasOwn(own, name),
  )
  const properties = encodeProperties([...Object.entries(own), ...others])
  return { bytes: encodeMessages([{ ...message, properties }]) }
}
