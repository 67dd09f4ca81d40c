/**
 * Which clusters a message has left by a bridge, in a user property: so that it comes to none a second time,
 * whatever the bridges are. A side that speaks MQTT 3.1.1 loses it; there the bridges' own protection counts.
 */
import type { Message } from '../../../core/message.ts'
import { decodePublishProperties, encodeProperties } from '../codec/properties.ts'
import { propertiesOf, type SharedHeaders } from '../foreign-properties.ts'
import { asBuffer, fitsText, PROTOCOL } from '../mapping.ts'
import type { Properties } from '../packets.ts'

const PATH = 'bridge-path'
const SEPARATOR = ','
/** Longer ones are a loop that something on the way does not see. */
const CLUSTERS_MAX = 8

export function pathOf(properties: Uint8Array): readonly string[] {
  if (properties.byteLength === 0) return []
  return split(decode(properties))
}

export interface Leaving {
  /** The cluster that the message leaves. */
  readonly cluster: string
  readonly shared: SharedHeaders | undefined
}

/** Undefined: it was everywhere already. */
export function leaving(message: Message, { cluster, shared }: Leaving): Message | undefined {
  const isOurs = message.protocol === PROTOCOL
  const properties = decode(isOurs ? message.properties : propertiesOf(shared?.(message) ?? []))
  const path = split(properties)
  if (path.includes(cluster) || path.length >= CLUSTERS_MAX) return undefined
  const longer = [...path, cluster].join(SEPARATOR)
  // Any client can write the property.
  if (!fitsText(longer)) return undefined
  const others = (properties.userProperties ?? []).filter(([name]) => name !== PATH)
  const userProperties: [string, string][] = [...others, [PATH, longer]]
  return {
    address: message.address,
    qos: message.qos,
    retain: message.retain,
    payload: message.payload,
    protocol: PROTOCOL,
    properties: encodeProperties({ ...properties, userProperties }),
    timestampMs: message.timestampMs,
    expiresAtMs: message.expiresAtMs,
    publisher: message.publisher,
    token: message.token,
  }
}

function split({ userProperties = [] }: Properties): readonly string[] {
  const path = userProperties.find(([name]) => name === PATH)?.[1] ?? ''
  return path === '' ? [] : path.split(SEPARATOR)
}

function decode(properties: Uint8Array): Properties {
  const bytes = asBuffer(properties)
  return decodePublishProperties({ bytes, propertiesStart: 0, propertiesEnd: bytes.length })
}
