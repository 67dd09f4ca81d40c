import { expect, onTestFinished, test, vi } from 'vitest'
import type { Context } from '../context.ts'
import { drainNode } from './cluster-drain.ts'

vi.mock('node:timers/promises', () => ({
  setTimeout: async (ms: number) => vi.advanceTimersByTime(ms),
}))
vi.mock('../clients.ts', () => ({ drainBroker: async () => 1 }))
vi.mock('../cluster/target.ts', () => ({ addressesOf: () => [] }))
vi.mock('../cluster/readiness.ts', () => ({ leaderStatus: async () => undefined }))

test.each([
  [{}, 70],
  [{ timeout: 4 }, 4],
])('a drain with %o that does not end is given up after %i s', async (options, seconds) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const store = { current: 'local', read: () => ({ nodes: [{ name: 'b', role: 'broker' }] }) }
  const context = { store, signal: new AbortController().signal, output: { progress: vi.fn() } }
  const drained = drainNode(context as unknown as Context, 'b', { deadline: 60_000, ...options })
  await expect(drained).rejects.toThrow(`after ${seconds} s`)
})
