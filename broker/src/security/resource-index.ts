/**
 * This index finds resources by keys that several of them can share. A change costs the same however many there are: a broker gets
 * them one by one, by the thousand at its start and from an import.
 */
import type { ResourceName } from '../core/ports/resources.ts'

export class ResourceIndex<V> {
  /** By key, then by resource. */
  readonly #values = new Map<string, Map<string, V>>()
  readonly #keys = new Map<string, readonly string[]>()

  get isEmpty(): boolean {
    return this.#values.size === 0
  }

  at(key: string): V[] {
    return [...(this.#values.get(key)?.values() ?? [])]
  }

  /** Replaces what the resource says; without `now` it says nothing. Returns the keys that it had and has. */
  set({ kind, tenant, name }: ResourceName, now?: { keys: readonly string[]; value: V }): string[] {
    const id = `${kind}\0${tenant}\0${name}`
    const before = this.#keys.get(id) ?? []
    for (const key of before) {
      const values = this.#values.get(key)
      values?.delete(id)
      if (values?.size === 0) this.#values.delete(key)
    }
    this.#keys.delete(id)
    if (now === undefined) return [...before]
    this.#keys.set(id, now.keys)
    for (const key of now.keys) {
      this.#values.set(key, (this.#values.get(key) ?? new Map()).set(id, now.value))
    }
    return [...before, ...now.keys]
  }
}
