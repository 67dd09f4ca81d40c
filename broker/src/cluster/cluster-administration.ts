/**
 * Operators see the whole cluster through this broker: it asks every broker by the calls that the
 * command line uses, and joins the answers. Half a list would lie, so a broker that does not answer fails the call.
 */
import { type ClientUnaryCall, Metadata, type ServiceError, status } from '@grpc/grpc-js'
import {
  actorMetadata,
  admin,
  control,
  type JoinedPage,
  joinPages,
  type PeerSecurity,
  type placement,
} from '@robust/proto'
import { BrokerError } from '../core/errors.ts'
import type { Actor } from '../core/ports/audit.ts'
import { CHANNEL_OPTIONS } from './channel-options.ts'
import type { MetadataCache } from './metadata-cache.ts'
import type { CallObserver } from './placement-client.ts'

const TIMEOUT_MS = 5_000
const NO_METADATA = new Metadata()

export interface Page {
  /** The text that a name must contain; a filter for retained messages. Empty: everything. */
  readonly filter: string
  /** Only what sorts after it. */
  readonly after: string
  readonly limit: number
  /** Asks clients' protocols for their details, too. */
  readonly details?: boolean
}

interface Broker {
  readonly address: string
  readonly admin: admin.BrokerAdminClient
  readonly control: control.BrokerControlClient
}

type Done<T> = (error: ServiceError | null, reply: T) => void
interface Lists {
  listClients: admin.ListClientsReply
  listDepartures: admin.ListDeparturesReply
  listSessions: admin.ListSessionsReply
  listSubscriptions: admin.ListSubscriptionsReply
  listRetained: admin.ListRetainedReply
  listBridges: admin.ListBridgesReply
  listGroups: admin.ListGroupsReply
}

export interface ClusterAdministrationOptions {
  readonly observe: CallObserver
  readonly securityOf: SecurityOf
  /** This broker's own lists, without a network between. Open pages ask for them every few seconds. */
  readonly own?: { readonly [Name in keyof Lists]: (page: Page) => Promise<Lists[Name]> }
}

/** How another broker is reached. */
export type SecurityOf = (node: string) => PeerSecurity

export class ClusterAdministration {
  readonly #metadata: MetadataCache
  readonly #observe: CallObserver
  readonly #securityOf: SecurityOf
  readonly #own: ClusterAdministrationOptions['own']
  readonly #brokers = new Map<string, Broker>()

  constructor(metadata: MetadataCache, { observe, securityOf, own }: ClusterAdministrationOptions) {
    this.#metadata = metadata
    this.#observe = observe
    this.#securityOf = securityOf
    this.#own = own
  }

