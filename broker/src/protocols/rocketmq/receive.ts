/**
 * Messages for a member of a group from all queues of a topic at once, whoever owns them: a consumer that asks one
 * broker need not know of the others, and waits for none of them longer than it must.
 */
import type { Topic } from '../../core/topics/topic-logs.ts'
import { authorizeGroup, type Services } from './call.ts'
import { PARTIAL_POLL_MS } from './limits.ts'
import { liteGroupOf } from './shards/lite-groups.ts'
import { countInAnswer, watch } from './shards/partitions.ts'
import type { PopAsked, Popped } from './shards/pops.ts'
import { hasPriorities, queueOfLite } from './topic-types.ts'
import { turns } from './turns.ts'

export interface Received extends Popped {
  /** The message as clients over Remoting take it. */
  readonly bytes: Buffer
  /** The lite topic; empty: none. */
  readonly lite: string
}

export interface Wanted
  extends Pick<
    PopAsked,
    | 'asker'
    | 'group'
    | 'messagesMax'
    | 'lockMs'
    | 'waitMs'
    | 'filter'
    | 'host'
    | 'bodyBytesMax'
    | 'lease'
    | 'keeper'
    | 'firstKeeper'
    | 'isFromFirst'
  > {
  readonly topic: Topic
  /** Undefined: all. */
  readonly partition: number | undefined
  /** In order, whatever the settings of the group say. */
  readonly isOrdered?: boolean
  /** The client has gone. */
  readonly gone: AbortSignal
}

const NO_BYTES = Buffer.alloc(0)

/** Asks one owner, which waits for so long. */
type Ask = (forMs: number, signal: AbortSignal) => Promise<readonly Received[]>

/** Rejects with BrokerError: UNAVAILABLE when no owner answers. */
export async function receive(
  services: Services,
  wanted: Wanted,
  how: 'pop' | 'peek' = 'pop',
): Promise<readonly Received[]> {
  const { topic, partition, gone, ...rest } = wanted
  const group = await groupFor(services, wanted)
  const all = () =>
    hasPriorities(services, topic) ? byPriority(services, topic) : byOwner(services, topic)
  const owned = partition === undefined ? all() : [[partition]]
  const asks = owned.map(
    (partitions): Ask =>
      async (waitMs, signal) => {
        const asked = { ...rest, ...group, topic: topic.id, partitions, waitMs }
        const shard = services.topics.shardOf(topic, partitions[0] ?? 0)
        const { popped, bytes } = await services.calls.ask(shard, [how, asked], { signal })
        return messagesIn(popped, bytes)
      },
  )
  services.polling.add(wanted)
  try {
    const found = await firstOf(services, asks, wanted)
    return how === 'pop' ? keepFitting(services, wanted, found) : fitting(wanted, found)
  } finally {
    services.polling.delete(wanted)
  }
}

/** Messages of the lite topics that a client has subscribed to. What it subscribes to meanwhile ends the wait. */
export async function receiveLite(
  services: Services,
  clientId: string,
  { partition: _, filter: __, ...wanted }: Wanted,
): Promise<readonly Received[]> {
  const { topic, gone, ...rest } = wanted
  const group = await groupFor(services, wanted)
  const { lites, polls } = services.clients.lite.of(clientId)
  const asks = byOwner(services, topic).flatMap((partitions): readonly Ask[] => {
    const own = new Map(partitions.map((partition): [number, string[]] => [partition, []]))
    for (const lite of lites) own.get(queueOfLite(services, topic, lite))?.push(lite)
    const some = [...own].filter(([, each]) => each.length > 0)
    const [first] = some
    if (first === undefined) return []
    const shard = services.topics.shardOf(topic, first[0])
    const ask: Ask = async (waitMs, signal) => {
      const asked = { ...rest, ...group, topic: topic.id, lites: some, waitMs }
      const told = await services.calls.ask(shard, ['popLite', asked], { signal })
      const found = messagesIn(told.popped, told.bytes)
      return found.map((each, at) => ({ ...each, lite: told.lites[at] as string }))
    }
    return [ask]
  })
  // Each poll has a controller of its own: on Node 20 a signal never forgets those that `any` has made of it.
  const poll = new AbortController()
  const ends = AbortSignal.any([gone, poll.signal])
  polls.add(poll)
  try {
    if (asks.length > 0) {
      return keepFitting(services, wanted, await firstOf(services, asks, { ...wanted, gone: ends }))
    }
    if (!ends.aborted) await watch(() => [], ends).within(wanted.waitMs, services.clock)
    return []
  } finally {
    polls.delete(poll)
  }
}

