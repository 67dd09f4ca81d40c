/** The administration over HTTP, composed: what the server is given of the broker's parts. */
import { placement as placementApi } from '@robust/proto'
import type { AdminHttpOptions } from './admin-http-options.ts'
import { ClusterAdministration } from './cluster/cluster-administration.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import { consolePortOf } from './console-port.ts'
import type { BrokerSummary, ClusterPort, ClusterSummary, Readiness } from './http/ports.ts'
import { type HttpServer, startHttpServer } from './http/server.ts'
import { createMetrics } from './observability/metrics.ts'
import { observeCalls } from './observability/rpc-latencies.ts'
import { operatorCalls } from './operator-calls.ts'
import { originsOf } from './security/browser-origin.ts'

/** From which share of its room on storage slows publishers. */
const SLOW_PRESSURE = 0.75

/** Undefined: the configuration wants none. */
export async function startAdminHttp(options: AdminHttpOptions): Promise<HttpServer | undefined> {
  const { config, nodeId, version, metadata, security, log, administration } = options
  const { resources } = metadata
  if (config.httpPort === undefined) return undefined
  const calls = operatorCalls(options.operators)
  const others = new ClusterAdministration(metadata, {
    ...options,
    observe: observeCalls(options.rpc),
    own: calls,
  })
  const cluster: ClusterPort = {
    summary: () => summaryOf(options),
    checkedSummary: () => checkedSummaryOf(options, (node) => others.inspect(node)),
    inspect: (node) => others.inspect(node),
    clients: (page) => others.clients(page),
    departures: (page) => others.departures(page),
    sessions: (page) => others.sessions(page),
    subscriptions: (page) => others.subscriptions(page),
    retained: (page) => others.retained(page),
    bridges: (page) => others.bridges(page),
    kick: (clientId, actor) => others.kick(clientId, actor),
    endSession: async (clientId, actor) => (await calls.deleteSession({ clientId }, actor)).existed,
    retainedAt: (address) => administration.retainedAt(address),
    forgetRetained: async (address, actor) =>
      (await calls.deleteRetained({ address }, actor)).existed,
  }
  const origins = options.settings.live((now) => originsOf(now.get('security.origins')) ?? [])
  const server = await startHttpServer({
    host: config.httpHost,
    port: config.httpPort,
    tls: config.isHttpSecure === true ? config.tls : undefined,
    version,
    cluster,
    log,
    readiness: () => readinessOf(options),
    metrics: createMetrics(nodeId, options.snapshot),
    console: consolePortOf({ ...options, others, summary: () => summaryOf(options) }),
    origins,
    tagsOf: (user) => tagsOf(resources.get('user', '', user)?.value),
    onRevoked: (listener) => security.onRevoked(listener),
    authenticate: async (credentials) =>
      metadata.isLoaded ? security.authenticate(credentials) : { kind: 'unavailable' },
  })
  return {
    port: server.port,
    stop: async () => {
      await server.stop()
      others.stop()
    },
  }
}

function tagsOf(user = '{}'): readonly string[] {
  const { tags } = JSON.parse(user) as { tags?: unknown }
  return Array.isArray(tags) ? tags : []
}

/** Readiness makes the cluster send clients elsewhere; a broker that is not ready lives. */
export function readinessOf({
  placement,
  shards,
  isServing,
}: Pick<AdminHttpOptions, 'placement' | 'shards' | 'isServing'>): Readiness {
  const silence = `${placement.silenceMs} ms since the last answer`
  const checks = [
    {
      name: 'member',
      ok: placement.leaseValid,
      detail: placement.nodeEpoch === 0 ? 'not registered yet' : silence,
    },
    {
      name: 'listeners',
      ok: isServing(),
      detail: isServing() ? 'open' : 'not open',
    },
    {
      name: 'storage',
      ok: shards.storageAvailable && shards.rollback === undefined,
      detail: shards.rollback ?? (shards.storageAvailable ? 'answers' : 'does not answer'),
    },
  ]
  return { ready: checks.every(({ ok }) => ok), checks }
}

type ShardStates = readonly { readonly shard: number; readonly state: string }[]

