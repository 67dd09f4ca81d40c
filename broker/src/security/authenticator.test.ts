import { describe, expect, test, vi } from 'vitest'
import { ResourceCache } from '../cluster/resource-cache.ts'
import { Access, type Rule } from './access.ts'
import { type Anonymous, Authenticator, type Credentials } from './authenticator.ts'
import { hashPassword, isPassword } from './password-hash.ts'

let version = 0

function bench(anonymous: Anonymous = 'loopback') {
  const resources = new ResourceCache()
  const put = (kind: string, name: string, value: object): void => {
    version++
    const json = JSON.stringify(value)
    resources.apply([{ kind, tenant: '', name, created: version, version, value: json }], [])
  }
  const remove = (kind: string, name: string): void => {
    resources.apply([], [{ kind, tenant: '', name }])
  }
  const openness = { holds: true }
  const security = new Authenticator({
    resources,
    anonymous: () => anonymous,
    opensWithoutUsers: () => openness.holds,
  })
  const revoked: string[] = []
  security.onRevoked((user) => revoked.push(user))
  const credentials = {
    clientId: 'c1',
    username: undefined,
    password: undefined,
    certificateName: undefined,
    remoteAddress: '127.0.0.1',
  }
  const from = (more: Partial<Credentials> = {}) =>
    security.authenticate({ ...credentials, ...more })
  const now = (more: Partial<Credentials> = {}) =>
    security.authenticateNow({ ...credentials, ...more })
  const login = (username: string, password: string, more: Partial<Credentials> = {}) =>
    from({ username, password: Buffer.from(password), ...more })
  return { put, remove, from, now, login, revoked, openness, failures: security.failures.byName }
}

describe('hashPassword', () => {
  test('isPassword knows the password and no other, and refuses what is no hash', async () => {
    const hash = await hashPassword('sécret')
    expect(hash).toMatch(/^scrypt\$16384\$8\$1\$/)
    expect(await hashPassword('sécret')).not.toBe(hash)
    expect(await isPassword('sécret', hash)).toBe(true)
    expect(await isPassword('secret', hash)).toBe(false)
    for (const bad of ['', 'plain', 'scrypt$3$8$1$eA==$eA==', 'scrypt$99999999999$8$1$eA==$eA==']) {
      expect(await isPassword('sécret', bad)).toBe(false)
    }
  })
})

test('isPassword checks hashes that RabbitMQ has made', async () => {
  const stored = 'rabbitmq-sha256$ZvDk/QNA66+fPZc0wnP1q0PVT/yLAtFmGqJ9FX3E3+tAAFof'
  expect(await isPassword('s3cret', stored)).toBe(true)
  for (const [password, hash] of [
    ['S3cret', stored],
    ['s3cret', stored.replace('sha256', 'sha512')],
    ['s3cret', stored.replace('sha256', 'md5')],
    ['', 'rabbitmq-sha256$'],
  ] as const) {
    expect(await isPassword(password, hash)).toBe(false)
  }
})

