import { createMemoryStorage } from '@robust/storage-adapters'
import { expect, test, vi } from 'vitest'
import { CoreCluster, messageTo, TestClient, wanting } from '../../testing/core-cluster.ts'
import { COMMIT_OPERATIONS_MAX } from '../limits.ts'

test.each([1, 3])(
  'a session is deleted as a whole when the last commit of its owner has room for %i writes',
  async (room) => {
    const cluster = new CoreCluster(createMemoryStorage(), 1)
    const [a, b] = [cluster.join('a'), cluster.join('b')]
    await cluster.own(0, 'b')
    const options = { session: 's', expirySeconds: 60, window: 9, will: undefined }
    const receive = async (text: string) => {
      const client = new TestClient()
      const attached = await a.messaging.attach({ ...options, cleanStart: false }, client)
      client.acknowledge = (offset) => attached.acknowledge(offset)
      attached.start()
      if (!attached.present) await attached.subscribe([wanting('t')])
      await a.messaging.publishAndWait(messageTo('t', text))
      await cluster.clock.advance(100)
      await attached.detach({ publishWill: false, expirySeconds: undefined })
      return client.inbox
    }
    expect(await receive('first')).toEqual(['first'])

    const { writer } = b.hosted.get(0)!
    const dropLog = writer.dropLog.bind(writer)
    vi.spyOn(writer, 'dropLog').mockImplementationOnce((log) => {
      for (let i = room; i < COMMIT_OPERATIONS_MAX; i++) writer.delete('other')
      writer.onCommit(() => writer.abandon())
      dropLog(log)
    })
    b.messaging.attach({ ...options, cleanStart: true }, new TestClient()).catch(() => undefined)
    await cluster.clock.advance(1)
    expect(writer.lost).toBe(true)
    await cluster.kill('b')
    await cluster.own(0, 'a')
    expect(await receive('second')).toEqual(['second'])
  },
)
