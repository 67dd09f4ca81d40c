/** `/api/exchanges`, with what is published to them. */
import type { Exchange } from '../../../core/exchanges/exchanges.ts'
import { AmqpError } from '../codec/amqp-error.ts'
import type { Table } from '../packets.ts'
import {
  badRequest,
  type Call,
  CREATED,
  DONE,
  HttpError,
  notFound,
  type Route,
  textOf,
} from './call.ts'
import type { InnerClient } from './inner-client.ts'
import { type JsonObject, plainNumbers, propertiesOf, tableOf } from './json-values.ts'
import { listed } from './lists.ts'
import { tenantsIn, virtualHostOf } from './virtual-hosts.ts'

/** In paths, which have no empty parts. */
const DEFAULT_EXCHANGE = 'amq.default'

export function exchangeName(part: string): string {
  return part === DEFAULT_EXCHANGE ? '' : part
}

export function describeExchange({ tenant, name, ...settings }: Exchange): JsonObject {
  const { type, durable, autoDelete, internal, arguments: given } = settings
  const vhost = virtualHostOf(tenant)
  const flags = { durable, auto_delete: autoDelete, internal }
  return { name, vhost, type, ...flags, arguments: plainNumbers(given) }
}

/** Every virtual host has one, and it cannot be changed. */
function defaultExchange(tenant: string): Exchange {
  const settings = { durable: true, autoDelete: false, internal: false, arguments: {} }
  return { tenant, name: '', type: 'direct', ...settings }
}

function exchangeAt(call: Call): Exchange {
  const tenant = call.tenant()
  const name = exchangeName(call.param('name'))
  const known =
    name === '' ? defaultExchange(tenant) : call.services.amqp.exchanges.get(name, tenant)
  if (known === undefined) throw notFound()
  return known
}

function listExchanges(call: Call): Promise<unknown> {
  const { exchanges } = call.services.amqp
  const all = tenantsIn(call).flatMap((tenant) => [
    defaultExchange(tenant),
    ...exchanges.list(tenant),
  ])
  return listed(call, all.map(describeExchange))
}

export interface ExchangeDeclaration {
  readonly exchange: string
  readonly type: string
  readonly durable: boolean
  readonly autoDelete: boolean
  readonly internal: boolean
  readonly arguments: Table
}

/** Rejects with AmqpError when there is another one of the name. */
export async function declareExchange(
  client: InnerClient,
  given: ExchangeDeclaration,
): Promise<void> {
  await client.ask({ name: 'exchange.declare', ticket: 0, ...given, passive: false, noWait: false })
}

async function putExchange(call: Call): Promise<boolean> {
  const { exchanges, tenantOf } = call.services.amqp
  const tenant = tenantOf(call.param('vhost'), call.caller.access)
  if (tenant === undefined) throw new HttpError(404, 'not_found', 'vhost_not_found')
  const exchange = exchangeName(call.param('name'))
  const isNew = exchanges.get(exchange, tenant) === undefined
  const given = {
    exchange,
    type: textOf(call.body['type'] ?? 'direct'),
    durable: call.flag('durable'),
    autoDelete: call.flag('auto_delete'),
    internal: call.flag('internal'),
    arguments: tableOf(call.object('arguments')),
  }
  await call.asClient((client) => declareExchange(client, given))
  return isNew
}

function deleteExchange(call: Call): Promise<unknown> {
  const { name: exchange } = exchangeAt(call)
  const ifUnused = call.query.get('if-unused') === 'true'
  const method = { name: 'exchange.delete', ticket: 0, exchange, ifUnused, noWait: false } as const
  return call.asClient((client) => client.ask(method))
}

async function publish(call: Call): Promise<JsonObject> {
  const given = call.required('properties')
  const routingKey = call.text('routing_key')
  const payload = call.text('payload')
  const encoding = call.text('payload_encoding')
  if (encoding !== 'string' && encoding !== 'base64') {
    throw badRequest(`payload_encoding is neither string nor base64`)
  }
  const properties = propertiesOf(Array.isArray(given) ? {} : (given as JsonObject))
  if (properties === undefined) throw badRequest('properties are not as they should be')
  const exchange = exchangeName(call.param('name'))
  const { exchanges } = call.services.amqp
  if (exchange !== '' && exchanges.get(exchange, call.tenant()) === undefined) {
    throw new HttpError(404, 'not_found', 'exchange_not_found')
  }
  const body = Buffer.from(payload, encoding === 'base64' ? 'base64' : 'utf8')
  const to = { exchange, routingKey }
  const routed = await call.asClient((client) =>
    client.publish(to, properties, body).catch(refusedPublish),
  )
  return { routed }
}

/** RabbitMQ answers 400 here, and 401 to other calls that are refused. */
function refusedPublish(error: unknown): never {
  const isRefused = error instanceof AmqpError && error.reply === 'ACCESS_REFUSED'
  throw isRefused ? badRequest(`403 ACCESS_REFUSED - ${error.message}`) : error
}

export const EXCHANGE_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/exchanges', needs: 'management', run: listExchanges },
  { method: 'GET', path: '/exchanges/:vhost', needs: 'management', run: listExchanges },
  {
    method: 'GET',
    path: '/exchanges/:vhost/:name',
    needs: 'management',
    run: (call) => describeExchange(exchangeAt(call)),
  },
  {
    method: 'PUT',
    path: '/exchanges/:vhost/:name',
    needs: 'management',
    run: async (call) => ((await putExchange(call)) ? CREATED : DONE),
  },
  {
    method: 'DELETE',
    path: '/exchanges/:vhost/:name',
    needs: 'management',
    run: async (call) => {
      await deleteExchange(call)
      return DONE
    },
  },
  { method: 'POST', path: '/exchanges/:vhost/:name/publish', needs: 'management', run: publish },
]
