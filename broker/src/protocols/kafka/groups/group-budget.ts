/**
 * Memory budget of groups: members are bounded by what they send, for each group, which is stored as one, and for all
 * groups of a broker.
 */
import { ERROR } from '../errors.ts'
import { GROUP_BYTES_MAX, GROUPS_BYTES_MAX } from '../limits.ts'

/** Memory of all groups of a broker. */
export interface GroupsMemory {
  bytes: number
  /** How often that has changed, as it does when a member comes or goes. */
  changes: number
}

export class GroupBudget {
  readonly #all: GroupsMemory
  readonly #taken = new Map<string, number>()
  #bytes = 0

  constructor(all: GroupsMemory) {
    this.#all = all
  }

  /** Error for a member that wants to take so much, instead of what it takes; NONE: there is room. */
  refusalOf(memberId: string, bytes: number): number {
    const more = bytes - (this.#taken.get(memberId) ?? 0)
    if (more <= 0) return ERROR.NONE
    if (this.#bytes + more > GROUP_BYTES_MAX) return ERROR.GROUP_MAX_SIZE_REACHED
    // Others will go: it may ask again.
    return this.#all.bytes + more > GROUPS_BYTES_MAX ? ERROR.COORDINATOR_NOT_AVAILABLE : ERROR.NONE
  }

  take(memberId: string, bytes: number): void {
    const more = bytes - (this.#taken.get(memberId) ?? 0)
    this.#taken.set(memberId, bytes)
    this.#bytes += more
    this.#all.bytes += more
    if (more !== 0) this.#all.changes++
  }

  free(memberId: string): void {
    this.take(memberId, 0)
    this.#taken.delete(memberId)
  }

  clear(): void {
    for (const memberId of [...this.#taken.keys()]) this.free(memberId)
  }
}

/** A member that says nothing, with its timers, and each thing that it says besides the thing itself. */
const MEMBER_BYTES = 512
const THING_BYTES = 64

export function bytesOf(said: readonly (string | Buffer | null)[]): number {
  return said.reduce((sum, one) => sum + THING_BYTES + (one?.length ?? 0), MEMBER_BYTES)
}
