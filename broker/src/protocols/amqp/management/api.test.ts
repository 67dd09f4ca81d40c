// The HTTP API answers as RabbitMQ 4.2.4 does: the first table was recorded from one, call after call.

import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { ManagementBench } from '../../../testing/management-bench.ts'
import { FRAME_BYTES_MAX, MESSAGE_BYTES_MAX } from '../limits.ts'
import type { ClusterClient } from './ports.ts'

let bench: ManagementBench

beforeAll(async () => {
  bench = await new ManagementBench().start()
})

afterAll(() => bench.stop())

type Recorded = readonly [call: string, body: object | undefined, status: number, answer?: unknown]

const none = undefined
const SHOVEL = {
  'src-uri': 'amqp://ann:pw@old',
  'src-queue': 'orders',
  'dest-uri': 'amqp://',
  'dest-queue': 'new',
}
const SHOVEL_SHOWN = { value: SHOVEL, vhost: 'shop', component: 'shovel', name: 's' }
const NOT_FOUND = { error: 'Object Not Found', reason: 'Not Found' }
const refused = (reason: string) => ({ error: 'bad_request', reason })
const binding = { source: 'orders', vhost: 'shop', destination: 'orders.new' }
const queue = { durable: true, arguments: { 'x-max-length': 10, 'x-overflow': 'reject-publish' } }
const message = {
  properties: {},
  routing_key: 'order.1',
  payload: 'hi',
  payload_encoding: 'string',
}
const properties = { delivery_mode: 2, headers: { a: 1 }, content_type: 'text/plain' }
const got = {
  payload_bytes: 2,
  exchange: 'orders',
  routing_key: 'order.1',
  message_count: 0,
  properties,
}
const PAIR = '/bindings/shop/e/orders/q/orders.new'

const limits = { pattern: '^orders', definition: { 'max-length': 500, 'message-ttl': 60_000 } }

