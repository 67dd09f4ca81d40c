/**
 * The router finds the recipients of a message: live subscribers here, brokers with live subscribers, and shards with
 * durable sessions. Results are kept per address until any subscription changes. A shard whose filters this broker
 * has not heard of yet is part of every route: a message that is acknowledged without asking it could be lost for its
 * sessions.
 */
import { FilterIndex } from './filter-index.ts'
import { isShared, plainFilter } from './groups/shared-filter.ts'
import { ROUTES_CACHED_MAX } from './limits.ts'
import {
  type LiveSubscription,
  type Message,
  type Subscriber,
  type Subscription,
  subscriptionsFor,
} from './message.ts'
import type { QueuesChange } from './queues/announced-queues.ts'
import { queueNameOf, tenantOf } from './queues/queue-key.ts'
import type { BoundQueue } from './queues/queue-table.ts'
import { unqualified } from './tenants.ts'
import { type Partition, partitionFor, partitionOf, type Topic, topicIdOf } from './topics/topic.ts'

export interface LiveTarget {
  readonly subscriber: Subscriber
  readonly subscriptions: readonly Subscription[]
  /** Some subscription wants no messages of the subscriber's own. */
  readonly noLocal: boolean
}

export interface Route {
  readonly targets: readonly LiveTarget[]
  /** Node ids of brokers that have live subscribers. */
  readonly peers: readonly string[]
  /** Shards that have durable sessions that match, or may have. */
  readonly shards: readonly number[]
  /** Shards that have groups that match, or may have. */
  readonly groups: readonly number[]
  /** Logs of the topics that keep the address. */
  readonly logs: readonly (Partition & { readonly isStream?: boolean })[]
  /** Bound to the address, or reached by exchanges. */
  readonly queues: readonly BoundQueue[]
  /** The queues among them that are bound to the address. */
  readonly addressQueues: readonly BoundQueue[]
  /** The same address in the tenants that it is exported to. */
  readonly exports: readonly string[]
}

/** `reaches`: false when none keeps anything of the system's addresses that begin with the level. */
type Keepers<T> = T & { reaches(level: string): boolean }

/** The topics and queues that keep the messages of an address. */
export interface AddressKeepers {
  readonly topics: Keepers<{
    match(address: string): readonly Topic[]
    get(tenant: string, name: string): Topic | undefined
  }>
  readonly queues: Keepers<{ match(address: string, shardCount: number): readonly BoundQueue[] }>
  /** The exchange that is the address space leads to queues. The system's addresses are not in it. */
  readonly exchanges: { match(address: string): readonly BoundQueue[] }
  readonly exports?: { match(address: string): readonly string[] }
}

/** Several groups of a shard may have one filter. */
interface GroupEntry {
  readonly shard: number
  readonly key: string
}

export class Router {
  /** Counts live subscriptions that came, went or were replaced. */
  changes = 0
  /** Live subscriptions of the broker itself, which are not counted with those of clients. */
  #ownSubscriptions = 0
  readonly #live = new FilterIndex<LiveSubscription>(({ subscriber }) => subscriber.name)
  readonly #peers = new FilterIndex<string>((peer) => peer)
  readonly #shards = new FilterIndex<number>(String)
  readonly #groups = new FilterIndex<GroupEntry>(({ key }) => key)
  readonly #peerFilters = new Map<string, Set<string>>()
  readonly #shardFilters = new Map<number, { epoch: number; filters: Set<string> }>()
  readonly #cache = new Map<string, Route>()
  /** By the list of queues, which is the same for all messages of a routing key. */
  readonly #joined = new WeakMap<object, { readonly address: Route; readonly joined: Route }>()
  readonly #cluster: { readonly shardCount: number }
  readonly #keepers: AddressKeepers

  /** The number of shards is known once the metadata is. */
  constructor(cluster: { readonly shardCount: number }, keepers: AddressKeepers) {
    this.#cluster = cluster
    this.#keepers = keepers
  }

