/** Messages of producers: one, or a batch for one queue; now, or at a time. */
import type { Topic } from '../../../core/topics/topic-logs.ts'
import { type Answer, authorize, type Call, numberField, textField } from '../call.ts'
import { decodeBatch } from '../codec/message-batch.ts'
import type { Fields } from '../codec/remoting-command.ts'
import { PROPERTIES_BYTES_MAX, parseProperties } from '../codec/stored-message.ts'
import { bury } from '../dead-letters.ts'
import { RocketMqError } from '../errors.ts'
import {
  BATCH_ENTRIES_MAX,
  BODY_BYTES_MAX,
  DEFAULT_QUEUES,
  QUEUES_MAX,
  RETRIES_MAX,
} from '../limits.ts'
import { type MessageContent, propertyIn, uncompressed } from '../mapping.ts'
import { deadLetterTopicOf, encodePosition, groupOfRetries, markOf, messageIdOf } from '../names.ts'
import { PROPERTY } from '../packets.ts'
import { type Published, type Publishing, publish } from '../publish.ts'
import { queueFor } from '../topic-types.ts'
import { ensuredTopic } from './topics.ts'

/** The second form of a send names its fields by letters, to save bytes. */
export function longFields(given: Fields): Fields {
  return {
    producerGroup: given['a'],
    topic: given['b'],
    defaultTopic: given['c'],
    defaultTopicQueueNums: given['d'],
    queueId: given['e'],
    sysFlag: given['f'],
    bornTimestamp: given['g'],
    flag: given['h'],
    properties: given['i'],
    reconsumeTimes: given['j'],
    unitMode: given['k'],
    maxReconsumeTimes: given['l'],
    batch: given['m'],
    bname: given['n'],
  }
}

export function sendMessageV2(call: Call): Answer | undefined {
  const { command } = call
  return sendMessage({ ...call, command: { ...command, fields: longFields(command.fields) } })
}

export function sendMessage(call: Call): Answer | undefined {
  const name = textField(call, 'topic')
  const group = groupOfRetries(name)
  if (group !== undefined && isLastTry(call)) {
    // Consumers need no other right for it than for sending a message back.
    authorize(call, 'read', name)
    bury(call.services, group, contentsOf(call))
      .then(() => call.reply(buried(call, group)))
      .catch(call.fail)
    return undefined
  }
  authorize(call, 'write', name)
  const contents = contentsOf(call)
  meetAsker(call, contents)
  const topic = call.services.topics.get(name)
  if (topic !== undefined) {
    send(call, topic, contents)
    return undefined
  }
  const wanted = numberField(call, 'defaultTopicQueueNums', DEFAULT_QUEUES)
  const queues = Math.min(Math.max(1, wanted), QUEUES_MAX)
  ensuredTopic(call, name, queues)
    .then((made) => send(call, made, contents))
    .catch(call.fail)
  return undefined
}

/** Clients before version 5 leave the delivery that has just failed out of their count. */
const VERSION_5 = 412

/** Orderly consumers do not send a message back: they send a copy to the retries, and the broker must see that it is the last. */
function isLastTry(call: Call): boolean {
  const failed = numberField(call, 'reconsumeTimes', 0) + (call.command.version < VERSION_5 ? 1 : 0)
  return failed > numberField(call, 'maxReconsumeTimes', RETRIES_MAX)
}

/** Consumers do not look where their dead letter is. */
function buried({ host }: Call, group: string): Answer {
  const position = { mark: markOf(deadLetterTopicOf(group)), partition: 0, offset: 0 }
  const msgId = messageIdOf(host, encodePosition(position))
  return { fields: { msgId, queueId: '0', queueOffset: '0' } }
}

/** Whoever waits for a reply may do so before its first heartbeat. */
function meetAsker(
  { services, remote, command: { version }, channel }: Call,
  [first]: readonly MessageContent[],
): void {
  const clientId = first && propertyIn(first.properties, PROPERTY.replyTo)
  if (clientId === undefined) return
  const known = { clientId, remote: `${remote.address}:${remote.port}`, version }
  services.clients.meet({ ...known, producers: [], consumers: [] }, channel)
}

