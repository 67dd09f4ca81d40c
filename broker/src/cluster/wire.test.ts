import { broker } from '@robust/proto'
import { describe, expect, test } from 'vitest'
import type { Message } from '../core/message.ts'
import type { Destination } from '../core/ports/peers.ts'
import type { ShardReply, ShardRequest } from '../core/shard-requests.ts'
import {
  fromWireDelivery,
  fromWirePublish,
  fromWireReply,
  fromWireRequest,
  toWireDelivery,
  toWirePublish,
  toWireReply,
  toWireRequest,
} from './wire.ts'
import { toWireAttach } from './wire-consumers.ts'
import { toWireRead } from './wire-logs.ts'
import { toWireReceipt } from './wire-queue-values.ts'

const message: Message = {
  address: 'a/b',
  qos: 2,
  retain: true,
  payload: Uint8Array.of(1, 2),
  protocol: 'mqtt',
  properties: Uint8Array.of(3),
  timestampMs: 1_700_000_000_000,
  expiresAtMs: 1_700_000_060_000,
  publisher: 'p',
  token: 't',
}
const attachment = { epoch: 2 ** 40, counter: 7 }
const to = { session: 's', attachment }
const subscription = {
  filter: 'a/#',
  qos: 1 as const,
  noLocal: true,
  retainAsPublished: true,
  identifier: 9,
}
const where = { session: 's', node: 'b1', nodeEpoch: 5, expirySeconds: 0xffff_ffff, window: 10 }

const requests: ShardRequest[] = [
  { kind: 'unschedule', handle: '1/2', address: 'a/b' },
  {
    kind: 'attach',
    attach: {
      ...where,
      cleanStart: true,
      user: 'u',
      ownerOnly: true,
      requestId: '3/1',
      waitedMs: 70,
      will: { message, delaySeconds: 3 },
    },
  },
  { kind: 'attach', attach: { ...where, cleanStart: false, will: undefined } },
  { kind: 'reattach', reattach: { ...where, attachment, user: 'u', will: undefined } },
  { kind: 'detach', detach: { to, publishWill: true, expirySeconds: undefined } },
  { kind: 'detach', detach: { to, publishWill: false, expirySeconds: 0, requestId: '3/1' } },
  { kind: 'subscribe', to, subscriptions: [subscription] },
  { kind: 'unsubscribe', to, filters: ['a', 'b'] },
  { kind: 'incoming', to, packetId: 3, token: 't' },
  { kind: 'incoming', to, packetId: 3, token: undefined },
  { kind: 'start', to },
  { kind: 'release', to, offsets: [2 ** 33] },
  { kind: 'release', to, offsets: [2 ** 33, 2 ** 33 + 2, 7] },
  { kind: 'enqueue', to, messages: [{ message, identifiers: [1, 2] }] },
  { kind: 'holds', session: 's', filter: 'a/#' },
  {
    kind: 'transaction',
    call: {
      kind: 'join',
      id: 'shop',
      join: {
        producerId: 2 ** 52,
        epoch: 32_767,
        adds: true,
        groups: ['g'],
        partitions: [{ topic: 't', partition: 3, log: 'topic/1/3', shard: 9 }],
      },
    },
  },
  {
    kind: 'transaction',
    call: {
      kind: 'end',
      end: {
        producerId: 7,
        epoch: 1,
        sequence: 3,
        commit: true,
        coordinatorEpoch: 2 ** 40,
        logs: ['topic/1/3'],
        groups: ['g'],
      },
    },
  },
  { kind: 'claim', claim: { name: 'a/#', session: 's', insteadOf: 'r', release: true } },
  { kind: 'retained', shards: [1, 2], filter: '#', after: 'x' },
]

const replies: ShardReply[] = [
  { status: 'ok', existed: [true, false], retained: [message] },
  { status: 'ok', existed: [], retained: [], holder: 's' },
  { status: 'ok', existed: [], retained: [], next: { shards: [4], after: 'a' } },
  {
    status: 'ok',
    existed: [],
    retained: [],
    attached: {
      attachment,
      present: true,
      durable: true,
      subscriptions: [subscription],
      incoming: new Map([[3, 't']]),
    },
  },
  { status: 'not-owner' },
  { status: 'taken-over' },
  { status: 'failed', detail: 'x' },
  { status: 'refused', detail: 'y' },
]

