/**
 * `rabbitmqctl`: the verbs that probes, test suites and set-up scripts of RabbitMQ call, with its output and exit codes. What
 * they do is asked of the HTTP API; a verb that is not here is refused. The file is long because it is one idea: a table of verbs.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { askAmqp, type Shown } from '../amqp-client.ts'
import { addressesOf } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { CliError } from '../errors.ts'

/** The codes of sysexits.h, as RabbitMQ has them. */
const EXIT = { ok: 0, usage: 64, data: 65, unavailable: 69, software: 70 } as const

interface Given {
  readonly verb: string
  readonly words: readonly string[]
  readonly vhost: string
  readonly isQuiet: boolean
  readonly hasHeaders: boolean
  readonly isJson: boolean
  /** Options without a value, known or not. */
  readonly flags: ReadonlySet<string>
  /** Further options with a value, by name. */
  readonly more: Readonly<Record<string, string>>
}

type Ask = (
  method: 'GET' | 'PUT' | 'POST' | 'DELETE',
  path: readonly string[],
  /** The body, or the query of a DELETE. */
  fields?: Shown,
) => Promise<unknown>

interface Verb {
  /** Names of the arguments that it needs. */
  readonly needs: readonly string[]
  /** How many more it takes. */
  readonly optional?: number
  /** Its own options without a value. */
  readonly flags?: readonly string[]
  readonly title: (given: Given) => string
  /** Resolves with lines to be printed. */
  readonly run: (ask: Ask, given: Given) => Promise<readonly string[] | undefined>
}

const FLAGS = [
  '-q',
  '--quiet',
  '-s',
  '--silent',
  '--table-headers',
  '--no-table-headers',
  '--longnames',
  '-l',
]
/** Options that have a value. */
const VALUED: Readonly<Record<string, string>> = {
  '-n': 'node',
  '--node': 'node',
  '-t': 'timeout',
  '--timeout': 'timeout',
  '-p': 'vhost',
  '--vhost': 'vhost',
  '-P': 'pid',
  '--pid': 'pid',
  '--erlang-cookie': 'cookie',
  '--unit': 'unit',
  '--format': 'format',
  '--formatter': 'formatter',
  '--priority': 'priority',
  '--apply-to': 'apply-to',
  '--default-queue-type': 'default-queue-type',
  '--description': 'description',
  '--tags': 'tags',
}

function givenIn(args: readonly string[]): Given {
  const words: string[] = []
  const flags = new Set<string>()
  const more: Record<string, string> = {}
  const end = args.includes('--') ? args.indexOf('--') : args.length
  for (let at = 0; at < end; at++) {
    const arg = args[at] as string
    const [name = '', value] = arg.startsWith('--') ? arg.split(/=(.*)/s) : [arg]
    const option = Object.hasOwn(VALUED, name) ? VALUED[name] : undefined
    if (option !== undefined) more[option] = value ?? args[++at] ?? ''
    else if (/^-\D/.test(arg)) flags.add(arg)
    else words.push(arg)
  }
  const [verb = 'help', ...rest] = [...words, ...args.slice(end + 1)]
  const isSilent = flags.has('-s') || flags.has('--silent')
  return {
    verb,
    words: rest,
    vhost: more['vhost'] ?? '/',
    isQuiet: isSilent || flags.has('-q') || flags.has('--quiet'),
    hasHeaders: !isSilent && !flags.has('--no-table-headers'),
    isJson: more['formatter'] === 'json',
    flags,
    more,
  }
}

interface Listing {
  readonly title: (given: Given) => string
  readonly path: (given: Given) => readonly string[]
  /** Columns that are shown when none is asked for. */
  readonly columns: readonly string[]
  /** Names of fields of the API, where they differ. */
  readonly fields?: Readonly<Record<string, string>>
  /** The first words are arguments, and no columns. */
  readonly needs?: readonly string[]
  /** The API answers for every virtual host. */
  readonly isFiltered?: boolean
}

const within = (noun: string) => (given: Given) => [noun, given.vhost]

