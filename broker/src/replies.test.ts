import { createMemoryStorage } from '@robust/storage-adapters'
import { expect, test } from 'vitest'
import type { Message } from './core/message.ts'
import { MessageMappings } from './core/message-mappings.ts'
import { publishWill } from './replies.ts'
import { CoreCluster, messageTo, TestClient, wanting } from './testing/core-cluster.ts'

async function begin() {
  const cluster = new CoreCluster(createMemoryStorage(), 4)
  const { messaging, exchanges, queues } = cluster.join('a')
  await cluster.ownAll(() => 'a')
  await queues.client.create('q', {})
  const parts = { messaging, exchanges, mappings: new MessageMappings(), reply: () => false }
  return {
    messaging,
    publish: (will: Message) => publishWill(parts, will, () => false),
    figures: () => queues.client.ask('q', { kind: 'figures' }),
  }
}

test('a will that an older broker took for `$reply/q` goes to that topic, and not to the queue', async () => {
  const { messaging, publish, figures } = await begin()
  const client = new TestClient()
  const options = { session: 's', cleanStart: true, expirySeconds: 0, window: 9, will: undefined }
  const attached = await messaging.attach(options, client)
  attached.start()
  await attached.subscribe([wanting('$reply/q')])
  await publish(messageTo('$reply/q', 'gone'))
  expect(await figures()).toMatchObject({ figures: { ready: 0 } })
  expect(client.live).toEqual(['gone'])
})

test('a will for a queue is there once, though the next owner of its session publishes it again', async () => {
  const { publish, figures } = await begin()
  const will = { ...messageTo('$reply/q', 'gone'), token: 'moved:1' }
  await publish(will)
  await publish(will)
  expect(await figures()).toMatchObject({ figures: { ready: 1 } })
})
