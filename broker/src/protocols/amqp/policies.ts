/**
 * Policies as RabbitMQ has them: settings for all queues and exchanges of a virtual host whose names match. Of those that
 * match, the one with the highest priority counts, and beside it one of the operators'. What a queue was declared with wins
 * over both, but that of limits the lowest counts.
 */
import { type Exchange, ownAlternateOf } from '../../core/exchanges/exchanges.ts'
import type { QueuePolicy } from '../../core/queues/queue-policy.ts'
import type { KnownQueue } from '../../core/queues/queues.ts'
import { type NamePattern, namePattern } from '../../security/name-pattern.ts'
import { long, text } from './codec/field-table.ts'
import { PROTOCOL } from './mapping.ts'
import type { Field, Table } from './packets.ts'
import { checkArguments, policyOf, QUEUE_ARGUMENTS, streamOf } from './queue-arguments.ts'
import { settingsOf } from './queues.ts'

export type Definition = Readonly<Record<string, unknown>>

export interface StoredPolicy {
  readonly pattern: string
  readonly applyTo: string
  readonly priority: number
  readonly definition: Definition
}

export interface NamedPolicy extends StoredPolicy {
  /** Only limits, which nobody can raise. */
  readonly isOperators: boolean
  readonly tenant: string
  readonly name: string
}

interface Compiled extends NamedPolicy {
  readonly matches: NamePattern
}

/** Which kinds of objects a policy is about. */
export const APPLY_TO = [
  'all',
  'queues',
  'classic_queues',
  'quorum_queues',
  'streams',
  'exchanges',
] as const

interface Setting {
  /** Fields of the queue's policy that it decides about; none: it has no effect here, as the argument of its name. */
  readonly fields: readonly (keyof QueuePolicy)[]
  /** The lowest value counts; operators may set it. */
  readonly isLimit?: true
  /** It has an effect, but not by the queue's policy. */
  readonly isReadElsewhere?: true
  /** Whether a queue that another protocol made does without the feature, so that a policy can switch it on. */
  readonly isOff?: (own: QueuePolicy) => boolean
}

const NO_EFFECT: Setting = { fields: [] }
const READ_ELSEWHERE: Setting = { fields: [], isReadElsewhere: true }
const RETRY: Setting = { fields: ['retry'], isOff: ({ retry }) => retry.minMs === 0 }

/** Settings of queues, each named as its argument without `x-`. */
export const QUEUE_SETTINGS: Readonly<Record<string, Setting>> = {
  'message-ttl': { fields: ['retentionMs'], isLimit: true },
  'max-length': { fields: ['lengthMax'], isLimit: true },
  'max-length-bytes': { fields: ['bytesMax'], isLimit: true },
  'delivery-limit': { fields: ['deliveriesMax'], isLimit: true },
  expires: { fields: ['idleMs'], isLimit: true },
  overflow: { fields: ['overflow'] },
  'consumer-timeout': READ_ELSEWHERE,
  'max-age': READ_ELSEWHERE,
  'delayed-retry-type': RETRY,
  'delayed-retry-min': RETRY,
  'delayed-retry-max': RETRY,
  'delayed-retry-multiplier': RETRY,
  'deduplication-window': {
    fields: ['deduplicationMs'],
    isOff: (own) => own.deduplicationMs === 0,
  },
  'dead-letter-exchange': { fields: ['deadLetterExchange'] },
  'dead-letter-routing-key': { fields: ['deadLetterRoutingKey'] },
  'dead-letter-strategy': NO_EFFECT,
  'max-in-memory-length': NO_EFFECT,
  'max-in-memory-bytes': NO_EFFECT,
  'queue-mode': NO_EFFECT,
  'queue-version': NO_EFFECT,
  'queue-master-locator': NO_EFFECT,
  'queue-leader-locator': NO_EFFECT,
}
export const ALTERNATE = 'alternate-exchange'
/** Settings of policies, and the components of the parameters that they name. */
export const UPSTREAM = 'federation-upstream'
export const UPSTREAM_SET = 'federation-upstream-set'
/** Settings that are names of other things, and no arguments of queues. */
export const NAMING_SETTINGS: readonly string[] = [ALTERNATE, UPSTREAM, UPSTREAM_SET]

