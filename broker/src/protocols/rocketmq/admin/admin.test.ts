// Requests of tools over real logs in virtual time. It is one idea: every tool looks at the same topic and group.

import { beforeEach, describe, expect, test, vi } from 'vitest'
import type { Access } from '../../../security/access.ts'
import { RocketMqBench, type RocketMqClient } from '../../../testing/rocketmq-fixtures.ts'
import type { Fields } from '../codec/remoting-command.ts'
import { joinProperties, readStored } from '../codec/stored-message.ts'
import { REQUEST, RESPONSE } from '../packets.ts'
import { PERIOD } from '../traffic.ts'
import { administrationOf } from './administration.ts'

let bench: RocketMqBench
let client: RocketMqClient

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('orders', 2)
  client = await bench.connect()
})

const QUEUE = { topic: 'orders', queueId: '0', consumerGroup: 'g' }
const NAMES = { ...QUEUE, group: 'g', srcGroup: 'g', destGroup: 'h' }

function ask(code: number, fields: Fields = {}, body?: object) {
  return bench.ask(client, code, fields, body)
}

/** A table by queues comes back by the numbers of the queues. */
async function read(code: number, fields: Fields = {}) {
  const { body, remark } = await ask(code, fields)
  expect(remark).toBe('')
  return JSON.parse(body.toString().replace(/\{[^{}]*"queueId":(\d+)[^{}]*\}:/g, '"$1":'))
}

async function send(count: number): Promise<void> {
  const fields = { ...QUEUE, properties: joinProperties([['KEYS', 'k']]) }
  for (let i = 0; i < count; i++) await ask(REQUEST.sendMessage, fields, Buffer.from('x'))
}

function join(clientID: string, more: object = {}) {
  const subscriptionDataSet = [{ topic: 'orders', subString: '*' }]
  const consumerDataSet = [{ groupName: 'g', subscriptionDataSet, ...more }]
  return ask(REQUEST.heartBeat, {}, { clientID, consumerDataSet })
}

function commit(offset: number) {
  return ask(REQUEST.updateConsumerOffset, { ...QUEUE, commitOffset: String(offset) })
}

function toNext(period: keyof typeof PERIOD): Promise<void> {
  const { clock } = bench.logs
  return clock.advance(PERIOD[period] - (clock.wallMs() % PERIOD[period]))
}

test('a pop gives its group no offset that a consumer which pulls would begin at', async () => {
  await send(2)
  await ask(REQUEST.popMessage, { ...QUEUE, invisibleTime: '10000', maxMsgNums: '1' })
  expect((await read(REQUEST.groupsOfTopic, QUEUE)).groupList).toEqual(['g'])
  const answer = await ask(REQUEST.queryConsumerOffset, { ...QUEUE, setZeroIfNotFound: 'false' })
  expect(answer.code).toBe(RESPONSE.queryNotFound)
})

test('a topic is made as an ordered one, and no other setting of a name server is taken', async () => {
  const put = (namespace: string) =>
    ask(REQUEST.putNameServerSetting, { namespace, key: 'orders', value: 'b1:2' })
  expect((await put('ORDER_TOPIC_CONFIG')).code).toBe(RESPONSE.success)
  expect((await put('other')).code).toBe(RESPONSE.notSupported)
})

test('tools may look for the order setting, and delete it with its topic', async () => {
  const codes = (namespace: string) =>
    [REQUEST.getNameServerSetting, REQUEST.deleteNameServerSetting].map(
      async (code) => (await ask(code, { namespace, key: 'orders' })).code,
    )
  const { success, notSupported } = RESPONSE
  expect(await Promise.all(codes('ORDER_TOPIC_CONFIG'))).toEqual([success, success])
  expect(await Promise.all(codes('other'))).toEqual([notSupported, notSupported])
})

test('a tool is told that a topic keeps its queues', async () => {
  const fields = { topic: 'orders', readQueueNums: '1', writeQueueNums: '1' }
  expect(await ask(REQUEST.createTopic, fields)).toMatchObject({
    code: RESPONSE.invalidParameter,
    remark: expect.stringContaining('has 2 queues'),
  })
})

