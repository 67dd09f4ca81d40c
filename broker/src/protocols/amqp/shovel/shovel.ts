/**
 * A shovel for as long as this broker has it: takes messages from a queue, there or here, publishes them at the other side,
 * and acknowledges each when that side has confirmed it. What was under way when a side dies comes again.
 */
import type { Clock, Timer } from '../../../core/ports/clock.ts'
import { KeptConnection, type KeptConnectionStatus } from '../../shared/kept-connection.ts'
import type { Task } from '../../shared/task-host.ts'
import { EMPTY_TABLE, long, text } from '../codec/field-table.ts'
import type { FrameView, TakeFrame } from '../codec/frame-reader.ts'
import { changeHeaders, changeProperties, decodeProperties, FLAG } from '../codec/properties.ts'
import { LINK_TAG } from '../consumer.ts'
import { fitted, plainOf, STREAM_OFFSET } from '../mapping.ts'
import type { Field, MethodOf } from '../packets.ts'
import type { AmqpServices } from '../services.ts'
import { type Carried, type ChannelEvents, ClientChannel } from './client-channel.ts'
import { RemoteLink } from './connection.ts'
import { type ShovelDefinition, type ShovelSide, uriOf } from './definition.ts'
import type { Link } from './link.ts'
import { LocalLink } from './local-link.ts'
import { type Bound, ensureQueue, openSource, type Source } from './sources.ts'

export interface ShovelOptions {
  readonly services: AmqpServices
  readonly clock: Clock
  /** From 0 up to 1. */
  readonly random: () => number
  readonly onTrouble: (shovel: string, reason: string) => void
  /** All that it was to move has gone: its definition is to go as well. */
  readonly onDone: (definition: ShovelDefinition) => void
}

/** Names the shovels among the connected clients of a broker. */
export const SHOVEL = 'shovel'

export interface ShovelStatus extends KeptConnectionStatus {
  readonly name: string
  readonly source: string
  readonly destination: string
  /** Messages that the destination has confirmed. */
  readonly moved: number
  /** Messages that had been where they would have gone. */
  readonly looped: number
}

interface Side {
  readonly link: Link
  readonly channel: ClientChannel
}

/** How often a link of federation looks at the bindings, or the consumers, that it serves. */
const FOLLOW_MS = 500
/** A stream that does not repeat a message in this time was made anew, and would give nothing until it is as long again. */
const REPEATED_MS = 30_000
/**
 * Tells where a copied message has been, as federation of RabbitMQ does: two clusters that copy from each other do not send
 * it round.
 */
const RECEIVED_FROM = 'x-received-from'
const CLUSTER = 'cluster-name'

export class Shovel implements Task<ShovelDefinition> {
  readonly definition: ShovelDefinition
  readonly #options: ShovelOptions
  readonly #kept: KeptConnection
  readonly #bindings = new Map<string, Bound>()
  #run: Run | undefined
  #offset: Field | undefined
  #moved = 0
  #looped = 0
  /** The sum of moved and looped messages at which `delete-after` ends it. */
  #goal = 0
  #isDone = false

