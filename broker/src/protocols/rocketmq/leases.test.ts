// Messages under a lease, and messages of transactions, over real logs in virtual time.
// Long, and one idea: every case needs the same shard, which can change its owner.

import { getEventListeners } from 'node:events'
import { encodeRecordBatch } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { HEADER } from '../../core/queues/headers.ts'
import type { OwnedShard } from '../../core/shard-services.ts'
import { ReadAhead } from '../../core/shares/read-ahead.ts'
import { batchOf, recordOf } from '../../testing/log-fixtures.ts'
import { RocketMqBench } from '../../testing/rocketmq-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { shardOfGroup } from './call.ts'
import { joinProperties, readOne, SYS_FLAG } from './codec/stored-message.ts'
import { decodeReceipt, encodeReceipt } from './grpc/receipts.ts'
import { POPPED_MAX, PULL_BYTES } from './limits.ts'
import type { MessageContent, Properties } from './mapping.ts'
import { REQUEST } from './packets.ts'
import { type Published, publish } from './publish.ts'
import { type Received, receive, type Wanted } from './receive.ts'
import type { PopAsked } from './shards/pops.ts'

const LOCK_MS = 10_000

let bench: RocketMqBench

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('orders', 2)
})

function topicOf(name: string) {
  const topic = bench.topics.get('default', name)
  if (topic === undefined) throw new Error(`no topic ${name}`)
  return topic
}

async function send(body: string, partition = 0, more: Partial<MessageContent> = {}) {
  const content = {
    flag: 0,
    sysFlag: 0,
    bornMs: 1,
    bornHost: Buffer.alloc(8),
    reconsumeTimes: 0,
    properties: [] as Properties,
    body: Buffer.from(body),
    ...more,
  }
  const told = new Promise<Published | Error>((resolve) => {
    const publishing = { topic: topicOf('orders'), partition, contents: [content] }
    publish(bench.services, publishing, resolve)
  })
  await bench.logs.commit()
  await bench.logs.commit()
  return told
}

type Taking = Partial<Wanted> & { readonly name?: string }

function begin(lease: string, { name = 'orders', ...more }: Taking = {}) {
  return receive(bench.services, {
    group: 'g',
    topic: topicOf(name),
    partition: undefined,
    messagesMax: 32,
    lockMs: LOCK_MS,
    waitMs: 0,
    filter: undefined,
    host: '7f00000100002a9f',
    lease,
    keeper: undefined,
    gone: new AbortController().signal,
    ...more,
  })
}

async function take(lease: string, more: Taking = {}): Promise<readonly Received[]> {
  const taken = begin(lease, more)
  for (let i = 0; i < 4; i++) await bench.logs.commit()
  return taken
}

function bodies(received: readonly Received[]): string[] {
  return received.map(({ bytes }) => Buffer.from(readOne(bytes).body).toString()).sort()
}

async function ack(
  { partition, offset }: Received,
  lease: string,
  verdict: 'accept' | 'reject' = 'accept',
) {
  const topic = topicOf('orders')
  const asked = { group: 'g', topic: topic.id, partition, offset, lease, verdict }
  const shard = bench.services.topics.shardOf(topic, partition)
  const told = bench.services.calls.ask(shard, ['settle', asked])
  for (let i = 0; i < 4; i++) await bench.logs.commit()
  return (await told).isDone
}

/** The group does more messages than it may have at once, one after the other. */
async function doMany(): Promise<void> {
  const topic = topicOf('orders')
  const log = await bench.logs.log(`topic/${topic.id}/0`)
  const headers = [[HEADER.group, Buffer.from('many')] as const]
  const record = { ...recordOf('=x'), headers }
  const records = Array.from({ length: POPPED_MAX }, () => record)
  await bench.logs.append(log, encodeRecordBatch(records, { baseOffset: 0, leaderEpoch: 0 }))
  // A filter that wants none of them spares as many acknowledgements.
  await take('many', { messagesMax: 500, filter: { type: 'tags', source: 'none' } })
}

