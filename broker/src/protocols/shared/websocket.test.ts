import { expect, test } from 'vitest'
import { MemoryStream } from '../../testing/memory-stream.ts'
import { settle } from '../../testing/virtual-clock.ts'
import { WebSocketUpgrade } from './websocket.ts'

const UPGRADE = [
  ...['GET / HTTP/1.1', 'Host: h', 'Connection: Upgrade', 'Upgrade: websocket'],
  ...['Sec-WebSocket-Version: 13', `Sec-WebSocket-Key: ${'A'.repeat(22)}==`, '\r\n'],
].join('\r\n')

test('pongs do not pile up for a client that does not read, and its last ping is answered', async () => {
  const written: Buffer[] = []
  const socket = new MemoryStream((bytes) => written.push(bytes))
  const options = { subprotocols: [], paths: ['/'], messageBytesMax: 100 }
  new WebSocketUpgrade({ ...options, refusalOf: () => undefined, onStream() {} }).accept(socket)
  socket.receive(Buffer.from(UPGRADE))
  await settle()
  const read = socket.stall()
  for (let ping = 1; ping <= 200; ping++) socket.receive(Buffer.of(0x89, 0x81, 0, 0, 0, 0, ping))
  await settle()
  expect(socket.writableLength).toBeLessThan(100)
  read()
  await settle()
  expect(Buffer.concat(written).subarray(-3)).toEqual(Buffer.of(0x8a, 1, 200))
})

test('a refused upgrade is closed, and its errors are heard', async () => {
  const written: Buffer[] = []
  const socket = new MemoryStream((bytes) => written.push(bytes))
  const options = { subprotocols: [], paths: ['/other'], messageBytesMax: 100 }
  new WebSocketUpgrade({ ...options, refusalOf: () => undefined, onStream() {} }).accept(socket)
  socket.receive(Buffer.from(UPGRADE))
  await settle()
  expect([written.join(''), socket.destroyed]).toEqual([expect.stringContaining('404'), true])
  expect(() => socket.emit('error', new Error('reset'))).not.toThrow()
})
