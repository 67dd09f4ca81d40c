import { expect, test } from 'vitest'
import { ByteReader } from '../../shared/byte-reader.ts'
import { inOrder, sectionsOf } from './message.ts'
import { readValue, VALUES_MAX } from './values.ts'

function listOf(count: number, item: Buffer): Buffer {
  const head = Buffer.alloc(9, 0xd0)
  head.writeUInt32BE(4 + count * item.length, 1)
  head.writeUInt32BE(count, 5)
  return Buffer.concat([head, Buffer.alloc(count * item.length, item)])
}

const read = (bytes: Buffer) => readValue(new ByteReader(bytes))
const EMPTY = Buffer.of(0x45)

test('readValue refuses many arrays whose elements take no bytes', () => {
  const nulls = Buffer.of(0xe0, 2, 255, 0x40)
  expect(read(listOf(4, nulls)).value).toHaveLength(4)
  expect(() => read(listOf(100, nulls))).toThrow('too many values')
})

test('readValue counts the items of all lists together', () => {
  expect(read(listOf(VALUES_MAX, EMPTY)).value).toHaveLength(VALUES_MAX)
  expect(() => read(listOf(2, listOf(VALUES_MAX / 2, EMPTY)))).toThrow('too many values')
})

test('a message has a bounded number of sections, and any number of values in its body', () => {
  const many = Buffer.alloc(5 * (VALUES_MAX + 1), Buffer.of(0, 0x53, 0x75, 0xa0, 0))
  expect(() => sectionsOf(many)).toThrow('too many values')
  expect(() => inOrder(many)).toThrow('too many values')
  const body = Buffer.concat([Buffer.of(0, 0x53, 0x77), listOf(VALUES_MAX * 2, EMPTY)])
  expect(sectionsOf(body).payload.end).toBe(body.length)
})

test.each([
  ['strings', 0xb1],
  ['symbols', 0xb3],
])('readValue refuses many %s that are too long to be hashed', (_name, code) => {
  const textOf = (length: number) =>
    Buffer.concat([Buffer.of(code, 0, 0, length >> 8, length), Buffer.alloc(length, 'a')])
  expect(read(listOf(200, textOf(16_383))).value).toHaveLength(200)
  expect(read(listOf(100, textOf(16_384))).value).toHaveLength(100)
  expect(() => read(listOf(200, textOf(16_384)))).toThrow('too many values')
})
