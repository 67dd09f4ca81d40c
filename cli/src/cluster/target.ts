/** Which cluster a command is for, and who gives it. */

import type { placement as wire } from '@robust/proto'
import { type Context, defaultCluster, requireCluster } from '../context.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { actBy, actFor, actIn } from '../operator.ts'
import { watchStorage } from '../storage-watch.ts'
import { placementOf } from './launch.ts'
import { nodeState } from './nodes.ts'
import type { ClusterState } from './state.ts'

export interface TargetOptions {
  /** Name of the cluster. */
  readonly name?: string
  /** Addresses of the Placement Center of a cluster that has no state here. */
  readonly placement?: string
  readonly tenant?: string
}

const watched = new WeakSet<AbortSignal>()

/** Addresses of its Placement Center. */
export function addressesOf(context: Context, options: TargetOptions): readonly string[] {
  const addresses = findAddresses(context, options)
  if (!watched.has(context.ended)) void watchStorage(context, addresses)
  watched.add(context.ended)
  return addresses
}

function findAddresses(
  context: Context,
  { name, placement, tenant }: TargetOptions,
): readonly string[] {
  actIn(tenant)
  if (placement === undefined) {
    const state = requireCluster(context, name)
    if (state.externalPlacement.length === 0) refuseStopped(state)
    return placementOf(state)
  }
  const addresses = placement.split(',')
  for (const address of addresses) {
    if (!/^.+:\d+$/.test(address)) throw usageError(`--placement ${address} is not HOST:PORT`)
  }
  const meant = clusterAt(context, addresses)
  if (meant === undefined) actBy(undefined)
  else actFor(meant)
  return addresses
}

/** The cluster that is known here and has one of the addresses. */
export function clusterAt(
  { store }: Context,
  addresses: readonly string[],
): ClusterState | undefined {
  const ours = store.list().flatMap((cluster) => store.read(cluster) ?? [])
  const named = addresses.map((address) => address.replace(/^localhost:/, '127.0.0.1:'))
  // The ports of a cluster that is down may be those of `server start` now.
  return ours
    .filter(
      ({ isElsewhere, nodes }) =>
        isElsewhere === true || nodes.some((node) => nodeState(node) !== 'stopped'),
    )
    .find((state) => placementOf(state).some((each) => named.includes(each)))
}

/** Commands reach a cluster of other machines by any member, also when the one that was named first is gone. */
export function rememberMembers(
  { store }: Context,
  state: ClusterState,
  replies: Iterable<Pick<wire.StatusReply, 'role' | 'hasQuorum' | 'members'>>,
): void {
  if (state.isElsewhere !== true) return
  const leader = [...replies].find(({ role, hasQuorum }) => role === 'leader' && hasQuorum)
  const members = leader?.members.map(({ address }) => address) ?? []
  const isKnown = members.every((address) => state.externalPlacement.includes(address))
  if (!isKnown) store.write({ ...state, externalPlacement: members })
}

/** Throws UNREACHABLE when none of the cluster's processes runs. */
export function refuseStopped(state: ClusterState): void {
  if (state.nodes.length === 0 || state.nodes.some((node) => nodeState(node) !== 'stopped')) return
  throw new CliError('UNREACHABLE', {
    message: `cluster ${state.name} is stopped`,
    hint: `robust ${startWords(state)}`,
    exit: exitCodes.unreachable,
  })
}

/** The command that starts it again. */
export function startWords(state: ClusterState): string {
  const { isServer, name, portOffset, dataDir, serverFlags = [] } = state
  if (isServer !== true) return name === defaultCluster ? 'cluster up' : `cluster up --name ${name}`
  const offset = portOffset === 0 ? '' : ` --port-offset ${portOffset}`
  return `server start --name ${name} --data ${[dataDir, ...serverFlags].map(quoted).join(' ')}${offset}`
}

function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}

export { who } from '../operator.ts'
