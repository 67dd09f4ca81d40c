/** Answers of gRPC services: a promise, and its error as a status. */
import { Metadata, type ServerUnaryCall, type sendUnaryData, status } from '@grpc/grpc-js'
import { callerOf, SILENT_SHARD, statusDetails } from '@robust/proto'
import { BrokerError, type BrokerErrorCode, SilentShardError } from '../core/errors.ts'
import type { Actor } from '../core/ports/audit.ts'

const STATUS: Readonly<Partial<Record<BrokerErrorCode, status>>> = {
  NOT_FOUND: status.NOT_FOUND,
  REFUSED: status.FAILED_PRECONDITION,
}

/** `signal`: whoever asked has gone. */
export function answering<Request, Reply>(
  answer: (request: Request, signal: AbortSignal, actor: Actor) => Promise<Reply>,
) {
  return (call: ServerUnaryCall<Request, Reply>, done: sendUnaryData<Reply>): void => {
    const asker = new AbortController()
    call.on('cancelled', () => asker.abort())
    answer(call.request, asker.signal, callerOf(call)).then(
      (reply) => done(null, reply),
      (error: unknown) => {
        const known = error instanceof BrokerError ? STATUS[error.code] : undefined
        const details = error instanceof Error ? error.message : String(error)
        const metadata = new Metadata()
        if (error instanceof SilentShardError) metadata.set(SILENT_SHARD, 'true')
        done({ code: known ?? status.UNAVAILABLE, details: statusDetails(details), metadata })
      },
    )
  }
}
