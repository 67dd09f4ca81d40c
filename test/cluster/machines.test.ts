// Three machines (network namespaces on a bridge), set up by the very lines of docs/operations.md.
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { connect as connectSocket } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { type ClusterStatus, runRobust } from '../support/cluster.ts'
import { connect } from '../support/mqtt-clients.ts'
import { Namespaces } from '../support/namespaces.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const MACHINES = ['m1', 'm2', 'm3']
const START_MS = 120_000
const SOON = { timeout: START_MS, interval: 500 }

const obstacle = Namespaces.obstacle()
if (obstacle !== undefined) {
  const message = `a cluster on several machines is not tested: ${obstacle}`
  if (process.env['CI'] === 'true') throw new Error(message)
  process.stderr.write(`[machines] SKIPPED, ${message}\n`)
}

/** The lines for the first machine, and for each other one. */
function linesOfDocs(): readonly string[] {
  const text = readFileSync(join(ROOT, 'docs/operations.md'), 'utf8')
  return [...text.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, lines = '']) => lines)
}

describe.skipIf(obstacle !== undefined)('three machines', () => {
  const directory = mkdtempSync(join(tmpdir(), 'robust-operations-'))
  const shells: ChildProcess[] = []
  const home = join(directory, 'home')
  let net: Namespaces

  /** Runs lines of the docs as a shell on that machine; answers what it has printed so far. */
  function run(machine: string, lines: string, values: Record<string, string> = {}): () => string {
    const known = {
      HOST: net.address(machine),
      DATA: join(directory, machine),
      ...values,
    }
    mkdirSync(join(directory, machine), { recursive: true })
    const script = Object.entries(known).reduce(
      (text, [name, value]) => text.replace(new RegExp(`^${name}=.*$`, 'm'), `${name}=${value}`),
      lines,
    )
    const robust = `robust() { '${process.execPath}' '${ROOT}/cli/bin/robust.js' "$@"; }`
    const [command = '', ...args] = [...net.on(machine), 'bash', '-c', `${robust}\n${script}wait`]
    const env = {
      ...process.env,
      ...values,
      ROBUST_HOME: machine === 'm1' ? home : `${home}-${machine}`,
    }
    // A group of its own, by which everything that it starts is ended.
    const child = spawn(command, args, { env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
    shells.push(child)
    let printed = ''
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        printed += chunk.toString()
      })
    }
    return () => printed
  }

  /** Commands reach the cluster from this machine, as those of an operator do. */
  const robust = (...args: string[]) => runRobust(home, args)

  async function status(): Promise<ClusterStatus> {
    return JSON.parse((await robust('cluster', 'status', '-o', 'json')).stdout)
  }

  beforeAll(async () => {
    net = new Namespaces(MACHINES)
    const [first = '', other = ''] = linesOfDocs()
    const printed = run('m1', first)
    const tokens = (): string[] => printed().match(/^robust-\S+$/gm) ?? []
    await vi.waitFor(() => expect(tokens(), printed()).toHaveLength(4), SOON)
    for (const [at, machine] of ['m2', 'm3'].entries()) {
      const [TOKEN_1 = '', TOKEN_2 = ''] = tokens().slice(2 * at)
      run(machine, other, { NUMBER: String(at + 2), TOKEN_1, TOKEN_2 })
    }
    await vi.waitFor(async () => {
      const names = (await status()).nodes.flatMap(({ name, role }) =>
        role === 'broker' ? name : [],
      )
      expect(names.toSorted()).toEqual(['broker-1', 'broker-2', 'broker-3'])
    }, SOON)
  }, 2 * START_MS)

  afterAll(async () => {
    for (const { pid = 0 } of shells) {
      try {
        process.kill(-pid, 'SIGKILL')
      } catch {
        // It has ended.
      }
    }
    await Promise.all(
      shells.map((shell) => shell.exitCode ?? new Promise((done) => shell.once('close', done))),
    )
    net?.remove()
    rmSync(directory, { recursive: true, force: true })
  })

  test('are one cluster, in which messages go from one to another', async () => {
    await expect.poll(async () => (await status()).health, SOON).toBe('healthy')
    const { stdout } = await robust('placement', 'status', '-o', 'json')
    expect(JSON.parse(stdout)).toMatchObject({ health: 'healthy', members: { length: 3 } })
    expect((await robust('config', 'set', 'security.anonymous', 'always')).code).toBe(0)
    const [subscriber, publisher] = await Promise.all(
      ['m2', 'm3'].map((machine) => connect(1883, { host: net.address(machine) })),
    )
    await subscriber?.mqtt.subscribeAsync('a/#', { qos: 1 })
    await publisher?.mqtt.publishAsync('a/b', 'hello', { qos: 1 })
    await expect.poll(() => subscriber?.texts()).toEqual(['hello'])
    await Promise.all([subscriber?.end(), publisher?.end()])
  })

  test('have brokers that keep all addresses of the Placement Center for their next start', async () => {
    const kept = () => readFileSync(join(directory, 'm1/broker/tls/issuers'), 'utf8').match(/\S+/g)
    await expect.poll(kept, SOON).toHaveLength(3)
  })

  test('tell who joined by which token, and take none twice', async () => {
    const { stdout } = await robust('cluster', 'events', '--detail', '--limit', '0', '-o', 'json')
    const enrolled = JSON.parse(stdout).filter(
      ({ kind }: { kind: string }) => kind === 'NodeEnrolled',
    )
    expect(enrolled.map(({ subject }: { subject: string }) => subject).toSorted()).toEqual(
      expect.arrayContaining(['broker-1', 'broker-2', 'broker-3', 'placement-2', 'placement-3']),
    )
    const token = (await robust('cluster', 'token', 'create', '--role', 'operator')).stdout.trim()
    const add = (as: string) =>
      runRobust(`${home}-${as}`, ['context', 'add', 'prod', '--join', token])
    expect(await add('ann')).toMatchObject({ code: 0 })
    expect((await runRobust(`${home}-ann`, ['topic', 'list'])).code).toBe(0)
    const stats = ['storage', 'stats', `robust://${net.address('m1')}:1778`]
    expect(await runRobust(`${home}-ann`, stats)).toMatchObject({ code: 0 })
    expect((await runRobust(`${home}-ann`, ['cluster', 'list', '-o', 'json'])).stdout).toBe('[]\n')
    expect((await runRobust(`${home}-ann`, ['cluster', 'heal'])).stderr).toContain('other machines')
    expect((await add('eve')).stderr).toContain('error[BAD_CERTIFICATE]')
  })

  test('let nobody in without a certificate, and keep administration to themselves', async () => {
    const address = `${net.address('m1')}:1228`
    const stranger = await runRobust(`${home}-stranger`, ['topic', 'list', '--placement', address])
    expect(stranger.code).not.toBe(0)
    const isOpen = (port: number): Promise<boolean> =>
      new Promise((done) => {
        const socket = connectSocket(port, net.address('m1'))
        socket.once('connect', () => done(true)).once('error', () => done(false))
        socket.once('connect', () => socket.destroy())
      })
    expect([await isOpen(1883), await isOpen(8080), await isOpen(15672)]).toEqual([
      true,
      false,
      false,
    ])
  })
})
