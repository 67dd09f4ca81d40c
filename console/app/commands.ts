/** Commands that do what the page has done, with the programs that users of each protocol have. */
import type { Endpoint } from '../src/answers.ts'

export interface Command {
  readonly title: string
  readonly text: string
}

interface Publishing {
  readonly address: string
  readonly payload: string
  readonly retain: boolean
}

/** For a shell: nothing in it means anything but itself. */
export function quoted(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`
}

/** Kafka's clients can make topics of these names only, and a topic's name is its address. */
const KAFKA_NAME = /^[\w.-]{1,249}$/
const SQS_NAME = /^([\w-]{1,80}|[\w-]{1,75}\.fifo)$/

/** A routing key is the address with dots and slashes swapped. */
function routingKey(address: string): string {
  return address.replaceAll(/[./]/g, (sign) => (sign === '.' ? '/' : '.'))
}

export function publishCommands(
  { address, payload, retain }: Publishing,
  endpoints: readonly Endpoint[],
): readonly Command[] {
  const text = quoted(payload)
  const key = quoted(routingKey(address))
  const kafka = KAFKA_NAME.test(address) ? at(endpoints, 'kafka') : undefined
  return [
    command('MQTT', at(endpoints, 'mqtt'), ({ host, port }) => {
      const more = retain ? ' -r' : ''
      return `mosquitto_pub -h ${host} -p ${port} -q 1${more} -t ${quoted(address)} -m ${text}`
    }),
    command('Kafka', kafka, ({ host, port }) => {
      // Each line would be a message of its own.
      const more = payload.includes('\n') ? " -D '\\x1e'" : ''
      return `printf %s ${text} | kcat -b ${host}:${port} -P${more} -t ${address}`
    }),
    command('AMQP', at(endpoints, 'amqp'), ({ host, port }) => {
      return `amqp-publish -u amqp://${host}:${port} -e amq.topic -r ${key} -b ${text}`
    }),
    ours('pub', [address, payload], endpoints),
    command('HTTP', at(endpoints, 'http'), ({ host, port }) => {
      const body = quoted(JSON.stringify({ address, payload, retain }))
      return `curl http://${host}:${port}/api/v1/messages -H 'content-type: application/json' -d ${body}`
    }),
  ].flat()
}

export function followCommands(filter: string, endpoints: readonly Endpoint[]): readonly Command[] {
  const binding = quoted(routingKey(filter).replaceAll('+', '*'))
  return [
    command('MQTT', at(endpoints, 'mqtt'), ({ host, port }) => {
      return `mosquitto_sub -h ${host} -p ${port} -v -t ${quoted(filter)}`
    }),
    command(
      'Kafka',
      KAFKA_NAME.test(filter) ? at(endpoints, 'kafka') : undefined,
      ({ host, port }) => {
        return `kcat -b ${host}:${port} -C -t ${filter} -o end`
      },
    ),
    command('AMQP', at(endpoints, 'amqp'), ({ host, port }) => {
      return `amqp-consume -u amqp://${host}:${port} -e amq.topic -r ${binding} cat`
    }),
    ours('sub', [filter], endpoints),
    command('HTTP', at(endpoints, 'http'), ({ host, port }) => {
      return `curl -N 'http://${host}:${port}/api/v1/messages/live?filter=${encodeURIComponent(filter)}'`
    }),
  ].flat()
}

/** The programs of these two protocols need a topic or a queue first, which ours makes. */
function ours(verb: 'pub' | 'sub', words: readonly string[], endpoints: readonly Endpoint[]) {
  if (!/^[\w-]{1,80}$/.test(words[0] ?? '')) return []
  const end = words.some((word) => word.startsWith('-')) ? ' --' : ''
  return ['RocketMQ', 'SQS'].flatMap((title) =>
    command(title, at(endpoints, title.toLowerCase()), ({ protocol }) => {
      return `robust ${verb} --as ${protocol}${end} ${words.map(quoted).join(' ')}`
    }),
  )
}

export function topicCommands(name: string, endpoints: readonly Endpoint[]): readonly Command[] {
  return [
    [{ title: 'robust', text: `robust topic read ${quoted(name)}` }],
    command('Kafka', at(endpoints, 'kafka'), ({ host, port }) => {
      return `kcat -b ${host}:${port} -C -t ${quoted(name)} -e`
    }),
  ].flat()
}

export function queueCommands(name: string, endpoints: readonly Endpoint[]): readonly Command[] {
  return [
    [{ title: 'robust', text: `robust queue receive ${quoted(name)}` }],
    command('AMQP', at(endpoints, 'amqp'), ({ host, port }) => {
      return `amqp-get -u amqp://${host}:${port} -q ${quoted(name)}`
    }),
    command('SQS', SQS_NAME.test(name) ? at(endpoints, 'sqs') : undefined, ({ host, port }) => {
      const url = `http://${host}:${port}/000000000000/${encodeURIComponent(name)}`
      return `curl '${url}?Action=ReceiveMessage'`
    }),
  ].flat()
}

/** Pages that have nothing to show suggest these. */
export function firstCommands(endpoints: readonly Endpoint[]) {
  const mqtt = at(endpoints, 'mqtt') ?? { host: 'localhost', port: 1883 }
  const kafka = at(endpoints, 'kafka') ?? { host: 'localhost', port: 9092 }
  return {
    client: `mosquitto_sub -h ${mqtt.host} -p ${mqtt.port} -i my-client -t 'sensors/#'`,
    retained: `mosquitto_pub -h ${mqtt.host} -p ${mqtt.port} -r -t plant/1/state -m running`,
    group: `kcat -b ${kafka.host}:${kafka.port} -G billing orders`,
  }
}

function at(endpoints: readonly Endpoint[], protocol: string): Endpoint | undefined {
  return endpoints.find((each) => each.protocol === protocol)
}

function command(
  title: string,
  endpoint: Endpoint | undefined,
  text: (endpoint: Endpoint) => string,
): readonly Command[] {
  return endpoint === undefined ? [] : [{ title, text: text(endpoint) }]
}
