// Members of every kind behave as Java's do, while they restart, answers are lost and the coordinator moves.

import { expect, test } from 'vitest'
import type { GroupChange, OffsetsHome } from '../../../core/topics/committed-offsets.ts'
import { VirtualClock } from '../../../testing/virtual-clock.ts'
import { ERROR } from '../errors.ts'
import { failedBeat } from './consumer-group.ts'
import { CoordinatedGroup, type StoredState } from './coordinated-group.ts'
import type { GroupConfigs } from './group-configs.ts'
import type { Joined } from './member.ts'
import { partitionOfKey } from './partition-set.ts'
import { assignmentOf, encodeAssignment, subscriptionOf } from './subscription.ts'

type Kind = 'eager' | 'cooperative' | 'consumer' | 'streams' | 'share'

/** A walk has some 250 turns, and each counts as a case. */
const SEEDS = Math.ceil(Number(process.env['ROBUST_FUZZ_CASES'] ?? 5_000) / 250)
const SESSION_MS = 10_000
const CLIENT = { clientId: 'c', clientHost: 'h', rackId: null }
const CONFIGS = {
  sessionMs: () => SESSION_MS,
  intervalMs: () => 1_000,
  streams: () => ({ sessionMs: SESSION_MS, delayMs: 0, intervalMs: 1_000, standbys: 0, tags: [] }),
} as unknown as GroupConfigs
const SUBTOPOLOGY = {
  subtopologyId: '1',
  sourceTopics: ['t'],
  sourceTopicRegex: [],
  stateChangelogTopics: [],
  repartitionSinkTopics: [],
  repartitionSourceTopics: [],
  copartitionGroups: [],
}

class World {
  readonly clock = new VirtualClock()
  readonly memory = { bytes: 0, changes: 0 }
  readonly topic = { id: '1', name: 't', partitions: 4 }
  readonly topics = {
    revision: 0,
    get: () => this.topic,
    byId: () => this.topic,
    all: () => [this.topic],
  }
  readonly story: string[] = []
  readonly faults: string[] = []
  found: CoordinatedGroup
  ids = 0
  isCalm = false
  #seed: number
  #stored: StoredState | undefined
  #home = { isServed: true }
  readonly #writes: ((lands: boolean) => void)[] = []

  constructor(seed: number) {
    this.#seed = seed * 7_919
    this.found = this.#load()
  }

  below(count: number): number {
    this.#seed = (this.#seed * 48_271) % 0x7fff_ffff
    return this.#seed % count
  }

  flush(lands = true): void {
    for (const write of this.#writes.splice(0)) write(lands)
  }

  move(): void {
    this.story.push('the coordinator moves')
    this.#home.isServed = false
    this.found.group.close(ERROR.NOT_COORDINATOR)
    this.flush(this.below(2) === 0)
    this.found = this.#load()
  }

  #load(): CoordinatedGroup {
    const change = ({ state }: GroupChange) =>
      new Promise((resolve) => {
        if (!home.isServed) return resolve('lost')
        const text = JSON.stringify(state)
        this.#writes.push((lands) => {
          if (lands) this.#stored = JSON.parse(text)
          resolve(home.isServed ? 'committed' : 'lost')
        })
      })
    const home = { isServed: true, change } as OffsetsHome
    this.#home = home
    const { clock, topics, memory } = this
    const newMemberId = (name: string) => `${name}-${++this.ids}`
    const options = {
      clock,
      topics,
      newMemberId,
      groupConfigs: CONFIGS,
      offsetsRetentionMs: () => 0,
    }
    return new CoordinatedGroup({ name: 'g', home, memory }, options, this.#stored)
  }
}

class Client {
  readonly #world: World
  readonly #kind: Kind
  readonly #instanceId: string | null
  readonly #isClassic: boolean
  id: string
  owned: readonly number[] = []
  isBusy = false
  #isGone = false
  #epoch = 0
  /** The member has heard of this assignment, and takes it up in a later step. */
  #told: readonly number[] | undefined
  #next: 'join' | 'heartbeat' | Joined = 'join'
  /** A leader joins again when the topic has more partitions than it has assigned. */
  #planned = Number.POSITIVE_INFINITY
  #reported: readonly number[] | undefined

  constructor(world: World, kind: Kind, instanceId: string | null) {
    this.#world = world
    this.#kind = kind
    this.#instanceId = kind === 'share' ? null : instanceId
    this.#isClassic = kind === 'eager' || kind === 'cooperative'
    this.id = this.#isClassic ? '' : `${instanceId ?? kind}-${++world.ids}`
  }

