/**
 * The gRPC calls of the command line: each is made once, with a deadline, on a connection of its own. What is asked again
 * and again, until something holds, takes no answer for undefined; what people are told goes by answers.ts.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type ClientOptions,
  type ClientUnaryCall,
  connectivityState,
  type Metadata,
  makeGenericClientConstructor,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import {
  actorMetadata,
  admin,
  control,
  InternalTls,
  type PeerRole,
  type PeerSecurity,
  PLAIN,
  placement,
  SILENT_SHARD,
  STORAGE_TROUBLE,
} from '@robust/proto'
import { type Answer, answerOf, isDown, isLate, noAnswer } from './answers.ts'
import { CliError } from './errors.ts'
import { exitCodes } from './exit-codes.ts'
import { noteTrouble } from './heard-trouble.ts'
import { operatorCertificates, who } from './operator.ts'

/** How long a look at one node may take. */
export const lookMs = 700

/** How long a change may take; it waits for a commit. */
const changeMs = 5000

/** A pool of its own: no failed attempt of an earlier call delays this one. */
export const channelOptions: ClientOptions = {
  'grpc.use_local_subchannel_pool': 1,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 200,
  'grpc.enable_http_proxy': 0,
  // With HTTP/2's 64 KiB, both sides of a backup would wake each other up sixteen times for each reply.
  'grpc-node.flow_control_window': 4 * 1024 * 1024,
  // A page of large messages: as much as brokers send.
  'grpc.max_receive_message_length': 128 * 1024 * 1024,
}

let known: { readonly directory: string; readonly tls: InternalTls } | undefined

/** How this command reaches a node. Throws BAD_CERTIFICATE. */
export function towards(role: PeerRole): PeerSecurity {
  const directory = operatorCertificates()
  if (directory === undefined) return PLAIN
  if (known?.directory !== directory) {
    known?.tls.stop()
    known = { directory, tls: openCertificates(directory) }
  }
  return known.tls.towards(role)
}

function openCertificates(directory: string): InternalTls {
  try {
    return new InternalTls({ directory, isPlainAllowed: false })
  } catch (cause) {
    const message = cause instanceof Error ? cause.message : String(cause)
    throw new CliError('BAD_CERTIFICATE', { message, exit: exitCodes.configuration })
  }
}

type Done<T> = (error: ServiceError | null, reply: T) => void

interface Call {
  readonly metadata: Metadata
  readonly options: { readonly deadline: number }
}

/** Rejects with what gRPC says, as all `ask...` of one node. */
export function askStatus(address: string, deadlineMs: number): Promise<placement.StatusReply> {
  return askPlacement<placement.StatusReply>(address, deadlineMs, (client, call, done) =>
    client.status({}, call.metadata, call.options, done),
  )
}

/** Undefined when the node does not answer in time. */
export function placementStatus(
  address: string,
  deadlineMs = lookMs,
): Promise<placement.StatusReply | undefined> {
  return look(askStatus(address, deadlineMs))
}

/** Metrics in Prometheus' format; undefined when the node does not answer in time. */
export async function placementMetrics(address: string): Promise<string | undefined> {
  const reply = await look(
    askPlacement<placement.MetricsReply>(address, lookMs, (client, call, done) =>
      client.metrics({}, call.metadata, call.options, done),
    ),
  )
  return reply?.text
}

export function askEvents(
  address: string,
  request: placement.EventsRequest,
  deadlineMs: number,
): Promise<placement.EventsReply> {
  return askPlacement(address, deadlineMs, (client, call, done) =>
    client.events(request, call.metadata, call.options, done),
  )
}

export function askInspection(address: string, deadlineMs: number): Promise<control.InspectReply> {
  const open = () =>
    new control.BrokerControlClient(address, towards('broker').credentials, channelOptions)
  return ask(open, deadlineMs, (client, call, done) =>
    client.inspect({}, call.metadata, call.options, done),
  )
}

