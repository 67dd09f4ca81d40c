import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { AttachedSession } from '../../core/attached-session.ts'
import { BrokerError } from '../../core/errors.ts'
import type { Message, PublishConfirm } from '../../core/message.ts'
import { Messaging } from '../../core/messaging.ts'
import { SessionQueue } from '../../core/sessions/session-queue.ts'
import { MqttBench } from '../../testing/mqtt-bench.ts'
import { eventually } from '../../testing/virtual-clock.ts'
import { ReasonCode } from './packets.ts'

let bench: MqttBench
let names = 0

beforeAll(async () => {
  bench = await MqttBench.start(2)
})
afterEach(() => bench.reset())
afterAll(() => bench.stop())

const nextName = (): string => `client-${names++}`

const connected = (...args: Parameters<MqttBench['connected']>) => bench.connected(...args)

const willOf = (topic: string, properties: object = {}) => ({
  will: { topic, payload: Buffer.from('gone'), qos: 1 as const, retain: false, properties },
})

async function watcher(filter: string) {
  const client = await connected()
  await client.subscribe(filter, 1)
  return client
}

describe('a will', () => {
  test('is published when the connection breaks, and not after DISCONNECT [MQTT-3.1.2-8] [MQTT-3.1.2-10] [MQTT-3.14.4-3]', async () => {
    const watch = await watcher('will/a')
    const polite = await connected({}, willOf('will/a'))
    polite.send({ cmd: 'disconnect', reasonCode: 0 })
    await polite.closed()
    const rude = await connected({}, willOf('will/a'))
    rude.drop()
    expect((await watch.next('publish')).payload.toString()).toBe('gone')
    await watch.ping()
    expect(watch.publishes).toEqual([])
  })

  test('is published after DISCONNECT with reason 0x04', async () => {
    const watch = await watcher('will/asked')
    const client = await connected({}, willOf('will/asked'))
    client.send({ cmd: 'disconnect', reasonCode: ReasonCode.disconnectWithWillMessage })
    expect((await watch.next('publish')).payload.toString()).toBe('gone')
  })

  test('waits for its delay, and is not published when the client is back in time [MQTT-3.1.3-9]', async () => {
    const watch = await watcher('will/delay')
    const clientId = nextName()
    const will = willOf('will/delay', { willDelayInterval: 10 })
    const first = await connected({ sessionExpiryInterval: 100 }, { clientId, ...will })
    first.drop()
    await bench.advance(9_000)
    const back = await connected(
      { sessionExpiryInterval: 100 },
      { clientId, clean: false, ...will },
    )
    await bench.advance(20_000)
    await watch.ping()
    expect(watch.publishes).toEqual([])
    back.drop()
    await bench.advance(11_000)
    expect((await watch.next('publish')).payload.toString()).toBe('gone')
  })

  test('is published at the end of the session when that comes before its delay', async () => {
    const watch = await watcher('will/end')
    const client = await connected(
      { sessionExpiryInterval: 5 },
      willOf('will/end', { willDelayInterval: 1_000 }),
    )
    client.drop()
    await bench.advance(6_000)
    expect((await watch.next('publish')).payload.toString()).toBe('gone')
  })

  test('is published at once when DISCONNECT 0x04 ends the session, whatever its delay', async () => {
    const watch = await watcher('will/now')
    const client = await connected(
      { sessionExpiryInterval: 500 },
      willOf('will/now', { willDelayInterval: 300 }),
    )
    client.send({
      cmd: 'disconnect',
      reasonCode: ReasonCode.disconnectWithWillMessage,
      properties: { sessionExpiryInterval: 0 },
    })
    expect((await watch.next('publish')).payload.toString()).toBe('gone')
  })

  test('is published when a clean start ends the session that it waits in', async () => {
    const watch = await watcher('will/clean')
    const clientId = nextName()
    const will = willOf('will/clean', { willDelayInterval: 300 })
    const client = await connected({ sessionExpiryInterval: 500 }, { clientId, ...will })
    client.drop()
    await connected({}, { clientId, clean: true })
    expect((await watch.next('publish')).payload.toString()).toBe('gone')
  })

  test('lives for its expiry from its publication on, however long the client was connected', async () => {
    const watch = await watcher('will/expiry')
    const client = await connected({}, willOf('will/expiry', { messageExpiryInterval: 60 }))
    await bench.advance(3_600_000)
    client.drop()
    const { properties } = await watch.next('publish')
    expect(properties?.messageExpiryInterval).toBe(60)
  })

  test('has its properties forwarded, and is retained where asked [MQTT-3.1.2-15] [MQTT-3.1.3-10]', async () => {
    const properties = {
      contentType: 'text/plain',
      responseTopic: 'r',
      correlationData: Buffer.from([1, 2]),
      payloadFormatIndicator: true,
      userProperties: { a: ['1', '2'] },
    }
    const { will } = willOf('will/kept', properties)
    const client = await connected({}, { will: { ...will, retain: true } })
    client.drop()
    const late = await connected()
    await eventually(() => bench.servers.every(({ connections }) => connections <= 1))
    await late.subscribe('will/kept', 1)
    const { properties: got, retain } = await late.next('publish')
    expect(retain).toBe(true)
    expect(got).toMatchObject(properties)
    late.publish('will/kept', '', { retain: true, qos: 1, messageId: 1 })
    await late.next('puback')
  })

  test('is published when keep alive runs out, or the protocol is broken [MQTT-3.1.2-22] [MQTT-4.13.1-1]', async () => {
    const watch = await watcher('will/broken/#')
    await connected({}, { keepalive: 10, ...willOf('will/broken/silent') })
    await bench.advance(20_000)
    expect((await watch.next('publish')).topic).toBe('will/broken/silent')
    const bad = await connected({}, willOf('will/broken/bad'))
    bad.sendBytes([0xf0, 0])
    expect((await watch.next('publish')).topic).toBe('will/broken/bad')
  })
})

