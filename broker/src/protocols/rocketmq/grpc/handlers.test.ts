// Calls of clients of version 5 over real logs in virtual time, without the library that carries them.

import { gzipSync } from 'node:zlib'
import {
  Code,
  Encoding,
  type Message,
  MessageType,
  type ReceiveMessageRequest,
  type ReceiveMessageResponse,
} from '@robust/proto/rocketmq'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { recordOf } from '../../../testing/log-fixtures.ts'
import { RocketMqBench } from '../../../testing/rocketmq-fixtures.ts'
import { joinProperties, readStored } from '../codec/stored-message.ts'
import type { ServerCall } from '../http2/grpc.ts'
import { ACKNOWLEDGED_MAX, BODY_BYTES_MAX } from '../limits.ts'
import { REQUEST, RESPONSE } from '../packets.ts'
import type { GrpcCall } from './call.ts'
import {
  ackMessage,
  changeInvisibleDuration,
  forwardToDeadLetters,
  receiveMessage,
} from './consumers.ts'
import { pullMessage } from './offsets.ts'
import { sendMessage } from './producers.ts'
import { queryAssignment, queryRoute } from './routes.ts'

const orders = { name: 'orders', resourceNamespace: '' }
const group = { name: 'g', resourceNamespace: '' }

let bench: RocketMqBench
let call: GrpcCall
let faults: unknown[]

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('orders', 2)
  faults = []
  call = {
    services: bench.services,
    access: undefined,
    clientId: 'c',
    remote: { address: '127.0.0.1', port: 1 },
    host: '7f00000100001f91',
    gone: new AbortController().signal,
    onFault: (error) => void faults.push(error),
  }
})

async function done<T>(work: Promise<T>): Promise<T> {
  work.catch(() => undefined)
  for (let i = 0; i < 6; i++) await bench.logs.commit()
  return work
}

function message(body: string, more: Partial<Message['systemProperties'] & object> = {}): Message {
  const systemProperties = {
    tag: 'T',
    keys: ['a', 'b'],
    messageId: `id-${body}`,
    bodyDigest: undefined,
    bodyEncoding: Encoding.IDENTITY,
    messageType: MessageType.NORMAL,
    bornTimestamp: new Date(5),
    bornHost: 'here',
    storeHost: '',
    queueId: 0,
    ...more,
  }
  const userProperties = { colour: 'blue' }
  return { topic: orders, userProperties, systemProperties, body: Buffer.from(body) }
}

async function received(invisibleSeconds = 10, more: Partial<ReceiveMessageRequest> = {}) {
  const contents: ReceiveMessageResponse['content'][] = []
  const request = {
    group,
    messageQueue: {
      topic: orders,
      id: 0,
      permission: 4,
      broker: undefined,
      acceptMessageTypes: [],
    },
    filterExpression: undefined,
    batchSize: 32,
    autoRenew: false,
    invisibleDuration: { seconds: invisibleSeconds, nanos: 0 },
    ...more,
  }
  const write = ({ content }: ReceiveMessageResponse) => contents.push(content)
  const stream = { request, write } as unknown
  await done(
    receiveMessage(call, stream as ServerCall<ReceiveMessageRequest, ReceiveMessageResponse>),
  )
  const messages = contents.flatMap((each) => (each?.$case === 'message' ? each.value : []))
  const [status] = contents
  return { code: status?.$case === 'status' ? status.value.code : undefined, messages }
}

test('a topic that another broker has just made takes messages', async () => {
  bench.madeElsewhere.add('new')
  const messages = [{ ...message('one'), topic: { ...orders, name: 'new' } }]
  expect((await done(sendMessage(call, { messages }))).status?.code).toBe(Code.OK)
})