const LISTINGS: Readonly<Record<string, Listing>> = {
  list_queues: {
    title: ({ vhost }) => `Timeout: 60.0 seconds ...\nListing queues for vhost ${vhost} ...`,
    path: within('queues'),
    columns: ['name', 'messages'],
  },
  list_exchanges: {
    title: ({ vhost }) => `Listing exchanges for vhost ${vhost} ...`,
    path: within('exchanges'),
    columns: ['name', 'type'],
  },
  list_bindings: {
    title: ({ vhost }) => `Listing bindings for vhost ${vhost}...`,
    path: within('bindings'),
    columns: [
      ...['source_name', 'source_kind', 'destination_name', 'destination_kind'],
      ...['routing_key', 'arguments'],
    ],
    fields: {
      source_name: 'source',
      destination_name: 'destination',
      destination_kind: 'destination_type',
    },
  },
  list_vhosts: { title: () => 'Listing vhosts ...', path: () => ['vhosts'], columns: ['name'] },
  list_users: {
    title: () => 'Listing users ...',
    path: () => ['users'],
    columns: ['user', 'tags'],
    fields: { user: 'name' },
  },
  list_permissions: {
    title: ({ vhost }) => `Listing permissions for vhost "${vhost}" ...`,
    path: ({ vhost }) => ['vhosts', vhost, 'permissions'],
    columns: ['user', 'configure', 'write', 'read'],
  },
  list_user_permissions: {
    title: ({ words }) => `Listing permissions for user "${words[0]}" ...`,
    path: ({ words }) => ['users', words[0] ?? '', 'permissions'],
    columns: ['vhost', 'configure', 'write', 'read'],
    needs: ['username'],
  },
  list_topic_permissions: {
    title: ({ vhost }) => `Listing topic permissions for vhost "${vhost}" ...`,
    path: ({ vhost }) => ['vhosts', vhost, 'topic-permissions'],
    columns: ['user', 'exchange', 'write', 'read'],
  },
  list_policies: {
    title: ({ vhost }) => `Listing policies for vhost "${vhost}" ...`,
    path: within('policies'),
    columns: ['vhost', 'name', 'pattern', 'apply-to', 'definition', 'priority'],
  },
  list_operator_policies: {
    title: ({ vhost }) => `Listing operator policy overrides for vhost "${vhost}" ...`,
    path: within('operator-policies'),
    columns: ['vhost', 'name', 'pattern', 'apply-to', 'definition', 'priority'],
  },
  list_parameters: {
    title: ({ vhost }) => `Listing runtime parameters for vhost "${vhost}" ...`,
    path: () => ['parameters'],
    isFiltered: true,
    columns: ['component', 'name', 'value'],
  },
  list_vhost_limits: {
    title: ({ vhost }) => `Listing limits for vhost "${vhost}" ...`,
    path: within('vhost-limits'),
    columns: ['vhost', 'limits'],
    fields: { limits: 'value' },
  },
  list_connections: {
    title: () => 'Listing connections ...',
    path: () => ['connections'],
    columns: ['user', 'peer_host', 'peer_port', 'state'],
  },
  list_channels: {
    title: () => 'Listing channels ...',
    path: () => ['channels'],
    columns: ['name', 'user', 'consumer_count', 'messages_unacknowledged'],
  },
  list_consumers: {
    title: ({ vhost }) => `Listing consumers in vhost ${vhost} ...`,
    path: within('consumers'),
    columns: [
      'queue_name',
      'consumer_tag',
      'ack_required',
      'prefetch_count',
      'active',
      'arguments',
    ],
    fields: { queue_name: 'queue' },
  },
}

