/**
 * Changes of the metadata by compare-and-set at the Placement Center's leader. A change is told as done when this
 * broker knows it, and every other one that can be reached.
 */
import { Metadata, type ServiceError, status } from '@grpc/grpc-js'
import type { placement } from '@robust/proto'
import { actorMetadata } from '@robust/proto'
import { BrokerError } from '../core/errors.ts'
import type { Actor } from '../core/ports/audit.ts'
import type { Clock } from '../core/ports/clock.ts'
import type { MetadataCache } from './metadata-cache.ts'
import type { PeerMesh } from './peer-mesh.ts'
import type { PlacementClient } from './placement-client.ts'

export interface ResourceChanges {
  readonly metadata: MetadataCache
  readonly placement: Pick<PlacementClient, 'ask'>
  readonly mesh: Pick<PeerMesh, 'allKnow'>
  readonly clock: Clock
  /** Absent: the broker acts by itself. */
  readonly actor?: Actor | undefined
}

/** The options of a store that sees and changes the resources of one tenant only. */
export interface TenantChanges extends ResourceChanges {
  readonly tenant: string
}

export interface SweeperChanges extends ResourceChanges {
  readonly placement: Pick<PlacementClient, 'ask' | 'leaseValid'>
}

/**
 * The owner of the first shard sweeps, once it knows everything: only then what is not known is gone. It needs its lease, since
 * a broker that wakes from a pause runs its timers before it hears any news.
 */
export function isSweeper({ metadata, placement }: SweeperChanges): boolean {
  return metadata.knows(0) && metadata.owner(0)?.node === metadata.self && placement.leaseValid
}

/** The Placement Center takes 1,000. */
export const CHANGES_AT_ONCE = 500
const CALL_MS = 2_000
const BY_MAX = 255
/** A broker that does not hear of changes for so long is about to be removed, or loads everything anew. */
const KNOWN_MS = 5_000
/** Until a change by somebody else has come here, ms. */
const RETRY_MS = 50

/**
 * All of them or none. Resolves with the new version; undefined: something of another
 * version is there. Rejects with BrokerError: REFUSED, UNAVAILABLE (the outcome is unknown then).
 */
export async function changeResources(
  options: ResourceChanges,
  changes: placement.ResourceChange[],
): Promise<number | undefined> {
  let version: number
  try {
    const { actor = { by: options.metadata.self } } = options
    const request = { changes, by: actor.by.slice(0, BY_MAX) }
    const reply = await options.placement.ask<placement.ChangeResourcesReply>((client, done) =>
      client.changeResources(request, actorMetadata(actor), deadline(), done),
    )
    version = reply.version
  } catch (error) {
    if ((error as ServiceError).code === status.ABORTED) return undefined
    throw brokerError(error as ServiceError)
  }
  await knownEverywhere(options, version)
  return version
}

export interface ResourceAt {
  readonly kind: string
  readonly tenant: string
  readonly name: string
}

type Value = Readonly<Record<string, unknown>>

/** More often only who changes the same thing all the time is in the way. */
const ATTEMPTS = 5

/**
 * `edit` gets the value as it is now (undefined: there is none) and answers what it is to be (undefined: it goes); it
 * may throw. Rejects with BrokerError: REFUSED, UNAVAILABLE (the outcome is unknown then, or others change it).
 */
export function editResource(
  options: ResourceChanges,
  key: ResourceAt,
  edit: (now: Value | undefined) => Value | undefined,
): Promise<void> {
  return keepTrying(options, `${key.kind} ${key.name}`, () => {
    const known = options.metadata.resources.get(key.kind, key.tenant, key.name)
    const edited = edit(known && (JSON.parse(known.value) as Value))
    if (known === undefined && edited === undefined) return []
    const value = edited && JSON.stringify(edited)
    return [{ key, value, expectedVersion: known?.version ?? 0 }]
  })
}

/** Changes by what is known now, and again while somebody else was first. Rejects as `editResource`. */
export async function keepTrying(
  options: ResourceChanges,
  what: string,
  changesNow: () => placement.ResourceChange[],
): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const changes = changesNow()
    if (changes.length === 0) return
    if ((await changeResources(options, changes)) !== undefined) return
    // The other change comes with the watch.
    await new Promise<void>((resolve) => options.clock.after(RETRY_MS, resolve))
  }
  throw new BrokerError('UNAVAILABLE', `${what} changes all the time`)
}

/** Asks the leader. Undefined: there is no such resource. Rejects with BrokerError UNAVAILABLE. */
export async function keptVersion(
  { placement }: ResourceChanges,
  key: ResourceAt,
): Promise<number | undefined> {
  try {
    const found = await placement.ask<placement.Resource>((client, done) =>
      client.getResource({ key }, new Metadata(), deadline(), done),
    )
    return found.version
  } catch (error) {
    if ((error as ServiceError).code === status.NOT_FOUND) return undefined
    throw brokerError(error as ServiceError)
  }
}

/** The highest version that a broker has waited for, in vain or not. Clients declare the same things again and again. */
const waitedFor = new WeakMap<MetadataCache, number>()

/** Resolves when this broker knows the version, and every other one that can be reached. It asks no Placement Center. */
export async function knownEverywhere(options: ResourceChanges, version: number): Promise<void> {
  const { metadata, mesh, clock } = options
  if (version <= (waitedFor.get(metadata) ?? 0)) return
  const everywhere = metadata.reached(version).then(() => mesh.allKnow(version))
  await atMost(clock, KNOWN_MS, everywhere)
  waitedFor.set(metadata, Math.max(version, waitedFor.get(metadata) ?? 0))
}

/** Resolves when `work` does, or when the time is up. `work` must not reject. */
export function atMost(clock: Clock, ms: number, work: Promise<void>): Promise<void> {
  return new Promise<void>((resolve) => {
    const timer = clock.after(ms, resolve)
    void work.then(() => {
      timer.cancel()
      resolve()
    })
  })
}

export function brokerError({ code, details, message }: ServiceError): BrokerError {
  const isRefusal = code === status.INVALID_ARGUMENT || code === status.RESOURCE_EXHAUSTED
  return new BrokerError(isRefusal ? 'REFUSED' : 'UNAVAILABLE', details || message)
}

export function deadline(): { deadline: number } {
  return { deadline: Date.now() + CALL_MS }
}
