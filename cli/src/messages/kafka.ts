/** Apache Kafka: an address is the name of a topic. */
import { randomUUID } from 'node:crypto'
import { KAFKA_LOGGING } from '@robust/chaos/kafka-logging'
import type { Admin } from 'kafkajs'
import kafkajs from 'kafkajs'
import { type ClientOptions, type MessageClient, textHeaders } from './client.ts'

export async function connectKafka({
  servers,
  credentials,
}: ClientOptions): Promise<MessageClient> {
  const kafka = new kafkajs.Kafka({
    clientId: 'robust',
    brokers: servers.map(({ host, port }) => `${host}:${port}`),
    ...KAFKA_LOGGING,
    retry: { retries: 3 },
    ...(credentials && {
      sasl: { mechanism: 'plain', username: credentials.user, password: credentials.password },
    }),
  })
  const producer = kafka.producer()
  await producer.connect()
  const ends = [() => producer.disconnect()]
  return {
    publish: async ({ address, payload: value, headers }) => {
      await producer.send({ topic: address, messages: [{ value, headers }] })
    },
    subscribe: async (filter, take) => {
      const groupId = `robust-sub-${randomUUID()}`
      const consumer = kafka.consumer({ groupId })
      ends.unshift(
        () => consumer.disconnect(),
        () => removeGroup(kafka.admin(), groupId),
      )
      await consumer.connect()
      await consumer.subscribe({ topic: filter, fromBeginning: false })
      const joined = new Promise<void>((resolve) => {
        consumer.on(consumer.events.GROUP_JOIN, () => resolve())
      })
      await consumer.run({
        eachMessage: async ({ topic, message: { value, headers = {} } }) =>
          take({
            address: topic,
            payload: value ?? Buffer.alloc(0),
            headers: textHeaders(headers),
          }),
      })
      await joined
    },
    close: async () => {
      for (const end of ends) await end()
    },
  }
}

/** Else each run leaves a group in the lists for a week. A user may lack the right, which is no failure of the command. */
async function removeGroup(admin: Admin, groupId: string): Promise<void> {
  await admin
    .connect()
    .then(() => admin.deleteGroups([groupId]))
    .catch(() => undefined)
  await admin.disconnect()
}
