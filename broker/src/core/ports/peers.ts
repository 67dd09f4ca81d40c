/**
 * The other brokers. One ordered, batched stream to each; a lost stream is made again by itself. A reply
 * of `undefined` says that the stream broke: the outcome is unknown.
 */
import type { Message } from '../message.ts'
import type { QueuePush } from '../queues/queue-requests.ts'
import type { BoundQueue } from '../queues/queue-table.ts'
import type { Stamp } from '../queues/stamps.ts'
import type { FilterChange, ShardChange } from '../router.ts'
import type { ShardReply, ShardRequest } from '../shard-requests.ts'
import type { SessionAddress } from './connections.ts'

/**
 * The place where a shard puts a message: the queues of its sessions that want it, its groups that want it, the
 * retained messages, a log, or a queue that is bound to its address. `epoch` names the owner that is meant, so that
 * none takes a later message than one that the owner before has refused; 0 or undefined: any.
 */
export type Destination = { epoch?: number } & (
  | { readonly kind: 'sessions' | 'groups' | 'retained'; readonly shard: number }
  | {
      readonly kind: 'log'
      readonly shard: number
      readonly log: string
      readonly stamp?: Stamp | undefined
    }
  | ({ readonly kind: 'queue'; readonly stamp?: Stamp | undefined } & BoundQueue)
)

export interface PublishItem {
  readonly message: Message
  /** Deliver to live subscribers. */
  readonly live: boolean
  readonly destinations: readonly Destination[]
}

/** Places by their position. */
export interface PublishReply {
  /** The peer does not serve them. */
  readonly refused: readonly number[]
  /** Queues that take no more: the message is not in them. */
  readonly full: readonly number[]
  /** It was to be retained, and a limit is reached. */
  readonly unkept: boolean
}

export interface Peers {
  /** False: there is no stream now and nothing was sent. `onReply` undefined: no reply is wanted. */
  publish(
    node: string,
    item: PublishItem,
    onReply: ((reply: PublishReply | undefined) => void) | undefined,
  ): boolean
  /** `signal`: the caller has given up, and the owner is told; the answer comes nevertheless. */
  request(
    node: string,
    shard: number,
    asked: { readonly request: ShardRequest; readonly signal?: AbortSignal | undefined },
  ): Promise<ShardReply | undefined>
  /** Which stream to the broker there is now: another one each time that it is made; undefined: none. */
  streamOf(node: string): number | undefined
  /** The stream to the broker is full: whatever is sent now waits in memory. */
  isCongested(node: string): boolean
  /** Messages of a queue to the broker that has the consumer's connection; dropped when there is no stream. */
  pushQueued(push: QueuePush): void
  acknowledge(node: string, to: SessionAddress, offsets: readonly number[]): void
  /** Resolves when every peer that is a member has it, or is no member any more. */
  announceLive(change: FilterChange): Promise<void>
  announceShard(shard: number, epoch: number, change: ShardChange): Promise<void>
}
