import { describe, expect, test } from 'vitest'
import { parseBrokerConfig } from './config.ts'
import { registrationOf } from './endpoints.ts'

const parse = (...flags: string[]) =>
  parseBrokerConfig(['--placement', '127.0.0.1:1', '--storage', 'memory:', ...flags])

describe('parseBrokerConfig', () => {
  test.each([
    ['broker.example:19092', { host: 'broker.example', port: 19_092 }],
    ['10.0.0.7:9092', { host: '10.0.0.7', port: 9_092 }],
    ['[fd00::7]:9092', { host: 'fd00::7', port: 9_092 }],
  ])('--kafka-advertise %s', (text, address) => {
    expect(parse('--kafka-advertise', text).advertised).toMatchObject({ kafka: address })
    expect(parse('--kafka-tls-advertise', text).advertised).toMatchObject({ kafkas: address })
  })

  test.each(['host', 'host:', ':9092', 'host:0', 'host:70000', 'fd00::7:9092'])(
    '--kafka-advertise %s is refused',
    (text) => {
      expect(() => parse('--kafka-advertise', text)).toThrow(/HOST:PORT|whole number/)
    },
  )

  test.each([
    ['500ms', 0.5],
    ['30', 30],
    ['30s', 30],
    ['2m', 120],
    ['1d', 86_400],
  ])('--startup-timeout %s is a time as in every command', (time, seconds) => {
    expect(parse('--startup-timeout', time).startupTimeoutSeconds).toBe(seconds)
  })

  test.each(['', 'soon', '1e3', '25h'])(
    '--startup-timeout "%s" is refused as it was typed',
    (time) => {
      expect(() => parse('--startup-timeout', time)).toThrow(`${time} is not a time`)
    },
  )

  test('--host opens no port but those of clients', () => {
    const config = parse('--host', '0.0.0.0', '--advertise-host', 'b1', '--http-port', '8080')
    expect(config).toMatchObject({ internalHost: '127.0.0.1', httpHost: '127.0.0.1' })
    const { grpcAddress, endpoints } = registrationOf(config, 'b')
    expect(grpcAddress).toBe('127.0.0.1:9981')
    const hosts = Object.fromEntries(endpoints.map(({ protocol, host }) => [protocol, host]))
    expect(hosts).toMatchObject({ mqtt: 'b1', grpc: '127.0.0.1', http: '127.0.0.1' })
  })

  test('--internal-host is told to others, unless it is every interface', () => {
    const told = (...flags: string[]) =>
      registrationOf(parse('--insecure-internal', '--internal-host', ...flags), 'b').grpcAddress
    expect(told('10.0.0.7', '--advertise-host', 'b1')).toBe('10.0.0.7:9981')
    expect(told('0.0.0.0', '--advertise-host', 'b1')).toBe('b1:9981')
    expect(() => told('0.0.0.0', '--host', '0.0.0.0')).toThrow('--advertise-host')
  })

  test("RabbitMQ's HTTP API is where the other administration is", () => {
    const config = parse('--host', '10.0.0.7', '--http-host', '10.0.0.8', '--amqp-http-port', '1')
    const { endpoints } = registrationOf(config, 'b')
    const { host } = endpoints.find(({ protocol }) => protocol === 'amqp-http') ?? {}
    expect(host).toBe('10.0.0.8')
  })

  test('an internal port that others reach, or that they need and do not, is refused', () => {
    expect(() => parse('--internal-host', '10.0.0.7')).toThrow('--insecure-internal')
    const elsewhere = ['--placement', '10.0.0.1:1228', '--storage', 'memory:']
    expect(() => parseBrokerConfig(elsewhere)).toThrow('--internal-host')
    const reached = [...elsewhere, '--internal-host', '10.0.0.7', '--insecure-internal']
    expect(parseBrokerConfig(reached)).toMatchObject({ internalHost: '10.0.0.7' })
  })

  test('a TLS port needs a certificate', () => {
    expect(() => parse('--kafka-tls-port', '9093')).toThrow('--tls-cert')
  })
})
