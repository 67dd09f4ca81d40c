/**
 * The bytes that a connection has to send, collected during a turn of the event loop and written once at its end.
 * Neighbouring slices of the same buffer become one, so that a run of packets that is passed on as it came costs one
 * write and no copy.
 */
import type { Duplex } from 'node:stream'
import type { BareSocket } from '@robust/proto/node-internals'

/** Small packets are built here, one after the other, so that they join into one slice. Never reused. */
const ARENA_BYTES = 256 * 1024
/** Up to here pieces are copied together; above, the socket writes them as they are. */
const JOIN_BYTES_MAX = 64 * 1024
const SMALL_BYTES = 512
const EARLY_BYTES = 48 * 1024

class Arena {
  buffer = Buffer.allocUnsafeSlow(ARENA_BYTES)
  #used = 0

  /** Room for `bytes` at the returned index of `buffer`. */
  take(bytes: number): number {
    if (this.#used + bytes > ARENA_BYTES) {
      this.buffer = Buffer.allocUnsafeSlow(ARENA_BYTES)
      this.#used = 0
    }
    const at = this.#used
    this.#used += bytes
    return at
  }
}

/** Answers to the sender and packets for receivers alternate: apart, each of them makes a run. */
const answers = new Arena()
const packets = new Arena()

interface Piece {
  readonly bytes: Buffer
  readonly start: number
  end: number
}

/** Stands for no pieces; never written to. */
const NO_PIECES: Piece[] = []

const dirty: Outbox[] = []
let scheduled = false

function flushAll(): void {
  scheduled = false
  // Flushing may close connections, but never queues anything for this turn.
  for (let i = 0; i < dirty.length; i++) (dirty[i] as Outbox).flush()
  dirty.length = 0
}

/** Sums over many outboxes. Each slice counts as a packet. */
export interface OutboxTotals {
  bytesOut: number
  packetsOut: number
}

const UNREAD_TOTALS: OutboxTotals = { bytesOut: 0, packetsOut: 0 }

export class Outbox {
  readonly #socket: Duplex | BareSocket
  /** The first piece apart: most turns of most connections have no other. */
  #bytes: Buffer | undefined
  #start = 0
  #end = 0
  #more: Piece[] = NO_PIECES
  #queued = 0
  #dirty = false
  #closed = false
  /** Since the connection began. */
  bytesWritten = 0
  readonly #totals: OutboxTotals

  constructor(socket: Duplex | BareSocket, totals = UNREAD_TOTALS) {
    this.#socket = socket
    this.#totals = totals
  }

  /** Bytes that the kernel has not taken yet. */
  get pendingBytes(): number {
    return this.#queued + this.#socket.writableLength
  }

  /** Sends bytes[start, end). They must not be changed any more. */
  slice(bytes: Buffer, start: number, end: number): void {
    this.#totals.packetsOut++
    this.#queued += end - start
    if (this.#bytes === undefined) {
      this.#bytes = bytes
      this.#start = start
      this.#end = end
      if (!this.#dirty) this.#mark()
      return
    }
    const more = this.#more
    if (more.length === 0) {
      if (this.#bytes === bytes && this.#end === start) {
        this.#end = end
        return
      }
      this.#more = [{ bytes, start, end }]
      return
    }
    const last = more[more.length - 1] as Piece
    if (last.bytes === bytes && last.end === start) last.end = end
    else more.push({ bytes, start, end })
  }

  /**
   * Does the same as `slice`, but does not wait for the end of the turn when nothing else waits: for a packet that
   * comes alone.
   */
  writeNow(bytes: Buffer): void {
    if (this.#queued > 0) {
      this.slice(bytes, 0, bytes.length)
      return
    }
    if (this.#closed || this.#socket.destroyed) return
    this.#totals.packetsOut++
    this.bytesWritten += bytes.length
    this.#totals.bytesOut += bytes.length
    this.#socket.write(bytes)
  }

  /** Room for a packet of `length` bytes: fill `buffer` from `at` on, now. */
  reserve(length: number): { buffer: Buffer; at: number } {
    if (length > SMALL_BYTES) {
      const buffer = Buffer.allocUnsafe(length)
      this.slice(buffer, 0, length)
      return { buffer, at: 0 }
    }
    const at = packets.take(length)
    this.slice(packets.buffer, at, at + length)
    return { buffer: packets.buffer, at }
  }

  /** An answer of four bytes. */
  word(first: number, second: number, rest: number): void {
    const at = answers.take(4)
    const { buffer } = answers
    buffer[at] = first
    buffer[at + 1] = second
    buffer[at + 2] = rest >> 8
    buffer[at + 3] = rest & 0xff
    this.slice(buffer, at, at + 4)
  }

  /** Drops what is queued and takes nothing more. */
  close(): void {
    this.#closed = true
    this.#clear()
  }

  /** Writes a long run of packets before the turn ends, so that the client works on them while the rest is made. */
  flushEarly(): void {
    if (this.#queued >= EARLY_BYTES && this.#socket.writableLength === 0) this.flush()
  }

  flush(): void {
    this.#dirty = false
    const first = this.#bytes
    if (first === undefined) return
    if (this.#closed || this.#socket.destroyed) {
      this.#clear()
      return
    }
    this.bytesWritten += this.#queued
    this.#totals.bytesOut += this.#queued
    const head = first.subarray(this.#start, this.#end)
    const more = this.#more
    const queued = this.#queued
    this.#clear()
    if (more.length === 0) this.#socket.write(head)
    else if (queued <= JOIN_BYTES_MAX) this.#socket.write(joined(head, more, queued))
    else {
      this.#socket.cork()
      this.#socket.write(head)
      for (const { bytes, start, end } of more) this.#socket.write(bytes.subarray(start, end))
      this.#socket.uncork()
    }
  }

  #clear(): void {
    this.#bytes = undefined
    this.#more = NO_PIECES
    this.#queued = 0
  }

  #mark(): void {
    this.#dirty = true
    dirty.push(this)
    if (scheduled) return
    scheduled = true
    setImmediate(flushAll)
  }
}

function joined(head: Buffer, more: readonly Piece[], length: number): Buffer {
  const all = Buffer.allocUnsafe(length)
  let at = head.copy(all, 0)
  for (const { bytes, start, end } of more) at += bytes.copy(all, at, start, end)
  return all
}
