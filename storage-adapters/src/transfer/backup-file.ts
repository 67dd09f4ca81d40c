/**
 * The file that `robust backup create` writes, the same for every adapter. See framed-file.ts for its frames.
 *
 *     kind        meta                body
 *     1 change    copy, operations    the operations' batches and values; meta has their lengths in their place
 *     2 metadata  -                   a piece of the Placement Center's backup
 *     3 moment    time, shards        -
 *
 * The changes of one copy rebuild one shard. A shard that moves during a backup is copied again by its next owner, so the
 * last frame says which copy of each shard counts.
 */
import { isDeepStrictEqual } from 'node:util'
import { StorageError } from '../errors.ts'
import type { AdoptRequest, Operation, StorageAdapter } from '../storage-adapter.ts'
import { encodeFrame, type FileFormat, framePieces, readFrames } from './framed-file.ts'
import { MARK_FINISHED, MARK_UNFINISHED } from './unfinished.ts'

export interface CopiedShard extends AdoptRequest {
  readonly copy: string
}

export interface BackupContents {
  /** The moment that it shows, in ISO 8601. */
  readonly time: string
  readonly shards: readonly CopiedShard[]
  /** The file that `placement start --restore` reads. */
  readonly metadata: Uint8Array
}

type Described = { readonly kind: string; readonly batch?: number; readonly value?: number }
type Change = { kind: 'change'; meta: { copy: string; operations: Described[] }; body: Uint8Array }
type Frame =
  | Change
  | { kind: 'metadata'; meta: Record<string, never>; body: Uint8Array }
  | { kind: 'moment'; meta: Omit<BackupContents, 'metadata'> }

export const BACKUP_HEAD = 'ROBUST-BACKUP 1\n'

const format: FileFormat<Frame> = {
  magic: BACKUP_HEAD,
  kinds: ['change', 'metadata', 'moment'],
  command: 'robust backup create',
  noun: 'backup',
}

const metadataPieceBytes = 4 * 1024 * 1024
const collectedOperationsMax = 10_000

/** The frame has its own copy of the operations' bytes. */
export function encodeChange(copy: string, changes: readonly Operation[]): Buffer {
  return Buffer.concat(changePieces(copy, changes))
}

/** The same without a copy of the batches. */
export function changePieces(copy: string, changes: readonly Operation[]): readonly Uint8Array[] {
  const body: Uint8Array[] = []
  const lengthOf = (bytes: Uint8Array): number => {
    body.push(bytes)
    return bytes.byteLength
  }
  const operations = changes.map((change) => {
    if ('batch' in change) return { ...change, batch: lengthOf(change.batch), verified: undefined }
    return 'value' in change ? { ...change, value: lengthOf(change.value) } : change
  })
  return framePieces(format, { kind: 'change', meta: { copy, operations } }, joined(body))
}

/** Batches of a pack follow each other in memory. One view of them all is checked and copied in a fraction of the time. */
function joined(views: readonly Uint8Array[]): Uint8Array[] {
  const runs: { buffer: ArrayBufferLike; from: number; to: number }[] = []
  for (const { buffer, byteOffset: from, length } of views) {
    const last = runs.at(-1)
    if (last?.buffer === buffer && last.to === from) last.to += length
    else runs.push({ buffer, from, to: from + length })
  }
  return runs.map(({ buffer, from, to }) => new Uint8Array(buffer, from, to - from))
}

function decodeChange({ meta, body }: Change): Operation[] {
  let end = 0
  const take = (length: number): Uint8Array => {
    end += length
    return body.subarray(end - length, end)
  }
  return meta.operations.map((described) => {
    const { batch, value } = described
    if (batch !== undefined) return { ...described, batch: take(batch) }
    return value === undefined ? described : { ...described, value: take(value) }
  }) as Operation[]
}

export function encodeBackupEnd({ metadata, time, shards }: BackupContents): Buffer {
  const frames: Buffer[] = []
  for (let at = 0; at < metadata.byteLength; at += metadataPieceBytes) {
    const piece = metadata.subarray(at, at + metadataPieceBytes)
    frames.push(encodeFrame(format, { kind: 'metadata', meta: {} }, [piece]))
  }
  frames.push(encodeFrame(format, { kind: 'moment', meta: { time, shards } }, []))
  return Buffer.concat(frames)
}

