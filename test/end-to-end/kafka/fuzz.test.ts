import { afterAll, beforeAll, expect, test } from 'vitest'
import { fuzzKafka, STORY_APIS } from '../../../broker/src/testing/kafka-fuzz.ts'
import { startCluster, type TestCluster } from '../../support/cluster.ts'

const seed = Number(process.env['ROBUST_SEED'])
const cases = Number(process.env['ROBUST_FUZZ_CASES'] ?? 10_000)
const BROKERS = ['broker-1', 'broker-2']

let cluster: TestCluster

beforeAll(async () => {
  cluster = await startCluster('--nodes', '2', '--placement', '1', '--preset', 'production')
  await cluster.robust('topic', 'create', 'plain')
  await cluster.robust('topic', 'create', 'newest', '--set', 'cleanup=compact')
})

afterAll(() => cluster.purge())

test('extreme values in right requests end no broker, and what they stored can be loaded', {
  timeout: 30 * cases,
}, async () => {
  const pids = async () => (await cluster.status()).nodes.map(({ pid }) => pid)
  const before = await pids()
  const ports = [cluster.kafkaPort(1), cluster.kafkaPort(2)]
  expect(await fuzzKafka({ ports, topics: ['plain', 'newest'], cases, seed })).toEqual(STORY_APIS)
  expect(await pids()).toEqual(before)
  for (const name of BROKERS) await cluster.robust('cluster', 'restart', name)
  await expect.poll(async () => (await cluster.status()).reasons).toEqual([])
  for (const name of BROKERS) {
    const { stdout } = await cluster.robust('cluster', 'logs', name, '--lines', '10000')
    expect(
      stdout
        .split('\n')
        .filter((line) => /TypeError|RangeError|UNWRITABLE|"level":[56]0/.test(line)),
    ).toEqual([])
  }
})
