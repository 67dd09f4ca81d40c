/**
 * Tokens by which processes of other machines join: made for an operator, used once, for one role. Only the digest of a
 * secret is kept. Whoever uses one gets the cluster's word for its key.
 */
import { createHash, randomBytes, timingSafeEqual, X509Certificate } from 'node:crypto'
import type { KeyPair, PeerRole, placement as wire } from '@robust/proto'
import {
  bytesOf,
  certifyKey,
  digestOf,
  extendCertificate,
  type InternalTls,
  isRole,
  ROLES,
} from '@robust/proto'
import type { Raft } from 'raft-ts'
import type { Leadership } from '../controllers/leadership.ts'
import { PlacementError } from '../errors.ts'
import type { Logger } from '../logger.ts'
import type { Resource, ResourceChange } from '../metadata/resources.ts'
import type { MetadataMachine } from '../replication/metadata-machine.ts'
import type { Proposer } from '../replication/proposer.ts'
import { checkReason } from './requests.ts'
import { memberAddresses } from './status.ts'

export interface TokenCallsOptions {
  readonly raft: Raft
  readonly machine: MetadataMachine
  readonly leadership: Leadership
  readonly proposer: Proposer
  readonly tls: InternalTls | undefined
  readonly log: Logger
}

interface Token {
  readonly role: PeerRole
  /** Empty: any that is free. */
  readonly nodeId: string
  readonly digest: string
  /** Wall clock. */
  readonly untilMs: number
}

const KIND = 'join-token'
const TTL_SECONDS_MAX = 30 * 86_400
const NAME = /^[A-Za-z0-9._-]{1,255}$/

export async function createToken(
  options: TokenCallsOptions,
  { role, nodeId, ttlSeconds, by }: wire.CreateTokenRequest,
): Promise<wire.CreateTokenReply> {
  const { raft, machine, leadership, proposer } = options
  checkReason(by)
  if (!isRole(role)) throw invalid(`${role} is not ${ROLES.join(', ')}`)
  if (nodeId !== '') checkNode(nodeId)
  if (ttlSeconds < 1 || ttlSeconds > TTL_SECONDS_MAX) throw invalid('a token lasts 1 s to 30 days')
  leadership.require()
  const authority = authorityOf(options)
  const [id, secret] = [randomBytes(6).toString('hex'), randomBytes(32).toString('base64url')]
  const untilMs = Date.now() + ttlSeconds * 1_000
  const token: Token = { role, nodeId, digest: digest(secret), untilMs }
  const kept = { kind: KIND, tenant: '', name: id, expectedVersion: 0 } as const
  const changes = [{ ...kept, value: JSON.stringify(token) }, ...endOfExpired(machine)]
  await proposer.propose({ kind: 'change-resources', changes, by })
  const named = nodeId === '' ? role : `${role} ${nodeId}`
  const until = new Date(untilMs).toISOString()
  const reason = `a token to join as ${named} was made, good until ${until}${by === '' ? '' : `, by ${by}`}`
  await tell(options, { kind: 'TokenCreated', subject: id, reason })
  const placementAddresses = memberAddresses(raft)
  return { id, secret, authority: digestOf(bytesOf(authority.certificate)), placementAddresses }
}

