/** The calls of brokers and operators. Answers after the commit, or says who to ask. */
import type { ServerUnaryCall, sendUnaryData } from '@grpc/grpc-js'
import { Metadata, status } from '@grpc/grpc-js'
import {
  type Caller,
  callerOf,
  type InternalTls,
  STORAGE_TROUBLE,
  seldom,
  statusDetails,
  type placement as wire,
  withoutPasswords,
} from '@robust/proto'
import type { Raft } from 'raft-ts'
import type { AuditLog } from '../audit/audit-log.ts'
import type { Leadership } from '../controllers/leadership.ts'
import { PlacementError } from '../errors.ts'
import type { Logger } from '../logger.ts'
import { nodeAt, revisionOf } from '../metadata/state.ts'
import type { Probe } from '../replication/member-probe.ts'
import type { MetadataMachine } from '../replication/metadata-machine.ts'
import type { Proposer } from '../replication/proposer.ts'
import { backup, takeSnapshot } from './backup-calls.ts'
import { toStatus } from './error-status.ts'
import { addMember, promoteMember, removeMember, transferLeadership } from './member-calls.ts'
import { renderMetrics } from './metrics.ts'
import { drain, moveShard, recordAction, recordEvent, undrain } from './operator-calls.ts'
import { checkName, checkReason, checkRegistration, checkShards } from './requests.ts'
import {
  changeResources,
  deleteResource,
  getResource,
  listResources,
  putResource,
  resourceHistory,
} from './resource-calls.ts'
import { currentAddresses, describeStatus, type MemberView, memberAddresses } from './status.ts'
import { createToken, enroll, renewCertificate } from './token-calls.ts'
import type { WatchService } from './watch-service.ts'

export interface PlacementServiceOptions {
  readonly raft: Raft
  readonly machine: MetadataMachine
  readonly leadership: Leadership
  readonly proposer: Proposer
  readonly watches: WatchService
  readonly audit: AuditLog
  readonly trouble: () => string
  readonly members: MemberView
  readonly probe: Probe
  /** Resolves when everything that was committed is applied here. */
  readonly readBarrier: () => Promise<unknown>
  readonly leaseTtlMs: number
  readonly heartbeatMs: number
  /** A leader without a majority for so long has no quorum. */
  readonly quorumContactMaxMs: number
  readonly nowMs: () => number
  readonly log: Logger
  /** Undefined: nobody proves anything, and nobody can be vouched for. */
  readonly tls: InternalTls | undefined
}

export function createPlacementService(options: PlacementServiceOptions): wire.PlacementServer {
  const { log, machine, watches } = options
  const answer = answerWith(options)
  const audited = <Q, R>(handle: Handler<Q, R>) =>
    answer<Q, R>((request, call) => handle(onBehalfOf(callerOf(call), options), request))
  const noted = noting()
  const refused = seldom((fields) =>
    log.warn({ errId: 'TOKEN_REFUSED', ...fields }, 'a join token was refused'),
  )
  return {
    register: answer((request) => register(options, request)),
    deregister: answer((request) => deregister(options, request)),
    heartbeat: answer(async (request) => heartbeat(options, request)),
    watch: (call) => void watches.watch(call),
    shardsOpened: answer((request) => shardsOpened(options, request)),
    shardsReleased: answer((request) => shardsReleased(options, request)),
    status: answer(async ({ withoutMetadata }) => ({
      ...describeStatus(options),
      ...(withoutMetadata === true && { metadata: undefined }),
    })),
    metrics: answer(async () => ({ text: renderMetrics(options) })),
    events: answer(async ({ after, limit }) => ({
      events: machine.state.events.after(after, limit).map((event) => ({
        ...event,
        reason: withoutPasswords(event.reason),
        shards: [...event.shards],
      })),
    })),
    recordEvent: audited(recordEvent),
    drain: audited(drain),
    undrain: audited(undrain),
    moveShard: audited(noted(moveShard, 'ask to move')),
    putResource: audited(putResource),
    deleteResource: audited(deleteResource),
    changeResources: audited(changeResources),
    getResource: answer((request) => getResource(options, request)),
    listResources: answer((request) => listResources(options, request)),
    resourceHistory: answer((request) => resourceHistory(options, request)),
    addMember: audited(noted(addMember, 'ask to add')),
    promoteMember: audited(noted(promoteMember, 'ask to promote')),
    removeMember: audited(noted(removeMember, 'ask to remove')),
    transferLeadership: audited(noted(transferLeadership, 'ask to make leader')),
    createToken: audited(createToken),
    enroll: answer((request, call) => {
      // The caller has proved nothing yet, so its metadata is ignored.
      const from = call.getPeer()
      return enroll(
        onBehalfOf({ by: '', from: `grpc ${from}`, via: '' }, options),
        request,
        (reason) => refused({ from, reason }),
      )
    }),
    recordAction: audited(recordAction),
    audit: answer(async ({ limit, filter }) => ({
      entries: await options.audit.read(limit, filter),
    })),
    renewCertificate: answer((_, call) =>
      renewCertificate(options, call.getAuthContext().sslPeerCertificate?.raw),
    ),
    memberAddresses: answer(async () => ({ placementAddresses: currentAddresses(options) })),
    takeSnapshot: answer(() => takeSnapshot(options)),
    backup: (call) => void backup(options, call),
  }
}

