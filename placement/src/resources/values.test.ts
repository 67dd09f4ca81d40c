import { describe, expect, it } from 'vitest'
import { RESOURCE_KINDS, type ResourceKind } from '../metadata/resources.ts'
import { refusalOfValue } from './values.ts'

const good: Readonly<Record<ResourceKind, [string, unknown]>> = {
  topic: ['telemetry', { partitions: 3, capture: ['sensors/#'] }],
  queue: [
    'orders',
    { bindings: ['a/#'], config: { 'length-max': 5 }, dialects: { d: { x: 'y' } } },
  ],
  exchange: ['ex', { type: 'direct' }],
  binding: ['b', { source: 'ex', destination: 'orders', routingKey: 'k' }],
  user: ['ann', { tags: ['admin'], credentials: { scram: 'x' } }],
  permission: ['p', { user: 'ann', action: 'publish', pattern: '#', allow: true }],
  setting: ['rebalance.reports', 3],
  'deleted-topic': ['17', { name: 'telemetry' }],
  'deleted-queue': ['18', { name: 'orders' }],
  'access-key': ['AK1', { user: 'ann', secret: 's', account: '123456789012' }],
  'client-quota': ['q', { user: 'ann', client: '', producerByteRate: 1.5 }],
  'group-config': ['g', { 'share.auto.offset.reset': 'earliest' }],
  'topic-config': ['telemetry', { 'compression.type': 'lz4' }],
  'auto-subscription': ['a', { topic: 'inbox/%c', qos: 1, retainHandling: 2 }],
  'topic-rewrite': ['r', { action: 'all', filter: 'a/+', target: 'b/$1' }],
  bridge: [
    'b',
    { url: 'mqtts://h:8883', protocol: 5, in: [{ filter: 'a/#', qos: 1, prefix: 'x/' }], out: [] },
  ],
  tenant: ['shop', { description: 'orders', tags: ['eu'], queueType: 'quorum', isDeleted: true }],
  'tenant-export': ['prices', { filter: 'prices/+/#', to: 'globex' }],
  'tenant-permission': ['ann', { configure: '', write: '.*', read: '^orders' }],
  'queue-policy': ['p', { pattern: '.*', applyTo: 'queues', priority: -1, definition: { a: 1 } }],
  'operator-policy': ['p', { pattern: 'x', applyTo: 'all', priority: 0, definition: {} }],
  shovel: ['s', { definition: { 'src-uri': 'amqp://' } }],
  'federation-upstream': ['u', { definition: { uri: 'amqp://old' } }],
  'federation-upstream-set': ['s', { definition: [{ upstream: 'u' }] }],
  'topic-permission': ['ann', { exchanges: { x: { write: 'a', read: 'b' } } }],
  'join-token': ['4c4de365', { role: 'broker', nodeId: '', digest: 'd', untilMs: 1 }],
  ban: ['b', { kind: 'client', who: 'c1', until: 1_800_000_000_000, reason: 'loud' }],
}

describe('refusalOfValue', () => {
  it.each(RESOURCE_KINDS)('takes a good %s', (kind) => {
    const [name, value] = good[kind]
    expect(refusalOfValue(kind, name, value)).toBeUndefined()
  })

  it.each(['10.0.0.7', '0.0.0.0/0', '2001:db8::/64', 'unix'])('takes a ban of %s', (who) => {
    expect(refusalOfValue('ban', 'b', { kind: 'address', who })).toBeUndefined()
  })

  it.each([
    ['topic', { partitons: 3 }, 'no field partitons; it has partitions'],
    ['topic', { partitions: 0 }, 'partitions of a topic is a whole number from 1'],
    ['topic', [], 'is an object'],
    ['tenant', { isDeleted: 1 }, 'isDeleted of a tenant is true or false'],
    ['topic-config', { 'flush.ms': 1 }, 'each setting of a topic-config is a text'],
    ['topic', { capture: [1] }, 'a list of texts'],
    ['queue', { durable: true }, 'no field durable; it has bindings'],
    ['queue', { bindings: ['a/#/b'] }, 'is no filter'],
    ['queue', { config: { 'lease-ms': null } }, 'lease-ms is a whole number'],
    ['queue', { config: { leaseMs: 1 } }, 'no setting leaseMs'],
    ['queue', { config: { order: 'some' } }, 'order is one of none, group'],
    ['queue', { config: { 'dead-letter-queue': 'a\nb' } }, 'is the name of a queue'],
    ['queue', { dialects: { sqs: { x: 1 } } }, 'texts by dialect'],
    ['exchange', {}, 'needs the field type'],
    [
      'binding',
      { source: 'x', destination: 'q', sourceId: -1 },
      'sourceId of a binding is a whole',
    ],
    ['binding', { source: 'x', destination: 'q', destinationKind: 'x' }, 'one of queue, exchange'],
    ['bridge', { url: 'mqtt://user:secret@h' }, 'url of a bridge is mqtt://HOST'],
    ['bridge', { url: 'http://h' }, 'url of a bridge is mqtt://HOST'],
    ['bridge', { url: 'mqtt://h', in: [{ filter: 'a', qos: 3, prefix: '' }] }, 'in of a bridge'],
    ['bridge', { url: 'mqtt://h', out: [{ filter: 'a', qos: 1, prefix: '#' }] }, 'out of a bridge'],
    ['auto-subscription', { topic: 'a', qos: 3 }, 'is one of 0, 1, 2'],
    ['topic-rewrite', { action: 'x', filter: 'a', target: 'b' }, 'is one of publish'],
    ['permission', { user: 'u', action: 'x', pattern: '#' }, 'is one of publish'],
    ['permission', { user: 'u', action: 'all', pattern: 'g', on: 'x' }, 'is one of address'],
    ['client-quota', { producerByteRate: 0 }, 'is a number above 0'],
    ['ban', { kind: 'client' }, 'needs the field who'],
    ['ban', { kind: 'address', who: '10.0.0.1/' }, 'is no address'],
    ['ban', { kind: 'address', who: '10.0.0.0/33' }, 'is no address'],
    ['ban', { kind: 'address', who: '10.0.0.*' }, 'is no address'],
    ['topic-permission', { exchanges: { x: { write: 'a' } } }, '{write, read}'],
    ['topic-permission', { exchanges: { x: null } }, '{write, read}'],
    ['queue', { dialects: { policy: { stream: 'yes' } } }, 'stream of a queue'],
    ['bridge', { url: 'mqtt://h', out: [{ filter: '\ud800', qos: 1, prefix: '' }] }, 'out of a'],
    ['tenant-export', { filter: '#', to: '\ud800' }, 'to of a tenant-export'],
    ['user', { toString: 1 }, 'no field toString'],
    ['setting', 0, 'whole number'],
  ] as [ResourceKind, unknown, string][])('%s %j is refused', (kind, value, said) => {
    expect(refusalOfValue(kind, good[kind][0], value)).toContain(said)
  })
})
