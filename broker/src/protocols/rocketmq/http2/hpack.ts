/** HPACK (RFC 7541): the header blocks of requests are read in full, and those of answers are written plainly. */
import { Http2Error } from './frames.ts'
import { decodeHuffman } from './huffman.ts'

/** The headers of one request, counted as RFC 9113 section 6.5.2 does; also the bound of their block. */
export const HEADERS_BYTES_MAX = 64 * 1024
/** The size of the dynamic table that every client may assume. */
const TABLE_BYTES_MAX = 4_096
/** A field counts this much besides its name and value (section 4.1). */
const FIELD_BYTES = 32

export interface Field {
  readonly name: string
  /** One character for each byte. */
  readonly value: string
  /** False: its name is too long, or it has characters that no field may have (RFC 9113, section 8.2.1). */
  readonly isValid: boolean
}

/** Appendix A. */
const STATIC_TABLE =
  `:authority :method=GET :method=POST :path=/ :path=/index.html :scheme=http :scheme=https
  :status=200 :status=204 :status=206 :status=304 :status=400 :status=404 :status=500 accept-charset
  accept-encoding=gzip,+deflate accept-language accept-ranges accept access-control-allow-origin age allow
  authorization cache-control content-disposition content-encoding content-language content-length content-location
  content-range content-type cookie date etag expect expires from host if-match if-modified-since if-none-match
  if-range if-unmodified-since last-modified link location max-forwards proxy-authenticate proxy-authorization range
  referer refresh retry-after server set-cookie strict-transport-security transfer-encoding user-agent vary via
  www-authenticate`
    .split(/\s+/)
    .map((entry): Field => {
      const [name = '', value = ''] = entry.replace('+', ' ').split('=')
      return { name, value, isValid: true }
    })

/** Two bytes can repeat a name of the table, and it is checked each time: a long one would buy much work. */
const NAME = /^:?[\da-z!#$%&'*+.^_`|~-]{1,256}$/
const VALUE = /^[\t -~\x80-\xff]*$/

/** Reads the blocks of one connection. It must be given all of them in their order, also those of refused streams. */
export class HeaderDecoder {
  /** The dynamic table, oldest first. */
  readonly #table: Field[] = []
  #tableBytes = 0
  #tableBytesMax = TABLE_BYTES_MAX
  #block: Buffer = Buffer.alloc(0)
  #at = 0

  /** Throws Http2Error: compression, or enhanceYourCalm for too many bytes. */
  decode(block: Buffer): Field[] {
    this.#block = block
    this.#at = 0
    const fields: Field[] = []
    let bytes = 0
    while (this.#at < block.length) {
      const first = block[this.#at] as number
      if (first >> 5 === 1) {
        this.#resize(this.#integer(5), fields.length)
        continue
      }
      const isKept = first >> 6 === 1
      const field = first >> 7 === 1 ? this.#entry(this.#integer(7)) : this.#literal(isKept ? 6 : 4)
      if (isKept) this.#keep(field)
      bytes += sizeOf(field)
      if (bytes > HEADERS_BYTES_MAX) throw new Http2Error('enhanceYourCalm', 'too many headers')
      fields.push(field)
    }
    return fields
  }

  #entry(index: number): Field {
    const age = index - STATIC_TABLE.length
    const field = age > 0 ? this.#table[this.#table.length - age] : STATIC_TABLE[index - 1]
    if (field === undefined) throw new Http2Error('compression', 'no header has such an index')
    return field
  }

  #literal(indexBits: number): Field {
    const index = this.#integer(indexBits)
    const name = index === 0 ? this.#text() : this.#entry(index).name
    const value = this.#text()
    return { name, value, isValid: NAME.test(name) && VALUE.test(value) }
  }

  #keep(field: Field): void {
    this.#table.push(field)
    this.#tableBytes += sizeOf(field)
    this.#evict()
  }

  #resize(bytes: number, fieldsBefore: number): void {
    if (fieldsBefore > 0 || bytes > TABLE_BYTES_MAX) {
      throw new Http2Error('compression', 'the size of the table is too large, or comes too late')
    }
    this.#tableBytesMax = bytes
    this.#evict()
  }

  #evict(): void {
    while (this.#tableBytes > this.#tableBytesMax) {
      this.#tableBytes -= sizeOf(this.#table.shift() as Field)
    }
  }

  /** Section 5.1. */
  #integer(prefixBits: number): number {
    const full = (1 << prefixBits) - 1
    let value = this.#byte() & full
    if (value < full) return value
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.#byte()
      value += (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
    throw new Http2Error('compression', 'a number in the headers is too large')
  }

  /** Section 5.2. */
  #text(): string {
    const block = this.#block
    const isCoded = (block[this.#at] ?? 0) >= 0x80
    const length = this.#integer(7)
    const start = this.#at
    const end = start + length
    if (end > block.length) throw cutOff()
    this.#at = end
    const text = isCoded ? decodeHuffman(block, start, end) : block.toString('latin1', start, end)
    if (text === undefined) throw new Http2Error('compression', 'a header is no Huffman code')
    return text
  }

  #byte(): number {
    const byte = this.#block[this.#at++]
    if (byte === undefined) throw cutOff()
    return byte
  }
}

function cutOff(): Http2Error {
  return new Http2Error('compression', 'the headers are cut off')
}

function sizeOf({ name, value }: Field): number {
  return name.length + value.length + FIELD_BYTES
}

/**
 * Encodes headers of ASCII without a table. The block begins by setting the table's size to 0, which satisfies a client
 * that lowers its limit at any time (section 4.2).
 */
export function encodeHeaders(headers: Readonly<Record<string, string>>): Buffer {
  const bytes = [0x20]
  for (const field of Object.entries(headers)) {
    bytes.push(0)
    for (const text of field) bytes.push(...lengthOf(text), ...Buffer.from(text, 'latin1'))
  }
  return Buffer.from(bytes)
}

function lengthOf({ length }: string): number[] {
  if (length < 0x7f) return [length]
  const bytes = [0x7f]
  let rest = length - 0x7f
  for (; rest >= 0x80; rest >>= 7) bytes.push((rest & 0x7f) | 0x80)
  return [...bytes, rest]
}

/** The headers of a request by name, the first of each; undefined: it is malformed (RFC 9113, sections 8.2 and 8.3). */
export function requestOf(fields: readonly Field[]): Map<string, string> | undefined {
  const headers = new Map<string, string>()
  let isPastPseudo = false
  for (const { name, value, isValid } of fields) {
    const isPseudo = name.startsWith(':')
    const isRepeated = headers.has(name)
    if (!isValid || (isPseudo && (isPastPseudo || isRepeated || !PSEUDO.includes(name)))) return
    if (name === 'te' ? value !== 'trailers' : OF_HTTP_1.includes(name)) return
    if (!isRepeated) headers.set(name, value)
    isPastPseudo = !isPseudo
  }
  return headers.get(':method') && headers.get(':scheme') && headers.get(':path')
    ? headers
    : undefined
}

const PSEUDO = [':method', ':scheme', ':path', ':authority']
const OF_HTTP_1 = ['connection', 'proxy-connection', 'keep-alive', 'transfer-encoding', 'upgrade']
