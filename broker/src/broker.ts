/**
 * The broker, composed: options in, something to start and stop out. No decisions of its own. Long, and one idea: what
 * is given to whom.
 */

import { randomUUID } from 'node:crypto'
import { type admin, type InternalTls, openInternalTls, PLAIN, updateIssuers } from '@robust/proto'
import { openStorage, type StorageAdapter } from '@robust/storage-adapters'
import { startAdminHttp } from './admin-http.ts'
import { Administration } from './administration.ts'
import { type Bridges, composeBridges } from './bridges.ts'
import type { BrokerConfig } from './broker-config.ts'
import { type ClientServices, clientServicesOf } from './client-services.ts'
import type { SecurityOf } from './cluster/cluster-administration.ts'
import { evictSession } from './cluster/evict-session.ts'
import { MetadataCache } from './cluster/metadata-cache.ts'
import { type PeerHandlers, PeerMesh } from './cluster/peer-mesh.ts'
import { peerService } from './cluster/peer-stream.ts'
import { PlacementClient } from './cluster/placement-client.ts'
import { followPolicies } from './cluster/policy-directory.ts'
import { actionRecorder } from './cluster/record-action.ts'
import { type ShardFunctions, ShardHost } from './cluster/shard-host.ts'
import { systemClock } from './cluster/system-clock.ts'
import { followTopics } from './cluster/topic-directory.ts'
import { watchStorage } from './cluster/watch-storage.ts'
import { ExchangeTable } from './core/exchanges/exchange-table.ts'
import { answer, HostedShards } from './core/hosted-shard.ts'
import { TAIL_CACHE_BYTES, TASK_BYTES_PER_SECOND } from './core/logs/log-limits.ts'
import type { LogResources } from './core/logs/log-shard.ts'
import { ReadAhead } from './core/logs/read-ahead.ts'
import { TailCache } from './core/logs/tail-cache.ts'
import { TaskBudget } from './core/logs/task-budget.ts'
import type { MessageMappings } from './core/message-mappings.ts'
import { Messaging } from './core/messaging.ts'
import type { Connections, SessionAddress } from './core/ports/connections.ts'
import { NamedLatencies } from './core/ports/telemetry.ts'
import { AnnouncedQueues } from './core/queues/announced-queues.ts'
import type { DispatchStrategy } from './core/queues/queue-policy.ts'
import { QueueTable } from './core/queues/queue-table.ts'
import { Stamps } from './core/queues/stamps.ts'
import { retentionOf } from './core/queues/stream-policies.ts'
import { Router } from './core/router.ts'
import { shardOf } from './core/shard-hash.ts'
import { FanOutBudget } from './core/topics/fan-out-budget.ts'
import { TopicReader } from './core/topics/topic-reader.ts'
import { Topics } from './core/topics/topics.ts'
import { DeadLetters, deadLetterRulesOf } from './dead-letters.ts'
import { publishDue } from './due-records.ts'
import { registrationOf, withPorts } from './endpoints.ts'
import { type ComposedExchanges, composeExchanges, goesWithQueue } from './exchanges.ts'
import { composeRelays, recordInTopic } from './fan-out.ts'
import { BACKLOGS_SINCE } from './functions/backlogs.ts'
import { type GroupResources, GroupShard } from './functions/group-shard.ts'
import { Scheduled } from './functions/scheduled.ts'
import { createAdminService } from './grpc/admin-service.ts'
import { type ClientOrders, createControlService } from './grpc/control-service.ts'
import { type GrpcServer, startGrpcServer } from './grpc/server.ts'
import type { HttpServer } from './http/server.ts'
import { inspect, protocolLoad, shardCounters } from './inspection.ts'
import { MeasuredStorage } from './measured-storage.ts'
import { snapshotOf } from './metrics.ts'
import { retainedLimitsOf, separatesCopies, VERSION } from './mqtt.ts'
import { nodeIdentity } from './node-identity.ts'
import { replacePredecessor } from './node-process.ts'
import type { BrokerLog } from './observability/log.ts'
import { ProcessLatencies } from './observability/process-latencies.ts'
import { observeCalls } from './observability/rpc-latencies.ts'
import { createRuntimeReport } from './observability/runtime-report.ts'
import { operatorCalls } from './operator-calls.ts'
import { passedOverTeller } from './passed-over.ts'
import { Policies } from './protocols/amqp/policies.ts'
import type { ListeningEndpoint } from './protocols/shared/protocol-server.ts'
import { RateLimitedLog } from './protocols/shared/rate-limited-log.ts'
import { createProtocols, replyBy } from './protocols.ts'
import { type ComposedQueues, composeQueues, type QueueParts } from './queues.ts'
import { publishWill } from './replies.ts'
import { composeTenantSweeper, followExports, followLimits } from './tenants.ts'
import { composeTracer, type Tracer } from './tracing.ts'
import { type ComposedTransactions, composeTransactions } from './transactions.ts'

