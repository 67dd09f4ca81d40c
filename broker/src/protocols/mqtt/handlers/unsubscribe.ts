/** UNSUBSCRIBE. [MQTT-3.10.4-4] */

import { qualifiedFilter } from '../../../core/tenants.ts'
import type { Connected } from '../connected.ts'
import { ReasonCode, type UnsubscribePacket } from '../packets.ts'
import type { MqttSession } from '../session.ts'
import { filterOf } from './subscribe.ts'

export function handleUnsubscribe(session: MqttSession, packet: UnsubscribePacket): void {
  session.connected?.changes.take(packet)
}

/** Resolves when all of them are answered. */
export async function unsubscribe(
  session: MqttSession,
  connected: Connected,
  packets: readonly UnsubscribePacket[],
): Promise<void> {
  let reasonCodes: number[]
  try {
    const meant = packets
      .flatMap(({ filters }) => filters)
      .map((filter) => filterOf(connected, filter))
      .map((each) => ({ ...each, filter: qualifiedFilter(connected.tenant, each.filter) }))
    const existed = await connected.session.unsubscribe(meant.map(({ filter }) => filter))
    const { messaging } = session.services
    for (const { filter, isExclusive } of meant) {
      if (isExclusive) await messaging.unclaim(filter, connected.session.name)
    }
    reasonCodes = existed.map((known) =>
      known ? ReasonCode.success : ReasonCode.noSubscriptionExisted,
    )
  } catch (error) {
    // A part may have been done, which no UNSUBACK can say.
    session.failed(error)
    return
  }
  for (const { packetId, filters } of packets) {
    const its = reasonCodes.splice(0, filters.length)
    session.send({ kind: 'unsuback', packetId, reasonCodes: its, properties: {} })
  }
}
