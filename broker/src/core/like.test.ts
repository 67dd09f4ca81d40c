import { expect, test } from 'vitest'
import { isLike, LikeBudget, likeParts } from './like.ts'

test('LIKE searches a long text, but gives up on a pattern that nearly fits everywhere', () => {
  const like = (run: number) =>
    isLike(
      `${'a'.repeat(100_000)}b`,
      likeParts(`%${'a'.repeat(run)}b`, undefined),
      new LikeBudget(),
    )
  expect([like(5), like(500)]).toEqual([true, undefined])
})

test('LIKE takes a surrogate pair as one character', () => {
  const fits = (pattern: string) => isLike('😀😁', likeParts(pattern, undefined), new LikeBudget())
  expect(['__', '%😁', '😀_%', '___', '%\ude01'].filter(fits)).toEqual(['__', '%😁', '😀_%'])
})
