// Assignment of active and standby tasks.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { NO_PARTITIONS } from './partition-set.ts'
import { assignTasks, type TaskMember } from './task-assignor.ts'

function member(id: string, processId = id, more: Partial<TaskMember> = {}): TaskMember {
  const tags = new Map<string, string>()
  return {
    id,
    order: id,
    processId,
    tags,
    active: NO_PARTITIONS,
    standby: NO_PARTITIONS,
    ...more,
  }
}

function assign(members: readonly TaskMember[], standbys = 0, more: object = {}) {
  const tasks = new Map([['0', 4]])
  return assignTasks({
    members,
    tasks,
    stateful: new Set(['0']),
    standbys,
    apart: [],
    ...more,
  })
}

describe('assignTasks', () => {
  test('gives a task that nobody runs to whoever has a copy of its state', () => {
    const [a, b, c] = [member('a'), member('b'), member('c')]
    const before = assign([a, b, c], 1)
    const rest = [b, c].map((one) => ({ ...one, ...before.get(one.id) }))
    const after = assign(rest, 1)
    for (const task of before.get('a')?.active ?? []) {
      const heir = rest.find(({ standby }) => standby.has(task))
      expect(after.get(heir?.id ?? '')?.active.has(task)).toBe(true)
    }
  })

  test('keeps copies of what has a state only, and apart by tags where that is wished', () => {
    const members = ['1', '1', '2'].map((zone, at) =>
      member(`m${at}`, `p${at}`, { tags: new Map([['zone', zone]]) }),
    )
    const none = assign(members, 1, { stateful: new Set() })
    expect([...none.values()].every(({ standby }) => standby.size === 0)).toBe(true)
    const apart = assign(members, 1, { apart: ['zone'] })
    const zoneOf = (role: 'active' | 'standby', task: string) =>
      members.find(({ id }) => apart.get(id)?.[role].has(task))?.tags.get('zone')
    for (const task of ['0/0', '0/1', '0/2', '0/3']) {
      expect(zoneOf('active', task)).not.toBe(zoneOf('standby', task))
    }
  })

  test('does not look up the tasks and tags of every member for every task', () => {
    let looks = 0
    const counting: ProxyHandler<TaskMember> = {
      get(target, key) {
        looks++
        return Reflect.get(target, key)
      },
    }
    const how = { tasks: new Map([['0', 1_000]]), apart: ['zone'] }
    const members = Array.from({ length: 50 }, (_, at) => member(`m${at}`))
    const before = assign(members, 2, how)
    const watched = members.map((one) => new Proxy({ ...one, ...before.get(one.id) }, counting))
    assign(watched, 2, how)
    expect(looks).toBeLessThan(100 * members.length)
  })

  test('runs each task once, evenly, with its copies in other processes, and changes nothing without need', () => {
    const processes = fc.array(fc.integer({ min: 0, max: 4 }), { minLength: 1, maxLength: 8 })
    fc.assert(
      fc.property(processes, fc.nat(9), fc.nat(2), (of, partitions, standbys) => {
        const members = of.map((process, at) => member(`m${at}`, `p${process}`))
        const tasks = new Map([
          ['0', partitions],
          ['1', 3],
        ])
        const how = { standbys, tasks, stateful: new Set(['0', '1']) }
        const assigned = assign(members, standbys, how)
        const loads = members.map(({ id }) => assigned.get(id)?.active.size ?? 0)
        expect(loads.reduce((one, other) => one + other, 0)).toBe(partitions + 3)
        expect(Math.max(...loads) - Math.min(...loads)).toBeLessThanOrEqual(1)
        const copies = Math.min(standbys, new Set(of).size - 1)
        for (const [id, count] of tasks) {
          for (let at = 0; at < count; at++) {
            const task = `${id}/${at}`
            const holders = members.filter((one) => {
              const { active, standby } = assigned.get(one.id) ?? one
              return active.has(task) || standby.has(task)
            })
            expect(holders.length).toBe(1 + copies)
            expect(new Set(holders.map(({ processId }) => processId)).size).toBe(1 + copies)
          }
        }
        const again = members.map((one) => ({ ...one, ...assigned.get(one.id) }))
        const second = assign(again, standbys, how)
        expect([...second.values()].map(({ active }) => active)).toEqual(
          [...assigned.values()].map(({ active }) => active),
        )
      }),
    )
  })
})
