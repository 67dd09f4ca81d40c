/** `robust cluster events`: what the Placement Center decided and the supervisor did, when and why. */

import { setTimeout as sleep } from 'node:timers/promises'
import { type Story, storiesOf } from '@robust/console'
import type { placement } from '@robust/proto'
import { answersTo, noAnswer, repliesOf } from '../answers.ts'
import { askEvents } from '../clients.ts'
import { placementOf } from '../cluster/launch.ts'
import type { ClusterState } from '../cluster/state.ts'
import { supervisorEvents } from '../cluster/supervisor.ts'
import { refuseStopped } from '../cluster/target.ts'
import { type Context, requireCluster } from '../context.ts'
import { CliError, interrupted } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { LINE_WIDTH, oneLine, type Paint, tableWithText, timeOf, wrapped } from '../output.ts'

export interface EventsOptions {
  readonly name?: string
  readonly limit: number
  readonly follow?: boolean
  /** Single events, as the Placement Center has them. */
  readonly detail?: boolean
}

const pollMs = 300

export async function showEvents(context: Context, options: EventsOptions): Promise<number> {
  const { output, format, signal } = context
  const state = requireCluster(context, options.name)
  if (state.externalPlacement.length === 0) refuseStopped(state)
  const addresses = placementOf(state)
  const decided = await eventsAfter(addresses, 0)
  const restarts = restartsOf(state)
  const all = inOrder([...decided, ...restarts])
  if (format !== 'json' && options.detail !== true) {
    return tellStories(context, { ...options, events: all, state })
  }
  const shown = options.limit === 0 ? all : all.slice(-options.limit)
  if (options.follow !== true) {
    if (format === 'json') output.json(shown.map(eventJson))
    else output.print(formatEvents(context, shown))
    return exitCodes.ok
  }
  let last = decided.at(-1)?.sequence ?? 0
  let told = restarts.length
  let fresh: readonly placement.DecisionEvent[] = shown
  let isFirst = true
  while (!signal.aborted) {
    if (format === 'json') {
      for (const event of fresh) output.print(JSON.stringify(eventJson(event)))
    } else if (fresh.length > 0 || isFirst) {
      const text = formatEvents(context, fresh)
      output.print(isFirst ? text : text.slice(text.indexOf('\n') + 1))
      isFirst = false
    }
    await sleep(pollMs, undefined, { signal }).catch(() => undefined)
    const decisions = await eventsAfter(addresses, last).catch(() => [])
    last = decisions.at(-1)?.sequence ?? last
    const known = restartsOf(state)
    fresh = inOrder([...decisions, ...known.slice(told)])
    told = known.length
  }
  throw interrupted(signal.reason)
}

interface Telling extends EventsOptions {
  readonly events: readonly placement.DecisionEvent[]
  readonly state: ClusterState
}

async function tellStories(
  context: Context,
  { events, state, ...options }: Telling,
): Promise<number> {
  const { output, signal } = context
  const { limit, follow = false } = options
  const stories = storiesOf(events)
  const shown = limit === 0 ? stories : stories.slice(-limit)
  if (shown.length > 0) output.print(formatStories(shown, output.paint, output.columns))
  if (!follow) return exitCodes.ok
  const told = new Set(stories.map(keyOf))
  let known = events
  while (!signal.aborted) {
    await sleep(pollMs, undefined, { signal }).catch(() => undefined)
    const decisions = await eventsAfter(placementOf(state), lastSequence(known)).catch(() => [])
    const decided = known.filter(({ sequence }) => sequence > 0)
    known = inOrder([...decided, ...decisions, ...restartsOf(state)])
    // A story grows while its events come: it is told when they have stopped, and again when it goes on.
    const fresh = storiesOf(known).filter((story) => {
      const { timeMs = 0 } = story.events.at(-1) ?? {}
      return !told.has(keyOf(story)) && Date.now() - timeMs > SETTLED_MS
    })
    for (const story of fresh) told.add(keyOf(story))
    if (fresh.length > 0) output.print(formatStories(fresh, output.paint, output.columns))
  }
  throw interrupted(signal.reason)
}

const SETTLED_MS = 1_000

