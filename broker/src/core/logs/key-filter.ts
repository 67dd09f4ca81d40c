/**
 * Filters of the keys and message ids in closed segments, so that whoever looks for one reads few segments. They are Bloom
 * filters with 12 bits a key: of 150 segments one is read in vain. A key may be several, parted by spaces.
 */
import type { NewRecord } from '@robust/storage-adapters'
import { HEADER, headerOf } from '../queues/headers.ts'
import type { Segment } from './segments.ts'

const BITS_A_KEY = 12
const PROBES = [0, 1, 2, 3]
/** A segment with more has no filter: they would take more memory than they are worth. */
const KEYS_MAX = 2 ** 16
const SPACE = 32
const BASIS = 0x811c9dc5

export class KeyFilterBuilder {
  readonly #hashes: number[] = []

  add(record: Pick<NewRecord, 'key' | 'headers'>): void {
    if (this.#hashes.length > KEYS_MAX) return
    if (record.key !== null) this.#addWords(record.key)
    const messageId = headerOf(record, HEADER.messageId)
    if (messageId !== undefined) this.#addWords(messageId)
  }

  #addWords(bytes: Uint8Array): void {
    for (let from = 0; from <= bytes.length; ) {
      const space = bytes.indexOf(SPACE, from)
      const end = space < 0 ? bytes.length : space
      if (end > from) this.#hashes.push(hashOf(bytes, from, end))
      from = end + 1
    }
  }

  /** Undefined: there are too many keys. */
  build(): Uint8Array | undefined {
    if (this.#hashes.length > KEYS_MAX) return undefined
    const filter = new Uint8Array(1 + Math.ceil((this.#hashes.length * BITS_A_KEY) / 8))
    for (const hash of this.#hashes) {
      for (const bit of bitsOf(hash, filter)) {
        filter[bit >> 3] = (filter[bit >> 3] as number) | (1 << (bit & 7))
      }
    }
    return filter
  }
}

/** False: certainly not. `key`: one without a space. */
export function mayHaveKey(filter: Uint8Array, key: string): boolean {
  const bytes = Buffer.from(key)
  const bits = bitsOf(hashOf(bytes, 0, bytes.length), filter)
  return bits.every((bit) => ((filter[bit >> 3] as number) & (1 << (bit & 7))) !== 0)
}

interface SearchedLog {
  readonly closedSegments: readonly Segment[]
  keyFilter(segment: Segment): Promise<Uint8Array | undefined>
}

/**
 * The first offset from this one on where a record may have the key, or the message id: segments that certainly have none are
 * passed over. Rejects with a StorageError.
 */
export async function nextWithKey(
  log: SearchedLog,
  fromOffset: number,
  key: string,
): Promise<number> {
  let next = fromOffset
  for (const segment of log.closedSegments) {
    if (segment.end <= next) continue
    const filter = await log.keyFilter(segment)
    if (filter === undefined || mayHaveKey(filter, key)) break
    next = segment.end
  }
  return next
}

function bitsOf(hash: number, { length }: Uint8Array): readonly number[] {
  // The high bits: the first probe goes by the low ones.
  const step = (Math.imul(hash, 0x9e3779b1) >>> 12) | 1
  return PROBES.map((at) => ((hash + at * step) >>> 0) % (length * 8))
}

/** FNV-1a with a finishing mix. Never change this: stored filters are read by it. */
function hashOf(bytes: Uint8Array, from: number, to: number): number {
  let hash = BASIS
  for (let at = from; at < to; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  return (hash ^ (hash >>> 13)) >>> 0
}
