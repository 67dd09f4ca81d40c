// Join tokens against a real node with certificates.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Metadata, type ServiceError, status } from '@grpc/grpc-js'
import {
  createAuthority,
  enroll,
  InternalTls,
  issueCertificate,
  issuersIn,
  type JoinToken,
  type KeyPair,
  keepCertificate,
  keepIssuers,
  type PeerRole,
  placement as wire,
} from '@robust/proto'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { createPlacement, type Placement } from '../placement.ts'

const QUIET = { level: 'error', debug() {}, info() {}, warn() {}, error() {} }
const opened: InternalTls[] = []
let directory: string
let authority: KeyPair
let node: Placement
let address: string

async function certificates(role: PeerRole, name: string): Promise<string> {
  const folder = join(directory, `${role}-${name}`)
  const pair = await issueCertificate(authority, [{ cluster: 'c', role, node: name }])
  keepCertificate(folder, pair, authority.certificate)
  return folder
}

function open(folder: string): InternalTls {
  const tls = new InternalTls({ directory: folder, isPlainAllowed: false })
  opened.push(tls)
  return tls
}

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'robust-tokens-'))
  authority = await createAuthority('c')
  const folder = await certificates('placement', 'p1')
  writeFileSync(join(folder, 'ca.key'), authority.key)
  node = createPlacement({
    config: {
      nodeId: undefined,
      clusterId: undefined,
      host: '127.0.0.1',
      port: 0,
      internalTls: { directory: folder, isPlainAllowed: false },
      members: [],
      dataDir: join(directory, 'data'),
      shardCount: 4,
      preset: { heartbeatMs: 100, leaseTtlMs: 1_000 },
      logLevel: 'error',
    },
    log: () => ({ ...QUIET }),
    onFatal: () => undefined,
  })
  await node.start()
  address = `127.0.0.1:${node.port}`
  // Until it leads.
  await vi.waitFor(() => create({ role: 'storage' }), { timeout: 10_000 })
})

afterAll(async () => {
  for (const tls of opened) tls.stop()
  await node.stop()
  rmSync(directory, { recursive: true, force: true })
})

type Asked = Partial<wire.CreateTokenRequest> & { readonly role: PeerRole }

async function create(asked: Asked, as: PeerRole = 'operator'): Promise<JoinToken> {
  const { credentials } = open(await certificates(as, 'x')).towards('placement', 'p1')
  const client = new wire.PlacementClient(address, credentials)
  const request = { nodeId: '', ttlSeconds: 60, by: 'ann', ...asked }
  const { placementAddresses, ...reply } = await new Promise<wire.CreateTokenReply>(
    (done, fail) => {
      const options = { deadline: Date.now() + 5_000 }
      client.createToken(request, new Metadata(), options, (error, made) =>
        error ? fail(error) : done(made),
      )
    },
  ).finally(() => client.close())
  return { ...reply, role: asked.role, placement: placementAddresses }
}

test('a storage node learns the members long before its certificate is due', async () => {
  const folder = await certificates('storage', 's1')
  const known = address.replace('127.0.0.1', 'localhost')
  keepIssuers(folder, ['127.0.0.1:1', known])
  open(folder)
  await expect.poll(() => issuersIn(folder), { timeout: 20_000 }).toEqual([known, address])
}, 30_000)

describe('a join token', () => {
  test('lets one node in, once, with the role that it was made for', async () => {
    const token = await create({ role: 'broker' })
    const folder = join(directory, 'joined')
    await enroll(token, 'b1', folder)
    const tls = open(folder)
    expect([tls.cluster, tls.nodeOf('broker'), tls.authority]).toEqual(['c', 'b1', undefined])
    await expect(enroll(token, 'b2', join(directory, 'again'))).rejects.toThrow('was used')
  })

  test('that two use at once lets one of them in', async () => {
    const token = await create({ role: 'broker' })
    const tries = ['b3', 'b4'].map((name) => enroll(token, name, join(directory, name)))
    const settled = await Promise.allSettled(tries)
    expect(settled.map((each) => each.status).toSorted()).toEqual(['fulfilled', 'rejected'])
  })

  test('for a Placement Center node brings the key by which that one vouches for others', async () => {
    const folder = join(directory, 'p2')
    await enroll(await create({ role: 'placement' }), 'p2', folder)
    expect(open(folder).authority?.key).toBe(authority.key)
  })

  test('is refused when it is guessed, expired, for another node, or for one that there is', async () => {
    const token = await create({ role: 'broker', nodeId: 'b5' })
    const to = join(directory, 'refused')
    await expect(enroll({ ...token, secret: 'x' }, 'b5', to)).rejects.toThrow('the token')
    await expect(enroll({ ...token, id: '1' }, 'b5', to)).rejects.toThrow('the token')
    await expect(enroll(token, 'b6', to)).rejects.toThrow('the token')
    await expect(enroll(await create({ role: 'placement' }), 'p1', to)).rejects.toThrow('there is')
    const short = await create({ role: 'broker', ttlSeconds: 1 })
    await new Promise((done) => setTimeout(done, 1_100))
    await expect(enroll(short, 'b7', to)).rejects.toThrow('has expired')
  })

  test('is told to nobody but the cluster that made it', async () => {
    const token = await create({ role: 'broker' })
    const stranger = { ...token, authority: 'of another cluster' }
    await expect(enroll(stranger, 'b8', join(directory, 'b8'))).rejects.toThrow(
      'not of the cluster',
    )
    await enroll(token, 'b8', join(directory, 'b8'))
  })

  test('is made by operators only, also not as a resource', async () => {
    const refused = { code: status.PERMISSION_DENIED }
    await expect(create({ role: 'operator' }, 'broker')).rejects.toMatchObject(refused)
    const { credentials } = open(await certificates('broker', 'b9')).towards('placement')
    const client = new wire.PlacementClient(address, credentials)
    const key = { kind: 'join-token', tenant: '', name: 'mine' }
    const put = new Promise<ServiceError | null>((done) => {
      client.putResource({ key, value: '{}', by: '' }, (error) => done(error))
    })
    expect(await put).toMatchObject({ code: status.INVALID_ARGUMENT })
    client.close()
  })
})
