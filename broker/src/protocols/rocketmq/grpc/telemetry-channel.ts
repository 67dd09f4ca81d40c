/** Requests to a client of version 5, by the stream that it keeps open. What tools of Remoting want to know is translated. */

import { Code, type Resource, type TelemetryCommand } from '@robust/proto/rocketmq'
import type { Answer } from '../call.ts'
import type { Channel, Client, Push, RemoteCheck } from '../clients.ts'
import { readStored } from '../codec/stored-message.ts'
import type { ServerCall } from '../http2/grpc.ts'
import { REQUEST, RESPONSE } from '../packets.ts'
import { OK } from './errors.ts'
import { toMessage } from './messages.ts'

export type TelemetryStream = Pick<
  ServerCall<TelemetryCommand, TelemetryCommand>,
  'listen' | 'write' | 'end'
>

type Command = NonNullable<TelemetryCommand['command']>

/** The queues of a group are shared by all: there is nothing to be told when its members change. */
export class TelemetryChannel implements Channel {
  readonly #stream: TelemetryStream
  /** By their nonces. */
  readonly #asked = new Map<string, (told: TelemetryCommand) => void>()
  #nonce = 0
  /** The client as it has described itself. */
  client: Client | undefined
  /** The topics of a producer as it names them, by their names here. */
  topics: ReadonlyMap<string, Resource> = new Map()

  constructor(stream: TelemetryStream) {
    this.#stream = stream
  }

  groupChanged(): void {}

  checkTransaction({ message, shard, id, topic }: RemoteCheck): void {
    const [stored] = readStored(Buffer.from(message, 'base64'))
    if (stored === undefined) return
    const named = this.topics.get(topic) ?? { name: topic, resourceNamespace: '' }
    const shown = { topic: named, given: undefined }
    const value = { message: toMessage(stored, shown), transactionId: `${shard}-${id}` }
    this.#send({ $case: 'recoverOrphanedTransactionCommand', value })
  }

  async ask({ code, fields, body }: Push): Promise<Answer> {
    if (code === REQUEST.runningInfo) return this.#runningInfo(fields['jstackEnable'] === 'true')
    const [stored] = code === REQUEST.consumeDirectly ? readStored(body) : []
    if (stored === undefined) {
      return { code: RESPONSE.notSupported, remark: `clients of version 5 know no request ${code}` }
    }
    const startedMs = performance.now()
    const shown = { topic: { name: stored.topic, resourceNamespace: '' }, given: undefined }
    const message = toMessage(stored, shown)
    const { status } = await this.#request((nonce) => {
      return { $case: 'verifyMessageCommand', value: { nonce, message } }
    })
    const isDone = status === undefined || status.code === Code.OK
    const result = {
      order: false,
      autoCommit: true,
      consumeResult: isDone ? 'CR_SUCCESS' : 'CR_LATER',
      remark: status?.message ?? '',
      spentTimeMills: Math.round(performance.now() - startedMs),
    }
    return { body: Buffer.from(JSON.stringify(result)) }
  }

  async #runningInfo(withStacks: boolean): Promise<Answer> {
    const stacks = withStacks
      ? await this.#request((nonce) => ({
          $case: 'printThreadStackTraceCommand',
          value: { nonce },
        }))
      : undefined
    const { command } = stacks ?? {}
    const [consumer] = this.client?.consumers ?? []
    const info = {
      properties: {
        PROP_CONSUME_TYPE: 'CONSUME_PASSIVELY',
        PROP_CONSUMEORDERLY: 'false',
        PROP_THREADPOOL_CORE_SIZE: '0',
        PROP_CLIENT_VERSION: 'V5_0_0',
        PROP_CONSUMER_START_TIMESTAMP: '0',
        PROP_NAMESERVER_ADDR: '',
      },
      subscriptionSet: consumer?.subscriptionDataSet ?? [],
      mqTable: {},
      mqPopTable: {},
      statusTable: {},
      userConsumerInfo: {},
      jstack: command?.$case === 'threadStackTrace' ? (command.value.threadStackTrace ?? '') : '',
    }
    return { body: Buffer.from(JSON.stringify(info)) }
  }

  #request(commandFor: (nonce: string) => Command): Promise<TelemetryCommand> {
    const nonce = String(++this.#nonce)
    return new Promise((resolve) => {
      this.#asked.set(nonce, resolve)
      this.#send(commandFor(nonce))
    })
  }

  /** Takes the answer to a request; false: it is none. */
  take(told: TelemetryCommand): boolean {
    const { command } = told
    // Clients that verify no messages send the request back.
    const isAnswer =
      command?.$case === 'threadStackTrace' ||
      command?.$case === 'verifyMessageResult' ||
      command?.$case === 'verifyMessageCommand'
    if (!isAnswer) return false
    const { nonce } = command.value
    this.#asked.get(nonce)?.(told)
    this.#asked.delete(nonce)
    return true
  }

  #send(command: Command): void {
    this.#stream.write({ status: OK, command })
  }
}
