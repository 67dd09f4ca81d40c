// The transport against another implementation: grpc-js over nghttp2, on real sockets.

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { Client, type ClientOptions, credentials, type ServiceError, status } from '@grpc/grpc-js'
import { expect, onTestFinished, test } from 'vitest'
import { eventually, VirtualClock } from '../../../testing/virtual-clock.ts'
import { COMMAND_BYTES_MAX } from '../limits.ts'
import { GrpcConnection, type Method, type ServerCall } from './grpc.ts'

type Call = ServerCall<Buffer, Buffer>

const same = (bytes: Buffer) => bytes

function method(handle: (call: Call) => void, requestStream = false): Method<Buffer, Buffer> {
  const codec = { requestDeserialize: same, responseSerialize: same }
  return { requestStream, responseStream: true, handle, ...codec }
}

function echo(call: Call): void {
  call.write(call.request)
  call.end()
}

async function started(options: ClientOptions = {}) {
  const clock = new VirtualClock()
  const held: Call[] = []
  const errors: unknown[] = []
  const connections: GrpcConnection[] = []
  const chat = (call: Call) =>
    setImmediate(() => call.listen({ message: (each) => call.write(each), end: () => call.end() }))
  const methods = new Map<string, Method>([
    ['/t/echo', method(echo)],
    ['/t/hold', method((call) => held.push(call))],
    ['/t/chat', method(chat, true)],
  ])
  const server = createServer({ noDelay: true }, (socket) => {
    const onError = (error: unknown) => errors.push(error)
    connections.push(new GrpcConnection({ socket, clock, methods, onError, onRefused() {} }))
    onTestFinished(() => void socket.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const client = new Client(address, credentials.createInsecure(), {
    'grpc.max_receive_message_length': -1,
    ...options,
  })
  onTestFinished(() => {
    client.close()
    server.close()
    expect(errors).toEqual([])
  })
  const ask = (path: string, bytes: Buffer) =>
    new Promise<Buffer | ServiceError | undefined>((resolve) =>
      client.makeUnaryRequest(path, same, same, bytes, (error, told) => resolve(error ?? told)),
    )
  return { clock, held, connections, client, ask }
}

/** No two neighbouring frames of it are alike. */
const bytesOf = (size: number) => Buffer.alloc(size, `${size} is the size of this message;`)

/** With their prefix, these end just before, at and behind the end of a frame and of a window. */
const EDGES = [0, 1, 16_378, 16_379, 16_380, 65_529, 65_530, 65_531, 131_065, 300_000]

test('a call carries a message of any size both ways', async () => {
  const { ask } = await started()
  for (const size of [...EDGES, COMMAND_BYTES_MAX]) {
    const told = (await ask('/t/echo', bytesOf(size))) as Buffer
    expect(told.equals(bytesOf(size)), `${size}`).toBe(true)
  }
})

test('a stream carries such messages in order, also those that come before it is read', async () => {
  const { client, connections } = await started()
  const stream = client.makeBidiStreamRequest('/t/chat', same, same)
  // More than the room for large messages, which each must give back.
  const sent = [...EDGES, ...EDGES.toReversed(), 15e6, 15e6, 15e6].map(bytesOf)
  for (const bytes of sent) stream.write(bytes)
  const told: Buffer[] = await stream.end().toArray()
  expect(told.map((bytes, at) => bytes.equals(sent[at]!))).toEqual(sent.map(() => true))
  expect(connections[0]?.calls).toBe(0)
})

test('large messages wait for room, and small ones pass them', async () => {
  const { ask, held } = await started()
  const asked = Array.from({ length: 5 }, () => ask('/t/hold', bytesOf(12e6)))
  for (let done = 0; done < asked.length; done++) {
    await eventually(() => held.length >= Math.min(2, asked.length - done))
    expect(await ask('/t/echo', bytesOf(9))).toEqual(bytesOf(9))
    expect(held.length).toBeLessThanOrEqual(2)
    const call = held.shift()!
    call.write(call.request.subarray(-1))
    call.end()
  }
  expect(await Promise.all(asked)).toEqual(asked.map(() => bytesOf(12e6).subarray(-1)))
})

test('more calls than a connection has streams are all answered', async () => {
  const { ask } = await started()
  await ask('/t/echo', bytesOf(1))
  const sent = Array.from({ length: 5_000 }, (_, at) => Buffer.from(String(at)))
  const told = await Promise.all(sent.map((bytes) => ask('/t/echo', bytes)))
  expect(told.map(String)).toEqual(sent.map(String))
}, 60_000)

test('a call that cannot be served gets its status, and the connection goes on', async () => {
  const { ask, held, connections } = await started()
  expect(await ask('/t/other', bytesOf(1))).toMatchObject({ code: status.UNIMPLEMENTED })
  const large = await ask('/t/echo', bytesOf(COMMAND_BYTES_MAX + 1))
  expect(large).toMatchObject({ code: status.RESOURCE_EXHAUSTED })
  const asked = ask('/t/hold', bytesOf(1))
  await eventually(() => held.length > 0)
  const message = `100 % größer\n${'€'.repeat(9_000)}`
  held[0]?.end({ status: 'invalidArgument', message })
  const details = message.slice(0, 512)
  expect(await asked).toMatchObject({ code: status.INVALID_ARGUMENT, details })
  expect(connections.map(({ calls }) => calls)).toEqual([0])
})

test('a compressed call is told that there is no compression', async () => {
  const { ask } = await started({ 'grpc.default_compression_algorithm': 2 })
  expect(await ask('/t/echo', bytesOf(99))).toMatchObject({ code: status.UNIMPLEMENTED })
})

test('a handler hears when its client cancels, and when its time is up', async () => {
  const { client, held, clock } = await started()
  const open = (deadline: number) =>
    client.makeServerStreamRequest('/t/hold', same, same, bytesOf(1), { deadline })
  const [cancelled, late] = [open(Number.POSITIVE_INFINITY), open(Date.now() + 600_000)]
  const failures = [cancelled, late].map(async (stream) => (await once(stream, 'error'))[0].code)
  await eventually(() => held.length === 2)
  const signals = held.map(({ gone }) => gone)
  cancelled.cancel()
  await eventually(() => signals.some(({ aborted }) => aborted))
  await clock.advance(500_000)
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, false])
  late.resume()
  await clock.advance(100_000)
  expect(await Promise.all(failures)).toEqual([status.CANCELLED, status.DEADLINE_EXCEEDED])
  expect(signals[1]?.aborted).toBe(true)
})

test('a drain answers what is under way, and later calls come by a new connection', async () => {
  const { ask, held, connections } = await started({ 'grpc.enable_retries': 0 })
  const asked = ask('/t/hold', bytesOf(1))
  await eventually(() => held.length > 0)
  const [old] = connections
  old?.http2.drain()
  for (let at = 0; connections.length < 2; at++) {
    expect(await ask('/t/echo', bytesOf(at))).toEqual(bytesOf(at))
  }
  echo(held[0]!)
  expect(await asked).toEqual(bytesOf(1))
  await eventually(() => old?.options.socket.destroyed === true)
})
