/**
 * All queues, found by name and by the addresses that are bound to them. Soft state: whoever learns of a queue tells.
 */
import { FilterIndex } from '../filter-index.ts'
import { shardOf } from '../shard-hash.ts'
import { DEFAULT_TENANT, qualified } from '../tenants.ts'
import { queueKey, tenantOf } from './queue-key.ts'
import type { QueueDefinition, QueuePolicy } from './queue-policy.ts'
import type { KnownQueue } from './queues.ts'

/** A queue that gets the messages of an address, too. */
export interface BoundQueue {
  readonly shard: number
  /** Its key, see queue-key.ts. */
  readonly queue: string
  /** The version of its definition by which it is known: its owner may not have heard of it yet. */
  readonly knownAt: number
  /** The message waits for so long in the queue before it can be received, ms; undefined: for as long as the queue says. */
  readonly delayMs?: number | undefined
  /** Its messages are in its topic. The router gives the log instead of the queue. */
  readonly isStream?: boolean
}

interface Known {
  readonly queue: KnownQueue
  readonly definition: QueueDefinition
  /** It is remembered, since all queues are asked for it whenever a shard is opened. */
  shard: number | undefined
}

/** `key`: of the queue that has changed. `isRoute`: what addresses lead to has changed as well. */
export type QueueListener = (key: string, isRoute: boolean) => void

/**
 * The version that its owner must have heard of. A queue with a lifetime is announced by its owner, which knows it
 * first.
 */
export function knownAtOf({ lifetime, version }: Pick<KnownQueue, 'lifetime' | 'version'>): number {
  return lifetime === undefined ? version : 0
}

/** The policy that a queue obeys: its own, unless something else counts besides. */
export type PolicyOf = (queue: KnownQueue) => QueuePolicy

export class QueueTable {
  readonly #policyOf: PolicyOf
  readonly #byKey = new Map<string, Known>()
  /** The same once more, by tenant. `default` is left out, so that a cluster without tenants pays no memory for it. */
  readonly #byTenant = new Map<string, Map<string, KnownQueue>>()
  readonly #index = new FilterIndex<string>((key) => key)
  /** Keys of queues that were deleted, for certain, by id. */
  readonly #deleted = new Map<number, string>()
  readonly #listeners: QueueListener[] = []

  /** After a change of what `policyOf` answers, `refresh` is to be called. */
  constructor(policyOf: PolicyOf = ({ policy }) => policy) {
    this.#policyOf = policyOf
  }

  observe(listener: QueueListener): void {
    this.#listeners.push(listener)
  }

  get(tenant: string, name: string): KnownQueue | undefined {
    return this.#byKey.get(queueKey(tenant, name))?.queue
  }

  /** In no order. */
  *list(tenant: string): Generator<KnownQueue> {
    if (tenant !== DEFAULT_TENANT) yield* this.#byTenant.get(tenant)?.values() ?? []
    else for (const { queue } of this.#byKey.values()) if (queue.tenant === tenant) yield queue
  }

  /** Looks through the queues of all tenants. */
  find(isWanted: (queue: KnownQueue) => boolean): KnownQueue | undefined {
    for (const { queue } of this.#byKey.values()) if (isWanted(queue)) return queue
    return undefined
  }

  /** New, or as it is now. */
  set(queue: KnownQueue): void {
    const key = queueKey(queue.tenant, queue.name)
    const before = this.#byKey.get(key)
    const definition = definitionOf(queue, this.#policyOf(queue))
    this.#byKey.set(key, { queue, definition, shard: undefined })
    if (queue.tenant !== DEFAULT_TENANT) {
      const others = this.#byTenant.get(queue.tenant) ?? new Map()
      this.#byTenant.set(queue.tenant, others.set(key, queue))
    }
    this.#unbind(key, before)
    for (const filter of queue.bindings) this.#index.add(qualified(queue.tenant, filter), key)
    const isRoute = queue.bindings.length > 0 || (before?.queue.bindings.length ?? 0) > 0
    this.#tell(key, isRoute)
  }

  /** Owners of queues of the tenant are told what these are to do now. */
  refresh(tenant: string, isTouched: (name: string) => boolean): void {
    for (const queue of this.list(tenant)) {
      if (!isTouched(queue.name)) continue
      const key = queueKey(tenant, queue.name)
      const now = definitionOf(queue, this.#policyOf(queue))
      if (JSON.stringify(now) === JSON.stringify(this.definitionOf(key))) continue
      this.#byKey.set(key, { queue, definition: now, shard: undefined })
      this.#tell(key, false)
    }
  }

  remove(tenant: string, name: string): void {
    const key = queueKey(tenant, name)
    const known = this.#byKey.get(key)
    if (known === undefined) return
    this.#byKey.delete(key)
    this.#byTenant.get(tenant)?.delete(key)
    if (this.#byTenant.get(tenant)?.size === 0) this.#byTenant.delete(tenant)
    this.#unbind(key, known)
    this.#tell(key, known.queue.bindings.length > 0)
  }

  /** Whether the queue of this id was deleted, for certain: that it is not known says nothing. */
  markDeleted(id: number, key: string | undefined): void {
    if (key === undefined) {
      this.#deleted.delete(id)
      return
    }
    this.#deleted.set(id, key)
    this.#tell(key, false)
  }

  /** Ids of deleted queues whose messages were on the shard. */
  *deletedOf(shard: number, shardCount: number): Generator<number> {
    for (const [id, key] of this.#deleted) {
      const isCurrent = this.#byKey.get(key)?.definition.id === id
      if (!isCurrent && shardOf('queue', key, shardCount) === shard) yield id
    }
  }

  /** False: nothing is bound to the system's addresses that begin with the level. */
  reaches(level: string): boolean {
    return this.#index.reaches(level)
  }

  knownOf(key: string): KnownQueue | undefined {
    return this.#byKey.get(key)?.queue
  }

  definitionOf(key: string): QueueDefinition | undefined {
    return this.#byKey.get(key)?.definition
  }

  /** Keys of the queues that live on the shard. */
  *keysOf(shard: number, shardCount: number): Generator<string> {
    for (const [key, known] of this.#byKey) {
      known.shard ??= shardOf('queue', key, shardCount)
      if (known.shard === shard) yield key
    }
  }

  /** Every queue that is bound to the address, each once. */
  match(address: string, shardCount: number): readonly BoundQueue[] {
    if (this.#index.size === 0) return NONE
    const found = new Set<string>()
    this.#index.match(address, (key) => found.add(key))
    if (found.size === 0) return NONE
    return Array.from(found, (queue) => {
      const known = this.#byKey.get(queue)?.queue
      const knownAt = known === undefined ? 0 : knownAtOf(known)
      return { queue, shard: shardOf('queue', queue, shardCount), knownAt }
    })
  }

  #unbind(key: string, known: Known | undefined): void {
    for (const filter of known?.queue.bindings ?? [])
      this.#index.remove(qualified(tenantOf(key), filter), key)
  }

  #tell(key: string, isRoute: boolean): void {
    for (const listener of this.#listeners) listener(key, isRoute)
  }
}

const NONE: readonly BoundQueue[] = []

/** Dead letters stay within the tenant. */
function definitionOf({ id, tenant, lifetime }: KnownQueue, policy: QueuePolicy): QueueDefinition {
  const { deadLetterQueue } = policy
  const isTemporary = lifetime !== undefined
  if (deadLetterQueue === undefined) return { id, policy, isTemporary }
  const target = queueKey(tenant, deadLetterQueue)
  return { id, policy: { ...policy, deadLetterQueue: target }, isTemporary }
}