describe('a lease', () => {
  test('keeps no message waiting, however many are done behind it', async () => {
    await send('slow')
    await take('one')
    await doMany()
    await send('next')
    expect(bodies(await take('two'))).toEqual(['next'])
  })

  test('of a message that was compacted away since holds up nothing', async () => {
    await send('a')
    await take('one')
    await bench.logs.clock.advance(LOCK_MS + 1)
    await send('b')
    await bench.own()
    const log = await bench.logs.log(`topic/${topicOf('orders').id}/0`)
    const read = log.read.bind(log)
    vi.spyOn(log, 'read').mockImplementation((from, how) => read(Math.max(1, from), how))
    const [received] = (await take('two')) as [Received]
    await ack(received, 'two')
    const place = { group: 'g', topic: topicOf('orders').id, partition: 0 }
    expect(await bench.services.calls.ask(0, ['progress', place])).toMatchObject({ start: 2 })
  })

  test('goes with its group, unless the offsets are to stay', async () => {
    const client = await bench.connect()
    const deleted = async (cleanOffset: string) => {
      client.send(REQUEST.deleteGroup, { groupName: 'g', cleanOffset })
      for (let i = 0; i < 8; i++) await bench.logs.commit()
    }
    await send('done')
    await send('leased', 1)
    const received = await take('one')
    await ack(received.find(({ partition }) => partition === 0) as Received, 'one')
    await deleted('false')
    expect(await take('two')).toEqual([])
    for (const lease of ['three', 'four']) {
      await deleted('true')
      expect(bodies(await take(lease))).toEqual(['done', 'leased'])
    }
  })

  test('is given to one of the members that begin at the same moment', async () => {
    await send('a')
    const taken = await Promise.all([take('one'), take('two'), take('three')])
    expect(bodies(taken.flat())).toEqual(['a'])
  })

  test('goes on where the one before ended, also behind what was read ahead', async () => {
    const next = async (lease: string) => bodies(await take(lease, { messagesMax: 2 })).join('')
    for (const body of 'abcde') await send(body)
    expect([await next('one'), await next('two')]).toEqual(['ab', 'cd'])
    await send('f')
    expect(await next('three')).toBe('ef')
    await bench.logs.clock.advance(LOCK_MS + 1)
    expect(await next('four')).toBe('ab')
  })

  test('shows properties that are named like members of every object', async () => {
    const properties = [
      ['constructor', 'c'],
      ['__proto__', 'p'],
    ] as const
    await send('a', 0, { properties })
    const [received] = await take('one')
    expect(String(readOne(received!.bytes).properties)).toContain(joinProperties(properties))
  })

  test('hides a message from others until it ends, or the message is acknowledged', async () => {
    await send('a')
    await send('b', 1)
    const received = await take('one')
    expect(bodies(received)).toEqual(['a', 'b'])
    expect(await take('two')).toEqual([])
    const [first, second] = received as [Received, Received]
    expect(await ack(first, 'one')).toBe(true)
    await bench.logs.clock.advance(LOCK_MS + 1)
    const again = await take('three')
    expect(again).toMatchObject([{ offset: second.offset, count: 2 }])
    expect(readOne(again[0]!.bytes).reconsumeTimes).toBe(1)
    expect(await ack(second, 'one')).toBe(false)
    expect(await ack(second, 'three')).toBe(true)
    expect(await ack(second, 'three')).toBe(true)
  })

  test('that has ended may still be acknowledged while nobody else has the message', async () => {
    await send('a')
    const [received] = (await take('one')) as [Received]
    await bench.logs.clock.advance(LOCK_MS + 1)
    expect(await ack(received, 'one')).toBe(true)
    expect(await take('two')).toEqual([])
  })

  test('outlives the owner of the queue', async () => {
    await send('a')
    const [received] = (await take('one')) as [Received]
    await bench.own()
    expect(await take('two')).toEqual([])
    expect(await ack(received, 'one')).toBe(true)
    await bench.logs.clock.advance(LOCK_MS + 1)
    expect(await take('two')).toEqual([])
  })

  test('leaves no timer at an owner that has given up the shard', async () => {
    await send('a')
    await take('one', { lockMs: 3_600_000 })
    expect(bench.logs.clock.longestWaitMs).toBeGreaterThan(3_000_000)
    bench.logs.writer.abandon()
    expect(bench.logs.clock.longestWaitMs).toBeLessThan(3_000_000)
  })

  test('ends with its topic, and leaves nothing in storage', async () => {
    await send('a')
    await take('one')
    const log = `topic/${topicOf('orders').id}/0`
    bench.topics.remove('default', 'orders')
    bench.logs.deleted.add(log)
    await Promise.all([bench.logs.shard.drop(log), bench.logs.commit()])
    const put = vi.spyOn(bench.logs.writer, 'put')
    await bench.logs.clock.advance(LOCK_MS + 1)
    expect(put.mock.calls.filter(([key]) => key.includes('share'))).toEqual([])
  })

  test('lasts while its client is connected to the broker that gave it', async () => {
    const client = { clientId: 'c', remote: '', version: 0, producers: [], consumers: [] }
    const channel = { groupChanged: () => undefined, checkTransaction: () => undefined }
    bench.services.clients.beat(client, channel)
    await send('a')
    await take('one', { keeper: bench.services.clients.keeperOf('c') })
    await bench.logs.clock.advance(10 * LOCK_MS)
    await bench.own()
    expect(await take('two')).toEqual([])
    bench.services.clients.closed(channel)
    await bench.logs.clock.advance(5_001)
    expect(bodies(await take('three'))).toEqual(['a'])
  })

  test.each(['says so', 'stays silent'])(
    'of a client elsewhere lasts at an owner that has just started, until its broker %s',
    async (how) => {
      await send('a')
      await take('one', { keeper: `${bench.logs.clock.wallMs()} b2 c` })
      await bench.start()
      bench.services.clients.start()
      await bench.logs.clock.advance(5_001)
      expect(await take('two')).toEqual([])
      if (how === 'says so') bench.hear({ node: 'b2', kind: 'all', clients: [], gone: [] })
      await bench.logs.clock.advance(how === 'says so' ? 5_001 : 60_000)
      expect(bodies(await take('three'))).toEqual(['a'])
    },
  )

  test('may be rejected again while its dead letter is not written yet', async () => {
    await send('bad')
    const [received] = (await take('one')) as [Received]
    vi.spyOn(bench.services.topics, 'create').mockRejectedValueOnce(new Error('not now'))
    for (let time = 0; time < 2; time++) expect(await ack(received, 'one', 'reject')).toBe(true)
    await bench.logs.clock.advance(1_001)
    expect(await take('two')).toEqual([])
    expect(bodies(await take('x', { name: '%DLQ%g', group: 'others' }))).toEqual(['bad'])
  })

  test('that is rejected while the owner goes is a dead letter, though its group never returns', async () => {
    await send('bad')
    const [received] = (await take('one')) as [Received]
    vi.spyOn(bench.services.topics, 'create').mockImplementationOnce(async () => {
      await bench.logs.commit()
      await bench.own()
      throw new Error('the owner is gone')
    })
    expect(await ack(received, 'one', 'reject')).toBe(true)
    expect(bodies(await take('x', { name: '%DLQ%g', group: 'others' }))).toEqual(['bad'])
  })

  test('that is the last one makes a dead letter', async () => {
    await send('bad')
    const [received] = (await take('one')) as [Received]
    expect(await ack(received, 'one', 'reject')).toBe(true)
    for (let i = 0; i < 4; i++) await bench.logs.commit()
    expect(await take('two')).toEqual([])
    expect(bodies(await take('x', { name: '%DLQ%g', group: 'others' }))).toEqual(['bad'])
  })
})

