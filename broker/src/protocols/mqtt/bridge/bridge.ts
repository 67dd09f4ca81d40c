/**
 * A bridge for as long as this broker has it: it keeps a conversation with the other side going. What is to be
 * carried out waits in the bridge's durable session, from the moment at which the bridge was made.
 */
import type { AttachedSession } from '../../../core/attached-session.ts'
import { effectiveQos, type Message, type Subscription } from '../../../core/message.ts'
import { KeptConnection, type KeptConnectionStatus } from '../../shared/kept-connection.ts'
import {
  attachOptions,
  type BridgeCounts,
  type BridgeServices,
  Conversation,
} from './conversation.ts'
import type { BridgeDefinition } from './definition.ts'

export interface BridgeStatus extends KeptConnectionStatus, Readonly<BridgeCounts> {
  readonly name: string
  readonly remote: string
}

export interface BridgeOptions extends BridgeServices {
  /** From 0 up to 1. */
  readonly random: () => number
  readonly onTrouble: (bridge: string, reason: string) => void
}

const NOBODY = {
  deliver: () => undefined,
  deliverShared: (_: unknown, done: () => void) => done(),
  push: () => undefined,
  evicted: () => undefined,
}

export class Bridge {
  readonly definition: BridgeDefinition
  readonly #options: BridgeOptions
  readonly #counts: BridgeCounts = { received: 0, sent: 0, looped: 0, refused: 0 }
  readonly #kept: KeptConnection
  #conversation: Conversation | undefined
  #isPrepared = false
  #hasStaleIds = false
  /** New filters whose retained messages are not all in the session yet. */
  readonly #uncopied = new Set<string>()
  /** The bit is no part of the standard: some brokers refuse it as an unknown version. */
  #hasBridgeBit: boolean

  constructor(definition: BridgeDefinition, options: BridgeOptions) {
    this.definition = definition
    this.#options = options
    this.#hasBridgeBit = definition.protocol === 4
    this.#kept = new KeptConnection({
      ...options,
      converse: (connected) => this.#converse(connected),
      onTrouble: (reason) => options.onTrouble(definition.name, reason),
    })
  }

  get status(): BridgeStatus {
    const { name, host, port, tls } = this.definition
    const remote = `${tls === undefined ? 'mqtt' : 'mqtts'}://${host}:${port}`
    return { name, remote, ...this.#kept.status, ...this.#counts }
  }

  /** Resolves when neither side has a connection of it. */
  stop(): Promise<void> {
    return this.#kept.stop(async () => this.#conversation?.end())
  }

  /** Its session has the filters that go out, and no others; what is retained for new ones waits in it. */
  async #prepare(): Promise<void> {
    const { messaging } = this.#options
    const { out } = this.definition
    const session = await messaging.attach(attachOptions(this.definition, 1), NOBODY)
    try {
      const wanted = out.map(({ filter, qos }) => subscriptionOf(filter, qos))
      const filters = new Set(out.map(({ filter }) => filter))
      const gone = session.filters().filter((filter) => !filters.has(filter))
      if (gone.length > 0) await session.unsubscribe(gone)
      if (wanted.length === 0) return
      const known = new Set(session.filters())
      for (const filter of filters) if (!known.has(filter)) this.#uncopied.add(filter)
      await session.readingRetained(() => this.#subscribe(session, wanted))
    } finally {
      await session.detach({ publishWill: false, expirySeconds: undefined })
    }
  }

  async #subscribe(session: AttachedSession, wanted: readonly Subscription[]): Promise<void> {
    await session.subscribe(wanted)
    for (const subscription of wanted) {
      if (!this.#uncopied.has(subscription.filter)) continue
      await this.#options.messaging.retainedPages(subscription.filter, async (kept) => {
        const messages = session.newestRetained(kept).flatMap((stored) => {
          const qos = effectiveQos(stored, [subscription])
          const message: Message = { ...stored, qos, retain: true, token: '' }
          return qos === 0 ? [] : [{ message, identifiers: [] }]
        })
        if (messages.length > 0) await session.enqueue(messages)
        return true
      })
      this.#uncopied.delete(subscription.filter)
    }
  }

  async #converse(connected: () => void): Promise<string> {
    if (!this.#isPrepared) await this.#prepare()
    this.#isPrepared = true
    if (this.#kept.isStopped) return ''
    const conversation = new Conversation(this.definition, this.#options, this.#counts)
    conversation.onRefusal = (reason) => this.#kept.failed(reason)
    conversation.hasStaleIds = this.#hasStaleIds
    this.#conversation = conversation
    try {
      const refused = await conversation.begin(this.#hasBridgeBit)
      connected()
      if (refused.length > 0) {
        this.#kept.failed(`the other side refused the filter ${refused.join(', ')}`)
      }
      return await conversation.ended
    } finally {
      if (conversation.isVersionRefused) this.#hasBridgeBit = false
      this.#hasStaleIds = conversation.hasStaleIds
      this.#conversation = undefined
      await conversation.end()
    }
  }
}

function subscriptionOf(filter: string, qos: 0 | 1 | 2): Subscription {
  return { filter, qos, noLocal: true, retainAsPublished: true, identifier: 0 }
}
