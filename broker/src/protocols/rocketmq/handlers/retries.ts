/** Messages that a consumer could not handle: they come again after a while, and in the end are dead letters. */
import type { Topic } from '../../../core/topics/topic-logs.ts'
import { type Answer, askerOf, authorize, type Call, numberField, textField } from '../call.ts'
import { bury } from '../dead-letters.ts'
import { levelMs } from '../delays.ts'
import { RocketMqError } from '../errors.ts'
import { RETRIES_MAX, SENT_BACK_AT_ONCE } from '../limits.ts'
import { type MessageContent, propertyIn, withProperties } from '../mapping.ts'
import {
  decodePosition,
  markOf,
  messageIdOf,
  type Position,
  retryTopicOf,
  wideOf,
} from '../names.ts'
import { PROPERTY } from '../packets.ts'
import { laterRecord } from '../publish.ts'
import { contentOf } from '../shards/partitions.ts'
import { ensuredTopic } from './topics.ts'

/** Retries begin with the level of ten seconds. */
const FIRST_LEVEL = 3

/** The newest requests of each connection. */
const NEWEST = new WeakMap<Call['channel'], Promise<Answer>[]>()

/** Too many wait and are not refused: a client that ignores the code of the answer would lose the message. */
export function consumerSendBack(call: Call): Promise<Answer> {
  const newest = NEWEST.get(call.channel) ?? []
  NEWEST.set(call.channel, newest)
  const before = newest.length < SENT_BACK_AT_ONCE ? undefined : newest.shift()
  const begin = () => sendBack(call)
  const answer = before?.then(begin, begin) ?? begin()
  newest.push(answer)
  return answer
}

async function sendBack(call: Call): Promise<Answer> {
  const group = textField(call, 'group')
  authorize(call, 'read', retryTopicOf(group))
  const wide = wideOf(textField(call, 'offset'))
  const position = wide && decodePosition(wide)
  const [from, content] = (position && (await failedAt(call, position, group))) ?? []
  if (content === undefined || wide === undefined || from === undefined) {
    throw new RocketMqError(
      'systemError',
      `look message by offset failed, ${textField(call, 'offset')}`,
    )
  }
  // The copy goes where the client may read it.
  authorize(call, 'read', from.name)
  const level = numberField(call, 'delayLevel', 0)
  const retriesMax = numberField(call, 'maxReconsumeTimes', RETRIES_MAX)
  const properties = withProperties(content.properties, {
    [PROPERTY.retryTopic]: propertyIn(content.properties, PROPERTY.retryTopic) ?? from.name,
    [PROPERTY.originMessageId]:
      propertyIn(content.properties, PROPERTY.originMessageId) ?? messageIdOf(call.host, wide),
    [PROPERTY.wait]: 'false',
  })
  const again = { ...content, properties, reconsumeTimes: content.reconsumeTimes + 1 }
  if (level < 0 || content.reconsumeTimes >= retriesMax) await bury(call.services, group, [again])
  else await retry(call, group, [again, level > 0 ? level : FIRST_LEVEL + content.reconsumeTimes])
  return {}
}

/**
 * The message, and the topic that it was read from: clients name the one that it was sent to. The marks of the two may be the
 * same, and then the id of the message decides.
 */
async function failedAt(call: Call, position: Position, group: string) {
  const { originTopic = '', originMsgId } = call.command.fields
  const found: (readonly [Topic, MessageContent])[] = []
  for (const name of [retryTopicOf(group), originTopic]) {
    const topic = call.services.topics.get(name)
    if (topic === undefined || markOf(topic.name) !== position.mark) continue
    const content = await messageAt(call, topic, position)
    if (content !== undefined) found.push([topic, content])
  }
  const named = found.find(
    ([, { properties }]) => propertyIn(properties, PROPERTY.uniqueKey) === originMsgId,
  )
  return named ?? found.at(-1)
}

async function messageAt(
  { services, remote }: Call,
  topic: Topic,
  { partition, offset }: Position,
): Promise<MessageContent | undefined> {
  if (partition >= topic.partitions) return undefined
  const { calls, topics } = services
  const asked = { topic: topic.id, partition, offset, asker: askerOf(services, remote) }
  const told = await calls.ask(topics.shardOf(topic, partition), ['message', asked])
  return told.content === null ? undefined : contentOf(told.content, told.bytes ?? NO_BYTES)
}

const NO_BYTES = Buffer.alloc(0)

async function retry(
  call: Call,
  group: string,
  [content, level]: readonly [MessageContent, number],
): Promise<void> {
  const { clock, keepLater } = call.services
  const topic = await ensuredTopic(call, retryTopicOf(group), 1)
  const queue = { topic, partition: 0 }
  const dueMs = clock.wallMs() + levelMs(level)
  const delayed = withProperties(content.properties, { [PROPERTY.delayLevel]: String(level) })
  await keepLater(queue, laterRecord(queue, { ...content, properties: delayed }, dueMs), dueMs)
}
