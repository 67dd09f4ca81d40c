/** Topics and what is in them, messages as they pass, and publishing by hand. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ShownMessage, TopicState, TopicSummary } from '@robust/console'
import { type admin, refusalOfTopic, topicValue } from '@robust/proto'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { pageOf as pageOfNames } from '../core/named-page.ts'
import type { KnownResource } from '../core/ports/resources.ts'
import { type Asked, described, paged, pageOf, requireFilter } from './described.ts'
import { type EventStreams, frameOf } from './event-stream.ts'
import { actorOf, mayRead, requireReader, visitorOf } from './gate.ts'
import { LiveMessages } from './live-messages.ts'
import type { ConsolePort, PublishedMessage } from './ports.ts'
import { ProblemError } from './problem.ts'
import { namedBy } from './schemas.ts'
import { base64, shownHeaders } from './shown-message.ts'

const TENANT = 'default'
/** The largest message that the cluster keeps, in base64 within JSON. */
const BODY_BYTES_MAX = 12 * 1024 * 1024
const ADDRESS_BYTES_MAX = 65_535
/** Partitions whose newest records are looked at together; of more, one has to be chosen. */
const PARTITIONS_MAX = 32
const COUNT_MS = 1_000

export function registerTopics(
  app: FastifyInstance,
  port: ConsolePort,
  streams: EventStreams,
): void {
  registerDefinitions(app, port)
  registerRecords(app, port)
  registerLive(app, port, streams)
  registerPublishing(app, port)
}

function registerDefinitions(app: FastifyInstance, port: ConsolePort): void {
  const tag = 'topics'
  const byName = { params: namedBy('name', 'The topic, percent-encoded: a%2Fb') }
  app.get<Asked>(
    '/topics',
    described({
      tag,
      summary: 'Topics, with how many records they have',
      answer: 'TopicPage',
      more: paged,
    }),
    async ({ query }) => {
      const page = pageOf(query)
      const found = pageOfNames(port.resources.list('topic', TENANT), page, ({ name }) => name)
      const late = sleep(COUNT_MS, undefined, { ref: false })
      const items = await Promise.all(found.map((topic) => summaryOf(port, topic, late)))
      return { items, next: items.length < page.limit ? null : (items.at(-1)?.name ?? null) }
    },
  )
  app.get<Asked>(
    '/topics/:name',
    described({
      tag,
      summary: 'A topic, its settings and its partitions',
      answer: 'Topic',
      more: byName,
    }),
    ({ params: { name = '' } }) => topicState(port, name),
  )
  app.post<{ Body: { name: string; partitions: number } }>(
    '/topics',
    described({ tag, summary: 'Creates a topic', more: { body: newTopic } }),
    async (request, reply) => {
      const { name, partitions } = request.body
      const refusal = refusalOfTopic(name, { partitions })
      if (refusal !== undefined) throw new ProblemError('bad-request', refusal)
      const { user } = visitorOf(request)
      await port.change(
        [{ kind: 'topic', tenant: TENANT, name, value: { partitions }, isNew: true }],
        actorOf(request),
      )
      port.record(name, `${user} created topic ${name}`)
      return reply.code(204).send()
    },
  )
}

const newTopic = {
  type: 'object',
  required: ['name'],
  additionalProperties: false,
  properties: {
    name: { type: 'string', minLength: 1 },
    partitions: { type: 'integer', minimum: 1, maximum: 10_000, default: 1 },
  },
} as const

/** Records that are not counted when `late` resolves are left out. */
async function summaryOf(
  port: ConsolePort,
  { name, value }: KnownResource,
  late: Promise<undefined>,
): Promise<TopicSummary> {
  const { partitions, capture } = topicValue(value)
  const asked = port.calls.describeTopic({ tenant: TENANT, name }).catch(() => undefined)
  const reply = await Promise.race([asked, late])
  const records = reply?.partitions.reduce((sum, one) => sum + one.endOffset - one.startOffset, 0)
  return { name, partitions, capture, records: records ?? null }
}

async function topicState(port: ConsolePort, name: string): Promise<TopicState> {
  const known = port.resources.get('topic', TENANT, name)
  if (known === undefined) throw new ProblemError('not-found', `there is no topic ${name}`)
  const { partitions, capture, config } = topicValue(known.value)
  const { partitions: parts } = await port.calls.describeTopic({ tenant: TENANT, name })
  const records = parts.reduce((sum, one) => sum + one.endOffset - one.startOffset, 0)
  return {
    name,
    partitions,
    capture,
    records,
    config,
    parts: parts.map(({ partition, shard, owner, startOffset, endOffset }) => ({
      partition,
      shard,
      owner,
      startOffset,
      endOffset,
    })),
  }
}

interface RecordsAsked {
  readonly Params: { readonly name: string }
  readonly Querystring: { partition?: number; from?: number; limit: number }
}

function registerRecords(app: FastifyInstance, port: ConsolePort): void {
  const querystring = {
    type: 'object',
    additionalProperties: false,
    properties: {
      partition: { type: 'integer', minimum: 0, description: 'Absent: all of them' },
      from: {
        type: 'integer',
        minimum: 0,
        maximum: Number.MAX_SAFE_INTEGER,
        description: 'An offset of that partition; absent: the newest',
      },
      limit: { type: 'integer', minimum: 1, maximum: 500, default: 50 },
    },
  } as const
  const params = namedBy('name', 'The topic, percent-encoded')
  app.get<RecordsAsked>(
    '/topics/:name/messages',
    described({
      tag: 'topics',
      summary: 'Messages of a topic, the newest first',
      answer: 'Messages',
      more: { params, querystring },
    }),
    async (request) => {
      const { name } = request.params
      requireReader(request, name)
      return { items: await recordsOf(port, name, request.query) }
    },
  )
}

