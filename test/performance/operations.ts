// `npm run bench -- operations`: a backup and a restore of 1 GB beside a publisher; the console and the command line on a
// cluster with 10,000 clients and up to 100,000 topics.
import { execFile, execFileSync } from 'node:child_process'
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { placement } from '@robust/proto'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { generate } from 'mqtt-packet'
import { type Browser, chromium } from 'playwright-core'
import { chromiumPath } from '../support/chromium.ts'
import { startCluster, type TestCluster } from '../support/cluster.ts'
import { connect, rawSocket } from '../support/mqtt-clients.ts'
import { asOperator } from '../support/operator.ts'
import { cpuUsIn } from './server-processes.ts'

const ROUNDS = 7
const BACKUPS = 9
const RESTORES = 3

const say = (line: string): boolean => process.stdout.write(`${line}\n`)
const quantile = (all: readonly number[], share: number): number =>
  all.toSorted((one, other) => one - other)[Math.floor(all.length * share)] ?? Number.NaN

export async function benchOperations(only: readonly string[]): Promise<number> {
  for (const [name, measure] of Object.entries({ backup: backups, console: atSize })) {
    if (only.length > 0 && !only.includes(name)) continue
    const cluster = await startCluster('--placement', '1', '--preset', 'production')
    await measure(cluster).finally(() => cluster.purge())
  }
  return 0
}

const ROBUST = join(import.meta.dirname, '../../cli/bin/robust.js')

async function robust({ home }: TestCluster, ...args: string[]): Promise<string> {
  const env = { ...process.env, ROBUST_HOME: home }
  return (await promisify(execFile)(process.execPath, [ROBUST, ...args], { env })).stdout
}

/** CPU time of a process so far, or of its children that have ended. It says more than wall time on a busy machine. */
function cpuMs(pid: number | null | undefined, of: 'itself' | 'children' = 'itself'): number {
  return cpuUsIn(readFileSync(`/proc/${pid}/stat`, 'utf8'), of) / 1000
}

/** The returned function tells the CPU time that the command and each node have taken since. */
async function cpuMeter(cluster: TestCluster): Promise<() => string> {
  const { nodes } = await cluster.status()
  const read = () => [cpuMs(process.pid, 'children'), ...nodes.map(({ pid }) => cpuMs(pid))]
  const before = read()
  return () =>
    read()
      .map((ms, at) => `${nodes[at - 1]?.name ?? 'command'} ${ms - (before[at] ?? 0)}`)
      .join(', ')
}

/** ms */
async function timed(work: () => unknown): Promise<number> {
  const startedAt = performance.now()
  await work()
  return performance.now() - startedAt
}

async function sayMedian(title: string, once: () => Promise<number>): Promise<void> {
  const all: number[] = []
  for (let round = 0; round < ROUNDS; round++) all.push(await once())
  say(`${title}: median ${quantile(all, 0.5).toFixed(0)} ms, least ${quantile(all, 0).toFixed(0)}`)
}

function beside(p99: number, calm: number): string {
  return `p99 ${p99.toFixed(1)} ms, before ${calm.toFixed(1)} ms: ${(p99 / calm).toFixed(2)}×`
}

async function backups(cluster: TestCluster): Promise<void> {
  await robust(cluster, 'topic', 'create', 'bulk', '--partitions', '32', '--capture', 'load/#')
  const brokers = [`127.0.0.1:${cluster.kafkaPort(1)}`]
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  const messages = Array.from({ length: 200 }, () => ({ value: Buffer.alloc(10_000, 'x') }))
  for (let sent = 0; sent < 500; sent++) await producer.send({ topic: 'bulk', messages })
  await producer.disconnect()
  const { mqtt, end } = await connect(cluster.mqttPort(1))
  /** 500 stored publishes a second, none of which waits for another. */
  const p99During = async (work: Promise<unknown>): Promise<number> => {
    const sent: Promise<number>[] = []
    const publish = () =>
      mqtt.publishAsync(`load/${sent.length % 100}`, 'x'.repeat(256), { qos: 1 })
    const ticker = setInterval(() => sent.push(timed(publish)), 2)
    await work.finally(() => clearInterval(ticker))
    return quantile(await Promise.all(sent), 0.99)
  }
  const file = join(cluster.home, 'backup')
  // Cold brokers would make the first calm times look bad, and so the backup good.
  await p99During(sleep(30_000))
  const quiet = await cpuMeter(cluster)
  await robust(cluster, 'backup', 'create', file)
  say(`CPU ms of a backup without a load: ${quiet()}`)
  const rate = '52'
  for (let round = 0; round < BACKUPS; round++) {
    // Deleting a gigabyte stalls the disk for many seconds, so each round has a file of its own.
    const next = `${file}-${round}`
    const calm = await p99During(sleep(10_000))
    const made = robust(cluster, 'backup', 'create', next, '--rate', rate, '-o', 'json')
    const p99 = beside(await p99During(made), calm)
    const { bytes, seconds } = JSON.parse(await made)
    say(`backup --rate ${rate}: ${(bytes / 1e6 / seconds).toFixed(0)} MB/s, ${p99}`)
  }
  for (let round = 0; round < RESTORES; round++) {
    const to = ['--storage', `leveldb:${file}.${round}`, '--metadata', `${file}.${round}.metadata`]
    const calm = await p99During(sleep(10_000))
    // The file is checked first, at ten times the rate.
    const restored = timed(() => robust(cluster, 'backup', 'restore', file, '--rate', '66', ...to))
    const p99 = beside(await p99During(restored), calm)
    say(
      `restore --rate 66: ${(statSync(file).size / 1e3 / (await restored)).toFixed(0)} MB/s, ${p99}`,
    )
  }
  await end()
}

