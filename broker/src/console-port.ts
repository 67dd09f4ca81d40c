/** The console, composed: what its part of the HTTP interface is given of the broker and of the cluster. */
import { Metadata } from '@grpc/grpc-js'
import type { BrokerState, LocalNode, Overview, PlacementState } from '@robust/console'
import type { placement as placementApi } from '@robust/proto'
import type { AdminHttpOptions } from './admin-http-options.ts'
import { changeResources, deadline } from './cluster/change-resources.ts'
import type { ClusterAdministration } from './cluster/cluster-administration.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import { actionRecorder } from './cluster/record-action.ts'
import { systemClock } from './cluster/system-clock.ts'
import { BrokerError } from './core/errors.ts'
import type { Message, Subscriber } from './core/message.ts'
import { NEUTRAL_SINCE, neutral } from './core/message-mappings.ts'
import type { Messaging } from './core/messaging.ts'
import { diskTroubles } from './http/disk-troubles.ts'
import type { Look } from './http/overview-feed.ts'
import type { ClusterSummary, ConsolePort, GroupPort, PublishedMessage } from './http/ports.ts'
import { localClusterAt } from './local-cluster.ts'
import { operatorCalls } from './operator-calls.ts'

interface Parts extends AdminHttpOptions {
  readonly others: ClusterAdministration
  readonly summary: () => ClusterSummary
}

const NO_METADATA = new Metadata()
/** A page that waits for longer shows what this broker knows by itself. */
const STATUS_MS = 800
/** A broker whose heartbeats have stopped for so long does nothing for its clients. */
const SILENT_MS = 2_000
const PUBLISH_MS = 5_000
const ABSENT = { state: 'absent', version: '', shards: 0, endpoints: [] } as const

export function consolePortOf(parts: Parts): ConsolePort {
  const { config, nodeId, metadata, placement, messaging, mappings, log } = parts
  const changes = { ...parts, clock: systemClock }
  const tracing = parts.tracer.of('admin')
  return {
    node: nodeId,
    calls: operatorCalls(parts.operators),
    groups: groupsOf(parts.others),
    resources: metadata.resources,
    flags: {
      'limits.packet-bytes': JSON.stringify(config.packetBytesMax),
      'log.level': JSON.stringify(config.logLevel),
    },
    change: async (wanted, actor) => {
      const wire = wanted.map(({ kind, tenant = '', name, value, isNew = false }) => ({
        key: { kind, tenant, name },
        value: value === undefined ? undefined : JSON.stringify(value),
        expectedVersion: isNew ? 0 : undefined,
      }))
      if ((await changeResources({ ...changes, actor }, wire)) !== undefined) return
      throw new BrokerError('REFUSED', `there is a ${wanted[0]?.kind} ${wanted[0]?.name} already`)
    },
    history: async (name) => {
      const request = { key: { kind: 'setting', tenant: '', name } }
      const { versions } = await placement.ask<placementApi.ResourceHistoryReply>((client, done) =>
        client.resourceHistory(request, NO_METADATA, deadline(), done),
      )
      return versions
    },
    packetBytesMax: () => parts.settings.get('limits.packet-bytes') ?? config.packetBytesMax,
    publish: (given) => {
      const message = publishedOf(given, parts)
      tracing.active?.received(message, message.address)
      return inTime(messaging.publishAndWait(message, { refusable: true }))
    },
    listen: (filter, take) => listenTo(messaging, filter, take),
    headersOf: (message) => mappings.headersOf(message),
    record: (subject, reason) => {
      const event = { kind: 'OperatorAction', subject, reason: reason.slice(0, 255) }
      const asked = placement.ask<placementApi.RecordEventReply>((client, done) =>
        client.recordEvent(event, NO_METADATA, deadline(), done),
      )
      asked.catch(({ message }: Error) => log.info({ ...event, message }, 'an event was not kept'))
    },
    audit: actionRecorder(parts),
    ...overviewOf(parts),
  }
}

function overviewOf(parts: Parts): Pick<ConsolePort, 'look' | 'events' | 'local'> {
  const { placement, config } = parts
  const local = config.supervisor === undefined ? undefined : localClusterAt(config.supervisor)
  const askSupervisor = local && briefly(local.state)
  let processes: readonly LocalNode[] = []
  const status = briefly(() => placement.status())
  /** Events are entries of the Raft log, so there are no new ones while its index stands still. */
  let index: number | undefined
  let indexOfEvents: number | undefined
  const disks = diskTroubles(
    () =>
      placement.askEach<placementApi.StatusReply>((client, done) =>
        client.status({ withoutMetadata: true }, NO_METADATA, deadline(), done),
      ),
    systemClock,
  )
  return {
    local,
    look: async () => {
      const [now, supervised] = await Promise.all([status(), askSupervisor?.()])
      processes = supervised?.nodes ?? processes
      index = now?.appliedIndex
      return lookAt(parts, now, { disks: disks(), processes })
    },
    events: async (sequence) => {
      const askedAt = index
      if (askedAt !== undefined && askedAt === indexOfEvents) return []
      const { events } = await placement.ask<placementApi.EventsReply>((client, done) =>
        client.events({ after: sequence, limit: 0 }, NO_METADATA, deadline(), done),
      )
      indexOfEvents = askedAt
      return events
    },
  }
}

/** Looks share a question that is under way. They get undefined when it fails or takes long. */
function briefly<T>(ask: () => Promise<T>): () => Promise<T | undefined> {
  let underWay: Promise<T | undefined> | undefined
  return () => {
    underWay ??= ask()
      .catch(() => undefined)
      .finally(() => {
        underWay = undefined
      })
    return Promise.race([underWay, after(STATUS_MS)])
  }
}

