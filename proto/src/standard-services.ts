/** Services that every gRPC server of ours offers besides its own: grpc.health.v1 and server reflection. */
import { status as Code, type Server, type ServerWritableStream } from '@grpc/grpc-js'
import {
  type HealthCheckRequest,
  type HealthCheckResponse,
  type HealthServer,
  HealthService,
  HealthCheckResponse_ServingStatus as Status,
} from './gen/health.ts'
import { serveReflection } from './reflection.ts'

const DETAILS_MAX = 2_000

/** Details travel in a trailer, and one that repeats a huge name stalls every call on its connection. */
export function statusDetails(text: string): string {
  if (text.length <= DETAILS_MAX) return text
  // Half of a surrogate pair could not be encoded.
  return `${text.slice(0, DETAILS_MAX).replace(/[\ud800-\udbff]$/, '')}...`
}

/** A trailer beside UNAVAILABLE: a shard's owner did not answer, so asking another broker is no use. */
export const SILENT_SHARD = 'silent-shard'

/** A trailer of the Placement Center's leader while a broker cannot use its storage: who and why, in UTF-8. */
export const STORAGE_TROUBLE = 'storage-trouble-bin'

export type ServingStatus = 'SERVING' | 'NOT_SERVING'

type Watcher = ServerWritableStream<HealthCheckRequest, HealthCheckResponse>

/**
 * Adds both services to a server that is not bound yet. The returned function sets the serving status
 * of the server as a whole and of each service named; NOT_SERVING until it is called.
 */
export function serveHealthAndReflection(
  server: Server,
  services: readonly string[],
): (status: ServingStatus) => void {
  const known = new Set(['', ...services])
  const watchers = new Set<Watcher>()
  let current: Status = Status.NOT_SERVING
  const implementation: HealthServer = {
    check: (call, done) => {
      if (known.has(call.request.service)) done(null, { status: current })
      else
        done({
          code: Code.NOT_FOUND,
          details: statusDetails(`no service ${call.request.service} here`),
        })
    },
    watch: (stream: Watcher) => {
      if (!known.has(stream.request.service)) {
        stream.write({ status: Status.SERVICE_UNKNOWN })
        return
      }
      stream.write({ status: current })
      watchers.add(stream)
      stream.on('cancelled', () => watchers.delete(stream))
    },
  }
  server.addService(HealthService, implementation)
  serveReflection(server, [...services, 'grpc.health.v1.Health'])
  return (status) => {
    if (current === Status[status]) return
    current = Status[status]
    for (const stream of watchers) stream.write({ status: current })
  }
}
