/** A request as a handler is given it, and how it reads the fields. */

import type { Actor, RecordAction } from '../../core/ports/audit.ts'
import type { Clock } from '../../core/ports/clock.ts'
import type { Latencies, Tracing } from '../../core/ports/telemetry.ts'
import type { ShardServices } from '../../core/shard-services.ts'
import type { TenantLimits } from '../../core/tenant-limits.ts'
import type { NewRecord, Topic, TopicLogs } from '../../core/topics/topic-logs.ts'
import type { Access } from '../../security/access.ts'
import type { Channel, ClientTable } from './clients.ts'
import type { Fields, RemotingCommand } from './codec/remoting-command.ts'
import { RocketMqError } from './errors.ts'
import type { Filters } from './filters.ts'
import type { KnownGroups } from './group-settings.ts'
import { CLIENT_CHARACTERS_MAX, JSON_BYTES_MAX } from './limits.ts'
import type { Members } from './members.ts'
import { fitsKey } from './names.ts'
import type { Asker, Pacer } from './pacer.ts'
import type { Renewals } from './renewals.ts'
import type { ShardCalls } from './shards/calls.ts'
import type { Halves } from './shards/halves.ts'
import type { Partitions } from './shards/partitions.ts'
import type { Traffic } from './traffic.ts'

export interface Counts {
  messagesIn: number
  messagesOut: number
  acknowledged: number
  redelivered: number
  denied: number
}

export interface Services {
  /** Id of this broker. */
  readonly self: string
  readonly tracing?: Tracing | undefined
  readonly clock: Clock
  readonly topics: TopicLogs
  readonly audit?: RecordAction | undefined
  readonly limits?: TenantLimits | undefined
  readonly members: Members
  readonly shards: ShardServices
  readonly calls: ShardCalls
  readonly pacer: Pacer
  readonly partitions: Partitions
  readonly clients: ClientTable
  readonly groups: KnownGroups
  readonly halves: Halves
  readonly filters: Filters
  /** The name of a new lease: its time, ms, and a number. No other one of the cluster has it. */
  readonly newLease: () => string
  /**
   * Into the partition at a time; wall clock, ms. Durable when it resolves, with what it can be forgotten by. Rejects
   * with BrokerError, as does the next.
   */
  readonly keepLater: (place: Place, record: NewRecord, dueAtMs: number) => Promise<string>
  /** False: there is none, or its time has come. */
  readonly forget: (place: Place, handle: string) => Promise<boolean>
  readonly pressure: { refuses(): boolean }
  readonly counts: Counts
  readonly traffic: Traffic
  readonly renewals: Renewals
  /** Pops of this broker's clients that have no answer yet. */
  readonly polling: Set<Polling>
  readonly sendLatency: Latencies
}

export interface Place {
  readonly topic: Topic
  readonly partition: number
}

export interface Polling {
  readonly topic: Topic
  readonly group: string
  /** Undefined: all. */
  readonly partition: number | undefined
}

export interface Caller {
  readonly user?: string
  /** Undefined: everything is allowed. */
  readonly access: Access | undefined
}

export interface Answer {
  /** Absent: it is done. */
  readonly code?: number
  readonly remark?: string
  readonly fields?: Fields
  readonly body?: Buffer
}

export interface Call {
  readonly services: Services
  readonly command: RemotingCommand
  readonly caller: Caller
  readonly channel: Channel
  /** Address and port of the client. */
  readonly remote: {
    readonly address: string
    readonly port: number
    /** Both, as messages carry them. */
    readonly host: Buffer
  }
  /** Address at which the client reached this broker, as messages carry it. */
  readonly host: Buffer
  /** Aborted when the client has gone, or does not read its answers. */
  readonly gone: AbortSignal
  /** The request takes this many bytes more than it has, until it is answered. */
  readonly charge: (bytes: number) => void
  /** For a handler that returns nothing since its answer comes later, without a promise. */
  readonly reply: (answer: Answer) => void
  readonly fail: (error: unknown) => void
}

const GROUP_FIELDS = ['consumerGroup', 'group', 'groupName']

