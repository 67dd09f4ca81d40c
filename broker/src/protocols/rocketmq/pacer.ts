/**
 * Paces the work by which a small request takes megabytes: reading messages, and inflating them. A connection may have
 * thousands of long polls, and one large message can answer them all at once. Waiting for a message is not paced.
 */
import type { Clock } from '../../core/ports/clock.ts'
import { PACED_AT_ONCE, TURN_BYTES } from './limits.ts'

/** A client's connection, as the owner of a queue knows it. */
export interface Asker {
  /** The broker that has the connection. */
  readonly node: string
  readonly remote: string
}

export interface PacerOptions {
  readonly clock: Clock
  /** The link to this broker has not sent what it was given. */
  readonly isCongested: (node: string) => boolean
}

interface Line {
  running: number
  readonly waiting: Set<() => void>
}

const CONGESTED_MS = 2
/** A shard that cannot commit, or a link that stays full, must not hold up the other reads of a connection for good. */
const HELD_MS_MAX = 250
/** A smaller answer does not wait for a full link. */
const SMALL_BYTES = 64 * 1024

export class Pacer {
  readonly #options: PacerOptions
  /** A connection has one only while it has work. */
  readonly #lines = new Map<string, Line>()

  constructor(options: PacerOptions) {
    this.#options = options
  }

  /** Begins the work of one asker in order. Brokers of the version before name no asker, and are not paced. */
  async run<T>(
    asker: Asker | undefined,
    work: () => Promise<T>,
    bytesOf: (result: T) => number,
  ): Promise<T> {
    if (asker === undefined) return work()
    const key = `${asker.node} ${asker.remote}`
    const line = this.#lines.get(key) ?? { running: 0, waiting: new Set() }
    this.#lines.set(key, line)
    if (line.running < PACED_AT_ONCE && line.waiting.size === 0) line.running++
    else await new Promise<void>((begin) => line.waiting.add(begin))
    const { clock, isCongested } = this.#options
    let bytes = 0
    let isHeld = true
    const release = (): void => {
      isHeld = false
      overdue.cancel()
      this.#next(key, line, bytes)
    }
    const overdue = clock.after(HELD_MS_MAX, release)
    const releaseWhenSent = (): void => {
      if (!isHeld) return
      if (bytes < SMALL_BYTES || !isCongested(asker.node)) release()
      else clock.after(CONGESTED_MS, releaseWhenSent)
    }
    try {
      const result = await work()
      bytes = bytesOf(result)
      return result
    } finally {
      // The place is kept until the next turn, so that other clients are served, and the answer is counted as unsent.
      clock.defer(releaseWhenSent)
    }
  }

  /** The next results are taken to be as large as the last one. */
  #next(key: string, line: Line, bytes: number): void {
    line.running--
    const atOnce = Math.min(PACED_AT_ONCE, TURN_BYTES / bytes)
    for (const begin of line.waiting) {
      if (line.running >= atOnce) break
      line.running++
      line.waiting.delete(begin)
      begin()
    }
    if (line.running === 0) this.#lines.delete(key)
  }
}
