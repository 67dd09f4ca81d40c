/** The client says what became of messages that it was sent. [AMQP 1.0 section 2.7.6] */
import type { Received } from '../../../core/queues/queue-requests.ts'
import { Amqp10Error } from '../errors.ts'
import { ANNOTATED_BYTES_MAX } from '../limits.ts'
import { annotatedBytes } from '../outcomes.ts'
import type { Composite, CompositeOf } from '../packets.ts'
import { Role } from '../packets.ts'
import type { DeliveringLink, Delivery, Session } from '../session.ts'

/** Ranges that are longer than what is there are looked up the other way round. */
function taken(session: Session, first: number, last: number): Delivery[] {
  const { unsettled } = session
  const found: Delivery[] = []
  const count = ((last - first) >>> 0) + 1
  if (count <= unsettled.size * 2 + 16) {
    for (let at = 0; at < count; at++) {
      const deliveryId = (first + at) >>> 0
      const delivery = unsettled.get(deliveryId)
      if (delivery === undefined) continue
      unsettled.delete(deliveryId)
      found.push(delivery)
    }
    return found
  }
  for (const delivery of unsettled.values()) {
    if ((delivery.id - first) >>> 0 >= count) continue
    unsettled.delete(delivery.id)
    found.push(delivery)
  }
  return found
}

export function settleFor(session: Session, disposition: CompositeOf<'disposition'>): void {
  const { role, first = 0, last = first, settled = false, state } = disposition
  // Our word on the client's own messages holds: there is nothing to be settled twice.
  if (role !== Role.receiver) return
  // The client tells how far it is, and goes on.
  const outcome = state?.name === 'transactionalState' ? state.outcome : state
  const isOver = settled || (outcome !== undefined && outcome.name !== 'received')
  if (!isOver) return
  const deliveries = taken(session, first, last)
  const byLink = groupedByLink(deliveries)
  let left = byLink.length
  // The client forgets its deliveries when it hears of it.
  const answer = (): void => {
    left--
    if (settled || left > 0) return
    session.send({ name: 'disposition', role: Role.sender, first, last, settled: true, state })
  }
  let begun = 0
  try {
    if (deliveries.length > 1) checkAnnotations(byLink, state)
    if (byLink.length === 0) answer()
    else if (state?.name === 'transactionalState') session.endpoint.transactions.find(state.txnId)
    for (const [link, messages] of byLink) {
      begun++
      settle(session, link, { messages, state, stored: answer })
    }
  } catch (error) {
    // The transaction is unknown, or a limit is exceeded. That ends the session, which gives back what is unsettled.
    const rest = new Set(byLink.slice(begun).map(([link]) => link))
    for (const one of deliveries) if (rest.has(one.link)) session.unsettled.set(one.id, one)
    throw error
  }
}

/** Throws Amqp10Error. A transaction counts the annotations among its own bytes. */
function checkAnnotations(
  byLink: readonly [DeliveringLink, Received[]][],
  state: Composite | undefined,
): void {
  let bytes = 0
  for (const [link, { length }] of byLink) {
    bytes += length * annotatedBytes(state ?? link.defaultOutcome)
    if (bytes <= ANNOTATED_BYTES_MAX) continue
    const text = `a disposition leaves more than ${ANNOTATED_BYTES_MAX} bytes of annotations`
    throw new Amqp10Error('amqp:resource-limit-exceeded', text)
  }
}

function groupedByLink(deliveries: readonly Delivery[]): [DeliveringLink, Received[]][] {
  const only = deliveries.length === 1 ? deliveries[0] : undefined
  // JMS settles each message by itself, which needs no map.
  if (only !== undefined) return [[only.link, [only.message]]]
  const byLink = new Map<DeliveringLink, Received[]>()
  for (const { link, message } of deliveries) {
    const messages = byLink.get(link)
    if (messages === undefined) byLink.set(link, [message])
    else messages.push(message)
  }
  return [...byLink]
}

function settle(
  session: Session,
  link: DeliveringLink,
  {
    messages,
    state,
    stored,
  }: {
    readonly messages: readonly Received[]
    readonly state: Composite | undefined
    readonly stored: () => void
  },
): void {
  if (state?.name !== 'transactionalState') {
    link.settle(messages, state ?? link.defaultOutcome, stored)
    return
  }
  const { txnId, outcome = link.defaultOutcome } = state
  session.endpoint.transactions.find(txnId).settle(link, messages, outcome)
  stored()
}
