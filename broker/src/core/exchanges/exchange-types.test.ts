import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { refusalOfExchange, typeOf } from './exchange-types.ts'
import type { Arguments } from './exchanges.ts'
import type { BindingRule, Matcher } from './matcher.ts'

const rule = (routingKey: string, given: Arguments = {}, to = routingKey): BindingRule => ({
  routingKey,
  arguments: given,
  to,
})

function matcherOf(type: string, settings: Arguments = {}): Matcher<BindingRule> {
  const found = typeOf({ type, arguments: settings })
  if (found === undefined) throw new Error(`no type ${type}`)
  return found.matcher(settings)
}

/** Each once, in the order of their names. */
function matches(matcher: Matcher<BindingRule>, routingKey: string, headers: Arguments = {}) {
  const found = new Set<string>()
  matcher.match({ routingKey, headers: () => headers }, ({ to }) => {
    found.add(to)
    return true
  })
  return [...found].sort()
}

/** Matches as the specification says it, and slowly. */
function patternMatches(pattern: readonly string[], words: readonly string[]): boolean {
  const [wanted, ...rest] = pattern
  if (wanted === undefined) return words.length === 0
  if (wanted === '#') {
    return (
      patternMatches(rest, words) || (words.length > 0 && patternMatches(pattern, words.slice(1)))
    )
  }
  if (words.length === 0) return false
  return (wanted === '*' || wanted === words[0]) && patternMatches(rest, words.slice(1))
}
const wordsOf = (key: string): string[] => (key === '' ? [] : key.split('.'))

const word = fc.constantFrom('a', 'b', 'c', '')
const key = fc.array(word, { maxLength: 6 }).map((words) => words.join('.'))
const pattern = fc
  .array(fc.oneof(word, fc.constantFrom('*', '#')), { maxLength: 6 })
  .map((words) => words.join('.'))

describe('topic exchange', () => {
  test('match finds what the specification says, through adds and removes', () => {
    fc.assert(
      fc.property(
        fc.array(fc.tuple(pattern, fc.nat(2), fc.boolean()), { maxLength: 40 }),
        fc.array(key, { minLength: 1, maxLength: 10 }),
        (steps, keys) => {
          const matcher = matcherOf('topic')
          const model = new Map<string, BindingRule>()
          for (const [wanted, number, isAdded] of steps) {
            const to = `${wanted} ${number}`
            const known = model.get(to)
            if (known !== undefined) {
              matcher.remove(known)
              model.delete(to)
            }
            if (!isAdded) continue
            model.set(to, rule(wanted, {}, to))
            matcher.add(model.get(to) as BindingRule)
          }
          for (const given of keys) {
            const expected = [...model.values()]
              .filter(({ routingKey }) => patternMatches(wordsOf(routingKey), wordsOf(given)))
              .map(({ to }) => to)
            expect(matches(matcher, given)).toEqual(expected.sort())
          }
        },
      ),
      { numRuns: 500 },
    )
  })

  test('match takes a pattern of many # in no time', () => {
    const matcher = matcherOf('topic')
    const many = Array.from({ length: 30 }, () => '#.a').join('.')
    matcher.add(rule(`${many}.b`))
    matcher.add(rule(`${many}.c`))
    const given = Array.from({ length: 120 }, () => 'a').join('.')
    let visits = 0
    matcher.match({ routingKey: `${given}.b`, headers: () => ({}) }, () => {
      visits++
      return true
    })
    expect(visits).toBeGreaterThan(0)
    expect(visits).toBeLessThan(200)
    expect(matches(matcher, given)).toEqual([])
  })
})

