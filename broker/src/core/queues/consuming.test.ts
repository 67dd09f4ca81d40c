// Long, and one idea: what a consumer is promised, wherever its queue is and whoever owns it next.

import { createMemoryStorage } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { ConsumerProbe, sendTo } from '../../testing/consumer-probe.ts'
import { CoreCluster, type CoreNode } from '../../testing/core-cluster.ts'
import { valuesOf } from '../../testing/queue-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { BrokerError } from '../errors.ts'
import { shardOf } from '../shard-hash.ts'
import { UNKNOWN_REQUEST } from '../shard-requests.ts'
import { textHeader } from './headers.ts'

const SHARDS = 8
const ACCEPTED = { kind: 'accepted' } as const
const FAILED = { kind: 'released', failed: true } as const

let cluster: CoreCluster
let a: CoreNode
let b: CoreNode

beforeEach(async () => {
  cluster = new CoreCluster(createMemoryStorage(), SHARDS)
  a = cluster.join('a')
  b = cluster.join('b')
  await cluster.ownAll((shard) => (shard % 2 === 0 ? 'a' : 'b'))
})

/** A queue that the broker owns. */
async function queueAt(node: string, change = {}): Promise<string> {
  for (let i = 0; ; i++) {
    const name = `q${i}`
    if (cluster.ownerOf(shardOf('queue', name, SHARDS))?.node !== node) continue
    await a.queues.client.create(name, change)
    return name
  }
}

const shardOfQueue = (name: string) => shardOf('queue', name, SHARDS)

async function readyIn(name: string, node = a): Promise<number> {
  const reply = await node.queues.client.ask(name, { kind: 'figures' })
  if (reply.kind !== 'figures') throw new Error(reply.kind)
  return reply.figures.ready
}

function slowStorage(): void {
  const { storage, clock } = cluster
  const [commit, read] = [storage.commit.bind(storage), storage.read.bind(storage)]
  const pause = () => new Promise<void>((resolve) => clock.after(10, resolve))
  vi.spyOn(storage, 'commit').mockImplementation((asked) => pause().then(() => commit(asked)))
  vi.spyOn(storage, 'read').mockImplementation((asked) => pause().then(() => read(asked)))
}

