/**
 * Every protocol that brokers speak: how it describes itself, and how it is served, one entry each. Servers are loaded when
 * they are created, so that the command line can read the rest of it.
 */

import type { AmqpParts } from './amqp.ts'
import type { Amqp10Parts } from './amqp10.ts'
import type { BrokerConfig } from './broker-config.ts'
import type { BrokerSettings } from './cluster/settings.ts'
import type { KafkaParts } from './kafka.ts'
import type { MqttParts } from './mqtt.ts'
import type { BrokerLog } from './observability/log.ts'
import { amqp } from './protocols/amqp/definition.ts'
import { amqp10 } from './protocols/amqp10/definition.ts'
import { kafka } from './protocols/kafka/definition.ts'
import { mqtt } from './protocols/mqtt/definition.ts'
import { rocketmq } from './protocols/rocketmq/definition.ts'
import type { ListenerDefinition, ProtocolDefinition } from './protocols/shared/definition.ts'
import type { HandOver } from './protocols/shared/hand-over.ts'
import type { ProtocolServer } from './protocols/shared/protocol-server.ts'
import { sqs } from './protocols/sqs/definition.ts'
import type { RocketMqParts } from './rocketmq.ts'
import type { SqsParts } from './sqs.ts'
import type { Tracer } from './tracing.ts'

export type { ListenerDefinition, ProtocolDefinition }

/** All that a protocol's server may need of the broker. */
export type ProtocolParts = MqttParts &
  SqsParts &
  KafkaParts &
  AmqpParts &
  Amqp10Parts &
  RocketMqParts

interface Protocol extends ProtocolDefinition {
  readonly create: (parts: ProtocolParts) => Promise<ProtocolServer>
}

export const PROTOCOLS: readonly Protocol[] = [
  { ...mqtt, create: async (parts) => (await import('./mqtt.ts')).composeMqtt(parts) },
  { ...sqs, create: async (parts) => (await import('./sqs.ts')).composeSqs(parts) },
  { ...kafka, create: async (parts) => (await import('./kafka.ts')).composeKafka(parts) },
  { ...amqp, create: async (parts) => (await import('./amqp.ts')).composeAmqp(parts) },
  { ...amqp10, create: async (parts) => (await import('./amqp10.ts')).composeAmqp10(parts) },
  {
    ...rocketmq,
    create: async (parts) => (await import('./rocketmq.ts')).composeRocketMq(parts),
  },
]

export const LISTENERS: readonly ListenerDefinition[] = PROTOCOLS.flatMap(
  ({ listeners }) => listeners,
)

interface CommonParts extends Omit<ProtocolParts, 'log' | 'handOver' | 'administer' | 'reply'> {
  readonly config: BrokerConfig
  readonly settings: BrokerSettings
  readonly tracer: Tracer
  readonly log: BrokerLog
}

/** Gives a reply to the protocol whose client waits for it without a queue. */
export function replyBy(servers: readonly ProtocolServer[]): ProtocolParts['reply'] {
  return (name, record) => servers.some((server) => server.reply?.(name, record) === true)
}

/** The server of each protocol, with a log of its own. */
export async function createProtocols(parts: CommonParts): Promise<readonly ProtocolServer[]> {
  const { settings, config, mappings } = parts
  const servers: ProtocolServer[] = []
  const handOver: HandOver = (arrival) =>
    servers.some((server) => server.takeOver?.(arrival) === true)
  const administer: ProtocolParts['administer'] = async (protocol, call) => {
    const server = servers.find((one) => one.protocol === protocol)
    return (await server?.administer?.(call)) ?? { status: 404, body: '' }
  }
  const reply = replyBy(servers)
  const created = PROTOCOLS.map(async ({ name, listeners, create }) => {
    const log = parts.log.child({ protocol: name })
    // A child has a level of its own from its beginning on.
    settings.follow('log.level', (level) => {
      log.level = level ?? config.logLevel
    })
    const ports = Object.fromEntries(listeners.map((each) => [each.name, config.ports[each.name]]))
    const server = await create({
      ...parts,
      handOver,
      administer,
      reply,
      tracing: parts.tracer.of(name),
      config: { ...config, ports },
      log,
    })
    if (server.mapping !== undefined) mappings.add(name, server.mapping)
    return server
  })
  servers.push(...(await Promise.all(created)))
  return servers
}
