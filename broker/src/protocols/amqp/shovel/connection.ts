/** A connection to a broker that speaks AMQP 0-9-1, from its socket to connection.open-ok. [AMQP 0-9-1 section 2.2.4] */
import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { Clock, Timer } from '../../../core/ports/clock.ts'
import { HEARTBEAT } from '../codec/content.ts'
import { text } from '../codec/field-table.ts'
import { FrameReader, type FrameView, type TakeFrame } from '../codec/frame-reader.ts'
import { decodeMethod, encodeMethod } from '../codec/methods.ts'
import { OUR_HEADER } from '../codec/protocol-header.ts'
import { FRAME_BYTES_MAX, FRAME_BYTES_MIN } from '../limits.ts'
import { plainOf } from '../mapping.ts'
import { type Field, FrameType, type Method, type MethodOf } from '../packets.ts'
import type { RemoteBroker } from './definition.ts'
import type { Link } from './link.ts'

export interface RemoteLinkOptions {
  readonly broker: RemoteBroker
  readonly virtualHost: string
  readonly clock: Clock
  readonly take: TakeFrame
}

const OPEN_MS = 10_000
const HEARTBEAT_SECONDS = 10
const CONNECTION = 0
const CAPABILITIES = ['publisher_confirms', 'basic.nack', 'consumer_cancel_notify']

export class RemoteLink implements Link {
  readonly ended: Promise<string>
  frameBytesMax = FRAME_BYTES_MAX
  clusterName = ''
  readonly #options: RemoteLinkOptions
  readonly #socket: Socket
  readonly #reader: FrameReader
  #end: (reason: string) => void = () => undefined
  readonly #opened: () => void
  #heartbeat: Timer | undefined
  #heardAtMs: number

  private constructor(options: RemoteLinkOptions, opened: (link: RemoteLink) => void) {
    const { broker, clock } = options
    this.#opened = () => opened(this)
    const { host, port } = broker
    this.#options = options
    this.#heardAtMs = clock.nowMs()
    this.ended = new Promise((resolve) => {
      this.#end = resolve
    })
    this.#reader = new FrameReader(FRAME_BYTES_MAX, (frame) => this.#take(frame))
    this.#socket = broker.tls
      ? connectTls({
          host,
          port,
          servername: broker.serverName,
          rejectUnauthorized: !broker.isUnchecked,
        })
      : connect({ host, port, noDelay: true })
    this.#socket.on('data', (chunk) => this.#receive(chunk))
    this.#socket.on('error', ({ message }) => this.#close(message))
    this.#socket.on('close', () => this.#close('the other side closed the connection'))
    this.#socket.write(OUR_HEADER)
  }

  /** Rejects with an Error when the other side cannot be reached, or refuses. */
  static open(options: RemoteLinkOptions): Promise<RemoteLink> {
    return new Promise((resolve, reject) => {
      const link: RemoteLink = new RemoteLink(options, (opened) => {
        late.cancel()
        resolve(opened)
      })
      const late = options.clock.after(OPEN_MS, () => link.#close('no connection within 10 s'))
      void link.ended.then((reason) => {
        late.cancel()
        reject(new Error(reason))
      })
    })
  }

  send(bytes: Buffer): void {
    this.#socket.write(bytes)
  }

  close(): void {
    this.#tell({
      name: 'connection.close',
      replyCode: 200,
      replyText: 'Goodbye',
      classId: 0,
      methodId: 0,
    })
    this.#close('closed here')
  }

  #close(reason: string): void {
    this.#heartbeat?.cancel()
    this.#end(reason)
    this.#socket.end()
    this.#options.clock.after(1_000, () => this.#socket.destroy())
  }

  #receive(chunk: Buffer): void {
    this.#heardAtMs = this.#options.clock.nowMs()
    try {
      this.#reader.push(chunk)
    } catch (error) {
      this.#close(error instanceof Error ? error.message : String(error))
    }
  }

  #take(frame: FrameView): void {
    if (frame.channel !== CONNECTION) this.#options.take(frame)
    else if (frame.type === FrameType.method) {
      this.#answer(decodeMethod(frame.bytes, frame.start, frame.end))
    }
  }

  #answer(method: Method): void {
    switch (method.name) {
      case 'connection.start':
        this.#start(method)
        return
      case 'connection.tune':
        this.#tune(method)
        return
      case 'connection.open-ok':
        this.#opened()
        return
      case 'connection.close':
        this.#tell({ name: 'connection.close-ok' })
        this.#close(method.replyText)
        return
      default:
      // Others need no answer.
    }
  }

  #start({ serverProperties }: MethodOf<'connection.start'>): void {
    const { user, password } = this.#options.broker
    const name = serverProperties.get('cluster_name')
    this.clusterName = name === undefined ? '' : String(plainOf(name))
    const yes: Field = { type: 't', value: true }
    const capabilities = new Map(CAPABILITIES.map((capability) => [capability, yes]))
    const clientProperties = new Map<string, Field>([
      ['product', text('robust shovel')],
      ['capabilities', { type: 'F', value: capabilities }],
    ])
    const response = Buffer.from(`\0${user}\0${password}`)
    const more = { mechanism: 'PLAIN', locale: 'en_US' }
    this.#tell({ name: 'connection.start-ok', clientProperties, response, ...more })
  }

  #tune({ channelMax, frameMax, heartbeat }: MethodOf<'connection.tune'>): void {
    this.frameBytesMax = Math.min(frameMax || FRAME_BYTES_MAX, FRAME_BYTES_MAX)
    if (this.frameBytesMax < FRAME_BYTES_MIN) throw new Error(`frame_max ${frameMax} is too small`)
    const seconds = Math.min(heartbeat || HEARTBEAT_SECONDS, HEARTBEAT_SECONDS)
    const agreed = { channelMax, frameMax: this.frameBytesMax, heartbeat: seconds }
    this.#tell({ name: 'connection.tune-ok', ...agreed })
    const { virtualHost } = this.#options
    this.#tell({ name: 'connection.open', virtualHost, capabilities: '', insist: false })
    this.#beat(seconds * 1_000)
  }

  /** Twice as often as was promised; nothing heard for twice as long is an end. */
  #beat(periodMs: number): void {
    const { clock } = this.#options
    this.#heartbeat = clock.after(periodMs / 2, () => {
      if (clock.nowMs() - this.#heardAtMs > periodMs * 2) {
        this.#close('the other side is silent')
        return
      }
      this.send(HEARTBEAT)
      this.#beat(periodMs)
    })
  }

  #tell(method: Method): void {
    this.send(encodeMethod(CONNECTION, method))
  }
}
