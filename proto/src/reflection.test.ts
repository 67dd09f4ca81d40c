import { once } from 'node:events'
import { promisify } from 'node:util'
import { Client, credentials, Server, ServerCredentials, status } from '@grpc/grpc-js'
import { expect, onTestFinished, test } from 'vitest'
import { serveReflection } from './reflection.ts'

const PATH = '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo'
const LIST_SERVICES = Buffer.of(0x3a, 0)

test.each([0, 1])('a malformed request after %i good ones ends its call only', async (good) => {
  const server = new Server()
  serveReflection(server, [])
  const port = await promisify(server.bindAsync).call(
    server,
    '127.0.0.1:0',
    ServerCredentials.createInsecure(),
  )
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure())
  onTestFinished(() => {
    client.close()
    server.forceShutdown()
  })
  const same = (bytes: Buffer) => bytes
  const call = client.makeBidiStreamRequest(PATH, same, same)
  if (good > 0) {
    call.write(LIST_SERVICES)
    await once(call, 'data')
  }
  call.end(LIST_SERVICES.subarray(0, 1))
  expect(await once(call, 'error')).toMatchObject([{ code: status.INVALID_ARGUMENT }])
})
