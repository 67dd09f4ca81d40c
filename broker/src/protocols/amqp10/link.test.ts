// Links of a client, frame by frame: what they lead to, their credit, and how they end.

import { beforeEach, describe, expect, test, vi } from 'vitest'
import { BrokerError } from '../../core/errors.ts'
import { headerOf } from '../../core/queues/headers.ts'
import {
  Amqp10Bench,
  type Amqp10Client,
  frameOf,
  messageOf,
} from '../../testing/amqp10-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { routingOf } from './mapping.ts'
import { type Composite, Role } from './packets.ts'

let bench: Amqp10Bench

beforeEach(() => {
  bench = new Amqp10Bench()
})

const address = (value: string) => ({ address: { type: 'string', value } as const })
const PERSISTENT: Composite = { name: 'header', durable: true }

function transfer(client: Amqp10Client, deliveryId: number, payload: Buffer, more = {}): void {
  const deliveryTag = Buffer.of(deliveryId)
  client.send({ name: 'transfer', handle: 0, deliveryId, deliveryTag, ...more }, payload)
}

describe('a link', () => {
  test('without a node has no end, and says why [AMQP 1.0 2.6.3]', async () => {
    const client = await bench.client()
    const attach = await client.sender(0, '/queues/none')
    expect(attach?.target).toBeUndefined()
    expect(client.take('detach')).toMatchObject([
      { closed: true, error: { condition: 'amqp:not-found' } },
    ])
  })

  test('is held to the topic permissions of its user', async () => {
    const exchanges = { 'amq.topic': { write: '^mine', read: '^mine' } }
    bench.resources.set('topic-permission', 'anonymous', { exchanges }, 'default')
    const client = await bench.client()
    const refused = [{ error: { condition: 'amqp:unauthorized-access' } }]
    await client.receiver(1, address('/exchanges/amq.topic/mine'))
    expect(client.take('detach')).toEqual([])
    await client.receiver(3, address('/exchanges/amq.topic/other'), 0)
    expect(client.take('detach')).toMatchObject(refused)
    await client.sender(0, '/exchanges/amq.topic/other')
    transfer(client, 0, messageOf('x'))
    await settle()
    expect(client.take('disposition')).toMatchObject([{ state: refused[0] }])
  })

  test('routes by the keys of x-cc too, if its user may use each', async () => {
    const exchanges = { 'amq.topic': { write: '^mine', read: '^mine' } }
    bench.resources.set('topic-permission', 'anonymous', { exchanges }, 'default')
    const client = await bench.client()
    await client.receiver(1, address('/exchanges/amq.topic/mine.b'), 0)
    await client.sender(0, '/exchanges/amq.topic/mine.a')
    // Annotations with `x-cc`: a list of the one text, and the text alone.
    const copied = (key: string, head = 'c11202a304782d6363c00901a106') =>
      Buffer.concat([Buffer.from(`005372${head}`, 'hex'), Buffer.from(key), messageOf('m')])
    transfer(client, 0, copied('mine.b'))
    transfer(client, 1, copied('others'))
    transfer(client, 2, copied('mine.b', 'c10f02a304782d6363a106'))
    await settle()
    expect(client.take('disposition').map(({ state }) => state)).toMatchObject([
      { name: 'accepted' },
      { error: { condition: 'amqp:unauthorized-access' } },
      { error: { condition: 'amqp:invalid-field' } },
    ])
    const stored = [...bench.broker.all].flatMap(({ ready }) => ready)
    const natives = stored.flatMap(({ record }) => headerOf(record, 'amqp10-properties') ?? [])
    expect(natives.map(routingOf)).toMatchObject([{ routingKeys: ['mine.a', 'mine.b'] }])
  })

  test('refuses a message with the user-id of somebody else', async () => {
    const client = await bench.client()
    await client.sender(0, 'q')
    for (const [at, user] of ['anonymous', '', 'root'].entries()) {
      transfer(client, at, messageOf('m', { name: 'properties', userId: Buffer.from(user) }))
      await settle()
    }
    expect(client.take('disposition').map(({ state }) => state)).toMatchObject([
      { name: 'accepted' },
      { name: 'accepted' },
      { error: { condition: 'amqp:unauthorized-access' } },
    ])
  })

  test.each([
    ['q', 'queues/q'],
    ['/exchanges/amq.topic/a.b', 'a/b'],
  ])('from %s ends when its user may no longer read there', async (source, pattern) => {
    const rule = { user: 'anonymous', action: 'all', pattern: '#' }
    bench.resources.set('permission', 'all', rule)
    const client = await bench.client()
    await client.receiver(1, address('other'))
    await client.receiver(2, address(source))
    bench.resources.set('permission', 'not', { ...rule, pattern, allow: false })
    await settle()
    expect(client.take('detach')).toMatchObject([
      { handle: 2, error: { condition: 'amqp:unauthorized-access' } },
    ])
  })

  test('carries a message unchanged, and settles what the client accepts', async () => {
    const client = await bench.client()
    await client.sender(0, 'q')
    const message = messageOf('hi', PERSISTENT, { name: 'properties', subject: 'news' })
    transfer(client, 0, message)
    await settle()
    expect(client.take('disposition')).toMatchObject([
      { first: 0, last: 0, settled: true, state: { name: 'accepted' } },
    ])
    await client.receiver(1, address('q'))
    const [got] = client.take('transfer')
    expect(got?.payload).toEqual(message)
    const first = got?.deliveryId
    client.send({
      name: 'disposition',
      role: true,
      first,
      settled: true,
      state: { name: 'accepted' },
    })
    await settle()
    const reply = await bench.broker.queues.ask('q', { kind: 'figures' })
    expect(reply).toMatchObject({ figures: { ready: 0, inFlight: 0 } })
  })

  test('puts a message together, and forgets one that is aborted', async () => {
    const client = await bench.client()
    await client.sender(0, 'q')
    const message = messageOf('long text')
    transfer(client, 0, message.subarray(0, 5), { more: true })
    client.send({ name: 'transfer', handle: 0, aborted: true })
    transfer(client, 1, message.subarray(0, 5), { more: true })
    client.send({ name: 'transfer', handle: 0 }, message.subarray(5))
    await client.receiver(1, address('q'))
    expect(client.take('transfer').map(({ payload }) => payload)).toEqual([message])
  })

  test.each([[{ ...address('news'), capabilities: ['topic'] }], [{ dynamic: true }]])(
    'whose own queue is taken away ends the connection, so that the client begins anew (%#)',
    async (source) => {
      const client = await bench.client()
      await client.receiver(0, source)
      for (const { name } of bench.broker.queues.list()) await bench.broker.queues.delete(name)
      await settle()
      expect(client.take('detach')).toEqual([])
      const error = { condition: 'amqp:connection:forced' }
      expect(client.take('close')).toMatchObject([{ error }])
    },
  )

  test('rejects a message without bytes', async () => {
    const client = await bench.client()
    await client.sender(0, 'q')
    transfer(client, 0, Buffer.alloc(0))
    await settle()
    const error = { condition: 'amqp:decode-error' }
    expect(client.take('disposition')).toMatchObject([{ state: { name: 'rejected', error } }])
    expect(bench.broker.queue('q')?.ready).toEqual([])
  })

  test('is ended when its connection has begun too much, and others go on', async () => {
    const client = await bench.client()
    const part = Buffer.alloc(120_000)
    const begin = async (handle: number) => {
      await client.sender(handle, 'q')
      for (let i = 0; i < 125; i++) transfer(client, handle, part, { handle, more: true })
      await settle()
    }
    for (const handle of [0, 1, 2, 3, 4]) await begin(handle)
    const error = { condition: 'amqp:resource-limit-exceeded' }
    expect(client.take('detach')).toMatchObject([{ handle: 4, error }])
    await client.ask({ name: 'detach', handle: 0, closed: true }, 'detach')
    await begin(5)
    expect(client.take('detach')).toEqual([])
  })

  test('settles by two steps where the client wants it [AMQP 1.0 2.6.12]', async () => {
    const client = await bench.client()
    const attach = { handle: 0, linkName: 'out', role: Role.sender, rcvSettleMode: 1 }
    const target = { name: 'target', ...address('q') } as const
    const source = { name: 'source' } as const
    const sending = await client.ask({ name: 'attach', ...attach, source, target }, 'attach')
    expect(sending?.rcvSettleMode).toBe(1)
    transfer(
      client,
      0,
      messageOf('hi', { name: 'properties', messageId: { type: 'string', value: '1' } }),
    )
    await settle()
    // The client settles, when it has heard of the outcome.
    expect(client.take('disposition')).toMatchObject([
      { role: Role.receiver, first: 0, settled: false, state: { name: 'accepted' } },
    ])
    client.send({ name: 'disposition', role: Role.sender, first: 0, settled: true })
    await client.receiver(1, address('q'))
    const [got] = client.take('transfer')
    const state = { name: 'accepted' } as const
    client.send({ name: 'disposition', role: Role.receiver, first: got?.deliveryId, state })
    await settle()
    expect(client.take('disposition')).toMatchObject([
      { role: Role.sender, first: got?.deliveryId, settled: true, state },
    ])
  })

  test('says how often a message has failed, and not how often it was released', async () => {
    const client = await bench.client()
    await client.sender(0, 'q')
    transfer(client, 0, messageOf('again'))
    await client.receiver(1, address('q'))
    for (const state of [
      { name: 'modified', deliveryFailed: true },
      { name: 'released' },
    ] as const) {
      const [got] = client.take('transfer')
      const { deliveryId: first } = got ?? {}
      client.send({ name: 'disposition', role: true, first, settled: true, state })
      await settle()
    }
    const [got] = client.take('transfer')
    expect(got?.payload.toString('latin1')).toContain('again')
  })

  test('takes no queue for a subscription that is none', async () => {
    bench.broker.create('default', 'test.r0', {})
    const client = await bench.client()
    const source = { ...address('news'), durable: 2, capabilities: ['topic'] }
    const attach = await client.receiver(0, source, 0)
    expect(attach?.source).toBeUndefined()
    expect(client.take('detach')).toMatchObject([{ error: { condition: 'amqp:not-allowed' } }])
    expect(bench.broker.queue('test.r0')).toBeDefined()
  })

  test('answers an echo with the messages that are available [AMQP 1.0 2.6.7]', async () => {
    const client = await bench.client()
    await client.sender(0, 'q')
    for (const id of [0, 1, 2]) transfer(client, id, messageOf('m'))
    await client.receiver(1, address('q'), 0)
    client.flow(1, { deliveryCount: 0, linkCredit: 0, echo: true })
    await settle()
    expect(client.take('flow').at(-1)).toMatchObject({ handle: 1, available: 3 })
  })

  /** A link whose messages come settled, with credit for ten. */
  async function presettled(client: Amqp10Client): Promise<void> {
    const source = { name: 'source', ...address('q') } as const
    const attach = { linkName: 'r', handle: 1, role: Role.receiver, sndSettleMode: 1, source }
    await client.ask({ name: 'attach', ...attach }, 'attach')
    client.flow(1, { deliveryCount: 0, linkCredit: 10 })
  }

  test('leaves messages in the queue when its credit is lowered [AMQP 1.0 2.6.7]', async () => {
    const client = await bench.client()
    await client.sender(0, 'q')
    await presettled(client)
    client.flow(1, { deliveryCount: 0, linkCredit: 1 })
    for (const id of [0, 1, 2]) transfer(client, id, messageOf('m'))
    await settle()
    expect(client.take('transfer')).toHaveLength(1)
    expect(bench.broker.queue('q')?.ready).toHaveLength(2)
  })

  test('keeps a settled message that was under way until there is credit again', async () => {
    const client = await bench.client()
    await client.sender(0, 'q')
    await presettled(client)
    // The owner has not heard of it yet.
    const [consumer] = bench.broker.queue('q')?.consumers ?? []
    if (consumer !== undefined) vi.spyOn(consumer, 'addCredit').mockReturnValue()
    client.flow(1, { deliveryCount: 0, linkCredit: 0 })
    transfer(client, 0, messageOf('m'))
    await settle()
    expect(client.take('transfer')).toEqual([])
    client.flow(1, { deliveryCount: 0, linkCredit: 1 })
    await settle()
    expect(client.take('transfer')).toHaveLength(1)
  })

  test('answers a drain when nothing is left [AMQP 1.0 2.6.7]', async () => {
    const client = await bench.client()
    await client.receiver(0, address('q'), 0)
    client.flow(0, { deliveryCount: 0, linkCredit: 5, drain: true })
    await settle()
    expect(client.take('flow')).toMatchObject([{ deliveryCount: 5, linkCredit: 0, drain: true }])
  })

  test('sends replies to the exclusive queue of another client, and does not make it again', async () => {
    const lifetime = { exclusiveTo: 'other', untilUnused: false, idleMs: undefined }
    bench.broker.create('default', 'amq.gen-a', { lifetime })
    const client = await bench.client()
    await client.sender(0, 'amq.gen-a', ['queue'])
    transfer(client, 0, messageOf('reply'))
    await settle()
    expect(bench.broker.queue('amq.gen-a')?.ready).toHaveLength(1)
    await client.sender(1, 'amq.gen-b', ['queue'])
    expect(client.take('detach')).toMatchObject([
      { handle: 1, error: { condition: 'amqp:not-found' } },
    ])
  })

  test('from a dynamic source names the filters that hold [AMQP 1.0 3.5.3]', async () => {
    const described = (name: string, value: string) =>
      ({
        type: 'described',
        value: { descriptor: { type: 'symbol', value: name }, value: { type: 'string', value } },
      }) as const
    const wanted = described('apache.org:selector-filter:string', 'v = 1')
    const filter = new Map([
      ['wanted', wanted],
      ['unknown', described('unknown', '')],
    ])
    const attach = await (await bench.client()).receiver(0, { dynamic: true, filter })
    expect(attach?.source).toMatchObject({ filter: new Map([['wanted', wanted]]) })
    expect(bench.broker.queues.list()).toMatchObject([{ policy: { selector: 'v = 1' } }])
  })

  test('makes a durable subscription whose dead letters are kept', async () => {
    const client = await bench.client()
    await client.receiver(0, { ...address('news'), durable: 2, capabilities: ['topic'] })
    const { policy } = bench.broker.queues.get('test.r0') ?? {}
    expect(policy).toMatchObject({ deliveriesMax: 10, deadLetterQueue: 'DLQ' })
    expect(bench.broker.queues.get('DLQ')).toBeDefined()
  })

  test('begins a shared subscription anew that goes while it is attached, and is waited for', async () => {
    const name = 'test.r0:shared-volatile'
    vi.spyOn(bench.broker.consuming, 'consume').mockImplementationOnce(async () => {
      await bench.broker.queues.delete(name)
      throw new BrokerError('NOT_FOUND', 'the queue was deleted')
    })
    const client = await bench.client()
    const source = {
      name: 'source',
      ...address('news'),
      capabilities: ['topic', 'shared'],
    } as const
    client.send({ name: 'attach', linkName: 'r0', handle: 0, role: true, source })
    await settle()
    await bench.clock.advance(100)
    expect(client.take('detach')).toEqual([])
    expect(bench.broker.queue(name)?.visible).toHaveLength(1)
    expect(bench.broker.queues.get(name)?.lifetime?.awaitsLost).toBe(true)
  })

  test.each([
    [['topic'], ['topic', 'shared']],
    [['topic', 'shared'], ['topic']],
  ])('to a durable subscription of %j is refused with %j', async (first, second) => {
    const client = await bench.client()
    await client.receiver(0, { ...address('news'), durable: 2, capabilities: first })
    const { id } = bench.broker.queues.get('test.r0') ?? {}
    await client.ask({ name: 'detach', handle: 0 }, 'detach')
    await client.receiver(0, { ...address('sports'), durable: 2, capabilities: second }, 0)
    expect(client.take('detach')).toMatchObject([{ error: { condition: 'amqp:not-allowed' } }])
    expect(bench.broker.queues.get('test.r0')?.id).toBe(id)
  })

  test.each([
    { name: 'detach', handle: 1, closed: true },
    { name: 'end' },
    { name: 'close' },
    {
      name: 'attach',
      linkName: 'r1',
      handle: 2,
      role: true,
      source: { name: 'source', ...address('q') },
    },
  ] as const)('gives back what waits for the window of its session at $name', async (last) => {
    const client = await bench.client()
    await client.sender(0, 'q')
    for (const id of [0, 1, 2]) transfer(client, id, messageOf('m'))
    await client.receiver(1, address('q'), 0)
    client.flow(1, { deliveryCount: 0, linkCredit: 3, incomingWindow: 1 })
    client.send(last)
    await settle()
    expect(client.take('transfer')).toHaveLength(1)
    expect(bench.broker.queue('q')?.ready).toHaveLength(3)
  })

  test('that is stolen before it is attached is answered before it is detached', async () => {
    const client = await bench.client()
    const source = { name: 'source', ...address('q') } as const
    const attach = { name: 'attach', linkName: 'r', role: true, source } as const
    client.answers.length = 0
    client.raw(frameOf(0, { ...attach, handle: 0 }), frameOf(0, { ...attach, handle: 1 }))
    await settle()
    expect(client.answers.map(({ said }) => said)).toMatchObject([
      { name: 'attach', handle: 0 },
      { name: 'detach', handle: 0, error: { condition: 'amqp:link:stolen' } },
      { name: 'attach', handle: 1 },
    ])
  })

  test('that is refused when the client has detached it already frees its handle', async () => {
    const client = await bench.client()
    const source = { name: 'source', ...address('/queues/none') } as const
    const attach = { name: 'attach', linkName: 'r', handle: 0, role: true, source } as const
    client.raw(frameOf(0, attach), frameOf(0, { name: 'detach', handle: 0, closed: true }))
    await settle()
    await client.sender(0, 'q')
    expect(client.take('end')).toEqual([])
  })

  test('of the same name takes the place of the one before [AMQP 1.0 2.6.1]', async () => {
    const client = await bench.client()
    await client.receiver(0, address('q'))
    const source = { name: 'source', ...address('q') } as const
    const attach = { name: 'attach', linkName: 'r0', handle: 7, role: true, source } as const
    await client.ask(attach, 'attach')
    expect(client.take('detach')).toMatchObject([
      { handle: 0, error: { condition: 'amqp:link:stolen' } },
    ])
  })
})
