/**
 * The queues of one owned shard, opened when they are first used. They begin when the shard is opened, their timers
 * and tasks with them, and end when it is given up. Long, and one idea: what a shard does with its queues.
 */
import type { NewRecord, StorageAdapter } from '@robust/storage-adapters'
import { BrokerError } from '../core/errors.ts'
import type { Message } from '../core/message.ts'
import type { Clock, Timer } from '../core/ports/clock.ts'
import type { QueuesChange, ShardEpoch } from '../core/queues/announced-queues.ts'
import type { ConsumerAddress } from '../core/queues/consume-requests.ts'
import { HEADER, textHeader, withHeaders } from '../core/queues/headers.ts'
import {
  type HostedQueues,
  newQueueCounts,
  type QueueCounts,
  type QueuePlace,
  type QueueUsage,
} from '../core/queues/hosted-queues.ts'
import type { QueueCall } from '../core/queues/queue-call.ts'
import type { QueueDefinition } from '../core/queues/queue-policy.ts'
import type {
  AnnouncedQueue,
  DefineRequest,
  QueueReply,
  QueueRequest,
  Received,
} from '../core/queues/queue-requests.ts'
import type { BoundQueue } from '../core/queues/queue-table.ts'
import type { ShardChange } from '../core/router.ts'
import type { AppendOutcome, ShardWriter } from '../core/shard-writer.ts'
import { unqualified } from '../core/tenants.ts'
import { type CommitResources, Commits } from './commits.ts'
import { CountChanges } from './count-changes.ts'
import type { Forward, RouteLetter } from './departures.ts'
import type { MemoryBudget } from './priority-log.ts'
import { PushConsumers } from './push-consumers.ts'
import { oldestAtMs, Queue } from './queue.ts'
import {
  dropQueue,
  isDropped,
  queuePrefix,
  stateKey,
  storedQueueIds,
  temporaryPrefix,
} from './queue-keys.ts'
import type { ValuesOf } from './selection.ts'
import { TemporaryQueues } from './temporary-queues.ts'
import type { PreparedMessage } from './transactions.ts'

/** Everything that the queues of all shards of a broker share. */
export interface QueueResources extends CommitResources {
  readonly definitionOf: (queue: string) => QueueDefinition | undefined
  /** Keys of the queues that live on the shard, as far as they are known. */
  readonly queuesOf: (shard: number) => Iterable<string>
  /** Ids of queues that lived on the shard and were deleted, for certain. */
  readonly deletedOf: (shard: number) => Iterable<number>
  /** Nothing is left of it: it need not be known any more that it was deleted. */
  readonly forgetDeleted: (id: number) => void
  /** Undefined: definitions are known up to the version. Else resolves with whether they became so in time. */
  readonly reached: (version: number) => Promise<boolean> | undefined
  /** Makes the record that a queue keeps of a message, with the headers that all protocols understand. */
  readonly recordOf: (message: Message) => NewRecord
  /** For messages that are not stored. */
  readonly memory: MemoryBudget
  /** The record with what was left in its properties until somebody reads it. */
  readonly readable?: (record: NewRecord) => NewRecord
  /** Values that selectors compare, with the types that the publisher gave them. */
  readonly valuesOf?: ValuesOf
  /** It may be lost with the owner of the queue. */
  readonly isTransient: (message: Message) => boolean
  readonly forward: Forward
  readonly routeLetter: RouteLetter
  readonly random: () => number
  /** The counts of the queue of this id, for as long as the process lives: they go on when the shard comes back. */
  readonly countsOf: (id: number) => QueueCounts
  readonly check: (queue: string, prepared: PreparedMessage) => void
  /** This broker is certainly a member, so the shard has not gone to another one unnoticed. */
  readonly hasLease: () => boolean
  /** Deletes a queue that nobody uses. */
  readonly remove: (queue: string) => Promise<void>
  /** To a consumer, wherever its connection is. Called for each message: it must only queue. */
  readonly push: (to: ConsumerAddress, message: Received) => void
  /** Whether this registration of a broker is a member of the cluster. */
  readonly isMember: (node: string, nodeEpoch: number) => boolean
  /** Queues with a lifetime, to this broker's table. */
  readonly apply: (owner: ShardEpoch, change: QueuesChange) => void
}

