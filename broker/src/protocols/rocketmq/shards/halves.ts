/**
 * Messages of transactions that are not decided yet, on the shard of the queue that they are for: nobody sees them, and
 * no broker's death loses them. A producer that says nothing is asked again and again; any producer of its group may
 * answer, at any broker.
 */
import { BrokerError } from '../../../core/errors.ts'
import { forgetOldest } from '../../../core/forget-oldest.ts'
import type { Clock, Timer } from '../../../core/ports/clock.ts'
import type { OwnedShard } from '../../../core/shard-services.ts'
import type { TopicLogs } from '../../../core/topics/topic-logs.ts'
import { decodeEnvelope, encodeEnvelope } from '../codec/envelope.ts'
import { SYS_FLAG } from '../codec/stored-message.ts'
import type { MessageContent } from '../mapping.ts'
import { checkedProperties, toRecord } from '../mapping.ts'
import type { Answering } from './calls.ts'
import { contentOf, type Partitions, type SentContent } from './partitions.ts'

interface Half {
  /** Id. */
  readonly topic: string
  readonly partition: number
  /** The producers that may decide. */
  readonly group: string
  readonly content: SentContent
  /** It is the same when a broker asks again. Brokers of the version before give none. */
  readonly request?: string
}

interface StoredHalf extends Half {
  /** Times that producers were asked. */
  readonly checks: number
  /** Wall clock, ms. */
  readonly checkAtMs: number
}

export interface HalfCalls {
  /** `checkMs`: when its producers are asked for the first time. */
  readonly prepare: {
    readonly asked: Half & { readonly checkMs: number }
    readonly told: { readonly id: number }
  }
  readonly decide: {
    /** `topic`: the id of the only topic whose messages may be decided; undefined: any. Older owners do not look. */
    readonly asked: {
      readonly id: number
      readonly isCommitted: boolean
      readonly topic?: string | undefined
    }
    /** False: it is not there any more, or it is for `otherTopic`. */
    readonly told: { readonly isDone: boolean; readonly otherTopic?: string }
  }
}

/** A message whose producers are asked what has become of its transaction. */
export interface Check {
  readonly group: string
  readonly topic: string
  readonly partition: number
  readonly shard: number
  readonly id: number
  readonly checks: number
  readonly content: MessageContent
}

export interface HalvesOptions {
  readonly topics: TopicLogs
  readonly clock: Clock
  readonly partitions: Partitions
  readonly allOwned: () => readonly OwnedShard[]
  readonly check: (check: Check) => void
  /** Resolves when the message is kept where an operator finds it. */
  readonly giveUp: (content: MessageContent) => Promise<void>
}

type Waiting = Map<number, Pick<StoredHalf, 'checks' | 'checkAtMs'>>

const PREFIX = 'half\0'
const LOOK_MS = 2_000
const CHECK_MS = 30_000
/** Then the message is given up. */
const CHECKS_MAX = 15
/** Ids have 38 bits, and grow with the time. */
const IDS = 2 ** 38
const BEGINNING_MS = Date.UTC(2026, 0)
/** No owner of the shard has given a higher id than the one under this key. */
const RESERVED_KEY = 'half-ids'
const RESERVED_AT_ONCE = 60_000
const REQUESTS_MAX = 1_024

export class Halves implements Pick<Answering, keyof HalfCalls> {
  readonly #options: HalvesOptions
  readonly #shards = new WeakMap<OwnedShard, Promise<Waiting>>()
  readonly #loaded = new WeakMap<OwnedShard, Waiting>()
  readonly #reserved = new WeakMap<OwnedShard, number>()
  /** Holds the ids of the newest requests. A second copy would be checked, and committed too. */
  readonly #requests = new WeakMap<OwnedShard, Map<string, number>>()
  #timer: Timer | undefined
  #isStopped = false
  #givingUp: Promise<void> | undefined
  #newest = 0

  constructor(options: HalvesOptions) {
    this.#options = options
  }