describe('a dead letter', () => {
  const letters = async () => bodies(await take('x', { name: '%DLQ%g', group: 'others' }))

  /** Storage keeps the next batch, and its owner does not live to hear of it. */
  function dieAfterAppend(): void {
    const { storage, writer } = bench.logs
    const appended = vi.spyOn(writer, 'appendBatch')
    const commit = storage.commit.bind(storage)
    const committing = vi.spyOn(storage, 'commit').mockImplementation(async (...given) => {
      if (appended.mock.calls.length === 0) return commit(...given)
      committing.mockRestore()
      return commit(...given).finally(() => bench.own())
    })
  }

  test('is there once if the owner dies as soon as it is stored', async () => {
    await send('bad')
    const [received] = (await take('one')) as [Received]
    dieAfterAppend()
    const rejected = ack(received, 'one', 'reject')
    await bench.logs.commit()
    await bench.logs.clock.advance(1_000)
    expect(await rejected).toBe(true)
    expect(await letters()).toEqual(['bad'])
  })

  test('of a consumer that pulls is confirmed then, so that it does not send another', async () => {
    const client = await bench.connect()
    dieAfterAppend()
    const last = { topic: '%RETRY%g', reconsumeTimes: '17' }
    const opaque = client.send(REQUEST.sendMessage, last, Buffer.from('bad'))
    await bench.logs.commit()
    await bench.logs.clock.advance(1_000)
    expect([client.answerTo(opaque)?.code, await letters()]).toEqual([0, ['bad']])
  })

  test('of an undecided transaction is there once then, too', async () => {
    await send('half', 0, { sysFlag: SYS_FLAG.prepared, properties: [['PGROUP', 'p']] })
    dieAfterAppend()
    bench.services.halves.start()
    for (let check = 0; check < 18; check++) await bench.logs.clock.advance(32_000)
    bench.services.halves.stop()
    expect(bodies(await take('x', { name: 'TRANS_CHECK_MAX_TIME_TOPIC' }))).toEqual(['half'])
  })

  test('is written for a message that has the offset of one that storage has lost', async () => {
    let kept: readonly Uint8Array[] = []
    for (const body of ['lost', 'newer']) {
      // The queue and its group are set back to the same moment, and the dead letters are not.
      bench = await new RocketMqBench().start()
      for (const name of ['orders', '%DLQ%g']) bench.topic(name)
      const log = () => bench.logs.log(`topic/${topicOf('%DLQ%g').id}/0`)
      await take('none')
      await bench.logs.append(await log(), ...kept)
      await bench.own()
      await bench.logs.clock.advance(kept.length)
      await send(body)
      await ack((await take('one'))[0] as Received, 'one', 'reject')
      kept = (await (await log()).read(0, { bytesMax: PULL_BYTES })).batches
    }
    expect(await letters()).toEqual(['lost', 'newer'])
  })

  test.each(['rewind', 'unshare'] as const)('is written anew after %s', async (call) => {
    await send('bad')
    const place = { group: 'g', topic: topicOf('orders').id, partition: 0, offset: 0 }
    for (const lease of ['one', 'two']) {
      const [received] = (await take(lease)) as [Received]
      await ack(received, lease, 'reject')
      await bench.logs.clock.advance(1)
      await Promise.all([bench.services.calls.ask(0, [call, place]), bench.logs.commit()])
      await bench.own()
    }
    expect(await letters()).toEqual(['bad', 'bad'])
  })
})

