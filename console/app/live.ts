/** The cluster as the broker's stream tells of it: kept here for all pages. */
import { signal } from '@preact/signals'
import type { ClusterEvent, Endpoint, Overview, Sample } from '../src/answers.ts'
import { learnVisit, visit, visitor } from './request.ts'

const SAMPLES_MAX = 300
const EVENTS_MAX = 500
const AGAIN_MS = 2_000
/** A broker tells something every second or two. One that is frozen or cut off ends no stream. */
const SILENT_MS = 5_000

export const overview = signal<Overview | undefined>(undefined)
export const samples = signal<readonly Sample[]>([])
export const events = signal<readonly ClusterEvent[]>([])
/** Undefined: the broker answers. Else since when it does not. */
export const lostSince = signal<number | undefined>(undefined)

let stream: EventSource | undefined
let tabs: BroadcastChannel | undefined
let changes = 0
let silence: ReturnType<typeof setTimeout> | undefined

/** A number that stays the same for as long as the broker knows of no change in the cluster. */
export function clusterVersion(): number {
  if (lostSince.value !== undefined) changes++
  return changes
}

export function follow(): void {
  stream?.close()
  expectMore()
  takeTurn()
  const opened = new EventSource('/api/v1/stream')
  stream = opened
  const on = <T>(name: string, take: (data: T) => void): void =>
    opened.addEventListener(name, (event) => {
      lostSince.value = undefined
      expectMore()
      take(JSON.parse((event as MessageEvent<string>).data) as T)
    })
  on<Overview>('overview', (now) => {
    overview.value = now
  })
  on('changed', () => changes++)
  let isAnew = true
  opened.addEventListener('open', () => {
    // Changes since the last stream ended are not told.
    changes++
    // All events come again, and may be those of a new cluster at the same address.
    isAnew = true
  })
  on<Sample[]>('samples', (more) => {
    const last = samples.value.at(-1)?.timeMs ?? 0
    const fresh = more.filter(({ timeMs }) => timeMs > last)
    samples.value = [...samples.value, ...fresh].slice(-SAMPLES_MAX)
  })
  on<ClusterEvent[]>('events', (more) => {
    events.value = [...(isAnew ? [] : events.value), ...more].slice(-EVENTS_MAX)
    isAnew = false
    changes++
  })
  opened.addEventListener('error', () => {
    // A broker also ends the stream of a sign-in that is over.
    if (lostSince.value === undefined) learnVisit().catch(() => undefined)
    lostSince.value ??= Date.now()
    // The browser tries again by itself, unless the broker has said no.
    if (opened.readyState === EventSource.CLOSED && stream === opened) again()
  })
}

/** Nobody is signed in any more. */
export function unfollow(): void {
  tabs?.close()
  tabs = undefined
  document.removeEventListener('visibilitychange', resume)
  rest()
}

/**
 * A browser has six connections to a broker for all its tabs, so a sixth stream would stall them all. Hidden tabs leave theirs to
 * the newest one, for which the broker keeps the last minutes.
 */
function takeTurn(): void {
  if (tabs === undefined) {
    tabs = new BroadcastChannel('stream')
    tabs.addEventListener('message', () => document.hidden && rest())
    document.addEventListener('visibilitychange', resume)
  }
  tabs.postMessage('follows')
}

function resume(): void {
  if (!document.hidden && stream === undefined) follow()
}

function rest(): void {
  stream?.close()
  stream = undefined
  clearTimeout(silence)
  lostSince.value = undefined
}

function expectMore(): void {
  clearTimeout(silence)
  silence = setTimeout(() => {
    lostSince.value ??= Date.now()
    // Maybe only this connection is dead.
    follow()
  }, SILENT_MS)
}

/** A user who has to sign in first follows the stream afterwards. */
function again(): void {
  setTimeout(() => {
    learnVisit().then(follow, () => {
      if (visit.value !== 'nobody') again()
    })
  }, AGAIN_MS)
}

/** Pages of the other brokers. */
export function otherConsoles(): readonly { readonly node: string; readonly url: string }[] {
  const { protocol, port, hostname, pathname, search } = location
  return (overview.value?.brokers ?? []).flatMap(({ node, state, endpoints }) => {
    const http = endpoints.find((each) => each.protocol === 'http')
    if (http === undefined || state !== 'active' || String(http.port) === port) return []
    // Brokers of this machine have the name by which the page was opened.
    const host = /^(127\.|localhost$)/.test(http.host) ? hostname : http.host
    return [{ node, url: `${protocol}//${host}:${http.port}${pathname}${search}` }]
  })
}

/** Addresses at which clients of each protocol reach the broker that served the page. */
export function endpointsHere(): readonly Endpoint[] {
  const { node } = visitor()
  return overview.value?.brokers.find((broker) => broker.node === node)?.endpoints ?? []
}
