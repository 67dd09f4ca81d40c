/** Rates of the cluster, from the totals that its brokers report. Pure. */
import type { BrokerLoad, ProtocolRates, Sample } from '@robust/console'
import type { placement } from '@robust/proto'

interface Known {
  readonly reportedMs: number
  readonly totals: ReadonlyMap<string, placement.ProtocolTotals>
  readonly rates: ReadonlyMap<string, ProtocolRates>
}

const NOTHING: ProtocolRates = { connections: 0, in: 0, out: 0 }
/** Two looks at one report are this near to each other. */
const SAME_MS = 100

export class Rates {
  #known = new Map<string, Known>()

  /** `nowMs`: wall clock. Reports that are older than `silentMs` do not count. */
  sample(reports: readonly placement.NodeReport[], nowMs: number, silentMs = Infinity): Sample {
    const protocols: Record<string, ProtocolRates> = {}
    const brokers: Record<string, BrokerLoad> = {}
    const now = new Map<string, Known>()
    for (const { nodeId, ageMs, report } of reports) {
      if (report === undefined || ageMs > silentMs) continue
      const known = ratesOf(report.protocols, nowMs - ageMs, this.#known.get(nodeId))
      now.set(nodeId, known)
      let own = NOTHING
      for (const [name, rates] of known.rates) {
        own = sum(own, rates)
        protocols[name] = sum(protocols[name] ?? NOTHING, rates)
      }
      const { cpuFraction: cpu, memoryBytes, eventLoopDelayMs: loopDelayMs } = report
      brokers[nodeId] = { ...own, cpu, memoryBytes, loopDelayMs }
    }
    this.#known = now
    return { timeMs: nowMs, protocols, brokers }
  }
}

function ratesOf(
  protocols: readonly placement.ProtocolTotals[],
  reportedMs: number,
  before: Known | undefined,
): Known {
  if (before !== undefined && reportedMs - before.reportedMs < SAME_MS) return before
  const totals = new Map(protocols.map((each) => [each.name, each]))
  const seconds = (reportedMs - (before?.reportedMs ?? reportedMs)) / 1_000
  const rates = protocols.map((each) => {
    const last = before?.totals.get(each.name)
    const { connections } = each
    if (last === undefined) return [each.name, { ...NOTHING, connections }] as const
    // A process that began anew counts from nothing.
    const more = (total: number, known: number): number =>
      Math.round(((total >= known ? total - known : total) / seconds) * 10) / 10
    const into = more(each.messagesIn, last.messagesIn)
    return [
      each.name,
      { connections, in: into, out: more(each.messagesOut, last.messagesOut) },
    ] as const
  })
  return { reportedMs, totals, rates: new Map(rates) }
}

function sum(one: ProtocolRates, other: ProtocolRates): ProtocolRates {
  return {
    connections: one.connections + other.connections,
    in: one.in + other.in,
    out: one.out + other.out,
  }
}