describe('an ordered group', () => {
  beforeEach(async () => {
    const settings = { name: 'g', isOrdered: true, retriesMax: 2, isEnabled: true }
    const shard = shardOfGroup(bench.services, 'g')
    const told = bench.services.calls.ask(shard, ['configure', { group: 'g', settings }])
    await bench.logs.commit()
    await told
  })

  const sendOf = (group: string, body: string) =>
    send(body, 0, { properties: [['__SHARDINGKEY', group]] })

  test('lets other message groups go on, however many are done behind one that waits', async () => {
    await sendOf('a', 'a1')
    await take('one')
    await sendOf('a', 'a2')
    await doMany()
    await bench.own()
    await sendOf('b', 'b1')
    expect(bodies(await take('two'))).toEqual(['b1'])
  })

  test('has its number of retries also at an owner that nobody has popped at', async () => {
    await sendOf('a', 'a1')
    for (const lease of ['0', '1']) {
      await take(lease)
      await bench.logs.clock.advance(LOCK_MS + 1)
    }
    expect(await take('2')).toMatchObject([{ count: 3 }])
    await bench.start()
    const place = { group: 'g', topic: topicOf('orders').id, partition: 0, offset: 0 }
    const told = bench.services.calls.ask(0, ['extend', { ...place, lease: '2', lockMs: 1_000 }])
    await bench.logs.commit()
    await told
    await bench.logs.clock.advance(1_001)
    expect(await take('3')).toEqual([])
  })

  test('waits for a message of a message group, and for no other group', async () => {
    await sendOf('a', 'a1')
    const [first] = (await take('one')) as [Received]
    await sendOf('a', 'a2')
    await sendOf('b', 'b1')
    await send('of no group')
    expect(bodies(await take('two'))).toEqual(['b1', 'of no group'])
    await send('neither')
    expect(await take('three')).toEqual([])
    expect(await ack(first, 'one')).toBe(true)
    expect(bodies(await take('four'))).toEqual(['a2'])
  })

  test('has the order also from the next owner', async () => {
    await sendOf('a', 'a1')
    const [first] = (await take('one')) as [Received]
    await sendOf('a', 'a2')
    await sendOf('b', 'b1')
    await bench.own()
    expect(bodies(await take('two'))).toEqual(['b1'])
    expect(await ack(first, 'one')).toBe(true)
    expect(bodies(await take('three'))).toEqual(['a2'])
  })

  test('is not given again what it made a dead letter just before the owner died', async () => {
    await sendOf('a', 'a1')
    await sendOf('a', 'a2')
    const [first, second] = (await take('one')) as [Received, Received]
    vi.spyOn(bench.services.topics, 'create').mockRejectedValue(new Error('not now'))
    expect([await ack(first, 'one', 'reject'), await ack(second, 'one')]).toEqual([true, true])
    await bench.start()
    expect(bodies(await take('two'))).toEqual([])
    expect(bodies(await take('x', { name: '%DLQ%g', group: 'others' }))).toEqual(['a1'])
  })

  test('goes on at the next owner when everything is done', async () => {
    await sendOf('a', 'a1')
    const [first] = (await take('one')) as [Received]
    expect(await ack(first, 'one')).toBe(true)
    await bench.own()
    expect(await take('two')).toEqual([])
    await sendOf('a', 'a2')
    expect(bodies(await take('three'))).toEqual(['a2'])
  })

  test('is given nothing before it is stored who has it', async () => {
    await sendOf('a', 'a1')
    await take('before', { group: 'others' })
    let isGiven = false
    const stored = vi.spyOn(bench.logs.storage, 'commit').mockReturnValue(new Promise(() => {}))
    void begin('one').then(() => {
      isGiven = true
    })
    await settle()
    expect(stored).toHaveBeenCalled()
    expect(isGiven).toBe(false)
    stored.mockRestore()
  })

  test('tries a message again before those behind it, which do not fail with it', async () => {
    await sendOf('a', 'a1')
    await sendOf('a', 'a2')
    expect(bodies(await take('0'))).toEqual(['a1', 'a2'])
    for (const lease of ['1', '2']) {
      await bench.logs.clock.advance(LOCK_MS + 1)
      expect(bodies(await take(lease))).toEqual(['a1'])
      expect(await take('other')).toEqual([])
    }
    await bench.logs.clock.advance(LOCK_MS + 1)
    for (let i = 0; i < 4; i++) await bench.logs.commit()
    expect(await take('3')).toMatchObject([{ offset: 1, count: 2 }])
    expect(bodies(await take('x', { name: '%DLQ%g', group: 'others' }))).toEqual(['a1'])
  })

  test('is given the same by the same name, as after an answer that was lost', async () => {
    await sendOf('a', 'a1')
    expect(await take('one')).toMatchObject([{ offset: 0, count: 1 }])
    expect(await take('one')).toMatchObject([{ offset: 0, count: 1 }])
  })

  test('hears at once that the next message may go', async () => {
    await sendOf('a', 'a1')
    const [first] = (await take('one')) as [Received]
    await sendOf('a', 'a2')
    const waiting = take('two', { waitMs: 20_000 })
    await settle()
    const startedMs = bench.logs.clock.nowMs()
    expect(await ack(first, 'one')).toBe(true)
    expect(bodies(await waiting)).toEqual(['a2'])
    expect(bench.logs.clock.nowMs()).toBe(startedMs)
  })
})