  async step(): Promise<void> {
    if (this.isBusy) return
    this.isBusy = true
    if (this.#told !== undefined) this.#takeUp(this.#told)
    else if (!this.#isClassic) await this.#beat()
    else if (this.#next === 'join') await this.#join()
    else if (this.#next === 'heartbeat') this.#heartbeat()
    else await this.#sync(this.#next)
    this.isBusy = false
  }

  end(saysSo: boolean): void {
    this.#isGone = true
    this.#world.story.push(`${this.id} ${saysSo ? 'closes' : 'crashes'}`)
    if (!saysSo) return
    if (!this.#isClassic) void this.#ask(this.#instanceId === null ? -1 : -2)
    else if (this.#instanceId === null) this.#world.found.classic.leave(this.#identity, '')
  }

  get #identity() {
    return { memberId: this.id, groupInstanceId: this.#instanceId }
  }

  #takeUp(told: readonly number[]): void {
    if (this.owned.some((one) => !told.includes(one))) this.#next = 'join'
    this.owned = told
    this.#told = undefined
    this.#world.story.push(`${this.id} reads ${told}`)
  }

  /** Handles an error or the loss of the answer, and returns whether there was neither. */
  #succeeds(request: string, errorCode: number): boolean {
    const world = this.#world
    const isLost = this.#isGone || (!world.isCalm && world.below(15) === 0)
    const error = isLost
      ? 'lost'
      : Object.entries(ERROR).find(([, code]) => code === errorCode)?.[0]
    world.story.push(`${this.id} ${request} at ${this.#epoch}: ${error}`)
    if (error === 'NONE') return true
    this.#reported = undefined
    if (error === 'lost' || error === 'NOT_COORDINATOR') return false
    this.#next = 'join'
    // The successor of a static member that has crashed is started again until it gets in.
    if (error === 'REBALANCE_IN_PROGRESS' || error === 'UNRELEASED_INSTANCE_ID') return false
    if (error === 'UNKNOWN_MEMBER_ID' && this.#isClassic) this.id = ''
    if (!['UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION', 'FENCED_MEMBER_EPOCH'].includes(`${error}`)) {
      world.faults.push(`a client gives up with ${error}`)
    }
    this.#epoch = 0
    this.owned = []
    return false
  }

  async #join(): Promise<void> {
    if (this.#kind === 'eager') this.owned = []
    const owned = encodeAssignment([{ topic: 't', partitions: this.owned }]).subarray(2, -4)
    const metadata = Buffer.concat([Buffer.from('000100000001000174ffffffff', 'hex'), owned])
    const joined = await this.#world.found.beginClassic().join({
      ...CLIENT,
      ...this.#identity,
      sessionMs: SESSION_MS,
      rebalanceMs: 2 * SESSION_MS,
      protocolType: 'consumer',
      protocols: [{ name: 'p', metadata }],
      needsId: true,
      maySkip: true,
      reason: '',
    })
    if (joined.errorCode === ERROR.MEMBER_ID_REQUIRED) this.id = joined.memberId
    else if (this.#succeeds('joins', joined.errorCode)) {
      this.id = joined.memberId
      this.#epoch = joined.generationId
      this.#next = joined
    }
  }

  async #sync({ members, generationId, skipAssignment }: Joined): Promise<void> {
    const count = this.#world.topic.partitions
    this.#planned = members.length > 0 ? count : Number.POSITIVE_INFINITY
    const assignments = members.map(({ memberId }, at) => {
      const taken = members
        .filter((other) => other.memberId !== memberId)
        .flatMap(({ metadata }) => subscriptionOf(metadata)?.ownedPartitions[0]?.partitions ?? [])
      const partitions = upTo(count).filter(
        (one) => one % members.length === at && !taken.includes(one),
      )
      return { memberId, assignment: encodeAssignment([{ topic: 't', partitions }]) }
    })
    const syncing = { ...this.#identity, generationId, protocolType: null, protocolName: null }
    const synced = await this.#world.found.classic.sync(syncing, skipAssignment ? [] : assignments)
    this.#next = 'join'
    if (!this.#succeeds('syncs', synced.errorCode)) return
    const assigned = assignmentOf(synced.assignment)
    if (assigned === undefined) this.#world.faults.push('an assignment has no bytes')
    this.#told = assigned?.[0]?.partitions ?? []
    this.#next = 'heartbeat'
  }

  #heartbeat(): void {
    const { found, topic } = this.#world
    this.#succeeds('beats', found.classic.heartbeat(this.#identity, this.#epoch))
    if (this.#planned < topic.partitions) this.#next = 'join'
  }

  async #beat(): Promise<void> {
    const { errorCode, memberEpoch, assigned } = await this.#ask(this.#epoch)
    if (!this.#succeeds('beats', errorCode)) return
    this.#epoch = memberEpoch
    this.#reported = this.owned
    this.#told = assigned && [...assigned].map(partitionOfKey)
  }

  #ask(memberEpoch: number) {
    const { found } = this.#world
    const joins = memberEpoch === 0
    const begin =
      this.#kind === 'streams'
        ? 'beginStreams'
        : this.#kind === 'share'
          ? 'beginShare'
          : 'beginConsumer'
    const group = joins ? found[begin]() : found.group
    if (group === undefined) return failedBeat(ERROR.GROUP_ID_NOT_FOUND)
    if (group.kind === 'classic') return failedBeat(ERROR.UNKNOWN_MEMBER_ID)
    // Consumers repeat everything after an error, and Streams repeats only its tasks.
    const isFull = joins || (this.#reported === undefined && group.kind !== 'streams')
    const keys = this.owned.map((one) => `${group.kind === 'streams' ? 'active:' : ''}1/${one}`)
    return group.heartbeat({
      ...CLIENT,
      memberId: this.id,
      memberEpoch,
      instanceId: this.#instanceId,
      owned: !joins && this.#reported === this.owned ? null : new Set(keys),
      rebalanceMs: isFull ? 2 * SESSION_MS : -1,
      names: isFull ? ['t'] : null,
      topology: joins ? { epoch: 0, subtopologies: [SUBTOPOLOGY] } : null,
      processId: joins ? this.id : null,
      pattern: null,
      assignor: null,
      maySee: () => true,
      endpoint: null,
      endpointEpoch: 0,
      tags: null,
      taskOffsets: null,
      taskEndOffsets: null,
      stopsAll: false,
    })
  }
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at)
}

async function walk(world: World, kinds: readonly Kind[], isStatic: boolean): Promise<void> {
  const started = (at: number) =>
    new Client(world, kinds[world.below(kinds.length)] as Kind, isStatic ? `s${at}` : null)
  const clients = upTo(3).map(started)
  const { clock, faults, topic } = world
  const stormy = 20 + world.below(150)
  for (let turn = 0; turn < stormy + 150 && faults.length === 0; turn++) {
    world.isCalm = turn >= stormy
    const [event, at] = [world.isCalm ? -1 : world.below(60), world.below(3)]
    if (event === 0 || event === 1) world.move()
    if (event >= 2 && event <= 5) {
      clients[at]?.end(event > 2)
      clients[at] = started(at)
    }
    // The topic grows late, because a static leader that restarts cannot know what it has missed.
    if (turn === stormy + 100 && world.below(2) === 0) {
      topic.partitions++
      world.topics.revision++
    }
    for (const client of clients) if (world.isCalm || world.below(2) === 0) void client.step()
    if (world.isCalm || world.below(2) === 0) world.flush()
    await clock.advance(world.isCalm ? 500 : 200)
    const ids = world.found.group.summary.members.map(({ memberId }) => memberId)
    const read = clients.flatMap(({ id, owned }) => (ids.includes(id) ? owned : []))
    if (kinds[0] !== 'share' && new Set(read).size < read.length)
      faults.push('two members read one partition')
  }
  if (new Set(clients.flatMap(({ owned }) => owned)).size < topic.partitions)
    faults.push('nobody reads a partition')
  if (clients.some(({ isBusy }) => isBusy)) faults.push('a request has no answer')
  if (world.found.group.summary.state !== 'Stable') faults.push('the rebalance does not end')
  world.found.group.close(ERROR.NOT_COORDINATOR)
  if (clock.longestWaitMs > 0 || world.memory.bytes !== 0) faults.push('a timer or memory is left')
}

const MIXES: readonly Kind[][] = [
  ['eager'],
  ['cooperative'],
  ['consumer'],
  ['streams'],
  ['share'],
  ['eager', 'consumer'],
  ['cooperative', 'consumer'],
]

test.each(MIXES.flatMap((kinds) => [[kinds, false] as const, [kinds, true] as const]))(
  'members %j (static: %s) never share a partition by mistake, and read all in the end',
  async (kinds, isStatic) => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const world = new World(seed)
      await walk(world, kinds, isStatic)
      expect(world.faults, `seed ${seed}\n${world.story.join('\n')}`).toEqual([])
    }
  },
  SEEDS * 3_000,
)
