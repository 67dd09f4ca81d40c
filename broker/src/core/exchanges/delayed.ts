/**
 * Delayed exchange, as the plugin of RabbitMQ has it: it routes as the type that argument `x-delayed-type` names. How long
 * a message waits is its own header `x-delay`.
 */
import type { Arguments } from './exchanges.ts'

export const DELAYED = 'x-delayed-message'

/** Longer than that no message waits, ms. */
const DELAY_MS_MAX = 2 ** 32 - 1

export function delayedTypeOf({ 'x-delayed-type': type }: Arguments): string {
  return typeof type === 'string' ? type : ''
}

/** How long a message with these headers waits, ms. A negative delay is none; the plugin also takes one as a string. */
export function delayMsOf({ 'x-delay': delay }: Arguments): number {
  const ms = ['number', 'bigint', 'string'].includes(typeof delay) ? Number(delay) : 0
  return ms > 0 ? Math.min(Math.floor(ms), DELAY_MS_MAX) : 0
}