export interface BrokerOptions {
  readonly config: BrokerConfig
  readonly log: (nodeId: string) => BrokerLog
  /** A storage adapter of the same process; else the configured URL is opened. */
  readonly storage?: StorageAdapter
  /** Embedded storage has failed: the outcome of its last writes is unknown, and the process must end. */
  readonly onFatal: (error: Error) => void
}

export interface Broker {
  readonly nodeId: string
  readonly endpoints: readonly ListeningEndpoint[]
  /** The promise that the storage behind it makes. */
  readonly storagePromise: string
  /** Gives its shards back, leaves the cluster, closes everything. Idempotent. */
  stop(): Promise<void>
}

/** Resolves when the broker is a member and its listeners are open. */
export async function startBroker(options: BrokerOptions): Promise<Broker> {
  const { config } = options
  const tls = openInternalTls(config.internalTls, (...said) => log.warn(...said))
  const named = tls?.nodeOf('broker', config.nodeId) ?? config.nodeId
  const nodeId = nodeIdentity(named, config.dataDir)
  const log = options.log(nodeId)
  const { onFatal } = options
  const toStorage = { logger: log, onFatal, security: tls?.towards('storage') }
  const storage = options.storage ?? (await openStorage(config.storageUrl, toStorage))
  const measured = new MeasuredStorage(storage)
  const incarnation = randomUUID()
  const { replaces, release } = await replacePredecessor(config.dataDir, incarnation)
  if (replaces !== '') log.info({ replaces }, 'the process before this one has ended')
  const node = assemble({
    config: await withPorts(config),
    nodeId,
    incarnation,
    replaces,
    storage: measured,
    tls,
    securityOf: (node) => tls?.towards('broker', node) ?? PLAIN,
    log,
  })
  try {
    const endpoints = await node.start()
    return {
      nodeId,
      endpoints,
      storagePromise: storage.capabilities.promise,
      stop: once(async () => {
        await node.stop()
        release()
        if (options.storage === undefined) await storage.stop()
        tls?.stop()
      }),
    }
  } catch (error) {
    await node.stop()
    release()
    throw error
  }
}

interface Parts {
  readonly config: BrokerConfig
  readonly nodeId: string
  /** The name of this process, and of the one before if that has ended. */
  readonly incarnation: string
  readonly replaces: string
  readonly storage: MeasuredStorage
  /** Undefined: nobody proves anything to other processes of the cluster. */
  readonly tls: InternalTls | undefined
  readonly securityOf: SecurityOf
  readonly log: BrokerLog
}

interface Node {
  start(): Promise<readonly ListeningEndpoint[]>
  stop(): Promise<void>
}

