/**
 * The broker API: everything that a protocol may ask of the broker. It hides which broker owns what, and holds
 * no protocol's notion of anything. Long, and one idea: the only door to the core.
 */
import {
  AttachedSession,
  type AttachOptions,
  askToAttach,
  attachRequestOf,
  type SessionContext,
  type SessionEvents,
} from './attached-session.ts'
import type { ClaimRequest } from './claims.ts'
import { BrokerError } from './errors.ts'
import type { Routing } from './exchanges/exchanges.ts'
import { filterMatches } from './filter-index.ts'
import { forgetOldest } from './forget-oldest.ts'
import { Forwarder } from './forwarder.ts'
import type { GroupDelivery } from './groups/group-delivery.ts'
import { shardOfGroup } from './groups/shared-filter.ts'
import { appendTo, type HostedShards } from './hosted-shard.ts'
import { jointReceipt } from './joint-receipt.ts'
import { MESSAGE_BYTES_MAX } from './limits.ts'
import {
  EMPTY_MESSAGE,
  LiveSubscription,
  type Message,
  ownCopy,
  type PublishConfirm,
  type PublishOutcome,
  type Subscriber,
  withAddress,
  withoutAddress,
} from './message.ts'
import { NameTable } from './name-table.ts'
import type { Clock } from './ports/clock.ts'
import type { Delivery, SessionAddress } from './ports/connections.ts'
import { isNewer, sameAttachment } from './ports/connections.ts'
import type { Directory } from './ports/directory.ts'
import type { Peers, PublishItem, PublishReply } from './ports/peers.ts'
import type { Source } from './publish-source.ts'
import type { BoundQueue } from './queues/queue-table.ts'
import type { Stamped, Stamps } from './queues/stamps.ts'
import { RetainedSearch, type TakeRetained } from './retained-search.ts'
import { deliverLive, NOBODY, type Route, type Router } from './router.ts'
import { ShardClient } from './shard-client.ts'
import { hashOf, shardOf } from './shard-hash.ts'
import type { StoragePressure } from './storage-pressure.ts'
import { partitionOf, type Topic, topicIdOf } from './topics/topic.ts'

/** Holders that come and go between two looks. */
const CLAIM_TRIES_MAX = 5
/** How long a connection's messages may keep the next connection of its session waiting. */
const SETTLE_MS = 5_000
/** A broker remembers so many exactly-once messages that its live subscribers have had. */
const DELIVERED_MAX = 16_384

/** Scheduled messages are numbered under a name that no queue has. */
const SCHEDULED = ''

const NO_QUEUES: readonly never[] = []

export { filterMatches }

export interface MessagingOptions {
  readonly directory: Directory
  readonly hosted: HostedShards
  readonly peers: Peers
  readonly clock: Clock
  readonly router: Router
  readonly pressure: StoragePressure
  readonly stamps: Stamps
  /** Subscribers get a copy for each of their subscriptions that has an identifier. */
  readonly separatesCopies: () => boolean
  /** The epoch of this broker's registration. */
  readonly nodeEpoch: () => number
  /** Whether what this broker knows of subscribers is certainly enough to acknowledge by. */
  readonly mayAcknowledge: () => boolean
}

export class Messaging {
  readonly #options: MessagingOptions
  readonly #router: Router
  readonly #forwarder: Forwarder
  readonly #client: ShardClient
  readonly #retainedSearch: RetainedSearch
  readonly #sessions: NameTable<AttachedSession>
  /** Connections that have ended, until the owners of their sessions know. */
  readonly #leaving = new Map<string, AttachedSession>()
  /** Shard epochs at whose owner this broker's sessions are known. */
  readonly #epochs = new Map<number, number>()
  readonly #delivered = new Set<string>()
  /** Runs in order once this broker may acknowledge again. */
  #withheld: (() => void)[] = []
  #context: SessionContext | undefined
  #attaches = 0
  /** Resolves when this broker knows the filters of all others, under its present registration. */
  #synced: Promise<void> | undefined

