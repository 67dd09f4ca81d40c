/** A message on its way, the same for every protocol, and who may receive it. */
import type { Source } from './publish-source.ts'
import type { BoundQueue } from './queues/queue-table.ts'

/**
 * A message as its protocol's own packet lies in a buffer. It may be passed on as it is to a receiver of the same protocol
 * that takes the same layout.
 */
export interface Packet {
  readonly bytes: Buffer
  readonly start: number
  readonly end: number
  readonly propertiesStart: number
  readonly propertiesEnd: number
  /** The payload ends with the packet. */
  readonly payloadStart: number
  /** The protocol's own number for the form of its packet: 0 to 255. */
  readonly layout: number
}

/** 0 at most once, 1 at least once, 2 exactly once. */
export type QoS = 0 | 1 | 2

export interface Message {
  /** Levels joined by `/`, no wildcards. */
  readonly address: string
  readonly qos: QoS
  /** The newest message of an address that is kept for later subscribers; an empty payload forgets it. */
  readonly retain: boolean
  readonly payload: Uint8Array
  /** The protocol that published it, and that protocol's own properties, verbatim. */
  readonly protocol: string
  readonly properties: Uint8Array
  /** Wall clock of the broker that took it, ms. */
  readonly timestampMs: number
  /** Wall clock, ms; 0 never. */
  readonly expiresAtMs: number
  /** Session name of the publisher, for subscribers that want no messages of their own. */
  readonly publisher: string
  /** Identifies an exactly-once message over retries; empty where the qos is lower. */
  readonly token: string
  /** The packet as it came; undefined: it cannot be passed on in that form. */
  readonly packet?: Packet | undefined
  /** Copies that may be kept, where one piece of memory is made for both. */
  ownBytes?(): Pick<Message, 'payload' | 'properties'>
}

/** Bounds count all that a publisher can make large, not only the payload. */
export function messageBytes(message: Pick<Message, 'address' | 'payload' | 'properties'>): number {
  return message.address.length + message.payload.length + message.properties.length
}

export interface Subscription {
  readonly filter: string
  /** The highest qos that the subscriber asked for. */
  readonly qos: QoS
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  /** Chosen by the subscriber, handed back with each message; 0 none. */
  readonly identifier: number
}

/** Receives live messages. Called synchronously, many times a turn: it must only queue. */
export interface Subscriber {
  /** Session name, unique in the cluster. */
  readonly name: string
  /** `subscriptions`: the matching subscriptions of this subscriber, at least one. */
  deliver(message: Message, subscriptions: readonly Subscription[]): void
}

/** A live subscription: one object, however many lists it is in. */
export class LiveSubscription implements Subscription {
  readonly subscriber: Subscriber
  readonly filter: string
  readonly identifier: number
  /** The qos in the two lowest bits: there may be a million of these. */
  readonly #flags: number

  constructor(subscriber: Subscriber, wanted: Subscription) {
    this.subscriber = subscriber
    this.filter = wanted.filter
    this.identifier = wanted.identifier
    const noLocal = wanted.noLocal ? Flag.noLocal : 0
    const retainAsPublished = wanted.retainAsPublished ? Flag.retainAsPublished : 0
    this.#flags = wanted.qos | noLocal | retainAsPublished
  }

