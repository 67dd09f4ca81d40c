/**
 * When a cluster is ready: the Placement Center has a leader with a quorum, every broker is registered, and
 * every listener answers a handshake of its own protocol.
 */

import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { placement } from '@robust/proto'
import { repliesOf } from '../answers.ts'
import { isServing, placementStatus } from '../clients.ts'
import { askForLeader, leaderAmong } from './leader.ts'
import type { NodeRecord } from './state.ts'

export interface Readiness {
  readonly placement: readonly string[]
  /** `host:port` of storage nodes of ours. */
  readonly storage: readonly string[]
  readonly brokers: readonly NodeRecord[]
  /** Placement Center nodes of ours; each must answer, not only enough of them. */
  readonly members: readonly NodeRecord[]
  readonly host: string
}

export interface WaitOptions {
  readonly timeoutMs: number
  /** Throws when waiting is pointless: a process has ended, the user has had enough. */
  readonly check: () => void
}

export type Missing = { readonly what: string; readonly node: string | undefined }

const pollMs = 50
const probeMs = 500
/** A look shakes hands first, so on a link with a round trip of 200 ms no probe is answered in time. */
const farMs = 2_000

/** Resolves with what was not ready when the time was over; empty: all is. */
export async function waitUntilReady(
  target: Readiness,
  whole: WaitOptions,
): Promise<readonly Missing[]> {
  const { host, brokers, members } = target
  const end = performance.now() + whole.timeoutMs
  // Listeners open last. Every other look costs a TLS handshake, which nodes that are starting have no time for.
  const silent = await Promise.all(
    brokers.map(({ name, ports, args }) =>
      until(whole, async () =>
        ports['mqtt'] === undefined ||
        (await mqttAnswers(host, ports['mqtt'], { greeting: greetingFor(args) }))
          ? []
          : [{ what: `${name} does not answer at its MQTT port`, node: name }],
      ),
    ),
  )
  const options = { ...whole, timeoutMs: end - performance.now() }
  const results = await Promise.all([
    ...target.storage.map((address) =>
      until(options, async () =>
        (await isServing(address, probeMs))
          ? []
          : [{ what: `storage at ${address} does not serve`, node: 'storage-1' }],
      ),
    ),
    ...(brokers.length === 0
      ? []
      : [
          until(options, async () =>
            missingIn(
              await leaderStatus(target.placement),
              brokers.map(({ name }) => name),
            ),
          ),
        ]),
    ...members.map(({ name, ports }) =>
      until(options, async () =>
        (await placementStatus(`${host}:${ports['grpc']}`, probeMs)) === undefined
          ? [{ what: `${name} does not answer`, node: name }]
          : [],
      ),
    ),
  ])
  return firstOfEach([...results, ...silent].flat())
}

/** A node that is not registered does not answer either: one of the two is enough to say. */
function firstOfEach(missing: readonly Missing[]): readonly Missing[] {
  const told = new Set<string | undefined>()
  return missing.filter(({ node }) => !told.has(node) && told.add(node))
}

/** Lists everything that the Placement Center still lacks, from its leader's view. */
export function missingIn(
  status: placement.StatusReply | undefined,
  brokers: readonly string[],
): readonly Missing[] {
  if (status?.hasQuorum !== true) {
    return [{ what: 'the Placement Center has no leader', node: 'placement-1' }]
  }
  const registered = new Set(status.metadata?.nodes.map(({ nodeId }) => nodeId))
  return brokers
    .filter((name) => !registered.has(name))
    .map((name) => ({ what: `${name} is not registered`, node: name }))
}

/** Repeats until nothing is missing or the time is over. */
async function until(
  { timeoutMs, check }: WaitOptions,
  look: () => Promise<readonly Missing[]>,
): Promise<readonly Missing[]> {
  const end = performance.now() + timeoutMs
  for (;;) {
    check()
    const missing = await look()
    if (missing.length === 0 || performance.now() > end) return missing
    await sleep(pollMs)
  }
}

/** Whether every shard has an owner that serves it, within the time. */
export async function waitUntilShardsOpen(
  addresses: readonly string[],
  options: WaitOptions,
): Promise<boolean> {
  let asked = addresses
  const missing = await until(options, async () => {
    const leader = await leaderStatus(asked)
    asked =
      leader !== undefined && addresses.includes(leader.leaderAddress)
        ? [leader.leaderAddress]
        : addresses
    const shards = leader?.metadata?.shards ?? []
    const isOpen = shards.length > 0 && shards.every(({ opened }) => opened)
    return isOpen ? [] : [{ what: 'shards are not open', node: undefined }]
  })
  return missing.length === 0
}

/** The leader's view, for who asks again; undefined when no leader answers at once. */
export async function leaderStatus(
  addresses: readonly string[],
): Promise<placement.StatusReply | undefined> {
  const answers = await askForLeader(addresses, probeMs)
  const isFar = repliesOf(answers).length === 0 && answers.some(({ kind }) => kind === 'unknown')
  return leaderAmong(repliesOf(isFar ? await askForLeader(addresses, farMs) : answers))
}

/** CONNECT of MQTT 3.1.1: clean session, no client id, keep-alive 60 s. */
const CONNECT = Buffer.from('100c00044d5154540402003c0000', 'hex')
const DISCONNECT = Buffer.from('e000', 'hex')
const CONNACK = 0x20
/** Accepted, bad user name or password, not authorised. */
const ANSWERS: ReadonlySet<number> = new Set([0, 4, 5])

/** First bytes that a listener behind a load balancer expects. */
function greetingFor(args: readonly string[]): string {
  const proxied = args[args.indexOf('--proxy-protocol') + 1] ?? ''
  const asked = args.includes('--proxy-protocol') && proxied.split(',').includes('mqtt')
  return asked ? 'PROXY UNKNOWN\r\n' : ''
}

/** Whether an MQTT server at the port answers a CONNECT, be it that it lets nobody in without a password. */
export function mqttAnswers(
  host: string,
  port: number,
  { withinMs = probeMs, greeting = '' } = {},
): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port })
    const finish = (accepted: boolean): void => {
      clearTimeout(timer)
      if (accepted) socket.end(DISCONNECT)
      else socket.destroy()
      resolve(accepted)
    }
    const timer = setTimeout(() => finish(false), withinMs)
    let received = Buffer.alloc(0)
    socket.once('connect', () => socket.write(Buffer.concat([Buffer.from(greeting), CONNECT])))
    socket.on('data', (chunk) => {
      received = Buffer.concat([received, chunk])
      if (received.length >= 4) finish(received[0] === CONNACK && ANSWERS.has(received[3] ?? -1))
    })
    socket.once('error', () => finish(false))
    socket.once('close', () => finish(false))
  })
}
