import { createMemoryStorage } from '@robust/storage-adapters'
import { describe, expect, test } from 'vitest'
import type { Received } from '../core/queues/queue-requests.ts'
import { decodeReceipt, encodeReceipt } from '../core/queues/receipt.ts'
import { QueueBench, valuesOf } from '../testing/queue-fixtures.ts'
import { settle } from '../testing/virtual-clock.ts'

async function benchOf(...args: ConstructorParameters<typeof QueueBench>): Promise<QueueBench> {
  const bench = new QueueBench(...args)
  await bench.own()
  return bench
}

const numbers = (count: number) => Array.from({ length: count }, (_, at) => String(at))

describe('a queue', () => {
  test('gives each message to one receiver, in order, and forgets what is acknowledged', async () => {
    const bench = await benchOf()
    await bench.send(numbers(25))
    const first = await bench.receive({ max: 10 })
    const second = await bench.receive({ max: 10 })
    expect(valuesOf(first)).toEqual(numbers(10))
    expect(valuesOf(second)).toEqual(numbers(20).slice(10))
    expect(await bench.figures()).toMatchObject({ ready: 5, inFlight: 20 })
    expect(await bench.settle('acknowledge', [...second, ...first])).toEqual(
      Array.from({ length: 20 }, () => 'done'),
    )
    expect(await bench.settle('acknowledge', first.slice(0, 1))).toEqual(['gone'])
    await bench.own()
    expect(await bench.drain()).toEqual(numbers(25).slice(20))
    expect(await bench.figures()).toMatchObject({ ready: 0, inFlight: 0, bytes: 0 })
    expect(bench.errors).toEqual([])
  })

  test('gives out again what was not acknowledged in time, and not before, whoever owns it', async () => {
    const bench = await benchOf({ leaseMs: 1_000 })
    await bench.send(['a', 'b'])
    const [a] = await bench.receive()
    await bench.clock.advance(500)
    await bench.own()
    expect(valuesOf(await bench.receive({ max: 5 }))).toEqual(['b'])
    await bench.clock.advance(499)
    expect(await bench.receive()).toEqual([])
    await bench.clock.advance(1)
    const [again] = await bench.receive()
    expect(again).toMatchObject({ deliveries: 2 })
    expect(again?.firstDeliveredAtMs).toBe(a?.firstDeliveredAtMs)
    // The first receiver comes too late.
    expect(await bench.settle('acknowledge', a ? [a] : [])).toEqual(['stale'])
    expect(await bench.settle('acknowledge', again ? [again] : [])).toEqual(['done'])
  })

  test.each([0, 1, 300])('a lease of %i ms ends then', async (leaseMs) => {
    const bench = await benchOf({ leaseMs, deliveriesMax: 2, deadLetterQueue: 'default/dead' })
    bench.define('default/dead')
    await bench.send(['a'])
    expect(valuesOf(await bench.receive())).toEqual(['a'])
    if (leaseMs > 0) {
      await bench.clock.advance(leaseMs - 1)
      expect(await bench.receive()).toEqual([])
    }
    await bench.clock.advance(leaseMs === 0 ? 0 : 1)
    expect(await bench.receive()).toMatchObject([{ deliveries: 2 }])
    await bench.clock.advance(leaseMs)
    expect(await bench.receive()).toEqual([])
    expect(await bench.drain('default/dead')).toEqual(['a'])
  })

  test('takes a message back once, however often its lease was extended', async () => {
    const policy = { leaseMs: 1_000, deliveriesMax: 1, deadLetterQueue: 'default/dead' }
    const bench = await benchOf(policy)
    bench.define('default/dead')
    await bench.send(['a'])
    const received = await bench.receive()
    const extend = { kind: 'extend', leaseMs: 1_000 } as const
    expect(await bench.settle(extend, [...received, ...received])).toEqual(['done', 'done'])
    await bench.clock.advance(1_000)
    expect(await bench.drain('default/dead')).toEqual(['a'])
    expect((await bench.queue()).counts.deadLettered).toBe(1)
  })

  test('takes the receipt of an owner that is gone, as text', async () => {
    const bench = await benchOf()
    await bench.send(['a'])
    const [a] = (await bench.receive()) as [Received]
    const receipt = decodeReceipt(encodeReceipt(a.receipt))
    await bench.own()
    expect(receipt).toEqual(a.receipt)
    expect(await bench.settle('acknowledge', receipt ? [{ receipt }] : [])).toEqual(['done'])
    await bench.clock.advance(60_000)
    expect(await bench.receive()).toEqual([])
    for (const bad of ['', 'x', '!!', 'e30', encodeReceipt({ ...a.receipt, offset: -1 })]) {
      expect(decodeReceipt(bad)).toBeUndefined()
    }
    const other = { receipt: { ...a.receipt, queueId: 99 } }
    expect(await bench.settle('acknowledge', [other])).toEqual(['gone'])
  })

  test('leases are extended, given back at once or later, and end', async () => {
    const bench = await benchOf({ leaseMs: 1_000 })
    await bench.send(['a'])
    const one = await bench.receive()
    await bench.clock.advance(900)
    expect(await bench.settle({ kind: 'extend', leaseMs: 5_000 }, one)).toEqual(['done'])
    await bench.clock.advance(4_999)
    expect(await bench.receive()).toEqual([])
    await bench.own()
    expect(await bench.receive()).toEqual([])
    await bench.clock.advance(1)
    const two = await bench.receive()
    expect(two[0]).toMatchObject({ deliveries: 2 })
    await bench.settle({ kind: 'release', delayMs: 300, failed: false }, two)
    expect(await bench.figures()).toMatchObject({ ready: 0, delayed: 1, inFlight: 0 })
    await bench.own()
    await bench.clock.advance(299)
    expect(await bench.receive()).toEqual([])
    await bench.clock.advance(1)
    const three = await bench.receive()
    expect(three[0]).toMatchObject({ deliveries: 2 })
    expect(await bench.settle({ kind: 'extend', leaseMs: 0 }, three)).toEqual(['done'])
    expect(valuesOf(await bench.receive())).toEqual(['a'])
  })

  test('a lease that has ended goes on when nobody else got the message', async () => {
    const bench = await benchOf({ leaseMs: 1_000 })
    await bench.send(['a'])
    const one = await bench.receive()
    await bench.clock.advance(1_500)
    expect(await bench.settle({ kind: 'extend', leaseMs: 2_000 }, one)).toEqual(['done'])
    expect(await bench.figures()).toMatchObject({ ready: 0, inFlight: 1 })
    await bench.own()
    await bench.clock.advance(1_999)
    expect(await bench.receive()).toEqual([])
    await bench.clock.advance(1)
    expect(await bench.receive()).toMatchObject([{ deliveries: 2 }])
    expect(await bench.settle({ kind: 'extend', leaseMs: 2_000 }, one)).toEqual(['stale'])
  })

  test('any lease counts where that is asked for, but takes nothing from a consumer', async () => {
    const bench = await benchOf({ leaseMs: 1_000 })
    await bench.send(['a'])
    const one = await bench.receive()
    await bench.clock.advance(1_000)
    expect(await bench.receive()).toHaveLength(1)
    const extend = { kind: 'extend', leaseMs: 3_000, anyLease: true } as const
    expect(await bench.settle(extend, one)).toEqual(['done'])
    await bench.clock.advance(2_999)
    expect(await bench.receive()).toEqual([])
    await bench.clock.advance(1)
    const { receivers } = await bench.queue()
    const options = { id: 'c', node: 'b1', nodeEpoch: 1, priority: 0, matches: undefined }
    receivers.addConsumer({ ...options, push: () => undefined }, 1)
    await settle()
    const acknowledge = { kind: 'acknowledge', anyLease: true } as const
    expect(await bench.settle(acknowledge, one)).toEqual(['stale'])
    expect(await bench.figures()).toMatchObject({ inFlight: 1 })
  })

  test('a lease that has ended does not go on in an ordered queue', async () => {
    const bench = await benchOf({ leaseMs: 1_000, order: 'group' })
    await bench.send([['a', { group: 'g' }]])
    const one = await bench.receive()
    await bench.clock.advance(1_000)
    expect(await bench.settle({ kind: 'extend', leaseMs: 2_000 }, one)).toEqual(['not-leased'])
    expect(valuesOf(await bench.receive())).toEqual(['a'])
  })

  test('a receiver that waits gets the next message at once, or nothing in the end', async () => {
    const bench = await benchOf()
    const first = bench.receive({ waitMs: 10_000, max: 2 })
    const second = bench.receive({ waitMs: 1_000 })
    await bench.clock.advance(500)
    await bench.send(['a'])
    expect(valuesOf(await first)).toEqual(['a'])
    await bench.clock.advance(500)
    expect(await second).toEqual([])
    const third = bench.receive({ waitMs: 10_000 })
    await settle()
    const moved = expect(third).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await bench.own()
    await moved
  })

  test('messages wait for their time, to the millisecond, over changes of the owner', async () => {
    const bench = await benchOf()
    const now = bench.clock.wallMs()
    await bench.send([
      ['later', { 'deliver-at': String(now + 60_000) }],
      ['soon', { 'deliver-at': String(now + 10) }],
      'now',
    ])
    expect(await bench.drain()).toEqual(['now'])
    await bench.own()
    await bench.clock.advance(9)
    expect(await bench.drain()).toEqual([])
    await bench.clock.advance(1)
    expect(await bench.drain()).toEqual(['soon'])
    await bench.own()
    expect(await bench.figures()).toMatchObject({ delayed: 1, ready: 0 })
    await bench.clock.advance(59_990)
    expect(await bench.drain()).toEqual(['later'])
    expect(await bench.figures()).toMatchObject({ delayed: 0, ready: 0 })
  })

  test.each(['1e21', '1e30', '1.5e300'])(
    'a message for the time %s holds up no other',
    async (far) => {
      const bench = await benchOf()
      const soon = String(bench.clock.wallMs() + 10)
      await bench.send([
        ['never', { 'deliver-at': far }],
        ['soon', { 'deliver-at': soon }],
      ])
      await bench.clock.advance(10)
      expect(await bench.drain()).toEqual(['soon'])
      await bench.own()
      expect(await bench.figures()).toMatchObject({ delayed: 1, ready: 0 })
    },
  )

  test('what falls due is leased in the commit that moves it, and pushed when that is stored', async () => {
    const storage = createMemoryStorage()
    const bench = await benchOf({}, storage)
    const dueAt = (ms: number) => ({ 'deliver-at': String(bench.clock.wallMs() + ms) })
    await bench.send([['to receive', dueAt(100)]])
    await bench.send([['to push', dueAt(200)]])
    const commit = storage.commit.bind(storage)
    let commits = 0
    let release: (() => void) | undefined
    storage.commit = async (request) => {
      commits++
      await new Promise<void>((resolve) => {
        release = resolve
      })
      return commit(request)
    }
    let received: readonly Received[] | undefined
    void bench.receive({ waitMs: 5_000 }).then((messages) => {
      received = messages
    })
    const another = bench.send([['later', dueAt(10_000)]])
    await bench.clock.advance(100)
    release?.()
    await another
    await settle()
    expect(received).toBeUndefined()
    release?.()
    await settle()
    expect(valuesOf(received ?? [])).toEqual(['to receive'])
    expect(commits).toBe(2)

    const pushed: Received[] = []
    const queue = await bench.queue()
    const consumer = { id: 'c', node: 'b1', nodeEpoch: 1, priority: 0, matches: undefined }
    queue.receivers.addConsumer({ ...consumer, push: (message) => pushed.push(message) }, 5)
    await bench.clock.advance(100)
    expect(pushed).toEqual([])
    release?.()
    await settle()
    expect(valuesOf(pushed)).toEqual(['to push'])
    expect(bench.errors).toEqual([])
  })

  test('delayed messages are listed and cancelled', async () => {
    const bench = await benchOf({ delayMs: 1_000 })
    const outcomes = await bench.send(['a', 'b', 'c'])
    const handles = outcomes.map((outcome) => (outcome.kind === 'stored' ? outcome.handle : ''))
    await bench.own()
    const listed = await bench.handle({ kind: 'delayed', max: 2, after: '' })
    expect(listed.kind === 'delayed' && valuesOf(listed.messages)).toEqual(['a', 'b'])
    const cancel = (handle = '') => bench.handle({ kind: 'cancel', handle })
    expect(await cancel(handles[1])).toEqual({ kind: 'done', existed: true })
    expect(await cancel(handles[1])).toEqual({ kind: 'done', existed: false })
    expect(await cancel('x')).toEqual({ kind: 'done', existed: false })
    await bench.own()
    await bench.clock.advance(1_000)
    expect(await bench.drain()).toEqual(['a', 'c'])
    expect(await cancel(handles[0])).toEqual({ kind: 'done', existed: false })
  })

  test('many more delayed messages than fit in memory come each once, in order', async () => {
    const bench = await benchOf()
    const now = bench.clock.wallMs()
    const due = numbers(20_000).map((at) => now + 1_000 + ((Number(at) * 7_919) % 20_000))
    for (let at = 0; at < due.length; at += 1_000) {
      const page = due.slice(at, at + 1_000)
      await bench.send(page.map((ms) => [String(ms), { 'deliver-at': String(ms) }] as const))
    }
    expect((await bench.queue()).store.delay.inMemory).toBeLessThan(5_000)
    const received: number[] = []
    for (let step = 0; step < 21; step++) {
      if (step === 7) await bench.own()
      await bench.clock.advance(1_000)
      for (const value of await bench.drain()) {
        expect(Number(value)).toBeLessThanOrEqual(bench.clock.wallMs())
        expect(Number(value)).toBeGreaterThan(bench.clock.wallMs() - 1_000)
        received.push(Number(value))
      }
    }
    expect(received).toEqual(due.sort((a, b) => a - b))
  }, 60_000)

  test('of a group one message at a time is out; other groups go on; order stays', async () => {
    const bench = await benchOf({ order: 'group', leaseMs: 1_000 })
    const of = (group: string, value: string) => [value, { group }] as const
    await bench.send([of('g', 'g1'), of('g', 'g2'), of('h', 'h1'), of('g', 'g3'), of('h', 'h2')])
    const first = await bench.receive({ max: 10 })
    expect(valuesOf(first)).toEqual(['g1', 'h1'])
    expect(await bench.receive()).toEqual([])
    await bench.own()
    expect(await bench.receive()).toEqual([])
    await bench.settle('acknowledge', first.slice(1))
    expect(valuesOf(await bench.receive({ max: 10 }))).toEqual(['h2'])
    // The first of the group comes again before the others.
    await bench.clock.advance(1_000)
    const again = await bench.receive({ max: 10 })
    expect(valuesOf(again)).toEqual(['g1', 'h2'])
    await bench.settle('acknowledge', again)
    expect(await bench.drain()).toEqual(['g2', 'g3'])
  })

  test('a receiver may have a group as a whole, and nobody else has of it meanwhile', async () => {
    const bench = await benchOf({ order: 'group' })
    await bench.send(numbers(6).map((value) => [value, { group: 'g' }] as const))
    const three = await bench.receive({ max: 3, wholeGroups: true })
    expect(valuesOf(three)).toEqual(['0', '1', '2'])
    expect(await bench.receive({ max: 3, wholeGroups: true })).toEqual([])
    await bench.settle('release', three.slice(1, 2))
    expect(await bench.receive({ max: 3, wholeGroups: true })).toEqual([])
    await bench.settle('acknowledge', [three[0], three[2]] as Received[])
    expect(valuesOf(await bench.receive({ max: 9, wholeGroups: true }))).toEqual([
      '1',
      '3',
      '4',
      '5',
    ])
  })

  test('a receive has as much of a group as there is before it has of the next', async () => {
    const bench = await benchOf({ order: 'group' })
    const sent = ['g1', 'h1', 'g2', 'i1', 'g3', 'h2']
    await bench.send(sent.map((value) => [value, { group: value[0] ?? '' }] as const))
    const all = await bench.receive({ max: 5, wholeGroups: true })
    expect(valuesOf(all)).toEqual(['g1', 'g2', 'g3', 'h1', 'h2'])
  })

  test('a group that came back stands behind those that wait, also those that came since', async () => {
    const bench = await benchOf({ order: 'group' })
    const send = (...values: string[]) =>
      bench.send(values.map((value) => [value, { group: value[0] ?? '' }] as const))
    const one = () => bench.receive({ max: 1, wholeGroups: true })
    await send('g1', 'g2', 'h1', 'h2')
    const g = await one()
    await send('i1')
    await bench.settle('acknowledge', g)
    await send('k1')
    const [h, i] = [await one(), await one()]
    expect(valuesOf([...h, ...i])).toEqual(['h1', 'i1'])
    await bench.settle('release', h)
    await bench.settle('release', i)
    expect(await bench.drain()).toEqual(['g2', 'k1', 'h1', 'i1', 'h2'])
    expect(await bench.figures()).toMatchObject({ ready: 0, inFlight: 0 })
  })

  test.each([
    ['0', '0'],
    ['1', ''],
    ['2', ''],
    ['01', '01'],
    ['10', '01'],
    ['02', '0'],
    ['12', ''],
    ['012', '01234'],
  ])('of three of a group %s come back: there is "%s" to be had', async (back, expected) => {
    const bench = await benchOf({ order: 'group' })
    await bench.send(numbers(5).map((value) => [value, { group: 'g' }] as const))
    const out = await bench.receive({ max: 3, wholeGroups: true })
    for (const at of back) await bench.settle('release', out.slice(Number(at), Number(at) + 1))
    const again = await bench.receive({ max: 9, wholeGroups: true })
    expect(valuesOf(again).join('')).toBe(expected)
    expect(await bench.receive({ max: 9, wholeGroups: true })).toEqual([])
  })

  test('the first that is left of a group comes again while later ones are out, at any owner', async () => {
    const bench = await benchOf({ order: 'group', leaseMs: 10_000 })
    await bench.send(numbers(4).map((value) => [value, { group: 'g' }] as const))
    const out = await bench.receive({ max: 3, wholeGroups: true })
    await bench.settle('acknowledge', out.slice(0, 1))
    await bench.settle({ kind: 'extend', leaseMs: 1_000 }, out.slice(1, 2))
    const waiting = bench.receive({ max: 9, wholeGroups: true, waitMs: 5_000 })
    await bench.clock.advance(1_000)
    const again = await waiting
    expect(valuesOf(again)).toEqual(['1'])
    await bench.settle('release', again)
    await bench.own()
    expect(valuesOf(await bench.receive({ max: 9, wholeGroups: true }))).toEqual(['1'])
    // The receiver of the third is done with it: the fourth still waits for the second.
    await bench.settle('acknowledge', out.slice(2))
    expect(await bench.receive({ max: 9, wholeGroups: true })).toEqual([])
  })

  test('the same attempt gets the same messages while they are leased', async () => {
    const bench = await benchOf({ leaseMs: 1_000 })
    await bench.send(['a', 'b', 'c'])
    const first = await bench.receive({ max: 2, attempt: 'x' })
    expect(await bench.receive({ max: 2, attempt: 'x' })).toEqual(first)
    expect(valuesOf(await bench.receive({ max: 2, attempt: 'y' }))).toEqual(['c'])
    await bench.settle('acknowledge', first.slice(0, 1))
    expect(await bench.receive({ max: 2, attempt: 'x' })).toEqual([])
  })

  test.each([false, true])('the same attempt begins its leases anew (moved: %s)', async (moves) => {
    const bench = await benchOf({ leaseMs: 1_000 })
    await bench.send(['a'])
    await bench.receive({ attempt: 'x' })
    await bench.clock.advance(900)
    await bench.receive({ attempt: 'x' })
    if (moves) await bench.own()
    await bench.clock.advance(900)
    expect(await bench.receive()).toEqual([])
    await bench.clock.advance(200)
    expect(await bench.receive()).toMatchObject([{ deliveries: 2 }])
  })

  test('the same attempt gets nothing that was purged', async () => {
    const bench = await benchOf({ leaseMs: 1_000 })
    await bench.send(['a'])
    await bench.receive({ attempt: 'x' })
    await bench.handle({ kind: 'purge' })
    expect(await bench.receive({ attempt: 'x' })).toEqual([])
  })

  test('a message that is sent again is stored once, by id or by content, for a time', async () => {
    const bench = await benchOf({ deduplicationMs: 1_000, deduplicationBy: 'content' })
    const byId = ['a', { 'deduplication-id': 'x' }] as const
    const [first] = await bench.send([byId])
    await bench.own()
    const [again] = await bench.send([['other', { 'deduplication-id': 'x' }]])
    expect(again).toMatchObject({ kind: 'duplicate' })
    expect(first?.kind === 'stored' && again?.kind === 'duplicate' && again.messageId).toBe(
      first?.kind === 'stored' ? first.messageId : '',
    )
    expect((await bench.send(['same', 'same'])).map(({ kind }) => kind)).toEqual([
      'stored',
      'duplicate',
    ])
    await bench.clock.advance(1_000)
    await bench.own()
    expect((await bench.send([byId])).map(({ kind }) => kind)).toEqual(['stored'])
    expect(await bench.drain()).toEqual(['a', 'same', 'a'])
    await bench.clock.advance(3_000)
    expect((await bench.queue()).store.deduplication.size).toBe(0)
  })

  test('higher priorities go first, and what came back goes before what is new of its level', async () => {
    const bench = await benchOf({ priorities: 10, priorityDefault: 4 })
    await bench.send([
      ['low', { priority: '0' }],
      'default',
      ['high', { priority: '9' }],
      ['beyond', { priority: '200' }],
      ['low again', { priority: '-3' }],
    ])
    const [high] = await bench.receive()
    expect(valuesOf(high ? [high] : [])).toEqual(['high'])
    await bench.settle('release', high ? [high] : [])
    await bench.own()
    expect(await bench.drain()).toEqual(['high', 'beyond', 'default', 'low', 'low again'])
  })
})
