/**
 * Consumers whose connections this broker has, of all queues. What a queue's owner pushes comes in by `receive`, whichever
 * broker the owner is.
 */
import { BrokerError } from '../errors.ts'
import type { HostedShards } from '../hosted-shard.ts'
import type { Clock } from '../ports/clock.ts'
import type { Directory } from '../ports/directory.ts'
import type { Peers } from '../ports/peers.ts'
import type { ShardClient } from '../shard-client.ts'
import { shardOf } from '../shard-hash.ts'
import type { StreamReader } from '../topics/stream-reader.ts'
import type { ClientConsumer } from './client-consumer.ts'
import type { ConsumeReply, ConsumeRequest } from './consume-requests.ts'
import { ConsumedQueue, type QueueOwner } from './consumed-queue.ts'
import type { ConsumeOptions, Consuming, QueueConsumer } from './consuming.ts'
import { DEFAULT_TENANT, queueKey } from './queue-key.ts'
import type { QueueReply, Received } from './queue-requests.ts'
import { knownAtOf, type QueueTable } from './queue-table.ts'
import type { KnownQueue } from './queues.ts'
import { StreamConsumer } from './stream-consumer.ts'

export interface ConsumingClientOptions {
  readonly table: QueueTable
  readonly shards: ShardClient
  readonly hosted: HostedShards
  readonly directory: Directory
  readonly peers: Pick<Peers, 'streamOf'>
  readonly clock: Clock
  readonly reader: StreamReader
  /** This broker's registration. */
  readonly nodeEpoch: () => number
  /** All queues are known: else one that is not may be there. */
  readonly isComplete: () => boolean
}

export class ConsumingClient implements Consuming {
  readonly #options: ConsumingClientOptions
  /** By key, with its id: one of the same name that is made later is another one. */
  readonly #queues = new Map<string, { readonly id: number; readonly queue: ConsumedQueue }>()
  readonly #consumers = new Map<number, ClientConsumer>()
  /** Consumers of streams. */
  readonly #readers = new Set<StreamConsumer>()
  #newest = 0

  constructor(options: ConsumingClientOptions) {
    this.#options = options
    options.table.observe((key) => this.#queueChanged(key))
  }

  async consume(wanted: ConsumeOptions): Promise<QueueConsumer> {
    const { table, isComplete } = this.#options
    const known = table.get(wanted.tenant ?? DEFAULT_TENANT, wanted.queue)
    if (known === undefined) {
      if (isComplete()) throw new BrokerError('NOT_FOUND', `there is no queue ${wanted.queue}`)
      throw new BrokerError('UNAVAILABLE', 'the metadata is being loaded')
    }
    if (known.stream !== undefined) return this.#read(known, wanted)
    const queue = this.#queues.get(queueKey(known.tenant, known.name))?.queue ?? this.#add(known)
    const consumer = queue.add(++this.#newest, wanted)
    this.#consumers.set(consumer.number, consumer)
    return queue.opened(consumer)
  }

  #read(queue: KnownQueue, wanted: ConsumeOptions): Promise<QueueConsumer> {
    const { reader, clock } = this.#options
    const onClosed = (): void => void this.#readers.delete(consumer)
    const consumer: StreamConsumer = new StreamConsumer({ queue, wanted, reader, clock, onClosed })
    this.#readers.add(consumer)
    const opened = consumer.open()
    opened.catch(onClosed)
    return opened
  }

  /** Takes the messages of one consumer, in order. */
  receive(number: number, attachment: number, message: Received): void {
    this.#consumers.get(number)?.receive(attachment, message)
  }

  /** Owners, members or streams have changed. */
  changed(): void {
    for (const { queue } of this.#queues.values()) queue.ownersChanged()
  }

  #add({ id, tenant, name, ...known }: KnownQueue): ConsumedQueue {
    const { shards, directory, clock, table, nodeEpoch } = this.#options
    const key = queueKey(tenant, name)
    const shard = shardOf('queue', key, directory.shardCount)
    const ask = async (told: Pick<ConsumeRequest, 'settled' | 'consumers'>) => {
      const consume = { node: directory.self, nodeEpoch: nodeEpoch(), queueId: id, ...told }
      const request = { kind: 'consume', consume } as const
      const knownAt = knownAtOf(table.knownOf(key) ?? known)
      const call = { queue: key, knownAt, request }
      const { queue: reply } = await shards.call(shard, { kind: 'queue', call }, 0)
      return consumedOf(reply)
    }
    const queue: ConsumedQueue = new ConsumedQueue({
      clock,
      owner: () => this.#ownerOf(shard),
      ask,
      forget: (consumer) => this.#consumers.delete(consumer.number),
      onIdle: () => {
        if (this.#queues.get(key)?.queue === queue) this.#queues.delete(key)
      },
    })
    this.#queues.set(key, { id, queue })
    return queue
  }

  #ownerOf(shard: number): QueueOwner | undefined {
    const { hosted, directory, peers } = this.#options
    const here = hosted.get(shard)
    if (here !== undefined) return { node: directory.self, epoch: here.epoch, stream: 0 }
    const owner = directory.owner(shard)
    if (owner === undefined) return undefined
    const stream = peers.streamOf(owner.node)
    return stream === undefined ? undefined : { node: owner.node, epoch: owner.epoch, stream }
  }

  #queueChanged(key: string): void {
    for (const reader of [...this.#readers]) {
      if (!reader.isOf(key) || this.#options.table.definitionOf(key)?.id === reader.queueId)
        continue
      reader.deleted()
    }
    const consumed = this.#queues.get(key)
    if (consumed === undefined || this.#options.table.definitionOf(key)?.id === consumed.id) return
    this.#queues.delete(key)
    consumed.queue.deleted()
  }
}

function consumedOf(reply: QueueReply | undefined): ConsumeReply {
  if (reply?.kind === 'consumed') return reply.consumed
  throw new BrokerError('UNAVAILABLE', 'the owner gave no answer')
}
