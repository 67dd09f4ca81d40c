// `robust vhost`, `exchange`, `binding` and `policy`, as people type them.
import { writeFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startCluster, type TestCluster } from '../support/cluster.ts'

let cluster: TestCluster

beforeAll(async () => {
  cluster = await startCluster('--nodes', '1', '--placement', '1', '--storage', 'memory:')
})

afterAll(() => cluster?.purge())

async function robust(command: string): Promise<string> {
  const { code, stdout, stderr } = await cluster.robust(...command.split(' '))
  expect({ command, code, stderr }).toEqual({ command, code: 0, stderr: '' })
  return stdout
}

const json = async (command: string): Promise<unknown> =>
  JSON.parse(await robust(`${command} -o json`))

test('make, list, describe and delete what clients of AMQP use', async () => {
  await robust('vhost create shop --tag eu --queue-type quorum')
  expect(await robust('vhost list')).toMatch(/^shop +0 +quorum +\["eu"\] +-$/m)
  await robust(
    'exchange create orders --vhost shop --type topic --argument alternate-exchange=lost',
  )
  await robust('exchange create lost --vhost shop --type fanout')
  expect(await robust('exchange describe orders --vhost shop')).toMatch(/^type +topic$/m)

  await robust('binding create orders lost --vhost shop --to-exchange --key a.#')
  await robust('binding create orders lost --vhost shop --to-exchange --key b --argument n=1')
  expect(await json('binding describe orders lost --vhost shop --to-exchange')).toMatchObject([
    { routing_key: 'a.#', arguments: {} },
    { routing_key: 'b', arguments: { n: 1 } },
  ])
  expect(await robust('binding delete orders lost --vhost shop --to-exchange --key b')).toBe(
    '1 bindings are deleted\n',
  )
  expect(await json('binding list --vhost shop')).toHaveLength(1)

  await robust('policy create short --pattern ^tmp --set max-length=5 --apply-to queues')
  await robust('policy create most --operator --pattern . --set max-length=9')
  expect(await json('policy list')).toMatchObject([
    { name: 'short', definition: { 'max-length': 5 } },
  ])
  expect(await json('policy describe most --operator')).toMatchObject({ pattern: '.' })
  await robust('policy delete short')
  expect(await json('policy list')).toEqual([])

  await robust('exchange delete lost --vhost shop')
  expect(await robust('vhost delete shop')).toBe('vhost shop is deleted with everything in it\n')
  expect(await json('vhost list')).toMatchObject([{ name: '/' }])
})

test('rabbitmqctl does what scripts of RabbitMQ ask of it', async () => {
  const ctl = (command: string) => robust(`rabbitmqctl ${command}`)
  expect(await ctl('await_startup')).toBe('')
  expect(await ctl('add_vhost shop')).toBe('Adding vhost "shop" ...\n')
  await ctl('set_policy -p shop short ^tmp {"max-length":5} --apply-to queues --priority 3')
  expect(await ctl('list_policies -q -p shop')).toBe(
    'vhost\tname\tpattern\tapply-to\tdefinition\tpriority\nshop\tshort\t^tmp\tqueues\t{"max-length":5}\t3\n',
  )
  expect(await ctl('list_vhosts -s')).toBe('/\nshop\n')
  expect(JSON.parse(await ctl('list_exchanges --formatter json name'))).toHaveLength(7)
  await ctl('delete_vhost shop')
  expect((await cluster.robust('rabbitmqctl', 'delete_vhost', 'shop')).code).toBe(65)
  expect((await cluster.robust('rabbitmqctl', 'nonsense')).code).toBe(64)
})

test.each([
  ['exchange describe nope', 66, 'NO_SUCH_OBJECT'],
  ['exchange list --vhost nope', 66, 'NO_SUCH_OBJECT'],
  ['binding create amq.topic nope', 66, 'NO_SUCH_OBJECT'],
  ['exchange create x --type zzz', 1, 'REFUSED'],
  ['vhost delete /', 1, 'REFUSED'],
  ['policy create p --pattern x --set nonsense=1', 1, 'REFUSED'],
  ['policy create p --pattern x', 64, 'USAGE'],
  ['exchange create x --argument y', 64, 'USAGE'],
])('%s is refused', async (command, code, id) => {
  const ran = await cluster.robust(...command.split(' '))
  expect(ran.code).toBe(code)
  expect(ran.stderr).toContain(id)
})

test('rabbitmqctl destroys nothing that its options protect', async () => {
  await robust('queue create kept')
  await robust('queue send kept hello')
  for (const [command, code] of [
    ['delete_queue kept --if-empty', 65],
    ['delete_queue kept --help', 0],
    ['delete_queue kept other', 64],
    ['purge_queue kept --dry-run', 64],
    ['purge_queue kept --vhots other', 64],
    ['list_queues --formatter csv', 64],
  ] as const) {
    expect(await cluster.robust('rabbitmqctl', ...command.split(' ')), command).toMatchObject({
      code,
    })
  }
  expect(await robust('rabbitmqctl list_queues -s name,messages')).toBe('kept\t1\n')
  await robust('rabbitmqctl delete_queue kept --if-unused')
  expect(JSON.parse(await robust('rabbitmqctl export_definitions -')).queues).toEqual([])
})

test('rabbitmqctl lists the parameters of one virtual host', async () => {
  await robust('rabbitmqctl add_vhost far')
  await robust('rabbitmqctl set_parameter -p far federation-upstream old {"uri":"amqp://old"}')
  expect(await robust('rabbitmqctl list_parameters -s')).toBe('')
  expect(await robust('rabbitmqctl list_parameters -s -p far name')).toBe('old\n')
})

test('a repeated add_vhost keeps what the first one set', async () => {
  await robust('rabbitmqctl add_vhost again --default-queue-type quorum --description ours')
  await robust('rabbitmqctl add_vhost again')
  expect(await json('vhost describe again')).toMatchObject({
    default_queue_type: 'quorum',
    description: 'ours',
  })
})

test('a stream is neither grown nor deleted as a topic', async () => {
  const file = `${cluster.home}/stream.json`
  const queues = [{ name: 's', vhost: '/', durable: true, arguments: { 'x-queue-type': 'stream' } }]
  writeFileSync(file, JSON.stringify({ queues }))
  await robust(`rabbitmqctl import_definitions ${file}`)
  for (const command of ['topic alter s --partitions 3', 'topic delete s']) {
    expect((await cluster.robust(...command.split(' '))).stderr).toContain('s is a stream')
  }
  await robust('queue delete s')
  expect(await json('topic list')).toEqual([])
})

test('a user takes its permissions along, so that the next of its name has none', async () => {
  await robust('rabbitmqctl add_user -- bob -secret')
  await robust('rabbitmqctl set_permissions bob .* .* .*')
  await robust('rabbitmqctl set_topic_permissions bob amq.topic .* .*')
  await robust('user delete bob')
  const hash = Buffer.alloc(36, 1).toString('base64')
  await robust(`rabbitmqctl add_user bob --pre-hashed-password ${hash}`)
  expect(JSON.parse(await robust('rabbitmqctl export_definitions -'))).toMatchObject({
    users: [{ name: 'bob', password_hash: hash }],
    permissions: [],
    topic_permissions: [],
  })
})