describe.each(['a', 'b'])('consume with the queue at %s and the consumer at a', (owner) => {
  test('pushes what is there and what comes, within the credit', async () => {
    const queue = await queueAt(owner)
    await sendTo(a, queue, '1', '2')
    const probe = await ConsumerProbe.open(a, { queue, credit: 3 })
    await settle()
    await sendTo(b, queue, '3', '4', '5')
    await settle()
    expect(probe.values).toEqual(['1', '2', '3'])
    probe.consumer.addCredit(1)
    await settle()
    expect(probe.values).toEqual(['1', '2', '3', '4'])
    expect(probe.messages.map(({ deliveries }) => deliveries)).toEqual([1, 1, 1, 1])
  })

  test('credit can be taken back, also more than is left', async () => {
    const queue = await queueAt(owner)
    const probe = await ConsumerProbe.open(a, { queue, credit: 3 })
    probe.consumer.addCredit(-4)
    await settle()
    await sendTo(a, queue, '1', '2')
    await settle()
    expect(probe.values).toEqual([])
    probe.consumer.addCredit(2)
    await settle()
    expect(probe.values).toEqual(['1'])
  })

  test('settle takes out what is accepted, and gives the rest again', async () => {
    const queue = await queueAt(owner)
    await sendTo(a, queue, '1', '2', '3')
    const probe = await ConsumerProbe.open(a, { queue, credit: 3 })
    await settle()
    const [first, second, third] = probe.messages
    if (!first || !second || !third) throw new Error('three were sent')
    probe.consumer.settle([first], ACCEPTED)
    probe.consumer.settle([second], FAILED)
    probe.consumer.settle([third], { kind: 'rejected' })
    probe.consumer.addCredit(3)
    await settle()
    expect(probe.values).toEqual(['1', '2', '3', '2'])
    expect(probe.messages[3]?.deliveries).toBe(2)
    const figures = await a.queues.client.ask(queue, { kind: 'figures' })
    expect(figures).toMatchObject({ figures: { ready: 0, inFlight: 1 } })
  })

  test('messages wait for a client that has lost its connection, and go on with it', async () => {
    const queue = await queueAt(owner)
    await sendTo(a, queue, '1', '2')
    const lost = await ConsumerProbe.open(a, { queue, credit: 2, keptMs: 10_000 })
    await settle()
    const other = await ConsumerProbe.open(b, { queue, credit: 10 })
    lost.consumer.close()
    await settle()
    expect(other.values).toEqual([])
    const receipts = lost.messages.slice(0, 1).map(({ receipt }) => receipt)
    const reply = await b.queues.client.ask(queue, { kind: 'resume', receipts, leaseMs: 5_000 })
    const held = reply.kind === 'received' ? reply.messages : []
    expect(valuesOf(held)).toEqual(['1'])
    const again = await ConsumerProbe.open(b, { queue, held })
    await cluster.clock.advance(12_000)
    expect(other.values).toEqual(['2'])
    expect(other.messages[0]?.deliveries).toBe(2)
    let isStored = false
    again.consumer.settle(held, ACCEPTED, () => {
      isStored = true
    })
    await settle()
    expect(isStored).toBe(true)
    other.consumer.settle(other.messages, ACCEPTED)
    await settle()
    const figures = await a.queues.client.ask(queue, { kind: 'figures' })
    expect(figures).toMatchObject({ figures: { ready: 0, inFlight: 0 } })
    // Somebody else has had it since.
    const late = {
      kind: 'resume',
      receipts: [lost.messages[1]?.receipt as never],
      leaseMs: 1,
    } as const
    expect(await a.queues.client.ask(queue, late)).toMatchObject({ messages: [] })
  })

  test.each(['the same', 'another'])(
    'a broker that hears late that its client is gone to %s one takes nothing from it',
    async (which) => {
      const queue = await queueAt(owner)
      await sendTo(a, queue, '1')
      const lost = await ConsumerProbe.open(a, { queue, credit: 1 })
      await settle()
      const receipts = lost.messages.map(({ receipt }) => receipt)
      const reply = await b.queues.client.ask(queue, { kind: 'resume', receipts, leaseMs: 5_000 })
      const held = reply.kind === 'received' ? reply.messages : []
      await ConsumerProbe.open(which === 'another' ? b : a, { queue, held })
      lost.consumer.close()
      const other = await ConsumerProbe.open(b, { queue, credit: 10 })
      await cluster.clock.advance(6_000)
      expect(other.values).toEqual([])
    },
  )

  test('gives a message back with other headers, whoever owns it next', async () => {
    const queue = await queueAt(owner)
    await sendTo(a, queue, '1')
    const probe = await ConsumerProbe.open(a, { queue, credit: 1 })
    await settle()
    const outcome = { kind: 'released', failed: false, headers: { note: 'seen' } } as const
    probe.consumer.settle(probe.messages, outcome)
    await settle()
    await cluster.own(shardOfQueue(queue), owner === 'a' ? 'b' : 'a')
    probe.consumer.addCredit(1)
    await cluster.clock.advance(2_000)
    expect(probe.values).toEqual(['1', '1'])
    expect(textHeader(probe.messages[1]?.record as never, 'note')).toBe('seen')
  })

  test('a settled consumer gets everything, and rests while it is paused', async () => {
    const queue = await queueAt(owner)
    const probe = await ConsumerProbe.open(a, { queue, settled: true, credit: 0 })
    await sendTo(a, queue, '1', '2')
    await settle()
    expect(probe.values).toEqual(['1', '2'])
    probe.consumer.pause()
    await settle()
    await sendTo(a, queue, '3')
    await settle()
    expect(probe.values).toEqual(['1', '2'])
    expect(await readyIn(queue)).toBe(1)
    probe.consumer.resume()
    await settle()
    expect(probe.values).toEqual(['1', '2', '3'])
    const figures = await a.queues.client.ask(queue, { kind: 'figures' })
    expect(figures).toMatchObject({ figures: { ready: 0, inFlight: 0 } })
  })

  test('a settled consumer gets more than may be under way at once', async () => {
    const queue = await queueAt(owner)
    const sent = Array.from({ length: 2_500 }, (_, at) => String(at))
    await sendTo(a, queue, ...sent)
    const probe = await ConsumerProbe.open(a, { queue, settled: true, credit: 0 })
    for (let i = 0; i < 20; i++) await settle()
    expect(probe.values).toEqual(sent)
  })

  test('drain answers with what there is, and with how much is left', async () => {
    const queue = await queueAt(owner)
    const probe = await ConsumerProbe.open(a, { queue, credit: 0, isHidden: true })
    probe.consumer.addCredit(1)
    expect(await probe.consumer.drain()).toEqual({ ready: 0 })
    expect(probe.values).toEqual([])
    await sendTo(b, queue, '1', '2', '3')
    expect(probe.values).toEqual([])
    probe.consumer.addCredit(2)
    expect(await probe.consumer.drain()).toEqual({ ready: 1 })
    expect(probe.values).toEqual(['1', '2'])
    await settle()
    expect(probe.values).toEqual(['1', '2'])
  })

  test('drain does not count what is delayed, and misses nothing that a sender knows of', async () => {
    const queue = await queueAt(owner)
    const probe = await ConsumerProbe.open(a, { queue, credit: 0 })
    await a.queues.client.change(queue, () => ({ policy: { delayMs: 5_000 } }))
    await sendTo(a, queue, 'late')
    probe.consumer.addCredit(5)
    expect(await probe.consumer.drain()).toEqual({ ready: 0 })
    await a.queues.client.change(queue, () => ({ policy: { delayMs: 0 } }))
    for (let i = 0; i < 50; i++) {
      await sendTo(i % 2 === 0 ? a : b, queue, String(i))
      probe.consumer.addCredit(1)
      await probe.consumer.drain()
      expect(probe.values.at(-1)).toBe(String(i))
    }
    expect(probe.values).toHaveLength(50)
  })

  test('drain counts only for what was asked before it', async () => {
    const queue = await queueAt(owner)
    await sendTo(a, queue, '1', '2', '3')
    const probe = await ConsumerProbe.open(a, { queue, credit: 0 })
    probe.consumer.addCredit(1)
    const first = probe.consumer.drain()
    probe.consumer.addCredit(1)
    const second = probe.consumer.drain()
    expect(await first).toEqual({ ready: 2 })
    expect(await second).toEqual({ ready: 1 })
    expect(probe.values).toEqual(['1', '2'])
  })

  test('cancel leaves the consumer what it has', async () => {
    const queue = await queueAt(owner)
    await sendTo(a, queue, '1', '2', '3')
    const probe = await ConsumerProbe.open(a, { queue, credit: 2 })
    await settle()
    await probe.consumer.cancel()
    const next = await ConsumerProbe.open(b, { queue, credit: 5 })
    await settle()
    expect(next.values).toEqual(['3'])
    probe.consumer.settle(probe.messages.slice(0, 1), ACCEPTED)
    probe.consumer.settle(probe.messages.slice(1), FAILED)
    await settle()
    expect(probe.values).toEqual(['1', '2'])
    expect(next.values).toEqual(['3', '2'])
  })

  test('cancel ends also when more could be under way than its owner was told', async () => {
    const queue = await queueAt(owner)
    // Small messages let more of a large credit be under way at once.
    const probe = await ConsumerProbe.open(a, { queue, credit: 1_000 })
    await sendTo(a, queue, '1', '2', '3')
    await settle()
    let isOver = false
    void probe.consumer.cancel().then(() => {
      isOver = true
    })
    await settle()
    expect(isOver).toBe(true)
  })

  test('close gives back what was not settled', async () => {
    const queue = await queueAt(owner)
    await sendTo(a, queue, '1', '2', '3')
    const probe = await ConsumerProbe.open(a, { queue, credit: 2 })
    await settle()
    probe.consumer.settle(probe.messages.slice(0, 1), ACCEPTED)
    probe.consumer.close()
    const next = await ConsumerProbe.open(b, { queue, credit: 5 })
    await settle()
    expect(next.values).toEqual(['2', '3'])
    expect(next.messages.map(({ deliveries }) => deliveries)).toEqual([2, 1])
  })

  test('exclusive keeps others out, and is kept out by them, but not who is hidden', async () => {
    const queue = await queueAt(owner)
    const first = await ConsumerProbe.open(a, { queue, exclusive: true })
    const refused = { code: 'REFUSED' }
    await expect(ConsumerProbe.open(b, { queue })).rejects.toMatchObject(refused)
    const hidden = await ConsumerProbe.open(b, { queue, isHidden: true })
    await sendTo(a, queue, 'm')
    hidden.consumer.addCredit(1)
    expect(await hidden.consumer.drain()).toEqual({ ready: 0 })
    expect(hidden.values).toEqual(['m'])
    await first.consumer.cancel()
    const second = await ConsumerProbe.open(b, { queue })
    await expect(ConsumerProbe.open(a, { queue, exclusive: true })).rejects.toMatchObject(refused)
    second.consumer.close()
    await ConsumerProbe.open(a, { queue, exclusive: true })
  })

  test('consumers of higher priority are served first', async () => {
    const queue = await queueAt(owner)
    const low = await ConsumerProbe.open(a, { queue, credit: 10, priority: -1 })
    const high = await ConsumerProbe.open(b, { queue, credit: 2, priority: 5 })
    await sendTo(a, queue, '1', '2', '3')
    await settle()
    expect(high.values).toEqual(['1', '2'])
    expect(low.values).toEqual(['3'])
  })

  test.each([
    ['when it has nothing any more', 'round-robin', ['2']],
    ['not before it has gone', 'sticky', []],
  ] as const)(
    'the only active consumer gives way to a higher one %s',
    async (_when, dispatch, taken) => {
      const queue = await queueAt(owner, { policy: { singleConsumer: true, dispatch } })
      const first = await ConsumerProbe.open(a, { queue, credit: 1 })
      await sendTo(a, queue, '1')
      await settle()
      const higher = await ConsumerProbe.open(b, { queue, credit: 9, priority: 5 })
      await sendTo(a, queue, '2')
      await settle()
      expect([first.values, higher.values]).toEqual([['1'], []])
      first.consumer.settle(first.messages, ACCEPTED)
      await settle()
      expect(higher.values).toEqual(taken)
      first.consumer.close()
      await settle()
      expect(higher.values).toEqual(['2'])
    },
  )

  test('a consumer with a selector gets what it selects', async () => {
    const queue = await queueAt(owner)
    const probe = await ConsumerProbe.open(a, { queue, credit: 9, selector: "colour = 'red'" })
    await sendTo(a, queue, '1', ['2', { colour: 'red' }], ['3', { colour: 'blue' }])
    await settle()
    expect(probe.values).toEqual(['2'])
    await expect(ConsumerProbe.open(a, { queue, selector: '= =' })).rejects.toMatchObject({
      code: 'REFUSED',
    })
  })

  test('the consumers of a queue hear that it is deleted', async () => {
    const queue = await queueAt(owner)
    const here = await ConsumerProbe.open(a, { queue })
    const there = await ConsumerProbe.open(b, { queue })
    await a.queues.client.delete(queue)
    await a.queues.client.create(queue, {})
    await sendTo(a, queue, '1')
    await settle()
    expect([here.end, there.end]).toEqual(['deleted', 'deleted'])
    expect([here.values, there.values]).toEqual([[], []])
  })

  test('what a consumer holds stays its own when the queue moves', async () => {
    const queue = await queueAt(owner)
    await sendTo(a, queue, '1', '2', '3', '4')
    const probe = await ConsumerProbe.open(a, { queue, credit: 2 })
    const other = await ConsumerProbe.open(b, { queue, credit: 0 })
    const cancelled = await ConsumerProbe.open(b, { queue, credit: 1 })
    await settle()
    await cancelled.consumer.cancel()
    await cluster.handOver(shardOfQueue(queue), owner === 'a' ? 'b' : 'a')
    other.consumer.addCredit(10)
    await settle()
    expect([probe.values, cancelled.values, other.values]).toEqual([['1', '2'], ['3'], ['4']])
    probe.consumer.settle(probe.messages, ACCEPTED)
    cancelled.consumer.settle(cancelled.messages, ACCEPTED)
    other.consumer.settle(other.messages, ACCEPTED)
    await cluster.clock.advance(60_000)
    const figures = await a.queues.client.ask(queue, { kind: 'figures' })
    expect(figures).toMatchObject({ figures: { ready: 0, inFlight: 0 } })
    await sendTo(a, queue, '5')
    probe.consumer.addCredit(1)
    await other.consumer.cancel()
    await settle()
    expect([...probe.values, ...other.values].sort()).toEqual(['1', '2', '4', '5'])
  })
})

