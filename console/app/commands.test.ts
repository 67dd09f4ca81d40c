import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import {
  firstCommands,
  followCommands,
  publishCommands,
  queueCommands,
  quoted,
  topicCommands,
} from './commands.ts'

const HERE = ['mqtt', 'kafka', 'http'].map((protocol, at) => {
  return { protocol, host: '127.0.0.1', port: 1_000 + at }
})

test.each(["it's", '$(rm x) `y`', 'a b', '"', '\\', '', 'plain/a.b'])(
  'quoted makes %j one word of a shell, which means itself',
  (text) => {
    const said = execFileSync('sh', ['-c', `printf %s ${quoted(text)}`]).toString()
    expect(said).toBe(text)
  },
)

test('publishCommands has one for each protocol that is offered', () => {
  const message = { address: 'a.b', payload: 'hi', retain: true }
  expect(publishCommands(message, HERE).map(({ title }) => title)).toEqual([
    'MQTT',
    'Kafka',
    'HTTP',
  ])
  expect(publishCommands(message, HERE)[0]?.text).toBe(
    'mosquitto_pub -h 127.0.0.1 -p 1000 -q 1 -r -t a.b -m hi',
  )
})

test('commands name the same address as the page, or are not offered', () => {
  const all = ['kafka', 'amqp', 'sqs'].map((protocol) => ({ protocol, host: 'h', port: 1 }))
  expect(publishCommands({ address: 'v1.2/x', payload: 'hi', retain: false }, all)).toEqual([
    { title: 'AMQP', text: 'amqp-publish -u amqp://h:1 -e amq.topic -r v1/2.x -b hi' },
  ])
  const [lines] = publishCommands({ address: 'a', payload: '1\n2', retain: false }, all)
  expect(lines?.text).toContain("-P -D '\\x1e' -t a")
  expect(topicCommands('a/b', all)[1]?.text).toBe('kcat -b h:1 -C -t a/b -e')
  expect(queueCommands('orders.dead', all).map(({ title }) => title)).toEqual(['robust', 'AMQP'])
})

test('queueCommands has ours even when no protocol is offered', () => {
  expect(queueCommands('orders', [])).toEqual([
    { title: 'robust', text: 'robust queue receive orders' },
  ])
})

test('a plain name can be published to and followed by every protocol', () => {
  const names = ['mqtt', 'kafka', 'amqp', 'rocketmq', 'sqs', 'http']
  const all = names.map((protocol) => ({ protocol, host: 'h', port: 1 }))
  const published = publishCommands({ address: 'orders', payload: '-1', retain: false }, all)
  const followed = followCommands('orders', all)
  for (const commands of [published, followed]) {
    expect(commands.map(({ title }) => title.toLowerCase())).toEqual(names)
  }
  expect(published[4]?.text).toBe('robust pub --as sqs -- orders -1')
  expect(followCommands('a/#', all).map(({ title }) => title)).toEqual(['MQTT', 'AMQP', 'HTTP'])
})

test('firstCommands name the ports of this broker', () => {
  const { client, retained, group } = firstCommands(HERE)
  for (const text of [client, retained]) expect(text).toContain('-h 127.0.0.1 -p 1000 ')
  expect(group).toContain('-b 127.0.0.1:1001 ')
})
