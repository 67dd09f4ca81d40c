// Stored messages as clients, streams and exchanges get them.

import { describe, expect, test } from 'vitest'
import { toSharedRecord } from '../../core/record.ts'
import { deadLettered } from '../../functions/dead-letter.ts'
import { messageOf } from '../../testing/amqp10-fixtures.ts'
import {
  deliveryOf,
  PublishedMessage,
  placeOf,
  routingOf,
  SentMessage,
  valuesOf,
  withDeaths,
} from './mapping.ts'

const to = { exchange: '', routingKey: 'q' }
const bytes = messageOf(
  'late',
  { name: 'header', durable: true, ttl: 300 },
  { name: 'properties', subject: 'news', absoluteExpiryTime: 1_300, creationTime: 1_000 },
)
const message = new PublishedMessage(new SentMessage(bytes), {
  to,
  publisher: 'p',
  nowMs: 1_000,
  token: '',
})
const alive = toSharedRecord(message, [])
const departure = { queue: 'q', to: 'DLQ', reason: 'expired', deliveries: 0, nowMs: 2_000 } as const
const dead = deadLettered(alive, departure) ?? alive

function delivered(record: typeof alive): SentMessage {
  const receipt = { queueId: 1, queue: 'q', level: 0, offset: 0, lease: { epoch: 1, number: 1 } }
  const received = { receipt, record, sequence: 0, deliveries: 1, firstDeliveredAtMs: 0 }
  const by = { nowMs: 2_000, isAnnotated: false, isStream: false }
  return new SentMessage(Buffer.concat(deliveryOf(received, by)))
}

describe('a dead letter', () => {
  test('is delivered without its expiry, by which a client would drop it', () => {
    expect(delivered(alive).bytes).toEqual(bytes)
    expect(delivered(dead).bytes).toEqual(
      messageOf(
        'late',
        { name: 'header', durable: true },
        { name: 'properties', subject: 'news', creationTime: 1_000 },
      ),
    )
  })

  test('tells streams and exchanges how it died', () => {
    const properties = withDeaths(message.properties, dead)
    expect(placeOf(properties)).toEqual({ exchange: '', routingKey: 'DLQ' })
    expect(routingOf(properties).headers()).toMatchObject({ 'x-first-death-reason': 'expired' })
    const {
      header,
      annotations,
      bytes: told,
    } = delivered(toSharedRecord({ ...message, properties }, []))
    expect(header.ttl).toBeUndefined()
    expect(annotations.has('x-opt-deaths')).toBe(true)
    expect(told.toString('latin1')).toMatch(/late$/)
  })
})

test("another protocol's message has no symbol that is not ASCII, and no time where it had none", () => {
  const headers = [
    ['content-type', Buffer.from('tëxt')],
    ['content-encoding', Buffer.from('gzip')],
  ] as const
  const { properties } = delivered({ timestamp: -1, key: null, value: null, headers })
  const { contentType, contentEncoding, creationTime } = properties
  expect([contentType, contentEncoding, creationTime]).toEqual([undefined, 'gzip', undefined])
})

test('deliveryOf gives a message that lives longer than a header can say the longest ttl', () => {
  const headers = [['expires-at', Buffer.from(String(100 * 86_400_000))]] as const
  const record = { timestamp: 0, key: null, value: null, headers }
  const receipt = { queueId: 0, queue: 'q', level: 0, offset: 0, lease: { epoch: 0, number: 0 } }
  const received = { receipt, record, sequence: 0, deliveries: 1, firstDeliveredAtMs: 0 }
  const by = { nowMs: 0, isAnnotated: false, isStream: false }
  expect(Buffer.concat(deliveryOf(received, by)).toString('hex')).toContain('70ffffffff')
})

test('valuesOf does not round a long', () => {
  const messageId = { type: 'ulong', value: 2n ** 53n + 1n } as const
  const sent = new SentMessage(messageOf('m', { name: 'properties', messageId }))
  const { properties } = new PublishedMessage(sent, { to, publisher: '', nowMs: 0, token: '' })
  expect(valuesOf(properties)('JMSMessageID')).toBe(messageId.value)
})

test('a body that is null is no payload for others, and keeps its bytes', () => {
  const sent = new SentMessage(Buffer.of(0, 0x53, 0x77, 0x40))
  const empty = new PublishedMessage(sent, { to, publisher: '', nowMs: 0, token: '' })
  expect(empty.payload).toHaveLength(0)
  expect(delivered(toSharedRecord(empty, [])).bytes).toEqual(sent.bytes)
})