test('records before those of an aborted transaction are given, and markers to nobody', async () => {
  await send('before')
  const log = await bench.logs.log(`topic/${topicOf('orders').id}/0`)
  const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0, transactional: true }
  await bench.logs.append(log, batchOf(['=aborted'], producer))
  const marker = { commit: false, sequence: undefined, coordinatorEpoch: 0 }
  const marked = log.mark({ producerId: 7, epoch: 0, ...marker })
  await bench.logs.commit()
  expect(await marked).toBe(true)
  await send('after')
  const received = await take('one')
  expect(bodies(received)).toEqual(['after', 'before'])
  for (const each of received) await ack(each, 'one')
  const topic = topicOf('orders')
  const place = { group: 'g', topic: topic.id, partition: 0 }
  const shard = bench.services.topics.shardOf(topic, 0)
  expect(await bench.services.calls.ask(shard, ['progress', place])).toMatchObject({ start: 4 })
})

test('a new group gets what was sent since its first pop, also of a queue that it reaches later', async () => {
  for (const body of ['deleted', 'old']) await send(body, 1)
  const log = await bench.logs.log(`topic/${topicOf('orders').id}/1`)
  log.deleteBefore(1)
  await bench.logs.clock.advance(1_000)
  await take('one', { partition: 0 })
  await send('new', 1)
  await bench.logs.clock.advance(1_000)
  expect(bodies(await take('two'))).toEqual(['new'])
})

