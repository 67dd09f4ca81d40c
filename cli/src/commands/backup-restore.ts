/**
 * `robust backup restore`: starts a cluster on this machine from a backup, or prepares the storage and the metadata for
 * one whose nodes are started by hand. It reads the whole file before it changes anything, and never overwrites data.
 */
import { constants, existsSync, readdirSync, rmSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { restoreFolders } from '@robust/placement'
import {
  type BackupContents,
  createStaging,
  inspectBackup,
  restoreBackup,
  StorageError,
  withoutPasswords,
} from '@robust/storage-adapters'
import { placementOf } from '../cluster/launch.ts'
import { requireLeader } from '../cluster/leader.ts'
import { nodeState } from '../cluster/nodes.ts'
import { type ClusterState, nodesOf } from '../cluster/state.ts'
import { isShared, storageFor, strictUrl } from '../cluster/topology.ts'
import { type Context, nameToStart, requireOwnNodes, throwIfInterrupted } from '../context.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { writeWhole } from '../replaced-file.ts'
import { Pace } from './backup-borrower.ts'
import { clusterDown } from './cluster-down.ts'
import { type AskedCluster, asStrict } from './cluster-plan.ts'
import { clusterUp, type UpOptions } from './cluster-up.ts'
import { asStorageFailure, withStorage } from './storage-open.ts'

export interface RestoreOptions extends UpOptions {
  /** Gets the Placement Center's part; no cluster is started then. */
  readonly metadata?: string
  /** Megabytes a second that are written to storage at most. */
  readonly rate?: number
}

interface Backup extends BackupContents {
  readonly file: string
  readonly rate: number | undefined
}

export async function backupRestore(
  context: Context,
  file: string,
  options: RestoreOptions,
): Promise<number> {
  const { output, format, store } = context
  if (options.storage === 'memory:') throw usageError('--storage memory: cannot be restored into')
  output.progress(`checking ${file} ...`)
  const backup = { file, rate: options.rate, ...(await inspect(context, file, options.rate)) }
  if (options.metadata !== undefined) {
    const { storage, durability } = options
    const url =
      durability === 'strict' && storage && isShared(storage) ? strictUrl(storage) : storage
    return unpack(context, backup, { url, metadata: options.metadata })
  }
  const name = nameToStart(context, options.name)
  const known = store.read(name)
  const before = known && (await removeEmpty(context, name))
  const set = [...(before?.set ?? []), ...(options.set ?? [])]
  const asked = {
    ...before,
    ...(known ? asStrict(options, known) : options),
    set,
    name,
    shards: backup.shards.length,
  }
  return clusterUp(context, asked, async (state) => {
    await fillCluster(context, backup, state)
    if (format !== 'json') output.print(`restored ${file}, as of ${backup.time}\n`)
  })
}

async function unpack(
  context: Context,
  backup: Backup,
  { url, metadata }: { url: string | undefined; metadata: string },
): Promise<number> {
  if (url === undefined) throw usageError('--metadata needs --storage, which gets the messages')
  if (existsSync(metadata)) throw usageError(`${metadata} exists, and a restore overwrites nothing`)
  await writeWhole(metadata, async (append) => {
    await fillStorage(context, backup, url)
    await append(backup.metadata)
  })
  const { output, format, command } = context
  const storage = withoutPasswords(url)
  if (format === 'json') output.json({ time: backup.time, storage, metadata })
  else {
    output.print(`restored ${backup.file} into ${storage}, as of ${backup.time}`)
    output.print(`next: ${command} placement start --restore ${metadata} --cluster-id NEW-ID ...`)
  }
  return exitCodes.ok
}

async function fillCluster(context: Context, backup: Backup, state: ClusterState): Promise<void> {
  if (state.externalPlacement.length > 0) {
    throw usageError('a Placement Center elsewhere is restored there: see --metadata')
  }
  const folders = state.nodes.map(({ dataDir }) => dataDir)
  const used = folders.find((folder) => existsSync(folder) && readdirSync(folder).length > 0)
  if (used !== undefined)
    throw usageError(`${used} is not empty: remove it, or name another folder`)
  const nodes = nodesOf(state, 'placement').map(({ name, ports, dataDir }) => {
    return { id: name, address: `${state.host}:${ports['grpc']}`, dataDir }
  })
  try {
    await fillStorage(context, backup, state.storageUrl)
    await restoreFolders(backup.metadata, { clusterId: state.clusterId, nodes })
  } catch (error) {
    for (const folder of folders) rmSync(folder, { recursive: true, force: true })
    throw error
  }
}

async function fillStorage(context: Context, backup: Backup, url: string): Promise<void> {
  context.output.progress(`filling ${withoutPasswords(url)} ...`)
  await withStorage(context, { url, forReading: false }, async (storage) => {
    const { file, rate, shards } = backup
    // A rate is meant to spare others, whose syncs wait for each commit. Large commits are faster.
    const commitBytes = (rate === undefined ? 1024 : 200) * 1024
    await restoreBackup(chunksOf(context, file, rate), storage, { shards, commitBytes })
    return exitCodes.ok
  })
}

/** Makes way for the restored cluster, and returns the shape that it takes over. Throws CLUSTER_EXISTS. */
async function removeEmpty(context: Context, name: string): Promise<AskedCluster> {
  const state = requireOwnNodes(context, name)
  const cause = await whyKept(context, state)
  if (cause !== undefined) {
    throw new CliError('CLUSTER_EXISTS', {
      message: `cluster ${name} exists, and a restore overwrites nothing`,
      cause,
      hint: 'robust cluster down --purge first, or restore with --name OTHER --port-offset 20000',
      exit: exitCodes.cannotCreate,
    })
  }
  const output = { ...context.output, print: () => undefined, json: () => undefined }
  await clusterDown({ ...context, output }, { name, purge: true })
  return {
    nodes: nodesOf(state, 'broker').length,
    placement: String(nodesOf(state, 'placement').length),
    storage: state.storageUrl,
    data: state.dataDir,
    portOffset: state.portOffset,
    preset: state.preset,
    set: state.settings,
    breakable: state.breakable === true,
    internalTls: state.internalTls === true,
  }
}

/** Undefined: the cluster is certainly empty, and all of it is on this machine. */
async function whyKept(context: Context, state: ClusterState): Promise<string | undefined> {
  if (isShared(state.storageUrl) || state.externalPlacement.length > 0) {
    return 'its storage or its Placement Center runs elsewhere'
  }
  if (state.storageUrl === 'memory:') return 'its storage is in memory'
  if (state.nodes.some((node) => nodeState(node) !== 'running')) {
    return 'not all of its nodes run, so nobody can tell whether it is empty'
  }
  const { resources } = await requireLeader(placementOf(state))
  const kinds = Object.entries(resources).filter(([, count]) => count > 0)
  if (kinds.length > 0) return `it has ${kinds.map(([kind, n]) => `${kind} (${n})`).join(', ')}`
  const entries = await withStorage(
    context,
    { url: storageFor(state), forReading: true },
    async (storage) => {
      const all = await Promise.all((await storage.shards()).map((shard) => storage.stats(shard)))
      return all.reduce((sum, { logs, keys }) => sum + logs + keys, 0)
    },
  )
  return entries > 0 ? 'it has messages or sessions' : undefined
}

/** The check writes nothing, so it may be faster by this factor. Without any limit it takes a whole core from the others. */
const CHECK_SPEED = 10

async function inspect(context: Context, file: string, rate?: number): Promise<BackupContents> {
  try {
    return await inspectBackup(chunksOf(context, file, rate && rate * CHECK_SPEED))
  } catch (error) {
    if (error instanceof StorageError || error instanceof CliError) throw asStorageFailure(error)
    throw usageError(`${file} cannot be read: ${(error as Error).message}`)
  }
}

const CHUNK_BYTES = 1024 * 1024

/** Reads past the page cache where it can: new pages for a whole file cost the kernel more CPU than the check takes. */
async function* chunksOf(
  context: Context,
  path: string,
  rate = Number.POSITIVE_INFINITY,
): AsyncGenerator<Uint8Array> {
  const pace = new Pace(rate, async () => throwIfInterrupted(context))
  const chunk = createStaging().subarray(0, CHUNK_BYTES)
  const file = await open(path, 'r')
  const flags = constants.O_RDONLY | (constants.O_DIRECT ?? 0)
  const direct = await open(path, flags).catch(() => undefined)
  try {
    for (let position = 0; ; ) {
      throwIfInterrupted(context)
      const { bytesRead } =
        (await direct?.read(chunk, { position }).catch(() => undefined)) ??
        (await file.read(chunk, { position }))
      if (bytesRead === 0) return
      yield chunk.subarray(0, bytesRead)
      position += bytesRead
      await pace.spent(bytesRead)
    }
  } finally {
    await direct?.close()
    await file.close()
  }
}
