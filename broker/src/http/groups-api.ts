/** Groups of consumers: how far they are behind, and where they go on reading. */
import type { GroupState } from '@robust/console'
import type { admin } from '@robust/proto'
import type { FastifyInstance } from 'fastify'
import { qualified, tenantOfName } from '../core/tenants.ts'
import { type Asked, described, paged, pageOf, shown } from './described.ts'
import { actorOf, visitorOf } from './gate.ts'
import type { ConsolePort, GroupPort } from './ports.ts'
import { ProblemError } from './problem.ts'
import { namedBy } from './schemas.ts'

const tag = 'groups'
const params = namedBy('name', 'The group, percent-encoded')

interface Seeking {
  readonly Params: { readonly name: string }
  readonly Body: {
    readonly to: 'earliest' | 'latest' | 'time'
    readonly timeMs?: number
    readonly topic?: string
    readonly isPreview: boolean
  }
}

export function registerGroups(app: FastifyInstance, { groups, record }: ConsolePort): void {
  app.get<Asked>(
    '/groups',
    described({ tag, summary: 'Groups of consumers', answer: 'GroupPage', more: paged }),
    ({ query }) => shown(groups.list(pageOf(query))),
  )
  app.get<Asked>(
    '/groups/:name',
    described({
      tag,
      summary: 'A group, its members, and what it has read',
      answer: 'Group',
      more: { params },
    }),
    async ({ params: { name = '' } }) => groupState(await existing(groups, name)),
  )
  const body = {
    type: 'object',
    required: ['to'],
    additionalProperties: false,
    properties: {
      to: { type: 'string', enum: ['earliest', 'latest', 'time'] },
      timeMs: {
        type: 'integer',
        minimum: 0,
        maximum: Number.MAX_SAFE_INTEGER,
        description: 'With time: records of then or later',
      },
      topic: { type: 'string', description: 'Absent: all that it reads' },
      isPreview: { type: 'boolean', default: true, description: 'Nothing is changed' },
    },
  } as const
  app.post<Seeking>(
    '/groups/:name/offsets',
    described({
      tag,
      summary: 'Changes where a group without members goes on reading, or tells what would change',
      answer: 'Offsets',
      more: { params, body },
    }),
    async (request) => {
      const { name } = request.params
      const { isPreview, ...where } = request.body
      if ((where.to === 'time') !== (where.timeMs !== undefined))
        throw new ProblemError('bad-request', 'timeMs and "to": "time" go together')
      const items = await soughtOffsets(groups, await existing(groups, name), where)
      if (!isPreview) {
        await groups.seek(
          name,
          items.map(({ topic, partition, offset }) => ({ topic, partition, offset })),
          actorOf(request),
        )
        record(name, `${visitorOf(request).user} moved group ${name} to ${where.to}`)
      }
      return { items }
    },
  )
}

async function existing(groups: GroupPort, name: string): Promise<admin.Group> {
  const group = await groups.describe(name)
  if (group === undefined) throw new ProblemError('not-found', `there is no group ${name}`)
  return group
}

function soughtOffsets(
  groups: GroupPort,
  { name, offsets }: admin.Group,
  { to, timeMs = 0, topic: only }: Omit<Seeking['Body'], 'isPreview'>,
) {
  const meant = offsets.filter(({ topic }) => only === undefined || topic === only)
  return Promise.all(
    meant.map(async ({ topic, partition, startOffset, endOffset, offset: before }) => {
      const asked = { topic: qualified(tenantOfName(name), topic), partition, timeMs }
      const found = to === 'time' ? await groups.findOffset(asked) : undefined
      const offset = to === 'earliest' ? startOffset : (found ?? endOffset)
      return { topic, partition, before: before ?? null, offset }
    }),
  )
}

function groupState(group: admin.Group): GroupState {
  const { name, type, state, members, offsets, lags } = group
  return {
    lags,
    name,
    type,
    state,
    members: members.length,
    consumers: members.map(({ memberId, clientId, clientHost: host, partitions }) => {
      return { memberId, clientId, host, partitions }
    }),
    offsets: offsets.map(({ offset, ...rest }) => ({ ...rest, offset: offset ?? null })),
  }
}