/** Whoever asks how the cluster is does not wait longer for a broker that may be frozen. */
const OWNERS_MS = 1_000

/** Only its owner knows that it has dropped a shard. For an owner that does not answer, the metadata's word counts. */
export async function checkedSummaryOf(
  options: AdminHttpOptions,
  inspect: (node: string) => Promise<{ readonly shards: ShardStates }>,
): Promise<ClusterSummary> {
  const told = new Map<string, ShardStates>()
  const others = options.metadata.nodes().filter(({ nodeId }) => nodeId !== options.nodeId)
  const asked = others.map(async ({ nodeId }) => told.set(nodeId, (await inspect(nodeId)).shards))
  await new Promise((resolve) => {
    setTimeout(resolve, OWNERS_MS).unref()
    void Promise.allSettled(asked).then(resolve)
  })
  return summaryOf(options, told)
}

function summaryOf(
  { nodeId, metadata, placement, shards: host, pressure, mesh }: AdminHttpOptions,
  others: ReadonlyMap<string, ShardStates> = new Map(),
): ClusterSummary {
  const told = new Map<string, ShardStates>([[nodeId, host.states()], ...others])
  const isServed = ({ shard, owner }: placementApi.Shard) =>
    told.get(owner)?.some((one) => one.shard === shard && one.state === 'open') ?? true
  const shards = countShards(
    metadata.shards().map((one) => ({ ...one, opened: one.opened && isServed(one) })),
  )
  const losses = Array.from(told, ([node, states]) => {
    return { node, count: states.filter(({ state }) => state === 'data-loss').length }
  }).filter(({ count }) => count > 0)
  const lost = losses.reduce((sum, { count }) => sum + count, 0)
  const brokers = brokersOf(metadata)
  const critical = [
    ...(placement.leaseValid ? [] : ['the Placement Center does not answer this broker']),
    ...(host.storageAvailable ? [] : ['storage does not answer this broker']),
    ...(shards.free > 0 ? [`${shards.free} shards have no owner`] : []),
    ...losses.map(({ node, count }) => `${count} shards of ${node} have lost data`),
  ]
  const degraded = [
    ...(shards.granted > lost ? [`${shards.granted - lost} shards are being opened`] : []),
    ...brokers
      .filter(({ state }) => state === 'draining')
      .map(({ node }) => `${node} is being drained`),
    ...mesh.unlinked().map((node) => `${nodeId} has no link to ${node}`),
    ...(pressure.level >= SLOW_PRESSURE
      ? [`storage is short of room (pressure ${Math.round(pressure.level * 100)}%)`]
      : []),
  ]
  const health = critical.length > 0 ? 'critical' : degraded.length > 0 ? 'degraded' : 'healthy'
  return {
    clusterId: metadata.clusterId,
    answeredBy: nodeId,
    health,
    reasons: [...critical, ...degraded],
    metadataIndex: metadata.index,
    placement: {
      connected: placement.leaseValid,
      silenceMs: placement.silenceMs,
      term: placement.term,
    },
    shards,
    brokers,
  }
}

function brokersOf(metadata: MetadataCache): BrokerSummary[] {
  const owned = new Map<string, number>()
  for (const { owner } of metadata.shards()) owned.set(owner, (owned.get(owner) ?? 0) + 1)
  return metadata.nodes().map(({ nodeId: node, nodeEpoch, state, ...rest }) => {
    const isDraining = state === placementApi.NodeState.NODE_STATE_DRAINING
    const { version, grpcAddress, endpoints } = rest
    return {
      node,
      state: isDraining ? ('draining' as const) : ('active' as const),
      epoch: nodeEpoch,
      version,
      grpcAddress,
      endpoints,
      shards: owned.get(node) ?? 0,
    }
  })
}

function countShards(shards: readonly placementApi.Shard[]): ClusterSummary['shards'] {
  const owned = shards.filter(({ owner }) => owner !== '')
  const open = owned.filter(({ opened }) => opened).length
  const total = shards.length
  return { total, open, granted: owned.length - open, free: total - owned.length }
}
