import { expect, onTestFinished, test, vi } from 'vitest'
import { ResourceCache } from './cluster/resource-cache.ts'
import { Authenticator } from './security/authenticator.ts'
import { Bans } from './security/bans.ts'
import { TopicPermissions } from './security/topic-permissions.ts'
import { followExports } from './tenants.ts'

const COUNT = 100

test.each<[string, (at: number) => object]>([
  ['permission', (at) => ({ user: `u${at}`, action: 'publish', pattern: '#' })],
  ['tenant-permission', (at) => ({ configure: '', write: `^q${at}`, read: '.*' })],
  ['topic-permission', (at) => ({ exchanges: { x: { write: `^k${at}`, read: '' } } })],
  ['ban', (at) => ({ kind: 'address', who: `10.0.0.${at}` })],
  ['tenant-export', (at) => ({ filter: `a/${at}`, to: 'shop' })],
])(
  'a broker reads each %s of a load once, and looks at its clients once',
  async (kind, valueAt) => {
    const resources = new ResourceCache()
    const look = vi.fn()
    new Authenticator({ resources, anonymous: () => 'never' }).onRules(look)
    new Bans(resources, () => 0).onChange(look)
    new TopicPermissions(resources)
    followExports(resources, look)
    const all = Array.from({ length: COUNT }, (_, at) => {
      const value = JSON.stringify(valueAt(at))
      return { kind, tenant: 'default', name: `u${at}`, created: 1, version: 1, value }
    })
    const parse = vi.spyOn(JSON, 'parse')
    onTestFinished(() => parse.mockRestore())
    resources.apply(all, [])
    await Promise.resolve()
    expect(parse.mock.calls.filter(([text]) => text === all[0]?.value)).toHaveLength(1)
    expect(look).toHaveBeenCalledTimes(kind === 'topic-permission' ? 0 : 1)
  },
)

test.each([
  ['permission', { user: 'u', action: 'publish', pattern: '#' }],
  ['ban', { kind: 'user', who: 'u' }],
  ['tenant-export', { filter: 'a', to: 'shop' }],
])('a broker reports an error in its look at a new %s, and lives on', async (kind, value) => {
  const failed = vi.fn()
  const resources = new ResourceCache(failed)
  const look = () => {
    throw new Error('unreadable')
  }
  new Authenticator({ resources, anonymous: () => 'never' }).onRules(look)
  new Bans(resources, () => 0).onChange(look)
  followExports(resources, look)
  const name = { kind, tenant: 'default', name: 'n' }
  resources.apply([{ ...name, created: 1, version: 1, value: JSON.stringify(value) }], [])
  await expect.poll(() => failed.mock.calls).toMatchObject([[name, { message: 'unreadable' }]])
})
