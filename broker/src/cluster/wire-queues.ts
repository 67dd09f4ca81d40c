/**
 * Requests to queues on the wire: maps them to and from the messages of `broker.proto`. Only shapes; no decisions.
 */
import type { broker } from '@robust/proto'
import type { NewRecord } from '@robust/storage-adapters'
import type { QueueCall } from '../core/queues/queue-call.ts'
import type { QueueRequest, Settlement } from '../core/queues/queue-requests.ts'
import { fromWireConsume, toWireConsume } from './wire-consumers.ts'
import {
  fromWireAction,
  fromWireReceipt,
  fromWireRecords,
  optionalMs,
  toWireAction,
  toWireReceipt,
  toWireRecords,
  wholeMs,
} from './wire-queue-values.ts'

type WireRequest = NonNullable<broker.QueueCall['request']>

export function toWireCall({ queue, knownAt, request }: QueueCall): broker.QueueCall {
  return { queue, knownAt, request: toWireRequest(request) }
}

/** Undefined: a request of a newer broker that this one does not know. */
export function fromWireCall({ queue, knownAt, request }: broker.QueueCall): QueueCall | undefined {
  return request && { queue, knownAt, request: fromWireRequest(request, queue) }
}

function toWireRequest(request: QueueRequest): WireRequest {
  switch (request.kind) {
    case 'send':
      return {
        $case: 'send',
        value: {
          records: toWireRecords(request.records),
          reserved: request.reserved,
          stamp: request.stamp,
        },
      }
    case 'reserve': {
      const { id, messages, bytes } = request
      return { $case: 'reserve', value: { id, messages, bytes } }
    }
    case 'resume': {
      const receipts = request.receipts.map(toWireReceipt)
      const { leaseMs, asOne = false } = request
      return { $case: 'resume', value: { receipts, leaseMs: wholeMs(leaseMs), asOne } }
    }
    case 'receive': {
      const { max, waitMs, leaseMs, attempt, wholeGroups, selector } = request
      const value = { max, waitMs: wholeMs(waitMs), leaseMs: optionalMs(leaseMs) }
      return { $case: 'receive', value: { ...value, attempt, wholeGroups, selector } }
    }
    case 'settle':
      return { $case: 'settle', value: { settlements: request.settlements.map(toWireSettlement) } }
    case 'peek':
      return { $case: 'peek', value: { max: request.max, after: request.after } }
    case 'figures':
    case 'purge':
    case 'clear':
      return { $case: request.kind, value: {} }
    case 'retire': {
      const { ifEmpty, ifUnused } = request
      return { $case: 'retire', value: { ifEmpty, ifUnused } }
    }
    case 'cancel':
      return { $case: 'cancel', value: { handle: request.handle } }
    case 'delayed':
      return { $case: 'delayed', value: { max: request.max, after: request.after } }
    case 'prepare': {
      const record = toWireRecords([request.record])
      return { $case: 'prepare', value: { transaction: request.transaction, record } }
    }
    case 'decide': {
      const { transaction, commit } = request
      return { $case: 'decide', value: { transaction, commit } }
    }
    case 'redrive':
      return toWireRedrive(request.redrive)
    case 'commit':
      return { $case: 'commit', value: { id: request.id, plan: request.plan } }
    case 'consume':
      return { $case: 'consume', value: toWireConsume(request.consume) }
    case 'declare':
      return { $case: 'declare', value: request.definition }
    case 'delete':
      return { $case: 'delete', value: request.id }
    case 'route': {
      const { added, removed } = request
      return { $case: 'route', value: { added: [...added], removed: [...removed] } }
    }
    default:
      return request satisfies never
  }
}

function toWireRedrive(
  redrive: Extract<QueueRequest, { kind: 'redrive' }>['redrive'],
): WireRequest {
  switch (redrive.kind) {
    case 'start': {
      const { to, perSecondMax } = redrive
      return { $case: 'redriveStart', value: { to, perSecondMax } }
    }
    case 'cancel':
      return { $case: 'redriveCancel', value: { task: redrive.task } }
    case 'list':
      return { $case: 'redriveList', value: {} }
    default:
      return redrive satisfies never
  }
}

function fromWireRequest(wire: WireRequest, queue: string): QueueRequest {
  switch (wire.$case) {
    case 'send':
      return {
        kind: 'send',
        records: fromWireRecords(wire.value.records),
        reserved: wire.value.reserved,
        stamp: wire.value.stamp,
      }
    case 'reserve':
      return { kind: 'reserve', ...wire.value }
    case 'resume': {
      const { receipts, leaseMs, asOne } = wire.value
      return { kind: 'resume', receipts: receipts.map(fromWireReceipt), leaseMs, asOne }
    }
    case 'receive': {
      const { max, waitMs, leaseMs, attempt, wholeGroups, selector } = wire.value
      return { kind: 'receive', max, waitMs, leaseMs, attempt, wholeGroups, selector }
    }
    case 'settle':
      return { kind: 'settle', settlements: wire.value.settlements.map(fromWireSettlement) }
    case 'peek':
      return { kind: 'peek', max: wire.value.max, after: wire.value.after }
    case 'figures':
    case 'purge':
    case 'clear':
      return { kind: wire.$case }
    case 'retire':
      return { kind: 'retire', ...wire.value }
    case 'cancel':
      return { kind: 'cancel', handle: wire.value.handle }
    case 'delayed':
      return { kind: 'delayed', max: wire.value.max, after: wire.value.after }
    case 'prepare': {
      const [record = NO_RECORD] = fromWireRecords(wire.value.record)
      return { kind: 'prepare', transaction: wire.value.transaction, record }
    }
    case 'decide':
      return { kind: 'decide', ...wire.value }
    case 'commit':
      return { kind: 'commit', ...wire.value }
    case 'redriveStart': {
      const { to, perSecondMax } = wire.value
      return { kind: 'redrive', redrive: { kind: 'start', to, perSecondMax } }
    }
    case 'redriveCancel':
      return { kind: 'redrive', redrive: { kind: 'cancel', task: wire.value.task } }
    case 'redriveList':
      return { kind: 'redrive', redrive: { kind: 'list' } }
    case 'consume':
      return { kind: 'consume', consume: fromWireConsume(wire.value, queue) }
    case 'declare':
      return { kind: 'declare', definition: wire.value }
    case 'delete':
      return { kind: 'delete', id: wire.value }
    case 'route':
      return { kind: 'route', ...wire.value }
    default:
      return wire satisfies never
  }
}

const NO_RECORD: NewRecord = { timestamp: 0, key: null, value: null, headers: [] }

function toWireSettlement({ receipt, action }: Settlement): broker.QueueSettlement {
  const heldOnly = 'heldOnly' in action && action.heldOnly === true
  const anyLease = 'anyLease' in action && action.anyLease === true
  return { receipt: toWireReceipt(receipt), action: toWireAction(action), heldOnly, anyLease }
}

function fromWireSettlement(wire: broker.QueueSettlement): Settlement {
  const { heldOnly, anyLease } = wire
  const receipt = fromWireReceipt(wire.receipt)
  const action = fromWireAction(wire.action)
  if (anyLease && (action.kind === 'acknowledge' || action.kind === 'extend')) {
    return { receipt, action: { ...action, anyLease } }
  }
  const isHeldOnly = heldOnly && action.kind === 'acknowledge'
  return { receipt, action: isHeldOnly ? { ...action, heldOnly } : action }
}
