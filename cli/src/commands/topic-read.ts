/** `robust topic read`: the records of all partitions in the order of their times, and those that come. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { admin } from '@robust/proto'
import { askAny } from '../administration-client.ts'
import { addressesOf, type TargetOptions } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { exitCodes } from '../exit-codes.ts'
import { patiently } from '../patience.ts'
import { existingTopic, readTopic } from '../topics-client.ts'
import { warnOfLoss } from './topic-loss.ts'

export interface ReadOptions {
  /** Undefined: all. */
  readonly partition?: number
  /** Offset to begin at, in each partition. */
  readonly from?: number
  readonly max?: number
  /** Goes on until it is interrupted. */
  readonly follow?: boolean
}

interface Wanted {
  readonly name: string
  readonly partition: number
  readonly fromOffset: number
  readonly recordsMax: number
}

interface Found extends admin.ReadTopicReply {
  readonly partition: number
}

const RECORDS_USUAL = 100
/** Records that were there before, when it follows. */
const NEWEST = 10
const FOLLOW_MS = 500
const PARTITIONS_TOGETHER = 16

export async function topicRead(
  context: Context,
  name: string,
  options: TargetOptions & ReadOptions,
): Promise<number> {
  const { output, format } = context
  const { partition, from: fromOffset = 0, max: recordsMax = RECORDS_USUAL } = options
  const addresses = addressesOf(context, options)
  const count = partition === undefined ? (await existingTopic(addresses, name)).partitions : 1
  const wanted = Array.from({ length: count }, (_, at) => ({
    name,
    partition: partition ?? at,
    fromOffset,
    recordsMax,
  }))
  await warnOfLoss(context, addresses, name)
  if (options.follow === true) return follow(context, { addresses, wanted }, options)
  const found = await readAll(addresses, wanted)
  const records = inOrder(found).slice(0, recordsMax)
  if (format === 'json') {
    const partitions = found.map(({ records: _, ...offsets }) => offsets)
    output.json({ partitions, records })
  } else for (const record of records) output.content(lineOf(record))
  return exitCodes.ok
}

/** Shows the newest records, then each as it comes; with `--from` all from there on. */
async function follow(
  context: Context,
  { addresses, wanted }: { addresses: readonly string[]; wanted: readonly Wanted[] },
  { from, max = Number.POSITIVE_INFINITY }: ReadOptions,
): Promise<number> {
  const { output, format, signal } = context
  const read = (some: readonly Wanted[]) => patiently(context, () => readAll(addresses, some))
  const isFromStart = from !== undefined
  const ends = isFromStart ? [] : await read(wanted.map(onlyOffsets))
  const each = Math.ceil(NEWEST / wanted.length)
  let next = wanted.map((one, at) => {
    const { startOffset = 0, endOffset = 0 } = ends?.[at] ?? {}
    const fromOffset = isFromStart ? one.fromOffset : Math.max(startOffset, endOffset - each)
    return { ...one, fromOffset }
  })
  output.progress('waiting for records; Ctrl-C ends')
  for (let left = max; left > 0 && !signal.aborted; ) {
    const found = await read(next)
    if (found === undefined) break
    for (const record of inOrder(found).slice(0, left)) {
      left--
      output.content(format === 'json' ? JSON.stringify(record) : lineOf(record))
    }
    next = next.map((one, at) => ({ ...one, fromOffset: nextOf(one, found[at]) }))
    if (found.some(({ records }) => records.length > 0)) continue
    await sleep(FOLLOW_MS, undefined, { signal }).catch(() => undefined)
  }
  return exitCodes.ok
}

/** A broker answers with the offsets of the partition, whatever it is asked for. */
function onlyOffsets(wanted: Wanted): Wanted {
  return { ...wanted, fromOffset: Number.MAX_SAFE_INTEGER, recordsMax: 1 }
}

function nextOf({ fromOffset }: Wanted, found: Found | undefined): number {
  const last = found?.records.at(-1)
  return last === undefined ? Math.max(fromOffset, found?.startOffset ?? 0) : last.offset + 1
}

async function readAll(
  addresses: readonly string[],
  wanted: readonly Wanted[],
): Promise<readonly Found[]> {
  const found: Found[] = []
  for (let at = 0; at < wanted.length; at += PARTITIONS_TOGETHER) {
    const some = wanted.slice(at, at + PARTITIONS_TOGETHER)
    const read = some.map((one) => askAny(addresses, (address) => readPages(address, one)))
    const replies = await Promise.all(read)
    found.push(...replies.map((reply, of) => ({ ...reply, partition: some[of]?.partition ?? 0 })))
  }
  return found
}

/** A broker ends a page that has become large: there is more until as many came as were asked for. */
async function readPages(
  address: string,
  wanted: Wanted,
): Promise<admin.ReadTopicReply | undefined> {
  const first = await readTopic(address, wanted)
  if (first === undefined) return first
  const records = [...first.records]
  for (let page = first; page.records.length > 0 && records.length < wanted.recordsMax; ) {
    const fromOffset = (page.records.at(-1)?.offset ?? 0) + 1
    if (fromOffset >= page.endOffset) break
    const recordsMax = wanted.recordsMax - records.length
    const next = await readTopic(address, { ...wanted, fromOffset, recordsMax })
    if (next === undefined) break
    records.push(...next.records)
    page = next
  }
  return { ...first, records }
}

function inOrder(found: readonly Found[]) {
  const records = found.flatMap(({ partition, records: some }) =>
    some.map((record) => ({ partition, ...record })),
  )
  // Sorting keeps the order of a partition where times are the same; its times may go back.
  if (found.length > 1) records.sort((one, other) => one.timestampMs - other.timestampMs)
  return records.map(({ partition, offset, timestampMs, address, key, value, headers }) => ({
    partition,
    offset,
    time: new Date(timestampMs).toISOString(),
    address,
    key: key === undefined ? null : Buffer.from(key).toString(),
    value: value === undefined ? null : Buffer.from(value).toString(),
    headers: Object.fromEntries(
      headers.map((header) => [header.name, Buffer.from(header.value).toString()]),
    ),
  }))
}

function lineOf(record: ReturnType<typeof inOrder>[number]): string {
  const { partition, offset, time, address, key, value, headers } = record
  const texts = Object.entries(headers).map(([name, text]) => `${name}=${text}`)
  return [time, `${partition}:${offset}`, address, key ?? '-', value ?? '-', ...texts].join('\t')
}
