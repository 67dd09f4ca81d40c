// Messages on their way: routed, confirmed, returned, delivered, settled and brought back, on one connection.

import { beforeEach, describe, expect, test, vi } from 'vitest'
import { AmqpBench, type AmqpClient } from '../../testing/amqp-fixtures.ts'
import { settle, VirtualClock } from '../../testing/virtual-clock.ts'
import { long, text } from './codec/field-table.ts'
import type { Field, Properties, Table } from './packets.ts'

let bench: AmqpBench
let client: AmqpClient

beforeEach(async () => {
  bench = new AmqpBench()
  client = await bench.client(2)
})

const table = (fields: Readonly<Record<string, Field>>): Table => new Map(Object.entries(fields))

async function declare(queue: string, fields: Readonly<Record<string, Field>> = {}): Promise<void> {
  const given = { queue, durable: true, arguments: table(fields) }
  expect((await client.ask(1, 'queue.declare', given))?.name).toBe('queue.declare-ok')
  client.take()
}

async function send(body: string, properties: Properties = {}, routingKey = 'q'): Promise<void> {
  client.publish(1, { routingKey, body, properties })
  await settle()
}

const bodies = (from = client) => from.take('basic.deliver').map(({ body }) => String(body))

async function figures(queue = 'q'): Promise<object> {
  const reply = await bench.broker.queues.ask(queue, { kind: 'figures' })
  return reply.kind === 'figures' ? reply.figures : {}
}

test.each([
  ['queue', false],
  ['queue', true],
  ['exchange', false],
  ['exchange', true],
] as const)(
  '%s.declare (passive: %s) of an existing one waits for every broker',
  async (kind, passive) => {
    const given = { queue: 'q', exchange: 'x', type: 'direct', durable: true }
    await client.ask(1, `${kind}.declare`, given)
    client.take()
    let finish = (): void => undefined
    vi.spyOn(bench.broker[`${kind}s`], 'knownEverywhere').mockReturnValue(
      new Promise((resolve) => {
        finish = resolve
      }),
    )
    client.send(1, `${kind}.declare`, { ...given, passive })
    await settle()
    expect(client.take()).toEqual([])
    finish()
    await settle()
    expect(client.take()).toMatchObject([{ name: `${kind}.declare-ok` }])
  },
)

