import {
  AddPermissionCommand,
  CreateQueueCommand,
  DeleteQueueCommand,
  ListQueuesCommand,
  ReceiveMessageCommand,
  SendMessageCommand,
  SetQueueAttributesCommand,
  StartMessageMoveTaskCommand,
} from '@aws-sdk/client-sqs'
import { Sha256 } from '@smithy/core/checksum'
import { SignatureV4 } from '@smithy/signature-v4'
import { afterEach, describe, expect, test } from 'vitest'
import { cpuMsOf } from '../../testing/cpu-time.ts'
import { clientOf, refusal } from '../../testing/sqs-client.ts'
import { SqsBench } from '../../testing/sqs-fixtures.ts'

const running: SqsBench[] = []

afterEach(async () => {
  await Promise.all(running.splice(0).map((bench) => bench.stop()))
})

describe('users', () => {
  async function withUsers() {
    const bench = await new SqsBench().start()
    running.push(bench)
    const { resources } = bench
    resources.set('user', 'root', { credentials: {}, tags: ['admin'] })
    for (const name of ['ann', 'bob', 'eve']) resources.set('user', name, { credentials: {} })
    for (const user of ['root', 'ann', 'bob']) {
      resources.set('access-key', `AK${user}`, { user, secret: `secret-of-${user}` })
    }
    resources.set('access-key', 'AKeve', {
      user: 'eve',
      secret: 'secret-of-eve',
      account: '222222222222',
    })
    const as = (user: string, secret = `secret-of-${user}`) =>
      clientOf(bench.endpoint, { keyId: `AK${user}`, secret })
    const create = new CreateQueueCommand({ QueueName: 'q' })
    const url = (await as('root').send(create)).QueueUrl as string
    return { bench, resources, as, url }
  }
  const send = (url: string) => new SendMessageCommand({ QueueUrl: url, MessageBody: 'm' })

  test('must sign, with their own secret, in time', async () => {
    const { bench, as, url } = await withUsers()
    expect((await fetch(`${bench.endpoint}?Action=ListQueues`)).status).toBe(403)
    expect((await refusal(as('root', 'wrong').send(send(url))))?.name).toMatch(
      /SignatureDoesNotMatch|InvalidSignatureException/,
    )
    expect((await refusal(as('nobody').send(send(url))))?.name).toMatch(
      /InvalidClientTokenId|UnrecognizedClientException/,
    )
    const late = as('root')
    late.config.systemClockOffset = -20 * 60_000
    expect((await refusal(late.send(send(url))))?.message).toMatch(/Signature expired/)
    await as('root').send(send(url))
  })

  test('of a tenant that is named like the default account do not get its queues', async () => {
    const { resources, as, url } = await withUsers()
    const tenant = '000000000000'
    resources.set('tenant', tenant, { isIsolated: true })
    resources.set('user', 'ann', { credentials: {}, tenant, tags: ['tenant-admin'] })
    expect((await refusal(as('ann').send(send(url))))?.message).toMatch('cannot use SQS')
  })

  test('may do what rules allow for queues/NAME', async () => {
    const { resources, as, url } = await withUsers()
    expect(await refusal(as('ann').send(send(url)))).toMatchObject({
      message:
        'User: ann is not authorized to perform: sqs:SendMessage on the resource: arn:aws:sqs:eu-west-1:000000000000:q',
    })
    const rule = { user: 'ann', action: 'publish', pattern: 'queues/q' }
    resources.set('permission', 'p1', rule)
    await as('ann').send(send(url))
    const { QueueUrls } = await as('ann').send(new ListQueuesCommand({}))
    expect(QueueUrls).toEqual([url])
    const receive = { QueueUrl: url }
    expect((await refusal(as('ann').send(new ReceiveMessageCommand(receive))))?.message).toMatch(
      'not authorized',
    )
    resources.set('permission', 'p2', { ...rule, action: 'subscribe' })
    await as('ann').send(new ReceiveMessageCommand(receive))
    await as('ann').send(new DeleteQueueCommand(receive))
  })

  test('need the right to publish at the address for which a queue stands', async () => {
    const { bench, resources, as, url } = await withUsers()
    await bench.queues.change('q', () => ({ bindings: ['a/b'] }))
    const rule = { user: 'ann', action: 'publish', pattern: 'queues/q' }
    resources.set('permission', 'p1', rule)
    expect(await refusal(as('ann').send(send(url)))).toMatchObject({
      name: expect.stringMatching('AccessDenied'),
      message: expect.stringContaining('the address a/b'),
    })
    expect(bench.published).toEqual([])
    resources.set('permission', 'p2', { ...rule, pattern: 'a/#' })
    await as('ann').send(send(url))
    await as('root').send(send(url))
    expect(bench.published.map(({ address }) => address)).toEqual(['a/b', 'a/b'])
    // The receiver of an address's messages has no say in who sends.
    await bench.queues.change('q', () => ({ bindings: ['a/b', 'c'] }))
    resources.set('permission', 'p2', undefined)
    await as('ann').send(send(url))
  })

  test('may do what the policy of a queue allows them or their account, and not what it denies', async () => {
    const { as, url } = await withUsers()
    expect((await refusal(as('eve').send(send(url))))?.message).toMatch('not authorized')
    await as('root').send(
      new AddPermissionCommand({
        QueueUrl: url,
        Label: 'eve',
        AWSAccountIds: ['222222222222'],
        Actions: ['SendMessage'],
      }),
    )
    await as('eve').send(send(url))
    const statement = (Effect: string, user: string, more: object = {}) => ({
      Effect,
      Principal: { AWS: `arn:aws:iam::000000000000:user/${user}` },
      Action: 'sqs:Send*',
      Resource: '*',
      ...more,
    })
    const Policy = JSON.stringify({
      Statement: [
        { Effect: 'Allow', Principal: '*', Action: 'sqs:*', Resource: '*' },
        statement('Deny', 'bob'),
      ],
    })
    const set = (policy: string) =>
      as('root').send(
        new SetQueueAttributesCommand({ QueueUrl: url, Attributes: { Policy: policy } }),
      )
    await set(Policy)
    await as('ann').send(send(url))
    expect((await refusal(as('bob').send(send(url))))?.message).toMatch('not authorized')
    // Nobody knows here what is asked for: it allows nothing, and is not taken as a denial.
    const Condition = { ArnEquals: { 'aws:SourceArn': 'arn:aws:sns:x' } }
    await set(JSON.stringify({ Statement: statement('Allow', 'ann', { Condition }) }))
    expect((await refusal(as('ann').send(send(url))))?.message).toMatch('not authorized')
    const denial = set(JSON.stringify({ Statement: statement('Deny', 'ann', { Condition }) }))
    expect((await refusal(denial))?.name).toBe('InvalidAttributeValue')
  })

  const arn = (name: string) => `arn:aws:sqs:eu-west-1:000000000000:${name}`
  const set = (QueueUrl: string, name: 'Policy' | 'RedrivePolicy', value: object) =>
    new SetQueueAttributesCommand({ QueueUrl, Attributes: { [name]: JSON.stringify(value) } })
  const redrive = (url: string, to: string) =>
    set(url, 'RedrivePolicy', { deadLetterTargetArn: arn(to), maxReceiveCount: 1 })
  const policy = (url: string, Effect: string, more: object = {}) =>
    set(url, 'Policy', { Statement: { Effect, Principal: '*', Action: 'sqs:*', ...more } })

  test('send dead letters, and move them back, only where they may send', async () => {
    const { bench, resources, as, url } = await withUsers()
    await bench.queues.create('dead', {})
    resources.set('permission', 'p1', { user: 'ann', action: 'all', pattern: 'queues/q' })
    expect((await refusal(as('ann').send(redrive(url, 'dead'))))?.message).toMatch(
      `sqs:SendMessage on the resource: ${arn('dead')}`,
    )
    resources.set('permission', 'p2', { user: 'ann', action: 'publish', pattern: 'queues/dead' })
    await as('ann').send(redrive(url, 'dead'))

    resources.set('permission', 'p3', { user: 'bob', action: 'all', pattern: 'queues/dead' })
    const back = new StartMessageMoveTaskCommand({ SourceArn: arn('dead') })
    expect((await refusal(as('bob').send(back)))?.message).toMatch(
      `sqs:SendMessage on the resource: ${arn('q')}`,
    )
    resources.set('permission', 'p4', { user: 'bob', action: 'publish', pattern: 'queues/q' })
    await as('bob').send(back)
  })

  test('of another tenant do not publish at an address by their own rules', async () => {
    const { bench, resources, as, url } = await withUsers()
    resources.set('tenant', 'acme', { isIsolated: true })
    resources.set('user', 'ann', { credentials: {}, tenant: 'acme', tags: ['tenant-admin'] })
    await as('root').send(policy(url, 'Allow'))
    await as('ann').send(send(url))
    await bench.queues.change('q', () => ({ bindings: ['a/b'] }))
    expect((await refusal(as('ann').send(send(url))))?.message).toMatch('the address a/b')
  })

  test('that administer a tenant are above its policies, and no others', async () => {
    const { resources, as, url } = await withUsers()
    resources.set('tenant', 'acme', { isIsolated: true })
    resources.set('user', 'ann', { credentials: {}, tenant: 'acme', tags: ['tenant-admin'] })
    const { QueueUrl = '' } = await as('ann').send(new CreateQueueCommand({ QueueName: 'q' }))
    await as('ann').send(policy(QueueUrl, 'Deny'))
    await as('ann').send(send(QueueUrl))
    expect((await refusal(as('ann').send(send(url))))?.message).toMatch('not authorized')
  })

  test('cannot set a policy that would fail the requests of others', async () => {
    const { as, url } = await withUsers()
    for (const more of [{ Action: 1 }, { Resource: [{}] }, { Principal: { AWS: 222222222222 } }]) {
      const refused = await refusal(as('root').send(policy(url, 'Allow', more)))
      expect(refused?.name).toBe('InvalidAttributeValue')
    }
    await as('root').send(policy(url, 'Allow', { Principal: { Service: 'sns.amazonaws.com' } }))
  })

  test('are denied by a wildcard of their region a queue that has no region', async () => {
    const { bench, resources, as } = await withUsers()
    await bench.queues.create('any', {})
    resources.set('permission', 'p1', { user: 'ann', action: 'all', pattern: '#' })
    await as('root').send(policy('any', 'Deny', { Resource: arn('*') }))
    expect((await refusal(as('ann').send(send('any'))))?.message).toMatch('not authorized')
  })

  test('only send to the exclusive queue of a connection', async () => {
    const { bench, as } = await withUsers()
    const lifetime = { exclusiveTo: 'a connection', untilUnused: false, idleMs: undefined }
    await bench.queues.create('own', { lifetime })
    await as('root').send(send('own'))
    const own = { QueueUrl: 'own' }
    const received = await refusal(as('root').send(new ReceiveMessageCommand(own)))
    const deleted = await refusal(as('root').send(new DeleteQueueCommand(own)))
    for (const refused of [received, deleted]) expect(refused?.message).toMatch('not authorized')
  })

  test('that are disabled, or gone, do not come in any more', async () => {
    const { resources, as, url } = await withUsers()
    resources.set('user', 'root', { credentials: {}, tags: ['admin'], disabled: true })
    expect((await refusal(as('root').send(send(url))))?.message).toMatch('may not come in')
    resources.set('user', 'root', { credentials: {}, tags: ['admin'] })
    await as('root').send(send(url))
    resources.set('access-key', 'AKroot', undefined)
    expect((await refusal(as('root').send(send(url))))?.message).toMatch('token')
  })

  const allow = (QueueUrl: string, user: string) => {
    const Principal = { AWS: `arn:aws:iam::000000000000:user/${user}` }
    const Policy = JSON.stringify({ Statement: { Effect: 'Allow', Action: '*', Principal } })
    return new SetQueueAttributesCommand({ QueueUrl, Attributes: { Policy } })
  }

  test('are compared with a long principal in linear time', async () => {
    const { as, url } = await withUsers()
    await as('root').send(allow(url, `${'/'.repeat(32_000)}\n`))
    const ann = as('ann')
    const ask = () => Promise.all(Array.from({ length: 5 }, () => refusal(ann.send(send(url)))))
    expect(await cpuMsOf(ask)).toBeLessThan(1_500)
  })

  test('cannot make a policy of any size', async () => {
    const { as, url } = await withUsers()
    expect((await refusal(as('root').send(allow(url, 'a'.repeat(33_000)))))?.name).toBe(
      'InvalidAttributeValue',
    )
    const AWSAccountIds = Array(1_100).fill('222222222222')
    const add = new AddPermissionCommand({
      QueueUrl: url,
      Label: 'l',
      Actions: ['*'],
      AWSAccountIds,
    })
    expect((await refusal(as('root').send(add)))?.name).toBe('OverLimit')
  })

  test('may hand on a presigned request, for a time', async () => {
    const { url } = await withUsers()
    const presigned = async (offsetMs: number) => {
      const { hostname, port, host, pathname } = new URL(url)
      const signer = new SignatureV4({
        service: 'sqs',
        region: 'eu-west-1',
        sha256: Sha256,
        credentials: { accessKeyId: 'AKroot', secretAccessKey: 'secret-of-root' },
      })
      const signed = await signer.presign(
        {
          method: 'GET',
          protocol: 'http:',
          hostname,
          port: Number(port),
          path: pathname,
          headers: { host },
          query: { Action: 'SendMessage', MessageBody: 'by anybody', Version: '2012-11-05' },
        },
        { expiresIn: 60, signingDate: new Date(Date.now() + offsetMs) },
      )
      const query = new URLSearchParams(signed.query as Record<string, string>)
      return fetch(`${url}?${query}`)
    }
    expect((await presigned(0)).status).toBe(200)
    const late = await presigned(-120_000)
    expect([late.status, await late.text()]).toEqual([403, expect.stringMatching('RequestExpired')])
  })
})
