// Storage refuses too large a commit, which costs the shard. A large turn becomes several commits, and a crash may come between them.

import type { NewRecord } from '@robust/storage-adapters'
import { describe, expect, test } from 'vitest'
import { batchOf, LogBench, recordOf } from '../../testing/log-fixtures.ts'
import { COMMIT_BYTES_MAX, COMMIT_OPERATIONS_MAX } from '../limits.ts'

const large = Buffer.alloc(COMMIT_BYTES_MAX / 8)
const PARTS: Record<string, Partial<NewRecord>> = {
  values: { value: large },
  keys: { key: large },
  headers: { headers: [['h', large]] },
}
const CASES = Object.keys(PARTS).flatMap((part) => ['partition', 'writer'].map((by) => [part, by]))

test.each(CASES)('large %s that a %s gets in one turn fit their commits', async (part, by) => {
  const bench = new LogBench()
  await bench.own()
  const log = await bench.log()
  const sizes: number[] = []
  bench.writer.observe((operations) => {
    sizes.push(operations.reduce((sum, each) => sum + ('batch' in each ? each.batch.length : 0), 0))
  })
  const record = { ...recordOf('a=1'), ...PARTS[part] }
  const offsets = Array.from({ length: 20 }, () =>
    by === 'writer' ? bench.writer.append(log.name, record) : log.append(record, () => undefined),
  )
  await bench.commit()
  expect(offsets).toEqual([...offsets.keys()])
  expect((await log.readStored(0, 1)).endOffset).toBe(20)
  expect(Math.max(...sizes)).toBeLessThanOrEqual(COMMIT_BYTES_MAX)
})

const PRODUCER = { producerId: 7, producerEpoch: 0, baseSequence: 0, transactional: true }

/** A log with a plain record, and one of an open transaction. */
async function opened() {
  const bench = new LogBench()
  await bench.own()
  const log = await bench.log()
  await bench.append(log, batchOf(['a=1']), batchOf(['b=2'], PRODUCER))
  /** The next commit has room for one more write, and is the owner's last. Resolves with the next owner's log. */
  const dieIn = async (change: () => void) => {
    for (let i = 1; i < COMMIT_OPERATIONS_MAX; i++) bench.writer.delete('other')
    bench.writer.onCommit(() => bench.writer.abandon())
    change()
    await bench.commit()
    await bench.own()
    return bench.log()
  }
  return { bench, log, dieIn }
}

describe('a commit that is nearly full does not part', () => {
  test('a record from its stamp', async () => {
    const { log, dieIn } = await opened()
    const marks = { stamp: { origin: 1, number: 1 } }
    log.append(recordOf('c=3'), () => undefined, marks)
    const next = await dieIn(() => log.stagePending())
    expect([next.endOffset, next.append(recordOf('c=3'), () => undefined, marks)]).toEqual([3, -1])
  })

  test('a marker from the note that its transaction is aborted', async () => {
    const { log, dieIn } = await opened()
    const abort = {
      producerId: 7,
      epoch: 0,
      commit: false,
      sequence: undefined,
      coordinatorEpoch: 0,
    }
    const next = await dieIn(() => log.mark(abort))
    expect([next.stableOffset, next.producers.isAborted(7, 1)]).toEqual([3, true])
  })

  test('a closed segment from its open transactions', async () => {
    const { log, dieIn } = await opened()
    const next = await dieIn(() => log.closeSegment())
    expect([next.closedSegments.length, next.stableOffset]).toEqual([1, 1])
  })

  test('the steps of a deletion', async () => {
    const { log, dieIn } = await opened()
    expect((await dieIn(() => log.deleteBefore(1))).startOffset).toBe(1)
  })

  test('the steps of a merge', async () => {
    const { bench, log, dieIn } = await opened()
    log.closeSegment()
    await bench.append(log, batchOf(['c=3']))
    log.closeSegment()
    await bench.commit()
    const group = [...log.closedSegments]
    const next = await dieIn(() => log.merge(group, { ...group[0]!, end: 3 }))
    expect(next.closedSegments).toMatchObject([{ base: 0, end: 3 }])
  })
})
