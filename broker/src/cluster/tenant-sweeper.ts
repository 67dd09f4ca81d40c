/**
 * Deletes everything in tenants that are marked as deleted: queues, topics, sessions, retained and delayed messages, groups,
 * users and all definitions; then the tenant itself. One broker does it at a time, and the next one goes on when that broker has
 * gone. A broker that was held up may find a namesake of the tenant, so it asks before each step whether to go on.
 */

import { USER_KINDS, userOfResource } from '@robust/proto'
import type { Timer } from '../core/ports/clock.ts'
import type { KnownResource, Resources } from '../core/ports/resources.ts'
import type { Queues } from '../core/queues/queues.ts'
import { TENANT, TENANT_EXPORT, tenantIn } from '../core/tenant-directory.ts'
import {
  CHANGES_AT_ONCE,
  changeResources,
  isSweeper,
  type SweeperChanges,
} from './change-resources.ts'
import { BINDING, EXCHANGE } from './exchange-directory.ts'
import { POLICY_KINDS } from './policy-directory.ts'
import { PlacedTopics } from './topic-definitions.ts'
import { TOPIC } from './topic-directory.ts'

const LOOK_MS = 200
/** After a failure: somebody cannot be reached. */
const RETRY_MS = 5_000
const QUEUES_AT_ONCE = 50
/** Everything that a tenant has in the metadata and that is neither a queue nor a topic. */
const KINDS = [
  EXCHANGE,
  BINDING,
  ...POLICY_KINDS,
  TENANT_EXPORT,
  'tenant-permission',
  'topic-permission',
  'shovel',
  'federation-upstream',
  'federation-upstream-set',
  'permission',
  'client-quota',
  'group-config',
]

export interface TenantSweeperOptions extends SweeperChanges {
  readonly queues: Pick<Queues, 'list' | 'delete'>
  /** Deletes some of what shards keep for the tenant. Resolves with 0 when there was nothing left. It stops once `isDue` says no. */
  readonly clearShards: (tenant: string, isDue: () => boolean) => Promise<number>
  readonly onError: (error: Error) => void
}

export class TenantSweeper {
  readonly #options: TenantSweeperOptions
  readonly #marked = new Set<string>()
  #timer: Timer | undefined
  /** A timer exists only while a tenant is marked; `busy` lasts from setting it to the end of its look. */
  #state: 'new' | 'idle' | 'busy' | 'stopped' = 'new'

  constructor(options: TenantSweeperOptions) {
    this.#options = options
    const { resources } = options.metadata
    const look = (name: string): void => {
      const known = resources.get(TENANT, '', name)
      if (known !== undefined && tenantIn(known).isDeleted === true) this.#marked.add(name)
      else this.#marked.delete(name)
    }
    for (const { name } of resources.list(TENANT)) look(name)
    resources.observe(TENANT, ({ name }) => {
      look(name)
      if (this.#state === 'idle') this.start()
    })
  }

  start(afterMs = LOOK_MS): void {
    if (this.#state === 'stopped') return
    this.#state = this.#marked.size === 0 ? 'idle' : 'busy'
    if (this.#state === 'idle') return
    this.#timer = this.#options.clock.after(afterMs, () => {
      this.#look().then(
        () => this.start(),
        (error: Error) => {
          this.#options.onError(error)
          this.start(RETRY_MS)
        },
      )
    })
  }

  stop(): void {
    this.#state = 'stopped'
    this.#timer?.cancel()
  }

  async #look(): Promise<void> {
    for (const tenant of [...this.#marked]) await this.#empty(tenant)
  }

  async #empty(tenant: string): Promise<void> {
    const { metadata, queues, clearShards } = this.#options
    const { resources } = metadata
    const isDue = (): boolean => isSweeper(this.#options) && this.#marked.has(tenant)
    if (!isDue()) return
    const names = queues.list(tenant).map(({ name }) => name)
    for (let at = 0; at < names.length && isDue(); at += QUEUES_AT_ONCE) {
      const some = names.slice(at, at + QUEUES_AT_ONCE)
      await Promise.all(some.map((name) => queues.delete(name, tenant)))
    }
    const topics = [...resources.list(TOPIC, tenant)]
    for (const { name } of topics) {
      if (isDue()) await new PlacedTopics(this.#options).remove(name, tenant)
    }
    const cleared = await clearShards(tenant, isDue)
    const left = definitionsOf(resources, tenant)
    for (let at = 0; at < left.length && isDue(); at += CHANGES_AT_ONCE) {
      if (!(await this.#remove(left.slice(at, at + CHANGES_AT_ONCE)))) return
    }
    // Else the next look finds what was added meanwhile, by somebody who had not heard.
    if (names.length + topics.length + cleared + left.length > 0) return
    const known = resources.get(TENANT, '', tenant)
    if (known !== undefined && isDue()) await this.#remove([known])
  }

  /** False: one of them has changed meanwhile, and none was removed. */
  async #remove(resources: readonly KnownResource[]): Promise<boolean> {
    const changes = resources.map(({ kind, tenant, name, version }) => ({
      key: { kind, tenant, name },
      value: undefined,
      expectedVersion: version,
    }))
    return (await changeResources(this.#options, changes)) !== undefined
  }
}

/** Access keys and rights elsewhere come before their users, by whom they are found. */
function definitionsOf(resources: Resources, tenant: string): readonly KnownResource[] {
  const where = (kind: string, field: string, values: readonly string[]) =>
    [...resources.list(kind)].filter(({ value }) => values.includes(JSON.parse(value)[field]))
  const users = where('user', 'tenant', [tenant])
  const names = users.map(({ name }) => name)
  return [
    ...KINDS.flatMap((kind) => [...resources.list(kind, tenant)]),
    ...where(TENANT_EXPORT, 'to', [tenant]),
    ...USER_KINDS.flatMap((kind) => [...resources.list(kind)]).filter(
      (each) =>
        each.tenant !== tenant &&
        names.includes(userOfResource({ name: each.name, value: JSON.parse(each.value) })),
    ),
    ...users,
  ]
}
