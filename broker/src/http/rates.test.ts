import type { placement } from '@robust/proto'
import { expect, test } from 'vitest'
import { Rates } from './rates.ts'

function report(nodeId: string, ageMs: number, messagesIn: number): placement.NodeReport {
  const totals = {
    name: 'mqtt',
    connections: 3,
    opened: 3,
    messagesIn,
    messagesOut: 2 * messagesIn,
  }
  const load = { cpuFraction: 0.5, memoryBytes: 7, eventLoopDelayMs: 1 }
  const report = { ...load, protocols: [totals] } as unknown as placement.RuntimeReport
  return { nodeId, ageMs, report }
}

test('Rates compares totals over the time between two reports, and adds up brokers', () => {
  const rates = new Rates()
  const first = rates.sample([report('a', 100, 50), report('b', 0, 0)], 10_000)
  expect(first.protocols).toEqual({ mqtt: { connections: 6, in: 0, out: 0 } })
  // From 9.9 s to 11.9 s, and from 10 s to 12 s.
  const second = rates.sample([report('a', 100, 150), report('b', 0, 10)], 12_000)
  expect(second.protocols).toEqual({ mqtt: { connections: 6, in: 55, out: 110 } })
  expect(second.brokers['a']).toMatchObject({ in: 50, out: 100, connections: 3, cpu: 0.5 })
})

test('Rates keeps what it knows while a report is the same', () => {
  const rates = new Rates()
  rates.sample([report('a', 0, 0)], 1_000)
  rates.sample([report('a', 0, 100)], 2_000)
  expect(rates.sample([report('a', 500, 100)], 2_500).brokers['a']?.in).toBe(100)
})

test('Rates counts a process that began anew from nothing', () => {
  const rates = new Rates()
  rates.sample([report('a', 0, 1_000)], 1_000)
  expect(rates.sample([report('a', 0, 30)], 2_000).brokers['a']?.in).toBe(30)
})

test('Rates leaves out brokers that are silent', () => {
  const rates = new Rates()
  expect(rates.sample([report('a', 2_001, 5)], 9_000, 2_000)).toMatchObject({ brokers: {} })
})
