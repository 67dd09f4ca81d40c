import { expect, test, vi } from 'vitest'
import { append, openWriter, shard } from '../conformance/fixtures.ts'
import { createMemoryStorage } from '../memory/memory-adapter.ts'
import { answer } from './answer.ts'

test('a read that fits in one part reads no batch that it does not send', async () => {
  const storage = createMemoryStorage()
  const writer = await openWriter(storage)
  await writer.commit(...[0, 1, 2].map((at) => append('a', at, 'x'.repeat(1_000))))
  const read = vi.spyOn(storage, 'read')
  const value = { shard, log: 'a', fromOffset: 0, bytesMax: 1_500 }
  const parts: unknown[] = []
  for await (const part of answer(storage, { $case: 'read', value }, vi.fn())) parts.push(part)
  expect(parts).toMatchObject([{ answer: { value: { batches: { length: 1 } } } }])
  expect(read).toHaveBeenCalledOnce()
})
