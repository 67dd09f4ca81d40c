/** Kafka: its listener and its connections. */

import type { RecordAction } from '../../core/ports/audit.ts'
import type { Clock } from '../../core/ports/clock.ts'
import type { GroupAdministration } from '../../core/ports/group-administration.ts'
import type { Resources } from '../../core/ports/resources.ts'
import type { Tracing } from '../../core/ports/telemetry.ts'
import { Latencies } from '../../core/ports/telemetry.ts'
import type { CommittedOffsets } from '../../core/topics/committed-offsets.ts'
import type { TopicLogs } from '../../core/topics/topic-logs.ts'
import type { Transactions } from '../../core/transactions/transactions.ts'
import { homeOf } from '../../security/access.ts'
import { ANONYMOUS, type Authenticator } from '../../security/authenticator.ts'
import type { Bans } from '../../security/bans.ts'
import { FailedAttempts } from '../../security/failed-attempts.ts'
import type { Permissions } from '../../security/permissions.ts'
import type { ScramUsers } from '../../security/scram-users.ts'
import type { TlsOptions } from '../../security/tls-certificates.ts'
import type { AdmissionPort } from '../shared/admission.ts'
import { Departures } from '../shared/departures.ts'
import { ListenError, type Listener, listen, type Peer } from '../shared/listener.ts'
import { PerTenant } from '../shared/per-tenant.ts'
import type {
  ClientMove,
  ConnectedClient,
  ListeningEndpoint,
  ProtocolCounters,
  ProtocolLatencies,
  ProtocolLog,
  ProtocolServer,
} from '../shared/protocol-server.ts'
import { RateLimitedLog } from '../shared/rate-limited-log.ts'
import type { Services } from './call.ts'
import { KafkaConnection } from './connection.ts'
import { FetchSessions } from './fetch-sessions.ts'
import { administrationOfAll } from './groups/administration.ts'
import { Coordinator } from './groups/coordinator.ts'
import type { GroupConfigs } from './groups/group-configs.ts'
import type { ShareServices } from './groups/share-services.ts'
import { ShareSessions } from './groups/share-sessions.ts'
import type { Doors } from './identity.ts'
import { Members, type MembersOptions } from './mapping.ts'
import { ClientQuotas, type QuotaStore } from './quotas.ts'

/** Plain, and over TLS. */
export type KafkaListenerName = 'kafka' | 'kafkas'

export interface KafkaListenOptions {
  readonly host: string
  /** Undefined: not offered. */
  readonly ports: Readonly<Record<string, number | undefined>>
  readonly tls: TlsOptions | undefined
  /** Listeners behind a load balancer that sends PROXY headers; names of other protocols do not matter. */
  readonly proxied: readonly string[]
}

/** The broker as the clients of one tenant see it. */
export interface KafkaTenant {
  readonly topics: TopicLogs
  readonly audit: RecordAction
  readonly offsets: CommittedOffsets
  readonly permissions: Permissions
  readonly scramUsers: ScramUsers
  readonly quotas: QuotaStore
  readonly groupConfigs: GroupConfigs
  readonly shares: Omit<ShareServices, 'sessions' | 'recordOf'>
}

export interface KafkaServerOptions {
  readonly tracing?: Tracing | undefined
  readonly listenOptions: KafkaListenOptions
  readonly resources: Resources
  readonly tenantOf: (tenant: string) => KafkaTenant
  readonly members: MembersOptions
  readonly transactions: Transactions
  readonly nextProducerId: () => number
  readonly newMemberId: (name: string) => string
  readonly offsetsRetentionMs: () => number
  readonly quorum: Services['quorum']
  readonly authenticator: Doors['authenticator'] & Pick<Authenticator, 'onRevoked' | 'onTenantEnd'>
  readonly bans: Bans
  readonly reauthenticationMs: () => number | null
  /** 31 bits, not to be guessed. */
  readonly newSessionId: () => number
  /** New memory for a large request, whose batches storage may keep as they are. */
  readonly memory: (bytes: number) => Buffer
  /** Whether any shard is served here: clients come for what is on them. */
  readonly hostsShards: () => boolean
  readonly admission: AdmissionPort
  readonly clock: Clock
  readonly log: ProtocolLog
}

