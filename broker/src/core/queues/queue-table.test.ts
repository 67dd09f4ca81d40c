import { expect, test, vi } from 'vitest'
import { DEFAULT_QUEUE_POLICY } from './queue-policy.ts'
import { QueueTable } from './queue-table.ts'

test('QueueTable lists the queues of a tenant as they are now, and looks at no others', () => {
  const table = new QueueTable()
  const queue = {
    tenant: 'shop',
    name: 'q',
    id: 1,
    version: 1,
    policy: DEFAULT_QUEUE_POLICY,
    bindings: [],
    dialects: {},
  }
  const looked = vi.fn(() => 'park')
  table.set(Object.defineProperty({ ...queue }, 'tenant', { get: looked }))
  for (const more of [{}, { version: 2 }, { name: 'gone' }]) table.set({ ...queue, ...more })
  table.remove('shop', 'gone')
  looked.mockClear()
  expect([...table.list('shop')]).toEqual([{ ...queue, version: 2 }])
  expect(looked).not.toHaveBeenCalled()
})
