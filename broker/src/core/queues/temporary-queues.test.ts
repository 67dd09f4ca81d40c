import { createMemoryStorage, type StorageAdapter } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test } from 'vitest'
import { ConsumerProbe, sendTo } from '../../testing/consumer-probe.ts'
import { CoreCluster, type CoreNode, messageTo } from '../../testing/core-cluster.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { shardOf } from '../shard-hash.ts'
import type { QueueLifetime } from './queues.ts'

const SHARDS = 8
const UNUSED: QueueLifetime = { exclusiveTo: undefined, untilUnused: true, idleMs: undefined }
const FOREVER: QueueLifetime = { ...UNUSED, untilUnused: false }

let storage: StorageAdapter
let cluster: CoreCluster
let a: CoreNode
let b: CoreNode

beforeEach(async () => {
  storage = createMemoryStorage()
  cluster = new CoreCluster(storage, SHARDS)
  a = cluster.join('a')
  b = cluster.join('b')
  await cluster.ownAll((shard) => (shard % 2 === 0 ? 'a' : 'b'))
})

const shardOfQueue = (name: string) => shardOf('queue', name, SHARDS)

function nameAt(node: string): string {
  for (let i = 0; ; i++) {
    if (cluster.ownerOf(shardOfQueue(`q${i}`))?.node === node) return `q${i}`
  }
}

const isThere = (name: string) => b.queues.client.get(name) !== undefined

/** Whatever is left of such queues on the shard. */
async function leftOf(name: string): Promise<string[]> {
  const shard = shardOfQueue(name)
  const keys = await storage.scan({ shard, from: 'temporary', to: 'temporarz', limit: 100 })
  const logs = await storage.logs(shard)
  return [...keys.map(({ key }) => key), ...logs.map(({ log }) => log)].filter((each) =>
    each.startsWith('temporary'),
  )
}

