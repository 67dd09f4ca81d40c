/** Queues at their owners: messages are appended, read and looked for by time. A queue is a partition of a topic. */
import { BrokerError } from '../../../core/errors.ts'
import type { Clock } from '../../../core/ports/clock.ts'
import { HEADER, recordBytes, textHeader } from '../../../core/queues/headers.ts'
import type { OwnedShard } from '../../../core/shard-services.ts'
import {
  type AppendFault,
  type NewRecord,
  RecordReader,
  type StoredRecord,
  type Topic,
  type TopicLogs,
} from '../../../core/topics/topic-logs.ts'
import { type StoredMessage, storedBytes, writeStored } from '../codec/stored-message.ts'
import type { Filter, Filters } from '../filters.ts'
import {
  ANSWER_BYTES_MAX,
  FILTERED_MAX,
  FRESH_BYTES_MAX,
  PULL_BYTES,
  SEARCH_MS_MAX,
  SHOWN_BODY_BYTES_MAX,
} from '../limits.ts'
import { type MessageContent, propertyOf, toContent, toRecord, toStored } from '../mapping.ts'
import type { Asker, Pacer } from '../pacer.ts'
import { PROPERTY } from '../packets.ts'
import type { Answering } from './calls.ts'

interface Queue {
  /** Id. */
  readonly topic: string
  readonly partition: number
}

interface Reading extends Queue {
  readonly asker?: Asker
}

/** A message on its way to the owner: its body is among the plain bytes. */
export interface SentContent extends Omit<MessageContent, 'body' | 'bornHost'> {
  /** Hexadecimal. */
  readonly host: string
  readonly bytes: number
}

export interface PullAsked extends Reading {
  readonly offset: number
  readonly messagesMax: number
  /** How long it waits for a message when there is none. */
  readonly waitMs: number
  /** Undefined: every message. */
  readonly filter: Filter | undefined
  /** Hexadecimal: that of the broker that the client asks. */
  readonly host: string
  /** Messages with a larger body are passed over; absent: none is. */
  readonly bodyBytesMax?: number
}

interface Ends {
  readonly start: number
  readonly end: number
}

/** `found`: there are messages; `filtered`: ask again at once. `moved`: the offset is outside the queue. */
export interface PullTold extends Ends {
  readonly outcome: 'found' | 'none' | 'filtered' | 'moved'
  readonly next: number
  readonly messages: number
}

export interface PartitionCalls {
  readonly append: {
    readonly asked: Queue & { readonly messages: readonly SentContent[] }
    readonly told: { readonly offset: number } | { readonly fault: AppendFault }
  }
  readonly pull: { readonly asked: PullAsked; readonly told: PullTold }
  readonly ends: {
    /** `withTimes`: the log is looked into for them. */
    readonly asked: Queue & { readonly withTimes?: boolean }
    /** `isFresh`: it has little, and all that it ever had. */
    readonly told: Ends & {
      readonly isFresh: boolean
      readonly firstMs: number
      readonly lastMs: number
    }
  }
  /** Messages with a property of this value, one of those that a space parts, which were stored within the time. */
  readonly find: {
    readonly asked: Reading & {
      readonly property: string
      readonly value: string
      readonly fromMs: number
      readonly toMs: number
      readonly messagesMax: number
      readonly host: string
    }
    readonly told: { readonly count: number }
  }
  /** One message with everything that its producer has said. */
  readonly message: {
    /** `isTimeOnly`: the message itself is left out. */
    readonly asked: Reading & { readonly offset: number; readonly isTimeOnly?: boolean }
    readonly told: { readonly content: SentContent | null; readonly storedMs: number }
  }
  readonly offsetAt: {
    readonly asked: Queue & { readonly timestamp: number }
    readonly told: { readonly offset: number }
  }
}

export interface PartitionsOptions {
  readonly topics: TopicLogs
  readonly clock: Clock
  readonly filters: Filters
  readonly pacer: Pacer
}

type Readers = Map<string, RecordReader>

/** On one shard: each keeps the batch that it has opened last. */
const READERS_MAX = 256
/** Only tools search, and they come over Remoting. */
const SHOWN = { bodyBytesMax: SHOWN_BODY_BYTES_MAX }

export class Partitions implements Pick<Answering, keyof PartitionCalls> {
  readonly #options: PartitionsOptions
  readonly #readers = new WeakMap<OwnedShard, Readers>()

