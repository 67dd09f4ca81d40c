/**
 * A session: the windows of both sides, its links, and deliveries by their numbers until they are settled. It waits for
 * nothing but the client's window and its socket. [AMQP 1.0 section 2.5]
 */

import { Fifo } from '../../core/fifo.ts'
import { PagedMap } from '../../core/queues/consuming.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import type { ByteReader } from '../shared/byte-reader.ts'
import { type TransferHead, transferHeadBytes, writeTransferHead } from './codec/transfer.ts'
import type { Endpoint } from './endpoint.ts'
import { Amqp10Error, asAmqp10Error } from './errors.ts'
import { attachLink } from './handlers/attach.ts'
import { settleFor } from './handlers/disposition.ts'
import { FRAME_BYTES_MAX, HANDLE_MAX, UNSENT_BYTES_MAX, WINDOW_FRAMES } from './limits.ts'
import { type Link, WAITING_BYTES } from './link.ts'
import type { Pieces } from './mapping.ts'
import { type Composite, type CompositeOf, Role } from './packets.ts'

/** A message that the client has not settled yet. */
export interface Delivery {
  /** Given when its first frame is written. */
  id: number
  readonly link: DeliveringLink
  readonly message: Received
}

/** The end of a link that sends messages, as deliveries know it. */
export interface DeliveringLink extends Link {
  /** The outcome of messages that the client settles without saying one. */
  readonly defaultOutcome: Composite
  /** `stored`: called when it holds, whichever broker dies. */
  settle(messages: readonly Received[], outcome: Composite, stored?: () => void): void
}

interface Outgoing {
  readonly link: Link
  readonly deliveryTag: Buffer
  /** The part of the message that is not written yet. */
  pieces: Pieces
  /** The delivery that the client has to settle; undefined: it is sent settled. */
  readonly delivery: Delivery | undefined
  /** The client has it from a link before. */
  readonly resume?: boolean
  /** Memory that was read for this link alone, as streams and browsers do. */
  readonly copiedBytes?: number
  /** Its memory, given when it has to wait. */
  waitingBytes?: number
  /** Given when the first frame is written. */
  deliveryId?: number
}

const NO_BYTES = Buffer.alloc(0)

const ACCEPTED: Composite = { name: 'accepted' }

