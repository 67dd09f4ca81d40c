import type { LocalNode } from '@robust/console'
import { placement } from '@robust/proto'
import { expect, test } from 'vitest'
import { lookAt } from './console-port.ts'
import type { ClusterSummary } from './http/ports.ts'

const LEADS = { role: 'leader', hasQuorum: true }

function overviewOf(
  status: Partial<placement.StatusReply> | undefined,
  heartbeatMs = 500,
  processes: LocalNode[] = [],
) {
  const summary = { health: 'healthy', reasons: [], brokers: [] } as unknown as ClusterSummary
  const metadata = { index: 1, shardCount: 0, shards: () => [] }
  const parts = { summary: () => summary, metadata, placement: { heartbeatMs } }
  return lookAt(parts, status && placement.StatusReply.fromPartial(status), {
    disks: [],
    processes,
  }).overview
}

test.each([
  [LEADS, 'healthy', []],
  [undefined, 'degraded', ['the Placement Center does not answer this broker']],
  [{ role: 'follower' }, 'degraded', ['the Placement Center has no quorum']],
  [
    { ...LEADS, role: 'follower' },
    'degraded',
    ['the leader of the Placement Center does not answer'],
  ],
])('with the status %o a broker whose lease still holds says %s', (status, health, reasons) => {
  expect(overviewOf(status)).toMatchObject({ health, reasons })
})

test.each([
  [500, 2_010, 'degraded'],
  [2_000, 2_010, 'healthy'],
  [2_000, 4_010, 'degraded'],
])('with heartbeats every %i ms, one of %i ms ago is %s', (heartbeatMs, ageMs, health) => {
  const reports = [{ nodeId: 'broker-2', ageMs, report: undefined }]
  expect(overviewOf({ ...LEADS, reports }, heartbeatMs).health).toBe(health)
})

test.each([
  ['paused', 'broker-2 is paused'],
  ['stopped', 'broker-2 is stopped'],
  ['running', 'broker-2 runs, but is no member of the cluster'],
] as const)('a broker of this machine that is %s and was removed is missed', (state, reason) => {
  const processes = [
    { name: 'broker-2', role: 'broker', state, isCut: false },
    { name: 'storage-1', role: 'storage', state: 'running' as const, isCut: false },
  ]
  expect(overviewOf(LEADS, 500, processes)).toMatchObject({
    health: 'degraded',
    reasons: [reason],
    brokers: [{ node: 'broker-2', state: 'absent', shards: 0 }],
  })
})
