/** Keys of a shard that describe its logs. A log's name holds no NUL, so no name reaches into another's keys. */
import { type KeyRange, rangeOf } from '../stored.ts'

const ROOT = 'log\u0000'

function part(log: string, what: string): string {
  return `${ROOT}${log}\u0000${what}\u0000`
}

function padded(offset: number): string {
  return String(offset).padStart(16, '0')
}

export function segmentsPrefix(log: string): string {
  return part(log, 'segment')
}

export function segmentKey(log: string, base: number): string {
  return `${segmentsPrefix(log)}${padded(base)}`
}

/** The key of the filter of the segment's keys. */
export function keyFilterKey(log: string, base: number): string {
  return `${part(log, 'keys')}${padded(base)}`
}

export function abortedPrefix(log: string): string {
  return part(log, 'aborted')
}

/** By the offset of the marker. */
export function abortedKey(log: string, markerOffset: number): string {
  return `${abortedPrefix(log)}${padded(markerOffset)}`
}

export function producersKey(log: string): string {
  return part(log, 'producers')
}

/** Holds the tokens of exactly-once messages up to the last checkpoint. */
export function tokensKey(log: string): string {
  return part(log, 'tokens')
}

/** Holds the tokens of a batch since then. Older brokers look for them in the headers of its records. */
export function batchTokensKey(log: string, base: number): string {
  return `${tokensKey(log)}${padded(base)}`
}

/** Holds the stamps of a stream's messages. Older brokers neither read nor write it. */
export function stampsKey(log: string): string {
  return part(log, 'stamps')
}

/** How far a group that shares the log's records is; gone with the log. */
export function shareKey(log: string, group: string): string {
  return `${part(log, 'share')}${group}`
}

export function groupOfShareKey(key: string): string {
  const mark = '\u0000share\u0000'
  return key.slice(key.indexOf(mark, ROOT.length) + mark.length)
}

/** The key of the offsets at which the epochs of its owners begin. */
export function epochsKey(log: string): string {
  return part(log, 'epochs')
}

/** The key of the log's start offset and of how far it is compacted. */
export function stateKey(log: string): string {
  return part(log, 'state')
}

/** Everything that is kept about the log. */
export function keysOfLog(log: string): KeyRange {
  return rangeOf(`${ROOT}${log}\u0000`)
}
