/**
 * A session as the broker with its client's socket sees it: live subscriptions here, everything durable at
 * the owner of its shard, wherever that is and whenever it moves.
 */
import { BrokerError } from './errors.ts'
import type { GroupDelivery } from './groups/group-delivery.ts'
import { GroupMemberships } from './groups/group-memberships.ts'
import { isShared } from './groups/shared-filter.ts'
import { SHARD_WAIT_MS } from './limits.ts'
import {
  copiesFor,
  effectiveQos,
  LiveSubscription,
  type Message,
  type Subscriber,
  type Subscription,
} from './message.ts'
import type { Clock } from './ports/clock.ts'
import type { Attachment, Delivery, SessionAddress } from './ports/connections.ts'
import { Source } from './publish-source.ts'
import { PushedOffsets } from './pushed-offsets.ts'
import { Releases } from './releases.ts'
import { RetainedUpdates } from './retained-updates.ts'
import type { Attached, AttachRequest, DetachRequest } from './sessions/attach-requests.ts'
import type { Will } from './sessions/session.ts'
import type { ShardClient } from './shard-client.ts'
import type { Answered, Enqueued, ShardRequest } from './shard-requests.ts'
import { SubscriptionList } from './subscription-list.ts'

/** The protocol's side of a session. Called synchronously; it must only queue. */
export interface SessionEvents {
  /** Live messages. */
  deliver(message: Message, subscriptions: readonly Subscription[]): void
  /** Messages of a durable session, in order of their offsets. */
  push(deliveries: readonly Delivery[]): void
  /** A message of a shared subscription; `done` runs when the client has it, or will not get it. */
  deliverShared(delivery: GroupDelivery, done: () => void): void
  /** Another connection has the session: close the socket. */
  evicted(): void
}

export interface AttachOptions {
  /** Unique in the cluster: the client's id. */
  readonly session: string
  readonly cleanStart: boolean
  /** The name that the client authenticated with. */
  readonly user?: string
  /** Nobody but the user that has the session may take it over. */
  readonly ownerOnly?: boolean
  /** 0 ends with the connection; 0xffffffff never ends. */
  readonly expirySeconds: number
  /** Messages in flight towards the client. */
  readonly window: number
  readonly will: Will | undefined
}

export function attachRequestOf(
  options: AttachOptions,
  node: string,
  nodeEpoch: number,
): AttachRequest {
  const { session, cleanStart, user = '', ownerOnly = false } = options
  const { expirySeconds, window, will } = options
  return { session, cleanStart, user, ownerOnly, expirySeconds, window, will, node, nodeEpoch }
}

export type DetachOptions = Omit<DetachRequest, 'to' | 'requestId'>

/** Everything that the sessions of a broker share. */
export interface SessionContext {
  readonly node: string
  readonly client: ShardClient
  readonly clock: Clock
  readonly shardCount: () => number
  readonly acknowledge: (shard: number, to: SessionAddress, offsets: readonly number[]) => void
  /** A subscriber gets a copy for each of its subscriptions that has an identifier. */
  readonly separatesCopies: () => boolean
  /** Live registration; resolves when every peer knows. */
  readonly subscribeLive: (subscriptions: readonly LiveSubscription[]) => Promise<void>
  readonly unsubscribeLive: (subscriber: Subscriber, filter: string) => void
  readonly forget: (session: AttachedSession) => void
  /** Runs `tell` when nothing that the session published is under way. */
  readonly leave: (session: AttachedSession, tell: () => Promise<void>) => Promise<void>
}

const NO_SUBSCRIPTIONS: readonly LiveSubscription[] = []
const BROKEN: DetachOptions = { publishWill: true, expirySeconds: undefined }

/** Wills and expiries hang on it, so the owner is told however long it takes to find one. */
const DETACH_WAIT_MS = 24 * 3_600_000

