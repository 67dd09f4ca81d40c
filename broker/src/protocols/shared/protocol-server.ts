/** The broker's composition asks this of every protocol. */

import type { Subscription } from '../../core/message.ts'
import type { MessageMapping } from '../../core/message-mappings.ts'
import type { Actor } from '../../core/ports/audit.ts'
import type { GroupAdministration } from '../../core/ports/group-administration.ts'
import type { Latencies } from '../../core/ports/telemetry.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import type { Access } from '../../security/access.ts'
import type { Departures } from './departures.ts'
import type { Arrival } from './hand-over.ts'

export interface ListeningEndpoint {
  readonly protocol: string
  readonly host: string
  readonly port: number
}

export interface ProtocolCounters {
  readonly connections: number
  readonly messagesIn: number
  readonly messagesOut: number
  readonly bytesIn: number
  readonly bytesOut: number
  /** Since the broker began. */
  readonly opened: number
  readonly acknowledged: number
  readonly redelivered: number
  /** Messages that a client was too slow for, that it does not take, or that expired. */
  readonly dropped: number
  /** Messages that their clients may not publish. */
  readonly denied: number
  /** Further counters of the protocol, by name. */
  readonly more: Readonly<Record<string, number>>
}

export interface ProtocolLatencies {
  /** From a message that is acknowledged to its acknowledgement. */
  readonly publish: Latencies
  /** From when a broker took such a message to when it was sent to a client for the first time. */
  readonly delivery: Latencies
}

export interface ClientMove {
  /** `host:port` of this protocol on other brokers, to be named in turn. */
  readonly servers: readonly string[]
  /** The same for clients that came by another listener of the protocol, such as TLS. */
  readonly serversBy: (listenerName: string) => readonly string[]
  /** Also clients that cannot be told where to go; they are closed. */
  readonly closeOthers: boolean
  /** The broker is to be empty, not only to have fewer: its shards go as well. */
  readonly everyone: boolean
}

/** A connected client, as operators see it. */
export interface ConnectedClient {
  readonly clientId: string
  readonly user: string
  /** Empty: it is in no single tenant. Absent: the metadata has its user, who decides. */
  readonly tenant?: string
  /** And its version. */
  readonly protocol: string
  readonly remote: string
  /** Name of the listener that it came by. */
  readonly entrance: string
  /** Wall clock, ms. */
  readonly connectedAtMs: number
  readonly keepAliveSeconds: number
  readonly expirySeconds: number
  readonly subscriptions: readonly Subscription[]
  readonly messagesIn: number
  readonly messagesOut: number
  readonly dropped: number
  /**
   * The details that its protocol knows, for the same protocol at another broker: JSON, made when it is asked for.
   */
  readonly details?: () => string
}

export interface AdministrationCall {
  /** The method as in HTTP, and the path with its query. */
  readonly method: string
  readonly path: string
  /** JSON, or empty. */
  readonly body: string
  /** The operator that asks. */
  readonly actor?: Actor
  /** The user that asks, with its rights; undefined: an operator. */
  readonly caller?: {
    readonly name: string
    readonly access: Access | undefined
    readonly address: string
  }
}

export interface AdministrationAnswer {
  /** The status as in HTTP. */
  readonly status: number
  /** JSON, or empty. */
  readonly body: string
}

export interface ProtocolServer {
  readonly protocol: string
  /** Open connections; cheap to ask. */
  readonly connections: number
  readonly latencies: ProtocolLatencies
  /** Opens the listeners. Rejects with ListenError. */
  start(): Promise<readonly ListeningEndpoint[]>
  /** Tells every client, closes every connection, and resolves when the owners of their sessions know. */
  stop(): Promise<void>
  /** The broker has lost its place in the cluster: every connection ends now. */
  disconnectAll(reason: string): void
  /**
   * Ends up to `count` connections, one after the other from where it ended the last time, telling clients
   * which server to use instead. Answers how many; fewer than asked for means that there are no more, undefined
   * that they cannot go yet.
   */
  moveClients(count: number, move: ClientMove): number | undefined
  counters(): ProtocolCounters
  /** It may leave out the clients that are not wanted. */
  clients(isWanted?: (clientId: string) => boolean): Iterable<ConnectedClient>
  /** Absent: the end of a connection means nothing in this protocol. */
  readonly departures?: Departures
  /** Ends the client's connection, by the will of an operator. False: it is not connected here. */
  kick(clientId: string): boolean
  /** How others read the properties of its messages; absent: they have none of its own. */
  readonly mapping?: MessageMapping
  /**
   * A client that has come by another protocol's listener. False: it does not speak this protocol. Absent: the protocol
   * has listeners of its own only.
   */
  takeOver?(arrival: Arrival): boolean
  /**
   * An answer to a client that waits for it without a queue, by the name that it gave. False: nobody waits. Absent: the
   * protocol has no such clients.
   */
  reply?(name: string, record: Received['record']): boolean
  /** A call of the protocol's own administration, by an operator. Absent: it has none. */
  administer?(call: AdministrationCall): Promise<AdministrationAnswer>
  /** Absent: the protocol has no groups of consumers. */
  readonly groups?: GroupAdministration
  /** Counts members of those groups that came or went. */
  readonly memberChanges?: number
}

/** The log of a protocol. Every warning and error carries `errId`. */
export interface ProtocolLog {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}
