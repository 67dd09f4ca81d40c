/** Error conditions, as clients are told of them, and the core's errors as conditions. [AMQP 1.0 section 2.8.15] */
import { BrokerError, type BrokerErrorCode } from '../../core/errors.ts'
import { DecodeError } from './codec/decode-error.ts'
import type { CompositeOf, Fields } from './packets.ts'

export type Condition =
  | 'amqp:internal-error'
  | 'amqp:not-found'
  | 'amqp:unauthorized-access'
  | 'amqp:decode-error'
  | 'amqp:resource-limit-exceeded'
  | 'amqp:not-allowed'
  | 'amqp:invalid-field'
  | 'amqp:not-implemented'
  | 'amqp:resource-locked'
  | 'amqp:precondition-failed'
  | 'amqp:resource-deleted'
  | 'amqp:illegal-state'
  | 'amqp:frame-size-too-small'
  | 'amqp:connection:forced'
  | 'amqp:connection:framing-error'
  | 'amqp:session:window-violation'
  | 'amqp:session:errant-link'
  | 'amqp:session:handle-in-use'
  | 'amqp:session:unattached-handle'
  | 'amqp:link:transfer-limit-exceeded'
  | 'amqp:link:message-size-exceeded'
  | 'amqp:link:stolen'
  | 'amqp:transaction:unknown-id'
  | 'amqp:transaction:rollback'
  | 'amqp:transaction:timeout'

export class Amqp10Error extends Error {
  override readonly name = 'Amqp10Error'
  readonly condition: Condition
  readonly info: Fields | undefined

  constructor(condition: Condition, message: string, info?: Fields) {
    super(message)
    this.condition = condition
    this.info = info
  }

  get asComposite(): CompositeOf<'error'> {
    return { name: 'error', condition: this.condition, description: this.message, info: this.info }
  }
}

const CONDITIONS: Readonly<Record<BrokerErrorCode, Condition>> = {
  UNAVAILABLE: 'amqp:internal-error',
  TAKEN_OVER: 'amqp:resource-locked',
  REFUSED: 'amqp:precondition-failed',
  NOT_FOUND: 'amqp:not-found',
  SHUTTING_DOWN: 'amqp:connection:forced',
}

/** Undefined: it is no error that a client may be told of. */
export function asAmqp10Error(error: unknown): Amqp10Error | undefined {
  if (error instanceof Amqp10Error) return error
  if (error instanceof DecodeError) return new Amqp10Error('amqp:decode-error', error.message)
  if (!(error instanceof BrokerError)) return undefined
  return new Amqp10Error(CONDITIONS[error.code], error.message)
}
