/** A browser shows a queue in the order in which a consumer would get it. */
import { createMemoryStorage } from '@robust/storage-adapters'
import { expect, test } from 'vitest'
import { ConsumerProbe } from '../../testing/consumer-probe.ts'
import { CoreCluster, messageTo } from '../../testing/core-cluster.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { QueueBrowser } from './browser.ts'

/** Texts that begin with `t` are transient. */
const SENT = ['t1', 's2', 't3', 't4', 's5', 's6', 't7', 's8']

async function begin() {
  const cluster = new CoreCluster(createMemoryStorage(), 1)
  const node = cluster.join('a')
  cluster.join('b')
  await cluster.own(0, 'a')
  await node.queues.client.create('q', { bindings: ['q'], policy: { transient: 'memory' } })
  for (const text of SENT) {
    const protocol = text.startsWith('t') ? 'transient' : 'stored'
    node.messaging.publish(messageTo('q', text, { protocol }), undefined)
    await settle()
  }
  const shown: string[] = []
  const browser = new QueueBrowser(
    {
      queue: 'q',
      credit: 0,
      settled: false,
      exclusive: false,
      priority: 0,
      selector: undefined,
      onMessage: ({ record }) => void shown.push(Buffer.from(record.value ?? []).toString()),
      onEnd: () => undefined,
    },
    {
      clock: cluster.clock,
      queues: node.queues.client,
      matcherOf: () => () => true,
      readable: (record) => record,
    },
  )
  const show = async (credit: number): Promise<string[]> => {
    browser.addCredit(credit)
    await settle()
    return shown.splice(0)
  }
  return { browser, cluster, node, show, shown }
}

test('transient messages have their place among stored ones, also after the queue has moved', async () => {
  const { cluster, node, show } = await begin()
  for (const text of SENT) {
    if (text === 't4') await cluster.handOver(0, 'b')
    expect(await show(1)).toEqual([text])
  }
  expect(await show(1)).toEqual([])
  const probe = await ConsumerProbe.open(node, { queue: 'q', credit: 100 })
  await settle()
  expect(probe.values).toEqual(SENT)
})

test('no message is shown twice or left out when the one that was shown last is gone', async () => {
  const { node, show } = await begin()
  expect(await show(4)).toEqual(SENT.slice(0, 4))
  const probe = await ConsumerProbe.open(node, { queue: 'q', credit: 4 })
  await settle()
  probe.consumer.settle(probe.messages.slice(2), { kind: 'accepted' })
  probe.consumer.close()
  await settle()
  expect(await show(100)).toEqual(SENT.slice(4))
})

test('a drain shows the messages also while the socket is full', async () => {
  const { browser, show } = await begin()
  browser.pause()
  expect(await show(100)).toEqual([])
  await browser.drain()
  expect(await show(0)).toEqual(SENT)
})

test('a drain that comes with its credit in a pause shows the messages', async () => {
  const { browser, show } = await begin()
  browser.pause()
  browser.addCredit(100)
  await browser.drain()
  expect(await show(0)).toEqual(SENT)
})

test('a queue that has no owner for long is not taken for deleted', async () => {
  const { cluster, show } = await begin()
  await cluster.handOver(0, 'b')
  await cluster.cut('a', 'b')
  expect(await show(100)).toEqual([])
  await cluster.clock.advance(60_000)
  await cluster.cut('a', 'b', false)
  await cluster.clock.advance(5_000)
  expect(await show(0)).toEqual(SENT)
})

test('a browser with credit shows what comes later', async () => {
  const { cluster, node, show, shown } = await begin()
  await show(100)
  node.messaging.publish(messageTo('q', 'later', { protocol: 'stored' }), undefined)
  await cluster.clock.advance(2_000)
  expect(shown).toEqual(['later'])
})
