/** Described lists, as the tables of packets.ts have them, from and to bytes. */
import { type ByteReader, ShortInputError } from '../../shared/byte-reader.ts'
import type { ByteWriter } from '../../shared/byte-writer.ts'
import {
  COMPOSITES,
  type Composite,
  type CompositeName,
  type CompositeOf,
  type Fields,
  type Kind,
} from '../packets.ts'
import { DecodeError } from './decode-error.ts'
import { LastDecoded } from './last-decoded.ts'
import { readHead, readValue, skipValue, type Value, writeText, writeValue } from './values.ts'

interface Shape {
  readonly name: CompositeName
  readonly fields: readonly (readonly [name: string, kind: Kind])[]
  readonly last: LastDecoded<Composite> | undefined
}

/** These are mostly the same from one message to the next. */
const REPEATED: readonly string[] = ['header', 'transactionalState'] satisfies CompositeName[]

const BY_CODE: (Shape | undefined)[] = []
const SHAPES = new Map<CompositeName, { readonly code: number; readonly fields: Shape['fields'] }>()
for (const [name, { code, fields }] of Object.entries(COMPOSITES)) {
  const shape = {
    name: name as CompositeName,
    fields: Object.entries(fields) as Shape['fields'],
    last: REPEATED.includes(name) ? new LastDecoded<Composite>() : undefined,
  }
  BY_CODE[code] = shape
  SHAPES.set(shape.name, { code, fields: shape.fields })
}

/** The names that descriptors have as symbols. Few clients use them, but Proton does for transactions. */
const BY_SYMBOL = new Map([
  ['amqp:delivery-annotations:map', 0x71],
  ['amqp:message-annotations:map', 0x72],
  ['amqp:application-properties:map', 0x74],
  ['amqp:data:binary', 0x75],
  ['amqp:amqp-sequence:list', 0x76],
  ['amqp:amqp-value:*', 0x77],
  ['amqp:footer:map', 0x78],
])
for (const [name, { code }] of SHAPES) {
  BY_SYMBOL.set(`amqp:${name.replace(/[A-Z]/g, '-$&').toLowerCase()}:list`, code)
}

const SMALL_ULONG = 0x53

/** The code of a described value; -1: none that is known. Throws DecodeError. */
export function readDescriptor(reader: ByteReader): number {
  if (reader.uint8() !== 0) throw new DecodeError('a described value is missing')
  if (reader.bytes[reader.position] === SMALL_ULONG) return reader.uint16() & 0xff
  const descriptor = readValue(reader)
  if (descriptor.type === 'symbol') return BY_SYMBOL.get(descriptor.value) ?? -1
  if (descriptor.type !== 'ulong') throw new DecodeError('a descriptor is a ulong or a symbol')
  return descriptor.value < 256n ? Number(descriptor.value) : -1
}

const DEPTH_MAX = 8

/** One of the table, from its descriptor on. Throws DecodeError. */
export function readComposite(reader: ByteReader, depth = 0): Composite {
  try {
    const code = readDescriptor(reader)
    const shape = BY_CODE[code]
    if (shape === undefined) throw new DecodeError(`nothing has the descriptor ${code}`)
    if (depth > DEPTH_MAX) throw new DecodeError('values are nested too deep')
    const { last } = shape
    if (last === undefined) return readFields(reader, shape, depth)
    const start = reader.position
    return last.take(reader) ?? last.keep(reader, start, readFields(reader, shape, depth))
  } catch (error) {
    if (error instanceof ShortInputError) throw new DecodeError('a value is cut off')
    throw error
  }
}

function readFields(reader: ByteReader, { name, fields }: Shape, depth: number): Composite {
  const found: Record<string, unknown> = { name }
  const code = reader.uint8()
  if (code === 0x45) return found as unknown as Composite
  if (code !== 0xc0 && code !== 0xd0) throw new DecodeError(`${name} is no list`)
  const { count, end } = readHead(reader, code === 0xc0)
  for (let at = 0; at < count; at++) {
    const field = fields[at]
    if (reader.bytes[reader.position] === 0x40) reader.skip(1)
    else if (field === undefined) skipValue(reader)
    else found[field[0]] = readField(reader, field[1], depth)
    if (reader.position > end) throw new DecodeError(`${name} is longer than it says`)
  }
  if (reader.position !== end) throw new DecodeError(`${name} does not end where it says`)
  return found as unknown as Composite
}

