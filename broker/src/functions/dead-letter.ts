/**
 * Messages that a queue is done with but that were not acknowledged go into another queue, or through an exchange, with
 * the story of how they came there. A message that only runs in circles, without anybody having failed or refused it, is
 * dropped, as RabbitMQ does.
 */
import type { NewRecord } from '@robust/storage-adapters'
import { HEADER, textHeader, withHeaders } from '../core/queues/headers.ts'
import { queueNameOf } from '../core/queues/queue-key.ts'
import type { LeavingReason } from './entry.ts'

/** The exchange by which a message came. Without a routing key it came by its own ones. */
export interface Arrival {
  readonly exchange: string
  readonly routingKey?: string | undefined
}

/** One queue and reason, the newest first: the `dead-letters` header is a JSON list of them. */
export interface DeadLetterStep {
  readonly queue: string
  /** The place to which it went from there, the last time; absent in messages that an older broker moved. */
  readonly to?: string
  readonly reason: Exclude<LeavingReason, 'redrive'>
  /** Times it left that queue for that reason. */
  readonly count: number
  /** Deliveries there, the last time. */
  readonly deliveries: number
  /** Wall clock, ms: the first time. */
  readonly firstAtMs: number
  readonly lastAtMs: number
  /** The address that it was published to. */
  readonly address: string | undefined
  /** The expiry that it had, ms since 1970. */
  readonly expiresAtMs: number | undefined
  /** How it had come when it left that queue the first time, and the last time; absent: as it was published. */
  readonly firstBy?: Arrival | undefined
  readonly lastBy?: Arrival | undefined
  /** How it went on from there, the last time; absent in what an older broker moved. */
  readonly leftBy?: Arrival
}

export interface Departure {
  readonly queue: string
  /** A queue, or an exchange. */
  readonly to: string | Arrival
  readonly reason: DeadLetterStep['reason']
  readonly deliveries: number
  readonly nowMs: number
}

export function deadLettersOf(record: NewRecord): DeadLetterStep[] {
  const text = textHeader(record, HEADER.deadLetters)
  if (text === undefined) return []
  try {
    const steps: unknown = JSON.parse(text)
    return Array.isArray(steps) ? (steps as DeadLetterStep[]) : []
  } catch {
    return []
  }
}

/** The record as it arrives there; undefined: it runs in circles, and is dropped. */
export function deadLettered(record: NewRecord, departure: Departure): NewRecord | undefined {
  const before = deadLettersOf(record)
  const { queue, reason, deliveries, nowMs, to } = departure
  const isAutomatic = (step: Pick<DeadLetterStep, 'reason'>) =>
    step.reason === 'expired' || step.reason === 'overflow'
  const isQueue = typeof to === 'string'
  const wasThere = isQueue && (to === queue || before.some((step) => step.queue === to))
  if (wasThere && isAutomatic({ reason }) && before.every(isAutomatic)) return undefined
  const same = before.find((step) => step.queue === queue && step.reason === reason)
  const expiresAt = textHeader(record, HEADER.expiresAt)
  const lastBy = before[0]?.leftBy
  const step: DeadLetterStep = {
    queue,
    ...(isQueue && { to }),
    reason,
    count: (same?.count ?? 0) + 1,
    deliveries,
    firstAtMs: same?.firstAtMs ?? nowMs,
    lastAtMs: nowMs,
    address: same?.address ?? textHeader(record, HEADER.address),
    expiresAtMs: expiresAt === undefined ? same?.expiresAtMs : Number(expiresAt),
    firstBy: same === undefined ? lastBy : same.firstBy,
    lastBy,
    // Without another routing key it keeps the one by which it came.
    leftBy: isQueue
      ? { exchange: '', routingKey: queueNameOf(to) }
      : { exchange: to.exchange, routingKey: to.routingKey ?? lastBy?.routingKey },
  }
  const steps = [step, ...before.filter((each) => each !== same)]
  const moved = withHeaders(record, {
    [HEADER.deadLetters]: JSON.stringify(steps),
    // It has expired already, or would there for a reason that is not that queue's.
    [HEADER.expiresAt]: undefined,
    ...arriving(record),
  })
  return { ...moved, timestamp: nowMs }
}

/**
 * Whether an exchange leads a dead letter to a queue in which it was before, without anybody having refused it since.
 * `record`: as `deadLettered` made it.
 */
export function isInCircle(record: NewRecord, to: string): boolean {
  const steps = deadLettersOf(record)
  const at = steps.findIndex(({ queue }) => queue === to)
  return at >= 0 && steps.slice(0, at + 1).every(({ reason }) => reason !== 'rejected')
}

/** Back where it came from: the story stays, so that a circle is still known. */
export function redriven(record: NewRecord, nowMs: number): NewRecord {
  const headers = { ...arriving(record), [HEADER.redrivenAt]: String(nowMs) }
  return { ...withHeaders(record, headers), timestamp: nowMs }
}

/** The queue that it was published to; undefined: it is there still. */
export function firstQueueOf(record: NewRecord): string | undefined {
  const steps = deadLettersOf(record)
  return (steps.findLast(({ firstBy }) => firstBy === undefined) ?? steps.at(-1))?.queue
}

/** The queue in which it was before it was dead-lettered for the first time; undefined: it never was. */
export function originOf(record: NewRecord): string | undefined {
  const [newest] = deadLettersOf(record)
  return newest?.queue
}

function arriving(record: NewRecord): Record<string, string | undefined> {
  return {
    [HEADER.sentAt]: textHeader(record, HEADER.sentAt) ?? String(record.timestamp),
    [HEADER.deliverAt]: undefined,
    [HEADER.sequence]: undefined,
  }
}