function keyOf({ timeMs, text }: Story): string {
  return `${timeMs} ${text}`
}

function lastSequence(events: readonly placement.DecisionEvent[]): number {
  return Math.max(0, ...events.map(({ sequence }) => sequence))
}

/** Empty: nobody tells them at the moment. */
export function newestEvents(
  addresses: readonly string[],
): Promise<readonly placement.DecisionEvent[]> {
  return eventsAfter(addresses, 0).catch(() => [])
}

export function formatStories(stories: readonly Story[], paint: Paint, width = LINE_WIDTH): string {
  const colours = { bad: paint.red, good: paint.green, plain: (text: string) => text }
  return stories
    .map(({ timeMs, tone, text }) => {
      const lines = wrapped(oneLine(text), width - TIME_WIDTH).map(colours[tone])
      return `${paint.dim(timeOf(timeMs))}  ${lines.join(`\n${' '.repeat(TIME_WIDTH)}`)}`
    })
    .join('\n')
}

const TIME_WIDTH = timeOf(0).length + 2

/** Dead processes that were started again: the Placement Center knows nothing of them, so they have no number of its. */
function restartsOf(state: ClusterState): readonly placement.DecisionEvent[] {
  return supervisorEvents(state).map(({ timeMs, subject, reason }) => ({
    timeMs,
    kind: 'ProcessRestarted',
    subject,
    reason,
    sequence: 0,
    index: 0,
    shards: [],
  }))
}

function inOrder(events: readonly placement.DecisionEvent[]): readonly placement.DecisionEvent[] {
  return events.toSorted((one, other) => one.timeMs - other.timeMs)
}

/** From the node that has applied most, of those that answer at once if there are any. Throws UNREACHABLE, NO_ANSWER. */
async function eventsAfter(
  addresses: readonly string[],
  after: number,
): Promise<readonly placement.DecisionEvent[]> {
  const answers = await answersTo(addresses, (address, deadlineMs) =>
    askEvents(address, { after, limit: 0 }, deadlineMs),
  )
  const [newest] = repliesOf(answers)
    .map(({ events }) => events)
    .toSorted((one, other) => (other.at(-1)?.sequence ?? 0) - (one.at(-1)?.sequence ?? 0))
  if (newest !== undefined) return newest
  if (answers.some(({ kind }) => kind === 'unknown')) throw noAnswer('the Placement Center')
  throw unreachable(addresses)
}

function formatEvents(context: Context, events: readonly placement.DecisionEvent[]): string {
  const columns = [
    { title: 'TIME' },
    { title: 'KIND' },
    { title: 'SUBJECT' },
    { title: 'SHARDS' },
    { title: 'REASON' },
  ]
  const rows = events.map(({ timeMs, kind, subject, shards, reason }) => [
    timeOf(timeMs),
    kind,
    subject || '-',
    formatShards(shards),
    reason,
  ])
  return tableWithText(context, columns, rows)
}

/** `22: 0-20,33`: how many, and which. */
export function formatShards(shards: readonly number[]): string {
  if (shards.length === 0) return '-'
  const sorted = shards.toSorted((one, other) => one - other)
  const ranges: string[] = []
  let first = sorted[0] ?? 0
  for (const [at, shard] of sorted.entries()) {
    if (sorted[at + 1] === shard + 1) continue
    ranges.push(first === shard ? `${shard}` : `${first}-${shard}`)
    first = sorted[at + 1] ?? 0
  }
  const shown = ranges.length > RANGES_SHOWN ? [...ranges.slice(0, RANGES_SHOWN), '...'] : ranges
  return `${shards.length}: ${shown.join(',')}`
}

const RANGES_SHOWN = 8

function eventJson(event: placement.DecisionEvent) {
  const { sequence, index, timeMs, kind, subject, reason, shards } = event
  return { sequence, index, time: new Date(timeMs).toISOString(), kind, subject, reason, shards }
}

function unreachable(addresses: readonly string[]): CliError {
  return new CliError('UNREACHABLE', {
    message: `no Placement Center node answers at ${addresses.join(', ')}`,
    hint: 'robust cluster status',
    exit: exitCodes.unreachable,
  })
}
