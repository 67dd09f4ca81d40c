/**
 * Sources of links on which clients receive: queues, and subscriptions, each of which is a queue that is bound to what it
 * wants. [AMQP 1.0 section 3.5.3]
 */
import type { Binding } from '../../core/exchanges/exchanges.ts'
import { PUBLISHER_PROPERTY } from '../../core/queues/headers.ts'
import type { KnownQueue, QueueLifetime } from '../../core/queues/queues.ts'
import { mayBind, mayUseKey } from '../shared/exchange-rights.ts'
import { addressOf, dynamicAt, type Node, nodeAt, TOPICS, wantedBy } from './addresses.ts'
import type { Endpoint } from './endpoint.ts'
import { Amqp10Error } from './errors.ts'
import { filtersIn, quoted, type StreamPart, streamFiltersIn } from './filters.ts'
import { PROTOCOL } from './mapping.ts'
import type { CompositeOf } from './packets.ts'
import {
  authorize,
  ensureQueue,
  existingQueue,
  JMS_POLICY,
  keptPolicy,
  makeOwnQueue,
  makeQueue,
  refused,
} from './queues.ts'

export interface ResolvedSource {
  readonly queue: string
  /** The terminus as the client is told. */
  readonly terminus: CompositeOf<'source'>
  readonly isBrowser: boolean
  /** The client only looks whether the subscription is there, until it gives credit. */
  readonly isLookup: boolean
  /** For the queue: what does not match stays there. */
  readonly selector: string | undefined
  /** Undefined: it is no stream. */
  readonly stream?: StreamPart
  /** Throws Amqp10Error when the client may no longer read it. Undefined: the queue is the client's own. */
  readonly checkAccess?: () => void
  /** When the queue goes. */
  readonly ends: 'with-the-link' | 'when-closed' | 'never'
}

const DURABLE = { none: 0 } as const

/** Rejects with Amqp10Error and BrokerError. */
export function resolveSource(
  endpoint: Endpoint,
  attach: CompositeOf<'attach'>,
): Promise<ResolvedSource> {
  const { source } = attach
  if (source === undefined) return lookUp(endpoint, attach)
  if (source.name !== 'source') throw new Amqp10Error('amqp:invalid-field', 'a source is none')
  if (source.dynamic === true) return dynamicSource(endpoint, source)
  const address = addressOf(source)
  if (address === undefined) throw new Amqp10Error('amqp:invalid-field', 'a source has no address')
  const node = nodeAt(endpoint, address, wantedBy(source.capabilities))
  if (node.kind === 'queue') return queueSource(endpoint, source, node)
  return subscription(endpoint, { attach, source, node })
}

async function queueSource(
  endpoint: Endpoint,
  source: CompositeOf<'source'>,
  { name, isMade }: Extract<Node, { kind: 'queue' }>,
): Promise<ResolvedSource> {
  const checkAccess = () => authorize(endpoint, 'read', { kind: 'queue', name })
  checkAccess()
  if (isMade) await ensureQueue(endpoint, name)
  const { stream } = existingQueue(endpoint, name)
  if (stream !== undefined) return { ...streamSource(endpoint, source, name), checkAccess }
  const { selector, told: filter } = filtersIn(source.filter, endpoint.services, false)
  const isBrowser = source.distributionMode === 'copy'
  return {
    queue: name,
    terminus: { ...source, filter },
    isBrowser,
    isLookup: false,
    selector,
    checkAccess,
    ends: 'never',
  }
}

/** Messages stay in it, whatever becomes of them, so that there is nothing to browse. */
function streamSource(
  { services }: Endpoint,
  source: CompositeOf<'source'>,
  queue: string,
): ResolvedSource {
  const stream = streamFiltersIn(source.filter, services)
  const terminus = { ...source, filter: stream.told }
  const is = { isBrowser: false, isLookup: false, selector: undefined } as const
  return { queue, terminus, ...is, stream, ends: 'never' }
}

