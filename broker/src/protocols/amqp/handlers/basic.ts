/** Consuming, getting and settling messages. [AMQP 0-9-1 section 1.8] */
import { BrokerError } from '../../../core/errors.ts'
import type { ConsumerOutcome } from '../../../core/queues/consuming.ts'
import type { Channel, Settlement } from '../channel.ts'
import { AmqpError } from '../codec/amqp-error.ts'
import { writeContent } from '../codec/content.ts'
import { encodeMethod } from '../codec/methods.ts'
import { Consumer } from '../consumer.ts'
import { accessRefused, named, notImplemented, preconditionFailed } from '../errors.ts'
import { deliveryOf, namesIn, plainOf, retryDelayOf } from '../mapping.ts'
import type { MethodOf, Table } from '../packets.ts'
import { MODULES } from '../queue-arguments.ts'
import { existingQueue, queueNameOn, settingsOf, timeoutOf, unknownToStreams } from '../queues.ts'
import { REPLY_TO } from '../replies.ts'
import { authorize } from '../rights.ts'
import { streamPart } from '../streams.ts'
import { settleAll } from '../unsettled.ts'

export function qos(channel: Channel, method: MethodOf<'basic.qos'>): undefined {
  const { prefetchSize, prefetchCount, global } = method
  if (prefetchSize !== 0) throw notImplemented(`prefetch_size!=0 (${prefetchSize})`)
  if (!global) channel.prefetch = prefetchCount
  // Either way the limit of all consumers together is this one now, or none.
  channel.globalPrefetch = global ? prefetchCount : 0
  channel.releaseHeld()
  for (const consumer of channel.consumers.values()) consumer.refill()
  channel.send({ name: 'basic.qos-ok' })
}

export async function consume(channel: Channel, method: MethodOf<'basic.consume'>): Promise<void> {
  const { session, consumers } = channel
  const { noAck, exclusive, noWait } = method
  if (consumers.has(method.consumerTag) || isReplyTag(channel, method.consumerTag)) {
    const message = `attempt to reuse consumer tag '${method.consumerTag}'`
    throw new AmqpError('NOT_ALLOWED', message)
  }
  const tag = method.consumerTag || `amq.ctag-${session.services.newName()}`
  if (method.queue === REPLY_TO) {
    takeReplies(channel, method, tag)
    return
  }
  const name = queueNameOn(channel, method.queue)
  authorize(session, 'read', { kind: 'queue', name })
  const queue = existingQueue(session, name)
  const what = named('queue', name, session.virtualHost)
  const isQuorum = settingsOf(queue).type === 'quorum'
  const stream = queue.stream && streamPartOf(channel, method, what)
  if (isQuorum && channel.globalPrefetch > 0) {
    throw notImplemented(`${what} does not support global qos`)
  }
  const { singleConsumer } = queue.policy
  if (exclusive && singleConsumer && !isQuorum) throw accessRefused(`${what} in exclusive use`)
  const consumer = new Consumer(channel, {
    tag,
    queue,
    noAck,
    // RabbitMQ lets others wait behind it in a quorum queue.
    exclusive: exclusive && !singleConsumer,
    priority: stream ? 0 : priorityIn(method.arguments, what),
    stream,
    prefetch: channel.prefetch,
    countsDeliveries: isQuorum,
    timeoutMs: timeoutOf(queue, session.services.policySettings),
  })
  if (session.isFull) await session.room()
  try {
    await consumer.open()
  } catch (error) {
    const isUsed = error instanceof BrokerError && error.code === 'REFUSED'
    throw isUsed ? accessRefused(`${what} in exclusive use`) : error
  }
  if (channel.isClosing) {
    consumer.close()
    return
  }
  consumers.set(tag, consumer)
  if (!noWait) channel.send({ name: 'basic.consume-ok', consumerTag: tag })
  consumer.begin()
}

/** Throws AmqpError where a stream cannot be consumed so. */
function streamPartOf(channel: Channel, method: MethodOf<'basic.consume'>, queue: string) {
  if (method.noAck) {
    throw notImplemented(`automatic acknowledgement not supported by stream ${queue}`)
  }
  if (channel.prefetch === 0) {
    throw preconditionFailed(`consumer prefetch count is not set for stream ${queue}`)
  }
  if (method.arguments.has('x-priority')) {
    throw preconditionFailed(
      `invalid arg 'x-priority' for ${queue} of queue type ${MODULES.stream}`,
    )
  }
  return streamPart(method.arguments, { queue, nowMs: channel.session.services.clock.wallMs() })
}

function priorityIn(given: Table, queue: string): number {
  const field = given.get('x-priority')
  if (field === undefined) return 0
  const value = plainOf(field)
  if (typeof value === 'number' && Number.isInteger(value)) return value
  throw preconditionFailed(`invalid arg 'x-priority' for ${queue}: "expected integer"`)
}

function isReplyTag({ replyName, replyTag }: Channel, tag: string): boolean {
  return replyName !== undefined && replyTag === tag
}

