/**
 * Queues of the whole cluster: definitions by the metadata, requests by the owners. It hides which broker owns a queue,
 * that owners change, and that news takes its time.
 */
import { BrokerError } from '../errors.ts'
import { SHARD_WAIT_MS } from '../limits.ts'
import { type Actor, type Attributable, actingAs, type RecordAction } from '../ports/audit.ts'
import type { Clock } from '../ports/clock.ts'
import type { ShardClient } from '../shard-client.ts'
import { shardOf } from '../shard-hash.ts'
import type { StoragePressure } from '../storage-pressure.ts'
import type { TenantLimits } from '../tenant-limits.ts'
import type { StreamReader } from '../topics/stream-reader.ts'
import { announcedQueue, type Defined, definitionText } from './announced-queues.ts'
import { DEFAULT_TENANT, queueKey, queueNameOf, tenantOf } from './queue-key.ts'
import { DEFAULT_QUEUE_POLICY } from './queue-policy.ts'
import {
  BROKER_ATTEMPT,
  type DefineRequest,
  type QueueReply,
  type QueueRequest,
  type Received,
  type Settlement,
} from './queue-requests.ts'
import { knownAtOf, type QueueTable } from './queue-table.ts'
import type { AskOptions, KnownQueue, QueueChange, QueueRoutes, Queues } from './queues.ts'
import type { Stamps } from './stamps.ts'

export type QueueContent = Pick<
  KnownQueue,
  'tenant' | 'name' | 'policy' | 'bindings' | 'dialects' | 'stream'
>

/** The store of queue definitions. Rejects with BrokerError: REFUSED, UNAVAILABLE (the outcome is unknown then). */
export interface QueueDefinitions extends Attributable<QueueDefinitions> {
  /** Resolves with the new version, which is known everywhere then; undefined: another version is there. */
  put(content: QueueContent, expectedVersion: number): Promise<number | undefined>
  /** Does the same as `put`. The messages of the queue go. */
  remove(queue: KnownQueue): Promise<number | undefined>
  /** Resolves when what is known of it here is as new as what is kept. */
  refresh(tenant: string, name: string): Promise<void>
  /** Resolves when every broker knows this version, or has had its time. Never rejects. */
  knownEverywhere(version: number): Promise<void>
}

export interface QueueClientOptions {
  readonly table: QueueTable
  readonly definitions: QueueDefinitions
  readonly shards: ShardClient
  readonly reader: StreamReader
  readonly directory: { readonly shardCount: number }
  readonly clock: Clock
  readonly pressure: StoragePressure
  readonly stamps: Stamps
  readonly audit?: RecordAction | undefined
  readonly actor?: Actor
  readonly limits?: TenantLimits | undefined
  /** All queues are known: else one that is not may be there. */
  readonly isComplete: () => boolean
  /** Never the same twice. */
  readonly newId: () => string
}

/** Changes of others that come first, one after the other. */
const TRIES_MAX = 20
/** The Placement Center checks other names, but never sees that of a temporary queue. */
const NAME_CHARACTERS_MAX = 4_096

export class QueueClient implements Queues, QueueRoutes {
  readonly #options: QueueClientOptions

  constructor(options: QueueClientOptions) {
    this.#options = options
  }

