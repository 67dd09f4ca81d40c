/**
 * Several brokers' cores in one process over one storage adapter: no sockets, virtual time, links that a
 * test can cut. The test plays the Placement Center: it says who owns what. Long, and one idea: a cluster to play with.
 */
import type { NewRecord, StorageAdapter } from '@robust/storage-adapters'
import type { SessionEvents } from '../core/attached-session.ts'
import { ClaimShard } from '../core/claims.ts'
import type { Exchanges } from '../core/exchanges/exchanges.ts'
import type { GroupDelivery } from '../core/groups/group-delivery.ts'
import {
  announcedBy,
  answer,
  type HostedShard,
  HostedShards,
  loadParts,
  startParts,
  stopParts,
} from '../core/hosted-shard.ts'
import { LogShard } from '../core/logs/log-shard.ts'
import { ReadAhead } from '../core/logs/read-ahead.ts'
import { TailCache } from '../core/logs/tail-cache.ts'
import { TaskBudget } from '../core/logs/task-budget.ts'
import type { Message, Subscription } from '../core/message.ts'
import { Messaging } from '../core/messaging.ts'
import type { Connections, Delivery, SessionAddress } from '../core/ports/connections.ts'
import type { Directory, ShardOwner } from '../core/ports/directory.ts'
import type { Peers, PublishReply } from '../core/ports/peers.ts'
import { AnnouncedQueues } from '../core/queues/announced-queues.ts'
import { QueueTable } from '../core/queues/queue-table.ts'
import { Stamps } from '../core/queues/stamps.ts'
import { toKeyedRecord } from '../core/record.ts'
import { type RetainedLimits, RetainedShard } from '../core/retained-shard.ts'
import { Router, type ShardChange } from '../core/router.ts'
import type { SessionLosses } from '../core/sessions/session-losses.ts'
import { SessionShard } from '../core/sessions/session-shard.ts'
import { shardOf } from '../core/shard-hash.ts'
import { ShardServices } from '../core/shard-services.ts'
import { ShardWriter } from '../core/shard-writer.ts'
import { StoragePressure } from '../core/storage-pressure.ts'
import { FanOutBudget } from '../core/topics/fan-out-budget.ts'
import { LogFanOut } from '../core/topics/log-fan-out.ts'
import { Topics } from '../core/topics/topics.ts'
import { GroupShard } from '../functions/group-shard.ts'
import { Scheduled } from '../functions/scheduled.ts'
import { CoreExchanges } from './core-exchanges.ts'
import { CoreQueues } from './core-queues.ts'
import { CoreTransactions } from './core-transactions.ts'
import { settle, VirtualClock } from './virtual-clock.ts'

export interface CoreNode {
  readonly name: string
  readonly nodeEpoch: number
  readonly messaging: Messaging
  readonly queues: CoreQueues
  readonly exchanges: Exchanges
  readonly transactions: CoreTransactions
  readonly services: ShardServices
  readonly hosted: HostedShards
  readonly router: Router
  readonly pressure: StoragePressure
  readonly errors: Error[]
}

interface AskedPeer {
  isUnderWay: boolean
  isOf(a: string, b: string): boolean
  end(reply: PublishReply | undefined): void
}

export class CoreCluster {
  readonly clock = new VirtualClock()
  /** Known to all. */
  /** Turns a published message into a record of a topic's log. */
  recordOf: (message: Message) => NewRecord = (message) => toKeyedRecord(message)
  readonly topics = new Topics(() => {
    for (const { router } of this.nodes.values()) router.keepersChanged()
  })
  readonly queueTable = new QueueTable()
  readonly exchanges = new CoreExchanges(this.clock)
  readonly announced = new AnnouncedQueues(this.queueTable)
  readonly shardCount: number
  /** The losses of all session shards: messages that sessions do not get. */
  losses: SessionLosses = {
    messagesMax: () => Number.POSITIVE_INFINITY,
    filling: () => undefined,
    lost: () => undefined,
    sessionExpired: () => undefined,
  }
  separatesCopies: () => boolean = () => true
  retainedLimits: RetainedLimits = { messagesMax: undefined, expirySeconds: undefined }
  readonly nodes = new Map<string, CoreNode>()
  /** Nodes whose registration may be gone. */
  readonly stale = new Set<string>()
  readonly storage: StorageAdapter
  /** How long what a broker sends to another is on its way, ms; what is sent later arrives later. */
  latencyMs: (from: string, to: string) => number = () => 0
  /** Whether that goes for requests to the owners of shards, too; else they are there at once. */
  delaysRequests = false
  hasBacklogs = true
  readonly #arrivals = new Map<string, number>()
  /** Publishes without an answer: with their stream they are lost, and told so. */
  readonly #asked = new Set<AskedPeer>()
  readonly #owners = new Map<number, ShardOwner>()
  readonly #cuts = new Set<string>()
  #epoch = 0
  /** Grows when any is cut: all are made again then. */
  #streams = 0

