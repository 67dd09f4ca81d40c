import { expect, test } from 'vitest'
import { cpuMsOf } from '../../../testing/cpu-time.ts'
import type { Call } from './call.ts'
import { listed } from './lists.ts'

const asking = (query: Record<string, string>) => ({ query: new URLSearchParams(query) }) as Call

test('columns name fields within fields, whose names may have dots', async () => {
  const item = { a: { 'b.c': 1, d: 2 }, e: { f: 3 }, g: 4, h: { i: 5 }, j: {} }
  const shown = { a: { 'b.c': 1 }, e: { f: 3 }, h: {} }
  expect(await listed(asking({ columns: 'a.b.c,e,e.x,g.x,h.x' }), [item, item])).toEqual([
    shown,
    shown,
  ])
})

test.each([
  ['columns', ','],
  ['sort', '.'],
])('a long parameter %s is not read again for each item', async (name, separator) => {
  const items = Array(3_000).fill({ name: 'q', arguments: {} })
  const call = asking({ [name]: `a${separator}`.repeat(30_000) })
  expect(await cpuMsOf(() => listed(call, items))).toBeLessThan(500)
})
