/** Topics as tools make, list and delete them. A change holds for the whole cluster, whichever broker is told. */
import type { Topic } from '../../../core/topics/topic-logs.ts'
import { MESSAGE_TYPE, refusalOfGrowth } from '../../shared/message-type.ts'
import {
  type Answer,
  actorOf,
  authorize,
  type Call,
  jsonAnswer,
  jsonBody,
  numberField,
  type Services,
  textField,
  writerOf,
} from '../call.ts'
import { RocketMqError } from '../errors.ts'
import { checkName, knownTopic } from '../handlers/topics.ts'
import { DEFAULT_QUEUES, QUEUES_MAX, TOPIC_CONFIG } from '../limits.ts'
import { TEMPLATE_TOPIC, TRACE_TOPIC } from '../names.ts'
import { PERMISSION } from '../packets.ts'
import { typeIn, typeOf } from '../topic-types.ts'
import { queueOf, tableByQueue } from './tables.ts'

const DONE: Answer = {}

/** Throws RocketMqError noPermission. */
export function authorizeManaging(
  call: Call,
  topic: string,
  operation?: 'create' | 'alter' | 'delete',
): void {
  const { access } = call.caller
  const name = call.services.topics.nameOf(topic)
  if (access === undefined) return
  // Kafka's clients have the same topics: what a rule denies them is denied here too.
  const isDenied = () => operation && access.ruleTo(operation, 'address', name)?.allow === false
  if (access.mayPublish(name) && access.maySubscribe(name) && !isDenied()) return
  call.services.counts.denied++
  throw new RocketMqError('noPermission', `no right to manage the topic ${topic}`)
}

export async function createTopic(call: Call): Promise<Answer> {
  const [read, write] = ['readQueueNums', 'writeQueueNums'].map((name) =>
    numberField(call, name, DEFAULT_QUEUES),
  ) as [number, number]
  const wish = {
    name: textField(call, 'topic'),
    queues: Math.max(read, write),
    type: typeIn(call.command.fields['attributes'] ?? ''),
    permission: numberField(call, 'perm', 0),
  }
  check(call, wish)
  await grant(call, wish)
  return DONE
}

/**
 * `updateTopic -o true` asks that a topic's queues stay in its route when a broker dies. They always do, so nothing is kept,
 * and nothing is found or left to delete. `deleteSubGroup` would stop before the dead letters if it could not delete the setting.
 */
export function orderSetting(call: Call): Answer {
  if (textField(call, 'namespace') !== 'ORDER_TOPIC_CONFIG') {
    throw new RocketMqError('notSupported', 'name servers keep no settings')
  }
  authorizeManaging(call, textField(call, 'key'))
  return DONE
}

interface Wanted {
  readonly topicName?: string
  readonly readQueueNums?: number
  readonly writeQueueNums?: number
  readonly perm?: number
  /** By names with a plus or a minus before them. */
  readonly attributes?: Readonly<Record<string, string>>
}

interface Wish {
  readonly name: string
  readonly queues: number
  readonly type: string | undefined
  readonly permission: number
}

/** Tools give up after 5 s, so the changes go together and share the Placement Center's writes. */
const MADE_TOGETHER = 64

/** A list with a fault changes nothing. */
export async function createTopics(call: Call): Promise<Answer> {
  const { topicConfigList = [] } = jsonBody<{ topicConfigList?: readonly Wanted[] }>(call)
  const wishes = topicConfigList.map(wishOf)
  for (const wish of wishes) check(call, wish)
  const left = new Map(wishes.map((wish) => [wish.name, wish])).values()
  const grantSome = async (): Promise<void> => {
    for (const wish of left) await grant(call, wish)
  }
  await Promise.all(Array.from({ length: MADE_TOGETHER }, grantSome))
  return DONE
}

function wishOf({ topicName, readQueueNums = 0, writeQueueNums = 0, ...more }: Wanted): Wish {
  const given = Object.entries(more.attributes ?? {}).map((attribute) => attribute.join('='))
  return {
    name: String(topicName ?? ''),
    queues: Math.max(readQueueNums, writeQueueNums) || DEFAULT_QUEUES,
    type: typeIn(given.join(',')),
    permission: Number(more.perm),
  }
}