describe('a message', () => {
  test('arrives with the properties and types that it was sent with', async () => {
    await declare('q')
    const headers: Table = new Map<string, Field>([
      ['z', { type: 's', value: -3 }],
      ['a', { type: 'D', scale: 2, value: 314 }],
      ['list', { type: 'A', value: [{ type: 'V', value: null }, text('x')] }],
      ['at', { type: 'T', value: 5n }],
    ])
    const properties = {
      contentType: 'text/plain',
      headers,
      deliveryMode: 1,
      priority: 3,
      correlationId: 'c',
      timestamp: 1_700_000_000,
      type: 'kind',
      userId: 'guest',
      appId: 'app',
    }
    await send('hello', properties)
    await client.ask(1, 'basic.consume', { queue: 'q', consumerTag: 'c' })
    expect(client.take('basic.deliver')).toEqual([
      {
        name: 'basic.deliver',
        channel: 1,
        consumerTag: 'c',
        deliveryTag: 1,
        redelivered: false,
        exchange: '',
        routingKey: 'q',
        properties,
        body: Buffer.from('hello'),
      },
    ])
  })

  test('of megabytes arrives whole', async () => {
    await declare('q')
    const body = Buffer.alloc(5_000_000, 'abcdefg')
    client.publish(1, { routingKey: 'q', body })
    await settle()
    await client.ask(1, 'basic.consume', { queue: 'q' })
    expect(client.take('basic.deliver')[0]?.body?.equals(body)).toBe(true)
  })

  test('goes to the queues of its carbon copies, of which nobody sees the blind ones', async () => {
    for (const queue of ['q', 'cc', 'bcc']) await declare(queue)
    const copy = (name: string): Field => ({ type: 'A', value: [text(name)] })
    await send('m', { headers: table({ CC: copy('cc'), BCC: copy('bcc') }) })
    for (const queue of ['q', 'cc', 'bcc']) await client.ask(1, 'basic.consume', { queue })
    const got = client.take('basic.deliver')
    expect(got).toHaveLength(3)
    for (const { properties } of got)
      expect([...(properties?.headers?.keys() ?? [])]).toEqual(['CC'])
  })

  test('for an exchange that delays lives from when it is due, and gets no header for that time', async () => {
    await declare('q')
    const delays = { exchange: 'later', type: 'x-delayed-message' }
    await client.ask(1, 'exchange.declare', delays)
    // The core has an exchange of that type route as another one does; here it is a plain one.
    const { exchanges } = bench.broker
    const route = exchanges.route.bind(exchanges)
    exchanges.route = (request, tenant) =>
      route(request.exchange === 'later' ? { ...request, exchange: '' } : request, tenant)
    const headers = table({ 'x-delay': long(5_000) })
    const properties = { headers, expiration: '1000' }
    client.publish(1, { exchange: 'later', routingKey: 'q', properties })
    await settle()
    const [stored] = bench.broker.queue('q')?.ready ?? []
    expect(stored?.record.headers.map(([name]) => name)).not.toContain('deliver-at')
    const expiresAt = stored?.record.headers.find(([name]) => name === 'expires-at')?.[1]
    expect(Number(expiresAt)).toBe(bench.clock.wallMs() + 6_000)
    expect((await client.ask(1, 'basic.get', { queue: 'q' }))?.properties?.headers).toEqual(
      table({ 'x-delay': long(-5_000) }),
    )
    client.publish(1, { routingKey: 'q', properties: { headers } })
    await settle()
    expect((await client.ask(1, 'basic.get', { queue: 'q' }))?.properties?.headers).toEqual(headers)
  })

  test.each([false, true])(
    'is routed to a delayed address, but not to one that nobody wants (transaction: %s)',
    async (isTransaction) => {
      const delayedAddresses = [{ address: 'later', delayMs: 50 }]
      bench.broker.exchanges.route = ({ routingKeys }) =>
        routingKeys[0] === 'later'
          ? { queues: [], addresses: [], delayedAddresses }
          : { queues: [], addresses: ['nobody'] }
      if (isTransaction) await client.ask(1, 'tx.select')
      for (const routingKey of ['later', 'nobody'])
        client.publish(1, { exchange: 'amq.topic', routingKey, mandatory: true })
      if (isTransaction) await client.ask(1, 'tx.commit')
      await settle()
      expect(client.take('basic.return')).toMatchObject([{ routingKey: 'nobody' }])
    },
  )

  test('nobody wants is returned before it is confirmed, if it is mandatory', async () => {
    await client.ask(1, 'confirm.select')
    client.take()
    client.publish(1, { routingKey: 'nowhere', mandatory: true, body: 'm' })
    client.publish(1, { routingKey: 'nowhere', body: 'm' })
    await settle()
    expect(client.take()).toMatchObject([
      { name: 'basic.return', replyCode: 312, replyText: 'NO_ROUTE', body: Buffer.from('m') },
      { name: 'basic.ack', deliveryTag: 2, multiple: true },
    ])
  })
})

describe('a look at a queue', () => {
  const LOOKS = {
    'basic.get': { name: 'basic.get-ok', messageCount: 0 },
    'queue.declare': { name: 'queue.declare-ok', messageCount: 1 },
    'queue.purge': { name: 'queue.purge-ok', messageCount: 1 },
    'queue.delete': { name: 'queue.delete-ok', messageCount: 1 },
    'channel.close': { name: 'channel.close-ok' },
  } as const

  test.each(Object.entries(LOOKS))('by %s waits for what was published', async (name, answer) => {
    await declare('q')
    bench.broker.held = []
    client.publish(1, { routingKey: 'q', body: 'm' })
    expect(await client.ask(1, name as keyof typeof LOOKS, { queue: 'q', durable: true })).toBe(
      undefined,
    )
    // Later messages are not waited for.
    const [stored] = bench.broker.held
    stored?.()
    await settle()
    expect(client.take()).toMatchObject([answer])
  })

  test('waits for no more than some seconds, also when the connection ends', async () => {
    const clock = new VirtualClock()
    bench = new AmqpBench({ clock })
    client = await bench.client()
    await declare('q')
    bench.broker.held = []
    client.publish(1, { routingKey: 'q', body: 'm' })
    expect(await client.ask(0, 'connection.close')).toBeUndefined()
    await clock.advance(5_000)
    expect(client.take()).toMatchObject([{ name: 'connection.close-ok' }])
  })
})