export async function enroll(
  options: TokenCallsOptions,
  { tokenId, secret, nodeId, publicKey }: wire.EnrollRequest,
  onRefused: (reason: string) => void,
): Promise<wire.EnrollReply> {
  const { machine, leadership, proposer, tls } = options
  checkNode(nodeId)
  leadership.require()
  const authority = authorityOf(options)
  const found = machine.state.resources.get({ kind: KIND, tenant: '', name: tokenId })
  const token = found && valid(found, secret)
  if (token === undefined || (token.nodeId || nodeId) !== nodeId) {
    // Nothing that the caller sent is logged: it may have put the secret into any field.
    onRefused(
      found === undefined
        ? 'it is used up or unknown'
        : `token ${found.name} has expired, is for another node, or has another secret`,
    )
    throw invalid('the token was used, has expired, or is for another node')
  }
  if (isTaken(options, token.role, nodeId)) throw invalid(`there is a ${token.role} ${nodeId}`)
  const identity = { cluster: machine.state.clusterId, role: token.role, node: nodeId }
  const certificate = await certifyKey(authority, { identities: [identity], publicKey }).catch(
    () => {
      throw invalid('public_key is no key on the curve P-256')
    },
  )
  const used = { kind: KIND, tenant: '', name: tokenId, value: null } as const
  const changes = [{ ...used, expectedVersion: found?.version ?? 0 }]
  const result = await proposer.propose({ kind: 'change-resources', changes, by: nodeId })
  // Two came with it at once.
  if (result.kind !== 'changed') throw invalid('the token was used')
  const reason = `was let in as ${token.role}, by token ${tokenId}`
  await tell(options, { kind: 'NodeEnrolled', subject: nodeId, reason })
  return {
    certificate,
    authorities: tls?.authorities ?? authority.certificate,
    authorityKey: token.role === 'placement' ? authority.key : '',
  }
}

/** `shown`: the caller's certificate, DER. */
export async function renewCertificate(
  options: TokenCallsOptions,
  shown: Uint8Array | undefined,
): Promise<wire.RenewCertificateReply> {
  const authority = authorityOf(options)
  const old = shown && new X509Certificate(shown)
  // The handshake has checked it, but a connection can outlive its certificate.
  if (old === undefined || Date.parse(old.validTo) < Date.now())
    throw invalid('a valid certificate is needed')
  const certificate = await extendCertificate(authority, old).catch(({ message }: Error) => {
    throw invalid(message)
  })
  options.log.info({ holder: old.subjectAltName }, 'a certificate was renewed')
  return { certificate, placementAddresses: memberAddresses(options.raft) }
}

/** Undefined: it is not, or not any more. */
function valid({ value }: Resource, secret: string): Token | undefined {
  const token = JSON.parse(value) as Token
  const isRight = timingSafeEqual(Buffer.from(token.digest), Buffer.from(digest(secret)))
  return isRight && Date.now() < token.untilMs ? token : undefined
}

function digest(secret: string): string {
  return createHash('sha256').update(secret).digest('hex')
}

/** A name that a living node has would make two of one. */
function isTaken({ raft, machine }: TokenCallsOptions, role: PeerRole, nodeId: string): boolean {
  if (role === 'broker') return machine.state.nodes.has(nodeId)
  return role === 'placement' && raft.status().members.some(({ id }) => id === nodeId)
}

function endOfExpired({ state }: MetadataMachine): readonly ResourceChange[] {
  const tokens = state.resources.page(KIND, { prefix: '', after: '', limit: 100 })
  return tokens
    .filter(({ value }) => (JSON.parse(value) as Token).untilMs < Date.now())
    .map(({ kind, tenant, name }) => ({ kind, tenant, name, value: null, expectedVersion: null }))
}

function authorityOf({ tls }: TokenCallsOptions): KeyPair {
  const authority = tls?.authority
  if (authority !== undefined) return authority
  throw invalid(
    tls === undefined
      ? 'this cluster has no certificates: nobody needs a token'
      : 'the key of the authority (ca.key) is not with this node: whoever has it makes certificates',
  )
}

async function tell(
  { proposer }: TokenCallsOptions,
  event: { readonly kind: string; readonly subject: string; readonly reason: string },
): Promise<void> {
  // It is done, whether or not the story of it is kept.
  const told = proposer.propose({ kind: 'record-event', event: { ...event, shards: [] } })
  await told.catch(() => undefined)
}

function checkNode(nodeId: string): void {
  if (!NAME.test(nodeId))
    throw invalid('node_id has letters, digits, dot, dash and underscore only')
}

function invalid(message: string): PlacementError {
  return new PlacementError('INVALID', message)
}
