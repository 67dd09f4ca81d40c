// The test plays the other broker, packet by packet.
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { settingValue } from '@robust/proto'
import type { IConnackPacket } from 'mqtt-packet'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { policyOf } from '../../../mqtt.ts'
import { type CoreNode, messageTo } from '../../../testing/core-cluster.ts'
import { type Connected, MqttBench } from '../../../testing/mqtt-bench.ts'
import { RawClient } from '../../../testing/raw-client.ts'
import { Bridge } from './bridge.ts'
import { bridgeOf } from './definition.ts'

let bench: MqttBench
let node: CoreNode
let server: Server
let bridge: Bridge
let client: Connected

beforeEach(async () => {
  bench = await MqttBench.start()
  node = bench.cluster.nodes.get('b0') as CoreNode
  server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  client = await bench.connected()
  await client.subscribe('#', 0, { nl: true })
})

afterEach(async () => {
  await bridge.stop()
  server.close()
  await bench.stop()
})

const rule = (filter: string, prefix = '') => ({ filter, qos: 1, prefix })

function start(port: number, rules: object): void {
  const url = `mqtt://127.0.0.1:${port}`
  const stored = { url, protocol: 5, in: [rule('in/#', 'site/')], ...rules }
  let tokens = 0
  bridge = new Bridge(bridgeOf('site', 1, JSON.stringify(stored)), {
    messaging: node.messaging,
    clock: bench.cluster.clock,
    policy: () => policyOf({ get: (name) => settingValue(name, undefined) }),
    packetBytesMax: () => 1 << 20,
    clusterId: () => 'cluster',
    nextToken: () => `bridge-${tokens++}`,
    random: () => 0,
    onTrouble: () => undefined,
  })
}

/** Starts a bridge, and answers its CONNECT and its SUBSCRIBE. */
async function remoteOf(
  rules: object,
  properties: IConnackPacket['properties'] = {},
  granted = [1],
): Promise<RawClient> {
  start((server.address() as AddressInfo).port, rules)
  const [socket] = await once(server, 'connection')
  const remote = new RawClient(socket as Socket)
  remote.version = bridge.definition.protocol
  await remote.next('connect')
  remote.send({ cmd: 'connack', sessionPresent: true, reasonCode: 0, returnCode: 0, properties })
  const { messageId = 0 } = await remote.next('subscribe')
  remote.send({ cmd: 'suback', messageId, granted })
  return remote
}

test.each(['in', 'formerIn'])(
  'Bridge fails alone when a filter of %s fits no packet',
  async (list) => {
    const unhandled = vi.fn()
    process.on('unhandledRejection', unhandled)
    onTestFinished(() => void process.off('unhandledRejection', unhandled))
    start((server.address() as AddressInfo).port, { in: [], [list]: [rule('é'.repeat(40_000))] })
    const [socket] = await once(server, 'connection')
    const remote = new RawClient(socket as Socket)
    remote.version = 5
    await remote.next('connect')
    remote.send({ cmd: 'connack', sessionPresent: true, reasonCode: 0 })
    await expect.poll(() => bridge.status.lastError).toContain('65535')
    expect(unhandled).not.toHaveBeenCalled()
  },
)

test('Bridge pings as often as the other side demands', async () => {
  const remote = await remoteOf({ keepAliveSeconds: 60 }, { serverKeepAlive: 4 })
  await bench.advance(4_000)
  await remote.next('pingreq')
})

test('Bridge lets the other side wait while there is no room: it would drop what is refused', async () => {
  const remote = await remoteOf({})
  await expect.poll(() => bridge.status.state).toBe('connected')
  node.pressure.refused(0)
  remote.publish('in/a', 'x', { qos: 1, messageId: 1, retain: true })
  await expect.poll(() => bridge.status.received).toBe(1)
  expect(node.messaging.counts.held).toBeGreaterThan(0)
  node.pressure.accepted(0)
  await expect
    .poll(async () => {
      await bench.advance(1_000)
      return remote.inbox.find(({ cmd }) => cmd === 'puback')
    })
    .toMatchObject({ reasonCode: 0 })
  expect(await node.messaging.retained('site/in/a')).toHaveLength(1)
})

