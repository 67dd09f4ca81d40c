/** One session as its shard's owner knows it. Plain state; `session-shard.ts` changes it. */
import { BrokerError } from '../errors.ts'
import type { Message, QoS, Subscription } from '../message.ts'
import type { Timer } from '../ports/clock.ts'
import type { Attachment, SessionAddress } from '../ports/connections.ts'
import { decodeJson, encodeJson } from '../stored.ts'
import type { SessionQueue } from './session-queue.ts'

/** The connection that the session is attached to. */
export interface Connected extends Attachment {
  readonly node: string
  readonly nodeEpoch: number
}

/** The attach that made a connection. Its broker repeats it when the answer is lost. */
interface Opening {
  readonly requestId: string
  readonly present: boolean
}

export interface Will {
  readonly message: Message
  readonly delaySeconds: number
}

/** Seconds; the session ends with its connection. */
export const EXPIRES_AT_ONCE = 0
/** Seconds; the session does not end by itself. [MQTT5 3.1.2.11.2] */
export const EXPIRES_NEVER = 0xffff_ffff

export interface Session {
  readonly name: string
  /** The user whose session it is; empty: nobody in particular. */
  user: string
  expirySeconds: number
  connected: Connected | undefined
  opening: Opening | undefined
  /** When the newest connection first asked for it; wall clock, ms. */
  askedAtMs: number | undefined
  /** Wall clock, ms; 0 while connected. */
  detachedAtMs: number
  will: Will | undefined
  /** Durable ones, by filter. Like the next one made when it is needed: of most sessions nothing is kept here. */
  subscriptions: Map<string, Subscription> | undefined
  /** Packet ids of exactly-once messages that the client published and has not released, with their tokens. */
  incoming: Map<number, string> | undefined
  /** Only sessions that outlive their connection have one. */
  inbox: SessionQueue | undefined
  /** Whether storage has a record of it. */
  stored: boolean
  timer: Timer | undefined
}

/** Until the will or the end of a session without a connection is due; undefined: never. */
export function nextWaitMs(session: Session, wallMs: number): number | undefined {
  const elapsed = wallMs - session.detachedAtMs
  const waits: number[] = []
  if (session.expirySeconds !== EXPIRES_NEVER) waits.push(session.expirySeconds * 1000 - elapsed)
  if (session.will !== undefined) waits.push(session.will.delaySeconds * 1000 - elapsed)
  if (waits.length === 0) return undefined
  return Math.max(0, Math.min(...waits))
}

export function isWillDue({ will, detachedAtMs }: Session, wallMs: number): boolean {
  return will !== undefined && Math.max(0, wallMs - detachedAtMs) >= will.delaySeconds * 1000
}

/** Its time to live counts from its publication, however long its client was connected. */
export function publishedNow(message: Message, nowMs: number): Message {
  const { timestampMs, expiresAtMs } = message
  const expires = expiresAtMs === 0 ? 0 : nowMs + expiresAtMs - timestampMs
  return { ...message, timestampMs: nowMs, expiresAtMs: expires }
}

/** `movedEpoch`: of an owner that has not heard of the session since it has the shard; 0: it has. */
export function notConnected(
  { session, attachment }: SessionAddress,
  movedEpoch: number,
): BrokerError {
  // The broker of the client has not said yet that it is connected.
  const isUnheard = attachment.epoch < movedEpoch
  return isUnheard
    ? new BrokerError('UNAVAILABLE', 'the session is not attached here yet')
    : new BrokerError('TAKEN_OVER', `session ${session} has another connection`)
}

/** Throws REFUSED when the session is another user's, and that matters. */
export function requireOwner(
  session: Session | undefined,
  { user = '', ownerOnly = false }: { readonly user?: string; readonly ownerOnly?: boolean },
): void {
  const isAnothers = session !== undefined && session.user !== '' && session.user !== user
  if (ownerOnly && isAnothers) throw new BrokerError('REFUSED', 'the session is another user’s')
}

