/** Field tables: every type survives a round trip, RabbitMQ's letters for them. [AMQP 0-9-1 section 4.2.5.5] */
import type { ByteReader } from '../../shared/byte-reader.ts'
import type { ByteWriter } from '../../shared/byte-writer.ts'
import type { Field, Table } from '../packets.ts'
import { AmqpError } from './amqp-error.ts'

/** Tables and arrays within each other: a frame of nothing else must not exhaust the stack. */
const DEPTH_MAX = 100
export const SHORT_BYTES_MAX = 255
const INT64_MIN = -(2n ** 63n)
const LONG = 'l'.charCodeAt(0)

export const EMPTY_TABLE: Table = new Map()

/** Behind its length in four bytes. */
export function readTable(reader: ByteReader, depth = 0): Table {
  const end = endOf(reader, depth)
  if (end === reader.position) return EMPTY_TABLE
  const table = new Map<string, Field>()
  while (reader.position < end) {
    const name = reader.view(reader.uint8()).toString()
    const field = readField(reader, depth)
    if (!table.has(name)) table.set(name, field)
  }
  checkEnd(reader, end)
  return table
}

function endOf(reader: ByteReader, depth: number): number {
  if (depth > DEPTH_MAX) throw new AmqpError('SYNTAX_ERROR', 'a field table is too deep')
  const length = reader.uint32()
  const end = reader.position + length
  if (end > reader.end)
    throw new AmqpError('SYNTAX_ERROR', 'a field table is longer than its frame')
  return end
}

function checkEnd(reader: ByteReader, end: number): void {
  if (reader.position !== end)
    throw new AmqpError('SYNTAX_ERROR', 'a field is longer than its table')
}

function readArray(reader: ByteReader, depth: number): Field[] {
  const end = endOf(reader, depth)
  const fields: Field[] = []
  while (reader.position < end) fields.push(readField(reader, depth))
  checkEnd(reader, end)
  return fields
}

function readField(reader: ByteReader, depth: number): Field {
  const type = String.fromCharCode(reader.uint8())
  switch (type) {
    case 't':
      return { type, value: reader.uint8() !== 0 }
    case 'b':
      return { type, value: reader.view(1).readInt8() }
    case 'B':
      return { type, value: reader.uint8() }
    case 's':
      return { type, value: reader.view(2).readInt16BE() }
    case 'u':
      return { type, value: reader.uint16() }
    case 'I':
      return { type, value: reader.view(4).readInt32BE() }
    case 'i':
      return { type, value: reader.uint32() }
    case 'l':
      return { type, value: reader.view(8).readBigInt64BE() }
    case 'L':
      // The specification's letter, which py-amqp writes. Other clients know RabbitMQ's only: those who get the bytes as
      // they came must find that one.
      reader.bytes[reader.position - 1] = LONG
      return { type: 'l', value: reader.view(8).readBigInt64BE() }
    case 'T':
      return { type, value: reader.view(8).readBigUInt64BE() }
    case 'f':
      return { type, value: reader.view(4).readFloatBE() }
    case 'd':
      return { type, value: reader.view(8).readDoubleBE() }
    case 'D':
      return { type, scale: reader.uint8(), value: reader.uint32() }
    case 'S':
    case 'x':
      return { type, value: reader.copy(reader.uint32()) }
    case 'A':
      return { type, value: readArray(reader, depth + 1) }
    case 'F':
      return { type, value: readTable(reader, depth + 1) }
    case 'V':
      return { type, value: null }
    default:
      throw new AmqpError('SYNTAX_ERROR', `no field has the type ${JSON.stringify(type)}`)
  }
}

/** Behind its length in four bytes. */
export function writeTable(writer: ByteWriter, table: Table): void {
  const at = lengthAt(writer)
  for (const [name, field] of table) {
    writeShort(writer, name)
    writeField(writer, field)
  }
  writer.lengthSince(at)
}

/**
 * A short string. It may have grown since it came: bytes that are no text are longer as characters. What does not fit is cut,
 * since no client is better off without the rest of the frame.
 */
export function writeShort(writer: ByteWriter, value: string): void {
  const bytes = Buffer.from(value).subarray(0, SHORT_BYTES_MAX)
  writer.uint8(bytes.length)
  writer.bytes(bytes)
}

function lengthAt(writer: ByteWriter): number {
  writer.uint32(0)
  return writer.length
}

function writeField(writer: ByteWriter, field: Field): void {
  writer.uint8(field.type.charCodeAt(0))
  switch (field.type) {
    case 't':
      writer.uint8(field.value ? 1 : 0)
      return
    case 'b':
    case 'B':
      writer.uint8(field.value & 0xff)
      return
    case 's':
    case 'u':
      writer.uint16(field.value & 0xffff)
      return
    case 'I':
    case 'i':
      writer.uint32(field.value >>> 0)
      return
    case 'l':
    case 'T':
      writer.bytes(eightBytes((bytes) => bytes.writeBigUInt64BE(BigInt.asUintN(64, field.value))))
      return
    case 'f':
      writer.bytes(eightBytes((bytes) => bytes.writeFloatBE(field.value)).subarray(0, 4))
      return
    case 'd':
      writer.bytes(eightBytes((bytes) => bytes.writeDoubleBE(field.value)))
      return
    case 'D':
      writer.uint8(field.scale)
      writer.uint32(field.value)
      return
    case 'S':
    case 'x':
      writer.uint32(field.value.length)
      writer.bytes(field.value)
      return
    case 'A': {
      const at = lengthAt(writer)
      for (const one of field.value) writeField(writer, one)
      writer.lengthSince(at)
      return
    }
    case 'F':
      writeTable(writer, field.value)
      return
    case 'V':
      return
    default:
      field satisfies never
  }
}

function eightBytes(fill: (bytes: Buffer) => void): Buffer {
  const bytes = Buffer.alloc(8)
  fill(bytes)
  return bytes
}

export function text(value: string): Field {
  return { type: 'S', value: Buffer.from(value) }
}

/** A field for a number that may need more than 32 bits. */
export function long(value: number | bigint): Field {
  const whole = BigInt(value)
  return { type: 'l', value: whole < INT64_MIN ? INT64_MIN : whole }
}
