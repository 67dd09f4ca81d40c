/** `robust pub` and `robust sub`: messages by the protocol that one wants to see at work. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { requireLeader } from '../cluster/leader.ts'
import { addressesOf, type TargetOptions } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { deleteGroup } from '../groups-client.ts'
import type { ClientOptions, Connect, Incoming, MessageClient, Server } from '../messages/client.ts'
import { culpritIn, impatient, reasonOf } from '../messages/impatient.ts'
import { patiently } from '../patience.ts'
import { readSecret } from '../secret-input.ts'
import { checkName, provideFor } from './pub-sub-place.ts'
import { requireTracing } from './trace.ts'

export interface MessageOptions extends TargetOptions {
  readonly as: Protocol
  readonly user?: string
  readonly passwordFile?: string
}

export interface PubOptions extends MessageOptions {
  readonly retain?: boolean
  readonly trace?: boolean
  /** NAME=VALUE. */
  readonly header?: readonly string[]
  readonly count?: number
}

export interface SubOptions extends MessageOptions {
  readonly count?: number
}

const AGAIN_MS = 500

const CLIENTS = {
  mqtt: async () => (await import('../messages/mqtt.ts')).connectMqtt,
  kafka: async () => (await import('../messages/kafka.ts')).connectKafka,
  amqp: async () => (await import('../messages/amqp.ts')).connectAmqp,
  rocketmq: async () => (await import('../messages/rocketmq.ts')).connectRocketMq,
  sqs: async () => (await import('../messages/sqs.ts')).connectSqs,
} satisfies Record<string, () => Promise<Connect>>

export type Protocol = keyof typeof CLIENTS

/** `text` undefined: each line of the standard input is a message. */
export async function publish(
  context: Context,
  { address, text }: { readonly address: string; readonly text: string | undefined },
  options: PubOptions,
): Promise<number> {
  const { retain = false, count = 1, as } = options
  checkName(address, 'address', options)
  if (retain && as !== 'mqtt') throw usageError(`--as ${as} cannot retain a message`, '--as mqtt')
  if (text === undefined && options.user !== undefined && options.passwordFile === undefined) {
    throw usageError(
      'the standard input has the messages, so it cannot have the password',
      '--password-file FILE',
    )
  }
  const headers = Object.fromEntries((options.header ?? []).map(headerOf))
  const traceId = options.trace === true ? randomBytes(16).toString('hex') : undefined
  if (traceId !== undefined) {
    await requireTracing(context, options)
    headers['traceparent'] = `00-${traceId}-${randomBytes(8).toString('hex')}-01`
  }
  await provideFor(context, address, options)
  const client = await connect(context, options)
  let sent = 0
  const send = async (line: string): Promise<void> => {
    for (let at = 0; at < count; at++) {
      await client.publish({ address, payload: Buffer.from(line), retain, headers })
      sent++
    }
  }
  try {
    if (text === undefined) {
      for await (const line of createInterface({ input: process.stdin })) await send(line)
    } else await send(text)
  } finally {
    await client.close()
  }
  const { output, format } = context
  if (format === 'json') output.json({ address, as, sent, traceId })
  else {
    output.print(`${sent} ${sent === 1 ? 'message' : 'messages'} to ${address}, acknowledged`)
    if (traceId !== undefined) output.print(`follow it: ${context.command} trace ${traceId}`)
  }
  return exitCodes.ok
}

