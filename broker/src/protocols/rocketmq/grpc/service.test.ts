import { SendMessageRequest } from '@robust/proto/rocketmq'
import { expect, test } from 'vitest'
import { FIELDS_MAX } from '../limits.ts'
import { type GrpcServiceOptions, messagingService } from './service.ts'

const methods = messagingService({ port: 8081 } as GrpcServiceOptions)
const send = methods.get('/apache.rocketmq.v2.MessagingService/SendMessage')
/** No request has a field 100, so each decoder reads them all. */
const unknownFields = (count: number) => Buffer.alloc(3 * count, Buffer.of(0xa2, 0x06, 0))

test.each([...methods])('%s decodes no more than so many fields', (_, method) => {
  expect(method.requestDeserialize(unknownFields(FIELDS_MAX))).toBeDefined()
  expect(() => method.requestDeserialize(unknownFields(FIELDS_MAX + 1))).toThrow('more than')
})

test('a batch of 2,000 messages is decoded, whatever their bodies look like', () => {
  const message = {
    topic: { name: 'orders' },
    userProperties: { a: '1', b: '2' },
    systemProperties: { messageId: 'id', tag: 'tag', keys: ['key'], bornHost: 'host' },
    body: unknownFields(500),
  }
  const request = SendMessageRequest.fromPartial({ messages: Array(2_000).fill(message) })
  const bytes = Buffer.from(SendMessageRequest.encode(request).finish())
  expect(send?.requestDeserialize(bytes)).toHaveProperty('messages.length', 2_000)
})
