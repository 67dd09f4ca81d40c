/** Queues: what waits in them, and dead letters on their way back. */
import type { QueueState, RedriveState, ShownMessage } from '@robust/console'
import type { admin } from '@robust/proto'
import type { FastifyInstance } from 'fastify'
import { type Asked, described, paged, pageOf, require } from './described.ts'
import { actorOf, requireReader, visitorOf } from './gate.ts'
import type { ConsolePort } from './ports.ts'
import { ProblemError } from './problem.ts'
import { namedBy } from './schemas.ts'
import { base64, shownHeaders } from './shown-message.ts'

const TENANT = 'default'
const tag = 'queues'
const params = namedBy('name', 'The queue, percent-encoded')

export function registerQueues(app: FastifyInstance, port: ConsolePort): void {
  registerDefinitions(app, port)
  registerMessages(app, port)
  registerRedrives(app, port)
}

function registerDefinitions(app: FastifyInstance, port: ConsolePort): void {
  const { calls } = port
  app.get<Asked>(
    '/queues',
    described({
      tag,
      summary: 'Queues, with what waits in them',
      answer: 'QueuePage',
      more: paged,
    }),
    async ({ query }) => {
      const page = pageOf(query)
      const { queues } = await calls.listQueues({ tenant: TENANT, page })
      const next = queues.length < page.limit ? null : (queues.at(-1)?.name ?? null)
      return { items: queues.map(queueState), next }
    },
  )
  app.get<Asked>(
    '/queues/:name',
    described({ tag, summary: 'A queue', answer: 'Queue', more: { params } }),
    async ({ params: { name = '' } }) =>
      queueState(await calls.describeQueue({ tenant: TENANT, name })),
  )
  const body = {
    type: 'object',
    required: ['name'],
    additionalProperties: false,
    properties: {
      name: { type: 'string', minLength: 1 },
      bindings: { type: 'array', items: { type: 'string' }, default: [] },
      deadLetterQueue: { type: 'string', description: 'Where messages go that fail five times' },
    },
  } as const
  app.post<{ Body: { name: string; bindings: string[]; deadLetterQueue?: string } }>(
    '/queues',
    described({ tag, summary: 'Creates a queue', more: { body } }),
    async (request, reply) => {
      const { name, bindings: filters, deadLetterQueue: letters } = request.body
      const config: Record<string, string> =
        letters === undefined
          ? {}
          : { 'dead-letter-queue': JSON.stringify(letters), 'deliveries-max': '5' }
      const { existed } = await calls.createQueue(
        { tenant: TENANT, name, config, bindings: { filters } },
        actorOf(request),
      )
      if (existed) throw new ProblemError('refused', `queue ${name} exists already`)
      const { user } = visitorOf(request)
      port.record(name, `${user} created queue ${name}`)
      return reply.code(204).send()
    },
  )
}

function registerMessages(app: FastifyInstance, { calls, record }: ConsolePort): void {
  const querystring = {
    type: 'object',
    additionalProperties: false,
    properties: { limit: { type: 'integer', minimum: 1, maximum: 500, default: 50 } },
  } as const
  app.get<{ Params: { name: string }; Querystring: { limit: number } }>(
    '/queues/:name/messages',
    described({
      tag,
      summary: 'The first messages of a queue; they stay there',
      answer: 'Messages',
      more: { params, querystring },
    }),
    async (request) => {
      const { name } = request.params
      requireReader(request, `queues/${name}`)
      const asked = { tenant: TENANT, name, max: request.query.limit }
      const { messages } = await calls.peekQueue(asked)
      return { items: messages.map((message) => shownQueued(message, name)) }
    },
  )
  app.delete<Asked>(
    '/queues/:name/messages',
    described({ tag, summary: 'Deletes all messages of a queue', more: { params } }),
    async (request, reply) => {
      const { name = '' } = request.params
      const { existed } = await calls.purgeQueue({ tenant: TENANT, name }, actorOf(request))
      require(existed, `there is no queue ${name}`)
      record(name, `${visitorOf(request).user} purged queue ${name}`)
      return reply.code(204).send()
    },
  )
}

function registerRedrives(app: FastifyInstance, { calls, record }: ConsolePort): void {
  app.get<Asked>(
    '/queues/:name/redrives',
    described({
      tag,
      summary: 'Dead letters on their way back, the newest task first',
      answer: 'Redrives',
      more: { params },
    }),
    async ({ params: { name = '' } }) => {
      const { redrives } = await calls.listRedrives({ tenant: TENANT, name })
      return { items: redrives.map(redriveState) }
    },
  )
  const body = {
    type: 'object',
    additionalProperties: false,
    properties: {
      to: { type: 'string', minLength: 1, description: 'Absent: where each message came from' },
      perSecondMax: { type: 'number', exclusiveMinimum: 0 },
    },
  } as const
  app.post<{ Params: { name: string }; Body: { to?: string; perSecondMax?: number } }>(
    '/queues/:name/redrives',
    described({
      tag,
      summary: 'Moves the messages of a dead-letter queue back',
      answer: 'Redrive',
      more: { params, body },
    }),
    async (request) => {
      const { name } = request.params
      const { to, perSecondMax } = request.body
      const task = await calls.startRedrive(
        { tenant: TENANT, name, to, perSecondMax },
        actorOf(request),
      )
      const where = to === undefined ? 'where they came from' : `to ${to}`
      record(name, `${visitorOf(request).user} moves the messages of ${name} ${where}`)
      return redriveState(task)
    },
  )
  app.delete<{ Params: { name: string; task: string } }>(
    '/queues/:name/redrives/:task',
    described({
      tag,
      summary: 'Stops such a task',
      more: { params: { ...params, ...namedTask } },
    }),
    async (request, reply) => {
      const { name, task } = request.params
      await calls.cancelRedrive({ tenant: TENANT, name, task }, actorOf(request))
      record(name, `${visitorOf(request).user} stopped moving the messages of ${name}`)
      return reply.code(204).send()
    },
  )
}

const namedTask = {
  required: ['name', 'task'],
  properties: { ...params.properties, ...namedBy('task', 'The task').properties },
} as const

function queueState(queue: admin.Queue): QueueState {
  const { name, owner, shard, bindings, counts, config } = queue
  const values = Object.entries(config).map(([setting, json]) => [setting, JSON.parse(json)])
  return {
    name,
    owner,
    shard,
    bindings,
    counts: counts ?? null,
    config: Object.fromEntries(values),
  }
}

function shownQueued(message: admin.QueueMessage, queue: string): ShownMessage {
  const { messageId, timestampMs: timeMs, deliveries, value = new Uint8Array(0), headers } = message
  const address = headers.find(({ name }) => name === 'address')?.value
  return {
    timeMs,
    address: address === undefined ? queue : Buffer.from(address).toString('utf8') || queue,
    messageId,
    deliveries,
    ...base64(value),
    headers: shownHeaders(headers.map((header) => [header.name, header.value])),
  }
}

function redriveState({ to, ...task }: admin.Redrive): RedriveState {
  return { ...task, to: to ?? null }
}
