import { Server } from '@grpc/grpc-js'
import { listenOnSharedPort } from '@robust/proto'
import { afterEach, expect, test } from 'vitest'
import type { PeerStream } from './peer-link.ts'
import { dialPeer, peerService } from './peer-stream.ts'

const ends: (() => Promise<void>)[] = []

afterEach(async () => {
  for (const end of ends.splice(0)) await end()
})

const identityOf = (senderId: string) => ({ clusterId: 'c', senderId, incarnation: `${senderId}1` })

/** A broker that speaks with others from one version to another. */
async function broker({ oldest, newest }: { oldest: number; newest: number }) {
  const accepted: PeerStream[] = []
  const service = peerService(
    () => identityOf('b'),
    (stream) => accepted.push(stream),
  )
  const port = await listenOnSharedPort({
    host: '127.0.0.1',
    port: 0,
    grpc: new Server(),
    onRefused: () => undefined,
    services: [{ ...service, protocolVersion: newest, oldestVersion: oldest }],
  })
  ends.push(() => port.close(0))
  return { address: `127.0.0.1:${port.port}`, accepted }
}

test.each([
  ['of this version', { oldest: 3, newest: 5 }, 5],
  ['of the version before', { oldest: 3, newest: 4 }, 4],
  ['of the oldest version', { oldest: 3, newest: 3 }, 3],
  ['of the version after', { oldest: 5, newest: 6 }, 5],
])('a broker %s is spoken with in a version that both know', async (_who, versions, spoken) => {
  const { address, accepted } = await broker(versions)
  const { signal } = new AbortController()
  const stream = await dialPeer({ address, node: 'b', identity: identityOf('a'), signal })
  expect([stream.version, accepted[0]?.version]).toEqual([spoken, spoken])
  stream.end()
})

test('a broker of no version that is known here refuses', async () => {
  const { address } = await broker({ oldest: 6, newest: 7 })
  const { signal } = new AbortController()
  const dialled = dialPeer({ address, node: 'b', identity: identityOf('a'), signal })
  await expect(dialled).rejects.toThrow('in version 3, this side version 7')
})

test.each([
  [2 ** 62, Number.MAX_SAFE_INTEGER],
  [Number.POSITIVE_INFINITY, Number.MAX_SAFE_INTEGER],
  [-1, 0],
  [Number.NaN, 0],
  [7.5, 7],
])('the number %d does not cost the link, and arrives as %d', async (index, arrived) => {
  const { address, accepted } = await broker({ oldest: 3, newest: 4 })
  const { signal } = new AbortController()
  const stream = await dialPeer({ address, node: 'b', identity: identityOf('a'), signal })
  const received = new Promise((resolve) => accepted[0]?.on('data', resolve))
  stream.write({
    items: [{ id: 1, replyTo: 0, kind: { $case: 'knowsMetadata', value: { index } } }],
  })
  expect(await received).toMatchObject({ items: [{ kind: { value: { index: arrived } } }] })
  stream.end()
})
