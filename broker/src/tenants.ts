/** Tenants, composed: their limits and exports follow the metadata, and deleted ones are emptied. */

import type { SweeperChanges } from './cluster/change-resources.ts'
import { ClusterAdministration, type SecurityOf } from './cluster/cluster-administration.ts'
import type { MetadataCache } from './cluster/metadata-cache.ts'
import { systemClock } from './cluster/system-clock.ts'
import { TenantSweeper, type TenantSweeperOptions } from './cluster/tenant-sweeper.ts'
import { coalesced } from './core/coalesced.ts'
import type { Messaging } from './core/messaging.ts'
import type { Resources } from './core/ports/resources.ts'
import type { NamedLatencies } from './core/ports/telemetry.ts'
import { ShardClient, type ShardClientOptions } from './core/shard-client.ts'
import { decodeJson, encodeJson } from './core/stored.ts'
import { openTenant, TENANT, TENANT_EXPORT, tenantIn } from './core/tenant-directory.ts'
import { TenantExports } from './core/tenant-exports.ts'
import { TenantLimits } from './core/tenant-limits.ts'
import { deleteRemains } from './core/tenant-remains.ts'
import { prefixesOf } from './core/tenants.ts'
import type { BrokerLog } from './observability/log.ts'
import { observeCalls } from './observability/rpc-latencies.ts'

/** Must be called before the first metadata arrives, like `followExports`. */
export function followLimits(metadata: MetadataCache, live: () => Messaging): TenantLimits {
  const { resources, self } = metadata
  const limits = new TenantLimits({ self, live, clock: systemClock, peers: () => metadata.peers() })
  resources.observe(TENANT, ({ name }) =>
    limits.set(name, openTenant(resources, name)?.limits ?? {}),
  )
  return limits
}

export function followExports(resources: Resources, onChange: () => void): TenantExports {
  const exports = new TenantExports()
  const read = coalesced(() => {
    const stored = [...resources.list(TENANT_EXPORT)]
    exports.replace(stored.map(({ tenant: from, value }) => ({ from, ...JSON.parse(value) })))
    onChange()
  })
  resources.observe(TENANT_EXPORT, read)
  return exports
}

interface SweeperDeps extends Omit<SweeperChanges, 'clock'> {
  readonly queues: { readonly client: TenantSweeperOptions['queues'] }
  readonly messaging: Messaging
  readonly hosted: ShardClientOptions['hosted']
  readonly mesh: SweeperChanges['mesh'] & ShardClientOptions['peers']
  readonly rpc: NamedLatencies
  readonly log: BrokerLog
}

const CLEARED_AT_ONCE = 500
const REMAINS = 'tenant-remains'

/**
 * Offers `deleteRemains` to other brokers, and returns the function that asks it of every shard. An owner of the version before
 * refuses, so the tenant's name stays taken until that broker is replaced.
 */
function remainsDeleter({ metadata, hosted, mesh }: SweeperDeps) {
  hosted.services.set(REMAINS, async (shard, body) => {
    const tenant = decodeJson<string>(body)
    const known = metadata.resources.get(TENANT, '', tenant)
    // An owner that has not heard of the deletion still serves the tenant, and a late call must not hit a namesake.
    const isDeleted = known !== undefined && tenantIn(known).isDeleted === true
    return encodeJson(isDeleted ? await deleteRemains(shard, tenant) : 1)
  })
  return async (tenant: string): Promise<number> => {
    const owners = new ShardClient({ directory: metadata, hosted, peers: mesh, clock: systemClock })
    const request = { kind: 'service', name: REMAINS, body: encodeJson(tenant) } as const
    const replies = await Promise.all(
      Array.from({ length: metadata.shardCount }, (_, shard) => owners.call(shard, request)),
    )
    return replies.reduce(
      (sum, { service }) => sum + (service ? decodeJson<number>(service) : 1),
      0,
    )
  }
}

export function composeTenantSweeper(deps: SweeperDeps, securityOf: SecurityOf): TenantSweeper {
  const { metadata, messaging, queues, rpc, log } = deps
  const deleteAllRemains = remainsDeleter(deps)
  const clearShards = async (tenant: string, isDue: () => boolean): Promise<number> => {
    // Delayed messages go first, because one that falls due can leave a retained message.
    let cleared = await deleteAllRemains(tenant)
    const cluster = new ClusterAdministration(metadata, { observe: observeCalls(rpc), securityOf })
    try {
      for (const prefix of prefixesOf(tenant)) {
        await messaging.retainedPages(`${prefix}#`, async (messages) => {
          cleared += messages.length
          if (!isDue()) return false
          await Promise.all(messages.map(({ address }) => messaging.forgetRetained(address)))
          return true
        })
        // All pages in one pass, because each pass reads the delayed messages of every tenant.
        for (let after: string | undefined = prefix; after !== undefined; ) {
          const { items, missingShards = 0 } = await cluster.sessions({
            filter: prefix,
            after,
            limit: CLEARED_AT_ONCE,
          })
          if (!isDue()) return 1
          const names: string[] = items
            .map(({ clientId }) => clientId)
            .filter((id) => id.startsWith(prefix))
          await Promise.all(names.map((name) => messaging.endSession(name)))
          // A shard that moves meanwhile may have more, so it counts as a reason to look again.
          cleared += names.length + missingShards
          after = names.at(-1)
        }
      }
    } finally {
      cluster.stop()
    }
    return cleared
  }
  return new TenantSweeper({
    ...deps,
    clock: systemClock,
    queues: queues.client,
    clearShards,
    onError: ({ message: reason }) =>
      log.warn({ errId: 'TENANT_SWEEP_FAILED', reason }, 'a deleted tenant is not empty yet'),
  })
}
