/** Groups of consumers, on the wire. */
import type { admin } from '@robust/proto'
import type { RecordAction } from '../core/ports/audit.ts'
import type {
  DescribedGroup,
  GroupAdministration,
  ListedGroup,
} from '../core/ports/group-administration.ts'
import { tenantOfName } from '../core/tenants.ts'
import type { TopicReader } from '../core/topics/topic-reader.ts'
import { answering } from './answering.ts'
import { listing, type Page, type ShardLists } from './pages.ts'

export interface GroupCallsOptions {
  readonly self: string
  readonly audit: RecordAction
  readonly topics: TopicReader
  readonly administration: ShardLists & {
    readonly lags: { of(group: string): admin.LagSample[] }
    listGroups(page: Page): Promise<readonly ListedGroup[]>
    /** Administration of each protocol that has groups. */
    groups(): readonly GroupAdministration[]
  }
}

type GroupCall = 'listGroups' | 'describeGroup' | 'seekGroup' | 'deleteGroup' | 'findOffset'

export function createGroupCalls({
  self: nodeId,
  audit,
  topics,
  administration,
}: GroupCallsOptions): Pick<admin.BrokerAdminServer, GroupCall> {
  const groupsFor = (name: string): GroupAdministration | undefined => {
    const all = administration.groups()
    return all.find((one) => one.claims?.(name)) ?? all.find((one) => one.claims === undefined)
  }
  return {
    listGroups: listing(administration, async (page) => ({
      nodeId,
      groups: [...(await administration.listGroups(page))],
    })),
    describeGroup: answering(async ({ name }: admin.NamedGroup) => {
      const found = await groupsFor(name)?.describe(name)
      if (found === undefined) return { coordinates: false }
      return found === null
        ? { coordinates: true }
        : {
            coordinates: true,
            group: { ...(await toWireGroup(topics, found)), lags: administration.lags.of(name) },
          }
    }),
    seekGroup: answering(async ({ name, offsets }: admin.SeekGroupRequest, _signal, actor) => {
      const existed = await groupsFor(name)?.seek(name, offsets)
      if (existed !== undefined)
        await audit(actor, 'seek', `group ${name} ${JSON.stringify(offsets)}`)
      return { coordinates: existed !== undefined, existed: existed === true }
    }),
    deleteGroup: answering(async ({ name }: admin.NamedGroup, _signal, actor) => {
      const existed = await groupsFor(name)?.delete(name)
      if (existed === true) await audit(actor, 'delete', `group ${name}`)
      return { coordinates: existed !== undefined, existed: existed === true }
    }),
    findOffset: answering(async ({ topic, partition, timeMs }: admin.FindOffsetRequest) => {
      const finder = administration.groups().find((one) => one.offsetForTime !== undefined)
      const offset = await finder?.offsetForTime?.({ topic, partition }, timeMs)
      return { owns: offset !== undefined, ...(typeof offset === 'number' && { offset }) }
    }),
  }
}

/** With the ends of every partition that is read or committed, as storage has them. */
export async function toWireGroup(
  topics: Pick<TopicReader, 'describe'>,
  group: DescribedGroup,
): Promise<Omit<admin.Group, 'lags'>> {
  const { members, offsets: committed } = group
  const read = members.flatMap(({ partitions }) => partitions)
  const names = [...new Set([...read, ...committed].map(({ topic }) => topic))].sort()
  const offsets: admin.GroupOffset[] = []
  for (const topic of names) {
    const ends = await topics.describe(tenantOfName(group.name), topic).catch(() => [])
    const assigned = read.filter((one) => one.topic === topic).flatMap((one) => one.partitions)
    for (const { partition, startOffset, endOffset } of ends) {
      const one = committed.find((each) => each.topic === topic && each.partition === partition)
      if (one === undefined && !assigned.includes(partition)) continue
      // Clients commit any number. A negative one is no offset, and the answer has room for 53 bits.
      const at = one && one.offset >= 0 && { offset: Math.min(one.offset, Number.MAX_SAFE_INTEGER) }
      const { committedAtMs = 0, done = 0 } = one ?? {}
      offsets.push({ topic, partition, startOffset, endOffset, committedAtMs, done, ...at })
    }
  }
  return {
    ...group,
    offsets,
    members: members.map((member) => ({
      ...member,
      partitions: member.partitions.map(({ topic, partitions }) => ({
        topic,
        partitions: [...partitions],
      })),
    })),
  }
}
