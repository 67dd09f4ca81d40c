/**
 * The stamps of the messages that a queue or a stream has taken, by which it knows one that a broker sends again. They are
 * stored in the commit of their messages and cost no write of their own. They are ranges and not a
 * highest number, since a message that found the queue full may come again behind later ones. Forgetting loses no message.
 */
import type { Stamp } from './stamps.ts'

type Range = [first: number, last: number]

export type StoredRepeats = readonly (readonly [origin: number, ...ranges: Range[]])[]

interface Sender {
  /** The range that was begun last is at the end. */
  readonly ranges: Range[]
  /** The owner before stored these while it had messages only in memory, which ended with it. */
  readonly doubted: readonly Range[]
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
    const sender = this.#senders.get(origin)
    return sender !== undefined && (isIn(sender.ranges, number) || isIn(sender.doubted, number))
  }

  /** Holds also for a message that need not be stored. */
  hasSurely({ origin, number }: Stamp): boolean {
    return isIn(this.#senders.get(origin)?.ranges ?? [], number)
  }

  add({ origin, number }: Stamp): void {
    let sender = this.#senders.get(origin)
    if (sender === undefined) {
      sender = { ranges: [], doubted: [], silentSinceMs: undefined }
      this.#senders.set(origin, sender)
    }
    sender.silentSinceMs = undefined
    const { ranges } = sender
    const newest = ranges[ranges.length - 1]
    if (newest?.[1] === number - 1) newest[1] = number
    else begin(ranges, number)
  }

  /** Forgets silent senders, and returns the others. */
  checkpoint(nowMs: number): StoredRepeats {
    const stored: StoredRepeats[number][] = []
    for (const [origin, sender] of this.#senders) {
      sender.silentSinceMs ??= nowMs
      if (nowMs - sender.silentSinceMs > SILENT_MS) this.#senders.delete(origin)
      else stored.push([origin, ...[...sender.doubted, ...sender.ranges].slice(-RANGES_MAX)])
    }
    return stored
  }

  restore(stored: StoredRepeats, { isDoubted = false } = {}): void {
    for (const [origin, ...ranges] of stored) {
      const known = isDoubted ? { ranges: [], doubted: ranges } : { ranges, doubted: [] }
      this.#senders.set(origin, { ...known, silentSinceMs: undefined })
    }
  }
}

/** Transactions pass each other on their way, so ranges that the number touches become one. */
function begin(ranges: Range[], number: number): void {
  const joined: Range = [number, number]
  for (let at = ranges.length - 1; at >= 0; at--) {
    const [first, last] = ranges[at] as Range
    if (last === number - 1) joined[0] = first
    else if (first === number + 1) joined[1] = last
    else continue
    ranges.splice(at, 1)
  }
  if (ranges.push(joined) > RANGES_MAX) ranges.shift()
}

function isIn(ranges: readonly Range[], number: number): boolean {
  for (const range of ranges) if (number <= range[1] && number >= range[0]) return true
  return false
}
