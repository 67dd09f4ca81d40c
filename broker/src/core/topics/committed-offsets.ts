/**
 * The state of groups of consumers, on the shard of each: the offset that it has committed for every partition with
 * the consumer's remark, and the coordinator's own state, which is opaque here. Offsets are kept by the id of the
 * topic: a topic made anew is begun at its beginning.
 */
import type { KeyValue, StorageAdapter } from '@robust/storage-adapters'
import { BrokerError } from '../errors.ts'
import type { HostedShard, HostedShards } from '../hosted-shard.ts'
import { GROUP_CHANGE_BYTES_MAX } from '../limits.ts'
import type { Directory, ShardOwner } from '../ports/directory.ts'
import { shardOf } from '../shard-hash.ts'
import type { CommitOutcome, ShardWriter } from '../shard-writer.ts'
import { decodeJson, encodeJson, rangeOf, scanAll } from '../stored.ts'
import { DEFAULT_TENANT, qualified, tenantOfName, unqualified } from '../tenants.ts'
import type {
  TransactionNumber,
  TransactionParticipant,
} from '../transactions/transaction-participant.ts'
import { type CommittedOffset, committedKey, committedPrefix } from './committed-key.ts'

export type { TransactionNumber } from '../transactions/transaction-participant.ts'
export type { CommittedOffset } from './committed-key.ts'

/** A group's changes in one commit. */
export interface GroupChange {
  readonly commit?: readonly CommittedOffset[]
  readonly forget?: readonly CommittedOffset[]
  /** Null: the group is gone, with all that it has committed, and all that a transaction would commit of it. */
  readonly state?: object | null
}

/** `lost`: the shard is, and the outcome is unknown. `too-large`: it cannot be kept, and nothing has changed. */
export type ChangeOutcome = CommitOutcome | 'too-large'

/** One group, while its shard is owned here. */
export interface OffsetsHome {
  readonly isServed: boolean
  /** Nothing is changed through this home any more, so the group may be loaded again through another one. */
  leave(): void
  /** This and the next reject with BrokerError UNAVAILABLE. */
  load(): Promise<readonly CommittedOffset[]>
  /** The stored state of the group, once storage has all that earlier homes have staged; undefined: none. */
  loadState(): Promise<unknown>
  /** Resolves when it is durable. */
  change(change: GroupChange): Promise<ChangeOutcome>
  /** Changes when a transaction has committed offsets: what was loaded is no longer true. */
  readonly revision: number
  /** Does the same as `change` once the transaction is committed. */
  commitWith(
    transaction: TransactionNumber,
    offsets: readonly CommittedOffset[],
  ): Promise<CommitOutcome>
  /** The offsets of transactions that go on. Rejects with BrokerError UNAVAILABLE. */
  pending(): Promise<readonly CommittedOffset[]>
  readonly verifications: TransactionParticipant['verifications']
}

export function shardOfGroup(group: string, shardCount: number): number {
  return shardOf('consumer-offsets', group, shardCount)
}

export interface CommittedOffsetsOptions {
  /** Only the groups of this tenant are seen. Absent: `default`. */
  readonly tenant?: string
  readonly directory: Directory
  readonly hosted: HostedShards
  readonly storage: StorageAdapter
  /** This broker is certainly a member: what it owns nobody else does. */
  readonly isMember: () => boolean
}

export class CommittedOffsets {
  readonly #options: CommittedOffsetsOptions
  readonly #tenant: string
  /** The newest change of each group that is not durable yet. */
  readonly #staged = new Map<string, Promise<CommitOutcome>>()

  constructor(options: CommittedOffsetsOptions) {
    this.#options = options
    this.#tenant = options.tenant ?? DEFAULT_TENANT
  }

  owner(group: string): ShardOwner | undefined {
    return this.#options.directory.owner(this.#shardOf(qualified(this.#tenant, group)))
  }