test.each(['one owner', 'two owners'])(
  'a poll that waits at %s ends soon when one of its queues has moved',
  async (how) => {
    const { topics } = bench.services
    if (how === 'two owners')
      vi.spyOn(topics, 'owner').mockImplementation((_, at) => ({ node: `b${at}`, epoch: 1 }))
    const heard = vi.fn()
    void begin('one', { waitMs: 20_000 }).then(heard)
    await bench.logs.commit()
    await bench.logs.clock.advance(5_000)
    expect(heard).not.toHaveBeenCalled()
    const log = await topics.serve(topicOf('orders'), 1)
    log?.stop()
    await settle()
    await bench.logs.clock.advance(5_000)
    expect(heard).toHaveBeenCalledWith([])
  },
)

test('priorities are received from the highest on, also those that come again', async () => {
  bench.topic('urgent', 3)
  await bench.services.topics.alter('urgent', (now) => {
    return { ...now, config: { 'message.type': 'PRIORITY' } }
  })
  const client = await bench.connect()
  for (const priority of ['1', '0', '7']) {
    const properties = joinProperties([['_SYS_MSG_PRIORITY_', priority]])
    const fields = { producerGroup: 'p', topic: 'urgent', queueId: '0', properties }
    const sent = bench.ask(client, REQUEST.sendMessage, fields, Buffer.from(priority))
    expect(await sent).toMatchObject({ code: 0 })
  }
  const one = { name: 'urgent', messagesMax: 1 }
  expect(bodies(await take('a', one))).toEqual(['7'])
  expect(bodies(await take('b', one))).toEqual(['1'])
  await bench.logs.clock.advance(LOCK_MS + 1)
  const again = await take('c', { name: 'urgent' })
  expect(again.map(({ bytes }) => String(Buffer.from(readOne(bytes).body)))).toEqual([
    '7',
    '1',
    '0',
  ])
})