test('after the death of the owner a message that was given out says so', async () => {
  const c = cluster.join('c')
  const queue = await queueAt('b')
  const sent = Array.from({ length: 30 }, (_, at) => String(at + 1))
  await sendTo(a, queue, ...sent)
  const gone = await ConsumerProbe.open(c, { queue, credit: 2 })
  const probe = await ConsumerProbe.open(a, { queue, credit: 1 })
  await settle()
  expect([gone.values, probe.values]).toEqual([['1', '2'], ['3']])
  await cluster.kill('c')
  await cluster.kill('b')
  await cluster.own(shardOfQueue(queue), 'a')
  probe.consumer.settle(probe.messages, ACCEPTED)
  probe.consumer.addCredit(100)
  await settle()
  expect(probe.values).toEqual(['3', '1', '2', ...sent.slice(3)])
  const deliveries = probe.messages.map((message) => message.deliveries)
  expect(deliveries.slice(0, 3)).toEqual([1, 2, 2])
  // The next messages of the consumers may have been given out, too, but not all others.
  expect(new Set(deliveries.slice(20))).toEqual(new Set([1]))
})

test('a message that is acknowledged after the death of the owner leaves its room to others', async () => {
  const queue = await queueAt('b', { policy: { bytesMax: 12, overflow: 'drop-head' } })
  await sendTo(a, queue, 'aaaa', 'bbbb', 'cccc')
  const probe = await ConsumerProbe.open(a, { queue, credit: 2 })
  await settle()
  await cluster.kill('b')
  probe.consumer.settle(probe.messages, ACCEPTED)
  await cluster.own(shardOfQueue(queue), 'a')
  await sendTo(a, queue, 'dddd', 'eeee')
  await cluster.clock.advance(2_000)
  probe.consumer.addCredit(10)
  await settle()
  expect(probe.values).toEqual(['aaaa', 'bbbb', 'cccc', 'dddd', 'eeee'])
})