describe('a list of topics', () => {
  const made = () => bench.services.topics.all().map(({ name }) => name)
  const create = (...topicConfigList: object[]) =>
    ask(REQUEST.createTopics, {}, { topicConfigList })

  test('is made all at once, each with its type in one change', async () => {
    const { topics } = bench.services
    const createOne = topics.create.bind(topics)
    const madeBefore: number[] = []
    vi.spyOn(topics, 'create').mockImplementation(async (topic) => {
      madeBefore.push(made().length)
      await bench.logs.commit()
      return createOne(topic)
    })
    const alter = vi.spyOn(topics, 'alter')
    const attributes = { '+message.type': 'FIFO' }
    const topicConfigList = ['a', 'b', 'c'].map((topicName) => ({ topicName, attributes }))
    const opaque = client.send(REQUEST.createTopics, {}, { topicConfigList })
    for (let i = 0; i < 8; i++) await bench.logs.commit()
    expect(client.answerTo(opaque)?.code).toBe(RESPONSE.success)
    expect(madeBefore).toEqual([1, 1, 1])
    expect(alter).not.toHaveBeenCalled()
    const config = await read(REQUEST.topicConfig, { topic: 'c' })
    expect(config.attributes).toEqual({ 'message.type': 'FIFO' })
  })

  test.each([
    [{ topicName: 'no name' }, RESPONSE.invalidParameter],
    [{}, RESPONSE.invalidParameter],
    [{ topicName: 'orders', writeQueueNums: 1 }, RESPONSE.invalidParameter],
    [{ topicName: 'closed', perm: 4 }, RESPONSE.notSupported],
  ])('with %o makes none', async (wrong, code) => {
    expect((await create({ topicName: 'good' }, wrong)).code).toBe(code)
    expect(made()).toEqual(['orders'])
  })
})

describe('rates', () => {
  test('follow the messages, and fall to 0 when none come', async () => {
    await toNext('tenMinutes')
    await send(6)
    await ask(REQUEST.pullMessage, { ...QUEUE, queueOffset: '3' })
    expect((await read(REQUEST.runtimeInfo)).table).toMatchObject({
      putTps: '0.600 0.100 0.010',
      getTotalTps: '0.300 0.050 0.005',
    })
    expect((await read(REQUEST.consumeStats, QUEUE)).consumeTps).toBe(0.05)
    expect((await read(REQUEST.topicStats, QUEUE)).topicPutTps).toBe(0.1)
    await bench.logs.clock.advance(90_000)
    expect((await read(REQUEST.runtimeInfo)).table.putTps).toBe('0.000 0.050 0.010')
  })

  test('are kept for each topic and group', async () => {
    await send(2)
    await ask(REQUEST.popMessage, { ...QUEUE, invisibleTime: '1000', maxMsgNums: '1' })
    const sum = async (statsName: string, statsKey: string) =>
      (await read(REQUEST.brokerStats, { statsName, statsKey })).statsDay.sum
    expect(await sum('TOPIC_PUT_NUMS', 'orders')).toBe(2)
    expect(await sum('GROUP_GET_NUMS', 'orders@g')).toBe(1)
    expect(await sum('GROUP_GET_NUMS', 'orders@h')).toBe(0)
    const other = await ask(REQUEST.brokerStats, {
      statsName: 'TOPIC_PUT_SIZE',
      statsKey: 'orders',
    })
    expect(other.code).toBe(RESPONSE.systemError)
  })

  test('come with the totals of today and yesterday', async () => {
    for (const count of [1, 2, 4]) {
      await toNext('day')
      await send(count)
    }
    expect((await read(REQUEST.runtimeInfo)).table).toMatchObject({
      msgPutTotalYesterdayMorning: '1',
      msgPutTotalTodayMorning: '3',
      msgPutTotalTodayNow: '7',
    })
  })
})

