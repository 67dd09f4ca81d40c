import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { BROKER_USAGE, parseBrokerConfig } from '@robust/broker'
import { PLACEMENT_USAGE } from '@robust/placement'
import { STORAGE_USAGE } from '@robust/storage-adapters'
import { afterAll, expect, test } from 'vitest'
import { NETWORK_USAGE } from '../network/network-main.ts'
import { withConfigFile } from './config-file.ts'
import { SERVER_USAGE } from './server-config.ts'

const folder = mkdtempSync(join(tmpdir(), 'robust-config-'))
afterAll(() => rmSync(folder, { recursive: true }))

function brokerFlags(yaml: string, ...more: string[]): Promise<string[]> {
  writeFileSync(join(folder, 'robust.yaml'), yaml)
  return withConfigFile('broker', ['--config', join(folder, 'robust.yaml'), ...more])
}

test('withConfigFile turns a section into flags, and the command line wins', async () => {
  const yaml = `broker:
    placement: [127.0.0.1:1, 127.0.0.1:2]
    storage: "memory:"
    mqtt-port: 1
    startup-timeout: 30
    rocketmq-namesrv-port: 3
    insecure-internal: true
    tls-client-required: false`
  expect(parseBrokerConfig(await brokerFlags(yaml, '--mqtt-port=2'))).toMatchObject({
    placement: ['127.0.0.1:1', '127.0.0.1:2'],
    ports: { mqtt: 2, 'rocketmq-namesrv': 3 },
    startupTimeoutSeconds: 30,
    internalTls: { isPlainAllowed: true },
  })
})

test.each([
  ['broker: { mqt-port: 1 }', 'broker.mqt-port is not a flag'],
  ['broker: { mqtt-port: 70000 }', 'must be a whole number up to 65535'],
  ['broker: { insecure-internal: "no" }', 'must be true or false'],
  ['broker: { startup-timeout: soon }', 'must be a time'],
  ['brokers: {}', 'its sections may be'],
  ['storage: {}', 'no section broker'],
  ['broker: [', 'line 1'],
])('withConfigFile refuses %s', async (yaml, said) => {
  const failure = { cause: expect.stringContaining(said) }
  await expect(brokerFlags(yaml)).rejects.toMatchObject({ id: 'BAD_CONFIG', failure })
})

test.each(['placement', 'storage', 'broker'])('deploy/robust.yaml fits for %s', async (role) => {
  const file = resolve(import.meta.dirname, '../../../deploy/robust.yaml')
  expect(await withConfigFile(role, [`--config=${file}`])).toContain('--http-port')
})

test('the help of each role, which the schema is read from, fits 80 columns', () => {
  const all = [SERVER_USAGE, BROKER_USAGE, PLACEMENT_USAGE, STORAGE_USAGE, NETWORK_USAGE].join('\n')
  expect(all.split('\n').filter(({ length }) => length > 80)).toEqual([])
})
