/** The HTTP server against stand-ins for the broker. It is one idea: every test meets the same app through the same gate. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { admin } from '@robust/proto'
import { Validator } from '@seriousme/openapi-schema-validator'
import type { FastifyInstance } from 'fastify'
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { BrokerError } from '../core/errors.ts'
import type { Message } from '../core/message.ts'
import type { Authenticated, Credentials } from '../security/authenticator.ts'
import type {
  ClusterPort,
  ClusterSummary,
  ConsolePort,
  Page,
  PublishedMessage,
  Readiness,
} from './ports.ts'
import { PROBLEMS } from './problem.ts'
import { createApp } from './server.ts'

const SUMMARY: ClusterSummary = {
  clusterId: 'c',
  answeredBy: 'b1',
  health: 'healthy',
  reasons: [],
  metadataIndex: 3,
  placement: { connected: true, silenceMs: 1, term: 2 },
  shards: { total: 4, open: 4, granted: 0, free: 0 },
  brokers: [],
}

const MESSAGE: Message = {
  address: 'a/b',
  qos: 1,
  retain: true,
  payload: Buffer.from([0, 0xff]),
  protocol: 'mqtt',
  properties: new Uint8Array(0),
  timestampMs: 5,
  expiresAtMs: 0,
  publisher: 'p',
  token: '',
}

const client = (clientId: string) => ({
  node: 'b1',
  clientId,
  user: '',
  protocol: 'MQTT 5.0',
  remote: '',
  entrance: 'mqtt',
  connectedAtMs: 1,
  keepAliveSeconds: 60,
  expirySeconds: 0,
  subscriptions: 0,
  messagesIn: 0,
  messagesOut: 0,
  dropped: 0,
})

const CLIENTS = ['alpha', 'alpha-2', 'beta']
const empty = () => Promise.resolve({ items: [], next: undefined })

/** The broker's parts for the console; tests replace some. */
let port: { -readonly [Name in keyof ConsolePort]: ConsolePort[Name] }
let recorded: string[]
let revoke: (user: string) => void

function consolePort(): typeof port {
  const none = () => Promise.reject(new BrokerError('UNAVAILABLE', 'not in this test'))
  return {
    node: 'b1',
    calls: new Proxy(
      {},
      { get: (own, name) => Reflect.get(own, name) ?? none },
    ) as ConsolePort['calls'],
    groups: { list: empty, describe: none, seek: none, findOffset: none },
    resources: { get: () => undefined, list: () => [] },
    flags: {},
    change: () => Promise.resolve(),
    history: () => Promise.resolve([]),
    packetBytesMax: () => 1 << 23,
    publish: () => Promise.resolve(),
    listen: () => () => undefined,
    headersOf: () => [],
    record: (_subject, reason) => recorded.push(reason),
    look: none,
    events: () => Promise.resolve([]),
    local: undefined,
  }
}

let app: FastifyInstance
let asked: Page[]
let readiness: Readiness
let tags: readonly string[]
let found: Authenticated
let given: Credentials | undefined
const log: object[] = []

const cluster: ClusterPort = {
  summary: () => SUMMARY,
  checkedSummary: async () => SUMMARY,
  inspect: () => Promise.reject(new BrokerError('UNAVAILABLE', 'b1 does not answer')),
  clients: (page) => {
    asked.push(page)
    const names = CLIENTS.filter((name) => name.includes(page.filter) && name > page.after)
    const items = names.slice(0, page.limit).map(client)
    const next = names.length > page.limit ? items.at(-1)?.clientId : undefined
    return Promise.resolve({ items, next })
  },
  departures: () => Promise.resolve([]),
  sessions: empty,
  subscriptions: empty,
  retained: empty,
  bridges: empty,
  kick: (clientId) => Promise.resolve(CLIENTS.includes(clientId)),
  endSession: () => Promise.reject(new Error('a secret detail')),
  retainedAt: (address) => Promise.resolve(address === MESSAGE.address ? MESSAGE : undefined),
  forgetRetained: () => Promise.resolve(false),
}

