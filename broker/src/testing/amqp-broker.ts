/**
 * The core as AMQP sees it, in memory and at once: exchanges, queues and consumers of one broker. It is what the ports
 * promise and nothing more; the real ones have tests of their own. Long, and one idea: its parts share one state.
 */

import type { NewRecord } from '@robust/storage-adapters'
import { BrokerError } from '../core/errors.ts'
import { swapped } from '../core/exchanges/address-key.ts'
import type {
  Arguments,
  Binding,
  Exchange,
  ExchangeSettings,
  Exchanges,
  Routing,
  RoutingRequest,
} from '../core/exchanges/exchanges.ts'
import { textOfBinding } from '../core/exchanges/value-text.ts'
import type { Message, PublishConfirm, PublishOutcome } from '../core/message.ts'
import type { MessageMapping } from '../core/message-mappings.ts'
import type { Clock } from '../core/ports/clock.ts'
import type { Committing } from '../core/queues/committing.ts'
import type {
  ConsumeOptions,
  ConsumerOutcome,
  Consuming,
  Drained,
  QueueConsumer,
} from '../core/queues/consuming.ts'
import { headerOf, numberHeader } from '../core/queues/headers.ts'
import { queueKey } from '../core/queues/queue-key.ts'
import { DEFAULT_QUEUE_POLICY } from '../core/queues/queue-policy.ts'
import type { QueueReply, QueueRequest, Received } from '../core/queues/queue-requests.ts'
import type { AskOptions, KnownQueue, QueueChange, Queues } from '../core/queues/queues.ts'
import { toSharedRecord } from '../core/record.ts'
import { deadLettered } from '../functions/dead-letter.ts'
import { levelOf } from '../functions/priority.ts'
import { routingOf, sharedHeaders } from '../protocols/amqp/mapping.ts'

interface Stored {
  readonly record: NewRecord
  readonly place: number
  deliveries: number
}

class MemoryQueue {
  known: KnownQueue
  /** By level of priority, and then in the order in which they came. */
  readonly ready: Stored[] = []
  /** By the number of the lease. */
  readonly leased = new Map<number, Stored>()
  readonly consumers: MemoryConsumer[] = []
  #turn = 0

  constructor(known: KnownQueue) {
    this.known = known
  }

  add(stored: Stored): void {
    const level = (one: Stored) => levelOf(this.known.policy, numberHeader(one.record, 'priority'))
    const isAfter = (one: Stored | undefined) =>
      one !== undefined &&
      (level(one) < level(stored) || (level(one) === level(stored) && one.place > stored.place))
    let at = this.ready.length
    while (isAfter(this.ready[at - 1])) at--
    this.ready.splice(at, 0, stored)
  }

  /** The consumers that are counted. */
  get visible(): MemoryConsumer[] {
    return this.consumers.filter(({ options }) => options.isHidden !== true)
  }

  /** The next consumer that may have more. */
  taker(): MemoryConsumer | undefined {
    const { singleConsumer } = this.known.policy
    const able = (singleConsumer ? this.visible.slice(0, 1) : this.consumers).filter(
      ({ credit, isCancelled, isPaused }) => credit > 0 && !isCancelled && !isPaused,
    )
    const highest = Math.max(...able.map(({ options }) => options.priority))
    const first = able.filter(({ options }) => options.priority === highest)
    return first[this.#turn++ % first.length]
  }
}

class MemoryConsumer implements QueueConsumer {
  readonly options: ConsumeOptions
  readonly queue: MemoryQueue
  readonly #broker: MemoryBroker
  /** Numbers of leases. */
  readonly held = new Set<number>()
  credit: number
  isCancelled = false
  isPaused = false

  constructor(broker: MemoryBroker, queue: MemoryQueue, options: ConsumeOptions) {
    this.#broker = broker
    this.queue = queue
    this.options = options
    this.credit = options.credit
  }

