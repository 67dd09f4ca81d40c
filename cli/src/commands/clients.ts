/** `robust client`, `session`, `subscription` and `retained`: what the clients of a cluster have, and its end. */
import type { admin } from '@robust/proto'
import {
  deleteRetained,
  deleteSession,
  getRetained,
  kickClient,
  type Listed,
  listClients,
  listRetained,
  listSessions,
  listSubscriptions,
  type PageOptions,
} from '../administration-client.ts'
import { addressesOf, type TargetOptions } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { CliError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { oneLine, tableFor, timeOf } from '../output.ts'
import { type Shown, show, unserved } from './shown-page.ts'

export interface ListOptions extends TargetOptions {
  readonly filter?: string
  readonly after?: string
  readonly limit?: number
}

const LIMIT = 100
const NEVER_SECONDS = 0xffff_ffff

const CLIENTS: Shown<admin.Client> = {
  columns: [
    { title: 'CLIENT' },
    { title: 'USER' },
    { title: 'PROTOCOL' },
    { title: 'FROM', isExtra: true },
    { title: 'BROKER' },
    { title: 'SINCE', isExtra: true },
    { title: 'SUBSCRIPTIONS', right: true, isExtra: true },
    { title: 'IN', right: true },
    { title: 'OUT', right: true },
    { title: 'DROPPED', right: true, isExtra: true },
  ],
  row: (client) => [
    client.clientId,
    client.user || '-',
    client.protocol,
    client.remote,
    client.node,
    timeOf(client.connectedAtMs),
    ...[client.subscriptions, client.messagesIn, client.messagesOut, client.dropped].map(String),
  ],
}

const SESSIONS: Shown<admin.SessionState> = {
  columns: [
    { title: 'CLIENT' },
    { title: 'CONNECTED TO' },
    { title: 'AWAY SINCE' },
    { title: 'EXPIRES AFTER', isExtra: true },
    { title: 'SUBSCRIPTIONS', right: true, isExtra: true },
    { title: 'QUEUED', right: true },
    { title: 'SHARD', right: true, isExtra: true },
    { title: 'OWNER', isExtra: true },
  ],
  row: (session) => [
    session.clientId,
    session.connectedTo || '-',
    session.awaySinceMs === 0 ? '-' : timeOf(session.awaySinceMs),
    session.expirySeconds === NEVER_SECONDS ? 'never' : `${session.expirySeconds} s`,
    ...[session.subscriptions, session.queued, session.shard].map(String),
    session.node,
  ],
}

const SUBSCRIPTIONS: Shown<admin.ClientSubscription> = {
  columns: [
    { title: 'CLIENT' },
    { title: 'FILTER' },
    { title: 'QOS', right: true },
    { title: 'OPTIONS' },
  ],
  row: ({ clientId, filter, guarantee, noLocal, retainAsPublished, identifier }) => [
    clientId,
    filter,
    String(guarantee),
    [
      noLocal ? 'no-local' : '',
      retainAsPublished ? 'retain-as-published' : '',
      identifier > 0 ? `id=${identifier}` : '',
    ]
      .filter((option) => option !== '')
      .join(' ') || '-',
  ],
}

const RETAINED: Shown<admin.RetainedMessage> = {
  columns: [
    { title: 'TOPIC' },
    { title: 'QOS', right: true },
    { title: 'BYTES', right: true },
    { title: 'PUBLISHED' },
    { title: 'EXPIRES', isExtra: true },
  ],
  row: (message) => [
    message.address,
    String(message.guarantee),
    String(message.bytes),
    timeOf(message.publishedAtMs),
    message.expiresAtMs === 0 ? 'never' : timeOf(message.expiresAtMs),
  ],
}

export async function clientList(context: Context, options: ListOptions): Promise<number> {
  return show(context, await listClients(addressesOf(context, options), pageOf(options)), CLIENTS)
}

export async function clientShow(
  context: Context,
  clientId: string,
  options: TargetOptions,
): Promise<number> {
  const addresses = addressesOf(context, options)
  const page = { filter: clientId, after: '', limit: 10_000 }
  const named = <T extends { readonly clientId: string }>({ items }: Listed<T>) =>
    items.filter((item) => item.clientId === clientId)
  const [client] = named(await listClients(addresses, page))
  const sessions = await listSessions(addresses, page)
  const [session] = named(sessions)
  if (client === undefined && session === undefined)
    throw missing(`client ${clientId}`, sessions.missingShards)
  const subscriptions = named(await listSubscriptions(addresses, page))
  const { output, format } = context
  if (format === 'json') {
    output.json({ client, session, subscriptions })
    return exitCodes.ok
  }
  const lines = Object.entries({ ...session, ...client, subscriptions: undefined })
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => {
      const shown = name.endsWith('Ms') ? value && timeOf(Number(value)) : oneLine(String(value))
      const words = name.replace(/Ms$/, '').replace(/[A-Z]/g, ' $&').toLowerCase()
      return `${output.paint.dim(words.padEnd(18))} ${shown || '-'}`
    })
  output.print(lines.join('\n'))
  if (subscriptions.length > 0) {
    output.print(
      `\n${tableFor(context, SUBSCRIPTIONS.columns, subscriptions.map(SUBSCRIPTIONS.row))}`,
    )
  }
  return exitCodes.ok
}

