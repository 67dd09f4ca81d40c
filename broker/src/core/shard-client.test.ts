import { expect, test } from 'vitest'
import { VirtualClock } from '../testing/virtual-clock.ts'
import { SilentShardError } from './errors.ts'
import { ShardClient, type ShardClientOptions } from './shard-client.ts'
import type { ShardRequest } from './shard-requests.ts'

test.each([
  [undefined, 'shard 7 does not answer', true],
  ['self', 'shard 7 does not answer', true],
  ['linked', 'shard 7 does not answer', true],
  ['cut-off', 'shard 7 is with cut-off, to which there is no link', false],
])('a silent shard whose owner is %s is told as "%s"', async (node, message, isSilentToAll) => {
  const client = new ShardClient({
    clock: new VirtualClock(),
    hosted: new Map(),
    directory: { self: 'self', owner: () => node && { node } },
    peers: { request: async () => undefined, streamOf: () => (node === 'linked' ? 1 : undefined) },
  } as unknown as ShardClientOptions)
  const error = await client.call(7, {} as ShardRequest, 0).catch((thrown: unknown) => thrown)
  expect(error).toMatchObject({ code: 'UNAVAILABLE', message })
  expect(error instanceof SilentShardError).toBe(isSilentToAll)
})