/** Checks every checksum. Throws INVALID for a file that is no backup, DATA_LOSS for a damaged or truncated one. */
export async function inspectBackup(file: AsyncIterable<Uint8Array>): Promise<BackupContents> {
  const pieces: Uint8Array[] = []
  for await (const frame of readFrames(format, file, 'change')) {
    if (frame.kind === 'metadata') pieces.push(frame.body)
    if (frame.kind === 'moment') return { ...frame.meta, metadata: Buffer.concat(pieces) }
  }
  throw new Error('readFrames ends with the last frame, or throws')
}

/**
 * Fills an empty storage; `shards` come from `inspectBackup`. It commits to all shards together once it has collected
 * `commitBytes`; others who share the disk wait meanwhile. Throws INVALID if the storage is remote or not empty, and
 * DATA_LOSS if the file is not the one that was inspected. After any failure the shards stay marked as unfinished.
 */
export async function restoreBackup(
  file: AsyncIterable<Uint8Array>,
  storage: StorageAdapter,
  {
    shards,
    commitBytes,
  }: { readonly shards: readonly CopiedShard[]; readonly commitBytes: number },
): Promise<void> {
  if (storage.adopt === undefined) {
    const message = 'A restore opens the storage itself: give leveldb:PATH or redis://HOST:PORT'
    throw new StorageError('INVALID', message)
  }
  if ((await storage.shards()).length > 0) {
    const message =
      'The storage holds shards already: restore into an empty one. If an interrupted restore left them, remove its folder (Redis: robust storage purge)'
    throw new StorageError('INVALID', message)
  }
  const owner = 'robust backup restore'
  await Promise.all(shards.map(({ shard, epoch }) => storage.open({ shard, epoch, owner })))
  const targets = new Map(shards.map((shard) => [shard.copy, new RestoredShard(storage, shard)]))
  const commitAll = () => Promise.all(Array.from(targets.values(), (target) => target.commit()))
  await commitAll()
  let [bytes, count] = [0, 0]
  for await (const frame of readFrames(format, file)) {
    if (frame.kind === 'moment' && !isDeepStrictEqual(frame.meta.shards, shards)) {
      throw new StorageError('DATA_LOSS', 'Another backup replaced the file during the restore')
    }
    if (frame.kind !== 'change') continue
    const target = targets.get(frame.meta.copy)
    if (target === undefined) continue
    for (const part of partsOf(frame, commitBytes)) {
      target.collect(part.operations)
      bytes += part.bytes
      count += part.operations.length
      if (bytes < commitBytes && count < collectedOperationsMax) continue
      await commitAll()
      bytes = 0
      count = 0
    }
  }
  await commitAll()
  for (const target of targets.values()) target.collect([MARK_FINISHED])
  await commitAll()
  for (const shard of shards) {
    await storage.adopt(shard)
    await storage.close(shard.shard, shard.epoch)
  }
}

/** A page of a log may go into several commits. Other changes stay together. */
function partsOf(frame: Change, commitBytes: number): { operations: Operation[]; bytes: number }[] {
  const operations = decodeChange(frame)
  const parts: ReturnType<typeof partsOf> = []
  for (const operation of operations) {
    if (operation.kind !== 'append') return [{ operations, bytes: frame.body.byteLength }]
    const { byteLength } = operation.batch
    const last = parts.at(-1)
    if (last === undefined || last.bytes >= commitBytes) {
      parts.push({ operations: [operation], bytes: byteLength })
    } else {
      last.operations.push(operation)
      last.bytes += byteLength
    }
  }
  return parts
}

/** Joins many small changes into few commits, because each commit waits for the disk. */
class RestoredShard {
  readonly #storage: StorageAdapter
  readonly #source: CopiedShard
  readonly #commits: Operation[][] = [[MARK_UNFINISHED]]
  #commitNumber = 0

  constructor(storage: StorageAdapter, source: CopiedShard) {
    this.#storage = storage
    this.#source = source
  }

  collect(operations: Operation[]): void {
    const last = this.#commits.at(-1)
    // The port limits what may share a commit with a replacement.
    if (operations.some(({ kind }) => kind === 'replace')) this.#commits.push(operations, [])
    else if (last === undefined) this.#commits.push(operations)
    else for (const operation of operations) last.push(operation)
  }

  async commit(): Promise<void> {
    const { shard, epoch } = this.#source
    for (const operations of this.#commits.splice(0)) {
      if (operations.length === 0) continue
      this.#commitNumber += 1
      await this.#storage.commit({ shard, epoch, commitNumber: this.#commitNumber, operations })
    }
  }
}