describe('confirms', () => {
  beforeEach(async () => {
    await declare('q')
    await client.ask(1, 'confirm.select')
    client.take()
  })

  test('come in the order of the messages, whatever order storage answers in', async () => {
    bench.broker.held = []
    for (const body of ['a', 'b', 'c', 'd']) client.publish(1, { routingKey: 'q', body })
    await settle()
    const [a, b, c, d] = bench.broker.held
    b?.()
    c?.()
    await settle()
    expect(client.take()).toEqual([])
    a?.()
    await settle()
    expect(client.take()).toMatchObject([{ name: 'basic.ack', deliveryTag: 3, multiple: true }])
    d?.()
    await settle()
    expect(client.take()).toMatchObject([{ name: 'basic.ack', deliveryTag: 4, multiple: false }])
  })

  test('are refusals where a queue is full', async () => {
    await declare('small', { 'x-max-length': long(1), 'x-overflow': text('reject-publish') })
    for (let at = 0; at < 3; at++) client.publish(1, { routingKey: 'small', body: 'm' })
    await settle()
    const refused = { name: 'basic.nack', multiple: false, requeue: true }
    expect(client.take()).toMatchObject([
      { name: 'basic.ack', deliveryTag: 1, multiple: false },
      { ...refused, deliveryTag: 2 },
      { ...refused, deliveryTag: 3 },
    ])
  })
})

