// Part of `npm run test:chaos`: the suite is worth what it finds. Faults are planted in copies of the product, each of a
// kind that has been in brokers that people use; every one must be found, and the product itself be clean.
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import type { Report } from '@robust/chaos'
import { expect, onTestFinished, test } from 'vitest'
import { type Mutation, plant } from '../support/mutants.ts'
import { reserve } from '../support/ports.ts'

const PRODUCT = resolve(import.meta.dirname, '../../cli/bin/robust.js')
const SCENARIOS = resolve(import.meta.dirname, '../../chaos/scenarios')

/** Storage stands still while clients are served, if they are; then the brokers are gone. */
const BROKERS_WITHOUT_STORAGE = `
name: brokers are killed while storage is paused
workloads: [mqtt-qos1, kafka]
duration: 20s
calm: 500ms
faults: [{ in-turn: [{ pause: storage-1, for: 1s }, { kill: brokers }] }]
`
/**
 * This scenario of the suite delays writes: they arrive at storage when others have the sender's shards, and brokers
 * begin anew.
 */
const LATE_WRITES = readFileSync(join(SCENARIOS, 'late-writes.yaml'), 'utf8')
const KILLED = `
name: brokers are killed
workloads: [mqtt-qos1, mqtt-qos2]
duration: 20s
calm: 500ms
faults: [{ kill: broker, for: 1s }]
`

/** A cluster that cannot be read any more is waited for in several places. */
const RUN_MS = 400_000
const TEST_MS = RUN_MS + 100_000

const SHARD_WRITER = 'broker/dist/core/shard-writer.js'
const SESSIONS = 'broker/dist/core/sessions/session-shard.js'

const FENCING = 'storage-adapters/dist/fencing.js'
/**
 * Whoever sends a commit has it written where it says. Any of these comparisons alone keeps a former owner's commits out,
 * or nearly all of them: their numbers and offsets are taken by then.
 */
const WITHOUT_FENCE: Mutation = [
  [FENCING, 'if (caller.epoch < head.epoch)', 'if (false)'],
  [
    FENCING,
    'if (request.commitNumber === head.commitNumber + 1)',
    'if (request.commitNumber !== head.commitNumber || request.epoch !== head.commitEpoch)',
  ],
  ['storage-adapters/dist/leveldb/shard-writer.js', 'if (log.endOffset !== offset)', 'if (false)'],
  ['storage-adapters/dist/log-ends.js', 'if (expectedOffset !== end)', 'if (false)'],
]

const PLANTED: readonly (readonly [string, Mutation, string])[] = [
  [
    'acknowledges before the commit',
    [[SHARD_WRITER, 'last.done.push(done);', "done('committed');"]],
    BROKERS_WITHOUT_STORAGE,
  ],
  [
    'drops the inbox when it takes a shard over',
    [[SESSIONS, '            if (hasInbox) {', '            if (hasInbox && false) {']],
    KILLED,
  ],
  ['takes the commits of former owners', WITHOUT_FENCE, LATE_WRITES],
]

test.each(PLANTED)(
  'a product that %s is found',
  async (_what, mutation, scenario) => {
    const mutant = plant(mutation)
    try {
      const { verdicts } = await runOn(mutant.program, scenario)
      const kinds = Object.values(verdicts).flatMap(({ findings }) =>
        findings.map(({ kind }) => kind),
      )
      process.stdout.write(`[mutants] ${[...new Set(kinds)].join(', ')}: ${kinds.length}\n`)
      expect(kinds.length).toBeGreaterThan(0)
    } finally {
      mutant.remove()
    }
  },
  TEST_MS,
)

test.each([BROKERS_WITHOUT_STORAGE, LATE_WRITES, KILLED])(
  'the product keeps its promises: %s',
  async (scenario) => {
    const { verdicts, events } = await runOn(PRODUCT, scenario)
    expect(events.map(({ text }) => text)).toContain('the cluster is whole again')
    expect(Object.values(verdicts).flatMap(({ findings }) => findings)).toEqual([])
  },
  TEST_MS,
)

async function runOn(program: string, scenario: string): Promise<Report> {
  const home = mkdtempSync(join(tmpdir(), 'robust-mutants-'))
  const robust = (...args: string[]): Promise<{ code: number; stdout: string }> =>
    new Promise((done) => {
      const env = { ...process.env, ROBUST_HOME: home, NO_COLOR: '1' }
      const options = { env, timeout: RUN_MS, killSignal: 'SIGKILL', maxBuffer: 2 ** 26 } as const
      execFile(process.execPath, [program, ...args], options, (error, stdout, stderr) => {
        done({ code: Number(error?.code ?? 0), stdout: `${stdout}${stderr}` })
      })
    })
  const file = join(home, 'scenario.yaml')
  const report = join(home, 'report.json')
  writeFileSync(file, scenario)
  try {
    const up = async (): Promise<number> => {
      const { offset, release } = reserve()
      onTestFinished(release)
      const where = ['--port-offset', String(offset), '--timeout', '120']
      const { code } = await robust('cluster', 'up', '--nodes', '3', '--breakable', ...where)
      return code
    }
    // Another block of ports is taken when one is busy.
    await expect.poll(up, { timeout: 240_000 }).toBe(0)
    const ran = await robust(
      'chaos',
      'run',
      file,
      '--seed',
      '1',
      '--clients',
      '24',
      '--report',
      report,
    )
    expect(ran.stdout).toContain('findings')
    return JSON.parse(readFileSync(report, 'utf8')) as Report
  } finally {
    await robust('cluster', 'down', '--purge')
    rmSync(home, { recursive: true, force: true })
  }
}
