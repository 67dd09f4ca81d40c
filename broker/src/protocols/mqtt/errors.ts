/**
 * The core's errors, and refusals of connections, as MQTT 5 reason codes; the codec turns them into what
 * older versions know.
 */
import { BrokerError, type BrokerErrorCode } from '../../core/errors.ts'
import type { Refusal } from '../shared/admission.ts'
import { ReasonCode } from './packets.ts'

const REASON: Record<BrokerErrorCode, number> = {
  // Only CONNACK may say "server unavailable".
  UNAVAILABLE: ReasonCode.serverBusy,
  TAKEN_OVER: ReasonCode.sessionTakenOver,
  REFUSED: ReasonCode.quotaExceeded,
  SHUTTING_DOWN: ReasonCode.serverShuttingDown,
  NOT_FOUND: ReasonCode.implementationSpecificError,
}

/** A code for DISCONNECT. [MQTT-3.14.2-1] */
export function reasonOf(error: unknown): number {
  return error instanceof BrokerError ? REASON[error.code] : ReasonCode.unspecifiedError
}

export function refusalReason({ cause }: Refusal): number {
  switch (cause) {
    case 'too-many':
      return ReasonCode.quotaExceeded
    case 'throttled':
    case 'no-memory':
      return ReasonCode.serverBusy
    case 'too-fast':
      return ReasonCode.connectionRateExceeded
    default:
      return cause satisfies never
  }
}
