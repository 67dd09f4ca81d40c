/**
 * Values of AMQP 1.0 with the types that they came with: a program that sends a `short` gets a `short` back.
 * [AMQP 1.0 part 1 section 1.6]
 */
import type { ByteReader } from '../../shared/byte-reader.ts'
import type { ByteWriter } from '../../shared/byte-writer.ts'
import { DecodeError } from './decode-error.ts'

/** A value of each type here. Times are ms since 1970; those without a counterpart are bytes as they came. */
interface Types {
  readonly null: null
  readonly boolean: boolean
  readonly ubyte: number
  readonly ushort: number
  readonly uint: number
  readonly ulong: bigint
  readonly byte: number
  readonly short: number
  readonly int: number
  readonly long: bigint
  readonly float: number
  readonly double: number
  readonly decimal32: Buffer
  readonly decimal64: Buffer
  readonly decimal128: Buffer
  readonly char: string
  readonly timestamp: bigint
  readonly uuid: Buffer
  readonly binary: Buffer
  readonly string: string
  readonly symbol: string
  readonly list: readonly Value[]
  readonly map: readonly (readonly [Value, Value])[]
  readonly array: readonly Value[]
  readonly described: { readonly descriptor: Value; readonly value: Value }
}

export type ValueType = keyof Types

export type ValueOf<T extends ValueType> = { readonly type: T; readonly value: Types[T] }

export type Value = { [T in ValueType]: ValueOf<T> }[ValueType]

/** Values within values; more is taken for an attack. */
const DEPTH_MAX = 32
/** Elements of an array that take no bytes each. */
const EMPTY_ELEMENTS_MAX = 1_024
/** Items of all lists, maps and arrays in a frame or a section: each becomes an object, however few its bytes are. */
export const VALUES_MAX = 131_072
/** An element without bytes counts for so many, or a tiny frame could have them all. */
const EMPTY_ELEMENT_VALUES = 64
/** V8 hashes a longer text by its length alone, so a map compares each such key with all the others. */
const HASHED_LENGTH_MAX = 16_383
/** A longer text counts for this many values, which keeps such keys few. */
const LONG_TEXT_VALUES = 1_024

const NULL: Value = { type: 'null', value: null }

/** Is called before the values are made. Throws DecodeError. */
export function countValues(reader: ByteReader, count: number): void {
  reader.values += count
  if (reader.values > VALUES_MAX) throw new DecodeError('there are too many values')
}

/** Throws DecodeError, and ShortInputError where the bytes end within the value. */
export function readValue(reader: ByteReader, depth = 0): Value {
  return readAs(reader, reader.uint8(), depth)
}

function readAs(reader: ByteReader, code: number, depth: number): Value {
  if (depth > DEPTH_MAX) throw new DecodeError('values are nested too deep')
  const read = READERS[code]
  if (read !== undefined) return read(reader)
  switch (code) {
    case 0x00: {
      countValues(reader, 1)
      const descriptor = readValue(reader, depth + 1)
      return { type: 'described', value: { descriptor, value: readValue(reader, depth + 1) } }
    }
    case 0x45:
      return { type: 'list', value: [] }
    case 0xc0:
    case 0xd0:
      return { type: 'list', value: readItems(reader, code === 0xc0, depth) }
    case 0xc1:
    case 0xd1:
      return { type: 'map', value: pairsOf(readItems(reader, code === 0xc1, depth)) }
    case 0xe0:
    case 0xf0:
      return { type: 'array', value: readArray(reader, code === 0xe0, depth) }
    default:
      throw new DecodeError(`no type has the code 0x${code.toString(16)}`)
  }
}

type Read = (reader: ByteReader) => Value

function fixed<T extends ValueType>(
  type: T,
  bytes: number,
  of: (bytes: Buffer, at: number) => Types[T],
): Read {
  return (reader) => {
    const at = reader.skip(bytes)
    return { type, value: of(reader.bytes, at) } as Value
  }
}