function assemble(parts: Parts): Node {
  const { config, storage, log } = parts
  const cluster = assembleCluster(parts)
  const { metadata, placement, mesh, shards, messaging, queues, transactions } = cluster
  const { protocols, mover, settings } = cluster
  settings.follow('log.level', (level) => {
    log.level = level ?? config.logLevel
  })
  const administration = new Administration(cluster)
  const tenants = composeTenantSweeper(cluster, parts.securityOf)
  let grpc: GrpcServer | undefined
  let http: HttpServer | undefined
  let isServing = false
  const isReady = (): boolean =>
    isServing && placement.leaseValid && shards.storageAvailable && shards.rollback === undefined
  const changed = (): void => {
    mesh.changed()
    shards.reconcile()
    messaging.changed()
    queues.changed()
    transactions.changed()
  }
  return {
    start: async () => {
      const operators = operatorsOf(parts, cluster, administration)
      grpc = await startGrpc(parts, cluster, operators)
      http = await startAdminHttp({
        ...parts,
        ...cluster,
        operators,
        administration,
        version: VERSION,
        isServing: () => isServing,
        snapshot: () => snapshotOf({ ...cluster, storage, version: VERSION, isReady }),
      })
      protocols.push(...(await createProtocols({ ...parts, ...cluster })))
      metadata.observe(changed)
      cluster.pressure.start()
      await cluster.register()
      await mesh.synced()
      const endpoints = await Promise.all(protocols.map((protocol) => protocol.start()))
      grpc.setServing(true)
      isServing = true
      administration.lags.start(operatorCalls(operators))
      cluster.bridges.start()
      cluster.sweeper.start()
      tenants.start()
      const { internalHost, httpHost } = config
      return [
        ...endpoints.flat(),
        { protocol: 'grpc', host: internalHost, port: grpc.port },
        ...(http === undefined ? [] : [{ protocol: 'http', host: httpHost, port: http.port }]),
      ]
    },
    stop: async () => {
      isServing = false
      grpc?.setServing(false)
      const { pressure, sweeper, limits } = cluster
      for (const task of [mover, pressure, sweeper, tenants, limits]) task.stop()
      administration.lags.stop()
      await Promise.race([cluster.bridges.stop(), pause(BRIDGES_MS)])
      await Promise.all(protocols.map((protocol) => protocol.stop()))
      mesh.sayLeaving()
      // Without a Placement Center nobody takes the shards back: they move by time-out then.
      await Promise.race([shards.drain(), pause(DRAIN_MS)])
      await placement.deregister('shut down')
      shards.stop()
      cluster.losses.stop()
      messaging.stop()
      mesh.stop()
      placement.stop()
      cluster.process.stop()
      await http?.stop()
      grpc?.stop()
    },
  }
}

/** The calls of operators, by gRPC and by HTTP. */
function operatorsOf(
  { nodeId, storage }: Parts,
  cluster: Cluster,
  administration: Administration,
): admin.BrokerAdminServer {
  const { metadata, bridges, queues } = cluster
  return createAdminService({
    audit: actionRecorder(cluster),
    self: nodeId,
    bridges: () => bridges.statuses(),
    findSpans: (id) => cluster.tracer.find(id),
    tracing: cluster.tracer.of('admin'),
    administration,
    topics: new TopicReader({ ...cluster, directory: metadata, storage }),
    queues: queues.client,
    directory: metadata,
    clock: systemClock,
  })
}

function startGrpc(
  { config, nodeId, storage, tls, log }: Parts,
  cluster: Cluster,
  operators: admin.BrokerAdminServer,
): Promise<GrpcServer> {
  const { placement, mesh, shards } = cluster
  return startGrpcServer({
    host: config.internalHost,
    port: config.grpcPort,
    tls,
    peers: peerService(
      () => mesh.identity,
      (stream) => mesh.accept(stream),
    ),
    onRefused: ({ from, reason }) =>
      log.warn({ errId: 'PEER_REFUSED', from, reason }, 'a peer was refused'),
    control: createControlService({
      placement,
      shards,
      clients: clientOrders(cluster),
      inspect: () => inspect(cluster, { nodeId, storage, config }),
      backup: (request) => shards.backups.answer(request),
    }),
    admin: operators,
  })
}

