/** Shared subscriptions over several brokers' cores, with owners and members that go at any moment. Long, and one idea. */
import { createMemoryStorage } from '@robust/storage-adapters'
import { describe, expect, test, vi } from 'vitest'
import { GroupShard } from '../../functions/group-shard.ts'
import { CoreCluster, messageTo, TestClient, wanting } from '../../testing/core-cluster.ts'
import { settle, VirtualClock } from '../../testing/virtual-clock.ts'
import type { AttachedSession } from '../attached-session.ts'
import type { HostedShards } from '../hosted-shard.ts'
import { SHARD_WAIT_MS } from '../limits.ts'
import type { Subscription } from '../message.ts'
import { ShardWriter } from '../shard-writer.ts'
import { rangeOf } from '../stored.ts'
import type { GroupDelivery } from './group-delivery.ts'
import { GroupMemberships } from './group-memberships.ts'
import { isShared, plainFilter, shardOfGroup } from './shared-filter.ts'

const GROUP = '$share/g/t/#'

async function clusterOf(...names: string[]): Promise<CoreCluster> {
  const cluster = new CoreCluster(createMemoryStorage(), 8)
  for (const name of names) cluster.join(name)
  await cluster.ownAll((shard) => names[shard % names.length] ?? '')
  return cluster
}

interface Options {
  readonly durable?: boolean
  readonly acknowledges?: boolean
  readonly subscription?: Partial<Subscription>
  readonly cleanStart?: boolean
}

/** Time goes on: an owner before may have to find out that it is one no more. */
async function during<T>(cluster: CoreCluster, work: Promise<T>): Promise<T> {
  let isOver = false
  const settled = work.finally(() => {
    isOver = true
  })
  settled.catch(() => undefined)
  for (let step = 0; step < 200 && !isOver; step++) await cluster.clock.advance(100)
  return settled
}

async function member(
  cluster: CoreCluster,
  node: string,
  session: string,
  options: Options = {},
): Promise<{ client: TestClient; session: AttachedSession }> {
  const client = new TestClient()
  if (options.acknowledges !== false) client.acknowledge = () => undefined
  const core = cluster.nodes.get(node)
  if (core === undefined) throw new Error(node)
  const attaching = core.messaging.attach(
    {
      session,
      cleanStart: options.cleanStart ?? true,
      expirySeconds: options.durable ? 3_600 : 0,
      window: 5,
      will: undefined,
    },
    client,
  )
  const attached = await during(cluster, attaching)
  attached.start()
  if (client.acknowledge !== undefined) {
    client.acknowledge = (offset) => attached.acknowledge(offset)
  }
  if (!attached.present) {
    await during(cluster, attached.subscribe([wanting(GROUP, options.subscription)]))
  }
  await settle()
  return { client, session: attached }
}

async function publish(cluster: CoreCluster, node: string, count: number, qos: 0 | 1 | 2 = 1) {
  const core = cluster.nodes.get(node)
  for (let at = 0; at < count; at++) {
    const message = messageTo(`t/${at}`, String(at), {
      qos,
      token: qos === 2 ? `token-${at}` : '',
    })
    if (qos === 0) core?.messaging.publish(message, undefined)
    else if (core) await during(cluster, core.messaging.publishAndWait(message))
  }
  await settle()
}

const numbers = (count: number) => Array.from({ length: count }, (_, at) => String(at))
const sorted = (values: readonly string[]) => [...values].sort((a, b) => Number(a) - Number(b))

describe('shared filters', () => {
  test('are told from others, and name what they match', () => {
    expect(isShared('$share/g/a/b')).toBe(true)
    expect(isShared('$queue/a')).toBe(true)
    for (const other of ['a', '$SYS/x', '$shares/g/a', '$share', '$queue']) {
      expect(isShared(other)).toBe(false)
    }
    expect(plainFilter('$share/g/a/#')).toBe('a/#')
    expect(plainFilter('$queue//a')).toBe('/a')
    expect(plainFilter('a/b')).toBe('a/b')
  })
})

