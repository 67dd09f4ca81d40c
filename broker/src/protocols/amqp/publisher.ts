/**
 * The publishing side of a channel: messages are checked, routed, and confirmed or returned. In a transaction they wait
 * for the commit. [AMQP 0-9-1 section 1.8.3.7]
 */
import { delayMsOf } from '../../core/exchanges/delayed.ts'
import type { Arguments, Routing, RoutingRequest } from '../../core/exchanges/exchanges.ts'
import {
  type Message,
  ownCopy,
  type PublishConfirm,
  type PublishOutcome,
  withTimes,
} from '../../core/message.ts'
import { actionOf } from '../../core/queues/consuming.ts'
import type { Channel, Settlement } from './channel.ts'
import { AmqpError } from './codec/amqp-error.ts'
import { writeContent } from './codec/content.ts'
import { long } from './codec/field-table.ts'
import { encodeMethod } from './codec/methods.ts'
import { changeHeaders, changeProperties, decodeProperties, FLAG } from './codec/properties.ts'
import { Confirms, type OwedConfirm } from './confirms.ts'
import { accessRefused, named, notFound, notImplemented, preconditionFailed } from './errors.ts'
import { STORED_MS, TRANSACTION_BYTES_MAX, UNCOMMITTED_BYTES_MAX } from './limits.ts'
import {
  argumentsOf,
  asBuffer,
  copiesIn,
  lifetimeMs,
  PublishedMessage,
  plainOf,
  withBlindCopies,
} from './mapping.ts'
import type { Properties, Table } from './packets.ts'
import type { Destination, Published } from './published.ts'
import { REPLY_TO, REPLY_TO_PREFIX } from './replies.ts'
import { authorizePublish, authorizeTopic, checkAddresses } from './rights.ts'

/** Properties that mean something to the broker; most messages have none of them. */
const MEANT = FLAG.headers | FLAG.replyTo | FLAG.expiration | FLAG.userId
const EXPIRATION_MS_MAX = 4_294_967_295
const NOWHERE: Routing = { queues: [], addresses: [] }

/** One message on its way to where it is kept. */
class UnderWay implements PublishConfirm, OwedConfirm {
  readonly refusable = true
  outcome: PublishOutcome | undefined
  bytes = 0
  /** Monotonic; negative: it did not have to wait. */
  sinceMs = -1
  /** Grows with the messages of the channel. */
  number = 0
  readonly #publisher: Publisher

  constructor(publisher: Publisher) {
    this.#publisher = publisher
  }

  get isSettled(): boolean {
    return this.outcome !== undefined
  }

  slow(ms: number): void {
    this.#publisher.slow(ms)
  }

  settle(outcome: PublishOutcome): void {
    this.outcome = outcome
    this.#publisher.settled(this)
  }
}

/** A request that is to see what was published before. */
interface Look {
  /** Number of the last message that it waits for. */
  readonly until: number
  left: number
  readonly end: () => void
}

interface Held {
  readonly published: Published
  readonly message: Message
  readonly routing: Routing
}

/** A message that waits for a commit takes about so much memory beside its bytes. */
const HELD_BYTES = 512

export class Publisher {
  readonly #channel: Channel
  /** Undefined: nothing is confirmed. */
  #confirms: Confirms | undefined
  /** Undefined: the channel has no transactions. */
  #transaction: Held[] | undefined
  #transactionBytes = 0
  #spare: UnderWay | undefined
  /** Messages that are not stored yet, and the number of the last one. */
  #underWay = 0
  #newest = 0
  /** Requests that wait for messages before them. */
  readonly #looks = new Set<Look>()

  constructor(channel: Channel) {
    this.#channel = channel
  }

  get isTransactional(): boolean {
    return this.#transaction !== undefined
  }

  get owesConfirms(): boolean {
    return this.#confirms !== undefined && this.#underWay > 0
  }

