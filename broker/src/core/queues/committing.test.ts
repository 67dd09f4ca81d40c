// Long, and one idea: transactions over queues of several shards, whose owners come and go.

import { createMemoryStorage, StorageError } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { ConsumerProbe } from '../../testing/consumer-probe.ts'
import {
  CoreCluster,
  type CoreNode,
  messageTo,
  TestClient,
  wanting,
} from '../../testing/core-cluster.ts'
import { settle } from '../../testing/virtual-clock.ts'
import type { Routing } from '../exchanges/exchanges.ts'
import { neutral } from '../message-mappings.ts'
import { shardOf } from '../shard-hash.ts'
import { partitionOf } from '../topics/topic.ts'
import { encodePlan } from './commit-plan.ts'
import type { Received } from './queue-requests.ts'

const SHARDS = 4
const STREAM = { retentionMs: undefined, retentionBytes: undefined, segmentBytes: undefined }

let cluster: CoreCluster
let a: CoreNode
let b: CoreNode
/** On shards of a, of b and of c. */
let from: string
let one: string
let two: string

const shardOfQueue = (name: string) => shardOf('queue', name, SHARDS)

/** Gives a name for a further queue on the shard. */
function nameAt(shard: number): string {
  for (let at = 0; ; at++) if (shardOfQueue(`more${at}`) === shard) return `more${at}`
}

beforeEach(async () => {
  cluster = new CoreCluster(createMemoryStorage(), SHARDS)
  a = cluster.join('a')
  b = cluster.join('b')
  cluster.join('c')
  await cluster.ownAll((shard) => ['a', 'b', 'c', 'a'][shard] as string)
  ;[from, one, two] = ['a', 'b', 'c'].map((node) => {
    for (let at = 0; ; at++) {
      const name = `q${at}`
      if (cluster.ownerOf(shardOfQueue(name))?.node === node) return name
    }
  }) as [string, string, string]
  for (const name of [from, one]) await a.queues.client.create(name, {})
  await a.queues.client.create(two, { policy: { lengthMax: 2, overflow: 'reject' } })
})

/** Publishes each text to the queues, and acknowledges. */
function commit(
  settled: readonly Received[],
  routingKeys: readonly string[],
  ...texts: readonly string[]
) {
  const messages = texts.map((text) => ({
    message: messageTo('', text),
    routing: a.exchanges.route({ exchange: '', routingKeys, headers: () => ({}) }),
  }))
  const state: { outcome?: string } = {}
  const done = (outcome: string): void => {
    state.outcome = outcome
  }
  a.queues.committing
    .commit({
      messages: messages.flatMap(({ message, routing }) => (routing ? [{ message, routing }] : [])),
      settled: settled.map((message) => ({ message, action: { kind: 'acknowledge' } })),
    })
    .then(done, (error: Error) => done(error.message))
  return state
}

async function drain(node: CoreNode, name: string): Promise<readonly string[]> {
  const probe = await ConsumerProbe.open(node, { queue: name, credit: 100 })
  await settle()
  return probe.values
}

async function consumed(queue = from): Promise<ConsumerProbe> {
  const record = { timestamp: 1, key: null, value: Buffer.from('job'), headers: [] }
  await a.queues.client.ask(queue, { kind: 'send', records: [record] })
  const probe = await ConsumerProbe.open(a, { queue, credit: 1 })
  await settle()
  expect(probe.values).toEqual(['job'])
  return probe
}

async function figures(name: string): Promise<object> {
  const reply = await b.queues.client.ask(name, { kind: 'figures' })
  return reply.kind === 'figures' ? reply.figures : {}
}

