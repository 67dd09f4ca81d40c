/** gRPC over one HTTP/2 connection, by the document "gRPC over HTTP2". It knows no service. */
import type { Timer } from '../../../core/ports/clock.ts'
import {
  ARRIVAL_MS,
  COMMAND_BYTES_MAX,
  REQUEST_BYTES_AT_ONCE,
  STREAMS_MAX,
  UNSENT_BYTES_MAX,
} from '../limits.ts'
import { Http2Connection, type Http2Options } from './connection.ts'
import { WINDOW_BYTES } from './frames.ts'
import { encodeHeaders } from './hpack.ts'
import type { Http2Stream, StreamListener } from './stream.ts'

export const STATUS = {
  invalidArgument: 3,
  deadlineExceeded: 4,
  resourceExhausted: 8,
  unimplemented: 12,
  internal: 13,
  unauthenticated: 16,
} as const

export interface Failure {
  readonly status: keyof typeof STATUS
  readonly message: string
}

export interface ServerCall<Asked, Told> {
  readonly headers: ReadonlyMap<string, string>
  /** The one message of a method that takes no stream. */
  readonly request: Asked
  /** Aborted when the client has gone or its time is up. It is made on first use, which costs as much as a send. */
  readonly gone: AbortSignal
  /** For a method that takes a stream. `end` is called once, when no more will come for whatever reason. */
  listen(reader: Reader<Asked>): void
  /** A message that cannot be encoded fails the call. */
  write(told: Told): void
  /** Must be called, also when the client has gone: until then the call counts against the connection's limits. */
  end(failure?: Failure): void
}

interface Reader<Asked> {
  message(asked: Asked): void
  end(): void
}

/** A method as ts-proto defines it, with its handler. */
export interface Method<Asked = unknown, Told = unknown> {
  readonly requestStream: boolean
  readonly responseStream: boolean
  requestDeserialize(bytes: Buffer): Asked
  responseSerialize(told: Told): Buffer
  handle(call: ServerCall<Asked, Told>): void
}

export interface GrpcOptions extends Omit<Http2Options, 'onStream'> {
  /** By path. */
  readonly methods: ReadonlyMap<string, Method>
  /** Hears why a message is not given to a handler. The reason is one of a few texts, with nothing of the client's. */
  readonly onRefused: (reason: string) => void
}

/** A message begins with whether it is compressed, and its length. */
const PREFIX_BYTES = 5
const NO_BYTES: Buffer = Buffer.alloc(0)
const HEAD = { ':status': '200', 'content-type': 'application/grpc' }
const BEGUN = encodeHeaders(HEAD)
const DONE = encodeHeaders({ 'grpc-status': '0' })
const NO_GRPC = encodeHeaders({ ':status': '415' })
const UNREAD = 'the client does not read its answers'

export class GrpcConnection {
  readonly options: GrpcOptions
  readonly http2: Http2Connection
  /** Calls that have not ended. A client that resets its streams frees them, but not their handlers. */
  calls = 0
  /** Calls that have asked for a stream of answers, which has not begun. */
  readonly polls = new Set<Call>()
  /** Bytes of the messages that are larger than a first window, from their admission until their call is done with them. */
  #largeBytes = 0
  /** Calls whose large message waits for room, in order, with its bytes. */
  readonly #waiting = new Map<Call, number>()

  constructor(options: GrpcOptions) {
    this.options = options
    const onStream: Http2Options['onStream'] = (stream, headers) => {
      const isGrpc = headers.get('content-type')?.startsWith(HEAD['content-type'])
      if (!isGrpc || headers.get(':method') !== 'POST') stream.end(NO_GRPC)
      else if (this.calls >= STREAMS_MAX) stream.reset('refusedStream')
      else new Call(this, stream, headers).begin()
    }
    this.http2 = new Http2Connection({ ...options, onStream })
  }

  /** Admits the call when its message has room. Whole messages are admitted, so none waits for half of another. */
  wait(call: Call, bytes: number): void {
    this.#waiting.set(call, bytes)
    this.#admit()
  }

