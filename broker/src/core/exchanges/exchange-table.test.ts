import { describe, expect, test } from 'vitest'
import { DEFAULT_QUEUE_POLICY } from '../queues/queue-policy.ts'
import { QueueTable } from '../queues/queue-table.ts'
import { ExchangeTable, type KnownBinding, type KnownExchange } from './exchange-table.ts'
import type { Arguments, RoutingRequest } from './exchanges.ts'

const TENANT = 'default'

function bench() {
  const queues = new QueueTable()
  const table = new ExchangeTable(queues, { shardCount: 8 })
  let newest = 0
  const queue = (name: string, tenant = TENANT): number => {
    const id = ++newest
    const fresh = { id, version: id, policy: DEFAULT_QUEUE_POLICY, bindings: [], dialects: {} }
    queues.set({ ...fresh, tenant, name })
    return id
  }
  const exchange = (name: string, type: string, more: Partial<KnownExchange> = {}): void => {
    const id = ++newest
    const settings = { durable: true, autoDelete: false, internal: false, arguments: {} }
    table.set({ tenant: TENANT, name, type, id, version: id, ...settings, ...more })
  }
  const bind = (source: string, to: string, more: Partial<KnownBinding> = {}): string => {
    const told = `b${++newest}`
    const tenant = to.startsWith('t:') ? 't' : TENANT
    table.setBinding(tenant, told, bindingTo(source, to.replace('t:', ''), more))
    return told
  }
  const reached = (exchange: string, routingKey: string, headers: Arguments = {}) => {
    const request = { exchange, routingKeys: [routingKey], headers: () => headers }
    return table
      .route(TENANT, request)
      ?.queues.map(({ queue: key }) => key)
      .sort()
  }
  return { queues, table, queue, exchange, bind, reached }
}

/** `>x` is the exchange x. */
function bindingTo(source: string, to: string, more: Partial<KnownBinding> = {}): KnownBinding {
  const destination = to.startsWith('>')
    ? { kind: 'exchange' as const, name: to.slice(1) }
    : { kind: 'queue' as const, name: to }
  const ids = { sourceId: 0, destinationId: 0 }
  return { source, destination, ...ids, routingKey: '', arguments: {}, ...more }
}