test('Bridge notes the alias of a message that it drops as looped', async () => {
  const remote = await remoteOf({})
  const userProperties = { 'bridge-path': 'cluster' }
  remote.publish('in/a', 'looped', { properties: { topicAlias: 1, userProperties } })
  remote.publish('', 'new', { properties: { topicAlias: 1 } })
  const { topic, payload } = await client.next('publish')
  expect([topic, String(payload)]).toEqual(['site/in/a', 'new'])
})

test.each([0, 1, 2] as const)(
  'Bridge takes a message of QoS %i in once, also if the other side fetches it back by a bridge of its own',
  async (qos) => {
    const remote = await remoteOf({ in: [rule('in/#')] })
    remote.publish('in/a', 'round', { qos, messageId: 1, properties: { contentType: 'text' } })
    const { properties = {} } = await client.next('publish')
    expect(properties.contentType).toBe('text')
    remote.publish('in/a', 'round', { qos, messageId: 2, properties })
    remote.publish('in/a', 'new', { qos, messageId: 3 })
    expect(String((await client.next('publish')).payload)).toBe('new')
    expect(bridge.status.looped).toBe(1)
  },
)

test.each(['$share/g/', '$queue/', '$exclusive/'])(
  'Bridge gives the prefix to messages of %s',
  async (kind) => {
    const remote = await remoteOf({ in: [rule(`${kind}in/#`, 'site/')] })
    remote.publish('in/a', 'x')
    expect((await client.next('publish')).topic).toBe('site/in/a')
  },
)

test('Bridge publishes nothing that no rule asks for', async () => {
  const remote = await remoteOf({})
  remote.publish('valves/open', 'x', { qos: 2, messageId: 1 })
  remote.publish('in/a', 'x')
  expect((await client.next('publish')).topic).toBe('site/in/a')
  expect(await remote.next('pubrec')).toMatchObject({ messageId: 1, reasonCode: 0 })
  expect(bridge.status.refused).toBe(1)
})

test('Bridge gives former filters up, and carries what waited by their rules', async () => {
  const out = [rule('out/#', 'there/')]
  await remoteOf({ out })
  await bridge.stop()
  client.publish('out/a', 'x', { qos: 1, messageId: 1 })
  await client.next('puback')
  const remote = await remoteOf({ formerIn: [rule('old/#', 'before/')], formerOut: out })
  remote.publish('old/a', 'x')
  expect((await client.next('publish')).topic).toBe('before/old/a')
  const { unsubscriptions, messageId = 0 } = await remote.next('unsubscribe')
  expect(unsubscriptions).toEqual(['old/#'])
  remote.send({ cmd: 'unsuback', messageId, granted: [0] })
  expect((await remote.next('publish')).topic).toBe('there/out/a')
})

test('Bridge counts a message that is too large for the other side as refused', async () => {
  const remote = await remoteOf({ out: [rule('out/#')] }, { maximumPacketSize: 100 })
  client.publish('out/large', 'x'.repeat(100), { qos: 1, messageId: 1 })
  client.publish('out/small', 'x', { qos: 1, messageId: 2 })
  expect((await remote.next('publish')).topic).toBe('out/small')
  expect(bridge.status).toMatchObject({ sent: 1, refused: 1 })
})

