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
import { beforeEach, expect, test, vi } from 'vitest'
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

async function received(invisibleSeconds = 10) {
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

test('a group that may not consume does not pull', async () => {
  const stopped = { groupName: 'g', consumeEnable: false }
  await bench.ask(await bench.connect(), REQUEST.createGroup, {}, stopped)
  const request = { group, messageQueue: { topic: orders, id: 0 }, offset: 0, batchSize: 1 }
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
