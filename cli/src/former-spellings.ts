/** Scripts that were written for earlier versions keep working: their words are translated, and the help shows only today's. */

const VERBS: Readonly<Record<string, string>> = {
  'client show': 'describe',
  'session show': 'describe',
  'bridge show': 'describe',
  'bridge remove': 'delete',
  'ban remove': 'delete',
  'context remove': 'delete',
  'placement remove': 'delete',
}

/** Today's flag, and the unit that the former one had in its name. */
const FLAGS: Readonly<Record<string, readonly [flag: string, unit?: string]>> = {
  'queue --config': ['--set'],
  'topic --config': ['--set'],
  'queue --delay-ms': ['--delay', 'ms'],
  'queue --lease-ms': ['--lease', 'ms'],
  'ban --for-seconds': ['--for'],
  'bench --seconds': ['--duration'],
}

export function inTodaysWords(args: readonly string[]): readonly string[] {
  const words = [...args]
  const first = words.findIndex((word) => !word.startsWith('-'))
  const noun = words[first]
  const verb = VERBS[`${noun} ${words[first + 1]}`]
  if (verb !== undefined) words[first + 1] = verb
  for (let at = 0; at < words.length && words[at] !== '--'; at++) {
    const [, former, joined] = /^(--[a-z-]+)(?:=(.*))?$/s.exec(words[at] ?? '') ?? []
    const [flag, unit = ''] = FLAGS[`${noun} ${former}`] ?? []
    if (flag === undefined) continue
    words[at] = `${flag}=${joined ?? words.splice(at + 1, 1).join('')}${unit}`
  }
  return words
}