async function recordsOf(
  port: ConsolePort,
  name: string,
  { partition: chosen, from, limit }: RecordsAsked['Querystring'],
): Promise<readonly ShownMessage[]> {
  const { partitions } = await port.calls.describeTopic({ tenant: TENANT, name })
  const wanted = partitions.filter(({ partition }) => chosen === undefined || partition === chosen)
  if (wanted.length > PARTITIONS_MAX) {
    throw new ProblemError('bad-request', `${name} has ${wanted.length} partitions: choose one`)
  }
  const read = wanted.map(async ({ partition, startOffset, endOffset }) => {
    const fromOffset = from ?? Math.max(startOffset, endOffset - limit)
    const asked = { tenant: TENANT, name, partition, fromOffset, recordsMax: limit }
    const { records } = await port.calls.readTopic(asked)
    return records.map((record) => shownRecord(record, partition))
  })
  const found = (await Promise.all(read)).flat()
  return found
    .sort((a, b) => b.timeMs - a.timeMs || (b.offset ?? 0) - (a.offset ?? 0))
    .slice(0, limit)
}

function shownRecord(record: admin.TopicRecord, partition: number): ShownMessage {
  const { offset, timestampMs: timeMs, address, key, value = new Uint8Array(0), headers } = record
  return {
    timeMs,
    address,
    partition,
    offset,
    ...base64(value),
    headers: shownHeaders(headers.map((header) => [header.name, header.value])),
    ...(key !== undefined && { key: Buffer.from(key).toString('utf8') }),
  }
}

function registerLive(app: FastifyInstance, port: ConsolePort, streams: EventStreams): void {
  const querystring = {
    type: 'object',
    required: ['filter'],
    additionalProperties: false,
    properties: { filter: { type: 'string', minLength: 1, description: 'An MQTT filter' } },
  } as const
  const summary =
    'Server-sent events: what is published to the addresses that a filter matches, from now on'
  app.get<{ Querystring: { filter: string } }>(
    '/messages/live',
    { schema: { tags: ['messages'], summary, querystring } },
    (request, reply) => {
      const { filter } = request.query
      requireFilter(filter)
      requireReader(request, filter)
      const live = new LiveMessages((event, data) => stream.send(frameOf(event, data)), port)
      const end = port.listen(filter, (message) => live.take(message))
      const ended = (): void => {
        end()
        live.stop()
      }
      const isAllowed = () => mayRead(request, filter)
      const stream = streams.open({ request, reply, isAllowed, ended })
    },
  )
}

interface Publishing {
  readonly Body: {
    readonly address: string
    readonly payload: string
    readonly encoding: 'text' | 'base64'
    readonly qos: 0 | 1
    readonly retain: boolean
    readonly headers: Readonly<Record<string, string>>
  }
}

function registerPublishing(app: FastifyInstance, port: ConsolePort): void {
  const body = {
    type: 'object',
    required: ['address', 'payload'],
    additionalProperties: false,
    properties: {
      address: { type: 'string', minLength: 1, maxLength: ADDRESS_BYTES_MAX },
      payload: { type: 'string' },
      encoding: { type: 'string', enum: ['text', 'base64'], default: 'text' },
      qos: { type: 'integer', enum: [0, 1], default: 1 },
      retain: { type: 'boolean', default: false },
      headers: { type: 'object', additionalProperties: { type: 'string' }, default: {} },
    },
  } as const
  const summary = 'Publishes a message to an address, for every protocol'
  app.post<Publishing>(
    '/messages',
    { ...described({ tag: 'messages', summary, more: { body } }), bodyLimit: BODY_BYTES_MAX },
    async (request: FastifyRequest<Publishing>, reply) => {
      const { address, payload, encoding, qos, retain, headers } = request.body
      if (/[#+\0]/.test(address) || address.startsWith('$')) {
        throw new ProblemError('bad-request', `nothing can be published to ${address}`)
      }
      // The schema counts characters. No subscriber of MQTT could be sent a longer one.
      if (Buffer.byteLength(address) > ADDRESS_BYTES_MAX) {
        throw new ProblemError('bad-request', `an address has up to ${ADDRESS_BYTES_MAX} bytes`)
      }
      const message: PublishedMessage = {
        address,
        payload: Buffer.from(payload, encoding === 'text' ? 'utf8' : 'base64'),
        qos,
        retain,
        headers: Object.entries(headers).map(([name, value]) => [name, Buffer.from(value)]),
      }
      requireWithin(message, port.packetBytesMax())
      await port.publish(message)
      const what = retain ? 'retained message' : 'message'
      await port.audit?.(actorOf(request), 'publish', `${what} ${address}`)
      return reply.code(204).send()
    },
  )
}

/** The parts that a packet would carry count, not their spelling in JSON or base64. */
function requireWithin({ address, payload, headers }: PublishedMessage, bytesMax: number): void {
  let bytes = Buffer.byteLength(address) + payload.byteLength
  for (const [name, value] of headers) bytes += Buffer.byteLength(name) + value.byteLength
  if (bytes <= bytesMax) return
  const detail = `a message of ${bytes} bytes; limits.packet-bytes allows ${bytesMax}`
  throw new ProblemError('bad-request', detail)
}
