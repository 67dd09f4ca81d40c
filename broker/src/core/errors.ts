/** The closed list of the core's operating errors. Each protocol maps them to its wire codes. */

export type BrokerErrorCode =
  /** The shard has no owner now, or it did not answer in time. Try again. */
  | 'UNAVAILABLE'
  /** Another connection has taken the session. */
  | 'TAKEN_OVER'
  /** A limit is reached. */
  | 'REFUSED'
  /** There is nothing of that name. */
  | 'NOT_FOUND'
  /** The broker is going away. */
  | 'SHUTTING_DOWN'

export class BrokerError extends Error {
  readonly code: BrokerErrorCode

  constructor(code: BrokerErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options)
    this.name = 'BrokerError'
    this.code = code
  }
}

/** The owner of a shard was waited for in vain, and it would be by any other broker. */
export class SilentShardError extends BrokerError {
  constructor(message: string) {
    super('UNAVAILABLE', message)
  }
}

/** Makes an error of whatever was thrown. */
export function errorOf(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown))
}

/** Throws the error again, unless it says that what was asked is not there. */
export function unlessGone(error: unknown): undefined {
  if (!(error instanceof BrokerError) || error.code !== 'NOT_FOUND') throw error
}
