/**
 * Queues that go by themselves, as the owners of their shards announce them: no Raft write knows of them. Every broker has
 * them in its table of queues. One that is in the metadata goes before one of the same name.
 */

import { queueNameOf, tenantOf } from './queue-key.ts'
import { DEFAULT_QUEUE_POLICY, type QueuePolicy } from './queue-policy.ts'
import type { AnnouncedQueue } from './queue-requests.ts'
import type { QueueTable } from './queue-table.ts'
import type { KnownQueue, QueueLifetime } from './queues.ts'

export interface QueuesChange {
  readonly added: readonly AnnouncedQueue[]
  /** Keys. */
  readonly removed: readonly string[]
}

/** Usual values are left out. */
interface Definition {
  readonly version: number
  readonly lifetime: QueueLifetime
  readonly policy?: Partial<QueuePolicy>
  readonly bindings?: KnownQueue['bindings']
  readonly dialects?: KnownQueue['dialects']
  readonly routes?: KnownQueue['routes']
}

export type Defined = Pick<
  KnownQueue,
  'version' | 'policy' | 'bindings' | 'dialects' | 'lifetime' | 'routes'
>

export function definitionText(queue: Defined): string {
  const { version, policy, bindings, dialects, routes = [] } = queue
  const { exclusiveTo, untilUnused = false, awaitsLost, idleMs } = queue.lifetime ?? {}
  const unusual = Object.entries(policy).filter(
    ([name, value]) => DEFAULT_QUEUE_POLICY[name as keyof QueuePolicy] !== value,
  )
  const definition: Definition = {
    version,
    lifetime: { exclusiveTo, untilUnused, idleMs, ...(awaitsLost && { awaitsLost }) },
    ...(unusual.length > 0 && { policy: Object.fromEntries(unusual) }),
    ...(bindings.length > 0 && { bindings }),
    ...(Object.keys(dialects).length > 0 && { dialects }),
    ...(routes.length > 0 && { routes }),
  }
  return JSON.stringify(definition)
}

export function announcedQueue({ queue, id, definition }: AnnouncedQueue): KnownQueue {
  const defined = JSON.parse(definition) as Definition
  const { exclusiveTo, untilUnused, awaitsLost, idleMs } = defined.lifetime
  return {
    tenant: tenantOf(queue),
    name: queueNameOf(queue),
    id,
    version: defined.version,
    policy: policyOf(defined.policy),
    bindings: defined.bindings ?? [],
    dialects: defined.dialects ?? {},
    lifetime: { exclusiveTo, untilUnused, idleMs, ...(awaitsLost && { awaitsLost }) },
    routes: defined.routes ?? [],
  }
}

/** Limits that are not set are not in JSON. */
function policyOf(unusual: Partial<QueuePolicy> | undefined): QueuePolicy {
  return unusual === undefined ? DEFAULT_QUEUE_POLICY : { ...DEFAULT_QUEUE_POLICY, ...unusual }
}

/** A shard and who owns it. */
export interface ShardEpoch {
  readonly shard: number
  readonly epoch: number
}

interface Announcing {
  epoch: number
  readonly queues: Set<string>
}

export class AnnouncedQueues {
  readonly #table: QueueTable
  readonly #shards = new Map<number, Announcing>()

  constructor(table: QueueTable) {
    this.#table = table
  }

  /** Ignores what an older owner says. `reset`: the shard has none but those that are added. */
  change(
    { shard, epoch }: ShardEpoch,
    { reset, added, removed }: QueuesChange & { readonly reset: boolean },
  ): void {
    const known = this.#shards.get(shard) ?? { epoch, queues: new Set<string>() }
    if (epoch < known.epoch) return
    known.epoch = epoch
    if (reset) {
      const left = new Set(added.map(({ queue }) => queue))
      for (const key of [...known.queues]) if (!left.has(key)) this.#remove(known, key)
    }
    for (const key of removed) this.#remove(known, key)
    for (const announced of added) this.#add(known, announced)
    this.#shards.set(shard, known)
  }

  #add({ queues }: Announcing, announced: AnnouncedQueue): void {
    queues.add(announced.queue)
    const before = this.#table.knownOf(announced.queue)
    if (before !== undefined && before.lifetime === undefined) return
    const queue = announcedQueue(announced)
    const isNews = before?.id !== queue.id || before.version !== queue.version
    if (isNews) this.#table.set(queue)
  }

  #remove({ queues }: Announcing, key: string): void {
    queues.delete(key)
    const known = this.#table.knownOf(key)
    if (known?.lifetime !== undefined) this.#table.remove(known.tenant, known.name)
  }
}
