/**
 * The conversation of one connection: authentication, what both agree on, its sessions, and how it ends. It knows no
 * socket. It is long, and one idea: the states below. [AMQP 1.0 sections 2.4 and 5.3]
 *
 *   new ── SASL header ──► sasl ── outcome ──► secured ── AMQP header ──► opening ── open ──► open
 *   new ── AMQP header, where anybody may come in ──► opening
 *   any ── close of the client ──► closing ── our close ──► closed
 *   any ── an error, or ours ──► closing ── close ──► closed
 */

import type { Exchanges } from '../../core/exchanges/exchanges.ts'
import { actingAs } from '../../core/ports/audit.ts'
import { ReadTurns } from '../../core/queues/consuming.ts'
import type { Queues } from '../../core/queues/queues.ts'
import type { Access } from '../../security/access.ts'
import { ByteReader } from '../shared/byte-reader.ts'
import { deleteExclusive } from '../shared/exclusive-queues.ts'
import type { Outbox } from '../shared/outbox.ts'
import { expectComposite, readComposite } from './codec/composites.ts'
import { DecodeError } from './codec/decode-error.ts'
import type { FrameTaker, FrameView } from './codec/frame-reader.ts'
import { readPlainTransfer } from './codec/transfer.ts'
import type { Value } from './codec/values.ts'
import { holdContainer } from './container-ids.ts'
import { Amqp10Error, asAmqp10Error } from './errors.ts'
import { failoverServers } from './failover-servers.ts'
import { frameWithin } from './frames.ts'
import type { Answer, ClientIdentity } from './identity.ts'
import {
  CHANNEL_MAX,
  CLOSING_MS,
  FRAME_BYTES_MAX,
  FRAME_BYTES_MIN,
  HEARTBEAT_MS_MIN,
  IDLE_MS,
  OWED_BYTES_MAX,
  PENDING_BYTES_MAX,
  UNREAD_BYTES_MAX,
  UNSENT_BYTES_MAX,
} from './limits.ts'
import { type Composite, type CompositeOf, type Fields, FrameType } from './packets.ts'
import type { Amqp10Services } from './services.ts'
import { Session } from './session.ts'
import { Transactions } from './transactions.ts'

/** Queues that go with their links have such names. */
const OF_A_LINK = /^amq\.(dyn|sub)-/

/** The endpoint's view of the connection that has the socket. */
export interface Transport {
  readonly outbox: Outbox
  /** The next bytes are a protocol header. */
  expectHeader(): void
  /** Nothing is handled until an answer is known. */
  wait(on: boolean): void
  /** A frame that is no message was put in the outbox. */
  answered(bytes: number): void
  /** Publishers are to be read slower. */
  pauseReading(ms: number): void
  /** The client wants to hear of us in this time, ms; 0: never. */
  agreed(heartbeatMs: number): void
  /** Writes what is left, and ends. */
  close(): void
}

export type EndpointState = 'new' | 'sasl' | 'secured' | 'opening' | 'open' | 'closing' | 'closed'

const SASL_HEADER = Buffer.from('AMQP\x03\x01\0\0', 'latin1')
const AMQP_HEADER = Buffer.from('AMQP\0\x01\0\0', 'latin1')
const SaslCode = { ok: 0, auth: 1 } as const

/** Clients look for these before they use a feature. */
const CAPABILITIES = [
  ...['ANONYMOUS-RELAY', 'DELAYED_DELIVERY', 'SHARED-SUBS', 'sole-connection-for-container'],
]
const SOLE = 'sole-connection-for-container'