/** Nothing is stored of it, nobody waits for its end, and it ends with its connection. */
export function isFleeting({ expirySeconds, will, inbox, stored }: Session): boolean {
  return expirySeconds === EXPIRES_AT_ONCE && will === undefined && inbox === undefined && !stored
}

/** That it is subscribed to for as long as it lasts. */
export function filtersOf({ subscriptions }: Session): string[] {
  return subscriptions === undefined ? [] : [...subscriptions.keys()]
}

const NO_SUBSCRIPTIONS: readonly Subscription[] = []

/** That are kept for it. */
export function subscriptionsOf({ subscriptions }: Session): readonly Subscription[] {
  return subscriptions === undefined ? NO_SUBSCRIPTIONS : [...subscriptions.values()]
}

export const NO_TOKENS: ReadonlyMap<number, string> = new Map()

export function noteToken(session: Session, packetId: number, token: string): void {
  session.incoming ??= new Map()
  session.incoming.set(packetId, token)
}

export function addressOf(session: Session, attachment: Attachment): SessionAddress {
  return { session: session.name, attachment }
}

export function newSession(name: string): Session {
  return {
    name,
    user: '',
    expirySeconds: EXPIRES_AT_ONCE,
    connected: undefined,
    opening: undefined,
    askedAtMs: undefined,
    detachedAtMs: 0,
    will: undefined,
    subscriptions: undefined,
    incoming: undefined,
    inbox: undefined,
    stored: false,
    timer: undefined,
  }
}

interface StoredSession {
  user?: string
  hasInbox: boolean
  expirySeconds: number
  connected: Connected | undefined
  opening: Opening | undefined
  askedAtMs: number | undefined
  detachedAtMs: number
  will: { message: StoredMessage; delaySeconds: number } | undefined
}

/** The names of stored fields never change, whatever they are called in the code. */
type StoredMessage = Omit<Message, 'payload' | 'properties' | 'qos' | 'protocol'> & {
  guarantee: QoS
  payload: string
  dialect: string
  properties: string
}

export function encodeSession(session: Session): Uint8Array {
  const { expirySeconds, connected, detachedAtMs, will } = session
  const stored: StoredSession = {
    user: session.user,
    hasInbox: session.inbox !== undefined,
    expirySeconds,
    connected,
    opening: session.opening,
    askedAtMs: session.askedAtMs,
    detachedAtMs,
    will: will && { message: encodeMessage(will.message), delaySeconds: will.delaySeconds },
  }
  return encodeJson(stored)
}

/** Without its inbox, which is made by who has the shard. */
export function decodeSession(
  name: string,
  value: Uint8Array,
): { session: Session; hasInbox: boolean } {
  const stored = decodeJson<StoredSession>(value)
  const session = {
    ...newSession(name),
    user: stored.user ?? '',
    expirySeconds: stored.expirySeconds,
    connected: stored.connected,
    opening: stored.opening,
    askedAtMs: stored.askedAtMs,
    detachedAtMs: stored.detachedAtMs,
    will: stored.will && {
      message: decodeMessage(stored.will.message),
      delaySeconds: stored.will.delaySeconds,
    },
    stored: true,
  }
  return { session, hasInbox: stored.hasInbox }
}

function encodeMessage(message: Message): StoredMessage {
  return {
    address: message.address,
    guarantee: message.qos,
    retain: message.retain,
    payload: Buffer.from(message.payload).toString('base64'),
    dialect: message.protocol,
    properties: Buffer.from(message.properties).toString('base64'),
    timestampMs: message.timestampMs,
    expiresAtMs: message.expiresAtMs,
    publisher: message.publisher,
    token: message.token,
  }
}

function decodeMessage({ guarantee, dialect, ...stored }: StoredMessage): Message {
  return {
    ...stored,
    qos: guarantee,
    protocol: dialect,
    payload: Buffer.from(stored.payload, 'base64'),
    properties: Buffer.from(stored.properties, 'base64'),
  }
}
