/** Consumers of queues and what is pushed to them, to and from the messages of `broker.proto`. Only shapes; no decisions. */
import { broker } from '@robust/proto'
import type {
  AttachOptions,
  ConsumeReply,
  ConsumeRequest,
  ConsumerOutcome,
  ConsumerState,
  HeldMessage,
  SettledMessages,
} from '../core/queues/consume-requests.ts'
import type { QueuePush, Received } from '../core/queues/queue-requests.ts'
import type { ReceiptHandle } from '../core/queues/receipt.ts'
import {
  fromWireAction,
  fromWireRecords,
  toWireAction,
  toWireRecords,
} from './wire-queue-values.ts'

const PHASES = {
  open: broker.QueueConsumerPhase.QUEUE_CONSUMER_PHASE_OPEN,
  cancelled: broker.QueueConsumerPhase.QUEUE_CONSUMER_PHASE_CANCELLED,
  closed: broker.QueueConsumerPhase.QUEUE_CONSUMER_PHASE_CLOSED,
} as const satisfies Record<ConsumerState['state'], broker.QueueConsumerPhase>

const STATUS = {
  ok: broker.QueueConsumerStatus.QUEUE_CONSUMER_STATUS_OK,
  refused: broker.QueueConsumerStatus.QUEUE_CONSUMER_STATUS_REFUSED,
  unknown: broker.QueueConsumerStatus.QUEUE_CONSUMER_STATUS_UNKNOWN,
} as const satisfies Record<ConsumerOutcome['status'], broker.QueueConsumerStatus>

export function toWireConsume(request: ConsumeRequest): broker.QueueConsume {
  const { node, nodeEpoch, queueId, settled, consumers } = request
  return {
    nodeId: node,
    nodeEpoch,
    queueId,
    settled: settled.map(({ action, messages }) => {
      const given = toWireGiven(messages)
      const wire = toWireAction(action)
      // Consumers extend no leases: theirs last as long as they do.
      return { messages: given, action: wire.$case === 'extendMs' ? undefined : wire }
    }),
    consumers: consumers.map(toWireState),
  }
}

/** `queue`: the key of the queue that is asked. */
export function fromWireConsume(wire: broker.QueueConsume, queue: string): ConsumeRequest {
  const { nodeId, nodeEpoch, queueId, settled, consumers } = wire
  return {
    node: nodeId,
    nodeEpoch,
    queueId,
    settled: settled.map(
      ({ action, messages }): SettledMessages => ({
        action: fromWireAction(action),
        messages: fromWireGiven(messages, queue),
      }),
    ),
    consumers: consumers.map((state) => fromWireState(state, queue)),
  }
}

function toWireState(told: ConsumerState): broker.QueueConsumerState {
  const { consumer, attachment, limit, isDraining, state, attach } = told
  return {
    consumer,
    attachment,
    limit,
    draining: isDraining,
    phase: PHASES[state],
    attach: attach && toWireAttach(attach),
  }
}

function fromWireState(wire: broker.QueueConsumerState, queue: string): ConsumerState {
  const { consumer, attachment, limit, draining, phase, attach } = wire
  const state = phase === PHASES.open ? 'open' : phase === PHASES.cancelled ? 'cancelled' : 'closed'
  const attached = attach && fromWireAttach(attach, queue)
  return { consumer, attachment, limit, isDraining: draining, state, attach: attached }
}

export function toWireAttach(attach: AttachOptions): broker.QueueConsumerAttach {
  const { exclusive, settled, isHidden: hidden, selector, held, keptMs } = attach
  // Clients choose it, and the encoder throws beyond 32 bits.
  const priority = Math.min(Math.max(attach.priority, -(2 ** 31)), 2 ** 31 - 1)
  const given = toWireGiven(held, ({ deliveries }) => deliveries)
  return { priority, exclusive, settled, hidden, selector, held: given, keptMs }
}

function fromWireAttach(wire: broker.QueueConsumerAttach, queue: string): AttachOptions {
  const { priority, exclusive, settled, hidden, selector, held, keptMs } = wire
  return {
    priority,
    exclusive,
    settled,
    isHidden: hidden,
    selector,
    held: fromWireGiven(held, queue),
    keptMs,
  }
}

export function toWireConsumed({ epoch, consumers }: ConsumeReply): broker.QueueConsumed {
  const outcomes = consumers.map((outcome) => ({ ...outcome, status: STATUS[outcome.status] }))
  return { epoch, consumers: outcomes }
}

export function fromWireConsumed({ epoch, consumers }: broker.QueueConsumed): ConsumeReply {
  const statusOf = (status: broker.QueueConsumerStatus): ConsumerOutcome['status'] =>
    status === STATUS.ok ? 'ok' : status === STATUS.refused ? 'refused' : 'unknown'
  const outcomes = consumers.map((each) => ({ ...each, status: statusOf(each.status) }))
  return { epoch, consumers: outcomes }
}

export function toWirePush({ to, messages }: QueuePush): broker.QueuePush {
  return {
    consumer: to.consumer,
    attachment: to.attachment,
    queue: messages[0]?.receipt.queue ?? '',
    messages: toWireGiven(messages, ({ deliveries }) => deliveries),
    records: toWireRecords(messages.map(({ record }) => record)),
    sequences: messages.map(({ sequence }) => sequence),
    firstDeliveredAtMs: messages.map(({ firstDeliveredAtMs }) => firstDeliveredAtMs),
  }
}

export function fromWirePush(wire: broker.QueuePush): Received[] {
  const records = fromWireRecords(wire.records)
  const given = fromWireGiven(wire.messages, wire.queue)
  if (records.length !== given.length) throw new RangeError('a push has other places than records')
  return records.map((record, at) => {
    const { receipt, deliveries } = given[at] as HeldMessage
    const sequence = wire.sequences[at] ?? receipt.offset
    return {
      receipt,
      record,
      sequence,
      deliveries,
      firstDeliveredAtMs: wire.firstDeliveredAtMs[at] ?? 0,
    }
  })
}

function toWireGiven<T extends { readonly receipt: ReceiptHandle }>(
  messages: readonly T[],
  deliveriesOf?: (message: T) => number,
): broker.QueueGiven {
  return {
    queueId: messages[0]?.receipt.queueId ?? 0,
    levels: messages.map(({ receipt }) => receipt.level),
    offsets: messages.map(({ receipt }) => receipt.offset),
    leaseEpochs: messages.map(({ receipt }) => receipt.lease.epoch),
    leaseNumbers: messages.map(({ receipt }) => receipt.lease.number),
    deliveries: deliveriesOf === undefined ? [] : messages.map(deliveriesOf),
  }
}

function fromWireGiven(wire: broker.QueueGiven | undefined, queue: string): HeldMessage[] {
  if (wire === undefined) return []
  const { queueId, levels, offsets, leaseEpochs, leaseNumbers, deliveries } = wire
  return offsets.map((offset, at) => {
    const lease = { epoch: leaseEpochs[at] ?? 0, number: leaseNumbers[at] ?? 0 }
    const receipt = { queueId, queue, level: levels[at] ?? 0, offset, lease }
    return { receipt, deliveries: deliveries[at] ?? 1 }
  })
}
