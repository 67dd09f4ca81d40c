/**
 * The command tree: names, flags and help. Each command's own module is loaded when it is called, so that
 * `--version` and `--help` cost nothing. Answers the exit code; only main.ts knows the process.
 */

import { Argument, Command, CommanderError, Option } from 'commander'
import { addAmqpCommands } from './amqp-commands.ts'
import { addBackupCommands } from './backup-commands.ts'
import { addBridgeCommands } from './bridge-commands.ts'
import { addChaosCommands } from './chaos-commands.ts'
import { addClientCommands } from './client-commands.ts'
import { createStateStore, type Role } from './cluster/state.ts'
import { type Act, addClusterCommands } from './cluster-commands.ts'
import { commandFirst, wantsJson } from './common-options.ts'
import { completionsOf, SCRIPTS, SHELLS, type Shell } from './completion.ts'
import { addConfigCommands } from './config-commands.ts'
import type { Context } from './context.ts'
import { addContextCommands, addTokenCommands } from './context-commands.ts'
import {
  asCliError,
  type CliError,
  formatError,
  formatErrorJson,
  interrupted,
  usageError,
} from './errors.ts'
import { addExamples, startExamples } from './examples.ts'
import { exitCodes } from './exit-codes.ts'
import { inTodaysWords } from './former-spellings.ts'
import { addGroupCommands } from './group-commands.ts'
import { takeTrouble } from './heard-trouble.ts'
import { addMessageCommands } from './message-commands.ts'
import { createOutput, type Format, harmless } from './output.ts'
import { addPlacementCommands } from './placement-commands.ts'
import { addQueueCommands } from './queue-commands.ts'
import { addRuleCommands } from './rule-commands.ts'
import { addSecurityCommands } from './security-commands.ts'
import { addStorageCommands } from './storage-commands.ts'
import { addTenantCommands } from './tenant-commands.ts'
import { addTopicCommands } from './topic-commands.ts'

export interface Environment {
  /** Folder of the state files. */
  readonly home: string
  readonly stdout: (text: string) => void
  readonly stderr: (text: string) => void
  readonly isTerminal: { readonly stdout: boolean; readonly stderr: boolean }
  /** The width of the terminal at stdout. */
  readonly columns?: number
  /** Its height, which may change while a command runs. */
  readonly rows?: () => number | undefined
  readonly noColour: boolean
  /** Whether no person is there. */
  readonly ci: boolean
  /** Runs this program from any folder: `robust`, or its path. */
  readonly command: string
  /** Aborted with the signal's name. */
  readonly signal: AbortSignal
  /** Ends the process at once: something in it can no longer be trusted. */
  readonly exit: (code: number) => void
}

export const VERSION = '0.1.0'

/**
 * Runs one command. Undefined: a server runs in this process from now on, and sets the exit code itself.
 * Never throws.
 */
export async function run(
  given: readonly string[],
  environment: Environment,
): Promise<number | undefined> {
  const args = commandFirst(given)
  try {
    const role = roleOf(args)
    const isServer = args[0] === 'server' && args[1] === 'start'
    if (role === undefined && !isServer) return await runCommand(inTodaysWords(args), environment)
    const flags = (await flagsOfStart(args)).map((flag) => (flag === '-h' ? '--help' : flag))
    const exit = await (role ? runRole(role, flags, environment) : runServer(flags, environment))
    if (flags.includes('--help')) environment.stdout(startExamples(args[0] ?? ''))
    return exit
  } catch (error) {
    return showError(args, environment, error)
  }
}

const ROLES: readonly Role[] = ['placement', 'broker', 'storage', 'network']

/** Role programs read their own arguments: this program does not know them. */
function roleOf([noun, verb]: readonly string[]): Role | undefined {
  if (verb !== 'start') return undefined
  return ROLES.find((role) => role === noun)
}

async function flagsOfStart([role = '', , ...flags]: readonly string[]): Promise<
  readonly string[]
> {
  if (!flags.some((flag) => /^--config(=|$)/.test(flag))) return flags
  return (await import('./commands/config-file.ts')).withConfigFile(role, flags)
}

async function runRole(
  role: Role,
  args: readonly string[],
  { home, stderr }: Environment,
): Promise<undefined> {
  const { startRole } = await import('./commands/roles.ts')
  await startRole(role, args, { store: createStateStore(home), stderr })
}

async function runServer(args: readonly string[], environment: Environment): Promise<number> {
  const { stdout, stderr, command, signal, exit } = environment
  const { startServer } = await import('./commands/server-start.ts')
  const stopRequested = new Promise<unknown>((resolve) => {
    signal.addEventListener('abort', resolve)
  })
  const store = createStateStore(environment.home)
  return startServer(args, { store, stdout, stderr, command, stopRequested, exit })
}

async function runCommand(args: readonly string[], environment: Environment): Promise<number> {
  let exit: number = exitCodes.ok
  const program = createProgram(environment, (code) => {
    exit = code
  })
  if (args.length === 0) {
    environment.stdout(program.helpInformation())
    return exitCodes.ok
  }
  await program.parseAsync(args, { from: 'user' })
  return exit
}

function showError(args: readonly string[], environment: Environment, error: unknown): number {
  const failure = asShown(error, environment)
  if (failure === undefined) return exitCodes.ok
  const { command, stderr } = environment
  const text = harmless(wantsJson(args) ? formatErrorJson(failure) : formatError(failure))
  stderr(text.replace(/^try: .*/m, (hint) => hint.replaceAll(' robust ', () => ` ${command} `)))
  return failure.failure.exit
}

