/** Bans by client id, user or address, for a time or for ever; as the metadata has them. */
import { BlockList, isIP } from 'node:net'
import type { Resources } from '../core/ports/resources.ts'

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

export class Bans {
  readonly #wallMs: () => number
  readonly #named = new Map<string, Ban>()
  #addresses: readonly { readonly ban: Ban; readonly list: BlockList }[] = []
  readonly #listeners = new Set<() => void>()

  constructor(resources: Resources, wallMs: () => number) {
    this.#wallMs = wallMs
    this.#read(resources)
    resources.observe(KIND, () => {
      this.#read(resources)
      for (const listener of this.#listeners) listener()
    })
  }

  /** `listener` is told when there are other bans. */
  onChange(listener: () => void): void {
    this.#listeners.add(listener)
  }

  isBanned({ clientId, user, address }: Visitor): boolean {
    if (this.#named.size === 0 && this.#addresses.length === 0) return false
    if (this.#holds(this.#named.get(keyOf('client', clientId)))) return true
    if (user !== undefined && this.#holds(this.#named.get(keyOf('user', user)))) return true
    // Gone before anybody saw where it came from: it must not leave anything behind.
    if (address === '') return this.#addresses.some(({ ban }) => this.#holds(ban))
    const plain = address.replace(/^::ffff:/, '')
    const family = isIP(plain)
    if (family === 0)
      return this.#addresses.some(({ ban }) => ban.who === address && this.#holds(ban))
    const type = family === 4 ? 'ipv4' : 'ipv6'
    return this.#addresses.some(({ ban, list }) => list.check(plain, type) && this.#holds(ban))
  }

  #holds(ban: Ban | undefined): boolean {
    return ban !== undefined && (ban.until === undefined || ban.until > this.#wallMs())
  }

  #read(resources: Resources): void {
    this.#named.clear()
    const addresses: { ban: Ban; list: BlockList }[] = []
    for (const { value } of resources.list(KIND)) {
      const ban = JSON.parse(value) as Ban
      if (ban.kind === 'address') addresses.push({ ban, list: listOf(ban.who) })
      else this.#named.set(keyOf(ban.kind, ban.who), ban)
    }
    this.#addresses = addresses
  }
}

function keyOf(kind: string, who: string): string {
  return `${kind} ${who}`
}

/** List for one address or for a network; empty when it is neither. */
function listOf(who: string): BlockList {
  const list = new BlockList()
  // `isIP` takes every address with a zone, but a list does not, and it compares no zones.
  const [address = '', prefix] = who.replace(/%[^/]*/, '').split('/')
  const family = isIP(address)
  if (family === 0) return list
  const type = family === 4 ? 'ipv4' : 'ipv6'
  const bits = Number(prefix)
  if (prefix === undefined) list.addAddress(address, type)
  else if (/^\d+$/.test(prefix) && bits <= (family === 4 ? 32 : 128)) {
    list.addSubnet(address, bits, type)
  }
  return list
}