function listingOf({ title, path, columns, fields = {}, needs = [], isFiltered }: Listing): Verb {
  return {
    needs,
    optional: Number.POSITIVE_INFINITY,
    flags: ['--online'],
    title,
    run: async (ask, given) => {
      const asked = given.words.slice(needs.length).flatMap((word) => word.match(/[^,]+/g) ?? [])
      const names = asked.length > 0 ? asked : columns
      const all = (await ask('GET', path(given))) as readonly Shown[]
      const items = isFiltered ? all.filter((item) => item['vhost'] === given.vhost) : all
      const cellOf = (item: Shown, name: string): unknown =>
        name === 'source_kind' ? 'exchange' : nested(item, fields[name] ?? name)
      const rows = items.map((item) => names.map((name) => cellOf(item, name)))
      if (given.isJson) {
        const objects = rows.map((row) => JSON.stringify(objectOf(names, row)))
        return ['[', ...objects.map((one, at) => (at === 0 ? one : `,${one}`)), ']']
      }
      if (rows.length === 0) return []
      const lines = rows.map((row) => row.map(textOf).join('\t'))
      return given.hasHeaders ? [names.join('\t'), ...lines] : lines
    },
  }
}

/** The name of a queue is one level deeper where consumers are listed. */
function nested(item: Shown, name: string): unknown {
  const value = item[name]
  const isQueue = name === 'queue' && typeof value === 'object' && value !== null
  return isQueue ? (value as Shown)['name'] : value
}

function objectOf(names: readonly string[], row: readonly unknown[]): Shown {
  return Object.fromEntries(names.map((name, at) => [name, row[at]]))
}

function textOf(value: unknown): string {
  if (value === undefined || value === null) return ''
  if (Array.isArray(value)) return `[${value.map(textOf).join(', ')}]`
  return typeof value === 'object' ? JSON.stringify(value) : String(value)
}

function change(
  needs: readonly string[],
  title: Verb['title'],
  run: (ask: Ask, given: Given) => Promise<unknown>,
): Verb {
  return { needs, title, run: async (ask, given) => void (await run(ask, given)) }
}

const at = ({ words }: Given, index: number): string => words[index] ?? ''

async function userAt(ask: Ask, name: string): Promise<Shown> {
  return (await ask('GET', ['users', name])) as Shown
}

function putPolicy(kind: 'policies' | 'operator-policies'): Verb['run'] {
  return async (ask, given) => {
    const body = {
      pattern: at(given, 1),
      definition: JSON.parse(at(given, 2)),
      priority: Number(given.more['priority'] ?? 0),
      'apply-to': given.more['apply-to'] ?? 'all',
    }
    await ask('PUT', [kind, given.vhost, at(given, 0)], body)
    return undefined
  }
}

const POLICY = ['name', 'pattern', 'definition']

/** The HTTP API changes one limit at a time, and lifts it for a negative value. */
async function replaceLimits(ask: Ask, vhost: string, limits: unknown): Promise<void> {
  const [known] = (await ask('GET', ['vhost-limits', vhost])) as readonly { value: object }[]
  const lifted = Object.fromEntries(Object.keys(known?.value ?? {}).map((name) => [name, -1]))
  for (const [name, value] of Object.entries(Object.assign(lifted, limits))) {
    await ask('PUT', ['vhost-limits', vhost, name], { value })
  }
}

