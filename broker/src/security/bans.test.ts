import { BlockList } from 'node:net'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ResourceCache } from '../cluster/resource-cache.ts'
import { Bans } from './bans.ts'

function setUp() {
  const resources = new ResourceCache()
  const clock = { now: 1_000 }
  const bans = new Bans(resources, () => clock.now)
  let version = 0
  const ban = (kind: string, who: string, until?: number): void => {
    const name = String(++version)
    const value = JSON.stringify({ kind, who, ...(until && { until }) })
    resources.apply([{ kind: 'ban', tenant: '', name, created: version, version, value }], [])
  }
  const isBanned = (more: { clientId?: string; user?: string; address?: string }): boolean =>
    bans.isBanned({ clientId: 'c', user: 'u', address: '10.1.2.3', ...more })
  return { resources, bans, ban, isBanned, clock }
}

describe('Bans', () => {
  test('know clients and users by name', () => {
    const { ban, isBanned, bans } = setUp()
    expect(isBanned({})).toBe(false)
    ban('client', 'bad')
    ban('user', 'evil')
    expect(isBanned({ clientId: 'bad' })).toBe(true)
    expect(isBanned({ user: 'evil' })).toBe(true)
    expect(isBanned({ clientId: 'evil', user: 'bad' })).toBe(false)
    expect(bans.isBanned({ clientId: 'x', user: undefined, address: '::1' })).toBe(false)
  })

  test.each([
    ['10.1.2.3', '10.1.2.3', true],
    ['10.1.2.3', '::ffff:10.1.2.3', true],
    ['10.0.0.0/8', '10.1.2.3', true],
    ['10.0.0.0/16', '10.1.2.3', false],
    ['2001:db8::/32', '2001:db8:1::7', true],
    ['2001:db8::/32', '10.1.2.3', false],
    ['nonsense', '10.1.2.3', false],
    ['10.0.0.0/99', '10.1.2.3', false],
    ['10.0.0.1/', '192.0.2.1', false],
    ['0.0.0.0/0', '192.0.2.1', true],
    ['fe80:0000:0000:0000:0000:0000:192.168.100.200%eth0', 'fe80::c0a8:64c8', true],
    ['unix', 'unix', true],
  ])('address %s bans %s: %s', (who, address, expected) => {
    const { ban, isBanned } = setUp()
    ban('address', who)
    expect(isBanned({ address })).toBe(expected)
  })

  test('of an address count for a client that is gone before its address was seen', () => {
    const { ban, isBanned } = setUp()
    ban('client', 'bad')
    expect(isBanned({ address: '' })).toBe(false)
    ban('address', '10.9.9.9', 500)
    expect(isBanned({ address: '' })).toBe(false)
    ban('address', '10.9.9.9')
    expect(isBanned({ address: '' })).toBe(true)
  })

  test("match networks as Node's own list does", () => {
    const typeOf = (address: string) => (address.includes(':') ? 'ipv6' : 'ipv4')
    const ip = fc.oneof(fc.ipV4(), fc.ipV6())
    const property = fc.property(ip, ip, fc.nat(128), (network, other, length) => {
      const { ban, isBanned } = setUp()
      const bits = typeOf(network) === 'ipv4' ? length % 33 : length
      const list = new BlockList()
      list.addSubnet(network, bits, typeOf(network))
      ban('address', `${network}/${bits}`)
      for (const address of [network, other, network.replace(/\w+$/, '9')]) {
        expect(isBanned({ address })).toBe(list.check(address, typeOf(address)))
      }
    })
    fc.assert(property, { numRuns: 300, seed: 1 })
  })

  test('of one network hold until the last of them is lifted', () => {
    const { resources, ban, isBanned } = setUp()
    const lift = (name: string) => resources.apply([], [{ kind: 'ban', tenant: '', name }])
    ban('address', '10.0.0.0/8')
    ban('address', '10.7.7.7/8')
    lift('2')
    expect(isBanned({})).toBe(true)
    lift('1')
    expect(isBanned({})).toBe(false)
  })

  test('end with their time, and tell once of changes that come together', async () => {
    const { bans, ban, isBanned, clock } = setUp()
    let changes = 0
    bans.onChange(() => changes++)
    ban('client', 'bad', 2_000)
    ban('client', 'worse')
    await Promise.resolve()
    expect([isBanned({ clientId: 'bad' }), changes]).toEqual([true, 1])
    clock.now = 2_000
    expect(isBanned({ clientId: 'bad' })).toBe(false)
  })
})
