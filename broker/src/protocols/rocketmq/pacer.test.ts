import { expect, test } from 'vitest'
import { settle, VirtualClock } from '../../testing/virtual-clock.ts'
import { PACED_AT_ONCE, TURN_BYTES } from './limits.ts'
import { Pacer } from './pacer.ts'

function paced() {
  const clock = new VirtualClock()
  const congested = new Set<string>()
  const pacer = new Pacer({ clock, isCongested: (node) => congested.has(node) })
  const running: ((bytes: number | Promise<number>) => void)[] = []
  const work = () => new Promise<number>((resolve) => running.push(resolve))
  for (let i = 0; i < 100; i++) pacer.run({ node: 'a', remote: 'x' }, work, Number).catch(() => 0)
  /** Ends all work that has begun, and resolves with how much begins then. */
  const finish = async (bytes: number | Promise<number>) => {
    for (const resolve of running.splice(0)) resolve(bytes)
    await settle()
    return running.length
  }
  return { clock, congested, pacer, running, finish }
}

test('Pacer runs large work alone and small work together, and failed work frees its place', async () => {
  const { running, finish } = paced()
  expect(running).toHaveLength(PACED_AT_ONCE)
  expect(await finish(4 * TURN_BYTES)).toBe(1)
  expect(await finish(100)).toBe(PACED_AT_ONCE)
  expect(await finish(Promise.reject(new Error('storage is away')))).toBe(PACED_AT_ONCE)
})

test('Pacer waits for a full link, and holds up no other connection', async () => {
  const { clock, congested, pacer, running, finish } = paced()
  congested.add('a')
  expect(await finish(TURN_BYTES / PACED_AT_ONCE)).toBe(0)
  expect(await pacer.run({ node: 'a', remote: 'y' }, async () => 7, Number)).toBe(7)
  congested.clear()
  await clock.advance(10)
  expect(running).toHaveLength(PACED_AT_ONCE)
})

test('Pacer goes on behind work that hangs, and over a link that stays full', async () => {
  const { clock, congested, running, finish } = paced()
  await clock.advance(250)
  expect(running).toHaveLength(2 * PACED_AT_ONCE)
  congested.add('a')
  expect(await finish(100)).toBe(PACED_AT_ONCE)
  expect(await finish(TURN_BYTES)).toBe(0)
  await clock.advance(250)
  expect(running).toHaveLength(1)
})
