/**
 * One log of a shard as its owner serves it: appends, reads, look-up by time, its producers. Its newest
 * batches are read from memory. What is staged but not committed is visible to nobody.
 *
 * When records go is decided in `log-shard.ts` and `compactor.ts`; how is here. The file is long because it is one
 * idea: every operation works on the same segments, producers and end.
 */
import {
  attributes,
  baseOffset,
  baseSequence,
  batchAttribute,
  encodeRecordBatch,
  leaderEpoch,
  maxTimestamp,
  type NewRecord,
  nextOffset,
  producerEpoch,
  producerId,
  recordCount,
  type StorageAdapter,
  setAppendTime,
} from '@robust/storage-adapters'
import { COMMIT_BYTES_MAX, RECORD_OVERHEAD_BYTES } from '../limits.ts'
import type { Clock } from '../ports/clock.ts'
import { recordBytes } from '../queues/headers.ts'
import { Repeats } from '../queues/repeats.ts'
import type { Stamp } from '../queues/stamps.ts'
import { cameByAddress } from '../record.ts'
import type { CommitOutcome, ShardWriter } from '../shard-writer.ts'
import type { StoragePressure } from '../storage-pressure.ts'
import { decodeJson, encodeJson, rangeOf, scanAll } from '../stored.ts'
import type { ProducerIdentity, TransactionFault } from '../transactions/transaction.ts'
import type { JoinOutcome } from '../transactions/transaction-requests.ts'
import { Verifications } from '../transactions/verifications.ts'
import {
  type BatchFault,
  type BatchRefusal,
  type DecompressionBudget,
  newDecompressionBudget,
  splitBatches,
} from './batch-checks.ts'
import { type EpochEnd, EpochHistory } from './epoch-history.ts'
import { KeyFilterBuilder, nextWithKey } from './key-filter.ts'
import {
  abortedKey,
  abortedPrefix,
  epochsKey,
  keyFilterKey,
  keysOfLog,
  producersKey,
  segmentKey,
  segmentsPrefix,
  stampsKey,
  stateKey,
} from './log-keys.ts'
import { type LogPolicy, segmentBytesOf, segmentMsOf } from './log-policy.ts'
import { MessageTokens } from './message-tokens.ts'
import type { PassedOver } from './passed-over.ts'
import {
  type AbortedTransaction,
  encodeMarker,
  type Marker,
  Producers,
  type ProducerVerdict,
} from './producers.ts'
import type { ReadAhead } from './read-ahead.ts'
import { type Segment, Segments } from './segments.ts'
import type { LogTail } from './tail-cache.ts'
import { newestRecord, offsetForTime, type TimedOffset } from './time-lookup.ts'

export interface PartitionLogOptions {
  readonly name: string
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly clock: Clock
  readonly tail: LogTail
  readonly readAhead: ReadAhead
  readonly policy: () => LogPolicy
  readonly pressure: StoragePressure
  /** This broker is certainly a member, and the log is still wanted. */
  readonly isServed: () => boolean
  /** Hears of what producers bring before it is staged: a full commit may end between the two. */
  readonly appended: (log: PartitionLog, offset: number) => void
  readonly onPassedOver: (passed: PassedOver) => void
}

/** Why nothing was appended. */
export type AppendFault =
  | BatchFault
  /** In no transaction though one is open, or in one that nobody coordinates. */
  | 'transactional'
  | 'out-of-order'
  | 'fenced'
  | 'full'
  /** The partition is owned by somebody else: the outcome is unknown to the producer. */
  | 'lost'

export interface Refusal extends Pick<BatchRefusal, 'records'> {
  readonly fault: AppendFault
}

export type Appended =
  | {
      readonly baseOffset: number
      readonly records: number
      /** Given by the log, ms; undefined: the records keep theirs. */
      readonly timestamp: number | undefined
    }
  | Refusal
  /** By the coordinator of the transaction. */
  | { readonly refusedBy: TransactionFault }

