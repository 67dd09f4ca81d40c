/** The only file of AMQP that touches a socket: bytes in, back-pressure, bytes out, heartbeats, close. */
import type { Duplex } from 'node:stream'
import { BareSocket, type Taker } from '@robust/proto/node-internals'
import { afterAnswers } from '../shared/last-answers.ts'
import type { Peer } from '../shared/listener.ts'
import { Outbox } from '../shared/outbox.ts'
import { Turns, UnreadAnswers } from '../shared/pacing.ts'
import type { ConnectedClient } from '../shared/protocol-server.ts'
import type { AmqpError } from './codec/amqp-error.ts'
import { HEARTBEAT } from './codec/content.ts'
import { FrameReader } from './codec/frame-reader.ts'
import { OUR_HEADER, PROTOCOL_HEADER_BYTES, spokenBy } from './codec/protocol-header.ts'
import { greet } from './handlers/connection.ts'
import { ClientIdentity } from './identity.ts'
import {
  FRAME_BYTES_MAX,
  HANDSHAKE_MS,
  LINGER_MS,
  MEMORY_WAIT_MS,
  PENDING_BYTES_MAX,
  TURN_MS,
  UNREAD_BYTES_MAX,
} from './limits.ts'
import { detailsOf } from './management/connection-details.ts'
import type { AmqpServices } from './services.ts'
import { AmqpSession, Held, type Transport } from './session.ts'

export interface AmqpConnectionOptions {
  readonly peer: Peer
  readonly listenerName: string
  readonly services: AmqpServices
  readonly onEnd: () => void
}

/** Why it is not read, besides what the session says. */
const Paused = { slow: 256, memory: 512, leaving: 1_024, turn: 2_048, unread: 4_096 } as const

