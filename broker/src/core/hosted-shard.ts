/** A shard that this broker owns: its writer and what lives on it, opened, served and closed together. */
import type { StorageAdapter } from '@robust/storage-adapters'
import type { ClaimShard } from './claims.ts'
import { BrokerError } from './errors.ts'
import type { HostedGroups } from './groups/hosted-groups.ts'
import { RETAINED_PAGE_BYTES } from './limits.ts'
import type { LogShard } from './logs/log-shard.ts'
import type { Message } from './message.ts'
import type { Clock } from './ports/clock.ts'
import type { Destination } from './ports/peers.ts'
import type { HostedQueues } from './queues/hosted-queues.ts'
import type { RetainedShard } from './retained-shard.ts'
import type { ShardChange } from './router.ts'
import type { HostedSchedule } from './schedule.ts'
import type { SessionShard } from './sessions/session-shard.ts'
import { type ShardReply, type ShardRequest, UNKNOWN_REQUEST } from './shard-requests.ts'
import type { AppendOutcome, ShardWriter } from './shard-writer.ts'
import type { LogFanOut } from './topics/log-fan-out.ts'
import { readLog } from './topics/log-reading.ts'
import type { TransactionCoordinator } from './transactions/transaction-coordinator.ts'
import type { TransactionParticipant } from './transactions/transaction-participant.ts'
import type { TransactionCall } from './transactions/transaction-requests.ts'

export interface HostedShard {
  readonly shard: number
  readonly epoch: number
  readonly writer: ShardWriter
  readonly sessions: SessionShard
  readonly groups: HostedGroups
  readonly schedule: HostedSchedule
  readonly retained: RetainedShard
  readonly claims: ClaimShard
  readonly logs: LogShard
  readonly queues: HostedQueues
  readonly transactions: HostedTransactions
  readonly relays: LogFanOut
}

/** Everything that other brokers know of a shard from its owner. */
export function announcedBy({ sessions, groups, queues }: HostedShard): ShardChange {
  return {
    reset: true,
    added: [...sessions.filters(), ...groups.groups()],
    removed: [],
    queues: { added: queues.announced(), removed: [] },
  }
}

export interface HostedTransactions {
  readonly coordinator: TransactionCoordinator
  readonly participant: TransactionParticipant
}

/** Something that lives on a shard for as long as this broker owns it. */
interface ShardPart {
  /** It is not called on a shard without keys and logs. Rejects with a StorageError. */
  load?(): Promise<void>
  start?(): void
  /** Members of the cluster have changed. */
  checkMembers?(): void
  /** Stages what is only in memory, for an orderly hand-over. */
  flush?(): void
  stop?(): void
}

/** The parts begin and end with their shard, in this order. A new kind of part is one more entry. */
function partsOf(hosted: HostedShard): readonly ShardPart[] {
  const { sessions, groups, schedule, queues, retained, claims, transactions, relays } = hosted
  const { coordinator, participant } = transactions
  const stored = [sessions, groups, schedule, queues, retained, claims, coordinator, relays]
  // The writer has loaded its sweeper before anything else.
  const { sweeper } = hosted.writer
  return [
    ...stored,
    participant,
    hosted.logs,
    { start: () => sweeper.start(), stop: () => sweeper.stop() },
  ]
}

/** Rejects with a StorageError. */
export async function loadParts(hosted: HostedShard, storage: StorageAdapter): Promise<void> {
  // Most shards of a small cluster are empty, and one look saves a dozen.
  const keys = await storage.scan({ shard: hosted.shard, from: '', to: '', limit: 1 })
  if (keys.length === 0 && hosted.writer.logNames().length === 0) return
  await Promise.all(partsOf(hosted).map((part) => part.load?.()))
}

export function startParts(hosted: HostedShard): void {
  checkMembers(hosted)
  for (const part of partsOf(hosted)) part.start?.()
}

/** Members of the cluster have changed. */
export function checkMembers(hosted: HostedShard): void {
  for (const part of partsOf(hosted)) part.checkMembers?.()
}

