/**
 * Certificates for a node that others reach, before it starts: it joins by a token, or, as the first one of a cluster, makes
 * the authority that vouches for all who join later. Answers the arguments with what was found out; a node that has its
 * certificates already starts as before, whatever its command line says.
 */
import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  AUTHORITY_KEY,
  CertificateError,
  createAuthority,
  enroll,
  isEveryInterface,
  isLoopbackInterface,
  issueCertificate,
  issuersIn,
  type JoinToken,
  keepCertificate,
  type PeerRole,
  readToken,
  replaceFile,
} from '@robust/proto'
import { prepareCertificates } from '../cluster/certificates.ts'
import { makeFolder } from '../cluster/folders.ts'
import { issuerAt, placementOf } from '../cluster/launch.ts'
import type { StateStore } from '../cluster/state.ts'
import { certificatesOf } from '../cluster/topology.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { actBy } from '../operator.ts'
import { addMember, promoteMember } from '../placement-client.ts'
import { flagValue, withoutFlag } from './flags.ts'

type NodeRole = Exclude<PeerRole, 'operator'>

const OPERATOR = 'operator'
const RETRY_MS = 500

export interface Prepared {
  readonly args: readonly string[]
  /** Runs when the node listens. */
  readonly started?: () => Promise<void>
}

export async function prepareNode(
  role: NodeRole,
  args: readonly string[],
  tell: (text: string) => void,
): Promise<Prepared> {
  const text = flagValue(args, '--join')
  const token = text === undefined ? undefined : readToken(text)
  if (token !== undefined) return joinCluster(role, { args, token, tell })
  const isList = role === 'placement' && text?.includes(':') === true
  if ((text !== undefined || args.includes('--join')) && !isList)
    throw usageError('--join: this is no token', 'robust cluster token create')
  return role === 'placement' ? { args: await foundCluster(args, tell) } : { args }
}

/** A node that is started by hand beside a cluster of `cluster up` needs no token: its user has the cluster's authority. */
export async function certifyLocally(
  role: NodeRole,
  args: readonly string[],
  store: StateStore,
): Promise<readonly string[]> {
  const addresses = flagValue(args, role === 'broker' ? '--placement' : '--join')?.split(',') ?? []
  const issuer =
    flagValue(args, '--internal-tls') === undefined ? issuerAt(store, addresses) : undefined
  if (issuer === undefined) return args
  const given = flagValue(args, '--node-id')
  const name = given ?? (await nameByHand(role, flagValue(args, '--data')))
  // The node's own program says what is wrong with such a name.
  if (!/^\w[\w.-]*$/.test(name)) return args
  await prepareCertificates(issuer, [{ name, role }], { issuer, placement: placementOf(issuer) })
  return [
    ...args,
    '--internal-tls',
    certificatesOf(issuer, name),
    ...(given === undefined ? ['--node-id', name] : []),
  ]
}

async function nameByHand(role: NodeRole, dataDir: string | undefined): Promise<string> {
  return role === 'broker'
    ? (await import('@robust/broker')).nodeIdentity(undefined, dataDir)
    : nameOf(role)
}

interface Joining {
  readonly args: readonly string[]
  readonly token: JoinToken
  readonly tell: (text: string) => void
}

async function joinCluster(role: NodeRole, { args, token, tell }: Joining): Promise<Prepared> {
  if (token.role !== role) throw usageError(`--join: this token is for a ${token.role}`)
  const folder = folderOf(role, args)
  const node = flagValue(args, '--node-id') ?? nameOf(role)
  if (!existsSync(join(folder, 'tls.crt'))) {
    makeFolder(folder, 'folder of certificates')
    await enrollBy(token, node, folder)
    tell(`${node} has joined; its certificates are in ${folder}\n`)
  }
  // The token may name only a node that is away by now.
  const addresses = [...new Set([...issuersIn(folder), ...token.placement])].join(',')
  const rest = withoutFlag(args, '--join')
  const given = new Set(rest.map((arg) => arg.replace(/=.*/, '')))
  const known: Readonly<Record<string, string | undefined>> = {
    '--internal-tls': folder,
    ...(role !== 'storage' && { '--node-id': node }),
    ...(role === 'placement' && { '--join': addresses }),
    ...(role === 'broker' && { '--placement': addresses, '--storage': token.storage }),
  }
  const more = Object.entries(known).flatMap(([flag, value]) =>
    value === undefined || given.has(flag) ? [] : [flag, value],
  )
  if (role !== 'placement') return { args: [...rest, ...more] }
  const address = flagValue(args, '--advertise') ?? flagValue(args, '--listen') ?? ''
  const started = () => becomeMember({ folder, node, address, placement: token.placement, tell })
  return { args: [...rest, ...more], started }
}

