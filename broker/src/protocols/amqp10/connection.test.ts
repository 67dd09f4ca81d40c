// The conversation of a client with the server, frame by frame.

import { beforeEach, describe, expect, test, vi } from 'vitest'
import { BrokerError } from '../../core/errors.ts'
import { headerOf } from '../../core/queues/headers.ts'
import {
  AMQP_HEADER,
  Amqp10Bench,
  type Amqp10Client,
  frameOf,
  messageOf,
} from '../../testing/amqp10-fixtures.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { TRANSACTION_MS } from './limits.ts'
import { routingOf } from './mapping.ts'
import { type Composite, FrameType, Role } from './packets.ts'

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

describe('a connection', () => {
  test('is told of product, version and every broker [AMQP 1.0 2.7.1]', async () => {
    const client = await bench.client()
    const [open] = client.take('open')
    const told = open?.properties
    expect(told?.get('product')).toEqual({ type: 'string', value: 'RabbitMQ' })
    const servers = told?.get('failover-server-list')
    expect(servers?.type === 'list' && servers.value).toHaveLength(2)
    expect(client.take('begin')).toMatchObject([{ remoteChannel: 0 }])
  })

  test.each([
    ['a/1.0.0', 'a'],
    ['amqp=b/1.0.0,a/1.0.0', 'b'],
    ['amqps=b/1.0.0', 'RabbitMQ'],
  ])('is told the product of its listener with --amqp-product %s', async (flag, value) => {
    const [open] = (await new Amqp10Bench(flag).client()).take('open')
    expect(open?.properties?.get('product')).toMatchObject({ value })
    expect(() => new Amqp10Bench(`${flag},mqtt=c/1.0.0`)).toThrow('mqtt is none of')
  })

  test('may begin without SASL where anybody may come in', async () => {
    const client = bench.connect(AMQP_HEADER)
    await settle()
    expect(client.headers).toEqual([AMQP_HEADER])
  })

  test('is asked for its credentials when it begins PLAIN without them [RFC 4422 5]', async () => {
    const client = bench.connect()
    await settle()
    client.raw(frameOf(0, { name: 'saslInit', mechanism: 'PLAIN' }, { type: FrameType.sasl }))
    await settle()
    expect(client.take('saslChallenge')).toMatchObject([{ challenge: Buffer.alloc(0) }])
  })

  test('ends with a condition when its container id is taken', async () => {
    const desiredCapabilities = ['sole-connection-for-container']
    await bench.client('one', { desiredCapabilities })
    const second = await bench.client('one', { desiredCapabilities })
    const [open] = second.take('open')
    expect(open?.properties?.has('amqp:connection-establishment-failed')).toBe(true)
    expect(second.take('close')).toMatchObject([{ error: { condition: 'amqp:invalid-field' } }])
  })

  test('is sent one close, whatever follows that of the client [AMQP 1.0 2.4.3]', async () => {
    const client = await bench.client()
    client.raw(frameOf(0, { name: 'close' }), frameOf(0, { name: 'end' }))
    await settle()
    expect(client.take('close').map(({ error }) => error)).toEqual([undefined])
    expect(client.isClosed).toBe(true)
  })

  test('ends when a frame cannot be read', async () => {
    const client = await bench.client()
    client.raw(Buffer.of(0, 0, 0, 12, 2, 0, 0, 0, 9, 9, 9, 9))
    await settle()
    expect(client.take('close')).toMatchObject([{ error: { condition: 'amqp:decode-error' } }])
    expect(bench.errors).toEqual([])
  })
})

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

