/**
 * Carries published messages to where they must go besides the live subscribers here: to brokers with live
 * subscribers, and to the owners of shards. A message goes to each broker once.
 *
 * Each broker has a send queue: first in, first out, and what was sent stays in it until the peer has answered. A broken
 * stream sends all of it again. Each destination has a flow (`flows.ts`), which keeps the order while owners change.
 * So nothing that a publisher was promised is lost, it may arrive twice, and it never arrives behind what came later.
 * A queue or stream takes it once, by its stamp (`queues/stamps.ts`). Long, and one idea: the way of a published message.
 */
import { PagedMap } from '@robust/storage-adapters'
import { Flow, isHere, type Parcel, type Published, targetOf } from './flows.ts'
import { appendTo, type HostedShard, type HostedShards } from './hosted-shard.ts'
import { SHARD_RETRY_MS, UNKEPT_BYTES_MAX } from './limits.ts'
import { type Message, messageBytes, ownCopy, type PublishConfirm } from './message.ts'
import type { Clock, Timer } from './ports/clock.ts'
import type { Directory } from './ports/directory.ts'
import type { Destination, Peers, PublishItem, PublishReply } from './ports/peers.ts'
import type { Source } from './publish-source.ts'
import type { BoundQueue } from './queues/queue-table.ts'
import type { Stamped, Stamps } from './queues/stamps.ts'
import type { Route } from './router.ts'
import type { AppendOutcome } from './shard-writer.ts'

/** Time between two tries to put a message into a full queue, ms. */
const FULL_RETRY_MS = 500
const QUEUES_NOTED = 1_000
/** A message in memory, besides its bytes. */
const MESSAGE_BYTES = 512

export interface ForwarderOptions {
  readonly directory: Directory
  readonly hosted: HostedShards
  readonly peers: Peers
  readonly clock: Clock
  readonly stamps: Stamps
  readonly pressure: { readonly isFull: boolean }
}

export interface ForwardOptions {
  readonly stamps?: Stamped['stamps']
  readonly receipt: PublishConfirm | undefined
  /** The shard that keeps the message as the retained one; -1: none. */
  readonly retainedShard: number
  readonly source?: Source | undefined
  /** Storage is full, so the message waits here: at an owner it would hold up the consumers, who make room. */
  readonly awaitsRoom?: boolean
}

/** One published message and how many destinations have not confirmed it. */
interface Pending extends Published {
  receipt: PublishConfirm | undefined
  readonly source: Source | undefined
  readonly awaitsRoom: boolean
  remaining: number
  /** It was to be retained, and was not kept. */
  isUnkept: boolean
}

interface Entry extends PublishItem {
  readonly published: Pending
}

/** The destinations of one message at one broker. */
interface ForNode {
  readonly node: string
  readonly destinations: Destination[]
}

/** Messages for one broker. */
interface SendQueue {
  readonly node: string
  unsent: Entry[]
  readonly sent: Set<Entry>
}

export class Forwarder {
  readonly #options: ForwarderOptions
  readonly #sendQueues = new Map<string, SendQueue>()
  /** By shard. */
  #shards: Flow<Pending>[] = []
  /** A queue that is full holds nobody else up. */
  #queues = new Map<string, Flow<Pending>>()
  #queuesMax = QUEUES_NOTED
  /** Flows with messages that wait. */
  #blocked = new Set<Flow<Pending>>()
  /** At-least-once messages that are not confirmed and can be refused, by their order. */
  readonly #refusable = new PagedMap<Pending>()
  #retry: Timer | undefined
  #order = 0
  /** Grows when everything is dropped: answers to what was sent before are ignored. */
  #generation = 0
  /** At-most-once messages that are to be kept and are not confirmed. */
  #looseBytes = 0
  /** Messages that were dropped since a peer was not reachable, a queue full or storage behind, and nobody could be told. */
  dropped = 0

  constructor(options: ForwarderOptions) {
    this.#options = options
  }

