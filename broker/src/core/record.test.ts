import { expect, test } from 'vitest'
import { messageTo } from '../testing/core-cluster.ts'
import { textHeader } from './queues/headers.ts'
import { toKeyedRecord } from './record.ts'

test('an exactly-once message keeps its own id in a log, and has its token for older brokers', () => {
  const message = messageTo('a', 'x', { qos: 2, token: 't-1' })
  const record = toKeyedRecord(message, [['message-id', Buffer.from('mine')]])
  expect([textHeader(record, 'message-id'), textHeader(record, 'moved-from')]).toEqual([
    'mine',
    't-1',
  ])
})
