/** The conformance suite of the storage port on real Redis servers, in each of the three forms. */
import {
  openRedisStorage,
  parseRedisUrl,
  type RedisStorageOptions,
  type StorageAdapter,
} from '@robust/storage-adapters'
import { describeStorageAdapter } from '@robust/storage-adapters/conformance'
import { afterAll, beforeAll, describe } from 'vitest'
import { isEveryStorage } from '../support/every-storage.ts'
import {
  durable,
  type RedisGroup,
  startRedis,
  startRedisCluster,
  startSentinelPair,
} from '../support/redis-servers.ts'

const logger = { info: () => undefined, warn: () => undefined, error: () => undefined }

/** One group of servers for the whole suite; each test has a prefix of its own. */
function describeRedis(
  name: string,
  query: string,
  start: () => Promise<RedisGroup>,
  options: Pick<RedisStorageOptions, 'packs'> = {},
): void {
  describe(name, () => {
    let group: RedisGroup | undefined
    let tests = 0
    beforeAll(async () => {
      group = await start()
    }, 120_000)
    afterAll(() => group?.remove())
    const open = (): Promise<StorageAdapter> =>
      openRedisStorage(parseRedisUrl(`${group?.url}?prefix=test-${tests}${query}`), {
        logger,
        connectMs: 20_000,
        ...options,
      })
    describeStorageAdapter(name, {
      create: async () => {
        for (const server of group?.servers ?? [])
          await server.command('FLUSHALL').catch(() => undefined)
        tests += 1
        return open()
      },
      reopen: open,
      another: open,
      crash: async () => group?.servers[0]?.restart(),
      durable: true,
    })
  })
}

async function startOne(): Promise<RedisGroup> {
  const server = await startRedis()
  return { servers: [server], url: `redis://${server.address}`, remove: server.remove }
}

// Neighbouring batches are packed as soon as possible here; the other settings keep them as they are.
const packs = { packBytes: 200, singleBatches: 1 }
describeRedis('redis with packs', '', startOne, { packs })

describeRedis('redis cluster', '', () => startRedisCluster())

// The same scripts run there as on one server, and redis-failover.test.ts has what Sentinel adds.
if (isEveryStorage) {
  describeRedis(
    'redis behind Sentinel, confirmed by the replica',
    '&wait=1&wait-ms=20000&timeout-ms=30000',
    // The largest commit can block a server for seconds, which must not pass for its death here.
    () => startSentinelPair(durable, 60_000),
  )
}
