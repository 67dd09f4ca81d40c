import { expect, test } from 'vitest'
import { QueueTable } from '../core/queues/queue-table.ts'
import { onTenantEnd, openTenant } from '../core/tenant-directory.ts'
import { FakePlacement } from '../testing/fake-placement.ts'
import { VirtualClock } from '../testing/virtual-clock.ts'
import { changeResources } from './change-resources.ts'
import { PlacedQueues } from './queue-definitions.ts'
import { followQueues } from './queue-directory.ts'
import { TenantSweeper } from './tenant-sweeper.ts'

function bench() {
  const clock = new VirtualClock()
  const placement = new FakePlacement(clock)
  const errors: Error[] = []
  const join = (name: string, clearShards = async () => 0) => {
    const changes = placement.join(name)
    const table = new QueueTable()
    followQueues(changes.metadata.resources, table)
    const definitions = new PlacedQueues(changes)
    const queues = {
      list: (tenant = '') => [...table.list(tenant)],
      delete: async (queue: string, tenant = '') => {
        const known = table.get(tenant, queue)
        return known !== undefined && (await definitions.remove(known)) !== undefined
      },
    }
    const onError = (error: Error) => errors.push(error)
    const sweeper = new TenantSweeper({ ...changes, queues, onError, clearShards })
    sweeper.start()
    return { ...changes, sweeper }
  }
  return { clock, placement, errors, join }
}

const put = (kind: string, tenant: string, name: string, value: object) => ({
  key: { kind, tenant, name },
  value: JSON.stringify(value),
  expectedVersion: undefined,
})

test('TenantSweeper deletes everything in a marked tenant, and nothing of another', async () => {
  const { clock, placement, errors, join } = bench()
  const [one, two] = [join('b1'), join('b2')]
  const ended: string[] = []
  onTenantEnd(two.metadata.resources, (tenant) => ended.push(tenant))
  const contents = (tenant: string) => [
    put('tenant', '', tenant, {}),
    put('exchange', tenant, 'x', { type: 'direct' }),
    put('binding', tenant, 'b', { source: 'x', destination: 'q1' }),
    put('queue-policy', tenant, 'p', {}),
    put('tenant-permission', tenant, 'ann', {}),
  ]
  void changeResources(one, [...contents('shop'), ...contents('lab')])
  // Each in a change of its own: a queue is told from others by the version at which it came to be.
  for (let at = 0; at < 60; at++) {
    void changeResources(one, [put('queue', 'shop', `q${at}`, { config: {} })])
  }
  placement.own(0, 'b1')
  await clock.advance(1_000)
  expect(openTenant(two.metadata.resources, 'shop')).toEqual({})
  const before = placement.names().length

  void changeResources(two, [put('tenant', '', 'shop', { isDeleted: true })])
  await clock.advance(100)
  expect(openTenant(two.metadata.resources, 'shop')).toBeUndefined()
  expect(ended).toEqual(['shop'])
  // The broker that began it is gone: the next owner goes on.
  one.sweeper.stop()
  placement.own(0, 'b2')
  await clock.advance(5_000)
  const left = [...placement.resources.values()].filter(({ tenant }) => tenant === 'shop')
  expect(new Set(left.map(({ kind }) => kind))).toEqual(new Set(['deleted-queue']))
  expect(placement.names()).toHaveLength(before - 5)
  expect(openTenant(two.metadata.resources, 'lab')).toEqual({})
  expect(errors).toEqual([])
  two.sweeper.stop()
})

test('openTenant finds the usual tenant without an entry, and with one', async () => {
  const { join, clock } = bench()
  const { metadata, sweeper, ...changes } = join('b1')
  expect(openTenant(metadata.resources, 'default')).toEqual({})
  expect(openTenant(metadata.resources, 'other')).toBeUndefined()
  void changeResources({ metadata, ...changes }, [put('tenant', '', 'default', { tags: ['a'] })])
  await clock.advance(100)
  expect(openTenant(metadata.resources, 'default')).toEqual({ tags: ['a'] })
  sweeper.stop()
})

test("TenantSweeper deletes the rights that the tenant's users have in other tenants", async () => {
  const { clock, placement, join } = bench()
  const one = join('b1')
  void changeResources(one, [
    put('tenant', '', 'shop', { isDeleted: true }),
    put('user', '', 'ann', { tenant: 'shop' }),
    put('tenant-permission', 'default', 'ann', {}),
    put('tenant-permission', 'default', 'bob', {}),
  ])
  placement.own(0, 'b1')
  await clock.advance(5_000)
  expect([...one.metadata.resources.list('tenant-permission')]).toMatchObject([{ name: 'bob' }])
})

test('TenantSweeper deletes nothing without its lease, since the tenant may have been made anew', async () => {
  const { clock, placement, join } = bench()
  const one = join('b1')
  one.placement.leaseValid = false
  void changeResources(one, [put('tenant', '', 'shop', { isDeleted: true })])
  placement.own(0, 'b1')
  await clock.advance(5_000)
  expect(placement.names()).toHaveLength(1)
  one.placement.leaseValid = true
  await clock.advance(5_000)
  expect(placement.names()).toEqual([])
})

test('TenantSweeper that was held up leaves a namesake of the tenant alone', async () => {
  const { clock, placement, join } = bench()
  const one = join('b1', () => new Promise((resolve) => clock.after(10_000, () => resolve(0))))
  const two = join('b2')
  void changeResources(one, [put('tenant', '', 'shop', { isDeleted: true })])
  placement.own(0, 'b1')
  await clock.advance(1_000)
  placement.own(0, 'b2')
  await clock.advance(1_000)
  expect(placement.names()).toEqual([])
  void changeResources(two, [put('tenant', '', 'shop', {}), put('exchange', 'shop', 'x', {})])
  placement.own(0, 'b1')
  await clock.advance(20_000)
  expect(placement.names()).toHaveLength(2)
})