/** Asks the coordinator whether the producer's transaction goes on and has this partition in it. */
export interface VerifyTransaction {
  readonly ask: (producer: ProducerIdentity) => Promise<JoinOutcome>
  /** The producer has a new epoch with each transaction, so its first batch in a partition has the first sequence. */
  readonly beginsAtZero: boolean
}

export type AppendResult =
  | {
      readonly baseOffset: number
      /** Given by the log, ms; undefined: the records keep theirs. */
      readonly timestamp: number | undefined
    }
  | Exclude<ProducerVerdict, { kind: 'new' }>

export interface LogRead {
  /** Whole batches: the first holds the wanted offset, or is the first after it. */
  readonly batches: readonly Uint8Array[]
  readonly bytes: number
  readonly records: number
  /** The offset after the last batch. */
  readonly nextOffset: number
}

export interface LogReport {
  readonly log: string
  readonly startOffset: number
  readonly endOffset: number
  readonly bytes: number
  /** Appended, over the last seconds. */
  readonly recordsPerSecond: number
  readonly bytesPerSecond: number
}

/** A publisher's repetition is known by the token, a broker's by the stamp. */
interface Marks {
  readonly token?: string
  readonly stamp?: Stamp | undefined
}

interface RecordTerms {
  /** The record was acknowledged under an earlier policy, so the present one does not refuse it. */
  readonly isPromised?: boolean
  /** The offset is -1 if the log has had the token. */
  readonly token?: string | undefined
}

const NO_MARKS: Marks = {}

interface StoredState {
  /** Readers begin here or later; a batch may begin before it. */
  readonly startOffset: number
  readonly cleanedTo: number
}

/** Bytes asked of storage in one go: one frame between processes. */
const READ_BYTES = 1024 * 1024

export class PartitionLog {
  readonly name: string
  readonly producers = new Producers()
  readonly verifications = new Verifications()
  readonly #tokens: MessageTokens
  readonly #repeats = new Repeats()
  /** Some of the pending records have stamps. */
  #isStamped = false
  segments = new Segments()
  #epochs = new EpochHistory()
  /** Everything below has been compacted at least once. */
  cleanedTo = 0
  readonly #options: PartitionLogOptions
  #startOffset = 0
  #endOffset = 0
  /** The segment that grows. */
  #open: Segment | undefined
  /** Keys of the open segment's records; undefined: some of them were not looked into. */
  #keys: KeyFilterBuilder | undefined
  #generation = 0
  #producersStored = false
  /** The offset of the last checkpoint, if a transaction was open there. */
  #openCheckpoint: number | undefined
  #isStopped = false
  readonly #pending: NewRecord[] = []
  #pendingBytes = 0
  readonly #pendingDone: ((outcome: CommitOutcome) => void)[] = []
  readonly #onGrowth = new Set<() => void>()
  /** Since the last measurement. */
  #recordsIn = 0
  #bytesIn = 0
  #measuredAtMs: number
  #rate = { records: 0, bytes: 0 }

  constructor(options: PartitionLogOptions) {
    this.#options = options
    this.#tokens = new MessageTokens(options.name, options.writer)
    this.name = options.name
    this.#measuredAtMs = options.clock.nowMs()
  }

  /** Reads what is stored; only the open segment is walked through. */
  async load(): Promise<void> {
    const { storage, writer } = this.#options
    const { name } = this
    const state = await storage.get(writer.shard, stateKey(name))
    if (state !== undefined) {
      const { startOffset, cleanedTo } = decodeJson<StoredState>(state)
      this.#startOffset = startOffset
      this.cleanedTo = cleanedTo
    }
    const epochs = await storage.get(writer.shard, epochsKey(name))
    if (epochs !== undefined) this.#epochs = new EpochHistory(decodeJson(epochs))
    const closed: Segment[] = []
    for await (const { value } of scanAll(storage, writer.shard, rangeOf(segmentsPrefix(name)))) {
      closed.push(decodeJson<Segment>(value))
    }
    const aborted: AbortedTransaction[] = []
    for await (const { value } of scanAll(storage, writer.shard, rangeOf(abortedPrefix(name)))) {
      aborted.push(decodeJson<AbortedTransaction>(value))
    }
    await this.#tokens.load(storage)
    const stamps = await storage.get(writer.shard, stampsKey(name))
    if (stamps !== undefined) this.#repeats.restore(decodeJson(stamps))
    this.segments = new Segments(closed)
    const from = closed[closed.length - 1]?.end ?? 0
    const producers = await storage.get(writer.shard, producersKey(name))
    this.#producersStored = producers !== undefined
    // Without a checkpoint nobody was known when the last segment was closed.
    const noteFrom = producers === undefined ? from : this.producers.restore(decodeJson(producers))
    if (this.producers.firstOpenOffset !== undefined) this.#openCheckpoint = noteFrom
    await this.#replay(from, noteFrom)
    this.producers.restoreAborted(aborted)
  }