beforeEach(async () => {
  asked = []
  log.length = 0
  recorded = []
  tags = ['monitoring']
  port = consolePort()
  readiness = { ready: true, checks: [{ name: 'member', ok: true, detail: '' }] }
  found = { kind: 'in', user: 'anonymous', access: undefined, isUnproved: true }
  app = await createApp({
    host: '127.0.0.1',
    port: 0,
    version: '1.2.3',
    cluster,
    readiness: () => readiness,
    metrics: { contentType: 'text/plain', render: () => Promise.resolve('robust_ready 1\n') },
    authenticate: (credentials) => {
      given = credentials
      return Promise.resolve(found)
    },
    console: port,
    tagsOf: (user) => (user === 'watcher' ? tags : []),
    origins: () => ['https://ops.example'],
    onRevoked: (listener) => {
      revoke = listener
    },
    log: { info: (fields) => log.push(fields), error: (fields) => log.push(fields) },
  })
})

afterEach(() => app.close())

const HOST = 'localhost:8080'

async function get(url: string, headers: Record<string, string> = {}) {
  const reply = await app.inject({ method: 'GET', url, headers: { host: HOST, ...headers } })
  return { code: reply.statusCode, type: reply.headers['content-type'], body: reply.body }
}

describe('probes', () => {
  test('livez answers whatever is wrong, readyz says what', async () => {
    readiness = { ready: false, checks: [{ name: 'listeners', ok: false, detail: 'not open' }] }
    found = { kind: 'not-authorised' }
    expect(await get('/livez')).toMatchObject({ code: 200, body: 'ok\n' })
    const ready = await get('/readyz')
    expect(ready.code).toBe(503)
    expect(JSON.parse(ready.body)).toEqual(readiness)
    readiness = { ...readiness, ready: true }
    expect((await get('/readyz')).code).toBe(200)
  })
})

describe('access', () => {
  test('without users the loopback interface is open, by a name that leads there', async () => {
    for (const host of ['localhost', '127.0.0.1:8080', '[::1]:8080']) {
      expect((await get('/metrics', { host })).code, host).toBe(200)
    }
    expect((await get('/metrics', { host: 'rebound.example:8080' })).code).toBe(403)
    const remote = { method: 'GET', url: '/metrics', headers: { host: HOST } } as const
    const reply = await app.inject({ ...remote, remoteAddress: '192.0.2.7' })
    expect(reply.statusCode).toBe(403)
  })

  test.each([
    ['forwarded', 'for=192.0.2.7'],
    ['x-forwarded-for', '192.0.2.7'],
    ['x-forwarded-proto', 'https'],
    ['x-real-ip', '192.0.2.7'],
    ['via', '1.1 proxy'],
  ])(
    'without users what a proxy on this machine hands on is not local (%s)',
    async (name, value) => {
      expect((await get('/metrics', { [name]: value })).code).toBe(403)
      found = { kind: 'in', user: 'root', access: undefined }
      expect((await get('/metrics', { [name]: value })).code).toBe(200)
    },
  )

  test('with users an administrator comes in, by Basic or Bearer, and nobody else', async () => {
    found = { kind: 'in', user: 'root', access: undefined }
    const basic = `Basic ${Buffer.from('root:pa:ss').toString('base64')}`
    expect((await get('/api/v1/cluster', { authorization: basic })).code).toBe(200)
    expect(given?.username).toBe('root')
    expect(Buffer.from(given?.password ?? []).toString()).toBe('pa:ss')
    expect((await get('/metrics', { authorization: 'Bearer a.b.c' })).code).toBe(200)
    expect(given?.username).toBe(undefined)
    expect(Buffer.from(given?.password ?? []).toString()).toBe('a.b.c')
    const access = {} as never
    found = { kind: 'in', user: 'reader', access }
    expect((await get('/metrics', { authorization: basic })).code).toBe(403)
    found = { kind: 'unavailable' }
    expect((await get('/metrics', { authorization: basic })).code).toBe(503)
    found = { kind: 'bad-credentials' }
    const refused = await app.inject({ method: 'GET', url: '/api/v1/cluster' })
    expect(refused.statusCode).toBe(401)
    expect(refused.headers['www-authenticate']).toContain('Basic')
    expect((await get('/metrics', { authorization: 'Digest x' })).code).toBe(401)
  })
})

