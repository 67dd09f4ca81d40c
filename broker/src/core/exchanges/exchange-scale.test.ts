/**
 * Memory of a binding and time of a publish with many bindings. `ROBUST_BINDINGS=1000000 npx vitest run --project unit-broker
 * broker/src/core/exchanges/exchange-scale.test.ts` measures a million and prints the figures.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { afterAll, expect, test, vi } from 'vitest'
import { ExchangeTable } from './exchange-table.ts'
import type { Arguments } from './exchanges.ts'

const { ROBUST_BINDINGS: given } = process.env
const BINDINGS = Number(given ?? 30_000)
/** Busy machines run this too: it is far below what a look at every binding takes. */
const PUBLISH_US_MAX = given === undefined ? 50 : 10
const PUBLISHES = 10_000
const QUEUES = 3_000

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void
const figures: string[] = []

function usedBytes(): number {
  collect()
  return process.memoryUsage().heapUsed
}

/** Median of single calls, µs. */
function medianUs(call: (at: number) => void): number {
  const times: number[] = []
  for (let at = 0; at < PUBLISHES; at++) {
    const start = performance.now()
    call(at)
    times.push(performance.now() - start)
  }
  return (times.sort((a, b) => a - b)[PUBLISHES / 2] as number) * 1_000
}

afterAll(() => {
  if (given !== undefined) process.stdout.write(`${figures.join('\n')}\n`)
})

const NO_ARGUMENTS: Arguments = {}
const text = (parts: string): string => Buffer.from(parts).toString()

test.each<[string, string, (at: number) => string, (at: number) => Arguments]>([
  ['direct', 'amq.direct', (at) => `key-${at}`, () => NO_ARGUMENTS],
  ['topic without wildcards', 'amq.topic', (at) => `device.${at}.state`, () => NO_ARGUMENTS],
  ['topic with *', 'amq.topic', (at) => `device.${at}.*`, () => NO_ARGUMENTS],
  ['topic with # first', 'amq.topic', (at) => `#.${at}.state`, () => NO_ARGUMENTS],
  ['headers', 'amq.match', () => '', (at) => ({ type: 'state', device: at })],
])('%s: a binding takes less than 300 B, a publish some µs', (name, source, keyOf, of) => {
  const queues = { knownOf: () => ({ id: 1, version: 1 }), observe: () => undefined }
  const table = new ExchangeTable(queues, { shardCount: 64 })
  // Names of the entries are the metadata's.
  const names = Array.from({ length: BINDINGS }, (_, at) => text(`${at}`.padStart(22, 'x')))
  const before = usedBytes()
  for (let at = 0; at < BINDINGS; at++) {
    // Each name is a text of its own, as names come from clients.
    const destination = { kind: 'queue' as const, name: text(`queue-${at % QUEUES}`) }
    const ids = { sourceId: 0, destinationId: 1 }
    const routingKey = text(keyOf(at))
    table.setBinding('default', names[at] as string, {
      source,
      destination,
      ...ids,
      routingKey,
      arguments: of(at),
    })
  }
  const bytes = (usedBytes() - before) / BINDINGS
  let reached = 0
  const publish = (at: number): void => {
    const device = (at * 7_919) % BINDINGS
    const routingKeys = [keyOf(device).replace('*', 'state').replace('#', 'device')]
    const headers = (): Arguments => ({ type: 'state', device, more: 'x' })
    reached +=
      table.route('default', { exchange: source, routingKeys, headers })?.queues.length ?? 0
  }
  const uncached = medianUs(publish)
  const cached = medianUs(publish)
  const us = `${uncached.toFixed(2)} µs uncached, ${cached.toFixed(2)} µs cached`
  figures.push(`${name}: ${bytes.toFixed(0)} B a binding, ${us}`)
  expect(reached).toBe(2 * PUBLISHES)
  expect(uncached).toBeLessThan(PUBLISH_US_MAX)
  expect(cached).toBeLessThan(PUBLISH_US_MAX)
  expect(bytes).toBeLessThan(300)
})

/** The exchange `x` leads to the queue `q`. `settings`: the arguments of both the exchange and the binding. */
function tableWith(type: string, settings: Arguments) {
  const knownOf = vi.fn(() => ({ id: 1, version: 1 }))
  const table = new ExchangeTable({ knownOf, observe: () => undefined }, { shardCount: 64 })
  const flags = { durable: true, autoDelete: false, internal: false }
  table.set({
    ...flags,
    tenant: 'default',
    name: 'x',
    type,
    arguments: settings,
    id: 1,
    version: 1,
  })
  const rule = { sourceId: 0, destinationId: 0, routingKey: '1', arguments: settings }
  const bind = (source: string, kind: 'queue' | 'exchange', name: string) =>
    table.setBinding('default', name, { ...rule, source, destination: { kind, name } })
  bind('x', 'queue', 'q')
  const route = (routingKeys: string[], headers = () => NO_ARGUMENTS) =>
    table.route('default', { exchange: 'x', routingKeys, headers })?.queues
  return { knownOf, bind, route }
}

test.each<[string, string, Arguments]>([
  ['headers', 'h', { h: 1 }],
  ['x-jms-topic', 'h', { rjms_erlang_selector: `{'=',{'ident',<<"h">>},1}.` }],
  ['x-consistent-hash', 'h', { 'hash-header': 'h' }],
  ['x-federation-upstream', 'x-received-from', {}],
])('%s decodes and matches the headers once for all routing keys', (type, name, settings) => {
  const get = vi.fn(() => 1)
  const headers = vi.fn(() => Object.defineProperty({}, name, { get, enumerable: true }))
  expect(tableWith(type, settings).route(['a', 'b', 'c'], headers)).toHaveLength(1)
  expect([headers.mock.calls.length, get.mock.calls.length]).toEqual([1, 1])
})

test('each distinct key goes on behind a headers exchange, and its route is not kept', () => {
  const { knownOf, bind, route } = tableWith('headers', { h: 1 })
  bind('x', 'exchange', 'amq.direct')
  bind('amq.direct', 'queue', 'behind')
  expect(route(['a', '1', '1', '1'], () => ({ h: 1 }))).toHaveLength(2)
  expect(knownOf).toHaveBeenCalledTimes(3)
  expect(route(['1'])).toEqual([])
})

test('the route of a very long key is not kept', () => {
  const { route } = tableWith('fanout', {})
  const isKept = (key: string) => Object.is(route([key]), route([key]))
  expect([isKept('k'.repeat(255)), isKept('k'.repeat(20_000))]).toEqual([true, false])
})
