/** Refusals and rights by certificate, over real sockets. That links work as ever over TLS is in link.test.ts. */
import 'reflect-metadata'
import { webcrypto, X509Certificate } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { credentials, Server, status } from '@grpc/grpc-js'
import * as x509 from '@peculiar/x509'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { HealthClient, HealthService } from '../gen/health.ts'
import { dialLink } from '../link/dial-link.ts'
import { LinkBrokenError, LinkRefusedError } from '../link/hello.ts'
import { listenOnSharedPort, type SharedPort } from '../link/shared-port.ts'
import { serveHealthAndReflection } from '../standard-services.ts'
import { type IssueOptions, TestTrust } from '../testing/trust.ts'
import { createAuthority, issueCertificate, keepCertificate } from './authority.ts'
import { accessRules, type Callers, serverAccess } from './callers.ts'
import { type InternalTls, type PeerSecurity, PLAIN } from './internal-tls.ts'

const STORAGE = { role: 'storage', node: 's1' } as const
const BROKER = { role: 'broker', node: 'b1' } as const

let trust: TestTrust
const cleanups: (() => unknown)[] = []

beforeEach(async () => {
  trust = await TestTrust.create('c')
})

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
  trust.remove()
})

interface Served {
  readonly address: string
  readonly refusals: string[]
  readonly refusedFrom: string[]
}

/** A storage node that brokers open links to; `check` of its health is for `callers`. */
async function serve(tls: InternalTls | undefined, callers: Callers = ['broker']): Promise<Served> {
  const refusals: string[] = []
  const refusedFrom: string[] = []
  const onRefused = ({ from, reason }: { from: string; reason: string }): void => {
    refusals.push(reason)
    refusedFrom.push(from)
  }
  const rules = accessRules(HealthService, { check: callers, watch: [] })
  const grpc = new Server(serverAccess(tls, rules, onRefused))
  serveHealthAndReflection(grpc, [])('SERVING')
  const services = [
    {
      name: 'echo',
      protocolVersion: 1,
      frameBytesMax: 1_000,
      callers: ['broker'] as const,
      greet: () => ({ clusterId: 'c', senderId: '', incarnation: 'i' }),
      opened: () => ({ frame: () => undefined, closed: () => undefined }),
    },
  ]
  const port: SharedPort = await listenOnSharedPort({
    host: '127.0.0.1',
    port: 0,
    grpc,
    services,
    tls,
    onRefused,
  })
  cleanups.push(async () => {
    await port.close(0)
    grpc.forceShutdown()
  })
  return { address: `127.0.0.1:${port.port}`, refusals, refusedFrom }
}

async function link(address: string, security: PeerSecurity, senderId = 'b1'): Promise<void> {
  const identity = { clusterId: 'c', senderId, incarnation: 'i' }
  const common = { service: 'echo', protocolVersion: 1, frameBytesMax: 1_000 }
  const opened = await dialLink({ ...common, address, identity, security }, () => ({
    frame: () => undefined,
    closed: () => undefined,
  }))
  opened.destroy('the test is over')
}

/** The code of the answer. */
function check(address: string, security: PeerSecurity): Promise<status> {
  const client = new HealthClient(address, security.credentials, {
    'grpc.use_local_subchannel_pool': 1,
  })
  return new Promise<status>((resolve) => {
    client.check({ service: '' }, (error) => resolve(error?.code ?? status.OK))
  }).finally(() => client.close())
}

test('links and calls work between processes with certificates', async () => {
  const { address, refusals } = await serve(await trust.open(STORAGE))
  const security = (await trust.open(BROKER)).towards('storage', 's1')
  await link(address, security)
  expect(await check(address, security)).toBe(status.OK)
  expect(refusals).toEqual([])
})

