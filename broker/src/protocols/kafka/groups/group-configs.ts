/**
 * Settings of groups, as Kafka's tools set them (KIP-848, KIP-932, KIP-1071): of groups whose coordinator assigns, and of
 * what members of share groups are given. A group need not be there: it finds its settings when it comes. Times hold
 * from a member's next heartbeat on, and for records that are given out from then on.
 */
import { BrokerError } from '../../../core/errors.ts'
import type { Actor } from '../../../core/ports/audit.ts'
import type { DeliveryLimits } from '../../../core/shares/share-partitions.ts'
import { CONFIG_SOURCE, CONFIG_TYPE, type ShownConfig, shownConfig } from '../configs.ts'
import { GROUP_NAME_BYTES_MAX, RACK_TAGS_MAX } from '../limits.ts'
import { durationMs } from './duration.ts'
import type { StreamsSettings } from './streams-group.ts'

/** By the names that Kafka has for them. */
export type GroupConfigValues = Readonly<Record<string, string>>

export interface GroupConfigStore {
  /** Settings of the group; empty where none were made. */
  get(group: string): GroupConfigValues
  /** Groups of which something was set. */
  names(): readonly string[]
  /** `edit` may throw. Rejects with BrokerError UNAVAILABLE: the outcome is unknown. */
  change(
    group: string,
    edit: (now: GroupConfigValues) => GroupConfigValues,
    actor?: Actor,
  ): Promise<void>
}

/** Settings of groups that have none of their own. */
export interface UsualShares {
  readonly lockMs: number
  readonly deliveriesMax: number
  readonly beginsAtEnd: boolean
}

/** Groups whose members heartbeat as they are told. */
export type BeatingKind = 'consumer' | 'share' | 'streams'

/** Settings that decide which records the members of a share group get. */
export interface ShareSettings {
  /** The start in a partition that is new to the group. A number means records of at most that age, in ms. */
  readonly begins: 'earliest' | 'latest' | number
  /** Records of aborted transactions are passed over, and those of open ones waited for. */
  readonly isCommitted: boolean
  readonly mayRenew: boolean
  /** The topic of its dead letters; empty: they are dropped. */
  readonly deadLetters: string
  /** Dead letters have key and value of the record, not only its place. */
  readonly copiesRecord: boolean
}

interface GroupConfig {
  readonly type: number
  readonly documentation: string
  /** Its name as a broker setting. */
  readonly synonym: string
  readonly usual: (shares: UsualShares) => string
  /** Returns why a value is invalid, or undefined. */
  readonly refusal: (text: string, name: string) => string | undefined
  /** Versions before this one took values that are beyond its bounds. */
  readonly bounded: (value: number) => number
}

type Usual = string | ((shares: UsualShares) => string)
type Described = readonly [usual: Usual, documentation: string]

function config(
  type: number,
  [usual, documentation]: Described,
  refusal: GroupConfig['refusal'],
): Omit<GroupConfig, 'synonym'> {
  return {
    type,
    documentation,
    refusal,
    bounded: (value) => value,
    usual: typeof usual === 'string' ? () => usual : usual,
  }
}

const INT_MAX = 2 ** 31 - 1

function number(
  [min, max]: readonly [min: number, max: number],
  described: Described,
): Omit<GroupConfig, 'synonym'> {
  return {
    ...config(CONFIG_TYPE.int, described, (text, name) => {
      if (!/^-?\d{1,10}$/.test(text)) return `${name} is no number: ${text}`
      if (Number(text) >= min && Number(text) <= max) return undefined
      return `${name} must be in the range ${min} to ${max} inclusive.`
    }),
    bounded: (value) => Math.min(max, Math.max(min, value)),
  }
}

function oneOf(values: readonly string[], described: Described): Omit<GroupConfig, 'synonym'> {
  return config(CONFIG_TYPE.string, described, (text, name) =>
    values.includes(text) ? undefined : `${name} must be one of ${values.join(', ')}`,
  )
}

function flag(described: Described): Omit<GroupConfig, 'synonym'> {
  return config(CONFIG_TYPE.boolean, described, (text, name) =>
    /^(true|false)$/i.test(text) ? undefined : `${name} is true or false`,
  )
}

const BY_DURATION = 'by_duration:'

const begins = config(
  CONFIG_TYPE.string,
  [
    ({ beginsAtEnd }) => (beginsAtEnd ? 'latest' : 'earliest'),
    'Where it begins in a partition that is new to it: earliest, latest, or by_duration:PnDTnHnMn.nS ago.',
  ],
  (text, name) =>
    typeof beginningOf(text) === 'undefined'
      ? `${name} is earliest, latest or ${BY_DURATION}<PnDTnHnMn.nS>`
      : undefined,
)

