/** A call as a handler is given it, and who calls. */

import { createHmac, timingSafeEqual } from 'node:crypto'
import { Code, type Resource } from '@robust/proto/rocketmq'
import type { Access } from '../../../security/access.ts'
import type { Services } from '../call.ts'
import type { Doors } from '../identity.ts'
import { fitsKey } from '../names.ts'
import { GrpcError } from './errors.ts'

export interface GrpcCall {
  /** Hears of what is the fault of the broker. */
  readonly onFault: (error: unknown) => void
  readonly services: Services
  /** Undefined: everything is allowed. */
  readonly access: Access | undefined
  readonly clientId: string
  readonly caller?: { readonly user: string } | undefined
  /** The client library's language, such as `JAVA` or `PYTHON`. */
  readonly language?: string | undefined
  readonly remote: { readonly address: string; readonly port: number }
  /** Hexadecimal: that of this broker, as messages carry it. */
  readonly host: string
  /** Aborted when the client has gone, or its time is up. */
  readonly gone: AbortSignal
}

/** The other end of a connection. */
export interface Origin extends Pick<GrpcCall, 'remote'> {
  /** The common name of a verified client certificate. */
  readonly certificateName: string | undefined
}

const CREDENTIAL = /Credential=([^,/\s]+)/
const SIGNATURE = /Signature=([\da-fA-F]+)/
const SKEW_MS = 15 * 60_000

/** Rejects with GrpcError: UNAUTHORIZED, CLIENT_ID_REQUIRED. */
export async function identify(
  { authenticator, accessKeys, clock, bans }: Doors,
  headers: ReadonlyMap<string, string>,
  { remote: { address }, certificateName }: Origin,
): Promise<Pick<GrpcCall, 'access' | 'clientId' | 'caller' | 'language'>> {
  const clientId = headers.get('x-mq-client-id') ?? ''
  if (clientId === '') throw new GrpcError(Code.CLIENT_ID_REQUIRED, 'the client has no id')
  const authorization = headers.get('authorization') ?? ''
  const keyId = CREDENTIAL.exec(authorization)?.[1]
  const refused = (why: string): GrpcError => new GrpcError(Code.UNAUTHORIZED, why)
  let found: Awaited<ReturnType<typeof authenticator.greet>>
  if (keyId === undefined || authenticator.isOpen) {
    found = await authenticator.greet({ clientId, certificateName, remoteAddress: address })
  } else {
    const key = accessKeys.find(keyId)
    const signedAt = headers.get('x-mq-date-time') ?? ''
    const isRight =
      key !== undefined &&
      Math.abs(timeOf(signedAt) - clock.wallMs()) < SKEW_MS &&
      isSignatureOf(signedAt, key.secret, SIGNATURE.exec(authorization)?.[1] ?? '')
    if (!isRight) throw refused(`the signature by the access key ${keyId} is wrong, or too old`)
    found = authenticator.admit(key.user, address)
  }
  if (found.kind !== 'in') throw refused('the client may not come in')
  if (bans.isBanned({ clientId, user: found.user, address })) throw refused('the client is banned')
  return {
    clientId,
    access: found.access,
    caller: found,
    language: headers.get('x-mq-language') ?? '',
  }
}

/** `20260102T030405Z`; NaN: it is none. */
function timeOf(text: string): number {
  const parts = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/.exec(text)?.slice(1).map(Number) ?? []
  const [year = Number.NaN, month = 1, ...rest] = parts
  return Date.UTC(year, month - 1, ...rest)
}

function isSignatureOf(text: string, secret: string, signature: string): boolean {
  const right = createHmac('sha1', secret).update(text).digest()
  const given = Buffer.from(signature, 'hex')
  return given.length === right.length && timingSafeEqual(given, right)
}

/** Throws GrpcError. */
export function nameOf(resource: Resource | undefined, code: Code): string {
  if (!resource?.name) throw new GrpcError(code, 'the name is missing')
  const name = fullNameOf(resource)
  if (!fitsKey(name)) throw new GrpcError(code, 'the name is too long or has illegal characters')
  return name
}

export function fullNameOf(resource: Resource | undefined): string {
  const { name = '', resourceNamespace = '' } = resource ?? {}
  return resourceNamespace === '' ? name : `${resourceNamespace}%${name}`
}

/** Throws GrpcError FORBIDDEN. */
export function authorize(call: GrpcCall, right: 'write' | 'read', topic: string): void {
  const { access, services } = call
  if (access === undefined) return
  const name = call.services.topics.nameOf(topic)
  if (right === 'write' ? access.mayPublish(name) : access.maySubscribe(name)) return
  services.counts.denied++
  throw new GrpcError(Code.FORBIDDEN, `no right to ${right} the topic ${topic}`)
}
