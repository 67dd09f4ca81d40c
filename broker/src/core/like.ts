/** Patterns of SQL's LIKE: `_` is any one character, `%` any number of them. */

/** A code point, `ONE` for any one, `MANY` for any number of them. */
type LikePart = number
const ONE = -1
const MANY = -2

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
    } else parts.push(!isEscaped && character === '_' ? ONE : (character.codePointAt(0) as number))
    isEscaped = false
  }
  return parts
}

/** All patterns in one evaluation of a selector share it, or their number would multiply the bound. */
export class LikeBudget {
  steps = 0
  /** The length of the longest text so far. */
  longest = 0
}

/** Patterns may take this many steps beyond reading the longest text twice. */
const SPARE_STEPS = 1_000_000
/** Each pattern may read such a text once for free, so that a long list of plain searches is never cut short. */
const SHORT_TEXT_MAX = 32_768

/** Goes back to the last `%` only. Undefined: the budget is spent, since the product of both lengths is no bound. */
export function isLike(
  text: string,
  parts: readonly LikePart[],
  budget: LikeBudget,
): boolean | undefined {
  budget.longest = Math.max(budget.longest, text.length)
  const stepsMax = SPARE_STEPS + 2 * budget.longest
  const freeSteps = text.length <= SHORT_TEXT_MAX ? 1 : 0
  let at = 0
  let part = 0
  let many = -1
  let resume = 0
  while (at < text.length) {
    const expected = parts[part]
    if (expected === MANY) {
      many = part++
      if (part === parts.length) return true
      resume = at
    } else if (expected === ONE || expected === text.codePointAt(at)) {
      at = afterCharacter(text, at)
      part++
    } else if (many >= 0) {
      budget.steps += part - many - freeSteps
      if (budget.steps > stepsMax) return undefined
      part = many + 1
      resume = afterCharacter(text, resume)
      at = resume
    } else return false
  }
  while (parts[part] === MANY) part++
  return part === parts.length
}

function afterCharacter(text: string, at: number): number {
  return at + ((text.codePointAt(at) as number) > 0xffff ? 2 : 1)
}