  /** From now on every message is confirmed. */
  confirm(): void {
    if (this.isTransactional) throw preconditionFailed('cannot switch from tx to confirm mode')
    const { clock } = this.#channel.session.services
    this.#confirms ??= new Confirms(
      (outcome, deliveryTag, multiple) => {
        const accepted = { name: 'basic.ack', deliveryTag, multiple } as const
        const refused = { name: 'basic.nack', deliveryTag, multiple, requeue: true } as const
        this.#channel.send(outcome === 'accepted' ? accepted : refused)
      },
      (run) => clock.defer(run),
    )
  }

  /** Tells at once what is known. */
  flush(): void {
    this.#confirms?.flush()
  }

  /**
   * Resolves when what was published before is stored, or after a while; undefined: it is. Who looks at a queue then sees
   * it, as where a broker stores all by itself.
   */
  stored(): Promise<void> | undefined {
    if (this.#underWay === 0) return undefined
    const { clock } = this.#channel.session.services
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel()
        this.#looks.delete(look)
        resolve()
      }
      const timer = clock.after(STORED_MS, end)
      const look: Look = { until: this.#newest, left: this.#underWay, end }
      this.#looks.add(look)
    })
  }

  beginTransactions(): void {
    if (this.#confirms !== undefined) {
      throw preconditionFailed('cannot switch from confirm to tx mode')
    }
    this.#transaction ??= []
  }

  /** Throws AmqpError. */
  publish(published: Published): void {
    const { session } = this.#channel
    const { services } = session
    const { to, properties: given, body } = published
    const { exchange, routingKey } = to
    if (published.immediate) throw notImplemented('immediate=true')
    session.messagesIn++
    services.counts.messagesIn++
    this.#authorize(exchange, routingKey)
    const isReply = isToReplies(to)
    const isPlain = (given.readUInt16BE(0) & MEANT) === 0
    const said = isPlain ? NOTHING : decodeProperties(given, MEANT)
    const routing = isReply ? NOWHERE : this.#route(to, said)
    const nowMs = services.clock.wallMs()
    const isDelayed = said.headers?.has(DELAY) === true && this.#isDelaying(exchange)
    const delayMs = isDelayed ? delayOf(said) : 0
    if (!isPlain) {
      const checked = this.#checked(given, said)
      published.properties = delayMs > 0 ? delayed(checked, delayMs) : checked
    }
    const blind = said.headers?.get('BCC')
    const { properties } = published
    const expirationMs = expirationOf(said.expiration)
    const message = new PublishedMessage({
      to,
      properties: blind === undefined ? properties : withBlindCopies(properties, blind),
      payload: body,
      publisher: session.id,
      nowMs,
      // RabbitMQ's plugin routes a message after its delay, so it lives from then on.
      expirationMs: expirationMs === undefined ? undefined : delayMs + lifetimeMs(expirationMs),
    })
    services.tracing?.active?.received(message, `${exchange} ${routingKey}`.trim(), session.id)
    if (this.#transaction !== undefined) this.#hold(published, message, routing)
    else if (isReply) this.#reply(published)
    else this.#send(published, message, routing)
  }

  #authorize(exchange: string, routingKey: string): void {
    const { session } = this.#channel
    try {
      authorizePublish(session, exchange, routingKey)
      authorizeTopic(session, 'write', { exchange, routingKey })
    } catch (error) {
      session.services.counts.denied++
      throw error
    }
  }

  /** The properties as others see them. */
  #checked(properties: Buffer, said: Properties): Buffer {
    const { user } = this.#channel.session
    if (said.userId !== undefined && said.userId !== user) {
      const message = `user_id property set to '${said.userId}' but authenticated user was '${user}'`
      throw preconditionFailed(message)
    }
    const list = said.headers?.has('BCC')
      ? changeHeaders(properties, { BCC: undefined })
      : properties
    if (said.replyTo !== REPLY_TO) return list
    const { replyName } = this.#channel
    if (replyName === undefined) throw preconditionFailed('fast reply consumer does not exist')
    return changeProperties(list, { replyTo: replyName })
  }

  #route(to: Destination, said: Properties): Routing {
    const { services, tenant, virtualHost } = this.#channel.session
    const { exchanges } = services
    const { exchange } = to
    const request = requestOf(to, said)
    // CC and BCC lead wherever the first key could, so each of them needs the same right.
    const { routingKeys } = request
    if (routingKeys.length > 1) for (const key of routingKeys) this.#authorize(exchange, key)
    const routing = exchanges.route(request, tenant)
    if (routing === undefined) throw notFound('exchange', exchange, virtualHost)
    if (exchange !== '' && exchanges.get(exchange, tenant)?.internal === true) {
      throw accessRefused(`cannot publish to internal ${named('exchange', exchange, virtualHost)}`)
    }
    checkAddresses(this.#channel.session, routing.addresses)
    return routing
  }

  #isDelaying(exchange: string): boolean {
    const { services, tenant } = this.#channel.session
    return services.exchanges.get(exchange, tenant)?.type === 'x-delayed-message'
  }

  #send(published: Published, message: Message, routing: Routing): void {
    const { session } = this.#channel
    const { services } = session
    const confirms = this.#confirms
    if (!services.messaging.leadsSomewhere(routing)) {
      services.counts.unroutable++
      if (published.mandatory) this.#return(published)
      // A broker that was cut off may not know an address's subscribers, so the core decides when to confirm.
      if (routing.addresses.length === 0) {
        confirms?.owe(ACCEPTED)
        return
      }
    }
    // One that was not needed serves the next message.
    const underWay = this.#spare ?? new UnderWay(this)
    underWay.bytes = published.body.length + published.properties.length
    this.#spare = undefined
    session.owe(underWay.bytes)
    this.#underWay++
    underWay.number = ++this.#newest
    if (services.messaging.publishTo(message, routing, underWay)) {
      this.#underWay--
      services.publishLatency.record(0)
      session.relieve(underWay.bytes)
      this.#spare = underWay
      confirms?.owe(ACCEPTED)
    } else {
      // It may have been settled already.
      if (underWay.outcome === undefined) underWay.sinceMs = services.clock.nowMs()
      confirms?.owe(underWay)
    }
  }

  /** Called when the outcome of a message is known that was not known at once. */
  settled(underWay: UnderWay): void {
    const { session } = this.#channel
    const { clock, publishLatency } = session.services
    publishLatency.record(underWay.sinceMs < 0 ? 0 : clock.nowMs() - underWay.sinceMs)
    session.relieve(underWay.bytes)
    this.#underWay--
    for (const look of this.#looks) {
      if (underWay.number > look.until) continue
      look.left--
      if (look.left === 0) look.end()
    }
    this.#confirms?.drain()
  }

  slow(ms: number): void {
    this.#channel.session.transport.pauseReading(ms)
  }

  /** [AMQP 0-9-1 section 1.8.3.8] */
  #return({ to, properties, body }: Published): void {
    const { exchange, routingKey } = to
    const { id, session } = this.#channel
    // In its place among the confirms: it comes before its own.
    this.#confirms?.flush()
    const replyText = 'NO_ROUTE'
    const names = { exchange, routingKey }
    const method = encodeMethod(id, { name: 'basic.return', replyCode: 312, replyText, ...names })
    writeContent(
      session.transport.outbox,
      { method, properties, body },
      { channel: id, frameBytesMax: session.frameBytesMax },
    )
    session.transport.answered(method.length + properties.length + body.length)
  }

  #reply(published: Published): void {
    const { to, properties, body } = published
    const { replies } = this.#channel.session.services
    const isSent = replies.send(to.routingKey, { from: to.from, properties, body })
    if (!isSent && published.mandatory) this.#return(published)
    this.#confirms?.owe(ACCEPTED)
  }

  #hold(published: Published, message: Message, routing: Routing): void {
    const { session } = this.#channel
    const bytes = published.body.length + published.properties.length
    if (this.#transactionBytes + bytes > TRANSACTION_BYTES_MAX) throw tooLarge()
    if (session.uncommittedBytes + bytes > UNCOMMITTED_BYTES_MAX) {
      const text = `open transactions take more than ${UNCOMMITTED_BYTES_MAX} bytes`
      throw new AmqpError('RESOURCE_ERROR', text, { endsConnection: false })
    }
    this.#transactionBytes += bytes
    session.uncommittedBytes += bytes + HELD_BYTES
    // The copy does not keep the whole chunk in memory that the message came in.
    const own = ownCopy(message)
    published.body = asBuffer(own.payload)
    published.properties = Buffer.from(published.properties)
    this.#transaction?.push({ published, message: own, routing })
  }

  rollBack(): void {
    const count = this.#transaction?.length ?? 0
    this.#channel.session.uncommittedBytes -= this.#transactionBytes + count * HELD_BYTES
    this.#transaction = []
    this.#transactionBytes = 0
  }

  /**
   * Publishes what the transaction has, and settles, as one: after a crash all of it has happened, or nothing. Rejects with
   * AmqpError, and BrokerError UNAVAILABLE.
   */
  async commit(settlements: readonly Settlement[]): Promise<void> {
    const { clock, committing, messaging } = this.#channel.session.services
    const held = this.#transaction ?? []
    this.rollBack()
    const wanted = held.filter(({ published, routing }) => {
      if (isToReplies(published.to)) return false
      const isWanted = messaging.leadsSomewhere(routing)
      if (!isWanted && published.mandatory) this.#return(published)
      return isWanted || routing.addresses.length > 0
    })
    const nowMs = clock.wallMs()
    const messages = wanted.map(({ message, routing }) => ({
      message: sentAt(message, nowMs),
      routing,
    }))
    const settled = settlements.flatMap(({ messages: some, outcome }) =>
      some.map(({ message }) => ({ message, action: actionOf(outcome) })),
    )
    const isEmpty = messages.length === 0 && settlements.length === 0
    const outcome = isEmpty ? 'accepted' : await committing.commit({ messages, settled })
    // The text is RabbitMQ's, though nothing of the transaction has happened here.
    if (outcome === 'refused') throw preconditionFailed('partial tx completion')
    if (outcome === 'overtaken') throw preconditionFailed(OVERTAKEN)
    if (outcome === 'too-large') throw tooLarge()
    // Direct replies are never stored, and must not tell of a transaction that failed.
    for (const { published } of held) if (isToReplies(published.to)) this.#reply(published)
  }
}

