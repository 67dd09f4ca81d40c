/**
 * How far each group that is coordinated here was behind in the last hour, so that the console shows a trend as soon as it is
 * opened. It is kept in memory, and begins anew when the group moves to another broker.
 */
import type { admin } from '@robust/proto'
import type { Clock, Timer } from './core/ports/clock.ts'
import type { OperatorCalls } from './http/ports.ts'

type GroupCalls = Pick<OperatorCalls, 'listGroups' | 'describeGroup'>

const SAMPLE_MS = 30_000
const KEPT_MS = 3_600_000
/** Each partition costs a read from storage. Groups beyond these limits have their turn in the next round. */
const ROUND_GROUPS = 200
const ROUND_PARTITIONS = 1_000

export class LagHistory {
  readonly #clock: Clock
  readonly #samples = new Map<string, admin.LagSample[]>()
  #after = ''
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The oldest first. */
  of(group: string): admin.LagSample[] {
    return this.#samples.get(group) ?? []
  }

  start(calls: GroupCalls): void {
    this.#timer = this.#clock.after(SAMPLE_MS, () => {
      const again = (): void => {
        if (this.#timer !== undefined) this.start(calls)
      }
      // A round fails while shards move or storage is away, which leaves a gap in the chart.
      this.#sample(calls).then(again, again)
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  async #sample(calls: GroupCalls): Promise<void> {
    const timeMs = this.#clock.wallMs()
    for (const [name, samples] of this.#samples) {
      while ((samples[0]?.timeMs ?? timeMs) <= timeMs - KEPT_MS) samples.shift()
      if (samples.length === 0) this.#samples.delete(name)
    }
    const { groups } = await calls.listGroups({
      filter: '',
      after: this.#after,
      limit: ROUND_GROUPS,
    })
    let partitions = 0
    for (const { name } of groups) {
      if (partitions >= ROUND_PARTITIONS) return
      this.#after = name
      const offsets = (await calls.describeGroup({ name })).group?.offsets ?? []
      partitions += offsets.length
      let lag = 0
      for (const { startOffset, endOffset, done, offset = endOffset } of offsets)
        lag += Math.max(0, endOffset - Math.max(startOffset, offset + done))
      if (offsets.length > 0) this.#samples.set(name, [...this.of(name), { timeMs, lag }])
    }
    if (groups.length < ROUND_GROUPS) this.#after = ''
  }
}
