/** Queues, composed: their definitions, the requests to their owners, and those of the shards that are owned here. */

import { randomUUID } from 'node:crypto'
import type { NewRecord } from '@robust/storage-adapters'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import type { PeerMesh } from './cluster/peer-mesh.ts'
import type { PlacementClient } from './cluster/placement-client.ts'
import { type GoesWithQueue, PlacedQueues } from './cluster/queue-definitions.ts'
import { DELETED_QUEUE, followQueues } from './cluster/queue-directory.ts'
import type { FunctionParts } from './cluster/shard-host.ts'
import { DeadLetterRoutes } from './core/exchanges/dead-letter-routes.ts'
import type { ExchangeTable } from './core/exchanges/exchange-table.ts'
import type { HostedShards } from './core/hosted-shard.ts'
import type { PassedOver } from './core/logs/passed-over.ts'
import type { Message } from './core/message.ts'
import type { MessageMappings } from './core/message-mappings.ts'
import type { Messaging } from './core/messaging.ts'
import type { RecordAction } from './core/ports/audit.ts'
import type { Clock } from './core/ports/clock.ts'
import type { AnnouncedQueues, QueuesChange, ShardEpoch } from './core/queues/announced-queues.ts'
import type { Committing } from './core/queues/committing.ts'
import { CommittingClient } from './core/queues/committing-client.ts'
import type { ConsumerAddress } from './core/queues/consume-requests.ts'
import type { Consuming } from './core/queues/consuming.ts'
import { ConsumingClient } from './core/queues/consuming-client.ts'
import { type HostedQueues, newQueueCounts, type QueueCounts } from './core/queues/hosted-queues.ts'
import { QueueClient } from './core/queues/queue-client.ts'
import { queueNameOf, tenantOf } from './core/queues/queue-key.ts'
import { QueuePushes, type QueuePushesOptions } from './core/queues/queue-pushes.ts'
import type { Received } from './core/queues/queue-requests.ts'
import type { QueueTable } from './core/queues/queue-table.ts'
import type { QueueRoutes, Queues } from './core/queues/queues.ts'
import { Stamps } from './core/queues/stamps.ts'
import { fromRecord, toSharedRecord } from './core/record.ts'
import type { Router } from './core/router.ts'
import { ShardClient } from './core/shard-client.ts'
import { shardOf } from './core/shard-hash.ts'
import type { StoragePressure } from './core/storage-pressure.ts'
import type { TenantLimits } from './core/tenant-limits.ts'
import { StreamReader } from './core/topics/stream-reader.ts'
import type { Topics } from './core/topics/topics.ts'
import { type QueueResources, QueueShard } from './functions/queue-shard.ts'

export interface QueueParts {
  readonly limits?: TenantLimits
  readonly audit?: RecordAction
  readonly metadata: MetadataCache
  readonly placement: PlacementClient
  readonly mesh: PeerMesh
  readonly hosted: HostedShards
  readonly router: Router
  readonly pressure: StoragePressure
  readonly table: QueueTable
  readonly topics: Topics
  readonly announced: AnnouncedQueues
  readonly clock: Clock
  readonly mappings: MessageMappings
  readonly goesWith: GoesWithQueue
  /** Through which dead letters go, too. */
  readonly exchangeTable: ExchangeTable
  readonly messaging: Messaging
  readonly onPassedOver: (passed: PassedOver) => void
}

export interface ComposedQueues {
  readonly client: Queues
  readonly table: Pick<QueueTable, 'definitionOf'>
  /** Bindings to exchanges of queues that go by themselves. */
  readonly routes: QueueRoutes
  /** Names a connection of this broker for `QueueLifetime.exclusiveTo`, by a text that is unique here. */
  exclusiveTo(connection: string): string
  readonly consuming: Consuming
  readonly committing: Committing
  /** A peer that owns a queue pushes to a consumer whose connection is here. */
  receive(consumer: number, attachment: number, message: Received): void
  /** The queues of a shard that is owned here. */
  host(parts: FunctionParts): HostedQueues
  /** Owners or members have changed. */
  changed(): void
}

/** The most memory of this broker for messages that are not stored; beyond it they are stored. */
const TRANSIENT_BYTES_MAX = 128 * 1024 * 1024

/** How long an owner waits for the news of a queue that others know. */
const NEWS_MS = 5_000

