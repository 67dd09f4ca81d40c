import { Metadata, type ServerUnaryCall, type StatusObject, status } from '@grpc/grpc-js'
import { SILENT_SHARD } from '@robust/proto'
import { expect, test } from 'vitest'
import { BrokerError, SilentShardError } from '../core/errors.ts'
import { answering } from './answering.ts'

test.each([
  [new SilentShardError('silent'), ['true']],
  [new BrokerError('UNAVAILABLE', 'no link'), []],
])('%s tells in a trailer whether another broker is worth asking', async (error, trailer) => {
  const call = {
    on: () => undefined,
    metadata: new Metadata(),
    getPeer: () => '127.0.0.1:1',
    getAuthContext: () => ({}),
  } as unknown as ServerUnaryCall<unknown, never>
  const answer = await new Promise((done) => answering(() => Promise.reject(error))(call, done))
  const { code, metadata } = answer as StatusObject
  expect([code, metadata.get(SILENT_SHARD)]).toEqual([status.UNAVAILABLE, trailer])
})
