/**
 * The resources of the metadata: changes as they come, and whole loads in pages. While a load is under way
 * the old ones hold; its end takes away what it did not name, so that nothing seems to be gone in between.
 */
import type { placement } from '@robust/proto'
import type {
  KnownResource,
  ResourceListener,
  ResourceName,
  Resources,
} from '../core/ports/resources.ts'
import { ResourceMap } from './resource-map.ts'

export type ListenerFailed = (name: ResourceName, error: unknown) => void

export class ResourceCache implements Resources {
  readonly #known = new ResourceMap()
  readonly #listeners = new Map<string, Set<ResourceListener>>()
  /** The resources from before the load under way that it has not named so far. */
  #unnamed: Set<KnownResource> | undefined
  readonly #onFailed: ListenerFailed | undefined

  /** The error of a listener goes to `onFailed`, or else to whoever brought the change. */
  constructor(onFailed?: ListenerFailed) {
    this.#onFailed = onFailed
  }

  /** A load has begun and not ended. */
  get isLoading(): boolean {
    return this.#unnamed !== undefined
  }

  get(kind: string, tenant: string, name: string): KnownResource | undefined {
    return this.#known.get(kind, tenant, name)
  }

  list(kind: string, tenant?: string): Iterable<KnownResource> {
    return this.#known.list(kind, tenant)
  }

  observe(kind: string, listener: ResourceListener): () => void {
    const listeners = this.#listeners.get(kind) ?? new Set()
    this.#listeners.set(kind, listeners)
    listeners.add(listener)
    return () => listeners.delete(listener)
  }

  beginLoad(): void {
    this.#unnamed = new Set(this.#known.all())
  }

  page({ resources, last }: placement.ResourcePage): void {
    for (const resource of resources) this.#put(resource)
    if (last) this.#endLoad()
  }

  apply(changed: readonly KnownResource[], removed: readonly ResourceName[]): void {
    for (const resource of changed) this.#put(resource)
    for (const name of removed) this.#remove(name)
  }

  #put(resource: KnownResource): void {
    const before = this.#known.get(resource.kind, resource.tenant, resource.name)
    if (before !== undefined) this.#unnamed?.delete(before)
    if (before?.version === resource.version) return
    const now = this.#known.set(resource)
    this.#tell(now, now)
  }

  #remove({ kind, tenant, name }: ResourceName): void {
    const before = this.#known.delete({ kind, tenant, name })
    if (before === undefined) return
    this.#unnamed?.delete(before)
    this.#tell({ kind, tenant, name }, undefined)
  }

  #endLoad(): void {
    const gone = this.#unnamed ?? []
    this.#unnamed = undefined
    for (const resource of gone) this.#remove(resource)
  }

  #tell(name: ResourceName, now: KnownResource | undefined): void {
    for (const listener of this.#listeners.get(name.kind) ?? []) {
      try {
        const later = listener(name, now)
        if (later instanceof Promise) later.catch((error) => this.#failed(name, error))
      } catch (error) {
        this.#failed(name, error)
      }
    }
  }

  /** Every broker gets the same resource, and again at each start, so an error would end them all for good. */
  #failed(name: ResourceName, error: unknown): void {
    if (this.#onFailed === undefined) throw error
    this.#onFailed(name, error)
  }
}