  /** Undefined: the group's shard is not owned here. The same while the same owner has it: `isServed`. */
  home(name: string): OffsetsHome | undefined {
    const group = qualified(this.#tenant, name)
    const shard = this.#shardOf(group)
    const hosted = this.#hosted(shard)
    if (hosted === undefined) return undefined
    let isLeft = false
    const isServed = () => !isLeft && this.#hosted(shard) === hosted
    const { storage } = this.#options
    const { participant } = hosted.transactions
    return {
      get isServed() {
        return isServed()
      },
      leave: () => {
        isLeft = true
      },
      get revision() {
        return participant.revisionOf(group)
      },
      verifications: participant.verifications,
      pending: () => participant.pendingOffsets(group).catch(unavailable),
      commitWith: (transaction, offsets) =>
        isServed()
          ? this.#note(group, participant.keepOffsets(group, transaction, offsets))
          : Promise.resolve('lost'),
      load: () =>
        scanned(storage, hosted.shard, committedPrefix(group)).then(valuesOf<CommittedOffset>),
      loadState: async () => {
        await this.#staged.get(group)
        const found = await storage.get(hosted.shard, stateKey(group)).catch(unavailable)
        return found === undefined ? undefined : decodeJson(found)
      },
      change: (change) => {
        if (!isServed()) return Promise.resolve('lost')
        const { writer } = hosted
        const values = valuesOfChange(group, change)
        if (values === undefined) return Promise.resolve('too-large')
        writer.batch(() => {
          stage(writer, values)
          if (change.state !== null) return
          const { from, to } = rangeOf(committedPrefix(group))
          writer.deleteRange(from, to)
          participant.forgetOffsets(group)
        })
        // This is not in the batch, since any number of transactions may be open.
        participant.overtakeOffsets(group, change.commit ?? [])
        return this.#note(group, new Promise((resolve) => writer.onCommit(resolve)))
      },
    }
  }

  #note(group: string, staged: Promise<CommitOutcome>): Promise<CommitOutcome> {
    this.#staged.set(group, staged)
    void staged.then(() => this.#staged.get(group) === staged && this.#staged.delete(group))
    return staged
  }

  /** The stored state of a group, whoever coordinates it. Rejects with BrokerError UNAVAILABLE. */
  async stateOf(name: string): Promise<unknown> {
    const group = qualified(this.#tenant, name)
    const found = await this.#options.storage
      .get(this.#shardOf(group), stateKey(group))
      .catch(unavailable)
    return found === undefined ? undefined : decodeJson(found)
  }

  /** The names of the groups on the shards that are owned here. Rejects with BrokerError UNAVAILABLE. */
  async names(): Promise<readonly string[]> {
    const { directory, storage } = this.#options
    const scans = Array.from({ length: directory.shardCount }, (_, shard) => {
      const hosted = this.#hosted(shard)
      return hosted === undefined ? [] : scanned(storage, hosted.shard, STATES)
    })
    const names = (await Promise.all(scans)).flat().map(({ key }) => key.slice(STATES.length))
    return names.filter((name) => tenantOfName(name) === this.#tenant).map(unqualified)
  }

  #shardOf(group: string): number {
    return shardOfGroup(group, this.#options.directory.shardCount)
  }

  #hosted(shard: number): HostedShard | undefined {
    const hosted = this.#options.hosted.get(shard)
    return hosted?.writer.lost === false && this.#options.isMember() ? hosted : undefined
  }
}

async function scanned(
  storage: StorageAdapter,
  shard: number,
  prefix: string,
): Promise<readonly KeyValue[]> {
  const found: KeyValue[] = []
  try {
    for await (const pair of scanAll(storage, shard, rangeOf(prefix))) found.push(pair)
  } catch (error) {
    unavailable(error)
  }
  return found
}

function valuesOf<T>(pairs: readonly KeyValue[]): readonly T[] {
  return pairs.map(({ value }) => decodeJson<T>(value))
}

function unavailable(cause: unknown): never {
  throw new BrokerError('UNAVAILABLE', 'what is kept of groups cannot be read now', { cause })
}

/** By key; null: it goes. */
type Values = readonly (readonly [key: string, value: Uint8Array | null])[]

/** Undefined: it is too large to be kept. */
function valuesOfChange(group: string, change: GroupChange): Values | undefined {
  const { commit = [], forget = [], state } = change
  const values: [string, Uint8Array | null][] = []
  let bytes = 0
  const put = (key: string, value: object): void => {
    if (bytes > GROUP_CHANGE_BYTES_MAX) return
    const encoded = encodeJson(value)
    values.push([key, encoded])
    bytes += Buffer.byteLength(key) + encoded.length
  }
  try {
    for (const offset of commit) put(committedKey(group, offset), offset)
    if (state !== undefined && state !== null) put(stateKey(group), state)
  } catch (error) {
    // Longer than any text can be.
    if (!(error instanceof RangeError)) throw error
    return undefined
  }
  for (const offset of new Set(forget)) values.push([committedKey(group, offset), null])
  if (state === null) values.push([stateKey(group), null])
  return bytes > GROUP_CHANGE_BYTES_MAX ? undefined : values
}

function stage(writer: ShardWriter, values: Values): void {
  for (const [key, value] of values) {
    if (value === null) writer.delete(key)
    else writer.put(key, value)
  }
}

export const STATES = 'consumer-group\0'

function stateKey(group: string): string {
  return `${STATES}${group}`
}