function beginningOf(text: string): ShareSettings['begins'] | undefined {
  if (text === 'earliest' || text === 'latest') return text
  return text.startsWith(BY_DURATION) ? durationMs(text.slice(BY_DURATION.length)) : undefined
}

const tags = config(
  CONFIG_TYPE.list,
  ['', 'Tags of clients in which the copies of a task should differ.'],
  (text, name) => {
    const all = listOf(text)
    if (all.length > RACK_TAGS_MAX)
      return `${name} must not have more than ${RACK_TAGS_MAX} tag keys.`
    return new Set(all).size < all.length
      ? `${name} must not contain duplicate tag keys.`
      : undefined
  },
)

export function listOf(text: string): readonly string[] {
  const parts = text.split(',').map((part) => part.trim())
  return parts.filter((part) => part !== '')
}

const deadLetters = config(
  CONFIG_TYPE.string,
  ['', 'The topic of records that a share group rejects, or gives up; empty: they are dropped.'],
  (text, name) =>
    text.startsWith('__') ? `${name}: DLQ topic name must not start with '__'` : undefined,
)

const BEATING: readonly BeatingKind[] = ['consumer', 'share', 'streams']

/** Settings that every kind of group has. */
const OF_EACH: readonly (readonly [string, Omit<GroupConfig, 'synonym'>])[] = [
  ['session.timeout.ms', number([45_000, 60_000], ['45000', 'A member that says nothing goes.'])],
  ['heartbeat.interval.ms', number([5_000, 15_000], ['5000', 'Between two of a member.'])],
  ['assignment.interval.ms', number([0, 15_000], ['1000', 'Between two assignments.'])],
]

/** Brokers have the same settings, with `group.` before their names. */
const OF_GROUPS: Readonly<Record<string, Omit<GroupConfig, 'synonym'>>> = {
  ...Object.fromEntries(
    BEATING.flatMap((kind) => OF_EACH.map(([name, one]) => [`${kind}.${name}`, one])),
  ),
  'share.delivery.count.limit': number(
    [2, 10],
    [({ deliveriesMax }) => String(deliveriesMax), 'How often a record is given at most.'],
  ),
  'share.partition.max.record.locks': number(
    [100, 4_000],
    ['2000', 'Records of a partition that are under way at once.'],
  ),
  'share.record.lock.duration.ms': number(
    [15_000, 60_000],
    [
      ({ lockMs }) => String(lockMs),
      'How long a record is one member’s before another is given it.',
    ],
  ),
  'streams.initial.rebalance.delay.ms': number(
    [0, INT_MAX],
    ['3000', 'The time between the first member and the first assignment.'],
  ),
  'streams.num.standby.replicas': number([0, 2], ['0', 'Copies of the state of each task.']),
  'streams.rack.aware.assignment.tags': tags,
}

/** Settings of brokers by the same names, but for one. */
const OTHERS: Readonly<Record<string, Omit<GroupConfig, 'synonym'> & { synonym?: string }>> = {
  'errors.deadletterqueue.copy.record.enable': flag([
    'false',
    'Whether a dead letter has key and value of its record.',
  ]),
  'errors.deadletterqueue.topic.name': deadLetters,
  'share.auto.offset.reset': begins,
  'share.isolation.level': oneOf(
    ['read_committed', 'read_uncommitted'],
    ['read_uncommitted', 'Whether records of aborted transactions are passed over.'],
  ),
  'share.renew.acknowledge.enable': flag(['true', 'Whether a member may keep a record longer.']),
  'streams.assignor.name': {
    ...oneOf(['sticky'], ['sticky', 'How tasks are spread.']),
    synonym: 'group.streams.assignors',
  },
}

const CONFIGS: Readonly<Record<string, GroupConfig>> = Object.fromEntries(
  [
    ...Object.entries(OF_GROUPS).map(
      ([name, one]) => [name, { ...one, synonym: `group.${name}` }] as const,
    ),
    ...Object.entries(OTHERS).map(([name, one]) => [name, { synonym: name, ...one }] as const),
  ].sort(([one], [other]) => (one < other ? -1 : 1)),
)

export function isList(name: string): boolean {
  return CONFIGS[name]?.type === CONFIG_TYPE.list
}

export class GroupConfigs {
  readonly #store: GroupConfigStore
  readonly #usual: () => UsualShares

