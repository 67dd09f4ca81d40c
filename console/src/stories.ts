/**
 * The cluster's decisions, told in sentences: which broker went, how long its shards had no owner, when the rest had
 * settled. Pure, for pages and for the command line.
 */
import type { ClusterEvent } from './answers.ts'

export interface Story {
  /** The sequence of its first event. */
  readonly id: number
  readonly timeMs: number
  readonly tone: 'bad' | 'good' | 'plain'
  readonly text: string
  /** The events that it sums up, the oldest first. */
  readonly events: readonly ClusterEvent[]
}

/** Events of one kind that come so soon after each other are one story. */
const TOGETHER_MS = 10_000

/** From the oldest to the newest, as the events are. */
export function storiesOf(events: readonly ClusterEvent[]): readonly Story[] {
  const told = new Set<ClusterEvent>()
  const stories: Story[] = []
  for (const [at, event] of events.entries()) {
    if (told.has(event)) continue
    const story = tell(event, { before: events.slice(0, at), after: events.slice(at + 1), told })
    if (story === undefined) continue
    for (const part of story.events) told.add(part)
    stories.push({ ...story, id: event.sequence, timeMs: event.timeMs })
  }
  return stories
}

interface Around {
  readonly before: readonly ClusterEvent[]
  readonly after: readonly ClusterEvent[]
  /** Events that other stories have summed up. */
  readonly told: ReadonlySet<ClusterEvent>
}

type Told = Pick<Story, 'tone' | 'text' | 'events'> | undefined

function tell(event: ClusterEvent, around: Around): Told {
  const { subject, reason } = event
  switch (event.kind) {
    case 'NodeRemoved':
      return removal(event, around)
    case 'NodeRegistered':
      return arrival(event, around)
    case 'NodeDraining':
      return drain(event, around)
    case 'NodeUndrained':
      return plain(event, `${subject} takes clients and shards again (${reason})`)
    case 'TokenCreated':
      return plain(event, `${sentence(reason)} (${subject})`)
    case 'NodeEnrolled':
      return plain(event, `${subject} ${reason}`)
    case 'MemberAdded':
      return plain(event, `${subject} has joined the Placement Center, ${reason}`)
    case 'MemberPromoted':
      return plain(event, `${subject} votes in the Placement Center now`)
    case 'MemberRemoved':
      return plain(event, `${subject} was removed from the Placement Center`)
    case 'ShardsReleased':
      return isLeaving(event, around) ? undefined : moves(event, around)
    case 'ShardsMoving':
    case 'ShardsGranted':
    case 'ShardsOpened':
    case 'ShardsMoved':
      return moves(event, around)
    case 'ShardsNotOpened':
      return overdue(event, 'opened')
    case 'ShardsNotReleased':
      return overdue(event, 'given up')
    case 'ShardsBalanced':
      return undefined
    case 'ClusterCreated':
      return plain(event, `The cluster was made, with ${reason}`)
    case 'LeaderElected':
      return plain(event, `${subject} leads the Placement Center now (${reason})`)
    case 'SettingChanged':
      return plain(event, `Setting ${subject}: ${reason}`)
    case 'ShardDataLoss':
      return dataLoss(event, around)
    case 'NodeKilled':
    case 'NodePaused':
      return { tone: 'bad', text: sentence(reason), events: [event] }
    case 'GenerationBegun':
    case 'OperatorAction':
    case 'NodeResumed':
    case 'NodeStarted':
      return plain(event, sentence(reason))
    default:
      return plain(event, subject === '' ? sentence(reason) : `${subject}: ${reason}`)
  }
}

function plain(event: ClusterEvent, text: string): Told {
  return { tone: 'plain', text, events: [event] }
}

