/** AMQP, composed: what its server is given, from the flags and the broker's parts. */

import { randomBytes } from 'node:crypto'
import { managementOf } from './amqp-management.ts'
import type { BrokerConfig } from './broker-config.ts'
import { changeResources } from './cluster/change-resources.ts'
import type { SecurityOf } from './cluster/cluster-administration.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import type { PeerMesh } from './cluster/peer-mesh.ts'
import type { PlacementClient } from './cluster/placement-client.ts'
import { systemClock } from './cluster/system-clock.ts'
import type { Exchanges } from './core/exchanges/exchanges.ts'
import type { HostedShards } from './core/hosted-shard.ts'
import type { MessageMappings } from './core/message-mappings.ts'
import type { Messaging } from './core/messaging.ts'
import type { KnownResource } from './core/ports/resources.ts'
import type { NamedLatencies, Tracing } from './core/ports/telemetry.ts'
import { shardOf } from './core/shard-hash.ts'
import type { StoragePressure } from './core/storage-pressure.ts'
import { onTenantEnd, openTenant } from './core/tenant-directory.ts'
import type { Policies } from './protocols/amqp/policies.ts'
import { replyLinks } from './protocols/amqp/reply-links.ts'
import { AmqpServer, type Shovels } from './protocols/amqp/server.ts'
import type { Publishing } from './protocols/amqp/services.ts'
import {
  type ShovelDefinition,
  type ShovelValue,
  shovelId,
  shovelOf,
} from './protocols/amqp/shovel/definition.ts'
import { federationLinks } from './protocols/amqp/shovel/federation.ts'
import type { AdmissionPort } from './protocols/shared/admission.ts'
import type { HandOver } from './protocols/shared/hand-over.ts'
import type { ProtocolLog } from './protocols/shared/protocol-server.ts'
import { type ComposedQueues, consumingBy } from './queues.ts'
import type { Authenticator } from './security/authenticator.ts'
import { Bans } from './security/bans.ts'
import { TopicPermissions } from './security/topic-permissions.ts'
import { tenantAt } from './security/virtual-hosts.ts'

export interface AmqpParts {
  readonly tracing?: Tracing | undefined
  readonly config: Pick<BrokerConfig, 'host' | 'httpHost' | 'ports' | 'tls' | 'proxied'>
  readonly metadata: MetadataCache
  readonly hosted: HostedShards
  readonly placement: Pick<PlacementClient, 'nodeEpoch' | 'ask'>
  readonly mesh: Pick<PeerMesh, 'allKnow' | 'everyoneSpeaks'>
  readonly rpc: NamedLatencies
  readonly securityOf: SecurityOf
  readonly policies: Policies
  readonly mappings: MessageMappings
  readonly admission: AdmissionPort
  /** To the protocols that take clients of others' listeners. */
  readonly handOver: HandOver
  readonly messaging: Publishing & Pick<Messaging, 'publish' | 'listen'>
  readonly exchanges: Exchanges
  readonly queues: Pick<ComposedQueues, 'client' | 'consuming' | 'committing'>
  readonly pressure: Pick<StoragePressure, 'isFull'>
  readonly security: Authenticator
  readonly log: ProtocolLog
}

const SHOVEL = 'shovel'

function shovelsOf({ metadata, hosted, log, ...parts }: AmqpParts): Shovels {
  const definitionOf = ({ tenant, name, version, value }: KnownResource): ShovelDefinition[] => {
    try {
      const { definition } = JSON.parse(value) as { readonly definition: ShovelValue }
      return [shovelOf({ tenant, name, version }, definition)]
    } catch (err) {
      const fields = { errId: 'SHOVEL_TROUBLE', err, shovel: name }
      log.warn(fields, 'the shovel cannot be understood')
      return []
    }
  }
  const parameters = (component: string) =>
    Array.from(metadata.resources.list(component), (known) => ({
      ...known,
      definition: JSON.parse(known.value).definition,
    }))
  const federation = { ...parts, queues: parts.queues.client, parameters }
  const onTrouble = (upstream: string, err: Error): void =>
    log.warn({ errId: 'SHOVEL_TROUBLE', err, upstream }, 'the upstream cannot be understood')
  return {
    definitions: () => [
      ...[...metadata.resources.list(SHOVEL)].flatMap(definitionOf),
      ...federationLinks(federation, onTrouble),
    ],
    isMine: (name) => hosted.get(shardOf(SHOVEL, name, metadata.shardCount)) !== undefined,
    random: Math.random,
    remove: async ({ name: id, version: expectedVersion }) => {
      const known = [...metadata.resources.list(SHOVEL)].find(
        ({ tenant, name }) => shovelId(tenant, name) === id,
      )
      if (known === undefined) return
      const key = { kind: SHOVEL, tenant: known.tenant, name: known.name }
      const changes = { metadata, ...parts, clock: systemClock }
      await changeResources(changes, [{ key, value: undefined, expectedVersion }])
    },
  }
}

/** 16 bytes are 22 characters. */
const NAME_BYTES = 16

export function composeAmqp(parts: AmqpParts): AmqpServer {
  const { config, metadata, placement, messaging, pressure, security, log } = parts
  const { exchanges, queues, admission } = parts
  const { host, httpHost, ports, tls, proxied } = config
  return new AmqpServer({
    tracing: parts.tracing,
    listenOptions: { host, httpHost, ports, tls, proxied },
    exchanges,
    consuming: consumingBy('amqp', queues.consuming, parts.mappings),
    committing: queues.committing,
    queues: queues.client,
    messaging,
    replyLinks: replyLinks(metadata.self, messaging, systemClock),
    isStorageFull: () => pressure.isFull,
    tenantOf: (virtualHost, access) => tenantAt(metadata.resources, virtualHost, access),
    queueTypeOf: (tenant) => openTenant(metadata.resources, tenant)?.queueType,
    onTenantEnd: (listener) => onTenantEnd(metadata.resources, listener),
    management: managementOf({ ...parts, clock: systemClock }),
    shovels: shovelsOf(parts),
    connectionName: (id) => `${metadata.self}/${placement.nodeEpoch}/${id}`,
    newName: () => randomBytes(NAME_BYTES).toString('base64url'),
    clusterName: () => metadata.clusterId,
    policySettings: (queue) => parts.policies.matchingQueue(queue).definition,
    topicPermissions: new TopicPermissions(metadata.resources),
    authenticator: security,
    bans: new Bans(metadata.resources, () => systemClock.wallMs()),
    clock: systemClock,
    admission,
    handOver: parts.handOver,
    log,
  })
}