export class Endpoint implements FrameTaker {
  /** Set when the broker ends the connection. */
  closedBecause: string | undefined
  isQpidJms = false
  readonly id: string
  /** The name that exclusive queues have for the connection: no other ever has it. */
  readonly name: string
  readonly services: Amqp10Services
  readonly transport: Transport
  readonly identity: ClientIdentity
  readonly transactions: Transactions
  readonly reads: ReadTurns
  state: EndpointState = 'new'
  /** The largest frame that the client takes. */
  frameBytesMax = FRAME_BYTES_MIN
  #channelMax = CHANNEL_MAX
  containerId = ''
  /** No other connection of the cluster has the container id. */
  isSole = false
  virtualHost = ''
  tenant = ''
  messagesIn = 0
  messagesOut = 0
  /** Memory of the messages whose last frame has not come. */
  begunBytes = 0
  /** Memory of the messages of streams and browsers that wait in sessions. */
  copiedBytes = 0
  /** Memory of all messages that wait in sessions. */
  waitingBytes = 0
  #withheldBytes = 0
  readonly #listenerName: string
  readonly #sessions = new Map<number, Session>()
  /** Queues that end with the connection. */
  readonly #ownQueues = new Set<string>()
  #owedBytes = 0
  #isBehind = false
  /** The client has said that it goes. */
  #isLeaving = false
  #ended: Promise<void> | undefined

  constructor(
    id: string,
    given: {
      readonly services: Amqp10Services
      readonly transport: Transport
      readonly identity: ClientIdentity
      readonly listenerName: string
    },
  ) {
    this.id = id
    this.services = given.services
    this.name = this.services.connectionName(this.services.newName())
    this.transport = given.transport
    this.identity = given.identity
    this.transactions = new Transactions(this)
    this.reads = new ReadTurns(
      this.services.clock,
      () => this.copiedBytes + this.transport.outbox.pendingBytes > UNSENT_BYTES_MAX,
    )
    this.#listenerName = given.listenerName
  }

  get user(): string {
    return this.identity.user
  }

  get access(): Access | undefined {
    return this.identity.access
  }

  /** Changes that are made through these two are recorded under the client's name. */
  get queues(): Queues {
    return actingAs(this.services.queues, this.identity.actor)
  }

  get exchanges(): Exchanges {
    return actingAs(this.services.exchanges, this.identity.actor)
  }

  get sessions(): Iterable<Session> {
    return this.#sessions.values()
  }

  /** False: it is larger than the client takes, and was not sent. */
  send(channel: number, composite: Composite, type: number = FrameType.amqp): boolean {
    const bytesMax = type === FrameType.amqp ? this.frameBytesMax : FRAME_BYTES_MAX
    const frame = frameWithin(composite, bytesMax)
    if (frame === undefined) return false
    frame.writeUInt32BE(frame.length, 0)
    frame[4] = 2
    frame[5] = type
    frame.writeUInt16BE(channel, 6)
    this.transport.outbox.slice(frame, 0, frame.length)
    this.transport.answered(frame.length)
    return true
  }