export class AmqpConnection implements Transport, Taker {
  readonly id: string
  readonly outbox: Outbox
  readonly session: AmqpSession
  readonly #options: AmqpConnectionOptions
  readonly #socket: Duplex | BareSocket
  readonly #reader: FrameReader
  readonly #turns: Turns
  readonly #unread: UnreadAnswers
  readonly #beganAtMs: number
  readonly #connectedAtMs: number
  /** The first bytes, until it is known what the client speaks; undefined: it is. */
  #header: Buffer | undefined = Buffer.alloc(0)
  #held = 0
  /** Messages that the client's rate was charged with. */
  #messagesSpent = 0
  #isUnreadable = false
  #heartbeatMs = 0
  #readAtMs: number
  #writtenAtMs: number
  #bytesWritten = 0
  #isActive = false
  #isClosed = false
  #linger: NodeJS.Timeout | undefined
  /** Listeners of a stream. */
  readonly #listeners = {
    data: (chunk: Buffer) => this.take(chunk),
    drain: () => this.drained(),
    error: () => this.lost(),
    close: () => this.lost(),
    end: () => this.lost(),
  }
  bytesRead = 0

  constructor(options: AmqpConnectionOptions) {
    const { peer, services, listenerName } = options
    const { clock, doors } = services
    this.#options = options
    this.#socket = peer.bare ?? peer.stream
    this.id = `amqp-${peer.address}:${peer.port}`
    this.#beganAtMs = clock.nowMs()
    this.#readAtMs = this.#beganAtMs
    this.#writtenAtMs = this.#beganAtMs
    this.#connectedAtMs = clock.wallMs()
    this.outbox = new Outbox(this.#socket)
    this.#turns = new Turns({ clock, turnMs: TURN_MS, rest: (on) => this.hold(Paused.turn, on) })
    this.#unread = new UnreadAnswers({
      outbox: this.outbox,
      behindBytes: PENDING_BYTES_MAX,
      bytesMax: UNREAD_BYTES_MAX,
      hold: (on) => this.hold(Paused.unread, on),
    })
    const identity = new ClientIdentity({ ...doors, id: this.id, listenerName, peer })
    this.session = new AmqpSession(this.id, { services, transport: this, identity })
    this.#reader = new FrameReader(FRAME_BYTES_MAX, (frame) => {
      this.session.frame(frame)
      this.#turns.frame()
    })
    this.#listen()
  }

  #listen(): void {
    const socket = this.#socket
    if (socket instanceof BareSocket) {
      socket.start(this)
      return
    }
    for (const [event, listener] of Object.entries(this.#listeners)) socket.on(event, listener)
  }

  get client(): ConnectedClient {
    const { peer, listenerName } = this.#options
    const { user, heartbeatSeconds, messagesIn, messagesOut } = this.session
    const name = this.session.clientProperties.get('connection_name')
    return {
      clientId: this.id,
      user,
      protocol: name?.type === 'S' ? `AMQP 0-9-1 (${name.value})` : 'AMQP 0-9-1',
      remote: `${peer.address}:${peer.port}`,
      entrance: listenerName,
      connectedAtMs: this.#connectedAtMs,
      keepAliveSeconds: heartbeatSeconds,
      expirySeconds: 0,
      subscriptions: [],
      messagesIn,
      messagesOut,
      dropped: 0,
      details: () => detailsOf(this.session),
    }
  }

  take(chunk: Buffer): void {
    if (this.#isClosed) return
    this.bytesRead += chunk.length
    this.#isActive = true
    if (this.#header !== undefined) {
      this.#identify(chunk)
      return
    }
    this.#read(() => this.#reader.push(chunk))
    const { admission } = this.#options.services.doors
    const messages = this.session.messagesIn - this.#messagesSpent
    this.#messagesSpent += messages
    const owedMs = this.session.identity.spend({ messages, bytes: chunk.length })
    if (messages === 0) return
    if (owedMs > 0) this.pauseReading(owedMs)
    if (admission.isOutOfMemory) this.#pause(Paused.memory, MEMORY_WAIT_MS)
  }

  /** AMQP 1.0 comes to the same port, and is handed on with what was read. */
  #identify(chunk: Buffer): void {
    const begun = Buffer.concat([this.#header ?? chunk, chunk])
    this.#header = begun
    const isOther = !OUR_HEADER.subarray(0, 4).equals(begun.subarray(0, 4)) && begun.length >= 4
    if (begun.length < PROTOCOL_HEADER_BYTES && !isOther) return
    if (isOther || spokenBy(begun) !== 'amqp-0-9-1') {
      if (!isOther && this.#handOver(begun)) return
      // [AMQP 0-9-1 section 4.2.2]
      this.outbox.slice(OUR_HEADER, 0, OUR_HEADER.length)
      this.session.finish()
      return
    }
    this.#header = undefined
    const refusal = this.session.identity.refusal()
    if (refusal !== undefined) {
      const { log } = this.#options.services
      log.debug({ client: this.id, reason: refusal }, 'a client is not let in')
      this.session.finish()
      return
    }
    greet(this.session)
    this.#read(() => this.#reader.push(begun.subarray(PROTOCOL_HEADER_BYTES)))
  }

  /** True: the socket is another protocol's, and this connection is over. */
  #handOver(begun: Buffer): boolean {
    const { peer, listenerName, services, onEnd } = this.#options
    const socket = this.#socket
    this.#isClosed = true
    if (!(socket instanceof BareSocket)) {
      for (const [event, listener] of Object.entries(this.#listeners)) socket.off(event, listener)
    }
    if (!services.handOver({ peer, listenerName, begun })) {
      this.#isClosed = false
      this.#listen()
      return false
    }
    this.bytesRead = 0
    this.session.finish()
    onEnd()
    return true
  }

  #read(run: () => void): void {
    if (this.#isUnreadable) return
    this.#turns.begin()
    try {
      run()
      this.#turns.count()
    } catch (error) {
      // The reader cannot tell where the next frame begins, so the rest is dropped.
      this.#isUnreadable = true
      this.session.fail(error)
    }
  }

  hold(cause: number, on: boolean): void {
    const before = this.#held
    this.#held = on ? before | cause : before & ~cause
    if (this.#isClosed || this.#held === before) return
    // Frames that were read already are handled, unless they must wait for an answer or for their turn.
    const waits = (this.#held & (Held.handshake | Held.waiting | Held.blocked | Paused.turn)) !== 0
    if (!waits && this.#reader.paused) this.#read(() => this.#reader.resume())
    else this.#reader.paused = waits
    if (this.#held === 0) {
      // Nothing was read for a while: the client's silence says nothing.
      this.#isActive = true
      this.#socket.resume()
    } else this.#socket.pause()
  }

  answered(bytes: number): void {
    this.#unread.add(bytes)
  }

  pauseReading(ms: number): void {
    this.#pause(Paused.slow, ms)
  }

  #pause(cause: number, ms: number): void {
    if ((this.#held & cause) !== 0) return
    this.hold(cause, true)
    this.#options.services.clock.after(ms, () => this.hold(cause, false))
  }

  /** Closes when the client has its confirms, and the answers to its commits. */
  sendAway(error: AmqpError): Promise<void> {
    const { session } = this
    this.hold(Paused.leaving, true)
    return afterAnswers(this.#options.services.clock, {
      isOwing: () => session.owesAnswers,
      close: () => {
        session.force(error)
        this.hold(Paused.leaving, false)
      },
    })
  }

  /** It has been told to go, or is about to be. */
  get isLeaving(): boolean {
    return this.session.state === 'closing' || (this.#held & Paused.leaving) !== 0
  }

  agreed(frameBytesMax: number, heartbeatSeconds: number): void {
    this.#reader.frameBytesMax = frameBytesMax
    this.#heartbeatMs = heartbeatSeconds * 1_000
  }

  /** Called about every second. */
  check(nowMs: number): void {
    if (this.#isClosed) return
    const { state } = this.session
    if (state !== 'running' && state !== 'closing' && nowMs - this.#beganAtMs > HANDSHAKE_MS) {
      this.session.finish()
      return
    }
    this.#unread.check()
    this.session.check(nowMs)
    this.#beat(nowMs)
  }

  /** Any traffic is as good as a heartbeat. [AMQP 0-9-1 section 4.2.7] */
  #beat(nowMs: number): void {
    if (this.#heartbeatMs === 0) return
    const { bytesWritten } = this.outbox
    if (bytesWritten !== this.#bytesWritten) {
      this.#bytesWritten = bytesWritten
      this.#writtenAtMs = nowMs
    } else if (nowMs - this.#writtenAtMs >= this.#heartbeatMs / 2) {
      this.outbox.slice(HEARTBEAT, 0, HEARTBEAT.length)
    }
    if (this.#isActive || this.#held !== 0) {
      this.#isActive = false
      this.#readAtMs = nowMs
    } else if (nowMs - this.#readAtMs > this.#heartbeatMs * 2) {
      const { log } = this.#options.services
      log.debug({ client: this.id }, 'a client has missed its heartbeats')
      this.session.finish()
    }
  }

  /** The kernel has taken what it did not take at once. */
  drained(): void {
    this.#unread.check()
    this.session.drained()
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.outbox.flush()
    this.outbox.close()
    const socket = this.#socket
    socket.resume()
    socket.end()
    this.#linger = setTimeout(() => socket.destroy(), LINGER_MS)
    this.#linger.unref()
    this.#options.onEnd()
  }

  /** The socket has ended. */
  lost(): void {
    if (this.#turns.isResting) {
      // A stream tells of its end even while it is paused, and the last frames may be messages.
      this.#options.services.clock.defer(() => this.lost())
      return
    }
    clearTimeout(this.#linger)
    this.session.finish()
    this.#socket.destroy()
  }
}
