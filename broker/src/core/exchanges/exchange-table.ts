/**
 * All exchanges and their bindings, of all tenants, ready to route by. Soft state: whoever learns of one tells. News may
 * come in any order: a binding whose exchange is not known waits for it, one whose destination is not leads nowhere. Long,
 * and one idea: who gets a message.
 *
 * The route of a routing key is kept by the exchange that it was published to, until something changes on the way.
 */
import { queueKey, queueNameOf, tenantOf } from '../queues/queue-key.ts'
import type { BoundQueue, QueueListener } from '../queues/queue-table.ts'
import type { KnownQueue } from '../queues/queues.ts'
import { shardOf } from '../shard-hash.ts'
import { SpreadMap } from '../spread-map.ts'
import { tenantOfName, unqualified } from '../tenants.ts'
import { addressOfKey, swapped } from './address-key.ts'
import { DELAYED, delayMsOf } from './delayed.ts'
import { typeOf } from './exchange-types.ts'
import {
  type Arguments,
  type Binding,
  type DelayedAddress,
  type Exchange,
  ownAlternateOf,
  type Routing,
  type RoutingRequest,
} from './exchanges.ts'
import type { BindingRule, Matcher, RoutedMessage, Visit } from './matcher.ts'
import { firstOf, forEachOf, type OneOrMore, withoutValue, withValue } from './one-or-more.ts'
import { NO_ARGUMENTS } from './value-text.ts'

export interface KnownExchange extends Exchange {
  /**
   * The id of its creation: an exchange of the same name that was made later has another one. 0: it is always there.
   */
  readonly id: number
  /** Grows with each change. */
  readonly version: number
}

/** A binding of this very exchange to this very destination; 0: to whichever has the name. */
export interface KnownBinding extends Binding {
  readonly sourceId: number
  readonly destinationId: number
}

interface QueueFinder {
  knownOf(key: string): Pick<KnownQueue, 'id' | 'version' | 'stream'> | undefined
  observe(listener: QueueListener): void
}

/** Bindings in the table: there may be a million. */
class TableBinding implements BindingRule {
  readonly from: ExchangeNode
  readonly to: string
  readonly isToExchange: boolean
  /** 0: whichever has the name. */
  readonly toId: number
  readonly routingKey: string
  readonly arguments: Arguments

  constructor(from: ExchangeNode, to: string, binding: KnownBinding) {
    this.from = from
    this.to = to
    this.isToExchange = binding.destination.kind === 'exchange'
    this.toId = binding.destinationId
    this.routingKey = binding.routingKey
    this.arguments = binding.arguments
  }
}

class ExchangeNode {
  exchange: KnownExchange
  readonly matcher: Matcher<TableBinding>
  /** The exchange that gets what goes nowhere. */
  alternate: string | undefined
  /** Addresses of all protocols are routing keys of this one. */
  readonly isAddressSpace: boolean
  /** How many it has. */
  bindings = 0
  /** By routing key. */
  readonly routes = new Map<string, Routing>()

  constructor(exchange: KnownExchange) {
    const type = typeOf(exchange)
    // An exchange of a type that only a newer broker knows routes nothing here.
    this.matcher = type?.matcher(exchange.arguments) ?? NO_MATCHER
    this.exchange = exchange
    this.isAddressSpace = exchange.name === ADDRESS_SPACE
  }
}

const NO_MATCHER: Matcher<TableBinding> = {
  add: () => undefined,
  remove: () => undefined,
  match: () => undefined,
}

const ADDRESS_SPACE = 'amq.topic'

/** In every tenant, without being stored. */
const ALWAYS: readonly (readonly [name: string, type: string])[] = [
  ['amq.direct', 'direct'],
  ['amq.fanout', 'fanout'],
  ['amq.headers', 'headers'],
  ['amq.match', 'headers'],
  ['amq.rabbitmq.trace', 'topic'],
  [ADDRESS_SPACE, 'topic'],
]

class Tenant {
  readonly exchanges = new Map<string, ExchangeNode>()
  /** By the names that they were told under. */
  readonly bindings = new SpreadMap<TableBinding>()
  /** Their exchange is not known, or is another one. */
  readonly waiting = new Map<string, KnownBinding>()
  /** Bindings that lead to an exchange, by its name. */
  readonly toExchange = new Map<string, OneOrMore<TableBinding>>()
  /** Exchanges that have the one of this name as their alternate. */
  readonly alternatesOf = new Map<string, OneOrMore<ExchangeNode>>()

