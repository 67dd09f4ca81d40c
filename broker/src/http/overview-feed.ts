/**
 * One look at the cluster a second, for all pages that are open at this broker; none while there are none. An overview that has not
 * changed is not sent again, and pages are told when their lists may have changed, so that they need not ask all the time.
 */
import type { ClusterEvent, Overview, Sample } from '@robust/console'
import type { placement } from '@robust/proto'
import { type EventStream, frameOf } from './event-stream.ts'
import { Rates } from './rates.ts'

export interface Look {
  readonly overview: Overview
  /** Undefined: the Placement Center does not answer. */
  readonly reports: readonly placement.NodeReport[] | undefined
  /** A broker whose report is older counts as silent. */
  readonly silentMs?: number
  /** Index of the metadata that this broker answers by. */
  readonly metadataIndex: number
}

export interface OverviewPort {
  look(): Promise<Look>
  /** Events after that sequence, the oldest first; it may reject. */
  events(after: number): Promise<readonly ClusterEvent[]>
}

const LOOK_MS = 1_000
const SAMPLES_MAX = 300
const EVENTS_MAX = 500
const CHANGED = frameOf('changed', {})

export class OverviewFeed {
  readonly #port: OverviewPort
  readonly #streams = new Set<EventStream>()
  readonly #rates = new Rates()
  #timer: NodeJS.Timeout | undefined
  #overview = ''
  #state: string | undefined
  #samples: Sample[] = []
  #events: ClusterEvent[] = []
  #isLooking = false
  #isAsking = false

  constructor(port: OverviewPort) {
    this.#port = port
  }

  add(stream: EventStream): void {
    this.#streams.add(stream)
    if (this.#timer === undefined) {
      this.#timer = setInterval(() => void this.#look(), LOOK_MS)
      // The last overview may be old.
      this.#overview = ''
      void this.#look()
    } else if (this.#overview !== '') stream.send(this.#overview)
    if (this.#samples.length > 0) stream.send(frameOf('samples', this.#samples))
    if (this.#events.length > 0) stream.send(frameOf('events', this.#events))
  }

  remove(stream: EventStream): void {
    this.#streams.delete(stream)
    if (this.#streams.size === 0) this.stop()
  }

  stop(): void {
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  async #look(): Promise<void> {
    if (this.#isLooking) return
    this.#isLooking = true
    try {
      const look = await this.#port.look()
      const { overview, reports, silentMs } = look
      const state = stateOf(look)
      if (state === undefined || state !== this.#state) this.#tell(CHANGED)
      this.#state = state
      const frame = frameOf('overview', overview)
      if (frame !== this.#overview) this.#tell(frame)
      this.#overview = frame
      if (reports !== undefined) this.#sample(this.#rates.sample(reports, Date.now(), silentMs))
    } finally {
      this.#isLooking = false
    }
    await this.#askForEvents()
  }

  /** Without a leader this takes many seconds, and pages take a broker that is silent for so long for gone. */
  async #askForEvents(): Promise<void> {
    if (this.#isAsking) return
    this.#isAsking = true
    const fresh = await this.#port.events(this.#events.at(-1)?.sequence ?? 0).catch(() => [])
    this.#isAsking = false
    if (fresh.length === 0) return
    this.#events = [...this.#events, ...fresh].slice(-EVENTS_MAX)
    this.#tell(frameOf('events', fresh.slice(-EVENTS_MAX)))
  }

  #sample(sample: Sample): void {
    const oldest = sample.timeMs - SAMPLES_MAX * LOOK_MS
    this.#samples = this.#samples.filter(({ timeMs }) => timeMs > oldest)
    this.#samples.push(sample)
    this.#tell(frameOf('samples', [sample]))
  }

  #tell(frame: string): void {
    for (const stream of this.#streams) stream.send(frame)
  }
}

/** A text that changes with the metadata, with every commit, connection, subscription, member of a group, message and count of a queue. Undefined: nobody can tell. */
function stateOf({ overview, reports, metadataIndex }: Look): string | undefined {
  if (reports === undefined || overview.health !== 'healthy') return undefined
  const counts = reports.map(({ report }) => [
    report?.protocols,
    report?.readerChanges,
    report?.shards.map(({ commitNumber, queueChanges = 0 }) => commitNumber + queueChanges),
  ])
  return JSON.stringify([metadataIndex, counts])
}
