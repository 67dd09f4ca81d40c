import { expect, onTestFinished, test, vi } from 'vitest'
import { SharePartition } from '../../core/shares/share-partitions.ts'
import { RocketMqBench, type RocketMqClient } from '../../testing/rocketmq-fixtures.ts'
import { PARTIAL_POLL_MS } from './limits.ts'

const [SEND, POP] = [10, 200_050]

async function setUp() {
  const bench = await new RocketMqBench().start()
  bench.topic('t', 2)
  const { clock } = bench.logs
  const [producer, consumer] = [await bench.connect(), await bench.connect()]
  const pass = async (ms = 0): Promise<void> => {
    await clock.advance(ms)
    for (let turn = 0; turn < 100; turn++) await bench.logs.commit()
  }
  const pop = async (count: number, more: Record<string, string> = {}): Promise<void> => {
    const fields = {
      consumerGroup: 'g',
      topic: 't',
      queueId: '-1',
      maxMsgNums: '1',
      invisibleTime: '60000',
      pollTime: '20000',
      bornTime: String(clock.wallMs()),
      initMode: '0',
    }
    for (let at = 0; at < count; at++) consumer.send(POP, { ...fields, ...more })
    await pass()
  }
  const send = async (count: number): Promise<void> => {
    for (let at = 0; at < count; at++)
      producer.send(SEND, { topic: 't', queueId: '0' }, Buffer.from('x'))
    await pass()
  }
  return { bench, consumer, pass, pop, send }
}

const served = ({ received }: RocketMqClient) => received.filter(({ code }) => code === 0).length

test('a message wakes few of many pops, and many messages reach them all', async () => {
  const { consumer, pop, send } = await setUp()
  await pop(100)
  const take = vi.spyOn(SharePartition.prototype, 'take')
  onTestFinished(() => take.mockRestore())
  await send(1)
  expect(served(consumer)).toBe(1)
  expect(take.mock.calls.length).toBeLessThan(50)
  await send(99)
  expect(served(consumer)).toBe(100)
})

test('pops end in time wherever they stand, and those behind them take over', async () => {
  const { consumer, pass, pop, send } = await setUp()
  await pop(20, { pollTime: '5000' })
  await pop(20, { pollTime: '2000' })
  await pop(20)
  await pass(3_000)
  expect(consumer.received).toHaveLength(20)
  await pass(3_000)
  expect(consumer.received).toHaveLength(40)
  await send(20)
  expect(served(consumer)).toBe(20)
})

test('a pop stands behind none of another queue or group', async () => {
  const { consumer, pop, send } = await setUp()
  await pop(20, { queueId: '1' })
  await pop(20, { queueId: '0', consumerGroup: 'other' })
  await pop(1, { queueId: '0' })
  await send(1)
  expect(served(consumer)).toBe(2)
})

test('all pops of a line end soon when one of their queues has moved', async () => {
  const { bench, consumer, pass, pop, send } = await setUp()
  await pop(100)
  const { topics } = bench.services
  const serve = topics.serve.bind(topics)
  vi.spyOn(topics, 'serve').mockImplementation(async (topic, partition) =>
    partition === 1 ? undefined : serve(topic, partition),
  )
  // The bench has one shard, so a message stands in for the loss that wakes those who watch.
  await send(1)
  await pass(PARTIAL_POLL_MS)
  expect(consumer.received.length).toBe(100)
})
