import { expect, test, vi } from 'vitest'
import { VirtualClock } from '../../../testing/virtual-clock.ts'
import { Halves, type HalvesOptions } from './halves.ts'

test('Halves looks for nothing that is due on a shard that it has found empty', async () => {
  const clock = new VirtualClock()
  const shard = { list: async () => [], get: async () => undefined }
  const halves = new Halves({ clock, allOwned: () => [shard] } as unknown as HalvesOptions)
  const looked = vi.spyOn(clock, 'wallMs')
  halves.start()
  for (let round = 0; round < 3; round++) await clock.advance(2_000)
  halves.stop()
  expect(looked).toHaveBeenCalledTimes(1)
})
