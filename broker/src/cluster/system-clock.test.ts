import { expect, onTestFinished, test, vi } from 'vitest'
import { systemClock } from './system-clock.ts'

test('nextRound runs the looks of a period by one timer, and none that was cancelled', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const ran: string[] = []
  const again = (): void => {
    ran.push('again')
    cancelled.cancel()
    if (ran.length === 1) systemClock.nextRound(1_000, again)
  }
  systemClock.nextRound(1_000, again)
  vi.advanceTimersByTime(400)
  const cancelled = systemClock.nextRound(1_000, () => ran.push('cancelled'))
  systemClock.nextRound(1_000, () => ran.push('once'))
  vi.advanceTimersByTime(1_599)
  expect(ran).toEqual(['again', 'once'])
  vi.advanceTimersByTime(1)
  expect([ran, vi.getTimerCount()]).toEqual([['again', 'once', 'again'], 0])
})

test('a timer waits longer than those of the platform can', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const run = vi.fn()
  systemClock.after(2 ** 32, run)
  vi.advanceTimersByTime(2 ** 32 - 1)
  expect(run).not.toHaveBeenCalled()
  vi.advanceTimersByTime(1)
  expect(run).toHaveBeenCalledOnce()
})