/** Passes the Placement Center's orders about clients on to admission and to the protocols. */
function clientOrders({ admission, mover, protocols, log }: Cluster): ClientOrders {
  return {
    throttle: ({ active, acceptPerSecond, targets, reason }) => {
      log.info({ active, targets, reason }, 'throttled by the Placement Center')
      admission.throttle(active ? { acceptPerSecond, reason } : undefined)
    },
    shed: ({ share, perSecond, targets, closeOthers, reason }) => {
      const clients = mover.move(protocols, {
        share,
        perSecond,
        closeOthers,
        servers: (protocol) => admission.servers(targets, protocol),
      })
      log.info({ clients, share, targets, reason }, 'moving clients to other brokers')
      return clients
    },
  }
}

interface Cluster extends ClientServices, ComposedExchanges {
  readonly policies: Policies
  readonly goesWith: QueueParts['goesWith']
  readonly metadata: MetadataCache
  readonly placement: PlacementClient
  readonly mesh: PeerMesh
  readonly shards: ShardHost
  readonly messaging: Messaging
  readonly queues: ComposedQueues
  readonly transactions: ComposedTransactions
  readonly hosted: HostedShards
  readonly topics: Topics
  readonly process: ProcessLatencies
  readonly losses: DeadLetters
  readonly bridges: Bridges
  readonly tracer: Tracer
  /** The latencies of calls that this broker makes. */
  readonly rpc: NamedLatencies
  readonly log: BrokerLog
  /** Registers; the shards' number is known from then on. */
  register(): Promise<void>
}

type Registered = 'metadata' | 'placement' | 'mesh' | 'shards' | 'messaging' | 'log'

/** A broker that lost its registration forgets what it owned and knew by it. */
function rejoin(cluster: ClientServices & Pick<Cluster, Registered>, router: Router): void {
  const { protocols, admission, mover, metadata, placement, mesh, shards, messaging, log } = cluster
  log.warn({ errId: 'LEASE_LOST' }, 'removed from the cluster; registered again')
  // Connections first: nothing that came by them may be acknowledged by what was known before.
  for (const protocol of protocols) protocol.disconnectAll('the broker lost its lease')
  admission.throttle(undefined)
  mover.stop()
  shards.dropAll()
  router.forgetShards()
  mesh.restart()
  // Brokers that joined meanwhile are members to wait for too.
  messaging.restarted(metadata.reached(placement.nodeEpoch).then(() => mesh.synced()))
  shards.reconcile()
}

function metadataOf({ nodeId, log }: Parts): MetadataCache {
  return new MetadataCache(nodeId, ({ kind, tenant, name }, err) => {
    const fields = { errId: 'RESOURCE_NOT_APPLIED', resource: { kind, tenant, name }, err }
    log.error(fields, 'a change of the metadata is not in force at this broker')
  })
}