/** `isHandedOver`: the next owner is to find in storage what is only in memory. */
export function stopParts(hosted: HostedShard, isHandedOver = false): void {
  for (const part of partsOf(hosted)) {
    if (isHandedOver) part.flush?.()
    part.stop?.()
  }
}

/** Answers for what a protocol keeps on the shard. */
export type AnswerService = (
  hosted: HostedShard,
  body: Uint8Array,
  signal: AbortSignal | undefined,
) => Promise<Uint8Array>

/** The shards that this broker serves now. */
export class HostedShards {
  readonly #shards = new Map<number, HostedShard>()
  /** By the name that calls give. */
  readonly services = new Map<string, AnswerService>()
  /** A shard is granted to this broker, and not here yet. The host that opens shards sets this. */
  isLoading = (): boolean => false

  get size(): number {
    return this.#shards.size
  }

  get(shard: number): HostedShard | undefined {
    return this.#shards.get(shard)
  }

  all(): IterableIterator<HostedShard> {
    return this.#shards.values()
  }

  add(hosted: HostedShard): void {
    this.#shards.set(hosted.shard, hosted)
  }

  remove(shard: number): void {
    this.#shards.delete(shard)
  }
}

/** `done` runs when the message is durable on the shard. False: the shard is not served here. */
export function appendTo(
  hosted: HostedShard | undefined,
  entry: { readonly message: Message; readonly place: Destination },
  done: (outcome: AppendOutcome) => void,
): boolean {
  if (hosted === undefined || hosted.writer.lost) return false
  const { message, place } = entry
  switch (place.kind) {
    case 'sessions':
      hosted.sessions.append(message, done)
      return true
    case 'groups':
      hosted.groups.append(message, done)
      return true
    case 'retained':
      hosted.retained.store(message, done)
      return true
    case 'log':
      hosted.logs.keep(place, message, done)
      return true
    case 'queue':
      hosted.queues.append(place, message, done)
      return true
    default:
      return place satisfies never
  }
}

export interface AnswerOptions {
  readonly request: ShardRequest
  readonly clock: Clock
  /** The caller has given up. */
  readonly signal?: AbortSignal | undefined
}

export async function answer(
  hosted: HostedShards,
  shard: number,
  options: AnswerOptions,
): Promise<ShardReply> {
  const target = hosted.get(shard)
  if (target === undefined || target.writer.lost) return { status: 'not-owner' }
  try {
    return await dispatch(hosted, target, options)
  } catch (error) {
    if (error instanceof BrokerError) {
      if (error.code === 'TAKEN_OVER') return { status: 'taken-over' }
      if (error.code === 'UNAVAILABLE') {
        // The last commit of a lost writer may have been stored.
        const { lost } = target.writer
        return lost ? { status: 'failed', detail: error.message } : { status: 'not-owner' }
      }
      if (error.code === 'NOT_FOUND') return { status: 'not-found', detail: error.message }
      return { status: 'refused', detail: error.message }
    }
    return { status: 'failed', detail: error instanceof Error ? error.message : String(error) }
  }
}

/** Answers what needs no waiting; undefined: it has to be asked with `answer`. Throws BrokerError. */
export function answerNow(
  hosted: HostedShards,
  shard: number,
  request: ShardRequest,
): Extract<ShardReply, { status: 'ok' }> | undefined {
  const target = hosted.get(shard)
  if (target === undefined || target.writer.lost) return undefined
  const { sessions } = target
  switch (request.kind) {
    case 'start':
      sessions.startPushing(request.to)
      return DONE
    case 'retained':
      return request.shards.every((each) => retainsNone(hosted.get(each), request.filter))
        ? NOTHING_RETAINED
        : undefined
    case 'detach':
      return sessions.detachNow(request.detach) ? DONE : undefined
    default:
      return undefined
  }
}

const DONE = { status: 'ok' } as const
function retainsNone(shard: HostedShard | undefined, filter: string): boolean {
  return shard !== undefined && !shard.writer.lost && !shard.retained.has(filter)
}

