/**
 * A consumer of a stream: reads its topic from where it wants, within its credit. Nothing is taken away, so nothing is
 * settled, and a consumer that comes again says itself where it goes on.
 */
import type { StoredRecord } from '@robust/storage-adapters'
import { BrokerError } from '../errors.ts'
import { SHARD_RETRY_MS_MAX } from '../limits.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { LogPosition } from '../topics/log-reading.ts'
import type { StreamReader } from '../topics/stream-reader.ts'
import type { ConsumeOptions, Drained, QueueConsumer } from './consuming.ts'
import { HEADER, headerOf, readUntrusted } from './headers.ts'
import { queueKey } from './queue-key.ts'
import type { Received } from './queue-requests.ts'
import type { KnownQueue } from './queues.ts'
import { ReadTurns } from './read-turns.ts'

export interface StreamConsumerOptions {
  readonly queue: KnownQueue
  readonly wanted: ConsumeOptions
  readonly reader: StreamReader
  readonly clock: Clock
  readonly onClosed: () => void
}

const READ_BYTES = 256 * 1024
const WAIT_MS = 20_000
const NO_RECEIPT = { level: 0, lease: { epoch: 0, number: 0 } }

export class StreamConsumer implements QueueConsumer {
  readonly #options: StreamConsumerOptions
  readonly #turns: ReadTurns
  #credit: number
  #from: LogPosition
  /** Read, and not given out yet. */
  #records: readonly StoredRecord[] = []
  #at = 0
  #isPaused = false
  #isDraining = false
  /** The last read has left records in the stream. */
  #hasMore = false
  #isClosed = false
  #reading: AbortController | undefined
  #retry: Timer | undefined

  constructor(options: StreamConsumerOptions) {
    const { credit, settled, needsCredit = false, from = { kind: 'end' } } = options.wanted
    this.#options = options
    this.#turns = options.wanted.turns ?? new ReadTurns(options.clock, () => false)
    this.#credit = settled && !needsCredit ? Number.POSITIVE_INFINITY : credit
    this.#from = from
  }

  /** `key`: of a queue. */
  isOf(key: string): boolean {
    const { tenant, name } = this.#options.queue
    return queueKey(tenant, name) === key
  }

  get queueId(): number {
    return this.#options.queue.id
  }

