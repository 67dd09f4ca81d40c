import { describe, expect, test } from 'vitest'
import type { ClusterState } from '../cluster/state.ts'
import { type AskedCluster, planCluster } from './cluster-plan.ts'

const place = { name: 'local', folder: '/srv/clusters/local' }

function planNew(asked: AskedCluster): ClusterState {
  return planCluster(asked, { ...place, known: undefined }).state
}

function names(state: ClusterState): string {
  return state.nodes.map(({ name }) => name).join(' ')
}

describe('planCluster', () => {
  test('a new cluster has three brokers, three Placement Center nodes and storage', () => {
    const state = planNew({})
    expect(names(state)).toBe(
      'storage-1 placement-1 placement-2 placement-3 broker-1 broker-2 broker-3',
    )
    expect(state.storageUrl).toBe('leveldb:/srv/clusters/local/data/storage-1')
    expect(state.nodes.every(({ pid }) => pid === null)).toBe(true)
  })

  test('a new cluster of one broker has one Placement Center node', () => {
    expect(names(planNew({ nodes: 1 }))).toBe('storage-1 placement-1 broker-1')
  })

  test('paths become absolute, and the data folder of storage is the one of its URL', () => {
    const state = planNew({ storage: 'leveldb:here', data: 'there' })
    expect(state.storageUrl).toMatch(/^leveldb:\/.*\/here$/)
    expect(state.dataDir).toMatch(/^\/.*\/there$/)
    expect(state.nodes[0]?.dataDir).toMatch(/\/here$/)
  })

  test('a cluster that is down takes another storage, and says that no data moves by itself', () => {
    const known = planNew({})
    const { state, notes } = planCluster({ storage: 'redis://a:1' }, { ...place, known })
    expect(state.storageUrl).toBe('redis://a:1')
    expect(state.nodes.some(({ role }) => role === 'storage')).toBe(false)
    expect(state.clusterId).toBe(known.clusterId)
    expect(notes.join()).toContain('export and import')
  })

  test('a cluster that is down gets links that can be broken, and its nodes keep their ports', () => {
    const known = planNew({})
    const { state } = planCluster({ breakable: true }, { ...place, known })
    expect(names(state)).toBe(`network-1 ${names(known)}`)
    expect(state.nodes.find(({ name }) => name === 'broker-1')?.ports).toEqual(
      known.nodes.find(({ name }) => name === 'broker-1')?.ports,
    )
    const running = { ...known, nodes: known.nodes.map((node) => ({ ...node, pid: 1 })) }
    expect(() => planCluster({ breakable: true }, { ...place, known: running })).toThrow('directly')
  })

  test('strict is told to brokers in the URL of a shared storage, to our storage node by a flag', () => {
    const redis = planNew({ storage: 'redis://a:1', durability: 'strict' })
    expect(redis.storageUrl).toBe('redis://a:1?durability=strict')
    expect(redis.nodes.some(({ role }) => role === 'storage')).toBe(false)
    const [node] = planNew({ durability: 'strict' }).nodes
    expect(node?.args.join(' ')).toContain('--durability strict')
  })

  test.each([{ storage: 'http://x' }, { placement: 'x' }, { placement: '0' }, { set: ['x'] }])(
    'a new cluster is refused with %j',
    (asked) => {
      expect(() => planNew(asked)).toThrow('--')
    },
  )

  test('asked for more, an existing cluster keeps its processes and gets the others', () => {
    const before = planNew({})
    const running = {
      ...before,
      nodes: before.nodes.map((node, at) => ({ ...node, pid: at + 1, startTime: 'then' })),
    }
    const { state, notes } = planCluster({ nodes: 5 }, { ...place, known: running })
    expect(names(state)).toBe(`${names(before)} broker-4 broker-5`)
    expect(state.nodes.slice(0, 7)).toEqual(running.nodes)
    expect(state.nodes[7]?.pid).toBeNull()
    expect(state.clusterId).toBe(before.clusterId)
    expect(notes).toEqual([])
  })

  test('asked for fewer, an existing cluster stays as it is and says so', () => {
    const known = planNew({})
    const { state, notes } = planCluster({ nodes: 1 }, { ...place, known })
    expect(state.nodes).toEqual(known.nodes)
    expect(notes).toEqual(['local has 3 brokers; up adds nodes and removes none'])
  })

  test('new settings reach running nodes when they restart, which is said', () => {
    const before = planNew({ nodes: 1 })
    const nodes = before.nodes.map((node) => ({ ...node, pid: 1, startTime: 'then' }))
    const known = { ...before, nodes }
    const asked = { set: ['broker.log-level=debug'] }
    const { state, notes } = planCluster(asked, { ...place, known })
    expect(state.nodes.at(-1)?.args.slice(-2)).toEqual(['--log-level', 'debug'])
    expect(notes).toEqual([expect.stringContaining('robust cluster restart broker-1')])
  })

  test.each([
    { storage: 'memory:' },
    { data: '/other' },
    { portOffset: 1 },
    { shards: 8 },
    { preset: 'production' },
    { placement: '5' },
  ])('what is fixed when a cluster is made cannot be changed: %j', (asked) => {
    const stopped = planNew({})
    const nodes = stopped.nodes.map((node) => ({ ...node, pid: 1, startTime: 'then' }))
    const known = { ...stopped, nodes }
    expect(() => planCluster(asked, { ...place, known })).toThrow('cluster local exists with')
  })

  test('asked for what it is, an existing cluster is not refused', () => {
    const asked = { storage: 'memory:', portOffset: 5, shards: 8, placement: '1', preset: 'dev' }
    const known = planNew(asked)
    expect(planCluster(asked, { ...place, known }).state).toEqual(known)
  })
})

describe('settings', () => {
  const again = (known: ClusterState, asked: AskedCluster) =>
    planCluster(asked, { ...place, known })
  const isStrict = ({ nodes }: ClusterState) =>
    nodes.some(({ args }) => /durability.strict/.test(args.join(' ')))
  const STORAGES = ['leveldb:/a', 'redis://a:1', 'redis://b:1?prefix=x']

  test.each(STORAGES)('strict on %s holds on any storage, until it is turned off', (first) => {
    const known = planNew({ storage: first, durability: 'strict' })
    for (const storage of STORAGES) {
      const { state } = again(known, { storage })
      const lenient = again(state, { durability: 'as-configured' }).state
      expect([isStrict(state), isStrict(lenient), lenient.storageUrl]).toEqual([
        true,
        false,
        storage,
      ])
    }
  })

  test('stay until they are unset, and one that accepts loss says so each time', () => {
    const known = planNew({ set: ['storage.accept-data-loss='] })
    expect(again(known, {}).notes.join()).toContain('--unset storage.accept-data-loss')
    expect(again(known, { unset: ['storage.accept-data-loss'] })).toMatchObject({
      state: { settings: [] },
      notes: [],
    })
  })

  test('that change nothing are named', () => {
    const asked = { set: ['broker.log-level=debug@broker-9'], unset: ['broker.nothing'] }
    expect(again(planNew({}), asked).notes).toHaveLength(2)
  })

  test('give one broker a certificate by its absolute path, and the others no TLS port', () => {
    const { nodes } = planNew({ set: ['broker.tls-cert=c.pem@broker-2'] })
    expect(nodes.filter(({ ports }) => 'mqtts' in ports)).toMatchObject([
      { name: 'broker-2', args: expect.arrayContaining([`${process.cwd()}/c.pem`]) },
    ])
  })
})
