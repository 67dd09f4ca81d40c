/**
 * The sessions of one owned shard: who is connected where, durable subscriptions, inboxes, wills, expiry.
 * Runs only while this broker holds the shard; `stop` ends it without a trace, since everything that counts
 * is in storage or is told again by the brokers that have the sockets. Long, and one idea: the life of a session.
 */
import type { StorageAdapter } from '@robust/storage-adapters'
import { BrokerError, errorOf } from '../errors.ts'
import { isShared } from '../groups/shared-filter.ts'
import { KeyedMutex } from '../keyed-mutex.ts'
import type { Message, Subscription } from '../message.ts'
import { NameTable } from '../name-table.ts'
import type { Clock } from '../ports/clock.ts'
import type { Connections, SessionAddress } from '../ports/connections.ts'
import { isNewer, sameAttachment } from '../ports/connections.ts'
import type { FilterChange } from '../router.ts'
import type { Enqueued } from '../shard-requests.ts'
import { type CommitOutcome, requireCommitted, type ShardWriter } from '../shard-writer.ts'
import { encodeJson } from '../stored.ts'
import { toStoredSubscription } from '../stored-subscription.ts'
import type { Attached, AttachRequest, DetachRequest, ReattachRequest } from './attach-requests.ts'
import { loadSessions } from './load-sessions.ts'
import {
  type Connected,
  decodeSession,
  EXPIRES_AT_ONCE,
  EXPIRES_NEVER,
  encodeSession,
  filtersOf,
  isFleeting,
  isWillDue,
  NO_TOKENS,
  newSession,
  nextWaitMs,
  notConnected,
  noteToken,
  publishedNow,
  requireOwner,
  type Session,
  subscriptionsOf,
  addressOf as to,
} from './session.ts'
import * as keys from './session-keys.ts'
import type { SessionLosses } from './session-losses.ts'
import { SessionQueue } from './session-queue.ts'
import { ShardSubscriptions } from './shard-subscriptions.ts'

export interface SessionShardOptions {
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly clock: Clock
  readonly connections: Connections
  /** This broker is certainly a member, so the shard has not gone to another one unnoticed. */
  readonly hasLease: () => boolean
  /** Publishes a will through this broker; settles when it is accepted. See `PublishConfirm.givesUp`. */
  readonly publish: (message: Message, givesUp: () => boolean) => Promise<void>
  readonly losses: SessionLosses
  /** See `copiesFor`. */
  readonly separatesCopies: () => boolean
  /** The session is a member of these groups no more. */
  readonly leaveGroups: (to: SessionAddress, filters: readonly string[]) => Promise<void>
  /** Tells every broker, this one included, and resolves when all know. */
  readonly announce: (change: FilterChange) => Promise<void>
  readonly onError: (error: Error) => void
}

export class SessionShard {
  readonly #options: SessionShardOptions
  readonly #sessions: NameTable<Session>
  readonly #subscriptions: ShardSubscriptions
  /** One attach or detach at a time for each session. */
  readonly #turns = new KeyedMutex()
  /** Their clients wait for a turn, which a will for a full queue could hold for ever. */
  readonly #attaching = new Set<AttachRequest>()
  #counter = 0
  #stopped = false

  constructor(options: SessionShardOptions) {
    this.#options = options
    this.#subscriptions = new ShardSubscriptions(options.separatesCopies)
    this.#sessions = new NameTable(options.clock.nowMs() * 1_000)
  }

  get size(): number {
    return this.#sessions.size
  }

