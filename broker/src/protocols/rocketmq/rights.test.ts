// A user without rights to a topic gets nothing of it, and does nothing to those who have them.

import {
  ClientType,
  Code,
  MessageType,
  type Settings,
  type TelemetryCommand,
} from '@robust/proto/rocketmq'
import { beforeEach, expect, test } from 'vitest'
import type { Access } from '../../security/access.ts'
import { RocketMqBench, type RocketMqClient } from '../../testing/rocketmq-fixtures.ts'
import { joinProperties, readStored, SYS_FLAG } from './codec/stored-message.ts'
import type { GrpcCall } from './grpc/call.ts'
import { telemetry } from './grpc/clients.ts'
import { ackMessage } from './grpc/consumers.ts'
import { sendMessage } from './grpc/producers.ts'
import { encodeReceipt } from './grpc/receipts.ts'
import { REQUEST, RESPONSE } from './packets.ts'

const isOwn = (name: string): boolean => name.endsWith('own')
const STRANGER = {
  mayPublish: isOwn,
  maySubscribe: isOwn,
  ruleTo: (operation: string) => ({ allow: operation === 'create' }),
} as unknown as Access

let bench: RocketMqBench
let owner: RocketMqClient
let stranger: RocketMqClient

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  for (const name of ['orders', 'own']) bench.topic(name)
  owner = await bench.connect()
  bench.access = STRANGER
  stranger = await bench.connect()
})

async function done<T>(work?: Promise<T>): Promise<T | undefined> {
  for (let i = 0; i < 8; i++) await bench.logs.commit()
  return work
}

async function ask(client: RocketMqClient, ...request: Parameters<RocketMqClient['send']>) {
  const opaque = client.send(...request)
  await done()
  return client.answerTo(opaque)
}

async function untilChecked(): Promise<void> {
  bench.services.halves.start()
  await bench.logs.clock.advance(8_000)
  await done()
  bench.services.halves.stop()
}

function grpcCall(clientId: string, access: Access | undefined): GrpcCall {
  const remote = { address: '127.0.0.1', port: 1 }
  const rest = { host: '7f00000100001f91', gone: new AbortController().signal }
  return { services: bench.services, access, clientId, remote, onFault: () => undefined, ...rest }
}

/** Resolves with the commands that the client is sent. */
async function tellSettings(call: GrpcCall, settings: object): Promise<TelemetryCommand[]> {
  const written: TelemetryCommand[] = []
  const value = settings as Settings
  telemetry(call, {
    listen: (reader) => reader.message({ command: { $case: 'settings', value } }),
    write: (told) => written.push(told),
    end: () => undefined,
  })
  await done()
  return written
}

test('a stranger cannot send a message back into retries that it may read', async () => {
  await ask(owner, REQUEST.sendMessage, { topic: 'orders' }, Buffer.from('secret'))
  const queue = { consumerGroup: 'g', topic: 'orders', queueId: '0', queueOffset: '0' }
  const [message] = readStored((await ask(owner, REQUEST.pullMessage, queue))?.body as Buffer)
  const { high = 0, low = 0 } = message?.position ?? {}
  const offset = String((BigInt(high) << 32n) | BigInt(low))
  const back = { group: 'own', offset, originTopic: 'orders' }
  expect((await ask(stranger, REQUEST.consumerSendBack, back))?.code).toBe(RESPONSE.noPermission)
  expect(bench.later).toEqual([])
})

test('a stranger takes no queues of a group, and gives it no filter', async () => {
  const beat = async (groupName: string, topic: string) => {
    const consumerDataSet = [{ groupName, subscriptionDataSet: [{ topic, subString: 'none' }] }]
    return (await ask(stranger, REQUEST.heartBeat, {}, { clientID: 's', consumerDataSet }))?.code
  }
  expect(await beat('g', 'own')).toBe(RESPONSE.noPermission)
  expect(await beat('own', 'orders')).toBe(RESPONSE.noPermission)
  expect(await beat('own', 'own')).toBe(RESPONSE.success)
  const subscriptions = [{ topic: { name: 'orders' }, expression: { expression: 'none' } }]
  await tellSettings(grpcCall('s5', STRANGER), {
    clientType: ClientType.SIMPLE_CONSUMER,
    pubSub: { $case: 'subscription', value: { group: { name: 'g' }, subscriptions } },
  })
  expect(bench.services.clients.members('g')).toEqual([])
  expect(bench.services.clients.subscription('g', 'orders')).toBeUndefined()
})