  constructor(options: PartitionsOptions) {
    this.#options = options
  }

  /** The queue, when it is open and served here: then nothing has to be waited for. */
  now(at: OwnedShard, { id }: Pick<Topic, 'id'>, partition: number): RecordReader | undefined {
    const reader = this.#readers.get(at)?.get(`${id}/${partition}`)
    return reader?.served.isServed === true ? reader : undefined
  }

  /** Rejects with BrokerError UNAVAILABLE. */
  async open(at: OwnedShard, { topic: id, partition }: Queue): Promise<RecordReader> {
    const readers = this.#readers.get(at) ?? new Map<string, RecordReader>()
    this.#readers.set(at, readers)
    const key = `${id}/${partition}`
    const known = readers.get(key)
    if (known?.served.isServed === true) return known
    const topic = this.#options.topics.byId(id)
    const served = topic && (await this.#options.topics.serve(topic, partition))
    // The shard may have come back meanwhile. Its log would then keep a message without what the caller stages beside it.
    if (served === undefined || at.isLost)
      throw new BrokerError('UNAVAILABLE', 'the queue is not served here')
    const reader = new RecordReader(served)
    const [oldest] = readers.keys()
    if (oldest !== undefined && readers.size >= READERS_MAX) readers.delete(oldest)
    readers.set(key, reader)
    return reader
  }

  readonly append: Answering['append'] = async ({ messages, ...queue }, { at, bytes }) => {
    const { served } = await this.open(at, queue)
    const nowMs = this.#options.clock.wallMs()
    let from = 0
    const records = messages.map((content) => {
      const body = bytes.subarray(from, from + content.bytes)
      const record = toRecord(contentOf(content, body), nowMs)
      from += body.length
      return record
    })
    if (messages[0]?.token !== undefined) return appendOnce(served, records)
    return new Promise((resolve) => appendAll(served, records, resolve))
  }

  readonly pull: Answering['pull'] = async (asked, { at, signal }) => {
    const { clock, pacer } = this.#options
    const reader = await this.open(at, asked)
    const { served } = reader
    const topic = this.#options.topics.byId(asked.topic)?.name ?? ''
    const untilMs = clock.nowMs() + asked.waitMs
    let next = asked.offset
    let lookedAt = 0
    for (;;) {
      // A reader may be beyond the stable offset: a new owner finds a transaction open until its marker is written again.
      if (next < served.startOffset || next > served.endOffset) {
        return { ...endsOf(served), outcome: 'moved', next: served.startOffset, messages: 0 }
      }
      const growth = watch((tell) => [served.onGrowth(tell)], signal)
      const before = next
      const nothing = { matching: [], next, lookedAt: 0 }
      const look = async () => (signal?.aborted ? nothing : this.#look(reader, before, asked))
      const found =
        next >= served.stableOffset
          ? nothing
          : await pacer
              .run(asked.asker, look, ({ matching }) => bytesIn(matching))
              .catch(growth.fail)
      const ends = endsOf(served)
      next = found.next
      lookedAt += found.lookedAt
      if (found.matching.length > 0) {
        growth.stop()
        const all = stored(found.matching, { ...asked, topic })
        const messages = countInAnswer(all, storedBytes)
        const bytes = encodeMessages(all.slice(0, messages))
        next = all[messages]?.queueOffset ?? next
        return { ...ends, outcome: 'found', next, messages, bytes }
      }
      const isLate = clock.nowMs() >= untilMs || signal?.aborted === true
      const hasMore = next < served.stableOffset && next > before
      if (isLate || lookedAt >= FILTERED_MAX) {
        growth.stop()
        return { ...ends, outcome: hasMore ? 'filtered' : 'none', next, messages: 0 }
      }
      if (hasMore) growth.stop()
      else await growth.within(untilMs - clock.nowMs(), clock)
      if (!served.isServed) throw new BrokerError('UNAVAILABLE', 'the queue has another owner')
    }
  }

  async #look(reader: RecordReader, from: number, asked: PullAsked) {
    const { filter, messagesMax } = asked
    const recordsMax = filter === undefined ? messagesMax : Math.max(messagesMax, FILTERED_MAX / 16)
    const { records, next } = await reader.read(from, { bytesMax: PULL_BYTES, recordsMax })
    const matches = filter && this.#options.filters.matcher(filter)
    const matching: StoredRecord[] = []
    for (const record of records) {
      if (matches?.(record) === false) continue
      if (matching.length === messagesMax) {
        return { matching, next: record.offset, lookedAt: records.length }
      }
      if (isTooLarge(record, asked)) passOverLarge(reader.served, record)
      else matching.push(record)
    }
    return { matching, next, lookedAt: records.length }
  }

  readonly ends: Answering['ends'] = async ({ withTimes = false, ...queue }, { at }) => {
    const reader = await this.open(at, queue)
    const { startOffset: start, stableOffset: end, bytes } = reader.served
    const isFresh = start === 0 && bytes <= FRESH_BYTES_MAX
    if (!withTimes) return { start, end, isFresh, firstMs: -1, lastMs: -1 }
    const { records } = await reader.read(start, { bytesMax: 1, recordsMax: 1 })
    const last = await reader.served.newest()
    const firstMs = records[0]?.timestamp ?? -1
    return { start, end, isFresh, firstMs, lastMs: last?.timestamp ?? -1 }
  }

  readonly find: Answering['find'] = (asked, context) => {
    const { pacer, clock } = this.#options
    const untilMs = clock.nowMs() + SEARCH_MS_MAX
    const isOver = () => context.signal?.aborted === true || clock.nowMs() > untilMs
    const search = () => this.#search(context.at, asked, isOver)
    return pacer.run(asked.asker, search, ({ bytes }) => bytes.length)
  }

  async #search(at: OwnedShard, asked: PartitionCalls['find']['asked'], isOver: () => boolean) {
    const { property, value, fromMs, toMs, messagesMax } = asked
    const reader = new RecordReader((await this.open(at, asked)).served)
    const topic = this.#options.topics.byId(asked.topic)?.name ?? ''
    const found: StoredRecord[] = []
    const how = { bytesMax: PULL_BYTES, recordsMax: FILTERED_MAX }
    let next = (await reader.served.offsetForTime(fromMs))?.offset ?? Number.MAX_SAFE_INTEGER
    for (;;) {
      if (property !== PROPERTY.tags) next = await reader.served.nextWithKey(next, value)
      if (next >= reader.served.stableOffset || found.length >= messagesMax || isOver()) break
      const { records, next: after } = await reader.read(next, how)
      for (const record of records) {
        const isThen = record.timestamp >= fromMs && record.timestamp <= toMs
        if (!isThen || !isNamed(record, asked)) continue
        if (isTooLarge(record, SHOWN)) passOverLarge(reader.served, record)
        else found.push(record)
      }
      if (after <= next || (records.at(-1)?.timestamp ?? 0) > toMs) break
      next = after
    }
    const all = stored(found.slice(0, messagesMax), { ...asked, topic })
    const count = countInAnswer(all, storedBytes)
    return { count, bytes: encodeMessages(all.slice(0, count)) }
  }

