/** `/api/parameters`: shovels and the upstreams of federation. `/api/shovels` and `/api/federation-links` tell how they are. */

import { UPSTREAM, UPSTREAM_SET } from '../policies.ts'
import { ShovelError, shovelId, shovelOf, shownUri, uriOf } from '../shovel/definition.ts'
import { federationLinks, linkOf, membersOf, type Parameter } from '../shovel/federation.ts'
import { SHOVEL, type ShovelStatus } from '../shovel/shovel.ts'
import { badRequest, type Call, CREATED, DONE, notFound, type Route } from './call.ts'
import { isObject, type JsonObject } from './json-values.ts'
import { listed } from './lists.ts'
import type { Entry, EntryChange } from './ports.ts'
import { tenantsIn, virtualHostOf } from './virtual-hosts.ts'

/** Each component is a kind of resource. Its check throws ShovelError. */
const COMPONENTS = new Map<string, (parameter: Parameter) => unknown>([
  [
    SHOVEL,
    ({ definition, ...at }) => {
      if (!isObject(definition)) throw new ShovelError('value should be an object')
      return shovelOf(at, definition)
    },
  ],
  [UPSTREAM, (upstream) => [linkOf(upstream, 'exchange', 'any'), linkOf(upstream, 'queue', 'any')]],
  [UPSTREAM_SET, ({ definition }) => membersOf(definition)],
])

/** The parameters of the virtual host that the path names, or of all that the caller sees. */
function entriesOf(call: Call, component: string): readonly Entry[] {
  const tenants = tenantsIn(call)
  return call.services.metadata.list(component).filter(({ tenant }) => tenants.includes(tenant))
}

function withoutPasswords(definition: unknown): unknown {
  if (!isObject(definition)) return definition
  const shown = (uri: unknown): unknown =>
    Array.isArray(uri) ? uri.map(shown) : shownUri(String(uri))
  return Object.fromEntries(
    Object.entries(definition).map(([key, one]) => [key, key.endsWith('uri') ? shown(one) : one]),
  )
}

/** The parameters that the path names, as they are listed and exported. */
export function describeParameters(call: Call): readonly JsonObject[] {
  const isAdministrator = call.caller.access === undefined
  return [...COMPONENTS.keys()]
    .filter((component) => !call.has('component') || component === call.param('component'))
    .flatMap((component) =>
      entriesOf(call, component).map(({ tenant, name, value }) => ({
        // Only administrators set parameters, and their passwords may open other virtual hosts.
        value: isAdministrator ? value['definition'] : withoutPasswords(value['definition']),
        vhost: virtualHostOf(tenant),
        component,
        name,
      })),
    )
}

function parameterAt(call: Call): JsonObject {
  const known = describeParameters(call).find(({ name }) => name === call.param('name'))
  if (known === undefined) throw notFound()
  return known
}

/** Throws HttpError. */
export function parameterChange(at: Omit<EntryChange, 'value'>, definition: unknown): EntryChange {
  try {
    const check = COMPONENTS.get(at.kind)
    if (check === undefined) throw new ShovelError(`component ${at.kind} not found`)
    check({ ...at, version: 0, definition })
  } catch (error) {
    if (!(error instanceof ShovelError)) throw error
    throw badRequest(`Validation failed\n\n${error.message}\n`)
  }
  return { ...at, value: { definition } }
}

function keyOf(call: Call): Omit<EntryChange, 'value'> {
  return { kind: call.param('component'), tenant: call.tenant(), name: call.param('name') }
}

async function put(call: Call): Promise<unknown> {
  const { metadata } = call.services
  const change = parameterChange(keyOf(call), call.required('value'))
  const isNew = metadata.get(change.kind, change.tenant, change.name) === undefined
  await metadata.change([change])
  return isNew ? CREATED : DONE
}

async function remove(call: Call): Promise<unknown> {
  parameterAt(call)
  await call.services.metadata.change([{ ...keyOf(call), value: undefined }])
  return DONE
}

