/**
 * The clients of all brokers and the groups that they are in, at every broker: each tells the others of those that are
 * connected to it, and again from time to time. Nothing is stored, since clients beat anew wherever they connect. A client
 * is a member while it is connected to any broker, so that the death of one changes no group.
 */
import type { Clock, Timer } from '../../core/ports/clock.ts'
import type { Answer } from './call.ts'
import type { Fields } from './codec/remoting-command.ts'
import { RocketMqError } from './errors.ts'
import { ANNOUNCE_MS, CLIENT_SILENCE_MS } from './limits.ts'
import { type LiteChange, LiteSubscriptions } from './lite-subscriptions.ts'
import { encodeCheck } from './mapping.ts'
import { Namesakes, withGroups } from './namesakes.ts'
import { Notices } from './notices.ts'
import type { ConsumerData, SubscriptionData } from './packets.ts'
import type { Check } from './shards/halves.ts'

export interface Client {
  readonly clientId: string
  /** Address and port, as its broker sees it. */
  readonly remote: string
  readonly version: number
  /** The client's own word for its language; absent: it has not said, or its broker is an older one. */
  readonly language?: string | undefined
  readonly producers: readonly string[]
  readonly consumers: readonly ConsumerData[]
  /** It gets messages of lite topics only. */
  readonly isLite?: boolean
}

/** `all`: it has no others but those whose ids are in `gone`, which are told apart. `ask`: it has begun, and has none. */
export interface ClientNews {
  readonly node: string
  readonly kind: 'all' | 'changed' | 'ask' | 'rebalance' | 'check' | 'push' | 'lite'
  readonly clients: readonly Client[]
  /** Ids of clients; those of groups that are to look at their queues anew. */
  readonly gone: readonly string[]
  readonly check?: RemoteCheck
  readonly push?: RemotePush
  readonly lite?: LiteChange
}

/** A request of a broker to a client. */
export interface Push {
  readonly clientId: string
  readonly code: number
  readonly fields: Fields
  readonly body: Buffer
}

/** Base64; `to`: the broker that has the client. Brokers of the version before leave it empty, and name a group. */
interface RemotePush extends Omit<Push, 'body'> {
  readonly to: string
  readonly group?: string
  readonly body: string
}

/** The broker that has a producer of the group, and the message as consumers would get it, in base64. */
export interface RemoteCheck extends Omit<Check, 'content'> {
  readonly to: string
  readonly message: string
  readonly uniqueKey: string
}

export interface ClientLinks {
  /** To every other broker, at most once. */
  send(news: ClientNews): void
  listen(take: (news: ClientNews) => void): void
}

/** The connection of a client to this broker. */
export interface Channel {
  /** Absent: it takes no replies. */
  readonly user?: string | undefined
  /** The members of a group have changed. */
  groupChanged(group: string): void
  /** The client is to say what has become of a transaction of its group. */
  checkTransaction(check: RemoteCheck): void
  /** Clients of version 5 take no requests of Remoting. */
  push?(push: Push): void
  /** Resolves with the client's answer, if there is one. */
  ask?(push: Push): Promise<Answer>
}

export interface ClientTableOptions {
  readonly self: string
  readonly clock: Clock
  readonly links: ClientLinks
  /** Whether the broker is a member of the cluster. */
  readonly isMember: (node: string) => boolean
}

interface Consuming {
  readonly client: Client
  readonly consumer: ConsumerData
}

const CHECK_MS = 10_000
/** A client's time for an answer: tools wait for 15 s. */
const ANSWER_MS = 10_000
/** Longest time that a client keeps a message without a word about it, as other brokers have it. */
const KEPT_MS_MAX = 3 * 3_600_000
const NOBODY: readonly string[] = []