describe('a transaction', () => {
  test('stores a repeated message once where the queue deduplicates', async () => {
    const policy = { deduplicationMs: 60_000, deduplicationBy: 'content' } as const
    await a.queues.client.create('once', { policy })
    commit([], ['once'], '1', '1', '2')
    await cluster.clock.advance(100)
    commit([], ['once', one], '2', '3')
    await cluster.clock.advance(100)
    expect(await drain(a, 'once')).toEqual(['1', '2', '3'])
    expect(await drain(a, one)).toEqual(['2', '3'])
  })

  test('publishes to all queues, in order, and settles', async () => {
    const { messages } = await consumed()
    const state = commit(messages, [one, two], '1', '2')
    await cluster.clock.advance(100)
    expect(state.outcome).toBe('accepted')
    expect(await figures(from)).toMatchObject({ ready: 0, inFlight: 0 })
    expect([await drain(a, one), await drain(a, two)]).toEqual([
      ['1', '2'],
      ['1', '2'],
    ])
  })

  test('is committed though the queue in which it settles was deleted', async () => {
    const { messages } = await consumed()
    await a.queues.client.delete(from)
    const state = commit(messages, [])
    await cluster.clock.advance(100)
    expect(state.outcome).toBe('accepted')
  })

  test('does nothing anywhere when a queue has no room for all of it', async () => {
    const { messages } = await consumed()
    const state = commit(messages, [one, two], '1', '2', '3')
    await cluster.clock.advance(100)
    expect(state.outcome).toBe('refused')
    expect(await figures(from)).toMatchObject({ inFlight: 1 })
    for (const name of [one, two]) expect(await figures(name)).toMatchObject({ ready: 0 })
  })

  test('that is refused leaves no room reserved in other queues', async () => {
    await a.queues.client.change(one, () => ({ policy: { lengthMax: 3 } }))
    const refused = commit([], [one, two], '1', '2', '3')
    await cluster.clock.advance(100)
    const next = commit([], [one], '4')
    await cluster.clock.advance(100)
    expect([refused.outcome, next.outcome]).toEqual(['refused', 'accepted'])
  })

  test('that is repeated after it has filled a queue is not refused, and stores nothing more', async () => {
    const record = { timestamp: 1, key: null, value: Buffer.from('1'), headers: [] }
    const sends = [{ queue: two, records: [record, record], isLimited: true }]
    const request = {
      kind: 'commit',
      id: 't',
      plan: encodePlan({ sends, settlements: [], published: [] }),
    } as const
    for (const _ of [1, 2])
      expect(await a.queues.client.ask(one, request)).toMatchObject({ existed: true })
    expect(await drain(a, two)).toEqual(['1', '1'])
  })

  test('of 20 MiB for each of two queues is finished by the next owner; one that cannot be stored does nothing', async () => {
    const large = 'x'.repeat(10 * 1024 * 1024)
    const refused = commit([], [one, from], large, large, large, large)
    await cluster.disown(shardOfQueue(from))
    commit([], [one, from], large, large)
    await cluster.clock.advance(100)
    await cluster.kill('a')
    await cluster.kill('b')
    for (const name of [one, from]) await cluster.own(shardOfQueue(name), 'c')
    await cluster.clock.advance(40_000)
    b = cluster.nodes.get('c') as CoreNode
    expect(refused.outcome).toBe('too-large')
    for (const name of [one, from]) expect(await figures(name)).toMatchObject({ ready: 2 })
  })

  test('has the room that it was promised, though the broker that sees to it dies', async () => {
    const { messages } = await consumed()
    const more = Array.from({ length: 100 }, (_, at) => `more${at}`)
    const late = more.find((name) => shardOfQueue(name) === 3) as string
    await a.queues.client.create(late, {})
    await cluster.disown(3)
    const state = commit(messages, [one, two, late], '1', '2')
    await cluster.clock.advance(100)
    // Its own messages have filled the limited queue.
    expect(await figures(two)).toMatchObject({ ready: 2 })
    await cluster.kill('a')
    await cluster.own(shardOfQueue(from), 'c')
    await cluster.own(3, 'c')
    await cluster.clock.advance(40_000)
    b = cluster.nodes.get('c') as CoreNode
    expect(state.outcome).not.toBe('refused')
    expect(await figures(from)).toMatchObject({ ready: 0, inFlight: 0 })
    for (const name of [one, two, late]) expect(await drain(b, name)).toEqual(['1', '2'])
  })

  test('is brought to its end once, by the next owner, when the broker that sees to it dies', async () => {
    const { messages } = await consumed()
    await a.queues.client.change(two, () => ({ policy: { lengthMax: undefined } }))
    await cluster.disown(shardOfQueue(two))
    commit(messages, [one, two], '1', '2')
    await cluster.clock.advance(100)
    // It is decided, so that nobody else can get the message while the other queue is waited for.
    expect(await figures(one)).toMatchObject({ ready: 2 })
    expect(await figures(from)).toMatchObject({ ready: 0, inFlight: 0 })
    await cluster.kill('a')
    await cluster.own(shardOfQueue(from), 'c')
    await cluster.own(shardOfQueue(two), 'c')
    await cluster.clock.advance(40_000)
    const c = cluster.nodes.get('c') as CoreNode
    b = c
    expect(await figures(from)).toMatchObject({ ready: 0, inFlight: 0 })
    expect([await drain(c, one), await drain(c, two)]).toEqual([
      ['1', '2'],
      ['1', '2'],
    ])
  })

  test.each(['holds', 'has acknowledged'])(
    'does nothing when another consumer %s the message that it settles',
    async (what) => {
      const { messages, consumer } = await consumed()
      consumer.close()
      const other = await ConsumerProbe.open(b, { queue: from, credit: 1 })
      await cluster.clock.advance(100)
      expect(other.values).toEqual(['job'])
      if (what !== 'holds') other.consumer.settle(other.messages, { kind: 'accepted' })
      await cluster.clock.advance(100)
      const states = [commit(messages, [one], '1'), commit(messages, [one, two], '1', '2')]
      await cluster.clock.advance(100)
      expect(states).toEqual([{ outcome: 'overtaken' }, { outcome: 'overtaken' }])
      for (const name of [one, two]) expect(await figures(name)).toMatchObject({ ready: 0 })
      // The room that it had reserved is free.
      const next = commit([], [two], '3', '4')
      await cluster.clock.advance(100)
      expect(next.outcome).toBe('accepted')
    },
  )

  test.each(['holds', 'has acknowledged'])(
    'does nothing when another consumer %s a message of the last queue in which it settles',
    async (what) => {
      const third = Array.from({ length: 100 }, (_, at) => `more${at}`).find(
        (name) => shardOfQueue(name) === 3,
      ) as string
      await a.queues.client.create(third, {})
      const probes = [await consumed(), await consumed(one), await consumed(third)]
      probes[2]?.consumer.close()
      const other = await ConsumerProbe.open(b, { queue: third, credit: 1 })
      await cluster.clock.advance(100)
      if (what !== 'holds') other.consumer.settle(other.messages, { kind: 'accepted' })
      await cluster.clock.advance(100)
      const state = commit(
        probes.flatMap(({ messages }) => messages),
        [two],
        '1',
      )
      await cluster.clock.advance(100)
      expect(state.outcome).toBe('overtaken')
      expect(await figures(two)).toMatchObject({ ready: 0 })
      for (const { consumer } of probes) consumer.close()
      await cluster.clock.advance(100)
      expect([await drain(b, from), await drain(b, one)]).toEqual([['job'], ['job']])
    },
  )

  test('keeps the messages of every queue from others until it is decided', async () => {
    const probes = [await consumed(), await consumed(one), await consumed(two)]
    await cluster.disown(shardOfQueue(two))
    const state = commit(
      probes.flatMap(({ messages }) => messages),
      [from],
      '1',
    )
    await cluster.clock.advance(100)
    probes[1]?.consumer.close()
    const other = await ConsumerProbe.open(b, { queue: one, credit: 1 })
    await cluster.clock.advance(100)
    await cluster.own(shardOfQueue(two), 'b')
    await cluster.clock.advance(5_000)
    expect([state.outcome, other.values]).toEqual(['accepted', []])
    for (const name of [one, two]) {
      expect(await figures(name)).toMatchObject({ ready: 0, inFlight: 0 })
    }
  })

  test.each([
    ['a queue', {}],
    ['a queue that drops at its limit', { policy: { lengthMax: 9, overflow: 'drop-head' } }],
    ['a stream', { stream: STREAM }],
    ['nothing', undefined],
  ] as const)(
    'to %s gives back what it has kept at the next owner, when the broker dies that had the client and was to decide',
    async (_, target) => {
      const probes = [await consumed(), await consumed(one), await consumed(two)]
      const to = nameAt(1)
      if (target !== undefined) await a.queues.client.create(to, target)
      await cluster.disown(shardOfQueue(two))
      commit(
        probes.flatMap(({ messages }) => messages),
        [to],
        ...(target === undefined ? [] : ['1']),
      )
      await cluster.clock.advance(100)
      await cluster.kill('a')
      for (const shard of [shardOfQueue(from), 3]) await cluster.own(shard, 'b')
      // A transaction that only acknowledges keeps nothing, and is decided at once.
      const left = target === undefined ? [] : ['job']
      expect(await drain(b, from)).toEqual(left)
      await cluster.own(shardOfQueue(two), 'c')
      await cluster.clock.advance(2_000)
      expect([await drain(b, one), await drain(b, two)]).toEqual([left, left])
      expect(await figures(from)).toMatchObject({ ready: 0, inFlight: left.length })
      expect(await figures(one)).toMatchObject({ ready: 0, inFlight: left.length })
      if (target !== undefined) expect(await figures(to)).toMatchObject({ ready: 0 })
    },
  )

  test('that is repeated at the next owner knows that it has settled the messages itself', async () => {
    const probes = [await consumed(), await consumed(two)]
    const record = { timestamp: 1, key: null, value: Buffer.from('1'), headers: [] }
    const action = { kind: 'acknowledge' } as const
    const plan = encodePlan({
      sends: [{ queue: one, records: [record] }],
      settlements: probes
        .flatMap(({ messages }) => messages)
        .map(({ receipt }) => ({ queue: receipt.queue, settlements: [{ receipt, action }] })),
      published: [],
      decidedBy: from,
    })
    for (const owner of ['b', 'c']) {
      const reply = await b.queues.client.ask(from, { kind: 'commit', id: 't', plan })
      expect(reply).toMatchObject({ existed: true })
      await cluster.disown(shardOfQueue(from))
      await cluster.own(shardOfQueue(from), owner)
    }
    expect(await drain(b, one)).toEqual(['1'])
  })

  test('is brought to its end when the broker of the client dies', async () => {
    const { messages } = await consumed()
    await cluster.disown(shardOfQueue(two))
    commit(messages, [one, two], '1')
    await cluster.clock.advance(100)
    await cluster.kill('a')
    await cluster.own(shardOfQueue(from), 'c')
    const other = await ConsumerProbe.open(b, { queue: from, credit: 1 })
    await cluster.clock.advance(100)
    await cluster.own(shardOfQueue(two), 'c')
    await cluster.clock.advance(40_000)
    expect(other.values).toEqual([])
    expect([await drain(b, one), await drain(b, two)]).toEqual([['1'], ['1']])
  })
})

