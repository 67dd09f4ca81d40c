/** Clients tell of themselves and ask for the other members of their groups. */
import {
  type Answer,
  authorize,
  type Call,
  clientIdOf,
  jsonAnswer,
  jsonBody,
  textField,
  writerOf,
} from '../call.ts'
import { RocketMqError } from '../errors.ts'
import { filterOf } from '../filters.ts'
import { CLIENT_GROUPS_MAX, GROUP_CHARACTERS_MAX } from '../limits.ts'
import { isName, retryTopicOf } from '../names.ts'
import type { ConsumerData, HeartbeatData, SubscriptionData } from '../packets.ts'

const DONE: Answer = {}

export function heartBeat(call: Call): Answer {
  const { services, command, remote, channel } = call
  const { clientID, producerDataSet = [], consumerDataSet = [] } = jsonBody<HeartbeatData>(call)
  if (typeof clientID !== 'string' || !isList(producerDataSet) || !isList(consumerDataSet)) {
    throw new RocketMqError('invalidParameter', 'a heartbeat has a clientID and lists of groups')
  }
  if (Math.max(producerDataSet.length, consumerDataSet.length) > CLIENT_GROUPS_MAX) {
    const why = `a heartbeat has at most ${CLIENT_GROUPS_MAX} groups of each kind`
    throw new RocketMqError('invalidParameter', why)
  }
  const consumers = consumerDataSet.map(checked)
  // A member is left queues by the others, and its filter holds for them.
  for (const { groupName, subscriptionDataSet = [] } of consumers) {
    authorize(call, 'read', retryTopicOf(groupName))
    for (const { topic } of subscriptionDataSet) authorize(call, 'read', topic)
  }
  services.clients.beat(
    {
      clientId: clientIdOf(clientID),
      remote: `${remote.address}:${remote.port}`,
      version: command.version,
      language: command.language,
      producers: producerDataSet.map(({ groupName }) => String(groupName)).sort(),
      consumers: consumers.sort((a, b) => (a.groupName < b.groupName ? -1 : 1)),
    },
    channel,
    writerOf(call.caller),
  )
  return DONE
}

function isList(value: unknown): boolean {
  return Array.isArray(value)
}

/** Throws RocketMqError invalidParameter. */
function checked(consumer: ConsumerData): ConsumerData {
  const { groupName, subscriptionDataSet = [] } = consumer
  const isGood =
    typeof groupName === 'string' &&
    isName(groupName, GROUP_CHARACTERS_MAX) &&
    isList(subscriptionDataSet) &&
    subscriptionDataSet.every(isSubscription)
  if (!isGood) throw new RocketMqError('invalidParameter', `the group ${groupName} is malformed`)
  return {
    ...consumer,
    subscriptionDataSet: [...subscriptionDataSet].sort((a, b) => (a.topic < b.topic ? -1 : 1)),
  }
}

function isSubscription({ topic, subString }: SubscriptionData): boolean {
  return typeof topic === 'string' && typeof subString === 'string'
}

export function unregisterClient(call: Call): Answer {
  const { producerGroup: producer, consumerGroup: consumer } = call.command.fields
  if (consumer) authorize(call, 'read', retryTopicOf(consumer))
  call.services.clients.leave(textField(call, 'clientID'), { producer, consumer }, call.channel)
  return DONE
}

export function consumerList(call: Call): Answer {
  const group = textField(call, 'consumerGroup')
  authorize(call, 'read', retryTopicOf(group))
  const consumerIdList = call.services.clients.members(group)
  if (consumerIdList.length > 0) return jsonAnswer({ consumerIdList })
  throw new RocketMqError('systemError', `no consumer for this group, ${group}`)
}

/** A filter that cannot be understood is told before the consumer begins. */
export function checkClientConfig(call: Call): Answer {
  const { subscriptionData } = jsonBody<{ subscriptionData?: SubscriptionData }>(call)
  if (subscriptionData === undefined || !isSubscription(subscriptionData)) {
    throw new RocketMqError('subscriptionParseFailed', 'there is no subscription')
  }
  const filter = filterOf(subscriptionData)
  if (filter !== undefined) call.services.filters.matcher(filter)
  return DONE
}