  constructor(tenant: string) {
    const settings = { tenant, durable: true, autoDelete: false, arguments: NO_ARGUMENTS }
    for (const [name, type] of ALWAYS) {
      const internal = name === 'amq.rabbitmq.trace'
      const exchange = { ...settings, name, type, internal, id: 0, version: 0 }
      this.exchanges.set(name, new ExchangeNode(exchange))
    }
  }
}

/** Holds the bindings that the headers of a message have matched, by their exchange. */
type Matched = Map<ExchangeNode, ReadonlySet<TableBinding>>

/** A message may have thousands of both routing keys and headers, so its keys share the work on the headers. */
interface SharedByKeys {
  readonly headers: () => Arguments
  decoded: Arguments | undefined
  /** Undefined: the message has only one key. */
  readonly matched: Matched | undefined
}

/** Longer keys are rare, and huge ones would fill the memory and collide in the map of routes. */
const KEPT_KEY_LENGTH_MAX = 1_024

/** Routes kept at once, counted by the queues that they lead to. At 100 B each this is some 10 MB. */
const ROUTED_QUEUES_MAX = 100_000

export class ExchangeTable {
  readonly #queues: QueueFinder
  readonly #cluster: { readonly shardCount: number }
  readonly #tenants = new Map<string, Tenant>()
  /** Bindings that lead to a queue, by its key. */
  readonly #toQueue = new SpreadMap<OneOrMore<TableBinding>>()
  /** How many bindings were told with a queue, by its key. */
  readonly #ofQueues = new Map<string, number>()
  readonly #listeners: (() => void)[] = []
  /** Auto-delete exchanges that have lost their last binding. */
  readonly #unused = new Set<ExchangeNode>()
  #routedQueues = 0
  readonly #alternateOf: typeof ownAlternateOf

