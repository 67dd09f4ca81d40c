/**
 * `/api/definitions`: everything but messages, as RabbitMQ exports and imports it. An import is checked as a whole before
 * anything is changed; queues and exchanges that exist must be as it describes them.
 */
import { TOPIC_PERMISSION } from '../../../security/topic-permissions.ts'
import { PRODUCT, VERSION } from '../handlers/connection.ts'
import { bind, describeBinding } from './bindings.ts'
import { badRequest, type Call, DONE, type Route, textOf } from './call.ts'
import { declareExchange, describeExchange } from './exchanges.ts'
import { checkDeclarations, type Declarations } from './import-check.ts'
import type { InnerClient } from './inner-client.ts'
import { isObject, type JsonObject, tableOf } from './json-values.ts'
import { changeLimits, describeLimits, LIMITS } from './limits.ts'
import { describeParameters, parameterChange } from './parameters.ts'
import { describePolicy, policyChange } from './policies.ts'
import type { EntryChange } from './ports.ts'
import { declareQueue, describeQueue } from './queues.ts'
import { describeTopicPermissions, topicPermissionChange } from './topic-permissions.ts'
import {
  describePermission,
  describeUser,
  guestIfFirst,
  permissionChange,
  userChange,
} from './users.ts'
import {
  DEFAULT_TENANT,
  describeTenant,
  tenantChange,
  tenantsIn,
  virtualHostOf,
} from './virtual-hosts.ts'

const OPERATOR_POLICY = 'operator_policy'
/** Parameters that describe the cluster that was exported: this one has its own. */
const FOREIGN_PARAMETERS = ['internal_cluster_id', 'cluster_name', 'cluster_tags']
const IN_VIRTUAL_HOSTS = [
  'exchanges',
  'queues',
  'bindings',
  'policies',
  'parameters',
  'permissions',
  'topic_permissions',
]
/** An import into one virtual host skips these, as RabbitMQ does: a tenant's file must not make an administrator. */
const OF_CLUSTER = ['vhosts', 'users', 'permissions', 'topic_permissions']
/** Declarations under way, each by a client of its own. */
const AT_ONCE = 20
/** The Placement Center takes 1,000. */
const CHANGES_AT_ONCE = 500

/** Objects of the tenants that the path names, or of all. */
function objectsIn(call: Call): JsonObject {
  const { amqp, metadata } = call.services
  const tenants = tenantsIn(call)
  // Exclusive queues go with their connection, so they are left out.
  const queues = tenants.flatMap((tenant) =>
    amqp.queues.list(tenant).filter(({ lifetime }) => lifetime?.exclusiveTo === undefined),
  )
  const exchanges = tenants.flatMap((tenant) => amqp.exchanges.list(tenant))
  const kept = new Set(queues.map(({ tenant, name }) => `${tenant}\0${name}`))
  const bindings = tenants.flatMap((tenant) =>
    amqp.exchanges
      .bindings(tenant)
      .filter(
        ({ destination: { kind, name } }) => kind === 'exchange' || kept.has(`${tenant}\0${name}`),
      )
      .map((binding) => describeBinding({ tenant, ...binding })),
  )
  const policies = (kind: string): JsonObject[] =>
    metadata
      .list(kind)
      .filter(({ tenant }) => tenants.includes(tenant))
      .map(describePolicy)
  return {
    parameters: [
      ...describeLimits(call).map((each) => ({ ...each, component: LIMITS, name: 'limits' })),
      ...policies('operator-policy').map(({ vhost, name, ...value }) => ({
        value,
        vhost,
        name,
        component: OPERATOR_POLICY,
      })),
      ...describeParameters(call),
    ],
    policies: policies('queue-policy'),
    queues: queues.map(describeQueue),
    exchanges: exchanges.filter(({ name }) => !name.startsWith('amq.')).map(describeExchange),
    bindings,
  }
}

const HEAD = {
  rabbit_version: VERSION,
  rabbitmq_version: VERSION,
  product_name: PRODUCT,
  product_version: VERSION,
}

