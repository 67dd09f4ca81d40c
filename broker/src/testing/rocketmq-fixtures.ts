/** RocketMQ's connections over real logs in virtual time: a test is the client, and knows every byte. */
import type { NewRecord, StorageAdapter } from '@robust/storage-adapters'
import type { HostedShard, HostedShards } from '../core/hosted-shard.ts'
import { DEFAULT_LOG_POLICY } from '../core/logs/log-policy.ts'
import type { Peers } from '../core/ports/peers.ts'
import { Latencies } from '../core/ports/telemetry.ts'
import { ShardServices } from '../core/shard-services.ts'
import { SharePartitions } from '../core/shares/share-partitions.ts'
import { type TopicDefinitions, TopicLogs, type TopicSettings } from '../core/topics/topic-logs.ts'
import { Topics } from '../core/topics/topics.ts'
import { compileSelector, Untyped } from '../functions/filtering.ts'
import type { Place, Services } from '../protocols/rocketmq/call.ts'
import type { ClientNews } from '../protocols/rocketmq/clients.ts'
import { Frames } from '../protocols/rocketmq/codec/frames.ts'
import {
  decodeCommand,
  encodeCommand,
  type Fields,
  type RemotingCommand,
} from '../protocols/rocketmq/codec/remoting-command.ts'
import { RocketMqConnection } from '../protocols/rocketmq/connection.ts'
import type { Doors } from '../protocols/rocketmq/identity.ts'
import { type ServicesOptions, servicesOf } from '../protocols/rocketmq/services.ts'
import type { Access } from '../security/access.ts'
import { FailedAttempts } from '../security/failed-attempts.ts'
import { LogBench } from './log-fixtures.ts'
import { MemoryStream } from './memory-stream.ts'
import { settle } from './virtual-clock.ts'

export class RocketMqClient {
  readonly stream: MemoryStream
  /** Everything that the broker has sent. */
  readonly received: RemotingCommand[] = []
  version = 407
  readonly #frames = new Frames(1 << 24)
  readonly #requests: { count: number }

  constructor(requests = { count: 0 }) {
    this.#requests = requests
    this.stream = new MemoryStream((bytes) => {
      for (const frame of this.#frames.take(bytes)) this.received.push(decodeCommand(frame))
    })
  }

  /** Sends a request and waits for nothing; returns its number. */
  send(code: number, fields: Fields, body: Buffer | object = Buffer.alloc(0)): number {
    const opaque = ++this.#requests.count
    const bytes = Buffer.isBuffer(body) ? body : Buffer.from(JSON.stringify(body))
    const rest = { flag: 0, version: this.version, remark: '', isBinary: false }
    this.stream.receive(encodeCommand({ code, opaque, fields, body: bytes, ...rest }))
    return opaque
  }

  /** Answers a request of the broker. */
  answer({ opaque }: RemotingCommand, body: Buffer | object): void {
    const bytes = Buffer.isBuffer(body) ? body : Buffer.from(JSON.stringify(body))
    const rest = { code: 0, flag: 1, version: this.version, remark: '', isBinary: false }
    this.stream.receive(encodeCommand({ ...rest, opaque, fields: {}, body: bytes }))
  }

  answerTo(opaque: number): RemotingCommand | undefined {
    return this.received.find((each) => each.opaque === opaque && (each.flag & 1) === 1)
  }
}

export class RocketMqBench {
  readonly #requests = { count: 0 }
  readonly logs = new LogBench()
  readonly topics = new Topics(() => undefined)
  readonly logged: object[] = []
  /** Records that are to be kept later. */
  readonly later: { place: Place; record: NewRecord; dueAtMs: number }[] = []
  readonly news: ClientNews[] = []
  readonly refused: boolean[] = []
  /** Why nobody may come in now. */
  refusal: string | undefined
  access: Access | undefined
  isOpen = true
  /** The brokers that take clients; this one is b1. */
  nodes = [{ node: 'b1', host: '0.0.0.0', port: 10_911 }]
  readonly secrets = new Map<string, string>()
  hear: (news: ClientNews) => void = () => undefined
  #hosted: HostedShard | undefined
  #services: Services | undefined
  #nextId = 1
  /** This broker has not heard of these topics yet. */
  readonly madeElsewhere = new Set<string>()
  readonly #configs = new Map<string, TopicSettings>()

  async start(): Promise<this> {
    await this.own()
    const latencies = { publish: new Latencies(), delivery: new Latencies() }
    this.#services = servicesOf(this.servicesOptions(), latencies)
    return this
  }

  /** Another owner takes the shard: the one before is gone without a word. */
  async own(): Promise<void> {
    const logs = await this.logs.own()
    const { writer } = this.logs
    const { shard, epoch } = writer
    this.#hosted = { shard, epoch, writer, logs } as unknown as HostedShard
  }

