/** One request of an HTTP/2 connection and its answer, each within its window (RFC 9113, sections 5.1 and 6.9). */
import {
  ERROR,
  FLAG,
  FRAME,
  type FrameHead,
  INT31_MAX,
  PAYLOAD_BYTES_MAX,
  WINDOW_BYTES,
  words,
} from './frames.ts'

export interface StreamListener {
  /** Called for every frame of data, which may be empty. Nothing writes to its bytes again. `isLast`: `ended` follows. */
  data(bytes: Buffer, isLast: boolean): void
  /** The client has sent all. */
  ended(): void
  /** The stream has ended before its answer did. */
  lost(): void
}

/** The connection as its streams see it. */
export interface Wire {
  /** Bytes of data that the client takes on the connection. */
  window: number
  /** The client's setting for the window of each stream. */
  streamWindow: number
  /** Bytes of all streams that wait for a window. */
  blockedBytes: number
  readonly blocked: Set<Http2Stream>
  send(head: FrameHead, payload: Buffer): void
  closed(stream: Http2Stream): void
}

export class Http2Stream {
  readonly id: number
  listener: StreamListener | undefined
  /** Bytes of data that the client may still send. */
  window = WINDOW_BYTES
  readonly #wire: Wire
  /** The window for sending, less the client's setting: a new setting then moves all windows without a loop. */
  #credit = 0
  readonly #unsent: Buffer[] = []
  #trailers: Buffer | undefined
  #hasRequestEnded = false
  #isClosed = false

  constructor(id: number, wire: Wire) {
    this.id = id
    this.#wire = wire
  }

  /** Begins the answer. The block must fit one frame. */
  respond(headers: Buffer): void {
    this.#send(FRAME.headers, FLAG.endHeaders, headers)
  }

  /** The bytes must not be changed any more. */
  write(bytes: Buffer): void {
    if (this.#isClosed) return
    this.#wire.blockedBytes += bytes.length
    const unsent = this.#unsent
    const last = unsent.at(-1)
    // Small pieces are joined: each costs more memory than it counts, and `shift` moves all of a long array.
    if (last !== undefined && last.length + bytes.length <= PAYLOAD_BYTES_MAX) {
      unsent[unsent.length - 1] = Buffer.concat([last, bytes])
    } else if (unsent.push(bytes) === 1) this.flush()
  }

  /** Ends the answer with this block, behind its data. */
  end(trailers: Buffer): void {
    this.#trailers = trailers
    if (this.#unsent.length === 0) this.flush()
  }

  /** Widens the window to `bytes`. */
  allow(bytes: number): void {
    if (bytes <= this.window || this.#hasRequestEnded) return
    this.#send(FRAME.windowUpdate, 0, words(bytes - this.window))
    this.window = bytes
  }

  /** A stream error (section 5.4.2). */
  reset(code: keyof typeof ERROR): void {
    this.#send(FRAME.reset, 0, words(ERROR[code]))
    this.lose()
  }

  /** Sends as much as the windows take. */
  flush(): void {
    const wire = this.#wire
    const unsent = this.#unsent
    for (let first = unsent[0]; first !== undefined; first = unsent[0]) {
      const room = Math.min(wire.window, wire.streamWindow + this.#credit, PAYLOAD_BYTES_MAX)
      if (room <= 0) {
        wire.blocked.add(this)
        return
      }
      const part = first.length <= room ? first : first.subarray(0, room)
      if (part === first) unsent.shift()
      else unsent[0] = first.subarray(room)
      wire.window -= part.length
      wire.blockedBytes -= part.length
      this.#credit -= part.length
      this.#send(FRAME.data, 0, part)
    }
    wire.blocked.delete(this)
    if (this.#trailers === undefined) return
    this.#send(FRAME.headers, FLAG.endHeaders | FLAG.endStream, this.#trailers)
    // The rest of the request is of no use (section 8.1).
    if (!this.#hasRequestEnded) this.#send(FRAME.reset, 0, words(ERROR.none))
    this.#close()
  }

  /** Takes a frame of data, which has cost `charged` bytes of the window with its padding. */
  take(bytes: Buffer, charged: number, isLast: boolean): void {
    this.window -= charged
    if (this.#hasRequestEnded) this.reset('streamClosed')
    else if (this.window < 0) this.reset('flowControl')
    else this.listener?.data(bytes, isLast)
    if (isLast) this.takeEnd()
  }

  takeEnd(): void {
    if (this.#isClosed) return
    if (this.#hasRequestEnded) {
      this.reset('streamClosed')
      return
    }
    this.#hasRequestEnded = true
    this.listener?.ended()
  }

  takeWindow(bytes: number): void {
    this.#credit += bytes
    if (bytes === 0) this.reset('protocol')
    else if (this.#wire.streamWindow + this.#credit > INT31_MAX) this.reset('flowControl')
  }

  /** The client has reset the stream, or the connection has ended. */
  lose(): void {
    if (this.#isClosed) return
    for (const { length } of this.#unsent.splice(0)) this.#wire.blockedBytes -= length
    this.#wire.blocked.delete(this)
    this.#close()
    this.listener?.lost()
  }

  #close(): void {
    this.#isClosed = true
    this.#wire.closed(this)
  }

  #send(type: number, flags: number, payload: Buffer): void {
    if (!this.#isClosed) this.#wire.send({ type, flags, id: this.id }, payload)
  }
}
