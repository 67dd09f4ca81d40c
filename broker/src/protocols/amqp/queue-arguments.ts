/**
 * Arguments of queues: which of them a type of queue has, what they may say, and the policy that they stand for. The
 * reasons of refusals are as RabbitMQ writes them.
 */
import { DEFAULT_QUEUE_POLICY, type QueuePolicy } from '../../core/queues/queue-policy.ts'
import type { StreamSettings } from '../../core/queues/queues.ts'
import { durationMs } from '../shared/stream-position.ts'
import { text } from './codec/field-table.ts'
import { named, preconditionFailed } from './errors.ts'
import { lifetimeMs, plainOf } from './mapping.ts'
import type { Field, Table } from './packets.ts'

export type QueueType = 'classic' | 'quorum' | 'stream'

/** RabbitMQ's names of its modules, which its texts name. */
export const MODULES: Readonly<Record<QueueType, string>> = {
  classic: 'rabbit_classic_queue',
  quorum: 'rabbit_quorum_queue',
  stream: 'rabbit_stream_queue',
}

/** The names of field types in RabbitMQ's texts. */
const TYPE_NAMES: Readonly<Record<Field['type'], string>> = {
  t: 'bool',
  b: 'byte',
  B: 'unsignedbyte',
  s: 'short',
  u: 'unsignedshort',
  I: 'signedint',
  i: 'unsignedint',
  l: 'long',
  f: 'float',
  d: 'double',
  D: 'decimal',
  T: 'timestamp',
  S: 'longstr',
  x: 'binary',
  A: 'array',
  F: 'table',
  V: 'void',
}

const INTEGERS: readonly Field['type'][] = ['b', 'B', 's', 'u', 'I', 'i', 'l']
/** The longest time to live: RabbitMQ's, a hundred years. */
const EXPIRY_MS_MAX = 3_153_600_000_000
const PRIORITY_MAX = 255
const MULTIPLIER_MAX = 100

/** Undefined: it is good. */
type Check = (field: Field, all: Table) => string | undefined

function integer(check: (value: number) => string | undefined = () => undefined): Check {
  return (field) => {
    if (INTEGERS.includes(field.type)) return check(Number(field.value))
    return `"expected integer, got ${TYPE_NAMES[field.type]}"`
  }
}

const notNegative = (value: number) => (value < 0 ? `{value_negative,${value}}` : undefined)
const notZero = (value: number) => (value === 0 ? '{value_zero,0}' : undefined)
const expiry = (value: number) =>
  notNegative(value) ?? (value > EXPIRY_MS_MAX ? `{value_too_big,${value}}` : undefined)

function ofType(type: Field['type']): Check {
  return (field) =>
    field.type === type ? undefined : `{unacceptable_type,${TYPE_NAMES[field.type]}}`
}

function oneOf(reason: string, ...values: readonly string[]): Check {
  return (field, all) =>
    ofType('S')(field, all) ?? (values.includes(String(plainOf(field))) ? undefined : reason)
}

interface Argument {
  /** Types that have it. */
  readonly types: readonly QueueType[]
  readonly check: Check
}

function argument(check: Check, ...types: Argument['types']): Argument {
  return { check, types }
}

const ANY: Check = () => undefined

