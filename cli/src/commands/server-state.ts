/** Records a `robust server start` as a cluster of this machine, so that other commands find it and can take it down. */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { isEveryInterface, LOOPBACK } from '@robust/proto'
import { nodeState } from '../cluster/nodes.ts'
import { identify } from '../cluster/process-table.ts'
import type { ClusterState, NodeRecord, Role, StateStore } from '../cluster/state.ts'
import { certificatesOf, OPERATOR, standardPorts, withoutPassword } from '../cluster/topology.ts'
import { CliError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { isStorageEmbedded, type ServerConfig } from './server-config.ts'

/** Throws CLUSTER_EXISTS. */
export function refuseTakenName(store: StateStore, { name }: ServerConfig): void {
  const known = name === undefined ? undefined : store.read(name)
  if (known === undefined) return
  if (known.isServer === true && known.nodes.every((node) => nodeState(node) === 'stopped')) return
  throw new CliError('CLUSTER_EXISTS', {
    message: known.isServer === true ? `${name} runs already` : `${name} is another cluster`,
    hint: 'robust server start --name OTHER --port-offset 20000',
    exit: exitCodes.cannotCreate,
  })
}

export function recordServer(store: StateStore, config: ServerConfig): void {
  const { name, dataDir, ports, listeners, internalHost, internalTls } = config
  if (name === undefined) return
  const node = (role: Role, own: NodeRecord['ports']): NodeRecord => ({
    name: `${role}-1`,
    role,
    pid: process.pid,
    startTime: identify(process.pid)?.startTime ?? null,
    ports: own,
    args: [],
    logFile: '',
    dataDir: join(dataDir, role),
  })
  const state: ClusterState = {
    version: 1,
    name,
    clusterId: 'robust',
    createdAt: store.read(name)?.createdAt ?? new Date().toISOString(),
    host: isEveryInterface(internalHost) ? LOOPBACK : internalHost,
    dataDir,
    logDir: join(store.folder(name), 'logs'),
    portOffset: ports.placement - standardPorts.placement,
    preset: 'dev',
    shards: 64,
    storageUrl: withoutPassword(config.storageUrl),
    externalPlacement: [],
    isServer: true,
    serverFlags: config.otherFlags,
    internalTls: internalTls.directory !== undefined,
    settings: [],
    nodes: [
      ...(isStorageEmbedded(config) ? [node('storage', { grpc: ports.storage })] : []),
      node('placement', { grpc: ports.placement }),
      node('broker', { ...listeners, http: ports.http, grpc: ports.brokerGrpc }),
    ],
  }
  store.write(state)
  if (internalTls.directory !== undefined) {
    cpSync(internalTls.directory, certificatesOf(state, OPERATOR), { recursive: true })
  }
  store.select(name)
}
