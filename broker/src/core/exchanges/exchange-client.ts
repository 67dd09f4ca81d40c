/**
 * Exchanges of the whole cluster, as protocols see them: routing by what is known here, changes by the metadata. Every
 * binding is an entry of its own, so that those who bind at once do not hold each other up.
 */
import { BrokerError } from '../errors.ts'
import { type Actor, type Attributable, actingAs } from '../ports/audit.ts'
import type { Clock } from '../ports/clock.ts'
import { DEFAULT_TENANT } from '../queues/queue-key.ts'
import type { KnownQueue } from '../queues/queues.ts'
import type { ExchangeTable, KnownBinding, KnownExchange } from './exchange-table.ts'
import { refusalOfExchange, typeOf } from './exchange-types.ts'
import type {
  Binding,
  Exchange,
  ExchangeSettings,
  Exchanges,
  Routing,
  RoutingRequest,
} from './exchanges.ts'
import { type Removal, removalWith } from './removal.ts'
import { textOfBinding } from './value-text.ts'

/**
 * The store of exchange definitions. Each call resolves when the change is known everywhere; all reject with
 * BrokerError: REFUSED, UNAVAILABLE.
 */
export interface ExchangeDefinitions extends Attributable<ExchangeDefinitions> {
  /** By which the table knows the binding; the same for equal ones. */
  nameOf(binding: Binding): string
  /** False: there is one of this name already. */
  declare(exchange: Exchange): Promise<boolean>
  /** Instead of an equal one, if there is any. */
  bind(tenant: string, binding: KnownBinding): Promise<void>
  /** Waits for an exchange or a binding that somebody else has made. Never rejects. */
  knownEverywhere(tenant: string, made: Exchange | Binding): Promise<void>
  /** All at once. False: one of the exchanges has changed, and nothing is removed. */
  remove(tenant: string, removal: Removal): Promise<boolean>
}

/** Bindings of a queue with a lifetime: kept with the queue, since they must cost no more than it does. */
export interface LifetimeBindings {
  /**
   * `edit` gets those that the queue has and answers those that it is to have: the same list when nothing changes.
   * Resolves when every broker routes by them. Rejects with BrokerError: NOT_FOUND, REFUSED, UNAVAILABLE.
   */
  change(
    queue: KnownQueue,
    edit: (now: readonly KnownBinding[]) => readonly KnownBinding[],
  ): Promise<void>
}

export interface ExchangeClientOptions {
  readonly table: ExchangeTable
  readonly definitions: ExchangeDefinitions
  readonly lifetimeBindings: LifetimeBindings
  readonly queues: { get(tenant: string, name: string): KnownQueue | undefined }
  readonly clock: Clock
  /** Everything is known: else an exchange that is not may be there. */
  readonly isComplete: () => boolean
}

/** Changes of others that come first, one after the other. */
const TRIES_MAX = 20
/** Until a change by somebody else has come here, ms. */
const RETRY_MS = 50

export class ExchangeClient implements Exchanges {
  readonly #options: ExchangeClientOptions
  readonly #table: ExchangeTable

  constructor(options: ExchangeClientOptions) {
    this.#options = options
    this.#table = options.table
  }

