/** `robust acl`: what users may do. A rule is named by what it says, so the same one is there once. */

import { isIP } from 'node:net'
import {
  PERMISSION_ACTIONS,
  PERMISSION_SUBJECTS,
  type Permission,
  type PermissionAction,
  type PermissionSubject,
  permissionName,
} from '@robust/proto'
import { addressesOf, type TargetOptions, who } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { DEFAULT_TENANT } from '../operator.ts'
import { tableFor } from '../output.ts'
import { changeResources, listResources } from '../resources-client.ts'
import { existingTenant } from './tenant.ts'
import { existing, tenantOfUser } from './user.ts'

export interface AclOptions extends TargetOptions {
  /** QoS levels among 0, 1 and 2, by commas. */
  readonly qos?: string
  readonly retain?: 'true' | 'false'
  readonly on?: string
  readonly prefix?: boolean
  readonly host?: string
  readonly clientId?: string
}

export interface AskedRule extends Omit<Permission, 'action'> {
  readonly action: string
}

export async function aclAdd(
  context: Context,
  asked: AskedRule,
  options: AclOptions,
): Promise<number> {
  const { output, format } = context
  const action = oneOf(PERMISSION_ACTIONS, asked.action)
  const rule: Permission = { ...asked, action, ...subjectOf(options), ...mannerOf(options) }
  if (rule.on === undefined && rule.prefix === undefined) checkPattern(rule.pattern)
  const name = permissionName(rule)
  const tenant = await tenantOfRule(addressesOf(context, options), rule.user, options.tenant)
  const change = { kind: 'permission', tenant, name, value: rule } as const
  await changeResources(addressesOf(context, options), [change], who())
  const { user } = rule
  if (format === 'json') output.json({ id: name, ...rule })
  else output.print(`${name}  ${ruleText(rule)}`)
  if (format !== 'json') output.print(await inForce(addressesOf(context, options), user, tenant))
  return exitCodes.ok
}

/** A rule is stored in the tenant of its user; rules of `default` have none. */
async function tenantOfRule(
  addresses: readonly string[],
  user: string,
  asked: string | undefined,
): Promise<string> {
  const known = (await listResources(addresses, 'user')).find(({ name }) => name === user)
  const tenant = known === undefined ? (asked ?? DEFAULT_TENANT) : tenantOfUser(known)
  if (asked !== undefined && asked !== tenant)
    throw usageError(`${user} belongs to the tenant ${tenant}`)
  return tenant === DEFAULT_TENANT ? '' : (await existingTenant(addresses, tenant)).name
}

/** Exits with 1 if the answer is no. */
export async function aclTest(
  context: Context,
  asked: { readonly user: string; readonly action: string; readonly name: string },
  options: AclOptions,
): Promise<number> {
  const { output, format } = context
  const action = oneOf(
    PERMISSION_ACTIONS.filter((each) => each !== 'all'),
    asked.action,
  )
  const { on = 'address', host: address = '127.0.0.1' } = subjectOf(options)
  const { qos: [qos = 0] = [], retain = false } = mannerOf(options)
  const addresses = addressesOf(context, options)
  await existing(addresses, asked.user)
  const kinds = ['user', 'tenant', 'permission', 'tenant-permission'] as const
  const lists = kinds.map(async (kind) =>
    (await listResources(addresses, kind)).map((each) => ({
      ...each,
      kind,
      created: 0,
      value: JSON.stringify(each.value),
    })),
  )
  const stored = (await Promise.all(lists)).flat()
  const { explainAccess } = await import('@robust/broker')
  const { clientId = '' } = options
  const question = { ...asked, action, on, address, clientId, qos, retain }
  const { allowed, reason, rule: id } = explainAccess(stored, question)
  const found = stored.find(({ kind, name }) => kind === 'permission' && name === id)
  const rule: Permission | undefined = found && JSON.parse(found.value)
  if (format === 'json') output.json({ allowed, reason, rule: rule ? { id, ...rule } : null })
  else {
    output.print(`${allowed ? 'allowed' : 'denied'}: ${reason}`)
    if (rule !== undefined) output.print(`${id}  ${ruleText(rule)}`)
  }
  return allowed ? exitCodes.ok : exitCodes.failed
}

function ruleText(rule: Permission): string {
  return `${rule.user} ${rule.allow ? 'may' : 'may not'} ${verbOf(rule)} ${namedBy(rule)}${mannerText(rule)}`
}

/** Without `--tenant` every rule is meant. */
function isIn({ tenant }: { readonly tenant: string }, options: AclOptions): boolean {
  return options.tenant === undefined || options.tenant === (tenant || DEFAULT_TENANT)
}