describe('a transaction that sends to streams', () => {
  /** Makes a stream whose log is on the shard. */
  async function streamAt(shard: number): Promise<string> {
    for (let at = 0; ; at++) {
      const name = `stream${shard}-${at}`
      await a.queues.client.create(name, { stream: STREAM })
      const topic = cluster.topics.get('default', name)
      if (topic !== undefined && partitionOf(topic, 0, SHARDS).shard === shard) return name
    }
  }

  async function read(queue: string): Promise<readonly string[]> {
    const probe = await ConsumerProbe.open(b, { queue, credit: 100, from: { kind: 'first' } })
    await cluster.clock.advance(100)
    return probe.values
  }

  test('stores each message once, though the next owner carries out the plan again', async () => {
    const [early, late] = [await streamAt(1), await streamAt(2)]
    await cluster.disown(2)
    commit([], [from, early, late], '1', '2')
    await cluster.clock.advance(100)
    expect(await read(early)).toEqual(['1', '2'])
    await cluster.kill('a')
    for (const shard of [0, 2, 3]) await cluster.own(shard, 'c')
    await cluster.clock.advance(2_000)
    for (const name of [early, late]) expect(await read(name)).toEqual(['1', '2'])
  })

  test('and to an address is once in a session that wants it, though the plan is carried out again', async () => {
    const client = new TestClient()
    const options = { session: 's', cleanStart: true, expirySeconds: 60, window: 9 }
    const attached = await b.messaging.attach({ ...options, will: undefined }, client)
    attached.start()
    await attached.subscribe([wanting('news')])
    const asked = vi.spyOn(a.queues.client, 'askKey')
    const routing = { queues: [], addresses: ['news'] }
    const messages = ['1', '2'].map((text) => ({ message: messageTo('news', text), routing }))
    await a.queues.committing.commit({ messages, settled: [] })
    const [queue = '', request = { kind: 'figures' } as const] = asked.mock.calls[0] ?? []
    await a.queues.client.askKey(queue, request)
    await cluster.clock.advance(100)
    expect(client.inbox).toEqual(['1', '2'])
  })

  test('stores each message once when it is repeated behind many that have passed each other', async () => {
    const stream = await streamAt(3)
    const asked = vi.spyOn(a.queues.client, 'askKey')
    commit([], [one, stream], 'first')
    const [queue = '', request = { kind: 'figures' } as const] = asked.mock.calls[0] ?? []
    cluster.latencyMs = () => 1
    for (let pair = 0; pair < 20; pair++) {
      for (const name of [one, from]) commit([], [name, stream], name)
      await cluster.clock.advance(50)
    }
    void a.queues.client.askKey(queue, request)
    await cluster.clock.advance(50)
    cluster.latencyMs = () => 0
    const found = await read(stream)
    expect([found.length, found.filter((text) => text === 'first').length]).toEqual([41, 1])
  })

  test('stores all of its messages, though their sender has given them the same id', async () => {
    const stream = await streamAt(1)
    const queues = [from, stream]
    const routing = a.exchanges.route({ exchange: '', routingKeys: queues, headers: () => ({}) })
    const messages = ['1', '2'].map((text) => ({
      message: messageTo('', text, neutral([['message-id', Buffer.from('same')]])),
      routing: routing as Routing,
    }))
    await a.queues.committing.commit({ messages, settled: [] })
    expect(await read(stream)).toEqual(['1', '2'])
  })

  test('and to no queue reaches all of them or none, though the broker of the client dies', async () => {
    const [early, late] = [await streamAt(1), await streamAt(2)]
    await cluster.disown(2)
    commit([], [early, late], '1')
    await cluster.clock.advance(100)
    await cluster.kill('a')
    for (const shard of [0, 2, 3]) await cluster.own(shard, 'c')
    await cluster.clock.advance(2_000)
    expect(await read(late)).toEqual(await read(early))
  })
})

