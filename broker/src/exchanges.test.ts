import { describe, expect, test } from 'vitest'
import { PlacedQueues } from './cluster/queue-definitions.ts'
import { followQueues } from './cluster/queue-directory.ts'
import { ExchangeTable } from './core/exchanges/exchange-table.ts'
import type { Binding, ExchangeSettings } from './core/exchanges/exchanges.ts'
import { DEFAULT_QUEUE_POLICY } from './core/queues/queue-policy.ts'
import { QueueTable } from './core/queues/queue-table.ts'
import type { KnownQueue } from './core/queues/queues.ts'
import { composeExchanges, goesWithQueue } from './exchanges.ts'
import { FakePlacement } from './testing/fake-placement.ts'
import { VirtualClock } from './testing/virtual-clock.ts'

const AUTO: ExchangeSettings = {
  type: 'direct',
  durable: true,
  autoDelete: true,
  internal: false,
  arguments: {},
}

/** Two brokers that follow one Placement Center. */
function bench() {
  const clock = new VirtualClock()
  const placement = new FakePlacement(clock)
  const errors: Error[] = []
  const join = (name: string) => {
    const changes = placement.join(name)
    const queues = new QueueTable()
    const table = new ExchangeTable(queues, { shardCount: 8 })
    followQueues(changes.metadata.resources, queues)
    const { exchanges, sweeper } = composeExchanges({
      ...changes,
      table,
      queues,
      routes: {
        changeRoutes: async (name, { added = [], removed = [] }) => {
          const queue = queues.get('default', name) as KnownQueue
          const left = (queue.routes ?? []).filter((text) => !removed.includes(text))
          queues.set({ ...queue, version: queue.version + 1, routes: [...left, ...added] })
        },
      },
      onError: (error) => errors.push(error),
    })
    return {
      table,
      queues,
      exchanges,
      sweeper,
      placement: changes.placement,
      definitions: new PlacedQueues(changes, goesWithQueue(table)),
    }
  }
  const [one, two] = [join('b1'), join('b2')]
  const done = async <T>(promise: Promise<T>): Promise<T> => {
    let isOver = false
    const end = (): void => {
      isOver = true
    }
    promise.then(end, end)
    while (!isOver) await clock.advance(5)
    return promise
  }
  const createQueue = (name: string) => {
    const content = { policy: DEFAULT_QUEUE_POLICY, bindings: [], dialects: {} }
    return done(one.definitions.put({ ...content, tenant: 'default', name }, 0))
  }
  const deleteQueue = async (name: string): Promise<void> => {
    const queue = one.queues.get('default', name)
    if (queue !== undefined) await done(one.definitions.remove(queue))
  }
  return { clock, placement, errors, one, two, done, createQueue, deleteQueue }
}

const toQueue = (source: string, name: string, routingKey = ''): Binding => ({
  source,
  destination: { kind: 'queue', name },
  routingKey,
  arguments: {},
})