  readonly message: Answering['message'] = async ({ offset, isTimeOnly, ...queue }, { at }) => {
    const reader = await this.open(at, queue)
    const read = async () => (await reader.read(offset, { bytesMax: 1, recordsMax: 1 })).records
    const [record] = await this.#options.pacer.run(queue.asker, read, bytesIn)
    if (record?.offset !== offset) return { content: null, storedMs: 0 }
    if (isTimeOnly === true) return { content: null, storedMs: record.timestamp }
    const { content, body } = sentOf(toContent(record))
    return { content, storedMs: record.timestamp, bytes: body }
  }

  readonly offsetAt: Answering['offsetAt'] = async ({ timestamp, ...queue }, { at }) => {
    const { served } = await this.open(at, queue)
    const found = await served.offsetForTime(timestamp)
    return { offset: found?.offset ?? served.stableOffset }
  }
}

/** A message has one tag, and any number of keys. */
function isNamed(
  record: StoredRecord,
  { property, value }: PartitionCalls['find']['asked'],
): boolean {
  const text = propertyOf(record, property)
  return property === PROPERTY.tags ? text === value : text?.split(' ').includes(value) === true
}

function endsOf({ startOffset, stableOffset }: RecordReader['served']): Ends {
  return { start: startOffset, end: stableOffset }
}

function bytesIn(records: readonly StoredRecord[]): number {
  return records.reduce((sum, record) => sum + recordBytes(record), 0)
}

