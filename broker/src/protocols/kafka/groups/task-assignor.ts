/**
 * The task assignor of streams groups (KIP-1071): each task runs at one member, with copies of its state at members of
 * other processes. Pure, and the same for the same input in any order of members.
 */
import { RACK_TAGS_MAX } from '../limits.ts'
import { ASSIGNORS } from './assignors.ts'
import { type PartitionSet, partitionKey } from './partition-set.ts'

export interface TaskMember {
  readonly id: string
  /** The sort key: a static member uses its name, so that it gets the same tasks when it is back. */
  readonly order: string
  /** Members of one process share a disk, and die together. */
  readonly processId: string
  readonly tags: ReadonlyMap<string, string>
  readonly active: PartitionSet
  readonly standby: PartitionSet
}

export interface TaskAssignorInput {
  readonly members: readonly TaskMember[]
  /** By subtopology. */
  readonly tasks: ReadonlyMap<string, number>
  /** Subtopologies that have a state; of the others there is nothing to copy. */
  readonly stateful: ReadonlySet<string>
  readonly standbys: number
  /** Tags of which copies of a task should have different values. */
  readonly apart: readonly string[]
}

export interface AssignedTasks {
  readonly active: PartitionSet
  readonly standby: PartitionSet
}

/** Tasks by member id. */
export function assignTasks(input: TaskAssignorInput): ReadonlyMap<string, AssignedTasks> {
  const { members, tasks } = input
  const topics = new Set(tasks.keys())
  const running = new Set(members.flatMap(({ active }) => [...active]))
  const active = ASSIGNORS.uniform({
    partitions: tasks,
    members: members.map(({ id, order, ...member }) => ({
      id,
      order,
      topics,
      before: new Set([...member.active, ...inherited(member.standby, running)]),
    })),
  })
  const standby = assignStandbys(input, active)
  return new Map(
    members.map(({ id }) => [
      id,
      { active: active.get(id) ?? new Set(), standby: standby.get(id) ?? new Set() },
    ]),
  )
}

/** A member with a copy of the state resumes a task fastest when nobody runs it any more. */
function inherited(standby: PartitionSet, running: PartitionSet): readonly string[] {
  return [...standby].filter((task) => !running.has(task))
}

type Sets = ReadonlyMap<string, PartitionSet>

/** A member in numbers: every copy of every task weighs all members, which is too often for look-ups by name. */
interface Candidate {
  readonly member: TaskMember
  readonly at: number
  readonly process: number
  /** The tags that it has in common with each candidate, one bit for each tag. */
  readonly alike: Int32Array
  readonly copies: Set<string>
  load: number
  /** It has the state of the task that is being placed, and room for it. */
  isWarm: boolean
}

function assignStandbys(input: TaskAssignorInput, active: Sets): Sets {
  const { members, tasks, stateful, standbys } = input
  if (standbys === 0) return new Map()
  const candidates = candidatesOf(input, active)
  const runners = byTask(candidates, ({ id }) => active.get(id) ?? [])
  const keepers = byTask(candidates, (member) => [...member.active, ...member.standby])
  const all = [...tasks].flatMap(([id, count]) => (stateful.has(id) ? keysOf(id, count) : []))
  const fair = Math.ceil((all.length * (1 + standbys)) / members.length)
  for (const task of all) {
    const holders = runners.get(task) ?? []
    const withState = keepers.get(task) ?? []
    for (const one of withState) one.isWarm = one.load < fair
    for (let copy = 0; copy < standbys; copy++) {
      const best = cheapest(candidates, holders)
      if (best === undefined) break
      best.copies.add(task)
      best.load++
      holders.push(best)
    }
    for (const one of withState) one.isWarm = false
  }
  return new Map(candidates.map(({ member, copies }) => [member.id, copies]))
}

function candidatesOf({ members, apart }: TaskAssignorInput, active: Sets): readonly Candidate[] {
  const sorted = members.toSorted((a, b) => (a.order < b.order ? -1 : 1))
  const processes = numbered(sorted.map(({ processId }) => processId))
  // An older version may have stored more tags.
  const columns = apart
    .slice(0, RACK_TAGS_MAX)
    .map((tag) => numbered(sorted.map(({ tags }) => tags.get(tag))))
  return sorted.map((member, at) => ({
    member,
    at,
    process: processes[at] ?? 0,
    alike: new Int32Array(sorted.length).map((_, other) =>
      columns.reduce((bits, values) => (bits << 1) | (values[at] === values[other] ? 1 : 0), 0),
    ),
    copies: new Set(),
    load: active.get(member.id)?.size ?? 0,
    isWarm: false,
  }))
}

/** Equal texts get equal numbers. */
function numbered(texts: readonly (string | undefined)[]): readonly number[] {
  const numbers = new Map(texts.map((text, at) => [text, at]))
  return texts.map((text) => numbers.get(text) ?? 0)
}

function byTask(
  candidates: readonly Candidate[],
  tasksOf: (member: TaskMember) => Iterable<string>,
): ReadonlyMap<string, Candidate[]> {
  const found = new Map<string, Candidate[]>()
  for (const one of candidates) {
    for (const task of tasksOf(one.member)) found.set(task, [...(found.get(task) ?? []), one])
  }
  return found
}

function keysOf(subtopologyId: string, partitions: number): readonly string[] {
  return Array.from({ length: partitions }, (_, partition) =>
    partitionKey(subtopologyId, partition),
  )
}

/** A missing state costs more than any load, and a tag in common more than both. */
const COLD_COST = 2 ** 20
const TAG_COST = 2 * COLD_COST

/** The first one of those with the least cost, outside the processes of the holders. */
function cheapest(
  candidates: readonly Candidate[],
  holders: readonly Candidate[],
): Candidate | undefined {
  let best: Candidate | undefined
  let least = Number.POSITIVE_INFINITY
  for (const one of candidates) {
    const own = one.isWarm ? one.load : one.load + COLD_COST
    if (own >= least) continue
    const cost = own + TAG_COST * closeness(one, holders)
    if (cost >= least) continue
    best = one
    least = cost
  }
  return best
}

/** Counts the tags that it has in common with any holder; infinite: it shares a process with one. */
function closeness(one: Candidate, holders: readonly Candidate[]): number {
  let bits = 0
  for (const { process, alike } of holders) {
    if (process === one.process) return Number.POSITIVE_INFINITY
    bits |= alike[one.at] ?? 0
  }
  let count = 0
  for (; bits !== 0; bits &= bits - 1) count++
  return count
}
