// Exchange, routing key and types of a message that crosses between the two versions of AMQP, alive and dead.

import type { NewRecord } from '@robust/storage-adapters'
import { describe, expect, test } from 'vitest'
import { MessageMappings } from './core/message-mappings.ts'
import { toSharedRecord } from './core/record.ts'
import { deadLettered } from './functions/dead-letter.ts'
import {
  checkProperties,
  decodeProperties,
  encodeProperties,
} from './protocols/amqp/codec/properties.ts'
import { FRAME_BYTES_MAX } from './protocols/amqp/limits.ts'
import * as amqp from './protocols/amqp/mapping.ts'
import { writeValue } from './protocols/amqp10/codec/values.ts'
import * as amqp10 from './protocols/amqp10/mapping.ts'
import { ByteWriter } from './protocols/shared/byte-writer.ts'
import { messageOf } from './testing/amqp10-fixtures.ts'
import { CASES, chanceOf, SEEDS } from './testing/fuzzing.ts'

const mappings = new MessageMappings()
for (const { PROTOCOL, sharedHeaders, queueHeaders, placeOf, typesOf } of [amqp, amqp10]) {
  mappings.add(PROTOCOL, {
    headersOf: sharedHeaders,
    queueHeadersOf: queueHeaders,
    placeOf,
    typesOf,
  })
}

const to = { exchange: 'x', routingKey: 'k' }
const given = { publisher: 'p', nowMs: 1 }
const PUBLISHED = {
  '0-9-1': new amqp.PublishedMessage({
    ...given,
    to: { from: amqp.fromOf('x', 'k'), address: '' },
    properties: encodeProperties({}),
    payload: Buffer.from('m'),
    expirationMs: undefined,
  }),
  '1.0': new amqp10.PublishedMessage(new amqp10.SentMessage(messageOf('m')), {
    ...given,
    to,
    token: '',
  }),
}

function received(protocol: string, stored: NewRecord) {
  const receipt = { queueId: 1, queue: 'q', level: 0, offset: 0, lease: { epoch: 1, number: 1 } }
  const record = mappings.readableBy(protocol, stored)
  return { receipt, record, sequence: 0, deliveries: 1, firstDeliveredAtMs: 0 }
}

function by091(record: NewRecord) {
  const by = { queue: 'q', nowMs: 1, countsDeliveries: false }
  const { from, properties } = amqp.deliveryOf(received('amqp', record), by)
  const { headers = new Map() } = decodeProperties(properties)
  return { ...amqp.namesIn(from), ...amqp.argumentsOf(headers) }
}

function by10(record: NewRecord) {
  const by = { nowMs: 1, isAnnotated: true, isStream: false }
  const pieces = amqp10.deliveryOf(received('amqp10', record), by)
  const { annotations, applicationProperties } = new amqp10.SentMessage(Buffer.concat(pieces))
  return amqp10.argumentsOf(new Map([...annotations, ...applicationProperties]))
}

describe.each(Object.entries(PUBLISHED))('a message of AMQP %s', (_version, message) => {
  const alive = toSharedRecord(message, [])
  const departure = { queue: 'q', to: { exchange: 'dlx' }, deliveries: 1, nowMs: 2 }
  const dead = deadLettered(alive, { ...departure, reason: 'rejected' }) ?? alive
  const deaths = [{ queue: 'q', exchange: 'x', 'routing-keys': ['k'] }]

  test('tells both versions where it was published', () => {
    expect(by091(alive)).toEqual(to)
    expect(by10(alive)).toEqual({ 'x-exchange': 'x', 'x-routing-key': 'k' })
  })

  test('tells both versions the same story when it is dead', () => {
    const first = { 'x-first-death-exchange': 'x', 'x-last-death-exchange': 'x' }
    expect(by091(dead)).toMatchObject({ ...first, ...to, exchange: 'dlx', 'x-death': deaths })
    const now = { 'x-exchange': 'dlx', 'x-routing-key': 'k' }
    expect(by10(dead)).toMatchObject({ ...first, ...now, 'x-opt-deaths': deaths })
  })
})

