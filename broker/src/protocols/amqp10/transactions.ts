/**
 * Transactions of a connection: messages that are published and settled when the client says so, as one. After a crash all
 * of it has happened, or nothing. [AMQP 1.0 part 4]
 */
import type { Routing } from '../../core/exchanges/exchanges.ts'
import { type Message, ownCopy, withTimes } from '../../core/message.ts'
import type { Timer } from '../../core/ports/clock.ts'
import { actionOf } from '../../core/queues/consuming.ts'
import { recordBytes } from '../../core/queues/headers.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import type { Endpoint } from './endpoint.ts'
import { Amqp10Error } from './errors.ts'
import {
  TRANSACTION_BYTES_MAX,
  TRANSACTION_MESSAGES_MAX,
  TRANSACTION_MS,
  TRANSACTIONS_MAX,
} from './limits.ts'
import { annotatedBytes, annotatedOutcome } from './outcomes.ts'
import type { Composite } from './packets.ts'
import type { DeliveringLink } from './session.ts'

interface Settled {
  readonly link: DeliveringLink
  readonly messages: Received[]
  readonly outcome: Composite
}

const FAILED: Composite = { name: 'modified', deliveryFailed: true }
const TIMED_OUT = `the transaction was not discharged within ${TRANSACTION_MS} ms`
const OVERTAKEN = 'a message that the transaction settles has gone to another consumer'
const TOO_LARGE = `transactions have more than ${TRANSACTION_BYTES_MAX} bytes, or one has more than ${TRANSACTION_MESSAGES_MAX} messages`

export class Transaction {
  readonly id: Buffer
  /** The state of the messages that it has taken. */
  readonly accepted: Composite
  /** Its messages that wait for a queue to be made, on links that may be gone. */
  readonly turns = new Set<Promise<void>>()
  readonly #endpoint: Endpoint
  #messages: { readonly message: Message; readonly routing: Routing }[] = []
  /** Direct replies are never stored, and must not tell of a transaction that failed. */
  #replies: { readonly name: string; readonly message: Message }[] = []
  readonly #settled: Settled[] = []
  #bytes = 0
  #count = 0
  #timer: Timer | undefined
  /** Why it can only be rolled back. */
  #failure: Amqp10Error | undefined

  constructor(id: Buffer, endpoint: Endpoint) {
    this.id = id
    this.accepted = { name: 'transactionalState', txnId: id, outcome: { name: 'accepted' } }
    this.#endpoint = endpoint
  }

  /** Bytes of the messages that wait for the commit. */
  get bytes(): number {
    return this.#bytes
  }

  /** Throws Amqp10Error. */
  publish(message: Message, routing: Routing): void {
    const own = this.#take(message)
    this.#messages.push({ message: own, routing })
  }

  /** Throws Amqp10Error. */
  reply(name: string, message: Message): void {
    const own = this.#take(message)
    this.#replies.push({ name, message: own })
  }

  #take(message: Message): Message {
    if (this.#failure !== undefined) throw this.#failure
    this.#bytes += message.payload.length + message.properties.length
    this.#grow(1)
    // The copy does not keep the whole chunk in memory that the message came in.
    return ownCopy(message)
  }

  settle(link: DeliveringLink, messages: readonly Received[], outcome: Composite): void {
    const last = this.#settled.at(-1)
    // Clients settle one message at a time, and the queue is told of all in a row at once.
    if (last?.link === link && last.outcome === outcome) {
      for (const message of messages) last.messages.push(message)
    } else this.#settled.push({ link, messages: [...messages], outcome })
    const annotated = annotatedBytes(outcome)
    // The commit stores an annotated message anew, with its body.
    if (annotated > 0) {
      for (const { record, droppedBytes = 0 } of messages) {
        this.#bytes += annotated + recordBytes(record) + droppedBytes
      }
    }
    this.#grow(messages.length)
  }

  #grow(count: number): void {
    const { services, transactions } = this.#endpoint
    this.#timer ??= services.clock.after(TRANSACTION_MS, () => this.#fail('timeout', TIMED_OUT))
    this.#count += count
    if (transactions.bytes <= TRANSACTION_BYTES_MAX && this.#count <= TRANSACTION_MESSAGES_MAX)
      return
    // A client that does not wait for the outcome of each message must not commit the rest.
    this.#fail('rollback', TOO_LARGE)
    throw new Amqp10Error('amqp:resource-limit-exceeded', TOO_LARGE)
  }

