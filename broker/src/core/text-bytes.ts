/** Texts as the bytes of headers. Most are short and ASCII, and for those a loop costs a fraction of a call into Node. */

const LOOPED_LENGTH_MAX = 48

export function utf8(text: string): Buffer {
  const { length } = text
  if (length > LOOPED_LENGTH_MAX) return Buffer.from(text)
  const bytes = Buffer.allocUnsafe(length)
  for (let at = 0; at < length; at++) {
    const code = text.charCodeAt(at)
    if (code > 0x7f) return Buffer.from(text)
    bytes[at] = code
  }
  return bytes
}

/** A name that lost its leading U+FEFF would be another name. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

export function textOf(bytes: Uint8Array): string {
  return bytes.length === 0 ? '' : decoder.decode(bytes)
}

/** A double holds every number of so many digits. */
const DIGITS_MAX = 15

/** Reads the text as `Number` does, but an empty one is NaN. */
export function numberOf(bytes: Uint8Array): number {
  let value = bytes.length === 0 ? Number.NaN : 0
  for (let at = 0; at < bytes.length; at++) {
    const digit = (bytes[at] as number) - 0x30
    if (digit < 0 || digit > 9 || at === DIGITS_MAX) return Number(textOf(bytes))
    value = value * 10 + digit
  }
  return value
}
