/**
 * Dead letters of share groups (KIP-1191): records that a member rejects, or that were given too often, are written to the
 * topic that the group names, if that topic is meant for them. The topic is not made; without one the records are gone.
 */
import { BrokerError } from '../../../core/errors.ts'
import { MOVE_TOKEN } from '../../../core/message.ts'
import type { Clock } from '../../../core/ports/clock.ts'
import { HEADER, withHeader } from '../../../core/queues/headers.ts'
import {
  type GivenUp,
  letterName,
  type NewRecord,
  recordsWithin,
  type SharePlace,
  type StoredRecord,
} from '../../../core/shares/share-partitions.ts'
import type { Topic, TopicLogs } from '../../../core/topics/topic-logs.ts'
import type { RateLimitedLog } from '../../shared/rate-limited-log.ts'
import type { GroupConfigs } from './group-configs.ts'

export interface ShareLettersOptions {
  readonly topics: TopicLogs
  readonly groupConfigs: GroupConfigs
  readonly clock: Clock
  readonly log: RateLimitedLog
  /** Resolves when the record is durable in the partition, whoever owns it, which takes each `moved-from` once. May reject. */
  readonly keep: (topic: Topic, partition: number, record: NewRecord) => Promise<void>
}

const PREFIX = 'dlq.'
const ENABLED = 'errors.deadletterqueue.group.enable'

const CAUSES: Readonly<Record<GivenUp['cause'], string>> = {
  rejected: 'Offset rejected by client.',
  exhausted: 'Offset delivery count exceeded the threshold.',
}

export class ShareLetters {
  readonly #options: ShareLettersOptions

  constructor(options: ShareLettersOptions) {
    this.#options = options
  }

  /** Resolves when they are written, or dropped. Rejects when that must be tried again. */
  async bury(place: SharePlace, givenUp: readonly GivenUp[], round: number): Promise<void> {
    const { groupConfigs, log } = this.#options
    const { deadLetters: name, copiesRecord } = groupConfigs.shares(place.group)
    const target = this.#targetOf(name)
    if (typeof target === 'string') {
      const reason = `${name}: ${target}`
      log.warn(
        { errId: 'DEAD_LETTER_DROPPED', reason },
        'dead letters of a share group are dropped',
      )
      return
    }
    const served = await this.#options.topics.serve(place.topic, place.partition)
    if (served === undefined)
      throw new BrokerError('UNAVAILABLE', 'another broker has the partition')
    for (const run of givenUp) {
      for await (const records of recordsWithin(served, run, { withBlanks: true })) {
        const letters = records.map((record) => {
          const letter = this.#letterOf({ ...place, run, record }, copiesRecord)
          const token = `${MOVE_TOKEN}${letterName(place, record, round)}`
          return withHeader(letter, [HEADER.movedFrom, Buffer.from(token)])
        })
        const partition = place.partition % target.partitions
        await Promise.all(letters.map((letter) => this.#options.keep(target, partition, letter)))
      }
    }
  }

  /** A text is why it cannot have them. */
  #targetOf(name: string): Topic | string {
    const { topics } = this.#options
    const topic = topics.get(name)
    if (topic === undefined) return 'there is no such topic'
    if (!name.startsWith(PREFIX)) return `its name does not begin with ${PREFIX}`
    const isEnabled = String(topics.shape(name)?.config[ENABLED]).toLowerCase() === 'true'
    return isEnabled ? topic : `it does not have ${ENABLED}=true`
  }

  #letterOf(
    { topic, partition, group, run, record }: SharePlace & { run: GivenUp; record: StoredRecord },
    copiesRecord: boolean,
  ): NewRecord {
    const headers = {
      topic: topic.name,
      partition,
      offset: record.offset,
      group,
      'delivery.count': run.count,
      message: CAUSES[run.cause],
    }
    return {
      timestamp: this.#options.clock.wallMs(),
      ...(copiesRecord ? { key: record.key, value: record.value } : { key: null, value: null }),
      headers: Object.entries(headers).map(([name, value]) => [
        `__dlq.errors.${name}`,
        Buffer.from(String(value)),
      ]),
    }
  }
}
