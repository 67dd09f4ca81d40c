// `robust backup create` beside a publisher and a dying broker, and what a restore makes of the file.
import { createReadStream, readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { inspectBackup, openStorage, restoreBackup } from '@robust/storage-adapters'
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { askRobust, startCluster, type TestCluster } from '../support/cluster.ts'
import { connect } from '../support/mqtt-clients.ts'

const SHAPE = ['--nodes', '2', '--placement', '1']
const SESSION = { clientId: 'away', clean: false, properties: { sessionExpiryInterval: 3_600 } }
const BALLAST = 40

let cluster: TestCluster
let file: string
/** Numbers that were acknowledged when the broker was killed, and when the backup had ended. */
const acknowledged = { atKill: 0, atEnd: 0 }

beforeAll(async () => {
  cluster = await startCluster(...SHAPE)
  file = join(cluster.home, 'backup')
})

afterAll(() => cluster.purge())

async function robust(...args: string[]): Promise<string> {
  const ran = await askRobust(cluster.home, args)
  expect(ran.code, ran.stderr).toBe(0)
  return ran.stdout
}

function unfinishedBytes(): number {
  const name = readdirSync(cluster.home).find((each) => each.startsWith('backup'))
  return name === undefined ? 0 : statSync(join(cluster.home, name)).size
}

test('backup create finishes while a client publishes and a broker dies', async () => {
  await robust('topic', 'create', 'numbers', '--partitions', '16', '--capture', 'n/#')
  await robust('topic', 'create', 'ballast', '--partitions', '4', '--capture', 'ballast/#')
  await robust('queue', 'create', 'orders')
  await robust('queue', 'send', 'orders', 'one pizza')
  const away = await connect(cluster.mqttPort(1), SESSION)
  await away.mqtt.subscribeAsync('news', { qos: 1 })
  await away.mqtt.endAsync()
  const { mqtt, end } = await connect(cluster.mqttPort(1))
  await mqtt.publishAsync('news', 'kept', { qos: 1 })
  for (let at = 0; at < BALLAST; at++) {
    await mqtt.publishAsync(`ballast/${at}`, Buffer.alloc(100_000), { qos: 1 })
  }
  let isDone = false
  // Each number goes to another shard, after the one before is stored: any one moment shows them without a gap.
  const publishing = (async () => {
    for (; !isDone; acknowledged.atEnd++) {
      await mqtt.publishAsync(`n/${acknowledged.atEnd}`, `${acknowledged.atEnd}`, { qos: 1 })
    }
  })()
  const made = cluster.robust('backup', 'create', file, '--rate', '1', '-o', 'json')
  await expect.poll(unfinishedBytes).toBeGreaterThan(100_000)
  acknowledged.atKill = acknowledged.atEnd
  await robust('cluster', 'kill', 'broker-2')
  const { code, stdout, stderr } = await made
  expect(code, stderr).toBe(0)
  expect(JSON.parse(stdout).shards).toBe(64)
  expect(JSON.parse(stdout).directBytes).toBeGreaterThan(BALLAST * 50_000)
  expect(JSON.parse(stdout).fileBytes).toBeGreaterThan(BALLAST * 50_000)
  isDone = true
  await publishing
  await end()
})

test('backup restore opens every shard, as they all were at one moment', async () => {
  await cluster.robust('cluster', 'down', '--purge')
  const offset = String(cluster.offset)
  const ran = await cluster.robust(
    'backup',
    'restore',
    file,
    '--nodes',
    '2',
    '--port-offset',
    offset,
  )
  expect(ran.code, ran.stderr).toBe(0)
  await expect.poll(async () => (await cluster.status()).reasons).toEqual([])
  expect(JSON.stringify(await cluster.events('--detail', '--limit', '0'))).not.toMatch(/DataLoss/)

  const kafka = new Kafka({
    brokers: [`127.0.0.1:${cluster.kafkaPort(1)}`],
    logLevel: logLevel.NOTHING,
  })
  const admin = kafka.admin()
  const countOf = async (topic: string) =>
    (await admin.fetchTopicOffsets(topic)).reduce((sum, { high }) => sum + Number(high), 0)
  expect(await countOf('ballast')).toBe(BALLAST)
  const stored = await countOf('numbers')
  await admin.disconnect()
  const read: number[] = []
  const consumer = kafka.consumer({ groupId: 'check', maxWaitTimeInMs: 100 })
  await consumer.subscribe({ topic: 'numbers', fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void read.push(Number(message.value)) })
  await expect.poll(() => read.length).toBe(stored)
  await consumer.disconnect()
  const { size } = new Set(read)
  expect(Math.max(...read)).toBe(size - 1)
  expect(size).toBeGreaterThanOrEqual(acknowledged.atKill)

  expect(await robust('queue', 'receive', 'orders')).toContain('one pizza')
  const back = await connect(cluster.mqttPort(2), SESSION)
  await back.mqtt.publishAsync('news', 'new', { qos: 1 })
  await expect.poll(() => back.texts()).toEqual(['kept', 'new'])
  await back.end()
})

test('a restored cluster tells producers of Kafka apart, and takes their transactions', async () => {
  await robust('topic', 'create', 'once')
  const brokers = [`127.0.0.1:${cluster.kafkaPort(1)}`]
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING })
  const offsets: (string | undefined)[] = []
  // Two of the three get their ids from the same broker.
  for (const more of [{}, {}, {}, { transactionalId: 'after' }]) {
    const producer = kafka.producer({ idempotent: true, ...more })
    await producer.connect()
    const transaction = 'transactionalId' in more ? await producer.transaction() : undefined
    const sent = await (transaction ?? producer).send({ topic: 'once', messages: [{ value: 'x' }] })
    await transaction?.commit()
    await producer.disconnect()
    offsets.push(sent[0]?.baseOffset)
  }
  expect(offsets).toEqual(['0', '1', '2', '3'])
})

test('backup restore leaves a cluster alone that holds anything', async () => {
  const { stderr } = await askRobust(cluster.home, ['backup', 'restore', file])
  expect(stderr).toMatch(/error\[CLUSTER_EXISTS\].*\ncause: it has topic/)
})

test('the shards of a restore that stopped half-way are not verified, served or exported', async () => {
  await cluster.robust('cluster', 'down')
  const folder = join(cluster.home, 'clusters/local/data/storage-1')
  rmSync(folder, { recursive: true })
  // With all of them unfinished, `cluster up` would wait for its whole time-out.
  const shards = (await inspectBackup(createReadStream(file))).shards.slice(0, 2)
  const storage = await openStorage(`leveldb:${folder}`, { logger: console })
  const half = createReadStream(file, { end: statSync(file).size >> 1 })
  await expect(restoreBackup(half, storage, { shards, commitBytes: 1e6 })).rejects.toThrow()
  await storage.stop()

  const verified = await askRobust(cluster.home, ['storage', 'verify', `leveldb:${folder}`])
  expect(verified.stdout).toContain('a restore or an import did not finish')
  await cluster.robust('cluster', 'up')
  await expect
    .poll(async () => (await cluster.status()).reasons)
    .toContain('2 shards report DATA LOSS')
  const node = `robust://127.0.0.1:${1778 + cluster.offset}`
  const exported = await cluster.robust('storage', 'export', node, `${file}.export`)
  expect(exported.stderr).toMatch(/error\[DATA_LOSS\].*did not finish/s)
})