describe('a caller is refused', () => {
  async function refused(
    named: Parameters<TestTrust['issue']>[0],
    options: IssueOptions,
    reason: string,
  ): Promise<void> {
    const { address, refusals } = await serve(await trust.open(STORAGE))
    const security = (await trust.open(named, options)).towards('storage')
    await expect(link(address, security, '')).rejects.toThrow()
    expect(refusals.join()).toContain(reason)
    expect(await check(address, security)).not.toBe(status.OK)
  }

  test('whose certificate has expired', () => refused(BROKER, { days: -1 }, 'CERT_HAS_EXPIRED'))

  test('whose certificate is self-made, with the names of the cluster', async () => {
    const authority = await createAuthority('c')
    await refused(BROKER, { authority }, 'its certificate is refused')
  })

  test('of another cluster of the same authority', async () => {
    const { address, refusals } = await serve(await trust.open(STORAGE))
    const folder = await trust.issue({ ...BROKER, cluster: 'd' })
    const [cert, key, ca] = ['tls.crt', 'tls.key', 'ca.crt'].map((name) => trust.read(folder, name))
    // It does not mind who answers.
    const secure = async (socket: Socket): Promise<Socket> =>
      connect({ socket, cert, key, ca, checkServerIdentity: () => undefined })
    await expect(link(address, { ...PLAIN, secure }, '')).rejects.toBeInstanceOf(LinkBrokenError)
    expect(refusals).toEqual(['broker b1 is of cluster d'])
  })

  test('of another role', () =>
    refused({ role: 'placement', node: 'p1' }, {}, 'placement p1 may not open links to echo'))

  test('that claims the name of another node', async () => {
    const { address, refusals } = await serve(await trust.open(STORAGE))
    const security = (await trust.open(BROKER)).towards('storage')
    await expect(link(address, security, 'b2')).rejects.toBeInstanceOf(LinkRefusedError)
    expect(refusals).toEqual(['broker b1 of c says that it is b2 of c'])
  })

  test('whose certificate was revoked', async () => {
    const folder = await trust.issue(BROKER)
    const { serialNumber } = new X509Certificate(trust.read(folder, 'tls.crt'))
    const directory = await trust.issue(STORAGE)
    writeFileSync(join(directory, 'ca.crl'), await revocationOf(serialNumber))
    const { address, refusals } = await serve(trust.reopen(directory))
    const security = trust.reopen(folder).towards('storage')
    await expect(link(address, security)).rejects.toBeInstanceOf(LinkBrokenError)
    expect(refusals.join()).toContain('CERT_REVOKED')
  })

  test('that has no certificate, and is told so where it speaks links', async () => {
    const { address, refusals } = await serve(await trust.open(STORAGE))
    await expect(link(address, PLAIN)).rejects.toThrow('--internal-tls')
    expect(await check(address, PLAIN)).toBe(status.UNAVAILABLE)
    const ca = Buffer.from(trust.authority.certificate)
    const none = credentials.createSsl(ca, null, null, {
      checkServerIdentity: () => undefined,
    })
    expect(await check(address, { ...PLAIN, credentials: none })).toBe(status.PERMISSION_DENIED)
    expect(refusals.at(-1)).toBe('a certificate of this cluster is needed')
  })

  test('by gRPC, where its role has no right', async () => {
    const { address } = await serve(await trust.open(STORAGE), ['operator'])
    const broker = (await trust.open(BROKER)).towards('storage')
    const operator = (await trust.open({ role: 'operator', node: 'ann' })).towards('storage')
    expect(await check(address, broker)).toBe(status.PERMISSION_DENIED)
    expect(await check(address, operator)).toBe(status.OK)
  })
})

test('a node that has a valid certificate of another role, or name, is not taken for who is meant', async () => {
  const { address } = await serve(await trust.open({ role: 'broker', node: 'b2' }))
  const tls = await trust.open(BROKER)
  for (const security of [tls.towards('storage'), tls.towards('broker', 'b3')]) {
    await expect(link(address, security)).rejects.toBeInstanceOf(LinkRefusedError)
    expect(await check(address, security)).toBe(status.UNAVAILABLE)
  }
  expect(await check(address, tls.towards('broker', 'b2'))).toBe(status.OK)
})

test('a node whose certificate is refused tells the address of the caller that hung up', async () => {
  const { address, refusedFrom } = await serve(await trust.open(STORAGE, { days: -1 }))
  await expect(link(address, (await trust.open(BROKER)).towards('storage'))).rejects.toThrow()
  await expect.poll(() => refusedFrom).toEqual([expect.stringMatching(/^127\.0\.0\.1:\d+$/)])
})

