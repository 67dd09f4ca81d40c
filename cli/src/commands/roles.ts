/** `robust placement|broker|storage|network start`: one role. Its own program reads the arguments and sets the exit code. */
import { LISTENERS } from '@robust/broker/protocols'
import { LOOPBACK } from '@robust/proto'
import { isPortFree } from '../cluster/ports.ts'
import type { Role, StateStore } from '../cluster/state.ts'
import { isShared, portStep, standardPorts, strictUrl } from '../cluster/topology.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { flagValue, withoutFlag } from './flags.ts'
import type { Prepared } from './joining.ts'

export interface RoleContext {
  readonly store: StateStore
  readonly stderr: (text: string) => void
}

const SLOTS = 100

export async function startRole(
  role: Role,
  given: readonly string[],
  context: RoleContext,
): Promise<void> {
  const { args, started }: Prepared = mayJoin(role, given)
    ? await prepare(role, given, context)
    : { args: given }
  if (role === 'placement') {
    const { placementMain } = await import('@robust/placement')
    await placementMain(args)
    await started?.()
  } else if (role === 'storage') {
    const { storageMain } = await import('@robust/storage-adapters')
    await storageMain(args)
  } else if (role === 'network') {
    const { networkMain } = await import('../network/network-main.ts')
    await networkMain(args)
  } else {
    const own = takeDurability(args)
    const more = await portFlags(own, context)
    const { brokerMain } = await import('@robust/broker')
    await brokerMain([...own, ...more])
  }
}

async function prepare(
  role: Exclude<Role, 'network'>,
  args: readonly string[],
  { store, stderr }: RoleContext,
): Promise<Prepared> {
  const { certifyLocally, prepareNode } = await import('./joining.ts')
  return prepareNode(role, await certifyLocally(role, args, store), stderr)
}

/** Nodes that are given their certificates need none of it, and start sooner without. */
function mayJoin(role: Role, args: readonly string[]): role is Exclude<Role, 'network'> {
  if (role === 'network') return false
  const mayNeedOne = role !== 'storage' && !args.includes('--internal-tls')
  return args.includes('--join') || flagValue(args, '--join') !== undefined || mayNeedOne
}

/** `--durability` of a broker is said to its storage in the URL. */
function takeDurability(args: readonly string[]): readonly string[] {
  const level = flagValue(args, '--durability')
  if (level === undefined) return args
  if (level !== 'strict' && level !== 'as-configured') {
    throw usageError(`--durability ${level} is not strict or as-configured`)
  }
  const rest = withoutFlag(args, '--durability')
  const url = flagValue(rest, '--storage')
  if (level !== 'strict' || url === undefined) return rest
  if (url === 'memory:') throw usageError('--durability strict: memory: keeps nothing')
  if (!isShared(url)) return rest
  return rest.map((arg) => (arg.endsWith(url) ? arg.replace(url, () => strictUrl(url)) : arg))
}

/** A broker that is given no port takes the first place where nobody is, nor a cluster of ours belongs. */
async function portFlags(
  args: readonly string[],
  { store, stderr }: RoleContext,
): Promise<readonly string[]> {
  const names = new Set(args.map((arg) => arg.replace(/=.*/, '')))
  const given = [...LISTENERS.map(({ flag }) => flag), 'http-port', 'grpc-port', 'help']
  if (given.some((flag) => names.has(`--${flag}`))) return []
  const hostOf = (flag: string): string => flagValue(args, `--${flag}`) ?? LOOPBACK
  const slot = await freeSlot(hostOf, takenPorts(store))
  const text = slot.map(({ name, on, port }) => `${name} ${hostOf(on)}:${port}`).join(', ')
  stderr(`no port was given; free are ${text}\n`)
  return slot.flatMap(({ flag, port }) => [`--${flag}`, String(port)])
}

const plainListeners = LISTENERS.filter(({ tls }) => !tls)

/** A port, and the flag that names it. */
interface PortFlag {
  readonly name: string
  readonly flag: string
  /** The flag that names its interface. */
  readonly on: 'host' | 'internal-host' | 'http-host'
  readonly port: number
}

/** Throws PORT_IN_USE when every place is taken. */
export async function freeSlot(
  hostOf: (flag: PortFlag['on']) => string,
  taken: ReadonlySet<number>,
): Promise<readonly PortFlag[]> {
  const standard: readonly PortFlag[] = [
    ...plainListeners.map((each) => ({
      ...each,
      on: each.isAdministration === true ? ('http-host' as const) : ('host' as const),
    })),
    { name: 'http', flag: 'http-port', on: 'http-host', port: standardPorts.http },
    { name: 'grpc', flag: 'grpc-port', on: 'internal-host', port: standardPorts.brokerGrpc },
  ]
  for (let slot = 0; slot < SLOTS; slot++) {
    const ports = standard.map(({ name, flag, on, port }) => ({
      name,
      flag,
      on,
      port: port + portStep * slot,
    }))
    if (ports.some(({ port }) => taken.has(port))) continue
    const free = await Promise.all(ports.map(({ on, port }) => isPortFree(hostOf(on), port)))
    if (free.every((each) => each)) return ports
  }
  throw new CliError('PORT_IN_USE', {
    message: `none of the ${SLOTS} places for the ports of a broker is free`,
    hint: 'robust broker start --mqtt-port PORT --grpc-port PORT ...',
    exit: exitCodes.cannotCreate,
  })
}

/** Ports of our clusters' nodes, also of those that are stopped: they will want them again. */
function takenPorts(store: StateStore): ReadonlySet<number> {
  const nodes = store.list().flatMap((name) => store.read(name)?.nodes ?? [])
  return new Set(nodes.flatMap(({ ports }) => Object.values(ports)))
}