/** Why the definition cannot be kept; undefined: it can. Throws AmqpError for values that queues refuse. */
export function refusalOfDefinition(
  definition: Definition,
  isOperators: boolean,
): string | undefined {
  const names = Object.keys(definition)
  if (names.length === 0) return 'no policy provided'
  const known = (name: string): boolean => {
    if (NAMING_SETTINGS.includes(name)) return !isOperators && typeof definition[name] === 'string'
    const setting = Object.hasOwn(QUEUE_SETTINGS, name) ? QUEUE_SETTINGS[name] : undefined
    return setting !== undefined && (!isOperators || setting.isLimit === true)
  }
  const unknown = names.filter((name) => !known(name))
  if (unknown.length > 0) return `${unknown.join(', ')} are not recognised policy settings`
  const given = [...argumentsOf(definition)]
  const where = { name: '', virtualHost: '/' }
  // A policy may have settings for queues of every type.
  for (const type of ['classic', 'quorum', 'stream'] as const) {
    const its = given.filter(([name]) => QUEUE_ARGUMENTS[name]?.types.includes(type))
    checkArguments(new Map(its), type, where)
    policyOf(new Map(its), type)
  }
  return undefined
}

/** Arguments of a queue that say the same. */
function argumentsOf(definition: Definition): Table {
  const entries = Object.entries(definition).filter(([name]) => !NAMING_SETTINGS.includes(name))
  return new Map(entries.map(([name, value]) => [`x-${name}`, fieldOf(value)]))
}

function fieldOf(value: unknown): Field {
  if (Number.isSafeInteger(value)) return long(value as number)
  return text(typeof value === 'object' ? JSON.stringify(value) : String(value))
}

export interface Matching {
  readonly policy: NamedPolicy | undefined
  readonly operators: NamedPolicy | undefined
  /** Both together. */
  readonly definition: Definition
}

const NOTHING: Matching = { policy: undefined, operators: undefined, definition: {} }

export class Policies {
  /** By tenant, and then in the order in which they are tried. */
  readonly #all = new Map<string, Compiled[]>()
  /** By tenant, the patterns of the policies that have come or gone since `takeTouched`. */
  readonly #touched = new Map<string, NamePattern[]>()

  set(policy: NamedPolicy): void {
    this.remove(policy)
    // A pattern that this version cannot understand matches nothing.
    const matches = namePattern(policy.pattern, { isPart: true }) ?? (() => false)
    const others = this.#all.get(policy.tenant) ?? []
    const all = [...others, { ...policy, matches }]
    // Names decide among equals, because a broker that starts later gets the policies in another order.
    all.sort((a, b) => b.priority - a.priority || (a.name < b.name ? -1 : 1))
    this.#all.set(policy.tenant, all)
    this.#touch(policy.tenant, matches)
  }

  remove({ tenant, name, isOperators }: Omit<NamedPolicy, keyof StoredPolicy>): void {
    const all = this.#all.get(tenant) ?? []
    const gone = all.find((one) => one.name === name && one.isOperators === isOperators)
    if (gone === undefined) return
    this.#touch(tenant, gone.matches)
    const left = all.filter((one) => one !== gone)
    if (left.length === 0) this.#all.delete(tenant)
    else this.#all.set(tenant, left)
  }