const CHANGES: Readonly<Record<string, Verb>> = {
  add_vhost: change(
    ['vhost'],
    (given) => `Adding vhost "${at(given, 0)}" ...`,
    async (ask, given) => {
      // Set-up scripts repeat it.
      const all = (await ask('GET', ['vhosts'])) as readonly Shown[]
      const known = all.find(({ name }) => name === at(given, 0)) ?? {}
      const {
        description = known['description'],
        tags = known['tags'],
        'default-queue-type': type = known['default_queue_type'],
      } = given.more
      return ask('PUT', ['vhosts', at(given, 0)], { description, tags, default_queue_type: type })
    },
  ),
  delete_vhost: change(
    ['vhost'],
    (given) => `Deleting vhost "${at(given, 0)}" ...`,
    (ask, given) => ask('DELETE', ['vhosts', at(given, 0)]),
  ),
  set_vhost_limits: change(
    ['definition'],
    (given) => `Setting vhost limits to "${at(given, 0)}" for vhost "${given.vhost}" ...`,
    (ask, given) => replaceLimits(ask, given.vhost, JSON.parse(at(given, 0))),
  ),
  clear_vhost_limits: change(
    [],
    (given) => `Clearing vhost "${given.vhost}" limits ...`,
    (ask, given) => replaceLimits(ask, given.vhost, {}),
  ),
  add_user: {
    needs: ['username', 'password'],
    flags: ['--pre-hashed-password'],
    title: (given) => `Adding user "${at(given, 0)}" ...`,
    run: async (ask, given) => {
      const name = at(given, 0)
      const known = await userAt(ask, name).catch(() => undefined)
      if (known !== undefined) throw failed(`User "${name}" already exists`, EXIT.software)
      const field = given.flags.has('--pre-hashed-password') ? 'password_hash' : 'password'
      await ask('PUT', ['users', name], { [field]: at(given, 1), tags: '' })
      return [
        "Done. Don't forget to grant the user permissions to some virtual hosts! See 'rabbitmqctl help set_permissions' to learn more.",
      ]
    },
  },
  change_password: change(
    ['username', 'password'],
    (given) => `Changing password for user "${at(given, 0)}" ...`,
    async (ask, given) => {
      const { tags } = await userAt(ask, at(given, 0))
      await ask('PUT', ['users', at(given, 0)], { password: at(given, 1), tags })
    },
  ),
  delete_user: change(
    ['username'],
    (given) => `Deleting user "${at(given, 0)}" ...`,
    (ask, given) => ask('DELETE', ['users', at(given, 0)]),
  ),
  set_user_tags: {
    optional: Number.POSITIVE_INFINITY,
    ...change(
      ['username'],
      ({ words: [name, ...tags] }) => `Setting tags for user "${name}" to [${tags.join(', ')}] ...`,
      async (ask, { words: [name = '', ...tags] }) => {
        const { password_hash, hashing_algorithm } = await userAt(ask, name)
        await ask('PUT', ['users', name], {
          password_hash,
          hashing_algorithm,
          tags: tags.join(','),
        })
      },
    ),
  },
  set_permissions: change(
    ['username', 'conf', 'write', 'read'],
    (given) => `Setting permissions for user "${at(given, 0)}" in vhost "${given.vhost}" ...`,
    (ask, given) => {
      const { words, vhost } = given
      const [user = '', configure, write, read] = words
      return ask('PUT', ['permissions', vhost, user], { configure, write, read })
    },
  ),
  clear_permissions: change(
    ['username'],
    (given) => `Clearing permissions for user "${at(given, 0)}" in vhost "${given.vhost}" ...`,
    (ask, given) => ask('DELETE', ['permissions', given.vhost, at(given, 0)]),
  ),
  set_topic_permissions: change(
    ['username', 'exchange', 'write', 'read'],
    (given) =>
      `Setting topic permissions on "${at(given, 1)}" for user "${at(given, 0)}" in vhost "${given.vhost}" ...`,
    (ask, { words: [user = '', exchange, write, read], vhost }) =>
      ask('PUT', ['topic-permissions', vhost, user], { exchange, write, read }),
  ),
  clear_topic_permissions: {
    optional: 1,
    ...change(
      ['username'],
      (given) =>
        `Clearing topic permissions for user "${at(given, 0)}" in vhost "${given.vhost}" ...`,
      (ask, given) => ask('DELETE', ['topic-permissions', given.vhost, ...given.words.slice(0, 2)]),
    ),
  },
  set_policy: {
    needs: POLICY,
    title: (given) => policyTitle('policy', given),
    run: putPolicy('policies'),
  },
  set_operator_policy: {
    needs: POLICY,
    title: (given) => policyTitle('operator policy override', given),
    run: putPolicy('operator-policies'),
  },
  clear_policy: change(
    ['name'],
    (given) => `Clearing policy "${at(given, 0)}" on vhost "${given.vhost}" ...`,
    (ask, given) => ask('DELETE', ['policies', given.vhost, at(given, 0)]),
  ),
  clear_operator_policy: change(
    ['name'],
    (given) => `Clearing operator policy "${at(given, 0)}" on vhost "${given.vhost}" ...`,
    (ask, given) => ask('DELETE', ['operator-policies', given.vhost, at(given, 0)]),
  ),
  set_parameter: change(
    ['component_name', 'name', 'value'],
    (given) =>
      `Setting runtime parameter "${at(given, 1)}" for component "${at(given, 0)}" to "${at(given, 2)}" in vhost "${given.vhost}" ...`,
    (ask, { words: [component = '', name = '', value = ''], vhost }) =>
      ask('PUT', ['parameters', component, vhost, name], { value: JSON.parse(value) }),
  ),
  clear_parameter: change(
    ['component_name', 'name'],
    (given) =>
      `Clearing runtime parameter "${at(given, 1)}" for component "${at(given, 0)}" on vhost "${given.vhost}" ...`,
    (ask, { words: [component = '', name = ''], vhost }) =>
      ask('DELETE', ['parameters', component, vhost, name]),
  ),
  delete_queue: {
    flags: ['--if-empty', '-e', '--if-unused', '-u'],
    ...change(
      ['queue_name'],
      (given) => `Deleting queue '${at(given, 0)}' on vhost '${given.vhost}' ...`,
      (ask, given) =>
        ask('DELETE', ['queues', given.vhost, at(given, 0)], {
          'if-empty': given.flags.has('--if-empty') || given.flags.has('-e'),
          'if-unused': given.flags.has('--if-unused') || given.flags.has('-u'),
        }),
    ),
  },
  purge_queue: change(
    ['queue'],
    (given) => `Purging queue '${at(given, 0)}' in vhost '${given.vhost}' ...`,
    (ask, given) => ask('DELETE', ['queues', given.vhost, at(given, 0), 'contents']),
  ),
  import_definitions: {
    flags: ['--skip-if-unchanged'],
    ...change(
      ['file'],
      (given) => `Importing definitions in JSON from a file at "${at(given, 0)}" ...`,
      (ask, given) =>
        ask('POST', ['definitions'], JSON.parse(readFileSync(at(given, 0), 'utf8')) as Shown),
    ),
  },
  export_definitions: {
    needs: ['file'],
    title: ({ words: [file] }) =>
      file === '-' ? '' : `Exporting definitions in JSON to a file at "${file}" ...`,
    run: async (ask, { words: [file = ''] }) => {
      const definitions = JSON.stringify(await ask('GET', ['definitions']))
      if (file === '-') return [definitions]
      writeFileSync(file, definitions)
      return undefined
    },
  },
}

