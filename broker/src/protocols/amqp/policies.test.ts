import { describe, expect, test, vi } from 'vitest'
import { ExchangeTable } from '../../core/exchanges/exchange-table.ts'
import { DEFAULT_QUEUE_POLICY } from '../../core/queues/queue-policy.ts'
import { QueueTable } from '../../core/queues/queue-table.ts'
import type { KnownQueue } from '../../core/queues/queues.ts'
import { long, text } from './codec/field-table.ts'
import type { Table } from './packets.ts'
import { Policies, type StoredPolicy } from './policies.ts'
import { policyOf, type QueueType, withType } from './queue-arguments.ts'
import { storedSettings, timeoutOf } from './queues.ts'
import { type FederationDeps, federationLinks } from './shovel/federation.ts'

function bench() {
  const policies = new Policies()
  const queues = new QueueTable(policies.policyOf)
  const exchanges = new ExchangeTable(queues, { shardCount: 8 }, policies.alternateOf)
  const put = (name: string, more: Partial<StoredPolicy>, isOperators = false): void => {
    const usual = { pattern: '.*', applyTo: 'all', priority: 0, definition: {} }
    policies.set({ ...usual, ...more, tenant: 'default', name, isOperators })
    queues.refresh('default', policies.takeTouched('default'))
    exchanges.refreshAlternates('default')
  }
  const declare = (name: string, given: Table = new Map(), type: QueueType = 'classic'): void => {
    const all = withType(given, type)
    const policy = { ...DEFAULT_QUEUE_POLICY, ...policyOf(all, type) }
    const dialects = storedSettings({ durable: true, type, arguments: all })
    queues.set({ tenant: 'default', name, id: 1, version: 1, policy, bindings: [], dialects })
  }
  const obeyed = (name: string) => queues.definitionOf(name)?.policy
  return { policies, queues, exchanges, put, declare, obeyed }
}

