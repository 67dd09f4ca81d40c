// Places where two features meet, over real logs in virtual time: limits and dead letters, batches and delays, and so on.

import { beforeEach, expect, test, vi } from 'vitest'
import { batchOf } from '../../testing/log-fixtures.ts'
import { RocketMqBench, type RocketMqClient } from '../../testing/rocketmq-fixtures.ts'
import { joinProperties, readStored, SYS_FLAG } from './codec/stored-message.ts'
import { bury } from './dead-letters.ts'
import { encodePosition, markOf } from './names.ts'
import { REQUEST, RESPONSE } from './packets.ts'

let bench: RocketMqBench
let client: RocketMqClient

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('orders', 2)
  client = await bench.connect()
})

async function ask(...request: Parameters<RocketMqClient['send']>) {
  const opaque = client.send(...request)
  for (let i = 0; i < 8; i++) await bench.logs.commit()
  return client.answerTo(opaque)
}

async function bodiesIn(topic: string, queueId = '0'): Promise<string[]> {
  const fields = { consumerGroup: 'r', topic, queueId, queueOffset: '0' }
  const answer = await ask(REQUEST.pullMessage, fields)
  return readStored(answer?.body ?? Buffer.alloc(0)).map(({ body }) => Buffer.from(body).toString())
}

test('a dead letter that its topic would refuse is kept as a retry is, and holds up no other', async () => {
  bench.topic('%DLQ%g')
  const large = Buffer.alloc(2 * 1024 * 1024)
  const rest = { flag: 0, sysFlag: 0, bornMs: 1, bornHost: Buffer.alloc(8), reconsumeTimes: 0 }
  const bodies = [Buffer.from('a'), large, Buffer.from('b')]
  const letters = bodies.map((body) => ({ ...rest, properties: [], body }))
  const buried = bury(bench.services, 'g', letters).catch((error: unknown) => error)
  for (let i = 0; i < 8; i++) await bench.logs.commit()
  expect(await buried).toBeUndefined()
  expect(await bodiesIn('%DLQ%g')).toEqual(['a', 'b'])
  expect(
    bench.later.map(({ place, record, dueAtMs }) => [
      place.topic.name,
      record.value?.length,
      dueAtMs,
    ]),
  ).toEqual([['%DLQ%g', large.length, bench.logs.clock.wallMs()]])
})

test('producers are not asked about a message whose topic was deleted', async () => {
  await ask(REQUEST.heartBeat, {}, { clientID: 'c', producerDataSet: [{ groupName: 'p' }] })
  bench.topic('stays')
  const half = { sysFlag: String(SYS_FLAG.prepared), properties: joinProperties([['PGROUP', 'p']]) }
  for (const topic of ['orders', 'stays']) {
    await ask(REQUEST.sendMessage, { ...half, topic }, Buffer.from('half'))
  }
  await ask(REQUEST.deleteTopicInBroker, { topic: 'orders' })
  bench.topic('orders', 2)
  bench.services.halves.start()
  await bench.logs.clock.advance(8_000)
  for (let i = 0; i < 8; i++) await bench.logs.commit()
  bench.services.halves.stop()
  const checks = client.received.filter(({ code }) => code === REQUEST.checkTransaction)
  expect(checks.map(({ fields }) => fields['topic'])).toEqual(['stays'])
})

function sendBatch(all: readonly Readonly<Record<string, string>>[]) {
  const parts = all.map((given, at) => {
    const properties = Buffer.from(joinProperties(Object.entries(given)))
    const bytes = Buffer.concat([Buffer.alloc(23), properties])
    bytes.writeInt32BE(bytes.length, 0)
    bytes.writeInt32BE(1, 16)
    bytes.write(String(at), 20)
    bytes.writeUInt16BE(properties.length, 21)
    return bytes
  })
  const fields = { topic: 'orders', queueId: '0', batch: 'true' }
  return ask(REQUEST.sendMessage, fields, Buffer.concat(parts))
}

test('a batch with a message for later is refused, and not stored in part', async () => {
  expect((await sendBatch([{ TIMER_DELAY_MS: '500' }, {}]))?.code).toBe(RESPONSE.messageIllegal)
  expect((await sendBatch([{}, { DELAY: '1' }]))?.code).toBe(RESPONSE.messageIllegal)
  expect((await sendBatch([{ TIMER_DELIVER_MS: '-1' }, { DELAY: '0' }]))?.code).toBe(0)
  expect(bench.later).toEqual([])
  expect(await bodiesIn('orders')).toEqual(['0', '1'])
})

test('a broker that is drained serves the producers that have no other one until their next route', async () => {
  bench.refusal = 'being drained'
  const late = await bench.connect()
  const fields = { producerGroup: 'p', topic: 'orders', queueId: '0' }
  const sent = (properties = '') =>
    bench.ask(late, REQUEST.sendMessage, { ...fields, properties }, Buffer.from('one'))
  // A broker that is only overloaded stays in the routes, so its clients would never go.
  expect((await sent()).code).toBe(RESPONSE.serviceNotAvailable)
  bench.nodes = [{ node: 'b2', host: '0.0.0.0', port: 11_011 }]
  const { code, fields: told } = await sent(joinProperties([['TIMER_DELAY_SEC', '60']]))
  expect(code).toBe(RESPONSE.success)
  const recall = { topic: 'orders', recallHandle: told['recallHandle'] ?? '' }
  expect((await bench.ask(late, REQUEST.recallMessage, recall)).code).toBe(RESPONSE.success)
  expect((await bench.ask(late, REQUEST.getMaxOffset, fields)).code).toBe(
    RESPONSE.serviceNotAvailable,
  )
  // The drain is taken back, and the routes know of it before the admission does.
  bench.nodes = [{ node: 'b1', host: '0.0.0.0', port: 10_911 }]
  expect((await sent()).code).toBe(RESPONSE.success)
})

