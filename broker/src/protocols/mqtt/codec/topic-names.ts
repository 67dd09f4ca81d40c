// Checks and decodes the topic names of PUBLISH packets. Names repeat, so recent ones are cached: a new string costs a call into
// the runtime, and its hash is computed again when the route is looked up.

import { PLAIN_TOPIC_BYTE, requireTopicName, type SliceDecoder, scanText } from './text.ts'

const SLOTS = 4096
const CACHED_BYTES_MAX = 256

/** Valid ASCII names by their hash. A collision only replaces a name. */
const recent = new Array<string>(SLOTS).fill('')
let last = ''

/** The topic name in bytes[start, end). Throws MqttError when it is none. [MQTT-3.3.2-1] [MQTT-3.3.2-2] */
export function topicNameAt(bytes: Buffer, start: number, end: number): string {
  const length = end - start
  if (last.length === length && standsAt(last, bytes, start)) return last
  const decoder = bytes as unknown as SliceDecoder
  let hash = 0
  for (let index = start; index < end; index++) {
    const byte = bytes[index] as number
    if (PLAIN_TOPIC_BYTE[byte] === 0) {
      requireTopicName(scanText(bytes, index, end), '[MQTT-3.3.2-2]')
      return decoder.utf8Slice(start, end)
    }
    hash = (Math.imul(hash, 31) + byte) | 0
  }
  if (length > CACHED_BYTES_MAX) return decoder.latin1Slice(start, end)
  const slot = hash & (SLOTS - 1)
  last = recent[slot] as string
  if (last.length !== length || !standsAt(last, bytes, start)) {
    last = decoder.latin1Slice(start, end)
    recent[slot] = last
  }
  return last
}

/** Compares from the end, where names differ most often. */
function standsAt(name: string, bytes: Buffer, start: number): boolean {
  for (let index = name.length - 1; index >= 0; index--) {
    if (name.charCodeAt(index) !== bytes[start + index]) return false
  }
  return true
}
