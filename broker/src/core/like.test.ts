import { expect, test } from 'vitest'
import { isLike, likeParts } from './like.ts'

test('LIKE searches a long text, but gives up on a pattern that nearly fits everywhere', () => {
  const like = (run: number) =>
    isLike([...`${'a'.repeat(100_000)}b`], likeParts(`%${'a'.repeat(run)}b`, undefined))
  expect([like(5), like(500)]).toEqual([true, undefined])
})