function constant(value: Value): Read {
  return () => value
}

function raw(type: 'decimal32' | 'decimal64' | 'decimal128' | 'uuid', bytes: number): Read {
  return (reader) => ({ type, value: reader.copy(bytes) })
}

function sized(type: 'binary' | 'string' | 'symbol', isShort: boolean): Read {
  return (reader) => {
    const length = isShort ? reader.uint8() : reader.uint32()
    if (type === 'binary') return { type, value: reader.copy(length) }
    const at = reader.skip(length)
    if (length > HASHED_LENGTH_MAX) countValues(reader, LONG_TEXT_VALUES)
    const encoding = type === 'symbol' ? 'latin1' : 'utf8'
    return { type, value: reader.bytes.toString(encoding, at, at + length) }
  }
}

function characterOf(code: number): string {
  if (code > 0x10_ffff) throw new DecodeError('no character has the code')
  return String.fromCodePoint(code)
}

const READERS: Readonly<Record<number, Read>> = {
  64: constant(NULL),
  65: constant({ type: 'boolean', value: true }),
  66: constant({ type: 'boolean', value: false }),
  67: constant({ type: 'uint', value: 0 }),
  68: constant({ type: 'ulong', value: 0n }),
  80: fixed('ubyte', 1, (bytes, at) => bytes.readUInt8(at)),
  81: fixed('byte', 1, (bytes, at) => bytes.readInt8(at)),
  82: fixed('uint', 1, (bytes, at) => bytes.readUInt8(at)),
  83: fixed('ulong', 1, (bytes, at) => BigInt(bytes.readUInt8(at))),
  84: fixed('int', 1, (bytes, at) => bytes.readInt8(at)),
  85: fixed('long', 1, (bytes, at) => BigInt(bytes.readInt8(at))),
  86: fixed('boolean', 1, (bytes, at) => bytes.readUInt8(at) !== 0),
  96: fixed('ushort', 2, (bytes, at) => bytes.readUInt16BE(at)),
  97: fixed('short', 2, (bytes, at) => bytes.readInt16BE(at)),
  112: fixed('uint', 4, (bytes, at) => bytes.readUInt32BE(at)),
  113: fixed('int', 4, (bytes, at) => bytes.readInt32BE(at)),
  114: fixed('float', 4, (bytes, at) => bytes.readFloatBE(at)),
  115: fixed('char', 4, (bytes, at) => characterOf(bytes.readUInt32BE(at))),
  116: raw('decimal32', 4),
  128: fixed('ulong', 8, (bytes, at) => bytes.readBigUInt64BE(at)),
  129: fixed('long', 8, (bytes, at) => bytes.readBigInt64BE(at)),
  130: fixed('double', 8, (bytes, at) => bytes.readDoubleBE(at)),
  131: fixed('timestamp', 8, (bytes, at) => bytes.readBigInt64BE(at)),
  132: raw('decimal64', 8),
  148: raw('decimal128', 16),
  152: raw('uuid', 16),
  160: sized('binary', true),
  176: sized('binary', false),
  161: sized('string', true),
  177: sized('string', false),
  163: sized('symbol', true),
  179: sized('symbol', false),
}

/** Size and count of a list, a map or an array. Answers the count and where the value ends. */
export function readHead(reader: ByteReader, isShort: boolean): { count: number; end: number } {
  const size = isShort ? reader.uint8() : reader.uint32()
  const end = reader.position + size
  if (size > reader.remaining) throw new DecodeError('a value is longer than what it is in')
  return { count: isShort ? reader.uint8() : reader.uint32(), end }
}

function readItems(reader: ByteReader, isShort: boolean, depth: number): Value[] {
  const { count, end } = readHead(reader, isShort)
  // Each takes a byte at least.
  if (count > end - reader.position) throw new DecodeError('a value has fewer items than it says')
  countValues(reader, count)
  const items: Value[] = []
  for (let at = 0; at < count; at++) items.push(readValue(reader, depth + 1))
  if (reader.position !== end) throw new DecodeError('a value does not end where it says')
  return items
}

