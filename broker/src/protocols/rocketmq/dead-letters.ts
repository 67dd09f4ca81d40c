/** Dead letters of a group: messages that no member could handle, in a topic of the group's own. */
import { randomUUID } from 'node:crypto'
import { MOVE_TOKEN } from '../../core/message.ts'
import type { Services } from './call.ts'
import { appendError } from './errors.ts'
import { TOPIC_CONFIG } from './limits.ts'
import { type MessageContent, toRecord, withProperties } from './mapping.ts'
import { deadLetterTopicOf } from './names.ts'
import { PROPERTY } from './packets.ts'
import { faultIn } from './publish.ts'
import { sentOf } from './shards/partitions.ts'

type Keeping = Pick<Services, 'topics' | 'calls' | 'clock' | 'keepLater'>

/** Durable when it resolves. Rejects with BrokerError and RocketMqError, as does the next. */
export function bury(
  services: Keeping,
  group: string,
  letters: readonly MessageContent[],
): Promise<void> {
  return keepIn(services, deadLetterTopicOf(group), letters)
}

/** The topic is made if there is none. */
export async function keepIn(
  { topics, calls, clock, keepLater }: Keeping,
  name: string,
  letters: readonly MessageContent[],
): Promise<void> {
  if (topics.get(name) === undefined)
    await topics.create({ name, partitions: 1, config: TOPIC_CONFIG })
  const topic = topics.get(name)
  if (topic === undefined) throw appendError('lost')
  const place = { topic, partition: 0 }
  const sent: ReturnType<typeof sentOf>[] = []
  for (const letter of letters) {
    const properties = withProperties(letter.properties, { [PROPERTY.delayLevel]: '0' })
    const token = `${MOVE_TOKEN}${letter.token ?? randomUUID()}`
    const content = { ...letter, properties, token }
    // The letter was acknowledged once, so no limit for producers may refuse it. Records that are due meet none.
    if (faultIn({ ...place, contents: [content] }) === undefined) sent.push(sentOf(content))
    else await keepLater(place, toRecord(content, clock.wallMs()), clock.wallMs())
  }
  if (sent.length === 0) return
  const asked = { topic: topic.id, partition: 0, messages: sent.map(({ content }) => content) }
  const how = { bytes: Buffer.concat(sent.map(({ body }) => body)) }
  const told = await calls.ask(topics.shardOf(topic, 0), ['append', asked], how)
  if ('fault' in told) throw appendError(told.fault)
}
