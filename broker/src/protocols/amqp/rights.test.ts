// Rights of users: RabbitMQ's three are those to publish and to subscribe, on addresses that name queues and exchanges.

import { beforeEach, expect, test } from 'vitest'
import { hashPassword } from '../../security/password-hash.ts'
import { AmqpBench, type AmqpClient, type Given } from '../../testing/amqp-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { text } from './codec/field-table.ts'
import type { MethodName, Table } from './packets.ts'

let bench: AmqpBench
let password = ''

beforeEach(async () => {
  bench = new AmqpBench()
  password ||= await hashPassword('pw')
  const admin = await bench.client()
  for (const queue of ['mine', 'other']) await admin.ask(1, 'queue.declare', { queue })
  await admin.ask(1, 'exchange.declare', { exchange: 'x', type: 'fanout' })
  bench.resources.set('user', 'ann', { credentials: { password }, tags: [] })
})

function allow(action: string, pattern: string): void {
  bench.resources.set('permission', `${action} ${pattern}`, { user: 'ann', action, pattern })
}

async function ann(virtualHost = '/'): Promise<AmqpClient> {
  const client = bench.connect()
  await client.login({ response: Buffer.from('\0ann\0pw') })
  await expect.poll(() => client.take('connection.tune').length).toBe(1)
  client.send(0, 'connection.tune-ok', { frameMax: 0, channelMax: 0, heartbeat: 0 })
  await client.ask(0, 'connection.open', { virtualHost })
  client.take()
  return client
}

/** The answer to one request on a new channel. */
async function answer<N extends MethodName>(
  client: AmqpClient,
  name: N,
  given: Given<N>,
): Promise<string | undefined> {
  await client.ask(1, 'channel.open')
  client.take()
  if (name === 'basic.publish') client.publish(1, given as Given<'basic.publish'>)
  else client.send(1, name, given)
  await settle()
  const [got] = client.take()
  const text = got?.name === 'channel.close' ? got.replyText : got?.name
  if (got?.name === 'channel.close') await client.ask(1, 'channel.close-ok')
  else await client.ask(1, 'channel.close')
  client.take()
  return text
}

test('without a rule everything is refused, in the words of RabbitMQ', async () => {
  const client = await ann()
  const refused = (right: string, what: string): string =>
    `ACCESS_REFUSED - ${right} access to ${what} in vhost '/' refused for user 'ann'`
  const queue = 'mine'
  const exchange = 'x'
  expect(await answer(client, 'queue.declare', { queue })).toBe(
    refused('configure', "queue 'mine'"),
  )
  expect(await answer(client, 'queue.declare', { queue, passive: true })).toBe(
    refused('configure', "queue 'mine'"),
  )
  expect(await answer(client, 'queue.delete', { queue })).toBe(refused('configure', "queue 'mine'"))
  expect(await answer(client, 'queue.purge', { queue })).toBe(refused('read', "queue 'mine'"))
  expect(await answer(client, 'basic.get', { queue })).toBe(refused('read', "queue 'mine'"))
  expect(await answer(client, 'basic.consume', { queue })).toBe(refused('read', "queue 'mine'"))
  expect(await answer(client, 'queue.bind', { queue, exchange })).toBe(
    refused('write', "queue 'mine'"),
  )
  expect(await answer(client, 'basic.publish', { exchange })).toBe(refused('write', "exchange 'x'"))
  expect(await answer(client, 'basic.publish', { routingKey: queue })).toBe(
    refused('write', "queue 'mine'"),
  )
  expect(await answer(client, 'exchange.declare', { exchange })).toBe(
    refused('configure', "exchange 'x'"),
  )
  expect(bench.server.counters().denied).toBe(2)
})

test('who may subscribe reads, who may publish writes, who may do both configures', async () => {
  allow('subscribe', 'queues/mine')
  const client = await ann()
  expect(await answer(client, 'basic.get', { queue: 'mine' })).toBe('basic.get-empty')
  expect(await answer(client, 'queue.declare', { queue: 'mine', passive: true })).toBe(
    'queue.declare-ok',
  )
  expect(await answer(client, 'queue.declare', { queue: 'mine' })).toMatch('configure access')
  allow('publish', 'queues/+')
  expect(await answer(client, 'queue.declare', { queue: 'mine' })).toBe('queue.declare-ok')
  expect(await answer(client, 'basic.publish', { routingKey: 'other' })).toBeUndefined()
  expect(await answer(client, 'basic.get', { queue: 'other' })).toMatch('read access')
  expect(await answer(client, 'queue.bind', { queue: 'mine', exchange: 'x' })).toMatch(
    "read access to exchange 'x'",
  )
  allow('subscribe', 'exchanges/#')
  expect(await answer(client, 'queue.bind', { queue: 'mine', exchange: 'x' })).toBe('queue.bind-ok')
})