function exported(call: Call): JsonObject {
  const { metadata, cluster } = call.services
  return {
    ...HEAD,
    rabbitmq_definition_format: 'cluster',
    original_cluster_name: cluster.name,
    explanation: `Definitions of cluster '${cluster.name}'`,
    users: metadata.list('user').map(describeUser),
    vhosts: tenantsIn(call).map((tenant) => describeTenant(call, tenant)),
    permissions: metadata.list('tenant-permission').map(describePermission),
    topic_permissions: metadata.list(TOPIC_PERMISSION).flatMap(describeTopicPermissions),
    global_parameters: [{ name: 'internal_cluster_id', value: cluster.name }],
    ...objectsIn(call),
  }
}

function exportedTenant(call: Call): JsonObject {
  const virtualHost = call.param('vhost')
  const withoutHost = Object.entries(objectsIn(call)).map(([name, list]) => [
    name,
    (list as readonly JsonObject[]).map(({ vhost: _, ...one }) => one),
  ])
  const { description, metadata } = describeTenant(call, call.tenant())
  return {
    ...HEAD,
    rabbitmq_definition_format: 'single_virtual_host',
    original_vhost_name: virtualHost,
    explanation: `Definitions of virtual host '${virtualHost}'`,
    description,
    metadata,
    ...Object.fromEntries(withoutHost),
  }
}

/** One of the lists. What is for one virtual host names none. Throws HttpError. */
function listIn(call: Call, name: string): readonly JsonObject[] {
  if (call.has('vhost') && OF_CLUSTER.includes(name)) return []
  const list = call.body[name] ?? []
  if (!Array.isArray(list) || !list.every(isObject)) throw badRequest(`${name} is no list`)
  return call.has('vhost') ? list.map((one) => ({ ...one, vhost: call.param('vhost') })) : list
}

function tenantNameOf({ vhost }: JsonObject): string {
  return vhost === '/' ? DEFAULT_TENANT : textOf(vhost)
}

/** Users, rights and policies. Throws HttpError for what there is not here. */
async function changesIn(call: Call): Promise<readonly EntryChange[]> {
  for (const { name } of listIn(call, 'global_parameters')) {
    if (FOREIGN_PARAMETERS.includes(textOf(name))) continue
    throw badRequest(`there is no global parameter ${name}`)
  }
  const parameters: EntryChange[] = []
  const operators = listIn(call, 'parameters').flatMap(({ component, value, ...at }) => {
    if (component === OPERATOR_POLICY && isObject(value)) return [{ ...value, ...at }]
    // They are set once their virtual hosts exist.
    if (component === LIMITS) return []
    parameters.push(
      parameterChange(
        { kind: textOf(component), tenant: tenantNameOf(at), name: textOf(at['name']) },
        value,
      ),
    )
    return []
  })
  const policies = (kind: 'queue-policy' | 'operator-policy', given: readonly JsonObject[]) =>
    given.map((one) =>
      policyChange({ kind, tenant: tenantNameOf(one), name: textOf(one['name']) }, one),
    )
  const users = listIn(call, 'users')
  const hasGuest = users.some(({ name }) => name === 'guest')
  return [
    ...(await Promise.all(users.map((user) => userChange(call, textOf(user['name']), user)))),
    ...(users.length === 0 || hasGuest ? [] : await guestIfFirst(call, '')),
    ...listIn(call, 'permissions').map((one) =>
      permissionChange(tenantNameOf(one), textOf(one['user']), one),
    ),
    ...topicPermissionsIn(call),
    ...parameters,
    ...policies('queue-policy', listIn(call, 'policies')),
    ...policies('operator-policy', operators),
  ]
}

/** One entry for each user and tenant. */
function topicPermissionsIn(call: Call): readonly EntryChange[] {
  const byUser = new Map<string, JsonObject[]>()
  for (const one of listIn(call, 'topic_permissions')) {
    const key = JSON.stringify([tenantNameOf(one), textOf(one['user'])])
    const all = byUser.get(key)
    if (all === undefined) byUser.set(key, [one])
    else all.push(one)
  }
  return Array.from(byUser, ([key, all]) => {
    const [tenant, user] = JSON.parse(key) as [string, string]
    return topicPermissionChange(call.services.metadata, { tenant, user }, all)
  })
}

