import { expect, test } from 'vitest'
import type { ClusterEvent } from './answers.ts'
import { storiesOf } from './stories.ts'

type Short = readonly [
  timeMs: number,
  kind: string,
  subject: string,
  reason?: string,
  shards?: number[],
]

function events(...all: readonly Short[]): ClusterEvent[] {
  return all.map(([timeMs, kind, subject, reason = '', shards = []], at) => {
    return { sequence: at + 1, timeMs, kind, subject, reason, shards }
  })
}

const told = (...all: readonly Short[]) => storiesOf(events(...all)).map(({ text }) => text)

test('storiesOf tells how long the shards of a dead broker had no owner', () => {
  const stories = storiesOf(
    events(
      [1_000, 'NodeRemoved', 'broker-2', 'time-out: no heartbeat for 3050 ms', [1, 2, 3]],
      [1_004, 'ShardsGranted', 'broker-1', 'broker-2 was removed', [1]],
      [1_004, 'ShardsGranted', 'broker-3', 'broker-2 was removed', [2, 3]],
      [1_100, 'ShardsOpened', 'broker-3', '', [2, 3]],
      [1_150, 'ShardsOpened', 'broker-1', '', [1]],
    ),
  )
  expect(stories).toMatchObject([
    {
      id: 1,
      tone: 'bad',
      text: 'broker-2 stopped answering; its 3 shards had no owner for 3.2 s and are with broker-1 and broker-3 now',
    },
  ])
  expect(stories[0]?.events.length).toBe(5)
})

test('storiesOf says what still waits', () => {
  expect(
    told(
      [1_000, 'NodeRemoved', 'broker-2', 'time-out: no heartbeat for 3050 ms', [1, 2]],
      [1_100, 'ShardsOpened', 'broker-3', '', [2]],
    ),
  ).toEqual(['broker-2 stopped answering; 1 shard of it wait for an owner'])
})

test('storiesOf sums up a broker that leaves in order, from its first released shard on', () => {
  const stories = storiesOf(
    events(
      [1_000, 'ShardsReleased', 'broker-1', '', [1, 2]],
      [1_050, 'NodeRemoved', 'broker-1', 'deregistered: shut down'],
      [1_060, 'ShardsGranted', 'broker-2', '', [1, 2]],
      [1_300, 'ShardsOpened', 'broker-2', '', [1, 2]],
    ),
  )
  const text = 'broker-1 left; its 2 shards had no owner for 300 ms and are with broker-2 now'
  expect(stories).toMatchObject([{ tone: 'plain', text }])
})

test('storiesOf does not count what a broker gave up for balance shortly before it left', () => {
  const stories = told(
    [100, 'ShardsMoving', 'broker-1', 'for balance', [7]],
    [150, 'ShardsReleased', 'broker-1', '', [7]],
    [200, 'ShardsOpened', 'broker-3', '', [7]],
    [5_000, 'ShardsReleased', 'broker-1', '', [1, 2]],
    [5_040, 'ShardsOpened', 'broker-3', '', [1]],
    [5_050, 'NodeRemoved', 'broker-1', 'deregistered: shut down'],
    [5_300, 'ShardsOpened', 'broker-2', '', [2]],
  )
  expect(stories.at(-1)).toBe(
    'broker-1 left; its 2 shards had no owner for 300 ms and are with broker-2 and broker-3 now',
  )
})

test('storiesOf tells new brokers from those that come back, and when all was balanced', () => {
  expect(
    told(
      [1_000, 'NodeRegistered', 'broker-1'],
      [9_000, 'NodeKilled', 'broker-1', 'you killed broker-1'],
      [20_000, 'NodeRegistered', 'broker-1'],
      [20_100, 'ShardsMoving', 'broker-2', 'for balance', [4]],
      [20_200, 'ShardsGranted', 'broker-1', '', [4]],
      [21_200, 'ShardsBalanced', ''],
      [21_300, 'ShardsOpened', 'broker-1', '', [4]],
    ),
  ).toEqual([
    'broker-1 has joined',
    'You killed broker-1',
    'broker-1 is back; the shards were balanced after 1.2 s',
  ])
})

test('storiesOf leaves out no event that it does not know', () => {
  expect(told([1, 'Novelty', 'x', 'something new'])).toEqual(['x: something new'])
})

test('storiesOf tells a drain as one story, and its end as another', () => {
  const begun: Short = [1_000, 'NodeDraining', 'broker-3', 'asked by the operator', [1, 2]]
  expect(told(begun)).toEqual(['broker-3 is being drained (asked by the operator)'])
  expect(
    told(
      begun,
      [1_010, 'ShardsMoving', 'broker-3', 'which is draining', [1, 2]],
      [1_100, 'ShardsOpened', 'broker-1', '', [1]],
      [1_400, 'NodeDrained', 'broker-3', 'it owns no shard any more'],
      [1_450, 'ShardsOpened', 'broker-2', '', [2]],
      [3_000, 'NodeUndrained', 'broker-3', 'asked by the operator'],
      [3_100, 'ShardsOpened', 'broker-3', '', [2]],
    ),
  ).toEqual([
    'broker-3 was drained (asked by the operator); it gave up its 2 shards in 400 ms',
    'broker-3 takes clients and shards again (asked by the operator)',
    '1 shard was opened by broker-3',
  ])
})

test.each([
  ['MemberAdded', 'as a learner at a:1', 'p has joined the Placement Center, as a learner at a:1'],
  ['MemberPromoted', 'as asked for', 'p votes in the Placement Center now'],
  ['MemberRemoved', 'as asked for', 'p was removed from the Placement Center'],
])('storiesOf says what %s is', (kind, reason, text) => {
  expect(told([1_000, kind, 'p', reason])).toEqual([text])
})

test.each([
  ['ShardsNotOpened', 'b has not opened 2 shards in time, and is told again'],
  ['ShardsNotReleased', 'b has not given up 2 shards in time, and is told again'],
])('storiesOf says what a broker has not done: %s', (kind, text) => {
  const stories = told(
    [900, 'ShardsMoving', 'b', '', [1, 2]],
    [1_000, kind, 'b', 'b was told', [1, 2]],
  )
  expect(stories).toEqual(['2 shards change their owners', text])
})

test('a broker that comes by a token has joined, and is not back', () => {
  expect(
    told(
      [900, 'TokenCreated', 'f00', 'a token to join as broker was made'],
      [1_000, 'NodeEnrolled', 'b', 'was let in as broker, by token f00'],
      [2_000, 'NodeRegistered', 'b'],
    ),
  ).toEqual([
    'A token to join as broker was made (f00)',
    'b was let in as broker, by token f00',
    'b has joined',
  ])
})

test('storiesOf tells of lost data, also when it is found in shards that a broker has left', () => {
  expect(
    told(
      [1_000, 'NodeRemoved', 'broker-1', 'deregistered', [1, 2]],
      [1_050, 'ShardDataLoss', 'broker-2', 'commit 3 was acknowledged, storage has 1', [1]],
      [1_060, 'ShardDataLoss', 'broker-2', 'commit 1 was acknowledged, storage has 0', [2]],
      [1_100, 'ShardsOpened', 'broker-2', '', [1, 2]],
    ),
  ).toEqual([
    'broker-1 left; its 2 shards had no owner for 100 ms and are with broker-2 now',
    'broker-2 reports lost data in 2 shards, the first: commit 3 was acknowledged, storage has 1',
  ])
})