interface Looking extends Pick<Parts, 'summary'> {
  readonly metadata: Pick<MetadataCache, 'index' | 'shardCount' | 'shards'>
  readonly placement: { readonly heartbeatMs: number }
}

export function lookAt(
  { summary, metadata, placement }: Looking,
  status: placementApi.StatusReply | undefined,
  { disks, processes }: { disks: readonly string[]; processes: readonly LocalNode[] },
): Look {
  const { clusterId, health, reasons, brokers } = summary()
  // Only the leader gets reports.
  const reports = status?.role === 'leader' ? status.reports : undefined
  // The production preset has as long between two heartbeats.
  const silentMs = Math.max(SILENT_MS, 2 * placement.heartbeatMs)
  const silent = new Set(reports?.filter(({ ageMs }) => ageMs > silentMs).map((one) => one.nodeId))
  const state = ({ node, ...rest }: ClusterSummary['brokers'][number]): BrokerState['state'] =>
    silent.has(node) ? 'silent' : rest.state
  const dropped = droppedShards(metadata, reports ?? [])
  // The Placement Center forgets a broker that it removes, so only the supervisor misses it.
  const absent = processes.filter(
    ({ name, role }) => role === 'broker' && brokers.every(({ node }) => node !== name),
  )
  const more = [
    ...absent.map(({ name, state }) =>
      state === 'running' ? `${name} runs, but is no member of the cluster` : `${name} is ${state}`,
    ),
    ...(dropped.size > 0 ? [`${dropped.size} shards are not served by their owners`] : []),
    ...Array.from(silent, (node) => `${node} does not answer`),
    ...placementTroubles(status),
    ...(status?.members ?? [])
      .filter(({ healthy }) => healthy === false)
      .map(({ nodeId }) => `${nodeId} does not follow its leader`),
    ...disks,
  ]
  const members = brokers.map((broker) => {
    const { node, version, shards, endpoints } = broker
    return { node, state: state(broker), version, shards, endpoints }
  })
  const overview: Overview = {
    clusterId,
    health: health === 'healthy' && more.length > 0 ? 'degraded' : health,
    reasons: [...new Set([...reasons, ...more])],
    placement: status && placementState(status),
    brokers: [...members, ...absent.map(({ name }) => ({ ...ABSENT, node: name }))],
    shards: ownersOf(metadata, dropped),
  }
  return { overview, reports, silentMs, metadataIndex: metadata.index }
}

/** Only the leader can tell that all is well. */
function placementTroubles(status: placementApi.StatusReply | undefined): readonly string[] {
  if (status === undefined) return ['the Placement Center does not answer this broker']
  if (!status.hasQuorum) return ['the Placement Center has no quorum']
  return status.role === 'leader' ? [] : ['the leader of the Placement Center does not answer']
}

function placementState({
  leaderId,
  term,
  hasQuorum,
  members,
}: placementApi.StatusReply): PlacementState {
  return {
    leader: leaderId,
    term,
    hasQuorum,
    members: members.map(({ nodeId: node, healthy = true }) => ({ node, isHealthy: healthy })),
  }
}

/** Shards that the metadata calls open, but that their owner's last heartbeat did not list. */
function droppedShards(
  metadata: Looking['metadata'],
  reports: readonly placementApi.NodeReport[],
): ReadonlySet<number> {
  const served = new Map(
    reports.map(({ nodeId, report }) => [
      nodeId,
      report && new Set(report.shards.map(({ shard }) => shard)),
    ]),
  )
  const dropped = metadata
    .shards()
    .filter(({ shard, owner, opened }) => opened && served.get(owner)?.has(shard) === false)
  return new Set(dropped.map(({ shard }) => shard))
}

function ownersOf(metadata: Looking['metadata'], dropped: ReadonlySet<number>): readonly string[] {
  const owners: string[] = Array.from({ length: metadata.shardCount }, () => '')
  for (const { shard, owner, opened } of metadata.shards()) {
    owners[shard] = (opened && !dropped.has(shard)) || owner === '' ? owner : `~${owner}`
  }
  return owners
}

function groupsOf(others: ClusterAdministration): GroupPort {
  return {
    list: (page) => others.groups(page),
    describe: async (name) => (await others.group(name)).group,
    seek: async (name, offsets, actor) => {
      await others.seekGroup({ name, offsets: [...offsets] }, actor)
    },
    findOffset: async (request) => (await others.findOffset(request)).offset,
  }
}

/** The message is of no protocol, unless a broker is too old to read that form. */
function publishedOf(
  { address, payload, qos, retain, headers }: PublishedMessage,
  { mappings, mesh }: Parts,
): Message {
  return {
    address,
    payload,
    qos,
    retain,
    ...(mesh.everyoneSpeaks(NEUTRAL_SINCE) ? neutral(headers) : mappings.inFormBefore(headers)),
    timestampMs: Date.now(),
    expiresAtMs: 0,
    publisher: '',
    token: '',
  }
}

let listeners = 0

function listenTo(
  messaging: Messaging,
  filter: string,
  take: (message: Message) => void,
): () => void {
  listeners++
  const subscriber: Subscriber = { name: `$console-${listeners}`, deliver: take }
  const heard = messaging.listen(subscriber, filter)
  return () => void heard.then(() => messaging.unlisten(subscriber, filter))
}

/** Rejects with BrokerError UNAVAILABLE: the outcome is unknown. */
async function inTime(work: Promise<void>): Promise<void> {
  const late = after(PUBLISH_MS).then(() => {
    throw new BrokerError(
      'UNAVAILABLE',
      'the message has not been acknowledged in time, but may still be stored',
    )
  })
  await Promise.race([work, late])
}

function after(ms: number): Promise<undefined> {
  return new Promise((resolve) => setTimeout(resolve, ms, undefined).unref())
}
