/** The Huffman code of HPACK (RFC 7541, appendix B). This server only reads it. */

/** The bits of each byte's code, and last those of the end mark, in base 32. The code is canonical, so they define it. */
const LENGTHS = [
  'dnsssssssoussussssssssusssssssss6aacd68baa8b8666555666666678f6ca',
  'd67777777777777777777777878djde6f56565666577666567655677777fbeds',
  'kmkkmmmnmnnnnnonoomnonnnnlmnmnnomlkmmnnlnmmolmnnllmlnmnnkmmmnmmn',
  'qqkjmnmpqqqrrqopjlqrrqrollqqsrrrkoklmllnmmppooqnqrqqrrrrrsrrrrrq',
  'u',
].flatMap((row) => [...row].map((digit) => Number.parseInt(digit, 32)))

const BITS_MIN = 5
const BITS_MAX = 30
const END_MARK = 256

/** In the order of their codes. */
const SYMBOLS = LENGTHS.map((_, symbol) => symbol).sort(
  (a, b) => (LENGTHS[a] as number) - (LENGTHS[b] as number) || a - b,
)
/** The number of codes of each length. */
const COUNTS = Array.from({ length: BITS_MAX + 1 }, (_, bits) => {
  return LENGTHS.filter((each) => each === bits).length
})

/** Returns one character for each byte; undefined: the bytes have the end mark, or a wrong padding (section 5.2). */
export function decodeHuffman(bytes: Buffer, start: number, end: number): string | undefined {
  const text = Buffer.allocUnsafe(Math.ceil(((end - start) * 8) / BITS_MIN))
  let length = 0
  let bits = 0
  let isPadding = true
  // The rank of the bits so far among the codes of their length, and the symbols of all shorter codes.
  let rank = 0
  let shorter = 0
  for (let at = start; at < end; at++) {
    const byte = bytes[at] as number
    for (let shift = 7; shift >= 0; shift--) {
      const bit = (byte >> shift) & 1
      const count = COUNTS[++bits] as number
      rank = 2 * rank + bit
      isPadding &&= bit === 1
      if (rank >= count) {
        rank -= count
        shorter += count
        continue
      }
      const symbol = SYMBOLS[shorter + rank] as number
      if (symbol === END_MARK) return undefined
      text[length++] = symbol
      bits = rank = shorter = 0
      isPadding = true
    }
  }
  return isPadding && bits < 8 ? text.toString('latin1', 0, length) : undefined
}