export class Session {
  readonly channel: number
  readonly endpoint: Endpoint
  /** Our handles are the client's, so the lower of both limits holds. */
  readonly handleMax: number
  /** Ends of links by their handles, which are the client's own. */
  readonly links = new Map<number, Link>()
  /** Links that the client has detached, until we have answered. */
  readonly detaching = new Set<Link>()
  readonly unsettled = new PagedMap<Delivery>()
  #nextIncomingId: number
  /** Frames that the client may still send. */
  #incomingWindow = WINDOW_FRAMES
  #nextOutgoingId = 0
  #nextDeliveryId = 0
  /** Frames that the client still takes. */
  #remoteWindow: number
  /** Messages, and what is to happen behind them, that wait for the client's window or its socket. */
  readonly #waiting = new Fifo<Outgoing | (() => void)>()
  /** Accepted messages in a row that the client was not told of yet. */
  #accepted: { first: number; last: number; state: Composite } | undefined
  /** Some links are paused until nothing waits. */
  #isCongested = false
  #isEnded = false
  readonly #frame: TransferHead = {
    channel: 0,
    handle: 0,
    deliveryId: 0,
    deliveryTag: NO_BYTES,
    settled: false,
    frameBytes: 0,
    more: false,
    resume: false,
  }

  constructor(endpoint: Endpoint, channel: number, begin: CompositeOf<'begin'>) {
    this.endpoint = endpoint
    this.channel = channel
    this.handleMax = Math.min(begin.handleMax ?? HANDLE_MAX, HANDLE_MAX)
    this.#frame.channel = channel
    this.#nextIncomingId = begin.nextOutgoingId ?? 0
    this.#remoteWindow = begin.incomingWindow ?? 0
    this.send({
      name: 'begin',
      remoteChannel: channel,
      nextOutgoingId: 0,
      incomingWindow: WINDOW_FRAMES,
      outgoingWindow: 0xffff_ffff,
      handleMax: this.handleMax,
    })
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** False: it is larger than the client takes, and was not sent. */
  send(composite: Composite): boolean {
    return this.#isEnded || this.endpoint.send(this.channel, composite)
  }

  handle(composite: Composite, reader: ByteReader): void {
    try {
      this.#handle(composite, reader)
    } catch (error) {
      const known = asAmqp10Error(error)
      if (known === undefined || known.condition === 'amqp:decode-error') throw error
      this.close(known)
    }
    // The coordinator may be in another session.
    if (this.#isEnded && 'state' in composite && composite.state?.name === 'transactionalState')
      this.endpoint.transactions
        .get(composite.state.txnId)
        ?.spoil('a part was lost with its session')
  }

  #handle(composite: Composite, reader: ByteReader): void {
    if (this.#isEnded) {
      // The client has heard of it when it answers; what came before is of no use.
      if (composite.name === 'end') this.endpoint.forget(this)
      return
    }
    switch (composite.name) {
      case 'attach':
        attachLink(this, composite)
        return
      case 'flow':
        this.#flow(composite)
        return
      case 'transfer':
        this.#transfer(composite, reader)
        return
      case 'disposition':
        settleFor(this, composite)
        return
      case 'detach':
        this.#link(composite.handle).detached(composite.closed === true)
        return
      case 'end':
        this.flush()
        this.send({ name: 'end' })
        this.end(true)
        this.endpoint.forget(this)
        return
      default:
        throw new Amqp10Error('amqp:not-allowed', `${composite.name} in a session`)
    }
  }

  #link(handle = -1): Link {
    const link = this.links.get(handle)
    if (link !== undefined) return link
    throw new Amqp10Error('amqp:session:unattached-handle', `no link has the handle ${handle}`)
  }

  #transfer(transfer: CompositeOf<'transfer'>, reader: ByteReader): void {
    this.#nextIncomingId = (this.#nextIncomingId + 1) >>> 0
    this.#incomingWindow--
    if (this.#incomingWindow < 0) {
      throw new Amqp10Error('amqp:session:window-violation', 'more frames than the window has')
    }
    this.#link(transfer.handle).transfer(transfer, reader)
    if (this.#incomingWindow < WINDOW_FRAMES / 2) {
      this.#incomingWindow = WINDOW_FRAMES
      this.flow()
    }
  }

  #flow(flow: CompositeOf<'flow'>): void {
    const { nextIncomingId = 0, incomingWindow = 0, handle, echo } = flow
    // [AMQP 1.0 section 2.5.6]
    const left = (nextIncomingId + incomingWindow - this.#nextOutgoingId) | 0
    this.#remoteWindow = incomingWindow > 0x7fff_ffff ? incomingWindow : Math.max(0, left)
    this.goOn()
    if (handle !== undefined) this.#link(handle).flow(flow)
    else if (echo === true) this.flow()
  }

  /** Tells the client of the session's windows, and of a link. */
  flow(of: Omit<CompositeOf<'flow'>, 'name'> = {}): void {
    this.send({
      name: 'flow',
      nextIncomingId: this.#nextIncomingId,
      incomingWindow: this.#incomingWindow,
      nextOutgoingId: this.#nextOutgoingId,
      outgoingWindow: 0xffff_ffff,
      ...of,
    })
  }

  /** In the order of the calls. */
  deliver(outgoing: Outgoing): void {
    if (this.#isEnded || outgoing.link.isCutOff) return
    if (this.#waiting.length === 0 && this.#write(outgoing)) return
    this.#waiting.push(outgoing)
    this.endpoint.copiedBytes += outgoing.copiedBytes ?? 0
    outgoing.waitingBytes = outgoing.pieces.reduce((sum, { length }) => sum + length, WAITING_BYTES)
    this.endpoint.waitingBytes += outgoing.waitingBytes
    if (this.endpoint.waitingBytes <= UNSENT_BYTES_MAX) return
    // Credit is no bound, since the client chooses it.
    this.#isCongested = true
    outgoing.link.pause(true)
  }

  /** It waits no longer. */
  #release(next: Outgoing | (() => void)): void {
    if (typeof next === 'function') {
      this.endpoint.withhold(-WAITING_BYTES)
      return
    }
    this.endpoint.waitingBytes -= next.waitingBytes ?? 0
    this.endpoint.copiedBytes -= next.copiedBytes ?? 0
    this.endpoint.reads.goOn()
  }

  /** Forgets the link's messages that wait for the client's window. Returns those that `unsettled` does not have yet. */
  withdraw(link: Link): Received[] {
    const unsent: Received[] = []
    for (const next of this.#waiting.takeAll()) {
      if (typeof next === 'function' || next.link !== link) this.#waiting.push(next)
      else {
        if (next.deliveryId === undefined && next.delivery) unsent.push(next.delivery.message)
        this.#release(next)
      }
    }
    if (!this.#isEnded) this.goOn()
    return unsent
  }

  /** Runs behind everything that is delivered already. */
  afterDeliveries(run: () => void): void {
    if (this.#waiting.length === 0) run()
    else {
      this.#waiting.push(run)
      this.endpoint.withhold(WAITING_BYTES)
    }
  }

  /** Writes the messages that wait, as far as the client takes them. */
  goOn(): void {
    for (let next = this.#waiting.first; next !== undefined; next = this.#waiting.first) {
      if (typeof next !== 'function' && !this.#write(next)) return
      this.#waiting.shift()
      this.#release(next)
      if (typeof next === 'function') next()
    }
    if (!this.#isCongested) return
    this.#isCongested = false
    if (!this.endpoint.isBehind) this.pause(false)
  }

  /** False: the client's window is used up or its socket is full, and some of the message is left. */
  #write(outgoing: Outgoing): boolean {
    const { frameBytesMax, transport } = this.endpoint
    if (this.#remoteWindow <= 0) return false
    // Many links may have one message, and each frame is a copy.
    if (transport.outbox.pendingBytes > UNSENT_BYTES_MAX) {
      this.endpoint.sent()
      return false
    }
    if (outgoing.deliveryId === undefined) {
      outgoing.deliveryId = this.#nextDeliveryId
      this.#nextDeliveryId = (this.#nextDeliveryId + 1) >>> 0
      if (outgoing.delivery !== undefined) {
        outgoing.delivery.id = outgoing.deliveryId
        this.unsettled.set(outgoing.deliveryId, outgoing.delivery)
      }
    }
    const frame = this.#frame
    frame.handle = outgoing.link.handle
    frame.deliveryId = outgoing.deliveryId
    frame.deliveryTag = outgoing.deliveryTag
    frame.settled = outgoing.delivery === undefined
    frame.resume = outgoing.resume === true
    const headBytes = transferHeadBytes(outgoing.deliveryTag, frame.resume)
    const most = Math.min(frameBytesMax, FRAME_BYTES_MAX) - headBytes
    let length = 0
    for (const piece of outgoing.pieces) length += piece.length
    do {
      if (this.#remoteWindow <= 0) return false
      this.#remoteWindow--
      this.#nextOutgoingId = (this.#nextOutgoingId + 1) >>> 0
      const partBytes = Math.min(most, length)
      frame.more = partBytes < length
      frame.frameBytes = headBytes + partBytes
      const { buffer, at } = transport.outbox.reserve(frame.frameBytes)
      let into = writeTransferHead(buffer, at, frame)
      if (frame.more)
        outgoing.pieces = fill(buffer.subarray(into, into + partBytes), outgoing.pieces)
      else {
        for (const piece of outgoing.pieces) {
          buffer.set(piece, into)
          into += piece.length
        }
      }
      length -= partBytes
    } while (length > 0)
    transport.outbox.flushEarly()
    this.endpoint.sent()
    return true
  }

  /** The client is told with others, in the order in which messages are accepted. */
  accept(deliveryId: number, state = ACCEPTED): void {
    const accepted = this.#accepted
    if (accepted?.state === state && (accepted.last + 1) >>> 0 === deliveryId) {
      accepted.last = deliveryId
      return
    }
    if (accepted === undefined) this.endpoint.services.clock.defer(() => this.flush())
    else this.flush()
    this.#accepted = { first: deliveryId, last: deliveryId, state }
  }

  /** Tells at once what was accepted. */
  flush(): void {
    const accepted = this.#accepted
    if (accepted === undefined) return
    this.#accepted = undefined
    this.settled(accepted, accepted.state)
  }

  /** The client is told what became of its messages. `settled` false: it is to settle them. */
  settled(
    of: { readonly first: number; readonly last: number },
    state: Composite,
    settled = true,
  ): void {
    this.send({
      name: 'disposition',
      role: Role.receiver,
      first: of.first,
      last: of.last,
      settled,
      state,
    })
  }

  pause(on: boolean): void {
    if (!on && this.#isCongested) return
    for (const link of this.links.values()) link.pause(on)
  }

  /** Ends it with an error. */
  close(error: Amqp10Error): void {
    if (this.#isEnded) return
    this.flush()
    this.send({ name: 'end', error: error.asComposite })
    this.end(true)
  }

  /** Messages that were not settled go back. `isOrderly`: the client has said that it goes, or was told so. */
  end(isOrderly: boolean): void {
    if (this.#isEnded) return
    this.#isEnded = true
    for (const link of [...this.links.values(), ...this.detaching]) link.lost(isOrderly)
    for (const next of this.#waiting.takeAll()) this.#release(next)
    this.links.clear()
    this.unsettled.clear()
  }
}

/** Fills the target with the first bytes of the pieces, and returns the rest without copying it. */
function fill(target: Buffer, pieces: Pieces): Pieces {
  const rest: Buffer[] = []
  let at = 0
  for (const piece of pieces) {
    const copied = piece.copy(target, at)
    at += copied
    if (copied < piece.length) rest.push(piece.subarray(copied))
  }
  return rest
}