/** Undefined when the broker does not answer in time. */
export function inspectBroker(address: string): Promise<control.InspectReply | undefined> {
  return look(askInspection(address, lookMs))
}

export interface AskOptions {
  readonly deadlineMs?: number
  /** Thrown when there is nothing of the name that is asked for. */
  readonly missing?: CliError
  /** The broker waits for the owner of a shard. Throws UNREACHABLE or STORAGE_AWAY when that was in vain. */
  readonly needsOwner?: boolean
}

/** Undefined when the broker is down. Throws REFUSED when it answers that it will not, NO_ANSWER and STORAGE_AWAY. */
export async function askBroker<T>(
  address: string,
  invoke: Invoke<admin.BrokerAdminClient, T>,
  { deadlineMs = changeMs, missing, needsOwner = false }: AskOptions = {},
): Promise<T | undefined> {
  const open = () =>
    new admin.BrokerAdminClient(address, towards('broker').credentials, channelOptions)
  const over = new AbortController()
  let outage: CliError | undefined
  try {
    return await ask<admin.BrokerAdminClient, T>(open, deadlineMs, (client, call, done) => {
      const running = invoke(client, call, done)
      void lastingStorageFault(address, over.signal).then((fault) => {
        outage = fault
        if (fault !== undefined) running.cancel()
      })
      return running
    })
  } catch (cause) {
    if (outage !== undefined) throw outage
    const error = cause as ServiceError
    if (error.code === status.NOT_FOUND && missing !== undefined) throw missing
    if (needsOwner && isDown(error) && error.metadata.get(SILENT_SHARD).length > 0) {
      const hint = 'robust cluster status'
      const silent = { message: error.details, hint, exit: exitCodes.unreachable }
      throw (await storageFault(address)) ?? new CliError('UNREACHABLE', silent)
    }
    if (isDown(error)) return undefined
    if (isLate(error)) throw (await storageFault(address)) ?? noAnswer(`the broker at ${address}`)
    const message = error.details
    throw new CliError('REFUSED', { message, exit: exitCodes.failed })
  } finally {
    over.abort()
  }
}

const STORAGE_LOOK_MS = 1_000
/** A storage node that is started again is back sooner. */
const STORAGE_LOOKS = 5

/** A call that may take long for other reasons waits no longer for storage than a short one. Undefined: it is over. */
async function lastingStorageFault(
  address: string,
  over: AbortSignal,
): Promise<CliError | undefined> {
  for (let looks = 0; ; ) {
    await sleep(STORAGE_LOOK_MS, undefined, { signal: over }).catch(() => undefined)
    if (over.aborted) return undefined
    const fault = await storageFault(address)
    looks = fault === undefined ? 0 : looks + 1
    if (looks === STORAGE_LOOKS) return fault
  }
}

/** A broker that waits for its storage answers nobody in time, but says so when it is asked how it is. */
export async function storageFault(address: string): Promise<CliError | undefined> {
  const cause = (await inspectBroker(address))?.storageTrouble
  if (cause === undefined || cause === '') return undefined
  const message = `storage does not answer the broker at ${address}`
  const hint = 'robust cluster status'
  return new CliError('STORAGE_AWAY', { message, cause, hint, exit: exitCodes.tryAgain })
}

/** Whether the storage node at the address says that it serves. */
export function askHealth(address: string, deadlineMs: number): Promise<boolean> {
  const open = () => new HealthClient(address, towards('storage').credentials, channelOptions)
  return ask<HealthClient, boolean>(open, deadlineMs, (client, call, done) =>
    client.check(undefined, call.metadata, call.options, done),
  )
}

export async function isServing(address: string, deadlineMs = lookMs): Promise<boolean> {
  return (await look(askHealth(address, deadlineMs))) === true
}

/**
 * Asks the Placement Center's leader to move everything away from a broker. Answers how many shards are
 * still to be moved. Throws NO_LEADER, UNREACHABLE or REFUSED.
 */
