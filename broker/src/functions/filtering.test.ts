import fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import { cpuMsOf } from '../testing/cpu-time.ts'
import {
  compileSelector,
  compileTags,
  equalityKeys,
  type SelectorValue,
  Untyped,
} from './filtering.ts'
import { recordMatcher } from './selection.ts'
import { SelectorError } from './selector-lexer.ts'

function matches(source: string, properties: Record<string, SelectorValue> = {}): boolean {
  return compileSelector(source)((name) => properties[name])
}

const car = { colour: 'blue', weight: 2_500, isNew: true, rate: 0.5, name: "O'Hara", 'a.b': 1 }

describe('selectors', () => {
  test.each([
    '',
    "colour = 'blue'",
    "colour <> 'red' AND weight > 2000",
    'weight BETWEEN 2500 AND 2500',
    'weight NOT BETWEEN 1 AND 2',
    "colour IN ('red', 'blue')",
    "colour NOT IN ('red')",
    "colour LIKE 'b_u%'",
    "colour NOT LIKE 'r%'",
    "name = 'O''Hara'",
    'missing IS NULL AND colour IS NOT NULL',
    'isNew',
    'isNew = TRUE and not (weight < 0 or rate >= 1)',
    'weight + 500 = 3000 AND weight / 2 = 1250 AND -weight = 0 - 2500 AND 2 * (1 + 1) = 4',
    'weight = 0x9C4 AND rate = 5e-1 AND weight = 2500L AND rate = .5',
    'weight = 04704 AND 010L = 8 AND 010.5 = 10.5',
    '"a.b" = 1 AND a.b = 1',
    'missing > 1 OR TRUE',
    'NOT weight = 4 AND rate > 0.0',
    'weight % 7 = 1 AND 9007199254740993 % 2 = 1 AND 1e999 = 1e999',
    "colour CONTAINS 'lu' AND colour startswith 'b' AND colour NOT ENDSWITH 'b' AND contains IS NULL",
    "'100%' LIKE '100!%' ESCAPE '!'",
  ])('match: %s', (source) => {
    expect(matches(source, car)).toBe(true)
  })

  test.each([
    'missing = 1',
    'NOT missing = 1',
    "missing NOT CONTAINS 'a'",
    'weight % 0 = 0',
    "missing LIKE '%'",
    'missing BETWEEN 1 AND 2',
    "missing IN ('a')",
    "weight = '2500'",
    'colour = 2500',
    "colour > 'a'",
    'colour',
    'missing > 1 AND TRUE',
    "'100x' LIKE '100!%' ESCAPE '!'",
    "weight LIKE '2%'",
    'weight / 0 = 1',
  ])('do not match: %s', (source) => {
    expect(matches(source, car)).toBe(false)
  })

  test.each([
    'id = 9007199254740993 AND id <> 9007199254740992 AND id > 9007199254740992L',
    'id = 0x20000000000001 AND id = 0400000000000000001 AND -id = -9007199254740993',
    'id NOT IN (9007199254740992) AND id NOT BETWEEN 0 AND 9007199254740992',
    'id - 9007199254740992 = 1 AND 9007199254740991 + 2 = id AND id * 3 / 3 = id',
    'id = 9007199254740992.0 AND id * id > 8e31 AND id / 0 > id',
  ])('do not round longs: %s', (source) => {
    expect(matches(source, { id: 2n ** 53n + 1n })).toBe(true)
    expect(matches(source, { id: new Untyped('9007199254740993') })).toBe(true)
  })

  test('texts without a type stand for what they are compared with', () => {
    const texts = { n: new Untyped('5'), yes: new Untyped('TRUE'), word: new Untyped('red') }
    expect(matches("n > 4 AND n = '5' AND yes AND yes = TRUE AND word = 'red'", texts)).toBe(true)
    expect(matches('word > 4', texts)).toBe(false)
    expect(matches("word LIKE 'r%' AND n + 1 = 6", texts)).toBe(true)
  })

  test.each([
    ["colour = 'blue'", { name: 'colour', value: 'blue' }],
    ['a > 1 AND b = 2 AND c = 3', { name: 'b', value: 2 }],
    ["a = 'x' OR b = 1", undefined],
    ["NOT a = 'x'", undefined],
    ["(a = 'x' OR b = 1) AND c = 5", { name: 'c', value: 5 }],
    ['a = 1 + 1', undefined],
    ['a = b', undefined],
  ])('are found by the value that %s wants', (source, equality) => {
    expect(compileSelector(source).equality).toEqual(equality)
  })

  test('a message of another protocol has the priority and the mode that JMS reads of it', () => {
    const usual = "JMSPriority = 4 AND JMSDeliveryMode = 'PERSISTENT'"
    const isUsual = recordMatcher(usual, { readable: (record) => record })
    expect(isUsual({ timestamp: 0, key: null, value: null, headers: [] })).toBe(true)
  })

  test('a value has the key of each literal that it equals', () => {
    const values = ['5', 5, new Untyped('5'), new Untyped('5.0'), new Untyped('x'), true, undefined]
    for (const literal of ['5', 5, 'x']) {
      const [key] = equalityKeys(literal)
      const text = typeof literal === 'string' ? `'${literal}'` : literal
      for (const value of values) {
        const isEqual = matches(`a = ${text}`, { a: value })
        if (isEqual) expect(equalityKeys(value)).toContain(key)
      }
    }
  })

  test.each([
    'colour =',
    '= 1',
    "colour = 'open",
    'colour LIKE 1',
    'a IN ()',
    'a IN (b)',
    'a BETWEEN 1',
    '(a = 1',
    'a = 1)',
    'a NOT 1',
    'a IS 1',
    "a LIKE 'x' ESCAPE 'yy'",
    'a # b',
    `${'('.repeat(70)}a${')'.repeat(70)}`,
    `a = '${'x'.repeat(5_000)}'`,
    `a IN (${Array.from({ length: 300 }, (_, at) => at).join(',')})`,
    'NOT '.repeat(100),
  ])('are refused with a place: %s', (source) => {
    expect(() => compileSelector(source)).toThrow(SelectorError)
  })

  test('whatever the text, it is compiled or refused', () => {
    const words = fc.constantFrom(
      'a',
      '1',
      "'x'",
      '=',
      '(',
      ')',
      'AND',
      'OR',
      'NOT',
      'IN',
      'LIKE',
      '%',
      '-',
      ',',
      'IS',
      'NULL',
      'BETWEEN',
    )
    fc.assert(
      fc.property(
        fc.oneof(
          fc.string(),
          fc.array(words).map((all) => all.join(' ')),
        ),
        (source) => {
          try {
            compileSelector(source)(() => new Untyped('1'))
          } catch (error) {
            expect(error).toBeInstanceOf(SelectorError)
          }
        },
      ),
      { numRuns: 2_000 },
    )
  })

  test('a hostile pattern takes no longer than the product of the lengths', () => {
    const text = 'a'.repeat(3_000)
    const hostile = compileSelector(`t LIKE '${'%a'.repeat(900)}%b'`)
    expect(hostile(() => text)).toBe(false)
  })
})