describe('Authenticator', () => {
  test('a local user comes in from this machine only', async () => {
    const { put, login } = bench('always')
    put('user', 'guest', { credentials: { password: await hashPassword('guest') }, isLocal: true })
    expect(await login('guest', 'guest')).toMatchObject({ kind: 'in' })
    const remoteAddress = '10.0.0.7'
    expect(await login('guest', 'guest', { remoteAddress })).toEqual({ kind: 'bad-credentials' })
  })

  test('without users lets in who comes by loopback, whatever they say, and nobody else', async () => {
    const { from, login } = bench()
    expect(await from()).toMatchObject({ kind: 'in', access: undefined })
    expect(await login('x', 'y')).toMatchObject({ kind: 'in', access: undefined })
    for (const remoteAddress of ['::1', '::ffff:127.0.0.1', 'unix']) {
      expect((await from({ remoteAddress })).kind).toBe('in')
    }
    expect((await from({ remoteAddress: '10.0.0.1' })).kind).toBe('not-authorised')
    expect((await bench('always').from({ remoteAddress: '10.0.0.1' })).kind).toBe('in')
    expect((await bench('never').from()).kind).toBe('not-authorised')
  })

  test('without users goes by rules as soon as there is one, and who came in before comes again', async () => {
    const { put, remove, login, revoked } = bench()
    put('permission', 'r', { user: '*', action: 'publish', pattern: 'may/#' })
    expect(revoked).toEqual(['anonymous'])
    const found = await login('x', 'y')
    const access = found.kind === 'in' ? found.access : undefined
    expect(access?.mayPublish('may/a', { qos: 0, retain: false })).toBe(true)
    expect(access?.mayPublish('b', { qos: 0, retain: false })).toBe(false)
    remove('permission', 'r')
    expect(revoked).toHaveLength(2)
    expect(await login('x', 'y')).toMatchObject({ kind: 'in', access: undefined })
  })

  test('without users goes by no rule for one that there is not yet', async () => {
    const { put, login, revoked } = bench()
    put('permission', 'r', { user: 'ann', action: 'publish', pattern: 'may/#' })
    expect(revoked).toEqual([])
    expect(await login('ann', 'y')).toMatchObject({ kind: 'in', access: undefined })
  })

  test('does not let in everybody again when the last user has gone, until that is wanted', async () => {
    const { put, remove, from, openness } = bench()
    put('user', 'ann', { credentials: {} })
    openness.holds = false
    remove('user', 'ann')
    expect((await from()).kind).toBe('not-authorised')
    openness.holds = true
    expect((await from()).kind).toBe('in')
  })

  test('the first user ends that, and is told from all others', async () => {
    const { put, from, login, revoked } = bench()
    put('user', 'ann', { credentials: { password: await hashPassword('pw') }, tags: ['admin'] })
    expect(revoked).toEqual(['anonymous'])
    expect((await from()).kind).toBe('not-authorised')
    expect((await login('ann', 'wrong')).kind).toBe('bad-credentials')
    expect((await login('bob', 'pw')).kind).toBe('bad-credentials')
    expect((await from({ username: 'ann' })).kind).toBe('bad-credentials')
    expect(await login('ann', 'pw')).toMatchObject({ kind: 'in', user: 'ann', access: undefined })
    expect(await login('ann', 'pw', { remoteAddress: '10.0.0.1' })).toMatchObject({ kind: 'in' })
  })

  test('a password that changed is wrong at once, though it was right before', async () => {
    const { put, login, revoked } = bench()
    put('user', 'ann', { credentials: { password: await hashPassword('old') } })
    expect((await login('ann', 'old')).kind).toBe('in')
    put('user', 'ann', { credentials: { password: await hashPassword('new') } })
    expect(revoked).toContain('ann')
    expect((await login('ann', 'old')).kind).toBe('bad-credentials')
    expect((await login('ann', 'new')).kind).toBe('in')
    put('user', 'ann', { credentials: { password: await hashPassword('new') }, disabled: true })
    expect((await login('ann', 'new')).kind).toBe('bad-credentials')
  })

  test('at once known are those who need no password, and a password that was right before', async () => {
    const { put, now, login, failures } = bench()
    expect(now()?.kind).toBe('in')
    expect(now({ remoteAddress: '10.0.0.1' })?.kind).toBe('not-authorised')
    put('user', 'ann', { credentials: { password: await hashPassword('pw') } })
    const ann = { username: 'ann', password: Buffer.from('pw') }
    const wrong = { username: 'ann', password: Buffer.from('wrong') }
    expect(now(ann)).toBeUndefined()
    await login('ann', 'pw')
    expect(now(ann)).toMatchObject({ kind: 'in', user: 'ann' })
    // One that was not right before takes time, so that nobody learns of it by trying many.
    expect(now(wrong)).toBeUndefined()
    // Nor does a name that there is not.
    expect(now({ username: 'bob', password: Buffer.from('pw') })).toBeUndefined()
    put('user', 'ann', { credentials: { password: await hashPassword('pw') } })
    expect(now(ann)).toBeUndefined()
    put('user', 'ann', { credentials: { password: await hashPassword('pw') }, disabled: true })
    expect(now(ann)).toBeUndefined()
    expect((await login('ann', 'pw')).kind).toBe('bad-credentials')
    expect((await login('bob', 'pw')).kind).toBe('bad-credentials')
    expect(Object.fromEntries(failures)).toEqual({ 'not-authorised': 1, 'bad-credentials': 2 })
  })

  test('clients that come at once with one password are checked together, others are not', async () => {
    const { put, login } = bench()
    put('user', 'ann', { credentials: { password: await hashPassword('pw') } })
    put('user', 'bob', { credentials: { password: await hashPassword('pw') } })
    const coming = ['pw', 'wrong', 'pw', 'wrong'].map((password) => login('ann', password))
    const other = login('bob', 'pw')
    const kinds = (await Promise.all([...coming, other])).map(({ kind }) => kind)
    expect(kinds).toEqual(['in', 'bad-credentials', 'in', 'bad-credentials', 'in'])
    const before = process.cpuUsage()
    await login('ann', 'wrong')
    const one = process.cpuUsage(before)
    await Promise.all(Array.from({ length: 40 }, () => login('ann', 'wrong')))
    const both = process.cpuUsage(before)
    expect(both.user - one.user).toBeLessThan(one.user * 20)
  })

  test('who is shut out while its password is checked does not come in', async () => {
    const { put, login } = bench()
    const password = await hashPassword('pw')
    put('user', 'ann', { credentials: { password } })
    const coming = login('ann', 'pw')
    put('user', 'ann', { credentials: { password }, disabled: true })
    expect((await coming).kind).toBe('bad-credentials')
  })

  test('a verified certificate is as good as a password for the user of its name', async () => {
    const { put, from } = bench()
    put('user', 'device', { credentials: {} })
    expect(await from({ certificateName: 'device' })).toMatchObject({ kind: 'in', user: 'device' })
    expect((await from({ certificateName: 'other' })).kind).toBe('not-authorised')
    expect((await from({ username: 'device' })).kind).toBe('bad-credentials')
  })

  test('rules hold as they are now, those of everybody too', async () => {
    const { put, remove, login } = bench()
    put('user', 'ann', { credentials: { password: await hashPassword('pw') } })
    const found = await login('ann', 'pw')
    const access = found.kind === 'in' ? found.access : undefined
    expect(access?.mayPublish('a/b')).toBe(false)
    put('permission', '1', { user: 'ann', action: 'publish', pattern: 'a/#', allow: true })
    expect(access?.mayPublish('a/b')).toBe(true)
    put('permission', '2', { user: '*', action: 'all', pattern: 'a/secret', allow: false })
    expect(access?.mayPublish('a/secret')).toBe(false)
    remove('permission', '1')
    expect(access?.mayPublish('a/b')).toBe(false)
  })
})

