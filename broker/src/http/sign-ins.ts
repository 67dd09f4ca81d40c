/**
 * Users who have signed in at the console of this broker. A sign-in is as good as a connection of the user: it ends with the
 * user's rights, and with the broker. Only its random token leaves the process, in a cookie that scripts cannot read.
 */
import { randomBytes } from 'node:crypto'
import { ANONYMOUS, type Authenticated } from '../security/authenticator.ts'

export type SignedIn = Extract<Authenticated, { readonly kind: 'in' }>

interface Kept {
  readonly found: SignedIn
  readonly untilMs: number
}

const HOURS = 12
/** The oldest ones go first. */
const KEPT_MAX = 1_000

export class SignIns {
  readonly #kept = new Map<string, Kept>()

  /** Resolves to the value of `set-cookie`. */
  add(found: SignedIn, port: number): string {
    const token = randomBytes(24).toString('base64url')
    const endMs = Date.now() + HOURS * 3_600_000
    this.#kept.set(token, { found, untilMs: Math.min(endMs, found.until ?? endMs) })
    const [oldest] = this.#kept.keys()
    if (this.#kept.size > KEPT_MAX && oldest !== undefined) this.#kept.delete(oldest)
    return cookie(port, token, HOURS * 3_600)
  }

  find(cookies: string | undefined, port: number): SignedIn | undefined {
    const token = tokenIn(cookies, port)
    const kept = token === undefined ? undefined : this.#kept.get(token)
    if (kept === undefined || token === undefined) return undefined
    if (kept.untilMs > Date.now()) return kept.found
    this.#kept.delete(token)
    return undefined
  }

  /** Answers the value of `set-cookie` that makes the browser forget it. */
  end(cookies: string | undefined, port: number): string {
    const token = tokenIn(cookies, port)
    if (token !== undefined) this.#kept.delete(token)
    return cookie(port, '', 0)
  }

  /** The user has other rights, another password, or is gone. */
  endOf(user: string): void {
    for (const [token, { found }] of this.#kept) {
      const isMeant = found.user === user || (user === ANONYMOUS && found.isUnproved === true)
      if (isMeant) this.#kept.delete(token)
    }
  }
}

/** Brokers of one machine share a host name, and so the browser's cookies: each has a name of its own. */
function nameAt(port: number): string {
  return `robust-${port}`
}

function cookie(port: number, token: string, seconds: number): string {
  return `${nameAt(port)}=${token}; Path=/; Max-Age=${seconds}; HttpOnly; SameSite=Strict`
}

function tokenIn(cookies = '', port: number): string | undefined {
  const begin = `${nameAt(port)}=`
  const found = cookies.split('; ').find((each) => each.startsWith(begin))
  return found?.slice(begin.length)
}
