/**
 * Receives that may be asked again: the same attempt gets the same messages, while all of them are leased still. Not
 * stored: at the next owner the leases hold, and the attempt gets others.
 */
import { BROKER_ATTEMPT, type Received } from '../core/queues/queue-requests.ts'
import type { Entry } from './entry.ts'

export interface Given {
  readonly entry: Entry
  readonly received: Received
}

interface Attempt {
  readonly given: readonly Given[]
  readonly untilMs: number
  readonly bytes: number
}

/** The time for clients, as Amazon SQS has it; for brokers it is well above what a new stream between two takes. */
const CLIENT_MS = 300_000
const BROKER_MS = 30_000
/** They keep their messages in memory. What is forgotten before its time comes again when its leases end. */
const ATTEMPTS_MAX = 2_000
const ATTEMPTS_BYTES_MAX = 32 * 1_024 * 1_024

export class Attempts {
  readonly #nowMs: () => number
  readonly #ofClients = new Remembered()
  readonly #ofBrokers = new Remembered()

  /** Wall clock, ms. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  remember(name: string, given: readonly Given[]): void {
    const isBrokers = name.startsWith(BROKER_ATTEMPT)
    const attempts = isBrokers ? this.#ofBrokers : this.#ofClients
    const now = this.#nowMs()
    const bytes = given.reduce((sum, { entry }) => sum + entry.bytes, 0)
    const untilMs = now + (isBrokers ? BROKER_MS : CLIENT_MS)
    attempts.add(name, { given, untilMs, bytes }, now)
  }

  /**
   * The messages that the attempt got before. Undefined: it is another one, or some of them are not leased to it any
   * more.
   */
  find(name: string): readonly Given[] | undefined {
    const known = this.#ofBrokers.get(name) ?? this.#ofClients.get(name)
    if (known === undefined || known.untilMs <= this.#nowMs()) return undefined
    const holds = known.given.every(
      ({ entry, received }) => entry.state === 'leased' && entry.lease === received.receipt.lease,
    )
    return holds ? known.given : undefined
  }
}

/** In the order of their ends. */
class Remembered {
  readonly #attempts = new Map<string, Attempt>()
  #bytes = 0

  get(name: string): Attempt | undefined {
    return this.#attempts.get(name)
  }

  add(name: string, attempt: Attempt, nowMs: number): void {
    this.#forget(name)
    this.#bytes += attempt.bytes
    for (const [other, { untilMs }] of this.#attempts) {
      const isFull = this.#attempts.size >= ATTEMPTS_MAX || this.#bytes > ATTEMPTS_BYTES_MAX
      if (untilMs > nowMs && !isFull) break
      this.#forget(other)
    }
    this.#attempts.set(name, attempt)
  }

  #forget(name: string): void {
    this.#bytes -= this.#attempts.get(name)?.bytes ?? 0
    this.#attempts.delete(name)
  }
}