test('a message is received as it was sent, and acknowledged by its handle', async () => {
  const sent = await done(sendMessage(call, { messages: [message('one')] }))
  expect(sent).toMatchObject({ status: { code: Code.OK }, entries: [{ messageId: 'id-one' }] })
  const { code, messages } = await received()
  expect(code).toBe(Code.OK)
  expect(messages).toMatchObject([
    {
      topic: orders,
      userProperties: { colour: 'blue' },
      systemProperties: { tag: 'T', keys: ['a', 'b'], messageId: 'id-one', deliveryAttempt: 1 },
      body: Buffer.from('one'),
    },
  ])
  expect((await received()).code).toBe(Code.MESSAGE_NOT_FOUND)
  const receiptHandle = messages[0]?.systemProperties?.receiptHandle ?? ''
  const asked = { group, topic: orders, receiptHandle, messageId: 'id-one' }
  const invisibleDuration = { seconds: 60, nanos: 0 }
  const changed = await done(changeInvisibleDuration(call, { ...asked, invisibleDuration }))
  expect(changed.receiptHandle).toBe(receiptHandle)
  const entries = [
    { messageId: 'id-one', receiptHandle },
    { messageId: 'none', receiptHandle: 'none' },
  ]
  const settled = await done(ackMessage(call, { group, topic: orders, entries }))
  expect(settled.status?.code).toBe(Code.MULTIPLE_RESULTS)
  expect(settled.entries.map(({ status }) => status?.code)).toEqual([
    Code.OK,
    Code.INVALID_RECEIPT_HANDLE,
  ])
})

test('a priority and a time that another protocol has spoiled are left out', async () => {
  const properties = joinProperties([['_SYS_MSG_PRIORITY_', 'high']])
  const fields = { topic: 'orders', queueId: '0', properties }
  await bench.ask(await bench.connect(), REQUEST.sendMessage, fields, Buffer.from('x'))
  const log = await bench.logs.log(`topic/${bench.services.topics.get('orders')?.id}/0`)
  const headers = [['TIMER_DELIVER_MS', Buffer.from('1e30')] as const]
  log.appendRecord({ ...recordOf('=y'), headers }, () => undefined)
  await bench.logs.commit()
  const left = { systemProperties: { priority: undefined, deliveryTimestamp: undefined } }
  expect((await received()).messages).toMatchObject([left, left])
})

test('messages that are wrong are refused one by one', async () => {
  const wrong = [
    message('', {}),
    message('x', { messageId: '' }),
    message('x', { messageGroup: 'g'.repeat(65) }),
    message('x', { bodyEncoding: Encoding.GZIP }),
    { ...message('x'), userProperties: { UNIQ_KEY: 'mine' } },
  ]
  const { status, entries } = await done(
    sendMessage(call, { messages: [...wrong, message('good')] }),
  )
  expect(status?.code).toBe(Code.MULTIPLE_RESULTS)
  expect(entries.map((entry) => entry.status?.code)).toEqual([
    Code.MESSAGE_BODY_EMPTY,
    Code.ILLEGAL_MESSAGE_ID,
    Code.ILLEGAL_MESSAGE_GROUP,
    Code.MESSAGE_CORRUPTED,
    Code.ILLEGAL_MESSAGE_PROPERTY_KEY,
    Code.OK,
  ])
  await expect(received(1)).rejects.toMatchObject({ code: Code.ILLEGAL_INVISIBLE_TIME })
  expect(faults).toEqual([])
})

test('each broker is read from by one queue, and written to by all', async () => {
  const asked = { topic: orders, endpoints: undefined }
  const { messageQueues } = await queryRoute(call, asked)
  expect(messageQueues.map(({ id, permission }) => [id, permission])).toEqual([
    [0, 4],
    [1, 3],
  ])
  const { assignments } = await queryAssignment(call, { ...asked, group })
  expect(assignments).toHaveLength(1)
  expect((await queryRoute(call, { ...asked, topic: group })).messageQueues).toHaveLength(4)
})

test.each([
  ['', 'g'],
  ['ns', 'ns%g'],
])('a group that may not consume does not pull: %s', async (resourceNamespace, groupName) => {
  const stopped = { groupName, consumeEnable: false }
  await bench.ask(await bench.connect(), REQUEST.createGroup, {}, stopped)
  const request = {
    group: { ...group, resourceNamespace },
    messageQueue: { topic: orders, id: 0 },
    offset: 0,
    batchSize: 1,
  }
  const stream = { request, write: () => true } as unknown as Parameters<typeof pullMessage>[1]
  await expect(done(pullMessage(call, stream))).rejects.toMatchObject({
    code: RESPONSE.noPermission,
  })
})

