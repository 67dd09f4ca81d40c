// Frames that no library would send. Each costs its stream or its connection, and leaves nothing behind.

import { expect, test, vi } from 'vitest'
import {
  call,
  cancel,
  connected,
  frame,
  HELLO,
  last,
  message,
  more,
  NONE,
  open,
  prefix,
  request,
  setting,
} from '../../../testing/http2-fixtures.ts'
import { ARRIVAL_MS, STREAMS_MAX, UNSENT_BYTES_MAX } from '../limits.ts'
import { FLAG, FRAME, Http2Error, INT31_MAX, words } from './frames.ts'
import { encodeHeaders } from './hpack.ts'

const times = (count: number, each: (id: number) => Buffer) =>
  Array.from({ length: count }, (_, at) => each(2 * at + 1))
const answered = (id: number) => [`${id} :status 200`, `${id} data 7`, `${id} grpc-status 0`]

test('a call is read byte by byte, with padding, a priority, and its headers in pieces', async () => {
  const { send } = connected(NONE)
  const block = request('/echo')
  const padded = (...parts: Buffer[]) => Buffer.concat([Buffer.of(2), ...parts, Buffer.alloc(2)])
  const bytes = Buffer.concat([
    HELLO,
    frame(99, 0, 0, Buffer.from('unknown')),
    frame(FRAME.headers, FLAG.padded | FLAG.priority, 1, padded(prefix(0), block.subarray(0, 9))),
    frame(FRAME.continuation, FLAG.endHeaders, 1, block.subarray(9)),
    ...[...message('hi')].map((byte) => frame(FRAME.data, FLAG.padded, 1, padded(Buffer.of(byte)))),
    frame(FRAME.headers, FLAG.endHeaders | FLAG.endStream, 1, encodeHeaders({ a: 'trailer' })),
  ])
  expect(await send(...[...bytes].map((byte) => Buffer.of(byte)))).toEqual(answered(1))
})

const unended = frame(FRAME.headers, 0, 3)

test.each([
  ['a frame that is too large', [frame(FRAME.data, 0, 1, Buffer.alloc(16_385))], 'frameSize'],
  ['a ping of 7 bytes', [frame(FRAME.ping, 0, 0, Buffer.alloc(7))], 'frameSize'],
  ['data of no stream', [last(0)], 'protocol'],
  ['data of a stream that was never opened', [last(3)], 'protocol'],
  ['an even id', [open(2)], 'protocol'],
  ['an id that goes back', [open(5), open(3)], 'protocol'],
  ['a frame inside a header block', [unended, more(0, 1)], 'protocol'],
  ['a continuation of nothing', [frame(FRAME.continuation, 0, 1)], 'protocol'],
  ['headers without end', [unended, ...times(64, () => frame(9, 0, 3))], 'enhanceYourCalm'],
  ['headers that are no HPACK', [frame(1, FLAG.endHeaders, 3, Buffer.of(0x80))], 'compression'],
  ['too much padding', [open(3), frame(FRAME.data, FLAG.padded, 3, Buffer.of(1))], 'protocol'],
  ['a window beyond 31 bits', [more(0, INT31_MAX)], 'flowControl'],
  ['a setting beyond 31 bits', [setting(4, 2 ** 31)], 'flowControl'],
  ['a push', [frame(FRAME.pushPromise, 0, 1, words(2))], 'protocol'],
])('%s ends the connection and its calls', async (_, frames, code) => {
  const { send, held, errors, socket, clock } = connected()
  expect(await send(call(1), ...frames, call(7, '/echo'))).toEqual([`away ${code}`])
  expect([held[0]?.gone.aborted, errors]).toEqual([true, [expect.any(Http2Error)]])
  await clock.advance(5_000)
  expect(socket.destroyed).toBe(true)
})

test('a client of another protocol is told so at its first bytes', async () => {
  expect(await connected(NONE).send(Buffer.from('GET /'))).toEqual(['away protocol'])
})

