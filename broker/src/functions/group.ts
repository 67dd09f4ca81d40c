/**
 * One group of sessions that share a filter: a queue, and its members as consumers of it. What was given to a member
 * that goes before it has it is given to another, unless it is to come exactly once (group-claims.ts). At-most-once
 * messages touch no storage.
 */

import type { GroupDelivery } from '../core/groups/group-delivery.ts'
import type { GroupMember, GroupSettle } from '../core/groups/hosted-groups.ts'
import { INFLIGHT_BYTES_MAX } from '../core/limits.ts'
import type { Message, QoS, Subscription } from '../core/message.ts'
import { isNewer, type SessionAddress } from '../core/ports/connections.ts'
import type { DispatchStrategy } from '../core/queues/queue-policy.ts'
import type { Received } from '../core/queues/queue-requests.ts'
import { fromRecord, toRecord } from '../core/record.ts'
import type { Consumer } from './consumer.ts'
import type { Claim, Claimant, GroupClaims } from './group-claims.ts'
import type { Queue } from './queue.ts'

export interface Member {
  readonly session: string
  to: SessionAddress
  /** Undefined: it is not connected. */
  node: string | undefined
  nodeEpoch: number
  durable: boolean
  subscription: Subscription
  consumer: Consumer | undefined
}

export interface GroupOptions {
  readonly name: string
  readonly queue: Queue
  readonly claims: GroupClaims
  readonly keeps: boolean
  readonly dispatch: () => DispatchStrategy
  readonly push: (node: string, to: SessionAddress, delivery: GroupDelivery) => void
}

export class Group {
  readonly name: string
  readonly queue: Queue
  readonly claims: GroupClaims
  readonly members = new Map<string, Member>()
  readonly #options: GroupOptions
  /** Some member has ever wanted messages acknowledged. Stored, since members join a new owner one by one. */
  keeps: boolean
  /** It has had members that are not stored, so a new owner cannot tell at once that none is left. */
  hadLiveMembers = false
  /** At-most-once messages that nobody was there for. */
  dropped = 0

  constructor(options: GroupOptions) {
    this.#options = options
    this.name = options.name
    this.queue = options.queue
    this.claims = options.claims
    this.keeps = options.keeps
  }

  /** Whether it is one that was stored; it is now as the member says. Undefined: an older connection said so. */
  async join(joining: GroupMember): Promise<Member | undefined> {
    const { to, node, nodeEpoch, durable, subscription, window } = joining
    const before = this.members.get(to.session)
    if (before !== undefined && isNewer(before.to.attachment, to.attachment)) return undefined
    if (before?.consumer !== undefined) await this.#disconnect(before)
    const member: Member = {
      session: to.session,
      to,
      node,
      nodeEpoch,
      durable,
      subscription,
      consumer: undefined,
    }
    this.members.set(to.session, member)
    for (const claim of this.claims.of(to.session)) {
      if (claim.at === claimantOf(member).at) this.#sendAgain(claim)
      else this.#end(claim)
    }
    member.consumer = this.queue.receivers.addConsumer(
      {
        id: to.session,
        node,
        nodeEpoch,
        priority: 0,
        matches: undefined,
        bytesMax: INFLIGHT_BYTES_MAX,
        push: (received) => this.#give(member, received),
      },
      Math.max(1, window),
    )
    return member
  }

  /** The member is about to leave, and gets nothing more. */
  mute(to: SessionAddress): void {
    const member = this.members.get(to.session)
    if (member?.consumer === undefined || isNewer(member.to.attachment, to.attachment)) return
    this.queue.receivers.consumers.mute(member.consumer)
  }

  /** Undefined: a newer connection has joined, or there is no such member. Else whether it has gone for good. */
  async leave(to: SessionAddress, forever: boolean): Promise<'gone' | 'away' | undefined> {
    const member = this.members.get(to.session)
    if (member === undefined) return undefined
    if (isNewer(member.to.attachment, to.attachment)) return undefined
    await this.#disconnect(member)
    if (!forever && member.durable) return 'away'
    if (this.members.get(to.session) === member) this.members.delete(to.session)
    for (const claim of this.claims.of(to.session)) this.#end(claim)
    return 'gone'
  }

  /** Ends the claims of sessions that have not joined this owner, and those whose messages have expired. */
  tidy(): void {
    const { length, leased } = this.queue.store
    for (const claim of this.claims.all()) {
      if (length + leased === 0) this.claims.delete(claim)
      else if (!this.members.has(claim.session)) this.#end(claim)
    }
  }

