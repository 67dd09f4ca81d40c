/** Requests of RabbitMQ's clients to `/management`, as in HTTP: for queues, exchanges, bindings and tokens. */
import type { Arguments, Binding, Value as Plain } from '../../../core/exchanges/exchanges.ts'
import { mayBind, mayUseKey } from '../../shared/exchange-rights.ts'
import { fieldsOf } from '../codec/composites.ts'
import type { Value } from '../codec/values.ts'
import type { Endpoint } from '../endpoint.ts'
import { Amqp10Error, asAmqp10Error } from '../errors.ts'
import { argumentsOf } from '../mapping.ts'
import { authorize, existingQueue, findQueue, makeOwnQueue, refused } from '../queues.ts'

export interface ManagementRequest {
  readonly method: string
  /** With the query. */
  readonly path: string
  readonly body: Value
}

export interface ManagementAnswer {
  readonly status: number
  readonly body: Value
}

type Handler = (call: Call) => Promise<ManagementAnswer>

interface Call {
  readonly endpoint: Endpoint
  /** Parts of the path that may be anything. */
  readonly names: readonly string[]
  readonly query: URLSearchParams
  readonly body: Arguments
}

const ALTERNATE = 'alternate-exchange'
const NULL: Value = { type: 'null', value: null }
const DONE: ManagementAnswer = { status: 204, body: NULL }

class StatusError extends Error {
  override readonly name = 'StatusError'
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** `*` is a part that may be anything. */
const HANDLERS: Readonly<Record<string, Handler>> = {
  'PUT /queues/*': putQueue,
  'GET /queues/*': async (call) => ({ status: 200, body: await describeQueue(call) }),
  'DELETE /queues/*': deleteQueue,
  'DELETE /queues/*/messages': purgeQueue,
  'PUT /exchanges/*': putExchange,
  'DELETE /exchanges/*': deleteExchange,
  'POST /bindings': async (call) => {
    await bind(call, bindingIn(call.body))
    return DONE
  },
  'GET /bindings': async (call) => listBindings(call),
  'DELETE /bindings/*': unbind,
}

export async function answerTo(
  endpoint: Endpoint,
  { method, path, body }: ManagementRequest,
): Promise<ManagementAnswer> {
  const [place = '', query = ''] = path.split('?', 2)
  const parts = place.split('/').slice(1)
  const pattern = parts.map((part, at) => (at === 1 ? '*' : part)).join('/')
  const handler = HANDLERS[`${method} /${pattern}`]
  try {
    if (method === 'PUT' && place === '/auth/tokens') return await putToken(endpoint, body)
    if (handler === undefined) throw new StatusError(404, `no ${method} of '${place}'`)
    const fields = body.type === 'map' ? argumentsOf(fieldsOf(body)) : {}
    // A binding is named by its own text, which is encoded within.
    const names = parts.slice(1, 2).map((part) => (parts[0] === 'bindings' ? part : decoded(part)))
    return await handler({ endpoint, names, query: new URLSearchParams(query), body: fields })
  } catch (error) {
    return failure(error)
  }
}

/** A client whose token is about to run out keeps its connection with a new one. */
async function putToken(endpoint: Endpoint, token: Value): Promise<ManagementAnswer> {
  if (token.type !== 'binary') throw new StatusError(400, 'a token is binary')
  const isRenewed = await endpoint.identity.renew(token.value)
  if (!isRenewed) throw new StatusError(403, 'the new token was refused')
  endpoint.checkAccess()
  return DONE
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw new StatusError(400, `'${part}' is not percent-encoded`)
  }
}

const STATUSES: Readonly<Record<string, number>> = {
  'amqp:not-found': 404,
  'amqp:unauthorized-access': 403,
  'amqp:resource-locked': 409,
  'amqp:precondition-failed': 409,
  'amqp:internal-error': 503,
}

function failure(error: unknown): ManagementAnswer {
  const known = error instanceof StatusError ? error : asAmqp10Error(error)
  if (known === undefined) throw error
  const status = known instanceof Amqp10Error ? (STATUSES[known.condition] ?? 400) : known.status
  return { status, body: { type: 'string', value: known.message } }
}

function nameIn({ names: [name = ''] }: Call): string {
  return name
}

function what(kind: 'queue' | 'exchange', name: string, { virtualHost }: Endpoint): string {
  return `${kind} '${name}' in vhost '${virtualHost}'`
}

/** The same queue as by AMQP 0-9-1, with its checks and texts. */
async function putQueue(call: Call): Promise<ManagementAnswer> {
  const { endpoint, body } = call
  const name = nameIn(call)
  if (name.startsWith('amq.')) {
    const text = `${what('queue', name, endpoint)} starts with reserved prefix 'amq.'`
    throw new StatusError(403, text)
  }
  if (body['exclusive'] === true) return putOwnQueue(call, name)
  const { durable = true, auto_delete = false, arguments: given = {} } = body
  const declared = { durable, auto_delete, arguments: given }
  const { status } = await ask(call, 'PUT', declared)
  return { status: status === 201 ? 201 : 200, body: await describeQueue(call) }
}

