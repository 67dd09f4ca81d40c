/**
 * One of those that are measured, in a process of its own, as a broker has one storage: what JavaScript has learnt of
 * another adapter would slow this one down. It is told its job, then its turns, over IPC.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { openStorage } from '@robust/storage-adapters'
import { appender, type Contestant, readBack, type Turn, WARM_UP_SECONDS } from './load.ts'
import { bareLevelDb, bareRedis } from './peers.ts'

const GARBAGE_COLLECTION = new URL('../../../cli/bin/before-serving.js', import.meta.url).href

/** `records` in a batch. */
export type Job =
  | { readonly kind: 'adapter'; readonly url: string; readonly records: number }
  | { readonly kind: 'bare-leveldb'; readonly path: string; readonly records: number }
  | { readonly kind: 'bare-redis'; readonly port: number; readonly records: number }

type Order = { readonly job: Job } | { readonly seconds: number } | 'read back'

export class Process implements Contestant {
  readonly #child: ChildProcess

  private constructor() {
    // Garbage is collected as in a broker.
    const execArgv = [...process.execArgv, '--import', GARBAGE_COLLECTION]
    this.#child = fork(fileURLToPath(import.meta.url), { execArgv })
  }

  /** Resolves when it is at its speed. */
  static async start(job: Job): Promise<Process> {
    const started = new Process()
    await started.#ask({ job })
    return started
  }

  run(seconds: number): Promise<Turn> {
    return this.#ask({ seconds }) as Promise<Turn>
  }

  /** Reads back everything that was appended, MiB/s. Only adapters can. */
  readBack(): Promise<number> {
    return this.#ask('read back') as Promise<number>
  }

  end(): void {
    this.#child.kill()
  }

  /** Rejects when it ends without an answer. */
  #ask(order: Order): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const onExit = (code: number | null) =>
        reject(new Error(`The measurement ended with ${code}`))
      this.#child.once('exit', onExit)
      this.#child.once('message', (answer) => {
        this.#child.off('exit', onExit)
        resolve(answer)
      })
      this.#child.send(order)
    })
  }
}

/** Makes the contestant that a job needs. */
async function prepare(job: Job): Promise<Contestant & { readBack?: () => Promise<number> }> {
  if (job.kind === 'bare-leveldb') return bareLevelDb(job.path, job.records)
  if (job.kind === 'bare-redis') return bareRedis(job.port, job.records)
  const logger = { info: () => undefined, warn: () => undefined, error: () => undefined }
  const adapter = await openStorage(job.url, { logger, connectMs: 20_000 })
  const { run } = await appender(adapter, { records: job.records, epoch: 1 })
  return { run, readBack: () => readBack(adapter, job.records) }
}

if (process.send !== undefined) {
  let contestant: Awaited<ReturnType<typeof prepare>> | undefined
  const follow = async (order: Order): Promise<unknown> => {
    if (order === 'read back') return contestant?.readBack?.()
    if ('seconds' in order) return contestant?.run(order.seconds)
    contestant = await prepare(order.job)
    return contestant.run(WARM_UP_SECONDS)
  }
  process.on('message', (order) => {
    void follow(order as Order).then((answer) => process.send?.(answer))
  })
}