  constructor(storage: StorageAdapter, shardCount: number) {
    this.storage = storage
    this.shardCount = shardCount
  }

  join(name: string): CoreNode {
    const hosted = new HostedShards()
    const { table, client: exchanges } = this.exchanges.join(this.queueTable, this, {
      changeRoutes: (...change): Promise<void> => queues.client.changeRoutes(...change),
    })
    const keepers = { topics: this.topics, queues: this.queueTable, exchanges: table }
    const router = new Router(this, keepers)
    table.observe(() => router.keepersChanged())
    const directory = this.#directory(name)
    const nodeEpoch = ++this.#epoch
    const pressure = new StoragePressure({
      clock: this.clock,
      level: () => this.storage.pressure ?? 0,
    })
    const parts = { directory, hosted, peers: this.#peers(name, () => node), clock: this.clock }
    const queues = new CoreQueues({
      ...parts,
      table: this.queueTable,
      topics: this.topics,
      announced: this.announced,
      router,
      pressure,
      nodeEpoch: () => nodeEpoch,
      exchanges: table,
      messaging: () => messaging,
    })
    const messaging: Messaging = new Messaging({
      ...parts,
      router,
      pressure,
      stamps: new Stamps(Math.random()),
      separatesCopies: () => this.separatesCopies(),
      nodeEpoch: () => nodeEpoch,
      mayAcknowledge: () => !this.stale.has(name),
    })
    const transactions = new CoreTransactions(parts)
    const services = new ShardServices({
      ...parts,
      name: 'test',
      storage: this.storage,
      isMember: () => true,
    })
    const kept = { messaging, queues, exchanges, transactions, services, hosted, router }
    const node: CoreNode = { name, nodeEpoch, pressure, ...kept, errors: [] }
    this.nodes.set(name, node)
    for (const other of this.nodes.values()) {
      if (other === node) continue
      router.changePeerFilters(other.name, {
        reset: true,
        added: other.router.liveFilters(),
        removed: [],
      })
      for (const { shard, epoch, sessions, groups } of other.hosted.all()) {
        router.changeShardFilters(shard, epoch, {
          reset: true,
          added: [...sessions.filters(), ...groups.groups()],
          removed: [],
        })
      }
    }
    return node
  }

  /** Gives the shard to the node: fences, loads, serves, tells all. The owner before learns nothing. */
  async own(shard: number, name: string): Promise<void> {
    const node = this.#node(name)
    const epoch = ++this.#epoch
    const before = node.hosted.get(shard)
    if (before !== undefined) {
      node.hosted.remove(shard)
      stopParts(before)
      before.writer.abandon()
    }
    const lost = (): void => {
      if (node.hosted.get(shard) === hosted) node.hosted.remove(shard)
      if (hosted !== undefined) stopParts(hosted)
      node.messaging.changed()
      node.queues.changed()
      node.transactions.changed()
    }
    let hosted: HostedShard | undefined
    const writer: ShardWriter = new ShardWriter({
      shard,
      epoch,
      owner: `${name}/1`,
      storage: this.storage,
      clock: this.clock,
      onLost: lost,
    })
    await writer.open()
    const connections: Connections = {
      push: (to, address, deliveries) => this.#push(name, to, { address, deliveries }),
      pushShared: (to, address, deliveries) => {
        if (!this.#linked(name, to)) return
        queueMicrotask(() => this.nodes.get(to)?.messaging.pushShared(address, deliveries))
      },
      evict: async (to, address) => {
        if (this.#linked(name, to)) await this.nodes.get(to)?.messaging.evict(address)
      },
      isMember: (other, nodeEpoch) => this.nodes.get(other)?.nodeEpoch === nodeEpoch,
    }
    const sessions: SessionShard = new SessionShard({
      writer,
      storage: this.storage,
      clock: this.clock,
      connections,
      hasLease: () => !this.stale.has(name),
      publish: (will, givesUp) => node.messaging.publishAndWait(will, { givesUp }),
      losses: {
        messagesMax: (isAway) => this.losses.messagesMax(isAway),
        filling: (session, messages) => this.losses.filling(session, messages),
        lost: (message, loss) => this.losses.lost(message, loss),
        sessionExpired: () => this.losses.sessionExpired(),
      },
      separatesCopies: () => this.separatesCopies(),
      leaveGroups: (to, filters) => node.messaging.leaveGroups(to, filters),
      announce: (change) => this.#announceShard(shard, epoch, change),
      onError: (error) => node.errors.push(error),
    })
    const groups: GroupShard = new GroupShard({
      writer,
      storage: this.storage,
      clock: this.clock,
      connections,
      announce: (change) => this.#announceShard(shard, epoch, change),
      onError: (error) => node.errors.push(error),
      dispatch: () => 'round-robin',
      random: () => 0,
    })
    const schedule = new Scheduled({
      writer,
      storage: this.storage,
      clock: this.clock,
      publish: (message, setAside) => node.messaging.publishAndWait(message, { setAside }),
      offer: (message, queue) => node.messaging.offer(message, queue),
      table: this.queueTable,
      hasBacklogs: () => this.hasBacklogs,
      onError: (error) => node.errors.push(error),
    })
    const queues = node.queues.host({
      writer,
      hasLease: () => !this.stale.has(name),
      storage: this.storage,
      announce: (change) => this.#announceShard(shard, epoch, change),
      onError: (error) => node.errors.push(error),
    })
    const retained = new RetainedShard(writer, this.storage, {
      clock: this.clock,
      limits: () => this.retainedLimits,
    })
    const claims = new ClaimShard(writer, this.storage)
    const logs = new LogShard({
      writer,
      storage: this.storage,
      clock: this.clock,
      readAhead: new ReadAhead(this.clock),
      tails: new TailCache(1 << 20),
      budget: new TaskBudget({ clock: this.clock, bytesPerSecond: 1 << 24 }),
      policyOf: (log) => this.topics.policyOf(log),
      isDeleted: (log) => this.topics.isDeleted(log),
      pressure: node.pressure,
      isMember: () => true,
      recordOf: (message) => this.recordOf(message),
      onPassedOver: () => undefined,
      onError: (error) => node.errors.push(error),
    })
    const transactions = node.transactions.host({
      writer,
      storage: this.storage,
      logs,
      onError: (error) => node.errors.push(error),
    })
    const relays = new LogFanOut({
      writer,
      storage: this.storage,
      logs,
      targets: {
        wants: (topic) => node.messaging.wantsOf(topic),
        placesOf: (topic) => node.messaging.placesOf(topic),
        relay: (topic, message) => node.messaging.relay(topic, message),
        messageOf: ({ address }, { value }) =>
          messageTo(address, Buffer.from(value ?? '').toString()),
      },
      room: new FanOutBudget(),
      topicById: (id) => this.topics.byId(id),
      onError: (error) => node.errors.push(error),
    })
    const all = { sessions, groups, schedule, queues, retained, claims, logs, transactions, relays }
    const opened: HostedShard = { shard, epoch, writer, ...all }
    await loadParts(opened, this.storage)
    hosted = opened
    node.hosted.add(hosted)
    startParts(hosted)
    await this.#announceShard(shard, epoch, announcedBy(hosted))
    this.#owners.set(shard, { node: name, epoch })
    await this.changed()
  }

  async ownAll(assign: (shard: number) => string): Promise<void> {
    for (let shard = 0; shard < this.shardCount; shard++) await this.own(shard, assign(shard))
  }

  /** The owner gives the shard back, and the node gets it. */
  async handOver(shard: number, to: string): Promise<void> {
    const node = this.#node(this.#owners.get(shard)?.node ?? '')
    const hosted = node.hosted.get(shard)
    if (hosted === undefined) throw new Error(`nobody serves shard ${shard}`)
    node.hosted.remove(shard)
    stopParts(hosted, true)
    await hosted.writer.drained()
    hosted.writer.abandon()
    await this.disown(shard)
    await this.own(shard, to)
  }

  /** The shard has no owner any more, as after a broker's death. */
  async disown(shard: number): Promise<void> {
    this.#owners.delete(shard)
    await this.changed()
  }

  /** The broker is gone: memory, sockets, membership. */
  async kill(name: string): Promise<void> {
    const node = this.#node(name)
    this.nodes.delete(name)
    for (const hosted of node.hosted.all()) {
      stopParts(hosted)
      hosted.writer.abandon()
      this.#owners.delete(hosted.shard)
    }
    for (const other of this.nodes.values()) {
      other.router.forgetPeer(name)
      for (const { sessions, groups, queues } of other.hosted.all()) {
        sessions.checkMembers()
        groups.checkMembers()
        queues.checkMembers()
      }
    }
    await this.changed()
  }

  async cut(a: string, b: string, cut = true): Promise<void> {
    this.#streams++
    if (cut) for (const asked of [...this.#asked]) if (asked.isOf(a, b)) asked.end(undefined)
    for (const pair of [`${a} ${b}`, `${b} ${a}`]) {
      if (cut) this.#cuts.add(pair)
      else this.#cuts.delete(pair)
    }
    if (!cut) {
      this.nodes.get(a)?.messaging.peerLinked(b)
      this.nodes.get(b)?.messaging.peerLinked(a)
    }
    await this.changed()
  }

  async changed(): Promise<void> {
    for (const node of this.nodes.values()) {
      node.messaging.changed()
      node.queues.changed()
      node.transactions.changed()
    }
    await settle()
  }

  shardOfSession(name: string): number {
    return shardOf('session', name, this.shardCount)
  }

  ownerOf(shard: number): ShardOwner | undefined {
    return this.#owners.get(shard)
  }

  #node(name: string): CoreNode {
    const node = this.nodes.get(name)
    if (node === undefined) throw new Error(`no node ${name}`)
    return node
  }

  #linked(from: string, to: string): boolean {
    if (from === to) return true
    return this.nodes.has(from) && this.nodes.has(to) && !this.#cuts.has(`${from} ${to}`)
  }

  #directory(self: string): Directory {
    return {
      self,
      shardCount: this.shardCount,
      owner: (shard) => this.#owners.get(shard),
      peers: () => [...this.nodes.keys()].filter((name) => name !== self),
      isMember: (name, nodeEpoch) => this.nodes.get(name)?.nodeEpoch === nodeEpoch,
    }
  }

  #ask(from: string, to: string, done: (reply: PublishReply | undefined) => void): AskedPeer {
    const asked: AskedPeer = {
      isUnderWay: true,
      isOf: (a, b) => (a === from && b === to) || (a === to && b === from),
      end: (reply) => {
        if (!asked.isUnderWay) return
        asked.isUnderWay = false
        this.#asked.delete(asked)
        done(reply)
      },
    }
    this.#asked.add(asked)
    return asked
  }

  #arrival(from: string, to: string): Promise<void> {
    return new Promise((resolve) => this.#travel(from, to, resolve))
  }

  #travel(from: string, to: string, arrive: () => void): void {
    const link = `${from} ${to}`
    const nowMs = this.clock.nowMs()
    const atMs = Math.max(nowMs + this.latencyMs(from, to), this.#arrivals.get(link) ?? 0)
    if (atMs === nowMs) queueMicrotask(arrive)
    else {
      this.#arrivals.set(link, atMs)
      this.clock.after(atMs - nowMs, arrive)
    }
  }

  #push(
    from: string,
    to: string,
    push: { address: SessionAddress; deliveries: readonly Delivery[] },
  ) {
    if (!this.#linked(from, to)) return
    queueMicrotask(() => this.nodes.get(to)?.messaging.push(push.address, push.deliveries))
  }

  async #announceShard(shard: number, epoch: number, change: ShardChange): Promise<void> {
    for (const node of this.nodes.values()) node.router.changeShardFilters(shard, epoch, change)
    const { added = [], removed = [] } = change.queues ?? {}
    this.announced.change({ shard, epoch }, { reset: change.reset, added, removed })
  }

