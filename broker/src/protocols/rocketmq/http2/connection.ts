/**
 * The server's end of an HTTP/2 connection (RFC 9113), as much of it as gRPC uses: it pushes nothing, ignores
 * priorities, and does not compare a request with its `content-length`. Node's own makes a stream of Node and a native
 * object for each request, which cost more than storing a message.
 */
import type { Duplex } from 'node:stream'
import type { Clock, Timer } from '../../../core/ports/clock.ts'
import { Outbox } from '../../shared/outbox.ts'
import {
  ARRIVAL_MS,
  REQUEST_BYTES_AT_ONCE,
  REQUEST_OVERHEAD_BYTES,
  STREAMS_MAX,
  TURN_BYTES,
} from '../limits.ts'
import {
  ERROR,
  FLAG,
  FRAME,
  type FrameHead,
  HEAD_BYTES,
  Http2Error,
  INT31_MAX,
  PAYLOAD_BYTES_MAX,
  PREFACE,
  SETTING,
  WINDOW_BYTES,
  words,
} from './frames.ts'
import { HEADERS_BYTES_MAX, HeaderDecoder, requestOf } from './hpack.ts'
import { Http2Stream, type Wire } from './stream.ts'

export interface Http2Options {
  readonly socket: Duplex
  readonly clock: Clock
  /** The broker is short of memory, so the socket is read slowly. */
  readonly isOutOfMemory?: () => boolean
  /** Sets the stream's listener before it returns. */
  readonly onStream: (stream: Http2Stream, headers: ReadonlyMap<string, string>) => void
  /** An Http2Error is the client's fault, and any other the broker's. */
  readonly onError: (error: unknown) => void
}

/** The windows of the streams bound what a client sends, so that of the connection is wide and is filled up at once. */
const CONNECTION_WINDOW_BYTES = 16 * 1024 * 1024
/** The frames of one header block. */
const FRAGMENTS_MAX = 64
/** The longest time from GOAWAY to the end of the connection. */
const CLOSING_MS = 5_000
/** While the broker is short of memory, one chunk is read in this time. */
const SLOW_MS = 50
/** A payload up to this size is copied behind its head, so that the frames of a turn join into one piece. */
const COPIED_BYTES_MAX = 500
const NO_BYTES: Buffer = Buffer.alloc(0)
const DRAIN_PING = Buffer.from('draining')

const OWN_SETTINGS = Buffer.concat(
  [
    words(SETTING.maxConcurrentStreams, STREAMS_MAX),
    words(SETTING.maxHeaderListSize, HEADERS_BYTES_MAX),
    // The number of a setting has 16 bits.
  ].map((setting) => setting.subarray(2)),
)

export class Http2Connection implements Wire {
  window = WINDOW_BYTES
  streamWindow = WINDOW_BYTES
  blockedBytes = 0
  readonly blocked = new Set<Http2Stream>()
  readonly #options: Http2Options
  readonly #outbox: Outbox
  readonly #decoder = new HeaderDecoder()
  readonly #streams = new Map<number, Http2Stream>()
  #awaited: 'preface' | 'settings' | 'frames' | 'nothing' = 'preface'
  /** The beginning of a frame. */
  #rest = NO_BYTES
  /** A header block whose last frame has not come. */
  #block: { readonly head: FrameHead; readonly fragments: Buffer[] } | undefined
  #lastId = 0
  /** The last stream that is served; lowered by a drain. */
  #lastServedId = INT31_MAX
  /** Bytes of data that have come since the connection's window was filled up. */
  #takenBytes = 0
  #hasWindowGrown = false
  /** Bytes of the frames since the connection last let others go first. */
  #turnBytes = 0
  readonly #greeting: Timer
  #closing: Timer | undefined