  /** One of its messages was not taken, and a client that does not wait for each outcome must not commit the rest. */
  spoil(reason: string): void {
    this.#failure ??= new Amqp10Error('amqp:transaction:rollback', reason)
  }

  #fail(condition: 'timeout' | 'rollback', reason: string): Amqp10Error {
    this.#failure ??= new Amqp10Error(`amqp:transaction:${condition}`, reason)
    this.rollBack()
    return this.#failure
  }

  /** Rejects with Amqp10Error when nothing of it has happened, and with BrokerError when that is not known. */
  async commit(): Promise<void> {
    if (this.#failure !== undefined) {
      this.rollBack()
      throw this.#failure
    }
    this.#timer?.cancel()
    const { committing, clock, reply } = this.#endpoint.services
    const nowMs = clock.wallMs()
    // A queue's time to live counts from now; the message's own from when it was sent. [Jakarta Messaging 3.1 section 7.8]
    const messages = this.#messages.map(({ message, routing }) => ({
      message: withTimes(message, { timestampMs: nowMs, expiresAtMs: message.expiresAtMs }),
      routing,
    }))
    const settled = this.#settled.flatMap(({ messages: some, outcome }) =>
      some.map((message) => ({
        message,
        action: actionOf(annotatedOutcome(outcome, message, nowMs)),
      })),
    )
    if (messages.length + settled.length > 0) {
      const outcome = await committing.commit({ messages, settled }).catch((error: unknown) => {
        // The client has settled them and cannot give them back, so that they would be held for ever.
        this.rollBack()
        throw error
      })
      if (outcome === 'refused') throw this.#fail('rollback', 'a queue takes no more messages')
      if (outcome === 'overtaken') throw this.#fail('rollback', OVERTAKEN)
      if (outcome === 'too-large') throw this.#fail('rollback', TOO_LARGE)
    }
    for (const { link, messages: some, outcome } of this.#settled.splice(0)) {
      link.settle(some, outcome)
    }
    for (const { name, message } of this.#replies) reply(name, message)
  }

  /** Messages that it had settled come again, as failed ones. */
  rollBack(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#messages = []
    this.#replies = []
    this.#bytes = 0
    for (const { link, messages } of this.#settled.splice(0)) link.settle(messages, FAILED)
  }
}

export class Transactions {
  readonly #endpoint: Endpoint
  readonly #open = new Map<number, Transaction>()
  readonly #commits = new Set<Promise<void>>()
  #newest = 0

  constructor(endpoint: Endpoint) {
    this.#endpoint = endpoint
  }

  /** Bytes that all open transactions hold. */
  get bytes(): number {
    let bytes = 0
    for (const transaction of this.#open.values()) bytes += transaction.bytes
    return bytes
  }

  /** Throws Amqp10Error. */
  begin(): Transaction {
    if (this.#open.size >= TRANSACTIONS_MAX) {
      const text = `more than ${TRANSACTIONS_MAX} transactions at once`
      throw new Amqp10Error('amqp:resource-limit-exceeded', text)
    }
    const id = Buffer.alloc(8)
    id.writeUInt32BE(++this.#newest, 4)
    const transaction = new Transaction(id, this.#endpoint)
    this.#open.set(this.#newest, transaction)
    return transaction
  }

  get(id: Buffer | undefined): Transaction | undefined {
    return id?.length === 8 ? this.#open.get(id.readUInt32BE(4)) : undefined
  }

  /** Throws Amqp10Error. */
  find(id: Buffer | undefined): Transaction {
    const known = this.get(id)
    if (known !== undefined) return known
    throw new Amqp10Error('amqp:transaction:unknown-id', 'there is no such transaction')
  }

  /** It is over, or will be. */
  end({ id }: Transaction): void {
    this.#open.delete(id.readUInt32BE(4))
  }

  /** Rejects as `Transaction.commit` does. */
  commit(transaction: Transaction): Promise<void> {
    const done = transaction.commit().finally(() => this.#commits.delete(done))
    this.#commits.add(done)
    return done
  }

  /** Resolves when the commits that are under way have ended; undefined: there are none. */
  get committing(): Promise<unknown> | undefined {
    return this.#commits.size === 0 ? undefined : Promise.allSettled(this.#commits)
  }

  rollBackAll(): void {
    const all = [...this.#open.values()]
    this.#open.clear()
    for (const transaction of all) transaction.rollBack()
  }
}
