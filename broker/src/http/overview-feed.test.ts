import type { Overview } from '@robust/console'
import { placement } from '@robust/proto'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { type Look, OverviewFeed } from './overview-feed.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const AT_REST = {
  metadataIndex: 7,
  commitNumber: 3,
  queueChanges: 0,
  readerChanges: 0,
  connections: 2,
  opened: 5,
  messagesIn: 9,
  messagesOut: 4,
  cpuFraction: 0.1,
  health: 'healthy' as Overview['health'],
  hasReports: true,
}

function lookOf(now: typeof AT_REST): Look {
  const {
    metadataIndex,
    commitNumber,
    queueChanges,
    cpuFraction,
    health,
    hasReports,
    readerChanges,
    ...totals
  } = now
  const report = {
    cpuFraction,
    readerChanges,
    shards: [{ commitNumber, queueChanges }],
    protocols: [totals],
  }
  return {
    overview: {
      clusterId: 'c',
      health,
      reasons: [],
      brokers: [],
      shards: [],
      placement: undefined,
    },
    reports: hasReports ? [placement.NodeReport.fromPartial({ report })] : undefined,
    metadataIndex,
  }
}

test.each([
  [{}, 0],
  [{ cpuFraction: 0.2 }, 0],
  [{ metadataIndex: 8 }, 1],
  [{ commitNumber: 4 }, 1],
  [{ queueChanges: 1 }, 1],
  [{ readerChanges: 1 }, 1],
  [{ connections: 1 }, 1],
  [{ opened: 6 }, 1],
  [{ messagesIn: 10 }, 1],
  [{ messagesOut: 5 }, 1],
  [{ hasReports: false }, 3],
  [{ health: 'degraded' }, 3],
] as const)('after %o pages hear of %i changes in three looks', async (change, times) => {
  let now = AT_REST
  const feed = new OverviewFeed({ look: async () => lookOf(now), events: async () => [] })
  let told = 0
  feed.add({ send: (frame) => (told += frame.startsWith('event: changed') ? 1 : 0) })
  await vi.advanceTimersByTimeAsync(1_000)
  told = 0
  now = { ...now, ...change }
  await vi.advanceTimersByTimeAsync(3_000)
  feed.stop()
  expect(told).toBe(times)
})

test('pages hear something every second while nobody answers for the events', async () => {
  const events = vi.fn(() => new Promise<never>(() => undefined))
  const look = async () => lookOf({ ...AT_REST, hasReports: false })
  const feed = new OverviewFeed({ look, events })
  let told = 0
  feed.add({ send: (frame) => (told += frame.startsWith('event: changed') ? 1 : 0) })
  await vi.advanceTimersByTimeAsync(3_000)
  feed.stop()
  expect(told).toBe(4)
  expect(events).toHaveBeenCalledOnce()
})