test('deliveries are counted over the death of owners where there is a limit', async () => {
  const queue = await queueAt('b', { policy: { deliveriesMax: 4 } })
  await sendTo(a, queue, '1')
  const counts: number[] = []
  for (const name of ['c', 'd', 'e', 'f']) {
    // It owns the queue and has its consumer, and goes without a word.
    const node = cluster.join(name)
    await cluster.own(shardOfQueue(queue), name)
    const probe = await ConsumerProbe.open(node, { queue, credit: 1 })
    await settle()
    counts.push(...probe.messages.map(({ deliveries }) => deliveries))
    await cluster.kill(name)
  }
  expect(counts).toEqual([1, 2, 3, 4])
})

test('what a consumer had goes to others when its broker is gone', async () => {
  const queue = await queueAt('b')
  await sendTo(b, queue, '1', '2')
  const gone = await ConsumerProbe.open(a, { queue, credit: 5 })
  const probe = await ConsumerProbe.open(b, { queue, credit: 5 })
  await settle()
  expect([...gone.values, ...probe.values].sort()).toEqual(['1', '2'])
  await cluster.kill('a')
  await settle()
  expect(probe.values.sort()).toEqual(['1', '2'])
})

test('a broken stream loses nothing and gives nothing twice', async () => {
  const queue = await queueAt('b')
  const probe = await ConsumerProbe.open(a, { queue, credit: 100 })
  await sendTo(b, queue, '1', '2')
  await settle()
  await cluster.cut('a', 'b')
  probe.consumer.settle(probe.messages.slice(0, 1), ACCEPTED)
  await sendTo(b, queue, '3', '4')
  await settle()
  expect(probe.values).toEqual(['1', '2'])
  await cluster.cut('a', 'b', false)
  await cluster.clock.advance(3_000)
  expect(probe.values).toEqual(['1', '2', '3', '4'])
  probe.consumer.settle(probe.messages.slice(1), ACCEPTED)
  await settle()
  const figures = await b.queues.client.ask(queue, { kind: 'figures' })
  expect(figures).toMatchObject({ figures: { ready: 0, inFlight: 0, consumers: 1 } })
})

