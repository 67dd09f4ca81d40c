import { expect, test } from 'vitest'
import { SWEPT_AT_ONCE } from '../core/limits.ts'
import { Deduplication, deduplicationKey } from './deduplication.ts'

const SEEN = { messageId: 'x', sequence: 1 }

test('a move that has expired is forgotten behind a message that is remembered for longer', () => {
  const known = new Deduplication('p/')
  known.remember('d1', SEEN, 9_000)
  known.remember('m1', SEEN, 1_000)
  known.remember('m2', SEEN, 3_000)
  expect([...known.forget(2_000)]).toHaveLength(1)
  expect(known.size).toBe(2)
  expect([known.find('d1', 2_000), known.find('m2', 2_000)]).toMatchObject([SEEN, SEEN])
})

test('no deletion takes much more than its share of keys, of whatever kinds they are', () => {
  const known = new Deduplication('p/')
  const keys = Array.from({ length: 4 * SWEPT_AT_ONCE }, (_, at) => {
    const put = known.remember(`${at % 2 === 0 ? 'd' : 'm'}${at}`, SEEN, at + 1)
    return put.kind === 'put' ? put.key : ''
  })
  const taken = Array.from(known.forget(1e9), (range) =>
    range.kind === 'delete-range' ? keys.filter((key) => key >= range.from && key < range.to) : [],
  )
  expect(taken.flat()).toEqual(keys)
  expect(Math.max(...taken.map(({ length }) => length))).toBeLessThanOrEqual(SWEPT_AT_ONCE)
})

test('an id that is sent again while others are forgotten stays', () => {
  const known = new Deduplication('p/')
  for (let at = 1; at <= SWEPT_AT_ONCE; at++) known.remember(`m${at}`, SEEN, at)
  known.remember('d1', SEEN, SWEPT_AT_ONCE + 1)
  for (const _ of known.forget(1e6)) if (!known.find('d1', 1e6)) known.remember('d1', SEEN, 2e6)
  expect(known.find('d1', 1e6)).toMatchObject(SEEN)
  expect(known.size).toBe(1)
})

test.each(['deduplication-id', 'group', 'moved-from'])(
  'a long %s gives a short key of its own',
  (name) => {
    const policy = {
      deduplicationMs: 1,
      deduplicationBy: 'content',
      deduplicationScope: 'group',
    } as const
    const [one = '', other] = ['a', 'b'].map((last) => {
      const headers = [[name, Buffer.from('x'.repeat(200_000) + last)]] as const
      return deduplicationKey(policy, { timestamp: 0, key: null, value: null, headers })?.id
    })
    expect(one).not.toBe(other)
    expect(one.length).toBeLessThan(200)
  },
)