  release(call: Call, bytes: number): void {
    this.#largeBytes -= bytes
    if (this.#waiting.delete(call) || bytes > 0) this.#admit()
  }

  /**
   * A few bytes ask for megabytes, so polls end when too much is unsent. Their handlers hear of it before they write,
   * and give back what they have leased.
   */
  shed(): void {
    if (this.http2.unsentBytes <= UNSENT_BYTES_MAX) return
    for (const call of this.polls) call.refuse('resourceExhausted', UNREAD)
    this.polls.clear()
  }

  #admit(): void {
    for (const [call, bytes] of this.#waiting) {
      if (this.#largeBytes + bytes > REQUEST_BYTES_AT_ONCE) return
      this.#largeBytes += bytes
      this.#waiting.delete(call)
      call.admit(bytes)
    }
  }
}

class Call implements ServerCall<unknown, unknown>, StreamListener {
  readonly headers: ReadonlyMap<string, string>
  request: unknown
  readonly #connection: GrpcConnection
  readonly #stream: Http2Stream
  readonly #method: Method | undefined
  /** The bytes that are no whole message yet, or that wait for `listen`, are its first `#length`. */
  #bytes = NO_BYTES
  #length = 0
  /** Its part of the connection's room for large messages. */
  #heldBytes = 0
  #reader: Reader<unknown> | undefined
  #gone: AbortController | undefined
  #deadline: Timer | undefined
  /** Runs while a part of a message is kept. */
  #arrival: Timer | undefined
  #hasRequestEnded = false
  #isHandled = false
  #hasAnswerBegun = false
  /** The client has its status, or cannot be told any more. */
  #isOver = false
  #isCounted = true

  constructor(
    connection: GrpcConnection,
    stream: Http2Stream,
    headers: ReadonlyMap<string, string>,
  ) {
    this.headers = headers
    this.#connection = connection
    this.#stream = stream
    this.#method = connection.options.methods.get(headers.get(':path') ?? '')
  }

