/** `/api/bindings`. A binding between two names is told from others by its properties key. */
import { createHash } from 'node:crypto'
import type { Binding } from '../../../core/exchanges/exchanges.ts'
import { type Call, DONE, notFound, Reply, type Route, textOf } from './call.ts'
import { exchangeName } from './exchanges.ts'
import type { InnerClient } from './inner-client.ts'
import { type JsonObject, plainNumbers, tableOf } from './json-values.ts'
import { listed } from './lists.ts'
import { tenantsIn, virtualHostOf } from './virtual-hosts.ts'

const HASH_CHARACTERS = 6

interface Placed extends Binding {
  readonly tenant: string
}

export function describeBinding({ tenant, source, destination, ...more }: Placed): JsonObject {
  return {
    source,
    vhost: virtualHostOf(tenant),
    destination: destination.name,
    destination_type: destination.kind,
    routing_key: more.routingKey,
    arguments: plainNumbers(more.arguments),
  }
}

/** In the order of their names and keys: the exchanges have none. */
function shownBindings(bindings: readonly Placed[]): readonly JsonObject[] {
  const textOf = ({ tenant, source, destination: { kind, name }, routingKey }: Placed): string =>
    [virtualHostOf(tenant), source, kind, name, routingKey].join('\0')
  return bindings
    .map((binding) => ({ binding, text: textOf(binding) }))
    .sort((a, b) => (a.text < b.text ? -1 : 1))
    .map(({ binding }) => shownBinding(binding))
}

function shownBinding(binding: Placed): JsonObject {
  return { ...describeBinding(binding), properties_key: propertiesKey(binding) }
}

