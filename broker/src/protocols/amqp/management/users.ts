/**
 * `/api/users` and `/api/permissions`. Users are the broker's own, for all protocols: an administrator has the tag `admin`
 * there, and may do everything. Permissions hold for AMQP.
 */
import { DEFAULT_TENANT } from '../../../core/tenants.ts'
import { namePattern } from '../../../security/name-pattern.ts'
import { FOREIGN_HASHES, hashPassword } from '../../../security/password-hash.ts'
import { scramVerifiers } from '../../../security/scram.ts'
import { TENANT_PERMISSION } from '../../../security/tenant-permissions.ts'
import { TOPIC_PERMISSION } from '../../../security/topic-permissions.ts'
import { badRequest, type Call, CREATED, DONE, notFound, type Route, textOf } from './call.ts'
import { isObject, type JsonObject } from './json-values.ts'
import { listed } from './lists.ts'
import type { Entry, EntryChange } from './ports.ts'
import { tagsIn, virtualHostOf } from './virtual-hosts.ts'

const USER = 'user'
const ADMINISTRATOR = 'administrator'
const ALGORITHM = 'rabbit_password_hashing_'
/** Its password is known to everybody. */
const GUEST = 'guest'

/** In RabbitMQ's words. */
export function tagsOf({ value }: Pick<Entry, 'value'>): readonly string[] {
  return tagsIn(value['tags'] ?? []).map((tag) => (tag === 'admin' ? ADMINISTRATOR : tag))
}

/** With the hash of the password, so that it can be given back. */
export function describeUser(user: Entry): JsonObject {
  const { credentials } = user.value
  const stored = isObject(credentials) ? String(credentials['password'] ?? '') : ''
  const [scheme = '', ...hash] = stored.split('$')
  const foreign = /^rabbitmq-(.+)$/.exec(scheme)?.[1]
  return {
    name: user.name,
    // One that was made here is of no use to others, and is taken back here as it is.
    password_hash: foreign === undefined ? stored : hash.join('$'),
    hashing_algorithm: `${ALGORITHM}${foreign ?? 'scrypt'}`,
    tags: tagsOf(user),
    limits: {},
    ...(user.value['tenant'] !== undefined && { tenant: user.value['tenant'] }),
    ...(user.value['disabled'] === true && { disabled: true }),
  }
}

/** Undefined: nobody may come in by a password. Throws HttpError. */
async function credentialsOf(given: JsonObject): Promise<{ readonly password?: string }> {
  const password = given['password'] ?? ''
  const hash = given['password_hash'] ?? ''
  const algorithm = given['hashing_algorithm']
  if (typeof password !== 'string' || typeof hash !== 'string')
    throw badRequest('password or password_hash is no text')
  if (password !== '') {
    return { password: await hashPassword(password), ...(await scramVerifiers(password)) }
  }
  if (hash === '') return {}
  const name = textOf(algorithm ?? `${ALGORITHM}sha256`).replace(ALGORITHM, '')
  if (name === 'scrypt' && hash.startsWith('scrypt$')) return { password: hash }
  const known = FOREIGN_HASHES.find((each) => each === name)
  if (known === undefined)
    throw badRequest(`passwords that are hashed by ${name} are not supported`)
  return { password: `rabbitmq-${known}$${hash}` }
}

/** SCRAM verifiers cannot be made from a hash, so they stay when the hash is the stored one. Throws HttpError. */
async function keptCredentials(known: Entry | undefined, given: JsonObject): Promise<object> {
  const stored = known?.value['credentials']
  const wanted = await credentialsOf(given)
  // An empty hash takes all credentials away, unless it comes back as `describeUser` gave it.
  const isCleared =
    wanted.password === undefined && given['hashing_algorithm'] !== `${ALGORITHM}scrypt`
  return isObject(stored) && !isCleared && stored['password'] === wanted.password ? stored : wanted
}

