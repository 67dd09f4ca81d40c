import { describe, expect, test } from 'vitest'
import type { Arguments } from './exchanges.ts'
import { jmsTopic } from './jms-topic.ts'

function isMatch(selector: string, headers: Arguments): boolean {
  const matcher = jmsTopic.matcher({})
  const binding = { routingKey: '', arguments: { rjms_erlang_selector: selector }, to: 'q' }
  matcher.add(binding)
  let found = false
  matcher.match({ routingKey: 'any', headers: () => headers }, () => {
    found = true
    return true
  })
  return found
}

const ident = (name: string) => `{'ident',<<"${name}">>}`

describe('x-jms-topic', () => {
  test.each([
    [`{'=',${ident('a')},1}.`, { a: 1 }, true],
    [`{'=',${ident('a')},1}.`, { a: '1' }, false],
    [`{'not',{'=',${ident('a')},1}}.`, {}, false],
    [`{'or',{'=',${ident('a')},1},{'is_null',${ident('b')}}}.`, {}, true],
    [`{'and',{'>',${ident('a')},{'-',-2.5}},{'<=',${ident('a')},1.0E1}}.`, { a: 3 }, true],
    [`{'between',${ident('a')},{'range',1,3}}.`, { a: 3 }, true],
    [`{'not_between',${ident('a')},1,3}.`, { a: 4 }, true],
    [`{'in',${ident('a')},[<<"x">>,<<"y\\"">>]}.`, { a: 'y"' }, true],
    [`{'like',${ident('a')},<<"a!%b%">>,<<"!">>}.`, { a: 'a%bc' }, true],
    [`{'not_like',${ident('a')},<<"_b">>,'no_escape'}.`, { a: 'ab' }, false],
    [`{'=',${ident('a')},9007199254740993}.`, { a: 2n ** 53n }, false],
    [`{'=',{'+',${ident('a')},1},9007199254740993}.`, { a: 2n ** 53n }, true],
    [`{'<',${ident('a')},9007199254740993}.`, { a: 2n ** 53n }, true],
    ["'true'.", {}, true],
  ])('%s of %o is %s', (selector, headers, wanted) => {
    expect(isMatch(selector, headers)).toBe(wanted)
  })

  test.each([
    '',
    '{',
    "{'ident'}",
    "{'none',1}",
    `${'['.repeat(100)}`,
    "{'=',1}",
    '[1]',
    '{constructor}',
  ])('refuses %s as a selector', (selector) => {
    const binding = { routingKey: '', arguments: { rjms_erlang_selector: selector } }
    expect(jmsTopic.bindingRefusal?.(binding)).toContain('cannot parse selector')
  })
})

test('the patterns of a selector share one budget', () => {
  const term = `{'not_like',${ident('a')},<<"%aaaaaaab">>,'no_escape'}`
  const headers = { a: 'a'.repeat(100_000) }
  expect(isMatch(`{'and',${term},${term}}.`, headers)).toBe(false)
  expect(isMatch(`${term}.`, headers)).toBe(true)
})