  get services(): Services {
    if (this.#services === undefined) throw new Error('it was not started')
    return this.#services
  }

  topic(name: string, partitions = 1): void {
    this.topics.set({
      tenant: 'default',
      name,
      id: String(this.#nextId++),
      address: name,
      partitions,
      capture: [],
      policy: DEFAULT_LOG_POLICY,
    })
  }

  /** By another port a client seems to be at another broker. */
  /** `requests`: a program numbers those of all its connections in one row. */
  async connect(port = 10_911, requests = this.#requests): Promise<RocketMqClient> {
    const client = new RocketMqClient(requests)
    const { clock } = this.logs
    const log = (fields: object): void => void this.logged.push(fields)
    const connection = new RocketMqConnection({
      peer: {
        stream: client.stream,
        address: '127.0.0.1',
        port: 1,
        secure: false,
        certificateName: undefined,
        listenerName: 'rocketmq',
        dialled: '127.0.0.1',
      },
      listenerName: 'rocketmq',
      port,
      clock,
      servicesOf: () => this.services,
      doors: this.doors(),
      log: { debug: log, info: log, warn: log, error: log },
      onRefused: (isRefused) => void this.refused.push(isRefused),
      onClose: () => this.services.clients.closed(connection),
    })
    await connection.start()
    return client
  }

  /** The answer, which must have come when all that is ready has run. */
  async ask(client: RocketMqClient, ...request: Parameters<RocketMqClient['send']>) {
    const opaque = client.send(...request)
    await settle()
    await this.logs.commit()
    const answer = client.answerTo(opaque)
    if (answer === undefined) throw new Error(`there is no answer to ${request[0]}`)
    return answer
  }

  doors(): Doors {
    const { clock } = this.logs
    return {
      authenticator: {
        isOpen: this.isOpen,
        greet: () =>
          Promise.resolve(
            this.isOpen
              ? { kind: 'in', user: 'u', access: this.access }
              : { kind: 'not-authorised' },
          ),
        admit: (user) => ({ kind: 'in', user, access: this.access }),
      },
      accessKeys: {
        find: (id) => {
          const secret = this.secrets.get(id)
          return secret === undefined ? undefined : { user: id, secret, account: undefined }
        },
      },
      admission: {
        admit: () =>
          this.refusal === undefined ? undefined : { cause: 'throttled', reason: this.refusal },
        enter: () => undefined,
        leave: () => undefined,
        isOutOfMemory: false,
        isOverrun: false,
      },
      bans: { isBanned: () => false },
      clock,
      attempts: new FailedAttempts(clock),
      log: { warn: () => undefined },
    }
  }

  servicesOptions(): ServicesOptions {
    const { clock } = this.logs
    const directory = {
      self: 'b1',
      shardCount: 1,
      peers: () => [],
      isMember: () => true,
      owner: () => ({ node: 'b1', epoch: this.logs.writer.epoch }),
    }
    const hosted = {
      get: () => this.#hosted,
      services: new Map(),
    } as unknown as HostedShards
    const given = { directory, hosted, clock, storage: this.#storage(), isMember: () => true }
    const topics = { ...given, topics: this.topics, definitions: this.#definitions() }
    return {
      self: 'b1',
      topics: new TopicLogs(topics),
      shards: new ShardServices({ ...given, name: 'rocketmq', peers: {} as Peers }),
      members: { nodes: () => this.nodes, hashOf: () => 0 },
      isMember: (node) => node !== 'gone',
      links: {
        send: (news) => void this.news.push(news),
        listen: (take) => {
          this.hear = take
        },
      },
      newShares: (how) => new SharePartitions({ ...given, ...how }),
      pressure: { refuses: () => false },
      keepLater: (place, record, dueAtMs) => {
        this.later.push({ place, record, dueAtMs })
        return Promise.resolve(String(this.later.length - 1))
      },
      forget: (_place, handle) => {
        const [forgotten] = this.later.splice(Number(handle), 1)
        return Promise.resolve(forgotten !== undefined)
      },
      compileSelector: (source) => {
        const matches = compileSelector(source)
        return (property) =>
          matches((name) => {
            const text = property(name)
            return text === undefined ? undefined : new Untyped(text)
          })
      },
      clock,
    }
  }

  #definitions(): TopicDefinitions {
    return {
      refusal: () => undefined,
      create: ({ name, partitions, config }) => {
        if (this.topics.get('default', name) !== undefined) return Promise.resolve(false)
        this.#configs.set(name, config)
        this.topic(name, partitions)
        return Promise.resolve(true)
      },
      catchUp: async (name) => {
        if (this.madeElsewhere.delete(name)) this.topic(name, 1)
      },
      remove: (name) => {
        this.topics.remove('default', name)
        return Promise.resolve(true)
      },
      defaults: {},
      shape: (name) => {
        const { partitions = 0 } = this.topics.get('default', name) ?? {}
        return { partitions, config: this.#configs.get(name) ?? {} }
      },
      alter: (name, _tenant, edit) => {
        const topic = this.topics.get('default', name)
        if (topic === undefined) return Promise.reject(new Error('there is none'))
        const now = { partitions: topic.partitions, config: this.#configs.get(name) ?? {} }
        const { partitions, config } = edit(now)
        this.#configs.set(name, config)
        this.topics.set({ ...topic, partitions })
        return Promise.resolve()
      },
    }
  }

  /** There is one shard, whichever is asked for. */
  #storage(): StorageAdapter {
    const { storage } = this.logs
    const shard = () => this.logs.writer.shard
    return Object.assign(Object.create(storage) as StorageAdapter, {
      get: (_shard: number, key: string) => storage.get(shard(), key),
      read: (asked: Parameters<StorageAdapter['read']>[0]) =>
        storage.read({ ...asked, shard: shard() }),
      scan: (asked: Parameters<StorageAdapter['scan']>[0]) =>
        storage.scan({ ...asked, shard: shard() }),
    })
  }
}
