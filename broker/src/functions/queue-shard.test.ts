import {
  type CommitRequest,
  createMemoryStorage,
  type Operation,
  type StorageAdapter,
} from '@robust/storage-adapters'
import { describe, expect, test, vi } from 'vitest'
import { SWEPT_AT_ONCE } from '../core/limits.ts'
import { HEADER } from '../core/queues/headers.ts'
import { BROKER_ATTEMPT, type ReceiveOptions } from '../core/queues/queue-requests.ts'
import { messageTo } from '../testing/core-cluster.ts'
import { QUEUE, QueueBench, valuesOf } from '../testing/queue-fixtures.ts'
import { settle } from '../testing/virtual-clock.ts'
import { queuePrefix } from './queue-keys.ts'
import { QueuePicker } from './queue-picker.ts'

const RECEIVE: { readonly kind: 'receive' } & ReceiveOptions = {
  kind: 'receive',
  max: 10,
  waitMs: 10_000,
  leaseMs: undefined,
  attempt: undefined,
  wholeGroups: false,
  selector: undefined,
}

async function owned(): Promise<QueueBench> {
  const bench = new QueueBench()
  await bench.own()
  return bench
}

test('a queue that was never used stays closed, also when it is counted; a used one is opened by the next owner', async () => {
  const bench = await owned()
  const call = { queue: 'idle', knownAt: 0, request: { kind: 'figures' as const } }
  bench.define('idle')
  await bench.own()
  await settle()
  const { queues } = bench.shard.counts
  expect(await bench.shard.handle(call)).toMatchObject({ figures: { ready: 0 } })
  expect(await bench.shard.usage('idle')).toMatchObject({ ready: 0 })
  expect(bench.shard.counts.queues).toBe(queues)
  bench.shard.append(call, messageTo('x', 'one'), () => undefined)
  await settle()
  expect(await bench.shard.handle(call)).toMatchObject({ figures: { ready: 1 } })
  await bench.own()
  await settle()
  expect(bench.shard.counts.queues).toBe(queues + 1)
})

test('the next owner opens every used queue among many, and asks storage about no other', async () => {
  const bench = await owned()
  const names = Array.from({ length: 90 }, (_, at) => `queue-${at}`)
  for (const name of names) bench.define(name)
  const used = names.filter((_, at) => at % 3 === 0)
  for (const [at, queue] of used.entries()) {
    // Each delayed message has a key, so these queues fill from none to several pages of a scan.
    for (let count = 0; count <= at; count++) {
      const place = { queue, knownAt: 0, delayMs: count * 60_000 }
      bench.shard.append(place, messageTo('x', 'one'), () => undefined)
    }
  }
  await settle()
  const get = vi.spyOn(bench.storage, 'get')
  await bench.own()
  await expect.poll(() => [...bench.shard.names()]).toEqual(expect.arrayContaining(names))
  expect(bench.shard.counts.queues).toBe(used.length)
  expect(get.mock.calls.filter(([, key]) => key.endsWith('/state')).length).toBeLessThan(
    names.length / 2,
  )
})

describe('queues that the owner hears of after its start', () => {
  /** The second of the queues has a message, and none of them is known any more. */
  async function ownedWithout(names: readonly string[]): Promise<QueueBench> {
    const bench = await owned()
    for (const name of names) bench.define(name)
    await bench.send(['one'], names[1])
    bench.policies.clear()
    return bench
  }

  async function tell(bench: QueueBench, names: readonly string[]): Promise<void> {
    for (const name of [QUEUE, ...names]) bench.define(name)
    for (const name of names) bench.shard.changed(name)
    await settle()
  }

  test('cost no read each, and the used one is opened', async () => {
    const names = Array.from({ length: 90 }, (_, at) => `queue-${at}`)
    const bench = await ownedWithout(names)
    await bench.own()
    const reads = [vi.spyOn(bench.storage, 'get'), vi.spyOn(bench.storage, 'scan')]
    await tell(bench, names)
    expect([...bench.shard.names()].sort()).toEqual([...names].sort())
    expect(await bench.shard.usage('queue-1')).toMatchObject({ ready: 1 })
    expect(bench.shard.counts.queues).toBe(1)
    expect(reads.flatMap(({ mock }): unknown[] => mock.calls).length).toBeLessThan(names.length / 2)
  })

  test('are asked for one by one when the scan fails', async () => {
    const bench = await ownedWithout(['idle', 'used'])
    await bench.own()
    vi.spyOn(bench.storage, 'scan').mockRejectedValueOnce(new Error('not now'))
    await tell(bench, ['idle', 'used'])
    expect(await bench.shard.usage('used')).toMatchObject({ ready: 1 })
    expect(bench.shard.counts.queues).toBe(1)
  })

  test('are opened again when they were stored under this owner, and unknown for a while', async () => {
    const bench = await ownedWithout(['idle', 'used'])
    bench.shard.changed('used')
    await tell(bench, ['idle', 'used'])
    expect(await bench.shard.usage('used')).toMatchObject({ ready: 1 })
  })
})

