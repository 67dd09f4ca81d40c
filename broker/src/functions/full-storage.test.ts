// Full storage lets logs be cut ahead of the commit that waits for room. The owner may die before that commit.

import { StorageError } from '@robust/storage-adapters'
import { expect, test, vi } from 'vitest'
import { encodePlan } from '../core/queues/commit-plan.ts'
import type { Received } from '../core/queues/queue-requests.ts'
import { QUEUE, QueueBench } from '../testing/queue-fixtures.ts'

/** Resolves with what the next owner has, when the change of message `a` never found room. */
async function leftAfter(change: (bench: QueueBench, message: Received) => Promise<unknown>) {
  const bench = new QueueBench()
  await bench.own()
  await bench.send(['a', 'z'])
  const [first, ...rest] = await bench.receive({ max: 2, leaseMs: 1_000 })
  await bench.settle('acknowledge', rest)
  const real = bench.storage.commit.bind(bench.storage)
  const full = vi.spyOn(bench.storage, 'commit').mockImplementation(async (request) => {
    if (request.operations.every(({ kind }) => kind === 'trim')) return real(request)
    throw new StorageError('FULL', 'there is no room')
  })
  change(bench, first!).catch(() => undefined)
  await bench.clock.advance(500)
  bench.abandon()
  full.mockRestore()
  await bench.own()
  await bench.clock.advance(5_000)
  return bench.drain()
}

test('a message stays in its log until its copy with other headers is stored', async () => {
  const action = { kind: 'release', delayMs: 0, failed: true, headers: { h: 'v' } } as const
  expect(await leftAfter((bench, message) => bench.settle(action, [message]))).toEqual(['a'])
})

test('a message stays in its log until the transaction that acknowledges it is stored', async () => {
  const left = await leftAfter((bench, { receipt }) => {
    const plan = encodePlan({
      decidedBy: QUEUE,
      sends: [{ queue: QUEUE, records: [bench.record('b')] }],
      settlements: [{ queue: QUEUE, settlements: [{ receipt, action: { kind: 'acknowledge' } }] }],
      published: [],
    })
    return bench.handle({ kind: 'commit', id: 't', plan })
  })
  expect(left).toEqual(['a'])
})