  #peers(self: string, own: () => CoreNode): Peers {
    return {
      publish: (to, item, onReply) => {
        if (!this.#linked(self, to)) return false
        const asked = this.#ask(self, to, (reply) => onReply?.(reply))
        this.#travel(self, to, () => {
          if (!asked.isUnderWay) return
          const target = this.nodes.get(to)
          if (target === undefined) asked.end(undefined)
          else
            target.messaging.receive(item, (reply) =>
              this.#travel(to, self, () => asked.end(reply)),
            )
        })
        return true
      },
      request: async (to, shard, { request, signal }) => {
        const streams = this.#streams
        const isLinked = () => this.#linked(self, to) && this.#streams === streams
        const target = this.nodes.get(to)
        if (target === undefined || !isLinked()) return undefined
        if (this.delaysRequests) await this.#arrival(self, to)
        if (!isLinked()) return undefined
        const reply = await answer(target.hosted, shard, { request, clock: this.clock, signal })
        if (this.delaysRequests) await this.#arrival(to, self)
        return isLinked() ? reply : undefined
      },
      isCongested: () => false,
      streamOf: (to) => (this.#linked(self, to) ? this.#streams : undefined),
      pushQueued: ({ to, messages }) => {
        if (!this.#linked(self, to.node)) return
        this.#travel(self, to.node, () => {
          const target = this.#linked(self, to.node) ? this.nodes.get(to.node) : undefined
          for (const message of messages) {
            target?.queues.consuming.receive(to.consumer, to.attachment, message)
          }
        })
      },
      acknowledge: (to, address, offsets) => {
        if (!this.#linked(self, to)) return
        const shard = this.shardOfSession(address.session)
        queueMicrotask(() => this.nodes.get(to)?.messaging.acknowledged(shard, address, offsets))
      },
      announceLive: async (change) => {
        for (const node of this.nodes.values()) {
          if (node !== own()) node.router.changePeerFilters(self, change)
        }
      },
      announceShard: (shard, epoch, change) => this.#announceShard(shard, epoch, change),
    }
  }
}

