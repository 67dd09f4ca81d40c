/**
 * Due messages that a full queue has not taken. They wait for it in keys of the shard that scheduled them, so that all other
 * messages and all their other recipients go on. Memory holds one entry for each such queue, and a page for each turn. A message
 * is sent first and forgotten after, as in `scheduled.ts`.
 */
import {
  compareKeys,
  decodeRecordBatch,
  encodeRecordBatch,
  type KeyValue,
  type StorageAdapter,
  scanPage,
} from '@robust/storage-adapters'
import type { Message, SetAside } from '../core/message.ts'
import type { Clock, Timer } from '../core/ports/clock.ts'
import { queueNameOf, tenantOf } from '../core/queues/queue-key.ts'
import type { BoundQueue, QueueTable } from '../core/queues/queue-table.ts'
import { fromRecord, toRecord } from '../core/record.ts'
import { requireCommitted, type ShardWriter } from '../core/shard-writer.ts'
import { decodeJson, encodeJson, rangeOf } from '../core/stored.ts'
import { qualified } from '../core/tenants.ts'
import { bounded } from './queue-keys.ts'

export interface BacklogOptions {
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly clock: Clock
  readonly table: Pick<QueueTable, 'definitionOf'>
  /** Resolves with false if the queue is full. */
  readonly offer: (message: Message, queue: BoundQueue) => Promise<boolean>
  /** Every broker that may own the shard next reads these keys. */
  readonly hasBacklogs: () => boolean
  readonly onError: (error: Error) => void
}

interface Backlog {
  readonly queue: string
  readonly prefix: string
  /** The next page begins here, since storage is slow to pass over deleted keys. Undefined: nothing is left to read. */
  from: string | undefined
}

/** Brokers read backlogs since this version of the links. */
export const BACKLOGS_SINCE = 5

const PREFIX = 'backlog/'
/** It sorts behind every handle. */
const LAST = '~'
const RETRY_MS = 500
/** So many queues are tried at once. */
const TURNS_MAX = 32
const PAGE = 256
const PAGE_BYTES = 256 * 1024

export class Backlogs {
  readonly #options: BacklogOptions
  readonly #byQueue = new Map<string, Backlog>()
  /** These wait for their turn, in order. All others have it. */
  readonly #resting = new Set<Backlog>()
  #timer: Timer | undefined
  #stopped = false

  constructor(options: BacklogOptions) {
    this.#options = options
  }

  /** Reads one key of each queue. Rejects with a StorageError. */
  async load(): Promise<void> {
    const { storage, writer } = this.#options
    const { to } = rangeOf(PREFIX)
    for (let from = PREFIX; ; ) {
      const [first] = await storage.scan({ shard: writer.shard, from, to, limit: 1 })
      if (first === undefined) return
      const [, name = ''] = first.key.split('/')
      const backlog = this.#backlogOf(Buffer.from(name, 'base64url').toString())
      rewind(backlog, first.key)
      from = rangeOf(backlog.prefix).to
    }
  }

