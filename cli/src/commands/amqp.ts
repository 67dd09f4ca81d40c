/** `robust vhost|exchange|binding|policy|shovel`: what clients of AMQP meet besides queues. */
import { type AmqpCall, askAmqp, type Shown } from '../amqp-client.ts'
import { addressesOf, type TargetOptions } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { tableFor } from '../output.ts'
import { done } from './queue.ts'

export interface AmqpOptions extends TargetOptions {
  readonly vhost?: string
  /** NAME=VALUE, JSON or a text. */
  readonly argument?: readonly string[]
}

export interface VhostOptions extends AmqpOptions {
  readonly description?: string
  readonly tag?: readonly string[]
  readonly queueType?: string
}

export interface ExchangeOptions extends AmqpOptions {
  readonly type?: string
  readonly autoDelete?: boolean
  readonly internal?: boolean
}

export interface BindingOptions extends AmqpOptions {
  readonly key?: string
  readonly toExchange?: boolean
}

export interface PolicyOptions extends AmqpOptions {
  readonly pattern?: string
  readonly set?: readonly string[]
  readonly applyTo?: string
  readonly priority?: number
  readonly operator?: boolean
}

export interface ShovelOptions extends AmqpOptions {
  readonly from?: string
  readonly queue?: string
  readonly exchange?: string
  readonly key?: string
  readonly to?: string
  readonly toQueue?: string
  readonly toExchange?: string
  readonly deleteAfter?: string
}

export type Noun = 'vhost' | 'exchange' | 'policy' | 'shovel'
export interface Pair {
  readonly source: string
  readonly destination: string
}

const USUAL = '/'
/** The URI of this cluster. */
const HERE = 'amqp://'
const DEFAULT_EXCHANGE = 'amq.default'

const COLUMNS: Readonly<Record<Noun | 'binding', readonly string[]>> = {
  vhost: ['name', 'messages', 'default_queue_type', 'tags', 'description'],
  exchange: ['name', 'type', 'durable', 'internal', 'arguments'],
  binding: ['source', 'destination_type', 'destination', 'routing_key', 'arguments'],
  policy: ['name', 'pattern', 'apply-to', 'priority', 'definition'],
  shovel: ['name', 'state', 'node', 'src_uri', 'dest_uri', 'forwarded', 'reason'],
}

/** The path at which the API lists all of them; a virtual host is in no other. */
function placeOf(noun: Noun | 'binding', options: AmqpOptions): readonly string[] {
  const { vhost = USUAL } = options
  if (noun === 'vhost') return ['vhosts']
  if (noun !== 'policy') return [`${noun}s`, vhost]
  return [(options as PolicyOptions).operator === true ? 'operator-policies' : 'policies', vhost]
}

/** The path below which the API has one of them. */
function homeOf(noun: Noun, options: AmqpOptions): readonly string[] {
  if (noun !== 'shovel') return placeOf(noun, options)
  return ['parameters', noun, options.vhost ?? USUAL]
}

export async function amqpList(
  context: Context,
  noun: Noun | 'binding',
  options: AmqpOptions,
): Promise<number> {
  const call = { method: 'GET', path: placeOf(noun, options) } as const
  return shown(context, noun, (await ask(context, options, call)) as readonly Shown[])
}

export async function amqpDescribe(
  context: Context,
  { noun, name }: { readonly noun: Noun; readonly name: string },
  options: AmqpOptions,
): Promise<number> {
  const path = [...homeOf(noun, options), name]
  const found = (await ask(context, options, { method: 'GET', path })) as Shown
  const { output, format } = context
  if (format === 'json') output.json(found)
  else {
    const lines = Object.entries(found).map(
      ([key, value]) => `${output.paint.dim(key.padEnd(24))} ${textOf(value)}`,
    )
    output.print(lines.join('\n'))
  }
  return exitCodes.ok
}

export async function amqpDelete(
  context: Context,
  { noun, name }: { readonly noun: Noun; readonly name: string },
  options: AmqpOptions,
): Promise<number> {
  await ask(context, options, { method: 'DELETE', path: [...homeOf(noun, options), name] })
  const more = noun === 'vhost' ? ' with everything in it' : ''
  return done(context, { name, deleted: true }, `${noun} ${name} is deleted${more}`)
}

export function vhostCreate(
  context: Context,
  name: string,
  options: VhostOptions,
): Promise<number> {
  const { description, tag: tags, queueType } = options
  const body = { description, tags, default_queue_type: queueType }
  return create(context, { noun: 'vhost', name, body }, options)
}

export function exchangeCreate(
  context: Context,
  name: string,
  options: ExchangeOptions,
): Promise<number> {
  const { type = 'direct', autoDelete = false, internal = false, argument } = options
  const flags = { durable: true, auto_delete: autoDelete, internal }
  const body = { type, ...flags, arguments: valuesOf(argument) }
  return create(context, { noun: 'exchange', name, body }, options)
}

