/** Replies of MQTT to queues, composed: clients, bridges and wills send them the same way. */
import type { NewRecord } from '@robust/storage-adapters'
import type { Exchanges } from './core/exchanges/exchanges.ts'
import type { Message } from './core/message.ts'
import type { MessageMappings } from './core/message-mappings.ts'
import type { Messaging } from './core/messaging.ts'
import { toSharedRecord } from './core/record.ts'
import { tenantOfName, unqualified } from './core/tenants.ts'
import type { QueueReplies } from './protocols/mqtt/other-side.ts'
import { DIRECT_REPLIES, replyQueueOf } from './protocols/shared/reply-to.ts'

export interface ReplyParts {
  readonly messaging: Messaging
  readonly mappings: MessageMappings
  readonly exchanges: Pick<Exchanges, 'route'>
  readonly reply: (name: string, record: NewRecord) => boolean
}

export function repliesOf({ exchanges, messaging, mappings, reply }: ReplyParts): QueueReplies {
  const routingOf = (queue: string, tenant: string) =>
    exchanges.route({ exchange: '', routingKeys: [queue], headers: () => ({}) }, tenant)
  return {
    has: (queue, tenant) =>
      queue.startsWith(DIRECT_REPLIES) || routingOf(queue, tenant)?.queues.length === 1,
    send: (message, { queue, tenant }, receipt) => {
      if (queue.startsWith(DIRECT_REPLIES)) {
        reply(queue, toSharedRecord(message, mappings.headersOf(message)))
        return true
      }
      const routing = routingOf(queue, tenant)
      return routing === undefined || messaging.publishTo(message, routing, receipt)
    },
  }
}

/** Resolves when the will is where its topic leads; waits when there is no room. */
export function publishWill(
  parts: ReplyParts,
  will: Message,
  givesUp: () => boolean,
): Promise<void> {
  // An older broker gave no token: it took `$reply/` for a topic like any other, and asked for no right to the queue.
  const queue = will.token === '' ? undefined : replyQueueOf(unqualified(will.address))
  if (queue === undefined) return parts.messaging.publishAndWait(will, { givesUp })
  const to = { queue, tenant: tenantOfName(will.address) }
  return new Promise((resolve) => {
    if (repliesOf(parts).send(will, to, { givesUp, settle: () => resolve() })) resolve()
  })
}
