import { expect, test } from 'vitest'
import { AmqpBench, frameOf } from '../../testing/amqp-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { BEGUN_BYTES_MAX } from './limits.ts'
import { FrameType } from './packets.ts'

test('a connection whose channels begin bodies and finish none is ended, and no other', async () => {
  const size = 256 * 1024
  const most = BEGUN_BYTES_MAX / size
  const bench = new AmqpBench()
  const [client, other] = [await bench.client(), await bench.client()]
  const header = Buffer.alloc(14)
  header.writeUInt16BE(60)
  header.writeUInt32BE(size, 8)
  const begin = (channel: number): void => {
    client.send(channel, 'channel.open')
    client.send(channel, 'basic.publish')
    client.raw(frameOf(FrameType.header, channel, header))
    client.raw(frameOf(FrameType.body, channel, Buffer.of(1)))
  }
  for (let more = 0; more < most; more++) begin(2 + more)
  await settle()
  expect(client.take('connection.close')).toEqual([])
  begin(2 + most)
  await settle()
  expect(client.take('connection.close')).toMatchObject([{ replyCode: 506 }])
  expect((await other.ask(1, 'queue.declare', { queue: 'q' }))?.name).toBe('queue.declare-ok')
  expect(bench.errors).toEqual([])
})