/** A client that acknowledges what it gets, unless told not to. */
export class TestClient implements SessionEvents {
  readonly live: string[] = []
  readonly inbox: string[] = []
  readonly offsets: number[] = []
  readonly shared: string[] = []
  readonly sharedDone: (() => void)[] = []
  evictions = 0
  acknowledge: ((offset: number) => void) | undefined

  deliver(message: Message, _grants: readonly Subscription[]): void {
    this.live.push(Buffer.from(message.payload).toString())
  }

  push(deliveries: readonly Delivery[]): void {
    for (const { message, offset } of deliveries) {
      this.inbox.push(Buffer.from(message.payload).toString())
      this.offsets.push(offset)
      this.acknowledge?.(offset)
    }
  }

  deliverShared({ message }: GroupDelivery, done: () => void): void {
    this.shared.push(Buffer.from(message.payload).toString())
    if (this.acknowledge === undefined) this.sharedDone.push(done)
    else done()
  }

  evicted(): void {
    this.evictions++
  }
}

export function messageTo(address: string, text: string, more: Partial<Message> = {}): Message {
  return {
    address,
    qos: 1,
    retain: false,
    payload: Buffer.from(text),
    protocol: 'test',
    properties: new Uint8Array(0),
    timestampMs: 1,
    expiresAtMs: 0,
    publisher: '',
    token: '',
    ...more,
  }
}

export function wanting(filter: string, more: Partial<Subscription> = {}): Subscription {
  return {
    filter,
    qos: 1,
    noLocal: false,
    retainAsPublished: false,
    identifier: 0,
    ...more,
  }
}
