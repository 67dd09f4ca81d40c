import { expect, test } from 'vitest'
import { encodeHeaders, HeaderDecoder, requestOf } from './hpack.ts'
import { decodeHuffman } from './huffman.ts'

const hex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex')
const pairs = (decoder: HeaderDecoder, block: Buffer) =>
  decoder.decode(block).map(({ name, value }) => `${name} ${value}`)

/** The bytes from 0 to 255, by the codes of RFC 7541, appendix B. */
const EVERY_BYTE = Buffer.from(
  `/8f//Y///+L///4////k///+X///5v///n///+j//+r////z///6f///q////9///+v///7P///t///+7///7////w////H///8v////v///z///
  /T///9f///2////f///+P///5////r///+1P4/n/r/yr8f6/r+/n/f0suwAImWm3HXn7n3//IP+/8/9Q3b1/BhxY8mXNn0adWvZt3b+HHl+c/3/3
  //w/+f/kX/9HGSQss05unWimo9faxCbe/jz69//7/n/7/9////z//m//9L//n//6P//T//9T//1f//s//+t//9r//7f//3P//u///e///r//+///
  /Z///b//6///4P//7v//w///i///H//+T//uf/+x//+X//2f//zf//n///v//9r//u//9P//t//+5//+j//9P//e///V//7v//vf//4f/9///3//
  /1///s//8H//h//+D//xf//t//+H//93//7//+r//4v//j//+T//+H//y///N///H///g///4f/+v//j//8///8v//o///2f//8X///H///yf//9
  7///v///8v//+P//+3//l//4///+b///wf//+H///n///8X//+X//k//8v///R///0////7///4////J///5f/+z///P//t//83//0//+f//0f//
  z//+r//6///93//+////T///X///q///p///1///+b///s///7f///P///6P///T///6v///X////3///s///9v///u///9////w///7vw==`,
  'base64',
)

test('decodeHuffman reads the code of every byte', () => {
  const text = decodeHuffman(EVERY_BYTE, 0, EVERY_BYTE.length) ?? ''
  expect([...Buffer.from(text, 'latin1')]).toEqual(Array.from({ length: 256 }, (_, byte) => byte))
})

test('HeaderDecoder reads the three requests of RFC 7541, appendix C.4', () => {
  const decoder = new HeaderDecoder()
  const first = [':method GET', ':scheme http', ':path /', ':authority www.example.com']
  expect(pairs(decoder, hex('8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff'))).toEqual(first)
  expect(pairs(decoder, hex('8286 84be 5886 a8eb 1064 9cbf'))).toEqual([
    ...first,
    'cache-control no-cache',
  ])
  const third = hex('8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf')
  expect(pairs(decoder, third).slice(1)).toEqual([
    ':scheme https',
    ':path /index.html',
    ':authority www.example.com',
    'custom-key custom-value',
  ])
  expect(pairs(decoder, hex('90 bd'))).toEqual([
    'accept-encoding gzip, deflate',
    'www-authenticate ',
  ])
})

test('HeaderDecoder forgets the oldest fields when its table is full or shrinks', () => {
  const decoder = new HeaderDecoder()
  // The table has room for two fields of 34 bytes.
  decoder.decode(hex('3f25 4001 6101 31 4001 6101 32 4001 6101 33'))
  expect(pairs(decoder, hex('be bf'))).toEqual(['a 3', 'a 2'])
  expect(() => decoder.decode(hex('c0'))).toThrow('no header has such an index')
  expect(() => decoder.decode(hex('20 be'))).toThrow('no header has such an index')
})

test.each([
  ['the index 0', '80', 'index'],
  ['a number without end', 'ff ffff ffff 01', 'too large'],
  ['a number that is cut off', 'ff ff', 'cut off'],
  ['a text that is cut off', '01 05 61', 'cut off'],
  ['a table beyond the limit', '3f e21f', 'size of the table'],
  ['a size behind a field', '82 20', 'size of the table'],
  ['a whole byte of padding', '01 82 1fff', 'Huffman'],
  ['a padding of zeros', '01 81 18', 'Huffman'],
  ['the end mark', '01 84 ffff ffff', 'Huffman'],
  ['one field repeated beyond the limit', '90'.repeat(2_000), 'too many headers'],
])('HeaderDecoder refuses %s', (_, block, reason) => {
  expect(() => new HeaderDecoder().decode(hex(block))).toThrow(reason)
})

test.each([0, 126, 127, 128, 254, 255, 256, 4_000])(
  'encodeHeaders writes a value of %i',
  (size) => {
    const value = 'x'.repeat(size)
    expect(pairs(new HeaderDecoder(), encodeHeaders({ a: value }))).toEqual([`a ${value}`])
  },
)

const GOOD = { ':method': 'POST', ':scheme': 'http', ':path': '/a' }

test.each([
  [GOOD, true],
  [{ ...GOOD, te: 'trailers' }, true],
  [{ ...GOOD, te: 'gzip' }, false],
  [{ ...GOOD, ':path': '' }, false],
  [{ ...GOOD, ':status': '200' }, false],
  [{ a: '1', ...GOOD }, false],
  [{ ...GOOD, Upper: '1' }, false],
  [{ ...GOOD, a: 'two\nlines' }, false],
  [{ ...GOOD, connection: 'close' }, false],
])('requestOf takes %j: %s', (headers, isTaken) => {
  const fields = new HeaderDecoder().decode(encodeHeaders(headers))
  expect(requestOf(fields) !== undefined).toBe(isTaken)
})
