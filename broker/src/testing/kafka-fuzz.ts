/**
 * Kafka clients that know their way: each follows a story, such as a transaction or the life of a group, with the ids and
 * epochs that it was told, and now and then puts one extreme value into a request that is right otherwise. Such values get
 * past the first checks, so they travel between brokers and into storage.
 */
import { on } from 'node:events'
import { connect, type Socket } from 'node:net'
import { crc32c } from '@robust/storage-adapters'
import { type Api, isFlexible } from '../protocols/kafka/codec/api.ts'
import * as wire from '../protocols/kafka/codec/wire-types.ts'
import { APIS } from '../protocols/kafka/packets.ts'
import { ByteReader } from '../protocols/shared/byte-reader.ts'
import { type Chance, chanceOf } from './fuzzing.ts'
import { invent } from './kafka-inventor.ts'
import { batchOf } from './log-fixtures.ts'

const OFFSETS = 'OffsetCommit OffsetFetch'
const END = 'ListGroups OffsetDelete DeleteGroups'
const STORIES = [
  `FindCoordinator JoinGroup JoinGroup SyncGroup Heartbeat ${OFFSETS} DescribeGroups LeaveGroup ${END}`,
  `ConsumerGroupHeartbeat ConsumerGroupHeartbeat ${OFFSETS} ConsumerGroupDescribe ${END}`,
  `StreamsGroupHeartbeat ${OFFSETS} StreamsGroupDescribe ${END}`,
  `${OFFSETS} ${END}`,
  `InitProducerId AddPartitionsToTxn Produce AddOffsetsToTxn TxnOffsetCommit DescribeProducers
   DescribeTransactions ListTransactions EndTxn Fetch InitProducerId AddPartitionsToTxn Produce WriteTxnMarkers`,
  `AlterShareGroupOffsets Produce ShareGroupHeartbeat ShareGroupHeartbeat ShareFetch ShareAcknowledge ShareFetch
   ShareGroupDescribe DescribeShareGroupOffsets`,
  'AlterShareGroupOffsets DescribeShareGroupOffsets DeleteShareGroupOffsets DeleteGroups',
  `Produce ListOffsets Fetch OffsetForLeaderEpoch DescribeLogDirs DescribeTopicPartitions DeleteRecords Fetch`,
  `CreateTopics DescribeConfigs AlterConfigs Produce IncrementalAlterConfigs Produce CreatePartitions Fetch`,
].map((story) => story.split(/\s+/))

export const STORY_APIS = [...new Set(['Metadata', ...STORIES.flat()])].sort()

const NUMBERS = [0, 1, -1, -2, -3, 127, 2 ** 15 - 1, 2 ** 31 - 1, -(2 ** 31), 2 ** 32]
const LONG_NUMBERS = [8.64e15 + 1, 2 ** 53 - 1, 2 ** 53, 2 ** 63 - 1024, -(2 ** 63)]
const TEXTS = ['', '\0', '/', '__proto__', 'constructor', '$SYS/#', 'ü'.repeat(16_383), '(a*)*']
/** A request may ask to wait for long, and is left alone then. */
const ANSWER_MS = 4_000
/** NOT_LEADER_OR_FOLLOWER and NOT_COORDINATOR */
const ELSEWHERE = new Set([6, 16])

type Fields = Record<string, unknown>

/** Values that are right in every story. */
const USUAL: Fields = {
  producerId: -1,
  producerEpoch: -1,
  generationId: -1,
  currentLeaderEpoch: -1,
  sessionTimeoutMs: 6_000,
  rebalanceTimeoutMs: 1_000,
  transactionTimeoutMs: 5_000,
  timeoutMs: 1_000,
  maxBytes: 10_000,
  maxRecords: 1,
  batchSize: 1,
  partitionLimit: 10,
  acks: -1,
  numPartitions: 1,
  replicationFactor: 1,
  count: 2,
  acknowledgeTypes: 1,
  offset: 1,
  retentionTimeMs: -1,
  lastFetchedEpoch: -1,
  durationFilterMs: -1,
}

export interface KafkaFuzz {
  readonly ports: readonly number[]
  /** Each has a partition 0. */
  readonly topics: readonly string[]
  readonly cases: number
  readonly seed: number
}

/** Returns the APIs that were answered without an error at least once. */
export async function fuzzKafka(options: KafkaFuzz): Promise<string[]> {
  const served = new Set<string>()
  let left = options.cases
  let stories = 0
  const clients = Array.from({ length: 24 }, async () => {
    while (left > 0) {
      const client = new Client(options, stories++)
      left -= client.story.length
      for (const name of ['Metadata', ...client.story]) if (await client.ask(name)) served.add(name)
      client.end()
    }
  })
  await Promise.all(clients)
  return [...served].sort()
}