describe('the console', () => {
  const JSON_TYPE = 'application/json'
  const access = (allowed: string) =>
    ({ tenant: 'default', maySubscribe: (filter: string) => filter === allowed }) as never

  async function send(method: 'POST' | 'DELETE', url: string, more: object = {}) {
    const { headers = {}, body } = more as { headers?: object; body?: unknown }
    const payload = body === undefined ? {} : { payload: JSON.stringify(body) }
    const type = body === undefined ? {} : { 'content-type': JSON_TYPE }
    const sent = { host: HOST, ...type, ...headers }
    return app.inject({ method, url: `/api/v1/${url}`, headers: sent, ...payload })
  }

  test('a user signs in, is known by a cookie, and signs out', async () => {
    found = { kind: 'in', user: 'root', access: undefined }
    const body = { user: 'root', password: 'secret' }
    const signed = await send('POST', 'session', { body })
    expect(signed.statusCode).toBe(204)
    expect(given).toMatchObject({ username: 'root', password: Buffer.from('secret') })
    const set = String(signed.headers['set-cookie'])
    expect(set).toMatch(/HttpOnly; SameSite=Strict$/)
    const cookie = set.replace(/;.*/, '')
    found = { kind: 'not-authorised' }
    const visit = await get('/api/v1/session', { cookie })
    expect(JSON.parse(visit.body)).toMatchObject({ user: 'root', mayChange: true, isOpen: false })
    expect((await send('DELETE', 'session', { headers: { cookie } })).statusCode).toBe(204)
    expect((await get('/api/v1/session', { cookie })).code).toBe(401)
  })

  test('the console is not asked for credentials by the browser', async () => {
    found = { kind: 'not-authorised' }
    const challenge = async (headers: Record<string, string>) => {
      const reply = await app.inject({ method: 'GET', url: '/api/v1/session', headers })
      expect(reply.statusCode).toBe(401)
      return reply.headers['www-authenticate']
    }
    expect(await challenge({})).toContain('Basic')
    expect(await challenge({ 'x-requested-with': 'robust-console' })).toBe(undefined)
    expect(await challenge({ accept: 'text/event-stream' })).toBe(undefined)
  })

  test('a sign-in ends when the rights of its user change', async () => {
    found = { kind: 'in', user: 'root', access: undefined }
    const signed = await send('POST', 'session', { body: { user: 'root', password: 'x' } })
    const cookie = String(signed.headers['set-cookie']).replace(/;.*/, '')
    found = { kind: 'bad-credentials' }
    revoke('somebody')
    expect((await get('/api/v1/session', { cookie })).code).toBe(200)
    revoke('root')
    expect((await get('/api/v1/session', { cookie })).code).toBe(401)
  })

  test('a sign-in under any name, from before there were users, ends with the first of them', async () => {
    found = { kind: 'in', user: 'mallory', access: undefined, isUnproved: true }
    const signed = await send('POST', 'session', { body: { user: 'mallory', password: 'x' } })
    const cookie = String(signed.headers['set-cookie']).replace(/;.*/, '')
    found = { kind: 'not-authorised' }
    revoke('anonymous')
    expect((await get('/api/v1/session', { cookie })).code).toBe(401)
  })

  test.each(['first user', 'rule', 'tag', 'time'])(
    'live messages end with the right to see them (%s)',
    async (change) => {
      let isRuled = true
      const ruled = { tenant: 'default', maySubscribe: () => isRuled } as never
      const until = Date.now() + 3_600_000
      found =
        change === 'first user'
          ? { kind: 'in', user: 'mallory', access: undefined, isUnproved: true }
          : { kind: 'in', user: 'watcher', access: ruled, until }
      let pass = (_message: Message): void => undefined
      port.listen = (_filter, take) => {
        pass = take
        return () => undefined
      }
      const base = await app.listen({ host: '127.0.0.1', port: 0 })
      const reader = (await fetch(`${base}/api/v1/messages/live?filter=a/b`)).body?.getReader()
      await reader?.read()
      if (change === 'first user') revoke('anonymous')
      if (change === 'rule') isRuled = false
      if (change === 'tag') tags = []
      if (change === 'time') {
        const now = vi.spyOn(Date, 'now').mockReturnValue(until)
        onTestFinished(() => now.mockRestore())
      }
      pass(MESSAGE)
      await expect(reader?.read()).rejects.toThrow('terminated')
    },
  )

  test('who may look changes nothing, and reads messages by rules only', async () => {
    found = { kind: 'in', user: 'watcher', access: access('a/b') }
    expect((await get('/metrics')).code).toBe(200)
    expect(JSON.parse((await get('/api/v1/session')).body)).toMatchObject({ mayChange: false })
    expect((await send('DELETE', 'clients/alpha')).statusCode).toBe(403)
    expect((await get('/api/v1/retained/a%2Fb')).code).toBe(200)
    expect((await get('/api/v1/retained/a%2Fc')).code).toBe(403)
    expect((await get('/api/v1/messages/live?filter=%23')).code).toBe(403)
    found = { kind: 'in', user: 'reader', access: access('a/b') }
    expect((await get('/api/v1/session')).code).toBe(403)
  })

  test.each([
    [{ origin: 'http://evil.example' }, 403],
    [{ origin: 'http://localhost:3000' }, 403],
    [{ 'sec-fetch-site': 'cross-site' }, 403],
    [{ 'sec-fetch-site': 'same-site', origin: `http://${HOST}` }, 403],
    [{ 'sec-fetch-site': 'same-origin', origin: `http://${HOST}` }, 204],
    [{ origin: 'https://ops.example' }, 204],
    [{}, 204],
  ])('pages of other origins change nothing (%j)', async (headers, code) => {
    found = { kind: 'in', user: 'root', access: undefined }
    expect((await send('DELETE', 'clients/alpha', { headers })).statusCode).toBe(code)
    expect(recorded).toEqual(code === 204 ? ['root disconnected alpha'] : [])
    const body = { user: 'root', password: 'x' }
    expect((await send('POST', 'session', { headers, body })).statusCode).toBe(code)
  })

  test('publishes nothing above limits.packet-bytes, address and headers included', async () => {
    port.packetBytesMax = () => 1_024
    const codeOf = async (more: object): Promise<number> => {
      const payload = Buffer.alloc(1_023).toString('base64')
      const body = { address: 'a', payload, encoding: 'base64', ...more }
      return (await send('POST', 'messages', { body })).statusCode
    }
    expect(await codeOf({})).toBe(204)
    expect(await codeOf({ address: 'é' })).toBe(400)
    expect(await codeOf({ headers: { a: 'b' } })).toBe(400)
  })

  test('publishes text and bytes, and refuses addresses that are filters', async () => {
    const published: PublishedMessage[] = []
    port.publish = (message) => {
      published.push(message)
      return Promise.resolve()
    }
    port.audit = async ({ by }, action, what) => void recorded.push(`${by} ${action} ${what}`)
    const body = { address: 'a/b', payload: 'hé', headers: { kind: 'x' } }
    expect((await send('POST', 'messages', { body })).statusCode).toBe(204)
    const bytes = { address: 'a/b', payload: '/w==', encoding: 'base64', qos: 0, retain: true }
    expect((await send('POST', 'messages', { body: bytes })).statusCode).toBe(204)
    expect(published).toEqual([
      {
        address: 'a/b',
        payload: Buffer.from('hé'),
        qos: 1,
        retain: false,
        headers: [['kind', Buffer.from('x')]],
      },
      { address: 'a/b', payload: Buffer.from([0xff]), qos: 0, retain: true, headers: [] },
    ])
    for (const address of ['a/#', '+/b', '$SYS/x', '', 'é'.repeat(40_000)]) {
      const refused = await send('POST', 'messages', { body: { address, payload: '' } })
      expect(refused.statusCode, address).toBe(400)
    }
    const half = { address: 'a\ud800', payload: 'x', retain: true }
    expect((await send('POST', 'messages', { body: half })).statusCode).toBe(400)
    expect(published.length).toBe(2)
    expect(recorded).toEqual([
      'anonymous publish message a/b',
      'anonymous publish retained message a/b',
    ])
  })

  test('a rule needs a filter, and a group a time that there can be', async () => {
    const rule = { user: 'ann', action: 'subscribe', allow: false }
    const add = (pattern: string) => send('POST', 'rules', { body: { ...rule, pattern } })
    expect((await add('secret#')).statusCode).toBe(400)
    expect((await add('secret/%u/#')).statusCode).toBe(204)
    const body = { to: 'time', timeMs: 1e30 }
    expect((await send('POST', 'groups/g/offsets', { body })).statusCode).toBe(400)
  })

  test('a group is moved to a time by the topic of its own tenant', async () => {
    port.groups.describe = async (name) =>
      admin.Group.fromPartial({ name, offsets: [{ topic: 't' }] })
    port.groups.findOffset = async ({ topic }) => (topic === '$tenants/acme/t' ? 3 : 9)
    const body = { to: 'time', timeMs: 1 }
    const answer = await send('POST', 'groups/%24tenants%2Facme%2Fg/offsets', { body })
    expect(answer.json().items).toMatchObject([{ topic: 't', offset: 3 }])
  })

  test('a redrive that is stopped is told by the events', async () => {
    const cancelRedrive = () => Promise.resolve({})
    Object.defineProperty(port.calls, 'cancelRedrive', { value: cancelRedrive, writable: true })
    expect((await send('DELETE', 'queues/dead/redrives/7')).statusCode).toBe(204)
    expect(recorded).toEqual(['anonymous stopped moving the messages of dead'])
  })

  test('settings say where they come from, and bad values are refused', async () => {
    port.flags = { 'log.level': '"warn"' }
    const stored = { kind: 'setting', tenant: '', created: 1, version: 1, value: '7' }
    port.resources = {
      get: (_kind, _tenant, name) =>
        name === 'assignment.moves-max' ? { ...stored, name } : undefined,
      list: () => [],
    }
    const { items } = JSON.parse((await get('/api/v1/settings')).body) as {
      items: { name: string; value: unknown; origin: string }[]
    }
    const of = (name: string) => items.find((one) => one.name === name)
    expect(of('assignment.moves-max')).toMatchObject({ value: 7, fallback: 8, origin: 'cluster' })
    expect(of('log.level')).toMatchObject({ value: 'warn', origin: 'flag' })
    expect(of('overload.enabled')).toMatchObject({ value: true, origin: 'default' })
    const put = (value: unknown) =>
      app.inject({
        method: 'PUT',
        url: '/api/v1/settings/assignment.moves-max',
        headers: { host: HOST, 'content-type': JSON_TYPE },
        payload: JSON.stringify({ value }),
      })
    expect((await put('many')).statusCode).toBe(400)
    expect((await put(9)).statusCode).toBe(204)
  })

  test('a cluster that this machine does not supervise is not broken from here', async () => {
    const body = { action: 'kill' }
    expect((await send('POST', 'local/nodes/broker-1', { body })).statusCode).toBe(404)
    const done: string[] = []
    port.local = {
      state: () => Promise.reject(new Error('not asked')),
      act: (node, action) => Promise.resolve(void done.push(`${action} ${node}`)),
      heal: () => Promise.resolve(),
      chaos: () => Promise.resolve(),
      load: () => Promise.resolve(),
    }
    expect((await send('POST', 'local/nodes/broker-1', { body })).statusCode).toBe(204)
    expect(done).toEqual(['kill broker-1'])
  })
})

