/** `robust user`: who may connect. Passwords leave this process as hashes only. */
import { USER_KINDS, userOfResource } from '@robust/proto'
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
import { readSecret } from '../secret-input.ts'
import { isolationOf } from './tenant.ts'

export interface UserOptions extends TargetOptions {
  readonly admin?: boolean
  readonly monitoring?: boolean
  /** False: the user has none. */
  readonly password?: string | false
  readonly passwordFile?: string
}

const NAME_BYTES_MAX = 255
const TENANT_ADMIN = 'tenant-admin'

export async function userCreate(
  context: Context,
  name: string,
  options: UserOptions,
): Promise<number> {
  if (name === '*' || name === '' || Buffer.byteLength(name) > NAME_BYTES_MAX) {
    throw usageError(`${JSON.stringify(name)} is no name for a user`)
  }
  const { tenant = DEFAULT_TENANT } = options
  if (tenant !== DEFAULT_TENANT && options.monitoring) {
    throw usageError('--monitoring shows the whole cluster, so it does not go with --tenant')
  }
  const credentials = await credentialsOf(options)
  const addresses = addressesOf(context, options)
  const isolation = await isolationOf(addresses, tenant)
  const tags = (['admin', 'monitoring'] as const).filter((tag) => options[tag] === true)
  const value =
    tenant === DEFAULT_TENANT
      ? { credentials, tags }
      : { credentials, tenant, tags: options.admin ? [TENANT_ADMIN] : [] }
  const change: ResourceChange = { kind: 'user', name, value, expectedVersion: 0 }
  await changeResources(addresses, [change, ...isolation], who()).catch((error: unknown) => {
    if (!(error instanceof CliError) || error.id !== 'CONFLICT') throw error
    const message = `there is a user ${name} already`
    throw new CliError('USER_EXISTS', { message, exit: exitCodes.failed })
  })
  const few = options.monitoring
    ? 'may look, and change nothing'
    : 'may do nothing yet: robust acl allow'
  const where = tenant === DEFAULT_TENANT ? '' : ` in the tenant ${tenant}`
  const rights = options.admin ? `may do everything${where}` : few
  return told(context, { user: name, created: true }, `user ${name} ${rights}`)
}

export async function userPassword(
  context: Context,
  name: string,
  options: UserOptions,
): Promise<number> {
  const credentials = await credentialsOf(options)
  await change(context, name, { options, edit: (value) => ({ ...value, credentials }) })
  return told(context, { user: name, changed: true }, `user ${name} has another password`)
}

export async function userDisable(
  context: Context,
  name: string,
  options: UserOptions,
): Promise<number> {
  await change(context, name, { options, edit: (value) => ({ ...value, disabled: true }) })
  return told(context, { user: name, disabled: true }, `user ${name} is disabled`)
}

export async function userEnable(
  context: Context,
  name: string,
  options: UserOptions,
): Promise<number> {
  await change(context, name, { options, edit: (value) => ({ ...value, disabled: false }) })
  return told(context, { user: name, disabled: false }, `user ${name} is enabled`)
}

export async function userDelete(
  context: Context,
  name: string,
  options: UserOptions,
): Promise<number> {
  const addresses = addressesOf(context, options)
  const { version } = await existing(addresses, name)
  const gone: ResourceChange[] = []
  for (const kind of USER_KINDS) {
    for (const each of await listResources(addresses, kind)) {
      if (userOfResource(each) !== name) continue
      const { tenant, version: expectedVersion } = each
      gone.push({ kind, tenant, name: each.name, value: undefined, expectedVersion })
    }
  }
  const user: ResourceChange = { kind: 'user', name, value: undefined, expectedVersion: version }
  const { length } = await listResources(addresses, 'user')
  await changeResources(addresses, [user, ...gone], who())
  const isLast = length === 1
  const more = isLast
    ? '. There is no user left: nobody comes in until robust user create, or open'
    : ''
  return told(context, { user: name, deleted: true, isLast }, `user ${name} is deleted${more}`)
}

