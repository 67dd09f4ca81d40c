/** A broker tells of itself when it is asked: counters and states, added up over its parts. */
import type { control, placement } from '@robust/proto'
import type { StorageAdapter } from '@robust/storage-adapters'
import type { BrokerConfig } from './broker-config.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import type { PeerMesh } from './cluster/peer-mesh.ts'
import type { PlacementClient } from './cluster/placement-client.ts'
import type { BrokerSettings } from './cluster/settings.ts'
import type { ShardHost } from './cluster/shard-host.ts'
import type { HostedShards } from './core/hosted-shard.ts'
import type { Messaging } from './core/messaging.ts'
import type { StoragePressure } from './core/storage-pressure.ts'
import type { ShardCounters } from './observability/runtime-report.ts'
import type { Admission } from './protocols/shared/admission.ts'
import type { ClientMover } from './protocols/shared/client-mover.ts'
import type { ProtocolCounters, ProtocolServer } from './protocols/shared/protocol-server.ts'

interface Inspected {
  readonly metadata: MetadataCache
  readonly placement: PlacementClient
  readonly shards: ShardHost
  readonly mesh: Pick<PeerMesh, 'unlinked'>
  readonly messaging: Messaging
  readonly protocols: readonly ProtocolServer[]
  readonly settings: BrokerSettings
  readonly admission: Admission
  readonly mover: ClientMover
  readonly pressure: StoragePressure
}

interface Known {
  readonly nodeId: string
  readonly storage: StorageAdapter
  readonly config: BrokerConfig
}

export function inspect(inspected: Inspected, known: Known): control.InspectReply {
  const { metadata, placement, shards, messaging, protocols, admission, mover } = inspected
  const protocolCounters = sumOf(protocols.map((protocol) => protocol.counters()))
  const counters: Record<string, number> = {
    ...messaging.counts,
    ...protocolCounters,
    refused: admission.refused,
    moved: mover.moved,
    storagePressurePercent: Math.round(inspected.pressure.level * 100),
  }
  return {
    nodeId: known.nodeId,
    incarnation: '',
    nodeEpoch: placement.nodeEpoch,
    placementConnected: placement.leaseValid,
    placementSilenceMs: placement.silenceMs,
    leaseValid: placement.leaseValid,
    storageAvailable: shards.storageAvailable,
    storageTrouble: shards.storageTrouble,
    unlinked: inspected.mesh.unlinked(),
    storagePromise: known.storage.capabilities.promise,
    metadataIndex: metadata.index,
    shards: shards.states(),
    connections: protocolCounters.connections,
    sessions: messaging.counts.sessions,
    memoryBytes: process.memoryUsage.rss(),
    counters,
    throttled: admission.isThrottled,
    settings: settingsInForce(inspected.settings, known.config),
  }
}

/** The process's own flag holds for a setting that is not set. */
function settingsInForce(settings: BrokerSettings, config: BrokerConfig): Record<string, string> {
  const flags = {
    'limits.packet-bytes': JSON.stringify(config.packetBytesMax),
    'log.level': JSON.stringify(config.logLevel),
  }
  const set = Object.entries(settings.describe()).filter(([, value]) => value !== 'null')
  return { ...flags, ...Object.fromEntries(set) }
}

type Counters = Omit<ProtocolCounters, 'more'> & Record<string, number>

/** Adds up the counters of all protocols. */
function sumOf(counted: readonly ProtocolCounters[]): Counters {
  const sum: Counters = {
    connections: 0,
    opened: 0,
    messagesIn: 0,
    messagesOut: 0,
    bytesIn: 0,
    bytesOut: 0,
    acknowledged: 0,
    redelivered: 0,
    dropped: 0,
    denied: 0,
  }
  for (const { more, ...counters } of counted) {
    for (const [name, value] of Object.entries({ ...counters, ...more })) {
      sum[name] = (sum[name] ?? 0) + value
    }
  }
  return sum
}

/** The sum, and each protocol's part of it. A protocol is asked once, since it may go through all its connections. */
export function protocolLoad(
  servers: readonly ProtocolServer[],
): Omit<ProtocolCounters, 'more'> & { readonly protocols: placement.ProtocolTotals[] } {
  const counted = servers.map((server) => ({ name: server.protocol, counters: server.counters() }))
  const protocols = counted.map(({ name, counters }) => {
    const { connections, opened, messagesIn, messagesOut } = counters
    return { name, connections, opened, messagesIn, messagesOut }
  })
  return { ...sumOf(counted.map(({ counters }) => counters)), protocols }
}

export function shardCounters(hosted: HostedShards): ShardCounters[] {
  return [...hosted.all()].map(({ shard, epoch, writer, sessions, queues }) => {
    const { commits, operations, bytes, commitNumber } = writer
    const kept = { sessions: sessions.size, queueChanges: queues.changes.total }
    return { shard, epoch, commits, operations, bytes, commitNumber, ...kept }
  })
}
