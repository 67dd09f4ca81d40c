import {
  attributes,
  batchAttribute,
  nextOffset,
  openRecordBatch,
  producerId,
} from '@robust/storage-adapters'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { batchOf, gzipped, LogBench, markerOf } from '../../testing/log-fixtures.ts'
import type { PartitionLog } from './partition-log.ts'

const POLICY = {
  retentionMs: undefined,
  compact: true,
  dirtyRatio: 0,
  segmentBytes: 400,
  segmentMs: 30_000,
  tombstoneDelayMs: 60_000,
}

/** Producer 0 writes outside of transactions. */
const producer = fc.nat(2)
const write = fc.record({
  producer,
  keys: fc.array(fc.constantFrom('a', 'b', 'c', 'd', 'e'), { minLength: 1, maxLength: 3 }),
  deletes: fc.boolean(),
  isCompressed: fc.boolean(),
})
const step = fc.oneof(
  { weight: 5, arbitrary: write },
  { weight: 3, arbitrary: fc.record({ producer, ends: fc.constantFrom('abort', 'commit') }) },
  { weight: 3, arbitrary: fc.record({ waitMs: fc.constantFrom(10_000, 40_000, 80_000) }) },
  { weight: 1, arbitrary: fc.record({ keeps: fc.nat(12) }) },
  { weight: 1, arbitrary: fc.record({ orderly: fc.boolean() }) },
)

interface Written {
  readonly offset: number
  readonly key: string
  readonly deletes: boolean
  readonly producer: number
  state: 'open' | 'abort' | 'commit'
}

/** The offsets that Kafka's consumer hands out with `read_committed`. */
async function committedIn(log: PartitionLog, bytesMax: number): Promise<number[]> {
  const seen: number[] = []
  for (let next = log.startOffset; next < log.stableOffset; ) {
    const read = await log.read(next, { bytesMax, endOffset: log.stableOffset })
    expect(read.nextOffset).toBeGreaterThan(next)
    const told = log.producers.abortedWithin(next, read.nextOffset)
    const dropped = new Set<number>()
    for (const batch of read.batches) {
      while (told[0] !== undefined && told[0].firstOffset < nextOffset(batch)) {
        dropped.add(told[0].producerId)
        told.shift()
      }
      const records = openRecordBatch(batch).filter(({ offset }) => offset >= next)
      if (attributes(batch) & batchAttribute.control) {
        if (records[0]?.key?.[3] === 0) dropped.delete(producerId(batch))
      } else if (!dropped.has(producerId(batch))) seen.push(...records.map(({ offset }) => offset))
    }
    next = read.nextOffset
  }
  return seen
}

async function check(log: PartitionLog, written: readonly Written[]): Promise<void> {
  const firstOpen = written.find(({ state }) => state === 'open')?.offset ?? log.endOffset
  const stable = Math.max(log.startOffset, firstOpen)
  expect(log.stableOffset).toBe(stable)
  const committed = written.filter(
    ({ state, offset }) => state === 'commit' && offset >= log.startOffset && offset < stable,
  )
  for (const bytesMax of [1, 1 << 16]) {
    const seen = await committedIn(log, bytesMax)
    const shown = committed.filter(({ offset }) => seen.includes(offset))
    expect(seen).toEqual(shown.map(({ offset }) => offset))
    expect(valuesOf(shown)).toEqual(valuesOf(committed))
  }
}

function valuesOf(records: readonly Written[]): Map<string, number> {
  const values = new Map<string, number>()
  for (const { key, offset, deletes } of records) {
    if (deletes) values.delete(key)
    else values.set(key, offset)
  }
  return values
}

test('a reader of committed records gets the newest of each key and nothing aborted, whatever befalls the log', async () => {
  const steps = fc.array(step, { minLength: 20, maxLength: 50 })
  const property = fc.asyncProperty(steps, async (all) => {
    const bench = new LogBench(POLICY)
    await bench.own()
    const written: Written[] = []
    for (const one of all) {
      const log = await bench.log()
      if ('keys' in one) {
        const { producer, keys, deletes } = one
        const state = producer === 0 ? 'commit' : 'open'
        for (const [at, key] of keys.entries()) {
          written.push({ offset: log.endOffset + at, key, deletes, producer, state })
        }
        const by = { producerId: producer, producerEpoch: 0, transactional: true }
        const texts = keys.map((key) => (deletes ? key : `${key}=v`))
        const batch = batchOf(texts, producer === 0 ? {} : by)
        await bench.append(log, one.isCompressed ? gzipped(batch) : batch)
      } else if ('ends' in one) {
        for (const record of written) {
          if (record.producer === one.producer && record.state === 'open') record.state = one.ends
        }
        await bench.append(log, markerOf(one.ends, one.producer))
      } else if ('waitMs' in one) await bench.clock.advance(one.waitMs)
      else if ('keeps' in one) log.deleteBefore(log.endOffset - one.keeps)
      else await bench.own(one)
      await bench.commit()
      await check(await bench.log(), written)
    }
    expect(bench.errors).toEqual([])
  })
  await fc.assert(property, { numRuns: 30, seed: 1 })
})