  /** Other topics or queues keep what is published. */
  keepersChanged(): void {
    this.#forgetRoutes()
  }

  /** A map that is cleared makes itself a new table, and what the old one is held by holds the new one as well. */
  #forgetRoutes(): void {
    if (this.#cache.size > 0) this.#cache.clear()
  }

  route(address: string): Route {
    const known = this.#cache.get(address)
    if (known !== undefined) return known
    const route = this.#compute(address)
    // There may be any number of addresses that nobody wants, and the system's own come once for each client and each
    // event: they would push the others out.
    if (route === NOBODY || unqualified(address).startsWith('$')) return route
    if (this.#cache.size >= ROUTES_CACHED_MAX) this.#forgetRoutes()
    this.#cache.set(address, route)
    return route
  }

  /**
   * To the queues that exchanges have led to, and to everybody who wants the address; empty: there is none. What the
   * address itself leads to by exchanges is left to them, since they have seen the headers of the message.
   */
  routeWith(queues: readonly BoundQueue[], address: string): Route {
    if (address === '') return this.#withStreams(routeTo(queues))
    const route = this.route(address)
    if (queues.length === 0 && route.queues.length === 0) return route
    const known = this.#joined.get(queues)
    if (known?.address === route) return known.joined
    const joined = this.#withStreams({ ...route, queues: eachOnce(route.addressQueues, queues) })
    this.#joined.set(queues, { address: route, joined })
    return joined
  }

  /** All that must confirm a message of the address but the topic itself, as text. */
  placesOf(address: string, topicId: string): string {
    const { peers, shards, groups, logs, queues, exports } = this.route(address)
    const others = logs.filter(({ log }) => topicIdOf(log) !== topicId)
    const named = [others.map(({ log }) => log), queues.map(({ queue }) => queue)]
    return [peers, shards, groups, ...named, ...exports].join(';')
  }

  /** False: nobody, as far as every broker and shard has told, wants what begins with this level of the system's. */
  reaches(level: string): boolean {
    return (
      this.#shardFilters.size < this.#cluster.shardCount ||
      this.#live.reaches(level) ||
      this.#peers.reaches(level) ||
      this.#shards.reaches(level) ||
      this.#groups.reaches(level) ||
      this.#keepers.topics.reaches(level) ||
      this.#keepers.queues.reaches(level)
    )
  }

  /** True: the filter is new on this broker, so the peers must hear of it. */
  subscribe(subscription: LiveSubscription): boolean {
    const result = this.#live.add(subscription.filter, subscription)
    this.changes++
    this.#forgetRoutes()
    return result === 'first'
  }

  /** True: nobody on this broker wants the filter any more. */
  unsubscribe(subscriber: Subscriber, filter: string): boolean {
    // A later connection of the same name may have subscribed again in the meantime: its entry stays.
    if (this.#live.get(filter, subscriber.name)?.subscriber !== subscriber) return false
    const result = this.#live.remove(filter, subscriber.name)
    this.changes++
    this.#forgetRoutes()
    return result === 'last'
  }

  /** Every filter that a live subscriber of this broker has. */
  liveFilters(): string[] {
    return this.#live.filters()
  }

  get liveSubscriptions(): number {
    return this.#live.size - this.#ownSubscriptions
  }

  /** The subscriptions that `change` adds or removes at once are the broker's own. One may replace another. */
  uncounted<T>(change: () => T): T {
    const before = this.#live.size
    const result = change()
    this.#ownSubscriptions += this.#live.size - before
    return result
  }

  changePeerFilters(peer: string, change: FilterChange): void {
    let filters = this.#peerFilters.get(peer)
    if (filters === undefined) {
      filters = new Set()
      this.#peerFilters.set(peer, filters)
    }
    applyChange(filters, change, {
      add: (filter) => this.#peers.add(filter, peer),
      remove: (filter) => this.#peers.remove(filter, peer),
    })
    this.#forgetRoutes()
  }

  forgetPeer(peer: string): void {
    this.changePeerFilters(peer, { reset: true, added: [], removed: [] })
    this.#peerFilters.delete(peer)
  }

  /** Ignores what an older owner says. True: the change counts. */
  changeShardFilters(shard: number, epoch: number, change: FilterChange): boolean {
    const known = this.#shardFilters.get(shard)
    if (known !== undefined && epoch < known.epoch) return false
    if (!change.reset && known?.epoch !== epoch) {
      // A change to a set that never arrived: what the shard wants is not known any more.
      this.#forgetShard(shard)
      return false
    }
    const entry = known ?? { epoch, filters: new Set<string>() }
    entry.epoch = epoch
    this.#shardFilters.set(shard, entry)
    applyChange(entry.filters, change, {
      add: (filter) => this.#addOfShard(filter, shard),
      remove: (filter) => this.#removeOfShard(filter, shard),
    })
    this.#forgetRoutes()
    return true
  }

  /** Nothing that was heard counts any more: every shard is asked about everything until it is heard again. */
  forgetShards(): void {
    for (const shard of [...this.#shardFilters.keys()]) this.#forgetShard(shard)
  }

  #forgetShard(shard: number): void {
    for (const filter of this.#shardFilters.get(shard)?.filters ?? []) {
      this.#removeOfShard(filter, shard)
    }
    this.#shardFilters.delete(shard)
    this.#forgetRoutes()
  }

  #addOfShard(filter: string, shard: number): void {
    if (isShared(filter))
      this.#groups.add(plainFilter(filter), { shard, key: `${shard} ${filter}` })
    else this.#shards.add(filter, shard)
  }

  #removeOfShard(filter: string, shard: number): void {
    if (isShared(filter)) this.#groups.remove(plainFilter(filter), `${shard} ${filter}`)
    else this.#shards.remove(filter, String(shard))
  }

  #compute(address: string): Route {
    let shards = distinct(this.#shards, address)
    let groups: readonly number[] = NONE
    this.#groups.match(address, ({ shard }) => {
      if (!groups.includes(shard)) groups = [...groups, shard]
    })
    const { shardCount } = this.#cluster
    for (let shard = 0; shard < shardCount && this.#shardFilters.size < shardCount; shard++) {
      if (this.#shardFilters.has(shard)) continue
      shards = [...shards, shard]
      groups = [...groups, shard]
    }
    const keeping = this.#keepers.topics.match(address)
    const logs = keeping.map((topic) =>
      partitionOf(topic, partitionFor(topic, address), shardCount),
    )
    const addressQueues = this.#keepers.queues.match(address, shardCount)
    const queues = eachOnce(addressQueues, this.#keepers.exchanges.match(address))
    const targets = this.#targets(address)
    const peers = distinct(this.#peers, address)
    const kept = shards.length + groups.length + logs.length + queues.length
    const exports = this.#keepers.exports?.match(address) ?? NONE
    if (kept + targets.length + peers.length + exports.length === 0) return NOBODY
    const route = { targets, peers, shards, groups, logs, queues, addressQueues, exports }
    return this.#withStreams(route)
  }

  /** Gives the logs of streams instead of their queues. */
  #withStreams(route: Route): Route {
    if (!route.queues.some(isStream)) return route
    const logs = new Map(route.logs.map((partition) => [partition.log, partition]))
    for (const { queue } of route.queues.filter(isStream)) {
      const topic = this.#keepers.topics.get(tenantOf(queue), queueNameOf(queue))
      const partition = topic && partitionOf(topic, 0, this.#cluster.shardCount)
      if (partition !== undefined) logs.set(partition.log, { ...partition, isStream: true })
    }
    const queues = route.queues.filter((bound) => !isStream(bound))
    return { ...route, logs: [...logs.values()], queues }
  }

  #targets(address: string): readonly LiveTarget[] {
    let targets: MutableTarget[] = NO_TARGETS
    let byName: Map<string, MutableTarget> | undefined
    this.#live.match(address, (subscription) => {
      const { subscriber } = subscription
      const { name } = subscriber
      // Most addresses have few subscribers: they are looked through.
      if (byName === undefined && targets.length >= LOOKED_THROUGH_MAX) {
        byName = new Map(targets.map((target) => [target.subscriber.name, target]))
      }
      const known = byName
        ? byName.get(name)
        : targets.find((target) => target.subscriber.name === name)
      if (known !== undefined) {
        known.subscriptions.push(subscription)
        known.noLocal ||= subscription.noLocal
        return
      }
      const target = { subscriber, subscriptions: [subscription], noLocal: subscription.noLocal }
      if (targets === NO_TARGETS) targets = []
      targets.push(target)
      byName?.set(name, target)
    })
    return targets
  }
}