test('dead letters go only where the user who declares their queue may publish', async () => {
  for (const action of ['publish', 'subscribe']) allow(action, 'queues/new')
  const client = await ann()
  const declare = (exchange: string, key?: string) => {
    const given = new Map([['x-dead-letter-exchange', text(exchange)]])
    if (key !== undefined) given.set('x-dead-letter-routing-key', text(key))
    return answer(client, 'queue.declare', { queue: 'new', arguments: given })
  }
  expect(await declare('x')).toMatch("write access to exchange 'x'")
  expect(await declare('')).toMatch("write access to exchange 'amq.default'")
  expect(await declare('', 'other')).toMatch("write access to queue 'other'")
  allow('publish', 'exchanges/x')
  expect(await declare('x')).toBe('queue.declare-ok')
})

test('amq.topic is the addresses behind it', async () => {
  allow('publish', 'sensors/#')
  allow('subscribe', 'sensors/+/heat')
  allow('publish', 'queues/mine')
  const client = await ann()
  const exchange = 'amq.topic'
  const publish = (routingKey: string) => answer(client, 'basic.publish', { exchange, routingKey })
  const bind = (routingKey: string) =>
    answer(client, 'queue.bind', { queue: 'mine', exchange, routingKey })
  expect(await publish('sensors.a.b')).toBeUndefined()
  expect(await publish('others.a')).toBe(
    "ACCESS_REFUSED - write access to topic 'others.a' in exchange 'amq.topic' in vhost '/' refused for user 'ann'",
  )
  expect(await bind('sensors.*.heat')).toBe('queue.bind-ok')
  expect(await bind('sensors.#.heat')).toMatch('read access to topic')
  expect(await bind('#')).toMatch('read access to topic')
})

test('nobody says what the broker says of itself', async () => {
  const client = await new AmqpBench().client(0)
  const given = { exchange: 'amq.topic', routingKey: '$SYS.amqp.replies.b1' }
  expect(await answer(client, 'basic.publish', given)).toMatch('ACCESS_REFUSED - write access')
  const way = { source: 'amq.fanout', destination: 'amq.topic' }
  expect(await answer(client, 'exchange.bind', way)).toBe('exchange.bind-ok')
  const around = { ...given, exchange: 'amq.fanout' }
  expect(await answer(client, 'basic.publish', around)).toMatch('ACCESS_REFUSED - write access')
})

test('rules for one virtual host are none for another', async () => {
  allow('all', 'queues/#')
  const client = await ann('other')
  expect(await answer(client, 'queue.declare', { queue: 'mine' })).toMatch(
    "queue 'mine' in vhost 'other' refused",
  )
  allow('all', 'tenants/other/queues/#')
  expect(await answer(client, 'queue.declare', { queue: 'mine' })).toBe('queue.declare-ok')
  expect(bench.broker.queues.list('other')).toHaveLength(1)
})

test('a permission for a virtual host allows by patterns, each right by itself', async () => {
  const permit = (tenant: string, configure: string, [write, read]: [string, string]): void =>
    bench.resources.set('tenant-permission', 'ann', { configure, write, read }, tenant)
  permit('default', '', ['^(mine|amq\\.(topic|default))$', '^mi'])
  const client = await ann()
  const refused = expect.stringContaining('ACCESS_REFUSED')
  expect(await answer(client, 'basic.get', { queue: 'mine' })).toBe('basic.get-empty')
  expect(await answer(client, 'basic.get', { queue: 'other' })).toEqual(refused)
  expect(await answer(client, 'queue.declare', { queue: 'mine' })).toEqual(refused)
  expect(await answer(client, 'basic.publish', { routingKey: 'other' })).toBeUndefined()
  const toAddress = { exchange: 'amq.topic', routingKey: 'a.b' }
  expect(await answer(client, 'basic.publish', toAddress)).toBeUndefined()
  expect(await answer(client, 'basic.publish', { exchange: 'x' })).toEqual(refused)

  permit('default', 'no ( pattern', ['', ''])
  expect(await answer(client, 'basic.get', { queue: 'mine' })).toEqual(refused)
  // A permission for one virtual host says nothing about another.
  permit('default', '.*', ['.*', '.*'])
  expect(await answer(client, 'queue.declare', { queue: 'mine' })).toBe('queue.declare-ok')
  const other = await ann('other')
  expect(await answer(other, 'queue.declare', { queue: 'mine' })).toEqual(refused)
  permit('other', '.*', ['', ''])
  expect(await answer(other, 'queue.declare', { queue: 'mine' })).toBe('queue.declare-ok')
})

