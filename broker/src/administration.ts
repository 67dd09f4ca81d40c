/**
 * Operators look at sessions, groups and messages here, and end them, over the parts of a broker: each lists what it
 * has, a page at a time.
 */
import { systemClock } from './cluster/system-clock.ts'
import { BrokerError } from './core/errors.ts'
import type { HostedShards } from './core/hosted-shard.ts'
import type { Message, Subscription } from './core/message.ts'
import type { Messaging } from './core/messaging.ts'
import { pageOf } from './core/named-page.ts'
import type { GroupAdministration, ListedGroup } from './core/ports/group-administration.ts'
import { LagHistory } from './lag-history.ts'
import type { Departure } from './protocols/shared/departures.ts'
import type {
  AdministrationAnswer,
  AdministrationCall,
  ConnectedClient,
  ProtocolServer,
} from './protocols/shared/protocol-server.ts'

export interface Page {
  /** The text that a name must contain; a filter for retained messages. Empty: everything. */
  readonly filter: string
  /** Only what sorts after it. */
  readonly after: string
  readonly limit: number
}

export interface ListedSession {
  readonly clientId: string
  /** Undefined: it is away. */
  readonly connectedTo: string | undefined
  /** Wall clock, ms; 0 while it is connected. */
  readonly awaySinceMs: number
  readonly expirySeconds: number
  readonly subscriptions: number
  readonly queued: number
  readonly shard: number
}

export interface ListedClient extends Omit<ConnectedClient, 'details'> {
  /** JSON. */
  readonly details?: string
}

/** With the names that operators see. */
export interface ListedSubscription extends Omit<Subscription, 'qos'> {
  readonly clientId: string
  readonly guarantee: Subscription['qos']
}

interface AdministrationOptions {
  readonly protocols: readonly ProtocolServer[]
  readonly hosted: HostedShards
  readonly messaging: Messaging
}

export class Administration {
  readonly lags = new LagHistory(systemClock)
  readonly #options: AdministrationOptions

  constructor(options: AdministrationOptions) {
    this.#options = options
  }

  /** `withDetails`: also what only the protocol of a client understands. */
  clients(page: Page, withDetails = false): readonly ListedClient[] {
    const found = pageOf(
      (isWanted) => this.#clients(isWanted),
      page,
      ({ clientId }) => clientId,
    )
    if (!withDetails) return found.map(({ details: _, tenant: __, ...client }) => client)
    return found.map(({ details, ...client }) =>
      details === undefined ? client : { ...client, details: details() },
    )
  }

  *#clients(isWanted?: (clientId: string) => boolean): Generator<ConnectedClient> {
    for (const protocol of this.#options.protocols) yield* protocol.clients(isWanted)
  }

  /** The newest first. */
  departures({ filter, limit }: Page): readonly Departure[] {
    return this.#options.protocols
      .flatMap(({ departures }) => departures?.all ?? [])
      .filter(({ clientId }) => clientId.includes(filter))
      .sort((one, other) => other.endedAtMs - one.endedAtMs)
      .slice(0, limit)
  }

  kick(clientId: string): boolean {
    return this.#options.protocols.some((protocol) => protocol.kick(clientId))
  }

  /** Rejects with BrokerError NOT_FOUND when the protocol has no administration of its own. */
  administer(protocol: string, call: AdministrationCall): Promise<AdministrationAnswer> {
    const server = this.#options.protocols.find((one) => one.protocol === protocol)
    if (server?.administer !== undefined) return server.administer(call)
    throw new BrokerError('NOT_FOUND', `${protocol} has no administration of its own`)
  }

  /** Adds the shards that a list covers. One that came or went meanwhile may be in it only in part. */
  async withShards<T>(list: () => Promise<T>): Promise<T & { listed: { shards: number[] } }> {
    const { hosted } = this.#options
    const before = [...hosted.all()]
    const reply = await list()
    const stayed = before.filter((one) => hosted.get(one.shard) === one)
    return { ...reply, listed: { shards: stayed.map(({ shard }) => shard) } }
  }

  /** Lists the groups of all protocols. Rejects with BrokerError UNAVAILABLE. */
  async listGroups(page: Page): Promise<readonly ListedGroup[]> {
    const listed = await Promise.all(this.groups().map((groups) => groups.list()))
    return pageOf(listed.flat(), page, ({ name }) => name)
  }

  groups(): readonly GroupAdministration[] {
    return this.#options.protocols.flatMap(({ groups }) => groups ?? [])
  }

  sessions(page: Page): readonly ListedSession[] {
    return pageOf(this.#sessions(), page, ({ clientId }) => clientId)
  }

  *#sessions(): Generator<ListedSession> {
    for (const { shard, sessions } of this.#options.hosted.all()) {
      for (const session of sessions.durable()) {
        yield {
          clientId: session.name,
          connectedTo: session.connected?.node,
          awaySinceMs: session.connected === undefined ? session.detachedAtMs : 0,
          expirySeconds: session.expirySeconds,
          subscriptions: session.subscriptions?.size ?? 0,
          queued: session.inbox.depth,
          shard,
        }
      }
    }
  }

  endSession(clientId: string): Promise<boolean> {
    return this.#options.messaging.endSession(clientId)
  }

  subscriptions(page: Page): readonly ListedSubscription[] {
    return pageOf(this.#subscriptions(), page, subscriptionName)
  }

  *#subscriptions(): Generator<ListedSubscription> {
    for (const { clientId, subscriptions } of this.#clients()) {
      for (const subscription of subscriptions) yield listedOf(clientId, subscription)
    }
    for (const { sessions } of this.#options.hosted.all()) {
      for (const { name: clientId, connected, subscriptions } of sessions.durable()) {
        // The brokers of connected sessions list their subscriptions.
        if (connected !== undefined) continue
        for (const subscription of subscriptions?.values() ?? [])
          yield listedOf(clientId, subscription)
      }
    }
  }

  /** One at a time, since each may be large. */
  async *retained({ filter, after, limit }: Page): AsyncIterable<Message> {
    const addresses: { address: string; shard: number }[] = []
    for (const { shard, retained } of this.#options.hosted.all()) {
      for (const address of retained.addresses(filter === '' ? '#' : filter)) {
        if (address > after) addresses.push({ address, shard })
      }
    }
    addresses.sort((a, b) => (a.address < b.address ? -1 : 1))
    for (const { address } of addresses.slice(0, limit)) {
      const message = await this.retainedAt(address)
      if (message !== undefined) yield message
    }
  }

  async retainedAt(address: string): Promise<Message | undefined> {
    const [message] = await this.#options.messaging.retained(address)
    return message
  }

  /** False: nothing was retained for the address. */
  async forgetRetained(address: string): Promise<boolean> {
    const existed = (await this.retainedAt(address)) !== undefined
    if (existed) await this.#options.messaging.forgetRetained(address)
    return existed
  }
}

export function subscriptionName({ clientId, filter }: ListedSubscription): string {
  return `${clientId}\0${filter}`
}

/** Field by field: a live subscription has more than is to be told. */
function listedOf(
  clientId: string,
  { filter, qos, noLocal, retainAsPublished, identifier }: Subscription,
): ListedSubscription {
  return { clientId, filter, guarantee: qos, noLocal, retainAsPublished, identifier }
}
