import { admin } from '@robust/proto'
import { expect, test } from 'vitest'
import { toWireRecord } from './admin-service.ts'
import { toWireGroup } from './group-calls.ts'

test.each([
  [-1, 0],
  [5, 5],
  [Number.MAX_SAFE_INTEGER, 8.64e15],
])('a record with the time %d is shown with %d', (timestamp, timestampMs) => {
  const record = { offset: 0, timestamp, key: null, value: null, address: '', headers: [] }
  const bytes = admin.TopicRecord.encode(toWireRecord(record)).finish()
  expect(admin.TopicRecord.decode(bytes)).toMatchObject({ timestampMs })
})

test.each([
  [-1, undefined],
  [0, 0],
  [2 ** 63, Number.MAX_SAFE_INTEGER],
])('a group that has committed the offset %d is shown with %s', async (offset, shown) => {
  const topics = { describe: async () => [{ partition: 0, startOffset: 0, endOffset: 1 }] }
  const offsets = [{ topic: 't', partition: 0, offset, done: 2, committedAtMs: 1 }]
  const group = await toWireGroup(topics as never, { name: 'g', members: [], offsets } as never)
  const bytes = admin.Group.encode(admin.Group.fromPartial(group)).finish()
  expect(admin.Group.decode(bytes).offsets.map((one) => [one.offset, one.done])).toEqual([
    [shown, 2],
  ])
})
