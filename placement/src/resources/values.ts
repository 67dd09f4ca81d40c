/**
 * Rules for the value of each kind of resource. Checked before a change is proposed, never when it is applied: all
 * members must apply a command alike, whatever version of this table they have.
 */
import { isIP } from 'node:net'
import {
  GROUP_CONFIG_NAMES,
  PERMISSION_ACTIONS,
  PERMISSION_SUBJECTS,
  refusalOfQueue,
  refusalOfSetting,
  refusalOfTopic,
} from '@robust/proto'
import type { ResourceKind } from '../metadata/resources.ts'

type Check = (value: unknown) => boolean

interface Field {
  readonly is: string
  readonly check: Check
  readonly required?: true
}

const text: Field = { is: 'a text', check: (value) => typeof value === 'string' }
const flag: Field = { is: 'true or false', check: (value) => typeof value === 'boolean' }
const texts: Field = {
  is: 'a list of texts',
  check: (value) => Array.isArray(value) && value.every((item) => typeof item === 'string'),
}
const bridgeRules: Field = {
  is: 'a list of {filter, qos, prefix}, and no prefix has + or # or begins with $',
  check: (value) => Array.isArray(value) && value.every(isBridgeRule),
}
const rate: Field = {
  is: 'a number above 0',
  check: (value) => Number.isFinite(value) && Number(value) > 0,
}
const version: Field = {
  is: 'a whole number from 0',
  check: (value) => Number.isSafeInteger(value) && Number(value) >= 0,
}
const object: Field = { is: 'an object', check: isObject }
const topicPatterns: Field = {
  is: 'an object of {write, read}, which are texts',
  check: (value) =>
    isObject(value) &&
    Object.values(value).every(
      (each) => isObject(each) && text.check(each['write']) && text.check(each['read']),
    ),
}
/** The least value of each limit of a tenant. */
const LIMITS = new Map([
  ['max-connections', 0],
  ['max-queues', 0],
  ['max-topics', 0],
  ['max-messages-per-second', 1],
  ['max-bytes-per-second', 1],
])
const limits: Field = {
  is: `whole numbers (rates above 0) named ${[...LIMITS.keys()].join(', ')}`,
  check: (value) =>
    isObject(value) &&
    Object.entries(value).every(
      ([name, most]) =>
        Number.isSafeInteger(most) && Number(most) >= (LIMITS.get(name) ?? Number.NaN),
    ),
}
const exportedFilter: Field = {
  is: 'a valid filter (+ and # are whole levels, # the last) that does not begin with $',
  check: (value) =>
    typeof value === 'string' && /^(?!\$|$)((\+|[^/+#\0]*)\/)*([+#]|[^/+#\0]*)$/.test(value),
}

function oneOf(...values: readonly (string | number)[]): Field {
  return { is: `one of ${values.join(', ')}`, check: (value) => values.includes(value as never) }
}

function required(field: Field): Field {
  return { ...field, required: true }
}

const policy: Readonly<Record<string, Field>> = {
  pattern: required(text),
  applyTo: required(text),
  priority: required({ is: 'a whole number', check: (value) => Number.isSafeInteger(value) }),
  definition: required(object),
}

/** A field that is not named here is refused: a typo must not be kept as if it meant something. */
const FIELDS: Readonly<
  Record<
    Exclude<ResourceKind, 'setting' | 'topic' | 'topic-config' | 'queue'>,
    Readonly<Record<string, Field>>
  >
> = {
  // Named by the version at which the topic came to be: its logs are found by it.
  'deleted-topic': { name: required(text) },
  // The same of a queue: what it keeps is found by it, on the shard of its name.
  'deleted-queue': { name: required(text) },
  exchange: {
    type: required(text),
    durable: flag,
    autoDelete: flag,
    internal: flag,
    arguments: object,
  },
  // Named by a digest of its parts. The ids are the versions at which both came to be, and 0 for whichever has the name.
  binding: {
    source: required(text),
    sourceId: version,
    destination: required(text),
    destinationKind: oneOf('queue', 'exchange'),
    destinationId: version,
    routingKey: text,
    arguments: object,
  },
  // A tenant has no tenant itself. The tenant `default` is always there, without an entry. One that goes is marked
  // first, until brokers have deleted everything in it.
  tenant: {
    description: text,
    tags: texts,
    queueType: text,
    isIsolated: flag,
    limits,
    isDeleted: flag,
  },
  // Messages of its tenant that match the filter are also published in the tenant `to`.
  'tenant-export': {
    filter: required(exportedFilter),
    to: required({ is: 'a name', check: isWellFormed }),
  },
  // Permissions in one tenant, named as the user. Regular expressions of the names of queues and exchanges.
  'tenant-permission': {
    configure: required(text),
    write: required(text),
    read: required(text),
  },
  // Policies of one tenant. `definition` is in the words of the protocol that has such policies.
  'queue-policy': policy,
  'operator-policy': policy,
  // Shovels and upstreams of one tenant, in the words of RabbitMQ's parameters.
  shovel: { definition: required(object) },
  'federation-upstream': { definition: required(object) },
  'federation-upstream-set': { definition: required({ is: 'a list', check: Array.isArray }) },
  // Rights of a user in one tenant: regular expressions of routing keys by the names of exchanges.
  'topic-permission': { exchanges: required(topicPatterns) },
  // Named by its id; see token-calls.ts, which alone reads and writes them.
  'join-token': { role: required(text), nodeId: text, digest: required(text), untilMs: version },
  user: { tenant: text, tags: texts, credentials: object, disabled: flag, isLocal: flag },
  // Named by its id; the secret itself, since a signature cannot be checked by a hash of it.
  'access-key': { user: required(text), secret: required(text), account: text },
  // Quota of a user, a client id or both, by its name; an empty name is for everyone without a quota of their own.
  'client-quota': {
    user: text,
    client: text,
    producerByteRate: rate,
    consumerByteRate: rate,
    requestPercentage: rate,
  },
  // Named as the group.
  'group-config': Object.fromEntries(GROUP_CONFIG_NAMES.map((name) => [name, text])),
  'auto-subscription': {
    topic: required(text),
    qos: oneOf(0, 1, 2),
    noLocal: flag,
    retainAsPublished: flag,
    retainHandling: oneOf(0, 1, 2),
  },
  'topic-rewrite': {
    action: required(oneOf('publish', 'subscribe', 'all')),
    filter: required(text),
    target: required(text),
  },
  // By `kind` and what it names; `until` is wall clock, ms, and nothing for ever.
  ban: {
    kind: required(oneOf('client', 'user', 'address')),
    who: required(text),
    until: { is: 'a time in ms', check: (value) => Number.isInteger(value) },
    reason: text,
  },
  bridge: {
    url: required({ is: 'mqtt://HOST[:PORT] or mqtts://HOST[:PORT]', check: isBridgeUrl }),
    protocol: oneOf(4, 5),
    clientId: text,
    username: text,
    password: text,
    // PEM certificates that the other side's is checked by.
    authorities: text,
    insecure: flag,
    keepAliveSeconds: {
      is: 'a whole number from 1 to 65535',
      check: (value) => Number.isInteger(value) && Number(value) >= 1 && Number(value) <= 65_535,
    },
    in: bridgeRules,
    out: bridgeRules,
    formerIn: bridgeRules,
    formerOut: bridgeRules,
  },
  permission: {
    user: required(text),
    action: required(oneOf(...PERMISSION_ACTIONS)),
    pattern: required(text),
    allow: flag,
    on: oneOf(...PERMISSION_SUBJECTS),
    prefix: flag,
    host: text,
    qos: { is: 'a list of 0, 1 and 2', check: isQosList },
    retain: flag,
  },
}

/** Undefined: the value may be stored. Else what is wrong with it. */
export function refusalOfValue(
  kind: ResourceKind,
  name: string,
  value: unknown,
): string | undefined {
  if (kind === 'setting') return refusalOfSetting(name, value)
  if (kind === 'topic') return refusalOfTopic(name, value)
  if (kind === 'queue') return refusalOfQueue(name, value)
  if (!isObject(value)) return `the value of a ${kind} is an object`
  // By the names that Kafka has for them; brokers check them, each Kafka version has more. Named as the topic.
  if (kind === 'topic-config') {
    const isWhole = Object.values(value).every((item) => typeof item === 'string')
    return isWhole ? undefined : `each setting of a ${kind} is a text`
  }
  if (kind === 'tenant' && name === 'default' && value['isDeleted'] === true) {
    return 'the tenant default is always there'
  }
  const fields = FIELDS[kind]
  for (const [key, item] of Object.entries(value)) {
    const field = Object.hasOwn(fields, key) ? fields[key] : undefined
    if (field === undefined) {
      return `a ${kind} has no field ${key}; it has ${Object.keys(fields).join(', ')}`
    }
    if (!field.check(item)) return `${key} of a ${kind} is ${field.is}`
  }
  for (const [key, field] of Object.entries(fields)) {
    if (field.required && !Object.hasOwn(value, key)) return `a ${kind} needs the field ${key}`
  }
  const isAddressBan = kind === 'ban' && value['kind'] === 'address'
  return isAddressBan ? refusalOfAddress(String(value['who'])) : undefined
}

/** A mistyped address would ban nobody, and the operator would not know. */
function refusalOfAddress(who: string): string | undefined {
  const [, address = '', bits = '0'] = /^([^/]+)(?:\/(\d+))?$/.exec(who) ?? []
  const family = isIP(address)
  if (who === 'unix' || (family !== 0 && Number(bits) <= (family === 4 ? 32 : 128)))
    return undefined
  return `${who} is no address such as 10.0.0.7, 10.0.0.0/8 or 2001:db8::/32`
}

/** JSON can spell half of a surrogate pair, but storage refuses a key that has one. */
function isWellFormed(value: unknown): value is string {
  return typeof value === 'string' && !/\p{Surrogate}/u.test(value)
}

function isBridgeUrl(value: unknown): boolean {
  return typeof value === 'string' && /^mqtts?:\/\/[^/@?#\s]+$/.test(value) && URL.canParse(value)
}

function isBridgeRule(value: unknown): boolean {
  if (!isObject(value)) return false
  const { filter, qos, prefix, ...more } = value
  return (
    isWellFormed(filter) &&
    filter !== '' &&
    [0, 1, 2].includes(qos as number) &&
    isWellFormed(prefix) &&
    !/[+#]|^\$/.test(prefix) &&
    Object.keys(more).length === 0
  )
}

function isQosList(value: unknown): boolean {
  return Array.isArray(value) && value.every((qos) => [0, 1, 2].includes(qos as number))
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
