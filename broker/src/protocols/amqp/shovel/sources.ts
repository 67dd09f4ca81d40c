/** The queue that a shovel or a link of federation takes its messages from, and when it takes them. */
import { EMPTY_TABLE } from '../codec/field-table.ts'
import { isObject, plainNumbers, tableOf } from '../management/json-values.ts'
import type { MethodOf, Table } from '../packets.ts'
import { settingsOf } from '../queues.ts'
import type { AmqpServices } from '../services.ts'
import type { ClientChannel } from './client-channel.ts'
import type { Federated, ShovelDefinition } from './definition.ts'
import { LINK_PREFIX } from './federation.ts'

export interface Source {
  readonly queue: string
  /** Messages in it at the beginning. */
  readonly messages: number
  /** Follows what changes at the downstream, and resolves with whether messages are wanted now. Absent: they always are. */
  readonly follow?: () => Promise<boolean>
}

/** A queue that collects for a shovel which has gone is deleted after this time. */
const COLLECTING_MS = 7 * 86_400_000
/** Nobody tells a link that its bindings went with a deleted exchange, so it makes them again after so many looks. */
const RENEWED_AFTER = 60
/** New bindings must not wait for the renewal of thousands. */
const RENEWED_AT_ONCE = 10

/** Declares what is missing at the source. Rejects with an Error when the source refuses. */
export async function openSource(
  channel: ClientChannel,
  definition: ShovelDefinition,
  downstream: Pick<FederationLink, 'services' | 'made'>,
): Promise<Source> {
  const { name, source, federated } = definition
  const { queue, exchange = '', routingKey = '' } = source
  if (federated !== undefined) {
    const link = { channel, federated, ...downstream }
    return queue === undefined ? federatedExchange(exchange, link) : federatedQueue(queue, link)
  }
  if (queue !== undefined) return { queue, messages: await ensureQueue(channel, queue) }
  const own = `shovel: ${exchange} -> ${name}`
  const messages = await ensureQueue(channel, own, tableOf({ 'x-expires': COLLECTING_MS }))
  await channel.ask({
    name: 'queue.bind',
    ticket: 0,
    queue: own,
    exchange,
    routingKey,
    noWait: false,
    arguments: EMPTY_TABLE,
  })
  return { queue: own, messages }
}

/** Resolves with the number of its messages. A queue that exists is used as it is, whatever its type and arguments. */
export async function ensureQueue(
  channel: ClientChannel,
  queue: string,
  given: Table = EMPTY_TABLE,
): Promise<number> {
  const answer = await channel.ensure({
    name: 'queue.declare',
    ticket: 0,
    queue,
    passive: false,
    durable: true,
    exclusive: false,
    autoDelete: false,
    noWait: false,
    arguments: given,
  })
  return answer.name === 'queue.declare-ok' ? answer.messageCount : 0
}

interface FederationLink {
  readonly channel: ClientChannel
  readonly federated: Federated
  readonly services: AmqpServices
  /** The upstream may have these bindings, from this connection or an earlier one. */
  readonly made: Map<string, Bound>
}

/** Messages move only while consumers here have nothing to do. */
async function federatedQueue(
  queue: string,
  { channel, federated, services }: FederationLink,
): Promise<Source> {
  const { name, tenant } = federated
  const own = services.queues.get(name, tenant)
  return {
    queue,
    messages: await ensureQueue(channel, queue, own && settingsOf(own).arguments),
    async follow() {
      const reply = await services.queues.ask(name, { kind: 'figures' }, { tenant })
      return reply.kind === 'figures' && reply.figures.consumers > 0 && reply.figures.ready === 0
    },
  }
}

export type Bound = Omit<MethodOf<'queue.unbind'>, 'name'>

/** A queue at the upstream has the bindings that the exchange has here, so only wanted messages travel. */
async function federatedExchange(
  exchange: string,
  { channel, federated, services, made }: FederationLink,
): Promise<Source> {
  const { name, tenant, hopsMax, expiresMs = COLLECTING_MS, messageTtlMs } = federated
  const own = services.exchanges.get(name, tenant)
  if (own === undefined) throw new Error(`the exchange ${name} was deleted`)
  const { type, durable, autoDelete } = own
  await channel.ensure({
    name: 'exchange.declare',
    ticket: 0,
    exchange,
    type,
    durable,
    autoDelete,
    passive: false,
    internal: false,
    noWait: false,
    arguments: tableIn(own.arguments),
  })
  const queue = `${LINK_PREFIX}${exchange} -> ${services.clusterName()}:${tenant}:${name}`
  const given = {
    'x-internal-purpose': 'federation',
    'x-expires': expiresMs,
    ...(messageTtlMs && { 'x-message-ttl': messageTtlMs }),
  }
  let bound = new Map<string, Bound>()
  let doubted: string[] = []
  let looks = 0
  return {
    queue,
    messages: await ensureQueue(channel, queue, tableOf(given)),
    async follow() {
      if (doubted.length === 0 && ++looks % RENEWED_AFTER === 0) doubted = [...bound.keys()]
      for (const key of doubted.splice(0, RENEWED_AT_ONCE)) bound.delete(key)
      const wanted = new Map<string, Bound>()
      for (const {
        source,
        destination,
        routingKey,
        arguments: values,
      } of services.exchanges.bindings(tenant)) {
        // A message that only a further link wants could not cross that link any more.
        if (source !== name || (hopsMax === 1 && destination.name.startsWith(LINK_PREFIX))) continue
        // RabbitMQ's trail of a binding would make it a new one each time that it comes round.
        const { 'x-bound-from': _, ...plain } = values
        const key = JSON.stringify([routingKey, plainNumbers(plain)])
        wanted.set(key, { ticket: 0, queue, exchange, routingKey, arguments: tableIn(plain) })
      }
      for (const [key, binding] of wanted) {
        if (bound.has(key)) continue
        await channel.ask({ name: 'queue.bind', noWait: false, ...binding })
        made.set(key, binding)
      }
      for (const [key, binding] of made) {
        if (wanted.has(key)) continue
        await channel.ask({ name: 'queue.unbind', ...binding })
        made.delete(key)
      }
      bound = wanted
      return true
    },
  }
}

function tableIn(values: object): Table {
  const plain = plainNumbers(values)
  return isObject(plain) ? tableOf(plain) : EMPTY_TABLE
}
