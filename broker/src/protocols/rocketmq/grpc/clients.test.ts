// Clients of version 5 as tools over Remoting see them and set them up.

import { ClientType, type Settings, type TelemetryCommand } from '@robust/proto/rocketmq'
import { beforeEach, expect, test } from 'vitest'
import { RocketMqBench, type RocketMqClient } from '../../../testing/rocketmq-fixtures.ts'
import type { Fields } from '../codec/remoting-command.ts'
import { REQUEST, RESPONSE } from '../packets.ts'
import { telemetry } from './clients.ts'

let bench: RocketMqBench
let tool: RocketMqClient

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  tool = await bench.connect()
})

/** Resolves with the settings that the client is answered. */
async function connect(value: object): Promise<Settings | undefined> {
  const written: TelemetryCommand[] = []
  const call = {
    services: bench.services,
    access: undefined,
    clientId: 'c',
    remote: { address: '127.0.0.1', port: 1 },
    host: '7f00000100001f91',
    gone: new AbortController().signal,
    onFault: () => undefined,
  }
  telemetry(call, {
    listen: (reader) =>
      reader.message({ command: { $case: 'settings', value: value as Settings } }),
    write: (told) => written.push(told),
    end: () => undefined,
  })
  await bench.logs.commit()
  const command = written[0]?.command
  return command?.$case === 'settings' ? command.value : undefined
}

function consume(resourceNamespace = '') {
  const subscriptions = [{ topic: { name: 'orders', resourceNamespace } }]
  const value = { group: { name: 'g', resourceNamespace }, subscriptions }
  return connect({ clientType: ClientType.PUSH_CONSUMER, pubSub: { $case: 'subscription', value } })
}

async function read(code: number, fields: Fields) {
  const { body, remark } = await bench.ask(tool, code, fields)
  expect(remark).toBe('')
  return JSON.parse(body.toString())
}

test('a consumer is shown in the group of its namespace, and in no other', async () => {
  await consume('shop')
  const shown = await read(REQUEST.consumerConnections, { consumerGroup: 'shop%g' })
  expect(Object.keys(shown.subscriptionTable)).toEqual(['shop%orders'])
  const other = await bench.ask(tool, REQUEST.consumerConnections, { consumerGroup: 'g' })
  expect(other.code).toBe(RESPONSE.consumerNotOnline)
})

test('a consumer has a type by which tools track messages, and takes no queues', async () => {
  await consume()
  const shown = await read(REQUEST.consumerConnections, { consumerGroup: 'g' })
  expect(shown.consumeType).toBe('CONSUME_PASSIVELY')
  expect(bench.services.clients.members('g')).toEqual([])
})

test('a producer is found by the name of its topic', async () => {
  const value = { topics: [{ name: 'orders', resourceNamespace: '' }] }
  await connect({ clientType: ClientType.PRODUCER, pubSub: { $case: 'publishing', value } })
  const { connectionSet } = await read(REQUEST.producerConnections, { producerGroup: 'orders' })
  expect(connectionSet).toMatchObject([{ clientId: 'c' }])
})

const configure = (groupRetryPolicy: unknown) =>
  bench.ask(tool, REQUEST.createGroup, {}, { groupName: 'g', groupRetryPolicy })
const seconds = (count: number) => ({ seconds: count, nanos: 0 })

test.each([
  [
    { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [2_000, 7_000] } },
    { $case: 'customizedBackoff', value: { next: [seconds(2), seconds(7)] } },
  ],
  [
    { type: 'EXPONENTIAL', exponentialRetryPolicy: { initial: 1_000, max: 9_000, multiplier: 3 } },
    { $case: 'exponentialBackoff', value: { initial: seconds(1), max: seconds(9), multiplier: 3 } },
  ],
])('the retry policy of a group is kept, and told to its members: %j', async (policy, strategy) => {
  expect((await configure(policy)).code).toBe(RESPONSE.success)
  expect((await read(REQUEST.groupConfig, { group: 'g' })).groupRetryPolicy).toEqual(policy)
  expect((await consume())?.backoffPolicy?.strategy).toEqual(strategy)
})

test('a group whose policy names no times retries by the delay levels', async () => {
  await configure({ type: 'CUSTOMIZED' })
  const { strategy } = (await consume())?.backoffPolicy ?? {}
  expect(strategy?.value).toMatchObject({ next: { length: 18, 1: seconds(5) } })
})

test.each([
  { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [] } },
  { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [-1] } },
  { type: 'CUSTOMIZED', customizedRetryPolicy: { next: 'soon' } },
  { type: 'EXPONENTIAL', exponentialRetryPolicy: { multiplier: 0 } },
  { type: 'EXPONENTIAL', exponentialRetryPolicy: { max: 1e300 } },
  { type: 'RANDOM' },
])('a malformed retry policy is refused: %j', async (policy) => {
  expect((await configure(policy)).code).toBe(RESPONSE.invalidParameter)
})