  constructor(options: Http2Options) {
    this.#options = options
    const { socket, clock } = options
    this.#greeting = clock.after(ARRIVAL_MS, () => socket.destroy())
    this.#outbox = new Outbox(socket)
    this.#control(FRAME.settings, OWN_SETTINGS)
    this.#control(FRAME.windowUpdate, words(CONNECTION_WINDOW_BYTES - WINDOW_BYTES))
    socket.on('data', (chunk: Buffer) => this.#take(chunk))
    socket.on('error', () => socket.destroy())
    socket.once('close', () => {
      this.#stop()
      this.#greeting.cancel()
      this.#closing?.cancel()
    })
    socket.resume()
  }

  /** Bytes that wait for a window or for the socket. */
  get unsentBytes(): number {
    return this.blockedBytes + this.#outbox.pendingBytes
  }

  /**
   * Tells the client to open another connection, and ends this one with its last answer, or after 5 s. Requests that
   * are on their way are served: the answer to a ping shows that no more will come (section 6.8).
   */
  drain(): void {
    if (this.#closing !== undefined) return
    this.#goAway(INT31_MAX, ERROR.none)
    this.#control(FRAME.ping, DRAIN_PING)
  }

  send({ type, flags, id }: FrameHead, payload: Buffer): void {
    if (this.#awaited === 'nothing') return
    const { length } = payload
    const isCopied = length <= COPIED_BYTES_MAX
    const { buffer, at } = this.#outbox.reserve(HEAD_BYTES + (isCopied ? length : 0))
    buffer.writeUInt32BE(length * 256 + type, at)
    buffer[at + 4] = flags
    buffer.writeUInt32BE(id, at + 5)
    if (isCopied) buffer.set(payload, at + HEAD_BYTES)
    else this.#outbox.slice(payload, 0, length)
  }

  closed({ id }: Http2Stream): void {
    this.#streams.delete(id)
    this.#endIfDrained()
  }

  #take(chunk: Buffer): void {
    if (this.#awaited === 'nothing') return
    const { onError } = this.#options
    try {
      const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
      const end = this.#read(bytes)
      this.#rest = end === bytes.length ? NO_BYTES : bytes.subarray(end)
    } catch (error) {
      onError(error)
      const lastId = Math.min(this.#lastId, this.#lastServedId)
      if (error instanceof Http2Error) this.#goAway(lastId, error.code, error.message)
      else this.#goAway(lastId, ERROR.internal)
      this.#stop()
    }
    if (this.#hasWindowGrown) this.#flushBlocked()
    this.#holdBack()
  }

  #holdBack(): void {
    const { socket, clock, isOutOfMemory } = this.#options
    const resume = (): void => void socket.resume()
    // Pings and settings are answered without a window, so a client that does not read must not be read either.
    if (socket.writableLength > REQUEST_BYTES_AT_ONCE) socket.once('drain', resume)
    else if (isOutOfMemory?.() === true) clock.after(SLOW_MS, resume)
    // Node reads up to 2 MiB of one socket in a turn, which may open and reset 80,000 streams.
    else if (this.#turnBytes >= TURN_BYTES) clock.defer(resume)
    else return
    this.#turnBytes = 0
    socket.pause()
  }

  /** Handles the whole frames, and returns where they end. */
  #read(bytes: Buffer): number {
    let at = 0
    if (this.#awaited === 'preface') {
      const begun = bytes.subarray(0, PREFACE.length)
      check(begun.equals(PREFACE.subarray(0, begun.length)), 'the client does not speak HTTP/2')
      if (begun.length < PREFACE.length) return 0
      at = PREFACE.length
      this.#awaited = 'settings'
    }
    while (bytes.length - at >= HEAD_BYTES && this.#awaited !== 'nothing') {
      const length = bytes.readUInt32BE(at) >>> 8
      checkSize(length <= PAYLOAD_BYTES_MAX)
      const end = at + HEAD_BYTES + length
      if (end > bytes.length) break
      const id = bytes.readUInt32BE(at + 5) & INT31_MAX
      const head = { type: bytes[at + 3] as number, flags: bytes[at + 4] as number, id }
      this.#frame(head, bytes.subarray(at + HEAD_BYTES, end))
      this.#turnBytes += length + REQUEST_OVERHEAD_BYTES
      at = end
    }
    return at
  }

  #frame(head: FrameHead, payload: Buffer): void {
    const { type, id } = head
    if (this.#awaited === 'settings') {
      check(type === FRAME.settings, 'the first frame must be SETTINGS')
      this.#awaited = 'frames'
      this.#greeting.cancel()
    }
    const continued = type === FRAME.continuation ? id : undefined
    check(continued === this.#block?.head.id, 'the frames of a header block must follow each other')
    if (type === FRAME.data) this.#data(head, payload)
    else if (type === FRAME.headers || type === FRAME.continuation) this.#headers(head, payload)
    else if (type === FRAME.windowUpdate) this.#windowUpdate(id, payload)
    else if (type === FRAME.reset) {
      checkSize(payload.length === 4)
      this.#stream(id)?.lose()
    } else if (type === FRAME.priority) {
      check(id !== 0, 'a priority needs a stream')
      checkSize(payload.length === 5)
    } else if (type === FRAME.settings || type === FRAME.ping || type === FRAME.goAway) {
      check(id === 0, `a frame of type ${type} must have no stream`)
      // A client that says GOAWAY closes the connection by itself.
      if (type === FRAME.settings) this.#settings(head, payload)
      else if (type === FRAME.ping) this.#ping(head, payload)
    } else check(type !== FRAME.pushPromise, 'a client must not push')
  }

  /** Undefined: the stream is closed, and the client may not have heard of it yet (section 5.1). */
  #stream(id: number): Http2Stream | undefined {
    check(id % 2 === 1 && id <= this.#lastId, 'the frame is of a stream that was never opened')
    return this.#streams.get(id)
  }

  #data({ id, flags }: FrameHead, payload: Buffer): void {
    const stream = this.#stream(id)
    const bytes = contentOf(payload, flags, 0)
    this.#takenBytes += payload.length
    if (this.#takenBytes > CONNECTION_WINDOW_BYTES / 2) {
      this.#control(FRAME.windowUpdate, words(this.#takenBytes))
      this.#takenBytes = 0
    }
    stream?.take(bytes, payload.length, (flags & FLAG.endStream) !== 0)
  }

  #headers(head: FrameHead, payload: Buffer): void {
    const { flags } = head
    const block = this.#block ?? { head, fragments: [] }
    const { fragments } = block
    const isFirst = block.head === head
    fragments.push(isFirst ? contentOf(payload, flags, flags & FLAG.priority ? 5 : 0) : payload)
    const bytes = fragments.reduce((sum, { length }) => sum + length, 0)
    if (fragments.length > FRAGMENTS_MAX || bytes > HEADERS_BYTES_MAX) {
      throw new Http2Error('enhanceYourCalm', 'too many headers')
    }
    this.#block = flags & FLAG.endHeaders ? undefined : block
    if (this.#block !== undefined) return
    const fields = this.#decoder.decode(
      isFirst ? (fragments[0] as Buffer) : Buffer.concat(fragments),
    )
    const { id } = block.head
    const isLast = (block.head.flags & FLAG.endStream) !== 0
    if (id > this.#lastId) {
      this.#open(id, requestOf(fields), isLast)
      return
    }
    const stream = this.#stream(id)
    const areTrailers = isLast && !fields.some(({ name }) => name.startsWith(':'))
    check(areTrailers || stream !== undefined, 'the id of a new stream must be the highest')
    if (areTrailers) stream?.takeEnd()
    else stream?.reset('protocol')
  }

  #open(id: number, headers: Map<string, string> | undefined, isLast: boolean): void {
    check(id % 2 === 1, 'the streams of a client have odd ids')
    this.#lastId = id
    const stream = new Http2Stream(id, this)
    if (headers === undefined) stream.reset('protocol')
    else if (id > this.#lastServedId || this.#streams.size >= STREAMS_MAX) {
      stream.reset('refusedStream')
    } else {
      this.#streams.set(id, stream)
      this.#options.onStream(stream, headers)
      if (isLast) stream.takeEnd()
    }
  }

  #windowUpdate(id: number, payload: Buffer): void {
    checkSize(payload.length === 4)
    const bytes = payload.readUInt32BE(0) & INT31_MAX
    this.#hasWindowGrown = true
    if (id !== 0) {
      this.#stream(id)?.takeWindow(bytes)
      return
    }
    check(bytes > 0, 'a window cannot grow by 0')
    this.window += bytes
    checkWindow(this.window)
  }

