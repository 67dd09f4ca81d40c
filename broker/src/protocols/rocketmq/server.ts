/** RocketMQ: its listeners and its connections. Every broker is name server and broker in one. */

import type { Socket } from 'node:net'
import type { GroupAdministration } from '../../core/ports/group-administration.ts'
import type { Resources } from '../../core/ports/resources.ts'
import { Latencies } from '../../core/ports/telemetry.ts'
import { DEFAULT_TENANT } from '../../core/tenants.ts'
import type { AccessKeys } from '../../security/access-keys.ts'
import { ANONYMOUS, type Authenticator } from '../../security/authenticator.ts'
import type { Bans } from '../../security/bans.ts'
import { FailedAttempts } from '../../security/failed-attempts.ts'
import { type OwnCertificate, ownCertificate } from '../../security/own-certificate.ts'
import type { TlsOptions } from '../../security/tls-certificates.ts'
import type { AdmissionPort } from '../shared/admission.ts'
import { Departures } from '../shared/departures.ts'
import { type Listener, listen, type Peer } from '../shared/listener.ts'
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
import { administrationOf } from './admin/administration.ts'
import type { Services } from './call.ts'
import { RocketMqConnection } from './connection.ts'
import { messagingService } from './grpc/service.ts'
import { Http2Error } from './http2/frames.ts'
import { GrpcConnection } from './http2/grpc.ts'
import type { Doors } from './identity.ts'
import { GRPC } from './members.ts'
import { noCounts, type ServicesOptions, servicesOf } from './services.ts'

export interface RocketMqListenOptions {
  readonly host: string
  /** Undefined: not offered. */
  readonly ports: Readonly<Record<string, number | undefined>>
  /** Listeners behind a load balancer that sends PROXY headers; names of other protocols do not matter. */
  readonly proxied: readonly string[]
  /** Undefined: TLS is offered with a certificate that vouches for itself. */
  readonly tls: TlsOptions | undefined
}

export interface RocketMqServerOptions extends Pick<ServicesOptions, 'self' | 'clock'> {
  readonly resources: Resources
  /** The broker as the clients of one tenant see it. */
  readonly tenantOf: (tenant: string) => ServicesOptions
  readonly listenOptions: RocketMqListenOptions
  readonly authenticator: Doors['authenticator'] & Pick<Authenticator, 'onRevoked' | 'onTenantEnd'>
  readonly accessKeys: AccessKeys
  readonly bans: Bans
  readonly admission: AdmissionPort
  readonly log: ProtocolLog
}

const STOP_MS = 2_000
const BAD_CERTIFICATE = 'a certificate cannot be used; the one before stays'

export class RocketMqServer implements ProtocolServer {
  readonly departures = new Departures()
  readonly protocol = 'rocketmq'
  readonly latencies: ProtocolLatencies = { publish: new Latencies(), delivery: new Latencies() }
  readonly groups: GroupAdministration
  readonly #options: RocketMqServerOptions
  readonly #tenants: PerTenant<Services>
  readonly #counts = noCounts()
  readonly #doors: Doors
  readonly #connections = new Set<RocketMqConnection>()
  /** Connections whose clients are sent to other brokers. */
  readonly #refused = new Set<RocketMqConnection>()
  readonly #ended = { bytesIn: 0, bytesOut: 0, opened: 0 }
  readonly #listeners: Listener[] = []
  #onEmpty: (() => void) | undefined
  #own: OwnCertificate | undefined
  /** The sockets of gRPC, each with the tenants in which it counts. */
  readonly #streams = new Map<Peer['stream'], { grpc: GrpcConnection; tenants: Set<string> }>()
  /** Streams that came during a drain, by old routes. The drain does not wait for them. */
  readonly #late = new Set<Peer['stream']>()

