import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { type ClusterState, createStateStore } from './cluster/state.ts'
import { planCluster } from './commands/cluster-plan.ts'
import { EXAMPLE_COMMANDS } from './examples.ts'
import { VERSION } from './program.ts'
import { runRobust } from './testing/run-robust.ts'

let home = ''

beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'robust-cli-'))
})

afterEach(() => rmSync(home, { recursive: true, force: true }))

const robust = (...args: string[]) => runRobust(home, args)

/** A cluster that is known and does not run, at ports where nobody answers. */
function knownCluster(name = 'local'): void {
  const store = createStateStore(home)
  const asked = { internalTls: false, nodes: 1, portOffset: 49_000 }
  store.write(planCluster(asked, { name, folder: store.folder(name), known: undefined }).state)
}

describe('run', () => {
  test('--version and --help are data and exit 0', async () => {
    expect(await robust('--version')).toEqual({ exit: 0, stdout: `${VERSION}\n`, stderr: '' })
    const help = await robust('cluster', 'up', '--help')
    expect(help).toMatchObject({ exit: 0, stderr: '' })
    expect(help.stdout).toContain('--port-offset')
  })

  test.each([
    '-q cluster list',
    'cluster -q list',
    'cluster list -q',
    'cluster list --quiet',
    '-o json cluster list',
    'cluster --output=json list',
  ])('%s takes the option where it stands', async (line) => {
    expect(await robust(...line.split(' '))).toMatchObject({ exit: 0, stderr: '' })
  })

  test.each([
    '--name other topic list',
    'topic --name other list',
    '-q --name=other -o json topic list',
    '--name first topic list --name other',
    '--name first pub a --count 2 --name other b',
  ])('%s means that cluster', async (line) => {
    expect((await robust(...line.split(' '))).stderr).toMatch(/NO_SUCH_CLUSTER.*other/)
  })

  test('an option that is moved does not become the value of another', async () => {
    const { stderr } = await robust('-q', 'topic', 'create', 't', '--capture')
    expect(stderr).toMatch(/--capture.* argument missing/)
  })

  test.each(['-o json', '-ojson', '--output=json'])('an error is JSON with %s', async (flag) => {
    const { stderr } = await robust('topic', 'list', ...flag.split(' '))
    expect(JSON.parse(stderr).error.id).toBe('NO_SUCH_CLUSTER')
  })

  test('a file to import that is missing cannot be read', async () => {
    const { exit, stderr } = await robust('storage', 'import', join(home, 'none'), 'memory:')
    expect(stderr).toMatch(/^error\[USAGE\] .*none cannot be read/)
    expect(exit).toBe(64)
  })

  test.each(['acl', 'tenant', 'binding', 'shovel create'])(
    '%s --help fits 80 columns',
    async (line) => {
      const { stdout } = await robust(...line.split(' '), '--help')
      expect(stdout.split('\n').filter(({ length }) => length > 80)).toEqual([])
    },
  )

  test('a process that reads its own flags has examples too', async () => {
    const { stdout } = await robust('server', 'start', '--help')
    expect(stdout).toMatch(/--data DIR.*\nExamples:\n {2}robust server start\n/s)
  })

  test.each(EXAMPLE_COMMANDS)(
    '%s --help has examples, with flags that there are',
    async (command) => {
      const { exit, stdout } = await robust(...command.split(' '), '--help')
      expect(exit).toBe(0)
      const [usage = '', examples = ''] = stdout.split('\nExamples:\n')
      expect(examples).toContain(`robust ${command} `)
      for (const [flag] of examples.matchAll(/--[a-z-]+/g)) expect(usage).toContain(flag)
    },
  )

  test.each([
    [['clu'], ['cluster']],
    [['topic', 're'], ['read']],
    [['pub', 'a', 'b', '--as', 'k'], ['kafka']],
    // Bash parts --as=k so.
    [['pub', 'a', '--as', '=', 'k'], ['kafka']],
    [['pub', 'a', '--as=k'], ['--as=kafka']],
    [['cluster', 'up', '--nod'], ['--nodes']],
    [
      ['completion', ''],
      ['bash', 'zsh', 'fish'],
    ],
    [['cluster', 'kill', 'x'], []],
  ])('complete -- %j gives %j', async (words, names) => {
    const { exit, stdout } = await robust('complete', '--', ...words)
    expect(exit).toBe(0)
    expect(
      stdout
        .split('\n')
        .filter(Boolean)
        .map((line) => line.split('\t')[0]),
    ).toEqual(names)
  })

  test.each([
    [['cluster', 'statsu'], 'did you mean status?'],
    [['cluster', 'status', '--nonsense'], 'unknown option'],
    [['cluster', 'up', '--nodes', '0'], 'from 1 to 50'],
    [['cluster', 'kill'], 'missing required argument'],
    [['cluster'], 'a command is missing'],
    [['cluster', 'status', '--name', '../x'], '--name'],
  ])('%j is a usage error', async (args, text) => {
    const { exit, stdout, stderr } = await robust(...args)
    expect({ exit, stdout }).toEqual({ exit: 64, stdout: '' })
    expect(stderr).toContain('error[USAGE] ')
    expect(stderr).toContain(text)
  })

  test('a cluster that does not exist exits 66, and the hint is the command as it was called', async () => {
    expect(await robust('cluster', 'status')).toEqual({
      exit: 66,
      stdout: '',
      stderr:
        'error[NO_SUCH_CLUSTER] there is no cluster local\n' +
        'cause: there is none on this machine\n' +
        'try: npx robust cluster up --nodes 3\n',
    })
  })

  test('with -o json an error is JSON on stderr', async () => {
    const { exit, stderr } = await robust('cluster', 'status', '-o', 'json')
    expect(exit).toBe(66)
    expect(JSON.parse(stderr).error).toMatchObject({ id: 'NO_SUCH_CLUSTER', exit: 66 })
  })

  test('status of a cluster that is down exits 2 and says what is stopped', async () => {
    knownCluster()
    const table = await robust('cluster', 'status')
    expect(table.exit).toBe(2)
    expect(table.stdout).toContain('cluster local is stopped')
    expect((await robust('topic', 'list')).stderr).toContain('cluster local is stopped')
    const json = await robust('cluster', 'status', '-o', 'json')
    expect(JSON.parse(json.stdout)).toMatchObject({ health: 'stopped', name: 'local' })
  })

  test.each([
    [['kill', 'broker-1'], 1, 'NODE_NOT_RUNNING'],
    [['kill', 'broker-9'], 66, 'NO_SUCH_NODE'],
    [['kill', 'leader'], 69, 'UNREACHABLE'],
    [['kill', 'broker-1', '--signal', 'x'], 64, 'USAGE'],
    [['events'], 69, 'UNREACHABLE'],
    [['drain', 'broker-1'], 69, 'UNREACHABLE'],
    [['drain', 'storage-1'], 64, 'USAGE'],
    [['up', '--shards', '8'], 73, 'CLUSTER_EXISTS'],
  ])('%j of a cluster that is down exits %d with %s', async (args, exit, id) => {
    knownCluster()
    const result = await robust('cluster', ...args)
    expect(result.stderr).toContain(`error[${id}] `)
    expect(result.exit).toBe(exit)
  })

  test.each(['up', 'down', 'kill broker-1', 'logs broker-1', 'heal'])(
    'cluster %s says what to do instead for a cluster of other machines',
    async (line) => {
      knownCluster('prod')
      const store = createStateStore(home)
      store.write({ ...(store.read('prod') as ClusterState), nodes: [], isElsewhere: true })
      const { exit, stderr } = await robust('cluster', ...line.split(' '), '--name', 'prod')
      expect(exit).toBe(64)
      expect(stderr).toMatch(/prod runs on other machines.*systemctl.*\ntry: .*--name local/s)
    },
  )

  test('down --purge of a cluster that is down leaves no file', async () => {
    knownCluster()
    const store = createStateStore(home)
    store.select('local')
    expect((await robust('cluster', 'down', '--purge')).exit).toBe(0)
    expect(store.list()).toEqual([])
    expect((await robust('cluster', 'status')).exit).toBe(66)
  })

  test('list names the clusters and which is current', async () => {
    knownCluster('one')
    knownCluster('two')
    createStateStore(home).select('two')
    const { stdout } = await robust('cluster', 'list', '-o', 'json')
    expect(JSON.parse(stdout)).toMatchObject([
      { name: 'one', current: false, running: 0, nodes: 3 },
      { name: 'two', current: true },
    ])
  })
})

