/** Permissions in the metadata, for protocols that change them. */
import { permissionName } from '@robust/proto'
import { CHANGES_AT_ONCE, changeResources, type TenantChanges } from './cluster/change-resources.ts'
import type { Actor } from './core/ports/audit.ts'
import { keyTenantOf } from './core/tenant-directory.ts'
import type { Permission, Permissions, StoredPermission } from './security/permissions.ts'

const KIND = 'permission'

export class PlacedPermissions implements Permissions {
  readonly #options: TenantChanges

  constructor(options: TenantChanges) {
    this.#options = options
  }

  as(actor: Actor): PlacedPermissions {
    return new PlacedPermissions({ ...this.#options, actor })
  }

  all(): readonly StoredPermission[] {
    const known = this.#options.metadata.resources.list(KIND, keyTenantOf(this.#options.tenant))
    return Array.from(known, ({ name: id, value }) => {
      const permission = JSON.parse(value) as Permission
      return { ...permission, allow: permission.allow ?? true, id }
    })
  }

  async add(permissions: readonly Permission[]): Promise<void> {
    // Many are stored in several steps. Denials come first and go last, so that no step allows too much.
    const ordered = permissions.toSorted((a, b) => Number(a.allow) - Number(b.allow))
    await this.#change(ordered.map((one) => [permissionName(one), JSON.stringify(one)]))
  }

  async remove(permissions: readonly StoredPermission[]): Promise<void> {
    const ordered = permissions.toSorted((a, b) => Number(b.allow) - Number(a.allow))
    await this.#change(ordered.map(({ id }) => [id, undefined]))
  }

  /** Whatever is there: a permission says nothing else under another version. */
  async #change(changes: readonly (readonly [name: string, value: string | undefined])[]) {
    const all = Array.from(new Map(changes), ([name, value]) => ({
      key: { kind: KIND, tenant: keyTenantOf(this.#options.tenant), name },
      value,
      expectedVersion: undefined,
    }))
    for (let at = 0; at < all.length; at += CHANGES_AT_ONCE) {
      await changeResources(this.#options, all.slice(at, at + CHANGES_AT_ONCE))
    }
  }
}
