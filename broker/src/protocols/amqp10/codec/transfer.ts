/** The head of a transfer, by hand: it goes with each message. [AMQP 1.0 section 2.7.5] */
import type { ByteReader } from '../../shared/byte-reader.ts'
import { type Composite, type CompositeOf, FRAME_HEAD_BYTES, FrameType } from '../packets.ts'
import { readComposite } from './composites.ts'
import { readHead } from './values.ts'

/** One object serves all frames of a session. */
export interface TransferHead {
  channel: number
  handle: number
  deliveryId: number
  /** At most 32 bytes. */
  deliveryTag: Buffer
  settled: boolean
  /** The whole frame, with its part of the message. */
  frameBytes: number
  more: boolean
  /** The client has the delivery from a link before. [AMQP 1.0 section 2.6.13] */
  resume: boolean
}

/** Frame head, descriptor, list head, and all fields but the tag. */
const FIXED_BYTES = FRAME_HEAD_BYTES + 3 + 3 + 5 + 5 + 2 + 1 + 1 + 1

/** Two fields that are left out, and the one that says that a delivery is resumed. */
const RESUME_BYTES = 3

export function transferHeadBytes(deliveryTag: Buffer, resume: boolean): number {
  return FIXED_BYTES + deliveryTag.length + (resume ? RESUME_BYTES : 0)
}

/** Answers where the part of the message begins. */
export function writeTransferHead(target: Buffer, start: number, given: TransferHead): number {
  const { deliveryTag } = given
  let at = target.writeUInt32BE(given.frameBytes, start)
  target[at++] = 2
  target[at++] = FrameType.amqp
  at = target.writeUInt16BE(given.channel, at)
  target[at++] = 0
  target[at++] = 0x53
  target[at++] = 0x14
  target[at++] = 0xc0
  // Count and fields.
  target[at++] = 1 + 5 + 5 + 2 + deliveryTag.length + 3 + (given.resume ? RESUME_BYTES : 0)
  target[at++] = given.resume ? 9 : 6
  target[at++] = 0x70
  at = target.writeUInt32BE(given.handle, at)
  target[at++] = 0x70
  at = target.writeUInt32BE(given.deliveryId, at)
  target[at++] = 0xa0
  target[at++] = deliveryTag.length
  target.set(deliveryTag, at)
  at += deliveryTag.length
  // The message format.
  target[at++] = 0x43
  target[at++] = given.settled ? 0x41 : 0x42
  target[at++] = given.more ? 0x41 : 0x42
  if (!given.resume) return at
  target[at++] = 0x40
  target[at++] = 0x40
  target[at++] = 0x41
  return at
}

/**
 * Reads the transfer that ends a message, as clients usually encode it. Undefined: the frame is something else, and the reader
 * has not moved. The tag is a view of the frame. Throws DecodeError for a wrong state.
 */
export function readPlainTransfer(reader: ByteReader): CompositeOf<'transfer'> | undefined {
  const { bytes, position } = reader
  if (reader.remaining < 32 || bytes.readUInt32BE(position) >>> 8 !== 0x5314) return undefined
  const code = bytes[position + 3]
  if (code !== 0xc0 && code !== 0xd0) return undefined
  reader.skip(4)
  const { count, end } = readHead(reader, code === 0xc0)
  const handle = readUint(reader)
  const deliveryId = readUint(reader)
  const tagAt = reader.position + 2
  const tagEnd = tagAt + (bytes[tagAt - 1] as number)
  let isPlain = handle >= 0 && deliveryId >= 0 && bytes[tagAt - 2] === 0xa0
  isPlain &&= count >= 4 && tagEnd < end && bytes[tagEnd] === 0x43
  let settled = false
  let state: Composite | undefined
  reader.position = tagEnd + 1
  // Behind the format 0 only these two fields say more than false or null.
  for (let field = SETTLED; isPlain && field < count; field++) {
    const code = reader.position < end ? bytes[reader.position] : undefined
    if (field === STATE && code === 0) {
      state = readComposite(reader, 1)
      continue
    }
    reader.position++
    if (field === SETTLED && code === TRUE) settled = true
    else isPlain = code === NULL || code === FALSE
  }
  if (!isPlain || reader.position !== end) {
    reader.position = position
    return undefined
  }
  return {
    name: 'transfer',
    handle,
    deliveryId,
    deliveryTag: bytes.subarray(tagAt, tagEnd),
    settled,
    state,
  }
}

/** The places of fields in a transfer. */
const SETTLED = 4
const STATE = 7

const NULL = 0x40
const TRUE = 0x41
const FALSE = 0x42

/** -1: the value is of another type. */
function readUint(reader: ByteReader): number {
  const code = reader.uint8()
  if (code === 0x52) return reader.uint8()
  if (code === 0x70) return reader.uint32()
  return code === 0x43 ? 0 : -1
}