describe('robust config', () => {
  test('describe tells what a setting means without asking anybody', async () => {
    const { exit, stdout } = await robust('config', 'describe', 'overload.shed-percent')
    expect(exit).toBe(0)
    expect(stdout).toContain('from 0 to 100')
    const json = await robust('config', 'describe', 'log.level', '-o', 'json')
    expect(JSON.parse(json.stdout)).toMatchObject({ name: 'log.level', type: 'choice' })
  })

  test.each([
    [['get', 'shed-percent'], 66, 'NO_SUCH_SETTING', 'overload.shed-percent'],
    [['set', 'rebalance.reports', '0'], 65, 'BAD_VALUE', 'from 1 to 1000'],
    [['set', 'rebalance.enabled', 'perhaps'], 65, 'BAD_VALUE', 'true or false'],
    [['set', 'log.level', 'info', '--expect-version', '-1'], 64, 'USAGE', 'whole number'],
    [['list', '--placement', 'nowhere'], 64, 'USAGE', 'HOST:PORT'],
    [['list'], 66, 'NO_SUCH_CLUSTER', 'no cluster'],
  ])('%j exits %i with %s', async (args, expected, id, said) => {
    const { exit, stderr } = await robust('config', ...args)
    expect(exit).toBe(expected)
    expect(stderr).toContain(`error[${id}]`)
    expect(stderr).toContain(said)
  })

  test('list says when nobody answers', async () => {
    knownCluster()
    const { exit, stderr } = await robust('config', 'list')
    expect(exit).toBe(69)
    expect(stderr).toContain('error[UNREACHABLE]')
  })
})

describe('robust placement snapshot', () => {
  test('--out replaces files only', async () => {
    const fifo = join(home, 'fifo')
    execFileSync('mkfifo', [fifo])
    for (const out of [fifo, home]) {
      const { exit, stderr } = await robust('placement', 'snapshot', '--out', out)
      expect(exit).toBe(73)
      expect(stderr).toContain('cause: it is there, and no file')
    }
    expect(statSync(fifo).isFIFO()).toBe(true)
    expect(readdirSync(home)).toEqual(['fifo'])
  })
})
