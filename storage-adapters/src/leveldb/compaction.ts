/**
 * Copies what is still wanted out of segment files of which most is not, so that trimming frees the disk. One
 * file at a time, in pieces that go through the group writer like commits: what was trimmed meanwhile is
 * not brought back. A file that is damaged stays, for those who read from it to be told.
 */
import type { FileHandle } from 'node:fs/promises'
import { StorageError } from '../errors.ts'
import type { Logger } from '../logger.ts'
import type { Engine } from './engine.ts'
import type { GroupWriter } from './group-writer.ts'
import { shardOf } from './keys.ts'
import { unsealBatches } from './packs.ts'
import { type Frame, type Place, readBatchFrames } from './segment-file.ts'
import type { Segments, SparseFile } from './segments.ts'
import type { ShardWriter } from './shard-writer.ts'
import { decodePlace, isPlace } from './stored-values.ts'
import type { WriteGroup } from './write-group.ts'

export interface CompactionParts {
  readonly engine: Engine
  readonly segments: Segments
  readonly logger: Logger | undefined
  readonly writer: GroupWriter
  readonly shardWriter: (shard: number) => Promise<ShardWriter>
}

type Candidate = Frame & { readonly place: Place }

const pieceBytes = 2 * 1024 * 1024
/** A file that loses more than this share of its rest in this time is being consumed, and will soon go without a copy. */
const shrinking = { share: 0.02, ms: 250 } as const

export class Compaction {
  readonly #parts: CompactionParts
  #running: Promise<void> | undefined
  #isStopped = false

  constructor(parts: CompactionParts) {
    this.#parts = parts
  }

  /** Begins when there is something to do and nothing is being done. */
  start(): void {
    if (this.#running !== undefined || this.#isStopped) return
    if (this.#parts.segments.sparse().length === 0) return
    this.#running = this.#run().finally(() => {
      this.#running = undefined
    })
  }

  /** Ends what is being done at the next piece. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  async #run(): Promise<void> {
    const { segments } = this.#parts
    for (let files = segments.sparse(); files.length > 0; files = segments.sparse()) {
      await new Promise((resolve) => setTimeout(resolve, shrinking.ms))
      const still = files.filter(
        ({ segment, wantedBytes }) =>
          segments.wantedBytesOf(segment) >= wantedBytes * (1 - shrinking.share),
      )
      for (const file of still) if (this.#mayWrite) await this.#copyRest(file)
      if (!this.#mayWrite) return
    }
  }

  get #mayWrite(): boolean {
    return !this.#isStopped && !this.#parts.writer.broken
  }

  async #copyRest(sparse: SparseFile): Promise<void> {
    const { segments, logger } = this.#parts
    try {
      await segments.use(sparse.segment, (file) => this.#copyFrom(file, sparse))
    } catch (error) {
      if (!(error instanceof StorageError)) {
        const fields = { errId: 'COMPACTION_FAILED', segment: sparse.segment, err: error }
        logger?.warn(fields, 'a segment file stays as it is')
      }
    }
    // The rest is damaged, or could not be found.
    if (segments.wantedBytesOf(sparse.segment) > 0) segments.giveUp(sparse.segment)
  }

  async #copyFrom(file: FileHandle, { segment, bytes }: SparseFile): Promise<void> {
    let piece: Candidate[] = []
    let size = 0
    try {
      for await (const frame of readBatchFrames(file, { segment, from: 0, to: bytes })) {
        if (this.#isStopped || this.#parts.segments.wantedBytesOf(segment) === 0) return
        if (!(await this.#isWanted(frame))) continue
        unsealBatches(frame.key, frame.value)
        piece.push(frame)
        size += frame.value.length
        if (size < pieceBytes) continue
        await this.#move(piece)
        piece = []
        size = 0
      }
    } finally {
      // Also what is before a write that a crash has cut short, which ends the file.
      if (piece.length > 0) await this.#move(piece)
    }
  }

  /** The bytes go first, since the commits of clients that share the write wait for all of it. */
  async #move(piece: readonly Candidate[]): Promise<void> {
    const { segments, writer } = this.#parts
    const places = await segments.appendAhead(piece).catch((error: unknown) => {
      throw writer.break(error)
    })
    try {
      await writer.submit(0, (group) => this.#rewrite(group, piece, places))
    } finally {
      for (const place of places) segments.forget(place)
    }
  }

  /** Only what the database still has in this place, and no commit of the group changes. */
  async #rewrite(
    group: WriteGroup,
    piece: readonly Candidate[],
    places: readonly Place[],
  ): Promise<void> {
    await group.settled()
    const touched = new Set(group.operations.map(({ key }) => key.toString('latin1')))
    for (const [at, { key, value, place: from }] of piece.entries()) {
      if (touched.has(key.toString('latin1')) || !(await this.#isWanted({ key, place: from })))
        continue
      const place = places[at] as Place
      group.operations.push({ type: 'batch', key, value, from, place })
      const shard = await this.#parts.shardWriter(shardOf(key))
      shard.moved(key)
      group.shards.add(shard)
    }
  }

  async #isWanted({ key, place }: Pick<Candidate, 'key' | 'place'>): Promise<boolean> {
    const stored = await this.#parts.engine.get(key)
    if (stored === undefined || !isPlace(stored)) return false
    const { segment, position } = decodePlace(key, stored)
    return segment === place.segment && position === place.position
  }
}