test('a queue that dead-letters its overflow refuses a transaction, and a message that it cannot pass on', async () => {
  const policy = { lengthMax: 1, overflow: 'dead-letter' } as const
  await a.queues.client.create('small', { policy, bindings: ['small'] })
  const state = commit([], ['small'], 'x', 'y')
  await cluster.clock.advance(1_000)
  expect(state.outcome).toBe('refused')
  const publish = () => a.messaging.publishAndWait(messageTo('small', 'z'), { refusable: true })
  await publish()
  await expect(publish()).rejects.toMatchObject({ code: 'REFUSED' })
})

test('a dead-letter queue takes the overflow of a transaction', async () => {
  await a.queues.client.create('spill', {})
  await a.queues.client.create('small', {
    policy: { lengthMax: 1, overflow: 'dead-letter', deadLetterQueue: 'spill' },
  })
  commit([], ['small'], 'x', 'y')
  await cluster.clock.advance(3_000)
  expect(await a.queues.client.ask('spill', { kind: 'figures' })).toMatchObject({
    figures: { ready: 1 },
  })
})

/** Fails every commit from the first one on that has such a change of a plan, until the spy is restored. */
function failFrom(change: 'put' | 'delete') {
  const real = cluster.storage.commit.bind(cluster.storage)
  let fails = false
  return vi.spyOn(cluster.storage, 'commit').mockImplementation(async (request) => {
    fails ||= request.operations.some(
      (each) => each.kind === change && each.key.startsWith('queue-commit/'),
    )
    if (fails) throw new StorageError('FULL', 'there is no room')
    return real(request)
  })
}

