// Each limit that a client can state holds for what it is sent.

import { beforeEach, describe, expect, test, vi } from 'vitest'
import {
  Amqp10Bench,
  type Amqp10Client,
  frameOf,
  messageOf,
} from '../../testing/amqp10-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { type Composite, type CompositeOf, Role, SndSettleMode } from './packets.ts'

let bench: Amqp10Bench

beforeEach(() => {
  bench = new Amqp10Bench()
})

const address = (value: string) => ({ address: { type: 'string', value } as const })
const WINDOWS = { nextOutgoingId: 0, incomingWindow: 100, outgoingWindow: 100 }
const refused = (condition: string) => [{ error: { condition } }]

function attach(more: Partial<CompositeOf<'attach'>> = {}): Composite {
  const link = { handle: 1, linkName: 'r', role: Role.receiver }
  return { name: 'attach', ...link, source: { name: 'source', ...address('q') }, ...more }
}

describe('max-message-size [AMQP 1.0 2.7.3]', () => {
  const SMALL = messageOf('s'.repeat(100))
  const LARGE = messageOf('l'.repeat(200))
  const EXCEEDED = refused('amqp:link:message-size-exceeded')

  async function receiving(more: Partial<CompositeOf<'attach'>>, incomingWindow = 100) {
    const client = await bench.client()
    await client.sender(0, 'q')
    for (const [deliveryId, payload] of [SMALL, LARGE, SMALL].entries()) {
      const deliveryTag = Buffer.of(deliveryId)
      client.send({ name: 'transfer', handle: 0, deliveryId, deliveryTag }, payload)
    }
    await client.ask(attach({ maxMessageSize: 150, ...more }), 'attach')
    client.flow(1, { deliveryCount: 0, linkCredit: 10, incomingWindow })
    await settle()
    return client
  }

  const figures = () => bench.broker.queues.ask('q', { kind: 'figures' })
  const browser = { name: 'source', ...address('q'), distributionMode: 'copy' } as const
  const settled = { sndSettleMode: SndSettleMode.settled }

  test.each([
    ['an unsettled link', {}, 3],
    ['a settled link', settled, 2],
  ])('ends %s at a larger message, which stays in its queue', async (_, more, ready) => {
    const client = await receiving(more)
    expect(client.take('transfer')).toHaveLength(1)
    expect(client.take('detach')).toMatchObject(EXCEEDED)
    expect(await figures()).toMatchObject({ figures: { ready, inFlight: 0 } })
  })

  test('ends a browser at a larger message', async () => {
    const messages = [10, 200, 10].map((bytes, offset) => {
      const record = { timestamp: 0, key: null, value: Buffer.alloc(bytes), headers: [] }
      return { record, level: 0, offset, deliveries: 0 }
    })
    vi.spyOn(bench.broker.queues, 'ask').mockResolvedValue({ kind: 'peeked', messages } as never)
    const client = await receiving({ source: browser })
    expect(client.take('transfer')).toHaveLength(1)
    expect(client.take('detach')).toMatchObject(EXCEEDED)
  })

  test('lets settled messages that wait for the window go first', async () => {
    const client = await receiving(settled, 0)
    expect([...client.take('transfer'), ...client.take('detach')]).toEqual([])
    client.flow(1, { deliveryCount: 0, linkCredit: 10 })
    await settle()
    expect(client.take('transfer')).toMatchObject([{ settled: true }])
    expect(client.take('detach')).toMatchObject(EXCEEDED)
    expect(await figures()).toMatchObject({ figures: { ready: 2, inFlight: 0 } })
  })

  test.each([0, 1_000])('of %i lets these messages pass', async (maxMessageSize) => {
    const client = await receiving({ ...settled, maxMessageSize })
    expect(client.take('transfer')).toHaveLength(3)
    expect(await figures()).toMatchObject({ figures: { ready: 0, inFlight: 0 } })
  })
})

