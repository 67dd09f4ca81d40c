/**
 * Shovels as RabbitMQ has them: where messages are taken from, and where they go. Names and defaults are those of its
 * parameters `shovel`; a side without a host in its URI is this cluster.
 */
import { virtualHostOf } from '../management/virtual-hosts.ts'

export interface ShovelSide {
  /** Undefined: this cluster. */
  readonly remote: RemoteBroker | undefined
  readonly virtualHost: string
  /** They are tried in turn when `remote` cannot be reached. */
  readonly fallbacks: readonly { readonly broker: RemoteBroker; readonly virtualHost: string }[]
  readonly queue: string | undefined
  readonly exchange: string | undefined
  /** The key of the binding at the source; that of messages at the destination, which keep their own without it. */
  readonly routingKey: string | undefined
}

export interface RemoteBroker {
  readonly host: string
  readonly port: number
  readonly tls: boolean
  /** Its certificate is not checked. */
  readonly isUnchecked: boolean
  /** The name for SNI and for that check; undefined: no SNI, and the host is checked. */
  readonly serverName: string | undefined
  readonly user: string
  readonly password: string
}

export interface ShovelDefinition {
  /** With its tenant: unique in the cluster. */
  readonly name: string
  readonly version: number
  readonly source: ShovelSide
  readonly destination: ShovelSide
  readonly prefetch: number
  /** The longest pause between two tries to connect; undefined: as usual. */
  readonly retryMsMax: number | undefined
  /** It is over when as many messages have gone as there were at its beginning, or this number; undefined: never. */
  readonly deleteAfter: 'queue-length' | number | undefined
  /** Present when it is a link of federation. */
  readonly federated?: Federated
}

export interface Federated {
  /** The exchange or queue here that the link feeds. */
  readonly tenant: string
  readonly kind: 'exchange' | 'queue'
  readonly name: string
  readonly upstream: string
  /** A message of an exchange crosses at most so many links. */
  readonly hopsMax: number
  /** Settings of the queue that collects for an exchange at the upstream. */
  readonly expiresMs: number | undefined
  readonly messageTtlMs: number | undefined
}

export type ShovelValue = Readonly<Record<string, unknown>>

const KNOWN: ReadonlySet<string> = new Set([
  ...['src-protocol', 'src-uri', 'src-queue', 'src-exchange', 'src-exchange-key'],
  ...['src-prefetch-count', 'prefetch-count', 'src-delete-after', 'delete-after'],
  ...['dest-protocol', 'dest-uri', 'dest-queue', 'dest-exchange', 'dest-exchange-key'],
  ...['ack-mode', 'reconnect-delay'],
])
/** All work as `on-confirm`: without confirms nothing would bound the memory that a slow destination takes. */
const ACK_MODES = ['on-confirm', 'on-publish', 'no-ack'] as const
const PREFETCH = 1_000
const PREFETCH_MAX = 65_535
/** SNI takes names only. [RFC 6066 section 3] */
const IP_ADDRESS = /:|^[\d.]+$/
const PORTS = { amqp: 5672, amqps: 5671 } as const

/** The definition of a shovel cannot be used, and why. */
export class ShovelError extends Error {
  override readonly name = 'ShovelError'
}

/** Throws ShovelError. */
export function shovelOf(
  { tenant, name, version }: { tenant: string; name: string; version: number },
  value: ShovelValue,
): ShovelDefinition {
  const unknown = Object.keys(value).filter((key) => !KNOWN.has(key))
  if (unknown.length > 0) throw new ShovelError(`Unrecognised terms ${unknown.join(', ')}`)
  for (const key of ['src-protocol', 'dest-protocol']) {
    const protocol = value[key] ?? 'amqp091'
    if (protocol !== 'amqp091') throw new ShovelError(`${key} ${protocol} is not amqp091`)
  }
  const virtualHost = virtualHostOf(tenant)
  const source = sideOf(value, 'src', virtualHost)
  if ((source.queue === undefined) === (source.exchange === undefined)) {
    throw new ShovelError("Must specify 'src-queue' or 'src-exchange', and not both")
  }
  const destination = sideOf(value, 'dest', virtualHost)
  if (destination.queue !== undefined && destination.exchange !== undefined) {
    throw new ShovelError("Cannot specify 'dest-exchange' and 'dest-queue'")
  }
  const ackMode = value['ack-mode'] ?? 'on-confirm'
  if (!ACK_MODES.some((mode) => mode === ackMode))
    throw new ShovelError(`ack-mode should be one of ${ACK_MODES.join(', ')}`)
  const prefetch = Number(value['src-prefetch-count'] ?? value['prefetch-count'] ?? PREFETCH)
  if (!Number.isInteger(prefetch) || prefetch < 1 || prefetch > PREFETCH_MAX) {
    throw new ShovelError(`src-prefetch-count should be a whole number from 1 to ${PREFETCH_MAX}`)
  }
  const deleteAfter = endOf(value['src-delete-after'] ?? value['delete-after'] ?? 'never')
  const id = shovelId(tenant, name)
  const seconds = Number(value['reconnect-delay'])
  const retryMsMax = seconds > 0 ? Math.max(1, seconds) * 1_000 : undefined
  return { name: id, version, source, destination, prefetch, retryMsMax, deleteAfter }
}