/** Answers come here without a queue. */
function takeReplies(channel: Channel, method: MethodOf<'basic.consume'>, tag: string): void {
  if (!method.noAck) throw preconditionFailed('reply consumer cannot acknowledge')
  if (channel.replyName !== undefined) throw preconditionFailed('reply consumer already set')
  const { session, id } = channel
  channel.replyTag = tag
  channel.replyName = session.services.replies.open((reply) => channel.deliverReply(reply))
  if (!method.noWait) session.send(id, { name: 'basic.consume-ok', consumerTag: tag })
}

export function cancel(
  channel: Channel,
  { consumerTag, noWait }: MethodOf<'basic.cancel'>,
): Promise<void> | undefined {
  const consumer = channel.consumers.get(consumerTag)
  const tell = (): undefined => {
    if (!noWait) channel.send({ name: 'basic.cancel-ok', consumerTag })
  }
  if (isReplyTag(channel, consumerTag)) channel.closeReplies()
  // One that is not known is no mistake: the queue may have ended it.
  if (consumer === undefined) return tell()
  return consumer.cancel().then(() => {
    channel.giveBackHeld(consumer)
    channel.consumers.delete(consumerTag)
    tell()
  })
}

export async function get(channel: Channel, method: MethodOf<'basic.get'>): Promise<void> {
  const { session, id, unsettled } = channel
  const { services, transport, frameBytesMax } = session
  const name = queueNameOn(channel, method.queue)
  authorize(session, 'read', { kind: 'queue', name })
  const queue = existingQueue(session, name)
  if (queue.stream !== undefined) throw unknownToStreams(session, 'basic.get', name)
  const countsDeliveries = settingsOf(queue).type === 'quorum'
  if (countsDeliveries && queue.policy.singleConsumer) {
    const what = named('queue', name, session.virtualHost)
    const reason = `basic.get operations are not supported by <<"quorum">> queues with single active consumer`
    throw new AmqpError('RESOURCE_LOCKED', `cannot obtain access to locked ${what}. ${reason}`)
  }
  await session.stored()
  if (session.isFull) await session.room()
  if (channel.isClosing) return
  const fetcher = channel.fetcherOf(queue)
  const { message, ready: messageCount } = await fetcher.next()
  if (message === undefined) {
    channel.send({ name: 'basic.get-empty', clusterId: '' })
    return
  }
  // Its messages are given back already.
  if (channel.isClosing) return
  const by = { queue: name, countsDeliveries, nowMs: services.clock.wallMs() }
  const { from, properties, body } = deliveryOf(message, by)
  const deliveryTag = method.noAck
    ? unsettled.nextTag()
    : unsettled.add(fetcher, message, services.clock.nowMs())
  const redelivered = message.deliveries > 1
  const names = namesIn(from)
  const answer = { deliveryTag, redelivered, ...names, messageCount }
  const frame = encodeMethod(id, { name: 'basic.get-ok', ...answer })
  const content = { method: frame, properties, body }
  writeContent(transport.outbox, content, { channel: id, frameBytesMax })
  session.messagesOut++
  services.counts.messagesOut++
  services.tracing?.active?.delivered(message.record, name, session.id)
  if (method.noAck) fetcher.settle([message], { kind: 'accepted' })
}

export function acknowledge(channel: Channel, method: MethodOf<'basic.ack'>): undefined {
  settle(channel, method, { kind: 'accepted' })
}

export function negative(channel: Channel, method: MethodOf<'basic.nack'>): undefined {
  settle(channel, method, outcomeOf(method))
}

export function reject(channel: Channel, method: MethodOf<'basic.reject'>): undefined {
  settle(channel, { ...method, multiple: false }, outcomeOf(method))
}

function outcomeOf({ requeue }: { readonly requeue: boolean }): ConsumerOutcome {
  return requeue ? { kind: 'released', failed: true } : { kind: 'rejected' }
}

function settle(
  channel: Channel,
  { deliveryTag, multiple }: { readonly deliveryTag: number; readonly multiple: boolean },
  outcome: ConsumerOutcome,
): void {
  const { unsettled, publisher, settlements, session } = channel
  const messages = unsettled.take(deliveryTag, multiple)
  if (messages === undefined) throw preconditionFailed(`unknown delivery tag ${deliveryTag}`)
  if (outcome.kind === 'accepted') session.services.counts.acknowledged += messages.length
  for (const part of withRetryDelays({ messages, outcome })) {
    if (publisher.isTransactional) settlements.push(part)
    else settleAll(part.messages, part.outcome)
  }
  if (!publisher.isTransactional) channel.releaseHeld()
}

/** Messages that go back to their queue may each ask for a wait of their own. */
function withRetryDelays(settlement: Settlement): readonly Settlement[] {
  if (settlement.outcome.kind !== 'released') return [settlement]
  return settlement.messages.map((one) => ({
    messages: [one],
    outcome: { kind: 'released', failed: true, delayMs: retryDelayOf(one.message) },
  }))
}

export function recover(
  channel: Channel,
  { name, requeue }: MethodOf<'basic.recover'> | MethodOf<'basic.recover-async'>,
): undefined {
  if (!requeue) throw notImplemented('requeue=false')
  settleAll(channel.unsettled.take(0, true) ?? [], { kind: 'released', failed: true })
  channel.releaseHeld()
  if (name === 'basic.recover') channel.send({ name: 'basic.recover-ok' })
}
