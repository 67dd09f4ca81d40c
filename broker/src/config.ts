/** The broker's settings: flags, defaults, validation. Everything below receives plain values. */

import { parseArgs } from 'node:util'
import {
  fittedUsage,
  isEveryInterface,
  isLoopbackInterface,
  LOOPBACK,
  PACKET_BYTES_LIMIT,
  refusalOfInternal,
} from '@robust/proto'
import type { BrokerConfig, HostPort } from './broker-config.ts'
import { LISTENERS, type ListenerDefinition, PROTOCOLS } from './protocols.ts'
import type { TlsOptions } from './security/tls-certificates.ts'

export class ConfigError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'ConfigError'
  }
}

export const BROKER_USAGE =
  fittedUsage(`robust broker start --placement HOST:PORT,... --storage URL [options]
robust broker start --join TOKEN --data DIR [options]

  --config FILE            a YAML file with these flags in its section broker; the command line wins
  --join TOKEN             of "robust cluster token create": says where the cluster is, and brings certificates
  --placement LIST         Placement Center nodes; any of them finds the others
  --storage URL            robust://HOST:PORT, leveldb:PATH or memory:
  --durability LEVEL       strict: refuse storage that could lose what it acknowledged (as-configured)
  --node-id ID             default: kept in the data folder, made up the first time
  --data DIR               where the node id is kept
  --host HOST              interface for clients (127.0.0.1)
  --internal-host HOST     interface for gRPC and links, by which the cluster reaches this broker (127.0.0.1)
  --internal-tls DIR       folder with tls.crt, tls.key and ca.crt: gRPC and links by mutual TLS only
  --insecure-internal      take plain connections too, from whoever reaches --internal-host
  --http-host HOST         interface for probes, metrics, administration and the console (127.0.0.1)
  --advertise-host HOST    host told to clients, and to whom an interface says only 0.0.0.0 (as --host)
${protocolUsage()}
  --tls-cert FILE          PEM certificate, with those of intermediates; read again when it changes
  --tls-key FILE           its key
  --tls-names DIR          NAME.crt and NAME.key for clients that ask for another host name (SNI)
  --tls-client-ca FILE     authorities of client certificates, which are then verified
  --tls-client-required    turn clients without a certificate away
  --proxy-protocol LIST    of ${LISTENERS.map(({ name }) => name).join(', ')}: a load
                           balancer sends PROXY headers (v1 or v2) there
  --grpc-port PORT         (9981)
  --advertise-grpc-port PORT  gRPC port told to peers (the same)
  --http-port PORT         probes, metrics, administration and the console (off)
  --http-tls               HTTPS on that port; needs --tls-cert and --tls-key
  --supervisor PATH        Unix socket of who may end and start the processes of this cluster, for the console (none)
  --packet-bytes-max N     largest MQTT packet (8388608)
  --startup-timeout TIME   30s, 500ms, 2m: give up with exit code 69 after so long without Placement Center or storage (never)
  --log-level LEVEL        debug, info, warn or error (info)`)

function protocolUsage(): string {
  const line = (flag: string, text: string): string => `  --${flag}`.padEnd(26).concat(' ', text)
  const ports = LISTENERS.map(({ flag, title, port, tls, isUsual }) => {
    const needs = tls ? '; needs --tls-cert and --tls-key' : ''
    return line(`${flag} PORT`, `${title}${needs} (${isUsual === true ? port : 'off'})`)
  })
  const options = PROTOCOLS.flatMap(({ options: all = [] }) => all).map(({ flag, value, title }) =>
    line(`${flag} ${value}`, `${title} (off)`),
  )
  const advertised = LISTENERS.flatMap(({ advertiseFlag, title }) =>
    advertiseFlag === undefined
      ? []
      : [
          line(
            `${advertiseFlag} ADDR`,
            `HOST:PORT that clients of ${title} are told (as it listens)`,
          ),
        ],
  )
  return [...ports, ...options, ...advertised].join('\n')
}

const PACKET_BYTES_MAX = 8 * 1024 * 1024