  as(actor: Actor): ExchangeClient {
    const definitions = actingAs(this.#options.definitions, actor)
    return new ExchangeClient({ ...this.#options, definitions })
  }

  get(name: string, tenant = DEFAULT_TENANT): Exchange | undefined {
    return this.#table.get(tenant, name)
  }

  list(tenant = DEFAULT_TENANT): readonly Exchange[] {
    return this.#table.list(tenant).sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  bindings(tenant = DEFAULT_TENANT): readonly Binding[] {
    return [...this.#table.bindings(tenant)]
  }

  route(request: RoutingRequest, tenant = DEFAULT_TENANT): Routing | undefined {
    return this.#table.route(tenant, request)
  }

  declare(name: string, settings: ExchangeSettings, tenant = DEFAULT_TENANT) {
    return this.#insist(name, async () => {
      const known = this.#table.get(tenant, name)
      if (known !== undefined && this.#table.isUnused(known)) {
        // The sweeper would take it away before its declarer has bound anything to it.
        if (!(await this.#remove(tenant, { exchanges: [known] }))) return undefined
      } else if (known !== undefined) {
        await this.knownEverywhere(known)
        return { exchange: known, existed: true }
      }
      if (!this.#options.isComplete()) throw loading()
      const refusal = isReserved(name)
        ? `the name '${name}' is reserved`
        : refusalOfExchange(settings)
      if (refusal !== undefined) throw new BrokerError('REFUSED', refusal)
      const exchange = { ...settings, tenant, name }
      if (!(await this.#options.definitions.declare(exchange))) return undefined
      return { exchange, existed: false }
    })
  }

  knownEverywhere(exchange: Exchange): Promise<void> {
    return this.#options.definitions.knownEverywhere(exchange.tenant, exchange)
  }

  delete(name: string, tenant = DEFAULT_TENANT): Promise<boolean> {
    return this.#insist(name, async () => {
      const known = this.#table.get(tenant, name)
      if (known === undefined && !this.#options.isComplete()) throw loading()
      if (known === undefined) return false
      if (isReserved(name)) throw new BrokerError('REFUSED', `the exchange '${name}' always exists`)
      const removed = await this.#remove(tenant, { exchanges: [known] })
      return removed ? true : undefined
    })
  }

  async bind(binding: Binding, tenant = DEFAULT_TENANT): Promise<void> {
    await this.#insist(binding.source, async () => {
      const { source, known, queue } = this.#resolved(binding, tenant)
      const refusal = typeOf(source)?.bindingRefusal?.(binding)
      if (refusal !== undefined) throw new BrokerError('REFUSED', refusal)
      if (queue?.lifetime !== undefined) {
        const text = textOfBinding(known)
        // The owner is asked for a known binding too: it announces one before it has stored it.
        await this.#options.lifetimeBindings.change(queue, (now) => [
          ...now.filter((each) => textOfBinding(each) !== text),
          known,
        ])
        // The binding may have reached the next queue of that name, where it leads nowhere.
        const { id } = this.#options.queues.get(tenant, queue.name) ?? queue
        if (id !== queue.id) return undefined
      } else if (this.#isThere(tenant, known)) {
        await this.#options.definitions.knownEverywhere(tenant, binding)
      } else {
        await this.#options.definitions.bind(tenant, known)
      }
      // An auto-delete exchange may have gone meanwhile, with its last binding.
      return this.#table.get(tenant, source.name)?.id === source.id ? DONE : undefined
    })
  }

  async unbind(binding: Binding, tenant = DEFAULT_TENANT): Promise<void> {
    await this.#insist(binding.source, async () => {
      const { name, kind } = binding.destination
      const queue = kind === 'queue' ? this.#options.queues.get(tenant, name) : undefined
      if (queue?.lifetime !== undefined) {
        const text = textOfBinding(binding)
        await this.#options.lifetimeBindings.change(queue, (now) => {
          const left = now.filter((each) => textOfBinding(each) !== text)
          return left.length === now.length ? now : left
        })
        return this.#removeUnused(tenant, binding.source)
      }
      const known = this.#table.binding(tenant, this.#options.definitions.nameOf(binding))
      if (known === undefined && !this.#options.isComplete()) throw loading()
      if (known === undefined) return DONE
      return (await this.#remove(tenant, { bindings: [known] })) ? DONE : undefined
    })
  }

  /** An auto-delete exchange whose last binding has gone with its queue. */
  async #removeUnused(tenant: string, name: string): Promise<typeof DONE | undefined> {
    const known = this.#table.get(tenant, name)
    if (known?.autoDelete !== true || this.#table.countOf(tenant, name) > 0) return DONE
    return (await this.#remove(tenant, { exchanges: [known] })) ? DONE : undefined
  }

  #remove(tenant: string, going: Partial<Removal>): Promise<boolean> {
    return this.#options.definitions.remove(tenant, removalWith(this.#table, tenant, going))
  }

  #isThere(tenant: string, { sourceId, destinationId, ...binding }: KnownBinding): boolean {
    const known = this.#table.binding(tenant, this.#options.definitions.nameOf(binding))
    return known?.sourceId === sourceId && known.destinationId === destinationId
  }

  #resolved(binding: Binding, tenant: string) {
    const { kind, name } = binding.destination
    const source = this.#exchange(binding.source, tenant)
    if (kind === 'exchange') {
      const destinationId = this.#exchange(name, tenant).id
      return { source, known: { ...binding, sourceId: source.id, destinationId }, queue: undefined }
    }
    const queue = this.#options.queues.get(tenant, name)
    if (queue === undefined) throw this.#missing('queue', name)
    return { source, known: { ...binding, sourceId: source.id, destinationId: queue.id }, queue }
  }

  #exchange(name: string, tenant: string): KnownExchange {
    if (name === '') throw new BrokerError('REFUSED', 'the default exchange has no other bindings')
    const known = this.#table.get(tenant, name)
    if (known === undefined) throw this.#missing('exchange', name)
    return known
  }

  #missing(what: string, name: string): BrokerError {
    if (!this.#options.isComplete()) return loading()
    return new BrokerError('NOT_FOUND', `there is no ${what} ${name}`)
  }

  /** Until it is decided by what is there now. */
  async #insist<T>(exchange: string, attempt: () => Promise<T | undefined>): Promise<T> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const done = await attempt()
      if (done !== undefined) return done
      await new Promise<void>((resolve) => this.#options.clock.after(RETRY_MS, resolve))
    }
    throw new BrokerError('UNAVAILABLE', `others change the exchange ${exchange} all the time`)
  }
}

const DONE = true as const

function isReserved(name: string): boolean {
  return name === '' || name.startsWith('amq.')
}

function loading(): BrokerError {
  return new BrokerError('UNAVAILABLE', 'the metadata is being loaded')
}