describe('consuming', () => {
  beforeEach(async () => {
    await declare('q')
    for (const body of ['a', 'b', 'c', 'd', 'e']) await send(body)
  })

  test('gives no more than the prefetch of the consumer', async () => {
    await client.ask(1, 'basic.qos', { prefetchCount: 2 })
    await client.ask(1, 'basic.consume', { queue: 'q' })
    expect(bodies()).toEqual(['a', 'b'])
    await client.ask(1, 'basic.ack', { deliveryTag: 1 })
    expect(bodies()).toEqual(['c'])
    await client.ask(1, 'basic.ack', { deliveryTag: 3, multiple: true })
    expect(bodies()).toEqual(['d', 'e'])
  })

  test('gives no more than the prefetch of all consumers', async () => {
    await declare('p')
    for (const body of ['A', 'B', 'C']) await send(body, {}, 'p')
    await client.ask(1, 'basic.qos', { prefetchCount: 2, global: true })
    await client.ask(1, 'basic.consume', { queue: 'q' })
    await client.ask(1, 'basic.consume', { queue: 'p' })
    expect(bodies()).toEqual(['a', 'b'])
    await client.ask(1, 'basic.ack', { deliveryTag: 2, multiple: true })
    expect(bodies()).toHaveLength(2)
    await client.ask(1, 'basic.qos', { prefetchCount: 0, global: true })
    expect(bodies()).toHaveLength(4)
  })

  test('without acknowledgements settles by itself', async () => {
    await client.ask(1, 'basic.consume', { queue: 'q', noAck: true })
    expect(bodies()).toEqual(['a', 'b', 'c', 'd', 'e'])
    expect(await figures()).toMatchObject({ ready: 0, inFlight: 0 })
  })

  test('brings back what is rejected with requeue, and drops the rest', async () => {
    await client.ask(1, 'basic.qos', { prefetchCount: 1 })
    await client.ask(1, 'basic.consume', { queue: 'q' })
    await client.ask(1, 'basic.nack', { deliveryTag: 1, requeue: true })
    await client.ask(1, 'basic.reject', { deliveryTag: 2, requeue: false })
    const got = client.take('basic.deliver')
    expect(got.map(({ body, redelivered }) => `${body} ${redelivered}`)).toEqual([
      'a false',
      'a true',
      'b false',
    ])
  })

  test('ends with the channel, and everything goes back', async () => {
    await client.ask(1, 'basic.consume', { queue: 'q' })
    expect(bodies()).toHaveLength(5)
    expect((await client.ask(1, 'channel.close'))?.name).toBe('channel.close-ok')
    expect(await figures()).toMatchObject({ ready: 5, inFlight: 0, consumers: 0 })
  })

  test('that is cancelled leaves what was delivered to be acknowledged', async () => {
    await client.ask(1, 'basic.qos', { prefetchCount: 2 })
    await client.ask(1, 'basic.consume', { queue: 'q', consumerTag: 'c' })
    await client.ask(1, 'basic.cancel', { consumerTag: 'c' })
    expect(client.answers.at(-1)).toMatchObject({ name: 'basic.cancel-ok', consumerTag: 'c' })
    await client.ask(1, 'basic.ack', { deliveryTag: 2, multiple: true })
    expect(await figures()).toMatchObject({ ready: 3, inFlight: 0, consumers: 0 })
  })

  test('that is cancelled gives back what waited for the prefetch of all consumers', async () => {
    await client.ask(1, 'basic.qos', { prefetchCount: 1, global: true })
    await client.ask(1, 'basic.consume', { queue: 'q', consumerTag: 'one' })
    await client.ask(1, 'basic.consume', { queue: 'q', consumerTag: 'two' })
    expect(bodies()).toEqual(['a'])
    await client.ask(1, 'basic.cancel', { consumerTag: 'one' })
    await client.ask(1, 'basic.cancel', { consumerTag: 'two' })
    expect(await figures()).toMatchObject({ ready: 4, inFlight: 1 })
  })

  test('is cancelled when the queue is deleted', async () => {
    await client.ask(1, 'basic.consume', { queue: 'q', consumerTag: 'c' })
    client.take()
    await client.ask(2, 'queue.delete', { queue: 'q' })
    expect(client.take('basic.cancel')).toMatchObject([{ consumerTag: 'c', noWait: true }])
    // Messages of a deleted queue may still be acknowledged.
    await client.ask(1, 'basic.ack', { deliveryTag: 1 })
    expect(client.take('channel.close')).toEqual([])
  })

  test('that recovers gets it all again', async () => {
    await client.ask(1, 'basic.consume', { queue: 'q' })
    bodies()
    await client.ask(1, 'basic.recover', { requeue: true })
    expect(client.take('basic.recover-ok')).toHaveLength(1)
    expect(client.take('basic.deliver').map(({ redelivered }) => redelivered)).toEqual(
      Array(5).fill(true),
    )
  })

  test('serves consumers of a higher priority first', async () => {
    await declare('p')
    const [low, high] = [long(1), long(5)]
    const given = { queue: 'p', noAck: true }
    await client.ask(1, 'basic.consume', { ...given, arguments: table({ 'x-priority': low }) })
    await client.ask(2, 'basic.consume', { ...given, arguments: table({ 'x-priority': high }) })
    await send('m', {}, 'p')
    expect(client.take('basic.deliver')).toMatchObject([{ channel: 2 }])
  })

  test('has classic priorities strictly in order, none is the lowest', async () => {
    await declare('p', { 'x-max-priority': long(5) })
    for (const priority of [undefined, 1, 9, 5, 0, 1]) {
      await send(String(priority), { priority }, 'p')
    }
    await client.ask(1, 'basic.consume', { queue: 'p' })
    expect(bodies()).toEqual(['9', '5', '1', '1', 'undefined', '0'])
  })

  test('of a quorum queue ends after 21 deliveries, if nothing else is said', async () => {
    await declare('quorum', { 'x-queue-type': text('quorum') })
    await send('m', {}, 'quorum')
    await client.ask(1, 'basic.consume', { queue: 'quorum' })
    for (let deliveryTag = 1; deliveryTag <= 21; deliveryTag++) {
      await client.ask(1, 'basic.nack', { deliveryTag, requeue: true })
    }
    expect(client.take('basic.deliver')).toHaveLength(21)
    expect(client.take('channel.close')).toEqual([])
  })

  test('of a quorum queue counts how often a message came back', async () => {
    await declare('quorum', { 'x-queue-type': text('quorum'), 'x-delivery-limit': long(2) })
    await send('m', {}, 'quorum')
    await client.ask(1, 'basic.consume', { queue: 'quorum' })
    for (let deliveryTag = 1; deliveryTag <= 3; deliveryTag++) {
      await client.ask(1, 'basic.nack', { deliveryTag, requeue: true })
    }
    const counts = client
      .take('basic.deliver')
      .map(({ properties }) => properties?.headers?.get('x-delivery-count'))
    expect(counts).toEqual([undefined, long(1), long(2)])
    expect(await figures('quorum')).toMatchObject({ ready: 0, inFlight: 0 })
  })
})

test('a client that does not know basic.cancel is not sent any', async () => {
  const simple = bench.connect()
  await simple.login({ clientProperties: new Map() })
  simple.send(0, 'connection.tune-ok', { channelMax: 0, frameMax: 0, heartbeat: 0 })
  simple.send(0, 'connection.open', { virtualHost: '/' })
  simple.send(1, 'channel.open')
  await simple.ask(1, 'queue.declare', { queue: 'q' })
  await simple.ask(1, 'basic.consume', { queue: 'q' })
  simple.take()
  await client.ask(1, 'queue.delete', { queue: 'q' })
  expect(simple.take()).toEqual([])
})

