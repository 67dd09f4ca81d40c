/** Parts of the broker that its HTTP interface for administration, and the console in it, are given. */
import type { admin } from '@robust/proto'
import type { Administration } from './administration.ts'
import type { BrokerConfig } from './broker-config.ts'
import type { SecurityOf } from './cluster/cluster-administration.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import type { PeerMesh } from './cluster/peer-mesh.ts'
import type { PlacementClient } from './cluster/placement-client.ts'
import type { BrokerSettings } from './cluster/settings.ts'
import type { ShardHost } from './cluster/shard-host.ts'
import type { MessageMappings } from './core/message-mappings.ts'
import type { Messaging } from './core/messaging.ts'
import type { NamedLatencies, Tracing } from './core/ports/telemetry.ts'
import type { StoragePressure } from './core/storage-pressure.ts'
import type { HttpLog } from './http/server.ts'
import type { MetricsSnapshot } from './observability/metrics.ts'
import type { Authenticator } from './security/authenticator.ts'

export interface AdminHttpOptions {
  readonly config: BrokerConfig
  readonly nodeId: string
  readonly version: string
  readonly metadata: MetadataCache
  readonly placement: PlacementClient
  readonly shards: ShardHost
  readonly pressure: StoragePressure
  readonly security: Authenticator
  readonly administration: Administration
  /** The listeners are open. */
  readonly isServing: () => boolean
  readonly snapshot: () => Promise<MetricsSnapshot>
  readonly rpc: NamedLatencies
  readonly securityOf: SecurityOf
  readonly settings: BrokerSettings
  readonly log: HttpLog & { warn(fields: object, message: string): void }
  readonly mesh: Pick<PeerMesh, 'allKnow' | 'unlinked' | 'everyoneSpeaks'>
  readonly messaging: Messaging
  readonly mappings: MessageMappings
  readonly tracer: { of(protocol: string): Tracing }
  readonly operators: admin.BrokerAdminServer
}