  /**
   * The number of shards is known once the metadata is. `alternateOf`: after a change of what it answers,
   * `refreshAlternates` is to be called.
   */
  constructor(
    queues: QueueFinder,
    cluster: { readonly shardCount: number },
    alternateOf = ownAlternateOf,
  ) {
    this.#queues = queues
    this.#cluster = cluster
    this.#alternateOf = alternateOf
    queues.observe((key) => this.#forgetSources(this.#toQueue.get(key)))
  }

  /** Called when addresses lead to other queues. */
  observe(listener: () => void): void {
    this.#listeners.push(listener)
  }

  get(tenant: string, name: string): KnownExchange | undefined {
    return this.#tenant(tenant).exchanges.get(name)?.exchange
  }

  /** In no order. */
  list(tenant: string): KnownExchange[] {
    return Array.from(this.#tenant(tenant).exchanges.values(), ({ exchange }) => exchange)
  }

  /** By the name that it was told under. */
  binding(tenant: string, told: string): KnownBinding | undefined {
    const binding = this.#tenant(tenant).bindings.get(told)
    return binding && plain(binding)
  }

  /** Lists the bindings that lead somewhere, in no order. */
  *bindings(tenant: string): Generator<KnownBinding> {
    const known = this.#tenant(tenant)
    for (const binding of known.bindings.values()) {
      if (this.#leads(known, binding)) yield plain(binding)
    }
  }

  /** Whether the exchange, and the destination, are those that the binding is for. */
  isCurrent(tenant: string, binding: KnownBinding): boolean {
    const known = this.#tenant(tenant)
    const source = known.exchanges.get(binding.source)
    if (source === undefined || !isSame(binding.sourceId, source.exchange.id)) return false
    const to = destinationOf(tenant, binding)
    return this.#leads(known, new TableBinding(source, to, binding))
  }

  /** Bindings that name the exchange, on either side. */
  bindingsOf({ tenant, name }: Pick<Exchange, 'tenant' | 'name'>): KnownBinding[] {
    const known = this.#tenant(tenant)
    const source = known.exchanges.get(name)
    const found: KnownBinding[] = []
    forEachOf(known.toExchange.get(name), (binding) => found.push(plain(binding)))
    if (source === undefined || source.bindings === 0) return found
    for (const binding of known.bindings.values()) {
      if (binding.from === source && !isToItself(binding)) found.push(plain(binding))
    }
    return found
  }

  /** Bindings that lead to the queue. */
  bindingsTo(queue: string): KnownBinding[] {
    const found: KnownBinding[] = []
    forEachOf(this.#toQueue.get(queue), (binding) => found.push(plain(binding)))
    return found
  }

  /** How many bindings the exchange has. */
  countOf(tenant: string, name: string): number {
    return this.#tenant(tenant).exchanges.get(name)?.bindings ?? 0
  }

  isUnused({ tenant, name }: KnownExchange): boolean {
    const node = this.#tenant(tenant).exchanges.get(name)
    return node !== undefined && this.#unused.has(node)
  }

  /** Auto-delete exchanges whose last binding has gone, and not the exchange with it. */
  *unused(): Generator<KnownExchange> {
    for (const { exchange } of this.#unused) yield exchange
  }

  /** New, or as it is now. */
  set(exchange: KnownExchange): void {
    const { tenant, name, id } = exchange
    const known = this.#tenant(tenant)
    const before = known.exchanges.get(name)
    // Nothing but its version ever changes.
    if (before?.exchange.id === id) {
      before.exchange = exchange
      return
    }
    if (before !== undefined) this.remove(tenant, name)
    const node = new ExchangeNode(exchange)
    known.exchanges.set(name, node)
    this.#setAlternate(known, node, this.#alternateOf(exchange))
    for (const [told, binding] of [...known.waiting]) {
      if (binding.source === name) this.setBinding(tenant, told, binding)
    }
    this.#forgetUpTo(node)
  }

  /** Its bindings lead nowhere from then on, whether or not they are taken away. */
  remove(tenant: string, name: string): void {
    const known = this.#tenant(tenant)
    const node = known.exchanges.get(name)
    if (node === undefined) return
    known.exchanges.delete(name)
    this.#unused.delete(node)
    this.#setAlternate(known, node, undefined)
    this.#forgetUpTo(node)
  }

  refreshAlternates(tenant: string): void {
    const known = this.#tenant(tenant)
    for (const node of known.exchanges.values()) {
      const alternate = this.#alternateOf(node.exchange)
      if (alternate === node.alternate) continue
      this.#setAlternate(known, node, alternate)
      this.#forgetUpTo(node)
    }
  }

  #setAlternate({ alternatesOf }: Tenant, node: ExchangeNode, alternate: string | undefined): void {
    const before = node.alternate
    if (before !== undefined) {
      const left = withoutValue(alternatesOf.get(before), node)
      if (left === undefined) alternatesOf.delete(before)
      else alternatesOf.set(before, left)
    }
    node.alternate = alternate
    if (alternate !== undefined) {
      alternatesOf.set(alternate, withValue(alternatesOf.get(alternate), node))
    }
  }

  /** `told`: the name of the entry, by which it is taken away. */
  setBinding(tenant: string, told: string, binding: KnownBinding): void {
    this.removeBinding(tenant, told)
    const known = this.#tenant(tenant)
    const from = known.exchanges.get(binding.source)
    if (from === undefined || !isSame(binding.sourceId, from.exchange.id)) {
      known.waiting.set(told, binding)
      return
    }
    const to = destinationOf(tenant, binding)
    const index = binding.destination.kind === 'exchange' ? known.toExchange : this.#toQueue
    const others = index.get(to)
    // Many bindings lead to one queue: they share its name.
    const shared = others === undefined ? to : firstOf(others).to
    const added = new TableBinding(from, shared, binding)
    index.set(shared, withValue(others, added))
    known.bindings.set(told, added)
    from.matcher.add(added)
    from.bindings++
    this.#unused.delete(from)
    this.#forgetUpTo(from)
  }

  removeBinding(tenant: string, told: string): void {
    const known = this.#tenant(tenant)
    if (known.waiting.delete(told)) return
    const binding = known.bindings.get(told)
    if (binding === undefined) return
    known.bindings.delete(told)
    const index = binding.isToExchange ? known.toExchange : this.#toQueue
    const left = withoutValue(index.get(binding.to), binding)
    if (left === undefined) index.delete(binding.to)
    else index.set(binding.to, left)
    const { from } = binding
    from.matcher.remove(binding)
    from.bindings--
    const { name, autoDelete } = from.exchange
    const isThere = known.exchanges.get(name) === from
    if (autoDelete && from.bindings === 0 && isThere) this.#unused.add(from)
    this.#forgetUpTo(from)
  }

  /** All bindings of a queue that has them with itself, and not in the metadata. `queue`: its key. */
  setQueueBindings(queue: string, bindings: readonly KnownBinding[]): void {
    const tenant = tenantOf(queue)
    const before = this.#ofQueues.get(queue) ?? 0
    for (let at = bindings.length; at < before; at++) this.removeBinding(tenant, nameOf(queue, at))
    for (const [at, binding] of bindings.entries()) {
      this.setBinding(tenant, nameOf(queue, at), binding)
    }
    if (bindings.length === 0) this.#ofQueues.delete(queue)
    else this.#ofQueues.set(queue, bindings.length)
  }

  /** The queue is gone, and what it had with itself. */
  forget(queue: string): void {
    this.setQueueBindings(queue, [])
  }

  /** Undefined: there is no such exchange. */
  route(tenant: string, { exchange, routingKeys, headers }: RoutingRequest): Routing | undefined {
    const node = exchange === '' ? undefined : this.#tenant(tenant).exchanges.get(exchange)
    if (node === undefined && exchange !== '') return undefined
    const shared: SharedByKeys = {
      headers,
      decoded: undefined,
      matched: routingKeys.length > 1 ? new Map() : undefined,
    }
    const routeOf = (routingKey: string): Routing =>
      node ? this.#routeOf(node, routingKey, shared) : this.#toNamed(tenant, routingKey)
    const [first] = routingKeys
    if (first === undefined) return NOWHERE
    return routingKeys.length === 1
      ? routeOf(first)
      : joined([...new Set(routingKeys)].map(routeOf))
  }

  /** Queues that what is published to the address reaches by bindings. It has no headers. */
  match(address: string): readonly BoundQueue[] {
    const node = this.#tenants.get(tenantOfName(address))?.exchanges.get(ADDRESS_SPACE)
    const local = unqualified(address)
    if (node === undefined || node.bindings === 0 || local.startsWith('$')) return []
    const message = { routingKey: swapped(local), headers: () => NO_ARGUMENTS }
    return this.#search(node, message).queues
  }

  /** The default exchange: a queue by its name. */
  #toNamed(tenant: string, name: string): Routing {
    const found = this.#find(queueKey(tenant, name), 0)
    return found === undefined ? NOWHERE : { queues: [found], addresses: NONE }
  }

  #routeOf(node: ExchangeNode, routingKey: string, shared: SharedByKeys): Routing {
    const kept = node.routes.get(routingKey)
    if (kept !== undefined) return kept
    let isKept = routingKey.length <= KEPT_KEY_LENGTH_MAX
    const message = {
      routingKey,
      headers: () => {
        isKept = false
        shared.decoded ??= shared.headers()
        return shared.decoded
      },
    }
    const routing = this.#search(node, message, shared.matched)
    if (isKept) this.#keep(node, routingKey, routing)
    return routing
  }

  #keep(node: ExchangeNode, routingKey: string, routing: Routing): void {
    this.#routedQueues += 1 + routing.queues.length
    if (this.#routedQueues > ROUTED_QUEUES_MAX) {
      for (const { exchanges } of this.#tenants.values()) {
        for (const { routes } of exchanges.values()) routes.clear()
      }
      this.#routedQueues = 1 + routing.queues.length
    }
    node.routes.set(routingKey, routing)
  }

  /** Every exchange is looked at once, so circles end. */
  #search(first: ExchangeNode, message: RoutedMessage, matched?: Matched): Routing {
    const known = this.#tenant(first.exchange.tenant)
    const queues = new Map<string, BoundQueue>()
    let addresses: readonly string[] = NONE
    let delayedAddresses: readonly DelayedAddress[] = NONE
    /** With how long the message waits by the way to them, ms. */
    const exchanges = new Map([[first, delayAt(first, message)]])
    let delayMs = 0
    let isRouted = false
    const enter = (next: ExchangeNode): void => {
      if (!exchanges.has(next)) exchanges.set(next, Math.max(delayMs, delayAt(next, message)))
    }
    const visit = (binding: TableBinding): boolean => {
      const { to, toId } = binding
      const earlier = queues.get(to)
      if (binding.isToExchange) {
        const next = known.exchanges.get(to)
        if (next === undefined || !isSame(toId, next.exchange.id)) return false
        enter(next)
      } else if (earlier === undefined || (earlier.delayMs ?? 0) > delayMs) {
        const queue = this.#find(to, toId)
        if (queue === undefined) return false
        queues.set(to, delayMs > 0 ? { ...queue, delayMs } : queue)
      }
      isRouted = true
      return true
    }
    // The loop also visits the exchanges that it adds on the way.
    for (const [node, waitsMs] of exchanges) {
      delayMs = waitsMs
      const address = node.isAddressSpace
        ? addressOfKey(message.routingKey, node.exchange.tenant)
        : undefined
      if (address !== undefined && delayMs > 0) {
        // It is published when it is due, to everybody who is bound then.
        delayedAddresses = [{ address, delayMs }]
        continue
      }
      if (address !== undefined) addresses = [address]
      isRouted = address !== undefined
      if (matched && node.matcher.isByHeaders) matchOnce(node, message, { visit, matched })
      else node.matcher.match(message, visit)
      const alternate = isRouted ? undefined : known.exchanges.get(node.alternate ?? '')
      if (alternate !== undefined) enter(alternate)
    }
    if (queues.size + addresses.length + delayedAddresses.length === 0) return NOWHERE
    const routing = { queues: [...queues.values()], addresses }
    return delayedAddresses.length > 0 ? { ...routing, delayedAddresses } : routing
  }

