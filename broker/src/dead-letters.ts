/** Messages that sessions will not get are counted here, and published where the settings say. */
import type { Settings } from './cluster/settings.ts'
import type { Message } from './core/message.ts'
import type { MessageMappings } from './core/message-mappings.ts'
import type { Clock } from './core/ports/clock.ts'
import { NamedCounts } from './core/ports/telemetry.ts'
import type { Loss, SessionLosses } from './core/sessions/session-losses.ts'
import { qualified, tenantOfName, unqualified } from './core/tenants.ts'

export interface DeadLettersOptions {
  readonly rules: () => DeadLetterRules
  /** How near storage is to refusing what adds, 0 to 1. */
  readonly pressure: () => number
  readonly onFilling: (session: string, messages: number) => void
  readonly clock: Clock
  readonly mappings: MessageMappings
  /** Settles when the message is with everyone who may have it. */
  readonly publish: (message: Message) => Promise<void>
}

export interface DeadLetterRules {
  /** Undefined: lost messages are gone. */
  readonly prefix: string | undefined
  readonly messagesMax: number
  /** Pressure from which on clients that are away have little kept for them. */
  readonly pressureMax: number
}

/** Kept for a client that is away while storage is short of room. */
const AWAY_MESSAGES_MAX = 1_000

const RETRY_MS = 1_000

export class DeadLetters implements SessionLosses {
  readonly #options: DeadLettersOptions
  /** Since the process began, by reason. */
  readonly lostCounts = new NamedCounts()
  readonly letterCounts = new NamedCounts()
  sessionsExpired = 0
  #stopped = false

  constructor(options: DeadLettersOptions) {
    this.#options = options
  }

  messagesMax(isAway: boolean): number {
    const { rules, pressure } = this.#options
    const { messagesMax, pressureMax } = rules()
    if (!isAway || pressure() < pressureMax) return messagesMax
    return Math.min(messagesMax, AWAY_MESSAGES_MAX)
  }

  filling(session: string, messages: number): void {
    this.#options.onFilling(session, messages)
  }

  lost(message: Message, { reason, session }: Loss): Promise<void> | undefined {
    this.lostCounts.add(reason)
    const { rules, clock, mappings } = this.#options
    const { prefix } = rules()
    if (prefix === undefined) return undefined
    const about = { prefix, reason, session, nowMs: clock.wallMs() }
    const letter = deadLetterOf(message, about, mappings)
    if (letter === undefined) return undefined
    return this.#publish(letter).then(() => this.letterCounts.add(reason))
  }

  /** A message was delivered, but is not retained: there are too many. */
  retainedUnkept(): void {
    this.lostCounts.add('retained-limit')
  }

  sessionExpired(): void {
    this.sessionsExpired++
  }

  stop(): void {
    this.#stopped = true
  }

  /** Does not settle any more when the broker stops: the next owner begins again. */
  async #publish(letter: Message): Promise<void> {
    const { publish, clock } = this.#options
    for (;;) {
      try {
        await publish(letter)
        return
      } catch {
        await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve))
      }
      if (this.#stopped) await new Promise(() => undefined)
    }
  }
}

export function deadLetterRulesOf(settings: Settings): DeadLetterRules {
  return {
    prefix: settings.get('mqtt.dead-letter-address') ?? undefined,
    messagesMax: settings.get('mqtt.session-messages-max'),
    // Without any pressure there is nothing to spare.
    pressureMax: Math.max(0.01, settings.get('mqtt.session-storage-percent') / 100),
  }
}

interface Death extends Loss {
  /** The address of the letter begins with it. */
  readonly prefix: string
  /** Wall clock. */
  readonly nowMs: number
}

const REASON = 'dead-letter-reason'
const ADDRESS_BYTES_MAX = 65_535

/**
 * A message that its session will not get, as it is published for those who look after such messages: with its story in
 * headers, and without its time to live. Undefined: it is one already, and must not run in circles.
 */
function deadLetterOf(
  message: Message,
  { prefix, reason, session, nowMs }: Death,
  mappings: MessageMappings,
): Message | undefined {
  const isOne = mappings.headersOf(message).some(([name]) => name === REASON)
  const topic = unqualified(message.address)
  if (isOne || topic.startsWith(`${prefix}/`)) return undefined
  const story: [name: string, text: string][] = [
    [REASON, reason],
    ['dead-letter-session', unqualified(session)],
    ['dead-letter-topic', topic],
    ['dead-letter-published-at', timeOf(message.timestampMs)],
    ['dead-letter-at', timeOf(nowMs)],
  ]
  if (message.expiresAtMs !== 0) {
    story.push(['dead-letter-expires-at', timeOf(message.expiresAtMs)])
  }
  const headers = story.map(([name, text]) => [name, Buffer.from(text)] as const)
  const address = `${prefix}/${topic}`
  return {
    // The address is in the story too.
    address: qualified(
      tenantOfName(message.address),
      Buffer.byteLength(address) > ADDRESS_BYTES_MAX ? prefix : address,
    ),
    qos: 1,
    retain: false,
    payload: message.payload,
    ...mappings.withHeaders(message, headers),
    timestampMs: nowMs,
    expiresAtMs: 0,
    publisher: message.publisher,
    token: '',
  }
}

function timeOf(ms: number): string {
  // Clients name times that no date has.
  return new Date(ms).toJSON() ?? String(ms)
}