function readField(reader: ByteReader, kind: Kind, depth: number): unknown {
  if (kind === 'composite') return readComposite(reader, depth + 1)
  const read = readValue(reader, depth)
  if (kind === 'any') return read
  const { type, value } = read
  if (kind === 'map') return fieldsOf(read)
  if (kind === 'symbols') {
    const all = type === 'array' ? value : [read]
    return all.map((one) => textOf(one, 'symbol'))
  }
  if (kind === 'string' || kind === 'symbol') return textOf(read, kind)
  if (kind === 'ulong' && type === 'ulong') return Number(value)
  if (kind === 'timestamp' && type === 'timestamp') return Number(value)
  if (type !== kind) throw new DecodeError(`a ${type} instead of a ${kind}`)
  return value
}

/** Some clients take one for the other. */
function textOf({ type, value }: Value, kind: string): string {
  if (type === 'symbol' || type === 'string') return value
  throw new DecodeError(`a ${type} instead of a ${kind}`)
}

/** A map by its keys, which are texts or symbols; others are left out. Throws DecodeError. */
export function fieldsOf({ type, value }: Value): Fields {
  if (type === 'null') return new Map()
  if (type !== 'map') throw new DecodeError(`a ${type} instead of a map`)
  const fields = new Map<string, Value>()
  for (const [key, one] of value) {
    if (key.type === 'symbol' || key.type === 'string') fields.set(key.value, one)
  }
  return fields
}

export function writeComposite(writer: ByteWriter, composite: Composite): void {
  const { code, fields } = SHAPES.get(composite.name) as { code: number; fields: Shape['fields'] }
  writer.uint8(0)
  writer.uint8(0x53)
  writer.uint8(code)
  const given = composite as Readonly<Record<string, unknown>>
  let count = fields.length
  while (count > 0 && given[(fields[count - 1] as Shape['fields'][number])[0]] === undefined)
    count--
  if (count === 0) {
    writer.uint8(0x45)
    return
  }
  writer.uint8(0xd0)
  writer.uint32(0)
  const start = writer.length
  writer.uint32(count)
  for (let at = 0; at < count; at++) {
    const [name, kind] = fields[at] as Shape['fields'][number]
    writeField(writer, kind, given[name])
  }
  writer.lengthSince(start)
}

function writeField(writer: ByteWriter, kind: Kind, value: unknown): void {
  if (value === undefined) writer.uint8(0x40)
  else if (kind === 'composite') writeComposite(writer, value as Composite)
  else if (kind === 'string' || kind === 'symbol') writeText(writer, kind, value as string)
  else writeValue(writer, typedValue(kind, value))
}

function typedValue(kind: Exclude<Kind, 'composite'>, value: unknown): Value {
  switch (kind) {
    case 'any':
      return value as Value
    case 'symbols': {
      const symbols = value as readonly string[]
      return { type: 'array', value: symbols.map((one) => ({ type: 'symbol', value: one })) }
    }
    case 'map': {
      const pairs = Array.from(value as Fields, ([key, one]): [Value, Value] => [
        { type: 'symbol', value: key },
        one,
      ])
      return { type: 'map', value: pairs }
    }
    case 'ulong':
    case 'timestamp': {
      // A number rounds the highest values up, beyond their type.
      const whole = BigInt(value as number)
      const most = kind === 'ulong' ? 0xffff_ffff_ffff_ffffn : 0x7fff_ffff_ffff_ffffn
      return { type: kind, value: whole > most ? most : whole }
    }
    default:
      return { type: kind, value } as Value
  }
}

/** One that must be of a kind. Throws DecodeError. */
export function expectComposite<N extends CompositeName>(
  composite: Composite,
  name: N,
): CompositeOf<N> {
  if (composite.name !== name) throw new DecodeError(`${composite.name} instead of ${name}`)
  return composite as CompositeOf<N>
}
