import { StorageError } from '@robust/storage-adapters'
import { expect, test, vi } from 'vitest'
import { LogBench } from '../testing/log-fixtures.ts'
import { Delay } from './delay.ts'

test('a message that is added during a refill falls due although the next page fails', async () => {
  const bench = new LogBench()
  await bench.own()
  const delay = new Delay({ prefix: 'd/', writer: bench.writer, storage: bench.storage })
  await delay.load(0)
  const record = { timestamp: 1, key: null, value: Buffer.from('x'), headers: [] }
  for (let at = 0; at < 4_500; at++) delay.add(record, 1_000 + at)
  await bench.commit()
  let due = delay.takeDue(4_000, Infinity).length
  const scan = bench.storage.scan.bind(bench.storage)
  vi.spyOn(bench.storage, 'scan')
    .mockImplementationOnce((request) => scan(request).finally(() => delay.add(record, 5_100)))
    .mockRejectedValueOnce(new StorageError('UNAVAILABLE', 'away'))
  await expect(delay.refill()).rejects.toThrow('away')
  for (let round = 0; round < 5; round++) {
    await delay.refill()
    due += delay.takeDue(Infinity, Infinity).length
  }
  expect(due).toBe(4_501)
})
