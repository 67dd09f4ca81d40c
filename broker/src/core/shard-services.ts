/**
 * State that a protocol keeps on shards: any broker asks, the owner of the shard answers, and storage has what must outlive
 * it. The calls are the protocol's own bytes. Nothing is known here of what they say.
 */
import { checkName, type KeyValue, type StorageAdapter } from '@robust/storage-adapters'
import { BrokerError } from './errors.ts'
import type { HostedShard, HostedShards } from './hosted-shard.ts'
import type { Clock } from './ports/clock.ts'
import type { Directory } from './ports/directory.ts'
import type { Peers } from './ports/peers.ts'
import { ShardClient } from './shard-client.ts'
import { shardOf } from './shard-hash.ts'
import { rangeOf, scanAll } from './stored.ts'

/** A shard, for as long as it is owned here: the same object all the time, and another one when it comes back. */
export interface OwnedShard {
  readonly shard: number
  /** It is owned here no more: what is written now is not kept. */
  readonly isLost: boolean
  /** Keys are the protocol's own. Rejects with BrokerError UNAVAILABLE, as does `list`. */
  get(key: string): Promise<Uint8Array | undefined>
  /** All keys that begin so, in order. */
  list(prefix: string): Promise<readonly KeyValue[]>
  /** Stages the value; undefined: the key goes. */
  put(key: string, value: Uint8Array | undefined): void
  /** Whatever `change` stages on the shard is in one commit. It must not wait for anything. */
  batch(change: () => void): void
  /** Resolves when everything staged so far is durable. False: the shard is lost, the outcome unknown. */
  committed(): Promise<boolean>
}

export type ShardService = (
  at: OwnedShard,
  body: Uint8Array,
  signal: AbortSignal | undefined,
) => Promise<Uint8Array>

export interface ShardCall {
  readonly body: Uint8Array
  /** How long an owner is looked for, ms. */
  readonly waitMs: number
  /** The caller gives up. */
  readonly signal?: AbortSignal | undefined
  /** It must not be carried out twice. */
  readonly isOnce?: boolean
}

export interface ShardServicesOptions {
  /** The protocol's; its keys begin with it. */
  readonly name: string
  readonly directory: Directory
  readonly hosted: HostedShards
  readonly peers: Peers
  readonly clock: Clock
  readonly storage: StorageAdapter
  /** This broker is certainly a member: what it owns nobody else does. */
  readonly isMember: () => boolean
}

const NO_BYTES = new Uint8Array(0)

export class ShardServices {
  readonly #options: ShardServicesOptions
  readonly #client: ShardClient
  readonly #owned = new WeakMap<HostedShard, OwnedShard>()

  constructor(options: ShardServicesOptions) {
    this.#options = options
    this.#client = new ShardClient(options)
  }

  /** The service answers whoever asks for a shard that is owned here. */
  offer(service: ShardService): void {
    const { hosted, name } = this.#options
    hosted.services.set(name, (target, body, signal) => service(this.#of(target), body, signal))
  }

  /** Owners have changed: calls that wait try again. */
  changed(): void {
    this.#client.changed()
  }

  /** For what belongs to no partition. */
  shardOf(key: string): number {
    const { name, directory } = this.#options
    return shardOf('service', `${name}/${key}`, directory.shardCount)
  }

  /** Undefined: it is not owned here. */
  owned(shard: number): OwnedShard | undefined {
    const { hosted, isMember } = this.#options
    const target = hosted.get(shard)
    return target?.writer.lost === false && isMember() ? this.#of(target) : undefined
  }

  allOwned(): readonly OwnedShard[] {
    // Each tenant asks every few seconds, and a loop costs a fraction of `flatMap`.
    const all: OwnedShard[] = []
    for (let shard = 0; shard < this.#options.directory.shardCount; shard++) {
      const owned = this.owned(shard)
      if (owned !== undefined) all.push(owned)
    }
    return all
  }

  /** One shard of each broker that owns any: for questions about all that is kept. */
  oneOfEach(): readonly number[] {
    return [...this.#byOwner().values()]
  }

  /** A shard by which the broker is asked for what only it knows; undefined: it owns none. */
  ownedBy(node: string): number | undefined {
    return this.#byOwner().get(node)
  }

  /** Answers to this broker wait in memory. */
  isCongested(node: string): boolean {
    const { directory, peers } = this.#options
    return node !== directory.self && peers.isCongested(node)
  }

  #byOwner(): ReadonlyMap<string, number> {
    const { directory } = this.#options
    const found = new Map<string, number>()
    for (let shard = directory.shardCount - 1; shard >= 0; shard--) {
      const owner = directory.owner(shard)
      if (owner !== undefined) found.set(owner.node, shard)
    }
    return found
  }

  /** Rejects with BrokerError: REFUSED, NOT_FOUND, or UNAVAILABLE when nobody answered in time. */
  async call(shard: number, { body, ...how }: ShardCall): Promise<Uint8Array> {
    const { name } = this.#options
    const request = () => ({ kind: 'service' as const, name, body })
    const { service } = await this.#client.ask(shard, { request, ...how })
    return service ?? NO_BYTES
  }

  #of(target: HostedShard): OwnedShard {
    const known = this.#owned.get(target)
    if (known !== undefined) return known
    const { storage, name } = this.#options
    const { shard, writer } = target
    const prefix = `${name}\0`
    const owned: OwnedShard = {
      shard,
      get isLost() {
        return writer.lost
      },
      get: (key) => readable(storage.get(shard, `${prefix}${key}`)),
      list: (from) => readable(listed(storage, shard, [`${prefix}${from}`, prefix.length])),
      put: (key, value) => {
        checkKey(`${prefix}${key}`)
        if (value === undefined) writer.delete(`${prefix}${key}`)
        else writer.put(`${prefix}${key}`, value)
      },
      batch: (change) => writer.batch(change),
      committed: () =>
        new Promise((resolve) => writer.onCommit((outcome) => resolve(outcome === 'committed'))),
    }
    this.#owned.set(target, owned)
    return owned
  }
}

/** Storage would refuse the whole commit, which costs everybody the shard. Throws BrokerError REFUSED. */
function checkKey(key: string): void {
  try {
    checkName(key, 'name')
  } catch (error) {
    throw new BrokerError('REFUSED', (error as Error).message)
  }
}

async function listed(
  storage: StorageAdapter,
  shard: number,
  [prefix, cut]: readonly [string, number],
) {
  const found: KeyValue[] = []
  for await (const { key, value } of scanAll(storage, shard, rangeOf(prefix))) {
    found.push({ key: key.slice(cut), value })
  }
  return found
}

async function readable<T>(reading: Promise<T>): Promise<T> {
  try {
    return await reading
  } catch (cause) {
    throw new BrokerError('UNAVAILABLE', 'the shard cannot be read now', { cause })
  }
}
