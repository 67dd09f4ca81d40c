/**
 * The sections of a message, found without decoding what nobody asks for. The bytes stay as they came: the publisher's
 * message may not be changed on its way. [AMQP 1.0 section 3.2]
 */
import { ByteReader, ShortInputError } from '../../shared/byte-reader.ts'
import { type CompositeOf, type Fields, Section } from '../packets.ts'
import { expectComposite, fieldsOf, readComposite, readDescriptor } from './composites.ts'
import { DecodeError } from './decode-error.ts'
import { LastDecoded } from './last-decoded.ts'
import { countValues, readValue, skipValue } from './values.ts'

/** From one byte of the message to another. */
export interface Span {
  readonly start: number
  readonly end: number
}

export interface Sections {
  readonly header: Span | undefined
  readonly messageAnnotations: Span | undefined
  readonly properties: Span | undefined
  readonly applicationProperties: Span | undefined
  /** Annotations and properties that are to be kept: without the header, and the annotations for the next hop. */
  readonly kept: Span
  /** The payload as other protocols take it: a text or bytes, or the whole body with its codes. */
  readonly payload: Span
}

class DisorderError extends DecodeError {}

const NOWHERE: Span = { start: 0, end: 0 }

/** Throws DecodeError; `isDisorder` tells one that `inOrder` repairs. */
export function sectionsOf(message: Buffer): Sections {
  try {
    return readSections(new ByteReader(message))
  } catch (error) {
    if (error instanceof ShortInputError) throw new DecodeError('a section is cut off')
    throw error
  }
}

function readSections(reader: ByteReader): Sections {
  const kept = { start: 0, end: reader.end }
  const found: { -readonly [Name in keyof Sections]: Sections[Name] } = {
    header: undefined,
    messageAnnotations: undefined,
    properties: undefined,
    applicationProperties: undefined,
    kept,
    payload: NOWHERE,
  }
  for (let code = 0; reader.remaining > 0; ) {
    const start = reader.position
    code = readSectionCode(reader, code)
    const valueAt = reader.position
    skipValue(reader)
    const end = reader.position
    if (code <= Section.deliveryAnnotations) kept.start = end
    if (code === Section.header) found.header = { start, end }
    else if (code === Section.messageAnnotations) found.messageAnnotations = { start, end }
    else if (code === Section.properties) found.properties = { start, end }
    else if (code === Section.applicationProperties) found.applicationProperties = { start, end }
    if (code < Section.data) continue
    const isFirst = found.payload === NOWHERE
    if (isFirst) kept.end = start
    if (code === Section.footer) continue
    found.payload = { start: isFirst ? (contentAt(reader.bytes, valueAt) ?? start) : kept.end, end }
  }
  if (found.payload === NOWHERE) found.payload = { start: kept.end, end: kept.end }
  return found
}

function readSectionCode(reader: ByteReader, codeBefore: number): number {
  const code = readDescriptor(reader)
  if (code < Section.header || code > Section.footer) {
    throw new DecodeError('a message has a section that nobody knows')
  }
  if (code < codeBefore) throw new DisorderError('sections in disorder')
  countValues(reader, 1)
  return code
}

/** The first byte of a text or of binary data, or the end of a null; undefined: the value is something else. */
function contentAt(message: Buffer, valueAt: number): number | undefined {
  const code = message[valueAt]
  if (code === 0x40) return valueAt + 1
  if (code === 0xa0 || code === 0xa1) return valueAt + 2
  return code === 0xb0 || code === 0xb1 ? valueAt + 5 : undefined
}

export function isDisorder(error: unknown): boolean {
  return error instanceof DisorderError
}

/** The same message with its sections in order: some clients write an empty body first. Throws DecodeError. */
export function inOrder(message: Buffer): Buffer {
  const sections: { readonly code: number; readonly bytes: Buffer }[] = []
  const reader = new ByteReader(message)
  while (reader.remaining > 0) {
    const start = reader.position
    const code = readDescriptor(reader)
    countValues(reader, 1)
    skipValue(reader)
    sections.push({ code, bytes: message.subarray(start, reader.position) })
  }
  sections.sort((one, other) => one.code - other.code)
  return Buffer.concat(sections.map(({ bytes }) => bytes))
}

function at(message: Buffer, { start, end }: Span): ByteReader {
  const reader = new ByteReader(message)
  reader.position = start
  return reader.limit(end)
}

export const NO_HEADER: CompositeOf<'header'> = { name: 'header' }
export const NO_PROPERTIES: CompositeOf<'properties'> = { name: 'properties' }
export const NO_FIELDS: Fields = new Map()

/** Throws DecodeError, as the others do. */
export function headerIn(message: Buffer, span: Span | undefined): CompositeOf<'header'> {
  if (span === undefined) return NO_HEADER
  return expectComposite(readComposite(at(message, span)), 'header')
}

export function propertiesIn(message: Buffer, span: Span | undefined): CompositeOf<'properties'> {
  if (span === undefined) return NO_PROPERTIES
  return expectComposite(readComposite(at(message, span)), 'properties')
}

/** JMS gives each message annotations, which say the kind of its body and of its destination. */
const lastAnnotations = new LastDecoded<Fields>()

/** Annotations, or properties of the application. `spare`: so many more values must still fit. */
export function mapIn(message: Buffer, span: Span | undefined, spare = 0): Fields {
  if (span === undefined) return NO_FIELDS
  const reader = at(message, span)
  countValues(reader, spare)
  try {
    if (readDescriptor(reader) !== Section.messageAnnotations) return fieldsOf(readValue(reader))
    const start = reader.position
    return (
      lastAnnotations.take(reader) ??
      lastAnnotations.keep(reader, start, fieldsOf(readValue(reader)))
    )
  } catch (error) {
    if (error instanceof ShortInputError) throw new DecodeError('a section is cut off')
    throw error
  }
}