test('consume rejects with NOT_FOUND, and with UNAVAILABLE when nobody owns the queue', async () => {
  const missing = { code: 'NOT_FOUND' }
  await expect(ConsumerProbe.open(a, { queue: 'none' })).rejects.toMatchObject(missing)
  const queue = await queueAt('b')
  await cluster.kill('b')
  const opened = ConsumerProbe.open(a, { queue })
  const rejected = expect(opened).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  await cluster.clock.advance(20_000)
  await rejected
})

test('a settled consumer misses nothing, and gets nothing twice, while the queue moves', async () => {
  const c = cluster.join('c')
  const queue = await queueAt('b')
  const probe = await ConsumerProbe.open(c, { queue, settled: true })
  cluster.latencyMs = (from) => (from === 'a' ? 3 : 20)
  cluster.delaysRequests = true
  const sent: string[] = []
  for (let round = 0; round < 12; round++) {
    const owner = round % 2 === 0 ? b : a
    for (let i = 0; i < 5; i++) {
      sent.push(`${round}/${i}`)
      await sendTo(owner, queue, `${round}/${i}`)
    }
    await cluster.clock.advance(round * 3)
    await cluster.handOver(shardOfQueue(queue), owner === b ? 'a' : 'b')
  }
  await cluster.clock.advance(60_000)
  expect(probe.values.sort()).toEqual(sent.sort())
})

