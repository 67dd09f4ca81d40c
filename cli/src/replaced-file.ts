/** Replaces a file by a command's output. The name must not be a device or a folder of this machine. */
import { randomUUID } from 'node:crypto'
import { constants, fdatasyncSync, writeSync } from 'node:fs'
import { type FileHandle, open, readdir, rename, rm, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { createStaging, syncFolder } from '@robust/storage-adapters'
import { CliError } from './errors.ts'
import { exitCodes } from './exit-codes.ts'

/** Undefined: there is nothing under the name, or a file. */
export async function whyNotReplaced(path: string): Promise<Error | undefined> {
  const known = await stat(path).catch(() => undefined)
  return known?.isFile() === false ? new Error('it is there, and no file') : undefined
}

/** The partial files of commands that write `path` now, or were killed while they did. */
export async function unfinishedFiles(path: string): Promise<string[]> {
  const names = await readdir(dirname(path)).catch(() => [])
  return names
    .filter((name) => name.startsWith(`${basename(path)}.`) && name.endsWith('.unfinished'))
    .map((name) => join(dirname(path), name))
}

/** One large sync at the end would stall a storage node that shares the disk. */
const UNSYNCED_BYTES_MAX = 1024 * 1024
/** A commit of that node waits for the piece that the disk has. */
const PIECE_BYTES = 256 * 1024

/** Afterwards the file is there, whole and synced, or as it was before. Throws CANNOT_WRITE, and what `fill` throws. */
export async function writeWhole<T>(
  path: string,
  fill: (append: (bytes: Uint8Array) => Promise<void>) => Promise<T>,
): Promise<T> {
  const fail = (error: unknown): never => {
    throw cannotWrite(path, error)
  }
  const refusal = await whyNotReplaced(path)
  if (refusal !== undefined) fail(refusal)
  const unfinished = `${path}.${randomUUID()}.unfinished`
  const file = await open(unfinished, 'wx').catch(fail)
  const flags = constants.O_WRONLY | (constants.O_DIRECT ?? 0)
  const direct = await open(unfinished, flags).catch(() => undefined)
  try {
    const pieces = new Pieces(file, direct)
    const result = await fill(async (bytes) => {
      try {
        pieces.append(bytes)
      } catch (error) {
        fail(error)
      }
    })
    await pieces.end().catch(fail)
    await rename(unfinished, path).catch(fail)
    // Some network file systems cannot sync a folder, and a drop box cannot be opened.
    await syncFolder(dirname(path)).catch((error) => error.code === 'EIO' && fail(error))
    return result
  } finally {
    await direct?.close()
    await file.close()
    await rm(unfinished, { force: true })
  }
}

/**
 * Writes past the page cache where the file system lets it, so that a backup pushes out nothing that the cluster reads. Writes
 * block: each way through the thread pool would wake two threads, on cores that the cluster needs.
 */
class Pieces {
  readonly #file: FileHandle
  readonly #direct: FileHandle | undefined
  readonly #piece = createStaging().subarray(0, PIECE_BYTES)
  #filled = 0
  #position = 0

  constructor(file: FileHandle, direct: FileHandle | undefined) {
    this.#file = file
    this.#direct = direct
  }

  append(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      const part = bytes.subarray(at, at + PIECE_BYTES - this.#filled)
      this.#piece.set(part, this.#filled)
      this.#filled += part.length
      at += part.length
      if (this.#filled < PIECE_BYTES) return
      this.#write(this.#direct)
      if (this.#position % UNSYNCED_BYTES_MAX === 0) fdatasyncSync(this.#file.fd)
    }
  }

  async end(): Promise<void> {
    this.#write(undefined)
    await this.#file.sync()
  }

  /** A usual write takes what a direct one has left, and reports what is wrong. */
  #write(direct: FileHandle | undefined): void {
    const [piece, end, position] = [this.#piece, this.#filled, this.#position]
    let at = 0
    try {
      if (direct !== undefined) at = writeSync(direct.fd, piece, 0, end, position)
    } catch {
      // The file system may take no direct writes.
    }
    while (at < end) at += writeSync(this.#file.fd, piece, at, end - at, position + at)
    this.#position += end
    this.#filled = 0
  }
}

export function cannotWrite(path: string, error: unknown): CliError {
  return new CliError('CANNOT_WRITE', {
    message: `${path} cannot be written`,
    cause: error instanceof Error ? error.message : String(error),
    exit: exitCodes.cannotCreate,
  })
}