async function dynamicSource(
  endpoint: Endpoint,
  source: CompositeOf<'source'>,
): Promise<ResolvedSource> {
  const queue = `amq.dyn-${endpoint.services.newName()}`
  authorize(endpoint, 'configure', { kind: 'queue', name: queue })
  const { selector, told: filter } = filtersIn(source.filter, endpoint.services, false)
  await makeOwnQueue(endpoint, queue, { selector })
  return {
    queue,
    terminus: {
      ...source,
      ...dynamicAt(`/queues/${queue}`),
      filter,
      distributionMode: 'move',
      capabilities:
        wantedBy(source.capabilities) === 'topic' ? ['temporary-queue'] : source.capabilities,
    },
    isBrowser: false,
    isLookup: false,
    selector: undefined,
    ends: 'with-the-link',
  }
}

interface Wanted {
  readonly attach: CompositeOf<'attach'>
  readonly source: CompositeOf<'source'>
  readonly node: Exclude<Node, { kind: 'queue' }>
}

/** The wishes by which a subscription is kept that outlives its link. */
interface Kept {
  readonly exchange: string
  readonly key: string
  readonly selector: string
  readonly user: string
}

/** The name of a subscription is that of its link; if it is shared, up to a `|` by which clients tell its links apart. */
function subscriptionNameOf(
  { containerId, services: { queues }, tenant }: Endpoint,
  linkName: string,
  how: {
    readonly isShared: boolean
    readonly isGlobal: boolean
    readonly isDurable: boolean
    readonly isLookup?: true
  },
): string {
  const [name = ''] = linkName.split('|')
  const owned = how.isGlobal ? name : `${containerId}.${name}`
  if (!how.isDurable) return `${owned}:shared-volatile${how.isGlobal ? GLOBAL : ''}`
  if (how.isGlobal) return `${owned}${GLOBAL}`
  if (how.isShared) return owned
  const whole = `${containerId}.${linkName}`
  // Brokers before cut every name, and did not note the link.
  const cut = queues.get(owned, tenant)?.dialects[PROTOCOL]
  const isCut =
    cut !== undefined &&
    (how.isLookup || cut['sharing'] !== 'shared') &&
    (cut['link'] ?? linkName) === linkName
  return isCut && queues.get(whole, tenant) === undefined ? owned : whole
}

function maySubscribe(endpoint: Endpoint, exchange: string, routingKey: string): boolean {
  return (
    mayBind(endpoint, exchange, routingKey) && mayUseKey(endpoint, 'read', { exchange, routingKey })
  )
}

async function subscription(endpoint: Endpoint, wanted: Wanted): Promise<ResolvedSource> {
  const { attach, source, node } = wanted
  const [exchange, key] = node.kind === 'topic' ? [TOPICS, node.key] : [node.name, node.key ?? '#']
  if (endpoint.services.exchanges.get(exchange, endpoint.tenant) === undefined) {
    const text = `no exchange '${exchange}' in vhost '${endpoint.virtualHost}'`
    throw new Amqp10Error('amqp:not-found', text)
  }
  const checkAccess = (): void => {
    if (maySubscribe(endpoint, exchange, key)) return
    throw refused(endpoint, 'read', `exchange '${exchange}' with key '${key}'`)
  }
  checkAccess()
  const {
    selector: wants,
    noLocal,
    told: filter,
  } = filtersIn(source.filter, endpoint.services, true)
  const selector = noLocal ? withoutOwn(endpoint, wants) : (wants ?? '')
  const isShared = source.capabilities?.includes('shared') === true
  const isGlobal = source.capabilities?.includes('global') === true
  const isDurable = (source.durable ?? DURABLE.none) > DURABLE.none
  const { user } = endpoint
  const kept = { exchange, key, selector, user }
  const found = { terminus: { ...source, filter }, isBrowser: false, isLookup: false } as const
  const what = { ...found, selector: undefined, checkAccess }
  if (!isShared && !isDurable) {
    const queue = `amq.sub-${endpoint.services.newName()}`
    await makeOwnQueue(endpoint, queue, { selector: selector || undefined })
    await bind(endpoint, queue, kept).catch((error: unknown) => {
      void endpoint.deleteOwn(queue)
      throw error
    })
    return { ...what, queue, ends: 'with-the-link' }
  }
  const how = { isShared, isGlobal, isDurable }
  const queue = subscriptionNameOf(endpoint, attach.linkName ?? '', how)
  // All its consumers may be between two brokers at once, which `failover:` hides from their programs.
  const lifetime = {
    exclusiveTo: undefined,
    untilUnused: true,
    awaitsLost: true,
    idleMs: undefined,
  }
  const client = isGlobal ? '' : endpoint.containerId
  await keep(endpoint, {
    queue,
    kept,
    isShared,
    client,
    link: attach.linkName ?? '',
    lifetime: isDurable ? undefined : lifetime,
  })
  return { ...what, queue, ends: isDurable ? 'when-closed' : 'never' }
}

