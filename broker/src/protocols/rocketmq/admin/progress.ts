/** How far groups are in their queues, as tools show and change it. */
import type { Topic } from '../../../core/topics/topic-logs.ts'
import {
  type Answer,
  actorOf,
  authorize,
  type Call,
  jsonAnswer,
  numberField,
  type Place,
  type Services,
  shardOfGroup,
  textField,
} from '../call.ts'
import { RocketMqError } from '../errors.ts'
import { readQueue } from '../handlers/offsets.ts'
import { knownTopic } from '../handlers/topics.ts'
import { GROUP_CHARACTERS_MAX } from '../limits.ts'
import { isName, retryTopicOf } from '../names.ts'
import type { CommittedOffset } from '../shards/offsets.ts'
import { queueOfLite } from '../topic-types.ts'
import { allGroups } from './groups.ts'
import { joinReset } from './resets.ts'
import { encodeByQueue, queueOf, tableByQueue } from './tables.ts'

export interface Group {
  readonly group: string
  readonly offsets: readonly CommittedOffset[]
}

export async function groupOf(services: Services, group: string): Promise<Group> {
  const asked = ['offsets', { group }] as const
  const { offsets } = await services.calls.ask(shardOfGroup(services, group), asked)
  return { group, offsets }
}

/** Topics that the group reads now, or has read. */
export function topicsOf(
  { clients, topics }: Services,
  { group, offsets }: Group,
): readonly Topic[] {
  const subscribed = clients
    .consumersOf(group)
    .flatMap(({ consumer }) => consumer.subscriptionDataSet ?? [])
    .map(({ topic }) => topics.get(topic))
  const read = offsets.map(({ topic }) => topics.byId(topic))
  return [...new Set([...subscribed, ...read])].filter((topic) => topic !== undefined)
}

export async function topicsOfGroup(call: Call): Promise<Answer> {
  const group = textField(call, 'group')
  authorize(call, 'read', retryTopicOf(group))
  const topics = topicsOf(call.services, await groupOf(call.services, group))
  return jsonAnswer({ topicList: topics.map(({ name }) => name) })
}

export function placesOf(topic: Topic): readonly Place[] {
  return Array.from({ length: topic.partitions }, (_, partition) => ({ topic, partition }))
}

/** By committed offsets, or by what the members share, whichever is further. */
async function progressOf(
  { calls, topics }: Services,
  { group, offsets }: Group,
  { topic, partition }: Place,
) {
  const shard = topics.shardOf(topic, partition)
  const queue = { topic: topic.id, partition }
  const [{ end, start }, shared] = await Promise.all([
    calls.ask(shard, ['ends', queue]),
    calls.ask(shard, ['progress', { ...queue, group }]),
  ])
  const committed = offsets.find((each) => each.topic === topic.id && each.partition === partition)
  /** Resolves with 0 where the queue has no message. */
  const timeAt = async (offset: number): Promise<number> => {
    if (offset < start || offset >= end) return 0
    return (await calls.ask(shard, ['message', { ...queue, offset, isTimeOnly: true }])).storedMs
  }
  const next = Math.max(committed?.offset ?? start, shared.start + shared.done)
  // Negative: the group has never read the queue.
  const firstOpen = Math.max(committed?.offset ?? -1, shared.start)
  return { start, end, next, firstOpen, timeAt }
}

async function lagOf(services: Services, group: Group, topics: readonly Topic[]) {
  // These members keep no position in the queues, so every message would look like lag.
  const hasNoPosition = services.clients
    .consumersOf(group.group)
    .some(({ client, consumer }) => client.isLite || consumer.messageModel === 'BROADCASTING')
  return Promise.all(
    (hasNoPosition ? [] : topics.flatMap(placesOf)).map(async (place) => {
      const { end, next, timeAt } = await progressOf(services, group, place)
      const lastTimestamp = await timeAt(next - 1)
      const row = { brokerOffset: end, consumerOffset: next, pullOffset: next, lastTimestamp }
      return [queueOf(place.topic.name, place.partition), row] as const
    }),
  )
}

/** Tools merge the queues that the brokers tell of, and add up their rates. */
export async function consumeStats(call: Call): Promise<Answer> {
  const { services } = call
  authorize(call, 'read', retryTopicOf(textField(call, 'consumerGroup')))
  const group = await groupOf(services, textField(call, 'consumerGroup'))
  const { topic: one = '', topicList } = call.command.fields
  const names = [...new Set(topicList ? topicList.split(';') : [one])].filter((name) => name !== '')
  for (const name of names) authorize(call, 'read', name)
  const all =
    names.length > 0 ? names.map((name) => knownTopic(call, name)) : topicsOf(services, group)
  const rows = await lagOf(services, group, all)
  const nowMs = services.clock.wallMs()
  const rates = all.map((topic) => services.traffic.of(topic, group.group).rate('minute', nowMs))
  return tableByQueue(rows, { consumeTps: rates.reduce((sum, rate) => sum + rate, 0) })
}

