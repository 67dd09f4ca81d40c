/** Checks of streams group requests that need no group, with Kafka's error messages. */
import { ERROR } from '../errors.ts'
import { SUBTOPOLOGIES_MAX, TOPOLOGY_TOPICS_MAX } from '../limits.ts'
import type { Refusal } from './consumer-group.ts'
import { JOINS, LEAVES_FOR_A_WHILE } from './roster.ts'
import type { StreamsHeartbeat } from './streams-heartbeat.ts'
import { type Topology, unresolvable } from './streams-topology.ts'

/** The number of task lists in a request, and the name of one that is missing or not empty. */
export interface SentTasks {
  readonly sent: number
  readonly filled: string | undefined
}

const LISTS = 3

export function refusalOf(
  beat: StreamsHeartbeat,
  { sent, filled }: SentTasks,
): Refusal | undefined {
  const { memberId, memberEpoch, instanceId, rackId, rebalanceMs, topology } = beat
  const checks: readonly (readonly [isWrong: boolean, errorMessage: string])[] = [
    [memberId === '', "MemberId can't be empty."],
    [instanceId === '', "InstanceId can't be empty."],
    [rackId === '', "RackId can't be empty."],
    [
      memberEpoch < LEAVES_FOR_A_WHILE,
      `MemberEpoch is ${memberEpoch}, but must be greater than or equal to -2.`,
    ],
    [memberEpoch === LEAVES_FOR_A_WHILE && instanceId === null, "InstanceId can't be null."],
    [
      memberEpoch !== JOINS && topology !== null,
      'Topology can only be provided when (re-)joining.',
    ],
    [
      memberEpoch === JOINS && rebalanceMs < 0,
      'RebalanceTimeoutMs must be provided in first request.',
    ],
    [memberEpoch === JOINS && topology === null, 'Topology must be non-null when (re-)joining.'],
    [
      memberEpoch === JOINS && (sent < LISTS || filled !== undefined),
      `${filled ?? 'ActiveTasks'} must be empty when (re-)joining.`,
    ],
    [sent > 0 && sent < LISTS, 'If one task-type is non-null, all must be non-null.'],
  ]
  const wrong = checks.find(([isWrong]) => isWrong)
  return wrong && { errorCode: ERROR.INVALID_REQUEST, errorMessage: wrong[1] }
}

/** Returns why an application with this topology can never run, or undefined. */
export function topologyRefusal(
  topology: Topology,
  isTopicName: (name: string) => boolean,
): Refusal | undefined {
  const invalid = (errorMessage: string): Refusal => ({
    errorCode: ERROR.STREAMS_INVALID_TOPOLOGY,
    errorMessage,
  })
  const { subtopologies } = topology
  const mentions = subtopologies.flatMap((one) => Object.values(one).filter(Array.isArray).flat(2))
  if (subtopologies.length > SUBTOPOLOGIES_MAX || mentions.length > TOPOLOGY_TOPICS_MAX)
    return invalid('The topology is too large.')
  const changelogs = subtopologies.flatMap(({ stateChangelogTopics }) => stateChangelogTopics)
  const repartitions = subtopologies.flatMap((one) => one.repartitionSourceTopics)
  const named = [...changelogs, ...repartitions].map(({ name }) => name)
  const bad = named.filter((name) => !isTopicName(name))
  if (bad.length > 0) return invalid(`Topic names ${bad.join(',')} are not valid topic names.`)
  const fixed = changelogs.find(({ partitions }) => partitions !== 0)
  if (fixed !== undefined) {
    const { name, partitions } = fixed
    return invalid(
      `Changelog topic ${name} must have an undefined partition count, but it is set to ${partitions}.`,
    )
  }
  const ids = new Set(subtopologies.map(({ subtopologyId }) => subtopologyId))
  if (ids.size < subtopologies.length) return invalid('A subtopology is there twice.')
  const loop = unresolvable(topology)
  return loop === undefined ? undefined : invalid(loop)
}