function assembleCluster(parts: Parts): Cluster {
  const { config, nodeId, incarnation, replaces, storage, tls, log } = parts
  const metadata = metadataOf(parts)
  const { topics, hosted, router, ...tables } = keepersOf(metadata)
  const pressure = watchStorage(storage, log)
  const limits = followLimits(metadata, () => messaging)
  const services = clientServicesOf(metadata, { pressure, limits }, log)
  const { calls, latencies } = measureTimes()
  const load = () => loadOf(services, hosted, router)
  const placement = new PlacementClient({
    addresses: config.placement,
    registration: { ...registrationOf(config, nodeId), incarnation, replaces },
    metadata,
    report: createRuntimeReport(load, latencies.process, () => shards.storageTrouble),
    onReregistered: () => rejoin({ ...services, ...owners, mesh, shards, messaging, log }, router),
    onRenewed: () => messaging.renewed(),
    onMembers: (addresses) => updateIssuers(config.internalTls.directory, addresses),
    onTrouble: troubleTeller(log),
    security: tls?.towards('placement'),
    ...calls,
  })
  const asked = { messaging: () => messaging, queues: () => queues, changed: () => ownersChanged() }
  const mesh: PeerMesh = new PeerMesh({
    ...parts,
    metadata,
    router,
    clock: systemClock,
    clusterId: () => metadata.clusterId,
    nodeEpoch: () => placement.nodeEpoch,
    queues: tables.announced,
    hosted: () => shards.announced(),
    handlers: peerHandlers(hosted, metadata, asked),
  })
  const cluster = { directory: metadata, peers: mesh, hosted, clock: systemClock }
  const messaging: Messaging = new Messaging({
    ...cluster,
    router,
    pressure,
    stamps: new Stamps(Math.random()),
    separatesCopies: () => separatesCopies(services.settings),
    nodeEpoch: () => placement.nodeEpoch,
    mayAcknowledge: () => placement.mayAcknowledge,
  })
  const owners = { metadata, placement, mesh, hosted, topics, clock: systemClock, messaging }
  const { queues, ...exchanges } = queuesOf({ ...services, ...owners, ...tables, router }, log)
  const transactions = composeTransactions(owners)
  const losses = deadLettersOf(services, messaging, log)
  const tracer = composeTracer({ ...services, ...tables, topics, nodeId, log })
  const replying = { ...services, ...exchanges, messaging, reply: replyBy(services.protocols) }
  const shards: ShardHost = new ShardHost({
    ...parts,
    ...owners,
    pressure,
    tracer,
    connections: connectionsOf({ nodeId, metadata, mesh, messaging }),
    logs: logResourcesOf({ ...services, placement, topics, storage, log }, tables.queueTable),
    separatesCopies: () => separatesCopies(services.settings),
    retainedLimits: () => retainedLimitsOf(services.settings, metadata.shardCount),
    publish: (will, givesUp) => publishWill(replying, will, givesUp),
    losses,
    leaveGroups: (to, filters) => messaging.leaveGroups(to, filters),
    functions: functionsOf(services, { ...asked, queues, transactions, topics, mesh, metadata }),
    announce: (shard, epoch, change) => mesh.announceShard(shard, epoch, change),
    onChange: () => {
      ownersChanged()
      bridges.reconcile()
    },
  })
  const ownersChanged = (): void => {
    messaging.changed()
    queues.changed()
    transactions.changed()
  }
  const bridges: Bridges = composeBridges({ ...replying, config, metadata, hosted, log })
  const served = { metadata, placement, mesh, shards, messaging, queues, hosted, topics }
  const others = { losses, bridges, ...latencies, transactions, tracer, log }
  return { ...services, ...served, ...others, ...exchanges, register: () => placement.start() }
}

function measureTimes() {
  const rpc = new NamedLatencies()
  const latencies = { rpc, process: new ProcessLatencies(systemClock) }
  return { latencies, calls: { rpc, observer: observeCalls(rpc) } }
}

interface ComposedFunctions {
  readonly queues: ComposedQueues
  readonly transactions: ComposedTransactions
  readonly topics: Topics
  readonly messaging: () => Messaging
  readonly mesh: PeerMesh
  readonly metadata: MetadataCache
}

function functionsOf(
  services: ClientServices,
  { queues, transactions, mesh, topics, messaging, metadata }: ComposedFunctions,
): ShardFunctions {
  const { mappings } = services
  const everyoneSpeaks = (version: number): boolean => mesh.everyoneSpeaks(version)
  const relayed = { room: new FanOutBudget(), topics, messaging, mappings, everyoneSpeaks }
  return {
    groups: (parts) => new GroupShard({ ...parts, ...groupResourcesOf(services) }),
    schedule: (parts) =>
      new Scheduled({
        ...parts,
        publish: (message, setAside) =>
          publishDue({ messaging: messaging(), topics, metadata }, message, setAside),
        offer: (message, queue) => messaging().offer(message, queue),
        table: queues.table,
        hasBacklogs: () => everyoneSpeaks(BACKLOGS_SINCE),
      }),
    queues: (parts) => queues.host(parts),
    transactions: (parts) => transactions.host(parts),
    relays: (parts) => composeRelays(relayed, parts),
  }
}