describe.each(['a', 'b'])('a queue with a lifetime at %s', (owner) => {
  test('is made without the metadata, and used as any other', async () => {
    const name = nameAt(owner)
    const policy = { lengthMax: 2 }
    const dialects = { amqp: { durable: 'no' } }
    const change = { lifetime: FOREVER, policy, dialects, bindings: ['news/+'] }
    const { queue, existed } = await a.queues.client.create(name, change)
    expect(existed).toBe(false)
    expect(queue).toMatchObject({ name, lifetime: FOREVER, dialects, policy })
    expect(b.queues.client.get(name)).toEqual(queue)
    expect(b.queues.client.list()).toEqual([queue])
    expect(await b.queues.client.create(name, { lifetime: UNUSED })).toEqual({
      queue,
      existed: true,
    })
    expect(await b.queues.client.create(name, {})).toEqual({ queue, existed: true })
    await expect(a.queues.client.change(name, () => ({}))).rejects.toMatchObject({
      code: 'REFUSED',
    })
    const probe = await ConsumerProbe.open(b, { queue: name, credit: 5 })
    await sendTo(a, name, '1')
    await b.messaging.publishAndWait(messageTo('news/today', '2'))
    await settle()
    expect(probe.values).toEqual(['1', '2'])
    expect(await b.queues.client.delete(name)).toBe(true)
    expect(await b.queues.client.delete(name)).toBe(false)
    expect(probe.end).toBe('deleted')
    expect(isThere(name)).toBe(false)
    expect(await leftOf(name)).toEqual([])
  })

  test('is there with its messages when the shard has moved', async () => {
    const name = nameAt(owner)
    const { queue } = await a.queues.client.create(name, { lifetime: FOREVER })
    await sendTo(a, name, '1')
    await cluster.own(shardOfQueue(name), owner === 'a' ? 'b' : 'a')
    await settle()
    expect(b.queues.client.get(name)).toEqual(queue)
    const probe = await ConsumerProbe.open(b, { queue: name, credit: 5 })
    await settle()
    expect(probe.values).toEqual(['1'])
  })

  test('goes with its last consumer, and not before there was one', async () => {
    const name = nameAt(owner)
    await a.queues.client.create(name, { lifetime: UNUSED })
    const taking = await ConsumerProbe.open(a, { queue: name, isHidden: true })
    taking.consumer.close()
    await cluster.clock.advance(60_000)
    expect(isThere(name)).toBe(true)
    const first = await ConsumerProbe.open(a, { queue: name, credit: 1 })
    const second = await ConsumerProbe.open(b, { queue: name, credit: 1 })
    await sendTo(a, name, '1', '2', '3')
    await first.consumer.cancel()
    expect(isThere(name)).toBe(true)
    await second.consumer.cancel()
    await settle()
    expect(isThere(name)).toBe(false)
    expect([first.end, second.end]).toEqual([undefined, undefined])
    expect(await leftOf(name)).toEqual([])
  })

  test('keeps its consumers when the shard moves, and goes when they went meanwhile', async () => {
    const name = nameAt(owner)
    const shard = shardOfQueue(name)
    await a.queues.client.create(name, { lifetime: UNUSED })
    const probe = await ConsumerProbe.open(a, { queue: name, credit: 1 })
    await cluster.own(shard, owner)
    await cluster.clock.advance(60_000)
    expect(isThere(name)).toBe(true)
    await cluster.disown(shard)
    for (const { hosted } of [a, b]) hosted.remove(shard)
    probe.consumer.close()
    await settle()
    await cluster.own(shard, owner)
    await cluster.clock.advance(60_000)
    expect(isThere(name)).toBe(false)
  })

  test('waits at its next owner for a consumer that comes after another has gone', async () => {
    const name = nameAt(owner)
    const shard = shardOfQueue(name)
    await a.queues.client.create(name, { lifetime: UNUSED })
    const staying = await ConsumerProbe.open(a, { queue: name, credit: 1 })
    const leaving = await ConsumerProbe.open(b, { queue: name })
    await cluster.cut('a', 'b')
    await cluster.handOver(shard, 'b')
    await leaving.consumer.cancel()
    await cluster.cut('a', 'b', false)
    await sendTo(b, name, '1')
    await cluster.clock.advance(60_000)
    expect([staying.end, staying.values]).toEqual([undefined, ['1']])
  })

  test.each(['closed', 'killed'])('may wait a while for a consumer that was %s', async (how) => {
    const name = nameAt(owner)
    const c = cluster.join('c')
    await a.queues.client.create(name, { lifetime: { ...UNUSED, awaitsLost: true } })
    const lost = await ConsumerProbe.open(c, { queue: name })
    const other = await ConsumerProbe.open(b, { queue: name })
    if (how === 'closed') lost.consumer.close()
    else await cluster.kill('c')
    await settle()
    await other.consumer.cancel()
    await sendTo(a, name, '1')
    await cluster.clock.advance(25_000)
    const again = await ConsumerProbe.open(b, { queue: name, credit: 1 })
    await settle()
    expect(again.values).toEqual(['1'])
    again.consumer.close()
    await cluster.clock.advance(32_000)
    expect(isThere(name)).toBe(false)
  })

  test.each([
    ['cancelled', { awaitsLost: true }],
    ['closed', {}],
  ])('goes at once when its consumer is %s, with %o', async (how, more) => {
    const name = nameAt(owner)
    await a.queues.client.create(name, { lifetime: { ...UNUSED, ...more } })
    const { consumer } = await ConsumerProbe.open(b, { queue: name })
    if (how === 'cancelled') await consumer.cancel()
    consumer.close()
    await settle()
    expect(isThere(name)).toBe(false)
  })

  test('goes with the broker of its connection', async () => {
    const name = nameAt(owner)
    const c = cluster.join('c')
    const exclusiveTo = `c/${c.nodeEpoch}/7`
    await c.queues.client.create(name, { lifetime: { ...FOREVER, exclusiveTo } })
    await cluster.own(shardOfQueue(name), owner)
    await settle()
    expect(isThere(name)).toBe(true)
    await cluster.kill('c')
    await settle()
    expect(isThere(name)).toBe(false)
    expect(await leftOf(name)).toEqual([])
  })

  test('goes when nobody has used it for long', async () => {
    const name = nameAt(owner)
    const lifetime = { ...FOREVER, idleMs: 10_000 }
    await a.queues.client.create(name, { lifetime })
    await cluster.clock.advance(8_000)
    await b.queues.client.create(name, { lifetime })
    await cluster.clock.advance(8_000)
    const probe = await ConsumerProbe.open(a, { queue: name })
    await cluster.clock.advance(20_000)
    probe.consumer.close()
    await cluster.clock.advance(8_000)
    expect(isThere(name)).toBe(true)
    await cluster.clock.advance(4_000)
    expect(isThere(name)).toBe(false)
  })

  test('keeps routes to exchanges, which every broker knows', async () => {
    const name = nameAt(owner)
    await a.queues.client.create(name, { lifetime: FOREVER })
    const destination = { kind: 'queue', name } as const
    const binding = (routingKey: string) => ({
      source: 'amq.topic',
      destination,
      routingKey,
      arguments: {},
    })
    const keys = () =>
      b.exchanges
        .bindings()
        .map(({ routingKey }) => routingKey)
        .sort()
    const heard: string[] = []
    cluster.queueTable.observe((key) => heard.push(key))
    for (const key of ['1', '2', '2', '3']) await b.exchanges.bind(binding(key))
    await a.exchanges.unbind(binding('1'))
    expect(keys()).toEqual(['2', '3'])
    expect(heard).toEqual([name, name, name, name])
    await cluster.own(shardOfQueue(name), owner)
    expect(keys()).toEqual(['2', '3'])
  })

  test('gives way to one of the same name that stays', async () => {
    const name = nameAt(owner)
    await a.queues.client.create(name, {})
    const before = a.queues.client.get(name)
    expect(await b.queues.client.create(name, { lifetime: FOREVER })).toEqual({
      queue: before,
      existed: true,
    })
    const other = `${name}-other`
    await a.queues.client.create(other, { lifetime: FOREVER })
    const known = a.queues.client.get(other)
    if (known === undefined) throw new Error('it was made')
    // Both were made at once, at brokers that knew of none.
    cluster.queueTable.set({ ...known, id: 77, version: 77, lifetime: undefined })
    await settle()
    expect(a.queues.client.get(other)).toMatchObject({ id: 77, lifetime: undefined })
    expect(await leftOf(other)).toEqual([])
  })
})

