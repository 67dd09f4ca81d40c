/** How results are shown: borderless columns or JSON on stdout, progress on stderr for people only. */
import picocolors from 'picocolors'

/** `wide`: a table that may be wider than 80 columns. */
export type Format = 'table' | 'wide' | 'json'

export interface OutputOptions {
  readonly stdout: (text: string) => void
  readonly stderr: (text: string) => void
  /** Whether stdout may be coloured. */
  readonly colours: boolean
  /** Whether somebody watches stderr and wants to. */
  readonly progress: boolean
  /** Whether stdout is a terminal. */
  readonly isTerminal?: boolean
  /** The width of that terminal. */
  readonly columns?: number | undefined
}

export type Paint = ReturnType<typeof picocolors.createColors>

export interface Output {
  readonly paint: Paint
  /** The width of the terminal; undefined: a pipe or a file gets the results. */
  readonly columns: number | undefined
  /** Results. Control characters are spelled out, here and in all that follows, but for lines, tabs and colours. */
  print(text: string): void
  /** Contents of messages, which a pipe or a file gets as they are. */
  content(text: string): void
  /** Sequences that steer the terminal. The caller answers for the text between them. */
  steer(text: string): void
  json(value: unknown): void
  /** Shows work in progress; not for programs. */
  progress(text: string): void
  /** Shows a running line, which whatever is written next replaces. */
  status(text: string): void
  /** Tells the user something important although the command goes on. */
  warn(text: string): void
}

const CLEAR_LINE = '\r\u001b[K'

export function createOutput(options: OutputOptions): Output {
  const { colours, progress } = options
  let shown = ''
  const status = (text: string): void => {
    if (!progress || text === shown) return
    shown = text
    options.stderr(`${CLEAR_LINE}${oneLine(text).slice(0, LINE_WIDTH - 1)}`)
  }
  const replacingStatus = (write: (text: string) => void) => (text: string) => {
    status('')
    write(text)
  }
  const raw = replacingStatus(options.stdout)
  const stdout = (text: string): void => raw(harmless(text, colours))
  const stderr = replacingStatus((text) => options.stderr(harmless(text)))
  return {
    paint: picocolors.createColors(colours),
    columns: options.isTerminal === true ? options.columns || LINE_WIDTH : undefined,
    print: (text) => stdout(`${text}\n`),
    content: (text) => raw(`${options.isTerminal === true ? harmless(text) : text}\n`),
    steer: raw,
    json: (value) => stdout(`${JSON.stringify(value, undefined, 2)}\n`),
    progress: (text) => {
      if (progress) stderr(`${text}\n`)
    },
    status,
    warn: (text) => stderr(`warning: ${text}\n`),
  }
}

/** The first group is a colour that commands use; none of those hides or moves text. */
const CONTROL = new RegExp(
  `(${String.fromCharCode(27)}\\[(?:1|2|22|3[1239])m)|[^\\P{Cc}\\n\\t]`,
  'gu',
)

/** Clients choose names and contents, and must not steer the terminal by them. JSON keeps its meaning. */
export function harmless(text: string, colours = false): string {
  return text.replace(CONTROL, (found, colour) => {
    if (colour !== undefined && colours) return found
    return `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}${found.slice(1)}`
  })
}

/** A name must not forge a line or a column either. */
export function oneLine(text: string): string {
  return harmless(text, true).replaceAll('\n', '\\n').replaceAll('\t', '\\t')
}

export interface Column {
  readonly title: string
  readonly right?: boolean
  /** `tableFor` leaves it out when the table is too wide. */
  readonly isExtra?: boolean
}

interface Shown {
  readonly output: Output
  readonly format: Format
}

type Rows = readonly (readonly string[])[]

/**
 * Drops extra columns, the last first, until the table fits. No name is ever cut, since people copy them: a terminal gets
 * rows that are still too long in several lines, and a pipe gets one line a row. `-o wide` has all columns in one line.
 */
export function tableFor(
  { output, format }: Shown,
  columns: readonly Column[],
  rows: Rows,
): string {
  const text = table(columns, rows, output.paint)
  const width = output.columns ?? LINE_WIDTH
  if (format === 'wide' || text.split('\n').every((line) => visibleLength(line) <= width))
    return text
  const extra = columns.findLastIndex(({ isExtra }) => isExtra === true)
  if (extra < 0) return output.columns === undefined ? text : folded(output, { columns }, rows)
  return tableFor(
    { output, format },
    columns.toSpliced(extra, 1),
    rows.map((row) => row.toSpliced(extra, 1)),
  )
}

/** The last column is text of any length, which people read: it goes below its row in a pipe, too. `-o wide` keeps it beside. */
export function tableWithText(
  { output, format }: Shown,
  columns: readonly Column[],
  rows: Rows,
): string {
  if (format === 'wide') return table(columns, rows, output.paint)
  return folded(output, { columns, kept: columns.length - 1 }, rows)
}

const GAP = '  '
const INDENT = '    '

/**
 * A cell that is wider than its column ends its line, and the row goes on below, each cell under its title.
 * Only the first `kept` columns take room for their cells.
 */
