/**
 * Messages of lite topics for the members of a group, at the owners of the queues. A group is as far in each lite topic as
 * its members are, by itself: to whoever keeps leases each lite topic is a group of its own.
 */
import { BrokerError } from '../../../core/errors.ts'
import type { Clock } from '../../../core/ports/clock.ts'
import type { PartitionLog, TopicLogs } from '../../../core/topics/topic-logs.ts'
import { PARTIAL_POLL_MS } from '../limits.ts'
import { turns } from '../turns.ts'
import type { Answering } from './calls.ts'
import { liteGroupOf } from './lite-groups.ts'
import { LiteIndex } from './lite-index.ts'
import { isTooLarge, watch } from './partitions.ts'
import {
  type Found,
  type PopAsked,
  type Popped,
  type Pops,
  type Queue,
  rejectLarge,
  verdictOn,
  withdrawUnread,
} from './pops.ts'

export interface LitePopAsked extends Omit<PopAsked, 'partitions' | 'filter'> {
  /** Lite topics by partition. */
  readonly lites: readonly (readonly [partition: number, lites: readonly string[]])[]
}

export interface LiteStats {
  readonly lite: string
  readonly messages: number
  /** The messages before the first one that the group has not done; all of them if no group is named. */
  readonly done: number
  /** When the last of those was stored, and the next one; 0: there is none. */
  readonly lastMs: number
  readonly nextMs: number
}

export interface LitePopCalls {
  /** `count`: of all lite topics of the queue. `stats`: of those that are asked for and have messages. */
  readonly liteStats: {
    readonly asked: {
      readonly topic: string
      readonly partition: number
      readonly lites: readonly string[]
      readonly group?: string | undefined
    }
    readonly told: { readonly count: number; readonly stats: readonly LiteStats[] }
  }
  readonly popLite: {
    readonly asked: LitePopAsked
    /** `lites`: that of each message. */
    readonly told: { readonly popped: readonly Popped[]; readonly lites: readonly string[] }
  }
  /** The group reads on from there, whatever it has done: from an offset, or a time, or so many messages before the end. */
  readonly beginLite: {
    readonly asked: {
      readonly group: string
      readonly topic: string
      readonly partition: number
      readonly lite: string
      readonly at: { readonly offset?: number; readonly timestamp?: number; readonly tail?: number }
    }
    readonly told: Readonly<Record<string, never>>
  }
}

export interface LitePopsOptions {
  readonly topics: TopicLogs
  readonly clock: Clock
  readonly pops: Pops
}

interface Part {
  readonly partition: number
  readonly index: LiteIndex
  readonly lites: readonly string[]
}

interface LiteFound extends Found {
  readonly lite: string
}

export class LitePops implements Pick<Answering, keyof LitePopCalls> {
  readonly #options: LitePopsOptions
  readonly #firstOf = turns(3)
  readonly #indexes = new WeakMap<PartitionLog, LiteIndex>()

  constructor(options: LitePopsOptions) {
    this.#options = options
  }

  readonly popLite: Answering['popLite'] = async (asked, { signal }) => {
    const { clock, pops } = this.#options
    pops.noteRetries(asked)
    let untilMs = clock.nowMs() + asked.waitMs
    for (;;) {
      const parts = await this.#parts(asked)
      if (parts.length < asked.lites.length)
        untilMs = Math.min(untilMs, clock.nowMs() + PARTIAL_POLL_MS)
      // A shard that was lost while its log was read would wake nobody.
      if (parts.some(({ index }) => !index.isServed)) continue
      // The watch begins first, because messages may come while the groups are loaded.
      const news = watch(
        (tell) => parts.map(({ index, lites }) => index.onMessage(lites, tell)),
        signal,
      )
      const queues = await this.#queues(parts, asked).catch(news.fail)
      news.add((tell) => queues.map(({ share }) => share.onAvailable(tell)))
      const found = await pops
        .collect(queues, { asked, signal }, (queue, most) => this.#take(queue, asked, most))
        .catch(news.fail)
      if (found.length > 0 || clock.nowMs() >= untilMs || signal?.aborted === true) {
        news.stop()
        const told = pops.told(found, asked)
        return { ...told, lites: found.slice(0, told.popped.length).map(({ lite }) => lite) }
      }
      await news.within(untilMs - clock.nowMs(), clock)
    }
  }

  async #parts({ topic, lites }: LitePopAsked): Promise<readonly Part[]> {
    const found = await Promise.all(
      lites.map(async ([partition, wanted]) => {
        const index = await this.#index(topic, partition)
        return index && { partition, index, lites: wanted }
      }),
    )
    const parts = found.filter((part) => part !== undefined)
    if (parts.length > 0) return parts
    throw new BrokerError('UNAVAILABLE', 'no queue is served here')
  }

