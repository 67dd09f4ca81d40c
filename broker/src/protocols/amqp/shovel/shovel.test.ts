// Both sides of the shovel are scripts, so that a test decides what arrives together and what never does.
import { afterEach, expect, test, vi } from 'vitest'
import { frameOf } from '../../../testing/amqp-fixtures.ts'
import { settle, VirtualClock } from '../../../testing/virtual-clock.ts'
import { long, text } from '../codec/field-table.ts'
import { FrameReader, type TakeFrame } from '../codec/frame-reader.ts'
import { decodeMethod, encodeMethod } from '../codec/methods.ts'
import { changeHeaders } from '../codec/properties.ts'
import { FRAME_BYTES_MAX } from '../limits.ts'
import { FrameType, type Method } from '../packets.ts'
import type { AmqpServices } from '../services.ts'
import { RemoteLink } from './connection.ts'
import { type ShovelValue, shovelOf } from './definition.ts'
import { linkOf } from './federation.ts'
import type { Link } from './link.ts'
import { Shovel } from './shovel.ts'

const ANSWERS: Partial<Record<Method['name'], Method>> = {
  'channel.open': { name: 'channel.open-ok', channelId: Buffer.alloc(0) },
  'queue.declare': { name: 'queue.declare-ok', queue: 'q', messageCount: 0, consumerCount: 0 },
  'queue.bind': { name: 'queue.bind-ok' },
  'confirm.select': { name: 'confirm.select-ok' },
  'basic.qos': { name: 'basic.qos-ok' },
  'basic.consume': { name: 'basic.consume-ok', consumerTag: 'c' },
}
const ROUTE = { exchange: '', routingKey: 'q' }
/** Class, weight and the size of an empty body. */
const HEADER = Buffer.from([0, 60, ...Buffer.alloc(10)])

class ScriptedLink implements Link {
  readonly frameBytesMax = FRAME_BYTES_MAX
  readonly clusterName = 'one'
  readonly ended = new Promise<string>(() => undefined)
  readonly heard: Method[] = []
  /** The properties of the last message that was published here. */
  properties: Buffer | undefined
  isClosed = false
  readonly #reader: FrameReader
  readonly #answers: typeof ANSWERS

  constructor(take: TakeFrame, answers: typeof ANSWERS) {
    this.#reader = new FrameReader(FRAME_BYTES_MAX, take)
    this.#answers = answers
  }

  send(frames: Buffer): void {
    new FrameReader(FRAME_BYTES_MAX, ({ type, bytes, start, end }) => {
      if (type === FrameType.header) this.properties = bytes.subarray(start + HEADER.length, end)
      if (type !== FrameType.method) return
      const method = decodeMethod(bytes, start, end)
      this.heard.push(method)
      const answer = this.#answers[method.name]
      if (answer !== undefined) this.say(answer)
    }).push(frames)
  }

  close(): void {
    this.isClosed = true
  }

  say(method: Method, properties?: Buffer): void {
    this.#reader.push(encodeMethod(1, method))
    if (properties === undefined) return
    this.#reader.push(frameOf(FrameType.header, 1, Buffer.concat([HEADER, properties])))
  }

  deliver(deliveryTag: number, properties: Buffer = Buffer.alloc(2)): void {
    const delivery = { consumerTag: 'c', deliveryTag, redelivered: false }
    this.say({ name: 'basic.deliver', ...delivery, ...ROUTE }, properties)
  }

  confirm(deliveryTag: number): void {
    this.say({ name: 'basic.ack', deliveryTag, multiple: true })
  }

  all(name: Method['name']): Method[] {
    return this.heard.filter((method) => method.name === name)
  }
}

afterEach(() => vi.restoreAllMocks())

async function started(value: ShovelValue, answers = ANSWERS, ownName = 'ours') {
  const links: ScriptedLink[] = []
  vi.spyOn(RemoteLink, 'open').mockImplementation(async ({ take, broker }) => {
    if (broker.host === 'down') throw new Error('refused')
    links.push(new ScriptedLink(take, answers))
    return links.at(-1) as unknown as RemoteLink
  })
  const clock = new VirtualClock()
  const onDone = vi.fn()
  const sides = { 'src-uri': 'amqp://from', 'dest-uri': 'amqp://to' }
  const shovel = new Shovel(
    shovelOf({ tenant: 'default', name: 's', version: 1 }, { ...sides, ...value }),
    {
      services: { clusterName: () => ownName } as AmqpServices,
      clock,
      random: () => 0,
      onTrouble: () => undefined,
      onDone,
    },
  )
  await settle()
  const [to, from] = links as [ScriptedLink, ScriptedLink]
  return { shovel, clock, links, to, from, onDone }
}

const QUEUES = { 'src-queue': 'q', 'dest-queue': 'q' }