test('Bridge has 20 messages of QoS 2 under way in 3.1.1, where mosquitto acknowledges more and drops them', async () => {
  const remote = await remoteOf({ protocol: 4, out: [{ ...rule('out/#'), qos: 2 }] })
  for (let messageId = 1; messageId <= 21; messageId++) {
    client.publish('out/a', String(messageId), { qos: 2, messageId })
    await client.next('pubrec')
  }
  await expect.poll(() => remote.publishes.length).toBeGreaterThanOrEqual(20)
  const { messageId = 0 } = await remote.next('publish')
  remote.send({ cmd: 'pubrec', messageId })
  await remote.next('pubrel')
  expect(bridge.status.sent).toBe(20)
  remote.send({ cmd: 'pubcomp', messageId })
  await expect.poll(() => String(remote.publishes.at(-1)?.payload)).toBe('21')
})

test('Bridge sends no address of another protocol as a topic that ends its connection', async () => {
  const remote = await remoteOf({ out: [rule('out/#', 'there/')] })
  await expect.poll(() => bridge.status.state).toBe('connected')
  node.messaging.publish(messageTo('out/c#/a+b\t', 'x'), undefined)
  expect((await remote.next('publish')).topic).toBe('there/out/c\ufffd/a\ufffdb\ufffd')
})

test('Bridge asks again for a filter that was refused', async () => {
  const remote = await remoteOf({ in: [rule('a'), rule('b')] }, {}, [1, 0x97])
  await expect.poll(() => bridge.status.state).toBe('connected')
  await bench.advance(30_000)
  expect((await remote.next('subscribe')).subscriptions).toMatchObject([{ topic: 'b' }])
})

test('Bridge copies retained messages although its first look for them fails', async () => {
  await node.messaging.publishAndWait(messageTo('out/a', 'x', { retain: true }))
  vi.spyOn(node.messaging, 'retainedPages').mockRejectedValueOnce(new Error('no owner'))
  const remote = remoteOf({ out: [rule('out/#')] })
  await bench.advance(1_500)
  expect((await (await remote).next('publish')).topic).toBe('out/a')
})

test('Bridge tells why the other side refused a message', async () => {
  const remote = await remoteOf({ out: [rule('out/#')] })
  client.publish('out/a', 'x', { qos: 1, messageId: 1 })
  const { messageId = 0 } = await remote.next('publish')
  remote.send({ cmd: 'puback', messageId, reasonCode: 0x87 })
  await expect.poll(() => bridge.status.lastError).toMatch(/refused a message.*0x87/)
})

test.each([1, 2] as const)(
  'Bridge loses nothing at QoS %i while a cluster of ours has no room',
  async (qos) => {
    const other = await MqttBench.start()
    onTestFinished(() => other.stop())
    const { pressure, messaging } = other.cluster.nodes.get('b0') as CoreNode
    const publish = vi.spyOn(messaging, 'publish')
    start(other.ports[0] as number, { out: [{ ...rule('out/#'), qos }] })
    await expect.poll(() => bridge.status.state).toBe('connected')
    pressure.refused(0)
    client.publish('out/a', 'x', { qos, messageId: 1, retain: true })
    await expect
      .poll(() => publish.mock.calls.some(([{ address }]) => address === 'out/a'))
      .toBe(true)
    pressure.accepted(0)
    await expect
      .poll(async () => {
        await other.advance(1_000)
        return messaging.retained('out/a')
      })
      .toHaveLength(1)
    expect(bridge.status.refused).toBe(0)
  },
)

test('Bridge waits for no acknowledgement from a side that takes QoS 0 only', async () => {
  const remote = await remoteOf({ out: [rule('out/#')] }, { maximumQoS: 0, receiveMaximum: 2 })
  for (const messageId of [1, 2, 3]) client.publish('out/a', 'x', { qos: 1, messageId })
  await expect.poll(() => remote.publishes.map(({ qos }) => qos)).toEqual([0, 0, 0])
})

/** Answers the next CONNECT. */
async function accepted(sessionPresent: boolean): Promise<RawClient> {
  const [socket] = await once(server, 'connection')
  const remote = new RawClient(socket as Socket)
  remote.version = 5
  await remote.next('connect')
  remote.send({ cmd: 'connack', sessionPresent, reasonCode: 0 })
  return remote
}

