// `robust pub` and `robust sub`, by the clients of each protocol, against a real cluster.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { resolve } from 'node:path'
import { json } from 'node:stream/consumers'
import { admin } from '@robust/proto'
import { Connection } from 'rabbitmq-client'
import rhea from 'rhea'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { askRobust, startCluster, type TestCluster } from '../support/cluster.ts'
import { asOperator } from '../support/operator.ts'

const ROBUST = resolve(import.meta.dirname, '../../cli/bin/robust.js')

let cluster: TestCluster
const children: ChildProcess[] = []

beforeAll(async () => {
  cluster = await startCluster('--nodes', '1', '--storage', 'memory:')
})

afterAll(async () => {
  for (const child of children) child.kill('SIGKILL')
  await cluster.purge()
})

/** Lines of `robust sub`, as they come. */
function subscribe(...args: string[]): readonly string[] {
  const env = { ...process.env, ROBUST_HOME: cluster.home, NO_COLOR: '1' }
  const child = spawn(process.execPath, [ROBUST, 'sub', ...args, '-o', 'json'], { env })
  children.push(child)
  const lines: string[] = []
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    lines.push(...text.split('\n').filter((line) => line !== ''))
  })
  return lines
}

test.each([
  ['mqtt', 'v1.2/mqtt', 'amqp'],
  ['amqp', 'v1.2/amqp', 'mqtt'],
  ['kafka', 'a/kafka', 'mqtt'],
  ['mqtt', 'b/kafka', 'kafka'],
  ['rocketmq', 'visits', 'rocketmq'],
  ['mqtt', 'a/visits', 'rocketmq'],
  ['sqs', 'orders', 'sqs'],
  ['sqs', 'bills', 'amqp'],
])('sub --as %s shows what is published to %s by pub --as %s', async (as, address, by) => {
  const publish = async (text: string): Promise<void> => {
    const ran = await cluster.robust('pub', address, text, '--as', by, '-H', 'trace=42')
    expect(ran).toMatchObject({ code: 0, stdout: `1 message to ${address}, acknowledged\n` })
  }
  const lines = subscribe(address, '--as', as)
  const texts = () => lines.map((line) => JSON.parse(line).payload)
  let at = 0
  // Nobody says when it listens.
  await expect
    .poll(
      async () => {
        await publish(`try ${at++}`)
        return texts()
      },
      { timeout: 60_000, interval: 500 },
    )
    .toEqual(expect.arrayContaining([expect.stringMatching(/^try/)]))
})

test('a group of RocketMQ is moved, shown with its lag and deleted beside its namesake of Kafka', async () => {
  const group = async (...args: string[]) =>
    JSON.parse((await cluster.robust('group', ...args, '-o', 'json')).stdout)
  await cluster.robust('pub', 'lagging', 'x', '--as', 'rocketmq', '--count', '3')
  await group('seek', 'twin', '--topic', 'lagging', '--to', 'latest')
  await group('seek', 'rocketmq:twin', '--topic', 'lagging', '--to', '1')
  expect(await group('describe', 'rocketmq:twin')).toMatchObject({
    type: 'rocketmq',
    offsets: [{ lag: 2 }],
  })
  await group('delete', 'twin')
  expect((await group('list', '--filter', 'twin')).items).toMatchObject([{ name: 'rocketmq:twin' }])
})

test.each(['mqtt', 'kafka', 'rocketmq'])(
  'bench --as %s receives what it has published',
  async (as) => {
    const groups = async () => (await cluster.robust('group', 'list')).stdout.match(/robust-\S+/g)
    const before = await groups()
    const ran = await cluster.robust('bench', '--as', as, '--seconds', '1', '-o', 'json')
    expect(ran.code, ran.stderr).toBe(0)
    const { sent, received, latencyMs } = JSON.parse(ran.stdout)
    expect(sent).toBeGreaterThan(10)
    expect(received).toBe(sent)
    expect(latencyMs.p50).toBeGreaterThan(0)
    expect((await cluster.robust('topic', 'list')).stdout).not.toContain('robust-bench')
    expect(before ?? []).toEqual(expect.arrayContaining((await groups()) ?? []))
  },
)

test('pub and sub name the protocol that nobody lets them in by', async () => {
  const ran = await cluster.robust('pub', 'a', 'b', '--as', 'smtp')
  expect(ran.code).toBe(64)
  expect(ran.stderr).toContain('mqtt, kafka, amqp, rocketmq, sqs')
})

