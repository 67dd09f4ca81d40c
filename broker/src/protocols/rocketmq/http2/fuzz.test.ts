// Conversations by seed. None is a fault of the broker, and none leaves a call or a byte behind.

import { expect, test } from 'vitest'
import { CASES, type Chance, chanceOf, SEEDS } from '../../../testing/fuzzing.ts'
import {
  call,
  cancel,
  connected,
  frame,
  last,
  message,
  more,
  NONE,
  open,
  prefix,
  setting,
} from '../../../testing/http2-fixtures.ts'
import { settle } from '../../../testing/virtual-clock.ts'
import { FRAME, Http2Error, INT31_MAX } from './frames.ts'

/** A conversation of sound frames, now and then out of place or spoiled. */
function invented(below: Chance): Buffer {
  const pick = <T>(values: readonly T[]): T => values[below(values.length)] as T
  let newest = 1
  const id = () => Math.max(1, newest - 2 * below(3))
  const number = () => pick([0, 1, 5, 70_000, 16e6, INT31_MAX])
  const path = () => pick(['/echo', '/hold', '/chat', '/other'])
  const next = () => {
    newest += 2
    return newest
  }
  const kinds = [
    () => call(next(), path()),
    () => open(next(), path()),
    () => frame(FRAME.data, 0, id(), pick([message('hi'), message('bad'), prefix(number())])),
    () => last(id(), pick([NONE, message('hi')])),
    () => cancel(id()),
    () => more(pick([0, id(), id()]), number()),
    () => setting(4, number()),
  ]
  const frames = Array.from({ length: below(30) }, () => {
    const bytes = pick(kinds)()
    if (below(20) === 0) bytes[below(2) === 0 ? 2 + below(7) : below(bytes.length)] = below(256)
    return bytes
  })
  return Buffer.concat([open(1, path()), ...frames])
}

test.each(SEEDS)(`${CASES} conversations, seed %i`, { timeout: 120_000 }, async (seed) => {
  const below = chanceOf(seed)
  let handled = 0
  for (let at = 0; at < CASES; at += 100) {
    const all = Array.from({ length: 100 }, () => connected())
    for (const { socket } of all) {
      const bytes = invented(below)
      const cut = below(bytes.length)
      for (const part of [bytes.subarray(0, cut), bytes.subarray(cut)]) socket.receive(part)
    }
    await settle()
    for (const { socket } of all) socket.cut()
    await settle()
    for (const { held, grpc, errors } of all) {
      handled += held.length
      for (const call of held) call.end()
      const faults = errors.filter((error) => !(error instanceof Http2Error))
      const { blocked, blockedBytes } = grpc.http2
      expect([faults, grpc.calls, blocked.size, blockedBytes]).toEqual([[], 0, 0, 0])
    }
  }
  // Else the conversations ended too early to try anything.
  expect(handled).toBeGreaterThan(CASES / 10)
})
