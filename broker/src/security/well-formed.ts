/** JSON can spell half of a surrogate pair. UTF-8 cannot, so storage refuses such a name, and links change it. */

/** Whether a name or a text anywhere in a parsed JSON value has one. No recursion: the value may be of any depth. */
export function hasLoneSurrogate(json: unknown): boolean {
  const waiting = [json]
  while (waiting.length > 0) {
    const value = waiting.pop()
    if (typeof value === 'string' && /\p{Surrogate}/u.test(value)) return true
    if (typeof value !== 'object' || value === null) continue
    for (const each of Array.isArray(value) ? value : Object.entries(value)) waiting.push(each)
  }
  return false
}