test('topic alter adds no partitions to a topic that RocketMQ has made for lite topics', async () => {
  const extFields = { topic: 'lite', attributes: '+message.type=LITE' }
  const header = JSON.stringify({ code: 17, opaque: 1, flag: 0, version: 513, extFields })
  const lengths = Buffer.alloc(8)
  lengths.writeUInt32BE(4 + header.length, 0)
  lengths.writeUInt32BE(header.length, 4)
  const tool = connect(cluster.rocketMqPort(1), '127.0.0.1')
  onTestFinished(() => void tool.destroy())
  tool.write(Buffer.concat([lengths, Buffer.from(header)]))
  expect(String(await once(tool, 'data'))).toContain('"code":0')
  const grown = await cluster.robust('topic', 'alter', 'lite', '--partitions', '5')
  expect(grown).toMatchObject({ code: 65, stderr: expect.stringContaining('lite topics') })
  const kept = await cluster.robust('topic', 'alter', 'lite', '--set', 'retention-ms=60000')
  expect(kept.code).toBe(0)
})

test('a context of a cluster of this machine needs no certificates to be named', async () => {
  onTestFinished(() => cluster.robust('context', 'delete', 'same').then(() => undefined))
  const added = await cluster.robust('context', 'add', 'same', `localhost:${1228 + cluster.offset}`)
  expect(added).toMatchObject({ code: 0 })
  expect(await cluster.robust('topic', 'list', '--name', 'same')).toMatchObject({ code: 0 })
  const { stdout } = await cluster.robust('cluster', 'status', '--name', 'same')
  expect(stdout).toMatch(/placement-\d +placement leader +running/)
  expect(stdout).not.toMatch(/PID|by hand/)
})

test.each([
  [['sub', 'a/#', '--as', 'kafka'], "topic create NAME --capture 'a/#'"],
  [['pub', 'a/b', 'c', '--as', 'sqs'], "queue create NAME --bind 'a/b'"],
  [['pub', 'a', 'b', '--as', 'amqp', '--retain'], 'cannot retain'],
  [['pub', 't/#', 'x'], 'a wildcard cannot be published to'],
  [['pub', 't/+', 'x', '--as', 'amqp'], 'a wildcard cannot be published to'],
  [['pub', '', 'x'], 'the address is empty'],
  [['sub', 'a/#/b', '--as', 'amqp'], 'a/#/b is no filter'],
  [['pub', '$SYS/x', 'x', '--as', 'amqp'], 'reaches no address that begins with $'],
  [['pub', 'x'.repeat(256), 'x', '--as', 'amqp'], 'at most 255 bytes'],
])('%j says what that protocol lacks', async (args, text) => {
  expect(await cluster.robust(...args)).toMatchObject({
    code: 64,
    stderr: expect.stringContaining(text),
  })
})

test.each(['counted', 'counted.fifo'])(
  'sub by SQS takes from %s only what it shows',
  async (name) => {
    await cluster.robust('pub', name, 'x', '--as', 'sqs', '--count', '3')
    await cluster.robust('sub', name, '--as', 'sqs', '--count', '1')
    const { stdout } = await cluster.robust('queue', 'list')
    expect(stdout).toMatch(new RegExp(`^${name} +2 +0 `, 'm'))
  },
)

interface ExportedSpans {
  resourceSpans: { scopeSpans: { spans: object[] }[] }[]
}

/** Turns tracing on; the spans that reach a collector are added to the list. */
async function collectSpans(): Promise<readonly object[]> {
  const spans: object[] = []
  const collector = createServer(async (request, reply) => {
    const { resourceSpans } = (await json(request)) as ExportedSpans
    if (request.url === '/v1/traces') spans.push(...(resourceSpans[0]?.scopeSpans[0]?.spans ?? []))
    reply.end('{}')
  })
  await once(collector.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void collector.close())
  const url = `http://127.0.0.1:${(collector.address() as AddressInfo).port}`
  await robust('config', 'set', 'tracing.otlp-endpoint', url)
  await robust('config', 'set', 'tracing.enabled', 'true')
  return spans
}

const robust = (...args: string[]) => askRobust(cluster.home, args)

async function stepsOf(id: string): Promise<readonly string[]> {
  const spans: Record<string, string>[] = JSON.parse(
    (await robust('trace', id, '-o', 'json')).stdout || '[]',
  )
  return spans.map(
    ({ step, protocol, destination }) => `${step} ${protocol || destination?.split(',')[0]}`,
  )
}