/** The link is one of a subscription that is shared and not durable. */
export function endsUnused({ source }: CompositeOf<'attach'>): boolean {
  if (source?.name !== 'source' || (source.durable ?? DURABLE.none) > DURABLE.none) return false
  return source.capabilities?.includes('shared') === true
}

/** Messages of the connection's own are not wanted. [Jakarta Messaging 3.1 section 8.3.1] */
function withoutOwn({ containerId }: Endpoint, selector: string | undefined): string {
  const publisher = PUBLISHER_PROPERTY
  const isOthers = `${publisher} IS NULL OR ${publisher} <> ${quoted(containerId)}`
  return selector === undefined ? isOthers : `(${selector}) AND (${isOthers})`
}

function bind(endpoint: Endpoint, queue: string, { exchange, key }: Kept): Promise<void> {
  const binding: Binding = {
    source: exchange,
    destination: { kind: 'queue', name: queue },
    routingKey: key,
    arguments: {},
  }
  return endpoint.exchanges.bind(binding, endpoint.tenant)
}

/** A subscription that is there already stays, unless it wanted something else: then it begins anew. */
async function keep(
  endpoint: Endpoint,
  given: {
    readonly queue: string
    readonly kept: Kept
    readonly isShared: boolean
    /** Empty: it is shared without a client id. */
    readonly client: string
    readonly link: string
    readonly lifetime: QueueLifetime | undefined
  },
): Promise<void> {
  const { queue, kept, lifetime } = given
  const sharing = given.isShared ? 'shared' : 'unshared'
  const { client, link } = given
  const { queues } = endpoint.services
  const check = (known: KnownQueue): void => {
    checkOwner(endpoint, known)
    const refusal = (what: string) =>
      new Amqp10Error('amqp:not-allowed', `the subscription '${queue}' is ${what}`)
    if (!isOf(client, known)) throw refusal("another client's")
    // Brokers before did not note it. [Jakarta Messaging 3.1 sections 8.3.3 and 8.3.4]
    const was = known.dialects[PROTOCOL]?.['sharing'] ?? sharing
    if (was !== sharing) throw refusal(was)
    // A durable name may end like those that are not.
    if (!known.lifetime !== !lifetime) throw refusal(lifetime ? 'durable' : 'not durable')
  }
  const before = queues.get(queue, endpoint.tenant)
  if (before !== undefined) {
    check(before)
    if (isSame(before, kept)) {
      // Its maker may have died before it was bound.
      await bind(endpoint, queue, kept)
      return
    }
    await retire(endpoint, queue)
  }
  const dialects = { [PROTOCOL]: { ...kept, sharing, client, ...(!given.isShared && { link }) } }
  const usual = lifetime === undefined ? await keptPolicy(endpoint) : JMS_POLICY
  const policy = { ...usual, selector: kept.selector === '' ? undefined : kept.selector }
  const made = await makeQueue(endpoint, queue, { policy, dialects, ...(lifetime && { lifetime }) })
  // Another link may have made it meanwhile.
  check(made)
  if (!isSame(made, kept))
    throw new Amqp10Error(
      'amqp:resource-locked',
      `the subscription '${queue}' has active consumers`,
    )
  await bind(endpoint, queue, kept)
}