describe('a group', () => {
  const groupsOf = async (topic: string) => (await read(REQUEST.groupsOfTopic, { topic })).groupList
  const all = async () => Object.keys((await read(REQUEST.groupConfigs)).subscriptionGroupTable)

  test('without members is listed from its first offset or pop until it is deleted', async () => {
    bench.topic('others')
    expect(await all()).toEqual([])
    await commit(0)
    await ask(REQUEST.popMessage, { topic: 'others', consumerGroup: 'h', invisibleTime: '1000' })
    expect([await groupsOf('orders'), await groupsOf('others')]).toEqual([['g'], ['h']])
    await bench.own()
    expect(await all()).toEqual(['g', 'h'])
    await ask(REQUEST.deleteGroup, { groupName: 'g' })
    await bench.logs.commit()
    expect(await all()).toEqual(['h'])
  })

  test('shows the time of the last message that it has consumed', async () => {
    await send(1)
    const lastTimestamp = bench.logs.clock.wallMs()
    await bench.logs.clock.advance(1_000)
    await send(1)
    await commit(1)
    expect((await read(REQUEST.consumeStats, { consumerGroup: 'g' })).offsetTable).toMatchObject({
      0: { brokerOffset: 2, consumerOffset: 1, lastTimestamp },
      1: { brokerOffset: 0, consumerOffset: 0, lastTimestamp: 0 },
    })
  })

  test('shows its lag among those of all groups, to those who may read it', async () => {
    await send(3)
    await commit(1)
    await ask(REQUEST.updateConsumerOffset, { ...QUEUE, consumerGroup: 'h', commitOffset: '0' })
    const lag = (consumerOffset: number) => [{ offsetTable: { 0: { consumerOffset } } }]
    expect(await read(REQUEST.brokerConsumeStats)).toMatchObject({
      consumeStatsList: [{ g: lag(1) }, { h: lag(0) }],
      totalDiff: 5,
    })
    expect((await read(REQUEST.brokerConsumeStats, { isOrder: 'true' })).totalDiff).toBe(0)
    for (const [denied, totalDiff] of [
      ['%RETRY%h', 2],
      ['orders', 0],
    ] as const) {
      const maySubscribe = (name: string) => name !== denied
      bench.access = { mayPublish: () => true, maySubscribe } as unknown as Access
      client = await bench.connect()
      expect((await read(REQUEST.brokerConsumeStats)).totalDiff).toBe(totalDiff)
    }
  })

  test('is reset once by a tool that tells every broker, and again by its next command', async () => {
    await send(2)
    const [second, third] = [await bench.connect(11_011), await bench.connect(11_111)]
    const poppedAfterReset = async (at: RocketMqClient, timestamp = '0') => {
      const { body } = await bench.ask(at, REQUEST.resetOffset, {
        ...NAMES,
        queueId: '-1',
        timestamp,
      })
      expect(body.toString()).toContain('"queueId":0,"topic":"orders"}:0')
      const popped = await ask(REQUEST.popMessage, { ...QUEUE, invisibleTime: '600000' })
      return readStored(popped.body).length
    }
    const counts = []
    for (const at of [client, second, third, second]) counts.push(await poppedAfterReset(at))
    expect(counts).toEqual([2, 0, 0, 2])
    expect(await poppedAfterReset(third, '1')).toBe(2)
    await bench.logs.clock.advance(5_000)
    expect(await poppedAfterReset(client, '1')).toBe(2)
  })

  test('is moved only back by a reset without force', async () => {
    await send(3)
    await commit(1)
    const reset = async (timestamp: string, isForce: string) => {
      const fields = { ...NAMES, queueId: '-1', timestamp, isForce }
      const { offsetTable } = await read(REQUEST.resetOffset, fields)
      return [offsetTable[0], (await ask(REQUEST.queryConsumerOffset, QUEUE)).fields['offset']]
    }
    expect(await reset('-1', 'false')).toEqual([1, '1'])
    expect(await reset('0', 'false')).toEqual([0, '0'])
    expect(await reset('-1', 'true')).toEqual([3, '3'])
  })

  test('that pops keeps its leases through a reset without force that moves nothing', async () => {
    await send(2)
    const pop = async () =>
      readStored((await ask(REQUEST.popMessage, { ...QUEUE, invisibleTime: '600000' })).body).length
    expect(await pop()).toBe(2)
    await send(1)
    await ask(REQUEST.resetOffset, { ...NAMES, queueId: '-1', timestamp: '-1', isForce: 'false' })
    expect(await pop()).toBe(1)
  })

  test('that is reset tells a member in C++ by a list, which is all that it reads', async () => {
    const known = { remote: '', version: 1, producers: [], consumers: [{ groupName: 'g' }] }
    const clients = [{ ...known, clientId: 'c', language: 'CPP' }]
    bench.services.clients.start()
    bench.hear({ node: 'b2', kind: 'all', clients, gone: [] })
    await ask(REQUEST.resetOffset, { ...NAMES, timestamp: '0' })
    const body = Buffer.from(bench.news.at(-1)?.push?.body ?? '', 'base64').toString()
    expect(JSON.parse(body)).toEqual({
      offsetTable: [{ brokerName: 'robust-0', topic: 'orders', queueId: 0, offset: 0 }],
    })
  })

  test('that is reset has each member told by one broker, though it is connected to several', async () => {
    await join('everywhere')
    const known = { remote: '', version: 1, producers: [], consumers: [{ groupName: 'g' }] }
    const clients = ['everywhere', 'elsewhere'].map((clientId) => ({ ...known, clientId }))
    bench.services.clients.start()
    for (const node of ['b2', 'b3']) bench.hear({ node, kind: 'all', clients, gone: [] })
    await ask(REQUEST.resetOffset, { ...NAMES, queueId: '-1', timestamp: '0' })
    expect(client.received.filter(({ code }) => code === 220)).toHaveLength(1)
    const passedOn = bench.news.flatMap(({ push }) => push ?? [])
    expect(passedOn).toMatchObject([{ to: 'b2', clientId: 'elsewhere', code: 220 }])
  })

  test('shows the times that its queues span, at one broker', async () => {
    const firstMs = bench.logs.clock.wallMs()
    for (let i = 0; i < 3; i++) {
      await send(1)
      await bench.logs.clock.advance(1_000)
    }
    await commit(2)
    const spans = async () => (await read(REQUEST.consumeTimeSpan, NAMES)).consumeTimeSpanSet
    const times = { minTimeStamp: firstMs, maxTimeStamp: firstMs + 2_000 }
    expect(await spans()).toMatchObject([
      { ...times, consumeTimeStamp: firstMs + 1_000, delayTime: 1_000 },
      { delayTime: 0 },
    ])
    bench.nodes = [{ node: 'b0', host: 'other', port: 1 }, ...bench.nodes]
    expect(await spans()).toEqual([])
  })

  test('is cloned from its first message that is not done', async () => {
    await send(3)
    const { fields } = await ask(REQUEST.popMessage, { ...QUEUE, invisibleTime: '1000' })
    const extraInfo = `0 ${fields['popTime']} 1000 ${fields['reviveQid']}`
    for (const offset of ['0', '2']) await ask(REQUEST.ackMessage, { ...QUEUE, extraInfo, offset })
    await ask(REQUEST.cloneOffsets, { srcGroup: 'g', destGroup: 'h' })
    const cloned = await ask(REQUEST.queryConsumerOffset, { ...QUEUE, consumerGroup: 'h' })
    expect(cloned.fields['offset']).toBe('1')
  })

  test('shows the offsets that its members have in memory', async () => {
    expect((await ask(REQUEST.consumerStatus, NAMES)).code).toBe(RESPONSE.consumerNotOnline)
    await join('c')
    const opaque = client.send(REQUEST.consumerStatus, NAMES)
    await bench.logs.commit()
    const table = '{{"brokerName":"robust-0","queueId":1,"topic":"orders"}:7}'
    for (const asked of client.received.filter(({ code }) => code === REQUEST.statusOfClient)) {
      client.answer(asked, Buffer.from(`{"messageQueueTable":${table}}`))
    }
    await bench.logs.commit()
    expect(client.answerTo(opaque)?.body.toString()).toBe(`{"consumerTable":{"c":${table}}}`)
  })

  test('shows how many of its pops wait', async () => {
    const waiting = async (queueId: string) =>
      (await ask(REQUEST.pollingInfo, { ...QUEUE, queueId })).fields['pollingNum']
    client.send(REQUEST.popMessage, { ...QUEUE, invisibleTime: '1000', pollTime: '5000' })
    await bench.logs.commit()
    expect([await waiting('0'), await waiting('-1')]).toEqual(['1', '0'])
    await bench.logs.clock.advance(5_000)
    expect(await waiting('0')).toBe('0')
  })

  test('that broadcasts shows no lag', async () => {
    await send(1)
    await join('c', { messageModel: 'BROADCASTING' })
    expect((await read(REQUEST.consumeStats, QUEUE)).offsetTable).toEqual({})
  })

  test('shows the languages of its members', async () => {
    await join('java')
    const known = { remote: '', version: 1, producers: [], consumers: [{ groupName: 'g' }] }
    const clients = ['GO', 'COBOL'].map((language) => ({ ...known, clientId: language, language }))
    bench.services.clients.start()
    bench.hear({ node: 'b2', kind: 'all', clients, gone: [] })
    const { connectionSet } = await read(REQUEST.consumerConnections, QUEUE)
    expect(connectionSet).toMatchObject(['JAVA', 'GO', 'OTHER'].map((language) => ({ language })))
  })
})