describe('composeExchanges', () => {
  test('bindings of a queue with a lifetime are kept with it, and go with it', async () => {
    const { placement, one, done, createQueue } = bench()
    placement.own(0, 'b1')
    await createQueue('other')
    await done(one.exchanges.declare('x', { ...AUTO, autoDelete: false }))
    const lifetime = { exclusiveTo: 'b1/1/7', untilUnused: false, idleMs: undefined }
    const content = { policy: DEFAULT_QUEUE_POLICY, bindings: [], dialects: {}, lifetime }
    one.queues.set({ ...content, tenant: 'default', name: 'mine', id: 5, version: 1 })
    const before = placement.asked.length
    for (const key of ['red', 'blue', 'red']) {
      await done(one.exchanges.bind(toQueue('x', 'mine', key)))
    }
    await done(one.exchanges.unbind(toQueue('x', 'mine', 'blue')))
    expect(placement.asked).toHaveLength(before)
    const queuesFor = (routingKey: string) => {
      const request = { exchange: 'x', routingKeys: [routingKey], headers: () => ({}) }
      return one.exchanges.route(request)?.queues.map(({ queue }) => queue)
    }
    expect([queuesFor('red'), queuesFor('blue')]).toEqual([['mine'], []])
    one.queues.remove('default', 'mine')
    expect(queuesFor('red')).toEqual([])
  })

  test('those who bind at once at two brokers do not fight', async () => {
    const { placement, one, two, done, createQueue } = bench()
    placement.own(0, 'b1')
    const names = Array.from({ length: 20 }, (_, at) => `q${at}`)
    for (const name of names) await createQueue(name)
    await done(one.exchanges.declare('x', AUTO))
    const before = placement.asked.length
    const binds = names.flatMap((name) => [
      one.exchanges.bind(toQueue('x', name, 'k')),
      two.exchanges.bind(toQueue('x', name, 'k')),
    ])
    await done(Promise.all(binds))
    expect(placement.asked.length - before).toBe(2 * names.length)
    for (const { exchanges } of [one, two]) {
      expect(exchanges.bindings()).toHaveLength(names.length)
      const request = { exchange: 'x', routingKeys: ['k'], headers: () => ({}) }
      expect(exchanges.route(request)?.queues).toHaveLength(names.length)
    }
  })

  test('a queue takes its bindings along in the same change, and what lives by them', async () => {
    const { placement, two, done, createQueue, deleteQueue } = bench()
    placement.own(0, 'b1')
    for (const name of ['q', 'r']) await createQueue(name)
    await done(two.exchanges.declare('x', AUTO))
    await done(two.exchanges.bind(toQueue('x', 'q', '1')))
    await done(two.exchanges.bind(toQueue('x', 'q', '2')))
    await done(two.exchanges.bind(toQueue('amq.fanout', 'r')))
    const before = placement.asked.length
    await deleteQueue('q')
    expect(placement.asked.length - before).toBe(1)
    expect(two.exchanges.get('x')).toBeUndefined()
    expect(two.exchanges.bindings()).toMatchObject([toQueue('amq.fanout', 'r')])
    expect(placement.names().filter((name) => name.startsWith('binding'))).toHaveLength(1)
  })

  test('what nobody took away is swept by the owner of the first shard', async () => {
    const { clock, placement, errors, one, two, done, createQueue, deleteQueue } = bench()
    placement.own(0, 'b2')
    for (const name of ['q', 'r']) await createQueue(name)
    await done(one.exchanges.declare('x', AUTO))
    await done(one.exchanges.declare('never bound', AUTO))
    await done(one.exchanges.bind(toQueue('x', 'r')))
    // Somebody binds while the queue is deleted.
    const bound = one.exchanges.bind(toQueue('x', 'q'))
    await deleteQueue('q')
    await done(bound)
    const kinds = (): string[] =>
      placement.names().filter((name) => /^(binding|exchange)/.test(name))
    expect(kinds()).toHaveLength(4)
    one.sweeper.start()
    await clock.advance(400_000)
    expect(kinds()).toHaveLength(4)
    two.sweeper.start()
    await clock.advance(400_000)
    expect(kinds()).toHaveLength(3)
    // The last binding of an exchange goes with a queue that had it with itself.
    const { id: sourceId = 0 } = one.table.get('default', 'x') ?? {}
    const binding = { ...toQueue('x', 'reply'), sourceId, destinationId: 0 }
    for (const { table } of [one, two]) table.setQueueBindings('reply', [binding])
    await done(one.exchanges.unbind(toQueue('x', 'r')))
    expect(kinds()).toEqual(['exchange never bound', 'exchange x'])
    for (const { table } of [one, two]) table.forget('reply')
    // A broker that wakes from a pause lets queues expire which are in use at their next owners.
    two.placement.leaseValid = false
    await clock.advance(2_000)
    expect(kinds()).toContain('exchange x')
    two.placement.leaseValid = true
    await clock.advance(2_000)
    expect(kinds()).toEqual(['exchange never bound'])
    for (const { sweeper } of [one, two]) sweeper.stop()
    expect(errors).toEqual([])
  })
})