/** Storage that has gone back costs many shards at once, and each has its event. */
function dataLoss(event: ClusterEvent, { after }: Around): Told {
  const { kind, subject, reason, timeMs } = event
  const more = after.filter(
    (next) => next.kind === kind && next.subject === subject && next.timeMs - timeMs < TOGETHER_MS,
  )
  const where = more.length === 0 ? '' : ` in ${more.length + 1} shards, the first`
  const text = `${subject} reports lost data${where}: ${reason}`
  return { tone: 'bad', text, events: [event, ...more] }
}

function overdue(event: ClusterEvent, done: string): Told {
  const what = `${done} ${count(event.shards.length, 'shard')}`
  const text = `${event.subject} has not ${what} in time, and is told again`
  return { tone: 'bad', text, events: [event] }
}

/** A broker gives its shards back before it leaves: that is told with its leaving. */
function isLeaving({ subject, timeMs }: ClusterEvent, { after }: Around): boolean {
  const next = after.find((other) => other.subject === subject && other.kind.startsWith('Node'))
  return next !== undefined && isOrderly(next) && next.timeMs - timeMs < TOGETHER_MS
}

function isOrderly({ kind, reason }: ClusterEvent): boolean {
  return kind === 'NodeRemoved' && reason.startsWith('deregistered')
}

/** A broker that is gone, and its shards until others had opened them all. */
function removal(removed: ClusterEvent, { before, after }: Around): Told {
  const released = before.filter(
    ({ kind, subject, timeMs }, at) =>
      kind === 'ShardsReleased' &&
      subject === removed.subject &&
      removed.timeMs - timeMs < TOGETHER_MS &&
      isOrderly(removed) &&
      !wasOrdered(before.slice(0, at + 1)),
  )
  const shards = [...released, removed].flatMap((each) => each.shards)
  const first = released[0] ?? removed
  // Others may open the shards before the broker has gone.
  const since = before.filter((each) => each.sequence > first.sequence && !released.includes(each))
  const told = loss({ ...removed, shards, timeMs: first.timeMs }, [...since, ...after])
  const isCalm = isOrderly(removed)
  const events = [...released, removed, ...told.events].sort((a, b) => a.sequence - b.sequence)
  return { ...told, tone: isCalm ? 'plain' : 'bad', events }
}

/** The last event is the answer to a move, as for balance. */
function wasOrdered(events: readonly ClusterEvent[]): boolean {
  const [shard = -1] = events.at(-1)?.shards ?? []
  return (
    events.slice(0, -1).findLast(({ shards }) => shards.includes(shard))?.kind === 'ShardsMoving'
  )
}

function loss(event: ClusterEvent, after: readonly ClusterEvent[]): Pick<Story, 'text' | 'events'> {
  const { subject, reason, shards } = event
  const silentMs = Number(/no heartbeat for (\d+) ms/.exec(reason)?.[1] ?? 0)
  const went = silentMs > 0 ? 'stopped answering' : `was removed (${reason})`
  const why = isOrderly(event) ? 'left' : went
  if (shards.length === 0) return { text: `${subject} ${why}`, events: [] }
  const left = new Set(shards)
  const parts: ClusterEvent[] = []
  const owners = new Set<string>()
  for (const next of after) {
    const ours = next.shards.filter((shard) => left.has(shard))
    if (ours.length === 0 || next.kind === 'ShardDataLoss') continue
    parts.push(next)
    if (next.kind !== 'ShardsOpened') continue
    for (const shard of ours) left.delete(shard)
    owners.add(next.subject)
    if (left.size > 0) continue
    const goneMs = next.timeMs - event.timeMs + silentMs
    const what = `its ${count(shards.length, 'shard')} had no owner for ${seconds(goneMs)}`
    return { text: `${subject} ${why}; ${what} and are with ${listed(owners)} now`, events: parts }
  }
  const text = `${subject} ${why}; ${count(left.size, 'shard')} of it wait for an owner`
  return { text, events: parts }
}

