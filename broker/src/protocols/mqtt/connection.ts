/** The only file of MQTT that touches a socket: bytes in, back-pressure, bytes out, keep-alive, close. */
import type { Duplex } from 'node:stream'
import { BareSocket, type Taker } from '@robust/proto/node-internals'
import type { Timer } from '../../core/ports/clock.ts'
import { afterAnswers } from '../shared/last-answers.ts'
import { Outbox } from '../shared/outbox.ts'
import { UnreadAnswers } from '../shared/pacing.ts'
import { MqttError } from './codec/mqtt-error.ts'
import { PacketReader } from './codec/packet-reader.ts'
import { CONNECT_TIMEOUT_MS, LINGER_MS, PENDING_BYTES_USUAL, UNREAD_BYTES_MAX } from './limits.ts'
import type { MqttPeer } from './listeners.ts'
import { ReasonCode } from './packets.ts'
import { type CloseOptions, MqttSession, type SessionServices, type Transport } from './session.ts'

/** Services that the connections of a server share. */
export interface ConnectionOptions {
  readonly services: SessionServices
  readonly onEnd: (connection: MqttConnection) => void
  /** A client has begun to speak HTTP: the connection is no MQTT connection any more. */
  readonly onHttp: (peer: MqttPeer, begun: Buffer) => void
}

/** No MQTT packet that may come first begins with a `G`, and every WebSocket handshake does. */
const HTTP_GET = 0x47

/** Reasons not to read a client. */
const Held = { protocol: 1, rate: 2, order: 4, leaving: 8, unread: 16 } as const

const CONNECTION = Symbol('connection')
const ENDS = ['error', 'close', 'end'] as const

type OwnedSocket = Duplex & { [CONNECTION]?: MqttConnection }

// Functions of all sockets, called as methods of theirs: a closure for each would be a part of what an idle one takes.

function onData(this: OwnedSocket, chunk: Buffer): void {
  this[CONNECTION]?.take(chunk)
}

function onLost(this: OwnedSocket): void {
  this[CONNECTION]?.lost()
}

export class MqttConnection implements Transport, Taker {
  readonly outbox: Outbox
  readonly peer: MqttPeer
  readonly packetBytesMax: number
  readonly session: MqttSession
  readonly #socket: Duplex | BareSocket
  readonly #reader: PacketReader
  readonly #options: ConnectionOptions
  readonly #mayBeHttp: boolean
  #keepAliveMs = CONNECT_TIMEOUT_MS
  #activeAtMs: number
  /** Why it is not read, as bits. */
  #held = 0
  #wait: Timer | undefined
  /** Only a client that has been behind has it. */
  #unread: UnreadAnswers | undefined
  #bytesPaid = 0
  #messagesPaid = 0
  /** Something has arrived since the last check. */
  #active = false
  /** Bytes that had been written when a check found the client at rest; -1: it did not. */
  #atRestAfter = -1
  #resting = false
  #bytesRead = 0
  #closed = false
  #isLost = false
  #linger: NodeJS.Timeout | undefined
  /** Among those of its server. */
  place = -1

  constructor(peer: MqttPeer, mayBeHttp: boolean, options: ConnectionOptions) {
    const socket = peer.bare ?? peer.stream
    const { services } = options
    this.#socket = socket
    this.#options = options
    this.#mayBeHttp = mayBeHttp
    this.#activeAtMs = services.clock.nowMs()
    this.outbox = new Outbox(socket, services.totals)
    this.peer = peer
    this.packetBytesMax = services.packetBytesMax()
    this.#reader = new PacketReader({ packetBytesMax: this.packetBytesMax })
    this.session = new MqttSession(this, services)
    if (socket instanceof BareSocket) socket.start(this)
    else this.#listen(socket)
  }