describe('a transaction', () => {
  const coordinator = {
    name: 'attach',
    linkName: 'c',
    handle: 5,
    role: false,
    source: { name: 'source' },
    target: { name: 'coordinator' },
  } as const
  const ask = async (client: Amqp10Client, deliveryId: number, request: Composite) => {
    const body = messageOf('', request)
    // Descriptor and code of a value, then the request.
    const payload = Buffer.concat([Buffer.of(0, 0x53, 0x77), body.subarray(0, body.length - 5)])
    const deliveryTag = Buffer.of(deliveryId)
    client.send({ name: 'transfer', handle: 5, deliveryId, deliveryTag }, payload)
    await settle()
    return client.take('disposition').at(-1)?.state
  }

  /** Sends messages in a transaction. The result commits it, and tells the outcome and how many messages then arrive. */
  async function begun(count: number, payload: Buffer, idleMs = 0) {
    const client = await bench.client()
    await client.ask(coordinator, 'attach')
    await client.sender(0, 'q')
    const declared = await ask(client, 0, { name: 'declare' })
    const txnId = declared?.name === 'declared' ? declared.txnId : undefined
    await bench.clock.advance(idleMs)
    for (let id = 1; id <= count; id++)
      transfer(client, id, payload, { state: { name: 'transactionalState', txnId } })
    await settle()
    return async () => {
      const state = await ask(client, count + 1, { name: 'discharge', txnId })
      await client.receiver(1, address('q'))
      return [state?.name === 'rejected' ? state.error : state, client.take('transfer').length]
    }
  }

  test('times out, counted from its first message [AMQP 1.0 4.5.8]', async () => {
    const late = await begun(1, messageOf('m'))
    const idle = await begun(1, messageOf('m'), TRANSACTION_MS + 1)
    expect(await late()).toMatchObject([{ condition: 'amqp:transaction:timeout' }, 0])
    expect(await idle()).toMatchObject([{ name: 'accepted' }, expect.anything()])
  })

  test('that has grown too large commits none of its messages', async () => {
    const data = Buffer.concat([Buffer.of(0, 0x53, 0x75, 0xb0, 0, 1, 0, 0), Buffer.alloc(65_536)])
    const commit = await begun(520, data)
    expect(await commit()).toMatchObject([{ condition: 'amqp:transaction:rollback' }, 0])
  })

  /** A client with a sender, and the state by which it names its transaction. */
  async function declaredFor(target: string) {
    const client = await bench.client()
    await client.ask(coordinator, 'attach')
    await client.sender(0, target)
    const declared = await ask(client, 0, { name: 'declare' })
    const txnId = declared?.name === 'declared' ? declared.txnId : undefined
    const discharge = (fail = false) => ask(client, 9, { name: 'discharge', txnId, fail })
    return { client, state: { name: 'transactionalState', txnId } as const, discharge }
  }

  test.each([
    [false, 1],
    [true, 0],
  ])('that is discharged with fail %s sends %i direct replies', async (fail, count) => {
    const { client, state, discharge } = await declaredFor('amq.rabbitmq.reply-to.a.b')
    transfer(client, 1, messageOf('reply'), { state })
    await settle()
    expect(bench.replies).toEqual([])
    await discharge(fail)
    expect(bench.replies).toHaveLength(count)
  })

  test('releases a message that no queue wants', async () => {
    const { client, state } = await declaredFor('/exchanges/amq.direct/nobody')
    transfer(client, 1, messageOf('m'), { state })
    await settle()
    expect(client.take('disposition')).toMatchObject([
      { state: { ...state, outcome: { name: 'released' } } },
    ])
  })

  test('lets its messages age in their queue from the commit on', async () => {
    const { client, state, discharge } = await declaredFor('q')
    transfer(client, 1, messageOf('m'), { state })
    await bench.clock.advance(5_000)
    await discharge()
    expect(bench.broker.queue('q')?.ready).toMatchObject([
      { record: { timestamp: bench.clock.wallMs() } },
    ])
  })

  test('gives back what it has settled when its commit fails', async () => {
    const { client, state, discharge } = await declaredFor('q')
    transfer(client, 1, messageOf('m'))
    await client.receiver(1, address('q'))
    const first = client.take('transfer')[0]?.deliveryId
    const accepted = { ...state, outcome: { name: 'accepted' } } as const
    client.send({ name: 'disposition', role: true, first, settled: true, state: accepted })
    vi.spyOn(bench.broker.committing, 'commit').mockRejectedValue(
      new BrokerError('UNAVAILABLE', 'no owner'),
    )
    expect(await discharge()).toMatchObject({ name: 'rejected' })
    expect(client.take('transfer')).toHaveLength(1)
  })

  test('publishes when it is discharged, and not when it fails [AMQP 1.0 4.3]', async () => {
    const client = await bench.client()
    await client.ask(coordinator, 'attach')
    await client.sender(0, 'q')
    let deliveryId = 0
    for (const fail of [true, false]) {
      const declared = await ask(client, deliveryId++, { name: 'declare' })
      const txnId = declared?.name === 'declared' ? declared.txnId : undefined
      transfer(client, deliveryId++, messageOf(`fail ${fail}`), {
        state: { name: 'transactionalState', txnId },
      })
      await settle()
      expect(client.take('disposition')).toMatchObject([{ state: { name: 'transactionalState' } }])
      const state = await ask(client, deliveryId++, { name: 'discharge', txnId, fail })
      expect(state).toEqual({ name: 'accepted' })
    }
    await client.receiver(1, address('q'))
    const texts = client.take('transfer').map(({ payload }) => payload.toString('latin1'))
    expect(texts).toEqual([expect.stringContaining('fail false')])
    const txnId = Buffer.of(1)
    expect(await ask(client, deliveryId, { name: 'discharge', txnId })).toMatchObject({
      error: { condition: 'amqp:transaction:unknown-id' },
    })
  })
})