test('an owner of the version before is as good as none', async () => {
  const queue = await queueAt('b')
  const hosted = b.hosted.get(shardOfQueue(queue))
  if (hosted === undefined) throw new Error('b has the queue')
  hosted.queues.handle = () => Promise.reject(new BrokerError('REFUSED', UNKNOWN_REQUEST))
  const opened = ConsumerProbe.open(a, { queue })
  const rejected = expect(opened).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  await cluster.clock.advance(20_000)
  await rejected
})

test('a queue that nobody uses goes when its policy says so, and not before', async () => {
  const queue = await queueAt('b', { policy: { idleMs: 5_000 } })
  const probe = await ConsumerProbe.open(a, { queue, credit: 1 })
  await cluster.clock.advance(20_000)
  expect(a.queues.client.get(queue)).toBeDefined()
  probe.consumer.close()
  await cluster.clock.advance(4_000)
  expect(a.queues.client.get(queue)).toBeDefined()
  await cluster.clock.advance(4_000)
  expect(a.queues.client.get(queue)).toBeUndefined()
})

describe('a queue whose policy lets it expire stays', () => {
  const change = { policy: { idleMs: 5_000 } }
  let queue: string

  beforeEach(async () => {
    queue = await queueAt('b', change)
    await cluster.clock.advance(4_000)
  })

  test('when it is idle only for an owner that was replaced unawares', async () => {
    cluster.stale.add('b')
    await cluster.own(shardOfQueue(queue), 'a')
    await ConsumerProbe.open(a, { queue })
    await cluster.clock.advance(20_000)
    expect(a.queues.client.get(queue)).toBeDefined()
  })

  test('when the one before it of that name was idle', async () => {
    await a.queues.client.delete(queue)
    await a.queues.client.create(queue, change)
    await cluster.clock.advance(4_000)
    expect(a.queues.client.get(queue)).toBeDefined()
  })

  test('when it has a lifetime too, and the one before it has expired', async () => {
    const lifetime = { exclusiveTo: undefined, untilUnused: false, ...change.policy }
    for (let made = 0; made < 2; made++) {
      await a.queues.client.create('own', { ...change, lifetime })
      await sendTo(a, 'own', '1')
      await cluster.clock.advance(4_000)
      expect(await readyIn('own')).toBe(1)
      await cluster.clock.advance(4_000)
    }
  })

  test('when it has had a consumer for a moment', async () => {
    const probe = await ConsumerProbe.open(a, { queue })
    probe.consumer.close()
    await cluster.clock.advance(4_000)
    expect(a.queues.client.get(queue)).toBeDefined()
  })
})

