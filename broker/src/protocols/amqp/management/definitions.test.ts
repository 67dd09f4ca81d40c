// `rabbitmq-definitions.json` was exported by RabbitMQ 4.2.4.

import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { cpuMsOf } from '../../../testing/cpu-time.ts'
import { ManagementBench } from '../../../testing/management-bench.ts'

type Definitions = Readonly<Record<string, readonly object[]>>

const path = new URL('rabbitmq-definitions.json', import.meta.url)
const DEFINITIONS = JSON.parse(readFileSync(path, 'utf8')) as Definitions
const LISTS = [
  ...['users', 'vhosts', 'permissions', 'topic_permissions'],
  ...['parameters', 'policies', 'queues', 'exchanges', 'bindings'],
]

let bench: ManagementBench

beforeEach(async () => {
  bench = await new ManagementBench().start()
})

afterEach(() => bench.stop())

/** In an order of their own. */
function sorted(definitions: Definitions): unknown {
  const textOf = (one: object) => JSON.stringify(Object.entries(one).sort())
  return Object.fromEntries(
    LISTS.map((name) => [
      name,
      (definitions[name] ?? []).toSorted((a, b) => (textOf(a) < textOf(b) ? -1 : 1)),
    ]),
  )
}

async function exported(from = bench): Promise<Definitions> {
  return (await from.ask('GET', '/definitions')).body as Definitions
}

test('definitions of RabbitMQ are imported, and exported as they were', async () => {
  const answered = await bench.ask('POST', '/definitions', { body: DEFINITIONS })
  expect(answered).toMatchObject({ status: 204, body: undefined })
  const all = await exported()
  expect(sorted(all)).toEqual(sorted(DEFINITIONS))
  expect(Object.keys(all).sort()).toEqual(Object.keys(DEFINITIONS).sort())
  // Users come in by the passwords that they had there.
  expect((await bench.ask('GET', '/whoami', { user: 'bob:b0b' })).body).toMatchObject({
    tags: ['monitoring'],
  })
  // Once more, and into another cluster, nothing is different.
  expect((await bench.ask('POST', '/definitions', { body: all })).status).toBe(204)
  const other = await new ManagementBench().start()
  expect((await other.ask('POST', '/definitions', { body: all })).status).toBe(204)
  expect(sorted(await exported(other))).toEqual(sorted(DEFINITIONS))
  await other.stop()
})

test('those of one virtual host go into another', async () => {
  await bench.ask('POST', '/definitions', { body: DEFINITIONS })
  const { body } = await bench.ask('GET', '/definitions/shop')
  await bench.ask('PUT', '/vhosts/copy', { body: {} })
  expect((await bench.ask('POST', '/definitions/copy', { body })).status).toBe(204)
  const copy = (await bench.ask('GET', '/definitions/copy')).body as Definitions
  for (const name of ['queues', 'exchanges', 'bindings', 'policies', 'parameters']) {
    expect(copy[name]?.length).toBeGreaterThan(0)
    expect(copy[name]).toEqual((body as Definitions)[name])
  }
  expect((await bench.ask('POST', '/definitions/nope', { body })).status).toBe(404)
})

/** One of RabbitMQ's lists, with more at its end. */
function also(list: string, ...more: readonly object[]): Definitions {
  return {
    [list]: [
      ...(DEFINITIONS[list] ?? []),
      ...more.map((one) => ({ vhost: '/', name: 'last', ...one })),
    ],
  }
}

test.each([
  [{ topic_permissions: [{ user: 'a', vhost: '/', write: '(' }] }, 'write is no regular'],
  [{ parameters: [{ component: 'shovel', value: {}, vhost: '/' }] }, 'src-uri is needed'],
  [{ parameters: [{ component: 'x', value: {}, vhost: '/' }] }, 'component x not found'],
  [{ global_parameters: [{ name: 'x', value: 1 }] }, 'there is no global parameter x'],
  [{ queues: {} }, 'queues is no list'],
  [{ parameters: [{ component: 'federation-upstream', value: {}, vhost: '/' }] }, 'uri is needed'],
  [also('vhosts', { name: 'last', default_queue_type: 'x' }), 'Unsupported default queue type'],
  [also('queues', { vhost: 'nope' }), "there is no virtual host 'nope'"],
  [also('queues', { arguments: { 'x-max-length': -1 } }), 'value_negative'],
  [also('queues', { durable: true }, { durable: false }), "inequivalent arg 'durable'"],
  [also('exchanges', { type: 'x-random' }), 'unknown exchange type'],
  [also('exchanges', { name: 'amq.topic', type: 'direct' }), "inequivalent arg 'type'"],
  [also('bindings', { source: 'amq.topic', destination: 'nope' }), "no queue 'nope'"],
])('import %# is refused, and nothing is changed', async (more, reason) => {
  const before = await exported()
  const answered = await bench.ask('POST', '/definitions', { body: { ...DEFINITIONS, ...more } })
  expect(answered.body).toMatchObject({ reason: expect.stringContaining(reason) })
  expect(answered.status).toBe(400)
  expect(await exported()).toEqual(before)
})