/** The first node of a cluster that others are to reach. */
async function foundCluster(
  args: readonly string[],
  tell: (text: string) => void,
): Promise<readonly string[]> {
  const listen = flagValue(args, '--listen') ?? ''
  const isReached = /:\d+$/.test(listen) && !isLoopbackInterface(listen.replace(/:\d+$/, ''))
  const decided = ['--internal-tls', '--insecure-internal', '--peers', '--join', '--help']
  const isDecided = args.some((arg) => decided.includes(arg.replace(/=.*/, '')))
  if (!isReached || isDecided || flagValue(args, '--data') === undefined) return args
  const address = flagValue(args, '--advertise') ?? listen
  if (isEveryInterface(address.replace(/:\d+$/, ''))) {
    throw usageError(
      `--listen ${listen} needs --advertise HOST:PORT, by which others reach this node`,
    )
  }
  const folder = folderOf('placement', args)
  if (!existsSync(join(folder, 'tls.crt'))) {
    const cluster = flagValue(args, '--cluster-id') ?? 'robust'
    const node = flagValue(args, '--node-id') ?? 'placement-1'
    await makeAuthority(folder, { cluster, node })
    const operator = join(folder, OPERATOR)
    tell(`this cluster has an authority of its own now. Its operator, on this machine:
  robust context add ${cluster} ${address} --certificates ${operator}\n`)
  }
  return [...args, '--internal-tls', folder]
}

async function makeAuthority(
  folder: string,
  { cluster, node }: { readonly cluster: string; readonly node: string },
): Promise<void> {
  makeFolder(folder, 'folder of certificates')
  const authority = await createAuthority(cluster)
  const issue = async (to: string, role: PeerRole, name: string): Promise<void> => {
    const pair = await issueCertificate(authority, [{ cluster, role, node: name }])
    keepCertificate(to, pair, authority.certificate)
  }
  replaceFile(join(folder, AUTHORITY_KEY), authority.key)
  await issue(join(folder, OPERATOR), 'operator', OPERATOR)
  // Last: with it the node has all that it needs.
  await issue(folder, 'placement', node)
}

function folderOf(role: NodeRole, args: readonly string[]): string {
  const named = flagValue(args, '--internal-tls')
  if (named !== undefined) return resolve(named)
  const data = flagValue(args, '--data')
  if (data !== undefined) return resolve(data, 'tls')
  const [, path] = /^leveldb:(.+)$/.exec(flagValue(args, '--url') ?? '') ?? []
  if (role === 'storage' && path !== undefined) return `${resolve(path)}-tls`
  throw usageError(
    `--join keeps certificates: name a folder, by ${role === 'storage' ? '--internal-tls' : '--data'}`,
  )
}

function nameOf(role: NodeRole): string {
  return `${role}-${hostname()}`.replaceAll(/[^A-Za-z0-9._-]/g, '-').slice(0, 255)
}

interface NewMember {
  readonly folder: string
  readonly node: string
  readonly address: string
  readonly placement: readonly string[]
  readonly tell: (text: string) => void
}

/** Asks until it is a voter; one that is already is told so at once. */
async function becomeMember({ folder, node, address, placement, tell }: NewMember): Promise<void> {
  actBy(folder)
  const steps = [
    () => addMember(placement, { nodeId: node, address }),
    () => promoteMember(placement, node),
  ]
  for (const step of steps) {
    for (;;) {
      try {
        if ((await step()).done) break
      } catch (error) {
        if (error instanceof CliError && error.id === 'REFUSED') {
          tell(`error[REFUSED] ${node} is no member: ${error.failure.cause}\n`)
          return
        }
      }
      await sleep(RETRY_MS)
    }
  }
}

/** Uses the token up, for certificates in the folder. Throws BAD_CERTIFICATE. */
export async function enrollBy(token: JoinToken, node: string, folder: string): Promise<void> {
  try {
    await enroll(token, node, folder)
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error
    throw new CliError('BAD_CERTIFICATE', {
      message: error.message,
      hint: 'robust cluster token create, on a machine of the cluster',
      exit: exitCodes.configuration,
    })
  }
}