test.each([
  ['a move', 0],
  ['a crash', 0],
  ['a broken stream', 0],
  ['a broken stream', 500],
])(
  'a message that is given back while its consumer is attached after %s comes again in %i ms',
  async (event, delayMs) => {
    const queue = await queueAt('b')
    cluster.join('c')
    await sendTo(a, queue, '1')
    const probe = await ConsumerProbe.open(a, { queue, credit: 10 })
    await settle()
    // The owner has to store that this one has not arrived.
    const lost = vi.spyOn(a.queues.consuming, 'receive').mockReturnValue()
    await sendTo(a, queue, '2')
    await settle()
    lost.mockRestore()
    await cluster.cut('a', 'b')
    await cluster.cut('a', 'c')
    if (event === 'a move') await cluster.handOver(shardOfQueue(queue), 'c')
    if (event === 'a crash') {
      await cluster.kill('b')
      await cluster.own(shardOfQueue(queue), 'c')
    }
    slowStorage()
    await cluster.cut('a', event === 'a broken stream' ? 'b' : 'c', false)
    const headers = delayMs > 0 ? { note: 'n' } : undefined
    probe.consumer.settle(probe.messages, headers ? { ...FAILED, delayMs, headers } : FAILED)
    await cluster.clock.advance(delayMs + 100)
    const firsts = probe.messages.filter(({ sequence }) => sequence === 0)
    expect(firsts.map(({ deliveries }) => deliveries)).toEqual([1, 2])
    expect(firsts.map(({ record }) => textHeader(record, 'note'))[1]).toBe(headers?.note)
  },
)

test('a move counts no delivery of messages that a consumer has left in the queue', async () => {
  const queue = await queueAt('b')
  await sendTo(a, queue, '1', '2', '3')
  const first = await ConsumerProbe.open(a, { queue, credit: 1 })
  await settle()
  const picky = await ConsumerProbe.open(a, { queue, credit: 1, selector: 'v = 1' })
  first.consumer.settle(first.messages, ACCEPTED)
  await settle()
  await picky.consumer.cancel()
  await cluster.handOver(shardOfQueue(queue), 'a')
  first.consumer.addCredit(2)
  await settle()
  expect(first.messages.map(({ deliveries }) => deliveries)).toEqual([1, 1, 1])
})

test.each(['ends', 'is attached anew'])(
  'outcomes with new headers, and those beside them, hold when their consumer %s',
  async (event) => {
    const queue = await queueAt('b')
    await sendTo(a, queue, '1', '2')
    const { consumer, messages } = await ConsumerProbe.open(a, { queue, credit: 2 })
    await settle()
    cluster.join('c')
    const other = await ConsumerProbe.open(b, { queue, credit: 2 })
    await cluster.cut('a', 'c')
    await cluster.handOver(shardOfQueue(queue), 'c')
    slowStorage()
    consumer.settle(messages.slice(0, 1), ACCEPTED)
    consumer.settle(messages.slice(1), { ...FAILED, headers: { note: 'n' } })
    if (event === 'ends') consumer.close()
    await cluster.cut('a', 'c', false)
    await cluster.clock.advance(200)
    const got = other.messages.map(({ record, deliveries }) => [
      textHeader(record, 'note'),
      deliveries,
    ])
    expect(got).toEqual([['n', 2]])
  },
)

test('messages wait for a client that leaves while their queue moves', async () => {
  const queue = await queueAt('b')
  await sendTo(a, queue, '1')
  const { consumer } = await ConsumerProbe.open(a, { queue, credit: 1, keptMs: 5_000 })
  await settle()
  const other = await ConsumerProbe.open(b, { queue, credit: 1 })
  cluster.join('c')
  await cluster.cut('a', 'c')
  await cluster.handOver(shardOfQueue(queue), 'c')
  consumer.close()
  await cluster.cut('a', 'c', false)
  await cluster.clock.advance(4_000)
  expect(other.values).toEqual([])
  await cluster.clock.advance(2_000)
  expect(other.messages.map(({ deliveries }) => deliveries)).toEqual([2])
})

