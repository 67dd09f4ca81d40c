/** Files beside the database, as the adapter writes and reads them. */
import { mkdir, open, rename, stat } from 'node:fs/promises'
import { dirname } from 'node:path'

/** With the folders above it. Node's own way of this never ends where a folder cannot have others, as in /proc. */
export async function makeFolder(path: string): Promise<void> {
  try {
    await mkdir(path)
  } catch (error) {
    if (await isThere(path)) return
    if (!isAbsent(error) || (await isThere(dirname(path)))) throw error
    await makeFolder(dirname(path))
    await makeFolder(path)
  }
}

function isThere(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    () => false,
  )
}

/** By one that is whole, and on the disk before it has the name. Rejects with the system's error. */
export async function replaceFile(path: string, bytes: Buffer): Promise<void> {
  const next = `${path}.new`
  const file = await open(next, 'w')
  try {
    await file.writeFile(bytes)
    await file.sync()
  } finally {
    await file.close()
  }
  await rename(next, path)
  await syncFolder(dirname(path))
}

/** A new name survives a power cut only once its folder is synced. Rejects with the system's error. */
export async function syncFolder(path: string): Promise<void> {
  const directory = await open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}

export function isAbsent(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'ENOENT'
}
