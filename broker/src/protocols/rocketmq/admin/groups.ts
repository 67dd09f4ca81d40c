/** Groups as tools see them: their settings, and their members of both protocols. */
import type { Topic } from '../../../core/topics/topic-logs.ts'
import {
  type Answer,
  actorOf,
  authorize,
  type Call,
  jsonAnswer,
  jsonBody,
  type Services,
  shardOfGroup,
  textField,
} from '../call.ts'
import type { Client } from '../clients.ts'
import { LANGUAGES } from '../codec/remoting-command.ts'
import { RocketMqError } from '../errors.ts'
import { GROUP_CHARACTERS_MAX, RETRIES_MAX } from '../limits.ts'
import { isName, producersOf, retryTopicOf } from '../names.ts'
import { type GivenRetryPolicy, retryPolicyIn } from '../retry-policy.ts'
import { type GroupSettings, usualSettings } from '../shards/groups.ts'
import { joinReset } from './resets.ts'

const DONE: Answer = {}
/** Tools give up after 5 s. */
const LISTING_MS = 3_000
const VERSION = { counter: 1, stateVersion: 0, timestamp: 0 }

interface GroupConfig {
  readonly groupName: string
  readonly consumeEnable?: boolean
  readonly consumeMessageOrderly?: boolean
  readonly retryMaxTimes?: number
  readonly groupRetryPolicy?: GivenRetryPolicy | null
  /** A name begins with `+` to set it, or with `-` to remove it. */
  readonly attributes?: Readonly<Record<string, string>> | null
}

/** Attributes that decide who gets which message, each with the only value that holds here. [SubscriptionGroupAttributes of 5.5] */
const FIXED_ATTRIBUTES = {
  'priority.factor': '100',
  'lite.sub.model': 'Shared',
  'lite.sub.reset.offset.exclusive': 'false',
  'lite.sub.reset.offset.unsubscribe': 'false',
  'lite.sub.wildcard': 'false',
}

export async function createGroup(call: Call): Promise<Answer> {
  await configure(call, jsonBody<GroupConfig>(call))
  return DONE
}

export async function createGroups(call: Call): Promise<Answer> {
  const { groupConfigList = [] } = jsonBody<{ groupConfigList?: readonly GroupConfig[] }>(call)
  for (const config of groupConfigList) await configure(call, config)
  return DONE
}

async function configure(call: Call, config: GroupConfig): Promise<void> {
  const { groupName: name, retryMaxTimes: retriesMax = RETRIES_MAX } = config
  const isGood = typeof name === 'string' && isName(name, GROUP_CHARACTERS_MAX)
  if (!isGood || !Number.isInteger(retriesMax) || retriesMax < -1) {
    throw new RocketMqError('invalidParameter', `the group ${name} is malformed`)
  }
  authorize(call, 'read', retryTopicOf(name))
  for (const [attribute, only] of Object.entries(FIXED_ATTRIBUTES)) {
    if ((config.attributes?.[`+${attribute}`] ?? only) !== only)
      throw new RocketMqError('notSupported', `${attribute} is always ${only} here`)
  }
  const settings = {
    name,
    isOrdered: config.consumeMessageOrderly === true,
    retriesMax: retriesMax === -1 ? RETRIES_MAX : retriesMax,
    retryPolicy: retryPolicyIn(config.groupRetryPolicy),
    isEnabled: config.consumeEnable !== false,
  }
  await change(call, name, settings)
}

async function change(call: Call, group: string, settings: GroupSettings | null): Promise<void> {
  const { services } = call
  await services.calls.ask(shardOfGroup(services, group), ['configure', { group, settings }])
  services.groups.forget(group)
  await services.audit?.(
    actorOf(call),
    'configure',
    `group ${services.topics.tenant}/${group} ${JSON.stringify(settings)}`,
  )
}

export async function deleteGroup(call: Call): Promise<Answer> {
  const group = textField(call, 'groupName')
  authorize(call, 'read', retryTopicOf(group))
  const { services } = call
  await change(call, group, null)
  if (call.command.fields['cleanOffset'] === 'false') return DONE
  const reset = await joinReset(call, { group, wish: 'delete' })
  if (reset.isDone) return DONE
  await forgetProgress(services, group)
  await reset.note()
  return DONE
}

/** A group that pops keeps its position and its leases with each queue. */
export async function forgetProgress(services: Services, group: string): Promise<void> {
  const { calls, topics } = services
  const { offsets } = await calls.ask(shardOfGroup(services, group), ['offsets', { group }])
  const read = new Set(offsets.flatMap(({ topic }) => topics.byId(topic) ?? []))
  const ofQueue = async (topic: Topic, partition: number): Promise<void> => {
    const shard = topics.shardOf(topic, partition)
    const asked = { group, topic: topic.id, partition }
    const { start } = await calls.ask(shard, ['progress', asked])
    if (start >= 0) await calls.ask(shard, ['unshare', asked])
  }
  for (const topic of read) {
    await Promise.all(Array.from({ length: topic.partitions }, (_, at) => ofQueue(topic, at)))
  }
  // The offsets go last: they name the topics, also for a second try.
  await calls.ask(shardOfGroup(services, group), ['forget', { group }])
}

function configOf({ name, isOrdered, retriesMax, retryPolicy, isEnabled }: GroupSettings) {
  return {
    groupName: name,
    consumeEnable: isEnabled,
    consumeFromMinEnable: true,
    consumeBroadcastEnable: true,
    consumeMessageOrderly: isOrdered,
    retryQueueNums: 1,
    retryMaxTimes: retriesMax,
    groupRetryPolicy: retryPolicy,
    brokerId: 0,
    whichBrokerWhenConsumeSlowly: 1,
    notifyConsumerIdsChangedEnable: true,
  }
}