const STOP_MS = 2_000
/**
 * Clients learn from their next answer that another broker leads, and connect there. One that is closed before
 * that may have no connection at all: librdkafka says that all brokers are down then, and kcat ends.
 */
const LEAVE_MS = 2_000

export class KafkaServer implements ProtocolServer {
  readonly departures = new Departures()
  readonly protocol = 'kafka'
  readonly groups: GroupAdministration
  readonly latencies: ProtocolLatencies = { publish: new Latencies(), delivery: new Latencies() }
  readonly #options: KafkaServerOptions
  readonly #tenants: PerTenant<Omit<Services, 'members'>>
  readonly #counts = { messagesIn: 0, messagesOut: 0, denied: 0 }
  readonly #doors: Doors
  readonly #connections = new Set<KafkaConnection>()
  readonly #ended = { bytesIn: 0, bytesOut: 0, opened: 0 }
  readonly #listeners: Listener[] = []
  #onEmpty: (() => void) | undefined
  /** Monotonic; when it was first asked to move clients and no shard was here any more. */
  #vacantSinceMs: number | undefined

  constructor(options: KafkaServerOptions) {
    this.#options = options
    const { clock, bans } = options
    this.#tenants = new PerTenant(options.resources, {
      create: (tenant) => this.#servicesOf(options.tenantOf(tenant)),
      start: ({ coordinator }) => coordinator.start(),
      stop: ({ coordinator }) => coordinator.stop(),
    })
    this.groups = administrationOfAll(this.#tenants)
    options.authenticator.onTenantEnd((tenant) => {
      for (const connection of [...this.#connections]) {
        if (homeOf(connection.identity.access) === tenant) connection.destroy()
      }
    })
    const attempts = new FailedAttempts(clock)
    this.#doors = { ...options, attempts, log: new RateLimitedLog(options.log, clock) }
    options.authenticator.onRevoked((user) => {
      // The first user ends the time in which everybody was let in without rules.
      for (const connection of [...this.#connections]) {
        const { identity } = connection
        const isRevoked = identity.user === user || (user === ANONYMOUS && identity.isUnproved)
        if (isRevoked) connection.revoke()
      }
    })
    bans.onChange(() => {
      for (const connection of [...this.#connections]) connection.checkBan()
    })
  }

  #servicesOf(tenant: KafkaTenant): Omit<Services, 'members'> {
    const { clock, transactions, nextProducerId, quorum, newSessionId } = this.#options
    const coordinator = new Coordinator({ ...this.#options, ...tenant })
    return {
      ...tenant,
      tracing: this.#options.tracing,
      clock,
      transactions,
      nextProducerId,
      quorum,
      coordinator,
      quotas: new ClientQuotas(clock, tenant.quotas),
      shares: {
        ...tenant.shares,
        sessions: new ShareSessions(),
        recordOf: (group) => coordinator.shareRecordOf(group),
      },
      fetchSessions: new FetchSessions(newSessionId),
      onOwners: new Set(),
      counts: this.#counts,
      produceLatency: this.latencies.publish,
    }
  }

  get connections(): number {
    return this.#connections.size
  }

  get memberChanges(): number {
    return this.#tenants.all().reduce((sum, { coordinator }) => sum + coordinator.memberChanges, 0)
  }

  /** Rejects with ListenError; what was opened before is closed again. */
  async start(): Promise<readonly ListeningEndpoint[]> {
    const { host, ports } = this.#options.listenOptions
    const endpoints: ListeningEndpoint[] = []
    try {
      for (const listenerName of ['kafka', 'kafkas'] as const) {
        const port = ports[listenerName]
        if (port === undefined) continue
        const listener = await this.#open(listenerName, port)
        this.#listeners.push(listener)
        endpoints.push({ protocol: listenerName, host, port: listener.port })
      }
      this.#tenants.start()
      return endpoints
    } catch (error) {
      await this.stop()
      throw error
    }
  }

  #open(listenerName: KafkaListenerName, port: number): Promise<Listener> {
    const { host, tls, proxied } = this.#options.listenOptions
    const secure = listenerName === 'kafkas'
    if (secure && tls === undefined) {
      const message = `${listenerName} needs a certificate and a key`
      throw new ListenError(message, { code: 'BAD_CERTIFICATE', host, port, cause: undefined })
    }
    return listen({
      listenerName,
      host,
      port,
      tls: secure ? tls : undefined,
      proxyProtocol: proxied.includes(listenerName),
      onPeer: (peer) => this.#accept(peer, listenerName),
      onError: (error) => this.#failed('KAFKA_LISTENER_FAILED', error),
      onCertificates: (error) => error && this.#failed('BAD_CERTIFICATE', error),
    })
  }

  #failed(errId: 'KAFKA_LISTENER_FAILED' | 'BAD_CERTIFICATE', err: Error): void {
    this.#options.log.error({ errId, err }, 'a listener has trouble')
  }

  async stop(): Promise<void> {
    this.#tenants.stop()
    const stopped = this.#listeners.splice(0).map((listener) => listener.stop())
    for (const connection of [...this.#connections]) connection.end()
    if (this.#connections.size > 0) await this.#empty()
    this.disconnectAll()
    await Promise.all(stopped)
  }

  #empty(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#options.clock.after(STOP_MS, resolve)
      this.#onEmpty = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  disconnectAll(): void {
    for (const connection of [...this.#connections]) connection.destroy()
  }

  /** Owners of shards or members of the cluster have changed. */
  ownersChanged(): void {
    if (this.#options.hostsShards()) this.#vacantSinceMs = undefined
    for (const { coordinator, onOwners } of this.#tenants.all()) {
      coordinator.ownersChanged()
      for (const tell of [...onOwners]) tell()
    }
  }

  /**
   * Clients cannot be sent elsewhere: the partitions that they read and write decide where they belong, and they
   * leave for good when those have gone.
   */
  moveClients(count: number, { closeOthers, everyone }: ClientMove): number | undefined {
    if (!closeOthers) return 0
    if (everyone && !this.#isVacant()) return undefined
    const moved = [...this.#connections].slice(0, count)
    for (const connection of moved) connection.end()
    return moved.length
  }

  /** Whether clients have had the time to find where the shards of this broker are now. */
  #isVacant(): boolean {
    const { hostsShards, clock } = this.#options
    if (hostsShards()) return false
    this.#vacantSinceMs ??= clock.nowMs()
    return clock.nowMs() - this.#vacantSinceMs >= LEAVE_MS
  }

  counters(): ProtocolCounters {
    let { bytesIn, bytesOut } = this.#ended
    for (const connection of this.#connections) {
      bytesIn += connection.bytesIn
      bytesOut += connection.bytesOut
    }
    const { messagesIn, messagesOut, denied } = this.#counts
    return {
      connections: this.#connections.size,
      opened: this.#ended.opened,
      messagesIn,
      messagesOut,
      bytesIn,
      bytesOut,
      denied,
      acknowledged: 0,
      redelivered: 0,
      dropped: 0,
      more: {},
    }
  }

  *clients(): Generator<ConnectedClient> {
    for (const connection of this.#connections) yield connection.client
  }

  kick(clientId: string): boolean {
    for (const connection of this.#connections) {
      if (connection.id !== clientId) continue
      connection.destroy()
      return true
    }
    return false
  }

  #accept(peer: Peer, listenerName: KafkaListenerName): void {
    const { admission, clock, log, memory } = this.#options
    this.#ended.opened++
    if (admission.isOverrun) {
      peer.stream.destroy()
      return
    }
    const members = new Members(this.#options.members, { listenerName, dialled: peer.dialled })
    let services: Services | undefined
    const connection: KafkaConnection = new KafkaConnection({
      peer,
      clock,
      log,
      listenerName,
      memory,
      doors: this.#doors,
      servicesOf: (tenant) => {
        if (services?.topics.tenant !== tenant) services = { ...this.#tenants.get(tenant), members }
        return services
      },
      onClose: () => {
        this.#ended.bytesIn += connection.bytesIn
        this.#ended.bytesOut += connection.bytesOut
        this.#connections.delete(connection)
        this.departures.add(
          connection.client,
          this.#options.clock.wallMs(),
          connection.closedBecause,
        )
        if (this.#connections.size === 0) this.#onEmpty?.()
      },
    })
    this.#connections.add(connection)
    connection.start().catch((err: unknown) => {
      log.error({ errId: 'KAFKA_CONNECTION_FAILED', err }, 'a connection could not begin')
      connection.destroy()
    })
  }
}