describe('headers exchange', () => {
  const bound: readonly (readonly [string, Arguments])[] = [
    ['both', { a: 1, b: 'x' }],
    ['either', { 'x-match': 'any', a: 1, b: 'x' }],
    ['has a', { a: null }],
    ['everything', {}],
    ['nothing', { 'x-match': 'any' }],
    ['x not counted', { a: 1, 'x-c': 2 }],
    ['x counted', { 'x-match': 'all-with-x', a: 1, 'x-c': 2 }],
    ['any x', { 'x-match': 'any-with-x', 'x-c': 2 }],
    ['any, x not counted', { 'x-match': 'any', 'x-c': 2 }],
  ]

  test.each<[Arguments, string[]]>([
    [{}, ['everything']],
    [{ a: 1 }, ['either', 'everything', 'has a', 'x not counted']],
    [{ a: 1n, b: 'x' }, ['both', 'either', 'everything', 'has a', 'x not counted']],
    [{ a: '1', b: 'y' }, ['everything', 'has a']],
    [{ 'x-c': 2 }, ['any x', 'everything']],
    [{ a: 1, 'x-c': 2 }, ['any x', 'either', 'everything', 'has a', 'x counted', 'x not counted']],
  ])(
    'headers %o match as the specification says [AMQP 0-9-1 section 3.1.3.4]',
    (given, expected) => {
      const matcher = matcherOf('headers')
      const rules = bound.map(([to, wanted]) => rule('', wanted, to))
      for (const each of rules) matcher.add(each)
      expect(matches(matcher, 'k', given)).toEqual(expected)
      for (const each of rules) matcher.remove(each)
      expect(matches(matcher, 'k', given)).toEqual([])
    },
  )

  test('a pattern of more words than AMQP 0-9-1 can send is refused', () => {
    const type = typeOf({ type: 'topic', arguments: {} })
    expect(type?.bindingRefusal?.(rule(`${'.'.repeat(254)}#`, {}))).toBeUndefined()
    expect(type?.bindingRefusal?.(rule(`${'.'.repeat(256)}#`, {}))).toContain('256 words')
  })

  test('an unknown x-match is refused', () => {
    const type = typeOf({ type: 'headers', arguments: {} })
    expect(type?.bindingRefusal?.(rule('', { 'x-match': 'most' }))).toContain('x-match')
    expect(type?.bindingRefusal?.(rule('', { 'x-match': 'any' }))).toBeUndefined()
  })
})

describe('consistent hash exchange', () => {
  const KEYS = Array.from({ length: 10_000 }, (_, at) => `order-${at}`)
  const spread = (matcher: Matcher<BindingRule>): Map<string, string> =>
    new Map(
      KEYS.map((each) => {
        const found: string[] = []
        matcher.match({ routingKey: each, headers: () => ({}) }, ({ to }) => found.push(to) > 0)
        return [each, found.join()]
      }),
    )
  const countOf = (found: Map<string, string>, to: string): number =>
    [...found.values()].filter((each) => each === to).length

  test('keys spread by weight, and only the share of a binding that goes moves', () => {
    const matcher = matcherOf('x-consistent-hash')
    const rules = [rule('1', {}, 'q1'), rule('1', {}, 'q2'), rule('2', {}, 'q3')]
    for (const each of rules) matcher.add(each)
    const before = spread(matcher)
    expect(countOf(before, 'q1') / KEYS.length).toBeCloseTo(0.25, 1)
    expect(countOf(before, 'q2') / KEYS.length).toBeCloseTo(0.25, 1)
    expect(countOf(before, 'q3') / KEYS.length).toBeCloseTo(0.5, 1)
    matcher.remove(rules[1] as BindingRule)
    const after = spread(matcher)
    for (const [each, to] of before) if (to !== 'q2') expect(after.get(each)).toBe(to)
    expect(countOf(after, 'q2')).toBe(0)
  })

  test('a binding whose queue is gone leaves its messages to the others', () => {
    const matcher = matcherOf('x-consistent-hash')
    for (const to of ['q1', 'q2']) matcher.add(rule('1', {}, to))
    const found: string[] = []
    for (const each of KEYS.slice(0, 100)) {
      matcher.match({ routingKey: each, headers: () => ({}) }, ({ to }) => {
        if (to === 'q1') return false
        found.push(to)
        return true
      })
    }
    expect(found).toHaveLength(100)
  })

  test('the header that hash-header names counts instead of the routing key', () => {
    const matcher = matcherOf('x-consistent-hash', { 'hash-header': 'id' })
    for (let at = 0; at < 10; at++) matcher.add(rule('1', {}, `q${at}`))
    const chosen = KEYS.slice(0, 50).flatMap((each) => matches(matcher, each, { id: 7 }))
    expect(new Set(chosen).size).toBe(1)
    const others = KEYS.slice(0, 50).flatMap((id) => matches(matcher, 'k', { id }))
    expect(new Set(others).size).toBeGreaterThan(5)
  })
})

test.each<[string, Arguments, string | undefined]>([
  ['topic', {}, undefined],
  ['zzz', {}, "unknown exchange type 'zzz'"],
  ['x-delayed-message', {}, 'x-delayed-type is one of'],
  ['x-delayed-message', { 'x-delayed-type': 'x-delayed-message' }, 'x-delayed-type is one of'],
  ['x-delayed-message', { 'x-delayed-type': 'topic' }, undefined],
  ['x-consistent-hash', { 'hash-property': 'message_id' }, 'hash-property'],
])('an exchange of type %s with %o is refused: %s', (type, given, expected) => {
  const refusal = refusalOfExchange({ type, arguments: given })
  if (expected === undefined) expect(refusal).toBeUndefined()
  else expect(refusal).toContain(expected)
})
