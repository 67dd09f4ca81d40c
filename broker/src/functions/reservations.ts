/**
 * Room that transactions over several queues have asked for before they put anything anywhere. It is in memory only: a
 * transaction that was told of room has it, whoever owns the queue when its messages come.
 */
import type { QueuePolicy } from '../core/queues/queue-policy.ts'
import type { QueueRequest } from '../core/queues/queue-requests.ts'
import { admission, type QueueSize } from './limits.ts'

/** Transactions are decided long before, or their broker has died. */
const KEPT_MS = 30_000

type ReserveRequest = Extract<QueueRequest, { kind: 'reserve' }>

export class Reservations {
  readonly #store: { readonly policy: QueuePolicy; readonly nowMs: number }
  readonly #all = new Map<string, ReserveRequest & { readonly untilMs: number }>()
  /** Messages, and their bytes. */
  size = 0
  bytes = 0

  constructor(store: { readonly policy: QueuePolicy; readonly nowMs: number }) {
    this.#store = store
  }

  /** `size`: of the queue, with what was reserved before. False: there is no room. */
  add(request: ReserveRequest, size: QueueSize): boolean {
    const { id, messages, bytes } = request
    if (this.#all.has(id)) return true
    const { policy, nowMs } = this.#store
    if (admission(policy, size, { length: messages, bytes }) !== 'admit') return false
    this.#all.set(id, { ...request, untilMs: nowMs + KEPT_MS })
    this.size += messages
    this.bytes += bytes
    return true
  }

  /** The messages have come, or never will. */
  delete(id: string): void {
    const known = this.#all.get(id)
    if (known === undefined) return
    this.#all.delete(id)
    this.size -= known.messages
    this.bytes -= known.bytes
  }

  /** Called about every second. */
  forget(): void {
    for (const [id, { untilMs }] of this.#all) if (untilMs <= this.#store.nowMs) this.delete(id)
  }
}