const RECORDED: readonly Recorded[] = [
  ['PUT /vhosts/shop', { description: 'orders', tags: 'production,eu' }, 201],
  ['GET /vhosts/shop', none, 200, { name: 'shop', tags: ['production', 'eu'], tracing: false }],
  ['PUT /vhosts/shop', {}, 204],
  ['PUT /vhosts/%2Fteam%2Fa', { default_queue_type: 'quorum' }, 201],
  ['GET /vhosts?columns=name', none, 200, [{ name: '/' }, { name: '/team/a' }, { name: 'shop' }]],
  ['DELETE /vhosts/nope', none, 404, NOT_FOUND],

  ['PUT /exchanges/shop/orders', { type: 'topic', durable: true }, 201],
  ['PUT /exchanges/shop/unrouted', { type: 'fanout' }, 201],
  ['PUT /exchanges/shop/unrouted', { type: 'fanout' }, 204],
  [
    'PUT /exchanges/shop/orders',
    { type: 'direct' },
    400,
    refused(
      "inequivalent arg 'type' for exchange 'orders' in vhost 'shop': received 'direct' but current is 'topic'",
    ),
  ],
  ['PUT /exchanges/shop/bad', { type: 'zzz' }, 400, refused("unknown exchange type 'zzz'")],
  ['PUT /exchanges/shop/amq.bad', {}, 401, { error: 'not_authorised', reason: 'Access refused.' }],
  ['GET /exchanges/shop/orders', none, 200, { name: 'orders', type: 'topic', internal: false }],
  ['GET /exchanges/shop/nope', none, 404, NOT_FOUND],

  ['PUT /queues/shop/orders.new', queue, 201],
  ['PUT /queues/shop/orders.new', queue, 204],
  ['PUT /queues/shop/a%2Fb%20c', { auto_delete: 'false', durable: 'true', arguments: {} }, 201],
  [
    'PUT /queues/shop/bad',
    { arguments: { 'x-message-ttl': 'x' } },
    400,
    refused(
      `invalid arg 'x-message-ttl' for queue 'bad' in vhost 'shop': "expected integer, got longstr"`,
    ),
  ],
  ['PUT /queues/nope/bad', {}, 404, { error: 'not_found', reason: 'vhost_not_found' }],
  ['GET /queues/nope', none, 404, NOT_FOUND],

  [`POST ${PAIR}`, { routing_key: 'order.#', arguments: {} }, 201],
  [`POST ${PAIR}`, { routing_key: '' }, 201],
  [
    'POST /bindings/shop/e/orders/q/nope',
    { routing_key: 'k' },
    404,
    { error: 'not_found', reason: "no queue 'nope' in vhost 'shop'" },
  ],
  ['POST /bindings/shop/e/orders/e/unrouted', { routing_key: 'all' }, 201],
  [
    `GET ${PAIR}`,
    none,
    200,
    [
      { ...binding, routing_key: '', properties_key: '~' },
      { ...binding, routing_key: 'order.#', properties_key: 'order.%23' },
    ],
  ],
  [`GET ${PAIR}/order.%23`, none, 200, { ...binding, routing_key: 'order.#' }],
  [`GET ${PAIR}/nope`, none, 404, NOT_FOUND],
  [
    'GET /exchanges/shop/unrouted/bindings/destination',
    none,
    200,
    [{ source: 'orders', destination: 'unrouted', destination_type: 'exchange' }],
  ],

  ['POST /exchanges/shop/orders/publish', { ...message, properties }, 200, { routed: true }],
  ['POST /exchanges/shop/amq.default/publish', message, 200, { routed: false }],
  [
    'POST /exchanges/shop/nope/publish',
    message,
    404,
    { error: 'not_found', reason: 'exchange_not_found' },
  ],
  ['PUT /exchanges/shop/inner', { type: 'direct', internal: true }, 201],
  [
    'POST /exchanges/shop/inner/publish',
    message,
    400,
    refused("403 ACCESS_REFUSED - cannot publish to internal exchange 'inner' in vhost 'shop'"),
  ],
  ['DELETE /exchanges/shop/inner', none, 204],
  ['POST /exchanges/shop/orders/publish', {}, 400, refused('[{key_missing,properties}]')],
  [
    'POST /queues/shop/orders.new/get',
    { count: 2, ackmode: 'ack_requeue_true', encoding: 'auto' },
    200,
    [{ ...got, redelivered: false, payload: 'hi', payload_encoding: 'string' }],
  ],
  ['GET /queues/shop/orders.new', none, 200, { messages: 1, messages_ready: 1, state: 'running' }],
  [
    'POST /queues/shop/orders.new/get',
    { count: 2, ackmode: 'ack_requeue_false', encoding: 'base64', truncate: 1 },
    200,
    [{ ...got, redelivered: true, payload: 'aA==', payload_encoding: 'base64' }],
  ],
  ['POST /queues/shop/orders.new/get', { count: 1 }, 400, refused('[{key_missing,ackmode}]')],
  ['DELETE /queues/shop/orders.new/contents', none, 204],
  ['DELETE /queues/shop/nope/contents', none, 404, NOT_FOUND],

  [
    'GET /queues?page=1&page_size=1&columns=name,vhost&sort=name&sort_reverse=true',
    none,
    200,
    {
      filtered_count: 2,
      item_count: 1,
      page: 1,
      page_count: 2,
      page_size: 1,
      total_count: 2,
      items: [{ name: 'orders.new', vhost: 'shop' }],
    },
  ],
  ['GET /queues?page=9&page_size=1', none, 400, { error: 'page_out_of_range' }],
  ['GET /queues?page=x', none, 400, refused('Pagination parameters are invalid')],
  ['GET /queues?page=1&name=^o&use_regex=true&columns=name', none, 200, { filtered_count: 1 }],

  [`DELETE ${PAIR}/~`, none, 204],
  [`DELETE ${PAIR}/nope`, none, 404, NOT_FOUND],
  ['DELETE /queues/shop/orders.new?if-empty=true', none, 204],
  ['DELETE /queues/shop/orders.new', none, 404, NOT_FOUND],
  [
    'DELETE /exchanges/shop/amq.direct',
    none,
    401,
    { error: 'not_authorised', reason: 'Access refused.' },
  ],
  ['DELETE /exchanges/shop/unrouted', none, 204],

  ['PUT /policies/shop/limits', { ...limits, priority: '1', 'apply-to': 'queues' }, 201],
  ['PUT /policies/shop/limits', { ...limits }, 204],
  ['PUT /policies/shop/bad', { pattern: '^x' }, 400, refused('[{key_missing,definition}]')],
  [
    'PUT /policies/shop/bad',
    { pattern: '^x', definition: {} },
    400,
    refused('Validation failed\n\nno policy provided\n'),
  ],
  ['PUT /operator-policies/shop/op', { pattern: '.', definition: { 'max-length': 300 } }, 201],
  [
    'GET /policies/shop',
    none,
    200,
    [{ vhost: 'shop', name: 'limits', 'apply-to': 'all', priority: 0 }],
  ],
  ['GET /operator-policies', none, 200, [{ vhost: 'shop', name: 'op', pattern: '.' }]],
  ['PUT /queues/shop/orders.old', {}, 201],
  [
    'GET /queues/shop/orders.old',
    none,
    200,
    {
      policy: 'limits',
      operator_policy: 'op',
      effective_policy_definition: { 'max-length': 300, 'message-ttl': 60_000 },
    },
  ],
  ['DELETE /queues/shop/orders.old', none, 204],
  ['DELETE /policies/shop/nope', none, 404, NOT_FOUND],

  ['GET /aliveness-test/%2F', none, 200, { status: 'ok' }],
  ['PUT /parameters/shovel/shop/s', { value: SHOVEL }, 201],
  ['PUT /parameters/shovel/shop/s', { value: SHOVEL }, 204],
  ['GET /parameters/shovel', none, 200, [SHOVEL_SHOWN]],
  ['GET /parameters/shovel/shop/s', none, 200, SHOVEL_SHOWN],
  [
    'GET /shovels',
    none,
    200,
    [{ name: 's', vhost: 'shop', type: 'dynamic', src_uri: 'amqp://old', dest_queue: 'new' }],
  ],
  ['DELETE /parameters/shovel/shop/s', none, 204],
  ['GET /parameters/shovel/shop/s', none, 404, NOT_FOUND],
  [
    'PUT /parameters/shovel/shop/s',
    { value: { 'src-uri': 'amqp://x', 'dest-uri': 'amqp://' } },
    400,
    refused("Validation failed\n\nMust specify 'src-queue' or 'src-exchange', and not both\n"),
  ],
  [
    'PUT /parameters/nope/shop/s',
    { value: {} },
    400,
    refused('Validation failed\n\ncomponent nope not found\n'),
  ],
  ['GET /nope', none, 404, NOT_FOUND],
  ['POST /queues', {}, 405],

  // The first user: from now on everybody has to prove who they are, and guest can.
  ['GET /whoami', none, 200, { name: 'guest', tags: ['administrator'] }],
  ['PUT /users/bob', { password: 'b0b', tags: '' }, 201],
  ['PUT /users/bob', { password: 'b0b', tags: '' }, 204],
  ['GET /users/bob', none, 200, { name: 'bob', tags: [] }],
  ['GET /users/nobody', none, 404, NOT_FOUND],
  ['PUT /permissions/shop/bob', { configure: '^bob', write: '.*', read: '.*' }, 201],
  [
    'PUT /permissions/shop/bob',
    { configure: '', write: '.*' },
    400,
    refused('[{key_missing,read}]'),
  ],
  [
    'PUT /permissions/nope/bob',
    { configure: '', write: '', read: '' },
    400,
    refused('vhost_or_user_not_found'),
  ],
  [
    'GET /users/bob/permissions',
    none,
    200,
    [{ user: 'bob', vhost: 'shop', configure: '^bob', write: '.*', read: '.*' }],
  ],
  ['DELETE /permissions/shop/zed', none, 404, NOT_FOUND],
  ['DELETE /users/nobody', none, 404, NOT_FOUND],
]

