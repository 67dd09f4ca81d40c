/**
 * The node `/management`: requests come on one link, and answers go on another one of the same name in the same session.
 * RabbitMQ's clients declare all that they need by it.
 */

import { Fifo } from '../../../core/fifo.ts'
import { ByteReader } from '../../shared/byte-reader.ts'
import { ByteWriter } from '../../shared/byte-writer.ts'
import { readDescriptor, writeComposite } from '../codec/composites.ts'
import { readValue, type Value, writeValue } from '../codec/values.ts'
import { Amqp10Error } from '../errors.ts'
import { creditBy, Link, WAITING_BYTES } from '../link.ts'
import { SentMessage } from '../mapping.ts'
import { type CompositeOf, Role, Section, SndSettleMode } from '../packets.ts'
import { type Sent, TakingLink } from '../receiving-link.ts'
import { answerTo } from './requests.ts'

export const MANAGEMENT = '/management'

type Told = Omit<CompositeOf<'attach'>, 'name'>

/** Throws Amqp10Error. */
function answerFor({ source, target, properties }: CompositeOf<'attach'>): Promise<Told> {
  const paired = properties?.get('paired')
  if (paired?.value !== true) {
    const text = "Link property 'paired' is not set to boolean value 'true'"
    throw new Amqp10Error('amqp:invalid-field', text)
  }
  const { settled: sndSettleMode } = SndSettleMode
  return Promise.resolve({ source, target, sndSettleMode, rcvSettleMode: 0, properties })
}

export class ManagementAnswers extends Link {
  #credit = 0
  #deliveryCount = 0
  #isPaused = false
  readonly #waiting = new Fifo<Buffer>()

  protected async open(): Promise<Told> {
    return { ...(await answerFor(this.attach)), initialDeliveryCount: 0 }
  }

  protected begin(): void {}

  protected flowed(flow: CompositeOf<'flow'>): void {
    this.#credit = creditBy(flow, this.#deliveryCount, this.#credit)
    this.#goOn()
    const { drain = false, echo = false } = flow
    if (drain) {
      this.#deliveryCount = (this.#deliveryCount + this.#credit) >>> 0
      this.#credit = 0
    }
    if (drain || echo)
      this.tell({ deliveryCount: this.#deliveryCount, linkCredit: this.#credit, drain })
  }

  answer(message: Buffer): void {
    if (this.isGone) return
    this.#waiting.push(message)
    this.session.endpoint.withhold(message.length + WAITING_BYTES)
    this.#goOn()
  }

  override pause(on: boolean): void {
    this.#isPaused = on
    this.#goOn()
  }

  #goOn(): void {
    while (this.#credit > 0 && !this.#isPaused && !this.isGone) {
      const message = this.#waiting.shift()
      if (message === undefined) return
      this.session.endpoint.withhold(-message.length - WAITING_BYTES)
      if (message.length > this.messageBytesMax) {
        this.exceeded(message.length)
        return
      }
      this.#credit--
      const deliveryTag = Buffer.alloc(4)
      deliveryTag.writeUInt32BE(this.#deliveryCount)
      this.#deliveryCount = (this.#deliveryCount + 1) >>> 0
      this.session.deliver({ link: this, deliveryTag, pieces: [message], delivery: undefined })
    }
  }

  protected ended(): undefined {
    for (const { length } of this.#waiting.takeAll()) {
      this.session.endpoint.withhold(-length - WAITING_BYTES)
    }
  }
}

export class ManagementRequests extends TakingLink {
  /** Requests are answered one after the other. */
  #turn: Promise<void> = Promise.resolve()

  protected open(): Promise<Told> {
    return answerFor(this.attach)
  }

  protected took(message: Buffer, { deliveryId, settled }: Sent): void {
    this.underWay++
    this.#turn = this.#turn
      .then(() => this.#answer(message))
      .catch((error: unknown) => this.detach(error))
      .then(() => {
        if (!settled && !this.isCutOff) this.session.accept(deliveryId)
        this.finished()
      })
  }

  async #answer(message: Buffer): Promise<void> {
    const request = new SentMessage(message)
    const { messageId, to, subject = '' } = request.properties
    const path = to?.type === 'string' ? to.value : ''
    const body = bodyIn(request.bytes, request.sections.kept.end)
    const { status, body: answer } = await answerTo(this.session.endpoint, {
      method: subject,
      path,
      body,
    })
    const { links } = this.session
    for (const link of links.values()) {
      const isPair = link.name === this.name && link.role === Role.receiver
      if (isPair && link instanceof ManagementAnswers) {
        link.answer(encoded({ status, correlationId: messageId, body: answer }))
      }
    }
  }

  protected ended(): undefined {}
}

const NULL: Value = { type: 'null', value: null }

/** The value in a message whose body begins at `start`. Throws DecodeError. */
function bodyIn(message: Buffer, start: number): Value {
  if (start === message.length) return NULL
  const reader = new ByteReader(message)
  reader.position = start
  return readDescriptor(reader) === Section.value ? readValue(reader) : NULL
}

function encoded(answer: {
  readonly status: number
  readonly correlationId: Value | undefined
  readonly body: Value
}): Buffer {
  const { status, correlationId, body } = answer
  const writer = new ByteWriter({ headBytes: 0, capacityBytes: 512 })
  const section = (code: number, value: Value): void => {
    const descriptor: Value = { type: 'ulong', value: BigInt(code) }
    writeValue(writer, { type: 'described', value: { descriptor, value } })
  }
  writeComposite(writer, { name: 'properties', subject: String(status), correlationId })
  section(Section.applicationProperties, {
    type: 'map',
    value: [
      [
        { type: 'string', value: 'http:response' },
        { type: 'string', value: '1.1' },
      ],
    ],
  })
  section(Section.value, body)
  return writer.finish(0)
}
