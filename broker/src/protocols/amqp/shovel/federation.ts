/**
 * Federation as RabbitMQ configures it: parameters name upstream brokers, and policies say which exchanges and queues take
 * messages from them. Each pair of an upstream and such an object is a link, which runs as a shovel.
 */
import { isObject } from '../management/json-values.ts'
import { type Definition, type Policies, UPSTREAM, UPSTREAM_SET } from '../policies.ts'
import type { AmqpServices } from '../services.ts'
import { type Federated, type ShovelDefinition, ShovelError, shovelOf } from './definition.ts'

/** Links name what they declare at their upstream so, ours and RabbitMQ's. */
export const LINK_PREFIX = 'federation: '

type LinkDefinition = Required<ShovelDefinition>

export interface Parameter {
  readonly tenant: string
  readonly name: string
  readonly version: number
  readonly definition: unknown
}

export interface FederationDeps extends Pick<AmqpServices, 'exchanges' | 'queues'> {
  readonly policies: Pick<Policies, 'matchingQueue' | 'matchingExchange' | 'mayFederate'>
  readonly parameters: (component: string) => readonly Parameter[]
}

const NUMBERS = ['max-hops', 'expires', 'message-ttl']
/** The last one changes nothing here, but RabbitMQ's tools send it with every upstream. */
const KNOWN = [
  ...NUMBERS,
  'uri',
  'exchange',
  'queue',
  'prefetch-count',
  'ack-mode',
  'reconnect-delay',
  'trust-user-id',
]

/** The link by which an exchange or a queue takes messages from the upstream. Throws ShovelError. */
export function linkOf(upstream: Parameter, kind: Federated['kind'], name: string): LinkDefinition {
  const { tenant, version, definition: value } = upstream
  if (!isObject(value)) throw new ShovelError('value should be an object')
  const unknown = Object.keys(value).filter((key) => !KNOWN.includes(key))
  if (unknown.length > 0) throw new ShovelError(`Unrecognised terms ${unknown.join(', ')}`)
  if (value['uri'] === undefined) throw new ShovelError('uri is needed')
  if (value['trust-user-id'] === true) throw new ShovelError('trust-user-id can only be false')
  const [hopsMax = 1, expiresMs, messageTtlMs] = NUMBERS.map((key) => {
    const number = value[key] ?? 0
    if (Number.isSafeInteger(number) && Number(number) >= 0) return Number(number) || undefined
    throw new ShovelError(`${key} should be a whole number`)
  })
  const shovel = shovelOf(
    { tenant, version, name: `${LINK_PREFIX}${upstream.name} -> ${kind} ${name}` },
    {
      'src-uri': value['uri'],
      [`src-${kind}`]: value[kind] || name,
      'dest-uri': 'amqp://',
      [`dest-${kind}`]: name,
      'prefetch-count': value['prefetch-count'],
      'reconnect-delay': value['reconnect-delay'],
      'ack-mode': value['ack-mode'],
    },
  )
  return {
    ...shovel,
    federated: { tenant, kind, name, upstream: upstream.name, hopsMax, expiresMs, messageTtlMs },
  }
}

/** The names of the upstreams in a set. Throws ShovelError. */
export function membersOf(set: unknown): readonly string[] {
  const isMember = (one: unknown) =>
    isObject(one) && typeof one['upstream'] === 'string' && Object.keys(one).length === 1
  if (Array.isArray(set) && set.every(isMember)) return set.map(({ upstream }) => upstream)
  throw new ShovelError('value should be a list such as [{"upstream": "NAME"}]')
}

/** All links that parameters and policies call for now. `onTrouble` hears of upstreams that cannot be used. */
export function federationLinks(
  deps: FederationDeps,
  onTrouble?: (upstream: string, error: ShovelError) => void,
): LinkDefinition[] {
  // This runs every second, so the objects of a tenant are looked at once for all its upstreams.
  const byTenant = new Map<string, readonly Candidate[]>()
  const sets = deps.parameters(UPSTREAM_SET)
  return deps.parameters(UPSTREAM).flatMap((upstream) => {
    const candidates = byTenant.get(upstream.tenant) ?? candidatesIn(upstream.tenant, deps)
    byTenant.set(upstream.tenant, candidates)
    try {
      return linksFrom(upstream, sets, candidates)
    } catch (error) {
      if (!(error instanceof ShovelError)) throw error
      onTrouble?.(upstream.name, error)
      return []
    }
  })
}

function linksFrom(
  upstream: Parameter,
  allSets: readonly Parameter[],
  candidates: readonly Candidate[],
): LinkDefinition[] {
  const { tenant } = upstream
  const sets = allSets.filter(
    (set) => set.tenant === tenant && membersOf(set.definition).includes(upstream.name),
  )
  const setNames: unknown[] = ['all', ...sets.map(({ name }) => name)]
  return candidates
    .filter(
      ({ policy }) => policy[UPSTREAM] === upstream.name || setNames.includes(policy[UPSTREAM_SET]),
    )
    .map(({ kind, name }) => linkOf(upstream, kind, name))
}

interface Candidate extends Pick<Federated, 'kind' | 'name'> {
  readonly policy: Definition
}

function candidatesIn(
  tenant: string,
  { policies, exchanges, queues }: FederationDeps,
): Candidate[] {
  const isExchangeMeant = policies.mayFederate(tenant, 'exchange')
  const isQueueMeant = policies.mayFederate(tenant, 'queue')
  return [
    ...exchanges
      .list(tenant)
      .filter((one) => !one.internal && isExchangeMeant(one.name))
      .map(
        (one): Candidate => ({
          kind: 'exchange',
          name: one.name,
          policy: policies.matchingExchange(one).definition,
        }),
      ),
    ...queues
      .list(tenant)
      .filter(
        ({ name, stream, lifetime }) =>
          !name.startsWith(LINK_PREFIX) &&
          stream === undefined &&
          lifetime?.exclusiveTo === undefined,
      )
      .filter((one) => isQueueMeant(one.name))
      .map(
        (one): Candidate => ({
          kind: 'queue',
          name: one.name,
          policy: policies.matchingQueue(one).definition,
        }),
      ),
  ]
}
