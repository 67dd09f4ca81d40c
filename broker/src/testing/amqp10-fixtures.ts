/** An AMQP 1.0 server over a core in memory. A test is the client, and sees every frame. */
import { randomBytes } from 'node:crypto'
import type { Subscriber } from '../core/message.ts'
import { recordMatcher } from '../functions/selection.ts'
import { readComposite, writeComposite } from '../protocols/amqp10/codec/composites.ts'
import { FrameReader, type FrameView } from '../protocols/amqp10/codec/frame-reader.ts'
import { queueHeaders } from '../protocols/amqp10/mapping.ts'
import {
  type Composite,
  type CompositeName,
  type CompositeOf,
  FrameType,
  Role,
} from '../protocols/amqp10/packets.ts'
import { productsOf } from '../protocols/amqp10/products.ts'
import { Amqp10Server } from '../protocols/amqp10/server.ts'
import { Admission } from '../protocols/shared/admission.ts'
import { ByteReader } from '../protocols/shared/byte-reader.ts'
import { ByteWriter } from '../protocols/shared/byte-writer.ts'
import { Authenticator } from '../security/authenticator.ts'
import type { Backend } from '../security/backends/backend.ts'
import { Bans } from '../security/bans.ts'
import { TopicPermissions } from '../security/topic-permissions.ts'
import { MemoryBroker } from './amqp-broker.ts'
import { MemoryStream } from './memory-stream.ts'
import { LocalResources } from './sqs-fixtures.ts'
import { settle, VirtualClock } from './virtual-clock.ts'

export const SASL_HEADER = Buffer.from('AMQP\x03\x01\0\0', 'latin1')
export const AMQP_HEADER = Buffer.from('AMQP\0\x01\0\0', 'latin1')

const NO_BYTES = Buffer.alloc(0)

/** A composite that the server sent, with what followed it in its frame. */
export interface Answer {
  readonly channel: number
  readonly said: Composite
  readonly payload: Buffer
}

/** The words of a frame, with the message behind it. */
type Taken<N extends CompositeName> = CompositeOf<N> & { readonly payload: Buffer }

export function frameOf(
  channel: number,
  composite: Composite,
  { payload = NO_BYTES, type = FrameType.amqp }: { payload?: Buffer; type?: number } = {},
): Buffer {
  const writer = new ByteWriter({ headBytes: 8, capacityBytes: 256 })
  writeComposite(writer, composite)
  writer.bytes(payload)
  const frame = writer.finish(0)
  frame.writeUInt32BE(frame.length)
  frame[4] = 2
  frame[5] = type
  frame.writeUInt16BE(channel, 6)
  return frame
}

/** A message with a text. */
export function messageOf(text: string, ...before: readonly Composite[]): Buffer {
  const writer = new ByteWriter({ headBytes: 0, capacityBytes: 256 })
  for (const section of before) writeComposite(writer, section)
  const body = Buffer.from(text)
  return Buffer.concat([writer.finish(0), Buffer.of(0, 0x53, 0x77, 0xa1, body.length), body])
}

export class Amqp10Client {
  readonly stream: MemoryStream
  readonly answers: Answer[] = []
  readonly headers: Buffer[] = []
  heartbeats = 0

  constructor() {
    const reader = new FrameReader(1 << 24, {
      header: (bytes) => this.headers.push(bytes),
      frame: (view) => this.#take(view),
    })
    this.stream = new MemoryStream((bytes) => {
      reader.expectsHeader = bytes.toString('latin1', 0, 4) === 'AMQP'
      reader.push(bytes)
    })
  }

  get isClosed(): boolean {
    return this.stream.isOver || this.stream.destroyed
  }