describe('a session', () => {
  test('that ends with its connection cannot be extended by DISCONNECT', async () => {
    const watch = await watcher('extend')
    const client = await connected({}, willOf('extend'))
    client.send({ cmd: 'disconnect', reasonCode: 0, properties: { sessionExpiryInterval: 10 } })
    expect((await client.next('disconnect')).reasonCode).toBe(ReasonCode.protocolError)
    expect((await watch.next('publish')).payload.toString()).toBe('gone')
  })

  test('is kept for as long as DISCONNECT says in the end', async () => {
    const clientId = nextName()
    const client = await connected({ sessionExpiryInterval: 10 }, { clientId })
    client.send({ cmd: 'disconnect', reasonCode: 0, properties: { sessionExpiryInterval: 100 } })
    await client.closed()
    await bench.advance(60_000)
    const back = await connected({ sessionExpiryInterval: 10 }, { clientId, clean: false }, 1)
    expect(back.connack.sessionPresent).toBe(true)
  })

  test('that is taken over is told so, on any broker [MQTT-3.1.4-3]', async () => {
    const clientId = nextName()
    const first = await connected({}, { clientId })
    await connected({}, { clientId }, 1)
    expect((await first.next('disconnect')).reasonCode).toBe(ReasonCode.sessionTakenOver)
    await first.closed()
  })

  test('forgets everything with a clean start, and says that nothing is there [MQTT-3.1.2-4] [MQTT-3.2.2-2]', async () => {
    const clientId = nextName()
    const client = await connected({ sessionExpiryInterval: 100 }, { clientId })
    await client.subscribe('clean/a', 1)
    client.drop()
    const again = await connected({ sessionExpiryInterval: 100 }, { clientId, clean: true })
    expect(again.connack.sessionPresent).toBe(false)
    again.publish('clean/a', 'x', { qos: 1, messageId: 1 })
    await again.next('puback')
    await again.ping()
    expect(again.publishes).toEqual([])
  })

  test('keeps subscriptions and what was published meanwhile [MQTT-3.1.2-5] [MQTT-3.2.2-3] [MQTT-4.1.0-1]', async () => {
    const clientId = nextName()
    const client = await connected({ sessionExpiryInterval: 100 }, { clientId })
    await client.subscribe('kept/a', 1)
    client.drop()
    const pub = await connected()
    pub.publish('kept/a', 'x', { qos: 1, messageId: 1 })
    await pub.next('puback')
    const back = await connected({ sessionExpiryInterval: 100 }, { clientId, clean: false }, 1)
    expect(back.connack.sessionPresent).toBe(true)
    expect((await back.next('publish')).payload.toString()).toBe('x')
  })
})

