/** When a message is due: by one of 18 levels, by a time, or by a delay. */
import type { Properties } from './mapping.ts'
import { PROPERTY } from './packets.ts'

const SECOND = 1_000
const MINUTE = 60 * SECOND
const HOUR = 60 * MINUTE

/** From level 1 on. */
export const LEVELS_MS: readonly number[] = [
  ...[1, 5, 10, 30].map((seconds) => seconds * SECOND),
  ...[1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 20, 30].map((minutes) => minutes * MINUTE),
  ...[1, 2].map((hours) => hours * HOUR),
]

/** Beyond the last level it is the last one. */
export function levelMs(level: number): number {
  return LEVELS_MS[Math.min(level, LEVELS_MS.length) - 1] ?? 0
}

/**
 * Wall clock, ms; undefined: at once. A message that is sent again still has the properties of its first delay, so they have
 * the same ranks as at Apache's broker.
 */
export function dueAt(properties: Properties, nowMs: number): number | undefined {
  let atMs: number | undefined
  let delayMs: number | undefined
  for (const [name, value] of properties) {
    const number = Number(value)
    if (!Number.isFinite(number) || value === '') continue
    if (name === PROPERTY.delayLevel && number > 0) return nowMs + levelMs(Math.floor(number))
    if (name === PROPERTY.delaySeconds) delayMs = number * SECOND
    if (name === PROPERTY.delayMs) delayMs ??= number
    if (name === PROPERTY.deliverMs) atMs ??= timeOf(number)
  }
  return delayMs === undefined ? atMs : timeOf(nowMs + delayMs)
}

function timeOf(ms: number): number {
  return Math.min(Math.max(0, Math.ceil(ms)), Number.MAX_SAFE_INTEGER)
}