test.each([
  'topicStats',
  'topicConfig',
  'consumeStats',
  'topicsOfGroup',
  'groupConfig',
  'subscriptionOfGroup',
  'consumerConnections',
  'consumerList',
  'unregisterClient',
] as const)('a stranger is refused %s', async (name) => {
  await ask(owner, REQUEST.heartBeat, {}, { clientID: 'c', consumerDataSet: [{ groupName: 'g' }] })
  const fields = { topic: 'orders', group: 'g', consumerGroup: 'g', clientID: 'c' }
  expect((await ask(stranger, REQUEST[name], fields))?.code).toBe(RESPONSE.noPermission)
  expect((await ask(owner, REQUEST[name], fields))?.code).toBe(RESPONSE.success)
})

test('a stranger in a group of producers is not shown the message of a transaction', async () => {
  const producerDataSet = [{ groupName: 'p' }]
  await ask(stranger, REQUEST.heartBeat, {}, { clientID: 's', producerDataSet })
  await ask(owner, REQUEST.heartBeat, {}, { clientID: 'c', producerDataSet })
  const half = { sysFlag: String(SYS_FLAG.prepared), properties: joinProperties([['PGROUP', 'p']]) }
  await ask(owner, REQUEST.sendMessage, { ...half, topic: 'orders' }, Buffer.from('secret'))
  await untilChecked()
  const isAsked = ({ received }: RocketMqClient) =>
    received.some(({ code }) => code === REQUEST.checkTransaction)
  expect([stranger, owner].map(isAsked)).toEqual([false, true])
})

test('a producer of version 5 is asked about the topics that it may write, in its namespace', async () => {
  bench.topic('a%orders')
  const topic = { name: 'orders', resourceNamespace: 'a' }
  const producer = (call: GrpcCall, resourceNamespace: string) => {
    const value = { topics: [{ ...topic, resourceNamespace }] }
    return tellSettings(call, { pubSub: { $case: 'publishing', value } })
  }
  const all = [
    await producer(grpcCall('stranger', STRANGER), 'a'),
    await producer(grpcCall('namesake', undefined), 'b'),
    await producer(grpcCall('right', undefined), 'a'),
  ]
  const systemProperties = { messageId: 'id', keys: [], messageType: MessageType.TRANSACTION }
  const half = { topic, userProperties: {}, systemProperties, body: Buffer.from('secret') }
  await done(sendMessage(grpcCall('right', undefined), { messages: [half as never] }))
  await untilChecked()
  const asked = all.map((written) =>
    written.flatMap(({ command }) =>
      command?.$case === 'recoverOrphanedTransactionCommand' ? [command.value.message?.topic] : [],
    ),
  )
  expect(asked).toEqual([[], [], [topic]])
})

test('a receipt handle needs the right to its own topic, whichever the request names', async () => {
  await ask(owner, REQUEST.sendMessage, { topic: 'orders' }, Buffer.from('secret'))
  const pop = { consumerGroup: 'g', topic: 'orders', invisibleTime: '10000' }
  const { popTime, reviveQid } = (await ask(owner, REQUEST.popMessage, pop))?.fields ?? {}
  const place = { topic: bench.services.topics.get('orders')?.id ?? '', partition: 0, offset: 0 }
  const receiptHandle = encodeReceipt({ ...place, lease: `${popTime}-${reviveQid}`, lite: '' })
  const request = {
    group: { name: 'g', resourceNamespace: '' },
    topic: { name: 'own', resourceNamespace: '' },
    entries: [{ messageId: '', receiptHandle }],
  }
  const told = await done(ackMessage(grpcCall('s', STRANGER), request))
  expect(told?.status?.code).toBe(Code.FORBIDDEN)
})

test('a reply does not show its signature to the client that asked', async () => {
  await ask(stranger, REQUEST.heartBeat, {}, { clientID: 's' })
  const properties = joinProperties([['REPLY_TO_CLIENT', 's']])
  await ask(owner, REQUEST.sendReply, { properties, AccessKey: 'key', Signature: 'proof' })
  const reply = stranger.received.find(({ code }) => code === REQUEST.pushReply)
  expect(reply?.fields['properties']).toBe(properties)
  expect(JSON.stringify(reply?.fields)).not.toMatch(/AccessKey|Signature/)
})

test('a rule that denies to delete or alter a topic holds for who may read and write it', async () => {
  const grown = { topic: 'own', readQueueNums: '9', writeQueueNums: '9', perm: '6' }
  for (const code of [REQUEST.createTopic, REQUEST.deleteTopicInBroker]) {
    expect((await ask(stranger, code, grown))?.code).toBe(RESPONSE.noPermission)
  }
})