/** The message as it is passed between brokers. */
export function sentOf({ body, bornHost, ...content }: MessageContent): {
  readonly content: SentContent
  readonly body: Buffer
} {
  const host = Buffer.from(bornHost).toString('hex')
  const { buffer, byteOffset, byteLength } = body
  return {
    content: { ...content, host, bytes: byteLength },
    body: Buffer.from(buffer, byteOffset, byteLength),
  }
}

export function contentOf(
  { host, bytes: _, ...content }: SentContent,
  body: Buffer,
): MessageContent {
  return { ...content, body, bornHost: Buffer.from(host, 'hex') }
}

/** `done` is told once, when all are durable. */
export function appendAll(
  served: RecordReader['served'],
  records: readonly NewRecord[],
  done: (told: { readonly offset: number } | { readonly fault: AppendFault }) => void,
): void {
  let left = records.length
  let first = -1
  for (const record of records) {
    const offset = served.appendRecord(record, (outcome) => {
      if (outcome === 'lost') left = Number.POSITIVE_INFINITY
      if (outcome === 'lost') done({ fault: 'lost' })
      else if (--left === 0) done({ offset: first })
    })
    if (typeof offset === 'string') {
      left = Number.POSITIVE_INFINITY
      done({ fault: offset })
      return
    }
    if (first < 0) first = offset
  }
}

/** Records with tokens may come again, so the loss of the shard rejects with UNAVAILABLE, and the next owner is asked. */
async function appendOnce(
  served: RecordReader['served'],
  records: readonly NewRecord[],
): Promise<PartitionCalls['append']['told']> {
  const append = (record: NewRecord) =>
    new Promise<AppendFault | 'committed'>((done) => {
      const told = served.appendRecord(record, done, {
        token: textHeader(record, HEADER.movedFrom),
      })
      if (typeof told === 'string') done(told)
    })
  const fault = (await Promise.all(records.map(append))).find((each) => each !== 'committed')
  if (fault === 'lost') throw new BrokerError('UNAVAILABLE', 'the queue has another owner')
  return fault === undefined ? { offset: -1 } : { fault }
}

function stored(
  records: readonly StoredRecord[],
  { topic, partition, host }: Pick<PullAsked, 'topic' | 'partition' | 'host'>,
): readonly StoredMessage[] {
  const place = { topic, partition, storeHost: Buffer.from(host, 'hex') }
  return records.map((record) => toStored(record, place))
}

export function isTooLarge(
  { value }: StoredRecord,
  { bodyBytesMax }: Pick<PullAsked, 'bodyBytesMax'>,
): boolean {
  return bodyBytesMax !== undefined && (value?.length ?? 0) > bodyBytesMax
}

export function passOverLarge(served: RecordReader['served'], { offset }: StoredRecord): void {
  const reason = 'the body is larger than an answer over Remoting can be'
  served.passOver({ first: offset, last: offset, reason })
}

/** How many of the messages go into one answer; the first one always does. */
export function countInAnswer<T>(messages: readonly T[], bytesOf: (message: T) => number): number {
  let bytes = 0
  for (let at = 0; at < messages.length; at++) {
    bytes += bytesOf(messages[at] as T)
    if (bytes > ANSWER_BYTES_MAX && at > 0) return at
  }
  return messages.length
}

export function encodeMessages(messages: readonly StoredMessage[]): Buffer {
  const lengths = messages.map((message) => storedBytes(message))
  const bytes = Buffer.allocUnsafe(lengths.reduce((sum, length) => sum + length, 0))
  let at = 0
  for (const [index, message] of messages.entries()) {
    at = writeStored(bytes, at, { length: lengths[index] as number, message })
  }
  return bytes
}

/** Begins at once to watch. `begin` returns what ends each watch. */
export function watch(
  begin: (tell: () => void) => readonly (() => void)[],
  signal: AbortSignal | undefined,
) {
  let tell: () => void = () => undefined
  const grown = new Promise<void>((resolve) => {
    tell = resolve
  })
  let ends = begin(tell)
  signal?.addEventListener('abort', tell)
  const stop = (): void => {
    for (const end of ends) end()
    signal?.removeEventListener('abort', tell)
  }
  return {
    stop,
    add: (more: typeof begin): void => {
      ends = ends.concat(more(tell))
    },
    /** A read that fails ends the watch, too. */
    fail: (error: unknown): never => {
      stop()
      throw error
    },
    within: async (ms: number, clock: Clock): Promise<void> => {
      const timer = clock.after(Math.max(0, ms), tell)
      await grown
      timer.cancel()
      stop()
    },
  }
}
