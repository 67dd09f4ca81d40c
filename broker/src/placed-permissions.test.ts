import { expect, test } from 'vitest'
import { systemClock } from './cluster/system-clock.ts'
import { PlacedPermissions } from './placed-permissions.ts'
import { FakePlacement } from './testing/fake-placement.ts'

test('PlacedPermissions changes more than the Placement Center takes at once, and a denial holds throughout', async () => {
  const center = new FakePlacement(systemClock)
  const permissions = new PlacedPermissions({ ...center.join('b1'), tenant: 'default' })
  await permissions.add(
    Array.from({ length: 1_001 }, (_, at) => ({
      user: 'u',
      action: 'all',
      pattern: `t${at}`,
      allow: at !== 700,
    })),
  )
  const all = permissions.all()
  expect(all).toHaveLength(1_001)
  await permissions.remove(all)
  expect(permissions.all()).toEqual([])
  expect(Math.max(...center.asked.map(({ length }) => length))).toBeLessThanOrEqual(1_000)
  const names = center.asked.flat().map(({ key }) => key?.name)
  const denial = all.find(({ allow }) => !allow)?.id
  expect([names[0], names.at(-1)]).toEqual([denial, denial])
})
