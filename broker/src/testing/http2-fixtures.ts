/** A client of the gRPC transport that writes each frame by hand, over a connection in memory. */
import { ERROR, FLAG, FRAME, PREFACE, words } from '../protocols/rocketmq/http2/frames.ts'
import { GrpcConnection, type Method, type ServerCall } from '../protocols/rocketmq/http2/grpc.ts'
import { encodeHeaders, HeaderDecoder } from '../protocols/rocketmq/http2/hpack.ts'
import { MemoryStream } from './memory-stream.ts'
import { settle, VirtualClock } from './virtual-clock.ts'

type Call = ServerCall<Buffer, Buffer>

export const NONE: Buffer = Buffer.alloc(0)

export function frame(type: number, flags: number, id: number, payload: Buffer = NONE): Buffer {
  return Buffer.concat([words(payload.length * 256 + type), Buffer.of(flags), words(id), payload])
}

export const setting = (name: number, value: number) =>
  frame(FRAME.settings, 0, 0, words(name, value).subarray(2))
export const request = (path: string) =>
  encodeHeaders({
    ':method': 'POST',
    ':scheme': 'http',
    ':path': path,
    'content-type': 'application/grpc',
  })
export const open = (id: number, path = '/hold') =>
  frame(FRAME.headers, FLAG.endHeaders, id, request(path))
export const prefix = (bytes: number) => Buffer.concat([Buffer.of(0), words(bytes)])
export const message = (text: string) => Buffer.concat([prefix(text.length), Buffer.from(text)])
export const last = (id: number, bytes: Buffer = message('hi')) =>
  frame(FRAME.data, FLAG.endStream, id, bytes)
export const call = (id: number, path?: string) => Buffer.concat([open(id, path), last(id)])
export const cancel = (id: number) => frame(FRAME.reset, 0, id, words(8))
export const more = (id: number, bytes: number) => frame(FRAME.windowUpdate, 0, id, words(bytes))
export const HELLO = Buffer.concat([PREFACE, frame(FRAME.settings, 0, 0)])

function method(handle: (call: Call) => void, requestStream = false): Method<Buffer, Buffer> {
  const same = (bytes: Buffer) => {
    if (bytes.length === 3 && String(bytes) === 'bad') throw new Error('no such message')
    return bytes
  }
  const codec = { requestDeserialize: same, responseSerialize: same }
  return { requestStream, responseStream: false, handle, ...codec }
}

export function connected(hello: Buffer = HELLO, isOutOfMemory = () => false) {
  const clock = new VirtualClock()
  const held: Call[] = []
  const heard: Buffer[] = []
  const errors: unknown[] = []
  const written: Buffer[] = []
  const socket = new MemoryStream((bytes) => written.push(bytes))
  const echo = (call: Call) => {
    call.write(call.request)
    call.end()
  }
  const chat = (call: Call) => {
    const message = (each: Buffer) => {
      heard.push(each)
      call.write(each)
    }
    call.listen({ message, end: () => call.end() })
  }
  const methods = new Map<string, Method>([
    ['/echo', method(echo)],
    ['/hold', method((call) => held.push(call))],
    ['/poll', { ...method((call) => held.push(call)), responseStream: true }],
    ['/chat', method(chat, true)],
  ])
  const onError = (error: unknown) => errors.push(error)
  const grpc = new GrpcConnection({
    socket,
    clock,
    methods,
    isOutOfMemory,
    onError,
    onRefused() {},
  })
  socket.receive(hello)
  /** Resolves with the frames that have come since, in words, without those that begin a connection. */
  const send = async (...chunks: Buffer[]): Promise<string[]> => {
    for (const chunk of chunks) socket.receive(chunk)
    await settle()
    return describe(Buffer.concat(written.splice(0)))
  }
  return { clock, held, heard, errors, socket, grpc, send }
}

function describe(bytes: Buffer): string[] {
  const told: string[] = []
  const nameOf = (code: number) => Object.entries(ERROR).find(([, each]) => each === code)?.[0]
  for (let at = 0; at < bytes.length; at += 9 + bytes.readUIntBE(at, 3)) {
    const [type, id] = [bytes[at + 3], bytes.readUInt32BE(at + 5)]
    const payload = bytes.subarray(at + 9, at + 9 + bytes.readUIntBE(at, 3))
    if (type === FRAME.data) told.push(`${id} data ${payload.length}`)
    if (type === FRAME.reset) told.push(`${id} reset ${nameOf(payload.readUInt32BE(0))}`)
    if (type === FRAME.goAway) told.push(`away ${nameOf(payload.readUInt32BE(4))}`)
    if (type === FRAME.ping) told.push(`ping ${payload}`)
    if (type === FRAME.windowUpdate && id > 0) told.push(`${id} more ${payload.readUInt32BE(0)}`)
    if (type !== FRAME.headers) continue
    const fields = new HeaderDecoder().decode(payload)
    const shown = fields.findLast(({ name }) => name.endsWith('status'))
    told.push(`${id} ${shown?.name} ${shown?.value}`)
  }
  return told
}