  constructor(definition: ShovelDefinition, options: ShovelOptions) {
    this.definition = definition
    this.#options = options
    this.#kept = new KeptConnection({
      ...options,
      retryMsMax: definition.retryMsMax,
      converse: (connected) => this.#converse(connected),
      onTrouble: (reason) => options.onTrouble(definition.name, reason),
    })
  }

  get status(): ShovelStatus {
    const { name, source, destination } = this.definition
    const sides = { source: uriOf(source), destination: uriOf(destination) }
    return { name, ...sides, ...this.#kept.status, moved: this.#moved, looped: this.#looped }
  }

  stop(): Promise<void> {
    return this.#kept.stop(async () => this.#run?.end('stopped'))
  }

  async #converse(connected: () => void): Promise<string> {
    // The definition may take a while to go, and another run would move as many messages again.
    const reason = this.#isDone ? '' : await this.#runOnce(connected)
    if (this.#isDone) this.#options.onDone(this.definition)
    return reason
  }

  async #runOnce(connected: () => void): Promise<string> {
    const run = new Run(this.definition, this.#options, {
      moved: () => this.#moved++,
      looped: () => this.#looped++,
      left: (ready) => this.#left(ready),
    })
    this.#run = run
    try {
      // A side that never answers must not hold up a stop.
      const reason = await Promise.race([run.begin(this.#bindings, this.#offset), run.ended])
      if (reason !== undefined) return reason
      connected()
      return await run.ended
    } finally {
      this.#isDone = run.isDone
      this.#run = undefined
      run.close()
      this.#offset = run.nextOffset
    }
  }

  #left(ready: number): number {
    const { deleteAfter = Number.POSITIVE_INFINITY } = this.definition
    const gone = this.#moved + this.#looped
    // The source does not count the messages that a broken connection still holds.
    this.#goal = deleteAfter === 'queue-length' ? Math.max(this.#goal, gone + ready) : deleteAfter
    return Math.max(0, this.#goal - gone)
  }
}

interface Counting {
  moved(): void
  looped(): void
  /** Says how many messages are still to be taken from a source that has so many ready. */
  left(ready: number): number
}

/** Both sides, from the first connection to the end of either. */
class Run {
  readonly ended: Promise<string>
  isDone = false
  readonly #definition: ShovelDefinition
  readonly #options: ShovelOptions
  readonly #counting: Counting
  #end: (reason: string) => void = () => undefined
  #source: Side | undefined
  #destination: Side | undefined
  /** Links are here from their beginning, so that one whose channel never opens is closed too. */
  readonly #links: Link[] = []
  /** Deliveries of the source by the number of the publish. */
  readonly #unconfirmed = new Map<number, { tag: number; properties: Buffer }>()
  #lastProperties: Buffer | undefined
  /** A stream is read from here; undefined: from its end. */
  #offset: Field | undefined
  #silence: Timer | undefined
  #published = 0
  #isConsuming = false
  #isClosed = false
  /** Messages that are still to be taken. */
  #left = Number.POSITIVE_INFINITY

  constructor(definition: ShovelDefinition, options: ShovelOptions, counting: Counting) {
    this.#definition = definition
    this.#options = options
    this.#counting = counting
    this.ended = new Promise((resolve) => {
      this.#end = resolve
    })
  }

  /** A stream gives nothing back, so the next run asks for the first message that was not confirmed, or else for the last. */
  get nextOffset(): Field | undefined {
    const { source, federated } = this.#definition
    if (source.queue === undefined || federated !== undefined) return undefined
    const [first] = this.#unconfirmed.values()
    const properties = first?.properties ?? this.#lastProperties
    if (properties === undefined) return this.#offset
    const offset = decodeProperties(properties, FLAG.headers).headers?.get(STREAM_OFFSET)
    // In other queues a publisher chooses the header, which may be too large for the frame of a request.
    return offset?.type === 'l' ? offset : undefined
  }

  end(reason: string): void {
    // The offset is given up if the source is silent at it, or refuses it: messages keep the header in queues that are no streams.
    if (reason.includes(STREAM_OFFSET)) this.#offset = undefined
    this.#end(reason)
  }

  close(): void {
    this.#isClosed = true
    this.#silence?.cancel()
    for (const link of this.#links.splice(0).reverse()) link.close()
  }

  /** Rejects with an Error when a side cannot be reached, or refuses. */
  async begin(made: Map<string, Bound>, offset: Field | undefined): Promise<void> {
    this.#offset = offset
    const { source, destination, prefetch, federated } = this.#definition
    this.#destination = await this.#open(destination, {
      delivered: () => undefined,
      confirmed: (method) => this.#confirmed(method),
      ended: (reason) => this.end(reason),
    })
    if (destination.queue !== undefined && federated === undefined)
      await ensureQueue(this.#destination.channel, destination.queue)
    await this.#destination.channel.ask({ name: 'confirm.select', noWait: false })
    this.#source = await this.#open(source, {
      delivered: (method, message) => this.#delivered(method, message),
      confirmed: () => undefined,
      ended: (reason) => this.end(reason),
    })
    // Only our own name is certain to be one cluster's: brokers of RabbitMQ may share theirs.
    const own = this.#options.services.clusterName()
    const isWithin = this.#links.every(({ clusterName }) => clusterName === own)
    if (isWithin && feedsItself(this.#definition))
      throw new Error('source and destination are the same queue')
    const { services } = this.#options
    const from = await openSource(this.#source.channel, this.#definition, { services, made })
    this.#left = this.#counting.left(from.messages)
    if (this.#left === 0) {
      this.#over()
      return
    }
    const { channel } = this.#source
    const prefetchCount = Math.min(prefetch, this.#left)
    await channel.ask({ name: 'basic.qos', prefetchSize: 0, prefetchCount, global: false })
    await this.#follow(channel, from)
    if (offset === undefined || this.#isClosed) return
    this.#silence = this.#options.clock.after(REPEATED_MS, () => {
      if (this.#lastProperties === undefined)
        this.end(`the source has nothing at the last ${STREAM_OFFSET}`)
    })
  }

  /** Consumes while messages are wanted. The upstream's own consumers come before a link of federation. */
  async #follow(channel: ClientChannel, source: Source): Promise<void> {
    const { federated } = this.#definition
    const consumerTag = federated ? `${LINK_TAG}${federated.upstream}` : ''
    const isWanted = (await source.follow?.()) ?? true
    if (isWanted && !this.#isConsuming) {
      const given = new Map<string, Field>()
      if (federated?.kind === 'queue') given.set('x-priority', long(-1))
      if (this.#offset !== undefined) given.set(STREAM_OFFSET, this.#offset)
      await channel.ask({
        name: 'basic.consume',
        ticket: 0,
        queue: source.queue,
        consumerTag,
        noLocal: false,
        exclusive: false,
        noAck: false,
        noWait: false,
        arguments: given,
      })
    } else if (!isWanted && this.#isConsuming) {
      await channel.ask({ name: 'basic.cancel', consumerTag, noWait: false })
    }
    this.#isConsuming = isWanted
    if (source.follow === undefined) return
    this.#options.clock.after(FOLLOW_MS, () => {
      if (!this.#isClosed)
        this.#follow(channel, source).catch((error: Error) => this.end(error.message))
    })
  }

  async #connect({ remote, virtualHost, fallbacks }: ShovelSide, take: TakeFrame): Promise<Link> {
    const { services, clock } = this.#options
    if (remote === undefined) return new LocalLink(services, virtualHost, take)
    let failure: unknown
    for (const place of [{ broker: remote, virtualHost }, ...fallbacks]) {
      try {
        return await RemoteLink.open({ ...place, clock, take })
      } catch (error) {
        failure ??= error
      }
      if (this.#isClosed) break
    }
    throw failure
  }

  async #open(side: ShovelSide, events: ChannelEvents): Promise<Side> {
    let channel: ClientChannel | undefined
    const take = (frame: FrameView): void => channel?.take(frame)
    const link = await this.#connect(side, take)
    if (this.#isClosed) {
      link.close()
      throw new Error('stopped')
    }
    this.#links.push(link)
    channel = new ClientChannel(link, events)
    await channel.ask({ name: 'channel.open', outOfBand: '' })
    return { link, channel }
  }

  #delivered(method: MethodOf<'basic.deliver'>, { properties: given, body }: Carried): void {
    const { destination, source } = this.#definition
    const [to, from] = [this.#destination, this.#source]
    if (to === undefined || from === undefined || this.#left === 0) return
    this.#left--
    this.#lastProperties = given
    const { deliveryTag } = method
    // The user there is nobody here.
    const isSigned = (given.readUInt16BE(0) & FLAG.userId) !== 0
    const plain = isSigned ? changeProperties(given, { userId: undefined }) : given
    const properties =
      source.exchange === undefined
        ? plain
        : copied(plain, [from.link.clusterName, to.link.clusterName], this.#definition)
    if (properties === undefined) {
      this.#counting.looped()
      this.#acknowledge(deliveryTag)
      return
    }
    const { queue, exchange = queue === undefined ? method.exchange : '' } = destination
    const routingKey = queue ?? destination.routingKey ?? method.routingKey
    this.#unconfirmed.set(++this.#published, { tag: deliveryTag, properties: given })
    // A message for a queue that was deleted would be confirmed, and dropped.
    to.channel.publish(
      { exchange, routingKey, mandatory: queue !== undefined },
      { properties, body },
    )
  }

  #confirmed({ deliveryTag: last, multiple }: MethodOf<'basic.ack'>): void {
    for (const [number, { tag }] of this.#unconfirmed) {
      if (number > last) break
      if (!multiple && number !== last) continue
      this.#unconfirmed.delete(number)
      this.#counting.moved()
      this.#acknowledge(tag)
    }
  }

  #acknowledge(deliveryTag: number): void {
    this.#source?.channel.tell({ name: 'basic.ack', deliveryTag, multiple: false })
    if (this.#left === 0 && this.#unconfirmed.size === 0) this.#over()
  }

  #over(): void {
    this.isDone = true
    this.end('')
  }
}

/** Within one cluster its messages would go round without an end. */
function feedsItself({ source, destination, deleteAfter }: ShovelDefinition): boolean {
  const { queue, exchange, routingKey, virtualHost } = destination
  const target = exchange === '' ? routingKey : queue
  const isSame =
    target !== undefined && target === source.queue && virtualHost === source.virtualHost
  return isSame && deleteAfter === undefined
}

/**
 * The properties of a copy that tells where it comes from. Undefined: it has gone far enough, was at the destination, or has
 * passed this shovel before, which is the only sign of a loop within one cluster.
 */
function copied(
  properties: Buffer,
  [from, to]: readonly [string, string],
  { name, federated }: ShovelDefinition,
): Buffer | undefined {
  const { headers = EMPTY_TABLE } = decodeProperties(properties, FLAG.headers)
  const before = headers.get(RECEIVED_FROM)
  const hops = before?.type === 'A' ? before.value : []
  const isLoop = hops.some((hop) => {
    const textAt = (key: string) => {
      const field = hop.type === 'F' ? hop.value.get(key) : undefined
      return field && String(plainOf(field))
    }
    return textAt(CLUSTER) === to && (from !== to || textAt(SHOVEL) === name)
  })
  if (isLoop || hops.length >= (federated?.hopsMax ?? Number.POSITIVE_INFINITY)) return undefined
  const value = new Map([[CLUSTER, text(from)]])
  if (from === to) value.set(SHOVEL, text(name))
  const hop: Field = { type: 'F', value }
  const told = changeHeaders(properties, { [RECEIVED_FROM]: { type: 'A', value: [hop, ...hops] } })
  return fitted(told, RECEIVED_FROM)
}