  start(): void {
    if (this.#stopped || this.#resting.size === 0) return
    this.#timer ??= this.#options.clock.after(RETRY_MS, () => {
      this.#timer = undefined
      for (const backlog of this.#resting) {
        if (this.#byQueue.size - this.#resting.size >= TURNS_MAX) break
        this.#resting.delete(backlog)
        void this.#takeTurn(backlog)
      }
      this.start()
    })
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  /** The handle of a due message is its place in each backlog, so a next owner that publishes it again adds nothing. */
  setAside(handle: string): SetAside {
    return (message, { shard, queue, knownAt, delayMs }, isFull) => {
      // The message stays scheduled for the next owner.
      if (this.#stopped) return true
      if (!this.#byQueue.has(queue) && !(isFull && this.#options.hasBacklogs())) return false
      const backlog = this.#backlogOf(queue)
      // Exports may lead one message to a queue by several addresses.
      const key = `${backlog.prefix}${handle}/${bounded(message.address)}`
      const id = this.#options.table.definitionOf(queue)?.id
      const record = {
        ...toRecord(message),
        key: encodeJson({ shard, queue, knownAt, delayMs, id }),
      }
      this.#options.writer.put(key, encodeRecordBatch([record], { baseOffset: 0, leaderEpoch: 0 }))
      rewind(backlog, key)
      this.start()
      return true
    }
  }

  /** Stages the removal of what waits for the queues whose qualified names are meant. */
  cancelAll(isMeant: (name: string) => boolean): void {
    for (const { queue, prefix } of this.#byQueue.values()) {
      if (!isMeant(qualified(tenantOf(queue), queueNameOf(queue)))) continue
      this.#options.writer.deleteRange(prefix, rangeOf(prefix).to)
    }
  }

  #backlogOf(queue: string): Backlog {
    let backlog = this.#byQueue.get(queue)
    if (backlog === undefined) {
      const prefix = `${PREFIX}${Buffer.from(queue).toString('base64url')}/`
      backlog = { queue, prefix, from: undefined }
      this.#byQueue.set(queue, backlog)
      this.#resting.add(backlog)
    }
    return backlog
  }

  /** Pages grow while the queue takes them, so a queue that is still full costs one message. */
  async #takeTurn(backlog: Backlog): Promise<void> {
    for (let limit = 1; backlog.from !== undefined; limit = Math.min(4 * limit, PAGE)) {
      const { from } = backlog
      backlog.from = undefined
      try {
        if (await this.#sendPage(backlog, from, limit)) continue
      } catch (error) {
        rewind(backlog, from)
        if (this.#stopped) return
        this.#options.onError(error instanceof Error ? error : new Error(String(error)))
      }
      this.#resting.add(backlog)
      this.start()
      return
    }
    this.#byQueue.delete(backlog.queue)
  }

  /** False: the turn is over. */
  async #sendPage(backlog: Backlog, from: string, limit: number): Promise<boolean> {
    const { writer, storage } = this.#options
    // Storage must have what is staged, and an owner that is one no more must find out.
    writer.probe()
    requireCommitted(await new Promise((resolve) => writer.onCommit(resolve)))
    const range = { shard: writer.shard, from, to: rangeOf(backlog.prefix).to }
    const { entries, next } = await scanPage(storage, { ...range, limit, bytesMax: PAGE_BYTES })
    if (this.#stopped) return false
    const taken = await Promise.all(entries.map((entry) => this.#offer(backlog, entry)))
    if (this.#stopped) return false
    if (next !== undefined) rewind(backlog, next)
    for (const [at, { key }] of entries.entries()) {
      if (taken[at]) writer.delete(key)
      else rewind(backlog, key)
    }
    return !taken.includes(false)
  }

  /** True: the key can go. */
  async #offer(backlog: Backlog, { key, value }: KeyValue): Promise<boolean> {
    const { offer, clock, table, writer } = this.#options
    const [record] = decodeRecordBatch(value)
    if (!record?.key) throw new Error('a message of a backlog names no queue')
    const { id, ...bound } = decodeJson<BoundQueue & { id?: number }>(record.key)
    const known = table.definitionOf(bound.queue)
    // The queue was deleted, and a later one has its name.
    if (known !== undefined && id !== undefined && known.id > id) return true
    // The retention of the queue must not count the time in which it had no room.
    const message = { ...fromRecord(record).message, timestampMs: clock.wallMs() }
    const place = key.slice(backlog.prefix.length)
    const fits = message.payload.length <= (known?.policy.bytesMax ?? Number.POSITIVE_INFINITY)
    if (fits || place.startsWith(LAST)) return offer(message, bound)
    // Not even the empty queue would take it, so it waits behind all others for a higher limit.
    const last = `${backlog.prefix}${LAST}${place}`
    writer.batch(() => {
      writer.put(last, value)
      writer.delete(key)
    })
    rewind(backlog, last)
    return true
  }
}

function rewind(backlog: Backlog, key: string): void {
  if (backlog.from === undefined || compareKeys(key, backlog.from) < 0) backlog.from = key
}
