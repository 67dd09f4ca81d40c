/**
 * One picture of a cluster from what its nodes answered: the Placement Center's metadata, each broker's own
 * words, and which processes run. Pure: the questions are asked elsewhere.
 */
import { type control, placement } from '@robust/proto'
import type { ProcessState } from './process-table.ts'
import type { ClusterState, NodeRecord, Role } from './state.ts'
import { withoutPassword } from './topology.ts'

export interface Answers {
  readonly state: ClusterState
  /** By node name, as /proc has it. */
  readonly processes: ReadonlyMap<string, ProcessState>
  /** Answers of the Placement Center nodes, by address. */
  readonly placement: ReadonlyMap<string, placement.StatusReply>
  /** Answers of the brokers, by node id. */
  readonly brokers: ReadonlyMap<string, control.InspectReply>
  /** Storage nodes that serve, by address. */
  readonly serving: ReadonlySet<string>
  /** All storage addresses, ours or not; empty when storage cannot be asked. */
  readonly storage: readonly string[]
  /** Brokers by node id, others by address: those that did not answer in time, and may only be slow. */
  readonly unknown?: ReadonlySet<string>
  /** Problems of processes that keep ending, in words. */
  readonly lives?: readonly string[]
}

export type NodeState =
  | ProcessState
  /** Its port is closed. */
  | 'unreachable'
  /** No answer in time, which may have many reasons. */
  | 'unknown'
  | 'draining'
  | 'joining'

export interface Endpoint {
  readonly protocol: string
  readonly host: string
  readonly port: number
}

export interface BrokerShards {
  /** Leases that the Placement Center has given it. */
  readonly owned: number
  readonly open: number
  readonly dataLoss: number
}

export interface Load {
  readonly ageMs: number
  readonly connections: number
  readonly sessions: number
  readonly subscriptions: number
  readonly messagesInPerSecond: number
  readonly messagesOutPerSecond: number
  readonly cpuFraction: number
  readonly eventLoopDelayMs: number
  readonly memoryBytes: number
}

export interface NodeView {
  readonly name: string
  readonly role: Role
  readonly state: NodeState
  /** Placement Center nodes: leader, follower, candidate. */
  readonly placementRole: string | null
  /** Whether `up` started it. */
  readonly managed: boolean
  readonly pid: number | null
  readonly endpoints: readonly Endpoint[]
  readonly epoch: number | null
  readonly shards: BrokerShards | null
  readonly load: Load | null
  readonly storageAvailable: boolean | null
  /** Why it cannot use storage; empty when it can. */
  readonly storageTrouble: string | null
  /** How near the storage is to refusing what adds; 100 is full. */
  readonly storagePressurePercent: number | null
  /** It refuses new connections since the Placement Center said so. */
  readonly throttled: boolean | null
  readonly memoryBytes: number | null
}

/** `unknown`: nothing is known to be missing, and not everybody has answered. */
export type Health = 'healthy' | 'degraded' | 'critical' | 'unknown' | 'stopped'

export interface ClusterView {
  readonly name: string
  readonly clusterId: string
  readonly health: Health
  readonly reasons: readonly string[]
  readonly placement: {
    readonly leader: string | null
    readonly term: number | null
    readonly quorum: boolean
    readonly answering: number
    /** Did not answer in time. */
    readonly unknown: number
    readonly members: number
  }
  readonly storage: {
    readonly url: string
    readonly serving: boolean
    /** It may serve. */
    readonly unknown: boolean
    readonly promise: string | null
  }
  readonly shards: {
    readonly total: number
    readonly open: number
    /** Granted to a broker that runs and has not opened them yet. */
    readonly moving: number
    readonly dataLoss: number
  }
  readonly nodes: readonly NodeView[]
}

export function viewCluster(answers: Answers): ClusterView {
  const { state } = answers
  const best = newest([...answers.placement.values()])
  const nodes = [
    ...membersElsewhere(answers, best),
    ...state.nodes.map((node) => viewNode(answers, best, node)),
    ...strangers(answers, best),
  ]
  const shards = countShards(answers, best, nodes)
  const promise = [...answers.brokers.values()].find(({ storagePromise }) => storagePromise !== '')
  const view = {
    placement: viewPlacement(answers, best),
    storage: {
      url: withoutPassword(state.storageUrl),
      serving: isStorageServing(answers),
      unknown: isStorageUnknown(answers),
      promise: promise?.storagePromise ?? null,
    },
    shards,
    nodes,
  }
  const health = assess(view, [
    ...memberTroubles(answers),
    ...linkTroubles(answers),
    ...(answers.lives ?? []),
  ])
  return { name: state.name, clusterId: state.clusterId, ...health, ...view }
}