  get qos(): QoS {
    return (this.#flags & 3) as QoS
  }

  get noLocal(): boolean {
    return (this.#flags & Flag.noLocal) !== 0
  }

  get retainAsPublished(): boolean {
    return (this.#flags & Flag.retainAsPublished) !== 0
  }

  /** Without the subscriber: to be told to others. */
  get plain(): Subscription {
    const { filter, qos, noLocal, retainAsPublished, identifier } = this
    return { filter, qos, noLocal, retainAsPublished, identifier }
  }
}

const Flag = { noLocal: 4, retainAsPublished: 8 } as const

/** Told once when a published message has reached the state that its qos promises. */
export interface PublishConfirm {
  settle(outcome: PublishOutcome): void
  /** The publisher can be told no. Who cannot be waits until there is room. */
  readonly refusable?: boolean
  /** True: the publisher can wait no longer, so a full queue goes without the message. All others still get it. */
  readonly givesUp?: (() => boolean) | undefined
  readonly setAside?: SetAside | undefined
  /** The publisher's session ends with its connection, so it never sends the message again under the same token. */
  readonly isNeverRepeated?: boolean
  /** Nobody waits: `settle` need not be called. */
  readonly isSilent?: boolean
  /** The connection that the message came by, if it can be taken over by another one. */
  readonly source?: Source
  /** Storage is short of room: the publisher should be read slower for so long. Called before `publish` returns. */
  slow?(ms: number): void
}

/**
 * True: the publisher itself keeps the message for this queue, so nobody waits for the queue. It is asked before the message
 * is sent there, and whenever the queue is full.
 */
export type SetAside = (message: Message, queue: BoundQueue, isFull: boolean) => boolean

export type PublishOutcome = 'accepted' | 'refused'

export function effectiveQos(message: Message, subscriptions: readonly Subscription[]): QoS {
  let granted: QoS = 0
  for (const subscription of subscriptions)
    if (subscription.qos > granted) granted = subscription.qos
  return message.qos < granted ? message.qos : granted
}

/**
 * The subscriptions of each copy that a subscriber gets, the highest qos first: one for each subscription that has an
 * identifier, by which the subscriber tells them apart, and one for all others. [MQTT 5.0 section 3.3.4]
 */
export function copiesFor(
  subscriptions: readonly Subscription[],
): readonly (readonly Subscription[])[] {
  if (subscriptions.length < 2) return [subscriptions]
  const plain = subscriptions.filter(({ identifier }) => identifier === 0)
  const named = subscriptions
    .filter(({ identifier }) => identifier !== 0)
    .map((subscription) => [subscription])
  const copies = plain.length > 0 ? [plain, ...named] : named
  const highest = (copy: readonly Subscription[]): number =>
    copy.reduce((most, { qos }) => Math.max(most, qos), 0)
  return copies.sort((one, other) => highest(other) - highest(one))
}

/** Grants that remain when the subscriber is the publisher and some subscriptions want no local messages. */
export function subscriptionsFor(
  message: Message,
  name: string,
  subscriptions: readonly Subscription[],
): readonly Subscription[] {
  if (message.publisher !== name) return subscriptions
  return subscriptions.some((subscription) => subscription.noLocal)
    ? subscriptions.filter((subscription) => !subscription.noLocal)
    : subscriptions
}

type Times = Pick<Message, 'timestampMs' | 'expiresAtMs'>

/** A message whose bytes are its own: it may be kept for as long as it is wanted. */
class OwnMessage implements Message {
  readonly address: string
  readonly qos: QoS
  readonly retain: boolean
  readonly payload: Uint8Array
  readonly protocol: string
  readonly properties: Uint8Array
  readonly timestampMs: number
  readonly expiresAtMs: number
  readonly publisher: string
  readonly token: string

  constructor(
    message: Message,
    as: Pick<Message, 'address' | 'qos' | 'retain'>,
    times: Times = message,
  ) {
    const own = message instanceof OwnMessage ? message : message.ownBytes?.()
    this.address = as.address
    this.qos = as.qos
    this.retain = as.retain
    this.payload = own?.payload ?? ownBytes(message.payload)
    this.protocol = message.protocol
    this.properties = own?.properties ?? ownBytes(message.properties)
    this.timestampMs = times.timestampMs
    this.expiresAtMs = times.expiresAtMs
    this.publisher = message.publisher
    this.token = message.token
  }
}

const NO_BYTES = new Uint8Array(0)

function ownBytes(bytes: Uint8Array): Uint8Array {
  return bytes.length === 0 ? NO_BYTES : new Uint8Array(bytes)
}

/** A plain copy of what may be a view into a socket's read buffer; what is one already is its own. */
export function ownCopy(message: Message): Message {
  if (message instanceof OwnMessage) return message
  return new OwnMessage(message, message)
}

/** Does the same as `ownCopy` for a message that goes to queues and not by an address. */
export function withoutAddress(message: Message): Message {
  if (message instanceof OwnMessage && message.address === '') return message
  const { qos, retain } = message
  return new OwnMessage(message, { address: '', qos, retain })
}

/** Does the same as `ownCopy`, with other times. */
export function withTimes(message: Message, times: Times): Message {
  return new OwnMessage(message, message, times)
}

/** The message as one subscriber gets it. Spreading would miss the getters of a protocol's own message. */
export function withDelivery(message: Message, qos: QoS, retain: boolean): Message {
  if (message instanceof OwnMessage) {
    const isSame = message.qos === qos && message.retain === retain
    return isSame ? message : new OwnMessage(message, { address: message.address, qos, retain })
  }
  return {
    address: message.address,
    qos,
    retain,
    payload: message.payload,
    protocol: message.protocol,
    properties: message.properties,
    timestampMs: message.timestampMs,
    expiresAtMs: message.expiresAtMs,
    publisher: message.publisher,
    token: message.token,
  }
}

/** The same at another address, as exchanges lead there. */
export function withAddress(message: Message, address: string): Message {
  if (message.address === address) return message
  return {
    address,
    qos: message.qos,
    retain: message.retain,
    payload: message.payload,
    protocol: message.protocol,
    properties: message.properties,
    timestampMs: message.timestampMs,
    expiresAtMs: message.expiresAtMs,
    publisher: message.publisher,
    token: message.token,
  }
}

/** A token that begins so is a broker's own name for a message that it may send again. Clients do not get it as an id. */
export const MOVE_TOKEN = 'moved:'

/** The message that clears the retained message of its address. */
export const EMPTY_MESSAGE: Omit<Message, 'address' | 'timestampMs'> = {
  qos: 1,
  retain: true,
  payload: new Uint8Array(0),
  protocol: '',
  properties: new Uint8Array(0),
  expiresAtMs: 0,
  publisher: '',
  token: '',
}