  /** Messages that wait for a shard to have an owner, or a queue to have room. */
  get held(): number {
    let count = 0
    for (const flow of this.#blocked) count += flow.length
    return count
  }

  /** Settles the receipt when every destination has confirmed the message. */
  forward(message: Message, route: Route, more: ForwardOptions): void {
    const { receipt, retainedShard } = more
    const { logs, queues } = route
    const isLoose = message.qos === 0
    if (isLoose) this.#sendLoosely(message, route)
    const shards = isLoose ? NONE : route.shards
    const peers = isLoose ? NONE : route.peers
    const groups = isLoose ? NONE : route.groups
    const kept = shards.length + groups.length + logs.length + queues.length
    // A publisher that sets messages aside has few under way, and would forget a whole backlog at once.
    const mayDrop = isLoose && receipt?.setAside === undefined
    if ((kept + peers.length === 0 && retainedShard < 0) || (mayDrop && !this.#hasRoom())) {
      receipt?.settle('accepted')
      return
    }
    const pending = this.#begin(message, more)
    const byNode = peers.map((node): ForNode => ({ node, destinations: [] }))
    for (const shard of shards) this.#place({ kind: 'sessions', shard, epoch: 0 }, pending, byNode)
    for (const shard of groups) this.#place({ kind: 'groups', shard, epoch: 0 }, pending, byNode)
    for (const { shard, log, isStream } of logs) {
      const stamp =
        isStream === true ? (more.stamps?.[log] ?? this.#options.stamps.next(log)) : undefined
      this.#place({ kind: 'log', shard, log, stamp, epoch: 0 }, pending, byNode)
    }
    for (const bound of queues) {
      if (receipt?.setAside?.(message, bound, false) === true) continue
      const { shard, queue, knownAt, delayMs } = bound
      const stamp = this.#options.stamps.next(queue)
      this.#place(
        { kind: 'queue', shard, queue, knownAt, delayMs, stamp, epoch: 0 },
        pending,
        byNode,
      )
    }
    if (retainedShard >= 0) {
      this.#place({ kind: 'retained', shard: retainedShard, epoch: 0 }, pending, byNode)
    }
    for (const { node, destinations } of byNode) {
      pending.remaining++
      const live = peers.includes(node)
      this.#enqueue(node, { published: pending, message: pending.message, live, destinations })
    }
    this.#confirm(pending)
  }

  /**
   * Puts a message that may be lost with the owner of its queue into those of the queues that are served here, if nothing
   * is on its way to them from here that would come after it. Returns the others.
   */
  hold(message: Message, queues: readonly BoundQueue[]): readonly BoundQueue[] {
    if (queues.length === 1) return this.#isHeld(message, queues[0] as BoundQueue) ? NONE : queues
    let left: BoundQueue[] | undefined
    for (const queue of queues) {
      if (this.#isHeld(message, queue)) continue
      left ??= []
      left.push(queue)
    }
    return left ?? NONE
  }

  #isHeld(message: Message, queue: BoundQueue): boolean {
    if (queue.isStream === true) return false
    const here = this.#options.hosted.get(queue.shard)
    if (here === undefined || here.writer.lost) return false
    const flow = this.#queues.get(queue.queue)
    if (flow !== undefined && !flow.admits(here)) return false
    flow?.arrived()
    return here.queues.hold(queue, message)
  }

  #begin(message: Message, { receipt, source, awaitsRoom = false }: ForwardOptions): Pending {
    const own = ownCopy(message)
    const order = ++this.#order
    const pending = {
      message: own,
      order,
      receipt,
      source,
      awaitsRoom,
      remaining: 1,
      isUnkept: false,
    }
    if (receipt?.refusable === true && message.qos === 1) this.#refusable.set(order, pending)
    if (message.qos === 0) this.#looseBytes += sizeOf(own)
    source?.began()
    return pending
  }

  /** Nobody slows down who publishes at most once: what storage cannot take in time is dropped. */
  #hasRoom(): boolean {
    if (this.#looseBytes < UNKEPT_BYTES_MAX) return true
    this.dropped++
    return false
  }

  /**
   * Storage is full: publishers are told so instead of waiting. What they sent stays here and may still be
   * kept when there is room, as with any message whose acknowledgement was lost; not so exactly-once ones, which wait.
   */
  refuseWaiting(): void {
    for (const pending of this.#refusable.values()) {
      pending.receipt?.settle('refused')
      pending.receipt = undefined
    }
    this.#refusable.clear()
  }

  /** Owners or members have changed, or a stream is up again. */
  changed(): void {
    const members = new Set(this.#options.directory.peers())
    for (const queue of this.#sendQueues.values()) {
      if (!members.has(queue.node)) this.#retire(queue)
      else if (queue.unsent.length > 0) {
        this.#recall(queue)
        this.#flush(queue)
      }
    }
    this.#resend()
  }

  /** The source has gone elsewhere: nothing of what waits here is sent any more. */
  drop(source: Source): void {
    if (source.isSettled) return
    for (const queue of this.#sendQueues.values()) {
      if (queue.unsent.length === 0) continue
      const [gone, kept] = split(queue.unsent, ({ published }) => published.source === source)
      queue.unsent = kept
      for (const { published, destinations } of gone) {
        for (const place of destinations) this.#arrived(this.#flowOf(place))
        this.#confirm(published)
      }
    }
    for (const flow of [...this.#blocked]) {
      for (const { published } of flow.remove((pending) => pending.source === source)) {
        this.#confirm(published)
      }
      this.#arrange(flow)
    }
  }

  /** The registration was lost: others serve the publishers of before, and nothing of theirs may come late. */
  restart(): void {
    this.#generation++
    this.#sendQueues.clear()
    this.#shards = []
    this.#queues = new Map()
    this.#blocked = new Set()
    this.#refusable.clear()
    this.#looseBytes = 0
  }

  stop(): void {
    this.#retry?.cancel()
  }

  #sendLoosely(message: Message, route: Route): void {
    const { groups, peers } = route
    if (groups.length > 0) this.#sendToGroups(message, route)
    for (const peer of peers) {
      const item = { message, live: true, destinations: NONE }
      if (!this.#options.peers.publish(peer, item, undefined)) this.dropped++
    }
  }

  /** Groups whose owner is not known now, or is gone, do not get it. */
  #sendToGroups(message: Message, { groups }: Route): void {
    const { directory, hosted, peers } = this.#options
    for (const shard of groups) {
      const place = { kind: 'groups', shard } as const
      const here = hosted.get(shard)
      if (here !== undefined) {
        appendTo(here, { message: ownCopy(message), place }, () => undefined)
        continue
      }
      const owner = directory.owner(shard)
      const item = { message, live: false, destinations: [place] }
      if (owner === undefined || !peers.publish(owner.node, item, undefined)) this.dropped++
    }
  }

  /** Hands the message to a shard here, or notes it for the shard's owner. */
  #place(place: Destination, pending: Pending, byNode: ForNode[]): void {
    const flow = this.#flowOf(place)
    const target = targetOf(flow.shard, this.#options)
    if (target === undefined || pending.awaitsRoom || !flow.admits(target)) {
      flow.awaitsRoom ||= pending.awaitsRoom
      pending.remaining++
      flow.wait({ published: pending, place })
      this.#arrange(flow)
    } else if (isHere(target)) {
      pending.remaining++
      this.#append(target, { published: pending, place }, flow)
    } else {
      place.epoch = target.epoch
      noteFor(byNode, target.node, place)
    }
  }

  #flowOf(place: Destination): Flow<Pending> {
    const { shard } = place
    if (place.kind === 'queue') {
      let flow = this.#queues.get(place.queue)
      if (flow === undefined) {
        if (this.#queues.size >= this.#queuesMax) this.#forgetIdleQueues()
        flow = new Flow(shard)
        this.#queues.set(place.queue, flow)
      }
      return flow
    }
    let flow = this.#shards[shard]
    if (flow === undefined) {
      flow = new Flow(shard)
      this.#shards[shard] = flow
    }
    return flow
  }

  /** Queues come and go. Twice as many as are busy now are noted before the next look. */
  #forgetIdleQueues(): void {
    for (const [queue, flow] of this.#queues) if (flow.isIdle) this.#queues.delete(queue)
    this.#queuesMax = Math.max(QUEUES_NOTED, 2 * this.#queues.size)
  }

  #append(here: HostedShard, parcel: Parcel<Pending>, flow: Flow<Pending>): void {
    const { published, place } = parcel
    const generation = this.#generation
    const done = (outcome: AppendOutcome): void => {
      if (generation !== this.#generation) return
      if (outcome === 'lost') this.#returned(parcel, flow, SHARD_RETRY_MS)
      else if (outcome === 'full') this.#isFull(parcel, flow)
      else {
        if (outcome === 'unkept') published.isUnkept = true
        this.#arrived(flow)
        this.#confirm(published)
      }
    }
    if (!appendTo(here, { message: published.message, place }, done)) done('lost')
  }

  #arrived(flow: Flow<Pending>): void {
    flow.arrived()
    if (flow.length > 0) this.#resendOf(flow)
  }

  /** The parcel's count in `remaining` stays with it. */
  #returned(parcel: Parcel<Pending>, flow: Flow<Pending>, pauseMs: number): void {
    const { published } = parcel
    if (published.source?.isDropped === true) {
      this.#arrived(flow)
      this.#confirm(published)
      return
    }
    flow.returned(parcel)
    flow.retryAtMs = this.#options.clock.nowMs() + pauseMs
    this.#arrange(flow)
    this.#resendOf(flow)
  }