  as(actor: Actor): QueueClient {
    const definitions = actingAs(this.#options.definitions, actor)
    return new QueueClient({ ...this.#options, definitions, actor })
  }

  get(name: string, tenant = DEFAULT_TENANT): KnownQueue | undefined {
    return this.#options.table.get(tenant, name)
  }

  list(tenant = DEFAULT_TENANT): readonly KnownQueue[] {
    return [...this.#options.table.list(tenant)].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  create(name: string, change: QueueChange, tenant = DEFAULT_TENANT) {
    const { limits, table } = this.#options
    const create = () => this.#create(name, change, tenant)
    const existing = () => table.list(tenant)
    return limits?.creating({ tenant, kind: 'queue', name, existing }, create) ?? create()
  }

  async #create(name: string, change: QueueChange, tenant: string) {
    const fresh = { tenant, name, policy: DEFAULT_QUEUE_POLICY, bindings: [], dialects: {} }
    const content = changed(fresh, change)
    const { lifetime } = change
    if (lifetime !== undefined) return this.#declare({ ...content, version: 1, lifetime })
    return this.#insist({ tenant, name }, async () => {
      const known = this.get(name, tenant)
      if (known !== undefined) {
        await this.knownEverywhere(known)
        return { queue: known, existed: true }
      }
      const version = await this.#options.definitions.put(content, 0)
      if (version === undefined) return undefined
      const queue = this.get(name, tenant)
      // Deleted again by somebody else is as good as made.
      return { queue: queue ?? { ...content, id: version, version }, existed: false }
    })
  }

  async knownEverywhere({ lifetime, version }: KnownQueue): Promise<void> {
    // A queue with a lifetime is not in the metadata.
    if (lifetime === undefined) await this.#options.definitions.knownEverywhere(version)
  }

  /** By the owner of its shard: no metadata knows of it. */
  #declare(content: QueueContent & Defined): Promise<{ queue: KnownQueue; existed: boolean }> {
    const { tenant, name } = content
    if (name.length > NAME_CHARACTERS_MAX) throw new BrokerError('REFUSED', 'the name is too long')
    const definition = definitionText(content)
    return this.#insist({ tenant, name }, async () => {
      const known = this.get(name, tenant)
      // One that goes when it is not used is used by this.
      if (known !== undefined && known.lifetime?.idleMs === undefined) {
        return { queue: known, existed: true }
      }
      const reply = await this.#define({ tenant, name }, { kind: 'declare', definition })
      if (reply.kind !== 'declared')
        throw new BrokerError('UNAVAILABLE', 'the owner gave no answer')
      const { queue: announced, existed } = reply
      // One that is in the metadata, which is news to this broker.
      if (announced === undefined) return undefined
      return { queue: this.get(name, tenant) ?? announcedQueue(announced), existed }
    })
  }

  async changeRoutes(
    name: string,
    { added = [], removed = [] }: { added?: readonly string[]; removed?: readonly string[] },
    tenant = DEFAULT_TENANT,
  ): Promise<void> {
    const known = this.#known(name, tenant)
    if (known.lifetime === undefined) throw new BrokerError('REFUSED', 'the queue has no lifetime')
    await this.#define(known, { kind: 'route', added, removed })
  }

  #define(
    { tenant, name }: Pick<KnownQueue, 'tenant' | 'name'>,
    request: DefineRequest,
  ): Promise<QueueReply> {
    const asked = { request: () => request, waitMs: SHARD_WAIT_MS, signal: undefined }
    return this.#call({ tenant, name, version: 0, lifetime: undefined }, asked)
  }

  change(name: string, change: (queue: KnownQueue) => QueueChange, tenant = DEFAULT_TENANT) {
    return this.#insist({ tenant, name }, async () => {
      const known = this.#known(name, tenant)
      if (known.lifetime !== undefined) {
        throw new BrokerError('REFUSED', 'a queue that goes by itself stays as it was made')
      }
      const content = changed(known, change(known))
      const version = await this.#options.definitions.put(content, known.version)
      return version === undefined ? undefined : { ...known, ...content, version }
    })
  }

  delete(name: string, tenant = DEFAULT_TENANT, id = this.get(name, tenant)?.id): Promise<boolean> {
    // An owner announces a deletion before it has stored it, and the next owner may have the queue again.
    if (id !== undefined && this.get(name, tenant) === undefined && this.#options.isComplete())
      return this.#deleteAtOwner({ tenant, name, id })
    return this.#insist({ tenant, name }, async () => {
      const known = this.get(name, tenant)
      if (known === undefined && this.#options.isComplete()) return false
      if (known === undefined) throw this.#missing(name)
      if (known.id !== id) return true
      if (known.lifetime !== undefined) return this.#deleteAtOwner(known)
      return (await this.#options.definitions.remove(known)) === undefined ? undefined : true
    })
  }

  async #deleteAtOwner(queue: Pick<KnownQueue, 'tenant' | 'name' | 'id'>): Promise<boolean> {
    const reply = await this.#define(queue, { kind: 'delete', id: queue.id })
    return reply.kind === 'done' && reply.existed
  }

  async ask(name: string, request: QueueRequest, options: AskOptions = {}): Promise<QueueReply> {
    const { tenant = DEFAULT_TENANT } = options
    const known = this.#known(name, tenant)
    const recording = this.#record(known, request)
    // Other requests must not lose their turn by waiting.
    if (recording !== undefined) await recording
    if (request.kind === 'send') {
      const stamp = this.#options.stamps.next(queueKey(tenant, name), request.records.length)
      return this.#ask(
        known,
        { kind: 'send', records: request.records, reserved: request.reserved, stamp },
        options,
      )
    }
    const isRedrive = request.kind === 'redrive' && request.redrive.kind === 'start'
    const to = isRedrive ? request.redrive.to : undefined
    if (!isRedrive || to === undefined) return this.#askAndName(known, request, options)
    const redrive = { ...request.redrive, to: queueKey(tenant, to) }
    return this.#askAndName(known, { kind: 'redrive', redrive }, options)
  }

  /** Purges and redrives are administrative, unless the queue is temporary. */
  #record(
    { tenant, name, lifetime }: KnownQueue,
    request: QueueRequest,
  ): Promise<void> | undefined {
    const { audit, actor } = this.#options
    if (actor === undefined || lifetime !== undefined) return undefined
    const subject = `queue ${tenant}/${name}`
    if (request.kind === 'purge' || request.kind === 'clear')
      return audit?.(actor, 'purge', subject)
    if (request.kind === 'redrive' && request.redrive.kind !== 'list')
      return audit?.(actor, `${request.redrive.kind} redrive`, subject)
    return undefined
  }

  /** Asks a queue of any tenant by its key. Rejects as `ask` does. */
  async askKey(key: string, request: QueueRequest): Promise<QueueReply> {
    const known = this.#options.table.knownOf(key)
    // A plan is for the shard of the key, whether or not a queue has that name.
    if (request.kind === 'commit' && (known === undefined || known.stream !== undefined)) {
      if (this.#options.pressure.refuses()) throw new BrokerError('REFUSED', 'storage is full')
      const place = {
        tenant: tenantOf(key),
        name: queueNameOf(key),
        version: 0,
        lifetime: undefined,
      }
      return this.#call(place, { request: () => request, waitMs: SHARD_WAIT_MS, signal: undefined })
    }
    if (known === undefined) throw this.#missing(key)
    return this.#ask(known, request, {})
  }

  async #askAndName(known: KnownQueue, request: QueueRequest, options: AskOptions) {
    const reply = await this.#ask(known, request, options)
    if (reply.kind !== 'redrives') return reply
    const tasks = reply.tasks.map((task) => ({ ...task, to: task.to && queueNameOf(task.to) }))
    return { ...reply, tasks }
  }

  async #ask(known: KnownQueue, request: QueueRequest, options: AskOptions): Promise<QueueReply> {
    if (known.stream !== undefined && request.kind !== 'retire')
      return this.#askStream(known, request)
    if (request.kind === 'receive') return this.#receive(known, request, options)
    const adds = request.kind === 'send' || request.kind === 'prepare' || request.kind === 'commit'
    if (adds && this.#options.pressure.refuses())
      throw new BrokerError('REFUSED', 'storage is full')
    const { waitMs = SHARD_WAIT_MS } = options
    if (request.kind === 'purge' || request.kind === 'clear')
      return this.#empty(known, request, waitMs)
    if (
      request.kind === 'settle' &&
      request.settlements.some(({ action }) => action.kind === 'extend')
    )
      return this.#extend(known, request.settlements, waitMs)
    return this.#call(known, { request: () => request, waitMs, signal: undefined })
  }

  /** A later try must not empty the next queue of that name. */
  #empty(known: KnownQueue, emptying: QueueRequest, waitMs: number): Promise<QueueReply> {
    const { name, tenant, id } = known
    const request = (): QueueRequest => {
      if ((this.get(name, tenant)?.id ?? id) !== id) throw this.#missing(name)
      return emptying
    }
    return this.#call(known, { request, waitMs, signal: undefined })
  }

  /** A try without an answer may have ended a lease, and the next lease of that message is somebody else's. */
  async #extend(
    known: KnownQueue,
    asked: readonly Settlement[],
    waitMs: number,
  ): Promise<QueueReply> {
    let settlements = asked
    const onUnknown = (): void => {
      settlements = asked.map(({ receipt, action }) => {
        return {
          receipt,
          action: action.kind === 'extend' ? { ...action, anyLease: false } : action,
        }
      })
    }
    const request = (): QueueRequest => ({ kind: 'settle', settlements })
    const reply = await this.#call(known, { request, waitMs, signal: undefined, onUnknown })
    if (settlements === asked || reply.kind !== 'settled') return reply
    const outcomes = reply.outcomes.map((outcome, at) => {
      const action = asked[at]?.action
      return action?.kind === 'extend' && action.leaseMs === 0 ? 'done' : outcome
    })
    return { kind: 'settled', outcomes }
  }

  /** Nobody takes messages out of a stream, and they come into it by an exchange. */
  async #askStream(known: KnownQueue, { kind }: QueueRequest): Promise<QueueReply> {
    if (kind !== 'figures') {
      throw new BrokerError('REFUSED', `${known.name} is a stream: it does not know ${kind}`)
    }
    const wanted = { from: { kind: 'end' }, bytesMax: 0, waitMs: 0 } as const
    const { startOffset, endOffset } = await this.#options.reader.read(known, wanted)
    const none = { inFlight: 0, delayed: 0, bytes: 0, oldestAgeMs: 0, consumers: 0 }
    return { kind: 'figures', figures: { ...none, ready: endOffset - startOffset } }
  }

  /**
   * Waits at the owner; when that changes, at the next one for the rest of the time. Over a stream that broke it is asked
   * under the same name again, so that what was on the way is given once more.
   */
  async #receive(
    known: KnownQueue,
    request: Extract<QueueRequest, { kind: 'receive' }>,
    { waitMs = SHARD_WAIT_MS, signal }: AskOptions,
  ): Promise<QueueReply> {
    if (signal?.aborted === true) return NOTHING
    const { clock, newId } = this.#options
    const untilMs = clock.nowMs() + request.waitMs
    let own: string | undefined
    const attemptOf = (isHere: boolean): string | undefined => {
      if (request.attempt !== undefined || isHere) return request.attempt
      own ??= `${BROKER_ATTEMPT}${newId()}`
      return own
    }
    const answered = this.#call(known, {
      request: (isHere) => ({
        ...request,
        waitMs: Math.max(0, untilMs - clock.nowMs()),
        attempt: attemptOf(isHere),
      }),
      waitMs: waitMs + request.waitMs,
      signal,
    })
    return signal === undefined ? answered : this.#unlessGivenUp(known, answered, signal)
  }

  #unlessGivenUp(known: KnownQueue, answered: Promise<QueueReply>, signal: AbortSignal) {
    return new Promise<QueueReply>((resolve, reject) => {
      const giveUp = (): void => {
        resolve(NOTHING)
        // Messages that were found in the meantime are for others.
        answered.then(
          (reply) => {
            if (reply.kind === 'received') this.#release(known, reply.messages)
          },
          () => undefined,
        )
      }
      signal.addEventListener('abort', giveUp, { once: true })
      answered.then(resolve, reject).finally(() => signal.removeEventListener('abort', giveUp))
    })
  }

  #release(known: KnownQueue, messages: readonly Received[]): void {
    if (messages.length === 0) return
    const action = { kind: 'release', delayMs: 0, failed: false } as const
    const settlements = messages.map(({ receipt }) => ({ receipt, action }))
    // Else their leases end by themselves.
    this.#ask(known, { kind: 'settle', settlements }, {}).catch(() => undefined)
  }

  async #call(
    { tenant, name, ...before }: Pick<KnownQueue, 'tenant' | 'name' | 'version' | 'lifetime'>,
    asked: {
      readonly request: (isHere: boolean) => QueueRequest
      readonly waitMs: number
      readonly signal: AbortSignal | undefined
      readonly onUnknown?: () => void
    },
  ): Promise<QueueReply> {
    const { shards, directory } = this.#options
    const queue = queueKey(tenant, name)
    const { waitMs, signal, onUnknown } = asked
    const { queue: reply } = await shards.ask(shardOf('queue', queue, directory.shardCount), {
      request: (isHere) => {
        const knownAt = knownAtOf(this.get(name, tenant) ?? before)
        return { kind: 'queue', call: { queue, knownAt, request: asked.request(isHere) } }
      },
      waitMs,
      signal,
      onUnknown,
    })
    if (reply === undefined) throw new BrokerError('UNAVAILABLE', 'the owner gave no answer')
    return reply
  }

  #known(name: string, tenant: string): KnownQueue {
    const known = this.get(name, tenant)
    if (known === undefined) throw this.#missing(name)
    return known
  }

  #missing(name: string): BrokerError {
    return this.#options.isComplete()
      ? new BrokerError('NOT_FOUND', `there is no queue ${name}`)
      : new BrokerError('UNAVAILABLE', 'the metadata is being loaded')
  }

  /** Until it is decided by what is there now. */
  async #insist<T>(
    { tenant, name }: Pick<KnownQueue, 'tenant' | 'name'>,
    attempt: () => Promise<T | undefined>,
  ): Promise<T> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const done = await attempt()
      if (done !== undefined) return done
      await this.#options.definitions.refresh(tenant, name)
    }
    throw new BrokerError('UNAVAILABLE', 'others change the queue all the time')
  }
}

const NOTHING: QueueReply = { kind: 'received', messages: [], overLimit: false }

function changed(content: QueueContent, change: QueueChange): QueueContent {
  const { tenant, name, policy, bindings, dialects, stream = change.stream } = content
  return {
    tenant,
    name,
    policy: { ...policy, ...change.policy },
    bindings: change.bindings ?? bindings,
    dialects: { ...dialects, ...change.dialects },
    ...(stream && { stream }),
  }
}
