/** Calls of operators to this broker, on the wire. */
import type { admin } from '@robust/proto'
import { BrokerError } from '../core/errors.ts'
import type { Message, Subscription } from '../core/message.ts'
import type { Actor } from '../core/ports/audit.ts'
import { isForeign } from '../core/record.ts'
import type { PartitionStatus, TopicRecord } from '../core/topics/topic-reader.ts'
import { answering } from './answering.ts'
import { createGroupCalls, type GroupCallsOptions } from './group-calls.ts'
import { listing, type Page, pageOf } from './pages.ts'
import { createQueueCalls, type QueueCallsOptions } from './queue-calls.ts'
import { shownMs } from './shown-time.ts'

export interface AdminOptions extends QueueCallsOptions, GroupCallsOptions {
  readonly administration: AdministrationPort & GroupCallsOptions['administration']
  readonly bridges: () => readonly admin.BridgeState[]
  readonly findSpans: (id: string) => Omit<admin.FindSpansReply, 'nodeId'>
}

/** See administration.ts. */
export interface AdministrationPort {
  clients(page: Page, withDetails: boolean | undefined): readonly AdministeredClient[]
  departures(page: Page): readonly Omit<admin.Departure, 'node'>[]
  kick(clientId: string): boolean
  administer(
    protocol: string,
    call: Omit<admin.AdministerRequest, 'protocol'> & { readonly actor: Actor },
  ): Promise<admin.AdministerReply>
  sessions(page: Page): readonly AdministeredSession[]
  endSession(clientId: string): Promise<boolean>
  subscriptions(page: Page): readonly (Omit<Subscription, 'qos'> & {
    readonly clientId: string
    readonly guarantee: number
  })[]
  retained(page: Page): AsyncIterable<Message>
  retainedAt(address: string): Promise<Message | undefined>
  forgetRetained(address: string): Promise<boolean>
}

type AdministeredClient = Omit<admin.Client, 'subscriptions'> & {
  readonly subscriptions: readonly Subscription[]
}

type AdministeredSession = Omit<admin.SessionState, 'connectedTo'> & {
  readonly connectedTo: string | undefined
}

type ClientCall =
  | 'listClients'
  | 'listDepartures'
  | 'kickClient'
  | 'listSessions'
  | 'deleteSession'
  | 'listSubscriptions'
  | 'listRetained'
  | 'getRetained'
  | 'deleteRetained'

const RECORDS_DEFAULT = 100
const RECORDS_MAX = 10_000

export function createAdminService(options: AdminOptions): admin.BrokerAdminServer {
  const { self, topics } = options
  return {
    ...createClientCalls(options),
    ...createQueueCalls(options),
    ...createGroupCalls(options),
    administer: answering(({ protocol, ...call }: admin.AdministerRequest, _signal, actor) =>
      options.administration.administer(protocol, { ...call, actor }),
    ),
    listBridges: answering(async (request: admin.ListRequest) => {
      const { filter, after, limit } = pageOf(request)
      const bridges = options
        .bridges()
        .filter(({ name }) => name > after && name.includes(filter))
        .toSorted((a, b) => (a.name < b.name ? -1 : 1))
      return { nodeId: self, bridges: bridges.slice(0, limit) }
    }),
    findSpans: answering(async ({ id }: admin.FindSpansRequest) => ({
      nodeId: self,
      ...options.findSpans(id),
    })),
    describeTopic: answering(async ({ tenant, name }: admin.DescribeTopicRequest) => {
      const partitions = await topics.describe(tenant, name)
      return { nodeId: self, partitions: partitions.map(toWirePartition) }
    }),
    readTopic: answering(async (request: admin.ReadTopicRequest) => {
      const recordsMax = Math.min(request.recordsMax || RECORDS_DEFAULT, RECORDS_MAX)
      const read = await topics.read(request, request.fromOffset, recordsMax)
      return { ...read, records: read.records.map(toWireRecord) }
    }),
  }
}

function createClientCalls({
  self: nodeId,
  audit,
  administration,
}: AdminOptions): Pick<admin.BrokerAdminServer, ClientCall> {
  return {
    listClients: answering(async (request: admin.ListRequest) => ({
      nodeId,
      clients: administration.clients(pageOf(request), request.details).map(toWireClient),
    })),
    listDepartures: answering(async (request: admin.ListRequest) => ({
      departures: administration
        .departures(pageOf(request))
        .map((one) => ({ ...one, node: nodeId })),
    })),
    kickClient: answering(async ({ clientId }: admin.NamedClient, _signal, actor) => {
      const existed = administration.kick(clientId)
      if (existed) await audit(actor, 'disconnect', `client ${clientId}`)
      return { existed }
    }),
    listSessions: listing(administration, async (page) => ({
      nodeId,
      sessions: administration
        .sessions(page)
        .map((session) => ({ ...session, connectedTo: session.connectedTo ?? '' })),
    })),
    deleteSession: answering(async ({ clientId }: admin.NamedClient, _signal, actor) => {
      const existed = await administration.endSession(clientId)
      if (existed) await audit(actor, 'delete', `session ${clientId}`)
      return { existed }
    }),
    listSubscriptions: listing(administration, async (page) => ({
      nodeId,
      subscriptions: [...administration.subscriptions(page)],
    })),
    listRetained: listing(administration, async (page) => {
      const messages: admin.RetainedMessage[] = []
      for await (const message of administration.retained(page)) {
        messages.push({ ...toWireRetained(message), payload: new Uint8Array(0) })
      }
      return { nodeId, messages }
    }),
    getRetained: answering(async ({ address }: admin.NamedAddress) => {
      const message = await administration.retainedAt(address)
      if (message !== undefined) return toWireRetained(message)
      throw new BrokerError('NOT_FOUND', `nothing is retained for ${address}`)
    }),
    deleteRetained: answering(async ({ address }: admin.NamedAddress, _signal, actor) => {
      const existed = await administration.forgetRetained(address)
      if (existed) await audit(actor, 'delete', `retained message ${address}`)
      return { existed }
    }),
  }
}

function toWireClient({ subscriptions, ...client }: AdministeredClient): admin.Client {
  return { ...client, subscriptions: subscriptions.length }
}

function toWireRetained(message: Message): admin.RetainedMessage {
  const { address, qos, payload, timestampMs, expiresAtMs } = message
  const times = { publishedAtMs: timestampMs, expiresAtMs }
  return { address, guarantee: qos, bytes: payload.byteLength, ...times, payload }
}

function toWirePartition({ report, ...partition }: PartitionStatus): admin.TopicPartition {
  return {
    ...partition,
    hasReport: report !== undefined,
    bytes: report?.bytes ?? 0,
    recordsPerSecond: report?.recordsPerSecond ?? 0,
    bytesPerSecond: report?.bytesPerSecond ?? 0,
  }
}

export function toWireRecord(record: TopicRecord): admin.TopicRecord {
  const { offset, timestamp, key, value, address, headers } = record
  return {
    offset,
    timestampMs: shownMs(timestamp),
    address,
    headers: headers.flatMap(([name, content]) =>
      isForeign(name) ? [{ name, value: content }] : [],
    ),
    ...(key !== null && { key }),
    ...(value !== null && { value }),
  }
}
