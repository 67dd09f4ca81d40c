// Clients of both versions of AMQP whose queue gets another owner, which hears of them late.

import { beforeEach, describe, expect, test, vi } from 'vitest'
import { BrokerError } from './core/errors.ts'
import { toKeyedRecord } from './core/record.ts'
import { sharedHeaders } from './protocols/amqp10/mapping.ts'
import type { CompositeOf } from './protocols/amqp10/packets.ts'
import { AmqpBench } from './testing/amqp-fixtures.ts'
import { Amqp10Bench, messageOf } from './testing/amqp10-fixtures.ts'
import { ConsumerProbe, sendTo } from './testing/consumer-probe.ts'
import { type CoreCluster, type CoreNode, TestClient, wanting } from './testing/core-cluster.ts'
import { movingShard } from './testing/moving-shard.ts'

const queue = 'q'

let cluster: CoreCluster
let far: CoreNode
let next: CoreNode

beforeEach(async () => {
  ;({ cluster, far, next } = await movingShard())
  await far.queues.client.create(queue, {})
  await sendTo(far, queue, '1', '2')
})

function coreOf({ name, nodeEpoch, queues, exchanges, messaging }: CoreNode) {
  const connectionName = (id: number | string) => `${name}/${nodeEpoch}/${id}`
  const parts = { queues: queues.client, consuming: queues.consuming, exchanges, messaging }
  return { clock: cluster.clock, connectionName, live: messaging, ...parts }
}

async function benchAt(node: CoreNode): Promise<Amqp10Bench> {
  const bench = new Amqp10Bench(undefined, coreOf(node))
  await bench.server.start()
  return bench
}

const clientAt = async (node: CoreNode) => (await benchAt(node)).client()
const text = (value: string) => ({ type: 'string', value }) as const
const temporaryQueues = () => next.queues.client.list().filter(({ lifetime }) => lifetime)

/** The owner stores nothing more. */
function stall(): void {
  vi.spyOn(cluster.storage, 'commit').mockReturnValueOnce(new Promise(() => undefined))
}

async function crash(gapMs = 0): Promise<void> {
  await cluster.kill('owner')
  await cluster.clock.advance(gapMs)
  await cluster.own(0, 'next')
  await cluster.clock.advance(1_000)
}

/** Moves the queue, and runs `first` before the next owner hears of the client. */
async function move<T>(first: () => Promise<T>): Promise<T> {
  await cluster.cut('far', 'next')
  await cluster.handOver(0, 'next')
  const result = await first()
  await cluster.cut('far', 'next', false)
  await cluster.clock.advance(100)
  return result
}

describe('a consumer that the next owner refuses for an exclusive one', () => {
  const exclusive = () => ConsumerProbe.open(next, { queue, credit: 9, exclusive: true })

  test('still settles its messages in AMQP 0-9-1, and gives the rest back with its channel', async () => {
    const client = await new AmqpBench(coreOf(far)).client()
    await client.ask(1, 'basic.consume', { queue })
    const other = await move(exclusive)
    expect(client.take('basic.cancel')).toHaveLength(1)
    client.send(1, 'basic.ack', { deliveryTag: 1 })
    client.send(1, 'channel.close')
    await cluster.clock.advance(60_000)
    expect(other.values).toEqual(['2'])
  })

  test('gives its messages back with its link in AMQP 1.0', async () => {
    const client = await clientAt(far)
    await client.receiver(0, { address: text(queue) })
    const other = await move(exclusive)
    expect(client.take('detach')).toMatchObject([{ error: { condition: 'amqp:resource-locked' } }])
    expect(other.values).toEqual(['1', '2'])
  })
})

