/**
 * Annotations that RabbitMQ gives each message that it delivers, which its clients rely on: where it came from, and how it
 * died in queues before.
 */
import { HEADER, textHeader } from '../../core/queues/headers.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import type { Value } from './codec/values.ts'
import type { Fields } from './packets.ts'

/** An exchange with the key by which a message went through it. */
export interface Place {
  readonly exchange: string
  readonly routingKey: string
}

interface Step {
  /** Its key, which may begin with a tenant. */
  readonly queue: string
  readonly reason: string
  readonly count: number
  readonly firstAtMs: number
  readonly lastAtMs: number
  /** How it had come there, the first time and the last time; absent: as it was published. */
  readonly firstBy?: Arrival
  readonly lastBy?: Arrival
  /** How it went on; absent in what an older broker moved. */
  readonly leftBy?: Arrival
}

/** Without a routing key it came by its own one. */
interface Arrival {
  readonly exchange: string
  readonly routingKey?: string
}

/** Why a message left a queue, in RabbitMQ's words. */
const REASONS: Readonly<Record<string, string>> = {
  expired: 'expired',
  overflow: 'maxlen',
  rejected: 'rejected',
  deliveries: 'delivery_limit',
}

const text = (value: string): Value => ({ type: 'string', value })
const symbol = (value: string): Value => ({ type: 'symbol', value })
const timestamp = (ms: number): Value => ({ type: 'timestamp', value: BigInt(Math.floor(ms)) })

export function annotationsOf(record: Received['record'], published: Place): Fields {
  const { exchange, routingKey } = arrivalOf(record, published)
  return new Map([
    ['x-exchange', text(exchange)],
    ['x-routing-key', text(routingKey)],
    ...deathsOf(record, published),
  ])
}

/** The newest first. */
function stepsOf(record: Received['record']): readonly Step[] {
  const stored = textHeader(record, HEADER.deadLetters)
  return stored === undefined ? [] : (JSON.parse(stored) as readonly Step[])
}

function firstOf(steps: readonly Step[]): Step | undefined {
  return steps.findLast(({ firstBy }) => firstBy === undefined) ?? steps[0]
}

/** The place by which it came to the queue where it is now. */
export function arrivalOf(record: Received['record'], published: Place): Place {
  return placeOf(stepsOf(record)[0]?.leftBy, published)
}

/** The name of the queue that it was published to. */
export function originOf({ record, receipt }: Received): string {
  return queueOf(firstOf(stepsOf(record)) ?? receipt)
}

export function deathsOf(record: Received['record'], published: Place): [string, Value][] {
  const steps = stepsOf(record)
  const [last] = steps
  const first = firstOf(steps)
  if (last === undefined || first === undefined) return []
  const about = (which: string, step: Step, by: Arrival | undefined): [string, Value][] => [
    [`x-${which}-death-queue`, text(queueOf(step))],
    [`x-${which}-death-reason`, text(reasonOf(step))],
    [`x-${which}-death-exchange`, text(placeOf(by, published).exchange)],
  ]
  const value = steps.map((step) => deathOf(step, published))
  return [
    ['x-opt-deaths', { type: 'array', value }],
    ...about('first', first, undefined),
    ...about('last', last, last.lastBy),
  ]
}

function deathOf(step: Step, published: Place): Value {
  const { exchange, routingKey } = placeOf(step.firstBy, published)
  const fields: [string, Value][] = [
    ['queue', text(queueOf(step))],
    ['reason', symbol(reasonOf(step))],
    ['count', { type: 'ulong', value: BigInt(step.count) }],
    ['first-time', timestamp(step.firstAtMs)],
    ['last-time', timestamp(step.lastAtMs)],
    ['exchange', text(exchange)],
    ['routing-keys', { type: 'array', value: [text(routingKey)] }],
  ]
  return { type: 'map', value: fields.map(([name, value]) => [symbol(name), value]) }
}

function placeOf(by: Arrival | undefined, published: Place): Place {
  if (by === undefined) return published
  return { exchange: by.exchange, routingKey: by.routingKey ?? published.routingKey }
}

function reasonOf({ reason }: Step): string {
  return REASONS[reason] ?? reason
}

function queueOf({ queue }: Pick<Step, 'queue'>): string {
  return queue.slice(queue.indexOf('\0') + 1)
}