function isToReplies({ exchange, routingKey }: Destination): boolean {
  return exchange === '' && routingKey.startsWith(REPLY_TO_PREFIX)
}

/** A time to live counts from the commit, or a slow transaction would commit messages that have expired. */
function sentAt(own: Message, nowMs: number): Message {
  const { timestampMs, expiresAtMs } = own
  return withTimes(own, {
    timestampMs: nowMs,
    expiresAtMs: expiresAtMs && expiresAtMs + nowMs - timestampMs,
  })
}

function tooLarge(): AmqpError {
  const text = `a transaction publishes more than ${TRANSACTION_BYTES_MAX} bytes`
  return new AmqpError('RESOURCE_ERROR', text, { endsConnection: false })
}

const OVERTAKEN = 'a message that the transaction acknowledges has gone to another consumer'
const NOTHING: Properties = {}
const ACCEPTED: OwedConfirm = { outcome: 'accepted', isSettled: true }

/** Header of a message for an exchange that delays: how long, ms. */
const DELAY = 'x-delay'

function delayOf({ headers }: Properties): number {
  const field = headers?.get(DELAY)
  return field === undefined ? 0 : delayMsOf({ [DELAY]: plainOf(field) })
}

/** The route makes the message wait. Consumers see the delay negated, as in RabbitMQ. */
function delayed(properties: Buffer, delayMs: number): Buffer {
  return changeHeaders(properties, { [DELAY]: long(-delayMs) })
}