function pairsOf(items: readonly Value[]): [Value, Value][] {
  if (items.length % 2 !== 0) throw new DecodeError('a map has a key without a value')
  const pairs: [Value, Value][] = []
  for (let at = 0; at < items.length; at += 2) {
    pairs.push([items[at] as Value, items[at + 1] as Value])
  }
  return pairs
}

function readArray(reader: ByteReader, isShort: boolean, depth: number): Value[] {
  const { count, end } = readHead(reader, isShort)
  const code = reader.uint8()
  const descriptor = code === 0 ? readValue(reader, depth + 1) : undefined
  const inner = descriptor === undefined ? code : reader.uint8()
  if (inner === 0) throw new DecodeError('an array of values that are described twice')
  const isEmpty = inner >= 0x40 && inner < 0x50
  const most = isEmpty ? EMPTY_ELEMENTS_MAX : end - reader.position
  if (count > most) throw new DecodeError('an array has fewer elements than it says')
  countValues(reader, isEmpty ? count * EMPTY_ELEMENT_VALUES : count)
  const items: Value[] = []
  for (let at = 0; at < count; at++) {
    const value = readAs(reader, inner, depth + 1)
    items.push(descriptor ? { type: 'described', value: { descriptor, value } } : value)
  }
  if (reader.position !== end) throw new DecodeError('an array does not end where it says')
  return items
}

/** Moves on behind a value without looking into it. Throws as `readValue`. */
export function skipValue(reader: ByteReader): void {
  let code = reader.uint8()
  for (let depth = 0; code === 0; depth++) {
    if (depth > DEPTH_MAX) throw new DecodeError('values are nested too deep')
    skipValue(reader)
    code = reader.uint8()
  }
  const width = WIDTHS[code >> 4]
  if (width === undefined) throw new DecodeError(`no type has the code 0x${code.toString(16)}`)
  if (width >= 0) reader.skip(width)
  else reader.skip(width === ONE_BYTE ? reader.uint8() : reader.uint32())
}

const ONE_BYTE = -1
const FOUR_BYTES = -4
/** Bytes of a value by the upper half of its code; below 0: of the length before it. */
const WIDTHS: readonly (number | undefined)[] = [
  ...[undefined, undefined, undefined, undefined, 0, 1, 2, 4, 8, 16],
  ...[ONE_BYTE, FOUR_BYTES, ONE_BYTE, FOUR_BYTES, ONE_BYTE, FOUR_BYTES],
]

/** The code of each type in its longest form, in which arrays have all their elements. */
const CODES: Readonly<Record<Exclude<ValueType, 'described'>, number>> = {
  null: 0x40,
  boolean: 0x56,
  ubyte: 0x50,
  ushort: 0x60,
  uint: 0x70,
  ulong: 0x80,
  byte: 0x51,
  short: 0x61,
  int: 0x71,
  long: 0x81,
  float: 0x72,
  double: 0x82,
  decimal32: 0x74,
  decimal64: 0x84,
  decimal128: 0x94,
  char: 0x73,
  timestamp: 0x83,
  uuid: 0x98,
  binary: 0xb0,
  string: 0xb1,
  symbol: 0xb3,
  list: 0xd0,
  map: 0xd1,
  array: 0xf0,
}

export function writeValue(writer: ByteWriter, given: Value): void {
  const { type, value } = given
  if (type === 'described') {
    writer.uint8(0)
    writeValue(writer, value.descriptor)
    writeValue(writer, value.value)
    return
  }
  if (type === 'boolean') {
    writer.uint8(value ? 0x41 : 0x42)
    return
  }
  if (type === 'symbol' || type === 'string') {
    writeText(writer, type, value)
    return
  }
  writer.uint8(CODES[type])
  writeContent(writer, given)
}