describe('a shared subscription', () => {
  test.each([0, 1, 2] as const)(
    'gives each message of qos %s to one member, wherever they are',
    async (qos) => {
      const cluster = await clusterOf('a', 'b', 'c')
      const members = await Promise.all([
        member(cluster, 'a', 'one', { subscription: { qos: 2 } }),
        member(cluster, 'b', 'two', { subscription: { qos: 2 } }),
        member(cluster, 'c', 'three', { subscription: { qos: 2 } }),
      ])
      await publish(cluster, 'b', 30, qos)
      await cluster.clock.advance(100)
      const shares = members.map(({ client }) => client.shared)
      expect(sorted(shares.flat())).toEqual(numbers(30))
      for (const share of shares) expect(share.length).toBeGreaterThan(5)
    },
  )

  test('does not pass messages along members that leave at once', async () => {
    const cluster = await clusterOf('a')
    const join = vi.spyOn(GroupShard.prototype, 'join')
    const leaving = await Promise.all(
      numbers(10).map((name) => member(cluster, 'a', name, { acknowledges: false })),
    )
    const shard = join.mock.contexts[0] as GroupShard
    const joined = join.mock.calls.map(([{ to }]) => to)
    join.mockRestore()
    await publish(cluster, 'a', 10)
    const staying = await member(cluster, 'a', 'staying')
    const left = joined.map((to) => shard.leave({ group: GROUP, to, forever: true }))
    await during(cluster, Promise.all(left))
    await cluster.clock.advance(100)
    expect(sorted(staying.client.shared)).toEqual(numbers(10))
    expect(leaving.flatMap(({ client }) => client.shared)).toHaveLength(10)
  })

  test('is apart from other groups and from subscriptions of one session', async () => {
    const cluster = await clusterOf('a', 'b')
    const shared = await member(cluster, 'a', 'one')
    const other = await member(cluster, 'b', 'two', { subscription: { filter: '$share/h/t/+' } })
    const alone = await member(cluster, 'b', 'three', { subscription: { filter: 't/#' } })
    await publish(cluster, 'a', 4)
    expect(sorted(shared.client.shared)).toEqual(numbers(4))
    expect(sorted(other.client.shared)).toEqual(numbers(4))
    expect(sorted(alone.client.live)).toEqual(numbers(4))
    expect(alone.client.shared).toEqual([])
  })

  test('gives to another what a member did not acknowledge when its connection ends', async () => {
    const cluster = await clusterOf('a', 'b')
    const lazy = await member(cluster, 'a', 'lazy', { acknowledges: false })
    const busy = await member(cluster, 'b', 'busy')
    await publish(cluster, 'b', 20)
    // No more than its window is under way to the one that says nothing.
    expect(lazy.client.shared.length).toBe(5)
    lazy.client.sharedDone[0]?.()
    await settle()
    await during(cluster, lazy.session.detach({ publishWill: false, expirySeconds: undefined }))
    await cluster.clock.advance(100)
    const had = lazy.client.shared[0] ?? ''
    expect(sorted([...busy.client.shared, had])).toEqual(numbers(20))
  })

  test('keeps messages for durable members that are away, and for nobody else', async () => {
    const cluster = await clusterOf('a', 'b', 'c')
    const first = await member(cluster, 'a', 'durable', { durable: true })
    await during(cluster, first.session.detach({ publishWill: false, expirySeconds: undefined }))
    await publish(cluster, 'b', 10)
    // The shard of the group and that of the session change hands meanwhile.
    await cluster.own(shardOfGroup(GROUP, 8), 'c')
    await cluster.own(cluster.shardOfSession('durable'), 'b')
    await publish(cluster, 'c', 12)
    const again = await member(cluster, 'c', 'durable', { durable: true, cleanStart: false })
    expect(again.session.present).toBe(true)
    await cluster.clock.advance(100)
    expect(sorted(again.client.shared)).toEqual(sorted([...numbers(10), ...numbers(12)]))

    await during(cluster, again.session.detach({ publishWill: false, expirySeconds: 0 }))
    await cluster.clock.advance(5_000)
    await publish(cluster, 'a', 3)
    const fresh = await member(cluster, 'a', 'fresh')
    await cluster.clock.advance(100)
    expect(fresh.client.shared).toEqual([])
  })

  test('goes on when its owner dies, and loses nothing that was acknowledged', async () => {
    const cluster = await clusterOf('a', 'b', 'c')
    const owner = cluster.ownerOf(shardOfGroup(GROUP, 8))?.node ?? ''
    const [here, there] = ['a', 'b', 'c'].filter((name) => name !== owner) as [string, string]
    const one = await member(cluster, here, 'one', { acknowledges: false })
    const two = await member(cluster, there, 'two')
    await publish(cluster, here, 20)
    await cluster.kill(owner)
    for (let shard = 0; shard < 8; shard++) {
      if (cluster.ownerOf(shard) === undefined) await cluster.own(shard, there)
    }
    await cluster.clock.advance(3_000)
    for (const done of one.client.sharedDone.splice(0)) done()
    await cluster.clock.advance(3_000)
    await publish(cluster, there, 21)
    await cluster.clock.advance(3_000)
    for (const done of one.client.sharedDone.splice(0)) done()
    await cluster.clock.advance(3_000)
    const all = new Set([...one.client.shared, ...two.client.shared])
    expect(sorted([...all])).toEqual(numbers(21))
  })

  test('keeps what is published before its members have joined the next owner', async () => {
    const storage = createMemoryStorage()
    const clock = new VirtualClock()
    const pushed: GroupDelivery[] = []
    const own = async (epoch: number): Promise<GroupShard> => {
      const onLost = () => undefined
      const options = { shard: 0, epoch, owner: `n${epoch}/1`, storage, clock, onLost }
      const writer = new ShardWriter(options)
      await writer.open()
      const shard = new GroupShard({
        writer,
        storage,
        clock,
        dispatch: () => 'round-robin',
        random: () => 0,
        connections: {
          push: () => undefined,
          pushShared: (_node, _to, deliveries) => pushed.push(...deliveries),
          evict: async () => undefined,
          isMember: () => true,
        },
        announce: async () => undefined,
        onError: (error) => expect.fail(error.message),
      })
      await shard.load()
      return shard
    }
    const to = (session: string) => ({ session, attachment: { epoch: 1, counter: 1 } })
    const joining = (session: string, qos: 0 | 1) => ({
      group: GROUP,
      to: to(session),
      node: 'a',
      nodeEpoch: 1,
      durable: false,
      window: 5,
      subscription: wanting(GROUP, { qos }),
    })
    const first = await own(1)
    await first.join(joining('one', 1))
    first.stop()
    const next = await own(2)
    // Nobody has joined again yet; then only one who would not have it kept.
    for (const text of ['early', 'later']) {
      const outcome = await new Promise((done) => next.append(messageTo('t/x', text), done))
      expect(outcome).toBe('committed')
      if (text === 'early') await next.join(joining('zero', 0))
    }
    await settle()
    await next.join(joining('one', 1))
    await settle()
    expect(pushed.map(({ message }) => Buffer.from(message.payload).toString()).sort()).toEqual([
      'early',
      'later',
    ])
    next.stop()
  })

  test('gives what was under way to a broker that dies to members at others', async () => {
    const cluster = await clusterOf('a', 'b', 'c')
    const group = shardOfGroup(GROUP, 8)
    await cluster.own(group, 'a')
    const lost = await member(cluster, 'b', 'lost', { acknowledges: false })
    const left = await member(cluster, 'c', 'left')
    await publish(cluster, 'a', 10)
    expect(lost.client.shared.length).toBe(5)
    await cluster.kill('b')
    await cluster.clock.advance(2_000)
    expect(sorted(left.client.shared)).toEqual(numbers(10))
  })

  test.each([0, 1, 2] as const)(
    'sends nothing of QoS %i to a broker without a link, which may be dead and not known to be',
    async (qos) => {
      const cluster = await clusterOf('a', 'b', 'c')
      await cluster.own(shardOfGroup(GROUP, 8), 'a')
      await member(cluster, 'b', 'lost', { subscription: { qos } })
      const left = await member(cluster, 'c', 'left', { subscription: { qos } })
      await cluster.cut('a', 'b')
      await publish(cluster, 'a', 10, qos)
      await cluster.clock.advance(100)
      expect(sorted(left.client.shared)).toEqual(numbers(10))
    },
  )

  test('goes on with a member whose link comes back, and gives its exactly-once messages to nobody else', async () => {
    const cluster = await clusterOf('a', 'b', 'c')
    await cluster.own(shardOfGroup(GROUP, 8), 'a')
    const subscription = { qos: 2 } as const
    const away = await member(cluster, 'b', 'away', { subscription, acknowledges: false })
    await publish(cluster, 'a', 2, 2)
    const other = await member(cluster, 'c', 'other', { subscription })
    await cluster.cut('a', 'b')
    await cluster.clock.advance(1_000)
    await cluster.cut('a', 'b', false)
    await cluster.clock.advance(1_000)
    expect([away.client.shared, other.client.shared]).toEqual([['0', '1'], []])
    await during(cluster, other.session.unsubscribe([GROUP]))
    await publish(cluster, 'a', 3, 2)
    await cluster.clock.advance(100)
    expect(away.client.shared).toEqual(['0', '1', '2'])
  })

  test.each(['link', 'owner', 'connection'])(
    'goes on with a member after a new %s, however long the owner takes to serve',
    async (news) => {
      const cluster = await clusterOf('a', 'b', 'c')
      const shard = shardOfGroup(GROUP, 8)
      await cluster.own(shard, 'a')
      const options = { durable: true, cleanStart: false }
      let { client } = await member(cluster, 'b', 'patient', options)
      const hosted = cluster.nodes.get('a')?.hosted as HostedShards
      const get = hosted.get.bind(hosted)
      if (news === 'link') await cluster.cut('a', 'b')
      const opening = vi.spyOn(hosted, 'get')
      opening.mockImplementation((asked) => (asked === shard ? undefined : get(asked)))
      if (news === 'link') await cluster.cut('a', 'b', false)
      else if (news === 'owner') await cluster.own(shard, 'a')
      else ({ client } = await member(cluster, 'c', 'patient', options))
      await cluster.clock.advance(2 * SHARD_WAIT_MS)
      opening.mockRestore()
      await publish(cluster, 'a', 3)
      await cluster.clock.advance(5_000)
      expect(client.shared).toEqual(numbers(3))
    },
  )

  test('is left by unsubscribing, and ends with its last member', async () => {
    const cluster = await clusterOf('a', 'b')
    const one = await member(cluster, 'a', 'one', { durable: true })
    const two = await member(cluster, 'b', 'two')
    expect(await one.session.unsubscribe([GROUP])).toEqual([true])
    await publish(cluster, 'a', 5)
    expect(one.client.shared).toEqual([])
    expect(sorted(two.client.shared)).toEqual(numbers(5))
    await two.session.unsubscribe([GROUP])
    await cluster.clock.advance(2_000)
    const owner = cluster.ownerOf(shardOfGroup(GROUP, 8))?.node ?? ''
    const hosted = cluster.nodes.get(owner)?.hosted.get(shardOfGroup(GROUP, 8))
    expect(hosted?.groups.groups()).toEqual([])
    expect(cluster.nodes.get('b')?.router.route('t/1').groups).toEqual([])
    expect(hosted?.writer.logNames()).toEqual([])
  })

  test('gives an exactly-once message that a session began and did not live to complete to nobody else', async () => {
    const cluster = await clusterOf('a', 'b')
    const options = { subscription: { qos: 2 }, acknowledges: false } as const
    const one = await member(cluster, 'a', 'one', options)
    await publish(cluster, 'b', 2, 2)
    expect(one.client.shared).toEqual(['0', '1'])
    const two = await member(cluster, 'b', 'two', { subscription: { qos: 2 } })
    await during(cluster, one.session.detach({ publishWill: false, expirySeconds: undefined }))
    await publish(cluster, 'b', 3, 2)
    await cluster.clock.advance(100)
    expect(two.client.shared).toEqual(['2'])
  })

  test('completes an exactly-once message with the member that began it', async () => {
    const cluster = await clusterOf('a', 'b')
    const options = { durable: true, acknowledges: false, subscription: { qos: 2 } } as const
    const one = await member(cluster, 'a', 'one', options)
    await publish(cluster, 'b', 3, 2)
    await cluster.clock.advance(100)
    expect(one.client.inbox).toEqual(['0', '1', '2'])
    const two = await member(cluster, 'b', 'two', { subscription: { qos: 2 } })
    await during(cluster, one.session.detach({ publishWill: false, expirySeconds: undefined }))
    await publish(cluster, 'b', 4, 2)
    await cluster.clock.advance(100)
    // Tokens of the first three were seen: only the fourth is new.
    expect(two.client.shared).toEqual(['3'])
    const again = await member(cluster, 'b', 'one', { ...options, cleanStart: false })
    await cluster.clock.advance(100)
    expect(again.client.inbox).toEqual(['0', '1', '2'])
  })
})

