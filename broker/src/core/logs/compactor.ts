/**
 * Compacts a log by key, a group of neighbouring segments at a time, in small commits that each leave the log
 * as it should be, so that an owner may go at any moment and others' commits need not wait long. Never at or
 * behind the first open transaction, nor in the open segment.
 */
import { nextOffset } from '@robust/storage-adapters'
import type { Clock } from '../ports/clock.ts'
import { type Cleaned, Cleaner, NewestOffsets } from './compaction.ts'
import { COMPACTED_BATCH_BYTES, COMPACTION_KEYS_MAX, COMPACTION_SLICE_BYTES } from './log-limits.ts'
import { segmentBytesOf } from './log-policy.ts'
import type { PartitionLog } from './partition-log.ts'
import type { Segment } from './segments.ts'
import type { TaskBudget } from './task-budget.ts'

export interface CompactionContext {
  readonly clock: Clock
  readonly budget: TaskBudget
  readonly isStopped: () => boolean
}

/** Whether enough has come since the last time, or tombstones are due. */
export function wantsCompaction(log: PartitionLog, nowMs: number): boolean {
  const { policy } = log
  if (!policy.compact) return false
  const segments = compactible(log, nowMs)
  let dirty = 0
  let total = 0
  for (const segment of segments) {
    total += segment.bytes
    if (segment.end > log.cleanedTo) {
      dirty += segment.bytes
      if (nowMs - segment.openedAtMs >= (policy.compactWithinMs ?? Number.POSITIVE_INFINITY)) {
        return true
      }
    } else if (tombstonesDue(segment, policy.tombstoneDelayMs, nowMs)) return true
  }
  return dirty > 0 && dirty >= total * policy.dirtyRatio
}

/** Resolves when the log is compacted as far as it may be now, or the shard is given up. */
export async function compact(log: PartitionLog, context: CompactionContext): Promise<void> {
  const { clock, isStopped } = context
  const segments = compactible(log, clock.wallMs())
  const dirty = segments.filter(({ end }) => end > log.cleanedTo)
  const newest = new NewestOffsets(COMPACTION_KEYS_MAX)
  const until = await collect(log, { ...context, segments: dirty, newest })
  if (until === undefined) return
  const wanted = segments.filter(({ end }) => end <= until)
  const { tombstoneDelayMs } = log.policy
  const nowMs = clock.wallMs()
  const sinceOf = (segment: Segment) => waitingSince(segment, tombstoneDelayMs, nowMs)
  for (const group of groupsOf(wanted, segmentBytesOf(log.policy), sinceOf)) {
    if (isStopped() || !(await cleanGroup(log, { ...context, group, newest }))) return
  }
  const part = dirty.find(({ base, end }) => base < until && until < end)
  if (part !== undefined) {
    const options = { ...context, group: [part], newest, isPart: true }
    if (isStopped() || !(await cleanGroup(log, options))) return
  }
  if (until > log.cleanedTo) {
    log.cleanedTo = until
    log.storeState()
  }
}

function compactible(log: PartitionLog, nowMs: number): readonly Segment[] {
  const { compactionLagMs } = log.policy
  const { stableOffset } = log
  const young = log.closedSegments.findIndex(
    ({ end, maxTimestamp }) =>
      end > stableOffset || (compactionLagMs > 0 && maxTimestamp > nowMs - compactionLagMs),
  )
  return young < 0 ? log.closedSegments : log.closedSegments.slice(0, young)
}

function tombstonesDue(segment: Segment, delayMs: number, nowMs: number): boolean {
  return segment.tombstones && segment.cleanedAtMs > 0 && nowMs - segment.cleanedAtMs >= delayMs
}

/** Tombstones that were first compacted within such a part of their delay wait together: else each is a segment more. */
const DELAY_PARTS = 8

/** The time from which on the tombstones of the segment have to be kept; undefined: it has none that have. */
function waitingSince(segment: Segment, delayMs: number, nowMs: number): number | undefined {
  if (segment.cleanedAtMs === 0) {
    const part = Math.max(1, Math.floor(delayMs / DELAY_PARTS))
    return Math.ceil(nowMs / part) * part
  }
  const isWaiting = segment.tombstones && !tombstonesDue(segment, delayMs, nowMs)
  return isWaiting ? segment.cleanedAtMs : undefined
}

interface Collect extends CompactionContext {
  readonly segments: readonly Segment[]
  readonly newest: NewestOffsets
}

/** Learns the newest offset of each key. Returns up to where; undefined when the shard was given up. */
async function collect(log: PartitionLog, options: Collect): Promise<number | undefined> {
  const { segments, newest } = options
  const isAborted = abortedIn(log)
  let until = log.cleanedTo
  for (const segment of segments) {
    // A segment is taken in whole or not at all, but the first as far as there is room: else nothing would ever move.
    let taken = true
    let reached = until
    const isRead = await eachSlice(log, segment, {
      ...options,
      visit: async (batches) => {
        for (const batch of batches.filter((one) => nextOffset(one) > until)) {
          taken &&= newest.add(batch, isAborted)
          if (taken) reached = nextOffset(batch)
        }
        return true
      },
    })
    if (!isRead) return undefined
    if (!taken) return segment === segments[0] ? reached : until
    until = segment.end
  }
  return until
}

interface CleanGroup extends CompactionContext {
  readonly group: readonly Segment[]
  /** Only some of its keys are known: its tombstones have not done their work, so their delay does not begin. */
  readonly isPart?: boolean
  readonly newest: NewestOffsets
}

