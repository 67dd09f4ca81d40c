import { expect, onTestFinished, test, vi } from 'vitest'
import type { Message } from '../core/message.ts'
import { NEUTRAL } from '../core/record.ts'
import { LiveMessages } from './live-messages.ts'

test.each([
  ['mqtt', 'mqtt'],
  [NEUTRAL, ''],
])('a message in the form of %s is shown as published by "%s"', (protocol, shown) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const tell = vi.fn()
  const live = new LiveMessages(tell, { headersOf: () => [] })
  live.take({ address: 'a', payload: Buffer.alloc(0), protocol } as unknown as Message)
  vi.advanceTimersToNextTimer()
  live.stop()
  expect(JSON.stringify(tell.mock.calls)).toContain(`"protocol":"${shown}"`)
})