function endOf(value: unknown): ShovelDefinition['deleteAfter'] {
  if (value === 'never') return undefined
  if (value === 'queue-length') return value
  if (Number.isInteger(value) && Number(value) > 0) return Number(value)
  throw new ShovelError('src-delete-after should be never, queue-length or a number of messages')
}

function sideOf(value: ShovelValue, side: 'src' | 'dest', own: string): ShovelSide {
  const textAt = (name: string): string | undefined => {
    const text = value[`${side}-${name}`]
    if (text === undefined || typeof text === 'string') return text
    throw new ShovelError(`${side}-${name} should be a text`)
  }
  const uri = value[`${side}-uri`]
  const [first, ...others]: unknown[] = [uri].flat()
  if (typeof first !== 'string') throw new ShovelError(`${side}-uri is needed`)
  const fallbacks = others.flatMap((other) => {
    const { remote: broker, virtualHost } = brokerOf(String(other), own)
    return broker === undefined ? [] : { broker, virtualHost }
  })
  const queue = textAt('queue')
  const exchange = textAt('exchange')
  return { ...brokerOf(first, own), fallbacks, queue, exchange, routingKey: textAt('exchange-key') }
}

/** Throws ShovelError. [RabbitMQ: URI specification] */
function brokerOf(uri: string, own: string): Pick<ShovelSide, 'remote' | 'virtualHost'> {
  const [, scheme, rest = ''] = /^(amqps?):\/\/(.*)$/s.exec(uri) ?? []
  const isTls = scheme === 'amqps'
  if (scheme !== 'amqp' && !isTls) throw new ShovelError(`${shownUri(uri)} is no URI of AMQP`)
  // Without a host it is no URL.
  const isHere = rest === '' || rest.startsWith('/')
  const text = `http://${isHere ? 'here' : ''}${rest}`
  if (!URL.canParse(text)) throw new ShovelError(`${shownUri(uri)} is no URI of AMQP`)
  const { hostname, port, username, password, pathname, searchParams } = new URL(text)
  const path = decoded(pathname.slice(1))
  const virtualHost = path === '' ? (isHere ? own : '/') : path
  if (isHere) return { remote: undefined, virtualHost }
  const host = hostname.replace(/^\[|\]$/g, '')
  const named = searchParams.get('server_name_indication') || host
  const remote = {
    host,
    serverName: named === 'disable' || IP_ADDRESS.test(named) ? undefined : named,
    port: Number(port) || PORTS[isTls ? 'amqps' : 'amqp'],
    tls: isTls,
    isUnchecked: searchParams.get('verify') === 'verify_none',
    user: decoded(username) || 'guest',
    password: decoded(password) || 'guest',
  }
  return { remote, virtualHost }
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new ShovelError('a part of the URI is not percent-encoded')
  }
}

/** Without user, password and query, where the password of a key can be. The URI may be malformed. */
export function shownUri(uri: string): string {
  return uri.replace(/^(\w+:\/\/)?.*@/s, '$1').replace(/\?.*/s, '')
}

export function uriOf({ remote }: ShovelSide): string {
  return remote === undefined
    ? 'amqp://'
    : `${remote.tls ? 'amqps' : 'amqp'}://${remote.host}:${remote.port}`
}

/** Both names may have slashes. */
export function shovelId(tenant: string, name: string): string {
  return `${tenant.replaceAll(/[%/]/g, encodeURIComponent)}/${name}`
}
