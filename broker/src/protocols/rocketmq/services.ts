/** Everything that handlers use, made of what the broker gives. */
import type { Clock } from '../../core/ports/clock.ts'
import type { ShardServices } from '../../core/shard-services.ts'
import { letterName } from '../../core/shares/share-partitions.ts'
import type { TopicLogs } from '../../core/topics/topic-logs.ts'
import type { ProtocolLatencies } from '../shared/protocol-server.ts'
import { type Services, shardOfGroup } from './call.ts'
import { clientRequests } from './client-requests.ts'
import { type ClientLinks, ClientTable } from './clients.ts'
import { bury, keepIn } from './dead-letters.ts'
import { type CompileSelector, Filters } from './filters.ts'
import { KnownGroups } from './group-settings.ts'
import { propertyIn, toContent, withProperties } from './mapping.ts'
import { Members, type MembersOptions } from './members.ts'
import { UNDECIDED_TOPIC } from './names.ts'
import { Pacer } from './pacer.ts'
import { PROPERTY } from './packets.ts'
import { Renewals } from './renewals.ts'
import { ShardCalls } from './shards/calls.ts'
import { Groups } from './shards/groups.ts'
import { Halves } from './shards/halves.ts'
import { LitePops } from './shards/lite-pops.ts'
import { QueueLocks } from './shards/locks.ts'
import { GroupOffsets } from './shards/offsets.ts'
import { Partitions } from './shards/partitions.ts'
import { Pops, type PopsOptions } from './shards/pops.ts'
import { Resets } from './shards/resets.ts'
import { Traffic } from './traffic.ts'

export interface ServicesOptions
  extends Pick<Services, 'keepLater' | 'forget' | 'pressure' | 'limits' | 'tracing' | 'audit'>,
    Pick<PopsOptions, 'newShares'> {
  /** Id of this broker. */
  readonly self: string
  readonly topics: TopicLogs
  readonly shards: ShardServices
  readonly members: Omit<MembersOptions, 'topics' | 'self'>
  readonly isMember: (node: string) => boolean
  readonly links: ClientLinks
  readonly compileSelector: CompileSelector
  readonly clock: Clock
}

export function noCounts(): Services['counts'] {
  return { messagesIn: 0, messagesOut: 0, acknowledged: 0, redelivered: 0, denied: 0 }
}

export function servicesOf(
  options: ServicesOptions,
  latencies: ProtocolLatencies,
  counts = noCounts(),
): Services {
  const { clock, topics, shards, compileSelector, keepLater, forget, newShares } = options
  const filters = new Filters(compileSelector)
  const pacer = new Pacer({ clock, isCongested: (node) => shards.isCongested(node) })
  const partitions = new Partitions({ topics, clock, filters, pacer })
  const clients = new ClientTable(options)
  const allOwned = () => shards.allOwned()
  const halves = new Halves({
    topics,
    clock,
    partitions,
    allOwned,
    check: (check) => clients.check(check),
    giveUp: (content) => keepIn(services, UNDECIDED_TOPIC, [content]),
  })
  const pops = new Pops({
    topics,
    clock,
    filters,
    pacer,
    newShares,
    isAlive: (keeper) => clients.isAlive(keeper),
    ...groupsOf(() => services),
  })
  const calls = new ShardCalls(shards, {
    ...partitions,
    ...new QueueLocks(clock),
    ...new GroupOffsets(allOwned),
    ...new Groups(allOwned),
    ...new Resets(clock),
    ...halves,
    ...pops,
    ...clientRequests(clients),
    ...new LitePops({ topics, clock, pops }),
  })
  const services: Services = {
    self: options.self,
    pacer,
    tracing: options.tracing,
    clock,
    topics,
    shards,
    filters,
    partitions,
    clients,
    halves,
    keepLater,
    forget,
    pressure: options.pressure,
    audit: options.audit,
    limits: options.limits,
    calls,
    renewals: new Renewals({ clock, calls, clients }),
    members: new Members({ ...options.members, topics, self: options.self }),
    groups: new KnownGroups(),
    newLease: leasesOf(options),
    counts,
    polling: new Set(),
    traffic: new Traffic(clock),
    sendLatency: latencies.publish,
  }
  return services
}

/** The owner of a queue needs these of the groups that pop it. The services are complete only after the owner is made. */
function groupsOf(
  services: () => Services,
): Pick<PopsOptions, 'committed' | 'retriesOf' | 'commit' | 'bury'> {
  const shardOf = (group: string) => shardOfGroup(services(), group)
  return {
    committed: async (group) =>
      (await services().calls.ask(shardOf(group), ['offsets', { group }])).offsets,
    retriesOf: async (group) => (await services().groups.settings(services(), group)).retriesMax,
    commit: (group, offset) =>
      services().calls.ask(shardOf(group), ['commit', { group, offsets: [offset] }]),
    bury: (from, records, round) => {
      const letters = records.map((record) => {
        const content = toContent(record)
        // The dashboard sends a dead letter again by these two. The producer's id finds it whichever brokers there are by then.
        const id = propertyIn(content.properties, PROPERTY.uniqueKey)
        const properties = withProperties(content.properties, {
          [PROPERTY.retryTopic]: from.topic.name,
          ...(id !== undefined && { [PROPERTY.originMessageId]: id }),
        })
        return { ...content, properties, token: letterName(from, record, round) }
      })
      return bury(services(), from.group, letters)
    },
  }
}

/** Leases that a broker gives in one millisecond, at most. */
const LEASES_MAX = 2 ** 15

/** Numbers are those of a broker, then its own; together they fit 31 bits. */
function leasesOf({ clock, self, members }: ServicesOptions): () => string {
  const own = (members.hashOf(self) & 0xffff) * LEASES_MAX
  let next = 0
  return () => `${clock.wallMs()}-${own + (next++ % LEASES_MAX)}`
}