describe('message expiry', () => {
  test('tells the rest of the time, from the inbox and of retained messages [MQTT-3.3.2-6]', async () => {
    const clientId = nextName()
    const client = await connected({ sessionExpiryInterval: 1_000 }, { clientId })
    await client.subscribe('expiry/a', 1)
    client.drop()
    const pub = await connected()
    const properties = { messageExpiryInterval: 100 }
    pub.publish('expiry/a', 'x', { qos: 1, messageId: 1, retain: true, properties })
    await pub.next('puback')
    await bench.advance(40_000)
    const back = await connected({ sessionExpiryInterval: 1_000 }, { clientId, clean: false })
    expect((await back.next('publish')).properties?.messageExpiryInterval).toBe(60)
    const late = await watcher('expiry/a')
    expect((await late.next('publish')).properties?.messageExpiryInterval).toBe(60)
    await bench.advance(61_000)
    const later = await watcher('expiry/a')
    await later.ping()
    expect(later.publishes).toEqual([])
  })

  test('ends what has not been sent, in an inbox and behind a window [MQTT-3.3.2-5]', async () => {
    for (const expiry of [0, 1_000]) {
      const sub = await connected({ receiveMaximum: 1, sessionExpiryInterval: expiry })
      await sub.subscribe('expiry/b', 1)
      const pub = await connected()
      const properties = { messageExpiryInterval: 10 }
      pub.publish('expiry/b', 'first', { qos: 1, messageId: 1 })
      pub.publish('expiry/b', 'late', { qos: 1, messageId: 2, properties })
      pub.publish('expiry/b', 'last', { qos: 1, messageId: 3 })
      for (let i = 0; i < 3; i++) await pub.next('puback')
      const first = await sub.next('publish')
      await bench.advance(11_000)
      sub.send({ cmd: 'puback', messageId: first.messageId as number, reasonCode: 0 })
      expect((await sub.next('publish')).payload.toString()).toBe('last')
    }
  })
})

describe('MQTT 3.1', () => {
  const old = { protocolId: 'MQIsdp' as const, protocolVersion: 3 as const }

  test('takes names of more than 23 characters, and none that is empty', async () => {
    await connected({}, { ...old, clientId: 'x'.repeat(64) })
    const nameless = await bench.raw()
    nameless.sendBytes('100e0006', Buffer.from('MQIsdp'), '030200000000')
    await nameless.closed()
    expect(nameless.bytes.toString('hex')).toBe('20020002')
  })

  test('is told of no session, and of a refused filter as in 3.1.1', async () => {
    bench.put('user', 'u', { tags: [], credentials: {} })
    bench.put('permission', 'r', { user: '*', action: 'all', pattern: 'may', allow: true })
    bench.set('security.anonymous', 'always')
    for (let i = 0; i < 2; i++) {
      const client = await connected({}, { ...old, clientId: 'old-session', clean: false })
      expect(client.bytes.toString('hex')).toBe('20020000')
      const suback = await client.subscribe(i === 0 ? 'may' : 'may/not', 1)
      expect(suback.granted).toEqual([i === 0 ? 1 : 0x80])
    }
  })

  test('speaks with clients of the others, and repeats with DUP', async () => {
    const sub = await connected({}, old)
    // SUBSCRIBE with DUP set, as 3.1 clients repeat it.
    sub.sendBytes('8a0a0001', '0005', Buffer.from('old/+'), '01')
    await sub.next('suback')
    const pub = await connected({}, { protocolVersion: 5 })
    pub.publish('old/a', 'x', { qos: 1, messageId: 1, properties: { contentType: 'a' } })
    expect(await sub.next('publish')).toMatchObject({ topic: 'old/a', qos: 1 })
  })
})

