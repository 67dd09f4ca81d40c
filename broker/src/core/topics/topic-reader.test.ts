import {
  batchHeaderBytes,
  encodeCompactedBatch,
  nextOffset,
  setBaseOffset,
} from '@robust/storage-adapters'
import { expect, test } from 'vitest'
import { batchOf, recordOf } from '../../testing/log-fixtures.ts'
import { encodeMarker } from '../logs/producers.ts'
import { TopicReader, type TopicReaderOptions } from './topic-reader.ts'

/** Reads a log of these batches from a storage that gives one batch at a time. */
async function offsetsIn(batches: readonly Uint8Array[]): Promise<number[]> {
  const endOffset = Math.max(...batches.map(nextOffset))
  let reads = 0
  const read = async ({ fromOffset }: { fromOffset: number }) => {
    if (++reads > batches.length) throw new Error('a batch is read again')
    const found = batches.filter((batch) => nextOffset(batch) > fromOffset)
    return { batches: found.slice(0, 1), startOffset: 0, endOffset }
  }
  const topic = { tenant: 'default', name: 't', id: 't', partitions: 1 }
  const reader = new TopicReader({
    directory: { shardCount: 1 },
    storage: { read },
    topics: { get: () => topic },
  } as unknown as TopicReaderOptions)
  const { records } = await reader.read({ ...topic, partition: 0 }, 0, 100)
  return records.map(({ offset }) => offset)
}

function at(offset: number, batch: Uint8Array): Uint8Array {
  setBaseOffset(batch, offset)
  return batch
}

test('markers of transactions are no messages', async () => {
  const marker = { producerId: 1, epoch: 0, commit: true, sequence: 1, coordinatorEpoch: 0 }
  const batches = [batchOf(['a=1']), at(1, encodeMarker(marker, 1)), at(2, batchOf(['b=2']))]
  expect(await offsetsIn(batches)).toEqual([0, 2])
})

test('batches whose last records, or all, were compacted away are read once', async () => {
  const compacted = (baseOffset: number, offsets: number[]) =>
    encodeCompactedBatch(
      offsets.map((offset) => ({ ...recordOf('k=v'), offset })),
      { baseOffset, nextOffset: baseOffset + 5, leaderEpoch: 0, maxTimestamp: 1, attributes: 0 },
    )
  expect(await offsetsIn([compacted(0, [1]), compacted(5, []), compacted(10, [12])])).toEqual([
    1, 12,
  ])
})

test('records are numbered by their place in the batch, whatever their producer has said', async () => {
  const batch = Buffer.from(batchOf(['a=1', 'b=2']))
  // The offset's delta follows the first record's length, attributes and time.
  batch[batchHeaderBytes + 3] = 100
  expect(await offsetsIn([batch])).toEqual([0, 1])
})
