import { broker } from '@robust/proto'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { ConsumeReply, ConsumeRequest } from '../core/queues/consume-requests.ts'
import type { QueuePush } from '../core/queues/queue-requests.ts'
import { fromWireReply, fromWireRequest, toWireReply, toWireRequest } from './wire.ts'
import { fromWirePush, toWirePush } from './wire-consumers.ts'

const QUEUE = { queueId: 2 ** 50, queue: 'a queue' }
const whole = fc.nat()
const big = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const text = fc.string({ maxLength: 20 })
const maybe = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { nil: undefined })

const receipt = fc.record({
  queueId: fc.constant(QUEUE.queueId),
  queue: fc.constant(QUEUE.queue),
  level: whole,
  offset: big,
  lease: fc.record({ epoch: big, number: big }),
})
const held = fc.record({ receipt, deliveries: fc.integer({ min: 1, max: 2 ** 31 }) })

const request: fc.Arbitrary<ConsumeRequest> = fc.record({
  node: text,
  nodeEpoch: big,
  queueId: big,
  settled: fc.array(
    fc.record({
      action: fc.oneof(
        fc.constant({ kind: 'acknowledge' as const }),
        fc.constant({ kind: 'reject' as const }),
        fc.constant({ kind: 'reject' as const, headers: { a: 'b' } }),
        fc.record({
          kind: fc.constant('release' as const),
          delayMs: maybe(big),
          failed: fc.boolean(),
        }),
      ),
      messages: fc.array(fc.record({ receipt }), { maxLength: 3 }),
    }),
    { maxLength: 2 },
  ),
  consumers: fc.array(
    fc.record({
      consumer: big,
      attachment: big,
      limit: big,
      isDraining: fc.boolean(),
      state: fc.constantFrom('open', 'cancelled', 'closed'),
      attach: maybe(
        fc.record({
          priority: fc.integer(),
          exclusive: fc.boolean(),
          settled: fc.boolean(),
          isHidden: fc.boolean(),
          selector: maybe(text),
          held: fc.array(held, { maxLength: 3 }),
          keptMs: big,
        }),
      ),
    }),
    { maxLength: 3 },
  ),
})

const reply: fc.Arbitrary<ConsumeReply> = fc.record({
  epoch: big,
  consumers: fc.array(
    fc.record({
      status: fc.constantFrom('ok', 'refused', 'unknown'),
      detail: text,
      pushed: big,
      ready: big,
    }),
    { maxLength: 3 },
  ),
})

describe('consumers on the wire between brokers', () => {
  test('what an owner is told comes back as it was', () => {
    fc.assert(
      fc.property(request, (consume) => {
        const call = { queue: QUEUE.queue, knownAt: 1, request: { kind: 'consume', consume } }
        const sent = toWireRequest(3, { kind: 'queue', call } as Parameters<
          typeof toWireRequest
        >[1])
        const wire = broker.ShardRequest.decode(broker.ShardRequest.encode(sent).finish())
        const came = fromWireRequest(wire)
        const told = came?.kind === 'queue' ? came.call.request : undefined
        const settled = consume.settled.map(({ action, messages }) => ({
          action,
          messages: messages.map((message) => ({ ...message, deliveries: 1 })),
        }))
        expect(told).toEqual({ kind: 'consume', consume: { ...consume, settled } })
      }),
    )
  })

  test('what an owner answers comes back as it was', () => {
    fc.assert(
      fc.property(reply, (consumed) => {
        const queue = { kind: 'consumed', consumed } as const
        const sent = toWireReply({ status: 'ok', queue })
        const wire = broker.ShardReply.decode(broker.ShardReply.encode(sent).finish())
        expect(fromWireReply(wire)).toMatchObject({ status: 'ok', queue })
      }),
    )
  })

  test('what is pushed comes back as it was', () => {
    const message = fc.record({
      receipt,
      record: fc.record({
        timestamp: fc.nat(),
        key: fc.constant(null),
        value: fc.uint8Array({ maxLength: 9 }).map((bytes) => Buffer.from(bytes)),
        headers: fc.constant([]),
      }),
      sequence: big,
      deliveries: fc.integer({ min: 1, max: 2 ** 31 }),
      firstDeliveredAtMs: big,
    })
    fc.assert(
      fc.property(fc.array(message, { minLength: 1, maxLength: 4 }), (messages) => {
        const push: QueuePush = { to: { node: 'n', consumer: 7, attachment: 2 }, messages }
        const wire = broker.QueuePush.decode(broker.QueuePush.encode(toWirePush(push)).finish())
        expect([wire.consumer, wire.attachment]).toEqual([7, 2])
        expect(fromWirePush(wire)).toEqual(messages)
      }),
    )
  })
})