/** Throws RocketMqError: messageIllegal, invalidParameter. */
function contentsOf(call: Call): readonly MessageContent[] {
  const { command, remote } = call
  const { body, fields } = command
  if (body.length === 0) throw new RocketMqError('messageIllegal', 'the message body is empty')
  if (body.length > BODY_BYTES_MAX) {
    const message = `the message body is larger than ${BODY_BYTES_MAX} bytes`
    throw new RocketMqError('messageIllegal', message)
  }
  const bornMs = Math.max(0, numberField(call, 'bornTimestamp', 0))
  const reconsumeTimes = numberField(call, 'reconsumeTimes', 0)
  const isBatch = fields['batch'] === 'true'
  const { sysFlag, body: whole } = inflated(call, isBatch ? 0 : numberField(call, 'sysFlag', 0))
  const messages = isBatch
    ? decodeBatch(body)
    : [{ flag: numberField(call, 'flag', 0), properties: fields['properties'] ?? '', body: whole }]
  let entries = messages.length
  const propertiesIn = (text: string) => {
    if (text.length > PROPERTIES_BYTES_MAX) {
      const why = `the properties are longer than ${PROPERTIES_BYTES_MAX} bytes`
      throw new RocketMqError('messageIllegal', why)
    }
    const properties = parseProperties(text)
    entries += properties.length
    if (entries <= BATCH_ENTRIES_MAX) return properties
    const why = `a batch has at most ${BATCH_ENTRIES_MAX} messages and properties`
    throw new RocketMqError('messageIllegal', why)
  }
  return messages.map((message) => ({
    flag: message.flag,
    sysFlag,
    bornMs,
    bornHost: remote.host,
    reconsumeTimes,
    properties: propertiesIn(message.properties),
    body: message.body,
  }))
}

/** A body may grow a thousandfold, and one that is refused may have grown to the limit first. */
function inflated({ command: { body }, charge }: Call, sysFlag: number) {
  let bytes = BODY_BYTES_MAX
  try {
    const whole = uncompressed(body, sysFlag)
    bytes = whole.body === body ? 0 : whole.body.length
    return whole
  } finally {
    charge(bytes)
  }
}

/** Never throws: who calls it may have nobody to tell. */
function send(call: Call, topic: Topic, contents: readonly MessageContent[]): void {
  try {
    const partition = wantedQueue(call, topic, contents) ?? partitionFor(call, topic)
    const publishing = { topic, partition, contents }
    publish(call.services, publishing, (told) => {
      if (told instanceof Error) call.fail(told)
      else call.reply(sent(call, publishing, told))
    })
  } catch (error) {
    call.fail(error)
  }
}

/** A message of a lite topic is found in no other queue than its own. Throws RocketMqError messageIllegal. */
function wantedQueue(
  { services }: Call,
  topic: Topic,
  contents: readonly MessageContent[],
): number | undefined {
  let wanted: number | undefined
  for (const content of contents) {
    const own = queueFor(services, topic, content)
    wanted ??= own
    if (own === undefined || own === wanted) continue
    const why = 'a batch is for one queue, and its lite topics or priorities are in several'
    throw new RocketMqError('messageIllegal', why)
  }
  return wanted
}

let next = 0

/** Throws RocketMqError invalidParameter. */
function partitionFor(call: Call, { name, partitions }: Topic): number {
  const queueId = numberField(call, 'queueId', -1)
  if (queueId < 0) return next++ % partitions
  if (queueId < partitions) return queueId
  const message = `request queueId[${queueId}] is illegal, topic:[${name}] queues:[${partitions}]`
  throw new RocketMqError('invalidParameter', message)
}

function sent(
  { host }: Call,
  { topic, partition, contents }: Publishing,
  { offset, half, recallHandle }: Published,
): Answer {
  const mark = markOf(topic.name)
  const ids = contents.map((_, at) =>
    messageIdOf(host, encodePosition({ mark, partition, offset: offset + at })),
  )
  return {
    fields: {
      // Clients decide about a transaction by this id.
      msgId: half === undefined ? ids.join(',') : messageIdOf(host, encodePosition(half)),
      queueId: String(partition),
      queueOffset: String(offset),
      recallHandle,
      MSG_REGION: 'DefaultRegion',
      TRACE_ON: 'true',
    },
  }
}