function deadLettersOf(parts: ClientServices, messaging: Messaging, log: BrokerLog): DeadLetters {
  const { settings, pressure, mappings } = parts
  const seldom = new RateLimitedLog(log, systemClock)
  return new DeadLetters({
    pressure: () => pressure.level,
    onFilling: (client, messages) => {
      const fields = { errId: 'SESSION_FILLING', client, messages, reason: 'its client is behind' }
      seldom.warn(fields, 'a session has 80 % of the messages that may wait for it')
    },
    rules: settings.live(deadLetterRulesOf),
    clock: systemClock,
    mappings,
    publish: (message) => messaging.publishAndWait(message),
  })
}

/** The tables of who gets a published message, and of what keeps it. */
function keepersOf(metadata: MetadataCache) {
  const topics = new Topics(() => router.keepersChanged())
  const policies = new Policies()
  const queueTable = new QueueTable(policies.policyOf)
  const exchangeTable = new ExchangeTable(queueTable, metadata, policies.alternateOf)
  followPolicies(metadata.resources, {
    policies,
    clock: systemClock,
    changed: (tenant) => {
      queueTable.refresh(tenant, policies.takeTouched(tenant))
      exchangeTable.refreshAlternates(tenant)
    },
  })
  const router: Router = new Router(metadata, {
    topics,
    queues: queueTable,
    exchanges: exchangeTable,
    exports: followExports(metadata.resources, () => router.keepersChanged()),
  })
  exchangeTable.observe(() => router.keepersChanged())
  followTopics(metadata.resources, topics)
  const announced = new AnnouncedQueues(queueTable)
  const hosted = new HostedShards()
  return { topics, queueTable, exchangeTable, policies, announced, hosted, router }
}

interface QueuesAround extends Omit<QueueParts, 'table' | 'goesWith' | 'onPassedOver'> {
  readonly queueTable: QueueTable
  readonly policies: Policies
}

/** Queues, and the exchanges that lead to them. */
function queuesOf({ queueTable, exchangeTable, ...parts }: QueuesAround, log: BrokerLog) {
  const goesWith = goesWithQueue(exchangeTable)
  const audit = actionRecorder({ ...parts, log })
  const onPassedOver = passedOverTeller(parts.topics, log, systemClock)
  const tables = { exchangeTable, table: queueTable }
  const queues = composeQueues({ ...parts, ...tables, audit, goesWith, onPassedOver })
  const exchanges = composeExchanges({
    ...parts,
    table: exchangeTable,
    queues: queueTable,
    routes: queues.routes,
    onError: ({ message: reason }) =>
      log.warn({ errId: 'EXCHANGE_SWEEP_FAILED', reason }, 'unused bindings stay for now'),
  })
  return { queues, goesWith, policies: parts.policies, ...exchanges }
}

/** The answers to the requests of other brokers. */
function peerHandlers(
  hosted: HostedShards,
  metadata: MetadataCache,
  asked: { messaging: () => Messaging; queues: () => ComposedQueues; changed: () => void },
): PeerHandlers {
  const { messaging, queues, changed } = asked
  return {
    publish: (item, reply) => messaging().receive(item, reply),
    request: (shard, request, signal) =>
      answer(hosted, shard, { request, clock: systemClock, signal }),
    push: (to, deliveries) => messaging().push(to, deliveries),
    pushShared: (to, deliveries) => messaging().pushShared(to, deliveries),
    pushQueued: (consumer, attachment, message) => queues().receive(consumer, attachment, message),
    evict: (to) => messaging().evict(to),
    acknowledged: (to, offsets) =>
      messaging().acknowledged(shardOf('session', to.session, metadata.shardCount), to, offsets),
    linked: (node) => messaging().peerLinked(node),
    changed,
  }
}

