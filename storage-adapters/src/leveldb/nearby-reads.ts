/**
 * Reads logs for a process on the machine of their storage node. The node only says where the batches are, and the process
 * takes them from the segment files. So the node neither reads nor encrypts the bytes of a backup. The node does not know of this
 * reader and may write over a file that it has given up: the checksums, which cover the keys, show that.
 */
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { StorageError } from '../errors.ts'
import { nextOffset } from '../record-batch/record-batch.ts'
import type { Located, ReadRequest, ReadResult, StorageAdapter } from '../storage-adapter.ts'
import { loadBatches } from './batch-store.ts'
import { describeBatchKey } from './keys.ts'
import { OpenFiles } from './open-files.ts'
import { unsealBatches } from './packs.ts'
import { segmentName } from './segment-file.ts'
import { segmentsName } from './segments.ts'

/** A file that is deleted takes its room on the disk for as long as it is open here. */
const openFilesMax = 4
/** Each question costs the node a look into its database, so it is asked about several reads at once. */
const aheadBytes = 16 * 1024 * 1024

/**
 * Tells a database from another one under the same path on another machine, even from a copy of it: LevelDB makes this file
 * anew whenever it opens one.
 */
export async function markOf(path: string): Promise<string> {
  const { ino, ctimeNs } = await stat(join(path, 'CURRENT'), { bigint: true })
  return `${ino} ${ctimeNs}`
}

export class NearbyReads {
  /** False: the files are elsewhere or may not be read, or the storage has none. */
  isAble = true
  readonly #storage: StorageAdapter
  #files: { readonly mark: string; readonly segments: OpenFiles } | undefined
  /** The rest of the node's last answer, for a read that goes on where the last one has ended. */
  #ahead: { readonly place: string; readonly located: Located } | undefined

  constructor(storage: StorageAdapter) {
    this.#storage = storage
  }

  /**
   * Batches as the storage's `read` gives them, with their checksums checked, but maybe a pack more than `bytesMax`. Undefined:
   * ask the storage, which also knows whether a file has gone rightly or is damaged. Rejects as `read` does.
   * Reads that follow each other show the log as it was at an earlier one of them, until `forget`.
   */
  async read(request: ReadRequest): Promise<ReadResult | undefined> {
    const located = this.isAble ? await this.#locate(request) : undefined
    const segments = located && (await this.#open(located))
    if (located === undefined || segments === undefined) {
      this.isAble = false
      return undefined
    }
    const { startOffset, endOffset } = located
    const entries = firstOf(located, request.bytesMax)
    try {
      const loaded = await loadBatches({ segments }, entries)
      const all = entries.flatMap(([key], at) => unsealBatches(key, loaded[at] as Buffer))
      const fromOffset = Math.max(request.fromOffset, startOffset)
      const batches = all.filter((batch) => nextOffset(batch) > fromOffset)
      const [last, rest] = [batches.at(-1), located.entries.slice(entries.length)]
      if (last !== undefined && rest.length > 0) {
        const place = placeOf({ ...request, fromOffset: nextOffset(last) })
        this.#ahead = { place, located: { ...located, entries: rest } }
      }
      return { batches, startOffset, endOffset }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EACCES') this.isAble = false
      return undefined
    }
  }

  /** The next read asks the node. */
  forget(): void {
    this.#ahead = undefined
  }

  stop(): void {
    this.#files?.segments.leaveAll()
  }

  async #locate(request: ReadRequest): Promise<Located | undefined> {
    const ahead = this.#ahead
    this.forget()
    if (ahead?.place === placeOf(request)) return ahead.located
    try {
      const bytesMax = Math.max(request.bytesMax, aheadBytes)
      return await this.#storage.locate?.({ ...request, bytesMax })
    } catch (error) {
      // A node with another adapter says so, and so does one of the version before.
      if (error instanceof StorageError && error.code === 'INVALID') return undefined
      throw error
    }
  }

  async #open({ path, mark }: Located): Promise<OpenFiles | undefined> {
    if (this.#files?.mark === mark) return this.#files.segments
    this.stop()
    if ((await markOf(path).catch(() => undefined)) !== mark) return undefined
    const pathOf = (segment: number) => join(path, segmentsName, segmentName(segment))
    this.#files = { mark, segments: new OpenFiles(openFilesMax, pathOf) }
    return this.#files.segments
  }
}

function placeOf({ shard, log, fromOffset }: ReadRequest): string {
  return `${shard} ${fromOffset} ${log}`
}

/** Entries up to the one with which their batches have so many bytes. */
function firstOf({ entries }: Located, bytesMax: number): (readonly [Buffer, Buffer])[] {
  const first: (readonly [Buffer, Buffer])[] = []
  let bytes = 0
  for (const entry of entries) {
    const key = Buffer.from(entry.key)
    first.push([key, Buffer.from(entry.stored)])
    bytes += describeBatchKey(key).bytes
    if (bytes >= bytesMax) break
  }
  return first
}
