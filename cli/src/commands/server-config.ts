/** `robust server start`: its flags, and the settings of the three roles that come from them. */
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import type { BrokerConfig } from '@robust/broker'
import { LISTENERS, type ListenerDefinition } from '@robust/broker/protocols'
import type { PlacementConfig, PlacementPreset } from '@robust/placement'
import {
  fittedUsage,
  type InternalTlsConfig,
  isEveryInterface,
  LOOPBACK,
  refusalOfInternal,
} from '@robust/proto'
import type { PortUse } from '../cluster/ports.ts'
import type { StateStore } from '../cluster/state.ts'
import { isShared, standardPorts, withoutPassword } from '../cluster/topology.ts'
import { checkName } from '../context.ts'
import { usageError } from '../errors.ts'

export interface ServerConfig {
  /** Other commands find it under this name. Undefined: they do not. */
  readonly name: string | undefined
  readonly dataDir: string
  readonly storageUrl: string
  readonly strict: boolean
  /** Interfaces: for clients, for brokers that join, for probes, administration and the console. */
  readonly host: string
  readonly internalHost: string
  readonly internalTls: InternalTlsConfig
  readonly httpHost: string
  readonly isHttpSecure: boolean
  readonly advertiseHost: string
  /** The broker's HTTP speaks for the process: its other parts have none. */
  readonly ports: Readonly<Record<'http' | 'brokerGrpc' | 'placement' | 'storage', number>>
  /** Ports of the protocols' listeners, by their names; those over TLS only with a certificate. */
  readonly listeners: Readonly<Record<string, number>>
  /** PEM files for the protocols over TLS; undefined: not offered. */
  readonly tls: { readonly certificate: string; readonly key: string } | undefined
  readonly logLevel: string
  /** The flags beside name, data and offset that start it the same way from any folder; no passwords. */
  readonly otherFlags: readonly string[]
}

export const SERVER_USAGE = fittedUsage(`robust server start [options]

One process with all roles: Placement Center, storage and broker.

  --config FILE          a YAML file with these flags in its section server; the command line wins
  --name NAME            under which other commands find it (server; with --data: none)
  --data DIR             where everything is kept (~/.robust/clusters/NAME/data)
  --storage URL          leveldb:PATH, memory:, redis://HOST:PORT or robust://HOST:PORT (leveldb in the
                         data folder)
  --durability LEVEL     strict: refuse storage that could lose what it acknowledged (as-configured)
  --host HOST            interface for clients (127.0.0.1)
  --internal-host HOST   interface for gRPC and links, by which brokers on other machines join (127.0.0.1)
  --internal-tls DIR     folder with tls.crt, tls.key and ca.crt: gRPC and links by mutual TLS only
  --insecure-internal    take plain connections too, from whoever reaches --internal-host
  --http-host HOST       interface for probes, metrics, administration and the console (127.0.0.1)
  --http-tls             HTTPS there; needs --tls-cert and --tls-key
  --advertise-host HOST  host told to clients, and to whom an interface says only 0.0.0.0 (as --host)
  --mqtt-port PORT       (1883)
  --tls-cert FILE        PEM certificate: every protocol over TLS too
  --tls-key FILE         its key
  --port-offset K        added to every standard port (0)
  --log-level LEVEL      debug, info, warn or error (warn)`)

const PORT_MAX = 65_535
const PACKET_BYTES_MAX = 8 * 1024 * 1024
const SHARDS = 64

/** Throws USAGE, saying which flag is wrong. */
export function parseServerConfig(
  args: readonly string[],
  store: Pick<StateStore, 'folder'>,
): ServerConfig {
  const flags = parseFlags(args)
  const offset = integer('--port-offset', flags['port-offset'] ?? '0')
  const shifted = (port: number): number => inRange('--port-offset', port + offset)
  const { name: cluster, dataDir } = homeOf(flags, store)
  const host = flags.host ?? LOOPBACK
  const tls = tlsOf(flags['tls-cert'], flags['tls-key'])
  const isHttpSecure = flags['http-tls'] === true
  if (isHttpSecure && tls === undefined) {
    throw usageError('--http-tls needs --tls-cert and --tls-key', 'robust server start --help')
  }
  const open = LISTENERS.filter((each) => tls !== undefined || !each.tls)
  const listenerPort = ({ name, port }: ListenerDefinition): number => {
    const named = name === 'mqtt' ? flags['mqtt-port'] : undefined
    if (named === undefined) return shifted(port)
    return inRange('--mqtt-port', integer('--mqtt-port', named))
  }
  return {
    name: cluster,
    dataDir,
    storageUrl: flags.storage ?? `leveldb:${join(dataDir, 'storage')}`,
    strict: parseDurability(flags.durability ?? 'as-configured'),
    host,
    ...internalOf(flags),
    httpHost: flags['http-host'] ?? LOOPBACK,
    isHttpSecure,
    advertiseHost: flags['advertise-host'] ?? host,
    ports: {
      http: shifted(standardPorts.http),
      brokerGrpc: shifted(standardPorts.brokerGrpc),
      placement: shifted(standardPorts.placement),
      storage: shifted(standardPorts.storage),
    },
    listeners: Object.fromEntries(open.map((each) => [each.name, listenerPort(each)])),
    tls,
    logLevel: parseLevel(flags['log-level'] ?? 'warn'),
    otherFlags: otherFlagsOf(flags),
  }
}

function otherFlagsOf(flags: ReturnType<typeof parseFlags>): string[] {
  const { name: _name, data: _data, 'port-offset': _offset, ...others } = flags
  return Object.entries(others).flatMap(([flag, value]) => {
    if (typeof value !== 'string') return [`--${flag}`]
    const whole = flag.includes('tls')
      ? resolve(value)
      : value.replace(/(?<=^leveldb:).+/, (path) => resolve(path))
    return [`--${flag}`, withoutPassword(whole)]
  })
}

