/** The `robust` process: environment and signals in, exit code out. */

import { homedir } from 'node:os'
import { join } from 'node:path'
import { commandFirst } from './common-options.ts'
import { exitCodes } from './exit-codes.ts'
import { commandOf } from './installation.ts'
import type { Environment } from './program.ts'
import { withoutSecrets } from './secret-input.ts'

// Before anything else is done: what this program and those that it starts write is for their user alone.
process.umask(0o077)
const { env, stdout, stderr } = process
const [args, aborted] = [commandFirst(process.argv.slice(2)), new AbortController()]

const shown = withoutSecrets(args)
if (shown !== undefined) {
  // In the list of processes, too.
  process.title = ['robust', ...shown].join(' ')
  const warning =
    'every user of this machine can see the arguments of a program that begins; better is a file: --password-file, --secret-file, or redis://...?password-file='
  if (stderr.isTTY === true) stderr.write(`warning: ${warning}\n`)
}

// A role's own program has its own signals; a second signal ends a command that does not come to its end.
const isRole = args[1] === 'start' && args[0] !== 'server'
const [name = '', verb] = args.filter((word) => !word.startsWith('-'))
// These wait for their input or for storage, and have nothing to undo: the first signal ends them.
const isSender = name === 'pub' || (name === 'queue' && verb === 'send')
if (!isRole && !isSender) {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      if (aborted.signal.aborted) process.exit(signal === 'SIGINT' ? 130 : 143)
      aborted.abort(signal)
    })
  }
}
// `robust cluster events | head` is no failure.
stdout.on('error', (error: NodeJS.ErrnoException) => {
  process.exit(error.code === 'EPIPE' ? 0 : 70)
})

// Which Node a client library will want next year is no news for whoever runs robust chaos.
env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true'

const environment: Environment = {
  home: env['ROBUST_HOME'] || join(homedir(), '.robust'),
  stdout: (text) => stdout.write(text),
  stderr: (text) => stderr.write(text),
  isTerminal: { stdout: stdout.isTTY === true, stderr: stderr.isTTY === true },
  columns: stdout.columns,
  rows: () => stdout.rows,
  noColour: (env['NO_COLOR'] ?? '') !== '' || env['TERM'] === 'dumb',
  ci: (env['CI'] ?? '') !== '',
  command: commandOf(env['PATH'] ?? '', homedir()),
  signal: aborted.signal,
  exit: (exitCode) => process.exit(exitCode),
}

/** A command that waits for something that can no longer happen has not succeeded. */
function endUnfinished(): void {
  process.exitCode = exitCodes.internal
}

/** A closed connection to a frozen node would keep the process until that node goes on. */
const LINGER_MS = 50

async function main(): Promise<void> {
  process.on('beforeExit', endUnfinished)
  // The program gets a file of its own in the bundle, because the entry has no code cache (bin/code-cache.js).
  const { run } = await import('./program.ts')
  const code = await run(args, environment)
  process.off('beforeExit', endUnfinished)
  if (code === undefined) return
  process.exitCode = code
  const exit = () => stdout.write('', () => stderr.write('', () => process.exit(code)))
  // Clients that wait for an answer that will not come must not hold the command.
  if (['chaos', 'pub', 'sub', 'bench'].includes(name)) exit()
  else setTimeout(exit, LINGER_MS).unref()
}

void main()
