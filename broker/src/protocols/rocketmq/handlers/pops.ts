/** Pop over Remoting: messages under a lease, which clients name by its time and its number. */

import {
  type Answer,
  askerOf,
  authorize,
  type Call,
  jsonAnswer,
  jsonBody,
  numberField,
  textField,
} from '../call.ts'
import { RocketMqError } from '../errors.ts'
import { filterOf } from '../filters.ts'
import {
  ACKNOWLEDGED_MAX,
  PULL_WAIT_MS_MAX,
  REQUEST_OVERHEAD_BYTES,
  SHOWN_BODY_BYTES_MAX,
} from '../limits.ts'
import { liteName } from '../lite.ts'
import { READ_NAME, retryTopicOf } from '../names.ts'
import { EXPRESSION, RESPONSE } from '../packets.ts'
import { type Received, receive, type Wanted } from '../receive.ts'
import { liteGroupOf } from '../shards/lite-groups.ts'
import { queueOfLite } from '../topic-types.ts'
import { traceDelivered } from '../tracing.ts'
import { readQueue } from './offsets.ts'
import { knownTopic } from './topics.ts'

const BATCH_MAX = 32

/** `initMode` of a consumer whose new group begins with the oldest message. */
const FROM_FIRST = '0'

/** Throws RocketMqError. */
export function wantedIn(call: Call, lockMs: number, countField = 'maxMsgNums'): Wanted {
  const { services, gone, host } = call
  const name = textField(call, 'topic')
  authorize(call, 'read', name)
  const topic = knownTopic(call, name)
  const queueId = numberField(call, 'queueId', -1)
  const { expType: expressionType = EXPRESSION.tag, exp: subString = '*' } = call.command.fields
  return {
    asker: askerOf(call.services, call.remote),
    topic,
    group: textField(call, 'consumerGroup'),
    partition: queueId < 0 || queueId >= topic.partitions ? undefined : queueId,
    messagesMax: Math.min(Math.max(1, numberField(call, countField, BATCH_MAX)), BATCH_MAX),
    lockMs,
    waitMs: Math.min(Math.max(0, numberField(call, 'pollTime', 0)), PULL_WAIT_MS_MAX),
    filter: filterOf({ expressionType, subString }),
    host: host.toString('hex'),
    bodyBytesMax: SHOWN_BODY_BYTES_MAX,
    lease: services.newLease(),
    keeper: undefined,
    gone,
    isOrdered: call.command.fields['order'] === 'true',
    isFromFirst: call.command.fields['initMode'] === FROM_FIRST,
  }
}

/** The messages from the group's next one on, without a lease. */
export async function peekMessage(call: Call): Promise<Answer> {
  const found = await receive(call.services, wantedIn(call, 0), 'peek')
  if (found.length === 0) return { code: RESPONSE.pullNotFound, fields: {} }
  const fields = { popTime: '0', reviveQid: '0', invisibleTime: '0', restNum: '0' }
  return { fields, body: Buffer.concat(found.map(({ bytes }) => bytes)) }
}

/** Waits like a pop, and only says whether the group has a message. */
export async function notification(call: Call): Promise<Answer> {
  const found = await receive(call.services, { ...wantedIn(call, 0), messagesMax: 1 }, 'peek')
  return { fields: { hasMsg: String(found.length > 0), pollingFull: 'false' } }
}

/** Counts the pops and notifications that wait at this broker; queue -1 stands for those of all queues. */
export function pollingInfo(call: Call): Answer {
  const { topic, group, partition } = wantedIn(call, 0)
  const waiting = [...call.services.polling].filter(
    (each) => each.topic.id === topic.id && each.group === group && each.partition === partition,
  )
  return { fields: { pollingNum: String(waiting.length) } }
}

/** The request asks that no lease is left in Apache's RocksDB store. A broker without that store says that it is done. */
export function popRollback(): Answer {
  return {}
}

export async function popMessage(call: Call): Promise<Answer> {
  const wanted = wantedIn(call, numberField(call, 'invisibleTime'))
  return popAnswer(call, wanted, await receive(call.services, wanted))
}

export function popAnswer(
  { services }: Call,
  { topic, group, lease, lockMs }: Wanted,
  received: readonly Pick<Received, 'bytes'>[],
): Answer {
  if (received.length === 0) return { code: RESPONSE.pollingTimeout, fields: {} }
  const messages = received.map(({ bytes }) => bytes)
  services.counts.messagesOut += messages.length
  services.traffic.delivered(topic, group, messages.length)
  const [popTime = '', reviveQid = ''] = lease.split('-')
  const fields = { popTime, reviveQid, invisibleTime: String(lockMs), restNum: '0' }
  const body = Buffer.concat(messages)
  traceDelivered(services.tracing, body, group)
  return { fields, body }
}

/** Throws RocketMqError invalidParameter. */
function leaseIn(call: Call): string {
  const [, popTime, number] = /^\S* (\d+) \S* (\d+)(?: |$)/.exec(textField(call, 'extraInfo')) ?? []
  if (number !== undefined) return `${popTime}-${number}`
  throw new RocketMqError('invalidParameter', 'the extraInfo names no lease')
}

function leased(call: Call) {
  const { topic, partition: queueId } = readQueue(call)
  const { liteTopic: lite = '' } = call.command.fields
  // Clients name queue 0 for every lite topic.
  const partition = lite === '' ? queueId : queueOfLite(call.services, topic, liteName(lite))
  const asked = {
    topic: topic.id,
    partition,
    offset: numberField(call, 'offset'),
    group: liteGroupOf(textField(call, 'consumerGroup'), lite),
    lease: leaseIn(call),
  }
  return { shard: call.services.topics.shardOf(topic, partition), asked }
}