  #leads(known: Tenant, { from, to, toId, isToExchange }: TableBinding): boolean {
    if (known.exchanges.get(from.exchange.name) !== from) return false
    if (!isToExchange) return this.#find(to, toId) !== undefined
    const exchange = known.exchanges.get(to)?.exchange
    return exchange !== undefined && isSame(toId, exchange.id)
  }

  #find(queue: string, id: number): BoundQueue | undefined {
    const known = this.#queues.knownOf(queue)
    if (known === undefined || !isSame(id, known.id)) return undefined
    const shard = shardOf('queue', queue, this.#cluster.shardCount)
    const found = { queue, shard, knownAt: known.version }
    return known.stream === undefined ? found : { ...found, isStream: true }
  }

  #forgetSources(bindings: OneOrMore<TableBinding> | undefined): void {
    if (bindings === undefined) return
    const sources = new Set<ExchangeNode>()
    forEachOf(bindings, ({ from }) => sources.add(from))
    for (const source of sources) this.#forgetUpTo(source)
  }

  /** Routes of the exchange, and of those that lead to it. */
  #forgetUpTo(changed: ExchangeNode): void {
    const known = this.#tenant(changed.exchange.tenant)
    const nodes = new Set([changed])
    for (const { exchange, routes, isAddressSpace } of nodes) {
      if (routes.size > 0) routes.clear()
      if (isAddressSpace) for (const listener of this.#listeners) listener()
      forEachOf(known.toExchange.get(exchange.name), ({ from }) => nodes.add(from))
      forEachOf(known.alternatesOf.get(exchange.name), (node) => nodes.add(node))
    }
  }

  #tenant(name: string): Tenant {
    let tenant = this.#tenants.get(name)
    if (tenant === undefined) {
      tenant = new Tenant(name)
      this.#tenants.set(name, tenant)
    }
    return tenant
  }
}

