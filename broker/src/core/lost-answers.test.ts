/** Broker `a` asks the owner `b`, which does what is asked; its answer is lost with the link. */
import { createMemoryStorage, exportFrames, importFrames } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import {
  CoreCluster,
  type CoreNode,
  messageTo,
  TestClient,
  wanting,
} from '../testing/core-cluster.ts'
import { settle } from '../testing/virtual-clock.ts'
import type { AttachOptions } from './attached-session.ts'
import { SHARD_WAIT_MS } from './limits.ts'

const GROUP = '$share/g/t'
const QUIETLY = { publishWill: false, expirySeconds: undefined }
const will = { message: messageTo('t', 'gone'), delaySeconds: 0 }

let cluster: CoreCluster
let a: CoreNode
let b: CoreNode

beforeEach(async () => {
  cluster = new CoreCluster(createMemoryStorage(), 1)
  a = cluster.join('a')
  b = cluster.join('b')
  await cluster.own(0, 'b')
})

/** Leaves the link cut. The returned function heals it, and tells the result or the error. */
async function loseAnswer(call: () => Promise<unknown>): Promise<() => Promise<unknown>> {
  cluster.delaysRequests = true
  cluster.latencyMs = (from) => (from === 'b' ? 100 : 0)
  const outcome = call().catch((error: unknown) => error)
  await settle()
  await cluster.clock.advance(50)
  await cluster.cut('a', 'b')
  cluster.latencyMs = () => 0
  await cluster.clock.advance(100)
  return async () => {
    await cluster.cut('a', 'b', false)
    await cluster.clock.advance(3_000)
    return outcome
  }
}

async function connect(node: CoreNode, more: Partial<AttachOptions> = {}) {
  const client = new TestClient()
  const usual = { session: 's', cleanStart: false, expirySeconds: 60, window: 9, will: undefined }
  const session = await node.messaging.attach({ ...usual, ...more }, client)
  session.start()
  await settle()
  return { client, session }
}

async function subscriber(node: CoreNode, filter: string, more: Partial<AttachOptions> = {}) {
  const connected = await connect(node, more)
  await connected.session.subscribe([wanting(filter)])
  return connected
}

