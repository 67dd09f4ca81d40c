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
  /** By the code of the section, counted from the header's. */
  const found = new Array<Span | undefined>(Section.footer - Section.header + 1)
  const spanOf = (code: number) => found[code - Section.header]
  const reader = new ByteReader(message)
  let body: Span | undefined
  let bodies = 0
  let kind = 0
  try {
    while (reader.remaining > 0) {
      const start = reader.position
      const code = readDescriptor(reader)
      const isBody = code >= Section.data && code <= Section.value
      if (code < Section.header || code > Section.footer) {
        throw new DecodeError('a message has a section that nobody knows')
      }
      if (code < kind) throw new DisorderError('sections in disorder')
      kind = code
      countValues(reader, 1)
      skipValue(reader)
      const span = { start, end: reader.position }
      if (isBody) {
        bodies++
        body = { start: body?.start ?? start, end: span.end }
      } else found[code - Section.header] = span
    }
  } catch (error) {
    if (error instanceof ShortInputError) throw new DecodeError('a section is cut off')
    throw error
  }
  const start = (spanOf(Section.deliveryAnnotations) ?? spanOf(Section.header) ?? NOWHERE).end
  const end = (body ?? spanOf(Section.footer))?.start ?? message.length
  const plain = body && bodies === 1 ? contentOf(message, body) : undefined
  return {
    header: spanOf(Section.header),
    messageAnnotations: spanOf(Section.messageAnnotations),
    properties: spanOf(Section.properties),
    applicationProperties: spanOf(Section.applicationProperties),
    kept: { start, end },
    payload: plain ?? body ?? { start: end, end },
  }
}

/** The bytes of a text or of binary data within a body, none for null; undefined: it is something else. */
function contentOf(message: Buffer, { start, end }: Span): Span | undefined {
  const reader = new ByteReader(message)
  reader.position = start
  readDescriptor(reader)
  const code = reader.uint8()
  if (code === 0x40) return { start: end, end }
  if (code === 0xa0 || code === 0xa1) return { start: reader.position + 1, end }
  if (code === 0xb0 || code === 0xb1) return { start: reader.position + 4, end }
  return undefined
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
