// Lite topics over Remoting, for consumers and tools, over real logs in virtual time.

import { beforeEach, expect, test, vi } from 'vitest'
import type { Access } from '../../../security/access.ts'
import { RocketMqBench, type RocketMqClient } from '../../../testing/rocketmq-fixtures.ts'
import type { Fields } from '../codec/remoting-command.ts'
import { joinProperties, parseProperties, readStored } from '../codec/stored-message.ts'
import { CLIENT_SILENCE_MS, LITE_CLIENTS_MAX } from '../limits.ts'
import { PROPERTY, REQUEST, RESPONSE } from '../packets.ts'
import { LiteIndex } from '../shards/lite-index.ts'

let bench: RocketMqBench
let client: RocketMqClient

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('agents', 2)
  client = await bench.connect()
})

const NAMES = {
  topic: 'agents',
  parentTopic: 'agents',
  consumerGroup: 'g',
  group: 'g',
  clientId: 'c',
  invisibleTime: '10000',
  queueId: '0',
}

async function ask(code: number, fields: Fields = {}, body?: object) {
  const opaque = client.send(code, { ...NAMES, ...fields }, body)
  for (let i = 0; i < 6; i++) await bench.logs.commit()
  const answer = client.answerTo(opaque)
  if (answer === undefined) throw new Error(`there is no answer to ${code}`)
  return answer
}

async function read(code: number, fields: Fields = {}) {
  return JSON.parse((await ask(code, fields)).body.toString())
}

async function send(...lites: string[]): Promise<void> {
  for (const lite of lites) {
    const properties = joinProperties([[PROPERTY.liteTopic, lite]])
    await ask(REQUEST.sendMessage, { properties }, Buffer.from(lite))
  }
}

async function subscribe(liteTopicSet: unknown, more: object = {}): Promise<number> {
  const subscriptionSet = [{ ...NAMES, action: 'PARTIAL_ADD', liteTopicSet, ...more }]
  return (await ask(REQUEST.liteSubscription, {}, { subscriptionSet })).code
}

async function pop(maxMsgNum = '32') {
  const { fields, body } = await ask(REQUEST.popLite, { maxMsgNum })
  const properties = readStored(body).map((message) =>
    Object.fromEntries(parseProperties(Buffer.from(message.properties).toString())),
  )
  return {
    queues: properties.map((each) => each[PROPERTY.liteQueue]),
    offsets: properties.map((each) => each[PROPERTY.liteOffset]),
    counts: fields['orderCountInfo'],
    extraInfo: `0 ${fields['popTime']} 10000 ${fields['reviveQid']} 0 robust-0 0 0`,
  }
}

test('a client pops its lite topics in order, and settles by their names', async () => {
  await send('other', 'a', 'a')
  await subscribe(['a'])
  const first = await pop('1')
  expect(first).toMatchObject({ queues: ['%LMQ%$agents$a'], offsets: ['1'], counts: '0' })
  expect((await pop()).offsets).toEqual([])
  const place = { liteTopic: 'a', offset: '1' }
  const release = { ...place, extraInfo: first.extraInfo, invisibleTime: '0' }
  expect((await ask(REQUEST.changeInvisibleTime, release)).code).toBe(0)
  const { extraInfo, ...again } = await pop('1')
  expect(again).toMatchObject({ offsets: ['1'], counts: '1' })
  expect((await ask(REQUEST.ackMessage, { ...place, extraInfo })).code).toBe(0)
  expect((await pop()).offsets).toEqual(['2'])
})

test('messages stay free when the lease of the broker lapses while they are read', async () => {
  await send('a')
  await subscribe(['a'])
  vi.spyOn(LiteIndex.prototype, 'message').mockImplementationOnce(function (this: LiteIndex, at) {
    bench.logs.isMember = () => false
    return this.message(at)
  })
  expect((await pop()).offsets).toEqual([])
  bench.logs.isMember = () => true
  expect(await pop()).toMatchObject({ offsets: ['0'], counts: '0' })
})

test('every lite topic is read while another has a backlog, and another group pops in turn', async () => {
  await send(...'aaaaaabbbbbb')
  await subscribe(['a', 'b'])
  const read = new Set<string>()
  for (let round = 0; round < 6; round++) {
    const { queues, offsets, extraInfo } = await pop('1')
    const liteTopic = String(queues[0]?.at(-1))
    read.add(liteTopic)
    await ask(REQUEST.ackMessage, { liteTopic, offset: offsets[0], extraInfo })
    await ask(REQUEST.popLite, { consumerGroup: 'h' })
  }
  expect(read).toEqual(new Set('ab'))
})

test('a subscription begins where it is told to, and ends', async () => {
  await send('a', 'a', 'a', 'b')
  await subscribe(['a'], { offsetOption: { type: 'TAIL_N', value: 1 } })
  await subscribe(['b'])
  await subscribe(['b'], { action: 'PARTIAL_REMOVE' })
  expect((await pop()).offsets).toEqual(['2'])
})