/** Every broker shows the lag of all groups of the cluster, as far as the caller may read them and their topics. */
export async function brokerConsumeStats(call: Call): Promise<Answer> {
  const { services, caller, command } = call
  const mayRead = (name: string): boolean => caller.access?.maySubscribe(name) !== false
  const wanted = (await allGroups(services)).filter(
    ({ name, isOrdered }) =>
      mayRead(retryTopicOf(name)) && (isOrdered || command.fields['isOrder'] !== 'true'),
  )
  const entries: string[] = []
  let totalDiff = 0
  // Groups take turns, since each asks the owners of all its queues at once.
  for (const { name } of wanted) {
    if (call.gone.aborted) break
    const group = await groupOf(services, name)
    const topics = topicsOf(services, group).filter((topic) => mayRead(topic.name))
    const rows = await lagOf(services, group, topics)
    for (const [, row] of rows) totalDiff += row.brokerOffset - row.consumerOffset
    entries.push(`{${JSON.stringify(name)}:[{"offsetTable":${encodeByQueue(rows)}}]}`)
  }
  return { body: Buffer.from(`{"consumeStatsList":[${entries}],"totalDiff":${totalDiff}}`) }
}

/** Tools join the lists of all brokers. */
export async function consumeTimeSpan(call: Call): Promise<Answer> {
  const { services } = call
  const name = textField(call, 'topic')
  authorize(call, 'read', name)
  const places = placesOf(knownTopic(call, name))
  const group = await groupOf(services, textField(call, 'group'))
  const spans = (services.members.answersForCluster() ? places : []).map(async (place) => {
    const { start, end, next, timeAt } = await progressOf(services, group, place)
    const oldestMs = await timeAt(Math.max(start, next))
    return {
      messageQueue: queueOf(name, place.partition),
      minTimeStamp: await timeAt(start),
      maxTimeStamp: await timeAt(end - 1),
      consumeTimeStamp: await timeAt(Math.max(start, next - 1)),
      delayTime: oldestMs === 0 ? 0 : Math.max(0, services.clock.wallMs() - oldestMs),
    }
  })
  return jsonAnswer({ consumeTimeSpanSet: await Promise.all(spans) })
}

/** The other group goes on at the first message that this one has not done, in one topic or in all that it reads. */
export async function cloneOffsets(call: Call): Promise<Answer> {
  const { services } = call
  const [from, to] = [textField(call, 'srcGroup'), textField(call, 'destGroup')]
  for (const group of [from, to]) authorize(call, 'read', retryTopicOf(group))
  if (!isName(to, GROUP_CHARACTERS_MAX)) {
    throw new RocketMqError('invalidParameter', `the group ${to} is malformed`)
  }
  const source = await groupOf(services, from)
  const wanted = call.command.fields['topic']
  const all = wanted ? [knownTopic(call, wanted)] : topicsOf(services, source)
  for (const { name } of all) authorize(call, 'read', name)
  const found = await Promise.all(
    all.flatMap(placesOf).map(async (place) => {
      const { firstOpen: offset } = await progressOf(services, source, place)
      return offset < 0 ? [] : { ...place, offset }
    }),
  )
  await seek(services, to, found.flat())
  const what = `group ${services.topics.tenant}/${to} to the offsets of ${from}`
  await services.audit?.(actorOf(call), 'seek', what)
  return {}
}

export async function seek(
  services: Services,
  group: string,
  places: readonly (Place & { readonly offset: number })[],
): Promise<void> {
  const { calls, topics } = services
  const offsets = places.map(({ topic, partition, offset }) => ({
    topic: topic.id,
    partition,
    offset,
  }))
  await calls.ask(shardOfGroup(services, group), ['commit', { group, offsets }])
  // A group that pops keeps its position with each queue.
  for (const { topic, partition, offset } of places) {
    const shard = topics.shardOf(topic, partition)
    const asked = { group, topic: topic.id, partition, offset }
    const { start } = await calls.ask(shard, ['progress', asked])
    if (start >= 0) await calls.ask(shard, ['rewind', asked])
  }
}

