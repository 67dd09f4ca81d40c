// Clients of both versions of AMQP whose queue gets another owner, which hears of them late.

import { beforeEach, describe, expect, test } from 'vitest'
import { AmqpBench } from './testing/amqp-fixtures.ts'
import { Amqp10Bench } from './testing/amqp10-fixtures.ts'
import { ConsumerProbe, sendTo } from './testing/consumer-probe.ts'
import type { CoreCluster, CoreNode } from './testing/core-cluster.ts'
import { movingShard } from './testing/moving-shard.ts'

const queue = 'q'

let cluster: CoreCluster
let far: CoreNode
let next: CoreNode

beforeEach(async () => {
  ;({ cluster, far, next } = await movingShard())
  await far.queues.client.create(queue, {})
  await sendTo(far, queue, '1', '2')
})

function coreOf({ queues }: CoreNode) {
  return { clock: cluster.clock, queues: queues.client, consuming: queues.consuming }
}

/** Moves the queue, and runs `first` before the next owner hears of the client. */
async function move<T>(first: () => Promise<T>): Promise<T> {
  await cluster.cut('far', 'next')
  await cluster.handOver(0, 'next')
  const result = await first()
  await cluster.cut('far', 'next', false)
  await cluster.clock.advance(100)
  return result
}

describe('a consumer that the next owner refuses for an exclusive one', () => {
  const exclusive = () => ConsumerProbe.open(next, { queue, credit: 9, exclusive: true })

  test('still settles its messages in AMQP 0-9-1, and gives the rest back with its channel', async () => {
    const client = await new AmqpBench(coreOf(far)).client()
    await client.ask(1, 'basic.consume', { queue })
    const other = await move(exclusive)
    expect(client.take('basic.cancel')).toHaveLength(1)
    client.send(1, 'basic.ack', { deliveryTag: 1 })
    client.send(1, 'channel.close')
    await cluster.clock.advance(60_000)
    expect(other.values).toEqual(['2'])
  })

  test('gives its messages back with its link in AMQP 1.0', async () => {
    const client = await new Amqp10Bench(undefined, coreOf(far)).client()
    await client.receiver(0, { address: { type: 'string', value: queue } })
    const other = await move(exclusive)
    expect(client.take('detach')).toMatchObject([{ error: { condition: 'amqp:resource-locked' } }])
    expect(other.values).toEqual(['1', '2'])
  })
})
