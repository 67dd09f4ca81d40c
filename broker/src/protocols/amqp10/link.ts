/**
 * Our end of a link: it is attached when what it leads to is known, and what the client says before waits for that.
 * [AMQP 1.0 section 2.6]
 */
import type { ByteReader } from '../shared/byte-reader.ts'
import { Amqp10Error, asAmqp10Error } from './errors.ts'
import { type CompositeOf, Role } from './packets.ts'
import type { Session } from './session.ts'

/** A message or an answer that waits takes about so much memory beside its bytes. */
export const WAITING_BYTES = 1_024

/** The credit that a flow leaves a sender with its own count. Counts wrap around; credit does not. [AMQP 1.0 section 2.6.7] */
export function creditBy(flow: CompositeOf<'flow'>, ownCount: number, before: number): number {
  const { deliveryCount = 0, linkCredit } = flow
  if (linkCredit === undefined) return before
  const unseen = Math.max(0, (ownCount - deliveryCount) | 0)
  return Math.max(0, linkCredit - unseen)
}

/** Joins two flows that wait. The later one says all, unless it names no credit. */
export function laterFlow(
  before: CompositeOf<'flow'> | undefined,
  flow: CompositeOf<'flow'>,
): CompositeOf<'flow'> {
  if (before === undefined) return flow
  return { ...(flow.linkCredit === undefined ? before : flow), echo: before.echo || flow.echo }
}

const CAPABILITIES = ['DELAYED_DELIVERY', 'SHARED-SUBS']

export interface End {
  readonly isOrderly: boolean
  readonly isClosed: boolean
}

export abstract class Link {
  readonly session: Session
  readonly name: string
  readonly handle: number
  protected readonly attach: CompositeOf<'attach'>
  /** The largest message that the client takes. [AMQP 1.0 section 2.7.3] */
  protected readonly messageBytesMax: number
  #state: 'attaching' | 'attached' | 'gone' = 'attaching'
  /** The flows that came before it was attached, as one. */
  #earlyFlow: CompositeOf<'flow'> | undefined
  /** The client has detached it before it was attached. */
  #earlyDetach: Pick<End, 'isClosed'> | undefined
  /** The client has given it this link's handle before it heard our detach. */
  #next: Link | undefined
  /** It waits for the link before it; `refusal` is what has ended it meanwhile. */
  #waiting: { refusal?: unknown } | undefined
  /** We have detached it without waiting for its messages: no frame of it may follow. */
  isCutOff = false
  /** Wall clock, ms. */
  readonly sinceMs: number

  constructor(session: Session, attach: CompositeOf<'attach'>) {
    this.session = session
    this.attach = attach
    this.name = attach.linkName ?? ''
    this.handle = attach.handle ?? 0
    const { maxMessageSize = 0 } = attach
    // Many clients say the highest number that they have, and mean no limit.
    const isLimited = maxMessageSize > 0 && maxMessageSize < 0x7fff_ffff
    this.messageBytesMax = isLimited ? maxMessageSize : Number.POSITIVE_INFINITY
    this.sinceMs = session.endpoint.services.clock.wallMs()
  }

  /** The client's role: true is a receiver. */
  get role(): boolean {
    return this.attach.role === Role.receiver
  }

  get isGone(): boolean {
    return this.#state === 'gone'
  }

  protected get offeredCapabilities(): readonly string[] | undefined {
    const known = this.attach.desiredCapabilities?.filter((one) => CAPABILITIES.includes(one))
    return known?.length === 0 ? undefined : known
  }

  /** Resolves with what the client is to be told of it. Rejects with Amqp10Error or BrokerError. */
  protected abstract open(): Promise<Omit<CompositeOf<'attach'>, 'name'>>
  /** It is attached: messages, or credit, may be sent. */
  protected abstract begin(): void
  protected abstract flowed(flow: CompositeOf<'flow'>): void
  /**
   * It is over, also when it was never attached. `isOrderly`: the client has said so. `isClosed`: what is kept for it is not
   * wanted any more. Resolves when that is gone.
   */
  protected abstract ended(how: End): Promise<void> | undefined

  /** Our handles are the client's, so it waits until we have detached the link that had its handle before. */
  start(): void {
    const before = [...this.session.detaching].findLast(({ handle }) => handle === this.handle)
    if (before === undefined) void this.#open()
    else before.#precede(this)
  }

