// Dead letters that go through exchanges, from owners that come and go.

import { createMemoryStorage } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test } from 'vitest'
import { ConsumerProbe } from '../../testing/consumer-probe.ts'
import { CoreCluster, type CoreNode, TestClient, wanting } from '../../testing/core-cluster.ts'
import type { QueuePolicy } from '../queues/queue-policy.ts'
import type { Received } from '../queues/queue-requests.ts'
import { shardOf } from '../shard-hash.ts'
import { partitionOf } from '../topics/topic.ts'

let cluster: CoreCluster
let a: CoreNode
let b: CoreNode

beforeEach(async () => {
  cluster = new CoreCluster(createMemoryStorage(), 4)
  a = cluster.join('a')
  b = cluster.join('b')
  await cluster.ownAll((shard) => (shard % 2 === 0 ? 'a' : 'b'))
})

async function done<T>(promise: Promise<T>): Promise<T> {
  let isOver = false
  const end = (): void => {
    isOver = true
  }
  promise.then(end, end)
  while (!isOver) await cluster.clock.advance(5)
  return promise
}

const create = (name: string, policy: Partial<QueuePolicy> = {}) =>
  done(a.queues.client.create(name, { policy }))

async function exchange(name: string, type: string): Promise<void> {
  const settings = { type, durable: true, autoDelete: false, internal: false, arguments: {} }
  await done(a.exchanges.declare(name, settings))
}

const bind = (source: string, name: string, routingKey: string) =>
  done(
    a.exchanges.bind({
      source,
      destination: { kind: 'queue', name },
      routingKey,
      arguments: {},
    }),
  )

async function send(name: string, ...texts: readonly string[]): Promise<void> {
  const records = texts.map((text) => {
    const headers = [['address', Buffer.from('x/y')]] as const
    return { timestamp: cluster.clock.wallMs(), key: null, value: Buffer.from(text), headers }
  })
  await done(b.queues.client.ask(name, { kind: 'send', records }))
}

async function receive(name: string): Promise<readonly Received[]> {
  const usual = { max: 10, waitMs: 0, leaseMs: 60_000, attempt: undefined }
  const request = { kind: 'receive' as const, ...usual, wholeGroups: false, selector: undefined }
  const reply = await done(b.queues.client.ask(name, request))
  if (reply.kind !== 'received') throw new Error(reply.kind)
  return reply.messages
}

const valuesOf = (messages: readonly Received[]) =>
  messages.map(({ record }) => Buffer.from(record.value ?? '').toString())

async function reject(name: string): Promise<void> {
  const messages = await receive(name)
  const settlements = messages.map(({ receipt }) => ({
    receipt,
    action: { kind: 'reject' as const },
  }))
  await done(b.queues.client.ask(name, { kind: 'settle', settlements }))
}

async function figures(name: string): Promise<object> {
  const reply = await done(b.queues.client.ask(name, { kind: 'figures' }))
  return reply.kind === 'figures' ? reply.figures : {}
}

/** Makes as many names, each on a shard of its own. */
function namesApart(count: number): string[] {
  const names = new Map<number, string>()
  for (let at = 0; names.size < count; at++) {
    const shard = shardOf('queue', `q${at}`, cluster.shardCount)
    if (!names.has(shard)) names.set(shard, `q${at}`)
  }
  return [...names.values()]
}

describe('dead letters by an exchange', () => {
  test('go to every queue to which it leads, by their own key or by that of the queue', async () => {
    const [source = '', other = '', one = '', two = ''] = namesApart(4)
    await exchange('dlx', 'topic')
    await create(source, { deadLetterExchange: 'dlx' })
    await create(other, { deadLetterExchange: 'dlx', deadLetterRoutingKey: 'x.z' })
    for (const name of [one, two]) await create(name)
    await bind('dlx', one, 'x.*')
    await bind('dlx', two, 'x.y')
    await send(source, 'own')
    await send(other, 'given')
    for (const name of [source, other]) await reject(name)
    await cluster.clock.advance(50)
    expect(valuesOf(await receive(one))).toEqual(['own', 'given'])
    expect(valuesOf(await receive(two))).toEqual(['own'])
    for (const name of [source, other]) {
      expect(await figures(name)).toMatchObject({ ready: 0, inFlight: 0, bytes: 0 })
    }
  })

  test('come once to each queue, though one of them cannot be reached and the owner dies', async () => {
    const [source = '', one = '', two = ''] = namesApart(3)
    await exchange('dlx', 'fanout')
    await create(source, { deadLetterExchange: 'dlx' })
    for (const name of [one, two]) {
      await create(name)
      await bind('dlx', name, '')
    }
    await send(source, '1', '2', '3')
    const shard = shardOf('queue', two, cluster.shardCount)
    await cluster.disown(shard)
    await reject(source)
    await cluster.clock.advance(1_000)
    await cluster.own(shardOf('queue', source, cluster.shardCount), 'a')
    await cluster.own(shard, 'b')
    await cluster.clock.advance(40_000)
    expect(valuesOf(await receive(one))).toEqual(['1', '2', '3'])
    expect(valuesOf(await receive(two))).toEqual(['1', '2', '3'])
    expect(await figures(source)).toMatchObject({ ready: 0, inFlight: 0, bytes: 0 })
  })

  test('are dropped where it leads nowhere, or is not there', async () => {
    await exchange('dlx', 'direct')
    for (const [name, deadLetterExchange] of [
      ['bound to nothing', 'dlx'],
      ['without exchange', 'gone'],
    ] as const) {
      await create(name, { deadLetterExchange })
      await send(name, 'lost')
      await reject(name)
      await cluster.clock.advance(50)
      expect(await figures(name)).toMatchObject({ ready: 0, inFlight: 0, bytes: 0 })
    }
  })

  test('that expired do not come back to where they were; those that were refused do', async () => {
    await create('q', { deadLetterExchange: '', deadLetterRoutingKey: 'q', retentionMs: 2_000 })
    await send('q', 'm')
    for (let times = 0; times < 3; times++) {
      await reject('q')
      await cluster.clock.advance(50)
      expect(await figures('q')).toMatchObject({ ready: 1 })
    }
    await cluster.clock.advance(5_000)
    expect(await figures('q')).toMatchObject({ ready: 0, bytes: 0 })
  })

  test('by the address space reach subscribers and queues that are bound to it', async () => {
    const client = new TestClient()
    const options = { session: 's', cleanStart: true, expirySeconds: 0, window: 10 }
    const attached = await done(a.messaging.attach({ ...options, will: undefined }, client))
    attached.start()
    await done(attached.subscribe([wanting('dead/#')]))
    const routing = { deadLetterExchange: 'amq.topic', deadLetterRoutingKey: 'dead.q' }
    await create('q', routing)
    await done(a.queues.client.create('watcher', { bindings: ['dead/+'] }))
    await send('q', 'm')
    await reject('q')
    await cluster.clock.advance(50)
    expect(client.live).toEqual(['m'])
    const letters = await receive('watcher')
    expect(valuesOf(letters)).toEqual(['m'])
    expect(letters[0]?.record.headers.map(([name]) => name)).toContain('dead-letters')
  })
})

