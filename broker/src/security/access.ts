/**
 * Rights of one client. Rules of its user and of everybody (`*`) count; a rule that denies wins over those that
 * allow, and anything that no rule allows is denied.
 */
import { isIP } from 'node:net'
import { filterMatches, hasWildcard } from '../core/filter-index.ts'
import { covers, overlaps } from '../core/filter-relations.ts'
import { DEFAULT_TENANT } from '../core/tenants.ts'

/** Claimed identity of a client, and its address. */
export interface ClientPlace {
  readonly clientId: string
  readonly address: string
}

/** MQTT and SQS ask for the first two only. */
export type Operation =
  | 'publish'
  | 'subscribe'
  | 'create'
  | 'delete'
  | 'alter'
  | 'describe'
  | 'describe-configs'
  | 'alter-configs'
  | 'cluster-action'
  | 'idempotent-write'

/** A queue or an exchange of a tenant, see tenant-permissions.ts. */
type TenantSubject = 'tenant'

export type Subject = 'address' | 'group' | 'transactional-id' | 'cluster'

export interface Rule {
  /** The name under which it is stored, for `robust acl test`. */
  readonly id?: string
  /** The tenant that a permission in RabbitMQ's form is for. */
  readonly tenant?: string
  readonly action: Operation | 'all'
  /**
   * Filter, for addresses, in which the levels `%u` and `%c` stand for the client's user and id; else a name, or `*`
   * for all.
   */
  readonly pattern: string
  readonly allow: boolean
  /** Undefined: an address. */
  readonly on?: Subject | TenantSubject
  /** Every name that begins with the pattern, which is no filter then. */
  readonly prefix?: boolean
  /** Decides instead of the pattern. */
  readonly matches?: (name: string) => boolean
  /** Only clients of this address. */
  readonly host?: string
  /** Only messages or subscriptions of these; undefined: any. */
  readonly qos?: readonly number[]
  /** Only messages that are to be retained, or only others; undefined: any. */
  readonly retain?: boolean
}

/** Manner of publishing, or of subscribing. */
export interface Manner {
  readonly qos: number
  readonly retain: boolean
}

/** Rules as they hold now; another array when they have changed. */
export type RulesOf = (user: string) => readonly Rule[]

/** Decisions kept for each client; past it they are made afresh. */
const DECISIONS_MAX = 256

/** Whoever may do one of these may look, too. */
const IMPLIED: Partial<Record<Operation, readonly Operation[]>> = {
  describe: ['publish', 'subscribe', 'delete', 'alter'],
  'describe-configs': ['alter-configs'],
}

/** The tenant whose names a client uses. Administrators of the cluster have no `Access`, and use those of `default`. */
export function homeOf(access: Access | undefined): string {
  return access === undefined ? DEFAULT_TENANT : access.tenant
}

export class Access {
  readonly user: string
  readonly tenant: string
  /** The user administers its tenant. */
  readonly isAdministrator: boolean
  readonly #client: ClientPlace
  readonly #rulesOf: RulesOf
  #rules: readonly Rule[] | undefined
  #byName: Sorted['byName']
  /** The rules that are not in `#byName`, as they read for this client. */
  #mine: readonly Rule[] = []
  /** Holds both kinds, once a question has needed them all. */
  #all: readonly Rule[] | undefined
  /** No rule asks for QoS or retain. */
  #isPlain = true
  readonly #decisions = new Map<string, boolean>()

  constructor(
    user: string,
    client: ClientPlace & { readonly tenant?: string; readonly isAdministrator?: boolean },
    rulesOf: RulesOf,
  ) {
    this.isAdministrator = client.isAdministrator === true
    this.tenant = client.tenant ?? DEFAULT_TENANT
    this.user = user
    this.#client = client
    this.#rulesOf = rulesOf
  }

  /** It is another array when the user's rules have changed. */
  get rules(): readonly Rule[] {
    return this.#rulesOf(this.user)
  }

  /** Without `manner`: in any. */
  mayPublish(address: string, manner: Manner = PLAIN): boolean {
    this.#refresh()
    const key = this.#isPlain ? address : `${manner.qos}${manner.retain ? 'r' : ''} ${address}`
    return this.#decided(key, () => this.ruleToPublish(address, manner)?.allow === true)
  }

