import { createMemoryStorage } from '@robust/storage-adapters'
import { beforeEach, describe, expect, test } from 'vitest'
import { CoreCluster, type CoreNode } from '../testing/core-cluster.ts'
import { BrokerError } from './errors.ts'

const WAIT_MS = 1_000

let cluster: CoreCluster
let owner: CoreNode
let other: CoreNode

beforeEach(async () => {
  cluster = new CoreCluster(createMemoryStorage(), 2)
  owner = cluster.join('a')
  other = cluster.join('b')
  await cluster.ownAll(() => 'a')
  for (const { name, services } of [owner, other]) {
    services.offer(async (at, body) => {
      const key = Buffer.from(body).toString()
      if (key === 'refused') throw new BrokerError('REFUSED', 'no')
      if (key === 'failed') throw new Error('a fault')
      const before = (await at.get(key)) ?? Buffer.from('nothing')
      at.put(key, Buffer.from(name))
      if (!(await at.committed())) throw new BrokerError('UNAVAILABLE', 'lost')
      return before
    })
  }
})

async function ask(node: CoreNode, key: string, isOnce = false): Promise<string> {
  const asked = { body: Buffer.from(key), waitMs: WAIT_MS, isOnce }
  const answer = node.services.call(1, asked)
  answer.catch(() => undefined)
  await cluster.clock.advance(2 * WAIT_MS)
  return Buffer.from(await answer).toString()
}

describe('a service', () => {
  test('answers for the owner of the shard, and finds what the owner before has kept', async () => {
    expect(other.services.owned(1)).toBeUndefined()
    expect(await ask(other, 'k')).toBe('nothing')
    await cluster.handOver(1, 'b')
    expect(await ask(owner, 'k')).toBe('a')
    expect(owner.services.owned(1)).toBeUndefined()
    const [kept] = (await other.services.owned(1)?.list('')) ?? []
    expect(kept).toMatchObject({ key: 'k', value: new Uint8Array(Buffer.from('b')) })
  })

  test('is refused a key that storage would not take, and the shard goes on', async () => {
    for (const key of ['\ud800', 'k'.repeat(200_000)])
      expect(() => owner.services.owned(1)?.put(key, undefined)).toThrow(BrokerError)
    expect(await ask(other, 'k')).toBe('nothing')
  })

  test('refuses in its own words', async () => {
    await expect(ask(other, 'refused')).rejects.toMatchObject({ code: 'REFUSED', message: 'no' })
  })

  test('is not asked again when it may have done what must not be done twice', async () => {
    let asked = 0
    owner.services.offer(async () => {
      asked++
      throw new Error('a fault')
    })
    await expect(ask(other, 'x', true)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    expect(asked).toBe(1)
    await expect(ask(other, 'x')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    expect(asked).toBeGreaterThan(2)
  })
})