export interface QueueShardOptions extends QueueResources {
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly clock: Clock
  /** Tells every broker, this one included, and resolves when all know. */
  readonly announce: (change: ShardChange) => Promise<void>
  readonly onError: (error: Error) => void
}

const CARE_MS = 1_000
/** A queue that was to be deleted and is still there after so long goes on. */
const RETIRED_MS = 10_000
/** Brokers tell a new owner of their consumers within this time, also if their first try has failed. */
const CONSUMERS_KNOWN_MS = 3_000
/** Queues that are opened at once when the shard begins. */
const OPENINGS_MAX = 8
/** How long the next owner leaves to consumers what they had, and of how many messages a queue may do so. */
const HANDED_OVER_MS = 30_000
const HANDED_OVER_MAX = 20_000
/** Brokers that have not heard of the deletion may still have something for it. */
const FORGET_MS = 60_000

const EMPTY = { ready: 0, inFlight: 0, delayed: 0, bytes: 0, oldestAgeMs: 0, consumers: 0 }

type RetireRequest = Extract<QueueRequest, { kind: 'retire' }>

export class QueueShard implements HostedQueues {
  readonly changes = new CountChanges()
  readonly #options: QueueShardOptions
  readonly #queues = new Map<string, Promise<Queue>>()
  readonly #opened = new Map<string, Queue>()
  readonly #consumers = new Map<Queue, PushConsumers>()
  /** Queues of which nothing is stored. They stay closed until they are used, since an open one costs some 12 KB. */
  readonly #unused = new Set<string>()
  /** Ids of the lasting queues that storage had when it was asked. It is asked once: only an open queue writes. */
  #stored: Promise<ReadonlySet<number> | undefined> | undefined
  /** Ids of the lasting queues that were opened here, and so may have been stored since. */
  readonly #everOpened = new Set<number>()
  /** Ids of deleted queues of which nothing is left. */
  readonly #dropped = new Set<number>()
  /** Queues that go when they are idle: since when they are; monotonic, ms. */
  readonly #usedAtMs = new Map<string, number>()
  /** About to be deleted. */
  readonly #retired = new Set<Queue>()
  readonly #temporary: TemporaryQueues
  readonly #commits: Commits
  #timer: Timer | undefined
  #startedAtMs = 0
  /** The queues that were there when this owner began. */
  #inherited: readonly string[] = []
  #stopped = false

