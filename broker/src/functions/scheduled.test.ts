import { createMemoryStorage } from '@robust/storage-adapters'
import { describe, expect, test, vi } from 'vitest'
import { UNKEPT_BYTES_MAX } from '../core/limits.ts'
import type { QoS } from '../core/message.ts'
import { shardOf } from '../core/shard-hash.ts'
import { rangeOf } from '../core/stored.ts'
import { CoreCluster, messageTo, TestClient, wanting } from '../testing/core-cluster.ts'
import { valuesOf } from '../testing/queue-fixtures.ts'

async function subscriberAt(cluster: CoreCluster, node: string): Promise<TestClient> {
  const client = new TestClient()
  const options = { session: 's', cleanStart: true, expirySeconds: 0, window: 10, will: undefined }
  const session = await cluster.nodes.get(node)?.messaging.attach(options, client)
  session?.start()
  await session?.subscribe([wanting('t/#')])
  return client
}

describe('messages that are published at a time', () => {
  test('are published by whoever owns them then, each once, with their lives before them', async () => {
    const cluster = new CoreCluster(createMemoryStorage(), 4)
    for (const name of ['a', 'b']) cluster.join(name)
    await cluster.ownAll(() => 'a')
    const a = cluster.nodes.get('a')?.messaging
    const client = await subscriberAt(cluster, 'b')
    const now = cluster.clock.wallMs()
    for (const [at, text] of ['late', 'soon'].entries()) {
      const life = { timestampMs: now, expiresAtMs: now + 2_000 }
      await a?.schedule(messageTo(`t/${text}`, text, life), now + 60_000 - at * 50_000)
    }
    await cluster.clock.advance(9_999)
    expect(client.live).toEqual([])
    await cluster.clock.advance(1)
    expect(client.live).toEqual(['soon'])
    const shard = shardOf('schedule', 't/late', 4)
    await cluster.own(shard, 'b')
    await cluster.clock.advance(49_999)
    expect(client.live).toEqual(['soon'])
    await cluster.clock.advance(2_000)
    expect(client.live).toEqual(['soon', 'late'])
    await cluster.own(shard, 'a')
    await cluster.clock.advance(10_000)
    expect(client.live).toEqual(['soon', 'late'])
  })

  test('are cancelled only by whoever names their address, at the owner or elsewhere', async () => {
    const cluster = new CoreCluster(createMemoryStorage(), 1)
    const brokers = ['a', 'b'].map((name) => cluster.join(name).messaging)
    await cluster.ownAll(() => 'a')
    for (const messaging of brokers) {
      const handle = await messaging.schedule(messageTo('t/own', ''), cluster.clock.wallMs() + 10)
      expect(await messaging.unschedule('t/other', handle)).toBe(false)
      expect(await messaging.unschedule('t/own', handle)).toBe(true)
    }
  })

  test('are not cancelled past their time, even before this owner has begun with them', async () => {
    const cluster = new CoreCluster(createMemoryStorage(), 1)
    const { messaging } = cluster.join('a')
    await cluster.ownAll(() => 'a')
    const now = cluster.clock.wallMs()
    await messaging.schedule(messageTo('t/a', ''), now + 10)
    const handle = await messaging.schedule(messageTo('t/a', ''), now + 11)
    await cluster.clock.advance(12)
    expect(await messaging.unschedule('t/a', handle)).toBe(false)
  })

  test('go in rounds of 4 ms while they fall due without a break, and on time after one', async () => {
    const cluster = new CoreCluster(createMemoryStorage(), 4)
    cluster.join('a')
    await cluster.ownAll(() => 'a')
    const a = cluster.nodes.get('a')?.messaging
    const client = await subscriberAt(cluster, 'a')
    const now = cluster.clock.wallMs()
    // One address keeps them on one shard, and each shard has its own rounds.
    for (const dueMs of [10, 11, 12, 13, 14, 15, 16, 17, 23]) {
      await a?.schedule(messageTo('t/round', String(dueMs)), now + dueMs)
    }
    const rounds: Record<number, number[]> = {}
    for (let ms = 1; ms <= 30; ms++) {
      await cluster.clock.advance(1)
      if (client.live.length > 0) rounds[ms] = client.live.splice(0).map(Number)
    }
    expect(rounds).toEqual({ 10: [10], 14: [11, 12, 13, 14], 18: [15, 16, 17], 23: [23] })
  })
})

test.each(['a', 'b'])(
  'a message whose answer is lost waits once at the owner %s, and can be cancelled',
  async (next) => {
    const cluster = new CoreCluster(createMemoryStorage(), 1)
    const owner = cluster.join('a')
    const { messaging } = cluster.join('b')
    await cluster.ownAll(() => 'a')
    const client = await subscriberAt(cluster, 'b')
    const dueAtMs = cluster.clock.wallMs() + 5_000
    const [recalled] = ['recalled', 'twin', 'twin'].map((text) =>
      messaging.schedule(messageTo('t/a', text), dueAtMs),
    )
    await cluster.cut('a', 'b')
    if (next !== owner.name) await cluster.handOver(0, next)
    await cluster.cut('a', 'b', false)
    await cluster.clock.advance(1_000)
    expect(await messaging.unschedule('t/a', (await recalled) ?? '')).toBe(true)
    await cluster.clock.advance(5_000)
    expect(client.live).toEqual(['twin', 'twin'])
  },
)

