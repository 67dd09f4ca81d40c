import { describe, expect, test } from 'vitest'
import { HEADER } from '../core/queues/headers.ts'
import { QUEUE, QueueBench } from '../testing/queue-fixtures.ts'

const DEAD = 'default/dead'

async function benchOf(): Promise<QueueBench> {
  const bench = new QueueBench({ deadLetterQueue: DEAD })
  bench.define(DEAD)
  await bench.own()
  return bench
}

const numbers = (count: number) => Array.from({ length: count }, (_, at) => String(at))

test('dead letters of a group whose leases end together keep their order', async () => {
  const bench = new QueueBench({ deadLetterQueue: DEAD, deliveriesMax: 1, order: 'group' })
  bench.define(DEAD)
  await bench.own()
  await bench.send(numbers(10).map((text) => [text, { [HEADER.group]: 'g' }]))
  expect(await bench.receive({ max: 10, leaseMs: 1_000, wholeGroups: true })).toHaveLength(10)
  await bench.clock.advance(2_000)
  expect(await bench.drain(DEAD)).toEqual(numbers(10))
})

describe('redrive', () => {
  test('goes on at its rate with the next owner, tells its progress, and can be cancelled', async () => {
    const bench = await benchOf()
    bench.define('default/other')
    await bench.own()
    await bench.send(numbers(100), DEAD)
    const start = { kind: 'start', to: 'default/other', perSecondMax: 10 } as const
    const task = async (redrive: Parameters<typeof bench.handle>[0] & { kind: 'redrive' }) => {
      const reply = await bench.handle(redrive, DEAD)
      return reply.kind === 'redrives' ? reply.tasks[0] : undefined
    }
    const started = await task({ kind: 'redrive', redrive: start })
    expect(started).toMatchObject({ state: 'running', toMove: 100, moved: 0 })
    await expect(task({ kind: 'redrive', redrive: start })).rejects.toMatchObject({
      code: 'REFUSED',
    })
    await bench.clock.advance(3_000)
    await bench.own()
    await bench.clock.advance(2_000)
    const listed = await task({ kind: 'redrive', redrive: { kind: 'list' } })
    expect(listed?.moved).toBeGreaterThanOrEqual(20)
    expect(listed?.moved).toBeLessThanOrEqual(55)
    await task({ kind: 'redrive', redrive: { kind: 'cancel', task: started?.task ?? '' } })
    await bench.clock.advance(2_000)
    const ended = await task({ kind: 'redrive', redrive: { kind: 'list' } })
    expect(ended).toMatchObject({ state: 'cancelled' })
    const moved = await bench.drain('default/other')
    expect(moved.length).toBe(ended?.moved)
    expect([...moved, ...(await bench.drain(DEAD))].sort()).toEqual(numbers(100).sort())
  })

  test('is over as soon as the last message has moved', async () => {
    const bench = await benchOf()
    bench.define('default/other')
    await bench.own()
    await bench.send(['a', 'b'], DEAD)
    const start = { kind: 'start', to: 'default/other', perSecondMax: undefined } as const
    await bench.handle({ kind: 'redrive', redrive: start }, DEAD)
    // One look at the queue, each second.
    await bench.clock.advance(1_500)
    const reply = await bench.handle({ kind: 'redrive', redrive: { kind: 'list' } }, DEAD)
    expect(reply).toMatchObject({ tasks: [{ state: 'completed', moved: 2 }] })
    expect(await bench.drain('default/other')).toEqual(['a', 'b'])
  })

  test('lets a message begin its life anew, which it keeps as a dead letter', async () => {
    const bench = new QueueBench({
      deadLetterQueue: DEAD,
      retentionFrom: 'sent',
      retentionMs: 4_000,
    })
    bench.define(DEAD, { retentionFrom: 'sent', retentionMs: 14_000 })
    await bench.own()
    await bench.send(['a'])
    await bench.settle('reject', await bench.receive())
    await bench.clock.advance(10_000)
    const start = { kind: 'start', to: undefined, perSecondMax: undefined } as const
    await bench.handle({ kind: 'redrive', redrive: start }, DEAD)
    await bench.clock.advance(4_000)
    expect(await bench.settle('reject', await bench.receive())).toEqual(['done'])
    await bench.clock.advance(9_000)
    expect(await bench.figures(DEAD)).toMatchObject({ ready: 1 })
    await bench.clock.advance(3_000)
    expect(await bench.drain(DEAD)).toEqual([])
  })

  test('to itself is refused, since it would have no end', async () => {
    const bench = await benchOf()
    await bench.send(['a'], DEAD)
    const start = { kind: 'start', to: DEAD, perSecondMax: undefined } as const
    await expect(bench.handle({ kind: 'redrive', redrive: start }, DEAD)).rejects.toMatchObject({
      code: 'REFUSED',
    })
    expect(await bench.drain(DEAD)).toEqual(['a'])
  })

  test('of a message that is back where it came from fails, and does not go round', async () => {
    const bench = await benchOf()
    const story = JSON.stringify([{ queue: DEAD, reason: 'rejected' }])
    await bench.send([['a', { [HEADER.deadLetters]: story }]], DEAD)
    const start = { kind: 'start', to: undefined, perSecondMax: 1 } as const
    await bench.handle({ kind: 'redrive', redrive: start }, DEAD)
    await bench.clock.advance(5_000)
    const reply = await bench.handle({ kind: 'redrive', redrive: { kind: 'list' } }, DEAD)
    expect(reply).toMatchObject({ tasks: [{ state: 'failed', moved: 0 }] })
    expect(await bench.drain(DEAD)).toEqual(['a'])
  })

  test('leaves what comes later, such as the same dead letters again', async () => {
    const bench = await benchOf()
    await bench.send(['a', 'b'], DEAD)
    const start = { kind: 'start', to: QUEUE, perSecondMax: 1 } as const
    await bench.handle({ kind: 'redrive', redrive: start }, DEAD)
    await bench.send(['later'], DEAD)
    await bench.clock.advance(6_000)
    const reply = await bench.handle({ kind: 'redrive', redrive: { kind: 'list' } }, DEAD)
    expect(reply).toMatchObject({ tasks: [{ state: 'completed', moved: 2 }] })
    expect(await bench.drain(DEAD)).toEqual(['later'])
  })

  test('to a queue that is not there fails, and nothing is lost', async () => {
    const bench = await benchOf()
    await bench.send(['a'], DEAD)
    const start = { kind: 'start', to: 'default/none', perSecondMax: undefined } as const
    await bench.handle({ kind: 'redrive', redrive: start }, DEAD)
    await bench.clock.advance(5_000)
    const reply = await bench.handle({ kind: 'redrive', redrive: { kind: 'list' } }, DEAD)
    expect(reply.kind === 'redrives' && reply.tasks[0]?.state).toBe('failed')
    expect(await bench.drain(DEAD)).toEqual(['a'])
  })
})