/** The client may have gone, or unsubscribed, while the owner answered. Others need not wait for those messages. */
export function stillWanted(
  services: Services,
  { clientId, gone, ...wanted }: Wanted & { readonly clientId: string },
  leased: readonly Received[],
): readonly Received[] {
  const isWanted = ({ lite }: Received): boolean =>
    !gone.aborted && (lite === '' || services.clients.lite.includes(clientId, lite))
  const received = leased.filter(isWanted)
  if (received.length < leased.length) {
    const unwanted = leased.filter((each) => !isWanted(each))
    withdraw(services, wanted, unwanted)
  }
  return received
}

/** Several owners may answer at the same moment, each with as much as one answer holds. */
function fitting(
  { messagesMax }: Pick<Wanted, 'messagesMax'>,
  found: readonly Received[],
): readonly Received[] {
  const count = Math.min(
    messagesMax,
    countInAnswer(found, ({ bytes }) => bytes.length),
  )
  return count === found.length ? found : found.slice(0, count)
}

type Lease = Pick<Wanted, 'topic' | 'group' | 'lease'>

function keepFitting(
  services: Services,
  wanted: Lease & Pick<Wanted, 'messagesMax'>,
  found: readonly Received[],
): readonly Received[] {
  const kept = fitting(wanted, found)
  if (kept !== found) withdraw(services, wanted, found.slice(kept.length))
  return kept
}

/** It outlasts a change of the owner. */
const FREEING_MS = 60_000

/** The owner has to hear of it: a lease with a keeper lasts for hours while its client is connected. */
function withdraw(
  { calls, topics }: Services,
  { topic, group, lease }: Lease,
  leased: readonly Received[],
): void {
  for (const { partition, offset, lite } of leased) {
    const asked = { group: liteGroupOf(group, lite), topic: topic.id, partition, offset, lease }
    const shard = topics.shardOf(topic, partition)
    calls
      .ask(shard, ['withdraw', asked])
      // Owners of the version before know only this call, which counts a try.
      .catch(() => calls.ask(shard, ['extend', { ...asked, lockMs: 0 }], { waitMs: FREEING_MS }))
      .catch(() => undefined)
  }
}

/** Rejects with RocketMqError noPermission. */
async function groupFor(
  services: Services,
  { group, isOrdered: wantsOrder = false }: Pick<Wanted, 'group' | 'isOrdered'>,
) {
  await authorizeGroup({ services }, group)
  const { isOrdered, retriesMax } = await services.groups.settings(services, group)
  return { isOrdered: isOrdered || wantsOrder, retriesMax }
}

function messagesIn(popped: readonly Popped[], bytes: Buffer = NO_BYTES): readonly Received[] {
  let from = 0
  return popped.map(({ partition, offset, count }) => {
    const whole = bytes.subarray(from, from + bytes.readUInt32BE(from))
    from += whole.length
    return { partition, offset, count, bytes: whole, lite: '' }
  })
}

async function firstOf(
  { clock }: Services,
  asks: readonly Ask[],
  { gone, waitMs }: Pick<Wanted, 'gone' | 'waitMs'>,
): Promise<readonly Received[]> {
  const [only] = asks
  if (only !== undefined && asks.length === 1) return only(waitMs, gone)
  for (const ask of asks) {
    const found = await ask(0, gone).catch(() => [])
    if (found.length > 0) return found
  }
  // The first one that has something ends the wait of the others.
  const others = new AbortController()
  const signal = AbortSignal.any([gone, others.signal])
  const answers = await Promise.allSettled(
    asks.map(async (ask) => {
      try {
        const found = await ask(waitMs, signal)
        if (found.length > 0) others.abort()
        return found
      } finally {
        // Nobody watches the queues of this owner any more.
        if (!signal.aborted) clock.after(PARTIAL_POLL_MS, () => others.abort())
      }
    }),
  )
  const found = answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []))
  const failed = answers.find((answer) => answer.status === 'rejected')
  if (failed !== undefined && answers.every(({ status }) => status === 'rejected')) {
    throw failed.reason
  }
  return found
}

/** The highest first; neighbours of one broker together. */
function byPriority({ topics }: Services, topic: Topic): readonly (readonly number[])[] {
  const found: number[][] = []
  let last: string | undefined
  for (let partition = topic.partitions - 1; partition >= 0; partition--) {
    const owner = topics.owner(topic, partition)?.node ?? ''
    if (owner === last) found.at(-1)?.push(partition)
    else found.push([partition])
    last = owner
  }
  return found
}

const firstOfQueues = turns(2)

/** Partitions of each broker together, from another one on each time. */
function byOwner({ topics }: Services, topic: Topic): readonly (readonly number[])[] {
  const owners = new Map<string, number[]>()
  const first = firstOfQueues(topic.partitions)
  for (let step = 0; step < topic.partitions; step++) {
    const partition = (first + step) % topic.partitions
    const owner = topics.owner(topic, partition)?.node ?? ''
    const partitions = owners.get(owner)
    if (partitions === undefined) owners.set(owner, [partition])
    else partitions.push(partition)
  }
  return [...owners.values()]
}
