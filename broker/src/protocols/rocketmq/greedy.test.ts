// Small requests that ask for much memory or work. Their connection is slowed or refused, and others go on.

import { deflateSync } from 'node:zlib'
import { beforeEach, expect, test, vi } from 'vitest'
import { RocketMqBench, type RocketMqClient } from '../../testing/rocketmq-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { joinProperties, SYS_FLAG } from './codec/stored-message.ts'
import { words } from './http2/frames.ts'
import {
  ACKNOWLEDGED_MAX,
  BATCH_ENTRIES_MAX,
  CLIENT_CHARACTERS_MAX,
  CLIENT_GROUPS_MAX,
  JSON_BYTES_MAX,
  KEY_CHARACTERS_MAX,
  LOCKED_MAX,
  PACED_AT_ONCE,
  REQUEST_BYTES_AT_ONCE,
  SENT_BACK_AT_ONCE,
  UNSENT_BYTES_MAX,
} from './limits.ts'
import { encodePosition, markOf } from './names.ts'
import { PROPERTY, REQUEST, RESPONSE } from './packets.ts'

let bench: RocketMqBench
let client: RocketMqClient

const LARGE = Buffer.alloc(1024 * 1024)
const { high } = encodePosition({ mark: markOf('t'), partition: 0, offset: 0 })
/** Each request finds its own among these. */
const FIELDS = {
  topic: 't',
  queueId: '0',
  queueOffset: '0',
  offset: String(BigInt(high) << 32n),
  key: 'k',
  clientId: 'c',
  invisibleTime: '60000',
  pollTime: '9000',
  sysFlag: '2',
  suspendTimeoutMillis: '9000',
  properties: joinProperties(Object.entries({ [PROPERTY.keys]: 'k', [PROPERTY.liteTopic]: 'l' })),
}

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('t')
  client = await bench.connect()
})

async function commits(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await bench.logs.commit()
}

test.each([
  ['pullMessage', 'waits for'],
  ['pullMessage', 'finds'],
  ['popMessage', 'waits for'],
  ['popMessage', 'finds'],
  ['popLite', 'waits for'],
  ['peekMessage', 'finds'],
  ['queryMessage', 'finds'],
  ['viewMessage', 'finds'],
] as const)(
  'a client that does not read, and by %s %s a large message again and again',
  async (name, how) => {
    const subscription = { ...FIELDS, group: 'g', action: 'PARTIAL_ADD', liteTopicSet: ['l'] }
    await bench.ask(client, REQUEST.liteSubscription, {}, { subscriptionSet: [subscription] })
    const producer = await bench.connect()
    const produce = () => bench.ask(producer, REQUEST.sendMessage, FIELDS, LARGE)
    if (how === 'finds') await produce()
    // Nearly all of its budget is used up already, which spares the test that memory.
    const unsent = () => client.received.reduce((sum, { body }) => sum + body.length, 0)
    const asked = Array.from({ length: 60 }, (_, at) =>
      client.send(REQUEST[name], { ...FIELDS, consumerGroup: `g${at}` }),
    )
    vi.spyOn(client.stream, 'writableLength', 'get').mockImplementation(
      () => UNSENT_BYTES_MAX - 2 * LARGE.length + unsent(),
    )
    await commits(8)
    if (how === 'waits for') await produce()
    await commits(60)
    const answers = asked.map((opaque) => client.answerTo(opaque))
    expect(answers).not.toContain(undefined)
    const { length } = answers.filter((answer) => answer?.code === RESPONSE.success)
    expect(length).toBeGreaterThan(0)
    expect(length).toBeLessThanOrEqual(PACED_AT_ONCE + 3)
  },
)

test('a client that reads gets every answer, however many pulls one message wakes', async () => {
  const asked = Array.from({ length: 500 }, () =>
    client.send(REQUEST.pullMessage, { ...FIELDS, consumerGroup: 'g' }),
  )
  await commits(2)
  await bench.ask(client, REQUEST.sendMessage, FIELDS, Buffer.from('a'))
  await commits(2)
  expect(asked.map((opaque) => client.answerTo(opaque)?.code)).toEqual(asked.map(() => 0))
})

test('compressed bodies count with their whole size until they are stored', async () => {
  const append = vi.spyOn(bench.services.calls, 'ask').mockReturnValue(new Promise(() => undefined))
  const body = deflateSync(LARGE)
  const fields = { ...FIELDS, sysFlag: String(SYS_FLAG.compressed) }
  for (let i = 0; i < 50; i++) client.send(REQUEST.sendMessage, fields, body)
  await settle()
  expect(append).toHaveBeenCalledTimes(REQUEST_BYTES_AT_ONCE / LARGE.length)
})

test('a flood of requests is read over several turns', async () => {
  const defer = vi.spyOn(bench.logs.clock, 'defer').mockImplementation(() => undefined)
  for (let i = 0; i < 1_500; i++) client.send(REQUEST.popRollback, {})
  await settle()
  expect(client.received.length).toBeLessThan(1_024)
  for (const [run] of defer.mock.calls) run()
  await settle()
  expect(client.received).toHaveLength(1_500)
})

