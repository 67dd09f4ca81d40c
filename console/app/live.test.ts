import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { events, follow, lostSince, unfollow } from './live.ts'

let stream: FakeStream

class FakeStream extends EventTarget {
  readonly close = vi.fn()

  constructor() {
    super()
    stream = this
  }

  tell(name: string, data: unknown = {}): void {
    this.dispatchEvent(new MessageEvent(name, { data: JSON.stringify(data) }))
  }
}

let tabs: FakeChannel

class FakeChannel extends EventTarget {
  readonly postMessage = vi.fn()

  constructor() {
    super()
    tabs = this
  }

  close(): void {
    this.postMessage.mockClear()
  }
}

const tab = Object.assign(new EventTarget(), { hidden: false })

beforeEach(() => {
  tab.hidden = false
  vi.stubGlobal('document', tab)
  vi.stubGlobal('BroadcastChannel', FakeChannel)
  vi.useFakeTimers()
  vi.stubGlobal('EventSource', FakeStream)
  follow()
})

afterEach(() => {
  unfollow()
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

test('a broker that falls silent counts as lost until it tells something', () => {
  vi.advanceTimersByTime(4_000)
  stream.tell('changed')
  vi.advanceTimersByTime(4_000)
  expect(lostSince.value).toBeUndefined()
  vi.advanceTimersByTime(1_000)
  expect(lostSince.value).toBe(Date.now())
  stream.tell('changed')
  expect(lostSince.value).toBeUndefined()
})

test('the events of a new cluster at the same address take the place of the old ones', () => {
  stream.tell('events', [{ sequence: 8 }, { sequence: 9 }])
  stream.tell('open')
  stream.tell('events', [{ sequence: 1 }])
  stream.tell('events', [{ sequence: 2 }])
  expect(events.value).toEqual([{ sequence: 1 }, { sequence: 2 }])
})

test('a page that nobody is signed in at has no stream, and blames no broker', () => {
  vi.advanceTimersByTime(5_000)
  unfollow()
  vi.advanceTimersByTime(5_000)
  expect(stream.close).toHaveBeenCalledOnce()
  expect(lostSince.value).toBeUndefined()
})

test('a hidden tab gives its connection up when another one follows, until it is looked at', () => {
  expect(tabs.postMessage).toHaveBeenCalledOnce()
  const first = stream
  tabs.dispatchEvent(new Event('message'))
  expect(first.close).not.toHaveBeenCalled()
  tab.hidden = true
  tabs.dispatchEvent(new Event('message'))
  expect(first.close).toHaveBeenCalledOnce()
  vi.advanceTimersByTime(60_000)
  expect(stream).toBe(first)
  expect(lostSince.value).toBeUndefined()
  tab.hidden = false
  tab.dispatchEvent(new Event('visibilitychange'))
  expect(stream).not.toBe(first)
})
