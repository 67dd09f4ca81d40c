import { createMemoryStorage } from '@robust/storage-adapters'
import { expect, test, vi } from 'vitest'
import { CoreCluster, messageTo, TestClient, wanting } from '../../testing/core-cluster.ts'
import type { Will } from './session.ts'

test.each([0, 60])(
  'a will waits for a full queue until its client is back, with a session of %i s',
  async (expirySeconds) => {
    const cluster = new CoreCluster(createMemoryStorage(), 4)
    const [a, b] = [cluster.join('a'), cluster.join('b')]
    await cluster.ownAll(() => 'b')
    const attach = async (session: string, will?: Will) => {
      const client = new TestClient()
      const options = { session, cleanStart: false, expirySeconds, window: 9, will }
      const attached = await a.messaging.attach(options, client)
      attached.start()
      return { client, attached }
    }
    const policy = { lengthMax: 1, overflow: 'reject' } as const
    await a.queues.client.create('full', { bindings: ['wills'], policy })
    await a.messaging.publishAndWait(messageTo('wills', 'first'))
    const watcher = await attach('watcher')
    await watcher.attached.subscribe([wanting('wills')])

    const { attached } = await attach('w', { message: messageTo('wills', 'gone'), delaySeconds: 0 })
    void attached.detach({ publishWill: true, expirySeconds: undefined })
    await cluster.clock.advance(5_000)
    expect(b.messaging.counts.dropped).toBe(0)

    let isBack = false
    void attach('w').then(() => {
      isBack = true
    })
    await cluster.clock.advance(2_000)
    expect([isBack, b.messaging.counts.dropped]).toEqual([true, 1])
    expect([...watcher.client.live, ...watcher.client.inbox]).toEqual(['gone'])
  },
)

test.each(['storage', 'the Placement Center'])('a will does not wait for %s', async (away) => {
  const cluster = new CoreCluster(createMemoryStorage(), 1)
  const { messaging } = cluster.join('a')
  await cluster.ownAll(() => 'a')
  const watcher = new TestClient()
  await messaging.listen({ name: 'watcher', deliver: watcher.deliver.bind(watcher) }, 'wills')
  const will = { message: messageTo('wills', 'gone'), delaySeconds: 0 }
  const options = { session: 'w', cleanStart: true, expirySeconds: 0, window: 9, will }
  const attached = await messaging.attach(options, new TestClient())
  if (away !== 'storage') cluster.stale.add('a')
  else vi.spyOn(cluster.storage, 'commit').mockReturnValue(new Promise(() => undefined))
  void attached.detach({ publishWill: true, expirySeconds: undefined })
  await cluster.clock.advance(100)
  expect(watcher.live).toEqual(['gone'])
})
