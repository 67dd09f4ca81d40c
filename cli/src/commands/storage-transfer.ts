/** `robust storage export`, `import` and `purge`: a cluster's data from one kind of storage to another. */
import { createReadStream } from 'node:fs'
import { open } from 'node:fs/promises'
import {
  decodeFrames,
  encodeFrames,
  exportFrames,
  importFrames,
  nothingTransferred,
  parseRedisUrl,
  purgeRedis,
  type StorageAdapter,
  StorageError,
  type Transferred,
  whyUnfinished,
  withoutPasswords,
} from '@robust/storage-adapters'
import type { Context } from '../context.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { cannotWrite, whyNotReplaced, writeWhole } from '../replaced-file.ts'
import { checkShards } from './storage-inspect.ts'
import { asStorageFailure, withStorage } from './storage-open.ts'

export interface ExportFlags {
  readonly acceptDataLoss?: boolean
}

export interface ImportFlags {
  readonly forNewCluster?: boolean
}

/** The file is there, whole and on the disk, or not at all. */
export async function storageExport(
  context: Context,
  {
    url,
    file,
    acceptDataLoss = false,
  }: ExportFlags & { readonly url: string; readonly file: string },
): Promise<number> {
  const refusal = await whyNotReplaced(file)
  if (refusal !== undefined) throw cannotWrite(file, refusal)
  return withStorage(context, { url, forReading: true }, async (adapter) => {
    if (!acceptDataLoss) await refuseDamaged(context, adapter)
    const sum = nothingTransferred()
    await writeWhole(file, async (append) => {
      for await (const bytes of encodeFrames(exportFrames(adapter, sum))) await append(bytes)
    })
    say(context, { file, url, sum, done: 'exported' })
    return exitCodes.ok
  })
}

/** A reader of the rest would not notice the loss. */
async function refuseDamaged(context: Context, adapter: StorageAdapter): Promise<void> {
  if (adapter.check === undefined) {
    context.output.warn(
      'damage is not looked for through a storage node: stop it, and verify its own storage',
    )
    for (const shard of await adapter.shards()) {
      const why = await whyUnfinished(adapter, shard)
      if (why !== undefined) throw new StorageError('DATA_LOSS', `Shard ${shard}: ${why}`)
    }
    return
  }
  const checked = await checkShards(context, adapter)
  const damaged = checked.filter(({ problems }) => problems.length > 0)
  if (damaged.length === 0) return
  throw new CliError('DATA_LOSS', {
    message: `nothing is exported: damaged shards (${damaged.map(({ shard }) => shard).join(', ')})`,
    cause: damaged[0]?.problems[0] ?? '',
    hint: 'robust storage verify names all of it; --accept-data-loss exports what is left',
    exit: exitCodes.badData,
  })
}

export async function storageImport(
  context: Context,
  asked: ImportFlags & { readonly file: string; readonly url: string },
): Promise<number> {
  const { file, url, forNewCluster = false } = asked
  const handle = await open(file, 'r').catch((error: Error) => {
    throw cannotRead(file, error.message)
  })
  const isFile = (await handle.stat()).isFile()
  await handle.close()
  if (!isFile) throw cannotRead(file, 'it is no file')
  await lookThrough(file)
  return withStorage(context, { url, forReading: false }, async (adapter) => {
    const sum = nothingTransferred()
    await importFrames(framesOf(file), adapter, { forNewCluster, sum })
    say(context, { file, url, sum, done: 'imported' })
    return exitCodes.ok
  })
}

function framesOf(file: string) {
  return decodeFrames(createReadStream(file, { highWaterMark: 1024 * 1024 }))
}

/** A file that is damaged leaves no half of it in the storage. */
async function lookThrough(file: string): Promise<void> {
  try {
    const frames = framesOf(file)
    while (!(await frames.next()).done);
  } catch (error) {
    throw asStorageFailure(error)
  }
}

export async function storageTakeOver(
  context: Context,
  url: string,
  { cluster }: { readonly cluster?: string },
): Promise<number> {
  // Only a reader fails on a misspelt path: a writer would make a new storage there.
  await withStorage(context, { url, forReading: true }, async () => exitCodes.ok)
  return withStorage(context, { url, forReading: false }, async (adapter) => {
    if (adapter.takeOver === undefined) {
      throw usageError(
        'take-over opens the storage itself: stop its node, and give leveldb:PATH or redis://...',
      )
    }
    const former = await adapter.takeOver(cluster)
    if (context.format === 'json') {
      context.output.json({ url: withoutPasswords(url), former, cluster })
      return exitCodes.ok
    }
    const was = former === undefined ? 'was no cluster’s' : `belonged to cluster ${former}`
    const next = cluster ?? 'the next other cluster that opens it'
    context.output.print(`${withoutPasswords(url)} ${was}; ${next} has it now`)
    return exitCodes.ok
  })
}

export async function storagePurge(context: Context, url: string): Promise<number> {
  if (!/^rediss?(\+|:)/.test(url)) {
    throw usageError('purge is for Redis: the folder of leveldb:PATH is removed as a folder')
  }
  try {
    const target = parseRedisUrl(url)
    const logger = { info: () => undefined, warn: () => undefined, error: () => undefined }
    const { signal } = context
    const keys = await purgeRedis(target, { logger, connectMs: 10_000, signal })
    if (context.format === 'json') context.output.json({ prefix: target.prefix, keys })
    else context.output.print(`${keys} keys under ${target.prefix} are removed`)
    return exitCodes.ok
  } catch (error) {
    throw asStorageFailure(error)
  }
}

function say(
  { output, format }: Context,
  result: { file: string; url: string; sum: Transferred; done: string },
): void {
  const { file, url, sum, done } = result
  if (format === 'json') {
    output.json({ file, url: withoutPasswords(url), ...sum })
    return
  }
  const { shards, logs, batches, keys, bytes } = sum
  const what = `${shards} shards, ${logs} logs, ${batches} batches, ${keys} keys, ${bytes} bytes`
  output.print(`${done}: ${what} (${file})`)
}

function cannotRead(file: string, reason: string): CliError {
  return usageError(`${file} cannot be read: ${reason}`)
}
