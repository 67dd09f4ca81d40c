// Requests of Remoting over real logs in virtual time. It is one idea past 500 lines: all share one way to send and to pull.

import { createHmac } from 'node:crypto'
import { deflateSync } from 'node:zlib'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { RocketMqBench, type RocketMqClient } from '../../testing/rocketmq-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { joinProperties, parseProperties, readStored } from './codec/stored-message.ts'
import { BODY_BYTES_MAX } from './limits.ts'
import { markOf } from './names.ts'
import { REQUEST, RESPONSE } from './packets.ts'

let bench: RocketMqBench
let client: RocketMqClient

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('orders', 2)
  client = await bench.connect()
})

interface Sent {
  readonly queueId?: number
  readonly properties?: Readonly<Record<string, string>>
  readonly sysFlag?: number
  readonly topic?: string
  readonly reconsumeTimes?: string
  readonly maxReconsumeTimes?: string
}

function send(body: string | Buffer, { queueId = 0, properties = {}, ...more }: Sent = {}) {
  const fields = {
    producerGroup: 'g',
    topic: 'orders',
    defaultTopicQueueNums: '4',
    queueId: String(queueId),
    bornTimestamp: '5',
    properties: joinProperties(Object.entries(properties)),
    ...more,
    sysFlag: String(more.sysFlag ?? 0),
  }
  return bench.ask(client, REQUEST.sendMessage, fields, Buffer.from(body))
}

function pullFields(more: Readonly<Record<string, string>> = {}) {
  return {
    consumerGroup: 'readers',
    topic: 'orders',
    queueId: '0',
    queueOffset: '0',
    maxMsgNums: '32',
    sysFlag: '0',
    ...more,
  }
}

async function pull(more: Readonly<Record<string, string>> = {}) {
  const { code, fields, body } = await bench.ask(client, REQUEST.pullMessage, pullFields(more))
  const messages = readStored(body)
  return { code, next: fields['nextBeginOffset'], messages, bodies: messages.map(textOf) }
}

function textOf({ body }: { readonly body: Uint8Array }): string {
  return Buffer.from(body).toString()
}

