/** Shows the messages of a queue without taking any: each that is there once, in the order of delivery. */
import { BrokerError } from '../../core/errors.ts'
import type { Timer } from '../../core/ports/clock.ts'
import type { ConsumeOptions, Drained, QueueConsumer } from '../../core/queues/consuming.ts'
import type { QueuePosition } from '../../core/queues/queue-requests.ts'
import { BESIDE_LOG } from '../../core/queues/receipt.ts'
import { BROWSED_AT_ONCE } from './limits.ts'
import type { Amqp10Services, Matches } from './services.ts'

const RETRY_MS = 500
/** The queue tells a browser of no new message. */
const LOOK_MS = 1_000

/** A consumer to its link, but the queue knows nothing of it. */
export class QueueBrowser implements QueueConsumer {
  readonly #options: ConsumeOptions
  readonly #services: Pick<Amqp10Services, 'clock' | 'queues' | 'readable'>
  readonly #matches: Matches | undefined
  #credit = 0
  #after: QueuePosition | undefined
  /** The last offsets of the present level, in its log and beside it: the queue may name earlier ones again. */
  #passed = { inLog: -1, beside: -1 }
  #isPaused = false
  #isDraining = false
  #isOver = false
  #running: Promise<void> | undefined
  #look: Timer | undefined

  /** Throws BrokerError REFUSED where the selector is none. */
  constructor(
    options: ConsumeOptions,
    services: Pick<Amqp10Services, 'clock' | 'queues' | 'matcherOf' | 'readable'>,
  ) {
    this.#options = options
    this.#services = services
    this.#matches =
      options.selector === undefined ? undefined : services.matcherOf(options.selector)
  }

  addCredit(credit: number): void {
    this.#credit += credit
    this.#run()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#run()
  }

  async drain(): Promise<Drained> {
    this.#isDraining = true
    this.#run()
    await this.#running
    this.#isDraining = false
    if (this.#isOver) throw new BrokerError('UNAVAILABLE', 'the browser has ended')
    this.#credit = 0
    return { ready: 0 }
  }

  settle(): void {}

  cancel(): Promise<void> {
    this.close()
    return Promise.resolve()
  }

  close(): void {
    this.#isOver = true
    this.#look?.cancel()
  }

  #run(): void {
    // A run that ends at once would stand in for that of a drain in the same turn.
    if (!this.#isWilling) return
    this.#running ??= this.#show()
      .catch(() => {
        if (!this.#isOver) this.#options.onEnd('deleted')
        this.#isOver = true
      })
      .finally(() => {
        this.#running = undefined
        this.#look?.cancel()
        if (this.#isWilling) this.#look = this.#services.clock.after(LOOK_MS, () => this.#run())
      })
  }

  /** False: the browser has been there. */
  #pass(position: QueuePosition): boolean {
    if (position.level !== this.#after?.level) this.#passed = { inLog: -1, beside: -1 }
    this.#after = position
    const kind = position.offset < BESIDE_LOG ? 'inLog' : 'beside'
    if (position.offset <= this.#passed[kind]) return false
    this.#passed[kind] = position.offset
    return true
  }

  /** A drain goes on in a pause, or the client would take the queue to have no more. */
  get #isWilling(): boolean {
    return this.#credit > 0 && (!this.#isPaused || this.#isDraining) && !this.#isOver
  }

  async #show(): Promise<void> {
    const { turns } = this.#options
    let hasMore = true
    while (hasMore && this.#isWilling) {
      try {
        hasMore = await (turns?.run(() => this.#showSome()) ?? this.#showSome())
      } catch (error) {
        if (!(error instanceof BrokerError) || error.code !== 'UNAVAILABLE') throw error
        await new Promise<void>((resolve) => this.#services.clock.after(RETRY_MS, resolve))
      }
    }
  }

  /** False: the queue has no more. */
  async #showSome(): Promise<boolean> {
    if (!this.#isWilling) return true
    const { queue, tenant = 'default', onMessage } = this.#options
    const request = { kind: 'peek', max: BROWSED_AT_ONCE, after: this.#after } as const
    const reply = await this.#services.queues.ask(queue, request, { tenant })
    const messages = reply.kind === 'peeked' ? reply.messages : []
    for (const { record, level, offset, deliveries } of messages) {
      if (this.#credit === 0 || this.#isOver) break
      if (!this.#pass({ level, offset }) || this.#matches?.(record) === false) continue
      this.#credit--
      onMessage({
        receipt: { queueId: 0, queue, level, offset, lease: { epoch: 0, number: 0 } },
        record: this.#services.readable(record),
        sequence: offset,
        deliveries: deliveries + 1,
        firstDeliveredAtMs: 0,
      })
    }
    return messages.length > 0
  }
}
