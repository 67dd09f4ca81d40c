/** Counts how often the figures of a shard's queues were seen to change. Many changes need no commit, such as the end of a lease. */
import type { Queue } from './queue.ts'

const NONE = { ready: 0, leased: 0, delayed: 0, consumers: 0 }

export class CountChanges {
  /** Only grows. */
  total = 0
  readonly #seen = new WeakMap<Queue, typeof NONE>()

  look(queue: Queue): void {
    const { ready, leased, delayed } = queue.store
    const { count: consumers } = queue.receivers.consumers
    const seen = this.#seen.get(queue) ?? NONE
    const hasSameMessages =
      ready === seen.ready && leased === seen.leased && delayed === seen.delayed
    if (hasSameMessages && consumers === seen.consumers) return
    this.#seen.set(queue, { ready, leased, delayed, consumers })
    this.total++
  }
}