test('a topic permission allows some routing keys of a topic exchange, and all of others', async () => {
  for (const action of ['publish', 'subscribe']) allow(action, '#')
  const patterns = { write: '^{username}\\.', read: '^(sport|{username})\\.' }
  bench.resources.set('topic-permission', 'ann', { exchanges: { news: patterns } }, 'default')
  const client = await ann()
  await answer(client, 'exchange.declare', { exchange: 'news', type: 'topic' })
  const publish = (exchange: string, routingKey: string) =>
    answer(client, 'basic.publish', { exchange, routingKey })
  const bind = (routingKey: string) =>
    answer(client, 'queue.bind', { queue: 'mine', exchange: 'news', routingKey })
  expect(await publish('news', 'ann.first')).toBeUndefined()
  expect(await publish('x', 'bob.first')).toBeUndefined()
  expect(await publish('news', 'bob.first')).toBe(
    "ACCESS_REFUSED - write access to topic 'bob.first' in exchange 'news' in vhost '/' refused for user 'ann'",
  )
  expect(await bind('sport.*')).toBe('queue.bind-ok')
  expect(await bind('#')).toBe(
    "ACCESS_REFUSED - read access to topic '#' in exchange 'news' in vhost '/' refused for user 'ann'",
  )
  const byExchange = { source: 'news', destination: 'x', routingKey: '#' }
  expect(await answer(client, 'exchange.bind', byExchange)).toMatch("read access to topic '#'")
})

test.each(['CC', 'BCC'])(
  'each key of %s needs the rights that the first one needs',
  async (header) => {
    for (const pattern of ['queues/mine', 'sensors/#', 'exchanges/news']) allow('all', pattern)
    const news = { write: '^ann', read: '' }
    bench.resources.set('topic-permission', 'ann', { exchanges: { news } }, 'default')
    const client = await ann()
    await answer(client, 'exchange.declare', { exchange: 'news', type: 'topic' })
    let channel = 1
    const refusalOf = async (exchange: string, routingKey: string, copy: string) => {
      await client.ask(++channel, 'channel.open')
      const headers: Table = new Map([[header, { type: 'A', value: [text(copy)] }]])
      client.publish(channel, { exchange, routingKey, properties: { headers } })
      await settle()
      return client.take('channel.close')[0]?.replyText
    }
    expect(await refusalOf('', 'mine', 'other')).toMatch("write access to queue 'other'")
    expect(await refusalOf('amq.topic', 'sensors.a', 'others.a')).toMatch("topic 'others.a'")
    expect(await refusalOf('news', 'ann.a', 'bob.a')).toMatch("topic 'bob.a'")
    expect(await refusalOf('news', 'ann.a', 'ann.b')).toBeUndefined()
  },
)

test('the key of dead letters is held to topic permissions', async () => {
  allow('all', '#')
  const news = { write: '^ann', read: '' }
  bench.resources.set('topic-permission', 'ann', { exchanges: { news } }, 'default')
  const client = await ann()
  await answer(client, 'exchange.declare', { exchange: 'news', type: 'topic' })
  const declare = (key: string) => {
    const given = new Map([
      ['x-dead-letter-exchange', text('news')],
      ['x-dead-letter-routing-key', text(key)],
    ])
    return answer(client, 'queue.declare', { queue: 'new', arguments: given })
  }
  expect(await declare('bob.a')).toMatch("write access to topic 'bob.a'")
  expect(await declare('ann.a')).toBe('queue.declare-ok')
})

test('a consumer ends with its channel when its user may no longer read the queue', async () => {
  const client = await ann()
  for (const [at, queue] of ['mine', 'other'].entries()) {
    allow('subscribe', `queues/${queue}`)
    await client.ask(at + 1, 'channel.open')
    await client.ask(at + 1, 'basic.consume', { queue })
  }
  client.take()
  bench.resources.set('permission', 'subscribe queues/other', undefined)
  await settle()
  expect(client.take()).toMatchObject([
    { name: 'channel.close', replyText: expect.stringContaining("read access to queue 'other'") },
  ])
})