/** False: records went meanwhile, or the shard; the next round begins afresh. */
async function cleanGroup(log: PartitionLog, options: CleanGroup): Promise<boolean> {
  const { group, newest, clock } = options
  const [first] = group
  const last = group[group.length - 1]
  if (first === undefined || last === undefined) return true
  const nowMs = clock.wallMs()
  const { tombstoneDelayMs } = log.policy
  const due = group.filter((one) => tombstonesDue(one, tombstoneDelayMs, nowMs))
  const waiting = options.isPart
    ? []
    : group.flatMap((one) => waitingSince(one, tombstoneDelayMs, nowMs) ?? [])
  const tombstonesBefore = due[due.length - 1]?.end ?? 0
  // A reader that is told of an aborted transaction drops its producer's batches until the marker, which goes now.
  log.forgetAborted(tombstonesBefore)
  const cleaner = new Cleaner({
    newest,
    isAborted: abortedIn(log),
    tombstonesBefore,
    batchBytesMax: COMPACTED_BATCH_BYTES,
    mergesWhole: group.length > 1,
  })
  const replacing = new Replacing(log, options)
  for (const segment of group) {
    const isCleaned = await eachSlice(log, segment, {
      ...options,
      visit: async (batches) => {
        // Small compressed batches can become large ones, which must not pile up.
        for (const batch of batches) {
          cleaner.add(batch)
          if (!(await replacing.add(cleaner.take()))) return false
        }
        return true
      },
    })
    if (!isCleaned) return false
    // No batch reaches over the end of a segment: between two commits each segment is whole.
    cleaner.cut()
    if (!(await replacing.add(cleaner.take()))) return false
  }
  if (!(await replacing.finish())) return false
  log.merge(group, {
    ...first,
    end: last.end,
    bytes: replacing.bytes,
    maxTimestamp: Math.max(...group.map(({ maxTimestamp }) => maxTimestamp)),
    cleanedAtMs: Math.max(
      ...(waiting.length > 0 ? waiting : group.map(({ cleanedAtMs }) => cleanedAtMs)),
    ),
    tombstones: cleaner.tombstones,
  })
  return true
}

/** Puts what was cleaned in the place of what it was, in commits of a slice. */
class Replacing {
  /** The bytes of everything that was added. */
  bytes = 0
  readonly #log: PartitionLog
  readonly #context: CompactionContext
  readonly #generation: number
  #slice: Uint8Array[] = []
  #sliceBytes = 0

  constructor(log: PartitionLog, context: CompactionContext) {
    this.#log = log
    this.#context = context
    this.#generation = log.generation
  }

  /** False: records went meanwhile, or the shard. */
  async add(cleaned: readonly Cleaned[]): Promise<boolean> {
    for (const { batch, isNew } of cleaned) {
      this.bytes += batch.length
      if (!isNew) continue
      this.#slice.push(batch)
      this.#sliceBytes += batch.length
      if (this.#sliceBytes >= COMPACTION_SLICE_BYTES && !(await this.finish())) return false
    }
    return this.#isHere
  }

  /** Returns the same as `add`. */
  async finish(): Promise<boolean> {
    const bytes = this.#sliceBytes
    if (bytes === 0 || !this.#isHere) return this.#isHere
    const slice = this.#slice
    this.#slice = []
    this.#sliceBytes = 0
    await this.#log.replace(slice)
    await this.#context.budget.take(bytes)
    return this.#isHere
  }

  get #isHere(): boolean {
    return !this.#context.isStopped() && this.#log.generation === this.#generation
  }
}

/** Neighbours that become one: not those whose tombstones wait since other times, or some would wait for ever. */
function groupsOf(
  segments: readonly Segment[],
  bytesMax: number,
  sinceOf: (segment: Segment) => number | undefined,
): Segment[][] {
  const groups: Segment[][] = []
  let bytes = Number.POSITIVE_INFINITY
  let since: number | undefined
  for (const segment of segments) {
    const own = sinceOf(segment)
    const isApart = own !== undefined && since !== undefined && own !== since
    if (isApart || bytes + segment.bytes > bytesMax) {
      groups.push([])
      bytes = 0
      since = undefined
    }
    since ??= own
    groups[groups.length - 1]?.push(segment)
    bytes += segment.bytes
  }
  return groups
}

interface Slices extends CompactionContext {
  /** False: enough. */
  readonly visit: (batches: readonly Uint8Array[]) => Promise<boolean>
}

/**
 * The batches of the segment, a slice at a time, each paid for and done with before the next is read: what is read and
 * kept for long is dear to collect as garbage. False: some are gone, or the shard, or it was enough.
 */
async function eachSlice(
  log: PartitionLog,
  segment: Segment,
  { budget, isStopped, visit }: Slices,
): Promise<boolean> {
  const { generation } = log
  let next = segment.base
  while (next < segment.end) {
    const { batches } = await log.readStored(next, COMPACTION_SLICE_BYTES)
    if (isStopped() || log.generation !== generation) return false
    const within = batches.filter((batch) => nextOffset(batch) <= segment.end)
    const last = within[within.length - 1]
    if (last === undefined) return false
    next = nextOffset(last)
    await budget.take(within.reduce((bytes, { byteLength }) => bytes + byteLength, 0))
    if (isStopped() || !(await visit(within))) return false
  }
  return log.generation === generation
}

function abortedIn(log: PartitionLog): (producerId: number, offset: number) => boolean {
  return (producerId, offset) => log.producers.isAborted(producerId, offset)
}
