import { expect, test } from 'vitest'
import { LocalResources } from '../testing/sqs-fixtures.ts'
import { TOPIC_PERMISSION, TopicPermissions } from './topic-permissions.ts'

test.each([
  ['ann.lee', 'ann-lee'],
  ['ann+shop@example.org', 'annshop@example.org'],
  ['HOST$', 'HOST'],
])('{username} stands for the very name %s', (user, other) => {
  const resources = new LocalResources()
  const permissions = new TopicPermissions(resources)
  const news = { write: '^{username}/', read: '' }
  resources.set(TOPIC_PERMISSION, user, { exchanges: { news } }, 'default')
  const may = (key: string) =>
    permissions.may('write', { tenant: 'default', user, exchange: 'news' }, key)
  expect([may(`${user}/a`), may(`${other}/a`)]).toEqual([true, false])
})
