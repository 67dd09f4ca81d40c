/**
 * A selector over the messages of a queue. Where the publisher's protocol has types it compares values with their types;
 * else headers, as texts that may stand for numbers.
 */
import type { NewRecord } from '@robust/storage-adapters'
import { swapped } from '../core/exchanges/address-key.ts'
import { HEADER, PUBLISHER_PROPERTY, textHeader } from '../core/queues/headers.ts'
import { isForeign } from '../core/record.ts'
import {
  compileSelector,
  type Properties,
  type Selector,
  type SelectorValue,
  Untyped,
} from './filtering.ts'

/** By name; undefined: the message's protocol has no types. */
export type ValuesOf = (record: NewRecord) => ((name: string) => SelectorValue) | undefined

/** Names that Jakarta Messaging (3.1, section 3.8.1.1) and the filters of AMQP 1.0 have for headers. */
const NAMES = new Map<string, string>([
  ['JMSMessageID', HEADER.messageId],
  ['JMSCorrelationID', 'correlation-id'],
  ['JMSPriority', HEADER.priority],
  ['JMSType', 'subject'],
  ['JMSXGroupID', HEADER.group],
  ['header.priority', HEADER.priority],
  ['properties.group-id', HEADER.group],
  ...[
    'message-id',
    'correlation-id',
    'subject',
    'reply-to',
    'content-type',
    'content-encoding',
  ].map((name) => [`properties.${name}`, name] as const),
])

/** A client reads these of a message whose protocol does not say them. */
const USUAL = new Map<string, SelectorValue>([
  ['JMSPriority', 4],
  ['header.priority', 4],
  ['JMSDeliveryMode', 'PERSISTENT'],
])

/** Qualifiers of sections, as AMQP Filter Expressions 1.0 has them. */
const SECTIONS = new Map([
  ['h.', 'header.'],
  ['p.', 'properties.'],
  ['a.', ''],
  ['application_properties.', ''],
])

export interface Reading {
  /** A record with all its headers. */
  readonly readable: (record: NewRecord) => NewRecord
  readonly valuesOf?: ValuesOf | undefined
}

/** Whether somebody wants a message. */
export interface Matches {
  (record: NewRecord): boolean
  /** Does the same for properties that were read already. Absent: it does not go by properties. */
  readonly selector?: Selector
}

/** Throws SelectorError. */
export function recordMatcher(source: string, reading: Reading): Matches {
  const selector = compileSelector(source)
  const matches = (record: NewRecord): boolean => selector(propertiesOf(record, reading))
  return Object.assign(matches, { selector })
}

export function propertiesOf(record: NewRecord, { readable, valuesOf }: Reading): Properties {
  const values = valuesOf?.(record)
  let whole: NewRecord | undefined
  const read: Properties = (name) => {
    if (name === PUBLISHER_PROPERTY) return textHeader(record, HEADER.publisher)
    if (values !== undefined) return readFrom(values, name)
    whole ??= readable(record)
    return untyped(whole, name)
  }
  return (name) => {
    const value = read(name) ?? USUAL.get(name)
    if (value !== undefined) return value
    // A property may have a dot in its name, and comes first.
    const at = name.indexOf('.') + 1
    const section = SECTIONS.get(name.slice(0, at))
    if (section === undefined) return undefined
    const full = section + name.slice(at)
    return read(full) ?? USUAL.get(full)
  }
}

function untyped(record: NewRecord, name: string): SelectorValue {
  const field = name.replace('_', '-')
  if (name === 'JMSTimestamp' || field === 'properties.creation-time') return record.timestamp
  const header = NAMES.get(field) ?? name
  // Consumers are not shown the brokers' own headers.
  const text = isForeign(header) ? textHeader(record, header) : undefined
  if (text !== undefined) return new Untyped(text)
  const address = NAMES.get(field) === 'subject' && textHeader(record, HEADER.address)
  return address ? swapped(address) : undefined
}

/** A message that is spoiled has no properties, and holds up nobody. */
function readFrom(values: Properties, name: string): SelectorValue {
  try {
    return values(name)
  } catch {
    return undefined
  }
}