  constructor(options: RocketMqServerOptions) {
    this.#options = options
    const { clock, authenticator, bans } = options
    this.#tenants = new PerTenant(options.resources, {
      create: (tenant) => servicesOf(options.tenantOf(tenant), this.latencies, this.#counts),
      start: ({ clients, halves }) => {
        clients.start()
        halves.start()
      },
      stop: ({ clients, halves }) => {
        clients.stop()
        halves.stop()
      },
    })
    this.groups = administrationOf(this.#tenants)
    const attempts = new FailedAttempts(clock)
    this.#doors = { ...options, attempts, log: new RateLimitedLog(options.log, clock) }
    authenticator.onRevoked((user) => {
      // The first user ends the time in which everybody was let in without rules.
      for (const connection of [...this.#connections]) {
        const { identity } = connection
        const isRevoked = identity.user === user || (user === ANONYMOUS && identity.isUnproved)
        if (isRevoked) connection.destroy()
      }
    })
    // A gRPC connection stays, for other tenants may share it. It must not count against the limit of a namesake.
    authenticator.onTenantEnd((tenant) => {
      for (const { tenants } of this.#streams.values()) {
        if (tenants.delete(tenant)) options.admission.tenants?.leave(tenant)
      }
    })
    bans.onChange(() => {
      for (const connection of [...this.#connections]) connection.checkBan()
    })
  }

  get connections(): number {
    return this.#connections.size - this.#refused.size + this.#streams.size - this.#late.size
  }

  get memberChanges(): number {
    return this.#tenants.all().reduce((sum, { clients }) => sum + clients.changes, 0)
  }

  get #isDrained(): boolean {
    return this.#tenants.get(DEFAULT_TENANT).members.isDrained
  }

  /** Made when it is needed: clients of version 5 come by TLS unless they are told otherwise, and check nothing. */
  #certificate(): OwnCertificate {
    const { clock, self } = this.#options
    this.#own ??= ownCertificate(self, clock.wallMs())
    return this.#own
  }

  /** Rejects with ListenError; what was opened before is closed again. */
  async start(): Promise<readonly ListeningEndpoint[]> {
    const { host, ports } = this.#options.listenOptions
    const endpoints: ListeningEndpoint[] = []
    try {
      for (const [listenerName, port] of Object.entries(ports)) {
        if (port === undefined) continue
        const listener = await this.#open(listenerName, port)
        this.#listeners.push(listener)
        endpoints.push({ protocol: listenerName, host, port: listener.port })
      }
      if (endpoints.length > 0) this.#tenants.start()
      return endpoints
    } catch (error) {
      await this.stop()
      throw error
    }
  }

  #open(listenerName: string, port: number): Promise<Listener> {
    const { log, listenOptions } = this.#options
    const { host, proxied, tls } = listenOptions
    const isGrpc = listenerName === GRPC
    return listen({
      listenerName,
      host,
      port,
      tls,
      mixed: { certificate: this.#certificate(), ...(isGrpc && { alpn: ['h2'] }) },
      proxyProtocol: proxied.includes(listenerName),
      onPeer: (peer) =>
        isGrpc ? this.#acceptGrpc(peer, port) : this.#accept(peer, listenerName, port),
      onCertificates: (err) => err && log.error({ errId: 'BAD_CERTIFICATE', err }, BAD_CERTIFICATE),
      onError: (err) =>
        log.error({ errId: 'ROCKETMQ_LISTENER_FAILED', err }, 'a listener has trouble'),
    })
  }

  async stop(): Promise<void> {
    this.#tenants.stop()
    const stopped = this.#listeners.splice(0).map((listener) => listener.stop())
    for (const connection of [...this.#connections]) connection.end()
    for (const stream of this.#streams.keys()) stream.destroy()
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
    for (const stream of this.#streams.keys()) stream.destroy()
    for (const connection of [...this.#connections]) connection.destroy()
  }

  /** Owners of shards or members of the cluster have changed. */
  ownersChanged(): void {
    if (this.#late.size > 0 && !this.#isDrained) this.#late.clear()
    for (const { shards, clients } of this.#tenants.all()) {
      shards.changed()
      clients.membersChanged()
    }
  }

  /** Clients try the next broker of those that they know, and find others by their next look at the route. */
  moveClients(count: number, { closeOthers, everyone }: ClientMove): number {
    if (!closeOthers) return 0
    const staying = [...this.#connections].filter((each) => !this.#refused.has(each))
    const moved = staying.slice(0, count)
    for (const connection of moved) connection.refuse()
    if (!everyone || moved.length === count || this.#streams.size === this.#late.size)
      return moved.length
    for (const { grpc } of this.#streams.values()) grpc.http2.drain()
    return count
  }

  counters(): ProtocolCounters {
    let { bytesIn, bytesOut } = this.#ended
    for (const connection of this.#connections) {
      bytesIn += connection.bytesIn
      bytesOut += connection.bytesOut
    }
    const { messagesIn, messagesOut, acknowledged, redelivered, denied } = this.#counts
    return {
      connections: this.connections,
      opened: this.#ended.opened,
      messagesIn,
      messagesOut,
      bytesIn,
      bytesOut,
      denied,
      acknowledged,
      redelivered,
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

  #acceptGrpc(peer: Peer, port: number): void {
    const { admission } = this.#options
    const { stream } = peer
    this.#ended.opened++
    const isRefused = admission.isOverrun || admission.admit(GRPC) !== undefined
    // A producer sends a message group to one broker only, until its next route names another.
    if (isRefused && (admission.isOverrun || !this.#isDrained)) {
      stream.destroy()
      return
    }
    if (isRefused) this.#late.add(stream)
    const tenants = new Set<string>()
    this.#streams.set(stream, { grpc: this.#serveGrpc(peer, port), tenants })
    stream.once('close', () => {
      const { bytesRead = 0, bytesWritten = 0 } = stream as Partial<Socket>
      this.#ended.bytesIn += bytesRead
      this.#ended.bytesOut += bytesWritten
      this.#streams.delete(stream)
      this.#late.delete(stream)
      for (const tenant of tenants) admission.tenants?.leave(tenant)
    })
  }

  #serveGrpc(peer: Peer, port: number): GrpcConnection {
    const { clock, log } = this.#options
    const doors = this.#doors
    const { stream: socket, address } = peer
    const onFault = (err: unknown): void => {
      const fields = { errId: 'ROCKETMQ_REQUEST_FAILED', err }
      log.error(fields, 'a request failed by a fault of the broker')
    }
    const warn = (reason: string): void => {
      const fields = { errId: 'ROCKETMQ_BAD_GRPC', reason, remote: address }
      doors.log.warn(fields, 'a client has broken the rules of gRPC or HTTP/2')
    }
    const methods = messagingService({
      servicesOf: (tenant) => this.#tenants.get(tenant),
      enter: (tenant) => this.#enterGrpc(socket, tenant),
      remote: { address, port: peer.port },
      certificateName: peer.certificateName,
      doors,
      onFault,
      port,
    })
    const onError = (error: unknown) =>
      error instanceof Http2Error ? warn(error.message) : onFault(error)
    const isOutOfMemory = () => doors.admission.isOutOfMemory
    return new GrpcConnection({ socket, clock, methods, isOutOfMemory, onError, onRefused: warn })
  }

  #enterGrpc(stream: Peer['stream'], tenant: string): string | undefined {
    const tenants = this.#streams.get(stream)?.tenants
    if (tenants === undefined || tenants.has(tenant)) return undefined
    const refusal = this.#options.admission.tenants?.enter(tenant)
    if (refusal === undefined) tenants.add(tenant)
    return refusal
  }

  #forget(connection: RocketMqConnection): void {
    for (const { clients } of this.#tenants.all()) clients.closed(connection)
  }

  #accept(peer: Peer, listenerName: string, port: number): void {
    const { admission, clock, log } = this.#options
    this.#ended.opened++
    if (admission.isOverrun) {
      peer.stream.destroy()
      return
    }
    const connection: RocketMqConnection = new RocketMqConnection({
      peer,
      listenerName,
      port,
      clock,
      log,
      doors: this.#doors,
      servicesOf: (tenant) => this.#tenants.get(tenant),
      onRefused: (isRefused) => {
        if (!isRefused) this.#refused.delete(connection)
        else if (this.#connections.has(connection)) this.#refused.add(connection)
        if (isRefused) this.#forget(connection)
      },
      onClose: () => {
        this.#refused.delete(connection)
        this.#ended.bytesIn += connection.bytesIn
        this.#ended.bytesOut += connection.bytesOut
        this.#connections.delete(connection)
        this.departures.add(connection.client, this.#options.clock.wallMs())
        this.#forget(connection)
        if (this.#connections.size === 0) this.#onEmpty?.()
      },
    })
    this.#connections.add(connection)
    connection.start().catch((err: unknown) => {
      log.error({ errId: 'ROCKETMQ_CONNECTION_FAILED', err }, 'a connection could not begin')
      connection.destroy()
    })
  }
}