describe('a message of a transaction', () => {
  const half = { sysFlag: SYS_FLAG.prepared, properties: [['PGROUP', 'p']] as Properties }

  async function decide(told: Published | Error, isCommitted: boolean): Promise<boolean> {
    if (told instanceof Error || told.half === undefined) throw new Error('no half message')
    const { partition: shard, offset: id } = told.half
    const decided = bench.services.calls.ask(shard, ['decide', { id, isCommitted }])
    for (let i = 0; i < 4; i++) await bench.logs.commit()
    return (await decided).isDone
  }

  test('is seen when it is committed, also at the next owner, and once', async () => {
    const told = await send('a', 0, half)
    const other = await send('b', 0, half)
    expect(await take('one')).toEqual([])
    await bench.own()
    expect(await decide(told, true)).toBe(true)
    expect(await decide(told, true)).toBe(false)
    expect(await decide(other, false)).toBe(true)
    expect(bodies(await take('two'))).toEqual(['a'])
  })

  test('is there once if its shard is lost and comes back while it is committed', async () => {
    const told = await send('a', 0, half)
    const at = bench.services.shards.allOwned()[0] as OwnedShard
    const get = at.get
    vi.spyOn(at, 'get').mockImplementationOnce(async (key) => {
      await bench.own()
      return get(key)
    })
    expect(await decide(told, true)).toBe(true)
    expect(bodies(await take('one'))).toEqual(['a'])
  })

  test.each(['same', 'next'])('waits once if its broker asks the %s owner again', async (owner) => {
    const { calls, shards } = bench.services
    const ask = calls.ask.bind(calls)
    vi.spyOn(calls, 'ask').mockImplementationOnce(async (...given) => {
      await ask(...given)
      if (owner === 'next') await bench.own()
      return ask(...given)
    })
    const [told, twin] = [await send('a', 0, half), await send('a', 0, half)]
    expect([await decide(told, true), await decide(twin, true)]).toEqual([true, true])
    expect(await shards.allOwned()[0]?.list('half\0')).toHaveLength(0)
  })

  test('is not brought back by a check that meets its end', async () => {
    const { services, logs } = bench
    const told = await send('a', 0, half)
    const at = services.shards.allOwned()[0] as OwnedShard
    const get = at.get
    vi.spyOn(at, 'get').mockImplementationOnce(async (key) => {
      const stored = await get(key)
      await decide(told, true)
      return stored
    })
    services.halves.start()
    await logs.clock.advance(8_000)
    for (let i = 0; i < 12; i++) await logs.commit()
    services.halves.stop()
    expect(await decide(told, true)).toBe(false)
    expect(bodies(await take('one'))).toEqual(['a'])
  })

  test('keeps its id at a next owner whose clock leads to the same one', async () => {
    const first = await send('a', 0, half)
    await bench.start()
    const second = await send('b', 0, half)
    expect([await decide(first, true), await decide(second, true)]).toEqual([true, true])
    expect(bodies(await take('one'))).toEqual(['a', 'b'])
  })

  test('is not decided by the repeated end of one that the owner before had', async () => {
    const first = await send('a', 0, half)
    await decide(first, false)
    await bench.start()
    const second = await send('b', 0, half)
    expect([await decide(first, false), await decide(second, true)]).toEqual([false, true])
    expect(bodies(await take('one'))).toEqual(['b'])
  })

  test('has its producers asked while they say nothing', async () => {
    const { services, logs } = bench
    const checks: number[] = []
    const channel = {
      groupChanged: () => undefined,
      checkTransaction: ({ checks: count }: { readonly checks: number }) => void checks.push(count),
    }
    const client = { clientId: 'c', remote: '', version: 0, producers: ['p'], consumers: [] }
    services.clients.beat(client, channel, () => true)
    services.halves.start()
    await send('a', 0, half)
    await logs.clock.advance(5_000)
    expect(checks).toEqual([])
    await logs.clock.advance(35_000)
    await settle()
    expect(checks).toEqual([1, 2])
    services.halves.stop()
  })
})

