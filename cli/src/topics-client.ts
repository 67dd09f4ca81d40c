/** Topics as the Placement Center keeps them, and as brokers see them. */
import type { admin, placement } from '@robust/proto'
import { type TopicValue, topicValue } from '@robust/proto'
import { askBroker, askLeader } from './clients.ts'
import { brokersOf } from './cluster/leader.ts'
import { CliError } from './errors.ts'
import { exitCodes } from './exit-codes.ts'
import { currentTenant } from './operator.ts'

export interface StoredTopic extends TopicValue {
  readonly name: string
  readonly created: number
  readonly version: number
}

const KIND = 'topic'
const DELETED = 'deleted-topic'
/** Beside the topic: settings by the names that Kafka has for them, which have no equal here. */
const KAFKA_SETTINGS = 'topic-config'
const PAGE = 500

export async function listTopics(addresses: readonly string[]): Promise<readonly StoredTopic[]> {
  const topics: StoredTopic[] = []
  let pageToken = ''
  do {
    const request = {
      kind: KIND,
      tenant: currentTenant(),
      namePrefix: '',
      pageSize: PAGE,
      pageToken,
    }
    const reply = await askLeader<placement.ListResourcesReply>(addresses, (client, call, done) =>
      client.listResources(request, call.metadata, call.options, done),
    )
    topics.push(...reply.resources.map(topicOf))
    pageToken = reply.nextPageToken
  } while (pageToken !== '')
  return topics
}

/** Throws NO_SUCH_TOPIC. */
export async function existingTopic(
  addresses: readonly string[],
  name: string,
): Promise<StoredTopic> {
  const request = {
    kind: KIND,
    tenant: currentTenant(),
    namePrefix: name,
    pageSize: 1,
    pageToken: '',
  }
  const reply = await askLeader<placement.ListResourcesReply>(addresses, (client, call, done) =>
    client.listResources(request, call.metadata, call.options, done),
  )
  const [first] = reply.resources
  if (first?.name === name) return topicOf(first)
  throw new CliError('NO_SUCH_TOPIC', {
    message: `there is no topic ${name}`,
    hint: 'robust topic list',
    exit: exitCodes.notFound,
  })
}

/** Settings that Kafka's clients have given the topic and that `robust topic` has no name for. */
export async function kafkaSettingsOf(
  addresses: readonly string[],
  { name, created }: StoredTopic,
): Promise<Readonly<Record<string, string>>> {
  const page = { namePrefix: name, pageSize: 1, pageToken: '' }
  const request = { kind: KAFKA_SETTINGS, tenant: currentTenant(), ...page }
  const ask = askLeader<placement.ListResourcesReply>(addresses, (client, call, done) =>
    client.listResources(request, call.metadata, call.options, done),
  )
  // A Placement Center of the version before has none, and does not know what is asked for.
  const { resources } = await ask.catch(() => ({ resources: [] }))
  const [first] = resources
  // Else they are of a topic that had the name before.
  const isItsOwn = first?.name === name && first.version >= created
  return isItsOwn ? JSON.parse(first.value) : {}
}

/** Throws BAD_VALUE if the topic holds the messages of an AMQP stream. */
export async function refuseStream(
  addresses: readonly string[],
  name: string,
  hint: string,
): Promise<void> {
  const request = {
    kind: 'queue',
    tenant: currentTenant(),
    namePrefix: name,
    pageSize: 1,
    pageToken: '',
  }
  const {
    resources: [queue],
  } = await askLeader<placement.ListResourcesReply>(addresses, (client, call, done) =>
    client.listResources(request, call.metadata, call.options, done),
  )
  if (queue?.name !== name || JSON.parse(queue.value).dialects?.policy?.stream === undefined) return
  throw new CliError('BAD_VALUE', { message: `${name} is a stream`, hint, exit: exitCodes.badData })
}

export interface TopicChange {
  readonly name: string
  /** Value as it is to be stored. */
  readonly value: object
  /** 0: it must not exist. */
  readonly expectedVersion: number
  /** The user who changed it. */
  readonly by: string
}

/** Throws CONFLICT when the expected version does not hold. */
export async function putTopic(
  addresses: readonly string[],
  { name, value, expectedVersion, by }: TopicChange,
): Promise<void> {
  const key = { kind: KIND, tenant: currentTenant(), name }
  await change(addresses, { changes: [{ key, value: JSON.stringify(value), expectedVersion }], by })
}

/** The owners of its partitions remove their records when they see what is put in its place. */
export async function deleteTopic(
  addresses: readonly string[],
  topic: StoredTopic,
  by: string,
): Promise<void> {
  const { name, version, created } = topic
  const gone = { key: { kind: KIND, tenant: currentTenant(), name }, expectedVersion: version }
  const key = { kind: DELETED, tenant: currentTenant(), name: String(created) }
  const mark = { key, value: JSON.stringify({ name }) }
  const hasMore = Object.keys(await kafkaSettingsOf(addresses, topic)).length > 0
  const more = hasMore ? [{ key: { kind: KAFKA_SETTINGS, tenant: currentTenant(), name } }] : []
  await change(addresses, { changes: [gone, mark, ...more], by })
}

async function change(
  addresses: readonly string[],
  request: placement.ChangeResourcesRequest,
): Promise<void> {
  await askLeader<placement.ChangeResourcesReply>(addresses, (client, call, done) =>
    client.changeResources(request, call.metadata, call.options, done),
  )
}

/** Each partition as its owner tells it, else as anyone does. Throws NO_LEADER or UNREACHABLE. */
export async function topicPartitions(
  addresses: readonly string[],
  name: string,
): Promise<readonly admin.TopicPartition[]> {
  const brokers = await brokersOf(addresses)
  const asked = brokers.map(({ address }) => describeTopic(address, name))
  const replies = await Promise.allSettled(asked)
  const answered = replies.flatMap((reply) => (reply.status === 'fulfilled' && reply.value) || [])
  const [first] = answered
  if (first === undefined) {
    throw replies.find((reply) => reply.status === 'rejected')?.reason ?? noBroker()
  }
  return first.partitions.map((partition, at) => {
    const own = answered.find(({ partitions }) => partitions[at]?.hasReport === true)
    return own?.partitions[at] ?? partition
  })
}

function noBroker(): CliError {
  return new CliError('UNREACHABLE', { message: 'no broker answers', exit: exitCodes.unreachable })
}

function describeTopic(
  address: string,
  name: string,
): Promise<admin.DescribeTopicReply | undefined> {
  const request = { tenant: currentTenant(), name }
  return askBroker(address, (client, call, done) =>
    client.describeTopic(request, call.metadata, call.options, done),
  )
}

export function readTopic(
  address: string,
  asked: Omit<admin.ReadTopicRequest, 'tenant'>,
): Promise<admin.ReadTopicReply | undefined> {
  const request = { tenant: currentTenant(), ...asked }
  return askBroker(address, (client, call, done) =>
    client.readTopic(request, call.metadata, call.options, done),
  )
}

function topicOf({ name, created, version, value }: placement.Resource): StoredTopic {
  return { name, created, version, ...topicValue(value) }
}