describe('a cluster', () => {
  const brokers = (...nodes: string[]) =>
    nodes.map((node) => ({ node, host: `10.0.0.${node.slice(1)}`, port: 1 }))

  test('answers a search by its first broker, or by all where a route may miss that one', async () => {
    await send(1)
    const isFound = async (nodes: RocketMqBench['nodes']) => {
      bench.nodes = nodes
      return (await ask(REQUEST.queryMessage, { topic: 'orders', key: 'k' })).code === 0
    }
    expect(await isFound(brokers('b1', 'b2', 'b3'))).toBe(true)
    expect(await isFound(brokers('b0', 'b1', 'b2'))).toBe(false)
    expect(await isFound(brokers('b0', 'b1', 'b2', 'b3'))).toBe(true)
    expect(await isFound(brokers('b0', 'b1').map((each) => ({ ...each, host: 'one' })))).toBe(true)
  })

  test('lists each broker once', async () => {
    bench.nodes = brokers('b1', 'b2', 'b3', 'b4')
    const table: Record<string, { brokerAddrs: object }> = (await read(REQUEST.clusterInfo))
      .brokerAddrTable
    expect(Object.values(table).map(({ brokerAddrs }) => brokerAddrs)).toEqual([
      { 0: '10.0.0.1:1', 1: '10.0.0.4:1' },
      { 0: '10.0.0.2:1' },
      { 0: '10.0.0.3:1' },
    ])
  })

  test('lists the producers of each broker', async () => {
    await ask(REQUEST.heartBeat, {}, { clientID: 'c', producerDataSet: [{ groupName: 'p' }] })
    const lastUpdateTimestamp = bench.logs.clock.wallMs()
    await bench.logs.clock.advance(1_000)
    const { data } = await read(REQUEST.producers)
    expect(data).toMatchObject({ p: [{ clientId: 'c', language: 'JAVA', lastUpdateTimestamp }] })
  })

  test('has no leases to roll back', async () => {
    expect((await ask(REQUEST.popRollback)).code).toBe(RESPONSE.success)
  })

  test('names its system topics', async () => {
    for (const code of [REQUEST.systemTopicsOfNameServer, REQUEST.systemTopicsOfBroker]) {
      expect(await read(code)).toEqual({ topicList: ['TBW102', 'RMQ_SYS_TRACE_TOPIC'] })
    }
  })
})