  #listen(stream: OwnedSocket): void {
    stream[CONNECTION] = this
    stream.on('data', onData)
    for (const event of ENDS) stream.on(event, onLost)
  }

  get remote(): string {
    return `${this.peer.address}:${this.peer.port}`
  }

  setReading(reading: boolean): void {
    this.#hold(Held.protocol, !reading)
  }

  setOrdering(on: boolean): void {
    this.#reader.isOrdering = on
    if (on) return
    this.#hold(Held.order, false)
    if (this.#isLost) this.lost()
  }

  waitForOrder(): void {
    this.#hold(Held.order, true)
  }

  countAnswer(bytes: number): void {
    if (this.outbox.pendingBytes <= PENDING_BYTES_USUAL) return
    this.#unread ??= this.#newUnread()
    this.#unread.add(bytes)
  }

  #newUnread(): UnreadAnswers {
    return new UnreadAnswers({
      outbox: this.outbox,
      behindBytes: PENDING_BYTES_USUAL,
      bytesMax: UNREAD_BYTES_MAX,
      hold: (on) => this.#hold(Held.unread, on),
    })
  }

  /** Reads when nothing holds it back any more. */
  #hold(cause: number, on: boolean): void {
    const before = this.#held
    this.#held = on ? before | cause : before & ~cause
    if (this.#closed || this.#held === before) return
    if (this.#held !== 0) {
      this.#reader.paused = true
      this.#socket.pause()
      return
    }
    this.#reader.paused = false
    try {
      this.#reader.resume(this.session)
    } catch (error) {
      this.#unreadable(error)
    }
    this.#holdOrder()
    // Nothing was read for a while: the client's silence says nothing.
    this.#active = true
    if (!this.#reader.paused && !this.#resting) this.#socket.resume()
  }

  pauseReading(ms: number): void {
    if (this.#resting) return
    this.#resting = true
    this.#socket.pause()
    this.#options.services.clock.after(ms, () => {
      this.#resting = false
      this.#active = true
      if (!this.#reader.paused) this.#socket.resume()
    })
  }

  setKeepAlive(seconds: number): void {
    // One and a half times what the client promised. [MQTT-3.1.2-22]
    this.#keepAliveMs = seconds * 1500
    this.#active = true
  }

  #checkKeepAlive(nowMs: number): void {
    // Before it is connected a client has so long in all: bytes that dribble in win it no time.
    if (this.#active && this.session.state === 'connected') {
      this.#active = false
      this.#activeAtMs = nowMs
      return
    }
    if (this.#keepAliveMs === 0 || nowMs - this.#activeAtMs <= this.#keepAliveMs) return
    // Nothing is read while the broker holds the client back, so its silence says nothing.
    if (this.#reader.paused || this.#resting) return
    const reasonCode = ReasonCode.keepAliveTimeout
    this.session.close({ reasonCode, reason: 'keep-alive timed out', publishWill: true })
  }

  /** Called about every second. Most clients are idle, and each object of theirs that is looked at misses the cache. */
  check(nowMs: number): void {
    const { session, outbox } = this
    if (this.#active || outbox.bytesWritten !== this.#atRestAfter) {
      session.checkPace(nowMs)
      this.#atRestAfter = session.connected?.isAtRest === true ? outbox.bytesWritten : -1
    }
    this.#unread?.check()
    this.#checkKeepAlive(nowMs)
  }

  /** Closes when the client's messages are acknowledged. */
  sendAway(options: CloseOptions): Promise<void> {
    const { session } = this
    this.#hold(Held.leaving, true)
    return afterAnswers(this.#options.services.clock, {
      isOwing: () => session.connected?.owesAnswers === true,
      close: () => session.close(options),
    })
  }

  get isLeaving(): boolean {
    return (this.#held & Held.leaving) !== 0
  }

  close(isGone: boolean): void {
    if (this.#closed) return
    this.#closed = true
    this.#wait?.cancel()
    this.outbox.flush()
    this.outbox.close()
    const socket = this.#socket
    // Last words to a TLS or WebSocket client come after the bytes.
    if (isGone && socket instanceof BareSocket && socket.writableLength === 0) socket.destroy()
    else {
      socket.resume()
      socket.end()
      this.#linger = setTimeout(() => socket.destroy(), LINGER_MS)
      this.#linger.unref()
    }
    this.#options.onEnd(this)
  }

  /** Takes bytes that came. */
  take(chunk: Buffer): void {
    if (this.#closed) return
    if (this.#bytesRead === 0 && chunk[0] === HTTP_GET && this.#mayBeHttp) {
      this.#handOver(chunk)
      return
    }
    this.#bytesRead += chunk.length
    this.#options.services.totals.bytesIn += chunk.length
    this.#active = true
    this.#unread?.check()
    try {
      this.#reader.push(chunk, this.session)
    } catch (error) {
      this.#unreadable(error)
    }
    this.#holdOrder()
    this.#pay()
  }

  #holdOrder(): void {
    if (this.#reader.isOrdering && this.#reader.paused) this.waitForOrder()
  }

  /**
   * Pauses a client that sends faster than it may, or while the broker is short of memory, and reads it again after a
   * while.
   */
  #pay(): void {
    const { session } = this
    const bytes = this.#bytesRead - this.#bytesPaid
    const messages = session.published - this.#messagesPaid
    this.#bytesPaid = this.#bytesRead
    this.#messagesPaid = session.published
    const waitMs = session.spend({ messages, bytes })
    if (waitMs === 0 || this.#closed) return
    this.#hold(Held.rate, true)
    this.#wait ??= this.#options.services.clock.after(waitMs, () => {
      this.#wait = undefined
      this.#hold(Held.rate, false)
    })
  }

  #handOver(chunk: Buffer): void {
    const socket = this.#socket
    this.#closed = true
    this.outbox.close()
    if (!(socket instanceof BareSocket)) {
      socket.off('data', onData)
      for (const event of ENDS) socket.off(event, onLost)
    }
    this.#options.onEnd(this)
    this.#options.onHttp(this.peer, chunk)
  }

  #unreadable(error: unknown): void {
    // The version is known as soon as CONNECT has been looked at, even if it is refused.
    if (this.session.state === 'waiting') this.session.version = this.#reader.version
    if (error instanceof MqttError) this.session.violated(error)
    else this.session.failed(error)
  }

  /** The socket has ended. */
  lost(): void {
    // The client may have said goodbye, behind something that is not done yet.
    this.#isLost = true
    if (!this.#closed && this.#reader.isOrdering && this.#reader.bufferedBytes > 0) return
    clearTimeout(this.#linger)
    if (this.#closed) {
      this.#socket.destroy()
      return
    }
    this.session.close({
      reasonCode: ReasonCode.unspecifiedError,
      reason: 'the socket was closed',
      publishWill: true,
      silent: true,
    })
    this.#socket.destroy()
  }
}
