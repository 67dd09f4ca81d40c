// Requests to `/management` as the links hand them over.

import { expect, test } from 'vitest'
import type { Access } from '../../../security/access.ts'
import { MemoryBroker } from '../../../testing/amqp-broker.ts'
import { VirtualClock } from '../../../testing/virtual-clock.ts'
import type { AdministrationCall } from '../../shared/protocol-server.ts'
import type { Value } from '../codec/values.ts'
import type { Endpoint } from '../endpoint.ts'
import { plainOf } from '../mapping.ts'
import { answerTo } from './requests.ts'

const text = (value: string): Value => ({ type: 'string', value })
const long = (value: bigint): Value => ({ type: 'long', value })
const mapOf = (fields: Record<string, Value>): Value => ({
  type: 'map',
  value: Object.entries(fields).map(([name, value]) => [text(name), value]),
})

/** `mayPublish`: by the subject that rules name; absent: the user may do everything. */
function managed(mayPublish?: (subject: string) => boolean) {
  const broker = new MemoryBroker(new VirtualClock())
  const { exchanges, queues } = broker
  const calls: AdministrationCall[] = []
  const administer = async (call: AdministrationCall) => {
    calls.push(call)
    return { status: 201, body: '' }
  }
  const rights = { tenant: 'default', mayPublish, maySubscribe: () => true, may: () => false }
  const endpoint = {
    services: { exchanges, queues, administer, counts: { denied: 0 } },
    exchanges,
    queues,
    tenant: 'default',
    virtualHost: '/',
    user: 'ann',
    identity: {},
    name: 'connection',
    own: (_: string, making: unknown) => making,
    access: mayPublish && (rights as unknown as Access),
  } as unknown as Endpoint
  const ask = (method: string, path: string, fields: Record<string, Value> = {}) =>
    answerTo(endpoint, { method, path, body: mapOf(fields) })
  return { broker, calls, ask }
}

test('answerTo declares an exchange only for a user who may write to its alternate one', async () => {
  const { broker, ask } = managed((subject) => subject.startsWith('exchanges/mine'))
  const declare = (alternate: string) =>
    ask('PUT', '/exchanges/mine', { arguments: mapOf({ 'alternate-exchange': text(alternate) }) })
  expect(await declare('other')).toMatchObject({ status: 403 })
  expect(broker.exchanges.get('mine')).toBeUndefined()
  expect(await declare('mine-too')).toMatchObject({ status: 204 })
})

test('answerTo declares a queue whose limit is the largest long', async () => {
  const { calls, ask } = managed()
  const given = mapOf({ 'x-max-length': long(2n ** 63n - 1n) })
  expect(await ask('PUT', '/queues/q', { arguments: given })).toMatchObject({ status: 201 })
  expect(JSON.parse(calls[0]?.body ?? '')).toMatchObject({ arguments: { 'x-max-length': 2 ** 63 } })
})

test('answerTo lists and deletes bindings whose arguments differ beyond 53 bits', async () => {
  const { broker, ask } = managed()
  broker.create('default', 'q', {})
  const ids = [2n ** 53n, 2n ** 53n + 1n]
  const ends = { source: text('amq.headers'), destination_queue: text('q') }
  for (const id of ids)
    await ask('POST', '/bindings', { ...ends, arguments: mapOf({ id: long(id) }) })
  const listed = async () =>
    plainOf((await ask('GET', '/bindings?src=amq.headers&dstq=q')).body) as { location: string }[]
  const both = await listed()
  expect(both).toMatchObject(ids.map((id) => ({ arguments: { id } })))
  await ask('DELETE', both[1]?.location ?? '')
  expect(await listed()).toMatchObject([{ arguments: { id: ids[0] } }])
})

test.each(['a.%2A.%23', 'a.%2a.%23', 'a.*.%23'])(
  'answerTo deletes a binding by the key %s',
  async (key) => {
    const { broker, ask } = managed()
    broker.create('default', 'q', {})
    const ends = { source: text('amq.direct'), destination_queue: text('q') }
    expect(await ask('POST', '/bindings', { ...ends, binding_key: text('a.*.#') })).toMatchObject({
      status: 204,
    })
    await ask('DELETE', `/bindings/src=amq.direct;dstq=q;key=${key};args=`)
    expect(plainOf((await ask('GET', '/bindings?src=amq.direct&dstq=q')).body)).toEqual([])
  },
)

test('answerTo declares what was asked for, or refuses', async () => {
  const { broker, ask } = managed()
  const yes: Value = { type: 'boolean', value: true }
  await ask('PUT', '/exchanges/x')
  const other = { arguments: mapOf({ 'alternate-exchange': text('y') }) }
  expect(await ask('PUT', '/exchanges/x', other)).toMatchObject({ status: 409 })
  broker.create('default', 'shared', {})
  expect(await ask('PUT', '/queues/shared', { exclusive: yes })).toMatchObject({ status: 409 })
  await ask('PUT', '/queues/own', { exclusive: yes, auto_delete: yes })
  expect(broker.queues.get('own')?.lifetime).toMatchObject({ untilUnused: true })
})

test('answerTo refuses a map in place of a name', async () => {
  const { broker, ask } = managed()
  broker.create('default', 'q', {})
  const odd = mapOf({ toString: long(1n) })
  expect(await ask('PUT', '/exchanges/x', { type: odd })).toMatchObject({ status: 400 })
  const right = { source: text('amq.direct'), destination_queue: text('q'), binding_key: text('k') }
  for (const name of Object.keys(right))
    expect(await ask('POST', '/bindings', { ...right, [name]: odd })).toMatchObject({ status: 400 })
})
