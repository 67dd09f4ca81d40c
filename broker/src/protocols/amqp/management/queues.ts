/** `/api/queues`, with the messages in them. */
import type { KnownQueue } from '../../../core/queues/queues.ts'
import type { Table } from '../packets.ts'
import { settingsOf } from '../queues.ts'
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
import { consumersOf } from './connections.ts'
import type { InnerClient } from './inner-client.ts'
import { type JsonObject, jsonOf, jsonProperties, tableOf } from './json-values.ts'
import { listed } from './lists.ts'
import { countsOf, figuresIn } from './queue-totals.ts'
import { tenantsIn, virtualHostOf } from './virtual-hosts.ts'

const GET_MAX = 10_000
/** Messages are settled before the answer is made, so those of an answer that is too long for V8 would be lost. */
const GET_LENGTH_MAX = 32 * 1024 * 1024

/** By what it was declared with. */
export function describeQueue(queue: KnownQueue): JsonObject {
  const { durable, arguments: given } = settingsOf(queue)
  return {
    name: queue.name,
    vhost: virtualHostOf(queue.tenant),
    durable,
    auto_delete: queue.lifetime?.untilUnused ?? false,
    arguments: jsonOf(given),
  }
}

function shownQueue({ services }: Call, queue: KnownQueue): JsonObject {
  const { policy, operators, definition } = services.policies.matchingQueue(queue)
  return {
    ...describeQueue(queue),
    policy: policy?.name ?? null,
    operator_policy: operators?.name ?? null,
    effective_policy_definition: definition,
    type: settingsOf(queue).type,
    exclusive: queue.lifetime?.exclusiveTo !== undefined,
    node: services.cluster.ownerOf(queue.tenant, queue.name),
  }
}

async function withCounts(call: Call, item: JsonObject): Promise<JsonObject> {
  const tenant = call.tenant(String(item['vhost']))
  const figures = await figuresIn(call.services.amqp, tenant, String(item['name']))
  if (figures === undefined) return { ...item, state: 'down' }
  const { consumers, bytes: message_bytes } = figures
  return { ...item, state: 'running', consumers, ...countsOf([figures]), message_bytes }
}

function queueAt(call: Call): KnownQueue {
  const queue = call.services.amqp.queues.get(call.param('name'), call.tenant())
  if (queue === undefined) throw notFound()
  return queue
}

function listQueues(call: Call): Promise<unknown> {
  const { queues } = call.services.amqp
  const all = tenantsIn(call).flatMap((tenant) => queues.list(tenant))
  return listed(
    call,
    all.map((queue) => shownQueue(call, queue)),
    (item) => withCounts(call, item),
  )
}

export interface QueueDeclaration {
  readonly name: string
  readonly durable: boolean
  readonly autoDelete: boolean
  readonly arguments: Table
}

/** Rejects with AmqpError when there is another one of the name. */
export async function declareQueue(client: InnerClient, given: QueueDeclaration): Promise<void> {
  const { name: queue, ...settings } = given
  const others = { ticket: 0, passive: false, exclusive: false, noWait: false }
  await client.ask({ name: 'queue.declare', queue, ...settings, ...others })
}

async function putQueue(call: Call): Promise<boolean> {
  const { queues, tenantOf } = call.services.amqp
  const tenant = tenantOf(call.param('vhost'), call.caller.access)
  if (tenant === undefined) throw new HttpError(404, 'not_found', 'vhost_not_found')
  const name = call.param('name')
  const isNew = queues.get(name, tenant) === undefined
  const settings = {
    name,
    durable: call.flag('durable'),
    autoDelete: call.flag('auto_delete'),
    arguments: tableOf(call.object('arguments')),
  }
  await call.asClient((client) => declareQueue(client, settings))
  return isNew
}

