import { expect, test } from 'vitest'
import { ERROR } from '../errors.ts'
import { GROUP_BYTES_MAX, GROUPS_BYTES_MAX } from '../limits.ts'
import { GroupBudget } from './group-budget.ts'

test('GroupBudget has a bound for a group, and for all of a broker until some go', () => {
  const all = { bytes: 0, changes: 0 }
  const rooms = Array.from(
    { length: GROUPS_BYTES_MAX / GROUP_BYTES_MAX },
    () => new GroupBudget(all),
  )
  for (const room of rooms) {
    expect(room.refusalOf('a', GROUP_BYTES_MAX)).toBe(ERROR.NONE)
    room.take('a', GROUP_BYTES_MAX)
    expect(room.refusalOf('b', 1)).toBe(ERROR.GROUP_MAX_SIZE_REACHED)
    expect(room.refusalOf('a', GROUP_BYTES_MAX)).toBe(ERROR.NONE)
  }
  const another = new GroupBudget(all)
  expect(another.refusalOf('a', 1)).toBe(ERROR.COORDINATOR_NOT_AVAILABLE)
  rooms[0]?.take('a', 1)
  expect(another.refusalOf('a', 1)).toBe(ERROR.NONE)
  for (const room of rooms) room.clear()
  expect(all.bytes).toBe(0)
})