  addCredit(credit: number): void {
    this.credit += credit
    this.#broker.push(this.queue)
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
    this.#broker.push(this.queue)
  }

  drain(): Promise<Drained> {
    this.credit = 0
    return Promise.resolve({ ready: this.queue.ready.length })
  }

  settle(
    messages: readonly Pick<Received, 'receipt'>[],
    outcome: ConsumerOutcome,
    stored?: () => void,
  ): void {
    for (const { receipt } of messages) {
      this.held.delete(receipt.lease.number)
      this.#broker.settle(this.queue, receipt.lease.number, outcome)
    }
    stored?.()
  }

  async cancel(): Promise<void> {
    this.isCancelled = true
    const { consumers, known } = this.queue
    if (consumers.includes(this)) consumers.splice(consumers.indexOf(this), 1)
    this.#broker.push(this.queue)
    const isHidden = this.options.isHidden === true
    if (!isHidden && known.lifetime?.untilUnused === true && this.queue.visible.length === 0) {
      await this.#broker.queues.delete(known.name, known.tenant)
    }
  }

  close(): void {
    void this.cancel()
    for (const lease of this.held) {
      this.#broker.settle(this.queue, lease, { kind: 'released', failed: true })
    }
    this.held.clear()
  }
}

export class MemoryBroker {
  readonly exchanges: Exchanges = new MemoryExchanges((key) => this.queue(key) !== undefined)
  readonly queues: Queues
  readonly consuming: Consuming
  /** Publishes; what is settled its consumers are told, too. */
  readonly committing: Committing = {
    commit: async ({ messages }) => {
      const outcomes = messages.map(
        ({ message, routing }) =>
          new Promise<PublishOutcome>((settle) => {
            if (this.publishTo(message, routing, { settle })) settle('accepted')
          }),
      )
      return (await Promise.all(outcomes)).includes('refused') ? 'refused' : 'accepted'
    },
  }
  readonly #clock: Clock
  readonly #headersOf: MessageMapping['headersOf']
  readonly #all = new Map<string, MemoryQueue>()
  #revision = 0
  #place = 0
  #lease = 0
  isFull = false
  /** Publishes are settled when these are called; undefined: at once. */
  held: (() => void)[] | undefined

