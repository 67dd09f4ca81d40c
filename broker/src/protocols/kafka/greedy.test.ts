// Small requests that ask for much work. They are refused, or cost no more than their size.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { KafkaBench, type KafkaClient } from '../../testing/kafka-fixtures.ts'
import { ALTER_CONFIGS, INCREMENTAL_ALTER_CONFIGS } from './codec/admin-apis.ts'
import type { Api } from './codec/api.ts'
import { LIST_GROUPS, OFFSET_COMMIT } from './codec/group-apis.ts'
import { INIT_PRODUCER_ID, LIST_TRANSACTIONS } from './codec/transaction-apis.ts'
import { ERROR } from './errors.ts'
import { RACK_TAGS_MAX } from './limits.ts'

const TOPIC = { resourceType: 2, resourceName: 'orders' }
const GROUP = { resourceType: 32, resourceName: 'g' }
const TAGS = 'streams.rack.aware.assignment.tags'
const [APPEND, SUBTRACT] = [2, 3]
const MANY = Array.from({ length: 500 }, (_, at) => `${at}:0`)

let client: KafkaClient

beforeEach(async () => {
  const bench = await new KafkaBench().start()
  bench.topic('orders', 1)
  client = await bench.connect()
})

afterEach(() => vi.restoreAllMocks())

function ask(api: unknown, version: number, body: object) {
  return client.ask(api as Api, version, { ...((api as Api).request.absent as object), ...body })
}

async function alter(resource: typeof TOPIC, name: string, operation: number, parts: string[]) {
  const resources = [{ ...resource, configs: [{ name, operation, value: parts.join() }] }]
  const request = { resources, validateOnly: false }
  return (await client.ask(INCREMENTAL_ALTER_CONFIGS, 1, request)).results[0]?.errorCode
}

/** Counts from now on how often the long list is searched. */
function searches(method: 'includes' | 'some'): () => number {
  const { mock } = vi.spyOn(Array.prototype, method)
  return () => mock.contexts.filter((list) => (list as unknown[]).length === MANY.length).length
}

test.each([
  ['leader.replication.throttled.replicas', TOPIC],
  [TAGS, GROUP],
])('what is taken from %s is not searched for each part', async (name, resource) => {
  expect(await alter(resource, name, APPEND, MANY.slice(0, 20))).toBe(ERROR.NONE)
  const count = searches('includes')
  expect(await alter(resource, name, SUBTRACT, MANY)).toBe(ERROR.NONE)
  expect(count()).toBe(0)
})

test('the rack tags of a group do not grow beyond their limit', async () => {
  expect(await alter(GROUP, TAGS, APPEND, MANY.slice(0, RACK_TAGS_MAX))).toBe(ERROR.NONE)
  expect(await alter(GROUP, TAGS, APPEND, ['more'])).toBe(ERROR.INVALID_CONFIG)
})

test.each([ALTER_CONFIGS, INCREMENTAL_ALTER_CONFIGS])(
  '$name refuses a resource that is named twice',
  async (api) => {
    const resources = [TOPIC, GROUP, TOPIC].map((one) => ({ ...one, configs: [] }))
    const refused = { errorCode: ERROR.INVALID_REQUEST }
    const results = [refused, { errorCode: ERROR.NONE }, refused]
    expect(await ask(api, 1, { resources })).toMatchObject({ results })
  },
)

test('ListGroups does not search its filter for each group', async () => {
  const partitions = [{ index: 0, offset: 1, leaderEpoch: -1, metadata: null }]
  const topics = [{ name: 'orders', partitions }]
  await ask(OFFSET_COMMIT, 8, { groupId: 'g', generationId: -1, topics })
  const count = searches('some')
  const answer = await ask(LIST_GROUPS, 4, { statesFilter: MANY.with(-1, 'EMPTY') })
  expect(count()).toBe(0)
  expect(answer).toMatchObject({ groups: [{ groupId: 'g' }] })
})

test('ListTransactions does not search its filter for each transaction', async () => {
  await ask(INIT_PRODUCER_ID, 1, { transactionalId: 't', transactionTimeoutMs: 1_000 })
  const count = searches('includes')
  const answer = await ask(LIST_TRANSACTIONS, 0, { stateFilters: MANY.with(-1, 'Empty') })
  expect(count()).toBe(0)
  expect(answer).toMatchObject({ transactionStates: [{ transactionalId: 't' }] })
})