interface MutableTarget {
  readonly subscriber: Subscriber
  readonly subscriptions: Subscription[]
  noLocal: boolean
}

const LOOKED_THROUGH_MAX = 8

const NONE: readonly never[] = []
/** Never written to. */
const NO_TARGETS: MutableTarget[] = []
/** To which others are added. */
function routeTo(queues: readonly BoundQueue[]): Route {
  return {
    targets: NONE,
    peers: NONE,
    shards: NONE,
    groups: NONE,
    logs: NONE,
    queues,
    addressQueues: NONE,
    exports: NONE,
  }
}

export const NOBODY = routeTo(NONE)

const isStream = (queue: BoundQueue): boolean => queue.isStream === true

/** One list as it is where the other is empty, as it mostly is. */
function eachOnce(
  some: readonly BoundQueue[],
  others: readonly BoundQueue[],
): readonly BoundQueue[] {
  if (others.length === 0) return some
  if (some.length === 0) return others
  const known = new Set(some.map(({ queue }) => queue))
  return [...some, ...others.filter(({ queue }) => !known.has(queue))]
}

/** Lists each matching broker or shard once. There are not many of either. */
function distinct<T>(index: FilterIndex<T>, address: string): readonly T[] {
  let found: readonly T[] = NONE
  index.match(address, (value) => {
    if (!found.includes(value)) found = [...found, value]
  })
  return found
}