export async function drainBroker(
  addresses: readonly string[],
  request: placement.DrainRequest,
): Promise<number> {
  const reply = await askLeader<placement.DrainReply>(addresses, (client, call, done) =>
    client.drain(request, call.metadata, call.options, done),
  )
  return reply.shards
}

type Invoke<C, T> = (client: C, call: Call, done: Done<T>) => ClientUnaryCall

/** Long enough to get past a frozen node on a busy machine. */
const EVENT_MS = 1_000

/** Tells the cluster's events what was done to it. A Placement Center that does not answer at once is not waited for. */
export async function noteAction(
  addresses: readonly string[],
  event: placement.RecordEventRequest,
): Promise<void> {
  const noted = askLeader<placement.RecordEventReply>(addresses, (client, call, done) =>
    client.recordEvent(event, call.metadata, call.options, done),
  ).catch(() => undefined)
  await Promise.race([noted, sleep(EVENT_MS, undefined, { ref: false })])
}

/** Takes a drain back. Throws like drainBroker. */
export async function undrainBroker(
  addresses: readonly string[],
  request: placement.UndrainRequest,
): Promise<void> {
  await askLeader<placement.UndrainReply>(addresses, (client, call, done) =>
    client.undrain(request, call.metadata, call.options, done),
  )
}

/** Answers from where to where the shard is moved. Throws like drainBroker. */
export function moveShard(
  addresses: readonly string[],
  request: placement.MoveShardRequest,
): Promise<placement.MoveShardReply> {
  return askLeader(addresses, (client, call, done) =>
    client.moveShard(request, call.metadata, call.options, done),
  )
}

/** A call at one node. */
export function askNode<T>(
  address: string,
  invoke: Invoke<placement.PlacementClient, T>,
): Promise<Answer<T>> {
  return answerOf(askPlacement(address, changeMs, invoke))
}

/** A node that has not shaken hands by then is passed over for now. Its handshake goes on, in case it is only busy. */
const HANDSHAKE_MS = 150

/**
 * A call that the leader answers: each node once, and the leader that a follower names. A node that may be frozen gets no
 * call, which it could carry out much later; the others are asked again meanwhile, since they will elect a leader. Throws
 * NO_LEADER, UNREACHABLE, NO_ANSWER, CONFLICT (a resource has another version) or REFUSED.
 */
export async function askLeader<T>(
  addresses: readonly string[],
  invoke: Invoke<placement.PlacementClient, T>,
): Promise<T> {
  const endMs = performance.now() + changeMs
  const shaking = new Map<string, placement.PlacementClient>()
  try {
    do {
      const found = await askEachOnce(addresses, invoke, shaking)
      if (found !== undefined) return found.reply
    } while (performance.now() < endMs)
    throw noAnswer('the Placement Center')
  } finally {
    for (const client of shaking.values()) client.close()
  }
}

/** Undefined: a node was passed over, and nobody else leads. `shaking` keeps the clients of those. */
async function askEachOnce<T>(
  addresses: readonly string[],
  invoke: Invoke<placement.PlacementClient, T>,
  shaking: Map<string, placement.PlacementClient>,
): Promise<{ readonly reply: T } | undefined> {
  const left = [...addresses]
  const asked = new Set<string>()
  const down: string[] = []
  let isUnknown = false
  for (let address = left.shift(); address !== undefined; address = left.shift()) {
    if (asked.has(address)) continue
    asked.add(address)
    const client = shaking.get(address) ?? placementClient(address)
    shaking.set(address, client)
    if (!(await isSettled(client, HANDSHAKE_MS))) continue
    shaking.delete(address)
    try {
      return { reply: await ask(() => client, changeMs, invoke) }
    } catch (cause) {
      const error = cause as ServiceError
      const leader = error.metadata?.get('leader-address')[0]?.toString()
      if (leader) left.unshift(leader)
      else if (!isDown(error) && !isLate(error)) throw refused(address, error)
      // A node that knows no leader is unavailable too, but tells the outcome.
      else if (isDown(error) && error.metadata.get('outcome').length === 0) down.push(address)
      isUnknown ||= isLate(error)
    }
  }
  if (isUnknown) throw noAnswer('the Placement Center')
  if ([...asked].some((address) => shaking.has(address))) return undefined
  throw nobodyLeads([...asked], down)
}

