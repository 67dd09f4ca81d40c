import { expect, test, vi } from 'vitest'
import { UnreadAnswers } from './pacing.ts'

test('UnreadAnswers does not hold a client that is always behind, but reads', () => {
  const outbox = { pendingBytes: 500, bytesWritten: 500 }
  const hold = vi.fn()
  const unread = new UnreadAnswers({ outbox, behindBytes: 100, bytesMax: 10_000, hold })
  const answer = (readBytes: number): void => {
    unread.add(100)
    outbox.bytesWritten += 100
    outbox.pendingBytes += 100 - readBytes
    unread.check()
  }
  for (let round = 0; round < 100; round++) answer(100)
  expect(hold).not.toHaveBeenCalled()
  for (let round = 0; round < 100; round++) answer(1)
  expect(hold).toHaveBeenLastCalledWith(true)
})
