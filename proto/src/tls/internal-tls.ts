/**
 * Mutual TLS between the processes of a cluster. A folder has `tls.crt`, `tls.key` and `ca.crt`, the names that cert-manager
 * gives them, and perhaps `ca.crl` with what is revoked. Files that change are read again: new connections go by them, those
 * that are open go on. Who may do what is decided by callers.ts.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import {
  createSecureContext,
  createServer,
  type SecureContext,
  type SecureContextOptions,
  type Server,
  type TLSSocket,
  connect as tlsConnect,
} from 'node:tls'
import { ChannelCredentials, credentials } from '@grpc/grpc-js'
import { everyOnGrid, type Ticker } from '../time-grid.ts'
import type { KeyPair } from './authority.ts'
import {
  AUTHORITY_KEY,
  describeIdentity,
  FILES,
  identitiesIn,
  type PeerIdentity,
  type PeerRole,
} from './identity.ts'
import { isRenewalDue, learnIssuers, renewHere, renewThere } from './renewal.ts'

/** The flags `--internal-tls` and `--insecure-internal`. */
export interface InternalTlsConfig {
  /** Undefined: this process has no certificates, and proves nothing. */
  readonly directory: string | undefined
  /** Nodes without certificates are spoken to, too: for the time in which a cluster changes. */
  readonly isPlainAllowed: boolean
}

interface InternalTlsOptions extends InternalTlsConfig {
  readonly directory: string
  /** The files have changed. `error`: they cannot be used, and those before stay in force. */
  readonly onChange?: (error: Error | undefined) => void
  /** With it the certificate renews itself. It is told of each attempt that fails. */
  readonly onNotRenewed?: (error: Error) => void
}

/** How this process reaches others of one role. */
export interface PeerSecurity {
  readonly credentials: ChannelCredentials
  /** Takes a connected socket. Rejects when the other end is not of the cluster, or not of the role. */
  secure(socket: Socket): Promise<Socket>
}

/** Without certificates. */
export const PLAIN: PeerSecurity = {
  credentials: credentials.createInsecure(),
  secure: (socket) => Promise.resolve(socket),
}

/** The certificates of this process cannot be used, or are somebody else's. */
export class CertificateError extends Error {
  override readonly name = 'CertificateError'
}

interface Loaded {
  readonly options: SecureContextOptions
  readonly context: SecureContext
  readonly identities: readonly PeerIdentity[]
}

const CHECK_MS = 2_000
const RENEWAL_CHECK_MS = 3_600_000
/** Nobody replaces all nodes of the Placement Center sooner. */
const ISSUERS_CHECK_MS = 15_000
const HANDSHAKE_MS = 10_000
/** gRPC refuses a connection that has not agreed on it; links do not mind. */
const PROTOCOLS = ['h2']

export class InternalTls {
  readonly isPlainAllowed: boolean
  readonly #options: InternalTlsOptions
  readonly #servers = new Set<Server>()
  readonly #timer: Ticker
  #loaded: Loaded
  #stamp: string
  /** Monotonic, ms. */
  #nextRenewalMs = 0
  #nextIssuersMs = 0