const NONE: readonly never[] = []
const NOWHERE: Routing = { queues: NONE, addresses: NONE }

function delayAt({ exchange }: ExchangeNode, { headers }: RoutedMessage): number {
  return exchange.type === DELAYED ? delayMsOf(headers()) : 0
}

function matchOnce(
  node: ExchangeNode,
  message: RoutedMessage,
  { visit, matched }: { readonly visit: Visit<TableBinding>; readonly matched: Matched },
): void {
  const known = matched.get(node)
  if (known !== undefined) {
    // This route depends on the headers too, and asking for them keeps it out of the cache.
    message.headers()
    for (const binding of known) visit(binding)
    return
  }
  const found = new Set<TableBinding>()
  matched.set(node, found)
  node.matcher.match(message, (binding) => {
    found.add(binding)
    return visit(binding)
  })
}

/** Each queue once, and as soon as by any of them. */
function joined(routings: readonly Routing[]): Routing {
  const queues = new Map<string, BoundQueue>()
  for (const bound of routings.flatMap((routing) => routing.queues)) {
    const { delayMs = 0 } = queues.get(bound.queue) ?? { delayMs: Number.POSITIVE_INFINITY }
    if ((bound.delayMs ?? 0) < delayMs) queues.set(bound.queue, bound)
  }
  const addresses = new Set(routings.flatMap((routing) => routing.addresses))
  const delayedAddresses = routings.flatMap((routing) => routing.delayedAddresses ?? [])
  return { queues: [...queues.values()], addresses: [...addresses], delayedAddresses }
}

function plain(binding: TableBinding): KnownBinding {
  const { from, to, toId, isToExchange, routingKey } = binding
  return {
    source: from.exchange.name,
    sourceId: from.exchange.id,
    destination: isToExchange
      ? { kind: 'exchange', name: to }
      : { kind: 'queue', name: queueNameOf(to) },
    destinationId: toId,
    routingKey,
    arguments: binding.arguments,
  }
}

function isSame(wanted: number, id: number): boolean {
  return wanted === 0 || wanted === id
}

function isToItself({ from, to, isToExchange }: TableBinding): boolean {
  return isToExchange && to === from.exchange.name
}

/** NUL is in no name of an entry of the metadata. */
function nameOf(queue: string, at: number): string {
  return `${queue}\0${at}`
}

function destinationOf(tenant: string, { destination: { kind, name } }: Binding): string {
  return kind === 'exchange' ? name : queueKey(tenant, name)
}
