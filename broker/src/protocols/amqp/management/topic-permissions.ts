/** `/api/topic-permissions`: rights over the routing keys of topic exchanges. */
import { namePattern } from '../../../security/name-pattern.ts'
import { TOPIC_PERMISSION, type TopicPermission } from '../../../security/topic-permissions.ts'
import { badRequest, type Call, CREATED, DONE, notFound, type Route } from './call.ts'
import type { JsonObject } from './json-values.ts'
import { listed } from './lists.ts'
import type { Entry, EntryChange, Metadata } from './ports.ts'
import { virtualHostOf } from './virtual-hosts.ts'

function exchangesOf(entry: Entry | undefined): TopicPermission {
  return (entry?.value['exchanges'] ?? {}) as TopicPermission
}

/** One for each exchange. */
export function describeTopicPermissions(entry: Entry): readonly JsonObject[] {
  const { tenant, name: user } = entry
  return Object.entries(exchangesOf(entry)).map(([exchange, { write, read }]) => ({
    user,
    vhost: virtualHostOf(tenant),
    exchange,
    write,
    read,
  }))
}

/** With those that the user has already. Throws HttpError. */
export function topicPermissionChange(
  metadata: Pick<Metadata, 'get'>,
  { tenant, user }: { readonly tenant: string; readonly user: string },
  all: readonly JsonObject[],
): EntryChange {
  const exchanges = new Map(
    Object.entries(exchangesOf(metadata.get(TOPIC_PERMISSION, tenant, user))),
  )
  for (const given of all) {
    const [write = '', read = ''] = ['write', 'read'].map((right) => {
      const pattern = given[right]
      if (typeof pattern === 'string' && namePattern(pattern) !== undefined) return pattern
      throw badRequest(`${right} is no regular expression of RE2: ${JSON.stringify(pattern)}`)
    })
    const { exchange } = given
    if (typeof exchange !== 'string') throw badRequest('exchange is no text')
    exchanges.set(exchange, { write, read })
  }
  return {
    kind: TOPIC_PERMISSION,
    tenant,
    name: user,
    value: { exchanges: Object.fromEntries(exchanges) },
  }
}

function entriesIn(call: Call): readonly Entry[] {
  const tenant = call.has('vhost') ? call.tenant() : undefined
  const user = call.has('name') ? call.param('name') : undefined
  return call.services.metadata
    .list(TOPIC_PERMISSION)
    .filter((one) => tenant === undefined || one.tenant === tenant)
    .filter((one) => user === undefined || one.name === user)
}

function entryAt(call: Call): Entry {
  const known = call.services.metadata.get(TOPIC_PERMISSION, call.tenant(), call.param('user'))
  if (known === undefined) throw notFound()
  return known
}

async function put(call: Call): Promise<unknown> {
  const { metadata, amqp } = call.services
  const user = call.param('user')
  const tenant = amqp.tenantOf(call.param('vhost'), call.caller.access)
  if (tenant === undefined || metadata.get('user', '', user) === undefined) {
    throw badRequest('vhost_or_user_not_found')
  }
  const isNew = metadata.get(TOPIC_PERMISSION, tenant, user) === undefined
  await metadata.edit(() => topicPermissionChange(metadata, { tenant, user }, [call.body]))
  return isNew ? CREATED : DONE
}

async function remove(call: Call): Promise<unknown> {
  const { tenant, name } = entryAt(call)
  await call.services.metadata.change([{ kind: TOPIC_PERMISSION, tenant, name, value: undefined }])
  return DONE
}

async function removeOne(call: Call): Promise<unknown> {
  await call.services.metadata.edit(() => {
    const { tenant, name } = entryAt(call)
    const { [call.param('exchange')]: _, ...exchanges } = exchangesOf(entryAt(call))
    const value = Object.keys(exchanges).length === 0 ? undefined : { exchanges }
    return { kind: TOPIC_PERMISSION, tenant, name, value }
  })
  return DONE
}

const list = (call: Call): unknown =>
  listed(call, entriesIn(call).flatMap(describeTopicPermissions))
const ONE = '/topic-permissions/:vhost/:user'

export const TOPIC_PERMISSION_ROUTES: readonly Route[] = [
  ...[
    '/topic-permissions',
    '/users/:name/topic-permissions',
    '/vhosts/:vhost/topic-permissions',
  ].map((path): Route => ({ method: 'GET', path, needs: 'administrator', run: list })),
  {
    method: 'GET',
    path: ONE,
    needs: 'administrator',
    run: (call) => describeTopicPermissions(entryAt(call)),
  },
  { method: 'PUT', path: ONE, needs: 'administrator', run: put },
  { method: 'DELETE', path: ONE, needs: 'administrator', run: remove },
  { method: 'DELETE', path: `${ONE}/:exchange`, needs: 'administrator', run: removeOne },
]
