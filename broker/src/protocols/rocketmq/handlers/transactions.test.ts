// Only a writer of its topic may end a transaction. These tests run over real logs in virtual time.

import { expect, test, vi } from 'vitest'
import { COMMIT_OPERATIONS_MAX } from '../../../core/limits.ts'
import type { Access } from '../../../security/access.ts'
import { RocketMqBench, type RocketMqClient } from '../../../testing/rocketmq-fixtures.ts'
import type { Fields } from '../codec/remoting-command.ts'
import { joinProperties, parseProperties, readStored, SYS_FLAG } from '../codec/stored-message.ts'
import { PROPERTY, REQUEST, RESPONSE } from '../packets.ts'

const [COMMIT, ROLLBACK] = ['8', '12']

test.each([{}, { topic: 'orders' }])('only a writer of its topic ends one: %o', async (named) => {
  const bench = await new RocketMqBench().start()
  const writerOf = (topic: string): Promise<RocketMqClient> => {
    bench.topic(topic)
    bench.access = { mayPublish: (name: string) => name === topic } as unknown as Access
    return bench.connect()
  }
  const ask = async (client: RocketMqClient, code: number, fields: Fields) => {
    const opaque = client.send(code, fields, Buffer.from('half'))
    for (let i = 0; i < 8; i++) await bench.logs.commit()
    return client.answerTo(opaque)
  }
  const producer = await writerOf('orders')
  const properties = joinProperties([[PROPERTY.producerGroup, 'p']])
  const half = { topic: 'orders', queueId: '0', sysFlag: String(SYS_FLAG.prepared), properties }
  const sent = await ask(producer, REQUEST.sendMessage, half)
  const commitLogOffset = BigInt(`0x${sent?.fields['msgId']?.slice(-16)}`).toString()
  const end = async (client: RocketMqClient, fields: Fields) =>
    (await ask(client, REQUEST.endTransaction, { commitLogOffset, ...fields }))?.code

  const stranger = await writerOf('other')
  expect(await end(stranger, { commitOrRollback: ROLLBACK })).toBe(RESPONSE.noPermission)
  const ownTopic = { commitOrRollback: ROLLBACK, topic: 'other' }
  expect(await end(stranger, ownTopic)).toBe(RESPONSE.noPermission)
  bench.access = { mayPublish: (name: string) => name === 'orders' } as unknown as Access
  expect(await end(producer, { commitOrRollback: COMMIT, ...named })).toBe(RESPONSE.success)
})

async function prepared() {
  const bench = await new RocketMqBench().start()
  bench.topic('orders')
  const client = await bench.connect()
  const ask = async (code: number, fields: Fields) => {
    const opaque = client.send(code, fields, Buffer.from('half'))
    for (let i = 0; i < 8; i++) await bench.logs.commit()
    return client.answerTo(opaque)
  }
  const queue = { topic: 'orders', queueId: '0' }
  const properties = joinProperties([[PROPERTY.producerGroup, 'p']])
  const half = { ...queue, sysFlag: String(SYS_FLAG.prepared), properties }
  const sent = await ask(REQUEST.sendMessage, half)
  const commitLogOffset = BigInt(`0x${sent?.fields['msgId']?.slice(-16)}`).toString()
  return {
    bench,
    ask,
    commit: async () =>
      (await ask(REQUEST.endTransaction, { commitLogOffset, commitOrRollback: COMMIT }))?.code,
    end: async () => (await ask(REQUEST.getMaxOffset, queue))?.fields['offset'],
  }
}

test.each([{ batchBytesMax: 2 }, { compact: true }])(
  'an acknowledged one is committed although its topic has got %o since',
  async (change) => {
    const { bench, commit, end } = await prepared()
    bench.logs.policy = { ...bench.logs.policy, ...change }
    expect(await commit()).toBe(RESPONSE.success)
    expect(await end()).toBe('1')
  },
)

test('the commit of one whose topic was deleted says so', async () => {
  const { bench, commit } = await prepared()
  bench.topics.remove('default', 'orders')
  expect(await commit()).toBe(RESPONSE.topicNotExist)
})

test.each([0, COMMIT_OPERATIONS_MAX - 1])(
  'one is committed once although its owner dies as soon as the message is stored, behind %i other writes',
  async (others) => {
    const { bench, commit, end } = await prepared()
    const { storage, writer } = bench.logs
    const appendBatch = writer.appendBatch.bind(writer)
    vi.spyOn(writer, 'appendBatch').mockImplementationOnce((...given) => {
      for (let i = 0; i < others; i++) writer.delete('other')
      return appendBatch(...given)
    })
    const real = storage.commit.bind(storage)
    vi.spyOn(storage, 'commit').mockImplementationOnce((...given) =>
      real(...given).finally(() => writer.abandon()),
    )
    await commit()
    await bench.own()
    await commit()
    expect(await end()).toBe('1')
  },
)

test('one that its producer commits is kept for as long as storage is full', async () => {
  const { bench, commit, end } = await prepared()
  const { logs, services } = bench
  logs.level = 1
  services.halves.start()
  for (let check = 0; check < 20; check++) {
    await logs.clock.advance(32_000)
    expect(await commit()).not.toBe(RESPONSE.success)
  }
  logs.level = 0
  await logs.clock.advance(32_000)
  await commit()
  services.halves.stop()
  expect(await end()).toBe('1')
})

test.each([0, 1])(
  'one that nobody decides is kept for the operator, though storage is %i full for a while',
  async (level) => {
    const { bench, ask, end } = await prepared()
    const { logs, services } = bench
    logs.level = level
    services.halves.start()
    for (let check = 0; check < 22; check++) {
      if (check === 18) logs.level = 0
      await logs.clock.advance(32_000)
    }
    services.halves.stop()
    const queue = { topic: 'TRANS_CHECK_MAX_TIME_TOPIC', queueId: '0', queueOffset: '0' }
    const pulled = await ask(REQUEST.pullMessage, { ...queue, consumerGroup: 'g' })
    const kept = readStored(pulled?.body ?? Buffer.alloc(0)).map(({ body, properties }) => [
      Buffer.from(body).toString(),
      new Map(parseProperties(Buffer.from(properties).toString())).get(PROPERTY.realTopic),
    ])
    expect([kept, await end()]).toEqual([[['half', 'orders']], '0'])
  },
)

test('producers are asked about others while one that was given up waits for its topic', async () => {
  const { bench, ask } = await prepared()
  const { logs, services } = bench
  const create = vi.spyOn(services.topics, 'create').mockReturnValue(new Promise(() => undefined))
  services.halves.start()
  for (let check = 0; check < 18; check++) await logs.clock.advance(32_000)
  expect(create).toHaveBeenCalledOnce()
  const producer = await bench.connect()
  const heartbeat = { clientID: 'p1', producerDataSet: [{ groupName: 'p' }] }
  await bench.ask(producer, REQUEST.heartBeat, {}, heartbeat)
  const properties = joinProperties([[PROPERTY.producerGroup, 'p']])
  const sysFlag = String(SYS_FLAG.prepared)
  await ask(REQUEST.sendMessage, { topic: 'orders', queueId: '0', sysFlag, properties })
  await logs.clock.advance(10_000)
  services.halves.stop()
  expect(producer.received.filter(({ code }) => code === REQUEST.checkTransaction)).toHaveLength(1)
})