type Handler<Q, R> = (options: PlacementServiceOptions, request: Q) => Promise<R>

/** Whatever is proposed with these options names the caller, for the audit log. */
function onBehalfOf(caller: Caller, options: PlacementServiceOptions): PlacementServiceOptions {
  return {
    ...options,
    proposer: { propose: (decision) => options.proposer.propose({ ...decision, caller }) },
  }
}

const REPEAT_MS = 10_000

/**
 * Puts requests that propose no command into the audit log. That happens first, because this node may no longer lead
 * afterwards. Callers repeat such a request until it is done; repeats are left out.
 */
function noting() {
  let last = { text: '', atMs: 0 }
  return <Q, R>(handle: Handler<Q, R>, action: string): Handler<Q, R> =>
    async (options, request) => {
      options.leadership.require()
      const subject = JSON.stringify(request)
      const now = { text: action + subject, atMs: options.nowMs() }
      const isRepeat = now.text === last.text && now.atMs - last.atMs < REPEAT_MS
      last = now
      if (!isRepeat) recordAction(options, { action, subject }).catch(() => undefined)
      return handle(options, request)
    }
}

async function register(
  options: PlacementServiceOptions,
  request: wire.RegisterRequest,
): Promise<wire.RegisterReply> {
  const { leadership, proposer, machine, leaseTtlMs, heartbeatMs } = options
  checkRegistration(request)
  const session = leadership.require()
  const { clusterId } = machine.state
  if (request.clusterId !== '' && request.clusterId !== clusterId) {
    const message = `this is cluster ${clusterId}, not ${request.clusterId}`
    throw new PlacementError('WRONG_CLUSTER', message)
  }
  const { nodeId, incarnation, version, grpcAddress, endpoints } = request
  const node = { nodeId, incarnation, version, grpcAddress, endpoints }
  let result = await proposer.propose({ kind: 'register-node', node })
  if (result.kind === 'duplicate' && result.incarnation === request.replaces) {
    const { nodeEpoch } = result
    const reason = `its next process has begun as ${incarnation}`
    await proposer.propose({ kind: 'remove-node', nodeId, nodeEpoch, cause: 'replaced', reason })
    result = await proposer.propose({ kind: 'register-node', node })
  }
  if (result.kind === 'duplicate') {
    const other = `${result.incarnation} at epoch ${result.nodeEpoch}`
    throw new PlacementError(
      'DUPLICATE_NODE',
      `${nodeId} is a member already, as ${other}; it can be replaced when its lease has expired`,
    )
  }
  if (result.kind !== 'registered') throw new Error(`a registration ended as ${result.kind}`)
  const { nodeEpoch } = result
  session.liveness.contact(nodeId, nodeEpoch)
  const placementAddresses = memberAddresses(options.raft)
  const told = { clusterId, nodeEpoch, leaseTtlMs, heartbeatMs, index: nodeEpoch }
  return { ...told, placementAddresses }
}