async function atSize(cluster: TestCluster): Promise<void> {
  // With it Node reads all root certificates before any program begins, which doubles its start.
  delete process.env['NODE_EXTRA_CA_CERTS']
  await robust(cluster, 'topic', 'create', 'model')
  await sayMedian('node alone', () => timed(() => execFileSync(process.execPath, ['-e', '0'])))
  for (const args of [['--help'], ['topic', 'list']]) {
    const before = cpuMs(process.pid, 'children')
    await sayMedian(`robust ${args.join(' ')}`, () => timed(() => robust(cluster, ...args)))
    say(`  CPU ${((cpuMs(process.pid, 'children') - before) / ROUNDS).toFixed(0)} ms`)
  }
  for (let at = 0; at < 10_000; at++) {
    const socket = await rawSocket(cluster.mqttPort(1))
    socket.unref().write(generate({ cmd: 'connect', clientId: `sensor-${at}`, keepalive: 0 }))
  }
  const browser = await chromium.launch({
    executablePath: chromiumPath() ?? '',
    args: ['--no-sandbox'],
  })
  try {
    for (const [from, to] of [
      [0, 10_000],
      [10_000, 100_000],
    ] as const) {
      await copyTopic(cluster, from, to)
      say(`10,000 clients, ${to.toLocaleString('en')} topics`)
      await pages(cluster, browser)
    }
  } finally {
    await browser.close()
  }
}

/** Straight into the Placement Center: a command for each would take hours. */
async function copyTopic(cluster: TestCluster, from: number, to: number): Promise<void> {
  const client = new placement.PlacementClient(
    `127.0.0.1:${1228 + cluster.offset}`,
    asOperator(cluster, 'placement').credentials,
  )
  const first = placement.ListResourcesRequest.fromPartial({ kind: 'topic', pageSize: 1 })
  const value = await new Promise<string | undefined>((done) =>
    client.listResources(first, (_error, reply) => done(reply?.resources[0]?.value)),
  )
  for (let at = from; at < to; at += 100) {
    const changes = Array.from({ length: 100 }, (_, more) => {
      return { key: { kind: 'topic', tenant: 'default', name: `topic-${at + more}` }, value }
    })
    const error = await new Promise((done) => client.changeResources({ changes, by: '' }, done))
    if (error !== null) throw error
  }
  client.close()
}

/** Each with a text that only comes with the broker's answer. */
const PAGES = { '/': 'broker-3', '/clients': 'sensor-0', '/messages/topics': 'topic-0' }

async function pages(cluster: TestCluster, browser: Browser): Promise<void> {
  const baseURL = `http://127.0.0.1:${8080 + cluster.offset}`
  for (const [path, text] of Object.entries(PAGES)) {
    await sayMedian(`  first view of ${path}`, async () => {
      const page = await browser.newPage({ baseURL })
      await page.addInitScript(`window.shown = new Promise((done) => new MutationObserver(() =>
        document.body?.textContent.includes('${text}') && done(performance.now())
      ).observe(document, { childList: true, subtree: true }))`)
      // Chromium takes both cores for a second to open a window, whatever it is to show.
      await sleep(1_500)
      await page.goto(path)
      return page.evaluate<number>('window.shown').finally(() => page.close())
    })
  }
  const { pid } = (await cluster.status()).nodes.find(({ name }) => name === 'broker-1') ?? {}
  /** A round is 30 s, in which pages at rest ask for their lists once. */
  const percent = async (rounds = 1): Promise<string> => {
    await sleep(3_000)
    const all: number[] = []
    while (all.length < rounds) {
      const before = cpuMs(pid)
      await sleep(30_000)
      all.push((cpuMs(pid) - before) / 300)
    }
    const mean = all.reduce((sum, each) => sum + each) / rounds
    const each = rounds > 1 ? ` (${all.map((one) => one.toFixed(1)).join(', ')})` : ''
    return `${mean.toFixed(1)} %${each}`
  }
  const idle = await percent()
  for (const path of [...Object.keys(PAGES), '/queues', '/groups']) {
    await (await browser.newPage({ baseURL })).goto(path)
  }
  // One full garbage collection is most of a percent of a round.
  say(`  CPU of the broker: ${await percent(4)} with five pages, ${idle} without`)
  // Pages ask for their lists again while something changes.
  const client = await connect(cluster.mqttPort(2), { clientId: 'stirrer' })
  const stirring = setInterval(() => client.mqtt.publish('stir', ''), 500)
  say(`  with five pages while messages flow at another broker: ${await percent()}`)
  clearInterval(stirring)
  await client.end()
  for (const context of browser.contexts()) await context.close()
}
