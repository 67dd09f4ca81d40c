import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { Messaging } from '../../core/messaging.ts'
import { Access } from '../../security/access.ts'
import type { Backend } from '../../security/backends/backend.ts'
import { hashPassword } from '../../security/password-hash.ts'
import { MqttBench } from '../../testing/mqtt-bench.ts'
import { ReasonCode } from './packets.ts'

let bench: MqttBench
let password: string

beforeAll(async () => {
  password = await hashPassword('pw')
  bench = await MqttBench.start(2)
})
afterEach(() => bench.reset())
afterAll(() => bench.stop())

const as = (username: string, more: object = {}) => ({
  username,
  password: Buffer.from('pw'),
  ...more,
})

function users(...names: string[]): void {
  for (const name of names) bench.put('user', name, { tags: [], credentials: { password } })
  bench.put('permission', 'all', { user: '*', action: 'all', pattern: '#', allow: true })
}

async function codeOf(more: object, broker = 0): Promise<number> {
  const client = await bench.raw(broker)
  const connack = await client.connect(more)
  return connack.reasonCode ?? connack.returnCode ?? -1
}

describe('a client id', () => {
  test('is taken over by its own user only, on any broker, also when it is away', async () => {
    users('ann', 'bob')
    const keeps = { sessionExpiryInterval: 100 }
    const ann = await bench.connected(keeps, as('ann', { clientId: 'pump' }))
    for (const broker of [0, 1]) {
      expect(await codeOf(as('bob', { clientId: 'pump', clean: true }), broker)).toBe(0x87)
      expect(await codeOf(as('bob', { clientId: 'pump', protocolVersion: 4 }), broker)).toBe(5)
    }
    await ann.ping()
    ann.drop()
    expect(await codeOf(as('bob', { clientId: 'pump' }), 1)).toBe(0x87)
    const back = await bench.connected(keeps, as('ann', { clientId: 'pump', clean: false }), 1)
    expect(back.connack.sessionPresent).toBe(true)
  })

  test('is anyone’s where that is wanted, and free when its session has ended', async () => {
    users('ann', 'bob')
    const ann = await bench.connected({}, as('ann', { clientId: 'tap' }))
    ann.send({ cmd: 'disconnect' })
    await ann.closed()
    await expect.poll(() => codeOf(as('bob', { clientId: 'tap' }))).toBe(0)
    await bench.connected({}, as('ann', { clientId: 'valve' }))
    bench.set('security.client-id-owner', 'anyone')
    expect(await codeOf(as('bob', { clientId: 'valve' }))).toBe(0)
  })

  test('is never that of the session of a bridge', async () => {
    expect(await codeOf({ clientId: '$bridge/site' })).toBe(ReasonCode.clientIdentifierNotValid)
  })

  test('is nobody’s while there are no users', async () => {
    await bench.connected({}, as('somebody', { clientId: 'open' }))
    expect(await codeOf(as('else', { clientId: 'open' }))).toBe(0)
  })
})

describe('rights by QoS and retain', () => {
  test('are looked at for what is published, subscribed and left as a will', async () => {
    users('ann')
    bench.put('permission', 'q', {
      user: 'ann',
      action: 'all',
      pattern: 'low/#',
      allow: false,
      qos: [2],
    })
    bench.put('permission', 'r', {
      user: 'ann',
      action: 'publish',
      pattern: 'fleeting/#',
      allow: false,
      retain: true,
    })
    const ann = await bench.connected({}, as('ann'))
    expect((await ann.subscribe('low/a', 1)).granted).toEqual([1])
    expect((await ann.subscribe('low/b', 2)).granted).toEqual([ReasonCode.notAuthorized])
    const puback = async (topic: string, retain: boolean) => {
      ann.publish(topic, 'x', { qos: 1, messageId: 1, retain })
      return (await ann.next('puback')).reasonCode
    }
    expect([await puback('fleeting/a', false), await puback('fleeting/a', true)]).toEqual([0, 0x87])
    ann.publish('low/a', 'x', { qos: 2, messageId: 1 })
    expect((await ann.next('pubrec')).reasonCode).toBe(0x87)
    const will = { topic: 'fleeting/will', payload: Buffer.from('x'), qos: 0, retain: true }
    expect(await codeOf(as('ann', { will }))).toBe(0x87)
  })
})

