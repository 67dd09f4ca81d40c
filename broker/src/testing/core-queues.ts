/** The queues of one broker of a CoreCluster: definitions that all know at once, and what its shards have. */
import type { StorageAdapter } from '@robust/storage-adapters'
import { DeadLetterRoutes } from '../core/exchanges/dead-letter-routes.ts'
import type { ExchangeTable } from '../core/exchanges/exchange-table.ts'
import type { HostedShards } from '../core/hosted-shard.ts'
import { DEFAULT_LOG_POLICY } from '../core/logs/log-policy.ts'
import type { PassedOver } from '../core/logs/passed-over.ts'
import { MessageMappings } from '../core/message-mappings.ts'
import type { Messaging } from '../core/messaging.ts'
import type { RecordAction } from '../core/ports/audit.ts'
import type { Clock } from '../core/ports/clock.ts'
import type { Directory } from '../core/ports/directory.ts'
import type { Peers } from '../core/ports/peers.ts'
import type { AnnouncedQueues } from '../core/queues/announced-queues.ts'
import { CommittingClient } from '../core/queues/committing-client.ts'
import { ConsumingClient } from '../core/queues/consuming-client.ts'
import { newQueueCounts } from '../core/queues/hosted-queues.ts'
import { QueueClient, type QueueContent } from '../core/queues/queue-client.ts'
import { queueKey, queueNameOf, tenantOf } from '../core/queues/queue-key.ts'
import { QueuePushes } from '../core/queues/queue-pushes.ts'
import type { QueueTable } from '../core/queues/queue-table.ts'
import { Stamps } from '../core/queues/stamps.ts'
import { fromRecord, toSharedRecord } from '../core/record.ts'
import type { Router, ShardChange } from '../core/router.ts'
import { ShardClient } from '../core/shard-client.ts'
import { shardOf } from '../core/shard-hash.ts'
import type { ShardWriter } from '../core/shard-writer.ts'
import type { StoragePressure } from '../core/storage-pressure.ts'
import { StreamReader } from '../core/topics/stream-reader.ts'
import type { Topic } from '../core/topics/topic.ts'
import type { Topics } from '../core/topics/topics.ts'
import { QueueShard } from '../functions/queue-shard.ts'
import { routingOf, sharedHeaders } from '../protocols/amqp/mapping.ts'

interface CoreQueuesOptions {
  readonly table: QueueTable
  readonly topics: Topics
  readonly announced: AnnouncedQueues
  readonly directory: Directory
  readonly hosted: HostedShards
  readonly peers: Peers
  readonly clock: Clock
  readonly router: Router
  readonly pressure: StoragePressure
  readonly nodeEpoch: () => number
  readonly exchanges: ExchangeTable
  readonly messaging: () => Messaging
}

let newest = 0

/** The topic of a stream. */
function topicOf({ tenant, name }: QueueContent, id: number): Topic {
  const more = { address: name, partitions: 1, capture: [], policy: DEFAULT_LOG_POLICY }
  return { tenant, name, id: String(id), ...more }
}

export class CoreQueues {
  readonly client: QueueClient
  readonly passedOver: PassedOver[] = []
  isComplete = true
  audit: RecordAction = async () => undefined
  readonly #options: CoreQueuesOptions
  readonly #shards: ShardClient
  readonly #pushes: QueuePushes
  readonly consuming: ConsumingClient
  readonly committing: CommittingClient

