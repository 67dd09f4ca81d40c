/**
 * A command of RocketMQ's Remoting protocol, request or answer: four bytes of length, one that tells the form of the
 * header, three of its length, the header as JSON or in the binary form, and the body. No decisions about its meaning.
 */

export type Fields = Readonly<Record<string, string | undefined>>

export interface RemotingCommand {
  /** The code of a request, or of an answer. */
  readonly code: number
  /** Names an answer's request on its connection; 32 bits, signed. */
  readonly opaque: number
  /** Bit 0: it is an answer. Bit 1: nobody wants one. */
  readonly flag: number
  /** The version of who sent it. */
  readonly version: number
  /** The language of the sender's library; it is read, and not written. */
  readonly language?: string | undefined
  readonly remark: string
  readonly fields: Fields
  /** A view into the frame. */
  readonly body: Buffer
  /** The header was in the binary form: so is that of the answer. */
  readonly isBinary: boolean
}

export class RemotingError extends Error {
  override readonly name = 'RemotingError'
}

export const FLAG = { response: 1, oneWay: 2 } as const

/** A header is parsed before its sender is known, and JSON takes many times its size in memory. Properties have 32 KiB. */
export const HEADER_BYTES_MAX = 1024 * 1024

const BINARY = 1
export const NO_FIELDS: Fields = {}
/** Code, language, version, opaque, flag, and the lengths of remark and fields. */
const BINARY_HEAD_BYTES = 2 + 1 + 2 + 4 + 4 + 4 + 4
/** By their numbers in binary headers. */
export const LANGUAGES: readonly string[] = [
  ...['JAVA', 'CPP', 'DOTNET', 'PYTHON', 'DELPHI', 'ERLANG', 'RUBY', 'OTHER', 'HTTP', 'GO', 'PHP'],
  ...['OMS', 'RUST', 'NODE_JS'],
]
const LANGUAGE_CODE = 0

/** `frame`: without its length. Throws RemotingError. */
export function decodeCommand(frame: Buffer): RemotingCommand {
  if (frame.length < 4) throw new RemotingError('a command without a header')
  const word = frame.readUInt32BE(0)
  const form = word >>> 24
  const length = word & 0xff_ffff
  if (4 + length > frame.length) throw new RemotingError('the header is longer than the command')
  if (length > HEADER_BYTES_MAX) throw new RemotingError(`a header of ${length} bytes`)
  const body = frame.subarray(4 + length)
  if (form === BINARY) return decodeBinary(frame.subarray(4, 4 + length), body)
  if (form !== 0) throw new RemotingError(`a header of the unknown form ${form}`)
  return decodeJson(frame.toString('utf8', 4, 4 + length), body)
}

function decodeJson(header: string, body: Buffer): RemotingCommand {
  let read: unknown
  try {
    read = JSON.parse(header)
  } catch {
    throw new RemotingError('the header is no JSON')
  }
  if (typeof read !== 'object' || read === null) throw new RemotingError('the header is no object')
  const given = read as Record<string, unknown>
  const { code, opaque, flag = 0, version = 0, language, remark, extFields } = given
  if (!isInteger(code) || !isInteger(opaque) || !isInteger(flag)) {
    throw new RemotingError('code, opaque and flag are whole numbers')
  }
  return {
    code,
    opaque,
    flag,
    version: isInteger(version) ? version : 0,
    language: typeof language === 'string' ? language : undefined,
    remark: typeof remark === 'string' ? remark : '',
    fields: fieldsOf(extFields),
    body,
    isBinary: false,
  }
}

function isInteger(value: unknown): value is number {
  return Number.isInteger(value)
}

/** Some clients send numbers and truth values as such. */
function fieldsOf(given: unknown): Fields {
  if (typeof given !== 'object' || given === null) return NO_FIELDS
  let isText = true
  for (const name in given) isText &&= typeof (given as Fields)[name] === 'string'
  if (isText) return given as Fields
  const fields: Record<string, string> = Object.create(null)
  for (const [name, value] of Object.entries(given)) {
    if (typeof value === 'string') fields[name] = value
    else if (typeof value === 'number' || typeof value === 'boolean') fields[name] = String(value)
  }
  return fields
}

