import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import {
  append,
  covering,
  expectCode,
  openWriter,
  put,
  readAll,
  shard,
} from '../conformance/fixtures.ts'
import { openLevelDbStorage } from '../leveldb/leveldb-adapter.ts'
import { createMemoryStorage } from '../memory/memory-adapter.ts'
import { baseOffset, nextOffset } from '../record-batch/record-batch.ts'
import type { Operation, StorageAdapter } from '../storage-adapter.ts'
import {
  BACKUP_HEAD,
  encodeBackupEnd,
  encodeChange,
  inspectBackup,
  restoreBackup,
} from './backup-file.ts'
import { type LentPart, readLent, ShardCopy } from './shard-copy.ts'

const COMMITS = ['append', 'put', 'delete-range', 'trim', 'replace', 'drop-log'] as const
const KINDS = [...COMMITS, 'page', 'borrow'] as const
const steps = fc.array(
  fc.record({
    kind: fc.constantFrom(...KINDS, 'page', 'page', 'borrow', 'borrow', 'append'),
    name: fc.constantFrom('a', 'b', 'c'),
    at: fc.nat(5),
  }),
  { maxLength: 50, size: 'max' },
)
type Step = { kind: (typeof KINDS)[number]; name: string; at: number }

async function operationOf(
  storage: StorageAdapter,
  { kind, name: log, at }: Step,
): Promise<Operation> {
  const { batches, endOffset } = await storage.read({ shard, log, fromOffset: 0, bytesMax: 1e9 })
  const [first, second] = batches.slice(at)
  if (kind === 'put') return put(`${log}${at}`, `at ${endOffset}`)
  if (kind === 'delete-range') return { kind, from: log, to: `${log}${at}` }
  if (kind === 'drop-log') return { kind, log }
  if (kind === 'trim') return { kind, log, beforeOffset: first ? baseOffset(first) + 1 : endOffset }
  if (kind !== 'replace' || !first || !second) return append(log, endOffset, 'x', `${at}`)
  const base = baseOffset(first)
  return { kind, log, batch: covering(base, nextOffset(second) - base, 'compacted') }
}

/** Pages hold one batch, so that commits meet every state of the copy. */
async function backUp(storage: StorageAdapter, between: readonly Step[]): Promise<Buffer> {
  const writer = await openWriter(storage)
  const offsets = [0, 1, 2, 3, 4, 5]
  await writer.commit(
    ...offsets.flatMap((at) => [append('a', at, 'x'), append('b', at, 'y'), put(`b${at}`)]),
  )
  const copy = new ShardCopy(storage, shard, 10)
  const frames = [Buffer.from(BACKUP_HEAD), encodeChange('of a former owner', [put('stale')])]
  /** The borrower's frames get into the file before those that the broker makes meanwhile. */
  let loan: { part: LentPart; reached: number; at: number } | undefined
  const takeBack = () => {
    if (loan) frames.push(encodeChange('copy', copy.takeBack(loan.part, loan.reached)))
    loan = undefined
  }
  for (const step of between) {
    if (step.kind === 'page') {
      takeBack()
      const part = step.at % 2 === 0 ? copy.lend() : undefined
      if (part) loan = { part, reached: part.fromOffset, at: frames.length }
      else frames.push(encodeChange('copy', await copy.readPage(step.at < 3)))
    } else if (step.kind === 'borrow') {
      if (loan === undefined) continue
      const read = { shard, log: loan.part.log, fromOffset: loan.reached, bytesMax: 10 }
      const { page, reached } = await readLent(storage, read)
      frames.splice(loan.at++, 0, encodeChange('copy', page))
      loan.reached = reached
    } else {
      const operation = await operationOf(storage, step)
      await writer.commit(operation)
      frames.push(encodeChange('copy', copy.follow([operation])))
    }
  }
  takeBack()
  while (!copy.isComplete) frames.push(encodeChange('copy', await copy.readPage()))
  const shards = [{ ...(await storage.stats(shard)), shard, copy: 'copy' }]
  return Buffer.concat([
    ...frames,
    encodeBackupEnd({ time: '', shards, metadata: Buffer.from('m') }),
  ])
}

/** Each chunk takes the place of the one before, as when the command reads. */
async function* chunksOf(file: Buffer): AsyncGenerator<Uint8Array> {
  const chunk = Buffer.alloc(101)
  for (let at = 0; at < file.length; at += chunk.length) {
    yield chunk.subarray(0, file.copy(chunk, 0, at))
  }
}

async function restore(file: Buffer, storage: StorageAdapter, commitBytes = 1e6): Promise<void> {
  const { shards } = await inspectBackup(chunksOf(file))
  await restoreBackup(chunksOf(file), storage, { shards, commitBytes })
}