/** Undefined: help or the version was shown, and all is well. */
function asShown(error: unknown, { signal }: Environment): CliError | undefined {
  if (error instanceof CommanderError) {
    if (error.exitCode === 0) return undefined
    if (error.code === 'commander.help') return usageError('a command is missing')
    const message = error.message
      .replace(/^error: /, '')
      .replace(/\n\(Did you mean/, ' (did you mean')
    return usageError(message, 'robust --help')
  }
  if (signal.aborted && asCliError(error).id === 'INTERNAL') return interrupted(signal.reason)
  return asCliError(error)
}

function createProgram(environment: Environment, setExit: (code: number) => void): Command {
  const program = new Command('robust')
  program
    .description('A message broker cluster: stateless brokers, a Raft Placement Center, storage.')
    .version(VERSION, '-V, --version')
    .option('-q, --quiet', 'no progress on stderr')
    // Whoever calls rabbitmqctl gives it options of its own.
    .enablePositionalOptions()
    .exitOverride()
    .configureHelp({ minWidthToWrap: 20 })
    .configureOutput({
      writeOut: environment.stdout,
      writeErr: environment.stderr,
      // showError shows them, in our own form.
      outputError: () => undefined,
    })
  let quiet = false
  program.hook('preAction', (_, command) => {
    quiet = command.optsWithGlobals<{ quiet?: boolean }>().quiet === true
  })
  const act: Act = async (flags, command) => {
    const end = new AbortController()
    const context = {
      ...createContext(environment, flags.output ?? 'table', quiet),
      ended: end.signal,
    }
    try {
      setExit(await command(context))
      const trouble = takeTrouble()
      // These kill and start storage themselves, or show its state.
      const isKnowing = ['cluster', 'chaos'].includes(program.args[0] ?? '')
      if (trouble !== undefined && !isKnowing) context.output.warn(trouble)
    } finally {
      end.abort()
      context.output.status('')
    }
  }
  const wiring = {
    act,
    isTerminal: environment.isTerminal.stdout,
    rows: () => environment.rows?.(),
  }
  program.commandsGroup('A cluster on this machine:')
  addTokenCommands(addClusterCommands(program, wiring), wiring)
  addChaosCommands(program, wiring)
  program.commandsGroup('Messages:')
  addMessageCommands(program, wiring)
  addTopicCommands(program, wiring)
  addGroupCommands(program, wiring)
  addQueueCommands(program, wiring)
  program.commandsGroup('AMQP:')
  addAmqpCommands(program, wiring)
  program.commandsGroup('Clients, and what they may do:')
  addClientCommands(program, wiring)
  addSecurityCommands(program, wiring)
  addTenantCommands(program, wiring)
  addRuleCommands(program, wiring)
  program.commandsGroup('Any cluster:')
  addContextCommands(program, wiring)
  addConfigCommands(program, wiring)
  addBackupCommands(program, wiring)
  addBridgeCommands(program, wiring)
  addPlacementCommands(program, wiring)
  program.commandsGroup('Its processes:')
  addRoleHelp(program)
  addStorageCommands(program, act)
  program.commandsGroup('This program:')
  addCompletion(program, environment.stdout)
  addExamples(program)
  addQuiet(program)
  return program
}

/** The first page of the help tells of it, for all. */
function addQuiet({ commands }: Command): void {
  for (const command of commands.filter((each) => each.name() !== 'rabbitmqctl')) {
    addQuiet(command.addOption(new Option('-q, --quiet').hideHelp()))
  }
}

function addCompletion(program: Command, print: Environment['stdout']): void {
  program
    .command('completion')
    .description('by the tab key: eval "$(robust completion bash)"')
    .addArgument(new Argument('<shell>').choices(SHELLS))
    .action((shell: Shell) => print(`${SCRIPTS[shell]}\n`))
  program
    .command('complete', { hidden: true })
    .argument('[words...]')
    .action((words: string[]) => {
      for (const line of completionsOf(program, words)) print(`${line}\n`)
    })
}

function createContext(
  environment: Environment,
  format: Format,
  quiet: boolean,
): Omit<Context, 'ended'> {
  const { home, stdout, stderr, isTerminal, noColour, ci, command, signal } = environment
  const progress = isTerminal.stderr && !quiet && !ci && !noColour && format !== 'json'
  const colours = isTerminal.stdout && !noColour
  const terminal = { isTerminal: isTerminal.stdout, columns: environment.columns }
  const output = createOutput({ stdout, stderr, colours, progress, ...terminal })
  return { store: createStateStore(home), output, format, signal, command }
}

/** Shown in the help only: these programs read their own arguments before this one looks at them. */
function addRoleHelp(program: Command): void {
  const roles = [
    ['server', 'one process with all roles'],
    ['broker', 'one broker; joins a cluster by hand'],
    ['placement', 'one Placement Center node'],
    ['storage', 'one storage node, for all brokers of a cluster'],
    ['network', 'the links of a cluster on this machine, to be disturbed'],
  ] as const
  for (const [name, description] of roles) {
    const known = program.commands.find((command) => command.name() === name)
    const role = known ?? program.command(name).description(description)
    role.command('start').description(`${description}; robust ${name} start --help tells its flags`)
  }
}