  #settings({ flags }: FrameHead, payload: Buffer): void {
    checkSize(flags & FLAG.ack ? payload.length === 0 : payload.length % 6 === 0)
    if (flags & FLAG.ack) return
    for (let at = 0; at < payload.length; at += 6) {
      const setting = payload.readUInt16BE(at)
      const value = payload.readUInt32BE(at + 2)
      if (setting === SETTING.enablePush) check(value <= 1, 'ENABLE_PUSH must be 0 or 1')
      else if (setting === SETTING.maxFrameSize) {
        check(value >= PAYLOAD_BYTES_MAX && value < 2 ** 24, 'MAX_FRAME_SIZE is out of range')
      } else if (setting === SETTING.initialWindowSize) {
        checkWindow(value)
        this.streamWindow = value
        this.#hasWindowGrown = true
      }
    }
    this.#control(FRAME.settings, NO_BYTES, FLAG.ack)
  }

  #ping({ flags }: FrameHead, payload: Buffer): void {
    checkSize(payload.length === 8)
    if (!(flags & FLAG.ack)) this.#control(FRAME.ping, payload, FLAG.ack)
    else if (this.#closing !== undefined && this.#lastServedId === INT31_MAX) {
      this.#lastServedId = this.#lastId
      this.#goAway(this.#lastId, ERROR.none)
      this.#endIfDrained()
    }
  }

  /** Runs once for a chunk, since a loop for each frame would let a client buy much work with few bytes. */
  #flushBlocked(): void {
    this.#hasWindowGrown = false
    for (const stream of this.blocked) {
      if (this.window <= 0) return
      stream.flush()
    }
  }

  #control(type: number, payload: Buffer, flags = 0): void {
    this.send({ type, flags, id: 0 }, payload)
  }

  #goAway(lastId: number, code: number, reason = ''): void {
    const { clock, socket } = this.#options
    this.#control(FRAME.goAway, Buffer.concat([words(lastId, code), Buffer.from(reason)]))
    this.#closing ??= clock.after(CLOSING_MS, () => socket.destroy())
  }

  #endIfDrained(): void {
    if (this.#lastServedId < INT31_MAX && this.#streams.size === 0) this.#stop()
  }

  /** The socket is only ended: closing it with unread bytes would cost the client the last frames. */
  #stop(): void {
    if (this.#awaited === 'nothing') return
    this.#awaited = 'nothing'
    this.#outbox.flush()
    this.#options.socket.end()
    for (const stream of this.#streams.values()) stream.lose()
  }
}

/** Returns the payload without its padding, and without `skipped` bytes at its beginning (sections 6.1 and 6.2). */
function contentOf(payload: Buffer, flags: number, skipped: number): Buffer {
  const isPadded = (flags & FLAG.padded) !== 0
  const start = skipped + (isPadded ? 1 : 0)
  if (start === 0) return payload
  const end = payload.length - (isPadded ? (payload[0] ?? 0) : 0)
  check(start <= end, 'the padding is longer than its frame')
  return payload.subarray(start, end)
}

function check(isRight: boolean, rule: string): void {
  if (!isRight) throw new Http2Error('protocol', rule)
}

function checkSize(isRight: boolean): void {
  if (!isRight) throw new Http2Error('frameSize', 'a frame has a wrong size')
}

function checkWindow(bytes: number): void {
  if (bytes > INT31_MAX) throw new Http2Error('flowControl', 'a window is too large')
}
