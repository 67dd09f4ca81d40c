/** Kafka, composed: what its server is given, from the flags and the broker's parts. */

import { randomInt, randomUUID } from 'node:crypto'
import type { StorageAdapter } from '@robust/storage-adapters'
import type { BrokerConfig } from './broker-config.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import type { PeerMesh } from './cluster/peer-mesh.ts'
import type { PlacementClient } from './cluster/placement-client.ts'
import type { GoesWithQueue } from './cluster/queue-definitions.ts'
import { actionRecorder } from './cluster/record-action.ts'
import type { BrokerSettings, Settings } from './cluster/settings.ts'
import { systemClock } from './cluster/system-clock.ts'
import { PlacedTopics } from './cluster/topic-definitions.ts'
import type { HostedShards } from './core/hosted-shard.ts'
import type { Messaging } from './core/messaging.ts'
import type { Tracing } from './core/ports/telemetry.ts'
import { hashOf } from './core/shard-hash.ts'
import { SharePartitions } from './core/shares/share-partitions.ts'
import type { TenantLimits } from './core/tenant-limits.ts'
import { CommittedOffsets } from './core/topics/committed-offsets.ts'
import { TopicLogs } from './core/topics/topic-logs.ts'
import type { Topics } from './core/topics/topics.ts'
import { messageWith } from './fan-out.ts'
import { PlacedGroupConfigs } from './placed-group-configs.ts'
import { PlacedPermissions } from './placed-permissions.ts'
import { placedQuorum } from './placed-quorum.ts'
import { PlacedQuotas } from './placed-quotas.ts'
import { PlacedScramUsers } from './placed-scram-users.ts'
import { GroupConfigs, type UsualShares } from './protocols/kafka/groups/group-configs.ts'
import { ShareLetters } from './protocols/kafka/groups/share-letters.ts'
import { KafkaServer, type KafkaTenant } from './protocols/kafka/server.ts'
import type { AdmissionPort } from './protocols/shared/admission.ts'
import { largeBuffer } from './protocols/shared/large-buffers.ts'
import type { ProtocolLog } from './protocols/shared/protocol-server.ts'
import { RateLimitedLog } from './protocols/shared/rate-limited-log.ts'
import type { Authenticator } from './security/authenticator.ts'
import { Bans } from './security/bans.ts'
import type { ComposedTransactions } from './transactions.ts'

export interface KafkaParts {
  readonly tracing?: Tracing | undefined
  readonly config: BrokerConfig
  readonly metadata: MetadataCache
  readonly settings: BrokerSettings
  readonly placement: PlacementClient
  readonly mesh: PeerMesh
  readonly messaging: Messaging
  readonly hosted: HostedShards
  readonly storage: StorageAdapter
  readonly topics: Topics
  readonly goesWith: GoesWithQueue
  readonly limits: TenantLimits
  readonly transactions: ComposedTransactions
  readonly admission: AdmissionPort
  readonly security: Authenticator
  readonly log: ProtocolLog
}

export function composeKafka(parts: KafkaParts): KafkaServer {
  const { config, metadata, settings, placement, transactions, admission, security, log } = parts
  const { host, ports, tls, proxied } = config
  const server = new KafkaServer({
    tracing: parts.tracing,
    listenOptions: { host, ports, tls, proxied },
    resources: metadata.resources,
    tenantOf: (tenant) => kafkaTenant(parts, tenant),
    quorum: () => placedQuorum(placement),
    members: {
      self: metadata.self,
      clusterId: () => metadata.clusterId,
      nodes: (listenerName) => kafkaNodes(metadata, listenerName),
      hashOf,
    },
    transactions: transactions.client,
    nextProducerId: transactions.newProducerId,
    newMemberId: (name) => `${name.slice(0, MEMBER_NAME_MAX)}-${randomUUID()}`,
    offsetsRetentionMs: () => 1_000 * settings.get('offsets.retention-seconds'),
    bans: new Bans(metadata.resources, () => systemClock.wallMs()),
    reauthenticationMs: settings.live(reauthenticationMs),
    newSessionId: () => randomInt(1, 2 ** 31),
    memory: parts.storage.isInThisProcess === true ? largeBuffer : Buffer.allocUnsafeSlow,
    hostsShards: () => parts.hosted.size > 0,
    authenticator: security,
    admission,
    clock: systemClock,
    log,
  })
  // After the shards themselves have been given up or taken.
  metadata.observe(() => systemClock.defer(() => server.ownersChanged()))
  return server
}

function kafkaTenant(parts: KafkaParts, tenant: string): KafkaTenant {
  const { metadata, settings, placement, log } = parts
  const isMember = (): boolean => placement.leaseValid
  const given = { ...parts, tenant, directory: metadata, clock: systemClock, isMember }
  const groupConfigs = new GroupConfigs(new PlacedGroupConfigs(given), settings.live(usualShares))
  const topics = new TopicLogs({ ...given, definitions: new PlacedTopics(given) })
  const letters = new ShareLetters({
    topics,
    groupConfigs,
    clock: systemClock,
    log: new RateLimitedLog(log, systemClock),
    keep: (topic, partition, record) =>
      parts.messaging.keep(topic, partition, messageWith(topic, record)),
  })
  return {
    topics,
    audit: actionRecorder(parts),
    offsets: new CommittedOffsets(given),
    permissions: new PlacedPermissions(given),
    scramUsers: new PlacedScramUsers(given),
    quotas: new PlacedQuotas(given),
    shares: {
      partitions: new SharePartitions({
        ...given,
        limits: (group) => groupConfigs.shareLimits(group),
        bury: (...given) => letters.bury(...given),
      }),
    },
    groupConfigs,
  }
}

/** Characters of a client's or static member's name that its member id begins with. */
const MEMBER_NAME_MAX = 249

function usualShares(settings: Settings): UsualShares {
  return {
    lockMs: 1_000 * settings.get('share.lock-seconds'),
    deliveriesMax: settings.get('share.deliveries-max'),
    beginsAtEnd: settings.get('share.offset-reset') === 'latest',
  }
}

function kafkaNodes(metadata: MetadataCache, listenerName: string) {
  return metadata
    .nodes()
    .flatMap(({ nodeId: node, endpoints }) =>
      endpoints
        .filter(({ protocol }) => protocol === listenerName)
        .map(({ host, port }) => ({ node, host, port })),
    )
}

function reauthenticationMs(settings: Settings): number | null {
  const seconds = settings.get('kafka.reauthentication-seconds')
  return seconds === null ? null : seconds * 1_000
}
