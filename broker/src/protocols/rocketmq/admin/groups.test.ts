// A tool deletes a group at every broker while its members run on, over real logs in virtual time.

import { expect, test } from 'vitest'
import { batchOf } from '../../../testing/log-fixtures.ts'
import { RocketMqBench } from '../../../testing/rocketmq-fixtures.ts'
import { readStored } from '../codec/stored-message.ts'
import { REQUEST } from '../packets.ts'

test.each([
  ['by one command begins anew once', false, [1, 1, 0, 0]],
  ['by a command each begins anew each time', true, [1, 1, 1, 1]],
])('a group that is deleted at every broker %s', async (_, isApart, expected) => {
  const bench = await new RocketMqBench().start()
  bench.topic('orders')
  await bench.logs.append(await bench.logs.log('topic/1/0'), batchOf(['a=1']))
  const names = { topic: 'orders', consumerGroup: 'g', groupName: 'g', invisibleTime: '60000' }
  const ask = async (code: number, port?: number) => {
    const client = await bench.connect(port, isApart ? { count: 0 } : undefined)
    const opaque = client.send(code, names)
    for (let i = 0; i < 8; i++) await bench.logs.commit()
    return client.answerTo(opaque)
  }
  const pop = async () => readStored((await ask(REQUEST.popMessage))?.body ?? Buffer.alloc(0))
  const counts = [(await pop()).length]
  for (const port of [10_911, 11_011, 11_111]) {
    expect((await ask(REQUEST.deleteGroup, port))?.code).toBe(0)
    counts.push((await pop()).length)
  }
  expect(counts).toEqual(expected)
})