async function contentOf(storage: StorageAdapter): Promise<unknown> {
  const logs = await storage.logs(shard)
  const batches = await Promise.all(logs.map(({ log }) => readAll(storage, log)))
  const entries = await storage.scan({ shard, from: '', to: '', limit: 1_000 })
  const keys = entries.map(({ key, value }) => `${key}=${Buffer.from(value)}`)
  return [logs, Buffer.concat(batches.flat()).toString('hex'), keys]
}

/** The memory adapter cannot take on another identity, so the test of the cluster looks at that. */
const memory = () => Object.assign(createMemoryStorage(), { adopt: async () => undefined })

test.each([
  { adapter: 'memory', numRuns: 1_000, open: async () => memory() },
  { adapter: 'LevelDB', numRuns: 10, open: openLevelDbStorage },
])(
  'a copy of $adapter equals the shard, whatever is committed between its pages and during its loans',
  ({ numRuns, open }) =>
    fc.assert(
      fc.asyncProperty(steps, fc.constantFrom(150, 1e6), async (between, commitBytes) => {
        const folder = mkdtempSync(join(tmpdir(), 'robust-copy-'))
        const [source, target] = [await open(join(folder, 'a')), await open(join(folder, 'b'))]
        try {
          await restore(await backUp(source, between), target, commitBytes)
          expect(await contentOf(target)).toEqual(await contentOf(source))
        } finally {
          await Promise.all([source.stop(), target.stop()])
          rmSync(folder, { recursive: true })
        }
      }),
      { numRuns },
    ),
)

/** Between two pages a queue of 40 batches gets `step` new ones and loses as many. */
async function race(step: number): Promise<ShardCopy> {
  const storage = memory()
  const writer = await openWriter(storage)
  let end = 0
  const appends = (length: number) => Array.from({ length }, () => append('a', end++, 'x'))
  await writer.commit(...appends(40))
  // A page holds a batch for each MiB that it asks for.
  const read: StorageAdapter['read'] = async (request) => {
    const found = await storage.read(request)
    return { ...found, batches: found.batches.slice(0, Math.ceil(request.bytesMax / 2 ** 20)) }
  }
  const logs = () => storage.logs(shard)
  const copy = new ShardCopy({ ...storage, read, logs, scan: async () => [] }, shard, 2 ** 20)
  for (let pages = 0; pages < 100 && !copy.isComplete && !copy.isOutrun; pages++) {
    await copy.readPage()
    const added = appends(step)
    const operations = [...added, { kind: 'trim', log: 'a', beforeOffset: end - 40 } as const]
    await writer.commit(...operations)
    copy.follow(operations)
  }
  return copy
}

test('a copy gets ahead of a queue that is drained by more than a page at a time', async () => {
  expect(await race(5)).toMatchObject({ isComplete: true, isOutrun: false })
})

test('a copy says so when its largest pages cannot get ahead', async () => {
  expect(await race(20)).toMatchObject({ isComplete: false, isOutrun: true })
})

test('a frame holds the same bytes whether its batches lie together or apart', () => {
  const bytes = Buffer.from('abcdef')
  const values = [0, 2, 2, 1].map((at) => bytes.subarray(at, at + 2))
  const frameOf = (all: Uint8Array[]) =>
    encodeChange(
      'copy',
      all.map((value) => ({ kind: 'put', key: 'k', value })),
    )
  expect(frameOf(values)).toEqual(frameOf(values.map((value) => Uint8Array.from(value))))
  expect(frameOf(values).toString('latin1')).toMatch(/abcdcdbc$/)
})

test('a restore cuts a page of a log into commits of the size that it is given', async () => {
  const page = [0, 1, 2, 3, 4].map((at) => append('a', at, 'x'.repeat(1_000)))
  const shards = [{ shard, copy: 'copy', epoch: 1, commitNumber: 1, incarnation: 'one' }]
  const end = encodeBackupEnd({ time: '', shards, metadata: Buffer.from('m') })
  const target = memory()
  const commit = vi.spyOn(target, 'commit')
  await restore(
    Buffer.concat([Buffer.from(BACKUP_HEAD), encodeChange('copy', page), end]),
    target,
    2_000,
  )
  const betweenMarks = commit.mock.calls.slice(1, -1)
  expect(betweenMarks.map(([{ operations }]) => operations.length)).toEqual([2, 2, 1])
  expect(await readAll(target, 'a')).toHaveLength(5)
})

test('a restore refuses a truncated file, a changed one, and a storage that is in use', async () => {
  const source = memory()
  const file = await backUp(source, [])
  await expectCode(restore(file, source), 'INVALID')
  await expectCode(restore(file.subarray(0, -1), createMemoryStorage()), 'DATA_LOSS')
  await expectCode(restore(file.fill(0, 40, 41), createMemoryStorage()), 'DATA_LOSS')
})