function policyTitle(kind: string, given: Given): string {
  const [name, pattern, definition] = given.words
  const { priority = 0 } = given.more
  return `Setting ${kind} "${name}" for pattern "${pattern}" to "${definition}" with priority "${priority}" for vhost "${given.vhost}" ...`
}

/** Fails unless every broker serves clients. */
async function ready(ask: Ask): Promise<undefined> {
  await ask('GET', ['health', 'checks', 'ready-to-serve-clients'])
  return undefined
}

const PROBES: Readonly<Record<string, Verb>> = {
  await_startup: { needs: [], title: () => '', run: ready },
  wait: { needs: [], optional: 1, title: () => '', run: ready },
  ping: {
    needs: [],
    title: () => '',
    run: async (ask) => {
      await ready(ask)
      return ['Ping succeeded']
    },
  },
  check_running: {
    needs: [],
    title: () => 'Checking if RabbitMQ is running ...',
    run: async (ask) => {
      await ready(ask)
      return ['RabbitMQ is fully booted and running']
    },
  },
  status: { needs: [], title: () => 'Status ...', run: overview },
  cluster_status: { needs: [], title: () => 'Cluster status ...', run: overview },
  version: {
    needs: [],
    title: () => '',
    run: async (ask) => {
      const { rabbitmq_version: version } = (await ask('GET', ['overview'])) as Shown
      return [String(version)]
    },
  },
}