describe('/api/v1', () => {
  test('pages hand on what was asked, and say where the next one begins', async () => {
    const { body } = await get('/api/v1/clients?filter=alpha&limit=1')
    expect(JSON.parse(body)).toMatchObject({ items: [{ clientId: 'alpha' }], next: 'alpha' })
    const rest = await get('/api/v1/clients?filter=alpha&after=alpha')
    expect(JSON.parse(rest.body)).toMatchObject({ items: [{ clientId: 'alpha-2' }], next: null })
    expect(asked[1]).toEqual({ filter: 'alpha', after: 'alpha', limit: 100 })
  })

  test('a name is that of one client, not of all that contain it', async () => {
    const state = JSON.parse((await get('/api/v1/clients/alpha')).body)
    expect(state).toMatchObject({ client: { clientId: 'alpha' }, subscriptions: [] })
    expect((await get('/api/v1/clients/alph')).code).toBe(404)
  })

  test('a retained message is named by its percent-encoded topic', async () => {
    const { body } = await get('/api/v1/retained/a%2Fb')
    expect(JSON.parse(body)).toEqual({
      address: 'a/b',
      guarantee: 1,
      bytes: 2,
      publishedAtMs: 5,
      expiresAtMs: 0,
      payload: Buffer.from([0, 0xff]).toString('base64'),
    })
    expect((await get(`/api/v1/retained/${'x'.repeat(60_000)}`)).code).toBe(404)
  })

  test('errors are problem details, and tell no internals', async () => {
    const remove = async (url: string) => {
      const reply = await app.inject({ method: 'DELETE', url, headers: { host: HOST } })
      return [reply.statusCode, reply.headers['content-type'], reply.body] as const
    }
    expect((await remove('/api/v1/clients/beta'))[0]).toBe(204)
    const [code, type, body] = await remove('/api/v1/clients/nobody')
    expect([code, type]).toEqual([404, 'application/problem+json; charset=utf-8'])
    expect(JSON.parse(body)).toEqual({
      type: 'urn:robust:problem:not-found',
      title: 'There is nothing of that name',
      status: 404,
      detail: 'there is no connected client nobody',
    })
    const [failed, , text] = await remove('/api/v1/sessions/x')
    expect(failed).toBe(500)
    expect(text).not.toContain('secret')
    expect(log.at(-1)).toMatchObject({ errId: 'HTTP_REQUEST_FAILED' })
    expect((await remove('/api/v1/clients/%ff')).slice(0, 2)).toEqual([400, type])
    for (const query of ['limit=0', 'limit=10001', 'limit=x', 'filer=a']) {
      const bad = await get(`/api/v1/clients?${query}`)
      expect([bad.code, bad.type], query).toEqual([400, type])
    }
    expect((await get('/api/v1/nothing')).code).toBe(404)
    expect((await get('/api/v1/brokers/b9')).code).toBe(404)
  })
})

