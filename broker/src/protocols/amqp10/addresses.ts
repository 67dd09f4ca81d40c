/**
 * Addresses of nodes: those of RabbitMQ 4 (`/queues/Q`, `/exchanges/X/KEY`), its older forms, and plain names, for which the
 * client says by a capability whether it means a queue or a topic.
 */
import { DIRECT_REPLIES, TO_ADDRESS } from '../shared/reply-to.ts'
import type { Value } from './codec/values.ts'
import type { Endpoint } from './endpoint.ts'
import { Amqp10Error } from './errors.ts'
import { plainOf } from './mapping.ts'
import type { Composite } from './packets.ts'

/** `isMade`: a queue that is not there is made. A topic is a key of the exchange that is the address space. */
export type Node =
  | { readonly kind: 'queue'; readonly name: string; readonly isMade: boolean }
  | { readonly kind: 'exchange'; readonly name: string; readonly key: string | undefined }
  | { readonly kind: 'topic'; readonly key: string }

/** The kind that the client asks for; undefined: it does not say. */
export type Wanted = 'queue' | 'topic' | undefined

/** The exchange of topics. */
export const TOPICS = 'amq.topic'

/** Names that the broker gives to queues of AMQP 0-9-1. */
const GENERATED = 'amq.gen-'

const QUEUE_CAPABILITIES = ['queue', 'temporary-queue']
const TOPIC_CAPABILITIES = ['topic', 'temporary-topic']

export function wantedBy(capabilities: readonly string[] = []): Wanted {
  if (capabilities.some((one) => QUEUE_CAPABILITIES.includes(one))) return 'queue'
  return capabilities.some((one) => TOPIC_CAPABILITIES.includes(one)) ? 'topic' : undefined
}

/** Undefined: the terminus has none. Throws Amqp10Error. */
export function addressOf(terminus: Composite | undefined): string | undefined {
  if (terminus?.name !== 'source' && terminus?.name !== 'target') return undefined
  if (terminus.address === undefined) return undefined
  const address = plainOf(terminus.address)
  if (typeof address === 'string') return address
  throw invalid('an address is no text')
}

function invalid(text: string): Amqp10Error {
  return new Amqp10Error('amqp:invalid-field', text)
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw invalid(`'${text}' is not percent-encoded`)
  }
}

/** Throws Amqp10Error. */
export function nodeAt(endpoint: Endpoint, address: string, wanted: Wanted): Node {
  if (!address.startsWith('/')) return plainNode(endpoint, address, wanted)
  const [, first = '', ...others] = address.split('/')
  const [second = '', ...rest] = others
  switch (first) {
    case 'queues':
      if (second === '' || rest.length > 0) throw invalid(`bad address '${address}'`)
      return { kind: 'queue', name: decoded(second), isMade: false }
    case 'exchanges': {
      const name = decoded(second)
      const isWrong = name === '' || name === 'amq.default' || rest.length > 1
      if (isWrong) throw invalid(`bad address '${address}'`)
      return { kind: 'exchange', name, key: rest[0] === undefined ? undefined : decoded(rest[0]) }
    }
    case 'queue':
      return { kind: 'queue', name: others.join('/'), isMade: true }
    case 'amq':
      return { kind: 'queue', name: rest.join('/'), isMade: false }
    case 'exchange':
      return { kind: 'exchange', name: second, key: rest.length === 0 ? undefined : rest.join('/') }
    case 'topic':
      return { kind: 'topic', key: others.join('/') }
    default:
      return plainNode(endpoint, address, wanted)
  }
}

/** Without a word of the client it is the queue of that name, or else the exchange, or else a new queue. */
function plainNode({ services, tenant }: Endpoint, name: string, wanted: Wanted): Node {
  if (name === '') throw invalid('an address is empty')
  if (name.startsWith(DIRECT_REPLIES)) return { kind: 'queue', name, isMade: false }
  if (name.startsWith(TO_ADDRESS)) return { kind: 'topic', key: name.slice(TO_ADDRESS.length) }
  if (wanted === 'topic') return { kind: 'topic', key: name }
  const isQueue = wanted === 'queue' || services.queues.get(name, tenant) !== undefined
  if (!isQueue && services.exchanges.get(name, tenant) !== undefined) {
    return { kind: 'exchange', name, key: undefined }
  }
  // A late reply must not bring the queue of a client that has gone back for ever.
  return { kind: 'queue', name, isMade: !name.startsWith(GENERATED) }
}

const DELETE_ON_CLOSE: Value = {
  type: 'described',
  value: { descriptor: { type: 'ulong', value: 0x2bn }, value: { type: 'list', value: [] } },
}

/** The fields of a dynamic terminus: its node goes with the link, whatever the client has wished. [AMQP 1.0 section 3.5.10] */
export function dynamicAt(value: string) {
  const dynamicNodeProperties = new Map([['lifetime-policy', DELETE_ON_CLOSE]])
  return { address: { type: 'string', value }, durable: 0, dynamicNodeProperties } as const
}
