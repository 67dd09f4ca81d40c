/**
 * Tells a connection when to stop handling its client's frames: when others have waited long enough for the event loop, and when
 * the client asks on without reading the answers. It refuses nothing, and knows no socket.
 */
import type { Clock } from '../../core/ports/clock.ts'
import type { Outbox } from './outbox.ts'

export interface TurnsOptions {
  readonly clock: Pick<Clock, 'nowMs' | 'defer'>
  readonly turnMs: number
  /** No frame is handled while it is on. */
  readonly rest: (on: boolean) => void
}

/** A look at the clock costs too much for each frame. */
const FRAMES_UNTIMED = 16

/** Node reads up to 2 MiB of one socket in a row, and a frame of a few bytes may cost a millisecond. */
export class Turns {
  readonly #options: TurnsOptions
  #sinceMs = 0
  #usedMs = 0
  #frames = 0
  isResting = false

  constructor(options: TurnsOptions) {
    this.#options = options
  }

  /** Frames are handled from now on. */
  begin(): void {
    this.#sinceMs = this.#options.clock.nowMs()
  }

  /** A frame was handled. */
  frame(): void {
    if (++this.#frames >= FRAMES_UNTIMED) this.count()
  }

  /** Adds up the time so far. A client that needs many turns for it rests too, which it does not notice. */
  count(): void {
    const { clock, turnMs, rest } = this.#options
    const nowMs = clock.nowMs()
    this.#usedMs += nowMs - this.#sinceMs
    this.#sinceMs = nowMs
    this.#frames = 0
    if (this.#usedMs < turnMs || this.isResting) return
    this.isResting = true
    rest(true)
    clock.defer(() => {
      this.isResting = false
      this.#usedMs = 0
      rest(false)
    })
  }
}

export interface UnreadAnswersOptions {
  readonly outbox: Pick<Outbox, 'pendingBytes' | 'bytesWritten'>
  /** A client for which more bytes wait is behind. */
  readonly behindBytes: number
  readonly bytesMax: number
  /** The socket is not read while it is on. */
  readonly hold: (on: boolean) => void
}

/** An answer that waits takes about so much memory beside its bytes. */
const ANSWER_BYTES = 384

/** Messages are not counted: a slow consumer must still be heard, or it could block in a write and never read again. */
export class UnreadAnswers {
  readonly #options: UnreadAnswersOptions
  #bytes = 0
  /** The outbox had written so many bytes when the count began. */
  #writtenBefore = 0

  constructor(options: UnreadAnswersOptions) {
    this.#options = options
  }

  add(bytes: number): void {
    const { outbox, behindBytes, bytesMax, hold } = this.#options
    if (outbox.pendingBytes <= behindBytes) return
    if (this.#bytes === 0) this.#writtenBefore = outbox.bytesWritten
    this.#bytes += bytes + ANSWER_BYTES
    if (this.#bytes > bytesMax) hold(true)
  }

  /** The client may have read. */
  check(): void {
    const { outbox, behindBytes, bytesMax, hold } = this.#options
    // A slow subscriber may be behind for ever, so the count also begins anew when it has come to the counted answers.
    const hasReached = outbox.bytesWritten - outbox.pendingBytes > this.#writtenBefore
    if (outbox.pendingBytes > behindBytes && !hasReached) return
    const wasHeld = this.#bytes > bytesMax
    this.#bytes = 0
    if (wasHeld) hold(false)
  }
}