export function parseBrokerConfig(args: readonly string[]): BrokerConfig {
  const { own: values, protocols } = parseFlags(args)
  const placement = (values.placement ?? '').split(',').filter((address) => address !== '')
  if (placement.length === 0) throw new ConfigError('--placement names no Placement Center node')
  for (const address of placement) {
    if (!/^.+:\d+$/.test(address)) throw new ConfigError(`--placement ${address} is not HOST:PORT`)
  }
  if (values.storage === undefined) throw new ConfigError('--storage is missing')
  const host = values.host ?? LOOPBACK
  const advertiseHost = values['advertise-host'] ?? host
  return {
    nodeId: values['node-id'],
    dataDir: values.data,
    placement,
    storageUrl: values.storage,
    host,
    internalHost: internalHostOf(values, { placement, advertiseHost }),
    internalTls: internalTlsOf(values),
    httpHost: values['http-host'] ?? LOOPBACK,
    advertiseHost,
    ports: byName(({ flag, port: usual, isUsual }) => {
      return port(protocols[flag], `--${flag}`) ?? (isUsual === true ? usual : undefined)
    }),
    advertised: byName(({ advertiseFlag: flag }) =>
      flag === undefined ? undefined : hostPort(protocols[flag], `--${flag}`),
    ),
    options: protocols,
    tls: tlsOf(values, protocols),
    proxied: proxiedOf(values['proxy-protocol']),
    grpcPort: port(values['grpc-port'], '--grpc-port') ?? 9981,
    ...advertisedOf(values['advertise-grpc-port']),
    httpPort: port(values['http-port'], '--http-port'),
    isHttpSecure: values['http-tls'] === true,
    supervisor: values.supervisor,
    packetBytesMax: integer(values['packet-bytes-max'], {
      name: '--packet-bytes-max',
      fallback: PACKET_BYTES_MAX,
      max: PACKET_BYTES_LIMIT,
    }),
    startupTimeoutSeconds: seconds(values['startup-timeout'] ?? '0', '--startup-timeout'),
    logLevel: values['log-level'] ?? 'info',
  }
}

/** An interface at which the others cannot find this broker would leave it a member that nobody reaches. */
function internalHostOf(
  values: Flags,
  { placement, advertiseHost }: Pick<BrokerConfig, 'placement' | 'advertiseHost'>,
): string {
  const internalHost = values['internal-host'] ?? LOOPBACK
  const refused = refusalOfInternal(internalHost, internalTlsOf(values))
  if (refused !== undefined) throw new ConfigError(`--internal-host: ${refused}`)
  if (isEveryInterface(internalHost) && isEveryInterface(advertiseHost)) {
    throw new ConfigError(
      `--internal-host ${internalHost} needs --advertise-host, the name by which others reach this broker`,
    )
  }
  const elsewhere = placement.find((address) => !isLoopbackInterface(hostOf(address)))
  if (elsewhere !== undefined && isLoopbackInterface(internalHost)) {
    throw new ConfigError(
      `the Placement Center at ${elsewhere} does not reach this broker on ${internalHost}: ` +
        '--internal-host names the interface for it',
    )
  }
  return internalHost
}

function internalTlsOf(values: Flags): BrokerConfig['internalTls'] {
  const { 'internal-tls': directory, 'insecure-internal': isPlainAllowed = false } = values
  return { directory, isPlainAllowed }
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':'))
}

function advertisedOf(text: string | undefined): Pick<BrokerConfig, 'advertiseGrpcPort'> {
  const advertiseGrpcPort = port(text, '--advertise-grpc-port')
  return advertiseGrpcPort === undefined ? {} : { advertiseGrpcPort }
}

function byName<T>(of: (listener: ListenerDefinition) => T): Readonly<Record<string, T>> {
  return Object.fromEntries(LISTENERS.map((listener) => [listener.name, of(listener)]))
}

const text = { type: 'string' } as const

/** The flags that follow from the protocols' definitions. */
const PROTOCOL_FLAGS: readonly string[] = [
  ...LISTENERS.flatMap(({ flag, advertiseFlag = flag }) => [flag, advertiseFlag]),
  ...PROTOCOLS.flatMap(({ options = [] }) => options.map(({ flag }) => flag)),
]

const OWN_FLAGS = {
  placement: text,
  storage: text,
  'node-id': text,
  data: text,
  host: text,
  'internal-host': text,
  'internal-tls': text,
  'insecure-internal': { type: 'boolean' },
  'http-host': text,
  'advertise-host': text,
  'tls-cert': text,
  'tls-key': text,
  'tls-names': text,
  'tls-client-ca': text,
  'tls-client-required': { type: 'boolean' },
  'proxy-protocol': text,
  'grpc-port': text,
  'advertise-grpc-port': text,
  'http-port': text,
  'http-tls': { type: 'boolean' },
  supervisor: text,
  'packet-bytes-max': text,
  'startup-timeout': text,
  'log-level': text,
} as const

