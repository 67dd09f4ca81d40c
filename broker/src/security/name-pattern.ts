/** Names by a regular expression in the syntax of RE2, which is matched in linear time whatever it says. */
import { RE2JS, RE2JSException } from 're2js'

/** Characters of one expression whose repetitions are written out: names are matched by its compiled form. */
const PATTERN_CHARACTERS_MAX = 1_024

export type NamePattern = (name: string) => boolean

/**
 * Whether it matches the whole of a name, or with `isPart` any part of it; undefined: it is no expression, or too long.
 */
export function namePattern(text: string, { isPart = false } = {}): NamePattern | undefined {
  if (text.length > PATTERN_CHARACTERS_MAX) return undefined
  if (writtenOut(text) > PATTERN_CHARACTERS_MAX) return undefined
  try {
    const pattern = RE2JS.compile(text)
    return (name) => (isPart ? pattern.test(name) : pattern.testExact(name))
  } catch (error) {
    if (!(error instanceof RE2JSException)) throw error
    return undefined
  }
}

/** Quoted text, an escaped character, a class, a repetition with its bounds, or any other character. */
const PART = /\\Q.*?(?:\\E|$)|\\x\{[^}]*\}|\\.|\[(?:\\.|[^\]\\])*\]|\{(\d+)(?:,(\d*))?\}|./gs

/** How many characters and classes it has when `a{3}` is `aaa`. */
function writtenOut(text: string): number {
  /** Lengths of the groups that are open, the whole first. */
  const lengths = [0]
  let last = 0
  for (const [part, least, most] of text.matchAll(PART)) {
    let more = 1
    if (part === '(') {
      lengths.push(0)
    } else if (part === ')' && lengths.length > 1) {
      more = last = 1 + (lengths.pop() ?? 0)
    } else if (least === undefined) {
      last = 1
    } else {
      const before = last
      last *= Math.max(1, Number(most || least))
      more = last - before
    }
    lengths.push((lengths.pop() ?? 0) + more)
  }
  return lengths.reduce((sum, length) => sum + length, 0)
}
