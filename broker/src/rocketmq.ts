/** RocketMQ, composed: what its server is given, from the flags and the broker's parts. */

import type { StorageAdapter } from '@robust/storage-adapters'
import type { BrokerConfig } from './broker-config.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import type { PeerMesh } from './cluster/peer-mesh.ts'
import type { PlacementClient } from './cluster/placement-client.ts'
import type { GoesWithQueue } from './cluster/queue-definitions.ts'
import { actionRecorder } from './cluster/record-action.ts'
import { systemClock } from './cluster/system-clock.ts'
import { PlacedTopics } from './cluster/topic-definitions.ts'
import type { HostedShards } from './core/hosted-shard.ts'
import type { Messaging } from './core/messaging.ts'
import type { Clock } from './core/ports/clock.ts'
import type { Tracing } from './core/ports/telemetry.ts'
import { hashOf } from './core/shard-hash.ts'
import { ShardServices } from './core/shard-services.ts'
import { SharePartitions } from './core/shares/share-partitions.ts'
import type { TenantLimits } from './core/tenant-limits.ts'
import { DEFAULT_TENANT, qualified } from './core/tenants.ts'
import { TopicLogs } from './core/topics/topic-logs.ts'
import type { Topics } from './core/topics/topics.ts'
import { dueAddress, dueRecord } from './due-records.ts'
import { compileSelector, Untyped } from './functions/filtering.ts'
import { clientLinks } from './protocols/rocketmq/client-links.ts'
import { withoutDead } from './protocols/rocketmq/members.ts'
import { RocketMqServer } from './protocols/rocketmq/server.ts'
import type { ServicesOptions } from './protocols/rocketmq/services.ts'
import type { AdmissionPort } from './protocols/shared/admission.ts'
import type { ProtocolLog } from './protocols/shared/protocol-server.ts'
import { AccessKeys } from './security/access-keys.ts'
import type { Authenticator } from './security/authenticator.ts'
import { Bans } from './security/bans.ts'

export interface RocketMqParts {
  readonly tracing?: Tracing | undefined
  readonly config: BrokerConfig
  readonly metadata: MetadataCache
  readonly placement: PlacementClient
  readonly mesh: PeerMesh
  readonly messaging: Messaging
  readonly pressure: ServicesOptions['pressure']
  readonly hosted: HostedShards
  readonly storage: StorageAdapter
  readonly topics: Topics
  readonly goesWith: GoesWithQueue
  readonly limits: TenantLimits
  readonly admission: AdmissionPort
  readonly security: Authenticator
  readonly log: ProtocolLog
}

export function composeRocketMq(parts: RocketMqParts): RocketMqServer {
  const { config, metadata, admission, security, log } = parts
  const { host, ports, proxied, tls } = config
  const server = new RocketMqServer({
    listenOptions: { host, ports, proxied, tls },
    self: metadata.self,
    resources: metadata.resources,
    tenantOf: (tenant) => rocketMqTenant(parts, tenant),
    authenticator: security,
    accessKeys: new AccessKeys(metadata.resources),
    bans: new Bans(metadata.resources, () => systemClock.wallMs()),
    admission,
    clock: systemClock,
    log,
  })
  // After the shards themselves have been given up or taken.
  metadata.observe(() => systemClock.defer(() => server.ownersChanged()))
  return server
}

function rocketMqTenant(parts: RocketMqParts, tenant: string): ServicesOptions {
  const { metadata, placement, mesh, messaging, limits } = parts
  const isMember = (): boolean => placement.leaseValid
  const isLinked = (node: string) => node === metadata.self || mesh.streamOf(node) !== undefined
  const given = { ...parts, directory: metadata, peers: mesh, clock: systemClock, isMember }
  // Clients that have a namespace put it before every name. A tenant's own name is the tenant itself.
  const naming = tenant === DEFAULT_TENANT ? {} : { tenant, namespace: `${tenant}%` }
  return {
    self: metadata.self,
    clock: systemClock,
    limits,
    pressure: parts.pressure,
    tracing: parts.tracing,
    audit: actionRecorder(parts),
    topics: new TopicLogs({ ...given, ...naming, definitions: new PlacedTopics(given) }),
    shards: new ShardServices({ ...given, name: qualified(tenant, 'rocketmq') }),
    members: {
      nodes: (listenerName) => withoutDead(nodesOf(metadata, listenerName), isLinked),
      hashOf,
    },
    isMember: (node) => metadata.nodes().some(({ nodeId }) => nodeId === node),
    links: clientLinks(messaging, systemClock, tenant),
    newShares: (how) => new SharePartitions({ ...given, ...how, clock: wallClock }),
    keepLater: (place, record, dueAtMs) => messaging.schedule(dueRecord(place, record), dueAtMs),
    forget: (place, handle) => messaging.unschedule(dueAddress(place), handle),
    compileSelector: (source) => {
      const matches = compileSelector(source)
      return (property) =>
        matches((name) => {
          const text = property(name)
          return text === undefined ? undefined : new Untyped(text)
        })
    },
  }
}

/** Leases outlive their owner, so they are told in a time that the next one knows. */
const wallClock: Clock = { ...systemClock, nowMs: () => systemClock.wallMs() }

/** Brokers that take clients: one that is being emptied takes none. */
function nodesOf(metadata: MetadataCache, listenerName: string) {
  return metadata.nodes().flatMap(({ nodeId: node, endpoints }) => {
    const found = endpoints.find(({ protocol }) => protocol === listenerName)
    const isOpen = metadata.serverOf(node, listenerName) !== undefined
    return found === undefined || !isOpen ? [] : [{ node, host: found.host, port: found.port }]
  })
}
