/**
 * Delivery tags that name the message and its lease, so that every broker understands what a client says of a delivery
 * that it has from another one. [AMQP 1.0 section 2.6.12]
 */
import type { Received } from '../../core/queues/queue-requests.ts'
import type { ReceiptHandle } from '../../core/queues/receipt.ts'

/** Id of the queue, level, offset, epoch and number of the lease. */
const TAG_BYTES = 7 + 1 + 6 + 6 + 6

export function tagOf({ receipt }: Pick<Received, 'receipt'>): Buffer {
  const { queueId, level, offset, lease } = receipt
  const tag = Buffer.allocUnsafe(TAG_BYTES)
  tag[0] = Math.floor(queueId / 2 ** 48)
  tag.writeUIntBE(queueId % 2 ** 48, 1, 6)
  tag[7] = level
  tag.writeUIntBE(offset, 8, 6)
  tag.writeUIntBE(lease.epoch, 14, 6)
  tag.writeUIntBE(lease.number, 20, 6)
  return tag
}

/** Undefined: no broker has given the tag. */
export function receiptOf(tag: Buffer, queue: string): ReceiptHandle | undefined {
  if (tag.length !== TAG_BYTES) return undefined
  return {
    queueId: (tag[0] as number) * 2 ** 48 + tag.readUIntBE(1, 6),
    queue,
    level: tag[7] as number,
    offset: tag.readUIntBE(8, 6),
    lease: { epoch: tag.readUIntBE(14, 6), number: tag.readUIntBE(20, 6) },
  }
}
