/**
 * The exchanges of the brokers of a CoreCluster: a table for each, and one list of entries as the metadata would have it. A
 * change is known to the broker that asked for it at once and to the others a moment later; it is done when all know.
 */
import { bindingFrom, bindingName } from '../cluster/exchange-directory.ts'
import {
  ExchangeClient,
  type ExchangeDefinitions,
  type LifetimeBindings,
} from '../core/exchanges/exchange-client.ts'
import {
  ExchangeTable,
  type KnownBinding,
  type KnownExchange,
} from '../core/exchanges/exchange-table.ts'
import type { Exchange } from '../core/exchanges/exchanges.ts'
import type { Removal } from '../core/exchanges/removal.ts'
import type { Clock } from '../core/ports/clock.ts'
import { queueKey } from '../core/queues/queue-key.ts'
import type { QueueTable } from '../core/queues/queue-table.ts'
import type { QueueRoutes } from '../core/queues/queues.ts'
import { followLifetimes, lifetimeBindingsOf } from '../exchanges.ts'

type Change = (table: ExchangeTable) => void

const NEWS_MS = 5

export class CoreExchanges {
  readonly #clock: Clock
  readonly #tables: ExchangeTable[] = []
  readonly #exchanges = new Map<string, KnownExchange>()
  readonly #bindings = new Map<string, readonly [tenant: string, name: string, KnownBinding]>()
  readonly #ofQueues = new Map<string, readonly KnownBinding[]>()
  #newest = 0
  /** Resolves when the newest change has come to every broker. */
  #told = Promise.resolve()
  /** Changes that were asked of the metadata. */
  writes = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** A broker more, which knows all that there is. With `routes` the owners keep the bindings of queues with a lifetime. */
  join(queues: QueueTable, cluster: { readonly shardCount: number }, routes?: QueueRoutes) {
    const table = new ExchangeTable(queues, cluster)
    for (const exchange of this.#exchanges.values()) table.set(exchange)
    for (const [tenant, name, binding] of this.#bindings.values()) {
      table.setBinding(tenant, name, binding)
    }
    for (const [queue, bindings] of this.#ofQueues) table.setQueueBindings(queue, bindings)
    this.#tables.push(table)
    if (routes !== undefined) {
      followLifetimes(queues, table)
      // A broker that joins late has to hear of them, and the table of queues is older than it.
      queues.observe((key) =>
        this.#ofQueues.set(key, queues.knownOf(key)?.routes?.map(bindingFrom) ?? []),
      )
    }
    const client = new ExchangeClient({
      table,
      queues,
      clock: this.#clock,
      definitions: this.#definitions(table),
      lifetimeBindings: routes ? lifetimeBindingsOf(routes) : this.#lifetimeBindings(table),
      isComplete: () => true,
    })
    return { table, client }
  }

  #definitions(own: ExchangeTable): ExchangeDefinitions {
    return {
      nameOf: bindingName,
      declare: async (exchange: Exchange) => {
        this.writes++
        const key = queueKey(exchange.tenant, exchange.name)
        if (this.#exchanges.has(key)) return false
        const id = ++this.#newest
        const known = { ...exchange, id, version: id }
        this.#exchanges.set(key, known)
        await this.#tell(own, (table) => table.set(known))
        return true
      },
      bind: async (tenant, binding) => {
        this.writes++
        const name = bindingName(binding)
        this.#bindings.set(queueKey(tenant, name), [tenant, name, binding])
        await this.#tell(own, (table) => table.setBinding(tenant, name, binding))
      },
      knownEverywhere: () => this.#told,
      remove: async (tenant: string, { exchanges, bindings }: Removal) => {
        this.writes++
        const isAsKnown = ({ name, version }: KnownExchange): boolean =>
          this.#exchanges.get(queueKey(tenant, name))?.version === version
        if (!exchanges.every(isAsKnown)) return false
        const names = bindings.map(bindingName)
        for (const { name } of exchanges) this.#exchanges.delete(queueKey(tenant, name))
        for (const name of names) this.#bindings.delete(queueKey(tenant, name))
        await this.#tell(own, (table) => {
          for (const name of names) table.removeBinding(tenant, name)
          for (const { name } of exchanges) table.remove(tenant, name)
        })
        return true
      },
    }
  }

  #lifetimeBindings(own: ExchangeTable): LifetimeBindings {
    return {
      change: async ({ tenant, name }, edit) => {
        const key = queueKey(tenant, name)
        const bindings = edit(this.#ofQueues.get(key) ?? [])
        this.#ofQueues.set(key, bindings)
        await this.#tell(own, (table) => table.setQueueBindings(key, bindings))
      },
    }
  }

  #tell(own: ExchangeTable, change: Change): Promise<void> {
    change(own)
    const others = this.#tables.filter((table) => table !== own)
    this.#told = new Promise<void>((resolve) => this.#clock.after(NEWS_MS, resolve)).then(() => {
      for (const table of others) change(table)
    })
    return this.#told
  }
}