  /** A queue takes no more. Who can be told so is told; others wait until there is room. */
  #isFull(parcel: Parcel<Pending>, flow: Flow<Pending>): void {
    const { published, place } = parcel
    const { receipt, message } = published
    if (place.kind === 'queue' && receipt?.setAside !== undefined) {
      if (receipt.setAside(message, place, true)) {
        this.#arrived(flow)
        this.#confirm(published)
      } else this.#returned(parcel, flow, FULL_RETRY_MS)
      return
    }
    const mustWait = message.qos > 0 && receipt !== undefined && receipt.refusable !== true
    if (mustWait && receipt.givesUp?.() !== true) {
      this.#returned(parcel, flow, FULL_RETRY_MS)
      return
    }
    if (mustWait || receipt === undefined) this.dropped++
    else {
      published.receipt = undefined
      receipt.settle('refused')
    }
    this.#refusable.delete(published.order)
    this.#arrived(flow)
    this.#confirm(published)
  }

  /** Notes whether something of the flow waits, and looks at what waits again soon. */
  #arrange(flow: Flow<Pending>): void {
    if (flow.length === 0) {
      this.#blocked.delete(flow)
      return
    }
    this.#blocked.add(flow)
    this.#retry ??= this.#options.clock.after(SHARD_RETRY_MS, () => {
      this.#retry = undefined
      this.#resend()
    })
  }

  #resend(): void {
    for (const flow of [...this.#blocked]) {
      this.#resendOf(flow)
      this.#arrange(flow)
    }
  }

  #resendOf(flow: Flow<Pending>): void {
    const { clock, pressure } = this.#options
    flow.awaitsRoom &&= pressure.isFull
    if (flow.awaitsRoom) return
    if (!flow.isReady(targetOf(flow.shard, this.#options), clock.nowMs())) return
    for (const parcel of flow.take()) {
      const { published, place } = parcel
      const target = targetOf(flow.shard, this.#options)
      if (target === undefined || !flow.admits(target)) flow.wait(parcel)
      else if (isHere(target)) this.#append(target, parcel, flow)
      else {
        place.epoch = target.epoch
        const { message } = published
        this.#enqueue(target.node, { published, message, live: false, destinations: [place] })
      }
    }
    this.#arrange(flow)
  }

  #enqueue(node: string, entry: Entry): void {
    let queue = this.#sendQueues.get(node)
    if (queue === undefined) {
      queue = { node, unsent: [], sent: new Set() }
      this.#sendQueues.set(node, queue)
    }
    queue.unsent.push(entry)
    this.#flush(queue)
  }

  #flush(queue: SendQueue): void {
    let sent = 0
    for (const entry of queue.unsent) {
      const reply = (answer: PublishReply | undefined): void => this.#replied(queue, entry, answer)
      if (!this.#options.peers.publish(queue.node, entry, reply)) break
      queue.sent.add(entry)
      sent++
    }
    if (sent > 0) queue.unsent.splice(0, sent)
  }

  #replied(queue: SendQueue, entry: Entry, answer: PublishReply | undefined): void {
    if (this.#sendQueues.get(queue.node) !== queue || !queue.sent.has(entry)) return
    if (answer === undefined) {
      // The stream broke. Every entry that was sent is told so; all of them go again, in order.
      queue.unsent = [...queue.sent, ...queue.unsent]
      queue.sent.clear()
      return
    }
    queue.sent.delete(entry)
    const { published, destinations } = entry
    if (answer.unkept) published.isUnkept = true
    for (const [at, place] of destinations.entries()) {
      const flow = this.#flowOf(place)
      const isRefused = answer.refused.includes(at)
      if (!isRefused && !answer.full.includes(at)) {
        this.#arrived(flow)
        continue
      }
      published.remaining++
      if (isRefused) this.#returned({ published, place }, flow, SHARD_RETRY_MS)
      else this.#isFull({ published, place }, flow)
    }
    this.#confirm(published)
  }

  /** There is no stream to the broker, and some shards have left it meanwhile: what is for them goes where they are. */
  #recall(queue: SendQueue): void {
    const { directory } = this.#options
    const isThere = ({ shard, epoch }: Destination): boolean => {
      const owner = directory.owner(shard)
      return owner?.node === queue.node && owner.epoch === epoch
    }
    const entries = queue.unsent
    if (entries.every(({ destinations }) => destinations.every(isThere))) return
    queue.unsent = []
    const left: Parcel<Pending>[] = []
    for (const entry of entries) {
      const { published, live } = entry
      const [destinations, gone] = split(entry.destinations, isThere)
      for (const place of gone) left.push({ published, place })
      published.remaining += gone.length
      if (live || destinations.length > 0) queue.unsent.push({ ...entry, destinations })
      else this.#confirm(published)
    }
    for (const parcel of left) this.#returned(parcel, this.#flowOf(parcel.place), 0)
  }

  /** The broker is gone, and its live subscribers with it; shards have or will have other owners. */
  #retire(queue: SendQueue): void {
    this.#sendQueues.delete(queue.node)
    for (const { published, destinations } of [...queue.sent, ...queue.unsent]) {
      published.remaining += destinations.length
      for (const place of destinations) this.#returned({ published, place }, this.#flowOf(place), 0)
      this.#confirm(published)
    }
  }

  #confirm(pending: Pending): void {
    pending.remaining--
    if (pending.remaining > 0) return
    this.#refusable.delete(pending.order)
    const { receipt, isUnkept, message, source } = pending
    if (message.qos === 0) this.#looseBytes -= sizeOf(message)
    if (source?.isDropped !== true) {
      receipt?.settle(isUnkept && receipt.refusable === true ? 'refused' : 'accepted')
    }
    source?.ended()
  }
}

const NONE: readonly never[] = []

/** Brokers are few, so a list costs less than a map for each message. */
function noteFor(byNode: ForNode[], node: string, place: Destination): void {
  const known = byNode.find((one) => one.node === node)
  if (known === undefined) byNode.push({ node, destinations: [place] })
  else known.destinations.push(place)
}

function sizeOf(message: Message): number {
  return messageBytes(message) + MESSAGE_BYTES
}

/** Two lists: what `isSo` holds for, and the rest. Both keep their order. */
function split<T>(all: readonly T[], isSo: (each: T) => boolean): [T[], T[]] {
  const yes: T[] = []
  const no: T[] = []
  for (const each of all) (isSo(each) ? yes : no).push(each)
  return [yes, no]
}
