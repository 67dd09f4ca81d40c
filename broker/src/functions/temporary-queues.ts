/**
 * Queues of one owned shard that go by themselves: with the connection that has them, with their last consumer, or when
 * nobody has used them for a time. Their definitions are keys of the shard, in the commit that others share, and are
 * announced to all brokers, once a turn.
 */
import type { StorageAdapter } from '@robust/storage-adapters'
import { BrokerError } from '../core/errors.ts'
import type { Clock } from '../core/ports/clock.ts'
import {
  announcedQueue,
  definitionText,
  type QueuesChange,
} from '../core/queues/announced-queues.ts'
import type { AnnouncedQueue } from '../core/queues/queue-requests.ts'
import type { KnownQueue } from '../core/queues/queues.ts'
import { requireCommitted, type ShardWriter } from '../core/shard-writer.ts'
import { decodeJson, encodeJson, rangeOf, scanAll } from '../core/stored.ts'
import { dropQueue, temporaryPrefix, temporaryPrefixOf } from './queue-keys.ts'

export interface TemporaryQueuesOptions {
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly clock: Clock
  /** For this broker, at once. */
  readonly apply: (change: QueuesChange) => void
  /** Resolves when all brokers know. */
  readonly announce: (change: QueuesChange) => Promise<void>
  readonly isMember: (node: string, nodeEpoch: number) => boolean
  /** Its messages go, too. `isNew`: this owner has made it. */
  readonly drop: (key: string, isNew: boolean) => void
  readonly onError: (error: Error) => void
}

interface Temporary {
  announced: AnnouncedQueue
  queue: KnownQueue
  /** This owner has made it. */
  readonly isNew: boolean
  /** It has had a consumer. */
  wasConsumed: boolean
  consumers: number
  /** Monotonic, ms. */
  usedAtMs: number
  /** Consumers that are not counted may come again until then. Monotonic, ms. */
  awaitsUntilMs: number
}

interface Stored {
  readonly id: number
  readonly definition: string
  readonly wasConsumed?: true
}

const PREFIX = 'temporary-queue/'
/** Consumers come again within this time after the shard has moved or they lost their broker, or they have gone. */
const REATTACH_MS = 30_000

export class TemporaryQueues {
  readonly #options: TemporaryQueuesOptions
  readonly #queues = new Map<string, Temporary>()
  /** Queues that go when nobody uses them. */
  readonly #idle = new Set<string>()
  /** The changes of this turn; undefined: the queue is gone. */
  #changes = new Map<string, AnnouncedQueue | undefined>()
  #announced: Promise<void> = Promise.resolve()
  #newestId = 0

  constructor(options: TemporaryQueuesOptions) {
    this.#options = options
  }

  async load(): Promise<void> {
    const { storage, writer } = this.#options
    for await (const { key, value } of scanAll(storage, writer.shard, rangeOf(PREFIX))) {
      const { id, definition, wasConsumed = false } = decodeJson<Stored>(value)
      const announced = { queue: key.slice(PREFIX.length), id, definition }
      this.#keep(announced, { isNew: false, wasConsumed })
    }
    this.#dropOrphans()
  }

  /** Logs of queues that the owner before deleted while it read them. */
  #dropOrphans(): void {
    const { writer } = this.#options
    const known = new Set(
      Array.from(this.#queues.values(), ({ queue }) => temporaryPrefix(queue.id)),
    )
    const found = writer.logNames().flatMap((log) => temporaryPrefixOf(log) ?? [])
    for (const prefix of new Set(found)) if (!known.has(prefix)) dropQueue(writer, prefix)
  }