test.each(['close', 'cancel'] as const)(
  'an attach that arrives after its queue has moved away and back does not undo a %s',
  async (end) => {
    const queue = await queueAt('b')
    cluster.delaysRequests = true
    cluster.latencyMs = () => 50
    const opening = ConsumerProbe.open(a, { queue, credit: 1 })
    await settle()
    await cluster.handOver(shardOfQueue(queue), 'a')
    await (await opening).consumer[end]()
    await settle()
    await cluster.handOver(shardOfQueue(queue), 'b')
    await sendTo(b, queue, '1')
    await cluster.clock.advance(500)
    const reply = await b.queues.client.ask(queue, { kind: 'figures' })
    expect(reply).toMatchObject({ figures: { consumers: 0, ready: 1 } })
  },
)

test.each(['a', 'b'])(
  'a message that is resumed at %s stays there though its last consumer was attached anew',
  async (name) => {
    const node = name === 'a' ? a : b
    const queue = await queueAt('b')
    await sendTo(a, queue, '1')
    const lost = await ConsumerProbe.open(a, { queue, credit: 1, keptMs: 5_000 })
    await settle()
    const other = await ConsumerProbe.open(b, { queue, credit: 1 })
    const receipts = lost.messages.map(({ receipt }) => receipt)
    await node.queues.client.ask(queue, { kind: 'resume', receipts, leaseMs: 5_000 })
    await cluster.cut('a', 'b')
    await cluster.cut('a', 'b', false)
    const again = await ConsumerProbe.open(node, { queue, held: lost.messages })
    lost.consumer.close()
    await cluster.clock.advance(10_000)
    expect(other.values).toEqual([])
    again.consumer.close()
    await settle()
    expect(other.messages.map(({ deliveries }) => deliveries)).toEqual([2])
  },
)

test('a delivery counts after a move though there were too many to hand over', async () => {
  const queue = await queueAt('b')
  const credit = 20_001
  await sendTo(a, queue, ...Array.from({ length: credit }, () => 'x'))
  const first = await ConsumerProbe.open(a, { queue, credit })
  while (first.messages.length < credit) await settle()
  const other = await ConsumerProbe.open(b, { queue, credit: 1 })
  cluster.join('c')
  await cluster.cut('a', 'c')
  await cluster.handOver(shardOfQueue(queue), 'c')
  expect(other.messages.map(({ deliveries }) => deliveries)).toEqual([2])
}, 30_000)

test('a settled message that comes late from the owner before uses credit', async () => {
  const queue = await queueAt('b')
  const probe = await ConsumerProbe.open(a, { queue, credit: 1, settled: true, needsCredit: true })
  cluster.latencyMs = () => 50
  await sendTo(b, queue, '1')
  await settle()
  await cluster.handOver(shardOfQueue(queue), 'a')
  await cluster.clock.advance(100)
  await sendTo(a, queue, '2')
  await settle()
  expect(probe.values).toEqual(['1'])
})

describe('a consumer that brings messages to a new owner', () => {
  async function bring() {
    const queue = await queueAt('b')
    await sendTo(a, queue, '1')
    const probe = await ConsumerProbe.open(cluster.join('c'), { queue, credit: 1 })
    await settle()
    await cluster.kill('b')
    await cluster.cut('a', 'c')
    await cluster.own(shardOfQueue(queue), 'a')
    slowStorage()
    await cluster.cut('a', 'c', false)
    return { queue, probe }
  }

  test('leaves them as delivered when its broker dies while they are read', async () => {
    const { queue } = await bring()
    await cluster.kill('c')
    await cluster.clock.advance(100)
    const other = await ConsumerProbe.open(a, { queue, credit: 1 })
    await cluster.clock.advance(100)
    expect(other.messages).toMatchObject([{ deliveries: 2 }])
  })

  test('does not hide them from a request that reads them at the same time', async () => {
    const { queue, probe } = await bring()
    const receipts = probe.messages.map(({ receipt }) => receipt)
    const reply = a.queues.client.ask(queue, { kind: 'resume', receipts, leaseMs: 1_000 })
    await cluster.clock.advance(100)
    expect(await reply).toMatchObject({ messages: [{ deliveries: 1 }] })
  })
})
