import { expect, test } from 'vitest'
import { screenOf } from './cluster-status.ts'

test.each([
  [9, 'health\nnodes\nbrokers\n\nold\nnew\n  goes on'],
  [6, 'health\nnodes\nbrokers\n\nnew\n  goes on'],
  [5, 'health\nnodes\nbrokers'],
  [2, 'health\n(2 more lines)'],
])('a screen of %i rows keeps its top, and the newest stories that fit', (rows, text) => {
  const stories = ['old', 'new\n  goes on']
  expect(screenOf('health\nnodes\nbrokers', stories, { rows, columns: 80 })).toBe(text)
})

test('a line that the terminal folds counts with all its rows', () => {
  expect(screenOf('x'.repeat(81), ['story'], { rows: 3, columns: 80 })).toBe('x'.repeat(81))
})