/** Earlier versions kept the data here, below the folder in which they were started. */
const FORMER_HOME = join('.robust', 'server')

function homeOf(
  { name, data }: ReturnType<typeof parseFlags>,
  store: Pick<StateStore, 'folder'>,
): Pick<ServerConfig, 'name' | 'dataDir'> {
  if (name !== undefined) checkName(name)
  if (data !== undefined) return { name, dataDir: resolve(data) }
  const own = join(store.folder(name ?? 'server'), 'data')
  const isFormer = name === undefined && existsSync(FORMER_HOME) && !existsSync(own)
  return { name: name ?? 'server', dataDir: resolve(isFormer ? FORMER_HOME : own) }
}

function internalOf(
  flags: ReturnType<typeof parseFlags>,
): Pick<ServerConfig, 'internalHost' | 'internalTls'> {
  const { 'internal-host': internalHost = LOOPBACK, 'internal-tls': directory } = flags
  const internalTls = { directory, isPlainAllowed: flags['insecure-internal'] ?? false }
  const refused = refusalOfInternal(internalHost, internalTls)
  if (refused !== undefined) throw usageError(`--internal-host: ${refused}`)
  return { internalHost, internalTls }
}

/** The host by which others find what listens there. */
export function toldHost(host: string, { advertiseHost }: ServerConfig): string {
  return isEveryInterface(host) ? advertiseHost : host
}

/** Whether storage is opened in this process, and so served to brokers that join. */
export function isStorageEmbedded({ storageUrl }: ServerConfig): boolean {
  return !isShared(storageUrl)
}

export function serverPorts(config: ServerConfig): readonly PortUse[] {
  const { host, internalHost, httpHost, ports } = config
  const uses = [
    ...Object.entries(config.listeners).map(([protocol, port]) => {
      const { isAdministration } = LISTENERS.find(({ name }) => name === protocol) ?? {}
      return { node: 'the broker', protocol, host: isAdministration ? httpHost : host, port }
    }),
    { node: 'the broker', protocol: 'http', host: httpHost, port: ports.http },
    { node: 'the broker', protocol: 'grpc', host: internalHost, port: ports.brokerGrpc },
    { node: 'the Placement Center', protocol: 'grpc', host: internalHost, port: ports.placement },
    { node: 'storage', protocol: 'grpc', host: internalHost, port: ports.storage },
  ]
  return isStorageEmbedded(config) ? uses : uses.slice(0, -1)
}

export function placementConfig(config: ServerConfig, preset: PlacementPreset): PlacementConfig {
  return {
    nodeId: 'placement-1',
    clusterId: undefined,
    host: config.internalHost,
    port: config.ports.placement,
    internalTls: config.internalTls,
    members: [],
    dataDir: join(config.dataDir, 'placement'),
    shardCount: SHARDS,
    // Its own broker is the only one that starts with it.
    preset: { ...preset, gatherMs: 0 },
    logLevel: config.logLevel,
  }
}

export function brokerConfig(config: ServerConfig): BrokerConfig {
  const { host, internalHost, internalTls, httpHost, advertiseHost, ports } = config
  return {
    nodeId: 'broker-1',
    dataDir: join(config.dataDir, 'broker'),
    placement: [`${isEveryInterface(internalHost) ? LOOPBACK : internalHost}:${ports.placement}`],
    storageUrl: config.storageUrl,
    host,
    internalHost,
    internalTls,
    httpHost,
    advertiseHost,
    ports: config.listeners,
    advertised: {},
    options: {},
    tls: config.tls && {
      ...config.tls,
      clientAuthorities: undefined,
      requireClientCertificate: false,
      namesDirectory: undefined,
    },
    proxied: [],
    grpcPort: ports.brokerGrpc,
    httpPort: ports.http,
    isHttpSecure: config.isHttpSecure,
    packetBytesMax: PACKET_BYTES_MAX,
    startupTimeoutSeconds: 0,
    logLevel: config.logLevel,
  }
}

const text = { type: 'string' } as const

function parseFlags(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      options: {
        name: text,
        data: text,
        storage: text,
        durability: text,
        host: text,
        'internal-host': text,
        'internal-tls': text,
        'insecure-internal': { type: 'boolean' },
        'http-host': text,
        'http-tls': { type: 'boolean' },
        'advertise-host': text,
        'mqtt-port': text,
        'tls-cert': text,
        'tls-key': text,
        'port-offset': text,
        'log-level': text,
      },
    }).values
  } catch (error) {
    throw usageError(
      error instanceof Error ? error.message : String(error),
      'robust server start --help',
    )
  }
}

function tlsOf(certificate: string | undefined, key: string | undefined): ServerConfig['tls'] {
  if (certificate !== undefined && key !== undefined) return { certificate, key }
  if (certificate === undefined && key === undefined) return undefined
  throw usageError('--tls-cert and --tls-key go together', 'robust server start --help')
}

function integer(flag: string, value: string): number {
  if (/^\d{1,5}$/.test(value)) return Number(value)
  throw usageError(`${flag} ${value} is not a whole number up to ${PORT_MAX}`)
}

function inRange(flag: string, port: number): number {
  if (port > 0 && port <= PORT_MAX) return port
  throw usageError(`${flag} makes port ${port}: no such port`)
}

function parseDurability(level: string): boolean {
  if (level === 'strict' || level === 'as-configured') return level === 'strict'
  throw usageError(`--durability ${level} is not strict or as-configured`)
}

function parseLevel(level: string): string {
  if (['debug', 'info', 'warn', 'error'].includes(level)) return level
  throw usageError(`--log-level ${level} is not debug, info, warn or error`)
}
