import { expect, test } from 'vitest'
import { ByteReader } from '../../shared/byte-reader.ts'
import { array, bytes, decode, encode, MalformedError, string } from './wire-types.ts'

test.each([false, true])('a text too long for any client is cut; flexible: %s', (flexible) => {
  const form = { version: 0, flexible }
  const written = encode(string, 'x'.repeat(40_000), form)
  expect(decode(string, new ByteReader(written), form)).toBe('x'.repeat(32_767))
})

test('a compact string of more than 32,767 bytes is malformed, as for Kafka', () => {
  const form = { version: 0, flexible: true }
  const written = encode(bytes, Buffer.alloc(32_768, 'x'), form)
  expect(() => decode(string, new ByteReader(written), form)).toThrow(MalformedError)
})

test('a request has few strings that are too long to be hashed', () => {
  const form = { version: 0, flexible: true }
  const read = (count: number) => {
    const written = encode(array(string), Array(count).fill('x'.repeat(16_384)), form)
    return decode(array(string), new ByteReader(written), form)
  }
  expect(read(10)).toHaveLength(10)
  expect(() => read(200)).toThrow(MalformedError)
})
