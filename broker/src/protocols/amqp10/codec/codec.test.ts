import { describe, expect, test } from 'vitest'
import { ByteReader } from '../../shared/byte-reader.ts'
import { ByteWriter } from '../../shared/byte-writer.ts'
import { readComposite } from './composites.ts'
import { DecodeError } from './decode-error.ts'
import { sectionsOf } from './message.ts'
import { readPlainTransfer } from './transfer.ts'
import { readValue, skipValue, type Value, writeValue } from './values.ts'

const VALUES: readonly Value[] = [
  { type: 'null', value: null },
  { type: 'boolean', value: true },
  { type: 'ubyte', value: 255 },
  { type: 'ushort', value: 65_535 },
  { type: 'uint', value: 4_294_967_295 },
  { type: 'ulong', value: 2n ** 64n - 1n },
  { type: 'byte', value: -128 },
  { type: 'short', value: -32_768 },
  { type: 'int', value: -2_147_483_648 },
  { type: 'long', value: -(2n ** 63n) },
  { type: 'float', value: 0.5 },
  { type: 'double', value: 0.1 },
  { type: 'decimal64', value: Buffer.alloc(8, 7) },
  { type: 'char', value: '😀' },
  { type: 'timestamp', value: 1_700_000_000_000n },
  { type: 'uuid', value: Buffer.alloc(16, 3) },
  { type: 'binary', value: Buffer.alloc(300, 1) },
  { type: 'string', value: 'ä'.repeat(200) },
  { type: 'symbol', value: 'amqp:accepted:list' },
  { type: 'list', value: [{ type: 'short', value: 1 }] },
  {
    type: 'map',
    value: [
      [
        { type: 'int', value: 1 },
        { type: 'string', value: 'a' },
      ],
    ],
  },
  {
    type: 'array',
    value: [
      { type: 'symbol', value: 'a' },
      { type: 'symbol', value: 'b' },
    ],
  },
  {
    type: 'array',
    value: [
      { type: 'boolean', value: true },
      { type: 'boolean', value: false },
    ],
  },
  {
    type: 'described',
    value: { descriptor: { type: 'ulong', value: 9n }, value: { type: 'byte', value: 1 } },
  },
]

function encoded(value: Value): Buffer {
  const writer = new ByteWriter({ headBytes: 0, capacityBytes: 16 })
  writeValue(writer, value)
  return writer.finish(0)
}

describe('values', () => {
  test.each(VALUES)('$type comes back with its type [AMQP 1.0 1.6]', (value) => {
    const bytes = encoded(value)
    expect(readValue(new ByteReader(bytes))).toEqual(value)
    const skipping = new ByteReader(bytes)
    skipValue(skipping)
    expect(skipping.remaining).toBe(0)
  })

  test('refuse lists within lists without end, and counts that nothing stands behind', () => {
    const deep = Buffer.concat(Array.from({ length: 100 }, () => Buffer.of(0, 0x43)))
    expect(() => readValue(new ByteReader(deep))).toThrow('too deep')
    const many = Buffer.of(0xf0, 0, 0, 0, 5, 0xff, 0xff, 0xff, 0xff, 0x40)
    expect(() => readValue(new ByteReader(many))).toThrow('fewer elements')
  })
})

describe('sectionsOf', () => {
  const body = Buffer.of(0, 0x53, 0x77, 0xa1, 2, 0x68, 0x69)

  test('finds the text of a message as its payload', () => {
    const { payload, kept } = sectionsOf(Buffer.concat([Buffer.of(0, 0x53, 0x70, 0x45), body]))
    expect([payload, kept]).toEqual([
      { start: 9, end: 11 },
      { start: 4, end: 4 },
    ])
  })

  test('takes a body of several parts with its codes', () => {
    const data = Buffer.of(0, 0x53, 0x75, 0xa0, 1, 7)
    expect(sectionsOf(Buffer.concat([data, data])).payload).toEqual({ start: 0, end: 12 })
  })

  test('refuses sections in disorder', () => {
    const header = Buffer.of(0, 0x53, 0x70, 0x45)
    expect(() => sectionsOf(Buffer.concat([body, header]))).toThrow('disorder')
  })
})

test.each([
  ['a transfer', '005314c00f075201700000ffffa0010943414240', undefined],
  [
    'one in a transaction',
    '005314c01a095201700000ffffa0010943414240005334c00501a002070742',
    { name: 'transactionalState', txnId: Buffer.of(7, 7) },
  ],
])(
  'readPlainTransfer reads what readComposite reads or nothing, whichever byte of %s is changed',
  (_name, hex, state) => {
    const whole = Buffer.concat([Buffer.from(hex, 'hex'), Buffer.alloc(32)])
    expect(readPlainTransfer(new ByteReader(whole))).toMatchObject({
      handle: 1,
      deliveryId: 65_535,
      settled: true,
      state,
    })
    for (let change = 0; change < (hex.length / 2) * 256; change++) {
      const bytes = Buffer.from(whole)
      bytes[change >> 8] = change & 0xff
      const [quick, general] = [new ByteReader(bytes), new ByteReader(bytes)]
      const read = unlessSpoiled(() => readPlainTransfer(quick) ?? readComposite(quick))
      const expected = unlessSpoiled(() => readComposite(general))
      // A field of another type that says false is taken for one that is absent.
      if (expected === undefined) continue
      const usual = { settled: false, more: false, resume: false, messageFormat: 0 }
      expect({ ...usual, ...read }).toEqual({ ...usual, ...expected })
      expect(quick.position).toBe(general.position)
    }
  },
)

test('a header that differs from the one before in any byte is decoded anew, and a cut one is refused', () => {
  const read = (hex: string) => readComposite(new ByteReader(Buffer.from(hex, 'hex')))
  const usual = '005370c00402415004'
  expect(read(usual)).toBe(read(`${usual}00`))
  expect(read('005370c00402415005')).toEqual({ name: 'header', durable: true, priority: 5 })
  expect(read('005370c00402425005')).toEqual({ name: 'header', durable: false, priority: 5 })
  const cut = new ByteReader(Buffer.from('005370c00402425005', 'hex')).limit(8)
  expect(() => readComposite(cut)).toThrow('longer than what it is in')
})

function unlessSpoiled<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (error instanceof DecodeError) return undefined
    throw error
  }
}
