/**
 * The groups that a connected session is in, as the broker with its socket sees them: joins where each group is, again
 * when that moves, and says what the client has got, together for all of a turn.
 */

import { BrokerError } from '../errors.ts'
import { forgetOldest } from '../forget-oldest.ts'
import type { Subscription } from '../message.ts'
import { withDelivery } from '../message.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { Delivery, SessionAddress } from '../ports/connections.ts'
import type { ShardClient } from '../shard-client.ts'
import type { Enqueued } from '../shard-requests.ts'
import { GROUP_TOKEN, type GroupDelivery, type GroupReceipt } from './group-delivery.ts'
import { shardOfGroup } from './shared-filter.ts'

export interface GroupMembershipsOptions {
  readonly to: () => SessionAddress
  readonly node: string
  readonly nodeEpoch: number
  readonly durable: boolean
  /** Messages of one group that are under way at most. */
  readonly window: number
  readonly shardCount: () => number
  readonly client: ShardClient
  readonly clock: Clock
  /** `done` runs once the client has the message, or never will on this connection. */
  readonly deliver: (delivery: GroupDelivery, done: () => void) => void
  /** Into the inbox of the session. */
  readonly enqueue: (messages: readonly Enqueued[]) => Promise<void>
}

interface Said {
  readonly done: GroupReceipt[]
  credit: number
}

/** Completed exactly-once messages that are known when a group sends them again. */
const COMPLETED_MAX = 2_048
const RETRY_MS = 1_000
const EXPIRY_LOOK_MS = 1_000
/** The owner gives a leaving member's messages to others, so it is told however long it takes to find one. */
const LEAVE_WAIT_MS = 24 * 3_600_000

export class GroupMemberships {
  readonly #options: GroupMembershipsOptions
  readonly #groups = new Map<string, Subscription>()
  #said = new Map<string, Said>()
  /** Exactly-once messages that went through the inbox, by token, then by their offset there: their groups. */
  readonly #enqueued = new Map<string, { group: string; expiresAtMs: number }>()
  readonly #inInbox = new Map<number, string>()
  /** Exactly-once messages that go through no inbox, by their places: the newest receipt of those under way. */
  #begun: Map<string, GroupReceipt> | undefined
  #completed: Set<string> | undefined
  #expiry: Timer | undefined
  #ended = false

  constructor(options: GroupMembershipsOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#groups.size
  }

  /** Rejects with BrokerError. */
  async join(subscription: Subscription): Promise<void> {
    this.#groups.set(subscription.filter, subscription)
    await this.#join(subscription)
  }

  /** A durable session is a member also when this connection has not joined yet. */
  async leave(group: string): Promise<void> {
    this.#groups.delete(group)
    await this.#leave(group, true)
  }

