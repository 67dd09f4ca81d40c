import { createServer } from 'node:net'
import { Metadata, Server, ServerCredentials, type sendUnaryData, status } from '@grpc/grpc-js'
import { admin, control, placement, SILENT_SHARD, serveHealthAndReflection } from '@robust/proto'
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { askBroker, drainBroker, isServing, placementStatus } from './clients.ts'
import { requireLeader } from './cluster/leader.ts'
import { leaderStatus } from './cluster/readiness.ts'
import { fetchMetadata } from './commands/placement-snapshot.ts'
import { connectedTo } from './placement-client.ts'

vi.mock('node:timers/promises', () => ({ setTimeout: async () => undefined }))

let servers: Server[] = []

afterEach(() => {
  for (const server of servers) server.forceShutdown()
  servers = []
})

type Drain = (done: sendUnaryData<placement.DrainReply>) => void

async function serve(drain: Drain, setUp?: (server: Server) => Promise<void>): Promise<string> {
  const server = new Server()
  servers.push(server)
  server.addService(placement.PlacementService, {
    status: (_call: unknown, done: sendUnaryData<placement.StatusReply>) =>
      done(null, placement.StatusReply.fromPartial({ role: 'leader' })),
    drain: (_call: unknown, done: sendUnaryData<placement.DrainReply>) => drain(done),
  } as unknown as placement.PlacementServer)
  await setUp?.(server)
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    )
  })
  return `127.0.0.1:${port}`
}

const follows =
  (leader?: string): Drain =>
  (done) => {
    const metadata = new Metadata()
    if (leader !== undefined) metadata.set('leader-address', leader)
    done({ code: status.FAILED_PRECONDITION, details: 'not the leader', metadata })
  }

const nowhere = '127.0.0.1:1'
const request = { nodeId: 'broker-1', reason: 'test', deadlineMs: 0 }

test.each([
  [SILENT_SHARD, 'UNREACHABLE'],
  ['other', 'the next broker'],
])('an unavailable broker with the trailer %s leads to %s', async (trailer, end) => {
  const metadata = new Metadata()
  metadata.set(trailer, 'true')
  const address = await serve(follows(), async (server) =>
    server.addService(admin.BrokerAdminService, {
      purgeQueue: (_call: unknown, done: sendUnaryData<never>) =>
        done({ code: status.UNAVAILABLE, details: 'in any words', metadata }),
    }),
  )
  const asked = askBroker<admin.ExistedReply>(
    address,
    (client, _call, done) => client.purgeQueue({ tenant: '', name: 'q' }, done),
    { needsOwner: true },
  )
  expect((await asked.catch(({ id }) => id)) ?? 'the next broker').toBe(end)
})

test.each([
  ['xxxxx', 'STORAGE_AWAY'],
  ['xxxx.xxxx.', 'its answer'],
])('a long call, while storage is away at the looks %s, ends with %s', async (looks, end) => {
  const left = [...looks]
  let answer = (): void => undefined
  const address = await serve(follows(), async (server) => {
    server.addService(admin.BrokerAdminService, {
      purgeQueue: (_call: unknown, done: sendUnaryData<admin.ExistedReply>) => {
        answer = () => done(null, { existed: true })
      },
    })
    server.addService(control.BrokerControlService, {
      inspect: (_call: unknown, done: sendUnaryData<control.InspectReply>) => {
        if (left.length === 0) answer()
        const storageTrouble = left.shift() === 'x' ? 'gone' : ''
        done(null, control.InspectReply.fromPartial({ storageTrouble }))
      },
    })
  })
  const asked = askBroker<admin.ExistedReply>(
    address,
    (client, _call, done) => client.purgeQueue({ tenant: '', name: 'q' }, done),
    { deadlineMs: 60_000 },
  )
  expect(await asked.then(() => 'its answer').catch(({ id }) => id)).toBe(end)
})

describe('drainBroker', () => {
  test('drainBroker goes past dead nodes and to the leader that a follower names', async () => {
    const leader = await serve((done) => done(null, { shards: 9 }))
    const follower = await serve(follows(leader))
    expect(await drainBroker([nowhere, follower], request)).toBe(9)
  })

  test('drainBroker says what the leader has against it', async () => {
    const leader = await serve((done) => done({ code: status.NOT_FOUND, details: 'no such node' }))
    await expect(drainBroker([leader], request)).rejects.toMatchObject({
      id: 'REFUSED',
      failure: { cause: 'no such node', exit: 1 },
    })
  })

  test('drainBroker ends when two followers name each other', async () => {
    let second = ''
    const first = await serve((done) => follows(second)(done))
    second = await serve(follows(first))
    await expect(drainBroker([first, second], request)).rejects.toMatchObject({
      id: 'NO_LEADER',
      failure: { exit: 75 },
    })
  })

  test('drainBroker names the nodes that a lost quorum lacks', async () => {
    const metadata = new Metadata()
    metadata.set('outcome', 'none')
    const alone = await serve((done) => done({ code: status.UNAVAILABLE, details: '', metadata }))
    await expect(drainBroker([nowhere, alone], request)).rejects.toMatchObject({
      id: 'NO_LEADER',
      failure: { cause: `it needs a majority, and ${nowhere} cannot be reached` },
    })
  })

  test('drainBroker says that nobody answers', async () => {
    await expect(drainBroker([nowhere], request)).rejects.toMatchObject({
      id: 'UNREACHABLE',
      failure: { exit: 69 },
    })
  })
})