test('a dead letter names the topic and the id by which tools send it again', async () => {
  await done(sendMessage(call, { messages: [message('bad')] }))
  const receiptHandle = (await received()).messages[0]?.systemProperties?.receiptHandle ?? ''
  const tries = { deliveryAttempt: 1, maxDeliveryAttempts: 1 }
  const asked = { group, topic: orders, receiptHandle, messageId: 'id-bad', ...tries }
  await done(forwardToDeadLetters(call, asked))
  const queue = { consumerGroup: 'tool', topic: '%DLQ%g', queueId: '0', queueOffset: '0' }
  const { body } = await bench.ask(await bench.connect(), REQUEST.pullMessage, queue)
  const properties = Buffer.from(readStored(body)[0]?.properties ?? []).toString()
  expect(properties).toContain(joinProperties([['RETRY_TOPIC', 'orders']]))
  expect(properties).toContain(joinProperties([['ORIGIN_MESSAGE_ID', 'id-bad']]))
})

test('the compressed bodies of one request grow to the size of one body at most', async () => {
  const body = gzipSync(Buffer.alloc(BODY_BYTES_MAX / 4))
  const messages = Array(6).fill({ ...message('a', { bodyEncoding: Encoding.GZIP }), body })
  const { entries } = await done(sendMessage(call, { messages }))
  const codes = [...Array(4).fill(Code.OK), ...Array(2).fill(Code.MESSAGE_CORRUPTED)]
  expect(entries.map(({ status }) => status?.code)).toEqual(codes)
})

test('compressed sends, receives and pulls are paced by their connection', async () => {
  const run = vi.spyOn(bench.services.pacer, 'run')
  const messages = [{ ...message('a', { bodyEncoding: Encoding.GZIP }), body: gzipSync('a') }]
  await done(sendMessage(call, { messages }))
  await received()
  const request = { messageQueue: { topic: orders, id: 0 }, offset: 0, batchSize: 1 }
  await done(pullMessage(call, { request, write: () => undefined } as never))
  const askers = run.mock.calls.map(([asker]) => asker)
  expect(askers).toEqual(Array(3).fill({ node: 'b1', remote: '127.0.0.1:1' }))
})

test('an acknowledgement of too many messages is refused', async () => {
  const entries = Array(ACKNOWLEDGED_MAX + 1).fill({ messageId: '', receiptHandle: '' })
  const refused = ackMessage(call, { group, topic: orders, entries })
  await expect(refused).rejects.toMatchObject({ code: Code.BAD_REQUEST })
})

async function queuesOf(language: string, messages: readonly Message[]) {
  bench.topics.remove('default', 'orders')
  bench.topic('orders', 7)
  await done(sendMessage({ ...call, language }, { messages: [...messages] }))
  const found = (await received()).messages
  return messages.map(
    ({ body }) =>
      found.find((each) => String(each.body) === String(body))?.systemProperties?.queueId,
  )
}

test.each(['JAVA', 'PYTHON', 'HTTP'])(
  "a message group from %s has the queue that Guava's hash gives",
  async (language) => {
    const groups = ['a', 'order-1', 'order-22', 'grün', 'x'.repeat(64)]
    const messages = groups.map((messageGroup) => message(messageGroup, { messageGroup }))
    expect(await queuesOf(language, messages)).toEqual([0, 5, 6, 1, 2])
  },
)

test.each([
  ['JAVA', false],
  ['PYTHON', true],
])('other messages from %s that name queue 0 are spread: %s', async (language, isSpread) => {
  const messages = Array.from({ length: 32 }, (_, at) => message(`${at}`))
  expect(new Set(await queuesOf(language, messages)).size > 1).toBe(isSpread)
})

test('messages without a priority have the lowest', async () => {
  const config = { 'message.type': 'PRIORITY' }
  await bench.services.topics.alter('orders', (shape) => ({ ...shape, config }))
  const messages = Array.from({ length: 16 }, (_, at) => message(`${at}`))
  await done(sendMessage({ ...call, language: 'PYTHON' }, { messages }))
  expect(
    (await received()).messages.map(({ systemProperties }) => systemProperties?.queueId),
  ).toEqual(Array(16).fill(0))
})

