import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { describe, expect, test } from 'vitest'
import type { QoS } from '../../core/message.ts'
import { ownCopy } from '../../core/message.ts'
import { Outbox } from '../shared/outbox.ts'
import { encode } from './codec/encode.ts'
import { PacketReader, type PublishView } from './codec/packet-reader.ts'
import { type DeliveryOptions, writeMessage } from './deliver.ts'
import { PublishedMessage } from './mapping.ts'
import { OutgoingAliases } from './outgoing-aliases.ts'
import type { ProtocolVersion, PublishPacket } from './packets.ts'

const NOW = 1_000_000

function published(packet: PublishPacket, version: ProtocolVersion): PublishedMessage {
  const reader = new PacketReader({ packetBytesMax: 1 << 20 })
  const found: PublishedMessage[] = []
  const sink = {
    publish: (view: PublishView) => {
      const address = view.topicAlias === 0 ? view.topic : 'aliased/topic'
      const context = { address, nowMs: NOW, publisher: '', token: '', layout5: version === 5 }
      found.push(new PublishedMessage(view, context))
    },
    acknowledge: () => undefined,
    packet: () => undefined,
  }
  const connect = {
    kind: 'connect' as const,
    version,
    clientId: 'x',
    cleanStart: true,
    keepAliveSeconds: 0,
    properties: {},
  }
  reader.push(Buffer.concat([encode(connect, version), encode(packet, version)]), sink)
  return found[0] as PublishedMessage
}

function sent(
  message: Parameters<typeof writeMessage>[1],
  options: Partial<DeliveryOptions>,
): Buffer {
  const chunks: Buffer[] = []
  const socket = Object.assign(new EventEmitter(), {
    writableLength: 0,
    destroyed: false,
    write: (chunk: Buffer) => chunks.push(Buffer.from(chunk)),
    cork: () => undefined,
    uncork: () => undefined,
  }) as unknown as Socket
  const outbox = new Outbox(socket)
  writeMessage(outbox, message, {
    version: 4,
    qos: 0,
    retain: false,
    duplicate: false,
    packetId: 0,
    identifiers: [],
    nowMs: NOW,
    packetBytesMax: 1 << 20,
    ...options,
  })
  outbox.flush()
  return Buffer.concat(chunks)
}

function packet(more: Partial<PublishPacket> = {}): PublishPacket {
  return {
    kind: 'publish',
    topic: 'a/b',
    payload: Buffer.from('hello'),
    qos: 0,
    retain: false,
    dup: false,
    packetId: 0,
    properties: {},
    ...more,
  }
}

