/**
 * A message that is sent again within a time, told by its id or its content, is stored once. What was seen is a
 * key of the queue's shard, so the next owner knows it too; keys sort by time, so forgetting is a range, or several.
 */
import { createHash } from 'node:crypto'
import type { NewRecord, Operation } from '@robust/storage-adapters'
import { SWEPT_AT_ONCE } from '../core/limits.ts'
import { FIRST_TIME, HEADER, repeatedToken, textHeader } from '../core/queues/headers.ts'
import type { QueuePolicy } from '../core/queues/queue-policy.ts'
import { bounded, padded } from './queue-keys.ts'

export interface SeenMessage {
  readonly messageId: string
  readonly sequence: number
  /** The `sentAt` of its key; older brokers do not say. */
  readonly sentAt?: string | undefined
}

/** Moves between queues are told apart for this long: a move whose outcome is unknown is repeated before. */
export const MOVES_REMEMBERED_MS = 600_000

/** When a queue is loaded after a power cut of any length, other shards have so long to open and to repeat their moves. */
const GRACE_MS = 60_000

type Policy = Pick<QueuePolicy, 'deduplicationMs' | 'deduplicationBy' | 'deduplicationScope'>

interface Key {
  readonly id: string
  /** How long it is remembered. */
  readonly ms: number
  /** It is sent for the first time, whatever was seen before. */
  readonly isFirst?: boolean
  /** A queue that has lost its data gives the same names again, and this tells its new messages from the old. */
  readonly sentAt?: string | undefined
}

/** Undefined: the message is not looked up. */
export function deduplicationKey(policy: Policy, record: NewRecord): Key | undefined {
  const move = textHeader(record, HEADER.movedFrom)
  if (move !== undefined) {
    return {
      id: `m${bounded(repeatedToken(move))}`,
      ms: MOVES_REMEMBERED_MS,
      sentAt: textHeader(record, HEADER.sentAt),
      isFirst: move.startsWith(FIRST_TIME),
    }
  }
  if (policy.deduplicationMs === 0) return undefined
  const own = textHeader(record, HEADER.deduplicationId)
  if (own === undefined && policy.deduplicationBy === 'id') return undefined
  const id =
    own ??
    createHash('sha256')
      .update(record.value ?? '')
      .digest('hex')
  const group = policy.deduplicationScope === 'group' ? textHeader(record, HEADER.group) : ''
  return { id: `d${bounded(group ?? '')}\0${bounded(id)}`, ms: policy.deduplicationMs }
}

/** A first copy that arrives behind its own repetition is stored too, because nothing tells it from a new message. */
export function isSeenAs({ isFirst, sentAt }: Key, seen: SeenMessage): boolean {
  return isFirst !== true && (seen.sentAt === undefined || seen.sentAt === sentAt)
}

/** One key for all the messages that a transaction sends to a queue: they are stored together. */
export function transactionKey(id: string): Key {
  return { id: `m${id}`, ms: MOVES_REMEMBERED_MS }
}

type Seen = Map<string, SeenMessage & { readonly untilMs: number }>

export class Deduplication {
  readonly #prefix: string
  /** Each in the order of their end. Moves are apart, since they are remembered for another time. */
  readonly #sent: Seen = new Map()
  readonly #moved: Seen = new Map()
  #forgetsFromMs = 0

  constructor(prefix: string) {
    this.#prefix = prefix
  }

  get size(): number {
    return this.#sent.size + this.#moved.size
  }

  #seenOf(id: string): Seen {
    return id.startsWith('m') ? this.#moved : this.#sent
  }

  restore(key: string, value: Uint8Array, nowMs: number): void {
    const rest = key.slice(this.#prefix.length)
    const at = rest.indexOf('/')
    const seen = JSON.parse(Buffer.from(value).toString()) as SeenMessage
    const id = rest.slice(at + 1)
    // A renewed move has two keys, and belongs in the place of the later one.
    this.#seenOf(id).delete(id)
    this.#seenOf(id).set(id, { ...seen, untilMs: Number(rest.slice(0, at)) })
    if (this.#moved.size > 0) this.#forgetsFromMs = nowMs + GRACE_MS
  }

  find(id: string, nowMs: number): (SeenMessage & { readonly untilMs: number }) | undefined {
    const all = this.#seenOf(id)
    const seen = all.get(id)
    const isKept = all === this.#moved && nowMs < this.#forgetsFromMs
    return seen !== undefined && (seen.untilMs > nowMs || isKept) ? seen : undefined
  }

  remember(id: string, seen: SeenMessage, untilMs: number): Operation {
    const all = this.#seenOf(id)
    all.delete(id)
    all.set(id, { ...seen, untilMs })
    const value = Buffer.from(JSON.stringify(seen))
    return { kind: 'put', key: this.#keyOf(id, untilMs), value }
  }

  #keyOf(id: string, untilMs: number): string {
    return `${this.#prefix}${padded(untilMs)}/${id}`
  }

  /** Purged messages may be sent again. Moves stay known: one whose outcome is unknown is repeated. */
  purge(max: number): readonly Operation[] {
    const deletions: Operation[] = []
    for (const [id, { untilMs }] of this.#sent) {
      if (deletions.length >= max) break
      this.#sent.delete(id)
      deletions.push({ kind: 'delete', key: this.#keyOf(id, untilMs) })
    }
    return deletions
  }

  /** Forgets expired ids: each operation is for a commit of its own, so that none is large. */
  *forget(nowMs: number): Iterable<Operation> {
    if (nowMs < this.#forgetsFromMs) return
    let from = this.#prefix
    let forgotten = 0
    for (const untilMs of this.#takeExpired(nowMs)) {
      forgotten++
      const to = this.#keyOf('', untilMs)
      if (forgotten % SWEPT_AT_ONCE > 0 || to <= from) continue
      yield { kind: 'delete-range', from, to }
      from = to
    }
    const to = this.#keyOf('', nowMs)
    if (forgotten > 0 && from < to) yield { kind: 'delete-range', from, to }
  }

  /** Yields the end of each, the earliest first, as their keys are sorted. */
  *#takeExpired(nowMs: number): Iterable<number> {
    const [sent, moved] = [this.#sent.entries(), this.#moved.entries()]
    let [nextSent, nextMoved] = [sent.next().value, moved.next().value]
    for (;;) {
      const isSent = (nextSent?.[1].untilMs ?? Infinity) <= (nextMoved?.[1].untilMs ?? Infinity)
      const next = isSent ? nextSent : nextMoved
      if (next === undefined || next[1].untilMs > nowMs) return
      const [id, seen] = next
      // It may have been remembered anew while the caller waited for a commit.
      if (this.#seenOf(id).get(id) === seen) this.#seenOf(id).delete(id)
      yield seen.untilMs
      if (isSent) nextSent = sent.next().value
      else nextMoved = moved.next().value
    }
  }
}