/** From when on brokers slow publishers, and refuse them. */
const SLOW_PERCENT = 75
const FULL_PERCENT = 98

/**
 * Critical: part of the service is missing. Degraded: all of it is there, with less to lose. What is not known is neither, and
 * said as such.
 */
export function assess(
  view: Pick<ClusterView, 'placement' | 'storage' | 'shards' | 'nodes'>,
  troubles: readonly string[] = [],
): { health: Health; reasons: readonly string[] } {
  const { placement: center, storage, shards, nodes } = view
  const own = nodes.filter(({ role, managed }) => managed || role !== 'placement')
  if (own.length > 0 && own.every(({ state }) => state === 'stopped')) {
    return { health: 'stopped', reasons: ['none of its processes runs'] }
  }
  const critical: string[] = []
  const unknown = nodes
    .filter(({ state }) => state === 'unknown')
    .map(({ name }) => `${name} has not answered in time`)
  const { answering, members } = center
  if (!center.quorum) {
    const mayHaveOne = center.unknown > 0 && (answering + center.unknown) * 2 > members
    const counted = `${answering} of ${members} answer`
    if (mayHaveOne) unknown.push(`whether the Placement Center has a quorum (${counted})`)
    else critical.push(`the Placement Center has no quorum (${counted})`)
  }
  if (!storage.serving) {
    if (storage.unknown) unknown.push('whether storage serves')
    else critical.push('storage does not answer')
  }
  const unowned = shards.total - shards.open - shards.moving - shards.dataLoss
  if (unowned > 0) {
    const some = `${unowned} of ${shards.total} shards`
    // Only the metadata tells who has them all.
    if (answering === 0 && unknown.length > 0) unknown.push(`whether ${some} are served`)
    else critical.push(`${some} have no open owner`)
  }
  if (shards.dataLoss > 0) critical.push(`${shards.dataLoss} shards report DATA LOSS`)
  const degraded = nodes.flatMap(({ name, state, throttled, ...node }) => {
    if (state === 'unknown') return []
    if (state !== 'running') return [`${name} is ${state}`]
    if (node.storageAvailable === false)
      return [`${name} cannot use storage${because(node.storageTrouble)}`]
    const pressure = node.storagePressurePercent ?? 0
    if (pressure >= FULL_PERCENT)
      return [`${name} finds storage full and refuses what it would keep`]
    if (pressure >= SLOW_PERCENT)
      return [`${name} slows publishers: storage is short of room (pressure ${pressure}%)`]
    return throttled === true ? [`${name} is overloaded and refuses new connections`] : []
  })
  degraded.push(...troubles)
  if (shards.moving > 0)
    degraded.push(`${shards.moving} of ${shards.total} shards are being opened`)
  if (center.quorum && center.leader === null) {
    degraded.push('the Placement Center is electing a leader')
  }
  const reasons = [...critical, ...unknown.map((what) => `not known: ${what}`), ...degraded]
  if (critical.length > 0) return { health: 'critical', reasons }
  if (unknown.length > 0) return { health: 'unknown', reasons }
  return { health: degraded.length > 0 ? 'degraded' : 'healthy', reasons }
}

/** Each pair once. A broker that does not answer is named for that. */
function linkTroubles({ brokers }: Answers): string[] {
  const pairs = [...brokers].flatMap(([node, { unlinked }]) =>
    unlinked
      .filter((other) => brokers.has(other))
      .map((other) => [node, other].sort().join(' and ')),
  )
  return Array.from(new Set(pairs), (pair) => `${pair} have no link to each other`)
}

function memberTroubles(answers: Answers): string[] {
  return [...answers.placement.values()].flatMap(({ nodeId, trouble }) =>
    trouble === '' ? [] : [`${nodeId} ${trouble}`],
  )
}