test('Shovel leaves a refused message at the source, though a later confirm covers its number', async () => {
  const { to, from } = await started(QUEUES)
  from.deliver(1)
  from.deliver(2)
  to.say({ name: 'basic.nack', deliveryTag: 1, multiple: false, requeue: false })
  to.confirm(2)
  expect(from.all('basic.ack')).not.toContainEqual(expect.objectContaining({ deliveryTag: 1 }))
})

test('Shovel leaves a message at the source when the queue at the destination is gone', async () => {
  const { to, from, clock, links } = await started(QUEUES)
  from.deliver(1)
  expect(to.all('basic.publish')).toMatchObject([{ mandatory: true }])
  to.say({ name: 'basic.return', replyCode: 312, replyText: 'NO_ROUTE', ...ROUTE }, Buffer.alloc(2))
  to.confirm(1)
  expect(from.all('basic.ack')).toEqual([])
  await settle()
  await clock.advance(500)
  expect(links[2]?.all('queue.declare')).toHaveLength(1)
})

test.each(['on-publish', 'no-ack'])(
  'Shovel with %s takes no more than its prefetch while the destination is silent',
  async (mode) => {
    const { to, from } = await started({ ...QUEUES, 'ack-mode': mode })
    from.deliver(1)
    expect(from.all('basic.consume')).toMatchObject([{ noAck: false }])
    expect(from.all('basic.ack')).toEqual([])
    to.confirm(1)
    expect(from.all('basic.ack')).toHaveLength(1)
  },
)

test.each([
  [QUEUES, 0],
  [{ 'src-queue': 'q', 'dest-exchange': '', 'dest-exchange-key': 'q' }, 0],
  [{ ...QUEUES, 'dest-queue': 'other' }, 1],
  [{ ...QUEUES, 'dest-uri': 'amqp://to/other' }, 1],
  [{ ...QUEUES, 'delete-after': 5 }, 1],
])(
  'Shovel within this cluster does not feed its own source without an end: %j',
  async (value, consumers) => {
    const { links } = await started(value, ANSWERS, 'one')
    expect(links.flatMap((link) => link.all('basic.consume'))).toHaveLength(consumers)
  },
)

test('Shovel stops, and closes its connection, while a side does not answer', async () => {
  const { shovel, to } = await started(QUEUES, {})
  void shovel.stop()
  await settle()
  expect([shovel.status.state, to.isClosed]).toEqual(['stopped', true])
})

test('Shovel that is done moves no more while its definition is still there', async () => {
  const { to, from, clock, links, onDone } = await started({ ...QUEUES, 'delete-after': 1 })
  from.deliver(1)
  to.confirm(1)
  await settle()
  await clock.advance(500)
  expect(links).toHaveLength(2)
  expect(onDone).toHaveBeenCalledTimes(2)
})

test('Shovel does not copy its own copy within one cluster, and counts it towards its end', async () => {
  const { shovel, to, from, onDone } = await started({ 'src-exchange': 'x', 'delete-after': 2 })
  from.deliver(1)
  to.confirm(1)
  from.deliver(2, to.properties)
  await settle()
  expect(shovel.status).toMatchObject({ moved: 1, looped: 1 })
  expect(onDone).toHaveBeenCalledOnce()
})

test('Shovel goes on to the next URI of each side', async () => {
  const uris = ['amqp://down', 'amqp://up']
  const { shovel } = await started({ ...QUEUES, 'src-uri': uris, 'dest-uri': uris })
  expect(shovel.status.state).toBe('connected')
})

test('Shovel pauses for no longer than its reconnect-delay', async () => {
  const { shovel, clock } = await started({
    ...QUEUES,
    'dest-uri': 'amqp://down',
    'reconnect-delay': 2,
  })
  for (let second = 0; second < 60; second++) await clock.advance(1_000)
  expect(shovel.status.reconnects).toBeGreaterThanOrEqual(30)
})

test.each([3, 'queue-length'])(
  'Shovel with delete-after %s goes on counting on its next connection',
  async (end) => {
    const declared = { queue: 'q', messageCount: 3, consumerCount: 0 }
    const answer = { name: 'queue.declare-ok' as const, ...declared }
    const { to, from, clock, links, onDone } = await started(
      { ...QUEUES, 'delete-after': end },
      { ...ANSWERS, 'queue.declare': answer },
    )
    for (const tag of [1, 2, 3]) from.deliver(tag)
    to.confirm(1)
    // The source has not noticed the end of the first connection, which still holds the other two.
    answer.messageCount = 0
    to.say({ name: 'basic.nack', deliveryTag: 2, multiple: false, requeue: false })
    await settle()
    await clock.advance(500)
    expect(onDone).not.toHaveBeenCalled()
    for (const tag of [1, 2, 3]) links[3]?.deliver(tag)
    expect(links[2]?.all('basic.publish')).toHaveLength(2)
    links[2]?.confirm(2)
    await settle()
    expect(onDone).toHaveBeenCalledOnce()
  },
)