export async function clientKick(
  context: Context,
  clientId: string,
  options: TargetOptions,
): Promise<number> {
  const existed = await kickClient(addressesOf(context, options), clientId)
  if (!existed) throw missing(`connected client ${clientId}`)
  return done(context, { clientId, kicked: true }, `client ${clientId} is disconnected`)
}

export async function sessionList(context: Context, options: ListOptions): Promise<number> {
  return show(context, await listSessions(addressesOf(context, options), pageOf(options)), SESSIONS)
}

export async function sessionShow(
  context: Context,
  clientId: string,
  options: TargetOptions,
): Promise<number> {
  const page = { filter: clientId, after: '', limit: 10_000 }
  const { items, missingShards } = await listSessions(addressesOf(context, options), page)
  if (!items.some((session) => session.clientId === clientId))
    throw missing(`session ${clientId}`, missingShards)
  return clientShow(context, clientId, options)
}

export async function sessionDelete(
  context: Context,
  clientId: string,
  options: TargetOptions,
): Promise<number> {
  const existed = await deleteSession(addressesOf(context, options), clientId)
  if (!existed) throw missing(`session ${clientId}`)
  return done(context, { clientId, deleted: true }, `session ${clientId} is deleted`)
}

export async function subscriptionList(context: Context, options: ListOptions): Promise<number> {
  const listed = await listSubscriptions(addressesOf(context, options), pageOf(options))
  return show(context, listed, SUBSCRIPTIONS)
}

export async function retainedList(context: Context, options: ListOptions): Promise<number> {
  return show(context, await listRetained(addressesOf(context, options), pageOf(options)), RETAINED)
}

export async function retainedGet(
  context: Context,
  topic: string,
  options: TargetOptions,
): Promise<number> {
  const asked = getRetained(addressesOf(context, options), topic)
  const message = await asked.catch((error: unknown) => {
    const isMissing = error instanceof CliError && error.id === 'REFUSED'
    throw isMissing ? missing(`retained message of ${topic}`) : error
  })
  const payload = Buffer.from(message.payload)
  const { output, format } = context
  if (format === 'json') output.json({ ...message, payload: payload.toString('base64') })
  else output.content(payload.toString())
  return exitCodes.ok
}

export async function retainedDelete(
  context: Context,
  topic: string,
  options: TargetOptions,
): Promise<number> {
  const existed = await deleteRetained(addressesOf(context, options), topic)
  if (!existed) throw missing(`retained message of ${topic}`)
  return done(context, { topic, deleted: true }, `nothing is retained for ${topic} any more`)
}

function done({ output, format }: Context, value: object, text: string): number {
  if (format === 'json') output.json(value)
  else output.print(text)
  return exitCodes.ok
}

function pageOf({ filter = '', after = '', limit = LIMIT }: ListOptions): PageOptions {
  return { filter, after, limit }
}

function missing(what: string, missingShards?: number): CliError {
  if (missingShards !== undefined) {
    const message = `whether there is a ${what} is not known: ${unserved(missingShards)}`
    const hint = 'robust cluster status'
    return new CliError('UNREACHABLE', { message, hint, exit: exitCodes.unreachable })
  }
  return new CliError('NO_SUCH_CLIENT', {
    message: `there is no ${what}`,
    exit: exitCodes.notFound,
  })
}
