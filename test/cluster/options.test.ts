// An option of a command or of the HTTP API has its effect, or is refused.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startCluster, type TestCluster } from '../support/cluster.ts'

let cluster: TestCluster

const robust = (words: string) => cluster.robust(...words.split(' '))
const linesOf = async (words: string) => (await robust(words)).stdout.trimEnd().split('\n')

beforeAll(async () => {
  cluster = await startCluster('--nodes', '1', '--shards', '4')
  await robust('queue create q')
})

afterAll(() => cluster.purge())

test('queue receive --follow takes no more than --max', async () => {
  await robust('queue send q a b c')
  expect(await linesOf('queue receive q -f --max 1')).toHaveLength(1)
  expect(await linesOf('queue peek q')).toHaveLength(2)
})

test('topic read --follow begins at --from 0 and ends at --max', async () => {
  await robust('topic create t')
  await robust('pub t x --count 30 --as kafka')
  const lines = await linesOf('topic read t -f --from 0 --max 2')
  expect(lines.map((line) => line.split('\t')[1])).toEqual(['0:0', '0:1'])
})

test.each([
  ['queue send q a --id 1 --priority 2', 0, /--id has no effect.*--priority has no effect/s],
  ['queue send q a b --id 1', 64, /names one message/],
  ['queue receive q -f --wait 1s', 64, /no --wait/],
  ['pub t --user u', 64, /--password-file/],
  ['pub t x --password-file f', 64, /needs --user/],
  ['bridge add b mqtt://h --insecure --in #', 64, /are for TLS/],
  ['backup restore f --metadata m --nodes 2', 64, /cannot be used with/],
  [
    'broker start --placement 127.0.0.1:1 --storage memory: --mqtt-port 1 --tls-client-ca f',
    64,
    /TLS needs/,
  ],
  [
    'broker start --placement 127.0.0.1:1 --storage memory: --mqtt-tls-port 1',
    64,
    /^(?!no port).*TLS needs/s,
  ],
])('robust %s says what does not hold', async (words, code, text) => {
  expect(await robust(words)).toMatchObject({ code, stderr: expect.stringMatching(text) })
})

test.each([
  ['POST', 'queues', { name: 'q', bindings: ['a'] }, 'exists'],
  ['POST', 'groups/g/offsets', { to: 'time' }, 'timeMs'],
  ['PUT', 'settings/security.redis-url', { value: 'redis://:***@h:1' }, 'hides a secret'],
])('%s %s refuses %j', async (method, path, body, text) => {
  const url = `http://127.0.0.1:${8080 + cluster.offset}/api/v1/${path}`
  const headers = { 'content-type': 'application/json' }
  const answer = await fetch(url, { method, headers, body: JSON.stringify(body) })
  expect([answer.status, await answer.text()]).toEqual([
    path === 'queues' ? 409 : 400,
    expect.stringContaining(text),
  ])
})