/** True: it is connected, or has failed to. */
async function isSettled(client: placement.PlacementClient, ms: number): Promise<boolean> {
  const channel = client.getChannel()
  const deadline = Date.now() + ms
  for (let isInTime = true; ; ) {
    const state = channel.getConnectivityState(true)
    if (state !== connectivityState.IDLE && state !== connectivityState.CONNECTING) return true
    if (!isInTime) return false
    isInTime = await new Promise((changed) =>
      channel.watchConnectivityState(state, deadline, (late) => changed(late === undefined)),
    )
  }
}

function refused(address: string, { code, details }: ServiceError): CliError {
  if (code === status.ABORTED) {
    const hint = 'look at what is there now, and decide again'
    return new CliError('CONFLICT', { message: details, hint, exit: exitCodes.failed })
  }
  return new CliError('REFUSED', {
    message: `the Placement Center (${address}) refused`,
    cause: details,
    exit: exitCodes.failed,
  })
}

/** `down`: those of the addresses at which nobody listens. */
export function nobodyLeads(addresses: readonly string[], down: readonly string[]): CliError {
  if (down.length < addresses.length) {
    return new CliError('NO_LEADER', {
      message: 'the Placement Center has no leader at the moment',
      ...(down.length > 0 && {
        cause: `it needs a majority, and ${down.join(', ')} cannot be reached`,
      }),
      hint: 'robust cluster status',
      exit: exitCodes.tryAgain,
    })
  }
  return new CliError('UNREACHABLE', {
    message: `no Placement Center node leads and answers at ${addresses.join(', ')}`,
    hint: 'robust cluster status',
    exit: exitCodes.unreachable,
  })
}

function askPlacement<T>(
  address: string,
  deadlineMs: number,
  invoke: Invoke<placement.PlacementClient, T>,
): Promise<T> {
  return ask(() => placementClient(address), deadlineMs, invoke)
}

export function placementClient(address: string): placement.PlacementClient {
  return new placement.PlacementClient(address, towards('placement').credentials, channelOptions)
}

function ask<C extends { close(): void }, T>(
  open: () => C,
  deadlineMs: number,
  invoke: Invoke<C, T>,
): Promise<T> {
  const client = open()
  const call = {
    metadata: actorMetadata({ by: who() }),
    options: { deadline: Date.now() + deadlineMs },
  }
  return new Promise<T>((resolve, reject) => {
    invoke(client, call, (error, reply) => {
      if (error) reject(error)
      else resolve(reply)
    }).on('status', ({ metadata }) => noteTrouble(metadata.get(STORAGE_TROUBLE)[0]?.toString()))
  }).finally(() => client.close())
}

function look<T>(asked: Promise<T>): Promise<T | undefined> {
  return asked.catch(() => undefined)
}

/** grpc.health.v1.Health/Check, by hand: an empty request, and one enum in the reply. */
const HealthClient = makeGenericClientConstructor(
  {
    check: {
      path: '/grpc.health.v1.Health/Check',
      requestStream: false,
      responseStream: false,
      requestSerialize: () => Buffer.alloc(0),
      requestDeserialize: () => undefined,
      responseSerialize: () => Buffer.alloc(0),
      responseDeserialize: (bytes: Buffer) => bytes[0] === 0x08 && bytes[1] === SERVING,
    },
  },
  'grpc.health.v1.Health',
) as unknown as new (
  address: string,
  credentials: unknown,
  options: ClientOptions,
) => HealthClient

const SERVING = 1

interface HealthClient {
  check(
    request: undefined,
    metadata: Metadata,
    options: Call['options'],
    done: Done<boolean>,
  ): ClientUnaryCall
  close(): void
}
