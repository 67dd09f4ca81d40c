import fc from 'fast-check'
import { expect, test } from 'vitest'
import { clock, rate, whole } from './words.ts'

test('numbers and times read as those of Intl', () => {
  const short = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 })
  const rates = [0, 0.04, 0.4, 9.96, 1_000, 12_345, 999_949, 999_951, 2_460_000, 3.21e9]
  expect(rates.map(rate)).toEqual(rates.map(short.format))
  expect([87.4, 999.4, 999.6].map(rate)).toEqual(['87', '999', '1K'])
  fc.assert(fc.property(fc.maxSafeInteger(), (any) => whole(any) === any.toLocaleString('en')))
  const early = new Date()
  early.setHours(7, 5, 3)
  expect(clock(early.getTime())).toContain(early.toLocaleTimeString('en-GB'))
})