  constructor(store: GroupConfigStore, usual: () => UsualShares) {
    this.#store = store
    this.#usual = usual
  }

  sessionMs(kind: BeatingKind, group: string): number {
    return this.#number(group, `${kind}.session.timeout.ms`)
  }

  heartbeatMs(kind: BeatingKind, group: string): number {
    return this.#number(group, `${kind}.heartbeat.interval.ms`)
  }

  /** Between two assignments. */
  intervalMs(kind: BeatingKind, group: string): number {
    return this.#number(group, `${kind}.assignment.interval.ms`)
  }

  /** Looked at for each record that is given out or done. */
  shareLimits(group: string): DeliveryLimits {
    return {
      lockMs: this.#number(group, 'share.record.lock.duration.ms'),
      deliveriesMax: this.#number(group, 'share.delivery.count.limit'),
      inFlightMax: this.#number(group, 'share.partition.max.record.locks'),
      hasDeadLetters: this.#text(group, 'errors.deadletterqueue.topic.name') !== '',
    }
  }

  shares(group: string): ShareSettings {
    return {
      begins: beginningOf(this.#text(group, 'share.auto.offset.reset')) ?? 'latest',
      isCommitted: this.#text(group, 'share.isolation.level') === 'read_committed',
      mayRenew: this.#isTrue(group, 'share.renew.acknowledge.enable'),
      deadLetters: this.#text(group, 'errors.deadletterqueue.topic.name'),
      copiesRecord: this.#isTrue(group, 'errors.deadletterqueue.copy.record.enable'),
    }
  }

  streams(group: string): StreamsSettings {
    return {
      sessionMs: this.sessionMs('streams', group),
      delayMs: this.#number(group, 'streams.initial.rebalance.delay.ms'),
      intervalMs: this.intervalMs('streams', group),
      standbys: this.#number(group, 'streams.num.standby.replicas'),
      tags: listOf(this.#text(group, 'streams.rack.aware.assignment.tags')),
    }
  }

  /** Groups of which something was set. */
  names(): readonly string[] {
    return this.#store.names()
  }

  shown(group: string): ShownConfig[] {
    const given = this.#store.get(group)
    return Object.entries(CONFIGS).map(([name, one]) => {
      const value = one.usual(this.#usual())
      const usual = { name: one.synonym, value, source: CONFIG_SOURCE.usual }
      const own = given[name]
      const synonyms = own === undefined ? [] : [{ name, value: own, source: CONFIG_SOURCE.group }]
      return shownConfig([name, own ?? value], one, {
        readOnly: false,
        synonyms: [...synonyms, usual],
      })
    })
  }

  /** Rejects with BrokerError: REFUSED, UNAVAILABLE (the outcome is unknown then). */
  async change(
    group: string,
    edit: (now: GroupConfigValues) => GroupConfigValues,
    { validateOnly, actor }: { readonly validateOnly: boolean; readonly actor?: Actor },
  ): Promise<void> {
    const bytes = Buffer.byteLength(group)
    if (bytes === 0 || bytes > GROUP_NAME_BYTES_MAX) {
      throw new BrokerError('REFUSED', `a group's name has 1 to ${GROUP_NAME_BYTES_MAX} bytes`)
    }
    const checked = (now: GroupConfigValues): GroupConfigValues => {
      const edited = edit(now)
      for (const [name, value] of Object.entries(edited)) {
        // An older version may have stored values that are out of range now.
        const wrong = now[name] === value ? undefined : wrongIn(name, value)
        if (wrong !== undefined) throw new BrokerError('REFUSED', wrong)
      }
      return edited
    }
    if (validateOnly) checked(this.#store.get(group))
    else await this.#store.change(group, checked, actor)
  }

  #text(group: string, name: string): string {
    return this.#store.get(group)[name] ?? CONFIGS[name]?.usual(this.#usual()) ?? ''
  }

  #isTrue(group: string, name: string): boolean {
    return this.#text(group, name).toLowerCase() === 'true'
  }

  #number(group: string, name: string): number {
    const own = this.#store.get(group)[name]
    if (own === undefined) return Number(CONFIGS[name]?.usual(this.#usual()))
    return CONFIGS[name]?.bounded(Number(own)) ?? Number(own)
  }
}

function wrongIn(name: string, value: string): string | undefined {
  const known = Object.hasOwn(CONFIGS, name) ? CONFIGS[name] : undefined
  return known === undefined ? `Unknown group config name: ${name}` : known.refusal(value, name)
}
