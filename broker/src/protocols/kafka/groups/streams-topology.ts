/**
 * The topology of a Kafka Streams application (KIP-1071). From the existing topics follow the number of tasks of each
 * subtopology, and the internal topics that must be created. Pure.
 */

import { TOPOLOGY_TASKS_MAX } from '../limits.ts'
import type { TopicCatalogue } from './subscribed-topics.ts'

export interface InternalTopic {
  readonly name: string
  /** 0: as many as its sources have. */
  readonly partitions: number
  /** 0: as usual. */
  readonly replicationFactor: number
  readonly topicConfigs: readonly { readonly key: string; readonly value: string }[]
}

export interface Subtopology {
  readonly subtopologyId: string
  readonly sourceTopics: readonly string[]
  readonly repartitionSinkTopics: readonly string[]
  readonly stateChangelogTopics: readonly InternalTopic[]
  readonly repartitionSourceTopics: readonly InternalTopic[]
  /** Names of topics that must have equal numbers of partitions. */
  readonly copartitionGroups: readonly (readonly string[])[]
}

export interface Topology {
  readonly epoch: number
  readonly subtopologies: readonly Subtopology[]
}

/** A problem of the group that its members are told about. */
export interface Status {
  readonly statusCode: number
  readonly statusDetail: string
}

export const STATUS = {
  STALE_TOPOLOGY: 0,
  MISSING_SOURCE_TOPICS: 1,
  INCORRECTLY_PARTITIONED_TOPICS: 2,
  MISSING_INTERNAL_TOPICS: 3,
  SHUTDOWN_APPLICATION: 4,
  ASSIGNMENT_DELAYED: 5,
  MISSING_CLIENT_TAGS: 6,
} as const

export interface ConfiguredTopology {
  /** Undefined: its tasks can be assigned. */
  readonly fault: Status | undefined
  /** By subtopology; none while there is a fault. */
  readonly tasks: ReadonlyMap<string, number>
  /** Internal topics with the number of partitions that they have, or are to have. */
  readonly internal: ReadonlyMap<string, number>
  /** Internal topics that must be made. */
  readonly missing: readonly InternalTopic[]
}

/** Topics by their names. */
type Counts = Map<string, number>

export function sourcesOf(subtopology: Subtopology): readonly string[] {
  const { sourceTopics, repartitionSourceTopics } = subtopology
  return [...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)]
}

export function topicsOf({ subtopologies }: Topology): ReadonlySet<string> {
  return new Set(
    subtopologies.flatMap((one) => [
      ...sourcesOf(one),
      ...one.repartitionSinkTopics,
      ...one.stateChangelogTopics.map(({ name }) => name),
    ]),
  )
}

export function configure(topology: Topology, topics: TopicCatalogue): ConfiguredTopology {
  const { subtopologies } = topology
  const internal = internalOf(subtopologies)
  const counts: Counts = new Map()
  const sources = subtopologies.flatMap(({ sourceTopics }) => sourceTopics)
  const external = sorted(sources).filter((name) => !internal.has(name))
  for (const name of external) counts.set(name, topics.get(name)?.partitions ?? 0)
  const absent = external.filter((name) => counts.get(name) === 0)
  if (absent.length > 0) {
    const detail = `Source topics ${absent.join(', ')} are missing.`
    return faulty(STATUS.MISSING_SOURCE_TOPICS, detail)
  }
  countRepartitions(subtopologies, counts)
  const unequal = copartition(subtopologies, counts)
  if (unequal !== undefined) return faulty(STATUS.INCORRECTLY_PARTITIONED_TOPICS, unequal)
  countChangelogs(subtopologies, counts)
  const names = [...internal.keys()].sort()
  const missing = names.filter((name) => topics.get(name) === undefined)
  for (const name of names) {
    const [wanted, found] = [counts.get(name), topics.get(name)?.partitions]
    if (found === undefined || found === wanted) continue
    const detail = `Existing topic ${name} has different number of partitions: expected ${wanted}, found ${found}`
    return faulty(STATUS.INCORRECTLY_PARTITIONED_TOPICS, detail)
  }
  if (missing.length > 0) {
    const made = missing.flatMap((name) => internal.get(name) ?? [])
    return {
      ...faulty(
        STATUS.MISSING_INTERNAL_TOPICS,
        `Internal topics are missing: ${missing.join(', ')}`,
      ),
      missing: made.map((one) => ({ ...one, partitions: counts.get(one.name) ?? 0 })),
    }
  }
  const tasks = subtopologies.map(
    (one) => [one.subtopologyId, widest(sourcesOf(one), counts)] as const,
  )
  if (tasks.reduce((sum, [, count]) => sum + count, 0) > TOPOLOGY_TASKS_MAX)
    return faulty(
      STATUS.INCORRECTLY_PARTITIONED_TOPICS,
      `There are more than ${TOPOLOGY_TASKS_MAX} tasks.`,
    )
  return {
    fault: undefined,
    tasks: new Map(tasks),
    missing: [],
    internal: new Map(names.map((name) => [name, counts.get(name) ?? 0])),
  }
}

