/**
 * A broker with consumers of a queue tells the queue's owner at most once a turn what was settled and what its
 * consumers are like now. All of it may be repeated: credit is a limit, and a consumer that is told of again replaces
 * itself.
 */
import type { ReceiptHandle, SettlementAction } from './receipt.ts'

export interface ConsumeRequest {
  /** The broker that has the consumers' connections, and its registration. */
  readonly node: string
  readonly nodeEpoch: number
  /** A later queue of the same name is not meant. Older brokers leave it 0. */
  readonly queueId: number
  readonly settled: readonly SettledMessages[]
  readonly consumers: readonly ConsumerState[]
}

export interface SettledMessages {
  readonly action: SettlementAction
  readonly messages: readonly { readonly receipt: ReceiptHandle }[]
}

export interface ConsumerState {
  /** Unique in the broker while its registration lasts. */
  readonly consumer: number
  /** Grows each time that the consumer is attached. Pushes to an attachment before are dropped. */
  readonly attachment: number
  /** Messages that may be pushed since it was attached, all in all. */
  readonly limit: number
  /** The owner answers when everything within the limit was pushed; no credit is left then. */
  readonly isDraining: boolean
  /** `cancelled`: nothing more is pushed. `closed`: what was pushed and is not settled goes to others, too. */
  readonly state: 'open' | 'cancelled' | 'closed'
  /** Undefined: it is attached already. A closed one is not attached, and only its `keptMs` counts. */
  readonly attach: AttachOptions | undefined
}

export interface AttachOptions {
  readonly priority: number
  readonly exclusive: boolean
  /** Messages are done when they are pushed. */
  readonly settled: boolean
  /** It is no consumer to others: it neither keeps them out nor counts. */
  readonly isHidden: boolean
  readonly selector: string | undefined
  /** Messages that were pushed to it before, by this owner or another one, and are not settled. */
  readonly held: readonly HeldMessage[]
  /** Its messages stay with its client for so long after it is gone; 0: they go to others at once. */
  readonly keptMs: number
}

export interface HeldMessage {
  readonly receipt: ReceiptHandle
  /** The one that it was pushed by included. */
  readonly deliveries: number
}

export interface ConsumeReply {
  /** Epoch of the owner that answers. */
  readonly epoch: number
  /** One for each consumer of the request, in its order. */
  readonly consumers: readonly ConsumerOutcome[]
}

export interface ConsumerOutcome {
  /** `unknown`: it is not attached to this owner. */
  readonly status: 'ok' | 'refused' | 'unknown'
  /** Why it was refused. */
  readonly detail: string
  /** Messages that were pushed since it was attached. */
  readonly pushed: number
  /** Messages that are still there to be given out. */
  readonly ready: number
}

/** A consumer as the owner of a queue reaches it. */
export interface ConsumerAddress {
  readonly node: string
  readonly consumer: number
  readonly attachment: number
}
