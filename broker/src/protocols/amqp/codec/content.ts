/** Content as it goes to a client: a method, the header and the body in frames no longer than agreed. [AMQP 0-9-1 section 4.2.6] */
import {
  BASIC_CLASS,
  FRAME_END,
  FRAME_HEAD_BYTES,
  FRAME_OVERHEAD_BYTES,
  FrameType,
  METHODS,
} from '../packets.ts'

/** The output that frames are written to. Reserved room must be filled at once; sliced bytes must not change any more. */
export interface FrameTarget {
  reserve(length: number): { readonly buffer: Buffer; readonly at: number }
  slice(bytes: Buffer, start: number, end: number): void
}

/** Class, weight and size of the body, before the properties. */
export const HEADER_BYTES = 12
/** Larger bodies are not copied. */
const COPIED_BYTES_MAX = 2 * 1024

export interface Content {
  /** A whole frame, such as of basic.deliver. */
  readonly method: Buffer
  /** Flags and values. */
  readonly properties: Buffer
  readonly body: Buffer
}

export interface Where {
  readonly channel: number
  readonly frameBytesMax: number
}

export function writeContent(target: FrameTarget, content: Content, where: Where): void {
  const { method } = content
  const { buffer, at } = target.reserve(method.length + headBytes(content, where))
  method.copy(buffer, at)
  writeRest({ target, buffer, at: at + method.length }, content, where)
}

type Carried = Pick<Content, 'properties' | 'body'>

/** Small bodies are copied behind their header, others follow as they are. */
function isCopied({ body }: Carried, { frameBytesMax }: Where): boolean {
  return body.length <= Math.min(COPIED_BYTES_MAX, frameBytesMax - FRAME_OVERHEAD_BYTES)
}

/** The length of the header frame, and of the body frame when the body is copied. */
function headBytes(content: Carried, where: Where): number {
  const { properties, body } = content
  const header = FRAME_OVERHEAD_BYTES + HEADER_BYTES + properties.length
  if (body.length === 0 || !isCopied(content, where)) return header
  return header + FRAME_OVERHEAD_BYTES + body.length
}

interface Place {
  readonly target: FrameTarget
  /** Room for what `headBytes` counts, from `at` on. */
  readonly buffer: Buffer
  readonly at: number
}

function writeRest({ target, buffer, at: start }: Place, content: Carried, where: Where): void {
  const { properties, body } = content
  const { channel, frameBytesMax } = where
  const { header, body: type } = FrameType
  let at = writeHead(buffer, start, {
    type: header,
    channel,
    length: HEADER_BYTES + properties.length,
  })
  buffer.writeUInt32BE(BASIC_CLASS << 16, at)
  buffer.writeUInt32BE(0, at + 4)
  buffer.writeUInt32BE(body.length, at + 8)
  at += HEADER_BYTES
  at += properties.copy(buffer, at)
  buffer[at++] = FRAME_END
  if (body.length === 0) return
  if (isCopied(content, where)) {
    at = writeHead(buffer, at, { type, channel, length: body.length })
    at += body.copy(buffer, at)
    buffer[at] = FRAME_END
    return
  }
  const partMax = frameBytesMax - FRAME_OVERHEAD_BYTES
  for (let from = 0; from < body.length; from += partMax) {
    const end = Math.min(body.length, from + partMax)
    const head = target.reserve(FRAME_HEAD_BYTES)
    writeHead(head.buffer, head.at, { type, channel, length: end - from })
    target.slice(body, from, end)
    target.slice(END, 0, 1)
  }
}

const END = Buffer.of(FRAME_END)

export const HEARTBEAT = Buffer.from([FrameType.heartbeat, 0, 0, 0, 0, 0, 0, FRAME_END])

interface Head {
  readonly type: number
  readonly channel: number
  readonly length: number
}

/** Answers where the payload begins. */
function writeHead(buffer: Buffer, at: number, { type, channel, length }: Head): number {
  buffer[at] = type
  buffer.writeUInt16BE(channel, at + 1)
  buffer.writeUInt32BE(length, at + 3)
  return at + FRAME_HEAD_BYTES
}

export interface Deliver extends Carried {
  /** With its length before it. */
  readonly consumerTag: Buffer
  readonly deliveryTag: number
  readonly redelivered: boolean
  /** Exchange and routing key, each with its length before it. */
  readonly from: Buffer
}

/** Method and delivery tag, and whether it comes again. */
const DELIVER_BYTES = 13

/** basic.deliver with its content, which is written for each message: out of what is encoded already. */
export function writeDelivery(target: FrameTarget, deliver: Deliver, where: Where): void {
  const { consumerTag, deliveryTag, redelivered, from } = deliver
  const length = DELIVER_BYTES + consumerTag.length + from.length
  const methodBytes = FRAME_OVERHEAD_BYTES + length
  const { buffer, at: start } = target.reserve(methodBytes + headBytes(deliver, where))
  let at = writeHead(buffer, start, { type: FrameType.method, channel: where.channel, length })
  buffer.writeUInt32BE(METHODS['basic.deliver'].id, at)
  at += 4
  at += consumerTag.copy(buffer, at)
  buffer.writeUInt32BE(Math.floor(deliveryTag / 2 ** 32), at)
  buffer.writeUInt32BE(deliveryTag % 2 ** 32, at + 4)
  buffer[at + 8] = redelivered ? 1 : 0
  at += 9
  at += from.copy(buffer, at)
  buffer[at] = FRAME_END
  writeRest({ target, buffer, at: at + 1 }, deliver, where)
}