test.each([
  'brokerStats',
  'groupsOfTopic',
  'pollingInfo',
  'consumerStatus',
  'consumeTimeSpan',
  'cloneOffsets',
] as const)('%s needs the right to read', async (name) => {
  bench.access = { mayPublish: () => true, maySubscribe: () => false } as unknown as Access
  client = await bench.connect()
  const fields = { ...NAMES, statsName: 'TOPIC_PUT_NUMS', statsKey: 'orders' }
  expect((await ask(REQUEST[name], fields)).code).toBe(RESPONSE.noPermission)
})

test('an attribute of a group that would have no effect is refused', async () => {
  const codeOf = async (attributes: object) =>
    (await ask(REQUEST.createGroup, {}, { groupName: 'g', attributes })).code
  expect(await codeOf({ '+lite.bind.topic': 'orders', '+lite.sub.model': 'Shared' })).toBe(0)
  expect(await codeOf({ '+lite.sub.model': 'Exclusive' })).toBe(RESPONSE.notSupported)
})

test('messages are found by their whole tag', async () => {
  await ask(
    REQUEST.sendMessage,
    { ...QUEUE, properties: joinProperties([['TAGS', 'k 2']]) },
    Buffer.from('tagged'),
  )
  await send(1)
  const found = async (key: string) =>
    readStored((await ask(REQUEST.queryMessage, { ...QUEUE, key, indexType: 'T' })).body)
  expect(await found('k 2')).toMatchObject([{ queueOffset: 0 }])
  expect(await found('k')).toEqual([])
})

