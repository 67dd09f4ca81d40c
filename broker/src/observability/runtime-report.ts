/** The load of this broker, as it is told to the Placement Center with each heartbeat. */
import type { placement } from '@robust/proto'

export interface Load {
  readonly connections: number
  readonly sessions: number
  readonly subscriptions: number
  /** These since the start of the process. */
  readonly messagesIn: number
  readonly messagesOut: number
  readonly bytesIn: number
  readonly bytesOut: number
  readonly clientsMoved: number
  /** Subscriptions and members of groups that came or went. */
  readonly readerChanges?: number
  readonly throttled: boolean
  readonly shards: readonly ShardCounters[]
  readonly protocols: readonly placement.ProtocolTotals[]
  /** Somebody who tries passwords; empty: nobody has for a while. */
  readonly suspect: string
}

/** Since the shard was opened here. */
export interface ShardCounters {
  readonly shard: number
  /** Tells two times that it was opened apart. */
  readonly epoch: number
  readonly commits: number
  readonly operations: number
  readonly bytes: number
  readonly sessions: number
  /** The last commit that storage has acknowledged. */
  readonly commitNumber: number
  readonly queueChanges?: number
}

/** Each call of the returned function reports the rates since the call before. */
export function createRuntimeReport(
  load: () => Load,
  loop: { takeLoopDelayMs(): number },
  storageTrouble: () => string,
): () => placement.RuntimeReport {
  let at = performance.now()
  let before = { ...load(), cpuUs: cpuUs() }
  return () => {
    const now = performance.now()
    const seconds = Math.max(0.001, (now - at) / 1000)
    const newest = { ...load(), cpuUs: cpuUs() }
    const earlier = before
    at = now
    before = newest
    return {
      connections: newest.connections,
      sessions: newest.sessions,
      subscriptions: newest.subscriptions,
      messagesInPerSecond: (newest.messagesIn - earlier.messagesIn) / seconds,
      messagesOutPerSecond: (newest.messagesOut - earlier.messagesOut) / seconds,
      bytesInPerSecond: (newest.bytesIn - earlier.bytesIn) / seconds,
      bytesOutPerSecond: (newest.bytesOut - earlier.bytesOut) / seconds,
      eventLoopDelayMs: loop.takeLoopDelayMs(),
      memoryBytes: process.memoryUsage.rss(),
      cpuFraction: (newest.cpuUs - earlier.cpuUs) / 1e6 / seconds,
      shards: shardRates(newest.shards, earlier.shards, seconds),
      throttled: newest.throttled,
      clientsMoved: newest.clientsMoved,
      suspect: newest.suspect,
      readerChanges: newest.readerChanges,
      storageTrouble: storageTrouble() || undefined,
      protocols: [...newest.protocols],
    }
  }
}

function cpuUs(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}

/** A shard that was opened since the last report counts from its opening. */
export function shardRates(
  newest: readonly ShardCounters[],
  earlier: readonly ShardCounters[],
  seconds: number,
): placement.ShardLoad[] {
  const known = new Map(earlier.map((counters) => [counters.shard, counters]))
  return newest.map((now) => {
    const last = known.get(now.shard)
    const before = last?.epoch === now.epoch ? last : undefined
    return {
      shard: now.shard,
      commitsPerSecond: (now.commits - (before?.commits ?? 0)) / seconds,
      operationsPerSecond: (now.operations - (before?.operations ?? 0)) / seconds,
      bytesPerSecond: (now.bytes - (before?.bytes ?? 0)) / seconds,
      sessions: now.sessions,
      epoch: now.epoch,
      commitNumber: now.commitNumber,
      queueChanges: now.queueChanges,
    }
  })
}