describe('a connection', () => {
  test.each([false, true])('does not take over from itself; new owner: %s', async (moves) => {
    const watcher = await subscriber(b, 't', { session: 'watcher' })
    const heal = await loseAnswer(() => connect(a, { will }))
    if (moves) await cluster.own(0, 'b')
    expect(await heal()).toMatchObject({ session: { present: false } })
    expect(watcher.client.inbox).toEqual([])
  })

  test.each([false, true])(
    'leaves the session of a later one alone; new owner: %s',
    async (moves) => {
      const heal = await loseAnswer(() => connect(a, { cleanStart: true }))
      const later = await subscriber(b, 't', { cleanStart: true })
      await later.session.detach(QUIETLY)
      await b.messaging.publishAndWait(messageTo('t', 'kept'))
      if (moves) await cluster.own(0, 'b')
      expect(await heal()).toMatchObject({ code: 'TAKEN_OVER' })
      expect((await connect(b)).client.inbox).toEqual(['kept'])
    },
  )

  test.each(['ab', 'ba'])('wins against an earlier one that waits too: %s', async (order) => {
    const [one, other] = order === 'ab' ? [a, b] : [b, a]
    b.hosted.remove(0)
    await cluster.disown(0)
    connect(one).catch(() => undefined)
    await cluster.clock.advance(2_000)
    const later = connect(other)
    await cluster.clock.advance(2_000)
    await cluster.own(0, 'b')
    await cluster.clock.advance(2_000)
    expect((await later).client.evictions).toBe(0)
  })

  test('that waits is not kept out by a clock that was ahead', async () => {
    const ahead = vi
      .spyOn(cluster.clock, 'wallMs')
      .mockReturnValue(cluster.clock.nowMs() + 3_600_000)
    await (await connect(b)).session.detach(QUIETLY)
    ahead.mockRestore()
    await cluster.cut('a', 'b')
    const heal = await loseAnswer(() => connect(a))
    expect(await heal()).toMatchObject({ session: { present: true } })
  })

  test('that failed lets its session expire, and leaves no will', async () => {
    const watcher = await subscriber(b, 't', { session: 'watcher' })
    const heal = await loseAnswer(() => connect(a, { will }))
    await cluster.clock.advance(2 * SHARD_WAIT_MS)
    expect(await heal()).toMatchObject({ code: 'UNAVAILABLE' })
    await cluster.clock.advance(61_000)
    expect((await connect(b)).session.present).toBe(false)
    expect(watcher.client.inbox).toEqual([])
  })

  test('that was taken over unawares does not get the session back after a move', async () => {
    const first = await connect(a, { will })
    await cluster.own(0, 'b')
    await cluster.cut('a', 'b')
    await (await connect(b, { cleanStart: true })).session.detach(QUIETLY)
    await cluster.cut('a', 'b', false)
    expect([first.client.evictions, b.hosted.get(0)?.sessions.offline]).toEqual([1, 1])
  })

  test('does not cancel a will that fell due while its session had no owner', async () => {
    const watcher = await subscriber(b, 't', { session: 'watcher' })
    const { session } = await connect(a, { will: { ...will, delaySeconds: 2 } })
    await session.detach({ ...QUIETLY, publishWill: true })
    b.hosted.get(0)?.sessions.stop()
    b.hosted.remove(0)
    await cluster.clock.advance(3_000)
    await Promise.all([connect(b), cluster.own(0, 'b')])
    await cluster.clock.advance(1_000)
    expect(watcher.client.inbox).toEqual(['gone'])
  })

  test.each([false, true])(
    'that left in order has no will when the next one is faster; a message under way: %s',
    async (publishes) => {
      const watcher = await subscriber(b, 't', { session: 'watcher' })
      const { session } = await connect(a, { will })
      if (publishes) {
        cluster.latencyMs = () => 10
        const receipt = { source: session.source, settle: () => undefined }
        a.messaging.publish(messageTo('state', 'off', { qos: 0, retain: true }), receipt)
      } else await cluster.cut('a', 'b')
      void session.detach(QUIETLY)
      await settle()
      // The link is back, and the detach still waits for its next try.
      vi.spyOn(a.messaging, 'changed').mockReturnValue()
      await cluster.cut('a', 'b', false)
      await Promise.all([connect(b), cluster.clock.advance(3_000)])
      expect(watcher.client.inbox).toEqual([])
    },
  )

  test.each([0, 60])(
    'that is evicted by an owner that cannot store it ends at the next one; expiry: %i',
    async (expirySeconds) => {
      const watcher = await subscriber(b, 't', { session: 'watcher' })
      const { client } = await connect(a, { will, expirySeconds })
      const owner = b.hosted.get(0)
      owner?.writer.pause(() => undefined)
      // The next connection dies with the owner, so nobody asks again.
      const next = { session: 's', cleanStart: false, expirySeconds, window: 9, will: undefined }
      owner?.sessions.attach({ ...next, node: 'b', nodeEpoch: b.nodeEpoch }).catch(() => undefined)
      await settle()
      await cluster.own(0, 'b')
      await cluster.clock.advance(3_000)
      expect([client.evictions, watcher.client.inbox.slice(0, 1)]).toEqual([1, ['gone']])
      await cluster.clock.advance(60_000)
      expect(b.hosted.get(0)?.sessions.size).toBe(1)
    },
  )

  test('that failed does not detach the next one', async () => {
    const heal = await loseAnswer(() => connect(a))
    await cluster.clock.advance(2 * SHARD_WAIT_MS)
    await connect(b)
    await heal()
    expect(b.hosted.get(0)?.sessions.offline).toBe(0)
  })
})

