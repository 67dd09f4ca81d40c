import { afterEach, expect, test, vi } from 'vitest'
import { checkedSummaryOf } from './admin-http.ts'
import type { AdminHttpOptions } from './admin-http-options.ts'

afterEach(() => void vi.useRealTimers())

/** By the metadata each of two brokers has opened one shard, and the one that is asked serves its own. */
const options = {
  nodeId: 'broker-1',
  metadata: {
    nodes: () => [{ nodeId: 'broker-1' }, { nodeId: 'broker-2' }],
    shards: () => [0, 1].map((shard) => ({ shard, owner: `broker-${shard + 1}`, opened: true })),
  },
  placement: { leaseValid: true },
  shards: { storageAvailable: true, states: () => [{ shard: 0, state: 'open' }] },
  pressure: { level: 0 },
  mesh: { unlinked: () => [] },
} as unknown as AdminHttpOptions

test.each([
  ['open', 'healthy', 2, []],
  ['opening', 'degraded', 1, ['1 shards are being opened']],
  ['data-loss', 'critical', 1, ['1 shards of broker-2 have lost data']],
])(
  'a shard that is %s at another broker makes the cluster %s',
  async (state, health, open, reasons) => {
    const inspect = async () => ({ shards: [{ shard: 1, state }] })
    expect(await checkedSummaryOf(options, inspect)).toMatchObject({
      health,
      reasons,
      shards: { open },
    })
  },
)

test.each([
  ['is frozen', () => new Promise<never>(() => undefined)],
  ['is down', () => Promise.reject(new Error('no connection'))],
])('a broker that %s is left to the Placement Center', async (_, inspect) => {
  vi.useFakeTimers()
  const summary = checkedSummaryOf(options, inspect)
  await vi.advanceTimersByTimeAsync(1_000)
  expect(await summary).toMatchObject({ shards: { open: 2 } })
})