const STATES: Readonly<Record<ShovelStatus['state'], string>> = {
  connecting: 'starting',
  connected: 'running',
  waiting: 'terminated',
  stopped: 'terminated',
}

/** Asks every broker, and resolves with a look-up by the name of a shovel's definition. */
async function statesOf({ services }: Call) {
  const running = (await services.cluster.clients()).filter(({ entrance }) => entrance === SHOVEL)
  return (name: string) => {
    const client = running.find(({ clientId }) => clientId === `${SHOVEL} ${name}`)
    const status: Partial<ShovelStatus> = JSON.parse(client?.details ?? '{}')
    const { state = 'connecting', lastError = '', moved = 0, looped = 0, sinceMs = 0 } = status
    return {
      node: client?.node ?? '',
      state: STATES[state],
      timestamp: new Date(sinceMs).toISOString().slice(0, 19).replace('T', ' '),
      ...(lastError !== '' && { reason: lastError }),
      forwarded: moved,
      looped,
    }
  }
}

async function statuses(call: Call): Promise<unknown> {
  const stateOf = await statesOf(call)
  const described = entriesOf(call, SHOVEL).map(({ tenant, name, value }) => {
    const shown = Object.entries(withoutPasswords(value['definition']) as JsonObject).map(
      ([key, one]) => [key.replaceAll('-', '_'), key.endsWith('-uri') ? String(one) : one],
    )
    return {
      ...Object.fromEntries(shown),
      name,
      vhost: virtualHostOf(tenant),
      type: 'dynamic',
      ...stateOf(shovelId(tenant, name)),
    }
  })
  return listed(call, described)
}

async function links(call: Call): Promise<unknown> {
  const { amqp, policies } = call.services
  const stateOf = await statesOf(call)
  const parameters = (component: string) =>
    entriesOf(call, component).map(({ tenant, name, value }) => ({
      tenant,
      name,
      version: 0,
      definition: value['definition'],
    }))
  const described = federationLinks({ ...amqp, policies, parameters }).map((link) => {
    const { tenant, kind, name, upstream } = link.federated
    const { state, reason, ...rest } = stateOf(link.name)
    return {
      vhost: virtualHostOf(tenant),
      upstream,
      uri: uriOf(link.source),
      type: kind,
      [kind]: name,
      [`upstream_${kind}`]: link.source[kind],
      ...(state === STATES.waiting ? { status: 'error', error: reason } : { status: state }),
      ...rest,
    }
  })
  return listed(call, described)
}

const ONE = '/parameters/:component/:vhost/:name'
const list = (call: Call): unknown => listed(call, describeParameters(call))

export const PARAMETER_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/parameters', needs: 'policymaker', run: list },
  { method: 'GET', path: '/parameters/:component', needs: 'policymaker', run: list },
  { method: 'GET', path: '/parameters/:component/:vhost', needs: 'policymaker', run: list },
  { method: 'GET', path: ONE, needs: 'policymaker', run: parameterAt },
  { method: 'PUT', path: ONE, needs: 'administrator', run: put },
  { method: 'DELETE', path: ONE, needs: 'administrator', run: remove },
  { method: 'GET', path: '/shovels', needs: 'monitoring', run: statuses },
  { method: 'GET', path: '/shovels/:vhost', needs: 'monitoring', run: statuses },
  { method: 'GET', path: '/federation-links', needs: 'monitoring', run: links },
  { method: 'GET', path: '/federation-links/:vhost', needs: 'monitoring', run: links },
  {
    method: 'GET',
    path: '/global-parameters',
    needs: 'policymaker',
    run: ({ services }) => [{ name: 'internal_cluster_id', value: services.cluster.name }],
  },
  {
    method: 'PUT',
    path: '/global-parameters/:name',
    needs: 'administrator',
    run: (call) => {
      throw badRequest(`there is no global parameter ${call.param('name')}`)
    },
  },
]