export function writeText(writer: ByteWriter, type: 'symbol' | 'string', value: string): void {
  const bytes = Buffer.from(value, type === 'symbol' ? 'latin1' : 'utf8')
  const isShort = bytes.length < 256
  if (isShort) {
    writer.uint8(type === 'symbol' ? 0xa3 : 0xa1)
    writer.uint8(bytes.length)
  } else {
    writer.uint8(CODES[type])
    writer.uint32(bytes.length)
  }
  writer.bytes(bytes)
}

type Write<V> = (writer: ByteWriter, value: V) => void

function number(bytes: number, write: (into: Buffer, value: number) => void): Write<number> {
  return (writer, value) => {
    const into = Buffer.allocUnsafe(bytes)
    write(into, value)
    writer.bytes(into)
  }
}

function whole(write: (into: Buffer, value: bigint) => void): Write<bigint> {
  return (writer, value) => {
    const into = Buffer.allocUnsafe(8)
    write(into, value)
    writer.bytes(into)
  }
}

const bytes: Write<Buffer> = (writer, value) => writer.bytes(value)
const signed = whole((into, value) => into.writeBigInt64BE(value))

/** With its length in four bytes before it. */
function long<V>(write: Write<V>): Write<V> {
  return (writer, value) => {
    writer.uint32(0)
    const start = writer.length
    write(writer, value)
    writer.lengthSince(start)
  }
}

/** Each writes a value behind its code. */
const WRITERS: { readonly [T in Exclude<ValueType, 'described'>]: Write<Types[T]> } = {
  null: () => undefined,
  boolean: (writer, value) => writer.uint8(value ? 1 : 0),
  ubyte: (writer, value) => writer.uint8(value),
  byte: (writer, value) => writer.uint8(value & 0xff),
  ushort: (writer, value) => writer.uint16(value),
  short: (writer, value) => writer.uint16(value & 0xffff),
  uint: (writer, value) => writer.uint32(value),
  int: (writer, value) => writer.uint32(value >>> 0),
  ulong: whole((into, value) => into.writeBigUInt64BE(value)),
  long: signed,
  timestamp: signed,
  float: number(4, (into, value) => into.writeFloatBE(value)),
  double: number(8, (into, value) => into.writeDoubleBE(value)),
  char: (writer, value) => writer.uint32(value.codePointAt(0) ?? 0),
  decimal32: bytes,
  decimal64: bytes,
  decimal128: bytes,
  uuid: bytes,
  binary: long(bytes),
  string: long((writer, value) => writer.bytes(Buffer.from(value))),
  symbol: long((writer, value) => writer.bytes(Buffer.from(value, 'latin1'))),
  list: long((writer, value) => {
    writer.uint32(value.length)
    for (const item of value) writeValue(writer, item)
  }),
  map: long((writer, value) => {
    writer.uint32(value.length * 2)
    for (const pair of value) for (const item of pair) writeValue(writer, item)
  }),
  array: long((writer, value) => writeArray(writer, value)),
}

/** Writes the value behind its code; one that is described has none. */
function writeContent(writer: ByteWriter, { type, value }: Value): void {
  const write = WRITERS[type as keyof typeof WRITERS] as Write<Value['value']>
  write(writer, value)
}

/** All elements have the type of the first one. */
function writeArray(writer: ByteWriter, items: readonly Value[]): void {
  writer.uint32(items.length)
  const first = items[0] ?? { type: 'symbol', value: '' }
  let inner = first
  if (first.type === 'described') {
    writer.uint8(0)
    writeValue(writer, first.value.descriptor)
    inner = first.value.value
  }
  if (inner.type === 'described') throw new TypeError('an array of values that are described twice')
  writer.uint8(CODES[inner.type])
  for (const item of items)
    writeContent(writer, item.type === 'described' ? item.value.value : item)
}