test('a batch of lite topics that are in several queues is refused', async () => {
  vi.spyOn(bench.services.members, 'firstFor').mockImplementation((lite) => Number(lite))
  const [zero, one] = [{ __LITE_TOPIC: '0' }, { __LITE_TOPIC: '1' }]
  expect((await sendBatch([zero, one]))?.code).toBe(RESPONSE.messageIllegal)
  expect((await sendBatch([{}, one]))?.code).toBe(0)
  expect(await bodiesIn('orders', '1')).toEqual(['0', '1'])
})

test('a topic for lite topics gets no more queues, which would hide their messages', async () => {
  const update = async (queues: string, attributes = '') => {
    const fields = { topic: 'orders', readQueueNums: queues, writeQueueNums: queues, attributes }
    return (await ask(REQUEST.createTopic, fields))?.code
  }
  expect(await update('4', '+message.type=LITE')).toBe(0)
  expect(await update('4', '+message.type=LITE')).toBe(0)
  expect(await update('8')).toBe(RESPONSE.invalidParameter)
  expect(bench.services.topics.get('orders')?.partitions).toBe(4)
})

test('a tool is not told that a topic is closed to writers or to readers', async () => {
  const codes = []
  for (const perm of ['2', '4', '6', '7']) {
    codes.push((await ask(REQUEST.createTopic, { topic: 'orders', perm }))?.code)
  }
  expect(codes).toEqual([RESPONSE.notSupported, RESPONSE.notSupported, 0, 0])
})

test('a reset of one queue moves that queue only, to the offset that is named', async () => {
  const queues = ['0', '1'].map((queueId) => ({ topic: 'orders', queueId }))
  for (const queue of [...queues, ...queues])
    await ask(REQUEST.sendMessage, queue, Buffer.from('m'))
  const reset = async (more: Readonly<Record<string, string>>) => {
    const fields = { group: 'g', topic: 'orders', timestamp: '-1', ...more }
    const told: unknown[] = [(await ask(REQUEST.resetOffset, fields))?.code]
    for (const queue of queues) {
      const answer = await ask(REQUEST.queryConsumerOffset, { ...queue, consumerGroup: 'g' })
      told.push(answer?.fields['offset'])
    }
    return told
  }
  expect(await reset({ queueId: '1', offset: '1' })).toEqual([0, '0', '1'])
  expect(await reset({ queueId: '1', offset: '3' })).toEqual([RESPONSE.invalidParameter, '0', '1'])
  expect(await reset({ queueId: '2' })).toEqual([RESPONSE.invalidParameter, '0', '1'])
  expect(await reset({ queueId: '1', offset: '-1' })).toEqual([0, '0', '2'])
  expect(await reset({ queueId: '-1' })).toEqual([0, '2', '2'])
})

test("the last record of a Kafka producer's transaction is found by its id, and the marker is not", async () => {
  const log = await bench.logs.log(`topic/${bench.services.topics.get('orders')?.id}/0`)
  const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0, transactional: true }
  await bench.logs.append(log, batchOf(['=last'], producer))
  const marker = { commit: true, sequence: undefined, coordinatorEpoch: 0 }
  const marked = log.mark({ producerId: 7, epoch: 0, ...marker })
  await bench.logs.commit()
  await marked
  await ask(REQUEST.sendMessage, { topic: 'orders', queueId: '0' }, Buffer.from('next'))
  const view = async (offset: number) => {
    const { high, low } = encodePosition({ mark: markOf('orders'), partition: 0, offset })
    const fields = { offset: String((BigInt(high) << 32n) | BigInt(low)) }
    return (await ask(REQUEST.viewMessage, fields))?.code
  }
  expect([await view(0), await view(1)]).toEqual([RESPONSE.success, RESPONSE.systemError])
})

test.each(['color', 'address', 'group', 'key', 'sequence'])(
  'SQL92 finds the property %s',
  async (name) => {
    const properties = joinProperties([[name, 'v']])
    await ask(
      REQUEST.sendMessage,
      { topic: 'orders', queueId: '0', properties },
      Buffer.from('hit'),
    )
    await ask(REQUEST.sendMessage, { topic: 'orders', queueId: '0' }, Buffer.from('miss'))
    const filter = { expressionType: 'SQL92', subscription: `${name} = 'v'`, sysFlag: '4' }
    const fields = {
      consumerGroup: 'r',
      topic: 'orders',
      queueId: '0',
      queueOffset: '0',
      ...filter,
    }
    const answer = await ask(REQUEST.pullMessage, fields)
    expect(readStored(answer?.body ?? Buffer.alloc(0))).toHaveLength(1)
  },
)

test("a group's name cannot reach into the keys of another", async () => {
  const fields = { consumerGroup: 'v\0x', topic: 'orders', queueId: '0', commitOffset: '1' }
  expect((await ask(REQUEST.updateConsumerOffset, fields))?.code).toBe(RESPONSE.invalidParameter)
})
