import { Metadata } from '@grpc/grpc-js'
import { expect, test, vi } from 'vitest'
import { DEFAULT_QUEUE_POLICY } from '../core/queues/queue-policy.ts'
import { VirtualClock } from '../testing/virtual-clock.ts'
import { createQueueCalls, type QueueCallsOptions } from './queue-calls.ts'

test('a queue whose owner waits for storage is described without its counts', async () => {
  const clock = new VirtualClock()
  const queue = { tenant: 'default', name: 'q', bindings: [], policy: DEFAULT_QUEUE_POLICY }
  const { describeQueue } = createQueueCalls({
    clock,
    directory: { shardCount: 1, owner: () => ({ node: 'b1' }) },
    queues: { get: () => queue, ask: () => new Promise(() => undefined) },
  } as unknown as QueueCallsOptions)
  const call = {
    request: { tenant: '', name: 'q' },
    on: () => undefined,
    metadata: new Metadata(),
    getPeer: () => '127.0.0.1:1',
    getAuthContext: () => ({}),
  } as unknown as Parameters<typeof describeQueue>[0]
  const done = vi.fn()
  describeQueue(call, done)
  await clock.advance(3_000)
  await expect
    .poll(() => done.mock.calls)
    .toMatchObject([[null, { owner: 'b1', counts: undefined }]])
})
