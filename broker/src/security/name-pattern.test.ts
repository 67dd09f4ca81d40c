import { describe, expect, test } from 'vitest'
import { namePattern } from './name-pattern.ts'

describe('namePattern', () => {
  test.each([
    ['orders-.*', 'orders-1', 'new-orders-1'],
    ['(?i)[a-z]{1,249}', 'Orders', 'orders-1'],
    [
      '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}',
      `${'0'.repeat(8)}-1111-2222-3333-${'4'.repeat(12)}`,
      '0',
    ],
    ['(\\Qa.b\\E|c){2,}', 'a.bc', 'aXbc'],
  ])('%s matches whole names', (pattern, name, other) => {
    const matches = namePattern(pattern)
    expect([matches?.(name), matches?.(other)]).toEqual([true, false])
  })

  test.each([
    ['no expression', 'a('],
    ['too long', 'a'.repeat(1_025)],
    ['one that repetitions make so', '(\\pL{1000})'.repeat(90)],
    ['the same within each other', `(${'[a-z]?'.repeat(100)}){1000}`],
    ['the same any number of times', '(a{999}b{999}){0,}'],
    ['the same behind a bracket that is quoted', `\\Q[\\E${'a{1000}'.repeat(100)}]`],
  ])('%s is refused before it costs anything', (_what, pattern) => {
    const beganMs = performance.now()
    expect(namePattern(pattern)).toBeUndefined()
    expect(performance.now() - beganMs).toBeLessThan(1_000)
  })
})
