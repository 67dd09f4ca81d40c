import { control } from '@robust/proto'
import { createMemoryStorage, setBaseOffset } from '@robust/storage-adapters'
import { expect, test, vi } from 'vitest'
import { ShardWriter } from '../core/shard-writer.ts'
import { batchOf } from '../testing/log-fixtures.ts'
import { settle, VirtualClock } from '../testing/virtual-clock.ts'
import { Backups } from './backups.ts'

async function copiedShard(storageUrl = 'robust://storage:1778') {
  const [storage, clock] = [createMemoryStorage(), new VirtualClock()]
  const onLost = () => undefined
  const writer = new ShardWriter({ shard: 3, epoch: 1, owner: 'b1/x', storage, clock, onLost })
  await writer.open()
  const backups = new Backups({ hosted: { all: () => [{ writer }] }, storage, clock, storageUrl })
  const ask = (step: 'COPY' | 'HOLD' | 'RELEASE', more = {}) =>
    backups.answer(
      control.BackupRequest.fromPartial({
        id: 'one',
        ...more,
        step: control.BackupStep[`BACKUP_STEP_${step}`],
      }),
    )
  const write = (key: string, bytes = 1) => {
    writer.put(key, new Uint8Array(bytes))
    return settle()
  }
  const [first] = (await ask('COPY')).shards
  return { storage, writer, clock, ask, write, first }
}

test('Backups commit nothing between hold and release, and hand over all that came before', async () => {
  const { writer, ask, write } = await copiedShard()
  await write('before')
  expect(Buffer.from((await ask('HOLD')).frames).includes('before')).toBe(true)
  await write('after')
  expect(writer.commitNumber).toBe(1)
  expect((await ask('RELEASE')).shards).toMatchObject([{ shard: 3, commitNumber: 1 }])
  await settle()
  expect(writer.commitNumber).toBe(2)
})

test('Backups let writes go on when the command dies during the hold, and forget it later', async () => {
  const { writer, clock, ask, write, first } = await copiedShard()
  await ask('HOLD')
  await write('waits')
  await clock.advance(2_000)
  expect(writer.commitNumber).toBe(1)
  expect((await ask('RELEASE')).shards).toEqual([])
  await clock.advance(30_000)
  expect((await ask('COPY')).shards[0]?.copy).not.toBe(first?.copy)
})

test('Backups keep a copy for a command that only releases now and then', async () => {
  const { clock, ask, first } = await copiedShard()
  await clock.advance(20_000)
  await ask('RELEASE')
  await clock.advance(20_000)
  expect((await ask('COPY')).shards[0]?.copy).toBe(first?.copy)
})

test('Backups give up a copy that is not fetched, rather than fill the memory', async () => {
  const { ask, write } = await copiedShard()
  for (let count = 0; count < 13; count++) await write('large', 8 * 1024 * 1024)
  await expect(ask('COPY')).rejects.toThrow('clients write faster')
})

/** Three batches, together larger than a page, and the first reply of a second backup. */
async function longLog(storageUrl?: string, batchBytes = 300_000) {
  const { storage, writer, ask } = await copiedShard(storageUrl)
  const operations = [0, 1, 2].map((expectedOffset) => {
    const batch = batchOf([`k=${'v'.repeat(batchBytes)}`])
    setBaseOffset(batch, expectedOffset)
    return { kind: 'append', log: 'a', expectedOffset, batch } as const
  })
  await storage.commit({ shard: writer.shard, epoch: 1, commitNumber: 1, operations })
  const copy = (borrowedUntil = 0) => ask('COPY', { id: 'two', borrows: true, borrowedUntil })
  return { copy, first: await copy() }
}

test('Backups lend the rest of a long log, and send what the borrower has left', async () => {
  const { copy, first } = await longLog()
  expect(first).toMatchObject({ shards: [], loan: { log: 'a', fromOffset: 1, toOffset: 3 } })
  expect(await copy(2)).toMatchObject({ readBytes: 0, loan: { fromOffset: 2 } })
  const last = await copy(2)
  expect(last).toMatchObject({ shards: [{ shard: 3 }], loan: undefined })
  expect(Math.floor(last.readBytes / 300_000)).toBe(1)
})

test('Backups read only the first batch of a log that they lend', async () => {
  const { first } = await longLog(undefined, 100_000)
  expect(first.loan).toMatchObject({ fromOffset: 1, toOffset: 3 })
})

test('Backups tell nobody the URL of Redis, which may hold a password', async () => {
  const { first } = await longLog('redis://:secret@host:6379')
  expect(first).toMatchObject({ shards: [{ shard: 3 }], loan: undefined })
})

test('Backups write nothing to a storage that is intact, since it may be full', async () => {
  const { storage, ask } = await copiedShard()
  const commit = vi.spyOn(storage, 'commit')
  await ask('COPY', { id: 'two' })
  await settle()
  expect(commit).not.toHaveBeenCalled()
})

test('Backups do not vouch for an idle shard whose storage has been emptied', async () => {
  const { storage, clock, ask, write } = await copiedShard()
  await write('precious')
  const empty = createMemoryStorage()
  for (const call of ['scan', 'stats', 'open', 'commit'] as const) {
    Object.assign(storage, { [call]: empty[call].bind(empty) })
  }
  await ask('COPY', { id: 'two' })
  await Promise.all([ask('HOLD', { id: 'two' }), clock.advance(1_000)])
  expect((await ask('RELEASE', { id: 'two' })).shards).toEqual([])
})