describe('a queue that its owner has not heard of yet', () => {
  const call = { queue: 'late', knownAt: 7, request: { kind: 'figures' as const } }

  test('is waited for, by what is asked and by what is published', async () => {
    const bench = await owned()
    let arrive: (isKnown: boolean) => void = () => undefined
    const news = new Promise<boolean>((resolve) => {
      arrive = resolve
    })
    bench.news = (version) => (version === 7 ? news : undefined)
    const outcomes: string[] = []
    const asked = bench.shard.handle(call)
    bench.shard.append(call, messageTo('x', 'one'), (outcome) => outcomes.push(outcome))
    await settle()
    expect(outcomes).toEqual([])
    bench.define('late')
    bench.news = () => undefined
    arrive(true)
    expect(await asked).toMatchObject({ kind: 'figures' })
    await settle()
    expect(outcomes).toEqual(['committed'])
    expect(valuesOf(await bench.receive({}, 'late'))).toEqual(['one'])
  })

  test('is not taken for one that is not there when the news does not come', async () => {
    const bench = await owned()
    bench.news = () => Promise.resolve(false)
    const outcomes: string[] = []
    await expect(bench.shard.handle(call)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    bench.shard.append(call, messageTo('x', 'one'), (outcome) => outcomes.push(outcome))
    await settle()
    expect(outcomes).toEqual(['lost'])
    bench.news = () => undefined
    await expect(bench.shard.handle(call)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    bench.shard.append(call, messageTo('x', 'one'), (outcome) => outcomes.push(outcome))
    await settle()
    expect(outcomes).toEqual(['lost', 'committed'])
    expect(bench.errors).toEqual([])
  })
})

describe('a deleted queue', () => {
  test('leaves nothing, whatever was about to be stored', async () => {
    const bench = await owned()
    await bench.send(['one', 'two'])
    const [one] = await bench.receive()
    // Both in the commit that takes all away.
    const settled = bench.settle('acknowledge', one ? [one] : [])
    const received = bench.receive({ waitMs: 5_000, max: 5 })
    bench.policies.delete(QUEUE)
    bench.deleted.add(1)
    bench.shard.changed(QUEUE)
    await Promise.allSettled([settled, received])
    await bench.clock.advance(30_000)
    const range = { shard: 1, from: queuePrefix(1), to: `${queuePrefix(1)}~`, limit: 10 }
    expect(await bench.storage.scan(range)).toEqual([])
    expect(await bench.storage.logs(1)).toEqual([])
    expect(bench.forgotten).toEqual([])
    await bench.clock.advance(31_000)
    expect(bench.forgotten).toEqual([1])
  })
})

describe('what is too much for one commit', () => {
  const MANY = 3_000
  const texts = Array.from({ length: MANY }, (_, at) => `m${at}`)

  /** Nothing of the storage is gone at once; `onDeletion` runs at each commit that deletes. */
  function bounded(onDeletion: () => void): StorageAdapter {
    const real = createMemoryStorage()
    const keysOf = async (operation: Operation): Promise<number> => {
      if (operation.kind !== 'delete-range') return operation.kind === 'delete' ? 1 : 0
      const { from, to } = operation
      return (await real.scan({ shard: 1, from, to, limit: 10 * MANY })).length
    }
    const commit = async (request: CommitRequest) => {
      let deletions = 0
      for (const operation of request.operations) deletions += await keysOf(operation)
      expect(deletions).toBeLessThanOrEqual(2 * SWEPT_AT_ONCE)
      if (deletions > 0) onDeletion()
      await real.commit(request)
    }
    return new Proxy(real, {
      get: (target, name) => {
        const value = Reflect.get(target, name) as unknown
        if (name === 'commit') return commit
        return typeof value === 'function' ? value.bind(target) : value
      },
    })
  }

  test('of a deleted queue is seen by no owner, also one that has not heard of it', async () => {
    let deletions = 0
    let moved = (): void => undefined
    const died = new Promise<void>((resolve) => {
      moved = resolve
    })
    const storage = bounded(() => {
      if (++deletions !== 3) return
      bench.shard.stop()
      bench.abandon()
      moved()
    })
    const bench = new QueueBench({ delayMs: 1_000_000 }, storage)
    await bench.own()
    await bench.send(texts)
    const policy = bench.policies.get(QUEUE)
    bench.policies.delete(QUEUE)
    bench.deleted.add(1)
    bench.shard.changed(QUEUE)
    await died
    if (policy !== undefined) bench.policies.set(QUEUE, policy)
    bench.deleted.clear()
    const range = { shard: 1, from: queuePrefix(1), to: `${queuePrefix(1)}~`, limit: MANY }
    expect((await storage.scan(range)).length).toBeGreaterThan(MANY / 2)
    const owned = bench.own()
    await owned
    await expect
      .poll(() => bench.figures().catch(() => undefined))
      .toMatchObject({ ready: 0, delayed: 0 })
    const keys = (await storage.scan(range)).map(({ key }) => key)
    expect(keys.filter((key) => key.includes('delayed'))).toEqual([])
  })

  test('of a purged queue is gone when that is answered, but for what was sent since', async () => {
    const storage = bounded(() => undefined)
    const bench = new QueueBench({ deduplicationMs: 100_000, deduplicationBy: 'content' }, storage)
    await bench.own()
    await bench.send(texts)
    const deliverAt = String(bench.clock.wallMs() + 1_000_000)
    await bench.send(texts.map((text) => [`${text} later`, { [HEADER.deliverAt]: deliverAt }]))
    for (let taken = 0; taken < MANY / 2; taken += 10) await bench.receive({ max: 10 })
    expect(await bench.handle({ kind: 'purge' })).toMatchObject({ kind: 'done' })
    expect(await bench.figures()).toMatchObject({ ready: 0, inFlight: 0, delayed: 0 })
    expect(await bench.send(['m0'])).toMatchObject([{ kind: 'stored' }])
    await bench.own()
    expect(await bench.figures()).toMatchObject({ ready: 1, inFlight: 0, delayed: 0 })
    expect(await bench.drain()).toEqual(['m0'])
  })

  test('was seen, and is forgotten together', async () => {
    const storage = bounded(() => undefined)
    const bench = new QueueBench({ deduplicationMs: 10_000, deduplicationBy: 'content' }, storage)
    await bench.own()
    for (const text of texts) {
      if (text.endsWith('0')) await bench.clock.advance(1)
      await bench.send([text])
    }
    bench.shard.stop()
    await bench.clock.advance(20_000)
    await bench.own()
    await bench.clock.advance(2_000)
    const seen = `${queuePrefix(1)}seen/`
    expect(await storage.scan({ shard: 1, from: seen, to: `${seen}~`, limit: 10 })).toEqual([])
    expect((await bench.queue()).store.deduplication.size).toBe(0)
  })
})

describe('receive', () => {
  test('of the same attempt takes the place of the one that waits', async () => {
    const bench = await owned()
    const attempt = `${BROKER_ATTEMPT}1`
    const first = bench.handle({ ...RECEIVE, attempt })
    const second = bench.handle({ ...RECEIVE, attempt })
    await settle()
    expect(await first).toMatchObject({ messages: [] })
    await bench.send(['x'])
    const reply = await second
    expect(reply).toMatchObject({ messages: [{ deliveries: 1 }] })
    expect(await bench.handle({ ...RECEIVE, attempt })).toEqual(reply)
  })

  test('that is given up brings nothing back that was purged while it was served', async () => {
    const bench = await owned()
    await bench.send(['purged'])
    const caller = new AbortController()
    const { next } = QueuePicker.prototype
    vi.spyOn(QueuePicker.prototype, 'next')
      .mockImplementationOnce(next)
      .mockImplementationOnce(async () => {
        await bench.handle({ kind: 'purge' })
        caller.abort()
        return undefined
      })
    await (await bench.queue()).handle({ ...RECEIVE, max: 2 }, caller.signal)
    await settle()
    expect(await bench.figures()).toMatchObject({ ready: 0, inFlight: 0 })
  })

  test('of an attempt of a broker is another one after a while', async () => {
    const bench = await owned()
    const attempts = [`${BROKER_ATTEMPT}1`, 'client']
    await bench.send(['x', 'y', 'z'])
    const asked = { ...RECEIVE, max: 1, leaseMs: 1_000_000 }
    const values = []
    for (const waitMs of [0, 31_000, 0]) {
      await bench.clock.advance(waitMs)
      for (const attempt of attempts) {
        const reply = await bench.handle({ ...asked, attempt })
        if (reply.kind === 'received') values.push(...valuesOf(reply.messages))
      }
    }
    expect(values).toEqual(['x', 'y', 'z', 'y', 'z', 'y'])
  })

  test('of an attempt is forgotten when others have brought much since', async () => {
    const bench = await owned()
    const asked = { ...RECEIVE, max: 1, waitMs: 0, leaseMs: 1_000_000 }
    const large = 'x'.repeat(1_000_000)
    const ask = async (attempt: number) => {
      const reply = await bench.handle({ ...asked, attempt: `${BROKER_ATTEMPT}${attempt}` })
      return reply.kind === 'received' ? reply.messages : []
    }
    for (let attempt = 0; attempt < 40; attempt++) {
      await bench.send([large])
      expect(await ask(attempt)).toHaveLength(1)
    }
    expect([await ask(0), await ask(39)].map(({ length }) => length)).toEqual([0, 1])
  })

  test('of more than fits in one answer gets a part', async () => {
    const bench = await owned()
    const large = 'x'.repeat(900_000)
    await bench.send([large, large, large, large])
    expect(await bench.receive({ max: 10 })).toHaveLength(3)
    expect(await bench.receive({ max: 10 })).toHaveLength(1)
  })

  test('finds what was sent before, whoever is being served at that moment', async () => {
    const bench = await owned()
    const others = [
      bench.handle({ ...RECEIVE, waitMs: 60_000, selector: "colour = 'none'" }),
      bench.handle({ ...RECEIVE, waitMs: 60_000, selector: "colour = 'never'" }),
    ]
    for (let i = 0; i < 300; i++) {
      await bench.send([String(i)])
      // At every step of a look for the others.
      for (let step = 0; step < i % 30; step++) await Promise.resolve()
      const messages = await bench.receive()
      expect(valuesOf(messages)).toEqual([String(i)])
      await bench.settle('acknowledge', messages)
    }
    await bench.clock.advance(60_000)
    for (const other of await Promise.all(others)) expect(other).toMatchObject({ messages: [] })
  })

  test('with a selector that is none is refused', async () => {
    const bench = await owned()
    const asked = bench.handle({ ...RECEIVE, selector: '= =' })
    await expect(asked).rejects.toMatchObject({ code: 'REFUSED' })
  })
})

describe('figures', () => {
  test('tell of the oldest message, and read it once', async () => {
    const bench = await owned()
    const sentAtMs = bench.clock.wallMs()
    await bench.send(['one', 'two'])
    await bench.own()
    await bench.clock.advance(3_000)
    const read = bench.storage.read.bind(bench.storage)
    let reads = 0
    bench.storage.read = (request) => {
      reads++
      return read(request)
    }
    for (let scrape = 0; scrape < 3; scrape++) {
      expect(await bench.shard.usage(QUEUE)).toMatchObject({ ready: 2, oldestAtMs: sentAtMs })
    }
    expect(reads).toBe(1)
    await bench.drain()
    expect(await bench.shard.usage(QUEUE)).toMatchObject({ ready: 0, oldestAtMs: undefined })
  })

  test('count the bytes of the first message too, also at the next owner', async () => {
    const bench = await owned()
    await bench.send(['12345'])
    const { bytes } = await bench.figures()
    expect(bytes).toBeGreaterThanOrEqual(5)
    await bench.own()
    expect((await bench.figures()).bytes).toBe(bytes)
    await bench.send(['12345'])
    expect((await bench.figures()).bytes).toBe(2 * bytes)
    await bench.drain()
    expect((await bench.figures()).bytes).toBe(0)
  })
})

describe('peek and delayed', () => {
  test('give what fits in one answer, and the rest when asked again', async () => {
    const bench = await owned()
    const large = 'x'.repeat(900_000)
    const later = { 'deliver-at': String(bench.clock.wallMs() + 60_000) }
    for (let i = 0; i < 4; i++) await bench.send([large, [large, later]])
    const peeked = await bench.handle({ kind: 'peek', max: 10, after: undefined })
    if (peeked.kind !== 'peeked') throw new Error(peeked.kind)
    expect(peeked.messages).toHaveLength(3)
    const after = peeked.messages[2]
    const rest = await bench.handle({ kind: 'peek', max: 10, after })
    expect(rest).toMatchObject({ messages: [{ offset: 3 }] })
    const first = await bench.handle({ kind: 'delayed', max: 10, after: '' })
    if (first.kind !== 'delayed') throw new Error(first.kind)
    expect(first.messages).toHaveLength(3)
    const more = { kind: 'delayed' as const, max: 10, after: first.messages[2]?.handle ?? '' }
    expect(await bench.handle(more)).toMatchObject({ messages: [{}] })
  })
})
