/**
 * State of a connected client. Most clients are idle, or soon gone, so the parts for messages and limits are made for
 * the first message.
 */
import type { AttachedSession } from '../../core/attached-session.ts'
import { EXPIRES_AT_ONCE, EXPIRES_NEVER } from '../../core/sessions/session.ts'
import type { Access } from '../../security/access.ts'
import { homeOf } from '../../security/access.ts'
import type { ClientRates, Sent } from '../shared/rates.ts'
import type { Identity } from './handlers/authenticate.ts'
import { Inbound } from './inbound.ts'
import { OUTGOING_ALIASES_MAX, WINDOW_3X, WINDOW_MAX } from './limits.ts'
import { ruledFilter } from './mapping.ts'
import { Outbound } from './outbound.ts'
import type { ConnectPacket } from './packets.ts'
import { WAITS_FOR_ROOM } from './packets.ts'
import { Rewriter } from './rewrite.ts'
import type { MqttSession } from './session.ts'
import { SubscriptionChanges } from './subscription-changes.ts'

export interface ConnectedOptions {
  readonly attached: AttachedSession
  readonly packet: ConnectPacket
  readonly identity: Identity
}

export class Connected {
  readonly session: AttachedSession
  readonly connect: ConnectPacket
  /** That the session outlives its connection. */
  readonly expirySeconds: number
  readonly user: string
  /** The client only says who it is: there were no users when it came. */
  readonly isUnproved: boolean
  /** Undefined: everything is allowed. */
  readonly access: Access | undefined
  /** The rules by which its will and subscriptions were last checked. */
  checkedRules: Access['rules'] | undefined
  /** Wall clock, ms: the client must not stay for longer. */
  readonly until: number | undefined
  readonly #to: MqttSession
  /** Monotonic, ms. */
  readonly #sinceMs: number
  #inbound: Inbound | undefined
  #outbound: Outbound | undefined
  #changes: SubscriptionChanges | undefined
  #rewriter: Rewriter | undefined
  #rates: ClientRates | undefined

  constructor(to: MqttSession, { attached, packet, identity }: ConnectedOptions) {
    this.#to = to
    this.session = attached
    this.connect = packet
    this.expirySeconds = to.expiryOf(expiryOf(packet))
    this.#sinceMs = to.services.clock.nowMs()
    this.user = identity.user
    this.isUnproved = identity.owner === ''
    this.access = identity.access
    this.until = identity.until
  }

  get tenant(): string {
    return homeOf(this.access)
  }

  /** Wall clock, ms. */
  get connectedAtMs(): number {
    const { clock } = this.#to.services
    return Math.round(clock.wallMs() - (clock.nowMs() - this.#sinceMs))
  }

  get inbound(): Inbound {
    this.#inbound ??= new Inbound({
      services: this.#to.services,
      from: this.#to,
      session: this.session,
      access: this.access,
      rewriter: this.rewriter,
      isBroker:
        this.connect.properties.userProperties?.some(([name]) => name === WAITS_FOR_ROOM) === true,
    })
    return this.#inbound
  }

  get outbound(): Outbound {
    if (this.#outbound !== undefined) return this.#outbound
    const { topicAliasMaximum = 0 } = this.connect.properties
    const outbound = new Outbound({
      services: this.#to.services,
      to: this.#to,
      window: windowOf(this.connect),
      aliasesMax: Math.min(topicAliasMaximum, OUTGOING_ALIASES_MAX),
      access: this.access,
    })
    outbound.attach(this.session)
    this.#outbound = outbound
    return outbound
  }

  get changes(): SubscriptionChanges {
    this.#changes ??= new SubscriptionChanges(this.#to, this)
    return this.#changes
  }

  get rewriter(): Rewriter {
    const { services, clientId } = this.#to
    this.#rewriter ??= new Rewriter(services.rules, { clientId, user: this.user })
    return this.#rewriter
  }

  /** Messages of the client so far. */
  get published(): number {
    return this.#inbound?.messages ?? 0
  }

  get owesAnswers(): boolean {
    return this.#inbound?.owesAnswers === true
  }

  get counts(): { messagesIn: number; messagesOut: number; dropped: number } {
    const { messages: messagesOut = 0, dropped = 0 } = this.#outbound ?? {}
    return { messagesIn: this.published, messagesOut, dropped }
  }

  /** Time alone changes nothing for this client: it has all that it was sent, and its right to stay does not end. */
  get isAtRest(): boolean {
    const hasAll = this.#to.outbox.pendingBytes === 0 && this.#outbound?.isAtRest !== false
    return hasAll && this.until === undefined
  }

  /** Messages that the client has not acknowledged. */
  get inFlight(): number {
    return this.#outbound?.inFlight ?? 0
  }

  /** Called about every second: whether the client has become slow, or has caught up. */
  checkPace(nowMs: number): 'slow' | 'caught-up' | undefined {
    if (this.#outbound === undefined && this.#to.outbox.pendingBytes === 0) return undefined
    return this.outbound.checkPace(nowMs, this.#to.services.policy().slowAfterMs)
  }

  /** Counts the client's packets since the last call; answers for how long not to read it, ms. */
  spend(sent: Sent): number {
    const { rates, admission } = this.#to.services
    // Subscribers' acknowledgements and pings do not wait for what the tenant's publishers have sent.
    const owedMs = admission.tenants?.spend(this.tenant, sent) ?? 0
    const tenantMs = sent.messages > 0 ? owedMs : 0
    if (rates.limits.isOpen) return tenantMs
    this.#rates ??= rates.enter(this.user, this.#to.transport.peer.listenerName)
    return Math.max(tenantMs, this.#rates.spend(sent))
  }

  /** It counts no more. */
  leave(): void {
    this.#rates?.leave()
    this.#to.services.admission.leave(this.user, this.tenant)
  }
}

/** Filters of the session that are not allowed any more, at the QoS that they have. */
export function forbiddenOf(
  session: AttachedSession,
  access: Access | undefined,
): readonly string[] {
  if (access === undefined) return []
  return session
    .subscriptions()
    .filter(({ filter, qos }) => !access.maySubscribe(ruledFilter(filter), qos))
    .map(({ filter }) => filter)
}

/** Before MQTT 5 a session either ends with its connection or is kept. */
export function expiryOf({ version, properties, cleanStart }: ConnectPacket): number {
  if (version === 5) return properties.sessionExpiryInterval ?? EXPIRES_AT_ONCE
  return cleanStart ? EXPIRES_AT_ONCE : EXPIRES_NEVER
}

/** Messages under way that the client allows. */
export function windowOf({ version, properties }: ConnectPacket): number {
  if (version < 5) return WINDOW_3X
  return Math.min(properties.receiveMaximum ?? WINDOW_MAX, WINDOW_MAX)
}
