/**
 * Rights over routing keys as RabbitMQ has them, beside those over exchanges: for a user and a topic exchange two regular
 * expressions, one for what is published and one for what is bound. Whoever has none for an exchange may use all keys.
 */
import { RE2JS } from 're2js'
import type { KnownResource, Resources } from '../core/ports/resources.ts'
import { type NamePattern, namePattern } from './name-pattern.ts'

export const TOPIC_PERMISSION = 'topic-permission'

export interface TopicPatterns {
  readonly write: string
  readonly read: string
}

export type TopicPermission = Readonly<Record<string, TopicPatterns>>

type Compiled = Readonly<Record<keyof TopicPatterns, NamePattern>>

export class TopicPermissions {
  /** By tenant and user, then by exchange. */
  readonly #all = new Map<string, ReadonlyMap<string, Compiled>>()

  constructor(resources: Resources) {
    for (const resource of resources.list(TOPIC_PERMISSION)) this.#set(resource)
    resources.observe(TOPIC_PERMISSION, ({ tenant, name }, now) => {
      if (now === undefined) this.#all.delete(keyOf(tenant, name))
      else this.#set(now)
    })
  }

  may(
    right: keyof TopicPatterns,
    { tenant, user, exchange }: { tenant: string; user: string; exchange: string },
    routingKey: string,
  ): boolean {
    if (this.#all.size === 0) return true
    return this.#all.get(keyOf(tenant, user))?.get(exchange)?.[right](routingKey) ?? true
  }

  #set({ tenant, name, value }: KnownResource): void {
    const { exchanges } = JSON.parse(value) as { readonly exchanges: TopicPermission }
    const virtualHost = tenant === 'default' ? '/' : tenant
    // An empty pattern, and one that cannot be understood, allow nothing.
    const compiled = (pattern: string): NamePattern => {
      const text = pattern.replace(/\{(username|vhost)\}/g, (_, variable) =>
        RE2JS.quote(variable === 'vhost' ? virtualHost : name),
      )
      return (text && namePattern(text, { isPart: true })) || (() => false)
    }
    const byExchange = new Map<string, Compiled>()
    for (const [exchange, { write, read }] of Object.entries(exchanges)) {
      byExchange.set(exchange, { write: compiled(write), read: compiled(read) })
    }
    this.#all.set(keyOf(tenant, name), byExchange)
  }
}

/** NUL is in no name. */
function keyOf(tenant: string, user: string): string {
  return `${tenant}\0${user}`
}
