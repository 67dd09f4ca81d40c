/**
 * Links that are taken from other connections, at any broker. Many programs give all their connections one container id and
 * their links the same names, so a name is taken only by a client that resumes deliveries or opens a durable subscription.
 * [AMQP 1.0 section 2.6.1]
 */
import type { Message, Subscriber } from '../../core/message.ts'
import { neutral } from '../../core/message-mappings.ts'
import { qualified } from '../../core/tenants.ts'
import type { Endpoint } from './endpoint.ts'
import type { Link } from './link.ts'
import { asBuffer } from './mapping.ts'
import type { CompositeOf } from './packets.ts'

/** The part of the core's messaging by which brokers tell each other. */
export interface Live {
  publish(message: Message, receipt: undefined): boolean
  listen(subscriber: Subscriber, filter: string): Promise<void>
}

interface Theft {
  readonly tenant: string
  readonly user: string
  readonly containerId: string
  readonly connection: string
  readonly link: string
  readonly role: boolean
  /** The wall clock when the thief's attach came, ms. Its owner and the news may be late, and it must not end a link that has come since. */
  readonly atMs: number
}

/** No tenant has an empty name, so no client can read or write it. */
const THEFTS = qualified('', 'amqp10/stolen')

/** `isSubscription`: the link is that of a durable subscription which is not shared. */
export function stealFromOthers(
  { session: { endpoint }, sinceMs: atMs }: Link,
  { linkName = '', role = false, unsettled }: CompositeOf<'attach'>,
  isSubscription: boolean,
): void {
  const isResumed = unsettled?.type === 'map' && unsettled.value.length > 0
  if (endpoint.isSole || !(isResumed || isSubscription)) return
  const { services, tenant, user, containerId, name: connection } = endpoint
  const theft: Theft = { tenant, user, containerId, connection, link: linkName, role, atMs }
  services.live.publish(
    {
      ...neutral([]),
      address: THEFTS,
      qos: 0,
      retain: false,
      payload: Buffer.from(JSON.stringify(theft)),
      timestampMs: atMs,
      expiresAtMs: 0,
      publisher: '',
      token: '',
    },
    undefined,
  )
}

export function listenForThefts(live: Live, endpoints: () => readonly Endpoint[]): void {
  const deliver = ({ payload }: Message): void => {
    const theft = JSON.parse(asBuffer(payload).toString()) as Theft
    for (const endpoint of endpoints()) if (isRobbed(endpoint, theft)) rob(endpoint, theft)
  }
  // It fails with the broker only.
  live.listen({ name: 'amqp10-thefts', deliver }, THEFTS).catch(() => undefined)
}

function isRobbed({ containerId, tenant, user, name }: Endpoint, theft: Theft): boolean {
  const isSame = containerId === theft.containerId && tenant === theft.tenant && user === theft.user
  return isSame && name !== theft.connection
}

function rob({ sessions }: Endpoint, { link: name, role, atMs }: Theft): void {
  for (const { links } of sessions) {
    for (const link of links.values()) {
      if (link.name === name && link.role === role && link.sinceMs < atMs) link.stolen(false)
    }
  }
}