/** The state file does not have the members of a Placement Center that runs elsewhere. */
function membersElsewhere(answers: Answers, best: placement.StatusReply | undefined): NodeView[] {
  if (answers.state.externalPlacement.length === 0) return []
  return (best?.members ?? []).map(({ nodeId, address, healthy }) => {
    // A machine that is off refuses no connection, but the leader misses it.
    const silent = healthy === false ? 'unreachable' : silence(answers, address)
    const reply = [...answers.placement.values()].find((one) => one.nodeId === nodeId)
    const at = address.lastIndexOf(':')
    return {
      name: nodeId,
      role: 'placement',
      managed: false,
      pid: null,
      endpoints: [
        { protocol: 'grpc', host: address.slice(0, at), port: Number(address.slice(at + 1)) },
      ],
      ...nothingOfBrokers,
      state: reply === undefined ? silent : 'running',
      placementRole: reply?.role ?? null,
      memoryBytes: reply?.memoryBytes ?? null,
    }
  })
}

function because(reason: string | null): string {
  return reason ? `: ${reason}` : ''
}

/** The leader's view, or the furthest there is. */
function newest(replies: readonly placement.StatusReply[]): placement.StatusReply | undefined {
  const rank = ({ role, hasQuorum }: placement.StatusReply): number =>
    role === 'leader' && hasQuorum ? 1 : 0
  return replies.toSorted(
    (one, other) =>
      rank(other) - rank(one) || other.term - one.term || other.appliedIndex - one.appliedIndex,
  )[0]
}

function viewPlacement(
  answers: Answers,
  best: placement.StatusReply | undefined,
): ClusterView['placement'] {
  const replies = [...answers.placement.values()]
  const { state } = answers
  const ours = state.nodes.filter(({ role }) => role === 'placement')
  const addresses =
    ours.length > 0
      ? ours.map(({ ports }) => `${state.host}:${ports['grpc']}`)
      : state.externalPlacement
  const members = best?.members.length || addresses.length
  // A node that lost the others notices it after an election time-out; who answers here is known at once.
  const quorum = replies.length * 2 > members && replies.some(({ hasQuorum }) => hasQuorum)
  const leader = replies.find(({ role, term }) => role === 'leader' && term === best?.term)
  return {
    leader: leader?.nodeId ?? null,
    term: best?.term ?? null,
    quorum,
    answering: replies.length,
    unknown: addresses.filter((address) => answers.unknown?.has(address)).length,
    members,
  }
}

function viewNode(
  answers: Answers,
  best: placement.StatusReply | undefined,
  node: NodeRecord,
): NodeView {
  const { state, processes } = answers
  const process = processes.get(node.name) ?? 'stopped'
  const endpoints = Object.entries(node.ports).map(([protocol, port]) => ({
    protocol,
    host: state.host,
    port,
  }))
  const address = `${state.host}:${node.ports['grpc']}`
  const common = {
    name: node.name,
    role: node.role,
    managed: true,
    pid: process === 'stopped' ? null : node.pid,
    endpoints,
  }
  if (node.role === 'broker') {
    return { ...common, ...viewBroker(answers, best, { name: node.name, process }) }
  }
  const reply = answers.placement.get(address)
  const answersNow = {
    placement: reply !== undefined,
    storage: answers.serving.has(address),
    // It stands between all the others: whether it serves is seen by them.
    network: true,
  }[node.role]
  return {
    ...common,
    ...nothingOfBrokers,
    state: process === 'running' && !answersNow ? silence(answers, address) : process,
    placementRole: reply?.role ?? null,
    memoryBytes: reply?.memoryBytes ?? null,
  }
}

function silence({ unknown }: Answers, who: string): NodeState {
  return unknown?.has(who) === true ? 'unknown' : 'unreachable'
}

const nothingOfBrokers = {
  epoch: null,
  shards: null,
  load: null,
  storageAvailable: null,
  storageTrouble: null,
  storagePressurePercent: null,
  throttled: null,
}

/** Brokers that joined by hand are known from the metadata only. */
function strangers(answers: Answers, best: placement.StatusReply | undefined): readonly NodeView[] {
  const ours = new Set(answers.state.nodes.map(({ name }) => name))
  const others = best?.metadata?.nodes.filter(({ nodeId }) => !ours.has(nodeId)) ?? []
  return others.map(({ nodeId, endpoints }) => ({
    name: nodeId,
    role: 'broker',
    managed: false,
    pid: null,
    endpoints,
    ...viewBroker(answers, best, { name: nodeId, process: 'running' }),
  }))
}