describe('messages', () => {
  test('are pulled as they were sent, with what their producer said', async () => {
    const properties = { KEYS: 'a b', TAGS: 't', UNIQ_KEY: 'id', colour: 'blue', address: 'x' }
    const sent = await send('one', { properties })
    expect(sent).toMatchObject({ code: 0, fields: { queueId: '0', queueOffset: '0' } })
    const { messages } = await pull()
    const [message] = messages
    expect(message).toMatchObject({ topic: 'orders', queueId: 0, queueOffset: 0, bornMs: 5 })
    const found = parseProperties(Buffer.from(message?.properties ?? []).toString())
    expect(Object.fromEntries(found)).toEqual({ ...properties, MSG_REGION: 'DefaultRegion' })
  })

  test('come without the compression that their producer has used', async () => {
    await send(deflateSync('large'.repeat(1_000)), { sysFlag: 1 })
    const { messages, bodies } = await pull()
    expect(bodies).toEqual(['large'.repeat(1_000)])
    expect(messages[0]?.sysFlag).toBe(0)
    expect(await send('no deflated text', { sysFlag: 1 })).toMatchObject({ code: 13 })
  })

  test('of other protocols have their headers as properties', async () => {
    const topic = bench.topics.get('default', 'orders')
    if (topic === undefined) throw new Error('no topic')
    const served = await bench.services.topics.serve(topic, 0)
    const headers: [string, Buffer][] = [
      ['colour', Buffer.from('blue')],
      ['bytes', Buffer.from([0xff, 1])],
    ]
    const record = { timestamp: 9, key: Buffer.from('k'), value: Buffer.from('hi'), headers }
    served?.appendRecord(record, () => undefined)
    await bench.logs.commit()
    const { messages } = await pull()
    const properties = Buffer.from(messages[0]?.properties ?? []).toString()
    expect(Object.fromEntries(parseProperties(properties))).toEqual({
      MSG_REGION: 'DefaultRegion',
      colour: 'blue',
      bytes: '/wE=',
      KEYS: 'k',
    })
  })

  test('of a queue that there is not are refused', async () => {
    expect(await send('x', { queueId: 2 })).toMatchObject({ code: RESPONSE.invalidParameter })
    expect(await send('')).toMatchObject({ code: RESPONSE.messageIllegal })
  })

  test('make their topic', async () => {
    expect(await send('x', { topic: 'new' })).toMatchObject({ code: 0 })
    expect(bench.topics.get('default', 'new')?.partitions).toBe(4)
    expect(await send('x', { topic: 'a/b' })).toMatchObject({ code: RESPONSE.invalidParameter })
  })

  test('have a route as soon as another broker has made their topic', async () => {
    const route = (topic: string) => bench.ask(client, REQUEST.routeOfTopic, { topic })
    bench.madeElsewhere.add('new')
    expect((await route('new')).code).toBe(0)
    expect((await route('none')).code).toBe(RESPONSE.topicNotExist)
  })

  test('wait for their time', async () => {
    await send('later', { properties: { DELAY: '3' } })
    const [later] = bench.later
    expect(later?.dueAtMs).toBe(bench.logs.clock.wallMs() + 10_000)
    expect((await pull()).code).toBe(RESPONSE.pullNotFound)
    await send('past', { properties: { TIMER_DELIVER_MS: '1' } })
    expect((await pull()).bodies).toEqual(['past'])
  })

  test.each([
    { TIMER_DELAY_SEC: '86400', DELAY: '3' },
    { TIMER_DELIVER_MS: '1', DELAY: '3' },
    { TIMER_DELIVER_MS: '1', TIMER_DELAY_MS: '10000', DELAY: '0' },
    { TIMER_DELAY_MS: '5', TIMER_DELAY_SEC: '10' },
  ])('go by a level before a delay, and by a delay before a time: %o', async (properties) => {
    await send('again', { properties })
    expect(bench.later[0]?.dueAtMs).toBe(bench.logs.clock.wallMs() + 10_000)
  })
})

describe('pull', () => {
  test('waits for a message when it may', async () => {
    const fields = pullFields({ sysFlag: '2', suspendTimeoutMillis: '15000' })
    const opaque = client.send(REQUEST.pullMessage, fields)
    await settle()
    expect(client.answerTo(opaque)).toBeUndefined()
    await send('one')
    expect(client.answerTo(opaque)).toMatchObject({ code: 0, fields: { nextBeginOffset: '1' } })
    const late = client.send(REQUEST.pullMessage, { ...fields, queueOffset: '1' })
    await settle()
    await bench.logs.clock.advance(15_000)
    expect(client.answerTo(late)?.code).toBe(RESPONSE.pullNotFound)
  })

  test('can begin where a time begins', async () => {
    const { clock } = bench.logs
    const beforeMs = clock.wallMs()
    await send('one')
    await clock.advance(1_000)
    await send('two')
    const queue = { topic: 'orders', queueId: '0' }
    const at = async (timestamp: number) => {
      const asked = { ...queue, timestamp: String(timestamp) }
      return (await bench.ask(client, REQUEST.searchOffsetByTimestamp, asked)).fields['offset']
    }
    expect([await at(0), await at(beforeMs + 1), await at(beforeMs + 9_000)]).toEqual([
      '0',
      '1',
      '2',
    ])
    const first = await bench.ask(client, REQUEST.earliestStoreTime, queue)
    expect(first.fields['timestamp']).toBe(String(beforeMs))
    const found = await bench.ask(client, REQUEST.topicStats, { topic: 'orders' })
    expect(found.body.toString()).toContain(
      `"maxOffset":2,"lastUpdateTimestamp":${beforeMs + 1_000}`,
    )
  })

  test('of an offset outside the queue begins at its start', async () => {
    await send('one')
    expect(await pull({ queueOffset: '7' })).toMatchObject({ code: 21, next: '0' })
  })

  test('gives the messages with one of the tags, and those that SQL finds', async () => {
    for (const [at, tag] of ['a', 'b', 'c', 'a'].entries()) {
      await send(`${tag}${at}`, { properties: { TAGS: tag, number: String(at) } })
    }
    const tags = { sysFlag: '4', subscription: 'a || c' }
    expect(await pull(tags)).toMatchObject({ bodies: ['a0', 'c2', 'a3'], next: '4' })
    expect(await pull({ ...tags, maxMsgNums: '1' })).toMatchObject({ bodies: ['a0'], next: '2' })
    const sql = { sysFlag: '4', subscription: 'number > 1', expressionType: 'SQL92' }
    expect((await pull(sql)).bodies).toEqual(['c2', 'a3'])
    expect((await pull({ ...sql, subscription: 'number >' })).code).toBe(23)
    expect(await pull({ ...tags, subscription: 'none' })).toMatchObject({ code: 19, next: '4' })
  })
})