test('a cluster changes to certificates node by node: old, optional and new ones reach each other', async () => {
  const optional = await trust.open(STORAGE, { isPlainAllowed: true })
  const both = await serve(optional)
  const old = await serve(undefined)
  const next = await serve(await trust.open({ role: 'storage', node: 's2' }))
  const changing = await trust.open(BROKER, { isPlainAllowed: true })
  for (const [{ address }, security] of [
    [both, PLAIN],
    [both, changing.towards('storage')],
    [both, (await trust.open({ role: 'broker', node: 'b1' })).towards('storage')],
    [old, changing.towards('storage')],
    [next, changing.towards('storage')],
  ] as const) {
    await link(address, security)
    expect(await check(address, security)).toBe(status.OK)
  }
})

test('certificates and their authority are replaced without a restart', async () => {
  const { address } = await serve(await trust.open(STORAGE))
  const tls = await trust.open(BROKER)
  const security = tls.towards('storage')
  await link(address, security)
  const next = await createAuthority('c')
  const both = `${trust.authority.certificate}${next.certificate}`
  const folders = [trust.folderOf(STORAGE), trust.folderOf(BROKER)]
  const identities = [STORAGE, BROKER].map((each) => ({ cluster: 'c', ...each }))
  // Everybody trusts both before anybody has a certificate of the new one; then the old one goes.
  for (const [authority, authorities] of [
    [trust.authority, both],
    [next, both],
    [next, next.certificate],
  ] as const) {
    for (const [at, identity] of identities.entries()) {
      const pair = await issueCertificate(authority, [identity])
      keepCertificate(folders[at] as string, pair, authorities)
      await link(address, security)
    }
    await new Promise((resolve) => setTimeout(resolve, 2_100))
    await link(address, security)
    expect(await check(address, security)).toBe(status.OK)
  }
  const before = await issueCertificate(trust.authority, [{ cluster: 'c', ...BROKER }])
  const left = join(trust.folderOf(BROKER), 'left')
  keepCertificate(left, before, both)
  await expect(link(address, trust.reopen(left).towards('storage'))).rejects.toThrow()
}, 20_000)

test('each of two authorities has its own list of revoked certificates', async () => {
  const next = await createAuthority('c')
  const both = `${trust.authority.certificate}${next.certificate}`
  const issue = async (name: string): Promise<string> => {
    const folder = join(trust.folderOf(BROKER), name)
    keepCertificate(folder, await issueCertificate(next, [{ cluster: 'c', ...BROKER }]), both)
    return folder
  }
  const [good, revoked] = [await issue('good'), await issue('revoked')]
  const { serialNumber } = new X509Certificate(trust.read(revoked, 'tls.crt'))
  const directory = await trust.issue(STORAGE)
  const lists = [await revocationOf('01'), await revocationOf(serialNumber, next)]
  writeFileSync(join(directory, 'ca.crt'), both)
  writeFileSync(join(directory, 'ca.crl'), lists.join('\n'))
  const { address, refusals } = await serve(trust.reopen(directory))
  await link(address, trust.reopen(good).towards('storage'))
  await expect(link(address, trust.reopen(revoked).towards('storage'))).rejects.toThrow()
  expect(refusals.join()).toContain('CERT_REVOKED')
})

async function revocationOf(
  serialNumber: string,
  { certificate, key } = trust.authority,
): Promise<string> {
  const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
  const body = Buffer.from(key.replaceAll(/-----.*?-----|\s/g, ''), 'base64')
  const signingKey = await webcrypto.subtle.importKey('pkcs8', body, algorithm, false, ['sign'])
  const crl = await x509.X509CrlGenerator.create({
    issuer: new x509.X509Certificate(certificate).subject,
    thisUpdate: new Date(Date.now() - 60_000),
    nextUpdate: new Date(Date.now() + 86_400_000),
    signingAlgorithm: algorithm,
    signingKey: signingKey as never,
    entries: [{ serialNumber, revocationDate: new Date() }],
  })
  return crl.toString('pem').replaceAll(' CRL-', ' X509 CRL-')
}