function change(given: Message | undefined, seconds: number, suspend = false) {
  const { receiptHandle = '', messageId = '' } = given?.systemProperties ?? {}
  const asked = { group, topic: orders, receiptHandle, messageId, suspend }
  return done(changeInvisibleDuration(call, { ...asked, invisibleDuration: { seconds, nanos: 0 } }))
}

test('a suspension counts no try, also when it is repeated at the next owner', async () => {
  await done(sendMessage(call, { messages: [message('one')] }))
  for (let round = 0; round < 20; round++) {
    const [given] = (await received()).messages
    expect(given?.systemProperties?.deliveryAttempt).toBe(1)
    await change(given, 1, true)
    await bench.own()
    await change(given, 1, true)
    expect((await received()).messages).toEqual([])
    await bench.logs.clock.advance(1_001)
  }
})

describe.each([false, true])('a push consumer, ordered: %s,', (consumeMessageOrderly) => {
  const pushed = async (attemptId: string) =>
    (await received(60, { autoRenew: true, attemptId })).messages
  const pass = async (seconds: number) => {
    for (let left = seconds; left > 0; left -= 5) await done(bench.logs.clock.advance(5_000))
  }

  beforeEach(async () => {
    const tool = await bench.connect()
    await bench.ask(tool, REQUEST.createGroup, {}, { groupName: 'g', consumeMessageOrderly })
    const client = { clientId: 'c', remote: '', version: 0, producers: [], consumers: [] }
    bench.services.clients.beat(client, { groupChanged: vi.fn(), checkTransaction: vi.fn() })
    await done(sendMessage(call, { messages: [message('one')] }))
  })

  test('keeps a message that has reached it', async () => {
    expect(await pushed('attempt-1')).toHaveLength(1)
    await bench.own()
    await pass(100)
    expect(await pushed('attempt-2')).toEqual([])
  })

  test('keeps it although a new owner cannot read the queue at first', async () => {
    await pushed('attempt-1')
    await bench.own()
    vi.spyOn(bench.services.topics, 'serve').mockRejectedValueOnce(new Error('storage is down'))
    await pass(100)
    expect(await pushed('attempt-2')).toEqual([])
  })

  test('gets one again that has not reached it, also from such an owner', async () => {
    await pushed('attempt-1')
    await pass(10)
    await bench.own()
    vi.spyOn(bench.services.topics, 'serve').mockRejectedValueOnce(new Error('storage is down'))
    const atOnce = await pushed('attempt-1')
    await pass(5)
    expect([...atOnce, ...(await pushed('attempt-2'))]).toHaveLength(1)
  })

  test('does not keep one that it has given a time', async () => {
    await change((await pushed('attempt-1'))[0], 8)
    await pass(10)
    expect(await pushed('attempt-2')).toHaveLength(1)
  })

  test("gets a message again when the owner's answer was lost", async () => {
    const { calls } = bench.services
    const ask = calls.ask.bind(calls)
    const losing = vi.spyOn(calls, 'ask').mockImplementation(async (shard, asked, how) => {
      const told = await ask(shard, asked, how)
      return asked[0] === 'pop' ? { popped: [] } : told
    })
    expect(await pushed('attempt-1')).toEqual([])
    losing.mockRestore()
    await pass(40)
    expect(await pushed('attempt-2')).toHaveLength(1)
  })

  test('gets a message again when it repeats its attempt', async () => {
    await pushed('attempt-1')
    await pass(30)
    const again = [...(await pushed('attempt-1')), ...(await pushed('attempt-2'))]
    expect(again).toMatchObject([{ systemProperties: { deliveryAttempt: 1 } }])
  })
})

test('a message that is forwarded twice, behind one that is not done, is one dead letter', async () => {
  await done(sendMessage(call, { messages: [message('slow'), message('bad')] }))
  const receiptHandle = (await received()).messages[1]?.systemProperties?.receiptHandle ?? ''
  const asked = {
    group,
    topic: orders,
    receiptHandle,
    messageId: '',
    deliveryAttempt: 1,
    maxDeliveryAttempts: 1,
  }
  for (let time = 0; time < 2; time++) await done(forwardToDeadLetters(call, asked))
  const { fields } = await bench.ask(await bench.connect(), REQUEST.getMaxOffset, {
    topic: '%DLQ%g',
    queueId: '0',
  })
  expect(fields['offset']).toBe('1')
})