const NO_HEADERS = (): Arguments => ({})

/** The question for the exchanges. Headers are converted only when an exchange routes by them. */
function requestOf({ exchange, routingKey }: Destination, { headers }: Properties): RoutingRequest {
  if (headers === undefined) return { exchange, routingKeys: [routingKey], headers: NO_HEADERS }
  checkCopies(headers)
  const routingKeys = [routingKey, ...copiesIn(headers)]
  return { exchange, routingKeys, headers: () => argumentsOf(headers) }
}

/** Throws AmqpError. */
function checkCopies(headers: Table): void {
  for (const name of ['CC', 'BCC']) {
    const { type = 'A' } = headers.get(name) ?? {}
    if (type !== 'A') throw preconditionFailed('invalid message: CC and BCC are arrays')
  }
}

/** The reasons are as RabbitMQ writes them. Throws AmqpError. */
function expirationOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const found = /^([+-]?\d+)(.*)$/s.exec(text)
  const value = Number(found?.[1])
  let reason: string | undefined
  if (found === null) reason = 'no_integer'
  else if (found[2] !== '') reason = `{leftover_string,${JSON.stringify(found[2])}}`
  else if (value < 0) reason = `{value_negative,${value}}`
  else if (value > EXPIRATION_MS_MAX) reason = `{value_too_big,${value}}`
  if (reason === undefined) return value
  throw preconditionFailed(`invalid expiration '${text}': ${reason}`)
}
