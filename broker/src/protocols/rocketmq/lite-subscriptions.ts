/**
 * Lite topics that clients have subscribed to, at every broker: a client tells one broker of them, and receives from all.
 * Nothing is stored, since clients say all of it again every half minute.
 */
import type { Clock } from '../../core/ports/clock.ts'
import { RocketMqError } from './errors.ts'
import { CLIENT_SILENCE_MS, LITE_CLIENTS_MAX } from './limits.ts'

export interface LiteChange {
  readonly clientId: string
  /** `replace`: it has no others; `end`: it has none any more. */
  readonly action: 'add' | 'remove' | 'replace' | 'end'
  readonly lites: readonly string[]
  /** Tools ask for these two, which older brokers do not tell. `topic` is an id. */
  readonly group?: string | undefined
  readonly topic?: string | undefined
}

interface Subscriber extends Pick<LiteChange, 'clientId' | 'group' | 'topic'> {
  readonly lites: ReadonlySet<string>
}

interface Subscribed {
  group?: string | undefined
  topic?: string | undefined
  readonly lites: Set<string>
  /** False: it has only asked for messages, which anybody can do under any id. */
  hasSubscribed: boolean
  seenMs: number
  /** Polls that a change ends, since they wait for the wrong lite topics then. */
  readonly polls: Set<AbortController>
}

const NOTHING: readonly string[] = []

export class LiteSubscriptions {
  readonly #clock: Clock
  readonly #clients = new Map<string, Subscribed>()
  #lookedMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  has(clientId: string): boolean {
    return this.#clients.get(clientId)?.hasSubscribed === true
  }

  includes(clientId: string, lite: string): boolean {
    return this.#clients.get(clientId)?.lites.has(lite) === true
  }

  all(): readonly Subscriber[] {
    this.#forget()
    return [...this.#clients].map(([clientId, known]) => ({ ...known, clientId }))
  }

  /** Gives a new client its place. Throws RocketMqError liteQuotaExceeded: there is none left. */
  of(clientId: string): { readonly lites: readonly string[] } & Pick<Subscribed, 'polls'> {
    if (!this.#clients.has(clientId)) {
      this.#forget()
      if (this.#clients.size >= LITE_CLIENTS_MAX) {
        const why = `lite topics have at most ${LITE_CLIENTS_MAX} clients`
        throw new RocketMqError('liteQuotaExceeded', why)
      }
    }
    const { lites, polls } = this.#of(clientId)
    return { lites: lites.size === 0 ? NOTHING : [...lites], polls }
  }

  #of(clientId: string): Subscribed {
    const known = this.#clients.get(clientId)
    if (known !== undefined) return known
    const seenMs = this.#clock.nowMs()
    const made = {
      lites: new Set<string>(),
      hasSubscribed: false,
      seenMs,
      polls: new Set<AbortController>(),
    }
    this.#clients.set(clientId, made)
    return made
  }

  /** Never refuses: the broker that the client has told has given it a place. */
  apply({ clientId, action, lites, group, topic }: LiteChange): void {
    this.#forget()
    const known = this.#of(clientId)
    known.seenMs = this.#clock.nowMs()
    known.hasSubscribed = true
    known.group = group
    known.topic = topic
    const before = known.lites.size
    const isSame = action === 'replace' && lites.every((lite) => known.lites.has(lite))
    if (isSame && lites.length === before) return
    if (action === 'replace' || action === 'end') known.lites.clear()
    for (const lite of lites) {
      if (action === 'remove') known.lites.delete(lite)
      else known.lites.add(lite)
    }
    if ((action === 'add' || action === 'remove') && known.lites.size === before) return
    for (const poll of known.polls) poll.abort()
    if (action === 'end') this.#clients.delete(clientId)
  }

  /** Clients that have gone without a word. */
  #forget(): void {
    const nowMs = this.#clock.nowMs()
    if (nowMs - this.#lookedMs < CLIENT_SILENCE_MS) return
    this.#lookedMs = nowMs
    for (const [clientId, { seenMs }] of this.#clients) {
      if (nowMs - seenMs > CLIENT_SILENCE_MS) this.#clients.delete(clientId)
    }
  }
}
