/** Records of a lane that will be wanted soon: those just appended, and those read together with others. */
import { type NewRecord, PagedMap } from '@robust/storage-adapters'
import { recordBytes } from '../core/queues/headers.ts'

export class RecordCache {
  readonly #bytesMax: number
  readonly #records = new PagedMap<NewRecord>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get isFull(): boolean {
    return this.#bytes >= this.#bytesMax
  }

  get(offset: number): NewRecord | undefined {
    return this.#records.get(offset)
  }

  /** False: there is no room. What is there already is wanted earlier than what comes. */
  add(offset: number, record: NewRecord): boolean {
    if (this.isFull) return false
    if (!this.#records.has(offset)) this.#put(offset, record)
    return true
  }

  #put(offset: number, record: NewRecord): void {
    this.#records.set(offset, record)
    this.#bytes += recordBytes(record)
  }

  delete(offset: number): void {
    const record = this.#records.get(offset)
    if (record === undefined) return
    this.#records.delete(offset)
    this.#bytes -= recordBytes(record)
  }

  /** Forgets the records before `from`, and those from `end` on. */
  keepOnly(from: number, end: number): void {
    const kept = Array.from({ length: end - from }, (_, at) => this.get(from + at))
    this.clear()
    for (const [at, record] of kept.entries())
      if (record !== undefined) this.#put(from + at, record)
  }

  clear(): void {
    this.#records.clear()
    this.#bytes = 0
  }
}