test('thousands come and go, and leave nothing', async () => {
  const names = Array.from({ length: 2_000 }, (_, at) => `reply-${at}`)
  await Promise.all(names.map((name) => a.queues.client.create(name, { lifetime: UNUSED })))
  expect(b.queues.client.list()).toHaveLength(names.length)
  await Promise.all(names.slice(0, 500).map((name) => sendTo(a, name, 'x')))
  await Promise.all(names.map((name) => b.queues.client.delete(name)))
  await settle()
  expect(b.queues.client.list()).toEqual([])
  for (let shard = 0; shard < SHARDS; shard++) {
    const keys = await storage.scan({ shard, from: 'temporary', to: 'temporarz', limit: 100 })
    expect(keys).toEqual([])
    expect(await storage.logs(shard)).toEqual([])
  }
})

test('a queue goes with its last consumer, which is cancelled while the stream to the owner is broken', async () => {
  const name = nameAt('b')
  await a.queues.client.create(name, { lifetime: UNUSED })
  const { consumer } = await ConsumerProbe.open(a, { queue: name })
  await cluster.cut('a', 'b')
  void consumer.cancel()
  await cluster.cut('a', 'b', false)
  await cluster.clock.advance(60_000)
  expect(isThere(name)).toBe(false)
})

test('a consumer of a queue that has gone takes no messages of the next one of that name', async () => {
  const name = nameAt('b')
  await b.queues.client.create(name, { lifetime: UNUSED })
  cluster.delaysRequests = true
  cluster.latencyMs = (from) => (from === 'a' ? 50 : 0)
  const late = ConsumerProbe.open(a, { queue: name, credit: 1 }).catch((error: unknown) => error)
  await settle()
  void b.queues.client.delete(name)
  await settle()
  void b.queues.client.create(name, { lifetime: UNUSED })
  await cluster.clock.advance(1_000)
  expect(await late).toMatchObject({ code: 'NOT_FOUND' })
  await sendTo(b, name, '1')
  const next = await ConsumerProbe.open(b, { queue: name, credit: 1 })
  await cluster.clock.advance(1_000)
  expect(next.values).toEqual(['1'])
})

test('a binding that is left of the queue before does not stand in for that of the next one', async () => {
  const destination = { kind: 'queue', name: nameAt('b') } as const
  let added: readonly string[] = []
  for (let made = 0; made < 2; made++) {
    await a.queues.client.delete(destination.name)
    await a.queues.client.create(destination.name, { lifetime: UNUSED })
    // The owner gets the binding of the queue before late.
    await a.queues.client.changeRoutes(destination.name, { added })
    void a.exchanges.bind({ source: 'amq.topic', destination, routingKey: 't', arguments: {} })
    await cluster.clock.advance(100)
    added = a.queues.client.get(destination.name)?.routes ?? []
  }
  const request = { exchange: 'amq.topic', routingKeys: ['t'], headers: () => ({}) }
  expect(a.exchanges.route(request)?.queues).toHaveLength(1)
})
