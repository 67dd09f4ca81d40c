/** `robust cluster status`: who does what and how they are; the exit code tells health. */

import { setTimeout as sleep } from 'node:timers/promises'
import { storiesOf } from '@robust/console'
import { askCluster } from '../cluster/ask.ts'
import { placementOf } from '../cluster/launch.ts'
import { rememberMembers, startWords } from '../cluster/target.ts'
import {
  type ClusterView,
  type Health,
  type Load,
  type NodeView,
  viewCluster,
} from '../cluster/view.ts'
import { type Context, requireCluster } from '../context.ts'
import { exitCodes } from '../exit-codes.ts'
import {
  harmless,
  LINE_WIDTH,
  type Paint,
  rate,
  sizeOf,
  table,
  visibleLength,
  wrapped,
} from '../output.ts'
import { formatStories, newestEvents } from './cluster-events.ts'

const exits: Readonly<Record<Health, number>> = {
  healthy: exitCodes.ok,
  degraded: exitCodes.failed,
  critical: exitCodes.critical,
  stopped: exitCodes.critical,
  unknown: exitCodes.tryAgain,
}

export async function clusterStatus(context: Context, options: { name?: string }): Promise<number> {
  const { output, format } = context
  const answers = await askCluster(requireCluster(context, options.name))
  rememberMembers(context, answers.state, answers.placement.values())
  const view = viewCluster(answers)
  if (format === 'json') output.json(view)
  else if (view.health === 'stopped') {
    output.print(`cluster ${view.name} is stopped`)
    output.print(`start it: ${context.command} ${startWords(answers.state)}`)
  } else output.print(formatView(view, output.paint, format === 'wide'))
  return exits[view.health]
}

interface WatchOptions {
  readonly name?: string
  readonly isTerminal: boolean
  /** The height of the terminal now. */
  readonly rows: () => number | undefined
}

const WATCH_MS = 1_000
const STORIES = 8
/** A screen of its own, which leaves the one before as it was. */
const SCREEN = {
  begin: '\u001b[?1049h\u001b[?25l',
  home: '\u001b[H',
  rest: '\u001b[J',
  end: '\u001b[?25h\u001b[?1049l',
}

/** Ends by a signal. A program that reads it gets one status after the other. */
export async function watchStatus(context: Context, options: WatchOptions): Promise<number> {
  const { output, format, signal } = context
  const { isTerminal, name } = options
  const show = (status: string, stories: readonly string[]): void => {
    const size = { rows: options.rows() || Infinity, columns: output.columns ?? LINE_WIDTH }
    const text = screenOf(status, stories, size)
    if (isTerminal)
      output.steer(`${SCREEN.home}${clearedLines(harmless(text, true))}${SCREEN.rest}`)
    else output.print(text)
  }
  if (isTerminal) output.steer(SCREEN.begin)
  try {
    while (!signal.aborted) {
      const state = requireCluster(context, name)
      const view = viewCluster(await askCluster(state))
      const stories = storiesOf(await newestEvents(placementOf(state))).slice(-STORIES)
      const told = stories.map((story) => formatStories([story], output.paint, output.columns))
      if (format === 'json') output.print(JSON.stringify(view))
      else show(formatView(view, output.paint, format === 'wide'), told)
      await sleep(WATCH_MS, undefined, { signal }).catch(() => undefined)
    }
  } finally {
    if (isTerminal) output.steer(SCREEN.end)
  }
  return exitCodes.ok
}

/** A text that is higher than the terminal would push its first lines, with the health, out of it. */
export function screenOf(
  status: string,
  stories: readonly string[],
  { rows, columns }: { readonly rows: number; readonly columns: number },
): string {
  const fits = (lines: readonly string[]): boolean =>
    lines.reduce((sum, line) => sum + Math.ceil((visibleLength(line) || 1) / columns), 0) <= rows
  for (let first = 0; first < stories.length; first++) {
    const text = `${status}\n\n${stories.slice(first).join('\n')}`
    if (fits(text.split('\n'))) return text
  }
  const lines = status.split('\n')
  if (fits(lines)) return status
  const kept = lines.findLastIndex((_, at) => fits([...lines.slice(0, at), '']))
  return [...lines.slice(0, kept), `(${lines.length - kept} more lines)`].join('\n')
}

/** Each line ends what was there before it. */
function clearedLines(text: string): string {
  return text.replaceAll('\n', '\u001b[K\n')
}

export function formatView(view: ClusterView, paint: Paint, isWide = false): string {
  const parts = [formatHead(view, paint), formatNodes(view.nodes, paint, isWide)]
  const brokers = view.nodes.filter(({ role }) => role === 'broker')
  if (brokers.length > 0) parts.push(formatBrokers(brokers, paint, isWide))
  return parts.join('\n\n')
}