test('a commit is not doubled by a power cut of an hour', async () => {
  const failing = failFrom('delete')
  const state = commit([], [from, one], 'm')
  await cluster.clock.advance(1_000)
  expect(state.outcome).toBe('accepted')
  for (const name of ['a', 'b', 'c']) await cluster.kill(name)
  failing.mockRestore()
  await cluster.clock.advance(3_600_000)
  const next = cluster.join('d')
  await cluster.ownAll(() => 'd')
  await cluster.clock.advance(3_000)
  expect([await drain(next, from), await drain(next, one)]).toEqual([['m'], ['m']])
})

test('nobody else gets what a commit acknowledges, however long it waits for room', async () => {
  const settled = [...(await consumed()).messages, ...(await consumed(one)).messages]
  const other = await ConsumerProbe.open(b, { queue: one, credit: 5 })
  await a.queues.client.create(nameAt(2), {})
  const failing = failFrom('put')
  const state = commit(settled, [nameAt(2)], 'out')
  for (let second = 0; second < 70; second++) await cluster.clock.advance(1_000)
  failing.mockRestore()
  await cluster.clock.advance(3_000)
  expect(await drain(a, nameAt(2)), state.outcome).toEqual(['out'])
  expect(other.values).toEqual([])
})

test('a commit is accepted though its only queue is deleted while it is under way', async () => {
  await a.queues.client.ask(one, { kind: 'retire', ifEmpty: false, ifUnused: false })
  const state = commit([], [one], 'm')
  await settle()
  await a.queues.client.delete(one)
  await cluster.clock.advance(1_000)
  expect(state.outcome).toBe('accepted')
})

