// Records that no producer of RocketMQ could have written, and answers that its clients could not take.

import { encodeRecordBatch, type NewRecord } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test } from 'vitest'
import { batchOf, gzipped, misnumbered, unopenable } from '../../testing/log-fixtures.ts'
import { RocketMqBench } from '../../testing/rocketmq-fixtures.ts'
import { parseProperties, readStored, type StoredMessage } from './codec/stored-message.ts'
import { Filters } from './filters.ts'
import { COMMAND_BYTES_MAX } from './limits.ts'
import { toStored } from './mapping.ts'
import { markOf } from './names.ts'
import { REQUEST } from './packets.ts'

const MIB = 1024 * 1024

let bench: RocketMqBench

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('orders', 2)
})

function recordOf(bytes: number, ...headers: (readonly [string, string])[]): NewRecord {
  const encoded = headers.map(([name, value]) => [name, Buffer.from(value)] as const)
  return { timestamp: 1, key: null, value: Buffer.alloc(bytes), headers: encoded }
}

/** The batch goes past the checks of producers, as it would in a topic with a higher limit. */
async function write(records: readonly NewRecord[], { partition = 0 } = {}) {
  const log = await bench.logs.log(`topic/1/${partition}`)
  const batch = encodeRecordBatch(records, { baseOffset: 0, leaderEpoch: 0 })
  await bench.logs.append(log, batch)
}

/** The client of the bench ends with an error at a command of more than 16 MiB, as Apache's do. */
async function ask(code: number, more: Record<string, string> = {}, body?: object) {
  const client = await bench.connect()
  const fields = { consumerGroup: 'g', topic: 'orders', invisibleTime: '60000', ...more }
  const opaque = client.send(code, fields, body)
  for (let i = 0; i < 8; i++) await bench.logs.commit()
  const answer = client.answerTo(opaque)
  if (answer === undefined) throw new Error('there is no answer')
  return { ...answer, messages: readStored(answer.body) }
}

async function pulled(): Promise<number[]> {
  const offsets: number[] = []
  for (let next = '0'; ; ) {
    const { fields, messages } = await ask(REQUEST.pullMessage, { queueId: '0', queueOffset: next })
    offsets.push(...messages.map(({ queueOffset }) => queueOffset))
    if (fields['nextBeginOffset'] === next) return offsets
    next = fields['nextBeginOffset'] ?? ''
  }
}

async function popped(): Promise<StoredMessage[]> {
  const all: StoredMessage[] = []
  for (;;) {
    const { messages } = await ask(REQUEST.popMessage)
    if (messages.length === 0) return all
    all.push(...messages)
  }
}

/** Offsets that the operator was told of since the last call. */
function passedOver(): number[][] {
  return bench.logs.passedOver.splice(0).map(({ first, last }) => [first, last])
}

function offsetsOf(messages: readonly StoredMessage[]): number[] {
  return messages.map(({ queueOffset }) => queueOffset)
}

describe('an answer over Remoting', () => {
  test('to a pop leaves large messages for the next one, and counts no try for them', async () => {
    await write([recordOf(9 * MIB), recordOf(9 * MIB)])
    await write([recordOf(9 * MIB)], { partition: 1 })
    expect((await popped()).map(({ reconsumeTimes }) => reconsumeTimes)).toEqual([0, 0, 0])
  })

  test('to a pull leaves a large message behind a small one for the next', async () => {
    await write([recordOf(200_000), recordOf(COMMAND_BYTES_MAX - 100_000)])
    expect(await pulled()).toEqual([0, 1])
  })

  test('passes over a message that fits none, and a pop makes a dead letter of it', async () => {
    await write([recordOf(1), recordOf(COMMAND_BYTES_MAX), recordOf(1)])
    expect([await pulled(), passedOver()]).toEqual([[0, 2], [[1, 1]]])
    expect([offsetsOf(await popped()), passedOver()]).toEqual([[0, 2], [[1, 1]]])
    const letters = bench.later.map(({ place, record }) => [place.topic.name, record.value?.length])
    expect(letters).toEqual([['%DLQ%g', COMMAND_BYTES_MAX]])
  })

  test('to a pop of lite topics makes a dead letter of such a message too, and goes on', async () => {
    bench.topic('agents', 1)
    const lite = ['__LITE_TOPIC', 'a'] as const
    const records = [recordOf(COMMAND_BYTES_MAX, lite), recordOf(1, lite)]
    const batch = encodeRecordBatch(records, { baseOffset: 0, leaderEpoch: 0 })
    await bench.logs.append(await bench.logs.log('topic/2/0'), batch)
    const names = { topic: 'agents', group: 'g', clientId: 'c' }
    const subscriptionSet = [{ ...names, action: 'PARTIAL_ADD', liteTopicSet: ['a'] }]
    await ask(REQUEST.liteSubscription, {}, { subscriptionSet })
    const { messages } = await ask(REQUEST.popLite, { ...names, maxMsgNum: '1', pollTime: '9000' })
    expect([offsetsOf(messages), passedOver()]).toEqual([[1], [[0, 0]]])
    expect(bench.later.map(({ place }) => place.topic.name)).toEqual(['%DLQ%g'])
  })

  test('to a peek shows what is behind such a message, and behind a batch that cannot be opened', async () => {
    await write([recordOf(COMMAND_BYTES_MAX)])
    await bench.logs.append(await bench.logs.log('topic/1/0'), unopenable(batchOf(['a=1'])))
    await write([recordOf(MIB)])
    expect(offsetsOf((await ask(REQUEST.peekMessage)).messages)).toEqual([2])
  })

  test('to a search by key has as many messages as fit', async () => {
    const keyed = (bytes: number) => ({ ...recordOf(bytes), key: Buffer.from('k') })
    await write([keyed(COMMAND_BYTES_MAX), keyed(9 * MIB), keyed(9 * MIB)])
    await write([keyed(9 * MIB)], { partition: 1 })
    expect(offsetsOf((await ask(REQUEST.queryMessage, { key: 'k' })).messages)).toEqual([1])
  })

  test('to a look at a message that fits none is an error', async () => {
    await write([recordOf(COMMAND_BYTES_MAX)])
    const offset = String(BigInt(markOf('orders')) << 52n)
    expect((await ask(REQUEST.viewMessage, { offset })).remark).toMatch(/larger than/)
  })
})

