import { expect, test } from 'vitest'
import { messageTo } from '../../../testing/core-cluster.ts'
import { encodeProperties } from '../codec/properties.ts'
import { entering, hasLooped, leaving } from './path.ts'

test('leaving adds the cluster to the path and keeps everything else', () => {
  const properties = encodeProperties({ contentType: 'x', userProperties: [['own', '1']] })
  const message = messageTo('a/b', 'text', { protocol: 'mqtt', properties, retain: true })
  const first = leaving(message, { cluster: 'one', shared: undefined })
  const second = first && leaving(first, { cluster: 'two', shared: undefined })
  expect(second).toEqual({
    ...message,
    properties: encodeProperties({
      contentType: 'x',
      userProperties: [
        ['own', '1'],
        ['bridge-path', 'one,two'],
      ],
    }),
  })
  const isBack = (cluster: string) => hasLooped(second?.properties ?? new Uint8Array(0), cluster)
  expect(['one', 'two', 'three'].map(isBack)).toEqual([true, true, false])
})

test('a message that has entered a cluster may leave it, and not enter it again', () => {
  const entered = entering(messageTo('a', 'text', { protocol: 'mqtt' }), 'one')
  expect(['one', 'two'].map((name) => hasLooped(entered.properties, name))).toEqual([true, false])
  expect(leaving(entered, { cluster: 'one', shared: undefined })).toBeDefined()
})

test('leaving lets no message out where it has been, nor one that has been everywhere', () => {
  const shared = () => [['colour', Buffer.from('red')]] as const
  let message = messageTo('a', 'text', { protocol: 'other', properties: Buffer.of(1) })
  for (let at = 0; at < 8; at++) {
    const next = leaving(message, { cluster: `c${at}`, shared })
    if (next === undefined) throw new Error(`stopped after ${at}`)
    expect(leaving(next, { cluster: `c${at}`, shared })).toBe(undefined)
    message = next
  }
  expect(leaving(message, { cluster: 'c8', shared })).toBe(undefined)
  // The headers of another protocol's message leave with it.
  expect(Buffer.from(message.properties).toString('latin1')).toContain('colour')
})
