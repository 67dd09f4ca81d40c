/** Groups of consumers as operators look at them and change them, whatever protocol they are of. */

export interface ListedGroup {
  readonly name: string
  readonly type: string
  readonly state: string
  readonly members: number
}

export interface AssignedPartitions {
  readonly topic: string
  readonly partitions: readonly number[]
}

export interface DescribedGroup {
  readonly name: string
  readonly type: string
  readonly state: string
  /** How partitions are spread over members. */
  readonly protocol: string
  /** The reason for the last rebalance, in the words of a client; empty: none was given. */
  readonly reason: string
  readonly members: readonly {
    readonly memberId: string
    /** Empty: it is no static member. */
    readonly instanceId: string
    readonly clientId: string
    readonly clientHost: string
    readonly partitions: readonly AssignedPartitions[]
  }[]
  readonly offsets: readonly {
    readonly topic: string
    readonly partition: number
    readonly offset: number
    /** So many records beyond the offset were acknowledged out of order. They are no lag. */
    readonly done?: number
    /** Wall clock, ms. */
    readonly committedAtMs: number
  }[]
}

export interface SoughtOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** Undefined as an answer: the group is coordinated elsewhere. All reject with BrokerError UNAVAILABLE. */
export interface GroupAdministration {
  /** Protocols may have groups of the same name, so all but one mark theirs. That one lacks this, and gets all other names. */
  claims?(name: string): boolean
  /** Lists the groups that are coordinated here. */
  list(): Promise<readonly ListedGroup[]>
  /** Null: there is none of that name. */
  describe(name: string): Promise<DescribedGroup | null | undefined>
  /** False: the group was made. Rejects with REFUSED when it has members, NOT_FOUND when a partition is not there. */
  seek(name: string, offsets: readonly SoughtOffset[]): Promise<boolean | undefined>
  /** False: there was none. Rejects with REFUSED when it has members. */
  delete(name: string): Promise<boolean | undefined>
  /** The offset of the first record of that time or later; null: all are earlier. One protocol answers for all. */
  offsetForTime?(
    place: Omit<SoughtOffset, 'offset'>,
    timeMs: number,
  ): Promise<number | null | undefined>
}