/** Through the bytes, as between two processes. */
function wired<T>(
  type: { encode(value: T): { finish(): Uint8Array }; decode(bytes: Uint8Array): T },
  value: T,
): T {
  return type.decode(type.encode(value).finish())
}

describe('the wire between brokers', () => {
  test.each(requests.map((request) => [request.kind, request] as const))(
    'request %s comes back as it was',
    (_kind, request) => {
      const wire = wired(broker.ShardRequest, toWireRequest(3, request))
      expect(plain(fromWireRequest(wire))).toMatchObject(plain(request))
    },
  )

  test.each(replies.map((reply) => [reply.status, reply] as const))(
    'reply %s comes back as it was',
    (_status, reply) => {
      expect(plain(fromWireReply(wired(broker.ShardReply, toWireReply(reply))))).toEqual(
        plain(reply),
      )
    },
  )

  test.each([
    [-1, 0, 1],
    [1.5, 2, 2],
    [2 ** 63, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER],
  ])(
    "a client's time of %d, which has no place there, comes as the nearest one",
    (ms, atMs, endMs) => {
      const timed = { ...message, timestampMs: ms, expiresAtMs: ms }
      const stamp = { origin: 7, number: 8 }
      const request = {
        kind: 'schedule',
        schedule: { message: timed, dueAtMs: ms, stamp },
      } as const
      expect(fromWireRequest(wired(broker.ShardRequest, toWireRequest(3, request)))).toMatchObject({
        schedule: { message: { timestampMs: atMs, expiresAtMs: endMs }, dueAtMs: atMs, stamp },
      })
    },
  )

  test('a place, a priority and a receipt that a client made too large come as the largest', () => {
    const read = { log: 'l', from: { kind: 'time', at: 1e22 }, bytesMax: 0, waitMs: 0 } as const
    expect(wired(broker.LogRead, toWireRead(read)).at).toBe(Number.MAX_SAFE_INTEGER)
    const lease = { epoch: 0, number: 0 }
    const receipt = toWireReceipt({
      queueId: 2 ** 55,
      queue: 'q',
      level: 2 ** 40,
      offset: 0,
      lease,
    })
    expect(wired(broker.QueueReceipt, receipt).level).toBe(2 ** 32 - 1)
    const flags = { exclusive: false, settled: false, isHidden: false }
    const attach = { ...flags, priority: 2 ** 40, selector: undefined, held: [], keptMs: 0 }
    expect(wired(broker.QueueConsumerAttach, toWireAttach(attach)).priority).toBe(2 ** 31 - 1)
  })

  test('a publish and a delivery come back as they were', () => {
    const stamp = { origin: 2 ** 48 - 1, number: 2 ** 40 }
    const destinations: Destination[] = [
      { kind: 'sessions', shard: 1, epoch: 0 },
      { kind: 'retained', shard: 63, epoch: 2 ** 40 },
      { kind: 'log', shard: 2, log: 'topic/x/0', epoch: 7 },
      { kind: 'queue', shard: 4, queue: 'q', knownAt: 2 ** 40, epoch: 7 },
      { kind: 'queue', shard: 4, queue: 'q', knownAt: 1, epoch: 7, delayMs: 2 ** 32 },
      { kind: 'queue', shard: 4, queue: 'q', knownAt: 1, epoch: 7, stamp },
      { kind: 'log', shard: 4, log: 's', epoch: 7, stamp },
    ]
    const item = { message, live: true, destinations }
    expect(plain(fromWirePublish(wired(broker.Publish, toWirePublish(item))))).toEqual(plain(item))
    const delivery = { offset: 5, redelivered: true, released: false, identifiers: [4], message }
    expect(plain(fromWireDelivery(wired(broker.InboxMessage, toWireDelivery(delivery))))).toEqual(
      plain(delivery),
    )
  })
})

/** Buffers and byte arrays alike. */
function plain<T>(value: T): T {
  if (value instanceof Uint8Array) return [...value] as T
  if (value instanceof Map) return value
  if (Array.isArray(value)) return value.map((entry: unknown) => plain(entry)) as T
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, entry]) => [key, plain(entry)])) as T
}
