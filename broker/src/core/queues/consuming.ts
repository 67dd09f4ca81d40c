/**
 * Consuming from queues as a protocol sees it: the owner of the queue pushes messages within the credit of a consumer,
 * whichever broker has the consumer's connection. While the queue moves, consumers stay and messages come from the next
 * owner; what was not settled comes again.
 */
import type { LogPosition } from '../topics/log-reading.ts'
import type { HeldMessage } from './consume-requests.ts'
import type { Received } from './queue-requests.ts'
import type { ReadTurns } from './read-turns.ts'
import type { NewHeaders, SettlementAction } from './receipt.ts'

export interface ConsumeOptions {
  readonly queue: string
  /** A tenant other than `default`. */
  readonly tenant?: string
  /** Messages that may be pushed before more credit is given; `Infinity` never needs more. */
  readonly credit: number
  /** A message is done when it is pushed; it needs no credit, and nothing is to be settled. */
  readonly settled: boolean
  /** A `settled` consumer gets messages within its credit only, as AMQP 1.0 wants it. */
  readonly needsCredit?: boolean
  /**
   * It is not counted as a consumer, and neither keeps a queue with a lifetime nor ends it: `basic.get`, a link of federation.
   */
  readonly isHidden?: boolean
  /** Nobody else may consume from the queue. */
  readonly exclusive: boolean
  /** Consumers with a higher one are served first. */
  readonly priority: number
  /** Undefined: every message. Streams have none. */
  readonly selector: string | undefined
  /** Messages that its client has from a connection before: they are the consumer's from now on, to be settled. */
  readonly held?: readonly HeldMessage[]
  /** When the connection is lost, the messages that it has wait for so long for their client, ms. */
  readonly keptMs?: number
  /** The beginning in a stream; undefined: with what comes from now on. Queues do not know it. */
  readonly from?: LogPosition
  /** The turns of its connection, in which a stream is read. Queues do not know them. */
  readonly turns?: ReadTurns
  /** Messages of a stream that it wants; undefined: all. Queues do not know it. */
  readonly matches?: (record: Received['record']) => boolean
  /**
   * In the order of the queue, from the turn after the one in which `consume` resolves. Called many times a turn: it must
   * only queue.
   */
  readonly onMessage: (message: Received) => void
  /** The queue was deleted, or its new owner refuses the consumer: nothing more comes. A refused one keeps its messages. */
  readonly onEnd: (reason: 'deleted' | 'refused') => void
}

/** The outcome of a message that was pushed. `failed`: it counts as a failed delivery. */
export type ConsumerOutcome =
  | { readonly kind: 'accepted' }
  | {
      readonly kind: 'released'
      readonly failed: boolean
      /** How long the message waits, ms; absent: a failed one as its queue says, another one not at all. */
      readonly delayMs?: number | undefined
      readonly headers?: NewHeaders | undefined
    }
  /** Dead-lettered, or dropped where there is no dead-letter queue. */
  | { readonly kind: 'rejected'; readonly headers?: NewHeaders | undefined }

export const ACTIONS = {
  accepted: { kind: 'acknowledge' },
  rejected: { kind: 'reject' },
  failed: { kind: 'release', delayMs: undefined, failed: true },
  released: { kind: 'release', delayMs: 0, failed: false },
} as const satisfies Record<string, SettlementAction>

/** Plain outcomes map to the same object each time, so that their settlements travel together. */
export function actionOf(outcome: ConsumerOutcome): SettlementAction {
  if (outcome.kind === 'accepted') return ACTIONS.accepted
  const { headers } = outcome
  if (outcome.kind === 'rejected') return headers ? { kind: 'reject', headers } : ACTIONS.rejected
  const plain = outcome.failed ? ACTIONS.failed : ACTIONS.released
  const { delayMs = plain.delayMs } = outcome
  return headers === undefined && delayMs === plain.delayMs ? plain : { ...plain, delayMs, headers }
}

/** A stream's message needs no content to be settled, and each consumer would keep a copy of its own until then. */
export function withoutContent(message: Received): Received {
  return { ...message, record: { ...message.record, key: null, value: null, headers: [] } }
}

/** A smaller body is not worth a copy of its headers. */
const LARGE_BODY_BYTES = 16 * 1024

/** A queue's message is settled by its headers alone, and a client chooses how many it leaves unsettled. */
export function withoutLargeBody(message: Received): Received {
  const { timestamp, key, value } = message.record
  if (value === null || value.length < LARGE_BODY_BYTES) return message
  // Headers may be views of the memory that has the body.
  const headers = message.record.headers.map(
    ([name, view]) => [name, new Uint8Array(view)] as const,
  )
  const record = { timestamp, key: null, value: null, headers }
  return { ...message, record, droppedBytes: value.length + (key?.length ?? 0) }
}

export interface Drained {
  /** Messages that are still there to be given out, delayed ones not counted. */
  readonly ready: number
}

export interface QueueConsumer {
  /** More messages may be pushed, or fewer: those under way still come. Settling gives no credit by itself. */
  addCredit(credit: number): void
  /**
   * The socket is full: `pause`. It has drained: `resume`. While it is paused only what is under way comes, 1,000 messages
   * or 4 MiB at most. This is the backpressure of consumers with endless credit, which `settled` ones have.
   */
  pause(): void
  resume(): void
  /**
   * Resolves when all that there is within the credit was pushed; no credit is left then. New messages are not waited for.
   * In a pause a queue's drain is held up once 4 MiB have come, but for what is under way.
   * Rejects with BrokerError UNAVAILABLE when the consumer ends before.
   */
  drain(): Promise<Drained>
  /**
   * Settlements of one turn travel together. Nothing happens to a message that has gone to another consumer. `stored` is
   * called when it holds, whoever dies; never, when the consumer's broker does.
   */
  settle(
    messages: readonly Pick<Received, 'receipt'>[],
    outcome: ConsumerOutcome,
    stored?: () => void,
  ): void
  /**
   * Nothing more is pushed, but to a `settled` consumer what is under way. What was pushed stays with the consumer, to be
   * settled. Resolves when the owner knows.
   */
  cancel(): Promise<void>
  /** The connection has ended: what was not settled goes to others, as a failed delivery. */
  close(): void
}

export interface Consuming {
  /** Rejects with BrokerError: NOT_FOUND, REFUSED (somebody consumes exclusively, or others are there), UNAVAILABLE. */
  consume(options: ConsumeOptions): Promise<QueueConsumer>
}

/** Protocols keep their unsettled deliveries in it, by delivery tag. */
export { PagedMap } from '@robust/storage-adapters'
export { ReadTurns } from './read-turns.ts'