test('the lag is that of the listed topics', async () => {
  for (const name of ['a', 'b']) bench.topic(name)
  await commit(0)
  const { body } = await ask(REQUEST.consumeStats, { consumerGroup: 'g', topicList: 'a;b;' })
  expect(String(body).match(/(?<="topic":")\w+/g)).toEqual(['a', 'b'])
})

test('the upper boundary of a time is its last message', async () => {
  const { clock } = bench.logs
  const atMs = clock.wallMs()
  await send(2)
  await clock.advance(1_000)
  await send(1)
  const upTo = async (ms: number) =>
    (
      await ask(REQUEST.searchOffsetByTimestamp, {
        ...QUEUE,
        timestamp: String(ms),
        boundaryType: 'UPPER',
      })
    ).fields['offset']
  expect([await upTo(0), await upTo(atMs), await upTo(atMs + 9_000)]).toEqual(['0', '1', '2'])
})

describe('a group as operators see it', () => {
  const name = 'rocketmq:g'
  const groups = administrationOf({ get: () => bench.services, all: () => [bench.services] })
  const toFirst = [{ topic: 'orders', partition: 0, offset: 0 }]

  async function committed<T>(work: Promise<T>): Promise<T> {
    for (let i = 0; i < 8; i++) await bench.logs.commit()
    return work
  }

  test('has members and offsets, and is neither moved nor deleted under its members', async () => {
    expect(await groups.describe(name)).toBeNull()
    await join('c')
    expect(bench.services.clients.changes).toBe(1)
    expect(await groups.list()).toEqual([{ name, type: 'rocketmq', state: 'Stable', members: 1 }])
    await send(3)
    await commit(2)
    expect((await groups.describe(name))?.offsets).toMatchObject([{ offset: 2 }, { offset: -1 }])
    await expect(groups.seek(name, toFirst)).rejects.toThrow('has members')
    await expect(groups.delete(name)).rejects.toThrow('has members')
  })

  test('is described without the owners of its queues', async () => {
    await commit(0)
    vi.spyOn(bench.services.topics, 'shardOf').mockReturnValue(7)
    const asked = vi.spyOn(bench.services.calls, 'ask')
    await groups.describe(name)
    expect(new Set(asked.mock.calls.map(([shard]) => shard))).toEqual(new Set([0]))
  })

  test('stands at its first message that is not done', async () => {
    await send(3)
    const { fields } = await ask(REQUEST.popMessage, { ...QUEUE, invisibleTime: '1000' })
    const extraInfo = `0 ${fields['popTime']} 1000 ${fields['reviveQid']}`
    for (const offset of ['0', '2']) await ask(REQUEST.ackMessage, { ...QUEUE, extraInfo, offset })
    expect((await groups.describe(name))?.offsets[0]).toMatchObject({ offset: 1, done: 1 })
  })

  test('pops again from where it is moved to, and is gone when it is deleted', async () => {
    const fields = { ...QUEUE, invisibleTime: '10000', maxMsgNums: '9' }
    const pop = async () => readStored((await ask(REQUEST.popMessage, fields)).body).length
    await send(2)
    expect([await pop(), await pop()]).toEqual([2, 0])
    expect(await groups.list()).toMatchObject([{ name, state: 'Empty' }])
    expect(await committed(groups.seek(name, toFirst))).toBe(true)
    expect(await pop()).toBe(2)
    expect(await committed(groups.delete(name))).toBe(true)
    expect(await groups.list()).toEqual([])
  })
})