  /** Ownership of shards has changed, or a stream to an owner was lost with what was on it. */
  rejoin(shards: ReadonlySet<number>): void {
    for (const group of this.#groups.keys()) {
      if (shards.has(this.#shardOf(group))) void this.#insist(group)
    }
  }

  /** Does the same as `join` for a subscription that the session had before this connection. */
  resume(subscription: Subscription): void {
    this.#groups.set(subscription.filter, subscription)
    void this.#insist(subscription.filter)
  }

  /** The client cannot be told of a failure, and would stay connected and get nothing. */
  async #insist(group: string): Promise<void> {
    while (!this.#ended) {
      const subscription = this.#groups.get(group)
      if (subscription === undefined) return
      try {
        return await this.#join(subscription)
      } catch (error) {
        if (!(error instanceof BrokerError) || error.code !== 'UNAVAILABLE') return
      }
    }
  }

  /** The connection has ended. */
  end(): void {
    this.#ended = true
    this.#expiry?.cancel()
    this.#flush()
    for (const group of this.#groups.keys()) {
      this.#background(this.#leave(group, !this.#options.durable, LEAVE_WAIT_MS))
    }
  }

  push(deliveries: readonly GroupDelivery[]): void {
    for (const delivery of deliveries) {
      if (this.#ended || !this.#groups.has(delivery.group)) continue
      // An exactly-once delivery that has begun is completed with this client, whenever it comes again.
      // [MQTT-4.8.2-4]
      if (this.#options.durable && delivery.qos === 2) this.#enqueue(delivery)
      else this.#deliver(delivery)
    }
  }

  /** The session's queue has sent these messages: some of them may come from a group. */
  pushed(deliveries: readonly Delivery[]): void {
    if (this.#enqueued.size === 0) return
    for (const { offset, message } of deliveries) {
      const group = this.#enqueued.get(message.token)?.group
      if (group === undefined) continue
      this.#enqueued.delete(message.token)
      this.#inInbox.set(offset, group)
    }
  }

  /** The client is done with a message of the inbox. */
  acknowledged(offset: number): void {
    const group = this.#inInbox.get(offset)
    if (group === undefined) return
    this.#inInbox.delete(offset)
    this.#say(group, undefined, 1)
  }

  #deliver(delivery: GroupDelivery): void {
    const { group, receipt, qos } = delivery
    if (qos === 2 && receipt !== undefined) {
      this.#deliverOnce(delivery, receipt)
      return
    }
    this.#options.deliver(delivery, () => {
      if (receipt !== undefined) this.#say(group, receipt, 1)
    })
  }

  /** A group that is joined again sends again what it has no receipt for. */
  #deliverOnce(delivery: GroupDelivery, receipt: GroupReceipt): void {
    const { group } = delivery
    const place = `${receipt.id}/${receipt.level}/${receipt.offset}/${group}`
    this.#begun ??= new Map()
    this.#completed ??= new Set()
    const [begun, completed] = [this.#begun, this.#completed]
    if (completed.has(place)) {
      this.#say(group, receipt, 1)
      return
    }
    const isBegun = begun.has(place)
    begun.set(place, receipt)
    if (isBegun) return
    this.#options.deliver(delivery, () => {
      this.#say(group, begun.get(place), 1)
      begun.delete(place)
      forgetOldest(completed.add(place), COMPLETED_MAX)
    })
  }

  #enqueue(delivery: GroupDelivery): void {
    const { group, message, retain, identifier, receipt } = delivery
    if (receipt === undefined) return
    // The inbox takes a token once, and may have the message by another subscription too.
    const token =
      message.token && `${GROUP_TOKEN}${message.token}@${this.#shardOf(group)}/${receipt.id}`
    const { expiresAtMs } = message
    if (token !== '') this.#enqueued.set(token, { group, expiresAtMs })
    if (expiresAtMs !== 0) this.#watchExpiry()
    const identifiers = identifier === 0 ? [] : [identifier]
    const entry = { message: { ...withDelivery(message, 2, retain), token }, identifiers }
    this.#options.enqueue([entry]).then(
      () => this.#say(group, receipt, token === '' ? 1 : 0),
      () => {
        this.#enqueued.delete(token)
        // It stays this session's while it is connected; afterwards the group gives it away.
        this.#options.clock.after(RETRY_MS, () => this.push([delivery]))
      },
    )
  }

  /** The inbox drops an expired message without a word, so no acknowledgement gives its credit back. */
  #watchExpiry(): void {
    const { clock } = this.#options
    this.#expiry ??= clock.after(EXPIRY_LOOK_MS, () => {
      this.#expiry = undefined
      for (const [token, { group, expiresAtMs }] of this.#enqueued) {
        if (expiresAtMs > clock.wallMs()) this.#watchExpiry()
        else if (expiresAtMs !== 0) {
          this.#enqueued.delete(token)
          this.#say(group, undefined, 1)
        }
      }
    })
  }

  #say(group: string, receipt: GroupReceipt | undefined, credit: number): void {
    if (this.#ended && receipt === undefined) return
    let said = this.#said.get(group)
    if (said === undefined) {
      if (this.#said.size === 0) this.#options.clock.defer(() => this.#flush())
      said = { done: [], credit: 0 }
      this.#said.set(group, said)
    }
    if (receipt !== undefined) said.done.push(receipt)
    said.credit += credit
  }

  #flush(): void {
    const said = this.#said
    this.#said = new Map()
    const to = this.#options.to()
    for (const [group, { done, credit }] of said) {
      const settle = { group, to, done, credit }
      this.#background(this.#options.client.call(this.#shardOf(group), { kind: 'settle', settle }))
    }
  }

  async #join(subscription: Subscription): Promise<void> {
    const { to, node, nodeEpoch, durable, window, client } = this.#options
    const group = subscription.filter
    const member = { group, to: to(), node, nodeEpoch, durable, subscription, window }
    await client.call(this.#shardOf(group), { kind: 'join', member })
    const current = this.#groups.get(group)
    if (this.#ended || current === undefined) {
      // It was left while it was being joined.
      await this.#leave(group, current === undefined || !durable)
    } else if (current !== subscription) await this.#join(current)
  }

  async #leave(group: string, forever: boolean, waitMs?: number): Promise<void> {
    const leave = { group, to: this.#options.to(), forever }
    await this.#options.client.call(this.#shardOf(group), { kind: 'leave', leave }, waitMs)
  }

  #shardOf(group: string): number {
    return shardOfGroup(group, this.#options.shardCount())
  }

  /** An owner that cannot be reached learns of the end from the next one, or from the members of the cluster. */
  #background(work: Promise<unknown>): void {
    work.catch(() => undefined)
  }
}