const lease = (b: string) => ({ c: 'g', t: 't', q: 0, so: 0, pt: 1, rq: 1, b })
const queues = Array(LOCKED_MAX + 1).fill({ topic: 't', queueId: 0 })
const locks = { consumerGroup: 'g', clientId: 'c', mqSet: queues }
const longId = 'c'.repeat(CLIENT_CHARACTERS_MAX + 1)
const longGroup = 'g'.repeat(KEY_CHARACTERS_MAX + 1)
const groups = Array(CLIENT_GROUPS_MAX + 1).fill({ groupName: 'g' })
const batch = Buffer.alloc(23 * (BATCH_ENTRIES_MAX + 1), words(23, 0, 0, 0, 1, 0).subarray(0, 23))

test.each([
  ['a lease has at most', 'batchAck', {}, { acks: [lease('////////')] }],
  ['acknowledges at most', 'batchAck', {}, { acks: Array(ACKNOWLEDGED_MAX).fill(lease('Aw==')) }],
  ['names at most', 'lockQueues', {}, locks],
  ['names at most', 'unlockQueues', {}, locks],
  ['a lock has a group', 'lockQueues', {}, { ...locks, consumerGroup: 'g'.repeat(999), mqSet: [] }],
  ['the body has more', 'heartBeat', {}, { clientID: 'c'.repeat(JSON_BYTES_MAX) }],
  ['a clientId has', 'heartBeat', {}, { clientID: longId }],
  ['a clientId has', 'lockQueues', {}, { ...locks, clientId: longId, mqSet: [] }],
  ['groups of each kind', 'heartBeat', {}, { clientID: 'c', consumerDataSet: groups }],
  ['groups of each kind', 'heartBeat', {}, { clientID: 'c', producerDataSet: groups }],
  ['too long', 'batchAck', {}, { acks: [{ ...lease('Aw=='), c: longGroup }] }],
  ['too long', 'popMessage', { consumerGroup: longGroup, pollTime: '0' }, {}],
  ['properties are longer', 'sendMessage', { properties: 'a\u0001b\u0002'.repeat(9_000) }, {}],
  ['a batch has at most', 'sendMessage', { batch: 'true' }, batch],
] as const)('"%s" refuses too large a %s', async (why, name, fields, body) => {
  const { remark } = await bench.ask(client, REQUEST[name], { ...FIELDS, ...fields }, body)
  expect(remark).toContain(why)
})

test('messages that are sent back are read few at a time, and none is refused', async () => {
  await bench.ask(client, REQUEST.sendMessage, FIELDS, LARGE)
  const stored = new Promise<string>((done) => bench.logs.clock.after(1_000, () => done('')))
  const keep = vi.spyOn(bench.services, 'keepLater').mockReturnValue(stored)
  const fields = { ...FIELDS, group: 'g', originTopic: 't' }
  const asked = Array.from({ length: 200 }, () => client.send(REQUEST.consumerSendBack, fields))
  await commits(20)
  expect(keep).toHaveBeenCalledTimes(SENT_BACK_AT_ONCE)
  await bench.logs.clock.advance(1_000)
  await commits(20)
  expect(asked.map((opaque) => client.answerTo(opaque)?.code)).toEqual(asked.map(() => 0))
})

test('heartbeats look at each of their groups only a few times', () => {
  let looks = 0
  const consumers = Array.from({ length: 1_000 }, (_, at) => ({
    get groupName() {
      looks++
      return `g${at}`
    },
  }))
  const said = { clientId: 'c', remote: '', version: 0, producers: [], consumers }
  const channel = { groupChanged: () => undefined, checkTransaction: () => undefined }
  bench.services.clients.beat(said, channel)
  bench.services.clients.beat(said, channel)
  expect(looks).toBeLessThan(30 * consumers.length)
})

test('full storage refuses a delayed message, but not one that a consumer sends back', async () => {
  await bench.ask(client, REQUEST.sendMessage, FIELDS, LARGE)
  vi.spyOn(bench.services.pressure, 'refuses').mockReturnValue(true)
  const properties = joinProperties([[PROPERTY.delayLevel, '3']])
  const sent = await bench.ask(client, REQUEST.sendMessage, { ...FIELDS, properties }, LARGE)
  expect(sent).toMatchObject({ code: RESPONSE.serviceNotAvailable, remark: 'the storage is full' })
  client.send(REQUEST.consumerSendBack, { ...FIELDS, group: 'g', originTopic: 't' })
  await commits(20)
  expect(bench.later).toHaveLength(1)
})

test('members that come or go at once cost each other a few notices, the last one after the last change', async () => {
  const { clients } = bench.services
  const said = { remote: '', version: 0, producers: [], consumers: [{ groupName: 'g' }] }
  const channels = Array.from({ length: 200 }, () => ({
    groupChanged: vi.fn(() => clients.consumersOf('g').length),
    checkTransaction: () => undefined,
  }))
  const sorted = vi.spyOn(clients, 'members')
  const first = channels[0]?.groupChanged
  for (const [at, channel] of channels.entries())
    clients.beat({ ...said, clientId: `c${at}` }, channel)
  await bench.logs.clock.advance(1_000)
  expect(first).toHaveLastReturnedWith(200)
  for (const channel of channels.slice(100)) clients.closed(channel)
  await bench.logs.clock.advance(1_000)
  expect(first).toHaveLastReturnedWith(100)
  expect(first?.mock.calls.length).toBeLessThan(30)
  expect(sorted).not.toHaveBeenCalled()
})