describe('groups', () => {
  const queue = { consumerGroup: 'readers', topic: 'orders', queueId: '0' }

  test('find the offset that they have committed, also at the next owner', async () => {
    const commit = { ...queue, commitOffset: '5' }
    expect(await bench.ask(client, REQUEST.queryConsumerOffset, queue)).toMatchObject({
      fields: { offset: '0' },
    })
    const strict = { ...queue, setZeroIfNotFound: 'false' }
    expect((await bench.ask(client, REQUEST.queryConsumerOffset, strict)).code).toBe(22)
    expect((await bench.ask(client, REQUEST.updateConsumerOffset, commit)).code).toBe(0)
    await bench.own()
    expect(await bench.ask(client, REQUEST.queryConsumerOffset, strict)).toMatchObject({
      fields: { offset: '5' },
    })
  })

  test('have the members that are connected anywhere, and tell them of each other', async () => {
    bench.services.clients.start()
    const heartbeat = (clientID: string) => ({
      clientID,
      producerDataSet: [],
      consumerDataSet: [
        { groupName: 'readers', subscriptionDataSet: [{ topic: 'orders', subString: 'a' }] },
      ],
    })
    const listed = async () => {
      const answer = await bench.ask(client, REQUEST.consumerList, { consumerGroup: 'readers' })
      return answer.code === 0 ? JSON.parse(answer.body.toString()).consumerIdList : []
    }
    expect((await bench.ask(client, REQUEST.heartBeat, {}, heartbeat('c1'))).code).toBe(0)
    client.received.length = 0
    const [told] = bench.news.slice(-1)
    const other = { ...told?.clients[0], clientId: 'c2' } as never
    bench.hear({ node: 'b2', kind: 'all', clients: [other], gone: [] })
    expect(await listed()).toEqual(['c1', 'c2'])
    const notices = client.received.filter(({ code }) => code === REQUEST.notifyConsumersChanged)
    expect(notices.map(({ fields }) => fields['consumerGroup'])).toEqual(['readers'])
    bench.hear({ node: 'b2', kind: 'changed', clients: [], gone: ['c2'] })
    client.stream.cut()
    client = await bench.connect()
    expect(await listed()).toEqual([])
  })

  test('tell a member to look at its queues after its first heartbeat on each connection', async () => {
    bench.services.clients.start()
    const consumers = [{ groupName: 'readers', subscriptionDataSet: [] }]
    const elsewhere = { clientId: 'c1', remote: '', version: 0, producers: [], consumers }
    bench.hear({ node: 'b2', kind: 'all', clients: [elsewhere], gone: [] })
    const noticesAfterBeat = async (by: RocketMqClient) => {
      await bench.ask(by, REQUEST.heartBeat, {}, { clientID: 'c1', consumerDataSet: consumers })
      return by.received.filter(({ code }) => code === REQUEST.notifyConsumersChanged).length
    }
    expect(await noticesAfterBeat(client)).toBe(1)
    expect(await noticesAfterBeat(await bench.connect())).toBe(1)
    expect(await noticesAfterBeat(client)).toBe(1)
  })

  test('have a queue in order at one client, also at the next owner', async () => {
    const mqSet = [{ topic: 'orders', brokerName: 'robust-0', queueId: 1 }]
    const lock = async (clientId: string, code: number = REQUEST.lockQueues) => {
      const answer = await bench.ask(client, code, {}, { consumerGroup: 'g', clientId, mqSet })
      return answer.body.length === 0 ? [] : JSON.parse(answer.body.toString()).lockOKMQSet
    }
    expect(await lock('c1')).toEqual(mqSet)
    await bench.own()
    expect(await lock('c2')).toEqual([])
    expect(await lock('c1')).toEqual(mqSet)
    await lock('c1', REQUEST.unlockQueues)
    expect(await lock('c2')).toEqual(mqSet)
    await bench.logs.clock.advance(60_001)
    expect(await lock('c1')).toEqual(mqSet)
  })

  test('hear of a queue that is free, though another one could not be unlocked', async () => {
    const mqSet = [0, 1].map((queueId) => ({ topic: 'orders', brokerName: 'robust-0', queueId }))
    const ask = (clientId: string, code: number) =>
      bench.ask(client, code, {}, { consumerGroup: 'g', clientId, mqSet })
    await ask('c1', REQUEST.lockQueues)
    await ask('c2', REQUEST.lockQueues)
    const told = vi.spyOn(bench.services.clients, 'rebalance')
    vi.spyOn(bench.services.calls, 'ask').mockRejectedValueOnce(new Error('there is no owner'))
    expect((await ask('c1', REQUEST.unlockQueues)).code).toBe(RESPONSE.systemError)
    expect(told.mock.calls).toEqual([['g']])
  })

  test('get again what they could not handle, and in the end it is a dead letter', async () => {
    await send('bad', { properties: { UNIQ_KEY: 'id' } })
    const [message] = (await pull()).messages
    const { high = 0, low = 0 } = message?.position ?? {}
    const offset = String((BigInt(high) << 32n) | BigInt(low))
    const back = { group: 'readers', offset, delayLevel: '0', originTopic: 'orders' }
    expect((await bench.ask(client, REQUEST.consumerSendBack, back)).code).toBe(0)
    expect(bench.later[0]?.place.topic.name).toBe('%RETRY%readers')
    expect(bench.later[0]?.dueAtMs).toBe(bench.logs.clock.wallMs() + 10_000)
    const last = { ...back, maxReconsumeTimes: '0' }
    expect((await bench.ask(client, REQUEST.consumerSendBack, last)).code).toBe(0)
    const dead = await pull({ topic: '%DLQ%readers' })
    expect(dead.bodies).toEqual(['bad'])
    expect(Buffer.from(dead.messages[0]?.properties ?? []).toString()).toContain('RETRY_TOPIC')
    const gone = { ...back, offset: '77' }
    expect((await bench.ask(client, REQUEST.consumerSendBack, gone)).code).toBe(1)
  })
})

