/** Users and their rules. Passwords come in, and never go out. */

import type { RuleState, UserState } from '@robust/console'
import {
  PERMISSION_ACTIONS,
  type Permission,
  type PermissionAction,
  permissionName,
  USER_KINDS,
  userOfResource,
} from '@robust/proto'
import type { FastifyInstance } from 'fastify'
import { pageOf as pageOfNames } from '../core/named-page.ts'
import type { KnownResource } from '../core/ports/resources.ts'
import { DEFAULT_TENANT } from '../core/tenants.ts'
import { hashPassword } from '../security/password-hash.ts'
import { scramVerifiers } from '../security/scram.ts'
import { TENANT_PERMISSION } from '../security/tenant-permissions.ts'
import { type Asked, described, paged, pageOf, require, requireFilter } from './described.ts'
import { actorOf, visitorOf } from './gate.ts'
import type { ConsolePort, ResourceChange } from './ports.ts'
import { ProblemError } from './problem.ts'
import { namedBy } from './schemas.ts'

const tag = 'access'
const TAGS = ['admin', 'monitoring'] as const

export function registerAccess(app: FastifyInstance, port: ConsolePort): void {
  registerUsers(app, port)
  registerRules(app, port)
}

interface NewUser {
  readonly Body: {
    readonly name: string
    readonly password: string
    readonly tags: readonly string[]
  }
}

function registerUsers(app: FastifyInstance, { resources, change, record }: ConsolePort): void {
  app.get<Asked>(
    '/users',
    described({ tag, summary: 'Users', answer: 'UserPage', more: paged }),
    async ({ query }) => {
      const page = pageOf(query)
      const found = pageOfNames(resources.list('user', ''), page, ({ name }) => name)
      const next = found.length < page.limit ? null : (found.at(-1)?.name ?? null)
      const vhosts = new Map<string, string[]>(found.map(({ name }) => [name, []]))
      for (const { name, tenant } of resources.list(TENANT_PERMISSION)) {
        vhosts.get(name)?.push(tenant === DEFAULT_TENANT ? '/' : tenant)
      }
      return { items: found.map((user) => userState(user, vhosts.get(user.name) ?? [])), next }
    },
  )
  const body = {
    type: 'object',
    required: ['name', 'password'],
    additionalProperties: false,
    properties: {
      name: { type: 'string', minLength: 1, maxLength: 255, pattern: '^[^*]' },
      password: { type: 'string', minLength: 1, maxLength: 512 },
      tags: {
        type: 'array',
        items: { type: 'string', enum: TAGS },
        default: [],
        description: 'admin may do everything, monitoring may look at everything but messages',
      },
    },
  } as const
  app.post<NewUser>(
    '/users',
    described({ tag, summary: 'Creates a user with a password', more: { body } }),
    async (request, reply) => {
      const { name, password, tags } = request.body
      const hash = await hashPassword(password)
      const credentials = { password: hash, ...(await scramVerifiers(password)) }
      const user = { kind: 'user', name, value: { credentials, tags }, isNew: true } as const
      const { user: by } = visitorOf(request)
      await change([user], actorOf(request))
      record(name, `${by} created user ${name}`)
      return reply.code(204).send()
    },
  )
  app.delete<Asked>(
    '/users/:name',
    described({
      tag,
      summary: 'Deletes a user with its rules and access keys',
      more: { params: namedBy('name', 'The user') },
    }),
    async (request, reply) => {
      const { name = '' } = request.params
      require(resources.get('user', '', name) !== undefined, `there is no user ${name}`)
      const own: ResourceChange[] = USER_KINDS.flatMap((kind) =>
        Array.from(resources.list(kind))
          .filter(
            (each) => userOfResource({ name: each.name, value: JSON.parse(each.value) }) === name,
          )
          .map((each) => ({ kind, tenant: each.tenant, name: each.name, value: undefined })),
      )
      const { user: by } = visitorOf(request)
      await change([{ kind: 'user', name, value: undefined }, ...own], actorOf(request))
      record(name, `${by} deleted user ${name}`)
      return reply.code(204).send()
    },
  )
}

