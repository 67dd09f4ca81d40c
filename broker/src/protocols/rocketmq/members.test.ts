import { expect, test } from 'vitest'
import { withoutDead } from './members.ts'

test.each([
  ['abc', 'ac', 'ac'],
  ['abc', 'a', 'abc'],
  ['ab', 'a', 'ab'],
])('of the members %s a broker with links to %s names %s in routes', (all, linked, named) => {
  const nodes = [...all].map((node) => ({ node, host: '', port: 0 }))
  const found = withoutDead(nodes, (node) => linked.includes(node))
  expect(found.map(({ node }) => node).join('')).toBe(named)
})
