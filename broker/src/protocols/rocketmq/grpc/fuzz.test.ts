// Calls that no client would make, by seed: fields that are missing or absurd. Each gets a status in an answer that can be
// encoded, and none is an error of the broker. Bytes that are no protobuf are the matter of `http2/`.

import * as messages from '@robust/proto/rocketmq'
import { expect, test } from 'vitest'
import { CASES, type Chance, chanceOf, SEEDS } from '../../../testing/fuzzing.ts'
import { RocketMqBench } from '../../../testing/rocketmq-fixtures.ts'
import { settle } from '../../../testing/virtual-clock.ts'
import { messagingService } from './service.ts'

const { telemetry: _, ...METHODS } = messages.MessagingServiceService
const NAMES = Object.keys(METHODS) as (keyof typeof METHODS)[]
const NUMBERS = [0, 0, 1, 1, 2, 3, 4, 30, -1, 2 ** 31 - 1, -(2 ** 31)]
const TEXTS = [
  '',
  'a',
  '*',
  'a || b',
  'n > 1',
  "'",
  '0-1',
  '999-1',
  '\0',
  'constructor',
  'x'.repeat(300),
]
const TIMES = [0, -1, 5_000, 253_402_300_799_000, -62_135_596_800_000]

/** The fields of all requests at once: each method takes those that it knows. */
function invented(below: Chance, handles: readonly string[]): object {
  const pick = <T>(values: readonly T[]): T => values[below(values.length)] as T
  const seldom = <T>(value: T): T | undefined => (below(4) === 0 ? value : undefined)
  const mostly = <T>(value: T): T | undefined => (below(10) === 0 ? undefined : value)
  const text = () => pick(TEXTS)
  const number = () => pick(NUMBERS)
  const duration = () => seldom({ seconds: number(), nanos: number() })
  const time = () => seldom(new Date(pick(TIMES)))
  const topic = mostly({ name: mostly('orders') ?? text() })
  const receiptHandle = mostly(pick(handles)) ?? text()
  const systemProperties = mostly({
    messageId: text(),
    tag: seldom(text()),
    keys: [text()],
    messageGroup: seldom(text()),
    liteTopic: seldom(text()),
    messageType: number(),
    bodyEncoding: number(),
    queueId: number(),
    priority: seldom(number()),
    bornTimestamp: time(),
    deliveryTimestamp: time(),
    orphanedTransactionRecoveryDuration: duration(),
  })
  return {
    topic,
    group: mostly({ name: mostly('g') ?? text() }),
    messageQueue: mostly({ topic, id: number() }),
    messages: mostly([
      {
        topic,
        systemProperties,
        userProperties: seldom({ [text()]: text() }),
        body: Buffer.from(text()),
      },
    ]),
    filterExpression: seldom({ type: number(), expression: text() }),
    batchSize: number(),
    offset: number(),
    queryOffsetPolicy: number(),
    resolution: number(),
    action: number(),
    timestamp: time(),
    invisibleDuration: duration(),
    longPollingTimeout: duration(),
    autoRenew: below(2) === 0,
    receiptHandle,
    entries: mostly([{ receiptHandle }]),
    recallHandle: text(),
    transactionId: text(),
    liteTopicSet: [text()],
  }
}

test.each(SEEDS)(`${CASES} calls of every kind, seed %i`, { timeout: 120_000 }, async (seed) => {
  const below = chanceOf(seed)
  const bench = await new RocketMqBench().start()
  bench.topic('orders', 2)
  const faults: unknown[] = []
  const service = messagingService({
    servicesOf: () => bench.services,
    enter: () => undefined,
    doors: bench.doors(),
    remote: { address: '127.0.0.1', port: 1 },
    certificateName: undefined,
    onFault: (error) => faults.push(error),
    port: 8081,
  })
  const headers = new Map([['x-mq-client-id', 'c']])
  const handles: string[] = []
  let ended = 0
  for (let at = 0; at < CASES; at++) {
    const name = NAMES[below(NAMES.length)] as keyof typeof METHODS
    const { path, responseSerialize } = METHODS[name]
    const request = Reflect.get(messages, `${path.split('/')[2]}Request`).fromPartial(
      invented(below, handles),
    )
    const write = (answer: messages.ReceiveMessageResponse): void => {
      responseSerialize(answer as never)
      if (answer.content?.$case === 'message')
        handles.push(answer.content.value.systemProperties?.receiptHandle ?? '')
    }
    const { signal: gone } = new AbortController()
    const listen = () => undefined
    service.get(path)?.handle({ request, headers, gone, listen, write, end: () => ended++ })
    await settle()
    if (below(50) === 0) await bench.logs.clock.advance(31_000)
    if (faults.length > 0) expect(faults, `${name} ${JSON.stringify(request)}`).toEqual([])
  }
  await bench.logs.clock.advance(120_000)
  expect([ended, faults, bench.logs.errors]).toEqual([CASES, [], []])
  // Else no message went all the way.
  expect(handles.length).toBeGreaterThan(100)
})
