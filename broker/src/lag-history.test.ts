import { admin } from '@robust/proto'
import { expect, test } from 'vitest'
import { LagHistory } from './lag-history.ts'
import { VirtualClock } from './testing/virtual-clock.ts'

test('LagHistory gives large groups a turn each, and keeps an hour', async () => {
  const clock = new VirtualClock()
  const history = new LagHistory(clock)
  // Records that retention has removed are no lag, nor are those that were done out of order.
  const offsets = Array.from({ length: 1_000 }, (_, at) => ({
    offset: 1,
    endOffset: 5,
    ...(at % 2 === 0 ? { startOffset: 3 } : { done: 2 }),
  }))
  let groups = [{ name: 'a' }, { name: 'b' }]
  history.start({
    listGroups: async ({ after }) =>
      admin.ListGroupsReply.fromPartial({ groups: groups.filter(({ name }) => name > after) }),
    describeGroup: async () => admin.DescribeGroupReply.fromPartial({ group: { offsets } }),
  })
  await clock.advance(30_000)
  expect([history.of('a'), history.of('b')]).toMatchObject([[{ lag: 2_000 }], []])
  await clock.advance(30_000)
  expect(history.of('b')).toHaveLength(1)
  groups = [{ name: 'a' }]
  await clock.advance(2 * 3_600_000)
  expect([history.of('a').length, history.of('b').length]).toEqual([120, 0])
})