const full = frame(FRAME.data, 0, 1, Buffer.alloc(16_384))
const large = (id: number) => Buffer.concat([open(id), frame(FRAME.data, 0, id, prefix(16e6))])
const longName = Buffer.concat([
  request('/echo'),
  encodeHeaders({ ['a'.repeat(257)]: '' }).subarray(1),
])
const page = encodeHeaders({ ':method': 'GET', ':scheme': 'http', ':path': '/' })

test.each([
  ['a request without a path', [frame(1, FLAG.endHeaders, 1, Buffer.of(0x83))], 'reset protocol'],
  ['a very long name', [frame(1, FLAG.endHeaders, 1, longName), last(1)], 'reset protocol'],
  ['a request for a page', [frame(1, FLAG.endHeaders, 1, page)], ':status 415'],
  ['no message', [open(1), last(1, NONE)], 'grpc-status 13'],
  ['half a message', [open(1, '/chat'), last(1, prefix(9))], 'grpc-status 13'],
  ['two messages', [open(1), last(1, Buffer.alloc(10))], 'grpc-status 13'],
  ['a message that cannot be decoded', [open(1), last(1, message('bad'))], 'grpc-status 13'],
  ['data behind the end', [call(1), last(1)], 'reset streamClosed'],
  ['a window that grows by 0', [call(1), more(1, 0)], 'reset protocol'],
  ['a window beyond 31 bits', [call(1), more(1, INT31_MAX)], 'reset flowControl'],
])('%s ends its stream only', async (_, frames, answer) => {
  const { send } = connected()
  expect((await send(...frames))[0]).toBe(`1 ${answer}`)
  expect(await send(last(1), cancel(1), more(1, 1), call(3, '/echo'))).toEqual(answered(3))
})

test('a large message gets its window when another gives up its room, and no sooner', async () => {
  const { send } = connected()
  const granted = (id: number) => `${id} more ${16e6 + 6 - 65_535}`
  const told = await send(open(1), large(3), large(5), frame(FRAME.data, 0, 1, prefix(16e6)))
  expect(told).toEqual([granted(3), granted(5)])
  expect(await send(large(7), full, full, full, full)).toEqual(['1 reset flowControl'])
  expect(await send(cancel(3))).toEqual([granted(7)])
})

test('an answer keeps within the windows of its stream and of the connection', async () => {
  const { send, held } = connected()
  await send(setting(4, 10), call(1))
  held[0]?.write(Buffer.alloc(70_000))
  held[0]?.end()
  expect(await send()).toEqual(['1 :status 200', '1 data 10'])
  expect(await send(setting(4, 0), more(1, 10))).toEqual([])
  expect(await send(setting(4, 3))).toEqual(['1 data 3'])
  const parts = [16_384, 16_384, 16_384, 16_370].map((bytes) => `1 data ${bytes}`)
  expect(await send(more(1, 1e6))).toEqual(parts)
  expect(await send(more(0, 1e6))).toEqual(['1 data 4470', '1 grpc-status 0'])
})

test('a client that takes no answers gets no more, until it has dropped some', async () => {
  const { send, held } = connected()
  await send(setting(4, 0), call(1))
  held[0]?.write(Buffer.allocUnsafe(UNSENT_BYTES_MAX))
  expect(await send(call(3, '/echo'))).toEqual(['1 :status 200', '3 grpc-status 8'])
  expect(await send(cancel(1), setting(4, 99), call(5, '/echo'))).toEqual(answered(5))
})

test.each([
  ['its window', 0],
  ['its socket', INT31_MAX - 65_535],
])('polls end unanswered when too much waits for %s, and other calls do not', async (_, window) => {
  const { send, held, socket } = connected()
  await send(setting(4, window), more(0, window || 1), call(1, '/poll'), call(3, '/poll'), call(5))
  socket.cork()
  held[0]?.write(Buffer.allocUnsafe(UNSENT_BYTES_MAX))
  expect(held.map(({ gone }) => gone.aborted)).toEqual([false, true, false])
  socket.cut()
})

test('small answers that wait for a window are joined', async () => {
  const { send, held } = connected()
  await send(setting(4, 0), call(1))
  for (let at = 0; at < 3_000; at++) held[0]?.write(Buffer.from('hi'))
  expect(await send(more(1, 1e6))).toEqual(['1 :status 200', '1 data 16380', '1 data 4620'])
})