  #precede(next: Link): void {
    this.#next = next
    next.#waiting = {}
  }

  async #open(): Promise<void> {
    const { refusal } = this.#waiting ?? {}
    this.#waiting = undefined
    try {
      if (refusal !== undefined) throw refusal
      this.#attached(await this.open())
    } catch (error) {
      this.detach(error)
    }
  }

  #sendDetach(closed: boolean, error?: CompositeOf<'error'>): void {
    const { session, handle } = this
    session.flush()
    session.send({ name: 'detach', handle, closed, error })
    session.detaching.delete(this)
    if (this.#next?.isGone === false && !session.isEnded) void this.#next.#open()
  }

  #answer(told: Omit<CompositeOf<'attach'>, 'name'>): boolean {
    const { name: linkName, handle } = this
    return this.session.send({ name: 'attach', linkName, handle, role: !this.role, ...told })
  }

  #attached(told: Omit<CompositeOf<'attach'>, 'name'>): void {
    if (!this.isGone && !this.#answer(told)) {
      const text = 'the answer to the attach is larger than max-frame-size'
      this.detach(new Amqp10Error('amqp:frame-size-too-small', text))
    }
    if (this.isGone) {
      this.#over({ isOrderly: true, isClosed: false })
      return
    }
    this.#state = 'attached'
    this.begin()
    if (this.#earlyFlow !== undefined) this.flowed(this.#earlyFlow)
    if (this.#earlyDetach !== undefined) this.detached(this.#earlyDetach.isClosed)
  }

  #errorOf(thrown: unknown): Amqp10Error {
    const known = asAmqp10Error(thrown)
    if (known !== undefined) return known
    const { log } = this.session.endpoint.services
    const fields = { errId: 'AMQP_REQUEST_FAILED', link: this.name, err: thrown }
    log.error(fields, 'a request failed')
    return new Amqp10Error('amqp:internal-error', 'the request failed')
  }

  /** `isOrderly` false: it ends as with a broken connection, since the new link may have taken its deliveries over. */
  stolen(isOrderly: boolean): void {
    const text = `the link '${this.name}' is attached again`
    this.detach(new Amqp10Error('amqp:link:stolen', text), isOrderly)
  }

  /** Tells a client that receives the state of now, behind the messages that it counts. */
  protected tell(state: Omit<CompositeOf<'flow'>, 'name'>): void {
    this.session.afterDeliveries(() => {
      if (!this.isGone) this.session.flow({ handle: this.handle, ...state })
    })
  }

  /** Ends it at a message that the client does not take, once the messages before that one are sent. */
  protected exceeded(bytes: number): void {
    const text = `a message of ${bytes} bytes is larger than max-message-size ${this.messageBytesMax}`
    const error = new Amqp10Error('amqp:link:message-size-exceeded', text)
    this.session.afterDeliveries(() => this.detach(error))
  }

  /** Ends it with an error. */
  detach(thrown: unknown, isOrderly = true): void {
    if (this.#state === 'gone') return
    if (this.#waiting !== undefined) {
      this.#waiting.refusal = thrown
      return
    }
    const error = this.#errorOf(thrown).asComposite
    // The client learns from a link without an end that there is none, and then why. [AMQP 1.0 section 2.6.3]
    if (this.#state === 'attaching') this.#answer(this.role ? { initialDeliveryCount: 0 } : {})
    this.isCutOff = true
    this.#sendDetach(true, error)
    this.#over({ isOrderly, isClosed: false })
  }

  /** The client detaches it, for good when it is closed. */
  detached(isClosed: boolean): void {
    const { session, handle } = this
    if (session.links.get(handle) === this) session.links.delete(handle)
    // After an error of ours it is the answer.
    if (this.#state === 'gone') return
    session.detaching.add(this)
    if (this.#state === 'attaching') {
      this.#earlyDetach = { isClosed }
      return
    }
    session.flush()
    const answer = (error?: CompositeOf<'error'>): void =>
      session.afterDeliveries(() => this.#sendDetach(isClosed, error))
    // go-amqp ends its session at a disposition for a link that is gone.
    Promise.all([this.#end({ isOrderly: true, isClosed }), this.whenSettled()]).then(
      () => answer(),
      (error: unknown) => answer(this.#errorOf(error).asComposite),
    )
  }

  /** Its session has ended, and nothing can be sent. */
  lost(isOrderly: boolean): void {
    if (this.#state !== 'gone') this.#over({ isOrderly, isClosed: false })
  }

  #end(how: End): Promise<void> | undefined {
    const isOpening = this.#state === 'attaching'
    this.#state = 'gone'
    this.abandon()
    // One that is being opened is ended when it is open.
    return isOpening ? undefined : this.ended(how)
  }

  /** Nobody hears of it any more. */
  #over(how: End): void {
    this.#end(how)?.catch((error: unknown) => this.#errorOf(error))
  }

  /** The client has credit to give, or asks for ours. */
  flow(flow: CompositeOf<'flow'>): void {
    if (this.#state === 'attaching') {
      this.#earlyFlow = laterFlow(this.#earlyFlow, flow)
    } else if (this.#state === 'attached') this.flowed(flow)
  }

  /** `reader` stands at the part of a message that came. */
  transfer(_transfer: CompositeOf<'transfer'>, _reader: ByteReader): void {
    throw new Amqp10Error('amqp:not-allowed', 'a receiver sends no messages')
  }

  /** Resolves when the client has been told the outcomes of its messages; undefined: it has. */
  protected whenSettled(): Promise<void> | undefined {
    return undefined
  }

  /** The transaction of a message that is not whole. */
  get begunIn(): Buffer | undefined {
    return undefined
  }

  /** Forgets a message that is not whole. */
  protected abandon(): void {}

  /** Ends it if it gives the client what its user may no longer read. */
  checkAccess(): void {}

  /** The client reads slower than it is sent messages. */
  pause(_on: boolean): void {}

  /** Gives a client that sends the credit that it may have now. */
  refill(): void {}
}