  /** Lite topics that have messages which the group has not done. */
  async #queues(parts: readonly Part[], { group, topic }: LitePopAsked) {
    const found: (Queue & Pick<LiteFound, 'lite'> & Pick<Part, 'index'>)[] = []
    for (const { partition, index, lites } of parts) {
      for (const lite of lites) {
        if (!index.has(lite)) continue
        const { pops } = this.#options
        const queue = await pops.open({ group: liteGroupOf(group, lite), topic, partition })
        const start = queue?.share.deliveries.start ?? 0
        if (queue !== undefined && index.offsetsOf(lite, start).length > 0) {
          found.push({ ...queue, lite, index })
        }
      }
    }
    // Others come first the next time.
    const first = this.#firstOf(found.length)
    return [...found.slice(first), ...found.slice(0, first)]
  }

  async #take(
    {
      served,
      share,
      index,
      lite,
      partition,
    }: Queue & Pick<LiteFound, 'lite'> & Pick<Part, 'index'>,
    asked: LitePopAsked,
    recordsMax: number,
  ): Promise<readonly LiteFound[]> {
    const offsetsFrom = (first: number) => index.offsetsOf(lite, first)
    const keeper = asked.firstKeeper ?? asked.keeper
    const runs = await share.takeThese(asked.lease, offsetsFrom, { ...asked, keeper, recordsMax })
    const found: LiteFound[] = []
    const verdicts: ReturnType<typeof verdictOn>[] = []
    try {
      for (const { first, last, count } of runs) {
        for (let offset = first; offset <= last; offset++) {
          const record = await index.message(offset)
          if (record === undefined) verdicts.push(verdictOn(offset, 'accept'))
          else if (isTooLarge(record, asked)) verdicts.push(rejectLarge(served, record))
          else found.push({ record, partition, count, lite, share })
        }
      }
    } catch (error) {
      withdrawUnread(share, asked.lease, runs)
      throw error
    }
    if (!index.isServed) {
      withdrawUnread(share, asked.lease, runs)
      return []
    }
    if (verdicts.length > 0) await share.settle(asked.lease, verdicts)
    return found
  }

  readonly beginLite: Answering['beginLite'] = async ({ lite, at: wish, ...place }) => {
    const { pops } = this.#options
    const index = await this.#index(place.topic, place.partition)
    const queue = await pops.open({ ...place, group: liteGroupOf(place.group, lite) })
    if (index === undefined || queue === undefined) {
      throw new BrokerError('UNAVAILABLE', 'the queue is not served here')
    }
    const { served, share } = queue
    const { offset, timestamp, tail } = wish
    const end = served.stableOffset
    let start = Math.min(offset ?? 0, end)
    if (timestamp !== undefined) start = (await served.offsetForTime(timestamp))?.offset ?? end
    if (tail !== undefined) start = tail > 0 ? index.tail(lite, tail) : end
    if (await share.restart(start)) return {}
    throw new BrokerError('UNAVAILABLE', 'the queue has another owner')
  }

  readonly liteStats: Answering['liteStats'] = async ({ lites, group, ...queue }, context) => {
    const index = await this.#index(queue.topic, queue.partition)
    if (index === undefined) throw new BrokerError('UNAVAILABLE', 'the queue is not served here')
    const timeAt = async (offset: number | undefined): Promise<number> =>
      offset === undefined ? 0 : ((await index.message(offset))?.timestamp ?? 0)
    const stats: LiteStats[] = []
    for (const lite of lites.filter((each) => index.has(each))) {
      if (context.signal?.aborted === true) break
      const { start } =
        group === undefined
          ? { start: Number.POSITIVE_INFINITY }
          : await this.#options.pops.progress(
              { ...queue, group: liteGroupOf(group, lite) },
              context,
            )
      const [offsets, done] = [index.all(lite), index.countBefore(lite, start)]
      const [lastMs, nextMs] = [await timeAt(offsets[done - 1]), await timeAt(offsets[done])]
      stats.push({ lite, messages: offsets.length, done, lastMs, nextMs })
    }
    return { count: index.size, stats }
  }

  /** Everything that is committed is known to it. Undefined: the queue is not served here. */
  async #index(id: string, partition: number): Promise<LiteIndex | undefined> {
    const { topics } = this.#options
    const topic = topics.byId(id)
    const served = topic && (await topics.serve(topic, partition))
    if (served === undefined) return undefined
    const index = this.#indexes.get(served) ?? new LiteIndex(served)
    this.#indexes.set(served, index)
    await index.learn()
    return index
  }
}
