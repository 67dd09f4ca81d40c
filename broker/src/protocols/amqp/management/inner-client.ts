/**
 * A client of AMQP without a socket, for one request of the HTTP API. It has one channel.
 */
import { AmqpError } from '../codec/amqp-error.ts'
import { writeContent } from '../codec/content.ts'
import { SHORT_BYTES_MAX } from '../codec/field-table.ts'
import { FrameReader, type FrameView } from '../codec/frame-reader.ts'
import { decodeMethod, encodeMethod } from '../codec/methods.ts'
import { decodeProperties, encodeProperties } from '../codec/properties.ts'
import { type InnerUser, openInnerSession } from '../inner-session.ts'
import { FRAME_BYTES_MAX } from '../limits.ts'
import {
  FrameType,
  type Method,
  type MethodName,
  type MethodOf,
  type Properties,
  REPLY_CODES,
  type ReplyName,
} from '../packets.ts'
import type { AmqpServices } from '../services.ts'
import type { AmqpSession } from '../session.ts'

/** A method that came back, with its content if it has any. */
export interface Answer {
  readonly method: Method
  properties: Properties
  body: Buffer
  /** Bytes of the body that are still to come. */
  missing: number
}

const LISTENER = 'amqp-http'
const CHANNEL = 1
const NO_BYTES = Buffer.alloc(0)
/** Class and weight come before the size, which is of 64 bits. */
const SIZE_AT = 8
const HEADER_BYTES = 12

export class InnerClient {
  readonly #session: AmqpSession
  readonly #answers: Answer[] = []
  #onAnswer: (() => void) | undefined

  constructor(services: AmqpServices, user: InnerUser, virtualHost: string) {
    this.#session = openInnerSession(services, {
      user,
      virtualHost,
      listenerName: LISTENER,
      take: (frame) => this.#take(frame),
      onClose: () => this.#onAnswer?.(),
    })
    this.#send({ name: 'channel.open', outOfBand: '' })
  }

  /** Resolves with the answer. Rejects with AmqpError when the broker closes the channel. */
  async ask<N extends MethodName>(method: MethodOf<N>): Promise<Answer> {
    this.#send(method)
    return this.#next()
  }

  /** For methods that are not answered. */
  tell<N extends MethodName>(method: MethodOf<N>): void {
    this.#send(method)
  }

  /** Resolves when every queue that gets the message has it: `false`, there is none. Rejects as `ask`, and when it is refused. */
  async publish(
    to: { readonly exchange: string; readonly routingKey: string },
    properties: Properties,
    body: Buffer,
  ): Promise<boolean> {
    await this.ask({ name: 'confirm.select', noWait: false })
    const publish = { ticket: 0, mandatory: true, immediate: false, ...to }
    const frames: Buffer[] = []
    const target = {
      reserve: (length: number) => {
        const buffer = Buffer.alloc(length)
        frames.push(buffer)
        return { buffer, at: 0 }
      },
      slice: (bytes: Buffer, start: number, end: number) =>
        void frames.push(bytes.subarray(start, end)),
    }
    const method = encodeWhole({ name: 'basic.publish', ...publish })
    const content = { method, properties: encodeProperties(properties), body }
    writeContent(target, content, { channel: CHANNEL, frameBytesMax: FRAME_BYTES_MAX })
    this.#push(Buffer.concat(frames))
    const first = await this.#next()
    const isReturned = first.method.name === 'basic.return'
    const { method: outcome } = isReturned ? await this.#next() : first
    if (outcome.name === 'basic.ack') return !isReturned
    throw new AmqpError('PRECONDITION_FAILED', 'the message was refused: a queue is full')
  }

  /** Messages that were not acknowledged go back to their queue. */
  end(): Promise<void> {
    return this.#session.end()
  }

  #send<N extends MethodName>(method: MethodOf<N>): void {
    this.#push(encodeWhole(method))
  }

  #push(frames: Buffer): void {
    new FrameReader(FRAME_BYTES_MAX, (frame) => this.#session.frame(frame)).push(frames)
  }

  #take({ type, bytes, start, end }: FrameView): void {
    const last = this.#answers.at(-1)
    if (type === FrameType.method) {
      const method = decodeMethod(bytes, start, end)
      if (method.name === 'channel.open-ok') return
      const hasContent = method.name === 'basic.get-ok' || method.name === 'basic.return'
      const missing = hasContent ? Number.POSITIVE_INFINITY : 0
      this.#answers.push({ method, properties: {}, body: NO_BYTES, missing })
    } else if (last !== undefined && type === FrameType.header) {
      last.properties = decodeProperties(Buffer.from(bytes.subarray(start + HEADER_BYTES, end)))
      last.missing = bytes.readUInt32BE(start + SIZE_AT)
    } else if (last !== undefined && type === FrameType.body) {
      last.body = Buffer.concat([last.body, bytes.subarray(start, end)])
      last.missing -= end - start
    }
    this.#onAnswer?.()
  }

  async #next(): Promise<Answer> {
    for (;;) {
      const [first] = this.#answers
      if (first?.missing === 0) {
        this.#answers.shift()
        return checked(first)
      }
      if (this.#session.state === 'closed') {
        throw new AmqpError('INTERNAL_ERROR', 'the broker has ended the request')
      }
      await new Promise<void>((resolve) => {
        this.#onAnswer = resolve
      })
    }
  }
}

/** The codec would cut a long name or key, which could then mean another queue. */
function encodeWhole<N extends MethodName>(method: MethodOf<N>): Buffer {
  for (const [field, value] of Object.entries(method)) {
    if (typeof value !== 'string' || Buffer.byteLength(value) <= SHORT_BYTES_MAX) continue
    throw new AmqpError('PRECONDITION_FAILED', `${field} is longer than ${SHORT_BYTES_MAX} bytes`)
  }
  return encodeMethod(CHANNEL, method)
}

function checked(answer: Answer): Answer {
  const { method } = answer
  if (method.name !== 'channel.close' && method.name !== 'connection.close') return answer
  const known = Object.entries(REPLY_CODES).find(([, { code }]) => code === method.replyCode)
  const [name = 'INTERNAL_ERROR'] = known ?? []
  throw new AmqpError(name as ReplyName, method.replyText.replace(/^[A-Z_]+ - /, ''))
}