/** An operator who is told of a success would take the topic for closed, or its queues for gone. Throws RocketMqError. */
function check(call: Call, { name, queues, type, permission }: Wish): void {
  const known = call.services.topics.get(name)
  const isChanged =
    known && (known.partitions !== queues || (type && type !== typeOf(call.services, known)))
  authorizeManaging(call, name, known === undefined ? 'create' : isChanged ? 'alter' : undefined)
  const rights = permission & (PERMISSION.read | PERMISSION.write)
  if (rights === PERMISSION.read || rights === PERMISSION.write) {
    const why = 'a topic is read and written; rights are those of users'
    throw new RocketMqError('notSupported', why)
  }
  if (!Number.isInteger(queues) || queues < 1 || queues > QUEUES_MAX) {
    throw new RocketMqError('invalidParameter', `a topic has 1 to ${QUEUES_MAX} queues`)
  }
  const { topics } = call.services
  const { partitions = queues } = known ?? {}
  if (known === undefined) checkName(name)
  if (partitions > queues) {
    const why = `the topic ${name} has ${partitions} queues, and none can be taken away: ask for ${partitions} or more`
    throw new RocketMqError('invalidParameter', why)
  }
  const refusal = partitions < queues && refusalOfGrowth(topics.shape(name))
  if (refusal) throw new RocketMqError('invalidParameter', refusal)
}

/** Makes the topic, or gives it more queues or another type. */
async function grant(call: Call, wish: Wish): Promise<void> {
  const { name, queues, type } = wish
  const { topics } = call.services
  const typed = type === undefined ? {} : { [MESSAGE_TYPE]: type }
  if (topics.get(name) === undefined) {
    const config = { ...TOPIC_CONFIG, ...typed }
    await topics.create({ name, partitions: queues, config }, actorOf(call))
  }
  const topic = knownTopic(call, name)
  // Somebody else may have made it meanwhile.
  check(call, wish)
  const isSame = type === undefined || type === typeOf(call.services, topic)
  if (topic.partitions === queues && isSame) return
  await topics.alter(
    name,
    ({ partitions, config }) => ({
      partitions: Math.max(partitions, queues),
      config: { ...config, ...typed },
    }),
    actorOf(call),
  )
}

/** Tools tell every broker, and then the name server: that it is gone already is what is wanted. */
export async function deleteTopic(call: Call): Promise<Answer> {
  const name = textField(call, 'topic')
  authorizeManaging(call, name, 'delete')
  const { topics } = call.services
  if (topics.get(name) !== undefined) await topics.remove(name, actorOf(call))
  return DONE
}

export function shownTopics({ services, caller: { access } }: Call): readonly Topic[] {
  const all = services.topics.all()
  if (access === undefined) return all
  return all.filter(({ name }) => access.mayPublish(name) || access.maySubscribe(name))
}

/** Writers may look at a topic, too. Throws RocketMqError: noPermission, topicNotExist. */
function shownTopic(call: Call): Topic {
  const name = textField(call, 'topic')
  if (!writerOf(call.caller)(call.services.topics.nameOf(name))) authorize(call, 'read', name)
  return knownTopic(call, name)
}

export function topicList(call: Call): Answer {
  return jsonAnswer({ topicList: shownTopics(call).map(({ name }) => name) })
}

/** The answer names no broker, so the client does not ask one for more. */
export function systemTopics(): Answer {
  return jsonAnswer({ topicList: [TEMPLATE_TOPIC, TRACE_TOPIC] })
}

function configOf(services: Services, topic: Topic) {
  const { name, partitions } = topic
  const type = typeOf(services, topic)
  return {
    topicName: name,
    readQueueNums: partitions,
    writeQueueNums: partitions,
    perm: PERMISSION.read | PERMISSION.write,
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: 0,
    order: false,
    attributes: type === undefined ? {} : { [MESSAGE_TYPE]: type },
  }
}

export function topicConfig(call: Call): Answer {
  return jsonAnswer(configOf(call.services, shownTopic(call)))
}

const VERSION = { counter: 1, stateVersion: 0, timestamp: 0 }

export function topicConfigs(call: Call): Answer {
  const topicConfigTable = Object.fromEntries(
    shownTopics(call).map((topic) => [topic.name, configOf(call.services, topic)]),
  )
  return jsonAnswer({ dataVersion: VERSION, topicConfigTable })
}

export async function topicStats(call: Call): Promise<Answer> {
  const topic = shownTopic(call)
  const { calls, topics, traffic, clock } = call.services
  const partitions = Array.from({ length: topic.partitions }, (_, partition) => partition)
  const rows = await Promise.all(
    partitions.map(async (partition) => {
      const asked = { topic: topic.id, partition, withTimes: true }
      const { start, end, lastMs } = await calls.ask(topics.shardOf(topic, partition), [
        'ends',
        asked,
      ])
      const row = { minOffset: start, maxOffset: end, lastUpdateTimestamp: Math.max(0, lastMs) }
      return [queueOf(topic.name, partition), row] as const
    }),
  )
  return tableByQueue(rows, { topicPutTps: traffic.of(topic).rate('minute', clock.wallMs()) })
}
