import { createRequire } from 'node:module'
import { Kafka } from 'kafkajs'
import { expect, test } from 'vitest'
import { KAFKA_LOGGING } from './kafka-logging.ts'

// The guard depends on a line that this class logs, so an upgrade that rewords it has to fail here.
const Runner = createRequire(import.meta.url)('kafkajs/src/consumer/runner.js')

test('a stopped consumer fails a fetch, and nothing else', async () => {
  const logger = new Kafka({ brokers: [], ...KAFKA_LOGGING }).logger()
  const stopped = new Runner({ logger, consumerGroup: {} })
  await expect(stopped.fetch(1)).rejects.toThrow('the consumer has stopped')
  expect(() => stopped.scheduleFetchManager()).not.toThrow()
})