function folded(
  output: Output,
  {
    columns,
    kept = columns.length,
  }: { readonly columns: readonly Column[]; readonly kept?: number },
  given: Rows,
): string {
  const width = output.columns ?? LINE_WIDTH
  const rows = given.map((row) => row.map(oneLine))
  const widths = narrowed(
    columns,
    rows.map((row) => row.slice(0, kept)),
    width,
  )
  const linesOf = (cells: readonly string[]): string[] => {
    const lines = ['']
    let start = 0
    for (const [at, { right = false }] of columns.entries()) {
      const [cell, room] = [cells[at] ?? '', widths[at] ?? 0]
      const from = start + (right ? Math.max(0, room - visibleLength(cell)) : 0)
      start += room + GAP.length
      if (cell === '') continue
      const line = lines.at(-1) ?? ''
      if (at > 0 && from + visibleLength(cell) > width) lines.push(...below(cell, width), '')
      else if (line !== '' && visibleLength(line) + GAP.length > from)
        lines.push(' '.repeat(from) + cell)
      else lines[lines.length - 1] = line + ' '.repeat(from - visibleLength(line)) + cell
    }
    return lines.filter((line) => line !== '')
  }
  const head = linesOf(columns.map(({ title }) => title)).map(output.paint.dim)
  return [...head, ...rows.flatMap(linesOf)].join('\n')
}

/** The widest column gives up its longest cells until all fit. */
function narrowed(columns: readonly Column[], rows: Rows, width: number): number[] {
  // Each column has the widths that it may take, the widest last.
  const choices = columns.map(({ title }, at) => {
    const longer = rows
      .map((row) => visibleLength(row[at] ?? ''))
      .filter((length) => length > title.length)
    return [...new Set([title.length, ...longer])].sort((one, other) => one - other)
  })
  const widthOf = (choice: readonly number[]): number => choice.at(-1) ?? 0
  for (;;) {
    const total = choices.reduce((sum, choice) => sum + widthOf(choice) + GAP.length, -GAP.length)
    const [widest] = choices
      .filter(({ length }) => length > 1)
      .sort((one, other) => widthOf(other) - widthOf(one))
    if (total <= width || widest === undefined) return choices.map(widthOf)
    widest.pop()
  }
}

/** Breaks after a space or a comma where it can. */
function below(text: string, width: number): string[] {
  const room = Math.max(2, width - INDENT.length)
  const pieces = text.match(new RegExp(`.{1,${room - 1}}(?:[ ,]|$)|.{1,${room}}`, 'gsu')) ?? []
  return pieces.map((piece) => INDENT + piece.trimEnd())
}

/** Columns as wide as their widest cell; the last one is not padded. Cells may hold colour sequences. */
export function table(columns: readonly Column[], given: Rows, paint?: Paint): string {
  const rows = given.map((row) => row.map(oneLine))
  const widths = columns.map(({ title }, at) =>
    Math.max(title.length, ...rows.map((row) => visibleLength(row[at] ?? ''))),
  )
  const line = (cells: readonly string[]): string =>
    columns
      .map(({ right = false }, at) => {
        const cell = cells[at] ?? ''
        const padding = ' '.repeat(Math.max(0, (widths[at] ?? 0) - visibleLength(cell)))
        return right ? padding + cell : cell + padding
      })
      .join(GAP)
      .trimEnd()
  const head = line(columns.map(({ title }) => title))
  return [paint?.dim(head) ?? head, ...rows.map(line)].join('\n')
}

/** The narrowest terminals that people have. */
export const LINE_WIDTH = 80

/** Cuts between words; a word that is longer has a line of its own. */
export function wrapped(text: string, width: number): string[] {
  const lines: string[] = []
  for (const word of text.split(' ')) {
    const last = lines.at(-1)
    if (last !== undefined && last.length + 1 + word.length <= width) {
      lines[lines.length - 1] = `${last} ${word}`
    } else lines.push(word)
  }
  return lines
}

const COLOUR = new RegExp(`${String.fromCharCode(27)}\\[\\d+m`, 'g')

export function visibleLength(cell: string): number {
  return cell.replace(COLOUR, '').length
}

/** Every command shows times in this form, which is that of the logs and of `-o json`, and which flags take. */
export function timeOf(ms: number): string {
  return new Date(ms).toISOString()
}

/** 12 345 678 bytes → 12 MB; 12 345 → 12 kB. */
export function sizeOf(bytes: number): string {
  if (bytes < 1_000) return `${bytes} B`
  if (bytes < 999_500) return `${Math.round(bytes / 1e3)} kB`
  return `${Math.round(bytes / 1e6)} MB`
}

/** A rate, short: 0, 0.4, 87, 12.3k, 1.2M. */
export function rate(perSecond: number): string {
  if (perSecond < 0.05) return '0'
  if (perSecond < 10) return perSecond.toFixed(1)
  if (perSecond < 1000) return perSecond.toFixed(0)
  if (perSecond < 1e6) return `${(perSecond / 1000).toFixed(1)}k`
  return `${(perSecond / 1e6).toFixed(1)}M`
}
