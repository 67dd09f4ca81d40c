/** Commands that run until they are interrupted wait for a cluster that is away, and say why. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Context } from './context.ts'
import { CliError, type ErrorId } from './errors.ts'

const PASSING: readonly ErrorId[] = ['STORAGE_AWAY', 'NO_ANSWER', 'NO_LEADER', 'UNREACHABLE']
const AGAIN_MS = 500

/** Undefined: the command was interrupted. Throws what waiting does not mend. */
export async function patiently<T>(
  { output, signal }: Pick<Context, 'output' | 'signal'>,
  attempt: () => Promise<T>,
): Promise<T | undefined> {
  let told: ErrorId | undefined
  while (!signal.aborted) {
    try {
      return await attempt()
    } catch (error) {
      if (!(error instanceof CliError && PASSING.includes(error.id))) throw error
      const { message, cause } = error.failure
      if (error.id !== told) output.warn(`${message}${cause ? ` (${cause})` : ''}; trying again`)
      told = error.id
    }
    await sleep(AGAIN_MS, undefined, { signal }).catch(() => undefined)
  }
  return undefined
}

/** A broker goes on with a message after the command has given up, so whoever sends it again may have it twice. */
export function failSend(error: unknown): never {
  if (!(error instanceof CliError) || !PASSING.includes(error.id)) throw error
  const message = `${error.message}; what was sent may still be stored`
  throw new CliError(error.id, { ...error.failure, message })
}
