import { crc32c } from '@robust/storage-adapters'
import { expect, test } from 'vitest'
import { batchOf, LogBench } from '../../testing/log-fixtures.ts'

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