async function deregister(
  { leadership, proposer }: PlacementServiceOptions,
  { nodeId, nodeEpoch, reason }: wire.DeregisterRequest,
): Promise<wire.DeregisterReply> {
  checkName('node_id', nodeId)
  checkReason(reason)
  leadership.require()
  await proposer.propose({ kind: 'remove-node', nodeId, nodeEpoch, cause: 'deregistered', reason })
  return {}
}

export function heartbeat(
  {
    raft,
    leadership,
    machine,
    leaseTtlMs,
  }: Pick<PlacementServiceOptions, 'raft' | 'leadership' | 'machine' | 'leaseTtlMs'>,
  { nodeId, nodeEpoch, incarnation, report }: wire.HeartbeatRequest,
): wire.HeartbeatReply {
  const session = leadership.requireQuorum()
  const node = nodeAt(machine.state, nodeId, nodeEpoch)
  const registered = node !== undefined && node.incarnation === incarnation
  if (registered) session.heartbeat(node, report)
  return {
    leaseTtlMs,
    metadataIndex: revisionOf(machine.state),
    placementTerm: session.authorityTerm,
    registered,
    placementAddresses: memberAddresses(raft),
    takesLink: true,
  }
}

async function shardsOpened(
  { leadership }: PlacementServiceOptions,
  { nodeId, nodeEpoch, shards }: wire.ShardsOpenedRequest,
): Promise<wire.ShardsOpenedReply> {
  checkName('node_id', nodeId)
  checkShards(shards)
  const session = leadership.require()
  const result = await session.open({ kind: 'open-shards', nodeId, nodeEpoch, shards })
  return { refused: result.kind === 'shards' ? [...result.refused] : [] }
}

async function shardsReleased(
  { leadership, proposer }: PlacementServiceOptions,
  { nodeId, nodeEpoch, shards }: wire.ShardsReleasedRequest,
): Promise<wire.ShardsReleasedReply> {
  checkName('node_id', nodeId)
  checkShards(shards)
  const session = leadership.require()
  session.assignment.releasing(
    { nodeId, nodeEpoch },
    shards.map(({ shard }) => shard),
  )
  await proposer.propose({ kind: 'release-shards', nodeId, nodeEpoch, shards })
  return {}
}

/** Every command asks the leader something, so every command can name dead storage without a call of its own. */
function troubleOf({ leadership }: PlacementServiceOptions): Metadata | undefined {
  const troubled = leadership.current?.reports.filter(({ report }) => report.storageTrouble) ?? []
  if (troubled.length === 0) return undefined
  const brokers = troubled
    .map(({ node }) => node.nodeId)
    .sort()
    .join(', ')
  const why = withoutPasswords(troubled[0]?.report.storageTrouble ?? '')
  const trailer = new Metadata()
  trailer.set(
    STORAGE_TROUBLE,
    Buffer.from(statusDetails(`storage cannot be used by ${brokers}: ${why}`)),
  )
  return trailer
}

/** Any exception that is no operating error is a bug: logged, and answered without its details. */
function answerWith(options: PlacementServiceOptions) {
  const { log } = options
  return <Q, R>(handle: (request: Q, call: ServerUnaryCall<Q, R>) => Promise<R>) =>
    (call: ServerUnaryCall<Q, R>, done: sendUnaryData<R>): void => {
      void handle(call.request, call).then(
        (reply) => done(null, reply, troubleOf(options)),
        (error: unknown) => {
          const known = toStatus(error)
          if (known === undefined) log.error({ err: error, path: call.getPath() }, 'a call failed')
          done(known ?? { code: status.INTERNAL, details: 'the call failed; see the log' })
        },
      )
    }
}