/** A group has a position of its own in each lite topic. Only those that its members have subscribed to are known. */
async function seekLites(
  services: Services,
  group: string,
  places: readonly (Place & { readonly offset: number })[],
): Promise<void> {
  const { calls, topics, clients } = services
  const members = clients.lite.all().filter((each) => each.group === group)
  const inQueue = async ({ topic, partition, offset }: (typeof places)[number]) => {
    const lites = members.flatMap((each) => (each.topic === topic.id ? [...each.lites] : []))
    const asks = [...new Set(lites)]
      .filter((lite) => queueOfLite(services, topic, lite) === partition)
      .map((lite) => ({ group, topic: topic.id, partition, lite, at: { offset } }))
    const shard = topics.shardOf(topic, partition)
    for (let at = 0; at < asks.length; at += LITES_AT_ONCE) {
      const some = asks.slice(at, at + LITES_AT_ONCE)
      await Promise.all(some.map((asked) => calls.ask(shard, ['beginLite', asked])))
    }
  }
  await Promise.all(places.map(inQueue))
}

const LITES_AT_ONCE = 256
const RESET_CLIENT = 220

/** The offset that the tool names for its one queue, or that at which a time begins; -1 is the end. Rejects with RocketMqError. */
async function offsetFor(call: Call, { topic, partition }: Place): Promise<number> {
  const { calls, topics } = call.services
  const queue = { topic: topic.id, partition }
  const shard = topics.shardOf(topic, partition)
  const timestamp = numberField(call, 'timestamp')
  const named = numberField(call, 'queueId', -1) < 0 ? -1 : numberField(call, 'offset', -1)
  if (named < 0 && timestamp >= 0) {
    return (await calls.ask(shard, ['offsetAt', { ...queue, timestamp }])).offset
  }
  const { start, end } = await calls.ask(shard, ['ends', queue])
  if (named < 0) return end
  if (named >= start && named <= end) return named
  throw new RocketMqError('invalidParameter', `the offset ${named} is not in [${start}-${end}]`)
}

interface Target extends Place {
  readonly offset: number
  /** False: the group is not beyond it, and keeps its leases. */
  readonly isMoved: boolean
}

/** Without force no message is passed over, and a queue that the group has never read is left out. */
async function onlyBack(
  services: Services,
  name: string,
  targets: readonly Target[],
): Promise<readonly Target[]> {
  const group = await groupOf(services, name)
  const found = targets.map(async ({ offset, ...place }) => {
    const { next, firstOpen } = await progressOf(services, group, place)
    if (firstOpen < 0) return []
    return { ...place, offset: Math.min(offset, firstOpen), isMoved: offset < next }
  })
  return (await Promise.all(found)).flat()
}

/** In all queues, or in one. Members are told, since they would commit what they have read. */
export async function resetOffset(call: Call): Promise<Answer> {
  const { services } = call
  const group = textField(call, 'group')
  authorize(call, 'read', retryTopicOf(group))
  authorize(call, 'read', textField(call, 'topic'))
  const topic = knownTopic(call, textField(call, 'topic'))
  const timestamp = numberField(call, 'timestamp')
  const isOne = numberField(call, 'queueId', -1) >= 0
  const places = isOne ? [readQueue(call)] : placesOf(topic)
  const wanted = await Promise.all(
    places.map(async (place) => ({
      ...place,
      offset: await offsetFor(call, place),
      isMoved: true,
    })),
  )
  // Tools that name one queue have no switch for force, and always say false.
  const isForced = isOne || call.command.fields['isForce'] !== 'false'
  const offsets = isForced ? wanted : await onlyBack(services, group, wanted)
  // Clients know the topic with their namespace.
  const named = textField(call, 'topic')
  const rows = offsets.map((each) => [queueOf(named, each.partition), each.offset] as const)
  const answer = tableByQueue(rows)
  const [one] = isOne ? offsets : []
  const time = `time ${timestamp}${isForced ? '' : ', only back'}`
  const to = one ? `offset ${one.offset} of queue ${one.partition}` : time
  const reset = await joinReset(call, { group, wish: `${topic.id} ${to}` })
  if (reset.isDone && !isOne) return answer
  const moved = offsets.filter(({ isMoved }) => isMoved)
  await seek(services, group, moved)
  if (isForced) await seekLites(services, group, moved)
  await services.audit?.(
    actorOf(call),
    'seek',
    `group ${topic.tenant}/${group} in ${topic.name} to ${to}`,
  )
  const fields = { topic: named, group, timestamp: String(timestamp), isForce: 'true' }
  // The client for C++ reads JSON only, and takes the table as a list.
  const list = jsonAnswer({ offsetTable: rows.map(([queue, offset]) => ({ ...queue, offset })) })
  // Java's client stands still for 10 s each time that it is told, and it is connected to several brokers.
  const members = services.clients.consumersOf(group).map(({ client }) => client)
  for (const { clientId, language } of new Map(
    members.map((each) => [each.clientId, each]),
  ).values()) {
    const { body = Buffer.alloc(0) } = language === 'CPP' ? list : answer
    services.clients.tell({ clientId, code: RESET_CLIENT, fields, body })
  }
  await reset.note()
  return answer
}
