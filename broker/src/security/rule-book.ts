/** The stored rules, by user. A rule belongs to one tenant, and only applies to the users of that tenant. */
import type { KnownResource, ResourceName } from '../core/ports/resources.ts'
import { DEFAULT_TENANT } from '../core/tenants.ts'
import type { Rule } from './access.ts'
import { ResourceIndex } from './resource-index.ts'
import { rulesOf, TENANT_PERMISSION } from './tenant-permissions.ts'

export const RULE_KINDS = ['permission', TENANT_PERMISSION] as const

export class RuleBook {
  readonly #stored = new ResourceIndex<readonly Rule[]>()
  /** By tenant, then by user. Each publish asks it, so it needs no key to be built. */
  readonly #merged = new Map<string, Map<string, readonly Rule[]>>()

  /** Takes the change of a resource of `RULE_KINDS`. */
  set(name: ResourceName, now: KnownResource | undefined): void {
    for (const key of this.#stored.set(name, now && entryOf(now))) {
      const [tenant, user] = JSON.parse(key) as [string, string]
      if (user === '*') this.#merged.delete(tenant)
      else this.#merged.get(tenant)?.delete(user)
    }
  }

  /** The user's rules and those of everybody (`*`) in its tenant; the same array until one of them changes. */
  of(user: string, tenant = DEFAULT_TENANT): readonly Rule[] {
    const merged = this.#merged.get(tenant)
    let rules = merged?.get(user)
    if (rules === undefined) {
      rules = [user, '*'].flatMap((name) => this.#stored.at(keyOf(tenant, name)).flat())
      this.#merged.set(tenant, (merged ?? new Map()).set(user, rules))
    }
    return rules
  }
}

function keyOf(tenant: string, user: string): string {
  return JSON.stringify([tenant, user])
}

function entryOf(resource: KnownResource): { keys: string[]; value: readonly Rule[] } {
  const { kind, tenant, name, value } = resource
  if (kind === TENANT_PERMISSION) {
    // Users of `default` can be given permissions in any virtual host.
    return { keys: [keyOf(DEFAULT_TENANT, name), keyOf(tenant, name)], value: rulesOf(resource) }
  }
  // The Placement Center has checked it.
  const { user, allow = true, ...rule } = JSON.parse(value) as Rule & { user: string }
  return { keys: [keyOf(tenant || DEFAULT_TENANT, user)], value: [{ ...rule, id: name, allow }] }
}