describe('Access', () => {
  const access = (rules: readonly Rule[], clientId = 'c1') =>
    new Access('ann', { clientId, address: '127.0.0.1' }, () => rules)
  const allow = (action: Rule['action'], pattern: string): Rule => ({
    action,
    pattern,
    allow: true,
  })
  const deny = (action: Rule['action'], pattern: string): Rule => ({
    action,
    pattern,
    allow: false,
  })

  test('what no rule allows is denied, and a rule that denies wins', () => {
    const { mayPublish, maySubscribe } = bound(
      access([allow('all', 'a/#'), deny('publish', 'a/x')]),
    )
    expect(['a', 'a/b', 'a/x', 'b'].map(mayPublish)).toEqual([true, true, false, false])
    expect(['a/#', 'a/+', '#', '+/b'].map(maySubscribe)).toEqual([true, true, false, false])
  })

  test('a subscription that would see something denied is denied as a whole', () => {
    const { maySubscribe } = bound(access([allow('subscribe', '#'), deny('subscribe', 'a/secret')]))
    expect(['a/+', 'a/#', '#', 'a/open', 'b/#'].map(maySubscribe)).toEqual([
      ...[false, false, false, true, true],
    ])
  })

  test('the user and the client id stand in patterns, unless they would change their meaning', () => {
    const rules = [allow('publish', 'from/%u/%c')]
    expect(access(rules).mayPublish('from/ann/c1')).toBe(true)
    expect(access(rules).mayPublish('from/ann/c2')).toBe(false)
    expect(access(rules, '#').mayPublish('from/ann/anything')).toBe(false)
    expect(access(rules, 'a/b').mayPublish('from/ann/a/b')).toBe(false)
  })

  test('a denial holds for a client id of several levels', () => {
    const rules = [allow('publish', '#'), { ...allow('publish', 'd/%c/x'), allow: false }]
    const client = access(rules, 'a/b')
    expect([client.mayPublish('d/a/b/x'), client.mayPublish('d/a/c/x')]).toEqual([false, true])
  })

  const many = Array.from({ length: 100 }, (_, at) => allow('all', `t${at}`))

  test('a further client reads no rule that is about another name', () => {
    let reads = 0
    const counted = {
      ...allow('all', ''),
      get pattern() {
        reads++
        return 'other'
      },
    }
    const rules = [...many, counted]
    access(rules).mayPublish('t0')
    reads = 0
    const it = access(rules)
    expect([
      it.may('describe', 'address', 't1'),
      it.mayPublish('t2'),
      it.maySubscribe('t3'),
    ]).not.toContain(false)
    expect(reads).toBe(0)
  })

  test('a client gathers all its rules once, and again when they have changed', () => {
    const host = vi.fn()
    let rules = [...many, Object.defineProperty(allow('all', 'tenants/x/q'), 'host', { get: host })]
    const it = new Access('ann', { clientId: 'c', address: '::1' }, () => rules)
    expect([it.isInvitedTo('x'), it.isInvitedTo('y')]).toEqual([true, false])
    expect(host).toHaveBeenCalledTimes(1)
    rules = many
    expect(it.isInvitedTo('x')).toBe(false)
  })

  test('any two rules decide among many others as they do alone', () => {
    const names = ['a', 'a/b', 'a/ann', 'a/%u', 'a/+', '#', '*', 'tenants/x/q']
    const manners: Partial<Rule>[] = [
      {},
      { prefix: true },
      { on: 'group' },
      { host: '10.0.0.1' },
      { matches: () => true },
    ]
    const all = names.flatMap((name) => manners.map((more) => ({ ...allow('all', name), ...more })))
    const others = many.slice(0, 20).map((rule): Rule => ({ ...rule, on: 'cluster' }))
    const decisions = (it: Access) =>
      [
        it.isInvitedTo('x'),
        it.mayWithAny('publish', 'address'),
        ...names.flatMap((name) => [
          it.mayPublish(name),
          it.maySubscribe(name),
          it.may('describe', 'address', name),
          it.may('describe', 'group', name),
        ]),
      ].join()
    for (const one of all) {
      for (const other of all) {
        const two = [one, { ...other, allow: false }]
        expect(decisions(access([...two, ...others]))).toBe(decisions(access(two)))
      }
    }
  })

  function bound(of: Access) {
    return {
      mayPublish: (address: string) => of.mayPublish(address),
      maySubscribe: (filter: string) => of.maySubscribe(filter),
    }
  }
})