test('a subscription is refused when it is malformed or too large', async () => {
  expect(await subscribe(['a b'])).toBe(RESPONSE.invalidParameter)
  expect(await subscribe('a')).toBe(RESPONSE.invalidParameter)
  expect(await subscribe(['a'], { clientId: '' })).toBe(RESPONSE.invalidParameter)
  const many = Array.from({ length: 2_001 }, (_, at) => `l${at}`)
  expect(await subscribe(many)).toBe(RESPONSE.liteQuotaExceeded)
})

test('a new client is refused while there are too many, and the known ones go on', async () => {
  await subscribe(['a'])
  for (let at = 1; at < LITE_CLIENTS_MAX; at++) bench.services.clients.lite.of(`other-${at}`)
  for (const action of ['PARTIAL_ADD', 'PARTIAL_REMOVE', 'COMPLETE_ADD']) {
    expect(await subscribe(['a'], { clientId: 'new', action })).toBe(RESPONSE.liteQuotaExceeded)
  }
  const popped = await ask(REQUEST.popLite, { clientId: 'new', maxMsgNum: '1' })
  expect(popped.code).toBe(RESPONSE.liteQuotaExceeded)
  expect(await subscribe(['b'])).toBe(0)
  await bench.logs.clock.advance(CLIENT_SILENCE_MS + 1)
  client = await bench.connect()
  expect(await subscribe(['a'], { clientId: 'new' })).toBe(0)
})

test('tools see lite topics and their subscribers', async () => {
  await send('a', 'b', 'a')
  await subscribe(['a', 'empty'])
  expect(await read(REQUEST.brokerLiteInfo)).toMatchObject({
    currentLmqNum: 2,
    liteSubscriptionCount: 2,
    groupMeta: { agents: ['g'] },
  })
  expect(await read(REQUEST.parentTopicInfo)).toMatchObject({ liteTopicCount: 2, groups: ['g'] })
  expect(await read(REQUEST.liteTopicInfo, { liteTopic: 'a' })).toMatchObject({
    subscriber: [{ clientId: 'c', group: 'g' }],
    topicOffset: { maxOffset: 2, lastUpdateTimestamp: bench.logs.clock.wallMs() },
  })
  expect((await read(REQUEST.liteClientInfo)).liteTopicSet).toEqual(['a', 'empty'])
  expect((await read(REQUEST.liteClientInfo, { group: 'h' })).liteTopicCount).toBe(-1)
})

test('tools get the lag of a group from one broker', async () => {
  await send('other', 'a', 'a', 'b', 'b')
  await subscribe(['a'])
  const { extraInfo } = await pop('1')
  await ask(REQUEST.ackMessage, { liteTopic: 'a', offset: '1', extraInfo })
  await subscribe(['b'])
  expect(await read(REQUEST.liteGroupInfo, { topK: '1' })).toMatchObject({
    totalLagCount: 3,
    lagCountTopK: [{ liteTopic: 'b', lagCount: 2 }],
  })
  expect(await read(REQUEST.liteGroupInfo, { liteTopic: 'a' })).toMatchObject({
    liteTopicOffsetWrapper: { brokerOffset: 2, consumerOffset: 1 },
  })
  bench.nodes = [{ node: 'b0', host: 'other', port: 1 }, ...bench.nodes]
  expect((await read(REQUEST.liteGroupInfo)).totalLagCount).toBe(0)
})

test('every request needs the right to read the topic', async () => {
  await subscribe(['a'])
  bench.access = { mayPublish: () => false, maySubscribe: () => false } as unknown as Access
  client = await bench.connect()
  expect(await subscribe(['b'])).toBe(RESPONSE.noPermission)
  const { popLite, parentTopicInfo, liteTopicInfo, liteClientInfo, liteGroupInfo } = REQUEST
  for (const code of [popLite, parentTopicInfo, liteTopicInfo, liteClientInfo, liteGroupInfo]) {
    expect((await ask(code, { liteTopic: 'a' })).code).toBe(RESPONSE.noPermission)
  }
  expect((await read(REQUEST.brokerLiteInfo)).groupMeta).toEqual({})
})

test('a reset of the group moves it in the lite topics of its members', async () => {
  await send('a', 'a')
  await subscribe(['a'])
  const reset = (timestamp: string) => ask(REQUEST.resetOffset, { timestamp, queueId: '-1' })
  await reset('-1')
  expect((await pop()).offsets).toEqual([])
  await reset('0')
  expect((await pop()).offsets).toEqual(['0', '1'])
})

test.each(['the same', 'the next'])(
  'a poll gets a message that comes to %s owner while another lite topic is loaded',
  async (owner) => {
    bench.topic('agents', 1)
    await send('held')
    await subscribe(['new', 'held'])
    await pop()
    await bench.own()
    const { storage } = bench.logs
    const get = storage.get.bind(storage)
    const reading = vi.spyOn(storage, 'get').mockImplementation(async (shard, key) => {
      if (key.endsWith('held')) {
        reading.mockRestore()
        if (owner === 'the next') await bench.own()
        await send('new')
      }
      return get(shard, key)
    })
    const poll = client.send(REQUEST.popLite, { ...NAMES, pollTime: '20000' })
    for (let i = 0; i < 20; i++) await bench.logs.commit()
    expect(client.answerTo(poll)?.code).toBe(RESPONSE.success)
  },
)