/** A queue of this connection. */
async function putOwnQueue(call: Call, name: string): Promise<ManagementAnswer> {
  const { endpoint, body } = call
  const { 'x-queue-type': type = 'classic', ...others } = (body['arguments'] ?? {}) as Arguments
  if (type !== 'classic' || Object.keys(others).length > 0) {
    throw new StatusError(400, 'an exclusive queue is classic, and has no other arguments')
  }
  authorize(endpoint, 'configure', { kind: 'queue', name })
  const known = findQueue(endpoint, name)
  const queue =
    known ?? (await makeOwnQueue(endpoint, name, { untilUnused: body['auto_delete'] === true }))
  if (queue.lifetime?.exclusiveTo !== endpoint.name)
    throw new StatusError(409, `${what('queue', name, endpoint)} is not this connection's alone`)
  return { status: known ? 200 : 201, body: await describeQueue(call) }
}

/** By the HTTP API, as the client's own user. */
async function ask(call: Call, method: 'GET' | 'PUT', body?: object) {
  const { endpoint } = call
  const name = nameIn(call)
  const { services, virtualHost, user, access, identity } = endpoint
  const answer = await services.administer({
    method,
    path: `/queues/${encodeURIComponent(virtualHost)}/${encodeURIComponent(name)}`,
    body: body === undefined ? '' : JSON.stringify(body, asNumbers),
    caller: { name: user, access, address: identity.address },
  })
  const parsed = (answer.body === '' ? {} : JSON.parse(answer.body)) as Arguments
  if (answer.status < 300) return { status: answer.status, body: parsed }
  const reason = String(parsed['reason'] ?? 'the request failed')
  if (answer.status === 404) {
    throw new StatusError(404, `${what('queue', name, endpoint)} not found`)
  }
  const isOther = reason.startsWith('inequivalent arg')
  throw new StatusError(isOther ? 409 : answer.status === 401 ? 403 : answer.status, reason)
}

async function describeQueue(call: Call): Promise<Value> {
  const { body } = await ask(call, 'GET')
  const count = (name: string): bigint => BigInt(Number(body[name] ?? 0))
  const leader = text(String(body['node'] ?? ''))
  return mapOf({
    leader,
    replicas: { type: 'array', value: [leader] },
    message_count: { type: 'ulong', value: count('messages') },
    consumer_count: { type: 'uint', value: Number(body['consumers'] ?? 0) },
    ...Object.fromEntries(
      ['name', 'vhost', 'durable', 'auto_delete', 'exclusive', 'type', 'arguments'].map((name) => [
        name,
        typed(body[name] ?? null),
      ]),
    ),
  })
}

function text(value: string): Value {
  return { type: 'string', value }
}

function mapOf(fields: Readonly<Record<string, Value>>): Value {
  return { type: 'map', value: Object.entries(fields).map(([name, value]) => [text(name), value]) }
}

function typed(value: Plain): Value {
  if (value === null) return NULL
  if (typeof value === 'string') return text(value)
  if (typeof value === 'boolean') return { type: 'boolean', value }
  if (typeof value === 'bigint') return { type: 'long', value }
  if (typeof value === 'number') {
    return Number.isSafeInteger(value)
      ? { type: 'long', value: BigInt(value) }
      : { type: 'double', value }
  }
  if (Array.isArray(value)) return { type: 'list', value: value.map(typed) }
  const fields = Object.entries(value as Arguments).map(([name, one]) => [name, typed(one)])
  return mapOf(Object.fromEntries(fields))
}

async function deleteQueue(call: Call): Promise<ManagementAnswer> {
  const { endpoint } = call
  const { services, tenant } = endpoint
  const name = nameIn(call)
  authorize(endpoint, 'configure', { kind: 'queue', name })
  let messages = 0
  const queue = findQueue(endpoint, name)
  if (queue !== undefined) {
    const request = { kind: 'retire', ifEmpty: false, ifUnused: false } as const
    const reply = await services.queues.ask(name, request, { tenant })
    if (reply.kind === 'retired') messages = reply.ready
    await endpoint.queues.delete(name, tenant, queue.id)
  }
  return counted(messages)
}

function counted(messages: number): ManagementAnswer {
  const message_count: Value = { type: 'ulong', value: BigInt(messages) }
  return { status: 200, body: mapOf({ message_count }) }
}

async function purgeQueue(call: Call): Promise<ManagementAnswer> {
  const { endpoint } = call
  const name = nameIn(call)
  authorize(endpoint, 'read', { kind: 'queue', name })
  existingQueue(endpoint, name)
  const reply = await endpoint.queues.ask(name, { kind: 'clear' }, { tenant: endpoint.tenant })
  return counted(reply.kind === 'cleared' ? reply.messages : 0)
}

