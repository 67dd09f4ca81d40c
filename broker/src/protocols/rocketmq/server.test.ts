import { createHmac } from 'node:crypto'
import { credentials, Metadata } from '@grpc/grpc-js'
import { MessagingServiceClient, QueryRouteRequest } from '@robust/proto/rocketmq'
import { expect, onTestFinished, test } from 'vitest'
import { TenantLimits } from '../../core/tenant-limits.ts'
import { AccessKeys } from '../../security/access-keys.ts'
import { Authenticator } from '../../security/authenticator.ts'
import { Bans } from '../../security/bans.ts'
import { RocketMqBench } from '../../testing/rocketmq-fixtures.ts'
import { LocalResources } from '../../testing/sqs-fixtures.ts'
import { RocketMqServer } from './server.ts'

function signedAt(wallMs: number): Metadata {
  const time = new Date(wallMs).toISOString().replaceAll(/[-:]|\.\d+/g, '')
  const signature = createHmac('sha1', 'secret').update(time).digest('hex')
  return Metadata.fromHttp2Headers({
    'x-mq-client-id': 'c',
    'x-mq-date-time': time,
    authorization: `Credential=key Signature=${signature}`,
  })
}

async function started() {
  const bench = await new RocketMqBench().start()
  const { clock } = bench.logs
  const resources = new LocalResources()
  resources.set('tenant', 'acme', { isIsolated: true })
  resources.set('user', 'ann', { tenant: 'acme', tags: ['tenant-admin'] })
  resources.set('access-key', 'key', { user: 'ann', secret: 'secret' })
  const live = () => ({ publish: () => true, listen: () => Promise.resolve() })
  const tenants = new TenantLimits({ self: 'b1', clock, live, peers: () => [] })
  tenants.set('acme', { 'max-connections': 1 })
  const nothing = (): void => undefined
  const server = new RocketMqServer({
    self: 'b1',
    clock,
    resources,
    tenantOf: () => bench.servicesOptions(),
    listenOptions: {
      host: '127.0.0.1',
      ports: { 'rocketmq-grpc': 0 },
      proxied: [],
      tls: undefined,
    },
    authenticator: new Authenticator({ resources, anonymous: () => 'never' }),
    accessKeys: new AccessKeys(resources),
    bans: new Bans(resources, () => clock.wallMs()),
    admission: { ...bench.doors().admission, tenants },
    log: { debug: nothing, info: nothing, warn: nothing, error: nothing },
  })
  const [endpoint] = await server.start()
  onTestFinished(() => server.stop())
  /** Asks over a new connection, which stays; resolves with whether the broker has answered. */
  const isAnswered = (): Promise<boolean> => {
    const own = { 'grpc.use_local_subchannel_pool': 1 }
    const address = `127.0.0.1:${endpoint?.port}`
    const client = new MessagingServiceClient(address, credentials.createInsecure(), own)
    onTestFinished(() => client.close())
    const asked = QueryRouteRequest.fromPartial({})
    return new Promise((resolve) =>
      client.queryRoute(asked, signedAt(clock.wallMs()), (error) => resolve(error === null)),
    )
  }
  return { bench, resources, tenants, server, isAnswered }
}

test("RocketMqServer does not count a deleted tenant's gRPC connection against its namesake", async () => {
  const { resources, tenants, isAnswered } = await started()
  await isAnswered()
  expect(tenants.enter('acme')).toContain('limit')
  resources.set('tenant', 'acme', undefined)
  resources.set('tenant', 'acme', { isIsolated: true })
  expect(tenants.enter('acme')).toBeUndefined()
})

test('RocketMqServer takes gRPC connections while it is drained, and the drain does not wait for them', async () => {
  const { bench, server, isAnswered } = await started()
  const { nodes } = bench
  bench.refusal = 'overloaded'
  expect(await isAnswered()).toBe(false)
  bench.nodes = [{ node: 'b2', host: '0.0.0.0', port: 11_011 }]
  expect(await isAnswered()).toBe(true)
  expect(server.connections).toBe(0)
  bench.nodes = nodes
  server.ownersChanged()
  expect(server.connections).toBeGreaterThan(0)
})
