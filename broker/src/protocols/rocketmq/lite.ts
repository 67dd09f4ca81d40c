/** Subscriptions to lite topics, as clients of both protocols change them. */
import type { Topic } from '../../core/topics/topic-logs.ts'
import type { Services } from './call.ts'
import { RocketMqError } from './errors.ts'
import { LITE_CHARACTERS_MAX, LITE_SUBSCRIPTIONS_MAX } from './limits.ts'
import type { LiteChange } from './lite-subscriptions.ts'
import { fitsKey } from './names.ts'
import type { LitePopCalls } from './shards/lite-pops.ts'
import { queueOfLite } from './topic-types.ts'

export type Beginning = LitePopCalls['beginLite']['asked']['at']

interface Wish extends Pick<LiteChange, 'clientId' | 'action' | 'lites'> {
  readonly group: string
  readonly topic: Topic
  /** Undefined: where the group has stopped, and at the beginning if it has never read. */
  readonly at: Beginning | undefined
}

/** Clients give up on a request after 3 s. */
const CONFIRM_MS = 2_000

export const LITE_RULE = `a lite topic has 1 to ${LITE_CHARACTERS_MAX} characters, and no spaces`

export function isLiteName(lite: string): boolean {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: names with them would be found by nobody
  return lite.length <= LITE_CHARACTERS_MAX && /^[^\u0000-\u0020]+$/.test(lite) && fitsKey(lite)
}

/** Throws RocketMqError invalidParameter. */
export function liteName(lite: unknown): string {
  if (typeof lite === 'string' && isLiteName(lite)) return lite
  throw new RocketMqError('invalidParameter', LITE_RULE)
}

/** Rejects with RocketMqError liteQuotaExceeded, and BrokerError UNAVAILABLE. */
export async function subscribeLite(
  services: Services,
  { topic, at, ...wish }: Wish,
): Promise<void> {
  const { clientId, action, lites, group } = wish
  const known = action === 'end' ? 0 : services.clients.lite.of(clientId).lites.length
  if ((action === 'add' ? known : 0) + lites.length > LITE_SUBSCRIPTIONS_MAX) {
    const why = `a client has at most ${LITE_SUBSCRIPTIONS_MAX} lite topics`
    throw new RocketMqError('liteQuotaExceeded', why)
  }
  if (at !== undefined && action === 'add') {
    const begun = lites.map((lite) => {
      const partition = queueOfLite(services, topic, lite)
      const asked = { group, topic: topic.id, partition, lite, at }
      return services.calls.ask(services.topics.shardOf(topic, partition), ['beginLite', asked])
    })
    await Promise.all(begun)
  }
  const change = { ...wish, topic: topic.id }
  services.clients.changeLite(change)
  await confirmAtOwners(services, topic, change)
}

/**
 * The client receives at the owners of the topic's queues, so they must know of a change before the client hears that it is made.
 * An owner that does not answer learns of it from the client's next full synchronization.
 */
async function confirmAtOwners(
  { topics, calls }: Services,
  topic: Topic,
  change: LiteChange,
): Promise<void> {
  const shards = new Map<string | undefined, number>()
  for (let partition = 0; partition < topic.partitions; partition++) {
    shards.set(topics.owner(topic, partition)?.node, topics.shardOf(topic, partition))
  }
  const confirm = (shard: number) =>
    calls.ask(shard, ['changeLite', change], { waitMs: CONFIRM_MS })
  await Promise.allSettled([...shards.values()].map(confirm))
}