  clients(page: Page): Promise<JoinedPage<admin.Client>> {
    return this.#list('listClients', page, {
      itemsOf: ({ clients }) => clients,
      nameOf: ({ clientId }) => clientId,
    })
  }

  async departures(page: Page): Promise<readonly admin.Departure[]> {
    const replies = await this.#pages('listDepartures', page)
    const all = replies.flatMap(({ reply }) => reply.departures)
    return all.sort((one, other) => other.endedAtMs - one.endedAtMs).slice(0, page.limit)
  }

  sessions(page: Page): Promise<JoinedPage<admin.SessionState>> {
    return this.#list('listSessions', page, {
      itemsOf: ({ sessions }) => sessions,
      nameOf: ({ clientId }) => clientId,
    })
  }

  subscriptions(page: Page): Promise<JoinedPage<admin.ClientSubscription>> {
    return this.#list('listSubscriptions', page, {
      itemsOf: ({ subscriptions }) => subscriptions,
      nameOf: ({ clientId, filter }) => `${clientId}\0${filter}`,
    })
  }

  retained(page: Page): Promise<JoinedPage<admin.RetainedMessage>> {
    return this.#list('listRetained', page, {
      itemsOf: ({ messages }) => messages,
      nameOf: ({ address }) => address,
    })
  }

  bridges(page: Page): Promise<JoinedPage<admin.BridgeState>> {
    return this.#list('listBridges', page, {
      itemsOf: ({ bridges }) => bridges,
      nameOf: ({ name }) => name,
    })
  }

  groups(page: Page): Promise<JoinedPage<admin.GroupSummary>> {
    return this.#list('listGroups', page, {
      itemsOf: ({ groups }) => groups,
      nameOf: ({ name }) => name,
    })
  }

  group(name: string): Promise<admin.DescribeGroupReply> {
    return this.#coordinator<admin.DescribeGroupReply>(
      ({ admin: client }, done) => client.describeGroup({ name }, NO_METADATA, deadline(), done),
      ({ coordinates }) => coordinates,
    )
  }

  seekGroup(request: admin.SeekGroupRequest, actor: Actor): Promise<admin.GroupReply> {
    return this.#coordinator<admin.GroupReply>(
      ({ admin: client }, done) =>
        client.seekGroup(request, actorMetadata(actor), deadline(), done),
      ({ coordinates }) => coordinates,
    )
  }

  findOffset(request: admin.FindOffsetRequest): Promise<admin.FindOffsetReply> {
    return this.#coordinator<admin.FindOffsetReply>(
      ({ admin: client }, done) => client.findOffset(request, NO_METADATA, deadline(), done),
      ({ owns }) => owns,
    )
  }

  /** Asks every broker; one of them answers for what it coordinates. Rejects with UNAVAILABLE while none does. */
  #coordinator<Reply>(
    invoke: (broker: Broker, done: Done<Reply>) => ClientUnaryCall,
    isMeant: (reply: Reply) => boolean,
  ): Promise<Reply> {
    return new Promise((resolve, reject) => {
      let reason = new BrokerError('UNAVAILABLE', 'its shard has no open owner at the moment')
      const asked = this.nodes().map(({ nodeId }) =>
        this.#ask(nodeId, invoke).then(
          (reply) => isMeant(reply) && resolve(reply),
          (error: BrokerError) => {
            // A broker that is away matters only if no other one is meant.
            if (error.code === 'UNAVAILABLE') reason = error
            else reject(error)
          },
        ),
      )
      void Promise.all(asked).then(() => reject(reason))
    })
  }

  /** False: it is not connected anywhere. */
  async kick(clientId: string, actor: Actor): Promise<boolean> {
    const replies = await this.#askAll<admin.ExistedReply>(({ admin: client }, done) =>
      client.kickClient({ clientId }, actorMetadata(actor), deadline(), done),
    )
    return replies.some(({ reply }) => reply.existed)
  }

  /** Throws NOT_FOUND. */
  inspect(node: string): Promise<control.InspectReply> {
    return this.#ask<control.InspectReply>(node, ({ control: client }, done) =>
      client.inspect({}, NO_METADATA, deadline(), done),
    )
  }

  nodes(): readonly placement.Node[] {
    return this.#metadata.nodes()
  }

  stop(): void {
    for (const broker of this.#brokers.values()) close(broker)
    this.#brokers.clear()
  }

  async #list<Name extends keyof Lists, Item>(
    name: Name,
    page: Page,
    {
      itemsOf,
      nameOf,
    }: { itemsOf: (reply: Lists[Name]) => Item[]; nameOf: (item: Item) => string },
  ): Promise<JoinedPage<Item>> {
    const replies = await this.#pages(name, page)
    const pages = replies.map(({ node, reply }) => ({ ...reply, node, items: itemsOf(reply) }))
    return joinPages(pages, { ...page, shardCount: this.#metadata.shardCount }, nameOf)
  }

  #pages<Name extends keyof Lists>(name: Name, page: Page) {
    return Promise.all(
      this.nodes().map(async ({ nodeId: node }) => {
        const own = node === this.#metadata.self ? this.#own?.[name](page) : undefined
        // All lists take the same request, which the compiler cannot see through their overloads.
        const asked =
          own ??
          this.#ask<Lists[Name]>(node, ({ admin: client }, done) =>
            client[name as 'listClients'](page, NO_METADATA, deadline(), done as Done<unknown>),
          )
        return { node, reply: await asked }
      }),
    )
  }

  #askAll<Reply>(
    invoke: (broker: Broker, done: Done<Reply>) => ClientUnaryCall,
  ): Promise<{ readonly node: string; readonly reply: Reply }[]> {
    return Promise.all(
      this.nodes().map(async ({ nodeId: node }) => ({
        node,
        reply: await this.#ask(node, invoke),
      })),
    )
  }

  #ask<Reply>(
    node: string,
    invoke: (broker: Broker, done: Done<Reply>) => ClientUnaryCall,
  ): Promise<Reply> {
    const broker = this.#broker(node)
    return new Promise((resolve, reject) => {
      invoke(broker, (error, reply) => {
        if (error === null) resolve(reply)
        else reject(failure(node, error))
      })
    })
  }

  #broker(node: string): Broker {
    const address = this.#metadata.grpcAddress(node)
    if (address === undefined) throw new BrokerError('NOT_FOUND', `there is no broker ${node}`)
    const known = this.#brokers.get(node)
    if (known?.address === address) return known
    if (known !== undefined) close(known)
    const options = { ...CHANNEL_OPTIONS, interceptors: [this.#observe] }
    const { credentials } = this.#securityOf(node)
    const broker = {
      address,
      admin: new admin.BrokerAdminClient(address, credentials, options),
      control: new control.BrokerControlClient(address, credentials, options),
    }
    this.#brokers.set(node, broker)
    return broker
  }
}

function close({ admin: client, control: other }: Broker): void {
  client.close()
  other.close()
}

function failure(node: string, error: ServiceError): BrokerError {
  if (error.code === status.NOT_FOUND) return new BrokerError('NOT_FOUND', error.details)
  if (error.code === status.FAILED_PRECONDITION) return new BrokerError('REFUSED', error.details)
  return new BrokerError('UNAVAILABLE', `${node} does not answer: ${error.details}`, {
    cause: error,
  })
}

function deadline(): { deadline: number } {
  return { deadline: Date.now() + TIMEOUT_MS }
}
