// Brokers read a stored message in timers and after commits, where an error would end the process. So a message that was
// accepted must be readable in every way, whatever its bytes are.
import type { NewRecord } from '@robust/storage-adapters'
import { expect, test } from 'vitest'
import { argumentsOf, jsonOf } from './core/exchanges/value-text.ts'
import type { Message } from './core/message.ts'
import { MessageMappings } from './core/message-mappings.ts'
import { textHeader } from './core/queues/headers.ts'
import { fromRecord, toRecord, toSharedRecord } from './core/record.ts'
import { deadLettered } from './functions/dead-letter.ts'
import {
  checkProperties,
  decodeProperties,
  encodeProperties,
  FLAG,
} from './protocols/amqp/codec/properties.ts'
import * as amqp from './protocols/amqp/mapping.ts'
import * as amqp10 from './protocols/amqp10/mapping.ts'
import * as mqtt from './protocols/mqtt/mapping.ts'
import { messageOf } from './testing/amqp10-fixtures.ts'
import { messageTo } from './testing/core-cluster.ts'
import { CASES, chanceOf, SEEDS } from './testing/fuzzing.ts'

const mappings = new MessageMappings()
for (const own of [amqp, amqp10]) {
  const { sharedHeaders: headersOf, queueHeaders: queueHeadersOf } = own
  mappings.add(own.PROTOCOL, { ...own, headersOf, queueHeadersOf })
}

const hex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex')
const given = { publisher: 'p', nowMs: 1, token: '' }
const receipt = { queueId: 1, queue: 'q', level: 0, offset: 0, lease: { epoch: 1, number: 1 } }
const by = { queue: 'q', nowMs: 1, countsDeliveries: true, isAnnotated: true, isStream: false }
const departure = { queue: 'q', to: { exchange: 'dlx' }, deliveries: 1, nowMs: 2 }
const HIGHEST = 2n ** 63n - 1n

/** Each throws for bytes that a publisher is refused. */
const PUBLISH = {
  '1.0': (bytes: Buffer): Message =>
    new amqp10.PublishedMessage(new amqp10.SentMessage(bytes), {
      ...given,
      to: { exchange: 'x', routingKey: 'k' },
    }),
  '0-9-1': (properties: Buffer): Message => {
    checkProperties(properties)
    decodeProperties(properties, FLAG.headers)
    const to = { from: amqp.fromOf('x', 'k'), address: '' }
    return new amqp.PublishedMessage({
      ...given,
      to,
      properties,
      payload: hex('00'),
      expirationMs: undefined,
    })
  },
}

const WHOLE = {
  '1.0': Buffer.concat([
    // A header with a ttl; annotations with an array of described values, and a timestamp.
    hex('005370c006034150045201'),
    hex('005372c11e04 a303782d61 e008010044a103a10178 a303782d62 837fffffffffffffff'),
    messageOf('', {
      name: 'properties',
      messageId: { type: 'ulong', value: HIGHEST },
      creationTime: 2 ** 63,
      groupId: 'g',
    }).subarray(0, -5),
    hex('005374c11304 a10168 a10176 a1016e 817fffffffffffffff 005377a1016d'),
  ]),
  '0-9-1': encodeProperties({
    headers: new Map([
      ['CC', { type: 'A', value: [{ type: 'S', value: hex('6b') }] }],
      [
        'x-death',
        {
          type: 'A',
          value: [{ type: 'F', value: new Map([['count', { type: 'l', value: HIGHEST }]]) }],
        },
      ],
      ['n', { type: 'l', value: HIGHEST }],
    ]),
    priority: 1,
    replyTo: 'r',
    timestamp: 2 ** 63,
  }),
}

function deliver(stored: NewRecord): void {
  for (const { PROTOCOL, deliveryOf } of [amqp, amqp10]) {
    const record = mappings.readableBy(PROTOCOL, stored)
    deliveryOf({ receipt, record, sequence: 0, deliveries: 2, firstDeliveredAtMs: 0 }, by)
  }
}

function readEveryWay(message: Message): void {
  const alive = toSharedRecord(message, mappings.queueHeadersOf(message))
  const dead = deadLettered(alive, { ...departure, reason: 'rejected' }) ?? alive
  for (const record of [alive, dead]) deliver(record)
  for (const each of [message, { ...message, ...mappings.withDeaths(message, dead) }]) {
    mappings.headersOf(each)
    mappings.routingOf(each)?.headers()
  }
}

test.each(SEEDS.flatMap((seed) => [['1.0', seed] as const, ['0-9-1', seed] as const]))(
  'a damaged message of AMQP %s is refused, or can be read; seed %i',
  (version, seed) => {
    const chance = chanceOf(seed)
    readEveryWay(PUBLISH[version](WHOLE[version]))
    const faults = new Map<string, string>()
    for (let round = 0; round < CASES; round++) {
      const bytes = Buffer.from(WHOLE[version])
      for (let left = chance(2); left >= 0; left--) bytes[chance(bytes.length)] = chance(256)
      let message: Message | undefined
      try {
        message = PUBLISH[version](bytes)
        readEveryWay(message)
      } catch (error) {
        if (message !== undefined) faults.set(String(error), bytes.toString('hex'))
      }
    }
    expect([...faults]).toEqual([])
  },
  60_000,
)

test('application properties may be null', () => {
  expect(() => readEveryWay(PUBLISH['1.0'](hex('00537440 005377a1016d')))).not.toThrow()
})

test('an array of values that are described twice is refused', () => {
  const bytes = hex('005372c11002 a303782d61 e0080100440044a10178 005377a1016d')
  expect(() => PUBLISH['1.0'](bytes)).toThrow('described twice')
})

test('a stored address keeps a leading U+FEFF, since rights were checked with it', () => {
  const address = '\ufeffa'
  const record = { ...toRecord(messageTo(address, '')), offset: 0 }
  expect([fromRecord(record).message.address, textHeader(record, 'address')]).toEqual([
    address,
    address,
  ])
})

test('a table with a field called toString can be taken for a number', () => {
  const table = amqp.plainOf({ type: 'F', value: new Map([['toString', { type: 'I', value: 1 }]]) })
  const key = { type: 'string', value: 'toString' } as const
  const map = amqp10.plainOf({ type: 'map', value: [[key, key]] })
  const stored = argumentsOf(JSON.parse(jsonOf(table)))
  for (const each of [table, map, stored]) expect(Number(each)).toBeNaN()
})

test('a dead letter whose story would overfill a frame keeps its own headers', () => {
  const headers = new Map([['h', { type: 'S', value: Buffer.alloc(130_950) } as const]])
  const alive = toSharedRecord(PUBLISH['0-9-1'](encodeProperties({ headers })), [])
  const record = deadLettered(alive, { ...departure, reason: 'rejected' }) ?? alive
  const { properties } = amqp.deliveryOf(
    { receipt, record, sequence: 0, deliveries: 2, firstDeliveredAtMs: 0 },
    by,
  )
  expect(properties.length + 20).toBeLessThanOrEqual(131_072)
  expect(decodeProperties(properties).headers?.has('h')).toBe(true)
})

test('a dead letter of MQTT gets only the story that MQTT can carry', () => {
  const story = [
    ['long', Buffer.alloc(70_000, 'x')],
    ['nul', Buffer.of(0)],
  ] as const
  expect(mqtt.headersOf(mqtt.withHeaders(hex(''), story))).toEqual([['nul', Buffer.from('AA==')]])
})