describe('a message that has failed', () => {
  async function sendBack(from: string, more: Readonly<Record<string, string>>) {
    const [message] = (await pull({ topic: from })).messages
    const { high = 0, low = 0 } = message?.position ?? {}
    const offset = String((BigInt(high) << 32n) | BigInt(low))
    const back = { group: 'readers', offset, delayLevel: '-1', ...more }
    return bench.ask(client, REQUEST.consumerSendBack, back)
  }

  test('is a dead letter when an orderly consumer sends it on after its last try', async () => {
    const last = { topic: '%RETRY%readers', properties: { DELAY: '5' }, maxReconsumeTimes: '2' }
    bench.topic(last.topic)
    expect((await send('again', { ...last, reconsumeTimes: '1' })).code).toBe(0)
    expect((await send('of version 4', { ...last, reconsumeTimes: '2' })).code).toBe(0)
    expect((await send('of version 5', { ...last, reconsumeTimes: '3' })).code).toBe(0)
    expect(bench.later).toHaveLength(1)
    expect((await pull({ topic: '%DLQ%readers' })).bodies).toEqual(['of version 4', 'of version 5'])
  })

  test('is not taken for one of a topic that has the same mark as the retries', async () => {
    const retries = '%RETRY%readers'
    let at = 0
    while (markOf(`t${at}`) !== markOf(retries)) at++
    const originTopic = `t${at}`
    for (const name of [originTopic, retries]) bench.topic(name)
    await send('first', { topic: originTopic, properties: { UNIQ_KEY: 'one' } })
    await send('retried', { topic: retries, properties: { UNIQ_KEY: 'two' } })
    await sendBack(retries, { originTopic, originMsgId: 'two' })
    await sendBack(originTopic, { originTopic, originMsgId: 'one' })
    expect((await pull({ topic: '%DLQ%readers' })).bodies).toEqual(['retried', 'first'])
  })

  test('is found by a client that has a namespace', async () => {
    await send('bad')
    vi.spyOn(bench.services.topics, 'nameOf').mockImplementation((name) => name.replace('ns%', ''))
    expect((await sendBack('orders', { originTopic: 'ns%orders' })).code).toBe(0)
  })

  test('has room among the dead letters, as in every topic that a client makes', async () => {
    await send('bad', { topic: 'new' })
    await sendBack('new', { originTopic: 'new' })
    for (const name of ['new', '%DLQ%readers']) {
      expect(bench.services.topics.shape(name)?.config['batch-bytes-max']).toBe(BODY_BYTES_MAX)
    }
  })
})

