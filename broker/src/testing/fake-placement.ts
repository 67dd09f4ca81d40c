/** A Placement Center's resources, by compare-and-set as the real one, and brokers that follow them a moment later. */
import { type ServiceError, status } from '@grpc/grpc-js'
import type { placement } from '@robust/proto'
import { MetadataCache } from '../cluster/metadata-cache.ts'
import type { PlacementClient } from '../cluster/placement-client.ts'
import type { Clock } from '../core/ports/clock.ts'
import type { KnownResource } from '../core/ports/resources.ts'

type Done = (error: ServiceError | null, reply?: { readonly version: number }) => void

const NEWS_MS = 5
const NOTHING = {
  nodesChanged: [],
  nodesRemoved: [],
  shardsChanged: [],
  resourcesChanged: [],
  resourcesRemoved: [],
}

export class FakePlacement {
  readonly resources = new Map<string, KnownResource>()
  /** Changes that were asked for, in order, those that lost included. */
  readonly asked: (readonly placement.ResourceChange[])[] = []
  readonly #clock: Clock
  readonly #brokers: MetadataCache[] = []
  #index = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Makes the parts that a broker needs to change resources. */
  join(name: string) {
    const metadata = new MetadataCache(name)
    this.#brokers.push(metadata)
    const client = { changeResources: this.#changeResources }
    const ask: PlacementClient['ask'] = (invoke) =>
      new Promise((resolve, reject) => {
        invoke(client as never, (error, reply) => (error ? reject(error) : resolve(reply)))
      })
    const everybody = (index: number) => this.#brokers.map((broker) => broker.reached(index))
    const mesh = {
      allKnow: async (index: number) => void (await Promise.all(everybody(index))),
      everyoneSpeaks: () => true,
    }
    return { metadata, placement: { ask, leaseValid: true }, mesh, clock: this.#clock }
  }

  /** Gives the shard to the broker. */
  own(shard: number, owner: string): void {
    const shardsChanged = [{ shard, owner, opened: true, epoch: this.#index + 1 }]
    this.#tell({ ...NOTHING, shardsChanged: shardsChanged as placement.Shard[] })
  }

  /** In the order of the kinds and names. */
  names(): string[] {
    return [...this.resources.values()].map(({ kind, name }) => `${kind} ${name}`).sort()
  }

  readonly #changeResources = (
    { changes }: placement.ChangeResourcesRequest,
    _metadata: unknown,
    _options: unknown,
    done: Done,
  ): void => {
    this.asked.push(changes)
    const isAsExpected = ({ key, expectedVersion }: placement.ResourceChange): boolean =>
      expectedVersion === undefined ||
      expectedVersion === (this.resources.get(textOf(key))?.version ?? 0)
    if (!changes.every(isAsExpected)) {
      done({ code: status.ABORTED } as ServiceError)
      return
    }
    const version = this.#index + 1
    const resourcesChanged: KnownResource[] = []
    const resourcesRemoved: placement.ResourceKey[] = []
    for (const { key = { kind: '', tenant: '', name: '' }, value } of changes) {
      const known = this.resources.get(textOf(key))
      if (value === undefined) {
        if (this.resources.delete(textOf(key))) resourcesRemoved.push(key)
        continue
      }
      const resource = { ...key, created: known?.created ?? version, version, value }
      this.resources.set(textOf(key), resource)
      resourcesChanged.push(resource)
    }
    this.#tell({ ...NOTHING, resourcesChanged, resourcesRemoved })
    done(null, { version })
  }

  #tell(change: placement.Change): void {
    const index = ++this.#index
    this.#clock.after(NEWS_MS, () => {
      for (const broker of this.#brokers) broker.apply(index, change)
    })
  }
}

function textOf(key: placement.ResourceKey | undefined): string {
  return JSON.stringify(key)
}
