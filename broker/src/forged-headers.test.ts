import { describe, expect, test } from 'vitest'
import { MessageMappings } from './core/message-mappings.ts'
import { deliveryOf as amqpDelivery } from './protocols/amqp/mapping.ts'
import { deliveryOf as amqp10Delivery, SentMessage } from './protocols/amqp10/mapping.ts'

const BODY = Buffer.from('body')

function recordWith(name: string, text: string) {
  return { timestamp: 1, key: null, value: BODY, headers: [[name, Buffer.from(text)]] as const }
}

describe.each([
  ['dead-letters', 'x'],
  ['dead-letters', '[{"count":1.5}]'],
  ['left-annotations', 'AAAA'],
  ['header-types', '[1]'],
  ['amqp-properties', '\u0001'],
  ['amqp10-properties', '\u0001'],
])("a stream's record to which a producer gave the header %s: %j", (name, text) => {
  const receipt = { queueId: 1, queue: 's', level: 0, offset: 0, lease: { epoch: 0, number: 0 } }
  const record = recordWith(name, text)
  const received = { receipt, record, sequence: 0, deliveries: 1, firstDeliveredAtMs: 0 }

  test('reaches a consumer of AMQP 0-9-1', () => {
    const by = { queue: 's', nowMs: 1, countsDeliveries: false, tellsOffset: true }
    expect(amqpDelivery(received, by).body).toEqual(BODY)
  })

  test('reaches a consumer of AMQP 1.0', () => {
    const by = { nowMs: 1, isAnnotated: true, isStream: true }
    expect(amqp10Delivery(received, by)).toContainEqual(BODY)
  })
})

test.each([
  ['are no message', ['address', 'delivery'], 'dead'],
  ['stand where no broker puts them', [], '005377a104'],
])("sections of AMQP 1.0 in a stream's record are left out when they %s", (_why, names, hex) => {
  const native = Buffer.concat([Buffer.alloc(18), Buffer.from(hex, 'hex')])
  // The number of bytes that come before the payload.
  native[7] = hex.length / 2
  const before = names.map((name) => [name, Buffer.alloc(0)] as const)
  const headers = [...before, ['amqp10-properties', native] as const]
  const record = { timestamp: 1, key: null, value: BODY, headers }
  const receipt = { queueId: 1, queue: 's', level: 0, offset: 0, lease: { epoch: 0, number: 0 } }
  const received = { receipt, record, sequence: 0, deliveries: 1, firstDeliveredAtMs: 0 }
  const by = { nowMs: 1, isAnnotated: true, isStream: true }
  const got = new SentMessage(Buffer.concat(amqp10Delivery(received, by)))
  expect(got.properties.creationTime).toBe(1)
  expect(got.bytes.subarray(got.sections.payload.start)).toEqual(BODY)
})

test('properties that their protocol cannot read are left out', () => {
  const mappings = new MessageMappings()
  const headersOf = (): never => {
    throw new RangeError('too short')
  }
  mappings.add('other', { headersOf, queueHeadersOf: headersOf })
  expect(mappings.readable(recordWith('other-properties', 'x')).headers).toEqual([])
  expect(mappings.headersOf({ protocol: 'other', properties: BODY })).toEqual([])
})
