import { Readable } from 'node:stream'
import { expect, test, vi } from 'vitest'
import { expectCode, put } from '../conformance/fixtures.ts'
import { createMemoryStorage } from '../memory/memory-adapter.ts'
import type { StorageAdapter } from '../storage-adapter.ts'
import { BACKUP_HEAD, encodeBackupEnd, encodeChange, restoreBackup } from './backup-file.ts'
import { exportFrames, importFrames, nothingTransferred } from './transfer.ts'
import { whyUnfinished } from './unfinished.ts'

const SHARDS = [0, 1, 2]
const memory = () => Object.assign(createMemoryStorage(), { adopt: async () => undefined })

function backupOf(name: string) {
  const identity = { epoch: 1, commitNumber: 1, incarnation: 'one' }
  const shards = SHARDS.map((shard) => ({ ...identity, shard, copy: `${name}-${shard}` }))
  const changes = shards.map(({ copy }) => encodeChange(copy, [put('k', 'v')]))
  const end = encodeBackupEnd({ time: '', shards, metadata: Buffer.from('m') })
  return { shards, file: Readable.from([Buffer.from(BACKUP_HEAD), ...changes, end]) }
}

function restore(storage: StorageAdapter, name = 'checked'): Promise<void> {
  const { shards } = backupOf('checked')
  return restoreBackup(backupOf(name).file, storage, { shards, commitBytes: 1 })
}

async function exportAndImport(storage: StorageAdapter): Promise<void> {
  const [source, sum] = [memory(), nothingTransferred()]
  await restore(source)
  await importFrames(exportFrames(source, sum), storage, { forNewCluster: true, sum })
}

async function stateOf(storage: StorageAdapter): Promise<string> {
  const marks = await Promise.all(SHARDS.map((shard) => whyUnfinished(storage, shard)))
  if (marks.some(Boolean)) return 'marked'
  const values = await Promise.all(SHARDS.map((shard) => storage.get(shard, 'k')))
  return values.every(Boolean) ? 'whole' : 'partial'
}

test.each([restore, exportAndImport])('%o leaves a mark wherever it stops', async (fill) => {
  const storage = memory()
  const commit = storage.commit.bind(storage)
  const states: string[] = []
  vi.spyOn(storage, 'commit').mockImplementation(async (request) => {
    const result = await commit(request)
    states.push(await stateOf(storage))
    return result
  })
  await fill(storage)
  expect(states.join(' ')).toMatch(/^(marked )+whole( whole)*$/)
})

test('a restore fails if another backup has replaced the file since the check', async () => {
  const storage = memory()
  await expectCode(restore(storage, 'newer'), 'DATA_LOSS')
  expect(await stateOf(storage)).toBe('marked')
})
