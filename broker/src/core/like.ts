/** Patterns of SQL's LIKE: `_` is any one character, `%` any number of them. */

/** A character, `ONE` for any one, `MANY` for any number of them. */
type LikePart = string | typeof ONE | typeof MANY
const ONE = Symbol('_')
const MANY = Symbol('%')

/** `escapeBy`: the character behind it stands for itself. */
export function likeParts(pattern: string, escapeBy: string | undefined): LikePart[] {
  const parts: LikePart[] = []
  let isEscaped = false
  for (const character of pattern) {
    if (!isEscaped && character === escapeBy) {
      isEscaped = true
      continue
    }
    if (!isEscaped && character === '%') {
      if (parts[parts.length - 1] !== MANY) parts.push(MANY)
    } else parts.push(!isEscaped && character === '_' ? ONE : character)
    isEscaped = false
  }
  return parts
}

const STEPS_BACK_MAX = 1_000_000

/** Goes back to the last `%` only. Undefined: it has gone back too far in all, since the product of both lengths is no bound. */
export function isLike(text: readonly string[], parts: readonly LikePart[]): boolean | undefined {
  let stepsBack = STEPS_BACK_MAX + text.length
  let at = 0
  let part = 0
  let many = -1
  let resume = 0
  while (at < text.length) {
    const expected = parts[part]
    if (expected === MANY) {
      many = part++
      resume = at
    } else if (part < parts.length && (expected === ONE || expected === text[at])) {
      at++
      part++
    } else if (many >= 0) {
      stepsBack -= at - resume
      if (stepsBack < 0) return undefined
      part = many + 1
      at = ++resume
    } else return false
  }
  while (parts[part] === MANY) part++
  return part === parts.length
}