describe('exactly-once messages of a shared subscription', () => {
  const subscription = { qos: 2 } as const

  /** The group is at `a`, and every other shard at `c`. */
  async function threeBrokers(): Promise<CoreCluster> {
    const cluster = new CoreCluster(createMemoryStorage(), 8)
    for (const name of ['a', 'b', 'c']) cluster.join(name)
    await cluster.ownAll((shard) => (shard === shardOfGroup(GROUP, 8) ? 'a' : 'c'))
    return cluster
  }

  async function killOwner(cluster: CoreCluster): Promise<void> {
    await cluster.kill('a')
    await cluster.own(shardOfGroup(GROUP, 8), 'c')
    await cluster.clock.advance(3_000)
  }

  async function claimsOf({ storage }: CoreCluster): Promise<unknown[]> {
    const shard = shardOfGroup(GROUP, 8)
    const found = await storage.scan({ shard, ...rangeOf('group-queue/'), limit: 100 })
    return found.filter(({ key }) => key.includes('/claim/'))
  }

  test('stay with the member that has them when the owner dies', async () => {
    const cluster = await threeBrokers()
    const one = await member(cluster, 'b', 'one', { subscription, acknowledges: false })
    await publish(cluster, 'b', 5, 2)
    const two = await member(cluster, 'c', 'two', { subscription })
    await killOwner(cluster)
    expect([one.client.shared, two.client.shared]).toEqual([numbers(5), []])
    for (const done of one.client.sharedDone.splice(0)) done()
    await publish(cluster, 'b', 9, 2)
    for (const done of one.client.sharedDone.splice(0)) done()
    await cluster.clock.advance(3_000)
    expect(sorted([...one.client.shared, ...two.client.shared])).toEqual(numbers(9))
    expect(await claimsOf(cluster)).toEqual([])
  })

  test('go to no later session of the same name', async () => {
    const cluster = await threeBrokers()
    const one = await member(cluster, 'b', 'one', { subscription, acknowledges: false })
    await publish(cluster, 'b', 3, 2)
    const leaves = vi.spyOn(GroupShard.prototype, 'leave').mockResolvedValue()
    await during(cluster, one.session.detach({ publishWill: false, expirySeconds: undefined }))
    await killOwner(cluster)
    leaves.mockRestore()
    const later = await member(cluster, 'b', 'one', { subscription })
    await publish(cluster, 'b', 4, 2)
    expect(later.client.shared).toEqual(['3'])
  })

  test('go to nobody else when the member dies with the owner', async () => {
    const cluster = await threeBrokers()
    const one = await member(cluster, 'a', 'one', { subscription, acknowledges: false })
    await publish(cluster, 'b', 3, 2)
    const two = await member(cluster, 'b', 'two', { subscription })
    await killOwner(cluster)
    await publish(cluster, 'b', 4, 2)
    await cluster.clock.advance(62_000)
    expect([one.client.shared, two.client.shared]).toEqual([numbers(3), ['3']])
    expect(await claimsOf(cluster)).toEqual([])
  })

  test.each([false, true])(
    'come once if the owner dies as it sends them; durable: %s',
    async (durable) => {
      const cluster = await threeBrokers()
      const one = await member(cluster, 'b', 'one', { subscription, durable })
      // The first two reach the member and their receipts are lost; the others are lost on their way.
      const push = GroupMemberships.prototype.push
      const pushes = vi.spyOn(GroupMemberships.prototype, 'push')
      pushes.mockImplementation(function (this: GroupMemberships, all) {
        push.call(
          this,
          all.filter(({ message }) => message.address < 't/2'),
        )
      })
      const receipts = vi.spyOn(GroupShard.prototype, 'settle').mockResolvedValue()
      await publish(cluster, 'b', 5, 2)
      await cluster.clock.advance(100)
      const two = await member(cluster, 'c', 'two', { subscription })
      pushes.mockRestore()
      receipts.mockRestore()
      await killOwner(cluster)
      expect([durable ? one.client.inbox : one.client.shared, two.client.shared]).toEqual([
        numbers(5),
        [],
      ])
      expect(await claimsOf(cluster)).toEqual([])
    },
  )

  test('come once if the owners of the group and of the session die together', async () => {
    const cluster = new CoreCluster(createMemoryStorage(), 8)
    for (const name of ['a', 'b']) cluster.join(name)
    await cluster.ownAll(() => 'a')
    const one = await member(cluster, 'b', 'one', { subscription, durable: true })
    const receipts = vi.spyOn(GroupShard.prototype, 'settle').mockResolvedValue()
    await publish(cluster, 'b', 3, 2)
    await cluster.clock.advance(3_000)
    receipts.mockRestore()
    await cluster.kill('a')
    await cluster.ownAll(() => 'b')
    await cluster.clock.advance(3_000)
    expect(one.client.inbox).toEqual(numbers(3))
    expect(await claimsOf(cluster)).toEqual([])
  })

  test.each(['comes back', 'ends'])(
    'wait for a durable member that is away until it %s',
    async (how) => {
      const cluster = await threeBrokers()
      const options = { subscription, durable: true }
      const one = await member(cluster, 'b', 'one', options)
      const pushes = vi.spyOn(GroupMemberships.prototype, 'push').mockReturnValue()
      await publish(cluster, 'b', 3, 2)
      pushes.mockRestore()
      const two = await member(cluster, 'c', 'two', { subscription })
      await during(cluster, one.session.detach({ publishWill: false, expirySeconds: 10 }))
      await cluster.clock.advance(1_000)
      expect(two.client.shared).toEqual([])
      const back =
        how === 'ends'
          ? undefined
          : await member(cluster, 'c', 'one', { ...options, cleanStart: false })
      await cluster.clock.advance(15_000)
      expect([...(back?.client.inbox ?? []), ...two.client.shared]).toEqual(numbers(3))
      expect(two.client.shared).toHaveLength(back === undefined ? 3 : 0)
    },
  )
})

