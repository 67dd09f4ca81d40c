import { expect, test, vi } from 'vitest'
import { Filters } from './filters.ts'
import { propertyOf, toRecord } from './mapping.ts'
import { PROPERTY } from './packets.ts'

test('a filter of many terms reads a record only a few times, and finds the same properties', () => {
  const names = ['a', 'a', 'key', 'key', 'group', PROPERTY.keys, PROPERTY.shardingKey]
  const properties = names.map((name, at) => [name, String(at)] as const)
  const born = { flag: 0, sysFlag: 0, bornMs: 0, bornHost: Buffer.alloc(8), reconsumeTimes: 0 }
  const record = { ...toRecord({ ...born, properties, body: Buffer.alloc(1) }, 0), offset: 0 }
  const terms = Array.from({ length: 100 }, () => [...names, 'absent']).flat()
  const expected = terms.map((name) => propertyOf(record, name))
  const { headers } = record
  const read = vi.fn(() => headers)
  Object.defineProperty(record, 'headers', { get: read })
  const filters = new Filters(
    () => (property) => terms.every((name, at) => property(name) === expected[at]),
  )
  expect(filters.matcher({ type: 'sql', source: '' })(record)).toBe(true)
  expect(read.mock.calls.length).toBeLessThan(20)
})
