/** A client of either AMQP that floods the broker with small requests takes neither its time nor its memory. */
import { describe, expect, test, vi } from 'vitest'
import { encodeMethod } from './protocols/amqp/codec/methods.ts'
import { AmqpBench } from './testing/amqp-fixtures.ts'
import { Amqp10Bench, frameOf } from './testing/amqp10-fixtures.ts'
import { settle } from './testing/virtual-clock.ts'

const times = (count: number, frame: Buffer): Buffer => Buffer.alloc(count * frame.length, frame)

describe.each([
  { name: '0-9-1', Bench: AmqpBench, request: encodeMethod(1, { name: 'tx.select' }) },
  { name: '1.0', Bench: Amqp10Bench, request: frameOf(0, { name: 'flow', echo: true }) },
])('AMQP $name', ({ Bench, request }) => {
  test('slow frames are handled over several turns, all of them, though the client has ended', async () => {
    const bench = new Bench()
    const client = await bench.client()
    client.answers.length = 0
    let nowMs = bench.clock.nowMs()
    const deferred: (() => void)[] = []
    vi.spyOn(bench.clock, 'nowMs').mockImplementation(() => nowMs++)
    vi.spyOn(bench.clock, 'defer').mockImplementation((run) => void deferred.push(run))
    client.raw(times(1_000, request))
    client.stream.emit('end')
    await settle()
    expect(client.answers.length).toBeLessThan(500)
    while (deferred.length > 0) deferred.shift()?.()
    await settle()
    expect(client.answers).toHaveLength(1_000)
    expect(client.isClosed).toBe(true)
  })

  test('a client that reads no answers is not read, until it does', async () => {
    const client = await new Bench().client()
    const { stream } = client
    let pendingBytes = 2_000_000
    Object.defineProperty(stream, 'writableLength', { get: () => pendingBytes })
    stream.write = () => false
    client.raw(times(1_000, request))
    await settle()
    expect(stream.isPaused()).toBe(false)
    client.raw(times(170_000, request))
    await settle()
    expect(stream.isPaused()).toBe(true)
    pendingBytes = 0
    stream.emit('drain')
    expect(stream.isPaused()).toBe(false)
  })
})
