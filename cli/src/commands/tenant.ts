/** `robust tenant`: tenants, their limits and their exports. The Placement Center checks limits and filters. */
import { addressesOf, type TargetOptions, who } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { DEFAULT_TENANT } from '../operator.ts'
import { tableFor } from '../output.ts'
import {
  changeResources,
  listResources,
  type ResourceChange,
  type StoredResource,
} from '../resources-client.ts'

type Verb = (context: Context, args: readonly string[], options: TargetOptions) => Promise<number>
type Plan = (
  addresses: readonly string[],
  args: readonly string[],
) => Promise<{ readonly change: ResourceChange; readonly text: string }>

/** A tenant's name is also an account in the URLs of SQS, where twelve zeros mean `default`, and a namespace of RocketMQ. */
const NAME = /^(?!0{12}$)[\w-]{1,64}$/

async function tenantsAt(addresses: readonly string[]): Promise<readonly StoredResource[]> {
  const stored = await listResources(addresses, 'tenant')
  if (stored.some(({ name }) => name === DEFAULT_TENANT)) return stored
  return [{ tenant: '', name: DEFAULT_TENANT, version: 0, value: {} }, ...stored]
}

/** Throws NO_SUCH_TENANT, also for one that is being deleted. */
export async function existingTenant(
  addresses: readonly string[],
  name: string,
): Promise<StoredResource> {
  const found = (await tenantsAt(addresses)).find((each) => each.name === name)
  if (found !== undefined && found.value['isDeleted'] !== true) return found
  const message = `there is no tenant ${name}`
  throw new CliError('NO_SUCH_TENANT', {
    message,
    hint: 'robust tenant list',
    exit: exitCodes.notFound,
  })
}

/** The change, if any, that lets a tenant have users: a virtual host made by RabbitMQ's tools needs it. */
export async function isolationOf(
  addresses: readonly string[],
  name: string,
): Promise<readonly ResourceChange[]> {
  if (name === DEFAULT_TENANT) return []
  const tenant = await existingTenant(addresses, name)
  checkName(name)
  return tenant.value['isIsolated'] === true ? [] : [edited(tenant, { isIsolated: true })]
}

function checkName(name: string): void {
  if (!NAME.test(name))
    throw usageError(
      `${JSON.stringify(name)} cannot be a tenant with users: use 1 to 64 letters, digits, - and _`,
    )
}

function edited({ name, version, value }: StoredResource, fields: object): ResourceChange {
  return { kind: 'tenant', name, value: { ...value, ...fields }, expectedVersion: version }
}

const create: Plan = async (addresses, [name = '']) => {
  checkName(name)
  if ((await tenantsAt(addresses)).some((each) => each.name === name)) {
    throw new CliError('TENANT_EXISTS', {
      message: `there is a tenant ${name} already`,
      exit: exitCodes.failed,
    })
  }
  return {
    change: { kind: 'tenant', name, value: { isIsolated: true }, expectedVersion: 0 },
    text: `tenant ${name} has no users yet: robust user create NAME --tenant ${name}`,
  }
}

const limit: Plan = async (addresses, [name = '', which = '', given = '']) => {
  if (!/^(\d+|none)$/.test(given)) throw usageError(`${given} is neither a whole number nor none`)
  const tenant = await existingTenant(addresses, name)
  const limits = { ...limitsOf(tenant), [which]: given === 'none' ? undefined : Number(given) }
  return { change: edited(tenant, { limits }), text: `${which} of ${name}: ${given}` }
}

function limitsOf({ value }: StoredResource): object {
  return value['limits'] ?? {}
}

const addExport: Plan = async (addresses, [tenant = '', name = '', filter = '', to = '']) => {
  if (tenant === to) throw usageError('an export leads to another tenant')
  for (const each of [tenant, to]) await existingTenant(addresses, each)
  return {
    change: { kind: 'tenant-export', tenant, name, value: { filter, to } },
    text: `what ${tenant} publishes to ${filter} is also published in ${to}`,
  }
}

const removeExport: Plan = async (addresses, [tenant = '', name = '']) => {
  const exports = await listResources(addresses, 'tenant-export')
  if (!exports.some((each) => each.tenant === tenant && each.name === name)) {
    const message = `${tenant} has no export ${name}`
    throw new CliError('NO_SUCH_EXPORT', {
      message,
      hint: 'robust tenant list',
      exit: exitCodes.notFound,
    })
  }
  return {
    change: { kind: 'tenant-export', tenant, name, value: undefined },
    text: `export ${name} has ended`,
  }
}

const remove: Plan = async (addresses, [name = '']) => ({
  change: edited(await existingTenant(addresses, name), { isDeleted: true }),
  text: `tenant ${name} is closed; it leaves robust tenant list once the brokers have emptied it`,
})

function changing(plan: Plan): Verb {
  return async (context, args, options) => {
    const addresses = addressesOf(context, options)
    const { change, text } = await plan(addresses, args)
    await changeResources(addresses, [change], who())
    if (context.format === 'json') context.output.json({ tenant: args[0], changed: true })
    else context.output.print(text)
    return exitCodes.ok
  }
}

const list: Verb = async (context, _args, options) => {
  const { output, format } = context
  const addresses = addressesOf(context, options)
  const users = await listResources(addresses, 'user')
  const exports = await listResources(addresses, 'tenant-export')
  const tenants = (await tenantsAt(addresses)).map((each) => ({
    tenant: each.name,
    deleting: each.value['isDeleted'] === true,
    users: users.filter(({ value }) => (value['tenant'] ?? DEFAULT_TENANT) === each.name).length,
    limits: limitsOf(each),
    exports: exports
      .filter(({ tenant }) => tenant === each.name)
      .map(({ name, value: { filter, to } }) => ({ name, filter, to })),
  }))
  if (format === 'json') output.json(tenants)
  else {
    const columns = ['TENANT', 'USERS', 'LIMITS', 'EXPORTS'].map((title) => ({ title }))
    const rows = tenants.map((each) => [
      each.deleting ? `${each.tenant} (being deleted)` : each.tenant,
      String(each.users),
      Object.entries(each.limits)
        .map((pair) => pair.join('='))
        .join(' ') || '-',
      each.exports.map(({ name, filter, to }) => `${name}: ${filter} to ${to}`).join(', ') || '-',
    ])
    output.print(tableFor({ output, format }, columns, rows))
  }
  return exitCodes.ok
}

export const TENANT_VERBS = {
  list,
  create: changing(create),
  limit: changing(limit),
  export: changing(addExport),
  unexport: changing(removeExport),
  delete: changing(remove),
}
