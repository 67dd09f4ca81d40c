/** `robust trace`: the way of one message, put together from what each broker remembers of it. */
import type { admin } from '@robust/proto'
import { askBroker } from '../clients.ts'
import { brokersOf } from '../cluster/leader.ts'
import { addressesOf, type TargetOptions } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { CliError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { tableFor } from '../output.ts'

const ENABLE = 'robust config set tracing.enabled true'

/** `message` is a trace id, a whole traceparent, or a message id. Throws NO_SUCH_TRACE. */
export async function trace(
  context: Context,
  message: string,
  options: TargetOptions,
): Promise<number> {
  const { output, format } = context
  const id = /^[\da-f]{2}-([\da-f]{32})-[\da-f]{16}-/.exec(message)?.[1] ?? message
  const replies = await findSpans(context, id, options)
  const spans = replies
    .flatMap((reply) => reply.spans.map((span) => ({ node: reply.nodeId, ...span })))
    .toSorted((one, other) => one.timeMs - other.timeMs)
  const [first] = spans
  if (first === undefined) {
    const isOff = replies.some(({ isEnabled }) => !isEnabled)
    throw new CliError('NO_SUCH_TRACE', {
      message: `no broker remembers ${id}`,
      cause: isOff ? 'tracing is off' : 'only recent messages with a sampled traceparent are kept',
      hint: isOff ? ENABLE : 'robust pub sensors/a hi --trace',
      exit: exitCodes.notFound,
    })
  }
  if (format === 'json') output.json(spans)
  else {
    const titles = ['BROKER', 'STEP', 'BY', 'WHERE', 'CLIENT'].map((title) => ({ title }))
    const rows = spans.map(({ timeMs, node, step, protocol, destination, client }) => {
      return [(timeMs - first.timeMs).toFixed(1), node, step, protocol, destination, client]
    })
    output.print(`trace ${first.traceId}, from ${new Date(first.timeMs).toISOString()}\n`)
    output.print(tableFor(context, [{ title: 'MS', right: true }, ...titles], rows))
  }
  return exitCodes.ok
}

/** Throws REFUSED: a message that is published now could not be followed. */
export async function requireTracing(context: Context, options: TargetOptions): Promise<void> {
  if ((await findSpans(context, '', options)).every(({ isEnabled }) => isEnabled)) return
  const message = 'tracing is off; nothing was published'
  throw new CliError('REFUSED', { message, hint: ENABLE, exit: exitCodes.failed })
}

async function findSpans(
  context: Context,
  id: string,
  options: TargetOptions,
): Promise<readonly admin.FindSpansReply[]> {
  const brokers = await brokersOf(addressesOf(context, options))
  const asked = brokers.map(async ({ node, address }) => {
    const reply = await askBroker<admin.FindSpansReply>(address, (client, call, done) =>
      client.findSpans({ id }, call.metadata, call.options, done),
    ).catch(() => undefined)
    if (reply === undefined) context.output.warn(`${node} does not answer: its steps are missing`)
    return reply ?? []
  })
  return (await Promise.all(asked)).flat()
}