describe('a poll that waits', () => {
  /** No time passes, so a poll that nobody has woken is still waiting. */
  async function outcomeOf(poll: Promise<readonly Received[]>) {
    const outcome = poll.then((received) => received.length)
    for (let i = 0; i < 8; i++) await bench.logs.commit()
    return Promise.race([outcome, Promise.resolve('waiting')])
  }

  test('does not stay with an owner that went while the group was loaded', async () => {
    await take('other', { group: 'other' })
    const { storage } = bench.logs
    const get = storage.get.bind(storage)
    const reading = vi.spyOn(storage, 'get').mockImplementation(async (shard, key) => {
      if (key.endsWith('rocketmq/g')) {
        reading.mockRestore()
        await bench.own()
      }
      return get(shard, key)
    })
    const poll = begin('one', { partition: 0, waitMs: 20_000 })
    expect(await outcomeOf(poll)).toBe('waiting')
    await send('a')
    expect(await outcomeOf(poll)).toBe(1)
  })

  test.each(['accept', 'reject'] as const)(
    'at the limit of leases hears of the room after %s',
    async (verdict) => {
      const log = await bench.logs.log(`topic/${topicOf('orders').id}/0`)
      await bench.logs.append(log, batchOf(Array.from({ length: POPPED_MAX }, () => '=x')))
      const [first] = (await take('all', { messagesMax: POPPED_MAX })) as [Received]
      await send('next')
      const poll = begin('one', { waitMs: 20_000 })
      expect(await outcomeOf(poll)).toBe('waiting')
      await ack(first, 'all', verdict)
      expect(await outcomeOf(poll)).toBe(1)
    },
  )

  test('gets of a backlog, however often others take what it has just read', async () => {
    const leases = [...'abcdefgh']
    for (const lease of leases) await send(lease.repeat(PULL_BYTES))
    const polls = leases.map((lease) => begin(lease, { partition: 0, waitMs: 20_000 }))
    expect(await Promise.all(polls.map(outcomeOf))).toEqual(leases.map(() => 1))
  })
})

describe('a read that fails', () => {
  async function failReads(partition: number) {
    const served = await bench.services.topics.serve(topicOf('orders'), partition)
    return vi.spyOn(served!, 'read').mockRejectedValue(new Error('storage is down'))
  }

  async function ask(name: 'pop' | 'pull', more: Partial<PopAsked> = {}) {
    const { signal } = new AbortController()
    const place = { topic: topicOf('orders').id, partition: 0, partitions: [0, 1], offset: 0 }
    const lease = { group: 'g', lease: 'l', lockMs: LOCK_MS, keeper: undefined, retriesMax: 16 }
    const how = { messagesMax: 9, waitMs: 0, filter: undefined, host: '7f00000100002a9f' }
    const asked = { ...place, ...lease, ...how, isOrdered: false, ...more }
    const told = bench.services.calls.ask(0, [name, asked], { signal }).catch(() => 'failed')
    for (let i = 0; i < 4; i++) await bench.logs.commit()
    return { told: await told, watchers: getEventListeners(signal, 'abort').length }
  }

  test.each(['pop', 'pull'] as const)('leaves no watcher of a %s', async (name) => {
    await send('a')
    await failReads(0)
    expect(await ask(name)).toEqual({ told: 'failed', watchers: 0 })
  })

  test('does not keep back what is leased in another queue', async () => {
    await send('a', 0)
    await send('b', 1)
    await failReads(1)
    expect((await ask('pop')).told).toMatchObject({ popped: [{ partition: 0, count: 1 }] })
  })

  test('costs messages in order no try', async () => {
    await send('a')
    await send('b')
    vi.spyOn(ReadAhead.prototype, 'read').mockRejectedValueOnce(new Error('storage is down'))
    expect((await ask('pop', { isOrdered: true })).told).toBe('failed')
    expect(await take('two', { isOrdered: true })).toMatchObject([{ count: 1 }, { count: 1 }])
  })
})

test('messages stay free when the lease of the broker lapses while they are read', async () => {
  await send('a')
  vi.spyOn(ReadAhead.prototype, 'read').mockImplementationOnce(async (served) => {
    bench.logs.isMember = () => false
    return (await served.read(0, { bytesMax: PULL_BYTES })).batches
  })
  expect(await take('one', { partition: 0 })).toEqual([])
  bench.logs.isMember = () => true
  expect(await take('two')).toMatchObject([{ count: 1 }])
})

test('receipt handles are read as they were written, and nothing else is one', () => {
  const receipt = {
    topic: '17',
    partition: 3,
    offset: 2 ** 40,
    lease: '1798133994475-77',
    lite: '',
  }
  expect(decodeReceipt(encodeReceipt(receipt))).toEqual(receipt)
  for (const text of ['', 'x', Buffer.from('17/3/x/y').toString('base64url')]) {
    expect(decodeReceipt(text)).toBeUndefined()
  }
})