  /** `headersOf`: of the properties of a message, as its protocol has them for queues. */
  constructor(clock: Clock, headersOf: MessageMapping['headersOf'] = sharedHeaders) {
    this.#clock = clock
    this.#headersOf = headersOf
    this.queues = new MemoryQueues(this)
    this.consuming = { consume: (options) => this.#consume(options) }
  }

  queue(key: string): MemoryQueue | undefined {
    return this.#all.get(key)
  }

  get all(): Iterable<MemoryQueue> {
    return this.#all.values()
  }

  create(tenant: string, name: string, change: QueueChange): KnownQueue {
    const id = ++this.#revision
    const policy = { ...DEFAULT_QUEUE_POLICY, ...change.policy }
    const { bindings = [], dialects = {}, lifetime } = change
    const known = { tenant, name, id, version: id, policy, bindings, dialects, lifetime }
    this.#all.set(queueKey(tenant, name), new MemoryQueue(known))
    return known
  }

  remove(key: string): boolean {
    const queue = this.#all.get(key)
    if (queue === undefined) return false
    this.#all.delete(key)
    for (const { options } of queue.consumers.splice(0)) options.onEnd('deleted')
    return true
  }

  /** Nobody subscribes to addresses here. */
  readonly leadsSomewhere = ({ queues, delayedAddresses = [] }: Routing): boolean =>
    queues.length + delayedAddresses.length > 0

  readonly publishTo = (
    message: Message,
    { queues }: Routing,
    receipt: PublishConfirm | undefined,
  ): boolean => {
    const record = toSharedRecord(message, this.#headersOf(message.properties))
    const own = { ...record, value: Buffer.from(record.value ?? []) }
    let isRefused = false
    for (const { queue: key } of queues) {
      const queue = this.#all.get(key)
      const { lengthMax = Number.POSITIVE_INFINITY, overflow } = queue?.known.policy ?? {}
      if (queue === undefined) continue
      if (overflow === 'reject' && queue.ready.length >= lengthMax) isRefused = true
      else this.#add(queue, own)
      while (queue.ready.length > lengthMax) queue.ready.shift()
    }
    const outcome = isRefused ? 'refused' : 'accepted'
    if (this.held !== undefined) this.held.push(() => receipt?.settle(outcome))
    else if (isRefused) receipt?.settle(outcome)
    else return true
    return false
  }

  #add(queue: MemoryQueue, record: NewRecord): void {
    queue.add({ record, place: ++this.#place, deliveries: 0 })
    this.push(queue)
  }

  async #consume(options: ConsumeOptions): Promise<QueueConsumer> {
    const queue = this.#all.get(queueKey(options.tenant ?? 'default', options.queue))
    if (queue === undefined) throw new BrokerError('NOT_FOUND', 'there is no such queue')
    const { consumers } = queue
    const isTaken = queue.visible.some((one) => one.options.exclusive)
    const isHidden = options.isHidden === true
    if (!isHidden && (isTaken || (options.exclusive && queue.visible.length > 0))) {
      throw new BrokerError('REFUSED', 'somebody consumes from the queue')
    }
    const consumer = new MemoryConsumer(this, queue, options)
    consumers.push(consumer)
    this.push(queue)
    return consumer
  }

  lease(queue: MemoryQueue, stored: Stored): Received {
    const { id, name, tenant } = queue.known
    const number = ++this.#lease
    stored.deliveries++
    queue.leased.set(number, stored)
    const key = queueKey(tenant, name)
    const lease = { epoch: 1, number }
    return {
      receipt: { queueId: id, queue: key, level: 0, offset: stored.place, lease },
      record: stored.record,
      sequence: stored.place,
      deliveries: stored.deliveries,
      firstDeliveredAtMs: this.#clock.wallMs(),
    }
  }

  push(queue: MemoryQueue): void {
    while (queue.ready.length > 0) {
      const taker = queue.taker()
      if (taker === undefined) return
      const message = this.lease(queue, queue.ready.shift() as Stored)
      taker.credit--
      if (taker.options.settled) queue.leased.delete(message.receipt.lease.number)
      else taker.held.add(message.receipt.lease.number)
      taker.options.onMessage(message)
    }
  }

  settle(queue: MemoryQueue, lease: number, outcome: ConsumerOutcome): void {
    const stored = queue.leased.get(lease)
    queue.leased.delete(lease)
    if (stored === undefined || outcome.kind === 'accepted') return
    const { deliveriesMax = Number.POSITIVE_INFINITY } = queue.known.policy
    if (outcome.kind === 'rejected') this.#bury(queue, stored, 'rejected')
    else if (stored.deliveries >= deliveriesMax) this.#bury(queue, stored, 'deliveries')
    else {
      queue.add(stored)
      this.push(queue)
    }
  }

  #bury(queue: MemoryQueue, stored: Stored, reason: 'rejected' | 'deliveries'): void {
    const { policy, name: from } = queue.known
    const { deadLetterExchange: exchange, deadLetterRoutingKey: routingKey } = policy
    if (exchange === undefined) return
    const { deliveries, record } = stored
    const nowMs = this.#clock.wallMs()
    const to = { exchange, routingKey }
    const moved = deadLettered(record, { queue: from, to, reason, deliveries, nowMs })
    const native = headerOf(record, 'amqp-properties')
    if (moved === undefined || native === undefined) return
    const own = routingOf(native)
    const routingKeys = routingKey === undefined ? own.routingKeys : [routingKey]
    for (const bound of this.exchanges.route({ ...own, exchange, routingKeys })?.queues ?? []) {
      const target = this.#all.get(bound.queue)
      if (target !== undefined) this.#add(target, moved)
    }
  }
}

class MemoryQueues implements Queues {
  readonly #broker: MemoryBroker

