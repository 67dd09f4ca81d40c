// The single active consumer of a queue, and an exclusive one, keep their place when the way to the queue changes.

import { beforeEach, describe, expect, test, vi } from 'vitest'
import { ConsumerProbe, sendTo } from '../../testing/consumer-probe.ts'
import type { CoreCluster, CoreNode } from '../../testing/core-cluster.ts'
import { movingShard } from '../../testing/moving-shard.ts'
import { settle } from '../../testing/virtual-clock.ts'

const queue = 'q'

let cluster: CoreCluster
let far: CoreNode
let next: CoreNode

beforeEach(async () => {
  ;({ cluster, far, next } = await movingShard())
})

/** The next owner hears of the other consumers first. */
async function killOwner(): Promise<void> {
  await cluster.cut('far', 'next')
  await cluster.kill('owner')
  await cluster.own(0, 'next')
  await cluster.clock.advance(1_000)
}

async function link(): Promise<void> {
  await cluster.cut('far', 'next', false)
  await cluster.clock.advance(100)
}

describe.each([{}, { dispatch: 'sticky' }] as const)('the single active consumer %o', (policy) => {
  let active: ConsumerProbe
  let standby: ConsumerProbe

  beforeEach(async () => {
    await far.queues.client.create(queue, { policy: { singleConsumer: true, ...policy } })
    active = await ConsumerProbe.open(far, { queue, credit: 10 })
    standby = await ConsumerProbe.open(next, { queue, credit: 10 })
    await sendTo(next, queue, '1')
    await settle()
  })

  test('keeps its place and its messages when the owner dies', async () => {
    await killOwner()
    await sendTo(next, queue, '2')
    await link()
    await cluster.clock.advance(60_000)
    await sendTo(next, queue, '3')
    await settle()
    expect([active.values, standby.values]).toEqual([['1', '2', '3'], []])
  })

  test('keeps its place when its stream to the owner breaks', async () => {
    await cluster.cut('far', 'owner')
    await cluster.cut('far', 'owner', false)
    await cluster.clock.advance(3_000)
    await sendTo(next, queue, '2')
    await settle()
    expect([active.values, standby.values]).toEqual([['1', '2'], []])
  })

  test('is not waited for when its broker is gone', async () => {
    await killOwner()
    await cluster.kill('far')
    expect(standby.values).toEqual(['1'])
  })

  test('is not waited for when it has closed', async () => {
    await killOwner()
    active.consumer.close()
    await link()
    expect(standby.values).toEqual(['1'])
  })

  test('is not waited for without an end', async () => {
    await killOwner()
    await cluster.clock.advance(10_000)
    expect(standby.values).toEqual(['1'])
  })
})

describe('an exclusive consumer', () => {
  let exclusive: ConsumerProbe

  beforeEach(async () => {
    await far.queues.client.create(queue, {})
    exclusive = await ConsumerProbe.open(far, { queue, credit: 10, exclusive: true })
  })

  test('keeps others out when the owner dies', async () => {
    await killOwner()
    await expect(ConsumerProbe.open(next, { queue })).rejects.toMatchObject({ code: 'REFUSED' })
    await link()
    await sendTo(next, queue, '1')
    await settle()
    expect([exclusive.values, exclusive.end]).toEqual([['1'], undefined])
  })

  test('keeps nobody out after it was cancelled', async () => {
    await exclusive.consumer.cancel()
    const other = await ConsumerProbe.open(next, { queue, credit: 1 })
    await killOwner()
    await sendTo(next, queue, '1')
    await settle()
    expect([other.values, other.end]).toEqual([['1'], undefined])
  })
})

test.each([
  ['in-use', 'stays'],
  ['done', 'has gone'],
])(
  'a new owner answers a deletion if unused with %s when the consumer %s',
  async (outcome, what) => {
    await far.queues.client.create(queue, {})
    // The owner dies before it has stored anything of the queue.
    vi.spyOn(cluster.storage, 'commit').mockReturnValueOnce(new Promise(() => undefined))
    const { consumer } = await ConsumerProbe.open(far, { queue })
    await killOwner()
    if (what !== 'stays') consumer.close()
    const reply = next.queues.client.ask(queue, { kind: 'retire', ifEmpty: false, ifUnused: true })
    await settle()
    await link()
    await cluster.clock.advance(5_000)
    expect(await reply).toMatchObject({ outcome })
  },
)

test('a message counts as given out after two owners have died, and its consumer', async () => {
  await far.queues.client.create(queue, {})
  await sendTo(next, queue, '1')
  await ConsumerProbe.open(far, { queue, credit: 1 })
  await settle()
  await cluster.kill('owner')
  await cluster.own(0, 'far')
  await cluster.clock.advance(1_000)
  await cluster.kill('far')
  await cluster.own(0, 'next')
  const other = await ConsumerProbe.open(next, { queue, credit: 1 })
  await settle()
  expect(other.messages).toMatchObject([{ deliveries: 2 }])
})

test('a queue is in use while its consumer is attached again over a new stream', async () => {
  const { storage, clock } = cluster
  await far.queues.client.create(queue, {})
  await ConsumerProbe.open(far, { queue, credit: 1 })
  await cluster.cut('far', 'owner')
  await sendTo(next, queue, '1')
  await settle()
  const commit = storage.commit.bind(storage)
  vi.spyOn(storage, 'commit').mockImplementation(async (...given) => {
    await new Promise<void>((resolve) => clock.after(10, resolve))
    return commit(...given)
  })
  await cluster.cut('far', 'owner', false)
  const reply = next.queues.client.ask(queue, { kind: 'retire', ifEmpty: false, ifUnused: true })
  expect(await reply).toMatchObject({ outcome: 'in-use' })
})
