/** Ports through which the HTTP server reaches the broker and the cluster. */

import type { handleUnaryCall } from '@grpc/grpc-js'
import type { LocalState } from '@robust/console'
import type { admin, control, JoinedPage, placement, USER_KINDS } from '@robust/proto'
import type { Message } from '../core/message.ts'
import type { Headers } from '../core/message-mappings.ts'
import type { Actor, RecordAction } from '../core/ports/audit.ts'
import type { Resources } from '../core/ports/resources.ts'
import type { OverviewPort } from './overview-feed.ts'

export interface Page {
  readonly filter: string
  readonly after: string
  readonly limit: number
}

export interface Readiness {
  readonly ready: boolean
  readonly checks: readonly {
    readonly name: string
    readonly ok: boolean
    readonly detail: string
  }[]
}

export interface BrokerSummary {
  readonly node: string
  readonly state: 'active' | 'draining'
  readonly epoch: number
  readonly version: string
  readonly grpcAddress: string
  readonly shards: number
  readonly endpoints: readonly {
    readonly protocol: string
    readonly host: string
    readonly port: number
  }[]
}

export interface ClusterSummary {
  readonly clusterId: string
  readonly answeredBy: string
  readonly health: 'healthy' | 'degraded' | 'critical'
  readonly reasons: readonly string[]
  readonly metadataIndex: number
  readonly placement: {
    readonly connected: boolean
    readonly silenceMs: number
    readonly term: number
  }
  readonly shards: {
    readonly total: number
    readonly open: number
    readonly granted: number
    readonly free: number
  }
  readonly brokers: readonly BrokerSummary[]
}

/** Calls to the whole cluster. They reject with BrokerError. */
export interface ClusterPort {
  summary(): ClusterSummary
  /** The same, with what the other brokers say of their shards. */
  checkedSummary(): Promise<ClusterSummary>
  inspect(node: string): Promise<control.InspectReply>
  clients(page: Page): Promise<JoinedPage<admin.Client>>
  sessions(page: Page): Promise<JoinedPage<admin.SessionState>>
  subscriptions(page: Page): Promise<JoinedPage<admin.ClientSubscription>>
  retained(page: Page): Promise<JoinedPage<admin.RetainedMessage>>
  /** The newest first. */
  departures(page: Page): Promise<readonly admin.Departure[]>
  bridges(page: Page): Promise<JoinedPage<admin.BridgeState>>
  kick(clientId: string, actor: Actor): Promise<boolean>
  endSession(clientId: string, actor: Actor): Promise<boolean>
  retainedAt(address: string): Promise<Message | undefined>
  forgetRetained(address: string, actor: Actor): Promise<boolean>
}

type Served = admin.BrokerAdminServer
type Named =
  | `list${'Clients' | 'Departures' | 'Sessions' | 'Subscriptions' | 'Retained' | 'Bridges'}`
  | 'listGroups'
  | 'describeGroup'
  | 'describeTopic'
  | 'readTopic'
  | 'createQueue'
  | 'deleteQueue'
  | 'deleteSession'
  | 'deleteRetained'
  | 'listQueues'
  | 'describeQueue'
  | 'peekQueue'
  | 'purgeQueue'
  | 'startRedrive'
  | 'listRedrives'
  | 'cancelRedrive'

/** The operators' calls of this broker, by their names in admin.proto. They reject with BrokerError. */
export type OperatorCalls = {
  readonly [Name in Named]: Served[Name] extends handleUnaryCall<infer Request, infer Reply>
    ? (request: Request, actor?: Actor) => Promise<Reply>
    : never
}

export interface ResourceChange {
  readonly kind: 'topic' | 'user' | 'setting' | (typeof USER_KINDS)[number]
  readonly tenant?: string
  readonly name: string
  /** Undefined: it goes. */
  readonly value: unknown
  /** It must not be there yet. */
  readonly isNew?: boolean
}

/** Groups of consumers, wherever they are coordinated. They reject with BrokerError. */
export interface GroupPort {
  list(page: Page): Promise<JoinedPage<admin.GroupSummary>>
  /** Undefined: there is none of that name. */
  describe(name: string): Promise<admin.Group | undefined>
  seek(name: string, offsets: readonly admin.SoughtOffset[], actor: Actor): Promise<void>
  /** Undefined: all records are earlier. */
  findOffset(request: admin.FindOffsetRequest): Promise<number | undefined>
}

export interface PublishedMessage {
  readonly address: string
  readonly payload: Uint8Array
  readonly qos: 0 | 1
  readonly retain: boolean
  readonly headers: Headers
}

/** The processes of a cluster of this machine. They reject with BrokerError. */
export interface LocalPort {
  state(): Promise<LocalState>
  act(node: string, action: string): Promise<void>
  load(isRunning: boolean): Promise<void>
  heal(): Promise<void>
  /** Undefined ends the one that runs. */
  chaos(scenario: string | undefined): Promise<void>
}

/** The parts of the broker that only the console needs. */
export interface ConsolePort extends OverviewPort {
  readonly node: string
  readonly calls: OperatorCalls
  readonly groups: GroupPort
  readonly resources: Pick<Resources, 'get' | 'list'>
  /** Flags of this process that hold for settings that are not set, as JSON. */
  readonly flags: Readonly<Record<string, string>>
  /** All or none. Rejects with BrokerError. */
  change(changes: readonly ResourceChange[], actor: Actor): Promise<void>
  history(setting: string): Promise<readonly placement.ResourceVersion[]>
  /** Largest message that may be published now. */
  packetBytesMax(): number
  /** Resolves when the message's QoS holds. */
  publish(message: PublishedMessage): Promise<void>
  /** Takes live messages of the whole cluster until the answer is called. */
  listen(filter: string, take: (message: Message) => void): () => void
  headersOf(message: Message): Headers
  /** Puts what an operator did into the cluster's events. */
  record(subject: string, reason: string): void
  readonly audit?: RecordAction
  /** Undefined: the cluster may not be broken from here. */
  readonly local: LocalPort | undefined
}