  /** One rule must allow all that the filter matches, and none deny any of it. */
  maySubscribe(filter: string, qos = 0): boolean {
    return this.ruleToSubscribe(filter, qos)?.allow === true
  }

  /** Whether some subscription that is allowed could bring a message of the address. */
  mayReceive(address: string): boolean {
    this.#refresh()
    return this.#decided(`\0${address}\0`, () =>
      [0, 1, 2].some((qos) => this.maySubscribe(address, qos)),
    )
  }

  /** With one address, or one of the others by its name; in any manner. */
  may(operation: Operation, on: Subject | TenantSubject, name: string): boolean {
    this.#refresh()
    // NUL is in no address, so these are apart from those of mayPublish.
    const key = `\0${operation} ${on} ${name}`
    return this.#decided(key, () => this.ruleTo(operation, on, name)?.allow === true)
  }

  /** The rule that decides `mayPublish`. Undefined, here and below: no rule applies, which denies. */
  ruleToPublish(address: string, manner: Manner): Rule | undefined {
    const rules = this.#about(address).filter(
      (rule) =>
        subjectOf(rule) === 'address' &&
        isOf(rule, 'publish') &&
        fits(rule, manner) &&
        matches(rule, address),
    )
    return rules.find(({ allow }) => !allow) ?? rules[0]
  }

  /** The rule that decides `maySubscribe`. */
  ruleToSubscribe(filter: string, qos: number): Rule | undefined {
    const rules = this.#about(hasWildcard(filter) ? undefined : filter).filter(
      (rule) =>
        subjectOf(rule) === 'address' &&
        isOf(rule, 'subscribe') &&
        (rule.qos?.includes(qos) ?? true),
    )
    const denying = rules.find((rule) => !rule.allow && touches(rule, filter))
    return denying ?? rules.find((rule) => rule.allow && coversAll(rule, filter))
  }

  /** The rule that decides `may`. */
  ruleTo(operation: Operation, on: Subject | TenantSubject, name: string): Rule | undefined {
    const rules = this.#about(name).filter((rule) => subjectOf(rule) === on && matches(rule, name))
    const denying = rules.find((rule) => !rule.allow && isOf(rule, operation))
    const enough = [operation, ...(IMPLIED[operation] ?? [])]
    return denying ?? rules.find((rule) => rule.allow && enough.some((one) => isOf(rule, one)))
  }

  /** Whether a rule names the tenant. A wildcard is not enough to enter a tenant that has users of its own. */
  isInvitedTo(tenant: string): boolean {
    const prefix = `tenants/${encodeURIComponent(tenant)}/`
    return this.#about(undefined).some(
      (rule) => rule.allow && (rule.tenant === tenant || rule.pattern.startsWith(prefix)),
    )
  }

  /** With any of that kind: one rule allows it, and none denies it for all of them. */
  mayWithAny(operation: Operation, on: Subject): boolean {
    const rules = this.#about(undefined).filter(
      (rule) => subjectOf(rule) === on && isOf(rule, operation),
    )
    return rules.some(({ allow }) => allow) && !rules.some((rule) => !rule.allow && isOfAll(rule))
  }

  /** The client's rules that can be about the name, or all of them. */
  #about(name: string | undefined): readonly Rule[] {
    this.#refresh()
    if (this.#byName === undefined) return this.#mine
    if (name !== undefined) return this.#mineWith(this.#byName.get(name))
    this.#all ??= this.#mineWith([...this.#byName.values()].flat())
    return this.#all
  }

  #mineWith(named: readonly Rule[] | undefined): readonly Rule[] {
    return named?.filter((rule) => this.#isForHost(rule)).concat(this.#mine) ?? this.#mine
  }

  #isForHost({ host }: Rule): boolean {
    return host === undefined || host === plain(this.#client.address)
  }

  #decided(key: string, decide: () => boolean): boolean {
    const known = this.#decisions.get(key)
    if (known !== undefined) return known
    const may = decide()
    if (this.#decisions.size >= DECISIONS_MAX) this.#decisions.clear()
    this.#decisions.set(key, may)
    return may
  }

  #refresh(): void {
    const { rules } = this
    if (rules === this.#rules) return
    this.#rules = rules
    this.#decisions.clear()
    const { byName, others } = sorted(rules)
    this.#byName = byName
    this.#all = undefined
    this.#mine = others.flatMap((rule) => {
      if (!this.#isForHost(rule)) return []
      if (subjectOf(rule) !== 'address') return [rule]
      const pattern = filledIn(rule, { '%u': this.user, '%c': this.#client.clientId })
      return pattern === undefined ? [] : [{ ...rule, pattern }]
    })
    this.#isPlain = rules.every(({ qos, retain }) => qos === undefined && retain === undefined)
  }
}