test('a traceparent goes from every protocol to every other, and robust trace shows the way', async () => {
  expect((await robust('pub', 'a', 'b', '--trace')).stderr).toContain('tracing is off')
  const exported = await collectSpans()
  await robust('topic', 'create', 'traced')
  for (const queue of ['traced', 'traced10'])
    await robust('queue', 'create', queue, '--bind', 'traced')
  const protocols = ['mqtt', 'amqp', 'kafka', 'rocketmq', 'sqs']
  const heardByRhea: string[] = []
  const heard = [...protocols.map((as) => subscribe('traced', '--as', as)), heardByRhea]
  const amqp10 = rhea.connect({
    host: '127.0.0.1',
    port: cluster.amqpPort(1),
    username: 'anonymous',
    reconnect: false,
  })
  onTestFinished(() => amqp10.close())
  amqp10.open_receiver('/queues/traced10').on('message', ({ message }) => {
    heardByRhea.push(JSON.stringify(message?.application_properties))
  })
  const sender = amqp10.open_sender('/exchanges/amq.topic/traced')
  const haveAll = (text: string) =>
    heard.map((lines) => lines.length > 0 && lines.join().includes(text))
  const knock = () => robust('pub', 'traced', 'who listens?').then(() => haveAll(''))
  await expect.poll(knock, { timeout: 60_000, interval: 300 }).not.toContain(false)

  const all = [...protocols, 'amqp10']
  for (const [at, by] of all.entries()) {
    const [traceId, parentSpanId] = [`${at + 1}`.repeat(32), '00f067aa0ba902b7']
    const traceparent = `00-${traceId}-${parentSpanId}-01`
    if (by === 'amqp10') sender.send({ body: 'hi', application_properties: { traceparent } })
    else await robust('pub', 'traced', 'hi', '--as', by, '-H', `traceparent=${traceparent}`)
    await expect.poll(() => haveAll(traceparent), { message: by }).not.toContain(false)
    const steps = [`received ${by}`, 'stored topic traced[0]', 'stored queue traced']
    expect(await stepsOf(traceparent)).toEqual(
      expect.arrayContaining([...steps, ...all.map((to) => `delivered ${to}`)]),
    )
    const span = expect.objectContaining({ traceId, parentSpanId, name: `received ${by}` })
    await expect.poll(() => exported).toContainEqual(span)
  }
  const unsampled = `00-${'f'.repeat(32)}-00f067aa0ba902b7-00`
  await robust('pub', 'traced', 'hi', '-H', `traceparent=${unsampled}`)
  expect((await robust('trace', unsampled)).stderr).toContain('error[NO_SUCH_TRACE]')
})

// It goes on with the tracing of the test before.
test('operators and direct replies make their steps too', async () => {
  const parentOf = (sign: string) => `00-${sign.repeat(32)}-00f067aa0ba902b7-01`
  await robust('queue', 'create', 'operated')
  await robust('queue', 'send', 'operated', 'hi', '--header', `traceparent=${parentOf('a')}`)
  await robust('queue', 'receive', 'operated')
  expect(await stepsOf(parentOf('a'))).toEqual([
    'received admin',
    'stored queue operated',
    'delivered admin',
  ])
  await fetch(`http://127.0.0.1:${8080 + cluster.offset}/api/v1/messages`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ address: 'a', payload: 'hi', headers: { traceparent: parentOf('b') } }),
  })
  expect(await stepsOf(parentOf('b'))).toContain('received admin')
  const amqp = new Connection(`amqp://guest:guest@127.0.0.1:${cluster.amqpPort(1)}`)
  onTestFinished(() => amqp.unsafeDestroy())
  const headers = { traceparent: parentOf('c') }
  const answering = amqp.createConsumer({ queue: 'asked' }, (_, reply) => reply('', { headers }))
  await once(answering, 'ready')
  await amqp.createRPCClient().send('asked', 'hi')
  expect(await stepsOf(parentOf('c'))).toEqual(['received amqp', 'delivered amqp'])
})

test('a send that is repeated with its token, as robust queue send does, is stored once', async () => {
  await robust('queue', 'create', 'once')
  const address = `127.0.0.1:${9981 + cluster.offset}`
  const client = new admin.BrokerAdminClient(address, asOperator(cluster, 'broker').credentials)
  const values = [Buffer.from('same'), Buffer.from('same')]
  for (const token of ['first', 'first', 'second']) {
    const request = { tenant: '', name: 'once', values, headers: [], token }
    expect(await new Promise((done) => client.sendToQueue(request, done))).toBeNull()
  }
  client.close()
  expect(
    JSON.parse((await robust('queue', 'peek', 'once', '-o', 'json')).stdout).messages,
  ).toHaveLength(4)
})

test('pub that waits for its input ends by the first signal', async () => {
  const env = { ...process.env, ROBUST_HOME: cluster.home }
  const lines = subscribe('typed')
  const child = spawn(process.execPath, [ROBUST, 'pub', 'typed'], { env })
  children.push(child)
  await expect
    .poll(() => {
      child.stdin.write('a line\n')
      return lines.length
    })
    .toBeGreaterThan(0)
  child.kill('SIGINT')
  expect(await once(child, 'exit')).toEqual([null, 'SIGINT'])
})

test('a full queue that stands for an address refuses what SQS sends', async () => {
  await cluster.robust('queue', 'create', 'tight', '--bind', 'tight', '--set', 'length-max=1')
  expect(await cluster.robust('pub', 'tight', 'fits', '--as', 'sqs')).toMatchObject({ code: 0 })
  const refused = await cluster.robust('pub', 'tight', 'does not', '--as', 'sqs')
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('has no room') })
})
