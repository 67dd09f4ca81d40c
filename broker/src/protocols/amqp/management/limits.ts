/** `/api/vhost-limits`: the limits of tenants. They hold for every protocol; the Placement Center checks names and values. */
import { TENANT } from '../../../core/tenant-directory.ts'
import { type Call, DONE, type Route, textOf } from './call.ts'
import { isObject, type JsonObject } from './json-values.ts'
import { tenantsIn, virtualHostOf } from './virtual-hosts.ts'

/** The component of such parameters in definitions. */
export const LIMITS = 'vhost-limits'

function limitsOf({ services }: Call, tenant: string): JsonObject {
  const limits = services.metadata.get(TENANT, '', tenant)?.value['limits']
  return isObject(limits) ? limits : {}
}

/** Lists `{vhost, value}` for each virtual host of the call that has limits. */
export function describeLimits(call: Call): readonly JsonObject[] {
  return tenantsIn(call)
    .map((tenant) => ({ vhost: virtualHostOf(tenant), value: limitsOf(call, tenant) }))
    .filter(({ value }) => Object.keys(value).length > 0)
}

/** Changes the named limits only. A negative number lifts a limit, as in RabbitMQ. Rejects with BrokerError. */
export async function changeLimits(call: Call, tenant: string, changes: JsonObject): Promise<void> {
  const { metadata } = call.services
  await metadata.edit(() => {
    const all = Object.entries({ ...limitsOf(call, tenant), ...changes })
    const limits = Object.fromEntries(all.filter(([, most]) => !(Number(textOf(most)) < 0)))
    const value = { ...metadata.get(TENANT, '', tenant)?.value, limits }
    return { kind: TENANT, tenant: '', name: tenant, value }
  })
}

async function change(call: Call, most: unknown): Promise<unknown> {
  await changeLimits(call, call.tenant(), { [call.param('name')]: most })
  return DONE
}

const ONE = '/vhost-limits/:vhost/:name'

export const LIMIT_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/vhost-limits', needs: 'management', run: describeLimits },
  { method: 'GET', path: '/vhost-limits/:vhost', needs: 'management', run: describeLimits },
  {
    method: 'PUT',
    path: ONE,
    needs: 'administrator',
    run: (call) => change(call, call.required('value')),
  },
  { method: 'DELETE', path: ONE, needs: 'administrator', run: (call) => change(call, -1) },
]
