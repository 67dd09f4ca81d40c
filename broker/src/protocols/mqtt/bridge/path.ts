/**
 * Which clusters a message has left by a bridge, and which it has entered by one, in two user properties: so that it comes
 * to none a second time, whatever the bridges are. A side that speaks MQTT 3.1.1 loses them; there the bridges' own
 * protection counts.
 */
import type { Message } from '../../../core/message.ts'
import { decodePublishProperties, encodeProperties } from '../codec/properties.ts'
import { propertiesOf, type SharedHeaders } from '../foreign-properties.ts'
import { asBuffer, fitsText, PROTOCOL } from '../mapping.ts'
import type { Properties } from '../packets.ts'

const PATH = 'bridge-path'
/** Bridges that only fetch can form a circle too, and no message leaves by them. */
const ENTERED = 'bridge-entered'
const SEPARATOR = ','
/** Longer ones are a loop that something on the way does not see. */
const CLUSTERS_MAX = 8

/** Whether a message with these properties has been in the cluster, or everywhere. */
export function hasLooped(encoded: Uint8Array, cluster: string): boolean {
  if (encoded.byteLength === 0) return false
  const properties = decode(encoded)
  return (
    split(properties, PATH).includes(cluster) || longer(properties, ENTERED, cluster) === undefined
  )
}

/** For a message of the other side that has not looped. */
export function entering(message: Message, cluster: string): Message {
  const properties = decode(message.properties)
  return withProperties(message, longer(properties, ENTERED, cluster) ?? properties)
}

export interface Leaving {
  /** The cluster that the message leaves. */
  readonly cluster: string
  readonly shared: SharedHeaders | undefined
}

/** Undefined: it was everywhere already. */
export function leaving(message: Message, { cluster, shared }: Leaving): Message | undefined {
  const isOurs = message.protocol === PROTOCOL
  const properties = decode(
    isOurs ? message.properties : propertiesOf(shared?.(message) ?? [], message.protocol),
  )
  const marked = longer(properties, PATH, cluster)
  return marked && withProperties(message, marked)
}

/** Adds the cluster to one of the lists. Undefined: it is there already, or the list is full. */
function longer(properties: Properties, list: string, cluster: string): Properties | undefined {
  const clusters = split(properties, list)
  if (clusters.includes(cluster) || clusters.length >= CLUSTERS_MAX) return undefined
  const text = [...clusters, cluster].join(SEPARATOR)
  // Any client can write the property.
  if (!fitsText(text)) return undefined
  const others = (properties.userProperties ?? []).filter(([name]) => name !== list)
  return { ...properties, userProperties: [...others, [list, text]] }
}

function withProperties(message: Message, properties: Properties): Message {
  return {
    address: message.address,
    qos: message.qos,
    retain: message.retain,
    payload: message.payload,
    protocol: PROTOCOL,
    properties: encodeProperties(properties),
    timestampMs: message.timestampMs,
    expiresAtMs: message.expiresAtMs,
    publisher: message.publisher,
    token: message.token,
  }
}

function split({ userProperties = [] }: Properties, list: string): readonly string[] {
  const path = userProperties.find(([name]) => name === list)?.[1] ?? ''
  return path === '' ? [] : path.split(SEPARATOR)
}

function decode(properties: Uint8Array): Properties {
  const bytes = asBuffer(properties)
  return decodePublishProperties({ bytes, propertiesStart: 0, propertiesEnd: bytes.length })
}
