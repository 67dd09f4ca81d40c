// The messages of a group stay in order when some come back, their consumer goes, or their queue moves.

import { createMemoryStorage } from '@robust/storage-adapters'
import { beforeEach, expect, test } from 'vitest'
import { ConsumerProbe, sendTo } from '../../testing/consumer-probe.ts'
import { CoreCluster, type CoreNode } from '../../testing/core-cluster.ts'
import { HEADER } from './headers.ts'

const queue = 'q'
const FAILED = { kind: 'released', failed: true } as const

let cluster: CoreCluster
let far: CoreNode
let next: CoreNode
/** Has `1` and `2`, and no credit for `3`. */
let first: ConsumerProbe
let other: ConsumerProbe

const pass = () => cluster.clock.advance(100)

beforeEach(async () => {
  cluster = new CoreCluster(createMemoryStorage(), 1)
  far = cluster.join('far')
  next = cluster.join('next')
  cluster.join('owner')
  await cluster.ownAll(() => 'owner')
  await far.queues.client.create(queue, { policy: { stickyGroups: true, deliveriesMax: 2 } })
  first = await ConsumerProbe.open(far, { queue, credit: 2 })
  const group = { [HEADER.group]: 'g' }
  await sendTo(next, queue, ['1', group], ['2', group], ['3', group])
  await pass()
  other = await ConsumerProbe.open(next, { queue, credit: 10 })
  await pass()
})

test('messages that come back go ahead of those that waited for their consumer', async () => {
  first.consumer.settle(first.messages, FAILED)
  first.consumer.addCredit(10)
  await pass()
  expect([first.values, other.values]).toEqual([['1', '2', '1', '2', '3'], []])
})

test('one that has failed too often does not come again', async () => {
  for (let times = 0; times < 2; times++) {
    first.consumer.settle(first.messages.slice(-1), FAILED)
    first.consumer.addCredit(1)
    await pass()
  }
  expect(first.values).toEqual(['1', '2', '2', '3'])
})

test('a group waits for the messages that a cancelled consumer still has', async () => {
  await first.consumer.cancel()
  await sendTo(next, queue, 'of no group')
  await pass()
  first.consumer.settle(first.messages, FAILED)
  await pass()
  expect(other.values).toEqual(['of no group', '1', '2', '3'])
})

test('a group does not wait for what a cancelled consumer has of another group', async () => {
  await sendTo(next, queue, ['h1', { [HEADER.group]: 'h' }])
  await pass()
  other.consumer.settle(other.messages, { kind: 'accepted' })
  await sendTo(next, queue, ['k1', { [HEADER.group]: 'k' }])
  await pass()
  await other.consumer.cancel()
  const third = await ConsumerProbe.open(next, { queue, credit: 10 })
  await sendTo(next, queue, ['k2', { [HEADER.group]: 'k' }], ['h2', { [HEADER.group]: 'h' }])
  await pass()
  expect([other.values, third.values]).toEqual([['h1', 'k1'], ['h2']])
})

test('a group goes on at once when its consumer is cancelled without a message', async () => {
  first.consumer.settle(first.messages, { kind: 'accepted' })
  await pass()
  await first.consumer.cancel()
  await pass()
  expect(other.values).toEqual(['3'])
})

test('a group stays with its consumer when the queue moves, though another one comes first', async () => {
  await cluster.cut('far', 'next')
  await cluster.handOver(0, 'next')
  await pass()
  await cluster.cut('far', 'next', false)
  first.consumer.addCredit(1)
  await cluster.clock.advance(1_000)
  expect([first.values, other.values]).toEqual([['1', '2', '3'], []])
})
