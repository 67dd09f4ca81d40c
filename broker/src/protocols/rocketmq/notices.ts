/** Each member answers a notice by asking for all members, so a large group hears of many changes together. */
import type { Clock, Timer } from '../../core/ports/clock.ts'

/** A group of this size hears of every change at once. */
const FEW_MEMBERS = 16
const PAUSE_MS_PER_MEMBER = 2

export class Notices {
  readonly #clock: Clock
  readonly #send: (group: string) => number
  /** These groups have just had a notice, and the next one waits. */
  readonly #pauses = new Map<string, { readonly timer: Timer; isOwed: boolean }>()
  #isStopped = false

  /** `send` tells the members of a group, and returns how many it has. */
  constructor(clock: Clock, send: (group: string) => number) {
    this.#clock = clock
    this.#send = send
  }

  tell(group: string): void {
    const running = this.#pauses.get(group)
    if (running !== undefined) {
      running.isOwed = true
      return
    }
    const members = this.#send(group)
    if (members <= FEW_MEMBERS || this.#isStopped) return
    const timer = this.#clock.after(members * PAUSE_MS_PER_MEMBER, () => {
      this.#pauses.delete(group)
      if (pause.isOwed) this.tell(group)
    })
    const pause = { timer, isOwed: false }
    this.#pauses.set(group, pause)
  }

  stop(): void {
    this.#isStopped = true
    for (const { timer } of this.#pauses.values()) timer.cancel()
  }
}