  constructor(options: CoreQueuesOptions) {
    this.#options = options
    const { table, directory, hosted, router } = options
    this.#shards = new ShardClient(options)
    const onPassedOver = (passed: PassedOver) => void this.passedOver.push(passed)
    const reader = new StreamReader({ ...options, shards: this.#shards, onPassedOver })
    this.client = new QueueClient({
      ...options,
      shards: this.#shards,
      reader,
      isComplete: () => this.isComplete,
      stamps: new Stamps(Math.random()),
      audit: (...action) => this.audit(...action),
      newId: () => String(++newest),
      definitions: {
        put: async (content, expectedVersion) => {
          const known = table.get(content.tenant, content.name)
          if ((known?.version ?? 0) !== expectedVersion) return undefined
          const version = ++newest
          if (content.stream !== undefined) options.topics.set(topicOf(content, version))
          table.set({ ...content, id: known?.id ?? version, version })
          return version
        },
        remove: async (queue) => {
          const { tenant, name, version, id } = queue
          if (table.get(tenant, name)?.version !== version) return undefined
          table.markDeleted(id, queueKey(tenant, name))
          table.remove(tenant, name)
          return ++newest
        },
        refresh: async () => undefined,
        knownEverywhere: async () => undefined,
      },
    })
    this.consuming = new ConsumingClient({
      ...options,
      shards: this.#shards,
      reader,
      isComplete: () => this.isComplete,
    })
    this.committing = new CommittingClient({
      table,
      router,
      ask: (key, request) => this.client.askKey(key, request),
      recordOf: (message) => toSharedRecord(message, new MessageMappings().queueHeadersOf(message)),
      stamps: new Stamps(Math.random()),
      newId: () => `commit-${++newest}`,
    })
    this.#pushes = new QueuePushes({
      ...options,
      self: directory.self,
      receive: (consumer, attachment, message) =>
        this.consuming.receive(consumer, attachment, message),
    })
    table.observe((key, isRoute) => {
      if (isRoute) router.keepersChanged()
      hosted.get(shardOf('queue', key, directory.shardCount))?.queues.changed(key)
    })
  }

  readonly #letters = (): DeadLetterRoutes => {
    const { exchanges, router, messaging } = this.#options
    const mappings = new MessageMappings()
    mappings.add('amqp', { headersOf: sharedHeaders, routingOf })
    return new DeadLetterRoutes({
      exchanges,
      router,
      mappings,
      publish: (message, routing) => messaging().publishBesideQueues(message, routing),
      isComplete: () => this.isComplete,
    })
  }

  host(parts: {
    readonly writer: ShardWriter
    readonly hasLease: () => boolean
    readonly storage: StorageAdapter
    readonly announce: (change: ShardChange) => Promise<void>
    readonly onError: (error: Error) => void
  }): QueueShard {
    const { table, directory, clock } = this.#options
    const letters = this.#letters()
    return new QueueShard({
      ...parts,
      clock,
      random: () => 0.5,
      remove: async (key) => {
        await this.client.delete(queueNameOf(key), tenantOf(key))
      },
      countsOf: newQueueCounts,
      definitionOf: (key) => table.definitionOf(key),
      queuesOf: (shard) => table.keysOf(shard, directory.shardCount),
      deletedOf: (shard) => table.deletedOf(shard, directory.shardCount),
      forgetDeleted: (id) => table.markDeleted(id, undefined),
      reached: () => undefined,
      recordOf: (message) => toSharedRecord(message, []),
      memory: { bytesLeft: Number.POSITIVE_INFINITY },
      isTransient: ({ protocol }) => protocol === 'transient',
      ask: (key, request) => this.client.askKey(key, request),
      publish: ({ record, routing }) => {
        const { message } = fromRecord({ ...record, offset: 0 })
        return this.#options.messaging().publishBesideQueues(message, { queues: [], ...routing })
      },
      forward: async (key, records) => {
        const reply = await this.client.askKey(key, { kind: 'send', records })
        return reply.kind === 'sent' ? reply.outcomes : []
      },
      routeLetter: (record, to) => letters.route(record, to),
      check: () => undefined,
      apply: (owner, change) => {
        this.#options.announced.change(owner, { ...change, reset: false })
      },
      push: (to, message) => this.#pushes.push(to, message),
      isMember: (node, nodeEpoch) => directory.isMember(node, nodeEpoch),
    })
  }

  changed(): void {
    this.#shards.changed()
    this.consuming.changed()
  }
}
