import { expect, test, vi } from 'vitest'
import { settle } from '../../testing/virtual-clock.ts'
import { TaskHost } from './task-host.ts'

test('TaskHost replaces many tasks by one reading of the definitions', async () => {
  const all = (version: number, ...names: string[]) => names.map((name) => ({ name, version }))
  const definitions = vi.fn(() => all(1, 'changed', 'moved', 'deleted'))
  let moved = ''
  const host = new TaskHost({
    definitions,
    isMine: (name) => name !== moved,
    begin: (definition) => ({ definition, stop: () => Promise.resolve() }),
  })
  host.start()
  definitions.mockClear().mockReturnValue(all(2, 'changed', 'moved'))
  host.reconcile()
  expect(host.running()).toEqual([])
  moved = 'moved'
  await settle()
  expect(host.running().map(({ definition }) => definition)).toEqual(all(2, 'changed'))
  expect(definitions).toHaveBeenCalledTimes(1)
  await host.stop()
  expect(host.running()).toEqual([])
})