/** Asks the owner of the shard for a session. Rejects as `ShardClient.call` does, and leaves no connection behind then. */
export async function askToAttach(
  { client, clock }: SessionContext,
  shard: number,
  request: AttachRequest,
): Promise<Attached> {
  const sinceMs = clock.nowMs()
  let mayBeAttached = false
  try {
    const { attached } = await client.ask(shard, {
      request: () => {
        const waitedMs = Math.floor(clock.nowMs() - sinceMs)
        return { kind: 'attach', attach: { ...request, waitedMs } }
      },
      waitMs: SHARD_WAIT_MS,
      onUnknown: () => {
        mayBeAttached = true
      },
    })
    if (attached === undefined) throw new BrokerError('UNAVAILABLE', 'the owner gave no attachment')
    return attached
  } catch (error) {
    if (!mayBeAttached) throw error
    const { session, requestId } = request
    const to = { session, attachment: { epoch: 0, counter: 0 } }
    const detach = { to, requestId, publishWill: false, expirySeconds: undefined }
    client.call(shard, { kind: 'detach', detach }, DETACH_WAIT_MS).catch(() => undefined)
    throw error
  }
}

export class AttachedSession implements Subscriber {
  readonly name: string
  readonly shard: number
  readonly present: boolean
  readonly durable: boolean
  /** Packet ids that the client has published exactly once and not released, with their tokens. */
  readonly incoming: ReadonlyMap<number, string>
  attachment: Attachment
  readonly #request: AttachRequest
  readonly #context: SessionContext
  readonly #events: SessionEvents
  /** The owner gave it in the turn in which it was asked, and keeps nothing of it that could begin. */
  readonly #isHere: boolean
  // Made when they are needed: most connections of a large broker are idle, and each has one of these.
  #subscriptions: SubscriptionList | undefined
  #offsets: PushedOffsets | undefined
  #groups: GroupMemberships | undefined
  #releases: Releases | undefined
  #toAcknowledge: number[] | undefined
  #source: Source | undefined
  #retainedUpdates: RetainedUpdates | undefined
  #started = false
  #closed = false
  /** How it was detached. */
  #ending: DetachOptions | undefined

  constructor(
    request: AttachRequest,
    attached: Attached,
    more: {
      readonly shard: number
      readonly context: SessionContext
      readonly events: SessionEvents
      readonly isHere: boolean
    },
  ) {
    this.#request = request
    this.#context = more.context
    this.#events = more.events
    this.name = request.session
    this.shard = more.shard
    this.#isHere = more.isHere
    this.durable = attached.durable
    this.present = attached.present
    this.attachment = attached.attachment
    this.incoming = attached.incoming
    for (const subscription of attached.subscriptions) this.#note(subscription)
  }

