/**
 * The connections to this broker that give one client id. They are usually one client's, but an id is only an address and
 * a name, so programs on one machine or in containers may share it. Apache RocketMQ keeps groups by connection, and such
 * programs work there while their groups differ.
 */
import type { Channel, Client } from './clients.ts'

export interface Heartbeat {
  readonly client: Client
  /** The names of the client's groups of consumers, of which it may have thousands. */
  readonly groups: ReadonlySet<string>
  /** The topics whose transactions the connection may be asked about; undefined: none. */
  readonly mayDecide: ((topic: string) => boolean) | undefined
  /** Monotonic, ms. */
  readonly seenMs: number
}

export function withGroups(client: Client): Pick<Heartbeat, 'client' | 'groups'> {
  return { client, groups: new Set(client.consumers.map(({ groupName }) => groupName)) }
}

export class Namesakes {
  /** The oldest connection comes first. */
  readonly beats = new Map<Channel, Heartbeat>()
  /** The client as the brokers were told, in JSON. */
  announced = ''

  /** One client with the groups of all connections; where they differ, the newest one counts. Undefined: there are none. */
  joined(): Client | undefined {
    const clients = Array.from(this.beats.values(), ({ client }) => client)
    const newest = clients.at(-1)
    if (newest === undefined || clients.length === 1) return newest
    const all = clients.flatMap(({ consumers }) => consumers)
    return {
      ...newest,
      producers: [...new Set(clients.flatMap(({ producers }) => producers))],
      consumers: [...new Map(all.map((consumer) => [consumer.groupName, consumer])).values()],
    }
  }

  /** The connections of a group of consumers. */
  consumersOf(group: string | undefined): Channel[] {
    return this.#where(({ groups }) => group !== undefined && groups.has(group))
  }

  /** The connections that may be asked about a transaction. Anybody can name a group, and a check has the whole message. */
  decidersOf(group: string, topic: string): Channel[] {
    return this.#where(
      ({ client, mayDecide }) => client.producers.includes(group) && mayDecide?.(topic) === true,
    )
  }

  /** The connection that is asked: the group's that was heard last, since an older one may be dead; or else the oldest. */
  channelFor(group: string | undefined): Channel | undefined {
    const seenMs = (channel: Channel) => this.beats.get(channel)?.seenMs ?? 0
    const members = this.consumersOf(group).sort((a, b) => seenMs(a) - seenMs(b))
    return members.at(-1) ?? this.beats.keys().next().value
  }

  /**
   * The connections that are told: all of the group, or else all of the user that had the id first. A reply does not say which
   * of them has asked, and clients drop one that they do not wait for.
   */
  listenersOf(group: string | undefined): Channel[] {
    if (group !== undefined) return this.consumersOf(group)
    const all = [...this.beats.keys()]
    return all.filter(({ user }) => user === all[0]?.user)
  }

  #where(isWanted: (beat: Heartbeat) => boolean): Channel[] {
    return [...this.beats].flatMap(([channel, beat]) => (isWanted(beat) ? channel : []))
  }
}