describe('a shared subscription that is not durable', () => {
  const source = { address: text('t'), capabilities: ['topic', 'shared', 'global'] }

  test('does not rely on a binding that its first consumer has not stored yet', async () => {
    const [first, second] = [await clientAt(far), await clientAt(next)]
    const { client } = far.queues
    const changeRoutes = client.changeRoutes.bind(client)
    vi.spyOn(client, 'changeRoutes').mockImplementationOnce((...change) => {
      stall()
      return changeRoutes(...change)
    })
    await first.receiver(0, source)
    await second.receiver(0, source)
    await cluster.kill('far')
    await crash()
    await second.sender(1, 't', ['topic'])
    second.send({ name: 'transfer', handle: 1, deliveryId: 0 }, messageOf('m'))
    await cluster.clock.advance(100)
    expect(second.take('transfer')).toHaveLength(1)
  })

  test('goes when the broker that has made it dies before it consumes', async () => {
    vi.spyOn(far.queues.consuming, 'consume').mockReturnValue(new Promise(() => undefined))
    await (await clientAt(far)).receiver(0, source)
    await cluster.kill('far')
    expect(temporaryQueues()).toHaveLength(1)
    await cluster.clock.advance(32_000)
    expect(temporaryQueues()).toEqual([])
  })

  test('waits for a consumer of which its owner has stored nothing', async () => {
    const [staying, leaving] = [await clientAt(far), await clientAt(next)]
    const { consuming } = far.queues
    const consume = consuming.consume.bind(consuming)
    vi.spyOn(consuming, 'consume').mockImplementationOnce((wanted) => {
      stall()
      return consume(wanted)
    })
    expect(await staying.receiver(0, source)).toBeDefined()
    await cluster.cut('far', 'next')
    await crash()
    await leaving.receiver(0, source)
    await leaving.ask({ name: 'detach', handle: 0, closed: true }, 'detach')
    await cluster.cut('far', 'next', false)
    await cluster.clock.advance(32_000)
    expect(staying.take('detach')).toEqual([])
  })
})

test.each(['bind', 'consume'])(
  'a subscription goes with a link that has failed to %s',
  async (step) => {
    const failure = new BrokerError('UNAVAILABLE', 'the owner does not answer')
    if (step === 'bind') vi.spyOn(far.queues.client, 'changeRoutes').mockRejectedValue(failure)
    else vi.spyOn(far.queues.consuming, 'consume').mockRejectedValue(failure)
    const client = await clientAt(far)
    await client.receiver(0, { address: text('t'), capabilities: ['topic'] })
    await cluster.clock.advance(100)
    expect(client.take('detach')).toHaveLength(1)
    expect(temporaryQueues()).toEqual([])
  },
)

test('a client id is freed though its owner dies over that, and the next comes late', async () => {
  const bench = await benchAt(far)
  const client = await bench.client('c', {
    desiredCapabilities: ['sole-connection-for-container'],
  })
  await cluster.clock.advance(100)
  expect(temporaryQueues()).toHaveLength(1)
  stall()
  client.stream.destroy()
  await cluster.clock.advance(100)
  await crash(40_000)
  await cluster.clock.advance(10_000)
  expect(temporaryQueues()).toEqual([])
})

test.each(['client id', 'source', 'target', 'subscription'])(
  'the queue of a refused %s goes though its owner has stored it and died, and the next comes late',
  async (kind) => {
    const commit = cluster.storage.commit.bind(cluster.storage)
    vi.spyOn(cluster.storage, 'commit').mockImplementationOnce((...given) =>
      commit(...given).then(() => new Promise(() => undefined)),
    )
    const desiredCapabilities = kind === 'client id' ? ['sole-connection-for-container'] : []
    const client = await (await benchAt(far)).client('c', { desiredCapabilities })
    const target = { name: 'target', dynamic: true } as const
    if (kind === 'target') client.send({ name: 'attach', handle: 0, role: false, target })
    if (kind === 'source') await client.receiver(0, { dynamic: true })
    if (kind === 'subscription')
      await client.receiver(0, { address: text('t'), capabilities: ['topic'] })
    await cluster.clock.advance(100)
    await crash(40_000)
    await cluster.clock.advance(10_000)
    expect(temporaryQueues()).toEqual([])
  },
)