  constructor(broker: MemoryBroker) {
    this.#broker = broker
  }

  get(name: string, tenant = 'default'): KnownQueue | undefined {
    return this.#broker.queue(queueKey(tenant, name))?.known
  }

  list(tenant = 'default'): readonly KnownQueue[] {
    return Array.from(this.#broker.all, ({ known }) => known).filter(
      (known) => known.tenant === tenant,
    )
  }

  async create(name: string, change: QueueChange, tenant = 'default') {
    const known = this.get(name, tenant)
    if (known !== undefined) return { queue: known, existed: true }
    return { queue: this.#broker.create(tenant, name, change), existed: false }
  }

  async knownEverywhere(): Promise<void> {}

  change(): Promise<KnownQueue> {
    return Promise.reject(new Error('nobody changes queues here'))
  }

  async delete(name: string, tenant = 'default'): Promise<boolean> {
    return this.#broker.remove(queueKey(tenant, name))
  }

  async ask(name: string, request: QueueRequest, options: AskOptions = {}): Promise<QueueReply> {
    const queue = this.#broker.queue(queueKey(options.tenant ?? 'default', name))
    if (queue === undefined) throw new BrokerError('NOT_FOUND', 'there is no such queue')
    const { ready, leased, visible } = queue
    switch (request.kind) {
      case 'figures': {
        const counts = { ready: ready.length, inFlight: leased.size, consumers: visible.length }
        const figures = { ...counts, delayed: 0, bytes: 0, oldestAgeMs: 0 }
        return { kind: 'figures', figures }
      }
      case 'clear':
        return { kind: 'cleared', messages: ready.splice(0).length }
      case 'retire': {
        const isUsed = request.ifUnused && visible.length > 0
        const isFull = request.ifEmpty && ready.length > 0
        const outcome = isUsed ? 'in-use' : isFull ? 'not-empty' : 'done'
        return { kind: 'retired', outcome, ready: ready.length }
      }
      case 'receive': {
        const messages = ready.splice(0, request.max).map((one) => this.#broker.lease(queue, one))
        return { kind: 'received', messages, overLimit: false }
      }
      // These queues keep nothing for a connection that is gone.
      case 'resume':
        return { kind: 'received', messages: [], overLimit: false }
      case 'settle': {
        for (const { receipt, action } of request.settlements) {
          const { number } = receipt.lease
          if (action.kind === 'acknowledge')
            this.#broker.settle(queue, number, { kind: 'accepted' })
          else if (action.kind === 'reject')
            this.#broker.settle(queue, number, { kind: 'rejected' })
          else if (action.kind === 'release') {
            this.#broker.settle(queue, number, { kind: 'released', failed: action.failed })
          }
        }
        return { kind: 'settled', outcomes: request.settlements.map(() => 'done') }
      }
      default:
        throw new Error(`nobody asks for ${request.kind} here`)
    }
  }
}

const STANDING: readonly (readonly [name: string, type: string])[] = [
  ['amq.direct', 'direct'],
  ['amq.fanout', 'fanout'],
  ['amq.headers', 'headers'],
  ['amq.match', 'headers'],
  ['amq.topic', 'topic'],
]

class MemoryExchanges implements Exchanges {
  readonly #isQueue: (key: string) => boolean
  readonly #all = new Map<string, Exchange>()
  readonly #bindings: { readonly tenant: string; readonly binding: Binding }[] = []

  constructor(isQueue: (key: string) => boolean) {
    this.#isQueue = isQueue
  }

  get(name: string, tenant = 'default'): Exchange | undefined {
    const type = name === '' ? 'direct' : STANDING.find(([standing]) => standing === name)?.[1]
    const settings = { durable: true, autoDelete: false, internal: false, arguments: {} }
    if (type !== undefined) return { tenant, name, type, ...settings }
    return this.#all.get(queueKey(tenant, name))
  }

  list(tenant = 'default'): readonly Exchange[] {
    return [...this.#all.values()].filter((one) => one.tenant === tenant)
  }

  bindings(tenant = 'default'): readonly Binding[] {
    return this.#bindings.filter((one) => one.tenant === tenant).map(({ binding }) => binding)
  }

  async declare(name: string, settings: ExchangeSettings, tenant = 'default') {
    const known = this.get(name, tenant)
    if (known !== undefined) return { exchange: known, existed: true }
    const exchange = { tenant, name, ...settings }
    this.#all.set(queueKey(tenant, name), exchange)
    return { exchange, existed: false }
  }

  async knownEverywhere(): Promise<void> {}

  async delete(name: string, tenant = 'default'): Promise<boolean> {
    return this.#all.delete(queueKey(tenant, name))
  }

  async bind(binding: Binding, tenant = 'default'): Promise<void> {
    await this.unbind(binding, tenant)
    this.#bindings.push({ tenant, binding })
  }

  async unbind(binding: Binding, tenant = 'default'): Promise<void> {
    const text = textOfBinding(binding)
    const at = this.#bindings.findIndex(
      (one) => one.tenant === tenant && textOfBinding(one.binding) === text,
    )
    if (at >= 0) this.#bindings.splice(at, 1)
  }

  route(request: RoutingRequest, tenant = 'default'): Routing | undefined {
    if (this.get(request.exchange, tenant) === undefined) return undefined
    const found = new Set<string>()
    const seen = new Set<string>()
    this.#walk(request, tenant, { found, seen })
    const queues = Array.from(found, (queue) => ({ queue, shard: 0, knownAt: 0 }))
    const isAddress = tenant === 'default' && seen.has('amq.topic')
    return { queues, addresses: isAddress ? request.routingKeys.map(swapped) : [] }
  }

  #walk(
    request: RoutingRequest,
    tenant: string,
    walk: { readonly found: Set<string>; readonly seen: Set<string> },
  ): void {
    const { exchange, routingKeys, headers } = request
    const known = this.get(exchange, tenant)
    if (known === undefined || walk.seen.has(exchange)) return
    walk.seen.add(exchange)
    if (exchange === '') {
      for (const key of routingKeys) {
        if (this.#isQueue(queueKey(tenant, key))) walk.found.add(queueKey(tenant, key))
      }
      return
    }
    for (const { source, destination, routingKey, arguments: wanted } of this.bindings(tenant)) {
      if (source !== exchange) continue
      const isMeant =
        known.type === 'fanout' ||
        (known.type === 'headers' && headersMatch(wanted, headers())) ||
        (known.type === 'direct' && routingKeys.includes(routingKey)) ||
        (known.type === 'topic' && routingKeys.some((key) => topicMatches(routingKey, key)))
      if (!isMeant) continue
      if (destination.kind === 'exchange') {
        this.#walk({ ...request, exchange: destination.name }, tenant, walk)
      } else if (this.#isQueue(queueKey(tenant, destination.name))) {
        walk.found.add(queueKey(tenant, destination.name))
      }
    }
  }
}

function headersMatch(wanted: Arguments, headers: Arguments): boolean {
  const pairs = Object.entries(wanted).filter(([name]) => !name.startsWith('x-'))
  const isSame = ([name, value]: [string, unknown]) => headers[name] === value
  return wanted['x-match'] === 'any' ? pairs.some(isSame) : pairs.every(isSame)
}

function topicMatches(pattern: string, key: string): boolean {
  const match = (wanted: readonly string[], words: readonly string[]): boolean => {
    const [first, ...rest] = wanted
    if (first === undefined) return words.length === 0
    if (first === '#') return words.some((_, at) => match(rest, words.slice(at))) || match(rest, [])
    return (first === '*' || first === words[0]) && words.length > 0 && match(rest, words.slice(1))
  }
  return match(pattern.split('.'), key.split('.'))
}