function loadOf(services: ClientServices, hosted: HostedShards, router: Router) {
  const { protocols, admission, mover, security } = services
  const shards = shardCounters(hosted)
  return {
    ...protocolLoad(protocols),
    sessions: shards.reduce((sum, { sessions }) => sum + sessions, 0),
    subscriptions: router.liveSubscriptions,
    readerChanges: protocols.reduce((sum, one) => sum + (one.memberChanges ?? 0), router.changes),
    shards,
    throttled: admission.isThrottled,
    clientsMoved: mover.moved,
    suspect: security.suspect,
  }
}

/** The parts that the groups of all shards share. */
function groupResourcesOf({ settings }: ClientServices): GroupResources {
  return {
    dispatch: () => settings.get('mqtt.shared-dispatch') as DispatchStrategy,
    random: Math.random,
  }
}

interface LogParts extends Pick<LogResources, 'pressure'> {
  readonly placement: Pick<PlacementClient, 'leaseValid'>
  readonly topics: Topics
  readonly storage: StorageAdapter
  readonly mappings: MessageMappings
  readonly log: BrokerLog
}

/** The parts that the logs of all shards share. */
function logResourcesOf(
  { placement, topics, storage, mappings, pressure, log }: LogParts,
  queues: QueueTable,
): LogResources {
  return {
    pressure,
    isMember: () => placement.leaseValid,
    // Storage in this process has them in memory already.
    readAhead: new ReadAhead(systemClock, storage.isInThisProcess === true ? 0 : undefined),
    tails: new TailCache(storage.isInThisProcess === true ? 0 : TAIL_CACHE_BYTES),
    budget: new TaskBudget({ clock: systemClock, bytesPerSecond: TASK_BYTES_PER_SECOND }),
    policyOf: (name) => topics.policyOf(name),
    revision: () => topics.revision,
    retentionOf: (name) => retentionOf(name, topics, queues),
    isDeleted: (name) => topics.isDeleted(name),
    recordOf: (message) => recordInTopic(message, mappings),
    onPassedOver: passedOverTeller(topics, log, systemClock),
  }
}

const TROUBLE_REPEAT_MS = 10_000

/** The first trouble with each address, and then one every ten seconds. */
function troubleTeller(log: BrokerLog): (address: string, error: Error) => void {
  const toldAtMs = new Map<string, number>()
  return (address, error) => {
    const now = performance.now()
    if (now - (toldAtMs.get(address) ?? Number.NEGATIVE_INFINITY) < TROUBLE_REPEAT_MS) return
    toldAtMs.set(address, now)
    const fields = { errId: 'PLACEMENT_UNREACHABLE', address, reason: error.message }
    log.warn(fields, `Placement Center node ${address} does not answer, retrying`)
  }
}

/** Sessions are pushed to here, or to the peer that has the socket. */
function connectionsOf(parts: {
  nodeId: string
  metadata: MetadataCache
  mesh: PeerMesh
  messaging: Messaging
}): Connections {
  const { nodeId, metadata, mesh, messaging } = parts
  return {
    push: (node, to, deliveries) => {
      if (node === nodeId) messaging.push(to, deliveries)
      else mesh.push(node, to, deliveries)
    },
    pushShared: (node, to, deliveries) => {
      if (node === nodeId) messaging.pushShared(to, deliveries)
      else mesh.pushShared(node, to, deliveries)
    },
    evict: (node, to: SessionAddress) => {
      if (node === nodeId) return messaging.evict(to)
      return evictSession(node, to, { metadata, mesh, clock: systemClock })
    },
    isMember: (node, nodeEpoch) => metadata.isMember(node, nodeEpoch),
  }
}

const DRAIN_MS = 5_000
const BRIDGES_MS = 2_000

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms).unref())
}

function once(run: () => Promise<void>): () => Promise<void> {
  let running: Promise<void> | undefined
  return () => {
    running ??= run()
    return running
  }
}