/** In the order in which they are looked at. */
export const QUEUE_ARGUMENTS: Readonly<Record<string, Argument>> = {
  'x-expires': argument(
    integer((value) => notZero(value) ?? expiry(value)),
    'classic',
    'quorum',
  ),
  'x-message-ttl': argument(integer(expiry), 'classic', 'quorum'),
  'x-dead-letter-exchange': argument(ofType('S'), 'classic', 'quorum'),
  'x-dead-letter-routing-key': argument(
    (field, all) =>
      ofType('S')(field, all) ??
      (all.has('x-dead-letter-exchange') ? undefined : 'routing_key_but_no_dlx_defined'),
    'classic',
    'quorum',
  ),
  'x-dead-letter-strategy': argument(
    oneOf('invalid_dlx_strategy', 'at-most-once', 'at-least-once'),
    'quorum',
  ),
  'x-max-length': argument(integer(notNegative), 'classic', 'quorum'),
  'x-max-length-bytes': argument(integer(notNegative), 'classic', 'quorum', 'stream'),
  'x-max-in-memory-length': argument(integer(notNegative), 'quorum'),
  'x-max-in-memory-bytes': argument(integer(notNegative), 'quorum'),
  'x-max-priority': argument(
    integer((value) =>
      value > PRIORITY_MAX ? `{max_value_exceeded,${value}}` : notNegative(value),
    ),
    'classic',
  ),
  'x-overflow': argument(
    oneOf('invalid_overflow', 'drop-head', 'reject-publish', 'reject-publish-dlx'),
    'classic',
    'quorum',
  ),
  'x-queue-mode': argument(oneOf('invalid_queue_mode', 'default', 'lazy'), 'classic'),
  'x-queue-version': argument(integer(notNegative), 'classic'),
  'x-single-active-consumer': argument(ofType('t'), 'classic', 'quorum'),
  'x-queue-type': argument(ANY, 'classic', 'quorum', 'stream'),
  'x-queue-master-locator': argument(ANY, 'classic'),
  'x-quorum-initial-group-size': argument(
    integer((value) => notZero(value) ?? notNegative(value)),
    'quorum',
  ),
  'x-delivery-limit': argument(integer(), 'quorum'),
  'x-consumer-timeout': argument(
    integer((value) => notZero(value) ?? notNegative(value)),
    'classic',
    'quorum',
  ),
  'x-delayed-retry-type': argument(
    oneOf('invalid_delayed_retry_type', 'disabled', 'all', 'failed', 'returned'),
    'classic',
    'quorum',
  ),
  'x-delayed-retry-min': argument(integer(expiry), 'classic', 'quorum'),
  'x-delayed-retry-max': argument(integer(expiry), 'classic', 'quorum'),
  'x-delayed-retry-multiplier': argument(
    integer((value) => (value > MULTIPLIER_MAX ? `{value_too_big,${value}}` : notNegative(value))),
    'classic',
    'quorum',
  ),
  'x-deduplication-window': argument(integer(expiry), 'classic', 'quorum'),
  'x-strict-priority': argument(ofType('t'), 'quorum'),
  'x-max-age': argument(
    (field, all) =>
      ofType('S')(field, all) ??
      (durationMs(String(plainOf(field))) === undefined ? 'invalid_max_age' : undefined),
    'stream',
  ),
  'x-stream-max-segment-size-bytes': argument(integer(notNegative), 'stream'),
  'x-stream-filter-size-bytes': argument(integer(notNegative), 'stream'),
  'x-initial-cluster-size': argument(
    integer((value) => notZero(value) ?? notNegative(value)),
    'stream',
  ),
  'x-queue-leader-locator': argument(ANY, 'classic', 'quorum', 'stream'),
}

const TYPE = 'x-queue-type'

/** With the type, as RabbitMQ keeps them. */
export function withType(given: Table, usual: QueueType = 'classic'): Table {
  return given.has(TYPE) ? given : new Map([...given, [TYPE, text(usual)]])
}

/** The type of a queue that is declared without one: as its virtual host says, where such a queue can be so. */
export function usualType(
  queueType: string | undefined,
  queue: { readonly durable: boolean; readonly autoDelete: boolean; readonly exclusive: boolean },
): QueueType {
  const canBe = queue.durable && !queue.autoDelete && !queue.exclusive
  return canBe && (queueType === 'quorum' || queueType === 'stream') ? queueType : 'classic'
}

/** Reads the type from arguments that were completed by `withType`. Throws AmqpError. */
export function typeOf(given: Table, where: { name: string; virtualHost: string }): QueueType {
  const type = given.get(TYPE)
  const name = type && String(plainOf(type))
  if (name === 'classic' || name === 'quorum' || name === 'stream') return name
  throw invalid(TYPE, `"unsupported queue type '${name}'"`, where)
}

function invalid(
  name: string,
  reason: string,
  where: { name: string; virtualHost: string },
): Error {
  const queue = named('queue', where.name, where.virtualHost)
  return preconditionFailed(`invalid arg '${name}' for ${queue}: ${reason}`)
}

/** Throws AmqpError PRECONDITION_FAILED. What no type of queue knows is good. */
export function checkArguments(
  given: Table,
  type: QueueType,
  where: { name: string; virtualHost: string },
): void {
  for (const [name, { types, check }] of Object.entries(QUEUE_ARGUMENTS)) {
    const field = given.get(name)
    const reason = field && types.includes(type) ? check(field, given) : undefined
    if (reason !== undefined) throw invalid(name, reason, where)
  }
  for (const name of given.keys()) {
    if (
      Object.hasOwn(QUEUE_ARGUMENTS, name) &&
      QUEUE_ARGUMENTS[name]?.types.includes(type) === false
    ) {
      const queue = named('queue', where.name, where.virtualHost)
      throw preconditionFailed(`invalid arg '${name}' for ${queue} of queue type ${MODULES[type]}`)
    }
  }
}

const SEGMENT_BYTES = { min: 1_024, max: 64 * 1024 * 1024 }

/** Maps checked arguments of a stream to its settings. */
export function streamOf(given: Table): StreamSettings {
  const valueIn = (name: string) => {
    const field = given.get(name)
    return field && plainOf(field)
  }
  const bytes = valueIn('x-max-length-bytes')
  const segment = valueIn('x-stream-max-segment-size-bytes')
  const age = valueIn('x-max-age')
  const { min, max } = SEGMENT_BYTES
  return {
    retentionMs: age === undefined ? undefined : durationMs(String(age)) || 1,
    retentionBytes: bytes === undefined ? undefined : Math.max(1, Number(bytes)),
    segmentBytes: segment === undefined ? undefined : Math.min(max, Math.max(min, Number(segment))),
  }
}

