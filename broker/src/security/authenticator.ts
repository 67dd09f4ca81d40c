/**
 * Identifies clients by the users in the metadata: by a password, or by a client certificate that was verified. While
 * there is no user, everybody on the loopback interface may do everything.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { coalesced } from '../core/coalesced.ts'
import type { KnownResource, Resources } from '../core/ports/resources.ts'
import { NamedCounts } from '../core/ports/telemetry.ts'
import { onTenantEnd, takesUsers } from '../core/tenant-directory.ts'
import { DEFAULT_TENANT } from '../core/tenants.ts'
import type { ClientPlace } from './access.ts'
import { Access, type Rule } from './access.ts'
import type { Backend, BackendAnswer } from './backends/backend.ts'
import { type Headers, originsOf, refusalOfPage } from './browser-origin.ts'
import type { AuthenticationMethod } from './enhanced.ts'
import type { LoginAttempts } from './login-attempts.ts'
import { isLoopback } from './loopback.ts'
import { isPassword } from './password-hash.ts'
import { RULE_KINDS, RuleBook } from './rule-book.ts'
import {
  parseScramVerifier,
  SCRAM_FIELDS,
  SCRAM_NAMES,
  ScramMethod,
  type ScramName,
  type ScramVerifier,
} from './scram.ts'

export type Anonymous = 'loopback' | 'always' | 'never'

export interface Credentials {
  readonly clientId: string
  readonly username: string | undefined
  readonly password: Uint8Array | undefined
  /** Common name of a verified client certificate. */
  readonly certificateName: string | undefined
  readonly remoteAddress: string
}

/** Facts about a client before it says anything. */
export type Greeting = Pick<Credentials, 'clientId' | 'certificateName' | 'remoteAddress'>

/** `access` undefined: everything is allowed. */
export type Authenticated =
  | {
      readonly kind: 'in'
      readonly user: string
      readonly access: Access | undefined
      /** The client only says so: there are no users. */
      readonly isUnproved?: boolean
      /** Wall clock, ms: it must not stay for longer. */
      readonly until?: number | undefined
    }
  /** `unavailable`: who could know the client cannot be asked. */
  | { readonly kind: 'bad-credentials' | 'not-authorised' | 'unavailable' }

export interface AuthenticatorOptions {
  readonly resources: Resources
  readonly anonymous: () => Anonymous
  /** Nobody has been a user yet, or an operator has opened the cluster again. */
  readonly opensWithoutUsers?: () => boolean
  /** Origins whose pages may come in by a browser, separated by commas; null: see `browser-origin.ts`. */
  readonly origins?: () => string | null
  readonly attempts?: LoginAttempts
  /** Besides SCRAM. */
  readonly methods?: readonly AuthenticationMethod[]
  /** Asked in their order about clients that are no users of the metadata. */
  readonly backends?: () => readonly Backend[]
  readonly onBackendError?: (backend: string, error: Error) => void
}

/** The user that a client without a name is, once there are users. */
export const ANONYMOUS = 'anonymous'

interface User {
  readonly version: number
  readonly password: string | undefined
  /** A user has those that could be made of the password when it was set. */
  readonly scram: ReadonlyMap<ScramName, ScramVerifier>
  readonly tenant: string
  /** It may do everything in its tenant; in `default`, everything in the cluster. */
  readonly isAdmin: boolean
  readonly disabled: boolean
  /** Its password is known to everybody: it comes in from this machine only, by a password. */
  readonly isLocal: boolean
}

/** Passwords that were found right, so that a client which comes again need not be checked at length. */
const VERIFIED_MAX = 10_000

type AnswerIn = Extract<BackendAnswer, { kind: 'in' }>

const NO_BYTES = new Uint8Array(0)
/** A hash that no password has. */
const NOBODY = `scrypt$16384$8$1$${Buffer.alloc(16).toString('base64')}$${Buffer.alloc(32).toString('base64')}`
/** The rules of a tenant's administrator: every name begins with the empty prefix. */
const EVERYTHING = (['address', 'group', 'transactional-id', 'cluster'] as const).map(
  (on): Rule => ({ action: 'all', on, pattern: '', prefix: true, allow: true }),
)