  constructor(options: QueueShardOptions) {
    this.#options = options
    const { writer, apply, announce } = options
    this.#commits = new Commits({ ...options, open: (name) => this.open(name) })
    this.#temporary = new TemporaryQueues({
      ...options,
      apply: (change) => apply(writer, change),
      announce: (queues) => announce({ reset: false, added: [], removed: [], queues }),
      drop: (key, isNew) => this.#dropTemporary(key, isNew),
    })
  }

  async load(): Promise<void> {
    await Promise.all([this.#temporary.load(), this.#commits.load()])
  }

  announced(): readonly AnnouncedQueue[] {
    return this.#temporary.announced()
  }

  /** Leases, delays and tasks go on: everything that is stored is opened. */
  start(): void {
    this.#startedAtMs = this.#options.clock.nowMs()
    this.#commits.start()
    this.#dropDeleted()
    this.#inherited = [...this.#options.queuesOf(this.#options.writer.shard)]
    void this.#beginAll([...this.#inherited])
    this.#schedule()
  }

  /** Rejects with BrokerError NOT_FOUND, or with a StorageError, and may be asked again then. */
  open(name: string): Promise<Queue> {
    if (this.#stopped) return Promise.reject(moved())
    const definition = this.#options.definitionOf(name)
    if (definition === undefined) {
      return Promise.reject(new BrokerError('NOT_FOUND', `there is no queue ${name}`))
    }
    this.#unused.delete(name)
    const known = this.#opened.get(name)
    if (known !== undefined && known.id !== definition.id) this.#forget(known)
    let queue = this.#queues.get(name)
    if (queue === undefined) {
      queue = this.#load(name, definition)
      this.#queues.set(name, queue)
      const forget = (): void => {
        if (this.#queues.get(name) === queue) this.#queues.delete(name)
      }
      queue.catch(forget)
    }
    return queue
  }

  async handle(
    { queue: name, knownAt, request }: QueueCall,
    signal?: AbortSignal,
  ): Promise<QueueReply> {
    if (this.#stopped) throw moved()
    if (request.kind === 'declare' || request.kind === 'delete' || request.kind === 'route') {
      return this.#define(name, request)
    }
    if (request.kind === 'commit') {
      const ending = await this.#commits.commit(request.id, request.plan)
      // Brokers of the version before take it for a refusal.
      if (ending === 'overtaken') return { kind: 'settled', outcomes: ['stale'] }
      return { kind: 'done', existed: ending === 'accepted' }
    }
    if (request.kind === 'figures' && this.#unused.has(name))
      return { kind: 'figures', figures: EMPTY }
    const queue = await this.#find(name, knownAt)
    // Whoever is told figures that are gone again before the next round has to hear of that too.
    if (request.kind === 'figures')
      return queue.handle(request).finally(() => this.changes.look(queue))
    if (request.kind === 'retire') return this.#retire(queue, request)
    if (this.#retired.has(queue) && isNew(request)) throw moved()
    if (isTaking(request)) {
      this.#temporary.used(name)
      this.#usedAtMs.delete(name)
    }
    if (request.kind !== 'consume') return queue.handle(request, signal)
    const consumed = await this.#consumers.get(queue)?.handle(request.consume)
    if (consumed === undefined) throw moved()
    return { kind: 'consumed', consumed }
  }

  #retire(queue: Queue, { ifEmpty, ifUnused }: RetireRequest): QueueReply {
    const { ready, length } = queue.store
    if (ifUnused && this.#consumers.get(queue)?.isUsed) {
      return { kind: 'retired', outcome: 'in-use', ready }
    }
    if (ifEmpty && length > 0) return { kind: 'retired', outcome: 'not-empty', ready }
    const isEarly = this.#options.clock.nowMs() < this.#startedAtMs + CONSUMERS_KNOWN_MS
    // The broker asks again, and by then the consumers of the owner before are here.
    if (ifUnused && isEarly && this.#inherited.includes(queue.name)) throw moved()
    this.#retired.add(queue)
    this.#options.clock.after(RETIRED_MS, () => this.#retired.delete(queue))
    return { kind: 'retired', outcome: 'done', ready }
  }

  async #define(name: string, request: DefineRequest): Promise<QueueReply> {
    if (request.kind === 'delete') {
      return { kind: 'done', existed: await this.#temporary.delete(name, request.id) }
    }
    if (request.kind === 'route') {
      await this.#temporary.route(name, request)
      return { kind: 'done', existed: true }
    }
    const known = this.#options.definitionOf(name)
    const isTaken = known !== undefined && known.isTemporary !== true
    if (isTaken) return { kind: 'declared', existed: true, queue: undefined }
    return this.#temporary.declare(name, request.definition)
  }

  append(place: QueuePlace, message: Message, done: (outcome: AppendOutcome) => void): void {
    const { queue: name, knownAt, delayMs = 0, stamp } = place
    const put = (queue: Queue): void => {
      // Whoever publishes tries again, and finds that the queue is gone, or open again.
      if (this.#retired.has(queue)) {
        done('lost')
        return
      }
      const { repeats } = queue.store
      const isRepeat = stamp !== undefined && repeats.has(stamp)
      const isThere = isRepeat && repeats.hasSurely(stamp)
      if (!isThere && delayMs === 0 && this.#holds(queue, message)) {
        if (stamp !== undefined) repeats.add(stamp)
        done('committed')
        return
      }
      if (isRepeat) {
        // The first one may still be on its way to storage.
        this.#options.writer.onCommit(done)
        return
      }
      const record = this.#recordFor(queue, message)
      queue.append(delayMs === 0 ? record : delayed(record, delayMs), done, stamp)
    }
    const queue = this.#current(name)
    if (queue !== undefined && this.#options.reached(knownAt) === undefined) {
      put(queue)
      return
    }
    this.#find(name, knownAt).then(put, (error: unknown) => {
      if (!(error instanceof BrokerError)) this.#failed(error)
      // A queue that was deleted meanwhile wants nothing any more.
      const isGone = error instanceof BrokerError && error.code === 'NOT_FOUND'
      done(isGone ? 'committed' : 'lost')
    })
  }

  hold(
    { queue: name, knownAt, delayMs = 0 }: Omit<BoundQueue, 'shard'>,
    message: Message,
  ): boolean {
    const queue = delayMs === 0 ? this.#current(name) : undefined
    if (queue === undefined || this.#retired.has(queue)) return false
    return this.#options.reached(knownAt) === undefined && this.#holds(queue, message)
  }

  #holds(queue: Queue, message: Message): boolean {
    const { isTransient, recordOf } = this.#options
    return queue.mayHold && isTransient(message) && queue.hold(recordOf(message))
  }

  changed(name: string): void {
    if (this.#stopped) return
    this.#unused.delete(name)
    const definition = this.#options.definitionOf(name)
    if (definition?.isTemporary !== true) {
      this.#dropDeleted()
      if (definition !== undefined) this.#temporary.overruled(name)
    }
    const queue = this.#opened.get(name)
    if (queue !== undefined && queue.id !== definition?.id) this.#forget(queue)
    if (definition === undefined) return
    // Most that go by themselves are used soon, by whoever made them, or never.
    if (queue === undefined && definition.isTemporary !== true) void this.#begin(name)
    else queue?.wake()
  }

  *names(): Iterable<string> {
    for (const name of this.#opened.keys()) if (!this.#temporary.has(name)) yield name
    yield* this.#unused
  }

  async usage(name: string): Promise<QueueUsage | undefined> {
    if (this.#unused.has(name)) {
      return {
        queue: name,
        ready: 0,
        inFlight: 0,
        delayed: 0,
        oldestAtMs: undefined,
        counts: newQueueCounts(),
      }
    }
    const queue = this.#opened.get(name)
    if (queue === undefined) return undefined
    const { store, counts } = queue
    const { ready, leased: inFlight, delayed } = store
    const oldest = await oldestAtMs(store).catch(() => undefined)
    return { queue: name, ready, inFlight, delayed, oldestAtMs: oldest, counts }
  }

  get counts(): { readonly queues: number; readonly consumers: number } {
    let consumers = 0
    for (const { receivers } of this.#opened.values()) consumers += receivers.consumers.size
    return { queues: this.#opened.size, consumers }
  }

  checkMembers(): void {
    this.#temporary.checkMembers()
    for (const consumers of this.#consumers.values()) consumers.checkMembers()
  }

  /** Messages that consumers have stay theirs. */
  flush(): void {
    const untilMs = this.#options.clock.wallMs() + HANDED_OVER_MS
    for (const [{ store }, consumers] of this.#consumers) {
      consumers.flush()
      store.handOver(untilMs, HANDED_OVER_MAX)
    }
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#commits.stop()
    for (const queue of this.#opened.values()) queue.stop()
  }

  /** A few at a time, so that a queue that is asked for meanwhile does not wait behind all of them. */
  async #beginAll(names: string[]): Promise<void> {
    const beginSome = async (): Promise<void> => {
      for (let name = names.shift(); name !== undefined; name = names.shift()) {
        await this.#begin(name)
      }
    }
    for (let at = 0; at < OPENINGS_MAX; at++) void beginSome()
  }

  /** Opens the queue if it may have timers or tasks of its own. */
  async #begin(name: string): Promise<void> {
    const { definitionOf } = this.#options
    const definition = definitionOf(name)
    if (definition === undefined || this.#stopped) return
    const { id, isTemporary = false, policy } = definition
    const mayStayClosed = !isTemporary && policy.idleMs === undefined
    try {
      const mustOpen = !mayStayClosed || (await this.#mayBeStored(id))
      if (mustOpen) await this.open(name)
      else if (definitionOf(name)?.id === id && !this.#queues.has(name)) this.#unused.add(name)
    } catch (error) {
      if (!(error instanceof BrokerError)) this.#failed(error)
    }
  }

  /** Shards open while the metadata still comes in, so most queues are heard of one by one, and must not cost a read each. */
  async #mayBeStored(id: number): Promise<boolean> {
    const { storage, writer } = this.#options
    // If this fails, storage is asked about each queue.
    this.#stored ??= storedQueueIds(storage, writer.shard).catch(() => undefined)
    const stored = await this.#stored
    if (stored !== undefined) return stored.has(id) || this.#everOpened.has(id)
    return (await storage.get(writer.shard, stateKey(queuePrefix(id)))) !== undefined
  }

  /** The open queue, if its definition is still the same. */
  #current(name: string): Queue | undefined {
    const queue = this.#opened.get(name)
    return queue?.id === this.#options.definitionOf(name)?.id ? queue : undefined
  }

  async #find(name: string, knownAt: number): Promise<Queue> {
    const news = this.#options.reached(knownAt)
    if (news !== undefined && !(await news)) {
      throw new BrokerError('UNAVAILABLE', 'the definition of the queue has not arrived')
    }
    return this.#current(name) ?? this.open(name)
  }

  /** In an ordered queue messages of one address follow each other, unless they say otherwise. */
  #recordFor({ store }: Queue, message: Message): NewRecord {
    const record = this.#options.recordOf(message)
    const isOrdered = store.policy.order === 'group'
    if (!isOrdered || textHeader(record, HEADER.group) !== undefined) return record
    return withHeaders(record, { [HEADER.group]: unqualified(message.address) })
  }

  async #load(name: string, { id, isTemporary = false }: QueueDefinition): Promise<Queue> {
    const { definitionOf, writer } = this.#options
    const prefix = isTemporary ? temporaryPrefix(id) : queuePrefix(id)
    // The owner before knew that it was deleted.
    if (isDropped(writer, prefix)) throw moved()
    if (!isTemporary) this.#everOpened.add(id)
    let definition = definitionOf(name)
    const queue = new Queue({
      ...this.#options,
      id,
      name,
      prefix,
      counts: isTemporary ? newQueueCounts() : this.#options.countsOf(id),
      policy: () => {
        const now = definitionOf(name)
        if (now?.id === id) definition = now
        if (definition === undefined) throw new Error(`queue ${name} has no definition`)
        return definition.policy
      },
    })
    try {
      await queue.load()
      // Deleted or made anew while it was read.
      if (this.#stopped || definitionOf(name)?.id !== id) throw moved()
    } catch (error) {
      queue.stop()
      // It may have begun to give back what was leased.
      if (this.#dropped.has(id)) this.#drop(queue)
      if (isTemporary && !this.#stopped && definitionOf(name)?.id !== id) queue.store.drop()
      throw error
    }
    const { clock, push, isMember } = this.#options
    const consumers = new PushConsumers({
      queue,
      epoch: writer.epoch,
      push,
      isMember,
      clock,
      onCount: (count, isLost) => {
        this.#usedAtMs.delete(name)
        this.#temporary.consumed(name, count, isLost)
      },
    })
    consumers.restore()
    this.#opened.set(name, queue)
    this.#consumers.set(queue, consumers)
    consumers.checkMembers()
    return queue
  }

  #forget(queue: Queue): void {
    queue.stop()
    this.#consumers.delete(queue)
    if (this.#opened.get(queue.name) !== queue) return
    this.#opened.delete(queue.name)
    this.#queues.delete(queue.name)
    this.#usedAtMs.delete(queue.name)
  }

  /** Staged with the deletion of its definition. */
  #dropTemporary(name: string, isNew: boolean): void {
    const queue = this.#opened.get(name)
    if (queue !== undefined) {
      queue.store.drop()
      this.#forget(queue)
      return
    }
    // The memory of a queue that is being read is counted after that, and one that nobody has asked for has none.
    const { writer, definitionOf } = this.#options
    const definition = isNew || this.#queues.has(name) ? undefined : definitionOf(name)
    if (definition?.isTemporary === true) dropQueue(writer, temporaryPrefix(definition.id))
  }

  #drop(queue: Queue): void {
    queue.store.discard()
    dropQueue(this.#options.writer, queuePrefix(queue.id))
  }

  /** The data of a queue goes only when it is certain that this very queue was deleted. */
  #dropDeleted(): void {
    const { deletedOf, writer, clock, forgetDeleted } = this.#options
    for (const id of deletedOf(writer.shard)) {
      if (this.#dropped.has(id)) continue
      this.#dropped.add(id)
      this.#everOpened.delete(id)
      for (const queue of this.#opened.values()) {
        if (queue.id !== id) continue
        queue.store.discard()
        this.#forget(queue)
      }
      dropQueue(writer, queuePrefix(id))
      writer.onCommit((outcome) => {
        if (outcome === 'lost') return
        clock.after(FORGET_MS, () => {
          this.#dropped.delete(id)
          if (!this.#stopped) forgetDeleted(id)
        })
      })
    }
  }

  #schedule(): void {
    if (this.#stopped) return
    this.#timer = this.#options.clock.nextRound(CARE_MS, () => {
      const nowMs = this.#options.clock.nowMs()
      for (const queue of this.#opened.values()) {
        queue.traffic.sample(nowMs)
        this.changes.look(queue)
        if (queue.isBusy) void queue.maintain().catch((error: unknown) => this.#failed(error))
      }
      this.#temporary.care()
      this.#removeIdle()
      this.#schedule()
    })
  }

  /** By their policies. The time begins anew with each owner. */
  #removeIdle(): void {
    const nowMs = this.#options.clock.nowMs()
    for (const [name, { store, receivers }] of this.#opened) {
      const { idleMs } = store.policy
      if (idleMs === undefined || receivers.consumers.count > 0) {
        if (this.#usedAtMs.size > 0) this.#usedAtMs.delete(name)
        continue
      }
      const sinceMs = this.#usedAtMs.get(name) ?? nowMs
      this.#usedAtMs.set(name, sinceMs)
      // No fence stops this deletion, and after a pause the queue may be in use at its next owner.
      if (nowMs - sinceMs < idleMs || !this.#options.hasLease()) continue
      this.#usedAtMs.delete(name)
      this.#options.remove(name).catch((error: unknown) => this.#failed(error))
    }
  }

  #failed(error: unknown): void {
    if (this.#stopped) return
    this.#options.onError(error instanceof Error ? error : new Error(String(error)))
  }
}

/** Counted from when the message was published, however long its way was. */
function delayed(record: NewRecord, delayMs: number): NewRecord {
  return withHeaders(record, { [HEADER.deliverAt]: String(record.timestamp + delayMs) })
}

function moved(): BrokerError {
  return new BrokerError('UNAVAILABLE', 'the queue has moved')
}

/** It brings messages, or consumers. */
function isNew(request: QueueRequest): boolean {
  if (request.kind === 'consume') return request.consume.consumers.some(({ attach }) => attach)
  return request.kind === 'send' || request.kind === 'prepare'
}

/** Somebody looks for messages, without being a consumer. */
function isTaking(request: QueueRequest): boolean {
  if (request.kind === 'consume') {
    return request.consume.consumers.some(({ isDraining }) => isDraining)
  }
  return request.kind === 'receive'
}