/** The change that makes the user, or gives it another password and other tags. Throws HttpError. */
export async function userChange(
  { services }: Pick<Call, 'services'>,
  name: string,
  given: JsonObject,
): Promise<EntryChange> {
  if (name === '*') throw badRequest("no user can be called '*'")
  const { limits } = given
  if (isObject(limits) && Object.values(limits).some((limit) => Number(textOf(limit)) >= 0))
    throw badRequest(`limits of user '${name}' are not supported: give them to its virtual host`)
  if (name === GUEST && !services.cluster.knowsLocalUsers()) {
    throw badRequest('a broker of an older version would let guest in from other machines, too')
  }
  const known = services.metadata.get(USER, '', name)
  // RabbitMQ's tools know neither of these: a new password must not move a user to `default`, nor enable it.
  const tenant = known?.value['tenant'] ?? given['tenant']
  const admin = (tenant ?? DEFAULT_TENANT) === DEFAULT_TENANT ? 'admin' : 'tenant-admin'
  const tags = tagsIn(given['tags']).map((tag) => (tag === ADMINISTRATOR ? admin : tag))
  const isDisabled = known?.value['disabled'] === true || given['disabled'] === true
  const value = {
    credentials: await keptCredentials(known, given),
    ...(tenant !== undefined && { tenant }),
    ...(isDisabled && { disabled: true }),
    tags,
    ...(name === GUEST && { isLocal: true }),
  }
  return { kind: USER, tenant: '', name, value }
}

async function putUser(call: Call): Promise<boolean> {
  const name = call.param('name')
  call.required('tags')
  const { metadata } = call.services
  const isNew = metadata.get(USER, '', name) === undefined
  await metadata.change([
    await userChange(call, name, call.body),
    ...(await guestIfFirst(call, name)),
  ])
  return isNew
}

/**
 * The first user ends the time in which everybody on this machine is let in. Tools of RabbitMQ go on as `guest` then, which
 * is a user there from the beginning, until it is deleted.
 */
export async function guestIfFirst(call: Call, first: string): Promise<EntryChange[]> {
  const { caller } = call
  if (!caller.isUnproved || caller.name !== GUEST || first === GUEST) return []
  return [await userChange(call, GUEST, { password: GUEST, tags: ADMINISTRATOR })]
}

function userAt(call: Call, name: string): Entry {
  const user = call.services.metadata.get(USER, '', name)
  if (user === undefined) throw notFound()
  return user
}

/** With all rights that it has. */
async function deleteUsers(call: Call, names: readonly string[]): Promise<void> {
  const { metadata } = call.services
  const users = names.map((name) => userAt(call, name).name)
  const isTheirs = ({ value }: Entry) => users.includes(String(value['user']))
  const gone = (kind: string, entries: readonly Entry[]): EntryChange[] =>
    entries.map(({ tenant, name }) => ({ kind, tenant, name, value: undefined }))
  await metadata.change([
    ...users.map((name) => ({ kind: USER, tenant: '', name, value: undefined })),
    ...gone('permission', metadata.list('permission').filter(isTheirs)),
    ...gone('access-key', metadata.list('access-key').filter(isTheirs)),
    ...gone(
      TENANT_PERMISSION,
      metadata.list(TENANT_PERMISSION).filter(({ name }) => users.includes(name)),
    ),
    ...gone(
      TOPIC_PERMISSION,
      metadata.list(TOPIC_PERMISSION).filter(({ name }) => users.includes(name)),
    ),
  ])
}

export function describePermission({ tenant, name, value }: Entry): JsonObject {
  const { configure, write, read } = value
  return { user: name, vhost: virtualHostOf(tenant), configure, write, read }
}

/** Throws HttpError. */
export function permissionChange(tenant: string, name: string, given: JsonObject): EntryChange {
  const patterns = Object.fromEntries(
    ['configure', 'write', 'read'].map((right) => {
      const pattern = given[right]
      if (pattern === undefined) throw badRequest(`[{key_missing,${right}}]`)
      const isGood = typeof pattern === 'string' && namePattern(pattern) !== undefined
      if (isGood) return [right, pattern]
      throw badRequest(`${right} is no regular expression of RE2: ${JSON.stringify(pattern)}`)
    }),
  )
  return { kind: TENANT_PERMISSION, tenant, name, value: patterns }
}

