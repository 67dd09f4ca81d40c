/** RabbitMQ's HTTP API gets these parts of the broker and the cluster. */
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { admin } from '@robust/proto'
import type { BrokerConfig } from './broker-config.ts'
import { changeResources, keepTrying, type ResourceChanges } from './cluster/change-resources.ts'
import { ClusterAdministration, type SecurityOf } from './cluster/cluster-administration.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import type { PeerMesh } from './cluster/peer-mesh.ts'
import { BrokerError } from './core/errors.ts'
import type { KnownResource } from './core/ports/resources.ts'
import type { NamedLatencies } from './core/ports/telemetry.ts'
import { queueKey } from './core/queues/queue-key.ts'
import { shardOf } from './core/shard-hash.ts'
import { observeCalls } from './observability/rpc-latencies.ts'
import type { ClusterPort, Entry, Metadata } from './protocols/amqp/management/ports.ts'
import type { Policies } from './protocols/amqp/policies.ts'

export interface ManagementParts extends ResourceChanges {
  readonly config: Pick<BrokerConfig, 'tls'>
  readonly rpc: NamedLatencies
  readonly securityOf: SecurityOf
  readonly policies: Policies
  readonly mesh: Pick<PeerMesh, 'allKnow' | 'everyoneSpeaks'>
}

const CLIENTS_PAGE = 1_000
/** The version of the links of the first brokers that know users of their own machine. */
const LOCAL_USERS_SINCE = 4

export function managementOf(parts: ManagementParts) {
  return { metadata: metadataOf(parts), cluster: clusterOf(parts), policies: parts.policies }
}

function metadataOf(parts: ResourceChanges): Metadata {
  const { resources } = parts.metadata
  return {
    as: (actor) => metadataOf({ ...parts, actor }),
    get: (kind, tenant, name) => {
      const known = resources.get(kind, tenant, name)
      return known && entryOf(known)
    },
    list: (kind, tenant) =>
      Array.from(resources.list(kind, tenant), entryOf).sort((a, b) =>
        queueKey(a.tenant, a.name) < queueKey(b.tenant, b.name) ? -1 : 1,
      ),
    change: async (changes) => {
      const wire = changes.map(({ value, ...key }) => ({
        key,
        value: value && JSON.stringify(value),
        expectedVersion: undefined,
      }))
      const version = await changeResources(parts, wire)
      if (version === undefined) throw new BrokerError('UNAVAILABLE', 'nothing was changed')
    },
    edit: (now) =>
      keepTrying(parts, 'the entry', () => {
        const { value, ...key } = now()
        const expectedVersion = resources.get(key.kind, key.tenant, key.name)?.version ?? 0
        return [{ key, value: value && JSON.stringify(value), expectedVersion }]
      }),
  }
}

function entryOf({ tenant, name, value }: KnownResource): Entry {
  return { tenant, name, value: JSON.parse(value) }
}

function clusterOf({ metadata, rpc, securityOf, config, mesh }: ManagementParts): ClusterPort {
  const administration = new ClusterAdministration(metadata, {
    observe: observeCalls(rpc),
    securityOf,
  })
  return {
    self: metadata.self,
    get name() {
      return metadata.clusterId
    },
    nodes: () => metadata.nodes().map(({ nodeId: node, endpoints }) => ({ node, endpoints })),
    inspect: async (node) => {
      const { memoryBytes, connections, storageAvailable, counters } =
        await administration.inspect(node)
      const storagePressure = counters['storagePressurePercent'] ?? 0
      return { memoryBytes, connections, storageAvailable, storagePressure }
    },
    clients: () => allClients(administration),
    kick: (clientId, actor) => administration.kick(clientId, actor),
    knowsLocalUsers: () => mesh.everyoneSpeaks(LOCAL_USERS_SINCE),
    ownerOf: (tenant, name) => ownerOf(metadata, queueKey(tenant, name)),
    certificateEndMs: () => {
      if (config.tls === undefined) return undefined
      return Date.parse(new X509Certificate(readFileSync(config.tls.certificate)).validTo)
    },
  }
}

async function allClients(administration: ClusterAdministration) {
  const found: (admin.Client & { readonly node: string })[] = []
  let after: string | undefined = ''
  while (after !== undefined) {
    const page: Awaited<ReturnType<ClusterAdministration['clients']>> =
      await administration.clients({ filter: '', after, limit: CLIENTS_PAGE, details: true })
    found.push(...page.items)
    after = page.next
  }
  return found
}

function ownerOf(metadata: MetadataCache, queue: string): string {
  return metadata.owner(shardOf('queue', queue, metadata.shardCount))?.node ?? ''
}