function decodeBinary(header: Buffer, body: Buffer): RemotingCommand {
  if (header.length < BINARY_HEAD_BYTES) throw new RemotingError('the header is too short')
  const remarkLength = header.readInt32BE(13)
  const fieldsAt = 17 + remarkLength
  if (remarkLength < 0 || fieldsAt + 4 > header.length) throw new RemotingError('a wrong remark')
  const fieldsLength = header.readInt32BE(fieldsAt)
  const end = fieldsAt + 4 + fieldsLength
  if (fieldsLength < 0 || end > header.length) throw new RemotingError('fields without an end')
  return {
    code: header.readInt16BE(0),
    version: header.readInt16BE(3),
    language: LANGUAGES[header.readUInt8(2)],
    opaque: header.readInt32BE(5),
    flag: header.readInt32BE(9),
    remark: header.toString('utf8', 17, fieldsAt),
    fields: decodeFields(header.subarray(fieldsAt + 4, end)),
    body,
    isBinary: true,
  }
}

function decodeFields(bytes: Buffer): Fields {
  const fields: Record<string, string> = Object.create(null)
  for (let at = 0; at < bytes.length; ) {
    if (at + 2 > bytes.length) throw new RemotingError('a field without a name')
    const valueAt = at + 2 + bytes.readUInt16BE(at) + 4
    if (valueAt > bytes.length) throw new RemotingError('a field without a value')
    const end = valueAt + bytes.readUInt32BE(valueAt - 4)
    if (end > bytes.length) throw new RemotingError('a value without an end')
    fields[bytes.toString('utf8', at + 2, valueAt - 4)] = bytes.toString('utf8', valueAt, end)
    at = end
  }
  return fields
}

/** With its length, ready to be sent. */
export function encodeCommand(command: RemotingCommand): Buffer {
  return Buffer.concat([encodeHead(command), command.body])
}

/** All that comes before the body. */
export function encodeHead(command: RemotingCommand): Buffer {
  const { body, isBinary } = command
  const head = isBinary ? encodeBinary(command) : Buffer.from(`${LENGTHS}${encodeJson(command)}`)
  head.writeUInt32BE(head.length - 4 + body.length, 0)
  head.writeUInt32BE(((isBinary ? BINARY : 0) << 24) | (head.length - LENGTHS.length), 4)
  return head
}

/** Room for the two lengths. */
const LENGTHS = '\0'.repeat(8)

function encodeJson({ code, opaque, flag, version, remark, fields }: RemotingCommand): string {
  const named = fields === NO_FIELDS ? '{}' : JSON.stringify(fields)
  const note = remark === '' ? '' : `,"remark":${JSON.stringify(remark)}`
  return `{"code":${code},"extFields":${named},"flag":${flag},"language":"JAVA","opaque":${opaque}${note},"serializeTypeCurrentRPC":"JSON","version":${version}}`
}

function encodeBinary({ code, opaque, flag, version, remark, fields }: RemotingCommand): Buffer {
  const pieces: Buffer[] = []
  for (const [name, value] of Object.entries(fields)) {
    if (value === undefined) continue
    const [key, text] = [Buffer.from(name), Buffer.from(value)]
    const lengths = [Buffer.allocUnsafe(2), Buffer.allocUnsafe(4)] as const
    lengths[0].writeUInt16BE(key.length)
    lengths[1].writeUInt32BE(text.length)
    pieces.push(lengths[0], key, lengths[1], text)
  }
  const all = Buffer.concat(pieces)
  const note = Buffer.from(remark)
  const head = Buffer.allocUnsafe(BINARY_HEAD_BYTES + note.length)
  // The field has 16 bits, and clients compare what they find there.
  head.writeInt16BE((code << 16) >> 16, 0)
  head.writeUInt8(LANGUAGE_CODE, 2)
  head.writeInt16BE(version, 3)
  head.writeInt32BE(opaque, 5)
  head.writeInt32BE(flag, 9)
  head.writeInt32BE(note.length, 13)
  head.set(note, 17)
  head.writeInt32BE(all.length, 17 + note.length)
  return Buffer.concat([Buffer.from(LENGTHS), head, all])
}
