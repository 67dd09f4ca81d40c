import { Duplex } from 'node:stream'
import { expect, it } from 'vitest'
import { Outbox } from './outbox.ts'

it('writes a long run within the turn, and the rest once at its end', async () => {
  const written: number[] = []
  const socket = new Duplex({
    write(bytes: Buffer, _encoding, done) {
      written.push(bytes.length)
      done()
    },
  })
  const outbox = new Outbox(socket)
  for (const bytes of [10, 60_000, 20]) {
    outbox.slice(Buffer.alloc(bytes), 0, bytes)
    outbox.flushEarly()
  }
  expect(written).toEqual([60_010])
  await new Promise(setImmediate)
  expect(written).toEqual([60_010, 20])
})
