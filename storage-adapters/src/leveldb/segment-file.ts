/**
 * Files that hold the journal, and batches as values that LevelDB would write several times: once to its log, once
 * to a table, and again with every merge. A file is written from its begin to its end once and never changed.
 *
 *     frame   key-length:4  value-length:4  key  value
 *
 * What is appended at once is filled up with zeros to the end of a block, so that a key of no bytes says that the next
 * frame begins with the next block. (Files of before had no such end.)
 *
 * The frame of a batch means nothing by itself: what counts is the place that stands behind its key in the database.
 */
import { read } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { readUint32, writeUint32 } from '../big-endian.ts'
import { StorageError } from '../errors.ts'

export interface Place {
  readonly segment: number
  /** Position of the value in the file. */
  readonly position: number
}

export interface Frame {
  readonly key: Buffer
  /** The first bytes of the value, where they are not in one piece with the others. */
  readonly seal?: Buffer
  readonly value: Buffer
}

export const frameHeadBytes = 8
/** A multiple of every disk's block size. */
export const blockBytes = 4096
/** Key length of a journal record; keys of batches are longer. */
const recordKeyBytes = 1

export function segmentName(segment: number): string {
  return `${String(segment).padStart(10, '0')}.seg`
}

/** Undefined: it is no segment file. */
export function segmentNumber(name: string): number | undefined {
  const [, digits] = /^(\d{10,})\.seg$/.exec(name) ?? []
  return digits === undefined ? undefined : Number(digits)
}

export function valueBytes({ seal, value }: Pick<Frame, 'seal' | 'value'>): number {
  return (seal?.length ?? 0) + value.length
}

export function frameBytes(frame: Frame): number {
  return frameHeadBytes + frame.key.length + valueBytes(frame)
}

/** Pieces of the frame as the file has them, one after the other. */
export function framePieces(frame: Frame): Buffer[] {
  const { key, seal, value } = frame
  const head = Buffer.allocUnsafe(frameHeadBytes)
  writeUint32(head, 0, key.length)
  writeUint32(head, 4, valueBytes(frame))
  return seal === undefined ? [head, key, value] : [head, key, seal, value]
}

/** Place of the value of a frame that begins at the position. */
export function placeOf({ key }: Frame, segment: number, position: number): Place {
  return { segment, position: position + frameHeadBytes + key.length }
}

export function startOfBlock(position: number): number {
  return position - (position % blockBytes)
}

/**
 * Position at which an append has to end: before it there is room for the head of an empty frame, or no room at all.
 */
export function endOfBlock(position: number): number {
  if (position % blockBytes === 0) return position
  return startOfBlock(position + frameHeadBytes - 1) + blockBytes
}

/** Exactly so many bytes. Rejects with DATA_LOSS when the file ends before. */
export async function readExactly(
  file: FileHandle,
  position: number,
  bytes: number,
): Promise<Buffer> {
  const into = Buffer.allocUnsafeSlow(bytes)
  await fill(file, into, [{ position, bytes, at: 0 }])
  return into
}

/** A part of a file, and where in the reader's memory it is to be. */
export interface Part {
  readonly position: number
  readonly bytes: number
  readonly at: number
}

/**
 * Reads of one call that are on their way at once. The threads which do them also write the journal: that would have to
 * wait for all who came before.
 */
const readsMax = 16

/** The same of one part or many, side by side: a promise for each would cost as much as to read it. */
export function fill(file: FileHandle, into: Buffer, parts: readonly Part[]): Promise<void> {
  return new Promise((resolve, reject) => {
    let next = 0
    let reading = 0
    let failure: Error | undefined
    // When all have ended, so that nobody closes the file under the others.
    const goOn = (error?: Error): void => {
      failure ??= error
      const part = failure === undefined ? parts[next] : undefined
      if (part !== undefined) {
        next += 1
        readFrom(part)
        return
      }
      reading -= 1
      if (reading > 0) return
      if (failure === undefined) resolve()
      else reject(failure)
    }
    // The handle's own `read` costs twice as much.
    const readFrom = ({ position, bytes, at }: Part): void => {
      read(file.fd, into, at, bytes, position, (error, done) => {
        if (error) goOn(error)
        else if (done === bytes) goOn()
        else if (done === 0) goOn(new StorageError('DATA_LOSS', 'A segment file ends too early'))
        else readFrom({ position: position + done, bytes: bytes - done, at: at + done })
      })
    }
    reading = Math.min(readsMax, parts.length)
    next = reading
    for (const part of parts.slice(0, reading)) readFrom(part)
  })
}

interface FrameHead {
  readonly keyAt: number
  readonly keyBytes: number
  readonly valueAt: number
  readonly valueBytes: number
}

/** Undefined when what begins there does not end within `end`. */
export async function readFrameHead(
  file: FileHandle,
  at: number,
  end: number,
): Promise<FrameHead | undefined> {
  if (at + frameHeadBytes > end) return undefined
  return frameHeadIn(await readExactly(file, at, frameHeadBytes), at, end)
}

function frameHeadIn(head: Buffer, at: number, end: number): FrameHead | undefined {
  const keyAt = at + frameHeadBytes
  if (head.length < frameHeadBytes || keyAt > end) return undefined
  const [keyBytes, valueBytes] = [readUint32(head, 0), readUint32(head, 4)]
  const valueAt = keyAt + keyBytes
  return valueAt + valueBytes > end ? undefined : { keyAt, keyBytes, valueAt, valueBytes }
}

/** Small commits take a block each, and a read for each of their heads would keep the journal's threads busy. */
const headsBytes = 64 * 1024

/** All batches with their places. Throws DATA_LOSS where frames do not go on. */
export async function* readBatchFrames(
  file: FileHandle,
  { segment, from, to }: { segment: number; from: number; to: number },
): AsyncGenerator<Frame & { readonly place: Place }> {
  const heads = Buffer.allocUnsafeSlow(Math.min(headsBytes, Math.max(0, to - from)))
  let [headsFrom, headsTo] = [from, from]
  for (let at = from; at < to; ) {
    if (at + frameHeadBytes > headsTo) {
      headsFrom = at
      headsTo = at + (await file.read(heads, 0, heads.length, at)).bytesRead
    }
    const head = frameHeadIn(heads.subarray(at - headsFrom, headsTo - headsFrom), at, to)
    if (head === undefined) {
      throw new StorageError('DATA_LOSS', `Segment ${segment} is damaged at ${at}`)
    }
    const { keyAt, keyBytes, valueAt, valueBytes } = head
    if (keyBytes === 0) {
      at = startOfBlock(at) + blockBytes
      continue
    }
    at = valueAt + valueBytes
    if (keyBytes === recordKeyBytes) continue
    const body = await readExactly(file, keyAt, keyBytes + valueBytes)
    const place = { segment, position: valueAt }
    yield { key: body.subarray(0, keyBytes), value: body.subarray(keyBytes), place }
  }
}
