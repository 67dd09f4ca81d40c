/**
 * Cross-protocol fan-out, composed: what records that producers wrote in whole batches are as messages, and what messages are
 * in the logs of topics.
 */
import type { NewRecord, StoredRecord } from '@robust/storage-adapters'
import type { FunctionParts } from './cluster/shard-host.ts'
import type { LogShard } from './core/logs/log-shard.ts'
import type { Message } from './core/message.ts'
import {
  headersOfRecord,
  type MessageMappings,
  NEUTRAL_SINCE,
  neutral,
  verbatim,
  verbatimRecord,
} from './core/message-mappings.ts'
import type { Messaging } from './core/messaging.ts'
import type { Clock } from './core/ports/clock.ts'
import { HEADER, readUntrusted, textHeader } from './core/queues/headers.ts'
import { fromRecord, isForeign, toKeyedRecord } from './core/record.ts'
import type { FanOutBudget } from './core/topics/fan-out-budget.ts'
import { LogFanOut, type RelayTargets } from './core/topics/log-fan-out.ts'
import type { Topic } from './core/topics/topic.ts'
import type { Topics } from './core/topics/topics.ts'

const NO_BYTES = Buffer.alloc(0)
const REPLY_TO = 'reply-to'

/** A record that a broker itself writes to a partition, on its way there. The partition takes each token once. */
export function messageWith(topic: Topic, record: NewRecord): Message {
  const token = textHeader(record, HEADER.movedFrom) ?? ''
  return { ...messageOf(topic, record, verbatim(record)), token }
}

type RelayParts = Omit<FunctionParts, 'announce'> & { readonly logs: LogShard }

interface RelaySurroundings {
  readonly messaging: () => Messaging
  readonly topics: Topics
  readonly room: FanOutBudget
  readonly mappings: MessageMappings
  /** Whether every broker knows what is sent since this version of the links. */
  readonly everyoneSpeaks: (version: number) => boolean
}

/** The relays of a shard that is owned here. */
export function composeRelays(
  { messaging, topics, room, mappings, everyoneSpeaks }: RelaySurroundings,
  parts: RelayParts,
): LogFanOut {
  const targets: RelayTargets = {
    wants: (topic) => messaging().wantsOf(topic),
    placesOf: (topic) => messaging().placesOf(topic),
    relay: (topic, message) => messaging().relay(topic, message),
    messageOf: (topic, record) => {
      const headers = headersOfRecord(record).filter(([name]) => isForeign(name))
      const isKnown = everyoneSpeaks(NEUTRAL_SINCE)
      const content =
        requestOf(record, mappings) ?? (isKnown ? neutral(headers) : mappings.inFormBefore(headers))
      return { ...messageOf(topic, record, content), ...timesOf(record, parts.clock) }
    },
  }
  return new LogFanOut({ ...parts, targets, room, topicById: (id) => topics.byId(id) })
}

/**
 * A `reply-to` names a queue or an address by the protocol of its sender, so a request that was sent straight to a stream goes
 * on in that protocol's own properties. Undefined: it is no request, or a producer has made those properties up.
 */
export function requestOf(
  record: StoredRecord,
  mappings: MessageMappings,
): Pick<Message, 'protocol' | 'properties'> | undefined {
  const replyTo = textHeader(record, REPLY_TO)
  if (replyTo === undefined || textHeader(record, HEADER.address) !== '') return undefined
  return readUntrusted(record, (trusted) => {
    const { protocol, properties } = fromRecord({ ...trusted, value: null }).message
    // Only protocols with exchanges name queues. Bytes in the name of another one would reach topics and clients unchecked.
    if (mappings.routingOf({ protocol, properties }) === undefined) return undefined
    const headers = mappings.headersOf({ protocol, properties })
    return textHeader({ ...record, headers }, REPLY_TO) === replyTo
      ? { protocol, properties }
      : undefined
  })
}

/**
 * Producers write both times. A record without a timestamp (-1) is of now, or queues would drop it for its age. A header that
 * names no time is no expiry.
 */
export function timesOf(
  record: NewRecord,
  clock: Pick<Clock, 'wallMs'>,
): Pick<Message, 'timestampMs' | 'expiresAtMs'> {
  const expiry = textHeader(record, HEADER.expiresAt) ?? ''
  return {
    timestampMs: record.timestamp < 0 ? clock.wallMs() : record.timestamp,
    expiresAtMs: /^\d{1,15}$/.test(expiry) ? Number(expiry) : 0,
  }
}

/** A record on its way to whoever wants its topic's address. */
function messageOf(
  { address }: Topic,
  { value, timestamp }: NewRecord,
  content: Pick<Message, 'protocol' | 'properties'>,
): Message {
  return {
    address,
    qos: 1,
    retain: false,
    payload: value ?? NO_BYTES,
    ...content,
    timestampMs: timestamp,
    expiresAtMs: 0,
    publisher: '',
    token: '',
  }
}

/** A message that was published to an address, in the log of a topic. */
export function recordInTopic(message: Message, mappings: MessageMappings): NewRecord {
  const record = verbatimRecord(message)
  if (record !== undefined) return record
  if (message.properties.byteLength === 0) return toKeyedRecord(message)
  return toKeyedRecord(message, mappings.headersOf(message))
}