export class Authenticator {
  readonly #options: AuthenticatorOptions
  readonly #users = new Map<string, User>()
  readonly #rules = new RuleBook()
  readonly #verified = new Map<string, Buffer>()
  /** Passwords that are being checked, by their proofs. */
  readonly #checks = new Map<string, Promise<boolean>>()
  /** Secret of this process only. */
  readonly #secret = randomBytes(32)
  readonly #revoked = new Set<(user: string, hasLostRights: boolean) => void>()
  readonly #changed = new Set<() => void>()

  readonly #methods = new Map<string, AuthenticationMethod>()
  /** Since the process began, by what was wrong. */
  readonly failures = new NamedCounts()

  constructor(options: AuthenticatorOptions) {
    this.#options = options
    const { resources, methods = [] } = options
    for (const method of [...this.#scram(), ...methods]) this.#methods.set(method.name, method)
    for (const resource of resources.list('user')) this.#users.set(resource.name, userOf(resource))
    resources.observe('user', ({ name }, now) => this.#userChanged(name, now))
    // Listeners look at every connection.
    const tell = coalesced(() => {
      for (const listener of this.#changed) listener()
    })
    for (const kind of RULE_KINDS) {
      for (const resource of resources.list(kind)) this.#rules.set(resource, resource)
      resources.observe(kind, (name, now) => {
        const wasBound = this.isOpen && this.#bindsAnonymous
        this.#rules.set(name, now)
        // Clients that came in while there were no users are not asked about them.
        if (this.isOpen && wasBound !== this.#bindsAnonymous) this.#revoke(ANONYMOUS, !wasBound)
        return tell()
      })
    }
  }

  /** `listener` is told when what users may do has changed. */
  onRules(listener: () => void): void {
    this.#changed.add(listener)
  }

  /**
   * `listener` is told of users whose clients must not stay connected. With `ANONYMOUS` are meant all that have proved
   * nothing, whatever they call themselves. `hasLostRights`: nothing more may be done in their name.
   */
  onRevoked(listener: (user: string, hasLostRights: boolean) => void): void {
    this.#revoked.add(listener)
  }

  /** `listener` is told of tenants whose clients must not stay connected. */
  onTenantEnd(listener: (tenant: string) => void): void {
    onTenantEnd(this.#options.resources, listener)
  }

  /** Undefined: there is none of that name. */
  method(name: string): AuthenticationMethod | undefined {
    return this.#methods.get(name)
  }

  #scram(): AuthenticationMethod[] {
    const users = {
      verifierOf: (name: string, method: ScramName) => {
        const user = this.#users.get(name)
        return user !== undefined && this.#isEnabled(user) && !user.isLocal
          ? user.scram.get(method)
          : undefined
      },
      accessOf: (name: string, client: ClientPlace) => this.#accessOf(name, client),
      attempts: this.#options.attempts,
    }
    return SCRAM_NAMES.map((name) => new ScramMethod(name, users))
  }

  #accessOf(name: string, client: ClientPlace): Access | undefined {
    const { tenant = DEFAULT_TENANT, isAdmin = false } = this.#users.get(name) ?? {}
    if (isAdmin) return adminAccess(name, { ...client, tenant })
    return new Access(name, { ...client, tenant }, (user) => this.#rules.of(user, tenant))
  }

  #isEnabled({ disabled, tenant }: User): boolean {
    return !disabled && takesUsers(this.#options.resources, tenant)
  }

  /** There is nobody yet to be told from others. */
  get isOpen(): boolean {
    const { backends, opensWithoutUsers } = this.#options
    if (this.#users.size > 0 || (backends?.().length ?? 0) > 0) return false
    return opensWithoutUsers?.() ?? true
  }

  /** Says in words who tries passwords; empty: nobody has for a while. */
  get suspect(): string {
    return this.#options.attempts?.suspect ?? ''
  }

  /** Why a page that a browser shows may not send this request; undefined: it may. */
  refusalOfPage(headers: Headers): string | undefined {
    const { anonymous, origins } = this.#options
    return refusalOfPage(headers, {
      isOpen: this.isOpen,
      isLoopbackOnly: anonymous() === 'loopback',
      origins: originsOf(origins?.() ?? null),
    })
  }

  /** The rules of who may come in have changed: whoever has proved nothing has to connect again. */
  settingsChanged(): void {
    this.#revoke(ANONYMOUS, false)
  }

  /** There is nobody yet to be told from others, and the client may come in as nobody. */
  isOpenTo(remoteAddress: string): boolean {
    return this.isOpen && this.#letsAnonymous(remoteAddress)
  }

  /** A user that has proved in another way who it is. */
  admit(name: string, address: string, clientId = ''): Authenticated {
    return this.#in(name, { clientId, address })
  }

  /** Identifies a client that has said nothing yet, and may do so later: being nobody is no failure. */
  greet({ clientId, ...rest }: Greeting): Promise<Authenticated> {
    const nobody = { clientId, username: undefined, password: undefined, ...rest }
    return this.#authenticate(nobody)
  }

  /** Whether tokens can be checked here. */
  get takesTokens(): boolean {
    return this.#tokens !== undefined
  }

  get #tokens(): Backend | undefined {
    return this.#options.backends?.().find(({ name }) => name === 'jwt')
  }

  /** By a signed token alone, which must say how long it is good. */
  async authenticateToken(token: Buffer, client: ClientPlace): Promise<Authenticated> {
    const found = await this.#byToken(token, client)
    if (found.kind !== 'in') this.failures.add(found.kind)
    return found
  }

  async #byToken(token: Buffer, { clientId, address }: ClientPlace): Promise<Authenticated> {
    const backend = this.#tokens
    if (backend === undefined) return { kind: 'unavailable' }
    const who = { clientId, remoteAddress: address, certificateName: undefined }
    const given = { ...who, username: undefined, password: token }
    const found = await this.#ask([backend], given)
    if (found?.kind !== 'in') return found ?? { kind: 'bad-credentials' }
    const isDisabled = this.#users.get(found.user)?.disabled === true
    return found.until === undefined || isDisabled ? { kind: 'bad-credentials' } : found
  }

  async authenticate(credentials: Credentials): Promise<Authenticated> {
    return this.#counted(await this.#authenticate(credentials))
  }

  /**
   * Authenticates as `authenticate` does, where nobody has to be asked and no password to be hashed; undefined: it
   * takes time.
   */
  authenticateNow(credentials: Credentials): Authenticated | undefined {
    const found = this.#now(credentials)
    // A wrong answer takes as long as finding out does.
    return found?.kind === 'bad-credentials' ? undefined : found && this.#counted(found)
  }

  #counted(found: Authenticated): Authenticated {
    if (found.kind !== 'in') this.failures.add(found.kind)
    return found
  }

  #now(credentials: Credentials): Authenticated | undefined {
    const { username, certificateName } = credentials
    if (username === undefined && certificateName !== undefined) {
      const user = this.#users.get(certificateName)
      if (user !== undefined && !user.disabled)
        return this.#in(certificateName, placeOf(credentials))
    }
    return this.#asksBackends(username) ? undefined : this.#asUser(credentials)
  }

  #asksBackends(username: string | undefined): boolean {
    const isForeign = username === undefined || !this.#users.has(username)
    return isForeign && (this.#options.backends?.().length ?? 0) > 0
  }

  /** Undefined: the password has not been seen before. */
  #asUser(credentials: Credentials): Authenticated | undefined {
    const { username, password, remoteAddress } = credentials
    if (this.isOpen) {
      if (!this.#letsAnonymous(remoteAddress)) return { kind: 'not-authorised' }
      const client = placeOf(credentials)
      const access = this.#bindsAnonymous
        ? new Access(ANONYMOUS, client, (user) => this.#rules.of(user))
        : undefined
      return { kind: 'in', user: username ?? ANONYMOUS, access, isUnproved: true }
    }
    if (username === undefined) return this.#anonymously(placeOf(credentials))
    const user = this.#users.get(username)
    const stored = user?.password
    if (user === undefined || user.disabled || stored === undefined || password === undefined) {
      return { kind: 'bad-credentials' }
    }
    const verified = this.#verified.get(username)
    const isKnown =
      verified !== undefined && timingSafeEqual(verified, this.#proof(password, stored))
    return isKnown ? this.#in(username, placeOf(credentials)) : undefined
  }

  async #authenticate(credentials: Credentials): Promise<Authenticated> {
    const now = this.#now(credentials)
    if (now !== undefined && now.kind !== 'bad-credentials') return now
    const { attempts } = this.#options
    const { remoteAddress, username = '' } = credentials
    if ((await attempts?.admits(remoteAddress, username)) === false) {
      return { kind: 'bad-credentials' }
    }
    // A name that there is not takes as long as a wrong password, so that nobody learns of names.
    if (now !== undefined) await isPassword('', NOBODY)
    const found = now ?? (await this.#check(credentials))
    if (found.kind === 'bad-credentials') attempts?.failed(remoteAddress, username)
    else if (found.kind === 'in') attempts?.passed(remoteAddress, username)
    return found
  }

  async #check(credentials: Credentials): Promise<Authenticated> {
    const { username = '', password = NO_BYTES } = credentials
    if (this.#asksBackends(credentials.username)) {
      const found = await this.#ask(this.#options.backends?.() ?? [], credentials)
      if (found !== undefined) return found
      const known = this.#asUser(credentials)
      if (known !== undefined) return known
    }
    const stored = this.#users.get(username)?.password
    if (stored === undefined) return { kind: 'bad-credentials' }
    const proof = this.#proof(password, stored)
    if (!(await this.#isRight(password, stored, proof))) return { kind: 'bad-credentials' }
    // It may have changed meanwhile.
    const user = this.#users.get(username)
    if (user?.password !== stored || user.disabled) return { kind: 'bad-credentials' }
    if (this.#verified.size >= VERIFIED_MAX) this.#verified.clear()
    this.#verified.set(username, proof)
    return this.#in(username, placeOf(credentials))
  }

  /** Undefined: none of them knows the client. */
  async #ask(
    backends: readonly Backend[],
    credentials: Credentials,
  ): Promise<Authenticated | undefined> {
    for (const backend of backends) {
      try {
        const answer = await backend.check(credentials)
        if (answer.kind === 'bad-credentials') return answer
        const { clientId, remoteAddress: address } = credentials
        if (answer.kind === 'in') return this.#foreign(answer, { clientId, address })
      } catch (error) {
        // The next one must not let in who this one would have kept out.
        this.#options.onBackendError?.(backend.name, error as Error)
        return { kind: 'unavailable' }
      }
    }
    return undefined
  }

  /** A user of a back end has its rules, and those that the metadata has for its name. */
  #foreign(answer: AnswerIn, place: ClientPlace): Authenticated {
    const { user, isAdmin, rules, until } = answer
    const tenant = answer.tenant ?? this.#users.get(user)?.tenant ?? DEFAULT_TENANT
    if (!takesUsers(this.#options.resources, tenant)) return { kind: 'bad-credentials' }
    const client = { ...place, tenant }
    if (isAdmin) return { kind: 'in', user, access: adminAccess(user, client), until }
    let base: readonly Rule[] | undefined
    let all: readonly Rule[] = rules
    const rulesNow = (name: string): readonly Rule[] => {
      const now = this.#rules.of(name, tenant)
      if (now !== base) {
        base = now
        all = [...rules, ...now]
      }
      return all
    }
    return { kind: 'in', user, access: new Access(user, client, rulesNow), until }
  }

  stop(): void {
    for (const backend of this.#options.backends?.() ?? []) backend.stop()
  }

  #letsAnonymous(remoteAddress: string): boolean {
    const anonymous = this.#options.anonymous()
    if (anonymous === 'loopback') return isLoopback(remoteAddress)
    return anonymous === 'always'
  }

  #anonymously(client: ClientPlace): Authenticated {
    if (this.#options.anonymous() !== 'always') return { kind: 'not-authorised' }
    const access = new Access(ANONYMOUS, client, (user) => this.#rules.of(user))
    return { kind: 'in', user: ANONYMOUS, access }
  }

  #in(name: string, client: ClientPlace): Authenticated {
    const user = this.#users.get(name)
    if (
      user === undefined ||
      !this.#isEnabled(user) ||
      (user.isLocal && !isLoopback(client.address))
    ) {
      return { kind: 'bad-credentials' }
    }
    return { kind: 'in', user: name, access: this.#accessOf(name, client) }
  }

  /** Checks that are under way already are waited for: many clients that come at once often have one password. */
  #isRight(password: Uint8Array, stored: string, proof: Buffer): Promise<boolean> {
    const key = proof.toString('latin1')
    const known = this.#checks.get(key)
    if (known !== undefined) return known
    const check = isPassword(Buffer.from(password).toString('utf8'), stored).finally(() =>
      this.#checks.delete(key),
    )
    this.#checks.set(key, check)
    return check
  }

  /** Proof that is remembered of a password that was right for the stored hash. */
  #proof(password: Uint8Array, stored: string): Buffer {
    return createHmac('sha256', this.#secret).update(`${stored}\0`).update(password).digest()
  }

  #userChanged(name: string, now: KnownResource | undefined): void {
    const before = this.#users.get(name)
    const wasOpen = this.#users.size === 0
    this.#verified.delete(name)
    if (now === undefined) this.#users.delete(name)
    else this.#users.set(name, userOf(now))
    const after = this.#users.get(name)
    const keepsRights =
      after !== undefined &&
      !after.disabled &&
      after.tenant === before?.tenant &&
      (after.isAdmin || !before.isAdmin)
    const stays =
      keepsRights && after.password === before.password && after.isAdmin === before.isAdmin
    if (before !== undefined && !stays) this.#revoke(name, !keepsRights)
    // The first user ends the time in which everybody was let in.
    if (wasOpen && this.#users.size > 0) this.#revoke(ANONYMOUS, true)
  }

  #revoke(user: string, hasLostRights: boolean): void {
    for (const listener of this.#revoked) listener(user, hasLostRights)
  }

  /** Rules for users that there are not yet, as `kafka-acls` may add them first, take nothing from anybody. */
  get #bindsAnonymous(): boolean {
    return this.#rules.of(ANONYMOUS).length > 0
  }
}

function adminAccess(user: string, client: ClientPlace & { tenant: string }): Access | undefined {
  if (client.tenant === DEFAULT_TENANT) return undefined
  return new Access(user, { ...client, isAdministrator: true }, () => EVERYTHING)
}

function placeOf({ clientId, remoteAddress: address }: Credentials): ClientPlace {
  return { clientId, address }
}

function userOf({ version, value }: KnownResource): User {
  const { credentials, tags, disabled, isLocal, tenant = DEFAULT_TENANT } = parse(value)
  // A tag of its own: a copy of the user that loses its tenant must not administer the cluster.
  const adminTag = tenant === DEFAULT_TENANT ? 'admin' : 'tenant-admin'
  const known = (credentials ?? {}) as Record<string, unknown>
  const { password } = known
  const scram = SCRAM_NAMES.flatMap((name) => {
    const stored = known[SCRAM_FIELDS[name]]
    const verifier = typeof stored === 'string' ? parseScramVerifier(stored, name) : undefined
    return verifier === undefined ? [] : [[name, verifier] as const]
  })
  return {
    version,
    password: typeof password === 'string' ? password : undefined,
    scram: new Map(scram),
    tenant: String(tenant),
    isAdmin: Array.isArray(tags) && tags.includes(adminTag),
    disabled: disabled === true,
    isLocal: isLocal === true,
  }
}

function parse(json: string): Record<string, unknown> {
  try {
    return JSON.parse(json) as Record<string, unknown>
  } catch {
    return {}
  }
}
