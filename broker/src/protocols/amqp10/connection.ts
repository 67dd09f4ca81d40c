/** The only file of AMQP 1.0 that touches a socket: bytes in, back-pressure, bytes out, heartbeats, close. */
import type { Duplex } from 'node:stream'
import { BareSocket, type Taker } from '@robust/proto/node-internals'
import type { Timer } from '../../core/ports/clock.ts'
import type { Arrival } from '../shared/hand-over.ts'
import { afterAnswers } from '../shared/last-answers.ts'
import { Outbox } from '../shared/outbox.ts'
import { Turns, UnreadAnswers } from '../shared/pacing.ts'
import type { ConnectedClient } from '../shared/protocol-server.ts'
import { FrameReader } from './codec/frame-reader.ts'
import { Endpoint, type Transport } from './endpoint.ts'
import type { Amqp10Error } from './errors.ts'
import { ClientIdentity } from './identity.ts'
import {
  CONTAINER_WAIT_MS,
  FRAME_BYTES_MAX,
  HANDSHAKE_MS,
  IDLE_MS,
  LINGER_MS,
  MEMORY_WAIT_MS,
  PENDING_BYTES_MAX,
  TURN_MS,
  UNREAD_BYTES_MAX,
} from './limits.ts'
import type { Amqp10Services } from './services.ts'

export interface ConnectionOptions {
  readonly arrival: Arrival
  readonly services: Amqp10Services
  readonly onEnd: () => void
}

/** A frame without a body, which says only that we are there. [AMQP 1.0 section 2.4.5] */
const EMPTY_FRAME = Buffer.of(0, 0, 0, 8, 2, 0, 0, 0)

/** Why it is not read. */
const Paused = { answer: 1, slow: 2, memory: 4, leaving: 8, turn: 16, unread: 32 } as const

export class Amqp10Connection implements Transport, Taker {
  readonly id: string
  readonly outbox: Outbox
  readonly endpoint: Endpoint
  readonly #options: ConnectionOptions
  readonly #socket: Duplex | BareSocket
  readonly #reader: FrameReader
  readonly #turns: Turns
  readonly #unread: UnreadAnswers
  readonly #beganAtMs: number
  readonly #connectedAtMs: number
  #held = 0
  /** Messages that the client's rate was charged with. */
  #messagesSpent = 0
  #isUnreadable = false
  /** The client wants to hear of us in this time. */
  #heartbeatMs = 0
  #readAtMs: number
  #heartbeat: Timer | undefined
  #isActive = false
  #isClosed = false
  #linger: NodeJS.Timeout | undefined
  bytesRead = 0

