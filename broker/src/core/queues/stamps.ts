/**
 * A broker sends a message to a queue again when it does not know what became of it. The message has the same stamp each
 * time, so the queue can tell that it has it (`repeats.ts`).
 */

export interface Stamp {
  /** Names the sender for as long as its process lives. */
  readonly origin: number
  /** The sender gives no other message of the queue this number. */
  readonly number: number
}

export interface Stamped {
  /** Stamps by the logs of streams. A message that several brokers may send in turn brings them along. */
  readonly stamps?: Readonly<Record<string, Stamp>>
}

const QUEUES_MAX = 10_000

export class Stamps {
  readonly #origin: number
  /** Numbers of one queue follow each other, so that the queue remembers them as a range. */
  readonly #next = new Map<string, number>()
  /** Messages of all queues. No queue has had a number this high, so one that was forgotten goes on from here. */
  #total = 0

  /** `random`: from 0 to 1, and another one in each process. Two senders of one origin would lose messages. */
  constructor(random: number) {
    this.#origin = Math.floor(random * Number.MAX_SAFE_INTEGER)
  }

  /** Returns the stamp of the first of so many messages. The others have the numbers behind it. */
  next(queue: string, messages = 1): Stamp {
    const number = this.#next.get(queue) ?? this.#total
    // Queues come and go.
    if (this.#next.size >= QUEUES_MAX) this.#next.clear()
    this.#next.set(queue, number + messages)
    this.#total += messages
    return { origin: this.#origin, number }
  }
}