/** Says whether a rule holds now: without users nobody is told from others. */
async function inForce(
  addresses: readonly string[],
  user: string,
  tenant: string,
): Promise<string> {
  const users = await listResources(addresses, 'user')
  const isForAll = user === '*' || user === 'anonymous'
  if (isForAll && users.length === 0) {
    return 'in force now; there are no users, so everybody may do what rules for * and anonymous allow, and nothing else'
  }
  const isKnown = isForAll || users.some(({ name }) => name === user)
  return isKnown
    ? 'in force now'
    : `in force when there is a user ${user} in the tenant ${tenant || DEFAULT_TENANT}: robust user create`
}

export async function aclList(
  context: Context,
  user: string | undefined,
  options: AclOptions,
): Promise<number> {
  const { output, format } = context
  const stored = await listResources(addressesOf(context, options), 'permission')
  const rules = stored
    .filter((rule) => isIn(rule, options))
    .map(({ tenant, name, value }) => ({
      id: name,
      ...(tenant !== '' && { tenant }),
      ...(value as unknown as Permission),
    }))
    .filter((rule) => user === undefined || rule.user === user)
  if (format === 'json') output.json(rules)
  else {
    const columns = ['RULE', 'USER', '', 'ACTION', 'PATTERN'].map((title) => ({ title }))
    const rows = rules.map(({ id, ...rule }) => [
      ...[
        id,
        rule.tenant === undefined ? rule.user : `${rule.user} (${rule.tenant})`,
        rule.allow ? 'allow' : 'deny',
        rule.action,
      ],
      `${namedBy(rule)}${mannerText(rule)}`,
    ])
    output.print(tableFor(context, columns, rows))
  }
  return exitCodes.ok
}

export async function aclDelete(
  context: Context,
  id: string,
  options: AclOptions,
): Promise<number> {
  const { output, format } = context
  const addresses = addressesOf(context, options)
  const rules = await listResources(addresses, 'permission')
  const [rule, other] = rules.filter((each) => each.name === id && isIn(each, options))
  if (other !== undefined)
    throw usageError(`several tenants have a rule ${id}: name one with --tenant`)
  if (rule === undefined) {
    const message = `there is no rule ${id}`
    throw new CliError('NO_SUCH_RULE', {
      message,
      hint: 'robust acl list',
      exit: exitCodes.notFound,
    })
  }
  const gone = {
    kind: 'permission',
    tenant: rule.tenant,
    name: id,
    value: undefined,
    expectedVersion: rule.version,
  } as const
  await changeResources(addresses, [gone], who())
  if (format === 'json') output.json({ id, deleted: true })
  else output.print(`rule ${id} is deleted`)
  return exitCodes.ok
}

function checkPattern(pattern: string): void {
  const levels = pattern.split('/')
  const good = levels.every((level, at) => {
    if (level === '#') return at === levels.length - 1
    return level === '+' || !/[+#]/.test(level)
  })
  if (pattern === '' || !good) throw usageError(`${JSON.stringify(pattern)} is no filter`)
}

function mannerOf({ qos, retain }: AclOptions): Pick<Permission, 'qos' | 'retain'> {
  const levels = qos?.split(',').map(Number)
  if (levels?.every((level) => [0, 1, 2].includes(level)) === false) {
    throw usageError(`--qos ${qos} is none of 0, 1 and 2, nor a list of them`)
  }
  return {
    ...(levels && { qos: levels }),
    ...(retain !== undefined && { retain: retain === 'true' }),
  }
}

/** Subject of the rule, where that is not an address by a filter. */
function subjectOf({ on, prefix, host }: AclOptions): Pick<Permission, 'on' | 'prefix' | 'host'> {
  if (host !== undefined && isIP(host) === 0) throw usageError(`--host ${host} is no address`)
  const subject = on === undefined ? undefined : oneOf(PERMISSION_SUBJECTS, on)
  return {
    ...(subject !== undefined && subject !== 'address' && { on: subject }),
    ...(prefix === true && { prefix }),
    ...(host !== undefined && { host }),
  }
}

function oneOf<T extends PermissionAction | PermissionSubject>(
  known: readonly T[],
  text: string,
): T {
  const found = known.find((one) => one === text)
  if (found === undefined) throw usageError(`${text} is none of ${known.join(', ')}`)
  return found
}

function mannerText({ qos, retain, host }: Pick<Permission, 'qos' | 'retain' | 'host'>): string {
  const ofQos = qos === undefined ? '' : ` (QoS ${qos.join(', ')})`
  const ofRetain = retain === undefined ? '' : retain ? ' (retained)' : ' (not retained)'
  return ofQos + ofRetain + (host === undefined ? '' : ` (from ${host})`)
}

function namedBy({ on, prefix, pattern }: Pick<Permission, 'on' | 'prefix' | 'pattern'>): string {
  return `${on === undefined ? '' : `${on} `}${pattern}${prefix === true ? '...' : ''}`
}

function verbOf({ action, on }: Pick<Permission, 'action' | 'on'>): string {
  if (action === 'all')
    return on === undefined ? 'publish, subscribe and do anything to' : 'do anything to'
  return action === 'publish' || action === 'subscribe' ? `${action} to` : action
}
