/**
 * The recipients of a dead letter that goes through an exchange: queues, which get its story, and everybody who wants
 * its addresses.
 */
import type { NewRecord } from '@robust/storage-adapters'
import { type Message, MOVE_TOKEN, withAddress } from '../message.ts'
import { type MessageMappings, neutral } from '../message-mappings.ts'
import { HEADER, textHeader } from '../queues/headers.ts'
import { queueNameOf, tenantOf } from '../queues/queue-key.ts'
import type { BoundQueue } from '../queues/queue-table.ts'
import { fromRecord, isForeign } from '../record.ts'
import type { Router } from '../router.ts'
import { swapped } from './address-key.ts'
import type { Arguments, Routing, RoutingRequest } from './exchanges.ts'

export interface DeadLetterRoute {
  readonly queues: readonly Pick<BoundQueue, 'queue' | 'delayMs'>[]
  /** Resolves when everybody else has it; undefined: there is nobody else. */
  readonly publish?: (() => Promise<void>) | undefined
}

export interface LetterAddress {
  /** Key of the queue that it leaves. */
  readonly from: string
  /** Key of the queue that it was published to. */
  readonly origin: string
  readonly exchange: string
  /** Undefined: its own ones. */
  readonly routingKey: string | undefined
}

export interface DeadLetterRoutesOptions {
  readonly exchanges: {
    route(tenant: string, request: RoutingRequest): Routing | undefined
  }
  readonly router: Pick<Router, 'routeWith'>
  readonly mappings: MessageMappings
  /** Does the same as `Messaging.publishBesideQueues`. */
  readonly publish: (message: Message, routing: Routing) => Promise<void>
  /** All exchanges are known: else one that is not may be there. */
  readonly isComplete: () => boolean
}

const NOBODY: DeadLetterRoute = { queues: [] }

export class DeadLetterRoutes {
  readonly #options: DeadLetterRoutesOptions

  constructor(options: DeadLetterRoutesOptions) {
    this.#options = options
  }

  /** Undefined: it cannot be told yet. */
  route(record: NewRecord, to: LetterAddress): DeadLetterRoute | undefined {
    const { exchanges, isComplete, mappings, publish } = this.#options
    const { message } = fromRecord({ ...record, offset: 0 })
    const own = this.#routingOf(record, message, to)
    const routingKeys = to.routingKey === undefined ? own.routingKeys : [to.routingKey]
    const told = (): Message => mappings.withDeaths(published(record, message), record)
    const headers = (): Arguments => this.#routingOf(record, told(), to).headers()
    const request = { exchange: to.exchange, routingKeys, headers }
    const routing = exchanges.route(tenantOf(to.from), request)
    // Dead letters for an exchange that is not there are dropped, as by RabbitMQ.
    if (routing === undefined) return isComplete() ? NOBODY : undefined
    const { addresses, delayedAddresses = [] } = routing
    const hasStreams = routing.queues.some(({ isStream }) => isStream === true)
    if (addresses.length + delayedAddresses.length === 0 && !hasStreams) {
      return { queues: routing.queues }
    }
    return {
      queues: this.#queuesOf(routing),
      publish: () => publish(told(), routing),
    }
  }

  /** The queues of the exchange, and those that are bound to the addresses. */
  #queuesOf({ queues, addresses }: Routing): readonly BoundQueue[] {
    const own = queues.filter(({ isStream }) => isStream !== true)
    const found = new Map(own.map((bound) => [bound.queue, bound]))
    for (const address of addresses) {
      for (const bound of this.#options.router.routeWith([], address).queues) {
        if (!found.has(bound.queue)) found.set(bound.queue, bound)
      }
    }
    return [...found.values()]
  }

  /** By which the message was published. */
  #routingOf(
    record: NewRecord,
    message: Message,
    { origin }: LetterAddress,
  ): Omit<RoutingRequest, 'exchange'> {
    const { mappings } = this.#options
    const own = mappings.routingOf(message)
    if (own !== undefined) return own
    const address = textHeader(record, HEADER.address) ?? ''
    const key = address === '' ? queueNameOf(origin) : swapped(address)
    const headers = (): Arguments =>
      Object.fromEntries(
        [...record.headers, ...mappings.storyOf(record)]
          .filter(([name]) => isForeign(name))
          .map(([name, value]) => [name, Buffer.from(value).toString()]),
      )
    return { routingKeys: [key], headers }
  }
}

/** Makes the message that subscribers and topics get when it is published again. */
function published(record: NewRecord, message: Message): Message {
  const isNative = message.protocol !== ''
  const own = neutral(record.headers.filter(([name]) => isForeign(name)))
  const { protocol, properties } = isNative ? message : own
  // The next owner of its queue gives it the same token, by which logs and sessions take it once.
  const move = textHeader(record, HEADER.movedFrom)
  // A queue that has lost its data gives the same places again, and tokens never expire, so the time is part of it.
  const sentAt = textHeader(record, HEADER.sentAt) ?? ''
  const token = move === undefined ? '' : `${MOVE_TOKEN}${move}@${sentAt}`
  const plain = { qos: 1, retain: false, token, expiresAtMs: 0 } as const
  return { ...withAddress(message, ''), ...plain, protocol, properties }
}