describe('rights that change', () => {
  const keeps = { sessionExpiryInterval: 100 }
  const deny = (pattern: string, more: object = {}): void =>
    bench.put('permission', pattern, { user: 'ann', action: 'all', pattern, allow: false, ...more })
  const annAs = (clientId: string) => bench.connected(keeps, as('ann', { clientId, clean: false }))

  async function publish(...topics: string[]): Promise<void> {
    const bob = await bench.connected({}, as('bob'), 1)
    for (const topic of topics) {
      bob.publish(topic, 'x', { qos: 1, messageId: 1 })
      await bob.next('puback')
    }
  }

  test('leave a subscription alone that is allowed at its QoS only', async () => {
    users('ann', 'bob')
    const ann = await annAs('by-qos')
    await ann.subscribe('sure/a', 1)
    deny('sure/#', { qos: [0] })
    await ann.ping()
    const back = await annAs('by-qos')
    await publish('sure/a')
    expect((await back.next('publish')).topic).toBe('sure/a')
  })

  test('are not tried again on the clients of other users', async () => {
    users('ann')
    const ann = await bench.connected({}, as('ann'))
    await ann.subscribe('calm/a', 1)
    deny('first')
    await ann.ping()
    const tried = vi.spyOn(Access.prototype, 'maySubscribe')
    onTestFinished(() => tried.mockRestore())
    deny('second', { user: 'nobody' })
    await ann.ping()
    expect(tried).not.toHaveBeenCalled()
    deny('calm/#')
    expect((await ann.next('disconnect')).reasonCode).toBe(ReasonCode.notAuthorized)
  })

  test('hold for a subscription that waits for its claim', async () => {
    users('ann')
    const ann = await bench.connected({}, as('ann'))
    const claim = vi.spyOn(Messaging.prototype, 'claim').mockImplementationOnce(async () => {
      deny('sole/#')
      await bench.connected({}, as('ann'))
      return true
    })
    onTestFinished(() => claim.mockRestore())
    const { granted } = await ann.subscribe('$exclusive/sole/a', 1)
    expect(granted).toEqual([ReasonCode.notAuthorized])
  })

  test('end a subscription that is denied at its QoS only', async () => {
    users('ann')
    const ann = await bench.connected({}, as('ann'))
    await ann.subscribe('low/a', 2)
    deny('low/#', { qos: [2] })
    expect((await ann.next('disconnect')).reasonCode).toBe(ReasonCode.notAuthorized)
  })

  test('keep from a client what its inbox took while it was away', async () => {
    users('ann', 'bob')
    const ann = await annAs('away')
    await ann.subscribe('away/secret', 1)
    await ann.subscribe('away/open', 1)
    ann.send({ cmd: 'disconnect' })
    await ann.closed()
    deny('away/secret')
    await publish('away/secret', 'away/open')
    const back = await annAs('away')
    expect((await back.next('publish')).topic).toBe('away/open')
  })

  test('take a session out of its shared subscription, which then keeps nothing for it', async () => {
    users('ann', 'bob')
    const ann = await annAs('member')
    await ann.subscribe('$share/g/jobs/#', 1)
    deny('jobs/#')
    await ann.closed()
    await annAs('member')
    await publish('jobs/early')
    const bob = await bench.connected({}, as('bob'))
    await bob.subscribe('$share/g/jobs/#', 1)
    await publish('jobs/late')
    expect((await bob.next('publish')).topic).toBe('jobs/late')
  })

  test('end a connection without the will that it may not publish any more', async () => {
    users('ann', 'bob')
    const bob = await bench.connected({}, as('bob'))
    await bob.subscribe('last/#', 1)
    const will = { topic: 'last/will', payload: Buffer.from('x'), qos: 1 }
    const ann = await bench.connected({}, as('ann', { clientId: 'testator', will }))
    deny('last/will')
    expect((await ann.next('disconnect')).reasonCode).toBe(ReasonCode.notAuthorized)
    // The next connection waits for the end of the one before, and for its will.
    await bench.connected({}, as('ann', { clientId: 'testator' }))
    await publish('last/word')
    expect((await bob.next('publish')).topic).toBe('last/word')
  })

  const ann = (more: object) => () =>
    bench.put('user', 'ann', { tags: [], credentials: { password }, ...more })
  test.each([
    ['deleted', 'last/word', () => bench.remove('user', 'ann')],
    ['disabled', 'last/word', ann({ disabled: true })],
    ['given another password', 'last/will', ann({ credentials: {} })],
  ])('of a user that is %s leave %s as the next message', async (_, next, change) => {
    users('ann', 'bob')
    const bob = await bench.connected({}, as('bob'))
    await bob.subscribe('last/#', 1)
    const will = { topic: 'last/will', payload: Buffer.from('x'), qos: 1 }
    const client = await bench.connected({}, as('ann', { clientId: 'testator', will }))
    change()
    await client.closed()
    users('ann')
    await bench.connected({}, as('ann', { clientId: 'testator' }))
    await publish('last/word')
    expect((await bob.next('publish')).topic).toBe(next)
  })

  test('with the first user leave no will of a client that had proved nothing', async () => {
    const will = { topic: 'first/will', payload: Buffer.from('x'), retain: true }
    const nobody = await bench.connected({}, { clientId: 'unproved', will: { ...will, qos: 1 } })
    users('bob')
    await nobody.closed()
    const bob = await bench.connected({}, as('bob', { clientId: 'unproved' }))
    await bob.subscribe('first/#', 1)
    await publish('first/word')
    expect((await bob.next('publish')).topic).toBe('first/word')
  })

  test('hold for a level that is called like a property of every object', async () => {
    users('ann')
    deny('class/constructor')
    const ann = await bench.connected({}, as('ann'))
    expect((await ann.subscribe('class/constructor')).granted).toEqual([ReasonCode.notAuthorized])
  })
})

describe('a back end', () => {
  test('that is down keeps clients out with 0x88, and users of the metadata come in', async () => {
    const backend: Backend = {
      name: 'x',
      check: () => Promise.reject(new Error('down')),
      stop: () => undefined,
    }
    users('ann')
    bench.backends.push(backend)
    expect(await codeOf(as('other'))).toBe(ReasonCode.serverUnavailable)
    expect(await codeOf(as('other', { protocolVersion: 4 }))).toBe(3)
    expect(await codeOf(as('ann'))).toBe(0)
  })

  test('says for how long a client may stay, and what it may do', async () => {
    const until = bench.cluster.clock.wallMs() + 30_000
    const rules = [{ action: 'publish' as const, pattern: 'mine', allow: true }]
    bench.backends.push({
      name: 'x',
      check: async () => ({ kind: 'in', user: 'f', isAdmin: false, rules, until }),
      stop: () => undefined,
    })
    const client = await bench.connected({}, as('f'))
    client.publish('mine', 'x', { qos: 1, messageId: 1 })
    expect((await client.next('puback')).reasonCode).toBe(0)
    client.publish('not', 'x', { qos: 1, messageId: 2 })
    expect((await client.next('puback')).reasonCode).toBe(0x87)
    await bench.advance(32_000)
    expect((await client.next('disconnect')).reasonCode).toBe(ReasonCode.notAuthorized)
  })
})