describe('basic.get', () => {
  test('answers with a message and how many are left, or with none', async () => {
    await declare('q')
    for (const body of ['a', 'b']) await send(body)
    expect(await client.ask(1, 'basic.get', { queue: 'q' })).toMatchObject({
      name: 'basic.get-ok',
      deliveryTag: 1,
      messageCount: 1,
      routingKey: 'q',
      body: Buffer.from('a'),
    })
    await client.ask(1, 'basic.get', { queue: 'q', noAck: true })
    expect((await client.ask(1, 'basic.get', { queue: 'q' }))?.name).toBe('basic.get-empty')
    await client.ask(1, 'basic.reject', { deliveryTag: 1, requeue: true })
    expect(await client.ask(1, 'basic.get', { queue: 'q' })).toMatchObject({ redelivered: true })
    await client.ask(1, 'channel.close')
    expect(await figures()).toMatchObject({ ready: 1, inFlight: 0 })
  })
})

test.each([false, true])(
  'queue.declare (passive: %s) tells the owner that a queue with x-expires is used',
  async (passive) => {
    const fields = { 'x-expires': long(10_000) }
    await declare('q', fields)
    await send('m')
    const ask = vi.spyOn(bench.broker.queues, 'ask')
    const given = { queue: 'q', durable: true, passive, arguments: table(fields) }
    expect(await client.ask(1, 'queue.declare', given)).toMatchObject({ messageCount: 1 })
    expect(ask.mock.calls.map(([, { kind }]) => kind)).toContain('receive')
  },
)

describe('transactions', () => {
  beforeEach(async () => {
    await declare('q')
    await send('first')
    await client.ask(1, 'tx.select')
    client.take()
  })

  test('publish and acknowledge with the commit', async () => {
    await client.ask(1, 'basic.get', { queue: 'q' })
    client.send(1, 'basic.ack', { deliveryTag: 1 })
    await send('second')
    expect(await figures()).toMatchObject({ ready: 0, inFlight: 1 })
    expect((await client.ask(1, 'tx.commit'))?.name).toBe('tx.commit-ok')
    expect(await figures()).toMatchObject({ ready: 1, inFlight: 0 })
  })

  test('keep what they acknowledge when the client goes while they are committed', async () => {
    await client.ask(1, 'basic.get', { queue: 'q' })
    client.send(1, 'basic.ack', { deliveryTag: 1 })
    await send('second')
    bench.broker.held = []
    client.send(1, 'tx.commit')
    await settle()
    client.stream.destroy()
    await settle()
    expect(await figures()).toMatchObject({ ready: 1, inFlight: 1 })
    for (const stored of bench.broker.held) stored()
    await settle()
    expect(await figures()).toMatchObject({ ready: 1, inFlight: 0 })
  })

  test('do neither when they are rolled back', async () => {
    await client.ask(1, 'basic.get', { queue: 'q' })
    client.send(1, 'basic.ack', { deliveryTag: 1 })
    await send('second')
    expect((await client.ask(1, 'tx.rollback'))?.name).toBe('tx.rollback-ok')
    expect(await figures()).toMatchObject({ ready: 0, inFlight: 1 })
    await client.ask(1, 'basic.ack', { deliveryTag: 1 })
    await client.ask(1, 'tx.commit')
    expect(await figures()).toMatchObject({ ready: 0, inFlight: 0 })
  })

  test('begin the life of a message with the commit', async () => {
    const commit = vi.spyOn(bench.broker.committing, 'commit')
    await send('second', { expiration: '1000' })
    await (bench.clock as VirtualClock).advance(5_000)
    await client.ask(1, 'tx.commit')
    const nowMs = bench.clock.wallMs()
    expect(commit.mock.calls[0]?.[0].messages).toMatchObject([
      { message: { timestampMs: nowMs, expiresAtMs: nowMs + 1_000 } },
    ])
  })

  test('fail when a queue refuses', async () => {
    await client.ask(2, 'queue.declare', {
      queue: 'full',
      arguments: table({ 'x-max-length': long(0), 'x-overflow': text('reject-publish') }),
    })
    await send('m', {}, 'full')
    expect(await client.ask(1, 'tx.commit')).toMatchObject({
      name: 'channel.close',
      replyText: 'PRECONDITION_FAILED - partial tx completion',
    })
  })
})
