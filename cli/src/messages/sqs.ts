/** Amazon SQS: an address is the name of a queue, which is made when there is none. What is received is deleted. */
import {
  CreateQueueCommand,
  DeleteMessageBatchCommand,
  ReceiveMessageCommand,
  SendMessageCommand,
  SQSClient,
} from '@aws-sdk/client-sqs'
import { type ClientOptions, firstListening, type Incoming, type MessageClient } from './client.ts'

const WAIT_SECONDS = 5

/** `credentials`: an access key and its secret. */
export async function connectSqs(options: ClientOptions): Promise<MessageClient> {
  const { servers, credentials, onLost } = options
  const { host, port } = await firstListening(servers)
  const { user: accessKeyId, password: secretAccessKey } = credentials ?? {
    user: 'x',
    password: 'x',
  }
  const client = new SQSClient({
    endpoint: `http://${host}:${port}`,
    region: 'us-east-1',
    useQueueUrlAsEndpoint: false,
    credentials: { accessKeyId, secretAccessKey },
  })
  const end = new AbortController()
  const urls = new Map<string, string | undefined>()
  const queue = async (name: string): Promise<string | undefined> => {
    if (!urls.has(name)) {
      const { QueueUrl } = await client.send(new CreateQueueCommand({ QueueName: name }))
      urls.set(name, QueueUrl)
    }
    return urls.get(name)
  }
  const receive = async (name: string, take: (message: Incoming) => void): Promise<void> => {
    const QueueUrl = await queue(name)
    const asked = {
      QueueUrl,
      MaxNumberOfMessages: 10,
      WaitTimeSeconds: WAIT_SECONDS,
      MessageAttributeNames: ['All'],
    }
    while (!end.signal.aborted) {
      const abort = { abortSignal: end.signal }
      const { Messages = [] } = await client.send(new ReceiveMessageCommand(asked), abort)
      for (const { Body = '', MessageAttributes = {} } of Messages) {
        const headers = Object.entries(MessageAttributes).map(
          ([header, { StringValue, BinaryValue }]) => [
            header,
            StringValue ?? Buffer.from(BinaryValue ?? []).toString('base64'),
          ],
        )
        take({ address: name, payload: Buffer.from(Body), headers: Object.fromEntries(headers) })
      }
      const Entries = Messages.map(({ ReceiptHandle }, at) => ({ Id: String(at), ReceiptHandle }))
      if (Entries.length > 0)
        await client.send(new DeleteMessageBatchCommand({ QueueUrl, Entries }))
    }
  }
  return {
    publish: async ({ address, payload, headers }) => {
      const attributes = Object.entries(headers).map(([name, StringValue]) => {
        return [name, { DataType: 'String', StringValue }]
      })
      const MessageAttributes = Object.fromEntries(attributes)
      const sent = { QueueUrl: await queue(address), MessageBody: payload.toString('utf8') }
      await client.send(new SendMessageCommand({ ...sent, MessageAttributes }))
    },
    subscribe: async (name, take) => {
      await queue(name)
      receive(name, take).catch(onLost)
    },
    close: async () => {
      end.abort()
      client.destroy()
    },
  }
}
