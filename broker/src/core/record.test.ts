import { encodeRecordBatch } from '@robust/storage-adapters'
import { expect, test } from 'vitest'
import { messageTo } from '../testing/core-cluster.ts'
import { MessageTokens } from './logs/message-tokens.ts'
import { textHeader } from './queues/headers.ts'
import { toKeyedRecord } from './record.ts'

test('an exactly-once message keeps its own id in a log, and the next owner knows its token', () => {
  const message = messageTo('a', 'x', { qos: 2, token: 't-1' })
  const record = toKeyedRecord(message, [['message-id', Buffer.from('mine')]])
  const tokens = new MessageTokens()
  tokens.noteBatch(encodeRecordBatch([record], { baseOffset: 0, leaderEpoch: 0 }))
  expect([textHeader(record, 'message-id'), tokens.checkpoint()]).toEqual(['mine', ['t-1']])
})
