// Two clusters by mistake with one storage: the second is refused and told so, the first goes on. Then it is taken over.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { runRobust, startCluster, type TestCluster } from '../support/cluster.ts'
import { mosquittoPub, mosquittoSub } from '../support/mqtt-clients.ts'
import { startStorageNode } from '../support/storage-nodes.ts'

const SMALL = ['--nodes', '1', '--placement', '1', '--shards', '8']
const cleanups: (() => Promise<unknown> | unknown)[] = []

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
})

async function cluster(...flags: string[]): Promise<TestCluster> {
  const started = await startCluster(...SMALL, ...flags)
  cleanups.push(() => started.purge())
  return started
}

test('a second cluster is refused by the storage of the first, until it takes it over', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'robust-shared-'))
  cleanups.push(() => rmSync(folder, { recursive: true, force: true }))
  const url = `leveldb:${join(folder, 'data')}`
  const node = await startStorageNode(url)
  cleanups.push(() => node.kill())
  const storage = ['--storage', `robust://${node.address}`]
  const first = await cluster(...storage)
  const keep = ['-q', '1', '-r', '-t', 'kept']
  await mosquittoPub(first.mqttPort(1), ...keep, '-m', 'of the first')

  const fresh = await runRobust(join(folder, 'home'), ['cluster', 'up', ...SMALL, ...storage])
  expect(fresh.stderr).toContain('holds the data of another cluster')
  expect(fresh.code).toBe(73)
  // One that has been there is refused by the storage itself.
  const second = await cluster('--no-internal-tls')
  await second.robust('cluster', 'down')
  const refused = await second.robust('cluster', 'up', ...storage, '--timeout', '5')
  expect(refused.stderr).toMatch(/belongs to cluster local-\w+\/\w+, not to local-/)
  expect(refused.code).toBe(75)
  await mosquittoPub(first.mqttPort(1), ...keep, '-m', 'still of the first')
  expect((await first.robust('cluster', 'status')).code).toBe(0)

  expect((await first.robust('cluster', 'down')).code).toBe(0)
  await node.kill()
  expect((await first.robust('storage', 'take-over', `${url}-misspelt`)).code).not.toBe(0)
  const taken = await first.robust('storage', 'take-over', url)
  expect(taken.stdout).toMatch(/belonged to cluster local-\w+\/\w+; the next other cluster/)
  const again = await startStorageNode(url, { port: node.port })
  cleanups.push(() => again.kill())
  expect((await second.robust('cluster', 'up')).code).toBe(0)
  const read = ['-q', '1', '-t', 'kept', '-C', '1', '-W', '10']
  expect(await mosquittoSub(second.mqttPort(1), ...read)).toBe('still of the first\n')
})
