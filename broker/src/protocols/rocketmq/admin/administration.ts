/** Groups for `robust group` and the console. The owner of a group's offsets answers for it. */
import { BrokerError } from '../../../core/errors.ts'
import type {
  DescribedGroup,
  GroupAdministration,
  SoughtOffset,
} from '../../../core/ports/group-administration.ts'
import { qualified, tenantOfName, unqualified } from '../../../core/tenants.ts'
import type { PerTenant } from '../../shared/per-tenant.ts'
import { type Services, shardOfGroup } from '../call.ts'
import { fitsKey } from '../names.ts'
import { forgetProgress } from './groups.ts'
import { type Group, groupOf, placesOf, seek, topicsOf } from './progress.ts'

const PREFIX = 'rocketmq:'

export function administrationOf(
  tenants: Pick<PerTenant<Services>, 'get' | 'all'>,
): GroupAdministration {
  const atOwner = async <T>(
    name: string,
    work: (services: Services, found: Group) => Promise<T>,
  ) => {
    const services = tenants.get(tenantOfName(name))
    const group = groupIn(name)
    return isHere(services, group) ? work(services, await groupOf(services, group)) : undefined
  }
  return {
    claims: (name) => unqualified(name).startsWith(PREFIX) && fitsKey(groupIn(name)),
    list: async () => (await Promise.all(tenants.all().map(list))).flat(),
    describe: (name) => atOwner(name, describe),
    seek: (name, sought) =>
      atOwner(name, async (services, { group, offsets }) => {
        refuseMembers(services, group)
        await seek(
          services,
          group,
          sought.map((one) => placed(services, one)),
        )
        return offsets.length > 0
      }),
    delete: (name) =>
      atOwner(name, async (services, { group, offsets }) => {
        refuseMembers(services, group)
        await forgetProgress(services, group)
        return offsets.length > 0
      }),
  }
}

function groupIn(name: string): string {
  return unqualified(name).slice(PREFIX.length)
}

function isHere(services: Services, group: string): boolean {
  return services.shards.owned(shardOfGroup(services, group)) !== undefined
}

async function list(services: Services) {
  const { shards, calls, clients } = services
  const [own] = shards.allOwned()
  if (own === undefined) return []
  const { groups } = await calls.ask(own.shard, ['groupsWithOffsets', {}])
  const online = [...clients.all()].flatMap(({ consumers }) => consumers)
  return [...new Set([...groups, ...online.map(({ groupName }) => groupName)])]
    .filter((group) => isHere(services, group))
    .map((group) => summaryOf(services, group))
    .map((summary) => ({ ...summary, members: summary.members.length }))
}

/** Members divide the queues among themselves, so no broker knows who reads which. */
function summaryOf({ clients, topics }: Services, group: string) {
  const hosts = new Map(
    clients.consumersOf(group).map(({ client }) => [client.clientId, client.remote]),
  )
  const members = Array.from(hosts, ([clientId, clientHost]) => {
    return { memberId: clientId, instanceId: '', clientId, clientHost, partitions: [] }
  })
  const name = qualified(topics.tenant, `${PREFIX}${group}`)
  return { name, type: 'rocketmq', state: members.length > 0 ? 'Stable' : 'Empty', members }
}

async function describe(services: Services, found: Group): Promise<DescribedGroup | null> {
  const { group, offsets: committed } = found
  const summary = summaryOf(services, group)
  if (summary.members.length + committed.length === 0) return null
  const places = topicsOf(services, found).flatMap(placesOf)
  // Any broker reads the progress from storage, so an owner of a queue that is away holds nothing up.
  const here = shardOfGroup(services, group)
  const offsets = places.map(async ({ topic, partition }) => {
    const asked = { group, topic: topic.id, partition }
    const popped = await services.calls.ask(here, ['progress', asked])
    const pulled = committed.find((one) => one.topic === topic.id && one.partition === partition)
    const offset = Math.max(pulled?.offset ?? -1, popped.start)
    const done = Math.max(0, popped.start + popped.done - offset)
    return { topic: topic.name, partition, offset, done, committedAtMs: 0 }
  })
  return { ...summary, protocol: '', reason: '', offsets: await Promise.all(offsets) }
}

function placed({ topics }: Services, { topic: name, partition, offset }: SoughtOffset) {
  const topic = topics.get(name)
  if (topic !== undefined && partition < topic.partitions) return { topic, partition, offset }
  throw new BrokerError('NOT_FOUND', `there is no partition ${partition} of ${name}`)
}

function refuseMembers({ clients }: Services, group: string): void {
  if (clients.consumersOf(group).length === 0) return
  throw new BrokerError('REFUSED', `group ${PREFIX}${group} has members; stop them first`)
}