interface Sorted {
  /** The rules that are about exactly one name. */
  readonly byName: ReadonlyMap<string, readonly Rule[]> | undefined
  readonly others: readonly Rule[]
}

/** So few rules are not worth the memory of a map, as each device may have its own. */
const FEW_RULES = 16
const sortedBefore = new WeakMap<readonly Rule[], Sorted>()

/** A user of Kafka may have a rule for each of thousands of topics, and ask about them all. Its clients share the result. */
function sorted(rules: readonly Rule[]): Sorted {
  if (rules.length <= FEW_RULES) return { byName: undefined, others: rules }
  const known = sortedBefore.get(rules)
  if (known !== undefined) return known
  const byName = new Map<string, Rule[]>()
  const others: Rule[] = []
  for (const rule of rules) {
    const { pattern } = rule
    if (rule.matches !== undefined || rule.prefix || /[+#*%]/.test(pattern)) others.push(rule)
    else if (byName.has(pattern)) byName.get(pattern)?.push(rule)
    else byName.set(pattern, [rule])
  }
  sortedBefore.set(rules, { byName, others })
  return { byName, others }
}

const PLAIN: Manner = { qos: 0, retain: false }

/** Whether a rule can be for it. */
export function isHost(text: string): boolean {
  return isIP(text) !== 0
}

function plain(address: string): string {
  return address.replace(/^::ffff:/, '')
}

function subjectOf({ on = 'address' }: Rule): Subject | TenantSubject {
  return on
}

function isOf({ action }: Rule, operation: Operation): boolean {
  return action === 'all' || action === operation
}

function isOfAll(rule: Rule): boolean {
  return rule.pattern === (subjectOf(rule) === 'address' ? '#' : '*') && rule.host === undefined
}

function matches(rule: Rule, name: string): boolean {
  const { pattern, prefix = false } = rule
  if (rule.matches !== undefined) return rule.matches(name)
  if (prefix) return name.startsWith(pattern)
  if (subjectOf(rule) === 'address') return filterMatches(pattern, name)
  return pattern === '*' || pattern === name
}

/** Every address that the filter matches is one that the rule is about. */
function coversAll({ pattern, prefix = false }: Rule, filter: string): boolean {
  return prefix ? headOf(filter).startsWith(pattern) : covers(pattern, filter)
}

/** Some address is matched by both, or may be. */
function touches({ pattern, prefix = false }: Rule, filter: string): boolean {
  if (!prefix) return overlaps(pattern, filter)
  const head = headOf(filter)
  return head.startsWith(pattern) || (hasWildcard(filter) && pattern.startsWith(head))
}

/** With it begins whatever the filter matches; `a/#` matches `a` too. */
function headOf(filter: string): string {
  const at = filter.search(/[+#]/)
  if (at < 0) return filter
  return filter[at] === '#' ? filter.slice(0, Math.max(0, at - 1)) : filter.slice(0, at)
}

function fits(rule: Rule, { qos, retain }: Manner): boolean {
  const fitsQos = rule.qos?.includes(qos) ?? true
  const asksRetain = rule.action !== 'subscribe' && rule.retain !== undefined
  return fitsQos && (!asksRetain || rule.retain === retain)
}

/** Undefined: a name that would change what the pattern means is allowed nothing by it. A denial holds for it too. */
function filledIn(
  { pattern, allow }: Rule,
  names: Readonly<Record<string, string>>,
): string | undefined {
  const levels: string[] = []
  for (const level of pattern.split('/')) {
    const name = Object.hasOwn(names, level) ? names[level] : undefined
    if (allow && name !== undefined && /[/+#]/.test(name)) return undefined
    levels.push(
      name
        ?.split('/')
        .map((part) => (/[+#]/.test(part) ? '+' : part))
        .join('/') ?? level,
    )
  }
  return levels.join('/')
}