export class ClientTable {
  readonly #options: ClientTableOptions
  readonly #here = new Map<string, Namesakes>()
  /** Clients by their ids, by broker; this one included. */
  readonly #byNode = new Map<string, Map<string, Client>>()
  /** Members, and how many brokers each is connected to, by group. */
  readonly #groups = new Map<string, Map<string, number>>()
  /** By group, and then by broker and client id. Each pull asks for its group, and must not cost a look at every client. */
  readonly #consumers = new Map<string, Map<string, Consuming>>()
  readonly #notices: Notices
  readonly #timers: Timer[] = []
  readonly lite: LiteSubscriptions
  /** These brokers have told of all their clients. */
  readonly #heard = new Set<string>()
  readonly #madeMs: number
  /** This grows whenever a client of this broker comes, goes or changes its groups. */
  changes = 0
  #toldMs = 0
  #isStopped = false

  constructor(options: ClientTableOptions) {
    this.#options = options
    this.#madeMs = options.clock.nowMs()
    this.#notices = new Notices(options.clock, (group) => this.#notify(group))
    this.lite = new LiteSubscriptions(options.clock)
  }

  start(): void {
    const { links, self } = this.#options
    links.listen((news) => news.node !== self && this.#hear(news))
    links.send({ node: self, kind: 'ask', clients: [], gone: NOBODY })
    this.#check()
  }

  stop(): void {
    this.#isStopped = true
    for (const timer of this.#timers) timer.cancel()
    this.#notices.stop()
  }

  /** The clients of every broker; one that is connected to several comes once for each. */
  *all(): Generator<Client> {
    for (const clients of this.#byNode.values()) yield* clients.values()
  }

  /** The clients of this broker, once for each connection, and when each was last heard of; wall clock, ms. */
  here(): readonly { client: Client; heardMs: number }[] {
    const { clock } = this.#options
    const aheadMs = clock.wallMs() - clock.nowMs()
    const beats = [...this.#here.values()].flatMap(({ beats }) => [...beats.values()])
    return beats.map(({ client, seenMs }) => ({ client, heardMs: Math.round(seenMs + aheadMs) }))
  }

  /**
   * Names the connection of a client to this broker, which keeps what the client was given by it: clients settle messages at the
   * broker that gave them only. Undefined: the client has not told of itself.
   */
  keeperOf(clientId: string, forMs = KEPT_MS_MAX): string | undefined {
    const { self, clock } = this.#options
    // Brokers of the version before read the time as a beginning, so a short life is one that began long ago.
    const sinceMs = clock.wallMs() + forMs - KEPT_MS_MAX
    return this.#here.has(clientId) ? `${sinceMs} ${self} ${clientId}` : undefined
  }

  /** At every broker. A client that says nothing for hours has forgotten what it was given. */
  isAlive(keeper: string): boolean {
    const [sinceMs = '', node = '', ...clientId] = keeper.split(' ')
    const { self, clock, isMember } = this.#options
    if (clock.wallMs() - Number(sinceMs) > KEPT_MS_MAX) return false
    // A broker that has just started owns queues before it knows the clients of the others.
    const isUnheard = !this.#heard.has(node) && clock.nowMs() - this.#madeMs < 2 * ANNOUNCE_MS
    if (isUnheard && node !== self) return isMember(node)
    return this.#byNode.get(node)?.has(clientId.join(' ')) === true
  }

  /** Ids of the members of a group, in order. */
  members(group: string): readonly string[] {
    return [...(this.#groups.get(group)?.keys() ?? NOBODY)].sort()
  }

  /** The members of a group, those that pop included; one that is connected to several brokers comes once for each. */
  consumersOf(group: string): readonly Consuming[] {
    return [...(this.#consumers.get(group)?.values() ?? [])]
  }

  /** By the newest of its members that is known; undefined: the group has none that wants the topic. */
  subscription(group: string, topic: string): SubscriptionData | undefined {
    let newest: SubscriptionData | undefined
    for (const { consumer } of this.consumersOf(group)) {
      const found = consumer.subscriptionDataSet?.find((each) => each.topic === topic)
      if (found && (found.subVersion ?? 0) >= (newest?.subVersion ?? 0)) newest = found
    }
    return newest
  }

  /** A client is there, with everything that it says of itself. */
  beat(client: Client, channel: Channel, mayDecide?: (topic: string) => boolean): void {
    const known = this.#here.get(client.clientId) ?? new Namesakes()
    const before = known.beats.get(channel)?.groups
    const seenMs = this.#options.clock.nowMs()
    known.beats.set(channel, { ...withGroups(client), mayDecide, seenMs })
    this.#here.set(client.clientId, known)
    this.#announce([client.clientId])
    // The client may have asked this broker for its group before the news of it came, and would ask again only after 20 s.
    for (const { groupName } of client.consumers) {
      if (!before?.has(groupName)) channel.groupChanged(groupName)
    }
  }

  /** A client that has not told of itself yet is known by its id at least. */
  meet(client: Client, channel: Channel): void {
    if (!this.#here.get(client.clientId)?.beats.has(channel)) this.beat(client, channel)
  }

  /** It has nothing new to say. */
  seen(clientId: string): void {
    const beats = this.#here.get(clientId)?.beats
    const seenMs = this.#options.clock.nowMs()
    for (const [channel, beat] of beats ?? []) beats?.set(channel, { ...beat, seenMs })
  }

  remove(clientId: string): void {
    if (this.#here.delete(clientId)) this.#changeHere([], [clientId])
  }

  /** The client leaves these groups; undefined: it has none of the kind to leave. */
  leave(
    clientId: string,
    { producer, consumer }: { producer?: string | undefined; consumer?: string | undefined },
    from: Channel,
  ): void {
    const beats = this.#here.get(clientId)?.beats
    if (beats === undefined) return
    // A namesake in the same group stays, if the connection that leaves can be told from it.
    const isKnown = beats.has(from)
    for (const [channel, { client, ...beat }] of beats) {
      if (isKnown && channel !== from) continue
      const producers = client.producers.filter((group) => group !== producer)
      const consumers = client.consumers.filter(({ groupName }) => groupName !== consumer)
      if (producers.length + consumers.length === 0) beats.delete(channel)
      else beats.set(channel, { ...beat, ...withGroups({ ...client, producers, consumers }) })
    }
    this.#announce([clientId])
  }

  /** Every member of the group looks at once which queues it may have. */
  rebalance(group: string): void {
    const { self: node, links } = this.#options
    this.#notices.tell(group)
    links.send({ node, kind: 'rebalance', clients: [], gone: [group] })
  }

  /** Asks one of the producers of the group, each time another; nobody if there is none. */
  check({ content, ...check }: Check): void {
    const { self: node, links } = this.#options
    const nodes = this.#nodesOf(check.group)
    const to = nodes[check.checks % Math.max(1, nodes.length)]
    if (to === undefined) return
    const asked = { ...check, to, ...encodeCheck(check, content) }
    if (to === node) this.#checkHere(asked)
    else links.send({ node, kind: 'check', clients: [], gone: NOBODY, check: asked })
  }

  /** Tells every broker. */
  changeLite(lite: LiteChange): void {
    const { self: node, links } = this.#options
    this.lite.apply(lite)
    links.send({ node, kind: 'lite', clients: [], gone: NOBODY, lite })
  }

  /** A broker that has just started knows it from the others only. Undefined: the client has told no broker of itself. */
  isLite(clientId: string): boolean | undefined {
    if (this.lite.has(clientId)) return true
    for (const clients of this.#byNode.values()) {
      const client = clients.get(clientId)
      if (client !== undefined) return client.isLite === true
    }
    return undefined
  }

  /** A broker that the client is connected to: one where it is in the request's group first, then this one. Undefined: none. */
  nodeOf(request: Pick<Push, 'clientId' | 'fields'>): string | undefined {
    const clientAt = (node: string) => this.#byNode.get(node)?.get(request.clientId)
    const nodes = [this.#options.self, ...this.#byNode.keys()].filter(clientAt)
    const isMemberAt = (node: string) =>
      clientAt(node)?.consumers.some(({ groupName }) => groupName === groupOf(request))
    return nodes.find(isMemberAt) ?? nodes[0]
  }

  /** The answer of a client that is connected here. Rejects with RocketMqError: consumerNotOnline, consumeTimeout. */
  ask(push: Push): Promise<Answer> {
    const { clientId } = push
    const channel = this.#here.get(clientId)?.channelFor(groupOf(push))
    if (channel?.ask === undefined) {
      const message = `the client ${clientId} is not online`
      return Promise.reject(new RocketMqError('consumerNotOnline', message))
    }
    const answer = channel.ask(push)
    return new Promise((resolve, reject) => {
      const timer = this.#options.clock.after(ANSWER_MS, () => {
        reject(new RocketMqError('consumeTimeout', `the client ${clientId} does not answer`))
      })
      void answer.then(resolve, reject).finally(() => timer.cancel())
    })
  }

  /** False: the client is not connected to any broker. */
  tell(push: Push): boolean {
    const { self: node, links } = this.#options
    const to = this.nodeOf(push)
    if (to === undefined) return false
    const told = { ...push, to, body: push.body.toString('base64') }
    if (to === node) this.#pushHere(told)
    else links.send({ node, kind: 'push', clients: [], gone: NOBODY, push: told })
    return true
  }

  #pushHere(push: RemotePush | undefined): void {
    if (push === undefined || (push.to !== '' && push.to !== this.#options.self)) return
    const { to: _, ...told } = { ...push, body: Buffer.from(push.body, 'base64') }
    if (push.group === undefined) {
      const channels = this.#here.get(push.clientId)?.listenersOf(groupOf(push)) ?? []
      for (const channel of channels) channel.push?.(told)
      return
    }
    for (const known of this.#here.values()) known.consumersOf(push.group)[0]?.push?.(told)
  }

  /** The brokers that have a producer of the group. */
  #nodesOf(group: string): readonly string[] {
    return [...this.#byNode].flatMap(([name, clients]) =>
      [...clients.values()].some(({ producers }) => producers.includes(group)) ? name : [],
    )
  }

  #checkHere(check: RemoteCheck | undefined): void {
    if (check === undefined || check.to !== this.#options.self) return
    const { group, topic, checks } = check
    const channels = [...this.#here.values()].flatMap((known) => known.decidersOf(group, topic))
    // A producer that hangs must not get every check.
    const turn = Math.floor(checks / Math.max(1, this.#nodesOf(group).length))
    channels[turn % channels.length]?.checkTransaction(check)
  }

  /** Its connection is closed. */
  closed(channel: Channel): void {
    const changed: string[] = []
    for (const [clientId, { beats }] of this.#here) {
      if (beats.delete(channel)) changed.push(clientId)
    }
    this.#announce(changed)
  }

  /** Members of the cluster have changed: the clients of a broker that is gone are those of others, or nobody's. */
  membersChanged(): void {
    const { self, isMember } = this.#options
    for (const node of [...this.#byNode.keys()]) {
      if (node !== self && !isMember(node)) this.#replace(node, [], NOBODY)
    }
  }

  /** The clients of this broker as every broker knows them. */
  #announced(): ReadonlyMap<string, Client> | undefined {
    return this.#byNode.get(this.#options.self)
  }

  /** Tells the brokers what has changed about these clients of this one. */
  #announce(clientIds: readonly string[]): void {
    const [clients, gone]: [Client[], string[]] = [[], []]
    for (const clientId of clientIds) {
      const known = this.#here.get(clientId)
      const client = known?.joined()
      if (known === undefined || client === undefined) {
        this.#here.delete(clientId)
        gone.push(clientId)
        continue
      }
      const text = JSON.stringify({ ...client, remote: '' })
      if (known.announced !== text) clients.push(client)
      known.announced = text
    }
    if (clients.length + gone.length > 0) this.#changeHere(clients, gone)
  }

  #changeHere(clients: readonly Client[], gone: readonly string[]): void {
    const { self: node, links } = this.#options
    this.changes++
    this.#change(node, clients, gone)
    links.send({ node, kind: 'changed', clients, gone })
  }

  #hear({ node, kind, clients, gone, check, push, lite }: ClientNews): void {
    if (lite !== undefined) this.lite.apply(lite)
    if (kind === 'ask') {
      this.#replace(node, [], NOBODY)
      this.#tellAll()
    }
    if (kind === 'rebalance') for (const group of gone) this.#notices.tell(group)
    else if (kind === 'check') this.#checkHere(check)
    else if (kind === 'push') this.#pushHere(push)
    else if (kind === 'all') this.#replace(node, clients, gone)
    else if (kind === 'changed') this.#change(node, clients, gone)
  }

  #tellAll(): void {
    const { self: node, links, clock } = this.#options
    this.#toldMs = clock.nowMs()
    const clients = [...(this.#announced()?.values() ?? [])]
    links.send({ node, kind: 'all', clients, gone: NOBODY })
  }

  #replace(node: string, clients: readonly Client[], others: readonly string[]): void {
    this.#heard.add(node)
    const now = new Set([...others, ...clients.map(({ clientId }) => clientId)])
    const gone = [...(this.#byNode.get(node)?.keys() ?? [])].filter((id) => !now.has(id))
    this.#change(node, clients, gone)
  }

  #change(node: string, clients: readonly Client[], gone: readonly string[]): void {
    const known = this.#byNode.get(node) ?? new Map<string, Client>()
    const changed = new Set<string>()
    const next = [...clients.map((client) => [client.clientId, client] as const)]
    for (const [clientId, client] of [...next, ...gone.map((id) => [id, undefined] as const)]) {
      const old = known.get(clientId)
      // The new state is counted first, so that a member that stays is never missing.
      this.#count(client, 1, changed)
      this.#count(old, -1, changed)
      this.#index(`${node} ${clientId}`, old, client)
      if (client === undefined) known.delete(clientId)
      else known.set(clientId, client)
    }
    if (known.size === 0) this.#byNode.delete(node)
    else this.#byNode.set(node, known)
    for (const group of changed) this.#notices.tell(group)
  }

  #index(place: string, old: Client | undefined, client: Client | undefined): void {
    for (const consumer of client?.consumers ?? []) {
      const all = this.#consumers.get(consumer.groupName) ?? new Map<string, Consuming>()
      this.#consumers.set(
        consumer.groupName,
        all.set(place, { client: client as Client, consumer }),
      )
    }
    for (const { groupName } of old?.consumers ?? []) {
      const all = this.#consumers.get(groupName)
      if (all?.get(place)?.client !== client) all?.delete(place)
      if (all?.size === 0) this.#consumers.delete(groupName)
    }
  }

  /** `changed` gets the groups that gain or lose a member. */
  #count(client: Client | undefined, by: 1 | -1, changed: Set<string>): void {
    if (client === undefined) return
    for (const { groupName, consumeType } of client.consumers) {
      // They have no queues of their own: the others must not leave them any.
      if (consumeType === 'CONSUME_POP') continue
      const members = this.#groups.get(groupName) ?? new Map<string, number>()
      const count = (members.get(client.clientId) ?? 0) + by
      if (count === 0 || !members.has(client.clientId)) changed.add(groupName)
      if (count > 0) members.set(client.clientId, count)
      else members.delete(client.clientId)
      if (members.size === 0) this.#groups.delete(groupName)
      else this.#groups.set(groupName, members)
    }
  }

  #notify(group: string): number {
    const ids = new Set(this.consumersOf(group).map(({ client }) => client.clientId))
    for (const id of ids) {
      for (const channel of this.#here.get(id)?.consumersOf(group) ?? [])
        channel.groupChanged(group)
    }
    return ids.size
  }

  #check(): void {
    if (this.#isStopped) return
    const { clock } = this.#options
    const nowMs = clock.nowMs()
    const changed = new Set<string>()
    for (const [clientId, { beats }] of this.#here) {
      for (const [channel, { seenMs }] of beats) {
        if (nowMs - seenMs > CLIENT_SILENCE_MS && beats.delete(channel)) changed.add(clientId)
      }
    }
    this.#announce([...changed])
    if (nowMs - this.#toldMs >= ANNOUNCE_MS) this.#tellAll()
    this.#timers[0] = clock.after(CHECK_MS, () => this.#check())
  }
}

/** The group of consumers that a request is about; requests differ in what they call it. */
function groupOf({ fields }: Pick<Push, 'fields'>): string | undefined {
  return fields['consumerGroup'] ?? fields['group']
}
