// Task counts, internal topics and topic errors of Kafka Streams topologies.
import { describe, expect, test } from 'vitest'
import { topologyRefusal } from './streams-refusals.ts'
import {
  configure,
  type InternalTopic,
  type Subtopology,
  type Topology,
  unresolvable,
} from './streams-topology.ts'

function internal(name: string, partitions = 0): InternalTopic {
  return { name, partitions, replicationFactor: 0, topicConfigs: [] }
}

function topology(...subtopologies: readonly Partial<Subtopology>[]): Topology {
  return {
    epoch: 0,
    subtopologies: subtopologies.map((one, at) => ({
      subtopologyId: String(at),
      sourceTopics: [],
      repartitionSinkTopics: [],
      stateChangelogTopics: [],
      repartitionSourceTopics: [],
      copartitionGroups: [],
      ...one,
    })),
  }
}

function configured(of: Topology, partitions: Readonly<Record<string, number>>) {
  const all = Object.entries(partitions).map(([name, count]) => ({
    id: name,
    name,
    partitions: count,
  }))
  const get = (name: string) => all.find((one) => one.name === name)
  return configure(of, { revision: 0, get, byId: get, all: () => all })
}

describe('configure', () => {
  test('gives a subtopology as many tasks as its widest source has partitions', () => {
    const { fault, tasks } = configured(topology({ sourceTopics: ['a', 'b'] }), { a: 2, b: 3 })
    expect([fault, [...tasks]]).toEqual([undefined, [['0', 3]]])
  })

  test('names sources that are missing, all at once and in order', () => {
    const of = topology({ sourceTopics: ['c', 'a'] }, { sourceTopics: ['b', 'd'] })
    expect(configured(of, { d: 1 }).fault).toEqual({
      statusCode: 1,
      statusDetail: 'Source topics a, b, c are missing.',
    })
  })

  test('makes changelogs and repartition topics as wide as their sources', () => {
    const of = topology(
      { sourceTopics: ['a'], repartitionSinkTopics: ['r'] },
      { repartitionSourceTopics: [internal('r')], stateChangelogTopics: [internal('c')] },
    )
    const { fault, missing, tasks } = configured(of, { a: 4 })
    expect(fault).toEqual({ statusCode: 3, statusDetail: 'Internal topics are missing: c, r' })
    expect(missing).toEqual([internal('c', 4), internal('r', 4)])
    expect(tasks.size).toBe(0)
    const whole = configured(of, { a: 4, r: 4, c: 4 })
    expect([whole.fault, [...whole.tasks], [...whole.internal]]).toEqual([
      undefined,
      [
        ['0', 4],
        ['1', 4],
      ],
      [
        ['c', 4],
        ['r', 4],
      ],
    ])
  })

  test('makes a repartition topic as wide as what it is read with', () => {
    const of = topology(
      { sourceTopics: ['a'], repartitionSinkTopics: ['r'] },
      {
        sourceTopics: ['b'],
        repartitionSourceTopics: [internal('r')],
        copartitionGroups: [['b', 'r']],
      },
    )
    expect(configured(of, { a: 2, b: 3 }).missing).toEqual([internal('r', 3)])
  })

  test('resolves the circle of a join by foreign key', () => {
    const of = topology(
      {
        sourceTopics: ['orders'],
        repartitionSinkTopics: ['asked', 'grouped'],
        repartitionSourceTopics: [internal('answered')],
        copartitionGroups: [['orders', 'answered']],
      },
      {
        sourceTopics: ['users'],
        repartitionSinkTopics: ['answered'],
        repartitionSourceTopics: [internal('asked')],
        copartitionGroups: [['users', 'asked']],
      },
      { repartitionSourceTopics: [internal('grouped')] },
    )
    expect(unresolvable(of)).toBeUndefined()
    expect(configured(of, { orders: 2, users: 3 }).missing).toEqual([
      internal('answered', 2),
      internal('asked', 3),
      internal('grouped', 2),
    ])
  })

  test.each<[string, Partial<Subtopology>, Readonly<Record<string, number>>]>([
    [
      'Following topics do not have the same number of partitions: [{a=2, b=3}]',
      { sourceTopics: ['b', 'a'], copartitionGroups: [['a', 'b']] },
      { a: 2, b: 3 },
    ],
    [
      'Following topics do not have the same number of partitions: [{r=5, s=6}]',
      {
        repartitionSourceTopics: [internal('r', 5), internal('s', 6)],
        copartitionGroups: [['r', 's']],
      },
      {},
    ],
    [
      "Number of partitions [5] of repartition topic [r] doesn't match number of partitions [3] of the source topic.",
      {
        sourceTopics: ['a'],
        repartitionSourceTopics: [internal('r', 5)],
        copartitionGroups: [['a', 'r']],
      },
      { a: 3 },
    ],
    [
      'Existing topic c has different number of partitions: expected 2, found 3',
      { sourceTopics: ['a'], stateChangelogTopics: [internal('c')] },
      { a: 2, c: 3 },
    ],
  ])('says: %s', (statusDetail, subtopology, partitions) => {
    expect(configured(topology(subtopology), partitions).fault).toEqual({
      statusCode: 2,
      statusDetail,
    })
  })
})

describe('unresolvable', () => {
  test('finds repartition topics that nobody writes, and loops', () => {
    expect(unresolvable(topology({ repartitionSourceTopics: [internal('r')] }))).toMatch('never')
    const loop = topology({
      repartitionSourceTopics: [internal('r')],
      repartitionSinkTopics: ['r'],
    })
    expect(unresolvable(loop)).toMatch('loops')
    expect(unresolvable(topology({ repartitionSourceTopics: [internal('r', 2)] }))).toBeUndefined()
  })
})

test('a topology has bounds', () => {
  const of = (count: number, sources = 1) =>
    topology(...Array(count).fill({ sourceTopics: Array(sources).fill('a') }))
  const refusals = [of(1_000, 10), of(1_001), of(1_000, 11)].map(
    (one) => topologyRefusal(one, () => true) !== undefined,
  )
  expect(refusals).toEqual([false, true, true])
  expect(configured(of(51), { a: 1_000 }).fault?.statusDetail).toContain('tasks')
})