describe('ExchangeTable', () => {
  test('every tenant has the exchanges that are always there, each for itself', () => {
    const { table, queue, bind } = bench()
    expect(
      table
        .list('t')
        .map(({ name, type }) => `${name} ${type}`)
        .sort(),
    ).toEqual([
      'amq.direct direct',
      'amq.fanout fanout',
      'amq.headers headers',
      'amq.match headers',
      'amq.rabbitmq.trace topic',
      'amq.topic topic',
    ])
    queue('q', 't')
    bind('amq.fanout', 't:q')
    const request = { exchange: 'amq.fanout', routingKeys: ['k'], headers: () => ({}) }
    expect(table.route('t', request)?.queues.map(({ queue: key }) => key)).toEqual(['t\0q'])
    expect(table.route(TENANT, request)?.queues).toEqual([])
    expect(table.route(TENANT, { ...request, exchange: 'none' })).toBeUndefined()
  })

  test('the default exchange finds a queue by its name', () => {
    const { queue, queues, reached } = bench()
    queue('q')
    expect(reached('', 'q')).toEqual(['q'])
    queues.remove(TENANT, 'q')
    expect(reached('', 'q')).toEqual([])
  })

  test('circles end, and a queue that is reached twice is there once', () => {
    const { exchange, queue, bind, reached } = bench()
    for (const name of ['a', 'b', 'c']) exchange(name, 'fanout')
    queue('q')
    for (const [source, to] of [
      ['a', '>b'],
      ['b', '>c'],
      ['c', '>a'],
      ['a', '>a'],
    ] as const) {
      bind(source, to)
    }
    for (const source of ['a', 'b', 'c']) bind(source, 'q')
    for (const source of ['a', 'b', 'c']) expect(reached(source, 'k')).toEqual(['q'])
  })

  test('the alternate exchange gets what no binding matches, also by a circle', () => {
    const { exchange, queue, bind, reached } = bench()
    exchange('a', 'direct', { arguments: { 'alternate-exchange': 'b' } })
    queue('q')
    queue('rest')
    bind('a', 'q', { routingKey: 'k' })
    expect(reached('a', 'other')).toEqual([])
    exchange('b', 'fanout', { arguments: { 'alternate-exchange': 'a' } })
    expect(reached('a', 'other')).toEqual([])
    bind('b', 'rest')
    expect(reached('a', 'other')).toEqual(['rest'])
    expect(reached('a', 'k')).toEqual(['q'])
  })

  test('a binding is for this very queue and this very exchange', () => {
    const { queues, table, exchange, queue, bind, reached } = bench()
    exchange('x', 'fanout')
    const sourceId = table.get(TENANT, 'x')?.id ?? 0
    const destinationId = queue('q')
    const told = bind('x', 'q', { sourceId, destinationId })
    expect(reached('x', 'k')).toEqual(['q'])
    queues.remove(TENANT, 'q')
    expect(reached('x', 'k')).toEqual([])
    queue('q')
    expect(reached('x', 'k')).toEqual([])
    expect([...table.bindings(TENANT)]).toEqual([])
    const later = bindingTo('x', 'q', { sourceId, destinationId: queues.get(TENANT, 'q')?.id ?? 0 })
    expect(table.isCurrent(TENANT, later)).toBe(true)
    table.setBinding(TENANT, told, later)
    expect(reached('x', 'k')).toEqual(['q'])
    table.remove(TENANT, 'x')
    expect(reached('x', 'k')).toBeUndefined()
    exchange('x', 'fanout')
    expect(reached('x', 'k')).toEqual([])
    expect(table.isCurrent(TENANT, later)).toBe(false)
  })

  test('news may come in any order', () => {
    const { table, exchange, queue, bind, reached } = bench()
    const told = bind('x', 'q')
    bind('y', '>x')
    exchange('y', 'fanout')
    expect(reached('y', 'k')).toEqual([])
    exchange('x', 'fanout')
    expect(reached('y', 'k')).toEqual([])
    queue('q')
    expect(reached('y', 'k')).toEqual(['q'])
    table.removeBinding(TENANT, told)
    expect(reached('y', 'k')).toEqual([])
  })

  test('a change forgets the routes that it is on, and no others', () => {
    const { table, exchange, queue, bind } = bench()
    for (const name of ['a', 'b', 'c']) exchange(name, 'fanout')
    for (const name of ['q', 'r']) queue(name)
    bind('a', '>b')
    bind('b', 'q')
    bind('c', 'q')
    const routeOf = (name: string) =>
      table.route(TENANT, { exchange: name, routingKeys: ['k'], headers: () => ({}) })
    const [a, c] = [routeOf('a'), routeOf('c')]
    expect([routeOf('a'), routeOf('c')]).toEqual([a, c])
    bind('b', 'r')
    expect(routeOf('c')).toBe(c)
    expect(routeOf('a')?.queues).toHaveLength(2)
  })

  test('a route by headers is found anew for each message', () => {
    const { exchange, queue, bind, reached } = bench()
    exchange('a', 'fanout')
    queue('q')
    bind('a', '>amq.match')
    bind('amq.match', 'q', { arguments: { x: 1 } })
    expect(reached('a', 'k', { x: 1 })).toEqual(['q'])
    expect(reached('a', 'k', { x: 2 })).toEqual([])
    expect(reached('a', 'k', { x: 1 })).toEqual(['q'])
  })

  test('several routing keys reach each queue once', () => {
    const { table, queue, bind } = bench()
    for (const name of ['q', 'r']) queue(name)
    for (const routingKey of ['1', '2']) bind('amq.direct', 'q', { routingKey })
    bind('amq.direct', 'r', { routingKey: '2' })
    const request = { exchange: 'amq.direct', routingKeys: ['1', '2', '3'], headers: () => ({}) }
    const found = table.route(TENANT, request)
    expect(found?.queues.map(({ queue: key }) => key)).toEqual(['q', 'r'])
  })

  test('bindings that a queue has with itself are replaced, and go with it', () => {
    const { table, queue, reached } = bench()
    queue('q')
    const keyed = (routingKey: string) => bindingTo('amq.direct', 'q', { routingKey })
    table.setQueueBindings('q', [keyed('1'), keyed('2')])
    expect([reached('amq.direct', '1'), reached('amq.direct', '2')]).toEqual([['q'], ['q']])
    table.setQueueBindings('q', [keyed('2')])
    expect([reached('amq.direct', '1'), reached('amq.direct', '2')]).toEqual([[], ['q']])
    table.forget('q')
    expect(reached('amq.direct', '2')).toEqual([])
    expect(table.countOf(TENANT, 'amq.direct')).toBe(0)
  })

  test('amq.topic is the address space of its tenant, with . and / swapped', () => {
    const { table, exchange, queue, bind } = bench()
    exchange('a', 'fanout')
    queue('q')
    let changes = 0
    table.observe(() => changes++)
    bind('a', '>amq.topic')
    expect(changes).toBe(0)
    const routeOf = (routingKey: string, tenant = TENANT) => {
      const request: RoutingRequest = {
        exchange: tenant === TENANT ? 'a' : 'amq.topic',
        routingKeys: [routingKey],
        headers: () => ({}),
      }
      return table.route(tenant, request)?.addresses
    }
    expect(routeOf('x.y/z')).toEqual(['x/y.z'])
    for (const none of ['', '$SYS.a', 'a.+', 'a.#', 'a\0b']) expect(routeOf(none)).toEqual([])
    expect(routeOf('x.y', 't')).toEqual(['$tenants/t/x/y'])
    const told = bind('amq.topic', 'q', { routingKey: 'x.#.z' })
    expect(changes).toBe(1)
    expect(table.match('x/1.5/z').map(({ queue: key }) => key)).toEqual(['q'])
    expect(table.match('x/y')).toEqual([])
    table.removeBinding(TENANT, told)
    expect(table.match('x/y/z')).toEqual([])
    bind('amq.topic', 'q', { routingKey: '#' })
    expect(table.match('$SYS/a')).toEqual([])
  })

  test('what comes by a delayed exchange waits for as long as its header says', () => {
    const { table, exchange, queue, bind } = bench()
    exchange('d', 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } })
    for (const name of ['q', 'r']) queue(name)
    bind('d', 'q', { routingKey: 'k' })
    bind('d', '>amq.topic', { routingKey: 'k' })
    bind('amq.topic', 'r', { routingKey: 'k' })
    const routeOf = (headers: Arguments) =>
      table.route(TENANT, { exchange: 'd', routingKeys: ['k'], headers: () => headers })
    expect(routeOf({ 'x-delay': 50 })).toMatchObject({
      queues: [{ queue: 'q', delayMs: 50 }],
      addresses: [],
      delayedAddresses: [{ address: 'k', delayMs: 50 }],
    })
    expect(routeOf({ 'x-delay': '50' })).toEqual(routeOf({ 'x-delay': 50 }))
    expect(routeOf({ 'x-delay': 'soon' })).toEqual(routeOf({}))
    expect(routeOf({ 'x-delay': -1 })?.queues.map(({ delayMs }) => delayMs)).toEqual([
      undefined,
      undefined,
    ])
    expect(routeOf({})?.addresses).toEqual(['k'])
  })
})
