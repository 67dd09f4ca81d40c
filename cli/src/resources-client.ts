/** Users, permissions and other rules as the Placement Center keeps them. */
import type { placement } from '@robust/proto'
import { askLeader } from './clients.ts'

export interface StoredResource {
  /** Empty for what belongs to the whole cluster, and for rules of the tenant `default`. */
  readonly tenant: string
  readonly name: string
  readonly version: number
  readonly value: Readonly<Record<string, unknown>>
}

export interface ResourceChange {
  readonly kind:
    | 'user'
    | 'access-key'
    | 'permission'
    | 'auto-subscription'
    | 'topic-rewrite'
    | 'ban'
    | 'bridge'
    | 'setting'
    | 'tenant'
    | 'tenant-export'
    | 'tenant-permission'
    | 'topic-permission'
  readonly tenant?: string
  readonly name: string
  /** Undefined: it goes. */
  readonly value: object | boolean | undefined
  /** 0: it must not exist; undefined: whatever is there. */
  readonly expectedVersion?: number
}

const PAGE = 500

export async function listResources(
  addresses: readonly string[],
  kind: ResourceChange['kind'],
): Promise<readonly StoredResource[]> {
  const found: StoredResource[] = []
  let pageToken = ''
  do {
    const request = { kind, tenant: undefined, namePrefix: '', pageSize: PAGE, pageToken }
    const reply = await askLeader<placement.ListResourcesReply>(addresses, (client, call, done) =>
      client.listResources(request, call.metadata, call.options, done),
    )
    for (const { tenant, name, version, value } of reply.resources) {
      found.push({ tenant, name, version, value: JSON.parse(value) })
    }
    pageToken = reply.nextPageToken
  } while (pageToken !== '')
  return found
}

/** All or none. Throws CONFLICT when an expected version does not hold. */
export async function changeResources(
  addresses: readonly string[],
  changes: readonly ResourceChange[],
  by: string,
): Promise<void> {
  const request = {
    changes: changes.map(({ kind, tenant = '', name, value, expectedVersion }) => ({
      key: { kind, tenant, name },
      value: value === undefined ? undefined : JSON.stringify(value),
      expectedVersion,
    })),
    by,
  }
  await askLeader<placement.ChangeResourcesReply>(addresses, (client, call, done) =>
    client.changeResources(request, call.metadata, call.options, done),
  )
}