  constructor(options: ConnectionOptions) {
    const { arrival, services } = options
    const { peer, listenerName } = arrival
    const { clock, doors } = services
    this.#options = options
    this.#socket = peer.bare ?? peer.stream
    this.id = `amqp-${peer.address}:${peer.port}`
    this.#beganAtMs = clock.nowMs()
    this.#readAtMs = this.#beganAtMs
    this.#connectedAtMs = clock.wallMs()
    this.outbox = new Outbox(this.#socket)
    this.#turns = new Turns({ clock, turnMs: TURN_MS, rest: (on) => this.#wait(Paused.turn, on) })
    this.#unread = new UnreadAnswers({
      outbox: this.outbox,
      behindBytes: PENDING_BYTES_MAX,
      bytesMax: UNREAD_BYTES_MAX,
      hold: (on) => this.#hold(Paused.unread, on),
    })
    const identity = new ClientIdentity({ ...doors, id: this.id, listenerName, peer })
    this.endpoint = new Endpoint(this.id, { services, transport: this, identity, listenerName })
    this.#reader = new FrameReader(FRAME_BYTES_MAX, {
      header: (bytes) => this.endpoint.header(bytes),
      frame: (view) => {
        this.endpoint.frame(view)
        this.#turns.frame()
      },
    })
  }

  /** Takes what the client has said already, and what comes. */
  start(): void {
    const socket = this.#socket
    if (socket instanceof BareSocket) socket.passTo(this)
    else {
      socket.on('data', (chunk: Buffer) => this.take(chunk))
      socket.on('drain', () => this.drained())
      for (const event of ['error', 'close', 'end']) socket.on(event, () => this.lost())
    }
    this.take(this.#options.arrival.begun)
  }

  get client(): ConnectedClient {
    const { peer, listenerName } = this.#options.arrival
    const { user, tenant, containerId, messagesIn, messagesOut } = this.endpoint
    return {
      clientId: this.id,
      user,
      tenant,
      protocol: `AMQP 1.0 (${containerId})`,
      remote: `${peer.address}:${peer.port}`,
      entrance: listenerName,
      connectedAtMs: this.#connectedAtMs,
      keepAliveSeconds: Math.round(this.#heartbeatMs / 1_000),
      expirySeconds: 0,
      subscriptions: [],
      messagesIn,
      messagesOut,
      dropped: 0,
    }
  }

  take(chunk: Buffer): void {
    if (this.#isClosed) return
    this.bytesRead += chunk.length
    this.#isActive = true
    this.#read(() => this.#reader.push(chunk))
    const { admission } = this.#options.services.doors
    const messages = this.endpoint.messagesIn - this.#messagesSpent
    this.#messagesSpent += messages
    const owedMs = this.endpoint.identity.spend({ messages, bytes: chunk.length })
    if (messages === 0) return
    if (owedMs > 0) this.pauseReading(owedMs)
    if (admission.isOutOfMemory) this.#pause(Paused.memory, MEMORY_WAIT_MS)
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
      this.endpoint.fail(error)
    }
  }

  expectHeader(): void {
    this.#reader.expectsHeader = true
  }

  wait(on: boolean): void {
    this.#wait(Paused.answer, on)
  }

  /** Frames that were read already wait too. */
  #wait(cause: number, on: boolean): void {
    this.#hold(cause, on)
    if ((this.#held & (Paused.answer | Paused.turn)) !== 0) this.#reader.paused = true
    else this.#read(() => this.#reader.resume())
  }

  answered(bytes: number): void {
    this.#unread.add(bytes)
  }

  pauseReading(ms: number): void {
    this.#pause(Paused.slow, ms)
  }

  #pause(cause: number, ms: number): void {
    if ((this.#held & cause) !== 0) return
    this.#hold(cause, true)
    this.#options.services.clock.after(ms, () => this.#hold(cause, false))
  }

  #hold(cause: number, on: boolean): void {
    this.#held = on ? this.#held | cause : this.#held & ~cause
    if (this.#isClosed) return
    if (this.#held !== 0) this.#socket.pause()
    else {
      // Nothing was read for a while: the client's silence says nothing.
      this.#isActive = true
      this.#socket.resume()
    }
  }

  /**
   * Closes when the client has heard what became of its messages and commits. Qpid JMS would send the former again, and
   * says that the latter were rolled back.
   */
  sendAway(error: Amqp10Error): Promise<void> {
    const { endpoint } = this
    this.#hold(Paused.leaving, true)
    return afterAnswers(this.#options.services.clock, {
      isOwing: () => endpoint.state === 'open' && endpoint.owesAnswers,
      close: () => {
        endpoint.close(error)
        this.#hold(Paused.leaving, false)
      },
    })
  }

  /** It has been told to go, or is about to be. */
  get isLeaving(): boolean {
    return this.endpoint.state === 'closing' || (this.#held & Paused.leaving) !== 0
  }

  agreed(heartbeatMs: number): void {
    this.#heartbeatMs = heartbeatMs
    if (heartbeatMs > 0) this.#beatLater()
  }

  /** Clients may ask for less than the second between two checks. [AMQP 1.0 section 2.4.5] */
  #beatLater(): void {
    const { clock } = this.#options.services
    this.#heartbeat = clock.after(Math.min(this.#heartbeatMs / 2, IDLE_MS), () => {
      if (this.endpoint.state !== 'opening') this.outbox.slice(EMPTY_FRAME, 0, EMPTY_FRAME.length)
      this.#beatLater()
    })
  }

  /** Called about every second. */
  check(nowMs: number): void {
    if (this.#isClosed) return
    const { state, containerId } = this.endpoint
    const isShakingHands = state !== 'open' && state !== 'closing'
    // A client that has said its id may be waiting for us.
    const allowedMs = HANDSHAKE_MS + (containerId === '' ? 0 : CONTAINER_WAIT_MS)
    if (isShakingHands && nowMs - this.#beganAtMs > allowedMs) {
      this.endpoint.finish()
      return
    }
    this.#unread.check()
    this.endpoint.check()
    this.#listen(nowMs)
  }

  /** Any traffic is as good as a heartbeat. [AMQP 1.0 section 2.4.5] */
  #listen(nowMs: number): void {
    if (this.#isActive || this.#held !== 0) {
      this.#isActive = false
      this.#readAtMs = nowMs
    } else if (nowMs - this.#readAtMs > IDLE_MS) {
      const { log } = this.#options.services
      log.debug({ client: this.id }, 'a client has missed its heartbeats')
      this.endpoint.finish()
    }
  }

  /** The kernel has taken what it did not take at once. */
  drained(): void {
    this.#unread.check()
    this.endpoint.drained()
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#heartbeat?.cancel()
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
    this.endpoint.finish()
    this.#socket.destroy()
  }
}
