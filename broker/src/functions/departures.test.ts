// The dead-letter queue is on another shard, which commits while this one does not.

import { expect, test, vi } from 'vitest'
import { encodePlan } from '../core/queues/commit-plan.ts'
import type { Received } from '../core/queues/queue-requests.ts'
import { QUEUE, QueueBench } from '../testing/queue-fixtures.ts'

const DEAD = 'default/dead'

const WAYS: Record<string, (bench: QueueBench, message: Received) => Promise<unknown>> = {
  'is rejected': (bench, message) => bench.settle('reject', [message]),
  'fails for the last time': (bench, message) => bench.settle('release', [message]),
  'is rejected in a transaction': (bench, { receipt }) => {
    const settlements = [{ receipt, action: { kind: 'reject' } as const }]
    const plan = { sends: [], published: [], settlements: [{ queue: QUEUE, settlements }] }
    return bench.handle({
      kind: 'commit',
      id: 't',
      plan: encodePlan({ ...plan, decidedBy: QUEUE }),
    })
  },
}

test.each(Object.entries(WAYS))(
  'a message that %s leaves only once that is stored',
  async (_, way) => {
    const bench = new QueueBench({ deadLetterQueue: DEAD, deliveriesMax: 1 })
    const dead = new QueueBench()
    await Promise.all([bench.own(), dead.own()])
    const handle = bench.handle.bind(bench)
    bench.handle = (request, name) => (name === DEAD ? dead.handle(request) : handle(request))
    await bench.send(['a'])
    const [message] = await bench.receive({ leaseMs: 60_000 })
    const stalled = vi.spyOn(bench.storage, 'commit').mockReturnValue(new Promise(() => undefined))
    way(bench, message!).catch(() => undefined)
    await bench.clock.advance(500)
    stalled.mockRestore()
    await bench.own()
    // The next owner knows nothing of it, so the message can still be acknowledged.
    expect(await bench.settle('acknowledge', [message!])).toEqual(['done'])
    expect(await dead.drain()).toEqual([])
  },
)
