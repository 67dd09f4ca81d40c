/** The help of a role's program is written with one line for each flag, and shown in 80 columns. */

const WIDTH = 80

/** A flag's text goes on under its beginning. The configuration file's schema joins such lines again. */
export function fittedUsage(usage: string): string {
  const column = /^ {2}--\S+(?: \S+)? {2,}/m.exec(usage)?.[0].length ?? 0
  const room = new RegExp(`\\S.{0,${WIDTH - column - 1}}(?= |$)`, 'g')
  const indent = `\n${' '.repeat(column)}`
  return usage
    .replaceAll(/\n {4,}/g, ' ')
    .replaceAll(/^( {2}--\S+(?: \S+)?) +(.*)$/gm, (_, flag: string, text: string) => {
      const head = flag.length + 2 > column ? flag + indent : flag.padEnd(column)
      return head + (text.match(room) ?? []).join(indent)
    })
}
