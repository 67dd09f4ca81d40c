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
}

export type Paint = ReturnType<typeof picocolors.createColors>

export interface Output {
  readonly paint: Paint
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

/** Drops extra columns, the last first, until the table fits 80 columns. `-o wide` keeps them all. */
export function tableFor(
  { output, format }: { readonly output: Output; readonly format: Format },
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
): string {
  const text = table(columns, rows, output.paint)
  const extra = format === 'wide' ? -1 : columns.findLastIndex(({ isExtra }) => isExtra === true)
  if (extra < 0 || text.split('\n').every((line) => visibleLength(line) <= LINE_WIDTH)) return text
  return tableFor(
    { output, format },
    columns.toSpliced(extra, 1),
    rows.map((row) => row.toSpliced(extra, 1)),
  )
}

/** Breaks after a space or a comma where it can. */
const PIECES = /.{1,75}(?:[ ,]|$)|.{1,76}/gsu

/** The last column is text of any length: it goes below its row where it does not fit 80 columns. `-o wide` keeps it beside. */
export function tableWithText(
  { output, format }: { readonly output: Output; readonly format: Format },
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
): string {
  const whole = table(columns, rows, output.paint)
  if (format === 'wide') return whole
  const bare = table(
    columns,
    rows.map((row) => row.slice(0, -1)),
  ).split('\n')
  const lines = whole.split('\n').flatMap((line, at) => {
    const text = rows[at - 1]?.at(-1)
    if (text === undefined || visibleLength(line) <= LINE_WIDTH) return line
    const pieces = oneLine(text).match(PIECES) ?? []
    return [bare[at], ...pieces.map((piece) => `    ${piece.trimEnd()}`)]
  })
  return lines.join('\n')
}

const GAP = '  '

/** Columns as wide as their widest cell; the last one is not padded. Cells may hold colour sequences. */
export function table(
  columns: readonly Column[],
  given: readonly (readonly string[])[],
  paint?: Paint,
): string {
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

function visibleLength(cell: string): number {
  return cell.replace(COLOUR, '').length
}

/** Every command shows times in this form, which is that of the logs and of `-o json`, and which flags take. */
export function timeOf(ms: number): string {
  return new Date(ms).toISOString()
}

/** 12 345 678 bytes → 12 MB. */
export function megabytes(bytes: number): string {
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