const NOTHING_RETAINED = { status: 'ok', retained: [] } as const

async function dispatch(
  hosted: HostedShards,
  target: HostedShard,
  options: AnswerOptions,
): Promise<ShardReply> {
  const { request } = options
  const { sessions, groups } = target
  switch (request.kind) {
    case 'attach':
      return { status: 'ok', attached: await sessions.attach(request.attach) }
    case 'reattach':
      return { status: (await sessions.reattach(request.reattach)) ? 'ok' : 'taken-over' }
    case 'start':
      sessions.startPushing(request.to)
      return { status: 'ok' }
    case 'detach':
      await sessions.detach(request.detach)
      return { status: 'ok' }
    case 'subscribe':
      return { status: 'ok', existed: await sessions.subscribe(request.to, request.subscriptions) }
    case 'unsubscribe':
      return { status: 'ok', existed: await sessions.unsubscribe(request.to, request.filters) }
    case 'incoming':
      await sessions.noteIncoming(request.to, request.packetId, request.token)
      return { status: 'ok' }
    case 'release':
      await sessions.release(request.to, request.offsets)
      return { status: 'ok', released: request.offsets.length }
    case 'enqueue':
      await sessions.enqueue(request.to, request.messages)
      return { status: 'ok' }
    case 'schedule':
      return { status: 'ok', scheduled: await target.schedule.schedule(request.schedule) }
    case 'unschedule':
      return {
        status: 'ok',
        existed: [await target.schedule.cancel(request.handle, request.address)],
      }
    case 'join':
      await groups.join(request.member)
      return { status: 'ok' }
    case 'leave':
      await groups.leave(request.leave)
      return { status: 'ok' }
    case 'settle':
      await groups.settle(request.settle)
      return { status: 'ok' }
    case 'queue':
      return { status: 'ok', queue: await target.queues.handle(request.call, options.signal) }
    case 'transaction':
      return answerTransaction(target, request.call)
    case 'read':
      return { status: 'ok', read: await readLog(target.logs, request.read, options) }
    case 'service': {
      const service = hosted.services.get(request.name)
      if (service === undefined) return { status: 'refused', detail: UNKNOWN_REQUEST }
      return { status: 'ok', service: await service(target, request.body, options.signal) }
    }
    case 'holds':
      return { status: 'ok', existed: [sessions.holds(request.session, request.filter)] }
    case 'claim':
      return { status: 'ok', holder: await target.claims.claim(request.claim) }
    case 'retained':
      return findRetained(hosted, request, options.clock.wallMs())
    default:
      return request satisfies never
  }
}

async function answerTransaction(
  { transactions }: HostedShard,
  call: TransactionCall,
): Promise<ShardReply> {
  if (call.kind === 'join') {
    return { status: 'ok', transaction: await transactions.coordinator.join(call.id, call.join) }
  }
  await transactions.participant.end(call.end)
  return { status: 'ok' }
}

async function findRetained(
  hosted: HostedShards,
  request: Extract<ShardRequest, { kind: 'retained' }>,
  nowMs: number,
): Promise<ShardReply> {
  const retained: Message[] = []
  let bytesMax = RETAINED_PAGE_BYTES
  let after = request.after
  for (const [index, shard] of request.shards.entries()) {
    const target = hosted.get(shard)
    if (target === undefined || target.writer.lost) return { status: 'not-owner' }
    const found = await target.retained.find(request.filter, { after, bytesMax, nowMs })
    retained.push(...found.messages)
    bytesMax -= found.bytes
    const shards = request.shards.slice(index)
    if (found.next !== undefined)
      return { status: 'ok', retained, next: { shards, after: found.next } }
    after = ''
    const rest = shards.slice(1)
    if (bytesMax <= 0 && rest.length > 0) {
      return { status: 'ok', retained, next: { shards: rest, after } }
    }
  }
  return { status: 'ok', retained }
}