class Client {
  readonly story: readonly string[]
  readonly #below: Chance
  readonly #ports: number[]
  readonly #sockets = new Map<number, Socket>()
  /** The right value of each field, by its name or as `PARENT.NAME`. */
  readonly #known: Fields
  #settings = ['retention.ms']

  constructor({ ports, topics, seed }: KafkaFuzz, number: number) {
    this.#below = chanceOf(seed * 1_000_003 + number)
    this.#ports = [...ports]
    this.story = this.#oneOf(STORIES)
    const id = `fuzz-${seed}-${number}`
    const topic = this.story[0] === 'CreateTopics' ? id : this.#oneOf(topics)
    this.#known = {
      ...USUAL,
      name: topic,
      topicName: topic,
      resourceName: topic,
      resourceType: 2,
      subscribedTopicNames: topic,
      'subtopologies.sourceTopics': topic,
      subtopologyId: '0',
      groupId: id,
      groups: id,
      groupIds: id,
      key: id,
      keys: id,
      processId: id,
      memberId: this.story.includes('JoinGroup') || this.story[0] === 'OffsetCommit' ? '' : id,
      transactionalId: this.story[0] === 'InitProducerId' ? id : null,
      transactionalIds: id,
      protocolType: 'consumer',
      protocolName: topic,
      replicaId: -1,
      sessionEpoch: -1,
      committed: this.#below(2) === 0,
    }
  }

  /** True: a broker has answered without an error. */
  async ask(name: string): Promise<boolean> {
    const api = APIS.find((one) => one.name === name) as Api
    const [first, last] = api.versions
    const version = name === 'Metadata' ? last : first + this.#below(last - first + 1)
    const form = { version, flexible: isFlexible(api, version) }
    const isSpoiled = name !== 'Metadata' && this.#below(4) === 0
    const request = this.#requestOf(api, form, isSpoiled)
    for (const _ of this.#ports) {
      const answer = await call(this.#socket(), { api, form, request })
      const codes = leavesOf(answer).flatMap(({ key, value }) => (key === 'errorCode' ? value : []))
      if (!codes.some((code) => ELSEWHERE.has(Number(code)))) {
        const isServed = answer !== undefined && codes.every((code) => code === 0)
        // MEMBER_ID_REQUIRED comes with the id.
        if (isServed || codes[0] === 79) this.#learn(name, answer)
        return isServed
      }
      this.#ports.push(this.#ports.shift() ?? 0)
    }
    return false
  }

  end(): void {
    for (const socket of this.#sockets.values()) socket.destroy()
  }

  /** A share session ends with its connection, so each is kept. */
  #socket(): Socket {
    const [port = 0] = this.#ports
    const known = this.#sockets.get(port)
    if (known?.destroyed === false) return known
    const socket = connect(port, '127.0.0.1').on('error', () => undefined)
    this.#sockets.set(port, socket)
    return socket
  }

  #requestOf(api: Api, form: wire.Form, isSpoiled: boolean): Buffer {
    this.#known['configs.name'] = this.#oneOf(this.#settings)
    this.#known['configs.value'] = `${BigInt(this.#extreme())}`
    // The fullest of a few shapes, since a request with an empty list asks for nothing.
    const [request] = Array.from({ length: 4 }, () =>
      invent(api.request, this.#below(2 ** 30), form),
    )
      .map((one) => this.#filled(one, '', ''))
      .sort((one, other) => leavesOf(other).length - leavesOf(one).length)
    if (isSpoiled) {
      const { holder, key, value } = this.#oneOf(leavesOf(request)) ?? {}
      if (holder && key && typeof value === 'number' && key !== 'port')
        holder[key] = this.#extreme()
      if (holder && key && typeof value === 'string' && key !== 'topicId')
        holder[key] = this.#oneOf(TEXTS)
    }
    return wire.encode(api.request, request, form)
  }

  /** Keeps the shape, with at most one element in each array. */
  #filled(shape: unknown, key: string, parent: string): unknown {
    if (key === 'transactionalId') return this.#known[key]
    if (shape === null || shape === undefined) return shape
    if (key === 'records') return this.#batch()
    if (Buffer.isBuffer(shape)) return shape
    if (Array.isArray(shape)) {
      const isLeftOut =
        /^(forgotten|assignments$|topicPartitions|.*Tasks|.*Regex|repart|copart)/.test(key)
      const isEarly = /^ack.*s$/.test(key) && this.#known['lastOffset'] === undefined
      const kept = shape.slice(0, (isLeftOut || isEarly) && this.#below(8) > 0 ? 0 : 1)
      return kept.map((one) => this.#filled(one, key, parent))
    }
    if (typeof shape === 'object') {
      const fields = Object.entries(shape)
      return Object.fromEntries(fields.map(([name, one]) => [name, this.#filled(one, name, key)]))
    }
    const known = this.#known[`${parent}.${key}`] ?? this.#known[key]
    if (typeof known === typeof shape) return known
    if (typeof shape !== 'string') return typeof shape === 'number' ? 0 : false
    return /nstanceId|rackId|Regex|Assignor|Pattern/.test(key) ? this.#unset(key, shape) : shape
  }

  /** Most clients leave these out. A fetch names its rack in any case. */
  #unset(key: string, text: string): string | null {
    if (this.#below(8) === 0) return text
    return key === 'rackId' && !this.story[0]?.endsWith('Heartbeat') ? text : null
  }

  #batch(): Buffer {
    const { producerId, producerEpoch, transactionalId } = this.#known
    const isSpoiled = this.#below(4) === 0
    const batch = batchOf(['k=v', 'l=w'], {
      timestamp: Date.now(),
      transactional: transactionalId !== null,
      producerId: Number(producerId),
      producerEpoch: Number(producerEpoch),
      baseSequence: transactionalId === null ? -1 : 0,
    })
    const bytes = Buffer.from(batch)
    if (!isSpoiled) return bytes
    // The last offset's delta, both times, the producer's id, its sequence, and the count of records.
    const [at, type] = this.#oneOf([
      ...[23, 53, 57].map((position) => [position, wire.int32] as const),
      ...[27, 35, 43].map((position) => [position, wire.int64] as const),
    ])
    wire.encode(type, this.#extreme(), PLAIN).copy(bytes, at)
    bytes.writeUInt32BE(crc32c(bytes, 0, { from: 21 }), 17)
    return bytes
  }

  #learn(api: string, answer: unknown): void {
    const leaves = leavesOf(answer)
    if (/Describe(?!Configs)|List|OffsetFetch/.test(api)) return
    if (api === 'DescribeConfigs') {
      const names = leaves.filter(({ key }) => key === 'name').map(({ value }) => `${value}`)
      if (names.length > 0) this.#settings = names
      return
    }
    if (/^Share(Fetch|Ack)/.test(api)) {
      this.#known['shareSessionEpoch'] = Number(this.#known['shareSessionEpoch'] ?? 0) + 1
    }
    for (const { key, value } of leaves) {
      const isTold = /^(memberId|memberEpoch|generationId|producer(Id|Epoch)|(fir|la)stOffset)$/
      if (key === 'topicId' ? /^(Metadata|Create)/.test(api) : isTold.test(key) && api !== 'Fetch')
        this.#known[key] = value
      if (key === 'memberEpoch') this.#known['generationId'] = value
    }
  }

  #extreme(): number {
    return this.#oneOf([...NUMBERS, ...LONG_NUMBERS])
  }

  #oneOf<T>(all: readonly T[]): T {
    return all[this.#below(all.length)] as T
  }
}

function leavesOf(holder: unknown): { holder: Fields; key: string; value: unknown }[] {
  if (typeof holder !== 'object' || holder === null || ArrayBuffer.isView(holder)) return []
  return Object.entries(holder).flatMap(([key, value]) =>
    typeof value === 'object' ? leavesOf(value) : [{ holder: holder as Fields, key, value }],
  )
}

const PLAIN = { version: 0, flexible: false }
const HEAD = wire.struct({
  length: wire.int32,
  key: wire.int16,
  version: wire.int16,
  correlationId: wire.int32,
  clientId: wire.string,
})

/** Undefined: the broker has closed the connection, or has not answered. */
async function call(
  socket: Socket,
  { api, form, request }: { api: Api; form: wire.Form; request: Buffer },
): Promise<unknown> {
  const tags = Buffer.alloc(form.flexible ? 1 : 0)
  const head = { length: 14 + tags.length + request.length, correlationId: 1, clientId: 'fuzz' }
  socket.write(
    Buffer.concat([wire.encode(HEAD, { ...api, ...form, ...head }, PLAIN), tags, request]),
  )
  let got = Buffer.alloc(0)
  try {
    const signal = AbortSignal.timeout(ANSWER_MS)
    for await (const [chunk] of on(socket, 'data', { signal, close: ['close'] })) {
      got = Buffer.concat([got, chunk])
      if (got.length >= 4 && got.length >= 4 + got.readInt32BE()) break
    }
  } catch {
    socket.destroy()
  }
  if (socket.destroyed) return undefined
  return wire.decode(api.response, new ByteReader(got.subarray(8 + tags.length)), form)
}