/** Throws RocketMqError invalidParameter, as do the others. */
export function textField({ command: { fields } }: Pick<Call, 'command'>, name: string): string {
  const value = fields[name]
  if (value !== undefined && GROUP_FIELDS.includes(name) && !fitsKey(value)) {
    throw new RocketMqError(
      'invalidParameter',
      `the custom field <${name}> is too long or has illegal characters`,
    )
  }
  if (value !== undefined) return value
  throw new RocketMqError('invalidParameter', `the custom field <${name}> is null`)
}

/** Throws RocketMqError invalidParameter. */
export function clientIdOf(id: unknown): string {
  if (typeof id === 'string' && id !== '' && id.length <= CLIENT_CHARACTERS_MAX) return id
  const why = `a clientId has 1 to ${CLIENT_CHARACTERS_MAX} characters`
  throw new RocketMqError('invalidParameter', why)
}

/** Absent: `otherwise`; undefined: it must be there. */
export function numberField(call: Pick<Call, 'command'>, name: string, otherwise?: number): number {
  const text = call.command.fields[name]
  if ((text === undefined || text === '') && otherwise !== undefined) return otherwise
  const value = Number(textField(call, name))
  // Clients say so that there is no end.
  if (Number.isInteger(value)) return Math.min(value, Number.MAX_SAFE_INTEGER)
  throw new RocketMqError('invalidParameter', `the custom field <${name}> is no whole number`)
}

/** Throws RocketMqError invalidParameter. */
export function jsonBody<T extends object>({ command: { body } }: Pick<Call, 'command'>): T {
  if (body.length > JSON_BYTES_MAX) {
    throw new RocketMqError('invalidParameter', `the body has more than ${JSON_BYTES_MAX} bytes`)
  }
  try {
    const read: unknown = JSON.parse(body.toString())
    if (typeof read === 'object' && read !== null && isWithin(read, JSON_DEPTH_MAX))
      return read as T
  } catch {
    // It is told below.
  }
  throw new RocketMqError('invalidParameter', 'the body is no JSON object, or too deep')
}

/** Parts of a body are kept, and `JSON.stringify` overflows the stack at a depth that `JSON.parse` takes. */
const JSON_DEPTH_MAX = 32

function isWithin(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return true
  return depth > 0 && Object.values(value).every((inner) => isWithin(inner, depth - 1))
}

export function jsonAnswer(value: unknown): Answer {
  return { body: Buffer.from(JSON.stringify(value)) }
}

/** Says whether the client may write a topic, by the rules as they are when it is asked. */
export function writerOf({ access }: Caller): (topic: string) => boolean {
  return (topic) => access === undefined || access.mayPublish(topic)
}

/** Throws RocketMqError noPermission. */
export function authorize(call: Call, right: 'write' | 'read', topic: string): void {
  const { access } = call.caller
  if (access === undefined) return
  const name = call.services.topics.nameOf(topic)
  if (right === 'write' ? access.mayPublish(name) : access.maySubscribe(name)) return
  call.services.counts.denied++
  throw new RocketMqError('noPermission', `no right to ${right} the topic ${topic}`)
}

/** Rejects with RocketMqError noPermission: an operator has stopped the group. */
export async function authorizeGroup(
  { services }: Pick<Call, 'services'>,
  group: string,
): Promise<void> {
  const { isEnabled } = await services.groups.settings(services, group)
  if (!isEnabled) throw new RocketMqError('noPermission', `the group ${group} may not consume`)
}

/** The part of a call, by Remoting or by gRPC, that says who makes it. */
export interface Attributed extends Pick<Call, 'services'> {
  readonly caller?: Pick<Caller, 'user'> | undefined
  readonly remote: { readonly address: string }
}

export function actorOf({ caller, remote }: Attributed): Actor {
  return { by: caller?.user ?? 'anonymous', from: `rocketmq ${remote.address}` }
}

export function askerOf(
  { self }: Services,
  { address, port }: Pick<Call['remote'], 'address' | 'port'>,
): Asker {
  return { node: self, remote: `${address}:${port}` }
}

/** The shard of the group's offsets. */
export function shardOfGroup({ shards }: Services, group: string): number {
  return shards.shardOf(`group/${group}`)
}
