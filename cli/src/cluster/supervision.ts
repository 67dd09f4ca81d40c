/**
 * Which nodes are started again. A process that ended though no command ended it comes back at once; one that goes on
 * ending comes back later each time. Pure: what is decided is kept in the node's record, so that any supervisor can go on.
 */
import type { ProcessState } from './process-table.ts'
import type { NodeRecord } from './state.ts'

/** Deaths in a row that are answered at once. */
const QUICK = 3
const DELAY_MS = 1_000
const DELAY_MS_MAX = 30_000

/** A process that has lived for so long ended for another reason than the ones before it. */
const SETTLED_MS = 60_000

export type Step =
  /** The node has died: its record now says when it is started again. */
  | { readonly kind: 'note'; readonly node: NodeRecord }
  | { readonly kind: 'start'; readonly node: NodeRecord }
  /** It lives, and its earlier deaths are forgotten. */
  | { readonly kind: 'settle'; readonly node: NodeRecord }

/** Undefined: nothing has to be done. */
export function nextStep(node: NodeRecord, process: ProcessState, nowMs: number): Step | undefined {
  const { deaths } = node
  if (node.pid === null || node.isKilled === true) return undefined
  if (process !== 'stopped') {
    if (deaths === undefined || nowMs - deaths.startMs < SETTLED_MS) return undefined
    const { deaths: _, ...settled } = node
    return { kind: 'settle', node: settled }
  }
  if (deaths?.pid !== node.pid) {
    const count = (deaths?.count ?? 0) + 1
    const startMs = nowMs + delayMs(count)
    return { kind: 'note', node: { ...node, deaths: { count, startMs, pid: node.pid } } }
  }
  // A clock that was put back must not keep a node down.
  const isDue = nowMs >= deaths.startMs || deaths.startMs - nowMs > DELAY_MS_MAX
  return isDue ? { kind: 'start', node } : undefined
}

function delayMs(count: number): number {
  return count <= QUICK ? 0 : Math.min(DELAY_MS * 2 ** (count - QUICK - 1), DELAY_MS_MAX)
}

/** Says what is wrong with a node that does not stay alive; undefined: nothing is. */
export function describeDeaths({ name, deaths }: NodeRecord): string | undefined {
  if (deaths === undefined || deaths.count <= QUICK) return undefined
  const at = new Date(deaths.startMs).toISOString()
  return `${name} has ended ${deaths.count} times in a row (started again at ${at}; robust cluster logs ${name})`
}