test('the API answers as RabbitMQ does', async () => {
  for (const [call, body, status, answer] of RECORDED) {
    const [method = '', path = ''] = call.split(' ')
    const answered = await bench.ask(method, path, body && { body })
    expect({ call, status: answered.status }).toEqual({ call, status })
    if (answer === undefined) expect(answered.body).toBeUndefined()
    else expect(answered.body, call).toMatchObject(answer as object)
  }
})

describe('who may ask', () => {
  test('a user needs the right password, and a tag', async () => {
    const ask = (user: string, path = '/queues') => bench.ask('GET', path, { user })
    const wrong = await ask('guest:wrong')
    expect(wrong).toMatchObject({ status: 401, body: { error: 'not_authorized' } })
    expect(wrong.headers.get('www-authenticate')).toMatch(/^Basic/)
    expect((await ask('bob:b0b')).body).toEqual({
      error: 'not_authorised',
      reason: 'Not management user',
    })
    await bench.ask('PUT', '/users/bob', { body: { password: 'b0b', tags: ['management'] } })
    await bench.ask('PUT', '/queues/%2F/hidden', { body: {} })
    // A user sees nothing of virtual hosts in which he has no permission.
    expect(await ask('bob:b0b', '/vhosts?columns=name')).toMatchObject({ body: [{ name: 'shop' }] })
    expect((await ask('bob:b0b', '/queues/%2F/hidden')).status).toBe(401)
    expect((await ask('bob:b0b', '/users')).status).toBe(401)
    expect((await ask('bob:b0b', '/nodes')).status).toBe(401)
  })

  test('a user has the rights that it has as a client of AMQP', async () => {
    const put = (path: string) => bench.ask('PUT', path, { user: 'bob:b0b', body: {} })
    expect((await put('/queues/shop/bobs')).status).toBe(201)
    expect((await put('/queues/shop/others')).status).toBe(401)
  })

  test('the passwords of a shovel are shown to administrators only', async () => {
    const value = { ...SHOVEL, 'src-uri': ['amqp://ann:secret@a', 'amqp://ann:secret@b'] }
    await bench.ask('PUT', '/parameters/shovel/shop/s', { body: { value } })
    const tags = ['policymaker', 'monitoring']
    await bench.ask('PUT', '/users/bob', { body: { password: 'b0b', tags } })
    for (const path of ['/parameters', '/parameters/shovel/shop/s', '/shovels']) {
      const shown = JSON.stringify((await bench.ask('GET', path, { user: 'bob:b0b' })).body)
      expect(shown, path).toContain('amqp://b')
      expect(shown, path).not.toContain('secret')
    }
    await bench.ask('DELETE', '/parameters/shovel/shop/s')
  })

  test('guest, whose password everybody knows, is not made while a broker would let it in from anywhere', async () => {
    const put = () => bench.ask('PUT', '/users/guest', { body: { password: 'guest', tags: '' } })
    bench.hasOlderBroker = true
    expect(await put()).toMatchObject({
      status: 400,
      body: { reason: expect.stringMatching(/older version/) },
    })
    bench.hasOlderBroker = false
  })

  test('while there are no users, no page that a browser shows', async () => {
    const other = await new ManagementBench().start()
    const headers = { origin: 'https://elsewhere.example' }
    expect((await other.ask('GET', '/queues')).status).toBe(200)
    expect((await other.ask('GET', '/queues', { headers })).status).toBe(401)
    expect((await other.ask('GET', '/queues', { headers: { via: 'proxy' } })).status).toBe(401)
    await other.stop()
  })
})