export async function groupConfig(call: Call): Promise<Answer> {
  const group = textField(call, 'group')
  authorize(call, 'read', retryTopicOf(group))
  return jsonAnswer(configOf(await call.services.groups.settings(call.services, group)))
}

/** `topic`: only those that have read it. */
async function groupsWithOffsets({ shards, calls }: Services, topic?: Topic): Promise<string[]> {
  const asked = ['groupsWithOffsets', { topic: topic?.id }] as const
  // Brokers of the version before do not know the call, and tools are to work during an upgrade.
  const ask = (shard: number) => calls.ask(shard, asked, { waitMs: LISTING_MS })
  const told = await Promise.allSettled(shards.oneOfEach().map(ask))
  return told.flatMap((each) => (each.status === 'fulfilled' ? each.value.groups : []))
}

/** Groups with settings, with members, or with offsets. */
export async function allGroups(services: Services): Promise<readonly GroupSettings[]> {
  const asked = services.shards.oneOfEach()
  const told = await Promise.all(
    asked.map((shard) => services.calls.ask(shard, ['configured', {}])),
  )
  const found = new Map(told.flatMap(({ groups }) => groups.map((each) => [each.name, each])))
  const online = [...services.clients.all()].flatMap(({ consumers }) =>
    consumers.map(({ groupName }) => groupName),
  )
  for (const name of [...online, ...(await groupsWithOffsets(services))]) {
    if (!found.has(name)) found.set(name, usualSettings(name))
  }
  return [...found.values()]
}

export async function groupConfigs({ services }: Call): Promise<Answer> {
  const table = (await allGroups(services)).map((settings) => [settings.name, configOf(settings)])
  const subscriptionGroupTable = Object.fromEntries(table)
  return jsonAnswer({ dataVersion: VERSION, forbiddenTable: {}, subscriptionGroupTable })
}

function languageOf(said: string | undefined): string {
  return LANGUAGES.find((each) => each === said) ?? 'OTHER'
}

/** Each once, though it is connected to several brokers. */
function connectionsOf(clients: Iterable<Client>) {
  const found = new Map<string, object>()
  for (const { clientId, remote: clientAddr, version, language } of clients) {
    found.set(clientId, { clientId, clientAddr, language: languageOf(language), version })
  }
  return [...found.values()]
}

export function consumerConnections(call: Call): Answer {
  const group = textField(call, 'consumerGroup')
  authorize(call, 'read', retryTopicOf(group))
  const members = call.services.clients.consumersOf(group)
  const [first] = members
  if (first === undefined) {
    throw new RocketMqError('consumerNotOnline', `the consumer group[${group}] not online`)
  }
  const { consumeType, messageModel, consumeFromWhere } = first.consumer
  const subscriptions = members.flatMap(({ consumer }) => consumer.subscriptionDataSet ?? [])
  return jsonAnswer({
    connectionSet: connectionsOf(members.map(({ client }) => client)),
    subscriptionTable: Object.fromEntries(subscriptions.map((each) => [each.topic, each])),
    // Tools track no message of a group that is said to pop, and those of version 4 do not know the word.
    consumeType: consumeType === 'CONSUME_ACTIVELY' ? consumeType : 'CONSUME_PASSIVELY',
    messageModel: messageModel ?? 'CLUSTERING',
    consumeFromWhere: consumeFromWhere ?? 'CONSUME_FROM_LAST_OFFSET',
  })
}

export function producerConnections(call: Call): Answer {
  const group = textField(call, 'producerGroup')
  const all = [...call.services.clients.all()]
  // Apache's proxy names the group of a producer of version 5 by its topic.
  const names = [group, producersOf(group)]
  const members = all.filter(({ producers }) => names.some((name) => producers.includes(name)))
  if (members.length > 0) return jsonAnswer({ connectionSet: connectionsOf(members) })
  throw new RocketMqError('systemError', `the producer group[${group}] not exist`)
}

/** The producers that are connected to this broker, by their groups. */
export function producers({ services }: Call): Answer {
  const found = new Map<string, object[]>()
  for (const { client, heardMs: lastUpdateTimestamp } of services.clients.here()) {
    const { clientId, remote: remoteIP, version } = client
    const language = languageOf(client.language)
    const info = { clientId, remoteIP, language, version, lastUpdateTimestamp }
    for (const group of client.producers) {
      if (found.get(group)?.push(info) === undefined) found.set(group, [info])
    }
  }
  return jsonAnswer({ data: Object.fromEntries(found) })
}

export async function groupsOfTopic(call: Call): Promise<Answer> {
  const topic = textField(call, 'topic')
  authorize(call, 'read', topic)
  const known = call.services.topics.get(topic)
  const groups = new Set(known && (await groupsWithOffsets(call.services, known)))
  for (const { consumers } of call.services.clients.all()) {
    for (const { groupName, subscriptionDataSet = [] } of consumers) {
      if (subscriptionDataSet.some((each) => each.topic === topic)) groups.add(groupName)
    }
  }
  return jsonAnswer({ groupList: [...groups] })
}

export function subscriptionOfGroup(call: Call): Answer {
  const [group, topic] = [textField(call, 'group'), textField(call, 'topic')]
  authorize(call, 'read', retryTopicOf(group))
  const subscriptionData = call.services.clients.subscription(group, topic)
  return jsonAnswer({ group, topic, subscriptionData })
}
