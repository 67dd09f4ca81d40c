/** A client that asks on and does not read cannot make much memory of few bytes. */
import { generate } from 'mqtt-packet'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { AttachedSession } from '../../core/attached-session.ts'
import type { Message } from '../../core/message.ts'
import { messageTo } from '../../testing/core-cluster.ts'
import { cpuMsOf } from '../../testing/cpu-time.ts'
import { MemoryStream } from '../../testing/memory-stream.ts'
import { MqttBench } from '../../testing/mqtt-bench.ts'
import { eventually, settle } from '../../testing/virtual-clock.ts'
import { MqttConnection } from './connection.ts'
import { Outbound } from './outbound.ts'
import { MqttSession } from './session.ts'

let bench: MqttBench

beforeEach(async () => {
  bench = await MqttBench.start()
})
afterEach(async () => {
  vi.restoreAllMocks()
  await bench.stop()
})

const times = (count: number, packet: Buffer): Buffer => Buffer.alloc(count * packet.length, packet)
const subscribe = (topic: string): Buffer =>
  generate({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 0 }] })

/** The client is in memory, since a kernel would take megabytes for it. */
async function connected(clean = true) {
  const heard = vi.spyOn(MqttSession.prototype, 'heard')
  const other = await bench.connected()
  const { services } = heard.mock.contexts[0] as MqttSession
  const stream = new MemoryStream(() => undefined)
  const at = { address: '127.0.0.1', port: 1, certificateName: undefined, secure: false }
  const peer = { ...at, stream, listenerName: 'mqtt' } as const
  const connection = new MqttConnection(peer, false, { services, onEnd() {}, onHttp() {} })
  stream.receive(generate({ cmd: 'connect', clientId: 'greedy', clean }))
  await eventually(() => connection.session.state === 'connected')
  return { stream, connection, other }
}

test.each([
  ['PINGREQ', 'c000'],
  ['PUBLISH', '32050001740001'],
  ['PUBREC', '50020001'],
  ['PUBREL', '62020001'],
  ['UNSUBSCRIBE', 'a2050001000174'],
])('a client that reads no answers to %s is not read, until it does', async (_name, hex) => {
  const { stream, connection } = await connected()
  const read = stream.stall()
  let sent = 0
  for (; sent < 250_000 && !stream.isPaused(); sent += 1_000) {
    stream.receive(times(1_000, Buffer.from(hex, 'hex')))
    await settle()
  }
  expect(stream.isPaused()).toBe(true)
  // A client that keeps the rules runs out of packet ids before, in both directions.
  expect(sent).toBeGreaterThan(2 * 65_535)
  read()
  await settle()
  connection.check(0)
  expect(stream.isPaused()).toBe(false)
})

test('a client is not read while many of its SUBSCRIBEs wait for the owner of its session', async () => {
  const { stream, connection } = await connected(false)
  vi.spyOn(AttachedSession.prototype, 'subscribe').mockReturnValueOnce(
    new Promise((resolve) => bench.cluster.clock.after(100, () => resolve([false]))),
  )
  const before = connection.outbox.bytesWritten
  stream.receive(times(3_000, subscribe('t')))
  await settle()
  expect(stream.isPaused()).toBe(true)
  await bench.advance(100)
  await eventually(() => connection.outbox.bytesWritten === before + 3_000 * 5)
  expect(stream.isPaused()).toBe(false)
})

test('retained messages for many SUBSCRIBEs stay in storage until the client reads', async () => {
  bench.set('limits.client-unsent-bytes', 1_000_000)
  bench.set('limits.client-waiting-bytes', 1_000_000)
  const { stream, connection, other } = await connected()
  other.publish('kept', 'x'.repeat(100_000), { retain: true, qos: 1, messageId: 1 })
  await other.next('puback')
  const read = stream.stall()
  stream.receive(times(15, subscribe('kept')))
  await bench.advance(100)
  expect(connection.session.connected?.counts.messagesOut).toBe(15)
  stream.receive(times(100, subscribe('kept')))
  await bench.advance(100)
  expect(connection.outbox.bytesWritten).toBeLessThan(2_500_000)
  read()
  for (let round = 0; round < 20; round++) await bench.advance(5)
  expect(connection.session.connected?.counts.messagesOut).toBe(115)
})

test.each([
  ['large properties', 100, Buffer.alloc(50_000)],
  ['no bytes', 100_000, Buffer.alloc(0)],
])('messages with %s count while they wait for a client', async (_what, count, properties) => {
  bench.set('limits.client-waiting-bytes', 1_000_000)
  const { session } = (await connected()).connection
  const send = (message: Message) =>
    session.connected?.outbound.sendLive(message, { qos: 1, retain: false, identifiers: [] })
  while (session.connected?.outbound.isBehind === false) {
    for (let sent = 0; sent < 1_000; sent++) send(messageTo('t', ''))
    await settle()
  }
  expect(session.state).toBe('connected')
  for (let sent = 0; sent < count; sent++) send(messageTo('t', '', { properties }))
  expect(session.state).not.toBe('connected')
})

test('the identifiers of many matching subscriptions are gathered in linear time', async () => {
  const sendLive = vi.fn()
  const subscriptions = Array(50_000).fill({ qos: 1, identifier: 1 })
  const deliver = () =>
    Outbound.prototype.deliver.call({ sendLive }, { qos: 1 } as Message, subscriptions)
  expect(await cpuMsOf(deliver)).toBeLessThan(500)
  expect(sendLive.mock.lastCall?.[1].identifiers).toHaveLength(subscriptions.length)
})
