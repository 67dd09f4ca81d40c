import { status } from '@grpc/grpc-js'
import { beforeEach, expect, test, vi } from 'vitest'
import { askLeader, askStatus, placementMetrics } from './clients.ts'
import { askCluster } from './cluster/ask.ts'
import type { ClusterState } from './cluster/state.ts'
import { audit } from './commands/audit.ts'
import { placementStatus } from './commands/placement.ts'
import type { Context } from './context.ts'
import { createOutput } from './output.ts'

vi.mock('./storage-watch.ts', () => ({ watchStorage: vi.fn() }))
vi.mock('./clients.ts', () => ({
  lookMs: 700,
  askStatus: vi.fn(),
  askLeader: vi.fn(async () => ({ entries: [] })),
  placementMetrics: vi.fn(),
  askHealth: vi.fn(),
  askInspection: vi.fn(),
}))

const ALL = ['127.0.0.1:1228', '127.0.0.1:1328', '127.0.0.1:1428'] as const
const [LEADER, FOLLOWER, FROZEN] = ALL

beforeEach(() => void vi.clearAllMocks())

/** The third node answers nothing in time, and the leader has last heard of it so long ago. */
function freeze(silenceMs: number): void {
  vi.mocked(askStatus).mockImplementation(async (address) => {
    if (address === FROZEN)
      throw Object.assign(new Error('late'), { code: status.DEADLINE_EXCEEDED })
    const members = ALL.map((each, at) => ({
      nodeId: `placement-${at + 1}`,
      address: each,
      matchIndex: 0,
      healthy: each !== FROZEN,
      lastContactMs: each === FROZEN && address === LEADER ? silenceMs : 0,
    }))
    const { nodeId } = members.find((member) => member.address === address) ?? {}
    const role = address === LEADER ? 'leader' : 'follower'
    return {
      nodeId,
      role,
      hasQuorum: true,
      term: 1,
      lastIndex: 0,
      appliedIndex: 0,
      members,
    } as never
  })
}

const tries = () => vi.mocked(askStatus).mock.calls.filter(([address]) => address === FROZEN).length

function contextKnowing(externalPlacement: readonly string[], format = 'table') {
  const state = { name: 'prod', isElsewhere: true, nodes: [], storageUrl: '', externalPlacement }
  const said = { stdout: '', stderr: '' }
  const output = createOutput({
    stdout: (text) => (said.stdout += text),
    stderr: (text) => (said.stderr += text),
    colours: false,
    progress: false,
    isTerminal: false,
  })
  const { signal } = new AbortController()
  const context = { store: { read: () => state }, output, format, signal, ended: signal }
  return { context: context as unknown as Context, state: state as unknown as ClusterState, said }
}

const KNOWN = [
  ['all members', ALL],
  ['one follower', [FOLLOWER]],
] as const

test.each(KNOWN)('placement status tries a frozen node once, knowing %s', async (_, known) => {
  freeze(4_000)
  const { context, said } = contextKnowing(known)
  expect(await placementStatus(context, {})).toBe(1)
  expect(tries()).toBe(1)
  expect(said.stdout).toMatch(/placement-3 .* unhealthy/)
  expect(said.stdout.split('\n').filter(({ length }) => length > 80)).toEqual([])
})

test('placement status asks a frozen node for no metrics', async () => {
  freeze(4_000)
  await placementStatus(contextKnowing(ALL, 'json').context, {})
  expect(vi.mocked(placementMetrics).mock.calls).toEqual([[LEADER], [FOLLOWER]])
})

test.each(KNOWN)('cluster status tries a frozen node once, knowing %s', async (_, known) => {
  freeze(4_000)
  expect((await askCluster(contextKnowing(known).state)).unknown).toEqual(new Set([FROZEN]))
  expect(tries()).toBe(1)
})

test.each(KNOWN)('audit passes a frozen node by and says so, knowing %s', async (_, known) => {
  freeze(4_000)
  const { context, said } = contextKnowing(known)
  expect(await audit(context, { limit: 50 })).toBe(0)
  const asked = vi.mocked(askLeader).mock.calls.flatMap(([addresses]) => addresses)
  expect(asked.toSorted()).toEqual([LEADER, FOLLOWER])
  expect(tries()).toBe(1)
  expect(said.stderr).toContain(`entries may be missing: no answer from ${FROZEN}`)
})

test('a node that the leader still hears is only slow, and gets every try', async () => {
  freeze(50)
  await placementStatus(contextKnowing(ALL).context, {})
  expect(tries()).toBe(3)
})