  #touch(tenant: string, pattern: NamePattern): void {
    this.#touched.set(tenant, [...(this.#touched.get(tenant) ?? []), pattern])
  }

  /** Tells the names that the changes since the last call can be about, so that others need not be tried on every policy. */
  takeTouched(tenant: string): NamePattern {
    const patterns = this.#touched.get(tenant) ?? []
    this.#touched.delete(tenant)
    return (name) => patterns.some((matches) => matches(name))
  }

  /** Tells the names that a policy with upstreams is about. Another policy may still win over it. */
  mayFederate(tenant: string, kind: 'exchange' | 'queue'): NamePattern {
    const federating = (this.#all.get(tenant) ?? [])
      .filter(({ definition }) => UPSTREAM in definition || UPSTREAM_SET in definition)
      .filter(
        ({ applyTo }) => applyTo === 'all' || (applyTo === 'exchanges') === (kind === 'exchange'),
      )
    return (name) => federating.some(({ matches }) => matches(name))
  }

  matchingQueue(queue: KnownQueue): Matching {
    // Most tenants have none.
    if (!this.#all.has(queue.tenant)) return NOTHING
    const { type } = settingsOf(queue)
    return this.#matching(queue, [
      'all',
      'queues',
      type === 'stream' ? 'streams' : `${type}_queues`,
    ])
  }

  matchingExchange(exchange: Exchange): Matching {
    return this.#matching(exchange, ['all', 'exchanges'])
  }

  #matching(
    { tenant, name }: { readonly tenant: string; readonly name: string },
    kinds: readonly string[],
  ): Matching {
    const found = (this.#all.get(tenant) ?? []).filter(
      ({ applyTo, matches }) => kinds.includes(applyTo) && matches(name),
    )
    const policy = found.find(({ isOperators }) => !isOperators)
    const operators = found.find(({ isOperators }) => isOperators)
    const definition: Record<string, unknown> = { ...policy?.definition }
    for (const [setting, value] of Object.entries(operators?.definition ?? {})) {
      // A negative delivery limit is none.
      const limits = [definition[setting], value].map(Number).filter((limit) => limit >= 0)
      definition[setting] = limits.length === 0 ? value : Math.min(...limits)
    }
    return { policy, operators, definition }
  }

  /** The policy that the queue obeys. */
  readonly policyOf = (queue: KnownQueue): QueuePolicy => {
    const { definition } = this.matchingQueue(queue)
    const settings = Object.keys(definition).filter((name) => Object.hasOwn(QUEUE_SETTINGS, name))
    if (settings.length === 0) return queue.policy
    const { type, arguments: given } = settingsOf(queue)
    if (type === 'stream') {
      const { retentionMs, retentionBytes } = streamOf(argumentsOf(definition))
      return { ...queue.policy, retentionMs, bytesMax: retentionBytes }
    }
    // Several arguments make up the retry, and the queue may have some of them itself.
    const ownRetry = [...given].filter(([name]) => name.startsWith('x-delayed-retry-'))
    // Queues of JMS and SQS show as classic ones, and may count deliveries all the same.
    const like = queue.policy.deliveriesMax === undefined ? type : 'quorum'
    const wanted = policyOf(new Map([...argumentsOf(definition), ...ownRetry]), like)
    const effective: Record<string, unknown> = { ...queue.policy }
    for (const setting of settings) {
      const { fields, isLimit = false, isOff } = QUEUE_SETTINGS[setting] as Setting
      // Another protocol keeps no arguments: what its queue has was said.
      const isSaid =
        queue.dialects[PROTOCOL] === undefined
          ? isOff?.(queue.policy) !== true
          : given.has(`x-${setting}`)
      for (const field of fields) {
        const own = isSaid ? queue.policy[field] : undefined
        if (own === undefined) effective[field] = wanted[field]
        else if (isLimit) effective[field] = Math.min(Number(own), Number(wanted[field] ?? own))
      }
    }
    return effective as unknown as QueuePolicy
  }

  /** The exchange that gets what the exchange cannot route. */
  readonly alternateOf = (exchange: Exchange): string | undefined => {
    const own = ownAlternateOf(exchange)
    if (own !== undefined) return own
    const alternate = this.matchingExchange(exchange).definition[ALTERNATE]
    return typeof alternate === 'string' ? alternate : undefined
  }
}
