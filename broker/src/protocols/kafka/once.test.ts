import { expect, test } from 'vitest'
import { KafkaBench } from '../../testing/kafka-fixtures.ts'
import { DESCRIBE_CONFIGS, LIST_CONFIG_RESOURCES } from './codec/admin-apis.ts'
import type { Api } from './codec/api.ts'
import { CONSUMER_GROUP_DESCRIBE } from './codec/consumer-group-apis.ts'
import { DESCRIBE_GROUPS, OFFSET_COMMIT, OFFSET_DELETE, OFFSET_FETCH } from './codec/group-apis.ts'
import { METADATA } from './codec/log-apis.ts'
import { DESCRIBE_SHARE_GROUP_OFFSETS, SHARE_GROUP_DESCRIBE } from './codec/share-apis.ts'
import { DESCRIBE_PRODUCERS, DESCRIBE_TRANSACTIONS } from './codec/transaction-apis.ts'

const named = { name: 'orders', topicId: '0'.repeat(32) }
const group = { groupId: 'g', memberId: null, memberEpoch: -1, topics: null }

// The largest version of each, what is asked many times, and where the answers are.
test.each([
  [METADATA, { topics: named }, 'topics'],
  [METADATA, { topics: { name: null, topicId: '1'.repeat(32) } }, 'topics'],
  [
    DESCRIBE_CONFIGS,
    { resources: { resourceType: 2, resourceName: 'orders', configNames: null } },
    'results',
  ],
  [LIST_CONFIG_RESOURCES, { resourceTypes: 2 }, 'configResources'],
  [DESCRIBE_GROUPS, { groups: 'g' }, 'groups'],
  [CONSUMER_GROUP_DESCRIBE, { groupIds: 'g' }, 'groups'],
  [SHARE_GROUP_DESCRIBE, { groupIds: 'g' }, 'groups'],
  [OFFSET_FETCH, { groups: group }, 'groups'],
  [DESCRIBE_SHARE_GROUP_OFFSETS, { groups: group }, 'groups'],
  [DESCRIBE_TRANSACTIONS, { transactionalIds: 't' }, 'transactionStates'],
  [DESCRIBE_PRODUCERS, { topics: { name: 'orders', partitions: [0, 0] } }, 'topics'],
])('$name tells once of what is named again and again', async (api, asked, answered) => {
  const bench = await new KafkaBench().start()
  bench.topic('orders', 2)
  const client = await bench.connect()
  const [[list, one]] = Object.entries(asked) as [[string, unknown]]
  const body = { ...(api.request.absent as object), [list]: [one, one, one] }
  const answer = await client.ask(api as Api, api.versions[1], body)
  const all = (answer as Record<string, { partitions?: unknown[] }[]>)[answered]
  expect(all).toHaveLength(1)
  if (api === DESCRIBE_PRODUCERS) expect(all?.[0]?.partitions).toHaveLength(1)
})

test('offsets of many partitions are deleted, and are gone then', async () => {
  const bench = await new KafkaBench().start()
  bench.topic('wide', 2_000)
  const client = await bench.connect()
  const all = Array.from({ length: 2_000 }, (_, index) => index)
  const partitions = all.map((index) => ({ index, offset: 1, leaderEpoch: -1, metadata: null }))
  await client.ask(OFFSET_COMMIT, 8, {
    groupId: 'g',
    generationId: -1,
    memberId: '',
    groupInstanceId: null,
    retentionTimeMs: -1,
    topics: [{ name: 'wide', topicId: '', partitions }],
  })
  const topics = [{ name: 'wide', partitions: all.map((index) => ({ index })) }]
  const deleted = await client.ask(OFFSET_DELETE, 0, { groupId: 'g', topics })
  expect(deleted.topics[0]?.partitions).toHaveLength(2_000)
  const groups = [{ groupId: 'g', memberId: null, memberEpoch: -1, topics: null }]
  const left = { groupId: '', topics: null, requireStable: false, groups }
  expect((await client.ask(OFFSET_FETCH, 8, left)).groups[0]?.topics).toEqual([])
})

test('OffsetFetch answers for all the topics of a group that is named twice', async () => {
  const bench = await new KafkaBench().start()
  const client = await bench.connect()
  const groups = ['a', 'b'].map((name) => ({
    ...group,
    topics: [{ name, topicId: '', partitions: [0] }],
  }))
  const asked = { groupId: '', topics: null, requireStable: false, groups }
  const answer = await client.ask(OFFSET_FETCH, 8, asked)
  expect(answer.groups).toMatchObject([{ topics: [{ name: 'a' }, { name: 'b' }] }])
})