  #say(header: Buffer): void {
    this.transport.outbox.slice(header, 0, header.length)
  }

  header(bytes: Buffer): void {
    const isSasl = SASL_HEADER.equals(bytes)
    if (this.state === 'new' && isSasl) {
      const refusal = this.identity.refusal()
      if (refusal !== undefined) {
        this.services.log.debug({ client: this.id, reason: refusal }, 'a client is not let in')
        this.finish()
        return
      }
      this.state = 'sasl'
      this.#say(SASL_HEADER)
      const saslServerMechanisms = this.identity.mechanisms
      this.send(0, { name: 'saslMechanisms', saslServerMechanisms }, FrameType.sasl)
    } else if (this.state === 'secured' && AMQP_HEADER.equals(bytes)) {
      this.state = 'opening'
      this.#say(AMQP_HEADER)
    } else if (this.state === 'new' && AMQP_HEADER.equals(bytes) && this.#mayBeAnybody) {
      this.state = 'sasl'
      this.#answerTo(this.identity.answer(undefined, 'ANONYMOUS'), (answer) => {
        if (answer.kind !== 'in') return this.finish()
        this.state = 'opening'
        this.#say(AMQP_HEADER)
      })
    } else {
      // [AMQP 1.0 section 2.2]
      this.#say(this.state === 'secured' ? AMQP_HEADER : SASL_HEADER)
      this.finish()
    }
  }

  get #mayBeAnybody(): boolean {
    return this.identity.refusal() === undefined && this.identity.mechanisms.includes('ANONYMOUS')
  }

  /** Frames that come meanwhile wait. */
  #answerTo<T>(answer: Promise<T>, then: (answer: T) => void): void {
    this.transport.wait(true)
    answer
      .then((known) => {
        if (this.state !== 'closed') then(known)
      })
      .catch((error: unknown) => this.fail(error))
      .finally(() => this.transport.wait(false))
      .catch((error: unknown) => this.fail(error))
  }

  frame(view: FrameView): void {
    if (this.state === 'closed') return
    // A heartbeat.
    if (view.start === view.end && view.type === FrameType.amqp) return
    const reader = new ByteReader(view.bytes)
    reader.position = view.start
    reader.limit(view.end)
    try {
      const composite = readPlainTransfer(reader) ?? readComposite(reader)
      if (view.type === FrameType.sasl) this.#sasl(composite)
      else if (view.type === FrameType.amqp) this.#handle(view.channel, composite, reader)
      else throw new DecodeError(`a frame of type ${view.type}`)
    } catch (error) {
      this.fail(error)
    }
  }

  #sasl(composite: Composite): void {
    if (this.state !== 'sasl') throw new Amqp10Error('amqp:illegal-state', 'SASL is over')
    if (composite.name === 'saslInit') {
      const { mechanism = '', initialResponse } = composite
      const answer = this.identity.answer(initialResponse, mechanism)
      this.#answerTo(answer, (known) => this.#authenticated(known))
    } else {
      const { response } = expectComposite(composite, 'saslResponse')
      this.#answerTo(this.identity.answer(response), (known) => this.#authenticated(known))
    }
  }

  #authenticated(answer: Answer): void {
    if (answer.kind === 'challenge') {
      this.send(0, { name: 'saslChallenge', challenge: answer.data }, FrameType.sasl)
      return
    }
    const isIn = answer.kind === 'in'
    const additionalData = isIn && (answer.data?.length ?? 0) > 0 ? answer.data : undefined
    const code = isIn ? SaslCode.ok : SaslCode.auth
    this.send(0, { name: 'saslOutcome', code, additionalData }, FrameType.sasl)
    if (!isIn) {
      this.finish()
      return
    }
    this.state = 'secured'
    this.transport.expectHeader()
  }

  #handle(channel: number, composite: Composite, reader: ByteReader): void {
    if (composite.name === 'close') {
      void this.#closeFor()
      return
    }
    if (this.state === 'closing') return
    if (this.state === 'opening') {
      this.#open(expectComposite(composite, 'open'))
      return
    }
    if (this.state !== 'open') throw new Amqp10Error('amqp:illegal-state', 'an open is missing')
    const session = this.#sessions.get(channel)
    if (composite.name === 'begin') {
      if (session !== undefined || channel > this.#channelMax) {
        throw new Amqp10Error('amqp:connection:framing-error', `no session can begin on ${channel}`)
      }
      const begun = new Session(this, channel, composite)
      this.#sessions.set(channel, begun)
      return
    }
    if (session === undefined) {
      throw new Amqp10Error('amqp:illegal-state', `there is no session on channel ${channel}`)
    }
    session.handle(composite, reader)
  }

  #open(open: CompositeOf<'open'>): void {
    const { containerId = '', hostname = '', maxFrameSize = 4_294_967_295, idleTimeOut = 0 } = open
    if (maxFrameSize < FRAME_BYTES_MIN) {
      const text = `max-frame-size ${maxFrameSize} is below ${FRAME_BYTES_MIN}`
      throw new Amqp10Error('amqp:invalid-field', text)
    }
    if (idleTimeOut > 0 && idleTimeOut < HEARTBEAT_MS_MIN) {
      const text = `idle-time-out ${idleTimeOut} is below ${HEARTBEAT_MS_MIN}`
      throw new Amqp10Error('amqp:invalid-field', text)
    }
    this.#channelMax = Math.min(open.channelMax ?? CHANNEL_MAX, CHANNEL_MAX)
    this.containerId = containerId
    this.identity.clientId = containerId
    this.virtualHost = hostname.startsWith('vhost:') ? hostname.slice('vhost:'.length) : '/'
    const tenant = this.services.tenantOf(this.virtualHost, this.access)
    const refusal = tenant === undefined ? undefined : this.identity.enterTenant(tenant)
    this.tenant = tenant ?? ''
    this.frameBytesMax = maxFrameSize
    this.transport.agreed(idleTimeOut)
    this.isQpidJms = open.properties?.get('product')?.value === 'QpidJMS'
    const wantsSole = open.desiredCapabilities?.includes(SOLE) === true
    if (tenant === undefined) {
      this.state = 'open'
      this.#greet()
      this.close(new Amqp10Error('amqp:not-found', `vhost '${this.virtualHost}' not found`))
    } else if (refusal !== undefined) {
      this.state = 'open'
      this.#greet()
      this.close(new Amqp10Error('amqp:resource-limit-exceeded', refusal))
    } else if (!wantsSole) {
      this.state = 'open'
      this.#greet()
    } else this.#answerTo(holdContainer(this), (isFree) => this.#openSole(isFree))
  }

  /** The client wants to be the only one of its name. */
  #openSole(isFree: boolean): void {
    this.isSole = isFree
    this.state = 'open'
    if (isFree) {
      this.#greet()
      return
    }
    const failed: Value = { type: 'boolean', value: true }
    this.#greet(new Map([['amqp:connection-establishment-failed', failed]]))
    const info = new Map<string, Value>([
      ['invalid-field', { type: 'symbol', value: 'container-id' }],
    ])
    const text = `another connection has the container id '${this.containerId}'`
    this.close(new Amqp10Error('amqp:invalid-field', text, info))
  }

  #greet(more: Fields = new Map()): void {
    const text = (value: string): Value => ({ type: 'string', value })
    this.send(0, {
      name: 'open',
      containerId: this.services.clusterName(),
      maxFrameSize: FRAME_BYTES_MAX,
      channelMax: this.#channelMax,
      idleTimeOut: IDLE_MS / 2,
      offeredCapabilities: CAPABILITIES,
      properties: new Map<string, Value>([
        ['product', text(this.services.productOf(this.#listenerName).name)],
        ['version', text(this.services.productOf(this.#listenerName).version)],
        ['platform', text('Node.js')],
        // RabbitMQ's client for Java does not connect without it.
        ['node', text(this.name.split('/', 1).join())],
        ['cluster_name', text(this.services.clusterName())],
        ['failover-server-list', failoverServers(this.services.serversBy(this.#listenerName))],
        ...more,
      ]),
    })
  }

  /** A session is over. */
  forget(session: Session): void {
    if (this.#sessions.get(session.channel) === session) this.#sessions.delete(session.channel)
  }

  /** Ends the connection with what was thrown. */
  fail(thrown: unknown): void {
    if (this.state === 'closing' || this.state === 'closed') return
    const known = asAmqp10Error(thrown)
    const { log } = this.services
    const of = { client: this.id, user: this.user }
    if (known === undefined) {
      log.error({ errId: 'AMQP_REQUEST_FAILED', ...of, err: thrown }, 'a request failed')
    } else log.debug({ ...of, reason: known.message }, 'a connection is closed')
    this.close(known ?? new Amqp10Error('amqp:internal-error', 'the request failed'))
  }

  /** Tells the client, and ends when it has heard it, or after a while. */
  close(error: Amqp10Error): void {
    if (this.state === 'closing' || this.state === 'closed') return
    this.closedBecause = error.message
    if (this.state !== 'open' && this.state !== 'opening') {
      this.finish()
      return
    }
    // An error is told by `close`, which follows `open` only.
    if (this.state === 'opening') this.#greet()
    this.state = 'closing'
    for (const session of this.#sessions.values()) session.flush()
    this.send(0, { name: 'close', error: error.asComposite })
    void this.end()
    this.services.clock.after(CLOSING_MS, () => this.finish())
  }

  /** The client goes: it is told when what belonged to it is gone. */
  async #closeFor(): Promise<void> {
    const isAnswer = this.state === 'closing'
    this.#isLeaving = true
    // An error, or the broker's stop, must not send a `close` of its own while this one is waited for.
    this.state = 'closing'
    if (!isAnswer) for (const session of this.#sessions.values()) session.flush()
    await this.end()
    if ((this.state as EndpointState) === 'closed') return
    if (!isAnswer) this.send(0, { name: 'close' })
    this.finish()
  }

  /** The last thing that happens, but for what the socket has to write. */
  finish(): void {
    if (this.state === 'closed') return
    this.state = 'closed'
    void this.end()
    this.transport.close()
  }

  /** Resolves when the queues of the connection are gone too. What was not settled goes back at once. */
  end(): Promise<void> {
    this.#ended ??= this.#end()
    return this.#ended
  }

  async #end(): Promise<void> {
    this.transactions.rollBackAll()
    for (const session of this.#sessions.values()) session.end(this.#isLeaving)
    this.#sessions.clear()
    this.identity.leave()
    await Promise.all(Array.from(this.#ownQueues, (name) => this.deleteOwn(name)))
  }

  /** The queue goes with this connection, however its making ends: a request whose answer was lost has made it too. */
  async own<T>(name: string, making: Promise<T>): Promise<T> {
    try {
      return await making
    } catch (error) {
      // The link is refused, so its client never learns the name.
      if (OF_A_LINK.test(name)) void deleteExclusive(this, name)
      throw error
    } finally {
      this.#ownQueues.add(name)
      // The client went while it was made.
      if (this.#ended !== undefined) await this.deleteOwn(name)
    }
  }

  /** The queue was made for a link of this connection, and the client has not given it up. */
  hasMade(name: string): boolean {
    return this.#ownQueues.has(name) && OF_A_LINK.test(name)
  }

  async deleteOwn(name: string): Promise<void> {
    this.#ownQueues.delete(name)
    await deleteExclusive(this, name)
  }

  /** So many bytes more, or less, are on their way to where they are kept. */
  owe(bytes: number): void {
    const wasOwing = this.isOwing
    this.#owedBytes += bytes
    if (!wasOwing || this.isOwing) return
    // A link that has nothing under way would never look at its credit again.
    for (const { links } of this.#sessions.values())
      for (const link of links.values()) link.refill()
  }

  /**
   * Answers of so many bytes more, or less, wait for a window or for credit. A client with too many is closed, since it could
   * give neither if it were not read.
   */
  withhold(bytes: number): void {
    this.#withheldBytes += bytes
    if (bytes <= 0 || this.#withheldBytes <= UNREAD_BYTES_MAX) return
    const text = 'too many answers wait for a window or for credit'
    this.close(new Amqp10Error('amqp:resource-limit-exceeded', text))
  }

  get isBehind(): boolean {
    return this.#isBehind
  }

  get owesAnswers(): boolean {
    return this.#owedBytes > 0 || this.transactions.committing !== undefined
  }

  /** Links get no more credit until some of what was published is stored. */
  get isOwing(): boolean {
    return this.#owedBytes > OWED_BYTES_MAX
  }

  /** The client reads slower than it is sent messages: consumers pause. */
  sent(): void {
    if (this.#isBehind || this.transport.outbox.pendingBytes <= PENDING_BYTES_MAX) return
    this.#isBehind = true
    for (const session of this.#sessions.values()) session.pause(true)
    // The outbox writes at the end of this turn, and the kernel may take everything at once.
    this.services.clock.defer(() => this.drained())
  }

  /** The socket has taken what waited. */
  drained(): void {
    this.reads.goOn()
    if (!this.#isBehind || this.transport.outbox.pendingBytes > PENDING_BYTES_MAX) return
    this.#isBehind = false
    for (const session of this.#sessions.values()) session.goOn()
    // The messages that have waited may have filled the socket again.
    if (this.#isBehind) return
    for (const session of this.#sessions.values()) session.pause(false)
  }

  /** Ends the links that give the client what its user may no longer read. */
  checkAccess(): void {
    for (const { links } of this.#sessions.values()) {
      for (const link of [...links.values()]) link.checkAccess()
    }
  }

  /** Called about every second. */
  check(): void {
    // A socket that takes everything at once does not say that it has drained.
    this.reads.goOn()
    if (this.state !== 'open' || !this.identity.isExpired) return
    // Qpid JMS can renew a token only by a new connection, and makes none after the condition that RabbitMQ tells.
    const isQpid = this.identity.mechanism === 'XOAUTH2'
    const condition = isQpid ? 'amqp:connection:forced' : 'amqp:unauthorized-access'
    this.close(new Amqp10Error(condition, 'credential expired'))
  }
}
