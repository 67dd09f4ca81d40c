import { describe, expect, test } from 'vitest'
import { FETCH } from './codec/log-apis.ts'
import { ERROR } from './errors.ts'
import { FetchSessions } from './fetch-sessions.ts'
import { FETCH_SESSION_PARTITIONS_MAX } from './limits.ts'

/** Request for some partitions of a topic, from the first on. */
function asking(name: string, { first = 0, count = 1, sessionId = 0, sessionEpoch = 0 }) {
  const asked = { currentLeaderEpoch: -1, fetchOffset: 0, lastFetchedEpoch: -1 }
  const partitions = Array.from({ length: count }, (_, at) => ({
    ...asked,
    index: first + at,
    logStartOffset: 0,
    maxBytes: 1,
  }))
  const topics = [{ name, topicId: '', partitions }]
  return { ...FETCH.request.absent, forgottenTopics: [], topics, sessionId, sessionEpoch }
}

describe('FetchSessions', () => {
  test('end a session that grows beyond what is kept', () => {
    const sessions = new FetchSessions(() => 7)
    const count = FETCH_SESSION_PARTITIONS_MAX
    expect(sessions.open(asking('orders', { count }), false)).toMatchObject({ sessionId: 7 })
    const more = { first: count, sessionId: 7 }
    for (const sessionEpoch of [1, 2]) {
      expect(sessions.open(asking('orders', { ...more, sessionEpoch }), false)).toEqual({
        errorCode: ERROR.FETCH_SESSION_ID_NOT_FOUND,
      })
    }
  })

  test('look only at the beginning of a name that no topic has', () => {
    const topics = ['a', 'b'].flatMap((end) => asking('x'.repeat(30_000) + end, {}).topics)
    const opened = new FetchSessions(() => 7).open({ ...asking('', {}), topics }, false)
    expect(opened).toHaveProperty('wanted.length', 1)
  })

  test('keep no names that no topic has', () => {
    const sessions = new FetchSessions(() => 7)
    const long = 'x'.repeat(30_000)
    expect(sessions.open(asking(long, {}), false)).toMatchObject({ sessionId: 0 })
    expect(sessions.open(asking('x', {}), false)).toMatchObject({ sessionId: 7 })
    const more = asking(long, { sessionId: 7, sessionEpoch: 1 })
    expect(sessions.open(more, false)).toEqual({ errorCode: ERROR.FETCH_SESSION_ID_NOT_FOUND })
  })
})
