import picocolors from 'picocolors'
import { describe, expect, test } from 'vitest'
import { createOutput, rate, sizeOf, table, tableFor, tableWithText } from './output.ts'

describe('table', () => {
  test('table pads to the widest cell, numbers to the right, nothing at the end of a line', () => {
    const columns = [{ title: 'NODE' }, { title: 'PID', right: true }, { title: 'ENDPOINTS' }]
    const rows = [
      ['broker-1', '7', 'mqtt'],
      ['b', '12345', ''],
    ]
    expect(table(columns, rows)).toBe(
      'NODE        PID  ENDPOINTS\nbroker-1      7  mqtt\nb         12345',
    )
  })

  test('long text goes below its row, whole, unless the table may be wide', () => {
    const nothing = () => undefined
    const output = createOutput({
      stdout: nothing,
      stderr: nothing,
      colours: false,
      progress: false,
    })
    const text = `${'word '.repeat(20)}${'x'.repeat(100)}`
    const shown = (format: 'table' | 'wide') =>
      tableWithText(
        { output, format },
        [{ title: 'BY' }, { title: 'TEXT' }],
        [
          ['a', 'short'],
          ['b', text],
        ],
      ).split('\n')
    expect(shown('table')).toEqual([
      ...['BY  TEXT', 'a   short', 'b'],
      ...[`    ${'word '.repeat(15).trim()}`, `    ${'word '.repeat(5).trim()}`],
      ...[`    ${'x'.repeat(76)}`, `    ${'x'.repeat(24)}`],
    ])
    expect(shown('wide').at(-1)).toBe(`b   ${text}`)
  })

  test('a cell forges no line and no column, and steers no terminal', () => {
    const text = table([{ title: 'NAME' }, { title: 'X' }], [['a\nb\t\u001b[2J', '1']])
    expect(text).toBe('NAME             X\na\\nb\\t\\u001b[2J  1')
  })

  test('table does not count colours as width', () => {
    const { green } = picocolors.createColors(true)
    const text = table([{ title: 'STATE' }, { title: 'X' }], [[green('running'), '1']])
    expect(text.split('\n')[1]).toBe(`${green('running')}  1`)
    expect(text.split('\n')[0]).toBe('STATE    X')
  })
})

describe('tableFor', () => {
  const NAME = 'company.billing.invoices.europe'
  const COLUMNS = [
    { title: 'QUEUE' },
    { title: 'READY', right: true },
    { title: 'OWNER', isExtra: true },
    { title: 'BOUND TO' },
  ]
  const ROWS = [
    [NAME, '7', 'broker-1', 'shop/#'],
    ['orders', '12', 'broker-2', 'shop/europe/germany/berlin/#'],
  ]

  function shown(columns: number | undefined, format: 'table' | 'wide' = 'table') {
    const nothing = () => undefined
    const streams = { stdout: nothing, stderr: nothing, colours: false, progress: false }
    const output = createOutput({ ...streams, isTerminal: columns !== undefined, columns })
    return tableFor({ output, format }, COLUMNS, ROWS).split('\n')
  }

  test('a narrow terminal gets long names whole, and each other cell under its title', () => {
    expect(shown(36)).toEqual([
      'QUEUE   READY  BOUND TO',
      NAME,
      '            7  shop/#',
      'orders     12',
      '    shop/europe/germany/berlin/#',
    ])
  })

  test('a wide terminal, -o wide and a pipe get one line a row', () => {
    const whole = table(COLUMNS, ROWS).split('\n')
    expect([shown(200), shown(36, 'wide'), shown(undefined)]).toEqual([whole, whole, whole])
  })
})

describe('rate', () => {
  test.each([
    [0, '0'],
    [0.04, '0'],
    [0.43, '0.4'],
    [87.4, '87'],
    [12_345, '12.3k'],
    [1_234_567, '1.2M'],
  ])('rate of %d is %s', (value, text) => {
    expect(rate(value)).toBe(text)
  })
})

describe('createOutput', () => {
  const HOSTILE = 'a\u001b]0;title\u0007\r\u009b2J\u001b[8m'
  const SPELLED = 'a\\u001b]0;title\\u0007\\u000d\\u009b2J\\u001b[8m'

  function recorded(isTerminal: boolean) {
    const written: string[] = []
    const write = (text: string) => void written.push(text)
    const options = { stdout: write, stderr: write, colours: isTerminal, progress: true }
    return { written, output: createOutput({ ...options, isTerminal }) }
  }

  test.each(['print', 'content', 'progress', 'status', 'warn'] as const)(
    '%s lets no client steer the terminal',
    (way) => {
      const { written, output } = recorded(true)
      output[way](HOSTILE)
      expect(written.join('')).toContain(SPELLED)
    },
  )

  test('colours stay, JSON keeps its meaning, and a pipe gets contents as they are', () => {
    const terminal = recorded(true)
    const { bold, dim, red, green, yellow } = terminal.output.paint
    const painted = [bold, dim, red, green, yellow].map((paint) => paint('x')).join('\t\n')
    terminal.output.print(painted)
    expect(terminal.written).toEqual([`${painted}\n`])
    const { written, output } = recorded(false)
    output.json(HOSTILE)
    output.content(HOSTILE)
    output.print(HOSTILE)
    expect(written[0]).not.toContain('\u009b')
    expect(JSON.parse(written[0] ?? '')).toBe(HOSTILE)
    expect(written.slice(1)).toEqual([`${HOSTILE}\n`, `${SPELLED}\n`])
  })

  test('createOutput writes data to stdout, and progress to stderr only for people', () => {
    for (const progress of [true, false]) {
      const written = { stdout: '', stderr: '' }
      const output = createOutput({
        stdout: (text) => {
          written.stdout += text
        },
        stderr: (text) => {
          written.stderr += text
        },
        colours: false,
        progress,
      })
      output.print('data')
      output.progress('working')
      output.warn('careful')
      expect(written).toEqual({
        stdout: 'data\n',
        stderr: progress ? 'working\nwarning: careful\n' : 'warning: careful\n',
      })
    }
  })
})

test.each([
  [0, '0 B'],
  [999, '999 B'],
  [12_345, '12 kB'],
  [999_600, '1 MB'],
  [12_345_678, '12 MB'],
])('%i bytes are %s', (bytes, text) => {
  expect(sizeOf(bytes)).toBe(text)
})