test('a commit that is overtaken at a new owner leaves its other messages to be consumed', async () => {
  const probes = [await consumed(), await consumed(one), await consumed(one)]
  await cluster.kill('b')
  for (const { consumer } of probes.slice(1)) consumer.close()
  await cluster.own(shardOfQueue(one), 'c')
  await ConsumerProbe.open(a, { queue: one, credit: 1 })
  await settle()
  const settled = probes.flatMap(({ messages }) => messages)
  const state = commit(settled, [two], 'out')
  await cluster.clock.advance(100)
  expect([state.outcome, await drain(a, one)]).toEqual(['overtaken', ['job']])
})

test.each(['a commit', 'an acknowledgement'])(
  '%s holds for a second delivery that the dead owner had not stored',
  async (what) => {
    const { consumer, messages } = await consumed(one)
    consumer.settle(messages.splice(0), { kind: 'released', failed: true })
    await settle()
    consumer.addCredit(1)
    await settle()
    await cluster.kill('b')
    if (what === 'a commit') commit(messages, [from], 'out')
    else consumer.settle(messages, { kind: 'accepted' })
    await settle()
    await cluster.own(shardOfQueue(one), 'c')
    await cluster.clock.advance(3_000)
    consumer.close()
    expect(await drain(a, one)).toEqual([])
  },
)

test('a transaction is too large if a queue could not store it with the ids that it remembers', async () => {
  const policy = { deduplicationMs: 60_000, deduplicationBy: 'content' } as const
  await a.queues.client.create('once', { policy })
  const routing = a.exchanges.route({ exchange: '', routingKeys: ['once'], headers: () => ({}) })
  // JSON takes six bytes for each of these.
  const named = neutral([['message-id', Buffer.alloc(1_000, 1)]])
  const messages = Array.from({ length: 10_000 }, (_, at) => ({
    message: messageTo('', `${at}`, named),
    routing: routing as Routing,
  }))
  const outcome = a.queues.committing.commit({ messages, settled: [] }).catch(String)
  await cluster.clock.advance(20_000)
  expect(await outcome).toBe('too-large')
})
