/** Clients of version 5 tell of themselves over a stream that stays open, by which they are asked, too. */
import {
  ClientType,
  Code,
  FilterType,
  type HeartbeatResponse,
  type NotifyClientTerminationResponse,
  type Resource,
  type RetryPolicy,
  type Settings,
  type TelemetryCommand,
} from '@robust/proto/rocketmq'
import { writerOf } from '../call.ts'
import type { Client } from '../clients.ts'
import { LEVELS_MS } from '../delays.ts'
import { BODY_BYTES_MAX, LITE_CHARACTERS_MAX, LITE_SUBSCRIPTIONS_MAX } from '../limits.ts'
import { producersOf } from '../names.ts'
import { EXPRESSION } from '../packets.ts'
import type { GroupRetryPolicy } from '../retry-policy.ts'
import { fullNameOf, type GrpcCall, nameOf } from './call.ts'
import { GrpcError, OK } from './errors.ts'
import { durationOf } from './messages.ts'
import { TelemetryChannel, type TelemetryStream } from './telemetry-channel.ts'

const BATCH = 32
const WAIT_MS = 20_000
const PRODUCER_ATTEMPTS = 3

const LITE: readonly (ClientType | undefined)[] = [
  ClientType.LITE_PUSH_CONSUMER,
  ClientType.LITE_SIMPLE_CONSUMER,
]
const CONSUMERS: readonly (ClientType | undefined)[] = [
  ClientType.PUSH_CONSUMER,
  ClientType.SIMPLE_CONSUMER,
  ClientType.PULL_CONSUMER,
  ...LITE,
]

/** Clients wait for the answer to their settings before they begin. */
export function telemetry(call: GrpcCall, stream: TelemetryStream): void {
  const channel = new TelemetryChannel(stream)
  const { clients } = call.services
  let isOpen = true
  const end = (): void => {
    isOpen = false
    clients.closed(channel)
    stream.end()
  }
  const message = (command: TelemetryCommand): void => {
    if (channel.take(command) || command.command?.$case !== 'settings') return
    const { value } = command.command
    answer(call, value).then(
      (settings) => {
        if (!isOpen) return
        channel.client = clientOf(call, value)
        const topics = value.pubSub?.$case === 'publishing' ? value.pubSub.value.topics : []
        channel.topics = new Map(topics.map((each) => [topicOf(call, each), each]))
        // A producer of a namesake in another namespace knows nothing of the transaction, and would roll it back.
        const mayWrite = writerOf(call)
        clients.beat(channel.client, channel, (name) => channel.topics.has(name) && mayWrite(name))
        stream.write({ status: OK, command: { $case: 'settings', value: settings } })
      },
      (error: unknown) => {
        const why = error instanceof Error ? error.message : String(error)
        stream.end({ status: 'invalidArgument', message: why })
      },
    )
  }
  stream.listen({ message, end })
}

/** Rejects with GrpcError: UNSUPPORTED, ILLEGAL_CONSUMER_GROUP. */
async function answer(call: GrpcCall, asked: Settings): Promise<Settings> {
  const { clientType, pubSub } = asked
  const metric = { on: false, endpoints: undefined }
  if (pubSub?.$case === 'publishing') {
    const publishing = { ...pubSub.value, maxBodySize: BODY_BYTES_MAX, validateMessageType: false }
    return { ...asked, metric, backoffPolicy: PRODUCERS, pubSub: { ...pubSub, value: publishing } }
  }
  if (pubSub === undefined || !CONSUMERS.includes(clientType)) {
    throw new GrpcError(Code.UNSUPPORTED, `clients of type ${clientType} are not served here`)
  }
  const group = nameOf(pubSub.value.group, Code.ILLEGAL_CONSUMER_GROUP)
  const { isOrdered, retriesMax, retryPolicy } = await call.services.groups.settings(
    call.services,
    group,
  )
  const subscription = {
    ...pubSub.value,
    fifo: isOrdered,
    receiveBatchSize: BATCH,
    longPollingTimeout: durationOf(WAIT_MS),
    ...(LITE.includes(clientType) && {
      liteSubscriptionQuota: LITE_SUBSCRIPTIONS_MAX,
      maxLiteTopicSize: LITE_CHARACTERS_MAX,
    }),
  }
  const backoffPolicy = { maxAttempts: retriesMax + 1, strategy: strategyOf(retryPolicy) }
  return { ...asked, metric, backoffPolicy, pubSub: { ...pubSub, value: subscription } }
}

function strategyOf(policy: GroupRetryPolicy | undefined): RetryPolicy['strategy'] {
  if (policy?.type !== 'EXPONENTIAL') {
    const next = (policy?.customizedRetryPolicy.next ?? LEVELS_MS).map(durationOf)
    return { $case: 'customizedBackoff', value: { next } }
  }
  const { initial, max, multiplier } = policy.exponentialRetryPolicy
  const value = { initial: durationOf(initial), max: durationOf(max), multiplier }
  return { $case: 'exponentialBackoff', value }
}

const PRODUCERS: RetryPolicy = {
  maxAttempts: PRODUCER_ATTEMPTS,
  strategy: {
    $case: 'exponentialBackoff',
    value: { initial: durationOf(10), max: durationOf(1_000), multiplier: 2 },
  },
}

/** Remoting's number for version 5.0.0, which tools show for these clients. */
const VERSION = 413
/** Languages that Remoting spells differently. */
const LANGUAGES = new Map<string | undefined, string>([
  ['GOLANG', 'GO'],
  ['DOT_NET', 'DOTNET'],
])

function topicOf({ services }: GrpcCall, resource: Resource | undefined): string {
  return services.topics.nameOf(fullNameOf(resource))
}

function clientOf(call: GrpcCall, { pubSub, clientType }: Settings): Client {
  const { clientId, remote } = call
  const language = LANGUAGES.get(call.language) ?? call.language
  const known = { clientId, remote: `${remote.address}:${remote.port}`, version: VERSION, language }
  if (pubSub?.$case !== 'subscription') {
    const topics = pubSub?.value.topics ?? []
    return { ...known, producers: topics.map(({ name }) => producersOf(name)), consumers: [] }
  }
  const { group, subscriptions } = pubSub.value
  // The filter of a member holds for those that pull, too.
  const allowed = subscriptions.filter(
    ({ topic }) => call.access?.maySubscribe(topicOf(call, topic)) !== false,
  )
  const subscriptionDataSet = allowed.map(({ topic, expression }) => ({
    topic: fullNameOf(topic),
    subString: expression?.expression ?? '*',
    expressionType: expression?.type === FilterType.SQL ? EXPRESSION.sql : EXPRESSION.tag,
  }))
  const consumer = { groupName: fullNameOf(group), subscriptionDataSet }
  const how = { consumeType: 'CONSUME_POP', messageModel: 'CLUSTERING' }
  const isLite = LITE.includes(clientType)
  return { ...known, producers: [], consumers: [{ ...consumer, ...how }], isLite }
}

export async function heartbeat(call: GrpcCall): Promise<HeartbeatResponse> {
  call.services.clients.seen(call.clientId)
  return { status: OK }
}

export async function notifyTermination(call: GrpcCall): Promise<NotifyClientTerminationResponse> {
  call.services.clients.remove(call.clientId)
  return { status: OK }
}