test('what follows a large message on a stream does not keep it in memory', async () => {
  const { send, heard } = connected()
  const data = (bytes: Buffer, flags = 0) => frame(FRAME.data, flags, 1, bytes)
  // The padding uses up the window, and the new one has room for the next message.
  const padding = data(Buffer.of(0), FLAG.padded)
  const end = data(Buffer.concat([Buffer.of(0), message('hi')]))
  await send(open(1, '/chat'), data(prefix(65_537)), full, full, full, full, padding, end)
  expect(heard.map(({ length }) => length)).toEqual([65_537, 2])
  expect(heard[1]?.buffer === heard[0]?.buffer).toBe(false)
})

test('a client that resets its streams cannot begin more calls than it may have', async () => {
  const { send, held } = connected()
  const told = await send(...times(STREAMS_MAX + 1, (id) => Buffer.concat([call(id), cancel(id)])))
  expect([held.length, told]).toEqual([STREAMS_MAX, [`${2 * STREAMS_MAX + 1} reset refusedStream`]])
  held[0]?.end()
  expect(await send(call(99_999, '/echo'))).toEqual(answered(99_999))
})

test('answers that wait for a window count as streams', async () => {
  const { send } = connected()
  const told = await send(setting(4, 0), ...times(STREAMS_MAX + 1, (id) => call(id, '/echo')))
  expect(told.filter((each) => each.includes('reset'))).toEqual([told.at(-1)])
})

test('an answer that cannot be encoded fails its call, and is reported', async () => {
  const { send, held, errors } = connected()
  await send(call(1))
  held[0]?.write(Buffer.from('bad'))
  expect([await send(), errors]).toEqual([['1 grpc-status 13'], [new Error('no such message')]])
})

test('a drain serves the calls that come before its ping is answered, and ends in time', async () => {
  const { send, grpc, clock, socket } = connected()
  await send(open(1, '/chat'))
  grpc.http2.drain()
  grpc.http2.drain()
  expect(await send(call(3, '/echo'))).toEqual(['away none', 'ping draining', ...answered(3)])
  const pong = frame(FRAME.ping, FLAG.ack, 0, Buffer.from('draining'))
  expect(await send(pong, call(5, '/echo'))).toEqual(['away none', '5 reset refusedStream'])
  await clock.advance(5_000)
  expect([socket.destroyed, grpc.calls]).toEqual([true, 0])
})

test('a flood of resets is read over several turns', async () => {
  const { send, held, clock } = connected()
  const defer = vi.spyOn(clock, 'defer').mockImplementation(() => undefined)
  await send(...times(500, (id) => Buffer.concat([call(id), cancel(id)])))
  expect(held.length).toBeLessThan(400)
  for (const [run] of defer.mock.calls) run()
  await send()
  expect(held).toHaveLength(500)
})

test('a broker that is short of memory reads slowly', async () => {
  const { send, clock } = connected(HELLO, () => true)
  expect(await send(call(1, '/echo'), call(3, '/echo'))).toEqual([])
  await clock.advance(50)
  expect(await send()).toEqual(answered(1))
})

test('a connection that never ends its greeting is closed', async () => {
  const { clock, socket } = connected(HELLO.subarray(0, -1))
  await clock.advance(ARRIVAL_MS)
  expect(socket.destroyed).toBe(true)
})

test('messages that never arrive give up their room, and a quiet stream stays', async () => {
  const { send, clock, grpc } = connected()
  const pieces = [prefix(2), Buffer.from('hi')].map((bytes) => frame(FRAME.data, 0, 1, bytes))
  await send(open(1, '/chat'), ...pieces, large(3), large(5))
  await clock.advance(ARRIVAL_MS)
  expect(await send()).toEqual([3, 5].flatMap((id) => [`${id} grpc-status 4`, `${id} reset none`]))
  expect(grpc.calls).toBe(1)
  expect(await send(large(7))).toEqual([expect.stringContaining('7 more')])
})
