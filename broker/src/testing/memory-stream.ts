/** The server's end of a connection that exists in memory only: a test is the client. */
import { Duplex } from 'node:stream'

export class MemoryStream extends Duplex {
  readonly #onBytes: (bytes: Buffer) => void
  isOver = false
  /** Writes that wait for the client; undefined: it reads. */
  #stalled: (() => void)[] | undefined

  /** `onBytes`: what the server sends. */
  constructor(onBytes: (bytes: Buffer) => void) {
    super({ allowHalfOpen: true })
    this.#onBytes = onBytes
    for (const event of ['finish', 'close'] as const) {
      this.on(event, () => {
        this.isOver = true
      })
    }
  }

  /** Takes the bytes that the client sends. */
  receive(bytes: Buffer): void {
    if (!this.isOver && !this.destroyed) this.push(bytes)
  }

  /** The client is gone without a word. */
  cut(): void {
    this.destroy()
  }

  /** The client reads nothing until the returned function is called. */
  stall(): () => void {
    const stalled: (() => void)[] = []
    this.#stalled = stalled
    return () => {
      this.#stalled = undefined
      for (const write of stalled) write()
    }
  }

  override _read(): void {}

  override _write(chunk: Buffer, encoding: string, done: () => void): void {
    if (this.#stalled !== undefined) {
      this.#stalled.push(() => this._write(chunk, encoding, done))
      return
    }
    this.#onBytes(chunk)
    done()
  }
}
