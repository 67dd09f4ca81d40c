/** Virtual hosts, exchanges, bindings and policies of AMQP, through any broker: calls of RabbitMQ's HTTP API, over gRPC. */
import type { admin } from '@robust/proto'
import { askAny } from './administration-client.ts'
import { askBroker } from './clients.ts'
import { CliError } from './errors.ts'
import { exitCodes } from './exit-codes.ts'

export type Shown = Readonly<Record<string, unknown>>

export interface AmqpCall {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Parts of the path; they are encoded here. */
  readonly path: readonly string[]
  readonly query?: Shown
  readonly body?: Shown
}

/** A virtual host that is deleted takes its queues along first. */
const CALL_MS = 30_000

/** Throws NO_SUCH_OBJECT, REFUSED, or UNREACHABLE. */
export async function askAmqp(
  addresses: readonly string[],
  { method, path, query, body }: AmqpCall,
): Promise<unknown> {
  const search = query && new URLSearchParams(query as Record<string, string>)
  const request = {
    protocol: 'amqp',
    method,
    path: `/${path.map(encodeURIComponent).join('/')}${search ? `?${search}` : ''}`,
    body: body === undefined ? '' : JSON.stringify(body),
  }
  const reply = await askAny<admin.AdministerReply>(addresses, (address) =>
    askBroker(
      address,
      (client, call, done) => client.administer(request, call.metadata, call.options, done),
      { deadlineMs: CALL_MS },
    ),
  )
  const answer = reply.body === '' ? undefined : (JSON.parse(reply.body) as unknown)
  if (reply.status < 400) return answer
  const { reason } = (answer ?? {}) as { readonly reason?: string }
  if (reply.status === 404) {
    const message = reason === 'Not Found' ? `there is no ${path.join(' ')}` : `${reason}`
    throw new CliError('NO_SUCH_OBJECT', { message, exit: exitCodes.notFound })
  }
  throw new CliError('REFUSED', {
    message: reason?.trim() ?? `the broker answered ${reply.status}`,
    exit: exitCodes.failed,
  })
}