test('a message that its topic would not take is refused before it waits', async () => {
  const body = Buffer.alloc(2 * 1024 * 1024)
  const half = await send(body, { sysFlag: 4, properties: { PGROUP: 'p' } })
  const delayed = await send(body, { properties: { DELAY: '1' } })
  expect([half.code, delayed.code]).toEqual([RESPONSE.messageIllegal, RESPONSE.messageIllegal])
})

describe('tools', () => {
  const who = { consumerGroup: 'readers', clientId: 'c1' }

  beforeEach(async () => {
    const consumerDataSet = [{ groupName: 'readers' }]
    await bench.ask(client, REQUEST.heartBeat, {}, { clientID: 'c1', consumerDataSet })
  })

  /** The answer to a tool, for which the broker asks the client. */
  async function asked(code: number, fields: Readonly<Record<string, string>>, answer: object) {
    const tool = await bench.connect()
    const opaque = tool.send(code, fields)
    for (let i = 0; i < 4; i++) await bench.logs.commit()
    const request = client.received.find((each) => each.code === code && each.flag === 0)
    if (request === undefined) return { request, told: tool.answerTo(opaque) }
    client.answer(request, answer)
    await settle()
    return { request, told: tool.answerTo(opaque) }
  }

  test('are told what a consumer does', async () => {
    const info = { properties: {}, jstack: '' }
    const { request, told } = await asked(REQUEST.runningInfo, who, info)
    expect(request?.fields).toMatchObject({ ...who, jstackEnable: 'false' })
    expect(JSON.parse(String(told?.body))).toEqual(info)
    const none = await asked(REQUEST.runningInfo, { ...who, clientId: 'none' }, {})
    expect(none.told?.code).toBe(RESPONSE.consumerNotOnline)
  })

  test('have a consumer handle one message', async () => {
    const sent = await send('again')
    const msgId = sent.fields['msgId'] ?? ''
    const result = { consumeResult: 'CR_SUCCESS' }
    const { request, told } = await asked(REQUEST.consumeDirectly, { ...who, msgId }, result)
    expect(readStored(request?.body ?? Buffer.alloc(0)).map(textOf)).toEqual(['again'])
    expect(JSON.parse(String(told?.body))).toEqual(result)
    const wrong = await asked(REQUEST.consumeDirectly, { ...who, msgId: 'x' }, {})
    expect(wrong.told?.code).toBe(RESPONSE.invalidParameter)
  })

  test('hear when a client does not answer', async () => {
    const opaque = client.send(REQUEST.runningInfo, who)
    await settle()
    await bench.logs.clock.advance(10_001)
    expect(client.answerTo(opaque)?.code).toBe(RESPONSE.consumeTimeout)
  })
})