test('pulls and pops make up no messages for a batch that cannot be opened, and tell of it', async () => {
  const large = [recordOf(9 * MIB), recordOf(9 * MIB)]
  const plain = encodeRecordBatch(large, { baseOffset: 0, leaderEpoch: 0 })
  await bench.logs.append(await bench.logs.log('topic/1/0'), gzipped(plain))
  await write([recordOf(1)])
  expect([await pulled(), passedOver()]).toEqual([[2], [[0, 1]]])
  expect([offsetsOf(await popped()), passedOver()]).toEqual([[2], [[0, 1]]])
})

test('records of a compressed batch come once each, whatever offsets they claim', async () => {
  await bench.logs.append(await bench.logs.log('topic/1/0'), misnumbered(), misnumbered())
  const all = [0, 1, 2, 3, 4, 5]
  expect([await pulled(), offsetsOf(await popped()), passedOver()]).toEqual([all, all, []])
})

describe('the properties of a record', () => {
  function shown(record: NewRecord): Record<string, string> {
    const place = { topic: 't', partition: 0, storeHost: new Uint8Array(8) }
    const { properties } = toStored({ ...record, offset: 0 }, place)
    return Object.fromEntries(parseProperties(Buffer.from(properties).toString()))
  }

  test.each([32_760, 40_000])('keep tag, id and key behind a header of %i bytes', (bytes) => {
    const record = recordOf(
      1,
      ['a', 'x'.repeat(bytes)],
      ['z', 'z'],
      ['TAGS', 'T'],
      ['message-id', 'i'],
    )
    expect(shown({ ...record, key: Buffer.from('k') })).toMatchObject({
      TAGS: 'T',
      UNIQ_KEY: 'i',
      KEYS: 'k',
      z: 'z',
    })
  })

  test("have no receipt of another pop: Java's client drops the whole answer for a wrong one", () => {
    expect(shown(recordOf(1, ['POP_CK', 'junk']))).not.toHaveProperty('POP_CK')
  })

  test('have the tag by which it was chosen, since clients check that again', () => {
    const record = recordOf(1, ['TAGS', 'A'], ['TAGS', 'B'])
    const source = shown(record)['TAGS'] ?? ''
    const matches = new Filters(() => () => false).matcher({ type: 'tags', source })
    expect(matches({ ...record, offset: 0 })).toBe(true)
  })
})

test.each([
  ['a short host', 0, 3],
  ['no host', 0, 0],
  ['a long host', 0, 255],
  ['the flag of an IPv6 producer', 0x10, 8],
  ['the flag of an IPv6 broker', 0x20, 8],
])('a record that claims %s does not shift the fields of an answer', async (_, sysFlag, length) => {
  const own = Buffer.alloc(22 + length, 'a').fill(0, 0, 22)
  own[0] = 1
  own[8] = sysFlag
  own[21] = length
  await write([{ ...recordOf(1), headers: [['rocketmq-properties', own]] }, recordOf(2)])
  const shown = (await popped()).map(({ topic, body }) => `${topic} ${body.length}`)
  expect(shown).toEqual(['orders 1', 'orders 2'])
})
