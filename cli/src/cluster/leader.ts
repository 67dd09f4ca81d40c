/** Whom commands ask: the leader of the Placement Center, and the brokers that it knows. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { placement } from '@robust/proto'
import { type Answer, answersUntil, noAnswer, repliesOf } from '../answers.ts'
import { askStatus, nobodyLeads } from '../clients.ts'

/** An election takes half of it; a busy machine may take all. */
const FOUND_MS = 5_000
const POLL_MS = 100
const TRIES_MS = [500, 1_000, 2_000]

export interface KnownBroker {
  readonly node: string
  readonly address: string
}

/** The leader's view. Throws UNREACHABLE when all are down, NO_LEADER when none leads, NO_ANSWER when that is not known. */
export async function requireLeader(addresses: readonly string[]): Promise<placement.StatusReply> {
  const end = performance.now() + FOUND_MS
  for (let tries = 0; ; tries += 1) {
    const deadlineMs = TRIES_MS[Math.min(tries, TRIES_MS.length - 1)] ?? FOUND_MS
    const answers = await askForLeader(addresses, deadlineMs)
    const replies = repliesOf(answers)
    const leader = leaderAmong(replies)
    if (leader !== undefined) return leader
    const down = addresses.filter((_, at) => answers[at]?.kind === 'down')
    if (down.length === addresses.length) throw nobodyLeads(addresses, down)
    if (performance.now() > end) {
      const isLate = answers.some(({ kind }) => kind === 'unknown')
      throw isLate ? noAnswer('the Placement Center') : nobodyLeads(addresses, down)
    }
    await sleep(POLL_MS)
  }
}

/** Asks all, and waits for no more than a leader and a majority that knows no later term. */
export function askForLeader(
  addresses: readonly string[],
  deadlineMs: number,
): Promise<readonly Answer<placement.StatusReply>[]> {
  const asked = addresses.map((address) => askStatus(address, deadlineMs))
  return answersUntil(asked, (replies) => {
    const leader = leaderAmong(replies)
    if (leader === undefined || replies.some(({ term }) => term > leader.term)) return false
    const voters = leader.members.filter(({ learner }) => !learner)
    const heard = voters.filter((voter) => replies.some(({ nodeId }) => nodeId === voter.nodeId))
    return heard.length > voters.length / 2
  })
}

/** Throws like requireLeader. */
export async function brokersOf(addresses: readonly string[]): Promise<readonly KnownBroker[]> {
  const { metadata } = await requireLeader(addresses)
  return (metadata?.nodes ?? []).map(({ nodeId, grpcAddress }) => ({
    node: nodeId,
    address: grpcAddress,
  }))
}

export function leaderAmong(
  replies: readonly placement.StatusReply[],
): placement.StatusReply | undefined {
  return replies
    .filter(({ role }) => role === 'leader')
    .toSorted((one, other) => other.term - one.term)[0]
}
