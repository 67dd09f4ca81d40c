/** Asks every node of a cluster at the same time. */
import type { placement } from '@robust/proto'
import { answerTo } from '../answers.ts'
import { askHealth, askInspection, askStatus } from '../clients.ts'
import { lookAtCenter } from '../placement-client.ts'
import { placementOf } from './launch.ts'
import { nodeState } from './nodes.ts'
import { type ClusterState, nodesOf } from './state.ts'
import { describeDeaths } from './supervision.ts'
import { isSupervised } from './supervisor.ts'
import { isRedis, storageFor } from './topology.ts'
import type { Answers } from './view.ts'

interface Asked<T> {
  readonly replies: ReadonlyMap<string, T>
  readonly unknown: readonly string[]
}

export async function askCluster(state: ClusterState): Promise<Answers> {
  const processes = new Map(state.nodes.map((node) => [node.name, nodeState(node)]))
  const address = (ports: Readonly<Record<string, number>>) => `${state.host}:${ports['grpc']}`
  const silent = new Set(
    state.nodes
      .filter(({ name }) => processes.get(name) !== 'running')
      .map(({ ports }) => address(ports)),
  )
  // A paused or stopped process of ours needs no time-out to be known as silent.
  const willAnswer = (candidates: readonly string[]): readonly string[] =>
    candidates.filter((candidate) => !silent.has(candidate))
  const ours = nodesOf(state, 'broker').filter(({ name }) => processes.get(name) === 'running')
  // Redis answers no health check of ours, and of another cluster's storage the brokers tell too.
  const isAsked = !isRedis(state.storageUrl) && state.isElsewhere !== true
  const storage = isAsked ? addressesOf(storageFor(state)) : []
  const named = ours.map(({ name, ports }) => [name, address(ports)] as const)
  const [placement, brokers, serving] = await Promise.all([
    state.externalPlacement.length > 0
      ? askElsewhere(placementOf(state))
      : askEach(inPlace(willAnswer(placementOf(state))), askStatus),
    askEach(named, askInspection),
    askEach(inPlace(willAnswer(storage)), askHealth),
  ])
  const others = await askEach(strangersIn(state, placement.replies), askInspection)
  const asked = [placement, brokers, serving, others]
  return {
    state,
    processes,
    placement: placement.replies,
    brokers: new Map([...brokers.replies, ...others.replies]),
    serving: new Set([...serving.replies].filter(([, serves]) => serves).map(([node]) => node)),
    unknown: new Set(asked.flatMap(({ unknown }) => unknown)),
    storage,
    lives: livesOf(state),
  }
}

/** Warnings about the processes of a cluster that do not stay alive. */
function livesOf(state: ClusterState): readonly string[] {
  const ending = state.nodes.flatMap((node) => describeDeaths(node) ?? [])
  // A cluster that a version before this one started has no supervisor, and nobody misses it.
  if (state.supervisor === undefined || isSupervised(state)) return ending
  return [...ending, 'nodes that die are not started again: robust cluster up']
}

/** Brokers that the metadata knows and the state file does not. */
function strangersIn(
  state: ClusterState,
  replies: ReadonlyMap<string, placement.StatusReply>,
): readonly (readonly [string, string])[] {
  const ours = new Set(state.nodes.map(({ name }) => name))
  const nodes = [...replies.values()].flatMap(({ metadata }) => metadata?.nodes ?? [])
  const others = nodes.filter(({ nodeId }) => !ours.has(nodeId))
  return [...new Map(others.map(({ nodeId, grpcAddress }) => [nodeId, grpcAddress]))]
}

/** A Placement Center that runs elsewhere may have grown, and only its leader can tell that a node is frozen. */
async function askElsewhere(addresses: readonly string[]): Promise<Asked<placement.StatusReply>> {
  const { answers, unknown } = await lookAtCenter(addresses)
  const replies = new Map<string, placement.StatusReply>()
  for (const [address, answer] of answers) {
    if (answer.kind === 'reply') replies.set(address, answer.reply)
  }
  return { replies, unknown: [...unknown] }
}

function inPlace(addresses: readonly string[]): readonly (readonly [string, string])[] {
  return addresses.map((address) => [address, address])
}

/** Asks nodes, given by name and address: answers, and the nodes that may only be slow. */
async function askEach<T>(
  nodes: readonly (readonly [string, string])[],
  question: (address: string, deadlineMs: number) => Promise<T>,
): Promise<Asked<T>> {
  const replies = new Map<string, T>()
  const unknown: string[] = []
  const asked = nodes.map(async ([name, address]) => {
    const answer = await answerTo((deadlineMs) => question(address, deadlineMs))
    if (answer.kind === 'reply') replies.set(name, answer.reply)
    else if (answer.kind === 'unknown') unknown.push(name)
  })
  await Promise.all(asked)
  return { replies, unknown }
}

function addressesOf(storageUrl: string): readonly string[] {
  return storageUrl
    .replace(/^robust:\/\//, '')
    .replace(/\/?(\?.*)?$/, '')
    .split(',')
}