const OVERFLOWS: Readonly<Record<string, QueuePolicy['overflow']>> = {
  'drop-head': 'drop-head',
  'reject-publish': 'reject',
  'reject-publish-dlx': 'dead-letter',
}
/** RabbitMQ's, of quorum queues. */
const DELIVERY_LIMIT = 20
const QUORUM_PRIORITIES = { priorities: 10, priorityDefault: 4, priorityTurns: true }
/** These are the levels of RabbitMQ 4.3. */
const STRICT_PRIORITIES = { priorities: 32, priorityDefault: 4, priorityTurns: false }

/** Maps checked arguments to a policy. A stream has none: nothing waits in it. */
export function policyOf(given: Table, type: QueueType): Partial<QueuePolicy> {
  if (type === 'stream') return {}
  const valueIn = (name: string) => {
    const field = given.get(name)
    return field && plainOf(field)
  }
  const numberIn = (name: string) => {
    const value = valueIn(name)
    return value === undefined ? undefined : Number(value)
  }
  const textIn = (name: string) => {
    const value = valueIn(name)
    return value === undefined ? undefined : String(value)
  }
  const limit = numberIn('x-delivery-limit') ?? DELIVERY_LIMIT
  const retryMs =
    valueIn('x-delayed-retry-type') === 'disabled' ? 0 : (numberIn('x-delayed-retry-min') ?? 0)
  const retry = {
    minMs: retryMs,
    maxMs: numberIn('x-delayed-retry-max') ?? EXPIRY_MS_MAX,
    growth: numberIn('x-delayed-retry-multiplier') ?? 0,
  }
  const quorumPriorities =
    valueIn('x-strict-priority') === true ? STRICT_PRIORITIES : QUORUM_PRIORITIES
  const priorities =
    type === 'quorum'
      ? quorumPriorities
      : { priorities: 1 + (numberIn('x-max-priority') ?? 0), priorityDefault: 0 }
  const singleConsumer = valueIn('x-single-active-consumer') === true
  const overflow = String(valueIn('x-overflow') ?? 'drop-head')
  return {
    retentionMs: lifetimeMs(numberIn('x-message-ttl')),
    lengthMax: numberIn('x-max-length'),
    bytesMax: numberIn('x-max-length-bytes'),
    overflow: OVERFLOWS[overflow] ?? 'drop-head',
    idleMs: numberIn('x-expires'),
    transient: type === 'classic' ? 'memory' : 'stored',
    singleConsumer,
    // Another consumer of a classic queue has its turn only when the active one has gone.
    ...(singleConsumer && type === 'classic' && { dispatch: 'sticky' as const }),
    // The first one does not count.
    deliveriesMax: type === 'quorum' && limit >= 0 ? limit + 1 : undefined,
    deadLetterExchange: textIn('x-dead-letter-exchange'),
    deadLetterRoutingKey: textIn('x-dead-letter-routing-key'),
    retry: retryMs > 0 ? retry : DEFAULT_QUEUE_POLICY.retry,
    deduplicationMs: numberIn('x-deduplication-window') ?? 0,
    ...priorities,
  }
}

/** Throws AmqpError when the queue has another value of an argument that its type knows. */
export function checkEquivalence(
  now: Table,
  given: Table,
  where: { name: string; virtualHost: string; type: QueueType },
): void {
  for (const [name, { types }] of Object.entries(QUEUE_ARGUMENTS)) {
    if (!types.includes(where.type)) continue
    const [current, received] = [now.get(name), given.get(name)]
    if (isSame(current, received)) continue
    const both = current !== undefined && received !== undefined
    throw inequivalent({ ...where, kind: 'queue' }, name, {
      received: both ? plain(received) : typed(received),
      current: both ? plain(current) : typed(current),
    })
  }
}

function isSame(one: Field | undefined, other: Field | undefined): boolean {
  if (one === undefined || other === undefined) return one === other
  return classOf(one) === classOf(other) && String(plainOf(one)) === String(plainOf(other))
}

/** Numbers are compared by their value, however many bits they have. */
function classOf({ type }: Field): string {
  if (INTEGERS.includes(type)) return 'int'
  return type === 'f' || type === 'd' ? 'float' : type
}

function plain(field: Field): string {
  return `'${String(plainOf(field))}'`
}

function typed(field: Field | undefined): string {
  if (field === undefined) return 'none'
  return `the value ${plain(field)} of type '${TYPE_NAMES[field.type]}'`
}

export function inequivalent(
  where: { kind: 'queue' | 'exchange'; name: string; virtualHost: string },
  argument: string,
  { received, current }: { received: string; current: string },
): Error {
  const what = named(where.kind, where.name, where.virtualHost)
  return preconditionFailed(
    `inequivalent arg '${argument}' for ${what}: received ${received} but current is ${current}`,
  )
}