test.each(['t/#', '$share/other/t/#'])(
  'a durable member that has %s too gets exactly-once messages by both, beyond its window',
  async (filter) => {
    const cluster = await clusterOf('a', 'b')
    const options = { durable: true, subscription: { qos: 2, identifier: 1 } } as const
    const { client, session } = await member(cluster, 'a', 'm', options)
    await session.subscribe([wanting(filter, { qos: 2, identifier: 2 })])
    await publish(cluster, 'b', 12, 2)
    expect(client.inbox).toHaveLength(24)
  },
)

test('a durable member is served on when exactly-once messages have expired in its inbox', async () => {
  const cluster = await clusterOf('a')
  const options = { durable: true, acknowledges: false, subscription: { qos: 2 } } as const
  const { client, session } = await member(cluster, 'a', 'm', options)
  await session.subscribe([wanting('own')])
  const messaging = cluster.nodes.get('a')?.messaging
  const expiresAtMs = cluster.clock.wallMs() + 1_000
  for (let at = 0; at < 5; at++) await messaging?.publishAndWait(messageTo('own', 'x'))
  for (let at = 0; at < 5; at++) {
    await messaging?.publishAndWait(messageTo('t/a', 'x', { qos: 2, token: `e${at}`, expiresAtMs }))
  }
  await cluster.clock.advance(2_000)
  for (const offset of client.offsets) session.acknowledge(offset)
  await publish(cluster, 'a', 1, 2)
  expect(client.inbox.slice(5)).toEqual(['0'])
})

test('exactly-once messages wait in their group while the inbox of their member is full', async () => {
  const cluster = await clusterOf('a', 'b')
  cluster.losses = { ...cluster.losses, messagesMax: () => 2 }
  const options = { durable: true, acknowledges: false, subscription: { qos: 2 } } as const
  const { client, session } = await member(cluster, 'a', 'm', options)
  await publish(cluster, 'b', 12, 2)
  expect(client.inbox).toHaveLength(2)
  for (let round = 0; round < 12; round++) {
    for (const offset of client.offsets) session.acknowledge(offset)
    await cluster.clock.advance(1_000)
  }
  expect([client.inbox.length, new Set(client.inbox).size]).toEqual([12, 12])
})