  constructor(options: MessagingOptions) {
    this.#options = options
    this.#router = options.router
    this.#sessions = new NameTable(options.clock.nowMs() * 1_000)
    this.#forwarder = new Forwarder(options)
    this.#client = new ShardClient(options)
    this.#retainedSearch = new RetainedSearch(this.#client, options.directory)
    options.pressure.whenFull(() => this.#forwarder.refuseWaiting())
  }

  /**
   * Hands the message to everyone who may have it. True: what its qos promises holds already, and the
   * receipt stays silent; else the receipt is settled later. It may be refused only while storage, or a queue, is full.
   */
  publish(message: Message, receipt: PublishConfirm | undefined): boolean {
    return this.#publish(message, this.#router.route(message.address), receipt)
  }

  /**
   * Does the same as `publish` for the destinations of an exchange: its queues, and everybody who wants its
   * addresses, each queue once. The address of the message becomes that by which it goes, and empty if there is none.
   */
  publishTo(message: Message, routing: Routing, receipt: PublishConfirm | undefined): boolean {
    const { queues, addresses, delayedAddresses = [] } = routing
    if (addresses.length + delayedAddresses.length === 0) {
      return this.#publishToQueues(message, queues, receipt)
    }
    const [address = '', ...others] = addresses
    if (others.length + delayedAddresses.length === 0) {
      const route = this.#router.routeWith(queues, address)
      return this.#publish(withAddress(message, address), route, receipt)
    }
    const joint = receipt && jointReceipt(receipt, 1 + others.length + delayedAddresses.length)
    const known = new Set<string>()
    for (const [at, each] of [address, ...others].entries()) {
      const route = this.#router.routeWith(at === 0 ? queues : NO_QUEUES, each)
      const left = route.queues.filter(({ queue }) => !known.has(queue))
      for (const { queue } of left) known.add(queue)
      const part = { ...route, queues: left }
      if (this.#publish(withAddress(message, each), part, joint)) joint?.settle('accepted')
    }
    for (const { address: later, delayMs } of delayedAddresses) {
      this.schedule(ownCopy(withAddress(message, later)), message.timestampMs + delayMs).then(
        () => joint?.settle('accepted'),
        () => joint?.settle('refused'),
      )
    }
    return false
  }

  #publishToQueues(
    message: Message,
    queues: readonly BoundQueue[],
    receipt: PublishConfirm | undefined,
  ): boolean {
    const own = withoutAddress(message)
    const isFree =
      own.payload.length <= MESSAGE_BYTES_MAX &&
      receipt?.source === undefined &&
      this.#options.pressure.delayMs === 0
    const left = isFree ? this.#forwarder.hold(own, queues) : queues
    if (left.length > 0) return this.#publish(own, this.#router.routeWith(left, ''), receipt)
    if (this.#options.mayAcknowledge()) return true
    this.#whenAllowed(() => receipt?.settle('accepted'))
    return false
  }

  /** False: nobody gets what is published so. */
  leadsSomewhere({ queues, addresses, delayedAddresses = [] }: Routing): boolean {
    if (queues.length + delayedAddresses.length > 0) return true
    return addresses.some((address) => this.#router.route(address) !== NOBODY)
  }

  #publish(message: Message, route: Route, receipt: PublishConfirm | undefined): boolean {
    const { exports } = route
    if (exports.length === 0) return this.#publishInTenant(message, route, receipt)
    const joint = receipt && jointReceipt(receipt, 1 + exports.length)
    if (this.#publishInTenant(message, route, joint)) joint?.settle('accepted')
    // A copy is not exported again, so exports cannot form a loop.
    for (const address of exports) {
      const copy = withAddress(message, address)
      if (this.#publishInTenant(copy, this.#router.route(address), joint)) joint?.settle('accepted')
    }
    return false
  }

  #publishInTenant(message: Message, route: Route, receipt: PublishConfirm | undefined): boolean {
    const { peers, shards, groups, logs, queues } = route
    const wanted = shards.length + groups.length > 0
    const kept = logs.length + queues.length > 0 || (message.qos > 0 && wanted)
    let delayMs = 0
    if (kept || (message.retain && message.payload.length > 0)) {
      if (message.payload.length > MESSAGE_BYTES_MAX) {
        receipt?.settle('refused')
        return false
      }
      const { pressure } = this.#options
      delayMs = pressure.delayMs
      if (delayMs > 0) {
        receipt?.slow?.(delayMs)
        if (pressure.isFull && this.#refuse(message, route, receipt)) return false
      }
    }
    if (message.qos < 2 || receipt?.isNeverRepeated === true) deliverLive(message, route.targets)
    else this.#deliverOnce(message, route)
    const alone = peers.length + groups.length === 0 && !kept
    if (alone && !message.retain) {
      if (message.qos === 0 || this.#options.mayAcknowledge()) return true
      this.#whenAllowed(() => receipt?.settle('accepted'))
      return false
    }
    const { shardCount } = this.#options.directory
    const retainedShard = message.retain ? shardOf('retained', message.address, shardCount) : -1
    const gated = receipt && receipt.isSilent !== true ? this.#gated(receipt, delayMs) : undefined
    const source = receipt?.source
    const awaitsRoom = delayMs > 0 && source !== undefined && this.#options.pressure.isFull
    this.#forwarder.forward(message, route, { receipt: gated, retainedShard, source, awaitsRoom })
    return false
  }

  /** A publisher repeats an exactly-once message on its next connection, and a broker does on its next link. */
  #deliverOnce(message: Message, { targets }: Route): void {
    if (message.qos === 2 && message.token !== '' && targets.length > 0) {
      // Copies for other tenants have the same token.
      const key = `${message.token} ${hashOf(message.address)}`
      if (this.#delivered.has(key)) return
      forgetOldest(this.#delivered.add(key), DELIVERED_MAX)
    }
    deliverLive(message, targets)
  }

  /** There is no room. False: whoever published it has to wait. */
  #refuse(message: Message, route: Route, receipt: PublishConfirm | undefined): boolean {
    if (message.qos > 0) {
      if (receipt?.refusable !== true) return false
      this.#options.pressure.refusals++
      receipt.settle('refused')
      return true
    }
    // At most once: the live subscribers get it, and it is kept nowhere.
    this.#options.pressure.refusals++
    deliverLive(message, route.targets)
    const live = { ...route, logs: [], queues: [] }
    this.#forwarder.forward(message, live, { receipt: undefined, retainedShard: -1 })
    return true
  }

  #gated(receipt: PublishConfirm, delayMs: number): PublishConfirm {
    const settle = (outcome: PublishOutcome): void => {
      const tell = (): void => this.#whenAllowed(() => receipt.settle(outcome))
      if (delayMs > 0 && outcome === 'accepted') this.#options.clock.after(delayMs, tell)
      else tell()
    }
    const { givesUp, setAside } = receipt
    return { refusable: receipt.refusable === true, givesUp, setAside, settle }
  }

  /** Somebody wants what is published to the topic's address, besides the topic itself. */
  wantsOf({ address, id }: Topic): boolean {
    const { targets, peers, shards, groups, logs, queues, exports } = this.#router.route(address)
    if (targets.length + peers.length + shards.length + groups.length + queues.length > 0)
      return true
    return exports.length > 0 || logs.some(({ log }) => topicIdOf(log) !== id)
  }

  /** The destinations of a topic's fan-out: topics with the same ones are slow together. */
  placesOf({ address, id }: Topic): string {
    return this.#router.placesOf(address, id)
  }

  /**
   * Does the same as `publish` for a message that the topic keeps already. Resolves when everybody else has it; waits
   * when there is no room.
   */
  relay({ id }: Topic, message: Message): Promise<void> {
    const known = this.#router.route(message.address)
    const route = { ...known, logs: known.logs.filter(({ log }) => topicIdOf(log) !== id) }
    return this.#deliver(message, route)
  }

  /** Resolves when the route and its exports have the message; waits when there is no room. */
  #deliver(message: Message, route: Route, stamps?: Stamped['stamps']): Promise<void> {
    deliverLive(message, route.targets)
    const forwarded = this.#forward(message, route, stamps)
    if (route.exports.length === 0) return forwarded
    const copies = route.exports.map((address) =>
      this.#deliver(withAddress(message, address), { ...this.#router.route(address), exports: [] }),
    )
    return Promise.all([forwarded, ...copies]).then(() => undefined)
  }

  /**
   * Does the same as `publishTo` for a message that its queues, but for streams, have already. Resolves when everybody else has it;
   * waits when there is no room.
   */
  async publishBesideQueues(
    message: Message,
    { queues, addresses, delayedAddresses = [], stamps }: Routing & Stamped,
  ): Promise<void> {
    const streams = queues.filter(({ isStream }) => isStream === true)
    // Whoever wants two of the addresses gets both copies, so each has a token of its own.
    const copyFor = (address: string, at: number): Message => {
      const copy = withAddress(message, address)
      return at === 0 || copy.token === '' ? copy : { ...copy, token: `${copy.token}/${at}` }
    }
    const now = addresses.map((address, at) => {
      const all = this.#router.routeWith(at === 0 ? streams : NO_QUEUES, address)
      return this.#deliver(copyFor(address, at), { ...all, queues: NO_QUEUES }, stamps)
    })
    const later = delayedAddresses.map(({ address, delayMs }, at) =>
      this.schedule(copyFor(address, 1 + addresses.length + at), message.timestampMs + delayMs),
    )
    if (addresses.length === 0 && streams.length > 0) {
      now.push(this.#forward(message, this.#router.routeWith(streams, ''), stamps))
    }
    await Promise.all([...now, ...later])
  }

  /** Into one partition, whoever owns it; everybody else who wants the topic's address hears of it from there. */
  keep(topic: Topic, partition: number, message: Message): Promise<void> {
    const logs = [partitionOf(topic, partition, this.#options.directory.shardCount)]
    return this.#forward(message, { ...NOBODY, logs })
  }

  /** Puts a message that was set aside into its queue alone. False: the queue is still full. */
  offer(message: Message, queue: BoundQueue): Promise<boolean> {
    return new Promise((resolve) => {
      const receipt: PublishConfirm = {
        settle: () => resolve(true),
        setAside: (_message, _queue, isFull) => {
          if (isFull) resolve(false)
          return isFull
        },
      }
      const route = { ...NOBODY, queues: [queue] }
      this.#forwarder.forward(message, route, { receipt, retainedShard: -1 })
    })
  }

  #forward(message: Message, route: Route, stamps?: Stamped['stamps']): Promise<void> {
    return new Promise((resolve) => {
      const receipt = { settle: () => resolve() }
      this.#forwarder.forward(message, route, { receipt, retainedShard: -1, stamps })
    })
  }

  /** Resolves when the qos of the message holds. Without room it waits, or rejects with REFUSED if it is `refusable`. */
  publishAndWait(
    message: Message,
    how: Pick<PublishConfirm, 'refusable' | 'givesUp' | 'setAside'> = {},
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (outcome: string): void => {
        if (outcome === 'accepted') resolve()
        else reject(new BrokerError('REFUSED', 'storage or a queue has no room for the message'))
      }
      if (this.publish(message, { ...how, settle })) resolve()
    })
  }

  /** The registration holds: what was withheld is acknowledged. */
  renewed(): void {
    if (this.#withheld.length === 0 || !this.#options.mayAcknowledge()) return
    const withheld = this.#withheld
    this.#withheld = []
    for (const run of withheld) run()
  }

  /**
   * The registration was lost, and the connections of its time are closed: nothing withheld is acknowledged, and nothing
   * that they published is sent any more: others may have published since. Nobody connects before `synced`.
   */
  restarted(synced: Promise<void>): void {
    this.#withheld = []
    this.#forwarder.restart()
    for (const { publishing } of this.#leaving.values()) publishing?.release()
    this.#synced = synced
    const done = (): void => {
      if (this.#synced === synced) this.#synced = undefined
    }
    synced.then(done, () => undefined)
  }

  /** In the order of the calls. A pause of the process between the check and the run does no harm: what was
   * known at the check was known to be enough. */
  #whenAllowed(run: () => void): void {
    if (this.#withheld.length === 0 && this.#options.mayAcknowledge()) run()
    else this.#withheld.push(run)
  }

  /** Whatever changes a stored session would wait until there is room, so a protocol should refuse it. */
  get isStorageExhausted(): boolean {
    return this.#options.pressure.isExhausted
  }

  /** Does the same as `attach` when nothing has to be waited for. Undefined: it has to wait. */
  attachNow(options: AttachOptions, events: SessionEvents): AttachedSession | undefined {
    const { directory, hosted } = this.#options
    if (this.#synced !== undefined || this.#sessions.has(options.session)) return undefined
    const shard = shardOf('session', options.session, directory.shardCount)
    const own = hosted.get(shard)
    if (own === undefined || own.writer.lost) return undefined
    if (directory.owner(shard)?.epoch !== own.epoch) return undefined
    const attach = attachRequestOf(options, directory.self, this.#options.nodeEpoch())
    const attached = own.sessions.attachNow(attach)
    if (attached === undefined) return undefined
    this.#context ??= this.#sessionContext()
    const more = { shard, context: this.#context, events, isHere: true }
    const session = new AttachedSession(attach, attached, more)
    this.#sessions.set(session.name, session)
    return session
  }

  /** Takes over the session from any other connection in the cluster, or begins it. */
  async attach(options: AttachOptions, events: SessionEvents): Promise<AttachedSession> {
    const { directory } = this.#options
    await this.#synced
    const shard = shardOf('session', options.session, directory.shardCount)
    const attach = attachRequestOf(options, directory.self, this.#options.nodeEpoch())
    const requestId = `${attach.node}/${attach.nodeEpoch}/${++this.#attaches}`
    this.#context ??= this.#sessionContext()
    const attached = await askToAttach(this.#context, shard, { ...attach, requestId })
    const more = { shard, context: this.#context, events, isHere: false }
    const session = new AttachedSession(attach, attached, more)
    const other = this.#sessions.get(session.name)
    if (other !== undefined && isNewer(other.attachment, session.attachment)) {
      throw new BrokerError('TAKEN_OVER', 'another connection has the session')
    }
    other?.evict()
    this.#sessions.set(session.name, session)
    await session.restore()
    // The shard may have moved while the answer was under way.
    const owner = directory.owner(shard)
    if (owner !== undefined && owner.epoch > attached.attachment.epoch) await session.reattach()
    return session
  }

  #sessionContext(): SessionContext {
    const { directory, clock } = this.#options
    return {
      node: directory.self,
      client: this.#client,
      clock,
      separatesCopies: this.#options.separatesCopies,
      shardCount: () => directory.shardCount,
      acknowledge: (shard, to, offsets) => this.#acknowledge(shard, to, offsets),
      subscribeLive: (subscriptions) => this.#subscribeLive(subscriptions),
      unsubscribeLive: (subscriber, filter) => this.#unsubscribeLive(subscriber, filter),
      forget: (session) => {
        if (this.#sessions.get(session.name) === session) this.#sessions.delete(session.name)
      },
      leave: (session, tell) => this.#leave(session, tell),
    }
  }

  /** Another connection of the session waits until then, or has the rest dropped. */
  async #leave(session: AttachedSession, tell: () => Promise<void>): Promise<void> {
    this.#leaving.set(session.name, session)
    const settled = session.publishing && this.#settled(session.publishing)
    if (settled !== undefined) await settled
    await tell()
    if (this.#leaving.get(session.name) === session) this.#leaving.delete(session.name)
  }

  /** False: nothing is to be told under the system's addresses that begin with this level: nobody listens. */
  reaches(level: string): boolean {
    return this.#router.reaches(level)
  }

  /**
   * For a part of the broker itself, for as long as it runs: gets what is published to addresses that the filter matches, at
   * any broker, at most once. Resolves when every broker knows.
   */
  listen(subscriber: Subscriber, filter: string): Promise<void> {
    const wanted = { filter, qos: 0, noLocal: false, retainAsPublished: false } as const
    const subscription = new LiveSubscription(subscriber, { ...wanted, identifier: 0 })
    return this.#router.uncounted(() => this.#subscribeLive([subscription]))
  }

  /** Ends what `listen` began. */
  unlisten(subscriber: Subscriber, filter: string): void {
    this.#router.uncounted(() => this.#unsubscribeLive(subscriber, filter))
  }

  /** Delivers to the live subscribers of this broker only, at most once. */
  publishHere(message: Message): void {
    deliverLive(message, this.#router.route(message.address).targets)
  }

  /**
   * Makes the session the only one that has the name: false when another one has it. `filter` is what the
   * holder of the name is subscribed to.
   */
  async claim(name: string, session: string, filter: string): Promise<boolean> {
    let insteadOf = ''
    for (let tries = 0; tries < CLAIM_TRIES_MAX; tries++) {
      const holder = await this.#claim({ name, session, insteadOf, release: false })
      if (holder === session) return true
      const { shardCount } = this.#options.directory
      const shard = shardOf('session', holder, shardCount)
      const request = { kind: 'holds' as const, session: holder, filter }
      const { existed } = await this.#client.call(shard, request)
      if (existed?.[0] === true) return false
      insteadOf = holder
    }
    return false
  }

  /** Publishes the message at a time; wall clock, ms. Resolves when that is sure to happen. */
  async schedule(message: Message, dueAtMs: number): Promise<string> {
    const shard = shardOf('schedule', message.address, this.#options.directory.shardCount)
    const schedule = { message, dueAtMs, stamp: this.#options.stamps.next(SCHEDULED) }
    const { scheduled = '' } = await this.#client.call(shard, { kind: 'schedule', schedule })
    return scheduled
  }

  /** Schedules a client's message. Full storage refuses it, or lets it wait, as `publish` does. */
  async publishAt(message: Message, dueAtMs: number, receipt: PublishConfirm): Promise<void> {
    const { pressure } = this.#options
    if ((message.qos === 0 || receipt.refusable === true) && pressure.refuses()) {
      receipt.settle('refused')
      return
    }
    if (pressure.isFull) {
      const { source } = receipt
      await pressure.room()
      if (source?.isDropped === true) return
    }
    await this.schedule(message, dueAtMs)
    receipt.settle('accepted')
  }

  /** By what `schedule` has answered. False: there is none at the address, or its time has come. */
  async unschedule(address: string, handle: string): Promise<boolean> {
    const shard = shardOf('schedule', address, this.#options.directory.shardCount)
    const { existed } = await this.#client.call(shard, { kind: 'unschedule', handle, address })
    return existed?.[0] === true
  }

  async unclaim(name: string, session: string): Promise<void> {
    await this.#claim({ name, session, insteadOf: '', release: true })
  }

  async #claim(claim: ClaimRequest): Promise<string> {
    const shard = shardOf('claim', claim.name, this.#options.directory.shardCount)
    const { holder = '' } = await this.#client.call(shard, { kind: 'claim', claim })
    return holder
  }

  /** Retained messages whose address the filter matches, a page at a time. */
  retainedPages(filter: string, take: TakeRetained): Promise<void> {
    return this.#retainedSearch.find(filter, take)
  }

  /** All of them at once. */
  async retained(filter: string): Promise<Message[]> {
    const found: Message[] = []
    await this.retainedPages(filter, (messages) => {
      for (const message of messages) found.push(message)
      return true
    })
    return found
  }

  /** Nothing is retained for the address from then on; nobody is told. */
  forgetRetained(address: string): Promise<void> {
    const retainedShard = shardOf('retained', address, this.#options.directory.shardCount)
    const message = { ...EMPTY_MESSAGE, address, timestampMs: this.#options.clock.wallMs() }
    return new Promise((resolve) => {
      const receipt = { settle: () => resolve() }
      this.#forwarder.forward(message, NOBODY, { receipt, retainedShard })
    })
  }

  /** Ends a session, wherever it is, and its connection. False: there is none. */
  async endSession(session: string): Promise<boolean> {
    const events = {
      deliver: () => undefined,
      deliverShared: () => undefined,
      push: () => undefined,
      evicted: () => undefined,
    }
    const options = { session, cleanStart: false, expirySeconds: 0, window: 1, will: undefined }
    const attached = await this.attach(options, events)
    await attached.detach({ publishWill: true, expirySeconds: 0 })
    return attached.present
  }

  /** Ownership or membership has changed. */
  changed(): void {
    this.#client.changed()
    this.#forwarder.changed()
    const { directory, hosted, peers } = this.#options
    const isLinked = (node: string) => node === directory.self || peers.streamOf(node) !== undefined
    for (const { groups } of hosted.all()) groups.checkLinks(isLinked)
    const moved = new Set<number>()
    for (let shard = 0; shard < this.#options.directory.shardCount; shard++) {
      const owner = this.#options.directory.owner(shard)
      if (owner === undefined || this.#epochs.get(shard) === owner.epoch) continue
      if (this.#epochs.has(shard)) moved.add(shard)
      this.#epochs.set(shard, owner.epoch)
    }
    if (moved.size === 0) return
    for (const session of [...this.#sessions.values()]) {
      if (moved.has(session.shard)) void session.reattach()
      session.rejoin(moved)
    }
  }

  /** There is a new stream to the broker: what was on the way in the old one, pushes included, is lost. */
  peerLinked(node: string): void {
    const { directory, hosted } = this.#options
    for (const { sessions } of hosted.all()) sessions.relinked(node)
    const shards = new Set<number>()
    for (let shard = 0; shard < directory.shardCount; shard++) {
      if (directory.owner(shard)?.node === node) shards.add(shard)
    }
    for (const session of [...this.#sessions.values()]) {
      if (shards.has(session.shard)) void session.reattach()
      session.rejoin(shards)
    }
  }

  /** A peer forwards a message. `reply` runs when it is with the live subscribers and durable on the shards. */
  receive(item: PublishItem, reply: (reply: PublishReply) => void): void {
    // A message that is kept must not keep the whole frame that it came in.
    const message = item.destinations.length > 0 ? ownCopy(item.message) : item.message
    if (item.live) this.#deliverOnce(message, this.#router.route(message.address))
    let remaining = 1
    const refused: number[] = []
    const full: number[] = []
    let unkept = false
    const done = (): void => {
      remaining--
      if (remaining === 0) reply({ refused, full, unkept })
    }
    for (const [at, place] of item.destinations.entries()) {
      remaining++
      const shard = this.#options.hosted.get(place.shard)
      const isMeant = !place.epoch || shard?.epoch === place.epoch
      const served = appendTo(isMeant ? shard : undefined, { message, place }, (outcome) => {
        if (outcome === 'lost') refused.push(at)
        else if (outcome === 'full') full.push(at)
        else if (outcome === 'unkept') unkept = true
        done()
      })
      if (!served) {
        refused.push(at)
        done()
      }
    }
    done()
  }

  /** The owner of a session pushes to the connection here. */
  push(to: SessionAddress, deliveries: readonly Delivery[]): void {
    const session = this.#sessions.get(to.session)
    if (session !== undefined && sameAttachment(session.attachment, to.attachment)) {
      session.push(deliveries)
    }
  }

  /** The owner of a group pushes to the connection here. */
  pushShared(to: SessionAddress, deliveries: readonly GroupDelivery[]): void {
    const session = this.#sessions.get(to.session)
    if (session !== undefined && sameAttachment(session.attachment, to.attachment)) {
      session.pushShared(deliveries)
    }
  }

  /** A session has ended, with its memberships. Resolves when the groups know. */
  async leaveGroups(to: SessionAddress, filters: readonly string[]): Promise<void> {
    const { shardCount } = this.#options.directory
    await Promise.all(
      filters.map((group) => {
        const leave = { group, to, forever: true }
        return this.#client.call(shardOfGroup(group, shardCount), { kind: 'leave', leave })
      }),
    )
  }

  /** Another connection gets the session. Resolves when nothing that came by this one arrives behind what comes by that. */
  async evict(to: SessionAddress): Promise<void> {
    const session = this.#sessions.get(to.session) ?? this.#leaving.get(to.session)
    if (session === undefined || !sameAttachment(session.attachment, to.attachment)) return
    session.evict()
    const { publishing } = session
    if (publishing === undefined) return
    publishing.isDropped = true
    this.#forwarder.drop(publishing)
    await this.#settled(publishing)
  }

  /** Waits no longer than `SETTLE_MS`: what is under way then waits for storage, or is with a broker that is gone. */
  #settled(publishing: Source): Promise<void> | undefined {
    const settled = publishing.settled()
    if (settled === undefined) return undefined
    const { clock } = this.#options
    return new Promise((resolve) => {
      const timer = clock.after(SETTLE_MS, resolve)
      void settled.then(() => {
        timer.cancel()
        resolve()
      })
    })
  }

  /** The connection's broker acknowledges to the owner here. */
  acknowledged(shard: number, to: SessionAddress, offsets: readonly number[]): void {
    this.#options.hosted.get(shard)?.sessions.acknowledge(to, offsets)
  }

  get counts(): Record<'sessions' | 'subscriptions' | 'held' | 'dropped' | 'unkept', number> {
    return {
      sessions: this.#sessions.size,
      subscriptions: this.#router.liveSubscriptions,
      held: this.#forwarder.held,
      dropped: this.#forwarder.dropped,
      unkept: this.#options.pressure.refusals,
    }
  }

  stop(): void {
    this.#forwarder.stop()
  }

  async #subscribeLive(subscriptions: readonly LiveSubscription[]): Promise<void> {
    // Another subscriber's announcement of the same filter may still be under way: wait for it as well.
    const added: string[] = []
    for (const subscription of subscriptions) {
      if (this.#router.subscribe(subscription)) added.push(subscription.filter)
    }
    await this.#options.peers.announceLive({ reset: false, added, removed: [] })
    await new Promise<void>((resolve) => this.#whenAllowed(resolve))
  }

  #unsubscribeLive(subscriber: Subscriber, filter: string): void {
    if (!this.#router.unsubscribe(subscriber, filter)) return
    void this.#options.peers.announceLive({ reset: false, added: [], removed: [filter] })
  }

  #acknowledge(shard: number, to: SessionAddress, offsets: readonly number[]): void {
    const { directory, hosted, peers } = this.#options
    if (hosted.get(shard) !== undefined) {
      this.acknowledged(shard, to, offsets)
      return
    }
    // Lost with a broken stream or a moving shard: the messages come again and are acknowledged again.
    const owner = directory.owner(shard)
    if (owner !== undefined && owner.node !== directory.self)
      peers.acknowledge(owner.node, to, offsets)
  }
}
