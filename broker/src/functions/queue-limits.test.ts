// Limits of a queue count what those of RabbitMQ count.

import { expect, test } from 'vitest'
import { HEADER } from '../core/queues/headers.ts'
import type { QueuePolicy } from '../core/queues/queue-policy.ts'
import { QUEUE, QueueBench } from '../testing/queue-fixtures.ts'

const DEAD = 'default/dead'

async function benchOf(policy: Partial<QueuePolicy>): Promise<QueueBench> {
  const bench = new QueueBench({ deadLetterQueue: DEAD, ...policy })
  bench.define(DEAD)
  await bench.own()
  return bench
}

test('limits drop no more than is too much, though dead letters are still on their way', async () => {
  const bench = await benchOf({ bytesMax: 3_500, overflow: 'drop-head' })
  await bench.send(['0', '1', '2', '3'].map((number) => number.padEnd(1_000)))
  await bench.clock.advance(1_100)
  expect((await bench.drain(DEAD)).map(Number)).toEqual([0])
  expect((await bench.drain()).map(Number)).toEqual([1, 2, 3])
})

test('limits count the bodies of ready messages and nothing else, whoever owns the queue', async () => {
  const bench = await benchOf({ bytesMax: 10, overflow: 'reject' })
  const kindsOf = async (...texts: string[]) =>
    (await bench.send(texts.map((text) => [text, { colour: 'blue' }]))).map(({ kind }) => kind)
  expect(await kindsOf('aaaa', 'bbb', 'ccc', 'd')).toEqual(['stored', 'stored', 'stored', 'full'])
  const [waits] = await bench.receive()
  await bench.settle({ kind: 'release', delayMs: 60_000, failed: true }, waits ? [waits] : [])
  const leased = await bench.receive()
  await bench.own()
  expect(await kindsOf('eeeeeee', 'f')).toEqual(['stored', 'full'])
  await bench.settle('acknowledge', leased)
  await bench.handle({ kind: 'clear' })
  expect(await kindsOf('g'.repeat(10), 'h')).toEqual(['stored', 'full'])
})

test('a message that asked for a delay begins to age when it is due', async () => {
  const bench = await benchOf({ retentionMs: 2_000 })
  await bench.send([['late', { [HEADER.deliverAt]: String(bench.clock.wallMs() + 5_000) }]])
  await bench.clock.advance(6_500)
  expect(await bench.figures()).toMatchObject({ ready: 1 })
  await bench.clock.advance(1_000)
  expect(await bench.drain(DEAD)).toEqual(['late'])
})

test('a message that waits for a dead-letter queue that is gone is back when the limit is lifted', async () => {
  const bench = await benchOf({ deliveriesMax: 1, leaseMs: 100 })
  bench.policies.delete(DEAD)
  await bench.send(['a'])
  await bench.receive()
  await bench.clock.advance(2_000)
  expect(await bench.receive()).toEqual([])
  bench.define(QUEUE)
  await bench.own()
  await bench.clock.advance(2_000)
  expect(await bench.drain()).toEqual(['a'])
})

test.each([false, true])(
  'a shorter delay keeps the order of a group (new owner: %s)',
  async (isMoved) => {
    const bench = await benchOf({ order: 'group', delayMs: 3_000 })
    const group = { [HEADER.group]: 'g' }
    await bench.send([['a', group]])
    await bench.send([['timed', { [HEADER.deliverAt]: String(bench.clock.wallMs() + 60_000) }]])
    bench.define(QUEUE, { order: 'group' })
    if (isMoved) await bench.own()
    await bench.send([['b', group]])
    await bench.clock.advance(3_000)
    await bench.send([['c', group]])
    expect(await bench.drain()).toEqual(['a', 'b', 'c'])
  },
)

test('a redrive that fails counts the messages that it has moved', async () => {
  const bench = await benchOf({})
  await bench.send(['a'])
  await bench.settle('reject', await bench.receive())
  await bench.clock.advance(100)
  await bench.send(['never was elsewhere'], DEAD)
  const start = { kind: 'start', to: undefined, perSecondMax: undefined } as const
  await bench.handle({ kind: 'redrive', redrive: start }, DEAD)
  await bench.clock.advance(3_000)
  const reply = await bench.handle({ kind: 'redrive', redrive: { kind: 'list' } }, DEAD)
  expect(reply).toMatchObject({ tasks: [{ state: 'failed', moved: 1 }] })
  expect(await bench.drain()).toEqual(['a'])
})