describe('looks', () => {
  test('placementStatus answers, or is undefined where nobody does', async () => {
    const address = await serve(follows())
    expect((await placementStatus(address))?.role).toBe('leader')
    expect(await placementStatus(nowhere)).toBeUndefined()
  })

  test('isServing follows grpc.health.v1', async () => {
    let setStatus: (to: 'SERVING' | 'NOT_SERVING') => void = () => undefined
    const address = await serve(follows(), async (server) => {
      setStatus = await serveHealthAndReflection(server, [])
    })
    setStatus('SERVING')
    expect(await isServing(address)).toBe(true)
    setStatus('NOT_SERVING')
    expect(await isServing(address)).toBe(false)
    expect(await isServing(nowhere)).toBe(false)
  })
})

test('a leader is found though it is farther away than a first look waits', async () => {
  const address = await serve(follows(), async (server) => {
    server.removeService(placement.PlacementService)
    server.addService(placement.PlacementService, {
      status: (call: { getDeadline(): number }, done: sendUnaryData<placement.StatusReply>) => {
        if (call.getDeadline() - Date.now() < 600) done({ code: status.DEADLINE_EXCEEDED })
        else done(null, placement.StatusReply.fromPartial({ role: 'leader', nodeId: 'far' }))
      },
    } as unknown as placement.PlacementServer)
  })
  expect((await leaderStatus([address, nowhere]))?.nodeId).toBe('far')
})

describe('beside a frozen node', () => {
  /** The system takes connections for it. */
  async function frozen(): Promise<string> {
    const server = createServer((socket) => {
      socket.on('error', () => undefined).resume()
    })
    onTestFinished(() => void server.close())
    await new Promise<void>((listens) => server.listen(0, '127.0.0.1', listens))
    return `127.0.0.1:${(server.address() as { port: number }).port}`
  }

  /** Without a reply it never answers. */
  const withStatus = (reply?: Partial<placement.StatusReply>) =>
    serve(follows(), async (server) => {
      const members = ['a', 'b', 'c'].map((nodeId) => ({ nodeId }))
      server.removeService(placement.PlacementService)
      server.addService(placement.PlacementService, {
        status: (_call: unknown, done: sendUnaryData<placement.StatusReply>) =>
          reply && done(null, placement.StatusReply.fromPartial({ members, ...reply })),
      } as unknown as placement.PlacementServer)
    })

  test('a change goes to the next node without waiting for the deadline', async () => {
    const leader = await serve((done) => done(null, { shards: 9 }))
    const addresses = [await frozen(), await frozen(), await frozen(), await frozen(), leader]
    const startMs = performance.now()
    expect(await drainBroker(addresses, request)).toBe(9)
    // Each of the four has a deadline of 5 s.
    expect(performance.now() - startMs).toBeLessThan(10_000)
  })

  test('a change waits for the leader that follows a frozen one', async () => {
    const old = await frozen()
    let asked = 0
    const next = await serve((done) =>
      ++asked < 3 ? follows(old)(done) : done(null, { shards: 9 }),
    )
    expect(await drainBroker([old, next], request)).toBe(9)
  })

  test.each([requireLeader, leaderStatus])('%o is content with a majority', async (find) => {
    const leader = await withStatus({ nodeId: 'a', role: 'leader', term: 2 })
    const follower = await withStatus({ nodeId: 'b', role: 'follower', term: 2 })
    const addresses = [await withStatus(), leader, follower]
    // No deadline ends while the clock stands.
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    expect((await find(addresses))?.nodeId).toBe('a')
  })

  test('a backup gives up a leader that falls silent', async () => {
    const address = await serve(follows(), async (server) => {
      server.removeService(placement.PlacementService)
      const silent = { backup: () => undefined }
      server.addService(placement.PlacementService, silent as unknown as placement.PlacementServer)
    })
    const client = await connectedTo(address)
    onTestFinished(() => client.close())
    await expect(fetchMetadata(client, undefined, 50)).rejects.toMatchObject({ id: 'NO_ANSWER' })
  })
})
