// Records that no producer of RocketMQ could have written, and answers that its clients could not take.

import { encodeRecordBatch, type NewRecord } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test } from 'vitest'
import { gzipped } from '../../testing/log-fixtures.ts'
import { RocketMqBench } from '../../testing/rocketmq-fixtures.ts'
import { parseProperties, readStored, type StoredMessage } from './codec/stored-message.ts'
import { Filters } from './filters.ts'
import { COMMAND_BYTES_MAX } from './limits.ts'
import { toStored } from './mapping.ts'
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
async function ask(code: number, more: Record<string, string> = {}) {
  const client = await bench.connect()
  const fields = { consumerGroup: 'g', topic: 'orders', invisibleTime: '60000', ...more }
  const opaque = client.send(code, fields)
  for (let i = 0; i < 8; i++) await bench.logs.commit()
  const answer = client.answerTo(opaque)
  if (answer === undefined) throw new Error('there is no answer')
  return { fields: answer.fields, messages: readStored(answer.body) }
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
    expect(await pulled()).toEqual([0, 2])
    expect((await popped()).map(({ queueOffset }) => queueOffset)).toEqual([0, 2])
    const letters = bench.later.map(({ place, record }) => [place.topic.name, record.value?.length])
    expect(letters).toEqual([['%DLQ%g', COMMAND_BYTES_MAX]])
  })
})

test('a pop makes up no messages for a batch that cannot be opened', async () => {
  const large = [recordOf(9 * MIB), recordOf(9 * MIB)]
  const plain = encodeRecordBatch(large, { baseOffset: 0, leaderEpoch: 0 })
  await bench.logs.append(await bench.logs.log('topic/1/0'), gzipped(plain))
  await write([recordOf(1)])
  expect((await popped()).map(({ queueOffset }) => queueOffset)).toEqual([2])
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
