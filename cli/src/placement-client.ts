/** The Placement Center's own members: calls that change them, and backups. */
import type { placement } from '@robust/proto'
import { type Answer, answerOf, repliesOf, TRIES_MS } from './answers.ts'
import { askLeader, askNode, askStatus, lookMs, placementClient } from './clients.ts'
import { leaderStatus } from './cluster/readiness.ts'

type Answers = ReadonlyMap<string, Answer<placement.StatusReply>>

export interface Center {
  /** The leader's view; undefined when nobody leads. */
  readonly leader: placement.StatusReply | undefined
  /** The best view there is: the leader's, else of the newest term. */
  readonly best: placement.StatusReply | undefined
  /** By node id, of the members that answer. */
  readonly replies: ReadonlyMap<string, placement.StatusReply>
  /** By address, of all that were asked. */
  readonly answers: Answers
  /** Addresses that did not answer in time. */
  readonly unknown: ReadonlySet<string>
}

/** Asks the addresses that are known, and every member that they name. One that its leader misses too gets no second try. */
export async function lookAtCenter(addresses: readonly string[]): Promise<Center> {
  let center = centerOf(new Map(addresses.map((address) => [address, { kind: 'unknown' }])))
  for (const deadlineMs of TRIES_MS) {
    // Every node is asked again, since the leader may miss somebody by now.
    center = centerOf(await askAgain(center.answers, deadlineMs))
    const missed = (center.leader?.members ?? [])
      .filter(({ healthy, lastContactMs }) => healthy === false && lastContactMs > lookMs)
      .map(({ address }) => address)
    if ([...center.unknown].every((address) => missed.includes(address))) break
  }
  return center
}

/** For commands that need only the leader's view: while there is one, no silent node is waited for. */
export async function lookAtLeader(
  addresses: readonly string[],
): Promise<Pick<Center, 'leader' | 'best' | 'unknown'>> {
  const leader = await leaderStatus(addresses)
  if (leader?.hasQuorum !== true) return lookAtCenter(addresses)
  return { leader, best: leader, unknown: new Set() }
}

async function askAgain(before: Answers, deadlineMs: number): Promise<Answers> {
  const answers = new Map(before)
  const ask = async (address: string): Promise<void> => {
    const answer = await answerOf(askStatus(address, deadlineMs))
    if (answer.kind !== 'unknown') answers.set(address, answer)
    const members = answer.kind === 'reply' ? answer.reply.members : []
    const named = members.map((member) => member.address).filter((each) => !answers.has(each))
    for (const each of named) answers.set(each, { kind: 'unknown' })
    await Promise.all(named.map(ask))
  }
  await Promise.all([...before.keys()].map(ask))
  return answers
}

function centerOf(answers: Answers): Center {
  const replies = repliesOf([...answers.values()])
  const newest = replies.toSorted((one, other) => other.term - one.term)
  const leader = newest.find(({ role, hasQuorum }) => role === 'leader' && hasQuorum)
  const byNode = new Map(replies.map((reply) => [reply.nodeId, reply]))
  const late = [...answers.keys()].filter((address) => answers.get(address)?.kind === 'unknown')
  return { leader, best: leader ?? newest[0], replies: byNode, answers, unknown: new Set(late) }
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
