/** A client sends many values again with each message, byte for byte. Comparing them costs far less than decoding them. */
import type { ByteReader } from '../../shared/byte-reader.ts'

const BYTES_MAX = 128

/** Keeps one value with its encoding. The value is shared by all who send those bytes, so nobody may change it. */
export class LastDecoded<T> {
  readonly #bytes = new Uint8Array(BYTES_MAX)
  #length = 0
  #value: T | undefined

  /** Moves the reader past the value. Undefined: another one is there, and the reader has not moved. */
  take(reader: ByteReader): T | undefined {
    const { bytes, position } = reader
    const length = this.#length
    if (length > reader.remaining) return undefined
    for (let at = 0; at < length; at++) {
      if (bytes[position + at] !== this.#bytes[at]) return undefined
    }
    reader.position += length
    return this.#value
  }

  /** The reader has just read the value from `start` on. */
  keep(reader: ByteReader, start: number, value: T): T {
    const length = reader.position - start
    if (length > BYTES_MAX) return value
    for (let at = 0; at < length; at++) this.#bytes[at] = reader.bytes[start + at] as number
    this.#length = length
    this.#value = value
    return value
  }
}