export interface FilterChange {
  /** Replaces what was there by `added`. */
  readonly reset: boolean
  readonly added: readonly string[]
  readonly removed: readonly string[]
}

/** The owner of a shard tells all brokers of such a change. */
export interface ShardChange extends FilterChange {
  /** Queues with a lifetime. Absent: there is no news of them, or none with `reset`. */
  readonly queues?: QueuesChange
}

function applyChange(
  filters: Set<string>,
  change: FilterChange,
  index: { add: (filter: string) => void; remove: (filter: string) => void },
): void {
  if (change.reset) {
    const wanted = new Set(change.added)
    for (const filter of filters) {
      if (!wanted.has(filter)) {
        filters.delete(filter)
        index.remove(filter)
      }
    }
  }
  for (const filter of change.added) {
    if (!filters.has(filter)) {
      filters.add(filter)
      index.add(filter)
    }
  }
  for (const filter of change.removed) {
    if (filters.delete(filter)) index.remove(filter)
  }
}

/** Gives a message to the live subscribers of this broker, at most once each. */
export function deliverLive(message: Message, targets: readonly LiveTarget[]): void {
  for (let i = 0; i < targets.length; i++) {
    const target = targets[i] as LiveTarget
    const { subscriber } = target
    if (!target.noLocal) {
      subscriber.deliver(message, target.subscriptions)
      continue
    }
    const subscriptions = subscriptionsFor(message, subscriber.name, target.subscriptions)
    if (subscriptions.length > 0) subscriber.deliver(message, subscriptions)
  }
}
