// Messages that were leased for a consumer and do not reach it, over real logs in virtual time.

import { beforeEach, expect, test, vi } from 'vitest'
import { BrokerError } from '../../core/errors.ts'
import type { Topic } from '../../core/topics/topic-logs.ts'
import { batchOf } from '../../testing/log-fixtures.ts'
import { RocketMqBench } from '../../testing/rocketmq-fixtures.ts'
import { receive, stillWanted, type Wanted } from './receive.ts'

let bench: RocketMqBench

beforeEach(async () => {
  bench = await new RocketMqBench().start()
  bench.topic('orders', 3)
  const ownerOf = (_: Topic, partition: number) => ({ node: `b${partition}`, epoch: 1 })
  vi.spyOn(bench.services.topics, 'owner').mockImplementation(ownerOf)
})

function wanted(more: Partial<Wanted>): Wanted {
  return {
    group: 'g',
    topic: bench.topics.get('default', 'orders') as Topic,
    partition: undefined,
    messagesMax: 32,
    lockMs: 60_000,
    waitMs: 0,
    filter: undefined,
    host: '7f00000100002a9f',
    lease: bench.services.newLease(),
    keeper: undefined,
    gone: new AbortController().signal,
    ...more,
  }
}

async function after<T>(work: Promise<T>): Promise<T> {
  for (let i = 0; i < 8; i++) await bench.logs.commit()
  return work
}

/** All queues get the records in one commit. */
async function write(...records: string[]): Promise<void> {
  const logs = await Promise.all([0, 1, 2].map((at) => bench.logs.log(`topic/1/${at}`)))
  for (const log of logs) log.appendBatch(batchOf(records), () => undefined)
  await bench.logs.commit()
}

/** How often each message that is left has been given, this time included. */
async function countsOfRest(): Promise<number[]> {
  const found = await after(receive(bench.services, wanted({})))
  return found.length === 0 ? [] : [...found.map(({ count }) => count), ...(await countsOfRest())]
}

test('a consumer gets no more than it asks for when several owners answer at once', async () => {
  const waiting = receive(bench.services, wanted({ messagesMax: 1, waitMs: 9_000 }))
  await after(Promise.resolve())
  await write('a=1')
  expect(await after(waiting)).toHaveLength(1)
  expect(await countsOfRest()).toEqual([1, 1])
})

test('no try is counted for a message whose consumer has gone before the answer', async () => {
  await write('a=1')
  const asked = wanted({})
  const leased = await after(receive(bench.services, asked))
  const gone = { ...asked, clientId: 'c', gone: AbortSignal.abort() }
  expect(stillWanted(bench.services, gone, leased)).toEqual([])
  await after(Promise.resolve())
  expect(await countsOfRest()).toEqual([1, 1, 1])
})

test('an owner of the version before frees what reaches nobody, and the answer does not wait for that', async () => {
  const { calls } = bench.services
  const ask = calls.ask.bind(calls)
  let refuse = (): void => undefined
  const refused = new Promise<never>((_, reject) => {
    refuse = () => reject(new BrokerError('UNAVAILABLE', 'this broker is an older one'))
  })
  vi.spyOn(calls, 'ask').mockImplementation((shard, call, how) =>
    call[0] === 'withdraw' ? refused : ask(shard, call, how),
  )
  await write('a=1')
  const asked = wanted({})
  const leased = await after(receive(bench.services, asked))
  const gone = { ...asked, clientId: 'c', gone: AbortSignal.abort() }
  expect(stillWanted(bench.services, gone, leased)).toEqual([])
  refuse()
  await after(Promise.resolve())
  expect((await countsOfRest()).toSorted()).toEqual([1, 1, 2])
})

test.each([
  { owners: 2, groups: ['g'] },
  { owners: 1, groups: ['g', 'h'] },
])('every queue is read while the others have a backlog: %o', async ({ owners, groups }) => {
  bench.topic('busy', 4)
  const topic = bench.topics.get('default', 'busy') as Topic
  const ownerOf = (_: Topic, partition: number) => ({ node: `b${partition % owners}`, epoch: 1 })
  vi.spyOn(bench.services.topics, 'owner').mockImplementation(ownerOf)
  for (const at of [0, 1, 2, 3]) {
    const log = await bench.logs.log(`topic/${topic.id}/${at}`)
    await bench.logs.append(log, batchOf(Array(16).fill('=x')))
  }
  const read = new Set<string>()
  for (let round = 0; round < 16; round++) {
    for (const group of groups) {
      const [one] = await after(receive(bench.services, wanted({ topic, group, messagesMax: 1 })))
      read.add(`${group} ${one?.partition}`)
    }
  }
  expect(read.size).toBe(4 * groups.length)
})
