/** Cuts what comes over a connection into commands: each begins with its length in four bytes. */
import { RemotingError } from './remoting-command.ts'

export class Frames {
  readonly #bytesMax: number
  #chunks: Buffer[] = []
  #length = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Whole commands without their lengths; views where one came in one piece. Throws RemotingError. */
  take(chunk: Buffer): readonly Buffer[] {
    this.#chunks.push(chunk)
    this.#length += chunk.length
    const wanted = this.#wanted()
    if (wanted === undefined || this.#length < wanted) return NONE
    const bytes = this.#length === chunk.length ? chunk : Buffer.concat(this.#chunks)
    const frames: Buffer[] = []
    let at = 0
    while (bytes.length - at >= 4) {
      const end = at + 4 + this.#checked(bytes.readUInt32BE(at))
      if (end > bytes.length) break
      frames.push(bytes.subarray(at + 4, end))
      at = end
    }
    this.#chunks = at === bytes.length ? [] : [bytes.subarray(at)]
    this.#length = bytes.length - at
    return frames
  }

  /** Bytes of the first command with its length; undefined: not known yet. */
  #wanted(): number | undefined {
    if (this.#length < 4) return undefined
    const [first] = this.#chunks
    if (first === undefined) return undefined
    if (first.length < 4) this.#chunks = [Buffer.concat(this.#chunks)]
    return 4 + this.#checked((this.#chunks[0] as Buffer).readUInt32BE(0))
  }

  #checked(length: number): number {
    if (length <= this.#bytesMax) return length
    throw new RemotingError(`a command of ${length} bytes`)
  }
}

const NONE: readonly Buffer[] = []