  #disconnect(member: Member): Promise<void> {
    member.node = undefined
    return this.suspend(member)
  }

  /** The member gets nothing until it joins again. Others get what it has, but for its exactly-once messages. */
  async suspend(member: Member): Promise<void> {
    const { consumer } = member
    member.consumer = undefined
    if (consumer === undefined) return
    for (const claim of this.claims.of(member.session)) {
      if (claim.state === 'storing') this.claims.delete(claim)
    }
    await this.queue.removeConsumer(consumer)
  }

  /** At most once: to one that is there. */
  deliverLoosely(message: Message): void {
    const { consumers } = this.queue.receivers
    const [here] = consumers.peers()
    if (here === undefined) {
      this.dropped++
      return
    }
    const chosen = here.chooseAny(this.#options.dispatch(), toRecord(message))
    const member = this.members.get(chosen.id)
    if (member !== undefined)
      this.#push(member, message, { receipt: undefined, redelivered: false })
  }

  settle({ to, done, credit }: GroupSettle): Promise<void> {
    const member = this.members.get(to.session)
    const { consumer } = member ?? {}
    const isCurrent = member !== undefined && !isNewer(member.to.attachment, to.attachment)
    if (consumer !== undefined && isCurrent) this.queue.receivers.consumers.allow(consumer, credit)
    return this.queue.change(() => {
      for (const { id, level, offset, lease } of done) {
        const receipt = { queueId: id, queue: this.name, level, offset, lease }
        const outcome = this.queue.settleOne({ receipt, action: { kind: 'acknowledge' } })
        const claim = this.claims.get(receipt)
        const isOver = outcome !== 'stale' && id === this.queue.id
        if (claim !== undefined && isOver) this.claims.delete(claim)
      }
    })
  }

  /** Called while the queue is being served: what follows must not wait. */
  #give(member: Member, received: Received): void {
    const { receipt, record, deliveries } = received
    const claim = this.claims.get(receipt)
    if (claim !== undefined) {
      this.#hold(claim, received, member)
      return
    }
    const { message } = fromRecord({ ...record, offset: receipt.offset })
    const { level, offset, lease, queueId: id } = receipt
    const qos = guaranteeOf(message, member.subscription)
    const redelivered = deliveries > 1
    if (qos > 0) {
      const how = { receipt: { id, level, offset, lease }, redelivered }
      if (qos === 1) this.#push(member, message, how)
      else this.claims.add(receipt, claimantOf(member), () => this.#push(member, message, how))
      return
    }
    // At most once for this member: it is done when it is sent.
    this.#push(member, message, { receipt: undefined, redelivered })
    const settled = { id, level, offset, lease }
    const { to } = member
    void this.settle({ group: this.name, to, done: [settled], credit: 1 }).catch(() => undefined)
  }

  /** Takes a claimed message from the member that the queue has chosen, and keeps it for its claimant. */
  #hold(claim: Claim, received: Received, { consumer }: Member): void {
    const { store, receivers } = this.queue
    const { level, offset, lease } = received.receipt
    const entry = store.lane(level).entries.get(offset)
    if (entry === undefined) return
    claim.held = received
    this.#change(() => {
      receivers.release(entry)
      store.adopt(entry, { lease, consumer: undefined, deliveries: entry.deliveries })
      // The claimant spends no credit on it either: a session that has the message already gives none back.
      if (consumer !== undefined) receivers.consumers.allow(consumer, 1)
    })
    if (claim.state === 'ended') this.#end(claim)
    else this.#sendAgain(claim)
  }

  /** The member's broker knows whether the client has had the message. */
  #sendAgain({ session, state, held }: Claim): void {
    const member = this.members.get(session)
    if (member === undefined || held === undefined || state === 'ended') return
    const { level, offset, lease, queueId: id } = held.receipt
    const { message } = fromRecord({ ...held.record, offset })
    this.#push(member, message, { receipt: { id, level, offset, lease }, redelivered: true })
  }

  /**
   * The claimant has gone for good. A durable session says so when its inbox has a message, so others get what it has not
   * spoken of; the client of any other session may have the message, so nobody gets it.
   */
  #end(claim: Claim): void {
    const { held, at } = claim
    claim.state = 'ended'
    if (held === undefined && at !== undefined) return
    this.#change(() => {
      this.claims.delete(claim)
      if (held === undefined) return
      const { store } = this.queue
      const entry = store.lane(held.receipt.level).entries.get(held.receipt.offset)
      if (entry?.state !== 'leased') return
      if (at === undefined) this.queue.giveBack(entry, { delayMs: 0, failed: false })
      else store.finish(entry)
    })
  }

  /** A change that is lost with the shard is made again by the next owner. */
  #change(run: () => void): void {
    this.queue.change(run).catch(() => undefined)
  }

  #push(
    { node, to, subscription }: Member,
    message: Message,
    how: Pick<GroupDelivery, 'receipt' | 'redelivered'>,
  ): void {
    if (node === undefined) return
    this.#options.push(node, to, {
      group: this.name,
      message,
      qos: guaranteeOf(message, subscription),
      retain: message.retain && subscription.retainAsPublished,
      identifier: subscription.identifier,
      ...how,
    })
  }
}

function claimantOf({ session, durable, to: { attachment } }: Member): Claimant {
  return { session, at: durable ? undefined : `${attachment.epoch}/${attachment.counter}` }
}

function guaranteeOf(message: Message, subscription: Subscription): QoS {
  return Math.min(message.qos, subscription.qos) as QoS
}
