/** Ports through which the HTTP API sees the whole cluster. All calls reject with BrokerError. */

import type { Actor, Attributable } from '../../../core/ports/audit.ts'
import type { Authenticator } from '../../../security/authenticator.ts'
import type { Policies } from '../policies.ts'
import type { AmqpServices } from '../services.ts'

/** A resource of the metadata; values are as they are stored. */
export interface Entry {
  readonly tenant: string
  readonly name: string
  readonly value: Readonly<Record<string, unknown>>
}

export interface EntryChange {
  readonly kind: string
  /** Empty for what belongs to the whole cluster. */
  readonly tenant: string
  readonly name: string
  /** Undefined: it goes. */
  readonly value: object | undefined
}

export interface Metadata extends Attributable<Metadata> {
  get(kind: string, tenant: string, name: string): Entry | undefined
  /** Lists the resources of one tenant if one is named, in no order. */
  list(kind: string, tenant?: string): readonly Entry[]
  /** All or none. Resolves when every broker knows. */
  change(changes: readonly EntryChange[]): Promise<void>
  /** Does the same for a change that builds on what is there: `now` runs again when somebody else was first. */
  edit(now: () => EntryChange): Promise<void>
}

export interface NodeSummary {
  readonly node: string
  readonly endpoints: readonly {
    readonly protocol: string
    readonly host: string
    readonly port: number
  }[]
}

export interface NodeState {
  readonly memoryBytes: number
  readonly connections: number
  readonly storageAvailable: boolean
  /** Per cent. */
  readonly storagePressure: number
}

/** A client of any protocol, at any broker. */
export interface ClusterClient {
  readonly node: string
  readonly clientId: string
  readonly user: string
  /** Empty: it is in no single tenant. Absent: its user decides. */
  readonly tenant?: string | undefined
  readonly protocol: string
  /** `host:port` */
  readonly remote: string
  readonly entrance: string
  readonly connectedAtMs: number
  readonly keepAliveSeconds: number
  readonly messagesIn: number
  readonly messagesOut: number
  /** The details that its protocol tells, as JSON. */
  readonly details?: string | undefined
}

export interface ClusterPort {
  readonly self: string
  readonly name: string
  nodes(): readonly NodeSummary[]
  inspect(node: string): Promise<NodeState>
  clients(): Promise<readonly ClusterClient[]>
  kick(clientId: string, actor: Actor): Promise<boolean>
  /** The broker that serves the queue now; empty: none. */
  ownerOf(tenant: string, queue: string): string
  /** Whether every broker lets users that are for their own machine in from there only. */
  knowsLocalUsers(): boolean
  /** Wall clock, ms, at which the first certificate of this broker ends; undefined: it has none. */
  certificateEndMs(): number | undefined
}

export interface ManagementServices {
  readonly amqp: AmqpServices
  readonly metadata: Metadata
  readonly cluster: ClusterPort
  readonly policies: Pick<Policies, 'matchingQueue' | 'matchingExchange' | 'mayFederate'>
  readonly authenticator: Pick<Authenticator, 'authenticate' | 'refusalOfPage'>
}
