/**
 * Nodes renew their certificates by themselves, with the old one as proof. A renewed certificate keeps its key, so only one
 * file changes, and its serial number, so whoever steals a key cannot renew their way out of its revocation.
 */
import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type ChannelCredentials, Metadata } from '@grpc/grpc-js'
import {
  type MemberAddressesReply,
  PlacementClient,
  type RenewCertificateReply,
} from '../gen/placement.ts'
import { certifyKey, type KeyPair, replaceFile } from './authority.ts'
import { FILES, identitiesIn } from './identity.ts'

/** Beside the certificate: the addresses of the Placement Center, one a line. A storage node knows them from nowhere else. */
const ISSUERS = 'issuers'
const TIMEOUT_MS = 10_000

export function keepIssuers(folder: string, addresses: readonly string[]): void {
  replaceFile(join(folder, ISSUERS), `${addresses.join('\n')}\n`)
}

/** Empty: the folder names none. */
export function issuersIn(folder: string): readonly string[] {
  const path = join(folder, ISSUERS)
  return existsSync(path) ? (readFileSync(path, 'utf8').match(/\S+/g) ?? []) : []
}

/** A node that has joined keeps up with the members, since its token names only those of its time. Never throws. */
export function updateIssuers(folder: string | undefined, addresses: readonly string[]): void {
  try {
    if (folder === undefined || addresses.length === 0) return
    if (issuersIn(folder).length > 0) keepIssuers(folder, addresses)
  } catch {
    // The folder is read-only or its disk is full, and the addresses of before stay.
  }
}

/** Whether the certificate in the folder is past half of its life. Certificates of other issuers are theirs to renew. */
export function isRenewalDue(folder: string): boolean {
  const { issuer, validFrom, validTo } = certificateIn(folder)
  return (
    issuer.startsWith('CN=robust ') &&
    Date.now() > (Date.parse(validFrom) + Date.parse(validTo)) / 2
  )
}

/** The same certificate with a new lifetime, PEM. Rejects if another authority has issued it. */
export async function extendCertificate(authority: KeyPair, old: X509Certificate): Promise<string> {
  if (!old.verify(new X509Certificate(authority.certificate).publicKey)) {
    throw new Error('another authority has issued the certificate')
  }
  return certifyKey(authority, {
    identities: identitiesIn(old.subjectAltName),
    publicKey: old.publicKey.export({ type: 'spki', format: 'der' }),
    serialNumber: old.serialNumber,
  })
}

/** Renews the certificate in the folder with the authority's own key, also when it has expired. */
export async function renewHere(folder: string, authority: KeyPair): Promise<void> {
  replace(folder, await extendCertificate(authority, certificateIn(folder)))
}

/** Asks the Placement Center's nodes in turn. Rejects with their reasons. */
export async function renewThere(folder: string, credentials: ChannelCredentials): Promise<void> {
  const reasons: string[] = []
  for (const address of issuersIn(folder)) {
    try {
      const { certificate, placementAddresses } = await ask<RenewCertificateReply>(
        address,
        credentials,
        (client, ...rest) => client.renewCertificate({}, new Metadata(), ...rest),
      )
      replace(folder, certificate)
      keepIssuers(folder, [...new Set([address, ...placementAddresses])])
      return
    } catch (error) {
      reasons.push(`${address}: ${(error as Error).message}`)
    }
  }
  throw new Error(reasons.join('; ') || `${join(folder, ISSUERS)} names no Placement Center node`)
}

/** Asks the Placement Center's nodes in turn who its members are, and keeps that. Never rejects. */
export async function learnIssuers(folder: string, credentials: ChannelCredentials): Promise<void> {
  try {
    const known = issuersIn(folder)
    for (const address of known) {
      const reply = await ask<MemberAddressesReply>(address, credentials, (client, ...rest) =>
        client.memberAddresses({}, new Metadata(), ...rest),
      ).catch(() => undefined)
      if (reply === undefined) continue
      // The address that has answered stays, since it may be a name that leads to any member.
      const members = [...new Set([address, ...reply.placementAddresses])]
      if (members.join() !== known.join()) updateIssuers(folder, members)
      return
    }
  } catch {
    // The file cannot be read, and the renewal will say so.
  }
}

type Invoke<Reply> = (
  client: PlacementClient,
  options: { readonly deadline: number },
  done: (error: Error | null, reply: Reply) => void,
) => unknown

function ask<Reply>(
  address: string,
  credentials: ChannelCredentials,
  invoke: Invoke<Reply>,
): Promise<Reply> {
  const client = new PlacementClient(address, credentials, { 'grpc.enable_http_proxy': 0 })
  return new Promise<Reply>((resolve, reject) => {
    const options = { deadline: Date.now() + TIMEOUT_MS }
    invoke(client, options, (error, reply) => (error ? reject(error) : resolve(reply)))
  }).finally(() => client.close())
}

/** An operator may have put another key and certificate there in the meantime. */
function replace(folder: string, renewed: string): void {
  const fits = new X509Certificate(renewed).publicKey.equals(certificateIn(folder).publicKey)
  if (fits) replaceFile(join(folder, FILES.cert), renewed, { flush: true })
}

function certificateIn(folder: string): X509Certificate {
  return new X509Certificate(readFileSync(join(folder, FILES.cert)))
}