test('a reply finds a client that has not told of itself yet', async () => {
  const properties = { REPLY_TO_CLIENT: 'asker', CORRELATION_ID: '1' }
  await send('question', { properties })
  const replier = await bench.connect()
  const fields = { topic: 'replies', properties: joinProperties(Object.entries(properties)) }
  const told = await bench.ask(replier, REQUEST.sendReply, fields, Buffer.from('answer'))
  expect(told.code).toBe(0)
  const pushed = client.received.find(({ code }) => code === REQUEST.pushReply)
  expect(String(pushed?.body)).toBe('answer')
})

test('a reply is traced where it comes and where it goes', async () => {
  const active = { received: vi.fn(), delivered: vi.fn() }
  Object.assign(bench.services, { tracing: { active } })
  await send('question', { properties: { REPLY_TO_CLIENT: 'asker' } })
  const properties = joinProperties(Object.entries({ traceparent: 't', REPLY_TO_CLIENT: 'asker' }))
  await bench.ask(await bench.connect(), REQUEST.sendReply, { topic: 'replies', properties })
  const headers = expect.arrayContaining([['traceparent', Buffer.from('t')]])
  expect(active.received).toHaveBeenCalledWith({ headers }, 'replies')
  expect(active.delivered).toHaveBeenCalledWith({ headers }, 'replies')
})

test('messages of one lease are acknowledged at once', async () => {
  for (const body of ['a', 'b', 'c']) await send(body)
  const lease = { consumerGroup: 'g', topic: 'orders', invisibleTime: '10000', maxMsgNums: '8' }
  const opaque = client.send(REQUEST.popMessage, { ...lease, queueId: '0' })
  for (let i = 0; i < 4; i++) await bench.logs.commit()
  const { popTime, reviveQid } = client.answerTo(opaque)?.fields ?? {}
  const ack = { c: 'g', t: 'orders', q: 0, so: 0, pt: Number(popTime), rq: Number(reviveQid) }
  const acks = [{ ...ack, b: Buffer.from([0b101]).toString('base64') }]
  expect((await bench.ask(client, REQUEST.batchAck, {}, { acks })).code).toBe(0)
  await bench.logs.clock.advance(10_001)
  const again = client.send(REQUEST.popMessage, { ...lease, queueId: '0' })
  for (let i = 0; i < 4; i++) await bench.logs.commit()
  expect(readStored(client.answerTo(again)?.body ?? Buffer.alloc(0)).map(textOf)).toEqual(['b'])
  expect((await bench.ask(client, REQUEST.batchAck, {}, {})).code).toBe(RESPONSE.noMessage)
})