describe('Access by QoS and retain', () => {
  const access = (...rules: Rule[]) =>
    new Access('u', { clientId: 'c', address: '127.0.0.1' }, () => rules)
  const all = { action: 'all', pattern: '#', allow: true } as const

  test('denies what a rule denies for its QoS, and nothing else', () => {
    const it = access(all, { ...all, pattern: 'a', allow: false, qos: [1, 2] })
    const may = (qos: number) => it.mayPublish('a', { qos, retain: false })
    expect([may(0), may(1), may(2), may(0)]).toEqual([true, false, false, true])
    expect([it.maySubscribe('a', 0), it.maySubscribe('a', 2)]).toEqual([true, false])
    expect(it.mayPublish('b', { qos: 2, retain: false })).toBe(true)
  })

  test('allows what a rule allows for messages that are not to be retained', () => {
    const it = access({ ...all, retain: false })
    expect(it.mayPublish('a', { qos: 1, retain: false })).toBe(true)
    expect(it.mayPublish('a', { qos: 1, retain: true })).toBe(false)
    expect(it.maySubscribe('a', 1)).toBe(true)
  })

  test('a prefix is for what begins so, also of a filter, and is for no wildcard', () => {
    const it = access({ ...all, pattern: 'shop/or', prefix: true })
    expect([it.mayPublish('shop/orders'), it.mayPublish('shop/other')]).toEqual([true, false])
    const may = (filter: string) => it.maySubscribe(filter)
    expect(['shop/orders/+', 'shop/or#', 'shop/+', 'shop/#', '#'].map(may)).toEqual([
      ...[true, false, false, false, false],
    ])
    const denied = access(all, { ...all, pattern: 'shop/or', prefix: true, allow: false })
    const mayNot = ['shop/orders/+', 'shop/+', 'shop/#', '#', 'shop', 'park/#'].map((filter) =>
      denied.maySubscribe(filter),
    )
    expect(mayNot).toEqual([false, false, false, false, true, true])
  })

  test('a rule for an address of clients is for no others', () => {
    expect(access({ ...all, host: '127.0.0.1' }).mayPublish('a')).toBe(true)
    expect(access({ ...all, host: '127.0.0.2' }).mayPublish('a')).toBe(false)
    expect(access(all, { ...all, host: '127.0.0.1', allow: false }).maySubscribe('a')).toBe(false)
  })

  test('a rule for a group is for no address, and a topic is not called like a question', () => {
    const it = access(
      { ...all, on: 'group', pattern: '*' },
      { ...all, pattern: 'create address x' },
    )
    expect([it.mayPublish('a'), it.maySubscribe('a')]).toEqual([false, false])
    expect(it.may('subscribe', 'group', 'a/#')).toBe(true)
    expect(it.mayPublish('create address x')).toBe(true)
    expect(it.may('create', 'address', 'x')).toBe(false)
  })

  test('who may with some of a kind, and is not denied all of it, may with any', () => {
    const may = (...rules: Rule[]) => access(...rules).mayWithAny('publish', 'address')
    expect(may({ ...all, pattern: 'a' })).toBe(true)
    expect(may({ ...all, pattern: 'a' }, { ...all, pattern: 'a/b', allow: false })).toBe(true)
    expect(may(all, { ...all, allow: false })).toBe(false)
    expect(may({ ...all, action: 'subscribe' })).toBe(false)
  })
})
