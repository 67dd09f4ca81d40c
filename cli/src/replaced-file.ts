/** Replaces a file by a command's output. The name must not be a device or a folder of this machine. */
import { randomUUID } from 'node:crypto'
import { open, rename, rm, stat } from 'node:fs/promises'
import { CliError } from './errors.ts'
import { exitCodes } from './exit-codes.ts'

/** Undefined: there is nothing under the name, or a file. */
export async function whyNotReplaced(path: string): Promise<Error | undefined> {
  const known = await stat(path).catch(() => undefined)
  return known?.isFile() === false ? new Error('it is there, and no file') : undefined
}

/** One large sync at the end would stall a storage node that shares the disk. */
const UNSYNCED_BYTES_MAX = 1024 * 1024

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
  let unsynced = 0
  try {
    const result = await fill(async (bytes) => {
      await file.writeFile(bytes).catch(fail)
      unsynced += bytes.byteLength
      if (unsynced < UNSYNCED_BYTES_MAX) return
      unsynced = 0
      await file.datasync().catch(fail)
    })
    await file.sync().catch(fail)
    await rename(unfinished, path).catch(fail)
    return result
  } finally {
    await file.close()
    await rm(unfinished, { force: true })
  }
}

export function cannotWrite(path: string, error: unknown): CliError {
  return new CliError('CANNOT_WRITE', {
    message: `${path} cannot be written`,
    cause: error instanceof Error ? error.message : String(error),
    exit: exitCodes.cannotCreate,
  })
}
