/** Targets of links on which clients send: where each of their messages goes. [AMQP 1.0 section 3.5.4] */
import type { Routing } from '../../core/exchanges/exchanges.ts'
import { mayPublish, mayUseKey, ownAddressIn } from '../shared/exchange-rights.ts'
import { DIRECT_REPLIES } from '../shared/reply-to.ts'
import {
  addressOf,
  dynamicAt,
  type Node,
  nodeAt,
  TOPICS,
  type Wanted,
  wantedBy,
} from './addresses.ts'
import type { Place } from './annotations.ts'
import type { Endpoint } from './endpoint.ts'
import { Amqp10Error } from './errors.ts'
import { copiesIn, plainOf, routedBy, type SentMessage } from './mapping.ts'
import type { CompositeOf } from './packets.ts'
import { authorize, ensureQueue, existingQueue, makeOwnQueue, refused } from './queues.ts'

export interface ResolvedTarget {
  /** The terminus as the client is told. */
  readonly terminus: CompositeOf<'target'>
  /** Undefined: each message names its own. */
  readonly node: Node | undefined
  /** A queue that goes with the link. */
  readonly ownQueue: string | undefined
}

/** A message with its destination. `isTopic`: it is fine when nobody wants it. */
export interface Routed {
  readonly to: Place
  readonly routing: Routing
  readonly isTopic: boolean
}

/** Rejects with Amqp10Error and BrokerError. */
export async function resolveTarget(
  endpoint: Endpoint,
  target: CompositeOf<'target'>,
): Promise<ResolvedTarget> {
  if (target.dynamic === true) return dynamicTarget(endpoint, target)
  const address = addressOf(target)
  if (address === undefined) return { terminus: target, node: undefined, ownQueue: undefined }
  const node = nodeAt(endpoint, address, wantedBy(target.capabilities))
  await prepare(endpoint, node)
  if (node.kind !== 'exchange') placeOf(endpoint, node, undefined)
  return { terminus: target, node, ownQueue: undefined }
}

/** Temporary queues go with the link that made them; a temporary topic is a key that nobody guesses. */
async function dynamicTarget(
  endpoint: Endpoint,
  target: CompositeOf<'target'>,
): Promise<ResolvedTarget> {
  const name = `amq.dyn-${endpoint.services.newName()}`
  const isTopic = wantedBy(target.capabilities) === 'topic'
  if (!isTopic) {
    authorize(endpoint, 'configure', { kind: 'queue', name })
    await makeOwnQueue(endpoint, name)
  }
  const value = isTopic ? `/exchanges/${TOPICS}/${name}` : `/queues/${name}`
  return {
    terminus: { ...target, ...dynamicAt(value) },
    node: isTopic ? { kind: 'topic', key: name } : { kind: 'queue', name, isMade: false },
    ownQueue: isTopic ? undefined : name,
  }
}

async function prepare(endpoint: Endpoint, node: Node): Promise<void> {
  const { services, tenant, virtualHost } = endpoint
  if (node.kind === 'queue') {
    if (node.name.startsWith(DIRECT_REPLIES)) return
    // Anybody may send to a queue that is exclusive: replies go there.
    if (services.queues.get(node.name, tenant) !== undefined) return
    if (node.isMade) await ensureQueue(endpoint, node.name)
    else existingQueue(endpoint, node.name)
  } else if (node.kind === 'exchange' && services.exchanges.get(node.name, tenant) === undefined) {
    const text = `no exchange '${node.name}' in vhost '${virtualHost}'`
    throw new Amqp10Error('amqp:not-found', text)
  }
}

/** Throws Amqp10Error when the client may not publish there. */
function placeOf(endpoint: Endpoint, node: Node, subject: string | undefined): Place {
  let to: Place
  if (node.kind === 'queue') to = { exchange: '', routingKey: node.name }
  else if (node.kind === 'topic') to = { exchange: TOPICS, routingKey: node.key }
  else to = { exchange: node.name, routingKey: node.key ?? subject ?? '' }
  checkWrite(endpoint, to)
  return to
}

/** Throws Amqp10Error. */
function checkWrite(endpoint: Endpoint, to: Place): void {
  if (mayPublish(endpoint, to.exchange, to.routingKey) && mayUseKey(endpoint, 'write', to)) return
  throw refused(endpoint, 'write', `exchange '${to.exchange}' with key '${to.routingKey}'`)
}

/** Receivers take `user-id` for proved. Some clients send an empty one for none. Throws Amqp10Error. */
function checkUserId({ user }: Endpoint, { properties: { userId } }: SentMessage): void {
  if (userId === undefined || userId.length === 0 || userId.toString() === user) return
  const said = userId.toString('utf8', 0, USER_ID_BYTES_QUOTED)
  const text = `user_id property set to '${said}' but authenticated user was '${user}'`
  throw new Amqp10Error('amqp:unauthorized-access', text)
}

/** The refusal has to fit the smallest frame. */
const USER_ID_BYTES_QUOTED = 64

/** Throws Amqp10Error. */
export function route(endpoint: Endpoint, node: Node, sent: SentMessage): Routed {
  const { services, tenant } = endpoint
  const to = placeOf(endpoint, node, sent.properties.subject)
  checkUserId(endpoint, sent)
  const copies = copiesIn(sent.annotations)
  if (copies === undefined) throw new Amqp10Error('amqp:invalid-field', 'x-cc is no list of texts')
  for (const routingKey of copies) checkWrite(endpoint, { exchange: to.exchange, routingKey })
  const request = {
    exchange: to.exchange,
    routingKeys: copies.length === 0 ? [to.routingKey] : [to.routingKey, ...copies],
    headers: () => routedBy(sent.annotations, sent.applicationProperties),
  }
  const routing = services.exchanges.route(request, tenant)
  if (routing === undefined) throw new Amqp10Error('amqp:not-found', `no exchange '${to.exchange}'`)
  if (to.exchange !== '' && services.exchanges.get(to.exchange, tenant)?.internal === true) {
    throw refused(endpoint, 'write', `internal exchange '${to.exchange}'`)
  }
  const own = ownAddressIn(routing.addresses)
  if (own !== undefined) throw refused(endpoint, 'write', `address '${own}'`)
  return { to, routing, isTopic: node.kind === 'topic' }
}

/** The kinds of destinations as JMS clients number them: queue, topic, and both of temporary ones. */
const JMS_KINDS: readonly Wanted[] = ['queue', 'topic', 'queue', 'topic']

/** By what the message says itself. Throws Amqp10Error. */
export function nodeOf(endpoint: Endpoint, sent: SentMessage): Node {
  const { to } = sent.properties
  if (to === undefined) {
    const text = "anonymous terminus requires 'to' address to be set"
    throw new Amqp10Error('amqp:precondition-failed', text)
  }
  const kind = sent.annotations.get('x-opt-jms-dest')
  const wanted = kind === undefined ? undefined : JMS_KINDS[Number(plainOf(kind))]
  return nodeAt(endpoint, String(plainOf(to)), wanted)
}

/** The queue of a message on its way is made if it is not there. Undefined: nothing has to be waited for. */
export function makeFor(endpoint: Endpoint, node: Node): Promise<void> | undefined {
  const { services, tenant } = endpoint
  const isMissing =
    node.kind === 'queue' && node.isMade && services.queues.get(node.name, tenant) === undefined
  return isMissing ? prepare(endpoint, node) : undefined
}
