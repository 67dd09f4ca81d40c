import fc from 'fast-check'
import { expect, it } from 'vitest'
import { numberOf, utf8 } from './text-bytes.ts'

it('encodes every text as Node does', () => {
  const texts = fc.oneof(fc.string({ maxLength: 60, size: 'max' }), fc.string({ unit: 'binary' }))
  fc.assert(fc.property(texts, (text) => utf8(text).equals(Buffer.from(text))))
  expect(utf8('a\x80')).toEqual(Buffer.of(0x61, 0xc2, 0x80))
})

it('reads numbers as Number does, and none from an empty text', () => {
  for (const text of ['0', '007', '1798543315000', '9'.repeat(23), '-1', '1.5', '1e3', ' 2', '1:'])
    expect(numberOf(utf8(text)), text).toBe(Number(text))
  expect(numberOf(utf8(''))).toBeNaN()
})
