/** Options that most commands have are taken wherever they stand: `robust -o json topic list`, `robust topic list -q`. */

const ALONE = /^(-q|--quiet|-o.+|--(output|name)=.*)$/s
const WITH_VALUE = /^(-o|--output|--name)$/

/** Moves those that stand before a command's second word behind its words: ahead of its own options, so that the last one still counts. */
export function commandFirst(args: readonly string[]): readonly string[] {
  const rest = [...args]
  const moved: string[] = []
  for (let at = 0; at < 2 && at < rest.length && rest[at] !== '--'; ) {
    const word = rest[at] ?? ''
    // It has options of its own with these names.
    if (word === 'rabbitmqctl') return args
    if (WITH_VALUE.test(word)) moved.push(...rest.splice(at, 2))
    else if (ALONE.test(word)) moved.push(...rest.splice(at, 1))
    else at++
  }
  const end = rest.findIndex((word) => word.startsWith('-'))
  return rest.toSpliced(end < 0 ? rest.length : end, 0, ...moved)
}

export function wantsJson(args: readonly string[]): boolean {
  return args.some(
    (arg, at) =>
      /^(-o|--output=)json$/.test(arg) || (/^(-o|--output)$/.test(arg) && args[at + 1] === 'json'),
  )
}
