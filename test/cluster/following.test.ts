// Commands that run until they are interrupted, and probes, while a part of the cluster dies.
import { spawn } from 'node:child_process'
import { resolve } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { startCluster, type TestCluster } from '../support/cluster.ts'

const ROBUST = resolve(import.meta.dirname, '../../cli/bin/robust.js')
const SLOW = { timeout: 60_000, interval: 300 }

let cluster: TestCluster

beforeAll(async () => {
  cluster = await startCluster('--nodes', '2', '--placement', '1', '--shards', '8')
})

afterAll(() => cluster.purge())

async function robust(...args: string[]): Promise<void> {
  const { code, stderr } = await cluster.robust(...args)
  expect(code, stderr).toBe(0)
}

/** Answers all that the command has written so far. */
function follow(...args: string[]): () => string {
  const env = { ...process.env, ROBUST_HOME: cluster.home, NO_COLOR: '1' }
  const child = spawn(process.execPath, [ROBUST, ...args], { env })
  onTestFinished(() => void child.kill('SIGKILL'))
  let written = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      written += text
    })
  }
  return () => written
}

async function readiness(): Promise<readonly string[]> {
  const asked = [8080, 8180].map(async (port) => {
    const answer = await fetch(`http://127.0.0.1:${port + cluster.offset}/readyz`)
    const { checks } = (await answer.json()) as { checks: { name: string; ok: boolean }[] }
    return [answer.status, ...checks.filter(({ ok }) => !ok).map(({ name }) => name)].join(' ')
  })
  return Promise.all(asked)
}

// The first one: no client has come yet.
test('/readyz of an idle cluster is 503 while storage is dead, and names it', async () => {
  await expect.poll(readiness, SLOW).toEqual(['200', '200'])
  await robust('cluster', 'kill', 'storage-1')
  await expect.poll(readiness, SLOW).toEqual(['503 storage', '503 storage'])
  const said = async (noun: string) => {
    const { code, stderr } = await cluster.robust(noun, 'list')
    return `${code} ${stderr}`
  }
  // These need no storage, and name it all the same.
  for (const noun of ['topic', 'client', 'user']) {
    await expect
      .poll(() => said(noun), SLOW)
      .toMatch(/^0 warning: storage cannot be used by broker-1, broker-2: .+\n$/)
  }
  await robust('cluster', 'restart', 'storage-1')
  await expect.poll(readiness, SLOW).toEqual(['200', '200'])
  await expect.poll(() => said('topic'), SLOW).toBe('0 ')
  const events = async () => (await cluster.robust('cluster', 'events')).stdout
  await expect.poll(events, SLOW).toMatch(/You killed storage-1\n.*You started storage-1/s)
})

test('topic read --follow waits for storage and shows each record once, while pub gives up', async () => {
  await robust('topic', 'create', 'followed')
  await expect.poll(async () => (await cluster.robust('topic', 'read', 'followed')).code).toBe(0)
  await robust('pub', 'followed', 'before')
  const written = follow('topic', 'read', 'followed', '--follow')
  await expect.poll(written, SLOW).toContain('before')
  await robust('cluster', 'kill', 'storage-1')
  const senders = ['mqtt', 'amqp'].map((as) => cluster.robust('pub', 'followed', 'x', '--as', as))
  await expect.poll(written, SLOW).toContain('trying again')
  for (const { code, stderr } of await Promise.all(senders)) {
    expect([code, stderr]).toEqual([75, expect.stringContaining('error[STORAGE_AWAY]')])
  }
  await robust('cluster', 'restart', 'storage-1')
  await expect.poll(readiness, SLOW).toEqual(['200', '200'])
  await robust('pub', 'followed', 'later')
  await expect.poll(written, SLOW).toContain('later')
  expect(written().match(/before|later/g)).toEqual(['before', 'later'])
})

test('pub names what a broker refuses, and does not blame itself', async () => {
  const { stderr } = await cluster.robust('pub', 'no queue!', 'hi', '--as', 'sqs')
  expect(stderr).toContain('error[REFUSED] a message to no queue! was not acknowledged')
})

test('sub goes on at another broker when its own one is killed', async () => {
  await robust('topic', 'create', 'heard')
  await robust('queue', 'create', 'heard', '--bind', 'heard')
  const all = ['mqtt', 'rocketmq', 'sqs'].map((as) => follow('sub', 'heard', '--as', as))
  const hear = (text: string) => async () => {
    await cluster.robust('pub', 'heard', text)
    return all.map((written) => written().includes(`heard  ${text}`))
  }
  await expect.poll(hear('before'), SLOW).toEqual([true, true, true])
  await robust('cluster', 'kill', 'broker-1')
  await expect.poll(hear('later'), SLOW).toEqual([true, true, true])
})