export function policyCreate(
  context: Context,
  name: string,
  options: PolicyOptions,
): Promise<number> {
  const { pattern, set, applyTo = 'all', priority = 0 } = options
  if (pattern === undefined || set === undefined) throw usageError('--pattern and --set are needed')
  const body = { pattern, definition: valuesOf(set), 'apply-to': applyTo, priority }
  return create(context, { noun: 'policy', name, body }, options)
}

/** Messages of a queue or an exchange, there or here, to the other side. */
export function shovelCreate(
  context: Context,
  name: string,
  options: ShovelOptions,
): Promise<number> {
  const { from = HERE, to = HERE, deleteAfter, queue, exchange, key } = options
  if (from === HERE && to === HERE) throw usageError('--from or --to names another broker')
  const count = Number(deleteAfter)
  const given = {
    'src-uri': from,
    'src-queue': queue,
    'src-exchange': exchange,
    'src-exchange-key': key,
    'dest-uri': to,
    // A queue keeps its name where nothing else is said.
    'dest-queue': options.toQueue ?? (options.toExchange === undefined ? queue : undefined),
    'dest-exchange': options.toExchange,
    'src-delete-after': Number.isNaN(count) ? deleteAfter : count,
  }
  const value = Object.fromEntries(Object.entries(given).filter(([, one]) => one !== undefined))
  return create(context, { noun: 'shovel', name, body: { value } }, options)
}

async function create(
  context: Context,
  given: { readonly noun: Noun; readonly name: string; readonly body: Shown },
  options: AmqpOptions,
): Promise<number> {
  const { noun, name, body } = given
  await ask(context, options, { method: 'PUT', path: [...homeOf(noun, options), name], body })
  return done(context, { name, ...body }, `${noun} ${name}`)
}

/** The API's path for bindings between the two. */
function pathOf({ source, destination }: Pair, options: BindingOptions): readonly string[] {
  const kind = options.toExchange === true ? 'e' : 'q'
  const from = source === '' ? DEFAULT_EXCHANGE : source
  return [...placeOf('binding', options), 'e', from, kind, destination]
}

export async function bindingCreate(
  context: Context,
  pair: Pair,
  options: BindingOptions,
): Promise<number> {
  const { key = '', argument } = options
  const body = { routing_key: key, arguments: valuesOf(argument) }
  await ask(context, options, { method: 'POST', path: pathOf(pair, options), body })
  return done(context, { ...pair, ...body }, `${pair.source} -> ${pair.destination} ${key}`)
}

/** Shows the bindings between two names. */
export async function bindingDescribe(
  context: Context,
  pair: Pair,
  options: BindingOptions,
): Promise<number> {
  return shown(context, 'binding', await between(context, pair, options))
}

/** With a key only those of that key. */
export async function bindingDelete(
  context: Context,
  pair: Pair,
  options: BindingOptions,
): Promise<number> {
  const { key } = options
  const all = await between(context, pair, options)
  const meant = all.filter(({ routing_key: its }) => key === undefined || its === key)
  for (const { properties_key: properties } of meant) {
    const path = [...pathOf(pair, options), String(properties)]
    await ask(context, options, { method: 'DELETE', path })
  }
  return done(context, { deleted: meant.length }, `${meant.length} bindings are deleted`)
}

async function between(
  context: Context,
  pair: Pair,
  options: BindingOptions,
): Promise<readonly Shown[]> {
  const call = { method: 'GET', path: pathOf(pair, options) } as const
  return (await ask(context, options, call)) as readonly Shown[]
}

function ask(context: Context, options: AmqpOptions, call: AmqpCall): Promise<unknown> {
  return askAmqp(addressesOf(context, options), call)
}

function shown(
  { output, format }: Context,
  noun: Noun | 'binding',
  items: readonly Shown[],
): number {
  if (format === 'json') output.json(items)
  else {
    const names = COLUMNS[noun]
    const columns = names.map((name) => ({ title: name.replaceAll('_', ' ').toUpperCase() }))
    const rows = items.map((item) => names.map((name) => textOf(item[name])))
    output.print(tableFor({ output, format }, columns, rows))
  }
  return exitCodes.ok
}

function textOf(value: unknown): string {
  if (typeof value === 'string') return value === '' ? '-' : value
  return value === undefined ? '-' : JSON.stringify(value)
}

function valuesOf(given: readonly string[] = []): Shown {
  return Object.fromEntries(
    given.map((text) => {
      const [, name = '', value = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? []
      if (name === '') throw usageError(`${text} is not NAME=VALUE`)
      return [name, parsed(value)]
    }),
  )
}

/** JSON; anything else is a text. */
function parsed(value: string): unknown {
  try {
    return JSON.parse(value)
  } catch {
    return value
  }
}