/** Returns why the partition counts of repartition topics can never be computed, or undefined. */
export function unresolvable({ subtopologies }: Topology): string | undefined {
  const sinks = new Set(subtopologies.flatMap(({ repartitionSinkTopics }) => repartitionSinkTopics))
  const open = subtopologies
    .flatMap(({ repartitionSourceTopics }) => repartitionSourceTopics)
    .filter(({ partitions }) => partitions === 0)
  if (open.some(({ name }) => !sinks.has(name))) {
    return 'Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used as a sink topic.'
  }
  const sources = subtopologies.flatMap(({ sourceTopics }) => sourceTopics)
  const counts: Counts = new Map(sources.map((name) => [name, 1]))
  countRepartitions(subtopologies, counts)
  if (open.every(({ name }) => counts.has(name))) return undefined
  return 'Failed to compute number of partitions for all repartition topics. There may be loops in the topology that cannot be resolved.'
}

function faulty(statusCode: number, statusDetail: string): ConfiguredTopology {
  const fault = { statusCode, statusDetail }
  return { fault, tasks: new Map(), internal: new Map(), missing: [] }
}

function internalOf(subtopologies: readonly Subtopology[]): ReadonlyMap<string, InternalTopic> {
  const all = subtopologies.flatMap((one) => [
    ...one.repartitionSourceTopics,
    ...one.stateChangelogTopics,
  ])
  return new Map(all.map((one) => [one.name, one]))
}

/** A repartition topic gets as many partitions as the widest source of the subtopologies that write it. */
function countRepartitions(subtopologies: readonly Subtopology[], counts: Counts): void {
  const all = subtopologies.flatMap(({ repartitionSourceTopics }) => repartitionSourceTopics)
  for (const { name, partitions } of all) if (partitions > 0) counts.set(name, partitions)
  const open = new Set(all.map(({ name }) => name))
  const isCounted = (name: string) => counts.has(name)
  for (;;) {
    const fed = new Map<string, number>()
    const partial = new Set<string>()
    for (const one of subtopologies) {
      const sinks = one.repartitionSinkTopics.filter((name) => open.has(name) && !isCounted(name))
      const sources = sourcesOf(one)
      if (!sources.every(isCounted)) for (const name of sinks) partial.add(name)
      if (!sources.some(isCounted)) continue
      const count = widest(sources, counts)
      for (const name of sinks) fed.set(name, Math.max(count, fed.get(name) ?? 0))
    }
    if (fed.size === 0) return
    const whole = [...fed].filter(([name]) => !partial.has(name))
    // The two topics of a join by foreign key feed each other: they go by the sources that are known.
    for (const [name, count] of whole.length > 0 ? whole : fed) counts.set(name, count)
  }
}

/** Makes repartition topics as wide as what they are read with. Answers what is wrong. */
function copartition(subtopologies: readonly Subtopology[], counts: Counts): string | undefined {
  for (const { copartitionGroups, repartitionSourceTopics } of subtopologies) {
    const repartitions = new Map(repartitionSourceTopics.map((one) => [one.name, one.partitions]))
    for (const group of copartitionGroups) {
      const given = group.filter((name) => !repartitions.has(name))
      const fixed = group.filter((name) => (repartitions.get(name) ?? 0) > 0)
      const leading = given.length > 0 ? given : fixed
      const unequal = unequalIn(leading, counts)
      if (unequal !== undefined) return unequal
      const count = widest(leading.length > 0 ? leading : group, counts)
      const other = fixed.find((name) => counts.get(name) !== count)
      if (other !== undefined) {
        return `Number of partitions [${counts.get(other)}] of repartition topic [${other}] doesn't match number of partitions [${count}] of the source topic.`
      }
      for (const name of group) if (repartitions.has(name)) counts.set(name, count)
    }
  }
  return undefined
}

function unequalIn(names: readonly string[], counts: Counts): string | undefined {
  if (new Set(names.map((name) => counts.get(name))).size < 2) return undefined
  const each = sorted(names).map((name) => `${name}=${counts.get(name)}`)
  return `Following topics do not have the same number of partitions: [{${each.join(', ')}}]`
}

/** A changelog has one partition for each task. */
function countChangelogs(subtopologies: readonly Subtopology[], counts: Counts): void {
  for (const one of subtopologies) {
    const count = widest(sourcesOf(one), counts)
    for (const { name } of one.stateChangelogTopics) counts.set(name, count)
  }
}

function widest(names: readonly string[], counts: Counts): number {
  return Math.max(0, ...names.map((name) => counts.get(name) ?? 0))
}

function sorted(names: readonly string[]): readonly string[] {
  return [...new Set(names)].sort()
}