describe('a shared subscription', () => {
  // The runner fails on a rejection without a handler, which would end a broker.
  test.each(['subscribe', 'unsubscribe'])('has one error for a %s that times out', async (what) => {
    const { session } = await subscriber(a, GROUP)
    const heal = await loseAnswer(() =>
      what === 'subscribe' ? session.subscribe([wanting(GROUP)]) : session.unsubscribe([GROUP]),
    )
    await cluster.clock.advance(2 * SHARD_WAIT_MS)
    expect(await heal()).toMatchObject({ code: 'UNAVAILABLE' })
  })

  test.each([false, true])(
    'outlasts the leave of an earlier connection; new owner: %s',
    async (moves) => {
      const first = await subscriber(a, GROUP, { expirySeconds: 0 })
      const heal = await loseAnswer(() => first.session.detach(QUIETLY))
      await (await subscriber(b, GROUP)).session.detach(QUIETLY)
      await b.messaging.publishAndWait(messageTo('t', 'kept'))
      if (moves) await cluster.own(0, 'b')
      await heal()
      expect((await connect(b)).client.shared).toEqual(['kept'])
    },
  )

  test('knows its members in a new cluster, whose epochs begin anew', async () => {
    for (let moves = 0; moves < 5; moves++) await cluster.own(0, 'b')
    await (await subscriber(b, GROUP)).session.detach(QUIETLY)
    await b.messaging.publishAndWait(messageTo('t', 'kept'))
    // An import wants a storage that can adopt, although it adopts nothing for a new cluster.
    const storage = Object.assign(createMemoryStorage(), { adopt: async () => undefined })
    const sum = { shards: 0, logs: 0, batches: 0, keys: 0, bytes: 0 }
    await importFrames(exportFrames(cluster.storage, sum), storage, { forNewCluster: true, sum })
    cluster = new CoreCluster(storage, 1)
    const c = cluster.join('c')
    await cluster.own(0, 'c')
    expect((await connect(c)).client.shared).toEqual(['kept'])
  })

  test('waits for members that have not joined its new owner yet, and then ends', async () => {
    const slow = await subscriber(a, GROUP, { session: 'slow', expirySeconds: 0 })
    const quick = await subscriber(b, GROUP)
    await cluster.cut('a', 'b')
    await cluster.own(0, 'b')
    await quick.session.unsubscribe([GROUP])
    await b.messaging.publishAndWait(messageTo('t', 'kept'))
    await cluster.cut('a', 'b', false)
    await cluster.clock.advance(3_000)
    expect(new Set(slow.client.shared)).toEqual(new Set(['kept']))
    await slow.session.unsubscribe([GROUP])
    await cluster.clock.advance(61_000)
    expect(b.hosted.get(0)?.groups.groups()).toEqual([])
  })
})

describe('a queue', () => {
  async function fill(): Promise<void> {
    await b.queues.client.create('q', { bindings: ['t'] })
    await b.messaging.publishAndWait(messageTo('t', 'x'))
  }

  async function receive() {
    const usual = { max: 9, waitMs: 0, leaseMs: 60_000, attempt: undefined, selector: undefined }
    const reply = await b.queues.client.ask('q', { kind: 'receive', ...usual, wholeGroups: false })
    return reply.kind === 'received' ? reply.messages : []
  }

  test.each(['purge', 'clear'] as const)(
    'is not hit by the %s of its predecessor',
    async (kind) => {
      await fill()
      const heal = await loseAnswer(() => a.queues.client.ask('q', { kind }))
      await b.queues.client.delete('q')
      await fill()
      await heal()
      expect(await receive()).toHaveLength(1)
    },
  )

  test.each([true, false])('gives a message back once; by any lease: %s', async (anyLease) => {
    await fill()
    const action = { kind: 'extend', leaseMs: 0, anyLease } as const
    const settlements = (await receive()).map(({ receipt }) => ({ receipt, action }))
    const heal = await loseAnswer(() => a.queues.client.ask('q', { kind: 'settle', settlements }))
    expect(await receive()).toHaveLength(1)
    expect(await heal()).toMatchObject({ outcomes: ['done'] })
    expect(await receive()).toEqual([])
  })
})
