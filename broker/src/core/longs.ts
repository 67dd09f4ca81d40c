/**
 * Numbers of selectors. A long that a double would round is a bigint, and every other number a double, so that each has one
 * form. It knows no grammar.
 */
export type Numeric = number | bigint

export function isNumeric(value: unknown): value is Numeric {
  return typeof value === 'number' || typeof value === 'bigint'
}

/** Whole numbers that are too large for a long, with or without a sign, are doubles. */
function fitted(whole: bigint): Numeric {
  const number = Number(whole)
  return Number.isSafeInteger(number) || BigInt.asIntN(65, whole) !== whole ? number : whole
}

const WHOLE = /^(?:-?\d{1,20}|0x[\da-f]{1,16}|0o[0-7]{1,22})$/i

/** NaN: the text is no number. */
export function numericOf(text: string): Numeric {
  const number = Number(text)
  return Number.isSafeInteger(number) || !WHOLE.test(text) ? number : fitted(BigInt(text))
}

/** Its sign says which is greater. A long beside a double is a double, as in Java. */
export function difference(a: Numeric, b: Numeric): number {
  // Infinity less itself is no number.
  if (a === b) return 0
  return typeof a === 'bigint' && typeof b === 'bigint' ? Number(a - b) : Number(a) - Number(b)
}

/** `sign`: one of `+ - * / %`. */
export function computed(sign: string, a: Numeric, b: Numeric): Numeric {
  const [x, y] = [Number(a), Number(b)]
  if (sign === '%')
    return isWhole(a) && isWhole(b) && y !== 0 ? fitted(BigInt(a) % BigInt(b)) : x % y
  const rounded = sign === '+' ? x + y : sign === '-' ? x - y : sign === '*' ? x * y : x / y
  const isSmall = typeof a === 'number' && typeof b === 'number' && Math.abs(rounded) < 2 ** 53
  if (isSmall || !isWhole(a) || !isWhole(b)) return rounded
  const [left, right] = [BigInt(a), BigInt(b)]
  if (sign === '+') return fitted(left + right)
  if (sign === '-') return fitted(left - right)
  if (sign === '*') return fitted(left * right)
  return right !== 0n && left % right === 0n ? fitted(left / right) : rounded
}

function isWhole(value: Numeric): boolean {
  return typeof value === 'bigint' || Number.isSafeInteger(value)
}
