/**
 * Requests that wait for messages of a group. A message would wake thousands of them, so those that are alike stand in a line, and
 * only its first few watch the queues. Each of these that ends makes the next one look.
 */
import { BrokerError } from '../../../core/errors.ts'
import type { Clock } from '../../../core/ports/clock.ts'
import { PARTIAL_POLL_MS } from '../limits.ts'
import { watch } from './partitions.ts'
import type { Queue } from './pops.ts'

export interface Poll<F> {
  readonly waitMs: number
  readonly signal: AbortSignal | undefined
  /** Polls of one line would find the same messages. Absent: this one watches in any case. */
  readonly line?: (() => string) | undefined
  /** A queue that is not served here is undefined. */
  readonly open: () => Promise<readonly (Queue | undefined)[]>
  readonly look: (queues: readonly Queue[]) => Promise<readonly F[]>
}

interface Place {
  readonly name: string
  readonly line: Line
  wake?: () => void
}

interface Line {
  watching: number
  readonly behind: Set<Place>
}

/** A look may have to wait for storage, so several go on at once. */
const WATCHING_MAX = 16

export class LongPolls {
  readonly #clock: Clock
  readonly #lines = new Map<string, Line>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves with nothing when the time is up or the poll is aborted. Rejects with BrokerError UNAVAILABLE. */
  async wait<F>({ waitMs, signal, line, open, look }: Poll<F>): Promise<readonly F[]> {
    const clock = this.#clock
    let untilMs = clock.nowMs() + waitMs
    let place: Place | undefined
    try {
      for (;;) {
        const opened = await open()
        const queues = opened.filter((queue) => queue !== undefined)
        if (queues.length === 0) throw new BrokerError('UNAVAILABLE', 'no queue is served here')
        // A shard that was lost while the group was loaded would wake nobody.
        if (queues.some(({ served }) => served.isLost)) continue
        const isPartial = queues.length < opened.length
        if (isPartial) {
          untilMs = Math.min(untilMs, clock.nowMs() + PARTIAL_POLL_MS)
          // The polls behind it miss the queue too, and learn of that only by a look.
          if (place !== undefined) this.#leave(place)
          place = undefined
        }
        let news = watchQueues(queues, signal)
        const found = await look(queues).catch(news.fail)
        if (found.length > 0 || clock.nowMs() >= untilMs || signal?.aborted === true) {
          news.stop()
          return found
        }
        if (!isPartial) place ??= line && this.#join(line())
        if (place?.line.behind.has(place)) {
          news.stop()
          news = watchLine(place, signal)
        }
        await news.within(untilMs - clock.nowMs(), clock)
      }
    } finally {
      if (place !== undefined) this.#leave(place)
    }
  }

  #join(name: string): Place {
    const line = this.#lines.get(name) ?? { watching: 0, behind: new Set() }
    this.#lines.set(name, line)
    const place = { name, line }
    if (line.watching < WATCHING_MAX) line.watching++
    else line.behind.add(place)
    return place
  }

  #leave(place: Place): void {
    const { name, line } = place
    if (line.behind.delete(place)) return
    const [next] = line.behind
    if (next !== undefined) {
      line.behind.delete(next)
      next.wake?.()
    } else if (--line.watching === 0) this.#lines.delete(name)
  }
}

function watchQueues(queues: readonly Queue[], signal: AbortSignal | undefined) {
  return watch(
    (tell) =>
      queues.flatMap(({ served, share }) => [served.onGrowth(tell), share.onAvailable(tell)]),
    signal,
  )
}

function watchLine(place: Place, signal: AbortSignal | undefined) {
  return watch((tell) => {
    place.wake = tell
    return []
  }, signal)
}