describe('a header', () => {
  const by = { queue: 'q', nowMs: 1, countsDeliveries: false, isAnnotated: false, isStream: false }

  test.each([
    ['t', 'boolean', true],
    ['b', 'byte', -1],
    ['s', 'short', -300],
    ['B', 'short', 200],
    ['I', 'int', 3],
    ['l', 'long', 2n ** 63n - 1n],
    ['f', 'float', Math.fround(1.1)],
    ['d', 'double', 2],
  ])('of type %s in AMQP 0-9-1 is a %s in AMQP 1.0', (type, wanted, value) => {
    const message = new amqp.PublishedMessage({
      ...given,
      to: { from: amqp.fromOf('x', 'k'), address: '' },
      properties: encodeProperties({ headers: new Map([['h', { type, value } as never]]) }),
      payload: Buffer.from('m'),
      expirationMs: undefined,
    })
    const pieces = amqp10.deliveryOf(received('amqp10', toSharedRecord(message, [])), by)
    const { applicationProperties, properties } = new amqp10.SentMessage(Buffer.concat(pieces))
    expect([...applicationProperties]).toEqual([['h', { type: wanted, value }]])
    expect(properties.subject).toBeUndefined()
  })

  test.each([
    ['boolean', false, 't', false],
    ['byte', -1, 'b', -1],
    ['short', -300, 'I', -300],
    ['int', 3, 'I', 3],
    ['uint', 2 ** 32 - 1, 'l', 2n ** 32n - 1n],
    ['long', -(2n ** 63n), 'l', -(2n ** 63n)],
    ['ulong', 5n, 'l', 5n],
    ['ulong', 2n ** 63n, 'S', Buffer.from('9223372036854775808')],
    ['float', 1.5, 'f', 1.5],
    ['double', 2, 'd', 2],
    ['string', '2', 'S', Buffer.from('2')],
  ])('of type %s in AMQP 1.0, %s, is of type %s in AMQP 0-9-1', (type, value, wanted, told) => {
    const writer = new ByteWriter({ headBytes: 0, capacityBytes: 64 })
    writer.bytes(Buffer.of(0, 0x53, 0x74))
    const name = { type: 'string', value: 'h' } as const
    writeValue(writer, { type: 'map', value: [[name, { type, value } as never]] })
    const sent = new amqp10.SentMessage(Buffer.concat([writer.finish(0), messageOf('m')]))
    const message = new amqp10.PublishedMessage(sent, { ...given, to, token: '' })
    const { properties } = amqp.deliveryOf(received('amqp', toSharedRecord(message, [])), by)
    const { headers = [] } = decodeProperties(properties)
    expect([...headers]).toEqual([['h', { type: wanted, value: told }]])
  })
})

describe("properties that a producer of Kafka has made up in a stream's record", () => {
  const by = { queue: 's', nowMs: 1, countsDeliveries: false, isAnnotated: true }
  const withHeader = (value: Buffer): Buffer => {
    const headers = new Map([['h', { type: 'S', value } as const]])
    const properties = encodeProperties({ headers, priority: 1, replyTo: 'r', timestamp: 1 })
    return amqp.nativeOf(amqp.fromOf('x', 'k'), properties)
  }
  // Header, annotations, properties, the application's properties, and a text.
  const sections =
    '005370c0020141 005372c10802a303782d615401 005373c00401a10169 005374c10702a10168a10176 005377a1016d'
  const sent = new amqp10.SentMessage(Buffer.from(sections.replaceAll(' ', ''), 'hex'))
  const natives = {
    amqp: withHeader(Buffer.from('v')),
    amqp10: new amqp10.PublishedMessage(sent, { ...given, to, token: '' }).properties,
  }

  function expectReadable(protocol: string, native: Buffer): void {
    const record = toSharedRecord({ ...PUBLISHED['1.0'], protocol, properties: native }, [])
    const { properties } = amqp.deliveryOf(received('amqp', record), { ...by, tellsOffset: true })
    checkProperties(properties)
    expect(decodeProperties(properties).headers?.has('x-stream-offset')).toBe(true)
    expect(properties.length + 20).toBeLessThanOrEqual(FRAME_BYTES_MAX)
    const pieces = amqp10.deliveryOf(received('amqp10', record), { ...by, isStream: true })
    const { annotations, applicationProperties } = new amqp10.SentMessage(Buffer.concat(pieces))
    expect([...annotations.keys(), ...applicationProperties.keys()]).toContain('x-stream-offset')
  }

  test.each([131_020, 500_000])('fit a frame, also with a header of %i bytes', (bytes) => {
    expectReadable('amqp', withHeader(Buffer.alloc(bytes)))
  })

  test('can be read when broken annotations lie where the header should be', () => {
    const head = '010607000000220500000000000000000178016b005370c0020141'
    const rest = '005372c16a02a303782d615401005373c00401a10169005374c10702a10168a10176001977a101'
    expectReadable('amqp10', Buffer.from(head + rest, 'hex'))
  })

  test('can be read when the header claims more bytes than there are', () => {
    const head = '019807000000220500000000000000000178016b005370c0020141'
    const rest = '005372c10802a303782d615401005373c00401a10169005374c10702a10174a10176005377a148'
    expectReadable('amqp10', Buffer.from(head + rest, 'hex'))
  })

  describe.each(Object.entries(natives))('by damaging those of %s', (protocol, whole) => {
    test.each(SEEDS)('can be read by both versions; seed %i', (seed) => {
      const chance = chanceOf(seed)
      for (let round = 0; round < CASES; round++) {
        const native = Buffer.from(
          chance(8) === 0 ? whole.subarray(0, chance(whole.length)) : whole,
        )
        for (let left = chance(3); left >= 0; left--) native[chance(whole.length)] = chance(256)
        expect(() => expectReadable(protocol, native), native.toString('hex')).not.toThrow()
      }
    })
  })
})

test('a record with many headers is made readable without comparing each with each', () => {
  const headers = Array.from({ length: 500 }, (_, at) => [`h${at}`, Buffer.of()] as const)
  const many = new MessageMappings()
  many.add(amqp10.PROTOCOL, { headersOf: () => headers, queueHeadersOf: () => [] })
  const whole = toSharedRecord(PUBLISHED['1.0'], headers)
  let reads = 0
  const counted = new Proxy(whole.headers, {
    get(all, key) {
      reads++
      return Reflect.get(all, key)
    },
  })
  expect(many.readable({ ...whole, headers: counted }).headers.length).toBe(whole.headers.length)
  expect(reads).toBeLessThan(10 * headers.length)
})