test('Bridge waits for a SUBACK behind a backlog for as long as bytes come', async () => {
  start((server.address() as AddressInfo).port, {})
  const remote = await accepted(true)
  await remote.next('subscribe')
  for (const messageId of [1, 2, 3, 4]) {
    await bench.advance(4_000)
    expect(bridge.status.lastError).toBe('')
    remote.publish('in/a', 'x', { qos: 1, messageId })
    await remote.next('puback')
  }
  await bench.advance(11_000)
  await expect.poll(() => bridge.status.lastError).toBe('the other side does not answer')
})

test('Bridge forgets the packet ids of a lost session, also if the connection that heard of it fails', async () => {
  const publish = vi.spyOn(node.messaging, 'publish')
  const first = await remoteOf({})
  first.publish('in/a', 'old', { qos: 2, messageId: 1 })
  await first.next('pubrec')
  first.send({ cmd: 'disconnect', reasonCode: 0x8b })
  await expect.poll(() => bridge.status.state).toBe('waiting')
  vi.spyOn(node.messaging, 'attach').mockRejectedValueOnce(new Error('no owner'))
  await Promise.all([accepted(false), bench.advance(250)])
  await expect.poll(() => bridge.status.lastError).toBe('no owner')
  const [third] = await Promise.all([accepted(true), bench.advance(500)])
  await third.next('subscribe')
  third.publish('in/a', 'old', { qos: 2, messageId: 1 })
  await third.next('pubrec')
  // Sessions and queues drop a message whose token they know.
  const taken = publish.mock.calls.filter(([{ address }]) => address === 'site/in/a')
  expect(new Set(taken.map(([{ token }]) => token)).size).toBe(2)
})

test.each([
  ['in/a', 'new', 2],
  ['in/b', 'old', 2],
  ['in/a', 'old', 1],
])(
  'Bridge that never heard of a lost session tells by %s and %s whether a packet id names a new message',
  async (topic, payload, count) => {
    const publish = vi.spyOn(node.messaging, 'publish')
    const first = await remoteOf({})
    first.publish('in/a', 'old', { qos: 2, messageId: 1 })
    await first.next('pubrec')
    first.send({ cmd: 'disconnect', reasonCode: 0x8b })
    await expect.poll(() => bridge.status.state).toBe('waiting')
    // The CONNACK that told of the loss went to a broker that died, or never arrived.
    const [later] = await Promise.all([accepted(true), bench.advance(250)])
    await later.next('subscribe')
    later.publish(topic, payload, { qos: 2, messageId: 1 })
    await later.next('pubrec')
    const taken = publish.mock.calls.filter(([{ address }]) => address.startsWith('site/'))
    expect(new Set(taken.map(([{ token }]) => token)).size).toBe(count)
  },
)

test('Bridge gives up a side that answers its pings but not its SUBSCRIBE', async () => {
  start((server.address() as AddressInfo).port, { keepAliveSeconds: 8 })
  const remote = await accepted(true)
  await remote.next('subscribe')
  for (const messageId of [1, 2]) {
    await bench.advance(4_000)
    await remote.next('pingreq')
    remote.send({ cmd: 'pingresp' })
    remote.publish('in/a', 'x', { qos: 1, messageId })
    await remote.next('puback')
  }
  await bench.advance(2_000)
  await expect.poll(() => bridge.status.lastError).toBe('the other side does not answer')
})

test('Bridge asks again under a packet id that no message has [MQTT-2.2.1-3]', async () => {
  const remote = await remoteOf({ out: [rule('out/#')] }, {}, [0x97])
  client.publish('out/a', 'x', { qos: 1, messageId: 1 })
  const before = await remote.next('publish')
  await bench.advance(30_000)
  const { messageId } = await remote.next('subscribe')
  client.publish('out/a', 'x', { qos: 1, messageId: 2 })
  const after = await remote.next('publish')
  expect([before.messageId, after.messageId]).not.toContain(messageId)
})
