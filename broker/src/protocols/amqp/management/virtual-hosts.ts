/** `/api/vhosts`: virtual hosts, which are tenants of the metadata. */
import { badRequest, type Call, CREATED, DONE, HttpError, type Route, textOf } from './call.ts'
import type { JsonObject } from './json-values.ts'
import { listed } from './lists.ts'
import type { Entry } from './ports.ts'
import { totalsOf } from './queue-totals.ts'

const TENANT = 'tenant'
export const DEFAULT_TENANT = 'default'
const QUEUE_TYPES = ['classic', 'quorum', 'stream']
/** A virtual host with many queues goes on being deleted after the answer. */
const DELETION_MS = 20_000
const LOOK_MS = 50

export function virtualHostOf(tenant: string): string {
  return tenant === DEFAULT_TENANT ? '/' : tenant
}

/** Tenants that the caller may see, in the order of their virtual hosts. */
export function tenantsOf(call: Call): readonly string[] {
  const { metadata } = call.services
  const others = metadata.list(TENANT).filter(({ value }) => value['isDeleted'] !== true)
  const all = new Set([DEFAULT_TENANT, ...others.map(({ name }) => name)])
  return [...all]
    .filter((tenant) => call.sees(tenant))
    .sort((a, b) => (virtualHostOf(a) < virtualHostOf(b) ? -1 : 1))
}

/** The tenant that the path names, or all. Throws HttpError. */
export function tenantsIn(call: Call): readonly string[] {
  return call.has('vhost') ? [call.tenant()] : tenantsOf(call)
}

/** The form in which a virtual host is exported and listed. */
export function describeTenant(call: Call, tenant: string): JsonObject {
  const { value = {} }: Partial<Entry> = call.services.metadata.get(TENANT, '', tenant) ?? {}
  const usual = tenant === DEFAULT_TENANT ? 'Default virtual host' : ''
  const { description = usual, tags = [], queueType = 'classic' } = value
  const isolation = value['isIsolated'] === true && { isolated: true }
  const metadata = { description, tags, default_queue_type: queueType, ...isolation }
  return { name: virtualHostOf(tenant), description, tags, metadata }
}

function shownTenant(call: Call, tenant: string): JsonObject {
  const { metadata, ...known } = describeTenant(call, tenant)
  const nodes = call.services.cluster.nodes().map(({ node }) => [node, 'running'] as const)
  return {
    ...known,
    ...(metadata as JsonObject),
    metadata,
    protected_from_deletion: false,
    tracing: false,
    cluster_state: Object.fromEntries(nodes),
  }
}

async function withTotals(call: Call, item: JsonObject): Promise<JsonObject> {
  const tenant = call.tenant(String(item['name']))
  return { ...item, ...(await totalsOf(call.services.amqp, tenant)) }
}

/** Tags come as a list, or as a text with commas. */
export function tagsIn(value: unknown): readonly string[] {
  const tags = Array.isArray(value) ? value.map(textOf) : textOf(value ?? '').split(',')
  return tags.map((tag) => tag.trim()).filter((tag) => tag !== '')
}

export interface TenantSettings {
  readonly description?: unknown
  readonly tags?: unknown
  readonly default_queue_type?: unknown
  readonly protected_from_deletion?: unknown
  /** Our own: the tenant can have users. It is never taken back. */
  readonly isolated?: unknown
}

/** False: it was there, and is as it is told now. Throws HttpError. */
async function putTenant(call: Call, virtualHost: string, given: TenantSettings): Promise<boolean> {
  const { metadata } = call.services
  const change = tenantChange(call, virtualHost, given)
  const isNew =
    change.name !== DEFAULT_TENANT && metadata.get(TENANT, '', change.name) === undefined
  await metadata.edit(() => tenantChange(call, virtualHost, given))
  return isNew
}

/** Throws HttpError. */
export function tenantChange(
  { services }: Call,
  virtualHost: string,
  { description, tags, default_queue_type: queueType, isolated, ...more }: TenantSettings,
) {
  if (more.protected_from_deletion === true)
    throw badRequest(`protected_from_deletion of vhost '${virtualHost}' is not supported`)
  if (virtualHost === DEFAULT_TENANT) {
    throw badRequest(`no virtual host can be called '${DEFAULT_TENANT}': '/' is the tenant of it`)
  }
  if (typeof queueType === 'string' && !QUEUE_TYPES.includes(queueType)) {
    throw badRequest(`Unsupported default queue type '${queueType}'`)
  }
  const name = virtualHost === '/' ? DEFAULT_TENANT : virtualHost
  const known = services.metadata.get(TENANT, '', name)
  if (known?.value['isDeleted'] === true) {
    throw new HttpError(409, 'conflict', `vhost '${virtualHost}' is being deleted`)
  }
  const { queueType: _, ...kept } = known?.value ?? {}
  const value = {
    ...kept,
    ...(isolated === true && { isIsolated: true }),
    description: typeof description === 'string' ? description : '',
    tags: tagsIn(tags),
    ...(typeof queueType === 'string' && { queueType }),
  }
  return { kind: TENANT, tenant: '', name, value }
}

async function deleteTenant(call: Call): Promise<void> {
  const { metadata, amqp } = call.services
  const name = call.tenant(call.param('name'))
  if (name === DEFAULT_TENANT) throw badRequest("the virtual host '/' is always there")
  const value = { isDeleted: true }
  await metadata.change([{ kind: TENANT, tenant: '', name, value }])
  const untilMs = amqp.clock.nowMs() + DELETION_MS
  while (metadata.get(TENANT, '', name) !== undefined && amqp.clock.nowMs() < untilMs) {
    await new Promise<void>((resolve) => amqp.clock.after(LOOK_MS, resolve))
  }
}

export const VIRTUAL_HOST_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/vhosts',
    needs: 'management',
    run: (call) =>
      listed(
        call,
        tenantsOf(call).map((tenant) => shownTenant(call, tenant)),
        (item) => withTotals(call, item),
      ),
  },
  {
    method: 'GET',
    path: '/vhosts/:name',
    needs: 'management',
    run: (call) => withTotals(call, shownTenant(call, call.tenant(call.param('name')))),
  },
  {
    method: 'PUT',
    path: '/vhosts/:name',
    needs: 'administrator',
    run: async (call) => {
      if (call.flag('tracing')) throw badRequest('tracing is not supported')
      return (await putTenant(call, call.param('name'), call.body)) ? CREATED : DONE
    },
  },
  {
    method: 'DELETE',
    path: '/vhosts/:name',
    needs: 'administrator',
    run: async (call) => {
      await deleteTenant(call)
      return DONE
    },
  },
]
