/** The policy of a queue. Each protocol maps its own words to these. */

export interface QueueDefinition {
  /** The id of its creation: a queue of the same name that was made later has another one. */
  readonly id: number
  readonly policy: QueuePolicy
  /** It has a lifetime: its definition is with its messages. */
  readonly isTemporary?: boolean
}

export interface QueuePolicy {
  /** Messages that it does not want are not taken; undefined: it wants all. See functions/filtering.ts. */
  readonly selector: string | undefined
  /** How long a received message is hidden from others, when the receiver does not say, ms. */
  readonly leaseMs: number
  /** How long a sent message waits before it can be received, when the sender does not say, ms. */
  readonly delayMs: number
  /** Age at which a message expires, ms; undefined never. */
  readonly retentionMs: number | undefined
  /** Whether the age counts from the arrival in this queue, or from when it was sent to the first one. */
  readonly retentionFrom: 'arrival' | 'sent'
  /** Whether what expires is dead-lettered. */
  readonly deadLetterExpired: boolean
  /** Ready messages, and the bytes of their bodies; undefined no limit. */
  readonly lengthMax: number | undefined
  readonly bytesMax: number | undefined
  readonly overflow: 'drop-head' | 'reject' | 'dead-letter'
  /** The queue is deleted when nobody has consumed or received from it for so long, ms; undefined never. */
  readonly idleMs: number | undefined
  /** Levels of priority: 1 none. A message's own is from 0, the lowest, to `priorities` - 1. */
  readonly priorities: number
  /** The priority of a message that has none of its own. */
  readonly priorityDefault: number
  /** Priorities above the default and all others take turns, two to one; else the highest goes first. */
  readonly priorityTurns: boolean
  /** `group`: the messages of a group one after the other. */
  readonly order: 'none' | 'group'
  /** One consumer at a time gets pushes; the next takes over when it goes. */
  readonly singleConsumer: boolean
  /** Messages of a group go to the consumer that has got its first one, while it is there. */
  readonly stickyGroups: boolean
  /** Groups that take more than their share wait for the others; with `order` `none`. */
  readonly fair: boolean
  /** A message with the same id or content within this time is stored once, ms; 0 no such check. */
  readonly deduplicationMs: number
  /** `content`: by its hash, when it has no id. */
  readonly deduplicationBy: 'id' | 'content'
  readonly deduplicationScope: 'queue' | 'group'
  /** Deliveries after which a message that comes back is dead-lettered; undefined never. */
  readonly deliveriesMax: number | undefined
  readonly deadLetterQueue: string | undefined
  /** Dead letters go to whomever it leads, rather than to `deadLetterQueue`; empty: the default exchange. */
  readonly deadLetterExchange: string | undefined
  /** Undefined: the message's own ones. */
  readonly deadLetterRoutingKey: string | undefined
  readonly retry: RetryPolicy
  /** The place of messages that may be lost with the queue's owner; all others are always stored. */
  readonly transient: 'stored' | 'memory'
  /** Messages leased at once. */
  readonly inFlightMax: number
  readonly dispatch: DispatchStrategy
}

/** How long a message that failed waits: `minMs` times `growth` for each failure before, `maxMs` at most. */
export interface RetryPolicy {
  readonly minMs: number
  readonly maxMs: number
  /** 1 the same each time, 2 doubled each time; 0 `minMs` more each time. */
  readonly growth: number
}

/** Which consumer gets the next message. */
export type DispatchStrategy =
  | 'round-robin'
  | 'random'
  | 'sticky'
  | 'least-in-flight'
  /** The same publisher, or the same address, to the same consumer while the consumers are the same. */
  | 'hash-publisher'
  | 'hash-address'

export const DEFAULT_QUEUE_POLICY: QueuePolicy = {
  selector: undefined,
  leaseMs: 30_000,
  delayMs: 0,
  retentionMs: undefined,
  retentionFrom: 'arrival',
  deadLetterExpired: true,
  lengthMax: undefined,
  bytesMax: undefined,
  overflow: 'reject',
  idleMs: undefined,
  priorities: 1,
  priorityDefault: 0,
  priorityTurns: false,
  order: 'none',
  singleConsumer: false,
  stickyGroups: false,
  fair: false,
  deduplicationMs: 0,
  deduplicationBy: 'id',
  deduplicationScope: 'queue',
  deliveriesMax: undefined,
  deadLetterQueue: undefined,
  deadLetterExchange: undefined,
  deadLetterRoutingKey: undefined,
  retry: { minMs: 0, maxMs: 0, growth: 1 },
  transient: 'stored',
  inFlightMax: 120_000,
  dispatch: 'round-robin',
}

/** Publishers hear that the queue is full, unless a dead-letter queue keeps their message: an exchange may lead nowhere. */
export function tellsOfOverflow({
  overflow,
  deadLetterExchange,
  deadLetterQueue,
}: QueuePolicy): boolean {
  if (overflow !== 'dead-letter') return overflow === 'reject'
  return deadLetterExchange !== undefined || deadLetterQueue === undefined
}

export function isLimited({ lengthMax, bytesMax }: QueuePolicy): boolean {
  return lengthMax !== undefined || bytesMax !== undefined
}
