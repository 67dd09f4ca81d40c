/**
 * The plan of a client's transaction over queues, stored as one thing: messages for queues and for everybody who
 * wants their addresses, and the settlements of messages that the client got. functions/commits.ts carries it out.
 */
import { decodeRecordBatch, encodeRecordBatch, type NewRecord } from '@robust/storage-adapters'
import type { Routing } from '../exchanges/exchanges.ts'
import { decodeJson, encodeJson } from '../stored.ts'
import { HEADER, recordBytes, textHeader } from './headers.ts'
import type { Settlement } from './queue-requests.ts'
import type { Stamped } from './stamps.ts'

export interface Send {
  readonly queue: string
  readonly records: readonly NewRecord[]
  /** The queue is asked for room, and so the plan is stored before it is decided. Older plans do not say. */
  readonly isLimited?: boolean
}

export interface CommitPlan {
  /** Metadata up to this version names the queues: who knows less waits for it. Older plans have none. */
  readonly knownAt?: number
  /** The plan is at this queue's shard, and happens only if the messages that it settles are still the client's. */
  readonly decidedBy?: string | undefined
  /** Queues by their keys, each once, with its messages in order. */
  readonly sends: readonly Send[]
  readonly settlements: readonly {
    readonly queue: string
    readonly settlements: readonly Settlement[]
  }[]
  /** For others than queues; the queues in it are streams. Older plans have none. */
  readonly published: readonly {
    readonly record: NewRecord
    readonly routing: Omit<Routing, 'queues'> & Partial<Routing> & Stamped
  }[]
}

type Encoded<T> = { readonly [K in keyof T]: K extends 'record' ? string : T[K] }

interface StoredPlan {
  readonly knownAt?: number
  readonly decidedBy?: string | undefined
  /** Without records: the same as the send before has. */
  readonly sends: readonly (Omit<Send, 'records'> & { readonly records?: string })[]
  readonly settlements: CommitPlan['settlements']
  readonly published: readonly Encoded<CommitPlan['published'][number]>[]
}

/** In base64 this is 48 MiB, which fits into one commit of every storage. */
const PLAN_BYTES_MAX = 36 * 1024 * 1024
/** The most that a message or a settlement costs beside its own bytes. */
const OVERHEAD_BYTES = 200
const ID_OVERHEAD_BYTES = 100
const IDS = [HEADER.messageId, HEADER.deduplicationId, HEADER.group]

/** Whether the plan can be stored. Queues that get the same messages, as those of a fanout exchange do, count once. */
export function fits(plan: CommitPlan): boolean {
  const distinct = plan.sends.filter((send, at) => !isRepeated(send, plan.sends[at - 1]))
  return bytesOf({ ...plan, sends: distinct }) <= PLAN_BYTES_MAX
}

/** A queue that deduplicates stores the ids of the messages once more, in the same commit. */
export function fitsWithIds({ records }: Send): boolean {
  let bytes = 0
  for (const record of records) {
    const ids = JSON.stringify(IDS.map((name) => textHeader(record, name)))
    bytes += OVERHEAD_BYTES + recordBytes(record) + ID_OVERHEAD_BYTES + Buffer.byteLength(ids)
  }
  return bytes <= (PLAN_BYTES_MAX / 3) * 4
}

function isRepeated({ records }: Send, before: Send | undefined): boolean {
  return (
    before?.records.length === records.length &&
    records.every((record, at) => record === before.records[at])
  )
}

function bytesOf({ sends, settlements, published }: CommitPlan): number {
  let bytes = 0
  for (const { records } of sends) {
    for (const record of records) bytes += OVERHEAD_BYTES + recordBytes(record)
  }
  for (const { record, routing } of published) {
    bytes += OVERHEAD_BYTES + recordBytes(record) + JSON.stringify(routing).length
  }
  for (const { queue, settlements: some } of settlements) {
    for (const { action } of some) {
      bytes +=
        OVERHEAD_BYTES + queue.length + ('headers' in action ? JSON.stringify(action).length : 0)
    }
  }
  return bytes
}

export function encodePlan(plan: CommitPlan): Uint8Array {
  const { sends, settlements, published, knownAt = 0, decidedBy } = plan
  // Brokers of the version before need the records of every send, so they are left out only when there is no other way.
  const isLarge = bytesOf(plan) > PLAN_BYTES_MAX
  const stored: StoredPlan = {
    knownAt,
    decidedBy,
    sends: sends.map((send, at) => {
      const { records, ...rest } = send
      return isLarge && isRepeated(send, sends[at - 1])
        ? rest
        : { records: textOf(records), ...rest }
    }),
    settlements,
    published: published.map(({ record, routing }) => ({ record: textOf([record]), routing })),
  }
  return encodeJson(stored)
}

export function decodePlan(bytes: Uint8Array): CommitPlan {
  const { sends, settlements, published, knownAt = 0, decidedBy } = decodeJson<StoredPlan>(bytes)
  let records: readonly NewRecord[] = []
  return {
    knownAt,
    decidedBy,
    sends: sends.map((send) => {
      if (send.records !== undefined) records = recordsOf(send.records)
      return { ...send, records }
    }),
    settlements,
    published: published.map(({ record, routing }) => ({
      record: recordsOf(record)[0] as NewRecord,
      routing,
    })),
  }
}

function textOf(records: readonly NewRecord[]): string {
  const batch = encodeRecordBatch([...records], { baseOffset: 0, leaderEpoch: 0 })
  return Buffer.from(batch).toString('base64')
}

function recordsOf(text: string): NewRecord[] {
  return decodeRecordBatch(Buffer.from(text, 'base64'))
}
