/**
 * A consumer of a channel: asks the queue for as many messages as the client may have, and no more than its socket takes.
 * One without acknowledgements is the same, but each message is done as soon as it is written.
 */
import type { ConsumerOutcome, QueueConsumer } from '../../core/queues/consuming.ts'
import { recordBytes } from '../../core/queues/headers.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import type { KnownQueue } from '../../core/queues/queues.ts'
import type { Channel } from './channel.ts'
import { WINDOW_BYTES, WINDOW_MESSAGES_MAX } from './limits.ts'
import { shortOf } from './mapping.ts'
import type { StreamPart } from './streams.ts'
import type { Settler } from './unsettled.ts'

export interface ConsumerOptions {
  readonly tag: string
  readonly queue: KnownQueue
  readonly noAck: boolean
  readonly exclusive: boolean
  readonly priority: number
  /** Messages that the client has and did not acknowledge; 0: no limit. */
  readonly prefetch: number
  /** Messages tell how often they came back. */
  readonly countsDeliveries: boolean
  readonly timeoutMs: number
  /** Undefined: the queue is no stream. */
  readonly stream: StreamPart | undefined
}

/** Until it is known how large they are, bytes. */
const MESSAGE_BYTES_GUESSED = 131_072
/** Links of federation begin their consumer tags so, ours and RabbitMQ's. */
export const LINK_TAG = 'federation-link-'
const ACCEPTED: ConsumerOutcome = { kind: 'accepted' }

export class Consumer implements Settler {
  readonly options: ConsumerOptions
  /** The tag with its length before it. */
  readonly encodedTag: Buffer
  readonly #channel: Channel
  #source: QueueConsumer | undefined
  /** Came before the client knew that it consumes. */
  #early: Received[] | undefined = []
  /** Messages that may still be pushed. */
  #credit = 0
  /** The client has them, or they wait on the channel. */
  #unsettled = 0
  #averageBytes = MESSAGE_BYTES_GUESSED
  #isCancelled = false
  #isRefilling = false

  constructor(channel: Channel, options: ConsumerOptions) {
    this.#channel = channel
    this.options = options
    this.encodedTag = shortOf(options.tag)
  }

  get timeoutMs(): number {
    return this.options.timeoutMs
  }

  /** Rejects with BrokerError. Nothing is sent before `begin`. */
  async open(): Promise<void> {
    const { services, tenant, reads } = this.#channel.session
    const { queue, exclusive, priority, stream } = this.options
    this.#credit = Math.min(this.#window, this.#allowed)
    this.#source = await services.consuming.consume({
      queue: queue.name,
      tenant,
      credit: this.#credit,
      // Credit is what keeps a client that does not read from filling the memory, so there is always some.
      settled: false,
      // If links counted as consumers, two queues that federate each other would pass their messages to and fro.
      isHidden: priority < 0 && this.options.tag.startsWith(LINK_TAG),
      exclusive,
      priority,
      selector: undefined,
      ...stream,
      turns: reads,
      onMessage: (message) => this.#take(message),
      onEnd: () => this.#ended(),
    })
  }

  begin(): void {
    const early = this.#early ?? []
    this.#early = undefined
    for (const message of early) this.#channel.deliver(this, message)
  }

  #take(message: Received): void {
    if (this.#isCancelled) {
      // The client would not know the consumer any more.
      this.#source?.settle([message], { kind: 'released', failed: false })
      return
    }
    this.#credit--
    this.#unsettled++
    const bytes = recordBytes(message.record)
    // Large ones count at once, small ones as they come.
    this.#averageBytes = Math.max(bytes, this.#averageBytes + (bytes - this.#averageBytes) / 16)
    if (this.#early === undefined) this.#channel.deliver(this, message)
    else this.#early.push(message)
  }

  /** The client has it. */
  delivered(message: Received): void {
    if (this.options.noAck) this.settle([message], ACCEPTED)
    else this.refill()
  }

  settle(messages: readonly Received[], outcome: ConsumerOutcome): void {
    this.#unsettled -= messages.length
    this.#source?.settle(messages, outcome)
    if (!this.#isCancelled) this.refill()
    else if (this.#unsettled === 0) this.close()
  }

  /** At the end of the turn, for all that was settled in it. */
  refill(): void {
    if (this.#isRefilling || this.#isCancelled) return
    this.#isRefilling = true
    this.#channel.session.services.clock.defer(() => {
      this.#isRefilling = false
      this.#refill()
    })
  }

  #refill(): void {
    const { session } = this.#channel
    if (this.#isCancelled || this.#source === undefined) return
    if (session.isBehind) {
      session.whenRead(this)
      return
    }
    const window = this.#window
    const limit = Math.min(window, this.#allowed)
    const more = limit - this.#credit
    // A window is topped up when half of it is used; a limit of the client at once.
    if (more <= 0 || (limit === window && more < this.#credit)) return
    this.#credit += more
    this.#source.addCredit(more)
  }

  /** Messages on their way to a socket that takes them. */
  get #window(): number {
    const fitting = Math.ceil(WINDOW_BYTES / Math.max(1, this.#averageBytes))
    return Math.min(WINDOW_MESSAGES_MAX, fitting)
  }

  /** Messages that the client may have beyond those that it has. */
  get #allowed(): number {
    if (this.options.noAck) return Number.POSITIVE_INFINITY
    const own = this.options.prefetch || Number.POSITIVE_INFINITY
    const all = this.#channel.globalPrefetch || Number.POSITIVE_INFINITY
    return Math.min(own, all) - this.#unsettled
  }

  /** Resolves when nothing more comes. What the client has it may still settle. */
  async cancel(): Promise<void> {
    await this.#source?.cancel()
    this.#isCancelled = true
    if (this.#unsettled === 0) this.close()
  }

  /** The queue takes back what was not settled. */
  close(): void {
    this.#isCancelled = true
    this.#source?.close()
    this.#source = undefined
  }

  #ended(): void {
    this.#isCancelled = true
    // A queue whose next owner has refused it still waits for the outcomes of what the client has.
    if (this.#unsettled === 0) this.close()
    this.#channel.consumerEnded(this)
  }
}