/** The source gives three messages with offsets, and the destination ends the connection after it has confirmed some. */
async function reconnected(confirmed: readonly number[]) {
  const { to, from, clock, links } = await started(QUEUES)
  for (const tag of [1, 2, 3])
    from.deliver(tag, changeHeaders(Buffer.alloc(2), { 'x-stream-offset': long(10 * tag) }))
  for (const deliveryTag of confirmed) to.say({ name: 'basic.ack', deliveryTag, multiple: false })
  const close = async (link: ScriptedLink | undefined, replyText: string) => {
    link?.say({ name: 'channel.close', replyCode: 0, replyText, classId: 0, methodId: 0 })
    await settle()
    await clock.advance(2_000)
  }
  await close(to, 'INTERNAL_ERROR')
  const asked = () =>
    links
      .at(-1)
      ?.heard.flatMap((one) =>
        one.name === 'basic.consume' ? [one.arguments.get('x-stream-offset')] : [],
      )
  return { clock, links, close, asked }
}

test.each([
  [[], 10],
  [[1, 3], 20],
  [[1, 2, 3], 30],
])(
  'Shovel from a stream that has had %j confirmed goes on at offset %i',
  async (confirmed, offset) => {
    const { links, close, asked } = await reconnected(confirmed)
    expect(asked()).toEqual([long(offset)])
    await close(links[3], 'INTERNAL_ERROR')
    expect(asked()).toEqual([long(offset)])
  },
)

test("Shovel asks for no offset that is a publisher's text", async () => {
  const { links, close, asked } = await reconnected([])
  links[3]?.deliver(1, changeHeaders(Buffer.alloc(2), { 'x-stream-offset': text('mine') }))
  await close(links[3], 'INTERNAL_ERROR')
  expect(asked()).toEqual([undefined])
})

test('Shovel gives up an offset that a queue refuses, whose messages were in a stream once', async () => {
  const { links, close, asked } = await reconnected([])
  await close(links[3], "PRECONDITION_FAILED - invalid arg 'x-stream-offset' for queue 'q'")
  expect(asked()).toEqual([undefined])
})

test.each([true, false])(
  'Shovel gives up an offset only if nothing comes from it: %s',
  async (isSilent) => {
    const { links, clock, asked } = await reconnected([])
    if (!isSilent) links[3]?.deliver(1)
    await clock.advance(30_000)
    await clock.advance(2_000)
    expect(asked()).toEqual([isSilent ? undefined : long(10)])
  },
)

async function federated(keys: readonly string[]) {
  const links: ScriptedLink[] = []
  const answers: typeof ANSWERS = {
    ...ANSWERS,
    'exchange.declare': { name: 'exchange.declare-ok' },
    'queue.unbind': { name: 'queue.unbind-ok' },
  }
  vi.spyOn(RemoteLink, 'open').mockImplementation(async ({ take }) => {
    links.push(new ScriptedLink(take, answers))
    return links.at(-1) as unknown as RemoteLink
  })
  const binding = { source: 'x', destination: { name: 'q' }, arguments: {} }
  const bindings = keys.map((routingKey) => ({ ...binding, routingKey }))
  const exchanges = { get: () => ({ type: 'direct', arguments: {} }), bindings: () => bindings }
  const services = { clusterName: () => 'ours', exchanges } as unknown as AmqpServices
  const upstream = { tenant: 'default', name: 'u', version: 1, definition: { uri: 'amqp://from' } }
  const link = linkOf(upstream, 'exchange', 'x')
  const clock = new VirtualClock()
  const options = { services, clock, random: () => 0, onTrouble: vi.fn(), onDone: vi.fn() }
  const shovel = new Shovel({ ...link, destination: link.source }, options)
  await settle()
  return { shovel, clock, links, bindings }
}

test('a link of federation removes at its upstream a binding that went while it was down', async () => {
  const { shovel, clock, links, bindings } = await federated(['stays', 'goes'])
  links[1]?.say({ name: 'basic.cancel', consumerTag: 'c', noWait: true })
  await settle()
  bindings.pop()
  await clock.advance(2_000)
  expect(links[3]?.all('queue.bind')).toMatchObject([{ routingKey: 'stays' }])
  expect(links[3]?.all('queue.unbind')).toMatchObject([{ routingKey: 'goes' }])
  await shovel.stop()
})

test('a link of federation binds again, a few at a time, since an exchange that is made anew has no bindings', async () => {
  const { shovel, clock, links } = await federated(Array.from({ length: 15 }, (_, at) => `k${at}`))
  const binds = () => links[1]?.all('queue.bind') ?? []
  const first = binds()
  for (let turn = 0; turn < 59; turn++) await clock.advance(500)
  expect(binds()).toHaveLength(25)
  for (let turn = 0; turn < 10; turn++) await clock.advance(500)
  expect(binds()).toEqual([...first, ...first])
  await shovel.stop()
})