test('the description of the interface is valid OpenAPI, and has every path', async () => {
  found = { kind: 'not-authorised' }
  const { code, body } = await get('/api/v1/openapi.json')
  expect(code).toBe(200)
  const document = JSON.parse(body)
  expect(await new Validator().validate(document)).toMatchObject({ valid: true })
  expect(document.openapi).toBe('3.1.0')
  expect(Object.keys(document.paths).length).toBeGreaterThan(10)
  expect(document.components.schemas.ClientPage.properties.items.items).toEqual({
    $ref: '#/components/schemas/Client',
  })
})

describe('docs/http-api.md', () => {
  const docs = readFileSync(resolve(import.meta.dirname, '../../../docs/http-api.md'), 'utf8')
  const rows = (pattern: RegExp) => docs.split('\n').filter((line) => pattern.test(line))

  test('lists every path of the description, and no others', async () => {
    const { paths } = JSON.parse((await get('/api/v1/openapi.json')).body) as {
      paths: Record<string, Record<string, { summary: string }>>
    }
    const expected = Object.entries(paths).flatMap(([path, operations]) =>
      Object.entries(operations).map(
        ([method, { summary }]) => `| ${method.toUpperCase()} | \`${path}\` | ${summary} |`,
      ),
    )
    expect(rows(/^\| (GET|PUT|POST|DELETE) \|/).sort()).toEqual(expected.sort())
  })

  test('lists every problem, and no others', () => {
    const expected = Object.entries(PROBLEMS).map(
      ([id, { status, title }]) => `| \`urn:robust:problem:${id}\` | ${status} | ${title} |`,
    )
    expect(rows(/^\| `urn:/)).toEqual(expected)
  })
})
