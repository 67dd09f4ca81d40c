/**
 * Answers of the broker's HTTP interface, as pages get them. The broker's routes are typed by them, so the two cannot
 * drift apart. Times are Unix time in milliseconds, payloads base64.
 */

export interface Page<Item> {
  readonly items: readonly Item[]
  /** The value of `after` for the next page; null: this is the last one. */
  readonly next: string | null
  /** So many shards are not served, and the page lacks what they keep. */
  readonly missingShards?: number
}

/** The user who looks, and the broker that answers. */
export interface Visit {
  readonly user: string
  readonly mayChange: boolean
  /** There are no users: everybody on this machine may do everything. */
  readonly isOpen: boolean
  /** The broker that answers. */
  readonly node: string
  readonly clusterId: string
  readonly version: string
  /** The cluster runs on this machine, and may be broken on purpose. */
  readonly isLocal: boolean
}

export interface Endpoint {
  readonly protocol: string
  readonly host: string
  readonly port: number
}

export interface BrokerState {
  readonly node: string
  /** `silent`: its heartbeats have stopped, and it is about to be removed. `absent`: it belongs to a cluster of this machine, and is no member now. */
  readonly state: 'active' | 'draining' | 'silent' | 'absent'
  readonly version: string
  readonly shards: number
  readonly endpoints: readonly Endpoint[]
}

export interface PlacementState {
  /** Empty: nobody leads. */
  readonly leader: string
  readonly term: number
  readonly hasQuorum: boolean
  readonly members: readonly { readonly node: string; readonly isHealthy: boolean }[]
}

/** The part that changes seldom. */
export interface Overview {
  readonly clusterId: string
  readonly health: 'healthy' | 'degraded' | 'critical'
  readonly reasons: readonly string[]
  /** Undefined: it does not answer. */
  readonly placement: PlacementState | undefined
  readonly brokers: readonly BrokerState[]
  /** By their numbers. An owner that has not opened its shard yet is marked by `~` before its name; empty: none. */
  readonly shards: readonly string[]
}

export interface ProtocolRates {
  readonly connections: number
  /** Messages per second. */
  readonly in: number
  readonly out: number
}

export interface BrokerLoad extends ProtocolRates {
  /** Share of one core. */
  readonly cpu: number
  readonly memoryBytes: number
  readonly loopDelayMs: number
}

/** One second of the cluster. */
export interface Sample {
  readonly timeMs: number
  readonly protocols: Readonly<Record<string, ProtocolRates>>
  readonly brokers: Readonly<Record<string, BrokerLoad>>
}

export interface ClusterEvent {
  readonly sequence: number
  readonly timeMs: number
  readonly kind: string
  /** A node, or what was changed. */
  readonly subject: string
  readonly reason: string
  readonly shards: readonly number[]
}

export interface Header {
  readonly name: string
  readonly value: string
}

/** A message, wherever it was found. */
export interface ShownMessage {
  readonly timeMs: number
  readonly address: string
  readonly payload: string
  /** Size of the whole payload; more than was sent when it was cut. */
  readonly bytes: number
  readonly headers: readonly Header[]
  readonly key?: string
  readonly partition?: number
  readonly offset?: number
  readonly messageId?: string
  readonly deliveries?: number
  readonly protocol?: string
  readonly retain?: boolean
  readonly qos?: number
}

export interface TopicSummary {
  readonly name: string
  readonly partitions: number
  readonly capture: readonly string[]
  /** Null: storage did not tell in time. */
  readonly records: number | null
}

export interface TopicState extends TopicSummary {
  readonly config: Readonly<Record<string, number | string | null>>
  readonly parts: readonly {
    readonly partition: number
    readonly shard: number
    readonly owner: string
    readonly startOffset: number
    readonly endOffset: number
  }[]
}

export interface QueueState {
  readonly name: string
  readonly owner: string
  readonly shard: number
  readonly bindings: readonly string[]
  /** Null: its owner did not answer in time. */
  readonly counts: {
    readonly ready: number
    readonly inFlight: number
    readonly delayed: number
    readonly bytes: number
    readonly oldestAgeMs: number
    readonly consumers: number
  } | null
  readonly config: Readonly<Record<string, unknown>>
}

export interface RedriveState {
  readonly task: string
  readonly state: string
  /** Null: each message goes back to where it came from. */
  readonly to: string | null
  readonly moved: number
  readonly toMove: number
  readonly startedAtMs: number
  readonly failure: string
}

export interface GroupSummary {
  readonly name: string
  readonly type: string
  readonly state: string
  readonly members: number
}

export interface GroupState extends GroupSummary {
  /** Messages that it was behind in the last hour, the oldest first. */
  readonly lags: readonly { readonly timeMs: number; readonly lag: number }[]
  readonly consumers: readonly {
    readonly memberId: string
    readonly clientId: string
    readonly host: string
    readonly partitions: readonly {
      readonly topic: string
      readonly partitions: readonly number[]
    }[]
  }[]
  readonly offsets: readonly {
    readonly topic: string
    readonly partition: number
    /** Null: nothing is committed. */
    readonly offset: number | null
    readonly startOffset: number
    readonly endOffset: number
    /** So many records beyond the offset were acknowledged out of order. They are no lag. */
    readonly done: number
    readonly committedAtMs: number
  }[]
}

export interface UserState {
  readonly name: string
  readonly tags: readonly string[]
  readonly tenant: string
  /** Virtual hosts in which it has permissions of AMQP, which are no rules. */
  readonly vhosts: readonly string[]
  readonly hasPassword: boolean
  readonly isDisabled: boolean
}

export interface RuleState {
  readonly id: string
  readonly user: string
  readonly action: string
  readonly pattern: string
  readonly allow: boolean
  /** Further conditions, in words; empty: there are none. */
  readonly only: string
}

export interface SettingState {
  readonly name: string
  readonly description: string
  readonly value: unknown
  readonly fallback: unknown
  /** `cluster`: set for all; `flag`: of this broker's process; `default`. */
  readonly origin: 'cluster' | 'flag' | 'default'
  readonly unit: string
  readonly role: string
  readonly type: 'integer' | 'boolean' | 'choice' | 'text'
  readonly choices: readonly string[]
}

export interface SettingVersion {
  readonly version: number
  readonly timeMs: number
  /** Null: the default held again. */
  readonly value: unknown
  readonly by: string
}

/** A process of the cluster of this machine. */
export interface LocalNode {
  readonly name: string
  readonly role: string
  readonly state: 'running' | 'paused' | 'stopped'
  /** Nothing that it sends reaches any other node. */
  readonly isCut: boolean
}

/** Numbered messages through a queue, which say what a fault has cost. */
export interface LoadState {
  readonly isRunning: boolean
  readonly acknowledged: number
  readonly received: number
  /** Acknowledged and not received yet. */
  readonly waiting: number
  /** Waiting although the queue is empty. */
  readonly lost: number
  readonly twice: number
  /** Sends that were not acknowledged. */
  readonly failed: number
  /** The longest time without an acknowledgement. */
  readonly longestGapMs: number
}

export interface ChaosState {
  readonly scenarios: readonly string[]
  readonly isRunning: boolean
  /** The text that `robust chaos run` has printed, in this run or the last. */
  readonly output: string
}

export interface LocalState {
  /** `fixed`: the cluster was started without `--breakable`. */
  readonly links: 'fixed' | 'whole' | 'disturbed'
  readonly chaos: ChaosState
  readonly nodes: readonly LocalNode[]
  readonly load: LoadState
}
