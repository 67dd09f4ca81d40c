/** Headers of other protocols' messages, as MQTT 5 properties. MQTT before 5 has no room for them. */

import { isUtf8 } from 'node:buffer'
import type { Message } from '../../core/message.ts'
import { replyToInMqtt } from '../shared/reply-to.ts'
import { encodeProperties } from './codec/properties.ts'

export type Headers = readonly (readonly [name: string, value: Uint8Array])[]

/** Headers that all protocols understand, of a message of any. */
export type SharedHeaders = (message: Message) => Headers

const NO_BYTES = Buffer.alloc(0)
/** Longest string in MQTT; longer ones are left out. */
const TEXT_BYTES_MAX = 65_535
/** Other protocols can name any time as the end of a message. */
const EXPIRY_SECONDS_MAX = 0xffff_ffff

/** Receivers may take these for a malformed packet, and Mosquitto's clients do. [MQTT 5.0 section 1.5.4] */
const DISALLOWED = /[\p{Control}\p{Noncharacter_Code_Point}]/u

const NOT_IN_TOPIC = new RegExp(`[+#]|${DISALLOWED.source}`, 'gu')

/** All subscribers of a message ask for the same address, one after the other. */
let last: { readonly address: string; readonly topic: string | undefined } | undefined

/** The address as a topic name that no client refuses; undefined: it is too long for one. */
export function foreignTopic(address: string): string | undefined {
  if (last?.address === address) return last.topic
  const name = address.replace(NOT_IN_TOPIC, '\ufffd')
  const fits = name.length * 3 <= TEXT_BYTES_MAX || Buffer.byteLength(name) <= TEXT_BYTES_MAX
  last = { address, topic: fits ? name : undefined }
  return last.topic
}

/** Properties as a client is sent them now. `nowMs`: wall clock. */
export function foreignProperties(
  message: Message,
  { nowMs, shared }: { readonly nowMs: number; readonly shared: SharedHeaders | undefined },
): Buffer {
  const content = propertiesOf(shared?.(message) ?? [], message.protocol)
  if (message.expiresAtMs === 0) return content
  const rest = Math.max(0, Math.ceil((message.expiresAtMs - nowMs) / 1_000))
  const messageExpiryInterval = Math.min(rest, EXPIRY_SECONDS_MAX)
  return Buffer.concat([encodeProperties({ messageExpiryInterval }), content])
}

/** Every header is a user property of its name, but for those that MQTT has a word for. */
export function propertiesOf(headers: Headers, protocol = ''): Buffer {
  if (headers.length === 0) return NO_BYTES
  const userProperties: [string, string][] = []
  let contentType: string | undefined
  let responseTopic: string | undefined
  let correlationData: Buffer | undefined
  for (const [name, bytes] of headers) {
    const text = textOf(bytes)
    if (name === 'correlation-id' && bytes.byteLength <= TEXT_BYTES_MAX) {
      correlationData = Buffer.from(bytes)
    } else if (text === undefined || !isText(name)) continue
    else if (name === 'content-type') contentType = text
    else if (name === 'reply-to' && isTopic(text, protocol)) {
      responseTopic = replyToInMqtt(text, protocol)
    } else userProperties.push([name, text])
  }
  return encodeProperties({
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData }),
    ...(userProperties.length > 0 && { userProperties }),
  })
}

/** Leaves out the headers that MQTT cannot carry. */
export function userPropertiesOf(headers: Headers): [string, string][] {
  return headers.flatMap(([name, bytes]) => {
    const text = textOf(bytes)
    return text === undefined || !isText(name) ? [] : [[name, text]]
  })
}

/** A response topic has no wildcards. [MQTT-3.3.2-14] */
function isTopic(replyTo: string, protocol: string): boolean {
  const topic = replyToInMqtt(replyTo, protocol)
  return replyTo !== '' && topic !== '' && !/[+#]/.test(topic) && isText(topic)
}

/** Bytes that are no text are told in base64; undefined: too long. */
function textOf(bytes: Uint8Array): string | undefined {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const plain = isUtf8(buffer) ? buffer.toString() : undefined
  const text = plain === undefined || DISALLOWED.test(plain) ? buffer.toString('base64') : plain
  return Buffer.byteLength(text) <= TEXT_BYTES_MAX ? text : undefined
}

function isText(name: string): boolean {
  return !DISALLOWED.test(name) && Buffer.byteLength(name) <= TEXT_BYTES_MAX
}