async function imported(call: Call): Promise<void> {
  const tenants = listIn(call, 'vhosts').map(({ name, metadata, ...given }) =>
    tenantChange(call, textOf(name), { ...given, ...(isObject(metadata) && metadata) }),
  )
  const changes = [...tenants, ...(await changesIn(call))]
  const declarations = declarationsIn(call, tenants)
  for (const ofOneHost of declarations) checkDeclarations(call, ofOneHost)
  for (let at = 0; at < changes.length; at += CHANGES_AT_ONCE) {
    await call.services.metadata.change(changes.slice(at, at + CHANGES_AT_ONCE))
  }
  for (const { virtualHost, exchanges, queues, bindings } of declarations) {
    const each = async <T>(
      items: readonly T[],
      run: (client: InnerClient, item: T) => Promise<void>,
    ) => {
      for (let at = 0; at < items.length; at += AT_ONCE) {
        const some = items.slice(at, at + AT_ONCE)
        await Promise.all(
          some.map((item) => call.asClient((client) => run(client, item), virtualHost)),
        )
      }
    }
    await each(exchanges, declareExchange)
    await each(queues, declareQueue)
    await each(bindings, bind)
  }
  for (const { component, vhost, value } of listIn(call, 'parameters')) {
    // Limits that were taken back leave an empty list.
    if (component === LIMITS && isObject(value))
      await changeLimits(call, call.tenant(textOf(vhost)), value)
  }
}

/** `tenants`: those that the import makes or changes. Throws HttpError when a virtual host is unknown. */
function declarationsIn(
  call: Call,
  tenants: readonly ReturnType<typeof tenantChange>[],
): Declarations[] {
  const { amqp } = call.services
  const named = IN_VIRTUAL_HOSTS.flatMap((list) =>
    listIn(call, list).map(({ vhost }) => textOf(vhost)),
  )
  return Array.from(new Set(named), (virtualHost) => {
    const made = tenants.find(({ name }) => virtualHostOf(name) === virtualHost)
    const tenant = made?.name ?? amqp.tenantOf(virtualHost, call.caller.access)
    if (tenant === undefined) throw badRequest(`there is no virtual host '${virtualHost}'`)
    const own = (list: string) =>
      listIn(call, list).filter(({ vhost }) => textOf(vhost) === virtualHost)
    return {
      virtualHost,
      tenant,
      queueType: made === undefined ? amqp.queueTypeOf(tenant) : made.value.queueType,
      exchanges: own('exchanges').map(({ name, type, internal, ...given }) => ({
        exchange: textOf(name),
        type: textOf(type),
        internal: internal === true,
        ...flagsOf(given),
      })),
      queues: own('queues').map(({ name, ...given }) => ({
        name: textOf(name),
        ...flagsOf(given),
      })),
      bindings: own('bindings').map(({ source, destination, ...given }) => ({
        source: textOf(source),
        destination: {
          kind: given['destination_type'] === 'exchange' ? 'exchange' : 'queue',
          name: textOf(destination),
        },
        routingKey: textOf(given['routing_key'] ?? ''),
        arguments: isObject(given['arguments']) ? given['arguments'] : {},
      })),
    }
  })
}

function flagsOf({ durable, auto_delete: autoDelete, arguments: given }: JsonObject) {
  const table = tableOf(isObject(given) ? given : {})
  return { durable: durable === true, autoDelete: autoDelete === true, arguments: table }
}

async function post(call: Call): Promise<unknown> {
  if (call.has('vhost')) call.tenant()
  await imported(call)
  return DONE
}

export const DEFINITION_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/definitions', needs: 'administrator', run: exported },
  { method: 'POST', path: '/definitions', needs: 'administrator', run: post },
  { method: 'GET', path: '/definitions/:vhost', needs: 'administrator', run: exportedTenant },
  { method: 'POST', path: '/definitions/:vhost', needs: 'administrator', run: post },
]