  /** Rebuilds the open segment from `from`, and the producers from `noteFrom`, up to the log's end. */
  async #replay(from: number, noteFrom: number): Promise<void> {
    const nowMs = this.#options.clock.wallMs()
    // Records below the start may not be deleted yet.
    let next = Math.max(Math.min(from, noteFrom), this.#startOffset)
    for (;;) {
      const { batches, startOffset, endOffset } = await this.readStored(next, READ_BYTES)
      this.#startOffset = Math.max(this.#startOffset, startOffset)
      this.#endOffset = endOffset
      for (const batch of batches) {
        next = nextOffset(batch)
        if (baseOffset(batch) >= noteFrom) this.producers.note(batch, nowMs)
        this.#epochs.note(leaderEpoch(batch), baseOffset(batch))
        if (baseOffset(batch) < from) continue
        this.#open ??= this.segments.begin(baseOffset(batch), maxTimestamp(batch))
        this.segments.grow(batch, nowMs)
      }
      if (batches.length === 0 || next >= endOffset) return
    }
  }

  get startOffset(): number {
    return this.#startOffset
  }

  /** The offset after the last committed record. */
  get endOffset(): number {
    return this.#endOffset
  }

  /** Readers of committed transactions see nothing from here on. An open one may have begun before what is left. */
  get stableOffset(): number {
    const firstOpen = this.producers.firstOpenOffset ?? this.#endOffset
    return Math.min(this.#endOffset, Math.max(this.#startOffset, firstOpen))
  }

  /** Another broker has the shard, or nobody: nothing is committed here any more. */
  get isLost(): boolean {
    return this.#isStopped || this.#options.writer.lost
  }

  get isServed(): boolean {
    return !this.isLost && this.#options.isServed()
  }

  /** Grows with each owner, as record batches carry it. */
  get epoch(): number {
    return this.#options.writer.leaderEpoch
  }

  get bytes(): number {
    return this.segments.bytes
  }

  /** The shard is given up: whoever waits for more is to ask its next owner. */
  stop(): void {
    this.#isStopped = true
    for (const tell of [...this.#onGrowth]) tell()
  }

  /** A reader goes on without these records. */
  passOver(passed: Omit<PassedOver, 'log'>): void {
    this.#options.onPassedOver({ log: this.name, ...passed })
  }

  /** Changes whenever records go that were there. */
  get generation(): number {
    return this.#generation
  }

  get policy(): LogPolicy {
    return this.#options.policy()
  }

  get report(): LogReport {
    return {
      log: this.name,
      startOffset: this.#startOffset,
      endOffset: this.#endOffset,
      bytes: this.segments.bytes,
      recordsPerSecond: this.#rate.records,
      bytesPerSecond: this.#rate.bytes,
    }
  }

  /** Called every few seconds: from then on the report tells the rates since the call before. */
  measure(): void {
    const nowMs = this.#options.clock.nowMs()
    const seconds = Math.max(0.001, (nowMs - this.#measuredAtMs) / 1_000)
    this.#rate = { records: this.#recordsIn / seconds, bytes: this.#bytesIn / seconds }
    this.#measuredAtMs = nowMs
    this.#recordsIn = 0
    this.#bytesIn = 0
  }

  /**
   * Appends a producer's batches in their order, all or none; their offsets are set in place, so that the bytes belong
   * to the log from now on. They are staged before this returns, but for the first ones of a transaction; it resolves
   * when they are durable. `looks` are shared by what comes with one request.
   */
  appendBatches(
    bytes: Uint8Array,
    verify?: VerifyTransaction,
    looks: DecompressionBudget = newDecompressionBudget(),
  ): Promise<Appended> {
    const { pressure, clock } = this.#options
    if (pressure.refuses()) return Promise.resolve({ fault: 'full' })
    const batches = splitBatches(bytes, { policy: this.policy, nowMs: clock.wallMs(), looks })
    if (!Array.isArray(batches)) return Promise.resolve(batches)
    const [first] = batches
    if (first === undefined) return Promise.resolve({ fault: 'invalid' })
    const isTransactional = (attributes(first) & batchAttribute.transactional) !== 0
    if (isTransactional && verify !== undefined) return this.#appendVerified(first, verify)
    if (isTransactional || this.producers.hasOpen(producerId(first))) {
      return Promise.resolve({ fault: 'transactional' })
    }
    return this.#appendAll(batches)
  }

  /**
   * Appends a producer's record; those of a turn share a batch. Returns its offset, or why it is not taken. `done` runs
   * when it is durable, or the shard is lost.
   */
  appendRecord(
    record: NewRecord,
    done: (outcome: CommitOutcome) => void,
    { isPromised, token }: RecordTerms = NO_MARKS,
  ): number | AppendFault {
    const { pressure, clock } = this.#options
    if (pressure.refuses()) return 'full'
    const { compact, batchBytesMax } = this.policy
    if (compact && record.key === null && !isPromised) return 'keyless'
    if ((record.value?.length ?? 0) > batchBytesMax && !isPromised) return 'too-large'
    const { delayMs } = pressure
    const told =
      delayMs === 0
        ? done
        : (outcome: CommitOutcome): void => void clock.after(delayMs, () => done(outcome))
    const offset = this.append(record, told, token === undefined ? NO_MARKS : { token })
    if (offset >= 0) this.#options.appended(this, offset)
    return offset
  }

  /**
   * A batch that would open a transaction here is only taken while its coordinator knows of the transaction
   * (KIP-890).
   */
  #appendVerified(batch: Uint8Array, verify: VerifyTransaction): Promise<Appended> {
    const producer = { producerId: producerId(batch), epoch: producerEpoch(batch) }
    if (this.producers.isOpen(producer.producerId, producer.epoch)) return this.#appendAll([batch])
    return this.#appendWhenVerified(batch, producer, verify)
  }

  async #appendWhenVerified(
    batch: Uint8Array,
    producer: ProducerIdentity,
    verify: VerifyTransaction,
  ): Promise<Appended> {
    const { verifications } = this
    const about = String(producer.epoch)
    const asked = verifications.begin(producer.producerId, about, () => verify.ask(producer))
    try {
      const outcome = await asked.outcome
      if ('fault' in outcome) return { refusedBy: outcome.fault }
      if (asked.isOver) return { refusedBy: 'busy' }
      if (!this.isServed) return { fault: 'lost' }
      const isNew = verify.beginsAtZero && !this.producers.knows(producer.producerId)
      if (isNew && baseSequence(batch) !== 0) return { fault: 'out-of-order' }
      return this.#appendAll([batch])
    } finally {
      verifications.done(producer.producerId, about, asked)
    }
  }

  /** They are staged before this returns. */
  #appendAll(batches: readonly Uint8Array[]): Promise<Appended> {
    this.stagePending()
    this.#options.appended(this, this.#options.writer.endOf(this.name))
    const durable: Promise<CommitOutcome>[] = []
    let first: { readonly baseOffset: number; readonly timestamp?: number | undefined } | undefined
    for (const batch of batches) {
      const { result, outcome } = this.#appendOne(batch)
      if (!('baseOffset' in result)) {
        return Promise.resolve({ fault: result.kind === 'fenced' ? 'fenced' : 'out-of-order' })
      }
      first ??= result
      durable.push(outcome)
    }
    const { baseOffset = 0, timestamp } = first ?? {}
    const kept = { baseOffset, timestamp, records: recordsIn(batches) }
    return Promise.all(durable).then((outcomes) =>
      this.#heldUp(outcomes.includes('lost') ? { fault: 'lost' } : kept),
    )
  }

  /** A batch that is in the log already may have its outcome told before the result is returned. */
  #appendOne(batch: Uint8Array) {
    let result: AppendResult = { kind: 'out-of-order' }
    const outcome = new Promise<CommitOutcome>((resolve) => {
      result = this.appendBatch(batch, resolve)
    })
    return { result: result as AppendResult, outcome }
  }

  /** Producers are held up when storage is nearly full. */
  #heldUp(appended: Appended): Appended | Promise<Appended> {
    const { pressure, clock } = this.#options
    const { delayMs } = pressure
    if (delayMs === 0) return appended
    return new Promise((resolve) => clock.after(delayMs, () => resolve(appended)))
  }

