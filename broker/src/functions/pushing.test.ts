import { describe, expect, test, vi } from 'vitest'
import { HEADER, textHeader } from '../core/queues/headers.ts'
import type { Received } from '../core/queues/queue-requests.ts'
import { QueueBench, valuesOf } from '../testing/queue-fixtures.ts'
import { settle } from '../testing/virtual-clock.ts'

async function benchOf(
  policy: ConstructorParameters<typeof QueueBench>[0] = {},
): Promise<QueueBench> {
  const bench = new QueueBench(policy)
  await bench.own()
  return bench
}

const numbers = (count: number) => Array.from({ length: count }, (_, at) => String(at))

describe('pushing', () => {
  async function consumer(
    bench: QueueBench,
    id: string,
    options: { credit?: number; priority?: number; matches?: (value: string) => boolean } = {},
  ) {
    const got: Received[] = []
    const { matches, priority = 0, credit = 100 } = options
    const queue = await bench.queue()
    const added = queue.receivers.addConsumer(
      {
        id,
        node: 'b1',
        nodeEpoch: 1,
        priority,
        matches: matches && ((record) => matches(valuesOf([{ record }])[0] ?? '')),
        push: (message) => got.push(message),
      },
      credit,
    )
    return { got, added, queue }
  }

  test('an empty queue is not searched every second for the sake of its consumer', async () => {
    const bench = await benchOf()
    const { queue } = await consumer(bench, 'a')
    await settle()
    const searched = vi.spyOn(queue.receivers, 'exclusively')
    await bench.clock.advance(3_000)
    expect(searched).not.toHaveBeenCalled()
  })

  test('within the credit, in turn, and to others when a consumer goes', async () => {
    const bench = await benchOf()
    const a = await consumer(bench, 'a', { credit: 2 })
    const b = await consumer(bench, 'b', { credit: 10 })
    await bench.send(numbers(6))
    await settle()
    expect(a.got.length).toBe(2)
    expect(valuesOf([...a.got, ...b.got]).sort()).toEqual(numbers(6))
    await a.queue.removeConsumer(a.added)
    await settle()
    expect(b.got.slice(4).map(({ deliveries }) => deliveries)).toEqual([2, 2])
    expect(await bench.settle('acknowledge', b.got)).toEqual(b.got.map(() => 'done'))
    expect(await bench.figures()).toMatchObject({ ready: 0, inFlight: 0, consumers: 1 })
  })

  test('what was acknowledged to an owner that died stays acknowledged, the rest comes again', async () => {
    const bench = await benchOf()
    const { got } = await consumer(bench, 'a')
    await bench.send(numbers(10))
    await settle()
    await bench.settle('acknowledge', [got[3], got[0], got[7]] as Received[])
    await bench.own()
    // An acknowledgement that was under way counts, though this owner has not looked at the message.
    expect(await bench.settle('acknowledge', got.slice(9))).toEqual(['done'])
    await bench.own()
    expect(await bench.drain()).toEqual(['1', '2', '4', '5', '6', '8'])
  })

  test('what is purged while a consumer has it does not come back when the consumer goes', async () => {
    const bench = await benchOf()
    const a = await consumer(bench, 'a')
    await bench.send(numbers(3))
    await settle()
    await bench.handle({ kind: 'purge' })
    await a.queue.removeConsumer(a.added)
    expect(await bench.figures()).toMatchObject({ ready: 0, inFlight: 0, delayed: 0 })
    expect(await bench.drain()).toEqual([])
  })

  test('megabytes of unsettled messages do not make each further one a read of its own', async () => {
    const bench = await benchOf()
    const values = numbers(1_000).map((number) => number.padEnd(4_096))
    for (let at = 0; at < values.length; at += 20) await bench.send(values.slice(at, at + 20))
    const read = vi.spyOn(bench.storage, 'read')
    for (const id of ['first', 'next']) {
      const { got, added, queue } = await consumer(bench, id, { credit: values.length })
      await expect.poll(() => got.length).toBe(values.length)
      expect(valuesOf(got)).toEqual(values)
      await queue.removeConsumer(added)
    }
    expect(read.mock.calls.length).toBeLessThan(50)
  })

  test('a message keeps the headers that it was released with when one before it is read', async () => {
    const bench = await benchOf()
    await bench.send(numbers(2))
    const given = await bench.receive({ max: 2 })
    const release = { kind: 'release', delayMs: 0, failed: false } as const
    await bench.settle(release, given.slice(0, 1))
    await bench.settle({ ...release, headers: { why: 'busy' } }, given.slice(1))
    await bench.own()
    const again = await bench.receive({ max: 2 })
    expect(again.map(({ record }) => textHeader(record, 'why'))).toEqual([undefined, 'busy'])
  })

  test('a single active consumer is followed by the next one', async () => {
    const bench = await benchOf({ singleConsumer: true })
    const a = await consumer(bench, 'a')
    const b = await consumer(bench, 'b')
    await bench.send(numbers(3))
    await settle()
    expect([a.got.length, b.got.length]).toEqual([3, 0])
    await a.queue.removeConsumer(a.added)
    await settle()
    expect(valuesOf(b.got)).toEqual(numbers(3))
  })

  test('a group stays with its consumer, in order, and then goes to another one', async () => {
    const bench = await benchOf({ stickyGroups: true })
    const a = await consumer(bench, 'a', { credit: 1 })
    const b = await consumer(bench, 'b', { credit: 100 })
    const of = (group: string, count: number) =>
      numbers(count).map((at) => [`${group}${at}`, { [HEADER.group]: group }] as const)
    await bench.send(of('g', 3))
    await bench.send(of('h', 2))
    await settle()
    // The rest of its group waits for the first consumer, and holds up nobody.
    expect([valuesOf(a.got), valuesOf(b.got)]).toEqual([['g0'], ['h0', 'h1']])
    expect(await bench.figures()).toMatchObject({ ready: 2, inFlight: 3 })
    a.queue.receivers.consumers.allow(a.added, 1)
    a.queue.receivers.run()
    await settle()
    expect(valuesOf(a.got)).toEqual(['g0', 'g1'])
    await bench.settle('acknowledge', a.got.slice(0, 1))
    await a.queue.removeConsumer(a.added)
    await settle()
    expect(valuesOf(b.got)).toEqual(['h0', 'h1', 'g1', 'g2'])
  })

  test('by priority, by selector, and by each strategy', async () => {
    const bench = await benchOf()
    const low = await consumer(bench, 'low')
    const high = await consumer(bench, 'high', { priority: 5, credit: 2 })
    const odd = await consumer(bench, 'odd', {
      priority: 9,
      matches: (value) => Number(value) % 2 === 1,
    })
    await bench.send(numbers(8))
    await settle()
    expect(valuesOf(odd.got)).toEqual(['1', '3', '5', '7'])
    expect(valuesOf(high.got)).toEqual(['0', '2'])
    expect(valuesOf(low.got)).toEqual(['4', '6'])

    for (const [dispatch, shares] of [
      ['round-robin', [5, 5]],
      ['sticky', [10, 0]],
      ['least-in-flight', [5, 5]],
      ['random', [0, 10]],
    ] as const) {
      const other = await benchOf({ dispatch })
      const [one, two] = [await consumer(other, '1'), await consumer(other, '2')]
      await other.send(numbers(10))
      await settle()
      expect([one.got.length, two.got.length], dispatch).toEqual(shares)
    }
    const hashed = await benchOf({ dispatch: 'hash-address' })
    const both = [await consumer(hashed, '1'), await consumer(hashed, '2')]
    await hashed.send(
      numbers(40).map((at) => [at, { [HEADER.address]: `t/${Number(at) % 4}` }] as const),
    )
    await settle()
    for (const address of numbers(4)) {
      const has = both.map(({ got }) =>
        valuesOf(got).some((at) => String(Number(at) % 4) === address),
      )
      expect(has.filter(Boolean).length).toBe(1)
    }
  })
})