export function composeQueues(parts: QueueParts): ComposedQueues {
  const { metadata, hosted, router, table, clock, pressure, mesh: peers } = parts
  const shards = new ShardClient({ directory: metadata, hosted, peers, clock })
  const reader = new StreamReader({ ...parts, shards, directory: metadata })
  const definitions = new PlacedQueues(parts, parts.goesWith)
  const client = new QueueClient({
    table,
    definitions,
    shards,
    reader,
    directory: metadata,
    clock,
    pressure,
    stamps: new Stamps(Math.random()),
    limits: parts.limits,
    audit: parts.audit,
    isComplete: () => metadata.knows(0),
    newId: randomUUID,
  })
  table.observe((key, isRoute) => {
    if (isRoute) router.keepersChanged()
    hosted.get(shardOf('queue', key, metadata.shardCount))?.queues.changed(key)
  })
  followQueues(metadata.resources, table)
  const consuming = new ConsumingClient({
    table,
    shards,
    reader,
    hosted,
    peers,
    clock,
    directory: metadata,
    nodeEpoch: () => parts.placement.nodeEpoch,
    isComplete: () => metadata.knows(0),
  })
  const receive: QueuePushesOptions['receive'] = (consumer, attachment, message) =>
    consuming.receive(consumer, attachment, message)
  const pushes = new QueuePushes({ self: metadata.self, peers, clock, receive })
  const resources = {
    ...resourcesOf(parts, client, definitions),
    apply: (owner: ShardEpoch, change: QueuesChange) =>
      parts.announced.change(owner, { ...change, reset: false }),
    push: (to: ConsumerAddress, message: Received) => pushes.push(to, message),
    isMember: (node: string, nodeEpoch: number) => metadata.isMember(node, nodeEpoch),
  }
  return {
    client,
    table,
    routes: client,
    exclusiveTo: (connection) => `${metadata.self}/${parts.placement.nodeEpoch}/${connection}`,
    consuming,
    committing: committingOf(parts, client),
    receive,
    host: (given) => new QueueShard({ ...given, ...resources }),
    changed: () => {
      shards.changed()
      consuming.changed()
    },
  }
}

function committingOf({ table, router, mappings }: QueueParts, client: QueueClient): Committing {
  return new CommittingClient({
    table,
    router,
    ask: (queue, request) => client.askKey(queue, request),
    stamps: new Stamps(Math.random()),
    newId: randomUUID,
    recordOf: (message) => recordInQueue(message, mappings),
  })
}

function resourcesOf(
  { metadata, table, clock, mappings, router, exchangeTable, messaging, placement }: QueueParts,
  client: QueueClient,
  definitions: PlacedQueues,
): Omit<QueueResources, 'push' | 'isMember' | 'apply'> {
  const counts = new Map<number, QueueCounts>()
  let last: { readonly message: Message; readonly record: NewRecord } | undefined
  const letters = new DeadLetterRoutes({
    exchanges: exchangeTable,
    router,
    mappings,
    publish: (message, routing) => messaging.publishBesideQueues(message, routing),
    isComplete: () => metadata.knows(0),
  })
  return {
    countsOf: (id) => {
      const known = counts.get(id) ?? newQueueCounts()
      counts.set(id, known)
      return known
    },
    definitionOf: (key) => table.definitionOf(key),
    queuesOf: (shard) => table.keysOf(shard, metadata.shardCount),
    deletedOf: (shard) => table.deletedOf(shard, metadata.shardCount),
    forgetDeleted: (id) => {
      counts.delete(id)
      for (const { name, tenant } of metadata.resources.list(DELETED_QUEUE)) {
        // Else another owner of the shard does it, some time.
        if (name === String(id)) definitions.forget(tenant, id).catch(() => undefined)
      }
    },
    reached: (version) => (metadata.knows(version) ? undefined : inTime(metadata, version, clock)),
    recordOf: (message) => {
      // An exchange gives the same message to one queue after the other.
      if (message !== last?.message) last = { message, record: recordInQueue(message, mappings) }
      return last.record
    },
    memory: { bytesLeft: TRANSIENT_BYTES_MAX },
    readable: (record) => mappings.readable(record),
    valuesOf: (record) => mappings.valuesOf(record),
    isTransient: (message) => mappings.isTransient(message),
    ask: (queue, request) => client.askKey(queue, request),
    publish: ({ record, routing }) => {
      const { message } = fromRecord({ ...record, offset: 0 })
      return messaging.publishBesideQueues(message, { queues: [], ...routing })
    },
    hasLease: () => placement.leaseValid,
    remove: async (queue) => {
      await client.delete(queueNameOf(queue), tenantOf(queue))
    },
    forward: async (queue, records) => {
      const reply = await client.askKey(queue, { kind: 'send', records })
      return reply.kind === 'sent' ? reply.outcomes : []
    },
    routeLetter: (record, to) => letters.route(record, to),
    random: Math.random,
    // No protocol that is spoken here has half messages.
    check: () => undefined,
  }
}

function inTime(metadata: MetadataCache, version: number, clock: Clock): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.after(NEWS_MS, () => resolve(false))
    void metadata.reached(version).then(() => {
      timer.cancel()
      resolve(true)
    })
  })
}

/** Messages of other protocols come with the headers that all understand. */
export function consumingBy(
  protocol: string,
  consuming: Consuming,
  mappings: Pick<MessageMappings, 'readableBy'>,
): Consuming {
  return {
    consume: (options) =>
      consuming.consume({
        ...options,
        onMessage: (message) => {
          const record = mappings.readableBy(protocol, message.record)
          options.onMessage(record === message.record ? message : { ...message, record })
        },
      }),
  }
}

export function recordInQueue(message: Message, mappings: MessageMappings) {
  return toSharedRecord(message, mappings.queueHeadersOf(message))
}