  announced(): AnnouncedQueue[] {
    return Array.from(this.#queues.values(), ({ announced }) => announced)
  }

  /** Resolves when it is stored and every broker knows it. Rejects with BrokerError UNAVAILABLE when the shard is lost. */
  async declare(key: string, definition: string) {
    const known = this.#queues.get(key)
    if (known !== undefined) known.usedAtMs = this.#options.clock.nowMs()
    const { announced } =
      known ??
      this.#keep({ queue: key, id: this.#newId(), definition }, { isNew: true, wasConsumed: false })
    // The one before it may not have been stored yet, or not be known to all.
    if (known === undefined) this.#store(key)
    await this.#told(known === undefined ? announced : undefined)
    return { kind: 'declared', existed: known !== undefined, queue: announced } as const
  }

  /** Does the same as `declare`. False: there is none. */
  async delete(key: string, id: number): Promise<boolean> {
    const isThere = this.#queues.get(key)?.queue.id === id
    if (isThere) this.#remove(key)
    // A request that is repeated waits too: the first one may not have been stored yet.
    await this.#told(undefined)
    return isThere
  }

  /** Does the same as `declare`. Rejects with BrokerError NOT_FOUND, too. */
  async route(key: string, change: { added: readonly string[]; removed: readonly string[] }) {
    const known = this.#queues.get(key)
    if (known === undefined) throw new BrokerError('NOT_FOUND', 'there is no such queue')
    const removed = new Set(change.removed)
    const { routes: before = [] } = known.queue
    const kept = before.filter((route) => !removed.has(route))
    const routes = [...new Set([...kept, ...change.added])]
    if (removed.size === 0 && routes.length === before.length) return this.#told(undefined)
    known.queue = { ...known.queue, routes, version: known.queue.version + 1 }
    known.announced = { ...known.announced, definition: definitionText(known.queue) }
    this.#store(key)
    await this.#told(known.announced)
  }

  /** One without a lifetime has the name now. */
  overruled(key: string): void {
    if (this.#queues.has(key)) this.#remove(key)
  }

  has(key: string): boolean {
    return this.#queues.has(key)
  }

  /** Somebody receives from it, or has other business with it. */
  used(key: string): void {
    const known = this.#queues.get(key)
    if (known !== undefined) known.usedAtMs = this.#options.clock.nowMs()
  }

  /** So many consumers are there now. `isLost`: one has ended without being cancelled. */
  consumed(key: string, consumers: number, isLost: boolean): void {
    const known = this.#queues.get(key)
    if (known === undefined) return
    known.consumers = consumers
    known.usedAtMs = this.#options.clock.nowMs()
    const { untilUnused = false, awaitsLost = false } = known.queue.lifetime ?? {}
    if (!untilUnused) return
    if (isLost && awaitsLost) {
      known.awaitsUntilMs = known.usedAtMs + REATTACH_MS
      this.#idle.add(key)
    }
    if (consumers === 0) {
      // Otherwise `care` removes it, unless a consumer comes.
      if (known.wasConsumed && known.usedAtMs >= known.awaitsUntilMs) this.#remove(key)
      return
    }
    if (known.wasConsumed) return
    known.wasConsumed = true
    this.#store(key)
  }

  /** Removes the queues whose connection was at a broker that is no member any more. */
  checkMembers(): void {
    for (const [key, { queue }] of this.#queues) {
      const { exclusiveTo } = queue.lifetime ?? {}
      if (exclusiveTo === undefined) continue
      const [node = '', nodeEpoch] = exclusiveTo.split('/')
      if (!this.#options.isMember(node, Number(nodeEpoch))) this.#remove(key)
    }
  }

  /** Removes the queues that nobody has used for long. Called every second or so. */
  care(): void {
    const nowMs = this.#options.clock.nowMs()
    for (const key of this.#idle) {
      const known = this.#queues.get(key)
      if (known === undefined || known.consumers > 0) continue
      const { idleMs = Number.POSITIVE_INFINITY, awaitsLost } = known.queue.lifetime ?? {}
      // A subscription is made for a consumer, whose broker may die before it has come.
      const maxMs = known.wasConsumed || awaitsLost ? Math.min(idleMs, REATTACH_MS) : idleMs
      if (nowMs - known.usedAtMs >= maxMs) this.#remove(key)
    }
  }

  #keep(
    announced: AnnouncedQueue,
    { isNew, wasConsumed }: Pick<Temporary, 'isNew' | 'wasConsumed'>,
  ): Temporary {
    const { clock } = this.#options
    const queue = announcedQueue(announced)
    const usedAtMs = clock.nowMs()
    // The consumers of the owner before come one by one, and the first may go before the second is here.
    // That owner may have died before it stored that it had any.
    const { untilUnused, awaitsLost, idleMs } = queue.lifetime ?? {}
    const awaits = untilUnused && !isNew
    const awaitsUntilMs = usedAtMs + (awaits ? REATTACH_MS : 0)
    const known = { announced, queue, isNew, wasConsumed, consumers: 0, usedAtMs, awaitsUntilMs }
    this.#queues.set(announced.queue, known)
    this.#newestId = Math.max(this.#newestId, announced.id)
    if (awaits || awaitsLost || idleMs !== undefined) this.#idle.add(announced.queue)
    return known
  }

  /** In microseconds: more than can be made, so that the next owner gives none of them again. */
  #newId(): number {
    return Math.max(this.#newestId + 1, this.#options.clock.wallMs() * 1_000)
  }

  #store(key: string): void {
    const known = this.#queues.get(key)
    if (known === undefined) return
    const { id, definition } = known.announced
    const stored: Stored = { id, definition, ...(known.wasConsumed && { wasConsumed: true }) }
    this.#options.writer.put(`${PREFIX}${key}`, encodeJson(stored))
  }

  #remove(key: string): void {
    const { writer, apply, drop } = this.#options
    const isNew = this.#queues.get(key)?.isNew === true
    this.#queues.delete(key)
    this.#idle.delete(key)
    writer.batch(() => {
      writer.delete(`${PREFIX}${key}`)
      drop(key, isNew)
    })
    this.#change(key, undefined)
    apply({ added: [], removed: [key] })
    // Peers that hear of it later only send what is not wanted any more.
    this.#announced.catch((error: unknown) => this.#failed(error))
  }

  async #told(announced: AnnouncedQueue | undefined): Promise<void> {
    const { writer, apply } = this.#options
    if (announced !== undefined) {
      this.#change(announced.queue, announced)
      apply({ added: [announced], removed: [] })
    }
    const stored = new Promise<void>((resolve, reject) => {
      writer.onCommit((outcome) => {
        try {
          requireCommitted(outcome)
          resolve()
        } catch (error) {
          reject(error)
        }
      })
    })
    await Promise.all([stored, this.#announced])
  }

  /** Changes of one turn go together. */
  #change(key: string, announced: AnnouncedQueue | undefined): void {
    const { clock, announce } = this.#options
    const isFirst = this.#changes.size === 0
    this.#changes.set(key, announced)
    if (!isFirst) return
    this.#announced = new Promise((resolve, reject) => {
      clock.defer(() => {
        const changes = this.#changes
        this.#changes = new Map()
        const added = [...changes.values()].filter((each) => each !== undefined)
        const removed = [...changes].flatMap(([each, now]) => (now === undefined ? [each] : []))
        announce({ added, removed }).then(resolve, reject)
      })
    })
  }

  #failed(error: unknown): void {
    this.#options.onError(error instanceof Error ? error : new Error(String(error)))
  }
}
