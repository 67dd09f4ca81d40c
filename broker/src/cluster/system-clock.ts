/** The platform's time. */
import { performance } from 'node:perf_hooks'
import type { Clock, Timer } from '../core/ports/clock.ts'

interface Look {
  /** Undefined once it is cancelled. */
  run: (() => void) | undefined
}

/** The looks of one period. They keep no process alive. */
class Rounds {
  readonly #periodMs: number
  #waiting = new Set<Look>()
  #isPlanned = false

  constructor(periodMs: number) {
    this.#periodMs = periodMs
  }

  add(run: () => void): Timer {
    const look: Look = { run }
    this.#waiting.add(look)
    this.#plan()
    return {
      cancel: () => {
        look.run = undefined
      },
    }
  }

  #plan(): void {
    if (this.#isPlanned || this.#waiting.size === 0) return
    this.#isPlanned = true
    setTimeout(() => this.#run(), this.#periodMs).unref()
  }

  #run(): void {
    const due = this.#waiting
    this.#waiting = new Set()
    try {
      for (const { run } of due) run?.()
    } finally {
      // The period begins after the last look, since some compare the time between two of their runs with it.
      this.#isPlanned = false
      this.#plan()
    }
  }
}

const rounds = new Map<number, Rounds>()

/** Node runs a timer at once that is set for longer. */
const TIMER_MS_MAX = 0x7fff_ffff

function afterLong(ms: number, run: () => void): Timer {
  let timer = systemClock.after(TIMER_MS_MAX, () => {
    timer = systemClock.after(ms - TIMER_MS_MAX, run)
  })
  return { cancel: () => timer.cancel() }
}

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  after: (ms, run) => {
    if (ms > TIMER_MS_MAX) return afterLong(ms, run)
    const timer = setTimeout(run, ms)
    return { cancel: () => clearTimeout(timer) }
  },
  nextRound: (periodMs, run) => {
    const ofPeriod = rounds.get(periodMs) ?? new Rounds(periodMs)
    rounds.set(periodMs, ofPeriod)
    return ofPeriod.add(run)
  },
  defer: (run) => {
    setImmediate(run)
  },
}
