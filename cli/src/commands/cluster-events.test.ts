import { expect, test } from 'vitest'
import { createOutput } from '../output.ts'
import { formatShards, formatStories } from './cluster-events.ts'

test.each([
  [[], '-'],
  [[5], '1: 5'],
  [[3, 1, 2, 7], '4: 1-3,7'],
  [[0, 2, 4, 6, 8, 10, 12, 14, 16], '9: 0,2,4,6,8,10,12,14,...'],
])('formatShards of %j is %s', (shards, text) => {
  expect(formatShards(shards)).toBe(text)
})

test('formatStories has no line that is longer than 80 columns', () => {
  const text = Array.from({ length: 40 }, (_, at) => `word-${at}`).join(' ')
  const say = (): void => undefined
  const { paint } = createOutput({ stdout: say, stderr: say, colours: false, progress: false })
  const story = { id: 1, timeMs: 0, tone: 'bad', text, events: [] } as const
  const lines = formatStories([story, { ...story, text: 'short' }], paint).split('\n')
  expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(80)
  expect(lines[0]).toMatch(/^1970-01-01T00:00:00.000Z {2}word-0 /)
  expect(lines[1]).toMatch(/^ {26}word-/)
  expect(lines.at(-1)).toBe('1970-01-01T00:00:00.000Z  short')
  expect(lines.join(' ').match(/word-/g)?.length).toBe(40)
})