function deleteQueue(call: Call): Promise<unknown> {
  const { name: queue } = queueAt(call)
  const ifUnused = call.query.get('if-unused') === 'true'
  const ifEmpty = call.query.get('if-empty') === 'true'
  const method = {
    name: 'queue.delete',
    ticket: 0,
    queue,
    ifUnused,
    ifEmpty,
    noWait: false,
  } as const
  return call.asClient((client) => client.ask(method))
}

const ACK_MODES = [
  'ack_requeue_true',
  'ack_requeue_false',
  'reject_requeue_true',
  'reject_requeue_false',
]

/** Messages are taken one after the other, and settled together: else the first would come again and again. */
async function getMessages(call: Call): Promise<readonly JsonObject[]> {
  const queue = call.param('name')
  const count = Number(textOf(call.required('count')))
  const mode = call.text('ackmode')
  if (!ACK_MODES.includes(mode)) throw badRequest(`ackmode is none of ${ACK_MODES.join(', ')}`)
  if (!Number.isInteger(count) || count < 0) throw badRequest('count is no whole number')
  const encoding = call.text('encoding')
  const truncate = Number(textOf(call.body['truncate'] ?? Number.POSITIVE_INFINITY))
  if (call.services.amqp.queues.get(queue, call.tenant()) === undefined) {
    throw new HttpError(404, 'not_found', 'queue_not_found')
  }
  return call.asClient(async (client) => {
    const found: JsonObject[] = []
    let last = 0
    let length = 0
    while (found.length < Math.min(count, GET_MAX) && length < GET_LENGTH_MAX) {
      const answer = await client.ask({ name: 'basic.get', ticket: 0, queue, noAck: false })
      const { method, body, properties } = answer
      if (method.name !== 'basic.get-ok') break
      last = method.deliveryTag
      found.push({
        payload_bytes: body.length,
        redelivered: method.redelivered,
        exchange: method.exchange,
        routing_key: method.routingKey,
        message_count: method.messageCount,
        properties: jsonProperties(properties),
        ...payloadOf(body.subarray(0, truncate), encoding),
      })
      length += JSON.stringify(found.at(-1)).length
    }
    if (last > 0) {
      const requeue = mode.endsWith('requeue_true')
      const settled = { deliveryTag: last, multiple: true }
      if (mode === 'ack_requeue_false') client.tell({ name: 'basic.ack', ...settled })
      else client.tell({ name: 'basic.nack', ...settled, requeue })
    }
    return found
  })
}

function payloadOf(bytes: Buffer, encoding: string): JsonObject {
  const text = bytes.toString()
  const isText = encoding !== 'base64' && Buffer.from(text).equals(bytes)
  return isText
    ? { payload: text, payload_encoding: 'string' }
    : { payload: bytes.toString('base64'), payload_encoding: 'base64' }
}

export const QUEUE_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/queues', needs: 'management', run: listQueues },
  { method: 'GET', path: '/queues/:vhost', needs: 'management', run: listQueues },
  {
    method: 'GET',
    path: '/queues/:vhost/:name',
    needs: 'management',
    run: async (call) => {
      const queue = queueAt(call)
      const details = await consumersOf(call, { tenant: queue.tenant, queue: queue.name })
      return { ...(await withCounts(call, shownQueue(call, queue))), consumer_details: details }
    },
  },
  {
    method: 'PUT',
    path: '/queues/:vhost/:name',
    needs: 'management',
    run: async (call) => ((await putQueue(call)) ? CREATED : DONE),
  },
  {
    method: 'DELETE',
    path: '/queues/:vhost/:name',
    needs: 'management',
    run: async (call) => {
      await deleteQueue(call)
      return DONE
    },
  },
  {
    method: 'DELETE',
    path: '/queues/:vhost/:name/contents',
    needs: 'management',
    run: async (call) => {
      const { name: queue } = queueAt(call)
      const purge = { name: 'queue.purge', ticket: 0, queue, noWait: false } as const
      await call.asClient((client) => client.ask(purge))
      return DONE
    },
  },
  { method: 'POST', path: '/queues/:vhost/:name/get', needs: 'management', run: getMessages },
]