interface NewRule {
  readonly Body: Pick<Permission, 'user' | 'action' | 'pattern' | 'allow'>
}

function registerRules(app: FastifyInstance, { resources, change, record }: ConsolePort): void {
  app.get<Asked>(
    '/rules',
    described({ tag, summary: 'Rules of who may do what', answer: 'RulePage', more: paged }),
    async ({ query }) => {
      const page = pageOf(query)
      const all = Array.from(resources.list('permission'), ruleState)
      const found = pageOfNames(all, page, nameOfRule)
      const last = found.at(-1)
      const next = found.length < page.limit || last === undefined ? null : nameOfRule(last)
      return { items: found, next }
    },
  )
  const body = {
    type: 'object',
    required: ['user', 'action', 'pattern'],
    additionalProperties: false,
    properties: {
      user: { type: 'string', minLength: 1, description: 'Or * for everybody' },
      action: { type: 'string', enum: PERMISSION_ACTIONS },
      pattern: { type: 'string', minLength: 1, description: 'A filter, such as plant/#' },
      allow: { type: 'boolean', default: true },
    },
  } as const
  app.post<NewRule>(
    '/rules',
    described({ tag, summary: 'Allows or denies a user something', more: { body } }),
    async (request, reply) => {
      const { user, action, pattern, allow } = request.body
      // A rule that denies by a misspelt filter would deny nothing.
      requireFilter(pattern)
      const rule = { user, action: action as PermissionAction, pattern, allow }
      const { tenant = '' } = JSON.parse(resources.get('user', '', user)?.value ?? '{}')
      const added = { kind: 'permission', tenant, name: permissionName(rule), value: rule } as const
      const { user: by } = visitorOf(request)
      await change([added], actorOf(request))
      record(user, `${by} ${allow ? 'allowed' : 'denied'} ${user} to ${action} ${pattern}`)
      return reply.code(204).send()
    },
  )
  app.delete<Asked>(
    '/rules/:id',
    described({ tag, summary: 'Deletes a rule', more: { params: namedBy('id', 'Its id') } }),
    async (request, reply) => {
      const { id = '' } = request.params
      const known = [...resources.list('permission')].find((each) => idOf(each) === id)
      if (known === undefined) throw new ProblemError('not-found', `there is no rule ${id}`)
      const { user: by } = visitorOf(request)
      await change(
        [{ kind: 'permission', tenant: known.tenant, name: known.name, value: undefined }],
        actorOf(request),
      )
      const { user, action, pattern } = ruleState(known)
      record(user, `${by} deleted the rule of ${user} to ${action} ${pattern}`)
      return reply.code(204).send()
    },
  )
}

function userState({ name, value }: KnownResource, vhosts: readonly string[]): UserState {
  const {
    credentials = {},
    tags = [],
    disabled = false,
    tenant = DEFAULT_TENANT,
  } = JSON.parse(value)
  return {
    name,
    tags,
    tenant,
    vhosts,
    hasPassword: credentials.password !== undefined,
    isDisabled: disabled,
  }
}

/** Two tenants can have the same rule. */
function idOf({ tenant, name }: KnownResource): string {
  return tenant === '' ? name : `${name}-${tenant}`
}

function ruleState(known: KnownResource): RuleState {
  const { tenant, value } = known
  const {
    user,
    action,
    pattern,
    allow = true,
    on,
    prefix,
    host,
    qos,
    retain,
  }: Permission = JSON.parse(value)
  const only = [
    ...(tenant === '' ? [] : [`in the tenant ${tenant}`]),
    ...(on === undefined || on === 'address' ? [] : [`of the kind ${on}`]),
    ...(prefix === true ? ['whatever begins so'] : []),
    ...(host === undefined ? [] : [`from ${host}`]),
    ...(qos === undefined ? [] : [`with QoS ${qos.join(', ')}`]),
    ...(retain === undefined ? [] : [retain ? 'retained messages' : 'no retained messages']),
  ]
  return { id: idOf(known), user, action, pattern, allow, only: only.join('; ') }
}

/** By user, since that is how they are read. */
function nameOfRule({ user, pattern, id }: RuleState): string {
  return `${user} ${pattern} ${id}`
}