describe('dead letters for streams', () => {
  /** Makes a stream that is bound to `dlx`, and whose log is on the shard. */
  async function streamAt(shard: number): Promise<string> {
    const stream = { retentionMs: undefined, retentionBytes: undefined, segmentBytes: undefined }
    for (let at = 0; ; at++) {
      const name = `stream${shard}-${at}`
      await done(a.queues.client.create(name, { stream }))
      const topic = cluster.topics.get('default', name)
      if (topic === undefined || partitionOf(topic, 0, 4).shard !== shard) continue
      await bind('dlx', name, '')
      return name
    }
  }

  async function read(queue: string): Promise<readonly string[]> {
    const probe = await ConsumerProbe.open(b, { queue, credit: 9, from: { kind: 'first' } })
    await cluster.clock.advance(100)
    return probe.values
  }

  test.each([
    ['stays', 1],
    ['dies too', 2],
  ])('come once when the owner of their queue dies, and that of the stream %s', async (_, at) => {
    const source = namesApart(4).find((name) => shardOf('queue', name, 4) === 0) ?? ''
    await exchange('dlx', 'fanout')
    await create(source, { deadLetterExchange: 'dlx' })
    const [early, late] = [await streamAt(at), await streamAt(3)]
    await send(source, '1', '2')
    await cluster.disown(3)
    await reject(source)
    await cluster.clock.advance(100)
    expect(await read(early)).toEqual(['1'])
    await cluster.kill('a')
    for (const shard of [0, 2, 3]) await cluster.own(shard, 'b')
    await cluster.clock.advance(2_000)
    for (const name of [early, late]) expect(await read(name)).toEqual(['1', '2'])
  })

  test('all come from two queues with a lifetime that two shards made in one millisecond', async () => {
    await exchange('dlx', 'fanout')
    await create('keeper')
    await bind('dlx', 'keeper', '')
    const stream = await streamAt(1)
    const lifetime = { exclusiveTo: undefined, untilUnused: true, idleMs: undefined }
    const change = { lifetime, policy: { deadLetterExchange: 'dlx' } }
    const names = namesApart(2)
    await done(Promise.all(names.map((name) => a.queues.client.create(name, change))))
    await Promise.all(names.map((name) => send(name, name)))
    for (const name of names) await reject(name)
    await cluster.clock.advance(100)
    expect([await read(stream), valuesOf(await receive('keeper'))]).toEqual([names, names])
  })

  test('all come from a queue that has lost its data, and counts from the beginning', async () => {
    const source = namesApart(4).find((name) => shardOf('queue', name, 4) === 0) ?? ''
    await exchange('dlx', 'fanout')
    await create(source, { deadLetterExchange: 'dlx' })
    const keeper = namesApart(4).find((name) => name !== source) ?? ''
    await create(keeper)
    await bind('dlx', keeper, '')
    const stream = await streamAt(1)
    await send(source, 'before')
    await reject(source)
    await cluster.clock.advance(100)
    await cluster.storage.drop(0, cluster.ownerOf(0)?.epoch ?? 0)
    await cluster.own(0, 'a')
    await send(source, 'after')
    await reject(source)
    await cluster.clock.advance(100)
    expect(await read(stream)).toEqual(['before', 'after'])
    expect(valuesOf(await receive(keeper))).toEqual(['before', 'after'])
  })
})
