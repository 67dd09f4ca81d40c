/**
 * Retained messages that are published to a session while it reads the stored ones. They overtake that read, and the
 * subscriber would be left with the old value.
 */
import { type Message, messageBytes, ownCopy } from './message.ts'

/** The oldest updates are forgotten beyond this: storage has had them for long. */
const BYTES_MAX = 256 * 1024
/** A message in memory, besides its bytes. */
const MESSAGE_BYTES = 256

export class RetainedUpdates {
  /** The reads that are under way. */
  readers = 0
  /** By address, the oldest first. */
  readonly #messages = new Map<string, Message>()
  #bytes = 0

  note(message: Message): void {
    this.#forget(message.address)
    for (const address of this.#messages.keys()) {
      if (this.#bytes <= BYTES_MAX) break
      this.#forget(address)
    }
    const own = ownCopy(message)
    this.#messages.set(own.address, own)
    this.#bytes += MESSAGE_BYTES + messageBytes(own)
  }

  /** Returns the stored messages with their replacements in their places, and without those that were cleared. */
  applyTo(stored: readonly Message[]): readonly Message[] {
    if (this.#messages.size === 0) return stored
    return stored.flatMap((message) => {
      const update = this.#messages.get(message.address)
      if (update === undefined || update.timestampMs < message.timestampMs) return [message]
      return update.payload.length === 0 ? [] : [update]
    })
  }

  #forget(address: string): void {
    const message = this.#messages.get(address)
    if (message === undefined) return
    this.#messages.delete(address)
    this.#bytes -= MESSAGE_BYTES + messageBytes(message)
  }
}
