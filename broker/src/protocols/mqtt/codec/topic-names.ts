// Checks and decodes the topic names of PUBLISH packets. Names repeat, so recent ones are cached: a new string costs a call into
// the runtime, and its hash is computed again when the route is looked up.

import { PLAIN_TOPIC_BYTE, requireTopicName, type SliceDecoder, scanText } from './text.ts'

const SLOTS = 4096
const CACHED_BYTES_MAX = 256

/** Clients must refuse wildcards in a topic name, and may refuse the others, as Mosquitto's do. [MQTT 5.0 section 1.5.4] */
const REFUSED = /[+#\p{Control}\p{Noncharacter_Code_Point}]/gu
const NAME_BYTES_MAX = 65_535
/** 1 for the bytes of a name that every client takes without a second look. */
const HARMLESS_BYTE = PLAIN_TOPIC_BYTE.slice().fill(0, 0, 0x20).fill(0, 0x7f)

/** Harmless ASCII names by their hash. A collision only replaces a name. */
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
    if (HARMLESS_BYTE[byte] === 0) {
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

/** The address as a topic name that no client refuses; undefined: it is too long for one. */
export function sendableName(address: string): string | undefined {
  // Nearly every message that is published here has the name that was read last.
  if (address === last) return address
  const name = isHarmless(address) ? address : address.replace(REFUSED, '\ufffd')
  const fits = name.length * 3 <= NAME_BYTES_MAX || Buffer.byteLength(name) <= NAME_BYTES_MAX
  return fits ? name : undefined
}

function isHarmless(address: string): boolean {
  for (let index = 0; index < address.length; index++) {
    if (HARMLESS_BYTE[address.charCodeAt(index)] !== 1) return false
  }
  return true
}

/** Compares from the end, where names differ most often. */
function standsAt(name: string, bytes: Buffer, start: number): boolean {
  for (let index = name.length - 1; index >= 0; index--) {
    if (name.charCodeAt(index) !== bytes[start + index]) return false
  }
  return true
}
