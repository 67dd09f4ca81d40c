/**
 * SUBSCRIBE and UNSUBSCRIBE of one connection, in the order in which they came. [MQTT-4.6.0-1] Those that somebody has to
 * be asked for keep a PUBLISH or DISCONNECT behind them waiting, so that a client gets what it publishes after it has
 * subscribed. Packets of one kind that come in a row are asked for together.
 */
import { isShared } from '../../core/groups/shared-filter.ts'
import type { Connected } from './connected.ts'
import { isExclusive, subscribe } from './handlers/subscribe.ts'
import { unsubscribe } from './handlers/unsubscribe.ts'
import type { SubscribePacket, UnsubscribePacket } from './packets.ts'
import type { MqttSession } from './session.ts'

type ChangePacket = SubscribePacket | UnsubscribePacket

/** Filters that are asked for together. The client is not read while more of them wait. */
const FILTERS_MAX = 1_000

export class SubscriptionChanges {
  readonly #session: MqttSession
  readonly #connected: Connected
  readonly #waiting: ChangePacket[] = []
  #waitingFilters = 0
  #running = false

  constructor(session: MqttSession, connected: Connected) {
    this.#session = session
    this.#connected = connected
  }

  take(packet: ChangePacket): void {
    if (!this.#running && this.#holdsAtOnce(packet)) {
      void this.#change([packet])
      return
    }
    this.#waiting.push(packet)
    this.#waitingFilters += filtersIn(packet)
    if (!this.#running) void this.#run()
    else if (this.#waitingFilters > FILTERS_MAX) this.#session.transport.waitForOrder()
  }

  /** This broker knows the subscriptions of a session that ends with its connection in the same turn. */
  #holdsAtOnce(packet: ChangePacket): boolean {
    if (this.#connected.session.durable) return false
    const filters =
      packet.kind === 'unsubscribe'
        ? packet.filters
        : packet.subscriptions.map(({ filter }) => filter)
    return !filters.some((filter) => isShared(filter) || isExclusive(filter))
  }

  async #run(): Promise<void> {
    this.#running = true
    this.#session.transport.setOrdering(true)
    for (let next = this.#next(); next.length > 0; next = this.#next()) await this.#change(next)
    this.#running = false
    this.#session.transport.setOrdering(false)
  }

  #next(): ChangePacket[] {
    let filters = 0
    const { kind } = this.#waiting[0] ?? {}
    const end = this.#waiting.findIndex((packet) => {
      filters += filtersIn(packet)
      return packet.kind !== kind || filters > FILTERS_MAX
    })
    const next = this.#waiting.splice(0, end < 0 ? this.#waiting.length : Math.max(end, 1))
    for (const packet of next) this.#waitingFilters -= filtersIn(packet)
    return next
  }

  /** Resolves when all of them are answered. */
  #change(packets: ChangePacket[]): Promise<void> {
    const [session, connected] = [this.#session, this.#connected]
    return packets[0]?.kind === 'subscribe'
      ? subscribe(session, connected, packets as SubscribePacket[])
      : unsubscribe(session, connected, packets as UnsubscribePacket[])
  }
}

function filtersIn(packet: ChangePacket): number {
  return packet.kind === 'unsubscribe' ? packet.filters.length : packet.subscriptions.length
}
