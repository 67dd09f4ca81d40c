/** Apache RocketMQ, by the interface of its clients of version 5: an address is the name of a topic. */
import { createHmac, randomUUID } from 'node:crypto'
import { credentials as channelCredentials, Metadata } from '@grpc/grpc-js'
import {
  AckMessageRequest,
  Code,
  MessagingServiceClient,
  QueryRouteRequest,
  ReceiveMessageRequest,
  type ReceiveMessageResponse,
  SendMessageRequest,
  type Status,
} from '@robust/proto/rocketmq'
import {
  type ClientOptions,
  type Credentials,
  firstListening,
  type Incoming,
  type MessageClient,
} from './client.ts'

const BATCH = 32
const POLL_SECONDS = 5
const INVISIBLE_SECONDS = 30

type Unary<Asked, Told> = (
  request: Asked,
  metadata: Metadata,
  done: (error: Error | null, told: Told) => void,
) => unknown

/** `credentials`: an access key and its secret. */
export async function connectRocketMq(options: ClientOptions): Promise<MessageClient> {
  const { host, port } = await firstListening(options.servers)
  const client = new MessagingServiceClient(`${host}:${port}`, channelCredentials.createInsecure())
  const clientId = `robust-${randomUUID()}`
  const polls = new Set<{ cancel(): void }>()
  let isClosed = false
  let isListening = false
  const metadata = () => signed(clientId, options.credentials)
  const ask = async <Asked, Told extends { readonly status?: Status | undefined }>(
    call: Unary<Asked, Told>,
    request: Asked,
  ): Promise<void> => {
    const told = await new Promise<Told>((resolve, reject) => {
      call.call(client, request, metadata(), (error, answer) =>
        error === null ? resolve(answer) : reject(error),
      )
    })
    const { code, message } = told.status ?? {}
    if (code !== Code.OK) throw new Error(message ?? 'the broker has not said how it went')
  }
  const known = new Set<string>()
  /** Brokers make a topic when a client looks for it. */
  const find = async (name: string): Promise<void> => {
    if (known.has(name)) return
    await ask(client.queryRoute, QueryRouteRequest.fromPartial({ topic: { name } }))
    known.add(name)
  }
  const receive = async (name: string, take: (message: Incoming) => void): Promise<void> => {
    const sinceMs = Date.now()
    const group = { name: clientId }
    const request = ReceiveMessageRequest.fromPartial({
      group,
      messageQueue: { topic: { name } },
      batchSize: BATCH,
      invisibleDuration: { seconds: INVISIBLE_SECONDS },
      longPollingTimeout: { seconds: POLL_SECONDS },
    })
    while (!isClosed) {
      const stream = client.receiveMessage(request, metadata())
      polls.add(stream)
      const entries: { readonly messageId: string; readonly receiptHandle: string }[] = []
      for await (const { content } of stream as AsyncIterable<ReceiveMessageResponse>) {
        if (content?.$case !== 'message') continue
        const { body, userProperties: headers, systemProperties: system } = content.value
        entries.push({
          messageId: system?.messageId ?? '',
          receiptHandle: system?.receiptHandle ?? '',
        })
        // A new group begins with what a small topic had before.
        const isNew = (system?.storeTimestamp?.getTime() ?? sinceMs) >= sinceMs
        if (isNew) take({ address: name, payload: Buffer.from(body), headers })
      }
      polls.delete(stream)
      if (entries.length === 0) continue
      await ask(
        client.ackMessage,
        AckMessageRequest.fromPartial({ group, topic: { name }, entries }),
      )
    }
  }
  return {
    publish: async ({ address: name, payload: body, headers }) => {
      await find(name)
      const systemProperties = { messageId: randomUUID(), bornTimestamp: new Date() }
      const message = { topic: { name }, body, userProperties: { ...headers }, systemProperties }
      await ask(client.sendMessage, SendMessageRequest.fromPartial({ messages: [message] }))
    },
    subscribe: async (name, take) => {
      await find(name)
      isListening = true
      receive(name, take).catch((cause: unknown) => {
        isListening = false
        options.onLost(cause)
      })
    },
    close: async () => {
      isClosed = true
      for (const poll of polls) poll.cancel()
      client.close()
      // Each run would leave a group for ever. A client that has lost its broker must not wait for this.
      if (isListening) await options.removeGroup?.(`rocketmq:${clientId}`)
    },
  }
}

function signed(clientId: string, credentials: Credentials | undefined): Metadata {
  const metadata = new Metadata()
  metadata.set('x-mq-client-id', clientId)
  if (credentials === undefined) return metadata
  const time = new Date().toISOString().replaceAll(/[-:]|\.\d+/g, '')
  const signature = createHmac('sha1', credentials.password).update(time).digest('hex')
  const signedBy = `Credential=${credentials.user}, SignedHeaders=x-mq-date-time`
  metadata.set('x-mq-date-time', time)
  metadata.set('authorization', `MQv2-HMAC-SHA1 ${signedBy}, Signature=${signature}`)
  return metadata
}
