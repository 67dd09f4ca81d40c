/** Keys and logs of a queue on its shard. Changing them strands stored data. */
import { createHash } from 'node:crypto'
import type { StorageAdapter } from '@robust/storage-adapters'
import type { ShardWriter } from '../core/shard-writer.ts'
import { rangeOf } from '../core/stored.ts'

const DIGITS = 16

export function padded(value: number): string {
  return String(value).padStart(DIGITS, '0')
}

const LASTING = 'queue/'

/** Everything of a queue. `id`: of its creation. */
export function queuePrefix(id: number): string {
  return `${LASTING}${padded(id)}/`
}

/** Keys that one step of `storedQueueIds` reads. They may have whole messages as their values. */
const SCANNED_KEYS = 8

/** The ids of the lasting queues that have any key on the shard. It skips from queue to queue. Rejects with a StorageError. */
export async function storedQueueIds(storage: StorageAdapter, shard: number): Promise<Set<number>> {
  const ids = new Set<number>()
  let { from, to } = rangeOf(LASTING)
  for (;;) {
    const page = await storage.scan({ shard, from, to, limit: SCANNED_KEYS })
    if (page.length === 0) return ids
    for (const { key } of page) {
      const id = Number(key.slice(LASTING.length, LASTING.length + DIGITS))
      ids.add(id)
      from = queuePrefix(id + 1)
    }
  }
}

const TEMPORARY = 'temporary/'

/** The same of a queue with a lifetime. Ids of the two are made by different ones. */
export function temporaryPrefix(id: number): string {
  return `${TEMPORARY}${padded(id)}/`
}

/** Undefined: the log is none of such a queue. */
export function temporaryPrefixOf(log: string): string | undefined {
  return log.startsWith(TEMPORARY) ? log.slice(0, TEMPORARY.length + DIGITS + 1) : undefined
}

/** This key exists as soon as anything of the queue is stored. */
export function stateKey(prefix: string): string {
  return `${prefix}state`
}

export class QueueKeys {
  readonly prefix: string
  readonly state: string
  readonly entries: string
  readonly kept: string
  readonly gone: string
  readonly delayed: string
  readonly deduplication: string
  readonly prepared: string
  readonly redrives: string

  constructor(prefix: string) {
    this.prefix = prefix
    this.state = stateKey(prefix)
    this.entries = `${this.prefix}entry/`
    this.kept = `${this.prefix}kept/`
    this.gone = `${this.prefix}gone/`
    this.delayed = `${this.prefix}delayed/`
    this.deduplication = `${this.prefix}seen/`
    this.prepared = `${this.prefix}prepared/`
    this.redrives = `${this.prefix}redrive/`
  }

  log(level: number): string {
    return `${this.prefix}${level}`
  }

  entry(level: number, offset: number): string {
    return `${this.entries}${level}/${padded(offset)}`
  }

  keptRecord(level: number, offset: number): string {
    return `${this.kept}${level}/${padded(offset)}`
  }

  goneOffset(level: number, offset: number): string {
    return `${this.gone}${level}/${padded(offset)}`
  }
}

/** Reads a key that ends in a level and an offset. */
export function placeOf(key: string, prefix: string): { level: number; offset: number } {
  const [level = '', offset = ''] = key.slice(prefix.length).split('/')
  return { level: Number(level), offset: Number(offset) }
}

/** Stages that everything that a queue has is given up. */
export function dropQueue(writer: ShardWriter, prefix: string): void {
  writer.batch(() => {
    for (const log of writer.logNames()) if (log.startsWith(prefix)) writer.deleteLog(log)
    writer.sweeper.deleteRange(rangeOf(prefix))
  })
}

/** Some of it is left: it is not to be read. */
export function isDropped({ sweeper }: ShardWriter, prefix: string): boolean {
  return sweeper.isDeleted(prefix)
}

/** The list at a key, made when it is first asked for. */
export function listOf<T>(lists: Map<number, T[]>, key: number): T[] {
  let list = lists.get(key)
  if (list === undefined) {
    list = []
    lists.set(key, list)
  }
  return list
}

const TEXT_CHARACTERS_MAX = 1_024

/** A client's text, or its digest if it is long: storage refuses a whole commit for one key or value that is too large. */
export function bounded(text: string): string {
  if (text.length <= TEXT_CHARACTERS_MAX) return text
  return createHash('sha256').update(text).digest('base64')
}