async function putPermission(call: Call): Promise<boolean> {
  const { metadata, amqp } = call.services
  const user = call.param('user')
  const tenant = amqp.tenantOf(call.param('vhost'), call.caller.access)
  if (tenant === undefined || metadata.get(USER, '', user) === undefined) {
    throw badRequest('vhost_or_user_not_found')
  }
  const isNew = metadata.get(TENANT_PERMISSION, tenant, user) === undefined
  await metadata.change([permissionChange(tenant, user, call.body)])
  return isNew
}

function permissionAt(call: Call): Entry {
  const tenant = call.tenant()
  const known = call.services.metadata.get(TENANT_PERMISSION, tenant, call.param('user'))
  if (known === undefined) throw notFound()
  return known
}

function permissions(call: Call, isMeant: (entry: Entry) => boolean = () => true) {
  const all = call.services.metadata.list(TENANT_PERMISSION).filter(isMeant)
  return listed(call, all.map(describePermission))
}

const userRoutes: readonly Route[] = [
  {
    method: 'GET',
    path: '/whoami',
    needs: 'management',
    run: ({ caller: { name, tags } }) => ({ name, tags, is_internal_user: true }),
  },
  {
    method: 'GET',
    path: '/users',
    needs: 'administrator',
    run: (call) => listed(call, call.services.metadata.list(USER).map(describeUser)),
  },
  {
    method: 'GET',
    path: '/users/without-permissions',
    needs: 'administrator',
    run: (call) => {
      const { metadata } = call.services
      const known = new Set(metadata.list(TENANT_PERMISSION).map(({ name }) => name))
      const others = metadata.list(USER).filter(({ name }) => !known.has(name))
      return listed(call, others.map(describeUser))
    },
  },
  {
    method: 'POST',
    path: '/users/bulk-delete',
    needs: 'administrator',
    run: async (call) => {
      const names = call.required('users')
      if (!Array.isArray(names)) throw badRequest('users is no list')
      await deleteUsers(call, names.map(textOf))
      return DONE
    },
  },
  {
    method: 'GET',
    path: '/users/:name',
    needs: 'administrator',
    run: (call) => describeUser(userAt(call, call.param('name'))),
  },
  {
    method: 'PUT',
    path: '/users/:name',
    needs: 'administrator',
    run: async (call) => ((await putUser(call)) ? CREATED : DONE),
  },
  {
    method: 'DELETE',
    path: '/users/:name',
    needs: 'administrator',
    run: async (call) => {
      await deleteUsers(call, [call.param('name')])
      return DONE
    },
  },
]

const permissionRoutes: readonly Route[] = [
  { method: 'GET', path: '/permissions', needs: 'administrator', run: (call) => permissions(call) },
  {
    method: 'GET',
    path: '/users/:name/permissions',
    needs: 'administrator',
    run: (call) => {
      const { name: user } = userAt(call, call.param('name'))
      return permissions(call, ({ name }) => name === user)
    },
  },
  {
    method: 'GET',
    path: '/vhosts/:vhost/permissions',
    needs: 'administrator',
    run: (call) => {
      const meant = call.tenant()
      return permissions(call, ({ tenant }) => tenant === meant)
    },
  },
  {
    method: 'GET',
    path: '/permissions/:vhost/:user',
    needs: 'administrator',
    run: (call) => describePermission(permissionAt(call)),
  },
  {
    method: 'PUT',
    path: '/permissions/:vhost/:user',
    needs: 'administrator',
    run: async (call) => ((await putPermission(call)) ? CREATED : DONE),
  },
  {
    method: 'DELETE',
    path: '/permissions/:vhost/:user',
    needs: 'administrator',
    run: async (call) => {
      const { tenant, name } = permissionAt(call)
      const gone = { kind: TENANT_PERMISSION, tenant, name, value: undefined }
      await call.services.metadata.change([gone])
      return DONE
    },
  },
]

export const USER_ROUTES = [...userRoutes, ...permissionRoutes]
