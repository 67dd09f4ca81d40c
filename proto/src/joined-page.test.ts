import { expect, test } from 'vitest'
import { joinPages } from './joined-page.ts'

test.each([
  ['all are listed', [[0, 1], [2]], undefined],
  ['one is listed twice and one not at all', [[0, 1], [1]], 1],
  ['there is no broker', [], 3],
  ['a broker does not tell', [[0], undefined], undefined],
])('joinPages counts the missing shards when %s', (_, told, missing) => {
  const pages = told.map((shards) => ({ node: 'b', items: [], listed: shards && { shards } }))
  expect(joinPages(pages, { limit: 1, shardCount: 3 }, String).missingShards).toBe(missing)
})