test('connections, channels and consumers of all brokers are told of', async () => {
  const client = await bench.amqp.client(2)
  await client.ask(1, 'queue.declare', { queue: 'jobs' })
  await client.ask(1, 'basic.qos', { prefetchCount: 5 })
  await client.ask(1, 'basic.consume', { queue: 'jobs', consumerTag: 'c1' })
  const elsewhere: ClusterClient = {
    node: 'b2',
    clientId: 'm1',
    user: 'ann',
    protocol: 'MQTT 5',
    remote: '10.0.0.9:5000',
    ...{
      entrance: 'mqtt',
      connectedAtMs: 1,
      keepAliveSeconds: 60,
      messagesIn: 0,
      messagesOut: 0,
    },
  }
  bench.others = [elsewhere]
  const get = async (path: string) => (await bench.ask('GET', path)).body
  const connections = (await get('/connections')) as { name: string }[]
  const name = '10.0.0.9:5000 -> 10.0.0.2:1883'
  expect(connections).toMatchObject([
    { protocol: 'AMQP 0-9-1', user: 'guest', vhost: '/', channels: 2, node: 'b1' },
    { protocol: 'MQTT 5', user: 'ann', vhost: '/', channels: 0, node: 'b2', name },
  ])
  const [first = { name: '' }] = connections
  expect(await get(`/connections/${encodeURIComponent(first.name)}/channels`)).toMatchObject([
    { name: `${first.name} (1)`, prefetch_count: 5, consumer_count: 1 },
    { name: `${first.name} (2)`, consumer_count: 0 },
  ])
  const consumer = { consumer_tag: 'c1', ack_required: true, prefetch_count: 5 }
  expect(await get('/consumers/%2F')).toMatchObject([{ ...consumer, queue: { name: 'jobs' } }])
  expect(await get('/consumers/shop')).toEqual([])
  expect(await get('/queues/%2F/jobs')).toMatchObject({ consumer_details: [consumer] })
  expect(await get('/overview')).toMatchObject({
    rabbitmq_version: '4.2.4',
    object_totals: { connections: 2, channels: 2, consumers: 1 },
  })
  expect((await bench.ask('DELETE', `/connections/${encodeURIComponent(name)}`)).status).toBe(204)
  expect(bench.kicked).toEqual(['m1'])
  expect((await bench.ask('DELETE', '/connections/nope')).status).toBe(404)
})

