import { crc32c, encodeRecordBatch } from '@robust/storage-adapters'
import { describe, expect, test } from 'vitest'
import { messageTo } from '../../testing/core-cluster.ts'
import { batchOf, LOG, LogBench, recordOf } from '../../testing/log-fixtures.ts'
import { toKeyedRecord } from '../record.ts'
import { rangeOf } from '../stored.ts'
import { tokensKey } from './log-keys.ts'

// Nobody looks into the keys and values of an uncompressed batch when it is produced.
test.each(['first', 'later'])(
  'a log loads whose %s record has a wrong length inside',
  async (value) => {
    const batch = Buffer.from(batchOf(['=first', '=later', '=moved-from']))
    batch[batch.indexOf(value) - 1] = 0x7e
    batch.writeUInt32BE(crc32c(batch, 0, { from: 21 }), 17)
    const bench = new LogBench()
    await bench.own()
    await bench.append(await bench.log(), batch, batchOf(['=good']))
    await bench.own()
    expect((await bench.log()).endOffset).toBe(4)
  },
)

async function keep(bench: LogBench, ...tokens: string[]): Promise<number[]> {
  const log = await bench.log()
  const offsets = tokens.map((token) =>
    log.append(toKeyedRecord(messageTo('a', '', { token })), () => undefined, { token }),
  )
  await bench.commit()
  return offsets
}

describe.each(['moved-from', 'message-id'])("a client's header %s", (name) => {
  async function crashAfter(values: readonly string[]): Promise<LogBench> {
    const bench = new LogBench()
    await bench.own()
    await keep(bench, 'before')
    const log = await bench.log()
    for (const value of values) {
      const headers = [[name, Buffer.from(value)]] as const
      const copy = { ...recordOf('=copy'), headers }
      const done = () => undefined
      if (name === 'message-id') log.append(toKeyedRecord(messageTo('a', ''), headers), done)
      else log.appendBatch(encodeRecordBatch([copy], { baseOffset: 0, leaderEpoch: 0 }), done)
    }
    await bench.commit()
    await bench.own()
    return bench
  }

  test('does not make the next owner drop a message with that token', async () => {
    expect(await keep(await crashAfter(['later']), 'later')).toEqual([2])
  })

  test('does not make the next owner forget a token', async () => {
    const bench = await crashAfter(Array.from({ length: 2_200 }, (_, at) => `id-${at}`))
    expect(await keep(bench, 'before')).toEqual([-1])
  })
})

test('owners that die in turn know the newest tokens, in a bounded number of keys', async () => {
  const bench = new LogBench()
  const keys = () => bench.storage.scan({ shard: 1, ...rangeOf(tokensKey(LOG)), limit: 99 })
  const tokens = Array.from({ length: 7_000 }, (_, at) => `t-${at}`)
  await bench.own()
  for (let end = 500; end <= tokens.length; end += 500) {
    expect(await keep(bench, ...tokens.slice(end - 500, end))).not.toContain(-1)
    if (end % 1_500 > 0) await bench.own()
    expect(Math.max(...(await keep(bench, ...tokens.slice(0, end).slice(-2_048))))).toBe(-1)
    expect((await keys()).length).toBeLessThan(6)
  }
  await bench.own({ orderly: true })
  expect(await keys()).toHaveLength(1)
})
