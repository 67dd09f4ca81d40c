/**
 * Queues as a protocol sees them: what there is, and what can be asked of one, whichever broker owns it. What a queue
 * does is in `functions/`.
 */

import type { Attributable } from '../ports/audit.ts'
import type { QueuePolicy } from './queue-policy.ts'
import type { QueueReply, QueueRequest } from './queue-requests.ts'

/** When a queue goes by itself. One with a lifetime is known to the owner of its shard, which announces it: it costs no Raft write. */
export interface QueueLifetime {
  /** The connection that alone may use it, and whose end is its end; undefined: any may. */
  readonly exclusiveTo: string | undefined
  /** It goes when its last consumer has gone; not before there was one. */
  readonly untilUnused: boolean
  /** With `untilUnused`: a consumer that ends without being cancelled may come again, and is waited for a while. The first one is waited for no longer. */
  readonly awaitsLost?: boolean
  /** It goes when it was not used for so long, ms: no consumer, no receive, no declaration; undefined never. */
  readonly idleMs: number | undefined
}

/**
 * A stream keeps its messages in the topic of its name, with one partition: consumers read it, each from where it wants, and
 * take nothing away. The topic is made and deleted with the queue.
 */
export interface StreamSettings {
  /** Records that are older go, ms; undefined: whatever their age. */
  readonly retentionMs: number | undefined
  /** The oldest records go; undefined: no limit. */
  readonly retentionBytes: number | undefined
  readonly segmentBytes: number | undefined
}

export interface KnownQueue {
  readonly tenant: string
  readonly name: string
  /** The id of its creation: a queue of the same name that was made later has another one. */
  readonly id: number
  /** Grows with each change of its definition. */
  readonly version: number
  readonly policy: QueuePolicy
  /** Filters; what is published to an address that one of them matches is put into the queue. */
  readonly bindings: readonly string[]
  /**
   * The settings that each protocol keeps with a queue for itself, by protocol and name: others never look into them.
   */
  readonly dialects: Readonly<Record<string, Readonly<Record<string, string>>>>
  /** Undefined: it is no stream. */
  readonly stream?: StreamSettings | undefined
  /** Undefined: it stays until it is deleted. */
  readonly lifetime?: QueueLifetime | undefined
  /**
   * The bindings to exchanges of a queue with a lifetime, as texts that are never looked into here. See
   * `QueueRoutes`.
   */
  readonly routes?: readonly string[]
}

/**
 * Absent values stay, or are the usual ones for a new queue. `dialects` replaces all of the protocols that it names.
 */
export interface QueueChange {
  readonly policy?: Partial<QueuePolicy>
  readonly bindings?: readonly string[]
  readonly dialects?: Readonly<Record<string, Readonly<Record<string, string>>>>
  /** Makes a new queue a stream; it cannot be changed. */
  readonly stream?: StreamSettings
  /** The lifetime of a new queue; it cannot be changed. */
  readonly lifetime?: QueueLifetime
}

/** Bindings to exchanges of queues with a lifetime, which are kept with them: those of others are metadata. */
export interface QueueRoutes {
  /**
   * Resolves when every broker knows. What is there already is not added twice, and what is not there is not missed.
   * Rejects with BrokerError: NOT_FOUND, REFUSED (the queue has no lifetime), UNAVAILABLE.
   */
  changeRoutes(
    name: string,
    change: { readonly added?: readonly string[]; readonly removed?: readonly string[] },
    tenant?: string,
  ): Promise<void>
}

export interface AskOptions {
  /** A tenant other than `default`. */
  readonly tenant?: string
  /** How long an owner is looked for while the shard moves, ms, above what the request itself waits. */
  readonly waitMs?: number
  /** Given up: a receive that waits ends without messages. */
  readonly signal?: AbortSignal
}

export interface Queues extends Attributable<Queues> {
  get(name: string, tenant?: string): KnownQueue | undefined
  /** In the order of their names. */
  list(tenant?: string): readonly KnownQueue[]
  /**
   * Resolves when the queue is known to this broker and can be used at every broker. `existed`: there was one of this
   * name, which is as it was. Rejects with BrokerError: REFUSED, UNAVAILABLE.
   */
  create(
    name: string,
    change: QueueChange,
    tenant?: string,
  ): Promise<{ readonly queue: KnownQueue; readonly existed: boolean }>
  /** Resolves when every broker knows the queue: this one may have heard of it while its maker still waits for the others. */
  knownEverywhere(queue: KnownQueue): Promise<void>
  /**
   * By compare-and-set with the version known here, tried again when it lost. Rejects with BrokerError: NOT_FOUND, REFUSED
   * (a queue with a lifetime stays as it was made), UNAVAILABLE.
   */
  change(
    name: string,
    change: (queue: KnownQueue) => QueueChange,
    tenant?: string,
  ): Promise<KnownQueue>
  /** False: there is none. `id`: of the queue that the caller has looked at; a later one of that name stays. */
  delete(name: string, tenant?: string, id?: number): Promise<boolean>
  /** Rejects with BrokerError: NOT_FOUND, REFUSED, UNAVAILABLE (the outcome is unknown then). */
  ask(name: string, request: QueueRequest, options?: AskOptions): Promise<QueueReply>
}
