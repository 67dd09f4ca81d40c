/**
 * The stamps of the messages that a queue has taken, by which it knows one that a broker sends again. They are part of the
 * queue's state, so they are stored in the commit of their messages and cost no write of their own. They are ranges and not a
 * highest number, since a message that found the queue full may come again behind later ones. Forgetting loses no message.
 */
import type { Stamp } from '../core/queues/stamps.ts'

type Range = [first: number, last: number]

export type StoredRepeats = readonly (readonly [origin: number, ...ranges: Range[]])[]

interface Sender {
  /** The range that was begun last is at the end. */
  readonly ranges: Range[]
  /** Since when it has sent nothing, as far as commits have seen; monotonic, ms. Undefined: it has just sent. */
  silentSinceMs: number | undefined
}

/** A gap is a run of messages that were refused, and there are few of them among the messages under way. */
const RANGES_MAX = 16
/** A sender that is silent for so long has its answers, or has ended. */
const SILENT_MS = 600_000

export class Repeats {
  readonly #senders = new Map<number, Sender>()

  has({ origin, number }: Stamp): boolean {
    for (const range of this.#senders.get(origin)?.ranges ?? []) {
      if (number <= range[1] && number >= range[0]) return true
    }
    return false
  }

  add({ origin, number }: Stamp): void {
    let sender = this.#senders.get(origin)
    if (sender === undefined) {
      sender = { ranges: [], silentSinceMs: undefined }
      this.#senders.set(origin, sender)
    }
    sender.silentSinceMs = undefined
    const { ranges } = sender
    const newest = ranges[ranges.length - 1]
    if (newest?.[1] === number - 1) newest[1] = number
    else if (ranges.push([number, number]) > RANGES_MAX) ranges.shift()
  }

  /** Forgets silent senders, and returns the others. */
  checkpoint(nowMs: number): StoredRepeats {
    const stored: StoredRepeats[number][] = []
    for (const [origin, sender] of this.#senders) {
      sender.silentSinceMs ??= nowMs
      if (nowMs - sender.silentSinceMs > SILENT_MS) this.#senders.delete(origin)
      else stored.push([origin, ...sender.ranges])
    }
    return stored
  }

  restore(stored: StoredRepeats): void {
    for (const [origin, ...ranges] of stored) {
      this.#senders.set(origin, { ranges, silentSinceMs: undefined })
    }
  }
}