const GLOBAL = ':global'

/** Throws Amqp10Error where the queue is no subscription, or not one that the client may use. */
function checkOwner(endpoint: Endpoint, { name, dialects }: KnownQueue): void {
  const { exchange, key, user } = (dialects[PROTOCOL] ?? {}) as Partial<Kept>
  if (exchange === undefined || key === undefined) {
    throw new Amqp10Error('amqp:not-allowed', `queue '${name}' is no subscription`)
  }
  const isGlobal = name.endsWith(GLOBAL) && !dialects[PROTOCOL]?.['client']
  const isOwn = endpoint.access === undefined || user === endpoint.user || isGlobal
  if (isOwn && maySubscribe(endpoint, exchange, key)) return
  throw refused(endpoint, 'read', `subscription '${name}'`)
}

/** Client `a.b` with name `c` and client `a` with name `b.c` would have one queue. Brokers before did not note the client. */
function isOf(client: string, { dialects }: KnownQueue): boolean {
  return (dialects[PROTOCOL]?.['client'] ?? client) === client
}

/** Its user does not matter: who may use it was checked. */
function isSame({ dialects }: KnownQueue, { user: _user, ...kept }: Kept): boolean {
  const before = dialects[PROTOCOL] ?? {}
  return Object.entries(kept).every(([name, value]) => before[name] === value)
}

/** Deletes a subscription that nobody uses. Rejects with Amqp10Error. */
async function retire({ queues, tenant }: Endpoint, queue: string): Promise<void> {
  const id = queues.get(queue, tenant)?.id
  const request = { kind: 'retire', ifEmpty: false, ifUnused: true } as const
  const reply = await queues.ask(queue, request, { tenant })
  if (reply.kind === 'retired' && reply.outcome === 'in-use') {
    const text = `the subscription '${queue}' has active consumers`
    throw new Amqp10Error('amqp:resource-locked', text)
  }
  await queues.delete(queue, tenant, id)
}

/** A link without a source, by the name of a subscription: the client wants to end it, or to go on with it. */
async function lookUp(
  endpoint: Endpoint,
  { linkName = '', desiredCapabilities = [] }: CompositeOf<'attach'>,
): Promise<ResolvedSource> {
  const isGlobal = desiredCapabilities.includes('global')
  const wantsShared = desiredCapabilities.includes('shared')
  const how = { isShared: wantsShared, isGlobal, isDurable: true, isLookup: true } as const
  const queue = subscriptionNameOf(endpoint, linkName, how)
  const known = endpoint.services.queues.get(queue, endpoint.tenant)
  const { key, exchange = TOPICS, sharing } = known?.dialects[PROTOCOL] ?? {}
  if (
    known === undefined ||
    key === undefined ||
    !isOf(isGlobal ? '' : endpoint.containerId, known)
  ) {
    throw new Amqp10Error('amqp:not-found', `Unknown subscription link: ${linkName}`)
  }
  const checkAccess = () => checkOwner(endpoint, known)
  checkAccess()
  const isShared = wantsShared || sharing === 'shared'
  const path = [exchange, key].map(encodeURIComponent).join('/')
  return {
    queue,
    checkAccess,
    terminus: {
      name: 'source',
      address: { type: 'string', value: exchange === TOPICS ? key : `/exchanges/${path}` },
      durable: 2,
      expiryPolicy: 'never',
      capabilities: ['topic', ...(isShared ? ['shared'] : []), ...(isGlobal ? ['global'] : [])],
    },
    isBrowser: false,
    isLookup: true,
    selector: undefined,
    ends: 'when-closed',
  }
}

/** The link is over. `isClosed`: and what is kept for it is not wanted any more. Resolves when that is gone. */
export async function endSource(
  endpoint: Endpoint,
  { queue, ends }: ResolvedSource,
  isClosed: boolean,
): Promise<void> {
  if (ends === 'with-the-link') await endpoint.deleteOwn(queue)
  else if (ends === 'when-closed' && isClosed) await retire(endpoint, queue)
}
