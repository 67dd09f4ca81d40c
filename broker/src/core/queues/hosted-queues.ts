/** The queues of an owned shard, as the core uses them. What a queue does is in `functions/`. */
import type { Message } from '../message.ts'
import type { AppendOutcome } from '../shard-writer.ts'
import type { QueueCall } from './queue-call.ts'
import type { AnnouncedQueue, QueueReply } from './queue-requests.ts'
import type { BoundQueue } from './queue-table.ts'
import type { Stamp } from './stamps.ts'

/** Messages of a queue since the process began. */
export interface QueueCounts {
  sent: number
  received: number
  deleted: number
  deadLettered: number
}

export function newQueueCounts(): QueueCounts {
  return { sent: 0, received: 0, deleted: 0, deadLettered: 0 }
}

/** A queue as it is now. */
export interface QueueUsage {
  readonly queue: string
  readonly ready: number
  readonly inFlight: number
  readonly delayed: number
  /**
   * The time of the oldest message that is to be given out, wall clock, ms; undefined: there is none, or it cannot be
   * read.
   */
  readonly oldestAtMs: number | undefined
  readonly counts: QueueCounts
}

export interface QueuePlace extends Pick<BoundQueue, 'queue' | 'knownAt' | 'delayMs'> {
  /** The queue takes a message with this stamp once. */
  readonly stamp?: Stamp | undefined
}

/** Queues are named by their keys, see queue-key.ts. */
export interface HostedQueues {
  /** Grows within a second when the figures of a queue change, with or without a commit. */
  readonly changes: { readonly total: number }
  /** Reads the definitions of queues with a lifetime. Rejects with a StorageError. */
  load(): Promise<void>
  start(): void
  /** Queues with a lifetime, to be announced. */
  announced(): readonly AnnouncedQueue[]
  /**
   * Rejects with BrokerError: NOT_FOUND, REFUSED, UNAVAILABLE. When `signal` says that the caller has given up, what
   * waits is answered at once, without messages.
   */
  handle(call: QueueCall, signal?: AbortSignal): Promise<QueueReply>
  /**
   * Appends a message that was published to an address that the queue is bound to, or by an exchange, in the order of
   * the calls for one queue. `done` runs when it is durable, or the shard is lost.
   */
  append(place: QueuePlace, message: Message, done: (outcome: AppendOutcome) => void): void
  /**
   * Does the same as `append` for a message that may be lost with this owner, in a queue that is open: it can be
   * given out at once. False: it is to be appended.
   */
  hold(place: Omit<BoundQueue, 'shard'>, message: Message): boolean
  /** Members of the cluster have changed. */
  checkMembers(): void
  /** Stages what is only in memory, for an orderly hand-over. */
  flush(): void
  /** The queue is defined otherwise now, or not any more. */
  changed(queue: string): void
  /** Keys of those that are open or were never used, but for those with a lifetime. */
  names(): Iterable<string>
  /** Undefined: it is none of `names`. Never rejects. */
  usage(queue: string): Promise<QueueUsage | undefined>
  stop(): void
}