describe('a session whose owner does not answer', () => {
  afterEach(() => void vi.restoreAllMocks())
  const silence = new BrokerError('UNAVAILABLE', 'the answer is lost')

  test.each(['subscribe', 'unsubscribe'] as const)(
    'is closed, since its %s may hold',
    async (cmd) => {
      const client = await connected({ sessionExpiryInterval: 9 })
      vi.spyOn(AttachedSession.prototype, cmd).mockRejectedValue(silence)
      const subscriptions = [{ topic: 'a', qos: 1 as const }]
      if (cmd === 'subscribe') client.send({ cmd, messageId: 1, subscriptions })
      else client.send({ cmd, messageId: 1, unsubscriptions: ['a'] })
      await client.next('disconnect')
      await client.closed()
    },
  )

  test('gets a will and a retained message of QoS 2 once, however often they are stored', async () => {
    const { append } = SessionQueue.prototype
    vi.spyOn(SessionQueue.prototype, 'append').mockImplementation(function (
      this: SessionQueue,
      ...given
    ) {
      return append.apply(this, given) ?? append.apply(this, given)
    })
    const [early, late] = [
      await connected({ sessionExpiryInterval: 9 }),
      await connected({ sessionExpiryInterval: 9 }),
    ]
    await early.subscribe('will/once', 2)
    const rude = await connected(
      {},
      { will: { ...willOf('will/once').will, qos: 2, retain: true } },
    )
    rude.drop()
    await early.next('publish')
    await late.subscribe('will/once', 2)
    await late.next('publish')
    await Promise.all([early.ping(), late.ping()])
    expect([early.publishes, late.publishes]).toEqual([[], []])
  })
})

describe('a lasting session that publishes with QoS 2', () => {
  afterEach(() => void vi.restoreAllMocks())
  const lasting = (clientId: string, broker = 0) =>
    connected({ sessionExpiryInterval: 9 }, { clientId, clean: false }, broker)
  const once = { qos: 2, messageId: 1 } as const

  test('publishes nothing more by a connection that was taken over', async () => {
    const watch = await watcher('overtaken')
    const first = await lasting('overtaken')
    let noted = (): void => undefined
    const note = vi.spyOn(AttachedSession.prototype, 'noteIncoming').mockReturnValueOnce(
      new Promise((resolve) => {
        noted = resolve
      }),
    )
    first.publish('overtaken', 'old', once)
    await eventually(() => note.mock.calls.length > 0)
    const second = lasting('overtaken', 1)
    await first.closed()
    noted()
    await second
    await watch.ping()
    expect(watch.publishes).toEqual([])
  })

  test.each([0, 1])(
    'reaches live subscribers once when it repeats a message at broker %i [MQTT-4.3.3-10]',
    async (broker) => {
      const name = nextName()
      const readers = [await connected(), await connected({}, {}, 1)]
      for (const reader of readers) await reader.subscribe(name, 2)
      for (const dup of [false, true]) {
        const client = await lasting(name, dup ? broker : 0)
        client.publish(name, 'x', { ...once, dup })
        await client.next('pubrec')
      }
      for (const reader of readers) await reader.ping()
      expect(readers.map(({ publishes }) => publishes.length)).toEqual([1, 1])
    },
  )

  test('repeats a message without a second copy when its refusal came after the end of the connection', async () => {
    const reader = await lasting(nextName())
    await reader.subscribe('unheard', 2)
    const first = await lasting('unheard')
    const { publish } = Messaging.prototype
    let held: PublishConfirm | undefined
    // The inbox takes the message, and the answer of a full queue is still on its way.
    function hold(this: Messaging, message: Message, receipt: PublishConfirm | undefined) {
      held = receipt
      held?.source?.began()
      return publish.call(this, message, undefined)
    }
    vi.spyOn(Messaging.prototype, 'publish').mockImplementationOnce(hold)
    first.publish('unheard', 'x', once)
    await reader.next('publish')
    const connecting = lasting('unheard')
    await first.closed()
    held?.settle('refused')
    held?.source?.ended()
    const second = await connecting
    second.publish('unheard', 'x', { ...once, dup: true })
    second.publish('unheard', 'next', { qos: 2, messageId: 2 })
    expect(String((await reader.next('publish')).payload)).toBe('next')
  })

  test('may use the packet id of a refused message on its next connection [MQTT-4.3.3-9]', async () => {
    const policy = { lengthMax: 1, overflow: 'reject' } as const
    const queues = bench.cluster.nodes.get('b0')?.queues.client
    await queues?.create('full', { bindings: ['refused/full'], policy })
    const first = await lasting('refused')
    first.publish('refused/full', 'fills', { qos: 1, messageId: 9 })
    await first.next('puback')
    const reader = await lasting(nextName())
    await reader.subscribe('refused/#', 2)
    first.publish('refused/full', 'old', once)
    expect((await first.next('pubrec')).reasonCode).toBe(ReasonCode.quotaExceeded)
    await reader.next('publish')
    const second = await lasting('refused')
    second.publish('refused/not', 'new', once)
    expect((await second.next('pubrec')).reasonCode).toBe(ReasonCode.success)
    expect(String((await reader.next('publish')).payload)).toBe('new')
  })
})

