/** Runs a scenario: workloads go on while faults come, one after the other; then all is healed, and judged. */
import type { Verdict } from './checkers/verdict.ts'
import type { ClusterControl } from './control.ts'
import { outages, recoveries } from './history.ts'
import { type Event, latencyOf, type Recovery, type Report } from './report.ts'
import type { Fault } from './scenario/faults.ts'
import { begin } from './scenario/inflict.ts'
import { planLast, planSteps, type Step } from './scenario/plan.ts'
import { parseScenario, ScenarioError } from './scenario/scenario.ts'
import { seededRandom } from './scenario/seeded-random.ts'
import { WORKLOADS } from './workloads/all.ts'
import { pause, type Workload, type WorkloadOptions, within } from './workloads/workload.ts'

export interface RunOptions {
  readonly control: ClusterControl
  /** The scenario file. */
  readonly text: string
  readonly seed: number
  /** Instead of the scenario's, ms. */
  readonly durationMs?: number
  /** Clients of each workload. */
  readonly clients?: number
  /** Storage of the cluster, for the report. */
  readonly storage: string
  readonly say: (event: Event) => void
  /** Called once a second while faults come. */
  readonly onProgress?: (progress: Progress) => void
  /** Workloads from which the scenario names some; those of every protocol unless said otherwise. */
  readonly known?: typeof WORKLOADS
  /** Ends the run early, but in order. */
  readonly signal?: AbortSignal
}

interface Progress {
  readonly atMs: number
  readonly faults: number
  /** Sends of all workloads, by their outcome. */
  readonly acknowledged: number
  readonly unknown: number
}

/** Until every client is served again; longer is stuck. */
const SERVED_MS = 60_000
const HEALTHY_MS = 60_000
const REMOVE_MS = 20_000
/** Clients that are never served say so after a minute; some libraries try for ever to make their topic or queue. */
const START_MS = 70_000

/** A workload has not begun, so no fault was inflicted. Its clients may go on trying until the process ends. */
export class NotBegunError extends Error {
  override readonly name = 'NotBegunError'
}

/** Rejects with a ScenarioError or a NotBegunError before any fault. A fault that cannot be inflicted is told by the report. */
export async function runScenario(options: RunOptions): Promise<Report> {
  const { control, text, seed, clients = 4, known = WORKLOADS } = options
  const scenario = parseScenario(text)
  const durationMs = options.durationMs ?? scenario.durationMs
  const random = seededRandom(seed)
  // First, so that it is the same however many faults there is time for.
  const last = [...planLast(scenario, control.nodes, random)]
  const steps = planSteps(scenario, control.nodes, random)
  const starts = scenario.workloads.map((name) => [name, workloadOf(name, known)] as const)
  const run = `${seed.toString(36)}${Date.now().toString(36)}`
  const { endpoints, metadata } = control
  const reach = { endpoints, ...(metadata !== undefined && { metadata }) }
  const workloads = await startAll(starts, { ...reach, run, clients }, options.signal)
  const log = new Timeline(options.say)
  const passed = new Run(options, { workloads, log })
  const startedAt = new Date().toISOString()
  const endMs = performance.now() + durationMs
  let faults = 0
  const tell = () => options.onProgress?.({ atMs: log.atMs, faults, ...countSends(workloads) })
  const ticker = setInterval(tell, 1_000).unref()
  const next = (): Step | undefined => {
    if (options.signal?.aborted === true) return undefined
    return performance.now() < endMs ? steps.next().value : last.shift()
  }
  for (let step = next(); step !== undefined; step = next()) {
    await passed.step(step)
    faults++
    await pause(scenario.calmMs)
  }
  await passed.settle()
  clearInterval(ticker)
  const verdicts: Record<string, Verdict> = {}
  for (const [name, workload] of workloads) {
    verdicts[name] = await workload.finish().catch(unjudged)
    const { acknowledged, findings } = verdicts[name]
    log.add(`${name}: ${acknowledged} acknowledged, ${findings.length} findings`)
    // Evidence of a broken promise stays, to be looked at; a workload that cannot be removed is no broken promise.
    if (findings.length === 0) await within(workload.remove(), REMOVE_MS)
  }
  const latencies = Object.fromEntries(
    [...workloads].map(([name, { sends }]) => [name, latencyOf(sends)]),
  )
  return {
    version: 1,
    scenario: scenario.name,
    text,
    seed,
    durationMs,
    clients,
    startedAt,
    faults,
    storage: options.storage,
    events: log.events,
    recoveries: passed.recoveries,
    latencies,
    verdicts,
    notInflicted: passed.notInflicted,
  }
}

async function startAll(
  starts: readonly (readonly [name: string, load: (typeof WORKLOADS)[string]])[],
  options: WorkloadOptions,
  signal: AbortSignal | undefined,
): Promise<ReadonlyMap<string, Workload>> {
  const workloads = new Map<string, Workload>()
  const aborted = new Promise((resolve) => signal?.addEventListener('abort', resolve))
  for (const [name, load] of starts) {
    let failure = `its clients were not served within ${START_MS / 1000} s`
    const started = load()
      .then(async (start) => workloads.set(name, await start(options)))
      .catch((error: unknown) => {
        failure = reasonOf(error)
      })
    await within(Promise.race([started, aborted]), signal?.aborted === true ? 0 : START_MS)
    if (workloads.has(name)) continue
    const ended = Array.from(workloads.values(), (one) => one.finish().then(() => one.remove()))
    await within(Promise.allSettled(ended), REMOVE_MS)
    throw new NotBegunError(`the workload ${name} did not begin`, { cause: failure })
  }
  return workloads
}