  /** Resolves when the first record to come is certain. Rejects with BrokerError: NOT_FOUND, UNAVAILABLE. */
  async open(): Promise<this> {
    const { reader, queue, clock } = this.#options
    const { firstOffset } = await reader.read(queue, { from: this.#from, bytesMax: 0, waitMs: 0 })
    const { from } = this.#options.wanted
    // Offsets may be asked for that are still to come.
    const at = from?.kind === 'offset' ? Math.max(from.at, firstOffset) : firstOffset
    this.#from = { kind: 'offset', at }
    clock.defer(() => this.#run())
    return this
  }

  addCredit(credit: number): void {
    this.#credit += credit
    this.#run()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#run()
  }

  /** All within the credit that is committed now, also while it is paused. */
  async drain(): Promise<Drained> {
    this.#stopReading()
    this.#isDraining = true
    try {
      this.#deliver()
      while (this.#credit > 0 && !this.#isClosed) {
        await this.#turns.run(() => this.#fetch(0)).catch((error: unknown) => this.#waitOut(error))
        if (!this.#hasMore) break
      }
    } finally {
      this.#isDraining = false
    }
    this.#credit = 0
    return { ready: this.#records.length - this.#at }
  }

  /** A drain outlasts a move of the shard, as a queue's does: its client would never hear of its end otherwise. */
  #waitOut(error: unknown): Promise<void> {
    if (!(error instanceof BrokerError)) throw error
    this.#hasMore = true
    return new Promise((resolve) => this.#options.clock.after(SHARD_RETRY_MS_MAX, resolve))
  }

  /** Whatever becomes of a message, it stays in the stream. */
  settle(_messages: unknown, _outcome: unknown, stored?: () => void): void {
    // Credit is given by `addCredit`.
    stored?.()
  }

  cancel(): Promise<void> {
    this.close()
    return Promise.resolve()
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#stopReading()
    this.#options.onClosed()
  }

  /** The stream is gone. */
  deleted(): void {
    if (this.#isClosed) return
    this.close()
    this.#options.wanted.onEnd('deleted')
  }

  #run(): void {
    this.#deliver()
    const isDone = this.#credit <= 0 || this.#isPaused || this.#isDraining || this.#isClosed
    if (isDone || this.#reading !== undefined || this.#retry !== undefined) return
    const reading = new AbortController()
    this.#reading = reading
    this.#read(reading).then(
      () => this.#run(),
      (error: unknown) => this.#failed(error, reading),
    )
  }

  async #read(reading: AbortController): Promise<void> {
    const { signal } = reading
    await (this.#turns.poll(() => this.#fetch(WAIT_MS, signal)) ?? this.#readInTurn(signal))
    if (this.#reading === reading) this.#reading = undefined
  }

  /** Waits for records without getting them, since all consumers of a connection may wait for the same. */
  async #readInTurn(signal: AbortSignal): Promise<void> {
    const { reader, queue } = this.#options
    if (!this.#hasMore)
      await reader.read(queue, { from: this.#from, bytesMax: 0, waitMs: WAIT_MS }, signal)
    await this.#turns.run(async () => {
      if (!signal.aborted) await this.#fetch(0, signal)
    })
  }

  async #fetch(waitMs: number, signal?: AbortSignal): Promise<void> {
    if (this.#isClosed || this.#isHeldUp) return
    const { reader, queue } = this.#options
    const read = await reader.read(
      queue,
      { from: this.#from, bytesMax: READ_BYTES, waitMs },
      signal,
    )
    if (signal?.aborted === true) return
    this.#hasMore = read.firstOffset < read.nextOffset && read.nextOffset < read.endOffset
    this.#take(read.batches, read.nextOffset)
    this.#deliver()
  }

  get #isHeldUp(): boolean {
    return this.#isPaused && !this.#isDraining
  }

  /** The shard moves, or the topic is gone, of which the queue hears as well. */
  #failed(error: unknown, reading: AbortController): void {
    // Another read may have taken its place, and a third beside that one would replace its records.
    if (reading.signal.aborted) return
    this.#reading = undefined
    if (!(error instanceof BrokerError)) throw error
    this.#retry = this.#options.clock.after(SHARD_RETRY_MS_MAX, () => {
      this.#retry = undefined
      this.#run()
    })
  }

  #stopReading(): void {
    const reading = this.#reading
    this.#reading = undefined
    reading?.abort()
    this.#retry?.cancel()
    this.#retry = undefined
  }

  #take(batches: readonly Uint8Array[], nextOffset: number): void {
    const from = 'at' in this.#from ? this.#from.at : 0
    const { reader, queue } = this.#options
    this.#records = reader.recordsIn(queue, batches).filter(({ offset }) => offset >= from)
    this.#at = 0
    this.#from = { kind: 'offset', at: nextOffset }
  }

  #deliver(): void {
    const { matches, onMessage } = this.#options.wanted
    while (this.#credit > 0 && !this.#isHeldUp && !this.#isClosed) {
      const stored = this.#records[this.#at]
      if (stored === undefined) return
      const record = withKeyHeader(stored)
      this.#at++
      if (this.#at === this.#records.length) {
        // A consumer without credit would keep them for ever.
        this.#records = []
        this.#at = 0
      }
      if (matches !== undefined && !readUntrusted(record, matches)) continue
      this.#credit--
      onMessage(this.#received(record))
    }
  }

  #received(record: StoredRecord): Received {
    const { id, name } = this.#options.queue
    const { offset } = record
    const receipt = { queueId: id, queue: name, offset, ...NO_RECEIPT }
    return { receipt, record, sequence: offset, deliveries: 1, firstDeliveredAtMs: 0 }
  }
}

/** Consumers of queues know a key as a header. A message that had none was given its address as key. */
function withKeyHeader(record: StoredRecord): StoredRecord {
  const { key, headers } = record
  if (key === null) return record
  const address = headerOf(record, HEADER.address)
  if (address !== undefined && Buffer.compare(address, key) === 0) return record
  return { ...record, headers: [...headers, ['key', key]] }
}
