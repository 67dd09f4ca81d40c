/** AMQP 0-9-1, by the exchange amq.topic, which is the address space of all protocols. */
import { Connection } from 'rabbitmq-client'
import { type ClientOptions, type MessageClient, textHeaders } from './client.ts'

const EXCHANGE = 'amq.topic'
const CONNECT_MS = 5_000

export async function connectAmqp({ servers, credentials }: ClientOptions): Promise<MessageClient> {
  const connection = new Connection({
    hosts: servers.map(({ host, port }) => `${host}:${port}`),
    acquireTimeout: CONNECT_MS,
    noDelay: true,
    username: credentials?.user ?? 'guest',
    password: credentials?.password ?? 'guest',
  })
  connection.on('error', () => undefined)
  const publisher = connection.createPublisher({ confirm: true })
  const consumers: { close(): Promise<void> }[] = []
  // A blocked connection is not read any more: neither a confirmation nor the answer to a close would come.
  let blocked: Error | undefined
  const waiting = new Set<(error: Error) => void>()
  connection.on('connection.blocked', (reason) => {
    blocked = new Error(`the broker blocks publishers: ${reason}`)
    for (const reject of waiting) reject(blocked)
  })
  connection.on('connection.unblocked', () => {
    blocked = undefined
  })
  await connection.onConnect(CONNECT_MS)
  return {
    publish: ({ address, payload, headers }) =>
      new Promise((resolve, reject) => {
        if (blocked !== undefined) return reject(blocked)
        waiting.add(reject)
        publisher
          .send(
            { exchange: EXCHANGE, routingKey: swapped(address), headers, durable: true },
            payload,
          )
          .then(resolve, reject)
          .finally(() => waiting.delete(reject))
      }),
    subscribe: (filter, take) =>
      new Promise((resolve, reject) => {
        const routingKey = swapped(filter).replaceAll('+', '*')
        const queue = { queue: '', queueOptions: { exclusive: true } }
        const bound = { ...queue, queueBindings: [{ exchange: EXCHANGE, routingKey }] }
        const consumer = connection.createConsumer(
          bound,
          ({ routingKey: key, body, headers = {} }) => {
            const payload = Buffer.isBuffer(body) ? body : Buffer.from(textOf(body))
            take({ address: swapped(key), payload, headers: textHeaders(headers) })
          },
        )
        consumers.push(consumer)
        consumer.on('ready', () => resolve())
        consumer.on('error', reject)
      }),
    close: async () => {
      if (blocked !== undefined) return connection.unsafeDestroy()
      for (const consumer of consumers) await consumer.close()
      await publisher.close()
      await connection.close()
    },
  }
}

/** A routing key is the address with dots and slashes swapped, and so is the way back. */
function swapped(name: string): string {
  return name.replaceAll(/[./]/g, (sign) => (sign === '.' ? '/' : '.'))
}

/** The library has read what says that it is text or JSON. */
function textOf(body: unknown): string {
  return typeof body === 'string' ? body : JSON.stringify(body)
}
