/**
 * A message as brokers store it and consumers are given it: one after the other in the body of an answer. Its
 * properties are names and values, each behind its own mark.
 */

/** 63 bits, in two halves: such numbers are only passed on. */
export interface Wide {
  readonly high: number
  readonly low: number
}

export interface StoredMessage {
  readonly topic: string
  readonly queueId: number
  readonly queueOffset: number
  /** Tells the message apart from all others of the cluster. */
  readonly position: Wide
  /** The user's own. */
  readonly flag: number
  readonly sysFlag: number
  /** Wall clock, ms. */
  readonly bornMs: number
  /** Address, of 4 or 16 bytes, and port in four. */
  readonly bornHost: Uint8Array
  readonly storedMs: number
  readonly storeHost: Uint8Array
  readonly reconsumeTimes: number
  readonly preparedPosition: Wide
  readonly body: Uint8Array
  readonly bodyCrc: number
  /** Encoded. */
  readonly properties: Uint8Array
}

export const SYS_FLAG = {
  compressed: 1,
  transactionMask: 0xc,
  prepared: 4,
  committed: 8,
  bornHostV6: 0x10,
  storeHostV6: 0x20,
  compressionMask: 0x700,
} as const

export const NAME_END = 1
export const VALUE_END = 2

const MAGIC = 0xdaa3_20a7
/** Everything but hosts, body, topic and properties. */
const FIXED_BYTES = 4 * 5 + 8 * 2 + 4 + 8 + 8 + 4 + 8 + 4 + 1 + 2
const HOST_BYTES = 8
const HOST_V6_BYTES = 20
/** Readers take the lengths of the hosts from these, so a producer's word does not count. */
const HOST_FLAGS = SYS_FLAG.bornHostV6 | SYS_FLAG.storeHostV6
/** The length of properties has 16 bits, signed. */
export const PROPERTIES_BYTES_MAX = 0x7fff

export function isHost({ length }: Uint8Array): boolean {
  return length === HOST_BYTES || length === HOST_V6_BYTES
}

export function storedBytes(message: StoredMessage): number {
  const { bornHost, storeHost, body, topic, properties } = message
  const hosts = bornHost.length + storeHost.length
  return FIXED_BYTES + hosts + body.length + Buffer.byteLength(topic) + properties.length
}

/** Returns the index after the message. `length`: as `storedBytes` told. */
export function writeStored(
  target: Buffer,
  from: number,
  { length, message }: { readonly length: number; readonly message: StoredMessage },
): number {
  const { bornHost, storeHost, body, properties, preparedPosition, position } = message
  const v6 =
    (bornHost.length > HOST_BYTES ? SYS_FLAG.bornHostV6 : 0) |
    (storeHost.length > HOST_BYTES ? SYS_FLAG.storeHostV6 : 0)
  let at = target.writeUInt32BE(length, from)
  at = target.writeUInt32BE(MAGIC, at)
  at = target.writeUInt32BE(message.bodyCrc, at)
  at = target.writeInt32BE(message.queueId, at)
  at = target.writeInt32BE(message.flag, at)
  at = writeNumber(target, at, message.queueOffset)
  at = writeWide(target, at, position)
  at = target.writeInt32BE((message.sysFlag & ~HOST_FLAGS) | v6, at)
  at = writeNumber(target, at, message.bornMs)
  target.set(bornHost, at)
  at = writeNumber(target, at + bornHost.length, message.storedMs)
  target.set(storeHost, at)
  at = target.writeInt32BE(message.reconsumeTimes, at + storeHost.length)
  at = writeWide(target, at, preparedPosition)
  at = target.writeInt32BE(body.length, at)
  target.set(body, at)
  at += body.length + 1
  const topicBytes = target.write(message.topic, at)
  target[at - 1] = topicBytes
  at = target.writeUInt16BE(properties.length, at + topicBytes)
  target.set(properties, at)
  return at + properties.length
}

function writeWide(target: Buffer, at: number, { high, low }: Wide): number {
  return target.writeUInt32BE(low, target.writeUInt32BE(high, at))
}

/** A whole number from 0 to 2^53. */
function writeNumber(target: Buffer, at: number, value: number): number {
  return target.writeUInt32BE(value >>> 0, target.writeUInt32BE(Math.floor(value / 2 ** 32), at))
}

/** One after the other, as `writeStored` has written them; views into the bytes. */
export function readStored(bytes: Buffer): readonly StoredMessage[] {
  const messages: StoredMessage[] = []
  for (let at = 0; at < bytes.length; at += bytes.readUInt32BE(at)) {
    messages.push(readOne(bytes, at))
  }
  return messages
}

export function readOne(bytes: Buffer, start = 0): StoredMessage {
  const sysFlag = bytes.readInt32BE(start + 36)
  const bornBytes = hostBytes(sysFlag, SYS_FLAG.bornHostV6)
  const storeBytes = hostBytes(sysFlag, SYS_FLAG.storeHostV6)
  const bornAt = start + 48
  const storedAt = bornAt + bornBytes
  const timesAt = storedAt + 8 + storeBytes
  const bodyAt = timesAt + 16
  const topicAt = bodyAt + bytes.readInt32BE(bodyAt - 4) + 1
  const propertiesAt = topicAt + (bytes[topicAt - 1] as number) + 2
  return {
    bodyCrc: bytes.readUInt32BE(start + 8),
    queueId: bytes.readInt32BE(start + 12),
    flag: bytes.readInt32BE(start + 16),
    queueOffset: readNumber(bytes, start + 20),
    position: readWide(bytes, start + 28),
    sysFlag,
    bornMs: readNumber(bytes, start + 40),
    bornHost: bytes.subarray(bornAt, storedAt),
    storedMs: readNumber(bytes, storedAt),
    storeHost: bytes.subarray(storedAt + 8, timesAt),
    reconsumeTimes: bytes.readInt32BE(timesAt),
    preparedPosition: readWide(bytes, timesAt + 4),
    body: bytes.subarray(bodyAt, topicAt - 1),
    topic: bytes.toString('utf8', topicAt, propertiesAt - 2),
    properties: bytes.subarray(propertiesAt, propertiesAt + bytes.readUInt16BE(propertiesAt - 2)),
  }
}

function hostBytes(sysFlag: number, bit: number): number {
  return (sysFlag & bit) === 0 ? HOST_BYTES : HOST_V6_BYTES
}

function readWide(bytes: Buffer, at: number): Wide {
  return { high: bytes.readUInt32BE(at), low: bytes.readUInt32BE(at + 4) }
}

function readNumber(bytes: Buffer, at: number): number {
  const { high, low } = readWide(bytes, at)
  return high * 2 ** 32 + low
}

/** Names and values as a producer sends them, in their order. */
export function parseProperties(text: string): [name: string, value: string][] {
  const found: [string, string][] = []
  for (let from = 0; from < text.length; ) {
    const mark = text.indexOf('\u0002', from)
    const pair = text.slice(from, mark < 0 ? text.length : mark)
    const at = pair.indexOf('\u0001')
    if (at > 0) found.push([pair.slice(0, at), pair.slice(at + 1)])
    from += pair.length + 1
  }
  return found
}

export function joinProperties(properties: readonly (readonly [string, string])[]): string {
  let text = ''
  for (const [name, value] of properties) text += `${name}\u0001${value}\u0002`
  return text
}