export async function ackMessage(call: Call): Promise<Answer> {
  const { shard, asked } = leased(call)
  const { calls, counts } = call.services
  const { topic, partition, offset, group, lease } = asked
  // A spread would cost a fiftieth of the message.
  const accepted = { topic, partition, offset, group, lease, verdict: 'accept' } as const
  const { isDone } = await calls.ask(shard, ['settle', accepted])
  if (!isDone) throw new RocketMqError('invalidParameter', 'the message was given to another')
  counts.acknowledged++
  return {}
}

interface Acknowledgement {
  /** Group, topic, queue. */
  readonly c: string
  readonly t: string
  readonly q: number
  /** Offset of the first bit. */
  readonly so: number
  /** Time and number of the lease. */
  readonly pt: number
  readonly rq: number
  /** Bits of the offsets after the first one, in base64. */
  readonly b: string
}

/** Messages of several leases at once. What was given to another since is left out, as other brokers do. */
export async function batchAck(call: Call): Promise<Answer> {
  const { acks } = jsonBody<{ readonly acks?: readonly Acknowledgement[] }>(call)
  if (!Array.isArray(acks) || acks.length === 0) {
    throw new RocketMqError('noMessage', 'there is nothing to acknowledge')
  }
  let count = 0
  const leases = (acks as readonly Acknowledgement[]).map((each) => {
    const offsets = offsetsIn(each)
    count += Math.max(1, offsets.length)
    if (count <= ACKNOWLEDGED_MAX) return { each, offsets }
    const why = `a request acknowledges at most ${ACKNOWLEDGED_MAX} messages`
    throw new RocketMqError('invalidParameter', why)
  })
  call.charge(count * REQUEST_OVERHEAD_BYTES)
  await Promise.all(leases.map(({ each, offsets }) => acknowledge(call, each, offsets)))
  return {}
}

async function acknowledge(
  call: Call,
  { c, t, q, pt, rq }: Acknowledgement,
  offsets: readonly number[],
): Promise<void> {
  const fields = { topic: String(t), queueId: String(q), consumerGroup: String(c) }
  const single = { ...call, command: { ...call.command, fields } }
  const { topic, partition } = readQueue(single)
  const group = textField(single, 'consumerGroup')
  const { topics, calls, counts } = call.services
  const shard = topics.shardOf(topic, partition)
  const lease = { group, topic: topic.id, partition, lease: `${Number(pt)}-${Number(rq)}` }
  const settled = offsets.map((offset) =>
    calls.ask(shard, ['settle', { offset, verdict: 'accept', ...lease }]),
  )
  for (const { isDone } of await Promise.all(settled)) if (isDone) counts.acknowledged++
}

/** In base64: one answer has 32 messages, which may be far from each other. */
const BITS_MAX = 4_096

/** Throws RocketMqError invalidParameter. */
function offsetsIn({ so, b }: Acknowledgement): readonly number[] {
  const bytes = Buffer.from(String(b).slice(0, BITS_MAX), 'base64')
  const offsets: number[] = []
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    if (((bytes[bit >> 3] as number) & (1 << (bit & 7))) === 0) continue
    if (offsets.push(so + bit) > BATCH_MAX) {
      throw new RocketMqError('invalidParameter', `a lease has at most ${BATCH_MAX} messages`)
    }
  }
  return offsets
}

/** The lease keeps its name. */
export async function changeInvisibleTime(call: Call): Promise<Answer> {
  const { shard, asked } = leased(call)
  const lockMs = numberField(call, 'invisibleTime')
  const extended = { ...asked, lockMs, isSuspended: call.command.fields['suspend'] === 'true' }
  const { isDone } = await call.services.calls.ask(shard, ['extend', extended])
  if (!isDone) throw new RocketMqError('invalidParameter', 'the lease is over')
  const [popTime = '', reviveQid = ''] = asked.lease.split('-')
  return { fields: { popTime, reviveQid, invisibleTime: String(lockMs) } }
}

interface AssignmentWish {
  readonly topic: string
  readonly consumerGroup: string
  readonly clientId: string
  readonly messageModel?: string
}

/** Clients that leave it to the broker which queues they read: all of them share all queues, unless they read in order. */
export function queryAssignment(call: Call): Answer {
  const { topic: name, messageModel } = jsonBody<AssignmentWish>(call)
  authorize(call, 'read', String(name))
  const topic = knownTopic(call, String(name))
  const isShared = messageModel !== 'BROADCASTING'
  const ids = isShared ? [-1] : Array.from({ length: topic.partitions }, (_, id) => id)
  const mode = isShared ? 'POP' : 'PULL'
  const messageQueueAssignments = ids.map((queueId) => ({
    messageQueue: { topic: name, brokerName: READ_NAME, queueId },
    mode,
  }))
  return jsonAnswer({ messageQueueAssignments })
}

/** Only what is so already: a group whose clients leave it to the broker shares its queues. */
export function setRequestMode(call: Call): Answer {
  const { mode, consumerGroup } = jsonBody<{ mode?: string; consumerGroup?: string }>(call)
  authorize(call, 'read', retryTopicOf(String(consumerGroup)))
  if (mode === 'POP') return {}
  throw new RocketMqError('notSupported', 'groups that are assigned queues by the broker pop them')
}
