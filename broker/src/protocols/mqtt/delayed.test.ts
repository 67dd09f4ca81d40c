import { expect, onTestFinished, test } from 'vitest'
import { MqttBench } from '../../testing/mqtt-bench.ts'

test('full storage takes no delayed message: MQTT 5 hears 0x97, and 3.1.1 waits', async () => {
  const bench = await MqttBench.start()
  onTestFinished(() => bench.stop())
  const pressure = bench.cluster.nodes.get('b0')?.pressure
  const client = await bench.connected()
  const old = await bench.connected({}, { protocolVersion: 4 })
  await client.subscribe('later', 0)
  pressure?.refused(0)
  old.publish('$delayed/1/later', 'waits', { qos: 1, messageId: 1 })
  client.publish('$delayed/1/later', 'dropped')
  client.publish('$delayed/1/later', 'refused', { qos: 1, messageId: 1 })
  expect(await client.next('puback')).toMatchObject({ reasonCode: 0x97 })
  await bench.advance(2_000)
  expect(old.inbox).toEqual([])
  pressure?.accepted(0)
  await bench.advance(2_000)
  await old.next('puback')
  expect(String((await client.next('publish')).payload)).toBe('waits')
})