const TITLE_WIDTH = 11

function formatHead(view: ClusterView, paint: Paint): string {
  const { placement, shards, storage } = view
  const { green, yellow, red } = paint
  const colour = { healthy: green, degraded: yellow, critical: red, unknown: yellow, stopped: red }[
    view.health
  ]
  const hasQuorum = placement.quorum ? 'yes' : placement.unknown > 0 ? 'not known' : 'NO'
  const quorum = `quorum ${hasQuorum}, ${placement.answering} of ${placement.members} answer`
  const leader = `leader ${placement.leader ?? 'none'}, term ${placement.term ?? '-'}, ${quorum}`
  const loss = shards.dataLoss > 0 ? `, ${red(`${shards.dataLoss} with DATA LOSS`)}` : ''
  const silent = storage.unknown ? 'has not answered in time' : red('does not answer')
  const serves = storage.serving ? 'serves' : silent
  const lines = [
    ['cluster', `${paint.bold(view.name)} (${view.clusterId})`],
    ['health', colour(view.health)],
    ...view.reasons.map((reason) => ['', `- ${reason}`]),
    ['placement', leader],
    ['shards', `${shards.open} of ${shards.total} open${loss}`],
    ['storage', `${storage.url} ${serves}`.trimStart()],
    ...wrapped(storage.promise ?? '', LINE_WIDTH - TITLE_WIDTH).map((text) => ['', text]),
  ]
  return lines
    .map(([title = '', text]) => `${paint.dim(title.padEnd(TITLE_WIDTH - 1))} ${text}`)
    .join('\n')
}

function formatNodes(nodes: readonly NodeView[], paint: Paint, isWide: boolean): string {
  const hasPids = nodes.some(({ managed }) => managed)
  const columns = [
    { title: 'NODE' },
    { title: 'ROLE' },
    { title: 'STATE' },
    ...(hasPids ? [{ title: 'PID', right: true }] : []),
    { title: 'RSS', right: true },
    ...(isWide ? [{ title: 'ENDPOINTS' }] : []),
  ]
  const rows = nodes.map((node) => [
    node.name,
    node.placementRole === null ? node.role : `${node.role} ${node.placementRole}`,
    paintState(node.state, paint),
    ...(hasPids ? [node.managed ? String(node.pid ?? '-') : 'by hand'] : []),
    node.memoryBytes === null ? '-' : sizeOf(node.memoryBytes),
    node.endpoints.map(({ protocol, host, port }) => `${protocol} ${host}:${port}`).join('  '),
  ])
  return table(columns, rows, paint)
}

interface BrokerColumn {
  readonly title: string
  readonly cell: (broker: NodeView) => string
  readonly isWide?: boolean
}

const ofLoad = (show: (load: Load) => string) => (broker: NodeView) =>
  broker.load === null ? '-' : show(broker.load)

const BROKER_COLUMNS: readonly BrokerColumn[] = [
  { title: 'EPOCH', cell: ({ epoch }) => String(epoch ?? '-'), isWide: true },
  { title: 'SHARDS', cell: ({ shards }) => String(shards?.owned ?? '-') },
  { title: 'OPEN', cell: ({ shards }) => String(shards?.open ?? '-') },
  { title: 'LOST', cell: ({ shards }) => String(shards?.dataLoss ?? '-'), isWide: true },
  { title: 'CONN', cell: ofLoad(({ connections }) => String(connections)) },
  { title: 'SESSIONS', cell: ofLoad(({ sessions }) => String(sessions)) },
  { title: 'IN/S', cell: ofLoad((load) => rate(load.messagesInPerSecond)) },
  { title: 'OUT/S', cell: ofLoad((load) => rate(load.messagesOutPerSecond)) },
  { title: 'CPU', cell: ofLoad(({ cpuFraction }) => `${(cpuFraction * 100).toFixed(0)}%`) },
  {
    title: 'LOOP DELAY',
    cell: ofLoad(({ eventLoopDelayMs }) => `${eventLoopDelayMs.toFixed(1)} ms`),
    isWide: true,
  },
]

function formatBrokers(brokers: readonly NodeView[], paint: Paint, isWide: boolean): string {
  const shown = BROKER_COLUMNS.filter((column) => isWide || column.isWide !== true)
  const columns = [{ title: 'BROKER' }, ...shown.map(({ title }) => ({ title, right: true }))]
  const rows = brokers.map((broker) => [broker.name, ...shown.map(({ cell }) => cell(broker))])
  return table(columns, rows, paint)
}

function paintState(state: NodeView['state'], paint: Paint): string {
  if (state === 'running') return paint.green(state)
  return state === 'stopped' || state === 'unreachable' ? paint.red(state) : paint.yellow(state)
}