describe('a client that comes again while its broker of before cannot reach the owner', () => {
  const address = text(queue)
  const RECEIVER = { role: true, source: { name: 'source', address, timeout: 10 } } as const
  const NO_STATE = { type: 'null', value: null } as const

  /** `tags` name the deliveries that it resumes. */
  async function attach(node: CoreNode, link: Partial<CompositeOf<'attach'>>, ...tags: Buffer[]) {
    await cluster.clock.advance(1)
    const client = await clientAt(node)
    const value = tags.map((tag) => [{ type: 'binary', value: tag }, NO_STATE] as const)
    client.send({
      ...link,
      name: 'attach',
      linkName: 'l',
      handle: 0,
      unsettled: { type: 'map', value },
    })
    if (link.role) client.flow(0, { deliveryCount: 0, linkCredit: 9 })
    await cluster.clock.advance(1)
    return client
  }

  async function heal(): Promise<void> {
    await cluster.cut('far', 'owner', false)
    await cluster.clock.advance(15_000)
  }

  const TAG = Buffer.of(1)
  const MESSAGE = messageOf('m', { name: 'properties', messageId: text('id') })

  /** Sends the same message each time, and as a repetition if `tags` name it. */
  async function send(node: CoreNode, to: string, ...tags: Buffer[]): Promise<void> {
    const target = { name: 'target', address: text(to) } as const
    const client = await attach(node, { role: false, rcvSettleMode: 1, target }, ...tags)
    client.send({ name: 'transfer', handle: 0, deliveryId: 0, deliveryTag: TAG }, MESSAGE)
    await cluster.clock.advance(100)
    expect(client.take('disposition')).toMatchObject([{ state: { name: 'accepted' } }])
  }

  test('has a new message stored whose like was repeated at a broker with a clock that is ahead', async () => {
    const aheadMs = cluster.clock.wallMs() + 60_000
    const clock = vi.spyOn(cluster.clock, 'wallMs').mockReturnValue(aheadMs)
    await send(next, queue, TAG)
    clock.mockRestore()
    await send(far, queue)
    const reply = await next.queues.client.ask(queue, { kind: 'figures' })
    expect(reply).toMatchObject({ figures: { ready: 4 } })
  })

  describe.each([
    ['a new message that is like the one before', [], 3],
    ['no repetition', [TAG], 1],
  ])('has %s stored, also by the next owner,', (_, tags, count) => {
    async function sendThrice(to: string): Promise<void> {
      await send(far, to)
      await send(next, to, ...tags)
      await crash()
      await send(far, to, ...tags)
    }

    test('in a stream', async () => {
      cluster.recordOf = (message) => toKeyedRecord(message, sharedHeaders(message.properties))
      const stream = { retentionMs: undefined, retentionBytes: undefined, segmentBytes: undefined }
      await far.queues.client.create('s', { stream })
      await sendThrice('/queues/s')
      const probe = await ConsumerProbe.open(far, {
        queue: 's',
        credit: 9,
        from: { kind: 'first' },
      })
      await cluster.clock.advance(100)
      expect(probe.messages).toHaveLength(count)
    })

    test('in a session', async () => {
      const client = new TestClient()
      const options = { session: 's', cleanStart: false, expirySeconds: 99, window: 9 }
      const connect = () => far.messaging.attach({ ...options, will: undefined }, client)
      await (await connect()).subscribe([wanting('t', { qos: 2 })])
      await sendThrice('/exchanges/amq.topic/t')
      const session = await connect()
      session.start()
      await cluster.clock.advance(100)
      expect(new Set(client.offsets).size).toBe(count)
    })
  })

  test('keeps its link and its deliveries when the attach that it has given up is done', async () => {
    const first = await attach(far, RECEIVER)
    const tags = first.take('transfer').flatMap(({ deliveryTag }) => deliveryTag ?? [])
    first.stream.destroy()
    await cluster.clock.advance(1)
    await cluster.cut('far', 'owner')
    const givenUp = await attach(far, RECEIVER, ...tags)
    givenUp.stream.destroy()
    const last = await attach(next, RECEIVER, ...tags)
    await heal()
    expect(last.take('detach')).toEqual([])
    expect(last.take('transfer')).toMatchObject([{ resume: true }, { resume: true }])
  })
})

test('a deletion that is repeated holds though the owner has not stored the first one', async () => {
  const lifetime = { exclusiveTo: undefined, untilUnused: false, idleMs: undefined }
  const { name, tenant, id } = (await far.queues.client.create('own', { lifetime })).queue
  stall()
  for (const { queues } of [far, next]) void queues.client.delete(name, tenant, id)
  await cluster.clock.advance(100)
  await cluster.kill('far')
  await crash()
  expect(temporaryQueues()).toEqual([])
})