describe('max-frame-size [AMQP 1.0 2.7.1]', () => {
  const LONG = 'é'.repeat(300)
  const small = () => bench.client('c', { maxFrameSize: 512 })
  const largest = ({ answers }: Amqp10Client) =>
    Math.max(...answers.map(({ said }) => frameOf(0, said).length))

  test('holds for open, which names as many brokers as fit', async () => {
    bench.servers = Array.from({ length: 20 }, (_, at) => `broker-${at}.example:5672`)
    const client = await small()
    expect(largest(client)).toBeLessThanOrEqual(512)
    const servers = client.take('open')[0]?.properties?.get('failover-server-list')
    expect(servers?.type === 'list' && servers.value.length).toBeGreaterThan(0)
  })

  test('holds for errors, whose text is cut', async () => {
    const client = await small()
    await client.sender(0, `/queues/${'q'.repeat(600)}`)
    expect(largest(client)).toBeLessThanOrEqual(512)
    expect(client.take('detach')).toHaveLength(1)
  })

  test('holds for an outcome that is told again', async () => {
    const client = await small()
    const error = { name: 'error', condition: 'a:b', description: LONG } as const
    const state = { name: 'rejected', error } as const
    client.send({ name: 'disposition', role: Role.receiver, first: 0, state })
    await settle()
    expect(largest(client)).toBeLessThanOrEqual(512)
    expect(client.take('disposition')).toMatchObject([{ state: { name: 'rejected' } }])
  })

  test.each([
    ['detach', { target: { name: 'target', ...address(LONG) } }],
    ['end', { linkName: LONG }],
  ] as const)('answers by %s to an attach whose echo is larger', async (name, more) => {
    const client = await small()
    client.send(attach(more))
    await settle()
    expect(largest(client)).toBeLessThanOrEqual(512)
    expect(client.take(name)).toMatchObject(refused('amqp:frame-size-too-small'))
    expect(bench.broker.queue('q')?.consumers ?? []).toHaveLength(0)
  })
})

test('a message stops in its middle where incoming-window ends [AMQP 1.0 2.5.6]', async () => {
  const client = await bench.client('c', { maxFrameSize: 512 })
  await client.sender(0, 'q')
  const message = messageOf('m', { name: 'properties', subject: 's'.repeat(2_000) })
  client.send({ name: 'transfer', handle: 0, deliveryId: 0, deliveryTag: Buffer.of(0) }, message)
  await client.ask(attach(), 'attach')
  const parts: Buffer[] = []
  for (const nextIncomingId of [0, 2, 4]) {
    client.flow(1, { deliveryCount: 0, linkCredit: 1, nextIncomingId, incomingWindow: 2 })
    await settle()
    parts.push(...client.take('transfer').map(({ payload }) => payload))
    expect(parts).toHaveLength(Math.min(nextIncomingId + 2, 5))
  }
  expect(Buffer.concat(parts).includes('s'.repeat(2_000))).toBe(true)
})

test('no channel above channel-max is used [AMQP 1.0 2.7.1]', async () => {
  const client = await bench.client('c', { channelMax: 1 })
  for (const channel of [1, 2]) client.raw(frameOf(channel, { name: 'begin', ...WINDOWS }))
  await settle()
  expect(client.take('open')).toMatchObject([{ channelMax: 1 }])
  expect(client.take('begin')).toHaveLength(2)
  expect(client.take('close')).toMatchObject(refused('amqp:connection:framing-error'))
})

test('no handle above handle-max is used [AMQP 1.0 2.7.2]', async () => {
  const client = await bench.client()
  client.raw(frameOf(1, { name: 'begin', ...WINDOWS, handleMax: 1 }))
  for (const handle of [1, 2]) {
    client.raw(frameOf(1, attach({ handle, linkName: `r${handle}` })))
    await settle()
  }
  expect(client.take('begin')[1]).toMatchObject({ handleMax: 1 })
  expect(client.take('attach')).toMatchObject([{ handle: 1 }])
  expect(client.take('end')).toHaveLength(1)
})

describe('idle-time-out [AMQP 1.0 2.4.5]', () => {
  test.each([100, 1_000, 60_000])('of %i ms never passes in silence', async (idleTimeOut) => {
    await bench.server.start()
    const client = await bench.client('c', { idleTimeOut })
    for (let round = 0; round < 4; round++) {
      const before = client.heartbeats
      client.raw(Buffer.of(0, 0, 0, 8, 2, 0, 0, 0))
      await bench.clock.advance(idleTimeOut * 0.6)
      await settle()
      expect(client.heartbeats).toBeGreaterThan(before)
    }
  })

  test('that is too short to be kept is refused', async () => {
    const client = await bench.client('c', { idleTimeOut: 99 })
    expect(client.take('close')).toMatchObject(refused('amqp:invalid-field'))
  })
})