async function putExchange(call: Call): Promise<ManagementAnswer> {
  const { endpoint, body } = call
  const { exchanges } = endpoint.services
  const name = nameIn(call)
  authorize(endpoint, 'configure', { kind: 'exchange', name })
  const settings = {
    type: nameOf(body['type'] ?? 'direct'),
    durable: body['durable'] !== false,
    autoDelete: body['auto_delete'] === true,
    internal: body['internal'] === true,
    arguments: (body['arguments'] ?? {}) as Arguments,
  }
  const alternate = settings.arguments[ALTERNATE]
  if (typeof alternate === 'string' && exchanges.get(name, endpoint.tenant) === undefined) {
    authorize(endpoint, 'read', { kind: 'exchange', name })
    authorize(endpoint, 'write', { kind: 'exchange', name: alternate })
  }
  const known =
    exchanges.get(name, endpoint.tenant) ??
    (await endpoint.exchanges.declare(name, settings, endpoint.tenant)).exchange
  await exchanges.knownEverywhere(known)
  const current = { ...known, [ALTERNATE]: String(known.arguments[ALTERNATE] ?? '') }
  const received = { ...settings, [ALTERNATE]: String(alternate ?? '') }
  for (const argument of ['type', 'durable', 'autoDelete', 'internal', ALTERNATE] as const) {
    if (current[argument] === received[argument]) continue
    const both = `received '${received[argument]}' but current is '${current[argument]}'`
    const where = what('exchange', name, endpoint)
    throw new StatusError(409, `inequivalent arg '${argument}' for ${where}: ${both}`)
  }
  return DONE
}

async function deleteExchange(call: Call): Promise<ManagementAnswer> {
  const { endpoint } = call
  const name = nameIn(call)
  authorize(endpoint, 'configure', { kind: 'exchange', name })
  await endpoint.exchanges.delete(name, endpoint.tenant)
  return DONE
}

function nameOf(value: unknown): string {
  if (typeof value === 'object') throw new StatusError(400, 'a name or a key is no text')
  return String(value)
}

function bindingIn(body: Arguments): Binding {
  const { source, destination_queue: queue, destination_exchange: exchange } = body
  return {
    source: nameOf(source ?? ''),
    destination: {
      kind: queue === undefined ? 'exchange' : 'queue',
      name: nameOf(queue ?? exchange ?? ''),
    },
    routingKey: nameOf(body['binding_key'] ?? ''),
    arguments: (body['arguments'] ?? {}) as Arguments,
  }
}

function checkBinding(endpoint: Endpoint, { source, destination, routingKey }: Binding): void {
  authorize(endpoint, 'write', destination)
  const key = { exchange: source, routingKey }
  if (!mayBind(endpoint, source, routingKey) || !mayUseKey(endpoint, 'read', key)) {
    throw refused(endpoint, 'read', what('exchange', source, endpoint))
  }
}

async function bind({ endpoint }: Call, binding: Binding): Promise<void> {
  checkBinding(endpoint, binding)
  if (binding.destination.kind === 'queue') findQueue(endpoint, binding.destination.name)
  await endpoint.exchanges.bind(binding, endpoint.tenant)
}

/** Clients say "no limit" with the largest long, which JSON has no type for. */
function asNumbers(_name: string, value: unknown): unknown {
  return typeof value === 'bigint' ? Number(value) : value
}

/** `src=x;dstq=q;key=a;args=`, each part encoded. */
function placeOf({ source, destination, routingKey, arguments: given }: Binding): string {
  const kind = destination.kind === 'queue' ? 'dstq' : 'dste'
  const json = JSON.stringify(given, (_name, one) => (typeof one === 'bigint' ? `${one}L` : one))
  const args = Object.keys(given).length === 0 ? '' : encodeURIComponent(json)
  const [src, to, key] = [source, destination.name, routingKey].map(encodeURIComponent)
  return `src=${src};${kind}=${to};key=${key};args=${args}`
}

function listBindings({ endpoint, query }: Call): ManagementAnswer {
  const kind = query.has('dstq') ? 'queue' : 'exchange'
  const name = query.get('dstq') ?? query.get('dste')
  const found = endpoint.services.exchanges
    .bindings(endpoint.tenant)
    .filter(
      ({ source, destination, routingKey }) =>
        source === query.get('src') &&
        destination.kind === kind &&
        destination.name === name &&
        (!query.has('key') || routingKey === query.get('key')),
    )
  const value = found.map((binding) =>
    mapOf({
      source: text(binding.source),
      [`destination_${kind}`]: text(binding.destination.name),
      binding_key: text(binding.routingKey),
      arguments: typed(binding.arguments),
      location: text(`/bindings/${placeOf(binding)}`),
    }),
  )
  return { status: 200, body: { type: 'list', value } }
}

async function unbind(call: Call): Promise<ManagementAnswer> {
  const { endpoint } = call
  // Clients encode more characters than they have to, such as the `*` of a key.
  const place = nameIn(call).replaceAll(
    /=([^;]*)/g,
    (_, part) => `=${encodeURIComponent(decoded(part))}`,
  )
  const { exchanges } = endpoint.services
  const binding = exchanges.bindings(endpoint.tenant).find((one) => placeOf(one) === place)
  if (binding !== undefined) {
    checkBinding(endpoint, binding)
    await endpoint.exchanges.unbind(binding, endpoint.tenant)
  }
  return DONE
}
