/**
 * `robust context ...`: clusters that commands can mean, wherever they run. One of another machine is kept as those of this
 * one are, without nodes of its own.
 */
import { cpSync, existsSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type placement, readToken } from '@robust/proto'
import { placementStatus } from '../clients.ts'
import { makeFolder } from '../cluster/folders.ts'
import { leaderStatus } from '../cluster/readiness.ts'
import type { ClusterState } from '../cluster/state.ts'
import { clusterAt } from '../cluster/target.ts'
import { certificatesOf, OPERATOR } from '../cluster/topology.ts'
import { type Context, clusterName, requireCluster } from '../context.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { actFor } from '../operator.ts'
import { tableFor } from '../output.ts'
import { enrollBy } from './joining.ts'
import { done } from './queue.ts'

export interface AddContextOptions {
  /** Folder of an operator's certificates. */
  readonly certificates?: string
  /** A token for an operator. */
  readonly join?: string
  /** URL that brokers which join are told. */
  readonly storage?: string
}

/** A node that was started a moment ago is waited for. */
const LOOK_MS = 15_000
const POLL_MS = 100

export async function addContext(
  context: Context,
  { name, addresses: given }: { readonly name: string; readonly addresses: string | undefined },
  options: AddContextOptions,
): Promise<number> {
  const { store } = context
  clusterName(context, name)
  const before = store.read(name)
  if (before !== undefined && before.isElsewhere !== true) {
    throw new CliError('CLUSTER_EXISTS', {
      message: `${name} is a cluster of this machine`,
      hint: 'robust context add OTHER HOST:PORT',
      exit: exitCodes.cannotCreate,
    })
  }
  const token = options.join === undefined ? undefined : readToken(options.join)
  if (options.join !== undefined && token?.role !== 'operator') {
    throw usageError('--join: this is no token for an operator')
  }
  const addresses = given?.split(',') ?? token?.placement ?? []
  if (addresses.length === 0 || !addresses.every((address) => /^.+:\d{1,5}$/.test(address))) {
    throw usageError(`${given ?? 'nothing'} is not HOST:PORT[,HOST:PORT...]`)
  }
  const folder = store.folder(name)
  const from = options.certificates ?? ownCertificates(clusterAt(context, addresses))
  const hasCertificates = from !== undefined || token !== undefined
  const state = stateOf({ name, folder, addresses, hasCertificates }, options)
  const certificates = certificatesOf(state, OPERATOR)
  makeFolder(folder, 'state folder')
  if (token !== undefined) await enrollBy(token, OPERATOR, certificates)
  else if (from !== undefined) await copyCertificates(from, certificates)
  actFor(state)
  const found = await lookAt(addresses).catch((error: unknown) => {
    if (before === undefined) rmSync(folder, { recursive: true, force: true })
    throw error
  })
  // All members, so that commands work when the one that was named is away.
  const members = found.members.map(({ address }) => address)
  const kept = before?.clusterId === found.clusterId ? before.storageUrl : ''
  store.write({
    ...state,
    storageUrl: options.storage ?? kept,
    clusterId: found.clusterId,
    externalPlacement: members,
  })
  store.select(name)
  return done(context, { name, members }, `${name} is the current cluster: ${members.join(', ')}`)
}

/** A cluster of this machine has made some for its operator. */
function ownCertificates(state: ClusterState | undefined): string | undefined {
  const isOurs = state?.internalTls === true && state.isElsewhere !== true
  return isOurs ? certificatesOf(state, OPERATOR) : undefined
}

async function copyCertificates(from: string, to: string): Promise<void> {
  const end = performance.now() + LOOK_MS
  while (!existsSync(join(from, 'tls.crt')) && performance.now() < end) await sleep(POLL_MS)
  if (!existsSync(join(from, 'tls.crt'))) throw usageError(`--certificates: no tls.crt in ${from}`)
  makeFolder(to, 'certificates')
  cpSync(resolve(from), to, { recursive: true })
}

function stateOf(
  known: {
    readonly name: string
    readonly folder: string
    readonly addresses: readonly string[]
    readonly hasCertificates: boolean
  },
  { storage = '' }: AddContextOptions,
): ClusterState {
  const { name, folder, addresses, hasCertificates } = known
  return {
    version: 1,
    name,
    clusterId: '',
    createdAt: new Date().toISOString(),
    host: '',
    dataDir: '',
    logDir: join(folder, 'logs'),
    portOffset: 0,
    preset: '',
    shards: 0,
    storageUrl: storage,
    externalPlacement: addresses,
    isElsewhere: true,
    ...(hasCertificates && { internalTls: true }),
    settings: [],
    nodes: [],
  }
}

async function lookAt(addresses: readonly string[]): Promise<placement.StatusReply> {
  const end = performance.now() + LOOK_MS
  for (;;) {
    const leader = await leaderStatus(addresses)
    if (leader !== undefined) return leader
    if (performance.now() > end) break
    await sleep(POLL_MS)
  }
  // One that knows no leader tells its members all the same.
  const replies = await Promise.all(addresses.map((address) => placementStatus(address)))
  const found = replies.find((reply) => reply !== undefined)
  if (found !== undefined) return found
  throw new CliError('UNREACHABLE', {
    message: `no Placement Center node answers at ${addresses.join(', ')}`,
    cause: 'it is not there, or takes nobody without a certificate (--certificates, --join)',
    hint: 'robust cluster token create --role operator on one of its machines, then --join TOKEN here',
    exit: exitCodes.unreachable,
  })
}

export function useContext(context: Context, name: string): number {
  requireCluster(context, name)
  context.store.select(name)
  return done(context, { name }, `${name} is the current cluster`)
}

export function listContexts({ store, output, format }: Context): number {
  const contexts = store.list().flatMap((name) => {
    const state = store.read(name)
    if (state === undefined) return []
    const where = state.isElsewhere === true ? state.externalPlacement.join(', ') : 'this machine'
    return [{ name, current: name === store.current, where }]
  })
  if (format === 'json') output.json(contexts)
  else {
    const rows = contexts.map(({ name, current, where }) => [current ? '*' : '', name, where])
    output.print(
      tableFor({ output, format }, [{ title: '' }, { title: 'NAME' }, { title: 'WHERE' }], rows),
    )
  }
  return exitCodes.ok
}

export function removeContext(context: Context, name: string): number {
  const { store } = context
  const state = requireCluster(context, name)
  if (state.isElsewhere !== true) {
    throw usageError(`${name} runs on this machine`, `robust cluster down --purge --name ${name}`)
  }
  rmSync(store.folder(name), { recursive: true, force: true })
  if (store.current === name) store.select(undefined)
  return done(context, { name, deleted: true }, `${name} is forgotten here; the cluster goes on`)
}