/** A broker that has come, with the moves until the shards were spread evenly again. */
function arrival(event: ClusterEvent, { before, after }: Around): Told {
  const { subject, timeMs } = event
  const isBack = before.some(
    (known) => known.subject === subject && /^Node(?!Enrolled)/.test(known.kind),
  )
  const came = isBack ? 'is back' : 'has joined'
  const end = after.findIndex(
    (next) =>
      next.kind === 'ShardsBalanced' ||
      next.kind === 'NodeRemoved' ||
      (next.subject === subject && next.kind.startsWith('Node')),
  )
  const balanced = after[end]
  if (balanced?.kind !== 'ShardsBalanced')
    return { tone: 'good', text: `${subject} ${came}`, events: [event] }
  const isMove = ({ kind, timeMs: atMs }: ClusterEvent): boolean =>
    /^Shards(Mov|Grant|Releas|Open|Balanc)/.test(kind) && atMs - balanced.timeMs < TOGETHER_MS
  const next = after.findIndex(({ kind }, at) => at > end && !kind.startsWith('Shards'))
  const parts = after.slice(0, next < 0 ? undefined : next).filter(isMove)
  const text = `${subject} ${came}; the shards were balanced after ${seconds(balanced.timeMs - timeMs)}`
  return { tone: 'good', text, events: [event, ...parts] }
}

/** A broker that is emptied, with the moves of its shards. */
function drain(event: ClusterEvent, { after }: Around): Told {
  const { subject, reason, shards, timeMs } = event
  const drained = after.find((next) => next.subject === subject && next.kind.startsWith('Node'))
  if (drained?.kind !== 'NodeDrained')
    return plain(event, `${subject} is being drained (${reason})`)
  // Its last shards are opened when it has given them up.
  const end = after.findIndex(
    (next) =>
      next.sequence > drained.sequence &&
      (next.kind.startsWith('Node') || next.timeMs - drained.timeMs > TOGETHER_MS),
  )
  const isMove = (next: ClusterEvent): boolean =>
    /^Shards(Mov|Grant|Releas|Open)/.test(next.kind) &&
    next.shards.every((one) => shards.includes(one))
  const parts = after
    .slice(0, end < 0 ? undefined : end)
    .filter((next) => next === drained || isMove(next))
  const what = `it gave up its ${count(shards.length, 'shard')} in ${seconds(drained.timeMs - timeMs)}`
  return {
    tone: 'plain',
    text: `${subject} was drained (${reason}); ${what}`,
    events: [event, ...parts],
  }
}

/** Shards that changed their owners for another reason. */
function moves(event: ClusterEvent, { after, told }: Around): Told {
  const parts = [event]
  for (const next of after) {
    if (!next.kind.startsWith('Shards') || next.timeMs - event.timeMs > TOGETHER_MS) break
    if (!told.has(next) && !next.kind.startsWith('ShardsNot')) parts.push(next)
  }
  const opened = new Set(
    parts.flatMap(({ kind, shards }) => (kind === 'ShardsOpened' ? shards : [])),
  )
  const number = opened.size || new Set(parts.flatMap(({ shards }) => shards)).size
  const brokers = new Set(
    parts.flatMap(({ kind, subject }) => (kind === 'ShardsOpened' ? [subject] : [])),
  )
  const by = brokers.size === 0 ? '' : ` by ${listed(brokers)}`
  const [moving, were] =
    number === 1 ? ['changes its owner', 'was'] : ['change their owners', 'were']
  const verb = opened.size === 0 ? moving : `${were} opened${by}`
  return { tone: 'plain', text: `${count(number, 'shard')} ${verb}`, events: parts }
}

function count(number: number, what: string): string {
  return `${number} ${what}${number === 1 ? '' : 's'}`
}

/** a, b and c */
function listed(names: Iterable<string>): string {
  const sorted = Array.from(names).sort()
  const last = sorted.pop() ?? ''
  return sorted.length === 0 ? last : `${sorted.join(', ')} and ${last}`
}

function seconds(ms: number): string {
  return ms < 1_000 ? `${Math.max(0, Math.round(ms))} ms` : `${(ms / 1_000).toFixed(1)} s`
}

function sentence(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}
