/** Context of every command: where state is kept, where results go, and when to stop. */
import { setTimeout as sleep } from 'node:timers/promises'
import { lockCluster } from './cluster/lock.ts'
import type { ClusterState, StateStore } from './cluster/state.ts'
import { CliError, interrupted, usageError } from './errors.ts'
import { exitCodes } from './exit-codes.ts'
import { actFor } from './operator.ts'
import type { Format, Output } from './output.ts'

export interface Context {
  readonly store: StateStore
  readonly output: Output
  readonly format: Format
  /** Aborted, with the signal's name as its reason, when the user wants the command to end. */
  readonly signal: AbortSignal
  /** Aborted when the command has ended. */
  readonly ended: AbortSignal
  /** How this program was called, for the commands that it suggests. */
  readonly command: string
}

export const defaultCluster = 'local'

/** The cluster that is meant: the one named, else the current one, else `local`. */
export function clusterName(context: Context, named: string | undefined): string {
  return checkName(named ?? context.store.current ?? defaultCluster)
}

/** The name for a command that starts nodes, which a current `server start` cannot have more of. */
export function nameToStart(context: Context, named: string | undefined): string {
  const name = clusterName(context, named)
  return named === undefined && context.store.read(name)?.isServer === true ? defaultCluster : name
}

export function checkName(name: string): string {
  if (!/^[a-z0-9][a-z0-9-]{0,39}$/.test(name)) {
    throw usageError(`--name ${name}: a name is made of a-z, 0-9 and -, 40 at most`)
  }
  return name
}

/** Throws NO_SUCH_CLUSTER. */
export function requireCluster(context: Context, named: string | undefined): ClusterState {
  const name = clusterName(context, named)
  const state = context.store.read(name)
  if (state !== undefined) {
    actFor(state)
    return state
  }
  const others = context.store.list()
  const exists = others.length === 0 ? 'there is none' : `there is ${others.join(', ')}`
  throw new CliError('NO_SUCH_CLUSTER', {
    message: `there is no cluster ${name}`,
    cause: `${exists} on this machine`,
    hint: 'robust cluster up --nodes 3',
    exit: exitCodes.notFound,
  })
}

/** The same, of a cluster whose processes are on this machine. */
export function requireOwnCluster(context: Context, named: string | undefined): ClusterState {
  const state = requireCluster(context, named)
  if (state.isElsewhere !== true) return state
  throw new CliError('USAGE', {
    message: `${state.name} runs on other machines, and this command is for processes of this one`,
    cause: 'its processes are started, stopped and read there: systemctl, journalctl, kubectl',
    hint: 'robust cluster status, events or drain; --name local means a cluster of this machine',
    exit: exitCodes.usage,
  })
}

/** The same, of a cluster whose nodes can be started and stopped one by one. */
export function requireOwnNodes(context: Context, named: string | undefined): ClusterState {
  const state = requireOwnCluster(context, named)
  if (state.isServer !== true) return state
  const message = `${state.name} is one process with all roles, which logs where it was started`
  throw usageError(message, 'robust cluster up --nodes 3')
}

/** How long a command waits for another one that is about to end; the supervisor holds the lock for an instant. */
const LOCK_MS = 1_000
const LOCK_POLL_MS = 20

/** Runs a change while no other command changes the cluster. */
export async function whileLocked<T>(
  context: Context,
  cluster: string,
  change: () => Promise<T>,
): Promise<T> {
  const release = await lockSoon(context.store.folder(cluster))
  try {
    return await change()
  } finally {
    release()
  }
}

async function lockSoon(folder: string): Promise<() => void> {
  const end = performance.now() + LOCK_MS
  for (;;) {
    try {
      return lockCluster(folder)
    } catch (error) {
      const isBusy = error instanceof CliError && error.id === 'CLUSTER_BUSY'
      if (!isBusy || performance.now() > end) throw error
    }
    await sleep(LOCK_POLL_MS)
  }
}

export function throwIfInterrupted({ signal }: Context): void {
  if (signal.aborted) throw interrupted(signal.reason)
}
