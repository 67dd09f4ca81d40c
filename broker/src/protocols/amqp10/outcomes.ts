/** Outcomes of messages that a client was sent, as queues know them. [AMQP 1.0 section 3.4] */
import type { ConsumerOutcome } from '../../core/queues/consuming.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import { frameWithin } from './frames.ts'
import { dueAtOf, withLeftAnnotations } from './mapping.ts'
import type { Composite } from './packets.ts'

const DELAY_MS_MAX = 2 ** 32 - 1
const ACCEPTED: ConsumerOutcome = { kind: 'accepted' }
const REJECTED: ConsumerOutcome = { kind: 'rejected' }
const RELEASED: ConsumerOutcome = { kind: 'released', failed: false }
const FAILED: ConsumerOutcome = { kind: 'released', failed: true }

/** A state that is no outcome gives the message back. */
export function outcomeOf(state: Composite): ConsumerOutcome {
  switch (state.name) {
    case 'accepted':
      return ACCEPTED
    case 'rejected':
      return REJECTED
    case 'modified':
      if (state.undeliverableHere === true) return REJECTED
      return state.deliveryFailed === true ? FAILED : RELEASED
    default:
      return RELEASED
  }
}

/** The client leaves annotations for whoever gets the message next, so that each message has an outcome of its own. */
export function isAnnotating(state: Composite): boolean {
  return state.name === 'modified' && (state.messageAnnotations?.size ?? 0) > 0
}

/** About so many bytes are added to each message that has the outcome. */
export function annotatedBytes(state: Composite): number {
  return isAnnotating(state) ? (frameWithin(state, Number.POSITIVE_INFINITY)?.length ?? 0) : 0
}

/** The same as `outcomeOf`, with the annotations that the client leaves. They may say when the message is to come again. */
export function annotatedOutcome(
  state: Composite,
  { record }: Pick<Received, 'record'>,
  nowMs: number,
): ConsumerOutcome {
  const outcome = outcomeOf(state)
  if (outcome.kind === 'accepted' || state.name !== 'modified') return outcome
  const { messageAnnotations } = state
  if (messageAnnotations === undefined || messageAnnotations.size === 0) return outcome
  const headers = withLeftAnnotations(record, messageAnnotations)
  const dueAtMs = dueAtOf(messageAnnotations, nowMs)
  if (outcome.kind === 'rejected' || dueAtMs === undefined) return { ...outcome, headers }
  return {
    ...outcome,
    headers,
    delayMs: Math.min(Math.max(0, Math.ceil(dueAtMs - nowMs)), DELAY_MS_MAX),
  }
}