describe('tags', () => {
  test('any of a list, or all', () => {
    expect(compileTags('a || b')('b')).toBe(true)
    expect(compileTags('a||b')('c')).toBe(false)
    expect(compileTags('a')(undefined)).toBe(false)
    for (const all of ['*', '', ' ']) expect(compileTags(all)(undefined)).toBe(true)
  })
})

test.each([
  `"properties.correlation-id" = 'c' AND properties.correlation_id = 'c' AND p.correlation_id = 'c'`,
  "p.subject = 'a.b' AND JMSType = 'a.b' AND h.priority = 4 AND p.creation_time = 7",
  'a.n = 5 AND application_properties.n = 5 AND a.own = 1',
  'address IS NULL AND publisher IS NULL',
])('a selector sees of a message without types what its consumer sees: %s', (source) => {
  const given = { address: 'a/b', publisher: 'p', 'correlation-id': 'c', n: '5', 'a.own': '1' }
  const headers = Object.entries(given).map(([name, text]) => [name, Buffer.from(text)] as const)
  const isWanted = recordMatcher(source, { readable: (record) => record })
  expect(isWanted({ timestamp: 7, key: null, value: null, headers })).toBe(true)
})

test('CONTAINS has no wildcards, and gives up where LIKE does', () => {
  expect(matches("a CONTAINS '%_!' AND b NOT CONTAINS '_'", { a: 'x%_!y', b: 'x' })).toBe(true)
  expect(matches(`a NOT CONTAINS '${'a'.repeat(2_000)}b'`, { a: 'a'.repeat(100_000) })).toBe(false)
})

describe('one evaluation', () => {
  test('reads each property once, even an absent one', () => {
    const read = vi.fn((name: string) => (name === 'a' ? 'x' : undefined))
    compileSelector("a LIKE 'b' OR a = 'c' OR b + b = 1")(read)
    expect(read.mock.calls).toEqual([['a'], ['b']])
  })

  test.each(["a LIKE 'b'", 'a = 1', 'a'])(
    'does not convert a large text for each %s',
    async (term) => {
      const a = new Untyped(`${'1'.repeat(4_000_000)}Ω`)
      const source = Array(290).fill(term).join(' OR ')
      expect(await cpuMsOf(() => matches(source, { a }))).toBeLessThan(500)
    },
  )

  test('has one budget for all its patterns, and the next has a new one', () => {
    const selector = compileSelector(Array(100).fill("a NOT CONTAINS 'b'").join(' AND '))
    expect([100_000, 32_768].map((length) => selector(() => 'a'.repeat(length)))).toEqual([
      false,
      true,
    ])
  })
})
