import { gzipSync } from 'node:zlib'
import { batchHeaderBytes, encodeRecordBatch, openRecordBatch } from '@robust/storage-adapters'
import { expect, test } from 'vitest'
import { Cleaner, NewestOffsets } from './compaction.ts'

const CODEC_AT = 22

test('compressed batches are merged by the size that they will have, and long keys are told apart', () => {
  const batches = [0, 2, 4].map((baseOffset) => {
    const key = Buffer.from(`${'k'.repeat(200)}${baseOffset}`)
    const record = { timestamp: 1, key, value: Buffer.alloc(60_000), headers: [] }
    const plain = encodeRecordBatch([record, record], { baseOffset, leaderEpoch: 0 })
    const head = Buffer.from(plain.subarray(0, batchHeaderBytes)).fill(1, CODEC_AT, CODEC_AT + 1)
    return Buffer.concat([head, gzipSync(plain.subarray(batchHeaderBytes))])
  })
  const [newest, isAborted] = [new NewestOffsets(9), () => false]
  const cleaner = new Cleaner({
    newest,
    isAborted,
    tombstonesBefore: 0,
    batchBytesMax: 100_000,
    mergesWhole: true,
  })
  for (const batch of batches) newest.add(batch, isAborted)
  for (const batch of batches) cleaner.add(batch)
  cleaner.cut()
  const offsets = cleaner
    .take()
    .map(({ batch }) => openRecordBatch(batch).map(({ offset }) => offset))
  expect(offsets).toEqual([[1], [3], [5]])
})