function countSends(workloads: ReadonlyMap<string, Workload>) {
  const counts = { ok: 0, fail: 0, unknown: 0 }
  for (const { sends } of workloads.values()) for (const { outcome } of sends) counts[outcome]++
  return { acknowledged: counts.ok, unknown: counts.unknown }
}

/** It could not ask the cluster what became of what it has sent. */
function unjudged(error: unknown): Verdict {
  const findings = [{ kind: 'stuck', what: `not judged: ${reasonOf(error)}` }] as const
  return { acknowledged: 0, unknown: 0, delivered: 0, redelivered: 0, findings }
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

function workloadOf(name: string, known: typeof WORKLOADS) {
  const load = known[name]
  if (load !== undefined) return load
  throw new ScenarioError(
    `there is no workload ${name}; there are ${Object.keys(known).join(', ')}`,
  )
}

class Timeline {
  readonly events: Event[] = []
  readonly #say: (event: Event) => void
  readonly #startMs = performance.now()

  constructor(say: (event: Event) => void) {
    this.#say = say
  }

  get atMs(): number {
    return Math.round(performance.now() - this.#startMs)
  }

  add(text: string): Event {
    const event = { atMs: this.atMs, text }
    this.events.push(event)
    this.#say(event)
    return event
  }
}

class Run {
  readonly recoveries: Recovery[] = []
  readonly notInflicted: Event[] = []
  readonly #options: RunOptions
  readonly #workloads: ReadonlyMap<string, Workload>
  readonly #log: Timeline

  constructor(
    options: RunOptions,
    { workloads, log }: { workloads: ReadonlyMap<string, Workload>; log: Timeline },
  ) {
    this.#options = options
    this.#workloads = workloads
    this.#log = log
  }

  async step(step: Step): Promise<void> {
    const { control } = this.#options
    const beginMs = performance.now()
    const undo = await this.#try(`${nameOf(step.fault)} was not inflicted`, () =>
      begin(control, step, (text) => this.#log.add(text)),
    )
    if (undo === undefined) return
    await pause(step.fault.kind === 'wait' ? 0 : step.fault.forMs)
    await this.#try(`${nameOf(step.fault)} was not undone`, undo)
    const endMs = performance.now()
    const isServed = await this.#untilServed(endMs)
    const slowest: string[] = []
    for (const [workload, { sends, clients }] of this.#workloads) {
      const from = (ms: number) => recoveries(sends, clients, ms).map((each) => each ?? SERVED_MS)
      const recovery = {
        fault: nameOf(step.fault),
        workload,
        outageMs: outages(sends, clients, { fromMs: beginMs, toMs: endMs }),
        fromEndMs: from(endMs),
      }
      this.recoveries.push(recovery)
      slowest.push(`${workload} ${Math.round(Math.max(...recovery.outageMs))} ms`)
    }
    const all = isServed ? 'every client is served' : 'CLIENTS ARE STUCK'
    this.#log.add(`${all}; longest without an answer: ${slowest.join(', ')}`)
  }

  /** Everything runs, every link is whole. */
  async settle(): Promise<void> {
    const { control } = this.#options
    await this.#try('links were not healed', async () => control.links?.heal())
    const end = performance.now() + HEALTHY_MS
    for (;;) {
      const trouble = await control.trouble().catch(reasonOf)
      if (trouble === undefined) break
      if (performance.now() > end) {
        this.#log.add(`the cluster is not whole again: ${trouble}`)
        return
      }
      await pause(200)
    }
    this.#log.add('the cluster is whole again')
  }

  /** A process that has ended, a command that fails: the run goes on, and its report tells. */
  async #try<Done>(failure: string, act: () => Promise<Done>): Promise<Done | undefined> {
    try {
      return await act()
    } catch (error) {
      this.notInflicted.push(this.#log.add(`${failure}: ${reasonOf(error)}`))
      return undefined
    }
  }

  async #untilServed(fromMs: number): Promise<boolean> {
    const end = performance.now() + SERVED_MS
    const isServed = ({ sends, clients }: Workload): boolean =>
      recoveries(sends, clients, fromMs).every((ms) => ms !== undefined)
    while (![...this.#workloads.values()].every(isServed)) {
      if (performance.now() > end) return false
      await pause(50)
    }
    return true
  }
}

/** Name under which the table of recoveries joins faults. */
function nameOf(fault: Fault): string {
  if (fault.kind === 'wait' || fault.kind === 'add-member') return fault.kind
  if ('parts' in fault) {
    return fault.parts.map(nameOf).join(fault.kind === 'together' ? ' + ' : ' then ')
  }
  const way = 'oneWay' in fault && fault.oneWay ? ' one way' : ''
  const where = 'aheadMs' in fault ? (fault.aheadMs < 0 ? ' back' : ' ahead') : ''
  return `${fault.kind} ${fault.target.replace(/-\d+$/, '')}${way}${where}`
}
