// Bodies of requests have values of the wrong kind.

import { afterAll, beforeAll, expect, test } from 'vitest'
import { ManagementBench } from '../../../testing/management-bench.ts'

let bench: ManagementBench

beforeAll(async () => {
  bench = await new ManagementBench().start()
})

afterAll(() => bench.stop())

const SHOVEL = { 'src-uri': 'amqp://', 'src-queue': 'a', 'dest-uri': 'amqp://', 'dest-queue': 'b' }
const message = { routing_key: 'a', payload: 'hi', payload_encoding: 'string' }
const limits = { pattern: '^a', definition: { 'max-length': 500 } }

/** Yields the value once for each of its texts and numbers, with an object in that place. */
function* spoiled(value: unknown): Generator<unknown> {
  if (typeof value !== 'object' || value === null) return yield { toString: 1 }
  for (const [key, part] of Object.entries(value)) {
    for (const one of spoiled(part)) yield Object.assign(structuredClone(value), { [key]: one })
  }
}

const odd = { vhost: '/', name: 'odd' }
const oddPolicy = { ...limits, priority: 1, 'apply-to': 'queues' }
const oddUser = {
  password_hash: 'AAAA',
  hashing_algorithm: 'sha256',
  tags: ['a'],
  limits: { a: -1 },
}

test.each<[string, object]>([
  ['PUT /vhosts/odd', { tags: 'a' }],
  ['PUT /vhost-limits/odd/max-queues', { value: 5 }],
  ['PUT /users/odd', oddUser],
  ['POST /users/bulk-delete', { users: ['odd'] }],
  ['PUT /policies/odd/odd', oddPolicy],
  ['PUT /parameters/shovel/odd/odd', { value: { ...SHOVEL, 'ack-mode': 'on-confirm' } }],
  ['PUT /exchanges/%2F/odd', { type: 'direct' }],
  ['PUT /queues/%2F/odd', { arguments: { 'x-queue-type': 'classic' } }],
  ['POST /bindings/%2F/e/odd/q/odd', { routing_key: 'a' }],
  ['POST /exchanges/%2F/odd/publish', { ...message, properties: { priority: 1 } }],
  [
    'POST /queues/%2F/odd/get',
    { count: 1, ackmode: 'ack_requeue_true', encoding: 'auto', truncate: 1 },
  ],
  [
    'POST /definitions',
    {
      global_parameters: [{ name: 'cluster_name' }],
      vhosts: [{ name: 'odd' }],
      users: [{ name: 'odd' }],
      permissions: [{ vhost: '/', user: 'odd', configure: '', write: '', read: '' }],
      topic_permissions: [{ vhost: '/', user: 'odd', exchange: 'a', write: '', read: '' }],
      parameters: [
        { ...odd, component: 'shovel', value: SHOVEL },
        { vhost: 'odd', component: 'vhost-limits', value: { 'max-queues': 5 } },
      ],
      policies: [{ ...odd, ...oddPolicy }],
      exchanges: [{ ...odd, type: 'direct' }],
      queues: [{ vhost: '/', name: 'odd-too' }],
      bindings: [{ vhost: '/', source: 'odd', destination: 'odd', routing_key: 'a' }],
    },
  ],
])('%s refuses an object in place of a text or a number', async (call, right) => {
  const [method = '', path = ''] = call.split(' ')
  for (const body of spoiled(right)) {
    const { status } = await bench.ask(method, path, { body: body as object })
    expect.soft(status, JSON.stringify(body)).toBe(400)
  }
  const answered = await bench.ask(method, path, { body: right })
  expect(answered.status, JSON.stringify(answered.body)).toBeLessThan(300)
})