describe('Policies', () => {
  test('a change is tried on the queues that its old or new pattern matches, and no others', () => {
    const { policies, put, declare, obeyed } = bench()
    const names = ['old', 'new', 'other']
    for (const name of names) declare(name)
    put('p', { pattern: 'old', definition: { 'max-length': 1 } })
    const tried = vi.spyOn(policies, 'matchingQueue')
    put('p', { pattern: 'new', definition: { 'max-length': 1 } })
    expect(names.map((name) => obeyed(name)?.lengthMax)).toEqual([undefined, 1, undefined])
    expect(tried).toHaveBeenCalledTimes(2)
  })

  test('federation tries only queues that may have upstreams, and once for all of these', () => {
    const { policies, queues, put, declare } = bench()
    for (const name of ['far', 'far.not', 'near']) declare(name)
    const definition = { 'federation-upstream-set': 'all' }
    put('exchanges', { applyTo: 'exchanges', definition })
    put('queues', { pattern: '^far', definition })
    put('wins', { pattern: 'not', priority: 1 })
    const upstreams = ['a', 'b'].map((name) => ({
      tenant: 'default',
      name,
      version: 1,
      definition: { uri: 'amqp://there' },
    }))
    const tried = vi.spyOn(policies, 'matchingQueue')
    const links = federationLinks({
      policies,
      parameters: (kind: string) => (kind === 'federation-upstream' ? upstreams : []),
      queues: { list: () => [...queues.list('default')] },
      exchanges: { list: () => [] },
    } as unknown as FederationDeps)
    expect(links.map(({ federated }) => `${federated.upstream} ${federated.name}`)).toEqual([
      'a far',
      'b far',
    ])
    expect(tried).toHaveBeenCalledTimes(2)
  })

  test('arguments win, and of limits the lowest counts', () => {
    const { put, declare, obeyed } = bench()
    declare(
      'own',
      new Map([
        ['x-max-length', long(10)],
        ['x-overflow', text('reject-publish')],
      ]),
    )
    declare('wide', new Map([['x-max-length', long(900)]]))
    declare('none')
    put('p', { definition: { 'max-length': 500, overflow: 'reject-publish-dlx' } })
    expect(obeyed('own')).toMatchObject({ lengthMax: 10, overflow: 'reject' })
    expect(obeyed('wide')).toMatchObject({ lengthMax: 500, overflow: 'dead-letter' })
    expect(obeyed('none')).toMatchObject({ lengthMax: 500, overflow: 'dead-letter' })
    put('op', { definition: { 'max-length': 300, 'message-ttl': 7 } }, true)
    expect(obeyed('wide')).toMatchObject({ lengthMax: 300, retentionMs: 7 })
    expect(obeyed('own')).toMatchObject({ lengthMax: 10, retentionMs: 7 })
  })

  test('a queue can expire by a policy, and have its consumers watched', () => {
    const { policies, queues, put, declare, obeyed } = bench()
    declare('q')
    put('p', { definition: { expires: 60_000, 'consumer-timeout': 5_000 } })
    expect(obeyed('q')?.idleMs).toBe(60_000)
    const queue = queues.get('default', 'q')
    if (queue === undefined) throw new Error('it was declared')
    expect(timeoutOf(queue, (one) => policies.matchingQueue(one).definition)).toBe(5_000)
  })

  test.each(['ab', 'ba'])('the first name wins among equals that arrive as %s', (names) => {
    const { put, declare, obeyed } = bench()
    declare('q')
    for (const name of names) put(name, { definition: { 'max-length': name === 'a' ? 1 : 2 } })
    expect(obeyed('q')?.lengthMax).toBe(1)
  })

  test('the policy with the highest priority counts alone, for names and types that it is about', () => {
    const { policies, queues, put, declare, obeyed } = bench()
    declare('orders.new')
    declare('orders.safe', new Map(), 'quorum')
    put('low', { definition: { 'max-length': 1, 'message-ttl': 1 } })
    put('high', { pattern: '^orders', priority: 5, definition: { 'max-length': 2 } })
    expect(obeyed('orders.new')).toMatchObject({ lengthMax: 2, retentionMs: undefined })
    put('quorum', { applyTo: 'quorum_queues', priority: 9, definition: { 'delivery-limit': 50 } })
    expect(obeyed('orders.safe')).toMatchObject({ deliveriesMax: 51, lengthMax: undefined })
    expect(obeyed('orders.new')).toMatchObject({ lengthMax: 2 })
    for (const name of ['low', 'high', 'quorum']) {
      policies.remove({ tenant: 'default', name, isOperators: false })
    }
    queues.refresh('default', policies.takeTouched('default'))
    expect(obeyed('orders.safe')).toMatchObject({ deliveriesMax: 21 })
    expect(obeyed('orders.new')).toMatchObject({ lengthMax: undefined })
  })

  test('what another protocol gave its queue counts as said, and the definition itself stays', () => {
    const { queues, put, obeyed } = bench()
    const policy = { ...DEFAULT_QUEUE_POLICY, retentionMs: 50, overflow: 'reject' } as const
    const queue: KnownQueue = {
      tenant: 'default',
      name: 'sqs',
      id: 1,
      version: 1,
      policy,
      bindings: [],
      dialects: {},
    }
    queues.set(queue)
    const changed: string[] = []
    queues.observe((key) => changed.push(key))
    put('p', { definition: { 'message-ttl': 60, 'max-length': 5, overflow: 'drop-head' } })
    expect(obeyed('sqs')).toEqual({ ...policy, lengthMax: 5 })
    expect(queues.get('default', 'sqs')?.policy).toEqual(policy)
    expect(changed).toEqual(['sqs'])
  })

  test('an exchange gets an alternate one, unless it has its own', () => {
    const { policies, exchanges, put, declare } = bench()
    const usual = { durable: true, autoDelete: false, internal: false, tenant: 'default' }
    const add = (name: string, type: string, given = {}): void =>
      exchanges.set({ ...usual, name, type, id: 1, version: 1, arguments: given })
    declare('lost')
    add('unrouted', 'fanout')
    add('orders', 'direct')
    const destination = { kind: 'queue', name: 'lost' } as const
    const binding = { source: 'unrouted', destination, routingKey: '', arguments: {} }
    exchanges.setBinding('default', 'b', { ...binding, sourceId: 0, destinationId: 0 })
    const reached = (exchange: string) => {
      const asked = { exchange, routingKeys: ['k'], headers: () => ({}) }
      return exchanges.route('default', asked)?.queues.map(({ queue }) => queue)
    }
    expect(reached('orders')).toEqual([])
    put('p', { pattern: '^(orders|amq.direct)$', definition: { 'alternate-exchange': 'unrouted' } })
    expect(reached('orders')).toEqual(['lost'])
    expect(reached('amq.direct')).toEqual(['lost'])
    add('own', 'direct', { 'alternate-exchange': 'nowhere' })
    put('p', { definition: { 'alternate-exchange': 'unrouted' } })
    expect(reached('own')).toEqual([])
    policies.remove({ tenant: 'default', name: 'p', isOperators: false })
    exchanges.refreshAlternates('default')
    expect(reached('orders')).toEqual([])
  })
})

test("a policy lowers the delivery limit of another protocol's queue, and gives it none", () => {
  const { queues, put, obeyed } = bench()
  const made = { jms: { deliveriesMax: 10 }, endless: {} }
  for (const [name, own] of Object.entries(made)) {
    const policy = { ...DEFAULT_QUEUE_POLICY, ...own }
    queues.set({ tenant: 'default', name, id: 1, version: 1, policy, bindings: [], dialects: {} })
  }
  put('p', { definition: { 'delivery-limit': 3 } })
  expect(obeyed('jms')).toMatchObject({ deliveriesMax: 4 })
  expect(obeyed('endless')).toMatchObject({ deliveriesMax: undefined })
})

test.each([
  [-1, 3, 4],
  [3, -1, 4],
  [-1, -1, undefined],
])('delivery limits of %i and %i allow %s deliveries', (own, operators, deliveries) => {
  const { put, declare, obeyed } = bench()
  declare('q', new Map(), 'quorum')
  put('p', { definition: { 'delivery-limit': own } })
  put('op', { definition: { 'delivery-limit': operators } }, true)
  expect(obeyed('q')?.deliveriesMax).toBe(deliveries)
})
