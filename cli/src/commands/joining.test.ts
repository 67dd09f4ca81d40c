import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { InternalTls, keepIssuers, updateIssuers, writeToken } from '@robust/proto'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { prepareNode } from './joining.ts'

let data: string
const told: string[] = []
const prepare = (...args: string[]) => prepareNode('placement', args, (text) => told.push(text))

beforeEach(() => {
  data = mkdtempSync(join(tmpdir(), 'robust-joining-'))
  told.length = 0
})

afterEach(() => rmSync(data, { recursive: true, force: true }))

test('the first node that others reach makes an authority, once', async () => {
  const args = ['--data', data, '--listen', '10.0.0.1:1228', '--cluster-id', 'c', '--node-id', 'p1']
  const folder = join(data, 'tls')
  expect(await prepare(...args)).toEqual({ args: [...args, '--internal-tls', folder] })
  const tls = new InternalTls({ directory: folder, isPlainAllowed: false })
  expect([tls.cluster, tls.nodeOf('placement'), tls.authority !== undefined]).toEqual([
    'c',
    'p1',
    true,
  ])
  const operator = new InternalTls({ directory: join(folder, 'operator'), isPlainAllowed: false })
  expect([operator.nodeOf('operator'), operator.authority]).toEqual(['operator', undefined])
  for (const each of [tls, operator]) each.stop()
  expect(told.join()).toContain('robust context add c 10.0.0.1:1228')
  const { authority } = tls
  await prepare(...args)
  expect([told.length, tls.authority]).toEqual([1, authority])
})

test.each([
  ['on loopback', ['--listen', '127.0.0.1:1228']],
  ['whose network is private', ['--listen', '10.0.0.1:1228', '--insecure-internal']],
  ['that has peers', ['--listen=10.0.0.1:1228', '--peers=a=10.0.0.1:1228']],
  ['that joins by addresses', ['--listen', '10.0.0.1:1228', '--join', '10.0.0.2:1228']],
])('a node %s starts as it is told', async (_, flags) => {
  const args = ['--data', data, ...flags]
  expect(await prepare(...args)).toEqual({ args })
  expect(readdirSync(data)).toEqual([])
})

test('a broker that starts again knows the Placement Center nodes that came after its token', async () => {
  const secrets = { id: 'i', secret: 's', authority: 'a' }
  const token = writeToken({ ...secrets, role: 'broker', placement: ['first:1'] })
  writeFileSync(join(data, 'tls.crt'), '')
  keepIssuers(data, ['first:1'])
  updateIssuers(data, ['second:1', 'third:1'])
  const flags = ['--internal-tls', data, '--join', token]
  const { args } = await prepareNode('broker', flags, () => undefined)
  expect(args.join(' ')).toContain('--placement second:1,third:1,first:1')
})

test('what is no token, or cannot be reached, is refused', async () => {
  const everywhere = ['--data', data, '--listen', '0.0.0.0:1228']
  await expect(prepare(...everywhere)).rejects.toThrow('--advertise')
  await expect(prepare('--data', data, '--join', 'robust-x')).rejects.toThrow('no token')
  await expect(prepareNode('broker', ['--join'], () => undefined)).rejects.toThrow('no token')
})