describe('a group that pops', () => {
  const asked = { consumerGroup: 'g', topic: 'orders', invisibleTime: '10000', maxMsgNums: '2' }
  async function answerTo(opaque: number) {
    for (let i = 0; i < 8; i++) await bench.logs.commit()
    return client.answerTo(opaque)
  }
  async function texts(code: number, more = {}): Promise<string> {
    const answer = await answerTo(client.send(code, { ...asked, ...more }))
    return readStored(answer?.body ?? Buffer.alloc(0))
      .map(textOf)
      .join('')
  }

  test('is told of a message and peeks without taking anything', async () => {
    expect((await answerTo(client.send(REQUEST.notification, asked)))?.fields['hasMsg']).toBe(
      'false',
    )
    const waiting = client.send(REQUEST.notification, { ...asked, pollTime: '5000' })
    for (const body of 'abc') await send(body)
    expect((await answerTo(waiting))?.fields['hasMsg']).toBe('true')
    expect(await texts(REQUEST.peekMessage)).toBe('ab')
    expect(await texts(REQUEST.popMessage)).toBe('ab')
    expect(await texts(REQUEST.peekMessage)).toBe('c')
  })

  test('in order gets nothing behind a lease, and everything again when its offset is reset', async () => {
    for (const body of 'abc') await send(body)
    expect(await texts(REQUEST.popMessage, { order: 'true' })).toBe('ab')
    expect(await texts(REQUEST.popMessage, { order: 'true' })).toBe('')
    await answerTo(
      client.send(REQUEST.resetOffset, { group: 'g', topic: 'orders', timestamp: '0' }),
    )
    expect(await texts(REQUEST.popMessage, { order: 'true' })).toBe('ab')
  })

  test('begins with the oldest message of a trimmed queue only when it asks for that', async () => {
    for (const body of 'abc') await send(body)
    const { topics } = bench.services
    const topic = topics.get('orders')
    const log = topic && (await topics.serve(topic, 0))
    log?.deleteBefore(1)
    await bench.logs.commit()
    expect(await texts(REQUEST.popMessage, { initMode: '0' })).toBe('bc')
    expect(await texts(REQUEST.popMessage, { initMode: '1', consumerGroup: 'h' })).toBe('')
  })
})

describe('routes', () => {
  test('lead to every queue once for reading', async () => {
    const { body } = await bench.ask(client, REQUEST.routeOfTopic, { topic: 'orders' })
    expect(JSON.parse(body.toString())).toMatchObject({
      brokerDatas: [{ brokerAddrs: { 0: '127.0.0.1:10911' }, brokerName: 'robust-0' }],
      queueDatas: [{ brokerName: 'robust-0', perm: 6, readQueueNums: 2, writeQueueNums: 2 }],
    })
  })

  test('of topics that there are not are not made up', async () => {
    const { code } = await bench.ask(client, REQUEST.routeOfTopic, { topic: 'none' })
    expect(code).toBe(RESPONSE.topicNotExist)
    const retries = await bench.ask(client, REQUEST.routeOfTopic, { topic: '%RETRY%new' })
    expect(retries.code).toBe(0)
  })
})

describe('a request', () => {
  test('of an unknown kind is answered, and one that is none ends the connection', async () => {
    expect((await bench.ask(client, 9_999, {})).code).toBe(RESPONSE.notSupported)
    client.stream.receive(Buffer.from([0, 0, 0, 4, 9, 0, 0, 0]))
    await settle()
    expect(client.stream.destroyed).toBe(true)
  })

  test('is sent to another broker while this one takes no clients', async () => {
    bench.refusal = 'being drained'
    const other = await bench.connect()
    const route = { topic: 'orders' }
    expect((await bench.ask(other, REQUEST.routeOfTopic, route)).code).toBe(RESPONSE.success)
    const offset = { topic: 'orders', queueId: '0' }
    const max = () => bench.ask(other, REQUEST.getMaxOffset, offset)
    expect((await max()).code).toBe(RESPONSE.serviceNotAvailable)
    bench.refusal = undefined
    expect((await max()).code).toBe(RESPONSE.serviceNotAvailable)
    await bench.logs.clock.advance(1_001)
    expect((await max()).code).toBe(RESPONSE.success)
    expect(bench.refused).toEqual([true, false])
  })

  test('needs a signature once there are users', async () => {
    bench.isOpen = false
    bench.secrets.set('key', 'secret')
    client = await bench.connect()
    const route = (fields: Readonly<Record<string, string>>) =>
      bench.ask(client, REQUEST.routeOfTopic, { topic: 'orders', ...fields })
    expect((await route({})).code).toBe(RESPONSE.noPermission)
    const signed = createHmac('sha1', 'secret').update('keyorders').digest('base64')
    expect((await route({ AccessKey: 'key', Signature: signed })).code).toBe(0)
    expect((await route({ AccessKey: 'key', Signature: 'AAAA' })).code).toBe(RESPONSE.noPermission)
  })
})