  /** They are made when the session first joins a group. */
  get #memberships(): GroupMemberships {
    this.#groups ??= new GroupMemberships({
      ...this.#context,
      nodeEpoch: this.#request.nodeEpoch,
      to: () => this.#address(),
      durable: this.durable,
      window: this.#request.window,
      deliver: (delivery, done) => this.#events.deliverShared(delivery, done),
      enqueue: (messages) => this.enqueue(messages),
    })
    return this.#groups
  }

  /** The client as a publisher. */
  get source(): Source {
    this.#source ??= new Source()
    return this.#source
  }

  /** Undefined: nothing that the client published had to wait for anybody. */
  get publishing(): Source | undefined {
    return this.#source
  }

  /** Registers the stored subscriptions here. Before `start`. */
  async restore(): Promise<void> {
    const own = this.subscriptions().filter(({ filter }) => !isShared(filter))
    if (own.length > 0) await this.#context.subscribeLive(own)
  }

  get isClosed(): boolean {
    return this.#closed
  }

  get will(): Will | undefined {
    return this.#request.will
  }

  /** Shared subscriptions of the session. */
  get groupCount(): number {
    return this.#groups?.size ?? 0
  }

  /** That the session is subscribed to. */
  filters(): readonly string[] {
    return this.subscriptions().map(({ filter }) => filter)
  }

  subscriptions(): readonly LiveSubscription[] {
    return this.#subscriptions?.values() ?? NO_SUBSCRIPTIONS
  }

  #note(wanted: Subscription): LiveSubscription {
    this.#subscriptions ??= new SubscriptionList()
    const subscription = new LiveSubscription(this, wanted)
    this.#subscriptions.set(subscription)
    return subscription
  }

  /** The client knows that it is connected: deliveries may begin. */
  start(): void {
    this.#started = true
    if (!this.#isHere) this.#askStart()
    for (const subscription of this.subscriptions()) {
      // Durable sessions are members while they are away: nothing is missed until it has joined again.
      if (isShared(subscription.filter)) this.#memberships.resume(subscription.plain)
    }
  }

  /** Answered, since another connection may have taken the session before this broker knew of its own. */
  #askStart(): void {
    if (this.#context.client.now(this.shard, { kind: 'start', to: this.#address() }) !== undefined)
      return
    // An owner that cannot be found now is told again when there is one.
    this.#call((to) => ({ kind: 'start', to })).catch(() => undefined)
  }

  /** Runs `read`, within which `newestRetained` knows what has been published since. */
  async readingRetained(read: () => Promise<void>): Promise<void> {
    this.#retainedUpdates ??= new RetainedUpdates()
    const updates = this.#retainedUpdates
    updates.readers++
    try {
      await read()
    } finally {
      if (--updates.readers === 0) this.#retainedUpdates = undefined
    }
  }

  /** Returns what is retained now for the addresses of messages that were read from storage. */
  newestRetained(stored: readonly Message[]): readonly Message[] {
    return this.#retainedUpdates?.applyTo(stored) ?? stored
  }

  deliver(message: Message, subscriptions: readonly Subscription[]): void {
    if (this.#retainedUpdates !== undefined && message.retain) this.#retainedUpdates.note(message)
    if (!this.#started) return
    if (subscriptions.length > 1 && this.#context.separatesCopies()) {
      for (const copy of copiesFor(subscriptions)) this.#deliver(message, copy)
    } else this.#deliver(message, subscriptions)
  }

  #deliver(message: Message, subscriptions: readonly Subscription[]): void {
    // A durable session gets acknowledged messages from its queue.
    if (this.durable && effectiveQos(message, subscriptions) > 0) return
    this.#events.deliver(message, subscriptions)
  }

  push(deliveries: readonly Delivery[]): void {
    const fresh: Delivery[] = []
    this.#offsets ??= new PushedOffsets()
    const offsets = this.#offsets
    for (const delivery of deliveries) {
      const { offset } = delivery
      if (offsets.isAcknowledged(offset)) this.#queueAcknowledgement(offset)
      else if (delivery.released) fresh.push(delivery)
      else if (!offsets.isPushed(offset)) {
        offsets.push(offset)
        fresh.push(delivery)
      }
    }
    this.#groups?.pushed(fresh)
    if (fresh.length > 0) this.#events.push(fresh)
  }

  /** From the owners of groups. */
  pushShared(deliveries: readonly GroupDelivery[]): void {
    this.#groups?.push(deliveries)
  }

  /** These shards have other owners, or streams to their owners were lost. */
  rejoin(shards: ReadonlySet<number>): void {
    if (this.#started && !this.#closed) this.#groups?.rejoin(shards)
  }

  /** The client is done with the message. */
  acknowledge(offset: number): void {
    this.#groups?.acknowledged(offset)
    this.#offsets?.acknowledge(offset)
    this.#queueAcknowledgement(offset)
  }

  /** The client has an exactly-once message; resolves when that is durable, in the order of the calls. */
  release(offset: number): Promise<void> {
    this.#releases ??= new Releases(async (offsets) => {
      const { released } = await this.#call((to) => ({ kind: 'release', to, offsets }))
      return released
    })
    return this.#releases.add(offset)
  }

  /** Durable when it resolves. A session that ends with its connection keeps it in the protocol's memory only. */
  async noteIncoming(packetId: number, token: string | undefined): Promise<void> {
    if (!this.durable) return
    await this.#call((to) => ({ kind: 'incoming', to, packetId, token }))
  }

  /** Messages that this session alone is to have, with the qos of its inbox. Only durable sessions. */
  async enqueue(messages: readonly Enqueued[]): Promise<void> {
    await this.#call((to) => ({ kind: 'enqueue', to, messages }))
  }

  /** Resolves when no publish acknowledged from then on can miss the session; tells which filters existed. */
  async subscribe(subscriptions: readonly Subscription[]): Promise<readonly boolean[]> {
    // A subscription that is registered after the end would stay for ever.
    if (this.#closed) throw new BrokerError('TAKEN_OVER', 'the connection has ended')
    const existed = subscriptions.map(({ filter }) => this.#subscriptions?.has(filter) === true)
    const noted = subscriptions.map((subscription) => this.#note(subscription))
    const own = noted.filter(({ filter }) => !isShared(filter))
    const live = noted
      .filter(({ filter }) => isShared(filter))
      .map(({ plain }) => this.#memberships.join(plain))
    if (own.length > 0) live.push(this.#context.subscribeLive(own))
    const stored = this.durable && this.#call((to) => ({ kind: 'subscribe', to, subscriptions }))
    await Promise.all([stored, ...live])
    return existed
  }

  async unsubscribe(filters: readonly string[]): Promise<readonly boolean[]> {
    const shared: Promise<void>[] = []
    const existed = filters.map((filter) => {
      if (!isShared(filter)) this.#context.unsubscribeLive(this, filter)
      else if (this.#subscriptions?.has(filter)) shared.push(this.#memberships.leave(filter))
      return this.#subscriptions?.delete(filter) === true
    })
    // A session that forgot a group first could stay its member for ever.
    if (shared.length > 0) await Promise.all(shared)
    if (this.durable) await this.#call((to) => ({ kind: 'unsubscribe', to, filters }))
    return existed
  }

  /** Does the same as `detach` when nobody has to be waited for. False: nothing has been done. */
  detachNow(options: DetachOptions): boolean {
    if (this.#closed) return true
    if (this.durable || this.#request.will !== undefined || this.#groups !== undefined) return false
    if (this.#source?.isSettled === false) return false
    if (this.#context.client.now(this.shard, this.#detachRequest(options)) === undefined)
      return false
    this.#ending = options
    this.#end()
    return true
  }

  /** The connection has ended. The owner is told even if it has to be found first. */
  detach(options: DetachOptions): Promise<void> {
    if (this.#closed) return Promise.resolve()
    this.#flushAcknowledgements()
    this.#end()
    this.#ending = options
    return this.#context.leave(this, () => this.#leave(options))
  }

  #leave(options: DetachOptions): Promise<void> {
    const request = this.#detachRequest(options)
    return this.#context.client.call(this.shard, request, DETACH_WAIT_MS).then(
      () => undefined,
      () => undefined,
    )
  }

  #detachRequest({ publishWill, expirySeconds }: DetachOptions): ShardRequest {
    return { kind: 'detach', detach: { to: this.#address(), publishWill, expirySeconds } }
  }

  /** The owner says that another connection has the session. */
  evict(): void {
    // The owner has not heard how it ended, and would publish a will that was withdrawn.
    if (this.#ending !== undefined) void this.#leave(this.#ending)
    if (this.#closed) return
    this.#end()
    // The owner may die before it has stored the end, and the next one would take the client for connected for ever.
    if (this.durable || this.will !== undefined) {
      void this.#context.leave(this, () => this.#leave(BROKEN))
    }
    this.#events.evicted()
  }

  /** The shard has another owner now: tell it who is connected here. */
  async reattach(): Promise<void> {
    const { client } = this.#context
    const { cleanStart: _, ownerOnly: __, ...request } = this.#request
    const reattach = { ...request, attachment: this.attachment }
    while (!this.#closed) {
      try {
        await client.call(this.shard, { kind: 'reattach', reattach })
        break
      } catch (error) {
        if (!(error instanceof BrokerError) || error.code !== 'UNAVAILABLE') this.evict()
      }
    }
    if (!this.#closed) {
      if (this.#started) this.#askStart()
      return
    }
    // It ended meanwhile: the owner may have heard of the connection after its end.
    if (this.#ending !== undefined)
      await client.call(this.shard, this.#detachRequest(this.#ending)).catch(() => undefined)
  }

  #end(): void {
    this.#closed = true
    for (const { filter } of this.subscriptions()) {
      if (!isShared(filter)) this.#context.unsubscribeLive(this, filter)
    }
    this.#groups?.end()
    this.#context.forget(this)
  }

  #address(): SessionAddress {
    return { session: this.name, attachment: this.attachment }
  }

  async #call(build: (to: SessionAddress) => ShardRequest): Promise<Answered> {
    try {
      return await this.#context.client.call(this.shard, build(this.#address()))
    } catch (error) {
      if (error instanceof BrokerError && error.code === 'TAKEN_OVER') this.evict()
      throw error
    }
  }

  #queueAcknowledgement(offset: number): void {
    if (this.#toAcknowledge !== undefined) {
      this.#toAcknowledge.push(offset)
      return
    }
    this.#toAcknowledge = [offset]
    this.#context.clock.defer(() => this.#flushAcknowledgements())
  }

  #flushAcknowledgements(): void {
    const offsets = this.#toAcknowledge
    if (offsets === undefined) return
    this.#toAcknowledge = undefined
    this.#context.acknowledge(this.shard, this.#address(), offsets)
  }
}