async function overview(ask: Ask, { isJson }: Given): Promise<readonly string[]> {
  const { cluster_name: name, rabbitmq_version: version } = (await ask('GET', [
    'overview',
  ])) as Shown
  const nodes = (await ask('GET', ['nodes'])) as readonly Shown[]
  const running = nodes.filter((node) => node['running'] === true).map((node) => node['name'])
  if (isJson) {
    return [
      JSON.stringify({ cluster_name: name, rabbitmq_version: version, running_nodes: running }),
    ]
  }
  return [
    'Basics\n',
    `Cluster name: ${name}`,
    `RabbitMQ version: ${version}\n`,
    'Running Nodes\n',
    ...running.map(String),
  ]
}

const VERBS: Readonly<Record<string, Verb>> = {
  ...Object.fromEntries(Object.entries(LISTINGS).map(([name, one]) => [name, listingOf(one)])),
  ...CHANGES,
  ...PROBES,
}

class Failure extends Error {
  readonly exit: number

  constructor(message: string, exit: number) {
    super(message)
    this.exit = exit
  }
}

function failed(message: string, exit: number): Failure {
  return new Failure(message, exit)
}

/** Nothing is done on a guess: a misspelt `--vhost` would hit a queue of another one. */
function whyInvalid({ needs, optional = 0, flags = [] }: Verb, given: Given): string | undefined {
  const unknown = [...given.flags].find((flag) => !FLAGS.includes(flag) && !flags.includes(flag))
  if (unknown !== undefined) return `invalid option ${unknown}`
  const { formatter = 'table', format = 'json' } = given.more
  if (!['table', 'pretty_table', 'json'].includes(formatter))
    return `unsupported formatter ${formatter}`
  if (format.toLowerCase() !== 'json') return `unsupported format ${format}`
  if (given.words.length < needs.length) return 'not enough arguments'
  return given.words.length > needs.length + optional ? 'too many arguments' : undefined
}

export async function rabbitmqctl(context: Context, args: readonly string[]): Promise<number> {
  const { output } = context
  const given = givenIn(args)
  const verb = Object.hasOwn(VERBS, given.verb) ? VERBS[given.verb] : undefined
  if (verb === undefined) {
    const known = Object.keys(VERBS).sort().join('\n   ')
    const isHelp = given.verb === 'help'
    const unknown = isHelp ? '' : `\nCommand '${given.verb}' not found. \n`
    output.print(`${unknown}\nAvailable commands:\n\n   ${known}`)
    return isHelp ? EXIT.ok : EXIT.usage
  }
  const takes = [
    ...verb.needs.map((name) => `<${name}>`),
    ...(verb.flags ?? []).map((flag) => `[${flag}]`),
  ]
  const usage = ['rabbitmqctl', given.verb, ...takes].join(' ')
  if (given.flags.has('--help') || given.flags.has('-?')) {
    output.print(usage)
    return EXIT.ok
  }
  const invalid = whyInvalid(verb, given)
  if (invalid !== undefined) {
    output.print(`Error (argument validation): ${invalid}.\n\n${usage}`)
    return EXIT.usage
  }
  const title = verb.title(given)
  if (!given.isQuiet && !given.isJson && title !== '') output.print(title)
  try {
    const addresses = addressesOf(context, {})
    const ask: Ask = (method, path, fields) =>
      askAmqp(addresses, { method, path, [method === 'DELETE' ? 'query' : 'body']: fields })
    const lines = (await verb.run(ask, given)) ?? []
    if (lines.length > 0) output.print(lines.join('\n'))
    return EXIT.ok
  } catch (error) {
    output.print(`Error:\n${error instanceof Error ? error.message : String(error)}`)
    return exitOf(error)
  }
}

function exitOf(error: unknown): number {
  if (error instanceof Failure) return error.exit
  if (!(error instanceof CliError)) return EXIT.software
  if (error.id === 'UNREACHABLE' || error.id === 'NO_SUCH_CLUSTER') return EXIT.unavailable
  return EXIT.data
}