  /** Sessions without a connection; looks at each. */
  get offline(): number {
    let count = 0
    for (const { connected } of this.#sessions.values()) if (connected === undefined) count++
    return count
  }

  /** Reads what is stored. Wills and expiries of sessions whose broker is gone begin to count. */
  async load(): Promise<void> {
    const { writer, storage } = this.#options
    const stored = await loadSessions(storage, writer.shard)
    for (const [name, entry] of stored) {
      const { session, hasInbox } = decodeSession(name, entry.session)
      for (const subscription of entry.subscriptions) this.#subscriptions.add(session, subscription)
      for (const [packetId, token] of entry.incoming) noteToken(session, packetId, token)
      if (hasInbox) {
        session.inbox = this.#newInbox(session)
        if (entry.cursor !== undefined) session.inbox.restore(entry.cursor)
        if (entry.subscriptions.some(({ qos }) => qos === 2)) {
          await session.inbox.recoverTokens()
        }
      }
      this.#sessions.set(session.name, session)
    }
  }

  /** A session that ends with its connection keeps its subscriptions at its broker: it counts while connected. */
  holds(name: string, filter: string): boolean {
    const session = this.#sessions.get(name)
    if (session?.inbox === undefined) return session?.connected !== undefined
    return session.subscriptions?.has(filter) === true
  }

  /** Lists the sessions that outlive their connections. */
  *durable(): Generator<Session & { readonly inbox: SessionQueue }> {
    for (const session of this.#sessions.values()) {
      if (session.inbox !== undefined) yield session as Session & { readonly inbox: SessionQueue }
    }
  }

  /** After the load, and whenever the members change. */
  checkMembers(): void {
    for (const session of this.#sessions.values()) {
      const { connected } = session
      if (connected === undefined) this.#schedule(session)
      else if (!this.#options.connections.isMember(connected.node, connected.nodeEpoch)) {
        const to = { session: session.name, attachment: connected }
        this.#background(this.detach({ to, publishWill: true, expirySeconds: undefined }))
      }
    }
  }

  /**
   * Pushes to the broker may have been lost with the stream before. Its sessions get nothing until it has attached them
   * again: what comes now must not overtake what was lost.
   */
  relinked(node: string): void {
    for (const { connected, inbox } of this.#sessions.values()) {
      if (connected?.node === node) inbox?.detach()
    }
  }

  filters(): string[] {
    return this.#subscriptions.filters()
  }

  stop(): void {
    this.#stopped = true
    for (const session of this.#sessions.values()) {
      session.timer?.cancel()
      session.inbox?.stop()
    }
  }

  /** Stages what is only in memory, for an orderly hand-over. */
  flush(): void {
    for (const session of this.#sessions.values()) session.inbox?.flush()
  }

  attach(request: AttachRequest): Promise<Attached> {
    this.#attaching.add(request)
    const askedAtMs = this.#options.clock.wallMs() - (request.waitedMs ?? 0)
    const attached = this.#inTurn(request.session, () => this.#attach(request, askedAtMs))
    return attached.finally(() => this.#attaching.delete(request))
  }

  async #attach(request: AttachRequest, askedAtMs: number): Promise<Attached> {
    const { session: name, requestId = '' } = request
    const known = this.#sessions.get(name)
    requireOwner(known, request)
    const repeated = known?.opening?.requestId === requestId ? known.opening : undefined
    const found = repeated === undefined ? await this.#takeOver(request, askedAtMs) : known
    const present = repeated?.present ?? found !== undefined
    const session = found ?? newSession(name)
    const attached = this.#connect(session, request, present)
    session.askedAtMs = askedAtMs
    if (requestId !== '') session.opening = { requestId, present }
    await this.#store(session)
    return attached
  }

  /** Ends the connection before, and returns what is left of its session. */
  async #takeOver(request: AttachRequest, askedAtMs: number): Promise<Session | undefined> {
    let session = this.#sessions.get(request.session)
    // A client that has waited too long connects again, while its first broker goes on asking. A time beyond that wait is
    // that of a wrong clock.
    const laterMs = (session?.askedAtMs ?? askedAtMs) - askedAtMs
    if (laterMs > 0 && laterMs <= (request.waitedMs ?? 0)) {
      throw new BrokerError('TAKEN_OVER', 'a later connection has had the session')
    }
    if (session?.connected !== undefined) {
      const before = session.connected
      await this.#options.connections.evict(before.node, to(session, before))
      if (sameAttachment(session.connected, before)) await this.#disconnected(session, true)
      session = this.#sessions.get(request.session)
    }
    if (session === undefined) return undefined
    // A client that waits for a new owner comes before that owner's timers.
    if (request.cleanStart || isWillDue(session, askedAtMs)) await this.#publishWill(session)
    if (!request.cleanStart) return session
    await this.#delete(session)
    return undefined
  }

  /**
   * Does the same as `attach` for a session that is not known and that leaves nothing behind; undefined: it has to
   * wait.
   */
  attachNow(request: AttachRequest): Attached | undefined {
    const { session: name, expirySeconds, will } = request
    const isKept = expirySeconds !== EXPIRES_AT_ONCE || will !== undefined
    if (isKept || this.#stopped || this.#sessions.has(name) || this.#turns.isTaken(name)) {
      return undefined
    }
    const session = newSession(name)
    session.askedAtMs = this.#options.clock.wallMs()
    return this.#connect(session, request, false)
  }

  #connect(session: Session, request: AttachRequest, present: boolean): Attached {
    this.#counter++
    const { node, nodeEpoch } = request
    const counter = this.#counter
    const connected = { node, nodeEpoch, epoch: this.#options.writer.epoch, counter }
    this.#began(session, request, connected)
    return {
      attachment: connected,
      present,
      durable: session.inbox !== undefined,
      subscriptions: subscriptionsOf(session),
      incoming: session.incoming ?? NO_TOKENS,
    }
  }

  /** A connection has the session. */
  #began(
    session: Session,
    { expirySeconds, user = '', will, window }: Omit<AttachRequest, 'cleanStart'>,
    connected: Connected,
  ): void {
    this.#sessions.set(session.name, session)
    session.timer?.cancel()
    session.timer = undefined
    session.expirySeconds = expirySeconds
    session.user = user
    session.connected = connected
    session.opening = undefined
    session.detachedAtMs = 0
    session.will = will
    if (expirySeconds !== EXPIRES_AT_ONCE) session.inbox ??= this.#newInbox(session)
    session.inbox?.attach(window)
  }

