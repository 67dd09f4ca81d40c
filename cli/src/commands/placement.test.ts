import { expect, test, vi } from 'vitest'
import type { Context } from '../context.ts'
import { removeMember } from '../placement-client.ts'
import { placementRemove } from './placement.ts'

vi.mock('../storage-watch.ts', () => ({ watchStorage: vi.fn() }))
vi.mock('../operator.ts', () => ({ actBy: vi.fn(), actFor: vi.fn(), actIn: vi.fn(), who: vi.fn() }))
vi.mock('../placement-client.ts', () => {
  const members = [{ address: 'old:1' }, { address: 'new:1' }]
  return {
    lookAtCenter: async () => ({
      replies: new Map([['new', { role: 'leader', hasQuorum: true, members }]]),
    }),
    removeMember: vi.fn(async () => ({ done: true })),
  }
})

test('a context learns the other members before the only one that it knows is removed', async () => {
  let state = { name: 'prod', isElsewhere: true, nodes: [], externalPlacement: ['old:1'] }
  const store = { current: 'prod', read: () => state, write: (next: never) => (state = next) }
  const { signal } = new AbortController()
  const context = { store, signal, ended: signal, output: { print: vi.fn() } }
  await placementRemove(context as unknown as Context, 'old', { timeout: 1 })
  expect(state.externalPlacement).toEqual(['old:1', 'new:1'])
  expect(removeMember).toHaveBeenCalledWith(['old:1', 'new:1'], 'old')
})
