/**
 * Exactly-once messages of a group that are one member's: nobody else may get them. [MQTT-4.8.2-4] [MQTT-4.8.2-5] A claim is
 * stored before its message is sent, so the next owner knows it. The message stays in the queue until the member has it.
 */
import type { StorageAdapter } from '@robust/storage-adapters'
import type { QueuePosition, Received } from '../core/queues/queue-requests.ts'
import type { ShardWriter } from '../core/shard-writer.ts'
import { decodeJson, encodeJson, rangeOf, scanAll } from '../core/stored.ts'

export interface Claimant {
  readonly session: string
  /** The attachment of a session that ends with its connection. Undefined: the session is durable. */
  readonly at: string | undefined
}

export interface Claim extends Claimant {
  readonly place: string
  /** `ended`: its session has, and nobody gets the message. */
  state: 'storing' | 'sent' | 'ended'
  /** The message, once the queue has given it out again: no consumer has it then. */
  held: Received | undefined
}

export class GroupClaims {
  readonly #writer: ShardWriter
  readonly #prefix: string
  readonly #claims = new Map<string, Claim>()

  /** The keys are below the prefix of the group's queue, and go with it. */
  constructor(writer: ShardWriter, queuePrefix: string) {
    this.#writer = writer
    this.#prefix = `${queuePrefix}claim/`
  }

  async load(storage: StorageAdapter): Promise<void> {
    const range = rangeOf(this.#prefix)
    for await (const { key, value } of scanAll(storage, this.#writer.shard, range)) {
      const place = key.slice(this.#prefix.length)
      const { session, at } = decodeJson<Claimant>(value)
      this.#claims.set(place, { session, at, place, state: 'sent', held: undefined })
    }
  }

  get(position: QueuePosition): Claim | undefined {
    return this.#claims.size === 0 ? undefined : this.#claims.get(placeOf(position))
  }

  all(): Claim[] {
    return [...this.#claims.values()]
  }

  of(session: string): Claim[] {
    return this.all().filter((claim) => claim.session === session)
  }

  /** `send` runs when the claim is stored, unless it was deleted meanwhile. */
  add(position: QueuePosition, claimant: Claimant, send: () => void): void {
    const place = placeOf(position)
    const claim: Claim = { ...claimant, place, state: 'storing', held: undefined }
    this.#claims.set(place, claim)
    this.#writer.put(this.#prefix + place, encodeJson(claimant))
    this.#writer.onCommit((outcome) => {
      if (outcome === 'lost' || this.#claims.get(place) !== claim) return
      claim.state = 'sent'
      send()
    })
  }

  delete({ place }: Claim): void {
    this.#claims.delete(place)
    this.#writer.delete(this.#prefix + place)
  }
}

function placeOf({ level, offset }: QueuePosition): string {
  return `${level}/${offset}`
}
