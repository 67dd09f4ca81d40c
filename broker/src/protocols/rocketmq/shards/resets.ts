/**
 * A tool tells every broker to reset a group, since each of Apache's has queues of its own. Here each would reset all queues,
 * and members would get their first messages once for every broker. So the owner of the group remembers the last reset for a
 * moment, in memory: if it forgets one, messages come again, and none is lost.
 */
import type { Clock } from '../../../core/ports/clock.ts'
import type { Answering } from './calls.ts'

interface Reset {
  readonly group: string
  /** The same text is the same wish. */
  readonly wish: string
  /** The broker that was told. One that is told twice is told by another command. */
  readonly broker: string
  /** A tool numbers its requests to all brokers in one row, so no higher number means another run. Older brokers do not say. */
  readonly request?: number
}

export interface ResetCalls {
  readonly joinReset: { readonly asked: Reset; readonly told: { readonly isDone: boolean } }
  readonly noteReset: { readonly asked: Reset; readonly told: Readonly<Record<string, never>> }
}

const KNOWN_MS = 5_000

export class Resets implements Pick<Answering, keyof ResetCalls> {
  readonly #clock: Clock
  readonly #last = new Map<
    string,
    { readonly wish: string; readonly request: number; readonly brokers: Set<string> }
  >()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  readonly joinReset: Answering['joinReset'] = async ({
    group,
    wish,
    broker,
    request = Infinity,
  }) => {
    const last = this.#last.get(group)
    const isDone = last?.wish === wish && !last.brokers.has(broker) && request > last.request
    if (isDone) last.brokers.add(broker)
    else this.#last.delete(group)
    return { isDone }
  }

  readonly noteReset: Answering['noteReset'] = async ({
    group,
    wish,
    broker,
    request = -Infinity,
  }) => {
    const last = { wish, request, brokers: new Set([broker]) }
    this.#last.set(group, last)
    this.#clock.after(KNOWN_MS, () => {
      if (this.#last.get(group) === last) this.#last.delete(group)
    })
    return {}
  }
}