test('an import into one virtual host makes no user and grants no right', async () => {
  await bench.ask('PUT', '/vhosts/copy', { body: {} })
  const body = {
    users: [{ name: 'eve', password_hash: 'x', tags: 'administrator' }],
    permissions: [{ user: 'eve', configure: '.*', write: '.*', read: '.*' }],
  }
  expect((await bench.ask('POST', '/definitions/copy', { body })).status).toBe(204)
  for (const kind of ['user', 'tenant-permission'])
    expect([...bench.resources.list(kind)]).toEqual([])
})

test('a disabled user stays so, and keeps its SCRAM verifier, through export and import', async () => {
  await bench.ask('POST', '/definitions', { body: DEFINITIONS })
  const ann = { credentials: { password: 'scrypt$x', scram: 'y' }, tags: [], disabled: true }
  const annAt = ({ resources }: ManagementBench) =>
    JSON.parse(resources.get('user', '', 'ann')?.value ?? '')
  bench.resources.set('user', 'ann', ann)
  const body = await exported()
  await bench.ask('POST', '/definitions', { body })
  expect(annAt(bench)).toEqual(ann)
  await bench.ask('PUT', '/users/ann', { body: { password_hash: 'z', tags: '' } })
  expect(annAt(bench)).toMatchObject({ disabled: true })
  const other = await new ManagementBench().start()
  await other.ask('POST', '/definitions', { body })
  await other.stop()
  expect(annAt(other)).toMatchObject({ disabled: true })
})

test.each([
  { vhosts: [{ name: 'v', metadata: { protected_from_deletion: true } }] },
  { users: [{ name: 'u', password: 'p', tags: [], limits: { 'max-connections': 10 } }] },
])('a safeguard that would not hold here is refused: %j', async (body) => {
  const refused = { status: 400, body: { reason: expect.stringContaining('not supported') } }
  expect(await bench.ask('POST', '/definitions', { body })).toMatchObject(refused)
})

test("a user of Kafka's tools, who has no password, keeps its verifier through export and import", async () => {
  await bench.ask('POST', '/definitions', { body: DEFINITIONS })
  const user = { credentials: { scram: 'y' }, tags: [] }
  bench.resources.set('user', 'kafka', user)
  await bench.ask('POST', '/definitions', { body: await exported() })
  expect(JSON.parse(bench.resources.get('user', '', 'kafka')?.value ?? '')).toEqual(user)
  await bench.ask('PUT', '/users/kafka', { body: { password_hash: '', tags: '' } })
  expect(bench.resources.get('user', '', 'kafka')?.value).not.toContain('scram')
})

test('many topic permissions of one user are gathered in linear time', async () => {
  const body = { topic_permissions: Array(60_000).fill({ user: 'u', vhost: '/' }) }
  const ask = async () => {
    const answered = await bench.ask('POST', '/definitions', { body })
    expect(answered.body).toMatchObject({ reason: expect.stringMatching('write is no regular') })
  }
  expect(await cpuMsOf(ask)).toBeLessThan(2_000)
})

test('an export does not search the queues for each binding', async () => {
  const bindings = Array.from({ length: 20 }, (_, at) => ({
    source: 'amq.topic',
    destination: 'q',
    routing_key: `k${at}`,
  }))
  await bench.ask('POST', '/definitions/%2F', {
    body: { queues: [{ name: 'q', durable: true }], bindings },
  })
  const looked = vi.fn(() => 'q')
  Object.defineProperty(bench.amqp.broker.queues.get('q'), 'name', { get: looked })
  expect((await exported())['bindings']).toHaveLength(bindings.length)
  expect(looked.mock.calls.length).toBeLessThan(bindings.length)
})