describe('due messages for a full queue', () => {
  const TEXTS = Array.from({ length: 600 }, (_, at) => String(at))

  async function begin({ qos = 1 as QoS, hasBacklogs = true } = {}) {
    const cluster = new CoreCluster(createMemoryStorage(), 2)
    cluster.hasBacklogs = hasBacklogs
    const { messaging, queues } = cluster.join('a')
    cluster.join('b')
    const shard = shardOf('schedule', 't/a', 2)
    await cluster.ownAll((each) => (each === shard ? 'b' : 'a'))
    const { client } = queues
    const { live } = await subscriberAt(cluster, 'a')
    await client.create('full', { bindings: ['t/#'], policy: { lengthMax: 1 } })
    await client.create('roomy', { bindings: ['t/#'] })
    const send = async (texts: readonly string[]) => {
      const dueAtMs = cluster.clock.wallMs() + 10
      await Promise.all(
        texts.map((text) => messaging.schedule(messageTo('t/a', text, { qos }), dueAtMs)),
      )
      await cluster.clock.advance(10)
    }
    const widen = (lengthMax: number) => client.change('full', () => ({ policy: { lengthMax } }))
    const stored = async (name: string) => {
      await cluster.clock.advance(3_000)
      const reply = await client.ask(name, { kind: 'peek', max: 1_000, after: undefined })
      return reply.kind === 'peeked' ? valuesOf(reply.messages) : []
    }
    const left = () => cluster.storage.scan({ shard, ...rangeOf('backlog/'), limit: 1 })
    await send(TEXTS)
    return { cluster, client, shard, live, send, widen, stored, left }
  }

  test.each([0, 1] as const)('hold up nobody else, and follow in order: qos %i', async (qos) => {
    const { live, send, widen, stored, left } = await begin({ qos })
    expect(await stored('roomy')).toEqual(TEXTS)
    await widen(100)
    await send(['last'])
    expect(await stored('full')).toEqual(TEXTS.slice(0, 100))
    await widen(1_000)
    expect(await stored('full')).toEqual([...TEXTS, 'last'])
    expect(live).toEqual([...TEXTS, 'last'])
    expect(await left()).toEqual([])
  })

  test('are sent by the next owner, to that queue alone, also after a failed read', async () => {
    const { cluster, shard, live, send, widen, stored } = await begin()
    await cluster.clock.advance(1_000)
    await cluster.kill('b')
    await cluster.own(shard, 'a')
    await widen(1_000)
    await send(['last'])
    vi.spyOn(cluster.storage, 'scan').mockRejectedValueOnce(new Error('no answer'))
    expect(await stored('full')).toEqual([...TEXTS, 'last'])
    expect(live).toEqual([...TEXTS, 'last'])
  })

  test('get their turn among many queues that stay full', async () => {
    const { client, send, stored } = await begin()
    for (let at = 0; at < 70; at++) {
      await client.create(`q${at}`, { bindings: ['t/#'], policy: { lengthMax: 1 } })
    }
    await send(['one', 'two'])
    for (const name of ['q68', 'q69']) {
      await client.change(name, () => ({ policy: { lengthMax: 2 } }))
      expect(await stored(name)).toEqual(['one', 'two'])
    }
  })

  test.each(['queue', 'tenant'])('go with their %s', async (deleted) => {
    const { cluster, client, shard, left } = await begin()
    await cluster.clock.advance(1_000)
    const schedule = cluster.nodes.get('b')?.hosted.get(shard)?.schedule
    await schedule?.cancelAll(() => false)
    expect(await left()).toHaveLength(1)
    await (deleted === 'queue' ? client.delete('full') : schedule?.cancelAll(() => true))
    await cluster.clock.advance(1_000)
    expect(await left()).toEqual([])
  })

  test('do not go to a later queue of the same name', async () => {
    const { client, send, stored, left } = await begin()
    await stored('full')
    await client.delete('full')
    await client.create('full', { bindings: ['t/#'] })
    await send(['new'])
    expect(await stored('full')).toEqual(['new'])
    expect(await left()).toEqual([])
  })

  test('of qos 0 are kept while their broker drops what others publish too fast', async () => {
    const { cluster, client, widen, stored } = await begin({ qos: 0 })
    await stored('full')
    await client.create('stuck', { bindings: ['flood'], policy: { lengthMax: 0 } })
    const flood = messageTo('flood', '', { qos: 0, payload: Buffer.alloc(UNKEPT_BYTES_MAX) })
    void cluster.nodes.get('b')?.messaging.publishAndWait(flood, { setAside: () => false })
    await widen(1_000)
    expect(await stored('full')).toEqual(TEXTS)
  })

  test('pass one that is larger than the limit of the queue', async () => {
    const { client, send, stored } = await begin()
    await client.create('small', { bindings: ['t/#'], policy: { bytesMax: 8 } })
    await send(['far too large'])
    await stored('small')
    await send(['fits'])
    expect(await stored('small')).toEqual(['fits'])
    await client.change('small', () => ({ policy: { bytesMax: 99 } }))
    expect(await stored('small')).toEqual(['fits', 'far too large'])
  })

  test('are not set aside until every broker would find them', async () => {
    const { cluster, stored, left } = await begin({ qos: 0, hasBacklogs: false })
    await cluster.clock.advance(3_000)
    expect(await left()).toEqual([])
    cluster.hasBacklogs = true
    expect(await stored('roomy')).toEqual(TEXTS)
  })
})