test.each(['aaabbb', 'bbbaaa'])(
  'the inbox and a shared subscription have one receive maximum together: %s [MQTT-3.3.4-9]',
  async (order) => {
    const reader = await connected({ sessionExpiryInterval: 9, receiveMaximum: 2 })
    await reader.subscribe(`${order}/a`, 1)
    await reader.subscribe(`$share/g/${order}/b`, 1)
    const writer = await connected()
    for (const level of order) {
      writer.publish(`${order}/${level}`, 'x', { qos: 1, messageId: 1 })
      await writer.next('puback')
    }
    for (let left = order.length; left > 0; left--) {
      await reader.ping()
      expect(reader.publishes.length).toBeLessThanOrEqual(2)
      const { messageId = 0 } = await reader.next('publish')
      reader.send({ cmd: 'puback', messageId })
    }
  },
)

test('a client is slow when its inbox waits behind a message of a shared subscription', async () => {
  bench.set('mqtt.slow-after-ms', 5_000)
  const snail = await connected({ receiveMaximum: 1, sessionExpiryInterval: 9 })
  await snail.subscribe('$share/g/slug/shared', 1)
  await snail.subscribe('slug/own', 1)
  const writer = await connected()
  for (const topic of ['slug/shared', 'slug/own']) {
    writer.publish(topic, 'x', { qos: 1, messageId: 1 })
    await writer.next('puback')
  }
  await bench.advance(8_000)
  expect(bench.log.at(-1)?.fields.errId).toBe('MQTT_SLOW_CLIENT')
})

describe.each([
  { kind: 'clean', sessionExpiryInterval: 0, broker: 0 },
  { kind: 'clean', sessionExpiryInterval: 0, broker: 1 },
  { kind: 'lasting', sessionExpiryInterval: 60, broker: 0 },
  { kind: 'lasting', sessionExpiryInterval: 60, broker: 1 },
])('a retained message that a $kind session at broker $broker is reading', (where) => {
  test.each([
    ['is replaced', 'online', ['online', 'online, retained']],
    ['is cleared', '', ['']],
  ])('%s, and does not come behind that', async (_, payload, expected) => {
    const topic = `status/${nextName()}`
    const publisher = await connected()
    const publish = async (text: string) => {
      publisher.publish(topic, text, { qos: 1, messageId: 1, retain: true })
      await publisher.next('puback')
    }
    await publish('offline')
    const { sessionExpiryInterval, broker } = where
    const subscriber = await connected({ sessionExpiryInterval }, {}, broker)
    const { storage } = bench.cluster
    const get = storage.get.bind(storage)
    const read = vi.spyOn(storage, 'get').mockImplementationOnce(async (...key) => {
      const value = await get(...key)
      await publish(payload)
      return value
    })
    const search = vi.spyOn(Messaging.prototype, 'retainedPages')
    onTestFinished(() => [read, search].forEach((spy) => void spy.mockRestore()))
    await subscriber.subscribe(topic, 1)
    await search.mock.results[0]?.value
    await publish('end')
    const got = () =>
      subscriber.publishes.map((each) => `${each.payload}${each.retain ? ', retained' : ''}`)
    await eventually(() => got().includes('end'))
    expect(got()).toEqual([...expected, 'end'])
  })
})
