/** The Placement Center's own members: calls that change them, and backups. */
import type { placement } from '@robust/proto'
import { type Answer, answerTo, repliesOf } from './answers.ts'
import { askLeader, askNode, askStatus, placementClient } from './clients.ts'
import { leaderStatus } from './cluster/readiness.ts'

export interface Center {
  /** The leader's view; undefined when nobody leads. */
  readonly leader: placement.StatusReply | undefined
  /** The best view there is: the leader's, else of the newest term. */
  readonly best: placement.StatusReply | undefined
  /** By node id, of the members that answer. */
  readonly replies: ReadonlyMap<string, placement.StatusReply>
  /** Addresses that did not answer in time. */
  readonly unknown: ReadonlySet<string>
}

/** Asks the addresses that are known, then every member that they name. */
export async function lookAtCenter(addresses: readonly string[]): Promise<Center> {
  const unknown = new Set<string>()
  const first = await askAll(addresses, unknown)
  const named = first.flatMap(({ members }) => members.map(({ address }) => address))
  const left = [...new Set(named)].filter((address) => !addresses.includes(address))
  const replies = [...first, ...(await askAll(left, unknown))]
  const newest = replies.toSorted((one, other) => other.term - one.term)
  const leader = newest.find(({ role, hasQuorum }) => role === 'leader' && hasQuorum)
  const best = leader ?? newest[0]
  const byNode = new Map(replies.map((reply) => [reply.nodeId, reply]))
  return { leader, best, replies: byNode, unknown }
}

/** For commands that need only the leader's view: while there is one, no silent node is waited for. */
export async function lookAtLeader(addresses: readonly string[]): Promise<Center> {
  const leader = await leaderStatus(addresses)
  if (leader?.hasQuorum !== true) return lookAtCenter(addresses)
  return { leader, best: leader, replies: new Map([[leader.nodeId, leader]]), unknown: new Set() }
}

async function askAll(
  addresses: readonly string[],
  unknown: Set<string>,
): Promise<readonly placement.StatusReply[]> {
  const asked = addresses.map(async (address) => {
    const answer = await answerTo((deadlineMs) => askStatus(address, deadlineMs))
    if (answer.kind === 'unknown') unknown.add(address)
    return answer
  })
  return repliesOf(await Promise.all(asked))
}

/** Throws like askLeader. */
export function addMember(
  addresses: readonly string[],
  request: placement.AddMemberRequest,
): Promise<placement.ChangeMemberReply> {
  return askLeader(addresses, (client, call, done) =>
    client.addMember(request, call.metadata, call.options, done),
  )
}

/** Throws like askLeader. */
export function promoteMember(
  addresses: readonly string[],
  nodeId: string,
): Promise<placement.ChangeMemberReply> {
  return askLeader(addresses, (client, call, done) =>
    client.promoteMember({ nodeId }, call.metadata, call.options, done),
  )
}

/** Throws like askLeader. */
export function removeMember(
  addresses: readonly string[],
  nodeId: string,
): Promise<placement.ChangeMemberReply> {
  return askLeader(addresses, (client, call, done) =>
    client.removeMember({ nodeId }, call.metadata, call.options, done),
  )
}

/** Throws like askLeader. */
export function transferLeadership(
  addresses: readonly string[],
  nodeId: string,
): Promise<placement.TransferLeadershipReply> {
  return askLeader(addresses, (client, call, done) =>
    client.transferLeadership({ nodeId }, call.metadata, call.options, done),
  )
}

export function takeSnapshot(address: string): Promise<Answer<placement.TakeSnapshotReply>> {
  return askNode<placement.TakeSnapshotReply>(address, (client, call, done) =>
    client.takeSnapshot({}, call.metadata, call.options, done),
  )
}

const CONNECT_MS = 2_000

/** Resolves when it is connected, or has tried for a while: its first call then says why it is not. */
export function connectedTo(address: string): Promise<placement.PlacementClient> {
  const client = placementClient(address)
  return new Promise((done) => client.waitForReady(Date.now() + CONNECT_MS, () => done(client)))
}