function viewBroker(
  answers: Answers,
  best: placement.StatusReply | undefined,
  { name, process }: { name: string; process: ProcessState },
) {
  const reply = answers.brokers.get(name)
  const member = best?.metadata?.nodes.find(({ nodeId }) => nodeId === name)
  const owned = best?.metadata?.shards.filter(({ owner }) => owner === name) ?? []
  const report = best?.reports.find(({ nodeId }) => nodeId === name)
  return {
    state:
      process === 'running' && reply === undefined
        ? silence(answers, name)
        : brokerState({ process, member, isKnown: best !== undefined }),
    placementRole: null,
    epoch: member?.nodeEpoch ?? null,
    shards: {
      owned: owned.length,
      open: owned.filter((shard) => stateOf(answers, shard) === 'open').length,
      dataLoss: reply?.shards.filter(({ state }) => state === 'data-loss').length ?? 0,
    },
    load: viewLoad(report),
    storageAvailable: reply?.storageAvailable ?? null,
    storageTrouble: reply?.storageTrouble ?? null,
    storagePressurePercent: reply?.counters['storagePressurePercent'] ?? null,
    throttled: reply?.throttled ?? null,
    memoryBytes: reply?.memoryBytes ?? null,
  }
}

function brokerState(facts: {
  process: ProcessState
  member: placement.Node | undefined
  isKnown: boolean
}): NodeState {
  const { process, member, isKnown } = facts
  if (process !== 'running') return process
  if (member?.state === placement.NodeState.NODE_STATE_DRAINING) return 'draining'
  return isKnown && member === undefined ? 'joining' : 'running'
}

function viewLoad(reported: placement.NodeReport | undefined): Load | null {
  const report = reported?.report
  if (report === undefined) return null
  return {
    ageMs: reported?.ageMs ?? 0,
    connections: report.connections,
    sessions: report.sessions,
    subscriptions: report.subscriptions,
    messagesInPerSecond: report.messagesInPerSecond,
    messagesOutPerSecond: report.messagesOutPerSecond,
    cpuFraction: report.cpuFraction,
    eventLoopDelayMs: report.eventLoopDelayMs,
    memoryBytes: report.memoryBytes,
  }
}

function countShards(
  answers: Answers,
  best: placement.StatusReply | undefined,
  nodes: readonly NodeView[],
): ClusterView['shards'] {
  const states =
    best === undefined ? [] : grantedAlive(best, nodes).map((shard) => stateOf(answers, shard))
  const count = (wanted: string) => states.filter((state) => state === wanted).length
  return {
    total: best?.metadata?.shards.length || answers.state.shards,
    open: best === undefined ? openByBrokers(answers) : count('open'),
    moving: count('moving'),
    dataLoss: nodes.reduce((sum, node) => sum + (node.shards?.dataLoss ?? 0), 0),
  }
}

/** The metadata notices an owner's death only after the time-out; here it counts at once. */
function grantedAlive(
  best: placement.StatusReply,
  nodes: readonly NodeView[],
): readonly placement.Shard[] {
  const alive = new Set(nodes.filter(({ state }) => serves.has(state)).map(({ name }) => name))
  const shards = best.metadata?.shards ?? []
  return shards.filter(({ owner }) => alive.has(owner))
}

/** The metadata says that a shard was opened once. Only its owner knows whether it has dropped it since. */
function stateOf({ brokers }: Answers, { shard, owner, opened }: placement.Shard) {
  const reply = brokers.get(owner)
  const own = reply ? reply.shards.find((each) => each.shard === shard)?.state : 'open'
  if (own === 'data-loss') return own
  return opened && own === 'open' ? 'open' : 'moving'
}

/** Without the Placement Center owners go on until their leases end. */
function openByBrokers({ brokers }: Answers): number {
  const open = [...brokers.values()]
    .filter(({ leaseValid }) => leaseValid)
    .flatMap(({ shards }) => shards.filter(({ state }) => state === 'open'))
  return new Set(open.map(({ shard }) => shard)).size
}

/** A broker that is slow to answer is a member as long as its heartbeats come. */
const serves: ReadonlySet<NodeState> = new Set(['running', 'draining', 'unknown'])

/** Storage that has no address is inside the brokers, and they tell. */
function isStorageServing({ storage, serving, brokers }: Answers): boolean {
  if (storage.length > 0) return storage.some((address) => serving.has(address))
  const replies = [...brokers.values()]
  return replies.length > 0 && replies.every(({ storageAvailable }) => storageAvailable)
}

function isStorageUnknown({ storage, unknown = new Set(), state }: Answers): boolean {
  if (storage.length > 0) return storage.some((address) => unknown.has(address))
  return state.nodes.some(({ name }) => unknown.has(name))
}
