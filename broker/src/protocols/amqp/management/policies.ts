/** `/api/policies` and `/api/operator-policies`. */
import { namePattern } from '../../../security/name-pattern.ts'
import { APPLY_TO, refusalOfDefinition } from '../policies.ts'
import { badRequest, type Call, CREATED, DONE, notFound, type Route, textOf } from './call.ts'
import { isObject, type JsonObject } from './json-values.ts'
import { listed } from './lists.ts'
import type { Entry, EntryChange } from './ports.ts'
import { tenantsIn, virtualHostOf } from './virtual-hosts.ts'

export type PolicyKind = 'queue-policy' | 'operator-policy'

export function describePolicy({ tenant, name, value }: Entry): JsonObject {
  const { pattern, applyTo, definition, priority } = value
  const vhost = virtualHostOf(tenant)
  return { vhost, name, pattern, 'apply-to': applyTo, definition, priority }
}

function invalid(reason: string): Error {
  return badRequest(`Validation failed\n\n${reason}\n`)
}

/** Throws HttpError, and AmqpError for settings that queues refuse. */
export function policyChange(
  at: { readonly kind: PolicyKind; readonly tenant: string; readonly name: string },
  given: JsonObject,
): EntryChange {
  const { pattern, definition, priority = 0, 'apply-to': applyTo = 'all' } = given
  for (const name of ['pattern', 'definition']) {
    if (given[name] === undefined) throw badRequest(`[{key_missing,${name}}]`)
  }
  if (typeof pattern !== 'string' || namePattern(pattern) === undefined) {
    throw invalid(`pattern should be regular expression but is invalid: ${JSON.stringify(pattern)}`)
  }
  if (!APPLY_TO.some((each) => each === applyTo)) {
    throw invalid(
      `apply-to '${textOf(applyTo)}' unrecognised; should be one of: ${APPLY_TO.join(', ')}`,
    )
  }
  if (!isObject(definition)) throw invalid('definition is no object')
  const refusal = refusalOfDefinition(definition, at.kind === 'operator-policy')
  if (refusal !== undefined) throw invalid(refusal)
  // `rabbitmqadmin` sends a text.
  if (!/^-?\d+$/.test(textOf(priority))) throw invalid('priority is no whole number')
  return { ...at, value: { pattern, applyTo, priority: Number(priority), definition } }
}

function policyAt(call: Call, kind: PolicyKind): Entry {
  const known = call.services.metadata.get(kind, call.tenant(), call.param('name'))
  if (known === undefined) throw notFound()
  return known
}

async function put(call: Call, kind: PolicyKind): Promise<boolean> {
  const { metadata } = call.services
  const at = { kind, tenant: call.tenant(), name: call.param('name') }
  const isNew = metadata.get(kind, at.tenant, at.name) === undefined
  await metadata.change([policyChange(at, call.body)])
  return isNew
}

function routesOf(path: string, kind: PolicyKind, needs: Route['needs']): readonly Route[] {
  const list = (call: Call) => {
    const tenants = tenantsIn(call)
    const seen = call.services.metadata.list(kind).filter(({ tenant }) => tenants.includes(tenant))
    return listed(call, seen.map(describePolicy))
  }
  const one = `${path}/:vhost/:name`
  return [
    { method: 'GET', path, needs: 'management', run: list },
    { method: 'GET', path: `${path}/:vhost`, needs: 'management', run: list },
    {
      method: 'GET',
      path: one,
      needs: 'management',
      run: (call) => describePolicy(policyAt(call, kind)),
    },
    {
      method: 'PUT',
      path: one,
      needs,
      run: async (call) => ((await put(call, kind)) ? CREATED : DONE),
    },
    {
      method: 'DELETE',
      path: one,
      needs,
      run: async (call) => {
        const { tenant, name } = policyAt(call, kind)
        await call.services.metadata.change([{ kind, tenant, name, value: undefined }])
        return DONE
      },
    },
  ]
}

export const POLICY_ROUTES: readonly Route[] = [
  ...routesOf('/policies', 'queue-policy', 'policymaker'),
  ...routesOf('/operator-policies', 'operator-policy', 'administrator'),
]
