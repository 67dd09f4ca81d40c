/** Exchanges, composed: what the metadata has of them, changes to it, and what goes by itself. */
import { PlacedExchanges, removalChanges } from './cluster/exchange-definitions.ts'
import { bindingFrom, followExchanges, storedBindingOf } from './cluster/exchange-directory.ts'
import { ExchangeSweeper } from './cluster/exchange-sweeper.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import type { PeerMesh } from './cluster/peer-mesh.ts'
import type { PlacementClient } from './cluster/placement-client.ts'
import type { GoesWithQueue } from './cluster/queue-definitions.ts'
import { ExchangeClient, type LifetimeBindings } from './core/exchanges/exchange-client.ts'
import type { ExchangeTable } from './core/exchanges/exchange-table.ts'
import type { Exchanges } from './core/exchanges/exchanges.ts'
import { removalWith } from './core/exchanges/removal.ts'
import type { Clock } from './core/ports/clock.ts'
import { queueKey } from './core/queues/queue-key.ts'
import type { QueueTable } from './core/queues/queue-table.ts'
import type { QueueRoutes } from './core/queues/queues.ts'

export interface ExchangeParts {
  readonly metadata: MetadataCache
  readonly placement: Pick<PlacementClient, 'ask' | 'leaseValid'>
  readonly mesh: Pick<PeerMesh, 'allKnow'>
  readonly clock: Clock
  readonly table: ExchangeTable
  readonly queues: QueueTable
  readonly routes: QueueRoutes
  readonly onError: (error: Error) => void
}

export interface ComposedExchanges {
  readonly exchanges: Exchanges
  /** To be started and stopped with the broker. */
  readonly sweeper: ExchangeSweeper
}

export function composeExchanges(parts: ExchangeParts): ComposedExchanges {
  const { metadata, table } = parts
  followExchanges(metadata.resources, table)
  const definitions = new PlacedExchanges(parts)
  const isComplete = (): boolean => metadata.knows(0)
  followLifetimes(parts.queues, table)
  const lifetimeBindings = lifetimeBindingsOf(parts.routes)
  const exchanges = new ExchangeClient({ ...parts, definitions, isComplete, lifetimeBindings })
  return { exchanges, sweeper: new ExchangeSweeper(parts) }
}

/** Bindings of queues with a lifetime are kept with the queue, and announced with it. */
export function followLifetimes(queues: QueueTable, table: ExchangeTable): void {
  queues.observe((key) => {
    const known = queues.knownOf(key)
    if (known === undefined) table.forget(key)
    else if (known.lifetime !== undefined) {
      table.setQueueBindings(key, (known.routes ?? []).map(bindingFrom))
    }
  })
}

export function lifetimeBindingsOf(routes: QueueRoutes): LifetimeBindings {
  return {
    change: async ({ tenant, name, routes: now = [] }, edit) => {
      const bindings = now.map(bindingFrom)
      const edited = edit(bindings)
      if (edited === bindings) return
      const wanted = edited.map(storedBindingOf)
      const added = edited.filter((binding) => !bindings.includes(binding)).map(storedBindingOf)
      const removed = now.filter((text) => !wanted.includes(text))
      await routes.changeRoutes(name, { added, removed }, tenant)
    },
  }
}

/** Bindings of a queue that is deleted, and what goes with those. */
export function goesWithQueue(table: ExchangeTable): GoesWithQueue {
  return ({ tenant, name }) => {
    const bindings = table.bindingsTo(queueKey(tenant, name))
    return bindings.length === 0
      ? []
      : removalChanges(tenant, removalWith(table, tenant, { bindings }))
  }
}