  /** The shard has moved here: a broker tells that it has the client. False: another connection has it. */
  reattach(request: ReattachRequest): Promise<boolean> {
    return this.#inTurn(request.session, async () => {
      const { session: name, node, nodeEpoch, attachment } = request
      const known = this.#sessions.get(name)
      if (known?.connected !== undefined) {
        if (isNewer(known.connected, attachment)) return false
        if (isNewer(attachment, known.connected)) {
          await this.#options.connections.evict(known.connected.node, to(known, known.connected))
        }
      } else if (known !== undefined) {
        // An attach is stored before it is answered, so this connection has ended or was taken over.
        return false
      }
      const session = known ?? newSession(name)
      this.#began(session, request, { node, nodeEpoch, ...attachment })
      await this.#store(session)
      return true
    })
  }

  /** The client of this connection has been told; messages may flow. */
  startPushing(address: SessionAddress): void {
    this.#currentOrThrow(address).inbox?.start()
  }

  detach(request: DetachRequest): Promise<void> {
    // The next connection may have the turn already, and must end this one as its client asked. [MQTT-3.14.4-3]
    const leaving = this.#current(request.to)
    if (leaving !== undefined) {
      if (!request.publishWill) leaving.will = undefined
      leaving.expirySeconds = request.expirySeconds ?? leaving.expirySeconds
    }
    return this.#inTurn(request.to.session, async () => {
      const known = this.#sessions.get(request.to.session)
      const isNamed = known?.opening !== undefined && known.opening.requestId === request.requestId
      const session = isNamed ? known : this.#current(request.to)
      if (session === undefined) return
      if (request.expirySeconds !== undefined) session.expirySeconds = request.expirySeconds
      await this.#disconnected(session, request.publishWill)
    })
  }

  /** Does the same as `detach` for a session that leaves no trace. False: it has to wait. */
  detachNow({ to: address, expirySeconds = EXPIRES_AT_ONCE }: DetachRequest): boolean {
    if (this.#stopped || this.#turns.isTaken(address.session)) return false
    const session = this.#current(address)
    if (session === undefined) return true
    if (expirySeconds !== EXPIRES_AT_ONCE || !isFleeting(session)) return false
    return this.#sessions.delete(session.name)
  }

  /** Answers for each subscription whether its filter existed before. */
  async subscribe(address: SessionAddress, wanted: readonly Subscription[]): Promise<boolean[]> {
    const session = this.#currentOrThrow(address)
    const added: string[] = []
    const existed = wanted.map((subscription) => {
      const known = session.subscriptions?.has(subscription.filter) === true
      if (this.#subscriptions.add(session, subscription)) added.push(subscription.filter)
      const key = keys.subscriptionKey(session.name, subscription.filter)
      this.#options.writer.put(key, encodeJson(toStoredSubscription(subscription)))
      return known
    })
    const announced = this.#options.announce({ reset: false, added, removed: [] })
    await Promise.all([this.#committed(), announced])
    return existed
  }

  async unsubscribe(address: SessionAddress, filters: readonly string[]): Promise<boolean[]> {
    const session = this.#currentOrThrow(address)
    const removed: string[] = []
    const existed = filters.map((filter) => {
      const known = session.subscriptions?.has(filter) === true
      if (this.#subscriptions.remove(session, filter)) removed.push(filter)
      if (known) this.#options.writer.delete(keys.subscriptionKey(session.name, filter))
      return known
    })
    this.#tellRemoved(removed)
    await this.#committed()
    return existed
  }

  /**
   * In the turn in which the filters went: another session of the shard may subscribe to the same ones in the next, and
   * brokers must hear of that later. An owner that dies before its commit is followed by one that tells all filters.
   */
  #tellRemoved(removed: readonly string[]): void {
    if (removed.length === 0) return
    this.#background(this.#options.announce({ reset: false, added: [], removed }))
  }

  acknowledge(address: SessionAddress, offsets: readonly number[]): void {
    this.#current(address)?.inbox?.acknowledge(offsets)
  }

  async release(address: SessionAddress, offsets: readonly number[]): Promise<void> {
    const session = this.#currentOrThrow(address)
    requireCommitted(await (session.inbox?.release(offsets) ?? 'committed'))
  }

  /** Puts messages into the inbox of one session. Durable when it resolves. */
  async enqueue(address: SessionAddress, messages: readonly Enqueued[]): Promise<void> {
    const { inbox } = this.#currentOrThrow(address)
    const owed = messages.map(({ message, identifiers }) => inbox?.append(message, identifiers))
    await Promise.all([this.#committed(), ...owed])
  }

  /** Notes a packet id before its message is routed, or forgets it. Durable when it resolves. */
  async noteIncoming(
    address: SessionAddress,
    packetId: number,
    token: string | undefined,
  ): Promise<void> {
    const session = this.#currentOrThrow(address)
    const key = keys.incomingKey(session.name, packetId)
    if (token === undefined) {
      session.incoming?.delete(packetId)
      this.#options.writer.delete(key)
    } else {
      noteToken(session, packetId, token)
      this.#options.writer.put(key, encodeJson(token))
    }
    await this.#committed()
  }

  /** Appends to every durable session that wants the message. `done` runs when all of it is durable. */
  append(message: Message, done: (outcome: CommitOutcome) => void): void {
    const owed = this.#subscriptions.append(message)
    const { writer, onError } = this.#options
    if (owed.length === 0) {
      writer.onCommit(done)
      return
    }
    const committed = new Promise<CommitOutcome>((resolve) => writer.onCommit(resolve))
    Promise.all(owed)
      .then(() => committed)
      .then(done, onError)
  }

  #newInbox(session: Session): SessionQueue {
    const { writer, storage, clock, connections, losses, onError } = this.#options
    return new SessionQueue({
      session: session.name,
      losses,
      writer,
      storage,
      clock,
      onError,
      push: (deliveries) => {
        const { connected } = session
        if (connected !== undefined)
          connections.push(connected.node, to(session, connected), deliveries)
      },
    })
  }

  /** Only what must outlive this broker is stored: durable sessions and wills. */
  async #store(session: Session): Promise<void> {
    const wanted = session.inbox !== undefined || session.will !== undefined
    if (!wanted && !session.stored) return
    const { writer } = this.#options
    if (wanted) writer.put(keys.sessionKey(session.name), encodeSession(session))
    else writer.delete(keys.sessionKey(session.name))
    session.stored = wanted
    await this.#committed()
  }

  async #disconnected(session: Session, publishWill: boolean): Promise<void> {
    session.connected = undefined
    session.opening = undefined
    session.detachedAtMs = this.#options.clock.wallMs()
    session.inbox?.detach()
    if (!publishWill) session.will = undefined
    const ends = session.expirySeconds === EXPIRES_AT_ONCE
    const due = session.will !== undefined && (ends || session.will.delaySeconds === 0)
    if (ends) {
      if (due) await this.#publishWill(session)
      await this.#delete(session)
      return
    }
    await this.#store(session)
    if (due) await this.#publishWill(session)
    this.#schedule(session)
  }

  async #publishWill(session: Session): Promise<void> {
    const { will } = session
    if (will === undefined) return
    // A broker that was paused may have lost the shard, and the client may be back at the new owner.
    const { writer, hasLease } = this.#options
    if (!hasLease()) {
      writer.probe()
      await writer.lacksRoom()
    }
    if (this.#stopped || writer.lost) throw new BrokerError('UNAVAILABLE', 'the shard has moved')
    session.will = undefined
    const isBack = () => [...this.#attaching].some((request) => request.session === session.name)
    try {
      await this.#options.publish(publishedNow(will.message, this.#options.clock.wallMs()), isBack)
      if (this.#sessions.get(session.name) === session) await this.#store(session)
    } catch (error) {
      this.#options.onError(errorOf(error))
    }
  }

  async #delete(session: Session): Promise<void> {
    const { writer } = this.#options
    session.timer?.cancel()
    await this.#leaveGroups(session)
    // Nothing comes from here on; what is stored goes at the end, so that the next owner can begin again.
    const removed: string[] = []
    for (const filter of filtersOf(session)) {
      if (this.#subscriptions.remove(session, filter)) removed.push(filter)
    }
    this.#tellRemoved(removed)
    if (session.inbox !== undefined && session.inbox.depth > 0) {
      // A former owner finds out here, before it tells anybody of a session that is another's now.
      await this.#store(session)
      await session.inbox.loseAll()
    }
    this.#sessions.delete(session.name)
    if (session.inbox === undefined && !session.stored) return
    // A session that kept its cursor without its log, or lost its subscriptions, would miss new messages.
    writer.batch(() => {
      if (session.inbox !== undefined) {
        session.inbox.drop()
        const subscriptions = keys.subscriptionsOf(session.name)
        writer.deleteRange(subscriptions.from, subscriptions.to)
        const incoming = keys.incomingOf(session.name)
        writer.deleteRange(incoming.from, incoming.to)
      }
      if (session.stored) writer.delete(keys.sessionKey(session.name))
    })
    await this.#committed()
  }

  async #leaveGroups(session: Session): Promise<void> {
    const shared = filtersOf(session).filter((filter) => isShared(filter))
    if (shared.length === 0) return
    // The attachment of the newest connection: a member that came later under the same name stays.
    const attachment = { epoch: this.#options.writer.epoch, counter: this.#counter }
    try {
      await this.#options.leaveGroups({ session: session.name, attachment }, shared)
    } catch (error) {
      this.#options.onError(errorOf(error))
    }
  }

  /** Sets the timer for what happens next to a session that is not connected: its will, or its end. */
  #schedule(session: Session): void {
    session.timer?.cancel()
    const { clock } = this.#options
    const waitMs = nextWaitMs(session, clock.wallMs())
    if (waitMs === undefined) return
    session.timer = clock.after(waitMs, () => this.#background(this.#due(session)))
  }

  #due(session: Session): Promise<void> {
    return this.#inTurn(session.name, async () => {
      if (this.#sessions.get(session.name) !== session || session.connected !== undefined) return
      const wallMs = this.#options.clock.wallMs()
      const elapsed = wallMs - session.detachedAtMs
      const ended =
        session.expirySeconds !== EXPIRES_NEVER && elapsed >= session.expirySeconds * 1000
      if (ended || isWillDue(session, wallMs)) await this.#publishWill(session)
      if (!ended) {
        this.#schedule(session)
        return
      }
      await this.#delete(session)
      this.#options.losses.sessionExpired()
    })
  }

  #current(address: SessionAddress): Session | undefined {
    const session = this.#sessions.get(address.session)
    return session !== undefined && sameAttachment(session.connected, address.attachment)
      ? session
      : undefined
  }

  #currentOrThrow(address: SessionAddress): Session {
    const session = this.#current(address)
    if (session !== undefined) return session
    const isNew = !this.#sessions.has(address.session)
    throw notConnected(address, isNew ? this.#options.writer.epoch : 0)
  }

  async #committed(): Promise<void> {
    requireCommitted(
      await new Promise<CommitOutcome>((resolve) => this.#options.writer.onCommit(resolve)),
    )
  }

  #inTurn<T>(name: string, run: () => Promise<T>): Promise<T> {
    return this.#turns.run(name, () => {
      if (this.#stopped) throw new BrokerError('UNAVAILABLE', 'the shard has moved')
      return run()
    })
  }

  #background(work: Promise<unknown>): void {
    work.catch((error: unknown) => {
      if (!this.#stopped) this.#options.onError(errorOf(error))
    })
  }
}