  get gone(): AbortSignal {
    this.#gone ??= new AbortController()
    if (this.#isOver) this.#gone.abort()
    return this.#gone.signal
  }

  begin(): void {
    this.#connection.calls++
    this.#stream.listener = this
    if (this.#method === undefined) {
      this.refuse('unimplemented', 'the service has no such method')
    } else if (this.#method.requestStream) this.#handle(this.#method)
  }

  data(bytes: Buffer, isLast: boolean): void {
    if (this.#isOver) return
    this.#append(bytes)
    this.#read()
    if (isLast || this.#isOver || this.#length === 0 || this.#arrival !== undefined) return
    // A view would keep a whole chunk of the socket in memory.
    this.#bytes = Buffer.from(this.#bytes.subarray(0, this.#length))
    const late = () => this.refuse('deadlineExceeded', 'the message does not arrive in time')
    this.#arrival = this.#connection.options.clock.after(ARRIVAL_MS, late)
  }

  ended(): void {
    this.#hasRequestEnded = true
    this.#read()
  }

  lost(): void {
    this.#isOver = true
    this.#abort()
  }

  listen(reader: Reader<unknown>): void {
    if (this.#isOver) reader.end()
    else this.#reader = reader
    this.#read()
  }

  /** Its large message has room now. */
  admit(bytes: number): void {
    this.#heldBytes = bytes
    this.#stream.allow(bytes - this.#length + 1)
  }

  write(told: unknown): void {
    if (this.#isOver) return
    let message: Buffer
    try {
      message = (this.#method as Method).responseSerialize(told)
    } catch (error) {
      this.#connection.options.onError(error)
      this.#fail({ status: 'internal', message: 'the answer cannot be encoded' })
      return
    }
    const bytes = Buffer.allocUnsafe(PREFIX_BYTES + message.length)
    bytes[0] = 0
    bytes.writeUInt32BE(message.length, 1)
    bytes.set(message, PREFIX_BYTES)
    if (!this.#hasAnswerBegun) this.#stream.respond(BEGUN)
    this.#hasAnswerBegun = true
    this.#stream.write(bytes)
    this.#connection.polls.delete(this)
    this.#connection.shed()
  }

  end(failure?: Failure): void {
    this.#answer(failure)
    this.#endReading()
    this.#finish()
  }

  #append(bytes: Buffer): void {
    const length = this.#length + bytes.length
    if (this.#length === 0) this.#bytes = bytes
    else {
      // Kept views would let each byte hold a whole chunk of the socket in memory.
      if (length > this.#bytes.length) {
        const room = Math.min(2 * length, Math.max(this.#heldBytes, WINDOW_BYTES))
        const grown = Buffer.allocUnsafe(Math.max(length, room))
        this.#bytes.copy(grown, 0, 0, this.#length)
        this.#bytes = grown
      }
      this.#bytes.set(bytes, this.#length)
    }
    this.#length = length
  }

  /** The size of the first message with its prefix, as far as it is known. */
  #wanted(): number {
    return PREFIX_BYTES + (this.#length < PREFIX_BYTES ? 0 : this.#bytes.readUInt32BE(1))
  }

  #read(): void {
    const method = this.#method as Method
    const isStream = method.requestStream
    if (this.#isOver || (isStream && this.#reader === undefined)) return
    while (isStream && this.#length >= this.#wanted()) {
      const asked = this.#take(method)
      if (asked === undefined) return
      this.#release()
      this.#reader?.message(asked)
      if (this.#isOver) return
    }
    const wanted = this.#wanted()
    if (wanted > PREFIX_BYTES + COMMAND_BYTES_MAX) {
      this.refuse('resourceExhausted', `a message has at most ${COMMAND_BYTES_MAX} bytes`)
    } else if (this.#length > wanted) this.refuse('internal', 'the method takes one message')
    else if (!this.#hasRequestEnded) this.#askFor(wanted)
    else if (this.#length !== (isStream ? 0 : wanted)) {
      this.refuse('internal', 'the request ends before its message')
    } else if (isStream) this.#endReading()
    else {
      this.request = this.#take(method)
      if (this.request !== undefined) this.#handle(method)
    }
  }

  /** The window keeps a byte to spare: without one, nghttp2 does not even send the end of a stream. */
  #askFor(wanted: number): void {
    const missing = wanted - this.#length
    if (wanted > WINDOW_BYTES && this.#heldBytes === 0) this.#connection.wait(this, wanted)
    else if (this.#stream.window <= missing) this.#stream.allow(Math.max(missing + 1, WINDOW_BYTES))
  }

  /** Decodes the first message, which is whole. Undefined: the call is refused. */
  #take(method: Method): unknown {
    this.#arrival?.cancel()
    this.#arrival = undefined
    const bytes = this.#bytes
    const end = this.#wanted()
    this.#bytes = end === this.#length ? NO_BYTES : bytes.subarray(end, this.#length)
    // A view would keep a large message in memory after its room is given back.
    if (end > WINDOW_BYTES) this.#bytes = Buffer.from(this.#bytes)
    this.#length -= end
    if (bytes[0] !== 0) return this.refuse('unimplemented', 'compressed calls are not taken')
    if (this.#connection.http2.unsentBytes > UNSENT_BYTES_MAX) {
      return this.refuse('resourceExhausted', UNREAD)
    }
    try {
      return method.requestDeserialize(bytes.subarray(PREFIX_BYTES, end))
    } catch (error) {
      const why = (error as Error).message
      return this.refuse('internal', `the message is not what the method takes: ${why}`)
    }
  }

  #handle(method: Method): void {
    this.#isHandled = true
    // Clients keep their own time. A handler that may wait for long is stopped too, in case its client has vanished.
    const ms = method.responseStream ? timeoutMs(this.headers.get('grpc-timeout')) : undefined
    if (ms !== undefined) {
      const late: Failure = { status: 'deadlineExceeded', message: 'the time of the call is up' }
      this.#deadline = this.#connection.options.clock.after(ms, () => this.#fail(late))
    }
    if (method.responseStream && !method.requestStream) this.#connection.polls.add(this)
    method.handle(this)
  }

  refuse(status: Failure['status'], message: string): undefined {
    this.#connection.options.onRefused(message)
    this.#fail({ status, message })
  }

  #fail(failure: Failure): void {
    this.#answer(failure)
    this.#abort()
  }

  #answer(failure: Failure | undefined): void {
    if (this.#isOver) return
    this.#isOver = true
    if (failure === undefined && this.#hasAnswerBegun) this.#stream.end(DONE)
    else
      this.#stream.end(
        encodeHeaders({ ...(!this.#hasAnswerBegun && HEAD), ...trailersOf(failure) }),
      )
  }

  #abort(): void {
    this.#gone?.abort()
    this.#endReading()
    if (!this.#isHandled) this.#finish()
  }

  #endReading(): void {
    const reader = this.#reader
    this.#reader = undefined
    reader?.end()
  }

  #finish(): void {
    if (!this.#isCounted) return
    this.#isCounted = false
    this.#connection.calls--
    this.#connection.polls.delete(this)
    this.#deadline?.cancel()
    this.#arrival?.cancel()
    this.#bytes = NO_BYTES
    this.#release()
  }

  #release(): void {
    const bytes = this.#heldBytes
    this.#heldBytes = 0
    this.#connection.release(this, bytes)
  }
}

/** Encoded, a text of this length still fits the one frame of its block. */
const MESSAGE_CHARACTERS_MAX = 512

function trailersOf(failure: Failure | undefined): Record<string, string> {
  if (failure === undefined) return { 'grpc-status': '0' }
  const text = Buffer.from(failure.message.slice(0, MESSAGE_CHARACTERS_MAX)).toString('latin1')
  const escaped = (character: string) => `%${Buffer.from(character, 'latin1').toString('hex')}`
  return {
    'grpc-status': String(STATUS[failure.status]),
    'grpc-message': text.replace(/[^ -$&-~]| $/g, escaped),
    'grpc-accept-encoding': 'identity',
  }
}

const UNIT_MS = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 }
/** The longest time of a timer. Java's client gives its telemetry 292 years. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1

/** Undefined: there is none, or it is as good as none. */
function timeoutMs(header = ''): number | undefined {
  const [, count, unit] = /^(\d{1,8})([HMSmun])$/.exec(header) ?? []
  const ms = Number(count) * UNIT_MS[unit as keyof typeof UNIT_MS]
  return ms <= TIMEOUT_MS_MAX ? ms : undefined
}
