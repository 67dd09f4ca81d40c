/** One request of the HTTP API, and what can be answered to it. */

import { type Actor, actingAs } from '../../../core/ports/audit.ts'
import { DEFAULT_TENANT } from '../../../core/tenants.ts'
import type { Access } from '../../../security/access.ts'
import { hasLoneSurrogate } from '../../../security/well-formed.ts'
import type { AmqpError } from '../codec/amqp-error.ts'
import { InnerClient } from './inner-client.ts'
import { isObject, type JsonObject } from './json-values.ts'
import type { ManagementServices } from './ports.ts'

/** The level that a user must have by its tags. An administrator has all of them. */
export type Level = 'management' | 'policymaker' | 'monitoring' | 'administrator'

export interface Caller {
  readonly name: string
  /** Undefined: everything is allowed. */
  readonly access: Access | undefined
  readonly address: string
  /** In RabbitMQ's words. */
  readonly tags: readonly string[]
  /** There are no users: it only says who it is. */
  readonly isUnproved: boolean
}

/** An answer that is not 200 with JSON. */
export class Reply {
  readonly status: number
  readonly body: unknown
  readonly headers: Readonly<Record<string, string>>

  constructor(status: number, body?: unknown, headers: Readonly<Record<string, string>> = {}) {
    this.status = status
    this.body = body
    this.headers = headers
  }
}

export class HttpError extends Error {
  override readonly name = 'HttpError'
  readonly status: number
  readonly error: string

  constructor(status: number, error: string, reason: string) {
    super(reason)
    this.status = status
    this.error = error
  }
}

export const CREATED = new Reply(201)
export const DONE = new Reply(204)

export function notFound(): HttpError {
  return new HttpError(404, 'Object Not Found', 'Not Found')
}

export function badRequest(reason: string): HttpError {
  return new HttpError(400, 'bad_request', reason)
}

/** Turns a value of a request into a text. Throws HttpError for an object or a list, which have none. */
export function textOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value)
  throw badRequest('an object or a list stands in place of a text or a number')
}

export function notAuthorised(reason: string): HttpError {
  return new HttpError(401, 'not_authorised', reason)
}

/** Answers as RabbitMQ does when one of its channels is closed. */
export function asHttpError({ reply, message }: AmqpError): HttpError {
  if (reply === 'NOT_FOUND') return new HttpError(404, 'not_found', message)
  if (reply === 'ACCESS_REFUSED') return notAuthorised('Access refused.')
  if (reply === 'RESOURCE_ERROR') return new HttpError(503, 'unavailable', message)
  return badRequest(message)
}

export class Call {
  readonly services: ManagementServices
  readonly caller: Caller
  readonly actor: Actor
  readonly query: URLSearchParams
  readonly #params: Readonly<Record<string, string>>
  readonly #body: Buffer
  #json: JsonObject | undefined

  constructor(
    services: ManagementServices,
    caller: Caller,
    given: {
      readonly params: Readonly<Record<string, string>>
      readonly query: URLSearchParams
      readonly body: Buffer
    },
  ) {
    this.actor = { by: caller.name, from: `amqp-http ${caller.address}` }
    this.services = { ...services, metadata: actingAs(services.metadata, this.actor) }
    this.caller = caller
    this.query = given.query
    this.#params = given.params
    this.#body = given.body
  }

  /** A part of the path. */
  param(name: string): string {
    return this.#params[name] ?? ''
  }

  has(name: string): boolean {
    return this.#params[name] !== undefined
  }

  /** Throws HttpError. No body is an empty object. */
  get body(): JsonObject {
    if (this.#json !== undefined) return this.#json
    let parsed: unknown = {}
    try {
      if (this.#body.length > 0) parsed = JSON.parse(this.#body.toString())
    } catch {
      throw badRequest('not_json')
    }
    if (!isObject(parsed) || hasLoneSurrogate(parsed)) throw badRequest('not_json')
    this.#json = parsed
    return parsed
  }

  /** A field of the body that must be there. Throws HttpError. */
  required(name: string): unknown {
    const value = this.body[name]
    if (value === undefined) throw badRequest(`[{key_missing,${name}}]`)
    return value
  }

  text(name: string): string {
    const value = this.required(name)
    if (typeof value === 'string') return value
    throw badRequest(`${name} is no text`)
  }

  /** `rabbitmqadmin` sends texts. */
  flag(name: string, usual = false): boolean {
    const value = this.body[name] ?? usual
    if (value === true || value === 'true') return true
    if (value === false || value === 'false' || value === '') return false
    throw badRequest(`${name} is neither true nor false`)
  }

  object(name: string): JsonObject {
    const value = this.body[name] ?? {}
    if (isObject(value)) return value
    // An empty list is how some clients write an empty object.
    if (Array.isArray(value) && value.length === 0) return {}
    throw badRequest(`${name} is no object`)
  }

  /** The tenant of a virtual host that the caller may see. Throws HttpError. */
  tenant(virtualHost = this.param('vhost')): string {
    const { access, tags } = this.caller
    const seesAll = tags.includes('monitoring')
    const tenant = this.services.amqp.tenantOf(virtualHost, seesAll ? undefined : access)
    if (tenant === undefined) throw notFound()
    if (!this.sees(tenant)) throw notAuthorised('User not authorised to access virtual host')
    return tenant
  }

  /** An administrator sees every tenant, a tenant's user its own, others those in which they have a permission. */
  sees(tenant: string): boolean {
    const { access, name, tags } = this.caller
    if (access === undefined || tags.includes('monitoring')) return true
    if (access.tenant !== DEFAULT_TENANT) return tenant === access.tenant
    return this.services.metadata.get('tenant-permission', tenant, name) !== undefined
  }

  /** Runs as a client of AMQP of the same user. Rejects with AmqpError. */
  async asClient<T>(
    run: (client: InnerClient) => Promise<T>,
    virtualHost = this.param('vhost'),
  ): Promise<T> {
    const client = new InnerClient(this.services.amqp, this.caller, virtualHost)
    try {
      return await run(client)
    } finally {
      await client.end()
    }
  }
}

export interface Route {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Below `/api`; `:name` is a part that may be anything. */
  readonly path: string
  readonly needs: Level
  /** Answers with what is sent as JSON, or with a `Reply`. */
  readonly run: (call: Call) => unknown
}