  /**
   * Records of one turn share a batch. `done` runs when the record is durable. Returns its offset; -1 when the log has had
   * the token or stamp: `done` runs when the first record with it is durable.
   */
  append(
    record: NewRecord,
    done: (outcome: CommitOutcome) => void,
    { token = '', stamp }: Marks = NO_MARKS,
  ): number {
    if (stamp !== undefined && this.#repeats.has(stamp)) return this.#repeated(done)
    if (token !== '' && this.#tokens.has(token)) {
      // The sender's range of stamps gets no gap.
      if (stamp !== undefined) this.#repeats.add(stamp)
      return this.#repeated(done)
    }
    // The fan-out tells or leaves a whole batch by its first record.
    const first = this.#pending[0]
    if (first !== undefined && cameByAddress(first) !== cameByAddress(record)) this.stagePending()
    // The writer cannot split a batch, and a commit that storage refuses costs the shard.
    const bytes = recordBytes(record) + RECORD_OVERHEAD_BYTES
    if (this.#pendingBytes + bytes > COMMIT_BYTES_MAX) this.stagePending()
    this.#pendingBytes += bytes
    if (token !== '') this.#tokens.notePending(token)
    if (stamp !== undefined) {
      this.#repeats.add(stamp)
      this.#isStamped = true
    }
    if (this.#pending.length === 0) this.#options.clock.defer(() => this.stagePending())
    this.#pending.push(record)
    this.#pendingDone.push(done)
    return this.#options.writer.endOf(this.name) + this.#pending.length - 1
  }

  #repeated(done: (outcome: CommitOutcome) => void): number {
    this.stagePending()
    this.#options.writer.onCommit(done)
    return -1
  }

  /**
   * Appends a whole batch, opaque but for its header; base offset and leader epoch are set in place. `done`
   * runs when it is durable, for a duplicate when the first one is; it does not run for a refusal.
   */
  appendBatch(batch: Uint8Array, done: (outcome: CommitOutcome) => void): AppendResult {
    this.stagePending()
    const verdict = this.producers.check(batch)
    if (verdict.kind === 'duplicate') this.#options.writer.onCommit(done)
    if (verdict.kind !== 'new') return verdict
    const timestamp = this.#appendTime(batch)
    return { baseOffset: this.#stage(batch, [done]), timestamp }
  }

  /** Ends what the producer has open. False: the producer is fenced, or the shard is lost. */
  async mark(marker: Marker): Promise<boolean> {
    this.stagePending()
    this.verifications.end(marker.producerId)
    const verdict = this.producers.takes(marker)
    const { writer, clock } = this.#options
    const outcome = await new Promise<CommitOutcome>((done) => {
      if (verdict === 'new') {
        // The next owner would show aborted records if it found the marker without their note.
        writer.batch(() => {
          this.#stage(encodeMarker(marker, clock.wallMs()), [done], [])
          // Else full storage could free nothing behind the last checkpoint.
          const isOver = this.producers.firstOpenOffset === undefined
          if (isOver && this.#openCheckpoint !== undefined) this.#checkpoint()
        })
      } else writer.onCommit(done)
    })
    return verdict !== 'fenced' && outcome === 'committed'
  }

  /** `tell` runs when there is more to read, or the shard is lost, until the returned function is called. */
  onGrowth(tell: () => void): () => void {
    this.#onGrowth.add(tell)
    return () => this.#onGrowth.delete(tell)
  }

  /** Single records wait for the end of the turn. Whatever is staged after this call is not stored without them. */
  stagePending(): void {
    if (this.#pending.length === 0) return
    // Emptied, not replaced: an array that has grown old would keep whole requests alive until V8 goes through the whole heap.
    const records = this.#pending.splice(0)
    const done = this.#pendingDone.splice(0)
    this.#pendingBytes = 0
    const batch = encodeRecordBatch(records, { baseOffset: 0, leaderEpoch: 0 })
    this.#appendTime(batch)
    if (this.#isStamped || this.#tokens.hasPending) {
      const { writer, clock } = this.#options
      writer.batch(() => {
        this.#tokens.stage(this.#stage(batch, done, records))
        if (!this.#isStamped) return
        this.#isStamped = false
        writer.put(stampsKey(this.name), encodeJson(this.#repeats.checkpoint(clock.nowMs())))
      })
    } else this.#stage(batch, done, records)
  }

  /** The batch gets the time of now, ms, where the log wants it so; undefined: it keeps its own. */
  #appendTime(batch: Uint8Array): number | undefined {
    if (!this.policy.appendTime) return undefined
    const nowMs = this.#options.clock.wallMs()
    setAppendTime(batch, nowMs)
    return nowMs
  }

  /** `records`: those of the batch, if somebody has looked into it. */
  #stage(
    batch: Uint8Array,
    done: readonly ((outcome: CommitOutcome) => void)[],
    records?: readonly NewRecord[],
  ): number {
    const { writer, tail } = this.#options
    this.#makeRoom(batch.length)
    if (records === undefined) this.#keys = undefined
    else for (const record of records) this.#keys?.add(record)
    const base = writer.appendBatch(this.name, batch)
    if (this.#epochs.note(leaderEpoch(batch), base)) this.#storeEpochs()
    const nowMs = this.#options.clock.wallMs()
    this.segments.grow(batch, nowMs)
    const aborted = this.producers.note(batch, nowMs)
    if (aborted !== undefined) {
      writer.put(abortedKey(this.name, aborted.lastOffset), encodeJson(aborted))
    }
    this.#recordsIn += nextOffset(batch) - base
    this.#bytesIn += batch.length
    writer.onCommit((outcome) => {
      if (outcome === 'committed') {
        this.#endOffset = nextOffset(batch)
        tail.add(batch)
      }
      for (const run of done) run(outcome)
      for (const tell of [...this.#onGrowth]) tell()
    })
    return base
  }

  /** Closes the open segment when it is large or old enough, and begins another. */
  #makeRoom(bytes: number): void {
    const { writer, clock } = this.#options
    const { policy } = this
    const now = clock.wallMs()
    const open = this.#open
    if (open !== undefined) {
      const full = open.bytes > 0 && open.bytes + bytes > segmentBytesOf(policy)
      if (!full && now - open.openedAtMs < segmentMsOf(policy)) return
      this.closeSegment()
    }
    this.#open = this.segments.begin(writer.endOf(this.name), now)
    this.#keys = new KeyFilterBuilder()
  }

  /** The open segment is described by a key from now on, and what is known of producers with it. */
  closeSegment(): void {
    const { writer } = this.#options
    const open = this.#open
    if (open === undefined) return
    this.#open = undefined
    const keys = this.#keys?.build()
    writer.batch(() => {
      this.#storeSegment(open)
      if (keys !== undefined) writer.put(keyFilterKey(this.name, open.base), keys)
      this.#checkpoint()
    })
  }

  /** The next owner learns of producers from this, and from the batches behind it. */
  #checkpoint(): void {
    const { writer } = this.#options
    // Until this one is stored, the next owner needs the markers behind the one before.
    if (this.#openCheckpoint !== undefined) writer.pin(this.name, this.#openCheckpoint)
    const isOpen = this.producers.firstOpenOffset !== undefined
    this.#openCheckpoint = isOpen ? writer.endOf(this.name) : undefined
    this.#tokens.checkpoint()
    if (!this.producers.isEmpty) {
      const stored = this.producers.checkpoint(writer.endOf(this.name))
      writer.put(producersKey(this.name), encodeJson(stored))
    } else if (this.#producersStored) {
      writer.delete(producersKey(this.name))
    }
    this.#producersStored = !this.producers.isEmpty
  }

  /** A log that nobody writes any more is kept by its policy all the same. */
  closeWhenOld(): void {
    const open = this.#open
    if (open === undefined) return
    if (this.#options.clock.wallMs() - open.openedAtMs >= segmentMsOf(this.policy))
      this.closeSegment()
  }

  #storeSegment(segment: Segment): void {
    this.#options.writer.put(segmentKey(this.name, segment.base), encodeJson(segment))
  }

  /** Segments that take no appends any more. */
  get closedSegments(): readonly Segment[] {
    const { all } = this.segments
    return this.#open === undefined ? all : all.slice(0, -1)
  }

  /** Whole batches from the one that holds the offset on; at least one, if there is one before `endOffset`. */
  async read(
    fromOffset: number,
    { bytesMax, endOffset = this.#endOffset }: { bytesMax: number; endOffset?: number },
  ): Promise<LogRead> {
    const from = Math.max(fromOffset, this.#startOffset)
    if (from >= endOffset) return { batches: [], bytes: 0, records: 0, nextOffset: fromOffset }
    const wanted = Math.max(1, bytesMax)
    const { tail, readAhead } = this.#options
    const found = tail.read(from, wanted) ?? (await readAhead.read(this, from, wanted))
    // Records went meanwhile, and with them the knowledge which of them were aborted.
    if (this.#startOffset > from) return this.read(fromOffset, { bytesMax, endOffset })
    // Storage may be ahead: what it has acknowledged to nobody yet is not shown.
    const batches = found.filter((batch) => nextOffset(batch) <= endOffset)
    const bytes = batches.reduce((sum, { byteLength }) => sum + byteLength, 0)
    const last = batches[batches.length - 1]
    const next = last === undefined ? fromOffset : nextOffset(last)
    return { batches, bytes, records: recordsIn(batches), nextOffset: next }
  }

  /** Readers of committed transactions pass over it. */
  isAborted(batch: Uint8Array): boolean {
    const isTransactional = (attributes(batch) & batchAttribute.transactional) !== 0
    return isTransactional && this.producers.isAborted(producerId(batch), baseOffset(batch))
  }

  /** The first record whose time is this or later; undefined: there is none. */
  offsetForTime(timestamp: number): Promise<TimedOffset | undefined> {
    return offsetForTime(this, timestamp)
  }

  /** The first offset from this one on where a record may have the key, or the message id. Rejects with a StorageError. */
  nextWithKey(fromOffset: number, key: string): Promise<number> {
    return nextWithKey(this, fromOffset, key)
  }

  /** The first of the records with the highest time; undefined: there is none. */
  newest(): Promise<TimedOffset | undefined> {
    return newestRecord(this)
  }

  /** The filter of a closed segment's keys, see `key-filter.ts`; undefined: it has none. */
  keyFilter({ base }: Segment): Promise<Uint8Array | undefined> {
    const { storage, writer } = this.#options
    return storage.get(writer.shard, keyFilterKey(this.name, base))
  }

  /** The epoch of the owner that appended the record; -1: unknown. */
  epochAt(offset: number): number {
    return this.#epochs.at(offset)
  }

  /** The end of the epoch, or of the newest one before it that has records; undefined: the log has not seen it. */
  endOfEpoch(epoch: number): EpochEnd | undefined {
    const current = { epoch: this.#options.writer.leaderEpoch, endOffset: this.#endOffset }
    return this.#epochs.endOf(epoch, current)
  }

  readStored(fromOffset: number, bytesMax: number): ReturnType<StorageAdapter['read']> {
    const { storage, writer } = this.#options
    return storage.read({ shard: writer.shard, log: this.name, fromOffset, bytesMax })
  }

  /** Records before the offset are gone for readers at once; whole batches of them free their space. */
  deleteBefore(offset: number): void {
    const { writer, tail } = this.#options
    const before = Math.min(offset, this.#endOffset)
    if (before <= this.#startOffset) return
    this.#startOffset = before
    this.#generation++
    writer.batch(() => {
      // The next owner cannot replay what goes of the open segment: without its marker a transaction would stay open.
      if (this.#open !== undefined && this.#open.base < before) this.#checkpoint()
      writer.trim(this.name, before)
      for (const { base } of this.segments.trim(before)) {
        writer.delete(segmentKey(this.name, base))
        writer.delete(keyFilterKey(this.name, base))
        if (this.#open?.base === base) this.#open = undefined
      }
      const { length } = this.#epochs.starts
      this.#epochs.trim(before)
      if (this.#epochs.starts.length < length) this.#storeEpochs()
      this.storeState()
    })
    // These may be too many for one commit, and do no harm if they stay.
    this.forgetAborted(before)
    tail.clear()
  }

  /** Forgets aborted transactions whose markers lie before the offset. Their records must be gone. */
  forgetAborted(beforeOffset: number): void {
    for (const { lastOffset } of this.producers.trim(beforeOffset)) {
      this.#options.writer.delete(abortedKey(this.name, lastOffset))
    }
  }

  /** Resolves when what was staged before is durable. False: the shard is lost. */
  committed(): Promise<boolean> {
    return new Promise((resolve) => {
      this.#options.writer.onCommit((outcome) => resolve(outcome === 'committed'))
    })
  }

  /** Resolves when others have had their turn: whoever looks into many batches asks for it. */
  turn(): Promise<void> {
    return new Promise((resolve) => this.#options.clock.defer(resolve))
  }

  #storeEpochs(): void {
    this.#options.writer.put(epochsKey(this.name), encodeJson(this.#epochs.starts))
  }

  /**
   * Stored batches of closed segments are exchanged for these, each of which covers just the offsets of those
   * that it stands for. Nothing may have gone since they were read: see `generation`. Resolves when that is
   * durable, or the shard is lost.
   */
  replace(batches: readonly Uint8Array[]): Promise<CommitOutcome> {
    const { writer, tail } = this.#options
    for (const batch of batches) writer.replace(this.name, batch)
    tail.clear()
    writer.onCommit(() => this.#options.readAhead.forget(this))
    return new Promise((resolve) => writer.onCommit(resolve))
  }

  /** Neighbouring closed segments are one from now on. */
  merge(group: readonly Segment[], merged: Segment): void {
    const { writer } = this.#options
    writer.batch(() => {
      for (const { base } of group) {
        writer.delete(keyFilterKey(this.name, base))
        if (base !== merged.base) writer.delete(segmentKey(this.name, base))
      }
      this.segments.merge(group, merged)
      this.#storeSegment(merged)
    })
  }

  storeState(): void {
    const state: StoredState = { startOffset: this.#startOffset, cleanedTo: this.cleanedTo }
    this.#options.writer.put(stateKey(this.name), encodeJson(state))
  }

  /** Stages that everything is given up. */
  drop(): void {
    const { writer, tail } = this.#options
    tail.clear()
    this.#generation++
    writer.batch(() => {
      writer.deleteLog(this.name)
      writer.sweeper.deleteRange(keysOfLog(this.name))
    })
  }
}

function recordsIn(batches: readonly Uint8Array[]): number {
  return batches.reduce((sum, batch) => sum + recordCount(batch), 0)
}