/** Ends by a signal, or after `count` messages. It goes on at another broker when its own one is lost. */
export async function subscribe(
  context: Context,
  filter: string,
  options: SubOptions,
): Promise<number> {
  const { output, format, signal } = context
  const { count = Number.POSITIVE_INFINITY } = options
  checkName(filter, 'filter', options)
  await provideFor(context, filter, options)
  const credentials = await credentialsOf(options)
  const enough = new AbortController()
  let taken = 0
  const take = (message: Incoming): void => {
    if (taken >= count) return
    taken++
    output.content(format === 'json' ? JSON.stringify(jsonOf(message)) : lineOf(message))
    if (taken >= count) enough.abort()
  }
  const end = AbortSignal.any([signal, enough.signal])
  let hasListened = false
  /** Resolves at the end, or when the broker is lost. */
  const listen = async (): Promise<void> => {
    const lost = new AbortController()
    const client = await open(context, options, {
      credentials,
      onLost: (why) => lost.abort(why),
      wanted: () => count - taken,
    })
    try {
      await client.subscribe(filter, take).catch((error: CliError) => {
        // A broker that has served this filter before is more likely gone than against it.
        const isPassing = hasListened && error.id === 'REFUSED'
        throw isPassing ? new CliError('UNREACHABLE', error.failure) : error
      })
      hasListened = true
      output.progress(`listening to ${filter} by ${options.as}; Ctrl-C ends`)
      const over = AbortSignal.any([end, lost.signal])
      if (!over.aborted) await once(over, 'abort')
      if (!end.aborted) output.warn(`${reasonOf(lost.signal.reason)}; messages may be missed`)
    } finally {
      await client.close()
    }
  }
  await listen()
  while (!end.aborted) {
    await sleep(AGAIN_MS, undefined, { signal: end }).catch(() => undefined)
    await patiently({ output, signal: end }, listen)
  }
  return exitCodes.ok
}

/** Throws UNREACHABLE when nobody lets the client in. Its calls reject with errors that can be shown. */
export async function connect(context: Context, options: MessageOptions): Promise<MessageClient> {
  const credentials = await credentialsOf(options)
  return open(context, options, { credentials, onLost: () => undefined })
}

async function credentialsOf({ user, passwordFile }: MessageOptions) {
  if (user === undefined && passwordFile !== undefined)
    throw usageError('--password-file needs --user')
  return user === undefined ? undefined : { user, password: await readSecret(passwordFile) }
}

async function open(
  context: Context,
  options: MessageOptions,
  more: Omit<ClientOptions, 'servers'>,
): Promise<MessageClient> {
  const { as, user } = options
  const placement = addressesOf(context, options)
  const servers = await serversOf(placement, as)
  const start: Connect = await CLIENTS[as]()
  const removeGroup = (name: string) =>
    deleteGroup({ addresses: placement, name }).catch(() => undefined)
  const client = await start({ servers, removeGroup, ...more }).catch((cause: unknown) => {
    const where = servers.map(({ host, port }) => `${host}:${port}`).join(', ')
    throw new CliError('UNREACHABLE', {
      message: `no broker lets this client in by ${as} at ${where}`,
      cause: reasonOf(cause),
      hint: user === undefined ? 'with users: --user NAME' : 'robust user list',
      exit: exitCodes.unreachable,
    })
  })
  return impatient(client, () => culpritIn(placement))
}

/** Throws UNREACHABLE when no broker speaks the protocol, and like requireLeader. */
async function serversOf(placement: readonly string[], as: Protocol): Promise<readonly Server[]> {
  const { metadata } = await requireLeader(placement)
  const endpoints = metadata?.nodes.flatMap((node) => node.endpoints) ?? []
  const wanted = as === 'rocketmq' ? 'rocketmq-grpc' : as
  const servers = endpoints.filter(({ protocol }) => protocol === wanted)
  if (servers.length > 0) return servers
  const message = `no broker of the cluster speaks ${as}`
  throw new CliError('UNREACHABLE', { message, exit: exitCodes.unreachable })
}

function headerOf(text: string): readonly [string, string] {
  const at = text.indexOf('=')
  if (at > 0) return [text.slice(0, at), text.slice(at + 1)]
  throw usageError(`--header ${text} is not NAME=VALUE`, '--header trace=42')
}

function lineOf({ address, payload }: Incoming): string {
  return `${address}  ${payload.toString('utf8')}`
}

function jsonOf({ address, payload, headers }: Incoming) {
  return { address, payload: payload.toString('utf8'), headers }
}