/** Opens the cluster as in the beginning: without users everybody may do everything. */
export async function userOpen(context: Context, options: UserOptions): Promise<number> {
  const addresses = addressesOf(context, options)
  const users = await listResources(addresses, 'user')
  if (users.length > 0) {
    const message = `there are users: ${users.map(({ name }) => name).join(', ')}`
    const hint = 'robust user delete NAME, for each of them'
    throw new CliError('USERS_EXIST', { message, hint, exit: exitCodes.failed })
  }
  const change = { kind: 'setting', name: 'security.opens-without-users', value: true } as const
  await changeResources(addresses, [change], who())
  const text = 'the cluster is open: everybody whom security.anonymous lets in may do everything'
  return told(context, { open: true }, `${text}, until there is a user`)
}

export async function userList(context: Context, options: UserOptions): Promise<number> {
  const { output, format } = context
  const users = (await listResources(addressesOf(context, options), 'user')).map((user) => ({
    user: user.name,
    tenant: tenantOfUser(user),
    admin: isAdmin(user),
    password: hasPassword(user),
    scram: scramOf(user),
    disabled: user.value['disabled'] === true,
  }))
  if (format === 'json') output.json(users)
  else {
    const columns = ['USER', 'ADMIN', 'PASSWORD', 'SCRAM', 'DISABLED', 'TENANT'].map((title) => ({
      title,
    }))
    const word = (is: boolean): string => (is ? 'yes' : 'no')
    const rows = users.map(({ user, admin, password, scram, disabled, tenant }) => [
      ...[user, word(admin), word(password), scram.join(' ') || '-', word(disabled), tenant],
    ])
    output.print(tableFor(context, columns, rows))
  }
  return exitCodes.ok
}

export function tenantOfUser({ value }: StoredResource): string {
  return String(value['tenant'] ?? DEFAULT_TENANT)
}

function isAdmin({ value }: StoredResource): boolean {
  return (
    Array.isArray(value['tags']) &&
    value['tags'].includes(value['tenant'] === undefined ? 'admin' : TENANT_ADMIN)
  )
}

function hasPassword({ value }: StoredResource): boolean {
  const credentials = value['credentials'] as Record<string, unknown> | undefined
  return credentials?.['password'] !== undefined
}

/** A password that was set before a method was known here lets nobody in by it, until it is set again. */
function scramOf({ value }: StoredResource): string[] {
  const credentials = (value['credentials'] ?? {}) as Record<string, unknown>
  const fields = { 'SHA-256': 'scram', 'SHA-512': 'scram512' }
  return Object.entries(fields).flatMap(([name, field]) =>
    credentials[field] === undefined ? [] : [name],
  )
}

async function credentialsOf({ password, passwordFile }: UserOptions): Promise<object> {
  if (password === false) return {}
  const given = password ?? (await readSecret(passwordFile))
  if (given === '') throw usageError('the password is empty')
  const { hashPassword, scramVerifiers } = await import('@robust/broker')
  return { password: await hashPassword(given), ...(await scramVerifiers(given)) }
}

async function change(
  context: Context,
  name: string,
  { options, edit }: { options: UserOptions; edit: (value: StoredResource['value']) => object },
): Promise<void> {
  const addresses = addressesOf(context, options)
  const { version, value } = await existing(addresses, name)
  const change: ResourceChange = {
    kind: 'user',
    name,
    value: edit(value),
    expectedVersion: version,
  }
  await changeResources(addresses, [change], who())
}

/** Throws NO_SUCH_USER. */
export async function existing(
  addresses: readonly string[],
  name: string,
): Promise<StoredResource> {
  const users = await listResources(addresses, 'user')
  const user = users.find((one) => one.name === name)
  if (user !== undefined) return user
  throw new CliError('NO_SUCH_USER', {
    message: `there is no user ${name}`,
    hint: 'robust user list',
    exit: exitCodes.notFound,
  })
}

function told({ output, format }: Context, json: object, text: string): number {
  if (format === 'json') output.json(json)
  else output.print(text)
  return exitCodes.ok
}
