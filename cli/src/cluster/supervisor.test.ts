import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { ClusterState } from './state.ts'
import { withSupervisor } from './supervisor.ts'

// The process is started in its log folder, and finds this file there.
vi.mock('../installation.ts', () => ({ PROGRAM: 'program.cjs' }))

test('the supervisor starts, and knows its home, on a machine that has nothing but Node.js', async () => {
  const logDir = mkdtempSync(join(tmpdir(), 'robust-supervisor-'))
  onTestFinished(() => {
    vi.unstubAllEnvs()
    rmSync(logDir, { recursive: true })
  })
  writeFileSync(join(logDir, 'program.cjs'), 'console.log(process.env.ROBUST_HOME)')
  vi.stubEnv('PATH', logDir)
  withSupervisor({ name: 'local', logDir } as ClusterState, '/its/home')
  const logged = () => readFileSync(join(logDir, 'supervisor.log'), 'utf8')
  await expect.poll(logged, { timeout: 20_000 }).toBe('/its/home\n')
})
