import { describe, expect, test } from 'vitest'
import { brokerConfig, parseServerConfig as parse, serverPorts } from './server-config.ts'

const parseServerConfig = (args: readonly string[]) =>
  parse(args, { folder: (name) => `/state/${name}` })

describe('parseServerConfig', () => {
  test('parseServerConfig has standard ports on loopback, and data with the other clusters', () => {
    const config = parseServerConfig([])
    expect(config.listeners).toMatchObject({ mqtt: 1883, ws: 8083, sqs: 9324, kafka: 9092 })
    expect(config.listeners).not.toHaveProperty('mqtts')
    expect(config.ports).toEqual({
      http: 8080,
      brokerGrpc: 9981,
      placement: 1228,
      storage: 1778,
    })
    expect(config.host).toBe('127.0.0.1')
    expect(config.dataDir).toBe('/state/server/data')
    expect(config.storageUrl).toBe(`leveldb:${config.dataDir}/storage`)
  })

  test('parseServerConfig shifts all ports but the one that is named', () => {
    const config = parseServerConfig(['--port-offset', '20000', '--mqtt-port', '1884'])
    expect(config.ports).toMatchObject({ brokerGrpc: 29_981, storage: 21_778 })
    expect(config.listeners).toMatchObject({ mqtt: 1884, kafka: 29_092 })
  })

  test('--http-tls reaches the broker, and needs a certificate', () => {
    const files = ['--tls-cert', 'tls.crt', '--tls-key', 'tls.key']
    expect(brokerConfig(parseServerConfig(files)).isHttpSecure).toBe(false)
    expect(brokerConfig(parseServerConfig([...files, '--http-tls'])).isHttpSecure).toBe(true)
    expect(() => parseServerConfig(['--http-tls'])).toThrow('needs --tls-cert')
  })

  test('storage elsewhere is not served again', () => {
    const ports = (...args: string[]) =>
      serverPorts(parseServerConfig(args)).map(({ port }) => port)
    expect(ports()).toContain(1778)
    expect(ports('--storage', 'robust://10.0.0.1:1778')).not.toContain(1778)
  })

  test('listening everywhere, the broker still finds its Placement Center', () => {
    const everywhere = ['--host', '0.0.0.0', '--internal-host', '0.0.0.0', '--insecure-internal']
    const config = parseServerConfig([...everywhere, '--advertise-host', 'example.org'])
    expect(brokerConfig(config)).toMatchObject({
      placement: ['127.0.0.1:1228'],
      advertiseHost: 'example.org',
    })
  })

  test('--host opens no port but those of clients', () => {
    const uses = serverPorts(parseServerConfig(['--host', '0.0.0.0']))
    const own = uses.filter(({ protocol }) => protocol === 'grpc' || protocol === 'http')
    expect(new Set(own.map(({ host }) => host))).toEqual(new Set(['127.0.0.1']))
    expect(uses.find(({ protocol }) => protocol === 'mqtt')?.host).toBe('0.0.0.0')
  })

  test.each([
    ['--nonsense'],
    ['--port-offset', 'x'],
    ['--port-offset', '60000'],
    ['--log-level', 'x'],
    ['--tls-cert', 'c.pem'],
    ['--internal-host', '0.0.0.0'],
  ])('parseServerConfig refuses %s %s', (...args) => {
    expect(() => parseServerConfig(args)).toThrow()
  })
})

test('a server remembers its flags, but no password', () => {
  const { otherFlags } = parseServerConfig([
    '--name',
    'n',
    '--storage',
    'redis://:pw@h:1',
    '--internal-tls',
    'tls',
  ])
  expect(otherFlags).toEqual([
    '--storage',
    'redis://:***@h:1',
    '--internal-tls',
    `${process.cwd()}/tls`,
  ])
})
