/** The background process that starts dead nodes again (commands/cluster-supervise.ts), and the file that tells of it. */
import { spawn } from 'node:child_process'
import { appendFileSync, closeSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { PROGRAM } from '../installation.ts'
import { makeFolder } from './folders.ts'
import { identify, processState, sendSignal } from './process-table.ts'
import type { ClusterState } from './state.ts'

export interface SupervisorEvent {
  readonly timeMs: number
  /** The node. */
  readonly subject: string
  readonly reason: string
}

const GRACE_MS = 5_000
const POLL_MS = 20

export function isSupervised({ supervisor }: ClusterState): boolean {
  return processState(supervisor) !== 'stopped'
}

/** The same cluster with a supervisor that runs. The caller writes it down, which is what keeps the process alive. */
export function withSupervisor(state: ClusterState, home: string): ClusterState {
  if (isSupervised(state)) return state
  makeFolder(state.logDir, 'log folder')
  const log = openSync(eventsFile(state), 'a')
  try {
    const child = spawn(process.execPath, [PROGRAM, 'cluster', 'supervise', '--name', state.name], {
      // biome-ignore lint/style/noProcessEnv: it is passed on unread, and a machine may lack the program env.
      env: { ...process.env, ROBUST_HOME: home },
      detached: true,
      stdio: ['ignore', log, log],
      cwd: state.logDir,
    })
    child.unref()
    const supervisor = child.pid === undefined ? undefined : identify(child.pid)
    return supervisor === undefined ? state : { ...state, supervisor }
  } finally {
    closeSync(log)
  }
}

/** Resolves when nothing is started again any more. */
export async function stopSupervisor({ supervisor }: ClusterState): Promise<void> {
  if (supervisor === undefined || !sendSignal(supervisor, 'SIGTERM')) return
  sendSignal(supervisor, 'SIGCONT')
  const end = performance.now() + GRACE_MS
  while (processState(supervisor) !== 'stopped') {
    if (performance.now() > end) sendSignal(supervisor, 'SIGKILL')
    await sleep(POLL_MS)
  }
}

export function noteEvent(state: ClusterState, event: Omit<SupervisorEvent, 'timeMs'>): void {
  const line = JSON.stringify({ timeMs: Date.now(), ...event })
  appendFileSync(eventsFile(state), `${line}\n`)
}

export function supervisorEvents(state: ClusterState): readonly SupervisorEvent[] {
  try {
    return readFileSync(eventsFile(state), 'utf8').split('\n').flatMap(parseEvent)
  } catch {
    return []
  }
}

/** Lines that are no events are what the process itself had to say. */
function parseEvent(line: string): readonly SupervisorEvent[] {
  return line.startsWith('{"timeMs":') && line.endsWith('}') ? [JSON.parse(line)] : []
}

function eventsFile({ logDir }: ClusterState): string {
  return join(logDir, 'supervisor.log')
}