test.each([
  ['alarms', 200],
  ['port-listener/5672', 200],
  ['port-listener/1883', 503],
  ['protocol-listener/amqp', 200],
  ['protocol-listener/mqtt', 503],
  ['certificate-expiration/1/months', 200],
  ['certificate-expiration/1/fortnights', 400],
  ['virtual-hosts', 200],
])('the check %s answers %i', async (check, status) => {
  expect((await bench.ask('GET', `/health/checks/${check}`)).status).toBe(status)
})

test('checks fail when storage is full somewhere, or a certificate ends', async () => {
  const statusOf = async (check: string) =>
    (await bench.ask('GET', `/health/checks/${check}`)).status
  bench.storagePressure = 100
  expect(await statusOf('alarms')).toBe(503)
  expect(await statusOf('local-alarms')).toBe(200)
  bench.certificateEndMs = Date.now() + 86_400_000
  expect(await statusOf('certificate-expiration/1/weeks')).toBe(503)
})

test.each([
  ['PUT /vhosts/default', {}, "no virtual host can be called 'default'"],
  ['PUT /vhosts/x', { tracing: true }, 'tracing is not supported'],
  ['PUT /vhosts/x', { default_queue_type: 'heap' }, 'Unsupported default queue type'],
  ['DELETE /vhosts/%2F', {}, 'always there'],
  ['PUT /topic-permissions/shop/bob', {}, 'write is no regular expression'],
  ['PUT /vhost-limits/shop/max-queues', {}, 'key_missing'],
  ['PUT /users/x', { tags: '', password_hash: 'x', hashing_algorithm: 'md5' }, 'hashed by md5'],
  ['PUT /queues/shop/x', 'no json', 'not_json'],
  [
    'PUT /policies/shop/x',
    { pattern: '^(x', definition: { a: 1 } },
    'should be regular expression',
  ],
  ['PUT /policies/shop/x', { pattern: 'x', definition: { nonsense: 1 } }, 'not recognised policy'],
  ['PUT /policies/shop/x', { pattern: 'x', definition: { 'max-length': 'y' } }, 'expected integer'],
  ['PUT /policies/shop/x', { ...limits, 'apply-to': 'zzz' }, "apply-to 'zzz' unrecognised"],
  [
    'PUT /operator-policies/shop/x',
    { pattern: 'x', definition: { overflow: 'drop-head' } },
    'not recognised policy',
  ],
  ['PUT /queues/shop/x', [], 'not_json'],
])('%s %j is refused', async (call, body, reason) => {
  const [method = '', path = ''] = call.split(' ')
  const answered = await bench.ask(method, path, { body })
  expect(answered.status).toBe(400)
  expect(answered.body).toMatchObject({ reason: expect.stringContaining(reason) })
})

