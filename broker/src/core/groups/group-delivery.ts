/** A message of a group on its way to a member, and the member's receipt for it. */
import type { Message, QoS } from '../message.ts'
import type { QueuePosition } from '../queues/queue-requests.ts'
import type { Lease } from '../queues/receipt.ts'

/** Names one giving of a message of a group. */
export interface GroupReceipt extends QueuePosition {
  /** The time when the group was made tells it from another one of that name. */
  readonly id: number
  readonly lease: Lease
}

export interface GroupDelivery {
  readonly group: string
  readonly message: Message
  /** The quality of service that the member gets it with. */
  readonly qos: QoS
  readonly retain: boolean
  readonly identifier: number
  readonly redelivered: boolean
  /** Undefined: nothing is to be said of it. */
  readonly receipt: GroupReceipt | undefined
}

/** The token of a message that a group hands to an inbox begins so. */
export const GROUP_TOKEN = 'group:'

export function isOfGroup({ token }: Message): boolean {
  return token.startsWith(GROUP_TOKEN)
}