  /** Throws CertificateError. */
  constructor(options: InternalTlsOptions) {
    this.#options = options
    this.isPlainAllowed = options.isPlainAllowed
    this.#stamp = stampOf(options.directory)
    this.#loaded = load(options.directory)
    this.#timer = everyOnGrid(CHECK_MS, () => {
      this.#check()
      void this.#renew()
      void this.#followIssuers()
    })
  }

  get cluster(): string {
    return (this.#loaded.identities[0] as PeerIdentity).cluster
  }

  /** The name under which this process has the role. Throws CertificateError when it is another one than `expected`. */
  nodeOf(role: PeerRole, expected?: string): string {
    const { identities } = this.#loaded
    const own = identities.find((each) => each.role === role)
    const [is] = identities.map(describeIdentity)
    if (own !== undefined && (expected ?? own.node) === own.node) return own.node
    const wanted = expected === undefined ? `a ${role}` : `${role} ${expected}`
    throw new CertificateError(`${this.#options.directory} is for ${is}, not for ${wanted}`)
  }

  /** `node`: no other one of that role will do. */
  towards(role: PeerRole, node?: string): PeerSecurity {
    const secure = (socket: Socket): Promise<Socket> => this.#secure(socket, { role, node })
    return { secure, credentials: new InternalCredentials(secure) }
  }

  /** Takes connections by its event 'connection'. `refused`: nobody is there any more. */
  createServer(
    accepted: (socket: TLSSocket, callers: readonly PeerIdentity[]) => void,
    refused: (socket: Pick<Socket, 'remoteAddress' | 'remotePort'>, reason: string) => void,
  ): Server {
    const server = createServer({
      ...this.#loaded.options,
      requestCert: true,
      // A caller that has none yet may ask for one.
      rejectUnauthorized: false,
      ALPNProtocols: PROTOCOLS,
      handshakeTimeout: HANDSHAKE_MS,
    })
    server.on('secureConnection', (socket: TLSSocket) => {
      const callers = this.#callersOf(socket)
      if (typeof callers !== 'string') {
        accepted(socket, callers)
        return
      }
      refused(addressed(socket), callers)
      socket.on('error', () => undefined).destroy()
    })
    server.on('tlsClientError', (error, socket) => {
      refused(addressed(socket), error.message)
      // Node leaves the socket open when the handshake has timed out.
      socket.destroy()
    })
    this.#servers.add(server)
    return server
  }

  /** Undefined: this process cannot vouch for others. */
  get authority(): KeyPair | undefined {
    const { directory } = this.#options
    const path = join(directory, AUTHORITY_KEY)
    if (!existsSync(path)) return undefined
    const key = readFileSync(path, 'utf8')
    const trusted = this.authorities.match(/-----BEGIN.*?-----END CERTIFICATE-----\n/gs) ?? []
    // There are two while one takes over from the other.
    const certificate = trusted.find((each) =>
      new X509Certificate(each).checkPrivateKey(createPrivateKey(key)),
    )
    return certificate === undefined ? undefined : { certificate, key }
  }

  /** PEM: all that this process trusts. */
  get authorities(): string {
    return readFileSync(join(this.#options.directory, FILES.ca), 'utf8')
  }

  stop(): void {
    this.#timer.stop()
  }

  /** Answers why the caller is refused, else who it is; nobody when it shows no certificate. */
  #callersOf(socket: TLSSocket): readonly PeerIdentity[] | string {
    const { raw, subjectaltname } = socket.getPeerCertificate()
    if (raw === undefined) return []
    if (!socket.authorized) return `its certificate is refused: ${socket.authorizationError}`
    const callers = identitiesIn(subjectaltname)
    const [caller] = callers
    if (caller === undefined) return 'its certificate names no node'
    const isOurs = callers.every(({ cluster }) => cluster === this.cluster)
    return isOurs ? callers : `${describeIdentity(caller)} is of cluster ${caller.cluster}`
  }

  async #secure(socket: Socket, wanted: Wanted): Promise<Socket> {
    if (socket.connecting) await connected(socket)
    const { remoteAddress: host, remotePort: port = 0, allowHalfOpen } = socket
    try {
      return await this.#handshake(socket, wanted)
    } catch (error) {
      socket.destroy()
      if (!this.isPlainAllowed || !speaksNoTls(error) || host === undefined) throw error
      return await connected(connect({ host, port, allowHalfOpen, noDelay: true }))
    }
  }

  #handshake(socket: Socket, { role, node }: Wanted): Promise<Socket> {
    const secured = tlsConnect({
      socket,
      secureContext: this.#loaded.context,
      ALPNProtocols: PROTOCOLS,
      // Addresses prove nothing: the certificate says which node it is.
      checkServerIdentity: (_host, { subjectaltname }) => {
        const found = identitiesIn(subjectaltname)
        const isMeant = found.some(
          (each) =>
            each.cluster === this.cluster &&
            each.role === role &&
            (node ?? each.node) === each.node,
        )
        if (isMeant) return undefined
        const [other] = found
        const is = other === undefined ? 'nobody' : `${describeIdentity(other)} of ${other.cluster}`
        const meant = node === undefined ? `a ${role}` : `${role} ${node}`
        return new CertificateError(`its certificate is that of ${is}, not of ${meant}`)
      },
    })
    return connected(secured, 'secureConnect')
  }

  async #renew(): Promise<void> {
    const { directory, onNotRenewed } = this.#options
    if (onNotRenewed === undefined || performance.now() < this.#nextRenewalMs) return
    this.#nextRenewalMs = performance.now() + RENEWAL_CHECK_MS
    try {
      if (!isRenewalDue(directory)) return
      const { authority } = this
      if (authority !== undefined) await renewHere(directory, authority)
      else await renewThere(directory, this.towards('placement').credentials)
    } catch (error) {
      onNotRenewed(error as Error)
    }
  }

  /** Brokers hear of new members with their heartbeats, and members know each other. A storage node has to ask. */
  async #followIssuers(): Promise<void> {
    if (performance.now() < this.#nextIssuersMs) return
    if (this.#loaded.identities.some(({ role }) => role !== 'storage')) return
    this.#nextIssuersMs = Number.POSITIVE_INFINITY
    await learnIssuers(this.#options.directory, this.towards('placement').credentials)
    this.#nextIssuersMs = performance.now() + ISSUERS_CHECK_MS
  }

  #check(): void {
    const { directory, onChange } = this.#options
    const stamp = stampOf(directory)
    if (stamp === this.#stamp) return
    this.#stamp = stamp
    try {
      this.#loaded = load(directory)
      this.#nextRenewalMs = 0
      for (const server of this.#servers) server.setSecureContext(this.#loaded.options)
      onChange?.(undefined)
    } catch (error) {
      onChange?.(error as Error)
    }
  }
}

/** Undefined: the process has no certificates. Throws CertificateError. */
export function openInternalTls(
  { directory, isPlainAllowed }: InternalTlsConfig,
  warn: (fields: object, message: string) => void,
): InternalTls | undefined {
  if (directory === undefined) return undefined
  const onChange = (error: Error | undefined): void => {
    if (error === undefined) return
    warn({ errId: 'BAD_CERTIFICATE', reason: error.message }, 'new certificates cannot be used')
  }
  const onNotRenewed = ({ message: reason }: Error): void =>
    warn(
      { errId: 'BAD_CERTIFICATE', reason },
      'the certificate was not renewed; trying again in an hour',
    )
  return new InternalTls({ directory, isPlainAllowed, onChange, onNotRenewed })
}

interface Wanted {
  readonly role: PeerRole
  readonly node: string | undefined
}

/** A channel that takes the newest certificates for each connection. */
class InternalCredentials extends ChannelCredentials {
  readonly #secure: PeerSecurity['secure']

  constructor(secure: PeerSecurity['secure']) {
    super()
    this.#secure = secure
  }

  override _isSecure(): boolean {
    return true
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other
  }

  override _createSecureConnector(
    ...given: Parameters<ChannelCredentials['_createSecureConnector']>
  ): ReturnType<ChannelCredentials['_createSecureConnector']> {
    const plain = PLAIN.credentials._createSecureConnector(...given)
    const connect = async (socket: Socket) => ({ socket: await this.#secure(socket), secure: true })
    return { ...plain, connect }
  }
}

/** Rejects with the error that ends it before. */
function connected(
  socket: Socket,
  event: 'connect' | 'secureConnect' = 'connect',
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => socket.destroy(new Error('no handshake in time')), HANDSHAKE_MS)
    const onClose = (): void => onError(new Error('it closed the connection'))
    const onError = (error: Error): void => {
      clearTimeout(timer)
      reject(error)
    }
    socket.once('error', onError).once('close', onClose)
    socket.once(event, () => {
      clearTimeout(timer)
      socket.off('error', onError).off('close', onClose)
      resolve(socket)
    })
  })
}

/** Whether the other end answered a TLS handshake with something else, or not at all. */
function speaksNoTls(error: unknown): boolean {
  const { code = '' } = error as NodeJS.ErrnoException
  return code === 'ECONNRESET' || code === 'EPROTO' || code.startsWith('ERR_SSL_')
}

function load(directory: string): Loaded {
  try {
    const read = (name: string): Buffer => readFileSync(join(directory, name))
    const cert = read(FILES.cert)
    const options: SecureContextOptions = {
      cert,
      key: read(FILES.key),
      ca: read(FILES.ca),
      ...(existsSync(join(directory, FILES.crl)) && { crl: listsIn(read(FILES.crl)) }),
      minVersion: 'TLSv1.3',
    }
    const identities = identitiesIn(new X509Certificate(cert).subjectAltName)
    if (identities.length === 0) throw new Error(`${FILES.cert} names no node (robust://...)`)
    return { options, identities, context: createSecureContext(options) }
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause)
    throw new CertificateError(`certificates in ${directory}: ${reason}`, { cause })
  }
}

/** Node reads only the first list of a text, and refuses every certificate whose authority has none. */
function listsIn(file: Buffer): string[] {
  const text = file.toString('utf8')
  return text.match(/-----BEGIN X509 CRL-----.*?-----END X509 CRL-----/gs) ?? [text]
}

/** Changes when any of the files does. */
function stampOf(directory: string): string {
  return Object.values(FILES)
    .map((name) => statSync(join(directory, name), { throwIfNoEntry: false }))
    .map((found) => `${found?.mtimeMs} ${found?.size} ${found?.ino}`)
    .join()
}

/**
 * A caller that refuses our certificate hangs up, and a socket that is closed cannot be asked who it was. The plain one
 * below it remembers what it was asked before the handshake; Node has no public way to it.
 */
function addressed(socket: TLSSocket & { readonly _parent?: Socket | null }): Socket {
  return socket.remoteAddress === undefined ? (socket._parent ?? socket) : socket
}