test('a name or key that AMQP cannot carry is refused, and not cut to another one', async () => {
  const name = 'n'.repeat(255)
  const body = { routing_key: `${name}x`, properties: {}, payload: '', payload_encoding: 'string' }
  const durable = { body: { durable: true } }
  expect((await bench.ask('PUT', `/queues/shop/${name}`, durable)).status).toBe(201)
  const answers = [
    await bench.ask('PUT', `/queues/shop/${name}x`, durable),
    await bench.ask('POST', `/bindings/shop/e/amq.topic/q/${name}`, { body }),
    await bench.ask('POST', '/exchanges/shop/amq.default/publish', { body }),
  ]
  await bench.ask('DELETE', `/queues/shop/${name}`)
  expect(answers.map(({ status }) => status)).toEqual([400, 400, 400])
})

test('a published message is no larger than over AMQP', async () => {
  const publish = (bytes: number) => {
    const body = { ...message, payload: 'x'.repeat(bytes) }
    return bench.ask('POST', '/exchanges/%2F/amq.default/publish', { body })
  }
  expect(await publish(MESSAGE_BYTES_MAX + 1)).toMatchObject({
    status: 400,
    body: { reason: expect.stringContaining('larger than configured max size') },
  })
  expect((await publish(MESSAGE_BYTES_MAX)).status).toBe(200)
  const large = { ...message, properties: { headers: { a: 'x'.repeat(FRAME_BYTES_MAX) } } }
  const answered = await bench.ask('POST', '/exchanges/%2F/amq.default/publish', { body: large })
  expect(answered).toMatchObject({ status: 400 })
})

test('a get takes no more messages than its answer has room for', async () => {
  await bench.ask('PUT', '/queues/%2F/large', { body: { durable: true } })
  const large = { ...message, routing_key: 'large', payload: 'x'.repeat(12_000_000) }
  for (let sent = 0; sent < 4; sent++) {
    await bench.ask('POST', '/exchanges/%2F/amq.default/publish', { body: large })
  }
  const body = { count: 100, ackmode: 'ack_requeue_false', encoding: 'auto' }
  for (const count of [3, 1]) {
    const answered = await bench.ask('POST', '/queues/%2F/large/get', { body })
    expect((answered.body as unknown[]).length).toBe(count)
  }
})

test('a topic permission is cleared for one exchange', async () => {
  const path = '/topic-permissions/shop/bob'
  for (const exchange of ['one', 'two'])
    await bench.ask('PUT', path, { body: { exchange, write: '^a', read: '^a' } })
  await bench.ask('DELETE', `${path}/one`)
  expect((await bench.ask('GET', path)).body).toMatchObject([{ exchange: 'two' }])
})

test.each([
  ['a+b', 'a b', 'a%2Bb'],
  ['~', '', '~'],
])('the binding by %j stays when that by %j is deleted', async (stays, goes, key) => {
  const queue = `alike-${stays.length}`
  await bench.ask('PUT', `/queues/%2F/${queue}`, { body: {} })
  const path = `/bindings/%2F/e/amq.direct/q/${queue}`
  for (const routing_key of [stays, goes]) await bench.ask('POST', path, { body: { routing_key } })
  await bench.ask('DELETE', `${path}/${key}`)
  expect((await bench.ask('GET', path)).body).toMatchObject([{ routing_key: stays }])
})