describe('writeMessage', () => {
  test.each(
    ([4, 5] as const).flatMap((from) =>
      ([4, 5] as const).flatMap((to) =>
        ([0, 1, 2] as const).flatMap((qos) =>
          ([0, 1, 2] as const)
            .filter((granted) => granted <= qos)
            .map((granted) => [from, to, qos, granted] as const),
        ),
      ),
    ),
  )('version %i to %i, QoS %i as %i equals the plain encoding', (from, to, qos, granted) => {
    const userProperties: [string, string][] = [['k', 'v']]
    const properties = from === 5 ? { userProperties } : {}
    const incoming = packet({ qos, packetId: qos === 0 ? 0 : 9, retain: true, properties })
    const message = published(incoming, from)
    const packetId = granted === 0 ? 0 : 0x1234
    const expected = encode(
      packet({
        qos: granted,
        packetId,
        retain: true,
        dup: granted > 0,
        properties: to === 5 ? properties : {},
      }),
      to,
    )
    const options = { version: to, qos: granted as QoS, packetId, retain: true }
    const duplicate = granted > 0
    expect(sent(message, { ...options, duplicate }).toString('hex')).toBe(expected.toString('hex'))
    // The same from a copy, as it comes out of an inbox or from another broker.
    expect(sent(ownCopy(message), { ...options, duplicate }).toString('hex')).toBe(
      expected.toString('hex'),
    )
  })

  test('a topic alias of the publisher is resolved and left behind [MQTT-3.3.2-13]', () => {
    const incoming = packet({ topic: '', properties: { topicAlias: 3, contentType: 'x' } })
    const expected = encode(packet({ topic: 'aliased/topic', properties: { contentType: 'x' } }), 5)
    expect(sent(published(incoming, 5), { version: 5 }).toString('hex')).toBe(
      expected.toString('hex'),
    )
  })

  test('the remaining time to live is told [MQTT-3.3.2-6]', () => {
    const message = ownCopy(published(packet({ properties: { messageExpiryInterval: 60 } }), 5))
    const expected = encode(packet({ properties: { messageExpiryInterval: 18 } }), 5)
    const later = sent(message, { version: 5, nowMs: NOW + 42_000 })
    expect(later.toString('hex')).toBe(expected.toString('hex'))
  })

  test('several subscription identifiers are told [MQTT-3.3.4-3]', () => {
    const expected = encode(packet({ properties: { subscriptionIdentifiers: [1, 300] } }), 5)
    const bytes = sent(published(packet(), 5), { version: 5, identifiers: [1, 300] })
    expect(bytes.toString('hex')).toBe(expected.toString('hex'))
  })

  test.each(['\u0001', '\n', '\u007f', '\u0085', '\uffff', '\u{1fffe}'])(
    'a topic from another protocol has U+FFFD for %j, which a client may refuse [MQTT 5.0 section 1.5.4]',
    (odd) => {
      for (const version of [4, 5] as const) {
        const own = published(packet({ topic: `a/${odd}b${odd}` }), version)
        const foreign = { ...ownCopy(own), protocol: 'amqp' }
        const expected = encode(packet({ topic: 'a/\ufffdb\ufffd' }), version)
        expect(sent(foreign, { version })).toEqual(expected)
        for (const message of [own, ownCopy(own)]) {
          expect(sent(message, { version }).includes(`a/${odd}b${odd}`)).toBe(true)
        }
        const aliased = sent(foreign, { version: 5, aliases: new OutgoingAliases(1) })
        expect(aliased.includes('a/\ufffdb\ufffd')).toBe(true)
      }
    },
  )

  test.each([4, 5] as const)('version %i is sent no topic that it must refuse', (version) => {
    const at = (address: string) =>
      sent({ ...ownCopy(published(packet(), 4)), protocol: 'amqp', address }, { version })
    expect(at('a/+/#')).toEqual(encode(packet({ topic: 'a/\ufffd/\ufffd' }), version))
    expect(at('a'.repeat(65_535)).length).toBeGreaterThan(65_535)
    expect(at('a'.repeat(65_536))).toHaveLength(0)
    expect(at('\n'.repeat(30_000))).toHaveLength(0)
  })

  test('a packet larger than the client takes is not sent [MQTT-3.1.2-24]', () => {
    expect(sent(published(packet(), 4), { packetBytesMax: 8 })).toHaveLength(0)
  })
})

test('writeMessage gives each subscriber its own packet id, while earlier ones are still unsent', () => {
  const message = published(packet({ qos: 1, packetId: 7 }), 4)
  const chunks: Buffer[] = []
  const socket = {
    writableLength: 0,
    write: (chunk: Buffer) => chunks.push(chunk),
  } as unknown as Socket
  const outbox = new Outbox(socket)
  const how = {
    version: 4,
    qos: 1,
    retain: false,
    duplicate: false,
    identifiers: [],
    nowMs: NOW,
    packetBytesMax: 99,
  } as const
  const ids = [300, 2, 1]
  for (const packetId of ids) writeMessage(outbox, message, { ...how, packetId })
  outbox.flush()
  const wanted = ids.map((packetId) => encode(packet({ qos: 1, packetId }), 4))
  expect(Buffer.concat(chunks)).toEqual(Buffer.concat(wanted))
})
