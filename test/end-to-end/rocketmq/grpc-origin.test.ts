// A client over gRPC is known by its certificate, and by the address that a load balancer names, as those of other protocols are.

import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { credentials, Metadata } from '@grpc/grpc-js'
import { Code, HeartbeatRequest, MessagingServiceClient } from '@robust/proto/rocketmq'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { TestAuthority } from '../../support/certificates.ts'
import { startCluster, type TestCluster } from '../../support/cluster.ts'

let cluster: TestCluster
let folder: string
let authority: TestAuthority

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'robust-rocketmq-tls-'))
  authority = await TestAuthority.create(folder, 'test')
  const server = await authority.issue('localhost')
  const flags = [
    `tls-cert=${server.certificate}`,
    `tls-key=${server.key}`,
    `tls-client-ca=${authority.file}`,
    'proxy-protocol=rocketmq-grpc',
  ].flatMap((setting) => ['--set', `broker.${setting}`])
  cluster = await startCluster('--nodes', '1', '--placement', '1', '--storage', 'memory:', ...flags)
  await robust('user', 'create', 'ann', '--no-password')
  await robust('ban', 'add', 'address', '203.0.113.9')
})

afterAll(async () => {
  await cluster?.purge()
  rmSync(folder, { recursive: true, force: true })
})

async function robust(...args: string[]): Promise<void> {
  expect(await cluster.robust(...args)).toMatchObject({ code: 0 })
}

/** Resolves with the status of a heartbeat that comes through a balancer. */
async function statusFor(name: string, address: string) {
  const balancer = createServer((socket) => {
    const broker = connect(cluster.rocketMqGrpcPort(1), '127.0.0.1')
    broker.write(`PROXY TCP4 ${address} 127.0.0.1 4000 8081\r\n`)
    pipeline(socket, broker, socket, () => undefined)
  })
  await once(balancer.listen(0, '127.0.0.1'), 'listening')
  const { key, certificate } = await authority.issue(name)
  const [ca, ...own] = [authority.file, key, certificate].map((file) => readFileSync(file))
  const client = new MessagingServiceClient(
    `127.0.0.1:${(balancer.address() as AddressInfo).port}`,
    credentials.createSsl(ca, ...own),
    { 'grpc.ssl_target_name_override': 'localhost' },
  )
  onTestFinished(() => {
    client.close()
    balancer.close()
  })
  const headers = Metadata.fromHttp2Headers({ 'x-mq-client-id': 'c' })
  return new Promise((resolve) =>
    client.heartbeat(HeartbeatRequest.fromPartial({}), headers, (error, told) =>
      resolve(error ?? told.status),
    ),
  )
}

test.each([
  ['ann', '203.0.113.8', { code: Code.OK }],
  ['bob', '203.0.113.8', { code: Code.UNAUTHORIZED, message: 'the client may not come in' }],
  ['ann', '203.0.113.9', { code: Code.UNAUTHORIZED, message: 'the client is banned' }],
])('the certificate of %s, from %s', async (name, address, status) => {
  await expect.poll(() => statusFor(name, address), { timeout: 10_000 }).toMatchObject(status)
})