  #take({ channel, bytes, start, end }: FrameView): void {
    if (start === end) {
      this.heartbeats++
      return
    }
    const reader = new ByteReader(bytes)
    reader.position = start
    reader.limit(end)
    const said = readComposite(reader)
    this.answers.push({ channel, said, payload: reader.copy(reader.remaining) })
  }

  raw(...parts: readonly Buffer[]): void {
    this.stream.receive(Buffer.concat(parts))
  }

  send(composite: Composite, payload?: Buffer): void {
    this.raw(frameOf(0, composite, payload === undefined ? {} : { payload }))
  }

  /** Takes away what came so far, of one kind. */
  take<N extends CompositeName>(name: N): Taken<N>[] {
    const taken = this.answers.filter(({ said }) => said.name === name)
    for (const one of taken) this.answers.splice(this.answers.indexOf(one), 1)
    return taken.map(({ said, payload }) => ({ ...said, payload }) as never)
  }

  /** Sends it, and resolves with the first answer of the kind. */
  async ask<N extends CompositeName>(
    composite: Composite,
    name: N,
  ): Promise<CompositeOf<N> | undefined> {
    this.send(composite)
    await settle()
    return this.take(name)[0]
  }

  async open(
    containerId = 'test',
    more: Partial<CompositeOf<'open'>> = {},
    init: CompositeOf<'saslInit'> = { name: 'saslInit', mechanism: 'ANONYMOUS' },
  ): Promise<this> {
    await settle()
    this.raw(frameOf(0, init, { type: FrameType.sasl }))
    await settle()
    this.raw(AMQP_HEADER)
    this.send({ ...more, name: 'open', containerId })
    this.send({
      name: 'begin',
      nextOutgoingId: 0,
      incomingWindow: 100,
      outgoingWindow: 100,
    })
    await settle()
    return this
  }

  /** A link on which the client sends. */
  async sender(handle: number, address: string, capabilities: readonly string[] = []) {
    const target = { name: 'target', address: { type: 'string', value: address }, capabilities }
    const attach = { handle, linkName: `s${handle}`, role: Role.sender, initialDeliveryCount: 0 }
    const source = { name: 'source' } as const
    return this.ask({ name: 'attach', ...attach, source, target } as Composite, 'attach')
  }

  /** A link on which it receives, with credit. */
  async receiver(handle: number, more: Partial<CompositeOf<'source'>>, linkCredit = 10) {
    const attach = { handle, linkName: `r${handle}`, role: Role.receiver }
    const source = { ...more, name: 'source' } as const
    const target = { name: 'target' } as const
    const answer = await this.ask({ name: 'attach', ...attach, source, target }, 'attach')
    if (linkCredit > 0) this.flow(handle, { deliveryCount: 0, linkCredit })
    await settle()
    return answer
  }

  flow(handle: number, more: Partial<CompositeOf<'flow'>>): void {
    const windows = { nextIncomingId: 0, incomingWindow: 1_000, nextOutgoingId: 0 }
    this.send({ ...windows, outgoingWindow: 100, ...more, name: 'flow', handle })
  }
}

export class Amqp10Bench {
  readonly clock = new VirtualClock()
  readonly broker = new MemoryBroker(this.clock, queueHeaders)
  readonly errors: object[] = []
  /** Names to which direct replies have gone. */
  readonly replies: string[] = []
  readonly resources = new LocalResources()
  readonly backends: Backend[] = []
  readonly server: Amqp10Server
  servers = ['127.0.0.1:5672', '[::1]:5772']
  #port = 10_000

  /** `products`: as `--amqp-product` takes them. `core` stands in for the parts in memory. */
  constructor(
    products?: string,
    core: Partial<ConstructorParameters<typeof Amqp10Server>[0]> = {},
  ) {
    const { clock } = this
    const { exchanges, queues, consuming, committing, publishTo, leadsSomewhere } = this.broker
    const { resources } = this
    const nothing = (): void => undefined
    const none = null
    const listeners: Subscriber[] = []
    this.server = new Amqp10Server({
      exchanges,
      queues,
      consuming,
      committing,
      messaging: { publishTo, leadsSomewhere },
      live: {
        listen: async (listener) => void listeners.push(listener),
        publish: (message) => {
          for (const listener of listeners) listener.deliver(message, [])
          return true
        },
      },
      topicPermissions: new TopicPermissions(resources),
      isStorageFull: () => false,
      tenantOf: (virtualHost) => ({ '/': 'default', other: 'other' })[virtualHost],
      onTenantEnd: () => undefined,
      connectionName: (id) => `b1/1/${id}`,
      newName: () => randomBytes(16).toString('base64url'),
      clusterName: () => 'test',
      productOf: productsOf(products),
      serversBy: () => this.servers,
      matcherOf: (selector) => recordMatcher(selector, { readable: (record) => record }),
      administer: () => Promise.resolve({ status: 404, body: '' }),
      readable: (record) => record,
      reply: (name) => this.replies.push(name) > 0,
      clock,
      log: {
        debug: nothing,
        info: nothing,
        warn: nothing,
        error: (fields) => void this.errors.push(fields),
      },
      authenticator: new Authenticator({
        resources,
        anonymous: () => 'loopback',
        backends: () => this.backends,
      }),
      bans: new Bans(resources, () => clock.wallMs()),
      admission: new Admission({
        clock,
        connections: () => this.server.connections,
        limits: () => ({
          connectionsMax: none,
          perSecond: none,
          listenerPerSecond: none,
          userConnectionsMax: none,
          userPerSecond: none,
        }),
        isOutOfMemory: () => false,
        serverOf: () => undefined,
      }),
      ...core,
    })
  }

  /** A client that has said `begun`, eight bytes. */
  connect(begun: Buffer = Buffer.alloc(0)): Amqp10Client {
    const client = new Amqp10Client()
    const port = ++this.#port
    const at = { address: '127.0.0.1', port, certificateName: undefined, secure: false }
    const peer = { stream: client.stream, listenerName: 'amqp', ...at }
    const greeting = begun.length === 0 ? SASL_HEADER : begun
    if (!this.server.takeOver({ peer, listenerName: 'amqp', begun: greeting })) {
      throw new Error('the server does not know the protocol')
    }
    return client
  }

  /** A client with a session. */
  async client(containerId?: string, more?: Partial<CompositeOf<'open'>>): Promise<Amqp10Client> {
    return this.connect().open(containerId, more)
  }
}
