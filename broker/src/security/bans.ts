/** Bans by client id, user or address, for a time or for ever; as the metadata has them. */
import { isIP } from 'node:net'
import { coalesced } from '../core/coalesced.ts'
import type { KnownResource, Resources } from '../core/ports/resources.ts'
import { ResourceIndex } from './resource-index.ts'

export interface Visitor {
  readonly clientId: string
  /** Undefined: not known yet. */
  readonly user: string | undefined
  readonly address: string
}

interface Ban {
  readonly kind: string
  readonly who: string
  /** Wall clock, ms. */
  readonly until?: number
}

const KIND = 'ban'
/** The key of all bans of addresses. */
const ANY_ADDRESS = keyOf('address', '')

export class Bans {
  readonly #wallMs: () => number
  readonly #bans = new ResourceIndex<Ban>()
  /** The prefix lengths that bans have had, 129 at most. An address is looked up once for each. */
  readonly #prefixes = new Set<number>()
  readonly #listeners = new Set<() => void>()

  constructor(resources: Resources, wallMs: () => number) {
    this.#wallMs = wallMs
    for (const resource of resources.list(KIND)) this.#bans.set(resource, this.#entryOf(resource))
    // Listeners look at every connection.
    const tell = coalesced(() => {
      for (const listener of this.#listeners) listener()
    })
    resources.observe(KIND, (name, now) => {
      this.#bans.set(name, now && this.#entryOf(now))
      return now && tell()
    })
  }

  /** `listener` is told when bans were added or changed. */
  onChange(listener: () => void): void {
    this.#listeners.add(listener)
  }

  isBanned({ clientId, user, address }: Visitor): boolean {
    if (this.#bans.isEmpty) return false
    if (this.#holds(keyOf('client', clientId))) return true
    if (user !== undefined && this.#holds(keyOf('user', user))) return true
    // A client that is gone before anybody saw where it came from has no address, and must not leave anything behind.
    if (this.#holds(address === '' ? ANY_ADDRESS : keyOf('address', address))) return true
    const bits = this.#prefixes.size === 0 ? undefined : bitsOf(address)
    if (bits === undefined) return false
    return [...this.#prefixes].some((length) =>
      this.#holds(keyOf('network', bits.slice(0, length))),
    )
  }

  #holds(key: string): boolean {
    return this.#bans.at(key).some(({ until }) => until === undefined || until > this.#wallMs())
  }

  #entryOf({ value }: KnownResource): { keys: string[]; value: Ban } {
    const ban = JSON.parse(value) as Ban
    if (ban.kind !== 'address') return { keys: [keyOf(ban.kind, ban.who)], value: ban }
    const prefix = prefixOf(ban.who)
    if (prefix !== undefined) this.#prefixes.add(prefix.length)
    const key = prefix === undefined ? keyOf('address', ban.who) : keyOf('network', prefix)
    return { keys: [key, ANY_ADDRESS], value: ban }
  }
}

function keyOf(kind: string, who: string): string {
  return `${kind} ${who}`
}

/** The leading bits of a network, or all of an address; undefined when it is neither. */
function prefixOf(who: string): string | undefined {
  const [address = '', length] = who.split('/')
  if (length === undefined) return bitsOf(address)
  const count = Number(length) + (isIP(address) === 4 ? 96 : 0)
  return /^\d+$/.test(length) && count <= 128 ? bitsOf(address)?.slice(0, count) : undefined
}

/** 128 digits, with IPv4 mapped into IPv6 (RFC 4291, 2.5.5.2). Zones do not count. Undefined: it is no IP address. */
function bitsOf(text: string): string | undefined {
  const address = text.replace(/%.*/, '')
  const family = isIP(address)
  if (family === 0) return undefined
  const [head = '', tail = ''] = (family === 4 ? `::ffff:${address}` : address).split('::')
  const last = bitsOfGroups(tail)
  return bitsOfGroups(head).padEnd(128 - last.length, '0') + last
}

function bitsOfGroups(groups: string): string {
  return groups.replace(/([^:]+):?/g, (_, group: string) =>
    group.includes('.')
      ? group.replace(/(\d+)\.?/g, (_, byte) => Number(byte).toString(2).padStart(8, '0'))
      : Number.parseInt(group, 16).toString(2).padStart(16, '0'),
  )
}