/** The routing key, and a digest of the arguments if there are any; `~` for neither. */
export function propertiesKey({
  routingKey,
  arguments: given,
}: Pick<Binding, 'routingKey' | 'arguments'>): string {
  const key = encodeURIComponent(routingKey)
    .replaceAll('%20', '+')
    .replaceAll('~', '%7E')
    .replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`)
  const entries = Object.entries(given)
  if (entries.length === 0) return key === '' ? '~' : key
  const sorted = entries.toSorted(([a], [b]) => (a < b ? -1 : 1))
  const text = JSON.stringify(plainNumbers(sorted))
  const digest = createHash('sha256').update(text).digest('base64url')
  return `${key}~${digest.slice(0, HASH_CHARACTERS)}`
}

/** The bindings of the tenant, with those of the default exchange: one for each queue. */
function bindingsOf({ services }: Call, tenant: string): Placed[] {
  const { exchanges, queues } = services.amqp
  const toQueues = queues.list(tenant).map(({ name }) => ({
    tenant,
    source: '',
    destination: { kind: 'queue', name } as const,
    routingKey: name,
    arguments: {},
  }))
  return [...toQueues, ...exchanges.bindings(tenant).map((binding) => ({ tenant, ...binding }))]
}

function list(call: Call, isMeant: (binding: Placed) => boolean = () => true): Promise<unknown> {
  const all = tenantsIn(call).flatMap((tenant) => bindingsOf(call, tenant))
  return listed(call, shownBindings(all.filter(isMeant)))
}

function kindOf(call: Call): 'queue' | 'exchange' {
  const kind = call.param('kind')
  if (kind !== 'q' && kind !== 'e') throw notFound()
  return kind === 'q' ? 'queue' : 'exchange'
}

/** Between the exchange and the queue, or exchange, of the path. Throws HttpError. */
function between(call: Call): Placed[] {
  const source = exchangeName(call.param('source'))
  const name = exchangeName(call.param('destination'))
  const kind = kindOf(call)
  const { exchanges, queues } = call.services.amqp
  const tenant = call.tenant()
  const isThere = (exchange: string) =>
    exchange === '' || exchanges.get(exchange, tenant) !== undefined
  const hasTarget = kind === 'queue' ? queues.get(name, tenant) !== undefined : isThere(name)
  if (!isThere(source) || !hasTarget) throw notFound()
  return bindingsOf(call, tenant).filter(
    (binding) =>
      binding.source === source &&
      binding.destination.kind === kind &&
      binding.destination.name === name,
  )
}

function bindingAt(call: Call): Placed {
  const wanted = call.param('properties')
  // Clients encode the key in paths, or leave it as it is.
  const all = between(call)
  const found =
    all.find((binding) => propertiesKey(binding) === wanted) ??
    all.find(
      (binding) => decodeURIComponent(propertiesKey(binding).replaceAll('+', ' ')) === wanted,
    )
  if (found === undefined) throw notFound()
  return found
}

export interface BindingDeclaration {
  readonly source: string
  readonly destination: Binding['destination']
  readonly routingKey: string
  readonly arguments: JsonObject
}

/** Rejects with AmqpError. */
export async function bind(client: InnerClient, given: BindingDeclaration): Promise<void> {
  const { source, destination, routingKey } = given
  const common = { ticket: 0, routingKey, noWait: false, arguments: tableOf(given.arguments) }
  const { kind, name } = destination
  if (kind === 'exchange') {
    await client.ask({ name: 'exchange.bind', destination: name, source, ...common })
  } else await client.ask({ name: 'queue.bind', queue: name, exchange: source, ...common })
}

async function unbind(call: Call): Promise<void> {
  const { source, destination, routingKey, arguments: given } = bindingAt(call)
  const common = { ticket: 0, routingKey, arguments: tableOf(given) }
  const { kind, name } = destination
  await call.asClient((client) =>
    kind === 'exchange'
      ? client.ask({ name: 'exchange.unbind', destination: name, source, noWait: false, ...common })
      : client.ask({ name: 'queue.unbind', queue: name, exchange: source, ...common }),
  )
}

async function post(call: Call): Promise<Reply> {
  const [source, destination] = [call.param('source'), call.param('destination')]
  const routingKey = textOf(call.body['routing_key'] ?? '')
  const given = call.object('arguments')
  const to = { kind: kindOf(call), name: exchangeName(destination) }
  const binding = { source: exchangeName(source), destination: to, routingKey, arguments: given }
  await call.asClient((client) => bind(client, binding))
  const key = propertiesKey({ routingKey, arguments: given as Binding['arguments'] })
  // Clients take the key from the second part of RabbitMQ's relative location.
  return new Reply(201, undefined, {
    location: [destination, key].map(encodeURIComponent).join('/'),
  })
}

const PAIR = '/bindings/:vhost/e/:source/:kind/:destination'

export const BINDING_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/bindings', needs: 'management', run: (call) => list(call) },
  { method: 'GET', path: '/bindings/:vhost', needs: 'management', run: (call) => list(call) },
  {
    method: 'GET',
    path: '/queues/:vhost/:name/bindings',
    needs: 'management',
    run: (call) =>
      list(
        call,
        ({ destination: { kind, name } }) => kind === 'queue' && name === call.param('name'),
      ),
  },
  {
    method: 'GET',
    path: '/exchanges/:vhost/:name/bindings/source',
    needs: 'management',
    run: (call) => list(call, ({ source }) => source === exchangeName(call.param('name'))),
  },
  {
    method: 'GET',
    path: '/exchanges/:vhost/:name/bindings/destination',
    needs: 'management',
    run: (call) =>
      list(
        call,
        ({ destination: { kind, name } }) => kind === 'exchange' && name === call.param('name'),
      ),
  },
  {
    method: 'GET',
    path: PAIR,
    needs: 'management',
    run: (call) => listed(call, shownBindings(between(call))),
  },
  { method: 'POST', path: PAIR, needs: 'management', run: post },
  {
    method: 'GET',
    path: `${PAIR}/:properties`,
    needs: 'management',
    run: (call) => shownBinding(bindingAt(call)),
  },
  {
    method: 'DELETE',
    path: `${PAIR}/:properties`,
    needs: 'management',
    run: async (call) => {
      await unbind(call)
      return DONE
    },
  },
]