type Flags = ReturnType<typeof parseArgs<{ options: typeof OWN_FLAGS }>>['values']
type ProtocolFlags = Readonly<Record<string, string | undefined>>

function parseFlags(args: readonly string[]): { own: Flags; protocols: ProtocolFlags } {
  const more = Object.fromEntries(PROTOCOL_FLAGS.map((flag) => [flag, text]))
  try {
    const { values } = parseArgs({ args: [...args], options: { ...more, ...OWN_FLAGS } })
    const protocols = PROTOCOL_FLAGS.map((flag) => [flag, values[flag as keyof typeof values]])
    return { own: values as Flags, protocols: Object.fromEntries(protocols) as ProtocolFlags }
  } catch (error) {
    throw new ConfigError(error instanceof Error ? error.message : String(error))
  }
}

function tlsOf(values: Flags, protocols: ProtocolFlags): TlsOptions | undefined {
  const certificate = values['tls-cert']
  const key = values['tls-key']
  if ((certificate === undefined) !== (key === undefined)) {
    throw new ConfigError('--tls-cert and --tls-key go together')
  }
  if (certificate === undefined || key === undefined) {
    const isAsked = LISTENERS.some(({ flag, tls }) => tls && protocols[flag] !== undefined)
    const more = ['http-tls', 'tls-client-ca', 'tls-client-required', 'tls-names'] as const
    if (isAsked || more.some((flag) => values[flag])) {
      throw new ConfigError('TLS needs --tls-cert and --tls-key')
    }
    return undefined
  }
  const clientAuthorities = values['tls-client-ca']
  const requireClientCertificate = values['tls-client-required'] ?? false
  if (requireClientCertificate && clientAuthorities === undefined) {
    throw new ConfigError('--tls-client-required needs --tls-client-ca')
  }
  const namesDirectory = values['tls-names']
  return { certificate, key, clientAuthorities, requireClientCertificate, namesDirectory }
}

function proxiedOf(list = ''): readonly string[] {
  const names = list.split(',').filter((name) => name !== '')
  const known = LISTENERS.map(({ name }) => name)
  const unknown = names.find((name) => !known.includes(name))
  if (unknown === undefined) return names
  throw new ConfigError(`--proxy-protocol ${unknown} is none of ${known.join(', ')}`)
}

/** `HOST:PORT`; an IPv6 address is in brackets. */
function hostPort(value: string | undefined, name: string): HostPort | undefined {
  if (value === undefined) return undefined
  const [found, host = '', digits] = /^(?:\[([^\]]+)\]|[^:]+):(\d+)$/.exec(value) ?? []
  const chosen = port(digits, name)
  if (found === undefined || chosen === undefined || chosen === 0) {
    throw new ConfigError(`${name} ${value} is not HOST:PORT`)
  }
  return { host: host === '' ? value.slice(0, value.lastIndexOf(':')) : host, port: chosen }
}

function port(value: string | undefined, name: string): number | undefined {
  return value === undefined ? undefined : integer(value, { name, fallback: 0, max: 65_535 })
}

const DAY_MS = 86_400_000
const UNIT_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: DAY_MS,
}

/** A time has the form that every command takes, where a bare number is seconds. */
function seconds(time: string, name: string): number {
  const [, count, unit = 's'] = /^(\d+)(ms|s|m|h|d)?$/.exec(time) ?? []
  const ms = Number(count) * (UNIT_MS[unit] ?? Number.NaN)
  if (ms <= DAY_MS) return ms / 1_000
  throw new ConfigError(`${name} ${time} is not a time up to 24h, like 30s, 500ms or 2m`)
}

function integer(
  value: string | undefined,
  limits: { name: string; fallback: number; max: number },
): number {
  if (value === undefined) return limits.fallback
  const number = Number(value)
  if (!Number.isInteger(number) || number < 0 || number > limits.max) {
    throw new ConfigError(`${limits.name} ${value} is not a whole number up to ${limits.max}`)
  }
  return number
}