  start(): void {
    this.#timer = this.#options.clock.after(LOOK_MS, () => {
      // Each tenant does this, and most shards have nothing of it.
      const shards = this.#options.allOwned().filter((at) => this.#loaded.get(at)?.size !== 0)
      // Giving up waits for another topic and its owner, which checks must not.
      this.#givingUp ??= this.#look(shards, (at) => this.#giveUpAt(at)).finally(() => {
        this.#givingUp = undefined
      })
      void this.#look(shards, (at) => this.#checkAt(at)).finally(
        () => this.#isStopped || this.start(),
      )
    })
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  readonly prepare: Answering['prepare'] = async ({ checkMs, ...half }, { at, bytes }) => {
    const waiting = await this.#open(at)
    const known = this.#requests.get(at)?.get(half.request ?? '')
    if (known !== undefined) return kept(at).then(() => ({ id: known }))
    const nowMs = this.#options.clock.wallMs()
    this.#newest = Math.max(this.#newest + 1, nowMs - BEGINNING_MS)
    // Owners of the version before reserve no ids.
    while (waiting.has(this.#newest % IDS)) this.#newest++
    this.#reserve(at)
    const id = this.#newest % IDS
    this.#note(at, half, id)
    const plan = { checks: 0, checkAtMs: nowMs + checkMs }
    // A check before the commit would find nothing in storage, and would drop the message.
    waiting.set(id, { checks: 0, checkAtMs: Number.POSITIVE_INFINITY })
    at.put(keyOf(id), encodeEnvelope({ ...half, ...plan }, bytes))
    await kept(at)
    // The producer begins its transaction only now. Asked at once, it would find none and roll the message back.
    const checkAtMs = this.#options.clock.wallMs() + checkMs
    if (waiting.has(id)) waiting.set(id, { checks: 0, checkAtMs })
    return { id }
  }

  #note(at: OwnedShard, { request }: Half, id: number): void {
    if (request === undefined) return
    const requests = this.#requests.get(at) ?? new Map<string, number>()
    this.#requests.set(at, requests)
    forgetOldest(requests.set(request, id), REQUESTS_MAX)
  }

  /** Ids may run ahead of the clock. If the next owner gave one again, a repeated end would decide another message. */
  #reserve(at: OwnedShard): void {
    if (this.#newest <= (this.#reserved.get(at) ?? 0)) return
    const reserved = this.#newest + RESERVED_AT_ONCE
    this.#reserved.set(at, reserved)
    at.put(RESERVED_KEY, Buffer.from(String(reserved)))
  }

  readonly decide: Answering['decide'] = async ({ id, isCommitted, topic }, { at }) => {
    const waiting = await this.#open(at)
    if (topic !== undefined) {
      const stored = await at.get(keyOf(id))
      if (stored === undefined) return { isDone: false }
      const otherTopic = decodeEnvelope<StoredHalf>(stored).values.topic
      if (otherTopic !== topic) return { isDone: false, otherTopic }
    }
    const plan = waiting.get(id)
    if (plan === undefined) return { isDone: false }
    // Nobody else decides meanwhile.
    waiting.delete(id)
    try {
      const stored = await at.get(keyOf(id))
      if (isCommitted && stored !== undefined) await this.#commit(at, id, stored)
      else at.put(keyOf(id), undefined)
      await kept(at)
      return { isDone: stored !== undefined }
    } catch (error) {
      // A producer has answered, so the message must not run out of checks while storage is full.
      waiting.set(id, { ...plan, checks: 0 })
      throw error
    }
  }

  /** Stages the message and the end of its half together, so that the next owner does not commit it again. */
  async #commit(at: OwnedShard, id: number, stored: Uint8Array): Promise<void> {
    const { partitions, clock, topics } = this.#options
    const { values, bytes } = decodeEnvelope<StoredHalf>(stored)
    // The message stays: its producers are asked again if the topic is only not known here yet.
    if (topics.byId(values.topic) === undefined) {
      throw new BrokerError('NOT_FOUND', 'the topic of the message does not exist any more')
    }
    const { served } = await partitions.open(at, values)
    const content = contentOf(values.content, bytes)
    const sysFlag = (content.sysFlag & ~SYS_FLAG.transactionMask) | SYS_FLAG.committed
    const record = toRecord({ ...content, sysFlag }, clock.wallMs())
    if (typeof served.appendRecord(record, () => undefined, { isPromised: true }) === 'string') {
      throw new BrokerError('UNAVAILABLE', 'the message cannot be stored now')
    }
    at.batch(() => {
      served.stagePending()
      at.put(keyOf(id), undefined)
    })
  }

  async #look(
    shards: readonly OwnedShard[],
    lookAt: (at: OwnedShard) => Promise<void>,
  ): Promise<void> {
    for (const at of shards) {
      if (this.#isStopped) return
      // A shard that cannot be read now is looked at again.
      await lookAt(at).catch(() => undefined)
    }
  }

  async #checkAt(at: OwnedShard): Promise<void> {
    const waiting = await this.#open(at)
    const nowMs = this.#options.clock.wallMs()
    for (const [id, { checks, checkAtMs }] of [...waiting]) {
      if (checkAtMs > nowMs || checks >= CHECKS_MAX) continue
      const stored = await at.get(keyOf(id))
      // It was decided meanwhile, and would be committed twice if it were written again.
      if (!waiting.has(id)) continue
      if (stored === undefined) {
        waiting.delete(id)
        continue
      }
      const { values, bytes } = decodeEnvelope<StoredHalf>(stored)
      const plan = { checks: checks + 1, checkAtMs: nowMs + CHECK_MS }
      waiting.set(id, plan)
      at.put(keyOf(id), encodeEnvelope({ ...values, ...plan }, bytes))
      const topic = this.#options.topics.byId(values.topic)?.name
      // The topic was deleted, or is not known here yet: the message runs out of checks as if nobody had answered.
      if (topic === undefined) continue
      const { group, partition } = values
      const content = contentOf(values.content, bytes)
      const { shard } = at
      this.#options.check({ group, topic, partition, shard, id, checks: checks + 1, content })
    }
  }

  async #giveUpAt(at: OwnedShard): Promise<void> {
    const { clock } = this.#options
    const waiting = await this.#open(at)
    for (const [id, plan] of waiting) {
      if (plan.checks < CHECKS_MAX || plan.checkAtMs > clock.wallMs()) continue
      const stored = await at.get(keyOf(id))
      // A producer has answered meanwhile.
      if (waiting.get(id) !== plan) continue
      waiting.delete(id)
      const token = `${at.shard}/${id}`
      if (stored === undefined || (await this.#giveUp(stored, token))) at.put(keyOf(id), undefined)
      else {
        waiting.set(id, { ...plan, checkAtMs: clock.wallMs() + CHECK_MS })
        // The others would fail in the same way.
        return
      }
    }
  }

  /** Its producers may have been away all the time, and have committed on their side. False: it cannot be kept now. */
  async #giveUp(stored: Uint8Array, token: string): Promise<boolean> {
    const { values, bytes } = decodeEnvelope<StoredHalf>(stored)
    const topic = this.#options.topics.byId(values.topic)?.name
    if (topic === undefined) return true
    const content = contentOf(values.content, bytes)
    const properties = checkedProperties({ ...values, topic }, content)
    const sysFlag = content.sysFlag & ~SYS_FLAG.transactionMask
    return this.#options.giveUp({ ...content, sysFlag, properties, token }).then(
      () => true,
      () => false,
    )
  }

  #open(at: OwnedShard): Promise<Waiting> {
    let opened = this.#shards.get(at)
    if (opened === undefined) {
      opened = Promise.all([this.#load(at), at.get(RESERVED_KEY)]).then(([waiting, reserved]) => {
        if (reserved !== undefined)
          this.#newest = Math.max(this.#newest, Number(Buffer.from(reserved).toString()))
        this.#loaded.set(at, waiting)
        return waiting
      })
      this.#shards.set(at, opened)
      opened.catch(() => this.#shards.delete(at))
    }
    return opened
  }

  async #load(at: OwnedShard): Promise<Waiting> {
    const waiting: Waiting = new Map()
    for (const { key, value } of await at.list(PREFIX)) {
      const half = decodeEnvelope<StoredHalf>(value).values
      const id = Number(key.slice(PREFIX.length))
      waiting.set(id, { checks: half.checks, checkAtMs: half.checkAtMs })
      this.#note(at, half, id)
    }
    return waiting
  }
}

/** Rejects with BrokerError UNAVAILABLE: the shard is lost. */
async function kept(at: OwnedShard): Promise<void> {
  if (!(await at.committed())) throw new BrokerError('UNAVAILABLE', 'the queue has another owner')
}

function keyOf(id: number): string {
  return `${PREFIX}${id}`
}
