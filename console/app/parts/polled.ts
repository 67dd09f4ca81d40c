/** Answers that are asked for again, while they are looked at, when the stream has told of a change. */
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { Page } from '../../src/answers.ts'
import { clusterVersion } from '../live.ts'
import { ask, query, type RequestError } from '../request.ts'

export interface Polled<T> {
  /** Undefined: there was no answer yet. */
  readonly data: T | undefined
  readonly error: string | undefined
  /** Asks now: something was changed here. */
  readonly again: () => void
}

export interface Pace<T> {
  /** The least time from an answer to the next question. */
  readonly everyMs?: number
  /**
   * How long an answer holds while the stream tells of no change; absent: for ever. `isRepeat`: it has told of none since the
   * answer before. It must be the same function each time.
   */
  readonly holdsMs?: (data: T, isRepeat: boolean) => number
}

export const FOR_EVER = Number.POSITIVE_INFINITY
/** The stream tells of a connection before its client has a name, and of a member before its group has settled. */
export const ONCE_MORE = {
  holdsMs: (_: unknown, isRepeat: boolean) => (isRepeat ? FOR_EVER : 5_000),
}
const LOOK_MS = 250

/** The answer of another path is never shown. Hidden pages ask nothing. */
export function usePolled<T>(
  path: string | undefined,
  { everyMs = 3_000, holdsMs }: Pace<T> = {},
): Polled<T> {
  const [found, setFound] = useState<{ path: string; data?: T; error?: string }>()
  const [turn, setTurn] = useState(0)
  // The question goes out before the page is painted.
  useLayoutEffect(() => {
    if (path === undefined) return undefined
    const end = new AbortController()
    let timer = 0
    let version: number | undefined
    let holdsUntilMs = 0
    const look = async (): Promise<void> => {
      const isKnown = version === clusterVersion() && performance.now() < holdsUntilMs
      const isDue = !document.hidden && !isKnown
      if (isDue) {
        const isRepeat = version === clusterVersion()
        version = clusterVersion()
        await ask<T>(path, { signal: end.signal }).then(
          (data) => {
            holdsUntilMs = performance.now() + (holdsMs?.(data, isRepeat) ?? FOR_EVER)
            // The stream need not tell when a missing shard is back.
            if ((data as Partial<Page<unknown>>).missingShards !== undefined) holdsUntilMs = 0
            setFound({ path, data })
          },
          ({ message: error, status }: RequestError) => {
            version = undefined
            // The last answer stays, with the reason why it is not newer, unless the thing is gone.
            const stays = status !== 404
            if (!end.signal.aborted)
              setFound((known) => ({ ...(stays && known?.path === path && known), path, error }))
          },
        )
      }
      if (!end.signal.aborted) timer = window.setTimeout(look, isDue ? everyMs : LOOK_MS)
    }
    void look()
    return () => {
      end.abort()
      clearTimeout(timer)
    }
  }, [path, everyMs, holdsMs, turn])
  const again = useCallback(() => setTurn((known) => known + 1), [])
  const now = found?.path === path ? found : undefined
  return { data: now?.data, error: now?.error, again }
}

export interface Paged<T> extends Polled<Page<T>> {
  readonly filter: string
  readonly setFilter: (filter: string) => void
  readonly next: (() => void) | undefined
  readonly back: (() => void) | undefined
}

const ROWS = 50
const TYPING_MS = 200

/** A list that the broker filters and cuts into pages. */
export function usePaged<T>(path: string, pace: Pace<Page<T>> = {}): Paged<T> {
  const [filter, setFilter] = useState(
    () => new URLSearchParams(location.search).get('filter') ?? '',
  )
  const asked = useSettled(filter)
  const [pages, setPages] = useState<readonly string[]>([])
  const polled = usePolled<Page<T>>(
    `${path}${query({ filter: asked, after: pages.at(-1), limit: ROWS })}`,
    pace,
  )
  const after = polled.data?.next
  return {
    ...polled,
    filter,
    setFilter: (text) => {
      setFilter(text)
      setPages([])
      history.replaceState(null, '', `${location.pathname}${query({ filter: text })}`)
    },
    next: after == null ? undefined : () => setPages([...pages, after]),
    back: pages.length === 0 ? undefined : () => setPages(pages.slice(0, -1)),
  }
}

/** The text once nobody has typed for a moment. */
function useSettled(text: string): string {
  const [settled, setSettled] = useState(text)
  const timer = useRef(0)
  useEffect(() => {
    timer.current = window.setTimeout(() => setSettled(text), TYPING_MS)
    return () => clearTimeout(timer.current)
  }, [text])
  return settled
}
